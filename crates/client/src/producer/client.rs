//! [`Producer`]: `send` queues a record, and its [`Delivery`] returns the record's partition and
//! offset.

use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use milena_core::cluster::{PartitionInfo, TopicInfo};
use milena_core::metadata::MetadataWait;
use milena_core::metrics::SensorId;
use milena_core::producer::{
    Append, AppendError, MemoryWait, PoolClosed, ProducerShared, Reservation, Undelivered,
};
use milena_core::record::{Record, RecordMetadata};
use milena_core::time::Instant;
use milena_metrics::Metrics;
use milena_protocol::records::Headers;

use super::delivery::{Deliveries, Delivery};
use super::extensions::{Interceptors, Partitioner};
use crate::clock::Clock;
use crate::dependency::WaitMark;
use crate::driver::DriverHandle;
use crate::error::{Error, ErrorKind, Result};
use crate::metadata::{self, MetadataWatch};
use crate::meters::Meter;
use crate::process::fork_error;

/// Sends records to Kafka.
///
/// ```no_run
/// # async fn run() -> milena::Result<()> {
/// use milena::{Producer, Record};
/// use std::time::Duration;
///
/// let producer = Producer::builder("localhost:9092").build()?;
/// let placed = producer.send_and_wait(Record::to("orders").key("42").value("created")).await?;
/// println!("{}-{} at {:?}", placed.topic, placed.partition, placed.offset);
/// producer.close(Duration::from_secs(10)).await?;
/// # Ok(())
/// # }
/// ```
///
/// To send many records from one task, queue them with [`send`](Self::send) and await their
/// deliveries later.
///
/// Cloning is cheap, and all clones are the same producer. When the last clone is dropped, the
/// producer closes in the background. It still sends the queued records within delivery.timeout.ms,
/// unless the process ends before. Call [`close`](Self::close) to wait for them.
#[derive(Clone, Debug)]
pub struct Producer {
    pub(crate) shared: Arc<ProducerShared>,
    pub(crate) clock: Arc<Clock>,
    pub(super) driver: DriverHandle,
    max_block: Duration,
    /// Larger records are refused. It is max.request.size, except for dead letters and in the
    /// rdkafka package.
    max_record_size: usize,
    /// None for most producers, so that they need only one check.
    pub(super) extensions: Option<Arc<Extensions>>,
    /// Closes the producer when its last clone is dropped.
    _closer: Arc<CloseOnDrop>,
}

/// The program's partitioner and interceptors.
#[derive(Clone, Debug, Default)]
pub(super) struct Extensions {
    pub(super) partitioner: Option<Arc<dyn Partitioner>>,
    pub(super) interceptors: Interceptors,
}

/// The response of the program's partitioner for one record. The partitioner may have state, so it
/// is asked only once.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PartitionChoice {
    is_made: bool,
    partition: Option<i32>,
}

impl PartitionChoice {
    fn apply_to<'a>(self, record: &Record<'a>) -> Record<'a> {
        Record { partition: record.partition.or(self.partition), ..*record }
    }
}

#[derive(Debug)]
struct CloseOnDrop {
    shared: Arc<ProducerShared>,
    clock: Arc<Clock>,
}

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        if self.clock.process.is_forked() {
            return;
        }

        let records = self.shared.accumulator().incomplete_records();
        if records > 0 && self.shared.transactions().is_none() && !self.shared.client().is_closing()
        {
            tracing::warn!(
                records,
                "a producer was dropped with unsent records: they are lost if the process ends \
                 now. Close the producer to wait for them"
            );
        }

        self.shared.begin_close(self.clock.now() + self.shared.config().delivery_timeout);
    }
}

impl Producer {
    /// Creates the producer for a running driver.
    pub(super) fn new(
        shared: Arc<ProducerShared>,
        clock: Arc<Clock>,
        driver: DriverHandle,
    ) -> Self {
        let max_block = shared.config().max_block;
        let closer =
            Arc::new(CloseOnDrop { shared: Arc::clone(&shared), clock: Arc::clone(&clock) });
        let max_record_size = shared.config().max_request_size;
        Self {
            shared,
            clock,
            driver,
            max_block,
            max_record_size,
            extensions: None,
            _closer: closer,
        }
    }

