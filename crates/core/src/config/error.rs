//! [`ConfigError`]: why a client refuses a setting.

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
        /// The value, or `[hidden]` if it might be a secret.
        value: String,
        /// The reason, and what to do instead.
        advice: &'static str,
    },
    /// The setting belongs to another kind of client.
    #[error("`{key}` is a setting of {}", describe_clients(.clients))]
    OfOtherClients {
        /// The key as given.
        key: String,
        /// Which clients have it.
        clients: Vec<ClientScope>,
    },
    /// The setting belongs to a share group, not to its consumers.
    #[error(
        "`{key}` is not a setting of share consumers: the brokers store it for the group; use \
         `milena configs alter -g GROUP`"
    )]
    StoredByBrokers {
        /// The key as given.
        key: String,
    },
    /// The value is not valid for this setting.
    #[error("`{key}={value}`: expected {expected}")]
    Invalid {
        /// The name of the setting.
        key: String,
        /// The value, or `[hidden]` if it might be a secret.
        value: String,
        /// The valid values.
        expected: String,
    },
    /// Some settings cannot be combined.
    #[error("{0}")]
    Conflict(String),
}

/// The clients that share one table of settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientScope {
    /// Every client.
    All,
    /// Producers.
    Producer,
    /// Every kind of consumer.
    Consumer,
    /// Members of a consumer group.
    Group,
    /// Members of a share group.
    Share,
    /// Admin clients.
    Admin,
}

fn describe_clients(clients: &[ClientScope]) -> String {
    let names = clients.iter().map(|scope| match scope {
        ClientScope::All => "all clients",
        ClientScope::Producer => "producers",
        ClientScope::Consumer => "consumers",
        ClientScope::Group => "consumers in a group",
        ClientScope::Share => "share consumers",
        ClientScope::Admin => "admin clients",
    });
    Vec::from_iter(names).join(" and ")
}

fn separator_before(sentence: &str) -> &'static str {
    if sentence.is_empty() { "" } else { ". " }
}

fn did_you_mean(suggestion: &Option<&'static str>) -> String {
    suggestion.map(|name| format!("; did you mean `{name}`?")).unwrap_or_default()
}
