//! [`CommitManager`]: commits offsets. Kafka: `CommitRequestManager`.
//!
//! `PartitionOffsets` decides which offset may be committed. This file makes sure that commits take
//! effect in the right order, because the coordinator simply keeps the last offset that it
//! receives, even a lower one. If commits of 10 and 20 were in flight together and the first had to
//! be retried, the group would end at 10. So only one request is in flight, and the calls that wait
//! are merged into the next one, where a later call replaces the offset of an earlier one.
//!
//! A request that has timed out can still arrive after its successor, and the client cannot notice
//! that. Therefore it never leaves out an offset because the group "already has it": the next
//! commit of 20 is what repairs the late 10.
//!
//! A call and the request that carries it have separate deadlines: see `request_deadline`.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::messages::OffsetCommitRequest;
use milena_protocol::{ErrorCode, Uuid};

use super::group_channel::GroupChannel;
use super::group_requests::is_temporary;
use super::{ConsumerTurn, GroupConfig, GroupMetadata, GroupProtocol};
use crate::backoff::{RETRY_MIN, RetrySchedule};
use crate::client::calls::queue_full;
use crate::client::{CallReceiver, Completion, RequestManager, Slot, UnsentRequest};
use crate::cluster::TopicPartition;
use crate::consumer::fetch_buffer::PartitionPosition;
use crate::consumer::{
    ConsumerState, FetchId, FetchPosition, PartitionOffsets, RecordOrigin, errors,
};
use crate::error::Error;
use crate::invariant::bug;
use crate::metadata::{Metadata, RefreshReason};
use crate::network::{RequestToken, Versioned};
use crate::requests::{
    COMMIT_WITH_EPOCH, OffsetAndMetadata, TopicIds, commit_request, commit_results,
};
use crate::time::Instant;
use crate::warnings::Activity;

/// An asynchronous commit fails if this many calls are already waiting.
const CALLS_MAX: usize = 10_000;

/// How long auto-commit waits for fresh metadata if partitions are paused. `take_auto_commit`
/// explains why.
const REFRESH_TIME: Duration = Duration::from_millis(200);

/// 1/`LEAVE_SHARE` of the close timeout is reserved for leaving the group, in case the last commit
/// does not complete.
const LEAVE_SHARE: u32 = 4;

/// Transactions renew unchanged offsets every metadata.max.age.ms, within these limits (behaviour
/// transactions_82).
const RENEWAL_INTERVAL_MIN: Duration = Duration::from_secs(20);
const RENEWAL_INTERVAL_MAX: Duration = Duration::from_hours(1);

/// What helps after a commit has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CommitRecovery {
    Retry,
    /// A later commit may succeed, for example after a rebalance.
    NextCommit,
    /// Neither a retry nor a rebalance helps.
    None,
}

#[derive(Debug)]
struct CommitFailure {
    error: Error,
    recovery: CommitRecovery,
}

/// The OffsetCommit in flight. There is only one at a time, so that commits take effect in the
/// order of the calls.
#[derive(Debug)]
struct CommitInFlight {
    token: RequestToken,
    /// The member id and generation that the request has.
    member: GroupMetadata,
    offsets: OffsetsToCommit,
    topic_ids: TopicIds,
    /// The calls that still wait for the response, oldest first.
    calls: VecDeque<CommitCall>,
    /// Whether the request includes auto-committed offsets.
    is_automatic: bool,
    /// Whether the request includes the final offsets of revoked partitions.
    ends_release: bool,
    /// Whether it was sent during a classic rebalance.
    was_joining: bool,
}

/// The calls that wait for the commit in flight, or for the backoff, oldest first.
///
/// Thousands of calls can wait while the coordinator is away, and each new one causes a turn of the
/// driver. So only a new request may look at all of them.
#[derive(Debug, Default)]
struct WaitingCommits {
    calls: VecDeque<CommitCall>,
    /// How many of the calls have an offset for each partition. No count is 0.
    counts: BTreeMap<TopicPartition, usize>,
}

impl WaitingCommits {
    fn len(&self) -> usize {
        self.calls.len()
    }

    fn is_empty(&self) -> bool {
        self.calls.is_empty()
    }

