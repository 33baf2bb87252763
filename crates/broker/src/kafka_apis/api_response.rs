//! [`ApiResponse`]: the fields that the broker sets in the responses of all APIs.

use milena_protocol::messages::*;
use milena_protocol::{ErrorCode, Message};

use super::error_counts::ErrorCounts;

pub(super) trait ApiResponse: Message + ErrorCounts {
    /// `None` if the API has no such field.
    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        None
    }

    /// Adds the reason to a response that fails the whole request, if the API has a field for it.
    fn set_error_message(&mut self, _message: &str) {}

    /// Clears the fields that an old version cannot encode.
    fn fit_to(&mut self, _version: i16) {}
}

impl ApiResponse for ElectLeadersResponse {
    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }

    fn fit_to(&mut self, version: i16) {
        if version == 0 {
            self.error_code = ErrorCode::NONE;
        }
    }
}

impl ApiResponse for ControlledShutdownResponse {}
impl ApiResponse for DescribeQuorumResponse {}
impl ApiResponse for LeaderAndIsrResponse {}
impl ApiResponse for SaslAuthenticateResponse {}
impl ApiResponse for SaslHandshakeResponse {}
impl ApiResponse for StopReplicaResponse {}
impl ApiResponse for UpdateMetadataResponse {}
impl ApiResponse for WriteTxnMarkersResponse {}
impl ApiResponse for InitializeShareGroupStateResponse {}
impl ApiResponse for ReadShareGroupStateResponse {}
impl ApiResponse for WriteShareGroupStateResponse {}
impl ApiResponse for DeleteShareGroupStateResponse {}
impl ApiResponse for ReadShareGroupStateSummaryResponse {}

/// Implements [`ApiResponse`] for responses with `throttle_time_ms`. `.field` is the error message, `[field]` a list whose entries have one.
macro_rules! throttled {
    ($($response:ident $(.$message:ident)? $([$entries:ident])?,)+) => {$(
        impl ApiResponse for $response {
            fn throttle_time_ms(&mut self) -> Option<&mut i32> {
                Some(&mut self.throttle_time_ms)
            }

            $(fn set_error_message(&mut self, message: &str) {
                self.$message = Some(message.to_owned());
            })?

            $(fn set_error_message(&mut self, message: &str) {
                self.$entries.iter_mut().for_each(|entry| entry.error_message = Some(message.to_owned()));
            })?
        }
    )+};
}

throttled! {
    AddOffsetsToTxnResponse,
    AddPartitionsToTxnResponse,
    AddRaftVoterResponse.error_message,
    AlterClientQuotasResponse[entries],
    AlterConfigsResponse,
    AlterPartitionReassignmentsResponse.error_message,
    AlterPartitionResponse,
    AlterReplicaLogDirsResponse,
    AlterShareGroupOffsetsResponse.error_message,
    AlterUserScramCredentialsResponse[results],
    ApiVersionsResponse,
    ConsumerGroupDescribeResponse,
    ConsumerGroupHeartbeatResponse.error_message,
    CreateAclsResponse[results],
    CreateDelegationTokenResponse,
    CreatePartitionsResponse,
    CreateTopicsResponse,
    DeleteAclsResponse[filter_results],
    DeleteGroupsResponse,
    DeleteRecordsResponse,
    DeleteShareGroupOffsetsResponse.error_message,
    DeleteTopicsResponse,
    DescribeAclsResponse.error_message,
    DescribeClientQuotasResponse.error_message,
    DescribeClusterResponse,
    DescribeConfigsResponse,
    DescribeDelegationTokenResponse,
    DescribeGroupsResponse,
    DescribeLogDirsResponse,
    DescribeProducersResponse,
    DescribeShareGroupOffsetsResponse,
    DescribeTopicPartitionsResponse,
    DescribeTransactionsResponse,
    DescribeUserScramCredentialsResponse.error_message,
    EndTxnResponse,
    ExpireDelegationTokenResponse,
    FetchResponse,
    FindCoordinatorResponse,
    GetTelemetrySubscriptionsResponse,
    HeartbeatResponse,
    IncrementalAlterConfigsResponse,
    InitProducerIdResponse,
    JoinGroupResponse,
    LeaveGroupResponse,
    ListConfigResourcesResponse,
    ListGroupsResponse,
    ListOffsetsResponse,
    ListPartitionReassignmentsResponse.error_message,
    ListTransactionsResponse,
    MetadataResponse,
    OffsetCommitResponse,
    OffsetDeleteResponse,
    OffsetFetchResponse,
    OffsetForLeaderEpochResponse,
    ProduceResponse,
    PushTelemetryResponse,
    RemoveRaftVoterResponse.error_message,
    RenewDelegationTokenResponse,
    ShareAcknowledgeResponse.error_message,
    ShareFetchResponse.error_message,
    ShareGroupDescribeResponse,
    ShareGroupHeartbeatResponse.error_message,
    SyncGroupResponse,
    TxnOffsetCommitResponse,
    UnregisterBrokerResponse.error_message,
    UnregisterControllerResponse.error_message,
    UpdateFeaturesResponse.error_message,
}
