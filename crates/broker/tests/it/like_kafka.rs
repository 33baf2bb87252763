//! Answers that must be Kafka's, in situations that need faults, time or a disk.

use std::time::Duration;

use milena_broker::EmbeddedCluster;
use milena_protocol::messages::{MetadataRequest, MetadataResponse};
use milena_protocol::{ApiKey, ErrorCode};

use crate::support::{Client, SOON};

async fn connect(cluster: &EmbeddedCluster, id: usize) -> Client {
    Client::connect(cluster.bootstrap().split(',').nth(id - 1).unwrap().parse().unwrap()).await
}

async fn two_brokers() -> EmbeddedCluster {
    EmbeddedCluster::builder().brokers(2).session_timeout(SOON).start().await.unwrap()
}

#[tokio::test]
async fn like_kafka_01_restarted_broker_answers_only_when_it_has_the_metadata() {
    let cluster = two_brokers().await;
    cluster.create_topic("t", 1, 2).await.unwrap();
    cluster.kill(2).unwrap();
    cluster.pause(1).unwrap();
    cluster.restart(2).await.unwrap();
    let mut client = connect(&cluster, 2).await;
    client.send(12, &MetadataRequest { topics: None, ..Default::default() }).await;
    let early = tokio::time::timeout(Duration::from_millis(100), client.receive_frame()).await;
    assert!(early.is_err(), "the broker has answered while the controller was paused");

    cluster.resume(1).unwrap();
    let (_, response) = client.receive::<MetadataResponse>(ApiKey::Metadata, 12).await;
    assert_eq!((response.brokers.len(), response.topics[0].error_code), (2, ErrorCode::NONE));
}
