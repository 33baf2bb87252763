//! [`ClassicGroup`]: the state machine of one group of the classic protocol (Kafka:
//! `ClassicGroup`).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::ErrorCode;
use milena_protocol::messages::GroupMetadataValue;
use tokio::time::Instant;

use super::member::{
    GroupMemory, HeldBytes, JoinGroup, JoinResult, JoinedGeneration, JoinedMember, LeavingMember,
    MAX_PROTOCOL_TYPE_BYTES, Member, MemberInGeneration, SyncGroup, SyncResult,
};
use crate::configs::GroupConfig;
use crate::coordinator::group::description::{GroupDescription, MemberDescription};
use crate::coordinator::runtime::Responder;
use crate::tasks::MAX_TIMEOUT;

/// The shortest time by which a rebalance is extended when the group has only static members and
/// none of them has joined, so that it has no leader.
const MIN_WAIT_FOR_LEADER: Duration = Duration::from_secs(1);

/// A response that is ready to be sent, with the responder of its request.
#[derive(Debug)]
pub(crate) enum GroupResponse {
    Join(Responder<JoinResult>, Result<JoinResult, ErrorCode>),
    Sync(Responder<SyncResult>, Result<SyncResult, ErrorCode>),
}

/// The state of a group (Kafka: `ClassicGroupState`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ClassicGroupState {
    /// The group has no members. It may have offsets.
    Empty,
    /// Members are joining. It ends when all known members have joined, or at `until`.
    PreparingRebalance { until: Instant, initial: Option<InitialRebalance> },
    /// The generation has begun, and its leader computes the assignment.
    CompletingRebalance { sync_until: Instant },
    /// The assignment is known. Members that have not fetched it by `sync_until` are removed.
    Stable { sync_until: Instant },
}

/// The first rebalance of a group. It waits for more members to join
/// (group.initial.rebalance.delay.ms).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct InitialRebalance {
    delay: Duration,
    /// New members extend the wait, at most until this time.
    latest: Instant,
    has_newcomers: bool,
}

impl ClassicGroupState {
    /// Kafka's name of the state.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::PreparingRebalance { .. } => "PreparingRebalance",
            Self::CompletingRebalance { .. } => "CompletingRebalance",
            Self::Stable { .. } => "Stable",
        }
    }
}

/// A change that must be in the log before the group continues.
#[derive(Debug)]
pub(crate) enum PendingWrite {
    /// The leader has sent the assignments.
    Assignments,
    /// A static member has joined again, with a new member id.
    StaticMember { member_id: String, leader_before: String, skips_assignment: bool },
    /// The last member is gone.
    Empty,
}

/// A group of the classic protocol.
#[derive(Debug)]
pub(crate) struct ClassicGroup {
    pub(super) state: ClassicGroupState,
    pub(super) generation: i32,
    pub(super) protocol_type: Option<String>,
    pub(super) protocol: Option<String>,
    leader: Option<String>,
    pub(super) members: BTreeMap<String, Member>,
    /// Member ids that were assigned, and with which no member has joined yet.
    pending: BTreeMap<String, PendingMember>,
    /// Member ids by instance id, for the static members in `members`.
    instances: BTreeMap<String, String>,
    pending_write: Option<PendingWrite>,
    responses: Vec<GroupResponse>,
    memory: GroupMemory,
    /// Counts the group and its id against the memory limit, until the group is dropped.
    _held: HeldBytes,
}

/// A member that got its id and has not joined with it yet.
#[derive(Debug)]
struct PendingMember {
    since: Instant,
    until: Instant,
    _held: HeldBytes,
}

impl ClassicGroup {
    pub(crate) fn new(id: &str, memory: &GroupMemory) -> Self {
        Self {
            state: ClassicGroupState::Empty,
            generation: 0,
            protocol_type: None,
            protocol: None,
            leader: None,
            members: BTreeMap::new(),
            pending: BTreeMap::new(),
            instances: BTreeMap::new(),
            pending_write: None,
            responses: Vec::new(),
            memory: memory.clone(),
            _held: memory.hold(size_of::<Self>() + id.len()),
        }
    }

