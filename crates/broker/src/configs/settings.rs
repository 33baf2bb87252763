//! [`BrokerSetting`]: the table of broker settings, one row for each. It is used to set them and to describe them.

use std::str::FromStr;
use std::time::Duration;

use milena_storage::{ConfigKey, ConfigType};

use super::authorizer_config::{STANDARD_AUTHORIZER, parse_super_users};
use super::broker_config::{BrokerConfig, ReplicaSelector};
use super::group_configs::{ConsumerGroupAssignor, ConsumerGroupMigrationPolicy};
use super::listeners::set_listeners;
use super::stored_settings::SettingScope;
use super::topic_synonyms::broker_name;
use crate::BrokerError;

/// A setting of the broker. Settings that a topic can override are [`ConfigKey`]s.
#[derive(Debug)]
pub(crate) struct BrokerSetting {
    /// Kafka's name.
    pub(crate) name: &'static str,
    pub(crate) config_type: ConfigType,
    /// A description in one sentence.
    pub(crate) doc: &'static str,
    /// The allowed values.
    allowed: &'static str,
    get: fn(&BrokerConfig) -> String,
    set: fn(&mut BrokerConfig, &str) -> Option<()>,
}

impl BrokerSetting {
    pub(crate) fn all() -> &'static [Self] {
        SETTINGS
    }

    pub(crate) fn find(name: &str) -> Option<&'static Self> {
        SETTINGS.iter().find(|setting| setting.name == name)
    }

    pub(crate) fn get(&self, config: &BrokerConfig) -> String {
        (self.get)(config)
    }
}

impl BrokerConfig {
    /// Sets a value as in Kafka's `server.properties`, for example `num.partitions`, or `log.segment.bytes` for the default of
    /// `segment.bytes`.
    ///
    /// ```
    /// # fn main() -> Result<(), milena_broker::BrokerError> {
    /// let mut config = milena_broker::BrokerConfig::new("data");
    /// config.set("group.min.session.timeout.ms", "100")?;
    /// config.set("log.retention.hours", "2")?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`BrokerError::InvalidConfig`] for an unknown setting or an invalid value.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), BrokerError> {
        if set_listeners(self, name, value)? || self.security.set(name, value)? {
            return Ok(());
        }
        let Some(setting) = BrokerSetting::find(name) else {
            let Some(stored) = SettingScope::Broker.stored_setting(name) else {
                return set_for_topics(self, name, value);
            };
            stored.check(value).map_err(BrokerError::InvalidConfig)?;
            self.stored.insert(name.to_owned(), value.trim().to_owned());
            return Ok(());
        };
        (setting.set)(self, value.trim()).ok_or_else(|| {
            BrokerError::InvalidConfig(format!("`{name}={value}`: expected {}", setting.allowed))
        })?;
        self.explicit_settings.insert(setting.name);
        Ok(())
    }
}

/// Additional broker names for topic settings, with the factor of their unit.
pub(super) const TOPIC_SETTINGS_WITH_UNITS: &[(&str, &str, i64)] = &[
    ("log.roll.hours", "segment.ms", 3_600_000),
    ("log.roll.jitter.hours", "segment.jitter.ms", 3_600_000),
    ("log.retention.minutes", "retention.ms", 60_000),
    ("log.retention.hours", "retention.ms", 3_600_000),
];

/// Sets the default of a topic setting.
fn set_for_topics(config: &mut BrokerConfig, name: &str, value: &str) -> Result<(), BrokerError> {
    let with_unit = TOPIC_SETTINGS_WITH_UNITS.iter().find(|(known, ..)| *known == name);
    let factor = with_unit.map_or(1, |(.., factor)| *factor);
    let matches_name = |key: &&ConfigKey| match with_unit {
        Some((_, topic_name, _)) => key.name == *topic_name,
        None => broker_name(key.name) == name,
    };
    let Some(key) = ConfigKey::all().iter().find(matches_name) else {
        return Err(BrokerError::InvalidConfig(format!("unknown broker setting `{name}`")));
    };
    let scaled = match (factor, value.parse::<i64>()) {
        // −1 means "no limit" and has no unit.
        (2.., Ok(n)) if n >= 0 => n.checked_mul(factor).map_or_else(|| value.to_owned(), |n| n.to_string()),
        _ => value.to_owned(),
    };
    // The error of the storage crate would contain the topic's name of the setting.
    let expected = || BrokerError::InvalidConfig(format!("`{name}={value}`: expected {}", key.allowed));
    config.log.set(key.name, &scaled).map_err(|_| expected())?;
    config.explicit_settings.insert(broker_name(key.name));
    Ok(())
}

