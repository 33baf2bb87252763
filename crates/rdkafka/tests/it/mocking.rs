//! The states that `MockCluster` can give to partitions and brokers.

use milena::Admin;
use milena::blocking::wait;
use milena_core::admin::{Target, Versioned, metadata_request};
use milena_protocol::messages::FindCoordinatorRequest;
use rdkafka::mocking::MockCoordinator;
use rdkafka::producer::Producer;

use crate::support::*;

#[test]
fn rdkafka_12_record_waits_until_there_is_a_leader() {
    let cluster = TestCluster::new(1, 1);
    let producer = cluster.producer(&[]);
    for written in 1..=2 {
        cluster.0.partition_leader("t", 0, None).unwrap();
        assert_eq!(
            producer.client().fetch_metadata(Some("t"), LONG).unwrap().topics()[0].partitions()[0]
                .leader(),
            -1
        );
        producer.send(record("v")).unwrap();
        assert!(producer.flush(SHORT * 20).is_err());
        cluster.0.partition_leader("t", 0, Some(1)).unwrap();
        producer.flush(LONG).unwrap();
        assert_eq!(producer.client().fetch_watermarks("t", 0, LONG), Ok((0, written)));
    }
}

#[test]
fn rdkafka_12_consumer_reads_up_to_the_end_of_the_follower() {
    let cluster = TestCluster::new(2, 1);
    cluster.0.partition_leader("t", 0, Some(1)).unwrap();
    cluster.0.partition_follower("t", 0, 2).unwrap();
    cluster.0.follower_watermarks("t", 0, None, Some(1)).unwrap();
    cluster.fill(1, 2, 9000);
    let consumer = cluster.consumer(1, &[("enable.auto.commit", "false")]);
    assert_eq!(next_offset(&consumer), 0);
    assert!(consumer.poll(SHORT * 20).is_none());
    cluster.0.follower_watermarks("t", 0, None, None).unwrap();
    assert_eq!(next_offset(&consumer), 1);
}

#[test]
fn rdkafka_12_clients_see_racks_and_coordinators() {
    let cluster = TestCluster::new(2, 1);
    cluster.0.broker_rack(2, "east").unwrap();
    let admin = Admin::new(cluster.0.bootstrap_servers()).unwrap();
    for broker in [1, 2] {
        for (key_type, coordinator) in [
            (0, MockCoordinator::Group("id".into())),
            (1, MockCoordinator::Transaction("id".into())),
        ] {
            cluster.0.coordinator(coordinator, broker).unwrap();
            assert_eventually(|| {
                let request = Versioned::new(FindCoordinatorRequest {
                    key: "id".into(),
                    key_type,
                    ..Default::default()
                });
                wait(admin.send_request(Target::Any, request.at_most(3))).unwrap().node_id == broker
            });
        }
    }
    let metadata = wait(admin.send_request(Target::Any, metadata_request(None))).unwrap();
    assert!(
        metadata
            .brokers
            .iter()
            .any(|broker| (broker.node_id, broker.rack.as_deref()) == (2, Some("east")))
    );
}