    /// Returns a clone that also accepts records above max.request.size.
    pub(crate) fn without_record_size_limit(&self) -> Self {
        Self { max_record_size: usize::MAX, ..self.clone() }
    }

    /// Sends a record without lingering, and returns its partition and offset when the broker has
    /// acknowledged it.
    ///
    /// Use this where a task cannot continue without the acknowledgement, as in the handler of an
    /// HTTP request. If the record's broker is idle, the record is sent at once. If a request is in
    /// flight, the record waits for the response, but no longer than one from [`send`](Self::send)
    /// would. So concurrent callers still share batches and requests.
    ///
    /// A record's place in its partition is fixed when it is queued, and **concurrent calls can be
    /// queued in any order**, even within one task, as with `join_all`. If the order matters, await
    /// [`send`](Self::send) for one record after the other and their deliveries later, or use
    /// [`send_all`](Self::send_all).
    ///
    /// Dropping this future, for example after a timeout, does not cancel a record that is queued
    /// already. That record may still be written, and if it fails, [`close`](Self::close) returns
    /// its error.
    ///
    /// franz-go: `ProduceSync`. Java's `send(record).get()` always waits for linger.ms.
    ///
    /// # Errors
    /// The record was not queued, or not delivered. [`Error::maybe_written`] says whether a broker
    /// may have it nevertheless.
    pub async fn send_and_wait(&self, record: Record<'_>) -> Result<RecordMetadata> {
        let delivery = self.send(record).await?;
        self.wait_without_linger(delivery).await
    }

    pub(super) async fn wait_without_linger(&self, delivery: Delivery) -> Result<RecordMetadata> {
        self.shared.accumulator().end_linger(&delivery.queued);
        delivery.await
    }

    /// Queues a record, and returns a future of its delivery. Copies the record's bytes.
    ///
    /// The record's batch waits for more records for up to linger.ms, even if you await the
    /// delivery at once. In that case, use [`send_and_wait`](Self::send_and_wait).
    ///
    /// This rarely waits: only while the topic's metadata is missing or buffer.memory is full, and
    /// for at most max.block.ms. If this future is dropped before it completes, the record is not
    /// queued.
    ///
    /// The record's place in its partition is fixed when this call returns, not when it begins.
    /// Concurrent calls that wait can overtake each other. To keep records in order, await each
    /// `send` before you begin the next, as the example of [`Delivery`] does.
    ///
    /// With the feature `opentelemetry`, the global propagator writes the current context into the
    /// headers. It replaces that of a forwarded record.
    ///
    /// ```compile_fail
    /// #![deny(unused_must_use)]
    /// # async fn run(producer: milena::Producer) -> milena::Result<()> {
    /// // Queued, but not delivered: the compiler warns.
    /// producer.send(milena::Record::to("orders").value("created")).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The record was not queued. [`ErrorKind`] is the reason.
    pub async fn send(&self, record: Record<'_>) -> Result<Delivery> {
        self.clock.process.check()?;

        let mut choice = PartitionChoice::default();
        if let Some(delivery) = self.append_to_open(&record, &mut choice) {
            return Ok(delivery);
        }

        // Boxed, so that the future of the common case stays small and fast.
        let queued = Box::pin(self.send_slowly(record, choice)).await;
        queued.map(|delivery| *delivery).map_err(|error| self.refuse(&record, error))
    }

    /// Like [`send`](Self::send), but never waits.
    ///
    /// # Errors
    /// [`ErrorKind::WouldBlock`] if the topic's metadata is missing or the buffer is full;
    /// otherwise like [`send`](Self::send). An error of the topic or partition is the last one that
    /// a broker returned. In all these cases, the producer requests the metadata again.
    pub fn try_send(&self, record: Record<'_>) -> Result<Delivery> {
        self.clock.process.check()?;

        let mut choice = PartitionChoice::default();
        if let Some(delivery) = self.append_to_open(&record, &mut choice) {
            return Ok(delivery);
        }
        self.try_send_aged(record, choice, Duration::ZERO)
            .map_err(|error| self.refuse(&record, error))
    }

    /// Reports a record that was not queued to the metrics and the interceptors. Returns the error
    /// for the caller.
    #[cold]
    fn refuse(&self, record: &Record<'_>, error: Error) -> Error {
        let error = error.of_producer();

        // `WouldBlock` is backpressure, after which the caller usually tries again.
        if error.kind() != ErrorKind::WouldBlock {
            self.meter().count(SensorId::RecordsFailed);
        }
        if let Some(extensions) = &self.extensions {
            extensions.interceptors.report_refusal(record, &error);
        }
        error
    }

