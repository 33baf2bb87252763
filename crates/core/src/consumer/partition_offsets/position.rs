//! [`ReadPosition`]: where a partition is read, and where a rewind returns to. It is the same for
//! every way of committing.

use crate::consumer::FetchPosition;

/// The position in a partition, and what is known about the group's offset.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct ReadPosition {
    /// The next record to deliver. None while the start of the assignment or the target of a seek
    /// is being looked up.
    pub(super) next: Option<FetchPosition>,
    /// Where a rewind continues: the last confirmed commit, or the start of the assignment, or the
    /// target of the last seek, whichever happened last. It is ahead of `next` only if the program
    /// has committed an offset that it has not read yet.
    pub(super) rewind_target: Option<FetchPosition>,
    /// The program's last commit, until the coordinator confirms it. It stays if the commit fails,
    /// because the program has still declared those records as handled.
    pub(super) unconfirmed_commit: Option<FetchPosition>,
    /// The offset that the group has, from the lookup of the start or from the program's last
    /// confirmed commit.
    pub(super) committed: Option<i64>,
}

impl ReadPosition {
    pub(super) fn start_at(&mut self, start: Option<FetchPosition>) {
        self.next = start;
        self.rewind_target = start;
        self.unconfirmed_commit = None;
    }

    /// Decides where a rewind continues after a reset has moved the position.
    ///
    /// If nothing was delivered since the rewind target, the target follows the reset. Suppose that
    /// the group has 10, which retention has deleted, and that `latest` moves the position to 50. A
    /// rewind to 10 would cause another reset, perhaps to 60, which skips the records 50 to 59 that
    /// the program wanted again.
    ///
    /// There is an exception while a transaction has an open batch. One reset could then move the
    /// position back to the target, and a second one forward. If the target followed, an abort
    /// would continue after the records of the batch.
    ///
    /// In all other cases the target stays, so that the delivered records are redelivered, unless a
    /// truncation has cut it off.
    pub(super) fn move_rewind_target_after_reset(
        &mut self,
        from: FetchPosition,
        to: FetchPosition,
        has_open_batch: bool,
    ) {
        let Some(target) = self.rewind_target else { return };
        let has_nothing_to_redeliver = target.offset == from.offset && !has_open_batch;
        let is_cut_off = to.offset < from.offset && to.offset < target.offset;
        if has_nothing_to_redeliver || is_cut_off {
            self.rewind_target = Some(to);
        }
    }

    /// Returns how far a confirmed commit still holds, or `None` if the program waits for no
    /// commit. If the program commits 20 and then 10, the confirmation of the first commit counts
    /// only up to 10.
    pub(super) fn confirm_commit(&mut self, confirmed: FetchPosition) -> Option<FetchPosition> {
        let last = self.unconfirmed_commit?;
        if last.offset == confirmed.offset {
            self.unconfirmed_commit = None;
        }
        Some(earlier(confirmed, last))
    }

    /// Returns the highest offset that a commit of handled records may contain. That is normally
    /// the position, because the records from there on are still to be delivered. If the program
    /// has committed an offset ahead of the position, the limit is that offset, so that auto-commit
    /// does not undo the commit.
    pub(super) fn commit_limit(&self) -> Option<FetchPosition> {
        later(self.next, self.rewind_target)
    }

    /// Whether the group has exactly this position.
    pub(super) fn is_committed(&self) -> bool {
        self.next.is_some() && offset_of(self.next) == self.committed
    }
}

/// Returns the offset without the leader epoch. When such offsets are compared, an unknown one is
/// lower than any other.
pub(super) fn offset_of(position: Option<FetchPosition>) -> Option<i64> {
    Some(position?.offset)
}

/// Returns the lower position, or the first of two at the same offset.
pub(super) fn earlier(first: FetchPosition, second: FetchPosition) -> FetchPosition {
    if second.offset < first.offset { second } else { first }
}

/// Returns the higher position that is known, or the first of two at the same offset.
pub(super) fn later(
    first: Option<FetchPosition>,
    second: Option<FetchPosition>,
) -> Option<FetchPosition> {
    if offset_of(second) > offset_of(first) { second } else { first }
}
