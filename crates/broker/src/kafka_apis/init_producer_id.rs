//! InitProducerId (key 22), versions 0 to 5.
//!
//! Returns a new producer id with epoch 0. Like in Kafka, producer id and epoch in the request (KIP-360) have an effect only with a
//! transactional id. Not supported: transactional ids, which get UNSUPPORTED_VERSION; version 6 (KIP-939), which is unstable in Kafka.

use milena_protocol::messages::{InitProducerIdRequest, InitProducerIdResponse};
use milena_protocol::{ErrorCode, VersionRange};
use milena_security::acl::AclOperation;

use super::RequestContext;
use crate::authorizer::{Resource, Rights};

pub(super) const VERSIONS: VersionRange = VersionRange::new(0, 5);

pub(super) async fn handle(
    context: &RequestContext,
    request: InitProducerIdRequest,
    rights: Rights,
) -> InitProducerIdResponse {
    let refuse = |error_code| InitProducerIdResponse {
        error_code,
        producer_id: -1,
        producer_epoch: -1,
        ..Default::default()
    };
    let denied = match &request.transactional_id {
        Some(id) => rights.authorize(AclOperation::Write, Resource::TransactionalId(id)).err(),
        None if rights.allows_on_any_topic(AclOperation::Write) => None,
        None => rights.authorize(AclOperation::IdempotentWrite, Resource::Cluster).err(),
    };
    if let Some(denied) = denied {
        return refuse(denied.code());
    }
    match request.transactional_id.as_deref() {
        None => {}
        Some("") => return refuse(ErrorCode::INVALID_REQUEST),
        Some(id) => {
            tracing::debug!(transactional_id = id, "rejected InitProducerId: transactions are not supported");
            return refuse(ErrorCode::UNSUPPORTED_VERSION);
        }
    }
    match context.node.producer_ids.next(&context.node.controller).await {
        Ok(producer_id) => InitProducerIdResponse { producer_id, producer_epoch: 0, ..Default::default() },
        Err(error) => {
            tracing::warn!(%error, "cannot allocate a producer id: the client tries again");
            // Retriable. A storage error would not fit: the client would relate it to a partition.
            refuse(ErrorCode::COORDINATOR_NOT_AVAILABLE)
        }
    }
}
