//! [`Admin`]: manages topics, and describes topics, their settings and offsets, and the cluster.
//!
//! | file | what it is |
//! |---|---|
//! | `request.rs` | [`AdminRequest`], a request that is sent when it is awaited, and [`PerItem`] |
//! | `acls.rs`, `quotas.rs` | the calls for ACLs and for client quotas |
//! | `groups.rs` | the calls for groups and their offsets |
//! | `topic.rs` | [`NewTopic`], [`TopicDescription`] and their parts |
//! | `users.rs` | the calls for SCRAM credentials |

mod acls;
mod groups;
mod quotas;
mod request;
mod topic;
mod users;

use std::{sync::Arc, time::Duration};

pub use groups::{GroupDescription, GroupListing, MemberDescription};
use milena_core::{
    admin::{
        AdminConfig, AdminEngine, AdminHandle, ListOffsetsHandler, RetryPolicy, Target, metadata_request,
    },
    cluster::TopicPartition,
    metadata::MetadataTopics,
};
use milena_protocol::{
    ErrorCode,
    messages::{
        CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
        DeleteTopicState, DeleteTopicsRequest, DescribeConfigsRequest, DescribeConfigsResource,
        MetadataResponse,
    },
};
pub use quotas::{QuotaAlteration, QuotaEntity};
pub use request::{AdminFuture, AdminRequest, PerItem};
use request::{Call, Versioned};
pub use topic::{ConfigEntry, CreatedTopic, NewTopic, PartitionDescription, TopicDescription};
pub use users::{ScramAlteration, ScramCredentialInfo, ScramMechanism};

use crate::{
    client_config::{ClientConfig, Settings},
    clock::Clock,
    driver::{self, DriverHandle},
    error::{Error, Result},
    metadata::MetadataWatch,
};

/// Kafka's `ConfigResource.Type.TOPIC`.
const RESOURCE_TOPIC: i8 = 2;
/// Kafka's `ConfigEntry.ConfigSource.DEFAULT_CONFIG`.
const SOURCE_DEFAULT: i8 = 5;

/// Selects an offset of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum OffsetSpec {
    /// The first offset in the log (the log start offset).
    Earliest,
    /// The high watermark: the offset after the last record that consumers can read.
    Latest,
    /// The first record with this timestamp or a later one, in milliseconds since the Unix epoch.
    AtTimestamp(i64),
}

impl OffsetSpec {
    pub(crate) const fn to_wire(self) -> i64 {
        match self {
            Self::Earliest => -2,
            Self::Latest => -1,
            // Negative numbers have a special meaning in the request. No record has a negative timestamp.
            Self::AtTimestamp(millis) if millis < 0 => 0,
            Self::AtTimestamp(millis) => millis,
        }
    }
}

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
        let (engine, handle) = AdminEngine::new(&config.client, self.topics, rand::random(), clock.now());
        let signal = Arc::clone(handle.signal());
        let max_frame = config.client.max_response_size;
        let driver = driver::spawn("milena-admin", engine, signal, Arc::clone(&clock), channels, max_frame)?;
        let (timeout, request_timeout) = (config.api_timeout, config.client.request_timeout);
        Ok(Admin(Arc::new(Client { handle, clock, driver, timeout, request_timeout })))
    }
}

