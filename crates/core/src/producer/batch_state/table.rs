//! The result of [`decide`] for every state and error code, and for each circumstance that changes
//! it.

use milena_protocol::ErrorCode as Code;

use super::Action::*;
use super::BatchState::*;
use super::*;
use crate::config::{Compatibility, ProducerConfig};

/// The columns of the table. An acknowledged batch has ended, so it has no further events.
const STATES: [BatchState; 4] = [NotWritten, InDoubt, PieceInDoubt, Denied];
const GUARANTEES: [Guarantee; 4] =
    [Guarantee::Unordered, Guarantee::Ordered, Guarantee::Idempotent, Guarantee::Transactional];
const RETRIES: u32 = 3;

/// The new state and the action for each of [`STATES`].
type Row = [(BatchState, Action); 4];

/// The first attempt of the partition's oldest batch.
const USUAL: BatchContext = BatchContext {
    attempts: 1,
    size: BatchSize::Normal,
    has_expired: false,
    follows_pending_batch: false,
    fenced_attempts: 0,
};
const LAST_RETRY_LEFT: BatchContext = BatchContext { attempts: RETRIES, ..USUAL };
const NO_RETRY_LEFT: BatchContext = BatchContext { attempts: RETRIES + 1, ..USUAL };

const ACKNOWLEDGED: Row = [(Acknowledged, Complete); 4];
const SPLIT: Row =
    [(NotWritten, Split), (PieceInDoubt, Split), (PieceInDoubt, Split), (Denied, Split)];
const DENIED: Row = [
    (NotWritten, StartNewEpoch),
    (Denied, StartNewEpoch),
    (PieceInDoubt, Fail),
    (Denied, StartNewEpoch),
];

/// The state stays as it is.
fn unchanged(action: Action) -> Row {
    STATES.map(|state| (state, action))
}

/// The batch is in doubt afterwards.
fn in_doubt(action: Action) -> Row {
    [InDoubt, InDoubt, PieceInDoubt, InDoubt].map(|state| (state, action))
}

/// The state stays as it is, and the action depends on whether the batch is in doubt.
fn by_doubt(without: Action, with: Action) -> Row {
    [(NotWritten, without), (InDoubt, with), (PieceInDoubt, with), (Denied, without)]
}

fn policy(guarantee: Guarantee) -> Policy {
    let mut policy = Policy::new(&ProducerConfig::default());
    policy.guarantee = guarantee;
    policy.retries = RETRIES;
    policy
}

fn error(code: Code) -> BrokerError {
    BrokerError {
        code,
        names_some_records: false,
        has_log_start_offset: true,
        is_leader_confirmed: true,
    }
}

fn refused(error: BrokerError, circumstances: BatchContext) -> BatchEvent {
    BatchEvent::Attempt(AttemptOutcome::Error(error), circumstances)
}

/// All of Kafka's errors, and one that this version does not know.
fn all_errors() -> impl Iterator<Item = Code> {
    Code::ALL.iter().copied().chain([Code(999)]).filter(|code| !code.is_ok())
}

#[track_caller]
fn check(guarantees: &[Guarantee], event: BatchEvent, expected: Row) {
    for guarantee in guarantees {
        let row = STATES.map(|state| decide(state, event, policy(*guarantee)));
        assert_eq!(row, expected, "{guarantee:?}: {event:?}");
    }
}

/// The row for an error in the usual circumstances.
fn usual_row(code: Code, guarantee: Guarantee) -> Row {
    let is_idempotent = guarantee == Guarantee::Idempotent;
    match code {
        Code::DUPLICATE_SEQUENCE_NUMBER => {
            let action = if is_idempotent { StartNewEpoch } else { Fail };
            [
                (NotWritten, action),
                (Acknowledged, Complete),
                (Acknowledged, Complete),
                (Denied, action),
            ]
        }
        Code::OUT_OF_ORDER_SEQUENCE_NUMBER | Code::UNKNOWN_PRODUCER_ID if is_idempotent => DENIED,
        Code::INVALID_PRODUCER_EPOCH if is_idempotent => by_doubt(StartNewEpoch, Fail),
        Code::PRODUCER_FENCED if is_idempotent => unchanged(FailProducer),
        Code::INVALID_PRODUCER_ID_MAPPING if guarantee != Guarantee::Transactional => {
            unchanged(FailProducer)
        }
        Code::CLUSTER_AUTHORIZATION_FAILED => unchanged(FailProducer),
        Code::MESSAGE_TOO_LARGE | Code::RECORD_LIST_TOO_LARGE => SPLIT,
        Code::CONCURRENT_TRANSACTIONS
        | Code::CORRUPT_MESSAGE
        | Code::INCONSISTENT_TOPIC_ID
        | Code::NOT_ENOUGH_REPLICAS
        | Code::UNKNOWN_TOPIC_ID => unchanged(Retry),
        Code::INVALID_PRODUCER_EPOCH
        | Code::INVALID_PRODUCER_ID_MAPPING
        | Code::INVALID_RECORD
        | Code::INVALID_REQUIRED_ACKS
        | Code::INVALID_TIMESTAMP
        | Code::INVALID_TOPIC_EXCEPTION
        | Code::INVALID_TXN_STATE
        | Code::OUT_OF_ORDER_SEQUENCE_NUMBER
        | Code::POLICY_VIOLATION
        | Code::PRODUCER_FENCED
        | Code::TOPIC_AUTHORIZATION_FAILED
        | Code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED
        | Code::TRANSACTION_ABORTABLE
        | Code::UNKNOWN_PRODUCER_ID
        | Code::UNSUPPORTED_COMPRESSION_TYPE
        | Code::UNSUPPORTED_FOR_MESSAGE_FORMAT => unchanged(Fail),
        _ if code.is_retriable() => in_doubt(Retry),
        _ => in_doubt(Fail),
    }
}

