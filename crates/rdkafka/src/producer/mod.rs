//! The producers.
//!
//! Start with `queue.rs`, which follows a record from `send` to its callback. [`BaseProducer`],
//! [`ThreadedProducer`] and [`FutureProducer`] all use it.

pub mod base_producer;
pub mod future_producer;
mod queue;
mod records;
mod retained;
mod sent;

use std::sync::Arc;

pub use base_producer::{BaseProducer, BaseRecord, DeliveryResult, ThreadedProducer};
pub use future_producer::{DeliveryFuture, FutureProducer, FutureRecord};

use crate::client::Client;
use crate::consumer::ConsumerGroupMetadata;
pub use crate::context::DefaultProducerContext;
use crate::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use crate::util::Timeout;
use crate::{ClientContext, IntoOpaque, TopicPartitionList};

/// The id for "no partition".
pub const PARTITION_UA: i32 = -1;

/// The callbacks of a producer.
pub trait ProducerContext<Part: Partitioner = NoCustomPartitioner>: ClientContext {
    /// The value that accompanies each record.
    type DeliveryOpaque: IntoOpaque;

    /// Receives the result of a record. The records of a partition come in order.
    fn delivery(&self, result: &DeliveryResult<'_>, opaque: Self::DeliveryOpaque);

    /// Returns the partitioner that replaces the property `partitioner`.
    fn get_custom_partitioner(&self) -> Option<&Part> {
        None
    }
}

/// Chooses the partitions of records.
pub trait Partitioner {
    /// Returns a partition below `count`. It must not call the producer. Records without a key come
    /// here only with sticky.partitioning.linger.ms=0.
    fn partition(
        &self,
        topic: &str,
        key: Option<&[u8]>,
        count: i32,
        has_leader: impl Fn(i32) -> bool,
    ) -> i32;
}

/// The type parameter of a context without a partitioner.
#[derive(Clone)]
pub struct NoCustomPartitioner {}

impl Partitioner for NoCustomPartitioner {
    fn partition(&self, _: &str, _: Option<&[u8]>, _: i32, _: impl Fn(i32) -> bool) -> i32 {
        PARTITION_UA
    }
}

impl ProducerContext for DefaultProducerContext {
    type DeliveryOpaque = ();

    fn delivery(&self, _: &DeliveryResult<'_>, (): ()) {}
}

/// The calls that all producers have. Those with a timeout block.
pub trait Producer<
    C: ProducerContext<Part> = DefaultProducerContext,
    Part: Partitioner = NoCustomPartitioner,
>
{
    /// Returns the producer that does the work. If the application implements this trait for its
    /// own type, it overrides all the other methods instead.
    #[doc(hidden)]
    fn base_producer(&self) -> &BaseProducer<C, Part> {
        panic!("a `Producer` of the program must implement all methods")
    }

    /// Returns the calls that all clients have.
    fn client(&self) -> &Client<C>;

    /// Returns the context.
    fn context(&self) -> &Arc<C> {
        self.client().context()
    }

    /// Returns the number of records whose delivery callback has not returned.
    fn in_flight_count(&self) -> i32 {
        if self.client().is_forked() {
            return 0;
        }
        self.base_producer().queue.unreported().try_into().unwrap_or(i32::MAX)
    }

    /// Sends all records without waiting for linger.ms, and runs their callbacks.
    fn flush<T: Into<Timeout>>(&self, timeout: T) -> KafkaResult<()> {
        if self.client().is_forked() {
            return Err(KafkaError::Flush(RDKafkaErrorCode::Fatal));
        }
        self.base_producer()
            .flush_until(timeout.into().deadline())
            .ok_or(KafkaError::Flush(RDKafkaErrorCode::OperationTimedOut))
    }

    /// Fails records. The next poll runs their callbacks.
    fn purge(&self, what: PurgeConfig) {
        if self.client().is_forked() {
            return;
        }
        self.base_producer().queue.purge(what);
    }

    /// Fences earlier producers with this transactional.id. Call it once, before the first
    /// transaction.
    fn init_transactions<T: Into<Timeout>>(&self, timeout: T) -> KafkaResult<()> {
        self.base_producer().transact(timeout.into().deadline(), async |transactions| {
            let keeps_prepared = false;
            transactions.init(keeps_prepared).await
        })
    }

    /// Begins a transaction.
    fn begin_transaction(&self) -> KafkaResult<()> {
        self.base_producer().begin()
    }

    /// Adds a group's offsets to the transaction. Each is the offset of the next record to handle.
    fn send_offsets_to_transaction<T: Into<Timeout>>(
        &self,
        offsets: &TopicPartitionList,
        member: &ConsumerGroupMetadata,
        timeout: T,
    ) -> KafkaResult<()> {
        self.base_producer().transact(timeout.into().deadline(), async |transactions| {
            transactions.send_offsets(member.with_offsets(offsets)).await
        })
    }

    /// Flushes, and commits the transaction. After a timeout, call it again.
    fn commit_transaction<T: Into<Timeout>>(&self, timeout: T) -> KafkaResult<()> {
        self.base_producer().commit(timeout.into().deadline())
    }

    /// Fails the records that were not sent, and aborts the transaction.
    fn abort_transaction<T: Into<Timeout>>(&self, timeout: T) -> KafkaResult<()> {
        self.base_producer().abort(timeout.into().deadline())
    }
}

/// The records that [`Producer::purge`] fails. By default none.
#[derive(Clone, Copy, Debug, Default)]
pub struct PurgeConfig {
    has_queued: bool,
    has_in_flight: bool,
}

impl PurgeConfig {
    /// Includes the records that were not sent.
    pub fn queue(self) -> Self {
        Self { has_queued: true, ..self }
    }

    /// Excludes the records that were not sent.
    pub fn no_queue(self) -> Self {
        Self { has_queued: false, ..self }
    }

    /// Includes the records in flight. Brokers may still write them.
    pub fn inflight(self) -> Self {
        Self { has_in_flight: true, ..self }
    }

    /// Excludes the records in flight.
    pub fn no_inflight(self) -> Self {
        Self { has_in_flight: false, ..self }
    }

    /// Has no effect: a purge is complete at once.
    pub fn non_blocking(self) -> Self {
        self
    }

    /// Has no effect: a purge is complete at once.
    pub fn blocking(self) -> Self {
        self
    }
}
