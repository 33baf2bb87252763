//! [`ShareMembership`]: makes the consumer a member of its share group.
//!
//! Kafka: `ShareMembershipManager`, `ShareHeartbeatRequestManager`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::ErrorCode;
use milena_protocol::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};

use super::locked_record::PartitionKey;
use super::share_buffer::{SharePhase, ShareState, ShareTurn};
use super::share_config::ShareConfig;
use crate::backoff::RetrySchedule;
use crate::client::{Completion, RequestManager, Target, UnsentRequest};
use crate::consumer::errors;
use crate::consumer::group::is_temporary;
use crate::consumer::missing_topics::{MissingTopics, TopicIdCheck};
use crate::error::Error;
use crate::metadata::RequestMark;
use crate::metrics::SensorId;
use crate::network::{RequestFailure, RequestToken};
use crate::time::Instant;
use crate::warnings::Activity;

/// The epoch of a member that joins.
const JOINING: i32 = 0;
/// The epoch of a member that leaves.
const LEAVING: i32 = -1;

/// The first pause between heartbeats after a new subscription. The coordinator needs a moment to
/// initialize new partitions, so the pause starts short, and doubles until it reaches the
/// coordinator's heartbeat interval.
const FIRST_INTERVAL: Duration = Duration::from_millis(50);

/// How long a close waits to leave the group. It is short, because a member that fails to leave
/// holds no records.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(2);

/// Sends the heartbeats, and passes the coordinator's assignments to the fetcher.
#[derive(Debug)]
pub(super) struct ShareMembership {
    coordinator: Target,
    /// None outside of the group.
    epoch: Option<i32>,
    topics: Arc<BTreeSet<Arc<str>>>,
    /// The last call of `subscribe`. Responses to earlier metadata requests cannot refuse it.
    subscribed_at: RequestMark,
    missing_topics: MissingTopics,
    topic_ids: TopicIdCheck,
    /// The version of the metadata whose topic errors were reported.
    metadata_version: u64,
    heartbeat: Option<RequestToken>,
    heartbeat_at: Instant,
    interval: Duration,
    leaving: Option<RequestToken>,
    retry: RetrySchedule,
    /// Since when the coordinator has accepted the member's heartbeats without giving it any of the
    /// existing partitions.
    unassigned_since: Option<Instant>,
}

impl ShareMembership {
    pub(super) fn new(config: &ShareConfig) -> Self {
        Self {
            coordinator: Target::group_coordinator(&config.group_id),
            epoch: None,
            topics: Arc::default(),
            subscribed_at: RequestMark::default(),
            missing_topics: MissingTopics::default(),
            topic_ids: TopicIdCheck::default(),
            metadata_version: 0,
            heartbeat: None,
            heartbeat_at: Instant::ORIGIN,
            interval: FIRST_INTERVAL,
            leaving: None,
            retry: RetrySchedule::default(),
            unassigned_since: None,
        }
    }

    fn join(&mut self, turn: &mut ShareTurn<'_>) {
        // Cancel the pending request to leave. If it were retried, it would end the new membership,
        // which uses the same member id.
        if let Some(leaving) = self.leaving.take() {
            turn.client.cancel(leaving);
        }

        tracing::info!(
            group = turn.state.config.group_id,
            "joining the share group; a new group reads only new records, unless \
             `share.auto.offset.reset` in the settings of the group says otherwise"
        );

        self.epoch = Some(JOINING);
        self.heartbeat_at = turn.now;
        self.interval = FIRST_INTERVAL;
        self.unassigned_since = None;
        assign(BTreeSet::new(), turn);
    }

    fn leave(&mut self, turn: &mut ShareTurn<'_>) {
        let Some(epoch) = self.epoch.take() else { return };
        // A member that is still joining needs to leave only if its first heartbeat was sent.
        let mut may_be_member = epoch != JOINING;
        if let Some(heartbeat) = self.heartbeat.take() {
            may_be_member |= turn.client.asked_node(heartbeat).is_some();
            turn.client.cancel(heartbeat);
        }

        if may_be_member {
            let request =
                UnsentRequest::new(request(LEAVING, turn.state), turn.now + LEAVE_TIMEOUT);
            let request = UnsentRequest { retries_lost: true, ..request };
            self.leaving = Some(turn.client.submit(self.coordinator.clone(), request, turn.now));
        }

        assign(BTreeSet::new(), turn);
    }

