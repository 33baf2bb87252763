//! Explores all short histories of one partition, and checks the producer's promises in each of
//! them.
//!
//! The producer is the real code: [`decide`](super::decide), the `PartitionState` that carries out
//! its actions, and the `PartitionSequence`. Only the broker and the network are models. The
//! producer sends three batches, of which the second one has two records.
//!
//! A history has any number of ordinary steps, in any order, and a limited number of faults. In
//! every state, the search checks that:
//!
//! 1. a record that has succeeded is in the log,
//! 2. a record that has failed with `maybe_written() == false` is not in the log, and never gets
//!    there,
//! 3. with idempotence, records are written once and in order, unless the broker has forgotten the
//!    producer,
//! 4. without further faults, every record gets a result, and
//! 5. a record fails only for one of the reasons in [`World::may_fail`].
//!
//! The third promise has one more exception, which [`World::has_written_expired_batch`] explains.

use std::collections::{HashMap, VecDeque};
use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use foldhash::fast::FixedState;
use milena_protocol::ErrorCode;
use milena_protocol::messages::PartitionProduceResponse;
use milena_protocol::messages::produce_response::BatchIndexAndErrorMessage;
use milena_protocol::records::BatchBuilder;

use super::Action;
use crate::backoff::RetryBackoff;
use crate::config::ProducerConfig;
use crate::network::{RequestOwner, RequestToken};
use crate::producer::completion::{IncompleteBatches, Outcome};
use crate::producer::open_batch::AppendTimes;
use crate::producer::partition_queue::PartitionQueue;
use crate::producer::partition_state::{BlockReason, InFlightBatch, PartitionState};
use crate::producer::policy::{Guarantee, Policy};
use crate::producer::produce_attempt::{AttemptContext, AttemptResult};
use crate::producer::producer_batch::ProducerBatch;
use crate::producer::{
    BuiltInPartitioner, Delivery, ProduceError, ProducerIdentity, ProducerState, QueueId,
    RecordAccumulator,
};
use crate::time::Instant;

/// A set of records. Bit `n` stands for the record with the number `n`.
type Records = u8;

/// The records of each batch. The first batch is delivered before the faults begin, or left out, so
/// that the broker has no state.
const BATCHES: [Records; 4] = [0b1, 0b10, 0b1100, 0b1_0000];
/// The record that the broker may begin to refuse: the first one of the pair.
const INVALID_RECORD: Records = 0b100;

/// Time stands still. The model ignores backoffs, and expiry is a fault.
const NOW: Instant = Instant::ORIGIN;
/// The faults in one history. Late requests come on top, because they are ordinary steps. With four
/// faults, the largest search has about 350,000 worlds, and all of them take five seconds. Try six
/// after a change of the rules, which takes more than a minute.
const FAULTS_MAX: usize = 4;
/// No history needs nearly as many ordinary steps in a row, unless the producer starts new epochs
/// forever.
const STEPS_MAX: usize = 100;

#[derive(Clone, Copy, Debug)]
enum Step {
    /// The producer sends its next batch.
    Send,
    /// The broker handles the oldest request in flight, and the producer gets the response.
    Respond,
    /// The broker handles a request for which the producer no longer waits.
    HandleLate(Request),
    Fault(Fault),
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    /// The connection closes. Each of its requests may reach the broker at once, which is a lost
    /// response, or later, or never.
    Disconnect,
    /// Like `Disconnect`, but the producer takes its batches back, and sends them to another broker
    /// with the same log.
    NewLeader,
    /// The broker answers the oldest request with this error, and does not write it.
    Refuse(ErrorCode),
    /// The broker handles the oldest request, but its followers are too slow.
    TimeOutAfterAppend,
    /// The oldest request reaches a former leader with an outdated log.
    FormerLeaderDenies,
    /// The broker forgets the producer, as after producer.id.expiration.ms.
    Forget,
    /// From now on, a batch of two records is too large.
    LowerSizeLimit,
    /// From now on, the broker refuses [`INVALID_RECORD`], as if its timestamp had become too old.
    Invalidate { names_record: bool },
    /// delivery.timeout.ms passes for the oldest batch.
    Expire,
    /// Another producer writes with our first id, in a higher epoch.
    Fence,
    /// The leader of another partition has refused our first id.
    FenceElsewhere,
}

