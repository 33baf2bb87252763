//! [`Consumer`]: reads partitions without a group.

mod control;
mod stream;

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::marker::PhantomData;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

pub use control::ConsumerControl;
use milena_core::cluster::{PartitionInfo, TopicPartition};
use milena_core::consumer::{
    ConsumerConfig, ConsumerEngine, IsolationLevel, OffsetAndTimestamp, OffsetReset, StartAt,
};
use milena_core::metadata::check_topic_name;
use milena_core::metadata::{AuthenticationWatch, MetadataError};
use milena_metrics::Metrics;
pub use stream::ConsumerStream;
pub(crate) use stream::StreamedRecords;

use crate::client_config::{ClientConfig, DeferredGroupSettings, Settings};
use crate::clock::Clock;
use crate::consumer::records::{ConsumerRecord, ConsumerRecords};
use crate::driver::{self, DriverHandle};
use crate::error::{Error, ErrorKind, Result};
use crate::metadata::MetadataWatch;

/// Reads partitions that the program assigns, without a consumer group. It commits no offsets.
///
/// ```no_run
/// # async fn run() -> milena::Result<()> {
/// use milena::consumer::StartAt;
/// use milena::{Consumer, TopicPartition};
///
/// let mut consumer = Consumer::builder("localhost:9092").build()?;
/// consumer.assign([(TopicPartition::new("orders", 0), StartAt::Beginning)])?;
/// while let Some(records) = consumer.poll().await? {
///     for record in &records {
///         let record = record?;
///         println!("{}@{}: {:?}", record.key_str()?, record.offset, record.value);
///     }
/// }
/// # Ok(())
/// # }
/// ```
///
/// Dropping the consumer closes it in the background.
#[derive(Debug)]
pub struct Consumer {
    control: ConsumerControl,
    driver: DriverHandle,
    authentication: AuthenticationWatch,
    /// Whether a poll has begun and has not ended yet.
    is_polling: bool,
}

impl Consumer {
    /// Returns a builder with Kafka's defaults. `cluster` is a list of addresses, such as
    /// `host:port,host:port`, or a [`ClientConfig`].
    pub fn builder(cluster: impl Into<ClientConfig>) -> ConsumerBuilder {
        ConsumerBuilder::new(cluster.into())
    }

    /// Returns a builder with settings by their Kafka names, such as those of a [properties
    /// file](crate::properties::read).
    ///
    /// They may include the settings of a group, if you then call [`group`](ConsumerBuilder::group)
    /// or [`share_group`](ConsumerBuilder::share_group).
    pub fn from_properties<K: AsRef<str>, V: AsRef<str>>(
        properties: impl IntoIterator<Item = (K, V)>,
    ) -> ConsumerBuilder {
        let builder = ConsumerBuilder::new(ClientConfig::default());
        crate::properties::set_all(builder, properties, ConsumerBuilder::set)
    }

    /// Replaces the assigned partitions. A partition that stays with the same start keeps its
    /// position, its pause and its fetched records. To read it again, or to continue after its
    /// error, [seek](ConsumerControl::seek).
    ///
    /// # Errors
    /// A partition or an offset is negative. The assignment does not change.
    pub fn assign(
        &mut self,
        partitions: impl IntoIterator<Item = (TopicPartition, StartAt)>,
    ) -> Result<()> {
        self.control.clock.process.check()?;
        let starts: BTreeMap<_, _> = partitions.into_iter().collect();
        for (partition, start) in &starts {
            check_start_without_group(partition, *start)?;
        }

        self.control.handle.assign(starts);
        Ok(())
    }

    /// Waits for the next records of any partition. Returns None when the consumer was closed
    /// through its [control](Self::control).
    ///
    /// While no broker can be reached, or a topic does not exist, it continues to wait and logs the
    /// reason.
    ///
    /// Each call returns up to max.poll.records records from a single partition, in order. The list
    /// is empty if only transaction markers were fetched. If this future is dropped, no record is
    /// lost: the next call returns it.
    ///
    /// # Errors
    /// A partition cannot be read; [`Error::partition`] names it. Call `poll` again for the other
    /// partitions, and [seek](ConsumerControl::seek) to continue with this one. After
    /// [`ErrorKind::NotAuthorized`] it continues by itself once it has the permission. It is also
    /// an error if there is no partition to read. If no broker accepts the login, the error is
    /// [`ErrorKind::NotAuthenticated`]. A consumer that has logged in before first keeps trying for
    /// two minutes.
    pub async fn poll(&mut self) -> Result<Option<ConsumerRecords>> {
        let poll = RunningPoll(self);
        poll_fn(|cx| poll.0.poll_records(cx)).await
    }

