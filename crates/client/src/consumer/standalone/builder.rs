//! [`ConsumerBuilder`]: the settings of a consumer.

use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use milena_core::consumer::{ConsumerConfig, ConsumerEngine, IsolationLevel, OffsetReset};
use milena_core::metadata::AuthenticationWatch;

use super::{Consumer, ConsumerControl};
use crate::client_config::{ClientConfig, Settings};
use crate::clock::Clock;
use crate::driver;
use crate::error::Result;

/// Collects the settings of a [`Consumer`]: by methods, or by their Kafka names with [`set`](Self::set).
///
/// `C` is the type of the consumer: this one, or that of [`milena::blocking`](crate::blocking::Consumer).
#[derive(Debug)]
pub struct ConsumerBuilder<C = Consumer> {
    pub(crate) settings: Settings<ConsumerConfig>,
    consumer: PhantomData<fn() -> C>,
}

impl<C: From<Consumer>> ConsumerBuilder<C> {
    pub(crate) fn new(cluster: ClientConfig) -> Self {
        let settings = cluster.into_settings(|client| ConsumerConfig { client, ..Default::default() });
        Self { settings, consumer: PhantomData }
    }

    /// Sets a setting by its Kafka name, such as `fetch.min.bytes`. [`build`](Self::build) returns the first error.
    #[must_use]
    pub fn set(mut self, key: &str, value: &str) -> Self {
        self.settings.set(key, value);
        self
    }

    /// Where to continue when a position is not in the log (auto.offset.reset). By default that is an error.
    #[must_use]
    pub fn auto_offset_reset(mut self, reset: OffsetReset) -> Self {
        self.settings.config.offset_reset = Some(reset);
        self
    }

    /// Whether to return records of open and aborted transactions (isolation.level; by default they are returned).
    #[must_use]
    pub fn isolation_level(mut self, level: IsolationLevel) -> Self {
        self.settings.config.isolation_level = level;
        self
    }

    /// The timeout for requests of partitions and offsets (default.api.timeout.ms; 60 s).
    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.settings.config.api_timeout = timeout;
        self
    }

    /// Starts the consumer, without partitions. It connects later.
    ///
    /// # Errors
    /// A setting is invalid, the bootstrap list is empty, or the system cannot start a thread.
    pub fn build(self) -> Result<C> {
        let (config, channels) = self.settings.finish()?;
        config.client.validate()?;
        let clock = Arc::new(Clock::new());
        let (engine, handle) = ConsumerEngine::new(&config, clock.wall(), rand::random(), clock.now());
        let signal = Arc::clone(handle.client().signal());
        let max_frame = config.max_response_size();
        let driver =
            driver::spawn("milena-consumer", engine, signal, Arc::clone(&clock), channels, max_frame)?;
        let authentication = AuthenticationWatch::new(handle.metadata());
        let control = ConsumerControl { handle, clock, timeout: config.api_timeout };
        Ok(Consumer { control, driver, authentication, is_polling: false }.into())
    }
}
