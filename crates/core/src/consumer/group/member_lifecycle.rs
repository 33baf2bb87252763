//! [`MemberLifecycle`]: the part of a membership that both protocols have. Kafka:
//! `AbstractMembershipManager`.

use std::fmt::Display;
use std::sync::Arc;

use milena_protocol::{ErrorCode, Request};
use tracing::Span;

use super::group_channel::GroupChannel;
use super::member_session::{MemberSession, SessionTimes};
use super::owned_partitions::OwnedPartitions;
use super::rebalance_loop::RebalanceLoop;
use super::subscribed_topics::SubscribedTopics;
use super::{ConsumerTurn, GroupConfig, GroupMembershipOperation};
use crate::backoff::RetrySchedule;
use crate::client::{Completion, Target, UnsentRequest};
use crate::consumer::errors;
use crate::consumer::processing::GroupContact;
use crate::error::Error;
use crate::metrics::SensorId;
use crate::network::{Lane, OutboundRequest, RequestFailure, RequestToken};
use crate::time::Instant;
use crate::warnings::Activity;

/// How often a waiting stream is woken within max.poll.interval.ms.
const STREAM_WAKES: u32 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MemberPresence {
    /// There is no subscription, or the application does not poll.
    Outside,
    /// A member, or about to become one.
    Member,
    /// The consumer is closed or fenced, and never joins again.
    Ended,
}

/// What the protocol must do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LifecycleStep {
    /// Nothing, or only heartbeats: the consumer is not a member, or waits for the application.
    Wait,
    Join,
    /// Continue with rebalances.
    Proceed,
    /// Leave the group for this reason.
    Leave(&'static str),
}

/// Decides when a consumer joins and leaves its group.
#[derive(Debug)]
pub(super) struct MemberLifecycle {
    pub(super) config: Arc<GroupConfig>,
    channel: Arc<GroupChannel>,
    pub(super) coordinator: Target,
    pub(super) topics: SubscribedTopics,
    pub(super) owned: OwnedPartitions,
    pub(super) retry: RetrySchedule,
    pub(super) rebalance: RebalanceMetrics,
    rebalance_loop: RebalanceLoop,
    pub(super) session: MemberSession,
    presence: MemberPresence,
    wake_stream_at: Instant,
    /// The request that leaves the group. Its response has no effect, but closing the client waits
    /// for it.
    pub(super) leaving: Option<RequestToken>,
}

impl MemberLifecycle {
    pub(super) fn new(config: &Arc<GroupConfig>, channel: &Arc<GroupChannel>) -> Self {
        Self {
            config: Arc::clone(config),
            channel: Arc::clone(channel),
            coordinator: config.coordinator(),
            topics: SubscribedTopics::new(config, channel),
            owned: OwnedPartitions::new(config, channel),
            retry: RetrySchedule::default(),
            rebalance: RebalanceMetrics::default(),
            rebalance_loop: RebalanceLoop::default(),
            presence: MemberPresence::Outside,
            session: MemberSession::new(config),
            wake_stream_at: Instant::ORIGIN,
            leaving: None,
        }
    }

    pub(super) fn is_member(&self) -> bool {
        self.presence == MemberPresence::Member
    }

    /// Continues the change of partitions that is in progress, and checks the subscription and
    /// max.poll.interval.ms.
    pub(super) fn advance(&mut self, turn: &mut ConsumerTurn<'_>) -> LifecycleStep {
        // An application that unsubscribes and subscribes again wants a new start.
        if self.channel.lock().subscription.must_leave {
            self.owned.forget_resume_points();
        }

        if !self.is_member() {
            let may_join = self.presence == MemberPresence::Outside
                && self.topics.is_resolved()
                && turn.now >= self.retry.next_at
                && self.describe_stalled_processor(turn.now).is_none();
            if may_join && self.channel.begin_membership() {
                self.presence = MemberPresence::Member;
                return LifecycleStep::Join;
            }
            return LifecycleStep::Wait;
        }

        if turn.now >= self.wake_stream_at {
            self.wake_stream_at = turn.now + self.config.max_poll_interval / STREAM_WAKES;
            self.channel.wake_stream(turn.now);
        }
        if turn.now >= self.poll_deadline(turn.now) {
            self.warn_of_overdue_poll(turn.now);
            self.channel.lock().polls.is_overdue = true;
            return LifecycleStep::Leave("max.poll.interval.ms is over");
        }

        // The application must also release lost partitions before the member joins again.
        if !self.owned.advance(turn) || self.channel.has_events() {
            return LifecycleStep::Wait;
        }

        if !self.channel.lock().subscription.must_leave {
            return LifecycleStep::Proceed;
        }
        if self.owned.get().is_empty() {
            return LifecycleStep::Leave("the application has unsubscribed");
        }
        self.owned.revoke(self.owned.get().clone(), turn);
        self.advance(turn)
    }

    /// Returns an explanation if a processor owns the consumer, and its task has not run for
    /// max.poll.interval.ms.
    fn describe_stalled_processor(&self, now: Instant) -> Option<String> {
        self.channel.processor.get()?.describe_stall(now)
    }

