//! [`Controller`]: the interface of a broker to its controller. Contains the active controller, if
//! this broker is elected.

use std::fmt;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use milena_protocol::{ErrorCode, Uuid};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::channel_manager::{ControllerChannelManager, ControllerEvents};
use super::{
    ConfigChange, ControlRequest, ControllerConfig, ControllerEngine, ControllerError, CreateTopic,
    CreatedTopic, Effect, ElectionKind, IsrChange, RequestId, TopicSelector,
};
use crate::cluster_state::PartitionRegistration;
use crate::configs::DynamicSettings;
use crate::control_plane::registry::{
    ClusterRegistry, ClusterRegistryError, ControllerInfo, RegistryError, RegistryView,
};
use crate::network::BrokerConnector;
use crate::tasks::{BoxFuture, TaskGate, blocking};

/// Pause before a failed timer task, such as the leader rebalance, runs again.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// A topic that gets more partitions.
#[derive(Debug, Clone)]
pub(crate) struct CreatePartitions {
    pub(crate) name: String,
    pub(crate) count: i32,
    pub(crate) assignments: Option<Vec<Vec<i32>>>,
}

/// A standalone broker, as its own controller sees it: requests are function calls.
pub(crate) trait LocalBroker: fmt::Debug + Send + Sync {
    /// The latest broker epoch. Does not block.
    fn broker_epoch(&self) -> i64;

    /// Handles a request. Returns the partitions whose log cannot be used. Blocking.
    fn handle(&self, request: &ControlRequest) -> Result<Vec<(Arc<str>, i32)>, ErrorCode>;
}

/// How the controller sends requests to brokers.
#[derive(Debug, Clone)]
pub(crate) enum ControlTransport {
    /// To this broker only. It handles each request before the controller continues.
    Local(Arc<dyn LocalBroker>),
    /// Over the network, to each broker's inter-broker listener.
    Wire(TaskGate, BrokerConnector),
}

/// The access of one broker to the controller role. Each broker has one, elected or not.
///
/// While this broker is the active controller, each method is one transaction: the engine decides,
/// the state is saved, and the requests to the brokers are queued. This runs on a blocking thread,
/// because it syncs files, and it is completed even if the caller drops the future. On other
/// brokers, the methods return NOT_CONTROLLER.
#[derive(Debug)]
pub(crate) struct Controller {
    config: ControllerConfig,
    /// `min.insync.replicas` as configured when this broker started. A dynamic setting overrides
    /// it.
    min_insync_replicas: i32,
    registry: Arc<ClusterRegistry>,
    delivery: ControlTransport,
    /// Locked while the state is saved.
    active: Mutex<Option<ActiveController>>,
    is_active: Arc<AtomicBool>,
    /// Wakes waiting requests after each event of the active controller, and when it resigns. This
    /// is not a watch channel, because that wakes its waiters in random order, and a simulation
    /// could not be repeated.
    events: Arc<Notify>,
    /// Start of the engine's time.
    started: Instant,
    own: Weak<Self>,
}

#[derive(Debug)]
struct ActiveController {
    info: ControllerInfo,
    engine: ControllerEngine,
    channels: Option<ControllerChannelManager>,
    _is_active: IsActive,
}

/// Sets `Controller::is_active` until it is dropped, and then wakes the waiting requests. A former
/// controller gets no further responses from the brokers, so a CreateTopics would otherwise wait
/// for its whole timeout.
#[derive(Debug)]
struct IsActive {
    flag: Arc<AtomicBool>,
    events: Arc<Notify>,
}

impl IsActive {
    fn new(controller: &Controller) -> Self {
        controller.is_active.store(true, Ordering::Release);
        Self { flag: Arc::clone(&controller.is_active), events: Arc::clone(&controller.events) }
    }
}

impl Drop for IsActive {
    fn drop(&mut self) {
        self.flag.store(false, Ordering::Release);
        self.events.notify_waiters();
    }
}

impl Controller {
    pub(crate) fn new(
        config: ControllerConfig,
        min_insync_replicas: i32,
        registry: Arc<ClusterRegistry>,
        delivery: ControlTransport,
    ) -> Arc<Self> {
        Arc::new_cyclic(|own| Self {
            config,
            min_insync_replicas,
            registry,
            delivery,
            active: Mutex::new(None),
            is_active: Arc::default(),
            events: Arc::default(),
            started: Instant::now(),
            own: own.clone(),
        })
    }

