//! The tasks that replicate: one for each leader that this broker fetches from, and one that sends
//! AlterPartition to the controller.
//!
//! They only move messages. The state machines of [`crate::replica_manager::replica`] decide what
//! to request, and what a response means.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::messages::alter_partition_request::{BrokerState, PartitionData, TopicData};
use milena_protocol::messages::fetch_response::EpochEndOffset;
use milena_protocol::messages::{AlterPartitionRequest, AlterPartitionResponse};
use milena_protocol::{ErrorCode, Uuid};
use milena_storage::TopicPartition;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::AbortHandle;
use tokio::time::sleep;

use super::replication_queues::{AlterPartitionItem, FetchCommand, ReplicationQueues};
use super::{Partition, ReplicaManager, error_code};
use crate::metadata_cache::MetadataCache;
use crate::network::{BrokerConnector, InterBrokerConnection, ResponseTimeout};
use crate::replica_manager::replica::{
    AlterPartitionResult, FetcherConfig, FetcherRequest, FollowedPartition, FollowerAppend,
    FollowerLogs, LogEnd, ReplicaFetcher,
};
use crate::tasks::{TaskGate, blocking};

/// The pause after a failed request to the controller. A fetcher that has nothing to fetch and no
/// backoff to wait for also sleeps this long.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);
/// Interval of the check for a new controller while an AlterPartition waits for its response.
const CONTROLLER_CHECK_INTERVAL: Duration = Duration::from_millis(100);
const FETCH_VERSION: i16 = 18;
const LIST_OFFSETS_VERSION: i16 = 8;
const ALTER_PARTITION_VERSION: i16 = 3;

/// The dependencies of the replication tasks.
#[derive(Debug, Clone)]
pub(crate) struct ReplicationDeps {
    pub(crate) replica_manager: Arc<ReplicaManager>,
    pub(crate) metadata_cache: Arc<MetadataCache>,
    /// The listener for requests between brokers (`inter.broker.listener.name`).
    pub(crate) listener: String,
    pub(crate) gate: TaskGate,
    pub(crate) connector: BrokerConnector,
}

/// Handles of the tasks. They end on drop.
#[derive(Debug)]
pub(crate) struct Replication {
    tasks: [AbortHandle; 2],
}

impl Replication {
    /// Starts the tasks. Call it only once for each [`ReplicaManager`]: the first call takes its
    /// queues, so the tasks of a later call would get no work.
    pub(crate) fn start(deps: ReplicationDeps) -> Self {
        let inbox = deps.replica_manager.take_inbox().unwrap_or_else(|| ReplicationQueues::new().1);
        let fetchers = ReplicaFetcherManager {
            deps: deps.clone(),
            tasks: BTreeMap::new(),
            leaders: HashMap::new(),
        };

        let gate = deps.gate.clone();
        let fetch = gate.spawn(fetchers.run(inbox.fetch));
        let isr = gate.spawn(AlterPartitionManager { deps, controller: None }.run(inbox.isr));
        Self { tasks: [fetch.abort_handle(), isr.abort_handle()] }
    }
}

impl Drop for Replication {
    fn drop(&mut self) {
        for task in &self.tasks {
            task.abort();
        }
    }
}

/// Starts one fetcher task for each leader, and passes it the partitions to follow (Kafka:
/// `ReplicaFetcherManager`).
struct ReplicaFetcherManager {
    deps: ReplicationDeps,
    tasks: BTreeMap<i32, FetcherHandle>,
    /// The leader of each followed partition.
    leaders: HashMap<TopicPartition, i32>,
}

struct FetcherHandle {
    commands: UnboundedSender<FetchCommand>,
    partitions: usize,
    task: AbortHandle,
}

impl Drop for FetcherHandle {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl ReplicaFetcherManager {
    async fn run(mut self, mut inbox: UnboundedReceiver<FetchCommand>) {
        while let Some(command) = inbox.recv().await {
            match command {
                FetchCommand::Unfollow(name) => self.unfollow(name),
                FetchCommand::Follow { leader, partition } => {
                    if self.leaders.get(&partition.name).is_some_and(|current| *current != leader) {
                        self.unfollow(partition.name.clone());
                    }
                    self.follow(leader, partition);
                }
            }
        }
    }

