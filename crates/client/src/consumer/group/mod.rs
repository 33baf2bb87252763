//! [`GroupConsumer`]: a member of a consumer group.

mod builder;
mod control;
mod partitions;
mod rebalance_listener;
mod stream;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;

pub use builder::GroupConsumerBuilder;
pub use control::{GroupControl, WithCommits, WithoutCommits};
use milena_core::cluster::{PartitionInfo, TopicPartition};
use milena_core::consumer::group::{
    GroupEvent, GroupHandle, GroupMembershipOperation, GroupProtocol, TopicFilter, TopicSelection,
};
use milena_core::consumer::{FetchedBatches, OffsetAndTimestamp, StartAt};
use milena_core::metadata::check_topic_name;
use milena_metrics::Metrics;
pub use partitions::{PartitionReader, Partitions};
use rebalance_listener::Callbacks;
pub use rebalance_listener::RebalanceListener;
use regex_lite::Regex;
pub use stream::GroupStream;

use crate::client_config::Settings;
use crate::consumer::records::{ConsumerRecord, ConsumerRecords};
use crate::consumer::standalone::check_start;
use crate::driver::DriverHandle;
use crate::error::{Error, ErrorKind, Result};
use crate::metadata::MetadataWatch;

/// Reads topics, and shares their partitions with the other consumers of its group.
///
/// ```no_run
/// # async fn run() -> milena::Result<()> {
/// use milena::{Consumer, ErrorKind};
///
/// let mut consumer = Consumer::builder("localhost:9092").group("billing").auto_commit(false).build()?;
/// consumer.subscribe(["orders"])?;
/// while let Some(records) = consumer.poll().await? {
///     for record in &records {
///         println!("{:?}", record?.value);
///     }
///     match consumer.commit().await { // all records that `poll` has returned
///         // A rebalance: a later commit covers the records, or they come again.
///         Err(error) if matches!(error.kind(), ErrorKind::RebalanceInProgress | ErrorKind::CommitFailed) => {}
///         committed => committed?,
///     }
/// }
/// # Ok(())
/// # }
/// ```
///
/// The consumer sends heartbeats in the background, but a rebalance needs `poll`. If the program
/// does not call it for max.poll.interval.ms, the consumer leaves its group; the next `poll` joins
/// again. Dropping the consumer does not block: it commits the handled records and leaves the group
/// in the background.
pub struct GroupConsumer {
    control: GroupControl,
    driver: DriverHandle,
    callbacks: Callbacks,
    source: PartitionSource,
}

impl fmt::Debug for GroupConsumer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("GroupConsumer").field("control", &self.control).finish_non_exhaustive()
    }
}

/// Whether the consumer subscribes to topics, or the program assigns partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PartitionSource {
    None,
    Names,
    Pattern,
    Assigned,
}

/// A running poll. The time that the application waits in it does not count against
/// max.poll.interval.ms.
struct PollGuard<'a>(&'a GroupControl);

impl<'a> PollGuard<'a> {
    /// `reader_partition` is set if a [`PartitionReader`] polls, and `None` for the whole consumer.
    fn new(control: &'a GroupControl, reader_partition: Option<&TopicPartition>) -> Self {
        control.handle.begin_poll(reader_partition);
        control.meter().begin_poll();
        Self(control)
    }
}

impl Drop for PollGuard<'_> {
    fn drop(&mut self) {
        if self.0.clock.process.is_forked() {
            return;
        }
        let now = self.0.clock.now();
        self.0.handle.end_poll(now);
        self.0.meter().end_poll(now);
    }
}

impl GroupConsumer {
    /// A builder with settings under Kafka's names, such as those of a [properties
    /// file](crate::properties::read). One of them is `group.id`. To configure the consumer in
    /// code, begin with [`Consumer::builder`](crate::Consumer::builder).
    pub fn from_properties<K: AsRef<str>, V: AsRef<str>>(
        properties: impl IntoIterator<Item = (K, V)>,
    ) -> GroupConsumerBuilder {
        let builder = GroupConsumerBuilder::<Self>::new(Settings::default());
        crate::properties::set_all(builder, properties, GroupConsumerBuilder::set)
    }

