//! [`GroupHandle`]: the application's side of a member.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use milena_protocol::Uuid;

use super::callback_state::CallbackId;
use super::classic_membership::ClassicMembership;
use super::commit_manager::{
    CommitCall, CommitManager, CommitSlot, OffsetToCommit, OffsetsToCommit, to_commit,
};
use super::consumer_membership::ConsumerMembership;
use super::group_channel::{
    ChannelState, GroupChannel, PartitionReaders, ReaderPermission, StreamPoll,
};
use super::offset_fetch_manager::{CommittedCall, OffsetFetchManager};
use super::{
    CommitErrors, CommitMode, CommitScope, GroupConfig, GroupEvent, GroupMembershipOperation,
    GroupMetadata, GroupProtocol, MemberState, OffsetsByPartition, RebalanceEvent, RecordOffsets,
    TopicSelection,
};
use crate::client::{CallQueue, Pending};
use crate::cluster::TopicPartition;
use crate::consumer::fetch_buffer::PartitionPosition;
use crate::consumer::processing::{ProcessorState, ProcessorWatch, StatusReport};
use crate::consumer::{
    CommitTrigger, ConsumerEngine, ConsumerHandle, FetchPosition, FetchedBatches, Handling,
    OffsetReset, PartitionOffsets, RecordOrigin, StartAt, errors,
};
use crate::error::{Error, Result};
use crate::producer::{ConsumedOffset, TransactionFailure, TransactionOffsets};
use crate::requests::OffsetAndMetadata;
use crate::signal::Signal;
use crate::sync::EventListener;
use crate::time::{Instant, WallClock};

/// 1/`CLOSE_RESERVE_SHARE` of the close timeout is reserved for the last commit and for leaving the
/// group.
const CLOSE_RESERVE_SHARE: u32 = 3;
/// The upper limit of that reserved time.
const CLOSE_RESERVE_MAX: Duration = Duration::from_secs(5);

/// The future result of a commit. Dropping it does not cancel the commit.
pub type PendingCommit = Pending<()>;

/// The future result of a lookup of committed offsets. Partitions without a committed offset are
/// left out.
pub type PendingCommitted = Pending<OffsetsByPartition>;

/// The application's side of a member of a consumer group; cheap to clone.
#[derive(Clone, Debug)]
pub struct GroupHandle {
    consumer: ConsumerHandle,
    channel: Arc<GroupChannel>,
    commits: Arc<CallQueue<CommitCall>>,
    lookups: Arc<CallQueue<CommittedCall>>,
    config: Arc<GroupConfig>,
    /// The rebalance callback that this handle and its clones belong to. While it runs, only they
    /// may commit.
    callback: Option<CallbackId>,
}

impl ConsumerEngine {
    /// Creates the engine of a group member, and the application's handle. `seed` initializes the
    /// random numbers.
    pub fn new_member(
        config: &GroupConfig,
        clock: WallClock,
        seed: u64,
        now: Instant,
    ) -> (Self, GroupHandle) {
        let mut config = config.clone();
        let has_default_reset = config.consumer.offset_reset.is_none();
        config.consumer.offset_reset.get_or_insert(OffsetReset::Latest);
        let config = Arc::new(config);

        let member = GroupMetadata {
            group_id: config.group_id.as_str().into(),
            instance_id: config.group_instance_id.clone(),
            ..Default::default()
        };
        let state = MemberState { member: member.clone(), has_default_reset, ..Default::default() };

        Self::with_group(&config.consumer, state, clock, seed, now, |engine, consumer| {
            if !config.auto_offset_store {
                consumer.buffer.convert(Handling::Store);
            }

            let channel = Arc::new(GroupChannel::new(&consumer.buffer, member));
            let (commits, new_commits) = CallQueue::new(consumer.client().signal());
            let (lookups, new_lookups) = CallQueue::new(consumer.client().signal());

            let engine = engine
                .with(CommitManager::new(&config, &channel, new_commits))
                .with(OffsetFetchManager::new(&config, new_lookups));
            let engine = match config.protocol {
                GroupProtocol::Classic => engine.with(ClassicMembership::new(&config, &channel)),
                GroupProtocol::Consumer => {
                    engine.with(ConsumerMembership::new(&config, &channel, seed))
                }
            };

            let config = Arc::clone(&config);
            (engine, GroupHandle { consumer, channel, commits, lookups, config, callback: None })
        })
    }
}

/// The subscription and the membership.
impl GroupHandle {
    /// The handle that all consumers have.
    pub fn consumer(&self) -> &ConsumerHandle {
        &self.consumer
    }

    /// The member's settings.
    pub fn config(&self) -> &GroupConfig {
        &self.config
    }

