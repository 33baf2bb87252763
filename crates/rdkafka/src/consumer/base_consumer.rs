//! The consumer whose polls block.
//!
//! [`ConsumerContext`] and the trait in `calls.rs` are part of this module, because rdkafka's
//! signatures make all three name each other.

pub(super) mod calls;

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use milena::consumer::GroupMembershipOperation;
use milena::{GroupConsumer, TopicPartition};
use milena_core::consumer::group::{GroupEvent, RebalanceEvent, RecordOffsets};
use milena_core::metadata::check_topic_name;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;

use self::calls::{CommitMode, Consumer, RebalanceProtocol};
use super::assignment::Assignment;
use super::commits::FailedPartitions;
use super::member::ConsumerCore;
use super::queues::{FetchQueue, ReadStop};
use crate::background::{CLOSE_TIMEOUT, ExitDelay};
use crate::client::{Client, ClientEvent};
use crate::config::{FromClientConfig, FromClientConfigAndContext, RDKafkaLogLevel};
use crate::enums::{RDKafkaRespErr, RDKafkaType};
use crate::error::{KafkaError, KafkaResult, RDKafkaError, RDKafkaErrorCode};
use crate::message::BorrowedMessage;
use crate::notifier::Notifier;
use crate::util::Timeout;
use crate::{ClientConfig, ClientContext, Offset, TopicPartitionList};

/// How long a drop blocks a thread of tokio. The close then continues in the background.
const ASYNC_DROP_TIMEOUT: Duration = Duration::from_millis(5);

/// A consumer whose callbacks run in [`poll`](Self::poll).
///
/// Dropping it revokes its partitions, commits, and leaves the group. The drop waits for at most
/// 5 s, and in tokio for 5 ms.
pub struct BaseConsumer<C: ConsumerContext = DefaultConsumerContext> {
    pub(super) client: Client<C>,
    pub(super) core: Arc<ConsumerCore>,
    /// None when the close has begun.
    consumer: Mutex<Option<GroupConsumer>>,
    closing: OnceLock<JoinHandle<()>>,
    /// Held by the poll that runs callbacks. Other polls only try this lock, and never wait for it.
    callbacks: Mutex<()>,
    pub(super) is_assignment_lost: AtomicBool,
    /// Whether the last callback has assigned an empty list to a member with the eager protocol.
    /// librdkafka revokes even an empty assignment, so programs can rely on assignments and
    /// revocations alternating. Milena's consumer has an empty revocation before each join, and the
    /// program sees it only if this flag is set.
    owes_empty_revocation: AtomicBool,
    /// Whether a rebalance callback has begun. Before its first join, a member of librdkafka does
    /// not know the protocol of its group.
    has_joined: AtomicBool,
    /// A revocation whose callback has run. As with librdkafka, the group waits until the program
    /// has unassigned its partitions, which it may do later, after it has finished and committed
    /// their records.
    open_revocation: Mutex<Option<RebalanceEvent>>,
}

impl<C: ConsumerContext> std::fmt::Debug for BaseConsumer<C> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let group_id = self.client.native.config.given("group.id");
        f.debug_struct("BaseConsumer")
            .field("native_ptr", &self.client.native_ptr())
            .field("group_id", &group_id)
            .finish_non_exhaustive()
    }
}

impl FromClientConfig for BaseConsumer {
    fn from_config(config: &ClientConfig) -> KafkaResult<Self> {
        config.create_with_context(DefaultConsumerContext)
    }
}

