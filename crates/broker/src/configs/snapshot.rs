//! [`ConfigSnapshot`]: all settings that can change while the cluster runs, at one version of its
//! state.

use std::str::FromStr;
use std::sync::Arc;

use arc_swap::{ArcSwap, Guard};
use foldhash::HashMap;
use milena_security::acl::{PatternType, ResourcePattern, ResourceType};
use milena_settings::Settings as _;
use milena_storage::LogConfig;

use super::acl_index::AclIndex;
use super::dynamic_settings::{DynamicSettings, NO_SETTINGS, SettingResource, SettingValues};
use super::quota_index::QuotaIndex;
use super::telemetry_config::TelemetrySubscriptions;
use super::topic_config::log_row;
use crate::cluster_state::ClusterState;

/// The saved settings, with indexes for requests. Immutable.
#[derive(Debug, Clone, Default)]
pub(crate) struct ConfigSnapshot {
    /// Increases with each change of the cluster's state.
    pub(crate) version: u64,
    /// The topics, with their settings.
    pub(crate) cluster: Arc<ClusterState>,
    pub(crate) settings: DynamicSettings,
    pub(crate) acls: Arc<AclIndex>,
    pub(crate) quotas: Arc<QuotaIndex>,
    pub(crate) telemetry: Arc<TelemetrySubscriptions>,
    groups: Arc<HashMap<Arc<str>, Arc<SettingValues>>>,
}

impl ConfigSnapshot {
    /// Creates the snapshot of a later state. Only resources whose settings changed are indexed
    /// again.
    fn next(&self, version: u64, cluster: Arc<ClusterState>, settings: &DynamicSettings) -> Self {
        let mut next = Self { version, cluster, settings: settings.clone(), ..self.clone() };
        for resource in settings.changed_since(&self.settings) {
            next.index(resource, settings.of(resource));
        }
        next
    }

    fn index(&mut self, resource: &SettingResource, values: &SettingValues) {
        match resource {
            SettingResource::Acl { resource_type, pattern_type, name } => {
                let pattern = ResourcePattern {
                    resource_type: ResourceType::from_code(*resource_type),
                    name: name.clone(),
                    pattern_type: PatternType::from_code(*pattern_type),
                };
                Arc::make_mut(&mut self.acls).replace(&pattern, values);
            }
            SettingResource::ClientMetrics(name) => {
                Arc::make_mut(&mut self.telemetry).replace(name, values);
            }
            SettingResource::Quota(entity) => {
                Arc::make_mut(&mut self.quotas).replace(entity, values);
            }
            SettingResource::Group(id) if values.is_empty() => {
                Arc::make_mut(&mut self.groups).remove(id.as_str());
            }
            SettingResource::Group(id) => {
                Arc::make_mut(&mut self.groups)
                    .insert(id.as_str().into(), Arc::new(values.clone()));
            }
            SettingResource::Broker(_)
            | SettingResource::ScramUser(_)
            | SettingResource::ClusterSecrets => {}
        }
    }

    /// The settings of a group, without the broker's defaults.
    pub(crate) fn group_settings(&self, group_id: &str) -> &SettingValues {
        self.groups.get(group_id).map_or(&NO_SETTINGS, |values| values)
    }

    /// The settings of a topic, without the broker's defaults.
    pub(crate) fn topic_settings(&self, topic: &str) -> &SettingValues {
        self.cluster.topics.get(topic).map_or(&NO_SETTINGS, |topic| &topic.configs)
    }

    /// `defaults`, overridden by the dynamic settings of a broker, and then by those of the topic.
    pub(crate) fn log_config(&self, defaults: &LogConfig, broker: i32, topic: &str) -> LogConfig {
        let mut config = defaults.clone();

        let of_brokers = [None, Some(broker)]
            .into_iter()
            .flat_map(|id| self.settings.of(&SettingResource::Broker(id)));
        let of_brokers = of_brokers.filter_map(|(name, value)| Some((log_row(name)?.name, value)));
        let of_topic = self
            .topic_settings(topic)
            .iter()
            .filter_map(|(name, value)| Some((LogConfig::row(name)?.name, value)));

        for (name, value) in of_brokers.chain(of_topic) {
            // The controller validates a value before it saves it, but the saved state is a file
            // that may have been edited or damaged.
            if let Err(error) = config.set(name, value) {
                tracing::warn!(topic, %error, "ignoring an invalid topic setting");
            }
        }
        config
    }
}

/// The current [`ConfigSnapshot`]. The registry and all of its brokers share it, so they all see a
/// change at the same moment.
#[derive(Debug, Clone, Default)]
pub(crate) struct SharedConfigs {
    current: Arc<ArcSwap<ConfigSnapshot>>,
    /// The broker that uses this handle.
    broker: Option<i32>,
}

impl SharedConfigs {
    pub(crate) fn for_broker(self, id: i32) -> Self {
        Self { broker: Some(id), ..self }
    }

    /// Returns the dynamic value of a setting for this broker. `None` means that the value from the
    /// broker's startup configuration applies.
    pub(crate) fn broker_value<T: FromStr>(&self, name: &str) -> Option<T> {
        let snapshot = self.load();
        let value = |id| snapshot.settings.get(&SettingResource::Broker(id), name);
        let text = value(self.broker).or_else(|| value(None))?.trim();
        // Kafka takes a boolean in any case, and Python writes `True`.
        text.parse().or_else(|_| text.to_lowercase().parse()).ok()
    }

    /// Returns the current snapshot without a lock.
    pub(crate) fn load(&self) -> Guard<Arc<ConfigSnapshot>> {
        self.current.load()
    }

    /// Replaces the snapshot. The registry calls this with its lock, after it has saved the state.
    pub(crate) fn publish(
        &self,
        version: u64,
        cluster: Arc<ClusterState>,
        settings: &DynamicSettings,
    ) {
        self.current.store(Arc::new(self.load().next(version, cluster, settings)));
    }

    /// Replaces the settings of a resource without a registry.
    #[cfg(test)]
    pub(crate) fn set(&self, resource: &SettingResource, values: &SettingValues) {
        let mut next = ConfigSnapshot::clone(&self.load());
        next.index(resource, values);
        self.current.store(Arc::new(next));
    }

    /// Replaces the settings of a topic without a controller.
    #[cfg(test)]
    pub(crate) fn set_topic(&self, name: &str, values: &SettingValues) {
        let mut next = ConfigSnapshot::clone(&self.load());
        let topic = Arc::make_mut(&mut next.cluster).topics.entry(name.to_owned()).or_default();
        Arc::make_mut(topic).configs = values.clone();
        self.current.store(Arc::new(next));
    }
}
