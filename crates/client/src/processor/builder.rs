//! [`Processor`]: collects the settings, and runs the handler.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use milena_core::config::Acks;
use milena_core::consumer::Handling;

use super::dead_letter::DeadLetterTopic;
use super::handler::{self, HandlerError};
#[cfg(feature = "simulation")]
use super::observer::{ProcessorEvent, ProcessorObserver};
use super::rules::{Backoff, Order, Rules, WaitingLimit};
use super::run::Run;
use super::scheduler::{Scheduler, Task, TaskOutcome};
use crate::consumer::group::{GroupConsumer, GroupControl, WithoutCommits};
use crate::consumer::records::ConsumerRecord;
use crate::error::{Error, Result};
use crate::producer::client::Producer;

const CONCURRENCY: usize = 100;
const RETRY: Backoff = Backoff::exponential(Duration::from_millis(100));
/// By default, a partition may have this many waiting records for each concurrent handler.
const WAITING_PER_HANDLER: usize = 10;
const WAITING_RECORDS_MIN: usize = 1_000;
const WAITING_BYTES: usize = 16 << 20;
/// The default drain timeout. Together with the next two timeouts, it fits into the 30 s that Kubernetes allows for a shutdown.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);
const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The parts of the rebalance timeout for the drain and for its commit. A member may need the other half to notice the rebalance.
const DRAIN_SHARE: u32 = 3;
const COMMIT_SHARE: u32 = 6;

impl GroupConsumer {
    /// Runs a handler for each record, concurrently and in this order. Needs the feature `processor`.
    ///
    /// ```no_run
    /// # async fn charge(_: &milena::ConsumerRecord) -> std::io::Result<()> { Ok(()) }
    /// # async fn run(mut consumer: milena::GroupConsumer, producer: milena::Producer) -> milena::Result<()> {
    /// use milena::processor::{Backoff, Order};
    /// use std::time::Duration;
    ///
    /// consumer.subscribe(["orders"])?;
    /// consumer
    ///     .process(Order::ByKey)
    ///     .concurrency(200)
    ///     .retry(Backoff::exponential(Duration::from_millis(100)).attempts(4))
    ///     .dead_letter(&producer, "orders.dlq")
    ///     .run_until(tokio::signal::ctrl_c(), async |record| Ok(charge(&record).await?))
    ///     .await
    /// # }
    /// ```
    pub fn process(self, order: Order) -> Processor {
        self.control().convert(Handling::Processor);
        Processor {
            consumer: self,
            order,
            concurrency: CONCURRENCY,
            retry: RETRY,
            handler_timeout: None,
            waiting_records: None,
            waiting_bytes: WAITING_BYTES,
            dead_letters: None,
            drain_timeout: None,
            #[cfg(feature = "simulation")]
            observer: ProcessorObserver::default(),
        }
    }
}

/// Runs a handler for each record of a [`GroupConsumer`], made by [`GroupConsumer::process`].
///
/// No commit moves past a record until its handler has succeeded, or its dead letter is acknowledged. That holds with and without
/// auto-commit. After a crash, records are redelivered: a handler must be able to repeat its work.
#[derive(Debug)]
#[must_use = "a processor does nothing until it is run"]
pub struct Processor {
    consumer: GroupConsumer,
    order: Order,
    concurrency: usize,
    retry: Backoff,
    handler_timeout: Option<Duration>,
    waiting_records: Option<usize>,
    waiting_bytes: usize,
    dead_letters: Option<DeadLetterTopic>,
    drain_timeout: Option<Duration>,
    #[cfg(feature = "simulation")]
    observer: ProcessorObserver,
}

impl Processor {
    /// Returns a handle that can pause, seek and close from other tasks. Its metrics include those of the processor. A pause or a seek
    /// affects only the records that are not polled yet. It has no methods that commit:
    ///
    /// ```compile_fail,E0599
    /// fn skip(processor: milena::processor::Processor, record: milena::ConsumerRecord) {
    ///     processor.control().commit_record(&record);
    /// }
    /// ```
    pub fn control(&self) -> GroupControl<WithoutCommits> {
        self.consumer.control().without_commits()
    }

    /// Sets how many handlers run at the same time, for all partitions together (100). A record that waits for a retry does not count.
    pub fn concurrency(mut self, handlers: usize) -> Self {
        self.concurrency = handlers;
        self
    }

    /// Sets how often a record is tried. The default is 5 attempts, with a backoff that starts at 100 ms. Later records with the same key
    /// wait meanwhile.
    ///
    /// The failure of a [`dependency`](crate::dependency()) does not count as an attempt. It uses the same backoff, capped at 2 s. After 20
    /// such failures in a row, the circuit breaker lets only four calls start each second, until one succeeds.
    pub fn retry(mut self, backoff: Backoff) -> Self {
        self.retry = backoff;
        self
    }

