//! [`GroupChannel`]: the state that the application and the driver of a member share.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use super::callback_state::CallbackState;
use super::{GroupMetadata, TopicSelection};
use crate::cluster::TopicPartition;
use crate::consumer::errors;
use crate::consumer::processing::ProcessorWatch;
use crate::consumer::{FetchBuffer, FetchedBatches};
use crate::error::{Error, Result};
use crate::sync::{AtomicU64, Event, Mutex, MutexGuard, OnceLock, Ordering};
use crate::time::Instant;

/// The maximum number of errors that wait for polls.
const ERRORS_MAX: usize = 100;

/// A change of this member's partitions. The application runs its callback, and then calls
/// [`GroupHandle::complete_rebalance_event`](super::GroupHandle::complete_rebalance_event).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RebalanceEvent {
    /// The partitions are revoked, and move to other members when the callback has ended. Commits
    /// still work.
    Revoked(Vec<TopicPartition>),
    /// The partitions may already belong to other members. Commits fail.
    Lost(Vec<TopicPartition>),
    /// The partitions were added to this member. Every rebalance ends with this event, even if
    /// there are no new partitions.
    Assigned(Vec<TopicPartition>),
}

/// What a poll of a member returns.
#[derive(Debug)]
pub enum GroupEvent {
    /// Records, or the error that ended the reading of a partition.
    Fetched(Result<FetchedBatches>),
    /// The application must run a callback for a rebalance.
    Rebalance(RebalanceEvent),
    /// An error of the membership, of a subscribed topic, or of auto-commit.
    Failed(Error),
}

/// Whether a member leaves its group when it is closed (KIP-1092).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum GroupMembershipOperation {
    /// A static member remains in the group, and any other member leaves it.
    #[default]
    Default,
    /// The member leaves, and the other members get its partitions at once.
    LeaveGroup,
    /// The member keeps its partitions until its session times out.
    RemainInGroup,
}

/// The state of a stream's poll. The stream is not told when the application stops waiting for it,
/// so the driver wakes it regularly to find out whether the application is still polling.
#[derive(Debug)]
pub(super) enum StreamPoll {
    Waiting(Waker),
    /// The application has not polled the stream since this time.
    Woken(Instant),
}

/// The application's polls.
#[derive(Debug, Default)]
pub(super) struct PollActivity {
    /// The number of polls that are currently waiting.
    pub(super) running: usize,
    pub(super) ended_at: Instant,
    /// The running poll, if it belongs to a stream.
    pub(super) stream: Option<StreamPoll>,
    /// Whether a poll has begun since the last subscription or the end of the last membership.
    pub(super) has_begun: bool,
    /// Whether the next poll must wake the driver.
    pub(super) wakes_driver: bool,
    /// Whether the member has left because of max.poll.interval.ms.
    pub(super) is_overdue: bool,
}

impl PollActivity {
    fn idle_since(&self) -> Option<Instant> {
        match self.stream {
            Some(StreamPoll::Woken(at)) => Some(at),
            _ if self.running > 0 => None,
            _ => Some(self.ended_at),
        }
    }
}

/// The application's subscription.
#[derive(Debug, Default)]
pub(super) struct WantedSubscription {
    pub(super) selection: Option<TopicSelection>,
    /// Grows with each change of `selection`.
    pub(super) version: u64,
    /// Whether the driver has not seen `selection` yet.
    pub(super) is_new: bool,
    /// Whether the member must release its partitions and leave before it follows `selection`.
    ///
    /// The driver sees only the latest selection. Without this, `unsubscribe` and `subscribe` in
    /// quick succession would cancel out, and a program that wants to return to its last commit
    /// would instead skip the record on which it failed.
    pub(super) must_leave: bool,
    pub(super) on_leave: GroupMembershipOperation,
}

/// The content of a [`GroupChannel`].
#[derive(Debug, Default)]
pub(super) struct ChannelState {
    pub(super) subscription: WantedSubscription,
    pub(super) polls: PollActivity,
    pub(super) callbacks: CallbackState,
    /// Whether the close has begun, or the driver has ended.
    pub(super) is_closed: bool,
    /// The deadline of the first close.
    pub(super) close_at: Option<Instant>,
    /// Whether the close leaves the group at once, because the application has made its last
    /// commits itself.
    pub(super) skips_last_commit: bool,
    /// None while one reader reads all partitions.
    pub(super) readers: Option<PartitionReaders>,
    /// Whether the consumer is, or tries to become, a member.
    pub(super) is_member: bool,
    /// Whether the consumer has ever been a member. Other members may then own the partitions that
    /// it does not have.
    pub(super) has_been_member: bool,
    /// Whether the next transaction must commit the unchanged offsets too.
    pub(super) is_renewal_due: bool,
    pub(super) member: GroupMetadata,
    /// Events for the application, in order. The rebalance continues when the application has
    /// completed them.
    pub(super) events: VecDeque<RebalanceEvent>,
    /// Whether the callback of the last completed event has returned an error.
    pub(super) has_callback_failed: bool,
    /// Partitions whose `revoked` callback has returned, until they are removed. Later commits
    /// leave them out.
    pub(super) released: BTreeSet<TopicPartition>,
    errors: VecDeque<Error>,
    pub(super) waker: Option<Waker>,
    /// The readers that wait in [`GroupChannel::poll_readable`].
    held_readers: Vec<Waker>,
}

