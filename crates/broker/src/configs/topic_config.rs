//! The settings of topics, as the broker sees them. [`LogConfig`] has most of them.

use std::collections::BTreeSet;

use milena_settings::form::{BOOLEAN, Custom, TEXT, list_items};
use milena_settings::{ConfigType, Row, Settings as _, settings};
use milena_storage::LogConfig;

/// Returns the topic setting for which the broker setting `name` is the default.
pub(crate) fn log_row(name: &str) -> Option<&'static Row> {
    LogConfig::ROWS.iter().find(|row| row.broker_name == name)
}

settings! {
    /// The settings of a topic that do not inherit a default from a broker setting. Code that needs
    /// them reads their text from the `ConfigSnapshot`.
    pub(super) struct TopicConfig: Default;

    /// Whether share groups can use this topic for dead letters.
    "errors.deadletterqueue.group.enable" takes_dead_letters: bool = false, BOOLEAN;
    /// The throttled replicas, as a list of PARTITION:BROKER, or * for all.
    "follower.replication.throttled.replicas" throttled_followers: String =
        String::new(), THROTTLED_REPLICAS;
    /// The throttled replicas, as a list of PARTITION:BROKER, or * for all.
    "leader.replication.throttled.replicas" throttled_leaders: String =
        String::new(), THROTTLED_REPLICAS;
}

const THROTTLED_REPLICAS: Custom<String> = Custom {
    config_type: ConfigType::List,
    parse: |text| ThrottledReplicas::parse(text).map(|_| text.to_owned()),
    expected: "a list of PARTITION:BROKER, or *",
    ..TEXT
};

/// The value of `leader.replication.throttled.replicas` and
/// `follower.replication.throttled.replicas`.
#[derive(Debug)]
pub(crate) enum ThrottledReplicas {
    All,
    /// Pairs of partition and broker.
    Listed(BTreeSet<(i32, i32)>),
}

impl ThrottledReplicas {
    pub(crate) fn parse(value: &str) -> Option<Self> {
        if value.trim() == "*" {
            return Some(Self::All);
        }

        let parse = |item: &str| {
            let (partition, broker) = item.split_once(':')?;
            Some((partition.parse().ok()?, broker.parse().ok()?))
        };
        list_items(value).map(parse).collect::<Option<_>>().map(Self::Listed)
    }

    pub(crate) fn contains(&self, partition: i32, broker: i32) -> bool {
        match self {
            Self::All => true,
            Self::Listed(replicas) => replicas.contains(&(partition, broker)),
        }
    }
}
