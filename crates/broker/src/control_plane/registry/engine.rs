//! [`RegistryEngine`]: the sessions, the epochs and the cluster state.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use crate::cluster_state::ClusterState;
use crate::configs::DynamicSettings;
use crate::metadata_cache::BrokerInfo;
use crate::replica_manager::{IntactLogs, LeaderlessLogs};

/// Number of producer ids that a broker gets at a time (`ProducerIdsBlock.PRODUCER_ID_BLOCK_SIZE`).
const PRODUCER_ID_BLOCK: i64 = 1_000;

/// How many broker epochs are reserved with one write to the disk, so that most registrations do
/// not have to write.
const BROKER_EPOCH_BLOCK: i64 = 1_000;

/// Settings of the registry.
#[derive(Debug, Clone)]
pub(crate) struct RegistryConfig {
    /// `broker.session.timeout.ms`: a broker without a heartbeat for this long counts as dead.
    pub(crate) session_timeout: Duration,
}

impl Default for RegistryConfig {
    fn default() -> Self {
        Self { session_timeout: Duration::from_secs(9) }
    }
}

/// The saved state of the registry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RegistryState {
    /// Increases by one with each transaction that changes the state.
    pub(crate) version: u64,
    /// The next broker epoch. Epochs are never reused.
    pub(crate) next_broker_epoch: i64,
    /// The next producer id. Ids are never reused.
    pub(crate) next_producer_id: i64,
    /// The state of the controller, with its epoch.
    pub(crate) cluster: Arc<ClusterState>,
    pub(crate) settings: DynamicSettings,
}

impl RegistryState {
    /// Creates the state of a new cluster.
    pub(crate) fn new(cluster_id: String) -> Self {
        Self {
            version: 0,
            settings: DynamicSettings::default(),
            next_broker_epoch: 1,
            next_producer_id: 0,
            cluster: Arc::new(ClusterState::new(cluster_id)),
        }
    }
}

/// A broker with a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegisteredBroker {
    /// The broker epoch. It increases with each registration.
    pub epoch: i64,
    /// The id and the endpoints of the broker.
    pub(crate) info: BrokerInfo,
    /// Whether the log directory of the broker has failed.
    pub(crate) log_dir_failed: bool,
    /// The logs that had lost nothing when the broker registered.
    pub(crate) intact_logs: Arc<IntactLogs>,
    /// The last report of the broker about its partitions without a leader.
    pub(crate) leaderless_logs: Arc<LeaderlessLogs>,
}

impl RegisteredBroker {
    /// Creates a broker that has just registered.
    pub(crate) fn new(epoch: i64, info: BrokerInfo, intact_logs: Arc<IntactLogs>) -> Self {
        Self { epoch, info, log_dir_failed: false, intact_logs, leaderless_logs: Arc::default() }
    }
}

/// The current controller.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ControllerInfo {
    /// The broker that runs the controller.
    pub id: i32,
    /// The controller epoch.
    pub epoch: i32,
}

/// The live brokers and the controller. A watcher may miss intermediate states, such as the short
/// absence of a broker. It can still tell that the broker has restarted, because its epoch is new.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RegistryView {
    /// The live brokers.
    pub brokers: BTreeMap<i32, RegisteredBroker>,
    /// The controller, if there is one.
    pub controller: Option<ControllerInfo>,
}

/// The epochs that a broker gets when it registers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Registration {
    /// The new epoch of the broker.
    pub(crate) broker_epoch: i64,
    /// The epoch of the last controller. The broker must reject requests of earlier ones.
    pub(crate) controller_epoch: i32,
}

/// Why the registry rejects a request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum RegistryError {
    /// The broker has no session with this epoch: it has timed out or registered again. The broker
    /// must register again.
    #[error("broker {broker} has no session with epoch {epoch}: it must register again")]
    NoSession {
        /// The broker id.
        broker: i32,
        /// The broker epoch in the request.
        epoch: i64,
    },
    /// There are no unused producer ids.
    #[error("all producer ids are exhausted")]
    NoProducerIds,
    /// There is already a controller.
    #[error("broker {} is already the controller, with epoch {}", .0.id, .0.epoch)]
    ControllerExists(ControllerInfo),
    /// The request is from an old controller.
    #[error("controller epoch {epoch} is stale: the current one is {current}")]
    StaleControllerEpoch {
        /// The controller epoch in the request.
        epoch: i32,
        /// The current controller epoch.
        current: i32,
    },
}

