//! The commits of a member, the assignments that it receives, and the offsets that a consumer looks
//! up.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, ConsumerProtocolAssignment,
    HeartbeatResponse, JoinGroupRequest, ListOffsetsRequest, ListOffsetsResponse,
    OffsetCommitRequest, OffsetCommitResponse, OffsetFetchResponse, OffsetForLeaderEpochResponse,
    SyncGroupRequest, SyncGroupResponse,
};
use milena_protocol::{ApiKey, Decoder, ErrorCode, Message, Uuid};

use super::decode;
use crate::history::{CommitResponse, ConsumerId, EventId, History, NO_PARTITION, Partition, Step};
use crate::plan::{SIDE_TOPIC, TOPIC};
use crate::sim::Sim;

/// A request without a response. An [`EventId`] is the first event after the request.
pub(super) enum PendingGroupRequest {
    /// The events of its offsets.
    Commit(Range<EventId>),
    Sync {
        generation: i32,
        member_id: String,
    },
    Heartbeat(EventId),
    ConsumerHeartbeat(EventId),
    /// A JoinGroup without a member id.
    FirstJoin,
    OffsetFetch(EventId),
    ListOffsets(ListOffsetsRequest),
    OffsetForLeaderEpoch,
}

/// Records the frames of one client at one time.
pub(super) struct GroupObserver<'a> {
    pub(super) sim: &'a Sim,
    pub(super) client: u32,
    /// None if the client is not one of the programs in `consumers`.
    pub(super) consumer: Option<ConsumerId>,
    pub(super) history: &'a mut History,
}