impl<C: ConsumerContext> FromClientConfigAndContext<C> for BaseConsumer<C> {
    fn from_config_and_context(config: &ClientConfig, context: C) -> KafkaResult<Self> {
        let properties = config.create_native_config()?;
        let client = Client::new(config, properties, RDKafkaType::RD_KAFKA_CONSUMER, context)?;

        let cluster = client.native.cluster.clone();
        let consumer =
            client.native.config.start_consumer(cluster).map_err(KafkaError::creation)?;
        let core = ConsumerCore::start(&consumer, &client.native);

        Ok(Self {
            client,
            core,
            consumer: Mutex::new(Some(consumer)),
            closing: OnceLock::new(),
            callbacks: Mutex::new(()),
            is_assignment_lost: AtomicBool::new(false),
            owes_empty_revocation: AtomicBool::new(false),
            has_joined: AtomicBool::new(false),
            open_revocation: Mutex::new(None),
        })
    }
}

impl<C: ConsumerContext> BaseConsumer<C> {
    /// Runs the callbacks that are due, and returns the next record or error. None after the
    /// timeout.
    pub fn poll<T: Into<Timeout>>(&self, timeout: T) -> Option<KafkaResult<BorrowedMessage<'_>>> {
        self.wait_for_next(&self.core.main_queue, timeout.into())
    }

    /// Iterates over the records and errors. Blocks, and never ends.
    pub fn iter(&self) -> Iter<'_, C> {
        Iter(self)
    }

    /// Gives a partition its own queue, for as long as the consumer exists. The queue also serves
    /// later assignments of the partition. If it is dropped, its unread records wait for the next
    /// call of this method.
    ///
    /// Callbacks still run only in the polls of the consumer, so a member must poll that too. If a
    /// rebalance waits for it, a poll of a partition queue reports `PollExceeded` to the context.
    /// Returns None if the partition is negative.
    pub fn split_partition_queue(
        self: &Arc<Self>,
        topic: &str,
        partition: i32,
    ) -> Option<PartitionQueue<C>> {
        if self.client.is_forked() || partition < 0 {
            return None;
        }

        let name = TopicPartition::new(topic, partition);
        let queue = self.core.assignment.lock().split(&name);
        Some(PartitionQueue { consumer: Arc::clone(self), name, queue })
    }

    /// Sets a function that is called when a poll may have work. It runs on any thread, and must
    /// not call the consumer.
    pub fn set_nonempty_callback<F: Fn() + Send + Sync + 'static>(&mut self, callback: F) {
        self.polls().set_callback(callback);
        let waker = Arc::clone(&self.core.events.notifier).into();
        self.core.group().consumer().watch_main_queue(waker);
        self.polls().notify();
    }

    /// Revokes the partitions, and starts to close the consumer.
    pub fn close_queue(&self) -> KafkaResult<()> {
        if self.client.is_forked() {
            return Err(KafkaError::Global(RDKafkaErrorCode::Fatal));
        }
        let Some(consumer) = self.consumer.lock().take() else { return Ok(()) };

        let mut assignment = self.core.assignment();
        // Pause first. Other threads may still be reading their partition queues, and a commit in
        // the rebalance callback would not include the records that they get afterwards.
        for name in assignment.partitions() {
            self.core.group().consumer().pause(name);
        }

        let has_partitions = self.core.group().is_member() && assignment.count() > 0;
        let must_revoke = has_partitions || self.owes_empty_revocation.load(Ordering::Relaxed);
        // Do not run the callback during a panic, because a second panic would abort the process.
        if must_revoke && !std::thread::panicking() {
            self.context().rebalance(
                self,
                RDKafkaRespErr::RD_KAFKA_RESP_ERR__REVOKE_PARTITIONS,
                &mut assignment,
            );
        }
        _ = self.core.change_assignment(|_| true, &TopicPartitionList::new());

        // A static member that closes before a poll has completed its `unsubscribe` remains in the
        // group, as in librdkafka. Many programs end like that, and restart without a rebalance.
        //
        // That needs partitions, because only their revocation makes the member wait for a poll. A
        // member without any is already leaving, and must do so even if this close is faster.
        let operation = if has_partitions {
            GroupMembershipOperation::Default
        } else {
            self.core.leave_operation()
        };
        self.close_in_background(consumer, operation);
        Ok(())
    }

    /// Starts the task that waits for the commits, and then leaves the group.
    fn close_in_background(&self, consumer: GroupConsumer, operation: GroupMembershipOperation) {
        let must_delay_exit = self.core.group().is_member() || self.core.pending_commits() > 0;
        let core = Arc::clone(&self.core);
        let exit_delay = must_delay_exit.then(ExitDelay::new);
        let close_at = Instant::now() + CLOSE_TIMEOUT;

        _ = self.closing.set(self.core.runtime.spawn(async move {
            // Wait for the commits for only half of the time, to keep the other half for leaving
            // the group. Unfinished commits continue meanwhile.
            _ = tokio::time::timeout(CLOSE_TIMEOUT / 2, core.wait_for_commits()).await;

            let time_left = close_at.saturating_duration_since(Instant::now());
            if let Err(error) = consumer.close_with(time_left, operation).await {
                core.events.report_and_get_code(error);
            }
            drop(exit_delay);
        }));
    }

    /// Whether the close is complete.
    pub fn closed(&self) -> bool {
        self.closing.get().is_some_and(JoinHandle::is_finished)
    }

    fn is_closing(&self) -> bool {
        self.consumer.lock().is_none()
    }

    /// Returns the notifier that wakes the program's polls of the main queue.
    pub(super) fn polls(&self) -> &Notifier {
        &self.core.events.notifier
    }

    fn wait_for_next(
        &self,
        queue: &FetchQueue,
        timeout: Timeout,
    ) -> Option<KafkaResult<BorrowedMessage<'_>>> {
        let next = self.try_next(queue);
        if next.is_some() || timeout.duration().is_zero() {
            next
        } else {
            queue.notifier.wait(timeout.deadline(), || self.try_next(queue))
        }
    }

    /// Polls a partition queue or the main queue, without waiting.
    pub(super) fn try_next(&self, queue: &FetchQueue) -> Option<KafkaResult<BorrowedMessage<'_>>> {
        if self.client.is_forked() {
            return Some(Err(KafkaError::MessageConsumptionFatal(RDKafkaErrorCode::Fatal)));
        }

        let is_main_queue = queue.partition.is_none();
        if is_main_queue
            && self.polls().is_notified()
            && let ControlFlow::Break(error) = self.run_callbacks()
        {
            return error.map(Err);
        }
        if !is_main_queue && self.core.take_stalled_rebalance() && !self.callbacks.is_locked() {
            self.report_stalled_rebalance();
        }

        Some(match self.core.pop(queue)? {
            Ok(record) => Ok(BorrowedMessage::new(record, None)),
            Err(ReadStop::End(partition)) => Err(KafkaError::PartitionEOF(partition)),
            Err(ReadStop::Failed(error)) => {
                Err(KafkaError::MessageConsumption(self.client.log_and_get_code(error.into())))
            }
            Err(ReadStop::Missing(error)) => {
                self.context().error(KafkaError::Global(error.code()), &error.string());
                Err(KafkaError::MessageConsumption(error.code()))
            }
        })
    }

    /// Reports that a rebalance is waiting for a poll of the main queue. A partition queue must not
    /// run the rebalance hooks itself, because they often wait for the threads that read the
    /// partitions.
    #[cold]
    fn report_stalled_rebalance(&self) {
        let reason = "a rebalance waits for a poll of the main queue, and the member loses its \
            partitions without it: poll the consumer itself, not only its partition queues";
        self.client.log(RDKafkaLogLevel::Warning, "MAXPOLL", reason);
        self.context().error(KafkaError::Global(RDKafkaErrorCode::PollExceeded), reason);
    }

    /// Runs the callbacks that are due, unless another poll is already running them.
    ///
    /// `Break` means that the poll must return without a record: with an error for the program, or
    /// with None after a rebalance callback. As in rdkafka, a program that polls without waiting
    /// can then react to the rebalance before it gets the next record.
    #[cold]
    fn run_callbacks(&self) -> ControlFlow<Option<KafkaError>> {
        let Some(running) = self.callbacks.try_lock() else { return ControlFlow::Continue(()) };
        self.polls().take_notification();

        let result = match self.handle_client_events().and_then(|()| self.handle_group_event()) {
            Ok(false) => ControlFlow::Continue(()),
            Ok(true) => ControlFlow::Break(None),
            Err(error) => ControlFlow::Break(Some(error)),
        };
        drop(running);

        // Another poll may have failed to get the lock meanwhile, and after a break more callbacks
        // may be due. So wake the polls again.
        if result.is_break() || self.polls().is_notified() {
            self.polls().notify();
        }
        result
    }

    fn handle_client_events(&self) -> KafkaResult<()> {
        for event in self.client.handle_events(|| self.core.statistics(&self.client.native)) {
            match event {
                ClientEvent::Commit(result, offsets) => {
                    self.context().commit_callback(result, &offsets);
                }
                ClientEvent::Failure(error) if self.core.is_reading() => {
                    return Err(match self.client.fatal_error() {
                        Some((code, _)) => KafkaError::MessageConsumptionFatal(code),
                        None => KafkaError::MessageConsumption(error.code()),
                    });
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Handles the next event of the group, if there is one. Returns whether it was a rebalance.
    fn handle_group_event(&self) -> KafkaResult<bool> {
        if self.is_closing() {
            return Ok(false);
        }

        if self.core.group().take_overdue_poll() {
            let reason = "the consumer has left its group, because the program has not polled for \
                max.poll.interval.ms";
            let error = RDKafkaError::new(RDKafkaErrorCode::PollExceeded, reason);
            return Err(KafkaError::MessageConsumption(self.client.log_and_get_code(error)));
        }

        if !self.complete_revocation() {
            return Ok(false);
        }

        match self.core.group_event() {
            Some(GroupEvent::Rebalance(event)) => {
                self.rebalance(&event);
                Ok(true)
            }
            Some(GroupEvent::Failed(error)) => {
                if !error.is_fatal() {
                    return Err(KafkaError::MessageConsumption(
                        self.client.log_and_get_code(error.into()),
                    ));
                }
                self.core.events.report_and_get_code(error);
                Ok(false)
            }
            _ => {
                let is_unsubscribed = self.core.subscription.lock().is_empty();
                Ok(is_unsubscribed && self.revoke_empty_assignment())
            }
        }
    }

    /// The protocol with which the consumer joins its group; `None` without a subscription.
    fn configured_protocol(&self) -> RebalanceProtocol {
        if !self.core.is_managed() {
            return RebalanceProtocol::None;
        }

        let config = &self.client.native.config;
        match (config.text("group.protocol"), config.text("partition.assignment.strategy").trim()) {
            ("consumer", _) | (_, "cooperative-sticky") => RebalanceProtocol::Cooperative,
            _ => RebalanceProtocol::Eager,
        }
    }

    /// Returns whether there was an empty assignment to revoke.
    fn revoke_empty_assignment(&self) -> bool {
        let is_owed = self.owes_empty_revocation.swap(false, Ordering::Relaxed);
        if is_owed {
            self.core.awaits_assignment_change.store(true, Ordering::Release);
            self.context().rebalance(
                self,
                RDKafkaRespErr::RD_KAFKA_RESP_ERR__REVOKE_PARTITIONS,
                &mut TopicPartitionList::new(),
            );
        }
        is_owed
    }

    fn rebalance(&self, event: &RebalanceEvent) {
        let (code, partitions) = match event {
            RebalanceEvent::Assigned(added) => {
                (RDKafkaRespErr::RD_KAFKA_RESP_ERR__ASSIGN_PARTITIONS, added)
            }
            RebalanceEvent::Revoked(removed) | RebalanceEvent::Lost(removed) => {
                (RDKafkaRespErr::RD_KAFKA_RESP_ERR__REVOKE_PARTITIONS, removed)
            }
        };
        let is_assignment = matches!(event, RebalanceEvent::Assigned(_));
        // rdkafka's rebalance callbacks cannot report a failure.
        let has_succeeded = true;

        // The program sees an empty revocation only after an empty assignment.
        let is_empty_revocation = !is_assignment && partitions.is_empty();
        if is_empty_revocation && !self.owes_empty_revocation.load(Ordering::Relaxed) {
            self.core.group().complete_rebalance_event(event, has_succeeded);
            return;
        }

        self.has_joined.store(true, Ordering::Relaxed);
        let is_eager = self.configured_protocol() == RebalanceProtocol::Eager;
        let owes_revocation = is_assignment && is_eager && partitions.is_empty();
        self.owes_empty_revocation.store(owes_revocation, Ordering::Relaxed);
        self.core.note_membership();

        // Keep new partitions paused until the program has assigned them.
        for name in partitions {
            self.core.group().consumer().pause(name);
        }

        self.core.awaits_assignment_change.store(true, Ordering::Release);
        self.is_assignment_lost.store(matches!(event, RebalanceEvent::Lost(_)), Ordering::Relaxed);
        let offsets = partitions.iter().map(|name| (name.clone(), Offset::Invalid));
        self.context().rebalance(self, code, &mut TopicPartitionList::of(offsets));

        if is_assignment {
            self.core.group().complete_rebalance_event(event, has_succeeded);
        } else {
            *self.open_revocation.lock() = Some(event.clone());
            self.complete_revocation();
        }
    }

    /// Completes the open revocation, if there is one. Returns false, and does nothing, if the
    /// program has not yet changed its assignment in response to the last rebalance callback.
    fn complete_revocation(&self) -> bool {
        if self.core.awaits_assignment_change.load(Ordering::Acquire) {
            return false;
        }

        let event = self.open_revocation.lock().take();
        if let Some(
            event @ (RebalanceEvent::Revoked(partitions) | RebalanceEvent::Lost(partitions)),
        ) = &event
        {
            self.is_assignment_lost.store(false, Ordering::Relaxed);
            let is_revoked = |name: &TopicPartition| partitions.binary_search(name).is_ok();
            _ = self.core.change_assignment(is_revoked, &TopicPartitionList::new());

            let has_succeeded = true;
            self.core.group().complete_rebalance_event(event, has_succeeded);
        }

        true
    }

    /// Replaces the assignment, or adds to it.
    pub(super) fn assign_partitions(
        &self,
        added: &TopicPartitionList,
        replaces: bool,
    ) -> KafkaResult<()> {
        if self.client.is_forked() {
            return Err(KafkaError::Subscription(RDKafkaErrorCode::Fatal.description()));
        }

        let checked = added.offsets().try_for_each(|(name, _)| check_topic_name(&name.topic));
        checked.map_err(|error| KafkaError::Subscription(error.to_string()))?;

        // After `unsubscribe`, the group must take its partitions back before the program can
        // assign partitions manually.
        let is_leaving = || {
            self.core.subscription.lock().is_empty()
                && (self.core.group().is_member()
                    || self.owes_empty_revocation.load(Ordering::Relaxed))
        };

        // A call that responds to a rebalance callback must not wait, because the group in turn
        // waits for that call.
        let is_for_callback = self.callbacks.is_locked()
            || (self.core.awaits_assignment_change.load(Ordering::Acquire)
                && self.open_revocation.lock().is_none());

        if added.count() > 0 && is_leaving() && !is_for_callback {
            let left = self.polls().wait(Some(Instant::now() + CLOSE_TIMEOUT), || {
                _ = self.run_callbacks();
                (!is_leaving()).then_some(())
            });
            if left.is_none() {
                let reason = "cannot assign partitions: the consumer has not left its group yet";
                return Err(KafkaError::Subscription(reason.to_owned()));
            }
        }

        // An offset does take effect for a partition that the program already has from its group.
        if !is_for_callback && !self.core.subscription.lock().is_empty() {
            let assignment = self.core.assignment.lock();
            let new = added.offsets().filter(|(name, _)| !assignment.partitions.contains_key(name));
            self.core.warn_of_lost_offset(new);
        }

        self.core.change_assignment(|_| replaces, added)
    }

    /// Commits the offsets that `offsets` selects. Returns the partitions whose commit has failed.
    /// An asynchronous commit does not wait for its result, so it returns none.
    pub(super) fn commit_with(
        &self,
        mode: CommitMode,
        offsets: impl FnOnce(&Assignment) -> KafkaResult<RecordOffsets>,
    ) -> KafkaResult<FailedPartitions> {
        self.core.check_group().map_err(KafkaError::ConsumerCommit)?;

        let mut assignment = self.core.assignment.lock();
        let offsets = match (offsets(&assignment), mode) {
            // An asynchronous commit reports its error only to the callback.
            (Err(error), CommitMode::Async) => {
                self.core.events.push(ClientEvent::Commit(Err(error), TopicPartitionList::new()));
                return Ok(FailedPartitions::default());
            }
            (offsets, _) => offsets?,
        };

        if matches!(mode, CommitMode::Async) {
            self.core.commit_async(&mut assignment, offsets);
            return Ok(FailedPartitions::default());
        }

        let Some(commit) = self.core.commit(&mut assignment, offsets) else {
            return Ok(FailedPartitions::default());
        };
        drop(assignment);

        let deadline = self.is_closing().then(|| Instant::now() + CLOSE_TIMEOUT);
        match self.client.wait(deadline, commit) {
            Some(Ok(failed)) => Ok(failed),
            _ => Err(KafkaError::ConsumerCommit(RDKafkaErrorCode::OperationTimedOut)),
        }
    }

    /// Blocks until Milena's consumer has looked up offsets.
    pub(super) fn look_up_offsets<T>(
        &self,
        timeout: Timeout,
        call: impl Future<Output = milena::Result<T>>,
    ) -> KafkaResult<T> {
        let error = match self.client.wait(timeout.deadline(), call) {
            Some(Ok(offsets)) => return Ok(offsets),
            Some(Err(error)) => error.into(),
            None => RDKafkaError::timed_out("offsets"),
        };
        Err(KafkaError::MetadataFetch(self.client.log_and_get_code(error)))
    }
}

impl<C: ConsumerContext> Consumer<C> for BaseConsumer<C> {
    fn base_consumer(&self) -> &Self {
        self
    }
}

impl<C: ConsumerContext> Drop for BaseConsumer<C> {
    fn drop(&mut self) {
        if self.core.events.process.is_forked() {
            return;
        }

        _ = self.close_queue();

        let timeout =
            if Handle::try_current().is_ok() { ASYNC_DROP_TIMEOUT } else { CLOSE_TIMEOUT };
        if let Some(closing) = self.closing.take()
            && !std::thread::panicking()
        {
            self.client.wait(Some(Instant::now() + timeout), closing);
            _ = self.run_callbacks();
        }
    }
}

/// Iterates over the records and errors of a consumer.
pub struct Iter<'a, C: ConsumerContext>(&'a BaseConsumer<C>);

impl<'a, C: ConsumerContext> Iterator for Iter<'a, C> {
    type Item = KafkaResult<BorrowedMessage<'a>>;

    fn next(&mut self) -> Option<Self::Item> {
        self.0.poll(Timeout::Never)
    }
}

impl<'a, C: ConsumerContext> IntoIterator for &'a BaseConsumer<C> {
    type Item = KafkaResult<BorrowedMessage<'a>>;
    type IntoIter = Iter<'a, C>;

    fn into_iter(self) -> Iter<'a, C> {
        Iter(self)
    }
}

/// The records of one partition. After a drop, they wait for the partition's next queue.
pub struct PartitionQueue<C: ConsumerContext> {
    pub(super) consumer: Arc<BaseConsumer<C>>,
    name: TopicPartition,
    pub(super) queue: Arc<FetchQueue>,
}

impl<C: ConsumerContext> PartitionQueue<C> {
    /// Returns the next record or error. None after the timeout.
    pub fn poll<T: Into<Timeout>>(&self, timeout: T) -> Option<KafkaResult<BorrowedMessage<'_>>> {
        self.consumer.wait_for_next(&self.queue, timeout.into())
    }

    /// Sets a function that is called when the empty queue gets records. It runs on any thread, and
    /// must not call the consumer.
    pub fn set_nonempty_callback<F: Fn() + Send + Sync + 'static>(&mut self, callback: F) {
        self.queue.notifier.set_callback(callback);
    }
}

