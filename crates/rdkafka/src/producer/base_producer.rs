//! The producers with a delivery callback.

#![allow(unsafe_code, reason = "`IntoOpaque` converts values into pointers")]

use std::fmt;
use std::future::poll_fn;
use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use milena::Record;
use milena::metadata::TopicInfo;
use milena_core::producer::{TransactionError, TransactionHandle};
use parking_lot::Mutex;

use super::queue::{CustomPartitioner, ProduceQueue};
pub use super::records::BaseRecord;
use super::retained::DeliveryReport;
use super::sent::REPORTS_MAX;
use super::{
    DefaultProducerContext, NoCustomPartitioner, PARTITION_UA, Partitioner, Producer,
    ProducerContext, PurgeConfig,
};
use crate::client::{Client, lookups};
use crate::config::{FromClientConfig, FromClientConfigAndContext};
use crate::enums::RDKafkaType;
use crate::error::{KafkaError, KafkaResult, RDKafkaError, RDKafkaErrorCode};
pub use crate::message::DeliveryResult;
use crate::message::ToBytes;
use crate::notifier::{Notifier, block_on};
use crate::util::Timeout;
use crate::{ClientConfig, IntoOpaque};

/// How long a dropped [`ThreadedProducer`] waits for its records. rdkafka's thread takes 100 ms to
/// end, and programs rely on that. This timeout is shorter than the minimum wait for metadata, so
/// that a record without a broker is purged and does not time out.
const DROP_FLUSH_TIMEOUT: Duration = Duration::from_millis(150);

/// A producer whose callbacks run in [`poll`](Self::poll). Dropping it fails the records that are
/// not delivered.
pub struct BaseProducer<
    C: ProducerContext<Part> = DefaultProducerContext,
    Part: Partitioner = NoCustomPartitioner,
> {
    pub(super) client: Client<C>,
    pub(super) queue: Arc<ProduceQueue>,
    /// The thread that runs the callbacks holds this lock, so that they keep their order. Other
    /// threads only try the lock, and never wait for it.
    reports: Mutex<Vec<DeliveryReport>>,
    reports_successes: bool,
    partitioner: PhantomData<fn() -> Part>,
}

impl<C: ProducerContext<Part>, Part: Partitioner> fmt::Debug for BaseProducer<C, Part> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BaseProducer")
            .field("native_ptr", &self.client.native_ptr())
            .finish_non_exhaustive()
    }
}

impl FromClientConfig for BaseProducer {
    fn from_config(config: &ClientConfig) -> KafkaResult<Self> {
        config.create_with_context(DefaultProducerContext)
    }
}

impl<C: ProducerContext<Part>, Part: Partitioner> FromClientConfigAndContext<C>
    for BaseProducer<C, Part>
{
    fn from_config_and_context(config: &ClientConfig, context: C) -> KafkaResult<Self> {
        let properties = config.create_native_config()?;
        let client = Client::new(config, properties, RDKafkaType::RD_KAFKA_PRODUCER, context)?;

        let has_partitioner = client.context().get_custom_partitioner().is_some();
        let queue = ProduceQueue::start(&client.native, has_partitioner)?;
        let reports_successes = !client.native.config.flag("delivery.report.only.error");

        Ok(Self {
            client,
            queue,
            reports: Mutex::default(),
            reports_successes,
            partitioner: PhantomData,
        })
    }
}

