//! Reads and writes the records of a topic in the logs of its leaders, so that a test needs no
//! client for that.

use std::collections::BTreeSet;
use std::error::Error;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::ErrorCode;
use milena_protocol::records::{
    BatchBuilder, BatchHeader, Header, Headers, Record, RecordBatch, RecordBatches, Seal,
};
use milena_storage::{AbortedTxn, AppendOrigin};
use tokio::time::{sleep, timeout};

use super::{ClusterError, EmbeddedCluster, POLL_INTERVAL, WAIT_TIMEOUT, is_unavailable};
use crate::BrokerError;
use crate::faults::journal::{JournalPartition, SeenAppend, SeenResponse};
use crate::metadata_cache::{TRANSACTION_STATE_TOPIC, is_internal_topic};
use crate::replica_manager::{AppendRejection, Appended, LeaderAppend, Partition, PartitionView};
use crate::tasks::{Clock, MAX_TIMEOUT, blocking};

/// The number of bytes in one read from a log.
const READ_BYTES: usize = 4 << 20;
/// The maximum size of a decompressed batch. Brokers refuse larger ones.
pub(super) const MAX_BATCH_INFLATED: usize = 256 << 20;
/// How long a read waits for writes that are acknowledged but not readable yet. They normally take
/// milliseconds. There must be a limit, because a fault can hold them back for a whole test.
const PENDING_WRITES_TIMEOUT: Duration = Duration::from_secs(5);
/// The transient errors of an append, which go away when there is a new leader or when replicas
/// return.
const TRANSIENT_ERRORS: [ErrorCode; 3] = [
    ErrorCode::NOT_LEADER_OR_FOLLOWER,
    ErrorCode::NOT_ENOUGH_REPLICAS,
    ErrorCode::KAFKA_STORAGE_ERROR,
];

pub(super) type ReadResult<T> = Result<T, Box<dyn Error + Send + Sync>>;

/// A record for [`EmbeddedCluster::produce`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NewRecord {
    /// The key. It can be null.
    pub key: Option<Bytes>,
    /// The value. It can be null (a tombstone).
    pub value: Option<Bytes>,
    /// The headers.
    pub headers: Vec<(String, Option<Bytes>)>,
    /// Milliseconds since the epoch; `None` for now.
    pub timestamp: Option<i64>,
}

impl NewRecord {
    /// Creates a record with a key and a value.
    pub fn new(key: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
        Self { key: Some(key.into()), value: Some(value.into()), ..Self::default() }
    }
}

/// A record in a partition's log. See [`EmbeddedCluster::records`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoredRecord {
    /// The partition.
    pub partition: i32,
    /// The offset in the partition.
    pub offset: i64,
    /// Milliseconds since the epoch.
    pub timestamp: i64,
    /// The key. It can be null.
    pub key: Option<Bytes>,
    /// The value. It can be null (a tombstone).
    pub value: Option<Bytes>,
    /// The headers in their original order.
    pub headers: Headers,
}

/// The part of a partition between an offset and the high watermark.
pub(super) struct Remainder {
    /// The high watermark.
    pub(super) end: i64,
    /// Whether this part has only markers and aborted records, and the log ends with it.
    pub(super) is_empty: bool,
}

impl EmbeddedCluster {
    /// Returns the records of a topic below the high watermarks, sorted by partition and offset.
    ///
    /// That includes all records that were acknowledged before the call, including those of open
    /// and aborted transactions. With acks=1, a record is only missing if a fault loses it, or
    /// keeps it from being replicated for 5 s. Waits until each partition has a leader. Dropping
    /// the future has no effect.
    ///
    /// While a fault keeps a write from being replicated, every call takes those 5 s.
    ///
    /// ```
    /// # use milena_broker::EmbeddedCluster;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), milena_broker::ClusterError> {
    /// let cluster = EmbeddedCluster::start().await?;
    /// cluster.create_topic("orders", 1, 3).await?;
    /// // Run the code under test here, with `cluster.bootstrap()`.
    /// assert!(cluster.records("orders").await?.is_empty());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`ClusterError::UnknownTopic`], [`ClusterError::UnreadableLog`], and
    /// [`ClusterError::TimedOut`] if a partition has no leader for 30 s.
    pub async fn records(&self, topic: &str) -> Result<Vec<StoredRecord>, ClusterError> {
        let only_committed = false;
        self.wait_for_pending_writes(topic, only_committed).await;
        self.read_topic(topic, only_committed).await
    }

