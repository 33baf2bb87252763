//! Both sides of the Sender's decisions: when it repeats a batch, with which sequence, and to which
//! broker.

use std::time::Duration;

use milena_core::config::ProducerConfig;
use milena_core::engine::{Command, Engine};
use milena_core::metadata::RefreshReason;
use milena_core::producer::{Append, ProduceError};
use milena_core::record::Record;
use milena_protocol::messages::PartitionProduceResponse;
use milena_protocol::messages::produce_response::BatchIndexAndErrorMessage;
use milena_protocol::records::Compression;
use milena_protocol::{ApiKey, ErrorCode, Uuid};

use crate::support::producer::{Fault, Test, config};
use crate::support::{Reply, ms, secs};

/// Slow brokers are not suspected.
fn patient() -> ProducerConfig {
    let mut config = config();
    config.client.unresponsive_timeout_min = Duration::ZERO;
    config
}

fn last_sequence(test: &Test) -> (i16, i32) {
    let header = test.produced().last().expect("a batch").header;
    (header.producer_epoch, header.base_sequence)
}

#[test]
fn batch_of_an_old_epoch_is_renumbered_unless_it_is_in_doubt() {
    for (first, is_written) in
        [(Fault::Refuse(ErrorCode::NOT_ENOUGH_REPLICAS), true), (Fault::Lose, false)]
    {
        let mut test = Test::warm(config(), 1, &[1, 1]);
        test.fault(Fault::Refuse(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER));
        let bumps = test.send(1, "bumps the epoch");
        test.outcome(bumps).expect("written");
        test.fault(first);
        test.fault(Fault::Refuse(ErrorCode::INVALID_PRODUCER_EPOCH));
        let delivery = test.send(0, "a");
        assert_eq!(test.outcome(delivery).is_ok(), is_written);
        assert_eq!(last_sequence(&test), if is_written { (0, 0) } else { (0, 1) });
    }
}

#[test]
fn unknown_producer_with_a_whole_log_starts_a_new_sequence() {
    let mut test = Test::warm(config(), 1, &[1]);
    let error_code = ErrorCode::UNKNOWN_PRODUCER_ID;
    let response =
        PartitionProduceResponse { error_code, log_start_offset: 0, ..Default::default() };
    test.fault(Fault::ResponseFrame(Box::new(response)));
    let delivery = test.send(0, "a");
    test.outcome(delivery).expect("written");
    assert_eq!(last_sequence(&test), (1, 0));
}

#[test]
fn first_topic_id_continues_the_sequence() {
    let mut test = Test::new(config(), 1, &[1]);
    let id = std::mem::replace(&mut test.harness.peer.cluster.topic("t").id, Uuid::ZERO);
    test.warm_up(1);
    test.harness.peer.cluster.topic("t").id = id;
    test.shared.metadata().request_update(RefreshReason::Requested);
    test.harness.advance(secs(1));
    let delivery = test.send(0, "a");
    test.outcome(delivery).expect("written");
    assert_eq!((last_sequence(&test), test.produced()[0].version), ((0, 1), 13));
}

#[test]
fn lost_connections_use_up_the_retries() {
    for (records, size) in [(1, 10), (5, 10), (1, 50_000)] {
        let config = ProducerConfig { retries: 2, idempotence: false, ..config() };
        let mut test = Test::warm(config, 1, &[1]);
        (0..9).for_each(|_| test.fault(Fault::Lose));
        let topic = test.topic();
        let sent = (0..records).map(|_| test.send_to(&topic, 0, &"v".repeat(size))).collect();
        let outcomes = test.outcomes(sent);
        assert!(
            outcomes.iter().all(|it| matches!(it, Err(ProduceError::Disconnected { .. }))),
            "{outcomes:?}"
        );
        assert_eq!(test.produced().len(), 3);
    }
}

