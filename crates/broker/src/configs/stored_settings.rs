//! [`StoredSetting`]: Kafka's settings that are checked and stored as text.
//!
//! Replication throttles, client metrics and share groups read that text. The others have no effect: they tune threads, buffers, KRaft,
//! tiered storage, or streams groups. They are accepted so that files and scripts for Kafka work. Where ignoring a value would
//! mislead, as with a policy class, only the default is accepted.

use std::sync::LazyLock;

use milena_storage::ConfigType;
use regex_lite::Regex;

use super::dynamic_settings::list_items;
use super::pattern::compile_pattern;
use super::throttled_replicas::ThrottledReplicas;

const CLIENT_SELECTORS: [&str; 6] = [
    "client_instance_id",
    "client_id",
    "client_software_name",
    "client_software_version",
    "client_source_address",
    "client_source_port",
];

/// The descriptions of the settings of share groups, by the end of their names.
const SHARE_DOCS: &[(&str, &str)] = &[
    ("acknowledge.enable", "Whether members can renew the locks of records."),
    ("assignment.interval.ms", "Shortest time in milliseconds between two assignments of a group."),
    ("auto.create.topics.enable", "Whether the broker creates missing dead-letter topics."),
    ("auto.offset.reset", "Where the group starts in a partition that it has not read yet."),
    ("copy.record.enable", "Whether dead letters have the key and the value of their record."),
    ("delivery.count.limit", "How often a record is delivered before it is archived."),
    ("group.enable", "Whether share groups can use this topic for dead letters."),
    ("heartbeat.interval.ms", "Milliseconds between two heartbeats of a member."),
    ("isolation.level", "Whether the group gets records of open and aborted transactions."),
    ("max.record.locks", "Records that a group can have in flight in one partition."),
    ("max.share.sessions", "Share sessions that a broker may have."),
    ("max.size", "Members that a share group may have."),
    ("min.isr", "min.insync.replicas of __share_group_state, at most the number of its replicas."),
    ("num.partitions", "Number of partitions of __share_group_state."),
    ("per.snapshot", "Updates of a share partition between two snapshots."),
    ("prune.interval.ms", "Milliseconds between two deletions of old records of __share_group_state."),
    ("record.lock.duration.ms", "Milliseconds after which an unacknowledged record is delivered again."),
    ("replication.factor", "Replication factor of __share_group_state, at most the number of brokers."),
    ("segment.bytes", "Segment size of __share_group_state."),
    ("session.timeout.ms", "Milliseconds after which a member without a heartbeat is removed."),
    ("share.version", "The level of the feature share.version."),
    ("topic.name", "The topic for rejected records, and for records that have reached the delivery limit."),
    ("topic.name.prefix", "The prefix that dead-letter topics must have."),
    ("write.timeout.ms", "Milliseconds that an acknowledgement waits for the in-sync replicas."),
];

/// The kind of resource that has a setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SettingScope {
    Topic,
    Broker,
    Group,
    ClientMetrics,
}

#[derive(Debug)]
pub(crate) struct StoredSetting {
    scope: SettingScope,
    pub(crate) name: &'static str,
    pub(crate) config_type: ConfigType,
    pub(crate) default: &'static str,
    /// `*`, `=`, a range or a regular expression.
    allowed: &'static str,
    pub(crate) is_dynamic: bool,
}

const TABLE: &str = include_str!("stored_settings.txt");
static ALL: LazyLock<Vec<StoredSetting>> =
    LazyLock::new(|| TABLE.lines().filter_map(StoredSetting::parse).collect());

impl SettingScope {
    pub(crate) fn stored_settings(self) -> impl Iterator<Item = &'static StoredSetting> {
        ALL.iter().filter(move |setting| setting.scope == self)
    }

    pub(crate) fn stored_setting(self, name: &str) -> Option<&'static StoredSetting> {
        self.stored_settings().find(|setting| setting.name == name)
    }

    /// Returns the default of a setting, if it is a list.
    pub(crate) fn default_list(self, name: &str) -> Option<String> {
        self.stored_setting(name)
            .filter(|setting| setting.config_type == ConfigType::List)
            .map(|setting| setting.default.to_owned())
    }
}

impl StoredSetting {
    fn parse(line: &'static str) -> Option<Self> {
        let [scope, name, config_type, default, allowed, changes] = line.split(' ').collect::<Vec<_>>()[..]
        else {
            return None;
        };
        let scope = match scope {
            "topic" => SettingScope::Topic,
            "broker" => SettingScope::Broker,
            "group" => SettingScope::Group,
            "client-metrics" => SettingScope::ClientMetrics,
            _ => return None,
        };
        let config_type = match config_type {
            "boolean" => ConfigType::Boolean,
            "int" => ConfigType::Int,
            "long" => ConfigType::Long,
            "double" => ConfigType::Double,
            "list" => ConfigType::List,
            _ => ConfigType::String,
        };
        let default = if default == "-" { "" } else { default };
        Some(Self { scope, name, config_type, default, allowed, is_dynamic: changes == "dynamic" })
    }

