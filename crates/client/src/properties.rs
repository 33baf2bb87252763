//! Reads settings from Java properties files, as Kafka's tools do.

mod config_providers;

use std::fs;
use std::path::Path;

use milena_core::admin::AdminConfig;
use milena_core::config::{ConfigError, ProducerConfig, is_security_setting};
use milena_core::consumer::ConsumerConfig;
use milena_core::consumer::group::GroupConfig;
use milena_core::consumer::share::ShareConfig;
pub use milena_security::ClientProperties;

pub use self::config_providers::ConfigProviders;
use crate::error::{Error, ErrorKind, Fault, Result};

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

/// Returns the kinds of clients that have a setting. A builder refuses the settings of other kinds, so use this to split a shared file.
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
            _ if key.starts_with(config_providers::PREFIX) || is_security_setting(key) => clients.push(kind),
            Err(
                error @ (ConfigError::Unknown { .. }
                | ConfigError::Renamed { .. }
                | ConfigError::OnlyLibrdkafka { .. }),
            ) => {
                return Err(error.into());
            }
            Err(ConfigError::OfOtherClients { .. } | ConfigError::Conflict(_)) => {}
            _ => clients.push(kind),
        }
    }
    Ok(clients)
}

/// Passes all settings to a builder. The providers come first, because any other value can refer to them.
pub(crate) fn set_all<B, K: AsRef<str>, V: AsRef<str>>(
    builder: B,
    properties: impl IntoIterator<Item = (K, V)>,
    set: impl Fn(B, &str, &str) -> B,
) -> B {
    let mut properties: Vec<_> = properties.into_iter().collect();
    properties.sort_by_key(|(key, _)| !key.as_ref().starts_with(config_providers::PREFIX));
    properties.iter().fold(builder, |builder, (key, value)| set(builder, key.as_ref(), value.as_ref()))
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
/// The file cannot be read.
pub fn read(path: impl AsRef<Path>) -> Result<Vec<(String, String)>> {
    let path = path.as_ref();
    let bytes = fs::read(path).map_err(|error| {
        let text = format!("cannot read settings from {}: {error}", path.display());
        Error::new(ErrorKind::Config, Fault::Caller, text)
    })?;
    // Java reads such files as ISO 8859-1, but most files are UTF-8 today.
    let text = String::from_utf8(bytes)
        .unwrap_or_else(|error| error.into_bytes().iter().map(|&b| char::from(b)).collect());
    // Editors on Windows write a byte order mark, which would become a part of the first name.
    Ok(parse(text.trim_start_matches('\u{feff}')))
}

/// Parses text in the format of Java's `Properties`: `key=value` lines, `#` and `!` for comments, `\` for escapes, and at the end
/// of a line to continue it.
///
/// ```
/// let settings = milena::properties::parse("# for tests\nlinger.ms = 5\nbootstrap.servers=a:9092,\\\n    b:9092\n");
/// let expected = [("linger.ms", "5"), ("bootstrap.servers", "a:9092,b:9092")];
/// assert_eq!(settings, expected.map(|(key, value)| (key.to_owned(), value.to_owned())));
/// ```
pub fn parse(text: &str) -> Vec<(String, String)> {
    logical_lines(text).iter().map(|line| split(line)).collect()
}

/// Returns the lines with a property. Joins continued lines, but does not replace escapes.
fn logical_lines(text: &str) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    let mut goes_on = false;
    for line in text.lines() {
        let line = line.trim_start_matches(is_blank);
        let is_comment = line.is_empty() || line.starts_with(['#', '!']);
        if !goes_on && is_comment {
            continue;
        }
        let backslashes = line.len() - line.trim_end_matches('\\').len();
        let ends_in_next = backslashes % 2 == 1;
        let part = if ends_in_next { &line[..line.len() - 1] } else { line };
        match lines.last_mut().filter(|_| goes_on) {
            Some(last) => last.push_str(part),
            None => lines.push(part.to_owned()),
        }
        goes_on = ends_in_next;
    }
    lines
}

fn is_blank(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\u{c}')
}

/// The key ends at the first `=`, `:` or blank that is not escaped.
fn split(line: &str) -> (String, String) {
    let mut is_escaped = false;
    let end = line.find(|c| {
        let ends = !is_escaped && (matches!(c, '=' | ':') || is_blank(c));
        is_escaped = c == '\\' && !is_escaped;
        ends
    });
    let (key, rest) = line.split_at(end.unwrap_or(line.len()));
    let rest = rest.trim_start_matches(is_blank);
    let value = rest.strip_prefix(['=', ':']).unwrap_or(rest).trim_start_matches(is_blank);
    (unescape(key), unescape(value))
}

fn unescape(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        if c != '\\' {
            out.push(c);
            continue;
        }
        match chars.next() {
            Some('t') => out.push('\t'),
            Some('n') => out.push('\n'),
            Some('r') => out.push('\r'),
            Some('f') => out.push('\u{c}'),
            Some('u') => {
                let digits = chars.as_str().get(..4).unwrap_or_default();
                let code = u32::from_str_radix(digits, 16).ok().and_then(char::from_u32);
                out.push(code.unwrap_or(char::REPLACEMENT_CHARACTER));
                chars = chars.as_str().get(digits.len()..).unwrap_or_default().chars();
            }
            Some(other) => out.push(other),
            None => {}
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected values are those of `java.util.Properties.load`.
    #[test]
    fn properties_are_parsed_like_in_java() {
        for (text, expected) in [
            ("a=b", vec![("a", "b")]),
            ("a : b c ", vec![("a", "b c ")]),
            ("a b=c", vec![("a", "b=c")]),
            ("  # no\n\n! no\na", vec![("a", "")]),
            (r"a\=b=c\\", vec![("a=b", r"c\")]),
            (r"a=\u0041\tb\q", vec![("a", "A\tbq")]),
            ("a=b,\\\n   #c\r\nd=e", vec![("a", "b,#c"), ("d", "e")]),
            ("a=b\\\\\nc=d", vec![("a", "b\\"), ("c", "d")]),
            ("=v", vec![("", "v")]),
        ] {
            let expected: Vec<_> = expected.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
            assert_eq!(parse(text), expected, "{text:?}");
        }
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
