//! The settings that decide which data a broker keeps. The data directory stores them, so that a
//! start that omits these settings does not delete data that an earlier start was told to keep.
//! Kafka needs no such file, because each start reads the same `server.properties`.

use std::collections::BTreeMap;
use std::io;

use milena_storage::fs::{read_file, write_file_atomically};

use super::data_dir::DataDir;
use crate::BrokerError;
use crate::configs::BrokerConfig;
use crate::tasks::{DiskReserve, is_disk_full};

const FILE: &str = "retention.json";
/// The size limit for the file. A broker's entry has less than 1 KiB.
const FILE_MAX: usize = 1 << 20;

const RETENTION: &str = "log.retention.ms";
/// Replaces the defaults while the settings of earlier starts are unknown.
const KEEP_ALL: [(&str, &str); 3] = [
    ("log.cleaner.backoff.ms", "9223372036854775807"),
    (RETENTION, "-1"),
    ("offsets.retention.minutes", "2147483647"),
];

/// The remembered settings of one broker. If [`RETENTION`] is missing although there is data, the
/// file was lost, or moved away because it was damaged. The missing settings are then unknown.
type RememberedValues = BTreeMap<String, String>;

/// Completes `configs` with the remembered settings, and saves the result. `has_data` is false in
/// the first start. Blocking.
pub(crate) fn apply_remembered_settings(
    data_dir: &DataDir,
    reserve: &DiskReserve,
    has_data: bool,
    configs: &mut [BrokerConfig],
) -> Result<(), BrokerError> {
    let fs = &**data_dir.file_system();
    let path = data_dir.path().join(FILE);

    let corrupt = |cause: String| BrokerError::CorruptState {
        path: path.clone(),
        reason: format!("{cause}; correct the file, or move it away and set the retention again"),
    };
    let before: BTreeMap<i32, RememberedValues> = match read_file(fs, &path, FILE_MAX) {
        Ok(content) => {
            serde_json::from_slice(&content).map_err(|error| corrupt(error.to_string()))?
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => BTreeMap::new(),
        Err(error) => return Err(BrokerError::io(path)(error)),
    };

    let mut after = BTreeMap::new();
    for config in configs {
        // A broker that is new in the cluster gets the settings of the first one.
        let values = before.get(&config.node_id).or_else(|| before.values().next());
        let mut values = values.cloned().unwrap_or_default();
        merge(config, &mut values, has_data).map_err(|error| corrupt(error.to_string()))?;
        after.insert(config.node_id, values);
    }

    if after.values().any(|values| !values.contains_key(RETENTION)) {
        tracing::warn!(
            "{0} has no record of its retention settings, so the broker does not compact, keeps \
             all offsets, and deletes records only by the settings of their topic. To fix this, \
             start it once with its settings and {RETENTION}, for example `milena broker --data \
             {0} -X log.retention.hours=168`",
            data_dir.path().display()
        );
    }

    if after == before || after.values().all(BTreeMap::is_empty) {
        return Ok(());
    }

    let content = serde_json::to_vec_pretty(&after).map_err(|error| corrupt(error.to_string()))?;
    reserve
        .write(|| write_file_atomically(fs, &path, &content), is_disk_full)
        .map_err(BrokerError::io(&path))
}

/// Returns the settings with the option `remembered`. They include check intervals, because a long
/// interval effectively disables its task, and segment limits, because retention deletes whole
/// segments.
fn remembered_names() -> impl Iterator<Item = &'static str> {
    BrokerConfig::all_rows().into_iter().filter(|row| row.is_remembered).map(|row| row.broker_name)
}

/// Copies the settings that the caller has chosen to `values`, and the other `values` to `config`.
fn merge(
    config: &mut BrokerConfig,
    values: &mut RememberedValues,
    has_data: bool,
) -> Result<(), BrokerError> {
    let defaults = BrokerConfig::new("");
    for name in remembered_names() {
        let current = config.get(name);
        let is_chosen_by_caller =
            config.explicit_settings.contains(name) || current != defaults.get(name);
        if is_chosen_by_caller {
            values.extend(current.map(|value| (name.to_owned(), nearest_valid(name, value))));
        } else if let Some(value) = values.get(name)
            && Some(value) != current.as_ref()
        {
            tracing::info!(node_id = config.node_id, "using {name}={value} of the data directory");
            config.set(name, value)?;
        }
    }

    // The settings of earlier starts are unknown, so delete nothing. `KEEP_ALL` is not saved, so
    // the warning is repeated until the user sets the retention.
    if has_data && !values.contains_key(RETENTION) {
        let mut unknown = KEEP_ALL.iter().filter(|(name, _)| !values.contains_key(*name));
        return unknown.try_for_each(|(name, value)| config.set(name, value));
    }

    // The defaults are saved too, because a later version of Milena may have different defaults.
    for name in remembered_names() {
        values.entry(name.to_owned()).or_insert_with(|| defaults.get(name).unwrap_or_default());
    }
    Ok(())
}

/// Returns the closest value that the setting accepts, so that the next start can read it back. A
/// program can put a value into a field of [`BrokerConfig`] that the setting rejects, such as
/// `Duration::ZERO` or `Duration::MAX`.
fn nearest_valid(name: &str, value: String) -> String {
    match value.parse::<i128>() {
        Ok(number) if BrokerConfig::new("").set(name, &value).is_err() => {
            let max = if name.ends_with(".ms") { i64::MAX } else { i32::MAX.into() };
            number.clamp(1, max.into()).to_string()
        }
        _ => value,
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;
    use std::time::Duration;

    use milena_storage::fs::{MemoryFileSystem, SharedFileSystem};

    use super::*;

    /// Returns the configuration with which a broker runs on a directory that has data.
    fn start(
        fs: &SharedFileSystem,
        change: impl Fn(&mut BrokerConfig),
    ) -> Result<BrokerConfig, BrokerError> {
        let dir = DataDir::lock(fs, Path::new("remembered"))?;
        let mut configs = [BrokerConfig::new(dir.path())];
        change(&mut configs[0]);
        apply_remembered_settings(
            &dir,
            &DiskReserve::new(Arc::clone(fs), dir.path()),
            true,
            &mut configs,
        )?;
        Ok(configs[0].clone())
    }

    #[test]
    fn command_01_fields_are_remembered_like_named_settings() {
        let fs = MemoryFileSystem::shared();
        let first = start(&fs, |config| {
            config.log.retention_ms = -1;
            config.groups.offsets_retention = Duration::MAX;
        });
        let first = first.unwrap();
        let next = start(&fs, |config| config.node_id = 2).unwrap();
        assert_eq!(next.log, first.log);
        assert!(next.groups.offsets_retention > Duration::from_hours(24 * 365_000));
    }

    #[test]
    fn command_01_damaged_file_stops_the_start() {
        let fs = MemoryFileSystem::shared();
        start(&fs, |_| {}).unwrap();
        for content in ["", r#"{"1":{"log.retention.ms":"x"}}"#] {
            write_file_atomically(&*fs, &Path::new("remembered").join(FILE), content.as_bytes())
                .unwrap();
            assert!(
                matches!(start(&fs, |_| {}), Err(BrokerError::CorruptState { .. })),
                "{content}"
            );
        }
    }

    #[test]
    fn each_remembered_setting_accepts_its_default() {
        let mut config = BrokerConfig::new("");
        for name in remembered_names() {
            config.set(name, &config.get(name).unwrap()).unwrap();
            assert!(config.explicit_settings.contains(name), "{name}");
        }
    }
}