    /// Drops the future of a handler after this time, and counts that as a failed attempt. By default there is no limit.
    ///
    /// Only a timeout in the handler's own work counts as an attempt. Time spent waiting for a [`dependency`](crate::dependency()) or a
    /// schema registry is measured by a second clock with the same limit. When that clock runs out, the record is retried without using up
    /// an attempt. Each answer from the dependency resets the second clock. Both clocks stop while the handler waits for a
    /// [`Producer`], which has its own timeouts, and while other handlers block the thread.
    ///
    /// Work that the handler has spawned or sent continues. It can then end after the retry, and after later records of its key.
    pub fn handler_timeout(mut self, timeout: Duration) -> Self {
        self.handler_timeout = Some(timeout);
        self
    }

    /// Writes records whose retries are exhausted to this topic. Without a dead-letter topic, such a record ends the run.
    ///
    /// A dead letter has the key, value and headers of its record, a new timestamp, and the headers `__dlq.errors.topic`, `.partition`,
    /// `.offset`, `.group`, `.delivery.count` and `.message`, like those of Kafka's share groups. `.copy` marks it as a whole record for
    /// `milena replay`. While it cannot be written, later records with the same key wait. The producer's `max.request.size` does not apply
    /// to it, but the topic's `max.message.bytes` does.
    pub fn dead_letter(mut self, producer: &Producer, topic: &str) -> Self {
        self.dead_letters =
            Some(DeadLetterTopic { producer: producer.without_record_size_limit(), name: topic.into() });
        self
    }

    /// Sets how many records of a partition may wait until the partition pauses (10 times the concurrency, at least 1,000).
    ///
    /// A record waits until it and all earlier ones of its partition are finished, because no commit can cover it before. So this also limits
    /// how many finished records are redelivered if a slow record misses the [`drain_timeout`](Self::drain_timeout).
    pub fn max_waiting_records(mut self, records: usize) -> Self {
        self.waiting_records = Some(records);
        self
    }

    /// Sets the size of a partition's unfinished keys, values and headers at which the partition pauses (16 MiB).
    pub fn max_waiting_bytes(mut self, bytes: usize) -> Self {
        self.waiting_bytes = bytes;
        self
    }

    /// Sets how long a rebalance or a shutdown waits for work in progress (10 s by default). That includes every record up to the highest
    /// offset that has started. Then their handlers are dropped. The time can be at most a third of max.poll.interval.ms, which is the
    /// rebalance timeout.
    ///
    /// The records of a key run one after the other, so a long queue for one key may not finish in time. Its unfinished records and all
    /// later ones of the partition are then redelivered, and a warning says how many that concerns.
    pub fn drain_timeout(mut self, timeout: Duration) -> Self {
        self.drain_timeout = Some(timeout);
        self
    }

    /// Reports the steps of the partitions to a simulation.
    #[cfg(feature = "simulation")]
    #[doc(hidden)]
    pub fn observer(mut self, observer: ProcessorObserver) -> Self {
        self.observer = observer;
        self
    }

    /// Like [`run_until`](Self::run_until), without a shutdown.
    ///
    /// # Errors
    /// The same as there.
    pub async fn run<F>(self, handler: impl Fn(ConsumerRecord) -> F) -> Result<()>
    where
        F: Future<Output = Result<(), HandlerError>>,
    {
        self.run_until(pending::<()>(), handler).await
    }

    /// Calls the handler for each record until `shutdown` completes. Then finishes the started work, commits, and closes the consumer.
    ///
    /// All handlers run within this future, on any executor, and can borrow from the caller: write `async |record| ...` without `move`.
    /// They share one thread, so a handler that blocks or computes for long must pass that work to another one, for example with
    /// `spawn_blocking`. A handler that panics has failed, and is retried. A handler is dropped at its timeout, at the end of the
    /// [`drain_timeout`](Self::drain_timeout), and when its partition is lost.
    ///
    /// If this future is dropped, or the consumer is [closed](crate::consumer::GroupControl::close), all handlers are dropped at once.
    /// Their records are redelivered.
    ///
    /// # Errors
    /// After each error, the processor first shuts down as usual.
    ///
    /// - A record's retries are exhausted, and the dead-letter topic is not configured or has permanently rejected the record.
    ///   [`Error::topic`], [`Error::partition`] and [`Error::offset`] name the record. The next run begins with it.
    /// - An error of [`GroupConsumer::poll`], or of a commit that no retry can help.
    /// - [`ErrorKind::Timeout`](crate::ErrorKind::Timeout): the coordinator has not confirmed the last commit.
    /// - [`ErrorKind::Config`](crate::ErrorKind::Config): a setting is invalid, or the consumer has a rebalance listener.
    pub async fn run_until<F>(
        self,
        shutdown: impl Future,
        handler: impl Fn(ConsumerRecord) -> F,
    ) -> Result<()>
    where
        F: Future<Output = Result<(), HandlerError>>,
    {
        let control = self.consumer.control();
        control.clock.process.check()?;
        let scheduler = Scheduler::new(self.rules()?, control.clock.machine.random_seed());
        let group_id = control.group_metadata().group_id;
        #[cfg(feature = "opentelemetry")]
        let spans = super::span::HandlerSpans::new(&control);
        let tasks = TaskContext {
            handler,
            dead_letters: self.dead_letters,
            group_id,
            #[cfg(feature = "opentelemetry")]
            spans,
            #[cfg(feature = "simulation")]
            observer: self.observer.clone(),
        };
        let mut partitions = self.consumer.into_partitions();
        #[cfg_attr(not(feature = "simulation"), expect(unused_mut, reason = "only a simulation changes it"))]
        let mut run = Run::new(scheduler, control);
        #[cfg(feature = "simulation")]
        {
            run.observer = self.observer;
        }
        let result = run.run(&mut partitions, shutdown, |task| tasks.run(task)).await;
        // The run has waited for its last commits, and has their result. With auto-commit, the close only repeats them.
        if let Err(error) = partitions.close(CLOSE_TIMEOUT).await {
            tracing::warn!(%error, "the processor may not have left its group");
        }
        result
    }

