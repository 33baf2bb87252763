//! Admin requests and first clients while brokers are down. The expected responses are those of
//! Kafka 4.4.

use milena_broker::EmbeddedCluster;
use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    AlterPartitionReassignmentsRequest, CreatableReplicaAssignment, CreatableTopic,
    CreatePartitionsAssignment, CreatePartitionsRequest, CreatePartitionsTopic,
    CreateTopicsRequest, FindCoordinatorRequest, ListConfigResourcesRequest, ReassignablePartition,
    ReassignableTopic, UnregisterBrokerRequest,
};

use crate::support::{Client, SOON, eventually};

const TIMEOUT_MS: i32 = 60_000;

/// Three brokers, and a connection to one that stays alive.
struct Cluster {
    brokers: EmbeddedCluster,
    client: Client,
}

impl Cluster {
    async fn start() -> Self {
        let builder = EmbeddedCluster::builder()
            .memory()
            .session_timeout(SOON)
            .set("offsets.topic.num.partitions", "1")
            .set("transaction.state.log.num.partitions", "1")
            .set("share.coordinator.state.topic.num.partitions", "1");
        let brokers = builder.start().await.unwrap();
        let client = connect(&brokers, 1).await;
        Self { brokers, client }
    }

    async fn without(down: &[i32]) -> Self {
        let mut cluster = Self::start().await;
        for id in down {
            cluster.stop(*id).await;
        }
        cluster
    }

    /// Stops a broker, and waits until the metadata no longer has it.
    async fn stop(&mut self, id: i32) {
        self.brokers.stop(id).await.unwrap();
        eventually(async || {
            let listed = self.client.metadata(&[]).await.brokers;
            if listed.iter().any(|broker| broker.node_id == id) {
                Err(format!("{listed:?}"))
            } else {
                Ok(())
            }
        })
        .await;
    }

    async fn create(&mut self, topic: CreatableTopic) -> ErrorCode {
        let request = CreateTopicsRequest {
            topics: vec![topic],
            timeout_ms: TIMEOUT_MS,
            ..Default::default()
        };
        self.client.call(7, &request).await.topics[0].error_code
    }

    /// Adds a second partition.
    async fn grow(&mut self, topic: &str, replicas: Option<Vec<i32>>) -> ErrorCode {
        let assignments =
            replicas.map(|broker_ids| vec![CreatePartitionsAssignment { broker_ids }]);
        let topics = vec![CreatePartitionsTopic { name: topic.to_owned(), count: 2, assignments }];
        let request =
            CreatePartitionsRequest { topics, timeout_ms: TIMEOUT_MS, ..Default::default() };
        self.client.call(3, &request).await.results[0].error_code
    }

    async fn reassign(&mut self, topic: &str, replicas: &[i32]) -> ErrorCode {
        let partition =
            ReassignablePartition { partition_index: 0, replicas: Some(replicas.to_vec()) };
        let topics =
            vec![ReassignableTopic { name: topic.to_owned(), partitions: vec![partition] }];
        let request = AlterPartitionReassignmentsRequest {
            topics,
            timeout_ms: TIMEOUT_MS,
            ..Default::default()
        };
        self.client.call(0, &request).await.responses[0].partitions[0].error_code
    }

    /// The replicas of each partition.
    async fn replicas(&mut self, topic: &str) -> Vec<Vec<i32>> {
        let topic = self.client.metadata(&[topic]).await.topics.remove(0);
        topic.partitions.into_iter().map(|partition| partition.replica_nodes).collect()
    }

    async fn wait_for_replicas(&mut self, topic: &str, expected: &[i32]) {
        eventually(async || {
            let replicas = self.replicas(topic).await;
            if replicas == [expected] { Ok(()) } else { Err(format!("{replicas:?}")) }
        })
        .await;
    }
}

async fn connect(cluster: &EmbeddedCluster, id: usize) -> Client {
    Client::connect(cluster.bootstrap().split(',').nth(id - 1).unwrap().parse().unwrap()).await
}

fn by_count(name: &str, num_partitions: i32, replication_factor: i16) -> CreatableTopic {
    CreatableTopic {
        name: name.to_owned(),
        num_partitions,
        replication_factor,
        ..Default::default()
    }
}

fn assigned(name: &str, replicas: &[i32]) -> CreatableTopic {
    let assignments =
        vec![CreatableReplicaAssignment { partition_index: 0, broker_ids: replicas.to_vec() }];
    CreatableTopic { assignments, ..by_count(name, -1, -1) }
}

#[tokio::test]
async fn like_kafka_13_broker_that_is_down_gets_replicas_only_if_the_others_are_too_few() {
    let mut cluster = Cluster::without(&[3]).await;

    assert_eq!(cluster.create(by_count("three", 2, 3)).await, ErrorCode::NONE);
    assert_eq!(cluster.replicas("three").await, [[1, 2, 3], [2, 1, 3]]);
    assert_eq!(cluster.brokers.isr("three", 0), [1, 2]);

    assert_eq!(cluster.create(by_count("two", 2, 2)).await, ErrorCode::NONE);
    assert_eq!(cluster.replicas("two").await, [[2, 1], [1, 2]]);

    assert_eq!(cluster.create(by_count("four", 1, 4)).await, ErrorCode::INVALID_REPLICATION_FACTOR);

    cluster.brokers.restart(3).await.unwrap();
    cluster.brokers.wait("a full ISR", |brokers| brokers.isr("three", 0).len() == 3).await.unwrap();
}

#[tokio::test]
async fn like_kafka_13_replicas_are_spread_over_several_brokers_that_are_down() {
    let mut cluster = Cluster::without(&[2, 3]).await;

    assert_eq!(cluster.create(by_count("t", 2, 2)).await, ErrorCode::NONE);
    assert_eq!(cluster.replicas("t").await, [[1, 2], [1, 3]]);
}

