//! [`ClassicMembership`]: makes the consumer a member of its group, with the classic protocol.
//!
//! Kafka: `ConsumerCoordinator`, `AbstractCoordinator`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::messages::join_group_response::JoinGroupResponseMember;
use milena_protocol::messages::{
    HeartbeatRequest, JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse,
    LeaveGroupRequest, SyncGroupRequest, SyncGroupRequestAssignment, SyncGroupResponse,
};
use milena_protocol::{EncodeError, ErrorCode, Uuid};

use super::group_channel::GroupChannel;
use super::group_requests::{Heartbeats, LeaveGroup, is_temporary, reason, to_millis};
use super::member_lifecycle::{LifecycleStep, MemberLifecycle};
use super::successor_check::SuccessorCheck;
use super::{
    AssignableTopics, Assignor, ConsumerTurn, GroupConfig, GroupMember, GroupMetadata,
    decode_assignment, decode_subscription, encode_assignment, encode_subscription,
};
use crate::client::{Completion, RequestManager, Target, UnsentRequest};
use crate::cluster::{NodeId, TopicPartition};
use crate::consumer::{ConsumerState, errors};
use crate::error::Error;
use crate::invariant::bug;
use crate::metadata::{Metadata, MetadataChange};
use crate::network::{Lane, OutboundRequest, RequestFailure, RequestToken};
use crate::time::Instant;
use crate::warnings::Activity;

const PROTOCOL_TYPE: &str = "consumer";

/// How much longer than max.poll.interval.ms JoinGroup and SyncGroup wait. Kafka:
/// `JOIN_GROUP_TIMEOUT_LAPSE`.
const JOIN_TIMEOUT_LAPSE: Duration = Duration::from_secs(5);

/// The longest that the leader waits for the metadata of a topic. After that it assigns the known
/// partitions, and starts another rebalance when the metadata arrives.
const METADATA_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug)]
enum ClassicPhase {
    /// No rebalance is in progress, or the consumer is not a member.
    Stable,
    /// JoinGroup is sent after the revocation and the backoff.
    BeforeJoin,
    /// The coordinator waits for the other members.
    Joining(RequestToken),
    /// The leader waits for metadata, at most until this time.
    Leading(Instant),
    Syncing(RequestToken),
    /// This assignment has arrived, and is not applied yet.
    Assigned(BTreeSet<TopicPartition>),
}

/// The generation of the last JoinGroup, until a SyncGroup succeeds (behaviour consumer_75).
///
/// A coordinator stores a generation only when the leader's assignment arrives. Until then, the
/// generation exists only in the memory of one broker, and its number means nothing to any other.
/// Suppose that broker 1 answers JoinGroup with generation 8 and then dies. Broker 2 loads
/// generation 7, and completes a generation 8 of its own, in which another member owns this
/// member's partitions. Broker 2 keeps a static member that has not joined, and would accept its
/// heartbeats and its SyncGroup for "generation 8".
///
/// So only heartbeats and SyncGroup use this generation, SyncGroup goes only to the broker that has
/// given it out, and the member joins again when its coordinator changes. Java's consumer also
/// fails a pending SyncGroup when it loses its coordinator.
#[derive(Debug)]
struct UnsyncedGeneration {
    member: GroupMetadata,
    coordinator: NodeId,
    /// The member that computes the assignment.
    leader_id: String,
}

/// Joins the group, keeps the membership alive, and gives the application its partitions.
#[derive(Debug)]
pub(super) struct ClassicMembership {
    lifecycle: MemberLifecycle,
    phase: ClassicPhase,
    /// The reason for another rebalance, which starts when the current one is complete.
    rejoin: Option<&'static str>,
    /// The reason in JoinGroup, for the broker's log (KIP-800).
    join_reason: &'static str,
    /// The name of the assignor that the coordinator has chosen.
    protocol: String,
    unsynced: Option<UnsyncedGeneration>,
    /// The last assignment and its generation, for the sticky assignors.
    last_owned: BTreeSet<TopicPartition>,
    last_generation: Option<i32>,
    heartbeats: Heartbeats,
    leader: Option<GroupLeader>,
    successor_check: SuccessorCheck,
    /// JoinGroup requests without a member id that were in flight when the member left. See
    /// [`Self::leave`].
    abandoned_joins: BTreeSet<RequestToken>,
}

