//! [`Admin`]: manages a cluster.

use std::sync::Arc;
use std::time::Duration;

use milena_core::admin::{AdminConfig, AdminEngine, AdminHandle};
use milena_core::metadata::MetadataTopics;
use milena_metrics::Metrics;

use crate::client_config::{ClientConfig, Settings};
use crate::clock::Clock;
use crate::driver::{self, DriverHandle};
use crate::error::Result;
use crate::metadata::MetadataWatch;
use crate::meters::Meter;

/// Collects the settings of an [`Admin`].
#[derive(Clone, Debug)]
pub struct AdminBuilder {
    settings: Settings<AdminConfig>,
    topics: MetadataTopics,
}

impl AdminBuilder {
    /// Sets a setting by its Kafka name. [`build`](Self::build) returns the first error.
    #[must_use]
    pub fn set(mut self, key: &str, value: &str) -> Self {
        self.settings.set(key, value);
        self
    }

    /// The timeout of a call, including retries (default.api.timeout.ms; 60 s).
    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.settings.config.api_timeout = timeout;
        self
    }

    /// Makes [`Admin::metadata`] contain all topics, not only those in use.
    #[must_use]
    pub fn all_topics(mut self) -> Self {
        self.topics = MetadataTopics::All;
        self
    }

    /// Starts the client. It connects later, with the first request.
    ///
    /// # Errors
    /// A setting is invalid, the bootstrap list is empty, or the system cannot start a thread.
    pub fn build(self) -> Result<Admin> {
        let (config, channels) = self.settings.finish()?;
        config.client.validate()?;

        let clock = Arc::new(Clock::new());
        let (engine, mut handle) =
            AdminEngine::new(&config.client, self.topics, clock.machine.random_seed(), clock.now());
        handle.set_max_retries(config.retries);

        let signal = Arc::clone(handle.signal());
        let max_frame = config.client.max_response_size;
        let driver =
            driver::spawn("milena-admin", engine, signal, Arc::clone(&clock), channels, max_frame)?;

        let timeout = config.api_timeout;
        let request_timeout = config.client.request_timeout;
        Ok(Admin(Arc::new(Client { handle, clock, driver, timeout, request_timeout })))
    }
}

/// Manages a Kafka cluster: its topics, settings, replicas, groups, transactions and permissions.
///
/// Each method returns an [`AdminRequest`](super::AdminRequest). Set its options first; awaiting it
/// sends the request. Requests can run at the same time. The client is cheap to clone, and closes
/// when the last clone is dropped.
///
/// ```no_run
/// # async fn run() -> milena::Result<()> {
/// use milena::admin::NewTopic;
/// use milena::Admin;
/// use std::time::Duration;
///
/// let admin = Admin::new("localhost:9092")?;
/// admin.create_topic(NewTopic::new("orders").partitions(6).config("retention.ms", "604800000")).await?;
/// for (topic, outcome) in admin.delete_topics(["a", "b"]).timeout(Duration::from_secs(5)).await? {
///     println!("{topic}: {outcome:?}");
/// }
/// admin.delete_topics(["c"]).await?.all()?; // or: the first error
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Admin(pub(super) Arc<Client>);

#[derive(Debug)]
pub(super) struct Client {
    pub(super) handle: AdminHandle,
    pub(super) clock: Arc<Clock>,
    driver: DriverHandle,
    pub(super) timeout: Duration,
    pub(super) request_timeout: Duration,
}

impl Admin {
    /// Creates an admin client with Kafka's defaults. `cluster` is a list of addresses, such as
    /// `host:port,host:port`, or a [`ClientConfig`].
    ///
    /// # Errors
    /// Like [`AdminBuilder::build`].
    pub fn new(cluster: impl Into<ClientConfig>) -> Result<Self> {
        Self::builder(cluster).build()
    }

    /// Returns a builder, to change settings before the client is created.
    pub fn builder(cluster: impl Into<ClientConfig>) -> AdminBuilder {
        let settings =
            cluster.into().into_settings(|client| AdminConfig { client, ..Default::default() });
        AdminBuilder { settings, topics: MetadataTopics::Wanted }
    }

    /// Returns a builder with settings by their Kafka names, such as those of a [properties
    /// file](crate::properties::read).
    pub fn from_properties<K: AsRef<str>, V: AsRef<str>>(
        properties: impl IntoIterator<Item = (K, V)>,
    ) -> AdminBuilder {
        let builder = Self::builder(ClientConfig::default());
        crate::properties::set_all(builder, properties, AdminBuilder::set)
    }

    /// Returns a snapshot of the metrics. docs/metrics.md lists them.
    pub fn metrics(&self) -> Metrics {
        Meter::new(self.0.handle.client(), &self.0.clock).snapshot()
    }

    /// Returns the metadata of the cluster that this client has, and its refreshes.
    pub fn metadata(&self) -> MetadataWatch {
        MetadataWatch::new(self.0.handle.metadata().clone(), Arc::clone(&self.0.clock))
    }

    /// Closes the client, and waits until its connections are closed. Requests in flight fail. If
    /// this future is dropped, the client closes in the background.
    pub async fn close(&self) {
        if self.0.clock.process.is_forked() {
            return;
        }
        self.0.handle.close();
        self.0.driver.ended().await;
    }
}

impl ClientConfig {
    /// Checks that the cluster can be reached and accepts the login, for example when a service
    /// starts. Dropping the future has no effect.
    ///
    /// # Errors
    /// A setting is invalid, or each address has failed once. The text contains the last cause.
    pub async fn check(&self) -> Result<()> {
        let admin = Admin::new(self)?;
        let outcome = admin.metadata().first_contact().await;
        admin.close().await;
        outcome
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        if self.clock.process.is_forked() {
            return;
        }
        self.handle.close();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::OffsetSpec;

    #[test]
    fn negative_timestamp_selects_the_first_record() {
        assert_eq!([-2, -1, 0, 1].map(|at| OffsetSpec::AtTimestamp(at).to_wire()), [0, 0, 0, 1]);
    }

    #[tokio::test]
    async fn admin_43_duplicate_group_is_refused_before_sending() -> Result<()> {
        let error = Admin::new("localhost:1")?
            .delete_groups(["a", "b", "a"])
            .await
            .expect_err("a duplicate");
        assert_eq!(error.to_string(), "the call names `a` twice");
        Ok(())
    }
}
