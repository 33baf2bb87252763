//! Appends: as the leader, which assigns offsets, and as a follower, which keeps the leader's
//! offsets.

use std::io::IoSlice;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use milena_protocol::records::{
    BatchHeader, EndTransactionMarker, NO_TIMESTAMP, RecordBatch, TimestampType,
};

use super::Log;
use super::validate::{
    AppendOrigin, TransactionCheck, ValidatedRecords, VerificationGuard, may_be_slow_to_validate,
    parse_batches,
};
use crate::config::FsyncPolicy;
use crate::error::{IoContext, Result, StorageError};
use crate::producer_state::BatchMetadata;
use crate::segment::LogSegment;

/// The bytes of a batch that the leader overwrites: base offset, length, leader epoch.
const PREFIX_BYTES: usize = 16;

/// Largest distance between the base offset of a segment and its first batch. Index entries can
/// address 2³¹ offsets; half of them remain for the batches.
pub(super) const MAX_GAP_IN_SEGMENT: i64 = 1 << 30;

/// The result of an append.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogAppendInfo {
    /// Offset of the first record.
    pub first_offset: i64,
    /// Offset of the last record.
    pub last_offset: i64,
    /// The timestamp in milliseconds of all records, if the topic has LogAppendTime.
    pub log_append_time: Option<i64>,
    /// The largest timestamp in milliseconds, −1 for none.
    pub max_timestamp: i64,
    /// The log start offset.
    pub log_start_offset: i64,
    /// Whether the batch is a duplicate. Nothing was written; the offsets are those of the existing
    /// batch.
    pub duplicate: bool,
    /// Number of bytes written to the log.
    pub size_in_bytes: usize,
}

impl Log {
    /// Validates batches and appends them with [`append_validated`](Self::append_validated).
    ///
    /// # Errors
    /// Like [`ValidatedRecords::new`] and [`append_validated`](Self::append_validated).
    pub fn append_as_leader(
        &mut self,
        records: Bytes,
        leader_epoch: i32,
        origin: AppendOrigin,
        now_ms: i64,
    ) -> Result<LogAppendInfo> {
        self.append_validated(ValidatedRecords::new(records, origin)?, leader_epoch, now_ms)
    }

    /// Appends batches as the leader: assigns the next offsets and `leader_epoch`, and syncs if the
    /// [`FsyncPolicy`] requires it. The content of the batches is written without a copy, except
    /// with LogAppendTime, which changes their checksum.
    ///
    /// If a batch repeats one of the producer's last five, nothing is written. The result has the
    /// offsets of the existing batch.
    ///
    /// # Errors
    /// An invalid batch, with its [`ErrorKind`](crate::ErrorKind); nothing was appended. Or a
    /// storage error: nothing was appended, or the log is poisoned.
    pub fn append_validated(
        &mut self,
        records: ValidatedRecords,
        leader_epoch: i32,
        now_ms: i64,
    ) -> Result<LogAppendInfo> {
        self.check_not_poisoned()?;
        records.check_config(&self.config, now_ms)?;

        let ValidatedRecords { mut batches, origin, check, .. } = records;
        let duplicate = match self.check_producers(&batches, origin, check) {
            // The batch may be a retry of one that was written before the log was opened, so load
            // the older batches from the log.
            Err(StorageError::OutOfOrderSequence { .. }) if self.read_older_batches()? => {
                self.check_producers(&batches, origin, check)?
            }
            checked => checked?,
        };
        if let Some(duplicate) = duplicate {
            return Ok(self.duplicate_info(duplicate));
        }

        let log_append_time =
            (self.config.message_timestamp_type == TimestampType::LogAppendTime).then_some(now_ms);
        if let Some(timestamp) = log_append_time {
            batches = batches.iter().map(|batch| batch.with_log_append_time(timestamp)).collect();
        }

        let mut next_offset = self.log_end_offset();
        let mut headers = Vec::with_capacity(batches.len());
        for batch in &batches {
            let mut header = *batch.header();
            header.base_offset = next_offset;
            header.partition_leader_epoch = leader_epoch;
            let offset_count = i64::from(header.last_offset_delta) + 1;
            next_offset = next_offset.checked_add(offset_count).ok_or_else(|| {
                StorageError::InvalidState("the log has no offsets left".to_owned())
            })?;
            headers.push(header);
        }

        let info = self.append(&batches, &headers, now_ms)?;
        Ok(LogAppendInfo { log_append_time, ..info })
    }

