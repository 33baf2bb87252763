//! The settings of a member of a consumer group.

use std::time::Duration;

use milena_settings::form::{BOOLEAN, Choice, Custom, OPTIONAL_TEXT, TEXT, millis, one_of};
use milena_settings::{ConfigType, settings};

use super::Assignor;
use crate::client::{CoordinatorKey, CoordinatorType, Target};
use crate::config::ConfigError;
use crate::consumer::ConsumerConfig;

/// The rebalance protocol of a group (group.protocol).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupProtocol {
    /// A member, the group's leader, assigns the partitions.
    Classic,
    /// The coordinator assigns the partitions (KIP-848). Needs Kafka 4.0 or later.
    Consumer,
}

settings! {
    /// Settings of a consumer that belongs to a group.
    #[derive(PartialEq)]
    pub struct GroupConfig: Default;
    parts {
        /// The settings that all consumers have.
        pub consumer: ConsumerConfig,
    }

    /// The name of the group.
    "group.id" group_id: String = String::new(), TEXT;
    /// Whether a member assigns the partitions (`classic`), or the coordinator (`consumer`,
    /// KIP-848).
    "group.protocol" protocol: GroupProtocol = GroupProtocol::Classic, PROTOCOL;
    /// The coordinator's assignor; only with group.protocol=consumer.
    "group.remote.assignor" remote_assignor: Option<String> = None, OPTIONAL_TEXT;
    /// Makes the consumer a static member (KIP-345). After a restart within session.timeout.ms, it
    /// has the same partitions.
    "group.instance.id" group_instance_id: Option<String> = None, OPTIONAL_TEXT;
    /// The assignors that this member supports, in order of preference. The coordinator chooses one
    /// that all members support.
    "partition.assignment.strategy" assignors: Vec<Assignor> =
        vec![Assignor::Range, Assignor::CooperativeSticky], ASSIGNORS;
    /// The coordinator removes a member that has sent no heartbeat for this time.
    "session.timeout.ms" session_timeout: Duration = Duration::from_secs(45), millis(0..);
    /// The pause between two heartbeats.
    "heartbeat.interval.ms" heartbeat_interval: Duration = Duration::from_secs(3), millis(0..);
    /// A member leaves the group if the application does not poll for this time. A rebalance waits
    /// for the member for the same time.
    "max.poll.interval.ms" max_poll_interval: Duration = Duration::from_secs(300), millis(0..);
    /// Whether the consumer commits handled offsets automatically.
    "enable.auto.commit" auto_commit: bool = true, BOOLEAN;
    /// Whether a poll marks the records of the previous one as handled. If not, auto-commit and
    /// `commit` write only stored offsets. The name is librdkafka's.
    "enable.auto.offset.store" auto_offset_store: bool = true, BOOLEAN;
    /// The time between two automatic commits.
    "auto.commit.interval.ms" auto_commit_interval: Duration = Duration::from_secs(5), millis(0..);
    /// Whether a pattern excludes Kafka's internal topics.
    "exclude.internal.topics" exclude_internal_topics: bool = true, BOOLEAN;
}

const PROTOCOL: Choice<GroupProtocol> =
    one_of(&[("classic", GroupProtocol::Classic), ("consumer", GroupProtocol::Consumer)])
        .in_any_case();

const ASSIGNORS: Custom<Vec<Assignor>> = Custom {
    config_type: ConfigType::List,
    parse: parse_assignors,
    format: |assignors| Vec::from_iter(assignors.iter().map(|assignor| assignor.name())).join(","),
    expected: "a list of `range`, `roundrobin`, `sticky` and `cooperative-sticky`, each once",
};

/// Accepts the short names and the class names of Kafka's assignors.
fn parse_assignors(value: &str) -> Option<Vec<Assignor>> {
    let mut assignors = Vec::new();
    for name in value.split(',').map(str::trim) {
        let assignor = match name.strip_prefix("org.apache.kafka.clients.consumer.") {
            Some("RangeAssignor") => Assignor::Range,
            Some("RoundRobinAssignor") => Assignor::RoundRobin,
            Some("StickyAssignor") => Assignor::Sticky,
            Some("CooperativeStickyAssignor") => Assignor::CooperativeSticky,
            _ => Assignor::from_name(name)?,
        };

        if assignors.contains(&assignor) {
            return None;
        }
        assignors.push(assignor);
    }
    Some(assignors)
}

