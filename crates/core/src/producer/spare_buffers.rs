//! The memory sizes of batches, and the unused buffers for the next batches.

use std::collections::BTreeMap;

/// The minimum reservation of a batch.
const CHARGE_MIN: usize = 1 << 10;
/// Up to this size reservations are powers of two. For larger records that would waste too much memory.
const POWERS_UP_TO: usize = 1 << 20;

/// The extra capacity of a buffer, because appending may need a few bytes at the end.
pub(super) const SURPLUS: usize = 64;

/// The number of bytes to reserve for a batch of `bytes`. There are only a few sizes, so that other batches can reuse the buffer.
pub(super) fn charge_for(bytes: usize) -> usize {
    match bytes {
        ..=POWERS_UP_TO => bytes.next_power_of_two().max(CHARGE_MIN),
        _ => bytes.next_multiple_of(POWERS_UP_TO),
    }
}

/// The unused buffers, grouped by size.
#[derive(Debug, Default)]
pub(super) struct SpareBuffers {
    by_charge: BTreeMap<usize, OneSize>,
    /// The total capacity of the buffers.
    bytes: usize,
    /// The number of calls of `take`.
    take_count: u64,
}

#[derive(Debug, Default)]
struct OneSize {
    buffers: Vec<Vec<u8>>,
    /// The value of `take_count` when a batch last needed this size.
    wanted_at: u64,
}

impl SpareBuffers {
    /// A buffer of this size, if there is one.
    pub(super) fn take(&mut self, charge: usize) -> Option<Vec<u8>> {
        self.take_count += 1;
        let of_size = self.by_charge.get_mut(&charge)?;
        of_size.wanted_at = self.take_count;
        let buffer = of_size.buffers.pop()?;
        self.bytes -= buffer.capacity();
        Some(buffer)
    }

    /// Keeps a buffer if it has a standard size. Returns the buffers that exceed `limit` bytes, starting with the size that was not needed
    /// for the longest time. The caller should free them without holding a lock.
    pub(super) fn put(&mut self, buffer: Vec<u8>, limit: usize) -> Vec<Vec<u8>> {
        let capacity = buffer.capacity();
        let charge = charge_for(capacity.saturating_sub(SURPLUS));
        if capacity < charge || capacity > limit {
            return vec![buffer];
        }
        self.bytes += capacity;
        self.by_charge.entry(charge).or_default().buffers.push(buffer);
        let mut surplus = Vec::new();
        while self.bytes > limit {
            let filled = self.by_charge.values_mut().filter(|of_size| !of_size.buffers.is_empty());
            let Some(oldest) = filled.min_by_key(|of_size| of_size.wanted_at) else { break };
            let Some(buffer) = oldest.buffers.pop() else { break };
            self.bytes -= buffer.capacity();
            surplus.push(buffer);
        }
        surplus
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Removes all buffers. The caller should free them without holding a lock.
    pub(super) fn take_all(&mut self) -> Vec<Vec<u8>> {
        self.bytes = 0;
        std::mem::take(&mut self.by_charge).into_values().flat_map(|of_size| of_size.buffers).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn buffer(charge: usize) -> Vec<u8> {
        Vec::with_capacity(charge + 32)
    }

    #[test]
    fn charges_are_powers_of_two_up_to_a_mebibyte() {
        let charges = [0, 1_024, 1_025, 600_000, 1 << 20, (1 << 20) + 1, 5_000_000].map(charge_for);
        assert_eq!(charges, [1_024, 1_024, 2_048, 1 << 20, 1 << 20, 2 << 20, 5 << 20]);
    }

    #[test]
    fn buffer_is_found_by_its_charge() {
        let mut spare = SpareBuffers::default();
        assert!(spare.put(buffer(4_096), 1 << 20).is_empty());
        assert_eq!(spare.take(2_048), None);
        assert_eq!(spare.take(4_096).map(|buffer| buffer.capacity()), Some(4_128));
        assert_eq!((spare.take(4_096), spare.bytes), (None, 0));
    }

    #[test]
    fn buffer_of_another_size_is_dropped() {
        let mut spare = SpareBuffers::default();
        assert_eq!(spare.put(Vec::with_capacity(3_000), 1 << 20).len(), 1);
        assert_eq!(spare.put(buffer(1 << 20), 1 << 20).len(), 1, "it is more than all may have");
        assert_eq!(spare.bytes, 0);
    }

    #[test]
    fn buffers_of_unused_sizes_are_dropped_first() {
        let mut spare = SpareBuffers::default();
        let limit = 10_000;
        for charge in [4_096, 4_096, 1_024] {
            assert!(spare.put(buffer(charge), limit).is_empty());
        }
        spare.take(1_024);
        for _ in 0..4 {
            spare.put(buffer(1_024), limit);
        }
        assert!(spare.bytes <= limit);
        assert_eq!(spare.by_charge[&1_024].buffers.len(), 4);
        assert_eq!(spare.by_charge[&4_096].buffers.len(), 1);
    }
}