    /// Restores a group from its last record. Its members keep their generation, and each gets a
    /// full session timeout.
    pub(crate) fn loaded(
        id: &str,
        record: &GroupMetadataValue,
        memory: &GroupMemory,
        now: Instant,
    ) -> Self {
        let mut group = Self::new(id, memory);
        group.generation = record.generation;
        group.protocol_type =
            Some(record.protocol_type.clone()).filter(|protocol_type| !protocol_type.is_empty());
        group.protocol.clone_from(&record.protocol);
        group.leader.clone_from(&record.leader);

        let protocol = record.protocol.clone().unwrap_or_default();
        let millis = |timeout: i32| u64::try_from(timeout).ok().map(Duration::from_millis);
        for written in &record.members {
            let session_timeout = millis(written.session_timeout).unwrap_or_default();
            let join = JoinGroup {
                group_id: String::new(),
                member_id: written.member_id.clone(),
                instance_id: written.group_instance_id.clone(),
                client_id: written.client_id.clone(),
                client_host: written.client_host.clone(),
                session_timeout,
                // Version 0 of the record has no rebalance timeout.
                rebalance_timeout: millis(written.rebalance_timeout).unwrap_or(session_timeout),
                protocol_type: record.protocol_type.clone(),
                protocols: vec![(protocol.clone(), written.subscription.clone())],
                require_known_member: false,
                supports_skipping_assignment: false,
            };

            let mut member = Member::new(join, memory, now);
            member.assign(&written.assignment, memory);
            member.synced = true;
            if let Some(instance) = &written.group_instance_id {
                group.instances.insert(instance.clone(), written.member_id.clone());
            }
            group.members.insert(written.member_id.clone(), member);
        }

        if !group.members.is_empty() {
            group.state = ClassicGroupState::Stable { sync_until: now };
            if group.leader.is_none() {
                // Only a downgrade from a consumer group writes a record with members but no
                // leader. A rebalance is needed, because the partitions of the member that left
                // have no owner.
                group.prepare_rebalance(ErrorCode::REBALANCE_IN_PROGRESS, now);
            }
        }
        group
    }

    /// The group's record in the log.
    pub(crate) fn record(&self, now_ms: i64) -> GroupMetadataValue {
        let protocol = self.protocol.as_deref().unwrap_or_default();
        GroupMetadataValue {
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            generation: self.generation,
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            current_state_timestamp: now_ms,
            members: self.members.iter().map(|(id, member)| member.record(id, protocol)).collect(),
        }
    }

    /// The group as DescribeGroups shows it. Members have metadata and an assignment only while the
    /// group is stable.
    pub(crate) fn describe(&self) -> GroupDescription {
        let protocol = self.protocol.as_deref().unwrap_or_default();
        let is_stable = matches!(self.state, ClassicGroupState::Stable { .. });
        let members = self.members.iter().map(|(id, member)| MemberDescription {
            member_id: id.clone(),
            instance_id: member.instance_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            metadata: if is_stable { member.metadata(protocol) } else { Bytes::new() },
            assignment: if is_stable { member.assignment().clone() } else { Bytes::new() },
        });
        GroupDescription {
            state: self.state.name(),
            protocol_type: self.protocol_type().to_owned(),
            protocol: if is_stable { protocol.to_owned() } else { String::new() },
            members: members.collect(),
        }
    }

    /// Returns each member's metadata for the group's protocol. If the group has not chosen a
    /// protocol yet, the member's first protocol is used.
    pub(crate) fn subscriptions(&self) -> impl Iterator<Item = &Bytes> {
        self.members.values().filter_map(|member| {
            let chosen =
                member.protocols.iter().find(|(name, _)| Some(name) == self.protocol.as_ref());
            chosen.or(member.protocols.first()).map(|(_, metadata)| metadata)
        })
    }

    pub(crate) fn member_count(&self) -> usize {
        self.members.len()
    }

    /// Returns each member as the JoinGroup that it sent last.
    pub(crate) fn last_joins(&self) -> impl Iterator<Item = JoinGroup> {
        self.members.iter().map(|(id, member)| JoinGroup {
            member_id: id.clone(),
            instance_id: member.instance_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            session_timeout: member.session_timeout,
            rebalance_timeout: member.rebalance_timeout,
            protocols: member.protocols.clone(),
            ..Default::default()
        })
    }

    /// Ends the group. Returns `error` as the response to each waiting request.
    pub(crate) fn fail_requests(mut self, error: ErrorCode) -> Vec<GroupResponse> {
        for member in std::mem::take(&mut self.members).into_values() {
            self.fail_requests_of(member, error);
        }
        self.responses
    }

    pub(crate) fn generation(&self) -> i32 {
        self.generation
    }