/// The leader may have forgotten the producer meanwhile, and would then accept the second batch
/// without the first.
#[test]
fn idempotence_34_repeated_batch_is_sent_alone() {
    let mut test = Test::warm(patient(), 1, &[1]);
    for fault in [Fault::Refuse(ErrorCode::NOT_ENOUGH_REPLICAS), Fault::None, Fault::Slow(ms(50))] {
        test.fault(fault);
    }
    let sent = ["a", "b"].map(|value| test.send_now(0, value)).into();
    assert!(test.outcomes(sent).iter().all(Result::is_ok));
    let [_, _, first, second] = &test.produced()[..] else { panic!("{}", test.transcript(0)) };
    assert!(second.at - first.at >= ms(50), "{}", test.transcript(0));
}

/// The broker may be a former leader, and the real one may have the batch.
#[test]
fn gap_before_a_batch_in_doubt_needs_a_second_broker() {
    for (brokers, is_other_silent, fault, seconds) in [
        (1, false, Fault::Lose, 0..1),
        (2, false, Fault::Refuse(ErrorCode::NOT_ENOUGH_REPLICAS), 0..1),
        (2, false, Fault::Lose, 5..8),
        (3, false, Fault::Lose, 5..8),
        (2, true, Fault::Lose, 120..121),
    ] {
        let mut test = Test::warm(config(), brokers, &[1]);
        test.harness.peer.broker(brokers).silent = is_other_silent;
        test.logs.borrow_mut().lose_the_last_batch();
        test.fault(fault);
        let delivery = test.send(0, "a");
        let began_at = test.harness.now;
        assert_eq!(test.outcome(delivery).is_ok(), !is_other_silent);
        let took = test.harness.now - began_at;
        assert!(seconds.contains(&took.as_secs()), "{brokers} brokers: {took:?}");
    }
}

#[test]
fn batch_in_flight_moves_only_to_a_newer_leader() {
    for (leader, epoch, retries, brokers) in [
        (2, 1, 9, &[1, 2][..]),
        (1, 1, 9, &[1]),
        (2, 0, 9, &[1]),
        (2, 1, 1, &[1, 2]),
        (2, 1, 0, &[1]),
    ] {
        let mut test = Test::warm(ProducerConfig { retries, ..config() }, 2, &[1, 2]);
        test.fault(Fault::Swallow);
        let _delivery = test.send_now(0, "a");
        let partition = test.harness.peer.cluster.partition("t", 0);
        partition.leader = leader;
        partition.epoch = epoch;
        test.shared.metadata().request_update(RefreshReason::Requested);
        test.harness.advance(ms(150));
        let asked: Vec<i32> = test.produced().iter().map(|batch| batch.broker).collect();
        assert_eq!(asked, brokers, "leader {leader}, epoch {epoch}, {retries} retries");
    }
}

#[test]
fn unhealthy_36_leader_hint_can_name_an_unknown_broker() {
    let mut test = Test::warm(config(), 1, &[1]);
    test.harness.peer.add_broker(2);
    test.harness.peer.cluster.brokers.insert(2, ("b2".to_owned(), 9092));
    test.harness.peer.cluster.move_leader("t", 0, 2);
    test.harness.peer.script(ApiKey::Metadata, |_, _| Reply::Nothing);
    let delivery = test.send(0, "a");
    test.outcome(delivery).expect("written without new metadata");
    assert_eq!(test.values(0), ["a"]);
}

#[test]
fn leader_is_connected_before_the_producer_has_its_id() {
    let mut test = Test::new(config(), 9, &[9]);
    test.harness.peer.script(ApiKey::InitProducerId, |_, _| Reply::Nothing);
    let _delivery = test.send_now(0, "a");
    test.harness.advance(ms(20));
    assert!(!test.harness.peer.connections_of(9).is_empty());
}