impl<C: ProducerContext<Part>, Part: Partitioner> BaseProducer<C, Part> {
    /// Queues a record without waiting. After an error, such as `QueueFull`, the caller gets the
    /// record back.
    pub fn send<'a, K: ToBytes + ?Sized, P: ToBytes + ?Sized>(
        &self,
        record: BaseRecord<'a, K, P, C::DeliveryOpaque>,
    ) -> Result<(), (KafkaError, BaseRecord<'a, K, P, C::DeliveryOpaque>)> {
        if self.client.is_forked() {
            return Err((KafkaError::MessageProduction(RDKafkaErrorCode::Fatal), record));
        }

        let (mut given, opaque) = record.split();
        let record = Record {
            partition: given.partition.filter(|id| *id != PARTITION_UA),
            timestamp: given.timestamp,
            key: given.key.map(K::to_bytes),
            value: given.payload.map(P::to_bytes),
            ..Record::to(given.topic)
        };

        let opaque = opaque.into_ptr();
        let queued = self
            .with_partitioner(|custom| self.queue.push(record, &mut given.headers, opaque, custom));

        queued.map_err(|code| {
            // SAFETY: the queue has not taken the pointer.
            let opaque = unsafe { IntoOpaque::from_ptr(opaque) };
            (KafkaError::MessageProduction(code), given.with_opaque(opaque))
        })
    }

    /// Runs callbacks until the timeout has passed. Without a timeout, returns after the first
    /// ones.
    pub fn poll<T: Into<Timeout>>(&self, timeout: T) {
        let timeout = timeout.into();
        if self.client.is_forked() {
            return;
        }
        if timeout.duration().is_zero() {
            self.run_callbacks();
            return;
        }

        self.polls().wait(timeout.deadline(), || {
            let has_run = self.run_callbacks();
            (has_run && timeout == Timeout::Never).then_some(())
        });
    }

    /// Returns the notifier that wakes the program's polls.
    fn polls(&self) -> &Notifier {
        &self.client.native.events.notifier
    }

    fn with_partitioner<T>(&self, call: impl FnOnce(CustomPartitioner<'_>) -> T) -> T {
        let Some(custom) = self.client.context().get_custom_partitioner() else {
            return call(None);
        };

        call(Some(&|topic: &TopicInfo, key: Option<&[u8]>| {
            custom.partition(&topic.name, key, topic.partitions.len() as i32, |id| {
                topic.available.contains(&id)
            })
        }))
    }

    /// Runs the callbacks that are due, unless another thread does. Returns whether there were any.
    fn run_callbacks(&self) -> bool {
        if !self.polls().is_notified() {
            return false;
        }
        let Some(mut reports) = self.reports.try_lock() else { return false };
        self.polls().take_notification();

        // The background task cannot call the context's partitioner, so the held records that need
        // it are released here.
        self.with_partitioner(|custom| {
            if custom.is_some() {
                self.queue.release_held(custom);
            }
        });

        // Callbacks and other threads may send more records meanwhile. Without this limit, a poll
        // or a flush could run forever.
        let mut reports_left = self.queue.unreported();
        let mut has_run = false;
        let mut has_more = true;
        while has_more {
            self.queue.take_reports(&mut reports);
            let events =
                self.client.handle_events(|| self.queue.statistics(&self.client.native)).count();
            has_run |= events > 0 || !reports.is_empty();

            has_more = reports.len() >= REPORTS_MAX;
            reports_left = reports_left.saturating_sub(reports.len());
            if has_more && reports_left == 0 {
                // Notify the next poll, because nothing else will announce the results that are
                // left in the queue.
                self.polls().notify();
                has_more = false;
            }

            for (result, opaque) in reports.drain(..).map(DeliveryReport::into_result) {
                // SAFETY: `send` has made the pointer of this type, and each record has one report.
                let opaque = unsafe { C::DeliveryOpaque::from_ptr(opaque) };
                if self.reports_successes || result.is_err() {
                    self.client.context().delivery(&result, opaque);
                }
            }
        }

        self.queue.end_reports();
        drop(reports);

        // A thread that was woken in the meantime could not get the lock and has gone back to
        // waiting, so wake it again.
        if self.polls().is_notified() {
            self.polls().notify();
        }
        has_run
    }

    /// Runs callbacks until every record has been reported. Returns None if the deadline passes
    /// first.
    pub(super) fn flush_until(&self, deadline: Option<Instant>) -> Option<()> {
        let _without_linger = self.queue.core().flush();
        block_on(
            deadline,
            poll_fn(|cx| {
                self.polls().register(cx);
                self.run_callbacks();
                self.queue.room.poll(cx, || (self.queue.unreported() == 0).then_some(()))
            }),
        )
    }

    fn transactions(&self) -> KafkaResult<&Arc<TransactionHandle>> {
        let process = self.client.native.events.process;
        process.check().map_err(|error| KafkaError::Transaction(error.into()))?;

        self.queue.core().transactions().ok_or_else(|| {
            KafkaError::Transaction(RDKafkaError::new(
                RDKafkaErrorCode::NotConfigured,
                "transactions need a transactional.id",
            ))
        })
    }

    /// Blocks until a call of the transaction API has ended, and converts its error.
    pub(super) fn transact(
        &self,
        deadline: Option<Instant>,
        call: impl AsyncFnOnce(&TransactionHandle) -> Result<(), TransactionError>,
    ) -> KafkaResult<()> {
        let error = match self.client.wait(deadline, call(self.transactions()?)) {
            Some(Ok(())) => return Ok(()),
            Some(Err(error)) => milena::Error::from(error).into(),
            None => {
                let view = self.queue.core().metadata().view();
                RDKafkaError::timed_out(&lookups::with_failures(
                    "the transaction coordinator",
                    &view,
                ))
            }
        };

        if error.is_fatal() {
            self.client.native.events.set_fatal(error.code(), error.string());
        }
        Err(KafkaError::Transaction(error))
    }

    pub(super) fn begin(&self) -> KafkaResult<()> {
        self.transact(None, async |transactions| transactions.begin())?;
        self.queue.set_transaction_ending(false);
        Ok(())
    }

    pub(super) fn commit(&self, deadline: Option<Instant>) -> KafkaResult<()> {
        if self.transactions()?.check_open().is_ok() {
            self.queue.set_transaction_ending(true);
            self.flush_until(deadline).ok_or_else(|| {
                KafkaError::Transaction(RDKafkaError::timed_out("the records of the transaction"))
            })?;
        }

        self.transact(deadline, async |transactions| transactions.commit().await)
    }

    pub(super) fn abort(&self, deadline: Option<Instant>) -> KafkaResult<()> {
        self.transact(deadline, async |transactions| {
            self.queue.set_transaction_ending(true);
            self.queue.purge(PurgeConfig::default().queue());
            transactions.abort().await
        })?;

        self.flush_until(deadline);
        Ok(())
    }
}

