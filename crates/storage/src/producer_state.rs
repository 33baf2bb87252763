//! The last batches of each idempotent producer (KIP-98), to detect duplicates and gaps.
//!
//! Kafka: `ProducerStateManager`, `ProducerStateEntry`, `ProducerAppendInfo`.

mod snapshot;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use milena_protocol::records::{BatchHeader, EndTransactionMarker, NO_PRODUCER_EPOCH, NO_SEQUENCE};

use crate::error::{Result, StorageError};
use crate::transaction_index::AbortedTxn;

pub(crate) use self::snapshot::{SNAPSHOT_SUFFIX, read_snapshot, stage_snapshot, write_snapshot};

/// Number of batches stored for each producer. A producer has at most this many in flight.
pub const NUM_BATCHES_TO_RETAIN: usize = 5;

/// Limits the memory for producers that have not written anything yet.
const MAX_FIRST_SEQUENCES: usize = 1_000;

/// A batch of a producer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BatchMetadata {
    /// Sequence number of the last record.
    pub last_sequence: i32,
    /// Offset of the last record.
    pub last_offset: i64,
    /// Last offset minus first offset.
    pub offset_delta: i32,
    /// Largest timestamp in milliseconds.
    pub timestamp: i64,
}

impl BatchMetadata {
    /// Offset of the first record.
    #[must_use]
    pub fn first_offset(&self) -> i64 {
        self.last_offset - i64::from(self.offset_delta)
    }

    fn of(header: &BatchHeader) -> Self {
        Self {
            last_sequence: header.last_sequence(),
            last_offset: header.last_offset(),
            offset_delta: header.last_offset_delta,
            timestamp: header.max_timestamp,
        }
    }

    /// Whether `header` has the same sequence numbers.
    fn is_same(&self, header: &BatchHeader) -> bool {
        self.last_sequence == header.last_sequence()
            && self.offset_delta == header.last_offset_delta
    }
}

/// The state of one producer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProducerStateEntry {
    /// The current producer epoch.
    pub producer_epoch: i16,
    /// Epoch of the transaction coordinator that ended the last transaction, −1 for none.
    pub coordinator_epoch: i32,
    /// Timestamp of the last batch or transaction marker in milliseconds.
    pub last_timestamp: i64,
    /// First offset of the open transaction.
    pub current_txn_first_offset: Option<i64>,
    /// Offset of the last transaction marker. Snapshots do not contain it.
    pub(crate) last_marker_offset: Option<i64>,
    /// The last batches, oldest first; at most [`NUM_BATCHES_TO_RETAIN`].
    pub batches: VecDeque<BatchMetadata>,
}

impl ProducerStateEntry {
    fn new(producer_epoch: i16) -> Self {
        Self {
            producer_epoch,
            coordinator_epoch: -1,
            last_timestamp: -1,
            current_txn_first_offset: None,
            last_marker_offset: None,
            batches: VecDeque::new(),
        }
    }

    /// Sequence number of the last record, −1 for none in this epoch.
    #[must_use]
    pub fn last_sequence(&self) -> i32 {
        self.batches.back().map_or(NO_SEQUENCE, |batch| batch.last_sequence)
    }

    fn set_epoch(&mut self, epoch: i16) {
        if self.producer_epoch != epoch {
            self.producer_epoch = epoch;
            self.batches.clear();
        }
    }

    fn add(&mut self, batch: BatchMetadata) {
        if self.batches.len() == NUM_BATCHES_TO_RETAIN {
            self.batches.pop_front();
        }
        self.batches.push_back(batch);
    }
}

/// A transaction whose marker is in the log.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CompletedTxn {
    pub(crate) first_offset: i64,
    /// Offset of the marker.
    pub(crate) last_offset: i64,
    /// The entry for the transaction index, if the transaction was aborted.
    pub(crate) aborted: Option<AbortedTxn>,
}