    /// Appends batches that a follower has fetched. Keeps their offsets and leader epochs, and
    /// rejects only corrupt batches. Ignores a truncated batch at the end. `None` if there was no
    /// complete batch.
    ///
    /// The first batch may start before the end of an empty log: DeleteRecords can move the
    /// leader's log start offset into a batch. The whole batch is stored, and the log start offset
    /// stays (Kafka: `Partition.appendRecordsToFollowerOrFutureReplica`).
    ///
    /// # Errors
    /// [`StorageError::UnexpectedAppendOffset`] for offsets that the log already has; otherwise as
    /// [`append_as_leader`](Self::append_as_leader).
    pub fn append_as_follower(
        &mut self,
        records: Bytes,
        now_ms: i64,
    ) -> Result<Option<LogAppendInfo>> {
        self.check_not_poisoned()?;
        let allow_truncated = true;
        let batches = parse_batches(records, allow_truncated)?;
        let headers: Vec<_> = batches.iter().map(|batch| *batch.header()).collect();
        let Some(first) = headers.first() else { return Ok(None) };

        let start = self.log_start_offset();
        let mut end = self.log_end_offset();
        let starts_within_batch =
            start == end && (first.base_offset..first.next_offset()).contains(&start);
        if starts_within_batch {
            end = first.base_offset;
        }

        for header in &headers {
            let offset = header.base_offset;
            if offset < end || header.next_offset() <= offset {
                return Err(StorageError::UnexpectedAppendOffset { offset, end });
            }
            end = header.next_offset();
        }

        // Restart the empty log at the first offset of the batch, so that the whole batch fits.
        // `delete_records` then restores the log start offset.
        if starts_within_batch && first.base_offset < start {
            self.truncate_fully_and_start_at(first.base_offset, now_ms)?;
        }

        let appended = self.append(&batches, &headers, now_ms)?;
        let log_start_offset = self.delete_records(start, i64::MAX)?;
        Ok(Some(LogAppendInfo { log_start_offset, ..appended }))
    }

    /// Adds an epoch that starts at the log end offset. A new leader must call it even if it
    /// appends nothing: otherwise followers with records of an epoch in between would not truncate
    /// them (Kafka: `UnifiedLog.maybeAssignEpochStartOffset`).
    ///
    /// Call it whenever the broker becomes the leader, because epochs without records are not
    /// written to the file. A truncation that removes no records still removes such an epoch.
    pub fn assign_leader_epoch(&self, leader_epoch: i32) {
        self.shared.leader_epochs.write().assign(leader_epoch, self.log_end_offset());
    }

    /// Whether [`append_as_leader`](Self::append_as_leader) may take much longer than a copy into
    /// memory.
    #[must_use]
    pub fn leader_append_may_wait(&self, records: &[u8], now_ms: i64) -> bool {
        // A batch that cannot be parsed is rejected at once.
        let Ok(mut header) = BatchHeader::parse(records) else { return false };
        header.base_offset = self.log_end_offset();
        may_be_slow_to_validate(records.len(), &header)
            || self.append_may_wait(records.len(), &header, now_ms)
    }