impl<C: ProducerContext<Part>, Part: Partitioner> Producer<C, Part> for BaseProducer<C, Part> {
    fn base_producer(&self) -> &Self {
        self
    }

    fn client(&self) -> &Client<C> {
        &self.client
    }
}

impl<C: ProducerContext<Part>, Part: Partitioner> Drop for BaseProducer<C, Part> {
    fn drop(&mut self) {
        if self.client.native.events.process.is_forked() {
            return;
        }

        self.queue.purge(PurgeConfig::default().queue().inflight());
        self.queue.close();
        self.run_callbacks();
    }
}

/// A [`BaseProducer`] with a thread that runs its callbacks. Clones are the same producer.
///
/// Dropping the last clone fails the records that are not delivered within 150 ms.
#[must_use = "dropping the producer fails its records"]
pub struct ThreadedProducer<
    C: ProducerContext<Part> + 'static,
    Part: Partitioner = NoCustomPartitioner,
> {
    thread: Arc<CallbackThread>,
    pub(super) base: Arc<BaseProducer<C, Part>>,
}

struct CallbackThread {
    handle: Option<JoinHandle<()>>,
    is_stopped: Arc<AtomicBool>,
    polls: Arc<Notifier>,
    process: milena::engines::Process,
}

impl Drop for CallbackThread {
    fn drop(&mut self) {
        if self.process.is_forked() {
            // After a fork, the thread exists only in the parent process, so it cannot be joined.
            return std::mem::forget(self.handle.take());
        }

        self.is_stopped.store(true, Ordering::SeqCst);
        self.polls.notify();

        // Do not join our own thread, which would happen if a callback drops the last clone.
        if let Some(handle) =
            self.handle.take_if(|handle| handle.thread().id() != thread::current().id())
        {
            _ = handle.join();
        }
    }
}

impl FromClientConfig for ThreadedProducer<DefaultProducerContext> {
    fn from_config(config: &ClientConfig) -> KafkaResult<Self> {
        config.create_with_context(DefaultProducerContext)
    }
}

impl<C: ProducerContext<Part> + 'static, Part: Partitioner + 'static> FromClientConfigAndContext<C>
    for ThreadedProducer<C, Part>
{
    fn from_config_and_context(config: &ClientConfig, context: C) -> KafkaResult<Self> {
        let base = Arc::new(BaseProducer::from_config_and_context(config, context)?);

        let is_stopped = Arc::<AtomicBool>::default();
        let producer = Arc::clone(&base);
        let must_stop = Arc::clone(&is_stopped);
        let run = move || {
            producer.polls().wait(None, || {
                producer.run_callbacks();
                must_stop.load(Ordering::SeqCst).then_some(())
            });
            producer.flush_until(Some(Instant::now() + DROP_FLUSH_TIMEOUT));
        };

        let handle = thread::Builder::new()
            .name("milena-delivery".to_owned())
            .spawn(run)
            .map_err(KafkaError::creation)?;

        let events = &base.client.native.events;
        let thread = Arc::new(CallbackThread {
            handle: Some(handle),
            is_stopped,
            polls: Arc::clone(&events.notifier),
            process: events.process,
        });
        Ok(Self { thread, base })
    }
}

impl<C: ProducerContext<Part>, Part: Partitioner> ThreadedProducer<C, Part> {
    /// Like [`BaseProducer::send`].
    pub fn send<'a, K: ToBytes + ?Sized, P: ToBytes + ?Sized>(
        &self,
        record: BaseRecord<'a, K, P, C::DeliveryOpaque>,
    ) -> Result<(), (KafkaError, BaseRecord<'a, K, P, C::DeliveryOpaque>)> {
        self.base.send(record)
    }

    /// Like [`BaseProducer::poll`]. The program need not call it.
    pub fn poll<T: Into<Timeout>>(&self, timeout: T) {
        self.base.poll(timeout);
    }
}

impl<C: ProducerContext<Part>, Part: Partitioner> Producer<C, Part> for ThreadedProducer<C, Part> {
    fn base_producer(&self) -> &BaseProducer<C, Part> {
        &self.base
    }

    fn client(&self) -> &Client<C> {
        &self.base.client
    }
}

impl<C: ProducerContext<Part>, Part: Partitioner> Clone for ThreadedProducer<C, Part> {
    fn clone(&self) -> Self {
        Self { thread: Arc::clone(&self.thread), base: Arc::clone(&self.base) }
    }
}
