//! [`CoordinatorShard`]: the logic of one internal topic, and [`ShardContext`]: what its operations can read and do.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;

use bytes::Bytes;
use milena_protocol::{DecodeError, EncodeError, ErrorCode};
use tokio::time::Instant;

use super::operation_key::OperationKey;
use super::responder::Responder;
use super::timers::Timers;
use super::transactional_write::TransactionalWrite;
use crate::cluster_state::ClusterState;

/// A record of an internal topic.
pub(crate) trait CoordinatorRecord: Debug + Sized + Send + 'static {
    /// The key and value in Kafka's format.
    fn encode(&self) -> Result<EncodedRecord, EncodeError>;

    /// Reads a record; a tombstone has no value. Returns None for a record type that this version does not know.
    ///
    /// `key` and `value` are slices of a large buffer. Copy what you keep, or the whole buffer stays in
    /// memory.
    fn decode(key: Bytes, value: Option<Bytes>) -> Result<Option<Self>, DecodeError>;
}

/// A record's bytes.
#[derive(Debug)]
pub(crate) struct EncodedRecord {
    pub(crate) key: Vec<u8>,
    /// None for a tombstone.
    pub(crate) value: Option<Vec<u8>>,
}

/// The logic of one internal topic.
pub(crate) trait CoordinatorShard: Sized + Send + 'static {
    /// The internal topic.
    const TOPIC: &'static str;
    /// Whether [`on_topics_deleted`](Self::on_topics_deleted) runs. The metadata cache can notify only one type of shard.
    const WATCHES_TOPICS: bool = false;

    type Record: CoordinatorRecord;
    /// The state that the log gives. It is the same for every leader of the partition.
    type State: Default + Send;
    /// State that is not in the log, such as waiting requests and sessions. It may contain changes whose write was refused, so
    /// operations must check `State` first.
    type Transient: Default + Send;
    /// Identifies a timer.
    type Timer: Ord + Clone + Debug + Send;
    type Config: Debug + Send + Sync;

    /// Applies a record that is in the log to the state.
    fn replay(state: &mut Self::State, record: Self::Record);

    /// Applies a record of an open transaction. Only shards that write in transactions have any.
    fn replay_pending(_state: &mut Self::State, _producer_id: i64, _record: Self::Record) {}

    /// Applies the end of a transaction.
    fn replay_marker(_state: &mut Self::State, _producer_id: i64, _commit: bool) {}

    /// Runs when the log has been read to its end.
    fn on_loaded(context: &mut ShardContext<'_, Self>);

    fn on_timer(context: &mut ShardContext<'_, Self>, timer: Self::Timer);

    /// Runs when topics may have been deleted, or deleted and created again.
    fn on_topics_deleted(_context: &mut ShardContext<'_, Self>) {}
}

/// The clock, the cluster and the configuration during a turn.
pub(super) struct Environment<S: CoordinatorShard> {
    pub(super) now: Instant,
    pub(super) now_ms: i64,
    pub(super) coordinator_epoch: i32,
    pub(super) cluster: Arc<ClusterState>,
    pub(super) racks: Arc<BTreeMap<i32, String>>,
    pub(super) config: Arc<S::Config>,
}

/// What an operation can read and do. It cannot change `state`: only [`CoordinatorShard::replay`] does.
pub(crate) struct ShardContext<'a, S: CoordinatorShard> {
    pub(crate) now: Instant,
    /// The time of day in milliseconds.
    pub(crate) now_ms: i64,
    /// The leader epoch in which this broker became the coordinator.
    pub(crate) coordinator_epoch: i32,
    /// The topics that exist, from the registry. The metadata cache cannot be used: it is empty after a
    /// start.
    pub(crate) cluster: &'a Arc<ClusterState>,
    /// The racks by broker id.
    pub(crate) racks: &'a BTreeMap<i32, String>,
    pub(crate) config: &'a S::Config,
    pub(crate) state: &'a S::State,
    pub(crate) transient: &'a mut S::Transient,
    pub(super) timers: &'a mut Timers<S::Timer>,
    pub(super) blocking_work: &'a mut Vec<BlockingWork<S>>,
    pub(super) output: &'a mut Output<S>,
}

/// Sends an answer, or the given error instead.
pub(super) type Answer = Box<dyn FnOnce(Result<(), ErrorCode>) + Send>;
/// Runs an operation.
pub(super) type RunOperation<S> = Box<dyn FnOnce(&mut ShardContext<'_, S>) + Send>;
/// Runs after the operation's records were written or refused.
pub(super) type AfterWrite<S> = Box<dyn FnOnce(&mut ShardContext<'_, S>, Result<(), ErrorCode>) + Send>;
/// Runs on a blocking thread, and returns the operation that handles its result.
pub(super) type BlockingWork<S> = Box<dyn FnOnce() -> Operation<S> + Send>;

/// An operation in the queue.
pub(in crate::coordinator) struct Operation<S: CoordinatorShard> {
    pub(super) key: OperationKey,
    pub(super) run: RunOperation<S>,
}

/// The records, answers and follow-up work of an operation.
pub(super) struct Output<S: CoordinatorShard> {
    pub(super) records: Vec<S::Record>,
    pub(super) may_split: bool,
    pub(super) transaction: Option<TransactionalWrite>,
    pub(super) answers: Vec<Answer>,
    pub(super) after_write: Vec<AfterWrite<S>>,
}

impl<S: CoordinatorShard> Default for Output<S> {
    fn default() -> Self {
        Self {
            records: Vec::new(),
            may_split: false,
            transaction: None,
            answers: Vec::new(),
            after_write: Vec::new(),
        }
    }
}

impl<S: CoordinatorShard> ShardContext<'_, S> {
    /// Writes a record. All records of an operation are one batch, so that a crash leaves all of them or none.
    pub(crate) fn write(&mut self, record: S::Record) {
        self.output.records.push(record);
    }

    /// Makes the operation's write a part of a producer's transaction.
    pub(crate) fn write_for_transaction(&mut self, write: TransactionalWrite) {
        self.output.transaction = Some(write);
    }

    /// Allows several batches when the records do not fit into one.
    pub(crate) fn allow_several_batches(&mut self) {
        self.output.may_split = true;
    }

    /// Sends an answer when all records that the operation has read or written are replicated. If the write is refused, its
    /// error is sent instead.
    pub(crate) fn answer<T: Send + 'static>(&mut self, to: Responder<T>, answer: Result<T, ErrorCode>) {
        self.output.answers.push(Box::new(move |replicated| to.send(replicated.and(answer))));
    }

    /// Runs `then` after the operation's records were written and applied to the state, or refused. `then` must not write
    /// records.
    pub(crate) fn after_write(
        &mut self,
        then: impl FnOnce(&mut ShardContext<'_, S>, Result<(), ErrorCode>) + Send + 'static,
    ) {
        self.output.after_write.push(Box::new(then));
    }

    /// Runs `work` on a blocking thread after this turn, also if the write is refused. Then queues `then` as an operation with `key`.
    pub(crate) fn run_aside<R: Send + 'static>(
        &mut self,
        key: OperationKey,
        work: impl FnOnce() -> R + Send + 'static,
        then: impl FnOnce(&mut ShardContext<'_, S>, R) + Send + 'static,
    ) {
        self.blocking_work.push(Box::new(move || {
            let result = work();
            Operation { key, run: Box::new(move |context| then(context, result)) }
        }));
    }

    /// Sets a timer, or moves it.
    pub(crate) fn set_timer(&mut self, timer: S::Timer, at: Instant) {
        self.timers.set(timer, at);
    }
}
