//! Checks the errors that programs get.
//!
//! Under faults, almost any call can fail for a good reason, and a checker that demands the cause
//! of each error has to model all faults. So an error is only counted there if it is safe: it
//! claims nothing false, and the program can go on. The other checkers make sure that the work
//! resumes when the faults end. A fatal error, an error that claims something, and any error in a
//! world without faults need a cause. `ErrorKind::Bug` has none.
//!
//! This module judges transactional programs and share consumers. `positions` applies the same
//! rules to the other consumers, and `failures` requires a cause for each queued record that fails.

use std::ops::RangeInclusive;
use std::time::Duration;

use milena::{ErrorCode, ErrorKind};
use milena_protocol::messages::{TransactionLogKey, TransactionLogValue};
use milena_protocol::{ApiKey, Decoder, Message};

use super::verdict::{Check, Verdict};
use crate::history::{
    Excuse, Failure, History, Instance, OFFSETS_TOPIC, Outcome, ProgramError, SendOutcome, Step,
    TRANSACTIONS_TOPIC, TransactionHistory,
};
use crate::plan::PROCESSOR_GROUP;

/// A producer repeats its first InitProducerId only after this time (behaviour transactions_20).
const FIRST_INIT_PAUSE: Duration = Duration::from_secs(2);

/// The default of transaction.timeout.ms.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(60);

/// The state of a transaction whose abort is decided, in the log of its coordinator.
const PREPARE_ABORT: i8 = 3;

/// The errors of a producer or a static member that was replaced.
const FENCED: [ErrorCode; 5] = [
    ErrorCode::PRODUCER_FENCED,
    ErrorCode::INVALID_PRODUCER_EPOCH,
    ErrorCode::INVALID_PRODUCER_ID_MAPPING,
    ErrorCode::INVALID_TXN_STATE,
    ErrorCode::FENCED_INSTANCE_ID,
];

pub(super) fn check(history: &History, verdict: &mut Verdict) {
    for instance in &history.instances {
        let name = &instance.name;
        if let Some(init) = instance
            .inits
            .iter()
            .find(|init| instance.initialized_at.is_some_and(|at| init.at > at))
        {
            verdict
                .violations
                .push(format!("initialized again: {name} would fence its successor: {init:?}"));
        }
        // A fenced producer returns the same error from each further call.
        let fence = instance.errors.iter().find(|error| is_fence(error));
        if fence.is_none() && instance.initialized_at.is_some() {
            verdict.judge(Check::Fencing, None, None);
        }
        for found @ ProgramError { at, error, .. } in
            instance.errors.iter().filter(|error| !is_fence(error)).chain(fence)
        {
            if history.has_faults && is_safe(&error.into()) {
                verdict.judge(Check::SafeErrors, None, None);
                continue;
            }
            let violation = (!has_cause(history, instance, found)).then(|| {
                format!("unexplained error: {name} at {at:?}: {:?}: {error}", error.kind())
            });
            let excuse = violation.as_ref().and_then(|_| excuse(history, instance, found));
            verdict.judge(
                if is_fence(found) { Check::Fencing } else { Check::Errors },
                excuse,
                violation,
            );
        }
    }
}

/// Whether an error says no more than that a call has not succeeded, and leaves the client usable.
pub(super) fn is_safe(failure: &Failure) -> bool {
    let claims_nothing_false = match failure.kind {
        ErrorKind::Unreachable
        | ErrorKind::Timeout
        | ErrorKind::BufferFull
        | ErrorKind::RebalanceInProgress
        | ErrorKind::CommitFailed => true,
        // The program notes that its transaction is aborted, and `exactly_once` compares that with
        // the log.
        ErrorKind::Aborted => true,
        // The client only passes on what a broker has said.
        ErrorKind::Refused | ErrorKind::Fenced | ErrorKind::UnknownTopic => failure.code.is_some(),
        // The others make a claim about the log, the settings, the broker's version or the program,
        // or they admit a bug.
        _ => false,
    };
    claims_nothing_false && !failure.is_fatal
}

