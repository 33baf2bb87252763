//! Checks a consumer group: no partition has two owners, no record is skipped, no commit is lost or goes back, and the group settles.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::leader_logs;
use crate::history::{CommitResponse, GroupHistory, History, SentCommit, Tenure};

/// How long after the last fault a member may still learn that it has lost its partitions.
const RECOVERY: Duration = Duration::from_secs(20);

pub(super) fn check(history: &History) -> Vec<String> {
    let group = &history.group;
    let mut violations: Vec<_> = group.errors.iter().map(|error| format!("member failed: {error}")).collect();
    if !group.is_mixed {
        check_generations(group, &mut violations);
    }
    check_overlaps(group, &mut violations);
    check_commits(group, &mut violations);
    violations.extend(group.tenures.iter().filter_map(|tenure| check_reading(group, tenure)));
    let late = group.losses.iter().filter(|at| **at > history.healed_at + RECOVERY);
    violations.extend(late.map(|at| format!("membership lost though all was well: at {at:?}")));
    violations.extend(
        leader_logs(history)
            .filter_map(|(partition, log)| unsettled(group, partition, log.view.log_end_offset)),
    );
    violations
}

fn check_generations(group: &GroupHistory, violations: &mut Vec<String>) {
    let mut owners = BTreeMap::new();
    for (generation, partition, client) in &group.assigned {
        if let Some(other) = owners.insert((generation, partition), client) {
            violations.push(format!(
                "two owners in a generation: c{other} and c{client} have {partition} in {generation}"
            ));
        }
    }
}

/// A member that is cut off may believe that it still has a partition. It really has it while its commits are accepted.
fn check_overlaps(group: &GroupHistory, violations: &mut Vec<String>) {
    let mut confirmed: BTreeMap<i32, (Duration, u32)> = BTreeMap::new();
    for Tenure { client, partition, from, until, .. } in &group.tenures {
        let period = *from..until.unwrap_or(Duration::MAX);
        let mut own = accepted(group, *partition)
            .filter(|(commit, _)| commit.client == *client && period.contains(&commit.at));
        let Some((last, _)) = own.next_back() else { continue };
        if let Some((at, other)) =
            confirmed.insert(*partition, (last.at, *client)).filter(|(at, _)| at > from)
        {
            violations.push(format!("two owners at a time: c{client} has {partition} from {from:?}, and c{other} commits it at {at:?}"));
        }
    }
}

fn check_commits(group: &GroupHistory, violations: &mut Vec<String>) {
    let mut last = BTreeMap::new();
    for commit in &group.commits {
        let mut before = handled(group, commit.partition).filter(|(at, _)| *at <= commit.at);
        if commit.offset > 0 && !before.any(|(_, offset)| offset + 1 == commit.offset) {
            violations.push(format!("committed before it was handled: {commit:?}"));
        }
        if matches!(commit.response, CommitResponse::Accepted(_))
            && let Some(earlier) = last.insert((commit.generation, commit.partition), commit)
            && earlier.offset > commit.offset
        {
            violations.push(format!("commit went back: {earlier:?}, then {commit:?}"));
        }
    }
}

/// An owner starts at the group's offset, and continues without a gap.
fn check_reading(group: &GroupHistory, tenure: &Tenure) -> Option<String> {
    let Tenure { client, partition, from, handled, .. } = tenure;
    if let Some(pair) = handled.windows(2).find(|pair| pair[0].1 + 1 != pair[1].1) {
        return Some(format!("not the next record: c{client} handles {pair:?} of {partition}"));
    }
    let (first_at, first) = *handled.first()?;
    // The newest commit that was complete before the tenure. It replaces those that were complete before it was sent.
    let newest =
        accepted(group, *partition).rfind(|(_, answered_at)| answered_at < from).map(|(commit, _)| commit);
    let may_be_current = |commit: &SentCommit| match commit.response {
        CommitResponse::Unknown => true,
        CommitResponse::Accepted(at) => newest.is_none_or(|newest| at >= newest.at),
        CommitResponse::Refused => false,
    };
    let mut sources = group
        .commits
        .iter()
        .filter(|of| (of.partition, of.offset) == (*partition, first) && of.at <= first_at);
    let is_right = first == 0 && newest.is_none() || sources.any(may_be_current);
    (!is_right).then(|| {
        format!("wrong start: c{client} gets {partition} at {from:?} and starts at {first}, after {newest:?}")
    })
}

