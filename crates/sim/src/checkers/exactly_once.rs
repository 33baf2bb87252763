//! Checks transactions: each one is all or nothing and ends as its program was told, each input has one result, and a consumer with
//! read_committed gets exactly the committed records.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::markers::{Fate, Written, has_fenced_batch, written};
use crate::history::{History, ReadPass, SendOutcome, TransactionAttempt};
use crate::plan::{LEDGER, OUTPUT, TOPIC};

pub(super) fn check(history: &History) -> Vec<String> {
    if history.transactions.attempts.is_empty() && history.transactions.passes.is_empty()
        || has_lost_promises(history)
    {
        return Vec::new();
    }
    let output = written(history, &[LEDGER, OUTPUT]);
    let mut violations = check_attempts(history, &output);
    violations.extend(check_inputs(history, &output));
    violations.extend(history.transactions.passes.iter().flat_map(|pass| check_pass(history, pass, &output)));
    if !history.transactions.rules.may_never_commit {
        violations.extend(unfinished(history));
    }
    violations
}

/// A lost marker, offset or state of a coordinator ends all promises of transactions. So does a late batch of a fenced producer that
/// has expired, if nothing verifies it (docs/limits.md).
fn has_lost_promises(history: &History) -> bool {
    history.has_lost_any()
        || (history.transactions.rules.lacks_verification
            && history.cluster.may_pass(history.cluster.producer_id_expiration)
            && has_fenced_batch(history))
}

fn check_attempts(history: &History, output: &[Written]) -> Vec<String> {
    let (attempts, records) = (&history.transactions.attempts, &history.transactions.records);
    let mut violations = Vec::new();
    let mut committed = BTreeMap::<usize, &Written>::new();
    for written in output.iter().filter(|written| written.fate == Fate::Committed) {
        let Some((index, record)) = written.index.and_then(|index| Some((index, records.get(index)?))) else {
            violations.push(format!("invented: no program has sent {written:?}"));
            continue;
        };
        // As in Kafka, a replica that joins after retention has removed a batch does not know its sequence numbers.
        let is_kept = |first: &Written| {
            first.id.offset >= history.log_start_offset(first.topic_id, first.id.partition, Duration::MAX)
        };
        let kind = match record.outcome {
            _ if committed.contains_key(&index) && !is_kept(committed[&index]) => continue,
            _ if committed.insert(index, written).is_some() => "written twice in a transaction",
            SendOutcome::Dropped => "written after its send was dropped",
            SendOutcome::Delivered(partition, offset)
                if (partition, offset) != (written.id.partition, written.id.offset) && is_kept(written) =>
            {
                "delivered to another offset"
            }
            _ => continue,
        };
        violations.push(format!("{kind}: {record:?} is {written:?}"));
    }
    // The records of each transaction: how many the program has sent, and how many are committed.
    let mut counts = vec![(0, 0, false); attempts.len()];
    for (index, record) in
        records.iter().enumerate().filter(|(_, record)| record.outcome != SendOutcome::Dropped)
    {
        let (sent, visible, has_failure) = &mut counts[record.attempt];
        *sent += 1;
        *visible += usize::from(committed.contains_key(&index));
        *has_failure |= record.outcome == SendOutcome::Failed;
    }
    for (index, (attempt, (sent, visible, has_failure))) in attempts.iter().zip(counts).enumerate() {
        let kind = match attempt.is_committed {
            Some(true) if visible < sent => "committed but missing",
            _ if visible == 0 => continue,
            Some(false) => "aborted but visible",
            _ if attempt.commit_called_at.is_none() => "visible without a commit",
            _ if has_failure => "committed with a failed record",
            _ if visible < sent => "partly visible",
            _ if was_fenced(history, attempt) => "committed by a zombie",
            _ => continue,
        };
        violations.push(format!("{kind}: {visible} of {sent} records of transaction {index} are committed"));
    }
    violations
}

/// Whether a later producer with the same transactional.id was built before the commit began.
fn was_fenced(history: &History, attempt: &TransactionAttempt) -> bool {
    let own = &history.instances[attempt.instance];
    history.instances.iter().filter(|other| other.machine == own.machine).any(|other| {
        own.initialized_at < Some(other.started_at)
            && other.initialized_at.is_some_and(|at| Some(at) < attempt.commit_called_at)
    })
}

fn check_inputs(history: &History, output: &[Written]) -> Vec<String> {
    let inputs = written(history, &[TOPIC, LEDGER]);
    let committed: BTreeSet<_> =
        inputs.iter().filter(|input| input.fate == Fate::Committed).map(|input| input.id).collect();
    let records = &history.transactions.records;
    let foreign =
        records.iter().filter(|record| record.input.is_some_and(|input| !committed.contains(&input)));
    let mut violations: Vec<_> =
        foreign.map(|record| format!("uncommitted input: a processor has read {record:?}")).collect();
    let mut results = BTreeMap::new();
    for written in output.iter().filter(|written| written.fate == Fate::Committed) {
        if let Some(record) = written.index.and_then(|index| records.get(index))
            && let Some(input) = record.input
            && let Some(other) = results.insert(input, record.attempt)
            && !history.may_expire_offsets()
        {
            violations
                .push(format!("processed twice: {input:?} in transactions {other} and {}", record.attempt));
        }
    }
    violations
}