/// Finds the errors with which a client has admitted a bug. No fault and no setting excuses them.
pub(super) fn find_bugs(history: &History) -> Vec<String> {
    let of_records = history.sent.values().filter_map(|sent| match &sent.outcome {
        Some((_, Outcome::Failed(failure))) => Some(failure.clone()),
        _ => None,
    });
    let of_consumers = history.consumers.events.iter().filter_map(|event| match &event.step {
        Step::Failed(failure) | Step::CommitFailed(failure) => Some(failure.clone()),
        _ => None,
    });
    let of_programs =
        history.instances.iter().flat_map(|of| &of.errors).map(|of| Failure::from(&of.error));
    let ignored = history.ignored_errors.iter().cloned();
    let bugs = of_records
        .chain(of_consumers)
        .chain(of_programs)
        .chain(ignored)
        .filter(|failure| failure.kind == ErrorKind::Bug);
    bugs.map(|failure| format!("a bug in the client: {}", failure.text)).collect()
}

fn is_fence(ProgramError { error, .. }: &ProgramError) -> bool {
    error.is_fatal() && error.code().is_some_and(|code| FENCED.contains(&code))
}

fn has_cause(
    history: &History,
    instance: &Instance,
    found @ ProgramError { at, error, .. }: &ProgramError,
) -> bool {
    let mut injected = history.injected_into(instance.machine, instance.started_at, *at);
    match (error.kind(), error.code()) {
        (ErrorKind::Bug, _) => false,
        (_, Some(code))
            if !code.is_retriable() && injected.any(|of| of.code == code && !of.is_recoverable) =>
        {
            true
        }
        _ if is_fence(found) => was_replaced(history, instance, *at),
        (_, Some(ErrorCode::INVALID_TRANSACTION_TIMEOUT)) => true,
        (_, Some(code)) if history.expected_errors.contains(&code) => true,
        // The consumer fetches ahead, so the program may get this error several transactions later.
        (ErrorKind::Corrupt, _) => {
            history.injected_into(instance.machine, instance.started_at, *at).any(|injected| {
                (injected.api, injected.code) == (ApiKey::Fetch, ErrorCode::CORRUPT_MESSAGE)
            })
        }
        (ErrorKind::Unsupported, _) => history.lacks_version_for(&error.to_string()),
        (ErrorKind::UnknownTopic, _) if instance.gives_up_missing_topics => true,
        (ErrorKind::Config | ErrorKind::NotAuthorized, _) => false,
        // The simulated programs never make a call in the wrong state, so such an error would be a
        // bug in the client.
        (ErrorKind::Refused, None) => false,
        _ => found.names_own_limit && !error.is_fatal(),
    }
}

