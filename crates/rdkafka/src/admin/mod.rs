//! [`AdminClient`]: manages topics, settings and groups.

mod configs;
mod topics;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use configs::ConfigChange;
pub use configs::{
    AlterConfig, ConfigEntry, ConfigResource, ConfigSource, OwnedResourceSpecifier,
    ResourceSpecifier,
};
use milena::Admin;
use milena::admin::{AdminRequest, PerItem};
use milena_core::admin::Versioned;
use milena_protocol::messages::AlterConfigsRequest;
pub use topics::{NewPartitions, NewTopic, PartitionAssignment, TopicReplication};

use crate::client::{Client, DefaultClientContext, EventQueue, lookups};
use crate::config::{FromClientConfig, FromClientConfigAndContext};
use crate::enums::{RDKafkaRespErr, RDKafkaType};
use crate::error::{KafkaError, KafkaResult, RDKafkaError, RDKafkaErrorCode};
use crate::util::Timeout;
use crate::{ClientConfig, ClientContext, Offset, TopicPartitionList};

/// The name of a topic, with its error if it has failed.
pub type TopicResult = Result<String, (String, RDKafkaErrorCode)>;

/// The name of a group, with its error if it has failed.
pub type GroupResult = TopicResult;

/// The settings of a resource, or its error.
pub type ConfigResourceResult = Result<ConfigResource, RDKafkaErrorCode>;

/// A resource, with its error if it has failed.
pub type AlterConfigsResult =
    Result<OwnedResourceSpecifier, (OwnedResourceSpecifier, RDKafkaErrorCode)>;

/// The options of a call.
#[derive(Default)]
pub struct AdminOptions {
    timeout: Option<Timeout>,
    validate_only: bool,
}

impl AdminOptions {
    /// Returns the defaults.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the timeout of the whole call. The default is socket.timeout.ms.
    pub fn request_timeout<T: Into<Timeout>>(self, timeout: Option<T>) -> Self {
        Self { timeout: timeout.map(T::into), ..self }
    }

    /// Has no effect: the broker may take as long as the whole call.
    pub fn operation_timeout<T: Into<Timeout>>(self, _timeout: Option<T>) -> Self {
        self
    }

    /// Lets the broker only check new topics, partitions or settings.
    pub fn validate_only(self, validate_only: bool) -> Self {
        Self { validate_only, ..self }
    }

    /// Has no effect: each request goes to the broker that is responsible for it.
    pub fn broker_id<T: Into<Option<i32>>>(self, _id: T) -> Self {
        self
    }
}

/// Manages a cluster. A call starts at once, and continues if its future is dropped.
pub struct AdminClient<C: ClientContext>(Arc<Client<C>>);

impl FromClientConfig for AdminClient<DefaultClientContext> {
    fn from_config(config: &ClientConfig) -> KafkaResult<Self> {
        config.create_with_context(DefaultClientContext)
    }
}

impl<C: ClientContext> FromClientConfigAndContext<C> for AdminClient<C> {
    fn from_config_and_context(config: &ClientConfig, context: C) -> KafkaResult<Self> {
        let properties = config.create_native_config()?;
        let client = Client::new(config, properties, RDKafkaType::RD_KAFKA_PRODUCER, context)?;
        client.native.admin().map_err(KafkaError::creation)?;
        Ok(Self(Arc::new(client)))
    }
}

impl<C: ClientContext> fmt::Debug for AdminClient<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AdminClient").finish_non_exhaustive()
    }
}

/// A running call.
struct AdminTask {
    admin: Admin,
    events: Arc<EventQueue>,
    timeout: Duration,
    validate_only: bool,
}

impl AdminTask {
    /// Sends a request, and returns the result of each item, such as a topic. A broker's error code
    /// fails only its item. An error without such a code, like a timeout, fails the whole call.
    async fn items<K, T, O>(
        &self,
        request: AdminRequest<PerItem<K, T>, O>,
    ) -> milena::Result<Vec<(K, Result<T, RDKafkaErrorCode>)>> {
        let results = request.timeout(self.timeout).await?;

        let mut items = Vec::new();
        for (key, result) in results {
            match result {
                Ok(value) => items.push((key, Ok(value))),
                Err(error) if error.code().is_none() => return Err(error),
                Err(error) => items.push((key, Err(self.events.report_and_get_code(error)))),
            }
        }
        Ok(items)
    }

