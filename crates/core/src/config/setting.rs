//! Defines a configuration from a table of settings, and sets its fields by their Kafka names.

use std::any::TypeId;

use super::{ConfigError, foreign_names, value::invalid};

/// A setting of a configuration.
#[derive(Debug)]
pub(crate) struct Setting<C: 'static> {
    /// The Kafka name.
    pub(crate) name: &'static str,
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

/// The names of all settings of a client.
pub(crate) fn names_of<C: Settings>() -> Vec<&'static str> {
    let mut names = Vec::new();
    if TypeId::of::<C::Shared>() != TypeId::of::<C>() {
        names = names_of::<C::Shared>();
    }
    let own = C::ROWS.iter().map(|setting| setting.name).filter(|name| !names.contains(name));
    let own: Vec<_> = own.collect();
    names.extend(own);
    names
}

pub(crate) fn set<C: Settings>(config: &mut C, name: &str, value: &str) -> Result<(), ConfigError> {
    set_known(config, name, value).unwrap_or_else(|| {
        if is_serializer(name) {
            return check_serializer(name, value);
        }
        if let Some(kafkas) = foreign_names::of_librdkafka(name) {
            return Err(ConfigError::Renamed { key: name.to_owned(), name: kafkas });
        }
        if foreign_names::is_in_kafka(name) {
            return Err(ConfigError::Unsupported { key: name.to_owned() });
        }
        if foreign_names::is_only_in_librdkafka(name) {
            return Err(ConfigError::OnlyLibrdkafka { key: name.to_owned() });
        }
        // In a properties file without `\` at the line ends, the lines of a private key are read as names.
        if name.len() > 32 && !name.contains(['.', '_', '-']) {
            return Err(ConfigError::Unknown { key: "[hidden]".to_owned(), suggestion: None });
        }
        let near = names_of::<C>()
            .into_iter()
            .chain(foreign_names::of_security())
            .map(|known| (distance(name, known), known));
        let nearest = near.min().filter(|(distance, _)| *distance <= 3);
        Err(ConfigError::Unknown { key: name.to_owned(), suggestion: nearest.map(|(_, known)| known) })
    })
}

/// Sets the field of this name, the client's own before a shared one; none if there is no such setting.
fn set_known<C: Settings>(config: &mut C, name: &str, value: &str) -> Option<Result<(), ConfigError>> {
    if let Some(setting) = C::ROWS.iter().find(|setting| setting.name == name) {
        return Some((setting.set)(config, value));
    }
    config.shared().and_then(|shared| set_known(shared, name, value))
}

fn is_serializer(name: &str) -> bool {
    ["key.serializer", "value.serializer", "key.deserializer", "value.deserializer"].contains(&name)
}

/// Java's clients need serializer classes for keys and values. Here keys and values are bytes or text.
fn check_serializer(name: &str, class: &str) -> Result<(), ConfigError> {
    let kind = class.trim().strip_prefix("org.apache.kafka.common.serialization.").unwrap_or_default();
    let kind = kind.strip_suffix("Serializer").or_else(|| kind.strip_suffix("Deserializer"));
    if kind.is_some_and(|kind| ["ByteArray", "ByteBuffer", "Bytes", "String"].contains(&kind)) {
        return Ok(());
    }
    Err(invalid(
        name,
        class,
        "Kafka's class for byte arrays or strings: other types are serialized by the program",
    ))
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
        $($(#[$field_doc:meta])* $name:literal $field:ident: $type:ty = $default:expr, $parse:expr;)*
    ) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq)]
        pub struct $config {
            $($(#[$shared_doc])* pub $shared: $shared_type,)?
            $(
                #[doc = concat!("`", $name, "`; by default `", stringify!($default), "`.")]
                ///
                $(#[$field_doc])*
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
