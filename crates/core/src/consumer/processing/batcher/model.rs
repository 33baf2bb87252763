//! Plays generated events against a [`Batcher`], and checks its rules with a model that keeps the books for each single record.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::*;
use crate::backoff::ExponentialBackoff;
use crate::cluster::TopicPartition;
use crate::error::ErrorKind;

const SEEDS: Range<u64> = 0..1_500;
const PAUSE: Duration = Duration::from_millis(30);
const DRAIN: Duration = Duration::from_millis(200);
const ATTEMPTS: u32 = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct TestRecord {
    /// Counts all records in the order of their polls.
    id: usize,
    reader: ReaderId,
    offset: i64,
    bytes: usize,
}

struct TestPoll {
    offsets: Range<i64>,
    records: std::vec::IntoIter<Result<TestRecord>>,
}

impl PolledRecords for TestPoll {
    type Record = TestRecord;
    type Position = i64;

    fn offsets(&self) -> Range<i64> {
        self.offsets.clone()
    }

    fn next_record(&mut self) -> Option<Result<TestRecord>> {
        self.records.next()
    }

    fn end_position(&self) -> i64 {
        self.offsets.end
    }

    fn position_after(record: &TestRecord) -> i64 {
        record.offset + 1
    }

    fn offset_of(position: i64) -> i64 {
        position
    }

    fn size_of(record: &TestRecord) -> usize {
        record.bytes
    }
}

/// What the model knows of a partition with a reader.
#[derive(Default)]
struct ModelPartition {
    /// The polled records that are not finished.
    unfinished: VecDeque<TestRecord>,
    polled_until: i64,
    /// The records with a lower id were polled before the partition last went back.
    current_from: usize,
    stored: Option<i64>,
    draining_since: Option<Instant>,
    is_lost: bool,
    has_last_commit: bool,
}

/// The caller of a batcher.
struct Play {
    batcher: Batcher<TestPoll>,
    limits: BatchLimits,
    now: Instant,
    partitions: BTreeMap<ReaderId, ModelPartition>,
    next_id: usize,
    call: Option<BatchCall<TestRecord>>,
    /// The records of the last call that has failed, and how many of them the next call must get.
    expected: Option<(Vec<TestRecord>, usize)>,
    /// The attempts that each record has used while it was alone, and whether one of its errors was permanent.
    attempts: BTreeMap<usize, (u32, bool)>,
}

impl Play {
    fn new(limits: BatchLimits, has_dead_letters: bool) -> Self {
        let commits = CommitRules {
            drain_timeout: DRAIN,
            commit_timeout: DRAIN,
            revoked_commit_timeout: DRAIN,
            commit_interval: Some(PAUSE),
        };
        let topic = has_dead_letters.then(|| "dlq".into());
        let policy = FailurePolicy::new(ExponentialBackoff::new(PAUSE, PAUSE), ATTEMPTS, topic, 1);
        Self {
            batcher: Batcher::new(limits, commits, policy),
            limits,
            now: Instant::ORIGIN,
            partitions: BTreeMap::new(),
            next_id: 0,
            call: None,
            expected: None,
            attempts: BTreeMap::new(),
        }
    }

    fn assign(&mut self, reader: ReaderId) {
        let partition = TopicPartition::new("t", reader.0.try_into().unwrap());
        // A partition that arrives during the shutdown is never read, and so needs no commit.
        let has_last_commit = self.batcher.readers.is_stopping();
        self.partitions.insert(reader, ModelPartition { has_last_commit, ..ModelPartition::default() });
        self.batcher.handle_event(ReaderEvent::Assigned(reader, partition), self.now);
    }

    fn note_stop(&mut self) {
        for partition in self.partitions.values_mut() {
            partition.draining_since.get_or_insert(self.now);
        }
    }

