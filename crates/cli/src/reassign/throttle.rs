//! Sets and removes the replication throttle (KIP-73), with the same settings as
//! kafka-reassign-partitions.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context as _;
use milena::Admin;
use milena::admin::{ConfigAlteration, ConfigResource};

use super::plan::Moves;

const LEADER_RATE: &str = "leader.replication.throttled.rate";
const FOLLOWER_RATE: &str = "follower.replication.throttled.rate";
const LEADER_REPLICAS: &str = "leader.replication.throttled.replicas";
const FOLLOWER_REPLICAS: &str = "follower.replication.throttled.replicas";
/// The maximum length of a setting's value in Kafka's protocol. A longer list of replicas is
/// replaced by `*`, which throttles all replicas of the topic.
const MAX_VALUE_BYTES: usize = i16::MAX as usize;

pub(super) async fn set(admin: &Admin, moves: &Moves, rate: i64) -> anyhow::Result<()> {
    let mut by_topic: BTreeMap<&str, [Vec<String>; 2]> = BTreeMap::new();
    for (at, one) in moves {
        let [leaders, followers] = by_topic.entry(&at.topic).or_default();
        leaders.extend(one.from.iter().map(|id| format!("{}:{id}", at.partition)));
        followers.extend(one.added().map(|id| format!("{}:{id}", at.partition)));
    }

    let topics = by_topic.into_iter().map(|(topic, lists)| {
        let [leaders, followers] = lists
            .map(|list| list.join(","))
            .map(|list| if list.len() > MAX_VALUE_BYTES { "*".to_owned() } else { list });
        ConfigAlteration::new(ConfigResource::topic(topic))
            .set(LEADER_REPLICAS, leaders)
            .set(FOLLOWER_REPLICAS, followers)
    });
    let brokers = live_brokers(admin).await?.into_iter().map(|broker| {
        broker.set(LEADER_RATE, rate.to_string()).set(FOLLOWER_RATE, rate.to_string())
    });

    admin
        .incremental_alter_configs(topics.chain(brokers))
        .await?
        .all()
        .context("cannot set the throttle")?;
    Ok(())
}

/// Removes the throttle of the topics that no longer move, and that of the brokers if no topic
/// does.
pub(super) async fn clear(admin: &Admin, mut topics: BTreeSet<&str>) -> anyhow::Result<()> {
    let running = admin.list_partition_reassignments().await?;
    for at in running.keys() {
        topics.remove(&*at.topic);
    }

    let topics = topics.into_iter().map(|topic| {
        ConfigAlteration::new(ConfigResource::topic(topic))
            .delete(LEADER_REPLICAS)
            .delete(FOLLOWER_REPLICAS)
    });
    let brokers = if running.is_empty() { live_brokers(admin).await? } else { Vec::new() };
    let brokers =
        brokers.into_iter().map(|broker| broker.delete(LEADER_RATE).delete(FOLLOWER_RATE));

    admin
        .incremental_alter_configs(topics.chain(brokers))
        .await?
        .all()
        .context("cannot remove the throttle")?;
    Ok(())
}

/// Returns an empty alteration for each live broker.
async fn live_brokers(admin: &Admin) -> milena::Result<Vec<ConfigAlteration>> {
    let brokers = admin.describe_cluster().await?.brokers;
    Ok(brokers
        .iter()
        .map(|broker| ConfigAlteration::new(ConfigResource::Broker(broker.id)))
        .collect())
}
