//! Checks the output of transactions: each input has one result, a committed transaction is complete, and an aborted one is invisible.

use std::collections::BTreeMap;

use super::leader_logs;
use crate::history::{History, TransactionHistory};

pub(super) fn check(history: &History) -> Vec<String> {
    let TransactionHistory { attempts, read, logged, hanging, errors, .. } = &history.transactions;
    if read.is_empty() {
        return Vec::new();
    }
    let mut violations: Vec<_> = errors.iter().map(|error| format!("processor failed: {error}")).collect();
    let (mut results, mut visible) = (BTreeMap::new(), vec![0; attempts.len()]);
    for record in read.values().flatten() {
        visible[record.attempt] += 1;
        if let Some(other) = results.insert(record.input, record.attempt) {
            violations.push(format!(
                "processed twice: {:?} in transactions {other} and {}",
                record.input, record.attempt
            ));
        }
    }
    let inputs = leader_logs(history)
        .flat_map(|(partition, log)| log.records.iter().map(move |input| (partition, input.offset)));
    violations.extend(
        inputs
            .filter(|input| !results.contains_key(input))
            .map(|input| format!("never processed: {input:?}")),
    );
    for (index, (attempt, visible)) in attempts.iter().zip(visible).enumerate() {
        let kind = match attempt.is_committed {
            Some(true) if visible < attempt.records => "committed but missing",
            Some(false) if visible > 0 => "aborted but visible",
            None if visible > 0 && visible < attempt.records => "partly visible",
            _ => continue,
        };
        violations.push(format!(
            "{kind}: {visible} of {} results of transaction {index} were read",
            attempt.records
        ));
    }
    for (broker, partition) in logged
        .iter()
        .filter(|((_, partition), records)| read.get(partition) != Some(records))
        .map(|(log, _)| log)
    {
        violations.push(format!(
            "markers differ: output {partition} of b{broker} has other committed records than were read"
        ));
    }
    violations.extend(hanging.iter().map(|(broker, partition, id)| {
        format!("hanging transaction: producer {id} in output {partition} of b{broker}")
    }));
    violations
}