/// The state machine of the registry. Times are measured from an arbitrary fixed origin.
#[derive(Debug, Clone)]
pub(crate) struct RegistryEngine {
    config: RegistryConfig,
    state: RegistryState,
    /// The epoch of the next registration. The epochs from this one to `state.next_broker_epoch`
    /// are reserved.
    next_broker_epoch: i64,
    sessions: BTreeMap<i32, Session>,
    /// The controller. Its broker always has a session.
    controller: Option<ControllerInfo>,
    needs_persist: bool,
}

#[derive(Debug, Clone)]
struct Session {
    broker: RegisteredBroker,
    expires_at: Duration,
}

impl RegistryEngine {
    /// Creates a registry with this state, without live brokers.
    pub(crate) fn new(config: RegistryConfig, state: RegistryState) -> Self {
        let next_broker_epoch = state.next_broker_epoch;
        let sessions = BTreeMap::new();
        Self { config, state, next_broker_epoch, sessions, controller: None, needs_persist: false }
    }

    /// The state. Save it before any broker sees the last change.
    pub(crate) fn state(&self) -> &RegistryState {
        &self.state
    }

    /// Ends a transaction. Returns whether [`state`](Self::state) has changed since the last call;
    /// it has a new version then.
    pub(crate) fn take_needs_persist(&mut self) -> bool {
        self.state.version += u64::from(self.needs_persist);
        std::mem::take(&mut self.needs_persist)
    }

    /// The current view for watchers.
    pub(crate) fn view(&self) -> RegistryView {
        let brokers =
            self.sessions.iter().map(|(id, session)| (*id, session.broker.clone())).collect();
        RegistryView { brokers, controller: self.controller }
    }

    /// Registers a broker that has just started. This ends its earlier session, and its term as the
    /// controller if it had one.
    pub(crate) fn register(
        &mut self,
        info: BrokerInfo,
        intact_logs: Arc<IntactLogs>,
        now: Duration,
    ) -> Registration {
        let id = info.id;
        self.end_session(id);

        let epoch = self.next_broker_epoch;
        self.next_broker_epoch += 1;
        if self.next_broker_epoch > self.state.next_broker_epoch {
            self.state.next_broker_epoch = epoch + BROKER_EPOCH_BLOCK;
            self.needs_persist = true;
        }

        let broker = RegisteredBroker::new(epoch, info, intact_logs);
        let expires_at = now.saturating_add(self.config.session_timeout);
        self.sessions.insert(id, Session { broker, expires_at });
        Registration { broker_epoch: epoch, controller_epoch: self.state.cluster.controller_epoch }
    }

    /// Extends the session of a broker.
    ///
    /// # Errors
    /// [`RegistryError::NoSession`] if the session has timed out.
    pub(crate) fn heartbeat(
        &mut self,
        broker: i32,
        epoch: i64,
        now: Duration,
    ) -> Result<(), RegistryError> {
        self.expire_sessions(now);
        let timeout = self.config.session_timeout;
        let session = self.session_mut(broker, epoch)?;
        session.expires_at = now.saturating_add(timeout);
        Ok(())
    }

    /// Ends the session of a broker that is stopping.
    ///
    /// # Errors
    /// [`RegistryError::NoSession`] if the session has already ended, or the broker has registered
    /// again.
    pub(crate) fn unregister(&mut self, broker: i32, epoch: i64) -> Result<(), RegistryError> {
        self.session_mut(broker, epoch)?;
        self.end_session(broker);
        Ok(())
    }

    /// Records that the log directory of a broker has failed (Kafka:
    /// `KafkaZkClient.propagateLogDirEvent`), until the broker registers again with recovered logs.
    ///
    /// # Errors
    /// [`RegistryError::NoSession`].
    pub(crate) fn log_dir_failed(&mut self, broker: i32, epoch: i64) -> Result<(), RegistryError> {
        self.session_mut(broker, epoch)?.broker.log_dir_failed = true;
        Ok(())
    }