/// The class names in Kafka.
const REPLICA_SELECTORS: [(&str, ReplicaSelector); 2] = [
    ("org.apache.kafka.common.replica.LeaderSelector", ReplicaSelector::Leader),
    ("org.apache.kafka.common.replica.RackAwareReplicaSelector", ReplicaSelector::RackAware),
];

fn parse_replica_selector(value: &str) -> Option<ReplicaSelector> {
    REPLICA_SELECTORS.iter().find(|(class, _)| *class == value).map(|(_, selector)| *selector)
}

fn replica_selector_class(selector: ReplicaSelector) -> String {
    let found = REPLICA_SELECTORS.iter().find(|(_, known)| *known == selector);
    found.map(|(class, _)| (*class).to_owned()).unwrap_or_default()
}

fn parse_assignors(value: &str) -> Option<Vec<ConsumerGroupAssignor>> {
    value.split(',').map(|name| ConsumerGroupAssignor::from_name(name.trim())).collect()
}

fn assignor_names(assignors: &[ConsumerGroupAssignor]) -> String {
    assignors.iter().map(|assignor| assignor.name()).collect::<Vec<_>>().join(",")
}

fn at_least<T: FromStr + PartialOrd + Copy>(value: &str, min: T) -> Option<T> {
    value.parse().ok().filter(|parsed| *parsed >= min)
}

/// A setting with its own parser.
macro_rules! parsed {
    ($name:literal, $type:ident, $($field:ident).+, $parse:expr, $show:expr, $allowed:expr, $doc:literal) => {
        BrokerSetting {
            name: $name,
            config_type: ConfigType::$type,
            doc: $doc,
            allowed: $allowed,
            get: |config| $show(&config.$($field).+),
            set: |config, value| {
                config.$($field).+ = $parse(value)?;
                Some(())
            },
        }
    };
}

macro_rules! boolean {
    ($name:literal, $($field:ident).+, $doc:literal) => {
        parsed!($name, Boolean, $($field).+, |value: &str| value.parse().ok(), bool::to_string, "true or false", $doc)
    };
}

macro_rules! from_one {
    ($name:literal, $type:ident, $($field:ident).+, $doc:literal) => {
        parsed!($name, $type, $($field).+, |value| at_least(value, 1), ToString::to_string, "a number, 1 or more", $doc)
    };
}

macro_rules! from_zero {
    ($name:literal, $type:ident, $($field:ident).+, $doc:literal) => {
        parsed!($name, $type, $($field).+, |value| at_least(value, 0), ToString::to_string, "a number, 0 or more", $doc)
    };
}

macro_rules! millis {
    ($name:literal, $($field:ident).+, $doc:literal) => {
        millis!($name, $($field).+, from 1, $doc)
    };
    ($name:literal, $($field:ident).+, from $min:literal, $doc:literal) => {
        parsed!(
            $name,
            Long,
            $($field).+,
            |value| at_least(value, $min).map(Duration::from_millis),
            |duration: &Duration| duration.as_millis().to_string(),
            concat!("a number of milliseconds, ", $min, " or more"),
            $doc
        )
    };
}

