//! Tests the checkers of the cluster's logs, each with a history that has exactly one error.

use std::time::Duration;

use milena_broker::simulation::ReplicaView;
use milena_protocol::Uuid;
use milena_protocol::records::{BatchBuilder, RecordBatch, Seal};
use milena_storage::LogConfig;

use super::{durability, replicas};
use crate::history::{ArchivedLog, Compactable, History, Loss, Removal, StoredLog, UnderReplicatedCommit};
use crate::plan::{TOPIC, secs};
use crate::sim::client_clock_ms;

const ID: Uuid = Uuid([1; 16]);
/// The keys and values of the log. The last record is a tombstone.
const RECORDS: [(&str, Option<&str>); 4] =
    [("a", Some("1")), ("b", Some("2")), ("a", Some("3")), ("b", None)];

/// The batch at an offset, which was written after that many seconds.
fn batch(base_offset: u8, partition_leader_epoch: i32) -> RecordBatch {
    let ((key, value), mut builder) = (RECORDS[usize::from(base_offset)], BatchBuilder::new(Vec::new()));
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

/// The kinds of errors that are found in a topic with these settings, whose replica has kept the records at these offsets.
fn found(settings: &[(&str, &str)], kept: &[u8], change: impl FnOnce(&mut History)) -> Vec<String> {
    let (mut history, config) =
        (History::default(), LogConfig::from_pairs(settings.iter().copied()).unwrap());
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
    let violations =
        super::Verdict::of(&history, &[durability::check]).into_iter().chain(replicas::check(&history));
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
fn missing_tombstone_counts_as_lost_if_its_key_is_still_there() {
    for (kept, lost) in [(&[2][..], 0), (&[1, 2], 1)] {
        found(&[("cleanup.policy", "compact")], kept, |history| {
            let stored = history.cluster.stored[0].batches.clone();
            assert_eq!(log(history).take_missing(&stored, 0, 4).len(), lost);
        });
    }
}

#[test]
fn late_commit_is_lost_if_a_newer_leader_has_written_up_to_its_offset() {
    for (last_epoch, lost) in [(0, 0), (1, 1)] {
        let mut log = ArchivedLog { late_commits: vec![batch(1, 0)], ..ArchivedLog::default() };
        log.push(batch(0, last_epoch), Duration::ZERO);
        log.resolve_late_commits(secs(1));
        assert_eq!((log.losses.len(), log.batches.len()), (lost, 2 - lost));
    }
}

#[test]
fn batch_below_the_start_is_lost_if_the_new_leader_continues_an_older_epoch() {
    for (first_epoch, lost) in [(0, 1), (1, 0), (2, 0)] {
        let mut log = ArchivedLog::default();
        log.push(batch(0, 1), Duration::ZERO);
        assert_eq!(log.take_missing(&[batch(2, first_epoch)], 2, 3).len(), lost);
    }
}

#[test]
fn checker_finds_early_retention() {
    let removal =
        Removal { at: secs(10), broker: 1, start_offset: 2, remaining_bytes: 100, is_damage: false };
    let after = |setting| found(&[setting], ALL, |history| log(history).removals.push(removal));
    assert_eq!([after(("retention.ms", "8999")), after(("retention.bytes", "100"))], [NONE, NONE]);
    assert_eq!(after(("retention.ms", "9000")), ["removed too early"]);
    assert_eq!(after(("retention.bytes", "101")), ["removed too early"]);
}

#[test]
fn checker_finds_a_loss_that_no_fault_explains() {
    let after = |is_unclean, has_lost_disk: bool, complete_below| {
        found(&[("unclean.leader.election.enable", is_unclean)], &[0, 1], |history| {
            let batches = log(history).take_missing(&[batch(0, 0), batch(1, 0), batch(2, 1)], 0, 3);
            log(history).losses.push(Loss {
                at: secs(9),
                leader: 1,
                batches,
                holders: vec![(2, complete_below)],
            });
            assert_eq!(history.lost_from(ID, 0), Some(2));
            history.cluster.disk_losses.extend(has_lost_disk.then_some((secs(8), 1)));
        })
    };
    assert_eq!([after("true", false, 4), after("false", true, 2)], [NONE, NONE]);
    assert_eq!(after("false", false, 2), ["lost committed records"]);
    assert_eq!(after("false", true, 3), ["incomplete leader"]);
}

#[test]
fn checker_finds_a_commit_with_too_few_copies() {
    let commit = UnderReplicatedCommit { at: secs(1), offset: 1, copies: 1, required: 2 };
    assert_eq!(found(&[], ALL, |history| log(history).thin_commits.push(commit)), ["too few copies"]);
}
