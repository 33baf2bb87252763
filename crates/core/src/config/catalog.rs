//! All names of settings that the clients know. Error messages and docs/configuration.md come from these two tables.

/// What the clients do with a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Support {
    /// It has its effect.
    Works,
    /// It has no meaning here.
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
    /// The meaning, or the reason with the way out. Empty if the setting is a row of a configuration, which has its own text.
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
            "group" => {
                "consumers in a group: set it after `.group(id)`, or use `GroupConsumer::from_properties`"
            }
            "share" => "share consumers: set it after `.share_group(id)`",
            "admin" => "admin clients",
            _ => "the builders of all clients",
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