    /// Replaces the report of a broker about its partitions without a leader.
    ///
    /// # Errors
    /// [`RegistryError::NoSession`].
    pub(crate) fn report_leaderless_logs(
        &mut self,
        broker: i32,
        epoch: i64,
        logs: LeaderlessLogs,
    ) -> Result<(), RegistryError> {
        let reported = &mut self.session_mut(broker, epoch)?.broker.leaderless_logs;
        // Keep the old `Arc` if nothing has changed. Views are compared after each heartbeat, which
        // is quick only for the same `Arc`.
        if **reported != logs {
            *reported = Arc::new(logs);
        }
        Ok(())
    }

    /// Extends all sessions by `time`, to make up for a period in which the whole process was
    /// suspended.
    pub(crate) fn extend_sessions(&mut self, time: Duration) {
        for session in self.sessions.values_mut() {
            session.expires_at = session.expires_at.saturating_add(time);
        }
    }

    /// Ends the sessions that have timed out.
    pub(crate) fn expire_sessions(&mut self, now: Duration) {
        let is_expired = |broker: &&i32| self.sessions[*broker].expires_at <= now;
        let expired: Vec<i32> = self.sessions.keys().filter(is_expired).copied().collect();
        for broker in expired {
            self.end_session(broker);
        }
    }

    /// The time at which the next session ends without further heartbeats.
    #[cfg(test)]
    pub(crate) fn next_expiry(&self) -> Option<Duration> {
        self.sessions.values().map(|session| session.expires_at).min()
    }

    /// Makes a broker the controller, with a new controller epoch. Returns the cluster state for
    /// it. The first request wins.
    ///
    /// # Errors
    /// [`RegistryError::ControllerExists`], [`RegistryError::NoSession`].
    pub(crate) fn elect(
        &mut self,
        broker: i32,
        broker_epoch: i64,
    ) -> Result<(ControllerInfo, Arc<ClusterState>), RegistryError> {
        self.session_mut(broker, broker_epoch)?;
        if let Some(controller) = self.controller {
            return Err(RegistryError::ControllerExists(controller));
        }

        let cluster = Arc::make_mut(&mut self.state.cluster);
        cluster.controller_epoch += 1;
        let controller = ControllerInfo { id: broker, epoch: cluster.controller_epoch };
        self.controller = Some(controller);
        self.needs_persist = true;
        Ok((controller, self.state.cluster.clone()))
    }

    /// Ends the role of a controller. Its broker stays registered.
    pub(crate) fn resign(&mut self, controller: ControllerInfo) {
        if self.controller == Some(controller) {
            self.controller = None;
        }
    }

    /// Replaces the cluster state.
    ///
    /// # Errors
    /// [`RegistryError::StaleControllerEpoch`] if there is a newer controller than the one of
    /// `next`. Nothing changes then.
    pub(crate) fn write(&mut self, next: Arc<ClusterState>) -> Result<(), RegistryError> {
        let current = self.state.cluster.controller_epoch;
        if next.controller_epoch != current {
            return Err(RegistryError::StaleControllerEpoch {
                epoch: next.controller_epoch,
                current,
            });
        }

        self.needs_persist |= self.state.cluster != next;
        self.state.cluster = next;
        Ok(())
    }

    pub(crate) fn alter_settings<T>(&mut self, alter: impl FnOnce(&mut DynamicSettings) -> T) -> T {
        let before = self.state.settings.clone();
        let response = alter(&mut self.state.settings);
        self.needs_persist |= self.state.settings != before;
        response
    }

    /// Allocates producer ids that were never used before.
    ///
    /// # Errors
    /// [`RegistryError::NoProducerIds`].
    pub(crate) fn allocate_producer_ids(&mut self) -> Result<Range<i64>, RegistryError> {
        let start = self.state.next_producer_id;
        let end = start.checked_add(PRODUCER_ID_BLOCK).ok_or(RegistryError::NoProducerIds)?;
        self.state.next_producer_id = end;
        self.needs_persist = true;
        Ok(start..end)
    }

    fn session_mut(&mut self, broker: i32, epoch: i64) -> Result<&mut Session, RegistryError> {
        let session =
            self.sessions.get_mut(&broker).filter(|session| session.broker.epoch == epoch);
        session.ok_or(RegistryError::NoSession { broker, epoch })
    }

    fn end_session(&mut self, broker: i32) {
        self.sessions.remove(&broker);
        if self.controller.is_some_and(|controller| controller.id == broker) {
            self.controller = None;
        }
    }
}