/// The requests of a rebalance.
impl ClassicMembership {
    pub(super) fn new(config: &Arc<GroupConfig>, channel: &Arc<GroupChannel>) -> Self {
        Self {
            lifecycle: MemberLifecycle::new(config, channel),
            phase: ClassicPhase::Stable,
            rejoin: None,
            join_reason: "",
            protocol: String::new(),
            unsynced: None,
            last_owned: BTreeSet::new(),
            last_generation: None,
            heartbeats: Heartbeats::new(
                config.classic_heartbeat_interval(),
                config.session_timeout,
            ),
            leader: None,
            successor_check: SuccessorCheck::Done,
            abandoned_joins: BTreeSet::new(),
        }
    }

    /// Takes the next step of a rebalance. If no step is possible yet, returns when to try again.
    fn advance(&mut self, turn: &mut ConsumerTurn<'_>) -> Option<Instant> {
        if matches!(self.phase, ClassicPhase::Stable) {
            self.lifecycle.complete_rebalance(turn);
        }

        match (&mut self.phase, self.rejoin) {
            (ClassicPhase::Stable, Some(reason)) => self.begin_join(reason, turn),
            (ClassicPhase::BeforeJoin, _) if turn.now >= self.lifecycle.retry.next_at => {
                self.send_join(turn);
            }
            (&mut ClassicPhase::Leading(until), _) => return self.lead(until, turn),
            (ClassicPhase::Assigned(assigned), _) => {
                self.last_owned = std::mem::take(assigned);
                self.apply_assignment(turn);
            }
            (ClassicPhase::Stable, None) => {
                self.successor_check.poll(&self.lifecycle, turn);
                return Some(Instant::FAR_FUTURE);
            }
            _ => return Some(Instant::FAR_FUTURE),
        }
        None
    }

    /// Joins the group. First revokes all partitions; with a cooperative assignor only those of
    /// unsubscribed topics.
    fn begin_join(&mut self, reason: &'static str, turn: &mut ConsumerTurn<'_>) {
        self.lifecycle.begin_rebalance(reason, turn);
        let MemberLifecycle { config, topics, owned, .. } = &mut self.lifecycle;
        tracing::info!(group = config.group_id, reason, "joining the group");
        self.phase = ClassicPhase::BeforeJoin;
        self.join_reason = reason;

        let is_eager = !config.is_cooperative();
        let mut revoked = owned.get().clone();
        revoked.retain(|partition| is_eager || !topics.names().contains(&partition.topic));
        if is_eager || !revoked.is_empty() {
            owned.revoke(revoked, turn);
        }
    }

    fn member_for(&self, assignor: Assignor) -> GroupMember {
        // The eager sticky assignor has revoked everything before the join, so it needs the
        // previous assignment in order to be sticky.
        let owned = if assignor == Assignor::Sticky {
            &self.last_owned
        } else {
            self.lifecycle.owned.get()
        };
        GroupMember {
            topics: self.lifecycle.topics.names().iter().cloned().collect(),
            owned: owned.iter().cloned().collect(),
            generation: self.last_generation,
            rack: self.lifecycle.config.rack(),
            ..Default::default()
        }
    }

    fn send_join(&mut self, turn: &mut ConsumerTurn<'_>) {
        self.rejoin = None;
        self.leader = None;

        let config = &self.lifecycle.config;
        let member = &turn.state.group.member;
        self.successor_check.cancel(turn.client);
        // A static member without a member id has just started, and may be replacing an instance
        // that stopped in the middle of a rebalance.
        if member.instance_id.is_some() && member.member_id.is_empty() {
            self.successor_check = SuccessorCheck::Due;
        }

        let encode = |assignor: &Assignor| {
            let metadata = encode_subscription(&self.member_for(*assignor), *assignor)?;
            Ok(JoinGroupRequestProtocol { name: assignor.name().to_owned(), metadata })
        };
        let protocols = match config.assignors.iter().map(encode).collect() {
            Ok(protocols) => protocols,
            Err(error) => {
                return self.handle_failure(RequestFailure::Encode(Arc::new(error)), turn);
            }
        };

        let request = JoinGroupRequest {
            group_id: config.group_id.clone(),
            session_timeout_ms: to_millis(config.session_timeout),
            rebalance_timeout_ms: to_millis(config.max_poll_interval),
            member_id: member.member_id.clone(),
            group_instance_id: member.instance_id.clone(),
            protocol_type: PROTOCOL_TYPE.to_owned(),
            protocols,
            reason: reason(self.join_reason),
        };

        turn.state.group.is_joining = true;
        self.phase =
            ClassicPhase::Joining(self.submit(self.lifecycle.coordinator.clone(), request, turn));
    }

