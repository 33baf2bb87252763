//! [`Partitioner`]: code of the program that chooses partitions.

use std::fmt::Debug;

use milena_core::cluster::TopicInfo;
use milena_core::record::Record;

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
    /// Returns the partition of a record that has none, or [`None`] to let the producer choose. If the topic does not have this
    /// partition, also after a refresh, `send` fails with [`ErrorKind::UnknownPartition`](crate::ErrorKind::UnknownPartition).
    ///
    /// `send` and `try_send` call this at most once, on the caller's thread. The topic has at least one partition.
    fn partition(&self, record: &Record<'_>, topic: &TopicInfo) -> Option<i32>;
}