    /// Like [`records`](Self::records), but only those that a consumer with
    /// `isolation.level=read_committed` gets. It waits up to 5 s for the markers of transactions
    /// that have ended, so you can call it as soon as a commit returns.
    ///
    /// Every call can take those 5 s while a fault holds back a write or a marker, or while the
    /// topic has an open transaction and a broker that coordinates transactions is dead.
    ///
    /// # Errors
    /// Like [`records`](Self::records).
    pub async fn committed_records(&self, topic: &str) -> Result<Vec<StoredRecord>, ClusterError> {
        let only_committed = true;
        self.wait_for_pending_writes(topic, only_committed).await;
        self.read_topic(topic, only_committed).await
    }

    /// The number of partitions of a topic; `None` if it does not exist.
    pub fn partition_count(&self, topic: &str) -> Option<i32> {
        i32::try_from(self.registry.cluster_state().topics.get(topic)?.partitions.len()).ok()
    }

    /// Appends records to a partition as one batch, and returns the offset of the first one when
    /// all in-sync replicas have them.
    ///
    /// It needs no connection, so faults for clients do not affect it. If the leader changes
    /// meanwhile, the records are still written exactly once. After an error, or if the future is
    /// dropped, they may have been written.
    ///
    /// # Errors
    /// [`ClusterError::UnknownTopic`]; [`ClusterError::Refused`] for an unknown partition, no
    /// records, or records that the topic does not accept; [`ClusterError::TimedOut`] if the
    /// partition has no leader or too few in-sync replicas for 30 s.
    pub async fn produce(
        &self,
        topic: &str,
        partition: i32,
        records: &[NewRecord],
    ) -> Result<i64, ClusterError> {
        self.produce_within(topic, partition, records, WAIT_TIMEOUT).await
    }

    /// Like [`produce`](Self::produce), with another timeout.
    ///
    /// # Errors
    /// Like [`produce`](Self::produce).
    pub async fn produce_within(
        &self,
        topic: &str,
        partition: i32,
        records: &[NewRecord],
        waited: Duration,
    ) -> Result<i64, ClusterError> {
        let count = self
            .partition_count(topic)
            .ok_or_else(|| ClusterError::UnknownTopic(topic.to_owned()))?;

        let refused = |code, message| Err(ClusterError::Refused { code, message });
        if !(0..count).contains(&partition) {
            let message =
                format!("topic {topic} has no partition {partition}: use 0 to {}", count - 1);
            return refused(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, message);
        }
        if is_internal_topic(topic) {
            return refused(
                ErrorCode::INVALID_TOPIC_EXCEPTION,
                format!("only brokers write to {topic}"),
            );
        }
        if records.is_empty() {
            return refused(ErrorCode::INVALID_RECORD, "no records: pass at least one".to_owned());
        }

        let writing = async {
            timeout(waited.min(MAX_TIMEOUT), self.write_once(topic, partition, encode(records)))
                .await
        };
        self.runtime.run(writing).await.unwrap_or_else(|_| {
            let what = format!("a leader of {topic}-{partition} with enough in-sync replicas");
            Err(ClusterError::TimedOut { what, waited })
        })
    }

