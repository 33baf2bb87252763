//! [`StoredSetting`]: Kafka's settings that have no effect here, and [`SettingScope`], which finds
//! the settings of a kind of resource.
//!
//! The stored settings tune threads, buffers, KRaft, tiered storage, or streams groups. They are
//! checked and kept as text, so that files and scripts for Kafka work. If a setting protects the
//! cluster, such as a policy class, only its default is accepted.

use std::sync::LazyLock;

use milena_settings::{ConfigType, Settings, Value, printable_value};
use regex_lite::Regex;

use super::share_config::ShareGroupSettings;
use super::telemetry_config::SubscriptionResource;
use super::topic_config::TopicConfig;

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
    /// The allowed values: `*` for any, `=` for only the default, or else a range or a regular
    /// expression.
    allowed: &'static str,
    pub(crate) is_dynamic: bool,
}

/// A setting with its built-in default, as DescribeConfigs shows it.
pub(crate) struct SettingDefault {
    pub(crate) name: &'static str,
    pub(crate) default: Value,
    pub(crate) doc: String,
}

/// The broker settings that Kafka once had. It ignores them now, and many files and test containers
/// still set them.
const REMOVED: &str = include_str!("removed_settings.txt");

pub(super) fn is_removed_setting(name: &str) -> bool {
    REMOVED.lines().any(|removed| removed == name)
}

/// Logs one warning with the names of settings that were accepted but have no effect, if there are
/// any.
pub(crate) fn warn_of_ignored_settings<'a>(
    resource: &str,
    names: impl IntoIterator<Item = &'a String>,
) {
    let names = Vec::from_iter(
        names.into_iter().map(|name| format!("{name:.200}").escape_debug().to_string()),
    );
    if !names.is_empty() {
        tracing::warn!("these settings of {resource} have no effect here: {}", names.join(", "));
    }
}

const TABLE: &str = include_str!("stored_settings.txt");
static ALL: LazyLock<Vec<StoredSetting>> =
    LazyLock::new(|| TABLE.lines().filter_map(StoredSetting::parse).collect());

impl SettingScope {
    fn stored_settings(self) -> impl Iterator<Item = &'static StoredSetting> {
        ALL.iter().filter(move |setting| setting.scope == self)
    }

    pub(crate) fn stored_setting(self, name: &str) -> Option<&'static StoredSetting> {
        self.stored_settings().find(|setting| setting.name == name)
    }

    /// Returns the name, built-in default and description of each setting that does not inherit
    /// from a broker setting, sorted by name.
    pub(crate) fn defaults(self) -> Vec<SettingDefault> {
        let mut all = match self {
            Self::Topic => defaults_of::<TopicConfig>(),
            Self::Broker => Vec::new(),
            Self::Group => defaults_of::<ShareGroupSettings>(),
            Self::ClientMetrics => defaults_of::<SubscriptionResource>(),
        };

        for stored in self.stored_settings() {
            let default =
                Value { text: stored.default.to_owned(), config_type: stored.config_type };
            let position = all.partition_point(|setting| setting.name < stored.name);
            all.insert(
                position,
                SettingDefault { name: stored.name, default, doc: stored.doc().to_owned() },
            );
        }
        all
    }

    /// Returns the default of one of these settings, if it is a list.
    pub(crate) fn default_list(self, name: &str) -> Option<String> {
        let default = self.defaults().into_iter().find(|setting| setting.name == name)?.default;
        (default.config_type == ConfigType::List).then_some(default.text)
    }

    /// Checks a value of one of these settings. Returns `None` for any other name.
    pub(crate) fn check(self, name: &str, value: &str) -> Option<Result<(), String>> {
        let outcome = match self {
            Self::Topic => TopicConfig::default().set_value(name, value),
            Self::Broker => None,
            Self::Group => ShareGroupSettings::default().set_value(name, value),
            Self::ClientMetrics => SubscriptionResource::default().set_value(name, value),
        };

        match outcome {
            Some(outcome) => {
                Some(outcome.map_err(|expected| invalid_value(name, value, &expected)))
            }
            None => Some(self.stored_setting(name)?.check(value)),
        }
    }
}

