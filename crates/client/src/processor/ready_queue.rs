//! [`ReadyQueue`]: decides which record gets the next free slot for a handler.
//!
//! The three kinds of calls take turns, and within each kind the partitions do. Turns alone would not be fair, because a call that
//! hangs keeps its slot while a healthy one returns it at once: after a few rounds, the hanging calls would have all slots. So a free
//! slot goes to the partition that has the fewest calls of its kind running, and the turns decide between equals. In addition, retries
//! hold at most half of the slots while untried records wait.

use std::collections::VecDeque;

use super::circuit_breaker::{BreakerState, CircuitBreaker};
use super::offset_window::Place;

/// Probes normally use a record that has not been tried yet, but one in this many retries a failed record. The failed records may use a
/// dependency that is back, while the untried ones use one that is still down.
const PROBES_PER_RETRY: u64 = 8;

/// A partition with a reader. Its index is used again after the reader is released.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ReaderId(pub(super) usize);

/// An unfinished record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct JobId {
    pub(super) reader: ReaderId,
    pub(super) place: Place,
}

/// Why the handler is called for a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum CallKind {
    First,
    AfterFailure,
    AfterOutage,
}

const KINDS: [CallKind; 3] = [CallKind::First, CallKind::AfterFailure, CallKind::AfterOutage];

/// The call that is next.
#[derive(Clone, Copy, Debug)]
pub(super) struct NextCall {
    pub(super) kind: CallKind,
    /// The position of its partition in the turns of its kind.
    position: usize,
    /// The calls of this kind that its partition has running.
    running: usize,
    is_probe: bool,
}

impl NextCall {
    /// Whether the circuit breaker must count it.
    pub(super) fn is_limited(self) -> bool {
        self.is_probe || self.kind == CallKind::AfterOutage
    }
}

#[derive(Debug, Default)]
struct ReadyPartition {
    /// The records for each kind of call.
    places: [VecDeque<Place>; KINDS.len()],
    running: [usize; KINDS.len()],
    /// Whether a call has run into an outage since the partition's last success.
    is_failing: bool,
    /// The untried records that probes have taken while the breaker was open.
    samples: u32,
}

impl ReadyPartition {
    /// Removes an untried record for a probe.
    ///
    /// Neighbouring records often belong to the same tenant. If probes took only the oldest, a healthy record behind 400 failing ones would
    /// wait for 400 probes. So every fourth probe takes the newest record, and the others step through the queue by the golden ratio: to 62 %,
    /// 24 %, 85 % and so on. Unlike random choices, these leave no large gap.
    fn take_sample(&mut self) -> Option<Place> {
        let places = &mut self.places[CallKind::First as usize];
        self.samples = self.samples.wrapping_add(1);
        if self.samples.is_multiple_of(4) {
            return places.pop_back();
        }
        let steps = (self.samples - self.samples / 4) as usize % 1_000;
        let per_mille = steps * 618 % 1_000;
        places.remove(places.len().saturating_mul(per_mille) / 1_000)
    }
}

/// The records that wait only for a slot, and the slots in use.
#[derive(Debug)]
pub(super) struct ReadyQueue {
    partitions: Vec<ReadyPartition>,
    /// For each kind of call, the partitions that have such records. A partition that is passed over keeps its position.
    turns: [VecDeque<ReaderId>; KINDS.len()],
    /// The kind that has waited longest comes first.
    kinds: [CallKind; KINDS.len()],
    concurrency: usize,
    running: usize,
    running_retries: usize,
    probes: u64,
}

impl ReadyQueue {
    pub(super) fn new(concurrency: usize) -> Self {
        Self {
            partitions: Vec::new(),
            turns: Default::default(),
            kinds: KINDS,
            concurrency,
            running: 0,
            running_retries: 0,
            probes: 0,
        }
    }

    /// Gives a reader an empty queue. None of its handlers may be running.
    pub(super) fn reset_reader(&mut self, reader: ReaderId) {
        self.partitions.resize_with(self.partitions.len().max(reader.0 + 1), ReadyPartition::default);
        self.partitions[reader.0] = ReadyPartition::default();
        for turns in &mut self.turns {
            turns.retain(|other| *other != reader);
        }
    }

    /// Adds an untried record. The oldest one of a partition starts first, so that commits follow the work closely.
    #[inline]
    pub(super) fn push_untried(&mut self, job: JobId) {
        let places = self.join_turns(job.reader, CallKind::First);
        if places.back().is_none_or(|last| *last < job.place) {
            places.push_back(job.place);
        } else {
            places.insert(places.partition_point(|place| *place < job.place), job.place);
        }
    }

    /// Adds a record whose backoff has ended, and which has met this many outages.
    pub(super) fn push_retry(&mut self, job: JobId, kind: CallKind, outages: u32) {
        let places = self.join_turns(job.reader, kind);
        // A single broken connection must not put a record behind the hundreds that wait for a dead database.
        if kind == CallKind::AfterOutage && outages == 1 {
            places.push_front(job.place);
        } else {
            places.push_back(job.place);
        }
    }

