//! The settings of groups. [`GroupConfig`] has the broker's defaults, and [`GroupConfigs`] adds the
//! overrides of individual groups (Kafka: `GroupCoordinatorConfig`, `GroupConfigManager`).

use std::time::Duration;

use milena_settings::form::{Custom, int, millis};
use milena_settings::{ConfigType, printable_value, settings};

use super::dynamic_settings::SettingValues;
use super::share_config::{BOUNDED_SHARE_SETTINGS, ShareConfig};
use super::snapshot::SharedConfigs;
use super::stored_settings::SettingScope;
use crate::BrokerError;

settings! {
    /// Limits for consumer groups.
    #[non_exhaustive]
    pub struct GroupConfig: Default;
    parts {
        /// Groups of the consumer protocol (KIP-848).
        pub consumer: ConsumerGroupConfig,
    }

    /// Shortest allowed session timeout of a group member.
    "group.min.session.timeout.ms" min_session_timeout: Duration =
        Duration::from_secs(6), millis(0..);
    /// Longest allowed session timeout of a group member.
    "group.max.session.timeout.ms" max_session_timeout: Duration =
        Duration::from_mins(30), millis(0..);
    /// Milliseconds that a new group waits for more members.
    ///
    /// Kafka has 3 s, and 0 in the `server.properties` that it ships for development, as here.
    "group.initial.rebalance.delay.ms" initial_rebalance_delay: Duration =
        Duration::ZERO, int(0..).millis();
    /// Members that a group may have.
    "group.max.size" max_size: usize = i32::MAX as usize, int(1..);
    /// Maximum length of the metadata of a committed offset.
    "offset.metadata.max.bytes" offset_metadata_max_bytes: usize = 4_096, int(0..);
    /// Milliseconds that an offset commit waits for the in-sync replicas.
    "offsets.commit.timeout.ms" offsets_commit_timeout: Duration =
        Duration::from_secs(5), millis(1..);
    /// Minutes that offsets are kept after the last member of their group has left.
    ///
    /// For a consumer without a group protocol, the time counts from the commit.
    "offsets.retention.minutes" offsets_retention: Duration =
        Duration::from_hours(7 * 24), int(1..=u32::MAX.into()).minutes(), remembered;
    /// Milliseconds between two looks for offsets that are too old.
    "offsets.retention.check.interval.ms" offsets_retention_check_interval: Duration =
        Duration::from_mins(10), millis(1..), remembered;
}

settings! {
    /// The settings of groups of the consumer protocol (KIP-848), whose names begin with
    /// `group.consumer`.
    #[non_exhaustive]
    pub struct ConsumerGroupConfig: Default;
    fields {
        /// `group.consumer.session.timeout.ms`: a member without a heartbeat for this time is
        /// removed.
        pub session_timeout: BoundedTime = BoundedTime::seconds(45, 45, 60),
        /// `group.consumer.heartbeat.interval.ms`: the interval that members get from the
        /// coordinator.
        pub heartbeat_interval: BoundedTime = BoundedTime::seconds(5, 5, 15),
        /// `group.consumer.assignment.interval.ms`: the shortest time between two assignments of a
        /// group (KIP-1263).
        pub assignment_interval: BoundedTime = BoundedTime::seconds(1, 0, 15),
    }

    /// Members that a group of the consumer protocol may have.
    "group.consumer.max.size" max_size: usize = i32::MAX as usize, int(1..);
    /// The assignors that members can choose; the first one is the default.
    "group.consumer.assignors" assignors: Vec<ConsumerGroupAssignor> =
        vec![ConsumerGroupAssignor::Uniform, ConsumerGroupAssignor::Range], ASSIGNORS;
    /// Milliseconds between two searches for topics that match the patterns of a group.
    ///
    /// The search also runs if no topic was created.
    "group.consumer.regex.refresh.interval.ms" regex_refresh_interval: Duration =
        Duration::from_mins(10), millis(1..);
    /// Whether groups change their protocol when a member of the other protocol joins.
    "group.consumer.migration.policy" migration_policy: ConsumerGroupMigrationPolicy =
        ConsumerGroupMigrationPolicy::Bidirectional, MIGRATION_POLICY;

    paths {
        /// Milliseconds after which a member without a heartbeat is removed.
        "group.consumer.session.timeout.ms" session_timeout.value, millis(1..);
        /// Shortest session timeout that a group can set.
        "group.consumer.min.session.timeout.ms" session_timeout.min, millis(1..);
        /// Longest session timeout that a group can set.
        "group.consumer.max.session.timeout.ms" session_timeout.max, millis(1..);
        /// Milliseconds between two heartbeats of a member.
        "group.consumer.heartbeat.interval.ms" heartbeat_interval.value, millis(1..);
        /// Shortest heartbeat interval that a group can set.
        "group.consumer.min.heartbeat.interval.ms" heartbeat_interval.min, millis(1..);
        /// Longest heartbeat interval that a group can set.
        "group.consumer.max.heartbeat.interval.ms" heartbeat_interval.max, millis(1..);
        /// Shortest time in milliseconds between two assignments of a group.
        "group.consumer.assignment.interval.ms" assignment_interval.value, millis(0..), dynamic;
        /// Shortest assignment interval that a group can set.
        "group.consumer.min.assignment.interval.ms" assignment_interval.min, millis(0..);
        /// Longest assignment interval that a group can set.
        "group.consumer.max.assignment.interval.ms" assignment_interval.max, millis(0..);
    }
}