/// Manages a Kafka cluster: its topics, groups and offsets.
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
        properties
            .into_iter()
            .fold(builder, |builder, (key, value)| builder.set(key.as_ref(), value.as_ref()))
    }

    /// Creates a topic. On an Apache Kafka each broker learns of it a little later: until then it answers that it has no such topic.
    pub fn create_topic(&self, topic: NewTopic) -> AdminRequest<CreatedTopic> {
        AdminRequest::new(self, async move |call| {
            let created = create_topics(&call, vec![topic]).await?.all()?;
            created.into_iter().next().ok_or_else(|| Error::incomplete("the topic"))
        })
    }

    /// Creates topics, as [`Admin::create_topic`] does.
    pub fn create_topics(
        &self,
        topics: impl IntoIterator<Item = NewTopic>,
    ) -> AdminRequest<PerItem<String, CreatedTopic>> {
        let topics = topics.into_iter().collect();
        AdminRequest::new(self, async move |call| create_topics(&call, topics).await)
    }

    /// Deletes topics with all their records.
    pub fn delete_topics<T: AsRef<str>>(
        &self,
        topics: impl IntoIterator<Item = T>,
    ) -> AdminRequest<PerItem<String, ()>> {
        let names = names(topics);
        AdminRequest::new(self, async move |call| delete_topics(&call, names).await)
    }

    /// Returns all topics of the cluster, by name.
    pub fn list_topics(&self) -> AdminRequest<Vec<TopicDescription>> {
        AdminRequest::new(self, async move |call| {
            let answer = topic_metadata(&call, None).await?;
            let mut topics: Vec<_> = answer.topics.into_iter().map(TopicDescription::from).collect();
            topics.sort_by(|a, b| a.name.cmp(&b.name));
            Ok(topics)
        })
    }

    /// Returns topics with their partitions.
    pub fn describe_topics<T: AsRef<str>>(
        &self,
        topics: impl IntoIterator<Item = T>,
    ) -> AdminRequest<PerItem<String, TopicDescription>> {
        let names = names(topics);
        AdminRequest::new(self, async move |call| describe_topics(&call, names).await)
    }

    /// Returns the settings of a topic.
    pub fn describe_configs(&self, topic: &str) -> AdminRequest<Vec<ConfigEntry>> {
        let topic = topic.to_owned();
        AdminRequest::new(self, async move |call| describe_configs(&call, topic).await)
    }

    /// Returns offsets of partitions. None if no record has the requested timestamp or a later one.
    pub fn list_offsets(
        &self,
        partitions: impl IntoIterator<Item = (TopicPartition, OffsetSpec)>,
    ) -> AdminRequest<PerItem<TopicPartition, Option<i64>>> {
        let partitions = partitions.into_iter().collect();
        AdminRequest::new(self, async move |call| list_offsets(&call, partitions).await)
    }

    /// Returns the metadata of the cluster that this client has, and its refreshes.
    pub fn metadata(&self) -> MetadataWatch {
        MetadataWatch::new(self.0.handle.metadata().clone(), Arc::clone(&self.0.clock))
    }

    /// Closes the client, and waits until its connections are closed. Requests in flight fail. If this future is dropped, the
    /// client closes in the background.
    pub async fn close(&self) {
        self.0.handle.close();
        self.0.driver.ended().await;
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        self.handle.close();
    }
}

fn names<T: AsRef<str>>(topics: impl IntoIterator<Item = T>) -> Vec<String> {
    topics.into_iter().map(|topic| topic.as_ref().to_owned()).collect()
}

async fn create_topics(call: &Call, topics: Vec<NewTopic>) -> Result<PerItem<String, CreatedTopic>> {
    let names = topics.iter().map(|topic| topic.name.clone()).collect();
    let topics = topics.into_iter().map(|topic| CreatableTopic {
        name: topic.name,
        num_partitions: topic.partitions,
        replication_factor: topic.replication_factor,
        assignments: (0..)
            .zip(topic.assignments)
            .map(|(partition_index, broker_ids)| CreatableReplicaAssignment { partition_index, broker_ids })
            .collect(),
        configs: topic
            .configs
            .into_iter()
            .map(|(name, value)| CreatableTopicConfig { name, value: Some(value) })
            .collect(),
    });
    let request =
        CreateTopicsRequest { topics: topics.collect(), timeout_ms: call.timeout_ms(), ..Default::default() };
    let policy = RetryPolicy::errors_of::<CreateTopicsRequest>(|response| {
        not_controller(response.topics.iter().map(|topic| topic.error_code))
    });
    let answer = call.send(Target::Controller, Versioned::new(request), policy).await?;
    let answered = answer.topics.into_iter().map(|topic| {
        let refused = Error::check_topic(&topic.name, topic.error_code, topic.error_message.as_deref());
        let created = CreatedTopic {
            id: topic.topic_id,
            partitions: Some(topic.num_partitions).filter(|count| *count >= 0),
            replication_factor: Some(topic.replication_factor).filter(|count| *count >= 0),
        };
        (topic.name, refused.map(|()| created))
    });
    Ok(PerItem::in_order(names, answered))
}

