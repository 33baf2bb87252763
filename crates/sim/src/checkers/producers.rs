//! Checks the guarantees of producers that cannot be seen in the logs: deadlines, size limits,
//! memory use, and recovery after faults.
//!
//! `Conditions` decides which guarantees apply, given the run's settings and faults. The checkers
//! of the logs use it too.

use std::collections::BTreeMap;
use std::time::Duration;

use milena_protocol::Uuid;

use super::verdict::{Check, Verdict};
use crate::history::{Excuse, History, Overrun, ProducerHistory, RecordId, Sent, records_of};
use crate::plan::TOPIC;

/// How late a call may end. Timers are rounded up, and a batch cannot fail while it is being
/// compressed.
pub(super) const LATENESS_MAX: Duration = Duration::from_millis(20);
/// The memory of a producer without its batches and connections: queues, metrics and metadata.
const CLIENT_MEMORY: usize = 200 << 10;
/// The receive buffers for one broker: two connections to its advertised address, and two to its
/// bootstrap address.
const BROKER_MEMORY: usize = 256 << 10;
/// The memory of a record's `Delivery`, if the record has a batch of its own.
const DELIVERY_MEMORY: usize = 400;
/// The state of a `send` that waits for buffer.memory. It has about 850 bytes.
const WAITER_MEMORY: usize = 1_024;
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
}

/// All committed records of the topic. They are in offset order within each partition.
pub(crate) fn places(history: &History) -> impl Iterator<Item = Place> {
    history.archive.logs_of(TOPIC).flat_map(|((topic_id, partition), log)| {
        log.batches.iter().flat_map(records_of).filter_map(move |logged| {
            let record = RecordId::of(logged.key.as_deref(), logged.value.as_deref())?;
            Some(Place { record, topic_id, partition, offset: logged.offset })
        })
    })
}

/// The events of a run that void some of a producer's guarantees. Java's producer is the yardstick:
/// ours may have trouble only where Java's would have had trouble too.
pub(super) struct Conditions<'a> {
    pub(super) machine: &'a ProducerHistory,
    /// Whether Java's producer would have got through this run without a timeout or a lost
    /// connection.
    pub(super) is_undisturbed: bool,
    /// Whether a broker might have rejected a batch from Java's producer.
    pub(super) may_be_refused: bool,
    pub(super) topic: TopicLimits,
}

/// The strictest settings that the topic has had.
#[derive(Clone, Copy)]
pub(super) struct TopicLimits {
    pub(super) batch_bytes: usize,
    pub(super) needs_keys: bool,
    /// Whether it may refuse a timestamp that was the current time at `send`.
    pub(super) refuses_current_time: bool,
}

