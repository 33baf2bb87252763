//! FindCoordinator (key 10), versions 0 to 6.
//!
//! The coordinator is the leader of the key's partition of `__consumer_offsets`,
//! `__transaction_state` or `__share_group_state`. The first request creates that topic. An unknown
//! key type gets INVALID_REQUEST, because clients would repeat a retriable error without end.

use milena_protocol::ErrorCode;
use milena_protocol::messages::{Coordinator, FindCoordinatorRequest, FindCoordinatorResponse};
use milena_security::acl::AclOperation;

use super::{ApiRow, RequestContext, each, row};
use crate::authorizer::{Resource, Rights};
use crate::coordinator::share::SharePartitionKey;
use crate::metadata_cache::{NO_LEADER, OFFSETS_TOPIC, SHARE_STATE_TOPIC, TRANSACTION_STATE_TOPIC};
use crate::node::auto_create;

pub(super) const API: ApiRow = row!(FindCoordinatorRequest, 0..=6, waits, [rights], error_response);

const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;
const SHARE: i8 = 2;
/// The first version with several keys in one request (KIP-699).
const BATCH_VERSION: i16 = 4;
/// The first version with the key type of share coordinators.
const SHARE_VERSION: i16 = 6;

async fn handle(
    context: &RequestContext,
    request: FindCoordinatorRequest,
    rights: Rights,
) -> FindCoordinatorResponse {
    let missing = topic_of(request.key_type, context.version())
        .filter(|topic| context.broker.metadata_cache.load().topic(topic).is_none());
    let keys = if context.version() >= BATCH_VERSION {
        &request.coordinator_keys
    } else {
        std::slice::from_ref(&request.key)
    };
    let is_allowed = |key: &String| {
        let (operation, resource) = needed_right(key, request.key_type);
        rights.allows(operation, resource)
    };

    if let Some(topic) = missing
        && keys.iter().any(is_allowed)
    {
        for (topic, code) in auto_create::create(&context.broker, vec![topic.to_owned()]).await {
            if !code.is_ok() && code != ErrorCode::TOPIC_ALREADY_EXISTS {
                tracing::warn!(topic, %code, "cannot create the coordinators' topic");
            }
        }
    }

    if context.version() >= BATCH_VERSION {
        let keys = request.coordinator_keys.into_iter();
        let coordinators = keys.map(|key| find(context, &rights, key, request.key_type)).collect();
        return FindCoordinatorResponse { coordinators, ..Default::default() };
    }

    let found = find(context, &rights, request.key, request.key_type);
    FindCoordinatorResponse {
        error_code: found.error_code,
        error_message: found.error_message,
        node_id: found.node_id,
        host: found.host,
        port: found.port,
        ..Default::default()
    }
}

fn topic_of(key_type: i8, version: i16) -> Option<&'static str> {
    match key_type {
        GROUP => Some(OFFSETS_TOPIC),
        TRANSACTION => Some(TRANSACTION_STATE_TOPIC),
        SHARE if version >= SHARE_VERSION => Some(SHARE_STATE_TOPIC),
        _ => None,
    }
}

fn needed_right(key: &str, key_type: i8) -> (AclOperation, Resource<'_>) {
    match key_type {
        TRANSACTION => (AclOperation::Describe, Resource::TransactionalId(key)),
        SHARE => (AclOperation::ClusterAction, Resource::Cluster),
        _ => (AclOperation::Describe, Resource::Group(key)),
    }
}

fn find(context: &RequestContext, rights: &Rights, key: String, key_type: i8) -> Coordinator {
    let no_coordinator = |key, error_code, message: &str| Coordinator {
        key,
        node_id: NO_LEADER,
        port: NO_LEADER,
        error_code,
        error_message: Some(message.to_owned()),
        ..Default::default()
    };

    let Some(topic) = topic_of(key_type, context.version()) else {
        return no_coordinator(
            key,
            ErrorCode::INVALID_REQUEST,
            "This broker does not serve this kind of group.",
        );
    };
    let (operation, resource) = needed_right(&key, key_type);
    if let Err(denied) = rights.authorize(operation, resource) {
        return no_coordinator(key.clone(), denied.code(), &denied.to_string());
    }

    let partition = match key_type {
        TRANSACTION => context.broker.transactions.runtime().partition_for(&key),
        SHARE if SharePartitionKey::parse(&key).is_none() => {
            return no_coordinator(
                key,
                ErrorCode::INVALID_REQUEST,
                "The key must be GROUP:TOPIC_ID:PARTITION.",
            );
        }
        SHARE => context.broker.share_coordinator.partition_for(&key),
        _ => context.broker.groups.runtime().partition_for(&key),
    };

    let snapshot = context.broker.metadata_cache.load();
    let leader = partition.and_then(|partition| snapshot.leader(topic, partition));
    let endpoint =
        leader.and_then(|broker| Some((broker.id, broker.endpoint(&context.session.listener)?)));
    match endpoint {
        Some((node_id, endpoint)) => Coordinator {
            key,
            node_id,
            host: endpoint.host.clone(),
            port: i32::from(endpoint.port),
            error_code: ErrorCode::NONE,
            error_message: None,
        },
        None => no_coordinator(
            key,
            ErrorCode::COORDINATOR_NOT_AVAILABLE,
            &format!("The partition of {topic} that the id belongs to has no leader now."),
        ),
    }
}

/// The response to a request that fails as a whole.
fn error_response(request: &FindCoordinatorRequest, code: ErrorCode) -> FindCoordinatorResponse {
    if request.coordinator_keys.is_empty() {
        let node_id = NO_LEADER;
        let port = NO_LEADER;
        return FindCoordinatorResponse { error_code: code, node_id, port, ..Default::default() };
    }

    let coordinators = each(&request.coordinator_keys, |key| Coordinator {
        key: key.clone(),
        node_id: NO_LEADER,
        port: NO_LEADER,
        error_code: code,
        ..Default::default()
    });
    FindCoordinatorResponse { coordinators, ..Default::default() }
}
