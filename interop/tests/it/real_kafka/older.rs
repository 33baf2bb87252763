//! A broker of an older version, which supports other versions of the requests.
//! `MILENA_KAFKA_VERSION` can name another one.

use anyhow::{Context as _, Result, ensure};
use milena::admin::{
    ConfigAlteration, ConfigResource, ElectionType, NewPartitions, NewTopic, OffsetSpec,
    TransactionFilter,
};
use milena::{Admin, Consumer, ErrorKind, Producer, Record, TopicPartition};
use milena_interop::{RealKafka, milena};
use tokio::time::timeout;

use super::{recreated_topics, values};
use crate::support::{CODECS, LIMIT, create_topic, read_topic};

#[tokio::test(flavor = "multi_thread")]
async fn clients_work_with_an_older_kafka() -> Result<()> {
    let version = std::env::var("MILENA_KAFKA_VERSION").unwrap_or_else(|_| "3.9.1".to_owned());
    let Some(kafka) = RealKafka::builder().version(&version).start_or_skip() else { return Ok(()) };
    let bootstrap = kafka.bootstrap();
    let topic = "older";
    create_topic(&bootstrap, NewTopic::new(topic).partitions(1)).await?;
    let mut wanted = Vec::new();
    for codec in CODECS {
        let producer = Producer::builder(&bootstrap).set("compression.type", codec).build()?;
        for number in 0..100 {
            let value = format!("{codec} {number}");
            drop(producer.send(Record::to(topic).key("k").value(&value)).await?);
            wanted.push(value);
        }
        producer.close(LIMIT).await?;
    }
    let read = read_topic(&bootstrap, topic).await?;
    assert_eq!(values(read.get(&0).context("no records")?)?, wanted);
    let consumed = milena(&["-b", &bootstrap, "consume", "-t", topic, "-e"], b"")?.text()?;
    ensure!(consumed.lines().eq(&wanted), "{consumed}");

    let admin = Admin::builder(&bootstrap).build()?;
    ensure!(!admin.describe_topic_configs(topic).await?.is_empty(), "a topic without settings");
    calls_work_or_name_a_later_release(&kafka, &admin, topic).await?;
    admin.delete_topics([topic]).await?.all()?;
    admin.close().await;

    // Before Kafka 3.1, a consumer cannot tell a recreated topic from the deleted one by a fetch.
    if !kafka.is_before("3.1") {
        Box::pin(recreated_topics::run_cases(&bootstrap)).await?;
    }
    Ok(())
}

async fn calls_work_or_name_a_later_release(
    kafka: &RealKafka,
    admin: &Admin,
    topic: &str,
) -> Result<()> {
    let at = || TopicPartition::new(topic, 0);
    let mut member = Consumer::builder(kafka.bootstrap())
        .group("older")
        .set("auto.offset.reset", "earliest")
        .build()?;
    member.subscribe([topic])?;
    timeout(LIMIT, member.poll()).await??;
    member.mark_handled();
    member.close(LIMIT).await?;
    let id = admin.describe_topics([topic]).await?.one()?.id;
    let retention =
        ConfigAlteration::new(ConfigResource::topic(topic)).set("retention.ms", "86400000");
    macro_rules! outcomes {
        ($($call:expr,)*) => { [$((stringify!($call), async { $call.map(drop) }.await),)*] };
    }
    let mut failures = Vec::new();
    for (call, outcome) in outcomes![
        admin.describe_cluster().await,
        admin.describe_cluster().include_fenced_brokers().await,
        admin.describe_features().await,
        admin.describe_metadata_quorum().await,
        admin.describe_topics_by_id([id]).await?.one(),
        admin.describe_configs([ConfigResource::Broker(1)]).await?.one(),
        admin.incremental_alter_configs([retention]).await?.one(),
        admin.list_config_resources().await,
        admin.list_offsets([(at(), OffsetSpec::MaxTimestamp)]).await?.one(),
        admin.describe_producers([at()]).await?.one(),
        admin.list_transactions(TransactionFilter::default()).await?.all(),
        admin.describe_groups(["older"]).await?.one(),
        admin.list_group_offsets(["older"]).await?.one(),
        admin.describe_log_dirs([1]).await?.one(),
        admin.list_partition_reassignments().await,
        admin.elect_leaders(ElectionType::Preferred, [at()]).await?.one(),
        admin.create_partitions([NewPartitions::new(topic, 2)]).await?.one(),
        admin.delete_records([(at(), 1)]).await?.one(),
    ] {
        let Err(error) = outcome else { continue };
        let text = error.to_string();
        let release = text.split_once("needs Kafka ").and_then(|(_, rest)| rest.split(' ').next());
        if error.kind() != ErrorKind::Unsupported
            || !release.is_some_and(|release| kafka.is_before(release))
        {
            failures.push(format!("{call}: {text}"));
        }
    }
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}
