//! Tests the checkers of producers with a correct history, and with histories that have exactly one
//! error.

use bytes::Bytes;
use milena::{ErrorCode, ErrorKind};
use milena_protocol::Uuid;
use milena_protocol::records::{BatchBuilder, RecordBatch, Seal};

use super::{Verdict, acknowledged, failover, failures, order, producers};
use crate::history::{
    Excuse, Failure, ForgottenProducer, History, Outcome, Overrun, ProduceAttempt, ProducerHistory,
    Queued, RecordId, Sent,
};
use crate::plan::{TOPIC, secs};

const TOPIC_ID: Uuid = Uuid([2; 16]);

/// One producer has sent three records, which are acknowledged. `log` has the numbers of the
/// committed ones.
fn history(log: &[u64]) -> History {
    let mut history = History { healed_at: secs(10), ..History::default() };
    let machine = history.producers.entry(0).or_default();
    machine.clients = 1;
    machine.has_recovered = true;
    machine.world.has_faults = true;
    let promises = &mut machine.promises;
    promises.acks = -1;
    promises.is_idempotent = true;
    promises.retries = 1_000;
    promises.time_to_deliver = secs(60);
    promises.recovery_time = Some(secs(5));
    promises.max_request_size = 1_000;
    promises.delivery_timeout = secs(7);
    promises.max_grown_request_size = 1_000;
    for number in 0..3 {
        let id = RecordId { producer: 0, number };
        let at = secs(number);
        let outcome = Outcome::Acknowledged { partition: Some(0), offset: None };
        let queued = Some(Queued { at, client: 0, order: number });
        let attempts = vec![ProduceAttempt {
            at,
            response: Some((at, ErrorCode::NONE)),
            ..ProduceAttempt::default()
        }];
        history.sent.insert(
            id,
            Sent { at, queued, outcome: Some((at, outcome)), attempts, ..Sent::default() },
        );
    }
    let mut builder = BatchBuilder::new(Vec::new());
    for number in log {
        builder.append(
            0,
            None,
            Some(RecordId { producer: 0, number: *number }.to_string().as_bytes()),
            &[],
        );
    }
    let batch = RecordBatch::parse(&mut Bytes::from(builder.seal(Seal::default()))).unwrap();
    history.archive.log_mut(TOPIC, TOPIC_ID, 0).push(batch, secs(0));
    history
}

fn machine(history: &mut History) -> &mut ProducerHistory {
    history.producers.get_mut(&0).unwrap()
}

fn last(history: &mut History) -> &mut Sent {
    history.sent.values_mut().last().unwrap()
}

fn fail_last(history: &mut History, at: u64, maybe_written: bool) {
    let failure = Failure {
        kind: ErrorKind::Timeout,
        code: None,
        partition: Some(0),
        is_retriable: true,
        is_fatal: false,
        maybe_written,
        text: String::new(),
    };
    last(history).outcome = Some((secs(at), Outcome::Failed(failure)));
}

/// The last record fails with a code that it has got in its only response.
fn refuse_last(history: &mut History, code: ErrorCode) {
    fail_last(history, 3, true);
    let sent = last(history);
    sent.attempts[0].response = Some((secs(3), code));
    if let Some((_, Outcome::Failed(failure))) = &mut sent.outcome {
        failure.kind = ErrorKind::Refused;
        failure.code = Some(code);
    }
}

/// The last record is sent at 2 s and again at 4 s. The leader forgets a producer at this time.
fn forget(history: &mut History, producer_id: i64, seconds: u64) {
    let attempts = &mut last(history).attempts;
    attempts[0].response = Some((secs(3), ErrorCode::REQUEST_TIMED_OUT));
    attempts.push(ProduceAttempt {
        at: secs(4),
        response: Some((secs(5), ErrorCode::NONE)),
        ..attempts[0]
    });
    let forgotten = ForgottenProducer {
        at: secs(seconds),
        producer_id,
        offset: 3,
        cause: Excuse::ProducerExpired,
    };
    history.archive.log_mut(TOPIC, TOPIC_ID, 0).forgotten_producers.push(forgotten);
}