    fn front(&self) -> Option<&CommitCall> {
        self.calls.front()
    }

    fn has_partition(&self, partition: &TopicPartition) -> bool {
        self.counts.contains_key(partition)
    }

    fn push_back(&mut self, call: CommitCall) {
        self.count_partitions(&call);
        self.calls.push_back(call);
    }

    fn push_front(&mut self, call: CommitCall) {
        self.count_partitions(&call);
        self.calls.push_front(call);
    }

    fn count_partitions(&mut self, call: &CommitCall) {
        for partition in call.offsets.keys() {
            *self.counts.entry(partition.clone()).or_default() += 1;
        }
    }

    fn pop_expired(&mut self, now: Instant) -> Option<CommitCall> {
        let call = self.calls.pop_front_if(|call| now >= call.deadline)?;
        for partition in call.offsets.keys() {
            match self.counts.get_mut(partition) {
                Some(1) => _ = self.counts.remove(partition),
                Some(count) => *count -= 1,
                None => bug!("{partition} of a waiting commit was not counted"),
            }
        }
        Some(call)
    }

    fn take_all(&mut self) -> VecDeque<CommitCall> {
        std::mem::take(self).calls
    }
}

/// Commits offsets, for calls of the application and for auto-commit.
///
/// Unchanged offsets are sent too, because a delayed request may have overwritten them at the
/// coordinator (behaviour consumer_80).
#[derive(Debug)]
pub(super) struct CommitManager {
    config: Arc<GroupConfig>,
    channel: Arc<GroupChannel>,
    new_calls: CallReceiver<CommitCall>,
    calls: WaitingCommits,
    in_flight: Option<CommitInFlight>,
    retry: RetrySchedule,
    /// The error of the last commit. None after a success.
    last_error: Option<CommitFailure>,
    /// When the first commit failed since the last success.
    failing_since: Option<Instant>,
    auto_commit_at: Instant,
    /// Whether metadata was requested for the next auto-commit.
    has_requested_metadata: bool,
    /// When transactions must renew the unchanged offsets. None before the first turn.
    renew_at: Option<Instant>,
    /// When a close stops waiting for commits, and lets the member leave. It is set only for a
    /// member, but still holds when that has left.
    leave_at: Instant,
    is_closing: bool,
}

impl CommitManager {
    pub(super) fn new(
        config: &Arc<GroupConfig>,
        channel: &Arc<GroupChannel>,
        new_calls: CallReceiver<CommitCall>,
    ) -> Self {
        Self {
            config: Arc::clone(config),
            channel: Arc::clone(channel),
            new_calls,
            calls: WaitingCommits::default(),
            in_flight: None,
            retry: RetrySchedule::default(),
            last_error: None,
            failing_since: None,
            auto_commit_at: if config.auto_commit { Instant::ORIGIN } else { Instant::FAR_FUTURE },
            has_requested_metadata: false,
            // A consumer with auto-commit has no transactions, so it never needs a renewal.
            renew_at: config.auto_commit.then_some(Instant::FAR_FUTURE),
            leave_at: Instant::FAR_FUTURE,
            is_closing: false,
        }
    }

    fn take_calls(&mut self, turn: &mut ConsumerTurn<'_>) {
        for mut call in self.new_calls.drain() {
            if call.mode == CommitMode::Async && self.calls.len() >= CALLS_MAX {
                call.slot.fail(queue_full(CALLS_MAX));
            } else {
                self.calls.push_back(call);
            }
        }

        // Only the lookup of committed offsets needs to know which partitions are being committed,
        // so we check just the partitions that are waiting for such a lookup.
        let group = &mut turn.state.group;
        let is_pending = |partition: &&TopicPartition| {
            self.calls.has_partition(partition)
                || self.in_flight.as_ref().is_some_and(|sent| sent.offsets.contains_key(partition))
        };
        group.committing = group.unpositioned.iter().filter(is_pending).cloned().collect();
    }

    /// Fails the calls whose deadline has passed. The request in flight continues for its other
    /// calls, so the offsets of a call that has timed out may still be committed.
    fn time_out(&mut self, turn: &ConsumerTurn<'_>) {
        while let Some(mut call) = self.take_expired_call(turn.now) {
            let waited = turn.now - call.called_at;
            let cluster = turn.client.metadata.cluster();
            call.slot.fail(errors::commit_timed_out(waited, &self.wait_reason(turn), cluster));
        }
    }