    /// Replaces the subscription with these topics. The next [`poll`](Self::poll) joins the group.
    ///
    /// An empty list unsubscribes. The next `poll`, [`unsubscribe`](Self::unsubscribe) or `close`
    /// then releases the partitions, and the records of the last poll do not count as handled. A
    /// topic that leaves the subscription and returns continues at the group's commit.
    ///
    /// # Errors
    /// A name is empty or far too long, or the consumer has a pattern or assigned partitions. The
    /// subscription does not change.
    pub fn subscribe<T: AsRef<str>>(&mut self, topics: impl IntoIterator<Item = T>) -> Result<()> {
        self.control.clock.process.check()?;

        let names: BTreeSet<Arc<str>> =
            topics.into_iter().map(|topic| topic.as_ref().into()).collect();
        if names.is_empty() {
            self.end_source();
            return Ok(());
        }
        if names.iter().any(|name| name.trim().is_empty()) {
            return Err(refused("cannot subscribe: the name of a topic is empty"));
        }
        names.iter().try_for_each(|name| check_topic_name(name))?;

        self.select(TopicSelection::Names(names.into_iter().collect()), PartitionSource::Names)
    }

    /// Replaces the subscription with all topics that match a pattern, including those that are
    /// created later.
    ///
    /// # Errors
    /// The consumer has named topics or assigned partitions: call
    /// [`unsubscribe`](Self::unsubscribe) first. Or a pattern [for the broker](Pattern::for_broker)
    /// is empty, or the consumer uses the classic protocol.
    pub fn subscribe_pattern(&mut self, pattern: Pattern) -> Result<()> {
        let is_classic = self.control.handle.config().protocol == GroupProtocol::Classic;
        match pattern.0 {
            TopicSelection::BrokerRegex(regex) if regex.is_empty() => {
                Err(refused("cannot subscribe: the pattern is empty"))
            }
            TopicSelection::BrokerRegex(_) if is_classic => Err(refused(
                "a pattern for the broker needs `group.protocol=consumer`: use `Pattern::new`",
            )),
            selection => self.select(selection, PartitionSource::Pattern),
        }
    }

    /// Replaces the subscription with all topics whose names `matches` accepts. This includes
    /// topics that are created later, after the next refresh of the metadata (metadata.max.age.ms).
    ///
    /// ```no_run
    /// # fn run(consumer: &mut milena::GroupConsumer) -> milena::Result<()> {
    /// consumer.subscribe_matching(|topic| topic.starts_with("orders-"))?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The consumer has named topics or assigned partitions: call
    /// [`unsubscribe`](Self::unsubscribe) first.
    pub fn subscribe_matching(
        &mut self,
        matches: impl Fn(&str) -> bool + Send + Sync + 'static,
    ) -> Result<()> {
        let filter: TopicFilter = Arc::new(matches);
        self.select(TopicSelection::Matching(filter), PartitionSource::Pattern)
    }

    /// Replaces the assigned partitions. The consumer does not share them with the members of its
    /// group, but it commits offsets for the group, and [`StartAt::Committed`] continues at these.
    /// A partition that stays with the same start keeps its position and its pause. Auto-commit
    /// first commits the [handled](Self::mark_handled) records.
    ///
    /// # Errors
    /// A partition or an offset is negative, or the consumer subscribes to topics: call
    /// [`unsubscribe`](Self::unsubscribe) first.
    pub fn assign(
        &mut self,
        partitions: impl IntoIterator<Item = (TopicPartition, StartAt)>,
    ) -> Result<()> {
        let starts: BTreeMap<_, _> = partitions.into_iter().collect();
        for (partition, start) in &starts {
            check_start(partition, *start)?;
        }

        self.change_source(PartitionSource::Assigned)?;
        self.control.handle.assign(starts, self.control.clock.now());
        Ok(())
    }

    fn select(&mut self, selection: TopicSelection, source: PartitionSource) -> Result<()> {
        self.change_source(source)?;
        self.control.handle.select(Some(selection));
        Ok(())
    }

    fn change_source(&mut self, source: PartitionSource) -> Result<()> {
        self.control.clock.process.check()?;

        // After the subscription has ended, the consumer remains a member until it has released its
        // partitions. It cannot take assigned partitions before that.
        let is_leaving = source == PartitionSource::Assigned && self.control.handle.is_member();
        let has_other_source = self.source != PartitionSource::None && self.source != source;
        if is_leaving || has_other_source {
            return Err(refused(
                "topic names, a pattern and assigned partitions are mutually exclusive: call \
                 `unsubscribe` first",
            ));
        }

        self.source = source;
        Ok(())
    }

