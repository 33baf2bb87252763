//! What the world of a run promises. A checker asks here before it reports that something is missing.
//!
//! The methods for losses and removals report what has really happened. `checkers::durability` decides whether the world has allowed it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use milena_broker::simulation::ReplicaView;
use milena_protocol::Uuid;
use milena_protocol::records::RecordBatch;
use milena_storage::LogConfig;

use super::{ArchivedLog, History, TOPIC};

/// A replica's batches at the end of the run.
#[derive(Debug, Clone)]
pub struct StoredLog {
    /// The broker.
    pub broker: i32,
    /// The replica's state according to the broker.
    pub view: ReplicaView,
    /// What is still on its disk.
    pub batches: Vec<RecordBatch>,
}

/// The settings of the cluster, and the faults that take promises away. Times count from the start of the run.
#[derive(Debug, Clone, Default)]
pub struct ClusterHistory {
    /// By topic name: all settings that it has had, with the defaults.
    pub log_configs: BTreeMap<String, Vec<LogConfig>>,
    /// When a broker's disk may have lost records.
    pub disk_losses: Vec<(Duration, i32)>,
    /// The brokers on which a part of a log was destroyed.
    pub damaged_brokers: BTreeSet<i32>,
    /// When a new cluster has replaced the old one. All topics, offsets and producer ids were gone then.
    pub wipes: Vec<Duration>,
    /// The largest error of a broker's clock.
    pub clock_skew_max: Duration,
    /// offsets.retention.minutes. `None` if no offset expires.
    pub offsets_retention: Option<Duration>,
    /// offsets.retention.check.interval.ms. Each check also deletes the empty groups without offsets. `None` if there is no check.
    pub group_cleanup_interval: Option<Duration>,
    /// producer.id.expiration.ms. `None` if no producer expires.
    pub producer_id_expiration: Option<Duration>,
    /// The duration of the run. Set at its end.
    pub lasted: Duration,
    /// All replicas of all topics at the end.
    pub stored: Vec<StoredLog>,
}

impl ClusterHistory {
    /// All settings that a topic has had.
    pub fn configs_of(&self, topic: &str) -> impl Iterator<Item = &LogConfig> + Clone {
        self.log_configs.get(topic).into_iter().flatten()
    }

    /// Whether this much time may have passed on the clocks of the brokers.
    pub(crate) fn may_pass(&self, time: Option<Duration>) -> bool {
        time.is_some_and(|time| time <= self.lasted + self.clock_skew_max * 2)
    }
}

impl History {
    /// The first offset of a committed record that the partition has lost. Offsets from there on may have been used twice.
    #[must_use]
    pub fn lost_from(&self, topic_id: Uuid, partition: i32) -> Option<i64> {
        self.archive.lost(topic_id, partition).map(|batch| batch.header().base_offset).min()
    }

    /// Whether a topic with this name has lost committed records, also by a wipe of the cluster. It may be an internal topic.
    #[must_use]
    pub fn has_lost(&self, topic: &str) -> bool {
        !self.cluster.wipes.is_empty()
            || self.archive.logs.values().any(|log| log.topic == topic && self.is_incomplete(log))
    }

    /// Whether a partition of a topic has changed its leader or its epoch in this time.
    #[must_use]
    pub fn has_moved(&self, topic: &str, from: Duration, until: Duration) -> bool {
        let mut later = self
            .leaders
            .iter()
            .filter(|leader| leader.leader_epoch > 0 && (from..=until).contains(&leader.at));
        later.any(|leader| self.archive.topic_ids(topic).any(|id| id == leader.topic_id))
    }

    /// Whether any topic has lost committed records.
    #[must_use]
    pub fn has_lost_any(&self) -> bool {
        !self.cluster.wipes.is_empty() || self.archive.logs.values().any(|log| self.is_incomplete(log))
    }

    /// A coordinator's log has no retention, so a later start shows that its first segment is lost. A gap shows a changed base offset.
    fn is_incomplete(&self, log: &ArchivedLog) -> bool {
        let mut movers = log.removals.iter().map(|removal| removal.broker);
        let is_gap = |pair: &[RecordBatch]| pair[0].header().next_offset() < pair[1].header().base_offset;
        !log.losses.is_empty()
            || (!self.cluster.damaged_brokers.is_empty() && log.batches.windows(2).any(is_gap))
            || (log.topic.starts_with("__")
                && movers.any(|broker| self.cluster.damaged_brokers.contains(&broker)))
    }

    /// The highest log start offset that a replica has had by this time.
    #[must_use]
    pub fn log_start_offset(&self, topic_id: Uuid, partition: i32, at: Duration) -> i64 {
        let removals =
            self.archive.logs.get(&(topic_id, partition)).into_iter().flat_map(|log| &log.removals);
        removals.filter(|removal| removal.at <= at).map(|removal| removal.start_offset).max().unwrap_or(0)
    }

    /// Whether retention, DeleteRecords or compaction may have removed the record from a replica by this time.
    #[must_use]
    pub fn may_be_removed(&self, topic_id: Uuid, partition: i32, offset: i64, at: Duration) -> bool {
        self.archive.logs.get(&(topic_id, partition)).is_some_and(|log| log.may_be_compacted(offset, at))
            || offset < self.log_start_offset(topic_id, partition, at)
    }

    /// Whether a coordinator may have removed committed offsets because of their age.
    #[must_use]
    pub fn may_expire_offsets(&self) -> bool {
        self.cluster.may_pass(self.cluster.offsets_retention)
    }

    /// Whether a leader may have lacked the sequence numbers of a producer that had written to it. Records with old timestamps are a
    /// further cause, which the caller knows.
    #[must_use]
    pub fn may_forget_producers(&self) -> bool {
        self.cluster.may_pass(self.cluster.producer_id_expiration)
            || self.has_lost_any()
            || !self.deleted.is_empty()
            || self.archive.logs.values().any(|log| log.topic == TOPIC && !log.removals.is_empty())
    }

    /// All values that a setting of the topic has had, also as a default.
    #[must_use]
    pub fn topic_setting(&self, name: &str) -> Vec<String> {
        self.cluster.configs_of(TOPIC).filter_map(|config| config.get(name)).collect()
    }
}
