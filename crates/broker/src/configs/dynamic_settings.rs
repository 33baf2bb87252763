//! [`DynamicSettings`]: the table of the settings that clients change while the cluster runs.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::quota_index::ClientQuotaEntity;
use crate::cluster_state::changed_entries;

/// The settings of one resource, by name.
pub(crate) type SettingValues = BTreeMap<String, String>;

pub(super) static NO_SETTINGS: SettingValues = BTreeMap::new();

/// What a setting belongs to. There is no variant for topics: their settings are stored in the
/// topic's own state, so that they are created and deleted with it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SettingResource {
    /// The resource pattern that a set of ACLs applies to. The two types are stored as their
    /// numeric codes in Kafka's protocol.
    Acl { resource_type: i8, pattern_type: i8, name: String },
    /// One broker, or with `None` the defaults of all brokers.
    Broker(Option<i32>),
    /// The clients that have a quota.
    Quota(ClientQuotaEntity),
    /// Values that the cluster creates for itself. No API returns them.
    ClusterSecrets,
    /// A subscription to the metrics of clients (KIP-714).
    ClientMetrics(String),
    /// A group, which does not have to exist.
    Group(String),
    /// A user. The name of a setting is a SCRAM mechanism, its value a credential.
    ScramUser(String),
}

/// Names and values by resource. A clone shares all resources that it does not change.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct DynamicSettings(Arc<BTreeMap<Arc<SettingResource>, Arc<SettingValues>>>);

impl DynamicSettings {
    /// Returns all settings of a resource.
    pub(crate) fn of(&self, resource: &SettingResource) -> &SettingValues {
        self.0.get(resource).map_or(&NO_SETTINGS, |values| values)
    }

    pub(crate) fn get(&self, resource: &SettingResource, name: &str) -> Option<&str> {
        self.of(resource).get(name).map(String::as_str)
    }

    /// Returns all resources that have a setting, in order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&SettingResource, &SettingValues)> {
        self.0.iter().map(|(resource, values)| (&**resource, &**values))
    }

    /// Sets a value. `None` removes the setting.
    pub(crate) fn set(&mut self, resource: &SettingResource, name: &str, value: Option<String>) {
        if self.get(resource, name) == value.as_deref() {
            return;
        }

        let resources = Arc::make_mut(&mut self.0);
        let values = Arc::make_mut(resources.entry(Arc::new(resource.clone())).or_default());
        match value {
            Some(value) => values.insert(name.to_owned(), value),
            None => values.remove(name),
        };

        if values.is_empty() {
            resources.remove(resource);
        }
    }

    /// Replaces all settings of a resource.
    pub(crate) fn replace(&mut self, resource: SettingResource, values: SettingValues) {
        let resources = Arc::make_mut(&mut self.0);
        if values.is_empty() {
            resources.remove(&resource);
        } else {
            resources.insert(Arc::new(resource), Arc::new(values));
        }
    }

    /// The dynamic defaults of all brokers, overridden by the settings of one.
    pub(crate) fn of_broker(&self, id: i32) -> SettingValues {
        [None, Some(id)]
            .into_iter()
            .flat_map(|id| self.of(&SettingResource::Broker(id)).clone())
            .collect()
    }

    /// Returns the resources whose settings differ from those in `old`.
    pub(crate) fn changed_since<'a>(
        &'a self,
        old: &'a Self,
    ) -> impl Iterator<Item = &'a SettingResource> {
        changed_entries(&old.0, &self.0).into_iter().map(|(resource, _)| &**resource)
    }
}

/// Shows no values, because some are secrets.
impl fmt::Debug for DynamicSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DynamicSettings").field("resources", &self.0.len()).finish()
    }
}

/// A list of pairs, because a key in JSON can only be a string.
impl Serialize for DynamicSettings {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.iter())
    }
}

impl<'de> Deserialize<'de> for DynamicSettings {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self(Arc::new(Vec::deserialize(deserializer)?.into_iter().collect())))
    }
}
