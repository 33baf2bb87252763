//! [`ShareHistory`]: the recorded events of the share group. Times count from the start of the run.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::history::RecordId;

/// What has happened to the record at one offset.
#[derive(Debug, Clone, Default)]
pub struct QueuedRecord {
    /// The highest delivery count in a response.
    pub delivery_count: i16,
    /// When the last fetch was sent that has locked it at the current leader. As in Kafka, a deposed leader delivers from its old state
    /// until its next write is fenced.
    pub fetched_at: Option<Duration>,
    /// What the applications got at this offset.
    pub contents: BTreeSet<Option<RecordId>>,
    /// Whether an application has accepted or rejected it. That may have failed.
    pub is_handled: bool,
    /// When a commit first confirmed that it is accepted or rejected.
    pub confirmed_at: Option<Duration>,
}

/// The recorded events of the share group.
#[derive(Debug, Clone, Default)]
pub struct ShareHistory {
    /// Whether the run has a share group.
    pub has_workers: bool,
    /// The delivered records, by partition and offset.
    pub records: BTreeMap<(i32, i64), QueuedRecord>,
    /// What the applications got that they must never get.
    pub errors: Vec<String>,
    /// The rare events that the run has had.
    pub coverage: BTreeSet<&'static str>,
}
