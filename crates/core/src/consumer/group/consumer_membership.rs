//! [`ConsumerMembership`]: makes the consumer a member of its group, with the protocol of KIP-848.
//!
//! The coordinator assigns the partitions. The member sends only heartbeats. Kafka:
//! `ConsumerMembershipManager`, `ConsumerHeartbeatRequestManager`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use milena_protocol::messages::consumer_group_heartbeat_response::Assignment;
use milena_protocol::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};
use milena_protocol::{ErrorCode, Uuid};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::group_channel::GroupChannel;
use super::group_requests::{is_temporary, to_millis};
use super::member_lifecycle::{LifecycleStep, MemberLifecycle};
use super::owned_partitions::AddedPartitions;
use super::{ConsumerTurn, GroupConfig};
use crate::client::{Completion, RequestManager, UnsentRequest};
use crate::cluster::TopicPartition;
use crate::consumer::ConsumerState;
use crate::error::Error;
use crate::metadata::{Metadata, RefreshReason};
use crate::network::RequestToken;
use crate::time::Instant;
use crate::warnings::Activity;

/// The epoch of a member that joins.
const JOINING: i32 = 0;
/// The epoch of a member that leaves.
const LEAVING: i32 = -1;
/// The epoch of a static member that leaves for a short time.
const LEAVING_FOR_NOW: i32 = -2;

/// The longest that commits wait for a heartbeat in flight, whose response may change the member
/// epoch.
const EPOCH_TIMEOUT: Duration = Duration::from_secs(1);

/// How long TCP may still deliver a heartbeat after its connection was closed.
const LATE_HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(180);

/// How often a heartbeat has all fields. This repairs the assignment if the coordinator has lost
/// part of its log, and now has a different assignment for the member's epoch.
const FULL_HEARTBEAT_INTERVAL: Duration = Duration::from_secs(60);

/// After this many heartbeats that were denied because of a topic, the membership ends with that
/// error.
const DENIED_HEARTBEATS_MAX: u32 = 6;

/// The fields that the next heartbeat must contain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct UnsentFields {
    settings: bool,
    subscription: bool,
    partitions: bool,
}

impl UnsentFields {
    /// When a heartbeat has all fields, the coordinator responds with the whole assignment. That
    /// repairs the loss of an earlier response.
    const ALL: Self = Self { settings: true, subscription: true, partitions: true };
}

/// Joins the group, and applies the coordinator's assignments.
#[derive(Debug)]
pub(super) struct ConsumerMembership {
    lifecycle: MemberLifecycle,
    /// The member id, which stays the same for the lifetime of the client.
    member_id: String,
    reconciliation: Reconciliation,
    unsent: UnsentFields,
    /// Whether the coordinator may have a subscription pattern for this member. Omitting the field
    /// does not remove it; only sending an empty pattern does.
    has_sent_regex: bool,
    heartbeat: Option<RequestToken>,
    heartbeat_at: Instant,
    /// Until this time, heartbeats have all fields. A heartbeat that timed out may still reach the
    /// coordinator, and its lost response may be the only one that carries a new assignment.
    sends_all_until: Instant,
    sent_all_at: Instant,
}

impl ConsumerMembership {
    pub(super) fn new(config: &Arc<GroupConfig>, channel: &Arc<GroupChannel>, seed: u64) -> Self {
        Self {
            lifecycle: MemberLifecycle::new(config, channel),
            member_id: Uuid(SmallRng::seed_from_u64(seed).random()).to_string(),
            reconciliation: Reconciliation::default(),
            unsent: UnsentFields::ALL,
            has_sent_regex: false,
            heartbeat: None,
            heartbeat_at: Instant::ORIGIN,
            sends_all_until: Instant::ORIGIN,
            sent_all_at: Instant::ORIGIN,
        }
    }

