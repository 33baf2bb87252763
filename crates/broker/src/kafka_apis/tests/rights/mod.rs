//! Requests of clients with different principals, without sockets and logins.
//!
//! - `table`: the permissions that each API needs.
//! - `visibility`: what a client with some permissions can see and change.
//! - `acls`, `quotas`: the APIs that change ACLs and quotas, and throttling.

mod acls;
mod quotas;
mod table;
mod telemetry;
mod visibility;

use std::sync::Arc;

use milena_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use milena_protocol::messages::*;
use milena_protocol::records::{BatchBuilder, Seal};
use milena_protocol::{
    Decoder, ErrorCode, Message, Request, Uuid, decode_response_header, encode_request,
};
use milena_security::acl::AclOperation::{self, *};
use milena_security::acl::{AclBinding, ResourcePattern};
use milena_storage::fs::MemoryFileSystem;

use crate::Broker;
use crate::configs::{BrokerConfig, DEFAULT_LISTENER, DynamicSettings};
use crate::kafka_apis::{KafkaApis, each};
use crate::network::{ConnectionSession, Reply, RequestHandler};
use crate::principal::Principal;

const OK: ErrorCode = ErrorCode::NONE;
const TOPIC_DENIED: ErrorCode = ErrorCode::TOPIC_AUTHORIZATION_FAILED;

fn enable_authorizer(config: &mut BrokerConfig) {
    config.authorizer.enabled = true;
    config.authorizer.super_users = vec!["User:admin".to_owned()];
}

fn in_memory() -> BrokerConfig {
    BrokerConfig { file_system: MemoryFileSystem::shared(), ..BrokerConfig::new("data") }
}

/// Starts a broker with an authorizer, the topics `t` and `secret`, and offsets of the groups `g`
/// and `hidden` for both.
async fn start() -> Broker {
    let mut config = BrokerConfig { offsets_topic_num_partitions: 1, ..in_memory() };
    enable_authorizer(&mut config);
    config.set("group.consumer.assignment.interval.ms", "0").unwrap();
    let broker = Broker::start(config).await.unwrap();
    call(&broker, "admin", 12, &metadata(&["t", "secret", "__consumer_offsets"])).await;
    for group in ["g", "hidden"] {
        let commit = commit(&broker, group, &["t", "secret"]);
        while call(&broker, "admin", 8, &commit).await.topics[0].partitions[0]
            .error_code
            .is_retriable()
        {
            tokio::task::yield_now().await;
        }
    }
    broker
}

/// Kills the broker, and starts it again.
async fn restart(broker: Broker) -> Broker {
    let config = broker.context().config.clone();
    drop(broker);
    Broker::start(config).await.unwrap()
}

async fn call<R: Request>(broker: &Broker, user: &str, version: i16, request: &R) -> R::Response {
    let anonymous =
        ConnectionSession::anonymous(([10, 0, 0, 1], 1).into(), DEFAULT_LISTENER.into());
    let session = Arc::new(ConnectionSession { principal: Principal::user(user), ..anonymous });
    let frame = encode_request(request, version, 1, Some("test")).unwrap().to_bytes().slice(4..);
    let frame =
        match KafkaApis::new(Arc::clone(broker.context())).handle(session, frame).await.unwrap() {
            Reply::Now(frame) => frame.unwrap(),
            Reply::Later(later) => later.await.unwrap().unwrap(),
            Reply::InTurn(later) => later.await.unwrap().0,
        };
    let mut decoder = Decoder::new(frame.to_bytes().slice(4..));
    decode_response_header(&mut decoder, R::API_KEY, version).unwrap();
    R::Response::decode(&mut decoder, version).unwrap()
}

/// Replaces all ACLs.
fn set_acls(broker: &Broker, acls: impl IntoIterator<Item = AclBinding>) {
    let before = broker.context().configs.load();
    let replace = |settings: &mut DynamicSettings| {
        before.acls.all().into_iter().for_each(|acl| settings.remove_acl(acl));
        acls.into_iter().for_each(|acl| settings.add_acl(&acl));
    };
    broker.context().registry.alter_settings(replace).unwrap();
}

fn on_topic(operation: AclOperation, name: &str) -> AclBinding {
    AclBinding::allow("User:alice", operation, ResourcePattern::topic(name))
}

