//! The settings of share groups: [`ShareConfig`], those of the broker, and [`ShareGroupSettings`], those of one group.
//!
//! Their names, defaults and ranges are in `stored_settings.txt`. Kafka: `ShareGroupConfig`, `ShareCoordinatorConfig`.

use std::ops::RangeInclusive;
use std::str::FromStr;
use std::sync::LazyLock;
use std::time::Duration;

use regex_lite::Regex;

use super::dynamic_settings::SettingValues;
use super::snapshot::SharedConfigs;
use super::stored_settings::SettingScope;

/// The numbers that a group can override. For `share.X`, the broker has `group.share.X`, `group.share.min.X` and `group.share.max.X`.
pub(crate) const BOUNDED_SHARE_SETTINGS: [&str; 6] = [
    "share.assignment.interval.ms",
    "share.delivery.count.limit",
    "share.heartbeat.interval.ms",
    "share.partition.max.record.locks",
    "share.record.lock.duration.ms",
    "share.session.timeout.ms",
];
const OFFSET_RESET: &str = "share.auto.offset.reset";
const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";

/// The broker's settings for share groups.
#[derive(Debug, Clone)]
pub(crate) struct ShareConfig {
    /// The level of the feature share.version: 1 enables share groups, 2 also dead-letter queues.
    pub(crate) version: i16,
    pub(crate) max_size: usize,
    pub(crate) max_sessions: usize,
    pub(crate) write_timeout: Duration,
    pub(crate) state_topic: ShareStateTopicConfig,
    bounded: [BoundedNumber; 6],
}

/// The settings of `__share_group_state`.
#[derive(Debug, Clone)]
pub(crate) struct ShareStateTopicConfig {
    pub(crate) num_partitions: i32,
    pub(crate) replication_factor: i16,
    pub(crate) min_isr: i16,
    pub(crate) segment_bytes: i32,
    pub(crate) updates_per_snapshot: usize,
    pub(crate) prune_interval: Duration,
}

#[derive(Debug, Clone)]
struct BoundedNumber {
    name: &'static str,
    default: u32,
    limits: RangeInclusive<u32>,
}

/// The settings that apply to one share group.
#[derive(Debug, Clone)]
pub(crate) struct ShareGroupSettings {
    pub(crate) assignment_interval: Duration,
    pub(crate) heartbeat_interval: Duration,
    pub(crate) session_timeout: Duration,
    pub(crate) lock_duration: Duration,
    pub(crate) delivery_limit: i16,
    pub(crate) max_locks: i64,
    pub(crate) is_read_committed: bool,
    pub(crate) can_renew: bool,
    pub(crate) dead_letter_topic: Option<String>,
    /// Whether dead letters have the key and the value of their record.
    pub(crate) copies_dead_records: bool,
}

/// Where a share group starts in a partition that it has not read yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ShareOffsetReset {
    Latest,
    Earliest,
    ByDuration(Duration),
}

impl Default for ShareConfig {
    fn default() -> Self {
        Self::new(&SettingValues::new())
    }
}

impl ShareConfig {
    /// Reads the settings from [`BrokerConfig::stored`](crate::BrokerConfig::stored).
    pub(crate) fn new(stored: &SettingValues) -> Self {
        let bounded = BOUNDED_SHARE_SETTINGS.map(|name| {
            let value = |prefix| read(stored, &name.replacen("share", prefix, 1));
            BoundedNumber {
                name,
                default: value("group.share"),
                limits: value("group.share.min")..=value("group.share.max"),
            }
        });
        let millis = |name| Duration::from_millis(read(stored, name));
        Self {
            version: read(stored, "share.version"),
            max_size: read(stored, "group.share.max.size"),
            max_sessions: read(stored, "group.share.max.share.sessions"),
            write_timeout: millis("share.coordinator.write.timeout.ms"),
            state_topic: ShareStateTopicConfig {
                num_partitions: read(stored, "share.coordinator.state.topic.num.partitions"),
                replication_factor: read(stored, "share.coordinator.state.topic.replication.factor"),
                min_isr: read(stored, "share.coordinator.state.topic.min.isr"),
                segment_bytes: read(stored, "share.coordinator.state.topic.segment.bytes"),
                updates_per_snapshot: read(stored, "share.coordinator.snapshot.update.records.per.snapshot"),
                prune_interval: millis("share.coordinator.state.topic.prune.interval.ms"),
            },
            bounded,
        }
    }

    /// Checks the overrides of a group, and the broker's values for all other settings.
    pub(crate) fn validate(&self, overrides: &SettingValues) -> Result<(), String> {
        for BoundedNumber { name, default, limits } in &self.bounded {
            let (prefix, value) =
                overrides.get(*name).map_or(("group.", default.to_string()), |own| ("", own.clone()));
            if !value.trim().parse().is_ok_and(|number: u32| limits.contains(&number)) {
                let (min, max) = (limits.start(), limits.end());
                return Err(format!("`{prefix}{name}={value:.200}`: expected a number from {min} to {max}"));
            }
        }
        let settings = self.with_overrides(overrides, None);
        if settings.session_timeout <= settings.heartbeat_interval {
            Err("share.session.timeout.ms must be greater than share.heartbeat.interval.ms".to_owned())
        } else if settings.dead_letter_topic.is_some_and(|topic| topic.starts_with("__")) {
            Err(format!("{DEAD_LETTER_TOPIC} must not start with __"))
        } else if ShareOffsetReset::of_group(overrides).is_none() {
            Err(format!("{OFFSET_RESET}: expected latest, earliest or by_duration:PnDTnHnMn.nS"))
        } else {
            Ok(())
        }
    }