/// The faults that make the producer give up its first id.
const FENCES: [Fault; 2] = [Fault::Fence, Fault::FenceElsewhere];

const FAULTS: [Fault; 11] = [
    Fault::Disconnect,
    Fault::NewLeader,
    Fault::Refuse(ErrorCode::NOT_ENOUGH_REPLICAS),
    Fault::Refuse(ErrorCode::NOT_LEADER_OR_FOLLOWER),
    Fault::TimeOutAfterAppend,
    Fault::FormerLeaderDenies,
    Fault::Forget,
    Fault::LowerSizeLimit,
    Fault::Invalidate { names_record: true },
    Fault::Invalidate { names_record: false },
    Fault::Expire,
];

/// A batch on its way to the broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Request {
    records: Records,
    /// 0 or 1, because the producer gives up only its first id.
    producer_id: usize,
    /// The epoch and the first sequence number.
    sequence: Option<(i16, i32)>,
}

/// What the leader remembers of a producer id.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct ProducerEntry {
    /// The producer's epoch and its next sequence number.
    expected: Option<(i16, i32)>,
    /// The ranges of sequence numbers that were written in this epoch, one bit each. No epoch has
    /// more than five batches.
    ranges: u32,
}

/// The leader's log, and its checks (Kafka: `UnifiedLog.append`, `ProducerAppendInfo`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Broker {
    log: Records,
    producers: [ProducerEntry; 2],
    has_forgotten: bool,
    has_size_limit: bool,
    /// Set if it refuses [`INVALID_RECORD`], and true if its response then names that record.
    invalid_record: Option<bool>,
}

impl Broker {
    /// Returns whether it has written the batch, or has recognised a duplicate.
    fn append(&mut self, request: Request) -> Result<bool, ErrorCode> {
        let Request { records, producer_id, sequence } = request;
        let count = records.count_ones() as i32;
        if self.has_size_limit && count > 1 {
            return Err(ErrorCode::MESSAGE_TOO_LARGE);
        }
        if self.invalid_record.is_some() && records & INVALID_RECORD != 0 {
            return Err(ErrorCode::INVALID_RECORD);
        }

        if let Some((epoch, base)) = sequence {
            let range = 1 << (2 * base + count);
            let entry = &mut self.producers[producer_id];
            match entry.expected {
                None => {}
                Some((known, _)) if epoch < known => return Err(ErrorCode::INVALID_PRODUCER_EPOCH),
                Some((known, _)) if epoch > known && base == 0 => entry.ranges = 0,
                Some((known, _)) if epoch == known && entry.ranges & range != 0 => {
                    return Ok(false);
                }
                Some(expected) if expected == (epoch, base) => {}
                Some(_) => return Err(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER),
            }

            entry.expected = Some((epoch, base + count));
            entry.ranges |= range;
        }

        self.log |= records;
        Ok(true)
    }
}

/// What the producer notices of a step.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Input {
    Send,
    Response { code: ErrorCode, names_record: bool, is_leader_confirmed: bool },
    Disconnect,
    NewLeader,
    Expire,
    FenceElsewhere,
}

/// The results that the callers have got.
#[derive(Clone, Copy, Debug, Default)]
struct Results {
    succeeded: Records,
    failed: Records,
    /// The failed records with `maybe_written() == false`.
    certainly_unwritten: Records,
}

/// The real state of a partition, and the little that the Sender does around it.
struct Producer {
    partition: PartitionState,
    identity: ProducerIdentity,
    /// The index in [`BATCHES`] of the next batch in the queue.
    next_batch: usize,
    /// The requests of `partition.in_flight`.
    requests: VecDeque<Request>,
    results: Results,
}

/// What all states of the producer share.
struct Setup {
    config: ProducerConfig,
    policy: Policy,
    accumulator: RecordAccumulator,
    backoff: RetryBackoff,
    /// The sealed [`BATCHES`], without sequence numbers.
    batches: Vec<ProducerBatch>,
}

fn numbers(records: Records) -> impl Iterator<Item = u32> {
    (0..Records::BITS).filter(move |number| records & (1 << number) != 0)
}

