//! [`ProducerBuilder`]: the settings of a producer.

use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use milena_core::config::{Acks, KeyPartitioner, ProducerConfig};
use milena_core::producer::ProducerEngine;
use milena_protocol::records::Compression;

use super::client::{Extensions, Producer};
use super::{Partitioner, ProducerInterceptor};
use crate::client_config::{ClientConfig, Settings};
use crate::clock::Clock;
use crate::driver;
use crate::error::{Advice, Error, Result};
use crate::transport::{ChannelBuilder, Connector};

/// Collects the settings of a [`Producer`]: by methods, or by their Kafka names with
/// [`set`](Self::set).
///
/// `P` is the type of the producer: this one, or that of
/// [`milena::blocking`](crate::blocking::Producer).
///
/// ```no_run
/// # async fn run() -> milena::Result<()> {
/// use milena::Producer;
/// use milena::producer::Compression;
/// use std::time::Duration;
///
/// let producer = Producer::builder("localhost:9092")
///     .compression(Compression::Zstd)
///     .delivery_timeout(Duration::from_secs(300))
///     .set("client.id", "billing")
///     .build()?; // validates the settings, but does not wait for a connection
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct ProducerBuilder<P = Producer> {
    settings: Settings<ProducerConfig>,
    extensions: Extensions,
    producer: PhantomData<fn() -> P>,
}

impl<P: From<Producer>> ProducerBuilder<P> {
    pub(crate) fn new(cluster: ClientConfig) -> Self {
        let settings =
            cluster.into_settings(|client| ProducerConfig { client, ..Default::default() });
        Self { settings, extensions: Extensions::default(), producer: PhantomData }
    }

    /// Sets a setting by its Kafka name, such as `linger.ms`. [`build`](Self::build) returns the
    /// first error.
    #[must_use]
    pub fn set(mut self, key: &str, value: &str) -> Self {
        self.settings.set(key, value);
        self
    }

    /// How many replicas must have a record before it is acknowledged (acks; all in-sync replicas).
    /// Any other value turns idempotence off.
    #[must_use]
    pub fn acks(mut self, acks: Acks) -> Self {
        self.settings.config.acks = acks;
        self
    }

    /// The compression of batches (compression.type; none).
    #[must_use]
    pub fn compression(mut self, compression: Compression) -> Self {
        self.settings.config.compression = compression;
        self
    }

    /// How long a batch waits for more records until it is full (linger.ms; 5 ms).
    #[must_use]
    pub fn linger(mut self, linger: Duration) -> Self {
        self.settings.config.linger = linger;
        self
    }

    /// The size in bytes at which a batch is sent without waiting for linger.ms (batch.size; 16
    /// KiB).
    #[must_use]
    pub fn batch_size(mut self, bytes: usize) -> Self {
        self.settings.config.batch_size = bytes;
        self
    }

    /// The memory for unacknowledged records in bytes (buffer.memory; 32 MiB).
    #[must_use]
    pub fn buffer_memory(mut self, bytes: usize) -> Self {
        self.settings.config.buffer_memory = bytes;
        self
    }

    /// How long [`Producer::send`] waits for metadata or memory (max.block.ms; 60 s).
    #[must_use]
    pub fn max_block(mut self, time: Duration) -> Self {
        self.settings.config.max_block = time;
        self
    }

    /// The time from `send` until a record is acknowledged or has failed, retries included
    /// (delivery.timeout.ms; 120 s).
    ///
    /// Each record gets this whole time, and fails up to about 2 % later, whereas in Java it can
    /// expire early with an older record of its batch. If a batch was sent before the producer
    /// noticed the outage, its records fail together when the newest one times out.
    #[must_use]
    pub fn delivery_timeout(mut self, timeout: Duration) -> Self {
        self.settings.config.delivery_timeout = timeout;
        self
    }

    /// How the partition is computed from the key (partitioner; like Kafka's Java client).
    /// [`KeyPartitioner::ConsistentRandom`] chooses the same partitions as librdkafka by default.
    #[must_use]
    pub fn key_partitioner(mut self, partitioner: KeyPartitioner) -> Self {
        self.settings.config.key_partitioner = partitioner;
        self
    }

    /// Sets a partitioner that the program implements.
    #[must_use]
    pub fn partitioner(mut self, partitioner: impl Partitioner + 'static) -> Self {
        self.extensions.partitioner = Some(Arc::new(partitioner));
        self
    }

    /// Adds an interceptor, which is called for every record. Interceptors are called in the order
    /// in which they were added.
    #[must_use]
    pub fn interceptor(mut self, interceptor: impl ProducerInterceptor + 'static) -> Self {
        self.extensions.interceptors.push(interceptor);
        self
    }

    /// Turns off what Kafka's producer does not do, for tests that compare both. Call it after all
    /// settings.
    #[doc(hidden)]
    #[must_use]
    pub fn without_inventions(mut self) -> Self {
        self.settings.config.turn_off_inventions();
        self
    }

    /// Starts the producer. It connects later, so an unreachable cluster delays the first `send`,
    /// but not this call.
    ///
    /// # Errors
    /// A setting is invalid, settings contradict each other, or the system cannot start a thread.
    pub fn build(self) -> Result<P> {
        if self.settings.config.transactional_id.is_some() {
            let text = "`transactional.id` needs a transactional producer";
            return Err(Error::config(text).with_advice(Advice::UseTransactions));
        }
        self.start().map(P::from)
    }

    pub(super) fn start(self) -> Result<Producer> {
        let (config, channels) = self.settings.finish()?;
        config.validate()?;
        let mut producer = Producer::start(config, channels)?;

        let Extensions { partitioner, interceptors } = &self.extensions;
        if !interceptors.is_empty() {
            producer.shared.accumulator().set_observer(Arc::new(interceptors.clone()));
        }
        let is_extended = partitioner.is_some() || !interceptors.is_empty();
        producer.extensions = is_extended.then(|| Arc::new(self.extensions));
        Ok(producer)
    }
}

impl Producer {
    /// Returns a builder with Kafka's defaults. `cluster` is a list of addresses, such as
    /// `host:port,host:port`, or a [`ClientConfig`].
    pub fn builder(cluster: impl Into<ClientConfig>) -> ProducerBuilder {
        ProducerBuilder::new(cluster.into())
    }

    /// Returns a builder with settings by their Kafka names, such as those of a [properties
    /// file](crate::properties::read).
    pub fn from_properties<K: AsRef<str>, V: AsRef<str>>(
        properties: impl IntoIterator<Item = (K, V)>,
    ) -> ProducerBuilder {
        let builder = ProducerBuilder::new(ClientConfig::default());
        crate::properties::set_all(builder, properties, ProducerBuilder::set)
    }

    pub(crate) fn start(
        config: ProducerConfig,
        channels: ChannelBuilder<impl Connector>,
    ) -> Result<Self> {
        let clock = Arc::new(Clock::new());
        let max_frame = config.client.max_response_size;
        let (engine, shared) =
            ProducerEngine::new(config, clock.machine.random_seed(), clock.now());
        let append_clock = Arc::clone(&clock);
        shared.accumulator().set_clock(move || append_clock.now());

        let signal = Arc::clone(shared.signal());
        let driver = driver::spawn(
            "milena-producer",
            engine,
            signal,
            Arc::clone(&clock),
            channels,
            max_frame,
        )?;
        Ok(Self::new(shared, clock, driver))
    }
}
