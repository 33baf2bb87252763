//! [`ControllerChannelManager`]: a queue and a connection for each live broker.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::{Arc, Weak};
use std::time::Duration;

use foldhash::HashMap;
use milena_protocol::ErrorCode;
use milena_protocol::messages::LeaderAndIsrResponse;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::AbortHandle;
use tokio::time::sleep;

use super::wire::{
    LEADER_AND_ISR_VERSION, STOP_REPLICA_VERSION, UPDATE_METADATA_VERSION, leader_and_isr_request,
    stop_replica_request, update_metadata_request,
};
use super::{ControlBody, ControlRequest, RequestId};
use crate::control_plane::registry::RegisteredBroker;
use crate::metadata_cache::BrokerEndpoint;
use crate::network::{BrokerConnector, InterBrokerConnection, ResponseTimeout};
use crate::replica_manager::LeaderAndIsr;
use crate::tasks::{BoxFuture, TaskGate};

/// Pause before another attempt to reach a broker.
const RETRY_BACKOFF: Duration = Duration::from_millis(20);

/// Receives the brokers' responses (Kafka: `ControllerEventManager`). A channel waits for the
/// returned future before it sends its next request.
pub(super) trait ControllerEvents: Debug + Send + Sync {
    /// Called when a broker has handled a request of the controller with this epoch. `failed` has
    /// the partitions whose log it cannot use.
    fn response_received(
        self: Arc<Self>,
        controller_epoch: i32,
        id: RequestId,
        failed: Vec<(Arc<str>, i32)>,
    ) -> BoxFuture<'static, ()>;

    /// Called when a broker knows a newer controller than the one with this epoch.
    fn later_controller_found(self: Arc<Self>, controller_epoch: i32) -> BoxFuture<'static, ()>;
}

/// The connections of a controller (Kafka: `ControllerChannelManager`). Each broker gets its
/// requests one by one, in order. A request is repeated until the broker responds or dies. The
/// broker rejects requests that arrive out of order ([`ControlFence`](super::ControlFence)).
#[derive(Debug)]
pub(super) struct ControllerChannelManager {
    listener: String,
    events: Weak<dyn ControllerEvents>,
    gate: TaskGate,
    connector: BrokerConnector,
    channels: BTreeMap<i32, BrokerChannel>,
}

/// The queue of requests for one broker. It needs no size limit, because it is dropped when the
/// broker's session ends, and holds only the requests for the events of that session.
#[derive(Debug)]
struct BrokerChannel {
    broker_epoch: i64,
    queue: UnboundedSender<ControlRequest>,
    task: AbortHandle,
}

impl Drop for BrokerChannel {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl ControllerChannelManager {
    pub(super) fn new(
        listener: String,
        events: Weak<dyn ControllerEvents>,
        gate: TaskGate,
        connector: BrokerConnector,
    ) -> Self {
        Self { listener, events, gate, connector, channels: BTreeMap::new() }
    }

    /// Opens channels to new brokers, and closes those to dead ones.
    pub(super) fn brokers_changed(&mut self, brokers: &BTreeMap<i32, RegisteredBroker>) {
        self.channels.retain(|id, channel| {
            brokers.get(id).is_some_and(|broker| broker.epoch == channel.broker_epoch)
        });

        for (id, broker) in brokers {
            if self.channels.contains_key(id) {
                continue;
            }
            let Some(endpoint) = broker.info.endpoint(&self.listener).cloned() else {
                tracing::error!(
                    broker = id,
                    listener = self.listener,
                    "the broker has no inter-broker listener: it will not receive LeaderAndIsr or \
                     UpdateMetadata requests"
                );
                continue;
            };

            let (queue, inbox) = unbounded_channel();
            let events = Weak::clone(&self.events);
            let broker_epoch = broker.epoch;
            let connector = self.connector.clone();
            let task =
                RequestSendTask { events, connector, broker: *id, endpoint, connection: None };
            let task = self.gate.spawn(task.run(inbox)).abort_handle();
            self.channels.insert(*id, BrokerChannel { broker_epoch, queue, task });
        }
    }

