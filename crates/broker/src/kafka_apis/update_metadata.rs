//! UpdateMetadata (key 6), version 8 of Kafka 3.9, on the inter-broker listener only.

use milena_protocol::messages::{UpdateMetadataRequest, UpdateMetadataResponse};

use super::{ApiRow, RequestContext, row};
use crate::control_plane::controller::wire::{UPDATE_METADATA_VERSION, metadata_update};

pub(super) const API: ApiRow = row!(
    UpdateMetadataRequest,
    UPDATE_METADATA_VERSION..=UPDATE_METADATA_VERSION,
    waits,
    [brokers],
    error_code
);

async fn handle(
    context: &RequestContext,
    request: UpdateMetadataRequest,
) -> UpdateMetadataResponse {
    let (stamp, update) = metadata_update(request);
    let done = context
        .handle_control_request(move |handler| handler.update_metadata(stamp, &update))
        .await;
    UpdateMetadataResponse { error_code: done.err().unwrap_or_default() }
}
