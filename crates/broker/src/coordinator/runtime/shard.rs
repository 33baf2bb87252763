//! [`CoordinatorShard`]: the logic of one internal topic, and [`ShardContext`]: what its operations
//! can read and do.
//!
//! [`Responder`] sends the response to a request, and [`PendingResponse`] receives it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use milena_protocol::ErrorCode;
use milena_protocol::records::EndTransactionMarker;
use milena_storage::TransactionCheck;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::record_format::CoordinatorRecord;
use crate::cluster_state::ClusterState;
use crate::network::PeerLog;

/// The logic of one internal topic.
pub(crate) trait CoordinatorShard: Sized + Send + 'static {
    /// The internal topic.
    const TOPIC: &'static str;
    /// Whether [`on_topics_deleted`](Self::on_topics_deleted) runs. The metadata cache can notify
    /// only one type of shard.
    const WATCHES_TOPICS: bool = false;

    type Record: CoordinatorRecord;
    /// The state that the log gives. It is the same for every leader of the partition.
    type State: Default + Send;
    /// State that is not in the log, such as waiting requests and sessions. It is not rolled back
    /// when a write is refused, so operations must check `State` first.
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

    /// Runs when topics may have been deleted, or deleted and recreated.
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

/// What an operation can read and do. It cannot change `state`: only [`CoordinatorShard::replay`]
/// does.
pub(crate) struct ShardContext<'a, S: CoordinatorShard> {
    pub(crate) now: Instant,
    /// The time of day in milliseconds.
    pub(crate) now_ms: i64,
    /// The leader epoch in which this broker became the coordinator.
    pub(crate) coordinator_epoch: i32,
    /// The topics that exist, from the registry. The metadata cache cannot be used: it is empty
    /// after a start.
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