    fn warn_of_overdue_poll(&self, now: Instant) {
        let GroupConfig { group_id, max_poll_interval, .. } = &*self.config;
        match self.describe_stalled_processor(now) {
            Some(stall) => tracing::warn!(
                group = group_id,
                "leaving the group, because max.poll.interval.ms ({max_poll_interval:?}) is over: \
                 {stall}"
            ),
            None => tracing::warn!(
                group = group_id,
                "the application has not polled for max.poll.interval.ms ({max_poll_interval:?}): \
                 leaving the group. Lower max.poll.records, or raise max.poll.interval.ms"
            ),
        }
    }

    /// Checks on the processor that owns the consumer, if there is one. Returns when the next check
    /// is due.
    fn check_processor(&self, turn: &mut ConsumerTurn<'_>) -> Instant {
        let Some(watch) = self.channel.processor.get() else { return Instant::FAR_FUTURE };

        let state = self.channel.lock();
        let polls_assigned_partitions =
            state.subscription.selection.is_none() && state.polls.running > 0;
        drop(state);

        // A KIP-848 member joins with epoch 0, and the first generation of a classic group is 1.
        let is_member = turn.state.group.member.generation > 0 || polls_assigned_partitions;
        let unanswered_since = self.session.unanswered_since();
        let failing_read = turn.client.warnings().failing_read().cloned();
        let topics = self.topics.presence().clone();
        watch.check(GroupContact { is_member, unanswered_since, failing_read, topics }, turn.now)
    }

    /// Begins a turn. After a freeze, it takes back the records that a stream has not returned.
    pub(super) fn begin_turn(&mut self, turn: &ConsumerTurn<'_>) {
        let Some(gap) = self.session.begin_turn(turn.now) else { return };
        tracing::warn!(
            group = self.config.group_id,
            "the client was suspended for {gap:?}: records are held back until the coordinator \
             accepts a heartbeat"
        );

        self.channel.allow_reading(Instant::ORIGIN, turn.now);
        turn.state.buffer.take_back_streamed();
    }

    /// Returns true once if the session has timed out while the member has partitions. They may
    /// have other owners by now, so the caller must lose them.
    pub(super) fn take_session_timeout(&mut self, turn: &ConsumerTurn<'_>) -> bool {
        if turn.now < self.session.timeout_at() {
            return false;
        }

        self.session.expire();
        let has_partitions = !self.owned.get().is_empty();
        if has_partitions {
            tracing::warn!(
                group = self.config.group_id,
                "the coordinator has not responded to heartbeats for {:?}: the partitions are lost",
                self.config.session_timeout
            );
            self.owned.save_resume_points(turn);
        }
        has_partitions
    }

    fn poll_deadline(&self, now: Instant) -> Instant {
        self.channel.idle_since().unwrap_or(now) + self.config.max_poll_interval
    }

    /// Shows the results of a turn to the application. Returns when the next turn is due.
    pub(super) fn end_turn(&mut self, turn: &mut ConsumerTurn<'_>) -> Instant {
        self.channel.publish(&turn.state.group.member);

        // The application may hold records of lost partitions until it has run their callback.
        let is_in_group = self.is_member() || self.channel.has_events();
        self.session.note_connections(
            turn.client.network.any_connected(turn.now),
            &self.config,
            turn.now,
        );
        let SessionTimes { readable_until, next_turn_at } =
            self.session.end_turn(is_in_group, turn.now);
        self.channel.allow_reading(readable_until, turn.now);

        let timers = [
            self.topics.touch_at(),
            self.retry.next_at,
            next_turn_at,
            self.wake_stream_at,
            self.channel.replace_readers(turn.now),
            self.check_processor(turn),
        ];
        let mut poll_at =
            timers.into_iter().filter(|at| *at > turn.now).fold(Instant::FAR_FUTURE, Instant::min);
        if self.is_member() {
            poll_at = poll_at.min(self.poll_deadline(turn.now)).min(self.owned.next_timeout());
        }
        poll_at
    }

    /// Whether the coordinator must remove the member when it leaves. Otherwise the member keeps
    /// its partitions until its session expires (KIP-1092).
    pub(super) fn leaves_permanently(&self) -> bool {
        match self.channel.lock().subscription.on_leave {
            GroupMembershipOperation::Default => self.config.group_instance_id.is_none(),
            operation => operation == GroupMembershipOperation::LeaveGroup,
        }
    }

    pub(super) fn send_leave(
        &mut self,
        request: impl OutboundRequest + Sync + 'static,
        turn: &mut ConsumerTurn<'_>,
    ) {
        let deadline = turn.now + self.config.consumer.client.request_timeout;
        let original =
            UnsentRequest { retries_lost: true, ..UnsentRequest::new(request, deadline) };
        self.leaving =
            Some(turn.client.submit(self.coordinator.clone(), original.clone(), turn.now));

        // `abandoned_commit` is set if the close has stopped waiting for a slow commit. A broker
        // reads a request only after it has answered the previous one on that connection, so our
        // request would still be unread when the client closes, and the group would wait
        // session.timeout.ms for the member. So send a copy on another connection, directly to the
        // same broker, because a lookup of the coordinator could wait behind the commit too.
        //
        // The original is still needed, because the coordinator may have moved, and on a distant
        // link there may be no time to connect. A closed consumer never joins again, so leaving
        // twice does no harm.
        if let Some(node) = turn.state.group.abandoned_commit {
            let copy = UnsentRequest { lane: Lane::Rebalance, ..original };
            self.leaving = Some(turn.client.submit(Target::Node(node), copy, turn.now));
        }
    }

