//! [`OffsetsOrigin`]: how to tell the present records of a partition from stale ones.

use milena_protocol::Uuid;

use crate::consumer::{FetchId, RecordOrigin};

/// The most [`StepBack`]s that are remembered. A program may seek back for each retry, so their
/// memory needs a bound.
const STEPS_BACK_MAX: usize = 8;

/// The assignment, the seek and the topic that offsets belong to.
///
/// An offset alone does not identify a record. The program may still hold record 9 after it has
/// sought back, after the log was truncated, or after the partition has gone to another member and
/// returned. So each of these events draws a new, higher [`FetchId`], and each record carries the
/// id that was current at its delivery. An offset that the program names without a record has no
/// id, and counts as current.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct OffsetsOrigin {
    pub(super) assignment: FetchId,
    /// The last seek or rewind, or else the assignment.
    pub(super) seek: FetchId,
    /// In ascending order of both id and offset.
    steps_back: Vec<StepBack>,
    last_poll_end: Option<i64>,
    /// [`Uuid::ZERO`] if the topic is not known.
    pub(super) topic_id: Uuid,
    /// The topic of the last delivery since `seek`. It lags behind `topic_id` when the topic was
    /// recreated.
    delivered_topic_id: Option<Uuid>,
}

/// A time when reading went back, by a reset or by a poll that began before the end of the previous
/// one. It supersedes the records that were delivered before it, from `offset` on.
///
/// Suppose that a slow task holds record 109, while the program seeks back to 50, receives 50 to
/// 59, and seeks forward to 200. Storing the old record would commit 110, and pass the new ones.
/// The last seek does not show that, so the step back to 50 must be remembered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct StepBack {
    /// The id of the records after it.
    id: FetchId,
    offset: i64,
}

/// What has happened since a record of this assignment was delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RecordAge {
    Current,
    /// The program has sought or rewound since.
    BeforeSeek,
    /// Reading has since gone back to before this record. Earlier offsets are in work again, or
    /// belong to other records after a truncation.
    Superseded,
}

impl OffsetsOrigin {
    pub(super) fn new(assignment: FetchId, topic_id: Uuid) -> Self {
        Self {
            assignment,
            seek: assignment,
            steps_back: Vec::new(),
            last_poll_end: None,
            topic_id,
            delivered_topic_id: None,
        }
    }

    pub(super) fn note_delivery(&mut self, from: Option<i64>, end: i64) {
        if let Some(from) = from
            && Some(from) < self.last_poll_end
        {
            self.note_step_back(self.current().id, from);
        }

        self.last_poll_end = Some(end);
        self.delivered_topic_id = Some(self.topic_id);
    }

    pub(super) fn note_seek(&mut self, id: FetchId) {
        self.seek = id;
        self.delivered_topic_id = None;
    }

    pub(super) fn note_step_back(&mut self, id: FetchId, offset: i64) {
        // Drop earlier steps to the same offset or a higher one, because the new step supersedes
        // all the records that they do.
        self.steps_back.retain(|earlier| earlier.offset < offset);
        self.steps_back.push(StepBack { id, offset });

        if self.steps_back.len() > STEPS_BACK_MAX {
            // Merging the two oldest steps supersedes more records than necessary, which can delay
            // a commit but never skips a record.
            let oldest = self.steps_back.remove(0);
            self.steps_back[0].offset = oldest.offset;
        }
    }

    /// Returns the origin of the records that are delivered now.
    pub(super) fn current(&self) -> RecordOrigin {
        let id = match self.steps_back.last() {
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

        if self.steps_back.iter().any(|step| record.id < step.id && end > step.offset) {
            RecordAge::Superseded
        } else if record.id < self.seek {
            RecordAge::BeforeSeek
        } else {
            RecordAge::Current
        }
    }

    /// Whether the offsets can belong to this topic. Older brokers report no ids, so an unknown id
    /// matches any other.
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
