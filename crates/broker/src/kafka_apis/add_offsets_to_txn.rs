//! AddOffsetsToTxn (key 25), versions 0 to 4.
//!
//! Adds the group's partition of `__consumer_offsets` to the transaction. Creates that topic if no
//! client has used a group yet.

use milena_protocol::ErrorCode;
use milena_protocol::messages::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};
use milena_security::acl::AclOperation;
use milena_storage::TopicPartition;

use super::{ApiRow, RequestContext, row};
use crate::authorizer::{Resource, Rights};
use crate::coordinator::runtime::ProducerInstance;
use crate::coordinator::transaction::{AddPartitions, AddPartitionsMode};
use crate::metadata_cache::OFFSETS_TOPIC;
use crate::node::auto_create;

pub(super) const API: ApiRow =
    row!(AddOffsetsToTxnRequest, 0..=4, waits, [Write on transactional_id, rights], error_code);

/// The first version with PRODUCER_FENCED.
const FENCED_VERSION: i16 = 2;

async fn handle(
    context: &RequestContext,
    request: AddOffsetsToTxnRequest,
    rights: Rights,
) -> AddOffsetsToTxnResponse {
    let error = add_offsets(context, &request, &rights).await.err().unwrap_or(ErrorCode::NONE);
    AddOffsetsToTxnResponse {
        error_code: context.fit_fenced_error(error, FENCED_VERSION),
        ..Default::default()
    }
}

async fn add_offsets(
    context: &RequestContext,
    request: &AddOffsetsToTxnRequest,
    rights: &Rights,
) -> Result<(), ErrorCode> {
    rights.authorize(AclOperation::Read, Resource::Group(&request.group_id))?;

    let partition = || context.broker.groups.runtime().partition_for(&request.group_id);
    if partition().is_none() {
        auto_create::create(&context.broker, vec![OFFSETS_TOPIC.to_owned()]).await;
    }
    let partition = partition().ok_or(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)?;

    let add = AddPartitions {
        sender: ProducerInstance::new(request.producer_id, request.producer_epoch),
        partitions: [TopicPartition::new(OFFSETS_TOPIC, partition)].into(),
        mode: AddPartitionsMode::ByProducer,
    };
    let transactions = &context.broker.transactions;
    let pending = transactions.add_partitions(&request.transactional_id, add).await;
    pending.receive().await.map(drop)
}