    /// Like [`leader_append_may_wait`](Self::leader_append_may_wait), for
    /// [`append_as_follower`](Self::append_as_follower).
    #[must_use]
    pub fn follower_append_may_wait(&self, records: &[u8], now_ms: i64) -> bool {
        let mut rest = records;
        let mut last = None;
        while let Ok(header) = BatchHeader::parse(rest) {
            rest = rest.get(header.size_in_bytes()..).unwrap_or_default();
            last = Some(header);
        }

        // An empty log may have to restart with a new segment.
        let is_empty = self.log_start_offset() == self.log_end_offset();
        last.is_some_and(|last| is_empty || self.append_may_wait(records.len(), &last, now_ms))
    }

    /// Whether an append that ends with `last` must be synced, or rolls a new segment.
    fn append_may_wait(&self, size: usize, last: &BatchHeader, now_ms: i64) -> bool {
        self.fsync == FsyncPolicy::EveryBatch
            || self.needs_flush(last.next_offset())
            || self.active.should_roll(&self.roll_params(), size, last, now_ms)
    }

    /// Whether an append up to `end` must be flushed. One reason is `flush.messages`. The other is
    /// a log that has lost records: if the checkpoint says 100 and the log ends at 80, the next
    /// recovery may trust everything before 100, so the appends up to there must be synced at once.
    fn needs_flush(&self, end: i64) -> bool {
        let recovery_point = self.flush_state.recovery_point;
        end.saturating_sub(recovery_point) >= self.config.flush_messages
            || recovery_point < self.flush_state.checkpointed_point
    }

    /// Appends for leader and follower. `headers` are the headers of `batches` with their final
    /// offsets.
    fn append(
        &mut self,
        batches: &[RecordBatch],
        headers: &[BatchHeader],
        now_ms: i64,
    ) -> Result<LogAppendInfo> {
        let (Some(first), Some(last)) = (headers.first(), headers.last()) else {
            return Err(StorageError::InvalidRecord("no batch".to_owned()));
        };

        let size = batches.iter().map(|batch| batch.bytes().len()).sum();
        if self.active.should_roll(&self.roll_params(), size, last, now_ms) {
            self.roll(self.next_segment_base(first, last), now_ms)?;
        }

        self.assign_epochs(headers);
        self.write(batches, headers)?;
        for (batch, header) in batches.iter().zip(headers) {
            if header.has_producer_id() {
                self.update_producer(batch, header)?;
            }
        }

        let max_timestamp =
            headers.iter().map(|header| header.max_timestamp).max().unwrap_or(NO_TIMESTAMP);
        self.sync_and_publish(last.next_offset())?;
        Ok(LogAppendInfo {
            first_offset: first.base_offset,
            last_offset: last.last_offset(),
            log_append_time: None,
            max_timestamp,
            log_start_offset: self.log_start_offset(),
            duplicate: false,
            size_in_bytes: size,
        })
    }

    /// The base offset for a new segment. It is the log end offset, because recovery takes a gap
    /// between two segments for lost data. The exception is a follower of a compacted log that gets
    /// a batch too far ahead for an index entry to address: its segment starts at that batch.
    fn next_segment_base(&self, first: &BatchHeader, last: &BatchHeader) -> i64 {
        let end = self.log_end_offset();
        let is_near = first.base_offset.saturating_sub(end) <= MAX_GAP_IN_SEGMENT
            && last.last_offset().saturating_sub(end) <= i64::from(i32::MAX);
        if is_near { end } else { first.base_offset }
    }

    /// Adds the leader epochs of the batches. Most appends have the latest epoch and need no write
    /// lock, which would block readers.
    fn assign_epochs(&self, headers: &[BatchHeader]) {
        let latest = self.leader_epochs().latest_epoch();
        if headers.iter().all(|header| Some(header.partition_leader_epoch) == latest) {
            return;
        }

        let mut epochs = self.shared.leader_epochs.write();
        for header in headers {
            epochs.assign(header.partition_leader_epoch, header.base_offset);
        }
    }

