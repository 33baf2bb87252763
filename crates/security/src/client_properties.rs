//! [`ClientProperties`]: the settings that a client needs for a cluster.

use crate::secret::Secret;

/// The address of a cluster and a login, with the names of Java's client. An embedded cluster hands
/// them out.
///
/// Pass them wherever Milena's clients take a cluster. `Debug` hides the values.
#[derive(Debug, Clone, Default)]
pub struct ClientProperties(Vec<(String, Secret)>);

impl ClientProperties {
    /// Sets or replaces a setting.
    #[must_use]
    pub fn set(mut self, key: &str, value: &str) -> Self {
        self.0.retain(|(known, _)| known != key);
        self.0.push((key.to_owned(), value.into()));
        self
    }

    /// Returns the value of a setting.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.iter().find_map(|(known, value)| (known == key).then_some(value))
    }

    /// Returns all settings, secrets included.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(key, value)| (key.as_str(), value.expose().as_str()))
    }
}
