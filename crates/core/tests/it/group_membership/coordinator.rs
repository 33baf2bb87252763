//! A fake coordinator of one group, and the logs that its members read.

#![allow(unreachable_pub, reason = "the parts of a test binary")]

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use milena_core::cluster::TopicPartition;
use milena_core::network::ConnectionId;
use milena_core::time::Instant;
use milena_protocol::messages::consumer_group_heartbeat_response::{Assignment, TopicPartitions};
use milena_protocol::messages::describe_groups_response::{
    DescribeGroupsResponse, DescribedGroup, DescribedGroupMember,
};
use milena_protocol::messages::fetch_response::PartitionData;
use milena_protocol::messages::find_coordinator_response::Coordinator;
use milena_protocol::messages::join_group_response::JoinGroupResponseMember;
use milena_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use milena_protocol::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use milena_protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartitions, OffsetFetchResponseTopics,
};
use milena_protocol::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, FetchRequest, FetchResponse,
    FetchableTopicResponse, FindCoordinatorRequest, FindCoordinatorResponse, HeartbeatRequest,
    HeartbeatResponse, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, LeaveGroupResponse,
    ListOffsetsRequest, ListOffsetsResponse, OffsetCommitRequest, OffsetCommitResponse,
    OffsetFetchRequest, OffsetFetchResponse, SyncGroupRequest, SyncGroupResponse,
};
use milena_protocol::records::{BatchBuilder, Seal};
use milena_protocol::{ApiKey, ErrorCode, Message, Uuid};

use crate::support::{FakeCluster, PeerRequest, Reply, ms, secs};

/// The session timeout with the protocol of KIP-848, in which the member does not send one.
const SESSION_TIMEOUT: Duration = secs(45);

/// How long the first rebalance of a group waits for more members.
const INITIAL_DELAY: Duration = ms(100);

/// A member whose partitions the coordinator assigns (KIP-848).
#[derive(Debug, Default)]
struct AssignedMember {
    epoch: i32,
    /// The partitions that the member has reported.
    owned: BTreeSet<i32>,
    /// The partitions that were assigned to the member.
    assigned: BTreeSet<i32>,
    seen_at: Instant,
}

/// A request whose response comes later.
#[derive(Clone, Debug)]
pub struct DelayedRequest {
    /// The number of the consumer that has sent the request.
    pub client: usize,
    pub connection: ConnectionId,
    request: PeerRequest,
}

#[derive(Debug)]
pub struct FakeMember {
    pub instance_id: Option<String>,
    pub protocols: Vec<(String, Bytes)>,
    pub assignment: Bytes,
    joining: Option<DelayedRequest>,
    syncing: Option<DelayedRequest>,
    session_timeout: Duration,
    rebalance_timeout: Duration,
    seen_at: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupPhase {
    Empty,
    Preparing { until: Instant },
    Completing,
    Stable,
}

/// A commit that the coordinator has accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcceptedCommit {
    pub generation: i32,
    pub partition: TopicPartition,
    pub offset: i64,
    pub leader_epoch: i32,
}

#[derive(Debug)]
pub struct FakeGroup {
    /// The broker that coordinates the group.
    pub node: i32,
    pub phase: GroupPhase,
    pub generation: i32,
    pub protocol: String,
    pub leader: String,
    pub members: BTreeMap<String, FakeMember>,
    pub commits: Vec<AcceptedCommit>,
    pub committed: BTreeMap<TopicPartition, i64>,
    /// The number of records in each partition.
    pub logs: BTreeMap<TopicPartition, i64>,
    /// The log start offset that ListOffsets reports for all partitions.
    pub log_start: i64,
    /// Errors for the next requests of these APIs.
    pub refusals: VecDeque<(ApiKey, ErrorCode)>,
    /// Errors of partitions in all responses to OffsetCommit and OffsetFetch.
    pub partition_errors: BTreeMap<TopicPartition, ErrorCode>,
    /// The assignment in all responses to ConsumerGroupHeartbeat, instead of a computed one.
    pub forced: Option<Assignment>,
    /// The interval in all responses to ConsumerGroupHeartbeat.
    pub heartbeat_interval_ms: i32,
    /// Answers that are ready to be sent.
    pub due: Vec<(DelayedRequest, Bytes)>,
    /// The next JoinGroup of the consumer with this number never arrives.
    pub loses_next_join_of: Option<usize>,
    /// Nor does its next SyncGroup.
    pub loses_next_sync_of: Option<usize>,
    members_ever: u32,
    /// Members that got an id but have not joined with it yet.
    pub pending: BTreeSet<String>,
    /// Members of a group with group.protocol=consumer.
    assigned_members: BTreeMap<String, AssignedMember>,
}