#[test]
fn keyless_records_avoid_a_slow_broker_as_configured() {
    for (partitioner_adaptive, timeout, expected) in
        [(false, 0, 120..180), (true, 0, 1..70), (true, 9_000, 1..70), (true, 50, 0..1)]
    {
        let mut config = ProducerConfig { partitioner_adaptive, batch_size: 500, ..patient() };
        config.partitioner_availability_timeout = ms(timeout);
        config.client.max_in_flight = 1;
        let mut test = Test::warm(config, 2, &[1, 2]);
        test.harness.peer.broker(2).delay = secs(20);
        let topic = test.topic();
        let value = [0; 500];
        let mut send = |_: &i32| {
            test.harness.poll();
            test.harness.advance(ms(3));
            match test.append(&topic, &Record::to("t").value(&value), 0) {
                Ok(Append::Appended(delivery)) => delivery.partition() == 1,
                other => panic!("{other:?}"),
            }
        };
        let _before_the_timeout = (0..50).filter(&mut send).count();
        let count = (0..300).filter(&mut send).count();
        assert!(
            expected.contains(&count),
            "{count} of 300 with {partitioner_adaptive}, {timeout} ms"
        );
    }
}

#[test]
fn accumulator_63_requests_with_many_topics_are_full_but_fit() {
    for (topics, partitions) in [(40, 1), (1, 40), (8, 5)] {
        let mut test = Test::warm(ProducerConfig { max_request_size: 1_500, ..config() }, 1, &[1]);
        let names: Vec<String> = (0..topics).map(|number| format!("topic-{number}")).collect();
        for name in &names {
            test.harness.peer.cluster.create(name, &vec![1; partitions as usize]);
            test.shared.metadata().want_topic(name);
        }
        let known: Vec<_> = names.iter().map(|name| test.topic_named(name)).collect();
        test.harness.peer.requests.clear();
        let places =
            known.iter().flat_map(|topic| (0..partitions).map(move |partition| (topic, partition)));
        let sent = places.map(|(topic, partition)| test.send_to(topic, partition, "v")).collect();
        assert!(test.outcomes(sent).iter().all(Result::is_ok));
        let sizes: Vec<usize> =
            test.harness.peer.asked(ApiKey::Produce).iter().map(|it| it.body.len()).collect();
        assert!(
            sizes[0] > 1_250 && sizes.iter().all(|size| *size < 1_480),
            "{topics} topics: {sizes:?}"
        );
    }
}

#[test]
fn batches_are_compressed_in_groups_by_at_most_eight_jobs() {
    for (size, jobs) in [(10, 1), (70_000, 6), (140_000, 7)] {
        let config = ProducerConfig { compression: Compression::Lz4, ..config() };
        let mut test = Test::warm(config, 1, &[1; 13]);
        let topic = test.topic();
        let mut start_jobs = |partitions: std::ops::Range<i32>, size| {
            partitions
                .for_each(|partition| drop(test.send_to(&topic, partition, &"v".repeat(size))));
            test.harness.engine.poll(test.harness.now);
            let commands = std::iter::from_fn(|| test.harness.engine.poll_command());
            commands.filter(|command| matches!(command, Command::Run(_))).collect::<Vec<_>>()
        };
        let running = [start_jobs(0..1, 10), start_jobs(1..13, size)];
        assert_eq!(running.map(|jobs| jobs.len()), [1, jobs], "{size} bytes");
    }
}

#[test]
fn refusal_of_a_record_outside_the_batch_fails_the_batch() {
    let mut test = Test::warm(config(), 1, &[1]);
    let record_errors = vec![BatchIndexAndErrorMessage { batch_index: 1, ..Default::default() }];
    let error_code = ErrorCode::INVALID_RECORD;
    let response = PartitionProduceResponse { error_code, record_errors, ..Default::default() };
    test.fault(Fault::ResponseFrame(Box::new(response)));
    let delivery = test.send(0, "a");
    assert!(matches!(test.outcome(delivery), Err(ProduceError::Refused { .. })));
}

#[test]
fn accumulator_24_each_request_starts_with_the_next_partition() {
    let mut test = Test::warm(config(), 1, &[1; 3]);
    let topic = test.topic();
    let mut firsts = [(); 3].map(|()| {
        test.logs.borrow_mut().produced.clear();
        let sent = (0..3).map(|partition| test.send_to(&topic, partition, "v")).collect();
        test.outcomes(sent);
        test.produced()[0].partition
    });
    firsts.sort_unstable();
    assert_eq!(firsts, [0, 1, 2]);
}