    /// Writes the batches to the active segment. Only the first bytes of a batch change, so they
    /// are written from a patched copy, and the rest from the original.
    fn write(&mut self, batches: &[RecordBatch], headers: &[BatchHeader]) -> Result<()> {
        let patched = |(batch, header): (&RecordBatch, &BatchHeader)| {
            batch.patch_prefix(header.base_offset, header.partition_leader_epoch)
        };
        let prefixes: Vec<_> = batches.iter().zip(headers).map(patched).collect();

        let mut parts = Vec::with_capacity(batches.len() * 2);
        for (prefix, batch) in prefixes.iter().zip(batches) {
            parts.push(IoSlice::new(prefix));
            parts.push(IoSlice::new(batch.bytes().get(PREFIX_BYTES..).unwrap_or_default()));
        }

        let interval = u64::try_from(self.config.index_interval_bytes).unwrap_or(0);
        match self.active.append(&mut parts, headers, interval) {
            Err(error @ StorageError::Poisoned { .. }) => self.poison_on_error(Err(error)),
            other => other,
        }
    }

    /// Makes an append visible to readers, after the sync that the [`FsyncPolicy`] requires. So no
    /// client acts on a record that a crash could lose.
    fn sync_and_publish(&mut self, end: i64) -> Result<()> {
        let every_batch = self.fsync == FsyncPolicy::EveryBatch;
        if every_batch {
            let synced = self.active.sync_data().and_then(|()| self.epochs_before(end).write());
            let synced = synced.and_then(|()| self.sync_names());
            self.poison_on_error(synced)?;
        }

        self.shared.log_end_offset.store(end, Ordering::Release);
        if every_batch {
            self.flush_state.recovery_point = end;
        } else if self.needs_flush(end) {
            self.flush(end)?;
        }
        Ok(())
    }

    /// Starts a new segment at `base_offset`.
    ///
    /// With `EveryBatch`, it first syncs the old segment, its indexes and the directory, because
    /// the next append moves the recovery point past the old segment.
    pub(super) fn roll(&mut self, base_offset: i64, now_ms: i64) -> Result<()> {
        self.active.seal()?;
        self.take_snapshot()?;

        // Create the start marker after the snapshot, whose write has synced the directory.
        // Otherwise a power cut could keep the marker but lose the first segment, which would look
        // like damage.
        self.set_start_marker(
            self.shared.segments().first().map_or(0, |first| first.base_offset()),
        )?;

        if self.fsync == FsyncPolicy::EveryBatch {
            let synced = self.active.sync();
            self.poison_on_error(synced)?;
        }

        let segment = Arc::new(LogSegment::open(&*self.fs, &self.dir, base_offset, now_ms)?);
        segment.activate()?;
        if self.fsync == FsyncPolicy::EveryBatch {
            let synced = self.fs.sync_dir(&self.dir).at(&self.dir);
            self.poison_on_error(synced)?;
        }

        let mut segments = self.shared.segments().to_vec();
        segments.push(Arc::clone(&segment));
        self.shared.set_segments(segments);
        self.active = segment;

        self.remove_stray_snapshots()
    }

    /// Checks each batch against the state of its producer. Returns the existing batch if one is a
    /// duplicate.
    fn check_producers(
        &self,
        batches: &[RecordBatch],
        origin: AppendOrigin,
        check: Option<TransactionCheck>,
    ) -> Result<Option<BatchMetadata>> {
        for batch in batches.iter().filter(|batch| batch.header().has_producer_id()) {
            self.check_transaction(batch, check)?;
            // Coordinators write their batches without sequence numbers.
            if origin == AppendOrigin::Client {
                if let Some(duplicate) = self.producer_state.find_duplicate(batch.header()) {
                    return Ok(Some(duplicate));
                }
                self.producer_state.check_sequence(batch.header())?;
            }
        }
        Ok(None)
    }

    fn duplicate_info(&self, batch: BatchMetadata) -> LogAppendInfo {
        let log_append_time = self.config.message_timestamp_type == TimestampType::LogAppendTime;
        LogAppendInfo {
            first_offset: batch.first_offset(),
            last_offset: batch.last_offset,
            log_append_time: log_append_time.then_some(batch.timestamp),
            max_timestamp: batch.timestamp,
            log_start_offset: self.log_start_offset(),
            duplicate: true,
            size_in_bytes: 0,
        }
    }

