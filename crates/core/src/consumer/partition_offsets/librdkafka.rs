//! [`LibrdkafkaMode`]: the way of committing of the rdkafka package, which must behave as
//! librdkafka does.

use std::cmp::Ordering;

use super::event::OffsetEvent;
use super::position::{ReadPosition, offset_of};
use super::progress::WorkProgress;
use crate::consumer::{FetchPosition, StartAt};

/// Why the stored offsets are committed with [`Handling::Librdkafka`](super::Handling::Librdkafka).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommitTrigger {
    /// The timer of auto-commit. It leaves out an offset that the group already has.
    Timer,
    /// A call of the program.
    Call,
    /// The last auto-commit of an assignment. It also writes an offset below the group's, so a
    /// program that stores the offset of a failed record before it closes gets that record again.
    Unassignment,
}

/// The rules of [`Handling::Librdkafka`](super::Handling::Librdkafka).
///
/// * There is one stored offset, and the last store wins, even if it is lower, or ahead of the
///   position. No record ever counts as in work.
/// * By default, a poll stores its records as it delivers them, so a crash can skip a record.
///   Programs that were written for librdkafka rely on that.
/// * A start, a reset and a seek forward are never committed.
/// * After a seek back, no commit of the stored offset passes the target until the program stores
///   again (behaviour rdkafka_62).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct LibrdkafkaMode {
    /// Its handled position is the stored offset.
    pub(super) progress: WorkProgress,
    /// The text that the program has stored with the offset.
    pub(super) metadata: String,
    /// enable.auto.offset.store
    pub(super) stores_on_delivery: bool,
}

impl LibrdkafkaMode {
    pub(super) fn apply(&mut self, event: OffsetEvent<'_>, position: &ReadPosition) {
        match event {
            OffsetEvent::Polled { end, .. } => {
                if self.stores_on_delivery {
                    self.store(end, "");
                }
            }
            OffsetEvent::Stored { end, metadata, .. } => {
                self.store(end, metadata);
                self.progress.end_seek();
            }
            OffsetEvent::Seeking(start) => {
                match start.offset() {
                    Some(target) => self.take_back_from(FetchPosition::new(target), position),
                    None if start == StartAt::End => {}
                    // The target is not known yet, and may be before the stored offset.
                    None => self.progress.clear(),
                }
                self.progress.begin_seek();
            }
            OffsetEvent::TopicReplaced => self.progress.clear(),
            OffsetEvent::Moved => self.progress.end_seek_if_reached(position),
            OffsetEvent::TakenBack(from) => self.take_back_from(from, position),
            OffsetEvent::PolledAgain
            | OffsetEvent::Rewinding
            | OffsetEvent::CommitSent(_)
            | OffsetEvent::CommitConfirmed(_) => {}
        }
    }

    /// Returns the stored offset with its metadata, if it is to be committed on this occasion.
    pub(super) fn offset_to_commit(
        &self,
        occasion: CommitTrigger,
        position: &ReadPosition,
    ) -> Option<(FetchPosition, &str)> {
        let stored = self.progress.handled()?;
        let is_included = match Some(stored.offset).cmp(&position.committed) {
            Ordering::Greater => true,
            Ordering::Equal => occasion != CommitTrigger::Timer,
            // A stored 10 must not undo the program's own commit of 20. But if the partition has
            // since moved back to before 20, the 10 is new progress.
            Ordering::Less => {
                let has_gone_back = position
                    .rewind_target
                    .is_some_and(|target| Some(target.offset) < position.committed);
                has_gone_back || occasion == CommitTrigger::Unassignment
            }
        };

        if is_included { Some((stored, &self.metadata)) } else { None }
    }

    fn store(&mut self, end: FetchPosition, metadata: &str) {
        self.progress.set_handled(Some(end));
        metadata.clone_into(&mut self.metadata);
    }

    /// Lowers the stored offset to `from`. If the group already has that offset or a later one,
    /// nothing stays stored, because with librdkafka a seek alone never lowers the group's offset.
    fn take_back_from(&mut self, from: FetchPosition, position: &ReadPosition) {
        if offset_of(self.progress.handled()) <= Some(from.offset) {
            return;
        }

        if position.committed >= Some(from.offset) {
            self.progress.clear();
        } else {
            self.store(from, "");
        }
    }
}
