//! The Rust samples of README.md and of the book are doc tests. A published crate cannot include
//! these files.

#[doc = include_str!("../../README.md")]
struct Readme;

#[doc = include_str!("../../docs/start.md")]
struct Start;

#[doc = include_str!("../../docs/produce.md")]
struct Produce;

#[doc = include_str!("../../docs/service.md")]
struct Service;

#[doc = include_str!("../../docs/batches.md")]
struct Batches;

#[doc = include_str!("../../docs/consume.md")]
struct Consume;

#[doc = include_str!("../../docs/schemas.md")]
struct Schemas;

#[doc = include_str!("../../docs/queues.md")]
struct Queues;

#[doc = include_str!("../../docs/exactly-once.md")]
struct ExactlyOnce;

#[doc = include_str!("../../docs/security.md")]
struct Security;

#[doc = include_str!("../../docs/testing.md")]
struct Testing;

#[doc = include_str!("../../docs/from-rdkafka.md")]
struct FromRdkafka;

#[doc = include_str!("../../docs/from-java.md")]
struct FromJava;

#[doc = include_str!("../../docs/operations.md")]
struct Operations;

#[doc = include_str!("../../docs/configuration.md")]
struct Configuration;

#[doc = include_str!("../../docs/metrics.md")]
struct Metrics;