    /// Like [`items`](Self::items), for requests whose result is only the name of a topic or group.
    async fn names<T, O>(
        &self,
        request: AdminRequest<PerItem<String, T>, O>,
    ) -> milena::Result<Vec<TopicResult>> {
        Ok(self.items(request).await?.into_iter().map(by_key).collect())
    }

    async fn delete_records(&self, list: TopicPartitionList) -> milena::Result<TopicPartitionList> {
        let topics: BTreeSet<_> = list.partitions().map(|name| name.topic.to_string()).collect();
        let topics = Vec::from_iter(topics);
        let metadata = lookups::metadata(&self.admin, Some(topics)).timeout(self.timeout).await?;

        // Leave out the partitions that do not exist, because Milena would wait for them.
        let existing: Vec<_> = list
            .offsets()
            .filter(|(name, _)| !lookups::lacks_partition(&metadata, name))
            .filter_map(|(name, offset)| Some((name.clone(), offset.to_raw()?)))
            .collect();
        let results = BTreeMap::from_iter(self.items(self.admin.delete_records(existing)).await?);

        list.update(|name, value| {
            let result =
                results.get(name).copied().unwrap_or(Err(RDKafkaErrorCode::UnknownPartition));
            value.offset = Offset::or_invalid(result.ok());
            value.error = result.err();
        });
        Ok(list)
    }

    async fn alter_config(&self, change: ConfigChange) -> milena::Result<AlterConfigsResult> {
        let ConfigChange { specifier, target, resource } = change;
        let request = Versioned::new(AlterConfigsRequest {
            resources: vec![resource],
            validate_only: self.validate_only,
        });
        let response = self.admin.send_request(target, request).timeout(self.timeout).await?;

        let refusal = response.responses.into_iter().find(|result| !result.error_code.is_ok());
        let Some(refusal) = refusal else { return Ok(Ok(specifier)) };

        let code = RDKafkaRespErr::of(refusal.error_code.0).into();
        let error = RDKafkaError::new(code, refusal.error_message.unwrap_or_default());
        Ok(Err((specifier, self.events.report_and_get_code(error))))
    }
}

/// Converts the result of an item to rdkafka's form, which has the key instead of a value.
fn by_key<K, T>(
    (key, result): (K, Result<T, RDKafkaErrorCode>),
) -> Result<K, (K, RDKafkaErrorCode)> {
    match result {
        Ok(_) => Ok(key),
        Err(code) => Err((key, code)),
    }
}

impl<C: ClientContext> AdminClient<C> {
    /// Returns the calls that all clients have.
    pub fn inner(&self) -> &Client<C> {
        &self.0
    }