    pub(crate) fn doc(&self) -> &'static str {
        match self.name {
            "metrics" => "The prefixes of the metrics that clients push, or * for all.",
            "interval.ms" => "Milliseconds between two pushes of a client.",
            "match" => "The clients that push, as a list of SELECTOR=PATTERN.",
            name if name.ends_with(".throttled.rate") => {
                "Bytes per second for throttled replicas that are not in sync."
            }
            name if name.ends_with(".throttled.replicas") => {
                "The throttled replicas, as a list of PARTITION:BROKER, or * for all."
            }
            _ if self.allowed == "=" => "This broker supports only the default.",
            name => SHARE_DOCS
                .iter()
                .find(|(end, _)| {
                    name.ends_with(end) && (name.contains("share.") || name.starts_with("errors."))
                })
                .map_or("Has no effect in this broker.", |(_, doc)| doc),
        }
    }

    /// Returns the message for an invalid value.
    pub(crate) fn check(&self, value: &str) -> Result<(), String> {
        let (name, value) = (self.name, value.trim());
        if self.allowed == "=" && value != self.default {
            return Err(format!("this broker does not support `{name}`: leave it out"));
        }
        self.expectation(value)
            .map_or(Ok(()), |expected| Err(format!("`{name}={value:.200}`: expected {expected}")))
    }

    /// Describes the allowed values, unless `value` is one.
    fn expectation(&self, value: &str) -> Option<String> {
        let (is_valid, expected) = match self.config_type {
            _ if self.name == "match" => (
                list_items(value).all(is_client_selector),
                format!("a list of SELECTOR=PATTERN, with the selectors {}", CLIENT_SELECTORS.join(", ")),
            ),
            _ if self.name.ends_with(".throttled.replicas") => {
                (ThrottledReplicas::parse(value).is_some(), "a list of PARTITION:BROKER, or *".to_owned())
            }
            _ if self.allowed.contains('|') => (
                Regex::new(&format!("^({})$", self.allowed)).is_ok_and(|allowed| allowed.is_match(value)),
                self.allowed.replace('|', " or "),
            ),
            ConfigType::Int | ConfigType::Long => {
                let limit = if self.config_type == ConfigType::Int { i32::MAX.into() } else { i64::MAX };
                let (min, max) = self.allowed.split_once("..").unwrap_or_default();
                let (min, max) = (min.parse().unwrap_or(-limit), max.parse().unwrap_or(limit));
                (
                    value.parse::<i64>().is_ok_and(|number| (min..=max).contains(&number)),
                    format!("a number from {min} to {max}"),
                )
            }
            ConfigType::Boolean => (value.to_lowercase().parse::<bool>().is_ok(), "true or false".to_owned()),
            ConfigType::Double => (value.parse::<f64>().is_ok(), "a number".to_owned()),
            ConfigType::String | ConfigType::List => return None,
        };
        (!is_valid).then_some(expected)
    }
}

fn is_client_selector(item: &str) -> bool {
    item.split_once('=').is_some_and(|(selector, pattern)| {
        CLIENT_SELECTORS.contains(&selector.trim()) && compile_pattern(pattern.trim()).is_ok()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::configs::settings::BrokerSetting;
    use crate::configs::topic_synonyms::log_key;

    /// DescribeConfigs would list such a setting twice.
    #[test]
    fn setting_with_a_field_is_not_stored_too() {
        let has_field = |setting: &&StoredSetting| match setting.scope {
            SettingScope::Topic => milena_storage::ConfigKey::find(setting.name).is_some(),
            SettingScope::Broker => {
                BrokerSetting::find(setting.name).is_some() || log_key(setting.name).is_some()
            }
            _ => false,
        };
        let twice: Vec<_> = ALL.iter().filter(has_field).map(|setting| setting.name).collect();
        assert!(twice.is_empty(), "remove {twice:?} from stored_settings.txt");
    }

    #[test]
    fn each_row_is_read_and_accepts_its_default() {
        assert_eq!(ALL.len(), TABLE.lines().filter(|line| !line.starts_with('#')).count());
        for setting in ALL.iter().filter(|setting| !setting.default.is_empty()) {
            assert_eq!(setting.check(setting.default), Ok(()));
        }
    }
}
