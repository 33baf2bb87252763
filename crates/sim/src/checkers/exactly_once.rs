//! Checks transactions: each one is all or nothing and ends as its program was told, each input has
//! one result, and a consumer with read_committed gets exactly the committed records.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::markers::{TransactionState, Written, first_unknown, written};
use super::verdict::{Check, Verdict};
use crate::history::{
    Excuse, History, ReadPass, SendOutcome, TransactionAttempt, TransactionHistory,
};
use crate::plan::{LEDGER, OUTPUT, TOPIC};

pub(super) fn check(history: &History, verdict: &mut Verdict) {
    if history.transactions.attempts.is_empty() && history.transactions.passes.is_empty() {
        return;
    }
    let output = written(history, &[LEDGER, OUTPUT]);
    check_attempts(history, &output, verdict);
    check_inputs(history, &output, verdict);
    history.transactions.passes.iter().for_each(|pass| check_pass(history, pass, &output, verdict));
    check_end(history, verdict);
}

/// For each record whose transaction has an unknown outcome, the reason why it is exempt from the
/// checks. The key is the record's index.
fn unknown_records(output: &[Written]) -> BTreeMap<usize, Excuse> {
    output.iter().filter_map(|written| Some((written.index?, written.excuse()?))).collect()
}

fn check_attempts(history: &History, output: &[Written], verdict: &mut Verdict) {
    let attempts = &history.transactions.attempts;
    let records = &history.transactions.records;
    let unknown = unknown_records(output);
    let mut committed = BTreeMap::<usize, &Written>::new();
    for written in output {
        let sent = written.index.and_then(|index| Some((index, records.get(index)?)));
        let sent = sent.filter(|(_, record)| record.digest == written.id.digest);
        verdict.judge(
            Check::Content,
            None,
            sent.is_none().then(|| format!("invented: no program has sent {written:?}")),
        );
        let Some((index, record)) =
            sent.filter(|_| written.transaction_state == TransactionState::Committed)
        else {
            continue;
        };
        // A leader that has forgotten the producer writes a retry again, and acknowledges that
        // copy.
        let log = &history.archive.logs[&(written.topic_id, written.id.partition)];
        let forgotten = |one: i64, other: i64| {
            let between = one.min(other) + 1..=one.max(other);
            log.forgotten_producers
                .iter()
                .find(|of| between.contains(&of.offset))
                .map(|of| of.cause)
        };
        let (kind, excuse) = match (committed.insert(index, written), record.outcome) {
            (Some(first), _) => (
                Some("written twice in a transaction"),
                forgotten(first.id.offset, written.id.offset),
            ),
            (_, SendOutcome::Dropped) => (Some("written after its send was dropped"), None),
            (_, SendOutcome::Delivered(partition, offset))
                if (partition, offset) != (written.id.partition, written.id.offset) =>
            {
                (Some("delivered to another offset"), forgotten(offset, written.id.offset))
            }
            _ => (None, None),
        };
        verdict.judge(
            Check::Duplicates,
            excuse,
            kind.map(|kind| format!("{kind}: {record:?} is {written:?}")),
        );
    }
    let mut members = vec![Vec::new(); attempts.len()];
    for (index, record) in records.iter().enumerate() {
        if record.outcome != SendOutcome::Dropped {
            members[record.attempt].push(index);
        }
    }
    for (attempt, members) in attempts.iter().zip(members) {
        let is_partly_visible = members.iter().any(|index| committed.contains_key(index));
        for index in members {
            let kind = match (committed.contains_key(&index), attempt.is_committed) {
                (false, Some(true)) => Some("committed but missing"),
                (false, None) if is_partly_visible => Some("partly visible"),
                (false, _) => None,
                (true, Some(false)) => Some("aborted but visible"),
                (true, _) if attempt.commit_called_at.is_none() => Some("visible without a commit"),
                (true, _) if records[index].outcome == SendOutcome::Failed => {
                    Some("committed with a failed record")
                }
                (true, _) => was_fenced(history, attempt).then_some("committed by a zombie"),
            };
            let violation = kind
                .map(|kind| format!("{kind}: record {index}: {:?}: {attempt:?}", records[index]));
            verdict.judge(Check::Transactions, unknown.get(&index).copied(), violation);
        }
    }
}

