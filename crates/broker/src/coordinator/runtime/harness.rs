//! [`ShardHarness`]: runs a shard in tests without a broker. The log is a vector.
//!
//! After every turn it checks that a replay of the log gives the same state, before and after
//! compaction.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::ErrorCode;
use milena_protocol::records::{BatchBuilder, Record, RecordBatches, Seal};
use tokio::time::Instant;

use super::partition_task::Loading;
use super::shard::{Environment, Operation};
use super::turn::{Decision, DeferredResponses, LoadedShard};
use super::{CoordinatorShard, OperationKey, PendingResponse, Responder, ShardContext};
use crate::cluster_state::ClusterState;
use crate::metadata_cache::SHARE_STATE_TOPIC;

const MAX_BATCH_BYTES: usize = 1 << 20;
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// The state is compared with the log after each of this many first writes. Later it is compared
/// only once per this many writes, because each comparison replays the whole log.
const EACH_COMPARED: usize = 100;

/// A shard, its log and its time.
pub(in crate::coordinator) struct ShardHarness<S: CoordinatorShard> {
    shard: LoadedShard<S>,
    responses: DeferredResponses,
    /// Each turn's batches.
    pub(in crate::coordinator) log: Vec<Bytes>,
    /// The state that a replay of the log gives.
    replayed: Loading<S>,
    log_end: i64,
    coordinator_epoch: i32,
    pub(in crate::coordinator) now: Instant,
    pub(in crate::coordinator) now_ms: i64,
    pub(in crate::coordinator) cluster: ClusterState,
    /// The copy of `cluster` that the shard sees. As in the registry, it is replaced only when it
    /// changes.
    shared_cluster: Arc<ClusterState>,
    pub(in crate::coordinator) racks: BTreeMap<i32, String>,
    pub(in crate::coordinator) config: S::Config,
    /// The error for each write, if writes are to fail.
    pub(in crate::coordinator) refuses_with: Option<ErrorCode>,
    /// Whether a stalled follower stops the high watermark.
    pub(in crate::coordinator) is_stalled: bool,
}

