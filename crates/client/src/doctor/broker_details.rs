//! [`BrokerDetails`]: what only one broker knows, as plain data. An error is the reason why a fact
//! is unknown.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::Duration;

use milena_protocol::ErrorCode;

pub(super) const OFFSETS_TOPIC: &str = "__consumer_offsets";
pub(super) const TRANSACTION_STATE_TOPIC: &str = "__transaction_state";
/// The topics to which only brokers may write. Kafka: `Topic.isInternal`.
pub(super) const INTERNAL_TOPICS: [&str; 3] =
    [OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC, "__share_group_state"];

/// A topic and the number of one of its partitions.
pub(super) type PartitionName = (String, i32);

/// Returns the partition of an internal topic whose leader coordinates a group or a transactional
/// id. Kafka: `partitionFor`.
pub(super) fn coordinator_partition(id: &str, partitions: usize) -> Option<i32> {
    // This is Java's `String.hashCode`. Kafka's `Utils.abs` turns `i32::MIN` into 0.
    let hash =
        id.encode_utf16().fold(0_i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(unit.into()));
    hash.checked_abs().unwrap_or(0).checked_rem(i32::try_from(partitions).ok()?)
}

#[derive(Clone, Debug)]
pub(super) struct BrokerDetails {
    pub(super) settings: Result<BrokerSettings, String>,
    /// In the order of the setup's groups.
    pub(super) groups: Vec<GroupDetails>,
    /// The state of the client's transactional.id, if it has one.
    pub(super) transaction: Option<Coordination<TransactionStatus>>,
    /// The checked partitions that the broker leads, or the error with which it has refused to
    /// return their offsets.
    pub(super) logs: Result<BTreeMap<PartitionName, Result<Log, ErrorCode>>, String>,
    /// The open transactions that the broker coordinates and that the user may describe, by
    /// producer id.
    pub(super) ongoing: BTreeMap<i64, OngoingTransaction>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct BrokerSettings(pub(super) BTreeMap<String, String>);

impl BrokerSettings {
    pub(super) fn get<T: FromStr>(&self, name: &str) -> Option<T> {
        self.0.get(name)?.to_ascii_lowercase().parse().ok()
    }
}

/// A broker's response to a question about a group or a transactional id.
#[derive(Clone, Debug)]
pub(super) enum Coordination<T> {
    /// The broker is the coordinator.
    Coordinator(T),
    /// The broker is the coordinator, but is still reading its partition of the internal topic.
    Loading,
    NotCoordinator,
    /// The user lacks the permission. That has a finding of its own.
    Denied,
    Unknown(String),
}

#[derive(Clone, Debug)]
pub(super) struct GroupDetails {
    pub(super) coordination: Coordination<Group>,
    /// The response to a JoinGroup with the client's settings, of a member that does not exist.
    /// `None` if none was sent.
    pub(super) trial_join: Option<ErrorCode>,
    /// Whether the broker has group.protocol=consumer (KIP-848).
    pub(super) has_consumer_protocol: Option<bool>,
}

#[derive(Clone, Debug)]
pub(super) struct Group {
    pub(super) kind: GroupKind,
    pub(super) members: usize,
    /// The host of the member that has the client's group.instance.id.
    pub(super) instance_host: Option<String>,
    pub(super) offsets: Result<BTreeMap<PartitionName, CommittedOffset>, String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum GroupKind {
    /// A group that does not exist yet.
    Absent,
    /// Consumers have the protocol type `consumer`. Kafka Connect and the Schema Registry have
    /// their own.
    Classic {
        protocol_type: String,
        assignor: String,
    },
    Consumer,
    Share,
    Streams,
}

/// A partition without a committed offset has no entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CommittedOffset {
    Stable(i64),
    /// An open transaction contains an offset, so a new member waits for its outcome (KIP-447).
    Pending,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TransactionStatus {
    /// A new producer can take over the id.
    Available,
    /// The coordinator is writing the markers of the transaction with this start time. A new
    /// producer waits for that.
    Completing { started_at_ms: i64 },
}

#[derive(Clone, Debug)]
pub(super) struct Log {
    /// Only requested if there is a group to check.
    pub(super) start_offset: Option<i64>,
    pub(super) high_watermark: i64,
    /// The oldest open transaction, at which read_committed consumers stop.
    pub(super) open_transaction: Result<Option<OpenTransaction>, String>,
}

/// An open transaction, as the leader of a partition knows it.
#[derive(Clone, Copy, Debug)]
pub(super) struct OpenTransaction {
    pub(super) producer_id: i64,
    pub(super) first_offset: i64,
    /// The timestamp of its last record, since the Unix epoch.
    pub(super) last_timestamp: Duration,
}

/// An open transaction, as its coordinator knows it.
#[derive(Clone, Debug)]
pub(super) struct OngoingTransaction {
    pub(super) transactional_id: String,
    /// The time since the Unix epoch.
    pub(super) started_at: Duration,
}
