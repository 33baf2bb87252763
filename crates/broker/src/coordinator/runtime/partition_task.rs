//! [`PartitionTask`]: loads the coordinator of one partition (Kafka: `CoordinatorLoaderImpl`), and
//! runs it until this broker is no longer the leader.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use milena_protocol::records::{
    BatchHeader, EndTransactionMarker, RecordBatch, RecordBatches, RecordsError,
};
use milena_protocol::{DecodeError, ErrorCode};
use milena_storage::{AppendOrigin, StorageError, TransactionCheck};
use tokio::sync::{Notify, Semaphore, mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until};

use super::shard::{BlockingWork, Environment, Operation, OperationKey};
use super::turn::{Decision, DeferredResponses, LoadedShard};
use super::{CoordinatorRecord, CoordinatorShard, MAX_OPERATIONS, TransactionalWrite};
use crate::control_plane::registry::ClusterRegistry;
use crate::metadata_cache::MetadataCache;
use crate::replica_manager::{LeaderAppend, Partition, ReplicaManager, Waiter};
use crate::tasks::{Clock, TaskGate, blocking};

/// Pause before a partition that could not be loaded is read again.
const RELOAD_BACKOFF: Duration = Duration::from_secs(10);
/// The largest write, unless segment.bytes is smaller. A larger one would delay the responses of
/// its first operations.
const MAX_WRITE_BYTES: usize = 4 * 1024 * 1024;

/// The errors with which the log refuses a transactional write because of its producer's epoch or
/// state. Unlike other refusals, they are not mapped to a coordinator error.
const TRANSACTION_ERRORS: [ErrorCode; 3] = [
    ErrorCode::INVALID_PRODUCER_EPOCH,
    ErrorCode::INVALID_TXN_STATE,
    ErrorCode::TRANSACTION_COORDINATOR_FENCED,
];

/// Whether a partition is loaded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LoadStatus {
    Loading,
    Loaded,
    Failed,
}

impl LoadStatus {
    /// Returns the error for requests while the partition is not loaded.
    pub(super) fn check(self) -> Result<(), ErrorCode> {
        match self {
            Self::Loaded => Ok(()),
            Self::Loading => Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS),
            Self::Failed => Err(ErrorCode::COORDINATOR_NOT_AVAILABLE),
        }
    }
}

/// The task of one partition.
pub(super) struct PartitionTask<S: CoordinatorShard> {
    pub(super) partition: Arc<Partition>,
    /// The leader epoch in which this broker became the leader. Appends carry it, and the partition
    /// refuses them after a change of the leader.
    pub(super) led_since: i32,
    pub(super) deps: Arc<RuntimeDeps<S>>,
    pub(super) queue: mpsc::Receiver<Operation<S>>,
    /// A sender to this task's own `queue`, for the results of blocking work. It is weak, so that
    /// it does not keep the queue open.
    pub(super) own_queue: mpsc::WeakSender<Operation<S>>,
    pub(super) status: watch::Sender<LoadStatus>,
    /// Limits how many partitions are loaded at the same time.
    pub(super) loading: Arc<Semaphore>,
    /// Limits the threads for blocking work of all partitions.
    pub(super) work_threads: Arc<Semaphore>,
    /// Woken when topics may have been deleted.
    pub(super) topics_deleted: Arc<Notify>,
}

/// The state of a partition after it was loaded.
struct Loaded<S: CoordinatorShard> {
    shard: LoadedShard<S>,
    responses: DeferredResponses,
    /// The largest write.
    max_write_bytes: usize,
}