const ASSIGNORS: Custom<Vec<ConsumerGroupAssignor>> = Custom {
    config_type: ConfigType::List,
    parse: |list| {
        list.split(',').map(|name| ConsumerGroupAssignor::from_name(name.trim())).collect()
    },
    format: |assignors| Vec::from_iter(assignors.iter().map(|assignor| assignor.name())).join(","),
    expected: "a list of uniform and range",
};

const MIGRATION_POLICY: Custom<ConsumerGroupMigrationPolicy> = Custom {
    config_type: ConfigType::String,
    parse: ConsumerGroupMigrationPolicy::from_name,
    format: |policy| policy.name().to_owned(),
    expected: "bidirectional, upgrade, downgrade or disabled",
};

impl ConsumerGroupConfig {
    pub(crate) fn validate(&self) -> Result<(), BrokerError> {
        for setting in GroupSetting::all() {
            let name = setting.name;
            let time = (setting.broker_value)(self);
            if !(time.min..=time.max).contains(&time.value) {
                let value = time.value.as_millis();
                let min = time.min.as_millis();
                let max = time.max.as_millis();
                return Err(BrokerError::InvalidConfig(format!(
                    "group.{name} is {value}, but must be from {min} to {max}, the limits for \
                     groups"
                )));
            }
        }

        if self.assignors.is_empty() {
            return Err(BrokerError::InvalidConfig("group.consumer.assignors is empty".to_owned()));
        }
        Ok(())
    }
}

/// A time that individual groups can override, within limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BoundedTime {
    /// The time for groups that do not override it.
    pub value: Duration,
    /// The shortest time, for example `group.consumer.min.session.timeout.ms`.
    pub min: Duration,
    /// The longest time, for example `group.consumer.max.session.timeout.ms`.
    pub max: Duration,
}

impl BoundedTime {
    /// Creates limits that give all groups the same value.
    #[must_use]
    pub fn fixed(value: Duration) -> Self {
        Self { value, min: value, max: value }
    }

    fn seconds(value: u64, min: u64, max: u64) -> Self {
        let [value, min, max] = [value, min, max].map(Duration::from_secs);
        Self { value, min, max }
    }

    fn of(&self, group: Option<Duration>) -> Duration {
        // `clamp` would panic if the limits were wrong.
        group.unwrap_or(self.value).min(self.max).max(self.min)
    }
}

/// An assignor of the coordinator (KIP-848).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[non_exhaustive]
pub enum ConsumerGroupAssignor {
    /// `uniform`: gives each member the same number of partitions, and moves as few as possible.
    Uniform,
    /// `range`: gives each member contiguous partitions of each topic.
    Range,
}

