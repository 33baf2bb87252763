//! [`KafkaApis`]: handles the requests of clients and other brokers. Each API has its own file.
//!
//! The header of each file lists the supported versions, and what is missing. To add an API, add a file and a row in [`APIS`]. A file
//! without a row does not compile, because of `deny(dead_code)`.

#![deny(dead_code)]
#![allow(clippy::needless_pass_by_value, reason = "all rows call `handle` with the request by value")]

mod alter_partition;
mod alter_partition_reassignments;
mod api_row;
mod api_versions;
mod auto_create;
mod consumer_group_describe;
mod consumer_group_heartbeat;
mod control;
mod controlled_shutdown;
mod create_partitions;
mod create_topics;
mod delete_groups;
mod delete_records;
mod delete_topics;
mod describe_cluster;
mod describe_configs;
mod describe_groups;
mod describe_log_dirs;
mod elect_leaders;
#[cfg(test)]
mod error_response_tests;
mod fetch;
mod find_coordinator;
mod heartbeat;
mod incremental_alter_configs;
mod init_producer_id;
mod intercepted;
mod join_group;
mod large_requests;
mod leader_and_isr;
mod leader_hints;
mod leave_group;
mod list_groups;
mod list_offsets;
mod list_partition_reassignments;
mod metadata;
#[cfg(test)]
mod metadata_tests;
mod offset_commit;
mod offset_delete;
mod offset_fetch;
mod offset_for_leader_epoch;
mod produce;
mod stop_replica;
mod sync_group;
mod update_metadata;

use std::collections::BTreeSet;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionRequest, ApiVersionsRequest,
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, ControlledShutdownRequest,
    CreatePartitionsRequest, CreateTopicsRequest, DeleteGroupsRequest, DeleteRecordsRequest,
    DeleteTopicsRequest, DescribeClusterRequest, DescribeConfigsRequest, DescribeGroupsRequest,
    DescribeLogDirsRequest, ElectLeadersRequest, FetchRequest, FindCoordinatorRequest, HeartbeatRequest,
    IncrementalAlterConfigsRequest, InitProducerIdRequest, JoinGroupRequest, LeaderAndIsrRequest,
    LeaveGroupRequest, ListGroupsRequest, ListOffsetsRequest, ListPartitionReassignmentsRequest,
    MetadataRequest, OffsetCommitRequest, OffsetDeleteRequest, OffsetFetchRequest,
    OffsetForLeaderEpochRequest, ProduceRequest, StopReplicaRequest, SyncGroupRequest, UpdateMetadataRequest,
};
use milena_protocol::{
    ApiKey, Decoder, ErrorCode, Frame, Message, Request, RequestHead, Uuid, decode_request_head,
    encode_response,
};

use self::api_row::{ApiRow, row};
use self::large_requests::LargeRequests;
use crate::faults::make_response;
use crate::network::{CloseReason, ConnectionSession, Reply, RequestHandler};
use crate::node::BrokerContext;
use crate::tasks::{BoxFuture, blocking};

/// Number of partitions from which on encoding a metadata response takes longer than a switch to another thread.
const LARGE_RESPONSE_PARTITIONS: usize = 1_000;

