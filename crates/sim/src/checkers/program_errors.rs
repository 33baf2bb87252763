//! Checks that the world explains the errors of the programs with transactions and in share groups.

use std::time::Duration;

use milena::{ErrorCode, ErrorKind, Fault};

use super::group::OFFSETS_TOPIC;
use crate::history::{History, Instance, ProgramError};

/// A producer repeats its first InitProducerId only after this time (transactions_20).
const FIRST_INIT_PAUSE: Duration = Duration::from_secs(2);

/// The default of transaction.timeout.ms.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(60);

/// The default of transactional.id.expiration.ms.
const ID_EXPIRATION: Duration = Duration::from_hours(7 * 24);

/// The errors of a producer or a static member that was replaced.
const FENCED: [ErrorCode; 5] = [
    ErrorCode::PRODUCER_FENCED,
    ErrorCode::INVALID_PRODUCER_EPOCH,
    ErrorCode::INVALID_PRODUCER_ID_MAPPING,
    ErrorCode::INVALID_TXN_STATE,
    ErrorCode::FENCED_INSTANCE_ID,
];

pub(super) fn check(history: &History) -> Vec<String> {
    let mut violations = Vec::new();
    for instance in &history.instances {
        let name = &instance.name;
        if let Some(init) =
            instance.inits.iter().find(|init| instance.initialized_at.is_some_and(|at| init.at > at))
        {
            violations.push(format!("initialized again: {name} would fence its successor: {init:?}"));
        }
        let unexplained = instance.errors.iter().find(|error| !is_explained(history, instance, error));
        violations.extend(
            unexplained
                .map(|ProgramError { at, error }| format!("unexplained error: {name} at {at:?}: {error}")),
        );
    }
    violations
}

fn is_explained(history: &History, instance: &Instance, ProgramError { at, error }: &ProgramError) -> bool {
    match (error.kind(), error.code()) {
        (ErrorKind::Bug, _) => false,
        _ if history.injected_errors.iter().any(|(machine, ..)| *machine == instance.machine) => true,
        (ErrorKind::Unsupported, _) if history.transactions.rules.has_old_brokers => true,
        // As in Kafka, the next coordinator knows a static member's new id only if its rebalance was complete.
        (_, Some(ErrorCode::FENCED_INSTANCE_ID)) if history.has_moved(OFFSETS_TOPIC, Duration::ZERO, *at) => {
            true
        }
        // As in Kafka, offsets meet a fatal error if their transaction times out between their verification and their write.
        (_, Some(ErrorCode::INVALID_PRODUCER_EPOCH)) if may_time_out_early(history, instance) => true,
        (_, Some(code)) if error.is_fatal() && FENCED.contains(&code) => {
            may_be_fenced(history, instance, *at)
        }
        (_, Some(ErrorCode::INVALID_TRANSACTION_TIMEOUT)) => true,
        (ErrorKind::Config | ErrorKind::Corrupt | ErrorKind::Unsupported | ErrorKind::NotAuthorized, _) => {
            false
        }
        // The programs make no call in a wrong state.
        (ErrorKind::Refused, None) => error.fault() != Fault::Caller,
        _ => !error.is_fatal(),
    }
}

/// Whether a jump of a clock may let the coordinator abort a transaction before the producer does.
fn may_time_out_early(history: &History, instance: &Instance) -> bool {
    history.cluster.clock_skew_max >= instance.transaction_timeout.unwrap_or(TRANSACTION_TIMEOUT)
}

fn may_be_fenced(history: &History, own: &Instance, at: Duration) -> bool {
    let rules = &history.transactions.rules;
    let others =
        history.instances.iter().filter(|other| other.machine == own.machine && other.name != own.name);
    let has_rival = others.filter(|other| other.started_at <= at).any(|other| {
        other.ended_at.is_none_or(|ended_at| ended_at > own.started_at)
            || other.inits.iter().any(|init| !init.has_response)
    });
    let last_init = own.inits.last().map_or(Duration::ZERO, |init| init.at);
    let has_late_copy =
        own.inits.iter().any(|init| !init.has_response && init.at + FIRST_INIT_PAUSE <= last_init);
    // As in Kafka, only the memory of a coordinator has the epoch before the last one.
    let has_repeated = matches!(own.raised_from[..], [.., before, last] if before == last);
    // Without it, the coordinator cannot tell a transaction that has timed out from a replaced producer.
    let may_have_timed_out = may_time_out_early(history, own);
    // Below version 2, the coordinator fences a producer whose transaction has timed out.
    has_rival
        || has_late_copy
        || ((has_repeated || may_have_timed_out)
            && history.has_moved("__transaction_state", own.started_at, at))
        || !rules.has_v2
        || rules.has_old_brokers
        || rules.may_expire_ids
        || history.cluster.clock_skew_max >= ID_EXPIRATION
        || history.has_lost_any()
}
