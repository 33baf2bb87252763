//! [`BatchProcessor`]: collects the settings for a batch handler, and runs it.
//!
//! The `Batcher` in the core makes the decisions, and its file states their rules. `BatchLoop` connects it with the consumer and the handler.

mod batch_loop;

use std::future::pending;
use std::time::Duration;

use batch_loop::BatchLoop;
use milena_core::consumer::Handling;
use milena_core::consumer::processing::{BatchLimits, Batcher};

use super::dead_letter::DeadLetterTopic;
use super::handler::HandlerError;
use super::rules::Backoff;
use super::settings::{self, HandlerSettings};
use crate::consumer::group::{GroupConsumer, GroupControl, WithoutCommits};
use crate::consumer::records::ConsumerRecord;
use crate::error::Result;
use crate::producer::client::Producer;

const DEFAULT_LIMITS: BatchLimits =
    BatchLimits { max_records: 1_000, max_bytes: 16 << 20, max_wait: Duration::from_millis(500) };

impl GroupConsumer {
    /// Runs a handler for batches of records, for example to write them to a database. Needs the feature `processor`.
    ///
    /// ```no_run
    /// # async fn insert(_: &[milena::ConsumerRecord]) -> std::io::Result<()> { Ok(()) }
    /// # async fn run(mut consumer: milena::GroupConsumer, producer: milena::Producer) -> milena::Result<()> {
    /// use std::time::Duration;
    ///
    /// consumer.subscribe(["clicks"])?;
    /// consumer
    ///     .process_batches()
    ///     .max_records(5_000)
    ///     .max_wait(Duration::from_secs(1))
    ///     .dead_letter(&producer, "clicks.dlq")
    ///     .run_until(tokio::signal::ctrl_c(), async |records| Ok(milena::dependency(insert(records)).await?))
    ///     .await
    /// # }
    /// ```
    pub fn process_batches(self) -> BatchProcessor {
        self.control().convert(Handling::Processor);
        BatchProcessor { consumer: self, limits: DEFAULT_LIMITS, settings: HandlerSettings::new() }
    }
}

/// Runs a handler for batches of the records of a [`GroupConsumer`], made by [`GroupConsumer::process_batches`].
///
/// A batch has records of several partitions, and those of each partition are in order. One call runs at a time, and the next batch fills
/// meanwhile. No commit moves past a record until a call with it has succeeded, or its dead letter is acknowledged.
///
/// | if the handler | then |
/// |---|---|
/// | returns `Ok` | all records of the batch are finished |
/// | fails within [`dependency`](crate::dependency()) | it gets the same batch again after a backoff, until the dependency is back |
/// | times out within `dependency` | the same happens, but the batch is halved, because it may be too large |
/// | returns a [permanent](HandlerError::permanent) error, even within `dependency`, or fails in any other way | the batch is halved until the bad record is alone, which is then retried and becomes a dead letter |
///
/// So the handler sees records again after a failure, and also after a crash. It must be atomic or idempotent to store no record twice
/// within a run, and idempotent to store none twice at all.
///
/// ```no_run
/// # async fn upsert(_: &[milena::ConsumerRecord]) -> Result<(), milena::processor::HandlerError> { Ok(()) }
/// # async fn run(mut consumer: milena::GroupConsumer, producer: milena::Producer) -> milena::Result<()> {
/// use std::time::Duration;
///
/// consumer.subscribe(["payments"])?;
/// consumer
///     .process_batches()
///     .max_records(5_000)
///     .handler_timeout(Duration::from_secs(5))
///     .dead_letter(&producer, "payments.dlq")
///     .run_until(tokio::signal::ctrl_c(), async |records| {
///         // `upsert` returns `HandlerError::permanent` if the database rejects a row.
///         Ok(milena::dependency(upsert(records)).await?)
///     })
///     .await?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
#[must_use = "a processor does nothing until it is run"]
pub struct BatchProcessor {
    consumer: GroupConsumer,
    limits: BatchLimits,
    settings: HandlerSettings,
}

impl BatchProcessor {
    /// Returns a handle that can pause, seek and close from other tasks, like [`Processor::control`](super::Processor::control).
    pub fn control(&self) -> GroupControl<WithoutCommits> {
        self.consumer.control().without_commits()
    }

    /// Sets the number of records at which a batch ends (1,000). It is independent of max.poll.records.
    pub fn max_records(mut self, records: usize) -> Self {
        self.limits.max_records = records;
        self
    }

