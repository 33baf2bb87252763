//! [`ShareConsumerBuilder`]: the settings of a member of a share group.

use std::sync::Arc;

use milena_core::consumer::share::{AcknowledgementMode, AcquireMode, ShareConfig, ShareEngine};

use super::{ShareConsumer, ShareControl};
use crate::client_config::Settings;
use crate::clock::Clock;
use crate::consumer::standalone::ConsumerBuilder;
use crate::driver;
use crate::error::Result;

/// Collects the settings of a [`ShareConsumer`].
#[derive(Debug)]
pub struct ShareConsumerBuilder {
    pub(super) settings: Settings<ShareConfig>,
}

impl ConsumerBuilder {
    /// Makes the consumer a member of this share group (group.id). It then reads topics as a queue.
    pub fn share_group(self, id: &str) -> ShareConsumerBuilder {
        let of_group = |consumer| ShareConfig { group_id: id.to_owned(), consumer, ..Default::default() };
        ShareConsumerBuilder { settings: self.settings.map(of_group) }
    }
}

impl ShareConsumerBuilder {
    /// Sets a setting by its Kafka name, such as `max.poll.records`. [`build`](Self::build) returns the first error.
    #[must_use]
    pub fn set(mut self, key: &str, value: &str) -> Self {
        self.settings.set(key, value);
        self
    }

    /// What happens to records without an acknowledgement (share.acknowledgement.mode; the next poll accepts them).
    #[must_use]
    pub fn acknowledgement_mode(mut self, mode: AcknowledgementMode) -> Self {
        self.settings.config.acknowledgement_mode = mode;
        self
    }

    /// Whether max.poll.records is a strict limit (share.acquire.mode; a poll returns whole batches).
    #[must_use]
    pub fn acquire_mode(mut self, mode: AcquireMode) -> Self {
        self.settings.config.acquire_mode = mode;
        self
    }

    /// Starts the consumer, without a subscription. It connects later.
    ///
    /// # Errors
    /// A setting is invalid or belongs to other consumers, or the system cannot start a thread.
    pub fn build(self) -> Result<ShareConsumer> {
        let (config, channels) = self.settings.finish()?;
        config.validate()?;
        let clock = Arc::new(Clock::new());
        let (engine, handle) = ShareEngine::new(&config, rand::random(), clock.now());
        let signal = Arc::clone(handle.client().signal());
        let max_frame = config.consumer.max_response_size();
        let driver = driver::spawn("milena-share", engine, signal, Arc::clone(&clock), channels, max_frame)?;
        Ok(ShareConsumer { control: Arc::new(ShareControl { handle, clock }), driver })
    }
}