    fn take_expired_call(&mut self, now: Instant) -> Option<CommitCall> {
        if let Some(commit) = &mut self.in_flight
            && let Some(call) = commit.calls.pop_front_if(|call| now >= call.deadline)
        {
            return Some(call);
        }
        self.calls.pop_expired(now)
    }

    /// Says why commits do not complete.
    fn wait_reason(&self, turn: &ConsumerTurn<'_>) -> String {
        let current = match &self.in_flight {
            Some(commit) => turn.client.wait_reason(commit.token, turn.now),
            None => turn.client.metadata.lockout_reason(),
        };
        match (current, &self.last_error) {
            (Some(reason), _) => reason.to_string(),
            (None, Some(last)) => last.error.to_string(),
            (None, None) => format!("{} has not answered", self.config.coordinator()),
        }
    }

    /// Begins a renewal of the offsets if one is due. Returns the time of the next one.
    fn schedule_renewal(&mut self, turn: &ConsumerTurn<'_>) -> Instant {
        if self.renew_at.take_if(|at| *at <= turn.now).is_some() {
            self.channel.update(|state| state.is_renewal_due = true);
        }

        let max_age = self.config.consumer.client.metadata_max_age;
        *self
            .renew_at
            .get_or_insert(turn.now + max_age.clamp(RENEWAL_INTERVAL_MIN, RENEWAL_INTERVAL_MAX))
    }

    /// Returns the handled offsets, if auto-commit is due.
    fn take_auto_commit(&mut self, turn: &mut ConsumerTurn<'_>) -> OffsetsToCommit {
        let group = &turn.state.group;
        // Revoked partitions do not wait for the interval, because the rebalance waits for them.
        let is_due = turn.now >= self.auto_commit_at || group.released.is_some();
        if !self.config.auto_commit || !is_due {
            return OffsetsToCommit::new();
        }

        // A paused partition is not fetched, so we would not notice if its topic were recreated.
        // Older brokers commit by topic name, and would apply the old offset to the new topic, so
        // we refresh the metadata first (behaviour consumer_84).
        let can_wait = !self.is_closing && group.released.is_none();
        let has_requested_metadata = std::mem::take(&mut self.has_requested_metadata);
        if !has_requested_metadata && can_wait && !turn.state.buffer.paused().is_empty() {
            turn.client.metadata.request_update(RefreshReason::Requested);
            self.has_requested_metadata = true;
            self.auto_commit_at = turn.now + REFRESH_TIME;
            return OffsetsToCommit::new();
        }

        self.auto_commit_at = if self.is_closing {
            Instant::FAR_FUTURE
        } else {
            turn.now + self.config.auto_commit_interval.max(RETRY_MIN)
        };

        // Auto-commit skips its turn rather than overtake a rebalance callback. The lock keeps a
        // callback from beginning, and from storing offsets, before we have read the positions.
        let state = self.channel.lock();
        if state.callbacks.check_commit(None).is_err() {
            return OffsetsToCommit::new();
        }
        let mut handled = turn.state.buffer.positions(PartitionOffsets::committable);
        drop(state);

        let metadata = &turn.client.metadata;
        // Skip topics that are missing. Such a topic may be recreated at any moment, and older
        // brokers would apply the offset to the new topic, because they commit by name.
        handled.retain(|PartitionPosition { partition, topic_id, .. }| {
            !is_recreated(partition, *topic_id, metadata)
                && !metadata.may_be_recreated(&partition.topic)
                && !metadata.is_topic_missing(&partition.topic)
        });
        to_commit(handled)
    }

