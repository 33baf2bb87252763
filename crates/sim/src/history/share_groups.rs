//! [`ShareHistory`]: the recorded events of the share group. Times count from the start of the run.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use milena_protocol::Uuid;

use super::programs::InputId;

/// What has happened to a record.
#[derive(Debug, Clone, Default)]
pub struct QueuedRecord {
    /// The highest delivery count in a response.
    pub delivery_count: i16,
    /// When the last response with it arrived.
    pub delivered_at: Duration,
    /// When the last fetch was sent that has locked it at the current leader. As in Kafka, a
    /// deposed leader delivers from its old state until its next write is fenced.
    pub fetched_at: Option<Duration>,
    /// Whether a poll has returned it.
    pub is_returned: bool,
    /// The machines on which a program has handled it. The acknowledgement may have failed.
    pub accepted_on: BTreeSet<u32>,
    /// The machines on which a program has rejected it.
    pub rejected_on: BTreeSet<u32>,
    /// When a commit first confirmed that it is accepted or rejected.
    pub confirmed_at: Option<Duration>,
}

/// A ShareFetch. It may count as a delivery although no client receives its response.
#[derive(Debug, Clone)]
pub struct SentShareFetch {
    /// The partitions that its broker led, with their topic ids.
    pub partitions: Vec<(Uuid, i32)>,
    /// When it was sent.
    pub at: Duration,
    /// Whether its client has received a response without an error.
    pub has_response: bool,
}

/// What the settings of the group promise.
#[derive(Debug, Clone, Copy)]
pub struct ShareRules {
    /// share.delivery.count.limit.
    pub delivery_limit: i16,
    /// share.record.lock.duration.ms.
    pub lock_timeout: Duration,
    /// Whether the group starts at the first record of a partition.
    pub starts_at_beginning: bool,
    /// Whether share.isolation.level is read_committed.
    pub is_read_committed: bool,
}

/// The recorded events of the share group.
#[derive(Debug, Clone, Default)]
pub struct ShareHistory {
    /// None in a run without a share group.
    pub rules: Option<ShareRules>,
    /// The delivered records.
    pub records: BTreeMap<InputId, QueuedRecord>,
    /// All fetches, in order.
    pub fetches: Vec<SentShareFetch>,
    /// The record that each machine last got at an offset, by machine, topic id, partition and
    /// offset.
    pub locked: BTreeMap<(u32, Uuid, i32, i64), InputId>,
    /// The partitions that were added to a topic after the group had received one of its records,
    /// with their topic ids.
    pub added_partitions: BTreeSet<(Uuid, i32)>,
    /// The acknowledgements that a client has sent although its program never asked for them.
    pub unfounded: Vec<String>,
}
