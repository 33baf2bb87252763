//! [`CoordinatorRuntime`]: starts and stops the tasks of an internal topic's partitions, and passes
//! operations to them.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use milena_protocol::ErrorCode;
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore, mpsc, watch};
use tokio::task::JoinHandle;

use super::partition_task::{LoadStatus, PartitionTask};
use super::shard::Operation;
use super::{
    CoordinatorShard, OperationKey, PendingResponse, Responder, RuntimeDeps, ShardContext,
};
use crate::replica_manager::Partition;

/// How many operations a partition's queue holds. When it is full, connections wait.
const QUEUED_OPERATIONS: usize = 1_024;
/// How many partitions are loaded at the same time.
const LOADED_AT_ONCE: usize = 2;
/// How many threads run blocking work of operations at the same time.
const WORK_THREADS: usize = 2;

/// The coordinators of an internal topic on this broker.
///
/// There is one task for each partition that this broker leads. Tasks are started and stopped after
/// each change of leadership, and also when a request finds its task missing or outdated.
pub(crate) struct CoordinatorRuntime<S: CoordinatorShard> {
    shards: Mutex<BTreeMap<i32, RunningShard<S>>>,
    deps: Arc<RuntimeDeps<S>>,
    loading: Arc<Semaphore>,
    work_threads: Arc<Semaphore>,
    is_stopped: AtomicBool,
}

/// The task of one partition. Dropping this ends the task.
struct RunningShard<S: CoordinatorShard> {
    led_since: i32,
    queue: mpsc::Sender<Operation<S>>,
    status: watch::Receiver<LoadStatus>,
    topics_deleted: Arc<Notify>,
    task: JoinHandle<()>,
}

impl<S: CoordinatorShard> Drop for RunningShard<S> {
    fn drop(&mut self) {
        // Waiting requests are answered with NOT_COORDINATOR.
        self.task.abort();
    }
}

impl<S: CoordinatorShard> fmt::Debug for CoordinatorRuntime<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CoordinatorRuntime").field("topic", &S::TOPIC).finish_non_exhaustive()
    }
}

impl<S: CoordinatorShard> CoordinatorRuntime<S> {
    pub(crate) fn new(deps: RuntimeDeps<S>) -> Self {
        Self {
            shards: Mutex::default(),
            deps: Arc::new(deps),
            loading: Arc::new(Semaphore::new(LOADED_AT_ONCE)),
            work_threads: Arc::new(Semaphore::new(WORK_THREADS)),
            is_stopped: AtomicBool::new(false),
        }
    }

    /// Returns the partition whose leader coordinates a group id or transactional id; None while
    /// the topic does not exist.
    pub(crate) fn partition_for(&self, id: &str) -> Option<i32> {
        let partitions = self.deps.metadata_cache.load().topic(S::TOPIC)?.partitions().len();

        // Kafka's `Utils.abs` maps the smallest number to 0.
        let hash = java_hash(id).checked_abs().unwrap_or(0);
        hash.checked_rem(i32::try_from(partitions).ok()?)
    }

    /// The leader epoch since which this broker coordinates a partition; None if it does not.
    pub(crate) fn coordinator_epoch(&self, partition: i32) -> Option<i32> {
        self.shards.lock().get(&partition).map(|shard| shard.led_since)
    }

    /// Starts and ends tasks when roles change. This future never completes; dropping it ends all
    /// tasks.
    pub(crate) async fn run(&self) {
        let _stop = StopOnDrop(self);
        let roles = self.deps.replica_manager.watch_roles(S::TOPIC);
        loop {
            self.update_tasks(&mut self.shards.lock());
            tokio::select! {
                biased;
                () = roles.notified() => {}
                () = self.deps.metadata_cache.wait_for_deleted_topic(), if S::WATCHES_TOPICS => {
                    self.shards.lock().values().for_each(|shard| shard.topics_deleted.notify_one());
                }
            }
        }
    }

    /// Waits until each partition that this broker leads now is loaded, or has failed to load.
    pub(crate) async fn wait_until_loaded(&self) {
        let statuses: Vec<_> = {
            let mut shards = self.shards.lock();
            self.update_tasks(&mut shards);
            shards.values().map(|shard| shard.status.clone()).collect()
        };

        for mut status in statuses {
            let _ended = status.wait_for(|status| *status != LoadStatus::Loading).await;
        }
    }

    /// Ends all tasks. Waiting requests are answered with NOT_COORDINATOR, so that clients look for
    /// the new coordinator at once.
    pub(crate) fn stop(&self) {
        self.is_stopped.store(true, Ordering::SeqCst);
        self.shards.lock().clear();
    }

