//! Metadata (key 3), versions 0 to 13.
//!
//! - Returns all topics, or topics by name, or by id from version 12. Versions 10 and 11 have the
//!   id field, but no Kafka broker supports it there.
//! - A request that creates a topic automatically gets UNKNOWN_TOPIC_OR_PARTITION, as in Kafka. But
//!   the response waits for the creation, so the next request finds the topic.
//! - A client without DESCRIBE cannot find out whether a topic with some name exists.
//! - The data comes from the metadata cache. The endpoints are those of the listener that the
//!   request arrived on.
//! - Never used: the top-level error code of version 13.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use milena_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use milena_protocol::messages::{MetadataRequest, MetadataRequestTopic, MetadataResponse};
use milena_protocol::{ErrorCode, Uuid};
use milena_security::acl::AclOperation;

use super::{ApiRow, RequestContext, each, row};
use crate::authorizer::{Resource, Rights};
use crate::control_plane::controller::validate_topic_name;
use crate::metadata_cache::{
    MetadataSnapshot, NO_LEADER, OFFSETS_TOPIC, PartitionMetadata, TopicMetadata, is_internal_topic,
};
use crate::node::auto_create::create;

pub(super) const API: ApiRow = row!(MetadataRequest, 0..=13, waits, [rights], error_response);

/// Limit for automatically created topics in one request. Listing many names is cheap for a client,
/// but creating each topic is work for the controller.
const MAX_AUTO_CREATED: usize = 1_000;

async fn handle(
    context: &RequestContext,
    mut request: MetadataRequest,
    rights: Rights,
) -> MetadataResponse {
    // Kafka ignores the names in a request that also has ids.
    if let Some(topics) = &mut request.topics
        && topics.iter().any(|topic| !topic.topic_id.is_zero())
    {
        topics.retain(|topic| !topic.topic_id.is_zero());
    }

    // Take the snapshot before topics are created. The response then reports a new topic as
    // unknown, so a client that fails to retry has the same problem here as on Kafka.
    let snapshot = context.broker.metadata_cache.snapshot();
    let create = request.allow_auto_topic_creation && context.broker.config.auto_create_topics;
    let refused = match &request.topics {
        Some(topics) if create => auto_create(context, topics, &rights).await,
        _ => BTreeMap::new(),
    };

    let view = MetadataQuery {
        snapshot: &snapshot,
        listener: &context.session.listener,
        version: context.version(),
        request: &request,
        rights: &rights,
    };
    let mut response = view.response();

    // A topic whose automatic creation has failed gets the error of that creation.
    for topic in &mut response.topics {
        if topic.error_code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
            && let Some(name) = &topic.name
            && let Some(error) = refused.get(name)
        {
            topic.error_code = *error;
        }
    }
    response
}

/// Creates the missing topics. Returns those that could not be created, with the error code.
async fn auto_create(
    context: &RequestContext,
    topics: &[MetadataRequestTopic],
    rights: &Rights,
) -> BTreeMap<String, ErrorCode> {
    let missing: BTreeSet<&str> = {
        let snapshot = context.broker.metadata_cache.load();
        let names = topics
            .iter()
            .filter(|topic| topic.topic_id.is_zero())
            .filter_map(|t| t.name.as_deref());
        // Skip other internal topics: clients are not allowed to use them, so do not let the
        // request wait for their creation.
        let is_served = |name: &str| name == OFFSETS_TOPIC || !is_internal_topic(name);
        let creatable = |name: &&str| {
            snapshot.topic(name).is_none()
                && validate_topic_name(name).is_ok()
                && is_served(name)
                && rights.can_describe_topic(name)
        };
        names.filter(creatable).take(MAX_AUTO_CREATED).collect()
    };

    let mut names = Vec::new();
    let mut refused = BTreeMap::new();
    for name in missing {
        if let Err(denied) = rights.authorize_creation(name) {
            refused.insert(name.to_owned(), denied.code());
        } else if context.record_mutations(context.broker.config.num_partitions as usize).is_ok() {
            names.push(name.to_owned());
        }
    }
    if names.is_empty() {
        return refused;
    }

    let mut responses = create(&context.broker, names).await;
    responses.retain(|(name, code)| {
        if code.is_ok() {
            tracing::info!(
                topic = name,
                "automatically created a topic because a client requested its metadata"
            );
        }
        // TOPIC_ALREADY_EXISTS is not a failure: another request has created the topic in the
        // meantime.
        !code.is_ok() && *code != ErrorCode::TOPIC_ALREADY_EXISTS
    });
    responses.into_iter().chain(refused).collect()
}

/// Answers one request from one snapshot of the metadata cache.
pub(super) struct MetadataQuery<'a> {
    pub(super) snapshot: &'a MetadataSnapshot,
    pub(super) listener: &'a str,
    pub(super) version: i16,
    pub(super) request: &'a MetadataRequest,
    pub(super) rights: &'a Rights,
}

