//! A real Kafka loads the `__consumer_offsets` of an embedded broker, and the other way round.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result};
use milena::admin::{GroupDescription, NewTopic};
use milena::consumer::{OffsetAndMetadata, OffsetReset};
use milena::{Admin, Consumer, GroupConsumer, TopicPartition};
use milena_broker::config::BoundedTime;
use milena_broker::{Broker, BrokerConfig};
use milena_interop::RealKafka;
use serde_json::json;
use tokio::time::timeout;

use super::groups::{OFFSETS_TOPIC, TOPIC, produce};
use super::segments::files;
use crate::support::{LIMIT, create_topic};

const PARTITION_FOLDER: &str = "__consumer_offsets-0";
/// No member expires during the test.
const SESSION_TIMEOUT_MS: &str = "1800000";

type GroupsWithOffsets = Vec<(GroupDescription, BTreeMap<TopicPartition, OffsetAndMetadata>)>;

#[tokio::test(flavor = "multi_thread")]
async fn coordinator_41_kafka_and_milena_load_each_others_groups() -> Result<()> {
    let kafka = RealKafka::builder()
        .property("offsets.topic.num.partitions", "1")
        .property("group.consumer.max.session.timeout.ms", SESSION_TIMEOUT_MS)
        .property("group.consumer.session.timeout.ms", SESSION_TIMEOUT_MS);
    let Some(kafka) = kafka.start_or_skip() else { return Ok(()) };
    create_topic(&kafka.bootstrap(), NewTopic::new(TOPIC).partitions(3)).await?;
    let members = create_groups(&kafka.bootstrap(), "kafka").await?;
    let kafkas_groups = read_groups(&kafka.bootstrap()).await?;
    let folder = tempfile::tempdir()?;
    copy_topic_ids(&kafka.bootstrap(), folder.path()).await?;
    kafka.kill(1)?;
    close_all(members).await;

    let broker = start_broker(folder.path()).await?;
    let members = create_groups(&broker.bootstrap(), "milena").await?;
    let our_groups = read_groups(&broker.bootstrap()).await?;
    broker.shutdown().await?;
    close_all(members).await;
    let sizes: Vec<_> =
        our_groups.iter().map(|(group, offsets)| (group.members.len(), offsets.len())).collect();
    assert_eq!((sizes, kafkas_groups.len()), (vec![(1, 3), (1, 3), (0, 3)], 3));

    swap_offsets_topic(folder.path(), &kafka.log_dir(1))?;
    kafka.start(1)?;
    let broker = start_broker(folder.path()).await?;
    for (bootstrap, groups) in
        [(kafka.bootstrap(), our_groups), (broker.bootstrap(), kafkas_groups)]
    {
        // Kafka lists no groups before it has begun to load them, but this call waits.
        Admin::new(&bootstrap)?.list_group_offsets(["any"]).timeout(LIMIT).await?.all()?;
        assert_eq!(read_groups(&bootstrap).await?, groups);
    }
    Ok(broker.shutdown().await?)
}

async fn start_broker(data: &Path) -> Result<Broker> {
    let mut config = BrokerConfig::new(data);
    config.groups.consumer.session_timeout =
        BoundedTime::fixed(Duration::from_millis(SESSION_TIMEOUT_MS.parse()?));
    Ok(Broker::start(config).await?)
}

/// Creates a classic group, a KIP-848 group and an empty one. The first two had the other protocol
/// before. Returns their members.
async fn create_groups(bootstrap: &str, prefix: &str) -> Result<Vec<GroupConsumer>> {
    let classic = ("session.timeout.ms", SESSION_TIMEOUT_MS);
    let consumer = ("group.protocol", "consumer");
    produce(bootstrap, 0..30).await?;
    let join = async |name: &str, (key, value): (&str, &str)| {
        let builder =
            Consumer::builder(bootstrap).group(format!("{prefix}-{name}")).set(key, value);
        let mut member =
            builder.auto_commit(false).auto_offset_reset(OffsetReset::Earliest).build()?;
        member.subscribe([TOPIC])?;
        timeout(LIMIT, member.poll()).await??;
        let offsets =
            (0..3).map(|number| (TopicPartition::new(TOPIC, number), i64::from(number) + 1));
        member.control().commit_offsets(offsets).await?;
        anyhow::Ok(member)
    };
    for (name, setting) in [("classic", consumer), ("consumer", classic), ("empty", consumer)] {
        join(name, setting).await?.close(LIMIT).await?;
    }
    Ok(vec![join("classic", classic).await?, join("consumer", consumer).await?])
}

/// Closes members whose broker is down, so they cannot leave their groups.
async fn close_all(members: Vec<GroupConsumer>) {
    for member in members {
        _ = member.close(Duration::ZERO).await;
    }
}

async fn read_groups(bootstrap: &str) -> Result<GroupsWithOffsets> {
    let admin = Admin::builder(bootstrap).timeout(LIMIT).build()?;
    let listed = admin.list_groups().await?.all()?.into_iter().flatten();
    let mut ids: Vec<_> = listed.map(|group| group.group_id).collect();
    ids.sort();
    let mut groups = admin.describe_groups(&ids).await?.all()?;
    for member in groups.iter_mut().flat_map(|group| &mut group.members) {
        member.assignment.sort();
        member.target_assignment.iter_mut().for_each(|target| target.sort());
    }
    Ok(groups.into_iter().zip(admin.list_group_offsets(&ids).await?.all()?).collect())
}

/// Writes the state of a new broker that has Kafka's topics. Offsets, assignments and
/// `partition.metadata` refer to topics by id.
async fn copy_topic_ids(kafka: &str, data: &Path) -> Result<()> {
    let mut topics = serde_json::Map::new();
    for topic in Admin::new(kafka)?.describe_topics([TOPIC, OFFSETS_TOPIC]).await?.all()? {
        let partition = json!({
            "replicas": [1], "isr": [1], "leader": 1, "leader_epoch": 0, "partition_epoch": 0,
        });
        let partitions = vec![partition; topic.partitions.len()];
        topics.insert(topic.name, json!({"id": topic.id.to_string(), "partitions": partitions}));
    }
    let state = json!({"cluster_id": "copy", "controller_epoch": 1, "topics": topics});
    let saved = json!({
        "version": 2,
        "next_broker_epoch": 1,
        "next_producer_id": 0,
        "state_version": 0,
        "state": state,
        "settings": [],
    });
    std::fs::write(data.join("controller.log"), "")?;
    Ok(std::fs::write(data.join("controller.json"), saved.to_string())?)
}

fn swap_offsets_topic(ours: &Path, kafkas: &Path) -> Result<()> {
    let aside = ours.join("swapped");
    let kafkas = kafkas.join(PARTITION_FOLDER);
    let files = files(ours, PARTITION_FOLDER)?;
    let ours = files[0].parent().context("no folder")?;
    for (from, to) in [(ours, &*aside), (&kafkas, ours), (&aside, &kafkas)] {
        std::fs::rename(from, to)?;
    }
    // Kafka was killed, so its index files are not complete. Without this file, the embedded broker
    // recovers the log.
    Ok(std::fs::remove_file(ours.with_file_name(".kafka_cleanshutdown"))?)
}