/// Sends a response, or the given error instead.
pub(super) type SendResponse = Box<dyn FnOnce(Result<(), ErrorCode>) + Send>;
/// Runs an operation.
pub(super) type RunOperation<S> = Box<dyn FnOnce(&mut ShardContext<'_, S>) + Send>;
/// Runs after the operation's records were written or refused.
pub(super) type AfterWrite<S> =
    Box<dyn FnOnce(&mut ShardContext<'_, S>, Result<(), ErrorCode>) + Send>;
/// Runs on a blocking thread, and returns the operation that handles its result.
pub(super) type BlockingWork<S> = Box<dyn FnOnce() -> Operation<S> + Send>;

/// An operation in the queue.
pub(in crate::coordinator) struct Operation<S: CoordinatorShard> {
    pub(super) key: OperationKey,
    pub(super) run: RunOperation<S>,
}

/// The records, responses and follow-up work of an operation.
pub(super) struct Output<S: CoordinatorShard> {
    pub(super) records: Vec<S::Record>,
    pub(super) may_split: bool,
    pub(super) transaction: Option<TransactionalWrite>,
    pub(super) responses: Vec<SendResponse>,
    pub(super) after_write: Vec<AfterWrite<S>>,
}

impl<S: CoordinatorShard> Default for Output<S> {
    fn default() -> Self {
        Self {
            records: Vec::new(),
            may_split: false,
            transaction: None,
            responses: Vec::new(),
            after_write: Vec::new(),
        }
    }
}

impl<S: CoordinatorShard> ShardContext<'_, S> {
    /// Writes a record. All records of an operation are one batch, so that a crash leaves all of
    /// them or none.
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

    /// Sends a response when all records that the operation has read or written are replicated. If
    /// the write is refused, its error is sent instead.
    pub(crate) fn respond<T: Send + 'static>(
        &mut self,
        to: Responder<T>,
        response: Result<T, ErrorCode>,
    ) {
        self.output.responses.push(Box::new(move |replicated| to.send(replicated.and(response))));
    }

    /// Runs `then` after the operation's records were written and applied to the state, or refused.
    /// `then` must not write records.
    pub(crate) fn after_write(
        &mut self,
        then: impl FnOnce(&mut ShardContext<'_, S>, Result<(), ErrorCode>) + Send + 'static,
    ) {
        self.output.after_write.push(Box::new(then));
    }

    /// Runs `work` on a blocking thread after this turn, even if the write is refused. Then queues
    /// `then` as an operation with `key`.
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

/// The group id or transactional id of an operation.
///
/// Operations of one turn read the same state. If an earlier operation of the turn writes records
/// for the same key, this one may have to wait for the next turn. Otherwise a commit of an old
/// member could be written after the new generation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum OperationKey {
    /// Changes state that other operations on the key read.
    Exclusive(String),
    /// Changes only state that does not affect other operations on the key, such as offsets.
    Shared(String),
    /// May read and change the state of all keys.
    All,
}

impl OperationKey {
    pub(crate) fn id(&self) -> Option<&str> {
        match self {
            Self::Exclusive(id) | Self::Shared(id) => Some(id),
            Self::All => None,
        }
    }

    /// Whether an operation must wait for the next turn because an operation with the key `written`
    /// has records in this one.
    pub(super) fn conflicts_with(&self, written: &Self) -> bool {
        match (self, written) {
            (Self::Shared(_), Self::Shared(_)) => false,
            (
                Self::Exclusive(own) | Self::Shared(own),
                Self::Exclusive(other) | Self::Shared(other),
            ) => own == other,
            (Self::All, _) | (_, Self::All) => true,
        }
    }
}

/// Sends the response to a request. Dropping it answers with NOT_COORDINATOR.
#[derive(Debug)]
pub(crate) struct Responder<T>(oneshot::Sender<Result<T, ErrorCode>>);

impl<T> Responder<T> {
    pub(crate) fn new() -> (Self, PendingResponse<T>) {
        let (sender, receiver) = oneshot::channel();
        (Self(sender), PendingResponse(receiver))
    }

    /// Whether the receiver is gone, because the connection is closed.
    pub(crate) fn is_closed(&self) -> bool {
        self.0.is_closed()
    }

    pub(super) fn send(self, response: Result<T, ErrorCode>) {
        // The receiver is gone when the connection has closed.
        let _gone = self.0.send(response);
    }
}

/// Receives the response to a request.
#[derive(Debug)]
pub(crate) struct PendingResponse<T>(oneshot::Receiver<Result<T, ErrorCode>>);

impl<T> PendingResponse<T> {
    /// The response to a request that was not passed to the coordinator.
    pub(crate) fn failed(error: ErrorCode) -> Self {
        let (responder, response) = Responder::new();
        responder.send(Err(error));
        response
    }

    /// Waits for the response.
    ///
    /// # Errors
    /// The coordinator's error code. It is NOT_COORDINATOR if this broker has lost the role while
    /// the request waited.
    pub(crate) async fn receive(self) -> Result<T, ErrorCode> {
        // The shard was dropped, and the responder with it.
        self.0.await.unwrap_or(Err(ErrorCode::NOT_COORDINATOR))
    }

    /// Returns the response if there is one; does not wait.
    #[cfg(test)]
    pub(crate) fn try_receive(&mut self) -> Option<Result<T, ErrorCode>> {
        match self.0.try_recv() {
            Ok(response) => Some(response),
            Err(oneshot::error::TryRecvError::Closed) => Some(Err(ErrorCode::NOT_COORDINATOR)),
            Err(oneshot::error::TryRecvError::Empty) => None,
        }
    }
}

/// One instance of a producer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ProducerInstance {
    pub(crate) id: i64,
    pub(crate) epoch: i16,
}

impl ProducerInstance {
    /// The value for no producer in requests and records.
    pub(crate) const NONE: Self = Self::new(-1, -1);

    pub(crate) const fn new(id: i64, epoch: i16) -> Self {
        Self { id, epoch }
    }
}

