//! Random appends, truncations and retention with power cuts at any operation, compared with a
//! model.

use std::path::Path;
use std::sync::Arc;

use milena_storage::fs::{CrashPlan, FaultyFileSystem, MemoryFileSystem, SharedFileSystem};
use milena_storage::{FsyncPolicy, Log, LogConfig, LogOptions, Result};
use proptest::prelude::*;

use crate::support::*;

#[derive(Debug, Clone, Copy)]
enum Action {
    Append {
        records: usize,
    },
    /// Cut this many records off the end.
    Truncate {
        records: i64,
    },
    /// Apply `retention.bytes`.
    Retain,
}

fn actions() -> impl Strategy<Value = Vec<Action>> {
    let action = prop_oneof![
        8 => (1usize..5).prop_map(|records| Action::Append { records }),
        1 => (1i64..12).prop_map(|records| Action::Truncate { records }),
        1 => Just(Action::Retain),
    ];
    prop::collection::vec(action, 1..60)
}

/// The expected log: the value of each offset from `start`.
#[derive(Debug, Default)]
struct Model {
    start: i64,
    values: Vec<String>,
    /// The records of an append that a power cut interrupted.
    in_flight: Vec<String>,
    /// The lowest possible log end of a truncation that a power cut interrupted.
    lowest_end: Option<i64>,
    next_name: usize,
}

impl Model {
    fn end(&self) -> i64 {
        self.start + self.values.len() as i64
    }

    fn set_end(&mut self, end: i64) {
        self.values.truncate(usize::try_from(end - self.start).unwrap_or(0));
    }

    fn apply(&mut self, log: &mut Log, action: Action) -> Result<()> {
        self.in_flight = Vec::new();
        self.lowest_end = None;
        match action {
            Action::Append { records } => {
                self.next_name += 1;
                let batch = Batch::numbered(&format!("batch-{}", self.next_name), records);
                self.in_flight.clone_from(&batch.values);
                append(log, &batch)?;
                self.values.append(&mut self.in_flight);
            }
            Action::Truncate { records } => {
                let to = (self.end() - records).max(self.start);
                // Truncation removes the whole batch that contains the offset. The largest batch
                // has four records.
                self.lowest_end = Some((to - 4).max(self.start));
                log.truncate_to(to, NOW)?;
                self.lowest_end = None;
                self.set_end(log.log_end_offset());
            }
            Action::Retain => {
                log.delete_old_segments(NOW, i64::MAX)?;
                let gone = usize::try_from(log.log_start_offset() - self.start).unwrap();
                self.values.drain(..gone);
                self.start += gone as i64;
            }
        }
        Ok(())
    }

    /// Compares the log with the model. Continues with the records that were found.
    fn check(&mut self, log: &Log) {
        let found = read_all(log, 333);
        let start = log.log_start_offset();
        let end = log.log_end_offset();
        let acknowledged = self.lowest_end.unwrap_or(self.end());
        assert!(end >= acknowledged, "ends at {end}, {acknowledged} was acknowledged");
        assert!(end <= self.end() + self.in_flight.len() as i64, "{end} is more than was written");
        let all: Vec<_> = self.values.iter().chain(&self.in_flight).cloned().collect();
        for (offset, value) in &found {
            // The removal of a segment may be lost in the power cut.
            if let Ok(at) = usize::try_from(offset - self.start) {
                assert_eq!(value, &all[at], "at offset {offset}");
            }
        }
        let offsets: Vec<_> = found.iter().map(|(offset, _)| *offset).collect();
        assert_eq!(offsets, (start..end).collect::<Vec<_>>(), "the log has a gap");
        self.start = start;
        self.values = found.into_iter().map(|(_, value)| value).collect();
    }
}

fn open_log(fs: &SharedFileSystem, config: &LogConfig, recovery_point: i64) -> Result<Log> {
    let options = LogOptions {
        fsync: FsyncPolicy::EveryBatch,
        config: config.clone(),
        recovery_point,
        ..LogOptions::default()
    };
    Log::open(fs.clone(), Path::new("data"), topic_partition(), options, NOW)
}

/// The power cut keeps nothing that was not synced, so it also shows a missing sync of the
/// directory.
#[test]
fn log_31_first_record_of_a_new_segment_survives() {
    let faulty = FaultyFileSystem::new(MemoryFileSystem::shared());
    let fs: SharedFileSystem = Arc::new(faulty.clone());
    fs.create_dir_all(Path::new("data")).unwrap();
    fs.sync_dir(Path::new("")).unwrap();
    let config = small_segments(100);
    let mut log = open_log(&fs, &config, 0).unwrap();
    for _ in 0..3 {
        append(&mut log, &Batch::of(&["v"])).unwrap();
    }
    assert_eq!(log.segment_base_offsets(), [0, 1, 2]);
    faulty.restart(CrashPlan::DropUnsynced).unwrap();
    assert_eq!(read_all(&open_log(&fs, &config, 0).unwrap(), 333).len(), 3);
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 200,
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn log_31_random_power_cuts_lose_no_acknowledged_records(
        rounds in prop::collection::vec((actions(), 0u64..400, any::<u64>(), any::<bool>()), 1..5),
        segment_bytes in 200i32..900,
    ) {
        let faulty = FaultyFileSystem::new(MemoryFileSystem::shared());
        let fs: SharedFileSystem = Arc::new(faulty.clone());
        fs.create_dir_all(Path::new("data")).unwrap();
        fs.sync_dir(Path::new("")).unwrap();
        let mut config = small_segments(segment_bytes);
config.retention_bytes = 1500;
        let mut model = Model::default();
        // The recovery point of some earlier checkpoint.
        let mut recovery_point = 0;
        for (actions, cut_after, seed, checkpoint) in rounds {
            faulty.cut_power_after(cut_after);
            model.in_flight = Vec::new();
            model.lowest_end = None;
            if let Ok(mut log) = open_log(&fs, &config, recovery_point) {
                for action in actions {
                    if model.apply(&mut log, action).is_err() {
                        break;
                    }
                }
                if checkpoint || log.recovery_point() < recovery_point {
                    recovery_point = log.recovery_point();
                }
            }
            faulty.restart(CrashPlan::Torn(seed)).unwrap();
            model.check(&open_log(&fs, &config, recovery_point).unwrap());
        }
    }
}

#[test]
fn file_is_lost_with_a_new_directory_that_was_renamed() {
    use milena_storage::fs::{FileSystem, OpenMode};

    let fs = FaultyFileSystem::new(MemoryFileSystem::shared());
    let dir = Path::new("new");
    fs.create_dir_all(dir).unwrap();
    fs.open(&dir.join("file"), OpenMode::Create).unwrap();
    fs.sync_dir(dir).unwrap();
    fs.rename(dir, Path::new("renamed")).unwrap();
    fs.restart(CrashPlan::DropUnsynced).unwrap();
    assert!(!fs.exists(dir) && !fs.exists(Path::new("renamed")));
}
