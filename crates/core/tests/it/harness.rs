//! Checks that the simulated brokers respond like real ones.

use milena_protocol::messages::{MetadataRequest, MetadataRequestTopic};
use milena_protocol::{ErrorCode, Uuid};

use crate::support::FakeCluster;

#[test]
fn fake_cluster_returns_the_requested_topics() {
    let mut cluster = FakeCluster::new(3);
    let first = cluster.create("orders", &[1, 2]).id;
    cluster.move_leader("orders", 1, 3);
    let named =
        |name: &str| MetadataRequestTopic { name: Some(name.to_owned()), ..Default::default() };
    let request = MetadataRequest {
        topics: Some(vec![named("orders"), named("none")]),
        ..Default::default()
    };
    let response = cluster.metadata(&request);
    let partition = &response.topics[0].partitions[1];
    assert_eq!((partition.leader_id, partition.leader_epoch), (3, 1));
    assert_eq!(response.topics[1].error_code, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    assert_ne!(first, Uuid::ZERO);
    assert_ne!(cluster.create("orders", &[1]).id, first);
    let all = MetadataRequest { topics: None, ..Default::default() };
    assert_eq!(cluster.metadata(&all).topics.len(), 1);
}