/// All supported APIs. ApiVersions returns exactly these.
static APIS: &[ApiRow] = &[
    row!(ProduceRequest, produce, replies, produce::error_response),
    row!(FetchRequest, fetch, replies, fetch::error_response),
    row!(ListOffsetsRequest, list_offsets, blocking, list_offsets::error_response),
    row!(MetadataRequest, metadata, waits, metadata::error_response),
    row!(LeaderAndIsrRequest, leader_and_isr, waits, error_code),
    row!(StopReplicaRequest, stop_replica, waits, error_code),
    row!(UpdateMetadataRequest, update_metadata, waits, error_code),
    row!(ControlledShutdownRequest, controlled_shutdown, waits, error_code),
    row!(OffsetCommitRequest, offset_commit, replies, offset_commit::error_response),
    row!(OffsetFetchRequest, offset_fetch, replies, offset_fetch::error_response),
    row!(FindCoordinatorRequest, find_coordinator, waits, find_coordinator::error_response),
    row!(JoinGroupRequest, join_group, replies, error_code),
    row!(HeartbeatRequest, heartbeat, replies, error_code),
    row!(LeaveGroupRequest, leave_group, replies, error_code),
    row!(SyncGroupRequest, sync_group, replies, error_code),
    row!(ConsumerGroupHeartbeatRequest, consumer_group_heartbeat, replies, error_code),
    row!(
        ConsumerGroupDescribeRequest,
        consumer_group_describe,
        replies,
        consumer_group_describe::error_response
    ),
    row!(DescribeGroupsRequest, describe_groups, replies, describe_groups::error_response),
    row!(ListGroupsRequest, list_groups, waits, error_code),
    row!(DeleteGroupsRequest, delete_groups, replies, delete_groups::error_response),
    row!(ApiVersionsRequest, api_versions, inline, error_code),
    row!(CreateTopicsRequest, create_topics, waits, create_topics::error_response),
    row!(DeleteTopicsRequest, delete_topics, waits, delete_topics::error_response),
    row!(DeleteRecordsRequest, delete_records, replies, delete_records::error_response),
    row!(InitProducerIdRequest, init_producer_id, waits, error_code),
    row!(
        OffsetForLeaderEpochRequest,
        offset_for_leader_epoch,
        inline,
        offset_for_leader_epoch::error_response
    ),
    row!(DescribeConfigsRequest, describe_configs, blocking, describe_configs::error_response),
    row!(DescribeLogDirsRequest, describe_log_dirs, blocking, error_code),
    row!(CreatePartitionsRequest, create_partitions, waits, create_partitions::error_response),
    row!(ElectLeadersRequest, elect_leaders, waits, error_code),
    row!(
        IncrementalAlterConfigsRequest,
        incremental_alter_configs,
        waits,
        incremental_alter_configs::error_response
    ),
    row!(AlterPartitionReassignmentsRequest, alter_partition_reassignments, waits, error_code),
    row!(ListPartitionReassignmentsRequest, list_partition_reassignments, waits, error_code),
    row!(AlterPartitionRequest, alter_partition, waits, error_code),
    row!(DescribeClusterRequest, describe_cluster, inline, error_code),
    row!(OffsetDeleteRequest, offset_delete, replies, error_code),
];

/// The row of an API; `None` if it is not supported.
fn row_of(api: ApiKey) -> Option<&'static ApiRow> {
    APIS.iter().find(|row| row.api == api)
}

/// Whether this broker supports an API, in any version.
pub(crate) fn is_served(api: ApiKey) -> bool {
    row_of(api).is_some()
}

/// Handles the requests of one broker's clients (Kafka: `KafkaApis`).
pub(crate) struct KafkaApis {
    pub(crate) node: Arc<BrokerContext>,
    large_requests: LargeRequests,
}

impl KafkaApis {
    pub(crate) fn new(node: Arc<BrokerContext>) -> Self {
        Self { node, large_requests: LargeRequests::new() }
    }

    /// Decodes the request header, and finds the row of the API.
    fn parse_request(
        &self,
        session: Arc<ConnectionSession>,
        frame: Bytes,
    ) -> Result<(&'static ApiRow, RequestContext, Decoder), CloseReason> {
        let mut decoder = Decoder::new(frame);
        let head = decode_request_head(&mut decoder)
            .map_err(|error| CloseReason(format!("invalid request header: {error}")))?;
        let row = head.api().and_then(row_of);
        let row = row.ok_or_else(|| CloseReason(format!("unsupported API key {}", head.api_key)))?;
        let (version, versions) = (head.api_version, row.versions);
        // A client sends ApiVersions before it knows the supported versions, so that API returns an error instead (KIP-511).
        if !versions.contains(version) && row.api != ApiKey::ApiVersions {
            let api = row.api.name();
            return Err(CloseReason(format!(
                "unsupported version {version} of {api}: this broker supports {versions}"
            )));
        }
        let (node, large_requests) = (self.node.clone(), self.large_requests.clone());
        Ok((row, RequestContext { node, session, api: row.api, head, large_requests }, decoder))
    }

    /// Whether a small request may have a response so large that creating it would occupy a runtime thread for too long. A client can send
    /// hundreds of them at once.
    fn may_have_large_response(&self, api: ApiKey) -> bool {
        match api {
            ApiKey::OffsetFetch
            | ApiKey::DescribeGroups
            | ApiKey::ConsumerGroupDescribe
            | ApiKey::ListGroups => true,
            ApiKey::Metadata => {
                let snapshot = self.node.metadata_cache.load();
                let mut partitions = snapshot.topics().map(|topic| topic.partitions().len());
                let sum =
                    |sum, partitions| Some(sum + partitions).filter(|sum| *sum < LARGE_RESPONSE_PARTITIONS);
                partitions.try_fold(0, sum).is_none()
            }
            _ => false,
        }
    }
}

