//! ControlledShutdown (key 7), versions 0 to 3 of Kafka 3.9. Handled by the controller, on the
//! inter-broker listener only.

use milena_protocol::messages::controlled_shutdown_response::RemainingPartition;
use milena_protocol::messages::{ControlledShutdownRequest, ControlledShutdownResponse};

use super::{ApiRow, RequestContext, row};

pub(super) const API: ApiRow = row!(ControlledShutdownRequest, 0..=3, waits, [brokers], error_code);

async fn handle(
    context: &RequestContext,
    request: ControlledShutdownRequest,
) -> ControlledShutdownResponse {
    let controller = &context.broker.controller;
    match controller.controlled_shutdown(request.broker_id, request.broker_epoch).await {
        Ok(remaining) => ControlledShutdownResponse {
            remaining_partitions: remaining
                .into_iter()
                .map(|(topic_name, partition_index)| RemainingPartition {
                    topic_name,
                    partition_index,
                })
                .collect(),
            ..Default::default()
        },
        Err(error) => {
            tracing::info!(broker = request.broker_id, %error, "rejected a controlled shutdown");
            ControlledShutdownResponse { error_code: error.code, ..Default::default() }
        }
    }
}