/// The end of a transaction, for each of its partitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TxnMarker {
    pub(crate) producer: ProducerInstance,
    pub(crate) end: EndTransactionMarker,
    /// Whether the epoch is higher than that of the transaction's batches (transaction version 2).
    pub(crate) bumps_epoch: bool,
}

impl TxnMarker {
    pub(crate) fn to_batch(self, now_ms: i64) -> Bytes {
        self.end.to_batch(now_ms, self.producer.id, self.producer.epoch, Vec::new()).into()
    }

    pub(crate) fn check(self) -> Option<TransactionCheck> {
        self.bumps_epoch.then_some(TransactionCheck::MarkerBumpsEpoch)
    }
}

/// What an operation writes for a transaction. It is never appended together with the records of
/// other operations, because the log may refuse it for an outdated epoch.
#[derive(Debug, Clone, Copy)]
pub(crate) enum TransactionalWrite {
    /// The records of the operation, which take effect with a commit marker.
    Records(ProducerInstance, Option<TransactionCheck>),
    Marker(TxnMarker),
}

impl TransactionalWrite {
    pub(super) fn check(self) -> Option<TransactionCheck> {
        match self {
            Self::Records(_, check) => check,
            Self::Marker(marker) => marker.check(),
        }
    }
}

/// The timers of a shard, in the order of their deadlines.
#[derive(Debug)]
pub(super) struct Timers<T> {
    by_time: BTreeSet<(Instant, T)>,
    deadlines: BTreeMap<T, Instant>,
}

impl<T> Default for Timers<T> {
    fn default() -> Self {
        Self { by_time: BTreeSet::new(), deadlines: BTreeMap::new() }
    }
}

impl<T: Ord + Clone> Timers<T> {
    /// Sets a timer, or moves it.
    pub(super) fn set(&mut self, timer: T, at: Instant) {
        match self.deadlines.insert(timer.clone(), at) {
            Some(before) if before == at => return,
            Some(before) => {
                self.by_time.remove(&(before, timer.clone()));
            }
            None => {}
        }
        self.by_time.insert((at, timer));
    }

    /// When the next timer is due.
    pub(super) fn next(&self) -> Option<Instant> {
        self.by_time.first().map(|(at, _)| *at)
    }

    /// Removes and returns the next timer if it is due.
    pub(super) fn take_due(&mut self, now: Instant) -> Option<T> {
        let (at, _) = self.by_time.first()?;
        if *at > now {
            return None;
        }

        let (_, timer) = self.by_time.pop_first()?;
        self.deadlines.remove(&timer);
        Some(timer)
    }
}

/// The length to which an id is truncated in a warning. A client chooses the id, and can send up to
/// 32 KB.
const MAX_ID_BYTES: usize = 256;

/// Warns that a group or a transactional id was refused for lack of memory. One rate limit covers
/// all brokers in the process, because their warnings go to the same output.
pub(crate) fn warn_of_full_memory(id: &str, limit: usize, message: &str) {
    static WARNINGS: LazyLock<PeerLog> = LazyLock::new(PeerLog::new);
    if let Some(suppressed) = WARNINGS.admit(Instant::now()) {
        tracing::warn!(
            id = &id[..id.floor_char_boundary(MAX_ID_BYTES)],
            limit,
            suppressed,
            "{message}"
        );
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn moved_timer_is_due_once_at_its_last_time() {
        let start = Instant::now();
        let second = Duration::from_secs(1);
        let mut timers = Timers::default();
        timers.set("a", start + second);
        timers.set("b", start + 2 * second);
        timers.set("a", start + 3 * second);
        assert_eq!(timers.next(), Some(start + 2 * second));
        assert_eq!(timers.take_due(start + second), None);
        let due: Vec<_> = std::iter::from_fn(|| timers.take_due(start + 3 * second)).collect();
        assert_eq!(due, ["b", "a"]);
        assert_eq!(timers.next(), None);
    }
}