    pub(super) fn handle_leave<R: Request>(
        &mut self,
        completion: Completion,
        code_of: fn(R::Response) -> ErrorCode,
        turn: &mut ConsumerTurn<'_>,
    ) {
        match turn.client.decode::<R>(&completion, turn.now).map(code_of) {
            Ok(code) if code.is_retriable() => {
                return turn.client.retry(completion, code, turn.now);
            }
            response => tracing::debug!(group = self.config.group_id, ?response, "left the group"),
        }
        self.leaving = None;
    }

    /// Ends the membership. Partitions that were not released are lost. Only a later poll joins
    /// again.
    pub(super) fn end(&mut self, turn: &mut ConsumerTurn<'_>) {
        self.rebalance.fail("the membership has ended", turn);
        turn.state.group.member.generation = -1;
        self.channel.publish(&turn.state.group.member);

        self.owned.lose(turn);
        self.session.stop_timeout();
        self.channel.end_membership();
        if self.is_member() {
            self.presence = MemberPresence::Outside;
        }
    }

    /// Ends the membership, and returns the error from the next poll.
    pub(super) fn fail(&mut self, error: Error, turn: &mut ConsumerTurn<'_>) {
        self.end(turn);
        self.retry.back_off(turn.client.backoff(), turn.now);
        if error.is_fatal() {
            self.presence = MemberPresence::Ended;
        }
        self.channel.fail(error);
    }

    /// Starts the metrics and the tracing span of a rebalance, unless one is already in progress.
    pub(super) fn begin_rebalance(&mut self, reason: &str, turn: &mut ConsumerTurn<'_>) {
        self.rebalance.begin(reason, turn);
        self.rebalance_loop.note_begin(
            &self.config.group_id,
            reason,
            turn.client.warnings(),
            turn.now,
        );
    }

    /// Ends the metrics and the tracing span of the rebalance in progress, if there is one.
    pub(super) fn complete_rebalance(&mut self, turn: &ConsumerTurn<'_>) {
        self.rebalance.complete(turn);
        self.rebalance_loop.note_complete(turn.now);
    }

    /// Reports a join or a heartbeat that has failed and will be repeated.
    pub(super) fn report_failure(
        &mut self,
        activity: Activity,
        cause: impl Display,
        turn: &mut ConsumerTurn<'_>,
    ) {
        let group = format_args!("`{}`", self.config.group_id);
        turn.client.warnings().note_failure(
            &mut self.retry.streak,
            activity,
            group,
            cause,
            turn.now,
        );
    }

    /// Prevents further joins. Returns whether the member must leave.
    pub(super) fn close(&mut self) -> bool {
        let is_member = self.is_member();
        self.presence = MemberPresence::Ended;
        is_member
    }

    pub(super) fn refusal(&self, code: ErrorCode, message: Option<&str>) -> Error {
        errors::member_refused(&self.config.group_id, code, message)
    }

    pub(super) fn failure(&self, failure: RequestFailure) -> Error {
        errors::join_failed(&self.config.group_id, failure)
    }
}

/// The start and the span of the rebalance in progress. Kafka: `RebalanceMetricsManager`.
#[derive(Debug, Default)]
pub(super) struct RebalanceMetrics(Option<RunningRebalance>);

#[derive(Debug)]
struct RunningRebalance {
    began_at: Instant,
    span: Span,
}

impl RebalanceMetrics {
    fn begin(&mut self, reason: &str, turn: &ConsumerTurn<'_>) {
        let group = &*turn.state.group.member.group_id;
        self.0.get_or_insert_with(|| {
            let span = tracing::info_span!(parent: None, "rebalance", group, reason);
            RunningRebalance { began_at: turn.now, span }
        });
    }

    fn complete(&mut self, turn: &ConsumerTurn<'_>) {
        let Some(RunningRebalance { began_at, span }) = self.0.take() else { return };
        let member = &turn.state.group.member;
        tracing::debug!(parent: &span, generation = member.generation, "the rebalance is complete");

        let mut sensors = turn.client.network.metrics().lock();
        sensors.client().time(SensorId::Rebalances, turn.now - began_at);
        sensors.describe_client("group_member_id", &member.member_id);
    }

    pub(super) fn fail(&mut self, reason: &str, turn: &ConsumerTurn<'_>) {
        let Some(RunningRebalance { span, .. }) = self.0.take() else { return };
        tracing::debug!(parent: &span, reason, "the rebalance failed");
        turn.client.network.metrics().lock().client().record(SensorId::FailedRebalances, 1.0);
    }
}