#[test]
fn every_error_has_its_row() {
    for guarantee in GUARANTEES {
        for code in all_errors() {
            check(&[guarantee], refused(error(code), USUAL), usual_row(code, guarantee));
        }
    }
}

#[test]
fn attempt_without_an_error_code_has_its_row() {
    let no_response = |is_request_oversized| AttemptOutcome::NoResponse { is_request_oversized };
    for (outcome, circumstances, expected) in [
        (AttemptOutcome::Acknowledged, USUAL, ACKNOWLEDGED),
        (AttemptOutcome::NotSent, USUAL, unchanged(Fail)),
        (no_response(false), LAST_RETRY_LEFT, in_doubt(Retry)),
        (no_response(false), BatchContext { size: BatchSize::Grown, ..USUAL }, in_doubt(Retry)),
        (no_response(false), NO_RETRY_LEFT, in_doubt(Fail)),
        (no_response(true), NO_RETRY_LEFT, in_doubt(Retry)),
    ] {
        check(&GUARANTEES, BatchEvent::Attempt(outcome, circumstances), expected);
    }
}

#[test]
fn retries_limit_errors_that_are_about_the_batch_itself() {
    let event = |code, circumstances| refused(error(code), circumstances);
    check(&GUARANTEES, event(Code::NOT_ENOUGH_REPLICAS, LAST_RETRY_LEFT), unchanged(Retry));
    check(&GUARANTEES, event(Code::NOT_ENOUGH_REPLICAS, NO_RETRY_LEFT), unchanged(Fail));
    check(&GUARANTEES, event(Code::REQUEST_TIMED_OUT, NO_RETRY_LEFT), in_doubt(Fail));
    check(&GUARANTEES, event(Code::MESSAGE_TOO_LARGE, NO_RETRY_LEFT), SPLIT);
    check(
        &[Guarantee::Idempotent],
        event(Code::OUT_OF_ORDER_SEQUENCE_NUMBER, NO_RETRY_LEFT),
        DENIED,
    );

    let concurrent =
        |attempts| event(Code::CONCURRENT_TRANSACTIONS, BatchContext { attempts, ..USUAL });
    check(&[Guarantee::Transactional], concurrent(CONCURRENT_RETRIES), unchanged(Retry));
    check(&[Guarantee::Transactional], concurrent(CONCURRENT_RETRIES + 1), unchanged(Fail));
    check(&GUARANTEES[..3], concurrent(RETRIES + 1), unchanged(Fail));
}

#[test]
fn accumulator_27_expired_batch_is_never_sent_again() {
    let expired = BatchContext { has_expired: true, ..USUAL };
    check(&GUARANTEES, BatchEvent::Attempt(AttemptOutcome::Acknowledged, expired), ACKNOWLEDGED);
    check(&GUARANTEES, refused(error(Code::NOT_ENOUGH_REPLICAS), expired), unchanged(Fail));
    check(&GUARANTEES, refused(error(Code::REQUEST_TIMED_OUT), expired), in_doubt(Fail));
}

