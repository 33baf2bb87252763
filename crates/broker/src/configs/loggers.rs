//! The log levels that clients change (KIP-412). As in Kafka, they last until the process ends. All
//! its brokers share them.

use parking_lot::Mutex;
use tracing::level_filters::LevelFilter;

use super::dynamic_settings::SettingValues;

const ROOT: &str = "root";
/// The targets of `tracing`, with dots because Kafka's tools accept no colons.
const LOGGERS: [&str; 11] = [
    ROOT,
    "milena_broker",
    "milena_broker.authorizer",
    "milena_broker.control_plane",
    "milena_broker.coordinator",
    "milena_broker.kafka_apis",
    "milena_broker.network",
    "milena_broker.node",
    "milena_broker.replica_manager",
    "milena_security",
    "milena_storage",
];
const LEVELS: [&str; 7] = ["OFF", "FATAL", "ERROR", "WARN", "INFO", "DEBUG", "TRACE"];

type ApplyLevels = Box<dyn Fn(&str) + Send>;

pub(crate) struct LogLevels {
    /// The levels that clients have set, by logger.
    pub(crate) changed: SettingValues,
    initial: Option<LevelFilter>,
    apply: Option<ApplyLevels>,
}

pub(crate) static LOG_LEVELS: Mutex<LogLevels> =
    Mutex::new(LogLevels { changed: SettingValues::new(), initial: None, apply: None });

/// Lets clients change the log levels of this process, as with
/// `kafka-configs --entity-type broker-loggers`.
///
/// After each change, `apply` gets all changed levels as directives for the `EnvFilter` of
/// `tracing-subscriber`, such as `milena_broker::network=debug,warn`. Without this call, brokers
/// only store the levels: the application owns the subscriber.
pub fn on_log_levels(apply: impl Fn(&str) + Send + 'static) {
    let mut levels = LOG_LEVELS.lock();
    levels.initial = Some(LevelFilter::current());
    levels.apply = Some(Box::new(apply));
}

impl LogLevels {
    /// Returns each logger with its own level, or that of its parent.
    pub(crate) fn describe(&self) -> [(&'static str, String); LOGGERS.len()] {
        let initial =
            || self.initial.unwrap_or_else(LevelFilter::current).to_string().to_uppercase();
        LOGGERS.map(|logger| {
            let parent = logger.split('.').next().unwrap_or(ROOT);
            let level = [logger, parent, ROOT].iter().find_map(|name| self.changed.get(*name));
            (logger, level.cloned().unwrap_or_else(initial))
        })
    }

    pub(crate) fn validate(levels: &SettingValues) -> Result<(), String> {
        for (logger, level) in levels {
            if !LOGGERS.contains(&logger.as_str()) {
                return Err(format!(
                    "Logger {logger:.200} does not exist: use one of {}.",
                    LOGGERS.join(", ")
                ));
            }
            if !LEVELS.contains(&level.as_str()) {
                return Err(format!(
                    "Unknown log level {level:.200}: use one of {}.",
                    LEVELS.join(", ")
                ));
            }
        }
        Ok(())
    }

    pub(crate) fn replace(&mut self, changed: SettingValues) {
        let directives = changed.iter().map(|(logger, level)| {
            // `tracing` has no level above ERROR.
            let level = level.replace("FATAL", "OFF").to_lowercase();
            if logger == ROOT { level } else { format!("{}={level}", logger.replace('.', "::")) }
        });

        if let Some(apply) = &self.apply {
            apply(&directives.collect::<Vec<_>>().join(","));
        }
        self.changed = changed;
    }
}