impl ChannelState {
    /// Takes the next error, so that it is returned once. A fenced member gets its error from every
    /// poll.
    pub(super) fn take_error(&mut self) -> Option<Error> {
        self.errors.pop_front_if(|error| !error.is_fatal()).or_else(|| self.errors.front().cloned())
    }

    /// Drops the errors that concern the topics of an earlier subscription.
    pub(super) fn forget_refused_topics(&mut self) {
        self.errors.retain(|error| !errors::is_refusal_of_subscription(error));
    }

    /// Whether the member has left its group, and no new subscription is waiting for the driver.
    pub(super) fn is_outside(&self) -> bool {
        !self.is_member && !self.subscription.is_new
    }

    pub(super) fn reader_right(&self, partition: &TopicPartition) -> Option<ReaderPermission> {
        self.readers.as_ref()?.right(partition)
    }
}

/// The state that the application and the driver of a member share. Lock order: this lock first,
/// then that of the [`FetchBuffer`].
#[derive(Debug)]
pub(super) struct GroupChannel {
    state: Mutex<ChannelState>,
    buffer: Arc<FetchBuffer>,
    /// The time at which the application's permission to read records expires, because the session
    /// may have ended by then. The driver extends it in every turn, so it expires when the process
    /// is frozen.
    readable_until: AtomicU64,
    /// Notified when a partition reader is no longer allowed to read or to commit.
    pub(super) reader_rights: Event,
    /// Set if a processor owns the consumer.
    pub(super) processor: OnceLock<Arc<ProcessorWatch>>,
}

