//! The files of the registry, with crashes and failing disks.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use milena_protocol::Uuid;
use milena_storage::fs::{
    CrashPlan, FaultyFileSystem, FsOperation, MemoryFileSystem, SharedFileSystem, read_file,
    write_file_atomically,
};
use parking_lot::Mutex;

use crate::cluster_state::{PartitionRegistration, TopicState};
use crate::configs::SettingResource;
use crate::control_plane::registry::{RegistryState, RegistryStore};

const LOG: &str = "cluster.log";

fn store(fs: &SharedFileSystem) -> RegistryStore {
    RegistryStore::new(Arc::clone(fs), Path::new(""), "cluster.json")
}

fn load(fs: &SharedFileSystem) -> RegistryState {
    store(fs).load().unwrap().unwrap()
}

fn read_log(fs: &SharedFileSystem) -> Bytes {
    read_file(&**fs, LOG.as_ref(), usize::MAX).unwrap()
}

fn faulty() -> (FaultyFileSystem, SharedFileSystem) {
    let faults = FaultyFileSystem::new(MemoryFileSystem::shared());
    (faults.clone(), Arc::new(faults))
}

fn after(state: &RegistryState, change: impl FnOnce(&mut RegistryState)) -> RegistryState {
    let mut next = RegistryState { version: state.version + 1, ..state.clone() };
    change(&mut next);
    next
}

fn set(state: &mut RegistryState, value: Option<&str>) {
    state.settings.set(&SettingResource::Group("g".to_owned()), "name", value.map(str::to_owned));
}

fn create_topic(state: &mut RegistryState, partitions: usize) {
    let partitions = vec![PartitionRegistration::new(vec![1, 2], |_| true); partitions];
    let topic = TopicState { id: Uuid([1; 16]), partitions, ..TopicState::default() };
    Arc::make_mut(&mut state.cluster).topics.insert("t".to_owned(), Arc::new(topic));
}

fn topic(state: &mut RegistryState) -> &mut TopicState {
    Arc::make_mut(&mut state.cluster).topic_mut("t").unwrap()
}

/// A new cluster, and its states after each kind of change.
fn history() -> Vec<RegistryState> {
    let changes: [fn(&mut RegistryState); 10] = [
        |state| (state.next_broker_epoch, state.next_producer_id) = (7, 9),
        |state| Arc::make_mut(&mut state.cluster).controller_epoch = 1,
        |state| Arc::make_mut(&mut state.cluster).broker_epochs = [(1, 5)].into(),
        |state| create_topic(state, 2),
        |state| set(state, Some("two\nlines ž")),
        |state| topic(state).partitions[1].leader = 2,
        |state| topic(state).configs = [("retention.ms".to_owned(), "1".to_owned())].into(),
        |state| {
            let cluster = Arc::make_mut(&mut state.cluster);
            cluster.deleting = std::mem::take(&mut cluster.topics);
        },
        |state| Arc::make_mut(&mut state.cluster).deleting.clear(),
        |state| set(state, None),
    ];
    let mut states = vec![RegistryState::new("c".to_owned())];
    for change in changes {
        states.push(after(states.last().unwrap(), change));
    }
    states
}

fn save_all(fs: &SharedFileSystem, states: &[RegistryState]) -> RegistryStore {
    let mut store = store(fs);
    for state in states {
        store.save(state).unwrap();
    }
    store
}

#[test]
fn registry_01_crash_at_every_byte_keeps_whole_changes() {
    let fs = MemoryFileSystem::shared();
    let states = history();
    save_all(&fs, &states);
    let log = read_log(&fs);
    assert_eq!(log.split_inclusive(|byte| *byte == b'\n').count(), states.len() - 1);
    for length in 0..=log.len() {
        save_all(&fs, &states[..1]);
        write_file_atomically(&*fs, LOG.as_ref(), &log[..length]).unwrap();
        let expected = &states[log[..length].split(|byte| *byte == b'\n').count() - 1];
        let mut store = store(&fs);
        assert_eq!(store.load().unwrap().as_ref(), Some(expected), "{length} bytes");
        let next = after(expected, |state| set(state, Some("next")));
        store.save(&next).unwrap();
        assert_eq!(load(&fs), next, "{length} bytes");
    }
}

