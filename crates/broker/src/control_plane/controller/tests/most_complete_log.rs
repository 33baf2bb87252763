//! The election of the most complete log, against a model of all small partitions.
//!
//! The model knows which records were committed, while the election sees only the reports. A record
//! is represented by its leader epoch, because an epoch has one leader, which writes each offset
//! once. The model does not play the events that lead to a state. It takes all combinations of logs
//! that replication allows, so it covers any number of failovers, deletions and crashes. It has no
//! gaps in logs and no unclean elections, which the table in `eligibility.rs` covers.

use milena_storage::EpochEntry;

use crate::control_plane::controller::eligibility::most_complete;
use crate::replica_manager::LeaderlessLog;

/// The leader epoch of each record from offset 0 on, including the records that retention has
/// deleted.
type History = Vec<i32>;

#[derive(Debug)]
struct Replica {
    /// For an emptied log, this may end with one more epoch than the log has records. See
    /// [`replicas_with`].
    history: History,
    report: LeaderlessLog,
    /// The number of committed records that the log has, or has deleted.
    committed_records: usize,
    /// Whether the replica has missed a leader that replaced its records, or its epoch. It cannot
    /// be a last known ELR then.
    has_diverged: bool,
}

/// The size of a model.
struct Limits {
    replicas: usize,
    records: usize,
    epochs: i32,
}

fn all_histories(limits: &Limits) -> Vec<History> {
    let mut histories = vec![History::new()];
    let mut next = 0;

    while let Some(history) = histories.get(next).cloned() {
        next += 1;
        if history.len() < limits.records {
            let epochs = history.last().copied().unwrap_or(0)..limits.epochs;
            histories.extend(epochs.map(|epoch| [&history[..], &[epoch]].concat()));
        }
    }
    histories
}

/// Whether one partition can have both histories. Two logs with the same epoch are equal up to its
/// first record.
fn can_coexist(one: &[i32], other: &[i32]) -> bool {
    one.iter().all(|epoch| {
        let start = one.partition_point(|earlier| earlier < epoch);
        !other.contains(epoch) || other.starts_with(&one[..=start])
    })
}

/// All replicas that can have this history: with each log start offset, each high watermark, and
/// each epoch that an emptied log can keep.
fn replicas_with(history: &[i32], committed: &[i32]) -> Vec<Replica> {
    let common =
        history.iter().zip(committed).take_while(|(own, committed)| own == committed).count();
    let end = history.len();
    let entry = |epoch, offset: usize| EpochEntry { epoch, start_offset: offset as i64 };
    let report = |start: usize, high_watermark: usize, end: usize, epochs| LeaderlessLog {
        start_offset: start as i64,
        high_watermark: high_watermark as i64,
        end_offset: end as i64,
        epochs,
        ..LeaderlessLog::default()
    };
    let mut reports = Vec::new();

    // Only committed records are deleted. After a crash, the high watermark is that of any earlier
    // checkpoint.
    for start in 0..=common {
        let mut epochs: Vec<_> =
            (start..end).map(|offset| entry(history[offset], offset)).collect();
        epochs.dedup_by_key(|entry| entry.epoch);
        reports.extend(
            (start..=common)
                .map(|high_watermark| report(start, high_watermark, end, epochs.clone())),
        );
    }

    // The emptied log above has no epoch, as after a truncation. Retention leaves the epoch of the
    // last record.
    if common == end && end > 0 {
        reports.push(report(end, end, end, vec![entry(history[end - 1], end)]));
    }

    let has_diverged = common < end.min(committed.len());
    let replica = |report| Replica {
        history: history.to_vec(),
        report,
        committed_records: common,
        has_diverged,
    };
    let mut replicas: Vec<_> = reports.into_iter().map(replica).collect();

    // An emptied log can also keep the epoch of the next record: it has lost that record, or it has
    // led without writing one. A follower removes such an epoch before it fetches an older one, but
    // it may not have saved a newer one before a crash.
    if (2..=common + 1).contains(&end) {
        let offset = end - 1;
        let epoch = history[offset];
        replicas.push(Replica {
            history: history.to_vec(),
            report: report(offset, offset, offset, vec![entry(epoch, offset)]),
            committed_records: offset,
            has_diverged: committed.get(offset).is_some_and(|committed| *committed < epoch),
        });
    }
    replicas
}

