//! AlterPartitionReassignments (key 45), versions 0 and 1. Handled by the controller.
//!
//! The response is sent when the reassignment has started, not when it is complete. `timeout_ms` is
//! ignored.

use milena_protocol::ErrorCode;
use milena_protocol::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use milena_protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
};

use super::{ApiRow, RequestContext, each, row};
use crate::control_plane::controller::ControllerError;

pub(super) const API: ApiRow =
    row!(AlterPartitionReassignmentsRequest, 0..=1, waits, [Alter on cluster], error_response);

async fn handle(
    context: &RequestContext,
    request: AlterPartitionReassignmentsRequest,
) -> AlterPartitionReassignmentsResponse {
    if request.topics.is_empty() {
        return AlterPartitionReassignmentsResponse::default();
    }
    if let Some(response) =
        context.forward_in_time(&request, request.timeout_ms, error_response).await
    {
        return response;
    }

    let keeps_factor = !request.allow_replication_factor_change;
    let requested: Vec<(String, Vec<i32>)> = request
        .topics
        .iter()
        .map(|topic| {
            (topic.name.clone(), topic.partitions.iter().map(|p| p.partition_index).collect())
        })
        .collect();
    let wanted = request.topics.into_iter().flat_map(|topic| {
        let name = topic.name;
        topic.partitions.into_iter().map(move |p| (name.clone(), p.partition_index, p.replicas))
    });

    let outcomes =
        context.broker.controller.alter_reassignments(wanted.collect(), keeps_factor).await;
    let mut outcomes = match outcomes {
        Ok(outcomes) => outcomes.into_iter(),
        Err(error) => {
            return AlterPartitionReassignmentsResponse {
                error_code: error.code,
                error_message: Some(error.message),
                ..Default::default()
            };
        }
    };

    // The controller returns one flat list, in the order of the request.
    let responses = requested.into_iter().map(|(name, numbers)| ReassignableTopicResponse {
        name,
        partitions: numbers.into_iter().zip(&mut outcomes).map(to_response).collect(),
    });
    AlterPartitionReassignmentsResponse {
        allow_replication_factor_change: !keeps_factor,
        responses: responses.collect(),
        ..Default::default()
    }
}

fn to_response(
    (partition_index, response): (i32, Result<(), ControllerError>),
) -> ReassignablePartitionResponse {
    let (error_code, error_message) = match response {
        Ok(()) => (ErrorCode::NONE, None),
        Err(error) => (error.code, Some(error.message)),
    };
    ReassignablePartitionResponse { partition_index, error_code, error_message }
}

fn error_response(
    request: &AlterPartitionReassignmentsRequest,
    error_code: ErrorCode,
) -> AlterPartitionReassignmentsResponse {
    let responses = each(&request.topics, |topic| ReassignableTopicResponse {
        name: topic.name.clone(),
        partitions: each(&topic.partitions, |partition| ReassignablePartitionResponse {
            partition_index: partition.partition_index,
            error_code,
            error_message: None,
        }),
    });
    AlterPartitionReassignmentsResponse { error_code, responses, ..Default::default() }
}
