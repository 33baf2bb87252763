//! [`LogSummary`]: what a partition contains at the end of a run. The report compares the journal
//! with it.

use std::collections::BTreeMap;
use std::hash::BuildHasher;
use std::ops::Range;

use bytes::Bytes;
use foldhash::quality::FixedState;
use milena_protocol::records::ControlType;

use crate::cluster::records::{MAX_BATCH_INFLATED, ReadResult, read_batches};
use crate::faults::journal::SeenAppend;
use crate::replica_manager::PartitionView;

/// The log of a partition's leader, up to its end.
#[derive(Debug, Clone, Default)]
pub(super) struct LogSummary {
    pub(super) topic: String,
    pub(super) offsets: Range<i64>,
    /// Without control batches.
    pub(super) batches: Vec<BatchSummary>,
    pub(super) transactions: Vec<TransactionSummary>,
    /// Empty unless a finding depends on the content.
    pub(super) records: Vec<RecordDigest>,
}

#[derive(Debug, Clone)]
pub(super) struct BatchSummary {
    pub(super) offsets: Range<i64>,
    pub(super) leader_epoch: i32,
    /// The number of records. After a compaction, it can be less than the length of `offsets`.
    pub(super) records: u64,
    /// The index of the batch's transaction in [`LogSummary::transactions`].
    pub(super) transaction: Option<usize>,
}

/// The part of a transaction in one partition.
#[derive(Debug, Clone)]
pub(super) struct TransactionSummary {
    pub(super) producer_id: i64,
    /// From its first record to its marker, or to the end of the log.
    pub(super) offsets: Range<i64>,
    /// `None` while it is open.
    pub(super) marker: Option<Marker>,
}

impl TransactionSummary {
    pub(super) fn is_committed(&self) -> bool {
        self.marker.is_some_and(|marker| marker.is_commit)
    }
}

/// The control record that ends a transaction.
#[derive(Debug, Clone, Copy)]
pub(super) struct Marker {
    pub(super) is_commit: bool,
    /// Milliseconds since the epoch.
    pub(super) timestamp: i64,
}

#[derive(Debug, Clone)]
pub(super) struct RecordDigest {
    pub(super) offset: i64,
    pub(super) timestamp: i64,
    pub(super) key: Option<Bytes>,
    /// A hash of the key, the value and the headers.
    pub(super) content: u64,
}

impl LogSummary {
    /// Reads the whole log. Blocking.
    pub(super) fn read(view: &PartitionView<'_>, with_records: bool) -> ReadResult<Self> {
        let offsets = view.log.log_start_offset()..view.log.log_end_offset();
        let mut log = Self { offsets: offsets.clone(), ..Self::default() };

        // The position in `transactions` of each producer's open transaction.
        let mut open = BTreeMap::<i64, usize>::new();
        read_batches(view, offsets, &mut |batch| {
            let header = batch.header();
            if batch.is_control() {
                if let Some(index) = open.remove(&header.producer_id)
                    && let Some(ended) = log.transactions.get_mut(index)
                {
                    let is_commit = batch.control_type()? == Some(ControlType::Commit);
                    ended.offsets.end = header.base_offset;
                    ended.marker = Some(Marker { is_commit, timestamp: header.max_timestamp });
                }
                return Ok(true);
            }

            let transaction = header.attributes.is_transactional().then(|| {
                *open.entry(header.producer_id).or_insert_with(|| {
                    let offsets = header.base_offset..log.offsets.end;
                    log.transactions.push(TransactionSummary {
                        producer_id: header.producer_id,
                        offsets,
                        marker: None,
                    });
                    log.transactions.len() - 1
                })
            });

            log.batches.push(BatchSummary {
                offsets: header.base_offset..header.next_offset(),
                leader_epoch: header.partition_leader_epoch,
                records: header.record_count.unsigned_abs().into(),
                transaction,
            });
            if !with_records {
                return Ok(true);
            }

            for record in batch.records(MAX_BATCH_INFLATED)? {
                let record = record?;
                let state = FixedState::default();
                let content = record
                    .headers
                    .iter()
                    .fold(state.hash_one((&record.key, &record.value)), |hash, header| {
                        state.hash_one((hash, header.key, header.value))
                    });

                // Copy the key. A slice would keep the whole batch in memory, with all of its
                // values.
                let key = record.key.as_deref().map(Bytes::copy_from_slice);
                log.records.push(RecordDigest {
                    offset: record.offset,
                    timestamp: record.timestamp,
                    key,
                    content,
                });
            }
            Ok(true)
        })?;

        Ok(log)
    }

    /// The data batches that overlap `offsets`.
    pub(super) fn batches_in(&self, offsets: Range<i64>) -> impl Iterator<Item = &BatchSummary> {
        let first = self.batches.partition_point(|batch| batch.offsets.end <= offsets.start);
        self.batches[first..].iter().take_while(move |batch| batch.offsets.start < offsets.end)
    }

    pub(super) fn records_in(&self, offsets: Range<i64>) -> impl Iterator<Item = &RecordDigest> {
        let first = self.records.partition_point(|record| record.offset < offsets.start);
        self.records[first..].iter().take_while(move |record| record.offset < offsets.end)
    }

    /// Whether a batch is outside of transactions, or in a committed one.
    pub(super) fn is_committed(&self, batch: &BatchSummary) -> bool {
        batch.transaction.is_none_or(|index| self.transactions[index].is_committed())
    }

    pub(super) fn committed_records(&self) -> impl Iterator<Item = &RecordDigest> {
        let batches = self.batches.iter().filter(|batch| self.is_committed(batch));
        batches.flat_map(|batch| {
            self.records_in(batch.offsets.start.max(self.offsets.start)..batch.offsets.end)
        })
    }

    /// Whether the log has kept an append. `None` if retention or compaction has removed the batch
    /// at its offset.
    pub(super) fn has_kept(&self, append: &SeenAppend) -> Option<bool> {
        let first = *append.offsets.start();
        if first >= self.offsets.end {
            return Some(false);
        }

        if let Some(batch) = self.batches_in(first..first + 1).next() {
            return Some(append.epochs.contains(&batch.leader_epoch));
        }

        // `batches` does not include transaction markers. If a marker has this offset, the append
        // was truncated away and the marker has taken its place.
        let is_marker =
            self.transactions.iter().any(|txn| txn.marker.is_some() && txn.offsets.end == first);
        if is_marker { Some(false) } else { None }
    }
}