impl Setup {
    fn new(config: ProducerConfig) -> Self {
        let accumulator = RecordAccumulator::new(&config, Arc::default(), 1);
        let pool = accumulator.pool();
        let incomplete = Arc::new(IncompleteBatches::default());

        let build = |records: Records| {
            let mut builder = BatchBuilder::new(Vec::new());
            for _ in numbers(records) {
                builder.append(0, None, Some(b"value"), &[]);
            }

            let completer = incomplete.open("t".into(), 0);
            let memory = pool.force(builder.len(), QueueId(0));
            let order = records.trailing_zeros().into();
            let mut batch = ProducerBatch::unsealed(
                completer,
                builder.uncompressed(),
                memory,
                AppendTimes::at(NOW),
                order,
            );
            batch.seal(pool, false).expect("a valid batch");
            batch
        };

        let batches = BATCHES.map(build).into();
        let backoff = RetryBackoff::new(Duration::ZERO, Duration::ZERO, 0);
        Self { policy: Policy::new(&config), config, accumulator, backoff, batches }
    }
}

impl Producer {
    fn new(next_batch: usize) -> Self {
        let partitioner = Arc::new(BuiltInPartitioner::new(0));
        let queue = PartitionQueue::new("t".into(), 0, partitioner, QueueId(0), 1, 1, 1);
        let mut partition = PartitionState::new(Arc::new(queue));
        partition.leader = Some(1);
        partition.leader_epoch = Some(1);
        let identity = ProducerIdentity { id: 0, epoch: 0 };
        Self {
            partition,
            identity,
            next_batch,
            requests: VecDeque::new(),
            results: Results::default(),
        }
    }

    fn copy(&self) -> Self {
        let old = &self.partition;
        let mut partition = PartitionState::new(Arc::clone(&old.queue));
        partition.leader = old.leader;
        partition.leader_epoch = old.leader_epoch;
        partition.sequence = old.sequence.clone();
        partition.waiting = old.waiting.iter().map(ProducerBatch::copy).collect();
        let copy = |sent: &InFlightBatch| InFlightBatch { batch: sent.batch.copy(), ..*sent };
        partition.in_flight = old.in_flight.iter().map(copy).collect();
        Self { partition, requests: self.requests.clone(), ..*self }
    }

    /// Describes everything that can affect a later decision. Attempts are left out, because
    /// `retries` is unlimited.
    fn describe(&self) -> String {
        let Self { partition, identity, next_batch, requests, results } = self;
        let PartitionState { leader, sequence, .. } = partition;
        let mut text =
            format!("{identity:?} {next_batch} {requests:?} {results:?} {leader:?} {sequence:?}");
        for batch in self.batches() {
            let ProducerBatch { order, records, sequence, fenced_attempts, .. } = batch;
            let state = batch.state();
            write!(text, "\n{order} {records} {sequence:?} {fenced_attempts} {state:?}")
                .expect("a string");
        }
        text
    }

    fn batches(&self) -> impl Iterator<Item = &ProducerBatch> {
        self.partition.in_flight.iter().map(|sent| &sent.batch).chain(&self.partition.waiting)
    }

    /// The records of a batch without a result. Its `order` is the number of its first record,
    /// unless that was removed as invalid.
    fn records_of(&self, batch: &ProducerBatch) -> Records {
        let first = batch.order + u64::from(self.results.failed & (1 << batch.order) != 0);
        ((1 << batch.records) - 1) << first
    }