    /// Each size is a record, and None is an offset without one. Returns false if the batcher does not want the poll.
    fn poll(&mut self, reader: ReaderId, from: i64, sizes: &[Option<usize>]) -> bool {
        self.advance();
        if !self.batcher.wants_records() || !self.batcher.is_reading(reader) {
            return false;
        }
        let partition = self.partitions.get_mut(&reader).unwrap();
        if from < partition.polled_until {
            (partition.current_from, partition.stored) = (self.next_id, None);
        }
        let mut records = Vec::new();
        for (offset, size) in (from..).zip(sizes) {
            let Some(bytes) = *size else { continue };
            let record = TestRecord { id: self.next_id, reader, offset, bytes };
            self.next_id += 1;
            partition.unfinished.push_back(record);
            records.push(Ok(record));
        }
        partition.polled_until = from + i64::try_from(sizes.len()).unwrap();
        let polled = TestPoll { offsets: from..partition.polled_until, records: records.into_iter() };
        self.batcher.add_records(reader, Ok(polled), self.now);
        true
    }

    fn advance(&mut self) {
        self.batcher.advance(self.now);
        while let Some(action) = self.batcher.next_action() {
            match action {
                BatchAction::Store(reader, offset) => self.store(reader, offset),
                BatchAction::CancelCall => {
                    let call = self.call.take().expect("a call runs");
                    assert!(
                        call.records().iter().any(|record| self.is_gone(record.reader)),
                        "cancelled without a reason"
                    );
                    self.batcher.complete_call(call, BatchOutcome::Cancelled, self.now);
                    self.batcher.advance(self.now);
                }
                BatchAction::Reader(action) => self.run_reader_action(action),
            }
        }
        let mut in_call = self.call.iter().flat_map(BatchCall::records);
        assert!(!in_call.any(|record| self.is_gone(record.reader)), "a call was not cancelled");
        let counts = self.batcher.counts();
        assert!(
            counts.in_work <= counts.unfinished && counts.unfinished <= 2 * self.limits.max_records,
            "{counts:?}"
        );
    }

    /// Whether the partition is lost, or its drain has timed out.
    fn is_gone(&self, reader: ReaderId) -> bool {
        self.partitions.get(&reader).is_none_or(|partition| {
            partition.is_lost || partition.draining_since.is_some_and(|since| self.now >= since + DRAIN)
        })
    }

    fn store(&mut self, reader: ReaderId, offset: i64) {
        let partition = self.partitions.get_mut(&reader).unwrap();
        assert!(!partition.has_last_commit, "stored after the last commit");
        assert!(offset <= partition.polled_until, "stored an offset that is delivered again");
        for record in partition.unfinished.iter().filter(|record| record.id >= partition.current_from) {
            assert!(offset <= record.offset, "stored {offset} past the unfinished {record:?}");
        }
        partition.stored = Some(offset);
    }

    fn run_reader_action(&mut self, action: ReaderAction) {
        let (ReaderAction::CommitLast(reader) | ReaderAction::Release(reader)) = action else {
            return self.batcher.handle_event(ReaderEvent::Committed(Ok(())), self.now);
        };
        let mut in_call = self.call.iter().flat_map(BatchCall::records);
        assert!(in_call.all(|record| record.reader != reader), "{action:?} during a call");
        if let ReaderAction::Release(_) = action {
            let partition = self.partitions.remove(&reader).unwrap();
            assert!(partition.is_lost || partition.has_last_commit, "released without a commit");
            self.expected = None;
        } else {
            self.partitions.get_mut(&reader).unwrap().has_last_commit = true;
            self.batcher.handle_event(ReaderEvent::LastCommitted(reader, Ok(())), self.now);
        }
    }