static SETTINGS: &[BrokerSetting] = &[
    millis!(
        "add.partitions.to.txn.retry.backoff.max.ms",
        transactions.add_partitions_timeout,
        from 0,
        "Milliseconds for which a leader tries to add a partition to a transaction."
    ),
    millis!(
        "add.partitions.to.txn.retry.backoff.ms",
        transactions.add_partitions_backoff,
        "Longest pause between two tries to add a partition to a transaction."
    ),
    boolean!(
        "allow.everyone.if.no.acl.found",
        authorizer.allow_everyone_if_no_acl_found,
        "Whether a resource that no ACL matches is open to all clients."
    ),
    parsed!(
        "authorizer.class.name",
        String,
        authorizer.enabled,
        |value: &str| ["", STANDARD_AUTHORIZER].contains(&value).then_some(!value.is_empty()),
        |enabled: &bool| if *enabled { STANDARD_AUTHORIZER } else { "" }.to_owned(),
        "org.apache.kafka.metadata.authorizer.StandardAuthorizer, or nothing",
        "The authorizer that checks ACLs."
    ),
    boolean!("auto.create.topics.enable", auto_create_topics, "Create topics that clients ask for."),
    boolean!(
        "auto.leader.rebalance.enable",
        auto_leader_rebalance,
        "Whether the controller moves leaderships back to the preferred replicas."
    ),
    from_zero!("broker.id", Int, node_id, "The broker's id."),
    parsed!(
        "broker.rack",
        String,
        rack,
        |value: &str| Some(Some(value.to_owned())),
        |rack: &Option<String>| rack.clone().unwrap_or_default(),
        "a name",
        "The broker's rack."
    ),
    parsed!(
        "connection.failed.authentication.delay.ms",
        Int,
        socket.failed_authentication_delay,
        |value| at_least(value, 0).map(|millis: u32| Duration::from_millis(millis.into())),
        |delay: &Duration| delay.as_millis().to_string(),
        "a number of milliseconds, 0 or more",
        "Milliseconds after which a failed login is answered."
    ),
    millis!(
        "connections.max.idle.ms",
        socket.connections_max_idle,
        "Milliseconds after which a silent connection is closed."
    ),
    from_one!(
        "default.replication.factor",
        Int,
        default_replication_factor,
        "Replication factor of new topics, if the request has none."
    ),
    boolean!("delete.topic.enable", delete_topics, "Whether topics can be deleted."),
    millis!(
        "group.consumer.assignment.interval.ms",
        groups.consumer.assignment_interval.value,
        from 0,
        "Shortest time in milliseconds between two assignments of a group."
    ),
    parsed!(
        "group.consumer.assignors",
        List,
        groups.consumer.assignors,
        parse_assignors,
        |assignors: &Vec<_>| assignor_names(assignors),
        "a list of uniform and range",
        "The assignors that members can choose; the first one is the default."
    ),
    millis!(
        "group.consumer.heartbeat.interval.ms",
        groups.consumer.heartbeat_interval.value,
        "Milliseconds between two heartbeats of a member."
    ),
    millis!(
        "group.consumer.max.assignment.interval.ms",
        groups.consumer.assignment_interval.max,
        from 0,
        "Longest assignment interval that a group can set."
    ),
    millis!(
        "group.consumer.max.heartbeat.interval.ms",
        groups.consumer.heartbeat_interval.max,
        "Longest heartbeat interval that a group can set."
    ),
    millis!(
        "group.consumer.max.session.timeout.ms",
        groups.consumer.session_timeout.max,
        "Longest session timeout that a group can set."
    ),
    from_one!(
        "group.consumer.max.size",
        Int,
        groups.consumer.max_size,
        "Members that a group of the consumer protocol may have."
    ),
    parsed!(
        "group.consumer.migration.policy",
        String,
        groups.consumer.migration_policy,
        ConsumerGroupMigrationPolicy::from_name,
        |policy: &ConsumerGroupMigrationPolicy| policy.name().to_owned(),
        "bidirectional, upgrade, downgrade or disabled",
        "Whether groups change their protocol when a member of the other protocol joins."
    ),
    millis!(
        "group.consumer.min.assignment.interval.ms",
        groups.consumer.assignment_interval.min,
        from 0,
        "Shortest assignment interval that a group can set."
    ),
    millis!(
        "group.consumer.min.heartbeat.interval.ms",
        groups.consumer.heartbeat_interval.min,
        "Shortest heartbeat interval that a group can set."
    ),
    millis!(
        "group.consumer.min.session.timeout.ms",
        groups.consumer.session_timeout.min,
        "Shortest session timeout that a group can set."
    ),
    millis!(
        "group.consumer.regex.refresh.interval.ms",
        groups.consumer.regex_refresh_interval,
        "Milliseconds between two searches for topics that match the patterns of a group."
    ),
    millis!(
        "group.consumer.session.timeout.ms",
        groups.consumer.session_timeout.value,
        "Milliseconds after which a member without a heartbeat is removed."
    ),
    parsed!(
        "group.initial.rebalance.delay.ms",
        Int,
        groups.initial_rebalance_delay,
        |value| at_least(value, 0).map(Duration::from_millis),
        |delay: &Duration| delay.as_millis().to_string(),
        "a number of milliseconds, 0 or more",
        "Milliseconds that a new group waits for more members."
    ),
    millis!(
        "group.max.session.timeout.ms",
        groups.max_session_timeout,
        "Longest allowed session timeout of a group member."
    ),
    from_one!("group.max.size", Int, groups.max_size, "Members that a group may have."),
    millis!(
        "group.min.session.timeout.ms",
        groups.min_session_timeout,
        "Shortest allowed session timeout of a group member."
    ),
    parsed!(
        "leader.imbalance.check.interval.seconds",
        Long,
        leader_imbalance_check_interval,
        |value| at_least(value, 1).map(Duration::from_secs),
        |interval: &Duration| interval.as_secs().to_string(),
        "a number of seconds, 1 or more",
        "Seconds between two checks for leaders that are not the preferred ones."
    ),
    parsed!(
        "leader.imbalance.per.broker.percentage",
        Int,
        leader_imbalance_per_broker_percentage,
        |value| at_least(value, 0).filter(|percentage| *percentage <= 100),
        ToString::to_string,
        "a percentage, 0 to 100",
        "Allowed percentage of partitions that are not led by their preferred leader."
    ),
    millis!(
        "log.cleaner.backoff.ms",
        log_cleaner_backoff,
        "Milliseconds between two searches for logs to compact."
    ),
    millis!(
        "log.flush.offset.checkpoint.interval.ms",
        flush_offset_checkpoint_interval,
        "Milliseconds between two checkpoints of the recovery points."
    ),
    millis!(
        "log.retention.check.interval.ms",
        retention_check_interval,
        "Milliseconds between two checks for segments to delete."
    ),
    from_zero!(
        "max.connections",
        Int,
        socket.max_connections,
        "Maximum number of connections of each listener."
    ),
    from_zero!(
        "max.connections.per.ip",
        Int,
        socket.max_connections_per_ip,
        "Maximum number of connections of each listener from one address."
    ),
    from_one!(
        "max.connection.creation.rate",
        Int,
        socket.max_connection_creation_rate,
        "Maximum number of new connections of clients in each second."
    ),
    from_one!(
        "max.request.partition.size.limit",
        Int,
        max_request_partition_size_limit,
        "Maximum number of partitions in a response of DescribeTopicPartitions."
    ),
    from_zero!("node.id", Int, node_id, "The broker's id."),
    from_one!(
        "num.partitions",
        Int,
        num_partitions,
        "Number of partitions of new topics, if the request has none."
    ),
    from_one!(
        "num.recovery.threads.per.data.dir",
        Int,
        num_recovery_threads,
        "Number of logs that are opened at the same time when the broker starts."
    ),
    from_zero!(
        "offset.metadata.max.bytes",
        Int,
        groups.offset_metadata_max_bytes,
        "Maximum length of the metadata of a committed offset."
    ),
    millis!(
        "offsets.commit.timeout.ms",
        groups.offsets_commit_timeout,
        "Milliseconds that an offset commit waits for the in-sync replicas."
    ),
    millis!(
        "offsets.retention.check.interval.ms",
        groups.offsets_retention_check_interval,
        "Milliseconds between two looks for offsets that are too old."
    ),
    parsed!(
        "offsets.retention.minutes",
        Int,
        groups.offsets_retention,
        |value| at_least(value, 1).map(|minutes: u32| Duration::from_secs(60 * u64::from(minutes))),
        |retention: &Duration| (retention.as_secs() / 60).to_string(),
        "a number of minutes, 1 or more",
        "Minutes that offsets are kept after the last member of their group has left."
    ),
    from_one!(
        "offsets.topic.num.partitions",
        Int,
        offsets_topic_num_partitions,
        "Number of partitions of __consumer_offsets."
    ),
    from_one!(
        "offsets.topic.replication.factor",
        Int,
        offsets_topic_replication_factor,
        "Replication factor of __consumer_offsets, at most the number of brokers."
    ),
    from_one!(
        "offsets.topic.segment.bytes",
        Int,
        offsets_topic_segment_bytes,
        "Segment size of __consumer_offsets: small, for fast compaction and loading."
    ),
    millis!(
        "producer.id.expiration.check.interval.ms",
        producer_id_expiration_check_interval,
        "Milliseconds between two checks for idle producers."
    ),
    millis!(
        "producer.id.expiration.ms",
        producer_id_expiration,
        "Milliseconds after which the sequence numbers of an idle producer are removed."
    ),
    from_one!(
        "queued.max.request.bytes",
        Long,
        socket.queued_max_request_bytes,
        "Memory limit in bytes for all requests that are received but not handled yet."
    ),
    from_one!(
        "quota.window.num",
        Int,
        socket.quota_window_num,
        "Number of windows in which rates are measured."
    ),
    parsed!(
        "quota.window.size.seconds",
        Int,
        socket.quota_window_size,
        |value| at_least(value, 1).map(|seconds: u32| Duration::from_secs(seconds.into())),
        |size: &Duration| size.as_secs().to_string(),
        "a number of seconds, 1 or more",
        "Seconds of each window in which rates are measured."
    ),
    millis!(
        "replica.high.watermark.checkpoint.interval.ms",
        high_watermark_checkpoint_interval,
        "Milliseconds between two checkpoints of the high watermarks."
    ),
    millis!(
        "replica.lag.time.max.ms",
        replica_lag_time_max,
        "Milliseconds after which a follower that has not caught up leaves the in-sync replicas."
    ),
    parsed!(
        "replica.selector.class",
        String,
        replica_selector,
        parse_replica_selector,
        |selector: &ReplicaSelector| replica_selector_class(*selector),
        "org.apache.kafka.common.replica.LeaderSelector or \
         org.apache.kafka.common.replica.RackAwareReplicaSelector",
        "How a leader chooses the replica that a consumer reads from."
    ),
    from_one!(
        "socket.request.max.bytes",
        Int,
        socket.request_max_bytes,
        "Maximum size of a request in bytes."
    ),
    parsed!(
        "super.users",
        String,
        authorizer.super_users,
        parse_super_users,
        |principals: &Vec<String>| principals.join(";"),
        "principals such as User:admin, separated by semicolons",
        "The principals that no ACL restricts."
    ),
    from_one!(
        "telemetry.max.bytes",
        Int,
        telemetry_max_bytes,
        "Maximum size of the metrics that a client pushes, in bytes."
    ),
    millis!(
        "transaction.max.timeout.ms",
        transactions.max_timeout,
        "Longest allowed timeout of a transaction."
    ),
    boolean!(
        "transaction.partition.verification.enable",
        transactions.partition_verification,
        "Whether leaders ask the coordinator before the first batch of a transaction."
    ),
    from_one!(
        "transaction.state.log.min.isr",
        Int,
        transactions.state_log_min_isr,
        "min.insync.replicas of __transaction_state, at most the number of its replicas."
    ),
    from_one!(
        "transaction.state.log.num.partitions",
        Int,
        transactions.state_log_num_partitions,
        "Number of partitions of __transaction_state."
    ),
    from_one!(
        "transaction.state.log.replication.factor",
        Int,
        transactions.state_log_replication_factor,
        "Replication factor of __transaction_state, at most the number of brokers."
    ),
    from_one!(
        "transaction.state.log.segment.bytes",
        Int,
        transactions.state_log_segment_bytes,
        "Segment size of __transaction_state."
    ),
    boolean!(
        "transaction.two.phase.commit.enable",
        transactions.two_phase_commit,
        "Whether producers can take part in a two-phase commit."
    ),
    parsed!(
        "transaction.version",
        Int,
        transactions.version,
        |value| at_least(value, 0).filter(|level| *level <= 2),
        ToString::to_string,
        "0, 1 or 2",
        "The level of the feature transaction.version."
    ),
    millis!(
        "transactional.id.expiration.ms",
        transactions.id_expiration,
        "Milliseconds after which an unused transactional id is removed."
    ),
];