    /// Submits a request that the coordinator answers when the other members are ready.
    fn submit(
        &self,
        target: Target,
        request: impl OutboundRequest + Sync + 'static,
        turn: &mut ConsumerTurn<'_>,
    ) -> RequestToken {
        let may_wait = self.lifecycle.config.max_poll_interval;
        let request = UnsentRequest {
            may_wait,
            timeout: Some(may_wait + JOIN_TIMEOUT_LAPSE),
            lane: Lane::Rebalance,
            ..UnsentRequest::new(request, Instant::FAR_FUTURE)
        };
        turn.client.submit(target, request, turn.now)
    }

    /// The longest that the member may pause during a rebalance. The coordinator removes a member
    /// that has neither synced nor rejoined within max.poll.interval.ms.
    fn rebalance_pause_max(&self) -> Duration {
        self.lifecycle.config.max_poll_interval / 2
    }

    fn handle_join(
        &mut self,
        response: JoinGroupResponse,
        coordinator: NodeId,
        turn: &mut ConsumerTurn<'_>,
    ) {
        let member = &mut turn.state.group.member;
        let generation = latest_membership(self.unsynced.as_ref(), member).generation;
        // A response without a leader comes from a KIP-848 group. Its generations are member
        // epochs, which can skip values without the member losing its partitions.
        let has_missed_generation =
            response.generation_id > generation.saturating_add(1) && !response.leader.is_empty();
        member.member_id.clone_from(&response.member_id);
        self.last_generation = Some(response.generation_id);

        // The coordinator keeps a static member that does not join in time, and the leader may give
        // its partitions away. With this generation, the member could commit records that another
        // member has handled meanwhile (behaviour consumer_75).
        if has_missed_generation && !self.lifecycle.owned.get().is_empty() {
            tracing::warn!(
                group = self.lifecycle.config.group_id,
                "the group has rebalanced without this member: its partitions are lost"
            );
            return self.lose_generation("the member has missed a generation", turn);
        }

        let member = GroupMetadata { generation: response.generation_id, ..member.clone() };
        self.unsynced =
            Some(UnsyncedGeneration { member, coordinator, leader_id: response.leader.clone() });
        self.heartbeats.restart(turn.now);
        self.lifecycle.session.stop_timeout();
        self.lifecycle.session.note_new_generation();
        self.protocol = response.protocol_name.clone().unwrap_or_default();

        if response.leader != response.member_id {
            return self.send_sync(Vec::new(), turn);
        }

        let assignor = Assignor::from_name(&self.protocol);
        let assignor = match assignor {
            Some(assignor) if self.lifecycle.config.assignors.contains(&assignor) => assignor,
            _ => return self.handle_refusal(ErrorCode::INCONSISTENT_GROUP_PROTOCOL, turn),
        };
        match GroupLeader::new(&self.lifecycle.config.group_id, assignor, response) {
            Ok(leader) => {
                self.leader = Some(leader);
                let timeout = METADATA_TIMEOUT.min(self.rebalance_pause_max());
                self.phase = ClassicPhase::Leading(turn.now + timeout);
            }
            Err(error) => self.fail(error, turn),
        }
    }

    /// Computes the assignment when the metadata of all topics is known. Until then, returns when
    /// to try again.
    fn lead(&mut self, until: Instant, turn: &mut ConsumerTurn<'_>) -> Option<Instant> {
        let Some(leader) = &mut self.leader else {
            bug!("the member leads its group without the other members");
            return Some(Instant::FAR_FUTURE);
        };

        let has_metadata = leader.want_topics(&mut turn.client.metadata, turn.now);
        if !has_metadata && turn.now < until {
            return Some(until);
        }

        match leader.assign(&turn.client.metadata) {
            Ok(assignments) => self.send_sync(assignments, turn),
            Err(error) => self.handle_failure(RequestFailure::Encode(Arc::new(error)), turn),
        }
        None
    }