fn frame(request: &PeerRequest, response: &impl Message) -> Bytes {
    match request.respond(response) {
        Reply::Bytes(frame) => frame,
        other => panic!("{other:?} is not a response"),
    }
}

/// The name of a topic in a request, which has either its name or its id.
fn name_of(name: &str, id: Uuid, cluster: &FakeCluster) -> String {
    cluster
        .topics
        .iter()
        .find(|(_, topic)| topic.id == id)
        .map_or(name, |(name, _)| name)
        .to_owned()
}

impl FakeGroup {
    pub fn new(node: i32) -> Self {
        Self {
            node,
            phase: GroupPhase::Empty,
            generation: 0,
            protocol: String::new(),
            leader: String::new(),
            members: BTreeMap::new(),
            commits: Vec::new(),
            committed: BTreeMap::new(),
            logs: BTreeMap::new(),
            log_start: 0,
            refusals: VecDeque::new(),
            partition_errors: BTreeMap::new(),
            forced: None,
            heartbeat_interval_ms: 1_000,
            due: Vec::new(),
            loses_next_join_of: None,
            loses_next_sync_of: None,
            members_ever: 0,
            pending: BTreeSet::new(),
            assigned_members: BTreeMap::new(),
        }
    }

    /// Handles a request of the client with this number.
    pub fn respond(
        &mut self,
        client: usize,
        request: &PeerRequest,
        cluster: &FakeCluster,
    ) -> Reply {
        let refused = self.refusals.iter().position(|(api, _)| *api == request.api);
        let refusal = refused.and_then(|place| self.refusals.remove(place)).map(|(_, code)| code);
        let of_group =
            !matches!(request.api, ApiKey::FindCoordinator | ApiKey::Fetch | ApiKey::ListOffsets);
        let refusal = refusal
            .or((of_group && request.broker != self.node).then_some(ErrorCode::NOT_COORDINATOR));
        let delayed =
            DelayedRequest { client, connection: request.connection, request: request.clone() };
        match request.api {
            ApiKey::FindCoordinator => self.find(request, refusal.unwrap_or_default()),
            ApiKey::JoinGroup if self.loses_next_join_of.take_if(|of| *of == client).is_some() => {
                Reply::Nothing
            }
            ApiKey::SyncGroup if self.loses_next_sync_of.take_if(|of| *of == client).is_some() => {
                Reply::Nothing
            }
            ApiKey::JoinGroup => self.join(delayed, refusal),
            ApiKey::SyncGroup => self.sync(delayed, refusal),
            ApiKey::Heartbeat => self.heartbeat(request, refusal),
            ApiKey::ConsumerGroupHeartbeat => self.assign(request, refusal, cluster),
            ApiKey::LeaveGroup => self.leave(request, refusal),
            ApiKey::DescribeGroups => self.describe(request, refusal.unwrap_or_default()),
            ApiKey::OffsetCommit => self.commit(request, refusal, cluster),
            ApiKey::OffsetFetch => {
                self.fetch_offsets(request, refusal.unwrap_or_default(), cluster)
            }
            ApiKey::Fetch => self.fetch(request, cluster),
            ApiKey::ListOffsets => self.list_offsets(request),
            _ => Reply::AsUsual,
        }
    }

