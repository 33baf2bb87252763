//! [`GroupConsumerBuilder`]: the settings of a consumer that belongs to a group.

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use milena_core::consumer::group::GroupConfig;
use milena_core::consumer::{ConsumerEngine, IsolationLevel, OffsetReset};

use super::rebalance_listener::{AnyListener, Callbacks};
use super::{GroupConsumer, GroupControl, PartitionSource, RebalanceListener};
use crate::client_config::Settings;
use crate::clock::Clock;
use crate::consumer::standalone::ConsumerBuilder;
use crate::driver;
use crate::error::Result;

/// Collects the settings of a [`GroupConsumer`].
///
/// `C` is the type of the consumer: this one, or that of
/// [`milena::blocking`](crate::blocking::GroupConsumer).
///
/// ```no_run
/// # async fn run() -> milena::Result<()> {
/// use milena::Consumer;
/// use milena::consumer::OffsetReset;
///
/// let mut consumer = Consumer::builder("localhost:9092")
///     .group("billing")
///     .auto_offset_reset(OffsetReset::Earliest) // otherwise a new group reads only new records
///     .set("group.protocol", "consumer")
///     .build()?;
/// consumer.subscribe(["orders"])?;
/// # Ok(())
/// # }
/// ```
pub struct GroupConsumerBuilder<C = GroupConsumer> {
    settings: Settings<GroupConfig>,
    listener: Option<Box<dyn AnyListener>>,
    consumer: PhantomData<fn() -> C>,
}

impl ConsumerBuilder {
    /// Makes the consumer a member of this group (group.id). It can then subscribe to topics and
    /// commit offsets.
    ///
    /// If the settings so far contain a different `group.id`, `build` fails. To take the group from
    /// the settings, use [`GroupConsumer::from_properties`].
    pub fn group(self, id: impl AsRef<str>) -> GroupConsumerBuilder {
        self.into_group(id.as_ref())
    }
}

impl<C> ConsumerBuilder<C> {
    pub(crate) fn into_group<G: From<GroupConsumer>>(self, id: &str) -> GroupConsumerBuilder<G> {
        let of_group =
            |consumer| GroupConfig { group_id: id.to_owned(), consumer, ..Default::default() };
        let mut settings = self.settings.map(of_group);
        self.group_settings.apply_to(&mut settings);

        if settings.config.group_id != id {
            settings.refuse_second_group_id();
        }
        GroupConsumerBuilder::new(settings)
    }
}

impl<C: From<GroupConsumer>> GroupConsumerBuilder<C> {
    pub(super) fn new(settings: Settings<GroupConfig>) -> Self {
        Self { settings, listener: None, consumer: PhantomData }
    }

    /// Sets a setting by its Kafka name, such as `session.timeout.ms`. [`build`](Self::build)
    /// returns the first error.
    #[must_use]
    pub fn set(mut self, key: &str, value: &str) -> Self {
        self.settings.set(key, value);
        self
    }

    /// Where to begin when the group has committed no offset of a partition, or that offset is not
    /// in the log any more (auto.offset.reset; latest).
    #[must_use]
    pub fn auto_offset_reset(mut self, reset: OffsetReset) -> Self {
        self.settings.config.consumer.offset_reset = Some(reset);
        self
    }

    /// Whether to return records of open and aborted transactions (isolation.level; by default they
    /// are returned).
    #[must_use]
    pub fn isolation_level(mut self, level: IsolationLevel) -> Self {
        self.settings.config.consumer.isolation_level = level;
        self
    }

    /// Whether the consumer commits offsets automatically (enable.auto.commit; true). It commits
    /// the records of a poll after the next poll has begun.
    #[must_use]
    pub fn auto_commit(mut self, auto_commit: bool) -> Self {
        self.settings.config.auto_commit = auto_commit;
        self
    }

    /// Sets the callbacks for a rebalance.
    #[must_use]
    pub fn rebalance_listener(mut self, listener: impl RebalanceListener) -> Self {
        self.listener = Some(Box::new(listener));
        self
    }

    /// Starts the consumer, without a subscription. It connects later.
    ///
    /// # Errors
    /// A setting is invalid, settings contradict each other, or the system cannot start a thread.
    pub fn build(self) -> Result<C> {
        let (config, channels) = self.settings.finish()?;
        config.consumer.client.validate()?;
        config.validate()?;

        let clock = Arc::new(Clock::new());
        let (engine, handle) = ConsumerEngine::new_member(
            &config,
            clock.wall(),
            clock.machine.random_seed(),
            clock.now(),
        );

        let signal = Arc::clone(handle.consumer().client().signal());
        let max_frame = config.consumer.max_response_size();
        let driver =
            driver::spawn("milena-group", engine, signal, Arc::clone(&clock), channels, max_frame)?;

        let control = GroupControl { handle, clock, commits: PhantomData };
        let callbacks = Callbacks::new(self.listener);
        Ok(GroupConsumer { control, driver, callbacks, source: PartitionSource::None }.into())
    }
}

impl<C> fmt::Debug for GroupConsumerBuilder<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("GroupConsumerBuilder")
            .field("settings", &self.settings)
            .finish_non_exhaustive()
    }
}