fn on_group(operation: AclOperation) -> AclBinding {
    AclBinding::allow("User:alice", operation, ResourcePattern::group("g"))
}

fn on_cluster(operation: AclOperation) -> AclBinding {
    AclBinding::allow("User:alice", operation, ResourcePattern::cluster())
}

/// Creates a message with these fields, and the defaults for all others.
macro_rules! message {
    ($($type:ident)::+ { $($field:ident: $value:expr),* $(,)? }) => {{
        #[allow(clippy::needless_update, reason = "some calls name all fields")]
        let message = $($type)::+ { $($field: $value,)* ..Default::default() };
        message
    }};
}
use message;

fn topic_id(broker: &Broker, name: &str) -> Uuid {
    broker.context().registry.cluster_state().topics.get(name).map_or(Uuid::ZERO, |topic| topic.id)
}

fn metadata(topics: &[&str]) -> MetadataRequest {
    let topics = each(topics, |name| message!(MetadataRequestTopic { name: Some((*name).into()) }));
    message!(MetadataRequest { topics: Some(topics) })
}

fn produce(broker: &Broker, topics: &[&str], bytes: usize) -> ProduceRequest {
    let mut batch = BatchBuilder::new(Vec::new());
    batch.append(broker.context().clock.now_ms(), None, Some(&vec![0; bytes]), &[]);
    let data = PartitionProduceData { index: 0, records: Some(batch.seal(Seal::default()).into()) };
    let topic = |&name: &&str| TopicProduceData {
        name: name.into(),
        topic_id: topic_id(broker, name),
        partition_data: vec![data.clone()],
    };
    message!(ProduceRequest { acks: 1, topic_data: each(topics, topic) })
}

fn fetch(broker: &Broker, topics: &[&str]) -> FetchRequest {
    let partition = message!(FetchPartition { partition_max_bytes: 1 << 20 });
    let topic = |&name: &&str| FetchTopic {
        topic: name.into(),
        topic_id: topic_id(broker, name),
        partitions: vec![partition.clone()],
    };
    message!(FetchRequest { topics: each(topics, topic) })
}

fn commit(broker: &Broker, group: &str, topics: &[&str]) -> OffsetCommitRequest {
    let topic = |&name: &&str| OffsetCommitRequestTopic {
        name: name.into(),
        topic_id: topic_id(broker, name),
        partitions: vec![Default::default()],
    };
    message!(OffsetCommitRequest { group_id: group.into(), topics: each(topics, topic) })
}

fn create_topic(name: &str, partitions: i32) -> CreateTopicsRequest {
    let topic = message!(CreatableTopic {
        name: name.into(),
        num_partitions: partitions,
        replication_factor: 1
    });
    message!(CreateTopicsRequest { topics: vec![topic] })
}

fn create_partitions(name: &str, count: i32) -> CreatePartitionsRequest {
    let topic = CreatePartitionsTopic { name: name.into(), count, assignments: None };
    message!(CreatePartitionsRequest { topics: vec![topic], timeout_ms: 60_000 })
}

fn delete_topic(name: &str) -> DeleteTopicsRequest {
    message!(DeleteTopicsRequest { topic_names: vec![name.into()], timeout_ms: 60_000 })
}

fn delete_offsets(topic: &str) -> OffsetDeleteRequest {
    let topic =
        OffsetDeleteRequestTopic { name: topic.into(), partitions: vec![Default::default()] };
    OffsetDeleteRequest { group_id: "g".into(), topics: vec![topic] }
}

fn set_retention(resource_type: i8, names: &[&str]) -> IncrementalAlterConfigsRequest {
    let config = message!(incremental_alter_configs_request::AlterableConfig {
        name: "retention.ms".into(),
        value: Some("86400000".into())
    });
    let resource = |&name: &&str| incremental_alter_configs_request::AlterConfigsResource {
        resource_type,
        resource_name: name.into(),
        configs: vec![config.clone()],
    };
    message!(IncrementalAlterConfigsRequest { resources: each(names, resource) })
}

fn join_consumer_group(topics: &[&str]) -> ConsumerGroupHeartbeatRequest {
    message!(ConsumerGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: "m".into(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(each(topics, |name| (*name).into())),
        topic_partitions: Some(Vec::new()),
    })
}
