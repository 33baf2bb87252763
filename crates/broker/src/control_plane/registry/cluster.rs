//! [`ClusterRegistry`]: the registry that the brokers of a process share, with its file.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use milena_server_security::ScramCredential;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use super::store::RegistryStore;
use super::{
    ControllerInfo, Registration, RegistryConfig, RegistryEngine, RegistryError, RegistryState,
    RegistryView,
};
use crate::BrokerError;
use crate::cluster_state::{ClusterState, changed_entries};
use crate::configs::{DynamicSettings, ScramUser, SettingResource, SharedConfigs};
use crate::faults::journal::{Journal, JournalPartition};
use crate::metadata_cache::{BrokerInfo, is_internal_topic};
use crate::replica_manager::{IntactLogs, LeaderlessLogs};
use crate::tasks::random_uuid;

/// Why a request to the registry failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ClusterRegistryError {
    /// The request is invalid in the current state.
    #[error(transparent)]
    Refused(#[from] RegistryError),
    /// The file of the registry cannot be written. Nothing has changed.
    #[error(transparent)]
    Disk(#[from] BrokerError),
}

/// Called with a topic whose settings have changed, or with `None` for the settings of brokers.
type ConfigListener = Arc<dyn Fn(Option<&str>) + Send + Sync>;

/// The registry that the brokers of a process share, in place of ZooKeeper.
///
/// Each method saves its change before it returns, and before watchers see the change. The methods
/// that are marked "Blocking" wait for the disk.
pub(crate) struct ClusterRegistry {
    /// Locked while the file is written.
    engine: Mutex<RegistryEngine>,
    /// The saved state for readers.
    configs: SharedConfigs,
    session_timeout: Duration,
    /// Locked after `engine`.
    store: Mutex<RegistryStore>,
    started: Instant,
    /// The time of the last registration or heartbeat of any broker, since `started`.
    last_heartbeat_at: Mutex<Duration>,
    view: watch::Sender<RegistryView>,
    config_listeners: Mutex<BTreeMap<i32, ConfigListener>>,
    /// The last endpoints of each broker, by id. The metadata has only those of live brokers.
    last_endpoints: Mutex<BTreeMap<i32, BrokerInfo>>,
    journal: OnceLock<Arc<Journal>>,
}

impl fmt::Debug for ClusterRegistry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterRegistry")
            .field("version", &self.configs.load().version)
            .finish_non_exhaustive()
    }
}

impl ClusterRegistry {
    /// Like [`open_as`](Self::open_as), with any cluster id.
    #[cfg(any(test, feature = "simulation"))]
    pub(crate) fn open(store: RegistryStore, config: RegistryConfig) -> Result<Self, BrokerError> {
        Self::open_as(store, config, None)
    }

    /// Opens the registry, or creates one for a new cluster. If `cluster_id` is given, the registry
    /// must have that id. Blocking.
    pub(crate) fn open_as(
        mut store: RegistryStore,
        config: RegistryConfig,
        cluster_id: Option<&str>,
    ) -> Result<Self, BrokerError> {
        // The id must be printable, because it is stored as a line of meta.properties.
        let is_valid = |id: &str| {
            (1..=255).contains(&id.len()) && id.bytes().all(|byte| byte.is_ascii_graphic())
        };
        if let Some(id) = cluster_id
            && !is_valid(id)
        {
            let reason = "invalid cluster id: use 1 to 255 ASCII characters without spaces";
            return Err(BrokerError::InvalidConfig(reason.to_owned()));
        }

        let state = match store.load()? {
            Some(state) => state,
            None => {
                let state = RegistryState::new(
                    cluster_id.map_or_else(|| random_uuid().to_string(), str::to_owned),
                );
                // Save the cluster id before a broker uses it.
                store.create_dir()?;
                store.save(&state)?;
                state
            }
        };

        if let Some(wanted) = cluster_id
            && wanted != state.cluster.cluster_id
        {
            let found = &state.cluster.cluster_id;
            let reason = format!(
                "the cluster id is {wanted}, but the data directory belongs to {found}: use \
                 another directory"
            );
            return Err(BrokerError::InvalidConfig(reason));
        }

        let session_timeout = config.session_timeout;
        let configs = SharedConfigs::default();
        configs.publish(state.version, Arc::clone(&state.cluster), &state.settings);
        let engine = Mutex::new(RegistryEngine::new(config, state));
        let view = watch::Sender::default();
        let config_listeners = Mutex::default();
        let started = Instant::now();
        let last_heartbeat_at = Mutex::default();
        Ok(Self {
            engine,
            configs,
            session_timeout,
            store: Mutex::new(store),
            started,
            last_heartbeat_at,
            view,
            config_listeners,
            last_endpoints: Mutex::default(),
            journal: OnceLock::new(),
        })
    }