impl RequestHandler for KafkaApis {
    fn handle(
        &self,
        session: Arc<ConnectionSession>,
        frame: Bytes,
    ) -> BoxFuture<'_, Result<Reply, CloseReason>> {
        let (row, context, mut body) = match self.parse_request(session, frame) {
            Ok(opened) => opened,
            Err(reason) => return Box::pin(ready(Err(reason))),
        };
        if !row.versions.contains(context.version()) {
            return Box::pin(ready(api_versions::unsupported(&context)));
        }
        // Requests of other brokers never wait for clients' requests.
        let is_large = !context.session.is_broker
            && (LargeRequests::is_large(row.api, &mut body) || self.may_have_large_response(row.api));
        let client_id = context.head.client_id.as_deref();
        let intercepted = self.node.faults.intercepts.intercept(self.node.config.node_id, row.api, client_id);
        let serving = match intercepted {
            None => (row.serve)(context, body),
            Some(intercepted) => Box::pin(intercepted::serve(intercepted, row, context, body)),
        };
        if is_large { Box::pin(self.large_requests.clone().serve(serving)) } else { serving }
    }
}

/// A request that is being handled.
struct RequestContext {
    node: Arc<BrokerContext>,
    session: Arc<ConnectionSession>,
    api: ApiKey,
    head: RequestHead,
    large_requests: LargeRequests,
}

impl RequestContext {
    fn version(&self) -> i16 {
        self.head.api_version
    }

    fn decode<R: Request>(&self, decoder: &mut Decoder) -> Result<R, CloseReason> {
        R::decode(decoder, self.version())
            .map_err(|error| CloseReason(format!("malformed {} request: {error}", self.api.name())))
    }

    /// Encodes the response in the version of the request. All responses except injected ones are created here.
    fn reply<M: Message>(&self, response: &M) -> Result<Frame, CloseReason> {
        self.reply_in(self.version(), response)
    }

    /// Like [`reply`](Self::reply), in another version.
    fn reply_in<M: Message>(&self, version: i16, response: &M) -> Result<Frame, CloseReason> {
        encode_response(self.api, version, self.head.correlation_id, response).map_err(|error| {
            tracing::error!(%error, api = self.api.name(), "cannot encode a response");
            CloseReason(format!("cannot encode the {} response: {error}", self.api.name()))
        })
    }

    /// Sends the reply when `response` is ready. All changes of the request must be queued before this call,
    /// to keep the order of the connection.
    fn reply_later<M: Message>(self, response: impl Future<Output = M> + Send + 'static) -> Reply {
        Reply::Later(Box::pin(async move {
            let response = response.await;
            self.reply(&response).map(Some)
        }))
    }

    /// The topic with this id, for versions that identify topics by id.
    fn topic_name(&self, id: Uuid) -> Result<Arc<str>, ErrorCode> {
        let snapshot = self.node.metadata_cache.load();
        snapshot.topic_by_id(id).map(|topic| topic.name.clone()).ok_or(ErrorCode::UNKNOWN_TOPIC_ID)
    }
}

/// Maps each part of a request to a part of the response.
fn each<T, U>(asked: &[T], answer: impl Fn(&T) -> U) -> Vec<U> {
    asked.iter().map(answer).collect()
}

/// Removes duplicates from the parts of a request. Otherwise a short request that repeats a name could get a response a thousand times its
/// size.
fn distinct<T, K: Ord>(asked: Vec<T>, key: impl Fn(&T) -> K) -> impl Iterator<Item = T> {
    let mut seen = BTreeSet::new();
    asked.into_iter().filter(move |asked| seen.insert(key(asked)))
}

/// Returns the keys that occur more than once.
fn repeated<K: Ord + Copy>(keys: impl Iterator<Item = K>) -> BTreeSet<K> {
    let mut seen = BTreeSet::new();
    keys.filter(|key| !seen.insert(*key)).collect()
}

/// Converts a request's timeout. A negative one counts as 0.
fn timeout(timeout_ms: i32) -> Duration {
    Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0))
}

/// All operations on a topic, as a bit field (`AclEntry.supportedOperations`): READ, WRITE, CREATE, DELETE, ALTER,
/// DESCRIBE, DESCRIBE_CONFIGS, ALTER_CONFIGS. Without an authorizer all operations are allowed.
const ALL_TOPIC_OPERATIONS: i32 = 1 << 3 | 1 << 4 | 1 << 5 | 1 << 6 | 1 << 7 | 1 << 8 | 1 << 10 | 1 << 11;

/// All operations on a group: READ, DELETE, DESCRIBE.
const ALL_GROUP_OPERATIONS: i32 = 1 << 3 | 1 << 6 | 1 << 8;

/// All operations on the cluster: CREATE, ALTER, DESCRIBE, CLUSTER_ACTION, DESCRIBE_CONFIGS, ALTER_CONFIGS,
/// IDEMPOTENT_WRITE.
const ALL_CLUSTER_OPERATIONS: i32 = 1 << 5 | 1 << 7 | 1 << 8 | 1 << 9 | 1 << 10 | 1 << 11 | 1 << 12;
