//! The producer of Kafka 0.8 (2013), with its structure and its main defect. **Do not use it**: it
//! exists only for comparisons. Use the producer in the crate `milena`.
//!
//! # The incident
//!
//! In a cluster of three brokers, the host of one broker dies. It sends no response at all, not
//! even a TCP reset. The other two brokers take over its leaderships, and the cluster works again.
//! But about every ten minutes, all sends are blocked for ten seconds.
//!
//! The reason: every `topic.metadata.refresh.interval.ms` (10 minutes), the next `send` refreshes
//! the metadata *in the caller's thread* before it sends. It asks the brokers of
//! `metadata.broker.list` in random order, each over a new connection. This is always the
//! configured list, so the dead broker stays in it. With a probability of 1/n it is the first one.
//! The connect then blocks until `request.timeout.ms` (10 s) has passed. Only then does the
//! producer ask the next broker, which answers within a millisecond, and all blocked messages are
//! sent.
//!
//! Known workarounds: give the address of the dead host to a live one, because a refused connect
//! returns immediately. Use a virtual IP address that leaves out dead brokers. Or disable the
//! refresh with a negative interval. The solution is the new producer: it refreshes in the
//! background over existing connections, asks the brokers from the latest metadata, and does not
//! block callers.
//!
//! `milena incident` demonstrates this with the old and the new producer.
//!
//! # Structure
//!
//! - [`Producer`]: `send` holds a lock, so a refresh of one caller blocks all callers.
//! - `DefaultEventHandler`: the loop of refresh, dispatch, backoff and retry.
//! - `BrokerPartitionInfo`: the metadata cache. `update_info` replaces its content, and the
//!   connections in the pool.
//! - `client_utils::fetch_topic_metadata` (`ClientUtils`): asks the brokers of the shuffled list.
//! - `ProducerPool`: a [`SyncProducer`] per broker. Each refresh closes the connections to the
//!   leaders and creates new ones.
//! - [`SyncProducer`] with a `BlockingChannel`: one request at a time, with `request.timeout.ms`
//!   for connects and reads.
//!
//! It uses the current protocol, in fixed versions that all brokers from Kafka 2.4 to 4.x support,
//! because 0.8 did not negotiate versions. Not implemented, because the incident does not need
//! them: `producer.type=async`, compression, metrics, ZooKeeper.
//!
//! All random decisions depend on a seed, and time and sockets come from an [`Environment`], so
//! tests can run the incident in virtual time.
//!
//! ```no_run
//! use milena_incident::old_producer::{KeyedMessage, Producer, ProducerConfig};
//!
//! let mut config = ProducerConfig::default();
//! config.set("metadata.broker.list", "kafka1:9092,kafka2:9092,kafka3:9092")?;
//! config.set("topic.metadata.refresh.interval.ms", "600000")?;
//! let producer = Producer::builder(config).build()?;
//! // Blocks until the message is acknowledged or has failed. That takes 10 s or more if a refresh
//! // asks a dead host.
//! producer.send(vec![KeyedMessage::new("quakes", "magnitude 5.3")])?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod blocking_channel;
mod broker_partition_info;
mod client_utils;
mod config;
mod default_event_handler;
mod environment;
mod error;
mod keyed_message;
mod partitioner;
mod producer;
mod producer_pool;
mod sync_producer;

pub use client_utils::{MetadataAttempt, RefreshReport};
pub use config::{BrokerAddress, ConfigError, ProducerConfig};
pub use environment::{Environment, Socket, SystemEnvironment};
pub use error::{RequestError, SendError};
pub use keyed_message::KeyedMessage;
pub use partitioner::{ByteArrayPartitioner, Partitioner};
pub use producer::{Producer, ProducerBuilder};
pub use sync_producer::SyncProducer;
