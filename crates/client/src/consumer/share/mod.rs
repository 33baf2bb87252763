//! [`ShareConsumer`]: a member of a share group.

mod record;

use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use milena_core::cluster::TopicPartition;
use milena_core::consumer::share::{
    AcknowledgementMode, AcquireMode, ShareConfig, ShareEngine, ShareHandle,
};
use milena_core::metadata::check_topic_name;
use milena_core::metadata::{AuthenticationWatch, MetadataError};
use milena_metrics::Metrics;
pub use record::ShareRecord;

use crate::client_config::Settings;
use crate::clock::Clock;
use crate::consumer::standalone::ConsumerBuilder;
use crate::driver::{self, DriverHandle};
use crate::error::{Error, ErrorKind, Result};
use crate::metadata::MetadataWatch;
use crate::meters::Meter;

/// How long a close in the background may take.
const BACKGROUND_CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

/// Reads topics as a queue (KIP-932): many members get records of the same partition, and
/// acknowledge each record. Needs Kafka 4.2.
///
/// ```no_run
/// # async fn send_mail(text: &str) -> std::io::Result<()> { Ok(()) }
/// # async fn run() -> milena::Result<()> {
/// let mut queue = milena::Consumer::builder("localhost:9092").share_group("mailers").build()?;
/// queue.subscribe(["mails"])?;
/// while let Some(records) = queue.poll().await? {
///     for record in records {
///         match send_mail(record.value_str()?).await {
///             Ok(()) => record.accept(),
///             Err(_) if record.delivery_count < 3 => record.release(),
///             Err(_) => record.reject(),
///         }
///     }
/// }
/// # Ok(())
/// # }
/// ```
///
/// A new group reads only new records, unless `share.auto.offset.reset` in the settings of the
/// group says otherwise. Dropping the consumer closes it in the background. Without `async`, pass
/// its futures to [`blocking::wait`](crate::blocking::wait).
#[derive(Debug)]
pub struct ShareConsumer {
    control: Arc<ShareControl>,
    driver: DriverHandle,
}

/// Closes a [`ShareConsumer`] and reads its metrics, from other tasks.
#[derive(Clone, Debug)]
pub struct ShareControl {
    handle: ShareHandle,
    clock: Arc<Clock>,
}

/// Acknowledgements of one partition have failed.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct AcknowledgementFailure {
    /// The first error. Its code is INVALID_RECORD_STATE if the lock had ended.
    pub error: Error,
    /// The records that may be processed twice.
    pub offsets: Vec<RangeInclusive<i64>>,
}

/// A running poll. The consumer fetches for it until it is dropped.
struct RunningPoll<'a>(&'a ShareControl);

impl Drop for RunningPoll<'_> {
    fn drop(&mut self) {
        let now = self.0.clock.now();
        self.0.handle.end_poll(now);
        self.0.meter().end_poll(now);
    }
}

impl ShareConsumer {
    /// A builder with settings under Kafka's names. One of them is `group.id`. To configure the
    /// consumer in code, begin with [`Consumer::builder`](crate::Consumer::builder).
    pub fn from_properties<K: AsRef<str>, V: AsRef<str>>(
        properties: impl IntoIterator<Item = (K, V)>,
    ) -> ShareConsumerBuilder {
        let builder = ShareConsumerBuilder { settings: Settings::default() };
        crate::properties::set_all(builder, properties, ShareConsumerBuilder::set)
    }

    /// Replaces the subscription with these topics. The next [`poll`](Self::poll) joins the group.
    ///
    /// # Errors
    /// A name is empty. The subscription does not change.
    pub fn subscribe<T: AsRef<str>>(&mut self, topics: impl IntoIterator<Item = T>) -> Result<()> {
        self.control.clock.process.check()?;

        let names: BTreeSet<Arc<str>> =
            topics.into_iter().map(|topic| topic.as_ref().into()).collect();
        if names.iter().any(|name| name.trim().is_empty()) {
            return Err(Error::new(
                ErrorKind::Refused,
                "cannot subscribe: the name of a topic is empty",
            ));
        }
        names.iter().try_for_each(|name| check_topic_name(name))?;

        self.control.handle.subscribe(names);
        Ok(())
    }