impl GroupObserver<'_> {
    /// Returns the name of a topic that a message has by its name or by its id.
    pub(super) fn topic(&mut self, name: &str, id: Uuid) -> &'static str {
        let side_ids = &mut self.history.consumers.side_topic_ids;
        if self.sim.plan.consumers.side_topic.is_some() {
            side_ids.extend(
                self.sim.registry.cluster_state().topics.get(SIDE_TOPIC).map(|topic| topic.id),
            );
        }
        if name == SIDE_TOPIC || side_ids.contains(&id) { SIDE_TOPIC } else { TOPIC }
    }

    pub(super) fn push(&mut self, partition: Partition, step: Step) {
        if let Some(consumer) = self.consumer {
            self.history.consumers.push(self.sim.now(), consumer, partition, step);
        }
    }

    fn next_event(&self) -> EventId {
        self.history.consumers.events.len()
    }

    pub(super) fn note_request(
        mut self,
        api: ApiKey,
        version: i16,
        body: &mut Decoder,
    ) -> Option<PendingGroupRequest> {
        let sent = self.next_event();
        Some(match api {
            ApiKey::OffsetCommit => {
                for topic in OffsetCommitRequest::decode(body, version).ok()?.topics {
                    let name = self.topic(&topic.name, topic.topic_id);
                    for of in topic.partitions {
                        self.push(
                            (name, of.partition_index),
                            Step::Commit(of.committed_offset, CommitResponse::Unknown),
                        );
                    }
                }
                PendingGroupRequest::Commit(sent..self.next_event())
            }
            ApiKey::SyncGroup => {
                self.history.group.protocols.insert(false);
                let SyncGroupRequest { generation_id: generation, member_id, assignments, .. } =
                    SyncGroupRequest::decode(body, version).ok()?;
                self.history
                    .group
                    .computed_for
                    .extend(assignments.into_iter().map(|of| (generation, of.member_id)));
                PendingGroupRequest::Sync { generation, member_id }
            }
            ApiKey::Heartbeat => PendingGroupRequest::Heartbeat(sent),
            ApiKey::ConsumerGroupHeartbeat
                if ConsumerGroupHeartbeatRequest::decode(body, version).ok()?.member_epoch >= 0 =>
            {
                self.history.group.protocols.insert(true);
                PendingGroupRequest::ConsumerHeartbeat(sent)
            }
            ApiKey::ConsumerGroupHeartbeat | ApiKey::LeaveGroup => {
                self.push(NO_PARTITION, Step::Leaves);
                return None;
            }
            ApiKey::JoinGroup
                if JoinGroupRequest::decode(body, version).ok()?.member_id.is_empty() =>
            {
                *self.history.group.unanswered_joins.entry(self.client).or_default() += 1;
                PendingGroupRequest::FirstJoin
            }
            ApiKey::OffsetFetch => {
                // Without an event, a response that arrives next would seem to be older than this
                // request.
                self.push(NO_PARTITION, Step::AsksForCommitted);
                PendingGroupRequest::OffsetFetch(sent)
            }
            ApiKey::ListOffsets => {
                PendingGroupRequest::ListOffsets(ListOffsetsRequest::decode(body, version).ok()?)
            }
            ApiKey::OffsetForLeaderEpoch => PendingGroupRequest::OffsetForLeaderEpoch,
            _ => return None,
        })
    }

    pub(super) fn note_response(
        mut self,
        asked: PendingGroupRequest,
        asked_at: Duration,
        version: i16,
        frame: &Bytes,
    ) -> Option<()> {
        match asked {
            PendingGroupRequest::FirstJoin => {
                *self.history.group.unanswered_joins.get_mut(&self.client)? -= 1;
            }
            PendingGroupRequest::Commit(events) => {
                self.note_commit(events, decode(ApiKey::OffsetCommit, version, frame)?);
            }
            PendingGroupRequest::Sync { generation, member_id } => {
                let response: SyncGroupResponse = decode(ApiKey::SyncGroup, version, frame)?;
                let mut decoder = Decoder::new(
                    Some(response.assignment).filter(|_| response.error_code.is_ok())?,
                );
                let (newest, synced) = &mut self.history.group.synced;
                if std::mem::replace(newest, generation) != generation {
                    synced.clear();
                }
                synced.insert(member_id);
                let version = decoder.i16("version").ok()?;
                for topic in ConsumerProtocolAssignment::decode(&mut decoder, version)
                    .ok()?
                    .assigned_partitions
                {
                    self.note_assignment(asked_at, generation, &topic.topic, &topic.partitions);
                }
            }
            PendingGroupRequest::Heartbeat(sent) => {
                if decode::<HeartbeatResponse>(ApiKey::Heartbeat, version, frame)?
                    .error_code
                    .is_ok()
                {
                    self.push(NO_PARTITION, Step::Alive(sent));
                }
            }
            PendingGroupRequest::ConsumerHeartbeat(sent) => {
                let response = decode::<ConsumerGroupHeartbeatResponse>(
                    ApiKey::ConsumerGroupHeartbeat,
                    version,
                    frame,
                );
                let response = response.filter(|response| response.error_code.is_ok())?;
                self.push(NO_PARTITION, Step::Alive(sent));
                for topic in response.assignment?.topic_partitions {
                    self.note_assignment(
                        asked_at,
                        response.member_epoch,
                        &topic.topic_id.to_string(),
                        &topic.partitions,
                    );
                }
            }
            PendingGroupRequest::OffsetFetch(sent) => {
                self.note_committed(sent, &decode(ApiKey::OffsetFetch, version, frame)?);
            }
            PendingGroupRequest::ListOffsets(request) => {
                self.note_listed(&request, decode(ApiKey::ListOffsets, version, frame)?);
            }
            PendingGroupRequest::OffsetForLeaderEpoch => {
                for topic in decode::<OffsetForLeaderEpochResponse>(
                    ApiKey::OffsetForLeaderEpoch,
                    version,
                    frame,
                )?
                .topics
                {
                    let name = self.topic(&topic.topic, Uuid::ZERO);
                    for of in topic.partitions.iter().filter(|of| of.error_code.is_ok()) {
                        self.push(
                            (name, of.partition),
                            Step::EpochEnd(if of.leader_epoch < 0 { -1 } else { of.end_offset }),
                        );
                    }
                }
            }
        }
        Some(())
    }

    fn note_assignment(
        &mut self,
        asked_at: Duration,
        generation: i32,
        topic: &str,
        partitions: &[i32],
    ) {
        for partition in partitions {
            let entry = self.history.group.assigned.entry((
                generation,
                topic.to_owned(),
                *partition,
                self.client,
            ));
            entry.or_insert((asked_at, asked_at)).1 = self.sim.now();
        }
    }

    fn note_commit(&mut self, events: Range<EventId>, response: OffsetCommitResponse) {
        let received = self.next_event();
        for topic in response.topics {
            let name = self.topic(&topic.name, topic.topic_id);
            let history = &mut self.history.consumers;
            for event in history.events.get_mut(events.clone()).unwrap_or_default() {
                let of = topic
                    .partitions
                    .iter()
                    .find(|of| (name, of.partition_index) == event.partition);
                let (Some(of), Step::Commit(offset, response)) = (of, &mut event.step) else {
                    continue;
                };
                *response = match of.error_code {
                    ErrorCode::NONE => CommitResponse::Accepted(received),
                    ErrorCode::UNKNOWN_TOPIC_ID | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => {
                        CommitResponse::UnknownTopic
                    }
                    code if code.is_retriable()
                        || code.is_unknown()
                        || code == ErrorCode::UNKNOWN_SERVER_ERROR =>
                    {
                        continue;
                    }
                    ErrorCode::UNKNOWN_MEMBER_ID
                    | ErrorCode::ILLEGAL_GENERATION
                    | ErrorCode::STALE_MEMBER_EPOCH => {
                        self.sim.visit("group: the commit of a zombie was refused");
                        CommitResponse::Refused
                    }
                    _ => CommitResponse::Refused,
                };
                if let Some(owned) =
                    history.consumers[event.consumer.0].owned.get_mut(&event.partition)
                {
                    owned.is_uncommitted &= !of.error_code.is_ok()
                        || owned.handled.is_some_and(|handled| handled > *offset);
                }
            }
        }
    }

    fn note_committed(&mut self, sent: EventId, response: &OffsetFetchResponse) {
        for topic in response.topics.iter().filter(|_| response.error_code.is_ok()) {
            let name = self.topic(&topic.name, Uuid::ZERO);
            for of in topic.partitions.iter().filter(|of| of.error_code.is_ok()) {
                self.push((name, of.partition_index), Step::LookedUp(of.committed_offset, sent));
            }
        }
        for topic in response
            .groups
            .iter()
            .filter(|group| group.error_code.is_ok())
            .flat_map(|group| &group.topics)
        {
            let name = self.topic(&topic.name, topic.topic_id);
            for of in topic.partitions.iter().filter(|of| of.error_code.is_ok()) {
                self.push((name, of.partition_index), Step::LookedUp(of.committed_offset, sent));
            }
        }
    }

    fn note_listed(&mut self, request: &ListOffsetsRequest, response: ListOffsetsResponse) {
        for topic in response.topics {
            let name = self.topic(&topic.name, Uuid::ZERO);
            for asked in request
                .topics
                .iter()
                .filter(|asked| asked.name == topic.name)
                .flat_map(|asked| &asked.partitions)
            {
                let of =
                    topic.partitions.iter().find(|of| of.partition_index == asked.partition_index);
                if let Some(of) = of.filter(|of| of.error_code.is_ok()) {
                    self.push(
                        (name, of.partition_index),
                        Step::Listed { timestamp: asked.timestamp, offset: of.offset },
                    );
                }
            }
        }
    }
}