    /// Takes the waiting calls, and adds their offsets. Refuses the partitions that have had
    /// another owner since the call.
    fn merge_calls(
        &mut self,
        offsets: &mut OffsetsToCommit,
        turn: &ConsumerTurn<'_>,
    ) -> VecDeque<CommitCall> {
        let mut calls = VecDeque::new();
        for call in self.calls.take_all() {
            // The request carries the member's current generation, not the one from the time of the
            // call. Suppose that a commit of 10 waits for a retry while the partition moves to
            // another member, which commits 50, and then comes back. The coordinator would accept
            // our 10 and undo that progress. So owning the partition now is not enough: the member
            // must have owned it without interruption since the call.
            let is_foreign = |partition: &&TopicPartition| {
                let is_owned =
                    |offsets: &mut PartitionOffsets| offsets.is_owned_since(call.last_id);
                call.is_subscribed
                    && turn.state.buffer.with_offsets(partition, is_owned) != Some(true)
            };

            let foreign = call.offsets.keys().filter(is_foreign).cloned().collect();
            let Some(mut call) = call.without_foreign(foreign) else { continue };
            call.refuse_recreated(|partition, id| {
                is_recreated(partition, id, &turn.client.metadata)
            });
            offsets.extend(call.offsets.clone());
            calls.push_back(call);
        }

        // While a topic is missing from the metadata, the waiting offsets may belong to both a
        // deleted topic and its replacement. We cannot tell which is the current one, so refuse
        // both.
        let mixed = TopicIds::ambiguous(
            offsets.iter().map(|(partition, next)| (&partition.topic, next.topic_id)),
        );
        if !mixed.is_empty() {
            offsets.retain(|partition, _| !mixed.contains(&partition.topic));
            for call in &mut calls {
                call.refuse_recreated(|partition, _| mixed.contains(&partition.topic));
            }
        }
        calls
    }

    /// Sends the offsets of all waiting calls and of auto-commit in one request.
    fn commit(&mut self, turn: &mut ConsumerTurn<'_>) {
        // During a close, the last auto-commit waits until all calls are sent, because it may have
        // newer offsets and must not be overwritten by theirs.
        let is_last = self.calls.is_empty() || !self.is_closing;
        let mut offsets =
            if is_last { self.take_auto_commit(turn) } else { OffsetsToCommit::new() };
        let is_automatic = !offsets.is_empty();

        // Take the calls again, because a call that was made before we read these positions must
        // not be sent after them.
        self.take_calls(turn);
        let mut calls = self.merge_calls(&mut offsets, turn);

        let group = &mut turn.state.group;
        if offsets.is_empty() {
            calls.iter_mut().for_each(|call| call.complete(|_| None));
            turn.poll_again |= group.released.take().is_some() || !calls.is_empty();
            return;
        }

        let topic_ids = TopicIds::new(
            offsets.iter().map(|(partition, next)| (&partition.topic, next.topic_id)),
        );
        let request =
            member_commit_request(&offsets, &topic_ids, &group.member, self.config.protocol);

        let deadline = self.request_deadline(&calls, is_automatic, turn.now);
        let token = turn.client.submit(
            self.config.coordinator(),
            UnsentRequest::new(request, deadline),
            turn.now,
        );

        self.in_flight = Some(CommitInFlight {
            token,
            member: group.member.clone(),
            offsets,
            topic_ids,
            calls,
            is_automatic,
            ends_release: group.released.is_some(),
            was_joining: group.is_joining,
        });
    }

    /// Returns when a request is given up: after request.timeout.ms, or earlier if neither a call
    /// nor auto-commit waits for it any more. An unwanted request would only delay a close.
    ///
    /// The deadline of the oldest call must not end the request. Suppose that a call arrives every
    /// 5 ms, and that the coordinator was away for longer than default.api.timeout.ms. The oldest
    /// call then has at most 5 ms left. If a round trip takes 20 ms, each request would time out,
    /// so the backlog would never shrink, and every call would fail although the coordinator is
    /// back.
    fn request_deadline(
        &self,
        calls: &VecDeque<CommitCall>,
        is_automatic: bool,
        now: Instant,
    ) -> Instant {
        let timeout_at = now + self.config.consumer.client.request_timeout;
        match calls.iter().map(|call| call.deadline).max() {
            Some(last_deadline) if !is_automatic => last_deadline.min(timeout_at),
            _ => timeout_at,
        }
    }

