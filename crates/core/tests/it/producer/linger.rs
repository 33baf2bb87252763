//! When batches are sent, and what that costs in turns of the driver, jobs and requests:
//! accumulator_76 to accumulator_79.

use std::time::Duration;

use milena_core::config::ProducerConfig;
use milena_core::producer::Delivery;
use milena_core::time::Instant;
use milena_protocol::records::Compression;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use crate::support::producer::{Test, config};
use crate::support::{ms, secs};

const fn micros(micros: u64) -> Duration {
    Duration::from_micros(micros)
}

/// A producer whose driver has a turn only for its signal, an event or its timer, like the real
/// one.
struct Driven {
    test: Test,
    /// How often a caller has woken the driver.
    wakes: usize,
}

impl Driven {
    /// Creates an idle producer that is connected to the leaders of its partitions.
    fn new(config: ProducerConfig, leaders: &[i32], round_trip: Duration) -> Self {
        let mut test = Test::new(config, leaders.iter().copied().max().unwrap_or(1), leaders);
        test.harness.peer.latency = round_trip;
        let flush = test.shared.flush();
        test.warm_up(leaders.len().min(3));
        // Small limits for a request would make its content depend on the order of the partitions
        // (accumulator_60).
        for partition in (0..).take(leaders.len().min(2)) {
            let delivery = test.send(partition, &"x".repeat(20_000));
            test.outcome(delivery).expect("written");
        }
        drop(flush);

        test.harness.advance(test.shared.config().linger * 2 + secs(1));
        Self::counting_from_now(test)
    }

    /// Gets an acknowledgement for each partition, because an idle one has only one batch in flight
    /// at first (idempotence_61).
    fn after_a_record(mut self, partitions: i32) -> Self {
        let flush = self.test.shared.flush();
        let deliveries = (0..partitions).map(|partition| self.queue(partition, 10)).collect();
        assert!(self.test.outcomes(deliveries).iter().all(Result::is_ok));
        drop(flush);
        Self::counting_from_now(self.test)
    }

    fn counting_from_now(mut test: Test) -> Self {
        test.shared.signal().take();
        test.harness.jobs = 0;
        test.harness.peer.requests.clear();
        test.logs.borrow_mut().produced.clear();
        Self { test, wakes: 0 }
    }

    fn send(&mut self, partition: i32, bytes: usize) -> Delivery {
        let delivery = self.queue(partition, bytes);
        self.follow_signal();
        delivery
    }

    /// Does what `send_and_wait` does before it waits.
    fn send_without_linger(&mut self, partition: i32, bytes: usize) -> Delivery {
        let delivery = self.queue(partition, bytes);
        self.test.shared.accumulator().end_linger(&delivery);
        self.follow_signal();
        delivery
    }

    fn queue(&self, partition: i32, bytes: usize) -> Delivery {
        let view = self.test.shared.metadata().view();
        self.test.send_to(view.cluster.topic("t").expect("known"), partition, &"v".repeat(bytes))
    }

    fn follow_signal(&mut self) {
        if self.test.shared.signal().take() {
            self.wakes += 1;
            self.test.harness.poll();
        }
    }

    fn pass(&mut self, time: Duration) {
        let end = self.now() + time;
        while self.test.harness.step(end) {}
        self.test.harness.go_to(end);
    }

    fn now(&self) -> Instant {
        self.test.harness.now
    }

    /// The time, the partition and the number of records of each batch that a broker has got,
    /// sorted.
    fn batches(&self) -> Vec<(Instant, i32, i32)> {
        let produced = self.test.produced().into_iter();
        let mut batches: Vec<_> =
            produced.map(|it| (it.at, it.partition, it.header.record_count)).collect();
        batches.sort_unstable();
        batches
    }

    /// Sends a record to each partition in turn, at this interval.
    fn send_steadily(&mut self, records: i32, partitions: i32, interval: Duration) {
        for number in 0..records {
            drop(self.send(number % partitions, 100));
            self.pass(interval);
        }
    }
}

fn with_linger(linger: Duration, compression: Compression) -> ProducerConfig {
    ProducerConfig { linger, compression, ..config() }
}

/// The model is a driver that has a turn after each record. Jobs take no time here, because a batch
/// whose linger time ends during a job may be noticed only at the end of that job.
#[test]
fn accumulator_76_batches_leave_as_if_each_record_woke_the_driver() {
    let play = |seed: u64, is_always_woken: bool| {
        let mut rng = SmallRng::seed_from_u64(seed);
        let linger = ms([0, 1, 5, 5, 30, 3_000][rng.random_range(0..6)]);
        let mut config =
            with_linger(linger, [Compression::None, Compression::Lz4][rng.random_range(0..2)]);
        config.batch_size = 1_000;
        config.client.max_in_flight = rng.random_range(1..=5);
        let round_trip = micros([300, 7_000, 100_000][rng.random_range(0..3)]);
        let mut driven = Driven::new(config, &[1, 2, 1, 1, 1, 2, 1, 1], round_trip);

        for _ in 0..40 {
            let partition = rng.random_range(0..8);
            let bytes = [10, 10, 10, 600, 1_500][rng.random_range(0..5)];
            if rng.random_bool(0.2) {
                drop(driven.send_without_linger(partition, bytes));
            } else {
                drop(driven.send(partition, bytes));
            }
            if is_always_woken {
                driven.test.harness.poll();
            }
            let longest_pause = [200, 3_000, 40_000][rng.random_range(0..3)];
            driven.pass(micros(rng.random_range(1..longest_pause)));
        }
        driven.pass(secs(5));
        driven.batches()
    };

    for seed in 0..60 {
        let batches = play(seed, false);
        assert_eq!(batches.iter().map(|(_, _, records)| records).sum::<i32>(), 40, "seed {seed}");
        assert_eq!(batches, play(seed, true), "seed {seed}");
    }
}