    /// Starts the next call if it is due, and returns its offsets.
    fn start_call(&mut self) -> Option<Vec<i64>> {
        self.advance();
        let call = self.batcher.next_call(self.now)?;
        assert!(self.call.is_none(), "two calls run");
        let records = call.records();
        let bytes: usize = records.iter().rev().skip(1).map(|record| record.bytes).sum();
        assert!((1..=self.limits.max_records).contains(&records.len()) && bytes < self.limits.max_bytes);
        for reader in BTreeSet::from_iter(records.iter().map(|record| record.reader)) {
            let (own, partition) =
                (records.iter().filter(|record| record.reader == reader), &self.partitions[&reader]);
            assert!(
                !self.is_gone(reader) && !partition.has_last_commit,
                "called for a partition that is gone"
            );
            let oldest = partition.unfinished.iter().take(own.clone().count());
            assert!(own.eq(oldest), "{records:?} are not the oldest unfinished records");
        }
        if let Some((failed, len)) = self.expected.take()
            && !failed.iter().any(|record| self.is_gone(record.reader))
        {
            assert_eq!(records, &failed[..len]);
        }
        let (attempts, is_permanent) = self.attempts.get(&records[0].id).copied().unwrap_or_default();
        let is_exhausted = is_permanent || attempts >= ATTEMPTS;
        assert_eq!(call.dead_letter().map(|(_, attempts, _)| attempts), is_exhausted.then_some(attempts));
        assert!(!is_exhausted || records.len() == 1);
        let offsets = records.iter().map(|record| record.offset).collect();
        self.call = Some(call);
        Some(offsets)
    }

    fn complete(&mut self, outcome: BatchOutcome) {
        let call = self.call.take().expect("a call runs");
        let records = call.records().to_vec();
        let half = (records.len() / 2).max(1);
        let next_len = match &outcome {
            BatchOutcome::Finished => {
                for record in &records {
                    self.partitions.get_mut(&record.reader).unwrap().unfinished.pop_front();
                }
                None
            }
            BatchOutcome::Failed(FailureOrigin::Dependency, _) => Some(records.len()),
            BatchOutcome::Failed(origin, _) if records.len() == 1 => {
                let (attempts, is_permanent) = self.attempts.entry(records[0].id).or_default();
                (*attempts, *is_permanent) = (*attempts + 1, *origin == FailureOrigin::Record);
                Some(1)
            }
            _ => Some(half),
        };
        self.expected = next_len.map(|len| (records, len));
        self.batcher.complete_call(call, outcome, self.now);
        if self.batcher.readers.is_stopping() {
            // The failed records may have ended the run.
            self.expected = None;
            self.note_stop();
        }
        self.advance();
    }

    fn play_random_event(&mut self, rng: &mut SmallRng, has_endings: bool) {
        let reader = ReaderId(rng.random_range(0..3));
        let Some(partition) = self.partitions.get_mut(&reader) else { return self.assign(reader) };
        match rng.random_range(0..100) {
            0..35 => {
                let jump = if rng.random_ratio(1, 8) { rng.random_range(-8..8) } else { 0 };
                let from = (partition.polled_until + jump).max(0);
                let sizes: Vec<_> = (0..rng.random_range(1..9))
                    .map(|_| rng.random_ratio(3, 4).then(|| rng.random_range(0..10)))
                    .collect();
                self.poll(reader, from, &sizes);
            }
            35..80 if self.call.is_none() => drop(self.start_call()),
            35..80 => {
                let outcome = self.random_outcome(rng);
                self.complete(outcome);
            }
            80..83 => {
                partition.draining_since.get_or_insert(self.now);
                self.batcher.handle_event(ReaderEvent::Revoked(reader), self.now);
            }
            83..85 => {
                partition.is_lost = true;
                self.batcher.handle_event(ReaderEvent::Lost(reader), self.now);
            }
            85 if has_endings => {
                self.batcher.handle_event(ReaderEvent::Stop(Ok(())), self.now);
                self.note_stop();
            }
            _ => self.now += Duration::from_millis(rng.random_range(1..90)),
        }
        self.advance();
    }

    fn random_outcome(&self, rng: &mut SmallRng) -> BatchOutcome {
        let is_dead_letter = self.call.as_ref().is_some_and(|call| call.dead_letter().is_some());
        match rng.random_range(0..8) {
            0..4 => BatchOutcome::Finished,
            _ if is_dead_letter => {
                BatchOutcome::NotWritten(Error::new(ErrorKind::Timeout, "no leader").retriable(true))
            }
            4 => failed(FailureOrigin::Unknown),
            5 => failed(FailureOrigin::Record),
            6 => failed(FailureOrigin::Dependency),
            _ => BatchOutcome::DependencyTimedOut("too slow".into()),
        }
    }

