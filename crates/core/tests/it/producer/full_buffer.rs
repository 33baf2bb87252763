//! Callers that meet a full buffer.memory in a healthy cluster.

use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use milena_core::config::ProducerConfig;
use milena_core::producer::{Append, MemoryWait, QueueId};
use milena_core::record::Record;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use crate::support::producer::{Test, config};
use crate::support::{ms, secs};

/// A call of `send` whose record is not queued yet.
struct PendingSend {
    value: String,
    partition: i32,
    wait: Option<MemoryWait>,
}

impl PendingSend {
    /// Returns whether the record is queued now.
    fn poll(&mut self, test: &mut Test) -> bool {
        let mut memory = None;
        if let Some(wait) = &mut self.wait {
            match Pin::new(wait).poll(&mut Context::from_waker(Waker::noop())) {
                Poll::Ready(granted) => memory = Some(granted.expect("the producer is open")),
                Poll::Pending => return false,
            }
        }
        let record = Record::to("t").partition(self.partition).value(&self.value);
        let topic = test.topic();
        self.wait = match test
            .shared
            .append(&topic, &record, 1, test.harness.now, memory)
            .expect("accepted")
        {
            Append::Appended(_) => None,
            Append::NeedsMemory(wait) => Some(wait),
        };
        self.wait.is_none()
    }
}

/// One task starts all calls in order, and always polls them in order, as `join_all` does.
#[test]
fn accumulator_28_record_does_not_overtake_one_that_waits_for_memory() {
    for seed in 0..10 {
        let mut rng = SmallRng::seed_from_u64(seed);
        let buffer_memory = rng.random_range(100_000..300_000);
        let mut test = Test::warm(ProducerConfig { buffer_memory, ..config() }, 1, &[1]);
        let values: Vec<String> = (0..1_500)
            .map(|number| format!("{number:<width$}", width = rng.random_range(20..1_500)))
            .collect();
        let start = |value: &String| PendingSend { value: value.clone(), partition: 0, wait: None };
        let mut calls: Vec<PendingSend> = values.iter().map(start).collect();
        let deadline = test.harness.now + secs(10);
        while !calls.is_empty() {
            assert!(test.harness.now < deadline, "seed {seed}: {} calls still wait", calls.len());
            calls.retain_mut(|call| !call.poll(&mut test));
            test.harness.advance(ms(1));
        }
        test.harness.advance(secs(1));
        assert!(test.values(0) == values, "seed {seed}: the log has another order");
    }
}

/// The second waiter leaves the batch of partition 0 open, so that it can add its record later.
#[test]
fn accumulator_85_open_batch_is_not_held_back_for_a_waiter() {
    for (are_cancelled, latest) in [(false, ms(1)), (true, secs(1))] {
        let mut test = Test::warm(ProducerConfig { linger: secs(1), ..config() }, 1, &[1, 1]);
        let _queued = test.send(0, "queued");
        let pool = test.shared.accumulator().pool();
        let _rest = pool.try_reserve(pool.free(), QueueId(1));

        let start = |partition| PendingSend { value: "x".repeat(2_000), partition, wait: None };
        let mut calls = vec![start(1), start(0)];
        assert!(calls.iter_mut().all(|call| !call.poll(&mut test)), "the memory is full");
        if are_cancelled {
            calls.clear();
        }

        test.harness.advance(latest);
        assert_eq!(test.values(0), ["queued"]);
    }
}

/// `try_send` gives up its wait at once, so the Sender never sees a waiter. The refusal itself must
/// make a batch ready.
#[test]
fn accumulator_22_caller_that_never_waits_is_not_refused_for_all_of_linger() {
    let config =
        ProducerConfig { buffer_memory: 1 << 20, batch_size: 100_000, linger: secs(1), ..config() };
    let mut test = Test::warm(config, 1, &[1; 40]);
    for number in 0..6_000 {
        let deadline = test.harness.now + ms(100);
        let attempt =
            || PendingSend { value: "x".repeat(1_000), partition: number % 40, wait: None };
        while !attempt().poll(&mut test) {
            assert!(test.harness.now < deadline, "record {number} is still refused");
            test.harness.advance(ms(1));
        }
    }
}
