//! The requests that any broker can answer for the whole cluster.
//!
//! No request of the doctor changes the cluster. Where only a modifying request reveals a
//! permission, it names a member or a producer that cannot exist, so the broker checks the
//! permission and then rejects it.

use std::collections::BTreeSet;

use milena_core::cluster::NodeId;
use milena_core::network::Versioned;
use milena_protocol::messages::{
    ApiVersionsRequest, CreatableTopic, CreateTopicsRequest, DescribeClusterRequest,
    DescribeConfigsRequest, DescribeConfigsResource, EndTxnRequest, HeartbeatRequest,
    MetadataRequest, MetadataRequestTopic,
};
use milena_protocol::{ApiKey, ErrorCode};
use milena_security::acl::AclOperation;

use super::broker_details::{INTERNAL_TOPICS, OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC};
use super::observation::{BrokerView, ClusterDetails, RecordRule, Setup, TopicAccess};
use super::probe::Probe;
use crate::transport::Connector;

const TOPIC_RESOURCE: i8 = 2;
pub(super) const BROKER_RESOURCE: i8 = 4;
/// Coordinators append a UUID to the ids that they give to members, so no member has this id.
pub(super) const UNKNOWN_MEMBER: &str = "milena-doctor";
/// Producer ids are counted up from 0, so no producer has this id.
const UNKNOWN_PRODUCER: i64 = i64::MAX;
// Each of these is the first version of its request that has the named feature.
const CLUSTER_WITH_FENCED_BROKERS: i16 = 2;
const API_VERSIONS_WITH_IDENTITY: i16 = 5;
const CREATE_TOPICS_WITH_DEFAULTS: i16 = 4;
const METADATA_WITH_RIGHTS: i16 = 8;
const METADATA_WITHOUT_CREATION: i16 = 4;
/// The newest Fetch version of Kafka 3.7, by which we recognise that release. Since 3.7,
/// min.insync.replicas is capped at the replication factor (KAFKA-15583).
const FETCH_OF_KAFKA_3_7: i16 = 16;

/// Returns whether the peer is the broker `id`. `None` if it does not tell.
pub(super) async fn is_broker<C: Connector>(
    probe: &mut Probe<C>,
    view: &BrokerView,
    id: NodeId,
) -> Option<bool> {
    if view.cluster_id.is_some() && probe.supports(ApiKey::ApiVersions, API_VERSIONS_WITH_IDENTITY)
    {
        // The request names the cluster and the node that we expect, and any other broker responds
        // with REBOOTSTRAP_REQUIRED (KIP-1242).
        let request = ApiVersionsRequest {
            client_software_name: "milena".to_owned(),
            client_software_version: env!("CARGO_PKG_VERSION").to_owned(),
            cluster_id: view.cluster_id.clone(),
            node_id: id,
        };
        return match probe.request(Versioned::new(request)).await.ok()?.error_code {
            ErrorCode::NONE => Some(true),
            ErrorCode::REBOOTSTRAP_REQUIRED => Some(false),
            _ => None,
        };
    }

    // An older broker describes only its own settings, and only to a user with DescribeConfigs on
    // the cluster.
    let request = describe_settings(BROKER_RESOURCE, [id.to_string()], &["broker.id"]);
    match probe.request(request).await.ok()?.results.first()?.error_code {
        ErrorCode::NONE => Some(true),
        ErrorCode::INVALID_REQUEST => Some(false),
        _ => None,
    }
}

pub(super) fn describe_settings(
    resource_type: i8,
    names: impl IntoIterator<Item = String>,
    settings: &[&str],
) -> Versioned<DescribeConfigsRequest> {
    let resources = names.into_iter().map(|resource_name| DescribeConfigsResource {
        resource_type,
        resource_name,
        configuration_keys: Some(settings.iter().map(|&setting| setting.to_owned()).collect()),
    });
    Versioned::new(DescribeConfigsRequest { resources: resources.collect(), ..Default::default() })
}

pub(super) async fn cluster_details<C: Connector>(
    probe: &mut Probe<C>,
    view: &BrokerView,
    setup: &Setup,
) -> ClusterDetails {
    let limits_min_isr = probe.supports(ApiKey::Fetch, FETCH_OF_KAFKA_3_7);
    let mut details = ClusterDetails { limits_min_isr, ..ClusterDetails::default() };

    if !setup.topics.is_empty() {
        details.topics = topic_access(probe, &setup.topics).await;
        details.creatable_topics = creatable_topics(probe, setup, &details.topics).await;
    }
    for group in &setup.groups {
        details.groups.push(may_join(probe, group).await);
    }
    if let Some(id) = setup.transactional_id() {
        details.transactional_id = Some(may_transact(probe, id).await);
    }

    read_topic_settings(probe, view, &mut details).await;
    if !setup.topics.is_empty() {
        details.record_rules = record_rules(probe, &setup.topics).await;
    }
    details.registered_brokers = count_registered_brokers(probe).await;

    details
}