    /// Joins as a new member, with epoch 0.
    fn join(&mut self, turn: &mut ConsumerTurn<'_>) {
        // Cancel the pending request to leave. If it were retried, it would end the new membership,
        // which uses the same member id.
        if let Some(leaving) = self.lifecycle.leaving.take() {
            turn.client.cancel(leaving);
        }

        turn.state.group.member.member_id.clone_from(&self.member_id);
        turn.state.group.member.generation = JOINING;
        self.reconciliation = Reconciliation::default();
        self.unsent = UnsentFields::ALL;

        tracing::info!(group = self.lifecycle.config.group_id, "joining the group");
        self.lifecycle.rebalance.fail("the membership is lost", turn);
        self.lifecycle.begin_rebalance("a consumer joins", turn);
    }

    fn leave(&mut self, turn: &mut ConsumerTurn<'_>) {
        if let Some(heartbeat) = self.heartbeat.take() {
            turn.client.cancel(heartbeat);
        }

        if self.lifecycle.leaves_permanently() {
            self.lifecycle.send_leave(self.request(LEAVING), turn);
        } else if self.lifecycle.config.group_instance_id.is_some() {
            self.lifecycle.send_leave(self.request(LEAVING_FOR_NOW), turn);
        }
        self.lifecycle.end(turn);
    }

    fn request(&self, member_epoch: i32) -> ConsumerGroupHeartbeatRequest {
        ConsumerGroupHeartbeatRequest {
            group_id: self.lifecycle.config.group_id.clone(),
            member_id: self.member_id.clone(),
            member_epoch,
            instance_id: self.lifecycle.config.group_instance_id.clone(),
            ..Default::default()
        }
    }

    /// Sends a heartbeat if one is due, or if a field has changed. Returns when the next one is
    /// due.
    fn send_heartbeat(&mut self, turn: &mut ConsumerTurn<'_>) -> Instant {
        let MemberLifecycle { config, topics, retry, coordinator, session, .. } = &self.lifecycle;
        if self.heartbeat.is_some() {
            return Instant::FAR_FUTURE;
        }

        let is_urgent = self.unsent != UnsentFields::default() || session.needs_heartbeat();
        let due_at = if is_urgent { retry.next_at } else { self.heartbeat_at };
        if turn.now < due_at {
            return due_at;
        }

        let mut request = self.request(turn.state.group.member.generation);
        let is_full_heartbeat_due = turn.now >= self.sent_all_at + FULL_HEARTBEAT_INTERVAL;
        if turn.now < self.sends_all_until || is_full_heartbeat_due {
            self.unsent = UnsentFields::ALL;
        }
        let unsent = std::mem::take(&mut self.unsent);
        if unsent == UnsentFields::ALL {
            self.sent_all_at = turn.now;
        }

        if unsent.settings {
            request.rack_id = config.rack();
            request.rebalance_timeout_ms = to_millis(config.max_poll_interval);
            request.server_assignor.clone_from(&config.remote_assignor);
        }
        if unsent.subscription {
            self.has_sent_regex |= topics.broker_regex().is_some();
            request.subscribed_topic_names = Some(topics.allowed_names());
            if self.has_sent_regex {
                let regex = topics.broker_regex().unwrap_or_default();
                request.subscribed_topic_regex = Some(regex.to_owned());
            }
        }
        if unsent.partitions {
            request.topic_partitions = Some(self.reconciliation.acknowledged());
        }

        let request = UnsentRequest::new(request, turn.now + config.session_timeout);
        self.heartbeat = Some(turn.client.submit(coordinator.clone(), request, turn.now));
        turn.state.group.epoch_known_at = turn.now + EPOCH_TIMEOUT;
        self.lifecycle.session.note_heartbeat_sent();
        self.lifecycle.session.await_response(&self.lifecycle.config, turn.now);
        Instant::FAR_FUTURE
    }

