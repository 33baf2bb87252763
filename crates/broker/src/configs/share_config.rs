//! The settings of share groups. [`ShareConfig`] has the broker's defaults, and
//! [`ShareGroupSettings`] has the values for one group.
//!
//! Kafka: `ShareGroupConfig`, `ShareCoordinatorConfig`.

use std::time::Duration;

use milena_settings::form::{
    BOOLEAN, Choice, Custom, INT_MAX, OPTIONAL_TEXT, TEXT, int, iso_duration, one_of,
};
use milena_settings::{ConfigType, Settings as _, printable_value, settings};

use super::dynamic_settings::SettingValues;
use super::snapshot::SharedConfigs;

/// The numbers that a group can override. For `share.X`, the broker has `group.share.X`,
/// `group.share.min.X` and `group.share.max.X`.
pub(crate) const BOUNDED_SHARE_SETTINGS: [&str; 6] = [
    "share.assignment.interval.ms",
    "share.delivery.count.limit",
    "share.heartbeat.interval.ms",
    "share.partition.max.record.locks",
    "share.record.lock.duration.ms",
    "share.session.timeout.ms",
];

settings! {
    /// The broker's settings for share groups.
    pub(crate) struct ShareConfig: Default;
    parts {
        pub(crate) state_topic: ShareStateTopicConfig,
    }
    fields {
        assignment_interval_ms: BoundedNumber =
            BoundedNumber { default: 1_000, min: 0, max: 15_000 },
        delivery_limit: BoundedNumber = BoundedNumber { default: 5, min: 2, max: 10 },
        heartbeat_interval_ms: BoundedNumber =
            BoundedNumber { default: 5_000, min: 5_000, max: 15_000 },
        max_locks: BoundedNumber = BoundedNumber { default: 2_000, min: 100, max: 4_000 },
        lock_duration_ms: BoundedNumber =
            BoundedNumber { default: 30_000, min: 15_000, max: 60_000 },
        session_timeout_ms: BoundedNumber =
            BoundedNumber { default: 45_000, min: 45_000, max: 60_000 },
    }

    /// The level of the feature share.version.
    ///
    /// 1 enables share groups, 2 also dead-letter queues.
    "share.version" version: i16 = 2, int(0..=2);
    /// Members that a share group may have.
    "group.share.max.size" max_size: usize = 200, int(1..=1_000);
    /// Share sessions that a broker may have.
    "group.share.max.share.sessions" max_sessions: usize = 2_000, int(1..=INT_MAX);
    /// Milliseconds that an acknowledgement waits for the in-sync replicas.
    "share.coordinator.write.timeout.ms" write_timeout: Duration =
        Duration::from_secs(5), int(1..=INT_MAX).millis();
    /// Whether the broker creates missing dead-letter topics.
    "errors.deadletterqueue.auto.create.topics.enable" creates_dead_letter_topics: bool =
        false, BOOLEAN, dynamic;
    /// The prefix that dead-letter topics must have.
    "errors.deadletterqueue.topic.name.prefix" dead_letter_prefix: String =
        "dlq.".to_owned(), TEXT, dynamic;

    paths {
        /// Shortest time in milliseconds between two assignments of a group.
        "group.share.assignment.interval.ms" assignment_interval_ms.default,
            int(0..=INT_MAX), dynamic;
        /// Shortest time in milliseconds between two assignments of a group.
        "group.share.min.assignment.interval.ms" assignment_interval_ms.min, int(0..=INT_MAX);
        /// Shortest time in milliseconds between two assignments of a group.
        "group.share.max.assignment.interval.ms" assignment_interval_ms.max, int(0..=INT_MAX);
        /// How often a record is delivered before it is archived.
        "group.share.delivery.count.limit" delivery_limit.default, int(2..=10);
        /// How often a record is delivered before it is archived.
        "group.share.min.delivery.count.limit" delivery_limit.min, int(2..=5);
        /// How often a record is delivered before it is archived.
        "group.share.max.delivery.count.limit" delivery_limit.max, int(5..=25);
        /// Milliseconds between two heartbeats of a member.
        "group.share.heartbeat.interval.ms" heartbeat_interval_ms.default, int(1..=INT_MAX);
        /// Milliseconds between two heartbeats of a member.
        "group.share.min.heartbeat.interval.ms" heartbeat_interval_ms.min, int(1..=INT_MAX);
        /// Milliseconds between two heartbeats of a member.
        "group.share.max.heartbeat.interval.ms" heartbeat_interval_ms.max, int(1..=INT_MAX);
        /// Records that a group can have in flight in one partition.
        "group.share.partition.max.record.locks" max_locks.default, int(100..=10_000);
        /// Records that a group can have in flight in one partition.
        "group.share.min.partition.max.record.locks" max_locks.min, int(100..=2_000);
        /// Records that a group can have in flight in one partition.
        "group.share.max.partition.max.record.locks" max_locks.max, int(2_000..=10_000);
        /// Milliseconds after which an unacknowledged record is delivered again.
        "group.share.record.lock.duration.ms" lock_duration_ms.default, int(1_000..=3_600_000);
        /// Milliseconds after which an unacknowledged record is delivered again.
        "group.share.min.record.lock.duration.ms" lock_duration_ms.min, int(1_000..=30_000);
        /// Milliseconds after which an unacknowledged record is delivered again.
        "group.share.max.record.lock.duration.ms" lock_duration_ms.max, int(30_000..=3_600_000);
        /// Milliseconds after which a member without a heartbeat is removed.
        "group.share.session.timeout.ms" session_timeout_ms.default, int(1..=INT_MAX);
        /// Milliseconds after which a member without a heartbeat is removed.
        "group.share.min.session.timeout.ms" session_timeout_ms.min, int(1..=INT_MAX);
        /// Milliseconds after which a member without a heartbeat is removed.
        "group.share.max.session.timeout.ms" session_timeout_ms.max, int(1..=INT_MAX);
    }
}