    /// Handles a response that has no error of the whole group.
    fn complete(
        &mut self,
        mut commit: CommitInFlight,
        results: &BTreeMap<TopicPartition, ErrorCode>,
        turn: &mut ConsumerTurn<'_>,
    ) {
        // Retry an error of a partition that our metadata has, because the coordinator may not know
        // a new topic yet. If the topic was in fact deleted, the refresh removes it from the
        // metadata, which ends the retries.
        let cluster = Arc::clone(turn.client.metadata.cluster());
        let exists = |partition: &TopicPartition| {
            cluster.partition(&partition.topic, partition.partition).is_some()
        };
        if let Some((partition, &code)) =
            results.iter().find(|(partition, code)| code.is_retriable() && exists(partition))
        {
            turn.client.metadata.request_update(RefreshReason::Stale(code));
            let error = errors::offset_refused(partition, code);
            return self.fail(commit, &error, CommitRecovery::Retry, turn);
        }

        let error_of = |partition: &TopicPartition| match results.get(partition) {
            Some(&ErrorCode::NONE) => None,
            Some(&code) => Some(errors::offset_refused(partition, code)),
            None => Some(errors::commit_unconfirmed(partition)),
        };
        for call in &mut commit.calls {
            for (partition, OffsetToCommit { offset, topic_id }) in &call.offsets {
                if error_of(partition).is_some() {
                    continue;
                }
                turn.state.buffer.with_offsets(partition, |offsets| {
                    offsets.commit_confirmed(offset.position(), *topic_id, call.last_id);
                });
            }
            call.complete(error_of);
        }

        match commit.offsets.keys().find_map(error_of) {
            Some(error) if error.code().is_some() && !error.is_retriable() => {
                self.note_error(&error, CommitRecovery::None, &commit, turn);
            }
            Some(error) => self.note_error(&error, CommitRecovery::NextCommit, &commit, turn),
            None => {
                self.last_error = None;
                self.failing_since = None;
            }
        }

        self.retry.reset();
        if commit.ends_release {
            turn.state.group.released = None;
        }
    }

    /// Notes a failed commit. An error that will not be retried is logged, but only the first of a
    /// series, and commits that keep failing cause a warning. If auto-commit cannot recover from
    /// the error, the next poll returns it.
    fn note_error(
        &mut self,
        error: &Error,
        recovery: CommitRecovery,
        commit: &CommitInFlight,
        turn: &mut ConsumerTurn<'_>,
    ) {
        let before = self.last_error.replace(CommitFailure { error: error.clone(), recovery });
        let is_repeated = before.is_some_and(|before| before.recovery == recovery);
        if recovery != CommitRecovery::Retry && !is_repeated {
            tracing::warn!(group = self.config.group_id, %error, "a commit failed");
            if commit.calls.is_empty() && recovery == CommitRecovery::None {
                self.channel.fail(error.clone());
            }
        }

        // REBALANCE_IN_PROGRESS does not count as failing, because a healthy rebalance may wait for
        // its members for minutes.
        if error.code() != Some(ErrorCode::REBALANCE_IN_PROGRESS) {
            let since = *self.failing_since.get_or_insert(turn.now);
            let group = format_args!("`{}`", self.config.group_id);
            turn.client.warnings().note_failing(Activity::Commit, group, error, since, turn.now);
        }
    }

    fn handle_refusal(
        &mut self,
        commit: CommitInFlight,
        mut code: ErrorCode,
        turn: &mut ConsumerTurn<'_>,
    ) {
        turn.client.note_coordinator_error(&self.config.coordinator(), code);

        let group = &mut turn.state.group;
        let is_current = commit.member == group.member;
        let is_member =
            group.member.has_generation() && commit.member.member_id == group.member.member_id;
        // During a rebalance, the coordinator ends the old generation before the member learns the
        // new one. A commit that is rejected in this window does not mean that the member has lost
        // its partitions.
        let is_overtaken = is_member && (commit.was_joining || group.is_joining || !is_current);
        if is_overtaken
            && matches!(code, ErrorCode::ILLEGAL_GENERATION | ErrorCode::REBALANCE_IN_PROGRESS)
        {
            code = ErrorCode::REBALANCE_IN_PROGRESS;
        } else if is_current
            && !code.is_retriable()
            && code != ErrorCode::GROUP_AUTHORIZATION_FAILED
        {
            // The error may mean that the membership has ended, which is for the membership manager
            // to decide.
            group.commit_refusal = Some(code);
        }

        // With KIP-848, the next heartbeat brings the new epoch. A member that is giving up its
        // partitions retries with it, because no later commit would cover their records.
        let gets_new_epoch = code == ErrorCode::STALE_MEMBER_EPOCH
            && self.config.protocol == GroupProtocol::Consumer;
        let is_last_chance = is_member && (group.is_revoking || self.is_closing);
        let recovery = if code.is_retriable() || (gets_new_epoch && is_last_chance) {
            CommitRecovery::Retry
        } else if code == ErrorCode::GROUP_AUTHORIZATION_FAILED {
            CommitRecovery::None
        } else {
            CommitRecovery::NextCommit
        };

        self.fail(commit, &errors::commit_refused(&self.config.group_id, code), recovery, turn);
    }