impl MetadataQuery<'_> {
    pub(super) fn response(&self) -> MetadataResponse {
        let cluster_operations = self.rights.authorized_operations(
            self.request.include_cluster_authorized_operations,
            Resource::Cluster,
        );
        let controller =
            self.snapshot.controller_id().filter(|id| self.snapshot.broker(*id).is_some());

        MetadataResponse {
            brokers: self.brokers(),
            cluster_id: Some(self.snapshot.cluster_id().to_owned()),
            controller_id: controller.unwrap_or(NO_LEADER),
            topics: self.topics(),
            cluster_authorized_operations: cluster_operations,
            ..Default::default()
        }
    }

    /// The brokers that have the client's listener.
    fn brokers(&self) -> Vec<MetadataResponseBroker> {
        let reachable = self.snapshot.brokers().filter_map(|broker| {
            let endpoint = broker.endpoint(self.listener)?;
            Some(MetadataResponseBroker {
                node_id: broker.id,
                host: endpoint.host.clone(),
                port: i32::from(endpoint.port),
                rack: broker.rack.clone(),
            })
        });
        reachable.collect()
    }

    fn topics(&self) -> Vec<MetadataResponseTopic> {
        match &self.request.topics {
            // In version 0, the empty list means all topics: there is no null.
            Some(topics) if self.version > 0 || !topics.is_empty() => {
                let mut seen = BTreeSet::new();
                let first = |topic: &&MetadataRequestTopic| {
                    seen.insert((topic.topic_id, topic.name.clone()))
                };
                topics.iter().filter(first).map(|topic| self.topic(topic)).collect()
            }
            _ => {
                let mut all: Vec<&Arc<TopicMetadata>> = self.snapshot.topics().collect();
                all.retain(|topic| self.rights.can_describe_topic(&topic.name));
                all.sort_unstable_by(|a, b| a.name.cmp(&b.name));
                all.into_iter().map(|topic| self.known(topic)).collect()
            }
        }
    }

    fn topic(&self, requested: &MetadataRequestTopic) -> MetadataResponseTopic {
        let is_by_id = !requested.topic_id.is_zero() || requested.name.is_none();
        if self.version < 12 && is_by_id {
            let name = requested.name.clone().unwrap_or_default();
            return unknown(ErrorCode::INVALID_REQUEST, Some(name), requested.topic_id);
        }

        let is_denied = |name: &str| {
            self.rights.authorize(AclOperation::Describe, Resource::Topic(name)).is_err()
        };
        if !requested.topic_id.is_zero() {
            return match self.snapshot.topic_by_id(requested.topic_id) {
                Some(topic) if is_denied(&topic.name) => {
                    unknown(ErrorCode::TOPIC_AUTHORIZATION_FAILED, None, requested.topic_id)
                }
                Some(topic) => self.known(topic),
                None => unknown(ErrorCode::UNKNOWN_TOPIC_ID, None, requested.topic_id),
            };
        }

        let name = requested.name.clone().unwrap_or_default();
        if is_denied(&name) {
            return unknown(ErrorCode::TOPIC_AUTHORIZATION_FAILED, Some(name), Uuid::ZERO);
        }
        match self.snapshot.topic(&name) {
            Some(topic) => self.known(topic),
            None => {
                let code = match validate_topic_name(&name) {
                    Ok(()) => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                    Err(_) => ErrorCode::INVALID_TOPIC_EXCEPTION,
                };
                MetadataResponseTopic {
                    topic_authorized_operations: self.operations_on(&name),
                    ..unknown(code, Some(name), Uuid::ZERO)
                }
            }
        }
    }

    fn operations_on(&self, topic: &str) -> i32 {
        self.rights.authorized_operations(
            self.request.include_topic_authorized_operations,
            Resource::Topic(topic),
        )
    }

    fn known(&self, topic: &TopicMetadata) -> MetadataResponseTopic {
        MetadataResponseTopic {
            error_code: ErrorCode::NONE,
            name: Some(topic.name.to_string()),
            topic_id: topic.id,
            is_internal: is_internal_topic(&topic.name),
            partitions: topic
                .partitions()
                .iter()
                .map(|partition| self.partition(partition))
                .collect(),
            topic_authorized_operations: self.operations_on(&topic.name),
        }
    }

    /// The state of a partition, limited to what the request's version can express (Kafka:
    /// `ZkMetadataCache.getPartitionMetadata`).
    fn partition(&self, partition: &PartitionMetadata) -> MetadataResponsePartition {
        let leader = self.snapshot.broker(partition.leader);
        let error = match leader {
            Some(leader) if leader.endpoint(self.listener).is_some() => ErrorCode::NONE,
            Some(_) if self.version >= 6 => ErrorCode::LISTENER_NOT_FOUND,
            _ => ErrorCode::LEADER_NOT_AVAILABLE,
        };

        let reachable = |id: &i32| {
            self.snapshot.broker(*id).is_some_and(|broker| broker.endpoint(self.listener).is_some())
        };
        let mut response = MetadataResponsePartition {
            error_code: error,
            partition_index: partition.partition,
            leader_id: if error.is_ok() { partition.leader } else { NO_LEADER },
            leader_epoch: partition.leader_epoch,
            replica_nodes: partition.replicas.clone(),
            isr_nodes: partition.isr.clone(),
            offline_replicas: partition.offline_replicas(self.snapshot, self.listener),
        };

        // Clients of version 0 fail if they cannot find a broker of the partition in the response.
        if self.version == 0 {
            response.replica_nodes.retain(reachable);
            response.isr_nodes.retain(reachable);
            let missing = response.replica_nodes.len() < partition.replicas.len()
                || response.isr_nodes.len() < partition.isr.len();
            if error.is_ok() && missing {
                response.error_code = ErrorCode::REPLICA_NOT_AVAILABLE;
            }
        }

        response
    }
}

fn unknown(error_code: ErrorCode, name: Option<String>, topic_id: Uuid) -> MetadataResponseTopic {
    let is_internal = name.as_deref().is_some_and(is_internal_topic);
    MetadataResponseTopic { error_code, name, topic_id, is_internal, ..Default::default() }
}

/// Creates the response with the same error for all parts of the request.
fn error_response(request: &MetadataRequest, code: ErrorCode) -> MetadataResponse {
    let topics =
        each(request.topics.as_deref().unwrap_or_default(), |topic| MetadataResponseTopic {
            error_code: code,
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            ..Default::default()
        });
    MetadataResponse { topics, ..Default::default() }
}
