//! [`Partitions`]: reads each partition in its own task.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use milena_core::cluster::TopicPartition;
use milena_core::consumer::group::ReaderPermission;

use super::{GroupConsumer, GroupControl, PollGuard};
use crate::consumer::records::{ConsumerRecord, ConsumerRecords};
use crate::error::{Error, ErrorKind, Result};

/// Returns a reader for each partition that is assigned to a [`GroupConsumer`]. Run each reader in
/// its own task, so that a slow partition does not delay the others.
///
/// ```no_run
/// # async fn store(_: &milena::ConsumerRecords) -> milena::Result<()> { Ok(()) }
/// # async fn run(consumer: milena::GroupConsumer) -> milena::Result<()> {
/// let mut partitions = consumer.into_partitions();
/// while let Some(mut partition) = partitions.next().await? {
///     tokio::spawn(async move {
///         while let Some(records) = partition.poll().await? { // None: the partition was revoked
///             store(&records).await?;
///             partition.commit().await?;
///         }
///         Ok::<_, milena::Error>(())
///     });
/// }
/// # Ok(())
/// # }
/// ```
///
/// Dropping this closes the consumer and ends all readers.
///
/// The consumer counts as polling while the program waits in [`next`](Self::next) or in any
/// reader's `poll`, so max.poll.interval.ms does not catch a single stuck reader. Readers cannot be
/// combined with a rebalance listener, and their offsets cannot be committed in a transaction.
#[derive(Debug)]
pub struct Partitions {
    consumer: GroupConsumer,
}

impl Partitions {
    pub(super) fn new(consumer: GroupConsumer) -> Self {
        if !consumer.control.clock.process.is_forked() {
            consumer.control.handle.split();
        }
        Self { consumer }
    }

    /// Waits for the next partition that needs a reader: a new one, or one whose reader was dropped
    /// while it was still assigned. The latter continues at its committed offset, after a pause of
    /// 100 ms to 1 s.
    /// Returns None when the consumer was closed through its
    /// [control](GroupConsumer::control).
    ///
    /// If this future is dropped, no partition is lost.
    ///
    /// # Errors
    /// The consumer has lost its membership. The next call joins the group again.
    /// [`ErrorKind::Config`] if the consumer has a [listener](super::RebalanceListener): readers
    /// replace its callbacks.
    pub async fn next(&mut self) -> Result<Option<PartitionReader>> {
        if self.consumer.callbacks.has_listener() {
            let text = "`into_partitions` never calls a rebalance listener: remove the listener, \
                and do its work where a reader begins and ends";
            return Err(Error::new(ErrorKind::Config, text));
        }
        self.consumer.check_source()?;

        let control = &self.consumer.control;
        let _poll = PollGuard::new(control, None);
        match control.unless_login_fails(poll_fn(|cx| control.handle.poll_partition(cx))).await? {
            Some(Ok(partition)) => Ok(Some(PartitionReader {
                control: control.clone(),
                partition,
                is_dropped: Arc::default(),
            })),
            Some(Err(error)) => Err(error),
            None => control.ended(),
        }
    }

    /// Returns a handle that can commit, seek and close from other tasks.
    pub fn control(&self) -> GroupControl {
        self.consumer.control()
    }

    /// Ends all readers and waits until they are dropped; they can still commit. Then closes the
    /// consumer. Takes at most `timeout`.
    ///
    /// If a reader is busy for too long, the consumer still auto-commits the handled records and
    /// leaves its group.
    ///
    /// # Errors
    /// Like [`GroupConsumer::close`].
    pub async fn close(self, timeout: Duration) -> Result<()> {
        self.consumer.close(timeout).await
    }

    /// Leaves the group at once, and closes the consumer. All readers must have ended, and must
    /// have waited for their last commits.
    #[cfg(feature = "processor")]
    pub(crate) async fn close_without_commit(self, timeout: Duration) {
        let GroupConsumer { control, driver, .. } = &self.consumer;
        if control.clock.process.is_forked() {
            return;
        }

        control.handle.close_without_commit(control.clock.now() + timeout);
        driver.ended().await;
    }
}

