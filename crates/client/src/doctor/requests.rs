//! The requests after the metadata. None of them changes the cluster: FindCoordinator, for example, would create `__consumer_offsets`.

use milena_core::cluster::NodeId;
use milena_core::network::Versioned;
use milena_protocol::messages::{
    ApiVersionsRequest, DescribeConfigsRequest, DescribeConfigsResource, HeartbeatRequest, MetadataRequest,
    MetadataRequestTopic,
};
use milena_protocol::{ApiKey, ErrorCode};
use milena_security::acl::AclOperation;

use super::observation::{BrokerView, ClusterDetails, Setup, TopicAccess};
use super::probe::Probe;
use crate::transport::Connector;

const TOPIC_RESOURCE: i8 = 2;
const BROKER_RESOURCE: i8 = 4;
const API_VERSIONS_WITH_IDENTITY: i16 = 5;
const METADATA_WITH_RIGHTS: i16 = 8;
const METADATA_WITHOUT_CREATION: i16 = 4;
/// The newest Fetch version of Kafka 3.7, by which we recognise that release. Since 3.7, min.insync.replicas is capped at the replication
/// factor (KAFKA-15583).
const FETCH_OF_KAFKA_3_7: i16 = 16;

/// Returns whether the peer is the broker `id`. `None` if it does not tell.
pub(super) async fn is_broker<C: Connector>(
    probe: &mut Probe<C>,
    view: &BrokerView,
    id: NodeId,
) -> Option<bool> {
    if view.cluster_id.is_some() && probe.supports(ApiKey::ApiVersions, API_VERSIONS_WITH_IDENTITY) {
        // KIP-1242.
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
    // An older broker describes only its own settings, and only to a user with DescribeConfigs on the cluster.
    let request = describe_setting(BROKER_RESOURCE, [id.to_string()], "broker.id");
    match probe.request(request).await.ok()?.results.first()?.error_code {
        ErrorCode::NONE => Some(true),
        ErrorCode::INVALID_REQUEST => Some(false),
        _ => None,
    }
}

fn describe_setting(
    resource_type: i8,
    names: impl IntoIterator<Item = String>,
    setting: &str,
) -> Versioned<DescribeConfigsRequest> {
    let resources = names.into_iter().map(|resource_name| DescribeConfigsResource {
        resource_type,
        resource_name,
        configuration_keys: Some(vec![setting.to_owned()]),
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
    }
    for group in &setup.groups {
        details.groups.push(may_join(probe, group).await);
    }
    if !view.topics.is_empty() {
        read_min_isr(probe, view, &mut details).await;
    }
    details
}

async fn read_min_isr<C: Connector>(probe: &mut Probe<C>, view: &BrokerView, details: &mut ClusterDetails) {
    const SETTING: &str = "min.insync.replicas";
    let request = describe_setting(TOPIC_RESOURCE, view.topics.keys().cloned(), SETTING);
    let results = match probe.request(request).await {
        Ok(response) => response.results,
        Err(error) => return details.min_isr_error = Some(error.to_string()),
    };
    for result in results {
        let entry = result.configs.iter().find(|entry| entry.name == SETTING);
        if let Some(min_isr) = entry.and_then(|entry| entry.value.as_ref()?.parse().ok()) {
            details.min_isr.insert(result.resource_name, min_isr);
        } else if result.error_code == ErrorCode::TOPIC_AUTHORIZATION_FAILED {
            details.min_isr_error = Some("it needs the DescribeConfigs permission on the topic".to_owned());
        } else if !result.error_code.is_ok() {
            details.min_isr_error.get_or_insert_with(|| unexpected(result.error_code));
        }
    }
}

async fn topic_access<C: Connector>(
    probe: &mut Probe<C>,
    names: &[String],
) -> Vec<Result<TopicAccess, String>> {
    let topics =
        names.iter().map(|name| MetadataRequestTopic { name: Some(name.clone()), ..Default::default() });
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
        let allows =
            |operation: AclOperation| topic.topic_authorized_operations & (1 << operation.code()) != 0;
        match topic.error_code {
            ErrorCode::TOPIC_AUTHORIZATION_FAILED => Ok(TopicAccess::Denied),
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION | ErrorCode::INVALID_TOPIC_EXCEPTION => {
                Ok(TopicAccess::Missing)
            }
            // A user who sees a topic has at least one permission on it.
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

/// Sends the heartbeat of a member that does not exist. Each broker checks the permission to read the group before anything else.
async fn may_join<C: Connector>(probe: &mut Probe<C>, group: &str) -> Result<bool, String> {
    let request = HeartbeatRequest {
        group_id: group.to_owned(),
        generation_id: -1,
        member_id: "milena-doctor".to_owned(),
        group_instance_id: None,
    };
    match probe.request(Versioned::new(request)).await.map_err(|error| error.to_string())?.error_code {
        ErrorCode::GROUP_AUTHORIZATION_FAILED => Ok(false),
        ErrorCode::UNKNOWN_MEMBER_ID
        | ErrorCode::GROUP_ID_NOT_FOUND
        | ErrorCode::NOT_COORDINATOR
        | ErrorCode::COORDINATOR_NOT_AVAILABLE
        | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS => Ok(true),
        code => Err(unexpected(code)),
    }
}

fn unexpected(code: ErrorCode) -> String {
    format!("the broker responded with {code}")
}