    fn send_sync(
        &mut self,
        assignments: Vec<SyncGroupRequestAssignment>,
        turn: &mut ConsumerTurn<'_>,
    ) {
        let Some(UnsyncedGeneration { member, coordinator, .. }) = &self.unsynced else {
            bug!("the member syncs without a generation");
            return self.repeat_join("the member has no generation", turn);
        };

        let request = SyncGroupRequest {
            group_id: member.group_id.to_string(),
            generation_id: member.generation,
            member_id: member.member_id.clone(),
            group_instance_id: member.instance_id.clone(),
            protocol_type: Some(PROTOCOL_TYPE.to_owned()),
            protocol_name: Some(self.protocol.clone()),
            assignments,
        };
        self.phase = ClassicPhase::Syncing(self.submit(Target::Node(*coordinator), request, turn));
    }

    fn handle_sync(&mut self, response: &SyncGroupResponse, turn: &mut ConsumerTurn<'_>) {
        let Some(unsynced) = &self.unsynced else {
            bug!("the member has synced without a generation");
            return self.repeat_join("the member has no generation", turn);
        };

        match decode_assignment(&response.assignment) {
            Ok(assigned) => {
                turn.state.group.member = unsynced.member.clone();
                turn.state.group.is_joining = false;
                self.unsynced = None;
                self.lifecycle.retry.reset();
                self.phase = ClassicPhase::Assigned(assigned.into_iter().collect());
            }
            Err(cause) => {
                let group = &self.lifecycle.config.group_id;
                let leader_id = &unsynced.leader_id;
                let error =
                    errors::undecodable_member_data(group, leader_id, "an assignment", cause);
                self.fail(error, turn);
            }
        }
    }

    fn apply_assignment(&mut self, turn: &mut ConsumerTurn<'_>) {
        let MemberLifecycle { owned, topics, .. } = &mut self.lifecycle;
        let revoked: BTreeSet<_> = owned.get().difference(&self.last_owned).cloned().collect();
        // The classic protocol assigns partitions by topic name, so they have no topic id.
        let added =
            self.last_owned.difference(owned.get()).map(|new| (new.clone(), Uuid::ZERO)).collect();

        let is_subscribed = |partition: &TopicPartition| topics.names().contains(&partition.topic);
        if !revoked.is_empty() {
            self.rejoin = Some("partitions were released for other members");
        } else if !self.last_owned.iter().all(is_subscribed) {
            self.rejoin = Some("the assignment does not match the subscription");
        }

        owned.change(revoked, added, turn);
        self.phase = ClassicPhase::Stable;
    }

    /// Cancels the requests of a generation that has ended.
    fn cancel_requests(&mut self, turn: &mut ConsumerTurn<'_>) {
        if let ClassicPhase::Joining(request) | ClassicPhase::Syncing(request) = self.phase {
            turn.client.cancel(request);
        }
        self.heartbeats.cancel(turn.client);
        self.successor_check.cancel(turn.client);

        self.phase = ClassicPhase::Stable;
        self.leader = None;
        self.unsynced = None;
        turn.state.group.is_joining = false;
    }

    /// Ends the membership, and gives the member id back.
    ///
    /// The coordinator creates that id when it reads the first JoinGroup, and from then on each
    /// rebalance of the group waits up to session.timeout.ms for it. So if that request is in
    /// flight, the member sends LeaveGroup when the response tells it the id.
    fn leave(&mut self, reason: &str, turn: &mut ConsumerTurn<'_>) {
        let member = turn.state.group.member.clone();
        if let ClassicPhase::Joining(request) = self.phase
            && member.member_id.is_empty()
            && member.instance_id.is_none()
            && turn.client.asked_node(request).is_some()
        {
            self.abandoned_joins.insert(request);
            self.phase = ClassicPhase::Stable;
        }

        self.cancel_requests(turn);
        // A static member keeps its id, so that it cannot fence a newer instance when it joins
        // again.
        if self.lifecycle.leaves_permanently() && !member.member_id.is_empty() {
            turn.state.group.member.member_id.clear();
            self.lifecycle.send_leave(LeaveGroup { member, reason: reason.to_owned() }, turn);
        }
        self.lifecycle.end(turn);
    }