    /// Leaves the group in the background. The records that polls have returned can still be
    /// acknowledged and committed.
    pub fn unsubscribe(&mut self) {
        if self.control.clock.process.is_forked() {
            return;
        }
        self.control.handle.subscribe(BTreeSet::new());
    }

    /// Sends the acknowledgements of the last poll, and waits for the next records. Those of a
    /// partition are in order. Returns None when the consumer was closed through its
    /// [control](Self::control).
    ///
    /// By default, it accepts the records of the last poll that are neither acknowledged nor
    /// [detached](ShareRecord::detach). It does not wait for the result: failed acknowledgements
    /// are logged, and the next [`commit`](Self::commit) returns them.
    ///
    /// If this future is dropped, no record is lost.
    ///
    /// # Errors
    /// A record of the last poll lacks its explicit acknowledgement, the group refuses the member,
    /// or a partition or a batch cannot be read. The consumer stays usable.
    pub async fn poll(&mut self) -> Result<Option<Vec<ShareRecord>>> {
        self.control.clock.process.check()?;
        let ShareControl { handle, clock } = &*self.control;
        let metadata = handle.client().metadata();
        let mut authentication = AuthenticationWatch::new(metadata);

        self.control.meter().begin_poll();
        let _poll = RunningPoll(&self.control);
        handle.begin_poll(clock.now())?;

        let polled = poll_fn(|cx| match handle.poll_records(cx, clock.now()) {
            Poll::Ready(outcome) => Poll::Ready(outcome.transpose()),
            Poll::Pending => {
                authentication.poll_failure(cx).map(|failure| Err(Error::from(failure)))
            }
        });
        let Some(records) = polled.await? else {
            let view = metadata.view();
            return match view.fatal.clone() {
                Some(reason) => Err(Error::of_metadata(&MetadataError::Fatal(reason), &view)),
                None => Ok(None),
            };
        };

        let records = records.into_iter().map(|record| ShareRecord::new(record, &self.control));
        Ok(Some(records.collect()))
    }

    /// Sends the acknowledgements like [`poll`](Self::poll), and waits until the brokers have
    /// stored all of them. It retries until the locks end.
    ///
    /// If this future is dropped, the acknowledgements are still sent, and the next commit has
    /// their result.
    ///
    /// # Errors
    /// [`ErrorKind::CommitFailed`] if an acknowledgement since the last commit has failed, so that
    /// its record may be delivered again. The consumer stays usable.
    pub async fn commit(&mut self) -> Result<()> {
        self.control.clock.process.check()?;
        first_error(self.commit_per_partition().await)
    }

    /// Like [`commit`](Self::commit), with a result for each partition that has had
    /// acknowledgements since the last commit.
    #[must_use = "acknowledgements may have failed"]
    pub async fn commit_per_partition(
        &mut self,
    ) -> BTreeMap<TopicPartition, Result<(), AcknowledgementFailure>> {
        if let Err(error) = self.control.clock.process.check() {
            // The real partitions are behind a lock that the child of a `fork` must not take. So
            // report the error under a placeholder.
            let failure = AcknowledgementFailure { error, offsets: Vec::new() };
            return [(TopicPartition::new("", -1), Err(failure))].into();
        }

        self.control.handle.begin_commit();
        self.acknowledgement_results().await
    }

    async fn acknowledgement_results(
        &self,
    ) -> BTreeMap<TopicPartition, Result<(), AcknowledgementFailure>> {
        let results = poll_fn(|cx| self.control.handle.poll_commit(cx)).await;
        let results = results.into_iter().map(|(partition, result)| {
            let result = result.map_err(|failed| AcknowledgementFailure {
                error: failed.to_error(&partition),
                offsets: failed.offsets,
            });
            (partition, result)
        });
        results.collect()
    }

    /// Returns a handle that can close the consumer from other tasks.
    pub fn control(&self) -> ShareControl {
        ShareControl::clone(&self.control)
    }