/// The state of all producers of a log.
#[derive(Debug, Default)]
pub struct ProducerStateManager {
    producers: BTreeMap<i64, ProducerStateEntry>,
    /// The first offsets of all open transactions.
    pub(crate) open_transactions: BTreeSet<i64>,
    /// The lowest sequence number that an unknown producer has sent, by producer id and epoch
    /// (Kafka: `VerificationStateEntry`).
    first_sequences: BTreeMap<(i64, i16), i32>,
    /// The offset of the latest marker whose producer has expired.
    pub(crate) last_forgotten_marker: Option<i64>,
}

impl ProducerStateManager {
    /// The state of a producer.
    #[must_use]
    pub fn last_entry(&self, producer_id: i64) -> Option<&ProducerStateEntry> {
        self.producers.get(&producer_id)
    }

    /// All producers, sorted by id.
    pub fn producers(&self) -> impl Iterator<Item = (i64, &ProducerStateEntry)> {
        self.producers.iter().map(|(id, entry)| (*id, entry))
    }

    /// First offset of the oldest open transaction. Consumers with `read_committed` read up to it.
    #[must_use]
    pub fn first_unstable_offset(&self) -> Option<i64> {
        self.open_transactions.first().copied()
    }

    /// Whether a coordinator has ended a transaction of one of the producers.
    pub(crate) fn has_markers(&self) -> bool {
        self.producers.values().any(|entry| entry.coordinator_epoch >= 0)
    }

    /// Remembers the lowest sequence number of an unknown producer whose batch awaits verification.
    ///
    /// An unknown producer may normally start with any sequence number. Suppose that the
    /// verification of batch 0..=9 fails with a retriable error, and that batch 10..=19 passes.
    /// Without this entry, the second batch would be appended first, and the retry of the first
    /// would be refused.
    pub(crate) fn expect_sequence(&mut self, producer_id: i64, producer_epoch: i16, sequence: i32) {
        if self.producers.contains_key(&producer_id) {
            return;
        }

        if self.first_sequences.len() >= MAX_FIRST_SEQUENCES {
            self.first_sequences.pop_first();
        }
        let first = self.first_sequences.entry((producer_id, producer_epoch)).or_insert(sequence);
        *first = sequence.min(*first);
    }

    /// The stored batch that `header` repeats, if it is one of the last five.
    #[must_use]
    pub fn find_duplicate(&self, header: &BatchHeader) -> Option<BatchMetadata> {
        let entry = self.producers.get(&header.producer_id)?;
        if entry.producer_epoch != header.producer_epoch {
            return None;
        }
        entry.batches.iter().copied().find(|batch| batch.is_same(header))
    }

    /// Checks that a batch follows the producer's last one.
    ///
    /// An unknown producer may start with any sequence number: its state may have expired
    /// (KIP-360).
    ///
    /// # Errors
    /// [`StorageError::OutOfOrderSequence`].
    pub(crate) fn check_sequence(&self, header: &BatchHeader) -> Result<()> {
        let BatchHeader { producer_id, producer_epoch, base_sequence: sequence, .. } = *header;
        let Some(entry) = self.producers.get(&producer_id) else {
            return match self.first_sequences.get(&(producer_id, producer_epoch)) {
                Some(first) if *first < sequence => Err(StorageError::OutOfOrderSequence {
                    producer_id,
                    producer_epoch,
                    sequence,
                    last_sequence: NO_SEQUENCE,
                }),
                _ => Ok(()),
            };
        };

        let last_sequence = entry.last_sequence();
        let in_sequence = if producer_epoch != entry.producer_epoch {
            sequence == 0 || entry.producer_epoch == NO_PRODUCER_EPOCH
        } else if last_sequence == NO_SEQUENCE {
            // In this epoch, there was only a transaction marker.
            sequence == 0
        } else {
            sequence == milena_protocol::records::increment_sequence(last_sequence, 1)
        };
        if in_sequence {
            return Ok(());
        }

        let last_sequence =
            if producer_epoch == entry.producer_epoch { last_sequence } else { NO_SEQUENCE };
        Err(StorageError::OutOfOrderSequence {
            producer_id,
            producer_epoch,
            sequence,
            last_sequence,
        })
    }