    fn handle_heartbeat(
        &mut self,
        response: ConsumerGroupHeartbeatResponse,
        turn: &mut ConsumerTurn<'_>,
    ) {
        let is_joining = turn.state.group.member.generation == JOINING;
        if !response.error_code.is_stale_coordinator() {
            self.lifecycle.session.stop_timeout();
        }

        match response.error_code {
            ErrorCode::NONE => {
                self.lifecycle.retry.reset();
                turn.state.group.member.generation = response.member_epoch;

                let interval = Duration::from_millis(
                    u64::try_from(response.heartbeat_interval_ms).unwrap_or(0).max(1),
                );
                self.heartbeat_at = turn.now + interval;
                self.lifecycle.session.set_heartbeat_interval(interval);
                self.lifecycle.session.note_heartbeat_accepted();

                if let Some(assignment) = response.assignment {
                    let reported = self.reconciliation.reported();
                    self.reconciliation.set_target(assignment);
                    // The coordinator may withdraw a partition that the member had reported but not
                    // taken yet. No revocation will run for it, but the coordinator is waiting for
                    // its release, so send the list of partitions again.
                    self.unsent.partitions |=
                        reported.difference(&self.reconciliation.reported()).next().is_some();
                }
            }
            // These codes mean that the membership is lost. In response to a join, they are real
            // errors instead, for example because the group uses another protocol.
            code @ (ErrorCode::FENCED_MEMBER_EPOCH
            | ErrorCode::UNKNOWN_MEMBER_ID
            | ErrorCode::GROUP_ID_NOT_FOUND)
                if !is_joining =>
            {
                turn.client.warnings().note_lost_membership(
                    &self.lifecycle.config.group_id,
                    code,
                    turn.now,
                );
                self.join(turn);
                self.lifecycle.owned.lose(turn);
            }
            code if code.is_retriable() => {
                self.lifecycle.report_failure(Activity::Heartbeat, Error::from_code(code), turn);
                turn.client.note_coordinator_error(&self.lifecycle.coordinator, code);
                let may_have_moved = code.is_stale_coordinator();
                self.repeat_heartbeat(may_have_moved, turn);
            }
            // A single unauthorized topic makes the whole heartbeat fail. Refresh the metadata to
            // learn which topic it is, so that the next heartbeat can leave it out.
            code @ ErrorCode::TOPIC_AUTHORIZATION_FAILED
                if self.lifecycle.retry.failures < DENIED_HEARTBEATS_MAX =>
            {
                turn.client.metadata.request_update(RefreshReason::Stale(code));
                let may_have_moved = false;
                self.repeat_heartbeat(may_have_moved, turn);
            }
            code => {
                let error = self.lifecycle.refusal(code, response.error_message.as_deref());
                self.lifecycle.fail(error, turn);
            }
        }
    }

    /// Schedules another heartbeat with all fields. If the coordinator may have moved, the first
    /// retry skips the backoff, because it probably goes to another broker.
    fn repeat_heartbeat(&mut self, may_have_moved: bool, turn: &mut ConsumerTurn<'_>) {
        self.unsent = UnsentFields::ALL;
        if may_have_moved {
            self.lifecycle.retry.back_off_if_repeated(turn.client.backoff(), turn.now);
        } else {
            self.lifecycle.retry.back_off(turn.client.backoff(), turn.now);
        }
    }
}

impl RequestManager<ConsumerState> for ConsumerMembership {
    fn poll(&mut self, turn: &mut ConsumerTurn<'_>) -> Instant {
        self.lifecycle.begin_turn(turn);
        self.unsent.subscription |=
            self.lifecycle.topics.update(&mut turn.client.metadata, turn.now);
        self.lifecycle.topics.touch(&mut turn.client.metadata, turn.now);

        // The coordinator has refused a commit or an offset fetch, perhaps because the member is
        // fenced. Only the response to a heartbeat shows that, so send one at once (behaviour
        // field_36).
        if turn.state.group.commit_refusal.take().is_some() {
            self.heartbeat_at = turn.now;
        }

        // After a session timeout, the member gives up its partitions but keeps its epoch. If the
        // coordinator still knows the member, it sends the assignment again.
        if self.lifecycle.take_session_timeout(turn) {
            self.reconciliation = Reconciliation::default();
            self.unsent = UnsentFields::ALL;
            self.lifecycle.owned.lose(turn);
        }

        let sends_heartbeats = loop {
            match self.lifecycle.advance(turn) {
                LifecycleStep::Wait => break turn.state.group.member.generation > JOINING,
                LifecycleStep::Join => self.join(turn),
                LifecycleStep::Leave(_) => self.leave(turn),
                LifecycleStep::Proceed => {
                    if self.reconciliation.complete(self.lifecycle.owned.get(), turn.now) {
                        self.unsent.partitions = true;
                        self.lifecycle.complete_rebalance(turn);
                    }

                    let Some(AssignmentChange { revoked, added }) =
                        self.reconciliation.begin(&mut turn.client.metadata, turn.now)
                    else {
                        self.reconciliation.report_unknown_topic(turn);
                        break true;
                    };
                    self.lifecycle.begin_rebalance("the coordinator has sent an assignment", turn);
                    self.lifecycle.owned.change(revoked, added, turn);
                }
            }
        };

        let heartbeat_at =
            if sends_heartbeats { self.send_heartbeat(turn) } else { Instant::FAR_FUTURE };
        self.lifecycle
            .end_turn(turn)
            .min(heartbeat_at)
            .min(self.reconciliation.next_timeout(turn.now))
    }