    /// Appends `batch` and waits until it is committed. Appends it again only if the leader's log
    /// does not have the earlier attempt, as after the election of a replica that never got it.
    async fn write_once(
        &self,
        topic: &str,
        partition: i32,
        batch: Bytes,
    ) -> Result<i64, ClusterError> {
        let mut appended: Option<SeenAppend> = None;
        loop {
            if let Some(leader) = self.leader_replica(topic, partition) {
                // After a change of leader, other records may have taken these offsets. The leader
                // epoch at the first offset tells whether the records are ours.
                let is_in_log = |append: &SeenAppend| {
                    *append.offsets.end() < leader.reader().log_end_offset()
                        && append.epochs.contains(&leader.epoch_for_offset(*append.offsets.start()))
                };
                match &appended {
                    Some(append) if is_in_log(append) => {
                        if leader.high_watermark() > *append.offsets.end() {
                            return Ok(*append.offsets.start());
                        }
                    }
                    _ => appended = self.append(&leader, batch.clone()).await?.or(appended),
                }
            }

            sleep(POLL_INTERVAL).await;
        }
    }

    /// Appends `records` to the leader's log, without waiting for the followers. Returns `None`
    /// after a transient error.
    async fn append(
        &self,
        leader: &Arc<Partition>,
        records: Bytes,
    ) -> Result<Option<SeenAppend>, ClusterError> {
        let (id, _epoch) = leader.leader();
        let Some(broker) = self.available_broker(id) else { return Ok(None) };

        let now_ms = broker.clock.now_ms();
        let now = broker.replica_manager.now();
        let origin = AppendOrigin::Client;
        let append = LeaderAppend {
            records,
            origin,
            check: None,
            led_since: None,
            acks_all: true,
            now_ms,
            now,
        };

        let Appended { info, led_since } = match leader.append(append).await {
            Ok(appended) => appended,
            Err(rejection) if TRANSIENT_ERRORS.contains(&rejection.code) => return Ok(None),
            Err(AppendRejection { code, message, .. }) => {
                let message = message
                    .unwrap_or_else(|| format!("{} does not accept the records", leader.name()));
                return Err(ClusterError::Refused { code, message });
            }
        };

        let seen = SeenAppend {
            partition: JournalPartition {
                topic: leader.topic_id(),
                number: leader.name().partition,
            },
            offsets: info.first_offset..=info.last_offset,
            epochs: led_since..=leader.leader_epoch(),
            acks: -1,
            producer_id: -1,
            producer_epoch: -1,
            is_transactional: false,
            is_duplicate: false,
            created_at_unix_ms: now_ms,
            response: SeenResponse::default(),
        };
        self.journal.record_own_append(id, seen.clone());
        Ok(Some(seen))
    }

    /// Waits until the writes that were acknowledged so far are readable. A leader acknowledges a
    /// record with acks=1 before it is replicated, and a coordinator acknowledges the end of a
    /// transaction before it writes the markers. Later writes do not prolong the wait.
    pub(super) async fn wait_for_pending_writes(&self, topic: &str, only_committed: bool) {
        let waiting = async {
            for partition in 0..self.partition_count(topic).unwrap_or(0) {
                self.wait_for_replication(topic, partition).await;
            }
            if only_committed {
                self.wait_for_markers(topic).await;
            }
        };

        // After the timeout, the caller reads what is there.
        let _ = self.runtime.run(async { timeout(PENDING_WRITES_TIMEOUT, waiting).await }).await;
    }