    pub(super) fn send(&self, request: ControlRequest) {
        if let Some(channel) = self.channels.get(&request.broker) {
            // The send fails if the task has ended, because there is a newer controller or a newer
            // registration of the broker.
            let _ended = channel.queue.send(request);
        }
    }
}

/// Sends requests to one broker (Kafka: `RequestSendThread`).
struct RequestSendTask {
    events: Weak<dyn ControllerEvents>,
    connector: BrokerConnector,
    broker: i32,
    endpoint: BrokerEndpoint,
    connection: Option<InterBrokerConnection>,
}

/// Whether the request must not be repeated after this error: there is a newer controller, the
/// broker has registered again, or it has handled a later request. All other errors are retried,
/// because later requests contain only later changes, so the broker would never get these.
fn is_final(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::STALE_CONTROLLER_EPOCH
            | ErrorCode::STALE_BROKER_EPOCH
            | ErrorCode::INVALID_UPDATE_VERSION
    )
}

/// The partitions whose log cannot be used, or the error code of the whole request.
type ControlResult = Result<Vec<(Arc<str>, i32)>, ErrorCode>;

impl RequestSendTask {
    async fn run(mut self, mut inbox: UnboundedReceiver<ControlRequest>) {
        let mut response_timeout = ResponseTimeout::new();
        while let Some(request) = inbox.recv().await {
            let outcome = self.send_until_answered(&request, &mut response_timeout).await;

            let Some(events) = self.events.upgrade() else { return };
            let controller_epoch = request.stamp.controller_epoch;
            match outcome {
                Ok(failed) => events.response_received(controller_epoch, request.id, failed).await,
                Err(ErrorCode::STALE_CONTROLLER_EPOCH) => {
                    events.later_controller_found(controller_epoch).await;
                    return;
                }
                // Usually the broker has registered again. When the registry reports its new epoch,
                // `brokers_changed` opens a new channel.
                Err(error) => {
                    tracing::info!(
                        broker = request.broker,
                        %error,
                        "a broker rejected a control request"
                    );
                    return;
                }
            }
        }
    }

    /// Repeats a request, each time on a new connection, until the broker accepts it or rejects it
    /// with a final error.
    async fn send_until_answered(
        &mut self,
        request: &ControlRequest,
        response_timeout: &mut ResponseTimeout,
    ) -> ControlResult {
        loop {
            match response_timeout.wait_for(self.exchange(request)).await {
                Some(Ok(Err(error))) if !is_final(error) => tracing::info!(
                    broker = request.broker,
                    %error,
                    "a broker rejected a control request: trying again"
                ),
                Some(Ok(outcome)) => return outcome,
                Some(Err(error)) => tracing::debug!(
                    broker = request.broker,
                    %error,
                    "cannot send a control request: trying again"
                ),
                None => tracing::debug!(
                    broker = request.broker,
                    "no response to a control request: trying again"
                ),
            }

            self.connection = None;
            sleep(RETRY_BACKOFF).await;
        }
    }

    async fn exchange(&mut self, request: &ControlRequest) -> std::io::Result<ControlResult> {
        let connection = match self.connection.take() {
            Some(connection) => connection,
            None => {
                let BrokerEndpoint { host, port, .. } = &self.endpoint;
                self.connector.connect(self.broker, host, *port).await?
            }
        };
        let connection = self.connection.insert(connection);

        let (error, failed) = match &request.body {
            ControlBody::LeaderAndIsr(body) => {
                let message = leader_and_isr_request(request, body);
                let response = connection.call(LEADER_AND_ISR_VERSION, &message).await?;
                (response.error_code, failed_partitions(body, &response))
            }
            ControlBody::StopReplica(body) => {
                let message = stop_replica_request(request, body);
                (connection.call(STOP_REPLICA_VERSION, &message).await?.error_code, Vec::new())
            }
            ControlBody::UpdateMetadata(update) => {
                let message = update_metadata_request(request, update);
                (connection.call(UPDATE_METADATA_VERSION, &message).await?.error_code, Vec::new())
            }
        };

        Ok(if error.is_ok() { Ok(failed) } else { Err(error) })
    }
}

/// The partitions whose log cannot be used.
fn failed_partitions(
    request: &LeaderAndIsr,
    response: &LeaderAndIsrResponse,
) -> Vec<(Arc<str>, i32)> {
    let names: HashMap<_, _> = request.topics.iter().map(|topic| (topic.id, &topic.name)).collect();

    let mut failed = Vec::new();
    for topic in &response.topics {
        let Some(name) = names.get(&topic.topic_id) else { continue };
        for partition in &topic.partition_errors {
            if partition.error_code == ErrorCode::KAFKA_STORAGE_ERROR {
                failed.push((Arc::clone(name), partition.partition_index));
            }
        }
    }

    failed
}
