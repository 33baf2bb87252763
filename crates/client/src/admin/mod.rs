//! [`Admin`]: manages a cluster.
//!
//! | file | what it is |
//! |---|---|
//! | `request.rs`, `options.rs` | [`AdminRequest`], a request that is sent when it is awaited, its options, and [`PerItem`] |
//! | `item_call.rs` | a call with many items, from their brokers, their request and their response |
//! | `topics.rs`, `topic.rs` | the calls for topics, and their types |
//! | `offsets.rs`, `replicas.rs`, `log_dirs.rs` | the calls for the logs, leaders and replicas of partitions |
//! | `configs.rs` | the calls for settings |
//! | `cluster.rs`, `quorum.rs` | the calls for brokers, features and controllers |
//! | `groups.rs`, `share_groups.rs`, `streams_groups.rs`, `group_progress.rs` | the calls for groups and their offsets |
//! | `transactions.rs` | the calls for transactions and producers |
//! | `acls.rs`, `quotas.rs`, `users.rs`, `delegation_tokens.rs` | the calls for security |

mod acls;
mod cluster;
mod configs;
mod delegation_tokens;
mod group_progress;
mod groups;
mod item_call;
mod log_dirs;
mod offsets;
mod options;
mod quorum;
mod quotas;
mod replicas;
mod request;
mod share_groups;
mod streams_groups;
mod topic;
mod topics;
mod transactions;
mod users;

use std::sync::Arc;
use std::time::Duration;

pub use cluster::{BrokerDescription, ClusterDescription, FeatureMetadata, FeatureUpdate};
pub use configs::{ConfigAlteration, ConfigEntry, ConfigResource, ConfigSource, ConfigSynonym};
pub use delegation_tokens::{DelegationToken, NewDelegationToken};
pub use group_progress::{GroupProgress, PartitionProgress};
pub use groups::{GroupDescription, GroupListing, MemberDescription};
pub use log_dirs::{LogDirDescription, ReplicaInfo, TopicPartitionReplica};
use milena_core::admin::{AdminConfig, AdminEngine, AdminHandle};
use milena_core::metadata::MetadataTopics;
use milena_metrics::Metrics;
pub use offsets::OffsetSpec;
pub use options::{
    AlterOptions, CreateTopicsOptions, DescribeClusterOptions, DescribeConfigsOptions,
    DescribeProducersOptions, ListOffsetsOptions, ReassignmentOptions,
};
pub use quorum::{QuorumInfo, QuorumReplica, RaftVoterEndpoint};
pub use quotas::{QuotaAlteration, QuotaEntity};
pub use replicas::{ElectionType, PartitionReassignment};
use request::Call;
pub use request::{AdminFuture, AdminRequest, PerItem};
pub use share_groups::SharePartitionOffset;
pub use streams_groups::{
    StreamsAssignment, StreamsGroupDescription, StreamsMemberDescription, SubtopologyDescription,
};
pub use topic::{CreatedTopic, NewPartitions, NewTopic, PartitionDescription, TopicDescription};
pub use transactions::{ProducerDescription, TransactionDescription, TransactionFilter, TransactionListing};
pub use users::{ScramAlteration, ScramCredentialInfo, ScramMechanism};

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
        let (engine, mut handle) = AdminEngine::new(&config.client, self.topics, rand::random(), clock.now());
        handle.set_max_retries(config.retries);
        let signal = Arc::clone(handle.signal());
        let max_frame = config.client.max_response_size;
        let driver = driver::spawn("milena-admin", engine, signal, Arc::clone(&clock), channels, max_frame)?;
        let (timeout, request_timeout) = (config.api_timeout, config.client.request_timeout);
        Ok(Admin(Arc::new(Client { handle, clock, driver, timeout, request_timeout })))
    }
}

/// Manages a Kafka cluster: its topics, settings, replicas, groups, transactions and rights.
///
/// Each method returns an [`AdminRequest`]. Set its options first; awaiting it sends the request. Requests can run at the same
/// time. The client is cheap to clone, and closes when the last clone is dropped.
///
/// ```no_run
/// # async fn run() -> milena::Result<()> {
/// use milena::{Admin, NewTopic};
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
pub struct Admin(Arc<Client>);

#[derive(Debug)]
struct Client {
    handle: AdminHandle,
    clock: Arc<Clock>,
    driver: DriverHandle,
    timeout: Duration,
    request_timeout: Duration,
}

impl Admin {
    /// Creates an admin client with Kafka's defaults. `cluster` is a list of addresses, such as `host:port,host:port`, or a
    /// [`ClientConfig`].
    ///
    /// # Errors
    /// Like [`AdminBuilder::build`].
    pub fn new(cluster: impl Into<ClientConfig>) -> Result<Self> {
        Self::builder(cluster).build()
    }

    /// Returns a builder, to change settings before the client is created.
    pub fn builder(cluster: impl Into<ClientConfig>) -> AdminBuilder {
        let settings = cluster.into().into_settings(|client| AdminConfig { client, ..Default::default() });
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

    /// Closes the client, and waits until its connections are closed. Requests in flight fail. If this future is dropped, the
    /// client closes in the background.
    pub async fn close(&self) {
        if self.0.clock.process.is_forked() {
            return;
        }
        self.0.handle.close();
        self.0.driver.ended().await;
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

fn names<T: AsRef<str>>(topics: impl IntoIterator<Item = T>) -> Vec<String> {
    topics.into_iter().map(|topic| topic.as_ref().to_owned()).collect()
}

/// Converts a field that is negative if the broker has no value for it.
fn known<T: Default + PartialOrd>(value: T) -> Option<T> {
    (value >= T::default()).then_some(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn negative_timestamp_selects_the_first_record() {
        assert_eq!([-2, -1, 0, 1].map(|at| OffsetSpec::AtTimestamp(at).to_wire()), [0, 0, 0, 1]);
    }

    #[tokio::test]
    async fn admin_01_duplicate_group_is_refused_before_sending() -> Result<()> {
        let error = Admin::new("localhost:1")?.delete_groups(["a", "b", "a"]).await.expect_err("a duplicate");
        assert_eq!(error.to_string(), "the call names `a` twice");
        Ok(())
    }
}