    fn handle_completion(&mut self, completion: Completion, turn: &mut ConsumerTurn<'_>) {
        if self.lifecycle.leaving == Some(completion.token) {
            return self.lifecycle.handle_leave::<ConsumerGroupHeartbeatRequest>(
                completion,
                |outcome| outcome.error_code,
                turn,
            );
        }

        if self.heartbeat.take_if(|token| *token == completion.token).is_none() {
            return;
        }

        turn.state.group.epoch_known_at = Instant::ORIGIN;
        match turn.client.decode::<ConsumerGroupHeartbeatRequest>(&completion, turn.now) {
            Ok(response) => self.handle_heartbeat(response, turn),
            Err(failure) if is_temporary(&failure) => {
                self.lifecycle.report_failure(Activity::Heartbeat, failure, turn);
                self.sends_all_until = turn.now + LATE_HEARTBEAT_TIMEOUT;
                let may_have_moved = true;
                self.repeat_heartbeat(may_have_moved, turn);
            }
            Err(failure) => self.lifecycle.fail(self.lifecycle.failure(failure), turn),
        }
    }

    /// Leaves the group. The handled offsets are already committed.
    fn close(&mut self, turn: &mut ConsumerTurn<'_>) -> bool {
        if self.lifecycle.close() {
            self.leave(turn);
        }
        self.lifecycle.leaving.is_none()
    }
}

/// The pause before partitions whose `assigned` callback has failed are assigned again.
const CALLBACK_BACKOFF: Duration = Duration::from_secs(1);

/// Partitions with the ids of their topics. The partitions of a recreated topic count as different
/// partitions.
type IdentifiedPartitions = BTreeSet<(Uuid, TopicPartition)>;

/// The next step from the member's assignment towards the coordinator's.
struct AssignmentChange {
    revoked: BTreeSet<TopicPartition>,
    added: AddedPartitions,
}

/// The assignment that the coordinator wants, and the one that the member has.
#[derive(Debug, Default)]
struct Reconciliation {
    /// The newest assignment. None before the first one.
    target: Option<Assignment>,
    /// The metadata version with which `target` was last compared.
    compared_in: Option<u64>,
    /// A topic of `target` that the last comparison did not find in the metadata, and since when
    /// there has been such a topic.
    unknown_topic: Option<(Uuid, Instant)>,
    /// The partitions after the change in progress.
    applying: Option<IdentifiedPartitions>,
    /// The partitions after the last complete change.
    applied: IdentifiedPartitions,
    /// Whether the coordinator has sent an assignment that the next heartbeat must acknowledge.
    is_acknowledgement_due: bool,
    retry_at: Instant,
}

impl Reconciliation {
    fn set_target(&mut self, assignment: Assignment) {
        self.is_acknowledgement_due |= self.target.as_ref() != Some(&assignment);
        self.target = Some(assignment);
        self.compared_in = None;
    }

