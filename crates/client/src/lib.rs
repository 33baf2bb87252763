//! A Kafka client in pure Rust: no C library, no JVM.
//!
//! | to | use |
//! |---|---|
//! | send records | [`Producer`] |
//! | read partitions | [`Consumer`] |
//! | read topics as a member of a consumer group | [`GroupConsumer`] |
//! | read topics as a queue, and acknowledge each record | [`ShareConsumer`] |
//! | manage topics, settings, groups, transactions, ACLs, quotas and users | [`Admin`] |
//! | use these clients without `async` | [`blocking`] |
//!
//! # Produce
//!
//! `send` queues a record and returns its [`Delivery`]. Await it to get the record's partition and offset. The producer is
//! idempotent: a record that is sent again is written only once, and in order.
//!
//! ```no_run
//! # async fn run() -> milena::Result<()> {
//! use milena::{Compression, Producer, Record};
//! use std::time::Duration;
//!
//! let producer = Producer::builder("localhost:9092").compression(Compression::Zstd).build()?;
//! let delivery = producer.send(Record::to("orders").key("42").value("created")).await?; // queued; waits only while the buffer is full
//! let placed = delivery.await?; // acknowledged
//! println!("{}-{}@{:?}", placed.topic, placed.partition, placed.offset);
//! producer.close(Duration::from_secs(10)).await?; // Err: some records were not delivered
//! # Ok(())
//! # }
//! ```
//!
//! Many records at once: [`Deliveries`], [`Producer::send_all`].
//!
//! # Consume
//!
//! ```no_run
//! # async fn run() -> milena::Result<()> {
//! use milena::{Consumer, StartAt, TopicPartition};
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
//! A member of a group commits handled records automatically. A new group starts at the end of each partition, so it reads only new
//! records. [`GroupConsumerBuilder::auto_offset_reset`] changes that.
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
//! use milena::{Deliveries, Record};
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
//! Each builder has methods for common settings, and [`set`](ProducerBuilder::set) for all settings by their Kafka names. `build`
//! returns an error if a setting is invalid. [`ClientConfig`] contains the settings that several clients of a cluster have in
//! common. [`properties::read`] reads the files of Java's clients. For a secured cluster, see [`Tls`] and [`Sasl`].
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
//! ```no_run
//! # async fn run(producer: milena::Producer, waiting: &mut milena::Deliveries) -> milena::Result<()> {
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
//! Every future can be polled on any executor. The client has its own thread for connections and timeouts. All futures can be
//! used in `select!`: the documentation of each method explains what happens when its future is dropped.
//!
//! Problems that may need an operator are logged with `tracing` at `warn`: unreachable brokers, missing topics, and failed records
//! whose [`Delivery`] was dropped. To see them, install a subscriber, such as `tracing_subscriber::fmt::init()`.
//!
//! # Coming from rdkafka
//!
//! | rdkafka | here |
//! |---|---|
//! | `FutureProducer::send(record, timeout).await` | `producer.send(record).await?.await`; the timeouts are settings |
//! | `BaseProducer::poll` | not needed: the client has its own thread |
//! | `DeliveryFuture`s of many records | [`Deliveries`] |
//! | `BaseConsumer`, `StreamConsumer` | [`GroupConsumer`], or [`Consumer`] without a group |
//! | `StreamConsumer::recv` | [`GroupConsumer::poll`], or `next` of [`GroupConsumer::stream`] |
//! | `commit_message`, `store_offset_from_message` | [`GroupConsumer::commit_record`], [`GroupConsumer::store`] |
//! | `init_transactions`, `send_offsets_to_transaction` | [`TransactionalProducer`], [`TransactSession`] |
//! | `ConsumerContext` | [`RebalanceListener`] |
//! | `fetch_metadata`, `fetch_watermarks` | [`Admin::list_topics`], [`Admin::list_offsets`] |
//! | `ClientConfig::set` | [`ClientConfig::set`]: Kafka's names and defaults. The error of a name of librdkafka says what to do |
//!
//! Some defaults differ: consumers return aborted records, the producer is idempotent, and keys go to the partitions that Java's
//! client selects. See [`ProducerBuilder::key_partitioner`] to keep those of librdkafka.
#![deny(unsafe_code)]