#[test]
fn accumulator_76_steady_records_for_idle_partitions_wake_the_driver_once() {
    for linger in [ms(5), ms(100)] {
        let mut driven = Driven::new(with_linger(linger, Compression::None), &[1; 500], ms(1));
        driven.send_steadily(1_000, 500, micros(50));
        assert_eq!(driven.wakes, 1, "linger.ms={linger:?}");
    }
}

#[test]
fn accumulator_77_each_linger_time_has_one_job_and_one_request() {
    let mut driven = Driven::new(with_linger(ms(5), Compression::Lz4), &[1; 500], ms(1));
    driven.test.harness.job_times = vec![micros(150)];
    driven.send_steadily(1_000, 500, micros(50));
    driven.pass(ms(10));

    // The records take 50 ms, and a batch lingers for 4 ms of virtual time.
    assert_eq!((driven.test.harness.jobs, driven.test.produce_requests()), (13, 13));
    assert_eq!(driven.batches().len(), 1_000);
}

#[test]
fn accumulator_78_awaited_batch_leaves_at_once_and_the_next_one_lingers() {
    for compression in [Compression::None, Compression::Zstd] {
        let mut driven = Driven::new(with_linger(secs(10), compression), &[1, 2], ms(1));
        let _other_broker = driven.send(1, 10);
        for _ in 0..3 {
            let mut delivery = driven.send_without_linger(0, 10);
            driven.pass(ms(1));
            assert!(delivery.result().expect("one round trip has passed").is_ok());
        }

        let _lingering = driven.send(0, 10);
        driven.pass(secs(9));
        assert_eq!(driven.batches().len(), 3, "{compression:?}");
    }
}

#[test]
fn accumulator_78_callers_share_the_next_request_without_waking_the_driver() {
    for compression in [Compression::None, Compression::Lz4] {
        let mut driven =
            Driven::new(with_linger(secs(10), compression), &[1; 4], ms(2)).after_a_record(4);
        driven.test.harness.job_times = vec![micros(100)];
        let mut deliveries = Vec::new();
        for number in 0..100 {
            deliveries.push(driven.send_without_linger(number % 4, 10));
            driven.pass(micros(10));
        }
        driven.pass(ms(4));

        assert!(
            deliveries
                .iter_mut()
                .all(|delivery| delivery.result().is_some_and(|result| result.is_ok()))
        );
        assert!(driven.test.produce_requests() <= 3, "{compression:?}: {:?}", driven.batches());
        assert!(driven.wakes <= 5, "{compression:?}: {} wakes for four partitions", driven.wakes);
    }
}

#[test]
fn accumulator_78_awaited_batch_waits_for_a_response_no_longer_than_linger_ms() {
    let mut driven =
        Driven::new(with_linger(ms(5), Compression::None), &[1], ms(200)).after_a_record(1);
    let start = driven.now();
    let _first = driven.send_without_linger(0, 10);
    let _second = driven.send_without_linger(0, 10);
    driven.pass(ms(10));
    assert_eq!(driven.batches(), [(start, 0, 1), (start + ms(4), 0, 1)]);
}

#[test]
fn accumulator_79_no_record_waits_long_for_a_request_on_a_long_link() {
    for (round_trip, longest_gap) in [(ms(200), ms(40)), (ms(10), ms(5))] {
        let mut driven =
            Driven::new(with_linger(ms(5), Compression::None), &[1], round_trip).after_a_record(1);
        driven.send_steadily(1_000, 1, ms(1));
        let batches = driven.batches();
        let gaps: Vec<_> = batches.windows(2).map(|pair| pair[1].0 - pair[0].0).collect();

        // The second request is not delayed, so the first round trip has one gap of up to twice the
        // length.
        let (first, later) = gaps.split_at(5);
        assert!(first.iter().all(|gap| *gap <= longest_gap * 2), "{round_trip:?}: {gaps:?}");
        assert!(later.iter().all(|gap| *gap <= longest_gap), "{round_trip:?}: {gaps:?}");
    }
}

#[test]
fn accumulator_79_flush_and_a_linger_of_zero_are_not_paced() {
    for (linger, is_flushed) in [(ms(5), true), (Duration::ZERO, false)] {
        let mut driven =
            Driven::new(with_linger(linger, Compression::None), &[1], ms(200)).after_a_record(1);
        let _flush = is_flushed.then(|| driven.test.shared.flush());
        driven.send_steadily(5, 1, ms(1));
        assert_eq!(driven.test.produce_requests(), 5, "linger.ms={linger:?}");
    }
}