    /// Returns a snapshot of the metrics. docs/metrics.md lists them.
    pub fn metrics(&self) -> Metrics {
        self.control.metrics()
    }

    /// Returns the metadata of the cluster that this consumer has.
    pub fn metadata(&self) -> MetadataWatch {
        MetadataWatch::new(
            self.control.handle.client().metadata().clone(),
            Arc::clone(&self.control.clock),
        )
    }

    /// Sends the acknowledgements, releases all other records, and leaves the group. Takes at most
    /// `timeout`.
    ///
    /// It accepts no record implicitly: call [`commit`](Self::commit) first for that. If this
    /// future is dropped, the close continues in the background.
    ///
    /// Each release costs a record one of its delivery attempts. So many restarts of a slow member,
    /// or many members that close together, can lose records, as with Java.
    ///
    /// # Errors
    /// Like [`commit`](Self::commit).
    pub async fn close(self, timeout: Duration) -> Result<()> {
        self.control.clock.process.check()?;
        self.control.handle.close(self.control.clock.now() + timeout);
        self.driver.ended().await;
        first_error(self.acknowledgement_results().await)
    }
}

fn first_error(
    results: BTreeMap<TopicPartition, Result<(), AcknowledgementFailure>>,
) -> Result<()> {
    results.into_values().try_for_each(|result| result.map_err(|failure| failure.error))
}

impl Drop for ShareConsumer {
    fn drop(&mut self) {
        self.control.close();
    }
}

impl ShareControl {
    /// Like [`ShareConsumer::close`], in the background. The consumer's `poll` then returns None.
    pub fn close(&self) {
        if self.clock.process.is_forked() {
            return;
        }
        self.handle.close(self.clock.now() + BACKGROUND_CLOSE_TIMEOUT);
    }

    /// Returns a snapshot of the metrics. docs/metrics.md lists them.
    pub fn metrics(&self) -> Metrics {
        self.meter().snapshot()
    }

    fn meter(&self) -> Meter<'_> {
        Meter::new(self.handle.client(), &self.clock)
    }
}

/// Collects the settings of a [`ShareConsumer`].
#[derive(Debug)]
pub struct ShareConsumerBuilder {
    pub(super) settings: Settings<ShareConfig>,
}

impl ConsumerBuilder {
    /// Makes the consumer a member of this share group (group.id). It then reads topics as a queue.
    ///
    /// If the settings so far contain a different `group.id`, `build` fails.
    pub fn share_group(self, id: impl AsRef<str>) -> ShareConsumerBuilder {
        let id = id.as_ref();
        let of_group =
            |consumer| ShareConfig { group_id: id.to_owned(), consumer, ..Default::default() };
        let mut settings = self.settings.map(of_group);
        self.group_settings.apply_to(&mut settings);

        if settings.config.group_id != id {
            settings.refuse_second_group_id();
        }
        ShareConsumerBuilder { settings }
    }
}

impl ShareConsumerBuilder {
    /// Sets a setting by its Kafka name, such as `max.poll.records`. [`build`](Self::build) returns
    /// the first error.
    #[must_use]
    pub fn set(mut self, key: &str, value: &str) -> Self {
        self.settings.set(key, value);
        self
    }

    /// What happens to records without an acknowledgement (share.acknowledgement.mode; by default
    /// the next poll accepts them).
    #[must_use]
    pub fn acknowledgement_mode(mut self, mode: AcknowledgementMode) -> Self {
        self.settings.config.acknowledgement_mode = mode;
        self
    }

    /// Whether max.poll.records is a strict limit (share.acquire.mode; by default a poll returns
    /// whole batches).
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
        let (engine, handle) = ShareEngine::new(&config, clock.machine.random_seed(), clock.now());

        let signal = Arc::clone(handle.client().signal());
        let max_frame = config.consumer.max_response_size();
        let driver =
            driver::spawn("milena-share", engine, signal, Arc::clone(&clock), channels, max_frame)?;

        Ok(ShareConsumer { control: Arc::new(ShareControl { handle, clock }), driver })
    }
}