/// Whether a later producer with the same transactional.id was built before the commit began.
fn was_fenced(history: &History, attempt: &TransactionAttempt) -> bool {
    let own = &history.instances[attempt.instance];
    history.instances.iter().filter(|other| other.machine == own.machine).any(|other| {
        own.initialized_at < Some(other.started_at)
            && other.initialized_at.is_some_and(|at| Some(at) < attempt.commit_called_at)
    })
}

fn check_inputs(history: &History, output: &[Written], verdict: &mut Verdict) {
    let inputs = written(history, &[TOPIC, LEDGER]);
    let inputs: BTreeMap<_, _> = inputs.iter().map(|input| (input.id, input)).collect();
    let attempts = &history.transactions.attempts;
    let records = &history.transactions.records;
    for (record, id) in records.iter().filter_map(|record| Some((record, record.input?))) {
        let input = inputs.get(&id);
        let violation =
            input.is_none_or(|input| input.transaction_state != TransactionState::Committed);
        let violation =
            violation.then(|| format!("uncommitted input: a processor has read {record:?}"));
        verdict.judge(Check::ReadCommitted, input.and_then(|input| input.excuse()), violation);
    }
    let mut results = BTreeMap::new();
    for written in
        output.iter().filter(|written| written.transaction_state == TransactionState::Committed)
    {
        if let Some(record) = written.index.and_then(|index| records.get(index))
            && let Some(input) = record.input.and_then(|id| inputs.get(&id))
            && let Some((other_index, other)) =
                results.insert(input.id, (written.index, record.attempt))
            // `check_attempts` judges two copies of one record.
            && other_index != written.index
        {
            let [from, until] = [other.min(record.attempt), other.max(record.attempt)]
                .map(|index| attempts[index].began_at);
            let excuse = history.expired_offset((input.topic, input.id.partition), from, until);
            let violation = format!(
                "processed twice: {input:?} in transactions {other} and {}",
                record.attempt
            );
            verdict.judge(Check::ExactlyOnce, excuse, Some(violation));
        }
    }
}

fn check_pass(history: &History, pass: &ReadPass, output: &[Written], verdict: &mut Verdict) {
    let of_pass =
        |written: &&Written| (written.topic, written.id.partition) == (pass.topic, pass.partition);
    let log: BTreeMap<_, _> =
        output.iter().filter(of_pass).map(|written| (written.id, written)).collect();
    let name = format!("{}-{} from offset {}", pass.topic, pass.partition, pass.from);
    let mut next = pass.from;
    for read in &pass.reads {
        let written = log.get(&read.id);
        let record = written.and_then(|written| history.transactions.records.get(written.index?));
        let called_at = record
            .and_then(|record| history.transactions.attempts[record.attempt].commit_called_at);
        let position = std::mem::replace(&mut next, read.id.offset + 1);
        let was_reset = |of: &Written| {
            position < history.log_start_offset(of.topic_id, pass.partition, read.at)
        };
        let (kind, excuse) = match written {
            None => (Some("read but not in the log"), None),
            Some(written) if written.transaction_state != TransactionState::Committed => {
                (Some("aborted record was read"), written.excuse())
            }
            _ if called_at.is_none_or(|at| at > read.at) => (Some("open record was read"), None),
            Some(written) if read.id.offset < position => (
                Some("read again without a seek"),
                was_reset(written).then_some(Excuse::PositionRemoved),
            ),
            _ => (None, None),
        };
        verdict.judge(
            Check::ReadCommitted,
            excuse,
            kind.map(|kind| format!("{kind}: {name}: {read:?}")),
        );
    }
    let (end, at) = pass.reached;
    let read: BTreeSet<_> = pass.reads.iter().map(|read| read.id).collect();
    for written in log.values().filter(|written| (pass.from..end).contains(&written.id.offset)) {
        let Written { topic_id, id, .. } = **written;
        if written.transaction_state == TransactionState::Committed
            && !read.contains(&id)
            && !history.may_be_removed(topic_id, id.partition, id.offset, at)
        {
            let violation = format!("committed record was skipped: {name}: {written:?}");
            verdict.judge(Check::ReadCommitted, None, Some(violation));
        }
    }
}

