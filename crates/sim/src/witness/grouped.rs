//! The commits of a member, and the assignments that it receives.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::messages::{
    ConsumerGroupHeartbeatResponse, ConsumerProtocolAssignment, JoinGroupRequest, OffsetCommitRequest,
    OffsetCommitResponse, SyncGroupRequest, SyncGroupResponse,
};
use milena_protocol::{ApiKey, Decoder, ErrorCode, Message};

use super::decode;
use crate::history::{CommitResponse, GroupHistory, SentCommit};

/// A request to the coordinator without a response.
pub(super) enum PendingGroupRequest {
    /// The indexes of its offsets in the history.
    Commit(Range<usize>),
    Sync {
        generation: i32,
    },
    ConsumerHeartbeat,
    /// A JoinGroup without a member id.
    FirstJoin,
}

/// Records the frames of one client at one time.
pub(super) struct GroupWitness<'a> {
    pub(super) client: u32,
    pub(super) at: Duration,
    pub(super) history: &'a mut GroupHistory,
}

impl GroupWitness<'_> {
    pub(super) fn note_request(
        self,
        api: ApiKey,
        version: i16,
        body: &mut Decoder,
    ) -> Option<PendingGroupRequest> {
        let Self { client, at, history } = self;
        Some(match api {
            ApiKey::OffsetCommit => {
                let request = OffsetCommitRequest::decode(body, version).ok()?;
                let (first, generation) = (history.commits.len(), request.generation_id_or_member_epoch);
                for of in request.topics.iter().flat_map(|topic| &topic.partitions) {
                    let (partition, offset, response) =
                        (of.partition_index, of.committed_offset, CommitResponse::Unknown);
                    history.commits.push(SentCommit { at, client, generation, partition, offset, response });
                }
                PendingGroupRequest::Commit(first..history.commits.len())
            }
            ApiKey::SyncGroup => PendingGroupRequest::Sync {
                generation: SyncGroupRequest::decode(body, version).ok()?.generation_id,
            },
            ApiKey::ConsumerGroupHeartbeat => PendingGroupRequest::ConsumerHeartbeat,
            ApiKey::JoinGroup if JoinGroupRequest::decode(body, version).ok()?.member_id.is_empty() => {
                *history.unanswered_joins.entry(client).or_default() += 1;
                PendingGroupRequest::FirstJoin
            }
            _ => return None,
        })
    }

    pub(super) fn note_response(self, asked: PendingGroupRequest, version: i16, frame: &Bytes) -> Option<()> {
        let (generation, partitions) = match asked {
            PendingGroupRequest::FirstJoin => {
                *self.history.unanswered_joins.get_mut(&self.client)? -= 1;
                return None;
            }
            PendingGroupRequest::Commit(places) => {
                let response: OffsetCommitResponse = decode(ApiKey::OffsetCommit, version, frame)?;
                for commit in self.history.commits.get_mut(places)? {
                    let mut responses = response.topics.iter().flat_map(|topic| &topic.partitions);
                    commit.response =
                        match responses.find(|of| of.partition_index == commit.partition)?.error_code {
                            ErrorCode::NONE => CommitResponse::Accepted(self.at),
                            code if code.is_retriable() => CommitResponse::Unknown,
                            _ => CommitResponse::Refused,
                        };
                }
                return None;
            }
            PendingGroupRequest::Sync { generation } => {
                let response: SyncGroupResponse = decode(ApiKey::SyncGroup, version, frame)?;
                let mut decoder = Decoder::new(response.assignment);
                let version = decoder.i16("version").ok()?;
                (
                    generation,
                    ConsumerProtocolAssignment::decode(&mut decoder, version)
                        .ok()?
                        .assigned_partitions
                        .pop()?
                        .partitions,
                )
            }
            PendingGroupRequest::ConsumerHeartbeat => {
                let response: ConsumerGroupHeartbeatResponse =
                    decode(ApiKey::ConsumerGroupHeartbeat, version, frame)?;
                (response.member_epoch, response.assignment?.topic_partitions.pop()?.partitions)
            }
        };
        self.history
            .assigned
            .extend(partitions.into_iter().map(|partition| (generation, partition, self.client)));
        Some(())
    }
}
