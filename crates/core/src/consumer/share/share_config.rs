//! The settings of a member of a share group.

use std::time::Duration;

use milena_settings::form::{Choice, TEXT, millis, one_of};
use milena_settings::settings;

use crate::config::ConfigError;
use crate::consumer::{ConsumerConfig, IsolationLevel};

/// What happens to records that the application has not acknowledged (share.acknowledgement.mode).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AcknowledgementMode {
    /// The next poll or commit accepts them.
    Implicit,
    /// The next poll fails.
    Explicit,
}

/// How many records a fetch locks (share.acquire.mode, KIP-1206).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AcquireMode {
    /// Whole batches, so possibly more than max.poll.records.
    BatchOptimized,
    /// At most max.poll.records, and only while the application polls.
    RecordLimit,
}

settings! {
    /// Settings of a consumer that belongs to a share group.
    #[derive(PartialEq)]
    pub struct ShareConfig: Default;
    parts {
        /// The settings that all consumers have.
        pub consumer: ConsumerConfig,
    }

    /// The name of the group.
    "group.id" group_id: String = String::new(), TEXT;
    /// A member leaves the group if the application does not poll for this time.
    "max.poll.interval.ms" max_poll_interval: Duration = Duration::from_secs(300), millis(0..);
    /// With `implicit`, a poll or a commit accepts the records of the last poll that have no
    /// acknowledgement. With `explicit`, such records make the poll fail.
    "share.acknowledgement.mode" acknowledgement_mode: AcknowledgementMode =
        AcknowledgementMode::Implicit, ACKNOWLEDGEMENT_MODE;
    /// With `batch_optimized`, a poll returns whole batches. With `record_limit`, it returns at
    /// most max.poll.records, and the consumer never fetches ahead.
    "share.acquire.mode" acquire_mode: AcquireMode = AcquireMode::BatchOptimized, ACQUIRE_MODE;
}

const ACKNOWLEDGEMENT_MODE: Choice<AcknowledgementMode> = one_of(&[
    ("implicit", AcknowledgementMode::Implicit),
    ("explicit", AcknowledgementMode::Explicit),
])
.in_any_case();
const ACQUIRE_MODE: Choice<AcquireMode> = one_of(&[
    ("batch_optimized", AcquireMode::BatchOptimized),
    ("record_limit", AcquireMode::RecordLimit),
])
.in_any_case();

impl ShareConfig {
    /// Refuses the settings that only other consumers have.
    ///
    /// # Errors
    /// The error names the setting, and what to do instead.
    pub fn check_name(key: &str) -> Result<(), ConfigError> {
        let advice = match key {
            "auto.offset.reset"
            | "isolation.level"
            | "session.timeout.ms"
            | "heartbeat.interval.ms" => &format!("set `share.{key}` in the settings of the group"),
            "share.auto.offset.reset"
            | "share.isolation.level"
            | "share.session.timeout.ms"
            | "share.heartbeat.interval.ms"
            | "share.record.lock.duration.ms"
            | "share.delivery.count.limit" => {
                return Err(ConfigError::StoredByBrokers { key: key.to_owned() });
            }
            "enable.auto.commit" | "auto.commit.interval.ms" => "use `share.acknowledgement.mode`",
            "group.instance.id"
            | "group.protocol"
            | "group.remote.assignor"
            | "partition.assignment.strategy" => "leave it out",
            _ => return Ok(()),
        };
        Err(ConfigError::Conflict(format!("`{key}` is not a setting of share consumers: {advice}")))
    }

    /// Checks the settings together.
    ///
    /// # Errors
    /// [`ConfigError::Conflict`] names the wrong setting.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let conflict = |text: &str| Err(ConfigError::Conflict(text.to_owned()));
        if self.group_id.trim().is_empty() {
            conflict("`group.id` is empty: set it to the name of the share group")
        } else if self.max_poll_interval.is_zero() {
            conflict("`max.poll.interval.ms` must be at least 1")
        } else if self.consumer.offset_reset.is_some() {
            Self::check_name("auto.offset.reset")
        } else if self.consumer.isolation_level == IsolationLevel::ReadCommitted {
            Self::check_name("isolation.level")
        } else {
            self.consumer.client.validate()
        }
    }
}
