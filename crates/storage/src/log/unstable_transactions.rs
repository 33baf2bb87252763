//! [`UnstableTransactions`]: the transactions that limit the last stable offset.

use std::collections::{BTreeSet, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use crate::producer_state::CompletedTxn;

/// The transactions that are open, or whose marker is not below the high watermark. Readers of a log without any take no lock.
///
/// Kafka: `ongoingTxns` and `unreplicatedTxns` of `ProducerStateManager`.
#[derive(Debug, Default)]
pub(super) struct UnstableTransactions {
    has_any: AtomicBool,
    /// No other lock is taken while this one is held.
    offsets: Mutex<UnstableOffsets>,
}

#[derive(Debug, Default)]
struct UnstableOffsets {
    /// Of open and of unreplicated transactions.
    first_offsets: BTreeSet<i64>,
    /// In the order of their markers.
    unreplicated: VecDeque<CompletedTxn>,
}

impl UnstableTransactions {
    pub(super) fn begin(&self, first_offset: i64) {
        self.change(|offsets| offsets.first_offsets.insert(first_offset));
    }

    pub(super) fn complete(&self, transaction: CompletedTxn) {
        self.change(|offsets| offsets.unreplicated.push_back(transaction));
    }

    pub(super) fn replace(&self, open: &BTreeSet<i64>, unreplicated: VecDeque<CompletedTxn>) {
        let first_offsets =
            unreplicated.iter().map(|ended| ended.first_offset).chain(open.iter().copied()).collect();
        self.change(|offsets| *offsets = UnstableOffsets { first_offsets, unreplicated });
    }

    pub(super) fn first_unreplicated_marker(&self) -> Option<i64> {
        self.offsets.lock().unreplicated.front().map(|ended| ended.last_offset)
    }

    /// Removes the transactions whose markers are below the high watermark. Returns the first offset of the others.
    pub(super) fn advance(&self, high_watermark: i64) -> Option<i64> {
        if !self.has_any.load(Ordering::Acquire) {
            return None;
        }
        self.change(|offsets| {
            while let Some(ended) =
                offsets.unreplicated.pop_front_if(|ended| ended.last_offset < high_watermark)
            {
                offsets.first_offsets.remove(&ended.first_offset);
            }
            offsets.first_offsets.first().copied()
        })
    }

    fn change<T>(&self, change: impl FnOnce(&mut UnstableOffsets) -> T) -> T {
        let mut offsets = self.offsets.lock();
        let result = change(&mut offsets);
        self.has_any.store(!offsets.first_offsets.is_empty(), Ordering::Release);
        result
    }
}