#[cfg(test)]
mod tests {
    use super::*;

    fn config() -> BrokerConfig {
        BrokerConfig::new("unused")
    }

    #[test]
    fn settings_have_kafkas_names() {
        let mut config = config();
        for (name, value) in [
            ("num.partitions", "6"),
            ("auto.create.topics.enable", "false"),
            ("log.segment.bytes", "1048576"),
            ("log.retention.hours", "2"),
            ("message.max.bytes", "2000000"),
            ("unclean.leader.election.enable", "true"),
            ("log.cleaner.min.compaction.lag.ms", "7"),
            ("log.roll.jitter.hours", "1"),
            ("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector"),
        ] {
            config.set(name, value).unwrap_or_else(|error| panic!("{name}: {error}"));
        }
        assert_eq!(config.num_partitions, 6);
        assert!(!config.auto_create_topics);
        assert_eq!(config.log.segment_bytes, 1_048_576);
        assert_eq!(config.log.retention_ms, 7_200_000);
        assert_eq!(config.log.max_message_bytes, 2_000_000);
        assert!(config.log.unclean_leader_election_enable);
        assert_eq!(config.log.get("min.compaction.lag.ms").as_deref(), Some("7"));
        assert_eq!(config.log.get("segment.jitter.ms").as_deref(), Some("3600000"));
        assert_eq!(config.replica_selector, ReplicaSelector::RackAware);
        config.set("log.retention.hours", "-1").unwrap();
        assert_eq!(config.log.retention_ms, -1);
    }