/// Whether nothing in two reports shows that `longer` continues the log that retention has emptied.
/// A deposed leader could send the same report, so the election must not trust it.
fn looks_like_a_deposed_leader(longer: &Replica, emptied: &Replica) -> bool {
    let report = &emptied.report;
    let has_its_epoch = report.epochs.iter().any(|entry| {
        let around_end = longer.history.iter().skip(report.end_offset as usize - 1).take(2);
        around_end.copied().any(|epoch| epoch == entry.epoch)
    });
    report.start_offset == report.end_offset
        && longer.report.high_watermark < report.end_offset
        && !has_its_epoch
}

/// Checks the elections among these replicas, with each possible set of last known ELRs. Returns
/// their number.
fn check_elections(replicas: &[&Replica], committed: &[i32]) -> usize {
    let logs: Vec<_> = (0..).zip(replicas.iter().map(|replica| &replica.report)).collect();
    let mut elections = 0;

    for set in 1..1 << replicas.len() {
        let ids: Vec<i32> =
            logs.iter().map(|(id, _)| *id).filter(|id| set & (1 << id) != 0).collect();
        let last_known_elr = || ids.iter().map(|id| replicas[*id as usize]);
        if last_known_elr().any(|replica| replica.has_diverged) {
            continue;
        }

        let leader = most_complete(&logs, &ids).unwrap();
        let is_lost = |replica: &Replica| {
            replica.committed_records > replicas[leader as usize].committed_records
        };
        let situation = || {
            format!(
                "{leader} leads; committed: {committed:?}, last known ELR: {ids:?}, {replicas:#?}"
            )
        };
        elections += 1;

        // Kafka elects one of these replicas. After a mere `kill -9`, they have all committed
        // records.
        assert!(!last_known_elr().any(is_lost), "worse than a last known ELR: {}", situation());

        // If they have lost records, another replica restores them. A diverged replica can prevent
        // that: with its later epoch, it looks as if it had the committed records, once the logs
        // that could disprove this are gone.
        if replicas.iter().any(|replica| replica.has_diverged) {
            continue;
        }
        for replica in replicas.iter().filter(|replica| is_lost(replica)) {
            let is_excused =
                last_known_elr().any(|emptied| looks_like_a_deposed_leader(replica, emptied));
            assert!(is_excused, "committed records are not restored: {}", situation());
        }
    }
    elections
}

/// Adds replicas to `chosen` in all possible ways until it has `count`, and checks the elections.
/// Returns their number.
fn check_partitions<'a>(
    chosen: &mut Vec<&'a Replica>,
    count: usize,
    candidates: &'a [Replica],
    committed: &[i32],
) -> usize {
    if chosen.len() == count {
        return check_elections(chosen, committed);
    }

    let mut elections = 0;
    for next in candidates {
        if chosen.iter().all(|replica| can_coexist(&replica.history, &next.history)) {
            chosen.push(next);
            elections += check_partitions(chosen, count, candidates, committed);
            chosen.pop();
        }
    }
    elections
}

fn check_model(limits: &Limits) {
    let histories = all_histories(limits);
    let mut elections = 0;

    for committed in &histories {
        let possible = histories.iter().filter(|history| can_coexist(history, committed));
        let candidates: Vec<_> =
            possible.flat_map(|history| replicas_with(history, committed)).collect();
        elections += check_partitions(&mut Vec::new(), limits.replicas, &candidates, committed);
    }

    // Otherwise the test would prove nothing.
    assert!(elections > 50_000, "{elections} elections");
}

#[test]
fn elections_72_no_election_between_two_replicas_loses_committed_records() {
    check_model(&Limits { replicas: 2, records: 3, epochs: 4 });
}

#[test]
fn elections_72_no_election_among_three_replicas_loses_committed_records() {
    check_model(&Limits { replicas: 3, records: 2, epochs: 3 });
}
