//! [`Producer`]: the interface for callers (`kafka.producer.Producer`).

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rand::SeedableRng as _;
use rand::rngs::SmallRng;

use super::broker_partition_info::OnRefresh;
use super::default_event_handler::DefaultEventHandler;
use super::{
    ByteArrayPartitioner, ConfigError, Environment, KeyedMessage, Partitioner, ProducerConfig,
    RefreshReport, SendError, SystemEnvironment,
};

/// Builds a [`Producer`].
pub struct ProducerBuilder {
    config: ProducerConfig,
    seed: u64,
    environment: Arc<dyn Environment>,
    partitioner: Box<dyn Partitioner>,
    on_refresh: Option<OnRefresh>,
}

impl ProducerBuilder {
    /// The seed of all random decisions: the order of the brokers in a refresh, and the partitions
    /// of messages without a key. Random by default.
    #[must_use]
    pub fn seed(mut self, seed: u64) -> Self {
        self.seed = seed;
        self
    }

    /// Time and sockets. The default is [`SystemEnvironment`].
    #[must_use]
    pub fn environment(mut self, environment: Arc<dyn Environment>) -> Self {
        self.environment = environment;
        self
    }

    /// `partitioner.class`. The default is [`ByteArrayPartitioner`].
    #[must_use]
    pub fn partitioner(mut self, partitioner: impl Partitioner + 'static) -> Self {
        self.partitioner = Box::new(partitioner);
        self
    }

    /// Sets a function that is called after each metadata refresh, in the thread of the sender.
    #[must_use]
    pub fn on_refresh(mut self, listener: impl FnMut(&RefreshReport) + Send + 'static) -> Self {
        self.on_refresh = Some(Box::new(listener));
        self
    }

    /// Creates the producer. It connects when the first message is sent.
    ///
    /// # Errors
    /// [`ConfigError::NoBrokers`].
    pub fn build(self) -> Result<Producer, ConfigError> {
        let Self { config, seed, environment, partitioner, on_refresh } = self;
        config.validate()?;

        let rng = SmallRng::seed_from_u64(seed);
        let handler = DefaultEventHandler::new(config, environment, partitioner, rng, on_refresh);
        Ok(Producer { event_handler: Mutex::new(Some(handler)) })
    }
}

impl std::fmt::Debug for ProducerBuilder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ProducerBuilder").field("config", &self.config).finish_non_exhaustive()
    }
}

/// The old producer with `producer.type=sync`. The documentation of this crate explains why not to
/// use it.
#[derive(Debug)]
pub struct Producer {
    /// `None` after `close`. Sends hold the lock until they are complete, like in 0.8.
    event_handler: Mutex<Option<DefaultEventHandler>>,
}

impl Producer {
    /// Creates a builder.
    pub fn builder(config: ProducerConfig) -> ProducerBuilder {
        ProducerBuilder {
            config,
            seed: rand::random(),
            environment: Arc::new(SystemEnvironment::new()),
            partitioner: Box::new(ByteArrayPartitioner),
            on_refresh: None,
        }
    }

    /// Sends messages. Returns when all of them are acknowledged, or written to the socket with
    /// request.required.acks=0. Blocks all other callers of `send` meanwhile.
    ///
    /// Each attempt can take request.timeout.ms for each broker in metadata.broker.list and for
    /// each leader. It takes twice as long for a broker that accepts connections but does not
    /// answer.
    ///
    /// # Errors
    /// [`SendError::FailedToSend`] if no retries are left: some of the messages may have been
    /// written, with retries also more than once. [`SendError::Closed`] after `close`.
    pub fn send(&self, messages: Vec<KeyedMessage>) -> Result<(), SendError> {
        self.lock().as_mut().ok_or(SendError::Closed)?.handle(messages)
    }

    /// Closes the producer and its connections.
    pub fn close(&self) {
        if let Some(mut handler) = self.lock().take() {
            handler.close();
        }
    }

    /// Ignores a panic of an earlier caller, for example in `on_refresh`: the state is still
    /// consistent.
    fn lock(&self) -> MutexGuard<'_, Option<DefaultEventHandler>> {
        self.event_handler.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
