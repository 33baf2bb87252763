//! [`GroupMemory`]: limits the memory that group members take in the broker.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The limit for all groups of one partition of `__consumer_offsets`.
pub(crate) const MAX_BYTES: usize = 32 << 20;
/// The limit for the metadata of one member. A group's record must fit into one batch, which has the same limit
/// by default.
pub(crate) const MAX_MEMBER_BYTES: usize = 1 << 20;
/// The limit for a group's protocol type, such as `consumer`. It is not counted, and stays in the record of an empty group.
pub(super) const MAX_PROTOCOL_TYPE_BYTES: usize = 255;

/// Counts the bytes that the groups of one partition hold.
#[derive(Debug, Default, Clone)]
pub(crate) struct GroupMemory(Arc<AtomicUsize>);

/// Bytes that are counted until this is dropped.
#[derive(Debug)]
pub(super) struct HeldBytes {
    memory: GroupMemory,
    bytes: usize,
}

impl GroupMemory {
    pub(crate) fn has_room(&self, bytes: usize) -> bool {
        self.held() + bytes <= MAX_BYTES
    }

    pub(super) fn held(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }

    pub(super) fn hold(&self, bytes: usize) -> HeldBytes {
        self.0.fetch_add(bytes, Ordering::Relaxed);
        HeldBytes { memory: self.clone(), bytes }
    }
}

impl Drop for HeldBytes {
    fn drop(&mut self) {
        self.memory.0.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}
