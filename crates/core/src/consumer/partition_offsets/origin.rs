//! [`OffsetsOrigin`]: how to tell the present records of a partition from stale ones.

use milena_protocol::Uuid;

use crate::consumer::{FetchId, RecordOrigin};

/// The assignment, the seek and the topic that offsets belong to.
///
/// An offset alone does not identify a record. The program may still hold record 9 after it has sought back, after the log was truncated, or
/// after the partition has gone to another member and returned. So each of these events draws a new, higher [`FetchId`], and each record
/// carries the id that was current at its delivery. An offset that the program names without a record has no id, and counts as current.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct OffsetsOrigin {
    pub(super) assignment: FetchId,
    /// The last seek or rewind, or else the assignment.
    pub(super) seek: FetchId,
    step_back: Option<StepBack>,
    /// [`Uuid::ZERO`] if the topic is not known.
    pub(super) topic_id: Uuid,
    /// The topic of the last delivery since `seek`. It lags behind `topic_id` when the topic was recreated.
    delivered_topic_id: Option<Uuid>,
}

/// The times in this assignment that reading went back: by a reset, or by a poll that began before a record in work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct StepBack {
    /// The id of the last one.
    id: FetchId,
    /// The lowest offset that any of them has reached.
    lowest: i64,
}

/// What has happened since a record of this assignment was delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RecordAge {
    Current,
    /// The program has sought or rewound since.
    BeforeSeek,
    /// Reading has since gone back to before this record. Earlier offsets are in work again, or belong to other records after a truncation.
    Superseded,
}

impl OffsetsOrigin {
    pub(super) fn new(assignment: FetchId, topic_id: Uuid) -> Self {
        Self { assignment, seek: assignment, step_back: None, topic_id, delivered_topic_id: None }
    }

    pub(super) fn note_delivery(&mut self) {
        self.delivered_topic_id = Some(self.topic_id);
    }

    pub(super) fn note_seek(&mut self, id: FetchId) {
        self.seek = id;
        self.delivered_topic_id = None;
    }

    pub(super) fn note_step_back(&mut self, id: FetchId, mut lowest: i64) {
        if let Some(earlier) = self.step_back {
            lowest = lowest.min(earlier.lowest);
        }
        self.step_back = Some(StepBack { id, lowest });
    }

    /// Returns the origin of the records that are delivered now.
    pub(super) fn current(&self) -> RecordOrigin {
        let id = match self.step_back {
            Some(step_back) => step_back.id.max(self.seek),
            None => self.seek,
        };
        RecordOrigin { topic_id: self.topic_id, id }
    }

    /// Whether a record is from this assignment.
    pub(super) fn owns(&self, record: RecordOrigin) -> bool {
        !record.is_known() || (self.assignment..=self.current().id).contains(&record.id)
    }

    /// Returns the age of the record before the offset `end`.
    pub(super) fn age_of(&self, record: RecordOrigin, end: i64) -> RecordAge {
        if !record.is_known() {
            return RecordAge::Current;
        }
        match self.step_back {
            Some(step_back) if record.id < step_back.id && end > step_back.lowest => RecordAge::Superseded,
            _ if record.id < self.seek => RecordAge::BeforeSeek,
            _ => RecordAge::Current,
        }
    }

    /// Whether the offsets can belong to this topic. Older brokers report no ids, so an unknown id matches any other.
    pub(super) fn is_of_topic(&self, topic_id: Uuid) -> bool {
        self.topic_id == topic_id || self.topic_id.is_zero() || topic_id.is_zero()
    }

    /// Whether there was a poll of the present topic since the last seek.
    pub(super) fn has_delivered(&self) -> bool {
        self.delivered_topic_id.is_some_and(|id| self.is_of_topic(id))
    }

    /// Returns the topic of the last delivery if that is known, and otherwise the present topic.
    pub(super) fn last_delivered_topic_id(&self) -> Uuid {
        match self.delivered_topic_id {
            Some(id) if !id.is_zero() => id,
            _ => self.topic_id,
        }
    }
}
