//! Tests that send group requests to a broker. They need a slow disk, or records that an earlier
//! version wrote.

use std::cell::Cell;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use milena_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use milena_protocol::messages::{
    CreatableReplicaAssignment, CreatableTopic, CreateTopicsRequest, DeleteTopicsRequest,
    FindCoordinatorRequest, OffsetCommitRequest, OffsetFetchRequest, OffsetFetchResponse,
};
use milena_protocol::records::{BatchBuilder, Seal};
use milena_protocol::{
    Decoder, Encoder, ErrorCode, Message, Request, decode_response_header, encode_request,
};
use milena_storage::fs::{MemoryFileSystem, SharedFileSystem};
use milena_storage::{AppendOrigin, LogReader};
use tokio::runtime::Handle;
use tokio::time::sleep;

use crate::BrokerConfig;
use crate::configs::DEFAULT_LISTENER;
use crate::faults::BrokerFaults;
use crate::kafka_apis::KafkaApis;
use crate::metadata_cache::{BrokerEndpoint, BrokerInfo, OFFSETS_TOPIC};
use crate::network::{BrokerConnector, ConnectionSession, Reply, RequestHandler};
use crate::node::{DataDir, RegistryOwner, create_context};
use crate::replica_manager::LeaderAppend;
use crate::simulation::{ReplicaView, Stream, World, enter};
use crate::tasks::{BoxFuture, TaskGate};
use crate::tests::test_cluster::{TestCluster, WAIT_TIMEOUT};

/// A simulated machine whose disk can be delayed.
#[derive(Debug, Default)]
struct Machine {
    /// Delay of the next blocking task.
    next_delay: Cell<Duration>,
    random: Cell<u64>,
}

impl World for Machine {
    fn connect(&self, _: i32, _: &str, _: u16) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
        Box::pin(async { Err(io::ErrorKind::ConnectionRefused.into()) })
    }

    fn wall_clock_ms(&self, _: i32) -> i64 {
        1_767_225_600_000
    }

    fn blocking_delay(&self, _: i32) -> Duration {
        self.next_delay.take()
    }

    fn random(&self, _: i32) -> u64 {
        self.random.set(self.random.get() + 1);
        self.random.get()
    }

    fn observe_replica(&self, _: i32, _: &ReplicaView, _: &LogReader) {}

    fn observe_unknown_sequence(
        &self,
        _: &ReplicaView,
        _: &milena_protocol::records::BatchHeader,
        _: bool,
    ) {
    }

    fn preempt(&self, _: i32) {}
}

/// A broker without sockets.
struct Requests(KafkaApis);

impl Requests {
    fn to_broker_on(file_system: &SharedFileSystem) -> Self {
        let config = BrokerConfig {
            file_system: file_system.clone(),
            offsets_topic_num_partitions: 1,
            ..BrokerConfig::new("broker")
        };
        let data_dir = DataDir::lock(&config.file_system, &config.data_dir).unwrap();
        let endpoint = BrokerEndpoint {
            listener: DEFAULT_LISTENER.to_owned(),
            host: "localhost".to_owned(),
            port: 1,
        };
        let info = BrokerInfo { id: config.node_id, rack: None, endpoints: vec![endpoint] };
        let gate = TaskGate::new(Handle::current());
        let faults = BrokerFaults::none(config.node_id);
        Self(KafkaApis::new(Arc::new(
            create_context(
                config,
                data_dir,
                info,
                &RegistryOwner::Alone,
                gate,
                faults.clone(),
                BrokerConnector::new(faults.host, &[]),
            )
            .unwrap(),
        )))
    }

    async fn call<R: Request>(&self, version: i16, request: &R) -> R::Response {
        let frame = encode_request(request, version, 0, Some("test")).unwrap().to_bytes();
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
        let session = Arc::new(ConnectionSession::anonymous(address, DEFAULT_LISTENER.into()));
        // The handler takes a frame without its length prefix, and returns one with the prefix.
        let response = match self.0.handle(session, frame.slice(4..)).await.unwrap() {
            Reply::Now(response) => response,
            Reply::Later(later) => later.await.unwrap(),
            Reply::InTurn(_) => panic!("only records are answered in turn"),
        };
        let mut decoder = Decoder::new(response.unwrap().to_bytes().slice(4..));
        decode_response_header(&mut decoder, R::API_KEY, version).unwrap();
        R::Response::decode(&mut decoder, version).unwrap()
    }
}

fn fetch_offset() -> OffsetFetchRequest {
    let topic = OffsetFetchRequestTopic { name: "t".to_owned(), partition_indexes: vec![0] };
    OffsetFetchRequest { group_id: "g".to_owned(), topics: Some(vec![topic]), ..Default::default() }
}

fn fetched(response: &OffsetFetchResponse) -> i64 {
    assert_eq!(response.error_code, ErrorCode::NONE);
    response.topics[0].partitions[0].committed_offset
}

fn create_topic(broker: i32) -> CreateTopicsRequest {
    let assignment = CreatableReplicaAssignment { partition_index: 0, broker_ids: vec![broker] };
    let topic = CreatableTopic {
        name: "t".to_owned(),
        num_partitions: -1,
        replication_factor: -1,
        assignments: vec![assignment],
        ..Default::default()
    };
    CreateTopicsRequest { topics: vec![topic], timeout_ms: 60_000, ..Default::default() }
}