    fn handle_abandoned_join(&mut self, completion: &Completion, turn: &mut ConsumerTurn<'_>) {
        if let Ok(JoinGroupResponse { member_id, .. }) =
            turn.client.decode::<JoinGroupRequest>(completion, turn.now)
            && !member_id.is_empty()
        {
            let member = GroupMetadata { member_id, ..turn.state.group.member.clone() };
            let reason = "the consumer has left while it was joining".to_owned();
            self.lifecycle.send_leave(LeaveGroup { member, reason }, turn);
        }
    }
}

/// Errors.
impl ClassicMembership {
    /// Handles an error of the coordinator for the current generation.
    fn handle_refusal(&mut self, code: ErrorCode, turn: &mut ConsumerTurn<'_>) {
        match code {
            ErrorCode::REBALANCE_IN_PROGRESS => {
                self.rejoin.get_or_insert("the group is rebalancing");
            }
            ErrorCode::ILLEGAL_GENERATION
            | ErrorCode::UNKNOWN_MEMBER_ID
            | ErrorCode::GROUP_ID_NOT_FOUND => {
                turn.client.warnings().note_lost_membership(
                    &self.lifecycle.config.group_id,
                    code,
                    turn.now,
                );
                if code != ErrorCode::ILLEGAL_GENERATION {
                    turn.state.group.member.member_id.clear();
                }
                self.lose_generation("the coordinator has refused the member's generation", turn);
            }
            code => self.fail(self.lifecycle.refusal(code, None), turn),
        }
    }

    /// Treats the partitions as lost, and rejoins the group.
    fn lose_generation(&mut self, reason: &'static str, turn: &mut ConsumerTurn<'_>) {
        self.cancel_requests(turn);
        turn.state.group.member.generation = -1;
        self.lifecycle.owned.lose(turn);
        self.repeat_join(reason, turn);
    }

    /// Handles a JoinGroup or SyncGroup without a usable response.
    fn handle_failure(&mut self, failure: RequestFailure, turn: &mut ConsumerTurn<'_>) {
        if !is_temporary(&failure) {
            return self.fail(self.lifecycle.failure(failure), turn);
        }

        self.lifecycle.report_failure(Activity::Join, failure, turn);
        self.forget_unsynced_generation(turn);
        self.repeat_join("the coordinator has not answered", turn);
    }

    /// Abandons the unsynced generation if the coordinator is no longer the broker that issued it.
    fn follow_coordinator(&mut self, turn: &mut ConsumerTurn<'_>) {
        let Some(unsynced) = &self.unsynced else { return };
        let Some(current) = turn.client.known_coordinator(&self.lifecycle.coordinator) else {
            return;
        };
        if current == unsynced.coordinator {
            return;
        }

        self.forget_unsynced_generation(turn);
        match self.phase {
            ClassicPhase::Syncing(request) => turn.client.cancel(request),
            ClassicPhase::Leading(_) => {}
            // The member is joining again already, and JoinGroup follows the coordinator by itself.
            _ => return,
        }
        self.repeat_join("the coordinator has changed", turn);
    }

    /// Returns a static member to its last synced generation, because its coordinator has moved or
    /// may have restarted.
    ///
    /// `handle_join` then notices if the group has completed a generation without this member, even
    /// one with the same number as the unsynced generation. The price is a false alarm: the member
    /// also loses its partitions if it did belong to that generation. A dynamic member does not
    /// need this precaution, because the coordinator removes it when it misses a join.
    fn forget_unsynced_generation(&mut self, turn: &mut ConsumerTurn<'_>) {
        if turn.state.group.member.instance_id.is_some() && self.unsynced.take().is_some() {
            self.heartbeats.cancel(turn.client);
        }
    }