    /// Applies a new state of the registry. Starts an election if there is no controller. Blocking.
    pub(crate) fn apply_registry_view(&self, view: &RegistryView, broker_epoch: i64) {
        self.apply_view(self.active.lock(), view, broker_epoch);
    }

    /// Like [`apply_registry_view`](Self::apply_registry_view), but reads the current view itself,
    /// under the controller's lock. A view that was read earlier could be from before this broker's
    /// election, and would make it resign.
    pub(crate) fn check_registry(&self, broker_epoch: i64) {
        let active = self.active.lock();
        let view = self.registry.watch().borrow().clone();
        self.apply_view(active, &view, broker_epoch);
    }

    fn apply_view(
        &self,
        mut active: MutexGuard<'_, Option<ActiveController>>,
        view: &RegistryView,
        broker_epoch: i64,
    ) {
        let node_id = self.config.node_id;
        let is_replaced =
            active.as_ref().is_some_and(|active| Some(active.info) != view.controller);
        if is_replaced {
            tracing::info!(broker = node_id, "this broker is no longer the controller");
            *active = None;
        }

        let is_registered =
            view.brokers.get(&node_id).is_some_and(|broker| broker.epoch == broker_epoch);
        if view.controller.is_none() && is_registered {
            *active = self.run_for_election(broker_epoch);
        }

        let Some(controller) = active.as_mut() else { return };
        if let Some(channels) = &mut controller.channels {
            channels.brokers_changed(&view.brokers);
        }

        let info = controller.info;
        if let Err(error) = self.transaction(active, |engine| engine.handle_brokers(&view.brokers))
        {
            tracing::error!(
                %error,
                "the controller cannot save the list of live brokers: it resigns"
            );
            self.resign_if_active(info);
        }
    }

    /// Asks the registry to make this broker the controller. Returns `None` if it refuses.
    fn run_for_election(&self, broker_epoch: i64) -> Option<ActiveController> {
        let node_id = self.config.node_id;
        let (info, state) = match self.registry.elect(node_id, broker_epoch) {
            Ok(elected) => elected,
            // Another broker was elected, or the session of this one has timed out. The registry
            // will report it.
            Err(error) => {
                tracing::debug!(broker = node_id, %error, "not elected");
                return None;
            }
        };

        tracing::info!(broker = node_id, epoch = info.epoch, "this broker is the controller");
        let engine = ControllerEngine::elected(self.config.clone(), state);
        let _is_active = IsActive::new(self);
        Some(ActiveController { info, engine, channels: self.channels(), _is_active })
    }

    /// Ends the active controller as if its process had died. It sends no further request, even if
    /// a caller is still waiting for one of its operations.
    #[cfg(any(test, feature = "simulation"))]
    pub(crate) fn kill(&self) {
        *self.active.lock() = None;
    }

    fn channels(&self) -> Option<ControllerChannelManager> {
        match &self.delivery {
            ControlTransport::Local(_) => None,
            ControlTransport::Wire(gate, connector) => Some(ControllerChannelManager::new(
                self.config.inter_broker_listener.clone(),
                self.own.clone(),
                gate.clone(),
                connector.clone(),
            )),
        }
    }

    /// Runs the timeouts of the engine while this broker is the active controller. Never returns.
    pub(crate) async fn run_timeouts(self: Arc<Self>) {
        loop {
            // Subscribe before reading the timeout, so that no event in between is missed.
            let event = self.events.notified();
            let controller = self.clone();
            let read_state = move || {
                controller.active.lock().as_ref().map(|active| active.engine.next_timeout())
            };
            let Ok(next) = blocking(read_state).await else { return };

            let due = match next {
                // This broker is not the controller, so only an event can change anything.
                None => None,
                // The controller was just elected. Run `handle_time` at once, which schedules the
                // first timeout.
                Some(None) => Some(self.started),
                // If the time overflows, the timeout never fires.
                Some(Some(due)) => self.started.checked_add(due),
            };
            let due = async {
                match due {
                    Some(due) => sleep_until(due).await,
                    None => std::future::pending().await,
                }
            };

            tokio::select! {
                biased;
                () = due => {
                    self.wait_until_reachable().await;
                    let now = self.started.elapsed();
                    if let Err(error) = self.run(move |engine| engine.handle_time(now)).await {
                        tracing::debug!(%error, "cannot run the leader rebalance: trying again");
                        sleep(RETRY_BACKOFF).await;
                    }
                }
                () = event => {}
            }
        }
    }