    /// Records the current leaders in the journal, and from now on each new leader epoch.
    pub(crate) fn record_leaders_in(&self, journal: &Arc<Journal>) {
        self.journal.get_or_init(|| Arc::clone(journal));
        self.record_leaders(&ClusterState::default(), &self.cluster_state());
    }

    fn record_leaders(&self, before: &ClusterState, after: &ClusterState) {
        let Some(journal) = self.journal.get() else { return };
        for (name, topic) in changed_entries(&before.topics, &after.topics) {
            let Some(topic) = topic else { continue };
            for (number, new) in (0..).zip(&topic.partitions) {
                let old = before.partition(name, number);
                let has_new_epoch = old.is_none_or(|old| old.leader_epoch != new.leader_epoch);
                if has_new_epoch {
                    let partition = JournalPartition { topic: topic.id, number };
                    journal.record_leader(partition, new.leader, is_internal_topic(name));
                }
            }
        }
    }

    /// The saved state of the controller. Does not block.
    pub(crate) fn cluster_state(&self) -> Arc<ClusterState> {
        Arc::clone(&self.configs.load().cluster)
    }

    /// The saved settings.
    pub(crate) fn configs(&self) -> SharedConfigs {
        self.configs.clone()
    }

    /// Watches the live brokers and the controller.
    pub(crate) fn watch(&self) -> watch::Receiver<RegistryView> {
        self.view.subscribe()
    }

    /// The interval of heartbeats. A session survives one or two late ones.
    pub(crate) fn heartbeat_interval(&self) -> Duration {
        self.session_timeout / 4
    }

    /// Registers a broker. Blocking.
    pub(crate) fn register(
        &self,
        info: BrokerInfo,
        intact_logs: IntactLogs,
    ) -> Result<Registration, ClusterRegistryError> {
        let now = self.started.elapsed();
        self.transaction(|engine| {
            self.extend_sessions_after_stop(engine, now);
            self.last_endpoints.lock().insert(info.id, info.clone());
            Ok(engine.register(info, Arc::new(intact_logs), now))
        })
    }

    /// The endpoints with which a broker has last registered, alive or not. `None` if it has not
    /// run since the cluster started.
    pub(crate) fn last_endpoints(&self, broker: i32) -> Option<BrokerInfo> {
        self.last_endpoints.lock().get(&broker).cloned()
    }

    /// Extends the session of a broker.
    pub(crate) fn heartbeat(&self, broker: i32, epoch: i64) -> Result<(), ClusterRegistryError> {
        let now = self.started.elapsed();
        self.transaction(|engine| {
            self.extend_sessions_after_stop(engine, now);
            engine.heartbeat(broker, epoch, now)
        })
    }

    /// Extends all sessions if no broker has sent a heartbeat for half a session timeout. Such a
    /// silence means that the whole process was suspended, for example on a busy or sleeping
    /// machine, and not that all of its brokers have died.
    fn extend_sessions_after_stop(&self, engine: &mut RegistryEngine, now: Duration) {
        let before = std::mem::replace(&mut *self.last_heartbeat_at.lock(), now);
        let silence = now.saturating_sub(before);
        if silence > self.session_timeout / 2 {
            engine.extend_sessions(silence);
        }
    }

    /// Ends the session of a broker that is stopping.
    pub(crate) fn unregister(&self, broker: i32, epoch: i64) -> Result<(), ClusterRegistryError> {
        self.transaction(|engine| engine.unregister(broker, epoch))
    }

    /// Records that the log directory of a broker has failed.
    pub(crate) fn log_dir_failed(
        &self,
        broker: i32,
        epoch: i64,
    ) -> Result<(), ClusterRegistryError> {
        self.transaction(|engine| engine.log_dir_failed(broker, epoch))
    }

    /// Passes a broker's logs without a leader to the controller.
    pub(crate) fn report_leaderless_logs(
        &self,
        broker: i32,
        epoch: i64,
        logs: LeaderlessLogs,
    ) -> Result<(), ClusterRegistryError> {
        self.transaction(|engine| engine.report_leaderless_logs(broker, epoch, logs))
    }

