//! [`SettingValues`]: the settings of TLS and SASL that were set by name.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::Duration;

use milena_security::{Secret, SecurityError};
use milena_settings::printable_value;

use super::SecurityResult;

/// The settings as text. They are parsed only when a client is built, because the meaning of one
/// can depend on others. An empty value counts as not set.
#[derive(Clone, Debug, Default)]
pub(super) struct SettingValues(pub(super) BTreeMap<String, Secret>);

impl SettingValues {
    pub(super) fn text(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(|value| value.expose().trim()).filter(|value| !value.is_empty())
    }

    pub(super) fn parse<T>(
        &self,
        key: &str,
        parse: impl FnOnce(&str) -> SecurityResult<T>,
    ) -> SecurityResult<Option<T>> {
        let Some(value) = self.text(key) else { return Ok(None) };
        match parse(value) {
            Ok(parsed) => Ok(Some(parsed)),
            Err(error) => Err(error.context(format_args!("`{key}={}`", printable_value(value)))),
        }
    }

    pub(super) fn number<T: FromStr + PartialOrd + Display>(
        &self,
        key: &str,
        default: T,
        range: RangeInclusive<T>,
    ) -> SecurityResult<T> {
        let expected = || {
            SecurityError::new(format!(
                "expected a number from {} to {}",
                range.start(),
                range.end()
            ))
        };
        let number = self.parse(key, |value| {
            value.parse().ok().filter(|number| range.contains(number)).ok_or_else(expected)
        })?;
        Ok(number.unwrap_or(default))
    }

    pub(super) fn millis(&self, key: &str, default: u64) -> SecurityResult<Duration> {
        self.number(key, default, 1..=u64::from(u32::MAX)).map(Duration::from_millis)
    }

    pub(super) fn seconds(&self, key: &str, default: u64, max: u64) -> SecurityResult<Duration> {
        self.number(key, default, 0..=max).map(Duration::from_secs)
    }

    /// The default is `false`.
    #[cfg(feature = "oidc")]
    pub(super) fn boolean(&self, key: &str) -> SecurityResult<bool> {
        let parse = |value: &str| {
            value
                .to_ascii_lowercase()
                .parse()
                .map_err(|_| SecurityError::new("expected `true` or `false`"))
        };
        Ok(self.parse(key, parse)?.unwrap_or(false))
    }

    /// Returns the name of a Java class without its package. It must be one whose behaviour this
    /// client has.
    pub(super) fn class(
        &self,
        key: &str,
        known: &[&'static str],
    ) -> SecurityResult<Option<&'static str>> {
        self.parse(key, |class| {
            let simple_name = class.rsplit('.').next();
            if let Some(name) = known.iter().copied().find(|name| simple_name == Some(name)) {
                return Ok(name);
            }

            let built_in = if known.is_empty() {
                String::new()
            } else {
                format!(", or use one of {}", known.join(", "))
            };
            Err(SecurityError::new(format!(
                "this client cannot load Java classes: remove the setting{built_in}"
            )))
        })
    }
}
