//! `milena transactions`. Kafka: `TransactionsCommand`.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Context as _;
use jiff::Timestamp;
use milena::admin::{ProducerDescription, TransactionFilter};
use milena::{Admin, ErrorCode, TopicPartition};
use serde_json::json;

use crate::Outcome;
use crate::args::Global;
use crate::args::admin::{ProducersArgs, TransactionsCommand};
use crate::client::{Access, with_existing_cluster};
use crate::offsets::{partitions_of, select_partitions};
use crate::output::{print, print_rows, successes};

type Producers = Vec<(TopicPartition, ProducerDescription)>;

pub(crate) async fn run(global: &Global, command: &TransactionsCommand) -> anyhow::Result<Outcome> {
    let common = match command {
        TransactionsCommand::List { common, .. } | TransactionsCommand::Abort { common, .. } => {
            common
        }
        TransactionsCommand::Describe(args) | TransactionsCommand::Terminate(args) => &args.common,
        TransactionsCommand::DescribeProducers(producers)
        | TransactionsCommand::FindHanging { producers, .. } => &producers.common,
    };
    let access = match command {
        TransactionsCommand::Abort { .. } | TransactionsCommand::Terminate(_) => Access::Change,
        _ => Access::Read,
    };

    with_existing_cluster(global, access, &common.properties, async |admin| {
        run_command(admin, command, common.json).await
    })
    .await
}

async fn run_command(
    admin: &Admin,
    command: &TransactionsCommand,
    is_json: bool,
) -> anyhow::Result<Outcome> {
    match command {
        TransactionsCommand::List { state, older_than, pattern, .. } => {
            let mut filter = TransactionFilter::default().states(state);
            if let Some(millis) = older_than {
                filter = filter.older_than(Duration::from_millis(millis.unsigned_abs()));
            }
            if let Some(pattern) = pattern {
                filter = filter.pattern(pattern);
            }
            list(admin, filter, is_json).await
        }
        TransactionsCommand::Describe(args) => describe(admin, &args.ids, is_json).await,
        TransactionsCommand::DescribeProducers(args) => {
            let (producers, outcome) = describe_producers(admin, args).await?;
            print_producers(producers, is_json).and(Ok(outcome))
        }
        TransactionsCommand::FindHanging { max_transaction_timeout, producers } => {
            let (hanging, outcome) =
                find_hanging(admin, producers, *max_transaction_timeout).await?;
            print_producers(hanging, is_json).and(Ok(outcome))
        }
        TransactionsCommand::Abort { topic, partition, start_offset, .. } => {
            abort(admin, TopicPartition::new(topic.as_str(), *partition), *start_offset, is_json)
                .await
        }
        TransactionsCommand::Terminate(args) => {
            // Check first that the ids exist, because fencing a mistyped id would create it.
            admin.describe_transactions(&args.ids).await?.all()?;
            admin.fence_producers(&args.ids).await?.all()?;
            describe(admin, &args.ids, is_json).await
        }
    }
}

async fn list(admin: &Admin, filter: TransactionFilter, is_json: bool) -> anyhow::Result<Outcome> {
    let (by_broker, outcome) = successes(admin.list_transactions(filter).await?);
    let mut all: Vec<_> = by_broker
        .iter()
        .flat_map(|(broker, listed)| listed.iter().map(move |one| (broker, one)))
        .collect();
    all.sort_by_key(|&(_, one)| &one.transactional_id);

    let rows = all.into_iter().map(|(broker, one)| {
        json!({
            "transactional_id": one.transactional_id,
            "coordinator": broker,
            "producer_id": one.producer_id,
            "state": one.state,
        })
    });
    print_rows(is_json, ["transactional_id", "coordinator", "producer_id", "state"], rows)
        .and(Ok(outcome))
}

async fn describe(admin: &Admin, ids: &[String], is_json: bool) -> anyhow::Result<Outcome> {
    let (described, outcome) = successes(admin.describe_transactions(ids).await?);
    let rows = described.into_iter().map(|(id, one)| {
        json!({
            "transactional_id": id,
            "producer_id": one.producer_id,
            "epoch": one.producer_epoch,
            "state": one.state,
            "timeout_ms": one.timeout.as_millis(),
            "started": one.start_timestamp.and_then(time),
            "partitions": one.partitions.iter().map(ToString::to_string).collect::<Vec<_>>(),
        })
    });

    let columns = [
        "transactional_id",
        "producer_id",
        "epoch",
        "state",
        "timeout_ms",
        "started",
        "partitions",
    ];
    print_rows(is_json, columns, rows).and(Ok(outcome))
}