impl GroupChannel {
    pub(super) fn new(buffer: &Arc<FetchBuffer>, member: GroupMetadata) -> Self {
        Self {
            state: Mutex::new(ChannelState { member, ..Default::default() }),
            buffer: Arc::clone(buffer),
            readable_until: AtomicU64::new(Instant::FAR_FUTURE.as_nanos()),
            reader_rights: Event::new(),
            processor: OnceLock::new(),
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, ChannelState> {
        self.state.lock()
    }

    /// Changes the state, and wakes the application.
    pub(super) fn update<T>(&self, update: impl FnOnce(&mut ChannelState) -> T) -> T {
        let mut state = self.lock();
        let result = update(&mut state);
        let waker = state.waker.take();
        drop(state);

        waker.into_iter().for_each(Waker::wake);
        result
    }

    /// Ends the application's polls.
    pub(super) fn close(&self) {
        self.update(|state| {
            state.is_closed = true;
            state.callbacks.close();
        });
        self.wake_held_readers();
        self.reader_rights.notify(usize::MAX);
    }

    /// Waits while the session may have ended. A revocation also wakes the task.
    #[inline]
    pub(super) fn poll_readable(&self, cx: &Context<'_>, now: Instant) -> Poll<()> {
        if self.is_readable(now) {
            return Poll::Ready(());
        }

        let mut state = self.lock();
        if state.is_closed || self.is_readable(now) {
            return Poll::Ready(());
        }

        if !state.held_readers.iter().any(|held| held.will_wake(cx.waker())) {
            state.held_readers.push(cx.waker().clone());
        }
        Poll::Pending
    }

    #[inline]
    pub(super) fn is_readable(&self, now: Instant) -> bool {
        now.as_nanos() < self.readable_until.load(Ordering::Relaxed)
    }

    fn wake_held_readers(&self) {
        let held = std::mem::take(&mut self.lock().held_readers);
        held.into_iter().for_each(Waker::wake);
    }

    /// Hides the fetched records of topics that the application no longer subscribes to.
    pub(super) fn hide_unsubscribed(&self) {
        let state = self.lock();
        let selection = state.subscription.selection.clone();
        let version = state.subscription.version;
        drop(state);

        let is_any_resubscribed = self.buffer.select(version, |topic| {
            selection.as_ref().is_some_and(|selection| selection.may_contain(topic))
        });
        if is_any_resubscribed {
            // A topic was removed from the subscription and added again while the member still has
            // its hidden partitions. Treat that like `unsubscribe` followed by `subscribe`: the
            // member leaves, and the records of the last poll do not count as handled.
            self.buffer.take_back_last_poll();
            self.lock().subscription.must_leave = true;
        }
    }
}

/// The driver's side.
impl GroupChannel {
    /// Takes the application's new subscription. Returns `None` if it has not changed since the
    /// last call, and `Some(None)` if the application has unsubscribed.
    pub(super) fn take_selection(&self) -> Option<Option<TopicSelection>> {
        if !self.lock().subscription.is_new {
            return None;
        }
        self.update(|state| {
            state.subscription.is_new = false;
            Some(state.subscription.selection.clone())
        })
    }

    /// Begins a membership if the application has polled since the last one ended, and has received
    /// all errors. Returns whether it began. If not, the application's next poll wakes the driver.
    pub(super) fn begin_membership(&self) -> bool {
        let mut state = self.lock();
        let has_polled = state.callbacks.running_since().is_none()
            && (state.polls.has_begun || state.polls.idle_since().is_none());

        state.is_member = has_polled && state.errors.is_empty() && !state.subscription.is_new;
        state.has_been_member |= state.is_member;
        state.subscription.must_leave = false;
        state.polls.wakes_driver |= !state.is_member;
        state.is_member
    }

    pub(super) fn end_membership(&self) {
        self.update(|state| {
            state.is_member = false;
            state.polls.has_begun = false;
        });
    }

    /// Lets the application take records until this time.
    pub(super) fn allow_reading(&self, until: Instant, now: Instant) {
        self.readable_until.store(until.as_nanos(), Ordering::Relaxed);
        if now < until {
            self.wake_held_readers();
        }
    }

    /// Shows the member's identity to the application.
    pub(super) fn publish(&self, member: &GroupMetadata) {
        let mut state = self.lock();
        if state.member != *member {
            state.member = member.clone();
        }
    }

    /// Returns when the last poll ended, or the running callback began. None while a poll waits.
    /// The duration of a callback counts against max.poll.interval.ms, even if it runs inside a
    /// poll.
    ///
    /// A processor always has a poll that waits, even while a handler blocks its thread. So for a
    /// processor, this is when its task last ran.
    pub(super) fn idle_since(&self) -> Option<Instant> {
        if let Some(ran_at) = self.processor.get().and_then(|watch| watch.ran_at()) {
            return Some(ran_at);
        }
        let state = self.lock();
        state.callbacks.running_since().or(state.polls.idle_since())
    }

    /// Wakes a waiting stream. The application counts as idle until it polls the stream.
    pub(super) fn wake_stream(&self, now: Instant) {
        let mut state = self.lock();
        let Some(StreamPoll::Waiting(waker)) = &state.polls.stream else { return };
        let waker = waker.clone();
        state.polls.stream = Some(StreamPoll::Woken(now));
        drop(state);

        waker.wake();
    }

    /// Whether the application may have unhandled records of these partitions. If so, its next poll
    /// wakes the driver.
    pub(super) fn is_being_handled(&self, partitions: &BTreeSet<TopicPartition>) -> bool {
        let mut state = self.lock();
        if let Some(readers) = &state.readers {
            return partitions
                .iter()
                .any(|partition| readers.right(partition) == Some(ReaderPermission::Commit));
        }

        let is_being_handled = self.buffer.is_being_handled(partitions);
        state.polls.wakes_driver |= is_being_handled;
        is_being_handled
    }

    pub(super) fn has_events(&self) -> bool {
        !self.lock().events.is_empty()
    }

    /// Queues an event for the application. With one reader per partition, there are no events.
    pub(super) fn push_event(&self, event: RebalanceEvent, member: &GroupMetadata) {
        self.publish(member);
        self.update(|state| {
            state.has_callback_failed = false;
            if state.readers.is_none() {
                state.events.push_back(event);
            }
        });
    }

    /// Starts reading partitions whose `assigned` callback has returned.
    pub(super) fn open(&self, partitions: BTreeSet<TopicPartition>) {
        // The subscription may have changed while the coordinator made this assignment, so hide the
        // topics that it no longer includes.
        self.hide_unsubscribed();
        self.buffer.open(&partitions);
        self.update(|state| {
            if let Some(readers) = &mut state.readers {
                readers.assign(partitions);
            }
        });
    }

    /// Stops delivering records of these partitions. Their offsets can still be committed.
    pub(super) fn revoke(&self, partitions: &BTreeSet<TopicPartition>) {
        self.buffer.revoke(partitions);
        if let Some(readers) = &mut self.lock().readers {
            readers.revoke(partitions, ReaderPermission::Commit);
        }

        self.wake_held_readers();
        self.reader_rights.notify(usize::MAX);
    }

    /// Forgets these partitions with their positions, because another member may commit later
    /// offsets before they are assigned again (behaviour field_31).
    pub(super) fn remove(&self, partitions: &BTreeSet<TopicPartition>) {
        self.buffer.remove(partitions);
        self.lock().released.clear();
        if let Some(readers) = &mut self.lock().readers {
            readers.revoke(partitions, ReaderPermission::Nothing);
        }

        self.reader_rights.notify(usize::MAX);
    }

    /// Replaces dropped readers whose backoff is over. Returns the time at which the next backoff
    /// ends.
    pub(super) fn replace_readers(&self, now: Instant) -> Instant {
        let mut state = self.lock();
        let Some(readers) = &mut state.readers else { return Instant::FAR_FUTURE };
        let is_due = readers.end_backoffs(now);
        let next_at = readers.next_timeout();
        let waker = state.waker.take_if(|_| is_due);
        drop(state);

        waker.into_iter().for_each(Waker::wake);
        next_at
    }

    /// Queues an error for the next poll to return.
    pub(super) fn fail(&self, error: Error) {
        self.update(|state| {
            state.errors.truncate(ERRORS_MAX - 1);
            state.errors.push_back(error);
        });
    }
}

/// The first pause before a dropped reader is replaced. The error that ended the reader may occur
/// again at once.
const BACKOFF_MIN: Duration = Duration::from_millis(100);
/// The longest such pause.
const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// What a reader may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReaderPermission {
    /// It reads and commits.
    Read,
    /// The partition is revoked, and the rebalance waits for the reader.
    Commit,
    /// The partition was given up. If it is assigned again, it gets another reader.
    Nothing,
}

/// Makes sure that each partition has one reader.
#[derive(Debug, Default)]
pub(super) struct PartitionReaders {
    /// The partitions to read, with the pause before a dropped reader is replaced.
    assigned: BTreeMap<TopicPartition, Duration>,
    /// Partitions that need a reader.
    waiting: BTreeSet<TopicPartition>,
    /// Partitions that need a reader from the given time on.
    delayed: BTreeSet<(Instant, TopicPartition)>,
    readers: BTreeMap<TopicPartition, ReaderPermission>,
}

impl PartitionReaders {
    pub(super) fn assign(&mut self, partitions: impl IntoIterator<Item = TopicPartition>) {
        for partition in partitions {
            let is_new = self.assigned.insert(partition.clone(), BACKOFF_MIN).is_none();
            if is_new && !self.readers.contains_key(&partition) {
                self.waiting.insert(partition);
            }
        }
    }