    /// Returns the state after `input`, or `None` if that cannot happen now.
    fn after(&self, input: Input, setup: &Setup) -> Option<Self> {
        if input == Input::Send {
            return self.after_send(setup);
        }

        let mut next = self.copy();
        let mut deliveries = Vec::new();
        for batch in next.batches().filter(|batch| !batch.is_complete()) {
            for (number, index) in numbers(next.records_of(batch)).zip(0..) {
                deliveries
                    .push((1 << number, Delivery::new(Arc::clone(batch.completion()), index, 0)));
            }
        }

        let mut state = ProducerState::new(&setup.config);
        state.set_identity(self.identity);
        let mut context = AttemptContext {
            policy: setup.policy,
            // The pair counts as a grown batch, and a split makes two batches of it.
            batch_size: 1,
            compression_level: None,
            accumulator: &setup.accumulator,
            backoff: &setup.backoff,
            state: &mut state,
            now: NOW,
        };

        match input {
            Input::Response { code, names_record, is_leader_confirmed } => {
                next.end_oldest_attempt(
                    &response(code, names_record, is_leader_confirmed),
                    &mut context,
                );
            }
            Input::Expire => next.expire_oldest(&mut context)?,
            Input::FenceElsewhere => context.state.give_up_id(0, context.backoff, NOW),
            _ => {
                if input == Input::NewLeader {
                    next.partition.leader = Some(2);
                    next.partition.leader_epoch = Some(2);
                }
                let result =
                    AttemptResult::NoResponse { cause: "lost".into(), is_request_oversized: false };
                while !next.requests.is_empty() {
                    next.end_oldest_attempt(&result, &mut context);
                }
            }
        }

        if state.given_up_id.is_some() {
            next.partition.leave_producer_id(setup.policy, &mut state);
        }
        next.identity = state.identity().unwrap_or(ProducerIdentity { id: 1, epoch: 0 });

        for (record, mut delivery) in deliveries {
            match delivery.result() {
                None => {}
                Some(Ok(_)) => next.results.succeeded |= record,
                Some(Err(_)) => {
                    next.results.failed |= record;
                    next.results.certainly_unwritten |=
                        if delivery.maybe_written() { 0 } else { record };
                }
            }
        }

        Some(next)
    }

    /// Like `take_next_batch` and `seal` in `sender/drain.rs`.
    fn after_send(&self, setup: &Setup) -> Option<Self> {
        let place = self.partition.next_waiting().map(|(place, _)| place);
        let is_blocked = self.partition.blocked(setup.policy, NOW) == Some(BlockReason::UntilEvent);
        if is_blocked || (place.is_none() && self.next_batch == BATCHES.len()) {
            return None;
        }

        let mut next = self.copy();
        let mut batch = match place {
            Some(place) => next.partition.waiting.remove(place)?,
            None => {
                next.next_batch += 1;
                setup.batches[self.next_batch].copy()
            }
        };

        if setup.policy.is_idempotent() {
            next.partition.sequence.assign(&mut batch, self.identity);
        }

        let sequence = batch.sequence.map(|sequence| (sequence.identity.epoch, sequence.base));
        let producer_id = batch.sequence.map_or(0, |sequence| sequence.identity.id as usize);
        let records = self.records_of(&batch);
        next.requests.push_back(Request { records, producer_id, sequence });

        let token = RequestToken { owner: RequestOwner::Manager(0), number: 0 };
        next.partition.begin_attempt(batch, token, self.partition.leader?, NOW);
        Some(next)
    }

    fn end_oldest_attempt(&mut self, result: &AttemptResult, context: &mut AttemptContext<'_>) {
        self.requests.pop_front();
        let sent = self.partition.in_flight.pop_front().expect("a batch in flight");
        if let Action::Split | Action::RemoveInvalidRecords =
            self.partition.end_attempt(sent, result, context)
        {
            // Only sealed batches can be copied.
            for batch in &mut self.partition.waiting {
                batch.seal(context.pool(), false).expect("a valid batch");
            }
        }
    }

    /// Like `BatchExpiry::fail_expired`: a batch in flight stays there.
    fn expire_oldest(&mut self, context: &mut AttemptContext<'_>) -> Option<()> {
        let PartitionState { in_flight, waiting, sequence, .. } = &mut self.partition;
        let batches = in_flight.iter().map(|sent| &sent.batch).chain(&*waiting);
        let oldest =
            batches.filter(|batch| !batch.is_complete()).min_by_key(|batch| batch.order)?;

        sequence.fail(oldest, Outcome::Failed(ProduceError::Closed));
        waiting.retain(|batch| !batch.is_complete());
        self.partition.resolve(context.policy, context.state);
        Some(())
    }
}