    fn find(&self, request: &PeerRequest, error_code: ErrorCode) -> Reply {
        let asked: FindCoordinatorRequest = request.decode();
        let key = asked.coordinator_keys[0].clone();
        let coordinator = Coordinator {
            key,
            node_id: self.node,
            host: format!("b{}", self.node),
            port: 9092,
            error_code,
            ..Default::default()
        };
        request.respond(&FindCoordinatorResponse {
            coordinators: vec![coordinator],
            ..Default::default()
        })
    }

    fn join(&mut self, delayed: DelayedRequest, refusal: Option<ErrorCode>) -> Reply {
        let asked: JoinGroupRequest = delayed.request.decode();
        let refuse = |error_code, member_id: &str| {
            let member_id = member_id.to_owned();
            delayed.request.respond(&JoinGroupResponse {
                error_code,
                member_id,
                ..Default::default()
            })
        };
        if let Some(code) = refusal {
            return refuse(code, &asked.member_id);
        }
        let now = delayed.request.at;
        let mut id = asked.member_id.clone();
        if id.is_empty() {
            self.members_ever += 1;
            id = format!("member-{}", self.members_ever);
            let Some(instance) = &asked.group_instance_id else {
                self.pending.insert(id.clone());
                return refuse(ErrorCode::MEMBER_ID_REQUIRED, &id);
            };
            let before = self
                .members
                .iter()
                .find(|(_, member)| member.instance_id.as_ref() == Some(instance));
            if let Some(before) = before.map(|(before, _)| before.clone()) {
                // A returning static member keeps its place without a rebalance.
                let member = self.members.remove(&before).expect("just found");
                let is_leader = self.leader == before;
                self.members.insert(id.clone(), member);
                let members = self.members.iter().map(|(id, member)| JoinGroupResponseMember {
                    member_id: id.clone(),
                    metadata: member.protocols[0].1.clone(),
                    ..Default::default()
                });
                let response = JoinGroupResponse {
                    skip_assignment: is_leader,
                    members: if is_leader { members.collect() } else { Vec::new() },
                    generation_id: self.generation,
                    protocol_name: Some(self.protocol.clone()),
                    leader: if is_leader { id.clone() } else { self.leader.clone() },
                    member_id: id,
                    ..Default::default()
                };
                return delayed.request.respond(&response);
            }
        } else if !self.pending.remove(&id) && !self.members.contains_key(&id) {
            return refuse(ErrorCode::UNKNOWN_MEMBER_ID, "");
        }
        let millis = |millis: i32| ms(u64::try_from(millis).expect("positive"));
        let protocols = asked
            .protocols
            .into_iter()
            .map(|protocol| (protocol.name, protocol.metadata))
            .collect();
        let assignment =
            self.members.get(&id).map_or_else(Bytes::new, |member| member.assignment.clone());
        let member = FakeMember {
            instance_id: asked.group_instance_id,
            protocols,
            assignment,
            joining: Some(delayed),
            syncing: None,
            session_timeout: millis(asked.session_timeout_ms),
            rebalance_timeout: millis(asked.rebalance_timeout_ms),
            seen_at: now,
        };
        let is_first = self.members.is_empty();
        self.members.insert(id, member);
        self.prepare_rebalance(is_first, now);
        Reply::Nothing
    }

    fn prepare_rebalance(&mut self, is_first: bool, now: Instant) {
        if matches!(self.phase, GroupPhase::Preparing { .. }) {
            return;
        }
        for member in self.members.values_mut() {
            if let Some(delayed) = member.syncing.take() {
                let error_code = ErrorCode::REBALANCE_IN_PROGRESS;
                let response = SyncGroupResponse { error_code, ..Default::default() };
                let frame = frame(&delayed.request, &response);
                self.due.push((delayed, frame));
            }
        }
        let timeout = self.members.values().map(|member| member.rebalance_timeout).max();
        let until = now + if is_first { INITIAL_DELAY } else { timeout.unwrap_or_default() };
        self.phase = GroupPhase::Preparing { until };
    }