impl GroupConfig {
    pub(super) fn coordinator(&self) -> Target {
        Target::Coordinator(CoordinatorKey {
            coordinator_type: CoordinatorType::Group,
            id: self.group_id.as_str().into(),
        })
    }

    /// Whether a setting that only the classic protocol uses differs from its default.
    fn has_classic_settings(&self) -> bool {
        let Self { assignors, session_timeout, heartbeat_interval, .. } = Self::default();
        self.assignors != assignors
            || self.session_timeout != session_timeout
            || self.heartbeat_interval != heartbeat_interval
    }

    /// client.rack, if the consumer has one.
    pub(super) fn rack(&self) -> Option<String> {
        Some(self.consumer.rack.clone()).filter(|rack| !rack.is_empty())
    }

    /// Whether members keep their partitions during a rebalance. Only if all configured assignors
    /// are cooperative (KIP-429).
    pub(super) fn is_cooperative(&self) -> bool {
        self.assignors.iter().all(|assignor| assignor.is_cooperative())
    }

    /// heartbeat.interval.ms, but at most half of max.poll.interval.ms. A rebalance waits only for
    /// max.poll.interval.ms, so members with less frequent heartbeats would miss it, be removed,
    /// and trigger the next rebalance forever.
    pub(super) fn classic_heartbeat_interval(&self) -> Duration {
        self.heartbeat_interval.min((self.max_poll_interval / 2).max(Duration::from_millis(100)))
    }

    /// Checks settings that depend on each other.
    ///
    /// # Errors
    /// [`ConfigError::Conflict`] names the settings that contradict each other.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let conflict = if self.group_id.trim().is_empty() {
            "`group.id` is empty: set it to the name of the group"
        } else if self.max_poll_interval.is_zero() || self.heartbeat_interval.is_zero() {
            "`max.poll.interval.ms` and `heartbeat.interval.ms` must be at least 1"
        } else if self.protocol == GroupProtocol::Consumer && self.has_classic_settings() {
            "`partition.assignment.strategy`, `session.timeout.ms` and `heartbeat.interval.ms` \
             need `group.protocol=classic`: with `consumer` the broker decides them"
        } else if self.heartbeat_interval >= self.session_timeout {
            "`heartbeat.interval.ms` must be less than `session.timeout.ms`; use a third of it or \
             less"
        } else if self.protocol == GroupProtocol::Classic && self.remote_assignor.is_some() {
            "`group.remote.assignor` needs `group.protocol=consumer`: without it members assign \
             the partitions"
        } else {
            return Ok(());
        };
        Err(ConfigError::Conflict(conflict.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consumer_44_duplicate_assignors_are_refused() {
        let mut config = GroupConfig::default();
        assert!(!config.is_cooperative(), "range is not");
        config.set("partition.assignment.strategy", "cooperative-sticky").expect("a strategy");
        assert!(config.is_cooperative());
        let class = "org.apache.kafka.clients.consumer.StickyAssignor, range";
        config.set("partition.assignment.strategy", class).expect("Kafka's name of it");
        assert_eq!(config.assignors, [Assignor::Sticky, Assignor::Range]);
        for wrong in ["range,range", "", "best"] {
            assert!(config.set("partition.assignment.strategy", wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn consumer_87_contradicting_settings_are_refused() {
        let set = |pairs: &[(&str, &str)]| {
            let mut config = GroupConfig::default();
            pairs.iter().for_each(|(key, value)| config.set(key, value).expect("valid alone"));
            config.validate().err().map(|error| error.to_string())
        };
        assert_eq!(set(&[("group.id", "g"), ("client.id", "of every client")]), None);
        assert!(set(&[("group.id", " ")]).is_some_and(|error| error.contains("`group.id`")));
        for (protocol, key, value) in [
            ("consumer", "session.timeout.ms", "9000"),
            ("consumer", "heartbeat.interval.ms", "900"),
            ("consumer", "partition.assignment.strategy", "range"),
            ("classic", "group.remote.assignor", "range"),
        ] {
            let error = set(&[("group.id", "g"), ("group.protocol", protocol), (key, value)]);
            assert!(error.is_some_and(|error| error.contains(key)), "{key}");
        }
        let error = set(&[("group.id", "g"), ("heartbeat.interval.ms", "45000")]);
        assert!(error.is_some_and(|error| error.contains("`session.timeout.ms`")));
    }
}