    fn fail(
        &mut self,
        commit: CommitInFlight,
        error: &Error,
        recovery: CommitRecovery,
        turn: &mut ConsumerTurn<'_>,
    ) {
        self.note_error(error, recovery, &commit, turn);

        let is_retriable = recovery == CommitRecovery::Retry;
        let (retried, failed): (Vec<_>, Vec<_>) = commit
            .calls
            .into_iter()
            .partition(|call| is_retriable && call.mode == CommitMode::Sync);
        failed.into_iter().for_each(|mut call| call.slot.fail(error.clone()));
        // The calls that are retried go before the newer ones, so that the order is kept.
        retried.into_iter().rev().for_each(|call| self.calls.push_front(call));

        if is_retriable {
            self.retry.back_off(turn.client.backoff(), turn.now);
            if commit.is_automatic {
                self.auto_commit_at = turn.now;
            }
        } else if commit.ends_release {
            turn.state.group.released = None;
        }
    }
}

/// Whether an offset belongs to a deleted topic, and would skip records of a new one with its name.
fn is_recreated(partition: &TopicPartition, topic_id: Uuid, metadata: &Metadata) -> bool {
    let current = metadata.cluster().topic_id(&partition.topic);
    !topic_id.is_zero() && current.is_some_and(|current| current != topic_id)
}

/// Whether the error concerns the whole commit, although brokers report it for each partition.
fn is_of_group(code: &ErrorCode) -> bool {
    [
        ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
        ErrorCode::COORDINATOR_NOT_AVAILABLE,
        ErrorCode::NOT_COORDINATOR,
        ErrorCode::REQUEST_TIMED_OUT,
        ErrorCode::ILLEGAL_GENERATION,
        ErrorCode::UNKNOWN_MEMBER_ID,
        ErrorCode::STALE_MEMBER_EPOCH,
        ErrorCode::FENCED_MEMBER_EPOCH,
        ErrorCode::GROUP_ID_NOT_FOUND,
        ErrorCode::REBALANCE_IN_PROGRESS,
        ErrorCode::FENCED_INSTANCE_ID,
        ErrorCode::GROUP_AUTHORIZATION_FAILED,
        ErrorCode::INVALID_GROUP_ID,
    ]
    .contains(code)
}

impl RequestManager<ConsumerState> for CommitManager {
    fn poll(&mut self, turn: &mut ConsumerTurn<'_>) -> Instant {
        self.time_out(turn);
        self.take_calls(turn);

        let send_at = self.retry.next_at.max(turn.state.group.epoch_known_at);
        // The membership must see a refusal before the next commit is built.
        if turn.state.group.commit_refusal.is_some() {
            turn.poll_again = true;
        } else if self.in_flight.is_none() && turn.now >= send_at {
            self.commit(turn);
        }

        let commit_at = match self.in_flight {
            Some(_) => Instant::FAR_FUTURE,
            None if turn.now < send_at => send_at,
            None => self.auto_commit_at,
        };
        let leave_at = self.leave_at.unless_reached(turn.now);
        let mut poll_at = commit_at.min(self.schedule_renewal(turn)).min(leave_at);
        let oldest_in_flight = self.in_flight.as_ref().and_then(|commit| commit.calls.front());
        if let Some(oldest) = oldest_in_flight.or(self.calls.front()) {
            poll_at = poll_at.min(oldest.deadline);
        }
        poll_at
    }