    /// Sends JoinGroup again. It replaces a failed SyncGroup, too, because a new coordinator may
    /// not know the generation.
    fn repeat_join(&mut self, reason: &'static str, turn: &mut ConsumerTurn<'_>) {
        self.lifecycle.rebalance.fail(reason, turn);
        self.lifecycle.begin_rebalance(reason, turn);

        self.lifecycle.retry.back_off_if_repeated(turn.client.backoff(), turn.now);
        self.lifecycle.retry.next_at =
            self.lifecycle.retry.next_at.min(turn.now + self.rebalance_pause_max());

        self.phase = ClassicPhase::BeforeJoin;
        self.join_reason = reason;
    }

    fn fail(&mut self, error: Error, turn: &mut ConsumerTurn<'_>) {
        self.cancel_requests(turn);
        self.lifecycle.fail(error, turn);
    }

    fn handle_heartbeat(&mut self, completion: Completion, turn: &mut ConsumerTurn<'_>) {
        let code = match turn.client.decode::<HeartbeatRequest>(&completion, turn.now) {
            Ok(response) => {
                if !response.error_code.is_stale_coordinator() {
                    self.lifecycle.session.stop_timeout();
                }
                if matches!(response.error_code, ErrorCode::NONE | ErrorCode::REBALANCE_IN_PROGRESS)
                {
                    self.lifecycle.session.note_heartbeat_accepted();
                    // During a join, an accepted heartbeat does not end the streak of failures,
                    // because the coordinator may accept heartbeats and still refuse every
                    // SyncGroup.
                    if !turn.state.group.is_joining {
                        self.lifecycle.retry.streak.end();
                    }
                }
                response.error_code
            }
            Err(failure) if is_temporary(&failure) => {
                self.lifecycle.report_failure(Activity::Heartbeat, failure, turn);
                ErrorCode::NONE
            }
            Err(failure) => return self.handle_failure(failure, turn),
        };

        if code.is_retriable() {
            self.lifecycle.report_failure(Activity::Heartbeat, Error::from_code(code), turn);
            return turn.client.retry(completion, code, turn.now);
        }

        // An error for an older generation than the current one is ignored.
        let member = latest_membership(self.unsynced.as_ref(), &turn.state.group.member);
        let is_current = self.heartbeats.end().as_ref() == Some(member);
        // During a join, ILLEGAL_GENERATION is expected only until JoinGroup has succeeded. After
        // that the member has the latest generation, so the error comes from a new coordinator,
        // which may reuse the generation's number.
        let has_joined = matches!(self.phase, ClassicPhase::Leading(_) | ClassicPhase::Syncing(_));
        let is_expected = match code {
            ErrorCode::REBALANCE_IN_PROGRESS => turn.state.group.is_joining,
            ErrorCode::ILLEGAL_GENERATION => turn.state.group.is_joining && !has_joined,
            _ => false,
        };
        if !code.is_ok() && is_current && !is_expected {
            self.handle_refusal(code, turn);
        }
    }

