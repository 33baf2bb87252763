//! A producer whose id a wiped cluster has also given to another producer.

use std::collections::BTreeSet;
use std::rc::Rc;

use milena_protocol::{ApiKey, ErrorCode};

use crate::support::producer::{Fault, Logs, Test, config};

use crate::support::{Warnings, ms, secs, subscribe};

const FENCED: ErrorCode = ErrorCode::INVALID_PRODUCER_EPOCH;
/// Each of the two partitions has its own broker.
const LEADERS: [i32; 2] = [1, 2];

/// Returns a producer from before a wipe and one from after it, which has got the same id.
fn old_and_new_producer() -> [Test; 2] {
    let mut old = Test::warm(config(), 2, &LEADERS);
    *old.logs.borrow_mut() = Logs::new();

    let mut new = Test::new(config(), 2, &LEADERS);
    new.logs = Rc::clone(&old.logs);
    for api in [ApiKey::Produce, ApiKey::InitProducerId] {
        let logs = Rc::clone(&old.logs);
        new.harness.peer.script(api, move |request, all| logs.borrow_mut().serve(request, all));
    }

    for test in [&mut old, &mut new] {
        test.harness.peer.cluster.create("t", &LEADERS);
    }
    new.topic();
    new.harness.advance(ms(10));
    [old, new]
}

#[track_caller]
fn write(test: &mut Test, partition: i32, value: &str) {
    let delivery = test.send(partition, value);
    test.outcome(delivery).expect("written");
}

fn refuse(test: &Test, partition: i32, code: ErrorCode, times: usize) {
    test.logs.borrow_mut().refusals.insert(partition, vec![code; times].into());
}

fn producer_ids(test: &Test) -> Vec<i64> {
    test.produced().iter().map(|batch| batch.header.producer_id).collect()
}

#[test]
fn idempotence_66_no_record_is_lost_after_a_wipe() {
    let [mut old, mut new] = old_and_new_producer();
    let mut acknowledged = Vec::new();

    for number in 0..10 {
        for (name, test) in [("new", &mut new), ("old", &mut old)] {
            let value = format!("{name}-{number}");
            let delivery = test.send(0, &value);
            if test.outcome(delivery).is_ok() {
                acknowledged.push(value);
            }
        }
    }

    assert_eq!(old.values(0), acknowledged);
    assert_eq!(acknowledged.len(), 20);
}

#[test]
fn idempotence_66_batch_in_doubt_on_another_partition_keeps_the_former_id() {
    for is_old_fenced in [false, true] {
        for fault in [Fault::Swallow, Fault::WriteAndSwallow] {
            let [old, new] = old_and_new_producer();
            let (mut fenced, mut other) = if is_old_fenced { (old, new) } else { (new, old) };
            write(&mut fenced, 0, "first");
            write(&mut fenced, 1, "first");

            // Sequence errors take the other producer to a higher epoch.
            refuse(&other, 0, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER, 3);
            write(&mut other, 0, "other");
            let shared_id = producer_ids(&other)[0];

            fenced.fault(fault);
            let in_doubt = fenced.send_now(1, "in doubt");
            let behind = fenced.send_now(0, "fenced");
            fenced.outcome(behind).expect("written with a new id");
            let later = fenced.send(1, "later");
            assert!(fenced.outcomes(vec![in_doubt, later]).iter().all(Result::is_ok));
            write(&mut other, 0, "other again");

            assert_eq!(fenced.values(0), ["first", "other", "fenced", "other again"]);
            assert_eq!(fenced.values(1), ["first", "in doubt", "later"]);
            let last = fenced.produced().into_iter().rfind(|batch| batch.partition == 1);
            assert_ne!(last.expect("a batch").header.producer_id, shared_id);
        }
    }
}