fn defaults_of<C: Settings>() -> Vec<SettingDefault> {
    let defaults = C::defaults();
    C::ROWS
        .iter()
        .filter_map(|row| {
            let default = defaults.value(row.name)?;
            Some(SettingDefault { name: row.name, default, doc: row.summary() })
        })
        .collect()
}

/// Returns the message for a value that a setting does not allow.
pub(super) fn invalid_value(name: &str, value: &str, expected: &str) -> String {
    format!("`{name}={}`: expected {expected}", printable_value(value))
}

impl StoredSetting {
    fn parse(line: &'static str) -> Option<Self> {
        let [scope, name, config_type, default, allowed, changes] =
            line.split(' ').collect::<Vec<_>>()[..]
        else {
            return None;
        };

        let scope = match scope {
            "topic" => SettingScope::Topic,
            "broker" => SettingScope::Broker,
            "group" => SettingScope::Group,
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
        if self.allowed == "=" {
            "This broker supports only the default."
        } else {
            "Has no effect in this broker."
        }
    }

    /// Returns the message for an invalid value.
    fn check(&self, value: &str) -> Result<(), String> {
        let name = self.name;
        let value = value.trim();
        let is_default = match self.config_type {
            ConfigType::Boolean => value.eq_ignore_ascii_case(self.default),
            _ => value == self.default,
        };
        if self.allowed == "=" && !is_default {
            return Err(format!("this broker does not support `{name}`: remove it"));
        }

        match self.expectation(value) {
            Some(expected) => Err(invalid_value(name, value, &expected)),
            None => Ok(()),
        }
    }

    /// Describes the allowed values, unless `value` is one.
    fn expectation(&self, value: &str) -> Option<String> {
        let (is_valid, expected) = match self.config_type {
            _ if self.allowed.contains('|') => {
                let pattern = Regex::new(&format!("^({})$", self.allowed));
                let is_valid = pattern.is_ok_and(|pattern| pattern.is_match(value));
                (is_valid, self.allowed.replace('|', " or "))
            }
            ConfigType::Int | ConfigType::Long => {
                let limit =
                    if self.config_type == ConfigType::Int { i32::MAX.into() } else { i64::MAX };
                let (min, max) = self.allowed.split_once("..").unwrap_or_default();
                let min = min.parse().unwrap_or(-limit - 1);
                let max = max.parse().unwrap_or(limit);
                let is_valid =
                    value.parse::<i64>().is_ok_and(|number| (min..=max).contains(&number));
                (is_valid, format!("a number from {min} to {max}"))
            }
            ConfigType::Boolean => {
                (value.to_lowercase().parse::<bool>().is_ok(), "true or false".to_owned())
            }
            ConfigType::Double => (value.parse::<f64>().is_ok(), "a number".to_owned()),
            ConfigType::String | ConfigType::List => return None,
        };

        if is_valid { None } else { Some(expected) }
    }
}

#[cfg(test)]
mod tests {
    use milena_storage::LogConfig;

    use super::*;
    use crate::configs::BrokerConfig;
    use crate::configs::topic_config::log_row;

    /// DescribeConfigs would list such a setting twice.
    #[test]
    fn setting_with_a_row_is_not_stored_too() {
        let has_row = |StoredSetting { scope, name, .. }: &&StoredSetting| match scope {
            SettingScope::Topic => LogConfig::row(name).or(TopicConfig::row(name)).is_some(),
            SettingScope::Broker => BrokerConfig::row(name).or(log_row(name)).is_some(),
            SettingScope::Group => ShareGroupSettings::row(name).is_some(),
            SettingScope::ClientMetrics => SubscriptionResource::row(name).is_some(),
        };
        let twice: Vec<_> = ALL.iter().filter(has_row).map(|setting| setting.name).collect();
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