#[test]
fn registry_01_power_cut_loses_no_saved_change() {
    let states = history();
    for plan in (0..4).map(CrashPlan::Torn).chain([CrashPlan::DropUnsynced]) {
        for operations in 0.. {
            let (faults, fs) = faulty();
            faults.cut_power_after(operations);
            // A new store begins with a snapshot, so some cuts hit the replacement of the log.
            let mut stores = [store(&fs), store(&fs)];
            let saved = (0..states.len())
                .take_while(|&at| stores[at / 6].save(&states[at]).is_ok())
                .count();
            faults.cancel_power_cut();
            faults.restart(plan).unwrap();
            let loaded = store(&fs).load().unwrap();
            let possible = [states[..saved].last(), states.get(saved).or(states.last())];
            assert!(possible.contains(&loaded.as_ref()), "{plan:?} after {operations} operations");
            if saved == states.len() {
                break;
            }
        }
    }
}

#[test]
fn registry_02_change_is_one_small_write_and_one_sync() {
    let (faults, fs) = faulty();
    let large = after(&history()[0], |state| create_topic(state, 10_000));
    store(&fs).save(&large).unwrap();
    let mut store = store(&fs);
    store.load().unwrap();
    let operations = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&operations);
    faults.on_operation(move |operation, _| seen.lock().push(operation));
    store.save(&after(&large, |state| topic(state).partitions[5].leader = 2)).unwrap();
    let operations = operations.lock();
    let is_small =
        matches!(operations[..], [FsOperation::Open, FsOperation::Write(..200), FsOperation::Sync]);
    assert!(is_small, "{operations:?}");
}

#[test]
fn registry_02_snapshot_replaces_a_long_log() {
    let fs = MemoryFileSystem::shared();
    let mut store = store(&fs);
    let mut state = history().remove(0);
    for round in 0..100 {
        state = after(&state, |state| set(state, Some(&format!("{round:10000}"))));
        store.save(&state).unwrap();
        assert!(read_log(&fs).len() < 300_000);
    }
    assert_eq!(load(&fs), state);
}

#[test]
fn registry_03_change_with_a_failed_sync_does_not_return() {
    for truncation_fails in [false, true] {
        let (faults, fs) = faulty();
        let states = history();
        let mut store = save_all(&fs, &states[..2]);
        faults.fail_syncs(true);
        faults.fail_truncates(truncation_fails);
        store.save(&after(&states[1], |state| set(state, Some("rejected")))).unwrap_err();
        assert!(truncation_fails || load(&fs) == states[1]);
        faults.fail_syncs(false);
        store.save(&states[2]).unwrap();
        assert_eq!(load(&fs), states[2]);
    }
}

#[test]
fn registry_04_damaged_or_missing_log_is_an_error() {
    let fs = MemoryFileSystem::shared();
    save_all(&fs, &history());
    let log = String::from_utf8(read_log(&fs).to_vec()).unwrap();
    let second = log.split_inclusive('\n').nth(1).unwrap();
    for damaged in
        [log.replace("controller_epoch\":1", "controller_epoch\":2"), log.replace(second, "")]
    {
        write_file_atomically(&*fs, LOG.as_ref(), damaged.as_bytes()).unwrap();
        let error = store(&fs).load().unwrap_err().to_string();
        assert!(error.contains(LOG) && error.contains("line 2 "), "{error}");
    }
    fs.remove_file(LOG.as_ref()).unwrap();
    let error = store(&fs).load().unwrap_err().to_string();
    assert!(error.contains(LOG) && error.contains("missing"), "{error}");
}

#[cfg(unix)]
#[test]
fn only_the_owner_can_read_the_files() {
    use std::os::unix::fs::PermissionsExt;
    let dir = tempfile::tempdir().unwrap();
    let fs = milena_storage::fs::RealFileSystem::shared();
    RegistryStore::new(fs, dir.path(), "cluster.json").save(&history()[0]).unwrap();
    for file in ["cluster.json", "cluster.json.copy", LOG] {
        assert_eq!(
            dir.path().join(file).metadata().unwrap().permissions().mode() & 0o077,
            0,
            "{file}"
        );
    }
}
