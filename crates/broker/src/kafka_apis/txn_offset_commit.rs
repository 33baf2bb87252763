//! TxnOffsetCommit (key 28), versions 0 to 6.
//!
//! The group coordinator verifies the transaction like the leader of any partition. The offsets
//! take effect with the commit marker.

use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    OffsetCommitValue, TxnOffsetCommitRequest, TxnOffsetCommitResponse,
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use milena_protocol::records::NO_SEQUENCE;
use milena_security::acl::AclOperation;

use super::offset_commit::{PendingJournalCommit, accept_offset, is_for_coordinator, known_topic};
use super::{ApiRow, RequestContext, each, row};
use crate::authorizer::{Resource, Rights};
use crate::coordinator::group::{MemberInGeneration, OffsetToCommit};
use crate::coordinator::runtime::{ProducerInstance, TransactionalWrite};
use crate::metadata_cache::OFFSETS_TOPIC;
use crate::node::transactions::Verification;

pub(super) const API: ApiRow =
    row!(TxnOffsetCommitRequest, 0..=6, waits, [Write on transactional_id, rights], error_response);

/// The first version with TRANSACTION_ABORTABLE.
const ABORTABLE_VERSION: i16 = 4;
/// The first version that needs no AddOffsetsToTxn (KIP-890).
const ADDING_VERSION: i16 = 5;
/// The first version with topic ids, GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH.
const TOPIC_ID_VERSION: i16 = 6;

async fn handle(
    context: &RequestContext,
    mut request: TxnOffsetCommitRequest,
    rights: Rights,
) -> TxnOffsetCommitResponse {
    if let Err(denied) = rights.authorize(AclOperation::Read, Resource::Group(&request.group_id)) {
        return error_response(&request, denied.code());
    }

    let mut response = error_response(&request, ErrorCode::NONE);
    let mut accepted = Vec::new();
    for (topic, results) in request.topics.drain(..).zip(&mut response.topics) {
        let topic_id = (context.version() >= TOPIC_ID_VERSION).then_some(topic.topic_id);
        let known = known_topic(context, &rights, &topic.name, topic_id);
        for (sent, result) in topic.partitions.into_iter().zip(&mut results.partitions) {
            let offset = OffsetCommitValue {
                offset: sent.committed_offset,
                leader_epoch: sent.committed_leader_epoch,
                metadata: sent.committed_metadata.unwrap_or_default(),
                ..Default::default()
            };
            result.error_code =
                accept_offset(context, &known, sent.partition_index, offset, &mut accepted);
        }
    }

    let results = response.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
    let results = Vec::from_iter(results.filter(|result| is_for_coordinator(result.error_code)));
    if !results.is_empty()
        && let Err(error) = commit(context, request, accepted).await
    {
        for result in results {
            result.error_code = commit_error(error, context.version());
        }
    }
    response
}

async fn commit(
    context: &RequestContext,
    request: TxnOffsetCommitRequest,
    offsets: Vec<OffsetToCommit>,
) -> Result<(), ErrorCode> {
    if request.group_id.is_empty() {
        return Err(ErrorCode::INVALID_GROUP_ID);
    }

    let broker = &context.broker;
    let number = broker
        .groups
        .runtime()
        .partition_for(&request.group_id)
        .ok_or(ErrorCode::NOT_COORDINATOR)?;
    let partition = broker.replica_manager.partition(OFFSETS_TOPIC, number)?;

    let producer = ProducerInstance::new(request.producer_id, request.producer_epoch);
    let verification = Verification {
        broker,
        transactional_id: &request.transactional_id,
        producer,
        adds_partitions: context.version() >= ADDING_VERSION,
    };
    let mut verified = verification.run(vec![(partition, NO_SEQUENCE)]).await;
    let (_, check) = verified.pop_first().ok_or(ErrorCode::NOT_COORDINATOR)?;
    let check = check?;
    // Normally the transaction coordinator has refused a negative id already, but verification can
    // be turned off.
    if producer.id < 0 {
        return Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING);
    }

    let committer = MemberInGeneration {
        supports_member_epochs: true,
        group_id: request.group_id,
        generation: request.generation_id_or_member_epoch,
        member_id: request.member_id,
        instance_id: request.group_instance_id,
    };
    let journal_entry = PendingJournalCommit::new(context, &committer, &offsets);

    let write = TransactionalWrite::Records(producer, check);
    let pending = broker.groups.commit(committer, offsets, Some(write)).await;
    pending.receive().await?;
    journal_entry.record();
    Ok(())
}

fn commit_error(error: ErrorCode, version: i16) -> ErrorCode {
    match error {
        // These are errors of the partition of `__consumer_offsets`.
        ErrorCode::NOT_LEADER_OR_FOLLOWER
        | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
        | ErrorCode::KAFKA_STORAGE_ERROR => ErrorCode::NOT_COORDINATOR,
        ErrorCode::MESSAGE_TOO_LARGE | ErrorCode::RECORD_LIST_TOO_LARGE => {
            ErrorCode::INVALID_COMMIT_OFFSET_SIZE
        }
        ErrorCode::TRANSACTION_ABORTABLE if version < ABORTABLE_VERSION => {
            ErrorCode::INVALID_TXN_STATE
        }
        ErrorCode::GROUP_ID_NOT_FOUND if version < TOPIC_ID_VERSION => {
            ErrorCode::ILLEGAL_GENERATION
        }
        ErrorCode::STALE_MEMBER_EPOCH if version < TOPIC_ID_VERSION => {
            ErrorCode::ILLEGAL_GENERATION
        }
        _ => error,
    }
}

/// The response to a request that fails as a whole.
fn error_response(
    request: &TxnOffsetCommitRequest,
    error_code: ErrorCode,
) -> TxnOffsetCommitResponse {
    let topics = each(&request.topics, |topic| TxnOffsetCommitResponseTopic {
        name: topic.name.clone(),
        topic_id: topic.topic_id,
        partitions: each(&topic.partitions, |sent| TxnOffsetCommitResponsePartition {
            partition_index: sent.partition_index,
            error_code,
        }),
    });
    TxnOffsetCommitResponse { topics, ..Default::default() }
}
