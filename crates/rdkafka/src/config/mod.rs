//! The properties of a client, with librdkafka's names, values and defaults.
//!
//! Start with `properties.tsv`, which has all properties. Their values are checked, and then
//! converted into Milena's settings.

mod properties;
mod security;
mod settings;

use std::collections::{BTreeMap, HashMap};
use std::fmt;

pub use properties::NativeClientConfig;

use crate::context::ClientContext;
pub use crate::context::RDKafkaLogLevel;
use crate::error::KafkaResult;

/// The properties of a client. They are checked when the client is created.
#[derive(Clone)]
pub struct ClientConfig {
    pub(crate) values: HashMap<String, String>,
    /// The lowest level that the context gets. The properties `log_level` and `debug` override it.
    pub log_level: RDKafkaLogLevel,
}

impl ClientConfig {
    /// Creates it without properties.
    pub fn new() -> Self {
        Self::from_iter([])
    }

    /// Returns the properties. Passwords, secrets and private keys are hidden.
    pub fn config_map(&self) -> BTreeMap<&str, &str> {
        self.values.iter().map(|(key, value)| (key.as_str(), printable(key, value))).collect()
    }

    /// Returns a property that was set. [`NativeClientConfig::get`] also knows the defaults.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.values.get(key).map(String::as_str)
    }

    /// Sets a property.
    pub fn set<K: Into<String>, V: Into<String>>(&mut self, key: K, value: V) -> &mut Self {
        self.extend([(key.into(), value.into())]);
        self
    }

    /// Resets a property to its default.
    pub fn remove<'a>(&'a mut self, key: &str) -> &'a mut Self {
        self.values.remove(key);
        self
    }

    /// Sets the lowest level of the log messages that the client's context receives.
    pub fn set_log_level(&mut self, level: RDKafkaLogLevel) -> &mut Self {
        self.log_level = level;
        self
    }

    /// Checks the name and the value of each property.
    pub fn create_native_config(&self) -> KafkaResult<NativeClientConfig> {
        NativeClientConfig::new(&self.values)
    }

    /// Creates a client with the default context.
    pub fn create<T: FromClientConfig>(&self) -> KafkaResult<T> {
        T::from_config(self)
    }

    /// Creates a client with the program's callbacks.
    pub fn create_with_context<C: ClientContext, T: FromClientConfigAndContext<C>>(
        &self,
        context: C,
    ) -> KafkaResult<T> {
        T::from_config_and_context(self, context)
    }
}

fn printable<'a>(key: &str, value: &'a str) -> &'a str {
    const SECRETS: [&str; 6] =
        ["password", "passphrase", "secret", "key.pem", "oauthbearer.config", "jaas"];
    let is_secret = SECRETS.iter().any(|word| key.contains(word)) || value.contains("PRIVATE KEY");
    if is_secret { "[sanitized for safety]" } else { value }
}

impl Default for ClientConfig {
    fn default() -> Self {
        Self::new()
    }
}

impl fmt::Debug for ClientConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ClientConfig").field(&self.config_map()).field(&self.log_level).finish()
    }
}

impl FromIterator<(String, String)> for ClientConfig {
    fn from_iter<I: IntoIterator<Item = (String, String)>>(values: I) -> Self {
        Self { values: HashMap::from_iter(values), log_level: RDKafkaLogLevel::Info }
    }
}

impl Extend<(String, String)> for ClientConfig {
    fn extend<I: IntoIterator<Item = (String, String)>>(&mut self, values: I) {
        self.values.extend(values);
    }
}

/// A client that has a default context.
pub trait FromClientConfig: Sized {
    /// Starts the client.
    fn from_config(config: &ClientConfig) -> KafkaResult<Self>;
}

/// A client that accepts a context of the type `C`.
pub trait FromClientConfigAndContext<C: ClientContext>: Sized {
    /// Starts the client.
    fn from_config_and_context(config: &ClientConfig, context: C) -> KafkaResult<Self>;
}
