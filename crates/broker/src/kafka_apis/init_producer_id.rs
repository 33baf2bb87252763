//! InitProducerId (key 22), versions 0 to 6.
//!
//! Without a transactional id, any broker returns a new producer id with epoch 0. With one, its
//! coordinator returns the next epoch. Version 6 (KIP-939) is unstable in Kafka, so ApiVersions
//! lists it only with transaction.two.phase.commit.enable.

use milena_protocol::messages::{InitProducerIdRequest, InitProducerIdResponse};
use milena_protocol::{ErrorCode, VersionRange};
use milena_security::acl::AclOperation;

use super::{ApiRow, RequestContext, row};
use crate::authorizer::{Resource, Rights};
use crate::coordinator::runtime::ProducerInstance;
use crate::coordinator::transaction::{InitProducer, InitializedProducer};

pub(super) const API: ApiRow = row!(InitProducerIdRequest, 0..=6, waits, [rights], error_code);

/// The first version with PRODUCER_FENCED.
const FENCED_VERSION: i16 = 4;
pub(super) const STABLE_VERSIONS: VersionRange = VersionRange::new(0, 5);

async fn handle(
    context: &RequestContext,
    request: InitProducerIdRequest,
    rights: Rights,
) -> InitProducerIdResponse {
    let (error_code, InitializedProducer { producer, ongoing }) =
        match init_producer(context, &request, &rights).await {
            Ok(initialized) => (ErrorCode::NONE, initialized),
            Err(error) => {
                let none = InitializedProducer { producer: ProducerInstance::NONE, ongoing: None };
                (context.fit_fenced_error(error, FENCED_VERSION), none)
            }
        };

    let ongoing = ongoing.unwrap_or(ProducerInstance::NONE);
    InitProducerIdResponse {
        error_code,
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        ongoing_txn_producer_id: ongoing.id,
        ongoing_txn_producer_epoch: ongoing.epoch,
        ..Default::default()
    }
}

async fn init_producer(
    context: &RequestContext,
    request: &InitProducerIdRequest,
    rights: &Rights,
) -> Result<InitializedProducer, ErrorCode> {
    let broker = &context.broker;
    let Some(id) = &request.transactional_id else {
        // WRITE on any topic includes the right to be an idempotent producer (KIP-679).
        if !rights.allows_on_any_topic(AclOperation::Write) {
            rights.authorize(AclOperation::IdempotentWrite, Resource::Cluster)?;
        }
        // Without a transactional id, the former id and epoch are only validated.
        sender_of(request)?;
        return Ok(InitializedProducer {
            producer: ProducerInstance::new(broker.new_producer_id().await?, 0),
            ongoing: None,
        });
    };

    rights.authorize(AclOperation::Write, Resource::TransactionalId(id))?;
    if request.enable2_pc {
        rights.authorize(AclOperation::TwoPhaseCommit, Resource::TransactionalId(id))?;
    }
    let needs_two_phase_commit = request.enable2_pc || request.keep_prepared_txn;
    if needs_two_phase_commit && !broker.config.transactions.two_phase_commit {
        return Err(ErrorCode::UNSUPPORTED_VERSION);
    }

    let init = InitProducer {
        timeout_ms: (!request.enable2_pc).then_some(request.transaction_timeout_ms),
        sender: sender_of(request)?,
        keeps_transaction: request.keep_prepared_txn,
        new_id: broker.new_producer_id().await?,
    };
    broker.transactions.init_producer(id, init).await.receive().await
}

/// Returns the producer that asks for its next epoch, or `None` for a new one.
fn sender_of(request: &InitProducerIdRequest) -> Result<Option<ProducerInstance>, ErrorCode> {
    match (request.producer_id, request.producer_epoch) {
        (-1, -1) => Ok(None),
        (-1, _) | (_, -1) => Err(ErrorCode::INVALID_REQUEST),
        (id, epoch) => Ok(Some(ProducerInstance::new(id, epoch))),
    }
}
