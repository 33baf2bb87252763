//! StopReplica (key 5), version 4 of Kafka 3.9, on the inter-broker listener only.

use milena_protocol::messages::stop_replica_response::StopReplicaPartitionError;
use milena_protocol::messages::{StopReplicaRequest, StopReplicaResponse};

use super::{ApiRow, RequestContext, row};
use crate::control_plane::TopicOutcomes;
use crate::control_plane::controller::wire::{STOP_REPLICA_VERSION, stop_replica};

pub(super) const API: ApiRow = row!(
    StopReplicaRequest,
    STOP_REPLICA_VERSION..=STOP_REPLICA_VERSION,
    waits,
    [brokers],
    error_code
);

async fn handle(context: &RequestContext, request: StopReplicaRequest) -> StopReplicaResponse {
    let (stamp, request) = stop_replica(request);
    match context.handle_control_request(move |handler| handler.stop_replica(stamp, &request)).await
    {
        Ok(outcomes) => StopReplicaResponse {
            partition_errors: outcomes
                .into_iter()
                .flat_map(|TopicOutcomes { topic, partitions }| {
                    let error = move |(partition_index, error_code)| StopReplicaPartitionError {
                        topic_name: topic.to_string(),
                        partition_index,
                        error_code,
                    };
                    partitions.into_iter().map(error)
                })
                .collect(),
            ..Default::default()
        },
        Err(error_code) => StopReplicaResponse { error_code, ..Default::default() },
    }
}