fn response(code: ErrorCode, names_record: bool, is_leader_confirmed: bool) -> AttemptResult {
    if code.is_ok() {
        return AttemptResult::Acknowledged { base_offset: None, log_append_time: None };
    }

    let record_errors = Vec::from_iter(names_record.then(BatchIndexAndErrorMessage::default));
    let response =
        PartitionProduceResponse { error_code: code, record_errors, ..Default::default() };
    AttemptResult::Error { response: Box::new(response), is_leader_confirmed }
}

/// One state of the search.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    /// An index into [`Search::producers`].
    producer: usize,
    broker: Broker,
    /// The requests of closed connections, sorted. The broker may handle each of them at any time.
    late: Vec<Request>,
    /// The records with an attempt that has neither succeeded nor been refused before the append.
    unanswered: Records,
    /// The records that may fail: those that have expired or are invalid, and those whose batch was
    /// refused for its size, its content or its epoch after an unanswered attempt. If a denial may
    /// be false, so may all unanswered ones.
    may_fail: Records,
    expired: Records,
    /// Whether a late request has written a batch that had expired. This can duplicate a later
    /// batch, with any Kafka client. Suppose that A and B are delayed, and A expires. The leader
    /// denies the retry of B, so B gets a new epoch. If both delayed requests arrive before that
    /// epoch does, B is written twice. To rule this out, the producer would have to fail B instead.
    ///
    /// A new producer id does not make the leader refuse the former one, so A and B can then also
    /// arrive after the batches with the new id.
    has_written_expired_batch: bool,
}

impl World {
    /// Whether the log may have a batch that the leader has denied.
    fn may_have_false_denial(&self) -> bool {
        self.broker.has_forgotten || self.has_written_expired_batch
    }
}

/// A world that the search has reached, and how.
struct Visit {
    world: World,
    previous: Option<(usize, Step)>,
    /// Whether the search is still following the ordinary steps from this world.
    is_open: bool,
}

/// The producer has far fewer states than the world. So the search keeps each of them once, and
/// runs the real code once for each input.
struct Search {
    setup: Setup,
    producers: Vec<Producer>,
    producer_indexes: HashMap<String, usize, FixedState>,
    transitions: HashMap<(usize, Input), Option<usize>, FixedState>,
    visits: Vec<Visit>,
    visit_indexes: HashMap<World, usize, FixedState>,
    /// The visit from which the search is taking a step, and that step.
    current: Option<(usize, Step)>,
}

/// Checks all histories with at most [`FAULTS_MAX`] faults. `is_warm` says whether the broker knows
/// the producer at the start.
fn check_all_histories(config: ProducerConfig, is_warm: bool) {
    check_histories(config, is_warm, &FAULTS, FAULTS_MAX);
}

fn check_histories(config: ProducerConfig, is_warm: bool, faults: &[Fault], faults_max: usize) {
    let mut search = Search {
        setup: Setup::new(config),
        producers: vec![Producer::new(usize::from(!is_warm))],
        producer_indexes: HashMap::default(),
        transitions: HashMap::default(),
        visits: Vec::new(),
        visit_indexes: HashMap::default(),
        current: None,
    };

    let mut start = World::default();
    if is_warm {
        for step in [Step::Send, Step::Respond] {
            start = search.take(&start, step).expect("the first batch is delivered");
        }
    }
    search.visit(start, 0);

    // Each round adds one fault to the worlds that the round before has found, so each world is
    // first reached with the fewest faults.
    let mut done = 0;
    for _ in 0..faults_max {
        let found = done..search.visits.len();
        done = found.end;
        for index in found {
            for fault in faults {
                search.follow(index, Step::Fault(*fault), 0);
            }
        }
    }
}

