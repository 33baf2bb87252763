//! Brokers with a shared registry, and the controller's requests over real sockets.

use std::collections::BTreeMap;
use std::sync::Arc;

use milena_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use milena_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use milena_protocol::messages::leader_and_isr_request::{
    LeaderAndIsrPartitionState, LeaderAndIsrTopicState,
};
use milena_protocol::messages::stop_replica_request::{
    StopReplicaPartitionState, StopReplicaTopicState,
};
use milena_protocol::messages::update_metadata_request::UpdateMetadataTopicState;
use milena_protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionRequest, ControlledShutdownRequest,
    ElectLeadersRequest, FetchRequest, IncrementalAlterConfigsRequest, LeaderAndIsrRequest,
    ListPartitionReassignmentsRequest, MetadataRequest, MetadataRequestTopic, StopReplicaRequest,
    UpdateMetadataRequest,
};
use milena_protocol::{ErrorCode, Uuid};
use milena_storage::FsyncPolicy;
use milena_storage::fs::{DiskFaults, MemoryFileSystem};

use crate::cluster_state::{ClusterState, PartitionRegistration, TopicState};
use crate::control_plane::controller::TopicSelector;
use crate::metadata_cache::NO_LEADER;
use crate::network::InterBrokerConnection;
use crate::node::BrokerContext;
use crate::tests::test_cluster::{INTERNAL, TestCluster, WAIT_TIMEOUT, connect};
use crate::{Broker, BrokerConfig};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn controller_17_created_topic_is_known_to_all_brokers_at_once() {
    let cluster = TestCluster::start([1, 2, 3]).await;
    for (name, replicas) in [("a", [1, 2, 3]), ("b", [2, 3, 1]), ("c", [3, 1, 2])] {
        cluster.create(name, &replicas).await;
        // Check without waiting.
        let expected = Some((replicas[0], 0));
        assert!(
            cluster.leaders(name).values().all(|seen| *seen == expected),
            "{:?}",
            cluster.leaders(name)
        );
        assert!(cluster.serves(replicas[0], name));
    }
    let controller = &cluster.controller().unwrap().context().controller;
    let selector = TopicSelector::Name("a".to_owned());
    controller.delete_topics(vec![selector], WAIT_TIMEOUT).await.remove(0).unwrap();
    for broker in cluster.brokers.values() {
        assert!(broker.context().metadata_cache.load().topic("a").is_none());
        assert!(broker.context().replica_manager.partition("a", 0).is_err());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn controller_18_killed_broker_returns_as_a_follower() {
    let mut cluster = TestCluster::start([1, 2, 3]).await;
    cluster.create("t", &[2, 3, 1]).await;
    drop(cluster.brokers.remove(&2));
    cluster.wait("a new leader", |cluster| cluster.all_see("t", 3) && cluster.serves(3, "t")).await;
    cluster.start_broker(2).await;
    cluster
        .wait("the return of broker 2", |cluster| {
            cluster.all_brokers_known() && cluster.all_see("t", 3)
        })
        .await;
    assert!(!cluster.serves(2, "t"));
    // After it has caught up, the leader adds it to the ISR.
    cluster
        .wait("a full ISR", |cluster| {
            let state = cluster.registry.cluster_state();
            state.partition("t", 0).is_some_and(|partition| partition.isr.len() == 3)
        })
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn controller_16_dead_controller_is_replaced_in_a_new_epoch() {
    let mut cluster = TestCluster::start([1, 2, 3]).await;
    cluster.create("t", &[2, 3, 1]).await;
    let first = cluster.controller().unwrap().node_id();
    let epoch = cluster.registry.cluster_state().controller_epoch;
    drop(cluster.brokers.remove(&first));
    cluster.wait("another controller", |cluster| cluster.controller().is_some()).await;
    assert!(cluster.registry.cluster_state().controller_epoch > epoch);
    cluster
        .wait("its epoch on all brokers", |cluster| {
            let heard =
                |broker: &Broker| broker.context().metadata_cache.load().controller_epoch() > epoch;
            cluster.brokers.values().all(heard)
        })
        .await;
    cluster.create("u", &[2, 3]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn controller_resigns_while_its_disk_fails() {
    let disk = DiskFaults::default();
    let on = disk.wrap(MemoryFileSystem::shared());
    let mut cluster = TestCluster::start_with(on, [1, 2, 3], FsyncPolicy::default()).await;
    cluster.create("t", &[1, 2, 3]).await;
    let controller = cluster.controller().unwrap().node_id();
    let leader = cluster.state("t").leader;
    disk.set_failing_syncs(true);
    let dies = if leader == controller { 2 } else { leader };
    drop(cluster.brokers.remove(&dies));
    cluster.wait("no controller", |cluster| cluster.controller().is_none()).await;
    assert_eq!(cluster.state("t").isr.len(), 3, "a decision that is not on disk has no effect");
    disk.set_failing_syncs(false);
    cluster.wait("a controller", |cluster| cluster.controller().is_some()).await;
    cluster.wait("its decision", |cluster| !cluster.state("t").isr.contains(&dies)).await;
    let leader = cluster.state("t").leader;
    cluster
        .wait("the new leader", |cluster| {
            cluster.all_see("t", leader) && cluster.serves(leader, "t")
        })
        .await;
}

/// Keeps broker 1 busy while two other brokers die one after the other, so that much more time than
/// a session timeout passes.
async fn busy_broker_keeps_its_session(keep_busy: fn(&BrokerContext, &mut dyn FnMut())) {
    let mut cluster = TestCluster::start([1, 2, 3, 4]).await;
    let context = cluster.brokers[&1].context().clone();
    let epoch = context.control_requests.broker_epoch();
    let (begun, has_begun) = tokio::sync::oneshot::channel();
    let (end, may_end) = std::sync::mpsc::channel();
    let busy = tokio::task::spawn_blocking(move || {
        let mut begun = Some(begun);
        keep_busy(&context, &mut || {
            begun.take().unwrap().send(()).unwrap();
            let _ended = may_end.recv();
        });
    });
    has_begun.await.unwrap();
    for id in [3, 4] {
        drop(cluster.brokers.remove(&id));
        let is_gone =
            |cluster: &TestCluster| !cluster.registry.watch().borrow().brokers.contains_key(&id);
        cluster.wait("the end of the dead broker's session", is_gone).await;
    }
    assert_eq!(cluster.registry.watch().borrow().brokers[&1].epoch, epoch);
    end.send(()).unwrap();
    busy.await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_control_request_keeps_the_session() {
    busy_broker_keeps_its_session(|context, work| {
        let _busy = context.control_requests.busy();
        work();
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_controller_decision_keeps_the_session() {
    busy_broker_keeps_its_session(|context, work| {
        let _busy = context.controller.busy();
        work();
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn controller_15_quick_restart_is_noticed_by_the_broker_epoch() {
    let mut cluster = TestCluster::start([1, 2, 3]).await;
    cluster.create("t", &[3, 2]).await;
    let epoch = cluster.brokers[&3].context().control_requests.broker_epoch();
    drop(cluster.brokers.remove(&3));
    cluster.start_broker(3).await;
    assert!(cluster.brokers[&3].context().control_requests.broker_epoch() > epoch);
    cluster.wait("a leader that has not restarted", |cluster| cluster.all_see("t", 2)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn elections_22_stopping_broker_first_moves_its_leaderships() {
    let mut cluster = TestCluster::start([1, 2, 3]).await;
    cluster.create("t", &[3, 1, 2]).await;
    cluster.create("alone", &[3]).await;
    cluster.brokers.remove(&3).unwrap().shutdown().await.unwrap();
    // The leaderships moved before the broker stopped, so no session timeout was necessary.
    let state = cluster.registry.cluster_state();
    assert_eq!(state.partition("t", 0).unwrap().leader, 1);
    // The controller responds after its decision. The new leader receives its role a little later.
    cluster.wait("the new leader to serve the partition", |cluster| cluster.serves(1, "t")).await;
    cluster.wait("no leader", |cluster| cluster.all_see("alone", NO_LEADER)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fencing_08_and_09_apply_over_the_wire() {
    let cluster = TestCluster::start([1, 2]).await;
    let id = cluster.create("t", &[1, 2]).await;
    let broker_epoch = cluster.brokers[&1].context().control_requests.broker_epoch();
    let controller_epoch = cluster.registry.cluster_state().controller_epoch;
    let before = cluster.brokers[&1].context().metadata_cache.snapshot();
    let mut connection = cluster.connect(1, INTERNAL).await;
    let cases = [
        (controller_epoch - 1, broker_epoch, -1, ErrorCode::STALE_CONTROLLER_EPOCH),
        (controller_epoch, broker_epoch - 1, -1, ErrorCode::STALE_BROKER_EPOCH),
        // A repetition of the controller's first request.
        (controller_epoch, broker_epoch, 0, ErrorCode::INVALID_UPDATE_VERSION),
    ];
    for (controller_epoch, broker_epoch, control_sequence, code) in cases {
        let topic_states = vec![UpdateMetadataTopicState {
            topic_name: "u".to_owned(),
            topic_id: Uuid([8; 16]),
            partition_states: vec![Default::default()],
        }];
        let update = UpdateMetadataRequest {
            controller_epoch,
            broker_epoch,
            control_sequence,
            topic_states,
            ..Default::default()
        };
        assert_eq!(connection.call(8, &update).await.unwrap().error_code, code);
        let topic_states = vec![LeaderAndIsrTopicState {
            topic_name: "t".to_owned(),
            topic_id: id,
            partition_states: vec![Default::default()],
        }];
        let roles = LeaderAndIsrRequest {
            controller_epoch,
            broker_epoch,
            control_sequence,
            topic_states,
            ..Default::default()
        };
        assert_eq!(connection.call(7, &roles).await.unwrap().error_code, code);
        let stop =
            StopReplicaRequest { control_sequence, ..stop(controller_epoch, broker_epoch, -2) };
        assert_eq!(connection.call(4, &stop).await.unwrap().error_code, code);
    }
    assert!(
        Arc::ptr_eq(&before, &cluster.brokers[&1].context().metadata_cache.snapshot()),
        "nothing has changed"
    );
    assert!(cluster.serves(1, "t"));
}

fn stop(controller_epoch: i32, broker_epoch: i64, leader_epoch: i32) -> StopReplicaRequest {
    let partition =
        StopReplicaPartitionState { partition_index: 0, leader_epoch, delete_partition: true };
    let topic =
        StopReplicaTopicState { topic_name: "t".to_owned(), partition_states: vec![partition] };
    StopReplicaRequest {
        controller_epoch,
        broker_epoch,
        topic_states: vec![topic],
        ..Default::default()
    }
}

/// A broker for which the test acts as the controller.
struct TestController {
    cluster: TestCluster,
    connection: InterBrokerConnection,
    controller_epoch: i32,
    broker_epoch: i64,
}

impl TestController {
    const TOPIC: Uuid = Uuid([b't'; 16]);

    async fn start() -> Self {
        let cluster = TestCluster::start([1, 2]).await;
        // Add the topic only to the stored cluster state. The real controller does not know it.
        let mut state = ClusterState::clone(&cluster.registry.cluster_state());
        let id = Self::TOPIC;
        let partitions = vec![PartitionRegistration::new(vec![1], |_| true)];
        state
            .topics
            .insert("t".to_owned(), TopicState { id, configs: BTreeMap::new(), partitions }.into());
        let controller_epoch = state.controller_epoch;
        cluster.registry.write(Arc::new(state)).unwrap();
        let broker_epoch = cluster.brokers[&1].context().control_requests.broker_epoch();
        let connection = cluster.connect(1, INTERNAL).await;
        Self { cluster, connection, controller_epoch, broker_epoch }
    }

    /// Makes broker 1 leader of partition 0 in this epoch.
    async fn lead(&mut self, leader_epoch: i32, replicas: &[i32]) -> ErrorCode {
        self.lead_in(Self::TOPIC, leader_epoch, replicas).await
    }

    async fn lead_in(&mut self, topic_id: Uuid, leader_epoch: i32, replicas: &[i32]) -> ErrorCode {
        let partition = LeaderAndIsrPartitionState {
            leader: 1,
            leader_epoch,
            isr: replicas.to_vec(),
            replicas: replicas.to_vec(),
            ..Default::default()
        };
        let topic_states = vec![LeaderAndIsrTopicState {
            topic_name: "t".to_owned(),
            topic_id,
            partition_states: vec![partition],
        }];
        let controller_epoch = self.controller_epoch;
        let broker_epoch = self.broker_epoch;
        let request = LeaderAndIsrRequest {
            controller_epoch,
            broker_epoch,
            topic_states,
            ..Default::default()
        };
        let response = self.connection.call(7, &request).await.unwrap();
        assert_eq!(response.error_code, ErrorCode::NONE);
        response.topics[0].partition_errors[0].error_code
    }

    async fn stop(&mut self, leader_epoch: i32) -> ErrorCode {
        let request = stop(self.controller_epoch, self.broker_epoch, leader_epoch);
        self.connection.call(4, &request).await.unwrap().partition_errors[0].error_code
    }

    fn leader_epoch(&self) -> Option<i32> {
        let partition =
            self.cluster.brokers[&1].context().replica_manager.partition("t", 0).ok()?;
        Some(partition.leader_epoch())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fencing_10_leader_and_isr_needs_a_higher_leader_epoch() {
    let mut broker = TestController::start().await;
    assert_eq!(broker.lead(4, &[1]).await, ErrorCode::NONE);
    for epoch in [4, 3] {
        assert_eq!(broker.lead(epoch, &[1]).await, ErrorCode::STALE_CONTROLLER_EPOCH);
        assert_eq!(broker.leader_epoch(), Some(4));
    }
    assert_eq!(broker.lead(5, &[1]).await, ErrorCode::NONE);
    assert_eq!(broker.leader_epoch(), Some(5));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fencing_11_role_for_an_unassigned_replica_is_rejected() {
    let mut broker = TestController::start().await;
    assert_eq!(broker.lead(4, &[2]).await, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    assert_eq!(broker.leader_epoch(), None);
}

/// The controller sent the role before the topic was deleted, and it arrives after the broker has
/// deleted its log.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fencing_11_role_of_a_deleted_topic_creates_no_log() {
    let mut broker = TestController::start().await;
    let deleted = Uuid([b'd'; 16]);
    assert_eq!(broker.lead_in(deleted, 4, &[1]).await, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    assert_eq!(broker.leader_epoch(), None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fencing_12_stop_replica_checks_the_leader_epoch() {
    let mut broker = TestController::start().await;
    for (epoch, code) in [
        (3, ErrorCode::FENCED_LEADER_EPOCH),
        (4, ErrorCode::NONE),
        (5, ErrorCode::NONE),
        (-1, ErrorCode::NONE),
        (-2, ErrorCode::NONE),
    ] {
        broker.lead(4, &[1]).await;
        assert_eq!(broker.leader_epoch(), Some(4));
        assert_eq!(broker.stop(epoch).await, code, "{epoch}");
        assert_eq!(broker.leader_epoch().is_some(), !code.is_ok(), "{epoch}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_listener_rejects_inter_broker_requests() {
    let cluster = TestCluster::start([1]).await;
    let mut connection = cluster.connect(1, "PLAINTEXT").await;
    let code = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
    let update =
        UpdateMetadataRequest { controller_epoch: 99, broker_epoch: -1, ..Default::default() };
    assert_eq!(connection.call(8, &update).await.unwrap().error_code, code);
    let roles =
        LeaderAndIsrRequest { controller_epoch: 99, broker_epoch: -1, ..Default::default() };
    assert_eq!(connection.call(7, &roles).await.unwrap().error_code, code);
    assert_eq!(connection.call(4, &stop(99, -1, -2)).await.unwrap().error_code, code);
    let shutdown = ControlledShutdownRequest { broker_id: 1, broker_epoch: -1 };
    assert_eq!(connection.call(3, &shutdown).await.unwrap().error_code, code);
    let alter = AlterPartitionRequest { broker_id: 1, broker_epoch: -1, ..Default::default() };
    assert_eq!(connection.call(3, &alter).await.unwrap().error_code, code);
    let as_a_follower = FetchRequest { replica_id: 1, ..Default::default() };
    assert_eq!(connection.call(12, &as_a_follower).await.unwrap().error_code, code);
    assert!(cluster.brokers[&1].context().metadata_cache.load().controller_epoch() < 99);

    // A single broker has no inter-broker listener, so it rejects all of them.
    let config =
        BrokerConfig { file_system: MemoryFileSystem::shared(), ..BrokerConfig::new("alone") };
    let alone = Broker::start(config).await.unwrap();
    let mut connection = connect(alone.address()).await.unwrap();
    assert_eq!(connection.call(8, &update).await.unwrap().error_code, code);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reassignment_and_preferred_election_over_the_wire() {
    let cluster = TestCluster::start([1, 2, 3]).await;
    cluster.create("t", &[1, 2]).await;
    let controller = cluster.controller().unwrap().node_id();
    let mut connection = cluster.connect(controller, "PLAINTEXT").await;
    let partition = ReassignablePartition { partition_index: 0, replicas: Some(vec![3, 1]) };
    let topic = ReassignableTopic { name: "t".to_owned(), partitions: vec![partition] };
    let request = AlterPartitionReassignmentsRequest { topics: vec![topic], ..Default::default() };
    let response = connection.call(1, &request).await.unwrap();
    assert_eq!(response.responses[0].partitions[0].error_code, ErrorCode::NONE);
    let state = |cluster: &TestCluster| cluster.state("t");
    cluster
        .wait("the end of the move", |cluster| {
            let partition = state(cluster);
            partition.replicas == [3, 1] && partition.isr.len() == 2 && !partition.is_reassigning()
        })
        .await;
    cluster
        .wait("the end of the old replica", |cluster| {
            cluster.brokers[&2].context().replica_manager.partition("t", 0).is_err()
        })
        .await;
    let list = ListPartitionReassignmentsRequest { topics: None, ..Default::default() };
    assert!(connection.call(0, &list).await.unwrap().topics.is_empty());

    assert_eq!(state(&cluster).leader, 1, "a reassignment does not change a leader that stays");
    let elect = ElectLeadersRequest { topic_partitions: None, ..Default::default() };
    let elected = connection.call(2, &elect).await.unwrap();
    assert_eq!(elected.replica_election_results[0].partition_result[0].error_code, ErrorCode::NONE);
    cluster
        .wait("the preferred leader", |cluster| cluster.all_see("t", 3) && cluster.serves(3, "t"))
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn topic_settings_change_through_any_broker() {
    let cluster = TestCluster::start([1, 2, 3]).await;
    cluster.create("t", &[1, 2]).await;
    cluster.create("u", &[1, 2]).await;
    let controller = cluster.controller().unwrap().node_id();
    let other = [1, 2, 3].into_iter().find(|id| *id != controller).unwrap();
    let mut connection = cluster.connect(other, "PLAINTEXT").await;
    let set = |name: &str, value: &str| AlterableConfig {
        name: name.to_owned(),
        value: Some(value.to_owned()),
        ..Default::default()
    };
    let resource = |resource_type, name: &str, configs| AlterConfigsResource {
        resource_type,
        resource_name: name.to_owned(),
        configs,
    };
    let resources = vec![
        resource(4, "1", vec![set("num.partitions", "8")]),
        resource(2, "t", vec![set("min.insync.replicas", "2")]),
        resource(2, "u", vec![set("no.such", "1")]),
    ];
    let request = IncrementalAlterConfigsRequest { resources, ..Default::default() };
    let response = connection.call(1, &request).await.unwrap();
    let codes: Vec<_> = response.responses.iter().map(|response| response.error_code).collect();
    assert_eq!(codes, [ErrorCode::INVALID_REQUEST, ErrorCode::NONE, ErrorCode::INVALID_CONFIG]);
    let delete = AlterableConfig {
        name: "leader.replication.throttled.rate".to_owned(),
        config_operation: 1,
        ..Default::default()
    };
    let resources = vec![resource(4, "", vec![delete])];
    let response = connection
        .call(1, &IncrementalAlterConfigsRequest { resources, ..Default::default() })
        .await;
    assert_eq!(
        response.unwrap().responses[0].error_code,
        ErrorCode::NONE,
        "deleting an unset setting succeeds"
    );
    for broker in cluster.brokers.values() {
        assert_eq!(broker.context().configs.load().topic_settings("t")["min.insync.replicas"], "2");
    }
    for id in [1, 2] {
        let partition = cluster.brokers[&id].context().replica_manager.partition("t", 0).unwrap();
        assert_eq!(partition.log().log().lock().config().min_insync_replicas, 2);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metadata_request_to_any_broker_creates_a_topic() {
    let cluster = TestCluster::start([1, 2, 3]).await;
    let controller = cluster.controller().unwrap().node_id();
    for other in [1, 2, 3].into_iter().filter(|id| *id != controller) {
        let mut connection = cluster.connect(other, "PLAINTEXT").await;
        let topic = MetadataRequestTopic { name: Some(format!("t{other}")), ..Default::default() };
        let request = MetadataRequest {
            topics: Some(vec![topic]),
            allow_auto_topic_creation: true,
            ..Default::default()
        };
        connection.call(12, &request).await.unwrap();
        let response = connection.call(12, &request).await.unwrap();
        assert_eq!(response.topics[0].error_code, ErrorCode::NONE);
        assert_eq!(response.topics[0].partitions[0].replica_nodes.len(), 3);
        let port = cluster.brokers[&1].listener_address("PLAINTEXT").unwrap().port();
        assert!(
            response.brokers.iter().any(|broker| broker.port == i32::from(port)),
            "the endpoints are those of the client's listener"
        );
    }
}
