//! [`TransactionMode`]: the way of committing of a `TransactSession`, in which offsets and results
//! commit or abort together.

use super::event::OffsetEvent;
use super::position::ReadPosition;
use super::progress::WorkProgress;
use crate::consumer::StartAt;

/// The rules of [`Handling::Transaction`](super::Handling::Transaction).
///
/// * A transaction commits the position, and only that commit makes its records handled. An abort
///   is followed by a rewind.
/// * While the program holds a batch with records of this partition, a seek waits, and becomes part
///   of the transaction: it takes effect after a commit, and an abort discards it. Seeking at once
///   would erase both the offset to commit with the results, and the one to return to after an
///   abort.
/// * Any other seek takes effect at once, but no record is delivered until a transaction has
///   committed its target ([`unsaved_start`](super::PartitionOffsets::unsaved_start)).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct TransactionMode {
    pub(super) progress: WorkProgress,
    /// The seek that takes effect if the open transaction commits.
    pub(super) deferred_seek: Option<StartAt>,
}

impl TransactionMode {
    pub(super) fn apply(&mut self, event: OffsetEvent<'_>, position: &ReadPosition) {
        match event {
            OffsetEvent::Polled { previous_limit, records_end, .. } => {
                self.progress.begin_work(previous_limit, records_end);
                self.progress.end_seek_if_reached(position);
            }
            // One transaction may contain several polls, and the program cannot store offsets in
            // this mode.
            OffsetEvent::PolledAgain | OffsetEvent::Stored { .. } => {}
            OffsetEvent::Seeking(_) => {
                self.deferred_seek = None;
                self.progress.set_handled(None);
                self.progress.begin_seek();
            }
            OffsetEvent::Rewinding => {
                self.deferred_seek = None;
                self.progress.clear();
            }
            OffsetEvent::TopicReplaced => self.progress.clear(),
            OffsetEvent::Moved => self.progress.end_seek_if_reached(position),
            OffsetEvent::TakenBack(from) | OffsetEvent::CommitSent(from) => {
                self.progress.take_back_from(from);
            }
            OffsetEvent::CommitConfirmed(end) => {
                self.progress.finish_work_before(end);
                self.progress.end_seek_if_reached(position);
            }
        }
    }

    /// Whether the program holds a batch with records of this partition.
    pub(super) fn has_open_batch(&self) -> bool {
        self.progress.has_work()
    }

    /// Notes that the program has committed or dropped its batch, so that a later seek is not part
    /// of that transaction.
    pub(super) fn end_batch(&mut self) {
        self.progress.end_work();
    }

    /// Returns whether a seek takes effect now. In both cases, it replaces a seek that was waiting.
    pub(super) fn request_seek(&mut self, start: StartAt) -> bool {
        if self.has_open_batch() {
            self.deferred_seek = Some(start);
            false
        } else {
            self.deferred_seek = None;
            true
        }
    }

    /// Takes the seek that has waited for a commit, if that commit has ended the batch.
    pub(super) fn take_due_seek(&mut self) -> Option<StartAt> {
        if self.has_open_batch() { None } else { self.deferred_seek.take() }
    }
}