    /// Sets the size of keys, values and headers at which a batch ends (16 MiB). The record that reaches this size is still part of the
    /// batch. At most two batches are in memory: the one in the handler, and the next one.
    pub fn max_bytes(mut self, bytes: usize) -> Self {
        self.limits.max_bytes = bytes;
        self
    }

    /// Sets how long the first record of a batch waits for more (500 ms). With zero, each call gets what has arrived during the last one.
    pub fn max_wait(mut self, wait: Duration) -> Self {
        self.limits.max_wait = wait;
        self
    }

    /// Sets how often a record is tried once halving has left it alone. The default is 5 attempts, with a backoff that starts at 100 ms.
    /// All other records wait meanwhile, so return a [permanent](HandlerError::permanent) error where a retry cannot help.
    ///
    /// The failure of a [`dependency`](crate::dependency()) does not count as an attempt. It uses the same backoff, capped at 2 s.
    pub fn retry(mut self, backoff: Backoff) -> Self {
        self.settings.retry = backoff;
        self
    }

    /// Drops the future of the handler after this time, and halves its batch. By default there is no limit.
    ///
    /// The limit applies to each call of a [`dependency`](crate::dependency()), and separately to the handler's own work. Only a timeout in
    /// its own work can turn a record into a dead letter. See [`Processor::handler_timeout`](super::Processor::handler_timeout).
    ///
    /// Each new batch has the full size again, so lower `max_records` if the log keeps reporting timeouts while the database is healthy.
    pub fn handler_timeout(mut self, timeout: Duration) -> Self {
        self.settings.handler_timeout = Some(timeout);
        self
    }

    /// Writes records whose retries are exhausted to this topic, like [`Processor::dead_letter`](super::Processor::dead_letter). Without a
    /// dead-letter topic, such a record ends the run. While a dead letter cannot be written, all later records wait.
    pub fn dead_letter(mut self, producer: &Producer, topic: &str) -> Self {
        self.settings.dead_letters = Some(DeadLetterTopic::new(producer, topic));
        self
    }

    /// Sets how long a rebalance or a shutdown may take to flush the running batch and the next one (10 s by default). Then the call is
    /// dropped, and the unfinished records are redelivered. The time can be at most a third of max.poll.interval.ms.
    pub fn drain_timeout(mut self, timeout: Duration) -> Self {
        self.settings.drain_timeout = Some(timeout);
        self
    }

    /// Reports the steps of the partitions to a simulation.
    #[cfg(feature = "simulation")]
    #[doc(hidden)]
    pub fn observer(mut self, observer: super::observer::ProcessorObserver) -> Self {
        self.settings.observer = observer;
        self
    }

    /// Like [`run_until`](Self::run_until), without a shutdown.
    ///
    /// # Errors
    /// The same as there.
    pub async fn run(
        self,
        handler: impl AsyncFnMut(&[ConsumerRecord]) -> Result<(), HandlerError>,
    ) -> Result<()> {
        self.run_until(pending::<()>(), handler).await
    }

    /// Calls the handler for each batch until `shutdown` completes. Then flushes the waiting records, commits, and closes the consumer.
    ///
    /// A batch is never empty. The handler runs within this future, on any executor, and can change what it borrows from the caller, such
    /// as a connection. To pass this future to `tokio::spawn`, write `async move |records|` and let the handler own its state. Otherwise
    /// the compiler reports that an implementation of `Send` or `AsyncFnMut` "is not general enough".
    ///
    /// A handler that panics has failed. A call is dropped at its timeout, at the end of the [`drain_timeout`](Self::drain_timeout), and
    /// when one of its partitions is lost. So do not keep rows from one call for the next: build them from `records` each time.
    ///
    /// If this future is dropped, or the consumer is [closed](crate::consumer::GroupControl::close), the call is dropped at once. The
    /// unfinished records are redelivered.
    ///
    /// # Errors
    /// The same as for [`Processor::run_until`](super::Processor::run_until).
    pub async fn run_until(
        self,
        shutdown: impl Future,
        handler: impl AsyncFnMut(&[ConsumerRecord]) -> Result<(), HandlerError>,
    ) -> Result<()> {
        let Self { consumer, limits, settings } = self;
        let control = consumer.control();
        let commits = settings
            .check(&control, &[("max_records", limits.max_records), ("max_bytes", limits.max_bytes)])?;
        let policy =
            settings.retry.into_policy(settings.dead_letter_topic(), control.clock.machine.random_seed());
        let mut partitions = consumer.into_partitions();
        let batch_loop =
            BatchLoop::new(Batcher::new(limits, commits, policy), settings.readers(&mut partitions));
        let result = batch_loop.run(&settings, shutdown, handler).await;
        settings::close(partitions).await;
        result
    }
}
