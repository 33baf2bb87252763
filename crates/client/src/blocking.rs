//! The clients without `async`. Calls block their thread, and need no runtime.
//!
//! ```no_run
//! use milena::{Record, blocking};
//! use std::time::Duration;
//!
//! let producer = blocking::Producer::builder("localhost:9092").build()?;
//! let placed = producer.send_and_wait(Record::to("orders").value("created"))?;
//! println!("{}-{} at {:?}", placed.topic, placed.partition, placed.offset);
//! producer.close(Duration::from_secs(10))?;
//! # Ok::<_, milena::Error>(())
//! ```
//!
//! Use [`wait`] for everything else, such as the requests of an [`Admin`](crate::Admin) client.

use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::Duration;

use crate::consumer::{ConsumerControl, GroupControl, Pattern, StartAt};
use crate::metadata::PartitionInfo;
use crate::metrics::Metrics;
use crate::producer::RecordMetadata;
use crate::{
    ClientConfig, ConsumerBuilder, ConsumerRecord, ConsumerRecords, GroupConsumerBuilder,
    ProducerBuilder, Record, Result, TopicPartition,
};

/// Blocks this thread until a future of this crate completes. Do not call it in an async task,
/// because it would block the runtime's thread.
///
/// ```no_run
/// use milena::{Admin, blocking::wait};
///
/// let admin = Admin::new("localhost:9092")?;
/// for topic in wait(admin.list_topics())? {
///     println!("{}", topic.name);
/// }
/// # Ok::<_, milena::Error>(())
/// ```
pub fn wait<F: IntoFuture>(future: F) -> F::Output {
    struct Unpark(Thread);

    impl Wake for Unpark {
        fn wake(self: Arc<Self>) {
            self.0.unpark();
        }
    }

    let waker = Waker::from(Arc::new(Unpark(thread::current())));
    let mut future = pin!(future.into_future());
    let mut cx = Context::from_waker(&waker);

    loop {
        if let Poll::Ready(output) = future.as_mut().poll(&mut cx) {
            return output;
        }
        thread::park();
    }
}

/// Like [`milena::Producer`](crate::Producer), with blocking methods.
#[derive(Clone, Debug)]
pub struct Producer(crate::Producer);

impl Producer {
    /// Returns a builder with Kafka's defaults.
    pub fn builder(cluster: impl Into<ClientConfig>) -> ProducerBuilder<Self> {
        ProducerBuilder::new(cluster.into())
    }

    /// Sends a record without lingering, and blocks until the broker has acknowledged it.
    ///
    /// # Errors
    /// Like [`Producer::send_and_wait`](crate::Producer::send_and_wait).
    pub fn send_and_wait(&self, record: Record<'_>) -> Result<RecordMetadata> {
        wait(self.0.send_and_wait(record))
    }

    /// Queues a record. Blocks while the topic's metadata is missing or the buffer is full, for at
    /// most max.block.ms.
    ///
    /// # Errors
    /// Like [`Producer::send`](crate::Producer::send).
    pub fn send(&self, record: Record<'_>) -> Result<Delivery> {
        wait(self.0.send(record)).map(Delivery)
    }

    /// Returns a snapshot of the metrics. docs/metrics.md lists them.
    pub fn metrics(&self) -> Metrics {
        self.0.metrics()
    }

    /// Blocks until all records that are queued now are acknowledged or have failed.
    ///
    /// # Errors
    /// Like [`Producer::flush`](crate::Producer::flush).
    pub fn flush(&self) -> Result<()> {
        wait(self.0.flush())
    }

    /// Sends the queued records, for at most `timeout`, and closes the producer.
    ///
    /// # Errors
    /// Like [`Producer::close`](crate::Producer::close).
    pub fn close(&self, timeout: Duration) -> Result<()> {
        wait(self.0.close(timeout))
    }
}

impl From<crate::Producer> for Producer {
    fn from(producer: crate::Producer) -> Self {
        Self(producer)
    }
}

/// A queued record.
#[derive(Debug)]
#[must_use = "the record is queued, not delivered: call `wait`"]
pub struct Delivery(crate::Delivery);

impl Delivery {
    /// Blocks until the record is acknowledged or has failed.
    ///
    /// # Errors
    /// The record was not delivered.
    pub fn wait(self) -> Result<RecordMetadata> {
        wait(self.0)
    }
}

/// Like [`milena::Consumer`](crate::Consumer), with blocking methods.
///
/// ```no_run
/// use milena::consumer::StartAt;
/// use milena::{TopicPartition, blocking};
///
/// let mut consumer = blocking::Consumer::builder("localhost:9092").build()?;
/// consumer.assign([(TopicPartition::new("orders", 0), StartAt::Beginning)])?;
/// while let Some(records) = consumer.poll()? {
///     for record in &records {
///         println!("{}", record?.value_str()?);
///     }
/// }
/// # Ok::<_, milena::Error>(())
/// ```
#[derive(Debug)]
pub struct Consumer(crate::Consumer);

impl Consumer {
    /// Returns a builder with Kafka's defaults.
    pub fn builder(cluster: impl Into<ClientConfig>) -> ConsumerBuilder<Self> {
        ConsumerBuilder::new(cluster.into())
    }

