//! [`Verdict`]: the violations of a run, and how much each check has judged and excused.
//!
//! A check that excuses most of what it sees passes every seed and proves nothing. The [`Tally`]
//! shows whether that has happened.
//!
//! Excuses are needed because Kafka itself cannot keep every guarantee under every fault. For
//! example, a leader that has forgotten a producer writes a retry a second time. But if that turned
//! the check for duplicates off for the whole run, it would also hide a bug that duplicates another
//! record a minute later. So a checker passes each item to `Verdict::judge` separately, with an
//! excuse only if the event has affected that item. See "How the simulation judges a run" in
//! docs/dev/design.md.

use std::collections::BTreeMap;
use std::fmt;

use crate::history::Excuse;

/// A guarantee that the simulation checks. An item counts only if the run's settings provide that
/// guarantee.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Check {
    /// The result of a record is true.
    RecordResults,
    /// A record is in the log only once.
    Duplicates,
    /// A record does not come after one that was sent later.
    Order,
    /// A record is the same at `send`, in the log, and at `poll`.
    Content,
    /// A queued record fails only for a reason.
    FailureReasons,
    /// A record is delivered if the cluster works for long enough.
    Delivery,
    /// A record arrives soon after a host has died.
    Failover,
    /// A poll returns the next record.
    Positions,
    /// A commit covers only handled records, and the next owner starts there.
    Commits,
    /// An assigned partition has only one owner.
    Owners,
    /// A processor commits no unfinished record, and commits the finished ones before it gives up a
    /// partition.
    Processors,
    /// A replica has the committed batches.
    Replicas,
    /// Retention removes only records that are due.
    Retention,
    /// A record has the result that its transaction's program was told.
    Transactions,
    /// An input record produces at most one result, and is never skipped without one.
    ExactlyOnce,
    /// A consumer with read_committed gets exactly the committed records.
    ReadCommitted,
    /// A transactional producer is not fenced without a cause.
    Fencing,
    /// A share group delivers a record until it is acknowledged, and never afterwards.
    ShareGroup,
    /// An error of a consumer or of a transaction has a cause.
    Errors,
    /// An error under faults needs no cause, because it is safe. This only counts them.
    SafeErrors,
    /// A transaction ends, its writer and its reader go on, and the processors reach each input.
    TransactionsEnd,
    /// The cluster, the producers and the consumers work again when the faults are healed.
    Recovery,
    /// A run reaches its end, so that all other checks apply.
    Runs,
}

/// For each check: how many items it has judged (`None`), and how many were exempted by each
/// excuse.
#[derive(Debug, Default)]
pub struct Tally(BTreeMap<Check, BTreeMap<Option<Excuse>, u64>>);

impl Tally {
    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Self) {
        for (check, counts) in &other.0 {
            for (excuse, count) in counts {
                *self.0.entry(*check).or_default().entry(*excuse).or_default() += count;
            }
        }
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:<16}{:>10}{:>9}{:>10}  excuses", "check", "judged", "excused", "% judged")?;
        for (check, counts) in &self.0 {
            let all = counts.values().sum::<u64>();
            let judged = counts.get(&None).copied().unwrap_or(0);
            let name = format!("{check:?}");
            let percent = judged as f64 * 100.0 / all as f64;
            let excuses = counts
                .iter()
                .filter_map(|(excuse, count)| Some(format!("  {:?} {count}", (*excuse)?)));
            writeln!(
                f,
                "{name:<16}{judged:>10}{:>9}{percent:>10.2}{}",
                all - judged,
                excuses.collect::<String>()
            )?;
        }
        Ok(())
    }
}

/// What the checkers have found in a run.
#[derive(Debug, Default)]
pub struct Verdict {
    /// The broken guarantees. The text before the first colon is the kind.
    pub violations: Vec<String>,
    /// The broken guarantees that have an excuse. They are far fewer than the excused items of the
    /// tally, most of which are correct.
    pub excused: Vec<(Excuse, String)>,
    /// How much was judged and excused.
    pub tally: Tally,
}

impl Verdict {
    /// Counts one item, such as a record or a commit, and keeps its violation unless it has an
    /// excuse.
    ///
    /// An event that affects an item counts as its excuse even if the item is correct, because the
    /// check could not have failed. Where the excuse is an event between two items, such as two
    /// results of one input, it counts only if both exist.
    pub(crate) fn judge(
        &mut self,
        check: Check,
        excuse: Option<Excuse>,
        violation: Option<String>,
    ) {
        *self.tally.0.entry(check).or_default().entry(excuse).or_default() += 1;

        let Some(violation) = violation else { return };
        match excuse {
            Some(excuse) => self.excused.push((excuse, violation)),
            None => self.violations.push(violation),
        }
    }

    /// Runs some of the checkers, and returns their violations.
    #[cfg(test)]
    pub(super) fn of(history: &crate::history::History, checks: &[super::Checker]) -> Vec<String> {
        let mut verdict = Self::default();
        checks.iter().for_each(|check| check(history, &mut verdict));
        verdict.violations
    }
}
