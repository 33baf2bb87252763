//! The settings of a broker that can change while it runs (KIP-226). Kafka: `DynamicBrokerConfig`.

use super::broker_config::BrokerConfig;
use super::dynamic_settings::SettingValues;
use super::security_config::split_listener_prefix;
use super::settings::{BrokerSetting, TOPIC_SETTINGS_WITH_UNITS};
use super::stored_settings::SettingScope;
use super::topic_synonyms::log_key;
use crate::BrokerError;

/// The rows of the broker's table whose users ask `SharedConfigs::broker_value`.
const DYNAMIC: &[&str] = &[
    "group.consumer.assignment.interval.ms",
    "log.cleaner.backoff.ms",
    "max.connection.creation.rate",
    "max.connections",
    "max.connections.per.ip",
    "num.recovery.threads.per.data.dir",
    "producer.id.expiration.ms",
    "transaction.partition.verification.enable",
];
const THREAD_POOLS: [&str; 6] = [
    "background.threads",
    "log.cleaner.threads",
    "num.io.threads",
    "num.network.threads",
    "num.recovery.threads.per.data.dir",
    "num.replica.fetchers",
];
/// The prefixes of the settings of listeners. Only those with `listener.name.NAME.` can change.
const OF_LISTENERS: [&str; 7] = [
    "ssl.",
    "sasl.",
    "listeners",
    "listener.security.",
    "advertised.listeners",
    "inter.broker.listener.",
    "connections.max.reauth.",
];

/// When a setting of a broker can change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum UpdateMode {
    ReadOnly,
    /// For one broker, or as the default of all.
    ClusterWide,
    /// For one listener of one broker.
    PerListener,
    /// Kafka does not know the name either. It stores such settings for its plug-ins.
    Unknown,
}

impl UpdateMode {
    pub(crate) fn of(name: &str) -> Self {
        if split_listener_prefix(name).is_some() {
            return Self::PerListener;
        }
        let stored = SettingScope::Broker.stored_setting(name);
        // The broker has no GSSAPI, so no listener reads these settings.
        let is_for_kerberos = stored.is_some() && name.starts_with("sasl.kerberos.");
        if DYNAMIC.contains(&name) || log_key(name).is_some() || is_for_kerberos {
            return Self::ClusterWide;
        }
        if BrokerSetting::find(name).is_some()
            || OF_LISTENERS.iter().any(|prefix| name.starts_with(prefix))
            || TOPIC_SETTINGS_WITH_UNITS.iter().any(|(known, ..)| *known == name)
        {
            return Self::ReadOnly;
        }
        match stored {
            Some(stored) if stored.is_dynamic => Self::ClusterWide,
            Some(_) => Self::ReadOnly,
            None => Self::Unknown,
        }
    }
}

impl BrokerConfig {
    /// Returns this configuration, overridden by dynamic settings.
    pub(crate) fn with_dynamic(&self, values: &SettingValues) -> Result<Self, BrokerError> {
        let mut config = self.clone();
        for (name, value) in values {
            match UpdateMode::of(name) {
                UpdateMode::ReadOnly => {
                    let is_security = name.starts_with("ssl.") || name.starts_with("sasl.");
                    let way_out = if is_security {
                        "add the prefix listener.name.NAME."
                    } else {
                        "set it when the broker starts"
                    };
                    return Err(BrokerError::InvalidConfig(format!(
                        "cannot update {name} dynamically: {way_out}"
                    )));
                }
                UpdateMode::Unknown => {}
                UpdateMode::ClusterWide | UpdateMode::PerListener => config.set(name, value)?,
            }
        }
        if config.socket.max_connections.min(config.socket.max_connections_per_ip) == 0 {
            return Err(BrokerError::InvalidConfig(
                "a limit of 0 connections would lock out all clients for good".to_owned(),
            ));
        }
        config.validate().map(|()| config)
    }

    /// Checks Kafka's rule that a thread pool can at most double or halve in one step.
    pub(crate) fn check_thread_pools(&self, next: &Self) -> Result<(), BrokerError> {
        for name in THREAD_POOLS {
            let size = |config: &Self| config.get(name)?.parse::<u64>().ok();
            if let Some((old, new)) = size(self).zip(size(next))
                && !(old / 2..=old.saturating_mul(2)).contains(&new)
            {
                return Err(BrokerError::InvalidConfig(format!(
                    "`{name}={new}`: expected half to twice the current value {old}"
                )));
            }
        }
        Ok(())
    }

    /// Returns the value of a setting that is not one of a listener.
    pub(crate) fn get(&self, name: &str) -> Option<String> {
        let own = BrokerSetting::find(name).map(|setting| setting.get(self));
        own.or_else(|| self.log.get(log_key(name)?.name))
            .or_else(|| self.stored.get(name).cloned())
            .or_else(|| Some(SettingScope::Broker.stored_setting(name)?.default.to_owned()))
    }
}
