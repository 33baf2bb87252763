//! [`KafkaApis`]: handles the requests of clients and other brokers. Each API has its own file.
//!
//! The header of each file lists the supported versions, and what is missing. To add an API, add a file and a row in [`APIS`]. A file
//! without a row does not compile, because of `deny(dead_code)`, and neither does a row that does not say who may send the request.

#![deny(dead_code, unused_variables)]
#![allow(clippy::needless_pass_by_value, reason = "all rows call `handle` with the request by value")]

mod acls;
mod add_offsets_to_txn;
mod add_partitions_to_txn;
mod alter_client_quotas;
mod alter_configs;
mod alter_partition;
mod alter_partition_reassignments;
mod alter_replica_log_dirs;
mod alter_share_group_offsets;
mod alter_user_scram_credentials;
mod api_response;
mod api_row;
mod api_versions;
mod config_helper;
mod consumer_group_describe;
mod consumer_group_heartbeat;
mod control;
mod controlled_shutdown;
mod create_acls;
mod create_partitions;
mod create_topics;
mod delegation_tokens;
mod delete_acls;
mod delete_groups;
mod delete_records;
mod delete_share_group_offsets;
mod delete_topics;
mod describe_acls;
mod describe_client_quotas;
mod describe_cluster;
mod describe_configs;
mod describe_groups;
mod describe_log_dirs;
mod describe_producers;
mod describe_quorum;
mod describe_share_group_offsets;
mod describe_topic_partitions;
mod describe_transactions;
mod describe_user_scram_credentials;
mod elect_leaders;
mod end_txn;
mod error_counts;
mod fetch;
mod find_coordinator;
mod get_telemetry_subscriptions;
mod heartbeat;
mod incremental_alter_configs;
mod init_producer_id;
mod intercepted;
mod join_group;
mod large_requests;
mod leader_and_isr;
mod leader_hints;
mod leave_group;
mod list_config_resources;
mod list_groups;
mod list_offsets;
mod list_partition_reassignments;
mod list_transactions;
mod metadata;
mod offset_commit;
mod offset_delete;
mod offset_fetch;
mod offset_for_leader_epoch;
mod produce;
mod push_telemetry;
mod raft_voters;
mod sasl_authenticate;
mod sasl_handshake;
mod share_acknowledge;
mod share_fetch;
mod share_group_describe;
mod share_group_heartbeat;
mod share_group_state;
mod share_requests;
mod stop_replica;
mod sync_group;
#[cfg(test)]
mod tests;
mod throttling;
mod txn_offset_commit;
mod unregister_broker;
mod update_features;
mod update_metadata;
mod write_txn_markers;

use std::collections::BTreeSet;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::messages::*;
use milena_protocol::{
    ApiKey, Decoder, ErrorCode, Frame, Message, Request, RequestHead, Uuid, decode_request_head,
    encode_response,
};
use milena_security::acl::AclOperation;
use tokio::time::Instant;

use self::api_response::ApiResponse;
use self::api_row::{ApiRow, row};
use self::large_requests::LargeRequests;
use crate::authorizer::Resource;
use crate::configs::{DynamicSettings, QuotaType};
use crate::control_plane::controller::ControllerError;
use crate::faults::{ClientActivity, make_response};
use crate::network::{
    ClientQuota, ClientQuotaManager, CloseReason, ConnectionSession, Reply, RequestHandler,
};
use crate::node::BrokerContext;
use crate::tasks::{BoxFuture, blocking};

/// Number of partitions from which on encoding a metadata response takes longer than a switch to another thread.
const LARGE_RESPONSE_PARTITIONS: usize = 1_000;