    fn follow(&mut self, leader: i32, partition: FollowedPartition) {
        let deps = &self.deps;
        let handle = self.tasks.entry(leader).or_insert_with(|| {
            let (commands, inbox) = unbounded_channel();
            let task =
                deps.gate.spawn(FetcherTask::new(leader, deps.clone()).run(inbox)).abort_handle();
            FetcherHandle { commands, partitions: 0, task }
        });

        if self.leaders.insert(partition.name.clone(), leader).is_none() {
            handle.partitions += 1;
        }
        let _ended = handle.commands.send(FetchCommand::Follow { leader, partition });
    }

    fn unfollow(&mut self, name: TopicPartition) {
        let Some(leader) = self.leaders.remove(&name) else { return };
        let Some(handle) = self.tasks.get_mut(&leader) else { return };

        handle.partitions -= 1;
        if handle.partitions == 0 {
            self.tasks.remove(&leader);
        } else {
            let _ended = handle.commands.send(FetchCommand::Unfollow(name));
        }
    }
}

/// Fetches from one leader (Kafka: `ReplicaFetcherThread`).
struct FetcherTask {
    leader: i32,
    deps: ReplicationDeps,
    fetcher: ReplicaFetcher,
    connection: Option<InterBrokerConnection>,
    response_timeout: ResponseTimeout,
}

enum FetcherResponse {
    Fetch(milena_protocol::messages::FetchResponse),
    ListOffsets(milena_protocol::messages::ListOffsetsResponse),
}

impl FetcherTask {
    fn new(leader: i32, deps: ReplicationDeps) -> Self {
        let manager = &deps.replica_manager;
        let config = FetcherConfig::new(manager.node_id, manager.broker_epoch());
        Self {
            leader,
            deps,
            fetcher: ReplicaFetcher::new(config),
            connection: None,
            response_timeout: ResponseTimeout::new(),
        }
    }

    async fn run(mut self, mut commands: UnboundedReceiver<FetchCommand>) {
        loop {
            while let Ok(command) = commands.try_recv() {
                self.apply_command(command);
            }

            let manager = &self.deps.replica_manager;
            let now = manager.now();
            self.fetcher.set_broker_epoch(manager.broker_epoch());
            let mut logs = LocalLogs(manager);
            let Some(request) = self.fetcher.poll_request(&mut logs, now) else {
                let due = self.fetcher.next_timeout().map(|due| due.saturating_sub(now));
                tokio::select! {
                    biased;
                    command = commands.recv() => match command {
                        Some(command) => self.apply_command(command),
                        None => return,
                    },
                    () = sleep(due.unwrap_or(RETRY_BACKOFF)) => {}
                }
                continue;
            };

            let exchange = exchange(&mut self.connection, &self.deps, self.leader, request);
            let exchange = await_response(self.leader, &mut self.response_timeout, exchange);
            tokio::select! {
                biased;
                response = exchange => self = match self.apply_response(response).await {
                    Some(task) => task,
                    None => return,
                },
                command = commands.recv() => {
                    // The leader may hold this fetch until it has new records, and a new partition
                    // must not wait for that. Cancel the fetch by closing its connection.
                    self.connection = None;
                    self.fetcher.handle_cancelled();
                    match command {
                        Some(command) => self.apply_command(command),
                        None => return,
                    }
                }
            }
        }
    }

    fn apply_command(&mut self, command: FetchCommand) {
        match command {
            FetchCommand::Follow { partition, .. } => self.fetcher.add_partition(partition),
            FetchCommand::Unfollow(name) => self.fetcher.remove_partition(&name),
        }
    }

    /// Applies a response, on a blocking thread unless it is a short copy into the page cache.
    async fn apply_response(mut self, response: Option<FetcherResponse>) -> Option<Self> {
        if response.is_none() {
            self.connection = None;
        }

        if response.as_ref().is_some_and(|response| self.may_wait(response)) {
            let handled = blocking(move || {
                self.handle(response);
                self
            });
            return handled.await.ok();
        }

        let disk_writes = self.deps.replica_manager.disk_writes.clone();
        disk_writes.measure(|| self.handle(response));
        Some(self)
    }

