//! [`ProducerConfig`]: the settings with the names of Kafka 0.8.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use milena_protocol::HostPort;

const KNOWN: &str = "metadata.broker.list, request.required.acks, request.timeout.ms, \
    message.send.max.retries, retry.backoff.ms, topic.metadata.refresh.interval.ms, client.id";

/// The settings of the 0.8 producer, with their defaults (`kafka.producer.ProducerConfig`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProducerConfig {
    /// `metadata.broker.list`: the brokers that each metadata refresh asks. Required.
    pub metadata_broker_list: Vec<BrokerAddress>,
    /// `request.required.acks`: 0 (the default in 0.8: no response), 1 (the leader) or -1 (all
    /// in-sync replicas).
    pub request_required_acks: i16,
    /// `request.timeout.ms` (10 s): a separate timeout for each connect, for each read, and for the
    /// broker to handle a produce request.
    pub request_timeout: Duration,
    /// `message.send.max.retries` (3): attempts after the first one.
    pub message_send_max_retries: u32,
    /// `retry.backoff.ms` (100 ms): the pause before each retry. A metadata refresh follows the
    /// pause.
    pub retry_backoff: Duration,
    /// `topic.metadata.refresh.interval.ms` (10 min): the maximum age of the metadata when messages
    /// are sent. Zero: a refresh before each send. `None` (a negative value in the configuration):
    /// refreshes only for retries and for new topics.
    pub topic_metadata_refresh_interval: Option<Duration>,
    /// `client.id` (empty): the name in the logs of the brokers.
    pub client_id: String,
}

impl Default for ProducerConfig {
    fn default() -> Self {
        Self {
            metadata_broker_list: Vec::new(),
            request_required_acks: 0,
            request_timeout: Duration::from_secs(10),
            message_send_max_retries: 3,
            retry_backoff: Duration::from_millis(100),
            topic_metadata_refresh_interval: Some(Duration::from_mins(10)),
            client_id: String::new(),
        }
    }
}

impl ProducerConfig {
    /// Sets a setting by its name in Kafka 0.8.
    ///
    /// # Errors
    /// [`ConfigError`] if the setting is unknown, or the value is invalid.
    pub fn set(&mut self, key: &str, value: &str) -> Result<(), ConfigError> {
        let value = value.trim();
        let invalid = |expected| ConfigError::Invalid {
            key: key.to_owned(),
            value: value.to_owned(),
            expected,
        };
        let millis = || value.parse::<u32>().map(|millis| Duration::from_millis(millis.into()));

        match key {
            "metadata.broker.list" => self.metadata_broker_list = parse_broker_list(value)?,
            "request.required.acks" => {
                let acks = value.parse().ok().filter(|acks| (-1..=1).contains(acks));
                self.request_required_acks = acks.ok_or_else(|| invalid("0, 1 or -1"))?;
            }
            "request.timeout.ms" => {
                let timeout = millis().ok().filter(|timeout| !timeout.is_zero());
                self.request_timeout =
                    timeout.ok_or_else(|| invalid("a number of milliseconds above 0"))?;
            }
            "message.send.max.retries" => {
                self.message_send_max_retries =
                    value.parse().map_err(|_| invalid("a number of retries, at least 0"))?;
            }
            "retry.backoff.ms" => {
                self.retry_backoff = millis().map_err(|_| invalid("a number of milliseconds"))?;
            }
            "topic.metadata.refresh.interval.ms" => {
                let interval: i64 = value
                    .parse()
                    .map_err(|_| invalid("a number of milliseconds, or -1 for no refresh"))?;
                self.topic_metadata_refresh_interval =
                    u64::try_from(interval).ok().map(Duration::from_millis);
            }
            "client.id" => value.clone_into(&mut self.client_id),
            _ => return Err(ConfigError::Unknown { key: key.to_owned(), known: KNOWN }),
        }

        Ok(())
    }

    pub(crate) fn validate(&self) -> Result<(), ConfigError> {
        if self.metadata_broker_list.is_empty() { Err(ConfigError::NoBrokers) } else { Ok(()) }
    }
}