    /// Returns the queue to which the caller must add a record.
    fn join_turns(&mut self, reader: ReaderId, kind: CallKind) -> &mut VecDeque<Place> {
        let places = &mut self.partitions[reader.0].places[kind as usize];
        if places.is_empty() {
            self.turns[kind as usize].push_back(reader);
        }
        places
    }

    /// Returns the call that may start now.
    #[inline]
    pub(super) fn peek(&self, breaker: &CircuitBreaker) -> Option<NextCall> {
        if self.running >= self.concurrency {
            return None;
        }
        let allows_limited_call = breaker.allows_limited_call();
        let kinds =
            self.kinds.into_iter().filter(|kind| allows_limited_call || *kind != CallKind::AfterOutage);
        let state = breaker.state();
        let is_unrestricted = |partition: &ReadyPartition| match state {
            BreakerState::Closed => true,
            BreakerState::Opening => !partition.is_failing,
            BreakerState::Open => false,
        };
        let usual_call =
            kinds.filter_map(|kind| self.find(kind, is_unrestricted)).min_by_key(|call| call.running);
        if usual_call.is_none() && state != BreakerState::Closed && allows_limited_call {
            self.find_probe()
        } else {
            usual_call
        }
    }

    fn find_probe(&self) -> Option<NextCall> {
        let untried = self.find(CallKind::First, |_| true);
        let mut retry_kinds = self.kinds.into_iter().filter(|kind| *kind != CallKind::First);
        let retry = retry_kinds.find_map(|kind| self.find(kind, |_| true));
        let prefers_retry = (self.probes + 1).is_multiple_of(PROBES_PER_RETRY);
        let of_any_partition = if prefers_retry { retry.or(untried) } else { untried.or(retry) };
        let call = self.find(CallKind::First, |partition| !partition.is_failing).or(of_any_partition)?;
        Some(NextCall { is_probe: true, ..call })
    }

    /// Returns the next call of one kind, within the limits of fairness.
    #[inline]
    fn find(&self, kind: CallKind, is_eligible: impl Fn(&ReadyPartition) -> bool) -> Option<NextCall> {
        // A single slot cannot be halved. The turns of the kinds share it over time.
        let retries_have_half = self.running_retries >= (self.concurrency / 2).max(1);
        if kind != CallKind::First && retries_have_half && !self.turns[CallKind::First as usize].is_empty() {
            return None;
        }
        let mut best: Option<NextCall> = None;
        for (position, reader) in self.turns[kind as usize].iter().enumerate() {
            let partition = &self.partitions[reader.0];
            let running = partition.running[kind as usize];
            if is_eligible(partition) && best.is_none_or(|best| running < best.running) {
                best = Some(NextCall { kind, position, running, is_probe: false });
                if running == 0 {
                    break;
                }
            }
        }
        best
    }

    /// Removes the record for the call that [`peek`](Self::peek) has just returned.
    #[inline]
    pub(super) fn pop(&mut self, call: NextCall, breaker: BreakerState) -> Option<JobId> {
        let turns = &mut self.turns[call.kind as usize];
        let reader = turns.remove(call.position)?;
        let partition = &mut self.partitions[reader.0];
        // A drain must finish all records before one that has started. So probes jump ahead in the queue only while the breaker is open,
        // and a short outage keeps the order.
        let place = if breaker == BreakerState::Open && call.kind == CallKind::First {
            partition.take_sample()?
        } else {
            partition.places[call.kind as usize].pop_front()?
        };
        if !partition.places[call.kind as usize].is_empty() {
            turns.push_back(reader);
        }
        self.kinds.sort_by_key(|kind| *kind == call.kind);
        self.probes += u64::from(call.is_probe);
        Some(JobId { reader, place })
    }

    pub(super) fn take_slot(&mut self, reader: ReaderId, kind: CallKind) {
        self.running += 1;
        self.running_retries += usize::from(kind != CallKind::First);
        self.partitions[reader.0].running[kind as usize] += 1;
    }

    pub(super) fn free_slot(&mut self, reader: ReaderId, kind: CallKind) {
        self.running -= 1;
        self.running_retries -= usize::from(kind != CallKind::First);
        self.partitions[reader.0].running[kind as usize] -= 1;
    }

    pub(super) fn set_failing(&mut self, reader: ReaderId, is_failing: bool) {
        self.partitions[reader.0].is_failing = is_failing;
    }

    /// Whether more records of the partition would only wait. A large queue does not fit into the CPU's cache.
    pub(super) fn has_enough(&self, reader: ReaderId) -> bool {
        let first = CallKind::First as usize;
        let partition = &self.partitions[reader.0];
        // The probes of a failing partition need its later records too.
        !partition.is_failing
            && partition.places[first].len() > self.concurrency.div_ceil(self.turns[first].len().max(1))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.turns.iter().all(VecDeque::is_empty)
    }

    pub(super) fn running(&self) -> usize {
        self.running
    }
}