    /// Whether applying the response may wait for the disk or for the lock of a log.
    fn may_wait(&self, response: &FetcherResponse) -> bool {
        // ListOffsets may lead to a truncation.
        let FetcherResponse::Fetch(response) = response else { return true };
        let manager = &self.deps.replica_manager;
        let now_ms = manager.clock.now_ms();
        if !manager.disk_writes.is_fast() {
            return true;
        }

        for topic in &response.responses {
            let Some(name) = self.fetcher.topic_name(topic.topic_id) else { continue };
            for data in &topic.partitions {
                // A truncation reads the producers' state from the log again.
                if data.diverging_epoch.end_offset >= 0 {
                    return true;
                }

                let partition = manager.partition_of(name, topic.topic_id, data.partition_index);
                let records = data.records.as_deref().unwrap_or_default();
                if partition
                    .is_ok_and(|partition| partition.follower_append_may_wait(records, now_ms))
                {
                    return true;
                }
            }
        }

        false
    }

    fn handle(&mut self, response: Option<FetcherResponse>) {
        let now = self.deps.replica_manager.now();
        let mut logs = LocalLogs(&self.deps.replica_manager);
        match response {
            Some(FetcherResponse::Fetch(response)) => {
                self.fetcher.handle_fetch_response(response, &mut logs, now);
            }
            Some(FetcherResponse::ListOffsets(response)) => {
                self.fetcher.handle_list_offsets_response(response, &mut logs, now);
            }
            None => self.fetcher.handle_disconnect(now),
        }
    }
}

/// Sends a request to the leader and returns the response.
async fn exchange(
    connection: &mut Option<InterBrokerConnection>,
    deps: &ReplicationDeps,
    leader: i32,
    request: FetcherRequest,
) -> std::io::Result<FetcherResponse> {
    let connection = connect(connection, deps, leader).await?;
    match request {
        FetcherRequest::Fetch(request) => {
            connection.call(FETCH_VERSION, &request).await.map(FetcherResponse::Fetch)
        }
        FetcherRequest::ListOffsets(request) => {
            connection.call(LIST_OFFSETS_VERSION, &request).await.map(FetcherResponse::ListOffsets)
        }
    }
}

/// Waits for the leader's response; `None` after a timeout or an error.
async fn await_response(
    leader: i32,
    response_timeout: &mut ResponseTimeout,
    exchange: impl Future<Output = std::io::Result<FetcherResponse>>,
) -> Option<FetcherResponse> {
    let Some(result) = response_timeout.wait_for(exchange).await else {
        tracing::debug!(
            leader,
            "no response from the leader in time: connecting and fetching again"
        );
        return None;
    };

    match result {
        Ok(response) => Some(response),
        Err(error) => {
            tracing::debug!(leader, %error, "cannot fetch from the leader: trying again");
            None
        }
    }
}

/// Returns the connection to a broker. Opens it if there is none.
async fn connect<'a>(
    connection: &'a mut Option<InterBrokerConnection>,
    deps: &ReplicationDeps,
    broker: i32,
) -> std::io::Result<&'a mut InterBrokerConnection> {
    let made = match connection.take() {
        Some(connection) => connection,
        None => {
            let endpoint = {
                let snapshot = deps.metadata_cache.load();
                snapshot.broker(broker).and_then(|broker| broker.endpoint(&deps.listener)).cloned()
            };
            let Some(endpoint) = endpoint else {
                let reason =
                    format!("no endpoint known for broker {broker} on listener {}", deps.listener);
                return Err(std::io::Error::new(std::io::ErrorKind::NotFound, reason));
            };
            deps.connector.connect(broker, &endpoint.host, endpoint.port).await?
        }
    };
    Ok(connection.insert(made))
}

/// Sends ISR changes to the controller (Kafka: `AlterPartitionManager`).
struct AlterPartitionManager {
    deps: ReplicationDeps,
    /// The id of the controller, and the open connection to it.
    controller: Option<(i32, InterBrokerConnection)>,
}