settings! {
    /// The settings of `__share_group_state`.
    pub(crate) struct ShareStateTopicConfig: Default;

    /// Number of partitions of __share_group_state.
    "share.coordinator.state.topic.num.partitions" num_partitions: i32 = 6, int(1..);
    /// Replication factor of __share_group_state, at most the number of brokers.
    "share.coordinator.state.topic.replication.factor" replication_factor: i16 = 3, int(1..);
    /// min.insync.replicas of __share_group_state, at most the number of its replicas.
    "share.coordinator.state.topic.min.isr" min_isr: i16 = 2, int(1..);
    /// Segment size of __share_group_state.
    "share.coordinator.state.topic.segment.bytes" segment_bytes: i32 = 100 * 1024 * 1024, int(1..);
    /// Updates of a share partition between two snapshots.
    "share.coordinator.snapshot.update.records.per.snapshot" updates_per_snapshot: usize =
        500, int(0..=500);
    /// Milliseconds between two deletions of old records of __share_group_state.
    "share.coordinator.state.topic.prune.interval.ms" prune_interval: Duration =
        Duration::from_mins(5), int(1..=INT_MAX).millis();
}

/// A number that a group can override, within limits.
#[derive(Debug, Clone, Copy)]
struct BoundedNumber {
    default: u32,
    min: u32,
    max: u32,
}

settings! {
    /// The settings that apply to one share group. [`ShareConfig::of_group`] fills in the numbers.
    pub(crate) struct ShareGroupSettings: Default;
    fields {
        pub(crate) assignment_interval: Duration = Duration::ZERO,
        pub(crate) heartbeat_interval: Duration = Duration::ZERO,
        pub(crate) session_timeout: Duration = Duration::ZERO,
        pub(crate) lock_duration: Duration = Duration::ZERO,
        pub(crate) delivery_limit: i16 = 0,
        pub(crate) max_locks: i64 = 0,
    }

    /// Whether dead letters have the key and the value of their record.
    "errors.deadletterqueue.copy.record.enable" copies_dead_records: bool = false, BOOLEAN;
    /// The topic for rejected records, and for records that have reached the delivery limit.
    "errors.deadletterqueue.topic.name" dead_letter_topic: Option<String> = None, OPTIONAL_TEXT;
    /// Where the group starts in a partition that it has not read yet.
    "share.auto.offset.reset" offset_reset: ShareOffsetReset =
        ShareOffsetReset::Latest, OFFSET_RESET;
    /// Whether the group gets records of open and aborted transactions.
    "share.isolation.level" is_read_committed: bool = false, ISOLATION_LEVEL;
    /// Whether members can renew the locks of records.
    "share.renew.acknowledge.enable" can_renew: bool = true, BOOLEAN;
}

/// Where a share group starts in a partition that it has not read yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ShareOffsetReset {
    Latest,
    Earliest,
    ByDuration(Duration),
}

const OFFSET_RESET: Custom<ShareOffsetReset> = Custom {
    config_type: ConfigType::String,
    parse: |text| match text {
        "latest" => Some(ShareOffsetReset::Latest),
        "earliest" => Some(ShareOffsetReset::Earliest),
        _ => text
            .strip_prefix("by_duration:")
            .and_then(iso_duration)
            .map(ShareOffsetReset::ByDuration),
    },
    format: |reset| match reset {
        ShareOffsetReset::ByDuration(age) => format!("by_duration:PT{}S", age.as_secs_f64()),
        named => format!("{named:?}").to_lowercase(),
    },
    expected: "latest, earliest or by_duration:PnDTnHnMn.nS",
};

const ISOLATION_LEVEL: Choice<bool> =
    one_of(&[("read_committed", true), ("read_uncommitted", false)]);

