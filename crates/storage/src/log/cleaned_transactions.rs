//! [`CleanedTransactions`]: what a compaction pass knows about transactions (Kafka: `CleanedTransactionMetadata`).

use std::collections::{BTreeMap, BTreeSet};

use milena_protocol::records::BatchHeader;

use crate::transaction_index::AbortedTxn;

#[derive(Debug)]
pub(super) struct CleanedTransactions {
    /// By producer id and offset of the marker.
    aborted: BTreeMap<(i64, i64), AbortedTxn>,
    /// The producers of which the pass has kept a batch since their last marker.
    with_batches: BTreeSet<i64>,
}

impl CleanedTransactions {
    pub(super) fn new(aborted: Vec<AbortedTxn>) -> Self {
        let aborted = aborted.into_iter().map(|entry| ((entry.producer_id, entry.last_offset), entry));
        Self { aborted: aborted.collect(), with_batches: BTreeSet::new() }
    }

    /// Returns the aborted transaction that a batch or a marker belongs to.
    pub(super) fn find_aborted(&self, header: &BatchHeader) -> Option<AbortedTxn> {
        let (_, next) = self.aborted.range((header.producer_id, header.base_offset)..).next()?;
        (next.producer_id == header.producer_id && next.first_offset <= header.base_offset).then_some(*next)
    }

    /// Whether the marker still ends a batch. A batch without records counts, because it opens a transaction on a new follower.
    pub(super) fn is_marker_needed(&self, marker: &BatchHeader) -> bool {
        self.with_batches.contains(&marker.producer_id)
    }

    /// Notes a batch that stays in the log. Returns its entry for the transaction index, if it needs one.
    pub(super) fn keep_batch(&mut self, header: &BatchHeader) -> Option<AbortedTxn> {
        if header.attributes.is_control() {
            self.with_batches.remove(&header.producer_id);
            // An entry without its marker would hide the producer's later transactions.
            return self.find_aborted(header).filter(|_| header.record_count > 0);
        }
        if header.attributes.is_transactional() {
            self.with_batches.insert(header.producer_id);
        }
        None
    }
}
