//! A service with a task for each record, whose records arrive at a fixed rate however slow the
//! producer is. After a stall, the producer must catch up while more records arrive.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use milena_core::config::ProducerConfig;
use milena_core::producer::{Append, ProducerShared};
use milena_core::record::Record;
use milena_core::time::Instant;
use milena_protocol::records::Compression;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use crate::support::producer::{Fault, Test, config};
use crate::support::{Reach, ms, secs};

const MIB: usize = 1 << 20;
/// The tasks run this often. In between, the driver runs whenever it has something to do.
const TICK: Duration = ms(5);
/// The digits at the start of a value, which are the number of its call.
const NUMBER_LEN: usize = 8;

#[derive(Clone, Copy, Debug)]
struct Load {
    records_per_second: u32,
    value_bytes: usize,
    has_keys: bool,
    /// The service cancels a call after this time.
    call_timeout: Option<Duration>,
    round_trip: Duration,
}

/// Five requests of one record in each round trip would carry only a tenth of this load.
const LOAD: Load = Load {
    records_per_second: 500,
    value_bytes: 1_000,
    has_keys: true,
    call_timeout: None,
    round_trip: ms(100),
};

fn config_with(buffer_memory: usize) -> ProducerConfig {
    ProducerConfig { buffer_memory, linger: ms(5), ..config() }
}

/// Sends a record in the steps of `Producer::send_and_wait`. Returns whether it was acknowledged.
async fn send_and_wait(shared: &ProducerShared, clock: &Cell<Instant>, record: Record<'_>) -> bool {
    let topic = Arc::clone(shared.metadata().view().cluster.topic("t").expect("a known topic"));
    let deadline = clock.get() + shared.config().max_block;

    let mut delivery = shared.accumulator().append_to_open(&topic, &record, 1);
    let mut memory = None;
    let delivery = loop {
        if let Some(delivery) = delivery {
            break delivery;
        }
        match shared.append(&topic, &record, 1, clock.get(), memory.take()).expect("accepted") {
            Append::Appended(queued) => delivery = Some(queued),
            Append::NeedsMemory(wait) => match shared.client().until(deadline, wait).await {
                Some(granted) => memory = Some(granted.expect("the producer is open")),
                None => return false,
            },
        }
    };

    shared.accumulator().end_linger(&delivery);
    delivery.await.is_ok()
}

/// Puts the number of a call into the run queue.
struct CallWaker {
    number: usize,
    run_queue: Arc<Mutex<VecDeque<usize>>>,
}

impl Wake for CallWaker {
    fn wake(self: Arc<Self>) {
        self.run_queue.lock().expect("no panic").push_back(self.number);
    }
}

struct Call {
    future: Pin<Box<dyn Future<Output = bool>>>,
    waker: Waker,
}

struct Service {
    test: Test,
    load: Load,
    partitions: usize,
    clock: Rc<Cell<Instant>>,
    started_at: Instant,
    /// The calls that have arrived at the fixed rate, which excludes a burst.
    paced_calls: u128,
    /// The unfinished calls by their numbers.
    backlog: BTreeMap<usize, Call>,
    run_queue: Arc<Mutex<VecDeque<usize>>>,
    /// For each call, whether it has succeeded. `None` while it is unfinished.
    results: Vec<Option<bool>>,
}

impl Service {
    /// Starts a service whose producer has been running for a second.
    fn start(config: ProducerConfig, leaders: &[i32], load: Load) -> Self {
        let brokers = *leaders.iter().max().expect("a partition");
        let mut test = Test::warm(config, brokers, leaders);
        test.harness.peer.latency = load.round_trip;

        let mut service = Self {
            load,
            partitions: leaders.len(),
            clock: Rc::new(Cell::new(test.harness.now)),
            started_at: test.harness.now,
            paced_calls: 0,
            backlog: BTreeMap::new(),
            run_queue: Arc::default(),
            results: Vec::new(),
            test,
        };
        service.serve_for(secs(1));
        service
    }

    fn spawn_call(&mut self) {
        let number = self.results.len();
        let shared = Arc::clone(&self.test.shared);
        let clock = Rc::clone(&self.clock);
        let load = self.load;

        let future = Box::pin(async move {
            let value = format!("{number:0NUMBER_LEN$}{}", "x".repeat(load.value_bytes));
            let key = load.has_keys.then(|| &value[..NUMBER_LEN]);
            let record = Record::to("t").maybe_key(key).value(&value);

            let call = send_and_wait(&shared, &clock, record);
            match load.call_timeout {
                Some(timeout) => {
                    shared.client().until(clock.get() + timeout, call).await == Some(true)
                }
                None => call.await,
            }
        });

        let run_queue = Arc::clone(&self.run_queue);
        let waker = Waker::from(Arc::new(CallWaker { number, run_queue }));
        waker.wake_by_ref();
        self.backlog.insert(number, Call { future, waker });
        self.results.push(None);
    }