    /// Like [`try_send`](Self::try_send). If the record opens a batch, `age` counts for linger.ms
    /// and delivery.timeout.ms.
    pub(crate) fn try_send_aged(
        &self,
        record: Record<'_>,
        mut choice: PartitionChoice,
        age: Duration,
    ) -> Result<Delivery> {
        self.clock.process.check()?;
        let headers = self.intercept(&record);
        let record = with_headers(record, headers.as_ref());

        let now = self.clock.now();
        let created_at = Instant::ORIGIN + (now - Instant::ORIGIN).saturating_sub(age);
        match self.append(&record, &mut choice, created_at, None)? {
            Some(Append::Appended(delivery)) => Ok(Delivery::new(delivery, self.clock.process)),
            Some(Append::NeedsMemory(_)) => {
                self.meter().count(SensorId::BufferExhausted);
                Err(would_block())
            }
            None => Err(self.request_metadata(record.topic, choice.apply_to(&record).partition)),
        }
    }

    /// Requests missing metadata without waiting. Returns the last error of the topic or partition,
    /// or else `WouldBlock`.
    pub(crate) fn request_metadata(&self, topic: &str, partition: Option<i32>) -> Error {
        let metadata = self.shared.metadata();
        let now = self.clock.now();
        let mut wait = MetadataWait::new(topic, partition, Instant::FAR_FUTURE);
        let error = match wait.poll(metadata, now) {
            Poll::Ready(Err(error)) => Some(error),
            _ => wait.last_error(metadata, now),
        };

        match error {
            Some(error) => Error::of_metadata(&error, &metadata.view()),
            None => would_block(),
        }
    }

