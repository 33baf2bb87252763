//! [`QueueId`]: identifies the queue of a partition.

/// Identifies a partition's queue within a producer. A new queue gets the id of a freed one, or else the next number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct QueueId(pub u32);

impl QueueId {
    pub(crate) fn index(self) -> usize {
        self.0 as usize
    }
}
