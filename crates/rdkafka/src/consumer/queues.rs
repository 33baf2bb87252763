//! [`FetchQueue`]: the main queue or a partition queue of a consumer.
//!
//! A queue only decodes the fetch that it is reading. Milena's consumer still owns that fetch, and
//! withdraws its unread records at a seek, a pause or a revocation, even one from another thread.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use milena::engines::FetchedRecords;
use milena::{ConsumerRecord, TopicPartition};
use milena_core::consumer::FetchedBatches;
use milena_core::time::Instant;
use parking_lot::Mutex;

use crate::config::NativeClientConfig;
use crate::error::RDKafkaError;
use crate::notifier::Notifier;

/// What a queue returns instead of a record.
pub(super) enum ReadStop {
    /// The queue has reached the end of this partition.
    End(i32),
    Failed(milena::Error),
    /// An assigned partition does not exist.
    Missing(RDKafkaError),
}

pub(super) type ReadResult = Result<ConsumerRecord, ReadStop>;

pub(super) struct FetchQueue {
    /// None for the main queue.
    pub(super) partition: Option<TopicPartition>,
    pub(super) notifier: Arc<Notifier>,
    pub(super) decoder: Mutex<FetchDecoder>,
}

impl FetchQueue {
    pub(super) fn new(partition: Option<TopicPartition>, notifier: Arc<Notifier>) -> Self {
        Self { partition, notifier, decoder: Mutex::default() }
    }
}

#[derive(Default)]
pub(super) struct FetchDecoder {
    current: Option<(FetchedRecords, Arc<ReadTotals>)>,
    pub(super) recent_time: RecentTime,
}

impl FetchDecoder {
    pub(super) fn new(fetched: FetchedBatches, totals: Arc<ReadTotals>) -> Self {
        Self {
            current: Some((FetchedRecords::new(fetched), totals)),
            recent_time: RecentTime::default(),
        }
    }

    /// Delivers the next record. None if the queue needs another fetch.
    #[inline]
    pub(super) fn next(&mut self) -> Option<ReadResult> {
        let (records, totals) = self.current.as_mut()?;
        match records.next() {
            Some(Ok(record)) => {
                totals.add(&record);
                Some(Ok(record))
            }
            Some(Err(error)) => Some(Err(ReadStop::Failed(error))),
            None => {
                self.current = None;
                None
            }
        }
    }
}

/// What the program has read of a partition, for the statistics.
#[derive(Default)]
pub(super) struct ReadTotals {
    pub(super) records: AtomicU64,
    pub(super) bytes: AtomicU64,
}

impl ReadTotals {
    /// Only one queue reads a partition, so this needs no atomic addition, which would be slower.
    #[inline]
    fn add(&self, record: &ConsumerRecord) {
        let size = record.value.as_ref().map_or(0, |value| value.len() as u64);
        self.records.store(self.records.load(Ordering::Relaxed) + 1, Ordering::Relaxed);
        self.bytes.store(self.bytes.load(Ordering::Relaxed) + size, Ordering::Relaxed);
    }
}

/// How many polls use one reading of the clock. A reading for each record would be slow.
const POLLS_PER_READING: u32 = 32;

/// A cached reading of the clock. Each fetch gets a new cache, so the time is never earlier than
/// the arrival of the records that are being read.
#[derive(Default)]
pub(super) struct RecentTime {
    time: Instant,
    uses_left: u32,
}

impl RecentTime {
    pub(super) fn get(&mut self, clock: impl FnOnce() -> Instant) -> Instant {
        if self.uses_left == 0 {
            self.time = clock();
            self.uses_left = POLLS_PER_READING;
        }
        self.uses_left -= 1;
        self.time
    }
}

/// Converts librdkafka's limits for the queues into one for the unread bytes in Milena's consumer.
pub(super) struct UnreadLimit {
    /// Half of queued.max.messages.kbytes. The other half is for the fetches that are being read or
    /// received.
    max_bytes: usize,
    /// queued.min.messages, if the program has set it. It is converted with the average size of the
    /// fetched records.
    records: Option<f64>,
    /// max.partition.fetch.bytes, the lower bound for the converted queued.min.messages. A smaller
    /// limit would only make the fetches small.
    min_bytes: usize,
    fetched_bytes: f64,
    fetched_records: f64,
}

impl UnreadLimit {
    pub(super) fn new(config: &NativeClientConfig) -> Self {
        Self {
            max_bytes: config.number("queued.max.messages.kbytes") * 1024 / 2,
            records: config
                .given("queued.min.messages")
                .map(|_| config.number("queued.min.messages") as f64),
            min_bytes: config.number("max.partition.fetch.bytes"),
            fetched_bytes: 0.0,
            fetched_records: 0.0,
        }
    }

    pub(super) fn note_fetch(&mut self, fetched: &FetchedBatches) {
        self.fetched_bytes += fetched.size() as f64;
        self.fetched_records += (fetched.next_offset - fetched.from) as f64;
    }

    pub(super) fn bytes(&self) -> usize {
        let Some(records) = self.records else { return self.max_bytes };
        let bytes = (records * self.fetched_bytes / self.fetched_records.max(1.0)) as usize;
        bytes.max(self.min_bytes).min(self.max_bytes)
    }
}