    /// Queues an operation on a partition, and returns its pending response.
    ///
    /// The future waits only while the queue is full. To keep the requests of a connection in
    /// order, await it before handling the next request; the response can be awaited later.
    ///
    /// The response is NOT_COORDINATOR when this broker does not lead the partition, and
    /// COORDINATOR_LOAD_IN_PROGRESS at once while its log is read.
    pub(crate) async fn submit<T: Send + 'static>(
        &self,
        partition: i32,
        key: OperationKey,
        operation: impl FnOnce(&mut ShardContext<'_, S>, Responder<T>) + Send + 'static,
    ) -> PendingResponse<T> {
        let (responder, response) = Responder::new();
        match self.queue(partition) {
            Ok(queue) => {
                let run = Box::new(move |context: &mut ShardContext<'_, S>| {
                    operation(context, responder);
                });
                // If the task has ended, the responder is dropped, which responds with
                // NOT_COORDINATOR.
                let _ended = queue.send(Operation { key, run }).await;
            }
            Err(error) => responder.send(Err(error)),
        }
        response
    }

    /// Like [`submit`](Self::submit), on the partition of the key's id.
    pub(crate) async fn submit_by_key<T: Send + 'static>(
        &self,
        key: OperationKey,
        operation: impl FnOnce(&mut ShardContext<'_, S>, Responder<T>) + Send + 'static,
    ) -> PendingResponse<T> {
        match key.id().and_then(|id| self.partition_for(id)) {
            Some(partition) => self.submit(partition, key, operation).await,
            None => PendingResponse::failed(ErrorCode::NOT_COORDINATOR),
        }
    }

    /// Runs an operation on each partition that this broker coordinates, and joins the responses.
    pub(crate) async fn collect<T: Send + 'static>(
        &self,
        list: impl FnOnce(&mut ShardContext<'_, S>, Responder<Vec<T>>) + Clone + Send + 'static,
    ) -> Result<Vec<T>, ErrorCode> {
        let mut all = Vec::new();
        for partition in self.partitions() {
            match self.submit(partition, OperationKey::All, list.clone()).await.receive().await {
                Ok(listed) => all.extend(listed),
                // Another broker has just become the coordinator of this partition.
                Err(ErrorCode::NOT_COORDINATOR) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(all)
    }

    /// The partitions that this broker coordinates.
    fn partitions(&self) -> Vec<i32> {
        let mut shards = self.shards.lock();
        self.update_tasks(&mut shards);
        shards.keys().copied().collect()
    }

    fn queue(&self, number: i32) -> Result<mpsc::Sender<Operation<S>>, ErrorCode> {
        let not_coordinator = |_| ErrorCode::NOT_COORDINATOR;
        let partition =
            self.deps.replica_manager.partition(S::TOPIC, number).map_err(not_coordinator)?;
        let led_since = partition.leads_since().ok_or(ErrorCode::NOT_COORDINATOR)?;

        let mut shards = self.shards.lock();
        if shards.get(&number).is_none_or(|shard| shard.led_since != led_since) {
            self.update_tasks(&mut shards);
        }

        let shard = shards.get(&number).ok_or(ErrorCode::NOT_COORDINATOR)?;
        shard.status.borrow().check()?;
        Ok(shard.queue.clone())
    }

    /// Ends the tasks of partitions that this broker no longer leads, and starts missing ones.
    fn update_tasks(&self, shards: &mut BTreeMap<i32, RunningShard<S>>) {
        if self.is_stopped.load(Ordering::SeqCst) {
            return shards.clear();
        }

        let led: BTreeMap<i32, (Arc<Partition>, i32)> =
            self.deps.replica_manager.led_partitions(S::TOPIC).collect();
        shards.retain(|number, shard| {
            led.get(number).is_some_and(|(_, since)| *since == shard.led_since)
        });

        for (number, (partition, led_since)) in led {
            shards.entry(number).or_insert_with(|| self.start(partition, led_since));
        }
    }

    fn start(&self, partition: Arc<Partition>, led_since: i32) -> RunningShard<S> {
        let (queue, operations) = mpsc::channel(QUEUED_OPERATIONS);
        // An empty partition is loaded at once, so the first request need not be refused.
        let is_empty = partition.reader().log_start_offset() == partition.reader().log_end_offset();
        let (sender, status) =
            watch::channel(if is_empty { LoadStatus::Loaded } else { LoadStatus::Loading });

        let topics_deleted = Arc::new(Notify::new());
        let task = PartitionTask {
            partition,
            led_since,
            deps: Arc::clone(&self.deps),
            queue: operations,
            own_queue: queue.downgrade(),
            status: sender,
            loading: Arc::clone(&self.loading),
            work_threads: Arc::clone(&self.work_threads),
            topics_deleted: Arc::clone(&topics_deleted),
        };

        RunningShard {
            led_since,
            queue,
            status,
            topics_deleted,
            task: self.deps.gate.spawn(task.run()),
        }
    }
}

/// Ends all tasks when a broker is dropped without a shutdown, as if it was killed.
struct StopOnDrop<'a, S: CoordinatorShard>(&'a CoordinatorRuntime<S>);

impl<S: CoordinatorShard> Drop for StopOnDrop<'_, S> {
    fn drop(&mut self) {
        self.0.stop();
    }
}

/// `String.hashCode`.
fn java_hash(text: &str) -> i32 {
    text.encode_utf16()
        .fold(0, |hash: i32, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn coordinator_39_groups_hash_as_in_java() {
        assert_eq!(java_hash(""), 0);
        assert_eq!(java_hash("g"), 103);
        assert_eq!(java_hash("polygenelubricants"), i32::MIN);
        assert_eq!(java_hash("Größe 🐙"), 240_247_819);
    }
}
