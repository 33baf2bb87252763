//! Checks that the driver's work grows linearly, not quadratically, with the number of partitions
//! that change.

use std::sync::Arc;
use std::time::Duration;

use milena_core::config::ProducerConfig;
use milena_core::producer::Delivery;
use milena_core::record::Record;
use milena_core::work;
use milena_protocol::ErrorCode;
use milena_protocol::records::Compression;

use crate::support::producer::full_speed::FullSpeed;
use crate::support::producer::{Fault, Test, config};
use crate::support::{Reach, ms, secs};

const FEW: usize = 100;
const MANY: usize = 4 * FEW;

/// Runs a case with few partitions and with four times as many. Quadratic work would be sixteen
/// times as much.
#[track_caller]
fn assert_linear(case: impl Fn(&mut Test, usize)) {
    assert_linear_with(&config(), case);
}

#[track_caller]
fn assert_linear_with(config: &ProducerConfig, case: impl Fn(&mut Test, usize)) {
    let [few, many] = [FEW, MANY].map(|partitions| {
        let mut test = Test::warm(config.clone(), 2, &vec![1; partitions]);
        let before = work::checked_items();
        case(&mut test, partitions);
        work::checked_items() - before
    });
    assert!(
        many < few * 6,
        "{few} partitions and batches checked for {FEW} partitions, {many} for {MANY}"
    );
}

/// Sends a record to each partition in one turn.
fn send_to_all(test: &mut Test, partitions: usize) -> Vec<Delivery> {
    let topic = test.topic();
    let ids = 0..i32::try_from(partitions).expect("a small number");
    let sent = ids.map(|partition| test.send_to(&topic, partition, "v")).collect();
    test.harness.poll();
    sent
}

fn move_all(test: &mut Test, partitions: usize) {
    for partition in 0..partitions {
        test.harness.peer.cluster.move_leader("t", partition, 2);
    }
}

#[track_caller]
fn assert_written(test: &mut Test, sent: Vec<Delivery>) {
    let shared = Arc::clone(&test.shared);
    test.harness.run_until(secs(60), |_| shared.accumulator().incomplete_batches() == 0);
    for mut delivery in sent {
        delivery.result().expect("an outcome").expect("written");
    }
}

#[test]
fn moving_batches_to_new_leaders_is_linear() {
    assert_linear(|test, partitions| {
        let broker = test.harness.peer.broker(1);
        broker.silent = true;
        broker.reach = Reach::BlackHole;
        let sent = send_to_all(test, partitions);
        move_all(test, partitions);
        assert_written(test, sent);
    });
}

#[test]
fn requeueing_refused_batches_is_linear() {
    assert_linear(|test, partitions| {
        // After a pause, a partition has only one batch in flight.
        let first = send_to_all(test, partitions);
        assert_written(test, first);
        for _ in 0..2 {
            test.fault(Fault::Refuse(ErrorCode::NOT_ENOUGH_REPLICAS));
        }
        let before = test.produce_requests();
        let mut sent = send_to_all(test, partitions);
        sent.extend(send_to_all(test, partitions));
        assert_eq!(test.harness.engine.network().in_flight(1), 2);
        assert_written(test, sent);
        assert_eq!(
            test.produce_requests() - before,
            4,
            "refused batches must be retried in one request"
        );
    });
}

#[test]
fn applying_leader_hints_is_linear() {
    assert_linear(|test, partitions| {
        move_all(test, partitions);
        let begun = test.harness.now;
        let sent = send_to_all(test, partitions);
        assert_written(test, sent);
        assert!(test.harness.now - begun < ms(20), "the hints say where the leaders are");
    });
}

#[test]
fn responses_in_another_order_are_handled_in_linear_time() {
    assert_linear(|test, partitions| {
        test.logs.borrow_mut().reversed = true;
        let sent = send_to_all(test, partitions);
        assert_written(test, sent);
    });
}

/// Measuring takes the lock of each queue, and only the sticky partitioner needs it.
#[test]
fn keyed_topics_need_no_queue_lengths() {
    let config = ProducerConfig { linger: secs(10), ..config() };
    let mut test = Test::warm(config, 1, &[1; MANY]);
    let _sent = send_to_all(&mut test, MANY);
    let checked_items = |test: &mut Test| {
        let before = work::checked_items();
        test.harness.advance(ms(10));
        work::checked_items() - before
    };
    test.harness.advance(ms(10));
    let keyed = checked_items(&mut test);
    let topic = test.topic();
    let keyless = Record::to("t").value("v");
    test.append(&topic, &keyless, 0).expect("appended");
    assert!(checked_items(&mut test) >= keyed + MANY as u64);
}

#[test]
fn compressing_batches_is_linear() {
    let config = ProducerConfig { compression: Compression::Lz4, ..config() };
    assert_linear_with(&config, |test, partitions| {
        let sent = send_to_all(test, partitions);
        assert_written(test, sent);
    });
}

#[test]
fn request_for_many_topics_is_linear() {
    let [few, many] = [FEW, MANY].map(|topics| {
        let mut test = Test::warm(config(), 1, &[1]);
        let names: Vec<String> = (0..topics).map(|n| format!("topic-{n}")).collect();
        for name in &names {
            test.harness.peer.cluster.create(name, &[1]);
            test.shared.metadata().want_topic(name);
        }
        test.harness.advance(secs(1));
        test.logs.borrow_mut().reversed = true;
        let infos: Vec<_> = names.iter().map(|name| test.topic_named(name)).collect();
        let before = work::checked_items();
        let sent = infos.iter().map(|topic| test.send_to(topic, 0, "v")).collect();
        assert_written(&mut test, sent);
        work::checked_items() - before
    });
    assert!(
        many < few * 6,
        "{few} partitions and batches checked for {FEW} topics, {many} for {MANY}"
    );
}

/// Like a caller that awaits each `send`, so that the client requests the topics one by one.
#[test]
fn first_records_to_many_topics_are_linear() {
    let [few, many] = [FEW, MANY].map(|topics| {
        let mut test = Test::warm(config(), 1, &[1]);
        let names: Vec<String> = (0..topics).map(|n| format!("topic-{n}")).collect();
        for name in &names {
            test.harness.peer.cluster.create(name, &[1]);
        }
        let before = work::checked_items();
        for name in &names {
            let topic = test.topic_named(name);
            let delivery = test.send_to(&topic, 0, "v");
            test.outcome(delivery).expect("written");
        }
        work::checked_items() - before
    });
    assert!(
        many < few * 6,
        "{few} topics and partitions checked for {FEW} topics, {many} for {MANY}"
    );
}

/// A buffer with space for a few records per partition must not be filled with batches of one
/// record.
#[test]
fn batches_fill_with_many_partitions() {
    for (partitions, batch_time) in
        [(1_250, Duration::from_micros(1)), (125, Duration::from_micros(25))]
    {
        let config = ProducerConfig { buffer_memory: 4 << 20, ..ProducerConfig::default() };
        let speed = FullSpeed { config, partitions, has_keys: true, records: 100_000, batch_time };
        let measured = speed.run();
        let in_a_batch = measured.records_in_a_batch();
        assert!(in_a_batch > 10.0, "{partitions} partitions: {in_a_batch:.1} records in a batch");
    }
}