async fn describe_producers(
    admin: &Admin,
    args: &ProducersArgs,
) -> anyhow::Result<(Producers, Outcome)> {
    let mut partitions = select_partitions(admin, &args.topic).await?;
    if args.topic.is_empty() {
        for mut topic in admin.list_topics().await? {
            topic
                .partitions
                .retain(|partition| args.broker.is_none_or(|id| partition.replicas.contains(&id)));
            partitions.extend(partitions_of(&topic));
        }
    }

    let (described, outcome) =
        successes(admin.describe_producers(partitions).broker(args.broker).await?);
    let producers = described
        .into_iter()
        .flat_map(|(at, all)| all.into_iter().map(move |producer| (at.clone(), producer)));
    Ok((producers.collect(), outcome))
}

/// Finds hanging transactions: old ones that are open in a partition, although no coordinator lists
/// that partition for their producer.
async fn find_hanging(
    admin: &Admin,
    args: &ProducersArgs,
    timeout_ms: i64,
) -> anyhow::Result<(Producers, Outcome)> {
    let (mut open, outcome) = describe_producers(admin, args).await?;
    let limit = Timestamp::now().as_millisecond() - timeout_ms;
    open.retain(|(_, producer)| {
        producer.transaction_start_offset.is_some() && producer.last_timestamp <= limit
    });
    if open.is_empty() {
        return Ok((open, outcome));
    }

    let filter = TransactionFilter::default()
        .producer_ids(open.iter().map(|(_, producer)| producer.producer_id));
    let listed = admin.list_transactions(filter).await?.all()?.concat();
    let ids: BTreeSet<_> = listed.iter().map(|one| &one.transactional_id).collect();

    let mut coordinated = BTreeSet::new();
    for (_, described) in admin.describe_transactions(ids).await? {
        match described {
            Ok(one) => {
                coordinated.extend(one.partitions.into_iter().map(|at| (at, one.producer_id)));
            }
            Err(error) if error.code() == Some(ErrorCode::TRANSACTIONAL_ID_NOT_FOUND) => {}
            Err(error) => return Err(error.into()),
        }
    }

    open.retain(|(at, producer)| !coordinated.contains(&(at.clone(), producer.producer_id)));
    Ok((open, outcome))
}

async fn abort(
    admin: &Admin,
    at: TopicPartition,
    start_offset: i64,
    is_json: bool,
) -> anyhow::Result<Outcome> {
    let mut producers = admin.describe_producers([at.clone()]).await?.one()?.into_iter();
    let producer =
        producers.find(|producer| producer.transaction_start_offset == Some(start_offset));
    let producer = producer
        .with_context(|| format!("no open transaction starts at offset {start_offset} of {at}"))?;

    admin.abort_transaction(at.clone(), &producer).await?;
    if is_json {
        return print_producers(vec![(at, producer)], is_json);
    }
    print(&format!("aborted the transaction of producer {} in {at}\n", producer.producer_id))
}

fn print_producers(producers: Producers, is_json: bool) -> anyhow::Result<Outcome> {
    let rows = producers.into_iter().map(|(at, producer)| {
        json!({
            "topic": &*at.topic,
            "partition": at.partition,
            "producer_id": producer.producer_id,
            "epoch": producer.producer_epoch,
            "coordinator_epoch": producer.coordinator_epoch,
            "last_sequence": producer.last_sequence,
            "last_record": time(producer.last_timestamp),
            "start_offset": producer.transaction_start_offset,
        })
    });

    print_rows(
        is_json,
        [
            "topic",
            "partition",
            "producer_id",
            "epoch",
            "last_sequence",
            "last_record",
            "start_offset",
        ],
        rows,
    )
}

fn time(millis: i64) -> Option<String> {
    Timestamp::from_millisecond(millis).ok().map(|time| time.to_string())
}
