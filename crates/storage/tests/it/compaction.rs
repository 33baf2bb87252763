//! Compaction: which records it keeps, and the state after a crash.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use milena_protocol::Uuid;
use milena_protocol::records::{BatchBuilder, Compression, RecordBatches, Seal};
use milena_storage::checkpoint::MetaProperties;
use milena_storage::fs::{
    CrashPlan, FaultyFileSystem, MemoryFileSystem, OpenMode, SharedFileSystem,
};
use milena_storage::{
    AppendOrigin, FsyncPolicy, Log, LogConfig, LogManager, LogManagerOptions, LogOptions, Result,
};
use proptest::prelude::*;

use crate::support::*;

type KeyValue<'a> = (&'a str, Option<&'a str>);
/// Offset, key and value.
type Found = (i64, String, Option<String>);

fn batch_of(records: &[KeyValue<'_>], codec: Compression, timestamp: i64, seal: Seal) -> Bytes {
    let mut builder = BatchBuilder::new(Vec::new());
    for (key, value) in records {
        builder.append(timestamp, Some(key.as_bytes()), value.map(str::as_bytes), &[]);
    }
    builder.compress(codec, None, Vec::new()).unwrap().seal(seal).into()
}

fn put(log: &mut Log, records: &[KeyValue<'_>]) -> i64 {
    let batch = batch_of(records, Compression::None, NOW, Seal::default());
    log.append_as_leader(batch, 0, AppendOrigin::Client, NOW).unwrap().first_offset
}

fn open_compacted(fs: &SharedFileSystem, config: LogConfig) -> Log {
    open(fs, options(config))
}

/// The records that a consumer reads.
fn found(log: &Log) -> Vec<Found> {
    let reader = log.reader();
    let mut records = Vec::new();
    let mut offset = log.log_start_offset();
    while offset < log.log_end_offset() {
        let data = reader.read(offset, 300, i64::MAX, true).unwrap();
        assert!(data.next_offset > offset, "reading at {offset} makes no progress");
        for batch in RecordBatches::new(data.records) {
            let batch = batch.unwrap();
            batch.check_crc().unwrap();
            for record in batch.records(1 << 20).unwrap() {
                let record = record.unwrap();
                let text = |bytes: Bytes| String::from_utf8(bytes.to_vec()).unwrap();
                records.push((record.offset, text(record.key.unwrap()), record.value.map(text)));
            }
        }
        offset = data.next_offset;
    }
    records
}

/// The value of each key after reading all records.
fn replay(records: &[Found]) -> BTreeMap<&str, &str> {
    let mut map = BTreeMap::new();
    for (_, key, value) in records {
        match value {
            Some(value) => map.insert(key.as_str(), value.as_str()),
            None => map.remove(key.as_str()),
        };
    }
    map
}

fn files(fs: &SharedFileSystem) -> Vec<String> {
    fs.list(Path::new("data/orders-0")).unwrap().into_iter().map(|entry| entry.name).collect()
}

#[test]
fn log_36_compaction_keeps_the_last_record_of_each_key() {
    for codec in Compression::ALL {
        let fs = disk();
        let mut log = open_compacted(&fs, compacted());
        for n in 0..60 {
            let first = format!("k{}", n % 7);
            let second = format!("k{}", n % 3);
            let value = format!("value {n}");
            let records = [(&*first, Some(&*value)), (&*second, Some(&*value))];
            let batch = batch_of(&records, codec, NOW + n, Seal::default());
            log.append_as_leader(batch, 0, AppendOrigin::Client, NOW).unwrap();
        }
        let before = found(&log);
        let bases = log.segment_base_offsets();
        let size = log.size();
        let active = *bases.last().unwrap();
        log.set_config(changed(compacted(), |config| config.segment_bytes = 4_096));
        assert!(clean(&mut log, NOW).unwrap());
        assert!(!clean(&mut log, NOW).unwrap(), "the log is clean already");

        let last: BTreeMap<&str, i64> = before
            .iter()
            .filter(|(at, ..)| *at < active)
            .map(|(at, key, _)| (&**key, *at))
            .collect();
        let expected: Vec<Found> = before
            .iter()
            .filter(|(at, key, _)| *at >= active || last[&**key] == *at)
            .cloned()
            .collect();
        let after = found(&log);
        assert_eq!(after, expected, "{codec:?}");
        assert!(log.segment_base_offsets().len() < bases.len() / 3, "small segments are merged");
        assert!(log.size() < size / 2);
        assert_eq!(
            log.segment_base_offsets().last(),
            Some(&active),
            "the active segment is not compacted"
        );
        assert!(
            files(&fs).iter().all(|name| !name.ends_with("cleaned") && !name.ends_with("swap"))
        );

        // Reads work from all offsets, including the removed ones, and so do lookups by timestamp.
        for offset in 0..log.log_end_offset() {
            let read = log.reader().read(offset, 1, i64::MAX, true).unwrap();
            let next = decode(&read.records).into_iter().map(|(at, _)| at).find(|at| *at >= offset);
            let wanted = after.iter().map(|(at, ..)| *at).find(|at| *at >= offset).unwrap();
            assert!(next.is_none_or(|next| next == wanted), "from {offset}");
            assert!(read.next_offset > offset);
        }
        for n in 0..60 {
            let at = log.reader().offset_for_timestamp(NOW + n).unwrap().unwrap();
            assert!(
                at.timestamp >= NOW + n && after.iter().any(|(offset, ..)| *offset == at.offset)
            );
        }
        let reopened = open_compacted(&fs, compacted());
        assert_eq!(found(&reopened), after);
    }
}

#[test]
fn log_36_compaction_starts_only_when_it_is_due() {
    let mut log = open_compacted(&disk(), compacted());
    for n in 0..30 {
        put(&mut log, &[("k", Some(&format!("{n}"))), ("l", Some("v"))]);
    }
    assert_eq!(log.cleanable(NOW, 0), None, "no record is below the high watermark");
    let mut young = compacted();
    young.min_compaction_lag_ms = 1_000;
    log.set_config(young);
    assert_eq!(log.cleanable(NOW + 999, i64::MAX), None);
    assert!(log.cleanable(NOW + 1_000, i64::MAX).is_some());
    log.set_config(changed(compacted(), |config| config.min_cleanable_dirty_ratio = 1.0));
    assert_eq!(log.cleanable(NOW, i64::MAX), None, "the dirty ratio must be greater than 1");
    log.set_config(changed(compacted(), |config| {
        config.min_cleanable_dirty_ratio = 1.0;
        config.max_compaction_lag_ms = 5_000;
    }));
    assert!(log.cleanable(NOW + 5_001, i64::MAX).is_some(), "max.compaction.lag.ms has passed");
    log.set_config(small_segments(200));
    assert_eq!(log.cleanable(NOW, i64::MAX), None, "the topic is not compacted");

    // Compact up to the high watermark first, and the remaining records after that.
    log.set_config(compacted());
    let cleanable = log.cleanable(NOW, 25).unwrap();
    let (mut cleaning, dirty) = log.begin_compaction(cleanable, NOW);
    cleaning.read(dirty).unwrap();
    assert_eq!(cleaning.end_offset(), 24, "the end of a whole batch");
    while let Some(group) = cleaning.next_group().unwrap() {
        assert!(log.swap_in(&group, NOW).unwrap());
    }
    log.end_compaction(cleaning.end_offset());
    let offsets: Vec<_> = found(&log).into_iter().map(|(offset, ..)| offset).collect();
    assert_eq!(offsets, (22..60).collect::<Vec<_>>());
    assert_eq!(log.first_dirty_offset(), 24);
    assert!(clean(&mut log, NOW).unwrap());
}

#[test]
fn log_36_tombstones_stay_for_delete_retention_ms() {
    let mut log =
        open_compacted(&disk(), changed(compacted(), |config| config.delete_retention_ms = 1_000));
    let tombstone = put(&mut log, &[("gone", Some("value"))]) + 1;
    put(&mut log, &[("gone", None), ("stays", Some("value"))]);
    let fill = |log: &mut Log| {
        for n in 0..10 {
            put(log, &[("other", Some(&format!("value {n}")))]);
        }
    };
    let holds = |log: &Log, key: &str| {
        found(log).into_iter().filter(|(_, found, _)| found == key).collect::<Vec<_>>()
    };
    fill(&mut log);
    assert!(clean(&mut log, NOW + 10_000).unwrap());
    // The retention time of a tombstone starts with the first compaction that reads it, however old
    // the tombstone is.
    assert_eq!(holds(&log, "gone"), [(tombstone, "gone".to_owned(), None)]);
    fill(&mut log);
    assert!(clean(&mut log, NOW + 10_999).unwrap());
    assert_eq!(holds(&log, "gone").len(), 1);
    fill(&mut log);
    assert!(clean(&mut log, NOW + 11_000).unwrap());
    assert_eq!(holds(&log, "gone"), []);
    assert_eq!(holds(&log, "stays").len(), 1);
}

#[test]
fn log_36_compaction_keeps_the_last_producer_sequences() {
    let fs = disk();
    let mut log = open_compacted(&fs, compacted());
    let seal = |base_sequence| Seal {
        producer_id: 7,
        producer_epoch: 1,
        base_sequence,
        ..Seal::default()
    };
    let batch = |value: &str, sequence| {
        batch_of(&[("k", Some(value)), ("l", Some(value))], Compression::None, NOW, seal(sequence))
    };
    for (value, sequence) in [("a", 0), ("b", 2)] {
        log.append_as_leader(batch(value, sequence), 0, AppendOrigin::Client, NOW).unwrap();
    }
    for n in 0..20 {
        put(&mut log, &[("k", Some(&format!("{n}"))), ("l", Some("other"))]);
    }
    assert!(clean(&mut log, NOW).unwrap());
    assert!(
        found(&log).iter().all(|(offset, ..)| *offset >= 4),
        "compaction removed the records of the producer"
    );
    drop(log);
    // Without the snapshots, the producer state can only come from the log.
    for name in files(&fs).into_iter().filter(|name| name.ends_with(".snapshot")) {
        fs.remove_file(&Path::new("data/orders-0").join(name)).unwrap();
    }
    let mut log = open_compacted(&fs, compacted());
    let again = log.append_as_leader(batch("b", 2), 0, AppendOrigin::Client, NOW).unwrap();
    assert!(again.duplicate);
    assert_eq!((again.first_offset, again.last_offset), (2, 3));
    assert!(log.append_as_leader(batch("d", 6), 0, AppendOrigin::Client, NOW).is_err(), "a gap");
    log.append_as_leader(batch("c", 4), 0, AppendOrigin::Client, NOW).unwrap();
}

#[test]
fn log_36_truncation_cancels_a_running_compaction() {
    let fs = disk();
    let mut log = open_compacted(&fs, compacted());
    for n in 0..40 {
        put(&mut log, &[("k", Some(&format!("{n}")))]);
    }
    let cleanable = log.cleanable(NOW, i64::MAX).unwrap();
    let (mut cleaning, dirty) = log.begin_compaction(cleanable, NOW);
    cleaning.read(dirty).unwrap();
    let group = cleaning.next_group().unwrap().unwrap();
    log.truncate_to(10, NOW).unwrap();
    let before = found(&log);
    assert!(!log.swap_in(&group, NOW).unwrap());
    assert_eq!(found(&log), before);
    assert!(log.first_dirty_offset() <= 10);
    assert!(files(&fs).iter().all(|name| !name.ends_with("cleaned")));
}

#[test]
fn log_36_compaction_ends_if_the_high_watermark_is_within_a_batch() {
    let meta =
        MetaProperties { cluster_id: "c".to_owned(), node_id: 1, directory_id: Uuid([1; 16]) };
    let fs = MemoryFileSystem::shared();
    let options = LogManagerOptions::new(meta);
    let logs = LogManager::open(fs, Path::new("data"), options, |_| compacted(), NOW).unwrap();
    let handle = logs.get_or_create(&topic_partition(), None, compacted(), NOW).unwrap();
    for _ in 0..40 {
        put(&mut handle.log().lock(), &[("k", Some("a")), ("k", Some("b"))]);
    }
    let calls = std::cell::Cell::new(0);
    let high_watermark = |_: &_| {
        assert!(calls.replace(calls.get() + 1) < 10, "the same pass runs again and again");
        Some(1)
    };
    assert_eq!(logs.clean_logs(NOW, high_watermark).unwrap(), 0);
    assert_eq!(logs.clean_logs(NOW, |_| Some(i64::MAX)).unwrap(), 1);
}

#[test]
fn log_36_compaction_progress_survives_a_restart() {
    let fs: SharedFileSystem = MemoryFileSystem::shared();
    let manager = |fs: &SharedFileSystem| {
        let meta =
            MetaProperties { cluster_id: "c".to_owned(), node_id: 1, directory_id: Uuid([1; 16]) };
        let options = LogManagerOptions::new(meta);
        LogManager::open(fs.clone(), Path::new("data"), options, |_| compacted(), NOW).unwrap()
    };
    let logs = manager(&fs);
    let handle = logs.get_or_create(&topic_partition(), None, compacted(), NOW).unwrap();
    for n in 0..40 {
        put(&mut handle.log().lock(), &[("k", Some(&format!("{n}")))]);
    }
    assert_eq!(logs.clean_logs(NOW, |_| None).unwrap(), 0);
    assert_eq!(logs.clean_logs(NOW, |_| Some(i64::MAX)).unwrap(), 1);
    assert_eq!(logs.clean_logs(NOW, |_| Some(i64::MAX)).unwrap(), 0);
    let first_dirty = handle.log().lock().first_dirty_offset();
    assert!(first_dirty > 30);
    drop(handle);
    drop(logs);
    let logs = manager(&fs);
    let handle = logs.get(&topic_partition()).unwrap();
    assert_eq!(handle.log().lock().first_dirty_offset(), first_dirty);

    for n in 0..40 {
        put(&mut handle.log().lock(), &[("k", Some(&format!("{n}")))]);
    }
    let bases = handle.log().lock().segment_base_offsets();
    let base = bases[bases.len() - 2];
    let path = Path::new("data/orders-0").join(format!("{base:020}.log"));
    let file = fs.open(&path, milena_storage::fs::OpenMode::ReadWrite).unwrap();
    file.write_all_at(&mut [std::io::IoSlice::new(b"x")], 66).unwrap();
    let before = found_without_crc(&handle.log().lock());
    assert_eq!(logs.clean_logs(NOW, |_| Some(i64::MAX)).unwrap(), 0);
    let after = found_without_crc(&handle.log().lock());
    assert!(after == before, "a damaged segment is not compacted");
}

fn found_without_crc(log: &Log) -> Vec<u8> {
    let mut all = Vec::new();
    let mut offset = log.log_start_offset();
    while offset < log.log_end_offset() {
        let data = log.reader().read(offset, 1 << 20, i64::MAX, true).unwrap();
        all.extend_from_slice(&data.records);
        offset = data.next_offset;
    }
    all
}

/// A killed process loses no data that it has written, but any later operation may be missing.
#[test]
fn log_36_kill_during_compaction_leaves_valid_indexes() {
    let large = || changed(compacted(), |config| config.segment_bytes = 4_096);
    let mut kills = 0;
    for operations in 0.. {
        let disk = disk();
        let faulty = FaultyFileSystem::new(Arc::clone(&disk));
        let fs: SharedFileSystem = Arc::new(faulty.clone());
        let mut log = open_compacted(&fs, compacted());
        for n in 0..60 {
            put(&mut log, &[(&format!("k{}", n % 40), Some(&format!("{n:5}")))]);
        }
        log.flush(i64::MAX).unwrap();
        let recovery_point = log.recovery_point();
        let records = found(&log);
        log.set_config(large());
        faulty.cut_power_after(operations);
        let is_done = clean(&mut log, NOW).is_ok();
        drop(log);
        let log = open(&disk, LogOptions { recovery_point, ..options(large()) });
        assert_eq!((replay(&found(&log)), log.log_end_offset()), (replay(&records), 60));
        for base in log.segment_base_offsets() {
            let len = |suffix: &str| {
                let path = Path::new("data/orders-0").join(format!("{base:020}.{suffix}"));
                disk.open(&path, OpenMode::Read).unwrap().len().unwrap()
            };
            let has_indexes = len("index") > 0 && len("timeindex") > 0;
            assert!(has_indexes || len("log") < 300, "segment {base}, killed after {operations}");
        }
        if is_done {
            break;
        }
        kills += 1;
    }
    assert!(kills > 20, "{kills}");
}

#[derive(Debug, Clone)]
enum Action {
    /// Records: the number of the key, and whether the record is a tombstone.
    Append(Vec<(u8, bool)>),
    Clean,
    /// Time passes, in milliseconds.
    Wait(i64),
}

fn actions() -> impl Strategy<Value = Vec<Action>> {
    let record = (0u8..6, prop::bool::weighted(0.3));
    let action = prop_oneof![
        6 => prop::collection::vec(record, 1..4).prop_map(Action::Append),
        2 => Just(Action::Clean),
        1 => (1i64..300).prop_map(Action::Wait),
    ];
    prop::collection::vec(action, 1..60)
}

/// All acknowledged records, and the records of an append that a power cut interrupted.
#[derive(Debug, Default)]
struct Model {
    records: Vec<Found>,
    in_flight: Vec<Found>,
    now_ms: i64,
    next_value: usize,
}

impl Model {
    fn apply(&mut self, log: &mut Log, action: &Action) -> Result<()> {
        self.in_flight.clear();
        match action {
            Action::Append(records) => {
                let end = log.log_end_offset();
                for (offset, (key, is_deleted)) in (end..).zip(records) {
                    self.next_value += 1;
                    let value = (!is_deleted).then(|| format!("value {}", self.next_value));
                    self.in_flight.push((offset, format!("k{key}"), value));
                }
                let batch: Vec<KeyValue<'_>> = self
                    .in_flight
                    .iter()
                    .map(|(_, key, value)| (&**key, value.as_deref()))
                    .collect();
                let batch = batch_of(&batch, Compression::None, NOW, Seal::default());
                log.append_as_leader(batch, 0, AppendOrigin::Client, NOW)?;
                self.records.append(&mut self.in_flight);
            }
            Action::Clean => {
                // Several small segments become one.
                log.set_config(changed(compacted_with_retention(), |config| {
                    config.segment_bytes = 2_000;
                }));
                clean(log, self.now_ms)?;
                log.set_config(compacted_with_retention());
            }
            Action::Wait(ms) => self.now_ms += ms,
        }
        Ok(())
    }

    /// Checks that a full read gives the same result as without compaction. Continues with the
    /// records that were found.
    fn check(&mut self, log: &Log) {
        let found = found(log);
        let written: BTreeSet<&Found> = self.records.iter().chain(&self.in_flight).collect();
        assert!(
            found.iter().all(|record| written.contains(record)),
            "the log has a record that was not written"
        );
        assert!(found.windows(2).all(|pair| pair[0].0 < pair[1].0), "{found:?}");
        let end = self.records.last().map_or(0, |(offset, ..)| offset + 1);
        assert!(log.log_end_offset() >= end, "ends at {}, not {end}", log.log_end_offset());
        let known = replay(&found);
        let without = replay(&self.records);
        let mut with = self.records.clone();
        with.append(&mut self.in_flight);
        if log.log_end_offset() == end {
            assert_eq!(known, without);
        } else {
            assert_eq!(known, replay(&with));
            self.records = with;
        }
    }
}

fn compacted_with_retention() -> LogConfig {
    let mut config = compacted();
    config.delete_retention_ms = 200;
    config
}

fn open_to_crash(fs: &SharedFileSystem, recovery_point: i64) -> Result<Log> {
    let fsync = FsyncPolicy::EveryBatch;
    let config = compacted_with_retention();
    let options = LogOptions { fsync, config, recovery_point, ..LogOptions::default() };
    Log::open(fs.clone(), Path::new("data"), topic_partition(), options, NOW)
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 200,
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    #[ignore = "second tier: it is slow"]
    fn log_36_power_cuts_during_compaction_keep_the_last_records(
        rounds in prop::collection::vec(
            (actions(), 0u64..600, any::<bool>(), any::<u64>(), any::<bool>()),
            1..6,
        ),
    ) {
        let faulty = FaultyFileSystem::new(MemoryFileSystem::shared());
        let fs: SharedFileSystem = Arc::new(faulty.clone());
        fs.create_dir_all(Path::new("data")).unwrap();
        fs.sync_dir(Path::new("")).unwrap();
        let mut model = Model { now_ms: NOW, ..Model::default() };
        let mut recovery_point = 0;
        for (actions, cut_after, in_cleaning, seed, checkpoint) in rounds {
            if !in_cleaning {
                faulty.cut_power_after(cut_after);
            }
            model.in_flight.clear();
            if let Ok(mut log) = open_to_crash(&fs, recovery_point) {
                let last_cleaning =
                    actions.iter().rposition(|action| matches!(action, Action::Clean));
                for (number, action) in actions.iter().enumerate() {
                    if in_cleaning && last_cleaning == Some(number) {
                        faulty.cut_power_after(cut_after % 60);
                    }
                    if model.apply(&mut log, action).is_err() {
                        break;
                    }
                }
                if checkpoint {
                    recovery_point = log.recovery_point();
                }
            }
            faulty.restart(CrashPlan::Torn(seed)).unwrap();
            model.check(&open_to_crash(&fs, recovery_point).unwrap());
        }
    }
}