    /// Handles a response to JoinGroup or SyncGroup that continues the rebalance. Returns the error
    /// code that the caller must handle, or NONE if there is nothing left to do.
    fn handle_rebalance_response(
        &mut self,
        completion: &Completion,
        turn: &mut ConsumerTurn<'_>,
    ) -> Result<ErrorCode, RequestFailure> {
        match self.phase {
            ClassicPhase::Joining(request) if request == completion.token => {
                let response = turn.client.decode::<JoinGroupRequest>(completion, turn.now)?;
                let Some(coordinator) = completion.node else {
                    bug!("JoinGroup has a response, but no broker");
                    return Ok(ErrorCode::COORDINATOR_NOT_AVAILABLE);
                };
                match response.error_code {
                    ErrorCode::NONE => self.handle_join(response, coordinator.id, turn),
                    ErrorCode::MEMBER_ID_REQUIRED => {
                        turn.state.group.member.member_id = response.member_id;
                        self.phase = ClassicPhase::BeforeJoin;
                    }
                    // The name belongs to a group of another type.
                    ErrorCode::GROUP_ID_NOT_FOUND => {
                        return Ok(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
                    }
                    code => return Ok(code),
                }
            }
            ClassicPhase::Syncing(request) if request == completion.token => {
                let response = turn.client.decode::<SyncGroupRequest>(completion, turn.now)?;
                if response.error_code.is_ok() {
                    self.handle_sync(&response, turn);
                }
                return Ok(response.error_code);
            }
            _ => {}
        }
        Ok(ErrorCode::NONE)
    }
}

impl RequestManager<ConsumerState> for ClassicMembership {
    fn poll(&mut self, turn: &mut ConsumerTurn<'_>) -> Instant {
        self.lifecycle.begin_turn(turn);
        let metadata = &mut turn.client.metadata;
        if self.lifecycle.topics.update(metadata, turn.now) {
            self.rejoin = Some("the subscribed topics have changed");
        }
        if self.lifecycle.topics.touch(metadata, turn.now)
            && let Some(leader) = &self.leader
        {
            leader.want_topics(metadata, turn.now);
        }

        if let Some(code) = turn.state.group.commit_refusal.take()
            && self.lifecycle.is_member()
        {
            self.handle_refusal(code, turn);
        }
        if self.lifecycle.take_session_timeout(turn) {
            self.lose_generation("the session has timed out", turn);
        }
        self.follow_coordinator(turn);

        let mut poll_at = loop {
            match self.lifecycle.advance(turn) {
                LifecycleStep::Wait => break Instant::FAR_FUTURE,
                LifecycleStep::Join => self.rejoin = Some("a consumer joins"),
                LifecycleStep::Leave(reason) => self.leave(reason, turn),
                LifecycleStep::Proceed => {
                    if let Some(at) = self.advance(turn) {
                        break at;
                    }
                }
            }
        };

        let member = latest_membership(self.unsynced.as_ref(), &turn.state.group.member);
        if member.has_generation() {
            let MemberLifecycle { coordinator, session, .. } = &mut self.lifecycle;
            let heartbeat_at =
                self.heartbeats.poll(coordinator, member, session, turn.client, turn.now);
            poll_at = poll_at.min(heartbeat_at);
        }
        if self.heartbeats.awaits_response() {
            self.lifecycle.session.await_response(&self.lifecycle.config, turn.now);
        }

        poll_at.min(self.lifecycle.end_turn(turn))
    }

    fn handle_completion(&mut self, completion: Completion, turn: &mut ConsumerTurn<'_>) {
        if self.heartbeats.is_in_flight(completion.token) {
            return self.handle_heartbeat(completion, turn);
        }

        if self.successor_check == SuccessorCheck::Describing(completion.token) {
            let topics = match &self.leader {
                Some(leader) => &leader.topics,
                None => self.lifecycle.topics.names(),
            };
            if self.successor_check.handle_completion(completion, topics, turn) {
                self.rejoin.get_or_insert("a partition has no owner");
            }
            return;
        }

        if self.abandoned_joins.remove(&completion.token) {
            return self.handle_abandoned_join(&completion, turn);
        }

        if self.lifecycle.leaving == Some(completion.token) {
            return self.lifecycle.handle_leave::<LeaveGroupRequest>(
                completion,
                |response| response.error_code,
                turn,
            );
        }

        match self.handle_rebalance_response(&completion, turn) {
            Ok(ErrorCode::NONE) => {}
            Ok(code @ ErrorCode::REBALANCE_IN_PROGRESS) => {
                // One interrupted rebalance is normal. If each one is interrupted, the member never
                // gets its partitions.
                self.lifecycle.report_failure(Activity::Join, Error::from_code(code), turn);
                self.repeat_join("the group has begun another rebalance", turn);
            }
            Ok(code) if code.is_stale_coordinator() => {
                self.lifecycle.report_failure(Activity::Join, Error::from_code(code), turn);
                turn.client.note_coordinator_error(&self.lifecycle.coordinator, code);
                self.forget_unsynced_generation(turn);
                self.repeat_join("the coordinator has changed", turn);
            }
            Ok(code @ ErrorCode::COORDINATOR_LOAD_IN_PROGRESS) if self.unsynced.is_some() => {
                self.lifecycle.report_failure(Activity::Join, Error::from_code(code), turn);
                self.forget_unsynced_generation(turn);
                self.repeat_join("the coordinator is loading the group", turn);
            }
            Ok(code) if code.is_retriable() => turn.client.retry(completion, code, turn.now),
            Ok(code) => self.handle_refusal(code, turn),
            Err(failure) => self.handle_failure(failure, turn),
        }
    }

