//! Checks the rule of the controller on generated sequences of events and settings.

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::*;

const TIMEOUT: Duration = Duration::from_secs(30);
const MIB: usize = 1 << 20;
const SEEDS: u64 = 500;

/// A client that always has enough records, with random settings.
struct Client {
    controller: SizeController,
    bounds: Bounds,
    rng: SmallRng,
}

#[derive(Clone, Copy, Debug)]
enum Bounds {
    Produce(ProduceBounds),
    Fetch(FetchBounds),
}

/// A size from 1 kB to 64 MiB. Each order of magnitude is equally likely.
fn any_size(rng: &mut SmallRng) -> usize {
    2_f64.powf(rng.random_range(10.0..26.0)) as usize
}

impl Client {
    fn new(seed: u64) -> Self {
        let mut rng = SmallRng::seed_from_u64(seed);
        let [first, second, third] = [(); 3].map(|()| any_size(&mut rng));
        let bounds = if rng.random() {
            let (initial_request, max_request) =
                if rng.random() { (MIB, 8 * MIB) } else { (second, second) };
            Bounds::Produce(ProduceBounds {
                batch_size: first,
                can_grow: rng.random(),
                initial_request,
                max_request,
            })
        } else {
            Bounds::Fetch(FetchBounds {
                min_response: if rng.random() { 1 } else { first },
                max_response: second,
                partition: rng.random::<bool>().then_some(third),
                max_grown_partition: second,
            })
        };
        let mut controller = SizeController::new(TIMEOUT);
        controller.on_round_trip(Duration::from_millis(50));
        Self { controller, bounds, rng }
    }

    /// The size of the next request or response, and the limit for one partition. Checks the upper
    /// limits.
    fn sizes(&self) -> (usize, usize) {
        match self.bounds {
            Bounds::Produce(bounds) => {
                let sizes = self.controller.produce_sizes(bounds);
                assert!(sizes.request <= bounds.max_request && sizes.batch <= sizes.expected_batch);
                assert!(bounds.can_grow || sizes.expected_batch <= bounds.batch_size);
                (sizes.request, sizes.batch)
            }
            Bounds::Fetch(bounds) => {
                let sizes = self.controller.fetch_sizes(bounds);
                assert!((1..=bounds.max_response).contains(&sizes.response));
                assert!(bounds.partition.is_none_or(|limit| sizes.partition <= limit));
                (sizes.response, sizes.partition.min(sizes.response))
            }
        }
    }

    /// The size below which nothing shrinks.
    fn floor(&self) -> usize {
        if matches!(self.bounds, Bounds::Produce(_)) { DEFAULT_BATCH_SIZE } else { 1 }
    }

    fn answer(&mut self, bytes: usize, took: Duration) {
        match self.bounds {
            Bounds::Produce(_) => self.controller.on_produce_response(bytes, took),
            Bounds::Fetch(_) => {
                // A broker returns at least one batch.
                let batch_bytes = 1_000;
                let bytes = bytes.max(1_000);
                self.controller.on_fetch_response(bytes, took);
                let sample = FetchSample { batch_bytes, partition_bytes: bytes, was_awaited: true };
                self.controller.on_fetched_records(sample, took);
            }
        }
    }

    /// Answers this many requests quickly, and returns the sizes afterwards.
    fn answer_all(&mut self, count: u32) -> (usize, usize) {
        for _ in 0..count {
            self.answer(self.sizes().0, Duration::ZERO);
        }
        self.sizes()
    }

    /// Plays random events, and checks that each failure shrinks the sizes below the one that was
    /// in flight.
    fn play_history(&mut self) {
        let failure_rate = [0.01, 0.1, 0.5][self.rng.random_range(0..3)];
        for _ in 0..self.rng.random_range(0..300) {
            let (limit, _) = self.sizes();
            let bytes = if self.rng.random() { limit } else { self.rng.random_range(1..=limit) };
            if self.rng.random_bool(failure_rate) {
                let failure = if self.rng.random() { Failure::TimedOut } else { Failure::Closed };
                self.controller.on_failure(failure, bytes);
                for size in <[usize; 2]>::from(self.sizes()) {
                    assert!(
                        size < bytes || size <= self.floor(),
                        "{size} after {bytes}: {:?}",
                        self.bounds
                    );
                }
            } else {
                let took =
                    Duration::from_millis([0, 1, 300, 900, 5_000][self.rng.random_range(0..5)]);
                self.answer(bytes, took);
                if self.rng.random_bool(0.05) {
                    self.controller.on_throttle(took);
                }
            }
        }
    }
}

#[test]
fn accumulator_61_every_failure_shrinks_the_sizes_and_they_grow_back() {
    for seed in 0..SEEDS {
        let full_sizes = Client::new(seed).answer_all(20);
        let mut client = Client::new(seed);
        client.play_history();
        assert_eq!(client.answer_all(HOLD_RESPONSES_MAX + 20), full_sizes, "seed {seed}");
    }
}

#[test]
fn accumulator_61_burst_of_failures_shrinks_the_sizes_only_briefly() {
    for seed in 0..SEEDS {
        let mut client = Client::new(seed);
        let full_sizes = client.answer_all(20);
        for _ in 0..=seed % 10 {
            client.controller.on_failure(Failure::Closed, client.sizes().0);
        }
        assert_eq!(client.answer_all(HOLD_RESPONSES + 12), full_sizes, "seed {seed}");
    }
}

/// After any history, a proxy starts to close the connection, or to drop the bytes, above some
/// size.
#[test]
fn consumer_79_any_size_limit_is_found_and_rarely_probed() {
    for seed in 0..SEEDS {
        let mut client = Client::new(seed);
        client.play_history();
        let limit = any_size(&mut client.rng).max(client.floor());
        let mut failures = 0;
        for _ in 0..5_000 {
            match client.sizes().0 {
                bytes if bytes <= limit => client.answer(bytes, Duration::ZERO),
                bytes => {
                    failures += 1;
                    let failure = if seed % 3 == 0 { Failure::TimedOut } else { Failure::Closed };
                    client.controller.on_failure(failure, bytes);
                }
            }
        }
        // Halving 64 MiB to 1 kB takes 16 failures, and there are four probes.
        assert!(failures <= 22, "seed {seed}: {failures} failures at {limit} bytes");
    }
}

#[test]
fn window_follows_the_speed_of_the_link() {
    let mut controller = SizeController::new(TIMEOUT);
    for (bytes, millis, window) in
        [(20_000, 1, 40_000), (100, 1, 40_000), (40_000, 800, 50_000), (50_000, 5_000, 10_000)]
    {
        controller.on_produce_response(bytes, Duration::from_millis(millis));
        assert_eq!(controller.window, window);
    }
}

#[test]
fn only_the_loss_of_a_grown_request_is_exempt_from_retries() {
    let growing = ProduceBounds {
        batch_size: 20_000,
        can_grow: true,
        initial_request: MIB,
        max_request: MIB,
    };
    let mut controller = SizeController::new(TIMEOUT);
    controller.on_failure(Failure::Closed, 20_000);
    assert!(!controller.may_have_outgrown_peer(growing));
    controller.on_failure(Failure::Closed, 100_000);
    assert!(controller.may_have_outgrown_peer(growing));
    assert!(!controller.may_have_outgrown_peer(ProduceBounds { can_grow: false, ..growing }));
    controller.on_produce_response(100, Duration::ZERO);
    assert!(!controller.may_have_outgrown_peer(growing));
    controller.on_failure(Failure::TimedOut, 100_000);
    assert!(!controller.may_have_outgrown_peer(growing));
}