    /// Runs the timeouts: removes members without heartbeats, and begins a generation.
    pub fn tick(&mut self, now: Instant) {
        let count = self.members.len();
        self.members.retain(|_, member| {
            let waits = member.joining.is_some() || member.syncing.is_some();
            waits || now < member.seen_at + member.session_timeout
        });
        if self.members.is_empty() {
            self.phase = GroupPhase::Empty;
        } else if self.members.len() < count {
            self.prepare_rebalance(false, now);
        }
        let GroupPhase::Preparing { until } = self.phase else { return };
        let is_initial = until - now <= INITIAL_DELAY && now < until;
        if now < until
            && (is_initial || self.members.values().any(|member| member.joining.is_none()))
        {
            return;
        }
        self.members.retain(|_, member| member.joining.is_some() || member.instance_id.is_some());
        self.generation += 1;
        self.phase = GroupPhase::Completing;
        let Some((leader, first)) =
            self.members.iter().find(|(_, member)| member.joining.is_some())
        else {
            return;
        };
        self.leader.clone_from(leader);
        let names = first.protocols.iter().map(|(name, _)| name);
        let common = |name: &&String| {
            self.members
                .values()
                .all(|member| member.protocols.iter().any(|(other, _)| other == *name))
        };
        self.protocol = names.clone().find(common).expect("a common protocol").clone();
        let metadata_of = |member: &FakeMember| {
            let protocol = member.protocols.iter().find(|(name, _)| *name == self.protocol);
            protocol.expect("a common protocol").1.clone()
        };
        let members: Vec<_> = self
            .members
            .iter()
            .map(|(id, member)| JoinGroupResponseMember {
                member_id: id.clone(),
                group_instance_id: member.instance_id.clone(),
                metadata: metadata_of(member),
            })
            .collect();
        for (id, member) in &mut self.members {
            let Some(delayed) = member.joining.take() else { continue };
            let response = JoinGroupResponse {
                generation_id: self.generation,
                protocol_name: Some(self.protocol.clone()),
                leader: self.leader.clone(),
                member_id: id.clone(),
                members: if *id == self.leader { members.clone() } else { Vec::new() },
                ..Default::default()
            };
            member.seen_at = now;
            let frame = frame(&delayed.request, &response);
            self.due.push((delayed, frame));
        }
    }