    /// Begins the next change, if one is needed.
    fn begin(&mut self, metadata: &mut Metadata, now: Instant) -> Option<AssignmentChange> {
        if now < self.retry_at {
            return None;
        }
        let version = metadata.version();
        if self.compared_in.replace(version) == Some(version) {
            return None;
        }

        let applied = &self.applied;

        // Look up topic names in the applied assignment first, because the metadata may lack a
        // topic for a while, and that must not revoke its partitions.
        let names: BTreeMap<Uuid, &Arc<str>> =
            applied.iter().map(|(id, partition)| (*id, &partition.topic)).collect();

        let mut wanted = IdentifiedPartitions::new();
        let mut is_complete = true;
        let unknown_since = self.unknown_topic.take().map_or(now, |(_, since)| since);
        for topic in &self.target.as_ref()?.topic_partitions {
            let id = topic.topic_id;
            let Some(name) = names.get(&id).copied().or(metadata.cluster().topic_name(id)).cloned()
            else {
                metadata.request_update(RefreshReason::Missing);
                is_complete = false;
                self.unknown_topic = Some((id, unknown_since));
                continue;
            };
            for index in &topic.partitions {
                wanted.insert((id, TopicPartition::new(Arc::clone(&name), *index)));
            }
        }

        // A new assignment is acknowledged even if it changes nothing, but only once all its topics
        // are known.
        let must_acknowledge = is_complete && self.is_acknowledgement_due;
        if wanted == *applied && !must_acknowledge {
            return None;
        }

        let revoked = applied.difference(&wanted).map(|(_, partition)| partition.clone()).collect();
        let added =
            wanted.difference(applied).map(|(id, partition)| (partition.clone(), *id)).collect();
        self.applying = Some(wanted);
        self.is_acknowledgement_due = false;
        Some(AssignmentChange { revoked, added })
    }

    fn report_unknown_topic(&self, turn: &mut ConsumerTurn<'_>) {
        let Some((id, since)) = self.unknown_topic else { return };
        let subject = format_args!("the topic with id {id}");
        let cause = "the coordinator has assigned it, but the brokers do not list it";
        turn.client.warnings().note_failing(Activity::Metadata, subject, cause, since, turn.now);
    }

    /// Completes the change in progress, after which the member has `owned`. Returns false if there
    /// was none.
    fn complete(&mut self, owned: &BTreeSet<TopicPartition>, now: Instant) -> bool {
        let Some(mut applied) = self.applying.take() else { return false };

        // Partitions whose `assigned` callback has failed were dropped from `owned`. Try to assign
        // them again after a pause.
        if applied.len() > owned.len() {
            applied.retain(|(_, partition)| owned.contains(partition));
            self.retry_at = now + CALLBACK_BACKOFF;
            self.compared_in = None;
        }

        self.applied = applied;
        true
    }

    /// Returns all partitions that the member has, or may take before the coordinator receives a
    /// heartbeat that is submitted now. The coordinator may give any other partition to another
    /// member (behaviour consumer_55).
    fn reported(&self) -> BTreeSet<(Uuid, i32)> {
        // Suppose that the member is offered partition 3, but must wait for the metadata of its
        // topic. It sends a heartbeat, the metadata arrives, and it starts to read. Meanwhile the
        // coordinator has decided to move partition 3 again. If the heartbeat listed only the
        // partitions that the member held when it was built, the coordinator would take it as proof
        // that 3 is released, and the partition would have two owners.
        let held = self.applied.iter().chain(self.applying.iter().flatten());
        let mut reported: BTreeSet<_> =
            held.map(|(id, partition)| (*id, partition.partition)).collect();
        for offered in self.target.iter().flat_map(|target| &target.topic_partitions) {
            reported.extend(offered.partitions.iter().map(|index| (offered.topic_id, *index)));
        }
        reported
    }

    /// Returns the [`reported`](Self::reported) partitions for a heartbeat.
    fn acknowledged(&self) -> Vec<TopicPartitions> {
        let mut topics: BTreeMap<Uuid, Vec<i32>> = BTreeMap::new();
        for (id, partition) in self.reported() {
            topics.entry(id).or_default().push(partition);
        }
        topics
            .into_iter()
            .map(|(topic_id, partitions)| TopicPartitions { topic_id, partitions })
            .collect()
    }

    fn next_timeout(&self, now: Instant) -> Instant {
        if now < self.retry_at { self.retry_at } else { Instant::FAR_FUTURE }
    }
}