impl<S: CoordinatorShard> PartitionTask<S> {
    /// Loads the partition, then runs operations until the queue is closed.
    pub(super) async fn run(mut self) {
        let mut loaded = self.load().await;
        let waiter = Arc::new(Waiter::default());
        // Register before the high watermark is first read, so that no change is missed.
        let _registration = self.partition.register(&waiter, 0);

        let start = loaded.shard.decide(OperationKey::All, S::on_loaded, &self.environment());
        self.write(&mut loaded, vec![start]).await;
        self.status.send_replace(LoadStatus::Loaded);

        let mut operations = VecDeque::new();
        let mut received = Vec::new();
        loop {
            loaded.responses.advance_high_watermark(self.current_high_watermark());
            let environment = self.environment();
            loaded.responses.expire(environment.now);
            if let Some(decision) = loaded.shard.run_timer(&environment) {
                self.write(&mut loaded, vec![decision]).await;
            }

            if operations.is_empty() {
                let deadlines = [loaded.shard.next_timer(), loaded.responses.next_deadline()];
                let next = deadlines.into_iter().flatten().min();
                tokio::select! {
                    biased;
                    _ = waiter.wait_for_changes(), if !loaded.responses.is_empty() => continue,
                    () = self.topics_deleted.notified() => {
                        let environment = self.environment();
                        let decision = loaded.shard.decide(
                            OperationKey::All,
                            S::on_topics_deleted,
                            &environment,
                        );
                        self.write(&mut loaded, vec![decision]).await;
                        continue;
                    }
                    count = self.queue.recv_many(&mut received, MAX_OPERATIONS) => {
                        if count == 0 {
                            return;
                        }
                        operations.extend(received.drain(..));
                    }
                    () = sleep_until_some(next) => continue,
                }
            }

            let turn = loaded.shard.run(&mut operations, &self.environment());
            self.write(&mut loaded, turn).await;
        }
    }

    async fn load(&self) -> Loaded<S> {
        loop {
            // This cannot fail, because the semaphore is never closed.
            let permit = self.loading.clone().acquire_owned().await;
            let partition = Arc::clone(&self.partition);
            let loaded = blocking(move || {
                let _permit = permit;
                let config = partition.log().log().lock().config().clone();
                (load::<S>(&partition), config)
            });

            match loaded.await {
                Ok((Ok((state, end)), config)) => {
                    tracing::debug!(
                        partition = %self.partition.name(),
                        self.led_since,
                        "coordinating"
                    );
                    let bytes = |setting| usize::try_from(setting).unwrap_or(0);
                    return Loaded {
                        shard: LoadedShard::new(state, bytes(config.max_message_bytes)),
                        responses: DeferredResponses::new(end),
                        max_write_bytes: bytes(config.segment_bytes).min(MAX_WRITE_BYTES),
                    };
                }
                Ok((Err(error), _)) => {
                    self.status.send_replace(LoadStatus::Failed);
                    let partition = self.partition.name();
                    tracing::error!(
                        %partition,
                        %error,
                        "cannot load the coordinator's partition; its groups or transactions are \
                         unavailable, and loading is retried"
                    );
                    sleep(RELOAD_BACKOFF).await;
                }
                // The broker is shutting down, and aborts this task.
                Err(_cancelled) => std::future::pending().await,
            }
        }
    }

    fn environment(&self) -> Environment<S> {
        Environment {
            now: Instant::now(),
            now_ms: self.deps.clock.now_ms(),
            coordinator_epoch: self.led_since,
            cluster: self.deps.registry.cluster_state(),
            racks: Arc::clone(&self.deps.metadata_cache.load().racks),
            config: Arc::clone(&self.deps.config),
        }
    }

    /// Returns the high watermark, or −1 if this broker has lost the leader role since. A broker
    /// that became a follower may have truncated the task's records. The high watermark then says
    /// nothing about them.
    fn current_high_watermark(&self) -> i64 {
        let high_watermark = self.partition.high_watermark();
        // Check the role after reading the high watermark. If this broker still leads in the same
        // epoch, it also did when the high watermark was read.
        if self.partition.leads_since() == Some(self.led_since) { high_watermark } else { -1 }
    }

