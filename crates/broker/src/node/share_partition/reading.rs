//! [`ShareReader`]: reads the records for one ShareFetch from the logs, and locks them.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use milena_protocol::ErrorCode;
use milena_protocol::messages::share_fetch_response::AcquiredRecords;
use milena_protocol::records::{BatchHeader, RecordBatches};
use milena_storage::{AbortedTxn, FetchData};
use tokio::time::Instant;

use super::in_flight::{AcquireLimit, suspect_limit};
use super::partition::SharePartition;
use super::session::ShareSession;
use crate::configs::ShareGroupSettings;
use crate::tasks::{ClientMemory, MemoryReservation, blocking};

/// The largest read from one partition, unless its first batch is larger. ShareFetch has no such
/// limit of its own.
const PARTITION_MAX_BYTES: usize = 1024 * 1024;
/// Reads up to this size run on the current thread, because copying the data is faster than
/// switching to a blocking thread.
const SMALL_READ_BYTES: u64 = 128 * 1024;

/// The result for one partition.
#[derive(Debug)]
pub(crate) enum ShareRead {
    /// Whole batches, and the records in them that were locked.
    Acquired(Bytes, Vec<AcquiredRecords>),
    /// The records were skipped, or another fetch has locked them. The caller should try again,
    /// because there may be further records.
    Again,
    Nothing,
}

/// Reads for one fetch. Its limits decrease with each partition that it reads.
pub(crate) struct ShareReader<'a> {
    pub(crate) session: &'a ShareSession,
    pub(crate) settings: &'a ShareGroupSettings,
    pub(crate) memory: &'a Arc<ClientMemory>,
    pub(crate) limit: AcquireLimit,
    pub(crate) max_bytes: usize,
    /// The memory for the response. None while it has no records.
    pub(crate) reservation: Option<MemoryReservation>,
}

impl ShareReader<'_> {
    pub(crate) fn is_full(&self) -> bool {
        self.reservation.is_some() && (self.limit.max_records <= 0 || self.max_bytes == 0)
    }

    pub(crate) async fn read(
        &mut self,
        share: &Arc<SharePartition>,
    ) -> Result<ShareRead, ErrorCode> {
        let mut reserved = None;
        loop {
            let fetching = share.fetch_lock.lock().await;
            let Some(wanted) = share.next_fetch(self.limit.max_records, self.settings) else {
                return Ok(ShareRead::Again);
            };

            let mut memory = reserved.take().unwrap_or_else(|| {
                self.memory.reserve_free(self.max_bytes.min(PARTITION_MAX_BYTES))
            });
            let read = read_log(share, wanted.clone(), self.settings, memory.bytes()).await;

            // Check that this broker is still the leader, which proves that the log was not
            // truncated during the read.
            share.check()?;
            let (data, aborted) = read?;
            // Retention or compaction has removed the first records.
            if data.first_offset > wanted.start {
                share.update(|state| state.records.skip(wanted.start..data.first_offset));
                return Ok(ShareRead::Again);
            }

            if !data.records.is_empty() {
                memory.shrink_to(data.records.len());
                return Ok(self.acquire(share, &data, &aborted, memory));
            }
            if data.first_batch_bytes <= memory.bytes() || self.reservation.is_some() {
                return Ok(ShareRead::Nothing);
            }

            // The first batch is larger than the reserved memory, but the first batch of a response
            // may exceed the limits (KIP-74). Release the lock and the reservation before waiting
            // for more memory, or two fetches could wait for each other.
            drop((fetching, memory));
            reserved = Some(self.memory.reserve(data.first_batch_bytes).await);
        }
    }

    fn acquire(
        &mut self,
        share: &SharePartition,
        data: &FetchData,
        aborted: &[AbortedTxn],
        memory: MemoryReservation,
    ) -> ShareRead {
        let headers: Vec<_> = RecordBatches::new(data.records.clone())
            .map_while(|batch| Some(*batch.ok()?.header()))
            .collect();
        let Some(end) = headers.last().map(BatchHeader::next_offset) else {
            return ShareRead::Nothing;
        };

        let is_delivered = |batch: &&BatchHeader| {
            let is_aborted = aborted.iter().any(|aborted| {
                aborted.producer_id == batch.producer_id
                    && (aborted.first_offset..aborted.last_offset).contains(&batch.base_offset)
            });
            batch.record_count > 0 && !batch.attributes.is_control() && !is_aborted
        };

        let batches: Vec<_> = headers
            .iter()
            .filter(is_delivered)
            .map(|batch| batch.base_offset..batch.next_offset())
            .collect();

        let acquired = share.update(|state| {
            // Skip the offsets between the delivered batches. The empty range at the end covers
            // those after the last one.
            let mut next = data.first_offset;
            for batch in batches.iter().chain([&(end..end)]) {
                state.records.skip(next..batch.start);
                next = batch.end;
            }

            // Acquire nothing for a closed session, which has already released its locks.
            if self.session.is_closed() {
                return Vec::new();
            }
            state.records.acquire(&batches, self.limit, Instant::now(), self.settings)
        });

        let (Some(first), Some(last)) = (acquired.first(), acquired.last()) else {
            return if self.limit.has_records { ShareRead::Nothing } else { ShareRead::Again };
        };

        // Return only the batches from the first locked record to the last one.
        let before = headers.iter().take_while(|batch| batch.last_offset() < first.first_offset);
        let through = headers.iter().take_while(|batch| batch.base_offset <= last.last_offset);
        let bytes: Range<usize> = before.map(BatchHeader::size_in_bytes).sum()
            ..through.map(BatchHeader::size_in_bytes).sum();

        self.max_bytes = self.max_bytes.saturating_sub(bytes.len());
        self.limit.max_records -= acquired
            .iter()
            .map(|records| records.last_offset - records.first_offset + 1)
            .sum::<i64>();
        self.limit.has_records = true;
        let failed_deliveries = first.delivery_count - 1;
        let is_suspect =
            suspect_limit(1, failed_deliveries, self.settings.delivery_limit).is_some();
        if is_suspect {
            // A record that crashes its consumer must not use up the delivery attempts of records
            // in other partitions either.
            self.limit.max_records = 0;
        }

        match &mut self.reservation {
            Some(all) => all.merge(memory),
            None => self.reservation = Some(memory),
        }
        ShareRead::Acquired(data.records.slice(bytes), acquired)
    }
}