    /// Ends the reading of partitions. Afterwards, their readers may do no more than `right`
    /// allows.
    pub(super) fn revoke(
        &mut self,
        partitions: &BTreeSet<TopicPartition>,
        right: ReaderPermission,
    ) {
        self.delayed.retain(|(_, partition)| !partitions.contains(partition));
        for partition in partitions {
            self.assigned.remove(partition);
            self.waiting.remove(partition);
            if let Some(reader) = self.readers.get_mut(partition)
                && *reader != ReaderPermission::Nothing
            {
                *reader = right;
            }
        }
    }

    pub(super) fn has_readers(&self) -> bool {
        !self.readers.is_empty()
    }

    /// Returns what the reader of a partition may do. None if the partition has no reader.
    pub(super) fn right(&self, partition: &TopicPartition) -> Option<ReaderPermission> {
        self.readers.get(partition).copied()
    }

    /// Returns the partition for a new reader.
    pub(super) fn start_reader(&mut self) -> Option<TopicPartition> {
        let partition = self.waiting.pop_first()?;
        self.readers.insert(partition.clone(), ReaderPermission::Read);
        Some(partition)
    }

    /// Notes that a reader was dropped. If its partition is assigned, it needs another one.
    pub(super) fn end_reader(&mut self, partition: &TopicPartition, now: Instant) {
        self.readers.remove(partition);
        if let Some(backoff) = self.assigned.get_mut(partition) {
            self.delayed.insert((now + *backoff, partition.clone()));
            *backoff = (*backoff * 2).min(BACKOFF_MAX);
        }
    }

    /// Ends the pauses that are over. Returns whether there were any.
    pub(super) fn end_backoffs(&mut self, now: Instant) -> bool {
        let is_due = self.next_timeout() <= now;
        while self.next_timeout() <= now
            && let Some((_, partition)) = self.delayed.pop_first()
        {
            self.waiting.insert(partition);
        }
        is_due
    }

    pub(super) fn next_timeout(&self) -> Instant {
        self.delayed.first().map_or(Instant::FAR_FUTURE, |(at, _)| *at)
    }
}
