//! [`TransactLoop`]: consume, transform and produce exactly once (KIP-447).
//!
//! A rebalance needs a poll, and the application polls only between transactions. So a member gives
//! up a partition only after the transaction with its records has ended. If the member loses a
//! partition earlier, the transaction is aborted.

use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use super::GroupHandle;
use super::transact_batch_size::{PolledRange, TransactBatchSize};
use crate::consumer::{FetchedBatches, Handling, PartitionOffsets};
use crate::error::{Error, Result};
use crate::producer::{TransactionError, TransactionFailure, TransactionHandle};
use crate::time::Instant;

/// Keeps the positions of a consumer consistent with the transactions of a producer.
///
/// Each round is [`finish_previous`](Self::finish_previous), a poll, [`begin`](Self::begin), the
/// records of the application, and [`commit`](Self::commit). If
/// [`has_start_to_commit`](Self::has_start_to_commit) becomes true while the poll waits, the round
/// ends with [`commit_starts`](Self::commit_starts) instead.
#[derive(Debug)]
pub struct TransactLoop {
    group: GroupHandle,
    transactions: Arc<TransactionHandle>,
    batch_size: TransactBatchSize,
    /// The last batch, until the end of its transaction is known.
    batch: Option<PolledBatch>,
}

#[derive(Debug)]
struct PolledBatch {
    polled_at: Instant,
    ranges: Vec<PolledRange>,
}

impl TransactLoop {
    /// Connects a consumer without auto-commit to an initialized producer.
    pub fn new(group: GroupHandle, transactions: Arc<TransactionHandle>) -> Self {
        group.convert(Handling::Transaction);
        let config = group.config();
        let batch_size =
            TransactBatchSize::new(config.consumer.max_poll_records, config.max_poll_interval);
        Self { group, transactions, batch_size, batch: None }
    }

    /// Waits for the end of the previous transaction. Unless it was committed, its records are
    /// redelivered. Returns an error for the application if the abort discarded one of its seeks,
    /// or if a single record keeps timing out.
    ///
    /// # Errors
    /// The result is not known yet, or the producer has failed. The application must not poll.
    pub async fn finish_previous(
        &mut self,
        now: Instant,
    ) -> Result<Option<Error>, TransactionError> {
        match self.transactions.finish_abandoned().await {
            Err(TransactionError::Abortable(_)) => {}
            result => result?,
        }

        let discarded_seek = self.group.rewind_uncommitted();
        let repeated_timeout = self.resize_batch(now);
        Ok(discarded_seek.or(repeated_timeout))
    }

    /// Limits the next batch according to the end of the last one. Returns an error if that was a
    /// single record which keeps timing out.
    fn resize_batch(&mut self, now: Instant) -> Option<Error> {
        let buffer = &self.group.consumer().buffer;
        let is_next = |partition: &_, offset| buffer.is_read_next(partition, offset);
        let error = self.batch.take().and_then(|PolledBatch { polled_at, ranges }| {
            self.batch_size.note_end(
                &ranges,
                self.transactions.last_end(),
                now - polled_at,
                is_next,
            )
        });

        buffer.set_poll_limit(self.batch_size.limit());
        error
    }

    /// Whether [`commit_starts`](Self::commit_starts) is needed, either because a partition returns
    /// no records until its start is committed, or because the offsets of quiet partitions must be
    /// renewed. A waiting poll is woken when this becomes true.
    pub fn has_start_to_commit(&self) -> bool {
        self.group.has_start_to_commit()
    }

    /// Commits the start offsets of partitions, and the offsets to renew, in a transaction without
    /// records. A plain OffsetCommit would be unsafe, because a delayed one could overwrite later
    /// offsets, whereas the coordinator rejects a delayed transaction.
    ///
    /// # Errors
    /// Those of [`commit`](Self::commit).
    pub async fn commit_starts(&self) -> Result<(), TransactionError> {
        self.transactions.begin()?;
        // The session tries again by itself, so this is not an error for the caller. But if every
        // attempt fails, for example because transaction.timeout.ms is shorter than a round trip,
        // this message is the only sign that offsets are about to expire.
        if let Some(cause) = self.commit().await? {
            tracing::warn!(
                %cause,
                "a transaction that only commits offsets was aborted, and will be repeated"
            );
        }
        Ok(())
    }

    /// Begins the transaction for the records of a poll. Returns them with further fetched records,
    /// until max.poll.records is reached, or the lower limit that applies after a timeout. Only the
    /// last entry can be an error.
    ///
    /// # Errors
    /// The producer has failed.
    pub fn begin(
        &mut self,
        polled: FetchedBatches,
        now: Instant,
    ) -> Result<Vec<Result<FetchedBatches>>, TransactionError> {
        self.transactions.begin()?;

        // A partition that was lost before the poll has no records in this transaction, so that
        // loss need not abort it.
        self.group.consumer().buffer.forget_loss_if_owned(&polled.partition);

        let mut room = self.batch_size.limit();
        let batch = self.batch.insert(PolledBatch { polled_at: now, ranges: Vec::new() });
        let mut all = vec![Ok(polled)];
        while let Some(Ok(last)) = all.last() {
            batch.ranges.push(PolledRange {
                partition: last.partition.clone(),
                from: last.from,
                next_offset: last.next_offset,
                records_end: last
                    .records_end(last.from, last.next_offset)
                    .unwrap_or(last.next_offset),
            });

            room -= last.next_offset - last.from;
            if room <= 0 {
                break;
            }
            self.group.consumer().buffer.set_poll_limit(room);
            match self.group.consumer().poll_next(&mut Context::from_waker(Waker::noop())) {
                Poll::Ready(Some(next)) => all.push(next),
                _ => break,
            }
        }

        Ok(all)
    }

    /// Notes that the application has dropped its records. A later seek is not part of their
    /// transaction, so an abort does not undo it.
    pub fn end_batch(&self) {
        self.group.consumer().buffer.with_all_offsets(PartitionOffsets::batch_ended);
    }

    /// Commits the records with the consumer's positions. Returns the cause if the transaction was
    /// aborted instead, and a new attempt may succeed.
    ///
    /// # Errors
    /// The transaction was aborted for a cause that would repeat, the result is not known yet, or
    /// the producer has failed.
    pub async fn commit(&self) -> Result<Option<TransactionFailure>, TransactionError> {
        match self.group.transaction_offsets() {
            // The result can be ignored. If the offsets are refused, either the commit below
            // returns the same error, or that commit had already begun.
            Ok(offsets) => drop(self.transactions.add_offsets(offsets)),
            Err(failure) => self.transactions.fail(failure),
        }

        match self.transactions.commit_or_abort().await {
            Err(TransactionError::Abortable(failure)) => {
                if let Some(discarded_seek) = self.group.rewind_uncommitted() {
                    tracing::warn!("{discarded_seek}");
                }
                if failure.is_temporary {
                    Ok(Some(failure))
                } else {
                    Err(TransactionError::Abortable(failure))
                }
            }
            result => result.map(|()| None),
        }
    }
}