    /// Sends a heartbeat if one is due. Returns when the next one is due.
    fn send_heartbeat(&mut self, turn: &mut ShareTurn<'_>) -> Instant {
        let Some(epoch) = self.epoch else { return Instant::FAR_FUTURE };
        if self.heartbeat.is_some() {
            return Instant::FAR_FUTURE;
        }
        let due_at = self.heartbeat_at.max(self.retry.next_at);
        if turn.now < due_at {
            return due_at;
        }

        for topic in self.topics.iter() {
            match turn.client.metadata.cluster().topic(topic) {
                Some(known) => known.touch(turn.now),
                None => turn.client.metadata.add_topic(topic, turn.now),
            }
        }

        let config = &turn.state.config.consumer;
        // Always include the topics, so that every response carries the whole assignment and a lost
        // response does no harm.
        let request = ShareGroupHeartbeatRequest {
            rack_id: Some(config.rack.clone()).filter(|rack| !rack.is_empty()),
            subscribed_topic_names: Some(self.topics.iter().map(ToString::to_string).collect()),
            ..request(epoch, turn.state)
        };
        let request = UnsentRequest::new(request, turn.now + config.client.request_timeout);
        self.heartbeat = Some(turn.client.submit(self.coordinator.clone(), request, turn.now));
        Instant::FAR_FUTURE
    }

    fn handle_heartbeat(
        &mut self,
        response: ShareGroupHeartbeatResponse,
        turn: &mut ShareTurn<'_>,
    ) {
        match response.error_code {
            ErrorCode::NONE => {
                self.retry.reset();
                self.epoch = Some(response.member_epoch);
                let interval = u64::try_from(response.heartbeat_interval_ms).unwrap_or(0).max(1);
                let interval = self.interval.min(Duration::from_millis(interval));
                self.heartbeat_at = turn.now + interval;
                self.interval = interval * 2;

                if let Some(assignment) = response.assignment {
                    let topics = assignment.topic_partitions.iter();
                    let keys = topics.flat_map(|topic| {
                        topic
                            .partitions
                            .iter()
                            .map(|&index| PartitionKey { topic_id: topic.topic_id, index })
                    });
                    let is_new = assign(keys.collect(), turn);
                    if is_new {
                        turn.client
                            .network
                            .metrics()
                            .lock()
                            .client()
                            .record(SensorId::Rebalances, 0.0);
                    }
                }

                self.report_empty_assignment(turn);
            }
            code @ (ErrorCode::FENCED_MEMBER_EPOCH
            | ErrorCode::UNKNOWN_MEMBER_ID
            | ErrorCode::GROUP_ID_NOT_FOUND)
                if self.epoch != Some(JOINING) =>
            {
                turn.client.warnings().note_lost_membership(
                    &turn.state.config.group_id,
                    code,
                    turn.now,
                );
                self.join(turn);
            }
            code if code.is_retriable() => {
                turn.client.note_coordinator_error(&self.coordinator, code);
                self.repeat_heartbeat(&Error::from_code(code), turn);
            }
            code => self.refuse(code, response.error_message.as_deref(), turn),
        }
    }

    /// Warns if the assignment stays empty. Members of a share group can share a partition, so
    /// every member gets one as soon as the brokers have stored its start offset. If the brokers
    /// cannot store it, the heartbeats still succeed, and an empty assignment is the only sign.
    fn report_empty_assignment(&mut self, turn: &mut ShareTurn<'_>) {
        // A missing topic has a warning of its own.
        let cluster = turn.client.metadata.cluster();
        let has_partitions = self.topics.iter().any(|topic| cluster.partition(topic, 0).is_some());
        if !has_partitions || !turn.state.assignment.is_empty() {
            self.unassigned_since = None;
            return;
        }

        let since = *self.unassigned_since.get_or_insert(turn.now);
        let group = format_args!("`{}`", turn.state.config.group_id);
        let cause = "the coordinator has assigned none. The brokers may be unable to create \
            `__share_group_state`, because there are fewer of them than \
            share.coordinator.state.topic.replication.factor, or to write to it";
        turn.client.warnings().note_failing(
            Activity::AwaitAssignment,
            group,
            cause,
            since,
            turn.now,
        );
    }

    fn repeat_heartbeat(&mut self, cause: &Error, turn: &mut ShareTurn<'_>) {
        let group = format_args!("`{}`", turn.state.config.group_id);
        turn.client.warnings().note_failure(
            &mut self.retry.streak,
            Activity::Heartbeat,
            group,
            cause,
            turn.now,
        );
        self.retry.back_off_if_repeated(turn.client.backoff(), turn.now);
    }

    fn refuse(&mut self, code: ErrorCode, message: Option<&str>, turn: &mut ShareTurn<'_>) {
        self.fail(errors::share_member_refused(&turn.state.config.group_id, code, message), turn);
    }

    /// Ends the membership until the next poll.
    fn fail(&mut self, error: Error, turn: &mut ShareTurn<'_>) {
        self.retry.back_off(turn.client.backoff(), turn.now);
        turn.state.publish(|buffer| {
            buffer.report(error);
            buffer.enter(SharePhase::Idle);
        });
    }

