//! A Kafka client in pure Rust: no C library, no JVM.
//!
//! | to | use |
//! |---|---|
//! | send records | [`Producer`] |
//! | manage topics, settings, groups, transactions, ACLs, quotas and users | [`Admin`] |
//! | find what is wrong with a cluster | `doctor::Doctor`, with the feature `doctor` |
//!
//! There are several ways to consume. Take the first one that fits:
//!
//! | to | use |
//! |---|---|
//! | write results to Kafka exactly once | [`TransactSession`](producer::TransactSession) |
//! | write records to a database in batches | `GroupConsumer::process_batches` |
//! | run a handler for each record, with retries and dead letters | `GroupConsumer::process` |
//! | share a queue of jobs that need no order | [`ShareConsumer`] |
//! | give each partition a task of its own | [`GroupConsumer::into_partitions`] |
//! | write your own loop in a group | [`GroupConsumer::poll`] or [`GroupConsumer::stream`] |
//! | read chosen partitions without a group | [`Consumer::poll`] or [`Consumer::stream`] |
//! | do without `async` | [`blocking`] |
//!
//! Most services want `process` or `process_batches`, which need the feature `processor`.
//!
//! # Produce
//!
//! `send_and_wait` returns a record's partition and offset when the broker has acknowledged it. The
//! producer is idempotent: a record that is sent again is written only once, and in order.
//!
//! ```no_run
//! # async fn run() -> milena::Result<()> {
//! use milena::producer::Compression;
//! use milena::{Producer, Record};
//! use std::time::Duration;
//!
//! let producer = Producer::builder("localhost:9092").compression(Compression::Zstd).build()?;
//! let placed = producer.send_and_wait(Record::to("orders").key("42").value("created")).await?;
//! println!("{}-{}@{:?}", placed.topic, placed.partition, placed.offset);
//! producer.close(Duration::from_secs(10)).await?; // Err: some records were not delivered
//! # Ok(())
//! # }
//! ```
//!
//! For many records from one task, [`Producer::send`] only queues a record and returns its
//! [`Delivery`]. See also [`Deliveries`](producer::Deliveries) and [`Producer::send_all`].
//!
//! # Consume
//!
//! ```no_run
//! # async fn run() -> milena::Result<()> {
//! use milena::consumer::StartAt;
//! use milena::{Consumer, TopicPartition};
//!
//! let mut consumer = Consumer::builder("localhost:9092").build()?;
//! consumer.assign([(TopicPartition::new("orders", 0), StartAt::Beginning)])?;
//! while let Some(records) = consumer.poll().await? {
//!     for record in &records {
//!         let record = record?;
//!         println!("{}@{}: {:?}", record.key_str()?, record.offset, record.value);
//!     }
//! }
//! # Ok(())
//! # }
//! ```
//!
//! A member of a group commits handled records automatically. A new group starts at the end of each
//! partition, so it reads only new records. [`GroupConsumerBuilder::auto_offset_reset`] changes
//! that.
//!
//! ```no_run
//! # async fn run() -> milena::Result<()> {
//! use milena::Consumer;
//!
//! let mut consumer = Consumer::builder("localhost:9092").group("billing").build()?;
//! consumer.subscribe(["orders"])?;
//! while let Some(records) = consumer.poll().await? {
//!     println!("{} records of partition {}", records.iter().count(), records.partition);
//! }
//! # Ok(())
//! # }
//! ```
//!
//! # Forward consumed records
//!
//! Key, value and headers are copied only once, into the new batch.
//!
//! ```no_run
//! # async fn run(mut consumer: milena::Consumer, producer: milena::Producer) -> milena::Result<()> {
//! use milena::producer::Deliveries;
//! use milena::Record;
//!
//! let mut waiting = Deliveries::new();
//! while let Some(records) = consumer.poll().await? {
//!     for record in &records {
//!         waiting.push(producer.send(Record::from(&record?).topic("orders-retry")).await?);
//!     }
//!     while let Some(done) = waiting.try_next() {
//!         done?;
//!     }
//! }
//! waiting.all().await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Settings
//!
//! Each builder has methods for common settings, and [`set`](ProducerBuilder::set) for all settings
//! by their Kafka names. `build` returns an error if a setting is invalid. [`ClientConfig`]
//! contains the settings that several clients of a cluster have in common. [`properties::read`]
//! reads the files of Java's clients. For a secured cluster, see [`Tls`](security::Tls) and
//! [`Sasl`](security::Sasl).
//!
//! ```no_run
//! # async fn run() -> milena::Result<()> {
//! use milena::{Admin, ClientConfig, Consumer, Producer};
//!
//! let cluster = ClientConfig::new("broker1:9092,broker2:9092").client_id("billing");
//! cluster.check().await?; // optional, for the start of a service
//! let producer = Producer::builder(&cluster).set("linger.ms", "20").build()?;
//! let consumer = Consumer::builder(&cluster).build()?;
//! let admin = Admin::new(&cluster)?;
//! # Ok(())
//! # }
//! ```
//!
//! # Errors
//!
//! There is one [`Error`] type. Its text is for people, and [`Error::kind`] is for programs.
//!
//! ```
//! # use milena::{ErrorKind, Producer};
//! let error = Producer::builder("localhost:9092").set("linger.mss", "5").build().unwrap_err();
//! assert_eq!(error.kind(), ErrorKind::Config);
//! assert_eq!(error.to_string(), "unknown setting `linger.mss`; did you mean `linger.ms`?");
//! ```
//!
//! ```no_run
//! # async fn run(producer: milena::Producer, waiting: &mut milena::producer::Deliveries) -> milena::Result<()> {
//! use milena::{ErrorKind, Record};
//!
//! match producer.send(Record::to("orders").value("created")).await {
//!     Ok(delivery) => waiting.push(delivery),
//!     Err(e) if e.kind() == ErrorKind::RecordTooLarge => println!("skipped: {e}"),
//!     Err(e) if e.is_retriable() => println!("later: {e}"),
//!     Err(e) => return Err(e),
//! }
//! # Ok(())
//! # }
//! ```
//!
//! # Runtimes
//!
//! Every future can be polled on any executor. The client has its own thread for connections and
//! timeouts. All futures can be used in `select!`: the documentation of each method explains what
//! happens when its future is dropped.
//!
//! Problems that may need an operator are logged with `tracing` at `warn`: unreachable brokers,
//! missing topics, and failed records whose [`Delivery`] was dropped. To see them, install a
//! subscriber, such as `tracing_subscriber::fmt::init()`.
//!
//! # Coming from rdkafka
//!
//! | rdkafka | here |
//! |---|---|
//! | `FutureProducer::send(record, timeout).await` | `producer.send_and_wait(record).await`; the timeouts are settings |
//! | `join_all` of such calls, for records in order | [`Producer::send_all`]: a record's place is fixed only when its `send` returns |
//! | `BaseProducer::poll` | not needed: the client has its own thread |
//! | `DeliveryFuture`s of many records | [`Deliveries`](producer::Deliveries) |
//! | `BaseConsumer`, `StreamConsumer` | [`GroupConsumer`], or [`Consumer`] without a group |
//! | `StreamConsumer::recv` | [`GroupConsumer::poll`], or `next` of [`GroupConsumer::stream`] |
//! | `commit_message`, `store_offset_from_message` | [`GroupConsumer::commit_record`], [`GroupConsumer::store`] |
//! | `init_transactions`, `send_offsets_to_transaction` | [`TransactionalProducer`], [`TransactSession`](producer::TransactSession) |
//! | `ConsumerContext` | [`RebalanceListener`](consumer::RebalanceListener) |
//! | `fetch_metadata`, `fetch_watermarks` | [`Admin::list_topics`], [`Admin::list_offsets`] |
//! | `ClientConfig::set` | [`ClientConfig::set`]: Kafka's names and defaults. The error of a name of librdkafka says what to do |
//!
//! Some defaults differ: consumers return aborted records, the producer is idempotent, and keys go
//! to the partitions that Java's client selects. See [`ProducerBuilder::key_partitioner`] to keep
//! those of librdkafka.
#![deny(unsafe_code)]
// With this, the API reference marks each item that needs a feature.
#![cfg_attr(docsrs, feature(doc_cfg))]

