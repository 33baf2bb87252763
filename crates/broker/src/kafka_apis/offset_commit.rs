//! OffsetCommit (key 8), versions 2 to 10.
//!
//! Supported: commits of group members and of consumers without a group; topics by name, and by id
//! from version 10. The response is sent when all in-sync replicas have the offsets. The
//! `retention_time_ms` of versions 2 to 4 replaces offsets.retention.minutes.

use std::sync::Arc;

use milena_protocol::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use milena_protocol::messages::{OffsetCommitRequest, OffsetCommitResponse, OffsetCommitValue};
use milena_protocol::{ApiKey, ErrorCode, Uuid};
use milena_security::acl::AclOperation;

use super::{ApiRow, RequestContext, each, row};
use crate::authorizer::{Resource, Rights};
use crate::coordinator::group::{MemberInGeneration, OffsetToCommit};
use crate::faults::journal::{JournalPartition, JournalRecorder};
use crate::metadata_cache::TopicMetadata;
use crate::network::{CloseReason, Reply};

pub(super) const API: ApiRow =
    row!(OffsetCommitRequest, 2..=10, replies, [Read on group, rights], error_response);

const TOPIC_ID_VERSION: i16 = 10;

/// From this version, a commit can have a member epoch, and an unknown group is GROUP_ID_NOT_FOUND
/// (KIP-848).
const MEMBER_EPOCH_VERSION: i16 = 9;

async fn handle(
    context: RequestContext,
    request: OffsetCommitRequest,
    rights: Rights,
) -> Result<Reply, CloseReason> {
    let version = context.version();
    let expire_timestamp = match request.retention_time_ms {
        -1 => -1,
        retention_ms => context.broker.clock.now_ms().saturating_add(retention_ms).max(0),
    };

    let mut accepted = Vec::new();
    let mut topics = Vec::new();
    for topic in request.topics {
        let topic_id = (version >= TOPIC_ID_VERSION).then_some(topic.topic_id);
        let known = known_topic(&context, &rights, &topic.name, topic_id);
        let partitions = topic.partitions.into_iter().map(|partition| {
            let number = partition.partition_index;
            let offset = OffsetCommitValue {
                offset: partition.committed_offset,
                leader_epoch: partition.committed_leader_epoch,
                metadata: partition.committed_metadata.unwrap_or_default(),
                expire_timestamp,
                ..Default::default()
            };
            let error_code = accept_offset(&context, &known, number, offset, &mut accepted);
            OffsetCommitResponsePartition { partition_index: number, error_code }
        });

        let partitions = partitions.collect();
        topics.push(OffsetCommitResponseTopic {
            name: topic.name,
            topic_id: topic.topic_id,
            partitions,
        });
    }

    let committer = MemberInGeneration {
        group_id: request.group_id,
        member_id: request.member_id,
        instance_id: request.group_instance_id,
        generation: request.generation_id_or_member_epoch,
        supports_member_epochs: version >= MEMBER_EPOCH_VERSION,
    };

    let journal_entry = PendingJournalCommit::new(&context, &committer, &accepted);
    if let Some(recorder) = context.recorder()
        && !committer.member_id.is_empty()
    {
        let must_leave = committer.instance_id.is_none();
        recorder.record_member(&committer.group_id, &committer.member_id, None, must_leave);
    }

    let response = context.broker.groups.commit(committer, accepted, None).await;
    Ok(context.reply_later(async move {
        match response.receive().await {
            Ok(()) => journal_entry.record(),
            Err(error) => {
                let error = commit_error(error);
                for partition in topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
                    if is_for_coordinator(partition.error_code) {
                        partition.error_code = error;
                    }
                }
            }
        }
        OffsetCommitResponse { topics, ..Default::default() }
    }))
}

/// A commit that is recorded in the journal once the coordinator has accepted it. Empty if the
/// journal is off.
#[derive(Default)]
pub(super) struct PendingJournalCommit {
    recorder: Option<JournalRecorder>,
    group: String,
    is_by_member: bool,
    is_transactional: bool,
    offsets: Vec<(JournalPartition, i64)>,
}