    fn handle_completion(&mut self, completion: Completion, turn: &mut ConsumerTurn<'_>) {
        let Some(commit) = self.in_flight.take_if(|commit| commit.token == completion.token) else {
            return bug!("{:?} is not the commit in flight", completion.token);
        };

        let results = match turn.client.decode::<OffsetCommitRequest>(&completion, turn.now) {
            Ok(response) => BTreeMap::from_iter(commit_results(response, &commit.topic_ids)),
            Err(failure) => {
                let recovery = if is_temporary(&failure) {
                    CommitRecovery::Retry
                } else {
                    CommitRecovery::None
                };
                let error = Error::from_failure(failure, turn.client.metadata.cluster());
                return self.fail(commit, &error, recovery, turn);
            }
        };

        match results.values().copied().find(is_of_group) {
            Some(code) => self.handle_refusal(commit, code, turn),
            None => self.complete(commit, &results, turn),
        }
    }

    /// Waits for the application's commits, and then commits the handled offsets. A member waits
    /// only until `leave_at`.
    fn close(&mut self, turn: &mut ConsumerTurn<'_>) -> bool {
        if !std::mem::replace(&mut self.is_closing, true) && self.config.auto_commit {
            self.auto_commit_at = turn.now;
        }

        if self.leave_at == Instant::FAR_FUTURE && turn.state.group.member.has_generation() {
            let state = self.channel.lock();
            self.leave_at = match state.close_at {
                _ if state.skips_last_commit => turn.now,
                Some(close_at) => {
                    let time_left = close_at - turn.now;
                    turn.now + (time_left - time_left / LEAVE_SHARE)
                }
                None => Instant::FAR_FUTURE,
            };
        }

        self.take_calls(turn);
        let must_leave = turn.now >= self.leave_at;
        if must_leave && let Some(commit) = &self.in_flight {
            turn.state.group.abandoned_commit = turn.client.asked_node(commit.token);
        }

        let is_done = self.in_flight.is_none()
            && self.calls.is_empty()
            && self.auto_commit_at == Instant::FAR_FUTURE;
        is_done || must_leave
    }
}

impl Drop for CommitManager {
    /// Ends the application's polls, even if the driver has panicked.
    fn drop(&mut self) {
        self.channel.close();
    }
}

fn member_commit_request(
    offsets: &OffsetsToCommit,
    topic_ids: &TopicIds,
    member: &GroupMetadata,
    protocol: GroupProtocol,
) -> Versioned<OffsetCommitRequest> {
    let mut request =
        OffsetCommitRequest { group_id: member.group_id.to_string(), ..Default::default() };
    let mut first_version = 0;

    if member.has_generation() {
        request.generation_id_or_member_epoch = member.generation;
        request.member_id.clone_from(&member.member_id);
        request.group_instance_id.clone_from(&member.instance_id);
        if protocol == GroupProtocol::Consumer {
            first_version = COMMIT_WITH_EPOCH;
        }
    }

    let offsets = offsets.iter().map(|(partition, next)| (partition, &next.offset));
    commit_request(request, offsets, topic_ids).at_least(first_version)
}

impl OffsetAndMetadata {
    pub(super) fn position(&self) -> FetchPosition {
        FetchPosition { offset: self.offset, offset_epoch: self.leader_epoch }
    }

    pub(super) fn of_position(position: FetchPosition) -> Self {
        Self::from(position.offset).leader_epoch(position.offset_epoch)
    }
}

/// The offsets of a group by partition.
pub type OffsetsByPartition = BTreeMap<TopicPartition, OffsetAndMetadata>;

/// Offsets by partition, each with the origin of the record before it.
pub type RecordOffsets = BTreeMap<TopicPartition, (OffsetAndMetadata, RecordOrigin)>;

/// The partitions of a commit whose offsets were not committed, each with the reason.
pub type CommitErrors = BTreeMap<TopicPartition, Error>;

/// The offsets to commit.
#[derive(Clone, Debug)]
pub enum CommitScope {
    /// All records that polls have returned. If the application stores offsets or uses partition
    /// readers, only the handled records are included.
    All,
    /// All records of this partition that polls have returned. If the application stores offsets,
    /// only the handled records are included.
    Partition(TopicPartition),
    /// These offsets.
    Offsets(OffsetsByPartition),
    /// The offsets after these records. The commit fails for a record of an earlier assignment or
    /// of a deleted topic.
    Records(RecordOffsets),
}

