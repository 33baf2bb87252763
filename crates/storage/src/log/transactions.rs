//! The leader's checks of batches against the transactions of their producers (Kafka: `ProducerAppendInfo`).

use milena_protocol::records::{BatchHeader, EndTransactionMarker, RecordBatch};

use super::Log;
use crate::error::{Result, StorageError};

/// The state of a log when the leader began to verify a transaction with its coordinator (KIP-890).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct VerificationGuard {
    log_end_offset: i64,
    truncations: u64,
    /// False if the log alone decides: the transaction is open in it, or the producer epoch is too old.
    pub needs_coordinator: bool,
}

/// An additional condition for an append.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransactionCheck {
    /// The log has no marker of the producer that is newer than the guard. The batch would begin a transaction that never ends.
    NoMarkerSince(VerificationGuard),
    /// The marker has a higher epoch than the transaction that it ends (transaction version 2). Otherwise it is a late copy.
    MarkerBumpsEpoch,
}

impl Log {
    /// Begins the verification of a transactional batch. An unknown producer must then start with `first_sequence`, or a lower one.
    pub fn begin_verification(
        &mut self,
        producer_id: i64,
        producer_epoch: i16,
        first_sequence: i32,
    ) -> VerificationGuard {
        self.producer_state.expect_sequence(producer_id, producer_epoch, first_sequence);
        let needs_coordinator = self.producer_state.last_entry(producer_id).is_none_or(|entry| {
            producer_epoch > entry.producer_epoch
                || (producer_epoch == entry.producer_epoch && entry.current_txn_first_offset.is_none())
        });
        VerificationGuard {
            log_end_offset: self.log_end_offset(),
            truncations: self.truncations,
            needs_coordinator,
        }
    }

    /// Checks the epochs of a batch, and that it fits the state of its producer's transaction.
    pub(super) fn check_transaction(
        &self,
        batch: &RecordBatch,
        check: Option<TransactionCheck>,
    ) -> Result<()> {
        let BatchHeader { producer_id, producer_epoch, attributes, .. } = *batch.header();
        let Some(entry) = self.producer_state.last_entry(producer_id) else { return Ok(()) };
        let (current_epoch, is_open) = (entry.producer_epoch, entry.current_txn_first_offset.is_some());
        let must_bump = is_open && check == Some(TransactionCheck::MarkerBumpsEpoch);
        if producer_epoch < current_epoch || (must_bump && producer_epoch == current_epoch) {
            return Err(StorageError::InvalidProducerEpoch { producer_id, producer_epoch, current_epoch });
        }
        if let Some(EndTransactionMarker { coordinator_epoch, .. }) = EndTransactionMarker::from_batch(batch)
            && coordinator_epoch < entry.coordinator_epoch
        {
            return Err(StorageError::CoordinatorFenced {
                coordinator_epoch,
                current_epoch: entry.coordinator_epoch,
            });
        }
        let invalid = |reason| Err(StorageError::InvalidTxnState { producer_id, reason });
        if is_open && !attributes.is_transactional() {
            return invalid("the batch is not transactional, but a transaction is open");
        }
        if let Some(TransactionCheck::NoMarkerSince(guard)) = check
            && (entry.last_marker_offset >= Some(guard.log_end_offset)
                || guard.truncations != self.truncations)
        {
            return invalid("the transaction ended while the batch was verified");
        }
        Ok(())
    }

    /// Updates producer state and transactions for a batch that was written. `header` has its final offsets.
    pub(super) fn update_producer(&mut self, batch: &RecordBatch, header: &BatchHeader) -> Result<()> {
        if !batch.is_control() {
            if self.producer_state.update_data(header) {
                self.shared.unstable.begin(header.base_offset);
            }
        } else if let Some(completed) =
            self.producer_state.update_marker(header, EndTransactionMarker::from_batch(batch))
        {
            if let Some(aborted) = completed.aborted {
                let indexed = self.active.txn_index.append(&*self.fs, aborted);
                self.poison_on_error(indexed)?;
            }
            self.shared.unstable.complete(completed);
        }
        Ok(())
    }
}