    /// Assigns the partitions in turn. A partition is assigned only after its former owner has
    /// released it.
    fn assign(
        &mut self,
        request: &PeerRequest,
        refusal: Option<ErrorCode>,
        cluster: &FakeCluster,
    ) -> Reply {
        let asked: ConsumerGroupHeartbeatRequest = request.decode();
        let refuse = |error_code| {
            request.respond(&ConsumerGroupHeartbeatResponse { error_code, ..Default::default() })
        };
        self.assigned_members.retain(|_, member| request.at < member.seen_at + SESSION_TIMEOUT);
        let epoch = self.assigned_members.get(&asked.member_id).map(|member| member.epoch);
        match (refusal, asked.member_epoch, epoch) {
            (Some(code), ..) => return refuse(code),
            (_, epoch, _) if epoch < 0 => {
                self.assigned_members.remove(&asked.member_id);
                self.generation += 1;
                let member_epoch = asked.member_epoch;
                return request.respond(&ConsumerGroupHeartbeatResponse {
                    member_epoch,
                    ..Default::default()
                });
            }
            (_, 0, _) => {
                assert_eq!(asked.topic_partitions, Some(Vec::new()), "a new member owns nothing");
                self.assigned_members.insert(asked.member_id.clone(), AssignedMember::default());
                self.generation += 1;
            }
            (.., None) => return refuse(ErrorCode::UNKNOWN_MEMBER_ID),
            (_, asked, Some(epoch)) if asked != epoch => {
                return refuse(ErrorCode::FENCED_MEMBER_EPOCH);
            }
            _ => {}
        }
        let count = self.assigned_members.len();
        let partitions = cluster.topics["t"].partitions.len();
        let place =
            self.assigned_members.keys().position(|id| *id == asked.member_id).expect("a member");
        let of_others: BTreeSet<i32> = self
            .assigned_members
            .iter()
            .filter(|(id, _)| **id != asked.member_id)
            .flat_map(|(_, member)| member.owned.union(&member.assigned).copied())
            .collect();
        let target = (0..partitions).filter(|id| id % count == place);
        let target: BTreeSet<i32> =
            target.map(|id| i32::try_from(id).expect("few partitions")).collect();
        let generation = self.generation;
        let member = self.assigned_members.get_mut(&asked.member_id).expect("a member");
        member.seen_at = request.at;
        if let Some(topics) = asked.topic_partitions {
            member.owned = topics.into_iter().flat_map(|topic| topic.partitions).collect();
        }
        let kept: BTreeSet<i32> = member.owned.intersection(&target).copied().collect();
        let assigned = if kept.len() < member.owned.len() {
            kept
        } else {
            member.epoch = generation;
            target.difference(&of_others).copied().collect()
        };
        let is_new = assigned != member.assigned || asked.rebalance_timeout_ms >= 0;
        member.assigned.clone_from(&assigned);
        let topic = TopicPartitions {
            topic_id: cluster.topics["t"].id,
            partitions: assigned.into_iter().collect(),
        };
        request.respond(&ConsumerGroupHeartbeatResponse {
            member_id: Some(asked.member_id),
            member_epoch: member.epoch,
            heartbeat_interval_ms: self.heartbeat_interval_ms,
            assignment: self
                .forced
                .clone()
                .or(is_new.then(|| Assignment { topic_partitions: vec![topic] })),
            ..Default::default()
        })
    }

    /// Returns the error for a request of a member, if it is refused.
    fn check(&self, member_id: &str, generation: i32) -> Option<ErrorCode> {
        if let Some(member) = self.assigned_members.get(member_id) {
            return (member.epoch != generation).then_some(ErrorCode::STALE_MEMBER_EPOCH);
        }
        match self.members.get(member_id) {
            None => (generation >= 0).then_some(ErrorCode::UNKNOWN_MEMBER_ID),
            Some(_) if generation != self.generation => Some(ErrorCode::ILLEGAL_GENERATION),
            Some(_) => None,
        }
    }

    fn sync(&mut self, delayed: DelayedRequest, refusal: Option<ErrorCode>) -> Reply {
        let asked: SyncGroupRequest = delayed.request.decode();
        let refusal = refusal.or_else(|| self.check(&asked.member_id, asked.generation_id));
        let is_preparing = matches!(self.phase, GroupPhase::Preparing { .. });
        let refusal = refusal.or(is_preparing.then_some(ErrorCode::REBALANCE_IN_PROGRESS));
        if let Some(error_code) = refusal {
            return delayed
                .request
                .respond(&SyncGroupResponse { error_code, ..Default::default() });
        }
        assert_eq!(asked.protocol_name.as_ref(), Some(&self.protocol));
        if self.phase == GroupPhase::Stable {
            let assignment = self.members[&asked.member_id].assignment.clone();
            return delayed
                .request
                .respond(&SyncGroupResponse { assignment, ..Default::default() });
        }
        if let Some(member) = self.members.get_mut(&asked.member_id) {
            member.syncing = Some(delayed);
        }
        if asked.member_id != self.leader {
            return Reply::Nothing;
        }
        let mut assignments: BTreeMap<_, _> =
            asked.assignments.into_iter().map(|of| (of.member_id, of.assignment)).collect();
        self.phase = GroupPhase::Stable;
        for (id, member) in &mut self.members {
            member.assignment = assignments.remove(id).unwrap_or_default();
        }
        self.respond_syncs();
        Reply::Nothing
    }

