//! [`GroupControl`]: commit, pause, seek and close, from other tasks.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use milena_core::cluster::TopicPartition;
use milena_core::consumer::group::{CommitMode, CommitScope, GroupHandle, GroupMetadata};
use milena_core::consumer::{ConsumerHandle, StartAt};
use milena_core::metadata::MetadataError;
use milena_core::metrics::SensorId;
use milena_core::requests::OffsetAndMetadata;
use milena_metrics::Metrics;
use milena_protocol::MAX_STRING;

use crate::clock::Clock;
use crate::consumer::records::{ConsumerRecord, HandledPosition};
use crate::consumer::standalone::{ConsumerControl, check_start};
use crate::error::{Error, Result};
use crate::metadata::unless_login_fails;
use crate::meters::Meter;

/// How long a dropped consumer may take in the background to commit and to leave its group.
const DROP_TIMEOUT: Duration = Duration::from_secs(10);

tokio::task_local! {
    /// The handle of the rebalance callback whose code is being polled. It needs no tokio runtime.
    pub(super) static CALLBACK_HANDLE: GroupHandle;
}

/// Commits, pauses, seeks and closes a [`GroupConsumer`](super::GroupConsumer) from other tasks.
///
/// The control of a processor is a `GroupControl<WithoutCommits>`.
#[derive(Clone, Debug)]
pub struct GroupControl<C = WithCommits> {
    pub(crate) handle: GroupHandle,
    pub(crate) clock: Arc<Clock>,
    pub(super) commits: PhantomData<C>,
}

/// Marks a [`GroupControl`] that can commit, store and rewind.
#[derive(Clone, Copy, Debug)]
pub enum WithCommits {}

/// Marks a [`GroupControl`] that cannot commit, store or rewind, because only its processor knows
/// which records are finished.
#[derive(Clone, Copy, Debug)]
pub enum WithoutCommits {}

impl AsRef<Self> for GroupControl {
    fn as_ref(&self) -> &Self {
        self
    }
}

impl GroupControl {
    /// Moves all partitions back to their last commit or seek, or to where this consumer has
    /// started them. Call it after an aborted [`Transaction`](crate::producer::Transaction), so
    /// that the next polls return its records again. With auto-commit, the handled records count as
    /// committed.
    ///
    /// # Errors
    /// A processor or a [`TransactSession`](crate::producer::TransactSession) owns the consumer. A
    /// session rewinds by itself: drop the batch.
    pub fn rewind(&self) -> Result<()> {
        self.clock.process.check()?;
        self.handle.rewind()
    }

    /// Commits all records that `poll` has returned, like
    /// [`GroupConsumer::commit`](super::GroupConsumer::commit). So call it from the task that has
    /// handled them, or from a callback.
    ///
    /// With [partition readers](super::Partitions), it leaves out the records of each reader's last
    /// poll. In the callback of [`close`](super::GroupConsumer::close), it leaves out those of the
    /// consumer's last poll, unless they were marked as handled.
    ///
    /// If this future is dropped while it waits, the offsets may still be committed.
    ///
    /// # Errors
    /// Like [`GroupConsumer::commit`](super::GroupConsumer::commit).
    pub async fn commit(&self) -> Result<()> {
        self.commit_scope(CommitScope::All).await
    }

    /// Commits the offset after this record. This record and all earlier ones of its partition then
    /// count as handled.
    ///
    /// If this future is dropped while it waits, the offsets may still be committed.
    ///
    /// # Errors
    /// Like [`GroupConsumer::commit`](super::GroupConsumer::commit).
    pub async fn commit_record(&self, last_handled: &ConsumerRecord) -> Result<()> {
        let partition = partition_of(last_handled);
        let offset = offset_of(last_handled.position_after());
        check_start(&partition, StartAt::Offset(offset.offset))?;

        let records = [(partition, (offset, last_handled.origin))].into();
        self.commit_scope(CommitScope::Records(records)).await
    }

    /// Commits these offsets: numbers, or [`OffsetAndMetadata`]. Each is the offset of the next
    /// record to handle.
    ///
    /// If an offset has no leader epoch and lies within the partition's last fetch, it takes the
    /// epoch from that fetch. A plain number does not record which assignment it came from, so
    /// prefer [`commit_record`](Self::commit_record) for work that can outlast a rebalance.
    ///
    /// If this future is dropped while it waits, the offsets may still be committed.
    ///
    /// # Errors
    /// Like [`GroupConsumer::commit`](super::GroupConsumer::commit).
    pub async fn commit_offsets(
        &self,
        offsets: impl IntoIterator<Item = (TopicPartition, impl Into<OffsetAndMetadata>)>,
    ) -> Result<()> {
        let offsets: BTreeMap<_, OffsetAndMetadata> =
            offsets.into_iter().map(|(partition, offset)| (partition, offset.into())).collect();
        for (partition, committed) in &offsets {
            check_start(partition, StartAt::Offset(committed.offset))?;
            // The commits that wait together share a request, which this text would fail.
            if committed.metadata.len() > MAX_STRING {
                let what = format!("the metadata of the offset has more than {MAX_STRING} bytes");
                return Err(Error::misuse(partition, &what));
            }
        }

        self.commit_scope(CommitScope::Offsets(offsets)).await
    }

