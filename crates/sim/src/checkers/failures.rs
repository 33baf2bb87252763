//! Checks the failures of records, with two rules.
//!
//! 1. Whatever the faults, a queued record fails only for a reason that can be seen from outside of
//!    the client: on the clock, in the calls of its program, or on the wire.
//! 2. A record does not fail at all if the cluster has worked for long enough, unless the record
//!    itself or its program is the cause.

use std::collections::BTreeSet;
use std::time::Duration;

use milena::{ErrorCode, ErrorKind};

use super::liveness::RECOVERY;
use super::producers::{Conditions, LATENESS_MAX, on_the_wire};
use super::verdict::{Check, Verdict};
use crate::history::{
    Excuse, Failure, History, Outcome, OutputRecord, ProduceAttempt, ProducerHistory, Queued,
    RecordId, Sent,
};

/// The time in which a healthy cluster acknowledges the largest burst.
const HEALTHY_DELIVERY: Duration = Duration::from_secs(5);
/// The longest pause between two acknowledgements of a leader that works through a backlog. A write
/// crosses the network four times, to the leader, to its followers and back, and even without a
/// fault each crossing can have a latency spike of 300 ms.
const BUSY_PAUSE_MAX: Duration = Duration::from_millis(4 * 300);

pub(super) fn check(history: &History, verdict: &mut Verdict) {
    let all_conditions = Conditions::of_all(history);
    for (id, sent) in &history.sent {
        let conditions = all_conditions.get(&id.producer);
        let mut excuse = None;
        let mut kind = None;
        if let Some((at, Outcome::Failed(failure))) = &sent.outcome {
            let failed = FailedRecord { history, id: *id, sent, failure, at: *at };
            if let Some(queued) = sent.queued {
                let has_reason = match conditions {
                    Some(conditions) => failed.has_reason_in_producer(queued, conditions.machine),
                    None => failed.has_reason_in_transaction(queued),
                };
                let violation =
                    (!has_reason).then(|| format!("failed without a reason: {id:?}: {sent:?}"));
                let excuse = if has_reason { None } else { failed.excuse_for_missing_reason() };
                verdict.judge(Check::FailureReasons, excuse, violation);
            }
            if let Some(conditions) = conditions
                && !is_self_inflicted(history, conditions, sent, failure)
            {
                kind = failed.avoidable_kind(conditions);
                excuse = kind.and_then(|_| failed.excuse(conditions.machine));
            }
        }
        if conditions.is_some_and(|conditions| conditions.machine.promises.recovery_time.is_some())
        {
            verdict.judge(
                Check::Delivery,
                excuse,
                kind.map(|kind| format!("{kind}: {id:?}: {sent:?}")),
            );
        }
    }
}

struct FailedRecord<'a> {
    history: &'a History,
    id: RecordId,
    sent: &'a Sent,
    failure: &'a Failure,
    /// When the program has seen the failure. That can be long after it happened.
    at: Duration,
}