    fn respond_syncs(&mut self) {
        for member in self.members.values_mut() {
            if let Some(delayed) = member.syncing.take() {
                let assignment = member.assignment.clone();
                let frame = frame(
                    &delayed.request,
                    &SyncGroupResponse { assignment, ..Default::default() },
                );
                self.due.push((delayed, frame));
            }
        }
    }

    fn heartbeat(&mut self, request: &PeerRequest, refusal: Option<ErrorCode>) -> Reply {
        let asked: HeartbeatRequest = request.decode();
        let refusal = refusal.or_else(|| self.check(&asked.member_id, asked.generation_id));
        if let Some(member) = self.members.get_mut(&asked.member_id) {
            member.seen_at = request.at;
        }
        let is_preparing = matches!(self.phase, GroupPhase::Preparing { .. });
        let error_code = refusal.or(is_preparing.then_some(ErrorCode::REBALANCE_IN_PROGRESS));
        let error_code = error_code.unwrap_or_default();
        request.respond(&HeartbeatResponse { error_code, ..Default::default() })
    }

    fn describe(&self, request: &PeerRequest, error_code: ErrorCode) -> Reply {
        let members = self.members.iter().map(|(id, member)| DescribedGroupMember {
            member_id: id.clone(),
            member_metadata: member.protocols[0].1.clone(),
            member_assignment: member.assignment.clone(),
            ..Default::default()
        });
        let group_state = format!("{:?}", self.phase);
        let group = DescribedGroup {
            error_code,
            group_state,
            members: members.collect(),
            ..Default::default()
        };
        request.respond(&DescribeGroupsResponse { groups: vec![group], ..Default::default() })
    }

    fn leave(&mut self, request: &PeerRequest, refusal: Option<ErrorCode>) -> Reply {
        let asked: LeaveGroupRequest = request.decode();
        if refusal.is_none() {
            for member in &asked.members {
                self.members.remove(&member.member_id);
                self.pending.remove(&member.member_id);
            }
            if self.members.is_empty() {
                self.phase = GroupPhase::Empty;
            } else {
                self.prepare_rebalance(false, request.at);
            }
        }
        request.respond(&LeaveGroupResponse {
            error_code: refusal.unwrap_or_default(),
            ..Default::default()
        })
    }

    fn commit(
        &mut self,
        request: &PeerRequest,
        refusal: Option<ErrorCode>,
        cluster: &FakeCluster,
    ) -> Reply {
        let asked: OffsetCommitRequest = request.decode();
        let refusal =
            refusal.or_else(|| self.check(&asked.member_id, asked.generation_id_or_member_epoch));
        let refusal = refusal
            .or((self.phase == GroupPhase::Completing).then_some(ErrorCode::REBALANCE_IN_PROGRESS));
        let mut topics = Vec::new();
        for topic in asked.topics {
            let mut partitions = Vec::new();
            for of in topic.partitions {
                let partition_index = of.partition_index;
                let partition = TopicPartition::new(
                    name_of(&topic.name, topic.topic_id, cluster),
                    partition_index,
                );
                let error_code =
                    refusal.or(self.partition_errors.get(&partition).copied()).unwrap_or_default();
                partitions.push(OffsetCommitResponsePartition { partition_index, error_code });
                if error_code.is_ok() {
                    self.committed.insert(partition.clone(), of.committed_offset);
                    self.commits.push(AcceptedCommit {
                        generation: asked.generation_id_or_member_epoch,
                        partition,
                        offset: of.committed_offset,
                        leader_epoch: of.committed_leader_epoch,
                    });
                }
            }
            topics.push(OffsetCommitResponseTopic {
                name: topic.name,
                topic_id: topic.topic_id,
                partitions,
            });
        }
        request.respond(&OffsetCommitResponse { topics, ..Default::default() })
    }

