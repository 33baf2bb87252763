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
    let handled =
        context.handle_control_request(move |handler| handler.stop_replica(stamp, &request));
    let outcomes = match handled.await {
        Ok(outcomes) => outcomes,
        Err(error_code) => return StopReplicaResponse { error_code, ..Default::default() },
    };

    let mut partition_errors = Vec::new();
    for TopicOutcomes { topic, partitions } in outcomes {
        for (partition_index, error_code) in partitions {
            let topic_name = topic.to_string();
            partition_errors.push(StopReplicaPartitionError {
                topic_name,
                partition_index,
                error_code,
            });
        }
    }
    StopReplicaResponse { partition_errors, ..Default::default() }
}
