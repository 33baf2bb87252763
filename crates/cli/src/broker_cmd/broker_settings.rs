//! [`BrokerSettings`]: the settings of a broker while they are merged from their sources.

use std::collections::BTreeMap;

use crate::settings::Property;

/// Settings by their Kafka names. Each is a [`Property`], which erases its value when it is
/// dropped.
#[derive(Default)]
pub(super) struct BrokerSettings(BTreeMap<String, Property>);

impl BrokerSettings {
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|setting| setting.value.as_str())
    }

    pub(super) fn contains(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// Adds a setting, or replaces its value.
    pub(super) fn set(&mut self, setting: Property) {
        self.0.insert(setting.key.clone(), setting);
    }

    /// Adds a setting, unless it has a value already.
    pub(super) fn set_default(&mut self, setting: Property) {
        self.0.entry(setting.key.clone()).or_insert(setting);
    }

    pub(super) fn remove(&mut self, name: &str) -> Option<Property> {
        self.0.remove(name)
    }

    /// Returns the settings in the order of their names.
    pub(super) fn into_properties(self) -> impl Iterator<Item = Property> {
        self.0.into_values()
    }
}

/// A later setting overrides an earlier one.
impl FromIterator<Property> for BrokerSettings {
    fn from_iter<I: IntoIterator<Item = Property>>(settings: I) -> Self {
        Self(settings.into_iter().map(|setting| (setting.key.clone(), setting)).collect())
    }
}