    /// Starts a [commit](Self::commit), and does not retry it. Await the future for the result, or
    /// drop it: the commit is sent in either case, in order with all other commits. Kafka:
    /// `commitAsync`.
    ///
    /// # Errors
    /// Like [`GroupConsumer::commit`](super::GroupConsumer::commit), but retriable errors are
    /// returned at once.
    pub fn commit_async(&self) -> impl Future<Output = Result<()>> + Send + use<> {
        let pending = self.clock.process.check().map(|()| {
            self.committing_handle().commit(CommitScope::All, CommitMode::Async, self.clock.now())
        });
        let control = self.clone();
        async move { control.unless_login_fails(pending?).await? }
    }

    pub(crate) async fn commit_partition(&self, partition: &TopicPartition) -> Result<()> {
        self.commit_scope(CommitScope::Partition(partition.clone())).await
    }

    async fn commit_scope(&self, what: CommitScope) -> Result<()> {
        self.clock.process.check()?;
        let _timer = self.meter().time(SensorId::CommitSyncTime);
        let pending = self.committing_handle().commit(what, CommitMode::Sync, self.clock.now());
        self.unless_login_fails(pending).await?
    }

    /// Returns the handle that a commit goes through, which tells the core whether it is the
    /// running callback's own commit.
    ///
    /// The control that a callback receives already has the callback's handle, and so have its
    /// clones in other tasks. But a callback may just as well call `batch.flush()` on a batch that
    /// keeps an ordinary control. If we refused that commit, the program would take the error for a
    /// normal one, and each rebalance would redeliver records that are already stored.
    pub(crate) fn committing_handle(&self) -> GroupHandle {
        match CALLBACK_HANDLE.try_with(GroupHandle::clone) {
            Ok(of_callback) if of_callback.is_same_member(&self.handle) => of_callback,
            _ => self.handle.clone(),
        }
    }

    /// Like [`GroupConsumer::store`](super::GroupConsumer::store).
    ///
    /// # Errors
    /// The same as there.
    pub fn store(&self, last_handled: &ConsumerRecord) -> Result<()> {
        self.check_store()?;
        self.store_position(&partition_of(last_handled), last_handled.position_after());
        Ok(())
    }

    pub(crate) fn check_store(&self) -> Result<()> {
        self.clock.process.check()?;
        self.handle.check_store()
    }

    pub(crate) fn store_position(&self, partition: &TopicPartition, position: HandledPosition) {
        if self.clock.process.is_forked() {
            return;
        }
        self.handle.store_record(partition, &offset_of(position), position.origin);
    }

    /// Sets how records become handled. A processor calls this when it takes the consumer over.
    #[cfg(feature = "processor")]
    pub(crate) fn convert(&self, handling: milena_core::consumer::Handling) {
        if !self.clock.process.is_forked() {
            self.handle.convert(handling);
        }
    }

    #[cfg(feature = "processor")]
    pub(crate) fn without_commits(self) -> GroupControl<WithoutCommits> {
        GroupControl { handle: self.handle, clock: self.clock, commits: PhantomData }
    }
}

impl<C> GroupControl<C> {
    pub(crate) async fn unless_login_fails<T>(&self, call: impl Future<Output = T>) -> Result<T> {
        unless_login_fails(self.handle.consumer().metadata(), call).await
    }

    /// Returns the offsets that the group has committed for these partitions: those of the next
    /// records to handle. Partitions for which it has committed none are not in the map. Dropping
    /// this call has no effect.
    ///
    /// ```no_run
    /// # async fn run(consumer: milena::GroupConsumer) -> milena::Result<()> {
    /// let control = consumer.control();
    /// for (partition, offset) in control.committed(control.assignment()).await? {
    ///     println!("{partition}: {offset}");
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The coordinator does not return them, or does not answer within default.api.timeout.ms.
    pub async fn committed(
        &self,
        partitions: impl IntoIterator<Item = TopicPartition>,
    ) -> Result<BTreeMap<TopicPartition, i64>> {
        let committed = self.committed_with_metadata(partitions).await?;
        Ok(committed
            .into_iter()
            .map(|(partition, committed)| (partition, committed.offset))
            .collect())
    }

