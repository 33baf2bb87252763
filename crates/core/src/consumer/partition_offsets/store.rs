//! [`StoreMode`]: the way of committing in which the program, or a processor, stores each record
//! that it has handled.

use super::event::OffsetEvent;
use super::origin::RecordAge;
use super::position::ReadPosition;
use super::progress::WorkProgress;
use crate::consumer::FetchPosition;

/// The rules of [`Handling::Store`](super::Handling::Store) and
/// [`Handling::Processor`](super::Handling::Processor), which differ only in who may store.
///
/// * Storing a record declares it and all earlier ones as handled. Storing an earlier record
///   afterwards changes nothing.
/// * Records stay in work across polls, seeks and rewinds, because other tasks may still be working
///   on them.
/// * A seek forward stores nothing (behaviour consumer_82). If the program has stored 300 and seeks
///   to 700, commits stay at 300 until it stores a record from after the seek. If it has chosen the
///   start of the assignment, nothing is committed until then.
/// * A seek back lowers commits to its target at once.
/// * Otherwise, while no record is in work, commits follow the position over markers and resets. A
///   record that was truncated away while it was in work stays in work until a new record at its
///   offset, or a later one, is stored.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct StoreMode {
    pub(super) progress: WorkProgress,
}

impl StoreMode {
    pub(super) fn apply(&mut self, event: OffsetEvent<'_>, position: &ReadPosition) {
        match event {
            OffsetEvent::Polled { previous_limit, records_end, .. } => {
                self.progress.begin_work(previous_limit, records_end);
                self.catch_up(position);
            }
            OffsetEvent::PolledAgain | OffsetEvent::Rewinding => {}
            OffsetEvent::Stored { end, age, .. } => {
                if may_store(end, age, position) {
                    self.progress.finish_work_before(end);
                    self.catch_up(position);
                }
            }
            OffsetEvent::Seeking(_) => {
                self.progress.keep_unconfirmed_commit(position);
                self.progress.begin_seek();
            }
            OffsetEvent::TopicReplaced => self.progress.clear(),
            OffsetEvent::Moved => self.catch_up(position),
            OffsetEvent::TakenBack(from) | OffsetEvent::CommitSent(from) => {
                self.progress.take_back_from(from);
            }
            OffsetEvent::CommitConfirmed(end) => {
                if self.progress.finish_work_before(end) {
                    self.catch_up(position);
                } else {
                    self.progress.end_seek_if_reached(position);
                }
            }
        }
    }

    fn catch_up(&mut self, position: &ReadPosition) {
        self.progress.end_seek_if_reached(position);
        if !self.progress.is_seek_ahead() {
            self.progress.follow_position(position);
        }
    }
}

/// Whether storing the record before `end` says something about the records that the program is
/// reading now. If not, it is ignored.
fn may_store(end: FetchPosition, age: RecordAge, position: &ReadPosition) -> bool {
    let limit = match age {
        RecordAge::Current => position.next,
        // Suppose that record 350 is in work while the program seeks back to 100. It wants 100 to
        // 350 again, so storing the old record must not commit 351. After a seek forward to 700,
        // the same record is below the limit, and counts.
        RecordAge::BeforeSeek => position.rewind_target,
        // Suppose that record 9 is in work while the log is truncated to 5, and that the consumer
        // then delivers new records 5 to 11. The old record says nothing about those, so storing it
        // must not commit 10.
        RecordAge::Superseded => return false,
    };
    // Without a limit, the target of a seek is still being looked up, and it may turn out to be
    // before this record.
    limit.is_some_and(|limit| end.offset <= limit.offset)
}
