//! [`NextPollMode`]: the default way of committing, in which asking for more records declares the
//! previous ones as handled.

use super::event::OffsetEvent;
use super::position::ReadPosition;
use super::progress::WorkProgress;
use crate::consumer::FetchPosition;

/// The rules of [`Handling::NextPoll`](super::Handling::NextPoll).
///
/// * The records of the last poll are in work until the program polls again or commits. Meanwhile,
///   auto-commit stays before them, even if the program seeks forward.
/// * While no record is in work, auto-commit writes the position, also after a seek or a reset.
/// * After the program has committed a lower offset, auto-commit stays there until the next poll or
///   move of the position.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct NextPollMode {
    pub(super) progress: WorkProgress,
}

impl NextPollMode {
    pub(super) fn apply(&mut self, event: OffsetEvent<'_>, position: &ReadPosition) {
        match event {
            OffsetEvent::Polled { previous_limit, records_end, .. } => {
                self.progress.begin_work(previous_limit, records_end);
                self.catch_up(position);
            }
            OffsetEvent::PolledAgain => {
                self.progress.clear();
                self.catch_up(position);
            }
            // The program cannot store offsets in this mode.
            OffsetEvent::Stored { .. } => {}
            OffsetEvent::Seeking(_) => {
                if self.progress.has_work() {
                    self.progress.keep_unconfirmed_commit(position);
                } else {
                    // There is nothing to commit until the target is known.
                    self.progress.clear();
                }
                self.progress.begin_seek();
            }
            OffsetEvent::Rewinding | OffsetEvent::TopicReplaced => self.progress.clear(),
            OffsetEvent::Moved => self.catch_up(position),
            OffsetEvent::TakenBack(from) | OffsetEvent::CommitSent(from) => {
                self.progress.take_back_from(from);
            }
            OffsetEvent::CommitConfirmed(end) => {
                if self.progress.finish_work_before(end) {
                    self.progress.follow_position(position);
                }
                self.progress.end_seek_if_reached(position);
            }
        }
    }

    /// Returns where the records of the last poll begin, unless the program has declared them all
    /// as handled.
    pub(super) fn poll_in_work(&self, position: &ReadPosition) -> Option<FetchPosition> {
        let first = self.progress.committable(position)?;
        let end = self.progress.work_end()?;
        if first.offset < end { Some(first) } else { None }
    }

    fn catch_up(&mut self, position: &ReadPosition) {
        self.progress.follow_position(position);
        self.progress.end_seek_if_reached(position);
    }
}
