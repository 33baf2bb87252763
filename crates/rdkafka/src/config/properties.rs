//! librdkafka's properties. The last column of `properties.tsv` says how each one is used:
//!
//! | use | meaning |
//! |---|---|
//! | `alias NAME` | another name of that property |
//! | `client NAME`, `producer NAME`, `consumer NAME` | the value of that setting of Milena |
//! | `classic NAME`, `tls NAME`, `oidc NAME` | the same, if the client uses this protocol |
//! | `own` | this crate reads it |
//! | `ignored` | it tunes a part of librdkafka that Milena does not have |
//! | `refused REASON` | only the default is accepted |

use std::collections::{BTreeMap, HashMap};
use std::sync::LazyLock;
use std::time::Duration;

use milena_core::config::{printable_name, printable_value};

use crate::enums::RDKafkaConfRes::{RD_KAFKA_CONF_INVALID, RD_KAFKA_CONF_UNKNOWN};
use crate::error::{KafkaError, KafkaResult};
use crate::util::UNLIMITED;

static PROPERTIES: LazyLock<BTreeMap<&str, Property>> = LazyLock::new(|| {
    let rows = include_str!("properties.tsv").lines().skip(1).map(|line| {
        // A space separates the use from its argument, which may itself contain spaces.
        let mut cells = line.splitn(5, ['\t', ' ']);
        let [name, values, default, usage, target] =
            std::array::from_fn(|_| cells.next().unwrap_or(""));
        (name, Property { name, values, default, usage, target })
    });
    rows.collect()
});

struct Property {
    name: &'static str,
    /// A range, a list of words, or empty for any text.
    values: &'static str,
    default: &'static str,
    usage: &'static str,
    target: &'static str,
}

impl Property {
    /// Finds a property by its name or an alias, with or without the prefix `topic.`.
    fn find(name: &str) -> Option<&'static Self> {
        let found =
            PROPERTIES.get(name).or_else(|| PROPERTIES.get(name.strip_prefix("topic.")?))?;
        if found.usage == "alias" { PROPERTIES.get(found.target) } else { Some(found) }
    }

    /// Returns the value in its usual spelling, or why it is not accepted.
    fn check(&self, value: &str) -> Result<String, String> {
        let value = if self.values.is_empty() { value.to_owned() } else { self.normalize(value)? };
        if self.usage == "refused" && value != self.default {
            return Err(format!("cannot be set: {}", self.target));
        }
        Ok(value)
    }

    fn normalize(&self, value: &str) -> Result<String, String> {
        let value = value.trim().to_ascii_lowercase();
        let allowed = self.values;

        if let Some((min, max)) = allowed.split_once("..") {
            let number: f64 = value.parse().map_err(|_| "must be a number")?;
            if !(min.parse().ok()..=max.parse().ok()).contains(&Some(number)) {
                return Err(format!(
                    "value {} is outside allowed range {allowed}\n",
                    printable_value(&value)
                ));
            }
            // linger.ms may be a fraction of a millisecond.
            let number = if self.name == "linger.ms" { number } else { number.trunc() };
            return Ok(number.to_string());
        }

        let find =
            |word: &str| allowed.split(',').find(|known| known.eq_ignore_ascii_case(word.trim()));
        // Only `debug` takes a list of words.
        if self.name == "debug" && value.split_terminator(',').all(|word| find(word).is_some()) {
            return Ok(value);
        }

        match (allowed, value.as_str()) {
            ("true,false", "t" | "1") => Ok("true".to_owned()),
            ("true,false", "f" | "0") => Ok("false".to_owned()),
            _ => find(&value).map(str::to_owned).ok_or_else(|| format!("must be one of {allowed}")),
        }
    }
}

/// Checked properties, with their defaults.
pub struct NativeClientConfig {
    values: BTreeMap<&'static str, String>,
}

impl NativeClientConfig {
    pub(super) fn new(given: &HashMap<String, String>) -> KafkaResult<Self> {
        let mut values = BTreeMap::new();
        // Sorted, so that the result is always the same if a property and its alias are both set.
        for (key, value) in BTreeMap::from_iter(given) {
            let name = if Property::find(key).is_some() { key } else { printable_name(key) };
            let error = |result, reason| {
                let value = printable_value(value).to_owned();
                KafkaError::ClientConfig(result, reason, name.to_owned(), value)
            };

            let property = Property::find(key).ok_or_else(|| {
                error(RD_KAFKA_CONF_UNKNOWN, format!("No such configuration property: \"{name}\""))
            })?;
            let value = property.check(value).map_err(|reason| {
                error(RD_KAFKA_CONF_INVALID, format!("Configuration property \"{key}\" {reason}"))
            })?;
            values.insert(property.name, value);
        }

        Ok(Self { values })
    }

    /// Returns the value of a property, or its default.
    pub fn get(&self, key: &str) -> KafkaResult<String> {
        let Some(property) = Property::find(key) else {
            return Err(KafkaError::ClientConfig(
                RD_KAFKA_CONF_UNKNOWN,
                "Unknown configuration name".into(),
                key.into(),
                String::new(),
            ));
        };
        Ok(self.text(property.name).to_owned())
    }

    /// Returns a value that the program has set, unless it is empty.
    pub(crate) fn given(&self, name: &str) -> Option<&str> {
        debug_assert!(PROPERTIES.contains_key(name), "{name}");
        self.values.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    pub(crate) fn text(&self, name: &str) -> &str {
        self.given(name).unwrap_or_else(|| PROPERTIES[name].default)
    }

    pub(crate) fn flag(&self, name: &str) -> bool {
        self.text(name) == "true"
    }

    /// Returns 0 for a negative number.
    pub(crate) fn number(&self, name: &str) -> usize {
        self.text(name).parse().unwrap_or(0)
    }

    pub(crate) fn millis(&self, name: &str) -> Duration {
        Duration::from_secs_f64(self.text(name).parse().unwrap_or(0.0_f64).max(0.0) / 1e3)
    }

    /// Reads a duration for which 0 and −1 mean no limit.
    pub(crate) fn millis_or_unlimited(&self, name: &str) -> Duration {
        let time = self.millis(name);
        if time.is_zero() { UNLIMITED } else { time }
    }

    /// Returns Milena's names and the values of the properties with this use.
    pub(super) fn settings(
        &self,
        usage: &'static str,
    ) -> impl Iterator<Item = (&'static str, &str)> {
        let used = PROPERTIES.values().filter(move |property| property.usage == usage);
        used.map(|property| (property.target, self.text(property.name)))
            .filter(|(_, value)| !value.is_empty())
    }

    /// Returns the properties that are set, but have no effect.
    pub(crate) fn ignored(&self) -> impl Iterator<Item = &'static str> {
        self.values.keys().copied().filter(|name| PROPERTIES[name].usage == "ignored")
    }
}
