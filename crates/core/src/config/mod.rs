//! The settings of the clients, with Kafka's names.
//!
//! Each setting is a row of [`ClientConfig`], [`ProducerConfig`] or another configuration, with its name, field, default and valid values.
//! `catalog.tsv` lists them all, with the settings of Java's clients that are accepted without effect or refused. Other names are errors.
//!
//! | file | content |
//! |---|---|
//! | `setting.rs` | the macro that makes a config of its rows, and sets its fields by name |
//! | `catalog.rs` | reads `catalog.tsv`, and `librdkafka.tsv` with the names of librdkafka |
//! | `catalog_tests.rs` | compares the catalog with the rows, and generates docs/configuration.md |
//! | `value.rs` | parses and checks values |
//! | `client_config.rs` | settings that every client has |
//! | `producer_config.rs` | settings of the producer |

mod catalog;
#[cfg(test)]
mod catalog_tests;
mod client_config;
mod producer_config;
pub(crate) mod setting;
pub(crate) mod value;

pub use catalog::{CatalogEntry, Support, is_security_setting};
pub use client_config::ClientConfig;
pub use producer_config::{Acks, KeyPartitioner, ProducerConfig};
pub use value::parse_bootstrap;

/// A setting is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// The setting does not exist.
    #[error("unknown setting `{key}`{}", did_you_mean(.suggestion))]
    Unknown {
        /// The name in the configuration.
        key: String,
        /// The most similar setting.
        suggestion: Option<&'static str>,
    },
    /// The name is librdkafka's. Kafka has another one.
    #[error("`{key}` is librdkafka's name of `{name}`{}{advice}", separator_before(.advice))]
    Renamed {
        /// The name in the configuration.
        key: String,
        /// Kafka's name.
        name: &'static str,
        /// What else differs. Often empty.
        advice: &'static str,
    },
    /// librdkafka has this setting, and Kafka's clients do not.
    #[error("`{key}` is a setting of librdkafka only. {advice}")]
    OnlyLibrdkafka {
        /// The key as given.
        key: String,
        /// What to do instead.
        advice: &'static str,
    },
    /// Kafka's clients support this value, but this client does not.
    #[error("`{key}={value}` is not supported. {advice}")]
    Unsupported {
        /// The name in the configuration.
        key: String,
        /// The value.
        value: String,
        /// The reason, and what to do instead.
        advice: &'static str,
    },
    /// The setting belongs to another kind of client.
    #[error("`{key}` is a setting of {clients}")]
    OfOtherClients {
        /// The key as given.
        key: String,
        /// Which clients have it.
        clients: String,
    },
    /// The value is not valid for this setting.
    #[error("`{key}={value}`: expected {expected}")]
    Invalid {
        /// The name of the setting.
        key: String,
        /// The value.
        value: String,
        /// The valid values.
        expected: String,
    },
    /// Some settings cannot be combined.
    #[error("{0}")]
    Conflict(String),
}

fn separator_before(sentence: &str) -> &'static str {
    if sentence.is_empty() { "" } else { ". " }
}

fn did_you_mean(suggestion: &Option<&'static str>) -> String {
    suggestion.map(|name| format!("; did you mean `{name}`?")).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use milena_protocol::records::Compression;

    use super::*;

    #[test]
    fn unknown_setting_error_suggests_a_similar_one() {
        let error = ProducerConfig::default().set("linger.mss", "5").expect_err("unknown");
        assert_eq!(error.to_string(), "unknown setting `linger.mss`; did you mean `linger.ms`?");
    }

    #[test]
    fn invalid_value_error_has_the_valid_values() {
        let error = ProducerConfig::default().set("acks", "2").expect_err("invalid");
        assert_eq!(error.to_string(), "`acks=2`: expected `all`, `1` or `0`");
    }

    #[test]
    fn spaces_around_numbers_are_ignored_like_in_kafka() {
        let mut config = ProducerConfig::default();
        for (key, value) in [
            ("linger.ms", " 7 "),
            ("batch.size", "9\t"),
            ("enable.idempotence", " False"),
            ("compression.gzip.level", "3 "),
        ] {
            config.set(key, value).expect("valid");
        }
        let ProducerConfig { linger, batch_size, idempotence, compression_gzip_level, .. } = config;
        assert_eq!((linger, batch_size, idempotence), (Duration::from_millis(7), 9, false));
        assert_eq!(compression_gzip_level, Some(3));
    }

    #[test]
    fn each_codec_has_its_own_level() {
        let mut config = ProducerConfig::default();
        for (key, value) in [("compression.gzip.level", "9"), ("compression.zstd.level", "-3")] {
            config.set(key, value).expect("valid");
        }
        let level = |compression| ProducerConfig { compression, ..config.clone() }.compression_level();
        let codecs = [Compression::Gzip, Compression::Zstd, Compression::Lz4, Compression::Snappy];
        assert_eq!(codecs.map(level), [Some(9), Some(-3), None, None]);
        let error = config.set("compression.zstd.level", "23").expect_err("out of range");
        assert_eq!(
            error.to_string(),
            "`compression.zstd.level=23`: expected a whole number from -131072 to 22"
        );
        for (key, value) in [("compression.gzip.level", "0"), ("compression.lz4.level", "18")] {
            assert!(config.set(key, value).is_err(), "{key}={value}");
        }
        config.set("compression.gzip.level", "-1").expect("Kafka's default");
        assert_eq!(config.compression_gzip_level, None);
    }

    #[test]
    fn bootstrap_servers_are_parsed() {
        let parsed = parse_bootstrap("a:1, [::1]:9092,PLAINTEXT://b:3,").expect("valid");
        assert_eq!(parsed, [("a".to_owned(), 1), ("::1".to_owned(), 9092), ("b".to_owned(), 3)]);
        for bad in ["a", "a:", ":1", "a:0", "::1:9092", "a:70000"] {
            assert!(parse_bootstrap(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn conflicting_settings_are_rejected() {
        let mut config = ProducerConfig::default();
        config.set("bootstrap.servers", "localhost:9092").expect("valid");
        assert_eq!(config.validate(), Ok(()));
        for (key, value) in [("acks", "1"), ("max.in.flight.requests.per.connection", "6"), ("retries", "0")]
        {
            let mut config = config.clone();
            config.set(key, value).expect("valid alone");
            assert!(matches!(config.validate(), Err(ConfigError::Conflict(_))), "{key}");
        }
    }
}