/// Whether the programs have done all the work that is expected of them.
pub(crate) fn is_finished(history: &History) -> bool {
    let mut verdict = Verdict::default();
    check_end(history, &mut verdict);
    verdict.violations.is_empty()
}

/// Finds the work that the programs have not done yet.
fn check_end(history: &History, verdict: &mut Verdict) {
    let transactions = &history.transactions;
    let stuck = stuck_on_oversized_batches(history);
    let too_large = |machine: u32| stuck.contains(&machine).then_some(Excuse::RequestTooLarge);
    for machine in &transactions.writers {
        let is_done = history
            .instances
            .iter()
            .any(|instance| instance.machine == *machine && instance.is_done);
        let violation =
            (!is_done).then(|| format!("no commit after healing: the writer on c{machine}"));
        verdict.judge(Check::TransactionsEnd, too_large(*machine).filter(|_| !is_done), violation);
    }
    let all = written(history, &[TOPIC, LEDGER, OUTPUT]);
    let firsts = first_unknown(&all);
    let last_reader = transactions.passes.iter().map(|pass| pass.instance).max();
    let of_last_reader =
        transactions.passes.iter().filter(|pass| Some(pass.instance) == last_reader);
    let last_passes: BTreeMap<_, _> =
        of_last_reader.map(|pass| ((pass.topic, pass.partition), pass)).collect();
    for written in all.iter().filter(|written| written.topic != TOPIC) {
        let pass = last_passes.get(&(written.topic, written.id.partition));
        let is_unread = pass.is_some_and(|pass| written.id.offset >= pass.reached.0)
            && written.is_kept(history);
        let (kind, excuse) = match written.transaction_state {
            TransactionState::Open => {
                let record = written.index.and_then(|index| transactions.records.get(index));
                let excuse = record.and_then(|record| {
                    let machine = machine_of(history, &transactions.attempts[record.attempt]);
                    let mut later = transactions.attempts[record.attempt + 1..].iter();
                    too_large(machine)
                        .filter(|_| later.all(|attempt| machine_of(history, attempt) != machine))
                });
                (Some("hanging transaction"), excuse)
            }
            TransactionState::Committed if is_unread => {
                (Some("never read"), written.blocked_by(&firsts))
            }
            _ => (None, written.excuse()),
        };
        verdict.judge(
            Check::TransactionsEnd,
            excuse,
            kind.map(|kind| format!("{kind}: {written:?}")),
        );
    }
    if !transactions.rules.has_processors {
        return;
    }
    let results =
        all.iter().filter(|written| written.transaction_state == TransactionState::Committed);
    let processed: BTreeSet<_> =
        results.filter_map(|written| transactions.records.get(written.index?)?.input).collect();
    // The inputs that may have one more result than the log shows.
    let unknown = unknown_records(&all).into_iter();
    let touched: BTreeMap<_, _> = unknown
        .filter_map(|(index, excuse)| Some((transactions.records.get(index)?.input?, excuse)))
        .collect();
    let starts = starts(history);
    let inputs = || {
        all.iter().filter(|input| {
            input.topic != OUTPUT && input.transaction_state == TransactionState::Committed
        })
    };
    // By topic and partition: the offset of the last input with a result.
    let with_result = inputs().filter(|input| processed.contains(&input.id));
    let lasts: BTreeMap<_, _> =
        with_result.map(|input| ((input.topic, input.id.partition), input.id.offset)).collect();
    for input in inputs() {
        let last = lasts.get(&(input.topic, input.id.partition));
        let touched = touched.get(&input.id).copied();
        if processed.contains(&input.id) {
            verdict.judge(Check::ExactlyOnce, touched, None);
            verdict.judge(Check::TransactionsEnd, None, None);
        } else if is_owed(history, &starts, input) {
            let excuse = touched.or_else(|| excuse_skipped(history, input));
            let violation = Some(format!("never processed: {input:?}"));
            if last.is_some_and(|last| *last > input.id.offset) {
                verdict.judge(Check::ExactlyOnce, excuse, violation);
            } else {
                // No later input has a result, so the processors have not skipped this one. They
                // are stuck before it.
                verdict.judge(Check::ExactlyOnce, touched, None);
                let unnoticed = unnoticed_partition(history, input).filter(|_| last.is_none());
                let mut processors =
                    stuck.iter().filter(|machine| !transactions.writers.contains(machine));
                let too_large = processors.next().map(|_| Excuse::RequestTooLarge);
                let excuse = excuse.or(input.blocked_by(&firsts)).or(unnoticed).or(too_large);
                verdict.judge(Check::TransactionsEnd, excuse, violation);
            }
        }
    }
}