    async fn wait_for_replication(&self, topic: &str, partition: i32) {
        let mut end = i64::MAX;

        // The wait can end with its leader, because the read itself waits until the high watermark
        // of a new leader has reached the end of its log.
        while let Some(leader) = self.leader_replica(topic, partition) {
            end = end.min(leader.reader().log_end_offset());
            if leader.high_watermark() >= end {
                return;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn wait_for_markers(&self, topic: &str) {
        let may_have_open_transaction = |partition| {
            self.leader_replica(topic, partition)
                .is_none_or(|leader| leader.last_stable_offset() < leader.high_watermark())
        };
        let partitions = 0..self.partition_count(topic).unwrap_or(0);

        let mut awaited: Option<BTreeSet<String>> = None;
        while partitions.clone().any(may_have_open_transaction) {
            if let Ok(ending) = self.ending_transactions(topic).await {
                let awaited = awaited.get_or_insert_with(|| ending.clone());
                awaited.retain(|id| ending.contains(id));
                if awaited.is_empty() {
                    return;
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the transactional ids that have written to a topic, and whose markers are not
    /// complete although their transaction is decided.
    async fn ending_transactions(&self, topic: &str) -> Result<BTreeSet<String>, ErrorCode> {
        let mut ids = BTreeSet::new();
        for broker in self.coordinators(TRANSACTION_STATE_TOPIC)? {
            let topic = topic.to_owned();
            let listed = broker.transactions.list(move |transaction| {
                transaction.status.needs_markers()
                    && transaction.partitions.iter().any(|partition| partition.topic == topic)
            });
            ids.extend(listed.await?.into_iter().map(|listed| listed.transactional_id));
        }
        Ok(ids)
    }

    pub(super) async fn read_topic(
        &self,
        topic: &str,
        only_committed: bool,
    ) -> Result<Vec<StoredRecord>, ClusterError> {
        let count = self
            .partition_count(topic)
            .ok_or_else(|| ClusterError::UnknownTopic(topic.to_owned()))?;

        let mut records = Vec::new();
        for partition in 0..count {
            records.extend(self.read_from(topic, partition, 0, only_committed).await?);
        }
        Ok(records)
    }

    pub(super) async fn read_from(
        &self,
        topic: &str,
        partition: i32,
        offset: i64,
        only_committed: bool,
    ) -> Result<Vec<StoredRecord>, ClusterError> {
        let read =
            move |view: &PartitionView<'_>| read_records(view, partition, offset, only_committed);
        self.read_partition(topic, partition, read).await
    }

    /// Describes what a consumer at `offset` still has to read.
    pub(super) async fn remainder(
        &self,
        topic: &str,
        partition: i32,
        offset: i64,
    ) -> Result<Remainder, ClusterError> {
        let read = move |view: &PartitionView<'_>| {
            let offsets = offset.max(view.log.log_start_offset())..view.high_watermark;
            let aborted = view.log.aborted_transactions(offsets.start, offsets.end);

            // Stop at the first batch with records that are neither markers nor aborted.
            let mut is_empty = true;
            read_batches(view, offsets, &mut |batch| {
                is_empty = batch.is_control() || is_aborted(batch.header(), &aborted);
                Ok(is_empty)
            })?;

            // A record above the high watermark may have been acknowledged with acks=1.
            is_empty &= view.log.log_end_offset() <= view.high_watermark;
            Ok(Remainder { end: view.high_watermark, is_empty })
        };
        self.read_partition(topic, partition, read).await
    }

    /// Whether a topic has records of open or aborted transactions.
    pub(super) fn has_uncommitted_records(&self, topic: &str) -> bool {
        let partitions = 0..self.partition_count(topic).unwrap_or(0);
        partitions.filter_map(|partition| self.leader_replica(topic, partition)).any(|leader| {
            let view = leader.view();
            view.last_stable_offset < view.high_watermark
                || !view.log.aborted_transactions(0, view.high_watermark).is_empty()
        })
    }

    /// Waits for the leader, and passes its log to `read` on a blocking thread. Repeats that if the
    /// leader changes meanwhile.
    pub(super) async fn read_partition<T: Send + 'static>(
        &self,
        topic: &str,
        partition: i32,
        read: impl Fn(&PartitionView<'_>) -> ReadResult<T> + Copy + Send + 'static,
    ) -> Result<T, ClusterError> {
        loop {
            let Some(leader) = self.leader_replica(topic, partition) else {
                let what = format!("a leader of {topic}-{partition}");
                self.wait(&what, |cluster| cluster.leader_replica(topic, partition).is_some())
                    .await?;
                continue;
            };

            let reading = blocking(move || {
                let view = leader.view();
                let result = read(&view);
                view.check().is_ok().then_some(result)
            });
            let read = self.runtime.run(reading).await.map_err(|_| BrokerError::Cancelled)?;
            if let Some(result) = read {
                return result.map_err(|source| ClusterError::UnreadableLog {
                    topic: topic.to_owned(),
                    partition,
                    source,
                });
            }
        }
    }

    /// Returns the leader's replica, once its high watermark includes the records that former
    /// leaders have acknowledged.
    pub(super) fn leader_replica(&self, topic: &str, partition: i32) -> Option<Arc<Partition>> {
        let leader = self.leader(topic, partition)?;
        let context = Arc::clone(self.brokers.lock().get(&leader)?.context());
        let replica = context.replica_manager.partition(topic, partition).ok()?;

        let any_epoch = -1;
        let is_leader = !is_unavailable(&context) && replica.check_leader(any_epoch).is_ok();
        (is_leader && replica.knows_high_watermark()).then_some(replica)
    }
}

fn encode(records: &[NewRecord]) -> Bytes {
    let mut batch = BatchBuilder::new(Vec::new());
    let now_ms = Clock::default().now_ms();

    for NewRecord { key, value, headers, timestamp } in records {
        let headers: Vec<_> =
            headers.iter().map(|(key, value)| Header { key, value: value.as_deref() }).collect();
        batch.append(timestamp.unwrap_or(now_ms), key.as_deref(), value.as_deref(), &headers);
    }

    batch.seal(Seal::default()).into()
}

/// Passes the batches at `offsets` to `visit`, until it returns false. Blocking.
pub(super) fn read_batches(
    view: &PartitionView<'_>,
    offsets: Range<i64>,
    visit: &mut dyn FnMut(&RecordBatch) -> ReadResult<bool>,
) -> ReadResult<()> {
    let Range { start: mut next_offset, end } = offsets;

    while next_offset < end {
        let min_one_message = true;
        let read = view.log.read(next_offset, READ_BYTES, end, min_one_message)?;
        if read.next_offset <= next_offset {
            return Err(format!("the log ends at offset {next_offset}, expected {end}").into());
        }

        next_offset = read.next_offset;
        for batch in RecordBatches::new(read.records) {
            if !visit(&batch?)? {
                return Ok(());
            }
        }
    }
    Ok(())
}

fn is_aborted(header: &BatchHeader, aborted: &[AbortedTxn]) -> bool {
    let contains = |txn: &AbortedTxn| {
        txn.producer_id == header.producer_id
            && (txn.first_offset..txn.last_offset).contains(&header.base_offset)
    };
    header.attributes.is_transactional() && aborted.iter().any(contains)
}

/// Reads a log from `offset` to its high watermark, or only its committed records. Blocking.
fn read_records(
    view: &PartitionView<'_>,
    partition: i32,
    offset: i64,
    only_committed: bool,
) -> ReadResult<Vec<StoredRecord>> {
    let start = offset.max(view.log.log_start_offset());
    let end = if only_committed { view.last_stable_offset } else { view.high_watermark };
    let aborted =
        if only_committed { view.log.aborted_transactions(start, end) } else { Vec::new() };

    let mut records = Vec::new();

    read_batches(view, start..end, &mut |batch| {
        if batch.is_control() || is_aborted(batch.header(), &aborted) {
            return Ok(true);
        }

        for record in batch.records(MAX_BATCH_INFLATED)? {
            let Record { offset, timestamp, key, value, headers } = record?;
            // Skip deleted records, because DeleteRecords can move the log start offset into the
            // middle of a batch.
            if offset >= start {
                records.push(StoredRecord { partition, offset, timestamp, key, value, headers });
            }
        }
        Ok(true)
    })?;

    Ok(records)
}