fn excuse(
    history: &History,
    own: &Instance,
    found @ ProgramError { at, error, .. }: &ProgramError,
) -> Option<Excuse> {
    let since = last_sound_at(history, own, *at);
    // As in Kafka, a coordinator keeps the previous epoch only in memory. Without it, the
    // coordinator cannot tell a repeated request or a transaction that has timed out from a
    // replaced producer.
    let needs_last_epoch = matches!(own.raised_from[..], [.., before, last] if before == last)
        || may_time_out_early(history, own);
    let is_from_former_coordinator = history.transactions.former_coordinator_refusals.iter().any(
        |(machine, refused_at, code)| {
            (*machine, Some(*code)) == (own.machine, error.code())
                && (since..=*at).contains(refused_at)
        },
    );
    let mut injected = history.injected_into(own.machine, since, *at);
    let forgotten = forgotten_by_leader(history, own, since..=*at);
    let has_made_mistake = own.mistakes.iter().any(|made_at| (since..=*at).contains(made_at));
    match (error.kind(), error.code()) {
        (ErrorKind::Bug, _) => None,
        _ if injected.any(|of| {
            // The client has read a response to such an InitProducerId, but cannot know what the
            // coordinator has done.
            let is_confusing = !of.code.is_retriable()
                || of.api == ApiKey::InitProducerId
                || of.code == ErrorCode::CORRUPT_MESSAGE;
            is_confusing && !of.is_recoverable
        }) =>
        {
            Some(Excuse::InjectedError)
        }
        (_, Some(ErrorCode::FENCED_INSTANCE_ID))
            if history.group.has_unanswered_join(own.machine) =>
        {
            Some(Excuse::LateJoin)
        }
        (_, Some(ErrorCode::INVALID_PRODUCER_EPOCH))
            if error.to_string().contains(PROCESSOR_GROUP) && has_timed_out(history, own) =>
        {
            Some(Excuse::OffsetsAfterTimeout)
        }
        // As in Kafka, the next coordinator knows a static member's new id only if its rebalance
        // was complete.
        (_, Some(ErrorCode::FENCED_INSTANCE_ID))
            if history.has_moved(OFFSETS_TOPIC, own.started_at, *at) =>
        {
            Some(Excuse::CoordinatorMoved)
        }
        // A transaction cannot begin a new sequence, so it is aborted if a leader has forgotten its
        // producer.
        (_, Some(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER))
            if !error.is_fatal() && forgotten.is_some() =>
        {
            forgotten
        }
        (ErrorKind::Aborted | ErrorKind::CommitFailed | ErrorKind::RebalanceInProgress, _)
            if !error.is_fatal()
                && !has_made_mistake
                && history.group.has_assigned_since(since) =>
        {
            Some(Excuse::Rebalance)
        }
        (ErrorKind::RecordTooLarge | ErrorKind::UnknownPartition | ErrorKind::Closed, _)
            if has_made_mistake && !error.is_fatal() =>
        {
            Some(Excuse::OwnMistake)
        }
        _ if has_made_mistake && is_safe(&error.into()) => Some(Excuse::OwnMistake),
        _ if own.is_extreme && is_safe(&error.into()) => Some(Excuse::ExtremeSetting),
        _ if !is_fence(found) => None,
        // FindCoordinator has no epoch, so a client cannot tell that the answer to its lookup is
        // outdated.
        _ if is_from_former_coordinator => Some(Excuse::FormerCoordinator),
        _ if needs_last_epoch && history.has_moved(TRANSACTIONS_TOPIC, own.started_at, *at) => {
            Some(Excuse::CoordinatorMoved)
        }
        _ => None,
    }
}

/// Why a leader has forgotten the program's producer in this period, if one has.
fn forgotten_by_leader(
    history: &History,
    own: &Instance,
    period: RangeInclusive<Duration>,
) -> Option<Excuse> {
    let is_own = |producer_id| {
        history
            .sent_by(own.machine)
            .flat_map(|sent| &sent.attempts)
            .any(|attempt| attempt.producer_id == producer_id)
    };
    let mut all = history.archive.logs.values().flat_map(|log| &log.forgotten_producers);
    all.find(|forgotten| period.contains(&forgotten.at) && is_own(forgotten.producer_id))
        .map(|forgotten| forgotten.cause)
}

/// The start time of the program's last transaction that has written records and was committed
/// before `at`, or else the program's start. An error that the proxy has injected before then has
/// had its effect.
fn last_sound_at(history: &History, own: &Instance, at: Duration) -> Duration {
    let TransactionHistory { attempts, records, .. } = &history.transactions;
    let with_records = records.iter().filter(|record| record.outcome != SendOutcome::Dropped);
    let committed = with_records.map(|record| &attempts[record.attempt]).filter(|attempt| {
        attempt.is_committed == Some(true)
            && attempt.commit_called_at < Some(at)
            && history.instances[attempt.instance].name == own.name
    });
    committed.map(|attempt| attempt.began_at).max().unwrap_or(own.started_at)
}

/// Whether a jump of a clock may let the coordinator abort a transaction before the producer does.
fn may_time_out_early(history: &History, instance: &Instance) -> bool {
    history.cluster.clock_skew_max >= instance.transaction_timeout.unwrap_or(TRANSACTION_TIMEOUT)
}