    fn poll_records(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<ConsumerRecords>>> {
        self.control.clock.process.check()?;
        if !self.is_polling {
            self.is_polling = true;
            self.control.meter().begin_poll();
        }

        let Poll::Ready(next) = self.control.handle.poll_next(cx) else {
            let failure = ready!(self.authentication.poll_failure(cx));
            return Poll::Ready(Err(Error::from(failure)));
        };

        self.end_poll();
        Poll::Ready(match next {
            Some(fetched) => fetched.map(ConsumerRecords::new).map(Some),
            None => self.ended(),
        })
    }

    fn end_poll(&mut self) {
        if std::mem::take(&mut self.is_polling) {
            self.control.meter().end_poll(self.control.clock.now());
        }
    }

    /// Returns why there are no more records: None if the consumer was closed, otherwise an error.
    fn ended(&self) -> Result<Option<ConsumerRecords>> {
        let view = self.control.handle.metadata().view();
        if let Some(reason) = &view.fatal {
            return Err(Error::of_metadata(&MetadataError::Fatal(Arc::clone(reason)), &view));
        }
        if view.closed {
            return Ok(None);
        }

        let text =
            "the consumer has no partition to read: assign some, or seek in those that have failed";
        Err(Error::new(ErrorKind::Refused, text))
    }

    /// Returns the records one by one, as a `Stream`. It ends when the consumer is closed through
    /// its [control](Self::control).
    ///
    /// Dropping the stream loses no records: the next poll returns those that the stream has not
    /// returned.
    pub fn stream(&mut self) -> ConsumerStream<'_> {
        ConsumerStream::new(self)
    }

    /// Returns a handle that can pause, seek and close this consumer from other tasks, and while a
    /// stream borrows it.
    pub fn control(&self) -> ConsumerControl {
        self.control.clone()
    }

    /// Returns a snapshot of the metrics. docs/metrics.md lists them.
    pub fn metrics(&self) -> Metrics {
        self.control.metrics()
    }

    /// Returns the metadata of the cluster that this consumer has.
    pub fn metadata(&self) -> MetadataWatch {
        MetadataWatch::new(self.control.handle.metadata().clone(), Arc::clone(&self.control.clock))
    }

    /// Returns the partitions of a topic, sorted by id. Dropping the future has no effect.
    ///
    /// Like Kafka's consumer, it asks a broker each time, unless it reads a partition of this
    /// topic. Then the answer comes from its metadata, and can be metadata.max.age.ms old.
    ///
    /// # Errors
    /// There is no such topic ([`ErrorKind::UnknownTopic`]), or no broker answers within
    /// default.api.timeout.ms.
    pub async fn partitions_for(&self, topic: &str) -> Result<Vec<PartitionInfo>> {
        self.control.partitions_for(topic).await
    }

    /// Returns the offsets for these starts, for example the ends of partitions, or their first
    /// records of a day. Sends all requests at the same time. Dropping the future has no effect.
    ///
    /// ```no_run
    /// # async fn run(consumer: milena::Consumer) -> milena::Result<()> {
    /// use milena::consumer::StartAt;
    /// use milena::TopicPartition;
    ///
    /// let orders = TopicPartition::new("orders", 0);
    /// let ends = consumer.offsets_for([(orders.clone(), StartAt::End)]).await?;
    /// println!("the next record gets offset {}", ends[&orders]);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// A partition's leader refuses, or does not answer within default.api.timeout.ms.
    pub async fn offsets_for(
        &self,
        starts: impl IntoIterator<Item = (TopicPartition, StartAt)>,
    ) -> Result<BTreeMap<TopicPartition, i64>> {
        self.control.offsets_for(starts).await
    }

