//! All settings that the clients know by name. Error messages and docs/configuration.md are derived
//! from this catalog.
//!
//! Most entries come from the `settings!` tables of the clients, so a new setting needs only its
//! row there. `catalog.tsv` adds the settings that the driver handles (TLS, SASL and config
//! providers), and those of Java's clients that are ignored or refused. `librdkafka.tsv` has advice
//! for the names that only librdkafka uses.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use milena_settings::form::list_items;
use milena_settings::{Settings, printable_name, printable_value};

use crate::admin::AdminConfig;
use crate::config::{
    ClientConfig, ClientScope, ConfigError, ProducerConfig, parse_address, parse_address_map,
};
use crate::consumer::ConsumerConfig;
use crate::consumer::group::GroupConfig;
use crate::consumer::share::ShareConfig;

type Entries = BTreeMap<&'static str, CatalogEntry>;

/// Adds configurations to the catalog. Their `set` is defined here, because its errors refer to the
/// settings of all other clients.
macro_rules! configurations {
    ($($config:ty => $scope:ident,)*) => {
        $(impl $config {
            /// Sets a setting by its Kafka name.
            ///
            /// # Errors
            /// This client does not have the setting, or the value is invalid.
            pub fn set(&mut self, key: &str, value: &str) -> Result<(), ConfigError> {
                check_setting(key, value, self.set_value(key, value))
            }
        })*

        fn add_configurations(entries: &mut Entries) {
            $(add_rows::<$config>(ClientScope::$scope, entries);)*
        }
    };
}

configurations! {
    ClientConfig => All,
    ProducerConfig => Producer,
    ConsumerConfig => Consumer,
    GroupConfig => Group,
    ShareConfig => Share,
    AdminConfig => Admin,
}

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
#[derive(Clone, Debug)]
pub struct CatalogEntry {
    /// The name.
    pub name: &'static str,
    /// The clients that accept it.
    pub clients: Vec<ClientScope>,
    /// The default here. Empty if there is none.
    pub default: String,
    /// What the clients do with it.
    pub support: Support,
    /// The meaning, or the reason with the remedy. Empty if the setting is a row of a
    /// configuration, which has its own text.
    pub note: &'static str,
}

impl CatalogEntry {
    /// Returns all settings, sorted by name.
    pub fn all() -> impl Iterator<Item = Self> {
        let mut entries = Entries::new();
        add_configurations(&mut entries);

        for [name, default, support, note] in rows(include_str!("catalog.tsv")) {
            let support = match support {
                "works" => Support::Works,
                "accepted" => Support::Accepted,
                _ => Support::Refused,
            };
            let clients = vec![ClientScope::All];
            entries
                .insert(name, Self { name, clients, default: default.to_owned(), support, note });
        }

        entries.into_values()
    }

    /// Returns the setting with this name.
    pub fn find(name: &str) -> Option<Self> {
        Self::all().find(|entry| entry.name == name)
    }
}

fn add_rows<C: Settings>(scope: ClientScope, entries: &mut Entries) {
    let defaults = C::defaults();
    for row in C::ROWS {
        let entry = entries.entry(row.name).or_insert_with(|| CatalogEntry {
            name: row.name,
            clients: Vec::new(),
            default: defaults.value(row.name).map(|value| value.text).unwrap_or_default(),
            support: Support::Works,
            note: "",
        });
        entry.clients.push(scope);
    }
}

/// Whether this is a setting of TLS or SASL. The driver handles those.
pub fn is_security_setting(name: &str) -> bool {
    matches!(name.split_once('.'), Some(("security" | "ssl" | "sasl", _)))
        && CatalogEntry::find(name).is_some()
}

/// Returns the settings of librdkafka that Kafka's clients do not have: the name, Kafka's name if
/// there is one, and advice.
fn librdkafka_settings() -> impl Iterator<Item = [&'static str; 3]> {
    rows(include_str!("librdkafka.tsv"))
}

