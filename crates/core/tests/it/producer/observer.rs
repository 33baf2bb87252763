//! What the observer behind a producer's interceptors gets, and when.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Waker};

use milena_core::producer::{Append, BatchObserver, CompletedBatch, Delivery, Flush};
use milena_core::record::{Record, RecordMetadata};
use parking_lot::Mutex;

use crate::support::producer::{INVALID_VALUE, Test, config};

#[derive(Debug, Default)]
struct Observer {
    acknowledged: Mutex<Vec<RecordMetadata>>,
    flush: Mutex<Option<Flush>>,
    /// For each call, whether `flush` was still waiting.
    was_flushing: Mutex<Vec<bool>>,
}

impl BatchObserver for Observer {
    fn batch_completed(&self, batch: &CompletedBatch<'_>) {
        self.acknowledged.lock().extend(batch.outcomes().flatten());

        if let Some(flush) = &mut *self.flush.lock() {
            let polled = Pin::new(flush).poll(&mut Context::from_waker(Waker::noop()));
            self.was_flushing.lock().push(polled.is_pending());
        }
    }
}

fn observed_producer() -> (Test, Arc<Observer>) {
    let test = Test::new(config(), 1, &[1]);
    let observer = Arc::<Observer>::default();
    test.shared.accumulator().set_observer(Arc::<Observer>::clone(&observer));
    (test, observer)
}

/// Queues a record without the fast path, like a producer with interceptors.
fn send(test: &mut Test, value: &str, timestamp: i64) -> Delivery {
    let topic = test.topic();
    let record = Record::to("t").value(value);
    match test.shared.append(&topic, &record, timestamp, test.harness.now, None) {
        Ok(Append::Appended(delivery)) => delivery,
        other => panic!("{other:?}"),
    }
}

#[test]
fn accumulator_84_observer_is_called_before_flush_returns() {
    let (mut test, observer) = observed_producer();
    let delivery = send(&mut test, "a", 0);
    *observer.flush.lock() = Some(test.shared.flush());

    test.outcome(delivery).expect("written");
    assert_eq!(*observer.was_flushing.lock(), [true]);
    observer.flush.lock().take();
}

/// The records are cut into batches, split by the broker's limit, and parted from invalid ones.
#[test]
fn accumulator_84_observer_gets_the_same_metadata_as_the_deliveries() {
    let (mut test, observer) = observed_producer();
    test.logs.borrow_mut().max_batch = 5_000;

    let valid = "v".repeat(300);
    let value = |number| if number % 70 == 3 { INVALID_VALUE } else { &valid };
    let sent = (0..200).map(|number| send(&mut test, value(number), number * 7 % 200)).collect();

    let acknowledged: Vec<_> = test.outcomes(sent).into_iter().flatten().collect();
    assert_eq!(acknowledged.len(), 197);
    assert_eq!(*observer.acknowledged.lock(), acknowledged);
}