    /// Ends the subscription or the assignment. Gives up the unhandled records of the last poll, so
    /// that no commit covers them.
    fn end_source(&mut self) {
        self.control.handle.take_back_last_poll();
        match std::mem::replace(&mut self.source, PartitionSource::None) {
            PartitionSource::Assigned => {
                self.control.handle.assign(BTreeMap::new(), self.control.clock.now());
            }
            _ => self.control.handle.select(None),
        }
    }

    fn check_source(&self) -> Result<()> {
        self.control.clock.process.check()?;
        match self.source {
            PartitionSource::None => {
                Err(refused("the consumer has no subscription: call `subscribe` or `assign` first"))
            }
            _ => Ok(()),
        }
    }

    /// Releases all partitions and leaves the group. With auto-commit, the handled records are
    /// committed. As with [`close`](Self::close), those of the last poll do not count as handled.
    ///
    /// If this future is dropped, the next `unsubscribe`, `poll` or `close` completes it.
    ///
    /// # Errors
    /// The first error of the [`RebalanceListener`].
    pub async fn unsubscribe(&mut self) -> Result<()> {
        self.control.clock.process.check()?;
        self.end_source();
        let _poll = PollGuard::new(&self.control, None);
        self.callbacks.run_until_left(&self.control).await
    }

    /// Waits for the next records. Each call returns up to max.poll.records records from a single
    /// partition, in order. Returns None when the consumer was closed through its
    /// [control](Self::control).
    ///
    /// While no broker can be reached, or a topic does not exist, it continues to wait and logs the
    /// reason.
    ///
    /// With each call, the records of earlier calls count as handled. If this future is dropped, no
    /// record is lost: the next call returns it.
    ///
    /// # Errors
    /// A partition cannot be read ([`Error::partition`] names it); the consumer has lost its
    /// membership (the next call joins the group again); or the [`RebalanceListener`] has returned
    /// an error. After [`ErrorKind::NotAuthorized`] the consumer continues by itself once it has
    /// the permission.
    pub async fn poll(&mut self) -> Result<Option<ConsumerRecords>> {
        Ok(self.poll_batches().await?.map(ConsumerRecords::new))
    }

    pub(crate) async fn poll_batches(&mut self) -> Result<Option<FetchedBatches>> {
        self.control.clock.process.check()?;

        // `subscribe` with an empty list cannot wait, so it leaves the release of the partitions to
        // this poll.
        if self.source == PartitionSource::None {
            self.unsubscribe().await?;
        }
        self.check_source()?;

        let _poll = PollGuard::new(&self.control, None);
        loop {
            self.callbacks.check(&self.control).await?;
            let event = poll_fn(|cx| self.control.handle.poll_event(cx, self.control.clock.now()));
            match self.control.unless_login_fails(event).await? {
                Some(GroupEvent::Fetched(fetched)) => return fetched.map(Some),
                Some(GroupEvent::Failed(error)) => return Err(error),
                Some(GroupEvent::Rebalance(event)) => {
                    self.callbacks.run(&self.control, &event).await;
                }
                None => return self.control.ended(),
            }
        }
    }

    /// Marks the records of the last poll as handled, as the next poll would. Call it before
    /// [`close`](Self::close) if your loop has ended without an error. It has no effect if you
    /// [store](Self::store) offsets.
    pub fn mark_handled(&self) {
        if !self.control.clock.process.is_forked() {
            self.control.handle.release_records();
        }
    }

    /// Commits all records that `poll` has returned, and waits for the response. If you
    /// [store](Self::store) offsets, it commits only those.
    ///
    /// If this future is dropped while it waits, or if the call times out, the offsets may still be
    /// committed.
    ///
    /// # Errors
    /// [`ErrorKind::CommitFailed`] if partitions have moved to other members, which then get the
    /// records again. Retriable errors are returned only after default.api.timeout.ms.
    /// [`ErrorKind::RebalanceInProgress`] means: poll, and commit again.
    ///
    /// While a method of the [`RebalanceListener`] runs, a commit that is not its own fails at once
    /// with `RebalanceInProgress`. After a method has failed, commits fail with its error until
    /// `poll` has returned it.
    pub async fn commit(&self) -> Result<()> {
        self.control.commit().await
    }