/// All supported APIs. ApiVersions returns exactly these.
static APIS: &[ApiRow] = &[
    row!(ProduceRequest, produce, replies, [rights], produce::error_response),
    row!(FetchRequest, fetch, replies, [rights], fetch::error_response),
    row!(ListOffsetsRequest, list_offsets, blocking, [rights], list_offsets::error_response),
    row!(MetadataRequest, metadata, waits, [rights], metadata::error_response),
    row!(LeaderAndIsrRequest, leader_and_isr, waits, [brokers], error_code),
    row!(StopReplicaRequest, stop_replica, waits, [brokers], error_code),
    row!(UpdateMetadataRequest, update_metadata, waits, [brokers], error_code),
    row!(ControlledShutdownRequest, controlled_shutdown, waits, [brokers], error_code),
    row!(OffsetCommitRequest, offset_commit, replies, [Read on group, rights], offset_commit::error_response),
    row!(OffsetFetchRequest, offset_fetch, replies, [rights], offset_fetch::error_response),
    row!(FindCoordinatorRequest, find_coordinator, waits, [rights], find_coordinator::error_response),
    row!(JoinGroupRequest, join_group, replies, [Read on group], error_code),
    row!(HeartbeatRequest, heartbeat, replies, [Read on group], error_code),
    row!(LeaveGroupRequest, leave_group, replies, [Read on group], error_code),
    row!(SyncGroupRequest, sync_group, replies, [Read on group], error_code),
    row!(ConsumerGroupHeartbeatRequest, consumer_group_heartbeat, replies, [Read on group, rights], error_code),
    row!(
        ConsumerGroupDescribeRequest,
        consumer_group_describe,
        replies,
        [rights],
        consumer_group_describe::error_response
    ),
    row!(ShareGroupHeartbeatRequest, share_group_heartbeat, waits, [Read on group, rights], error_code),
    row!(
        ShareGroupDescribeRequest,
        share_group_describe,
        waits,
        [rights],
        share_group_describe::error_response
    ),
    row!(ShareFetchRequest, share_fetch, replies, [rights], error_code),
    row!(ShareAcknowledgeRequest, share_acknowledge, replies, [rights], error_code),
    row!(
        DescribeShareGroupOffsetsRequest,
        describe_share_group_offsets,
        waits,
        [rights],
        describe_share_group_offsets::error_response
    ),
    row!(AlterShareGroupOffsetsRequest, alter_share_group_offsets, waits, [Read on group, rights], error_code),
    row!(DeleteShareGroupOffsetsRequest, delete_share_group_offsets, waits, [Delete on group, rights], error_code),
    row!(
        InitializeShareGroupStateRequest,
        share_group_state,
        waits,
        [brokers],
        share_group_state::error_response
    ),
    row!(ReadShareGroupStateRequest, share_group_state, waits, [brokers], share_group_state::error_response),
    row!(WriteShareGroupStateRequest, share_group_state, waits, [brokers], share_group_state::error_response),
    row!(
        DeleteShareGroupStateRequest,
        share_group_state,
        waits,
        [brokers],
        share_group_state::error_response
    ),
    row!(
        ReadShareGroupStateSummaryRequest,
        share_group_state,
        waits,
        [brokers],
        share_group_state::error_response
    ),
    row!(DescribeGroupsRequest, describe_groups, replies, [rights], describe_groups::error_response),
    row!(ListGroupsRequest, list_groups, waits, [rights], error_code),
    row!(DeleteGroupsRequest, delete_groups, replies, [rights], delete_groups::error_response),
    row!(ApiVersionsRequest, api_versions, inline, [anyone], error_code),
    row!(CreateTopicsRequest, create_topics, waits, [rights], create_topics::error_response),
    row!(DeleteTopicsRequest, delete_topics, waits, [rights], delete_topics::error_response),
    row!(DeleteRecordsRequest, delete_records, replies, [rights], delete_records::error_response),
    row!(InitProducerIdRequest, init_producer_id, waits, [rights], error_code),
    row!(
        AddPartitionsToTxnRequest,
        add_partitions_to_txn,
        waits,
        [rights],
        add_partitions_to_txn::error_response
    ),
    row!(AddOffsetsToTxnRequest, add_offsets_to_txn, waits, [Write on transactional_id, rights], error_code),
    row!(EndTxnRequest, end_txn, waits, [Write on transactional_id], error_code),
    row!(WriteTxnMarkersRequest, write_txn_markers, waits, [rights], write_txn_markers::error_response),
    row!(TxnOffsetCommitRequest, txn_offset_commit, waits, [Write on transactional_id, rights], txn_offset_commit::error_response),
    row!(
        DescribeProducersRequest,
        describe_producers,
        blocking,
        [rights],
        describe_producers::error_response
    ),
    row!(
        DescribeTransactionsRequest,
        describe_transactions,
        waits,
        [rights],
        describe_transactions::error_response
    ),
    row!(ListTransactionsRequest, list_transactions, waits, [rights], error_code),
    row!(
        OffsetForLeaderEpochRequest,
        offset_for_leader_epoch,
        inline,
        [rights],
        offset_for_leader_epoch::error_response
    ),
    row!(DescribeAclsRequest, describe_acls, blocking, [Describe on cluster], error_code),
    row!(CreateAclsRequest, create_acls, waits, [Alter on cluster], create_acls::error_response),
    row!(DeleteAclsRequest, delete_acls, waits, [Alter on cluster], delete_acls::error_response),
    row!(DescribeConfigsRequest, describe_configs, blocking, [rights], describe_configs::error_response),
    row!(DescribeLogDirsRequest, describe_log_dirs, blocking, [Describe on cluster], error_code),
    row!(CreatePartitionsRequest, create_partitions, waits, [rights], create_partitions::error_response),
    row!(ElectLeadersRequest, elect_leaders, waits, [Alter on cluster], elect_leaders::error_response),
    row!(
        IncrementalAlterConfigsRequest,
        incremental_alter_configs,
        waits,
        [rights],
        incremental_alter_configs::error_response
    ),
    row!(AlterPartitionReassignmentsRequest, alter_partition_reassignments, waits, [Alter on cluster], error_code),
    row!(ListPartitionReassignmentsRequest, list_partition_reassignments, waits, [Describe on cluster], error_code),
    row!(DescribeClientQuotasRequest, describe_client_quotas, blocking, [DescribeConfigs on cluster], error_code),
    row!(AlterClientQuotasRequest, alter_client_quotas, waits, [AlterConfigs on cluster], alter_client_quotas::error_response),
    row!(AlterConfigsRequest, alter_configs, waits, [rights], alter_configs::error_response),
    row!(ListConfigResourcesRequest, list_config_resources, blocking, [DescribeConfigs on cluster], error_code),
    row!(AlterReplicaLogDirsRequest, alter_replica_log_dirs, inline, [Alter on cluster], alter_replica_log_dirs::error_response),
    row!(
        DescribeTopicPartitionsRequest,
        describe_topic_partitions,
        blocking,
        [rights],
        describe_topic_partitions::error_response
    ),
    row!(DescribeQuorumRequest, describe_quorum, inline, [Describe on cluster], error_code),
    row!(UpdateFeaturesRequest, update_features, inline, [Alter on cluster], error_code),
    row!(UnregisterBrokerRequest, unregister_broker, inline, [Alter on cluster], error_code),
    row!(UnregisterControllerRequest, raft_voters, inline, [Alter on cluster], error_code),
    row!(AddRaftVoterRequest, raft_voters, inline, [Alter on cluster], error_code),
    row!(RemoveRaftVoterRequest, raft_voters, inline, [Alter on cluster], error_code),
    row!(AlterPartitionRequest, alter_partition, waits, [brokers], error_code),
    row!(DescribeClusterRequest, describe_cluster, inline, [rights], error_code),
    row!(OffsetDeleteRequest, offset_delete, replies, [Delete on group, rights], error_code),
    row!(GetTelemetrySubscriptionsRequest, get_telemetry_subscriptions, blocking, [anyone], error_code),
    row!(PushTelemetryRequest, push_telemetry, blocking, [anyone], error_code),
    row!(SaslHandshakeRequest, sasl_handshake, inline, [anyone], error_code),
    row!(SaslAuthenticateRequest, sasl_authenticate, inline, [anyone], error_code),
    row!(DescribeUserScramCredentialsRequest, describe_user_scram_credentials, blocking, [Describe on cluster], error_code),
    row!(AlterUserScramCredentialsRequest, alter_user_scram_credentials, waits, [Alter on cluster], alter_user_scram_credentials::error_response),
    row!(CreateDelegationTokenRequest, delegation_tokens, inline, [anyone], error_code),
    row!(RenewDelegationTokenRequest, delegation_tokens, inline, [anyone], error_code),
    row!(ExpireDelegationTokenRequest, delegation_tokens, inline, [anyone], error_code),
    row!(DescribeDelegationTokenRequest, delegation_tokens, inline, [anyone], error_code),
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
    pub(crate) broker: Arc<BrokerContext>,
    large_requests: LargeRequests,
}