    /// Queues records in order, and returns their deliveries. Waits like [`send`](Self::send). If
    /// this future is dropped before it completes, only some of the records are queued, starting
    /// with the first.
    ///
    /// ```no_run
    /// # async fn run(producer: milena::Producer) -> milena::Result<()> {
    /// use milena::Record;
    ///
    /// let lines = ["first", "second"];
    /// producer.send_all(lines.iter().map(|line| Record::to("lines").value(line))).await?.all().await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// A record was not queued, and the later ones were not tried. The records before it are
    /// queued, and will be sent: [`Deliveries::take_from`] returns their deliveries, and
    /// [`Error::maybe_written`] is true if there are any.
    // As an `async fn`, this would leave it to the caller to prove that the iterator is `Send`.
    // Under `tokio::spawn`, the compiler cannot prove that for a closure that returns a borrowed
    // record, and reports "implementation of `FnOnce` is not general enough". Collecting the
    // records would avoid that too, but would read the whole iterator without backpressure.
    pub fn send_all<'a>(
        &self,
        records: impl IntoIterator<Item = Record<'a>, IntoIter: Send>,
    ) -> impl Future<Output = Result<Deliveries>> + Send {
        let records = records.into_iter();
        async move {
            let mut deliveries = Deliveries::new();
            for record in records {
                match self.send(record).await {
                    Ok(delivery) => deliveries.push(delivery),
                    Err(error) => return Err(deliveries.into_error(error)),
                }
            }
            Ok(deliveries)
        }
    }

    /// Returns the partitions of a topic, sorted by id. If auto.create.topics.enable is set on the
    /// brokers, this can create the topic, like `send`. Dropping the future has no effect.
    ///
    /// For a topic that the producer already knows, the answer can be metadata.max.age.ms old. To
    /// see new partitions at once, first await [`MetadataWatch::refresh`].
    ///
    /// # Errors
    /// The topic does not exist, or its metadata was not available within max.block.ms.
    pub async fn partitions_for(&self, topic: &str) -> Result<Vec<PartitionInfo>> {
        self.clock.process.check()?;
        let deadline = self.clock.now() + self.max_block;
        Ok(self.wait_on_metadata(&Record::to(topic), deadline).await?.partitions.clone())
    }

    /// Waits until all records that are queued now are acknowledged or have failed. Sends batches
    /// without waiting for linger.ms. Dropping the future only ends the wait.
    ///
    /// # Errors
    /// Some of these records were not delivered. The message says how many, and includes the error
    /// of the first one. Records that have failed before this call do not count: their [`Delivery`]
    /// or [`close`](Self::close) returns the error.
    pub async fn flush(&self) -> Result<()> {
        if self.clock.process.is_forked() {
            return Err(fork_error().with_maybe_written(true));
        }

        let _timer = self.meter().time(SensorId::FlushTime);
        let _mark = WaitMark::for_producer();
        // This waits for whole batches, and so also for records that join an open batch after the
        // call. If their partition has no leader, that can take twice delivery.timeout.ms.
        self.shared.flush().await.map_err(Error::from)
    }

    /// Returns the [fatal](Error::is_fatal) error that has ended this producer, if there was one.
    /// Only a new producer can send records then. This call does not wait, so it suits a probe.
    pub fn fatal_error(&self) -> Option<Error> {
        if self.clock.process.is_forked() {
            return Some(fork_error());
        }
        let of_records = self.shared.accumulator().fatal_error().map(Error::from);
        of_records.or_else(|| metadata::fatal_error(&self.shared.metadata().view()))
    }

    /// Closes the producer: refuses new records, sends the queued ones for at most `timeout`, and
    /// fails the rest. Callers that wait in [`send`](Self::send) get an error. If this future is
    /// dropped, the producer closes in the background.
    ///
    /// # Errors
    /// Some records were not delivered: queued ones, or earlier ones whose error no [`Delivery`]
    /// has returned. The message says how many, and includes the first error that was not returned.
    pub async fn close(&self, timeout: Duration) -> Result<()> {
        if self.clock.process.is_forked() {
            return Err(fork_error().with_maybe_written(true));
        }

        self.shared.begin_close(self.clock.now() + timeout);
        let flush = self.shared.flush();
        self.driver.ended().await;

        // Report the larger of two counts: the records that have failed during the close, and those
        // whose failure no `Delivery` has returned. Do not add them, because a record can be in
        // both. The error is one that the program has not had, if there is one.
        let during_close = flush.await.err();
        let failures = self.shared.unread_failures().into_iter().chain(during_close);
        let failed = failures.reduce(|unread, during_close| Undelivered {
            records: unread.records.max(during_close.records),
            maybe_written: unread.maybe_written || during_close.maybe_written,
            error: unread.error,
        });
        match failed {
            Some(failed) => Err(Error::from(failed)),
            None => Ok(()),
        }
    }

    /// Returns a snapshot of the metrics. docs/metrics.md lists them.
    ///
    /// ```no_run
    /// # fn run(producer: milena::Producer) {
    /// let metrics = producer.metrics();
    /// println!("{:?} records have failed", metrics.get("record-error-total"));
    /// let page = metrics.to_prometheus();
    /// # }
    /// ```
    pub fn metrics(&self) -> Metrics {
        self.meter().snapshot()
    }

    /// Returns the number of records that are queued or in flight. It shows the simulation when
    /// `send_and_wait` has queued its record.
    #[cfg(feature = "simulation")]
    #[doc(hidden)]
    pub fn incomplete_records(&self) -> usize {
        self.shared.accumulator().incomplete_records()
    }

    pub(crate) fn meter(&self) -> Meter<'_> {
        Meter::new(self.shared.client(), &self.clock)
    }

    /// Returns the metadata of the cluster that this producer has.
    pub fn metadata(&self) -> MetadataWatch {
        MetadataWatch::new(self.shared.metadata().clone(), Arc::clone(&self.clock))
    }

    /// The fast path of `send`, for a known topic and an open batch with room. None if `send` needs
    /// the slow path.
    #[inline]
    fn append_to_open(
        &self,
        record: &Record<'_>,
        choice: &mut PartitionChoice,
    ) -> Option<Delivery> {
        #[cfg(feature = "opentelemetry")]
        if crate::trace_context::is_active() {
            return None;
        }

        let view = self.shared.metadata().view();
        let topic = view.cluster.topic(record.topic)?;
        if let Some(extensions) = &self.extensions {
            // Interceptors must be called once per record, so only the slow path calls them.
            if !extensions.interceptors.is_empty() {
                return None;
            }
            return self.append_placed(&extensions.place(record, topic, choice), topic);
        }

        self.append_placed(record, topic)
    }

    #[inline]
    fn append_placed(&self, record: &Record<'_>, topic: &TopicInfo) -> Option<Delivery> {
        let timestamp =
            record.timestamp.unwrap_or_else(|| self.clock.wall_millis(self.clock.now()));
        let delivery = self.shared.accumulator().append_to_open(topic, record, timestamp)?;
        Some(Delivery::new(delivery, self.clock.process))
    }

    /// Returns `Ok(None)` if the topic or the partition is not in the current metadata.
    fn append(
        &self,
        record: &Record<'_>,
        choice: &mut PartitionChoice,
        now: Instant,
        memory: Option<Reservation>,
    ) -> Result<Option<Append>> {
        let view = self.shared.metadata().view();
        let Some(topic) = view.cluster.topic(record.topic) else { return Ok(None) };
        let record = match &self.extensions {
            Some(extensions) => extensions.place(record, topic, choice),
            None => *record,
        };

        // The partition may be newer than the metadata, so the caller waits for newer metadata.
        let is_unknown_partition = record.partition.is_some_and(|id| topic.partition(id).is_none());
        if topic.partitions.is_empty() || is_unknown_partition {
            return Ok(None);
        }

        let timestamp = record.timestamp.unwrap_or_else(|| self.clock.wall_millis(now));
        Ok(Some(self.shared.accumulator().append_up_to(
            self.max_record_size,
            topic,
            &record,
            timestamp,
            now,
            memory,
        )?))
    }

    /// The slow path of `send`. It waits for metadata and memory until the record is appended, or
    /// until max.block.ms has passed.
    async fn send_slowly(
        &self,
        record: Record<'_>,
        mut choice: PartitionChoice,
    ) -> Result<Box<Delivery>> {
        let headers = self.intercept(&record);
        let record = with_headers(record, headers.as_ref());
        let started = self.clock.now();
        let deadline = started + self.max_block;
        let mut attempt = self.append(&record, &mut choice, started, None)?;

        loop {
            let memory = match attempt {
                Some(Append::Appended(delivery)) => {
                    return Ok(Box::new(Delivery::new(delivery, self.clock.process)));
                }
                Some(Append::NeedsMemory(wait)) => {
                    let mut wait = wait;
                    let _timer = self.meter().time(SensorId::BufferWaitTime);
                    let _mark = WaitMark::for_producer();
                    match self.shared.client().until(deadline, &mut wait).await {
                        Some(Ok(reservation)) => Some(reservation),
                        // The next attempt returns the error of the closed producer.
                        Some(Err(PoolClosed)) => None,
                        None => return Err(self.buffer_full(&wait).into()),
                    }
                }
                // The topic or the partition is not in the metadata yet.
                None => {
                    self.wait_on_metadata(&choice.apply_to(&record), deadline).await?;
                    None
                }
            };

            attempt = self.append(&record, &mut choice, self.clock.now(), memory)?;
        }
    }

    /// Adds the trace context, and calls the interceptors. Returns all headers of the record,
    /// unless there is nothing to add.
    fn intercept(&self, record: &Record<'_>) -> Option<Headers> {
        #[cfg(feature = "opentelemetry")]
        let traced = crate::trace_context::inject(record);
        #[cfg(not(feature = "opentelemetry"))]
        let traced = None;

        match &self.extensions {
            Some(extensions) if !extensions.interceptors.is_empty() => {
                Some(extensions.interceptors.headers_of(&with_headers(*record, traced.as_ref())))
            }
            _ => traced,
        }
    }

    async fn wait_on_metadata(
        &self,
        record: &Record<'_>,
        deadline: Instant,
    ) -> Result<Arc<TopicInfo>> {
        let _timer = self.meter().time(SensorId::MetadataWaitTime);
        let _mark = WaitMark::for_producer();
        let wait = MetadataWait::new(record.topic, record.partition, deadline);
        metadata::wait_for_topic(self.shared.client(), &self.clock, wait).await
    }

    fn buffer_full(&self, wait: &MemoryWait) -> AppendError {
        self.meter().count(SensorId::BufferExhausted);
        let pool = self.shared.accumulator().pool();
        let needed = wait.needed();
        let waited = self.max_block;
        match wait.unavailable_reason() {
            Some(reason) => {
                AppendError::UnavailableMemoryFull { reason, needed, share: pool.share(), waited }
            }
            None => AppendError::BufferFull { needed, total: pool.total(), waited },
        }
    }
}