    /// Runs calls with these outcomes, and follows the batcher's timeouts, until it has no records. Returns the offsets of the calls.
    fn run_calls(
        &mut self,
        mut outcome: impl FnMut(&BatchCall<TestRecord>) -> BatchOutcome,
    ) -> Vec<Vec<i64>> {
        let mut calls = Vec::new();
        for _ in 0..10_000 {
            if self.call.is_none() {
                calls.extend(self.start_call());
            }
            if let Some(call) = &self.call {
                let outcome = outcome(call);
                self.complete(outcome);
            } else if self.batcher.counts().unfinished > 0 {
                self.now = self.batcher.next_timeout(self.now).max(self.now);
            } else {
                // The results of the last commits release the partitions.
                self.advance();
                return calls;
            }
        }
        panic!("the batcher does not finish its records");
    }
}

fn failed(origin: FailureOrigin) -> BatchOutcome {
    BatchOutcome::Failed(origin, "no money".into())
}

/// Plays random events. With `has_endings`, a shutdown or a bad record may end the run.
fn play_seed(seed: u64, has_endings: bool) -> Play {
    let mut rng = SmallRng::seed_from_u64(seed);
    let limits = BatchLimits {
        max_records: rng.random_range(1..12),
        max_bytes: rng.random_range(1..100),
        max_wait: Duration::from_millis(rng.random_range(0..100)),
    };
    let mut play = Play::new(limits, !has_endings || rng.random());
    for _ in 0..rng.random_range(10..150) {
        play.play_random_event(&mut rng, has_endings);
    }
    play
}

/// Returns a batcher for four records at a time, whose only partition has delivered this many.
fn with_records(count: usize, has_dead_letters: bool) -> Play {
    let limits = BatchLimits { max_records: 4, max_bytes: 100, max_wait: DRAIN * 5 };
    let mut play = Play::new(limits, has_dead_letters);
    play.assign(ReaderId(0));
    assert!(play.poll(ReaderId(0), 0, &vec![Some(1); count]));
    play
}

#[test]
fn batches_02_generated_events_keep_the_rules_and_each_position_catches_up() {
    for seed in SEEDS {
        let mut play = play_seed(seed, false);
        play.run_calls(|_| BatchOutcome::Finished);
        for partition in play.partitions.values().filter(|partition| partition.polled_until > 0) {
            assert!(partition.unfinished.is_empty(), "seed {seed}");
            assert_eq!(partition.stored, Some(partition.polled_until), "seed {seed}");
        }
    }
}

#[test]
fn batches_03_generated_events_keep_the_rules_and_each_shutdown_ends_in_time() {
    for seed in SEEDS {
        let mut play = play_seed(seed, true);
        play.batcher.handle_event(ReaderEvent::Stop(Ok(())), play.now);
        play.note_stop();
        let stopped_at = play.now;
        let mut rng = SmallRng::seed_from_u64(seed);
        play.run_calls(|call| match call.dead_letter() {
            None if rng.random() => failed(FailureOrigin::Dependency),
            _ => BatchOutcome::Finished,
        });
        assert!(play.batcher.result().is_some() && play.now <= stopped_at + DRAIN, "seed {seed}");
    }
}

#[test]
fn batches_01_batch_ends_at_its_records_its_bytes_or_its_wait() {
    for (sizes, len, wait) in
        [([1, 1, 1], 3, DRAIN * 5), ([50, 49, 1], 3, Duration::ZERO), ([50, 50, 1], 2, Duration::ZERO)]
    {
        let mut play = with_records(0, true);
        play.now += PAUSE;
        assert!(play.poll(ReaderId(0), 0, &sizes.map(Some)));
        assert_eq!(play.batcher.next_call_at().max(play.now), play.now + wait, "{sizes:?}");
        play.now += wait;
        assert_eq!(play.start_call().map(|offsets| offsets.len()), Some(len), "{sizes:?}");
    }
    assert_eq!(with_records(5, true).start_call(), Some(vec![0, 1, 2, 3]));
}