impl Search {
    /// Checks a world, and all that follow from it without a fault.
    fn visit(&mut self, world: World, depth: usize) {
        if let Some(known) = self.visit_indexes.get(&world) {
            return self.check(!self.visits[*known].is_open, "the producer goes round in circles");
        }
        self.check(depth < STEPS_MAX, "the producer never finishes");

        let Results { succeeded, failed, certainly_unwritten } =
            self.producers[world.producer].results;
        let may_fail =
            world.may_fail | if world.may_have_false_denial() { world.unanswered } else { 0 };

        self.check(
            succeeded & !world.broker.log == 0,
            "a record has succeeded, but is not in the log",
        );
        self.check(
            certainly_unwritten & world.broker.log == 0,
            "a written record is reported as not written",
        );
        self.check(failed & !may_fail == 0, "a record has failed without a reason");

        let index = self.visits.len();
        let late = world.late.clone();
        self.visit_indexes.insert(world.clone(), index);
        self.visits.push(Visit { world, previous: self.current, is_open: true });

        let can_send = self.follow(index, Step::Send, depth + 1);
        let can_respond = self.follow(index, Step::Respond, depth + 1);
        if !can_send && !can_respond && !self.is_aborted(failed) {
            let all: Records = BATCHES[1..].iter().sum();
            self.check((succeeded | failed) & all == all, "a record never gets a result");
        }

        for request in late {
            self.follow(index, Step::HandleLate(request), depth + 1);
        }
        self.visits[index].is_open = false;
    }

    /// Returns whether the step is possible.
    fn follow(&mut self, index: usize, step: Step, depth: usize) -> bool {
        self.current = Some((index, step));
        let world = self.visits[index].world.clone();
        let Some(next) = self.take(&world, step) else { return false };
        self.visit(next, depth);
        true
    }

    /// The first failed record aborts a transaction. The `TransactionManager` does that, so the
    /// history ends there.
    fn is_aborted(&self, failed: Records) -> bool {
        self.setup.policy.guarantee == Guarantee::Transactional && failed != 0
    }

    /// Returns the world after `step`, or `None` if the step is not possible or changes nothing.
    fn take(&mut self, before: &World, step: Step) -> Option<World> {
        let mut world = before.clone();
        let producer = &self.producers[before.producer];
        let oldest = producer.requests.front().copied();
        let failed = producer.results.failed;
        let policy = self.setup.policy;

        // A transaction cannot start a new epoch, so it may fail after any sequence error that a
        // retry does not solve.
        let transaction =
            if policy.guarantee == Guarantee::Transactional { Records::MAX } else { 0 };
        let from_leader =
            |code| Input::Response { code, names_record: false, is_leader_confirmed: true };

        let input = match step {
            Step::HandleLate(request) => {
                world.has_written_expired_batch |= request.records & world.expired != 0;
                return (self.append(&mut world, request) == Ok(true)
                    && world.broker != before.broker)
                    .then_some(world);
            }
            _ if self.is_aborted(failed) => return None,
            Step::Send => Input::Send,
            Step::Respond => {
                let code = self.append(&mut world, oldest?).err().unwrap_or(ErrorCode::NONE);
                let records = oldest?.records;
                let is_invalid = code == ErrorCode::INVALID_RECORD;
                let is_final = is_invalid
                    || code == ErrorCode::MESSAGE_TOO_LARGE
                    || code == ErrorCode::INVALID_PRODUCER_EPOCH;

                if is_final && records & world.unanswered != 0 {
                    world.may_fail |= records;
                } else if is_invalid {
                    world.may_fail |= INVALID_RECORD;
                }

                let names_record = is_invalid && world.broker.invalid_record == Some(true);
                Input::Response { code, names_record, is_leader_confirmed: true }
            }
            Step::Fault(fault @ (Fault::Disconnect | Fault::NewLeader)) => {
                world.late.extend(&producer.requests);
                world.late.sort_unstable();
                world.late.dedup();
                world.unanswered |=
                    producer.requests.iter().fold(0, |all, request| all | request.records);

                match fault {
                    Fault::Disconnect => Input::Disconnect,
                    _ if policy.resends_to_new_leader() => Input::NewLeader,
                    _ => return None,
                }
            }
            Step::Fault(Fault::Refuse(code)) => {
                let records = oldest?.records;
                // A leader also returns NOT_LEADER_OR_FOLLOWER after the append, so the producer
                // cannot know.
                world.unanswered |=
                    if code == ErrorCode::NOT_LEADER_OR_FOLLOWER { records } else { 0 };
                from_leader(code)
            }
            Step::Fault(Fault::TimeOutAfterAppend) => {
                self.append(&mut world, oldest?).ok()?;
                world.unanswered |= oldest?.records;
                from_leader(ErrorCode::REQUEST_TIMED_OUT)
            }
            Step::Fault(Fault::FormerLeaderDenies) => {
                oldest?.sequence?;
                world.may_fail |= transaction;
                let code = ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER;
                Input::Response { code, names_record: false, is_leader_confirmed: false }
            }
            Step::Fault(Fault::Forget) => {
                if std::mem::take(&mut world.broker.producers) == [ProducerEntry::default(); 2] {
                    return None;
                }
                world.broker.has_forgotten = true;
                world.may_fail |= transaction;
                return Some(world);
            }
            Step::Fault(Fault::LowerSizeLimit) => {
                world.broker.has_size_limit = true;
                return Some(world);
            }
            Step::Fault(Fault::Invalidate { names_record }) => {
                world.broker.invalid_record.get_or_insert(names_record);
                return Some(world);
            }
            Step::Fault(Fault::Expire) => Input::Expire,
            Step::Fault(Fault::Fence) => {
                world.broker.producers[0] =
                    ProducerEntry { expected: Some((i16::MAX, 0)), ranges: 0 };
                return Some(world);
            }
            Step::Fault(Fault::FenceElsewhere) => Input::FenceElsewhere,
        };

        world.producer = self.producer_after(world.producer, input)?;
        if input == Input::Expire {
            world.expired |= self.producers[world.producer].results.failed & !failed;
            world.may_fail |= world.expired;
        }

        Some(world)
    }