/// Whether the program's last commit before `at` has needed a second attempt. Its refusal ends the
/// producer (behaviour transaction_errors_11).
///
/// The first attempt need not appear on the wire. If the coordinator's host is dead, the EndTxn
/// waits for a connection that never comes.
fn has_repeated_commit(history: &History, own: &Instance, at: Duration) -> bool {
    let TransactionHistory { attempts, commit_requests, failed_approaches, .. } =
        &history.transactions;
    let mut requests = commit_requests.iter().rev().filter(|(machine, sent_at, _)| {
        *machine == own.machine && (own.started_at..=at).contains(sent_at)
    });
    let Some((_, written_at, producer)) = requests.next() else { return false };
    // With transaction version 2, each transaction has its own epoch. That also identifies those
    // which a `TransactSession` commits by itself, without a call of the program.
    let previous = requests.next();
    if previous.is_some_and(|(.., earlier)| earlier == producer) {
        return true;
    }
    let own_attempts =
        attempts.iter().filter(|attempt| history.instances[attempt.instance].name == own.name);
    let calls = own_attempts
        .filter_map(|attempt| attempt.commit_called_at)
        .filter(|called_at| called_at <= written_at);
    let since =
        calls.chain(previous.map(|(_, sent_at, _)| *sent_at)).max().unwrap_or(own.started_at);
    let failures = failed_approaches
        .iter()
        .filter(|(machine, _)| *machine == own.machine)
        .map(|(_, failed_at)| failed_at);
    let disconnects = history.disconnects.get(&own.machine).into_iter().flatten();
    failures.chain(disconnects).any(|failed_at| (since..=*written_at).contains(failed_at))
}

/// Whether another request or the coordinator itself has really taken the epoch from a producer.
fn was_replaced(history: &History, own: &Instance, at: Duration) -> bool {
    let rules = &history.transactions.rules;
    let others = history
        .instances
        .iter()
        .filter(|other| other.machine == own.machine && other.name != own.name);
    let has_rival = others.filter(|other| other.started_at <= at).any(|other| {
        other.ended_at.is_none_or(|ended_at| ended_at > own.started_at)
            || other.inits.iter().any(|init| !init.has_response)
    });
    let last_init = own.inits.last().map_or(Duration::ZERO, |init| init.at);
    let has_late_copy =
        own.inits.iter().any(|init| !init.has_response && init.at + FIRST_INIT_PAUSE <= last_init);
    // A tombstone shows that the transactional.id has expired. Below version 2, a timeout fences
    // the producer too.
    let has_expired = logged_states(history, own).any(|state| state.is_none());
    let fences_at_timeout =
        !rules.has_v2 || rules.has_old_brokers || has_repeated_commit(history, own, at);
    has_rival || has_late_copy || has_expired || (fences_at_timeout && has_timed_out(history, own))
}

/// Whether the coordinator has aborted one of the program's transactions at its timeout.
fn has_timed_out(history: &History, own: &Instance) -> bool {
    logged_states(history, own).flatten().any(|state| {
        let age_ms =
            state.transaction_last_update_timestamp_ms - state.transaction_start_timestamp_ms;
        let skew_ms = history.cluster.clock_skew_max.as_millis() as i64 * 2;
        state.transaction_status == PREPARE_ABORT
            && age_ms + skew_ms >= state.transaction_timeout_ms.into()
    })
}

/// The states of the program's transactional.id in the coordinator's log, since the program has
/// started. `None` is a tombstone.
fn logged_states(
    history: &History,
    own: &Instance,
) -> impl Iterator<Item = Option<TransactionLogValue>> {
    let records = history.coordinator_records::<TransactionLogKey>(
        TRANSACTIONS_TOPIC,
        own.started_at,
        Duration::MAX,
    );
    records.filter(|(key, _)| own.name.starts_with(&key.transactional_id)).map(|(_, value)| {
        let mut value = Decoder::new(value?);
        let version = value.i16("version").ok()?;
        TransactionLogValue::decode(&mut value, version).ok()
    })
}