    /// Runs the tasks that were woken before this tick, and then the driver. A task that another
    /// one wakes has to wait for the next tick, as on a busy runtime.
    fn tick(&mut self) {
        self.clock.set(self.test.harness.now);
        let woken = std::mem::take(&mut *self.run_queue.lock().expect("no panic"));
        for number in woken {
            let Some(call) = self.backlog.get_mut(&number) else { continue };
            let mut context = Context::from_waker(&call.waker);
            if let Poll::Ready(has_succeeded) = call.future.as_mut().poll(&mut context) {
                self.results[number] = Some(has_succeeded);
                self.backlog.remove(&number);
            }
        }

        self.test.harness.advance(TICK);
    }

    fn serve_for(&mut self, time: Duration) {
        let end = self.test.harness.now + time;
        while self.test.harness.now < end {
            let elapsed = self.test.harness.now - self.started_at;
            let due = elapsed.as_millis() * u128::from(self.load.records_per_second) / 1_000;
            while self.paced_calls < due {
                self.paced_calls += 1;
                self.spawn_call();
            }
            self.tick();
        }
    }

    /// Lets the only broker answer nothing for this time.
    fn stall(&mut self, time: Duration) {
        self.test.fault(Fault::Slow(time));
        self.serve_for(time);
    }

    fn kill_host(&mut self, broker: i32) {
        let broker = self.test.harness.peer.broker(broker);
        broker.silent = true;
        broker.reach = Reach::BlackHole;
    }

    /// Serves until the backlog is no larger than the records of three round trips. Returns the
    /// mean number of records in the batches until then.
    #[track_caller]
    fn catch_up(&mut self) -> usize {
        let normal = (3 * self.load.round_trip * self.load.records_per_second).as_secs() as usize;
        let first_batch = self.test.logs.borrow().produced.len();
        let initial = self.backlog.len();
        assert!(initial > 2 * normal, "a backlog of {initial} calls tests nothing");

        // The producer fails to catch up if three times as many records have arrived meanwhile.
        let last_call = self.results.len() + 3 * initial;
        while self.backlog.len() > normal && self.results.len() < last_call {
            self.serve_for(TICK);
        }

        let logs = self.test.logs.borrow();
        let batches = &logs.produced[first_batch..];
        let records: i32 = batches.iter().map(|batch| batch.header.record_count).sum();
        let per_batch = records as usize / batches.len();
        assert!(
            self.backlog.len() <= normal,
            "the backlog went from {initial} to {} calls, with {per_batch} records per batch",
            self.backlog.len()
        );
        per_batch
    }

    /// Ends the load, and checks that the log has each acknowledged record, none twice, and that
    /// all memory is free. Returns the numbers of the calls that have failed.
    #[track_caller]
    fn finish(mut self) -> Vec<usize> {
        let deadline = self.test.harness.now + secs(60);
        while !self.backlog.is_empty() {
            assert!(self.test.harness.now < deadline, "{} calls hang", self.backlog.len());
            self.tick();
        }
        self.test.settle();

        let mut written = BTreeSet::new();
        for partition in 0..self.partitions {
            for value in self.test.values(partition as i32) {
                let number: usize = value[..NUMBER_LEN].parse().expect("a number");
                assert!(written.insert(number), "record {number} was written twice");
            }
        }

        let mut failed = Vec::new();
        for (number, result) in self.results.iter().enumerate() {
            match result {
                Some(true) => assert!(written.contains(&number), "record {number} is lost"),
                _ => failed.push(number),
            }
        }
        failed
    }
}

#[test]
fn accumulator_85_producer_catches_up_after_a_stall_of_twice_the_buffer() {
    for partitions in [1, 6] {
        let mut service = Service::start(config_with(2 * MIB), &vec![1; partitions], LOAD);
        service.stall(secs(8));

        let per_batch = service.catch_up();
        assert!(per_batch >= 15, "{partitions} partitions: {per_batch} records per batch");
        assert_eq!(service.finish(), [0; 0]);
    }
}

