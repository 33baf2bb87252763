//! [`ClientConfig`]: the address of a cluster, and the settings of all its clients.

use std::time::Duration;

use milena_core::admin::AdminConfig;
use milena_core::catalog::CatalogEntry;
use milena_core::config::{self, ClientScope, ConfigError, ProducerConfig};
use milena_core::consumer::ConsumerConfig;
use milena_core::consumer::group::GroupConfig;
use milena_core::consumer::share::ShareConfig;
use milena_security::Secret;

use crate::error::{Advice, Error, ErrorKind, Result};
use crate::properties::ConfigProviders;
use crate::security::{Sasl, SecuritySettings, Tls, UnresolvedValue};
use crate::transport::{ChannelBuilder, TcpConnector};

/// The address of a cluster, and the settings that all its clients have in common.
///
/// ```
/// use milena::{Admin, ClientConfig, Producer};
///
/// let cluster = ClientConfig::new("broker1:9092,broker2:9092").client_id("billing");
/// let producer = Producer::builder(&cluster).build()?;
/// let admin = Admin::new(&cluster)?;
/// # Ok::<_, milena::Error>(())
/// ```
///
/// Without such settings, use the addresses alone: `Producer::builder("localhost:9092")`.
#[derive(Clone, Debug, Default)]
pub struct ClientConfig {
    settings: Settings<config::ClientConfig>,
}

impl ClientConfig {
    /// The addresses of one or more brokers of the cluster: `host:port,host:port`
    /// (bootstrap.servers).
    pub fn new(bootstrap: impl AsRef<str>) -> Self {
        Self::default().set("bootstrap.servers", bootstrap.as_ref())
    }

    /// The name of this program in the logs, metrics and quotas of brokers (client.id).
    #[must_use]
    pub fn client_id(self, id: &str) -> Self {
        self.set("client.id", id)
    }

    /// Encrypts all connections. `ssl.*` settings from [`set`](Self::set) are applied on top of
    /// `tls`.
    #[must_use]
    pub fn tls(mut self, tls: Tls) -> Self {
        self.settings.security.tls = Some(tls);
        self
    }

    /// Logs in on all connections. security.protocol follows from this and [`tls`](Self::tls).
    #[must_use]
    pub fn sasl(mut self, sasl: Sasl) -> Self {
        self.settings.security.sasl = Some(sasl);
        self
    }

    /// Sets a setting that every client has by its Kafka name, such as `request.timeout.ms`.
    /// Building a client returns the first error.
    #[must_use]
    pub fn set(mut self, key: &str, value: &str) -> Self {
        self.settings.set(key, value);
        self
    }

    /// How long the client waits for the response to a request (request.timeout.ms; 30 s).
    #[must_use]
    pub fn request_timeout(mut self, timeout: Duration) -> Self {
        self.settings.config.request_timeout = timeout;
        self
    }

    /// Converts these into the settings of one kind of client.
    pub(crate) fn into_settings<C>(
        self,
        of: impl FnOnce(config::ClientConfig) -> C,
    ) -> Settings<C> {
        self.settings.map(of)
    }
}

impl From<&str> for ClientConfig {
    fn from(bootstrap: &str) -> Self {
        Self::new(bootstrap)
    }
}

impl From<&String> for ClientConfig {
    fn from(bootstrap: &String) -> Self {
        Self::new(bootstrap)
    }
}

impl From<String> for ClientConfig {
    fn from(bootstrap: String) -> Self {
        Self::new(bootstrap)
    }
}

impl From<milena_security::ClientProperties> for ClientConfig {
    fn from(properties: milena_security::ClientProperties) -> Self {
        properties.iter().fold(Self::default(), |config, (key, value)| config.set(key, value))
    }
}

impl From<&Self> for ClientConfig {
    fn from(config: &Self) -> Self {
        config.clone()
    }
}

/// The settings of a builder, and the first error. [`finish`](Self::finish) returns it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Settings<C> {
    pub(crate) config: C,
    security: Box<SecuritySettings>,
    providers: ConfigProviders,
    /// The settings of `config` that were set by name.
    names: Vec<String>,
    error: Option<Error>,
}

impl<C> Settings<C> {
    /// Converts the settings into those of another kind of client.
    pub(crate) fn map<D>(self, of: impl FnOnce(C) -> D) -> Settings<D> {
        let Self { config, security, providers, names, error } = self;
        Settings { config: of(config), security, providers, names, error }
    }
}

/// The settings of a group that a consumer's builder has received before it knows which kind of
/// group the consumer joins, if any.
#[derive(Debug, Default)]
pub(crate) struct DeferredGroupSettings(Vec<(String, Secret)>);

impl DeferredGroupSettings {
    /// Keeps the setting if only members of consumer groups or share groups have it. Returns
    /// whether it has kept it.
    pub(crate) fn try_defer(&mut self, key: &str, value: &str) -> bool {
        let Some(entry) = CatalogEntry::find(key) else { return false };
        let needs_group = entry
            .clients
            .iter()
            .all(|client| matches!(client, ClientScope::Group | ClientScope::Share));
        if needs_group {
            self.0.push((key.to_owned(), Secret::new(value.to_owned())));
        }
        needs_group
    }