    pub(crate) fn state_name(&self) -> &'static str {
        self.state.name()
    }

    pub(crate) fn protocol_type(&self) -> &str {
        self.protocol_type.as_deref().unwrap_or_default()
    }

    /// Whether the group has no members.
    pub(crate) fn is_empty(&self) -> bool {
        self.state == ClassicGroupState::Empty
    }

    /// Whether the group has no members, and no member id was assigned that may still join.
    pub(crate) fn is_unused(&self) -> bool {
        self.state == ClassicGroupState::Empty && self.pending.is_empty()
    }

    /// Takes the responses that are ready to be sent.
    pub(crate) fn take_responses(&mut self) -> Vec<GroupResponse> {
        std::mem::take(&mut self.responses)
    }

    /// Takes the change that must be written now. The caller passes the outcome to
    /// [`complete_write`](Self::complete_write) before it calls any other method of the group.
    pub(crate) fn take_pending_write(&mut self) -> Option<PendingWrite> {
        self.pending_write.take()
    }

    /// Whether `member_id` is the current id of this static member, and no write of the group's
    /// record is pending that would put it into the log.
    pub(crate) fn has_unwritten_id(&self, instance_id: &str, member_id: &str) -> bool {
        self.pending_write.is_none() && self.check_instance(Some(instance_id), member_id).is_ok()
    }

    /// Takes the waiting JoinGroup of a member.
    pub(crate) fn take_join(&mut self, member_id: &str) -> Option<Responder<JoinResult>> {
        self.members.get_mut(member_id)?.joining.take()
    }

    /// Continues after the group's record was written or refused.
    pub(crate) fn complete_write(
        &mut self,
        write: PendingWrite,
        outcome: Result<(), ErrorCode>,
        now: Instant,
    ) {
        // As in Kafka, a member is not told that the group's record is too large: JoinGroup and
        // SyncGroup have no such error.
        let outcome = outcome.map_err(|error| match error {
            ErrorCode::MESSAGE_TOO_LARGE | ErrorCode::RECORD_LIST_TOO_LARGE => {
                ErrorCode::UNKNOWN_SERVER_ERROR
            }
            _ => error,
        });

        match (write, outcome) {
            (PendingWrite::Assignments, Ok(())) => self.hand_out_assignments(now),
            (PendingWrite::Assignments, Err(error)) => self.prepare_rebalance(error, now),
            (
                PendingWrite::StaticMember { member_id, leader_before, skips_assignment },
                outcome,
            ) => {
                let Some(joining) = self.take_join(&member_id) else { return };
                let response = outcome.map(|()| {
                    let mut joined = self.current_generation(&member_id);
                    if skips_assignment {
                        joined.skip_assignment = joined.leader == member_id;
                    } else {
                        // A client without `skip_assignment` would compute an assignment, so it
                        // must not see that it is the leader.
                        joined.leader = leader_before;
                        joined.members = Vec::new();
                    }
                    JoinResult::Joined(joined)
                });
                self.responses.push(GroupResponse::Join(joining, response));
            }
            (PendingWrite::Empty, _) => {}
        }
    }

    /// When [`handle_timeout`](Self::handle_timeout) must be called next.
    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        let rebalance = match self.state {
            ClassicGroupState::PreparingRebalance { until, .. } => Some(until),
            ClassicGroupState::CompletingRebalance { sync_until }
            | ClassicGroupState::Stable { sync_until } => {
                self.members.values().any(|member| !member.synced).then_some(sync_until)
            }
            ClassicGroupState::Empty => None,
        };

        let sessions = self.members.values().map(|member| member.expires);
        sessions.chain(self.pending.values().map(|pending| pending.until)).chain(rebalance).min()
    }

    pub(crate) fn handle_timeout(&mut self, now: Instant) {
        self.pending.retain(|_, pending| pending.until > now);

        // A session does not end while a request of the member waits for its response.
        for member in self.members.values_mut() {
            if member.expires <= now && member.waits() {
                member.renew_session(now);
            }
        }
        self.remove_members(now, |member| member.expires <= now);

        match self.state {
            ClassicGroupState::PreparingRebalance { until, initial } if until <= now => {
                // If new members have arrived during the initial delay, wait once more for others.
                if let Some(initial) = initial
                    && initial.has_newcomers
                    && now < initial.latest
                {
                    let until = initial.latest.min(now + initial.delay);
                    let initial = Some(InitialRebalance { has_newcomers: false, ..initial });
                    self.state = ClassicGroupState::PreparingRebalance { until, initial };
                } else {
                    self.begin_generation(now);
                }
            }
            ClassicGroupState::CompletingRebalance { sync_until }
            | ClassicGroupState::Stable { sync_until }
                if sync_until <= now =>
            {
                self.remove_members(now, |member| !member.synced);
            }
            _ => self.begin_generation_if_complete(now),
        }
    }

    /// Removes members that have sent nothing for `silent_after`, and assigned ids that no member
    /// has used for that time.
    pub(crate) fn remove_silent(&mut self, silent_after: Duration, now: Instant) {
        self.pending.retain(|_, pending| now - pending.since < silent_after);
        let is_silent = |member: &Member| {
            // The member's last request set `expires` to one session timeout later.
            let heard_at = member.expires - member.session_timeout;
            !member.waits() && now.saturating_duration_since(heard_at) >= silent_after
        };
        self.remove_members(now, is_silent);
        self.begin_generation_if_complete(now);
    }

    /// Begins a rebalance if the group has more than `max_size` members.
    pub(crate) fn shrink_to(&mut self, max_size: usize, now: Instant) {
        if self.members.len() > max_size {
            self.prepare_rebalance(ErrorCode::REBALANCE_IN_PROGRESS, now);
        }
    }

    /// Handles a JoinGroup. `new_id` becomes the member's id if it has none yet.
    pub(crate) fn handle_join(
        &mut self,
        to: Responder<JoinResult>,
        mut join: JoinGroup,
        new_id: String,
        config: &GroupConfig,
        now: Instant,
    ) {
        let checked =
            self.check_protocols(&join).and_then(|()| self.check_size(&join, config, now));
        if let Err(error) = checked {
            return self.refuse_join(to, error);
        }

        if join.member_id.is_empty() {
            if join.instance_id.is_none() && join.require_known_member {
                let pending = PendingMember {
                    since: now,
                    until: now + join.session_timeout,
                    _held: self.memory.hold(size_of::<PendingMember>() + new_id.len()),
                };
                self.pending.insert(new_id.clone(), pending);
                let response = Ok(JoinResult::MemberIdRequired(new_id));
                return self.responses.push(GroupResponse::Join(to, response));
            }

            join.member_id = new_id;
            let old_id =
                join.instance_id.as_ref().and_then(|instance| self.instances.get(instance));
            return match old_id.cloned() {
                Some(old_id) => self.replace_static_member(to, join, &old_id, now),
                None => self.add_or_update(to, join, config, now),
            };
        }

        if let Err(error) = self.check_instance(join.instance_id.as_deref(), &join.member_id) {
            return self.refuse_join(to, error);
        }
        if self.pending.remove(&join.member_id).is_some() {
            return self.add_or_update(to, join, config, now);
        }
        let Some(member) = self.members.get_mut(&join.member_id) else {
            return self.refuse_join(to, ErrorCode::UNKNOWN_MEMBER_ID);
        };

        // The member repeats its JoinGroup, perhaps because the response was lost. Only the
        // leader of a stable group can start a rebalance without a change of its protocols.
        let is_unchanged = member.protocols == join.protocols;
        let is_leader = self.leader.as_ref() == Some(&join.member_id);
        let is_repeated = match self.state {
            ClassicGroupState::CompletingRebalance { .. } => is_unchanged,
            ClassicGroupState::Stable { .. } => is_unchanged && !is_leader,
            ClassicGroupState::Empty | ClassicGroupState::PreparingRebalance { .. } => false,
        };
        if is_repeated {
            member.renew_session(now);
            let joined = self.current_generation(&join.member_id);
            self.responses.push(GroupResponse::Join(to, Ok(JoinResult::Joined(joined))));
        } else {
            self.add_or_update(to, join, config, now);
        }
    }

    pub(crate) fn handle_sync(
        &mut self,
        to: Responder<SyncResult>,
        sync: &SyncGroup,
        now: Instant,
    ) {
        if let Err(error) = self.check_sync(sync) {
            return self.responses.push(GroupResponse::Sync(to, Err(error)));
        }
        let Some(member) = self.members.get_mut(&sync.member_id) else {
            return self.responses.push(GroupResponse::Sync(to, Err(ErrorCode::UNKNOWN_MEMBER_ID)));
        };
        member.renew_session(now);

        match self.state {
            ClassicGroupState::Empty | ClassicGroupState::PreparingRebalance { .. } => {
                self.responses.push(GroupResponse::Sync(to, Err(ErrorCode::REBALANCE_IN_PROGRESS)));
            }
            ClassicGroupState::CompletingRebalance { .. } => {
                member.synced = true;
                // A retry replaces the request that it repeats.
                if let Some(before) = member.syncing.replace(to) {
                    self.responses
                        .push(GroupResponse::Sync(before, Err(ErrorCode::REBALANCE_IN_PROGRESS)));
                }
                if self.leader.as_ref() == Some(&sync.member_id) {
                    self.take_assignments(&sync.assignments);
                }
            }
            ClassicGroupState::Stable { .. } => {
                member.synced = true;
                let synced = self.assignment_of(&sync.member_id);
                self.responses.push(GroupResponse::Sync(to, Ok(synced)));
            }
        }
    }

    pub(crate) fn handle_heartbeat(
        &mut self,
        member: &MemberInGeneration,
        now: Instant,
    ) -> Result<(), ErrorCode> {
        self.check_member(&member.member_id, member.instance_id.as_deref(), member.generation)?;
        self.renew_session(&member.member_id, now);
        match self.state {
            ClassicGroupState::PreparingRebalance { .. } => Err(ErrorCode::REBALANCE_IN_PROGRESS),
            _ => Ok(()),
        }
    }

    pub(crate) fn handle_leave(
        &mut self,
        leaving: &LeavingMember,
        now: Instant,
    ) -> Result<(), ErrorCode> {
        let mut id = leaving.member_id.clone();
        if self.pending.remove(&id).is_some() {
            self.begin_generation_if_complete(now);
            return Ok(());
        }
        if let Some(instance) = &leaving.instance_id {
            match self.instances.get(instance) {
                None => return Err(ErrorCode::UNKNOWN_MEMBER_ID),
                // An admin client removes a static member by its instance id alone.
                Some(current_id) if id.is_empty() || *current_id == id => id.clone_from(current_id),
                Some(_) => return Err(ErrorCode::FENCED_INSTANCE_ID),
            }
        }

        if !self.members.contains_key(&id) {
            return Err(ErrorCode::UNKNOWN_MEMBER_ID);
        }
        self.remove_member(&id, ErrorCode::UNKNOWN_MEMBER_ID);
        self.rebalance_after_removal(now);
        Ok(())
    }

    /// Checks that the sender may commit offsets: it is a member of this generation, or a consumer
    /// without a group.
    pub(crate) fn check_commit(
        &mut self,
        committer: &MemberInGeneration,
        now: Instant,
    ) -> Result<(), ErrorCode> {
        if committer.generation < 0 && self.state == ClassicGroupState::Empty {
            return Ok(());
        }
        self.check_member(
            &committer.member_id,
            committer.instance_id.as_deref(),
            committer.generation,
        )?;

        self.renew_session(&committer.member_id, now);
        match self.state {
            ClassicGroupState::CompletingRebalance { .. } => Err(ErrorCode::REBALANCE_IN_PROGRESS),
            _ => Ok(()),
        }
    }

    fn check_sync(&self, sync: &SyncGroup) -> Result<(), ErrorCode> {
        self.check_member(&sync.member_id, sync.instance_id.as_deref(), sync.generation)?;

        let differs =
            |given: &Option<String>, own: &Option<String>| given.is_some() && given != own;
        if differs(&sync.protocol_type, &self.protocol_type)
            || differs(&sync.protocol, &self.protocol)
        {
            return Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
        }
        Ok(())
    }

    fn check_member(
        &self,
        member_id: &str,
        instance_id: Option<&str>,
        generation: i32,
    ) -> Result<(), ErrorCode> {
        self.check_instance(instance_id, member_id)?;
        if !self.members.contains_key(member_id) {
            return Err(ErrorCode::UNKNOWN_MEMBER_ID);
        }
        if generation != self.generation {
            return Err(ErrorCode::ILLEGAL_GENERATION);
        }
        Ok(())
    }

    fn check_instance(&self, instance_id: Option<&str>, member_id: &str) -> Result<(), ErrorCode> {
        let Some(instance) = instance_id else { return Ok(()) };
        match self.instances.get(instance) {
            None => Err(ErrorCode::UNKNOWN_MEMBER_ID),
            Some(own) if own == member_id => Ok(()),
            Some(_) => Err(ErrorCode::FENCED_INSTANCE_ID),
        }
    }

    fn check_protocols(&self, join: &JoinGroup) -> Result<(), ErrorCode> {
        let inconsistent = Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
        if !(1..=MAX_PROTOCOL_TYPE_BYTES).contains(&join.protocol_type.len())
            || join.protocols.is_empty()
        {
            return inconsistent;
        }

        if self.members.is_empty() {
            return Ok(());
        }
        if self.protocol_type.as_ref() != Some(&join.protocol_type) {
            return inconsistent;
        }

        // The member needs a protocol that all current members support. As in Kafka, a member that
        // joins again is one of them, with the protocols of its previous JoinGroup.
        let all_know = |name: &str| self.members.values().all(|member| member.knows(name));
        if join.protocols.iter().any(|(name, _)| all_know(name)) { Ok(()) } else { inconsistent }
    }

    /// Refuses new members when the group is full. If a loaded group has more than `group.max.size`
    /// members, the first ones to join again stay.
    fn check_size(
        &mut self,
        join: &JoinGroup,
        config: &GroupConfig,
        now: Instant,
    ) -> Result<(), ErrorCode> {
        let by_instance =
            join.instance_id.as_ref().and_then(|instance| self.instances.get(instance));
        let id = by_instance.unwrap_or(&join.member_id).clone();
        let has_place = match self.members.get(&id) {
            None => self.members.len() < config.max_size,
            Some(member) => {
                let joined = || self.members.values().filter(|member| member.has_joined()).count();
                self.members.len() <= config.max_size
                    || member.has_joined()
                    || joined() < config.max_size
            }
        };

        if has_place {
            return Ok(());
        }

        self.remove_member(&id, ErrorCode::GROUP_MAX_SIZE_REACHED);
        self.begin_generation_if_complete(now);
        Err(ErrorCode::GROUP_MAX_SIZE_REACHED)
    }

    /// Gives a returning static member a new id; requests with the old id are fenced (KIP-345).
    /// There is no rebalance unless the group's protocol changes.
    fn replace_static_member(
        &mut self,
        to: Responder<JoinResult>,
        join: JoinGroup,
        old_id: &str,
        now: Instant,
    ) {
        let member_id = join.member_id.clone();
        let skips_assignment = join.supports_skipping_assignment;
        let leader_before = self.leader.clone().unwrap_or_default();
        let mut member = Member::new(join, &self.memory, now);
        if let Some(old) = self.members.get(old_id) {
            member.assign(old.assignment(), &self.memory);
        }
        member.joining = Some(to);
        member.synced = true;

        self.remove_member(old_id, ErrorCode::FENCED_INSTANCE_ID);
        if let Some(instance) = &member.instance_id {
            self.instances.insert(instance.clone(), member_id.clone());
        }
        self.members.insert(member_id.clone(), member);
        if leader_before == old_id {
            self.leader = Some(member_id.clone());
        }

        match self.state {
            ClassicGroupState::Stable { .. } if self.choose_protocol() == self.protocol => {
                self.pending_write =
                    Some(PendingWrite::StaticMember { member_id, leader_before, skips_assignment });
            }
            ClassicGroupState::PreparingRebalance { .. } => self.begin_generation_if_complete(now),
            _ => self.prepare_rebalance(ErrorCode::REBALANCE_IN_PROGRESS, now),
        }
    }

    fn add_or_update(
        &mut self,
        to: Responder<JoinResult>,
        join: JoinGroup,
        config: &GroupConfig,
        now: Instant,
    ) {
        if self.members.is_empty() {
            self.protocol_type = Some(join.protocol_type.clone());
        }

        let member_id = join.member_id.clone();
        let before = self.members.remove(&member_id);
        // A member stays static even if it joins again without its instance id. Otherwise
        // `instances` would keep it after its removal.
        let instance_id =
            before.as_ref().map_or(&join.instance_id, |before| &before.instance_id).clone();
        let mut member = Member::new(JoinGroup { instance_id, ..join }, &self.memory, now);
        member.joining = Some(to);
        let is_new = before.is_none();

        if let Some(before) = before {
            // A retry replaces the request that it repeats.
            self.fail_requests_of(before, ErrorCode::REBALANCE_IN_PROGRESS);
        }
        if let Some(instance) = &member.instance_id {
            self.instances.insert(instance.clone(), member_id.clone());
        }
        self.leader.get_or_insert_with(|| member_id.clone());
        self.members.insert(member_id, member);

        let delay = config.initial_rebalance_delay.min(MAX_TIMEOUT);
        match &mut self.state {
            ClassicGroupState::PreparingRebalance { initial, .. } => {
                if let Some(initial) = initial {
                    initial.has_newcomers |= is_new;
                }
                self.begin_generation_if_complete(now);
            }
            // The first rebalance waits only for group.initial.rebalance.delay.ms, not for pending
            // members. So without a delay, the generation begins at once.
            ClassicGroupState::Empty if delay.is_zero() => self.begin_generation(now),
            ClassicGroupState::Empty => {
                let latest = now + self.rebalance_timeout().max(delay);
                let initial = Some(InitialRebalance { delay, latest, has_newcomers: false });
                self.state = ClassicGroupState::PreparingRebalance { until: now + delay, initial };
            }
            _ => self.prepare_rebalance(ErrorCode::REBALANCE_IN_PROGRESS, now),
        }
    }

    /// Begins a rebalance, and answers the waiting SyncGroup requests with `error`.
    fn prepare_rebalance(&mut self, error: ErrorCode, now: Instant) {
        for member in self.members.values_mut() {
            member.synced = false;
            if let Some(to) = member.syncing.take() {
                // The session timeout is paused while a request of the member waits.
                member.renew_session(now);
                self.responses.push(GroupResponse::Sync(to, Err(error)));
            }
        }

        let until = now + self.rebalance_timeout();
        self.state = ClassicGroupState::PreparingRebalance { until, initial: None };
        self.begin_generation_if_complete(now);
    }

    fn rebalance_timeout(&self) -> Duration {
        self.members.values().map(|member| member.rebalance_timeout).max().unwrap_or_default()
    }

    fn begin_generation_if_complete(&mut self, now: Instant) {
        let is_waiting =
            matches!(self.state, ClassicGroupState::PreparingRebalance { initial: None, .. });
        if is_waiting && self.pending.is_empty() && self.members.values().all(Member::has_joined) {
            self.begin_generation(now);
        }
    }

    /// Begins a generation with the members that have joined. Static members that have not joined
    /// stay until their session ends.
    fn begin_generation(&mut self, now: Instant) {
        self.remove_without_rebalance(|member| {
            member.instance_id.is_none() && !member.has_joined()
        });

        if self.members.is_empty() {
            self.generation += 1;
            self.state = ClassicGroupState::Empty;
            self.protocol = None;
            self.leader = None;
            self.pending_write = Some(PendingWrite::Empty);
            return;
        }

        let has_joined = |id: &String| self.members.get(id).is_some_and(Member::has_joined);
        if !self.leader.as_ref().is_some_and(has_joined) {
            let Some(leader) = self.members.keys().find(|id| has_joined(id)).cloned() else {
                // No member has joined, so none can be the leader.
                let until = now + self.rebalance_timeout().max(MIN_WAIT_FOR_LEADER);
                self.state = ClassicGroupState::PreparingRebalance { until, initial: None };
                return;
            };
            self.leader = Some(leader);
        }

        self.generation += 1;
        self.protocol = self.choose_protocol();
        self.state =
            ClassicGroupState::CompletingRebalance { sync_until: now + self.rebalance_timeout() };

        let mut waiting = Vec::new();
        for (id, member) in self.members.iter_mut() {
            // A static member that has not joined is not expected to sync either.
            member.synced = !member.has_joined();
            if let Some(to) = member.joining.take()
                && !member.synced
            {
                member.renew_session(now);
                waiting.push((id.clone(), to));
            }
        }

        for (id, to) in waiting {
            let joined = self.current_generation(&id);
            self.responses.push(GroupResponse::Join(to, Ok(JoinResult::Joined(joined))));
        }
    }

    /// Returns the protocol with the most votes among those that all members support.
    fn choose_protocol(&self) -> Option<String> {
        let first = self.members.values().next()?;
        let all_know = |name: &str| self.members.values().all(|member| member.knows(name));
        let candidates: BTreeSet<&str> = first
            .protocols
            .iter()
            .map(|(name, _)| name.as_str())
            .filter(|name| all_know(name))
            .collect();

        let mut votes: BTreeMap<&str, usize> = BTreeMap::new();
        for member in self.members.values() {
            let choice = member
                .protocols
                .iter()
                .map(|(name, _)| name.as_str())
                .find(|n| candidates.contains(n));
            *votes.entry(choice?).or_default() += 1;
        }

        let most = votes.values().copied().max()?;
        votes.into_iter().find(|(_, count)| *count == most).map(|(name, _)| name.to_owned())
    }

    /// Stores the leader's assignments. Members receive them when the group's record is in the log.
    fn take_assignments(&mut self, assignments: &[(String, Bytes)]) {
        let assignments: BTreeMap<&String, &Bytes> =
            assignments.iter().map(|(id, assignment)| (id, assignment)).collect();
        for (id, member) in self.members.iter_mut() {
            // A member that the leader leaves out has no partitions.
            member.assign(assignments.get(id).copied().unwrap_or(&Bytes::new()), &self.memory);
        }
        self.pending_write = Some(PendingWrite::Assignments);
    }

    fn hand_out_assignments(&mut self, now: Instant) {
        if let ClassicGroupState::CompletingRebalance { sync_until } = self.state {
            self.state = ClassicGroupState::Stable { sync_until };
        }

        let mut waiting = Vec::new();
        for (id, member) in self.members.iter_mut() {
            if let Some(to) = member.syncing.take() {
                member.renew_session(now);
                waiting.push((id.clone(), to));
            }
        }
        for (id, to) in waiting {
            let synced = self.assignment_of(&id);
            self.responses.push(GroupResponse::Sync(to, Ok(synced)));
        }
    }

    fn assignment_of(&self, member_id: &str) -> SyncResult {
        let member = self.members.get(member_id);
        SyncResult {
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone(),
            assignment: member.map(|member| member.assignment().clone()).unwrap_or_default(),
        }
    }

    fn current_generation(&self, member_id: &str) -> JoinedGeneration {
        let leader = self.leader.clone().unwrap_or_default();
        let protocol = self.protocol.clone().unwrap_or_default();
        let describe = |(id, member): (&String, &Member)| JoinedMember {
            member_id: id.clone(),
            instance_id: member.instance_id.clone(),
            metadata: member.metadata(&protocol),
        };
        let members = if leader == member_id {
            self.members.iter().map(describe).collect()
        } else {
            Vec::new()
        };

        JoinedGeneration {
            generation: self.generation,
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone(),
            leader,
            member_id: member_id.to_owned(),
            skip_assignment: false,
            members,
        }
    }

    fn refuse_join(&mut self, to: Responder<JoinResult>, error: ErrorCode) {
        self.responses.push(GroupResponse::Join(to, Err(error)));
    }

    fn renew_session(&mut self, member_id: &str, now: Instant) {
        if let Some(member) = self.members.get_mut(member_id) {
            member.renew_session(now);
        }
    }

    fn remove_members(&mut self, now: Instant, is_gone: impl Fn(&Member) -> bool) {
        if self.remove_without_rebalance(is_gone) {
            self.rebalance_after_removal(now);
        }
    }

    /// Removes the members for which `is_gone` is true. Returns whether there were any.
    fn remove_without_rebalance(&mut self, is_gone: impl Fn(&Member) -> bool) -> bool {
        let ids: Vec<String> = self
            .members
            .iter()
            .filter(|(_, member)| is_gone(member))
            .map(|(id, _)| id.clone())
            .collect();
        for id in &ids {
            self.remove_member(id, ErrorCode::UNKNOWN_MEMBER_ID);
        }
        !ids.is_empty()
    }

    /// Removes a member, and answers its waiting requests with `error`.
    fn remove_member(&mut self, id: &str, error: ErrorCode) {
        let Some(member) = self.members.remove(id) else { return };
        if let Some(instance) = &member.instance_id {
            self.instances.remove(instance);
        }
        self.fail_requests_of(member, error);
        if self.leader.as_deref() == Some(id) {
            self.leader = self.members.keys().next().cloned();
        }
    }

    fn fail_requests_of(&mut self, member: Member, error: ErrorCode) {
        if let Some(to) = member.joining {
            self.responses.push(GroupResponse::Join(to, Err(error)));
        }
        if let Some(to) = member.syncing {
            self.responses.push(GroupResponse::Sync(to, Err(error)));
        }
    }

    fn rebalance_after_removal(&mut self, now: Instant) {
        match self.state {
            ClassicGroupState::Stable { .. } | ClassicGroupState::CompletingRebalance { .. } => {
                self.prepare_rebalance(ErrorCode::REBALANCE_IN_PROGRESS, now);
            }
            ClassicGroupState::PreparingRebalance { .. } => self.begin_generation_if_complete(now),
            ClassicGroupState::Empty => {}
        }
    }
}