/// The address of a broker.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct BrokerAddress {
    /// A host name or an IP address.
    pub host: String,
    /// The port.
    pub port: u16,
}

impl fmt::Display for BrokerAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        HostPort { host: &self.host, port: self.port }.fmt(f)
    }
}

impl FromStr for BrokerAddress {
    type Err = ConfigError;

    fn from_str(text: &str) -> Result<Self, ConfigError> {
        let address = HostPort::parse(text).ok_or_else(|| ConfigError::Address(text.to_owned()))?;
        Ok(Self { host: address.host.to_owned(), port: address.port })
    }
}

fn parse_broker_list(list: &str) -> Result<Vec<BrokerAddress>, ConfigError> {
    let brokers =
        list.split(',').map(str::trim).filter(|broker| !broker.is_empty()).map(str::parse);
    let brokers: Vec<BrokerAddress> = brokers.collect::<Result<_, _>>()?;
    if brokers.is_empty() { Err(ConfigError::NoBrokers) } else { Ok(brokers) }
}

/// A setting is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// The setting does not exist.
    #[error("unknown setting `{key}` of the old producer: use one of {known}")]
    Unknown {
        /// The name of the setting.
        key: String,
        /// The existing settings.
        known: &'static str,
    },
    /// The value is not valid for this setting.
    #[error("invalid value `{key}={value}`: use {expected}")]
    Invalid {
        /// The setting.
        key: String,
        /// The value.
        value: String,
        /// The valid values.
        expected: &'static str,
    },
    /// A broker address has no host or no port.
    #[error("invalid broker address `{0}`: use host:port")]
    Address(String),
    /// `metadata.broker.list` is empty.
    #[error("`metadata.broker.list` is empty: set at least one broker as host:port")]
    NoBrokers,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_equal_those_of_kafka_0_8() {
        let config = ProducerConfig::default();
        assert_eq!(config.topic_metadata_refresh_interval, Some(Duration::from_secs(600)));
        assert_eq!(config.request_timeout, Duration::from_secs(10));
        assert_eq!((config.message_send_max_retries, config.request_required_acks), (3, 0));
        assert_eq!(config.retry_backoff, Duration::from_millis(100));
        assert!(matches!(config.validate(), Err(ConfigError::NoBrokers)));
    }

    #[test]
    fn settings_have_their_old_names() {
        let mut config = ProducerConfig::default();
        for (key, value) in [
            ("metadata.broker.list", "a:1, [::1]:2,"),
            ("request.required.acks", "-1"),
            ("request.timeout.ms", "1500"),
            ("message.send.max.retries", "0"),
            ("retry.backoff.ms", "0"),
            ("topic.metadata.refresh.interval.ms", "-1"),
            ("client.id", "old"),
        ] {
            config.set(key, value).unwrap();
            assert!(KNOWN.contains(key), "{key}");
        }
        let expected = ProducerConfig {
            metadata_broker_list: vec![
                BrokerAddress { host: "a".to_owned(), port: 1 },
                BrokerAddress { host: "::1".to_owned(), port: 2 },
            ],
            request_required_acks: -1,
            request_timeout: Duration::from_millis(1500),
            message_send_max_retries: 0,
            retry_backoff: Duration::ZERO,
            topic_metadata_refresh_interval: None,
            client_id: "old".to_owned(),
        };
        assert_eq!(config, expected);
        assert_eq!(config.metadata_broker_list[1].to_string(), "[::1]:2");
        config.set("topic.metadata.refresh.interval.ms", "0").unwrap();
        assert_eq!(config.topic_metadata_refresh_interval, Some(Duration::ZERO));
    }

    #[test]
    fn invalid_settings_are_rejected() {
        for (key, value) in [
            ("metadata.broker.list", "a"),
            ("metadata.broker.list", ":1"),
            ("metadata.broker.list", ","),
            ("request.required.acks", "2"),
            ("request.timeout.ms", "0"),
            ("retry.backoff.ms", "-1"),
            ("topic.metadata.refresh.interval.ms", "10 min"),
            ("bootstrap.servers", "a:1"),
        ] {
            assert!(ProducerConfig::default().set(key, value).is_err(), "{key}={value}");
        }
    }
}
