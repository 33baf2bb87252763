//! [`ProducerInterceptor`] and [`Partitioner`]: code of the program that is called for every
//! record.

use std::cell::Cell;
use std::fmt::Debug;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use milena_core::cluster::TopicInfo;
use milena_core::producer::{BatchObserver, CompletedBatch};
use milena_core::record::{Record, RecordMetadata};
use milena_protocol::records::{Header, Headers};

use crate::error::{Error, Result};

thread_local! {
    /// Whether this thread is in a call of `on_acknowledgement`.
    static IS_REPORTING: Cell<bool> = const { Cell::new(false) };
}

/// Is called for every record of a producer, when it is sent and when it is acknowledged or has
/// failed. Use it for tracing and audits.
///
/// ```
/// use milena::producer::{HeaderSink, ProducerInterceptor};
/// use milena::{Producer, Record};
///
/// #[derive(Debug)]
/// struct Origin;
///
/// impl ProducerInterceptor for Origin {
///     fn on_send(&self, _record: &Record<'_>, headers: &mut HeaderSink) {
///         headers.add("origin", "billing");
///     }
/// }
///
/// let producer = Producer::builder("localhost:9092").interceptor(Origin).build()?;
/// # Ok::<_, milena::Error>(())
/// ```
pub trait ProducerInterceptor: Send + Sync + Debug {
    /// `send` calls this on the caller's thread. It can add headers.
    fn on_send(&self, _record: &Record<'_>, _headers: &mut HeaderSink) {}

    /// The client calls this once per record, when it is acknowledged or has failed, and before its
    /// delivery or a `flush` returns. It runs on the client's own thread, so it must not block.
    ///
    /// If `send` or `try_send` refuses the record, even with `WouldBlock`, it calls this on the
    /// caller's thread, unless this method itself has sent the record. A `send` that is dropped
    /// while it waits has no result, so it calls only [`on_send`](Self::on_send).
    fn on_acknowledgement(
        &self,
        _record: &RecordInfo<'_>,
        _outcome: Result<&RecordMetadata, &Error>,
    ) {
    }
}

/// The topic and partition of a record that was acknowledged or has failed.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct RecordInfo<'a> {
    /// The topic's name.
    pub topic: &'a str,
    /// The partition that the record was queued for. If it was refused, this is the partition that
    /// the record names, if any.
    pub partition: Option<i32>,
}

/// Collects the headers that a [`ProducerInterceptor`] adds after the record's own headers.
#[derive(Debug)]
pub struct HeaderSink(Headers);

impl HeaderSink {
    /// Adds a header.
    pub fn add<T: AsRef<[u8]> + ?Sized>(&mut self, key: &str, value: &T) {
        self.0 = self.0.with(&[Header::new(key, value)]);
    }
}

/// The interceptors of one producer.
#[derive(Clone, Debug, Default)]
pub(super) struct Interceptors(Vec<Arc<dyn ProducerInterceptor>>);

impl Interceptors {
    pub(super) fn push(&mut self, interceptor: impl ProducerInterceptor + 'static) {
        self.0.push(Arc::new(interceptor));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns all headers to send: the record's own and the added ones.
    pub(super) fn headers_of(&self, record: &Record<'_>) -> Headers {
        let own = record.forwarded_headers.cloned().unwrap_or_default();
        let mut headers = HeaderSink(own.with(record.headers));
        for interceptor in &self.0 {
            interceptor.on_send(record, &mut headers);
        }
        headers.0
    }

    /// Reports a record that was not queued.
    pub(super) fn report_refusal(&self, record: &Record<'_>, error: &Error) {
        // An interceptor may send a record about each failure. If that one is refused too, telling
        // the interceptor would recurse until the stack overflows.
        if IS_REPORTING.get() {
            return;
        }

        self.report(&RecordInfo { topic: record.topic, partition: record.partition }, Err(error));
    }

    fn report(&self, record: &RecordInfo<'_>, outcome: Result<&RecordMetadata, &Error>) {
        let was_reporting = IS_REPORTING.replace(true);
        for interceptor in &self.0 {
            let call = || interceptor.on_acknowledgement(record, outcome);
            if catch_unwind(AssertUnwindSafe(call)).is_err() {
                tracing::warn!(?interceptor, "a producer's interceptor panicked");
            }
        }
        IS_REPORTING.set(was_reporting);
    }
}

impl BatchObserver for Interceptors {
    fn batch_completed(&self, batch: &CompletedBatch<'_>) {
        let info = RecordInfo { topic: batch.topic(), partition: Some(batch.partition()) };
        for outcome in batch.outcomes() {
            let outcome =
                outcome.map_err(|error| Error::of_delivery(&error, batch.maybe_written()));
            self.report(&info, outcome.as_ref());
        }
    }
}

/// Chooses the partitions of records. For the partitioners of Kafka and librdkafka, use
/// [`ProducerBuilder::key_partitioner`](crate::ProducerBuilder::key_partitioner) instead.
///
/// ```
/// use milena::metadata::TopicInfo;
/// use milena::producer::Partitioner;
/// use milena::{Producer, Record};
///
/// /// All records of the topic go to its first partition, but those of the largest customer.
/// #[derive(Debug)]
/// struct Fair;
///
/// impl Partitioner for Fair {
///     fn partition(&self, record: &Record<'_>, topic: &TopicInfo) -> Option<i32> {
///         Some(if record.key == Some(b"acme") && topic.partitions.len() > 1 { 1 } else { 0 })
///     }
/// }
///
/// let producer = Producer::builder("localhost:9092").partitioner(Fair).build()?;
/// # Ok::<_, milena::Error>(())
/// ```
pub trait Partitioner: Send + Sync + Debug {
    /// Returns the partition of a record that has none, or [`None`] to let the producer choose. If
    /// the topic does not have this partition, even after a refresh, `send` fails with
    /// [`ErrorKind::UnknownPartition`](crate::ErrorKind::UnknownPartition).
    ///
    /// `send` and `try_send` call this at most once, on the caller's thread. The topic has at least
    /// one partition.
    fn partition(&self, record: &Record<'_>, topic: &TopicInfo) -> Option<i32>;
}