/// Returns the settings with which these topics refuse some records. An error is ignored, because
/// the report already mentions it for min.insync.replicas.
async fn record_rules<C: Connector>(probe: &mut Probe<C>, topics: &[String]) -> Vec<RecordRule> {
    /// Since Kafka 4.0, every topic refuses timestamps that are more than an hour ahead.
    const DEFAULT_MAX_AHEAD_MS: i64 = 3_600_000;
    const POLICY: &str = "cleanup.policy";
    const MAX_AHEAD: &str = "message.timestamp.after.max.ms";
    const MAX_AGE: &str = "message.timestamp.before.max.ms";
    const MAX_DIFFERENCE: &str = "message.timestamp.difference.max.ms";

    let settings = [POLICY, MAX_AHEAD, MAX_AGE, MAX_DIFFERENCE];
    let request = describe_settings(TOPIC_RESOURCE, topics.to_vec(), &settings);
    let Ok(response) = probe.request(request).await else { return Vec::new() };

    let mut rules = Vec::new();
    for result in response.results {
        for entry in result.configs {
            let value = entry.value.unwrap_or_default();
            let millis = value.parse().unwrap_or(i64::MAX);
            let field = match entry.name.as_str() {
                POLICY if value.contains("compact") => "keys",
                MAX_AHEAD if millis < DEFAULT_MAX_AHEAD_MS => "timestamps",
                MAX_AGE | MAX_DIFFERENCE if millis < i64::MAX => "timestamps",
                _ => continue,
            };
            let topic = result.resource_name.clone();
            let setting = format!("{}={value}", entry.name);
            rules.push(RecordRule { topic, field, setting });
        }
    }

    rules
}

async fn count_registered_brokers<C: Connector>(probe: &mut Probe<C>) -> Option<usize> {
    let request = DescribeClusterRequest { include_fenced_brokers: true, ..Default::default() };
    let response =
        probe.request(Versioned::new(request).at_least(CLUSTER_WITH_FENCED_BROKERS)).await.ok()?;
    response.error_code.is_ok().then_some(response.brokers.len())
}

/// Reads min.insync.replicas and max.message.bytes of all topics. The same request shows whether
/// the internal topics exist. We cannot ask that with Metadata, because naming them there would
/// make an old broker create them.
async fn read_topic_settings<C: Connector>(
    probe: &mut Probe<C>,
    view: &BrokerView,
    details: &mut ClusterDetails,
) {
    const MIN_ISR: &str = "min.insync.replicas";
    const MAX_BYTES: &str = "max.message.bytes";

    let unseen = [OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC].map(str::to_owned).into_iter();
    let names =
        view.topics.keys().cloned().chain(unseen.filter(|name| !view.topics.contains_key(name)));
    let request = describe_settings(TOPIC_RESOURCE, names, &[MIN_ISR, MAX_BYTES]);
    let results = match probe.request(request).await {
        Ok(response) => response.results,
        Err(error) => {
            details.min_isr_error = Some(error.to_string());
            return;
        }
    };

    for result in results {
        let number = |name: &str| -> Option<usize> {
            result.configs.iter().find(|entry| entry.name == name)?.value.as_ref()?.parse().ok()
        };
        if let Some(max_bytes) = number(MAX_BYTES) {
            details.max_message_bytes.insert(result.resource_name.clone(), max_bytes);
        }

        if let Some(min_isr) = number(MIN_ISR) {
            details.min_isr.insert(result.resource_name, min_isr);
        } else if !view.topics.contains_key(&result.resource_name) {
            if result.error_code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION {
                details.missing_topics.insert(result.resource_name);
            }
        } else if result.error_code == ErrorCode::TOPIC_AUTHORIZATION_FAILED {
            details.min_isr_error =
                Some("it needs the DescribeConfigs permission on the topic".to_owned());
        } else if !result.error_code.is_ok() {
            details.min_isr_error.get_or_insert_with(|| unexpected(result.error_code));
        }
    }
}