    /// Writes the records of a turn, applies them to the state, and defers the responses until the
    /// records are replicated.
    async fn write(&self, loaded: &mut Loaded<S>, turn: Vec<Decision<S>>) {
        let mut turn = VecDeque::from(turn);
        while !turn.is_empty() {
            let (records, count) = next_write(&turn, loaded.max_write_bytes);
            let check = turn[0].transaction().and_then(TransactionalWrite::check);
            let appended = if records.is_empty() {
                Ok(None)
            } else {
                self.append(records, check).await.map(Some)
            };

            let environment = self.environment();
            let deadline = environment.now + self.deps.write_timeout;
            loaded.responses.advance_high_watermark(self.current_high_watermark());
            for decision in turn.drain(..count) {
                let key = decision.key.clone();
                let outcome = match &decision.batches {
                    Err(too_large) => Err(*too_large),
                    Ok(_) if !decision.has_records() => Ok(()),
                    Ok(_) => appended
                        .map(|end| loaded.responses.add_records(&key, end.unwrap_or_default())),
                };
                let responses = loaded.shard.complete(decision, outcome, &environment);
                loaded.responses.add(&key, deadline, responses);
            }
        }

        if !loaded.shard.blocking_work.is_empty() {
            self.start_blocking_work(std::mem::take(&mut loaded.shard.blocking_work));
        }
    }

    fn start_blocking_work(&self, work: Vec<BlockingWork<S>>) {
        let queue = self.own_queue.clone();
        let threads = Arc::clone(&self.work_threads);
        self.deps.gate.spawn(async move {
            // This cannot fail, because the semaphore is never closed.
            let _thread = threads.acquire().await;
            for work in work {
                // Each of these fails only when the broker has lost the partition or stops.
                let (Ok(operation), Some(queue)) = (blocking(work).await, queue.upgrade()) else {
                    return;
                };
                let _ended = queue.send(operation).await;
            }
        });
    }

    /// Appends batches. Returns the offset after the last record.
    async fn append(
        &self,
        records: Bytes,
        check: Option<TransactionCheck>,
    ) -> Result<i64, ErrorCode> {
        let append = LeaderAppend {
            records,
            origin: AppendOrigin::Coordinator,
            check,
            led_since: Some(self.led_since),
            acks_all: true,
            now_ms: self.deps.clock.now_ms(),
            now: self.deps.replica_manager.now(),
        };

        match self.partition.append(append).await {
            Ok(appended) => Ok(appended.info.last_offset + 1),
            Err(refusal) if TRANSACTION_ERRORS.contains(&refusal.code) => Err(refusal.code),
            Err(refusal) => {
                let partition = self.partition.name();
                tracing::warn!(%partition, ?refusal, "cannot write the coordinator's records");
                Err(coordinator_error(refusal.code))
            }
        }
    }
}

/// Returns the batches of the first decisions that fit into one write, and the number of these
/// decisions.
fn next_write<S: CoordinatorShard>(
    turn: &VecDeque<Decision<S>>,
    max_bytes: usize,
) -> (Bytes, usize) {
    let mut records = BytesMut::new();
    let mut count = 0;
    for decision in turn {
        let batches = decision.batches.as_deref().unwrap_or_default();
        // A transactional write is appended alone. The log may refuse it because of its producer's
        // epoch, which must not fail the other decisions.
        let needs_own_write =
            count > 0 && turn[0].transaction().or(decision.transaction()).is_some();
        let is_full = !records.is_empty() && records.len() + batches.len() > max_bytes;
        if needs_own_write || is_full {
            break;
        }

        records.extend_from_slice(batches);
        count += 1;
    }

    (records.freeze(), count)
}

/// Translates the error of an append into the coordinator's error for the client. Kafka:
/// `CoordinatorOperationExceptionHelper`.
fn coordinator_error(code: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::KAFKA_STORAGE_ERROR => {
            ErrorCode::NOT_COORDINATOR
        }
        ErrorCode::MESSAGE_TOO_LARGE | ErrorCode::RECORD_LIST_TOO_LARGE => code,
        _ => ErrorCode::COORDINATOR_NOT_AVAILABLE,
    }
}

async fn sleep_until_some(at: Option<Instant>) {
    match at {
        Some(at) => sleep_until(at).await,
        None => std::future::pending().await,
    }
}

/// The parts of the broker that coordinators use.
#[derive(Debug)]
pub(crate) struct RuntimeDeps<S: CoordinatorShard> {
    pub(crate) replica_manager: Arc<ReplicaManager>,
    pub(crate) metadata_cache: Arc<MetadataCache>,
    /// Used to check which topics exist.
    pub(crate) registry: Arc<ClusterRegistry>,
    pub(crate) clock: Clock,
    pub(crate) gate: TaskGate,
    pub(crate) config: Arc<S::Config>,
    /// How long a response waits for replication.
    pub(crate) write_timeout: Duration,
}