    /// Sets the kept settings in their order. A kind of consumer that does not have one of them
    /// reports its usual error.
    pub(crate) fn apply_to<C: SetByName>(self, settings: &mut Settings<C>) {
        for (key, value) in self.0 {
            settings.set(&key, value.expose());
        }
    }
}

impl<C: SetByName> Settings<C> {
    /// Makes `finish` fail because the setting `group.id` and the argument of `group` or
    /// `share_group` differ.
    ///
    /// Neither may silently win. An operator who sets `group.id` to try a second instance beside
    /// the production one would otherwise have it join the production group, where it takes records
    /// away from the real service.
    pub(crate) fn refuse_second_group_id(&mut self) {
        let text =
            "`group.id` differs from the group that the program has chosen: remove the setting";
        self.error.get_or_insert(Error::new(ErrorKind::Config, text));
    }

    pub(crate) fn set(&mut self, key: &str, value: &str) {
        if self.error.is_none() {
            self.error = self.try_set(key, value).err();
        }
    }

    fn try_set(&mut self, key: &str, value: &str) -> Result<()> {
        if self.providers.set(key, value)? {
            return Ok(());
        }

        // Keep the original text of a value with references such as `${file:...}`, so that a
        // password can be read again after a failed login.
        let resolved = Secret::new(self.providers.resolve(value)?);
        let has_references = resolved.expose() != value;
        let unresolved = has_references
            .then(|| UnresolvedValue { text: value.into(), providers: self.providers.clone() });

        let is_security_setting = self.security.set(key, resolved.expose(), unresolved);
        if !is_security_setting {
            self.config.set_by_name(key, resolved.expose())?;
            self.names.push(key.to_owned());
        }
        Ok(())
    }

    /// Returns the settings for the core and for the driver. Reads the certificates.
    pub(crate) fn finish(mut self) -> Result<(C, ChannelBuilder)> {
        if let Some(error) = self.error {
            return Err(error);
        }

        let security = self.security.finish().map_err(|error| {
            let advice = error.api_advice().map(Advice::Api);
            Error::config(error).with_advice(advice)
        })?;

        for (key, value) in security.core_settings() {
            self.config.set_by_name(key, value)?;
        }
        self.config.derive_defaults(&self.names);

        let connector = TcpConnector::new(self.config.client());
        Ok((self.config, ChannelBuilder { connector, security }))
    }
}

/// Settings that can be set by their Kafka names.
pub(crate) trait SetByName {
    fn set_by_name(&mut self, key: &str, value: &str) -> Result<(), ConfigError>;

    /// Returns the settings that all clients have.
    fn client(&self) -> &config::ClientConfig;

    /// Changes the defaults that depend on other settings. `names` are the settings that the user
    /// has set.
    fn derive_defaults(&mut self, _names: &[String]) {}
}

/// Implements [`SetByName`]. The closure returns the settings that all clients have, and the
/// optional method overrides `derive_defaults`.
macro_rules! set_by_name {
    ($config:ty, |$this:ident| $client:expr $(, $method:item)?) => {
        impl SetByName for $config {
            fn set_by_name(&mut self, key: &str, value: &str) -> Result<(), ConfigError> {
                self.set(key, value)
            }

            fn client(&self) -> &config::ClientConfig {
                let $this = self;
                $client
            }

            $($method)?
        }
    };
}
set_by_name!(config::ClientConfig, |config| config);
set_by_name!(ConsumerConfig, |config| &config.client);
set_by_name!(GroupConfig, |config| &config.consumer.client);
set_by_name!(AdminConfig, |config| &config.client);
set_by_name!(
    ProducerConfig,
    |config| &config.client,
    fn derive_defaults(&mut self, names: &[String]) {
        self.adapt_defaults(|key| names.iter().any(|name| name == key));
    }
);

impl SetByName for ShareConfig {
    fn set_by_name(&mut self, key: &str, value: &str) -> Result<(), ConfigError> {
        Self::check_name(key)?;
        self.set(key, value)
    }

    fn client(&self) -> &config::ClientConfig {
        &self.consumer.client
    }
}

#[cfg(test)]
mod tests {
    use crate::{Consumer, GroupConsumer, Producer};

    #[test]
    fn setting_of_another_client_names_that_client() {
        let error = |built: Option<crate::Error>| built.expect("another client has it").to_string();
        let consumer = |key, value| error(Consumer::builder("a:1").set(key, value).build().err());
        assert_eq!(consumer("acks", "all"), "`acks` is a setting of producers");
        assert_eq!(
            consumer("group.id", "g"),
            "`group.id` is a setting of consumers in a group and share consumers. Set it on a \
             consumer with `.group(id)`, or use `GroupConsumer::from_properties`."
        );
        let producer = Producer::builder("a:1").set("auto.offset.reset", "earliest").build();
        assert_eq!(error(producer.err()), "`auto.offset.reset` is a setting of consumers");
    }

    #[test]
    fn group_consumer_is_built_from_properties() {
        let settings =
            [("bootstrap.servers", "a:1"), ("group.id", "g"), ("auto.offset.reset", "earliest")];
        assert!(GroupConsumer::from_properties(settings).build().is_ok());
        let error =
            GroupConsumer::from_properties([settings[0]]).build().expect_err("it has no group");
        assert!(error.to_string().starts_with("`group.id` is empty"), "{error}");
    }
}