    /// Reports topics that are refused or missing as errors of the consumer, because such topics
    /// have no assigned partition that could return the error.
    fn report_topic_errors(&mut self, turn: &ShareTurn<'_>) {
        let metadata = &turn.client.metadata;
        let version = metadata.version();
        if std::mem::replace(&mut self.metadata_version, version) == version {
            return;
        }

        if let Some(error) = self.topic_ids.check(metadata) {
            turn.state.publish(|buffer| buffer.report(error));
        }

        self.topics
            .iter()
            .for_each(|topic| self.missing_topics.check(topic, metadata, self.subscribed_at));
        let missing = self
            .missing_topics
            .take_expired(turn.state.config.consumer.missing_topic_timeout, metadata);
        let missing = missing.iter().map(|topic| (topic, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
        for (topic, code) in missing.chain(metadata.refused_topics()) {
            if self.topics.contains(topic) && metadata.is_answered_since(topic, self.subscribed_at)
            {
                turn.state.publish(|buffer| buffer.report(errors::topic_refused(topic, code)));
            }
        }
    }
}

fn request(member_epoch: i32, state: &ShareState) -> ShareGroupHeartbeatRequest {
    let group_id = state.config.group_id.clone();
    let member_id = state.member_id.clone();
    ShareGroupHeartbeatRequest { group_id, member_id, member_epoch, ..Default::default() }
}

/// Applies an assignment at once. Returns whether it is a new one.
fn assign(assignment: BTreeSet<PartitionKey>, turn: &mut ShareTurn<'_>) -> bool {
    let is_new = assignment != turn.state.assignment;
    let old = &turn.state.assignment;
    turn.state
        .changed
        .extend(assignment.difference(old).chain(old.difference(&assignment)).copied());
    turn.state.assignment = assignment;
    turn.poll_again |= is_new;
    is_new
}

impl RequestManager<ShareState> for ShareMembership {
    fn poll(&mut self, turn: &mut ShareTurn<'_>) -> Instant {
        let mut buffer = turn.state.buffer.lock();
        let polled_at = if buffer.pace.is_waiting { turn.now } else { buffer.pace.polled_at };
        let poll_deadline = polled_at + turn.state.config.max_poll_interval;
        if buffer.phase == SharePhase::Active && turn.now >= poll_deadline {
            tracing::warn!(
                group = turn.state.config.group_id,
                "no poll within max.poll.interval.ms: leaving the share group until the next poll"
            );
            buffer.enter(SharePhase::Idle);
            turn.poll_again = true;
        }

        if self.topics != buffer.topics {
            self.heartbeat_at = turn.now;
            self.interval = FIRST_INTERVAL;
        }
        // Each call of `subscribe` makes a new set, even for the same topics.
        if !Arc::ptr_eq(&self.topics, &buffer.topics) {
            self.topics = Arc::clone(&buffer.topics);
            self.subscribed_at = turn.client.metadata.mark();
        }

        let phase = buffer.phase;
        let must_leave = std::mem::take(&mut buffer.must_leave);
        drop(buffer);

        if phase == SharePhase::Idle || (must_leave && phase == SharePhase::Active) {
            self.leave(turn);
        }
        if phase != SharePhase::Active {
            return Instant::FAR_FUTURE;
        }

        if self.epoch.is_none() {
            self.join(turn);
        }
        self.report_topic_errors(turn);
        self.send_heartbeat(turn).min(poll_deadline)
    }

    fn handle_completion(&mut self, completion: Completion, turn: &mut ShareTurn<'_>) {
        let result = turn.client.decode::<ShareGroupHeartbeatRequest>(&completion, turn.now);
        if self.leaving == Some(completion.token) {
            match result.map(|response| response.error_code) {
                Ok(code) if code.is_retriable() => turn.client.retry(completion, code, turn.now),
                _ => self.leaving = None,
            }
        } else if self.heartbeat.take_if(|token| *token == completion.token).is_some() {
            match result {
                Ok(response) => self.handle_heartbeat(response, turn),
                Err(failure) if is_temporary(&failure) => {
                    self.repeat_heartbeat(&failure.into(), turn);
                }
                Err(failure @ RequestFailure::UnsupportedVersion { .. }) => {
                    self.refuse(ErrorCode::UNSUPPORTED_VERSION, Some(&failure.to_string()), turn);
                }
                Err(failure) => {
                    self.fail(errors::join_failed(&turn.state.config.group_id, failure), turn);
                }
            }
        }
    }

    fn close(&mut self, turn: &mut ShareTurn<'_>) -> bool {
        self.leave(turn);
        self.leaving.is_none()
    }
}
