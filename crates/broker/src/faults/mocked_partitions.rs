//! [`MockedPartition`]: the states of librdkafka's mock cluster that real replicas cannot be told to have.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use parking_lot::Mutex;

/// How the brokers present a partition to producers and consumers. Replication does not change.
#[derive(Debug, Clone, Copy, Default)]
pub struct MockedPartition {
    /// Whether all replicas answer with NOT_LEADER_OR_FOLLOWER.
    pub is_leaderless: bool,
    /// The follower to which the leader sends all consumers.
    pub read_replica: Option<i32>,
    /// The first offset that followers return.
    pub follower_start: Option<i64>,
    /// The limit for the high watermark of followers.
    pub follower_end: Option<i64>,
}

/// A cluster without mocked partitions takes no lock.
#[derive(Debug, Default)]
pub(crate) struct MockedPartitions(OnceLock<Mutex<BTreeMap<(String, i32), MockedPartition>>>);

impl MockedPartitions {
    pub(crate) fn get(&self, topic: &str, partition: i32) -> MockedPartition {
        self.0
            .get()
            .and_then(|all| all.lock().get(&(topic.to_owned(), partition)).copied())
            .unwrap_or_default()
    }

    pub(crate) fn change(&self, topic: &str, partition: i32, change: impl FnOnce(&mut MockedPartition)) {
        change(self.0.get_or_init(Mutex::default).lock().entry((topic.to_owned(), partition)).or_default());
    }
}