    #[test]
    fn error_of_a_topic_default_has_the_brokers_name_and_the_limits() {
        let error = |name, value| config().set(name, value).unwrap_err().to_string();
        for (name, value, expected) in [
            ("message.max.bytes", "999999999999", "a number from 0 to 2147483647"),
            ("log.retention.hours", "-2", "a number from 0, or -1 for no limit"),
        ] {
            let text = error(name, value);
            assert!(text.ends_with(&format!("`{name}={value}`: expected {expected}")), "{text}");
        }
    }

    /// Proves that each row reads and writes the same field, and accepts the value that it returns.
    #[test]
    fn each_setting_returns_the_value_that_was_set() {
        for setting in SETTINGS {
            let mut config = config();
            let before = setting.get(&config);
            let other = match setting.name {
                "replica.selector.class" => REPLICA_SELECTORS[1].0,
                "authorizer.class.name" => STANDARD_AUTHORIZER,
                "super.users" => "User:a;User:CN=b,O=c",
                "transaction.version" => "1",
                "group.consumer.assignors" => "range",
                "group.consumer.migration.policy" => "upgrade",
                _ if setting.config_type == ConfigType::Boolean => {
                    if before == "true" {
                        "false"
                    } else {
                        "true"
                    }
                }
                _ => "77",
            };
            for value in [&before, other] {
                config.set(setting.name, value).unwrap_or_else(|error| panic!("{}: {error}", setting.name));
                assert_eq!(setting.get(&config), *value, "{}", setting.name);
            }
        }
    }