    /// Lets the broker handle a request, and checks what it writes.
    fn append(&self, world: &mut World, request: Request) -> Result<bool, ErrorCode> {
        let log = world.broker.log;
        let is_written = world.broker.append(request)?;
        if is_written && !world.broker.has_forgotten && self.setup.policy.is_idempotent() {
            let is_duplicate = log & request.records != 0;
            self.check(
                !is_duplicate || world.has_written_expired_batch,
                "a record is written twice",
            );
            let has_former_id =
                request.producer_id == 0 && world.broker.producers[1].expected.is_some();
            let may_be_late = has_former_id && world.has_written_expired_batch;
            self.check(
                is_duplicate || may_be_late || log < request.records,
                "a record is written after a later one",
            );
        }
        Ok(is_written)
    }

    fn producer_after(&mut self, index: usize, input: Input) -> Option<usize> {
        let Self { setup, producers, producer_indexes, transitions, .. } = self;
        *transitions.entry((index, input)).or_insert_with(|| {
            let next = producers[index].after(input, setup)?;
            Some(*producer_indexes.entry(next.describe()).or_insert_with(|| {
                producers.push(next);
                producers.len() - 1
            }))
        })
    }

    /// Panics with the history that has led to the current step, unless the promise is kept.
    fn check(&self, is_kept: bool, violation: &str) {
        if is_kept {
            return;
        }

        let mut history = Vec::new();
        for (index, step) in
            std::iter::successors(self.current, |(index, _)| self.visits[*index].previous)
        {
            let world = &self.visits[index].world;
            let requests = &self.producers[world.producer].requests;
            history.push(format!(
                "{step:?}, with the log {:05b} and {requests:?} in flight",
                world.broker.log
            ));
        }

        history.reverse();
        panic!("{violation}, after these steps:\n{}", history.join("\n"));
    }
}

#[test]
#[ignore = "second tier: it is slow"]
fn idempotence_64_promises_hold_if_the_broker_knows_the_producer() {
    check_all_histories(ProducerConfig::default(), true);
}

#[test]
fn idempotence_64_promises_hold_from_the_first_batch() {
    check_all_histories(ProducerConfig::default(), false);
}

#[test]
fn idempotence_66_promises_hold_if_the_producer_gives_up_its_id() {
    let faults = [FAULTS.as_slice(), &FENCES].concat();
    check_histories(ProducerConfig::default(), true, &faults, FAULTS_MAX - 1);
}

#[test]
fn idempotence_64_promises_hold_in_a_transaction() {
    check_all_histories(
        ProducerConfig { transactional_id: Some("id".to_owned()), ..ProducerConfig::default() },
        true,
    );
}

#[test]
fn idempotence_64_results_are_true_without_idempotence() {
    for max_in_flight in [1, 5] {
        let mut config = ProducerConfig { idempotence: false, ..ProducerConfig::default() };
        config.client.max_in_flight = max_in_flight;
        check_all_histories(config, false);
    }
}
