//! The controller's requests about replicas: [`LeaderAndIsr`] and [`StopReplica`].

use std::sync::Arc;

use milena_protocol::Uuid;

use crate::cluster_state::PartitionRegistration;

/// The partitions that a broker must lead or follow.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct LeaderAndIsr {
    /// The partitions, by topic.
    pub(crate) topics: Vec<LeaderAndIsrTopic>,
    /// The brokers that lead these partitions.
    pub(crate) live_leaders: Vec<LiveLeader>,
}

/// One topic of [`LeaderAndIsr`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LeaderAndIsrTopic {
    /// Its name.
    pub(crate) name: Arc<str>,
    /// Its id.
    pub(crate) id: Uuid,
    /// Its partitions by number, each with its state.
    pub(crate) partitions: Vec<(i32, PartitionRegistration)>,
}

/// A leader and its inter-broker endpoint.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LiveLeader {
    /// Its id.
    pub(crate) id: i32,
    /// The host of its inter-broker listener.
    pub(crate) host: String,
    /// The port of its inter-broker listener.
    pub(crate) port: u16,
}

/// The replicas that a broker must stop serving.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct StopReplica {
    /// The partitions, by topic.
    pub(crate) topics: Vec<StopReplicaTopic>,
}

/// One topic of [`StopReplica`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StopReplicaTopic {
    /// Its name.
    pub(crate) name: Arc<str>,
    /// Its partitions.
    pub(crate) partitions: Vec<StopReplicaPartition>,
}

/// One partition of [`StopReplica`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct StopReplicaPartition {
    /// Its number.
    pub(crate) partition: i32,
    /// The leader epoch of the decision; [`EPOCH_DURING_DELETE`] if the topic is being deleted.
    pub(crate) leader_epoch: i32,
    /// Whether to delete the log, too.
    pub(crate) delete: bool,
}

/// The leader epoch of a partition whose topic is deleted (`LeaderAndIsr.EpochDuringDelete`).
pub(crate) const EPOCH_DURING_DELETE: i32 = -2;