    /// Returns the first record of each partition with this timestamp or a later one, in
    /// milliseconds since the Unix epoch. Partitions without such a record are not in the map.
    /// Dropping the future has no effect.
    ///
    /// # Errors
    /// A timestamp is negative, or like [`offsets_for`](Self::offsets_for).
    pub async fn offsets_for_times(
        &self,
        times: impl IntoIterator<Item = (TopicPartition, i64)>,
    ) -> Result<BTreeMap<TopicPartition, OffsetAndTimestamp>> {
        self.control.offsets_for_times(times).await
    }

    /// Returns the last record of a partition, even if transaction markers or aborted records
    /// follow it. None if it has no record.
    ///
    /// The search replaces the assignment, even if this future is dropped.
    ///
    /// # Errors
    /// Like [`offsets_for`](Self::offsets_for) and [`poll`](Self::poll). [`ErrorKind::Timeout`] if
    /// the search has not advanced for default.api.timeout.ms, for example because the log was
    /// truncated meanwhile.
    pub async fn last_record(
        &mut self,
        partition: &TopicPartition,
    ) -> Result<Option<ConsumerRecord>> {
        let first = self.offsets_for([(partition.clone(), StartAt::Beginning)]).await?[partition];
        let mut end = self.offsets_for([(partition.clone(), StartAt::End)]).await?[partition];

        // Read backwards in growing windows, because the end of the log may hold only transaction
        // markers and aborted records.
        let mut last = None;
        let mut window = 2_i64;
        self.assign([])?;
        while last.is_none() && end > first {
            let from = first.max(end.saturating_sub(window));
            self.assign([(partition.clone(), StartAt::Offset(from))])?;
            while self.control.position(partition) < Some(end)
                && let Some(records) = self.poll_before(partition, end).await?
            {
                for record in &records {
                    last = Some(record?);
                }
            }

            end = from;
            window = window.saturating_mul(8);
        }

        self.assign([])?;
        Ok(last)
    }

    /// Polls for records that the log had before `end`. A truncation may have removed them since,
    /// and the poll would then wait forever, so it has a timeout.
    async fn poll_before(
        &mut self,
        partition: &TopicPartition,
        end: i64,
    ) -> Result<Option<ConsumerRecords>> {
        let client = self.control.handle.client().clone();
        let timeout = self.control.timeout;
        client.until(self.control.clock.now() + timeout, self.poll()).await.unwrap_or_else(|| {
            let text = format!(
                "{partition}: the records before offset {end} have not arrived within \
                 `default.api.timeout.ms` ({} ms): the leader cannot be reached, or it has \
                 removed them",
                timeout.as_millis()
            );
            Err(Error::new(ErrorKind::Timeout, text))
        })
    }

    /// Closes the consumer, and waits until its connections are closed. If this future is dropped,
    /// the consumer closes in the background.
    pub async fn close(self) {
        if self.control.clock.process.is_forked() {
            return;
        }
        self.control.close();
        self.driver.ended().await;
    }
}

/// Ends a poll in the metrics if its future is dropped.
struct RunningPoll<'a>(&'a mut Consumer);

impl Drop for RunningPoll<'_> {
    fn drop(&mut self) {
        self.0.end_poll();
    }
}

impl Drop for Consumer {
    fn drop(&mut self) {
        self.control.close();
    }
}

/// Refuses a negative partition or offset.
pub(crate) fn check_start(partition: &TopicPartition, start: StartAt) -> Result<()> {
    check_topic_name(&partition.topic)?;

    let what = match start {
        _ if partition.partition < 0 => "the partition is negative".to_owned(),
        StartAt::Offset(offset) if offset < 0 => format!("the offset {offset} is negative"),
        _ => return Ok(()),
    };
    Err(Error::misuse(partition, &what))
}

/// Like [`check_start`], and also refuses [`StartAt::Committed`].
fn check_start_without_group(partition: &TopicPartition, start: StartAt) -> Result<()> {
    check_start(partition, start)?;
    if start == StartAt::Committed {
        return Err(Error::misuse(partition, "only a consumer with a group has committed offsets"));
    }
    Ok(())
}