    async fn handle_response(
        self: Arc<Self>,
        epoch: i32,
        id: RequestId,
        failed: Vec<(Arc<str>, i32)>,
    ) {
        let handle = move |engine: &mut ControllerEngine| {
            if engine.controller_epoch() == epoch {
                engine.handle_response(id, &failed);
            }
        };
        if let Err(error) = self.run(handle).await {
            tracing::debug!(%error, "ignoring the response to a request of an earlier controller");
        }
    }

    pub(super) async fn resign_from(self: Arc<Self>, epoch: i32) {
        let done = blocking(move || {
            let info = self.active.lock().as_ref().map(|active| active.info);
            if let Some(info) = info
                && info.epoch == epoch
            {
                // A broker has reported a newer controller. Even if that is wrong, resigning does
                // no harm, because it starts a new election.
                self.resign_if_active(info);
            }
        });
        // An error means that the task was cancelled because the broker is stopping.
        let _cancelled = done.await;
    }

    /// Waits until the registry can be reached. Without it, a controller must not decide anything.
    async fn wait_until_reachable(&self) {
        if let ControlTransport::Wire(_, connector) = &self.delivery {
            connector.host.wait_until_reachable().await;
        }
    }

    /// Whether this is a single broker. It has no task that watches the registry, so code that
    /// changes the registry must call [`check_registry`](Self::check_registry).
    pub(crate) fn is_alone(&self) -> bool {
        matches!(self.delivery, ControlTransport::Local(_))
    }

    /// Whether this broker is the active controller. Does not block.
    pub(crate) fn is_active(&self) -> bool {
        self.is_active.load(Ordering::Acquire)
    }

