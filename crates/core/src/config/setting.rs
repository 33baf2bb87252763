//! Defines a configuration from a table of settings, and sets its fields by their Kafka names.

use super::ConfigError;
use super::catalog::{self, CatalogEntry, Support};

/// A setting of a configuration.
#[derive(Debug)]
pub(crate) struct Setting<C: 'static> {
    /// The Kafka name.
    pub(crate) name: &'static str,
    /// The doc comment of the row, for docs/configuration.md.
    #[cfg(test)]
    pub(crate) doc: &'static str,
    /// Sets the field, or returns an error if the value is invalid.
    pub(crate) set: fn(&mut C, &str) -> Result<(), ConfigError>,
}

/// The settings of a kind of client.
pub(crate) trait Settings: Sized + 'static {
    /// The settings that it shares with other clients. `Self` if there are none.
    type Shared: Settings;

    /// Its own settings.
    const ROWS: &'static [Setting<Self>];

    /// The shared settings. `None` if there are none.
    fn shared(&mut self) -> Option<&mut Self::Shared>;
}

pub(crate) fn set<C: Settings>(config: &mut C, name: &str, value: &str) -> Result<(), ConfigError> {
    // Kafka's `ConfigDef.parseType` trims all values too.
    let value = value.trim();
    set_known(config, name, value).unwrap_or_else(|| match CatalogEntry::find(name) {
        Some(entry) => check_without_row(entry, value),
        None => Err(unknown(name)),
    })
}

/// Checks a setting for which this kind of client has no field.
fn check_without_row(entry: CatalogEntry, value: &str) -> Result<(), ConfigError> {
    let key = entry.name.to_owned();
    let is_accepted = match entry.support {
        // In Java, all consumers have these settings.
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
    match catalog::librdkafka_settings().find(|[theirs, ..]| *theirs == name) {
        Some([_, "", advice]) => ConfigError::OnlyLibrdkafka { key, advice },
        Some([_, name, advice]) => ConfigError::Renamed { key, name, advice },
        // In a properties file without `\` at the line ends, the lines of a private key are read as names.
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

/// Sets the field of this name, the client's own before a shared one; none if there is no such setting.
fn set_known<C: Settings>(config: &mut C, name: &str, value: &str) -> Option<Result<(), ConfigError>> {
    if let Some(setting) = C::ROWS.iter().find(|setting| setting.name == name) {
        return Some((setting.set)(config, value));
    }
    config.shared().and_then(|shared| set_known(shared, name, value))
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

/// Defines a configuration. Each row has the form `"kafka.name" field: Type = default, parser;` and defines a field with its default, and
/// how `set` handles the name. The field with the shared settings comes first, in parentheses.
macro_rules! settings {
    (@shared) => { Self };
    (@shared $shared_type:ty) => { $shared_type };
    (
        $(#[$doc:meta])*
        $config:ident $(($(#[$shared_doc:meta])* $shared:ident: $shared_type:ty))?
        $($(#[doc = $field_doc:literal])* $name:literal $field:ident: $type:ty = $default:expr, $parse:expr;)*
    ) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq)]
        pub struct $config {
            $($(#[$shared_doc])* pub $shared: $shared_type,)?
            $(
                #[doc = concat!("`", $name, "`; by default `", stringify!($default), "`.")]
                ///
                $(#[doc = $field_doc])*
                pub $field: $type,
            )*
        }

        impl Default for $config {
            fn default() -> Self {
                Self { $($shared: Default::default(),)? $($field: $default,)* }
            }
        }

        impl $crate::config::setting::Settings for $config {
            type Shared = settings!(@shared $($shared_type)?);

            const ROWS: &'static [$crate::config::setting::Setting<Self>] = &[$(
                $crate::config::setting::Setting {
                    name: $name,
                    #[cfg(test)]
                    doc: concat!($($field_doc),*),
                    set: |config, value| {
                        config.$field = $parse($name, value)?;
                        Ok(())
                    },
                },
            )*];

            fn shared(&mut self) -> Option<&mut Self::Shared> {
                [None, $(Some(&mut self.$shared))?].into_iter().flatten().next()
            }
        }

        impl $config {
            /// Sets a setting by its Kafka name.
            ///
            /// # Errors
            /// [`ConfigError`](crate::config::ConfigError) has the name, the value and the valid values.
            pub fn set(&mut self, key: &str, value: &str) -> Result<(), $crate::config::ConfigError> {
                $crate::config::setting::set(self, key, value)
            }
        }
    };
}
pub(crate) use settings;