fn check_pass(history: &History, pass: &ReadPass, output: &[Written]) -> Option<String> {
    let of_pass = |written: &&Written| (written.topic, written.id.partition) == (pass.topic, pass.partition);
    let log: BTreeMap<_, _> =
        output.iter().filter(of_pass).map(|written| (written.id.offset, written)).collect();
    let name = format!("{}-{} from offset {}", pass.topic, pass.partition, pass.from);
    let mut next = pass.from;
    for read in &pass.reads {
        let record = read.record.and_then(|index| history.transactions.records.get(index));
        let called_at =
            record.and_then(|record| history.transactions.attempts[record.attempt].commit_called_at);
        let kind = match log.get(&read.offset).filter(|written| written.index == read.record) {
            None => "read but not in the log",
            Some(written) if written.fate != Fate::Committed => "aborted record was read",
            _ if called_at.is_none_or(|at| at > read.at) => "open record was read",
            _ if read.offset < std::mem::replace(&mut next, read.offset + 1) => "read again without a seek",
            _ => continue,
        };
        return Some(format!("{kind}: {name}: {read:?}"));
    }
    let (end, at) = pass.reached;
    let offsets: BTreeSet<_> = pass.reads.iter().map(|read| read.offset).collect();
    let skipped = log.range(pass.from..end.max(pass.from)).find(|(offset, written)| {
        written.fate == Fate::Committed
            && !offsets.contains(offset)
            && !history.may_be_removed(written.topic_id, pass.partition, **offset, at)
    });
    skipped.map(|(_, written)| format!("committed record was skipped: {name}: {written:?}"))
}

/// Returns the work that the programs have not done yet. At the end of a run, each entry is a violation.
pub(crate) fn unfinished(history: &History) -> Vec<String> {
    let transactions = &history.transactions;
    if has_lost_promises(history) {
        return Vec::new();
    }
    let is_done = |machine: &&u32| {
        history.instances.iter().any(|instance| instance.machine == **machine && instance.is_done)
    };
    let writers = transactions.writers.iter().filter(|machine| !is_done(machine));
    let mut unfinished: Vec<_> =
        writers.map(|machine| format!("no commit after healing: the writer on c{machine}")).collect();
    let output = written(history, &[LEDGER, OUTPUT]);
    let open = output.iter().find(|written| written.fate == Fate::Open);
    unfinished.extend(open.map(|written| format!("hanging transaction: {written:?}")));
    let last_reader = transactions.passes.iter().map(|pass| pass.instance).max();
    let of_last_reader = transactions.passes.iter().filter(|pass| Some(pass.instance) == last_reader);
    let last_passes: BTreeMap<_, _> =
        of_last_reader.map(|pass| ((pass.topic, pass.partition), pass)).collect();
    let unread = output.iter().filter(|written| written.fate == Fate::Committed).find(|written| {
        let pass = last_passes.get(&(written.topic, written.id.partition));
        pass.is_some_and(|pass| written.id.offset >= pass.reached.0) && written.is_kept(history)
    });
    unfinished.extend(unread.map(|written| format!("never read: {written:?}")));
    if transactions.rules.has_processors {
        let results = output.iter().filter(|written| written.fate == Fate::Committed);
        let processed: BTreeSet<_> =
            results.filter_map(|written| transactions.records.get(written.index?)?.input).collect();
        let starts = starts(history);
        let missing = written(history, &[TOPIC, LEDGER]).into_iter().find(|input| {
            input.fate == Fate::Committed
                && !processed.contains(&input.id)
                && is_owed(history, &starts, input)
        });
        unfinished.extend(missing.map(|input| format!("never processed: {input:?}")));
    }
    unfinished
}

/// The offset from which the group must process each partition, whatever auto.offset.reset is (transactions_80).
fn starts(history: &History) -> BTreeMap<(String, i32), i64> {
    let mut starts = history.transactions.first_returned.clone();
    let committed = history.transactions.attempts.iter().filter(|attempt| attempt.is_committed == Some(true));
    for (partition, position) in committed.flat_map(|attempt| &attempt.positions) {
        starts
            .entry(partition.clone())
            .and_modify(|start| *start = *position.min(start))
            .or_insert(*position);
    }
    starts
}

fn is_owed(history: &History, starts: &BTreeMap<(String, i32), i64>, input: &Written) -> bool {
    // Offsets that name their topic can reach a new topic before the client knows of it (docs/limits.md).
    let rules = &history.transactions.rules;
    if (!rules.has_v2 || rules.has_old_brokers) && input.is_below_stray_offset(history) {
        return false;
    }
    if rules.starts_at_beginning {
        return input.is_kept(history);
    }
    // A position that is no longer in the log is reset to its end.
    let is_stable = history.archive.topic_ids(input.topic).count() == 1 && !history.may_expire_offsets();
    starts.get(&(input.topic.to_owned(), input.id.partition)).is_some_and(|start| {
        let has_start = !history.may_be_removed(input.topic_id, input.id.partition, *start, Duration::MAX);
        is_stable && has_start && input.id.offset >= *start && input.is_kept(history)
    })
}