pub mod blocking;
#[doc(hidden)]
pub mod engines;
pub mod properties;

/// The sample of README.md compiles.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;

/// Wrong uses of the API do not compile.
#[cfg(doctest)]
#[doc = include_str!("../tests/wrong_uses.md")]
struct WrongUses;

mod admin;
mod client_config;
mod clock;
mod connection;
mod consumer;
mod driver;
mod error;
mod group_consumer;
mod metadata;
mod meters;
mod process;
mod producer;
mod receive_buffer;
mod security;
mod share_consumer;
mod transact_session;
mod transport;

pub use admin::{
    Admin, AdminBuilder, AdminFuture, AdminRequest, AlterOptions, BrokerDescription, ClusterDescription,
    ConfigAlteration, ConfigEntry, ConfigResource, ConfigSource, ConfigSynonym, CreateTopicsOptions,
    CreatedTopic, DelegationToken, DescribeClusterOptions, DescribeConfigsOptions, DescribeProducersOptions,
    ElectionType, FeatureMetadata, FeatureUpdate, GroupDescription, GroupListing, GroupProgress,
    ListOffsetsOptions, LogDirDescription, MemberDescription, NewDelegationToken, NewPartitions, NewTopic,
    OffsetSpec, PartitionDescription, PartitionProgress, PartitionReassignment, PerItem, ProducerDescription,
    QuorumInfo, QuorumReplica, QuotaAlteration, QuotaEntity, RaftVoterEndpoint, ReassignmentOptions,
    ReplicaInfo, ScramAlteration, ScramCredentialInfo, ScramMechanism, SharePartitionOffset,
    StreamsAssignment, StreamsGroupDescription, StreamsMemberDescription, SubtopologyDescription,
    TopicDescription, TopicPartitionReplica, TransactionDescription, TransactionFilter, TransactionListing,
};
pub use client_config::ClientConfig;
pub use consumer::{
    Consumer, ConsumerBuilder, ConsumerControl, ConsumerRecord, ConsumerRecords, ConsumerRecordsIter,
    ConsumerStream,
};
pub use error::{Error, ErrorClass, ErrorCode, ErrorKind, Fault, Result};
pub use group_consumer::{
    GroupConsumer, GroupConsumerBuilder, GroupControl, GroupStream, PartitionReader, Partitions, Pattern,
    RebalanceListener,
};
pub use metadata::MetadataWatch;
pub use milena_core::admin::OffsetAndMetadata;
pub use milena_core::cluster::{Cluster, Node, NodeId, PartitionInfo, TopicInfo, TopicPartition};
pub use milena_core::config::{Acks, KeyPartitioner};
pub use milena_core::consumer::group::{GroupMembershipOperation, GroupMetadata};
pub use milena_core::consumer::share::{AcknowledgementMode, AcquireMode};
pub use milena_core::consumer::{IsolationLevel, OffsetAndTimestamp, OffsetReset, StartAt};
pub use milena_core::metadata::{MetadataView, RefreshReason, RefreshReport};
pub use milena_core::record::{Record, RecordBuf, RecordMetadata, Timestamp};
pub use milena_metrics::{Metric, MetricKind, MetricLabels, Metrics};
pub use milena_protocol::Uuid;
pub use milena_protocol::records::{
    Compression, Header, HeaderIter, HeaderKey, Headers, RecordHeader, TimestampType,
};
pub use milena_security::ClientProperties;
pub use milena_security::acl::{
    AclBinding, AclFilter, AclOperation, AclPermission, PatternType, ResourcePattern, ResourceType,
};
pub use producer::{
    BoxError, Deliveries, Delivery, HeaderSink, Partitioner, PreparedOutcome, PreparedTransaction, Producer,
    ProducerBuilder, ProducerInterceptor, RecordInfo, Serializer, Transaction, TransactionalProducer,
    TransactionalProducerBuilder, TypedProducer,
};
pub use security::{AwsCredentials, AwsCredentialsProvider, Sasl, Tls, Token, TokenProvider};
pub use share_consumer::{
    AcknowledgementFailure, ShareConsumer, ShareConsumerBuilder, ShareControl, ShareRecord,
};
pub use transact_session::{TransactBatch, TransactSession, TransactionOutcome};