impl ShareConfig {
    /// Returns the numbers in the order of [`BOUNDED_SHARE_SETTINGS`].
    fn bounded(&self) -> [BoundedNumber; 6] {
        [
            self.assignment_interval_ms,
            self.delivery_limit,
            self.heartbeat_interval_ms,
            self.max_locks,
            self.lock_duration_ms,
            self.session_timeout_ms,
        ]
    }

    /// Checks the numbers of a group: its overrides, and the broker's values for the others.
    pub(crate) fn validate(&self, overrides: &SettingValues) -> Result<(), String> {
        for (name, number) in BOUNDED_SHARE_SETTINGS.into_iter().zip(self.bounded()) {
            let BoundedNumber { default, min, max } = number;
            let (prefix, value) = match overrides.get(name) {
                Some(own) => ("", own.clone()),
                None => ("group.", default.to_string()),
            };
            if !value.trim().parse().is_ok_and(|number: u32| (min..=max).contains(&number)) {
                let value = printable_value(&value);
                return Err(format!(
                    "`{prefix}{name}={value}`: expected a number from {min} to {max}"
                ));
            }
        }

        let settings = self.with_overrides(overrides, None);
        if settings.session_timeout <= settings.heartbeat_interval {
            Err("share.session.timeout.ms must be greater than share.heartbeat.interval.ms"
                .to_owned())
        } else if settings.dead_letter_topic.is_some_and(|topic| topic.starts_with("__")) {
            Err("errors.deadletterqueue.topic.name must not start with __".to_owned())
        } else {
            Ok(())
        }
    }

    /// Returns the settings of a group. An override outside of the broker's limits is moved to the
    /// nearest one.
    pub(crate) fn of_group(&self, configs: &SharedConfigs, group_id: &str) -> ShareGroupSettings {
        let dynamic = configs.broker_value("group.share.assignment.interval.ms");
        self.with_overrides(configs.load().group_settings(group_id), dynamic)
    }

    fn with_overrides(
        &self,
        overrides: &SettingValues,
        assignment_interval: Option<u32>,
    ) -> ShareGroupSettings {
        let mut own = ShareGroupSettings::default();
        for (name, value) in overrides {
            // The values were checked before they were saved, so errors can be ignored here.
            own.set_value(name, value);
        }

        let mut bounded = self.bounded();
        if let Some(dynamic_default) = assignment_interval {
            bounded[0].default = dynamic_default;
        }

        let [assignment, deliveries, heartbeat, locks, lock, session] =
            std::array::from_fn(|index| {
                let BoundedNumber { default, min, max } = bounded[index];
                let own = overrides
                    .get(BOUNDED_SHARE_SETTINGS[index])
                    .and_then(|value| value.trim().parse().ok());
                own.unwrap_or(default).min(max).max(min)
            });

        ShareGroupSettings {
            assignment_interval: Duration::from_millis(assignment.into()),
            heartbeat_interval: Duration::from_millis(heartbeat.into()),
            session_timeout: Duration::from_millis(session.into()),
            lock_duration: Duration::from_millis(lock.into()),
            delivery_limit: i16::try_from(deliveries).unwrap_or(i16::MAX),
            max_locks: locks.into(),
            dead_letter_topic: own.dead_letter_topic.filter(|_| self.version >= 2),
            ..own
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(name: &str, value: &str) -> SettingValues {
        [(name.to_owned(), value.to_owned())].into()
    }

    #[test]
    fn share_32_defaults_and_limits_are_kafkas() {
        let config = ShareConfig::default();
        assert_eq!((config.version, config.max_size, config.max_sessions), (2, 200, 2_000));
        let group = config.of_group(&SharedConfigs::default(), "g");
        let times = [
            group.assignment_interval,
            group.heartbeat_interval,
            group.lock_duration,
            group.session_timeout,
        ];
        assert_eq!(times, [1, 5, 30, 45].map(Duration::from_secs));
        assert_eq!(
            (group.delivery_limit, group.max_locks, group.is_read_committed, group.can_renew),
            (5, 2_000, false, true)
        );
        let limits = [
            (0, 15_000),
            (2, 10),
            (5_000, 15_000),
            (100, 4_000),
            (15_000, 60_000),
            (45_000, 60_000),
        ];
        for (name, (min, max)) in BOUNDED_SHARE_SETTINGS.into_iter().zip(limits) {
            let is_valid = |value: i32| config.validate(&values(name, &value.to_string())).is_ok();
            assert_eq!(
                [min - 1, min, max, max + 1].map(is_valid),
                [false, true, true, false],
                "{name}"
            );
        }
    }

    #[test]
    fn share_32_offset_reset_takes_an_iso_duration() {
        let parse = |text| (OFFSET_RESET.parse)(&format!("by_duration:{text}"));
        assert_eq!(
            parse("P1DT1H1M1.5S"),
            Some(ShareOffsetReset::ByDuration(Duration::from_millis(90_061_500)))
        );
        assert_eq!(["PT", "P1H", "PT-1S"].map(parse), [None; 3]);
    }
}