impl ConsumerGroupAssignor {
    const ALL: [Self; 2] = [Self::Uniform, Self::Range];

    /// The name that members send.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Uniform => "uniform",
            Self::Range => "range",
        }
    }

    /// The assignor with this name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|assignor| assignor.name() == name)
    }
}

/// Which groups change their protocol when a member of the other protocol joins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConsumerGroupMigrationPolicy {
    /// `bidirectional`: both directions.
    Bidirectional,
    /// `upgrade`: only from the classic to the consumer protocol.
    Upgrade,
    /// `downgrade`: only from the consumer to the classic protocol.
    Downgrade,
    /// `disabled`: only groups without members.
    Disabled,
}

impl ConsumerGroupMigrationPolicy {
    const ALL: [Self; 4] = [Self::Bidirectional, Self::Upgrade, Self::Downgrade, Self::Disabled];

    /// Kafka's name.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Bidirectional => "bidirectional",
            Self::Upgrade => "upgrade",
            Self::Downgrade => "downgrade",
            Self::Disabled => "disabled",
        }
    }

    /// The policy with this name, in any case.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|policy| policy.name().eq_ignore_ascii_case(name))
    }

    /// Whether a classic group with members can become a consumer group.
    pub(crate) fn allows_upgrade(self) -> bool {
        matches!(self, Self::Bidirectional | Self::Upgrade)
    }

    /// Whether a consumer group with classic members can become a classic group.
    pub(crate) fn allows_downgrade(self) -> bool {
        matches!(self, Self::Bidirectional | Self::Downgrade)
    }
}

/// A setting that individual groups can override (Kafka: `GroupConfig`).
#[derive(Debug)]
pub(crate) struct GroupSetting {
    /// Kafka's name.
    pub(crate) name: &'static str,
    broker_value: fn(&ConsumerGroupConfig) -> &BoundedTime,
}

const SESSION_TIMEOUT: &str = "consumer.session.timeout.ms";
const HEARTBEAT_INTERVAL: &str = "consumer.heartbeat.interval.ms";
const ASSIGNMENT_INTERVAL: &str = "consumer.assignment.interval.ms";

static GROUP_SETTINGS: [GroupSetting; 3] = [
    GroupSetting { name: ASSIGNMENT_INTERVAL, broker_value: |config| &config.assignment_interval },
    GroupSetting { name: HEARTBEAT_INTERVAL, broker_value: |config| &config.heartbeat_interval },
    GroupSetting { name: SESSION_TIMEOUT, broker_value: |config| &config.session_timeout },
];

impl GroupSetting {
    pub(crate) fn all() -> &'static [Self] {
        &GROUP_SETTINGS
    }

    /// Checks the overrides of a group. [`ShareConfig::validate`] checks the limits of share
    /// groups.
    ///
    /// # Errors
    /// The message for an unknown name, for a value that is not within the broker's limits, or for
    /// heartbeats that cannot keep a session.
    pub(crate) fn validate(overrides: &SettingValues, config: &GroupConfig) -> Result<(), String> {
        for (name, value) in overrides {
            if BOUNDED_SHARE_SETTINGS.contains(&name.as_str()) {
                continue;
            }
            if let Some(checked) = SettingScope::Group.check(name, value) {
                checked?;
                continue;
            }

            let Some(setting) = Self::all().iter().find(|setting| setting.name == name) else {
                let known = GROUP_SETTINGS.each_ref().map(|setting| setting.name).join(", ");
                return Err(format!("Unknown group config name: {name}. Use one of {known}."));
            };

            let limits = (setting.broker_value)(&config.consumer);
            if !parse(value).is_some_and(|time| (limits.min..=limits.max).contains(&time)) {
                let min = limits.min.as_millis();
                let max = limits.max.as_millis();
                return Err(format!(
                    "`{name}={}`: expected a number from {min} to {max}",
                    printable_value(value)
                ));
            }
        }

        let times = ConsumerGroupTimes::new(&config.consumer, overrides, None);
        if times.session_timeout <= times.heartbeat_interval {
            return Err(format!("{SESSION_TIMEOUT} must be greater than {HEARTBEAT_INTERVAL}"));
        }
        Ok(())
    }
}