#[test]
fn idempotence_62_sequence_error_is_a_denial_only_for_the_oldest_batch_at_the_real_leader() {
    let behind = BatchContext { follows_pending_batch: true, ..USUAL };
    for code in [Code::OUT_OF_ORDER_SEQUENCE_NUMBER, Code::UNKNOWN_PRODUCER_ID] {
        check(&GUARANTEES[2..], refused(error(code), behind), unchanged(RetryInTurn));
        let unconfirmed = refused(BrokerError { is_leader_confirmed: false, ..error(code) }, USUAL);
        check(&[Guarantee::Idempotent], unconfirmed, by_doubt(StartNewEpoch, ConfirmLeader));
        check(&[Guarantee::Transactional], unconfirmed, unchanged(Fail));
    }

    let without_log_start =
        |code| refused(BrokerError { has_log_start_offset: false, ..error(code) }, USUAL);
    check(&[Guarantee::Idempotent], without_log_start(Code::UNKNOWN_PRODUCER_ID), unchanged(Retry));
    check(
        &[Guarantee::Transactional],
        without_log_start(Code::UNKNOWN_PRODUCER_ID),
        unchanged(Fail),
    );
    check(&[Guarantee::Idempotent], without_log_start(Code::OUT_OF_ORDER_SEQUENCE_NUMBER), DENIED);
}

#[test]
fn idempotence_66_fenced_batch_is_renumbered_twice_unless_it_is_in_doubt() {
    let event = |fenced_attempts| {
        let circumstances = BatchContext { fenced_attempts, ..NO_RETRY_LEFT };
        refused(error(Code::INVALID_PRODUCER_EPOCH), circumstances)
    };
    check(&[Guarantee::Idempotent], event(2), by_doubt(StartNewEpoch, Fail));
    check(&GUARANTEES, event(3), unchanged(Fail));
    check(
        &[Guarantee::Unordered, Guarantee::Ordered, Guarantee::Transactional],
        event(1),
        unchanged(Fail),
    );
}

#[test]
fn accumulator_26_size_decides_whether_a_refused_batch_is_split() {
    let sized = |code, size| refused(error(code), BatchContext { size, ..USUAL });
    for code in [Code::MESSAGE_TOO_LARGE, Code::RECORD_LIST_TOO_LARGE] {
        check(&GUARANTEES, sized(code, BatchSize::SingleRecord), unchanged(Fail));
        check(&GUARANTEES, sized(code, BatchSize::Grown), SPLIT);
    }
    for code in [Code::INVALID_RECORD, Code::INVALID_TIMESTAMP] {
        check(&GUARANTEES, sized(code, BatchSize::SingleRecord), unchanged(Fail));
        check(&GUARANTEES, sized(code, BatchSize::Grown), by_doubt(Split, Fail));
    }
}

#[test]
fn accumulator_69_librdkafka_splits_only_if_the_order_is_kept() {
    for (max_in_flight, expected) in [(1, SPLIT), (5, unchanged(Fail))] {
        let mut config = ProducerConfig { idempotence: false, ..ProducerConfig::default() };
        config.client.max_in_flight = max_in_flight;
        config.client.compatibility = Compatibility::Librdkafka;
        let event = refused(error(Code::MESSAGE_TOO_LARGE), USUAL);
        assert_eq!(STATES.map(|state| decide(state, event, Policy::new(&config))), expected);
    }
}

#[test]
fn accumulator_67_named_records_are_removed_only_if_that_is_safe() {
    let named = |code| BrokerError { names_some_records: true, ..error(code) };
    let event = refused(named(Code::INVALID_RECORD), USUAL);
    check(
        &[Guarantee::Ordered, Guarantee::Idempotent],
        event,
        by_doubt(RemoveInvalidRecords, Fail),
    );
    check(&[Guarantee::Unordered, Guarantee::Transactional], event, unchanged(Fail));
    check(&GUARANTEES, refused(named(Code::INVALID_RECORD), NO_RETRY_LEFT), unchanged(Fail));
    check(&GUARANTEES, refused(named(Code::UNKNOWN_SERVER_ERROR), USUAL), in_doubt(Fail));
}

#[test]
fn event_of_the_sequence_has_its_row() {
    let resent = |states: [BatchState; 4]| states.map(|state| (state, RetryInTurn));
    for (event, expected) in [
        (
            BatchEvent::Overtaken,
            [(NotWritten, RetryInTurn), (InDoubt, Fail), (PieceInDoubt, Fail), (Denied, Fail)],
        ),
        (BatchEvent::TopicReplaced, resent([NotWritten, Denied, Denied, Denied])),
        (BatchEvent::TopicRestored(NotWritten), resent(STATES)),
        (BatchEvent::TopicRestored(Denied), resent(STATES)),
        (BatchEvent::TopicRestored(InDoubt), resent([InDoubt; 4])),
        (BatchEvent::TopicRestored(PieceInDoubt), resent([PieceInDoubt; 4])),
    ] {
        check(&[Guarantee::Idempotent], event, expected);
    }
}