/// A batch with `OffsetCommitKey` version 1 and `OffsetCommitValue` version 3, which have the
/// topic's name but not its id.
fn offset_without_topic_id(offset: i64) -> Bytes {
    let mut key = Encoder::new();
    key.i16(1);
    key.string("g", false, "group").unwrap();
    key.string("t", false, "topic").unwrap();
    key.i32(0);
    let mut value = Encoder::new();
    value.i16(3);
    value.i64(offset);
    value.i32(-1);
    value.string("", false, "metadata").unwrap();
    value.i64(1_767_225_600_000);
    let mut batch = BatchBuilder::new(Vec::new());
    batch.append(
        1_767_225_600_000,
        Some(&key.finish().concat()),
        Some(&value.finish().concat()),
        &[],
    );
    batch.seal(Seal::default()).into()
}

#[tokio::test(start_paused = true)]
async fn coordinator_42_groups_are_refused_while_they_load() {
    let machine = Rc::new(Machine::default());
    let _simulated = enter(machine.clone());
    let files = MemoryFileSystem::shared();
    let broker = Requests::to_broker_on(&files);
    assert_eq!(broker.call(7, &create_topic(1)).await.topics[0].error_code, ErrorCode::NONE);
    let find =
        FindCoordinatorRequest { coordinator_keys: vec!["g".to_owned()], ..Default::default() };
    assert_eq!(broker.call(6, &find).await.coordinators[0].error_code, ErrorCode::NONE);
    let partition = OffsetCommitRequestPartition { committed_offset: 7, ..Default::default() };
    let topic = OffsetCommitRequestTopic {
        name: "t".to_owned(),
        partitions: vec![partition],
        ..Default::default()
    };
    let commit = OffsetCommitRequest {
        group_id: "g".to_owned(),
        generation_id_or_member_epoch: -1,
        topics: vec![topic],
        ..Default::default()
    };
    assert_eq!(broker.call(8, &commit).await.topics[0].partitions[0].error_code, ErrorCode::NONE);
    drop(broker);
    // The broker's tasks end only when they are polled again.
    sleep(Duration::from_secs(1)).await;

    let broker = Requests::to_broker_on(&files);
    machine.next_delay.set(Duration::from_secs(1));
    let fetch = fetch_offset();
    for _ in 0..2 {
        assert_eq!(
            broker.call(7, &fetch).await.error_code,
            ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
        );
    }
    sleep(Duration::from_secs(2)).await;
    assert_eq!(fetched(&broker.call(7, &fetch).await), 7);
}

/// An older Kafka wrote the offset, without a topic id. Then the topic is deleted and recreated
/// while the group has no coordinator.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn coordinator_38_recreated_topic_ignores_offsets_without_id() {
    let mut cluster = TestCluster::start([1, 2]).await;
    let mut client = cluster.connect(1, DEFAULT_LISTENER).await;
    assert_eq!(
        client.call(7, &create_topic(1)).await.unwrap().topics[0].error_code,
        ErrorCode::NONE
    );
    cluster.create(OFFSETS_TOPIC, &[2]).await;
    {
        let replica_manager = &cluster.brokers[&2].context().replica_manager;
        let partition = replica_manager.partition(OFFSETS_TOPIC, 0).unwrap();
        let append = LeaderAppend {
            check: None,
            records: offset_without_topic_id(7),
            origin: AppendOrigin::Coordinator,
            led_since: None,
            acks_all: true,
            now_ms: 1_767_225_600_000,
            now: replica_manager.now(),
        };
        partition.append_and_wait(&append).unwrap();
    }

    drop(cluster.brokers.remove(&2));
    cluster.start_broker(2).await;
    assert_eq!(offset_at_coordinator(&cluster).await, 7);
    let has_written_again = |cluster: &TestCluster| {
        let partition = cluster.brokers[&2].context().replica_manager.partition(OFFSETS_TOPIC, 0);
        partition.is_ok_and(|partition| partition.high_watermark() == 2)
    };
    cluster.wait("an offset with the topic's id", has_written_again).await;

    drop(cluster.brokers.remove(&2));
    let delete = DeleteTopicsRequest {
        topic_names: vec!["t".to_owned()],
        timeout_ms: 60_000,
        ..Default::default()
    };
    assert_eq!(client.call(5, &delete).await.unwrap().responses[0].error_code, ErrorCode::NONE);
    assert_eq!(
        client.call(7, &create_topic(1)).await.unwrap().topics[0].error_code,
        ErrorCode::NONE
    );
    cluster.start_broker(2).await;
    assert_eq!(offset_at_coordinator(&cluster).await, -1);
}

/// Fetches the offset from broker 2, again and again until the broker has loaded its log.
async fn offset_at_coordinator(cluster: &TestCluster) -> i64 {
    let mut client = cluster.connect(2, DEFAULT_LISTENER).await;
    let asking = async {
        loop {
            let response = client.call(7, &fetch_offset()).await.unwrap();
            match response.error_code {
                ErrorCode::NOT_COORDINATOR | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS => {
                    tokio::task::yield_now().await;
                }
                _ => return fetched(&response),
            }
        }
    };
    tokio::time::timeout(WAIT_TIMEOUT, asking).await.expect("broker 2 never coordinated the group")
}