/// Collects the settings of a [`Consumer`]: by methods, or by their Kafka names with
/// [`set`](Self::set).
///
/// `C` is the type of the consumer: this one, or that of
/// [`milena::blocking`](crate::blocking::Consumer).
///
/// ```no_run
/// # async fn run() -> milena::Result<()> {
/// use milena::Consumer;
/// use milena::consumer::IsolationLevel;
///
/// let consumer = Consumer::builder("localhost:9092")
///     .isolation_level(IsolationLevel::ReadCommitted)
///     .set("fetch.max.wait.ms", "100")
///     .build()?; // for a member of a group, call `group` before `build`
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct ConsumerBuilder<C = Consumer> {
    pub(crate) settings: Settings<ConsumerConfig>,
    pub(crate) group_settings: DeferredGroupSettings,
    consumer: PhantomData<fn() -> C>,
}

impl<C: From<Consumer>> ConsumerBuilder<C> {
    pub(crate) fn new(cluster: ClientConfig) -> Self {
        let settings =
            cluster.into_settings(|client| ConsumerConfig { client, ..Default::default() });
        Self { settings, group_settings: DeferredGroupSettings::default(), consumer: PhantomData }
    }

    /// Sets a setting by its Kafka name, such as `fetch.min.bytes`. [`build`](Self::build) returns
    /// the first error.
    ///
    /// A setting of a group, such as `session.timeout.ms`, is an error only if the consumer is
    /// built without a group.
    #[must_use]
    pub fn set(mut self, key: &str, value: &str) -> Self {
        if !self.group_settings.try_defer(key, value) {
            self.settings.set(key, value);
        }
        self
    }

    /// Where to continue when a position is not in the log (auto.offset.reset). By default that is
    /// an error.
    #[must_use]
    pub fn auto_offset_reset(mut self, reset: OffsetReset) -> Self {
        self.settings.config.offset_reset = Some(reset);
        self
    }

    /// Whether to return records of open and aborted transactions (isolation.level; by default they
    /// are returned).
    #[must_use]
    pub fn isolation_level(mut self, level: IsolationLevel) -> Self {
        self.settings.config.isolation_level = level;
        self
    }

    /// The timeout for requests of partitions and offsets (default.api.timeout.ms; 60 s).
    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.settings.config.api_timeout = timeout;
        self
    }

    /// Starts the consumer, without partitions. It connects later.
    ///
    /// # Errors
    /// A setting is invalid or needs a group, the bootstrap list is empty, or the system cannot
    /// start a thread.
    pub fn build(mut self) -> Result<C> {
        self.group_settings.apply_to(&mut self.settings);
        let (config, channels) = self.settings.finish()?;
        config.client.validate()?;

        let clock = Arc::new(Clock::new());
        let (engine, handle) =
            ConsumerEngine::new(&config, clock.wall(), clock.machine.random_seed(), clock.now());

        let signal = Arc::clone(handle.client().signal());
        let max_frame = config.max_response_size();
        let driver = driver::spawn(
            "milena-consumer",
            engine,
            signal,
            Arc::clone(&clock),
            channels,
            max_frame,
        )?;

        let authentication = AuthenticationWatch::new(handle.metadata());
        let control = ConsumerControl { handle, clock, timeout: config.api_timeout };
        Ok(Consumer { control, driver, authentication, is_polling: false }.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn poll_without_partitions_is_an_error() -> Result<(), Box<dyn std::error::Error>> {
        let mut consumer = Consumer::builder("127.0.0.1:1").build()?;
        let error = consumer.poll().await.expect_err("no partition is assigned");
        assert!(error.to_string().contains("assign some"), "{error}");
        let error =
            consumer.control().pause(&TopicPartition::new("t", 0)).expect_err("not assigned");
        assert_eq!((error.topic(), error.partition()), (Some("t"), Some(0)));
        for (partition, start) in [(-1, StartAt::End), (0, StartAt::Offset(-1))] {
            consumer.assign([(TopicPartition::new("t", partition), start)]).expect_err("negative");
        }
        Ok(())
    }
}