    /// Creates topics, and waits until their partitions have leaders.
    pub fn create_topics<'a, I: IntoIterator<Item = &'a NewTopic<'a>>>(
        &self,
        topics: I,
        options: &AdminOptions,
    ) -> impl Future<Output = KafkaResult<Vec<TopicResult>>> + use<C, I> {
        let topics = topics.into_iter().map(NewTopic::convert).collect();
        self.run(topics, options, |task, topics: Vec<_>| {
            Box::pin(async move {
                let request = task.admin.create_topics(topics);
                let request = if task.validate_only {
                    request.validate_only(true)
                } else {
                    request.wait_for_leaders()
                };
                task.names(request).await
            })
        })
    }

    /// Deletes topics.
    pub fn delete_topics(
        &self,
        topics: &[&str],
        options: &AdminOptions,
    ) -> impl Future<Output = KafkaResult<Vec<TopicResult>>> + use<C> {
        self.run(Ok(owned(topics)), options, |task, topics| {
            Box::pin(async move { task.names(task.admin.delete_topics(topics)).await })
        })
    }

    /// Deletes groups that have no members.
    pub fn delete_groups(
        &self,
        groups: &[&str],
        options: &AdminOptions,
    ) -> impl Future<Output = KafkaResult<Vec<GroupResult>>> + use<C> {
        self.run(Ok(owned(groups)), options, |task, groups| {
            Box::pin(async move { task.names(task.admin.delete_groups(groups)).await })
        })
    }

    /// Adds partitions to topics.
    pub fn create_partitions<'a, I: IntoIterator<Item = &'a NewPartitions<'a>>>(
        &self,
        partitions: I,
        options: &AdminOptions,
    ) -> impl Future<Output = KafkaResult<Vec<TopicResult>>> + use<C, I> {
        let topics = partitions.into_iter().map(NewPartitions::convert).collect();
        self.run(topics, options, |task, topics: Vec<_>| {
            Box::pin(async move {
                let request = task.admin.create_partitions(topics);
                task.names(request.validate_only(task.validate_only)).await
            })
        })
    }

    /// Deletes the records before these offsets. Returns the new first offset or the error of each
    /// partition.
    pub fn delete_records(
        &self,
        offsets: &TopicPartitionList,
        options: &AdminOptions,
    ) -> impl Future<Output = KafkaResult<TopicPartitionList>> + use<C> {
        self.run(Ok(offsets.clone()), options, |task, list| {
            Box::pin(async move { task.delete_records(list).await })
        })
    }

    /// Returns the settings of resources.
    pub fn describe_configs<'a, I: IntoIterator<Item = &'a ResourceSpecifier<'a>>>(
        &self,
        resources: I,
        options: &AdminOptions,
    ) -> impl Future<Output = KafkaResult<Vec<ConfigResourceResult>>> + use<C, I> {
        let resources: (Vec<_>, Vec<_>) =
            resources.into_iter().map(|resource| resource.convert()).unzip();

        self.run(Ok(resources), options, |task, (specifiers, resources)| {
            Box::pin(async move {
                let results = task.items(task.admin.describe_configs(resources)).await?;
                let described =
                    results.into_iter().zip(specifiers).map(|((_, entries), specifier)| {
                        let entries = entries?.into_iter().map(ConfigEntry::of).collect();
                        Ok(ConfigResource { specifier, entries })
                    });
                Ok(described.collect())
            })
        })
    }

    /// Replaces all settings of resources.
    pub fn alter_configs<'a, I: IntoIterator<Item = &'a AlterConfig<'a>>>(
        &self,
        configs: I,
        options: &AdminOptions,
    ) -> impl Future<Output = KafkaResult<Vec<AlterConfigsResult>>> + use<C, I> {
        let changes = configs.into_iter().map(AlterConfig::convert).collect();
        self.run(Ok(changes), options, |task, changes: Vec<_>| {
            Box::pin(async move {
                let mut results = Vec::new();
                for change in changes {
                    results.push(task.alter_config(change).await?);
                }
                Ok(results)
            })
        })
    }

    /// Starts a call on the background runtime, and returns a future for its result.
    ///
    /// An admin client has no `poll`, so this future also runs the callbacks of the context: the
    /// refresh of OAuth tokens while it waits, and the queued callbacks when the call has ended.
    fn run<A: Send + 'static, T: Send + 'static>(
        &self,
        argument: KafkaResult<A>,
        options: &AdminOptions,
        call: fn(AdminTask, A) -> milena::admin::AdminFuture<T>,
    ) -> impl Future<Output = KafkaResult<T>> + use<A, C, T> {
        let client = Arc::clone(&self.0);
        let native = &self.0.native;

        let started = argument.and_then(|argument| {
            let timeout = options
                .timeout
                .map_or(native.config.millis("socket.timeout.ms"), Timeout::duration);
            let mut task = AdminTask {
                admin: native.admin().map_err(KafkaError::creation)?,
                events: Arc::clone(&native.events),
                timeout,
                validate_only: options.validate_only,
            };

            Ok(native.runtime.spawn(async move {
                // A call without items must also fail if the cluster cannot be reached.
                let started_at = Instant::now();
                lookups::metadata(&task.admin, Some(Vec::new())).timeout(timeout).await?;

                task.timeout = timeout.saturating_sub(started_at.elapsed());
                call(task, argument).await
            }))
        });

        async move {
            let result = client.native.tokens.respond_during(&**client.context(), started?).await;
            client.handle_events(Default::default).for_each(drop);

            let result = result.map_err(|_| KafkaError::Canceled)?;
            // rdkafka programs expect a timeout from an admin call that reaches no broker, because
            // librdkafka waits for a connection until the call times out.
            result.map_err(|error| match client.log_and_get_code(error.into()) {
                RDKafkaErrorCode::BrokerTransportFailure => {
                    KafkaError::AdminOp(RDKafkaErrorCode::OperationTimedOut)
                }
                code => KafkaError::AdminOp(code),
            })
        }
    }
}

fn owned(names: &[&str]) -> Vec<String> {
    names.iter().map(|&name| name.to_owned()).collect()
}