    /// Locks the controller, as if it was busy. For tests.
    #[cfg(test)]
    pub(crate) fn busy(&self) -> impl Sized + '_ {
        self.active.lock()
    }

    /// Creates topics. Each one succeeds or fails on its own, unless the request has too many
    /// partitions. Waits up to `wait` until all brokers know the topics and all partitions have a
    /// leader.
    pub(crate) async fn create_topics(
        self: &Arc<Self>,
        topics: Vec<CreateTopic>,
        validate_only: bool,
        wait: Duration,
    ) -> Vec<Result<CreatedTopic, ControllerError>> {
        let count = topics.len();
        let names: Vec<String> = topics.iter().map(|topic| topic.name.clone()).collect();
        let handle = move |engine: &mut ControllerEngine| {
            engine.check_total_created(&topics)?;
            Ok(engine.batched(|engine| {
                topics
                    .into_iter()
                    .map(|topic| engine.handle_create_topic(topic, validate_only))
                    .collect()
            }))
        };

        let responses =
            self.run(handle).await.flatten().unwrap_or_else(|error| vec![Err(error); count]);
        self.wait_for_brokers(names, responses, validate_only, wait).await
    }

    /// Deletes topics. Each one succeeds or fails on its own. Waits up to `wait` until all brokers
    /// have deleted them.
    pub(crate) async fn delete_topics(
        self: &Arc<Self>,
        topics: Vec<TopicSelector>,
        wait: Duration,
    ) -> Vec<Result<(String, Uuid), ControllerError>> {
        let count = topics.len();
        let handle = move |engine: &mut ControllerEngine| {
            engine.batched(|engine| {
                topics.iter().map(|topic| engine.handle_delete_topic(topic)).collect()
            })
        };

        let responses: Vec<Result<(String, Uuid), _>> =
            self.run(handle).await.unwrap_or_else(|error| vec![Err(error); count]);
        let name = |response: &Result<(String, Uuid), _>| match response {
            Ok((name, _)) => name.clone(),
            Err(_) => String::new(),
        };

        let names = responses.iter().map(name).collect();
        let validate_only = false;
        self.wait_for_brokers(names, responses, validate_only, wait).await
    }

    /// Adds partitions to topics, and waits like [`create_topics`](Self::create_topics).
    pub(crate) async fn create_partitions(
        self: &Arc<Self>,
        topics: Vec<CreatePartitions>,
        validate_only: bool,
        wait: Duration,
    ) -> Vec<Result<(), ControllerError>> {
        let count = topics.len();
        let names: Vec<String> = topics.iter().map(|topic| topic.name.clone()).collect();
        let handle = move |engine: &mut ControllerEngine| {
            let wanted: Vec<_> =
                topics.iter().map(|topic| (topic.name.as_str(), topic.count)).collect();
            engine.check_total_added(&wanted)?;
            Ok(engine.batched(|engine| {
                let grow = |topic: CreatePartitions| {
                    let CreatePartitions { name, count, assignments } = topic;
                    engine.handle_create_partitions(&name, count, assignments, validate_only)
                };
                topics.into_iter().map(grow).collect()
            }))
        };

        let responses =
            self.run(handle).await.flatten().unwrap_or_else(|error| vec![Err(error); count]);
        self.wait_for_brokers(names, responses, validate_only, wait).await
    }

    /// Allocates a block of producer ids. Works on all brokers.
    pub(crate) async fn allocate_producer_ids(
        self: &Arc<Self>,
    ) -> Result<Range<i64>, ControllerError> {
        let registry = self.registry.clone();
        let done = blocking(move || registry.allocate_producer_ids()).await;
        done.map_err(|error| failed(&error))?.map_err(|error| failed(&error))
    }

    /// Changes settings in one transaction. Works on all brokers, and all of them use the new
    /// settings when this returns.
    pub(crate) async fn alter_settings<T: Send + 'static>(
        &self,
        alter: impl FnOnce(&mut DynamicSettings) -> T + Send + 'static,
    ) -> Result<T, ControllerError> {
        let registry = Arc::clone(&self.registry);
        let done = blocking(move || registry.alter_settings(alter)).await;
        done.map_err(|error| failed(&error))?.map_err(|error| failed(&error))
    }

    /// Applies changed dynamic broker settings. Each transaction begins by reading them, so an
    /// empty transaction is enough. Blocking.
    pub(crate) fn apply_broker_settings(&self) {
        if self.is_active()
            && let Err(error) = self.transaction(self.active.lock(), |_| ())
        {
            tracing::warn!(%error, "the controller applies the new settings with its next change");
        }
    }

    /// Changes the ISR of partitions that `broker` leads (AlterPartition).
    pub(crate) async fn alter_partition(
        self: &Arc<Self>,
        broker: i32,
        broker_epoch: i64,
        changes: Vec<IsrChange>,
    ) -> Result<Vec<Result<PartitionRegistration, ErrorCode>>, ControllerError> {
        self.run(move |engine| engine.handle_alter_partition(broker, broker_epoch, &changes))
            .await?
    }

    /// Moves the leaderships of a broker that is stopping. Returns the partitions that it still
    /// leads.
    pub(crate) async fn controlled_shutdown(
        self: &Arc<Self>,
        broker: i32,
        broker_epoch: i64,
    ) -> Result<Vec<(String, i32)>, ControllerError> {
        self.run(move |engine| engine.handle_controlled_shutdown(broker, broker_epoch)).await?
    }

    /// Removes a broker that is down from the cluster (UnregisterBroker).
    pub(crate) async fn unregister_broker(
        self: &Arc<Self>,
        broker: i32,
    ) -> Result<(), ControllerError> {
        self.run(move |engine| engine.handle_unregister_broker(broker)).await?
    }

    /// Elects leaders (ElectLeaders).
    pub(crate) async fn elect_leaders(
        self: &Arc<Self>,
        kind: ElectionKind,
        partitions: Option<Vec<(String, i32)>>,
    ) -> Result<Vec<((String, i32), Result<(), ControllerError>)>, ControllerError> {
        self.run(move |engine| engine.handle_elect_leaders(kind, partitions)).await
    }

    /// Moves partitions to their target replicas; a target of `None` cancels a reassignment. With
    /// `keeps_factor`, the number of replicas must not change.
    pub(crate) async fn alter_reassignments(
        self: &Arc<Self>,
        wanted: Vec<(String, i32, Option<Vec<i32>>)>,
        keeps_factor: bool,
    ) -> Result<Vec<Result<(), ControllerError>>, ControllerError> {
        self.run(move |engine| engine.handle_alter_reassignments(wanted, keeps_factor)).await
    }

    /// The partitions with a reassignment in progress.
    pub(crate) async fn reassignments(
        self: &Arc<Self>,
    ) -> Result<Vec<(String, i32, PartitionRegistration)>, ControllerError> {
        let list = |engine: &mut ControllerEngine| {
            let moving = engine.reassignments();
            moving.map(|(name, number, state)| (name.to_owned(), number, state.clone())).collect()
        };
        self.run(list).await
    }

    /// Changes topic settings. Each topic succeeds or fails on its own.
    pub(crate) async fn alter_configs(
        self: &Arc<Self>,
        topics: Vec<(String, Vec<ConfigChange>)>,
        validate_only: bool,
    ) -> Result<Vec<Result<(), ControllerError>>, ControllerError> {
        let alter = move |engine: &mut ControllerEngine| {
            engine.batched(|engine| {
                let one = |(topic, changes): (String, _)| {
                    engine.handle_incremental_alter_configs(&topic, changes, validate_only)
                };
                topics.into_iter().map(one).collect()
            })
        };
        self.run(alter).await
    }

    /// Runs `handle` as one transaction on a blocking thread.
    async fn run<T: Send + 'static>(
        self: &Arc<Self>,
        handle: impl FnOnce(&mut ControllerEngine) -> T + Send + 'static,
    ) -> Result<T, ControllerError> {
        let controller = self.clone();
        let done = blocking(move || {
            controller.become_controller_again();
            controller.transaction(controller.active.lock(), handle)
        });
        done.await.unwrap_or_else(|error| Err(failed(&error)))
    }

    /// Re-elects a standalone broker that had to resign because its state could not be saved.
    /// Without other brokers, no change of the registry would start an election.
    fn become_controller_again(&self) {
        if let ControlTransport::Local(broker) = &self.delivery
            && !self.is_active()
        {
            self.check_registry(broker.broker_epoch());
        }
    }

    /// Lets the engine decide, then saves the state and sends the requests. Blocking.
    fn transaction<T>(
        &self,
        mut active: MutexGuard<'_, Option<ActiveController>>,
        handle: impl FnOnce(&mut ControllerEngine) -> T,
    ) -> Result<T, ControllerError> {
        let Some(ActiveController { engine, .. }) = active.as_mut() else {
            return Err(not_controller());
        };

        let before = engine.clone();
        self.update_defaults(engine);
        let response = handle(engine);
        self.run_effects(active, before)?;
        Ok(response)
    }

    fn update_defaults(&self, engine: &mut ControllerEngine) {
        let dynamic = self
            .registry
            .configs()
            .for_broker(self.config.node_id)
            .broker_value("unclean.leader.election.enable");
        engine.set_unclean_default(dynamic.unwrap_or(self.config.unclean_leader_election));

        // Each broker may have its own default. The lowest one counts, because a leader with that
        // value can advance the high watermark with the fewest replicas, and the ELR must be
        // cleared then.
        let min_insync_replicas = engine.live.keys().chain([&self.config.node_id]).map(|id| {
            let dynamic =
                self.registry.configs().for_broker(*id).broker_value("min.insync.replicas");
            dynamic.unwrap_or(self.min_insync_replicas)
        });
        let lowest = min_insync_replicas.min().unwrap_or(self.min_insync_replicas);
        engine.set_default_min_insync_replicas(lowest);
    }

    /// Carries out the engine's pending effects. If the disk fails before any request was sent, the
    /// engine is rolled back to `before`. After any other failure to save, the controller resigns.
    fn run_effects(
        &self,
        mut active: MutexGuard<'_, Option<ActiveController>>,
        before: ControllerEngine,
    ) -> Result<(), ControllerError> {
        let Some(ActiveController { engine, channels, info, .. }) = active.as_mut() else {
            return Err(not_controller());
        };

        let info = *info;
        let mut saved = before.state().clone();
        let mut has_sent_request = false;

        while let Some(effect) = engine.poll_effect() {
            match effect {
                // The first write saved the engine's latest state, which includes the decisions
                // behind the later `Persist` effects.
                Effect::Persist if Arc::ptr_eq(&saved, engine.state()) => {}
                Effect::Persist => match self.registry.write(engine.state().clone()) {
                    Ok(()) => saved = engine.state().clone(),
                    Err(ClusterRegistryError::Disk(error)) if !has_sent_request => {
                        *engine = before;
                        return Err(failed(&error));
                    }
                    Err(error) => {
                        // The engine has decisions that are not saved. No broker may see them, so
                        // this controller ends.
                        *active = None;
                        return Err(self.resign(info, &error));
                    }
                },
                Effect::Send(request) => {
                    has_sent_request = true;
                    match (&self.delivery, &*channels) {
                        (_, Some(channels)) => channels.send(request),
                        (ControlTransport::Local(broker), _) => match broker.handle(&request) {
                            Ok(failed) => engine.handle_response(request.id, &failed),
                            Err(code) => tracing::error!(
                                %code,
                                "this broker rejected a request of its own controller"
                            ),
                        },
                        (ControlTransport::Wire(..), None) => {}
                    }
                }
            }
        }

        drop(active);
        self.events.notify_waiters();
        Ok(())
    }

    fn resign_if_active(&self, info: ControllerInfo) {
        let mut active = self.active.lock();
        if active.as_ref().is_some_and(|active| active.info == info) {
            *active = None;
            if let Err(error) = self.registry.resign(info) {
                tracing::debug!(%error, "another controller was elected already");
            }
        }
    }

    fn resign(&self, info: ControllerInfo, error: &ClusterRegistryError) -> ControllerError {
        tracing::warn!(%error, epoch = info.epoch, "the controller resigns");
        if let Err(error) = self.registry.resign(info) {
            tracing::debug!(%error, "another controller was elected already");
        }

        match error {
            ClusterRegistryError::Refused(RegistryError::StaleControllerEpoch { .. }) => {
                not_controller()
            }
            error => failed(error),
        }
    }

    /// Waits until all live brokers have the changes of these topics. After `wait`, topics that are
    /// not complete get REQUEST_TIMED_OUT; the changes themselves continue.
    async fn wait_for_brokers<T>(
        self: &Arc<Self>,
        names: Vec<String>,
        mut responses: Vec<Result<T, ControllerError>>,
        validate_only: bool,
        wait: Duration,
    ) -> Vec<Result<T, ControllerError>> {
        if validate_only {
            return responses;
        }

        // The list is reversed, because `incomplete_topics` removes topics from its end.
        let succeeded = names.iter().zip(&responses).filter(|(_, response)| response.is_ok());
        let mut incomplete: Vec<String> = succeeded.map(|(name, _)| name.clone()).rev().collect();
        let all_complete = async {
            loop {
                let event = self.events.notified();
                incomplete = self.clone().incomplete_topics(std::mem::take(&mut incomplete)).await;
                if incomplete.is_empty() {
                    return;
                }
                event.await;
            }
        };
        if timeout(wait, all_complete).await.is_ok() {
            return responses;
        }

        for (name, response) in names.iter().zip(&mut responses) {
            if response.is_err() {
                continue;
            }
            let is_complete = self.clone().incomplete_topics(vec![name.clone()]).await.is_empty();
            if !is_complete {
                let message = format!(
                    "Timed out after {wait:?}: not all brokers have the changes of topic {name} \
                     yet."
                );
                *response = Err(ControllerError { code: ErrorCode::REQUEST_TIMED_OUT, message });
            }
        }

        responses
    }

    /// Removes complete topics from the end of the list, and stops at the first one that a live
    /// broker has not confirmed yet. If this broker is no longer the controller, all topics count
    /// as complete, because the next controller sends everything again.
    async fn incomplete_topics(self: Arc<Self>, mut topics: Vec<String>) -> Vec<String> {
        let read_state = move || {
            let active = self.active.lock();
            let is_complete = |topic: &String| {
                active.as_ref().is_none_or(|active| active.engine.is_complete(topic))
            };
            while topics.pop_if(|topic| is_complete(topic)).is_some() {}
            topics
        };
        // An error means that the task was cancelled because the broker is stopping.
        blocking(read_state).await.unwrap_or_default()
    }
}

impl ControllerEvents for Controller {
    fn response_received(
        self: Arc<Self>,
        controller_epoch: i32,
        id: RequestId,
        failed: Vec<(Arc<str>, i32)>,
    ) -> BoxFuture<'static, ()> {
        Box::pin(self.handle_response(controller_epoch, id, failed))
    }

    fn later_controller_found(self: Arc<Self>, controller_epoch: i32) -> BoxFuture<'static, ()> {
        Box::pin(self.resign_from(controller_epoch))
    }
}

fn not_controller() -> ControllerError {
    let message = "This is not the correct controller for this cluster.".to_owned();
    ControllerError { code: ErrorCode::NOT_CONTROLLER, message }
}

fn failed(error: &dyn std::error::Error) -> ControllerError {
    let message = format!("the controller could not save the change: {error}");
    ControllerError { code: ErrorCode::KAFKA_STORAGE_ERROR, message }
}