/// All records are sent twice. In between, the leader forgets their producer when its log ends at
/// this offset.
fn forget_at_offset(history: &mut History, offset: i64) {
    forget(history, 0, 4);
    let attempts = last(history).attempts.clone();
    history.sent.values_mut().for_each(|sent| sent.attempts.clone_from(&attempts));
    history.archive.log_mut(TOPIC, TOPIC_ID, 0).forgotten_producers[0].offset = offset;
}

/// `send` refuses the last record's partition, 1, without any fault. The topic has this many.
fn refuse_partition(history: &mut History, existing_partitions: i32) {
    machine(history).world.has_faults = false;
    fail_last(history, 3, false);
    let sent = last(history);
    sent.partition = Some(1);
    sent.existing_partitions = existing_partitions;
    sent.queued = None;
    sent.attempts.clear();
    if let Some((_, Outcome::Failed(failure))) = &mut sent.outcome {
        failure.kind = ErrorKind::UnknownPartition;
    }
}

fn use_acks_1(history: &mut History) {
    let promises = &mut machine(history).promises;
    promises.acks = 1;
    promises.is_idempotent = false;
}

fn use_acks_1_without_faults(history: &mut History) {
    use_acks_1(history);
    machine(history).world.has_faults = false;
}

fn end_late(history: &mut History) {
    machine(history).overruns.push(Overrun { call: "send", deadline: secs(3), ended_at: secs(5) });
}

/// The records are committed at this time, after a failover at 3 s.
fn commit_after_failover(history: &mut History, seconds: u64) {
    history.failed_over_at = Some(secs(3));
    machine(history).promises.failover_time = Some(secs(1));
    history.archive.log_mut(TOPIC, TOPIC_ID, 0).advances[0].1 = secs(seconds);
}

/// The records were in flight to the dead broker, behind a batch that got this code. The new leader
/// has then reported a gap.
fn commit_after_gap(history: &mut History, seconds: u64, code: ErrorCode) {
    commit_after_failover(history, seconds);
    let attempt = |base, code: Option<ErrorCode>| ProduceAttempt {
        sequence: (0, base),
        response: code.map(|code| (secs(4), code)),
        ..ProduceAttempt::default()
    };
    for sent in history.sent.values_mut() {
        sent.attempts.splice(
            ..0,
            [attempt(1, None), attempt(1, Some(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER))],
        );
    }
    let earlier = Sent { attempts: vec![attempt(0, Some(code))], ..Sent::default() };
    history.sent.insert(RecordId { producer: 0, number: 3 }, earlier);
}