/// Returns why the group has not settled on a partition whose log ends at `end`.
pub(crate) fn unsettled(group: &GroupHistory, partition: i32, end: i64) -> Option<String> {
    let open = || group.tenures.iter().filter(|tenure| tenure.until.is_none());
    let shares: BTreeSet<usize> =
        group.clients.iter().map(|client| open().filter(|of| of.client == *client).count()).collect();
    let spread = shares.last()? - shares.first()?;
    let owners = open().filter(|tenure| tenure.partition == partition).count();
    if owners != 1 || spread > 1 {
        return Some(format!(
            "not balanced: partition {partition} has {owners} owners, and members have {shares:?} partitions"
        ));
    }
    let offsets: BTreeSet<i64> = handled(group, partition).map(|(_, offset)| offset).collect();
    if let Some(offset) = (0..end).find(|offset| !offsets.contains(offset)) {
        return Some(format!("never handled: offset {offset} of partition {partition}"));
    }
    let mut commits = group.commits.iter().filter(|commit| commit.response != CommitResponse::Refused);
    let is_committed =
        end == 0 || commits.any(|commit| (commit.partition, commit.offset) == (partition, end));
    (!is_committed).then(|| format!("never committed: the end {end} of partition {partition}"))
}

/// The accepted commits of a partition, with the times of their responses.
fn accepted(
    group: &GroupHistory,
    partition: i32,
) -> impl DoubleEndedIterator<Item = (&SentCommit, Duration)> {
    group.commits.iter().filter_map(move |commit| match commit.response {
        CommitResponse::Accepted(at) if commit.partition == partition => Some((commit, at)),
        _ => None,
    })
}

fn handled(group: &GroupHistory, partition: i32) -> impl Iterator<Item = (Duration, i64)> {
    group
        .tenures
        .iter()
        .filter(move |tenure| tenure.partition == partition)
        .flat_map(|tenure| tenure.handled.iter().copied())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::secs;

    fn commit(at: u64, client: u32, generation: i32, offset: i64) -> SentCommit {
        SentCommit {
            at: secs(at),
            client,
            generation,
            partition: 0,
            offset,
            response: CommitResponse::Accepted(secs(at)),
        }
    }

    /// The kinds of violations in a changed history. In it, two members handle two records each, one after the other.
    fn found(change: fn(&mut GroupHistory)) -> Vec<String> {
        let tenure = |client, from, until, offsets: [i64; 2]| Tenure {
            client,
            partition: 0,
            from: secs(from),
            until,
            handled: offsets.map(|offset| (secs(from + 1), offset)).into(),
        };
        let mut group = GroupHistory {
            clients: [1, 2].into(),
            tenures: vec![tenure(1, 0, Some(secs(9)), [0, 1]), tenure(2, 5, None, [2, 3])],
            assigned: [(1, 0, 1), (2, 0, 2)].into(),
            commits: vec![commit(2, 1, 1, 2), commit(8, 2, 2, 4)],
            ..GroupHistory::default()
        };
        change(&mut group);
        let violations =
            unsettled(&group, 0, 4).into_iter().chain(check(&History { group, ..History::default() }));
        violations.filter_map(|violation| Some(violation.split_once(':')?.0.to_owned())).collect()
    }

    #[test]
    fn each_violation_of_a_group_is_found() {
        assert_eq!(found(|_| ()), [""; 0]);
        assert_eq!(found(|group| group.assigned.extend([(2, 0, 1)])), ["two owners in a generation"]);
        assert_eq!(found(|group| group.commits.insert(1, commit(7, 1, 1, 2))), ["two owners at a time"]);
        assert_eq!(found(|group| group.commits[0].at = secs(0)), ["committed before it was handled"]);
        assert_eq!(found(|group| group.commits.push(commit(9, 2, 2, 3))), ["commit went back"]);
        assert_eq!(found(|group| group.tenures[1].handled.push((secs(7), 3))), ["not the next record"]);
        assert_eq!(found(|group| group.tenures[1].handled.insert(0, (secs(6), 1))), ["wrong start"]);
        assert_eq!(
            found(|group| group.tenures[1].handled.retain(|of| of.1 != 2)),
            ["never handled", "wrong start"]
        );
        assert_eq!(found(|group| group.commits[1].response = CommitResponse::Refused), ["never committed"]);
        assert_eq!(found(|group| group.tenures[0].until = None), ["not balanced"]);
        assert_eq!(found(|group| group.losses.push(secs(99))), ["membership lost though all was well"]);
    }
}
