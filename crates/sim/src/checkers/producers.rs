//! Checks the promises of producers apart from the logs: deadlines, sizes, memory, the reasons of failures, and the recovery.
//!
//! `Conditions` decides what the settings and the world promise. The checkers of the logs use it too.

use std::collections::BTreeMap;
use std::time::Duration;

use milena::{ErrorCode, ErrorKind};
use milena_protocol::Uuid;

use super::liveness::RECOVERY;
use crate::history::{Failure, History, Outcome, Overrun, ProducerHistory, RecordId, Sent, records_of};
use crate::plan::TOPIC;

/// How late a call may end. Timers are rounded up, and a batch cannot fail while it is being compressed.
const LATENESS_MAX: Duration = Duration::from_millis(20);
/// The time in which a healthy cluster acknowledges the largest burst.
const HEALTHY_DELIVERY: Duration = Duration::from_secs(5);
/// The memory of a producer without its batches and connections: queues, metrics and metadata.
const CLIENT_MEMORY: usize = 200 << 10;
/// The receive buffers for one broker: two connections to its advertised address, and two to its bootstrap address.
const BROKER_MEMORY: usize = 256 << 10;
/// The memory of a record's `Delivery`, if the record has a batch of its own.
const DELIVERY_MEMORY: usize = 400;
/// The tables that the codecs keep for each thread.
const CODEC_MEMORY: usize = 32 << 20;
/// What the runtime and the program keep after the last producer.
const REMAINING_MEMORY: usize = 64 << 10;

/// A committed copy of a record.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Place {
    pub(crate) record: RecordId,
    pub(crate) topic_id: Uuid,
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    /// Whether a fault has destroyed it later.
    pub(crate) is_lost: bool,
}

/// All committed records of the topic, also of its former incarnations. Those that are not lost are in the order of each log.
pub(crate) fn places(history: &History) -> impl Iterator<Item = Place> {
    let logs = history.archive.logs.iter().filter(|(_, log)| log.topic == TOPIC);
    logs.flat_map(|(&(topic_id, partition), log)| {
        let lost = history.archive.lost(topic_id, partition).map(|batch| (batch, true));
        log.batches.iter().map(|batch| (batch, false)).chain(lost).flat_map(move |(batch, is_lost)| {
            records_of(batch).filter_map(move |logged| {
                let record = RecordId::of(logged.key.as_deref(), logged.value.as_deref())?;
                Some(Place { record, topic_id, partition, offset: logged.offset, is_lost })
            })
        })
    })
}

/// What has happened around a producer, as far as it takes promises away.
pub(super) struct Conditions<'a> {
    pub(super) machine: &'a ProducerHistory,
    /// Whether no request of Kafka's producer would time out or lose its connection.
    pub(super) is_undisturbed: bool,
    /// Whether no request of Kafka's producer, and no grown batch, would be so large that it ends its connection.
    pub(super) fits_connection: bool,
    /// Whether a broker may refuse a batch of Kafka's producer.
    may_be_refused: bool,
    /// Whether a leader may have lacked the producer's sequence numbers.
    may_be_forgotten: bool,
    topic: TopicLimits,
}

/// The strictest settings that the topic has had.
#[derive(Clone, Copy)]
struct TopicLimits {
    batch_bytes: usize,
    needs_keys: bool,
    /// Whether it may refuse a timestamp that was the current time at `send`.
    refuses_current_time: bool,
}

impl TopicLimits {
    fn of(history: &History) -> Self {
        let least = |name| {
            let values = history.topic_setting(name);
            values.iter().filter_map(|value| value.parse::<usize>().ok()).min().unwrap_or(usize::MAX)
        };
        let millis = |time: Duration| usize::try_from(time.as_millis()).unwrap_or(usize::MAX);
        let skew = millis(history.cluster.clock_skew_max);
        Self {
            batch_bytes: least("max.message.bytes").min(least("segment.bytes")),
            needs_keys: history
                .topic_setting("cleanup.policy")
                .iter()
                .any(|policy| policy.contains("compact")),
            refuses_current_time: least("message.timestamp.before.max.ms")
                <= millis(history.cluster.lasted) + skew
                || least("message.timestamp.after.max.ms") <= skew,
        }
    }

    fn may_refuse(self, sent: &Sent) -> bool {
        on_the_wire(sent.content.size) > self.batch_bytes
            || (self.needs_keys && !sent.content.has_key)
            || self.refuses_current_time
            || sent.content.timestamp.is_some()
    }
}

/// An upper bound for a batch with this number of bytes in its records, also if a codec makes them larger.
fn on_the_wire(bytes: usize) -> usize {
    bytes.saturating_add(bytes / 16 + 160)
}

