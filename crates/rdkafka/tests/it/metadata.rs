//! Topics that are missing, or that change while a client uses them.

use std::collections::BTreeSet;
use std::sync::Arc;

use milena::blocking::wait;
use rdkafka::consumer::Consumer;
use rdkafka::error::{KafkaError, RDKafkaErrorCode as Code};
use rdkafka::mocking::MockCluster;
use rdkafka::producer::{FutureProducer, FutureRecord, Producer};
use rdkafka::{Message, Offset, TopicPartitionList};

use crate::support::*;

const NO_PROPAGATION: (&str, &str) = ("topic.metadata.propagation.max.ms", "0");
const LONG_PROPAGATION: (&str, &str) = ("topic.metadata.propagation.max.ms", "3600000");

fn only(topic: &str, partition: i32, offset: Offset) -> TopicPartitionList {
    [(topic.to_owned(), partition, offset)].into_iter().collect()
}

#[test]
fn rdkafka_70_missing_topic_is_reported_and_read_once_it_exists() {
    for start in [Offset::Beginning, Offset::Stored, Offset::Offset(0)] {
        let cluster = TestCluster(MockCluster::new(1).unwrap());
        let consumer = cluster.consumer(0, &[NO_PROPAGATION]);
        consumer.assign(&list(1, start)).unwrap();

        let error = consumer.poll(LONG).unwrap().unwrap_err();
        assert_eq!(error, KafkaError::MessageConsumption(Code::UnknownTopicOrPartition));
        assert!(consumer.context().log.lock().contains("t-0 is assigned, but"));

        cluster.0.create_topic("t", 1, 1).unwrap();
        cluster.fill(1, 1, 1);
        assert_eventually(|| matches!(consumer.poll(SHORT), Some(Ok(_))));
    }
}

#[test]
fn rdkafka_70_missing_topic_is_reported_to_a_program_that_keeps_assigning_it() {
    let cluster = TestCluster(MockCluster::new(1).unwrap());
    let consumer = cluster.consumer(0, &[("topic.metadata.propagation.max.ms", "500")]);

    let expected = KafkaError::MessageConsumption(Code::UnknownTopicOrPartition);
    assert_eventually(|| {
        consumer.assign(&list(1, Offset::Beginning)).unwrap();
        consumer.poll(SHORT).is_some_and(|result| result.unwrap_err() == expected)
    });
}

#[test]
fn rdkafka_70_topic_that_is_being_created_is_read_without_an_error() {
    let cluster = TestCluster(MockCluster::new(1).unwrap());
    let consumer = cluster.consumer(1, &[LONG_PROPAGATION]);
    assert!(consumer.poll(10 * SHORT).is_none());

    cluster.0.create_topic("t", 1, 1).unwrap();
    cluster.fill(1, 1, 1);
    assert_eq!(next_offset(&consumer), 0);
}

#[test]
fn rdkafka_70_missing_partition_is_reported_at_once_in_its_queue() {
    let cluster = TestCluster::new(1, 1);
    let consumer = Arc::new(cluster.consumer(0, &[LONG_PROPAGATION]));
    let queue = consumer.split_partition_queue("t", 2).unwrap();
    consumer.assign(&list(3, Offset::Beginning)).unwrap();

    let expected = KafkaError::MessageConsumption(Code::UnknownPartition);
    assert_eq!(consumer.poll(LONG).unwrap().unwrap_err(), expected);
    assert!(consumer.poll(SHORT).is_none());
    assert_eq!(queue.poll(LONG).unwrap().unwrap_err(), expected);

    cluster.grow(3);
    cluster.fill(3, 1, 1);
    assert_eq!(queue.poll(LONG).unwrap().unwrap().offset(), 0);
}

/// The consumer's metadata is older than the partition.
#[test]
fn rdkafka_70_added_partition_is_read_without_an_error() {
    let cluster = TestCluster::new(1, 1);
    cluster.fill(1, 1, 1);
    let consumer = cluster.consumer(1, &[LONG_PROPAGATION]);
    assert_eq!(next_offset(&consumer), 0);

    cluster.grow(2);
    cluster.fill(2, 1, 1);
    consumer.assign(&only("t", 1, Offset::Beginning)).unwrap();
    assert_eq!(consumer.poll(LONG).unwrap().unwrap().partition(), 1);
}

#[test]
fn rdkafka_70_deleted_topic_is_reported() {
    let cluster = TestCluster::new(1, 1);
    cluster.fill(1, 1, 1);
    let consumer = cluster.consumer(1, &[NO_PROPAGATION]);
    assert_eq!(next_offset(&consumer), 0);

    cluster.delete_topic();
    for code in [Code::UnknownPartition, Code::UnknownTopicOrPartition] {
        assert_eq!(consumer.poll(LONG).unwrap().unwrap_err(), KafkaError::MessageConsumption(code));
    }
}

#[test]
fn rdkafka_71_producer_uses_the_partitions_that_it_has_looked_up() {
    for topic in [Some("t"), None] {
        let cluster = TestCluster::new(1, 1);
        let producer: FutureProducer = cluster.config(&[]).create().unwrap();
        let partition = |key| {
            wait(producer.send(FutureRecord::<str, ()>::to("t").key(key), LONG)).unwrap().partition
        };
        assert_eq!(partition("hejsan"), 0);

        cluster.grow(17);
        let metadata = producer.client().fetch_metadata(topic, LONG).unwrap();
        assert_eq!(metadata.topics()[0].partitions().len(), 17);
        assert_eq!(["hejsan", "23456"].map(partition), [14, 7]);
    }
}

#[test]
fn rdkafka_71_member_gets_the_topics_and_partitions_that_it_has_looked_up() {
    let cluster = TestCluster::new(1, 1);
    let consumer = cluster.consumer(0, &[]);
    consumer.subscribe(&["^[tu]$"]).unwrap();
    let wait_for_partitions = |expected: &[(&str, i32)]| {
        assert_eventually(|| {
            assert!(consumer.poll(SHORT).is_none());
            let assignment = consumer.assignment().unwrap();
            let elements = assignment.elements();
            let assigned = elements.iter().map(|element| (element.topic(), element.partition()));
            BTreeSet::from_iter(assigned) == BTreeSet::from_iter(expected.iter().copied())
        });
    };
    wait_for_partitions(&[("t", 0)]);

    cluster.0.create_topic("u", 1, 1).unwrap();
    consumer.fetch_metadata(None, LONG).unwrap();
    wait_for_partitions(&[("t", 0), ("u", 0)]);

    cluster.grow(2);
    consumer.fetch_metadata(Some("t"), LONG).unwrap();
    wait_for_partitions(&[("t", 0), ("t", 1), ("u", 0)]);

    cluster.delete_topic();
    consumer.fetch_metadata(None, LONG).unwrap();
    wait_for_partitions(&[("u", 0)]);
}