    /// Begins the verification of a transactional batch. An unknown producer must then start with
    /// `first_sequence`, or a lower one.
    ///
    /// # Errors
    /// [`StorageError::InvalidProducerEpoch`] if the log knows a newer epoch. The append would
    /// notice that too, but by then the producer may have expired, and the fenced batch would
    /// become a part of the producer's next transaction.
    pub fn begin_verification(
        &mut self,
        producer_id: i64,
        producer_epoch: i16,
        first_sequence: i32,
    ) -> Result<VerificationGuard> {
        self.producer_state.expect_sequence(producer_id, producer_epoch, first_sequence);
        let needs_coordinator = match self.producer_state.last_entry(producer_id) {
            Some(entry) if producer_epoch < entry.producer_epoch => {
                let current_epoch = entry.producer_epoch;
                return Err(StorageError::InvalidProducerEpoch {
                    producer_id,
                    producer_epoch,
                    current_epoch,
                });
            }
            Some(entry) => {
                producer_epoch > entry.producer_epoch || entry.current_txn_first_offset.is_none()
            }
            None => true,
        };

        Ok(VerificationGuard {
            log_end_offset: self.log_end_offset(),
            truncations: self.truncations,
            needs_coordinator,
        })
    }

    /// Checks the epochs of a batch, and that it fits the state of its producer's transaction.
    pub(super) fn check_transaction(
        &self,
        batch: &RecordBatch,
        check: Option<TransactionCheck>,
    ) -> Result<()> {
        let BatchHeader { producer_id, producer_epoch, attributes, .. } = *batch.header();

        // The verification is stale if the log can no longer tell whether the transaction has ended
        // since it began: a later marker has expired with its producer, or the log was truncated.
        if let Some(
            TransactionCheck::NoMarkerSince(guard) | TransactionCheck::KnowsMarkersSince(guard),
        ) = check
        {
            let has_forgotten_marker =
                self.producer_state.last_forgotten_marker >= Some(guard.log_end_offset);
            let was_truncated = guard.truncations != self.truncations;
            if has_forgotten_marker || was_truncated {
                return Err(StorageError::StaleVerification { producer_id });
            }
        }

        let Some(entry) = self.producer_state.last_entry(producer_id) else { return Ok(()) };
        let current_epoch = entry.producer_epoch;
        let is_open = entry.current_txn_first_offset.is_some();
        let must_bump = is_open && check == Some(TransactionCheck::MarkerBumpsEpoch);
        if producer_epoch < current_epoch || (must_bump && producer_epoch == current_epoch) {
            return Err(StorageError::InvalidProducerEpoch {
                producer_id,
                producer_epoch,
                current_epoch,
            });
        }

        if let Some(EndTransactionMarker { coordinator_epoch, .. }) =
            EndTransactionMarker::from_batch(batch)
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
            && entry.last_marker_offset >= Some(guard.log_end_offset)
        {
            return invalid("the transaction ended while the batch was verified");
        }
        Ok(())
    }

    /// Updates producer state and transactions for a batch that was written. `header` has its final
    /// offsets.
    pub(super) fn update_producer(
        &mut self,
        batch: &RecordBatch,
        header: &BatchHeader,
    ) -> Result<()> {
        if !batch.is_control() {
            let begins_transaction = self.producer_state.update_data(header);
            if begins_transaction {
                self.shared.unstable.begin(header.base_offset);
            }
            return Ok(());
        }

        let marker = EndTransactionMarker::from_batch(batch);
        let Some(completed) = self.producer_state.update_marker(header, marker) else {
            return Ok(());
        };

        if let Some(aborted) = completed.aborted {
            let indexed = self.active.txn_index.append(&*self.fs, aborted);
            self.poison_on_error(indexed)?;
        }
        self.shared.unstable.complete(completed);
        Ok(())
    }
}