/// Splits a table with a header. Missing columns are empty.
fn rows<const N: usize>(table: &'static str) -> impl Iterator<Item = [&'static str; N]> {
    table.lines().skip(1).map(|line| {
        let mut columns = line.split('\t');
        std::array::from_fn(|_| columns.next().unwrap_or_default())
    })
}

/// Returns the result of `set`. `outcome` is the result from the client's table of settings: `None`
/// if it has no row with this name.
fn check_setting(
    name: &str,
    value: &str,
    outcome: Option<Result<(), String>>,
) -> Result<(), ConfigError> {
    let mut value = value.trim();
    let mut expected = match outcome {
        Some(Ok(())) => return Ok(()),
        Some(Err(expected)) => expected,
        None => {
            let entry = CatalogEntry::find(name).ok_or_else(|| unknown(name))?;
            return check_without_row(entry, value);
        }
    };

    let key = name.to_owned();
    if name == "partitioner.class" {
        let advice =
            "The client cannot load Java classes. Remove the setting to use Kafka's default.";
        return Err(ConfigError::Unsupported {
            key,
            value: printable_value(value).to_owned(),
            advice,
        });
    }

    // If one entry of a list is invalid, the error shows that entry instead of the whole list.
    let invalid_index = match name {
        "bootstrap.servers" => list_items(value).position(|entry| parse_address(entry).is_none()),
        "milena.address.map" => parse_address_map(value).err(),
        _ => None,
    };
    if let Some(index) = invalid_index
        && let Some(entry) = list_items(value).nth(index)
    {
        if entry != value {
            expected += &format!(", in entry {} of the list", index + 1);
        }
        value = entry;
    }

    Err(ConfigError::Invalid { key, value: printable_value(value).to_owned(), expected })
}

/// Checks a setting for which this kind of client has no field.
fn check_without_row(entry: CatalogEntry, value: &str) -> Result<(), ConfigError> {
    let key = entry.name.to_owned();
    let is_accepted = match entry.support {
        // In Java, all consumers have these settings, so accept them with their default values.
        Support::Works
            if entry.clients == [ClientScope::Share]
                && value.eq_ignore_ascii_case(&entry.default) =>
        {
            true
        }
        Support::Works => return Err(ConfigError::OfOtherClients { key, clients: entry.clients }),
        Support::Accepted => !key.ends_with("serializer") || is_bytes_serializer(value),
        Support::Refused => value.eq_ignore_ascii_case(&entry.default),
    };

    if is_accepted || value.is_empty() {
        return Ok(());
    }

    Err(ConfigError::Unsupported {
        key,
        value: printable_value(value).to_owned(),
        advice: entry.note,
    })
}

fn unknown(name: &str) -> ConfigError {
    let key = name.to_owned();
    match librdkafka_settings().find(|[theirs, ..]| *theirs == name) {
        Some([_, "", advice]) => ConfigError::OnlyLibrdkafka { key, advice },
        Some([_, name, advice]) => ConfigError::Renamed { key, name, advice },
        None => match most_similar_name(name) {
            // A name that differs from a setting in a few characters is no secret.
            Some(similar) => ConfigError::Unknown { key, suggestion: Some(similar) },
            None => ConfigError::Unknown { key: printable_name(name).to_owned(), suggestion: None },
        },
    }
}

/// Returns the setting that `name` is probably a misspelling of.
fn most_similar_name(name: &str) -> Option<&'static str> {
    const MAX_DISTANCE: usize = 3;
    let length = name.chars().count();

    // The distance is at least the difference of the lengths, so most names need no comparison.
    let candidates =
        CatalogEntry::all().filter(|entry| entry.name.len().abs_diff(length) <= MAX_DISTANCE);

    let (distance, nearest) =
        candidates.map(|entry| (distance(name, entry.name), entry.name)).min()?;
    if distance <= MAX_DISTANCE { Some(nearest) } else { None }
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

    // `row[j]` is the distance between the part of `a` read so far and the first `j` characters of
    // `b`.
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