impl PendingJournalCommit {
    pub(super) fn new(
        context: &RequestContext,
        committer: &MemberInGeneration,
        offsets: &[OffsetToCommit],
    ) -> Self {
        let Some(recorder) = context.recorder() else { return Self::default() };
        Self {
            recorder: Some(recorder),
            group: committer.group_id.clone(),
            is_by_member: !committer.member_id.is_empty() || context.api == ApiKey::TxnOffsetCommit,
            is_transactional: context.api == ApiKey::TxnOffsetCommit,
            offsets: each(offsets, |OffsetToCommit { partition: number, value, .. }| {
                (JournalPartition { topic: value.topic_id, number: *number }, value.offset)
            }),
        }
    }

    pub(super) fn record(self) {
        if let Some(recorder) = self.recorder {
            recorder.record_commit(
                &self.group,
                self.is_by_member,
                self.is_transactional,
                self.offsets,
            );
        }
    }
}

fn commit_error(error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::MESSAGE_TOO_LARGE | ErrorCode::RECORD_LIST_TOO_LARGE => {
            ErrorCode::INVALID_COMMIT_OFFSET_SIZE
        }
        _ => error,
    }
}

/// Adds an offset to `accepted`, with its topic id and the time, or returns the error of its
/// partition.
pub(super) fn accept_offset(
    context: &RequestContext,
    topic: &Result<Arc<TopicMetadata>, ErrorCode>,
    partition: i32,
    offset: OffsetCommitValue,
    accepted: &mut Vec<OffsetToCommit>,
) -> ErrorCode {
    match topic {
        Err(error) => *error,
        Ok(topic) if topic.partition(partition).is_none() => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        Ok(_) if offset.metadata.len() > context.broker.config.groups.offset_metadata_max_bytes => {
            ErrorCode::OFFSET_METADATA_TOO_LARGE
        }
        Ok(topic) => {
            let offset = OffsetCommitValue {
                topic_id: topic.id,
                commit_timestamp: context.broker.clock.now_ms(),
                ..offset
            };
            accepted.push(OffsetToCommit {
                topic: topic.name.to_string(),
                partition,
                value: offset,
            });
            ErrorCode::NONE
        }
    }
}

/// Whether an error from the coordinator replaces this result of [`accept_offset`]. Kafka checks
/// the topics first, then the committer, and the size of the metadata last. So the error of a topic
/// stays, but OFFSET_METADATA_TOO_LARGE is replaced.
pub(super) fn is_for_coordinator(result: ErrorCode) -> bool {
    matches!(result, ErrorCode::NONE | ErrorCode::OFFSET_METADATA_TOO_LARGE)
}

/// Finds a topic that the client may read, by id if the request has one.
pub(super) fn known_topic(
    context: &RequestContext,
    rights: &Rights,
    name: &str,
    id: Option<Uuid>,
) -> Result<Arc<TopicMetadata>, ErrorCode> {
    let snapshot = context.broker.metadata_cache.load();
    let name: &str = match id {
        Some(id) => &snapshot.topic_by_id(id).ok_or(ErrorCode::UNKNOWN_TOPIC_ID)?.name,
        None => name,
    };
    rights.authorize(AclOperation::Read, Resource::Topic(name))?;

    // Check the saved cluster state too, because the metadata cache may still have a deleted topic.
    // The coordinator uses the saved state and silently drops offsets of such a topic, so the
    // commit would succeed without being written.
    let saved_id = context.broker.configs.load().cluster.topics.get(name).map(|topic| topic.id);
    match snapshot.topic(name) {
        Some(topic) if Some(topic.id) == saved_id => Ok(Arc::clone(topic)),
        _ if id.is_some() => Err(ErrorCode::UNKNOWN_TOPIC_ID),
        _ => Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
    }
}

/// The response to a request that fails as a whole.
fn error_response(request: &OffsetCommitRequest, code: ErrorCode) -> OffsetCommitResponse {
    let topics = each(&request.topics, |topic| OffsetCommitResponseTopic {
        name: topic.name.clone(),
        topic_id: topic.topic_id,
        partitions: each(&topic.partitions, |asked| OffsetCommitResponsePartition {
            partition_index: asked.partition_index,
            error_code: code,
        }),
    });
    OffsetCommitResponse { topics, ..Default::default() }
}
