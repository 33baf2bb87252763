//! All names of settings that the clients know. Error messages and docs/configuration.md come from these two tables.

use milena_protocol::HostPort;
use milena_settings::form::list_items;

use super::error::ConfigError;

/// What the clients do with a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Support {
    /// The setting has its usual effect.
    Works,
    /// The setting is accepted, but has no effect in Milena.
    Accepted,
    /// A value other than the default is an error.
    Refused,
}

/// A setting of Kafka's Java clients 4.4, or of this client only.
#[derive(Clone, Copy, Debug)]
pub struct CatalogEntry {
    /// The name.
    pub name: &'static str,
    /// `all`, or a list of `producer`, `consumer`, `group`, `share` and `admin`.
    pub clients: &'static str,
    /// The default here. Empty if there is none.
    pub default: &'static str,
    /// What the clients do with it.
    pub support: Support,
    /// The meaning, or the reason with the remedy. Empty if the setting is a row of a configuration, which has its own text.
    pub note: &'static str,
}

impl CatalogEntry {
    /// Returns all settings, sorted by name.
    pub fn all() -> impl Iterator<Item = Self> {
        rows(include_str!("catalog.tsv")).map(|[name, clients, default, support, note]| {
            let support = match support {
                "works" => Support::Works,
                "accepted" => Support::Accepted,
                _ => Support::Refused,
            };
            Self { name, clients, default, support, note }
        })
    }

    /// Returns the setting with this name.
    pub fn find(name: &str) -> Option<Self> {
        Self::all().find(|entry| entry.name == name)
    }

    /// Names the clients that have the setting, for an error message.
    pub(super) fn describe_clients(&self) -> String {
        let describe = |client| match client {
            "producer" => "producers",
            "consumer" => "consumers",
            "group" => "consumers in a group",
            "share" => "share consumers",
            "admin" => "admin clients",
            _ => "all clients",
        };
        self.clients.split(',').map(describe).collect::<Vec<_>>().join(" and ")
    }
}

/// Whether this is a setting of TLS or SASL. The driver handles those.
pub fn is_security_setting(name: &str) -> bool {
    matches!(name.split_once('.'), Some(("security" | "ssl" | "sasl", _)))
        && CatalogEntry::find(name).is_some()
}

/// Returns the settings of librdkafka that Kafka's clients do not have: the name, Kafka's name if there is one, and advice.
pub(super) fn librdkafka_settings() -> impl Iterator<Item = [&'static str; 3]> {
    rows(include_str!("librdkafka.tsv"))
}

/// Splits a table with a header. Missing columns are empty.
fn rows<const N: usize>(table: &'static str) -> impl Iterator<Item = [&'static str; N]> {
    table.lines().skip(1).map(|line| {
        let mut columns = line.split('\t');
        std::array::from_fn(|_| columns.next().unwrap_or_default())
    })
}

/// Returns the result of `set`. `outcome` is the result from the client's table of settings: `None` if it has no row with this name.
pub(crate) fn check_setting(
    name: &str,
    value: &str,
    outcome: Option<Result<(), String>>,
) -> Result<(), ConfigError> {
    let mut value = value.trim();
    let expected = match outcome {
        Some(Ok(())) => return Ok(()),
        Some(Err(expected)) => expected,
        None => return check_without_row(CatalogEntry::find(name).ok_or_else(|| unknown(name))?, value),
    };
    let key = name.to_owned();
    if name == "partitioner.class" {
        let advice = "The client cannot load Java classes. Remove the setting to use Kafka's default.";
        return Err(ConfigError::Unsupported { key, value: value.to_owned(), advice });
    }
    if name == "bootstrap.servers" {
        value = list_items(value).find(|entry| HostPort::parse(entry).is_none()).unwrap_or(value);
    }
    Err(ConfigError::Invalid { key, value: value.to_owned(), expected })
}

/// Checks a setting for which this kind of client has no field.
fn check_without_row(entry: CatalogEntry, value: &str) -> Result<(), ConfigError> {
    let key = entry.name.to_owned();
    let is_accepted = match entry.support {
        // In Java, all consumers have these settings, so accept them with their default values.
        Support::Works if entry.clients == "share" && value.eq_ignore_ascii_case(entry.default) => true,
        Support::Works => return Err(ConfigError::OfOtherClients { key, clients: entry.describe_clients() }),
        Support::Accepted => !key.ends_with("serializer") || is_bytes_serializer(value),
        Support::Refused => value.eq_ignore_ascii_case(entry.default),
    };
    if is_accepted || value.is_empty() {
        return Ok(());
    }
    Err(ConfigError::Unsupported { key, value: value.to_owned(), advice: entry.note })
}

fn unknown(name: &str) -> ConfigError {
    let key = name.to_owned();
    match librdkafka_settings().find(|[theirs, ..]| *theirs == name) {
        Some([_, "", advice]) => ConfigError::OnlyLibrdkafka { key, advice },
        Some([_, name, advice]) => ConfigError::Renamed { key, name, advice },
        // Hide a name that looks like a secret. In a properties file without `\` at the line ends, the lines of a private key are read as
        // names.
        None if name.len() > 32 && !name.contains(['.', '_', '-']) => {
            ConfigError::Unknown { key: "[hidden]".to_owned(), suggestion: None }
        }
        None => {
            let nearest = CatalogEntry::all().map(|entry| (distance(name, entry.name), entry.name)).min();
            let suggestion = nearest.filter(|(distance, _)| *distance <= 3).map(|(_, name)| name);
            ConfigError::Unknown { key, suggestion }
        }
    }
}

/// Whether this Java class passes bytes or text on unchanged.
fn is_bytes_serializer(class: &str) -> bool {
    let kind = class.strip_prefix("org.apache.kafka.common.serialization.").unwrap_or_default();
    let kind = kind.strip_suffix("Serializer").or_else(|| kind.strip_suffix("Deserializer"));
    kind.is_some_and(|kind| ["ByteArray", "ByteBuffer", "Bytes", "String"].contains(&kind))
}

/// The Levenshtein distance between two strings.
fn distance(a: &str, b: &str) -> usize {
    let b: Vec<char> = b.chars().collect();
    let mut row: Vec<usize> = (0..=b.len()).collect();
    for (i, x) in a.chars().enumerate() {
        let mut diagonal = i;
        row[0] = i + 1;
        for (j, y) in b.iter().enumerate() {
            let substituted = diagonal + usize::from(x != *y);
            diagonal = row[j + 1];
            row[j + 1] = substituted.min(row[j] + 1).min(diagonal + 1);
        }
    }
    row[b.len()]
}