#[test]
fn checkers_of_producers_find_exactly_the_error() {
    type Case = (&'static [u64], fn(&mut History), &'static str);
    const ALL: &[u64] = &[0, 1, 2];
    let cases: &[Case] = &[
        (ALL, |_| {}, ""),
        (&[0, 1], |_| {}, "lost"),
        (&[0, 1], |history| refuse_partition(history, 1), ""),
        (&[0, 1], |history| refuse_partition(history, 2), "failed without a fault"),
        (&[0, 1], use_acks_1, ""),
        (&[0, 1], use_acks_1_without_faults, "lost"),
        (&[0, 1, 2, 2], |_| {}, "twice"),
        (&[0, 1, 2, 2], use_acks_1, ""),
        (&[0, 1, 2, 2], use_acks_1_without_faults, "twice"),
        (&[0, 1, 2, 2], |history| forget(history, 0, 4), ""),
        (&[0, 1, 2, 2], |history| forget(history, 1, 4), "twice"),
        (&[0, 1, 2, 2], |history| forget(history, 0, 6), "twice"),
        (&[0, 1, 1, 2], |history| forget(history, 0, 4), "twice"),
        (&[0, 1, 2, 2], |history| forget_at_offset(history, 2), "twice"),
        (&[0, 1, 2, 2], |history| forget_at_offset(history, 4), "twice"),
        (&[0, 2, 1], |_| {}, "out of order"),
        (&[0, 2, 1], |history| forget_at_offset(history, 1), ""),
        (&[0, 2, 1], |history| forget_at_offset(history, 0), "out of order"),
        (&[0, 2, 1], use_acks_1, ""),
        (&[0, 2, 1], use_acks_1_without_faults, "out of order"),
        (ALL, |history| last(history).attempts.clear(), "made up"),
        (ALL, |history| last(history).partition = Some(1), "in another partition"),
        (ALL, |history| last(history).queued = None, "written but not queued"),
        (ALL, |history| last(history).partitioner_calls = 2, "the partitioner is asked again"),
        (
            ALL,
            |history| {
                last(history).outcome =
                    Some((secs(2), Outcome::Acknowledged { partition: None, offset: Some(1) }));
            },
            "moved",
        ),
        (ALL, |history| fail_last(history, 9, true), ""),
        (ALL, |history| fail_last(history, 9, false), "written but reported as not written"),
        (ALL, |history| fail_last(history, 8, true), "failed without a reason"),
        (&[0, 1], |history| refuse_last(history, ErrorCode::TOPIC_AUTHORIZATION_FAILED), ""),
        (
            &[0, 1],
            |history| refuse_last(history, ErrorCode::NOT_ENOUGH_REPLICAS),
            "failed without a reason",
        ),
        (
            &[0, 1],
            |history| refuse_last(history, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER),
            "failed without a reason",
        ),
        (
            &[0, 1],
            |history| {
                refuse_last(history, ErrorCode::NOT_ENOUGH_REPLICAS);
                machine(history).promises.retries = 0;
            },
            "",
        ),
        (
            ALL,
            |history| {
                fail_last(history, 62, true);
                machine(history).promises.delivery_timeout = secs(60);
            },
            "failed though all was well",
        ),
        (
            ALL,
            |history| {
                fail_last(history, 9, true);
                machine(history).world.has_faults = false;
            },
            "failed without a fault",
        ),
        (ALL, end_late, "a missed deadline"),
        (
            ALL,
            |history| {
                end_late(history);
                machine(history).freezes.push(secs(3)..=secs(5));
            },
            "",
        ),
        (
            ALL,
            |history| machine(history).largest_request = 1_001,
            "a request above max.request.size",
        ),
        (ALL, |history| machine(history).memory.peak = 1 << 20, "too much memory"),
        (ALL, |history| machine(history).memory.at_end = 1 << 20, "memory is not freed"),
        (ALL, |history| machine(history).has_recovered = false, "silent"),
        (ALL, |history| commit_after_failover(history, 6), ""),
        (ALL, |history| commit_after_failover(history, 7), "slow failover"),
        (ALL, |history| commit_after_gap(history, 11, ErrorCode::INVALID_TIMESTAMP), ""),
        (
            ALL,
            |history| commit_after_gap(history, 12, ErrorCode::INVALID_TIMESTAMP),
            "slow failover",
        ),
        (
            ALL,
            |history| commit_after_gap(history, 7, ErrorCode::NOT_LEADER_OR_FOLLOWER),
            "slow failover",
        ),
    ];
    for (index, (log, change, expected)) in cases.iter().enumerate() {
        let mut history = history(log);
        change(&mut history);
        let mut violations = Verdict::of(
            &history,
            &[
                acknowledged::check,
                order::check,
                failures::check,
                failover::check,
                producers::check,
            ],
        );
        violations.extend(producers::find_missed_deadlines(&history));
        let kinds: Vec<_> =
            violations.iter().filter_map(|violation| violation.split(':').next()).collect();
        assert_eq!(kinds.concat(), *expected, "case {index}: {violations:?}");
    }
}