async fn topic_access<C: Connector>(
    probe: &mut Probe<C>,
    names: &[String],
) -> Vec<Result<TopicAccess, String>> {
    let topics = names
        .iter()
        .map(|name| MetadataRequestTopic { name: Some(name.clone()), ..Default::default() });
    let request = MetadataRequest {
        topics: Some(topics.collect()),
        allow_auto_topic_creation: false,
        include_topic_authorized_operations: probe.supports(ApiKey::Metadata, METADATA_WITH_RIGHTS),
        ..Default::default()
    };
    let response = probe.request(Versioned::new(request).at_least(METADATA_WITHOUT_CREATION)).await;

    let access = |name: &String| {
        let topics = &response.as_ref().map_err(ToString::to_string)?.topics;
        let topic = topics.iter().find(|topic| topic.name.as_ref() == Some(name));
        let topic = topic.ok_or("the broker's response lacks the topic")?;
        let allows = |operation: AclOperation| {
            topic.topic_authorized_operations & (1 << operation.code()) != 0
        };
        match topic.error_code {
            ErrorCode::TOPIC_AUTHORIZATION_FAILED => Ok(TopicAccess::Denied),
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION | ErrorCode::INVALID_TOPIC_EXCEPTION => {
                Ok(TopicAccess::Missing)
            }
            // A user who sees a topic has at least one permission on it. So an empty or negative
            // bit field means that the broker has not filled it in.
            ErrorCode::NONE if topic.topic_authorized_operations <= 0 => {
                Err("the broker does not report permissions".to_owned())
            }
            ErrorCode::NONE => Ok(TopicAccess::Visible {
                can_read: allows(AclOperation::Read),
                can_write: allows(AclOperation::Write),
            }),
            code => Err(unexpected(code)),
        }
    };
    names.iter().map(access).collect()
}

/// Returns the missing topics whose automatic creation would pass the checks of the name, the
/// permission and the number of brokers.
///
/// A broker creates a topic for a producer with the same request. With `validate_only`, it changes
/// nothing.
async fn creatable_topics<C: Connector>(
    probe: &mut Probe<C>,
    setup: &Setup,
    access: &[Result<TopicAccess, String>],
) -> BTreeSet<String> {
    let mut topics = Vec::new();
    for (name, access) in setup.topics.iter().zip(access) {
        if matches!(access, Ok(TopicAccess::Missing)) && !INTERNAL_TOPICS.contains(&name.as_str()) {
            topics.push(CreatableTopic {
                name: name.clone(),
                num_partitions: -1,
                replication_factor: -1,
                ..Default::default()
            });
        }
    }

    if topics.is_empty() || !setup.may_create_topics() {
        return BTreeSet::new();
    }

    let request = CreateTopicsRequest { topics, validate_only: true, ..Default::default() };
    let response =
        probe.request(Versioned::new(request).at_least(CREATE_TOPICS_WITH_DEFAULTS)).await;
    let results = response.map(|response| response.topics).unwrap_or_default();
    results.into_iter().filter(|topic| topic.error_code.is_ok()).map(|topic| topic.name).collect()
}

/// Sends the heartbeat of a member that does not exist. Each broker checks the permission to read
/// the group before anything else.
async fn may_join<C: Connector>(probe: &mut Probe<C>, group: &str) -> Result<bool, String> {
    let request = HeartbeatRequest {
        group_id: group.to_owned(),
        generation_id: -1,
        member_id: UNKNOWN_MEMBER.to_owned(),
        group_instance_id: None,
    };
    let response =
        probe.request(Versioned::new(request)).await.map_err(|error| error.to_string())?;

    match response.error_code {
        ErrorCode::GROUP_AUTHORIZATION_FAILED => Ok(false),
        ErrorCode::UNKNOWN_MEMBER_ID
        | ErrorCode::GROUP_ID_NOT_FOUND
        | ErrorCode::NOT_COORDINATOR
        | ErrorCode::COORDINATOR_NOT_AVAILABLE
        | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS => Ok(true),
        code => Err(unexpected(code)),
    }
}

/// Aborts the transaction of a producer that does not exist. Each broker checks the permission to
/// write before anything else.
async fn may_transact<C: Connector>(probe: &mut Probe<C>, id: &str) -> Result<bool, String> {
    let request = EndTxnRequest {
        transactional_id: id.to_owned(),
        producer_id: UNKNOWN_PRODUCER,
        producer_epoch: 0,
        committed: false,
    };
    let response =
        probe.request(Versioned::new(request)).await.map_err(|error| error.to_string())?;

    match response.error_code {
        ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED => Ok(false),
        ErrorCode::INVALID_PRODUCER_ID_MAPPING
        | ErrorCode::CONCURRENT_TRANSACTIONS
        | ErrorCode::NOT_COORDINATOR
        | ErrorCode::COORDINATOR_NOT_AVAILABLE
        | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS => Ok(true),
        code => Err(unexpected(code)),
    }
}

pub(super) fn unexpected(code: ErrorCode) -> String {
    format!("the broker responded with {code}")
}
