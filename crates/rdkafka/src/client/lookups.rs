//! Looks up metadata, watermarks and groups. These calls block, and never create a topic.

use std::time::{Duration, Instant};

use milena::admin::{AdminRequest, OffsetSpec};
use milena::consumer::IsolationLevel;
use milena::metadata::MetadataView;
use milena::{Admin, TopicPartition};
use milena_core::admin::{Target, Versioned, metadata_request};
use milena_protocol::messages::{DescribeGroupsRequest, MetadataResponse};

use super::{Client, ClientContext};
use crate::error::{KafkaError, KafkaResult, RDKafkaError, RDKafkaErrorCode};
use crate::groups::{GroupInfo, GroupList};
use crate::metadata::Metadata;
use crate::util::Timeout;

impl<C: ClientContext> Client<C> {
    /// Returns the brokers, and one topic or all topics.
    ///
    /// If the answer shows that a topic of this client has changed, the client refreshes its own
    /// metadata before the call returns. The answer is returned even if that takes too long.
    pub fn fetch_metadata<T: Into<Timeout>>(
        &self,
        topic: Option<&str>,
        timeout: T,
    ) -> KafkaResult<Metadata> {
        let timeout = timeout.into();
        let deadline = Instant::now() + timeout.duration();

        let topics = topic.map(|topic| vec![topic.to_owned()]);
        let response = self.look_up(timeout, async |admin, timeout| {
            Ok(metadata(admin, topics).timeout(timeout).await?)
        });
        let response = response.map_err(KafkaError::MetadataFetch)?;

        if let Some(own_metadata) = self.native.own_metadata.get() {
            // Even a call without a timeout must not keep its answer back for good, if only the
            // admin client can reach a broker.
            let give_up_at = Instant::now() + self.native.config.millis("socket.timeout.ms");
            let is_complete = topic.is_none();
            self.wait(
                Some(deadline.min(give_up_at)),
                own_metadata.catch_up(&response, is_complete),
            );
        }

        Ok(Metadata::new(response))
    }

    /// Returns the first offset of a partition, and the offset after its last record.
    pub fn fetch_watermarks<T: Into<Timeout>>(
        &self,
        topic: &str,
        partition: i32,
        timeout: T,
    ) -> KafkaResult<(i64, i64)> {
        let partition = TopicPartition::new(topic, partition);
        let level = match self.native.config.text("isolation.level") {
            "read_committed" => IsolationLevel::ReadCommitted,
            _ => IsolationLevel::ReadUncommitted,
        };

        let found = self.look_up(timeout.into(), async |admin, timeout| {
            let topics = Some(vec![topic.to_owned()]);
            if lacks_partition(&metadata(admin, topics).timeout(timeout).await?, &partition) {
                let reason = format!("{partition} does not exist");
                return Err(RDKafkaError::new(RDKafkaErrorCode::UnknownPartition, reason));
            }

            let offset = async |spec| {
                admin
                    .list_offsets([(partition.clone(), spec)])
                    .isolation_level(level)
                    .timeout(timeout)
                    .await?
                    .one()
            };
            let (low, high) =
                tokio::try_join!(offset(OffsetSpec::Earliest), offset(OffsetSpec::Latest))?;
            Ok((low.unwrap_or(-1), high.unwrap_or(-1)))
        });
        found.map_err(KafkaError::MetadataFetch)
    }

    /// Returns the id of the cluster, if a broker answers in time.
    pub fn fetch_cluster_id<T: Into<Timeout>>(&self, timeout: T) -> Option<String> {
        let response = self.look_up(timeout.into(), async |admin, timeout| {
            Ok(metadata(admin, Some(Vec::new())).timeout(timeout).await?)
        });
        response.ok()?.cluster_id
    }

    /// Describes one group or all groups.
    pub fn fetch_group_list<T: Into<Timeout>>(
        &self,
        group: Option<&str>,
        timeout: T,
    ) -> KafkaResult<GroupList> {
        let found = self.look_up(timeout.into(), async |admin, timeout| {
            let mut described = Vec::new();
            for (broker, listed) in admin.list_groups().timeout(timeout).await? {
                let groups = listed?
                    .into_iter()
                    .map(|listed| listed.group_id)
                    .filter(|id| group.is_none_or(|group| group == id))
                    .collect();

                let request =
                    Versioned::new(DescribeGroupsRequest { groups, ..Default::default() });
                let response =
                    admin.send_request(Target::Node(broker), request).timeout(timeout).await?;
                described.extend(response.groups.into_iter().map(GroupInfo::new));
            }

            Ok(GroupList(described))
        });
        found.map_err(KafkaError::GroupListFetch)
    }

    /// Runs a lookup with the admin client, and blocks until it ends or times out. The reason of a
    /// failure is logged, together with the current connection failures.
    fn look_up<T>(
        &self,
        timeout: Timeout,
        call: impl AsyncFnOnce(&Admin, Duration) -> Result<T, RDKafkaError>,
    ) -> Result<T, RDKafkaErrorCode> {
        let admin = self.native.admin().map_err(|error| self.log_and_get_code(error.into()))?;

        let result = self.wait(timeout.deadline(), call(&admin, timeout.duration()));
        let result = result.unwrap_or_else(|| {
            let view = admin.metadata().view();

            // With only the bootstrap addresses in the metadata, no broker has answered yet.
            let code = if view.cluster.is_bootstrap() {
                RDKafkaErrorCode::BrokerTransportFailure
            } else {
                RDKafkaErrorCode::OperationTimedOut
            };
            Err(RDKafkaError::new(code, "the lookup has timed out"))
        });

        result.map_err(|error| {
            let reason = with_failures(&error.string(), &admin.metadata().view());
            self.log_and_get_code(RDKafkaError::new(error.code(), reason))
        })
    }
}

/// Requests the metadata of these topics, or of all.
pub(crate) fn metadata(
    admin: &Admin,
    topics: Option<Vec<String>>,
) -> AdminRequest<MetadataResponse> {
    admin.send_request(Target::Any, metadata_request(topics))
}

/// Whether a partition does not exist. Milena would wait for it, but librdkafka fails at once.
pub(crate) fn lacks_partition(response: &MetadataResponse, partition: &TopicPartition) -> bool {
    response.topics.iter().any(|topic| {
        if topic.name.as_deref() != Some(&partition.topic) {
            return false;
        }

        // Any other error leaves open which partitions the topic has.
        let is_conclusive = topic.error_code.is_ok()
            || topic.error_code == milena::ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
        let is_listed =
            usize::try_from(partition.partition).is_ok_and(|index| index < topic.partitions.len());
        is_conclusive && !is_listed
    })
}

/// Appends to `text` why each broker cannot be reached, unless `text` already contains that reason.
pub(crate) fn with_failures(text: &str, view: &MetadataView) -> String {
    let failures = view.connection_failures.values().filter(|failure| !text.contains(&***failure));
    failures.fold(text.to_owned(), |text, failure| format!("{text}; {failure}"))
}
