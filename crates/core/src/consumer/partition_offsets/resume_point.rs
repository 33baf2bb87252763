//! [`ResumePoint`]: the one thing that an assignment can pass on to the next one.

use milena_protocol::Uuid;

use super::{Mode, PartitionOffsets};
use crate::consumer::FetchPosition;

/// Where a partition continues if its member has lost it by the session timeout, gets it back, and
/// finds no commit (behaviour consumer_103).
///
/// Suppose that a member with `latest` never commits, and has handled the records before 100 when
/// all brokers fail for a minute. It gives up its partitions, because it cannot know that no other
/// member has them (behaviour consumer_39). When the brokers are back, the producers write 100 to
/// 299 before the member has joined again, and `latest` would skip those records. Java's consumer
/// keeps its partitions during such an outage, and skips nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(in crate::consumer) struct ResumePoint {
    pub(in crate::consumer) position: FetchPosition,
    /// The topic that the position belongs to. [`Uuid::ZERO`] if the brokers report no ids.
    pub(in crate::consumer) topic_id: Uuid,
}

/// The exception to rule 5.
impl PartitionOffsets {
    /// Returns where to continue if this assignment ends now. That is what auto-commit would write,
    /// so the records in work are redelivered. If it would write nothing, it is the start that the
    /// program has chosen.
    pub(in crate::consumer) fn resume_point(&self) -> Option<ResumePoint> {
        // A transaction commits its start before it gets a record, and librdkafka applies
        // auto.offset.reset here.
        if matches!(self.mode, Mode::Transaction(_) | Mode::Librdkafka(_)) {
            return None;
        }

        match self.committable().or(self.position.rewind_target) {
            Some(position) => Some(ResumePoint { position, topic_id: self.origin.topic_id }),
            // A second outage can end this assignment before it has found its start.
            None => self.inherited_start,
        }
    }

    /// The partition has returned after a session timeout.
    pub(in crate::consumer) fn inherit(&mut self, start: ResumePoint) {
        self.inherited_start = Some(start);
    }

    /// Returns where to start if the group has no commit. `topic_id` is the topic that is read now,
    /// or zero if that is not known yet.
    pub(in crate::consumer) fn inherited_start(&self, topic_id: Uuid) -> Option<ResumePoint> {
        let start = self.inherited_start?;
        let is_same_topic =
            start.topic_id == topic_id || start.topic_id.is_zero() || topic_id.is_zero();
        is_same_topic.then_some(start)
    }
}
