//! `/config` and `/mode`: the settings of the registry, and those of single subjects.

use serde_json::{Map, Value, json};

use super::{Call, Outcome, check_subject};
use crate::server::compatibility::Level;
use crate::server::error::{ApiError, ApiResult};
use crate::server::state::{Key, settings_record};

const LEVEL: &str = "compatibilityLevel";
const MODES: [&str; 4] = ["READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT"];
/// Settings that are refused. They would change the results of other requests, so ignoring them
/// would mislead a test.
const UNSUPPORTED: [&str; 7] = [
    "alias",
    "compatibilityGroup",
    "compatibilityPolicy",
    "defaultMetadata",
    "overrideMetadata",
    "defaultRuleSet",
    "overrideRuleSet",
];

fn config_key(subject: Option<String>) -> Key {
    Key::Config { subject }
}

fn mode_key(subject: Option<String>) -> Key {
    Key::Mode { subject }
}

impl<'a> Call<'a> {
    pub(super) fn config_value(self, subject: &str, name: &str) -> Option<&'a Value> {
        self.state.setting(config_key, Some(subject), name)
    }

    pub(super) fn level_of(self, subject: Option<&str>) -> &'a str {
        self.state.setting(config_key, subject, LEVEL).and_then(Value::as_str).unwrap_or("BACKWARD")
    }

    pub(super) fn mode_of(self, subject: Option<&str>) -> &'a str {
        let of = |subject| {
            self.state
                .setting(mode_key, subject, "mode")
                .and_then(Value::as_str)
                .unwrap_or(MODES[0])
        };
        if of(None) == "READONLY_OVERRIDE" { of(None) } else { of(subject) }
    }

    pub(super) fn check_writable(self, subject: Option<&str>) -> ApiResult<()> {
        if !self.mode_of(subject).starts_with("READONLY") {
            return Ok(());
        }

        let name = match subject {
            Some(subject) => format!("Subject {subject}"),
            None => "The registry".to_owned(),
        };
        Err(ApiError::not_permitted(format!("{name} is in read-only mode")))
    }

    pub(super) fn config(self, method: &str, subject: Option<&str>) -> ApiResult<Outcome> {
        let key = config_key(subject.map(str::to_owned));
        let own = self.state.settings.get(&key);
        let mut current =
            own.or(self.state.settings.get(&config_key(None))).cloned().unwrap_or_default();
        current.insert(LEVEL.to_owned(), self.level_of(subject).into());

        let unconfigured_subject = if own.is_none() { subject } else { None };
        match (method, unconfigured_subject) {
            ("GET", Some(subject)) if !self.flag("defaultToGlobal") => {
                let reason = format!(
                    "Subject '{subject}' does not have subject-level compatibility configured"
                );
                Err(ApiError::new(40408, reason))
            }
            ("GET", _) => Ok(Outcome::new(&current.into(), [])),
            ("DELETE", Some(subject)) => Err(ApiError::unknown_subject(subject)),
            ("DELETE", None) => {
                self.check_writable(subject)?;
                Ok(Outcome::new(&current.into(), [key.record(None)]))
            }
            ("PUT", _) => {
                subject.into_iter().try_for_each(check_subject)?;
                self.check_writable(subject)?;

                let changes = self.config_changes()?;
                let mut values = own.cloned().unwrap_or_default();
                for (name, value) in &changes {
                    let name = if name == "compatibility" { LEVEL } else { name };
                    values.insert(name.to_owned(), value.clone());
                }
                Ok(Outcome::new(&changes.into(), [settings_record(&key, subject, values)]))
            }
            _ => Err(ApiError::unknown_path()),
        }
    }

    fn config_changes(self) -> ApiResult<Map<String, Value>> {
        let mut changes: Map<String, Value> = self.body()?;
        if let Some(name) = UNSUPPORTED
            .iter()
            .find(|name| changes.get(**name).is_some_and(|value| !value.is_null()))
        {
            return Err(ApiError::new(
                422,
                format!("the embedded registry does not have the setting {name}: remove it"),
            ));
        }

        changes.retain(|name, value| {
            (name == "compatibility" && !value.is_null())
                || (name == "normalize" && value.is_boolean())
        });

        if let Some(level) = changes.get_mut("compatibility") {
            let name = level.as_str().unwrap_or_default().to_ascii_uppercase();
            let invalid = "Invalid compatibility level. Valid values are none, backward, forward, \
                full, backward_transitive, forward_transitive, and full_transitive";
            Level::parse(&name).ok_or_else(|| ApiError::new(42203, invalid))?;
            *level = name.into();
        }

        Ok(changes)
    }

    pub(super) fn mode(self, method: &str, subject: Option<&str>) -> ApiResult<Outcome> {
        let key = mode_key(subject.map(str::to_owned));
        let current = json!({ "mode": self.mode_of(subject) });

        let unconfigured_subject =
            if self.state.settings.contains_key(&key) { None } else { subject };
        match (method, unconfigured_subject) {
            ("GET", Some(subject)) if !self.flag("defaultToGlobal") => Err(ApiError::new(
                40409,
                format!("Subject '{subject}' does not have subject-level mode configured"),
            )),
            ("GET", _) => Ok(Outcome::new(&current, [])),
            ("DELETE", Some(subject)) => Err(ApiError::unknown_subject(subject)),
            ("DELETE", None) => Ok(Outcome::new(&current, [key.record(None)])),
            ("PUT", _) => {
                subject.into_iter().try_for_each(check_subject)?;
                let mode =
                    self.body::<Value>()?["mode"].as_str().unwrap_or_default().to_ascii_uppercase();
                if !MODES.contains(&mode.as_str()) {
                    return Err(ApiError::new(
                        42204,
                        format!("Invalid mode. Valid values are {}", MODES.join(", ")),
                    ));
                }

                let has_schemas = self
                    .state
                    .entries(false)
                    .any(|entry| subject.is_none_or(|name| name == entry.subject));
                let starts_import = mode == "IMPORT" && self.mode_of(subject) != mode;
                if starts_import && has_schemas && !self.flag("force") {
                    return Err(ApiError::not_permitted(
                        "Cannot import since found existing subjects: set force=true",
                    ));
                }

                let values = Map::from_iter([("mode".to_owned(), mode.into())]);
                Ok(Outcome::new(&values.clone().into(), [settings_record(&key, subject, values)]))
            }
            _ => Err(ApiError::unknown_path()),
        }
    }
}
