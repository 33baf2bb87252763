//! Reads settings from Java properties files, as Kafka's tools do.

mod config_providers;

use std::fmt::Display;
use std::fs;
use std::path::Path;

use milena_core::admin::AdminConfig;
use milena_core::catalog::is_security_setting;
use milena_core::config::{ConfigError, ProducerConfig};
use milena_core::consumer::ConsumerConfig;
use milena_core::consumer::group::GroupConfig;
use milena_core::consumer::share::ShareConfig;
pub use milena_security::ClientProperties;

pub use self::config_providers::ConfigProviders;
use crate::error::{Error, ErrorKind, Result};

/// A kind of client. Each kind has its own settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ClientKind {
    /// [`Producer`](crate::Producer).
    Producer,
    /// [`Consumer`](crate::Consumer).
    Consumer,
    /// [`GroupConsumer`](crate::GroupConsumer).
    GroupConsumer,
    /// [`Admin`](crate::Admin).
    Admin,
    /// [`ShareConsumer`](crate::ShareConsumer).
    ShareConsumer,
}

/// Returns the kinds of clients that have a setting. A builder refuses the settings of other kinds,
/// so use this to split a shared file.
///
/// ```
/// use milena::properties::{ClientKind, clients_of};
///
/// assert_eq!(clients_of("linger.ms")?, [ClientKind::Producer]);
/// # Ok::<_, milena::Error>(())
/// ```
///
/// # Errors
/// No client has the setting. The text suggests a similar one, if there is one.
pub fn clients_of(key: &str) -> Result<Vec<ClientKind>> {
    // Each kind of client is asked to take an empty value. If only that value is refused, the
    // client has the setting.
    let mut clients = Vec::new();
    for (kind, outcome) in [
        (ClientKind::Producer, ProducerConfig::default().set(key, "")),
        (ClientKind::Consumer, ConsumerConfig::default().set(key, "")),
        (ClientKind::GroupConsumer, GroupConfig::default().set(key, "")),
        (
            ClientKind::ShareConsumer,
            ShareConfig::check_name(key).and_then(|()| ShareConfig::default().set(key, "")),
        ),
        (ClientKind::Admin, AdminConfig::default().set(key, "")),
    ] {
        match outcome {
            _ if key.starts_with(config_providers::PREFIX) || is_security_setting(key) => {
                clients.push(kind);
            }
            Err(
                error @ (ConfigError::Unknown { .. }
                | ConfigError::Renamed { .. }
                | ConfigError::OnlyLibrdkafka { .. }),
            ) => {
                return Err(error.into());
            }
            Err(
                ConfigError::OfOtherClients { .. }
                | ConfigError::StoredByBrokers { .. }
                | ConfigError::Conflict(_),
            ) => {}
            _ => clients.push(kind),
        }
    }
    Ok(clients)
}

/// Passes all settings to a builder. The providers come first, because any other value can refer to
/// them.
pub(crate) fn set_all<B, K: AsRef<str>, V: AsRef<str>>(
    builder: B,
    properties: impl IntoIterator<Item = (K, V)>,
    set: impl Fn(B, &str, &str) -> B,
) -> B {
    let mut properties: Vec<_> = properties.into_iter().collect();
    // The sort is stable, so the other settings keep their order.
    properties.sort_by_key(|(key, _)| !key.as_ref().starts_with(config_providers::PREFIX));
    properties
        .iter()
        .fold(builder, |builder, (key, value)| set(builder, key.as_ref(), value.as_ref()))
}

/// Reads a file such as `producer.properties`: the names and values of settings, in order.
///
/// ```no_run
/// use milena::Producer;
/// use std::time::Duration;
///
/// let settings = milena::properties::read("producer.properties")?;
/// let producer = Producer::from_properties(settings).linger(Duration::from_millis(20)).build()?;
/// # Ok::<_, milena::Error>(())
/// ```
///
/// # Errors
/// The file cannot be read, or [`parse`] refuses its text.
pub fn read(path: impl AsRef<Path>) -> Result<Vec<(String, String)>> {
    let path = path.as_ref();
    let source = path.display().to_string();
    let bytes = fs::read(path).map_err(|error| unreadable(&source, &error))?;

    // Java reads such files as ISO 8859-1, but most files are UTF-8 today.
    let text = String::from_utf8(bytes)
        .unwrap_or_else(|error| error.into_bytes().iter().map(|&b| char::from(b)).collect());

    // Editors on Windows write a byte order mark, which would become a part of the first name.
    milena_settings::properties::parse(text.trim_start_matches('\u{feff}'))
        .map_err(|error| unreadable(&source, &error))
}

/// Parses text in the format of Java's `Properties`: `key=value` lines, `#` and `!` for comments,
/// `\` for escapes, and at the end of a line to continue it.
///
/// ```
/// let settings = milena::properties::parse("# for tests\nlinger.ms = 5\nbootstrap.servers=a:9092,\\\n    b:9092\n")?;
/// let expected = [("linger.ms", "5"), ("bootstrap.servers", "a:9092,b:9092")];
/// assert_eq!(settings, expected.map(|(key, value)| (key.to_owned(), value.to_owned())));
/// # Ok::<_, milena::Error>(())
/// ```
///
/// # Errors
/// A `\u` is not followed by four hexadecimal digits, as in `C:\users`. Java refuses that too. The
/// text names the line.
pub fn parse(text: &str) -> Result<Vec<(String, String)>> {
    milena_settings::properties::parse(text).map_err(|error| unreadable("the text", &error))
}

fn unreadable(source: &str, reason: &dyn Display) -> Error {
    Error::new(ErrorKind::Config, format!("cannot read settings from {source}: {reason}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_escape_error_names_the_line_and_the_way_out() {
        let error = parse("acks=1\nssl.keystore.location=C:\\users\\me").unwrap_err().to_string();
        assert!(
            error.contains("line 2") && error.contains(r"write `\\` for each backslash"),
            "{error}"
        );
    }

    #[test]
    fn byte_order_mark_is_not_part_of_the_first_name() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, "\u{feff}acks=1\r\n").unwrap();
        assert_eq!(read(&file).unwrap(), [("acks".to_owned(), "1".to_owned())]);
    }

    #[test]
    fn missing_file_is_named_in_the_error() {
        let error = read("no/such.properties").expect_err("there is none").to_string();
        assert!(error.starts_with("cannot read settings from no/such.properties: "), "{error}");
    }
}