    /// Elects a broker as the controller. Blocking.
    pub(crate) fn elect(
        &self,
        broker: i32,
        epoch: i64,
    ) -> Result<(ControllerInfo, Arc<ClusterState>), ClusterRegistryError> {
        self.transaction(|engine| engine.elect(broker, epoch))
    }

    /// Ends the role of a controller. Its broker stays registered.
    pub(crate) fn resign(&self, controller: ControllerInfo) -> Result<(), ClusterRegistryError> {
        self.transaction(|engine| {
            engine.resign(controller);
            Ok(())
        })
    }

    /// Allocates a block of producer ids. Blocking.
    pub(crate) fn allocate_producer_ids(&self) -> Result<Range<i64>, ClusterRegistryError> {
        self.transaction(RegistryEngine::allocate_producer_ids)
    }

    /// Calls `listener` when the settings of a topic or of brokers change. Replaces an earlier
    /// listener of the same broker.
    pub(crate) fn listen_to_configs(&self, broker: i32, listener: ConfigListener) {
        self.config_listeners.lock().insert(broker, listener);
    }

    /// Changes settings in one transaction. All brokers use them when this returns. Blocking.
    ///
    /// `alter` must be quick: heartbeats wait for it.
    pub(crate) fn alter_settings<T>(
        &self,
        alter: impl FnOnce(&mut DynamicSettings) -> T,
    ) -> Result<T, ClusterRegistryError> {
        let (response, affects_brokers) = self.transaction(|engine| {
            let before = engine.state().settings.clone();
            let response = engine.alter_settings(alter);
            let is_broker =
                |resource: &SettingResource| matches!(resource, SettingResource::Broker(_));
            Ok((response, engine.state().settings.changed_since(&before).any(is_broker)))
        })?;

        if affects_brokers {
            let listeners = self.config_listeners.lock().clone();
            listeners.values().for_each(|listener| listener(None));
        }
        Ok(response)
    }

    /// Creates SCRAM users, or replaces their passwords. Hashing the passwords is slow and would
    /// delay heartbeats, so call this only before the brokers register. Blocking.
    pub(crate) fn set_passwords(&self, users: &[ScramUser]) -> Result<(), ClusterRegistryError> {
        if users.is_empty() {
            return Ok(());
        }
        self.alter_settings(|settings| {
            for ScramUser { name, hash, password } in users {
                settings.set_credential(
                    name,
                    *hash,
                    Some(&ScramCredential::from_password(*hash, password)),
                );
            }
        })
    }

    /// Replaces the saved cluster state. Blocking.
    pub(crate) fn write(&self, next: Arc<ClusterState>) -> Result<(), ClusterRegistryError> {
        let before = self.cluster_state();
        self.transaction(|engine| engine.write(next))?;

        let after = self.cluster_state();
        self.record_leaders(&before, &after);

        // Call the listeners without holding a lock, because they wait for the locks of logs.
        let listeners = self.config_listeners.lock().clone();
        for (name, topic) in changed_entries(&before.topics, &after.topics) {
            if let Some(old) = before.topics.get(name)
                && let Some(new) = topic
                && old.configs != new.configs
            {
                listeners.values().for_each(|listener| listener(Some(name)));
            }
        }
        Ok(())
    }

    fn transaction<T>(
        &self,
        work: impl FnOnce(&mut RegistryEngine) -> Result<T, RegistryError>,
    ) -> Result<T, ClusterRegistryError> {
        let mut engine = self.engine.lock();
        let before = engine.clone();
        let response = work(&mut engine);

        // Commit even if the work has failed: a rejected heartbeat may have ended expired sessions.
        self.commit(&mut engine, before)?;
        Ok(response?)
    }

    /// Saves and publishes the changes of the engine. If they cannot be saved, the engine is rolled
    /// back to `before`.
    fn commit(
        &self,
        engine: &mut RegistryEngine,
        before: RegistryEngine,
    ) -> Result<(), ClusterRegistryError> {
        if engine.take_needs_persist() {
            let state = engine.state();
            if let Err(error) = self.store.lock().save(state) {
                tracing::error!(
                    %error,
                    "cannot save the state of the registry: the change is rejected"
                );
                *engine = before;
                return Err(error.into());
            }
            // Publish the saved state before the view, because a watcher that the view wakes reads
            // the state.
            self.configs.publish(state.version, Arc::clone(&state.cluster), &state.settings);
        }

        let view = engine.view();
        self.view.send_if_modified(|current| {
            let has_changed = *current != view;
            if has_changed {
                *current = view;
            }
            has_changed
        });
        Ok(())
    }
}