impl AlterPartitionManager {
    async fn run(mut self, mut inbox: UnboundedReceiver<AlterPartitionItem>) {
        let mut response_timeout = ResponseTimeout::new();
        while let Some(first) = inbox.recv().await {
            let mut changes = vec![first];
            while let Ok(change) = inbox.try_recv() {
                changes.push(change);
            }
            changes.retain(|change| self.is_pending(change));
            if changes.is_empty() {
                continue;
            }

            let exchange = self.send_until_controller_changes(&changes);
            let response = match response_timeout.wait_for(exchange).await {
                Some(Ok(response)) => response,
                Some(Err(error)) => {
                    tracing::debug!(
                        %error,
                        "cannot send AlterPartition to the controller: trying again"
                    );
                    failed(ErrorCode::NETWORK_EXCEPTION)
                }
                None => failed(ErrorCode::REQUEST_TIMED_OUT),
            };

            if !response.error_code.is_ok() {
                self.controller = None;
            }
            let must_retry = self.apply_response(changes, &response);
            if must_retry {
                sleep(RETRY_BACKOFF).await;
            }
        }
    }

    fn is_pending(&self, change: &AlterPartitionItem) -> bool {
        let name = &change.partition;
        let partition =
            self.deps.replica_manager.partition_of(&name.topic, change.topic_id, name.partition);
        partition.is_ok_and(|partition| partition.is_pending(&change.request))
    }

    /// Sends AlterPartition. Stops waiting when another broker becomes controller: the old one may
    /// be dead, and until a response comes, no partition of this broker can change its ISR.
    async fn send_until_controller_changes(
        &mut self,
        changes: &[AlterPartitionItem],
    ) -> std::io::Result<AlterPartitionResponse> {
        let cache = self.deps.metadata_cache.clone();
        let current_controller = move || {
            let snapshot = cache.load();
            (snapshot.controller_id(), snapshot.controller_epoch())
        };
        let controller_at_start = current_controller();
        let replaced = async {
            while current_controller() == controller_at_start {
                sleep(CONTROLLER_CHECK_INTERVAL).await;
            }
        };

        tokio::select! {
            biased;
            response = self.send(changes) => response,
            () = replaced => Ok(failed(ErrorCode::NOT_CONTROLLER)),
        }
    }

    async fn send(
        &mut self,
        changes: &[AlterPartitionItem],
    ) -> std::io::Result<AlterPartitionResponse> {
        let Some(id) = self.deps.metadata_cache.load().controller_id() else {
            return Ok(failed(ErrorCode::NOT_CONTROLLER));
        };

        let mut connection = match self.controller.take() {
            Some((connected_to, connection)) if connected_to == id => Some(connection),
            _ => None,
        };

        let request = self.request(changes);
        let response =
            connect(&mut connection, &self.deps, id).await?.call(ALTER_PARTITION_VERSION, &request);
        let response = response.await?;
        self.controller = connection.map(|connection| (id, connection));
        Ok(response)
    }

    fn request(&self, changes: &[AlterPartitionItem]) -> AlterPartitionRequest {
        let mut topics: BTreeMap<Uuid, Vec<PartitionData>> = BTreeMap::new();
        for change in changes {
            let isr = change.request.isr.iter();
            topics.entry(change.topic_id).or_default().push(PartitionData {
                partition_index: change.partition.partition,
                leader_epoch: change.request.leader_epoch,
                new_isr_with_epochs: isr
                    .map(|(broker_id, broker_epoch)| BrokerState {
                        broker_id: *broker_id,
                        broker_epoch: *broker_epoch,
                    })
                    .collect(),
                partition_epoch: change.request.partition_epoch,
                ..Default::default()
            });
        }

        let topics = topics
            .into_iter()
            .map(|(topic_id, partitions)| TopicData { topic_id, partitions })
            .collect();
        let manager = &self.deps.replica_manager;
        AlterPartitionRequest {
            broker_id: manager.node_id,
            broker_epoch: manager.broker_epoch(),
            topics,
        }
    }

