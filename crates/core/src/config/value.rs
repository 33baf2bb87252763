//! Parses and checks the values of settings.

use std::time::Duration;

use milena_protocol::HostPort;
use milena_protocol::records::Compression;

use super::ConfigError;

/// Parses `host:port,host:port`. An IPv6 address needs brackets.
///
/// # Errors
/// [`ConfigError::Invalid`] with the invalid entry.
pub fn parse_bootstrap(list: &str) -> Result<Vec<(String, u16)>, ConfigError> {
    let entries = list.split(',').map(str::trim).filter(|entry| !entry.is_empty());
    entries
        .map(|entry| {
            let bad =
                || invalid("bootstrap.servers", entry, "host:port, such as `localhost:9092` or `[::1]:9092`");
            let HostPort { host, port } = HostPort::parse(entry).ok_or_else(bad)?;
            Ok((host.to_owned(), port))
        })
        .collect()
}

pub(crate) fn invalid(key: &str, value: &str, expected: impl Into<String>) -> ConfigError {
    ConfigError::Invalid { key: key.to_owned(), value: value.to_owned(), expected: expected.into() }
}

pub(crate) fn text(_: &str, value: &str) -> Result<String, ConfigError> {
    Ok(value.to_owned())
}

pub(crate) fn some_text(_: &str, value: &str) -> Result<Option<String>, ConfigError> {
    Ok(Some(value.to_owned()).filter(|value| !value.is_empty()))
}

pub(super) fn bootstrap(_: &str, value: &str) -> Result<Vec<(String, u16)>, ConfigError> {
    parse_bootstrap(value)
}

pub(crate) fn millis(key: &str, value: &str) -> Result<Duration, ConfigError> {
    let expected = "a whole number of milliseconds, 0 or more";
    value.parse().map(Duration::from_millis).map_err(|_| invalid(key, value, expected))
}

/// −1 means no limit.
pub(super) fn millis_or_never(key: &str, value: &str) -> Result<Duration, ConfigError> {
    if value == "-1" { Ok(Duration::MAX) } else { millis(key, value) }
}

pub(crate) fn boolean(key: &str, value: &str) -> Result<bool, ConfigError> {
    value.to_ascii_lowercase().parse().map_err(|_| invalid(key, value, "`true` or `false`"))
}

/// The largest value of `int` in Java.
pub(crate) const INT_MAX: usize = i32::MAX as usize;

pub(crate) fn between<const MIN: usize, const MAX: usize, T: TryFrom<usize>>(
    key: &str,
    value: &str,
) -> Result<T, ConfigError> {
    let parsed = value.parse::<usize>().ok().filter(|n| (MIN..=MAX).contains(n));
    let parsed = parsed.and_then(|n| T::try_from(n).ok());
    parsed.ok_or_else(|| invalid(key, value, format!("a whole number from {MIN} to {MAX}")))
}

pub(super) fn recovery_strategy(key: &str, value: &str) -> Result<bool, ConfigError> {
    match value.to_ascii_lowercase().as_str() {
        "rebootstrap" => Ok(true),
        "none" => Ok(false),
        _ => Err(invalid(key, value, "`rebootstrap` or `none`")),
    }
}

pub(super) fn security_protocol(key: &str, value: &str) -> Result<&'static str, ConfigError> {
    let names = ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"];
    let found = names.into_iter().find(|name| name.eq_ignore_ascii_case(value));
    found.ok_or_else(|| invalid(key, value, format!("one of {}", names.join(", "))))
}

pub(super) fn compression(key: &str, value: &str) -> Result<Compression, ConfigError> {
    value.parse().map_err(|_| invalid(key, value, "`none`, `gzip`, `snappy`, `lz4` or `zstd`"))
}

/// −1 means the default level of zlib.
pub(super) fn gzip_level(key: &str, value: &str) -> Result<Option<i32>, ConfigError> {
    if value == "-1" { Ok(None) } else { level(key, value, Compression::Gzip) }
}

pub(super) fn lz4_level(key: &str, value: &str) -> Result<Option<i32>, ConfigError> {
    level(key, value, Compression::Lz4)
}

pub(super) fn zstd_level(key: &str, value: &str) -> Result<Option<i32>, ConfigError> {
    level(key, value, Compression::Zstd)
}

fn level(key: &str, value: &str, codec: Compression) -> Result<Option<i32>, ConfigError> {
    let levels = codec.levels().unwrap_or(0..=0);
    let expected =
        || invalid(key, value, format!("a whole number from {} to {}", levels.start(), levels.end()));
    value.parse().ok().filter(|level| levels.contains(level)).map(Some).ok_or_else(expected)
}