impl<S: CoordinatorShard> RuntimeDeps<S> {
    /// The same parts for another type of shard.
    pub(crate) fn with_config<T: CoordinatorShard>(&self, config: T::Config) -> RuntimeDeps<T> {
        RuntimeDeps {
            replica_manager: Arc::clone(&self.replica_manager),
            metadata_cache: Arc::clone(&self.metadata_cache),
            registry: Arc::clone(&self.registry),
            clock: self.clock.clone(),
            gate: self.gate.clone(),
            config: Arc::new(config),
            write_timeout: self.write_timeout,
        }
    }
}

/// How much of the log is read at a time. It is small, so that the memory for loading does not grow
/// with the log.
const READ_CHUNK_BYTES: usize = 64 * 1024;
/// The largest decompressed batch. Brokers do not accept batches near this size.
const MAX_BATCH_INFLATED: usize = 64 * 1024 * 1024;

/// Why a partition cannot be loaded.
#[derive(Debug, thiserror::Error)]
pub(super) enum LoadError {
    #[error("the log cannot be read at offset {offset}: {source}")]
    Log { offset: i64, source: StorageError },
    #[error("the log ends at offset {offset}, expected {end}")]
    Short { offset: i64, end: i64 },
    #[error("malformed batch after offset {offset}: {source}")]
    Batch { offset: i64, source: RecordsError },
    #[error("malformed record at offset {offset}: {source}")]
    Record { offset: i64, source: DecodeError },
}

/// Reads a partition's log to its end. Returns the state and the log end offset. Blocking.
pub(super) fn load<S: CoordinatorShard>(
    partition: &Partition,
) -> Result<(S::State, i64), LoadError> {
    // Use one view of the log for all reads. Otherwise compaction could remove the tombstone or the
    // marker of a record that was already read, and the loaded state would keep that record.
    let log = partition.reader().view();
    let mut offset = log.log_start_offset();
    let end = log.log_end_offset();

    let mut loading = Loading::<S>::default();
    while offset < end {
        let min_one_batch = true;
        let read = log.read(offset, READ_CHUNK_BYTES, end, min_one_batch);
        let read = read.map_err(|source| LoadError::Log { offset, source })?;
        if read.next_offset <= offset {
            return Err(LoadError::Short { offset, end });
        }

        for batch in RecordBatches::new(read.records) {
            loading.replay(&batch.map_err(|source| LoadError::Batch { offset, source })?)?;
        }
        offset = read.next_offset;
    }

    if loading.unknown > 0 {
        let partition = partition.name();
        let records = loading.unknown;
        tracing::warn!(
            %partition,
            records,
            "skipped records of types that this version does not know"
        );
    }
    Ok((loading.state, end))
}

/// The state of a shard while its log is being read.
pub(super) struct Loading<S: CoordinatorShard> {
    pub(super) state: S::State,
    /// How many records of unknown types were skipped.
    unknown: usize,
}

impl<S: CoordinatorShard> Default for Loading<S> {
    fn default() -> Self {
        Self { state: S::State::default(), unknown: 0 }
    }
}