/// The excuse for an input in a partition that its topic did not have at first, if the group has no
/// leader that could notice it.
fn unnoticed_partition(history: &History, input: &Written) -> Option<Excuse> {
    let is_added =
        input.topic == TOPIC && history.cluster.added_partitions.contains(&input.id.partition);
    (is_added && history.may_lack_group_leader()).then_some(Excuse::ReusedAssignment)
}

/// The machines that have sent a batch above socket.request.max.bytes since the healing, and whose
/// later transactions have all failed. Such a batch is resent until its transaction times out, and
/// the next transaction has the same records (docs/produce.md).
fn stuck_on_oversized_batches(history: &History) -> BTreeSet<u32> {
    let TransactionHistory { attempts, oversized_batches, .. } = &history.transactions;
    let is_stuck = |(machine, at): &&(u32, Duration)| {
        let later = attempts
            .iter()
            .filter(|attempt| attempt.began_at > *at && machine_of(history, attempt) == *machine);
        let results: Vec<_> = later.filter_map(|attempt| attempt.is_committed).collect();
        *at >= history.healed_at && !results.is_empty() && !results.contains(&true)
    };
    oversized_batches.iter().filter(is_stuck).map(|(machine, _)| *machine).collect()
}

fn machine_of(history: &History, attempt: &TransactionAttempt) -> u32 {
    history.instances[attempt.instance].machine
}

/// The offset from which the group must process each partition, whatever auto.offset.reset is
/// (behaviour transactions_80).
fn starts(history: &History) -> BTreeMap<(String, i32), i64> {
    let mut starts = history.transactions.first_returned.clone();
    let committed =
        history.transactions.attempts.iter().filter(|attempt| attempt.is_committed == Some(true));
    for (partition, position) in committed.flat_map(|attempt| &attempt.positions) {
        starts
            .entry(partition.clone())
            .and_modify(|start| *start = *position.min(start))
            .or_insert(*position);
    }
    starts
}

/// Whether the settings promise a result for an input.
fn is_owed(history: &History, starts: &BTreeMap<(String, i32), i64>, input: &Written) -> bool {
    // A position that is no longer in the log is reset to its end.
    let is_after = |start: &i64| {
        input.id.offset >= *start
            && !history.may_be_removed(input.topic_id, input.id.partition, *start, Duration::MAX)
    };
    let start = starts.get(&(input.topic.to_owned(), input.id.partition));
    input.is_kept(history)
        && (history.transactions.rules.starts_at_beginning || start.is_some_and(is_after))
}

/// The excuse for an input that the processors have passed without a result, because
/// auto.offset.reset has applied again.
fn excuse_skipped(history: &History, input: &Written) -> Option<Excuse> {
    if history.transactions.rules.starts_at_beginning {
        return None;
    }
    history.expired_offset((input.topic, input.id.partition), Duration::ZERO, Duration::MAX)
}
