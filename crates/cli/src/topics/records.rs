//! `milena topics offsets` and `milena topics empty`.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use anyhow::Context as _;
use milena::admin::OffsetSpec;
use milena::consumer::StartAt;
use milena::properties::ClientKind;
use milena::{Admin, Consumer, ErrorCode, TopicPartition};
use serde_json::{Value, json};

use crate::args::{EmptyArgs, Global, OffsetsArgs};
use crate::client::{self, Scope};
use crate::cluster::Cluster;
use crate::offsets::select_partitions;
use crate::output::{partition_list, print, print_rows, successes};
use crate::settings::Property;
use crate::signals::Stop;
use crate::{Outcome, say};

/// In DeleteRecords, this offset stands for the end of the log.
const HIGH_WATERMARK: i64 = -1;

type LogRanges = BTreeMap<TopicPartition, Range<i64>>;

pub(super) async fn offsets(global: &Global, args: &OffsetsArgs) -> anyhow::Result<Outcome> {
    let stop = Stop::listen()?;
    Cluster::with(global, async |cluster| {
        tokio::select! {
            outcome = print_offsets(cluster, args) => outcome,
            () = stop.first_signal() => Ok(Outcome::Interrupted),
        }
    })
    .await
}

async fn print_offsets(cluster: &Cluster, args: &OffsetsArgs) -> anyhow::Result<Outcome> {
    let properties = &args.common.properties;
    let admin = client::admin(cluster, &properties.of(ClientKind::Admin), Scope::Requests)?;
    let partitions = select_partitions(&admin, &args.selectors.all()).await?;
    let (logs, outcome) = known_ranges(&admin, &partitions).await?;

    let (column, numbers) = if args.count {
        let mut settings = properties.of(ClientKind::Consumer);
        // Fail instead of resetting the position. After a reset, the count would be wrong, or would
        // wait for an offset that the log no longer has.
        settings.push(Property::new("auto.offset.reset", "none"));
        let consumer = client::consumer(cluster, &[client::MISSING_TOPIC_TIMEOUT], &settings)?;
        ("records", count_records(consumer, &logs).await?)
    } else {
        (
            "at_most",
            logs.iter().map(|(at, log)| (at.clone(), log.end.saturating_sub(log.start))).collect(),
        )
    };

    let mut rows: Vec<Value> = Vec::new();
    for ((at, log), number) in logs.iter().zip(numbers.values()) {
        rows.push(json!({
            "topic": &*at.topic,
            "partition": at.partition,
            "start": log.start,
            "end": log.end,
            column: number,
        }));
    }

    // If a partition has failed, omit the total, because it would no longer be an upper bound.
    if !args.common.json && rows.len() > 1 && outcome == Outcome::Done {
        let total = numbers.values().copied().fold(0, i64::saturating_add);
        rows.push(json!({"topic": "(total)", column: total}));
    }

    print_rows(args.common.json, ["topic", "partition", "start", "end", column], rows)?;
    if !args.common.json && !args.count {
        say("compaction and transactions leave offsets without a record; --count finds the exact \
             number");
    }
    Ok(outcome)
}

/// Returns the start and end of the logs. Prints the errors of the other partitions, such as those
/// without a leader.
async fn known_ranges(
    admin: &Admin,
    partitions: &[TopicPartition],
) -> anyhow::Result<(LogRanges, Outcome)> {
    let starts =
        admin.list_offsets(partitions.iter().map(|at| (at.clone(), OffsetSpec::Earliest))).await?;
    let starts: BTreeMap<_, _> = successes(starts).0.into_iter().collect();

    let ends = admin.list_offsets(starts.keys().map(|at| (at.clone(), OffsetSpec::Latest))).await?;
    let mut logs = LogRanges::new();
    for (at, end) in successes(ends).0 {
        match (starts.get(&at), end) {
            (Some(&Some(start)), Some(end)) if start <= end => drop(logs.insert(at, start..end)),
            _ => say(&format!("the leader of {at} returned no valid offsets")),
        }
    }

    let outcome = if logs.len() == partitions.len() { Outcome::Done } else { Outcome::Failed };
    Ok((logs, outcome))
}

async fn count_records(
    mut consumer: Consumer,
    logs: &LogRanges,
) -> anyhow::Result<BTreeMap<TopicPartition, i64>> {
    // With read_committed, a consumer stops before an open transaction.
    let readable = consumer.offsets_for(logs.keys().map(|at| (at.clone(), StartAt::End))).await?;
    let ranges = logs
        .iter()
        .zip(readable.values())
        .map(|((at, log), end)| (at.clone(), log.start..log.end.min(*end)));
    let mut unfinished: LogRanges = ranges.filter(|(_, range)| !range.is_empty()).collect();
    consumer
        .assign(unfinished.iter().map(|(at, range)| (at.clone(), StartAt::Offset(range.start))))?;

    let mut counts: BTreeMap<_, _> = logs.keys().map(|at| (at.clone(), 0)).collect();
    while !unfinished.is_empty() {
        let records = consumer.poll().await?.context("the consumer was closed")?;
        let partition = TopicPartition::new(Arc::clone(&records.topic), records.partition);
        let Some(&Range { end, .. }) = unfinished.get(&partition) else { continue };

        if records.next_offset >= end {
            unfinished.remove(&partition);
            consumer.control().pause(&partition)?;
        }

        let count = counts.entry(partition).or_default();
        for record in &records {
            if record?.offset >= end {
                break;
            }
            *count += 1;
        }
    }
    Ok(counts)
}

pub(super) async fn empty(admin: &Admin, args: &EmptyArgs) -> anyhow::Result<Outcome> {
    let partitions = select_partitions(admin, &args.selectors.all()).await?;
    let request = admin.delete_records(partitions.into_iter().map(|at| (at, HIGH_WATERMARK)));

    let mut emptied = Vec::new();
    let mut refused = Vec::new();
    let mut outcome = Outcome::Done;
    for (at, deleted) in request.await.context("cannot delete records")? {
        match deleted {
            Ok(_) => emptied.push(at),
            Err(error) if error.code() == Some(ErrorCode::POLICY_VIOLATION) => refused.push(at),
            Err(error) => {
                say(&format!("cannot empty {at}: {error}"));
                outcome = Outcome::Failed;
            }
        }
    }

    for of_topic in refused.chunk_by(|a, b| a.topic == b.topic) {
        let topic = &of_topic[0].topic;
        say(&format!(
            "cannot empty {topic}: POLICY_VIOLATION: its cleanup.policy must include `delete`. \
             Add that with `milena configs alter -t {topic} --append cleanup.policy=delete`, \
             empty the topic, and undo it with --subtract"
        ));
        outcome = Outcome::Failed;
    }

    if !emptied.is_empty() {
        print(&format!("emptied {}\n", partition_list(&emptied)))?;
    }
    Ok(outcome)
}