    fn rules(&self) -> Result<Rules> {
        let control = self.consumer.control();
        let config = control.handle.config();
        let default_records = self.concurrency.saturating_mul(WAITING_PER_HANDLER).max(WAITING_RECORDS_MIN);
        let waiting_records = self.waiting_records.unwrap_or(default_records);
        let zeros = [
            ("concurrency", self.concurrency == 0),
            ("attempts", self.retry.attempts == 0),
            ("handler_timeout", self.handler_timeout == Some(Duration::ZERO)),
            ("max_waiting_records", waiting_records == 0),
            ("max_waiting_bytes", self.waiting_bytes == 0),
        ];
        if let Some((name, _)) = zeros.iter().find(|(_, is_zero)| *is_zero) {
            return Err(Error::config(format!("`{name}` of a processor must be more than 0")));
        }
        let drain_max = config.max_poll_interval / DRAIN_SHARE;
        let drain_timeout = self.drain_timeout.unwrap_or(DRAIN_TIMEOUT.min(drain_max));
        if drain_timeout > drain_max {
            return Err(Error::config(format!(
                "`drain_timeout` is {drain_timeout:?}, but can be at most a third of `max.poll.interval.ms` ({drain_max:?}): lower it, or raise that setting"
            )));
        }
        if self.dead_letters.as_ref().is_some_and(|topic| topic.producer.shared.config().acks == Acks::None) {
            return Err(Error::config(
                "dead letters need an acknowledgement: use a producer with `acks=all`",
            ));
        }
        Ok(Rules {
            order: self.order,
            concurrency: self.concurrency,
            retry: self.retry,
            handler_timeout: self.handler_timeout,
            waiting_limit: WaitingLimit { records: waiting_records, bytes: self.waiting_bytes },
            dead_letter_topic: self.dead_letters.as_ref().map(|topic| Arc::clone(&topic.name)),
            drain_timeout,
            commit_timeout: COMMIT_TIMEOUT,
            revoked_commit_timeout: COMMIT_TIMEOUT.min(config.max_poll_interval / COMMIT_SHARE),
            commit_interval: (!config.auto_commit).then_some(config.auto_commit_interval),
        })
    }
}

/// What the tasks of a run share.
struct TaskContext<H> {
    handler: H,
    dead_letters: Option<DeadLetterTopic>,
    group_id: Arc<str>,
    #[cfg(feature = "opentelemetry")]
    spans: super::span::HandlerSpans,
    #[cfg(feature = "simulation")]
    observer: ProcessorObserver,
}

impl<H: Fn(ConsumerRecord) -> F, F: Future<Output = Result<(), HandlerError>>> TaskContext<H> {
    async fn run(&self, task: Task) -> TaskOutcome {
        match (task, &self.dead_letters) {
            (Task::Handle(record), _) => {
                #[cfg(feature = "opentelemetry")]
                let span = self.spans.start(&record);
                let call = handler::call(&self.handler, record);
                #[cfg(feature = "opentelemetry")]
                let call = span.around(call);
                TaskOutcome::Handled(call.await)
            }
            (Task::WriteDeadLetter(letter), Some(topic)) => {
                // Boxed, so that the future of each handler stays small.
                let written = Box::pin(topic.write(&letter, &self.group_id)).await;
                #[cfg(feature = "simulation")]
                self.observer.report(ProcessorEvent::Written(&letter.record, written.is_ok()));
                TaskOutcome::Written(written)
            }
            (Task::WriteDeadLetter(_), None) => {
                TaskOutcome::Written(Err(Error::config("no dead-letter topic is set")))
            }
        }
    }
}
