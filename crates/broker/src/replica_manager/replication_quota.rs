//! [`ReplicationQuota`]: limits the rate at which replicas catch up (KIP-73). Kafka:
//! `ReplicationQuotaManager`.
//!
//! In-sync replicas are never throttled. Unlike in Kafka, their traffic does not count either, so
//! it cannot starve a reassignment.

use std::collections::BTreeMap;
use std::time::Duration;

use milena_storage::TopicPartition;
use parking_lot::Mutex;

use crate::configs::{SharedConfigs, ThrottledReplicas};

/// The quota of a broker in one role: for all replicas that it sends to, or for all that it
/// fetches.
#[derive(Debug)]
pub(crate) struct ReplicationQuota {
    node_id: i32,
    configs: SharedConfigs,
    rate_setting: String,
    replicas_setting: String,
    lists: Mutex<ParsedLists>,
    bucket: Mutex<ByteBucket>,
}

/// A cache of the parsed lists of throttled replicas by topic, valid for one version of the
/// settings. A list can have thousands of entries, so it is not parsed for each fetch.
#[derive(Debug, Default)]
struct ParsedLists {
    version: u64,
    by_topic: BTreeMap<String, Option<ThrottledReplicas>>,
}

/// A leaky bucket: replicated bytes fill it, and it drains at the throttled rate.
#[derive(Debug, Default)]
struct ByteBucket {
    used: f64,
    used_at: Duration,
}

impl ByteBucket {
    /// Returns the bytes that can be used now: at most one second's worth.
    fn available(&mut self, rate: f64, now: Duration) -> usize {
        self.used = (self.used - rate * now.saturating_sub(self.used_at).as_secs_f64()).max(0.0);
        self.used_at = self.used_at.max(now);
        (rate - self.used) as usize
    }
}

impl ReplicationQuota {
    /// `role` is `leader` or `follower`.
    pub(super) fn new(role: &str, node_id: i32, configs: SharedConfigs) -> Self {
        let setting = |name| format!("{role}.replication.throttled.{name}");
        Self {
            node_id,
            configs,
            rate_setting: setting("rate"),
            replicas_setting: setting("replicas"),
            lists: Mutex::default(),
            bucket: Mutex::default(),
        }
    }

    /// Returns the bytes that can be replicated now. `None` if the partition is not throttled on
    /// this broker.
    pub(crate) fn available(
        &self,
        partition: &TopicPartition,
        now: impl FnOnce() -> Duration,
    ) -> Option<usize> {
        let rate = self.configs.broker_value(&self.rate_setting)?;
        self.is_listed(partition).then(|| self.bucket.lock().available(rate, now()))
    }

    /// Counts replicated bytes. They can exceed the available ones, because a batch is never split.
    pub(crate) fn record(&self, bytes: usize) {
        self.bucket.lock().used += bytes as f64;
    }

    fn is_listed(&self, partition: &TopicPartition) -> bool {
        let snapshot = self.configs.load();
        let Some(list) = snapshot.topic_settings(&partition.topic).get(&self.replicas_setting)
        else {
            return false;
        };

        let mut lists = self.lists.lock();
        if lists.version != snapshot.version {
            *lists = ParsedLists { version: snapshot.version, by_topic: BTreeMap::new() };
        }

        let replicas = lists
            .by_topic
            .entry(partition.topic.clone())
            .or_insert_with(|| ThrottledReplicas::parse(list));
        replicas
            .as_ref()
            .is_some_and(|replicas| replicas.contains(partition.partition, self.node_id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn admin_38_large_batches_average_to_the_rate() {
        let mut bucket = ByteBucket::default();
        let mut sent = 0;
        for half_seconds in 0..200 {
            if bucket.available(1_000.0, Duration::from_millis(500 * half_seconds)) > 0 {
                bucket.used += 3_000.0;
                sent += 3_000;
            }
        }
        assert_eq!(sent, 102_000);
    }
}
