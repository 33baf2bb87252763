//! [`Placement`]: the records of an open batch that may go to another partition.

/// Marks the records that the sticky partitioner has placed. They may go to another partition.
#[derive(Clone, Debug, Default)]
pub(crate) struct Placement {
    is_last_movable: bool,
    /// The indices at which the mark changes, starting with "fixed". Empty if all records are fixed, `[0]` if all may move.
    changes: Vec<u32>,
}

/// The maximum number of changes to store. Enough if fixed and movable records are mixed occasionally, and limits the memory if they always
/// are.
const CHANGES_MAX: usize = 1 << 10;

impl Placement {
    /// Adds the mark of the next record.
    #[inline]
    pub(crate) fn note(&mut self, index: u32, sticky: bool) {
        if sticky != self.is_last_movable {
            self.change(index, sticky);
        }
    }

    #[cold]
    fn change(&mut self, index: u32, sticky: bool) {
        // When the limit is reached, treat the remaining records as fixed.
        if !sticky || self.changes.len() < CHANGES_MAX {
            self.changes.push(index);
            self.is_last_movable = sticky;
        }
    }

    /// The marks of a batch in which all records may move.
    pub(super) fn sticky() -> Self {
        Self { is_last_movable: true, changes: vec![0] }
    }

    /// Whether any record may go to another partition.
    pub(crate) fn any_movable(&self) -> bool {
        !self.changes.is_empty()
    }

    pub(super) fn all_movable(&self) -> bool {
        self.changes == [0]
    }

    pub(super) fn is_movable(&self, index: u32) -> bool {
        self.changes.partition_point(|change| *change <= index) % 2 == 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placement_marks_movable_records() {
        let of = |kinds: &[bool]| {
            let mut placement = Placement::default();
            (0..).zip(kinds).for_each(|(index, sticky)| placement.note(index, *sticky));
            placement
        };
        assert!(of(&[true, true]).all_movable() && of(&[true]).any_movable());
        assert!(!of(&[false, false]).any_movable());
        let kinds = [false, true, true, false, true, false, false];
        let mixed = of(&kinds);
        assert!(mixed.any_movable() && !mixed.all_movable());
        assert!((0..).zip(kinds).all(|(index, sticky)| mixed.is_movable(index) == sticky));
    }

    #[test]
    fn placement_limits_its_memory() {
        let mut placement = Placement::default();
        for index in 0..10_000 {
            placement.note(index, index % 2 == 1);
        }
        assert!(placement.changes.len() <= CHANGES_MAX);
        assert!(placement.is_movable(1) && !placement.is_movable(2) && !placement.is_movable(9_999));
    }
}