/// Reads one partition. Drop it when the partition is revoked: the rebalance waits for that, for at
/// most max.poll.interval.ms.
///
/// Outside a rebalance, max.poll.interval.ms does not detect a hanging reader, because the consumer
/// counts as polling while [`Partitions::next`] or any other reader is waiting.
#[derive(Debug)]
pub struct PartitionReader {
    pub(crate) control: GroupControl,
    partition: TopicPartition,
    /// Set when the reader is dropped. The futures of `revoked` and `lost` can outlive it, and
    /// would otherwise go on to wait for the partition's next reader.
    is_dropped: Arc<AtomicBool>,
}

impl PartitionReader {
    /// Returns the partition.
    pub fn topic_partition(&self) -> &TopicPartition {
        &self.partition
    }

    /// Waits for the next records. Returns None when the partition was revoked. You can still
    /// commit then.
    ///
    /// With each call, the records of earlier calls count as handled. If this future is dropped, no
    /// record is lost.
    ///
    /// # Errors
    /// The partition cannot be read. Drop this reader; [`Partitions::next`] then returns a new one.
    pub async fn poll(&mut self) -> Result<Option<ConsumerRecords>> {
        self.control.clock.process.check()?;

        let handle = &self.control.handle;
        let _poll = PollGuard::new(&self.control, Some(&self.partition));
        let fetched =
            poll_fn(|cx| handle.poll_fetched(&self.partition, cx, self.control.clock.now()));
        let polled = self.control.unless_login_fails(fetched).await?;
        Ok(polled.transpose()?.map(ConsumerRecords::new))
    }

    /// Completes when the partition is revoked or [lost](Self::lost), without a poll. Finish your
    /// work, commit, and drop the reader.
    ///
    /// The future does not borrow the reader, so it can wait beside [`poll`](Self::poll), or in
    /// another task.
    pub fn revoked(&self) -> impl Future<Output = ()> + Send + use<> {
        self.wait_for_permission(|permission| permission != ReaderPermission::Read)
    }

    /// Completes when the partition may have another owner, so that commits fail. Cancel your work.
    /// It also completes when the consumer is closed, and when the reader is dropped.
    pub fn lost(&self) -> impl Future<Output = ()> + Send + use<> {
        self.wait_for_permission(|permission| permission == ReaderPermission::Nothing)
    }

    fn wait_for_permission(
        &self,
        is_awaited: fn(ReaderPermission) -> bool,
    ) -> impl Future<Output = ()> + Send + use<> {
        let control = self.control.clone();
        let partition = self.partition.clone();
        let is_dropped = Arc::clone(&self.is_dropped);

        async move {
            while !control.clock.process.is_forked() {
                // Listen before the check, or a change between the two would be missed.
                let changed = control.handle.listen_to_reader_rights();
                if is_awaited(control.handle.reader_right(&partition))
                    || is_dropped.load(Ordering::Acquire)
                {
                    return;
                }
                changed.await;
            }
        }
    }

    /// Commits all records that [`poll`](Self::poll) has returned.
    ///
    /// If this future is dropped while it waits, the offsets may still be committed.
    ///
    /// # Errors
    /// Like [`GroupConsumer::commit`].
    pub async fn commit(&self) -> Result<()> {
        self.control.commit_partition(&self.partition).await
    }

    /// Commits the offset after this record. This record and all earlier ones then count as
    /// handled.
    ///
    /// If this future is dropped while it waits, the offsets may still be committed.
    ///
    /// # Errors
    /// Like [`GroupConsumer::commit`].
    pub async fn commit_record(&self, last_handled: &ConsumerRecord) -> Result<()> {
        self.control.commit_record(last_handled).await
    }
}

impl Drop for PartitionReader {
    fn drop(&mut self) {
        if self.control.clock.process.is_forked() {
            return;
        }
        self.is_dropped.store(true, Ordering::Release);
        self.control.handle.end_reading(&self.partition, self.control.clock.now());
    }
}
