//! [`WorkProgress`]: the bookkeeping of handled records. Each way of committing decides when to
//! call which of its steps.

use super::position::{ReadPosition, earlier, later, offset_of};
use crate::consumer::FetchPosition;

/// How far the program has come with the records that it has received.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct WorkProgress {
    /// All records before this position are handled or skipped. After a seek back, it is ahead of
    /// the position until the next poll, so commits read it through
    /// [`committable`](Self::committable).
    handled: Option<FetchPosition>,
    /// The offset after the last record that is in work: delivered, but not handled yet. None if no
    /// record is in work.
    work_end: Option<i64>,
    /// Whether the program has chosen a position, with a seek or with the assignment, that
    /// `handled` has not reached yet.
    is_seek_ahead: bool,
}

/// The steps.
impl WorkProgress {
    /// Notes that the records of a poll are in work. If that poll follows a seek back, the records
    /// after the target were handled before, but now count as unhandled again.
    pub(super) fn begin_work(
        &mut self,
        previous_limit: Option<FetchPosition>,
        records_end: Option<i64>,
    ) {
        if let Some(limit) = previous_limit {
            self.take_back_from(limit);
        }
        self.work_end = self.work_end.max(records_end);
    }

    /// Marks the records before `end` as handled. Returns true if this has finished the last record
    /// in work.
    pub(super) fn finish_work_before(&mut self, end: FetchPosition) -> bool {
        self.handled = later(Some(end), self.handled);
        let is_finished = self.work_end.is_some_and(|work_end| work_end <= end.offset);
        if is_finished {
            self.end_work();
        }
        is_finished
    }

    /// Notes that no record is in work any more, without marking any as handled.
    pub(super) fn end_work(&mut self) {
        self.work_end = None;
    }

    /// Forgets both the handled records and those in work.
    pub(super) fn clear(&mut self) {
        self.handled = None;
        self.work_end = None;
    }

    pub(super) fn set_handled(&mut self, handled: Option<FetchPosition>) {
        self.handled = handled;
    }

    /// Makes sure that no record from this position on counts as handled.
    pub(super) fn take_back_from(&mut self, position: FetchPosition) {
        if let Some(handled) = self.handled {
            self.handled = Some(earlier(handled, position));
        }
    }

    /// Keeps the records of a commit in flight as handled. This is needed before a seek, because
    /// the commit's confirmation is ignored after the seek.
    pub(super) fn keep_unconfirmed_commit(&mut self, position: &ReadPosition) {
        self.handled = later(self.handled, self.committable(position));
    }

    /// Moves `handled` up to the position, over offsets that the program has never received, unless
    /// a record is in work (rules 1 and 2).
    ///
    /// Suppose that records 0 to 9 are followed by a transaction marker at 10. Once record 9 is
    /// handled, the commit must be 11, or the group would show a lag of 1 forever. But while record
    /// 9 is in work, a commit of 11 would skip it after a crash.
    pub(super) fn follow_position(&mut self, position: &ReadPosition) {
        if !self.has_work() {
            self.handled = later(position.next, self.handled);
        }
    }

    pub(super) fn begin_seek(&mut self) {
        self.is_seek_ahead = true;
    }

    pub(super) fn end_seek(&mut self) {
        self.is_seek_ahead = false;
    }

    /// Ends the seek if its target is known, and is not ahead of the handled records. After a seek
    /// back, that is true immediately.
    pub(super) fn end_seek_if_reached(&mut self, position: &ReadPosition) {
        if position.next.is_some() && offset_of(self.handled) >= offset_of(position.rewind_target) {
            self.end_seek();
        }
    }
}

/// What follows from them.
impl WorkProgress {
    pub(super) fn handled(&self) -> Option<FetchPosition> {
        self.handled
    }

    pub(super) fn work_end(&self) -> Option<i64> {
        self.work_end
    }

    pub(super) fn has_work(&self) -> bool {
        self.work_end.is_some()
    }

    pub(super) fn is_seek_ahead(&self) -> bool {
        self.is_seek_ahead
    }

    /// Returns `handled` without the records that a seek back will deliver again (rule 3).
    pub(super) fn handled_within(&self, position: &ReadPosition) -> Option<FetchPosition> {
        let handled = self.handled?;
        match position.commit_limit() {
            Some(limit) => Some(earlier(handled, limit)),
            None => Some(handled),
        }
    }

    /// Returns the position up to which the program has declared its records as handled.
    ///
    /// A commit in flight is such a declaration too. Otherwise, auto-commit would write 10 right
    /// after the program has committed 20. But an offset ahead of the position counts only when the
    /// coordinator has confirmed it.
    pub(super) fn committable(&self, position: &ReadPosition) -> Option<FetchPosition> {
        let handled = self.handled_within(position);
        match (position.unconfirmed_commit, position.next) {
            (Some(commit), Some(next)) => later(Some(earlier(commit, next)), handled),
            _ => handled,
        }
    }
}