    /// Records a data batch by its header. Returns whether it begins a transaction.
    pub(crate) fn update_data(&mut self, header: &BatchHeader) -> bool {
        let entry = self.entry(header);
        entry.last_timestamp = header.max_timestamp;
        if header.base_sequence != NO_SEQUENCE {
            entry.add(BatchMetadata::of(header));
        }

        let begins =
            header.attributes.is_transactional() && entry.current_txn_first_offset.is_none();
        if begins {
            entry.current_txn_first_offset = Some(header.base_offset);
            self.open_transactions.insert(header.base_offset);
        }
        begins
    }

    /// Records a control batch. `marker` is `None` if compaction has removed its record. Returns
    /// the transaction that it ends.
    pub(crate) fn update_marker(
        &mut self,
        header: &BatchHeader,
        marker: Option<EndTransactionMarker>,
    ) -> Option<CompletedTxn> {
        let entry = self.entry(header);
        entry.last_timestamp = header.max_timestamp;
        entry.last_marker_offset = Some(header.base_offset);
        entry.coordinator_epoch =
            marker.map_or(entry.coordinator_epoch, |marker| marker.coordinator_epoch);

        let first_offset = entry.current_txn_first_offset.take()?;
        let last_offset = header.base_offset;
        self.open_transactions.remove(&first_offset);

        let is_abort = marker.is_some_and(|marker| !marker.commit);
        let aborted = is_abort.then(|| AbortedTxn {
            producer_id: header.producer_id,
            first_offset,
            last_offset,
            last_stable_offset: self.first_unstable_offset().unwrap_or(header.next_offset()),
        });
        Some(CompletedTxn { first_offset, last_offset, aborted })
    }

    fn entry(&mut self, header: &BatchHeader) -> &mut ProducerStateEntry {
        let new = || {
            self.first_sequences.remove(&(header.producer_id, header.producer_epoch));
            ProducerStateEntry::new(header.producer_epoch)
        };
        let entry = self.producers.entry(header.producer_id).or_insert_with(new);
        entry.set_epoch(header.producer_epoch);
        entry
    }

    /// Adds the batches before the last one of each producer, which a snapshot does not contain.
    /// `headers` are the batches at the end of the log, in order.
    pub(crate) fn add_older_batches(&mut self, headers: &[BatchHeader]) {
        let mut recent = Self::default();
        for header in headers {
            recent.update_data(header);
        }

        for (id, recent) in recent.producers {
            let Some(entry) = self.producers.get_mut(&id) else { continue };

            let last_offset =
                |entry: &ProducerStateEntry| entry.batches.back().map(|batch| batch.last_offset);
            let ends_with_same_batch = entry.producer_epoch == recent.producer_epoch
                && last_offset(entry) == last_offset(&recent);
            if ends_with_same_batch {
                entry.batches = recent.batches;
            }
        }
    }

    /// Removes producers that were idle for `expiration_ms`, have no open transaction, and have
    /// written nothing from offset `active_from` on.
    pub(crate) fn remove_expired(&mut self, now_ms: i64, expiration_ms: i64, active_from: i64) {
        self.producers.retain(|_, entry| {
            let is_kept = entry.current_txn_first_offset.is_some()
                || now_ms.saturating_sub(entry.last_timestamp) < expiration_ms
                || entry.batches.back().is_some_and(|batch| batch.last_offset >= active_from);
            if !is_kept {
                self.last_forgotten_marker =
                    self.last_forgotten_marker.max(entry.last_marker_offset);
            }
            is_kept
        });
    }

    pub(crate) fn insert(&mut self, producer_id: i64, entry: ProducerStateEntry) {
        self.open_transactions.extend(entry.current_txn_first_offset);
        self.producers.insert(producer_id, entry);
    }
}
