//! ElectLeaders (key 43), versions 0 to 2. Handled by the controller.
//!
//! Supports preferred and unclean elections, for some or all partitions. `timeout_ms` is ignored:
//! the response is sent when the new leaders are decided and written to disk.

use std::collections::BTreeMap;

use milena_protocol::ErrorCode;
use milena_protocol::messages::elect_leaders_response::PartitionResult;
use milena_protocol::messages::{ElectLeadersRequest, ElectLeadersResponse, ReplicaElectionResult};
use milena_security::acl::AclOperation;

use super::{ApiRow, RequestContext, each, error_fields, row};
use crate::authorizer::{Resource, Rights};
use crate::control_plane::controller::ElectionKind;

pub(super) const API: ApiRow = row!(ElectLeadersRequest, 0..=2, waits, [rights], error_response);

/// `ElectionType`.
const PREFERRED: i8 = 0;
const UNCLEAN: i8 = 1;

async fn handle(
    context: &RequestContext,
    request: ElectLeadersRequest,
    rights: Rights,
) -> ElectLeadersResponse {
    let refused = |error_code| ElectLeadersResponse {
        // Version 0 has error codes only for partitions.
        error_code: if context.version() == 0 { ErrorCode::NONE } else { error_code },
        ..error_response(&request, error_code)
    };

    if let Err(denied) = rights.authorize(AclOperation::Alter, Resource::Cluster) {
        return refused(denied.code());
    }
    if request.topic_partitions.as_ref().is_some_and(Vec::is_empty) {
        return ElectLeadersResponse::default();
    }
    if let Some(response) =
        context.forward_in_time(&request, request.timeout_ms, error_response).await
    {
        return if response.error_code.is_ok() { response } else { refused(response.error_code) };
    }

    let kind = match request.election_type {
        PREFERRED => ElectionKind::Preferred,
        UNCLEAN => ElectionKind::Unclean,
        _ => return refused(ErrorCode::INVALID_REQUEST),
    };
    let partitions = request.topic_partitions.clone().map(|topics| {
        let named = topics.into_iter().flat_map(|topic| {
            let name = topic.topic;
            topic.partitions.into_iter().map(move |partition| (name.clone(), partition))
        });
        named.collect()
    });

    let responses = match context.broker.controller.elect_leaders(kind, partitions).await {
        Ok(responses) => responses,
        Err(error) => return refused(error.code),
    };

    let mut topics: BTreeMap<String, Vec<PartitionResult>> = BTreeMap::new();
    if request.topic_partitions.is_none() {
        // As in Kafka, each topic is listed, but without the partitions that needed no election.
        let cluster = context.broker.registry.cluster_state();
        topics.extend(cluster.topics.keys().map(|name| (name.clone(), Vec::new())));
    }
    for ((topic, partition_id), response) in responses {
        let (error_code, error_message) = error_fields(&response);
        topics.entry(topic).or_default().push(PartitionResult {
            partition_id,
            error_code,
            error_message,
        });
    }

    let replica_election_results = topics
        .into_iter()
        .map(|(topic, partition_result)| ReplicaElectionResult { topic, partition_result })
        .collect();
    ElectLeadersResponse { replica_election_results, ..Default::default() }
}

/// Creates the response with the same error for the request and for its partitions.
fn error_response(request: &ElectLeadersRequest, error_code: ErrorCode) -> ElectLeadersResponse {
    let replica_election_results =
        each(request.topic_partitions.as_deref().unwrap_or_default(), |topic| {
            ReplicaElectionResult {
                topic: topic.topic.clone(),
                partition_result: each(&topic.partitions, |&partition_id| PartitionResult {
                    partition_id,
                    error_code,
                    error_message: None,
                }),
            }
        });
    ElectLeadersResponse { error_code, replica_election_results, ..Default::default() }
}
