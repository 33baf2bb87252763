//! The settings of a member of a share group.

use std::time::Duration;

use crate::config::ConfigError;
use crate::config::setting::settings;
use crate::config::value::{invalid, millis, text};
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
    ShareConfig (
        /// The settings that all consumers have.
        consumer: ConsumerConfig
    )

    /// The name of the group.
    "group.id" group_id: String = String::new(), text;
    /// A member leaves the group if the application does not poll for this time.
    "max.poll.interval.ms" max_poll_interval: Duration = Duration::from_secs(300), millis;
    /// With `implicit`, a poll or a commit accepts the records of the last poll that have no acknowledgement. With `explicit`, such
    /// records make the poll fail.
    "share.acknowledgement.mode" acknowledgement_mode: AcknowledgementMode = AcknowledgementMode::Implicit, acknowledgement_mode;
    /// With `batch_optimized`, a poll returns whole batches. With `record_limit`, it returns at most max.poll.records, and the consumer
    /// never fetches ahead.
    "share.acquire.mode" acquire_mode: AcquireMode = AcquireMode::BatchOptimized, acquire_mode;
}

fn acknowledgement_mode(key: &str, value: &str) -> Result<AcknowledgementMode, ConfigError> {
    match value.to_ascii_lowercase().as_str() {
        "implicit" => Ok(AcknowledgementMode::Implicit),
        "explicit" => Ok(AcknowledgementMode::Explicit),
        _ => Err(invalid(key, value, "`implicit` or `explicit`")),
    }
}

fn acquire_mode(key: &str, value: &str) -> Result<AcquireMode, ConfigError> {
    match value.to_ascii_lowercase().as_str() {
        "batch_optimized" => Ok(AcquireMode::BatchOptimized),
        "record_limit" => Ok(AcquireMode::RecordLimit),
        _ => Err(invalid(key, value, "`batch_optimized` or `record_limit`")),
    }
}

impl ShareConfig {
    /// Refuses the settings that only other consumers have.
    ///
    /// # Errors
    /// [`ConfigError::Conflict`] names the setting, and what to do instead.
    pub fn check_name(key: &str) -> Result<(), ConfigError> {
        let advice = match key {
            "auto.offset.reset" | "isolation.level" | "session.timeout.ms" | "heartbeat.interval.ms" => {
                &format!("set `share.{key}` in the settings of the group")
            }
            "share.auto.offset.reset"
            | "share.isolation.level"
            | "share.session.timeout.ms"
            | "share.heartbeat.interval.ms"
            | "share.record.lock.duration.ms"
            | "share.delivery.count.limit" => {
                "the brokers store it for the group; use `milena configs alter -g GROUP`, or `Admin::incremental_alter_configs`"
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