impl<S: CoordinatorShard> Loading<S> {
    pub(super) fn replay(&mut self, batch: &RecordBatch) -> Result<(), LoadError> {
        let BatchHeader { base_offset: offset, producer_id, attributes, .. } = *batch.header();
        let malformed = |source| LoadError::Batch { offset, source };
        batch.check_crc().map_err(malformed)?;

        if batch.is_control() {
            if let Some(marker) = EndTransactionMarker::from_batch(batch) {
                S::replay_marker(&mut self.state, producer_id, marker.commit);
            }
            return Ok(());
        }

        for record in batch.records(MAX_BATCH_INFLATED).map_err(malformed)? {
            let record = record.map_err(malformed)?;
            let offset = record.offset;
            match S::Record::decode(record.key.unwrap_or_default(), record.value) {
                Ok(Some(record)) if attributes.is_transactional() => {
                    S::replay_pending(&mut self.state, producer_id, record);
                }
                Ok(Some(record)) => S::replay(&mut self.state, record),
                Ok(None) => self.unknown += 1,
                Err(source) => return Err(LoadError::Record { offset, source }),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use bytes::Bytes;
    use milena_protocol::EncodeError;
    use milena_protocol::records::{BatchBuilder, Seal};
    use milena_storage::AppendOrigin;
    use milena_storage::fs::{FaultyFileSystem, MemoryFileSystem};

    use super::super::{EncodedRecord, ShardContext};
    use super::*;
    use crate::replica_manager::tests::view::{append, during_next_read, leader_on};

    /// A shard whose state is the keys that have a value.
    struct KeyShard;

    impl CoordinatorRecord for (Bytes, bool) {
        fn encode(&self) -> Result<EncodedRecord, EncodeError> {
            Ok(EncodedRecord { key: self.0.to_vec(), value: self.1.then(Vec::new) })
        }

        fn decode(key: Bytes, value: Option<Bytes>) -> Result<Option<Self>, DecodeError> {
            Ok(Some((key, value.is_some())))
        }
    }

    impl CoordinatorShard for KeyShard {
        const TOPIC: &'static str = "t";
        type Record = (Bytes, bool);
        type State = BTreeSet<Bytes>;
        type Transient = ();
        type Timer = ();
        type Config = ();

        fn replay(keys: &mut Self::State, (key, has_value): Self::Record) {
            keys.remove(&key);
            keys.extend(has_value.then_some(key));
        }

        fn on_loaded(_: &mut ShardContext<'_, Self>) {}

        fn on_timer(_: &mut ShardContext<'_, Self>, (): ()) {}
    }

    /// Each key is a slice of the buffer that it was read into.
    #[test]
    fn load_reads_a_long_log_in_small_parts() {
        let manager = leader_on(&FaultyFileSystem::new(MemoryFileSystem::shared()), &[]);
        let partition = manager.partition("t", 0).unwrap();
        for (key, bytes) in [("a", 40_000), ("b", 200_000), ("c", 40_000)] {
            let mut batch = BatchBuilder::new(Vec::new());
            let value = vec![0_u8; bytes];
            batch.append(10, Some(key.as_bytes()), Some(value.as_slice()), &[]);
            append(&partition, batch.seal(Seal::default()).into(), AppendOrigin::Client);
        }
        let (keys, _) = load::<KeyShard>(&partition).unwrap();
        assert_eq!(keys, BTreeSet::from(["a", "b", "c"].map(Bytes::from)));
        assert!(keys.iter().all(Bytes::is_unique), "two batches were read into one buffer");
    }

    #[test]
    fn log_70_load_during_compaction_sees_the_tombstone() {
        let disk = FaultyFileSystem::new(MemoryFileSystem::shared());
        let settings =
            [("cleanup.policy", "compact"), ("segment.ms", "1"), ("delete.retention.ms", "0")];
        let manager = leader_on(&disk, &settings);
        let partition = manager.partition("t", 0).unwrap();
        // Each batch gets its own segment.
        let write = |partition: &Partition, timestamp, key: &str, value: Option<&[u8]>| {
            let mut batch = BatchBuilder::new(Vec::new());
            batch.append(timestamp, Some(key.as_bytes()), value, &[]);
            append(partition, batch.seal(Seal::default()).into(), AppendOrigin::Client);
        };
        write(&partition, 10, "deleted", Some(b"value"));
        write(&partition, 20, "deleted", None);
        write(&partition, 30, "kept", Some(b"value"));
        during_next_read(&disk, move || {
            for timestamp in [40, 50, 60] {
                write(&manager.partition("t", 0).unwrap(), timestamp, "later", Some(&[0; 1_000]));
                manager.clean_logs();
            }
        });
        let (keys, _) = load::<KeyShard>(&partition).unwrap();
        assert_eq!(keys, BTreeSet::from([Bytes::from("kept")]));
    }
}