impl TopicLimits {
    fn of(history: &History) -> Self {
        let least = |name| {
            let values = history.topic_setting(name);
            values
                .iter()
                .filter_map(|value| value.parse::<usize>().ok())
                .min()
                .unwrap_or(usize::MAX)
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

/// An upper bound for the encoded size of a batch whose records have `bytes` bytes. It holds even
/// if compression makes them larger.
pub(super) fn on_the_wire(bytes: usize) -> usize {
    bytes.saturating_add(bytes / 16 + 160)
}

impl<'a> Conditions<'a> {
    /// The conditions of each machine with a producer.
    pub(super) fn of_all(history: &'a History) -> BTreeMap<u32, Self> {
        let topic = TopicLimits::of(history);
        history
            .producers
            .iter()
            .map(|(id, machine)| (*id, Self::of(*id, machine, topic, history)))
            .collect()
    }

    fn of(id: u32, machine: &'a ProducerHistory, topic: TopicLimits, history: &History) -> Self {
        let promises = &machine.promises;
        let world = &machine.world;
        let queued = || history.sent_by(id).filter(|sent| sent.queued.is_some());
        let was_interrupted = queued().any(|sent| {
            let ended_at = sent.outcome.as_ref().map_or(Duration::MAX, |(at, _)| *at);
            machine.was_frozen(sent.at, ended_at)
        });
        Self {
            machine,
            is_undisturbed: !world.has_faults
                && !world.is_slow
                && !was_interrupted
                && promises.recovery_time.is_some()
                && machine.oversized_requests.is_empty()
                && (!world.closes_idle_connections || promises.is_idempotent),
            may_be_refused: on_the_wire(promises.batch_size) > topic.batch_bytes
                || queued().any(|sent| topic.may_refuse(sent)),
            topic,
        }
    }

    /// Whether Kafka's producer would write each batch at the first attempt.
    pub(super) fn is_fault_free(&self) -> bool {
        self.is_undisturbed && !self.may_be_refused
    }
}

pub(super) fn check(history: &History, verdict: &mut Verdict) {
    for (id, sent) in history.sent.iter().filter(|(_, sent)| sent.partitioner_calls > 1) {
        verdict.violations.push(format!("the partitioner is asked again: {id:?}: {sent:?}"));
    }
    for (id, machine) in &history.producers {
        let exceeded = check_limits(machine).into_iter();
        verdict
            .violations
            .extend(exceeded.map(|(kind, details)| format!("{kind}: producer {id}: {details}")));
        let promises = &machine.promises;
        if promises.recovery_time.is_some() && promises.time_to_deliver >= Duration::from_secs(1) {
            let violation = (!machine.has_recovered).then(|| {
                format!(
                    "silent: producer {id} cannot write to every partition after the faults ended"
                )
            });
            let is_blocked = machine.oversized_requests.iter().any(|at| *at >= history.healed_at);
            verdict.judge(
                Check::Recovery,
                is_blocked.then_some(Excuse::RequestTooLarge),
                violation,
            );
        }
    }
}

/// Checks the limits for sizes and memory.
fn check_limits(machine: &ProducerHistory) -> Vec<(&'static str, String)> {
    let ProducerHistory { promises, memory, .. } = machine;
    let codecs = if promises.is_compressed { CODEC_MEMORY } else { 0 };
    // Allow twice the buffer, because splitting or compressing a batch copies it.
    let of_client = promises
        .buffer_memory
        .saturating_mul(2)
        .saturating_add(CLIENT_MEMORY + machine.world.brokers * BROKER_MEMORY);
    let of_deliveries = usize::try_from(machine.queued).unwrap_or(0) * DELIVERY_MEMORY;
    let of_waiters = machine.surge_callers * WAITER_MEMORY;
    let of_all = of_client
        .saturating_mul(machine.clients as usize)
        .saturating_add(of_deliveries + of_waiters + codecs);
    let batch_limit = if promises.is_idempotent { usize::MAX } else { promises.batch_size };
    let limits = [
        (
            "a request above max.request.size",
            machine.largest_request,
            promises.max_grown_request_size,
        ),
        ("a batch above batch.size", machine.largest_batch, batch_limit),
        ("too much memory", memory.peak, of_all),
        ("memory is not freed", memory.at_end, REMAINING_MEMORY + codecs),
    ];
    let exceeded = limits.into_iter().filter(|(_, bytes, limit)| bytes > limit);
    exceeded.map(|(kind, bytes, limit)| (kind, format!("{bytes} bytes, at most {limit}"))).collect()
}

/// Finds the calls that have ended later than their timeouts and the freezes of their process
/// allow.
pub(super) fn find_missed_deadlines(history: &History) -> Vec<String> {
    let mut violations = Vec::new();
    for (id, machine) in &history.producers {
        for overrun @ Overrun { deadline, ended_at, .. } in &machine.overruns {
            let allowed =
                machine.freezes.iter().fold(*deadline + LATENESS_MAX, |allowed, freeze| {
                    if *freeze.start() <= allowed {
                        allowed.max(*freeze.end() + LATENESS_MAX)
                    } else {
                        allowed
                    }
                });
            if *ended_at > allowed {
                violations.push(format!("a missed deadline: producer {id}: {overrun:?}"));
            }
        }
    }
    violations
}