    /// Replaces the assigned partitions.
    ///
    /// # Errors
    /// Like [`Consumer::assign`](crate::Consumer::assign).
    pub fn assign(
        &mut self,
        partitions: impl IntoIterator<Item = (TopicPartition, StartAt)>,
    ) -> Result<()> {
        self.0.assign(partitions)
    }

    /// Blocks until there are records of a partition. None when the consumer was closed through its
    /// [control](Self::control).
    ///
    /// # Errors
    /// Like [`Consumer::poll`](crate::Consumer::poll).
    pub fn poll(&mut self) -> Result<Option<ConsumerRecords>> {
        wait(self.0.poll())
    }

    /// Returns the partitions of a topic.
    ///
    /// # Errors
    /// Like [`Consumer::partitions_for`](crate::Consumer::partitions_for).
    pub fn partitions_for(&self, topic: &str) -> Result<Vec<PartitionInfo>> {
        wait(self.0.partitions_for(topic))
    }

    /// Returns a snapshot of the metrics. docs/metrics.md lists them.
    pub fn metrics(&self) -> Metrics {
        self.0.metrics()
    }

    /// Returns a handle that can pause, seek and close this consumer from other threads.
    pub fn control(&self) -> ConsumerControl {
        self.0.control()
    }

    /// Closes the consumer.
    pub fn close(self) {
        wait(self.0.close());
    }
}

impl From<crate::Consumer> for Consumer {
    fn from(consumer: crate::Consumer) -> Self {
        Self(consumer)
    }
}

impl ConsumerBuilder<Consumer> {
    /// Makes the consumer a member of this group (group.id). It can then subscribe to topics and
    /// commit offsets.
    ///
    /// If the settings so far contain a different `group.id`, `build` fails.
    pub fn group(self, id: impl AsRef<str>) -> GroupConsumerBuilder<GroupConsumer> {
        self.into_group(id.as_ref())
    }
}

/// Like [`milena::GroupConsumer`](crate::GroupConsumer), with blocking methods. Build it with
/// `Consumer::builder(cluster).group(id)`.
#[derive(Debug)]
pub struct GroupConsumer(crate::GroupConsumer);

impl GroupConsumer {
    /// Replaces the subscription with these topics.
    ///
    /// # Errors
    /// Like [`GroupConsumer::subscribe`](crate::GroupConsumer::subscribe).
    pub fn subscribe<T: AsRef<str>>(&mut self, topics: impl IntoIterator<Item = T>) -> Result<()> {
        self.0.subscribe(topics)
    }

    /// Replaces the subscription with all topics that match a pattern.
    ///
    /// # Errors
    /// Like [`GroupConsumer::subscribe_pattern`](crate::GroupConsumer::subscribe_pattern).
    pub fn subscribe_pattern(&mut self, pattern: Pattern) -> Result<()> {
        self.0.subscribe_pattern(pattern)
    }

    /// Releases all partitions and leaves the group.
    ///
    /// # Errors
    /// Like [`GroupConsumer::unsubscribe`](crate::GroupConsumer::unsubscribe).
    pub fn unsubscribe(&mut self) -> Result<()> {
        wait(self.0.unsubscribe())
    }

    /// Blocks until there are records of a partition. None when the consumer was closed through its
    /// [control](Self::control).
    ///
    /// # Errors
    /// Like [`GroupConsumer::poll`](crate::GroupConsumer::poll).
    pub fn poll(&mut self) -> Result<Option<ConsumerRecords>> {
        wait(self.0.poll())
    }

    /// Marks the records of the last poll as handled, like
    /// [`GroupConsumer::mark_handled`](crate::GroupConsumer::mark_handled).
    pub fn mark_handled(&self) {
        self.0.mark_handled();
    }

    /// Commits all records that `poll` has returned, or only the stored offsets if you store them.
    ///
    /// # Errors
    /// Like [`GroupConsumer::commit`](crate::GroupConsumer::commit).
    pub fn commit(&self) -> Result<()> {
        wait(self.0.commit())
    }

    /// Commits the offset after this record.
    ///
    /// # Errors
    /// Like [`GroupConsumer::commit_record`](crate::GroupConsumer::commit_record).
    pub fn commit_record(&self, last_handled: &ConsumerRecord) -> Result<()> {
        wait(self.0.commit_record(last_handled))
    }

    /// Returns a snapshot of the metrics. docs/metrics.md lists them.
    pub fn metrics(&self) -> Metrics {
        self.0.metrics()
    }

    /// Returns a handle that can store offsets, pause, seek and close from other threads.
    pub fn control(&self) -> GroupControl {
        self.0.control()
    }

    /// With auto-commit, commits the handled records. Then leaves the group. Takes at most
    /// `timeout`.
    ///
    /// The records of the last poll count as handled only after
    /// [`mark_handled`](Self::mark_handled).
    ///
    /// # Errors
    /// Like [`GroupConsumer::close`](crate::GroupConsumer::close).
    pub fn close(self, timeout: Duration) -> Result<()> {
        wait(self.0.close(timeout))
    }
}

impl From<crate::GroupConsumer> for GroupConsumer {
    fn from(mut consumer: crate::GroupConsumer) -> Self {
        consumer.run_callbacks_on_calling_thread();
        Self(consumer)
    }
}