impl<'a> Conditions<'a> {
    /// The conditions of each machine with a producer.
    pub(super) fn of_all(history: &'a History) -> BTreeMap<u32, Self> {
        let topic = TopicLimits::of(history);
        history.producers.iter().map(|(id, machine)| (*id, Self::of(*id, machine, topic, history))).collect()
    }

    fn of(id: u32, machine: &'a ProducerHistory, topic: TopicLimits, history: &History) -> Self {
        let (promises, world) = (&machine.promises, &machine.world);
        let queued = || history.sent_by(id).filter(|sent| sent.queued.is_some());
        let largest = queued().map(|sent| sent.content.size).max().unwrap_or(0).max(promises.batch_size);
        let request =
            on_the_wire(largest).saturating_mul(history.assignments.len()).min(promises.max_request_size);
        let was_interrupted = queued().any(|sent| {
            let ended_at = sent.outcome.as_ref().map_or(Duration::MAX, |(at, _)| *at);
            machine.was_frozen(sent.at, ended_at)
        });
        let has_old_records = queued().any(|sent| sent.content.timestamp.is_some());
        // A closed connection never splits a batch, so each batch must fit too, however far it has grown (accumulator_62).
        let all_records: usize = queued().map(|sent| on_the_wire(sent.content.size)).sum();
        let batch = on_the_wire(promises.largest_batch_size).min(all_records).min(promises.max_request_size);
        let fits_connection = request.max(batch).saturating_add(200) <= world.request_limit;
        Self {
            machine,
            fits_connection,
            is_undisturbed: !world.has_faults
                && !world.is_slow
                && !was_interrupted
                && promises.recovery_time.is_some()
                && fits_connection
                && (!world.closes_idle_connections || promises.is_idempotent),
            may_be_refused: on_the_wire(promises.batch_size) > topic.batch_bytes
                || queued().any(|sent| topic.may_refuse(sent)),
            may_be_forgotten: history.may_forget_producers() || (has_old_records && world.expires_producers),
            topic,
        }
    }

    /// Whether the leaders know each duplicate and each gap by the sequence numbers.
    pub(super) fn has_sequences(&self) -> bool {
        self.machine.promises.is_idempotent && !self.may_be_forgotten
    }

    /// Whether Kafka's producer would write each batch at the first attempt.
    pub(super) fn is_untroubled(&self) -> bool {
        self.is_undisturbed && !self.may_be_refused
    }

    /// Whether the record itself or the program is the reason of the failure.
    pub(super) fn explains(&self, sent: &Sent, failure: &Failure) -> bool {
        let (promises, content) = (&self.machine.promises, &sent.content);
        // The valid records of a refused batch fail too if they cannot be sent again.
        let keeps_order = promises.is_idempotent || promises.max_in_flight == 1;
        let is_batch_mate =
            failure.is_retriable && (promises.retries < 100 || failure.maybe_written || !keeps_order);
        match (failure.kind, failure.code) {
            (ErrorKind::RecordTooLarge, None) => {
                on_the_wire(content.size) > promises.max_request_size.min(promises.buffer_memory)
            }
            (ErrorKind::RecordTooLarge, Some(_)) => on_the_wire(content.size) > self.topic.batch_bytes,
            (_, Some(ErrorCode::INVALID_RECORD)) if !self.topic.needs_keys => false,
            // A batch has only one code, also if its records are invalid for different reasons.
            (_, Some(ErrorCode::INVALID_RECORD | ErrorCode::INVALID_TIMESTAMP)) => {
                let lacks_key = self.topic.needs_keys && !content.has_key;
                lacks_key || self.topic.refuses_current_time || content.timestamp.is_some() || is_batch_mate
            }
            (ErrorKind::UnknownPartition, _) => sent.partition.is_some(),
            (ErrorKind::Closed, _) => {
                sent.queued.is_none_or(|queued| queued.client + 1 < self.machine.clients)
            }
            // max.block.ms may be too short for anything.
            (ErrorKind::WouldBlock | ErrorKind::BufferFull, _) => true,
            (ErrorKind::Timeout | ErrorKind::Unreachable, _) => sent.queued.is_none(),
            // It may be too short to ask for a topic that was missing before.
            (ErrorKind::UnknownTopic, _) => {
                sent.queued.is_none()
                    && sent.outcome.as_ref().is_some_and(|(at, _)| *at < sent.at + HEALTHY_DELIVERY)
            }
            _ => false,
        }
    }