/// In partition 1, the fenced producer has the same epoch as the other one, so it would get no
/// error there.
#[test]
fn idempotence_66_idle_partition_leaves_the_shared_id_too() {
    let [mut old, mut new] = old_and_new_producer();
    write(&mut new, 0, "new-0");
    refuse(&new, 1, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER, 1);
    write(&mut new, 1, "new-0");
    write(&mut old, 0, "old-0");
    write(&mut new, 0, "new-1");

    write(&mut new, 1, "new-1");
    let ids = producer_ids(&new);
    assert_ne!(ids.first(), ids.last());
    assert_eq!(new.values(1), ["new-0", "new-1"]);
}

#[test]
fn idempotence_66_fenced_batch_in_doubt_fails_and_the_next_one_has_a_new_id() {
    let mut test = Test::warm(config(), 1, &[1]);
    test.fault(Fault::WriteAndLose);
    test.fault(Fault::Refuse(FENCED));

    let mut in_doubt = test.send(0, "a");
    test.harness.advance(secs(5));
    let error = in_doubt.result().expect("a result").expect_err("it cannot be sent again");
    assert_eq!((error.code(), in_doubt.maybe_written()), (Some(FENCED), true));

    write(&mut test, 0, "b");
    assert_eq!(test.values(0), ["a", "b"]);
    assert_eq!(producer_ids(&test), [1001, 1001, 1002]);
}

#[test]
fn idempotence_66_batch_fails_when_it_is_fenced_for_the_third_time() {
    let mut test = Test::warm(config(), 1, &[1]);
    refuse(&test, 0, FENCED, 3);

    let mut delivery = test.send(0, "a");
    test.harness.advance(secs(5));
    let error = delivery.result().expect("a result").expect_err("fenced three times");
    assert_eq!((error.code(), delivery.maybe_written()), (Some(FENCED), false));

    write(&mut test, 0, "b");
    assert_eq!(producer_ids(&test), [1001, 1002, 1003, 1004]);
}

#[test]
fn idempotence_66_ids_are_requested_with_a_backoff_and_one_warning() {
    let warnings = Warnings::default();
    let _guard = subscribe(warnings.clone());
    let mut test = Test::warm(config(), 1, &[1]);
    refuse(&test, 0, FENCED, 1_000);

    // Each record fills a batch, so there is always one that has not failed yet.
    let value = "v".repeat(600_000);
    let _deliveries = [(); 5].map(|()| test.send_now(0, &value));
    test.harness.advance(secs(5));
    let requests = test.harness.peer.count(ApiKey::InitProducerId);
    assert!((6..=10).contains(&requests), "{requests} requests in 5 s");
    let about_the_id = |text: &&String| text.contains("another producer");
    assert_eq!(warnings.0.lock().iter().filter(about_the_id).count(), 1);

    // An acknowledgement makes the backoff start again at retry.backoff.ms.
    test.logs.borrow_mut().refusals.clear();
    test.settle();
    refuse(&test, 0, FENCED, 1);
    let began_at = test.harness.now;
    write(&mut test, 0, "a");
    assert!((ms(80)..ms(150)).contains(&(test.harness.now - began_at)));
}

/// A healthy broker can return the error for a request of the producer's own former epoch.
#[test]
fn idempotence_66_error_for_the_own_former_epoch_keeps_order_and_uniqueness() {
    let values = ["a", "b", "c", "d"];
    for fenced_request in 0..values.len() {
        let mut test = Test::warm(config(), 2, &LEADERS);
        refuse(&test, 1, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER, 1);
        write(&mut test, 1, "raises the epoch");

        (0..fenced_request).for_each(|_| test.fault(Fault::None));
        test.fault(Fault::Refuse(FENCED));
        let mut sent = Vec::new();
        for partition in [0, 1] {
            sent.extend(values.map(|value| test.send_now(partition, value)));
        }

        assert!(test.outcomes(sent).iter().all(Result::is_ok));
        assert_eq!(test.values(0), values);
        assert_eq!(test.values(1)[1..], values);
        assert_eq!(BTreeSet::from_iter(producer_ids(&test)).len(), 2);
        test.settle();
    }
}