impl KafkaApis {
    pub(crate) fn new(broker: Arc<BrokerContext>) -> Self {
        Self { broker, large_requests: LargeRequests::new() }
    }

    /// Decodes the request header, and finds the row of the API.
    fn parse_request(
        &self,
        session: Arc<ConnectionSession>,
        frame: Bytes,
    ) -> Result<(&'static ApiRow, RequestContext, Decoder), CloseReason> {
        let request_bytes = frame.len();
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
        let (broker, large_requests) = (self.broker.clone(), self.large_requests.clone());
        Ok((
            row,
            RequestContext {
                broker,
                session,
                api: row.api,
                head,
                request_bytes,
                received_at: Instant::now(),
                large_requests,
            },
            decoder,
        ))
    }

    /// Whether a small request may have a response so large that creating it would occupy a runtime thread for too long. A client can send
    /// hundreds of them at once.
    fn may_have_large_response(&self, api: ApiKey) -> bool {
        match api {
            ApiKey::OffsetFetch
            | ApiKey::DescribeGroups
            | ApiKey::ConsumerGroupDescribe
            | ApiKey::ShareGroupDescribe
            | ApiKey::ListGroups
            | ApiKey::ListTransactions
            | ApiKey::DeleteAcls => true,
            ApiKey::Metadata => {
                let snapshot = self.broker.metadata_cache.load();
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
    fn client_quotas(&self) -> Option<&Arc<ClientQuotaManager>> {
        Some(&self.broker.quotas)
    }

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
        let intercepted =
            self.broker.faults.intercepts.intercept(self.broker.config.node_id, row.api, client_id);
        let time_quota = context.quota(QuotaType::Request);
        let mut serving = match intercepted {
            None => (row.serve)(context, body),
            Some(intercepted) => Box::pin(intercepted::serve(intercepted, row, context, body)),
        };
        if let Some(quota) = time_quota {
            serving = Box::pin(throttling::serve_timed(quota, serving));
        }
        if is_large { Box::pin(self.large_requests.clone().serve(serving)) } else { serving }
    }
}

/// A request that is being handled.
struct RequestContext {
    broker: Arc<BrokerContext>,
    session: Arc<ConnectionSession>,
    api: ApiKey,
    head: RequestHead,
    request_bytes: usize,
    received_at: Instant,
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
    fn reply(&self, mut response: impl ApiResponse) -> Result<Frame, CloseReason> {
        if let Some(time) = response.throttle_time_ms() {
            *time = self.throttle_response().max(*time);
        }
        response.fit_to(self.version());
        self.count(&response);
        self.reply_in(self.version(), &response)
    }

    /// Adds the request to the metrics.
    fn count(&self, response: &impl ApiResponse) {
        let time = self.received_at.elapsed();
        self.broker.counters.requests.record(self.api, self.version(), time, &response.error_counts());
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
    fn reply_later<M: ApiResponse>(self, response: impl Future<Output = M> + Send + 'static) -> Reply {
        Reply::Later(Box::pin(async move {
            let response = response.await;
            self.reply(response).map(Some)
        }))
    }

    /// Saves the valid parts of a request in one transaction. If that fails, all of them get the error.
    async fn save_valid<T: Clone + Send + 'static>(
        &self,
        parts: Vec<Result<T, ControllerError>>,
        apply: fn(&mut DynamicSettings, &T),
    ) -> Vec<Result<T, ControllerError>> {
        let valid: Vec<T> = parts.iter().flatten().cloned().collect();
        let alter = move |settings: &mut DynamicSettings| valid.iter().for_each(|part| apply(settings, part));
        match self.broker.controller.alter_settings(alter).await {
            Ok(()) => parts,
            Err(error) => parts.into_iter().map(|part| part.and(Err(error.clone()))).collect(),
        }
    }

    /// Replaces PRODUCER_FENCED for requests below `fenced_version`, which do not know it (KIP-588).
    fn fit_fenced_error(&self, error: ErrorCode, fenced_version: i16) -> ErrorCode {
        match error {
            ErrorCode::PRODUCER_FENCED if self.version() < fenced_version => {
                ErrorCode::INVALID_PRODUCER_EPOCH
            }
            _ => error,
        }
    }

    /// Returns the connection's entry in the table of clients. The first call of a connection sets its library.
    fn client_activity(&self, library: &str) -> &Arc<ClientActivity> {
        let client_id = self.head.client_id.as_deref().unwrap_or_default();
        self.session.activity.get_or_init(|| self.broker.faults.clients.connect(client_id, library))
    }

    /// The topic with this id, for versions that identify topics by id.
    fn topic_name(&self, id: Uuid) -> Result<Arc<str>, ErrorCode> {
        let snapshot = self.broker.metadata_cache.load();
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

/// Returns the error code and the error message of a response.
fn error_fields<T>(result: &Result<T, ControllerError>) -> (ErrorCode, Option<String>) {
    match result {
        Ok(_) => (ErrorCode::NONE, None),
        Err(error) => (error.code, Some(error.message.clone())),
    }
}

/// Returns the error for a topic that a request names more than once.
fn repeated_topic(name: &str) -> ControllerError {
    ControllerError {
        code: ErrorCode::INVALID_REQUEST,
        message: format!("The request names the topic {name} more than once."),
    }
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
