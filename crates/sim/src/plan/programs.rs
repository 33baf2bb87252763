//! [`ProgramPlan`]: the settings of a program with transactions or in a share group.

use std::time::Duration;

use super::clients::{self, CLIENT};
use crate::choices::DrawnSettings;

/// The settings that can prevent the work of a program, with values that allow it. When one of them
/// is the cause of an error, the error's text must name it.
const LIMITS: [(&str, i64); 5] = [
    ("transaction.timeout.ms", 60_000),
    ("max.block.ms", 60_000),
    ("delivery.timeout.ms", 120_000),
    ("buffer.memory", 32 << 20),
    ("max.request.size", 1 << 20),
];
/// The same for a consumer.
const POLL_RECORDS: (&str, i64) = ("max.poll.records", 5);

/// The settings of a program. It has a producer, a consumer, or both.
#[derive(Debug, Clone, Default)]
pub struct ProgramPlan {
    /// Its name, such as `writer-0`.
    pub name: String,
    /// The settings of its producer.
    pub producer: DrawnSettings,
    /// The settings of its consumer.
    pub consumer: DrawnSettings,
}

impl ProgramPlan {
    /// max.block.ms.
    pub(crate) fn max_block(&self) -> Duration {
        millis(&self.producer, "max.block.ms", 60_000)
    }

    /// Whether a setting may keep the program from all progress.
    pub(crate) fn is_extreme(&self) -> bool {
        clients::is_extreme(&self.producer)
            || clients::is_extreme(&self.consumer)
            || self.hurries_followers()
    }

    /// Whether milena.replication.timeout.ms is too short for healthy followers.
    fn hurries_followers(&self) -> bool {
        (1..100).contains(&self.producer.number("milena.replication.timeout.ms").unwrap_or(0))
    }

    /// Returns the common settings of an extreme client to their defaults, as its operator would.
    pub(crate) fn remove_extremes(&mut self) {
        if self.hurries_followers() {
            self.producer.remove("milena.replication.timeout.ms");
        }
        for drawn in [&mut self.producer, &mut self.consumer]
            .into_iter()
            .filter(|drawn| clients::is_extreme(drawn))
        {
            CLIENT.iter().for_each(|setting| drawn.remove(setting.name()));
            drawn.remove("delivery.timeout.ms");
        }
    }

    /// Returns the drawn limits that the text of an error points to.
    pub(crate) fn limits_in(&self, error: &str) -> Vec<&'static str> {
        let is_named = |name: &str| {
            error.contains(name) || (name == "max.block.ms" && error.contains("metadata after"))
        };
        LIMITS
            .into_iter()
            .map(|(name, _)| name)
            .filter(|name| self.producer.get(name).is_some())
            .chain(
                (self.consumer.number(POLL_RECORDS.0).unwrap_or(i64::MAX) > POLL_RECORDS.1)
                    .then_some(POLL_RECORDS.0),
            )
            .filter(|name| is_named(name))
            .collect()
    }

    /// Corrects a limit, as the program's operator would.
    pub(crate) fn correct_limit(&mut self, name: &str) {
        if name == POLL_RECORDS.0 {
            self.consumer.set(POLL_RECORDS.0, POLL_RECORDS.1);
        }
        for (limit, enough) in LIMITS.into_iter().filter(|(limit, _)| *limit == name) {
            self.producer.set(limit, enough);
        }
    }
}

/// Returns a setting that is a time in milliseconds.
pub(crate) fn millis(drawn: &DrawnSettings, name: &str, default: i64) -> Duration {
    Duration::from_millis(drawn.number(name).unwrap_or(default).unsigned_abs())
}