    /// Like [`committed`](Self::committed), with the leader epoch and the metadata of each offset.
    ///
    /// # Errors
    /// Like [`committed`](Self::committed).
    pub async fn committed_with_metadata(
        &self,
        partitions: impl IntoIterator<Item = TopicPartition>,
    ) -> Result<BTreeMap<TopicPartition, OffsetAndMetadata>> {
        self.clock.process.check()?;
        let _timer = self.meter().time(SensorId::CommittedTime);
        let pending = self.handle.committed(partitions.into_iter().collect(), self.clock.now());
        self.unless_login_fails(pending).await?
    }

    /// Returns the identity of the current membership. It changes before the callbacks of a
    /// rebalance run.
    pub fn group_metadata(&self) -> GroupMetadata {
        self.handle.group_metadata()
    }

    /// Returns the paused partitions.
    pub fn paused(&self) -> Vec<TopicPartition> {
        if self.clock.process.is_forked() {
            return Vec::new();
        }
        self.handle.consumer().paused()
    }

    /// Returns the consumer's partitions whose start offset is known.
    pub fn assignment(&self) -> Vec<TopicPartition> {
        if self.clock.process.is_forked() {
            return Vec::new();
        }
        self.handle.owned()
    }

    /// Stops returning records of a partition until it is [resumed](Self::resume) or revoked.
    ///
    /// # Errors
    /// The partition does not belong to the consumer.
    pub fn pause(&self, partition: &TopicPartition) -> Result<()> {
        self.change_partition(partition, |consumer| consumer.pause(partition))
    }

    /// Continues with a paused partition at its position.
    ///
    /// # Errors
    /// The partition does not belong to the consumer.
    pub fn resume(&self, partition: &TopicPartition) -> Result<()> {
        self.change_partition(partition, |consumer| consumer.resume(partition))
    }

    /// Continues reading a partition at `start`.
    ///
    /// # Errors
    /// The partition does not belong to the consumer, or the start is a negative offset.
    pub fn seek(&self, partition: &TopicPartition, start: StartAt) -> Result<()> {
        check_start(partition, start)?;
        self.change_partition(partition, |consumer| consumer.seek(partition, start))
    }

    /// Applies a change to a partition. The closure returns whether the partition is assigned.
    ///
    /// If the application has unsubscribed and subscribed again, the remaining partitions belong to
    /// the old subscription. A change is refused then, because the new assignment would undo it.
    fn change_partition(
        &self,
        partition: &TopicPartition,
        change: impl FnOnce(&ConsumerHandle) -> bool,
    ) -> Result<()> {
        self.clock.process.check()?;
        if !self.handle.awaits_new_assignment() && change(self.handle.consumer()) {
            Ok(())
        } else {
            Err(Error::misuse(partition, "the partition does not belong to this consumer"))
        }
    }

    /// Returns the offset of the next record that `poll` will return. None until the start offset
    /// is known.
    pub fn position(&self, partition: &TopicPartition) -> Option<i64> {
        if self.clock.process.is_forked() {
            return None;
        }
        self.handle.consumer().position(partition)
    }

    /// Returns the distance from the [position](Self::position) to the end of the partition at the
    /// last fetch.
    pub fn lag(&self, partition: &TopicPartition) -> Option<i64> {
        if self.clock.process.is_forked() {
            return None;
        }
        self.handle.consumer().lag(partition)
    }

    /// Returns a snapshot of the metrics. docs/metrics.md lists them.
    pub fn metrics(&self) -> Metrics {
        self.meter().snapshot()
    }

    pub(crate) fn meter(&self) -> Meter<'_> {
        Meter::new(self.handle.consumer().client(), &self.clock)
    }

    /// Closes the consumer in the background, without callbacks. Its `poll` then returns None.
    pub fn close(&self) {
        if self.clock.process.is_forked() {
            return;
        }
        self.handle.close(self.clock.now() + DROP_TIMEOUT);
    }

    /// Returns a control for the lookups of partitions and offsets, which do not involve the group.
    pub(super) fn lookups(&self) -> ConsumerControl {
        let timeout = self.handle.config().consumer.api_timeout;
        ConsumerControl {
            handle: self.handle.consumer().clone(),
            clock: Arc::clone(&self.clock),
            timeout,
        }
    }

    /// Returns why there are no more records: None if the consumer was closed, otherwise an error.
    pub(super) fn ended<T>(&self) -> Result<Option<T>> {
        let view = self.handle.consumer().metadata().view();
        match &view.fatal {
            Some(reason) => {
                Err(Error::of_metadata(&MetadataError::Fatal(Arc::clone(reason)), &view))
            }
            None => Ok(None),
        }
    }
}

fn offset_of(position: HandledPosition) -> OffsetAndMetadata {
    OffsetAndMetadata::from(position.offset).leader_epoch(position.leader_epoch)
}

fn partition_of(record: &ConsumerRecord) -> TopicPartition {
    TopicPartition::new(Arc::clone(&record.topic), record.partition)
}