    /// Passes the results to the partitions. Returns whether a change must be sent again.
    fn apply_response(
        &self,
        changes: Vec<AlterPartitionItem>,
        response: &AlterPartitionResponse,
    ) -> bool {
        let now = self.deps.replica_manager.now();
        let mut retry = false;
        let mut responses = HashMap::new();
        for topic in &response.topics {
            for partition in &topic.partitions {
                responses.insert((topic.topic_id, partition.partition_index), partition);
            }
        }

        for change in changes {
            let name = &change.partition;
            let partition = self.deps.replica_manager.partition_of(
                &name.topic,
                change.topic_id,
                name.partition,
            );
            let Ok(partition) = partition else { continue };

            let result = match responses.get(&(change.topic_id, name.partition)) {
                _ if !response.error_code.is_ok() => {
                    AlterPartitionResult::Failed(response.error_code)
                }
                None => AlterPartitionResult::Failed(ErrorCode::UNKNOWN_SERVER_ERROR),
                Some(response) if response.error_code.is_ok() => AlterPartitionResult::Altered {
                    leader_epoch: response.leader_epoch,
                    partition_epoch: response.partition_epoch,
                    isr: response.isr.clone(),
                },
                Some(response) => AlterPartitionResult::Failed(response.error_code),
            };

            tracing::debug!(partition = %name, ?result, "response to AlterPartition");
            retry |= matches!(result, AlterPartitionResult::Failed(_));
            partition.handle_alter_partition_response(&change.request, result, now);
        }

        retry
    }
}

fn failed(error_code: ErrorCode) -> AlterPartitionResponse {
    AlterPartitionResponse { error_code, ..Default::default() }
}

/// Gives a [`ReplicaFetcher`] access to the logs of a [`ReplicaManager`].
pub(super) struct LocalLogs<'a>(pub(super) &'a ReplicaManager);

impl LocalLogs<'_> {
    /// The partition, unless its topic was deleted and recreated since.
    fn partition(&self, followed: &FollowedPartition) -> Result<Arc<Partition>, ErrorCode> {
        let name = &followed.name;
        self.0.partition_of(&name.topic, followed.topic_id, name.partition)
    }

    /// Truncates a log, then its entries in the checkpoint files. Otherwise the files could mark
    /// offsets as deleted or compacted that new records use now.
    fn run_truncation(
        &self,
        followed: &FollowedPartition,
        truncate: impl FnOnce(&Partition) -> Result<(), ErrorCode>,
    ) -> Result<(), ErrorCode> {
        let partition = self.partition(followed)?;
        let before = partition.log().log().lock().checkpointed_offsets();
        truncate(&partition)?;
        self.0
            .logs
            .checkpoint_truncation(partition.log(), before)
            .map_err(|error| error_code(&error))
    }
}

impl FollowerLogs for LocalLogs<'_> {
    fn log_end(&mut self, followed: &FollowedPartition) -> Result<LogEnd, ErrorCode> {
        Ok(self.partition(followed)?.log_end())
    }

    fn append(
        &mut self,
        followed: &FollowedPartition,
        append: FollowerAppend,
    ) -> Result<(), ErrorCode> {
        let now_ms = self.0.clock.now_ms();
        let partition = self.partition(followed)?;

        // Only a throttled partition that is catching up counts against the quota.
        let is_behind = partition.reader().log_end_offset() < append.high_watermark;
        if is_behind && self.0.follower_quota.available(&followed.name, || self.0.now()).is_some() {
            self.0.follower_quota.record(append.records.len());
        }

        partition.append_as_follower(followed.leader_epoch, append, now_ms)
    }

    fn is_over_quota(&mut self, followed: &FollowedPartition) -> bool {
        self.0.follower_quota.available(&followed.name, || self.0.now()) == Some(0)
    }

    fn truncate(
        &mut self,
        followed: &FollowedPartition,
        end: &EpochEndOffset,
    ) -> Result<(), ErrorCode> {
        let now_ms = self.0.clock.now_ms();
        self.run_truncation(followed, |partition| {
            partition.truncate(followed.leader_epoch, end, now_ms)
        })
    }

    fn truncate_to(&mut self, followed: &FollowedPartition, offset: i64) -> Result<(), ErrorCode> {
        let now_ms = self.0.clock.now_ms();
        self.run_truncation(followed, |partition| {
            partition.truncate_to(followed.leader_epoch, offset, now_ms)
        })
    }

    fn truncate_fully_and_start_at(
        &mut self,
        followed: &FollowedPartition,
        offset: i64,
    ) -> Result<(), ErrorCode> {
        let now_ms = self.0.clock.now_ms();
        self.run_truncation(followed, |partition| {
            partition.truncate_fully_and_start_at(followed.leader_epoch, offset, now_ms)
        })
    }
}
