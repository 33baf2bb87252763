//! [`ClientContext`]: the callbacks that all clients have, and their types. They are re-exported
//! under the same paths as in rdkafka.

use std::error::Error;

#[cfg(not(feature = "tracing"))]
use log as logger;
#[cfg(feature = "tracing")]
use tracing as logger;

use crate::error::KafkaError;
use crate::statistics::Statistics;

/// The callbacks that all clients have.
pub trait ClientContext: Send + Sync {
    /// Whether the client gets its tokens from
    /// [`generate_oauth_token`](Self::generate_oauth_token).
    const ENABLE_REFRESH_OAUTH_TOKEN: bool = false;

    /// Receives a line of the client's log. By default, logs it with the target `librdkafka`.
    fn log(&self, level: RDKafkaLogLevel, facility: &str, text: &str) {
        match level {
            RDKafkaLogLevel::Debug => logger::debug!(target: "librdkafka", "{facility}: {text}"),
            RDKafkaLogLevel::Info | RDKafkaLogLevel::Notice => {
                logger::info!(target: "librdkafka", "{facility}: {text}");
            }
            RDKafkaLogLevel::Warning => logger::warn!(target: "librdkafka", "{facility}: {text}"),
            _ => logger::error!(target: "librdkafka", "{facility}: {text}"),
        }
    }

    /// Receives the statistics every statistics.interval.ms. By default, logs them.
    fn stats(&self, statistics: Statistics) {
        logger::info!(target: "rdkafka::client", "{statistics:?}");
    }

    /// Receives the statistics as JSON. By default, passes them to [`stats`](Self::stats).
    fn stats_raw(&self, json: &[u8]) {
        if let Ok(statistics) = serde_json::from_slice(json) {
            self.stats(statistics);
        }
    }

    /// Receives an error that belongs to no call. By default, logs it.
    fn error(&self, error: KafkaError, reason: &str) {
        logger::error!(target: "rdkafka::client", "{error}: {reason}");
    }

    /// Returns a new token. It gets the value of sasl.oauthbearer.config, and may block.
    fn generate_oauth_token(&self, _config: Option<&str>) -> Result<OAuthToken, Box<dyn Error>> {
        Err("the context does not implement `generate_oauth_token`".into())
    }
}

/// A context that only logs.
#[derive(Clone, Debug, Default)]
pub struct DefaultClientContext;

impl ClientContext for DefaultClientContext {}

/// A context that ignores the results of records.
#[derive(Clone)]
pub struct DefaultProducerContext;

impl ClientContext for DefaultProducerContext {}

/// The levels of syslog.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs, reason = "RFC 5424 defines them")]
pub enum RDKafkaLogLevel {
    Emerg,
    Alert,
    Critical,
    Error,
    Warning,
    Notice,
    Info,
    Debug,
}

/// A token for OAUTHBEARER.
pub struct OAuthToken {
    /// The token.
    pub token: String,
    /// The user. Brokers take it from the token instead.
    pub principal_name: String,
    /// When the token expires, in milliseconds since the Unix epoch.
    pub lifetime_ms: i64,
}