impl<S> ShardHarness<S>
where
    S: CoordinatorShard,
    S::State: PartialEq + Debug,
    S::Config: Clone,
{
    pub(in crate::coordinator) fn new(cluster: ClusterState, config: S::Config) -> Self {
        let mut harness = Self {
            shard: LoadedShard::new(S::State::default(), MAX_BATCH_BYTES),
            responses: DeferredResponses::new(0),
            log: Vec::new(),
            replayed: Loading::default(),
            log_end: 0,
            coordinator_epoch: -1,
            now: Instant::now(),
            now_ms: 1_767_225_600_000,
            shared_cluster: Arc::new(cluster.clone()),
            cluster,
            racks: BTreeMap::new(),
            config,
            refuses_with: None,
            is_stalled: false,
        };
        harness.change_leader();
        harness
    }

    pub(in crate::coordinator) fn state(&self) -> &S::State {
        &self.shard.state
    }

    /// Simulates a change of the leader: loads the log again. Waiting requests are answered with
    /// NOT_COORDINATOR.
    pub(in crate::coordinator) fn change_leader(&mut self) {
        self.coordinator_epoch += 1;
        let state = self.compacted(false);
        assert_eq!(state, self.replayed.state);
        let without_tombstones = true;
        assert_eq!(state, self.compacted(without_tombstones), "without tombstones");

        self.shard = LoadedShard::new(state, MAX_BATCH_BYTES);
        self.responses = DeferredResponses::new(self.log_end);
        self.run_alone(OperationKey::All, S::on_loaded);
        self.run_timers();
    }

    /// Notifies the shard that topics were deleted from `cluster`.
    pub(in crate::coordinator) fn delete_topics(&mut self) {
        self.run_alone(OperationKey::All, S::on_topics_deleted);
        self.run_timers();
    }

    /// Runs an operation in a turn of its own.
    pub(in crate::coordinator) fn submit<T: Send + 'static>(
        &mut self,
        key: OperationKey,
        operation: impl FnOnce(&mut ShardContext<'_, S>, Responder<T>) + Send + 'static,
    ) -> PendingResponse<T> {
        let (operation, response) = Self::operation(key, operation);
        self.run(vec![operation]);
        response
    }

    /// Creates an operation for [`run`](Self::run), and its pending response.
    pub(in crate::coordinator) fn operation<T: Send + 'static>(
        key: OperationKey,
        operation: impl FnOnce(&mut ShardContext<'_, S>, Responder<T>) + Send + 'static,
    ) -> (Operation<S>, PendingResponse<T>) {
        let (responder, response) = Responder::new();
        let run = Box::new(move |context: &mut ShardContext<'_, S>| operation(context, responder));
        (Operation { key, run }, response)
    }

    /// Runs operations that were queued together; returns how many turns they took.
    pub(in crate::coordinator) fn run(&mut self, operations: Vec<Operation<S>>) -> usize {
        let mut queue = VecDeque::from(operations);
        let mut turns = 0;
        while !queue.is_empty() {
            let environment = self.environment();
            let turn = self.shard.run(&mut queue, &environment);
            self.write(turn);
            queue.extend(self.shard.blocking_work.drain(..).map(|work| work()));
            turns += 1;
        }

        self.run_timers();
        turns
    }

    /// Advances the time, and runs the timers that become due.
    pub(in crate::coordinator) fn advance(&mut self, by: Duration) {
        let end = self.now + by;
        while let Some(next) = self.next_deadline().filter(|next| *next <= end) {
            self.set_now(next.max(self.now));
            self.responses.expire(self.now);
            self.run_timers();
        }
        self.set_now(end);
    }

    /// Ends a stall: all replicas have the whole log.
    pub(in crate::coordinator) fn replicate(&mut self) {
        self.is_stalled = false;
        self.responses.advance_high_watermark(self.log_end);
    }

    /// Returns all records of the log.
    pub(in crate::coordinator) fn records(&self) -> Vec<Record> {
        let batches = self.log.iter().flat_map(|batches| RecordBatches::new(batches.clone()));
        batches
            .flat_map(|batch| batch.unwrap().records(MAX_BATCH_BYTES).unwrap())
            .map(Result::unwrap)
            .collect()
    }

    fn next_deadline(&self) -> Option<Instant> {
        self.shard.next_timer().into_iter().chain(self.responses.next_deadline()).min()
    }

    fn set_now(&mut self, now: Instant) {
        self.now_ms += i64::try_from((now - self.now).as_millis()).unwrap();
        self.now = now;
    }

    fn environment(&mut self) -> Environment<S> {
        if *self.shared_cluster != self.cluster {
            self.shared_cluster = Arc::new(self.cluster.clone());
        }

        let cluster = Arc::clone(&self.shared_cluster);
        let config = Arc::new(self.config.clone());
        Environment {
            now: self.now,
            now_ms: self.now_ms,
            coordinator_epoch: self.coordinator_epoch,
            cluster,
            racks: Arc::new(self.racks.clone()),
            config,
        }
    }

    fn run_alone(&mut self, key: OperationKey, run: impl FnOnce(&mut ShardContext<'_, S>)) {
        let environment = self.environment();
        let decision = self.shard.decide(key, run, &environment);
        self.write(vec![decision]);
    }

    fn run_timers(&mut self) {
        let environment = self.environment();
        while let Some(decision) = self.shard.run_timer(&environment) {
            self.write(vec![decision]);
        }
    }

    fn write(&mut self, turn: Vec<Decision<S>>) {
        let writes_before = self.log.len();
        let environment = self.environment();

        for decision in turn {
            let key = decision.key.clone();
            let outcome = match (&decision.batches, self.refuses_with) {
                (Err(error), _) => Err(*error),
                (Ok(batches), _) if batches.is_empty() => Ok(()),
                (Ok(_), Some(error)) => Err(error),
                (Ok(batches), None) => {
                    self.append(batches.clone());
                    self.responses.add_records(&key, self.log_end);
                    Ok(())
                }
            };

            if !self.is_stalled {
                self.responses.advance_high_watermark(self.log_end);
            }
            let responses = self.shard.complete(decision, outcome, &environment);
            self.responses.add(&key, self.now + WRITE_TIMEOUT, responses);
        }

        let writes = self.log.len();
        let is_compared = writes <= EACH_COMPARED || writes.is_multiple_of(EACH_COMPARED);
        if writes > writes_before && is_compared {
            assert_eq!(self.shard.state, self.replayed.state);
            assert_eq!(self.shard.state, self.compacted(false));
        } else if self.refuses_with.is_some() {
            assert_eq!(self.shard.state, self.replayed.state);
        }
    }

    fn append(&mut self, batches: Bytes) {
        for batch in RecordBatches::new(batches.clone()) {
            let batch = batch.unwrap();
            self.log_end += i64::from(batch.header().record_count);
            self.replayed.replay(&batch).unwrap();
        }
        self.log.push(batches);
    }

    /// Returns the state that a compacted log gives, with or without its tombstones. Transactions
    /// and share state are not compacted.
    fn compacted(&self, without_tombstones: bool) -> S::State {
        let mut loading = Loading::<S>::default();
        let batches = || self.log.iter().cloned().flat_map(RecordBatches::new).map(Result::unwrap);
        if S::TOPIC == SHARE_STATE_TOPIC || batches().any(|batch| batch.header().has_producer_id())
        {
            batches().for_each(|batch| loading.replay(&batch).unwrap());
            return loading.state;
        }

        let mut last = BTreeMap::new();
        for (index, record) in self.records().into_iter().enumerate() {
            last.insert(record.key.unwrap(), (index, record.value));
        }
        let mut records: Vec<_> = last.into_iter().collect();
        records.sort_by_key(|(_, (index, _))| *index);

        let mut batch = BatchBuilder::new(Vec::new());
        for (key, (_, value)) in records {
            if value.is_some() || !without_tombstones {
                batch.append(self.now_ms, Some(&key), value.as_deref(), &[]);
            }
        }

        if !batch.is_empty() {
            let batch =
                RecordBatches::new(batch.seal(Seal::default()).into()).next().unwrap().unwrap();
            loading.replay(&batch).unwrap();
        }
        loading.state
    }
}