    /// Whether both handles belong to the same consumer.
    pub fn is_same_member(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.channel, &other.channel)
    }

    fn driver(&self) -> &Signal {
        self.consumer.client().signal()
    }

    /// Sets the topics to read, together with the other members of the group. The next poll joins
    /// the group. `None` leaves the group.
    pub fn select(&self, selection: Option<TopicSelection>) {
        let mut state = self.channel.lock();
        state.subscription.is_new |= selection.is_some() || state.subscription.selection.is_some();
        state.subscription.must_leave |= selection.is_none();
        state.subscription.selection = selection;
        state.subscription.version += 1;
        state.polls.has_begun = false;
        state.forget_refused_topics();
        drop(state);

        self.channel.hide_unsubscribed();
        self.driver().notify();
    }

    /// Replaces the partitions of a consumer that is not a member. With auto-commit, the handled
    /// records are committed first.
    pub fn assign(&self, starts: BTreeMap<TopicPartition, StartAt>, now: Instant) {
        if self.config.auto_commit {
            let handled = |_: &ChannelState| {
                Ok(to_commit(self.consumer.buffer.positions(PartitionOffsets::committable)))
            };
            drop(self.queue_commit(handled, CommitMode::Sync, now));
        }
        self.consumer.assign(starts);
    }

    /// Whether the consumer is, or tries to become, a member. It remains a member while it releases
    /// its partitions.
    pub fn is_member(&self) -> bool {
        self.channel.lock().is_member
    }

    /// Whether the application has unsubscribed and subscribed again, so that its remaining
    /// partitions belong to the old subscription. Only the callback that revokes them may still use
    /// them.
    pub fn awaits_new_assignment(&self) -> bool {
        let state = self.channel.lock();
        let has_subscribed_again =
            state.subscription.must_leave && state.subscription.selection.is_some();
        has_subscribed_again && state.callbacks.running_since().is_none()
    }

    /// Returns the member's identity. It changes before the callbacks of a rebalance run.
    pub fn group_metadata(&self) -> GroupMetadata {
        self.channel.lock().member.clone()
    }

    /// Returns the id of the topic that an offset of the application belongs to. Zero if it is not
    /// known.
    pub fn topic_id_of(&self, partition: &TopicPartition, offset: i64) -> Uuid {
        let topic_id =
            |offsets: &mut PartitionOffsets| offsets.topic_id_of(offset, RecordOrigin::default());
        self.consumer.buffer.with_offsets(partition, topic_id).unwrap_or(Uuid::ZERO)
    }

    /// Returns the partitions that this member owns and whose start position is known.
    pub fn owned(&self) -> Vec<TopicPartition> {
        self.consumer.buffer.positioned()
    }

    /// Sets whether the member tells the coordinator when it ends.
    pub fn set_leave_operation(&self, operation: GroupMembershipOperation) {
        self.channel.lock().subscription.on_leave = operation;
    }

    /// Describes what is keeping the member from leaving its group.
    pub fn leave_wait_reason(&self) -> &'static str {
        if self.channel.has_events() {
            "the rebalance listener"
        } else if self.channel.lock().readers.as_ref().is_some_and(PartitionReaders::has_readers) {
            "the readers of its partitions to be dropped"
        } else {
            "the coordinator to commit its offsets"
        }
    }

    /// Returns how much of its timeout a close may wait for callbacks and readers, before it calls
    /// [`close`](Self::close).
    pub fn release_timeout(close_timeout: Duration) -> Duration {
        close_timeout - (close_timeout / CLOSE_RESERVE_SHARE).min(CLOSE_RESERVE_MAX)
    }

    /// Commits the handled offsets, leaves the group, and ends the driver, at `deadline` at the
    /// latest.
    pub fn close(&self, deadline: Instant) {
        self.channel.lock().close_at.get_or_insert(deadline);
        self.commits.close();
        self.lookups.close();
        self.channel.close();
        self.consumer.buffer.close();
        self.consumer.calls.close();
        self.consumer.client().begin_close(deadline);
    }

    /// Like [`close`](Self::close), but a member leaves its group at once. The caller must have
    /// waited for its last commits.
    pub fn close_without_commit(&self, deadline: Instant) {
        self.channel.lock().skips_last_commit = true;
        self.close(deadline);
    }
}

/// Polls.
impl GroupHandle {
    /// Begins a poll. The records of the previous poll then count as handled. `of` is the
    /// partition, if a partition reader polls.
    pub fn begin_poll(&self, of: Option<&TopicPartition>) {
        self.consumer.buffer.mark_handled(of);

        let mut state = self.channel.lock();
        state.polls.running += 1;
        state.polls.has_begun = true;
        if std::mem::take(&mut state.polls.wakes_driver) {
            drop(state);
            self.driver().notify();
        }
    }

