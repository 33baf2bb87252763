//! A topic is deleted and recreated with fewer partitions, while records wait for the others.

use std::cell::Cell;
use std::rc::Rc;

use milena_core::metadata::RefreshReason;
use milena_core::producer::{Delivery, ProduceError, TransactionError};
use milena_protocol::{ApiKey, ErrorCode};

use crate::support::producer::transactions::TransactionTest;
use crate::support::producer::{Fault, Test, config};
use crate::support::{FakeCluster, ms, secs};

fn deleted(partition: i32) -> ProduceError {
    ProduceError::PartitionDeleted { topic: "t".into(), partition, count: 1 }
}

/// Returns the cluster as it would be if the topic were recreated with one partition.
fn with_smaller_topic(test: &Test) -> FakeCluster {
    let mut cluster = test.harness.peer.cluster.clone();
    cluster.create("t", &[1]);
    cluster
}

/// Queues a record for partition 1, and lets the producer believe that the topic is deleted. It
/// then accepts the next id that it sees. Returns the record, and the cluster with the topic.
fn queue_for_a_missing_topic(test: &mut Test) -> (Delivery, FakeCluster) {
    let delivery = test.send(1, "a");
    let before = test.harness.peer.cluster.clone();
    test.harness.peer.cluster.topics.clear();
    test.harness
        .run_until(secs(10), |harness| harness.engine.metadata().cluster().topic("t").is_none());
    (delivery, before)
}

#[test]
fn metadata_72_records_for_deleted_partitions_fail_early() {
    for brokers in [1, 3] {
        let mut test = Test::warm(config(), brokers, &[1; 6]);
        test.harness.peer.cluster.create("t", &[1]);
        let mut sent = [0, 1, 2, 3, 4, 5].map(|partition| test.send(partition, "a"));
        test.harness.advance(secs(3));
        assert!(matches!(sent[0].result(), Some(Ok(_))), "{brokers} brokers");
        for (delivery, partition) in sent[1..].iter_mut().zip(1..) {
            assert_eq!(delivery.result(), Some(Err(deleted(partition))), "{brokers} brokers");
            assert!(!delivery.maybe_written());
        }
        assert_eq!(test.values(0), ["a"]);
        test.settle();
    }
}

#[test]
fn metadata_72_record_without_a_response_fails_as_possibly_written() {
    let mut test = Test::warm(config(), 1, &[1, 1]);
    test.fault(Fault::WriteAndLose);
    let mut in_doubt = test.send_now(1, "a");
    test.harness.advance(ms(2));
    test.harness.peer.cluster.create("t", &[1]);
    let mut queued = test.send(1, "b");
    test.harness.advance(secs(3));
    assert_eq!(
        [in_doubt.result(), queued.result()],
        [Some(Err(deleted(1))), Some(Err(deleted(1)))]
    );
    assert_eq!([in_doubt.maybe_written(), queued.maybe_written()], [true, false]);
}

#[test]
fn metadata_72_one_outdated_response_fails_no_record() {
    for brokers in [1, 3] {
        let mut test = Test::warm(config(), brokers, &[1, 1]);
        let mut outdated = Some(with_smaller_topic(&test));
        let (delivery, before) = queue_for_a_missing_topic(&mut test);
        test.harness.peer.script(ApiKey::Metadata, move |request, cluster| {
            let known = outdated.take().unwrap_or_else(|| cluster.clone());
            request.respond(&known.metadata(&request.decode()))
        });
        test.harness.run_until(secs(10), |harness| {
            harness.engine.metadata().cluster().topic("t").is_some()
        });
        assert_eq!(test.topic().partitions.len(), 1, "the view has accepted the outdated response");
        test.harness.peer.cluster = before;
        test.outcome(delivery).expect("the partition exists");
        assert_eq!(test.values(1), ["a"]);
    }
}

/// Broker 1 keeps reporting the smaller topic. Broker 2 is silent at first.
#[test]
fn metadata_72_broker_does_not_confirm_itself() {
    let mut test = Test::warm(config(), 2, &[1, 1]);
    let smaller = with_smaller_topic(&test);
    let (mut delivery, _) = queue_for_a_missing_topic(&mut test);
    test.harness.peer.broker(2).delay = secs(4);
    let responses = Rc::new(Cell::new(0));
    let counted = Rc::clone(&responses);
    test.harness.peer.script(ApiKey::Metadata, move |request, _| {
        counted.set(counted.get() + u32::from(request.broker == 1));
        request.respond(&smaller.metadata(&request.decode()))
    });
    test.harness.advance(secs(4));
    assert!(responses.get() >= 2 && delivery.result().is_none(), "{} responses", responses.get());
    assert_eq!(test.outcome(delivery), Err(deleted(1)));
}

#[test]
fn metadata_72_missing_partition_of_the_same_topic_is_waited_for() {
    let mut test = Test::warm(config(), 1, &[1, 1]);
    let (mut delivery, before) = queue_for_a_missing_topic(&mut test);
    test.harness.peer.cluster = before.clone();
    test.harness.peer.cluster.topic("t").partitions.pop();
    test.harness.advance(secs(30));
    assert_eq!((test.topic().partitions.len(), delivery.result()), (1, None));
    test.harness.peer.cluster = before;
    test.outcome(delivery).expect("the partition is back");
}

#[test]
fn metadata_72_partition_that_is_added_again_gets_a_new_sequence() {
    let mut test = Test::warm(config(), 1, &[1, 1]);
    let second = test.harness.peer.cluster.create("t", &[1, 1]).partitions.pop().expect("two");
    let failed = test.send(1, "a");
    assert_eq!(test.outcome(failed), Err(deleted(1)));
    test.harness.peer.cluster.topic("t").partitions.push(second);
    test.shared.metadata().request_update(RefreshReason::Requested);
    test.harness.advance(secs(2));
    let delivery = test.send(1, "b");
    test.outcome(delivery).expect("the partition exists again");
    let last = test.produced().pop().expect("a batch");
    assert_eq!((last.response, last.header.base_sequence), (ErrorCode::NONE, 0));
}

#[test]
fn metadata_72_deleted_partition_fails_only_its_transaction() {
    let mut test = TransactionTest::ready(2).with_record(1);
    test.harness.peer.cluster.create("t", &[1]);
    let delivery = test.send(1, "a");
    assert_eq!(test.outcome(delivery), Err(deleted(1)));
    assert!(matches!(test.commit(), Err(TransactionError::Abortable(_))));
    test.abort().unwrap();
    test.transact(0);
}
