//! ListPartitionReassignments (key 46), version 0. Handled by the controller.

use std::collections::{BTreeMap, BTreeSet};

use milena_protocol::ErrorCode;
use milena_protocol::messages::list_partition_reassignments_response::{
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use milena_protocol::messages::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
    ListPartitionReassignmentsTopics,
};

use super::{ApiRow, RequestContext, each, row};

pub(super) const API: ApiRow =
    row!(ListPartitionReassignmentsRequest, 0..=0, waits, [Describe on cluster], error_response);

async fn handle(
    context: &RequestContext,
    request: ListPartitionReassignmentsRequest,
) -> ListPartitionReassignmentsResponse {
    if let Some(response) = context.forward(&request, error_response).await {
        return response;
    }

    let moving = match context.broker.controller.reassignments().await {
        Ok(moving) => moving,
        Err(error) => {
            return ListPartitionReassignmentsResponse {
                error_code: error.code,
                error_message: Some(error.message),
                ..Default::default()
            };
        }
    };

    let requested: Option<BTreeSet<(&str, i32)>> =
        request.topics.as_ref().map(|topics| topics.iter().flat_map(partitions).collect());
    let mut topics: BTreeMap<String, Vec<OngoingPartitionReassignment>> = BTreeMap::new();
    for (name, partition_index, state) in moving {
        let is_requested = requested
            .as_ref()
            .is_none_or(|requested| requested.contains(&(&*name, partition_index)));
        if is_requested {
            topics.entry(name).or_default().push(OngoingPartitionReassignment {
                partition_index,
                replicas: state.replicas,
                adding_replicas: state.adding_replicas,
                removing_replicas: state.removing_replicas,
            });
        }
    }

    let topics =
        topics.into_iter().map(|(name, partitions)| OngoingTopicReassignment { name, partitions });
    ListPartitionReassignmentsResponse { topics: topics.collect(), ..Default::default() }
}

fn partitions(topic: &ListPartitionReassignmentsTopics) -> impl Iterator<Item = (&str, i32)> {
    topic.partition_indexes.iter().map(|partition| (&*topic.name, *partition))
}

fn error_response(
    request: &ListPartitionReassignmentsRequest,
    error_code: ErrorCode,
) -> ListPartitionReassignmentsResponse {
    let topics =
        each(request.topics.as_deref().unwrap_or_default(), |topic| OngoingTopicReassignment {
            name: topic.name.clone(),
            partitions: each(&topic.partition_indexes, |&partition_index| {
                OngoingPartitionReassignment { partition_index, ..Default::default() }
            }),
        });
    ListPartitionReassignmentsResponse { error_code, topics, ..Default::default() }
}