async fn delete_topics(call: &Call, names: Vec<String>) -> Result<PerItem<String, ()>> {
    let states = names.iter().map(|name| DeleteTopicState { name: Some(name.clone()), ..Default::default() });
    let request = Versioned::new(DeleteTopicsRequest {
        topics: states.collect(),
        timeout_ms: call.timeout_ms(),
        ..Default::default()
    })
    // Before version 6, topic names are in another field. All brokers since Kafka 2.8 have version 6.
    .at_least(6);
    let policy = RetryPolicy::errors_of::<DeleteTopicsRequest>(|response| {
        not_controller(response.responses.iter().map(|topic| topic.error_code))
    });
    let answer = call.send(Target::Controller, request, policy).await?;
    let answered = answer.responses.into_iter().map(|topic| {
        let name = topic.name.unwrap_or_default();
        let refused = Error::check_topic(&name, topic.error_code, topic.error_message.as_deref());
        (name, refused)
    });
    Ok(PerItem::in_order(names, answered))
}

async fn describe_topics(call: &Call, names: Vec<String>) -> Result<PerItem<String, TopicDescription>> {
    let answer = topic_metadata(call, Some(names.clone())).await?;
    let answered = answer.topics.into_iter().map(|topic| {
        let name = topic.name.clone().unwrap_or_default();
        let refused = Error::check_topic(&name, topic.error_code, None);
        (name, refused.map(|()| TopicDescription::from(topic)))
    });
    Ok(PerItem::in_order(names, answered))
}

async fn describe_configs(call: &Call, topic: String) -> Result<Vec<ConfigEntry>> {
    let resource = DescribeConfigsResource {
        resource_type: RESOURCE_TOPIC,
        resource_name: topic,
        configuration_keys: None,
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let answer = call.send(Target::Any, Versioned::new(request), RetryPolicy::lost()).await?;
    let result = answer.results.into_iter().next().ok_or_else(|| Error::incomplete("the topic"))?;
    Error::check_topic(&result.resource_name, result.error_code, result.error_message.as_deref())?;
    let entries = result.configs.into_iter().map(|entry| ConfigEntry {
        name: entry.name,
        value: entry.value,
        is_default: entry.config_source == SOURCE_DEFAULT,
        read_only: entry.read_only,
    });
    Ok(entries.collect())
}

async fn list_offsets(
    call: &Call,
    specs: Vec<(TopicPartition, OffsetSpec)>,
) -> Result<PerItem<TopicPartition, Option<i64>>> {
    let timestamps = specs.iter().map(|(partition, spec)| (partition.clone(), spec.to_wire())).collect();
    let partitions = specs.into_iter().map(|(partition, _)| partition).collect();
    call.send_items(ListOffsetsHandler { timestamps, timeout_ms: call.timeout_ms() }, partitions).await
}

async fn topic_metadata(call: &Call, topics: Option<Vec<String>>) -> Result<MetadataResponse> {
    call.send(Target::Any, metadata_request(topics), RetryPolicy::lost()).await
}

/// Returns NOT_CONTROLLER if any topic has this error. The broker has then changed nothing, and the request
/// is sent to another broker.
fn not_controller(mut codes: impl Iterator<Item = ErrorCode>) -> ErrorCode {
    codes.find(|code| *code == ErrorCode::NOT_CONTROLLER).unwrap_or(ErrorCode::NONE)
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

    #[test]
    fn broker_timeout_is_that_of_the_answer() -> Result<()> {
        let builder = Admin::builder("localhost:9092").set("request.timeout.ms", "2000");
        let (admin, seconds) = (builder.build()?, Duration::from_secs);
        let timeout_ms = |timeout| Call { admin: admin.clone(), timeout }.timeout_ms();
        assert_eq!([seconds(1), seconds(9)].map(timeout_ms), [1_000, 2_000]);
        Ok(())
    }
}