    /// Marks the returned records as handled, so that a rebalance can continue. Unlike a poll, it
    /// does not restart max.poll.interval.ms.
    pub fn release_records(&self) {
        self.consumer.buffer.mark_handled(None);
        if self.channel.lock().polls.wakes_driver {
            self.driver().notify();
        }
    }

    /// Gives up the unhandled records of the last poll, before the consumer gives up its
    /// partitions. No commit covers them, and a rebalance does not wait for them.
    pub fn take_back_last_poll(&self) {
        self.consumer.buffer.take_back_last_poll();
    }

    /// Returns whether the member has left because of max.poll.interval.ms since the last call.
    pub fn take_overdue_poll(&self) -> bool {
        std::mem::take(&mut self.channel.lock().polls.is_overdue)
    }

    /// Whether a rebalance waits for the application to run a callback.
    pub fn has_rebalance_event(&self) -> bool {
        self.channel.has_events()
    }

    /// Ends a poll. The application must poll again within max.poll.interval.ms.
    pub fn end_poll(&self, now: Instant) {
        let polls = &mut self.channel.lock().polls;
        polls.running = polls.running.saturating_sub(1);
        polls.ended_at = now;
        polls.stream = None;
    }

    /// Notes that a stream waits in the running poll. When its task is woken, it must call this
    /// again within max.poll.interval.ms.
    pub fn note_waiting_stream(&self, cx: &Context<'_>) {
        let mut state = self.channel.lock();
        let before = state.polls.stream.replace(StreamPoll::Waiting(cx.waker().clone()));
        drop(state);
        if matches!(before, Some(StreamPoll::Woken(_))) {
            self.driver().notify();
        }
    }

    /// Returns the next event, between [`begin_poll`](Self::begin_poll) and
    /// [`end_poll`](Self::end_poll). None when the client has ended.
    pub fn poll_event(&self, cx: &mut Context<'_>, now: Instant) -> Poll<Option<GroupEvent>> {
        if let ready @ Poll::Ready(_) = self.poll_membership(cx) {
            return ready;
        }

        ready!(self.poll_readable(cx, now));
        match self.consumer.poll_next(cx) {
            Poll::Ready(Some(outcome)) => Poll::Ready(Some(GroupEvent::Fetched(outcome))),
            _ => Poll::Pending,
        }
    }

    /// Whether the application may take records. This is false while the member's session may have
    /// ended, for example after the process was frozen.
    ///
    /// This takes no lock. The caller may pass a slightly stale time, at the risk of missing a
    /// freeze that the driver has not noticed yet.
    #[inline]
    pub fn is_readable(&self, now: Instant) -> bool {
        self.channel.is_readable(now)
    }

    /// Waits until the member [is readable](Self::is_readable), or closed. This is for callers that
    /// take records without [`poll_event`](Self::poll_event), which makes the same check.
    pub fn poll_readable(&self, cx: &Context<'_>, now: Instant) -> Poll<()> {
        self.channel.poll_readable(cx, now)
    }