/// Callers wait although the buffer is not full, because a silent broker gets only half of it.
#[test]
fn accumulator_85_producer_catches_up_after_a_stall_of_three_quarters_of_the_buffer() {
    let mut service = Service::start(config_with(4 * MIB), &[1], LOAD);
    service.stall(secs(6));

    let per_batch = service.catch_up();
    assert!(per_batch >= 15, "{per_batch} records per batch");
    assert_eq!(service.finish(), [0; 0]);
}

#[test]
fn accumulator_85_producer_catches_up_after_a_burst_on_a_healthy_broker() {
    let mut service = Service::start(config_with(MIB), &[1, 1], LOAD);
    (0..4_000).for_each(|_| service.spawn_call());

    let per_batch = service.catch_up();
    assert!(per_batch >= 15, "{per_batch} records per batch");
    assert_eq!(service.finish(), [0; 0]);
}

/// The timeouts limit the backlog, but must not keep it alive: if the producer stayed slower than
/// its input, each call would wait until its timeout for ever.
#[test]
fn accumulator_85_calls_with_a_timeout_succeed_again_after_a_stall() {
    let timeout = secs(3);
    let with_call_timeout = (config_with(MIB), Load { call_timeout: Some(timeout), ..LOAD });
    let with_max_block = (ProducerConfig { max_block: timeout, ..config_with(MIB) }, LOAD);

    for (config, load) in [with_call_timeout, with_max_block] {
        let mut service = Service::start(config, &[1], load);
        service.stall(secs(8));
        let first_after_the_stall = service.results.len();
        service.serve_for(2 * timeout);

        let failed = service.finish();
        assert!(failed.len() > 1_000, "the stall is longer than the timeout");
        let late = failed.iter().filter(|number| **number >= first_after_the_stall).count();
        assert_eq!(late, 0, "calls have failed that began after the stall, with {load:?}");
    }
}

#[test]
fn accumulator_85_healthy_partitions_keep_their_rate_while_thousands_wait_for_a_dead_one() {
    let mut service = Service::start(config_with(MIB), &[1, 2, 3], LOAD);
    service.kill_host(3);
    service.serve_for(secs(15));
    let waiters = service.test.metrics().get("waiting-threads").expect("a metric");
    assert!(waiters > 1_500.0, "{waiters}");

    // Two thirds of the calls are for healthy partitions, and only the latest are unfinished.
    let calls = service.results.len();
    let succeeded = service.results.iter().filter(|result| **result == Some(true)).count();
    assert!(succeeded * 100 > calls * 65, "{succeeded} of {calls}");

    service.test.harness.peer.cluster.move_leader("t", 2, 1);
    service.catch_up();
    assert_eq!(service.finish(), [0; 0]);
}

/// In each round trip, the load sends a tenth of buffer.memory.
#[test]
#[ignore = "second tier: it is slow"]
fn accumulator_85_producer_catches_up_with_any_records_and_settings() {
    for seed in 0..24 {
        let mut rng = SmallRng::seed_from_u64(seed);
        let mut config = config_with(rng.random_range(100_000..400_000));
        config.idempotence = rng.random_bool(0.7);
        config.compression =
            if rng.random_bool(0.2) { Compression::Lz4 } else { Compression::None };

        let value_bytes = *[200, 900, 1_000, 1_900, 3_000].choose(&mut rng).expect("a size");
        let round_trip = ms(rng.random_range(50..150));
        let records_per_round_trip = (config.buffer_memory / 10 / value_bytes) as f64;
        let load = Load {
            records_per_second: (records_per_round_trip / round_trip.as_secs_f64()) as u32,
            value_bytes,
            has_keys: rng.random_bool(0.5),
            call_timeout: rng.random_bool(0.3).then_some(20 * round_trip),
            round_trip,
        };
        let partitions = *[1, 2, 6, 20].choose(&mut rng).expect("a number");
        let _case = DescribeOnPanic(format!("seed {seed}: {partitions} partitions, {load:?}"));

        let mut service = Service::start(config, &vec![1; partitions], load);
        service.stall(round_trip * rng.random_range(15..40));
        service.catch_up();

        let failed = service.finish();
        assert!(failed.is_empty() || load.call_timeout.is_some(), "{} failed", failed.len());
    }
}

/// Names the generated case that has failed.
struct DescribeOnPanic(String);

impl Drop for DescribeOnPanic {
    #[expect(clippy::print_stderr, reason = "the test harness shows it with the panic")]
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.0);
        }
    }
}