impl FailedRecord<'_> {
    fn has_reason_in_producer(&self, queued: Queued, machine: &ProducerHistory) -> bool {
        if self.failure.kind == ErrorKind::Closed {
            return machine.close_deadlines.get(&queued.client).is_some_and(|end| *end <= self.at);
        }
        self.has_reason(queued, machine.promises.retries, machine.promises.delivery_timeout)
    }

    /// A record may also fail with its transaction or its producer. The root cause is checked
    /// separately: here if it is another record, and in `errors` if it is an error that the program
    /// got.
    fn has_reason_in_transaction(&self, queued: Queued) -> bool {
        let instance = &self.history.instances[queued.client as usize];
        let records = &self.history.transactions.records;
        let OutputRecord { attempt, .. } = records[self.id.number as usize];
        // A transaction cannot start a new sequence, so a failed batch makes the leader refuse
        // those behind it.
        let is_gap =
            |failure: &Failure| failure.code == Some(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
        let follows_failure = self.history.sent_by(self.id.producer).any(|other| {
            let Some((other, (_, Outcome::Failed(failure)))) =
                other.queued.zip(other.outcome.as_ref())
            else {
                return false;
            };
            records[other.order as usize].attempt == attempt && !is_gap(failure)
        });
        let attempts = &self.history.transactions.attempts;
        let has_gone_on = attempts
            .iter()
            .any(|later| later.instance == queued.client as usize && later.began_at > self.at);
        self.failure.is_fatal
            || (self.failure.kind == ErrorKind::Aborted
                && attempts[attempt].is_committed != Some(true))
            || (self.failure.kind == ErrorKind::Closed && !has_gone_on)
            || (is_gap(self.failure) && follows_failure)
            || self.has_reason(queued, instance.retries, instance.delivery_timeout)
    }

    fn has_reason(&self, queued: Queued, retries: u32, delivery_timeout: Duration) -> bool {
        let Self { history, id, sent, failure, at } = *self;
        // An attempt is not seen on the wire if its connection ends before the request is written
        // completely.
        let disconnects = history.disconnects.get(&id.producer).into_iter().flatten();
        let disconnects = disconnects.filter(|end| (queued.at..=at + LATENESS_MAX).contains(*end));
        let has_no_retries = sent.attempts.len() + disconnects.count() > retries as usize;
        // A permanent error may have come with another batch or with another API, and have failed
        // the whole producer or the whole topic.
        let mut permanent = history
            .injected_into(id.producer, Duration::ZERO, at)
            .filter(|error| !error.code.is_retriable());
        match (failure.kind, failure.code) {
            (ErrorKind::Timeout, None) => sent.at + delivery_timeout <= at,
            (ErrorKind::Unreachable, None) => has_no_retries,
            (ErrorKind::Unsupported, None) => {
                permanent.any(|error| error.code == ErrorCode::UNSUPPORTED_VERSION)
            }
            (_, None) => false,
            (_, Some(code)) if code.is_retriable() => sent.has_response(code) && has_no_retries,
            (_, Some(code)) if permanent.any(|error| error.code == code) => true,
            // This error needs an outside cause. Without one, the client has sent wrong sequence
            // numbers.
            (_, Some(code @ ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER)) => {
                sent.has_response(code) && self.was_producer_forgotten()
            }
            (_, Some(code)) => sent.has_response(code),
        }
    }

    /// Whether a leader of the record's partition has reported, between the first attempt and the
    /// failure, that it lacks the producer.
    fn was_producer_forgotten(&self) -> bool {
        let Some(first) = self.sent.attempts.first() else { return false };
        let logs = self
            .history
            .archive
            .logs
            .iter()
            .filter(|((_, partition), _)| *partition == first.partition);
        logs.flat_map(|(_, log)| &log.forgotten_producers).any(|forgotten| {
            (first.at..=self.at).contains(&forgotten.at)
                && self
                    .sent
                    .attempts
                    .iter()
                    .any(|attempt| attempt.producer_id == forgotten.producer_id)
        })
    }

    fn excuse_for_missing_reason(&self) -> Option<Excuse> {
        // A producer that has learned of transaction version 2 from one broker cannot write to
        // another one that lacks Produce 12.
        let has_met_old_broker = self.failure.kind == ErrorKind::Unsupported
            && self.history.transactions.rules.has_old_brokers
            && self.sent.at <= self.history.healed_at
            && !self.history.producers.contains_key(&self.id.producer);
        if has_met_old_broker {
            return Some(Excuse::OldBroker);
        }
        self.is_refused_piece().then_some(Excuse::SplitInDoubt)
    }

    /// Whether the record has failed with a piece of a batch that may have been written whole
    /// (behaviour accumulator_62).
    fn is_refused_piece(&self) -> bool {
        let is_too_large = |attempt: &ProduceAttempt| {
            matches!(
                attempt.response,
                Some((_, ErrorCode::MESSAGE_TOO_LARGE | ErrorCode::RECORD_LIST_TOO_LARGE))
            )
        };
        self.failure.code == Some(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER)
            && self.failure.maybe_written
            && self.sent.attempts.iter().skip(1).any(is_too_large)
    }

    /// The kind of the violation, if the cluster has worked for long enough to take the record.
    fn avoidable_kind(&self, conditions: &Conditions<'_>) -> Option<&'static str> {
        let Self { history, sent, failure, .. } = *self;
        let ProducerHistory { promises, world, .. } = conditions.machine;
        let is_timeout = failure.kind == ErrorKind::Timeout;
        if conditions.is_undisturbed
            && (!is_timeout || promises.time_to_deliver >= HEALTHY_DELIVERY)
        {
            return Some("failed without a fault");
        }
        let is_late = if is_timeout {
            let expired_at = self.at.min(sent.queued?.at + promises.delivery_timeout);
            expired_at > sent.at.max(history.healed_at) + RECOVERY + promises.recovery_time?
                && !world.is_slow
        } else {
            sent.at > history.healed_at + RECOVERY && promises.retries >= 100
        };
        is_late.then_some("failed though all was well")
    }

    fn excuse(&self, machine: &ProducerHistory) -> Option<Excuse> {
        // A batch that is too large is sent again until it expires, and the batches behind it wait
        // for it.
        if machine.oversized_requests.iter().any(|at| (self.sent.at..=self.at).contains(at)) {
            return Some(Excuse::RequestTooLarge);
        }
        // A program may notice only much later that its producer has failed.
        let mut injected = self.history.injected_into(self.id.producer, Duration::ZERO, self.at);
        if self.failure.is_fatal
            && injected.any(|error| Some(error.code) == self.failure.code && !error.is_recoverable)
        {
            return Some(Excuse::InjectedError);
        }
        self.has_waited_behind_backlog(machine).then_some(Excuse::Backlog)
    }

    /// Whether the record has timed out although the partition's leader acknowledged earlier
    /// batches of its producer without a pause, ever since the record was sent or the cluster had
    /// recovered. A batch that the leader refuses as too old is progress too.
    fn has_waited_behind_backlog(&self, machine: &ProducerHistory) -> bool {
        let healed_at = if machine.world.has_faults {
            self.history.healed_at + RECOVERY
        } else {
            Duration::ZERO
        };
        let from = self.sent.at.max(healed_at).min(self.at);
        let attempts = self.history.sent_by(self.id.producer).flat_map(|sent| &sent.attempts);
        let answered_at: BTreeSet<_> = attempts
            .filter(|attempt| Some(attempt.partition) == self.failure.partition)
            .filter_map(|attempt| attempt.response)
            .filter(|(at, code)| {
                matches!(*code, ErrorCode::NONE | ErrorCode::INVALID_TIMESTAMP)
                    && (from..=self.at).contains(at)
            })
            .map(|(at, _)| at)
            .collect();
        let times: Vec<_> = [from].into_iter().chain(answered_at).chain([self.at]).collect();
        self.failure.kind == ErrorKind::Timeout
            && from < self.at
            && times.windows(2).all(|pair| pair[1] - pair[0] <= BUSY_PAUSE_MAX)
    }
}

/// Whether the record itself or the program is the reason of the failure.
fn is_self_inflicted(
    history: &History,
    conditions: &Conditions<'_>,
    sent: &Sent,
    failure: &Failure,
) -> bool {
    let promises = &conditions.machine.promises;
    let content = &sent.content;
    // The valid records of a refused batch fail too if they cannot be sent again.
    let keeps_order = promises.is_idempotent || promises.max_in_flight == 1;
    let is_batch_mate =
        failure.is_retriable && (promises.retries < 100 || failure.maybe_written || !keeps_order);
    match (failure.kind, failure.code) {
        (ErrorKind::RecordTooLarge, None) => {
            on_the_wire(content.size) > promises.max_request_size.min(promises.buffer_memory)
        }
        (ErrorKind::RecordTooLarge, Some(_)) => {
            on_the_wire(content.size) > conditions.topic.batch_bytes
        }
        (_, Some(ErrorCode::INVALID_RECORD)) if !conditions.topic.needs_keys => false,
        // A batch has only one code, even if its records are invalid for different reasons.
        (_, Some(ErrorCode::INVALID_RECORD | ErrorCode::INVALID_TIMESTAMP)) => {
            let lacks_key = conditions.topic.needs_keys && !content.has_key;
            lacks_key
                || conditions.topic.refuses_current_time
                || content.timestamp.is_some()
                || is_batch_mate
        }
        // A partition that exists may be refused only by `try_send`, and only if it was added. While
        // faults keep brokers from learning of it, `avoidable_kind` demands nothing anyway.
        (ErrorKind::UnknownPartition, _) => sent.partition.is_some_and(|partition| {
            let is_added = history.cluster.added_partitions.contains(&partition);
            !(0..sent.existing_partitions).contains(&partition) || (sent.is_try && is_added)
        }),
        (ErrorKind::Closed, _) => {
            sent.queued.is_none_or(|queued| queued.client + 1 < conditions.machine.clients)
        }
        // max.block.ms may be too short for anything.
        (ErrorKind::WouldBlock | ErrorKind::BufferFull, _) => true,
        (ErrorKind::Timeout | ErrorKind::Unreachable, _) => sent.queued.is_none(),
        // The send's time limit may have been too short to get the metadata of a topic that was
        // missing before.
        (ErrorKind::UnknownTopic, _) => {
            sent.queued.is_none()
                && sent.outcome.as_ref().is_some_and(|(at, _)| *at < sent.at + HEALTHY_DELIVERY)
        }
        _ => false,
    }
}