fn parse(value: &str) -> Option<Duration> {
    value.trim().parse().ok().map(Duration::from_millis)
}

/// The broker's settings for groups, and the overrides of individual groups. A clone shares the
/// overrides.
#[derive(Debug, Clone, Default)]
pub(crate) struct GroupConfigs {
    pub(crate) broker: GroupConfig,
    pub(crate) share: ShareConfig,
    pub(crate) overrides: SharedConfigs,
}

/// The times that apply to one consumer group or share group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ConsumerGroupTimes {
    pub(crate) session_timeout: Duration,
    pub(crate) heartbeat_interval: Duration,
    pub(crate) assignment_interval: Duration,
}

impl GroupConfigs {
    #[cfg(test)]
    pub(crate) fn new(broker: GroupConfig) -> Self {
        Self { broker, ..Self::default() }
    }

    /// Replaces the overrides of a group without a registry.
    #[cfg(test)]
    pub(crate) fn set(&self, group_id: &str, configs: &SettingValues) {
        self.overrides.set(&super::SettingResource::Group(group_id.to_owned()), configs);
    }

    pub(crate) fn share_times(&self, group_id: &str) -> ConsumerGroupTimes {
        let settings = self.share.of_group(&self.overrides, group_id);
        ConsumerGroupTimes {
            session_timeout: settings.session_timeout,
            heartbeat_interval: settings.heartbeat_interval,
            assignment_interval: settings.assignment_interval,
        }
    }

    /// The times for a group. An override outside of the broker's limits is moved to the nearest
    /// one.
    pub(crate) fn consumer_times(&self, group_id: &str) -> ConsumerGroupTimes {
        let dynamic = self
            .overrides
            .broker_value("group.consumer.assignment.interval.ms")
            .map(Duration::from_millis);
        ConsumerGroupTimes::new(
            &self.broker.consumer,
            self.overrides.load().group_settings(group_id),
            dynamic,
        )
    }
}

impl ConsumerGroupTimes {
    fn new(
        broker: &ConsumerGroupConfig,
        overrides: &SettingValues,
        dynamic_assignment_interval: Option<Duration>,
    ) -> Self {
        let time = |name| overrides.get(name).and_then(|value| parse(value));
        Self {
            session_timeout: broker.session_timeout.of(time(SESSION_TIMEOUT)),
            heartbeat_interval: broker.heartbeat_interval.of(time(HEARTBEAT_INTERVAL)),
            assignment_interval: broker
                .assignment_interval
                .of(time(ASSIGNMENT_INTERVAL).or(dynamic_assignment_interval)),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn group_overrides_are_kept_within_the_brokers_limits() {
        let configs = GroupConfigs::default();
        let defaults = configs.consumer_times("g");
        assert_eq!(defaults.session_timeout, Duration::from_secs(45));
        let set = |name: &str, value: &str| {
            configs.set("g", &BTreeMap::from([(name.to_owned(), value.to_owned())]));
            configs.consumer_times("g")
        };
        assert_eq!(set(HEARTBEAT_INTERVAL, "7000").heartbeat_interval, Duration::from_secs(7));
        assert_eq!(set(HEARTBEAT_INTERVAL, "1").heartbeat_interval, Duration::from_secs(5));
        assert_eq!(set(SESSION_TIMEOUT, "3600000").session_timeout, Duration::from_mins(1));
        assert_eq!(configs.consumer_times("other"), defaults);
        configs.set("g", &BTreeMap::new());
        assert_eq!(configs.consumer_times("g"), defaults);
    }

    #[test]
    fn error_of_a_group_setting_names_the_limits() {
        let validate = |value: &str| {
            GroupSetting::validate(
                &[(SESSION_TIMEOUT.to_owned(), value.to_owned())].into(),
                &GroupConfig::default(),
            )
        };
        validate("50000").unwrap();
        for invalid in ["1", "x"] {
            let error = validate(invalid).unwrap_err();
            assert!(error.ends_with("expected a number from 45000 to 60000"), "{error}");
        }
    }
}