#[tokio::test]
async fn like_kafka_13_topic_is_created_automatically_while_a_broker_is_down() {
    let mut cluster = Cluster::without(&[3]).await;

    let first = cluster.client.metadata(&["t"]).await;
    assert_eq!(first.topics[0].error_code, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    assert_eq!(cluster.replicas("t").await[0], [1, 2, 3]);
}

#[tokio::test]
async fn like_kafka_13_partitions_are_added_while_a_broker_is_down() {
    let mut cluster = Cluster::start().await;
    for (topic, replicas) in
        [("placed", &[1, 2, 3][..]), ("assigned", &[1, 2, 3]), ("single", &[1])]
    {
        assert_eq!(cluster.create(assigned(topic, replicas)).await, ErrorCode::NONE);
    }
    cluster.stop(3).await;

    assert_eq!(cluster.grow("placed", None).await, ErrorCode::NONE);
    assert_eq!(cluster.replicas("placed").await[1], [2, 1, 3]);

    assert_eq!(cluster.grow("assigned", Some(vec![3, 1, 2])).await, ErrorCode::NONE);
    assert_eq!(cluster.brokers.leader("assigned", 1), Some(1));

    assert_eq!(cluster.grow("single", Some(vec![3])).await, ErrorCode::INVALID_REPLICA_ASSIGNMENT);
}

#[tokio::test]
async fn like_kafka_13_assignment_needs_one_live_broker() {
    let mut cluster = Cluster::without(&[3]).await;

    assert_eq!(cluster.create(assigned("t", &[3, 1])).await, ErrorCode::NONE);
    assert_eq!((cluster.brokers.leader("t", 0), cluster.brokers.isr("t", 0)), (Some(1), vec![1]));

    for replicas in [&[3][..], &[1, 9]] {
        let error_code = cluster.create(assigned("u", replicas)).await;
        assert_eq!(error_code, ErrorCode::INVALID_REPLICA_ASSIGNMENT, "{replicas:?}");
    }
}

#[tokio::test]
async fn like_kafka_14_internal_topics_get_a_replica_on_a_broker_that_is_down() {
    let mut cluster = Cluster::without(&[3]).await;

    for (key_type, topic) in
        [(0, "__consumer_offsets"), (1, "__transaction_state"), (2, "__share_group_state")]
    {
        let coordinator_keys = vec!["key".to_owned()];
        let request = FindCoordinatorRequest { key_type, coordinator_keys, ..Default::default() };
        cluster.client.call(6, &request).await;

        let replicas = cluster.replicas(topic).await.remove(0);
        assert_eq!(replicas.len(), 3, "{topic}: {replicas:?}");
    }
}

#[tokio::test]
async fn like_kafka_15_reassignment_waits_for_a_new_replica_that_is_down() {
    let mut cluster = Cluster::without(&[3]).await;
    assert_eq!(cluster.create(assigned("t", &[1])).await, ErrorCode::NONE);

    assert_eq!(cluster.reassign("t", &[3]).await, ErrorCode::NONE);
    cluster.wait_for_replicas("t", &[3, 1]).await;

    cluster.brokers.restart(3).await.unwrap();
    cluster.wait_for_replicas("t", &[3]).await;
}

#[tokio::test]
async fn like_kafka_15_reassignment_does_not_wait_for_a_replica_that_stays() {
    let mut cluster = Cluster::start().await;
    assert_eq!(cluster.create(assigned("t", &[1, 3])).await, ErrorCode::NONE);
    cluster.stop(3).await;

    assert_eq!(cluster.reassign("t", &[2, 3]).await, ErrorCode::NONE);
    cluster.wait_for_replicas("t", &[2, 3]).await;
}

#[tokio::test]
async fn like_kafka_15_reassignment_to_fewer_replicas_waits_for_all_of_them() {
    let mut cluster = Cluster::start().await;
    assert_eq!(cluster.create(assigned("t", &[1, 2, 3])).await, ErrorCode::NONE);
    cluster.stop(3).await;

    assert_eq!(cluster.reassign("t", &[1, 3]).await, ErrorCode::NONE);
    assert_eq!(cluster.brokers.isr("t", 0), [1, 2], "broker 2 has the only other copy");

    cluster.brokers.restart(3).await.unwrap();
    cluster.wait_for_replicas("t", &[1, 3]).await;
}

#[tokio::test]
async fn like_kafka_13_broker_that_is_down_is_a_config_resource() {
    const BROKER: i8 = 4;
    let mut cluster = Cluster::without(&[3]).await;

    let response =
        cluster.client.call(1, &ListConfigResourcesRequest { resource_types: vec![BROKER] }).await;
    let names: Vec<_> =
        response.config_resources.iter().map(|resource| &resource.resource_name).collect();
    assert_eq!(names, ["1", "2", "3"]);
}

#[tokio::test]
async fn admin_32_unregistered_broker_gets_no_replicas() {
    let mut cluster = Cluster::without(&[3]).await;
    assert_eq!(cluster.create(by_count("before", 1, 3)).await, ErrorCode::NONE);

    // Broker 2 is not the controller, so it has to forward the request.
    let mut other = connect(&cluster.brokers, 2).await;
    assert_eq!(
        other.call(0, &UnregisterBrokerRequest { broker_id: 3 }).await.error_code,
        ErrorCode::NONE
    );

    assert_eq!(
        cluster.create(by_count("after", 1, 3)).await,
        ErrorCode::INVALID_REPLICATION_FACTOR
    );
}