#[test]
fn batches_01_next_batch_fills_during_a_call_and_spans_partitions() {
    let mut play = with_records(5, true);
    play.assign(ReaderId(1));
    play.start_call();
    assert!(play.poll(ReaderId(1), 10, &[Some(1); 4]));
    assert!(!play.batcher.wants_records());
    assert_eq!(play.run_calls(|_| BatchOutcome::Finished), [vec![4, 10, 11, 12], vec![13]]);
}

#[test]
fn batches_03_revocation_flushes_without_waiting_and_commits() {
    let mut play = with_records(3, true);
    play.batcher.handle_event(ReaderEvent::Revoked(ReaderId(0)), play.now);
    assert_eq!(play.start_call(), Some(vec![0, 1, 2]));
    play.complete(BatchOutcome::Finished);
    assert!(play.partitions[&ReaderId(0)].has_last_commit);
    assert_eq!(play.partitions[&ReaderId(0)].stored, Some(3));
}

#[test]
fn batches_05_outage_repeats_the_batch_at_the_rate_of_the_breaker() {
    let mut play = with_records(4, true);
    let mut outcomes = std::iter::repeat_with(|| failed(FailureOrigin::Dependency)).take(30);
    let calls = play.run_calls(|_| outcomes.next().unwrap_or(BatchOutcome::Finished));
    assert_eq!(calls, vec![vec![0, 1, 2, 3]; 31]);
    assert_eq!(play.now, Instant::ORIGIN + PAUSE * 19 + Duration::from_millis(250) * 11);
}

#[test]
fn batches_06_halving_finds_the_bad_record() {
    for (origin, calls_alone) in [(FailureOrigin::Record, 1), (FailureOrigin::Unknown, ATTEMPTS as usize)] {
        let mut play = with_records(4, true);
        let calls = play.run_calls(|call| {
            let has_bad_record = call.records().iter().any(|record| record.offset == 2);
            if has_bad_record && call.dead_letter().is_none() {
                failed(origin)
            } else {
                BatchOutcome::Finished
            }
        });
        let halves = vec![vec![0, 1, 2, 3], vec![0, 1], vec![2, 3]];
        assert_eq!(calls, [halves, vec![vec![2]; calls_alone + 1], vec![vec![3]]].concat());
        let counts = play.batcher.counts();
        assert_eq!((counts.successes, counts.dead_letters), (3, 1));
    }
}

#[test]
fn batches_07_record_that_ends_the_run_stops_only_its_own_partition() {
    let mut play = with_records(2, false);
    play.assign(ReaderId(1));
    assert!(play.poll(ReaderId(1), 10, &[Some(1); 2]));
    play.run_calls(|call| {
        let has_bad_record = call.records().iter().any(|record| record.offset == 1);
        if has_bad_record { failed(FailureOrigin::Record) } else { BatchOutcome::Finished }
    });
    assert_eq!(
        Vec::from_iter(play.partitions.values().map(|partition| partition.stored)),
        [Some(1), Some(12)]
    );
    let error = play.batcher.result().unwrap().unwrap_err();
    assert_eq!((error.partition(), error.offset()), (Some(0), Some(1)));
}

#[test]
fn batches_07_ended_producer_ends_the_run_without_halving() {
    let mut play = with_records(4, true);
    assert_eq!(play.run_calls(|_| failed(FailureOrigin::EndedProducer)).len(), 1);
    let error = play.batcher.result().unwrap().unwrap_err();
    assert!(error.to_string().contains("all other records would fail too"), "{error}");
    assert_eq!(play.partitions[&ReaderId(0)].stored, None);
}

#[test]
fn batches_07_undecodable_record_ends_the_run_after_the_earlier_ones() {
    let mut play = with_records(2, true);
    let records = vec![Err(Error::new(ErrorKind::Corrupt, "damaged"))].into_iter();
    play.batcher.add_records(ReaderId(0), Ok(TestPoll { offsets: 2..9, records }), play.now);
    assert_eq!(play.run_calls(|_| BatchOutcome::Finished), [[0, 1]]);
    assert_eq!(play.partitions[&ReaderId(0)].stored, Some(2));
    assert_eq!(play.batcher.result().unwrap().unwrap_err().kind(), ErrorKind::Corrupt);
}