    fn fetch_offsets(
        &self,
        request: &PeerRequest,
        error_code: ErrorCode,
        cluster: &FakeCluster,
    ) -> Reply {
        let asked: OffsetFetchRequest = request.decode();
        assert!(asked.require_stable);
        let group = asked.groups[0].clone();
        let topics = group.topics.expect("names of topics").into_iter().map(|topic| {
            let partition = |partition_index: &i32| {
                let partition = TopicPartition::new(
                    name_of(&topic.name, topic.topic_id, cluster),
                    *partition_index,
                );
                let last = self.commits.iter().rfind(|commit| commit.partition == partition);
                OffsetFetchResponsePartitions {
                    partition_index: *partition_index,
                    committed_offset: self.committed.get(&partition).copied().unwrap_or(-1),
                    metadata: Some(String::new()),
                    committed_leader_epoch: last.map_or(-1, |commit| commit.leader_epoch),
                    error_code: self.partition_errors.get(&partition).copied().unwrap_or_default(),
                }
            };
            let partitions = topic.partition_indexes.iter().map(partition).collect();
            OffsetFetchResponseTopics {
                name: topic.name.clone(),
                topic_id: topic.topic_id,
                partitions,
            }
        });
        let topics = if error_code.is_ok() { topics.collect() } else { Vec::new() };
        let group = OffsetFetchResponseGroup { group_id: group.group_id, topics, error_code };
        request.respond(&OffsetFetchResponse { groups: vec![group], ..Default::default() })
    }

    /// There are no fetch sessions, so each request contains all partitions.
    fn fetch(&self, request: &PeerRequest, cluster: &FakeCluster) -> Reply {
        let asked: FetchRequest = request.decode();
        let mut responses = Vec::new();
        for topic in asked.topics {
            let known = cluster.topics.iter().find(|(_, known)| known.id == topic.topic_id);
            let Some((name, _)) = known else {
                let refused = topic.partitions.iter().map(|wanted| PartitionData {
                    partition_index: wanted.partition,
                    error_code: ErrorCode::UNKNOWN_TOPIC_ID,
                    ..Default::default()
                });
                let topic_id = topic.topic_id;
                let partitions = refused.collect();
                responses.push(FetchableTopicResponse {
                    topic_id,
                    partitions,
                    ..Default::default()
                });
                continue;
            };
            for wanted in topic.partitions {
                let partition = TopicPartition::new(name.as_str(), wanted.partition);
                let end = self.logs.get(&partition).copied().unwrap_or(0);
                if wanted.fetch_offset >= end {
                    continue;
                }
                let batches = (wanted.fetch_offset..end).take(5).flat_map(|base_offset| {
                    let mut batch = BatchBuilder::new(Vec::new());
                    batch.append(0, None, Some(b"v"), &[]);
                    let mut batch = batch.seal(Seal { base_offset, ..Default::default() });
                    // The leader epoch.
                    batch[12..16].copy_from_slice(&0_i32.to_be_bytes());
                    batch
                });
                let data = PartitionData {
                    partition_index: wanted.partition,
                    high_watermark: end,
                    records: Some(batches.collect::<Vec<u8>>().into()),
                    ..Default::default()
                };
                responses.push(FetchableTopicResponse {
                    topic_id: topic.topic_id,
                    partitions: vec![data],
                    ..Default::default()
                });
            }
        }
        let is_empty = responses.is_empty();
        let response = request.respond(&FetchResponse { responses, ..Default::default() });
        if is_empty { Reply::After(ms(500), Box::new(response)) } else { response }
    }

    fn list_offsets(&self, request: &PeerRequest) -> Reply {
        let asked: ListOffsetsRequest = request.decode();
        let topics = asked.topics.into_iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|wanted| {
                let partition = TopicPartition::new(topic.name.as_str(), wanted.partition_index);
                let end = self.logs.get(&partition).copied().unwrap_or(0);
                ListOffsetsPartitionResponse {
                    partition_index: wanted.partition_index,
                    offset: if wanted.timestamp == -1 { end } else { self.log_start },
                    ..Default::default()
                }
            });
            ListOffsetsTopicResponse { partitions: partitions.collect(), name: topic.name.clone() }
        });
        request.respond(&ListOffsetsResponse { topics: topics.collect(), ..Default::default() })
    }
}