impl Extensions {
    /// Returns the record with the partition from the program's partitioner.
    fn place<'a>(
        &self,
        record: &Record<'a>,
        topic: &TopicInfo,
        choice: &mut PartitionChoice,
    ) -> Record<'a> {
        if !choice.is_made && record.partition.is_none() && !topic.partitions.is_empty() {
            let partition = self
                .partitioner
                .as_ref()
                .and_then(|partitioner| partitioner.partition(record, topic));
            *choice = PartitionChoice { is_made: true, partition };
        }
        choice.apply_to(record)
    }
}

/// Returns the record with the headers from the interceptors, if there are any.
fn with_headers<'a>(record: Record<'a>, headers: Option<&'a Headers>) -> Record<'a> {
    match headers {
        Some(_) => Record { headers: &[], forwarded_headers: headers, ..record },
        None => record,
    }
}

fn would_block() -> Error {
    Error::new(ErrorKind::WouldBlock, "the record cannot be queued without waiting")
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use milena_core::config::ProducerConfig;
    use milena_core::engine::{Command, Engine, Event};
    use milena_core::producer::ProducerEngine;

    use super::*;
    use crate::blocking::wait;
    use crate::driver;
    use crate::transport::{ChannelBuilder, TcpConnector};

    /// An engine that panics once `now` is set, to simulate a bug.
    struct Panics {
        engine: ProducerEngine,
        now: Arc<AtomicBool>,
    }

    impl Engine for Panics {
        fn handle_event(&mut self, event: Event, now: Instant) {
            self.engine.handle_event(event, now);
        }

        fn poll(&mut self, now: Instant) {
            assert!(!self.now.load(Ordering::Relaxed), "this panic is part of a test");
            self.engine.poll(now);
        }

        fn poll_command(&mut self) -> Option<Command> {
            self.engine.poll_command()
        }

        fn next_timeout(&self) -> Option<Instant> {
            self.engine.next_timeout()
        }

        fn is_closed(&self) -> bool {
            self.engine.is_closed()
        }
    }

    #[test]
    fn send_waits_for_max_block_ms_without_a_runtime() -> Result<(), Box<dyn std::error::Error>> {
        // A listener that accepts connections but never answers.
        let broker = std::net::TcpListener::bind("127.0.0.1:0")?;
        let builder = Producer::builder(broker.local_addr()?.to_string()).set("max.block.ms", "20");
        let producer = builder.build()?;
        let error = wait(producer.send(Record::to("t").value("v"))).expect_err("no broker answers");
        assert_eq!(error.kind(), ErrorKind::Unreachable, "{error}");
        Ok(())
    }

    #[tokio::test]
    async fn waiting_callers_get_an_error_when_the_driver_panics()
    -> Result<(), Box<dyn std::error::Error>> {
        // A listener that accepts connections but never answers.
        let broker = std::net::TcpListener::bind("127.0.0.1:0")?;
        let mut config = ProducerConfig::default();
        config.set("bootstrap.servers", &broker.local_addr()?.to_string())?;
        let clock = Arc::new(Clock::new());
        let (engine, shared) = ProducerEngine::new(config, 1, clock.now());
        let signal = Arc::clone(shared.signal());
        let now = Arc::<AtomicBool>::default();
        let engine = Panics { engine, now: Arc::clone(&now) };
        let driver = driver::spawn(
            "milena-test",
            engine,
            signal,
            Arc::clone(&clock),
            ChannelBuilder::plaintext(TcpConnector::default()),
            1 << 20,
        )?;
        let producer = Producer::new(shared, clock, driver);

        let record = Record::to("t").value("v");
        let (sent, ()) = tokio::join!(producer.send(record), async {
            now.store(true, Ordering::Relaxed);
            producer.shared.signal().notify();
        });
        for outcome in [sent, producer.try_send(record)] {
            let error = outcome.expect_err("there is no driver");
            assert_eq!((error.kind(), error.is_fatal()), (ErrorKind::Bug, true), "{error}");
        }
        producer.flush().await?;
        producer.close(Duration::from_secs(60)).await?;
        Ok(())
    }
}