/// Whether a commit is repeated after a retriable error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommitMode {
    /// The commit is repeated until its deadline. Kafka: `commitSync`.
    Sync,
    /// The commit is sent once. Kafka: `commitAsync`.
    Async,
}

/// An offset with the id of the topic that it was read from.
#[derive(Clone, Debug)]
pub(super) struct OffsetToCommit {
    pub(super) offset: OffsetAndMetadata,
    /// [`Uuid::ZERO`] if the id is not known.
    pub(super) topic_id: Uuid,
}

pub(super) type OffsetsToCommit = BTreeMap<TopicPartition, OffsetToCommit>;

pub(super) fn to_commit(positions: Vec<PartitionPosition>) -> OffsetsToCommit {
    let entry = |PartitionPosition { partition, position, topic_id }| {
        (partition, OffsetToCommit { offset: OffsetAndMetadata::of_position(position), topic_id })
    };
    positions.into_iter().map(entry).collect()
}

/// A commit of the application.
#[derive(Debug)]
pub(super) struct CommitCall {
    pub(super) offsets: OffsetsToCommit,
    /// The partitions that were removed from `offsets`, because the member does not own them or
    /// their topic was recreated.
    pub(super) refused: CommitErrors,
    /// The id of the last assignment or seek before the call.
    pub(super) last_id: FetchId,
    /// Whether the consumer has a subscription. It must then have owned the partitions without
    /// interruption since `last_id`.
    pub(super) is_subscribed: bool,
    pub(super) mode: CommitMode,
    pub(super) called_at: Instant,
    pub(super) deadline: Instant,
    pub(super) slot: CommitSlot,
}

impl CommitCall {
    /// Refuses partitions that the member does not own. Returns None if that has ended the call.
    pub(super) fn without_foreign(mut self, foreign: Vec<TopicPartition>) -> Option<Self> {
        let Some(first) = foreign.first() else { return Some(self) };
        if let CommitSlot::Single(slot) = &mut self.slot {
            slot.complete(Err(errors::commit_not_owned(first)));
            return None;
        }

        for partition in foreign {
            let error = errors::commit_not_owned(&partition);
            self.offsets.remove(&partition);
            self.refused.insert(partition, error);
        }

        if self.offsets.is_empty() {
            self.complete(|_| None);
            return None;
        }
        Some(self)
    }

    fn refuse_recreated(&mut self, is_recreated: impl Fn(&TopicPartition, Uuid) -> bool) {
        for (partition, _) in
            self.offsets.extract_if(.., |partition, next| is_recreated(partition, next.topic_id))
        {
            let error = errors::commit_of_deleted_topic(&partition);
            self.refused.insert(partition, error);
        }
    }

    /// Ends the call with the coordinator's errors for the partitions that were sent, and with
    /// those of the refused ones.
    fn complete(&mut self, error_of: impl Fn(&TopicPartition) -> Option<Error>) {
        let rejected = self
            .offsets
            .keys()
            .filter_map(|partition| Some((partition.clone(), error_of(partition)?)));
        let mut failed = rejected.chain(std::mem::take(&mut self.refused));

        match &mut self.slot {
            CommitSlot::Single(slot) => {
                slot.complete(failed.next().map_or(Ok(()), |(_, error)| Err(error)));
            }
            CommitSlot::PerPartition(slot) => slot.complete(Ok(failed.collect())),
        }
    }
}

/// The form in which the caller of a commit gets its result.
#[derive(Debug)]
pub(super) enum CommitSlot {
    /// The first error. The caller could not tell which offsets were committed, so a partition that
    /// the member does not own fails the call before anything is sent.
    Single(Slot<()>),
    /// An error for each partition that has failed. The other partitions are committed.
    PerPartition(Slot<CommitErrors>),
}

impl CommitSlot {
    /// Ends the call with an error that concerns all its partitions.
    pub(super) fn fail(&mut self, error: Error) {
        match self {
            Self::Single(slot) => slot.complete(Err(error)),
            Self::PerPartition(slot) => slot.complete(Err(error)),
        }
    }
}