    fn handle_metadata(&mut self, _: &MetadataChange, turn: &mut ConsumerTurn<'_>) {
        let is_assigned = !matches!(self.phase, ClassicPhase::Leading(_));
        if is_assigned
            && self.leader.as_ref().is_some_and(|leader| leader.is_outdated(&turn.client.metadata))
        {
            self.rejoin.get_or_insert("the partitions of a subscribed topic have changed");
        }
    }

    /// Leaves the group. The handled offsets are already committed.
    fn close(&mut self, turn: &mut ConsumerTurn<'_>) -> bool {
        if self.lifecycle.close() {
            self.leave("the consumer is closed", turn);
        }
        self.lifecycle.leaving.is_none() && self.abandoned_joins.is_empty()
    }
}

/// Returns the member with the generation of its last JoinGroup, whether or not that is synced.
fn latest_membership<'a>(
    unsynced: Option<&'a UnsyncedGeneration>,
    synced: &'a GroupMetadata,
) -> &'a GroupMetadata {
    unsynced.map_or(synced, |unsynced| &unsynced.member)
}

/// The members of a generation, as its leader sees them.
#[derive(Debug)]
struct GroupLeader {
    assignor: Assignor,
    members: Vec<GroupMember>,
    topics: BTreeSet<Arc<str>>,
    /// Whether the coordinator keeps the old assignment, because a static leader has joined again
    /// (KIP-814). The leader then only watches for changed topics.
    skips_assignment: bool,
    /// The partitions and racks that the assignment is based on. When they change, the group must
    /// rebalance.
    assigned_for: AssignableTopics,
}

impl GroupLeader {
    /// Reads the members' subscriptions.
    fn new(group: &str, assignor: Assignor, response: JoinGroupResponse) -> Result<Self, Error> {
        let member = |member: JoinGroupResponseMember| {
            decode_subscription(
                member.member_id.clone(),
                member.group_instance_id,
                &member.metadata,
                assignor,
            )
            .map_err(|cause| {
                errors::undecodable_member_data(group, &member.member_id, "a subscription", cause)
            })
        };

        let members = response.members.into_iter().map(member).collect::<Result<Vec<_>, _>>()?;
        let topics = members.iter().flat_map(|member| member.topics.iter().cloned()).collect();
        let assigned_for = AssignableTopics::default();
        Ok(Self {
            assignor,
            members,
            topics,
            skips_assignment: response.skip_assignment,
            assigned_for,
        })
    }

    /// Requests the metadata of all topics of the group. Returns false while the metadata of a
    /// topic is missing.
    fn want_topics(&self, metadata: &mut Metadata, now: Instant) -> bool {
        let mut are_known = true;
        for topic in &self.topics {
            if let Some(known) = metadata.cluster().topic(topic) {
                known.touch(now);
            } else if metadata.topic_error(topic).is_none() {
                metadata.add_topic(topic, now);
                are_known = false;
            }
        }
        are_known
    }

    /// Assigns the partitions that are in the metadata now.
    fn assign(
        &mut self,
        metadata: &Metadata,
    ) -> Result<Vec<SyncGroupRequestAssignment>, EncodeError> {
        self.assigned_for = AssignableTopics::of(&self.topics, metadata.cluster());
        if self.skips_assignment {
            return Ok(Vec::new());
        }

        let assigned = self.assignor.assign(&self.members, &self.assigned_for);
        let encode = |(member_id, partitions): (String, Vec<_>)| {
            let assignment: Bytes = encode_assignment(&partitions)?;
            Ok(SyncGroupRequestAssignment { member_id, assignment })
        };
        assigned.into_iter().map(encode).collect()
    }

    /// Whether partitions, or the racks of their replicas, have changed since the assignment
    /// (KIP-881). Racks count only if a member has one.
    fn is_outdated(&self, metadata: &Metadata) -> bool {
        // During a rebootstrap, the brokers and their racks are unknown.
        if metadata.cluster().is_bootstrap() {
            return false;
        }

        let current = AssignableTopics::of(&self.topics, metadata.cluster());
        if self.members.iter().any(|member| member.rack.is_some()) {
            current != self.assigned_for
        } else {
            !current.partitions().eq(self.assigned_for.partitions())
        }
    }
}