    /// Returns the settings of a group. An override outside of the broker's limits is moved to the nearest one.
    pub(crate) fn of_group(&self, configs: &SharedConfigs, group_id: &str) -> ShareGroupSettings {
        let dynamic = configs.broker_value("group.share.assignment.interval.ms");
        self.with_overrides(configs.load().group_settings(group_id), dynamic)
    }

    fn with_overrides(
        &self,
        overrides: &SettingValues,
        assignment_interval: Option<u32>,
    ) -> ShareGroupSettings {
        let text = |name: &str| overrides.get(name).map_or("", |value| value.trim());
        let mut bounded = self.bounded.clone();
        bounded[0].default = assignment_interval.unwrap_or(bounded[0].default);
        let [assignment, deliveries, heartbeat, locks, lock, session] =
            bounded.map(|BoundedNumber { name, default, limits }| {
                text(name).parse().unwrap_or(default).min(*limits.end()).max(*limits.start())
            });
        ShareGroupSettings {
            assignment_interval: Duration::from_millis(assignment.into()),
            heartbeat_interval: Duration::from_millis(heartbeat.into()),
            session_timeout: Duration::from_millis(session.into()),
            lock_duration: Duration::from_millis(lock.into()),
            delivery_limit: i16::try_from(deliveries).unwrap_or(i16::MAX),
            max_locks: locks.into(),
            is_read_committed: text("share.isolation.level") == "read_committed",
            can_renew: !text("share.renew.acknowledge.enable").eq_ignore_ascii_case("false"),
            dead_letter_topic: Some(text(DEAD_LETTER_TOPIC))
                .filter(|name| !name.is_empty() && self.version >= 2)
                .map(str::to_owned),
            copies_dead_records: text("errors.deadletterqueue.copy.record.enable")
                .eq_ignore_ascii_case("true"),
        }
    }
}

fn read<T: FromStr + Default>(stored: &SettingValues, name: &str) -> T {
    let default = || SettingScope::Broker.stored_setting(name)?.default.parse().ok();
    stored.get(name).and_then(|value| value.parse().ok()).or_else(default).unwrap_or_default()
}

impl ShareOffsetReset {
    /// Returns None for an invalid value.
    pub(crate) fn of_group(overrides: &SettingValues) -> Option<Self> {
        static DURATION: LazyLock<Option<Regex>> = LazyLock::new(|| {
            Regex::new(r"^by_duration:P(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+\.?\d*)S)?)?$").ok()
        });
        match overrides.get(OFFSET_RESET).map(|value| value.trim()) {
            None | Some("latest") => Some(Self::Latest),
            Some("earliest") => Some(Self::Earliest),
            Some(value) => {
                let numbers = DURATION.as_ref()?.captures(value)?;
                let parts = numbers.iter().skip(1).zip([86_400.0, 3_600.0, 60.0, 1.0]);
                let seconds =
                    parts.filter_map(|(number, unit)| Some(number?.as_str().parse::<f64>().ok()? * unit));
                Duration::try_from_secs_f64(seconds.reduce(|sum, part| sum + part)?)
                    .ok()
                    .map(Self::ByDuration)
            }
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
        let times =
            [group.assignment_interval, group.heartbeat_interval, group.lock_duration, group.session_timeout];
        assert_eq!(times, [1, 5, 30, 45].map(Duration::from_secs));
        assert_eq!(
            (group.delivery_limit, group.max_locks, group.is_read_committed, group.can_renew),
            (5, 2_000, false, true)
        );
        let limits =
            [(0, 15_000), (2, 10), (5_000, 15_000), (100, 4_000), (15_000, 60_000), (45_000, 60_000)];
        for (name, (min, max)) in BOUNDED_SHARE_SETTINGS.into_iter().zip(limits) {
            let is_valid = |value: i32| config.validate(&values(name, &value.to_string())).is_ok();
            assert_eq!([min - 1, min, max, max + 1].map(is_valid), [false, true, true, false], "{name}");
        }
    }

    #[test]
    fn share_32_offset_reset_takes_an_iso_duration() {
        let parse = |text| ShareOffsetReset::of_group(&values(OFFSET_RESET, &format!("by_duration:{text}")));
        assert_eq!(
            parse("P1DT1H1M1.5S"),
            Some(ShareOffsetReset::ByDuration(Duration::from_millis(90_061_500)))
        );
        assert_eq!(["PT", "P1H", "PT-1S"].map(parse), [None; 3]);
    }
}