    /// Commits the offset after this record. This record and all earlier ones of its partition then
    /// count as handled.
    ///
    /// If this future is dropped while it waits, the offsets may still be committed.
    ///
    /// # Errors
    /// Like [`commit`](Self::commit). Also [`ErrorKind::CommitFailed`] if the partition was revoked
    /// since the record's poll, or its topic was deleted and recreated.
    pub async fn commit_record(&self, last_handled: &ConsumerRecord) -> Result<()> {
        self.control.commit_record(last_handled).await
    }

    /// Marks this record and all earlier ones of its partition as handled. It needs
    /// `enable.auto.offset.store=false`: auto-commit and [`commit`](Self::commit) then cover only
    /// stored records, even after a seek.
    ///
    /// The call is ignored if the partition was revoked since the record's poll, or its topic was
    /// deleted and recreated.
    ///
    /// # Errors
    /// [`ErrorKind::Refused`] unless `enable.auto.offset.store=false` is set, or if a processor or
    /// a `TransactSession` owns the consumer.
    pub fn store(&self, last_handled: &ConsumerRecord) -> Result<()> {
        self.control.store(last_handled)
    }

    /// Returns the records one by one, as a `Stream`. It ends when the consumer is closed through
    /// its [control](Self::control).
    ///
    /// **A record counts as handled when the stream is asked for the next one.**
    /// `for_each_concurrent`, `buffered`, `chunks` and spawned tasks ask before the work has ended,
    /// so a crash would skip records. For concurrent work, use `process`, with the feature
    /// `processor`.
    ///
    /// Dropping the stream loses no records: the next poll returns those that the stream has not
    /// returned.
    pub fn stream(&mut self) -> GroupStream<'_> {
        GroupStream::new(self)
    }

    /// Reads each partition in its own task. In a rebalance, the readers of revoked partitions end,
    /// so no callback is needed. With a [`RebalanceListener`], [`Partitions::next`] returns an
    /// error.
    pub fn into_partitions(self) -> Partitions {
        Partitions::new(self)
    }

    /// Keeps rebalance callbacks out of tokio's tasks, for a consumer whose calls block their
    /// thread.
    pub(crate) fn run_callbacks_on_calling_thread(&mut self) {
        self.callbacks.run_on_calling_thread();
    }

    /// Returns a handle that can commit, pause, seek and close from other tasks.
    pub fn control(&self) -> GroupControl {
        self.control.clone()
    }

    /// Returns a snapshot of the metrics. docs/metrics.md lists them.
    pub fn metrics(&self) -> Metrics {
        self.control.metrics()
    }

    /// Returns the metadata of the cluster that this consumer has.
    pub fn metadata(&self) -> MetadataWatch {
        let metadata = self.control.handle.consumer().metadata().clone();
        MetadataWatch::new(metadata, Arc::clone(&self.control.clock))
    }

    /// Like [`Consumer::partitions_for`](crate::Consumer::partitions_for).
    ///
    /// # Errors
    /// The same as there.
    pub async fn partitions_for(&self, topic: &str) -> Result<Vec<PartitionInfo>> {
        self.control.lookups().partitions_for(topic).await
    }

    /// Like [`Consumer::offsets_for`](crate::Consumer::offsets_for).
    ///
    /// # Errors
    /// The same as there.
    pub async fn offsets_for(
        &self,
        starts: impl IntoIterator<Item = (TopicPartition, StartAt)>,
    ) -> Result<BTreeMap<TopicPartition, i64>> {
        self.control.lookups().offsets_for(starts).await
    }

    /// Like [`Consumer::offsets_for_times`](crate::Consumer::offsets_for_times).
    ///
    /// # Errors
    /// The same as there.
    pub async fn offsets_for_times(
        &self,
        times: impl IntoIterator<Item = (TopicPartition, i64)>,
    ) -> Result<BTreeMap<TopicPartition, OffsetAndTimestamp>> {
        self.control.lookups().offsets_for_times(times).await
    }

    /// With auto-commit, commits the handled records. Then releases the partitions, leaves the
    /// group, and closes the connections. Takes at most `timeout`, and keeps a third of it, at most
    /// 5 s, for the last commit and for leaving.
    ///
    /// The records of the last poll do not count as handled, because your work on them may have
    /// failed. They are redelivered, unless you call [`mark_handled`](Self::mark_handled) or
    /// [`commit`](Self::commit) first.
    ///
    /// A running method of the [`RebalanceListener`] gets the rest of the timeout. If it does not
    /// finish, or a method has failed whose error no poll has returned, nothing more is committed.
    ///
    /// If this future is dropped, the consumer leaves its group in the background.
    ///
    /// # Errors
    /// The first error of the [`RebalanceListener`], or [`ErrorKind::Timeout`]. A failed
    /// auto-commit is only logged, as in Java: call [`commit`](Self::commit) first to get its
    /// error.
    pub async fn close(self, timeout: Duration) -> Result<()> {
        self.close_with(timeout, GroupMembershipOperation::Default).await
    }

    /// Like [`close`](Self::close), and decides whether the member leaves its group (KIP-1092).
    ///
    /// # Errors
    /// Like [`close`](Self::close).
    pub async fn close_with(
        mut self,
        timeout: Duration,
        operation: GroupMembershipOperation,
    ) -> Result<()> {
        self.control.clock.process.check()?;
        self.control.handle.set_leave_operation(operation);
        // Run the callbacks within this future and not in a task. None of them may outlive the
        // close anyway, and a task could not run if the program blocks its runtime on this close,
        // as a `Drop` implementation might.
        self.run_callbacks_on_calling_thread();

        let now = self.control.clock.now();
        let release_timeout = GroupHandle::release_timeout(timeout);
        let client = self.control.handle.consumer().client().clone();
        let unsubscribed = client.until(now + release_timeout, self.unsubscribe()).await;
        let wait_reason = self.control.handle.leave_wait_reason();

        self.control.handle.close(now + timeout);
        self.driver.ended().await;

        if let Some(result) = unsubscribed {
            return result;
        }

        let text = format!(
            "close timed out after {} ms waiting for {wait_reason}",
            release_timeout.as_millis()
        );
        let listener_error = self.control.handle.take_callback_error();
        Err(listener_error.unwrap_or_else(|| Error::new(ErrorKind::Timeout, text)))
    }
}