pub mod admin;
pub mod blocking;
pub mod consumer;
#[cfg(feature = "doctor")]
pub mod doctor;
#[doc(hidden)]
pub mod engines;
pub mod metadata;
pub mod metrics;
#[cfg(feature = "processor")]
pub mod processor;
pub mod producer;
pub mod properties;
pub mod record;
pub mod security;
#[cfg(feature = "simulation")]
#[doc(hidden)]
pub mod simulation;

/// The sample of README.md compiles.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;

/// Wrong uses of the API do not compile.
#[cfg(doctest)]
#[doc = include_str!("../tests/wrong_uses.md")]
struct WrongUses;

mod client_config;
mod clock;
mod connection;
mod dependency;
mod driver;
mod error;
mod machine;
mod meters;
mod process;
mod receive_buffer;
#[cfg(feature = "opentelemetry")]
mod trace_context;
mod transport;

pub use admin::client::{Admin, AdminBuilder};
pub use client_config::ClientConfig;
pub use consumer::group::{GroupConsumer, GroupConsumerBuilder};
pub use consumer::records::{ConsumerRecord, ConsumerRecords};
pub use consumer::share::{ShareConsumer, ShareConsumerBuilder, ShareRecord};
pub use consumer::standalone::{Consumer, ConsumerBuilder};
pub use dependency::{DependencyError, Unavailable, dependency};
#[doc(hidden)]
pub use error::Advice;
pub use error::{BoxError, Error, ErrorCode, ErrorKind, Result};
pub use milena_core::cluster::TopicPartition;
pub use milena_core::record::Record;
pub use producer::builder::ProducerBuilder;
pub use producer::client::Producer;
pub use producer::delivery::Delivery;
pub use producer::transactional::{TransactionalProducer, TransactionalProducerBuilder};