    /// Like [`poll_event`](Self::poll_event), but returns no records.
    pub fn poll_membership(&self, cx: &mut Context<'_>) -> Poll<Option<GroupEvent>> {
        let mut state = self.channel.lock();
        if state.is_closed {
            return Poll::Ready(None);
        }
        if let Some(event) = state.events.front() {
            return Poll::Ready(Some(GroupEvent::Rebalance(event.clone())));
        }
        if let Some(error) = state.take_error() {
            return Poll::Ready(Some(GroupEvent::Failed(error)));
        }

        state.waker = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Returns the next rebalance event, but no records. None when the member has left its group,
    /// or the client has ended.
    pub fn poll_rebalance(&self, cx: &mut Context<'_>) -> Poll<Option<RebalanceEvent>> {
        let mut state = self.channel.lock();
        if let Some(event) = state.events.front() {
            return Poll::Ready(Some(event.clone()));
        }
        if state.is_outside() || state.is_closed {
            return Poll::Ready(None);
        }
        state.waker = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Notes that a callback begins, and returns the handle for its own commits. All other commits
    /// are refused until it has [ended](Self::end_callback). If the callback takes longer than
    /// max.poll.interval.ms, the member leaves its group.
    #[must_use]
    pub fn begin_callback(&self, now: Instant) -> Self {
        let id = self.channel.lock().callbacks.begin(now);
        Self { callback: Some(id), ..self.clone() }
    }

    /// Notes that the callback has returned. After an error, all commits are refused until the
    /// application has [taken](Self::take_callback_error) it.
    pub fn end_callback(&self, result: Result<()>) {
        self.channel.lock().callbacks.end(result);
        self.driver().notify();
    }

    /// Notes that the callback was dropped or has panicked. Commits stay refused until another
    /// callback has returned.
    pub fn interrupt_callback(&self) {
        self.channel.lock().callbacks.interrupt();
        self.driver().notify();
    }

    /// Takes the first error of the callbacks. The caller must return it to the application without
    /// an `await` in between, because commits are sent again from now on.
    pub fn take_callback_error(&self) -> Option<Error> {
        self.channel.lock().callbacks.take_error()
    }

    /// Notes that the callback of an event has returned. Ignored if the event was withdrawn in the
    /// meantime.
    pub fn complete_rebalance_event(&self, event: &RebalanceEvent, has_succeeded: bool) {
        let mut state = self.channel.lock();
        if state.events.pop_front_if(|front| front == event).is_some() {
            state.has_callback_failed = !has_succeeded;
            if let RebalanceEvent::Revoked(partitions) = event {
                state.released.extend(partitions.iter().cloned());
            }
        }

        drop(state);
        self.driver().notify();
    }
}

/// One reader for each partition.
impl GroupHandle {
    /// Gives each partition its own reader. From now on call
    /// [`poll_partition`](Self::poll_partition) instead of [`poll_event`](Self::poll_event).
    pub fn split(&self) {
        self.consumer.buffer.split();
        self.channel.update(|state| {
            state.events.clear();
            state.readers.get_or_insert_default().assign(self.consumer.buffer.opened());
        });
        self.driver().notify();
    }

    /// Returns the next partition that needs a reader, during a poll. None when the client has
    /// ended.
    pub fn poll_partition(&self, cx: &mut Context<'_>) -> Poll<Option<Result<TopicPartition>>> {
        let mut state = self.channel.lock();
        if state.is_closed {
            return Poll::Ready(None);
        }
        if let Some(error) = state.take_error() {
            return Poll::Ready(Some(Err(error)));
        }
        if let Some(partition) = state.readers.get_or_insert_default().start_reader() {
            return Poll::Ready(Some(Ok(partition)));
        }

        state.waker = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Returns the next batches for a partition's reader, during a poll. None when the partition
    /// was revoked.
    pub fn poll_fetched(
        &self,
        partition: &TopicPartition,
        cx: &mut Context<'_>,
        now: Instant,
    ) -> Poll<Option<Result<FetchedBatches>>> {
        // Register the waker first, so that a revocation right after the check below still wakes
        // the reader.
        let readable = self.poll_readable(cx, now);
        if self.channel.lock().reader_right(partition) != Some(ReaderPermission::Read) {
            return Poll::Ready(None);
        }

        ready!(readable);
        self.consumer.poll_batches(Some(partition), cx)
    }

    /// Returns what the reader of a partition may do now.
    pub fn reader_right(&self, partition: &TopicPartition) -> ReaderPermission {
        let state = self.channel.lock();
        if state.is_closed {
            return ReaderPermission::Nothing;
        }
        state.reader_right(partition).unwrap_or(ReaderPermission::Nothing)
    }

    /// Returns a future that completes when a reader of any partition is no longer allowed to read
    /// or commit, or is dropped.
    pub fn listen_to_reader_rights(&self) -> EventListener {
        self.channel.reader_rights.listen()
    }

    /// Ends the reader of a partition. If the partition is still assigned, its next reader starts
    /// at the last confirmed commit.
    pub fn end_reading(&self, partition: &TopicPartition, now: Instant) {
        self.consumer.buffer.rewind(partition, self.config.auto_commit);
        self.channel.lock().readers.get_or_insert_default().end_reader(partition, now);
        self.channel.reader_rights.notify(usize::MAX);
        self.driver().notify();
    }
}

/// A processor that owns the consumer.
impl GroupHandle {
    /// Returns the state that the processor shares with the driver.
    pub fn processor_watch(&self) -> &Arc<ProcessorWatch> {
        self.channel.processor.get_or_init(Arc::default)
    }

    /// Returns the processor's status, for a liveness or readiness probe.
    pub fn processor_status(&self, now: Instant) -> StatusReport {
        let watch = self.processor_watch();
        let report = watch.status(now);

        // A processor that is dropped before it has run cannot say so itself, but it closes its
        // consumer.
        if report.state == ProcessorState::Starting && self.channel.lock().is_closed {
            watch.end_run("the consumer is closed".to_owned(), now);
            return watch.status(now);
        }
        report
    }
}

/// Offsets.
impl GroupHandle {
    /// Commits offsets within default.api.timeout.ms. Commits take effect in the order of the
    /// calls. A commit that would overtake a [callback](Self::begin_callback) fails at once.
    pub fn commit(&self, scope: CommitScope, mode: CommitMode, now: Instant) -> PendingCommit {
        self.queue_commit(|state| self.offsets_of(scope, state), mode, now)
    }

    /// Like a synchronous [`commit`](Self::commit) of [`CommitScope::Records`], but each partition
    /// succeeds or fails on its own. In particular, a partition that the member does not own, now
    /// or when the request is sent, does not keep the others from being committed. The result is an
    /// error only if the whole commit has failed.
    pub fn commit_per_partition(
        &self,
        mut offsets: RecordOffsets,
        now: Instant,
    ) -> Pending<CommitErrors> {
        self.commits.submit(|slot| {
            let state = self.channel.lock();
            let mut call =
                self.new_commit(CommitSlot::PerPartition(slot), CommitMode::Sync, &state, now)?;
            let names_offsets = true;
            if let Err(error) = self.check_handling(names_offsets) {
                call.slot.fail(error);
                return None;
            }

            let foreign = offsets
                .extract_if(.., |partition, (_, origin)| !self.owns(partition, *origin, &state));
            let foreign = foreign.map(|(partition, _)| partition).collect();
            call.offsets = self.begin_commit_of(offsets);
            call.without_foreign(foreign)
        })
    }

    fn queue_commit(
        &self,
        offsets: impl FnOnce(&ChannelState) -> Result<OffsetsToCommit>,
        mode: CommitMode,
        now: Instant,
    ) -> PendingCommit {
        // The positions are read under the queue's lock, so that a later call never has older ones.
        self.commits.submit(|slot| {
            let state = self.channel.lock();
            let mut call = self.new_commit(CommitSlot::Single(slot), mode, &state, now)?;
            match offsets(&state) {
                Ok(offsets) => {
                    call.offsets = offsets;
                    Some(call)
                }
                Err(error) => {
                    call.slot.fail(error);
                    None
                }
            }
        })
    }

    /// Returns a call that has no offsets yet. Fails the slot and returns None if the commit would
    /// overtake a callback.
    fn new_commit(
        &self,
        mut slot: CommitSlot,
        mode: CommitMode,
        state: &ChannelState,
        now: Instant,
    ) -> Option<CommitCall> {
        let last_id = self.consumer.buffer.last_id();
        if let Err(error) = state.callbacks.check_commit(self.callback) {
            slot.fail(error);
            return None;
        }

        Some(CommitCall {
            offsets: OffsetsToCommit::new(),
            refused: CommitErrors::new(),
            last_id,
            is_subscribed: state.is_member || state.subscription.selection.is_some(),
            mode,
            called_at: now,
            deadline: now + self.config.consumer.api_timeout,
            slot,
        })
    }

    /// Refuses a commit that could skip the records of an aborted transaction, or a record whose
    /// handler is still running. `names_offsets` is true if the application has chosen the offsets
    /// itself, instead of committing what is handled.
    fn check_handling(&self, names_offsets: bool) -> Result<()> {
        let handling = self.consumer.buffer.handling();
        let is_refused =
            handling == Handling::Transaction || (handling == Handling::Processor && names_offsets);
        if is_refused {
            return Err(errors::wrong_handling("commit these offsets", handling));
        }
        Ok(())
    }

    fn offsets_of(&self, scope: CommitScope, state: &ChannelState) -> Result<OffsetsToCommit> {
        let buffer = &self.consumer.buffer;
        self.check_handling(matches!(scope, CommitScope::Offsets(_) | CommitScope::Records(_)))?;

        // Picks the position to commit, and notes that its commit has begun. `is_reader` is true if
        // the caller is the one that reads the partition: only then can the commit cover the last
        // poll.
        let begin_polled = |partition: &TopicPartition,
                            offsets: &mut PartitionOffsets,
                            is_reader: bool| {
            let position =
                if is_reader { offsets.committable_by_reader() } else { offsets.committable() }?;
            if state.released.contains(partition) {
                return None;
            }

            let topic_id = offsets.origin().topic_id;
            offsets.commit_sent(position, topic_id);
            Some(PartitionPosition { partition: partition.clone(), position, topic_id })
        };
        let has_old_reader = |partition: &TopicPartition| {
            state.reader_right(partition) == Some(ReaderPermission::Nothing)
        };

        let offsets: RecordOffsets = match scope {
            CommitScope::All => {
                if let Some(RebalanceEvent::Lost(lost)) = state.events.front()
                    && let Some(partition) = lost.first()
                {
                    return Err(errors::commit_not_owned(partition));
                }
                let is_reader = state.readers.is_none();
                let polled = buffer
                    .collect(|name, buffered| begin_polled(name, buffered.offsets(), is_reader));
                return Ok(to_commit(polled));
            }
            CommitScope::Partition(partition) if has_old_reader(&partition) => {
                return Err(errors::commit_not_owned(&partition));
            }
            CommitScope::Partition(partition) => {
                let is_reader = true;
                let polled = buffer.with_offsets(&partition, |offsets| {
                    begin_polled(&partition, offsets, is_reader)
                });
                return Ok(to_commit(Vec::from_iter(polled.flatten())));
            }
            CommitScope::Offsets(offsets) => offsets
                .into_iter()
                .map(|(partition, offset)| (partition, (offset, RecordOrigin::default())))
                .collect(),
            CommitScope::Records(offsets) => offsets,
        };

        match offsets.iter().find(|(partition, (_, origin))| !self.owns(partition, *origin, state))
        {
            Some((foreign, _)) => Err(errors::commit_not_owned(foreign)),
            None => Ok(self.begin_commit_of(offsets)),
        }
    }

    /// Whether the consumer may commit an offset with this origin. A plain offset of a partition
    /// that is not assigned passes here, and the `CommitManager` refuses it if the consumer has a
    /// subscription.
    fn owns(&self, partition: &TopicPartition, origin: RecordOrigin, state: &ChannelState) -> bool {
        let is_owned = self.consumer.buffer.with_offsets(partition, |offsets| offsets.owns(origin));
        // A record of an unassigned partition may be committed only by a consumer that has never
        // been a member. Otherwise another member may own that partition by now.
        let may_commit_unassigned = !origin.is_known() || !state.has_been_member;
        state.reader_right(partition) != Some(ReaderPermission::Nothing)
            && is_owned.unwrap_or(may_commit_unassigned)
    }

    /// Notes that these offsets are being committed, and adds their leader epochs and topic ids.
    fn begin_commit_of(&self, offsets: RecordOffsets) -> OffsetsToCommit {
        let buffer = &self.consumer.buffer;
        let mut to_commit = OffsetsToCommit::new();

        for (partition, (mut offset, origin)) in offsets {
            // Without an epoch, the next member cannot notice a truncated log (behaviour field_32).
            offset.leader_epoch =
                offset.leader_epoch.or_else(|| buffer.epoch_before(&partition, offset.offset));

            let topic_id = buffer.with_offsets(&partition, |offsets| {
                let topic_id = offsets.topic_id_of(offset.offset, origin);
                offsets.commit_sent(offset.position(), topic_id);
                topic_id
            });
            let topic_id = topic_id.unwrap_or(origin.topic_id);
            to_commit.insert(partition, OffsetToCommit { offset, topic_id });
        }

        to_commit
    }

    /// Asks the coordinator for the committed offsets of these partitions, within
    /// default.api.timeout.ms.
    pub fn committed(
        &self,
        partitions: BTreeSet<TopicPartition>,
        now: Instant,
    ) -> PendingCommitted {
        let deadline = now + self.config.consumer.api_timeout;
        self.lookups.submit(|slot| Some(CommittedCall { partitions, deadline, slot }))
    }

    /// Sets how records become handled. The type that takes the consumer over calls this once,
    /// before its first poll.
    pub fn convert(&self, handling: Handling) {
        let buffer = &self.consumer.buffer;
        // The first offset that a processor stores would also cover the records that were polled
        // before but not handled, so rewind and deliver them to the processor. A `TransactSession`
        // rewinds before each poll anyway.
        if handling == Handling::Processor {
            for PartitionPosition { partition, .. } in
                buffer.positions(PartitionOffsets::uncommitted)
            {
                // As with auto-commit, the handled records are not redelivered.
                let has_auto_commit = true;
                buffer.rewind(&partition, has_auto_commit);
                self.driver().notify();
            }
        }
        buffer.convert(handling);
    }

    /// Checks whether the application may [store](Self::store_record) records itself.
    ///
    /// # Errors
    /// The consumer's `Handling` mode does not allow it.
    pub fn check_store(&self) -> Result<()> {
        match self.consumer.buffer.handling() {
            Handling::Store | Handling::Librdkafka { .. } => Ok(()),
            handling => Err(errors::wrong_handling("store offsets", handling)),
        }
    }

    /// Marks all records before this offset as handled. `origin` is the origin of the last such
    /// record. A record of a deleted topic is ignored.
    ///
    /// Returns false and does nothing if the partition is not assigned, or was revoked since the
    /// record's poll.
    pub fn store_record(
        &self,
        partition: &TopicPartition,
        offset: &OffsetAndMetadata,
        origin: RecordOrigin,
    ) -> bool {
        let store = |offsets: &mut PartitionOffsets| {
            offsets.stored(offset.position(), &offset.metadata, origin);
            offsets.owns(origin)
        };
        self.consumer.buffer.with_offsets(partition, store) == Some(true)
    }

    /// Returns the offset to commit with [`Handling::Librdkafka`].
    pub fn stored_offset(
        &self,
        partition: &TopicPartition,
        occasion: CommitTrigger,
    ) -> Option<(OffsetAndMetadata, RecordOrigin)> {
        self.consumer.buffer.with_offsets(partition, |offsets| {
            let (stored, metadata) = offsets.stored_offset(occasion)?;
            let offset = OffsetAndMetadata {
                metadata: metadata.to_owned(),
                ..OffsetAndMetadata::of_position(stored)
            };
            Some((offset, offsets.origin()))
        })?
    }

    /// Whether an offset is neither from an earlier assignment nor from a deleted topic.
    pub fn is_current(&self, partition: &TopicPartition, origin: RecordOrigin) -> bool {
        let is_current = |offsets: &mut PartitionOffsets| {
            offsets.owns(origin) && offsets.is_of_topic(origin.topic_id)
        };
        self.consumer.buffer.with_offsets(partition, is_current).unwrap_or(!origin.is_known())
    }

    /// Whether the member has lost its partitions, and the callback for that has not returned yet.
    pub fn has_lost_partitions(&self) -> bool {
        matches!(self.channel.lock().events.front(), Some(RebalanceEvent::Lost(_)))
    }
}

/// Transactions.
impl GroupHandle {
    /// Whether a start must be committed (behaviour transactions_80) or an offset renewed
    /// (behaviour transactions_82), and no rebalance is in the way.
    pub(super) fn has_start_to_commit(&self) -> bool {
        let state = self.channel.lock();
        let is_subscribed = state.is_member || state.subscription.selection.is_some();
        let may_commit = state.events.is_empty()
            && (!is_subscribed || state.member.has_generation())
            && state.callbacks.check_commit(self.callback).is_ok();
        if !may_commit {
            return false;
        }

        !self.unsaved_starts().is_empty() || !self.offsets_to_renew(&state).is_empty()
    }

    /// Returns the start offsets that a transaction must commit. Recreated topics are skipped,
    /// because their commit would fail.
    fn unsaved_starts(&self) -> Vec<PartitionPosition> {
        let depends_on_time = self.config.consumer.reset_depends_on_time();
        let mut starts =
            self.consumer.buffer.positions(|offsets| offsets.unsaved_start(depends_on_time));
        starts.retain(|PartitionPosition { partition, topic_id: id, .. }| {
            let current = self.consumer.metadata().view().cluster.topic_id(&partition.topic);
            id.is_zero() || current.is_none_or(|current| current.is_zero() || current == *id)
        });
        starts
    }

    /// Returns the unchanged offsets to commit again. Deleted and recreated topics are skipped,
    /// because their commit would fail.
    fn offsets_to_renew(&self, state: &ChannelState) -> Vec<PartitionPosition> {
        if !state.is_renewal_due {
            return Vec::new();
        }

        let mut offsets = self.consumer.buffer.collect(|partition, buffered| {
            // Renew only partitions that are being fetched. For the others, we would not notice in
            // time that their topic was recreated, and older brokers would apply the old offset to
            // the new topic.
            let position = buffered.offsets().renewable()?;
            if !buffered.is_fetched() {
                return None;
            }
            let topic_id = buffered.offsets().origin().topic_id;
            Some(PartitionPosition { partition: partition.clone(), position, topic_id })
        });

        offsets.retain(|PartitionPosition { partition, topic_id: id, .. }| {
            let view = self.consumer.metadata().view();
            view.cluster
                .topic(&partition.topic)
                .is_some_and(|topic| id.is_zero() || topic.id == *id)
        });
        offsets
    }

    /// Returns the positions that have moved since the last commit, the unsaved starts and the
    /// offsets to renew, with the membership.
    ///
    /// # Errors
    /// The consumer uses auto-commit or partition readers, another member may have received the
    /// same records, or the offsets would overtake a [callback](Self::begin_callback). The
    /// transaction must be aborted.
    pub fn transaction_offsets(&self) -> Result<TransactionOffsets, TransactionFailure> {
        if self.config.auto_commit {
            return Err(TransactionFailure::permanent(
                "offsets in a transaction need `enable.auto.commit=false`",
            ));
        }

        let mut state = self.channel.lock();
        let buffer = Arc::clone(&self.consumer.buffer);
        // The positions include the last poll of each reader, and other tasks may still work on
        // those records.
        if state.readers.is_some() {
            return Err(TransactionFailure::permanent(
                "a transaction cannot take the offsets of partition readers, because other \
                 readers may not have handled their records",
            ));
        }

        if let Err(error) = state.callbacks.check_commit(self.callback) {
            return Err(TransactionFailure::temporary(format!(
                "it cannot take the consumer's offsets before a poll has returned the result of \
                 the rebalance listener: {error}"
            )));
        }

        let owned_since = buffer.last_id();
        let mut positions = buffer.positions(PartitionOffsets::uncommitted);
        positions.extend(self.unsaved_starts());
        let is_subscribed = state.is_member || state.subscription.selection.is_some();
        let may_commit = !is_subscribed || state.member.has_generation();
        if may_commit {
            // Each renewal is attempted in one transaction only, so an offset that the coordinator
            // rejects cannot block the other partitions.
            positions.extend(self.offsets_to_renew(&state));
            state.is_renewal_due = false;
        }

        positions.sort_by(|a, b| a.partition.cmp(&b.partition));

        // Fail if a partition with uncommitted records was lost, or if the member has no
        // generation. The coordinator cannot fence offsets without a generation: it accepts them
        // from any consumer.
        if let Some(lost) = buffer.take_loss() {
            return Err(partition_lost(lost));
        }
        if !may_commit && let Some(unowned) = positions.first() {
            return Err(partition_lost(unowned.partition.clone()));
        }

        let member = if is_subscribed { state.member.clone() } else { GroupMetadata::default() };
        let offsets = positions.into_iter().map(|next| ConsumedOffset {
            partition: next.partition,
            topic_id: next.topic_id,
            offset: next.position.offset,
            leader_epoch: next.position.offset_epoch,
            metadata: String::new(),
        });

        let driver = Arc::clone(self.consumer.client().signal());
        let on_commit = move |offsets: &[ConsumedOffset]| {
            for consumed in offsets {
                let position =
                    FetchPosition { offset: consumed.offset, offset_epoch: consumed.leader_epoch };
                let has_sought = buffer.confirm_transaction(
                    &consumed.partition,
                    position,
                    consumed.topic_id,
                    owned_since,
                );
                if has_sought {
                    driver.notify();
                }
            }
        };

        let offsets = TransactionOffsets {
            group_id: Arc::clone(&state.member.group_id),
            generation: member.generation,
            member_id: member.member_id,
            instance_id: member.instance_id,
            offsets: offsets.collect(),
            on_commit: Box::new(on_commit),
            consumer_metadata: Some(self.consumer.metadata().clone()),
        };
        match offsets.recreation_failure() {
            Some(failure) => Err(failure),
            None => Ok(offsets),
        }
    }

    /// Moves all partitions back to their last commit, or to where the consumer has started them.
    /// This needs no request.
    ///
    /// # Errors
    /// A processor or a [`TransactLoop`](super::TransactLoop) owns the consumer. After a rewind, an
    /// open transaction would commit its results without their offsets.
    pub fn rewind(&self) -> Result<()> {
        if let handling @ (Handling::Transaction | Handling::Processor) =
            self.consumer.buffer.handling()
        {
            return Err(errors::wrong_handling("rewind", handling));
        }
        self.rewind_uncommitted();
        Ok(())
    }

    /// Moves the partitions with uncommitted records back. Returns an error if that has discarded a
    /// seek that was part of the aborted transaction.
    pub(super) fn rewind_uncommitted(&self) -> Option<Error> {
        let mut discarded_seek = None;
        let buffer = &self.consumer.buffer;
        for PartitionPosition { partition, .. } in buffer.positions(PartitionOffsets::uncommitted) {
            if buffer.rewind(&partition, self.config.auto_commit).is_some() {
                discarded_seek = Some(errors::seek_aborted(&partition));
            }
            self.driver().notify();
        }

        // After the rewind, earlier losses must not fail the next transaction.
        buffer.take_loss();
        discarded_seek
    }
}

/// The failure of a transaction with records of a partition that another member may own by now.
fn partition_lost(lost: TopicPartition) -> TransactionFailure {
    let text = format!(
        "the offset commit failed, because the consumer has lost {lost}; if its work takes longer \
         than `max.poll.interval.ms`, raise that, or lower `max.poll.records`"
    );
    TransactionFailure { partition: Some(lost), ..TransactionFailure::temporary(text) }
}
