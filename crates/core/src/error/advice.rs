//! [`Advice`]: the part of an error that only a Rust programmer can follow.

use crate::config::{ClientScope, ConfigError};

/// A way out of an error that depends on how the client is used.
///
/// The text of an error must make sense to every user, so it names only Kafka's terms and settings.
/// Advice that names a method or a type is this value instead. An [`Error`](super::Error) prints it
/// after its text, and the `milena` command words it with its own options.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Advice {
    /// Use a consumer in a group.
    JoinGroup,
    /// Use a share consumer.
    JoinShareGroup,
    /// Use a transactional producer.
    UseTransactions,
    /// Choose the position in a partition.
    Seek,
    /// Keep the records of a share group from losing their locks.
    KeepLocks,
    /// Encode keys and values without Java's serializers.
    Serialize,
    /// Decode keys and values without Java's deserializers.
    Deserialize,
    /// Turn on the client's log.
    EnableLog,
    /// Find out whether a consumer is at the end of a partition.
    DetectEnd,
    /// Log in with a token that no identity provider has issued.
    UseOwnToken,
    /// A sentence about a part of the API that has no counterpart outside of Rust.
    Api(&'static str),
}

impl Advice {
    /// Returns the advice as a sentence for a Rust programmer.
    pub(crate) fn for_programmer(self) -> &'static str {
        match self {
            Self::JoinGroup => {
                "Set it on a consumer with `.group(id)`, or use `GroupConsumer::from_properties`."
            }
            Self::JoinShareGroup => "Set it on a consumer with `.share_group(id)`.",
            Self::UseTransactions => {
                "Use `transactional`, or `TransactionalProducer::from_properties`."
            }
            Self::Seek => "Or seek to the offset at which to continue.",
            Self::KeepLocks => "Or use `keep_locked`.",
            Self::Serialize => "For other types, use `Producer::typed`.",
            Self::Deserialize => "Parse other types in the program.",
            Self::EnableLog => {
                "The client logs with `tracing`: use a filter such as `milena=debug`."
            }
            Self::DetectEnd => {
                "Compare `control().position(partition)` with the end from `offsets_for`."
            }
            Self::UseOwnToken => "Use `Token::unsecured_for_tests`.",
            Self::Api(sentence) => sentence,
        }
    }

    pub(super) fn of_config_error(error: &ConfigError) -> Option<Self> {
        match error {
            ConfigError::OfOtherClients { clients, .. } => match clients.first()? {
                ClientScope::Group => Some(Self::JoinGroup),
                ClientScope::Share => Some(Self::JoinShareGroup),
                _ => None,
            },
            ConfigError::StoredByBrokers { .. } => {
                Some(Self::Api("Or use `Admin::incremental_alter_configs`."))
            }
            ConfigError::Renamed { key, .. }
            | ConfigError::OnlyLibrdkafka { key, .. }
            | ConfigError::Unsupported { key, .. } => Self::instead_of_setting(key),
            ConfigError::Unknown { .. }
            | ConfigError::Invalid { .. }
            | ConfigError::Conflict(_) => None,
        }
    }

    /// Returns what replaces a setting of Java's clients or of librdkafka. It follows the note in
    /// `catalog.tsv` or `librdkafka.tsv`.
    pub(crate) fn instead_of_setting(name: &str) -> Option<Self> {
        Some(match name {
            "key.serializer" | "value.serializer" => Self::Serialize,
            "key.deserializer" | "value.deserializer" => Self::Deserialize,
            "debug" | "log_level" | "log.connection.close" => Self::EnableLog,
            "enable.partition.eof" => Self::DetectEnd,
            "enable.sasl.oauthbearer.unsecure.jwt" => Self::UseOwnToken,
            "partitioner.class" => Self::Api("Or use `ProducerBuilder::partitioner`."),
            "interceptor.classes" => Self::Api(
                "Use `ProducerBuilder::interceptor`, or in a consumer call your code after `poll`.",
            ),
            "internal.throw.on.fetch.stable.offset.unsupported" => {
                Self::Api("Use `TransactSession` for exactly-once processing.")
            }
            "metric.reporters" | "statistics.interval.ms" => {
                Self::Api("Use `metrics()` of the client, or the feature `metrics`.")
            }
            "ssl.certificate.location" | "ssl.key.location" => {
                Self::Api("Or use `Tls::identity_files`.")
            }
            "ssl.crl.location" | "ssl.curves.list" | "ssl.sigalgs.list" => {
                Self::Api("For the same effect, pass your own configuration to `Tls::rustls`.")
            }
            _ => return None,
        })
    }
}