    /// Why the record should not have failed at `at`, if nothing else explains that.
    fn forbids_failure(
        &self,
        sent: &Sent,
        failure: &Failure,
        at: Duration,
        history: &History,
    ) -> Option<&'static str> {
        let ProducerHistory { promises, world, freezes, .. } = self.machine;
        let recovery_time = RECOVERY + promises.recovery_time.filter(|_| self.fits_connection)?;
        let has_time = failure.kind != ErrorKind::Timeout || promises.time_to_deliver >= HEALTHY_DELIVERY;
        if self.is_undisturbed && has_time {
            return Some("failed without a fault");
        }
        let is_after_freeze = freezes.iter().any(|freeze| *freeze.end() == sent.at);
        let was_idle = || {
            let is_pending = |other: &Sent| {
                other.at < sent.at && other.outcome.as_ref().is_none_or(|(at, _)| *at >= sent.at)
            };
            !history.sent.values().any(is_pending)
        };
        if is_after_freeze
            && !world.has_faults
            && failure.kind == ErrorKind::Unreachable
            && !self.may_be_refused
            && was_idle()
        {
            return Some("failed after a freeze");
        }
        let is_late = match failure.kind {
            ErrorKind::Timeout => at > sent.at.max(history.healed_at) + recovery_time && !world.is_slow,
            _ => sent.at > history.healed_at + RECOVERY && promises.retries >= 100,
        };
        // The records of a partition that the new topic lacks wait in vain.
        let has_partition = history.deleted.is_empty() || failure.kind != ErrorKind::Timeout;
        (is_late && has_partition).then_some("failed though all was well")
    }
}

pub(super) fn check(history: &History) -> Vec<String> {
    let conditions = Conditions::of_all(history);
    let mut violations = Vec::new();
    for (id, sent) in &history.sent {
        if sent.partitioner_calls > 1 {
            violations.push(format!("the partitioner is asked again: {id:?}: {sent:?}"));
        }
        if let (Some((at, Outcome::Failed(failure))), Some(conditions)) =
            (&sent.outcome, conditions.get(&id.producer))
            && !conditions.explains(sent, failure)
            && let Some(kind) = conditions.forbids_failure(sent, failure, *at, history)
        {
            violations.push(format!("{kind}: {id:?}: {sent:?}"));
        }
    }
    for (id, conditions) in &conditions {
        let found = check_limits(conditions.machine).into_iter().chain(check_progress(conditions, history));
        violations.extend(found.map(|(kind, details)| format!("{kind}: producer {id}: {details}")));
    }
    violations
}

/// Checks the limits for sizes and memory.
fn check_limits(machine: &ProducerHistory) -> Vec<(&'static str, String)> {
    let ProducerHistory { promises, memory, .. } = machine;
    let codecs = if promises.is_compressed { CODEC_MEMORY } else { 0 };
    // A split or a codec copies a batch.
    let of_client = promises
        .buffer_memory
        .saturating_mul(2)
        .saturating_add(CLIENT_MEMORY + machine.world.brokers * BROKER_MEMORY);
    let of_deliveries = usize::try_from(machine.queued).unwrap_or(0) * DELIVERY_MEMORY;
    let of_all = of_client.saturating_mul(machine.clients as usize).saturating_add(of_deliveries + codecs);
    let batch_limit = if promises.is_idempotent { usize::MAX } else { promises.batch_size };
    let limits = [
        ("a request above max.request.size", machine.largest_request, promises.max_request_size),
        ("a batch above batch.size", machine.largest_batch, batch_limit),
        ("too much memory", memory.peak, of_all),
        ("memory is not freed", memory.at_end, REMAINING_MEMORY + codecs),
    ];
    let exceeded = limits.into_iter().filter(|(_, bytes, limit)| bytes > limit);
    exceeded.map(|(kind, bytes, limit)| (kind, format!("{bytes} bytes, at most {limit}"))).collect()
}

/// Checks that calls end in time, and that the producer works again.
fn check_progress(conditions: &Conditions<'_>, history: &History) -> Vec<(&'static str, String)> {
    let machine = conditions.machine;
    let mut violations = Vec::new();
    for overrun @ Overrun { deadline, ended_at, .. } in &machine.overruns {
        let allowed = machine.freezes.iter().fold(*deadline + LATENESS_MAX, |allowed, freeze| {
            if *freeze.start() <= allowed { allowed.max(*freeze.end() + LATENESS_MAX) } else { allowed }
        });
        if *ended_at > allowed {
            violations.push(("a missed deadline", format!("{overrun:?}")));
        }
    }
    let promises = &machine.promises;
    if promises.recovery_time.is_some()
        && promises.time_to_deliver >= Duration::from_secs(1)
        && conditions.fits_connection
        // As with Kafka's producer, records for a partition that the new topic lacks hold their memory until they expire.
        && (history.deleted.is_empty() || promises.time_to_deliver <= Duration::from_secs(120))
        && !machine.has_recovered
    {
        violations.push(("silent", "it does not reach all partitions though all is well".to_owned()));
    }
    violations
}