impl AsRef<GroupControl> for GroupConsumer {
    fn as_ref(&self) -> &GroupControl {
        &self.control
    }
}

impl Drop for GroupConsumer {
    fn drop(&mut self) {
        self.control.close();
    }
}

fn refused(text: &'static str) -> Error {
    Error::new(ErrorKind::Refused, text)
}

/// A regular expression for [`subscribe_pattern`](GroupConsumer::subscribe_pattern). It must match
/// the whole name of a topic, as in Kafka.
///
/// ```
/// assert!(milena::consumer::Pattern::new("orders-.*").is_ok());
/// assert!(milena::consumer::Pattern::new("orders-(").is_err());
/// ```
#[derive(Clone, Debug)]
pub struct Pattern(pub(super) TopicSelection);

impl Pattern {
    /// Creates a pattern that this client matches against the topics of each metadata refresh
    /// (metadata.max.age.ms).
    ///
    /// # Errors
    /// The expression is invalid.
    pub fn new(regex: &str) -> Result<Self> {
        // Check the expression alone first, because the parentheses that we add below could hide a
        // mistake: `a)(b` is invalid, but `^(?:a)(b)$` is valid.
        let invalid = |error| {
            Error::new(ErrorKind::Refused, format!("invalid topic pattern `{regex}`: {error}"))
        };
        Regex::new(regex).map_err(invalid)?;

        let whole = Regex::new(&format!("^(?:{regex})$")).map_err(invalid)?;
        Ok(Self(TopicSelection::Matching(Arc::new(move |topic| whole.is_match(topic)))))
    }

    /// Creates a pattern in RE2 syntax that the group's coordinator matches. It needs
    /// `group.protocol=consumer`, and exclude.internal.topics does not apply. If it is invalid,
    /// `poll` returns the error. Kafka: `SubscriptionPattern`.
    pub fn for_broker(regex: impl Into<String>) -> Self {
        Self(TopicSelection::BrokerRegex(regex.into()))
    }
}
