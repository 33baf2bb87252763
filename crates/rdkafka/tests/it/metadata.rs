//! Topics that are missing, or that change while a client uses them.

use std::collections::BTreeSet;

use milena::blocking::wait;
use rdkafka::consumer::Consumer;
use rdkafka::producer::{FutureProducer, FutureRecord, Producer};

use crate::support::*;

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