    #[test]
    fn settings_of_kafka_without_a_meaning_here_are_accepted() {
        for (name, value) in [
            ("num.io.threads", "2"),
            ("process.roles", "broker,controller"),
            ("log.cleaner.dedupe.buffer.size", "2097152"),
            ("share.coordinator.state.topic.replication.factor", "1"),
        ] {
            config().set(name, value).unwrap();
        }
        assert!(config().set("num.io.threads", "many").is_err());
        assert!(
            config()
                .set("create.topic.policy.class.name", "Mine")
                .unwrap_err()
                .to_string()
                .contains("does not support")
        );
    }

    #[test]
    fn error_has_the_name_and_the_allowed_values() {
        let error = |name, value| config().set(name, value).unwrap_err().to_string();
        assert!(error("nonsense", "1").contains("unknown broker setting `nonsense`"));
        assert!(error("log.min.compaction.lag.ms", "1").contains("unknown broker setting"));
        assert!(error("num.partitions", "0").contains("`num.partitions=0`: expected a number, 1 or more"));
        assert!(error("socket.request.max.bytes", "0").contains("1 or more"));
        assert!(error("delete.topic.enable", "yes").contains("expected true or false"));
        assert!(error("log.segment.bytes", "x").contains("segment.bytes"));
        assert!(error("leader.imbalance.per.broker.percentage", "101").contains("0 to 100"));
        assert!(error("replica.selector.class", "Mine").contains("RackAwareReplicaSelector"));
    }
}
