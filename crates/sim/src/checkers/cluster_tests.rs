//! Tests the checkers of the cluster's logs, each with a history that has exactly one error.

use std::time::Duration;

use milena_broker::simulation::ReplicaView;
use milena_protocol::Uuid;
use milena_protocol::records::{BatchBuilder, RecordBatch, Seal};
use milena_storage::LogConfig;

use super::{Verdict, damage, durability, replicas};
use crate::history::{
    ArchivedLog, Compactable, History, Loss, Removal, StoredLog, UnderReplicatedCommit,
};
use crate::plan::{TOPIC, secs};
use crate::sim::client_clock_ms;

const ID: Uuid = Uuid([1; 16]);
/// The keys and values of the log. The last record is a tombstone.
const RECORDS: [(&str, Option<&str>); 4] =
    [("a", Some("1")), ("b", Some("2")), ("a", Some("3")), ("b", None)];

/// The batch at an offset, which was written after that many seconds.
fn batch(base_offset: u8, partition_leader_epoch: i32) -> RecordBatch {
    let (key, value) = RECORDS[usize::from(base_offset)];
    let mut builder = BatchBuilder::new(Vec::new());
    builder.append(
        client_clock_ms(secs(base_offset.into())),
        Some(key.as_bytes()),
        value.map(str::as_bytes),
        &[],
    );
    let seal = Seal { base_offset: base_offset.into(), partition_leader_epoch, ..Seal::default() };
    RecordBatch::parse(&mut builder.seal(seal).into()).unwrap()
}

fn log(history: &mut History) -> &mut ArchivedLog {
    history.archive.log_mut(TOPIC, ID, 0)
}

/// The kinds of errors that are found in a topic with these settings, whose replica has kept the
/// records at these offsets.
fn found(settings: &[(&str, &str)], kept: &[u8], change: impl FnOnce(&mut History)) -> Vec<String> {
    let mut history = History::default();
    let config = LogConfig::from_pairs(settings.iter().copied()).unwrap();
    log(&mut history).compactable = config.cleanup_policy.compact.then(Compactable::default);
    (0..4).for_each(|offset| log(&mut history).push(batch(offset, 0), Duration::ZERO));
    history.cluster.log_configs.insert(TOPIC.to_owned(), vec![config]);
    let view = ReplicaView {
        topic: TOPIC.to_owned(),
        topic_id: ID,
        partition: 0,
        leads: true,
        leader: 1,
        leader_epoch: 0,
        high_watermark: 4,
        log_start_offset: 0,
        log_end_offset: 4,
    };
    let batches = kept.iter().map(|offset| batch(*offset, 0)).collect();
    history.cluster.stored.push(StoredLog { broker: 1, view, batches });
    change(&mut history);
    let violations = Verdict::of(&history, &[durability::check, replicas::check]).into_iter();
    violations.map(|violation| violation.split_once(':').unwrap().0.to_owned()).collect()
}

const ALL: &[u8] = &[0, 1, 2, 3];
const NONE: [&str; 0] = [];

#[test]
fn checker_finds_differing_replicas() {
    assert_eq!(found(&[], ALL, |_| ()), NONE);
    assert_eq!(found(&[], &[0, 1, 2], |_| ()), ["replicas differ"]);
    assert_eq!(
        found(&[], ALL, |history| history.cluster.stored[0].batches[2] = batch(2, 1)),
        ["replicas differ"]
    );
}

#[test]
fn checker_finds_wrong_compaction() {
    let after = |kept| found(&[("cleanup.policy", "compact")], kept, |_| ());
    assert_eq!([after(&[2, 3]), after(&[2])], [NONE, NONE]);
    assert_eq!(after(&[3]), ["compacted too much"]);
    assert_eq!(after(&[1, 2]), ["deleted key is back"]);
}

#[test]
fn checker_finds_early_retention() {
    let removal = Removal { at: secs(10), broker: 1, start_offset: 2, remaining_bytes: 100 };
    let after = |setting| found(&[setting], ALL, |history| log(history).removals.push(removal));
    assert_eq!([after(("retention.ms", "8999")), after(("retention.bytes", "100"))], [NONE, NONE]);
    assert_eq!(after(("retention.ms", "9000")), ["removed too early"]);
    assert_eq!(after(("retention.bytes", "101")), ["removed too early"]);
}

#[test]
fn checker_finds_a_leader_that_lacks_committed_records() {
    let after = |stored: &[RecordBatch], offsets| {
        found(&[], ALL, |history| {
            let batches = log(history).take_missing(stored, offsets);
            log(history).losses.push(Loss { at: secs(9), leader: 1, batches });
        })
    };
    let log = |epochs: &[(u8, i32)]| {
        Vec::from_iter(epochs.iter().map(|(offset, epoch)| batch(*offset, *epoch)))
    };
    assert_eq!(after(&log(&[(2, 0), (3, 0)]), 2..4), NONE);
    for (stored, offsets) in
        [(log(&[(2, 0)]), 2..3), (log(&[(2, 0), (3, 1)]), 2..4), (log(&[(1, 0), (3, 0)]), 1..4)]
    {
        assert_eq!(after(&stored, offsets), ["lost committed records"]);
    }
}

#[test]
fn replicas_must_agree_after_damage() {
    let differ = |has_damaged_segments, batches: Vec<RecordBatch>| {
        let mut violations = Vec::new();
        found(&[], ALL, |history| {
            let mut damaged = History { cluster: history.cluster.clone(), ..History::default() };
            damaged.cluster.has_damaged_segments = has_damaged_segments;
            damaged.cluster.stored.push(StoredLog {
                broker: 2,
                batches,
                ..history.cluster.stored[0].clone()
            });
            violations = Verdict::of(&damaged, &[damage::check]);
        });
        !violations.is_empty()
    };
    let with_gap = || vec![batch(0, 0), batch(2, 0), batch(3, 0)];
    assert!(!differ(false, ALL.iter().map(|offset| batch(*offset, 0)).collect()));
    assert!(differ(false, with_gap()));
    assert!(!differ(true, with_gap()));
    assert!(differ(true, vec![batch(0, 0), batch(1, 0), batch(2, 0), batch(3, 1)]));
}

#[test]
fn checker_finds_a_commit_with_too_few_copies() {
    let commit = UnderReplicatedCommit { at: secs(1), offset: 1, copies: 1, required: 2 };
    assert_eq!(
        found(&[], ALL, |history| log(history).thin_commits.push(commit)),
        ["too few copies"]
    );
}
