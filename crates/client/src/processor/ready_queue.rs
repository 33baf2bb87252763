//! [`ReadyQueue`]: decides which record gets the next free slot for a handler.
//!
//! First calls and retries take turns, and within each kind the partitions do. Turns alone would
//! not be fair, because a call that hangs keeps its slot while a healthy one returns it at once:
//! after a few rounds, the hanging calls would have all slots. So a free slot goes to the partition
//! that has the fewest calls of its kind running, and the turns decide between equals. In addition,
//! retries hold at most half of the slots while untried records wait.

use std::collections::VecDeque;

use milena_core::consumer::processing::ReaderId;

use super::offset_window::Place;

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
    Retry,
}

const KINDS: [CallKind; 2] = [CallKind::First, CallKind::Retry];

/// The call that is next.
#[derive(Clone, Copy, Debug)]
pub(super) struct NextCall {
    pub(super) kind: CallKind,
    /// The position of its partition in the turns of its kind.
    position: usize,
    /// The calls of this kind that its partition has running.
    running: usize,
}

#[derive(Debug, Default)]
struct ReadyPartition {
    /// The records for each kind of call.
    places: [VecDeque<Place>; KINDS.len()],
    running: [usize; KINDS.len()],
}

/// The records that wait only for a slot, and the slots in use.
#[derive(Debug)]
pub(super) struct ReadyQueue {
    partitions: Vec<ReadyPartition>,
    /// For each kind of call, the partitions that have such records. A partition that is passed
    /// over keeps its position.
    turns: [VecDeque<ReaderId>; KINDS.len()],
    /// The kind that has waited longest comes first.
    kinds: [CallKind; KINDS.len()],
    concurrency: usize,
    running: [usize; KINDS.len()],
}

impl ReadyQueue {
    pub(super) fn new(concurrency: usize) -> Self {
        Self {
            partitions: Vec::new(),
            turns: Default::default(),
            kinds: KINDS,
            concurrency,
            running: [0; 2],
        }
    }

    /// Gives a reader an empty queue. None of its handlers may be running.
    pub(super) fn reset_reader(&mut self, reader: ReaderId) {
        self.partitions
            .resize_with(self.partitions.len().max(reader.0 + 1), ReadyPartition::default);
        self.partitions[reader.0] = ReadyPartition::default();
        for turns in &mut self.turns {
            turns.retain(|other| *other != reader);
        }
    }

    /// Adds an untried record. The oldest one of a partition starts first, so that commits follow
    /// the work closely.
    #[inline]
    pub(super) fn push_untried(&mut self, job: JobId) {
        let places = self.join_turns(job.reader, CallKind::First);
        if places.back().is_none_or(|last| *last < job.place) {
            places.push_back(job.place);
        } else {
            places.insert(places.partition_point(|place| *place < job.place), job.place);
        }
    }

    /// Adds a record whose backoff has ended.
    pub(super) fn push_retry(&mut self, job: JobId) {
        self.join_turns(job.reader, CallKind::Retry).push_back(job.place);
    }

    /// Returns the queue to which the caller must add a record.
    fn join_turns(&mut self, reader: ReaderId, kind: CallKind) -> &mut VecDeque<Place> {
        let places = &mut self.partitions[reader.0].places[kind as usize];
        if places.is_empty() {
            self.turns[kind as usize].push_back(reader);
        }
        places
    }

    /// Returns the next call, if a slot is free.
    #[inline]
    pub(super) fn peek(&self) -> Option<NextCall> {
        if self.running() >= self.concurrency {
            return None;
        }
        self.kinds.into_iter().filter_map(|kind| self.find(kind)).min_by_key(|call| call.running)
    }

    /// Returns the next call of one kind, within the limits of fairness.
    #[inline]
    fn find(&self, kind: CallKind) -> Option<NextCall> {
        // A single slot cannot be halved. The turns of the kinds share it over time.
        let retries_have_half =
            self.running[CallKind::Retry as usize] >= (self.concurrency / 2).max(1);
        let has_untried = !self.turns[CallKind::First as usize].is_empty();
        if kind == CallKind::Retry && retries_have_half && has_untried {
            return None;
        }

        let mut best: Option<NextCall> = None;
        for (position, reader) in self.turns[kind as usize].iter().enumerate() {
            let running = self.partitions[reader.0].running[kind as usize];
            if best.is_none_or(|best| running < best.running) {
                best = Some(NextCall { kind, position, running });
                if running == 0 {
                    break;
                }
            }
        }

        best
    }

    /// Removes the record for the call that [`peek`](Self::peek) has just returned.
    #[inline]
    pub(super) fn pop(&mut self, call: NextCall) -> Option<JobId> {
        let turns = &mut self.turns[call.kind as usize];
        let reader = turns.remove(call.position)?;
        let places = &mut self.partitions[reader.0].places[call.kind as usize];
        let place = places.pop_front()?;
        if !places.is_empty() {
            turns.push_back(reader);
        }

        // The kind that has just had its turn moves to the end.
        self.kinds.sort_by_key(|kind| *kind == call.kind);
        Some(JobId { reader, place })
    }

    pub(super) fn take_slot(&mut self, reader: ReaderId, kind: CallKind) {
        self.running[kind as usize] += 1;
        self.partitions[reader.0].running[kind as usize] += 1;
    }

    pub(super) fn free_slot(&mut self, reader: ReaderId, kind: CallKind) {
        self.running[kind as usize] -= 1;
        self.partitions[reader.0].running[kind as usize] -= 1;
    }

    /// Whether the partition already has more untried records than its share of the slots, so that
    /// further ones would only wait. Polling them would be slower, because a large queue does not
    /// fit into the CPU's cache.
    pub(super) fn has_enough(&self, reader: ReaderId) -> bool {
        let first = CallKind::First as usize;
        self.partitions[reader.0].places[first].len()
            > self.concurrency.div_ceil(self.turns[first].len().max(1))
    }

    /// Whether a retry waits for a slot, or has one.
    pub(super) fn has_retries(&self) -> bool {
        let retry = CallKind::Retry as usize;
        !self.turns[retry].is_empty() || self.running[retry] > 0
    }

    pub(super) fn running(&self) -> usize {
        self.running.iter().sum()
    }
}