impl<C: ConsumerContext> Drop for PartitionQueue<C> {
    fn drop(&mut self) {
        if !self.consumer.core.events.process.is_forked() {
            self.consumer.core.assignment.lock().release_queue(&self.name);
        }
    }
}

/// A change of the member's partitions.
#[derive(Clone, Debug)]
pub enum Rebalance<'a> {
    /// The member gets these partitions. The list may be empty.
    Assign(&'a TopicPartitionList),
    /// The member gives these partitions up.
    Revoke(&'a TopicPartitionList),
    /// The rebalance has failed.
    Error(KafkaError),
}

/// The callbacks of a consumer. They may block and call the consumer: heartbeats continue
/// meanwhile.
pub trait ConsumerContext: ClientContext + Sized {
    /// Applies a rebalance to the assignment, between [`pre_rebalance`](Self::pre_rebalance) and
    /// [`post_rebalance`](Self::post_rebalance).
    fn rebalance(
        &self,
        consumer: &BaseConsumer<Self>,
        code: RDKafkaRespErr,
        partitions: &mut TopicPartitionList,
    ) {
        let change = match code.into() {
            RDKafkaErrorCode::AssignPartitions => Rebalance::Assign(partitions),
            RDKafkaErrorCode::RevokePartitions => Rebalance::Revoke(partitions),
            other => Rebalance::Error(KafkaError::Rebalance(other)),
        };
        self.pre_rebalance(consumer, &change);

        // This fits both protocols, because an eager rebalance revokes all partitions first.
        let changed = BTreeSet::from_iter(partitions.partitions());
        let applied = match change {
            Rebalance::Assign(added) => {
                consumer.core.change_assignment(|name| changed.contains(name), added)
            }
            Rebalance::Revoke(_) => consumer
                .core
                .change_assignment(|name| changed.contains(name), &TopicPartitionList::new()),
            Rebalance::Error(_) => consumer.unassign(),
        };

        let outcome = match applied {
            Ok(()) => change,
            Err(error) => Rebalance::Error(error),
        };
        self.post_rebalance(consumer, &outcome);
    }

    /// Runs before the assignment changes. It can commit revoked partitions, and set the start
    /// offsets of new ones in the list.
    fn pre_rebalance(&self, _consumer: &BaseConsumer<Self>, _rebalance: &Rebalance<'_>) {}

    /// Runs after the assignment has changed, and before the first record of a new partition.
    fn post_rebalance(&self, _consumer: &BaseConsumer<Self>, _rebalance: &Rebalance<'_>) {}

    /// Receives the result of each commit. It is an error if any partition has failed, and each
    /// element of the list has its own result.
    fn commit_callback(&self, _result: KafkaResult<()>, _offsets: &TopicPartitionList) {}

    /// Has no effect: each event wakes the poll.
    fn main_queue_min_poll_interval(&self) -> Timeout {
        Duration::from_secs(1).into()
    }
}

/// A context that only logs.
#[derive(Clone, Debug, Default)]
pub struct DefaultConsumerContext;

impl ClientContext for DefaultConsumerContext {}

impl ConsumerContext for DefaultConsumerContext {}