/// Reads the batches with these offsets. If retention or compaction has removed the first ones,
/// `first_offset` is after them. For `read_committed`, also returns the aborted transactions among
/// them.
async fn read_log(
    share: &SharePartition,
    wanted: Range<i64>,
    settings: &ShareGroupSettings,
    max_bytes: usize,
) -> Result<(FetchData, Vec<AbortedTxn>), ErrorCode> {
    let readable_end = share.readable_end(settings);
    let is_read_committed = settings.is_read_committed;
    let log = share.log.reader().view();
    crate::tasks::preemption_point();

    let is_small = share
        .log
        .reader()
        .recent_bytes_from(wanted.start)
        .is_some_and(|bytes| bytes <= SMALL_READ_BYTES);

    let read = move || -> milena_storage::Result<_> {
        // The caller handles a first batch that exceeds `max_bytes`, because it must reserve memory
        // for it.
        let min_one_message = false;

        // Retention has removed the first offsets. An empty read tells the caller where the log
        // starts.
        let start = log.log_start_offset();
        if wanted.start < start {
            return Ok((log.read(start, 0, start, min_one_message)?, Vec::new()));
        }

        let mut data = log.read(wanted.start, max_bytes, wanted.end, min_one_message)?;
        if data.first_batch_bytes == 0 {
            // Compaction has removed all wanted offsets. Find the next batch without reading it.
            data = log.read(wanted.start, 0, readable_end, min_one_message)?;
        }

        let aborted = if is_read_committed {
            log.aborted_transactions(data.first_offset, data.next_offset)
        } else {
            Vec::new()
        };
        Ok((data, aborted))
    };

    let read = if is_small {
        read()
    } else {
        blocking(read).await.or(Err(ErrorCode::NOT_LEADER_OR_FOLLOWER))?
    };
    read.map_err(|error| {
        tracing::warn!(partition = %share.log.name(), %error, "cannot read from the log");
        ErrorCode::KAFKA_STORAGE_ERROR
    })
}

#[cfg(test)]
mod tests {
    use milena_storage::fs::{FaultyFileSystem, MemoryFileSystem};

    use super::super::in_flight::ShareSessionId;
    use super::*;
    use crate::configs::{ShareConfig, SharedConfigs};
    use crate::coordinator::share::SharePartitionKey;
    use crate::replica_manager::tests::view::{
        append_aborted, during_next_read, expire_all, leader_on,
    };

    #[tokio::test]
    async fn log_70_share_fetch_during_retention_skips_aborts() {
        let disk = FaultyFileSystem::new(MemoryFileSystem::shared());
        let log = leader_on(&disk, &[]).partition("t", 0).unwrap();
        append_aborted(&log);
        let key = SharePartitionKey::new("g", (log.topic_id(), 0));
        let share = Arc::new(SharePartition::new(key, Arc::clone(&log), 0));
        let defaults = ShareConfig::default().of_group(&SharedConfigs::default(), "g");
        let owner = ShareSessionId(1);
        let mut reader = ShareReader {
            session: &ShareSession::new(owner, ("g".to_owned(), "m".to_owned())),
            settings: &ShareGroupSettings { is_read_committed: true, ..defaults },
            memory: &ClientMemory::new(1 << 20),
            limit: AcquireLimit { owner, max_records: 10, is_exact: false, has_records: false },
            max_bytes: 1_000,
            reservation: None,
        };
        during_next_read(&disk, move || expire_all(log));
        let read = reader.read(&share).await;
        assert!(matches!(read, Ok(ShareRead::Again)), "{read:?}");
    }
}
