// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

/// `AddOffsetsToTxnRequest`, versions 0-4.
pub mod add_offsets_to_txn_request;
/// `AddOffsetsToTxnResponse`, versions 0-4.
pub mod add_offsets_to_txn_response;
/// `AddPartitionsToTxnRequest`, versions 0-5.
pub mod add_partitions_to_txn_request;
/// `AddPartitionsToTxnResponse`, versions 0-5.
pub mod add_partitions_to_txn_response;
/// `AddRaftVoterRequest`, versions 0-1.
pub mod add_raft_voter_request;
/// `AddRaftVoterResponse`, versions 0-1.
pub mod add_raft_voter_response;
/// `AlterClientQuotasRequest`, versions 0-1.
pub mod alter_client_quotas_request;
/// `AlterClientQuotasResponse`, versions 0-1.
pub mod alter_client_quotas_response;
/// `AlterConfigsRequest`, versions 0-2.
pub mod alter_configs_request;
/// `AlterConfigsResponse`, versions 0-2.
pub mod alter_configs_response;
/// `AlterPartitionReassignmentsRequest`, versions 0-1.
pub mod alter_partition_reassignments_request;
/// `AlterPartitionReassignmentsResponse`, versions 0-1.
pub mod alter_partition_reassignments_response;
/// `AlterPartitionRequest`, versions 2-3.
pub mod alter_partition_request;
/// `AlterPartitionResponse`, versions 2-3.
pub mod alter_partition_response;
/// `AlterReplicaLogDirsRequest`, versions 1-2.
pub mod alter_replica_log_dirs_request;
/// `AlterReplicaLogDirsResponse`, versions 1-2.
pub mod alter_replica_log_dirs_response;
/// `AlterShareGroupOffsetsRequest`, versions 0.
pub mod alter_share_group_offsets_request;
/// `AlterShareGroupOffsetsResponse`, versions 0.
pub mod alter_share_group_offsets_response;
/// `AlterUserScramCredentialsRequest`, versions 0.
pub mod alter_user_scram_credentials_request;
/// `AlterUserScramCredentialsResponse`, versions 0.
pub mod alter_user_scram_credentials_response;
/// `ApiVersionsRequest`, versions 0-5.
pub mod api_versions_request;
/// `ApiVersionsResponse`, versions 0-5.
pub mod api_versions_response;
/// `ConsumerGroupCurrentMemberAssignmentKey`, versions 0.
pub mod consumer_group_current_member_assignment_key;
/// `ConsumerGroupCurrentMemberAssignmentValue`, versions 0.
pub mod consumer_group_current_member_assignment_value;
/// `ConsumerGroupDescribeRequest`, versions 0-1.
pub mod consumer_group_describe_request;
/// `ConsumerGroupDescribeResponse`, versions 0-1.
pub mod consumer_group_describe_response;
/// `ConsumerGroupHeartbeatRequest`, versions 0-1.
pub mod consumer_group_heartbeat_request;
/// `ConsumerGroupHeartbeatResponse`, versions 0-1.
pub mod consumer_group_heartbeat_response;
/// `ConsumerGroupMemberMetadataKey`, versions 0.
pub mod consumer_group_member_metadata_key;
/// `ConsumerGroupMemberMetadataValue`, versions 0.
pub mod consumer_group_member_metadata_value;
/// `ConsumerGroupMetadataKey`, versions 0.
pub mod consumer_group_metadata_key;
/// `ConsumerGroupMetadataValue`, versions 0.
pub mod consumer_group_metadata_value;
/// `ConsumerGroupPartitionMetadataKey`, versions 0.
pub mod consumer_group_partition_metadata_key;
/// `ConsumerGroupPartitionMetadataValue`, versions 0.
pub mod consumer_group_partition_metadata_value;
/// `ConsumerGroupRegularExpressionKey`, versions 0.
pub mod consumer_group_regular_expression_key;
/// `ConsumerGroupRegularExpressionValue`, versions 0.
pub mod consumer_group_regular_expression_value;
/// `ConsumerGroupTargetAssignmentMemberKey`, versions 0.
pub mod consumer_group_target_assignment_member_key;
/// `ConsumerGroupTargetAssignmentMemberValue`, versions 0.
pub mod consumer_group_target_assignment_member_value;
/// `ConsumerGroupTargetAssignmentMetadataKey`, versions 0.
pub mod consumer_group_target_assignment_metadata_key;
/// `ConsumerGroupTargetAssignmentMetadataValue`, versions 0.
pub mod consumer_group_target_assignment_metadata_value;
/// `ConsumerProtocolAssignment`, versions 0-3.
pub mod consumer_protocol_assignment;
/// `ConsumerProtocolSubscription`, versions 0-3.
pub mod consumer_protocol_subscription;
/// `ControlledShutdownRequest`, versions 0-3.
pub mod controlled_shutdown_request;
/// `ControlledShutdownResponse`, versions 0-3.
pub mod controlled_shutdown_response;
/// `CreateAclsRequest`, versions 1-3.
pub mod create_acls_request;
/// `CreateAclsResponse`, versions 1-3.
pub mod create_acls_response;
/// `CreateDelegationTokenRequest`, versions 1-3.
pub mod create_delegation_token_request;
/// `CreateDelegationTokenResponse`, versions 1-3.
pub mod create_delegation_token_response;
/// `CreatePartitionsRequest`, versions 0-3.
pub mod create_partitions_request;
/// `CreatePartitionsResponse`, versions 0-3.
pub mod create_partitions_response;
/// `CreateTopicsRequest`, versions 2-7.
pub mod create_topics_request;
/// `CreateTopicsResponse`, versions 2-7.
pub mod create_topics_response;
/// `DeleteAclsRequest`, versions 1-3.
pub mod delete_acls_request;
/// `DeleteAclsResponse`, versions 1-3.
pub mod delete_acls_response;
/// `DeleteGroupsRequest`, versions 0-3.
pub mod delete_groups_request;
/// `DeleteGroupsResponse`, versions 0-3.
pub mod delete_groups_response;
/// `DeleteRecordsRequest`, versions 0-2.
pub mod delete_records_request;
/// `DeleteRecordsResponse`, versions 0-2.
pub mod delete_records_response;
/// `DeleteShareGroupOffsetsRequest`, versions 0.
pub mod delete_share_group_offsets_request;
/// `DeleteShareGroupOffsetsResponse`, versions 0.
pub mod delete_share_group_offsets_response;
/// `DeleteShareGroupStateRequest`, versions 0.
pub mod delete_share_group_state_request;
/// `DeleteShareGroupStateResponse`, versions 0.
pub mod delete_share_group_state_response;
/// `DeleteTopicsRequest`, versions 1-6.
pub mod delete_topics_request;
/// `DeleteTopicsResponse`, versions 1-6.
pub mod delete_topics_response;
/// `DescribeAclsRequest`, versions 1-3.
pub mod describe_acls_request;
/// `DescribeAclsResponse`, versions 1-3.
pub mod describe_acls_response;
/// `DescribeClientQuotasRequest`, versions 0-1.
pub mod describe_client_quotas_request;
/// `DescribeClientQuotasResponse`, versions 0-1.
pub mod describe_client_quotas_response;
/// `DescribeClusterRequest`, versions 0-2.
pub mod describe_cluster_request;
/// `DescribeClusterResponse`, versions 0-2.
pub mod describe_cluster_response;
/// `DescribeConfigsRequest`, versions 1-4.
pub mod describe_configs_request;
/// `DescribeConfigsResponse`, versions 1-4.
pub mod describe_configs_response;
/// `DescribeDelegationTokenRequest`, versions 1-3.
pub mod describe_delegation_token_request;
/// `DescribeDelegationTokenResponse`, versions 1-3.
pub mod describe_delegation_token_response;
/// `DescribeGroupsRequest`, versions 0-6.
pub mod describe_groups_request;
/// `DescribeGroupsResponse`, versions 0-6.
pub mod describe_groups_response;
/// `DescribeLogDirsRequest`, versions 1-5.
pub mod describe_log_dirs_request;
/// `DescribeLogDirsResponse`, versions 1-5.
pub mod describe_log_dirs_response;
/// `DescribeProducersRequest`, versions 0.
pub mod describe_producers_request;
/// `DescribeProducersResponse`, versions 0.
pub mod describe_producers_response;
/// `DescribeQuorumRequest`, versions 0-2.
pub mod describe_quorum_request;
/// `DescribeQuorumResponse`, versions 0-2.
pub mod describe_quorum_response;
/// `DescribeShareGroupOffsetsRequest`, versions 0-1.
pub mod describe_share_group_offsets_request;
/// `DescribeShareGroupOffsetsResponse`, versions 0-1.
pub mod describe_share_group_offsets_response;
/// `DescribeTopicPartitionsRequest`, versions 0.
pub mod describe_topic_partitions_request;
/// `DescribeTopicPartitionsResponse`, versions 0.
pub mod describe_topic_partitions_response;
/// `DescribeTransactionsRequest`, versions 0.
pub mod describe_transactions_request;
/// `DescribeTransactionsResponse`, versions 0.
pub mod describe_transactions_response;
/// `DescribeUserScramCredentialsRequest`, versions 0.
pub mod describe_user_scram_credentials_request;
/// `DescribeUserScramCredentialsResponse`, versions 0.
pub mod describe_user_scram_credentials_response;
/// `ElectLeadersRequest`, versions 0-2.
pub mod elect_leaders_request;
/// `ElectLeadersResponse`, versions 0-2.
pub mod elect_leaders_response;
/// `EndTxnRequest`, versions 0-5.
pub mod end_txn_request;
/// `EndTxnResponse`, versions 0-5.
pub mod end_txn_response;
/// `ExpireDelegationTokenRequest`, versions 1-2.
pub mod expire_delegation_token_request;
/// `ExpireDelegationTokenResponse`, versions 1-2.
pub mod expire_delegation_token_response;
/// `FetchRequest`, versions 4-18.
pub mod fetch_request;
/// `FetchResponse`, versions 4-18.
pub mod fetch_response;
/// `FindCoordinatorRequest`, versions 0-6.
pub mod find_coordinator_request;
/// `FindCoordinatorResponse`, versions 0-6.
pub mod find_coordinator_response;
/// `GetTelemetrySubscriptionsRequest`, versions 0.
pub mod get_telemetry_subscriptions_request;
/// `GetTelemetrySubscriptionsResponse`, versions 0.
pub mod get_telemetry_subscriptions_response;
/// `GroupMetadataKey`, versions 0.
pub mod group_metadata_key;
/// `GroupMetadataValue`, versions 0-4.
pub mod group_metadata_value;
/// `HeartbeatRequest`, versions 0-4.
pub mod heartbeat_request;
/// `HeartbeatResponse`, versions 0-4.
pub mod heartbeat_response;
/// `IncrementalAlterConfigsRequest`, versions 0-1.
pub mod incremental_alter_configs_request;
/// `IncrementalAlterConfigsResponse`, versions 0-1.
pub mod incremental_alter_configs_response;
/// `InitProducerIdRequest`, versions 0-6.
pub mod init_producer_id_request;
/// `InitProducerIdResponse`, versions 0-6.
pub mod init_producer_id_response;
/// `InitializeShareGroupStateRequest`, versions 0.
pub mod initialize_share_group_state_request;
/// `InitializeShareGroupStateResponse`, versions 0.
pub mod initialize_share_group_state_response;
/// `JoinGroupRequest`, versions 0-9.
pub mod join_group_request;
/// `JoinGroupResponse`, versions 0-9.
pub mod join_group_response;
/// `LeaderAndIsrRequest`, versions 0-7.
pub mod leader_and_isr_request;
/// `LeaderAndIsrResponse`, versions 0-7.
pub mod leader_and_isr_response;
/// `LeaveGroupRequest`, versions 0-5.
pub mod leave_group_request;
/// `LeaveGroupResponse`, versions 0-5.
pub mod leave_group_response;
/// `ListConfigResourcesRequest`, versions 0-1.
pub mod list_config_resources_request;
/// `ListConfigResourcesResponse`, versions 0-1.
pub mod list_config_resources_response;
/// `ListGroupsRequest`, versions 0-5.
pub mod list_groups_request;
/// `ListGroupsResponse`, versions 0-5.
pub mod list_groups_response;
/// `ListOffsetsRequest`, versions 1-11.
pub mod list_offsets_request;
/// `ListOffsetsResponse`, versions 1-11.
pub mod list_offsets_response;
/// `ListPartitionReassignmentsRequest`, versions 0.
pub mod list_partition_reassignments_request;
/// `ListPartitionReassignmentsResponse`, versions 0.
pub mod list_partition_reassignments_response;
/// `ListTransactionsRequest`, versions 0-2.
pub mod list_transactions_request;
/// `ListTransactionsResponse`, versions 0-2.
pub mod list_transactions_response;
/// `MetadataRequest`, versions 0-13.
pub mod metadata_request;
/// `MetadataResponse`, versions 0-13.
pub mod metadata_response;
/// `OffsetCommitKey`, versions 0.
pub mod offset_commit_key;
/// `OffsetCommitRequest`, versions 2-10.
pub mod offset_commit_request;
/// `OffsetCommitResponse`, versions 2-10.
pub mod offset_commit_response;
/// `OffsetCommitValue`, versions 0-4.
pub mod offset_commit_value;
/// `OffsetDeleteRequest`, versions 0.
pub mod offset_delete_request;
/// `OffsetDeleteResponse`, versions 0.
pub mod offset_delete_response;
/// `OffsetFetchRequest`, versions 1-10.
pub mod offset_fetch_request;
/// `OffsetFetchResponse`, versions 1-10.
pub mod offset_fetch_response;
/// `OffsetForLeaderEpochRequest`, versions 2-4.
pub mod offset_for_leader_epoch_request;
/// `OffsetForLeaderEpochResponse`, versions 2-4.
pub mod offset_for_leader_epoch_response;
/// `ProduceRequest`, versions 3-13.
pub mod produce_request;
/// `ProduceResponse`, versions 3-13.
pub mod produce_response;
/// `PushTelemetryRequest`, versions 0.
pub mod push_telemetry_request;
/// `PushTelemetryResponse`, versions 0.
pub mod push_telemetry_response;
/// `ReadShareGroupStateRequest`, versions 0.
pub mod read_share_group_state_request;
/// `ReadShareGroupStateResponse`, versions 0.
pub mod read_share_group_state_response;
/// `ReadShareGroupStateSummaryRequest`, versions 0-1.
pub mod read_share_group_state_summary_request;
/// `ReadShareGroupStateSummaryResponse`, versions 0-1.
pub mod read_share_group_state_summary_response;
/// `RemoveRaftVoterRequest`, versions 0.
pub mod remove_raft_voter_request;
/// `RemoveRaftVoterResponse`, versions 0.
pub mod remove_raft_voter_response;
/// `RenewDelegationTokenRequest`, versions 1-2.
pub mod renew_delegation_token_request;
/// `RenewDelegationTokenResponse`, versions 1-2.
pub mod renew_delegation_token_response;
/// `RequestHeader`, versions 1-2.
pub mod request_header;
/// `ResponseHeader`, versions 0-1.
pub mod response_header;
mod responses;
/// `SaslAuthenticateRequest`, versions 0-2.
pub mod sasl_authenticate_request;
/// `SaslAuthenticateResponse`, versions 0-2.
pub mod sasl_authenticate_response;
/// `SaslHandshakeRequest`, versions 0-1.
pub mod sasl_handshake_request;
/// `SaslHandshakeResponse`, versions 0-1.
pub mod sasl_handshake_response;
/// `ShareAcknowledgeRequest`, versions 1-2.
pub mod share_acknowledge_request;
/// `ShareAcknowledgeResponse`, versions 1-2.
pub mod share_acknowledge_response;
/// `ShareFetchRequest`, versions 1-2.
pub mod share_fetch_request;
/// `ShareFetchResponse`, versions 1-2.
pub mod share_fetch_response;
/// `ShareGroupCurrentMemberAssignmentKey`, versions 0.
pub mod share_group_current_member_assignment_key;
/// `ShareGroupCurrentMemberAssignmentValue`, versions 0.
pub mod share_group_current_member_assignment_value;
/// `ShareGroupDescribeRequest`, versions 1.
pub mod share_group_describe_request;
/// `ShareGroupDescribeResponse`, versions 1.
pub mod share_group_describe_response;
/// `ShareGroupHeartbeatRequest`, versions 1.
pub mod share_group_heartbeat_request;
/// `ShareGroupHeartbeatResponse`, versions 1.
pub mod share_group_heartbeat_response;
/// `ShareGroupMemberMetadataKey`, versions 0.
pub mod share_group_member_metadata_key;
/// `ShareGroupMemberMetadataValue`, versions 0.
pub mod share_group_member_metadata_value;
/// `ShareGroupMetadataKey`, versions 0.
pub mod share_group_metadata_key;
/// `ShareGroupMetadataValue`, versions 0.
pub mod share_group_metadata_value;
/// `ShareGroupStatePartitionMetadataKey`, versions 0.
pub mod share_group_state_partition_metadata_key;
/// `ShareGroupStatePartitionMetadataValue`, versions 0.
pub mod share_group_state_partition_metadata_value;
/// `ShareGroupTargetAssignmentMemberKey`, versions 0.
pub mod share_group_target_assignment_member_key;
/// `ShareGroupTargetAssignmentMemberValue`, versions 0.
pub mod share_group_target_assignment_member_value;
/// `ShareGroupTargetAssignmentMetadataKey`, versions 0.
pub mod share_group_target_assignment_metadata_key;
/// `ShareGroupTargetAssignmentMetadataValue`, versions 0.
pub mod share_group_target_assignment_metadata_value;
/// `ShareSnapshotKey`, versions 0.
pub mod share_snapshot_key;
/// `ShareSnapshotValue`, versions 0.
pub mod share_snapshot_value;
/// `ShareUpdateKey`, versions 0.
pub mod share_update_key;
/// `ShareUpdateValue`, versions 0.
pub mod share_update_value;
/// `StopReplicaRequest`, versions 0-4.
pub mod stop_replica_request;
/// `StopReplicaResponse`, versions 0-4.
pub mod stop_replica_response;
/// `StreamsGroupDescribeRequest`, versions 0-1.
pub mod streams_group_describe_request;
/// `StreamsGroupDescribeResponse`, versions 0-1.
pub mod streams_group_describe_response;
/// `SyncGroupRequest`, versions 0-5.
pub mod sync_group_request;
/// `SyncGroupResponse`, versions 0-5.
pub mod sync_group_response;
/// `TransactionLogKey`, versions 0.
pub mod transaction_log_key;
/// `TransactionLogValue`, versions 0-1.
pub mod transaction_log_value;
/// `TxnOffsetCommitRequest`, versions 0-6.
pub mod txn_offset_commit_request;
/// `TxnOffsetCommitResponse`, versions 0-6.
pub mod txn_offset_commit_response;
/// `UnregisterBrokerRequest`, versions 0.
pub mod unregister_broker_request;
/// `UnregisterBrokerResponse`, versions 0.
pub mod unregister_broker_response;
/// `UnregisterControllerRequest`, versions 0.
pub mod unregister_controller_request;
/// `UnregisterControllerResponse`, versions 0.
pub mod unregister_controller_response;
/// `UpdateFeaturesRequest`, versions 0-2.
pub mod update_features_request;
/// `UpdateFeaturesResponse`, versions 0-2.
pub mod update_features_response;
/// `UpdateMetadataRequest`, versions 0-8.
pub mod update_metadata_request;
/// `UpdateMetadataResponse`, versions 0-8.
pub mod update_metadata_response;
/// `WriteShareGroupStateRequest`, versions 0-1.
pub mod write_share_group_state_request;
/// `WriteShareGroupStateResponse`, versions 0-1.
pub mod write_share_group_state_response;
/// `WriteTxnMarkersRequest`, versions 1-2.
pub mod write_txn_markers_request;
/// `WriteTxnMarkersResponse`, versions 1-2.
pub mod write_txn_markers_response;

pub use add_offsets_to_txn_request::AddOffsetsToTxnRequest;
pub use add_offsets_to_txn_response::AddOffsetsToTxnResponse;
pub use add_partitions_to_txn_request::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
pub use add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResponse, AddPartitionsToTxnResult,
    AddPartitionsToTxnTopicResult,
};
pub use add_raft_voter_request::AddRaftVoterRequest;
pub use add_raft_voter_response::AddRaftVoterResponse;
pub use alter_client_quotas_request::{AlterClientQuotasRequest, OpData};
pub use alter_client_quotas_response::AlterClientQuotasResponse;
pub use alter_configs_request::AlterConfigsRequest;
pub use alter_configs_response::AlterConfigsResponse;
pub use alter_partition_reassignments_request::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
pub use alter_partition_reassignments_response::{
    AlterPartitionReassignmentsResponse, ReassignablePartitionResponse, ReassignableTopicResponse,
};
pub use alter_partition_request::{AlterPartitionRequest, BrokerState};
pub use alter_partition_response::AlterPartitionResponse;
pub use alter_replica_log_dirs_request::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
};
pub use alter_replica_log_dirs_response::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult, AlterReplicaLogDirsResponse,
};
pub use alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition,
    AlterShareGroupOffsetsRequestTopic,
};
pub use alter_share_group_offsets_response::{
    AlterShareGroupOffsetsResponse, AlterShareGroupOffsetsResponsePartition,
    AlterShareGroupOffsetsResponseTopic,
};
pub use alter_user_scram_credentials_request::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};
pub use alter_user_scram_credentials_response::{
    AlterUserScramCredentialsResponse, AlterUserScramCredentialsResult,
};
pub use api_versions_request::ApiVersionsRequest;
pub use api_versions_response::{
    ApiVersion, ApiVersionsResponse, FinalizedFeatureKey, SupportedFeatureKey,
};
pub use consumer_group_current_member_assignment_key::ConsumerGroupCurrentMemberAssignmentKey;
pub use consumer_group_current_member_assignment_value::ConsumerGroupCurrentMemberAssignmentValue;
pub use consumer_group_describe_request::ConsumerGroupDescribeRequest;
pub use consumer_group_describe_response::ConsumerGroupDescribeResponse;
pub use consumer_group_heartbeat_request::ConsumerGroupHeartbeatRequest;
pub use consumer_group_heartbeat_response::ConsumerGroupHeartbeatResponse;
pub use consumer_group_member_metadata_key::ConsumerGroupMemberMetadataKey;
pub use consumer_group_member_metadata_value::ConsumerGroupMemberMetadataValue;
pub use consumer_group_metadata_key::ConsumerGroupMetadataKey;
pub use consumer_group_metadata_value::ConsumerGroupMetadataValue;
pub use consumer_group_partition_metadata_key::ConsumerGroupPartitionMetadataKey;
pub use consumer_group_partition_metadata_value::ConsumerGroupPartitionMetadataValue;
pub use consumer_group_regular_expression_key::ConsumerGroupRegularExpressionKey;
pub use consumer_group_regular_expression_value::ConsumerGroupRegularExpressionValue;
pub use consumer_group_target_assignment_member_key::ConsumerGroupTargetAssignmentMemberKey;
pub use consumer_group_target_assignment_member_value::ConsumerGroupTargetAssignmentMemberValue;
pub use consumer_group_target_assignment_metadata_key::ConsumerGroupTargetAssignmentMetadataKey;
pub use consumer_group_target_assignment_metadata_value::ConsumerGroupTargetAssignmentMetadataValue;
pub use consumer_protocol_assignment::ConsumerProtocolAssignment;
pub use consumer_protocol_subscription::ConsumerProtocolSubscription;
pub use controlled_shutdown_request::ControlledShutdownRequest;
pub use controlled_shutdown_response::{ControlledShutdownResponse, RemainingPartition};
pub use create_acls_request::{AclCreation, CreateAclsRequest};
pub use create_acls_response::{AclCreationResult, CreateAclsResponse};
pub use create_delegation_token_request::{CreatableRenewers, CreateDelegationTokenRequest};
pub use create_delegation_token_response::CreateDelegationTokenResponse;
pub use create_partitions_request::{
    CreatePartitionsAssignment, CreatePartitionsRequest, CreatePartitionsTopic,
};
pub use create_partitions_response::{CreatePartitionsResponse, CreatePartitionsTopicResult};
pub use create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
pub use create_topics_response::{
    CreatableTopicConfigs, CreatableTopicResult, CreateTopicsResponse,
};
pub use delete_acls_request::{DeleteAclsFilter, DeleteAclsRequest};
pub use delete_acls_response::{DeleteAclsFilterResult, DeleteAclsMatchingAcl, DeleteAclsResponse};
pub use delete_groups_request::DeleteGroupsRequest;
pub use delete_groups_response::{DeletableGroupResult, DeleteGroupsResponse};
pub use delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};
pub use delete_records_response::{
    DeleteRecordsPartitionResult, DeleteRecordsResponse, DeleteRecordsTopicResult,
};
pub use delete_share_group_offsets_request::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequestTopic,
};
pub use delete_share_group_offsets_response::{
    DeleteShareGroupOffsetsResponse, DeleteShareGroupOffsetsResponseTopic,
};
pub use delete_share_group_state_request::{DeleteShareGroupStateRequest, DeleteStateData};
pub use delete_share_group_state_response::{DeleteShareGroupStateResponse, DeleteStateResult};
pub use delete_topics_request::{DeleteTopicState, DeleteTopicsRequest};
pub use delete_topics_response::{DeletableTopicResult, DeleteTopicsResponse};
pub use describe_acls_request::DescribeAclsRequest;
pub use describe_acls_response::{AclDescription, DescribeAclsResource, DescribeAclsResponse};
pub use describe_client_quotas_request::{ComponentData, DescribeClientQuotasRequest};
pub use describe_client_quotas_response::{DescribeClientQuotasResponse, ValueData};
pub use describe_cluster_request::DescribeClusterRequest;
pub use describe_cluster_response::{DescribeClusterBroker, DescribeClusterResponse};
pub use describe_configs_request::{DescribeConfigsRequest, DescribeConfigsResource};
pub use describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResponse, DescribeConfigsResult,
    DescribeConfigsSynonym,
};
pub use describe_delegation_token_request::{
    DescribeDelegationTokenOwner, DescribeDelegationTokenRequest,
};
pub use describe_delegation_token_response::{
    DescribeDelegationTokenResponse, DescribedDelegationToken, DescribedDelegationTokenRenewer,
};
pub use describe_groups_request::DescribeGroupsRequest;
pub use describe_groups_response::{DescribeGroupsResponse, DescribedGroupMember};
pub use describe_log_dirs_request::{DescribableLogDirTopic, DescribeLogDirsRequest};
pub use describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResponse, DescribeLogDirsResult, DescribeLogDirsTopic,
};
pub use describe_producers_request::DescribeProducersRequest;
pub use describe_producers_response::{
    DescribeProducersResponse, PartitionResponse, ProducerState, TopicResponse,
};
pub use describe_quorum_request::DescribeQuorumRequest;
pub use describe_quorum_response::{DescribeQuorumResponse, Node};
pub use describe_share_group_offsets_request::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
    DescribeShareGroupOffsetsRequestTopic,
};
pub use describe_share_group_offsets_response::{
    DescribeShareGroupOffsetsResponse, DescribeShareGroupOffsetsResponseGroup,
    DescribeShareGroupOffsetsResponsePartition, DescribeShareGroupOffsetsResponseTopic,
};
pub use describe_topic_partitions_request::DescribeTopicPartitionsRequest;
pub use describe_topic_partitions_response::{
    DescribeTopicPartitionsResponse, DescribeTopicPartitionsResponsePartition,
    DescribeTopicPartitionsResponseTopic,
};
pub use describe_transactions_request::DescribeTransactionsRequest;
pub use describe_transactions_response::DescribeTransactionsResponse;
pub use describe_user_scram_credentials_request::{DescribeUserScramCredentialsRequest, UserName};
pub use describe_user_scram_credentials_response::{
    CredentialInfo, DescribeUserScramCredentialsResponse, DescribeUserScramCredentialsResult,
};
pub use elect_leaders_request::ElectLeadersRequest;
pub use elect_leaders_response::{ElectLeadersResponse, ReplicaElectionResult};
pub use end_txn_request::EndTxnRequest;
pub use end_txn_response::EndTxnResponse;
pub use expire_delegation_token_request::ExpireDelegationTokenRequest;
pub use expire_delegation_token_response::ExpireDelegationTokenResponse;
pub use fetch_request::FetchRequest;
pub use fetch_response::{AbortedTransaction, FetchResponse, FetchableTopicResponse, SnapshotId};
pub use find_coordinator_request::FindCoordinatorRequest;
pub use find_coordinator_response::{Coordinator, FindCoordinatorResponse};
pub use get_telemetry_subscriptions_request::GetTelemetrySubscriptionsRequest;
pub use get_telemetry_subscriptions_response::GetTelemetrySubscriptionsResponse;
pub use group_metadata_key::GroupMetadataKey;
pub use group_metadata_value::GroupMetadataValue;
pub use heartbeat_request::HeartbeatRequest;
pub use heartbeat_response::HeartbeatResponse;
pub use incremental_alter_configs_request::IncrementalAlterConfigsRequest;
pub use incremental_alter_configs_response::IncrementalAlterConfigsResponse;
pub use init_producer_id_request::InitProducerIdRequest;
pub use init_producer_id_response::InitProducerIdResponse;
pub use initialize_share_group_state_request::{
    InitializeShareGroupStateRequest, InitializeStateData,
};
pub use initialize_share_group_state_response::{
    InitializeShareGroupStateResponse, InitializeStateResult,
};
pub use join_group_request::{JoinGroupRequest, JoinGroupRequestProtocol};
pub use join_group_response::{JoinGroupResponse, JoinGroupResponseMember};
pub use leader_and_isr_request::{
    LeaderAndIsrLiveLeader, LeaderAndIsrPartitionState, LeaderAndIsrRequest, LeaderAndIsrTopicState,
};
pub use leader_and_isr_response::{
    LeaderAndIsrPartitionError, LeaderAndIsrResponse, LeaderAndIsrTopicError,
};
pub use leave_group_request::{LeaveGroupRequest, MemberIdentity};
pub use leave_group_response::{LeaveGroupResponse, MemberResponse};
pub use list_config_resources_request::ListConfigResourcesRequest;
pub use list_config_resources_response::{ConfigResource, ListConfigResourcesResponse};
pub use list_groups_request::ListGroupsRequest;
pub use list_groups_response::{ListGroupsResponse, ListedGroup};
pub use list_offsets_request::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
pub use list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsResponse, ListOffsetsTopicResponse,
};
pub use list_partition_reassignments_request::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsTopics,
};
pub use list_partition_reassignments_response::{
    ListPartitionReassignmentsResponse, OngoingPartitionReassignment, OngoingTopicReassignment,
};
pub use list_transactions_request::ListTransactionsRequest;
pub use list_transactions_response::ListTransactionsResponse;
pub use metadata_request::{MetadataRequest, MetadataRequestTopic};
pub use metadata_response::{
    MetadataResponse, MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
pub use offset_commit_key::OffsetCommitKey;
pub use offset_commit_request::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
pub use offset_commit_response::{
    OffsetCommitResponse, OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
pub use offset_commit_value::OffsetCommitValue;
pub use offset_delete_request::{
    OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
pub use offset_delete_response::{
    OffsetDeleteResponse, OffsetDeleteResponsePartition, OffsetDeleteResponseTopic,
};
pub use offset_fetch_request::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
pub use offset_fetch_response::{
    OffsetFetchResponse, OffsetFetchResponseGroup, OffsetFetchResponsePartition,
    OffsetFetchResponsePartitions, OffsetFetchResponseTopic, OffsetFetchResponseTopics,
};
pub use offset_for_leader_epoch_request::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
pub use offset_for_leader_epoch_response::{
    OffsetForLeaderEpochResponse, OffsetForLeaderTopicResult,
};
pub use produce_request::{PartitionProduceData, ProduceRequest, TopicProduceData};
pub use produce_response::{
    BatchIndexAndErrorMessage, PartitionProduceResponse, ProduceResponse, TopicProduceResponse,
};
pub use push_telemetry_request::PushTelemetryRequest;
pub use push_telemetry_response::PushTelemetryResponse;
pub use read_share_group_state_request::{ReadShareGroupStateRequest, ReadStateData};
pub use read_share_group_state_response::{ReadShareGroupStateResponse, ReadStateResult};
pub use read_share_group_state_summary_request::{
    ReadShareGroupStateSummaryRequest, ReadStateSummaryData,
};
pub use read_share_group_state_summary_response::{
    ReadShareGroupStateSummaryResponse, ReadStateSummaryResult,
};
pub use remove_raft_voter_request::RemoveRaftVoterRequest;
pub use remove_raft_voter_response::RemoveRaftVoterResponse;
pub use renew_delegation_token_request::RenewDelegationTokenRequest;
pub use renew_delegation_token_response::RenewDelegationTokenResponse;
pub use request_header::RequestHeader;
pub use response_header::ResponseHeader;
pub use sasl_authenticate_request::SaslAuthenticateRequest;
pub use sasl_authenticate_response::SaslAuthenticateResponse;
pub use sasl_handshake_request::SaslHandshakeRequest;
pub use sasl_handshake_response::SaslHandshakeResponse;
pub use share_acknowledge_request::{
    AcknowledgePartition, AcknowledgeTopic, ShareAcknowledgeRequest,
};
pub use share_acknowledge_response::{ShareAcknowledgeResponse, ShareAcknowledgeTopicResponse};
pub use share_fetch_request::ShareFetchRequest;
pub use share_fetch_response::{AcquiredRecords, ShareFetchResponse, ShareFetchableTopicResponse};
pub use share_group_current_member_assignment_key::ShareGroupCurrentMemberAssignmentKey;
pub use share_group_current_member_assignment_value::ShareGroupCurrentMemberAssignmentValue;
pub use share_group_describe_request::ShareGroupDescribeRequest;
pub use share_group_describe_response::ShareGroupDescribeResponse;
pub use share_group_heartbeat_request::ShareGroupHeartbeatRequest;
pub use share_group_heartbeat_response::ShareGroupHeartbeatResponse;
pub use share_group_member_metadata_key::ShareGroupMemberMetadataKey;
pub use share_group_member_metadata_value::ShareGroupMemberMetadataValue;
pub use share_group_metadata_key::ShareGroupMetadataKey;
pub use share_group_metadata_value::ShareGroupMetadataValue;
pub use share_group_state_partition_metadata_key::ShareGroupStatePartitionMetadataKey;
pub use share_group_state_partition_metadata_value::ShareGroupStatePartitionMetadataValue;
pub use share_group_target_assignment_member_key::ShareGroupTargetAssignmentMemberKey;
pub use share_group_target_assignment_member_value::ShareGroupTargetAssignmentMemberValue;
pub use share_group_target_assignment_metadata_key::ShareGroupTargetAssignmentMetadataKey;
pub use share_group_target_assignment_metadata_value::ShareGroupTargetAssignmentMetadataValue;
pub use share_snapshot_key::ShareSnapshotKey;
pub use share_snapshot_value::ShareSnapshotValue;
pub use share_update_key::ShareUpdateKey;
pub use share_update_value::ShareUpdateValue;
pub use stop_replica_request::{
    StopReplicaPartitionState, StopReplicaPartitionV0, StopReplicaRequest, StopReplicaTopicState,
    StopReplicaTopicV1,
};
pub use stop_replica_response::{StopReplicaPartitionError, StopReplicaResponse};
pub use streams_group_describe_request::StreamsGroupDescribeRequest;
pub use streams_group_describe_response::{
    Endpoint, KeyValue, StreamsGroupDescribeResponse, Subtopology, TaskIds, TaskOffset, TopicInfo,
    Topology, TopologyDescription, TopologyDescriptionGlobalStore, TopologyDescriptionNode,
    TopologyDescriptionSubtopology,
};
pub use sync_group_request::{SyncGroupRequest, SyncGroupRequestAssignment};
pub use sync_group_response::SyncGroupResponse;
pub use transaction_log_key::TransactionLogKey;
pub use transaction_log_value::TransactionLogValue;
pub use txn_offset_commit_request::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
pub use txn_offset_commit_response::{
    TxnOffsetCommitResponse, TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
pub use unregister_broker_request::UnregisterBrokerRequest;
pub use unregister_broker_response::UnregisterBrokerResponse;
pub use unregister_controller_request::UnregisterControllerRequest;
pub use unregister_controller_response::UnregisterControllerResponse;
pub use update_features_request::{FeatureUpdateKey, UpdateFeaturesRequest};
pub use update_features_response::{UpdatableFeatureResult, UpdateFeaturesResponse};
pub use update_metadata_request::{
    UpdateMetadataBroker, UpdateMetadataEndpoint, UpdateMetadataPartitionState,
    UpdateMetadataRequest, UpdateMetadataTopicState,
};
pub use update_metadata_response::UpdateMetadataResponse;
pub use write_share_group_state_request::{WriteShareGroupStateRequest, WriteStateData};
pub use write_share_group_state_response::{WriteShareGroupStateResponse, WriteStateResult};
pub use write_txn_markers_request::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
pub use write_txn_markers_response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
    WriteTxnMarkersResponse,
};

/// Calls the macro `$callback` with a list of `(module Type)`, one for each message.
#[doc(hidden)]
#[macro_export]
macro_rules! for_each_message {
    ($callback:ident) => {
        $callback! { (add_offsets_to_txn_request AddOffsetsToTxnRequest)
        (add_offsets_to_txn_response AddOffsetsToTxnResponse)
        (add_partitions_to_txn_request AddPartitionsToTxnRequest)
        (add_partitions_to_txn_response AddPartitionsToTxnResponse)
        (add_raft_voter_request AddRaftVoterRequest)
        (add_raft_voter_response AddRaftVoterResponse)
        (alter_client_quotas_request AlterClientQuotasRequest)
        (alter_client_quotas_response AlterClientQuotasResponse)
        (alter_configs_request AlterConfigsRequest)
        (alter_configs_response AlterConfigsResponse)
        (alter_partition_reassignments_request AlterPartitionReassignmentsRequest)
        (alter_partition_reassignments_response AlterPartitionReassignmentsResponse)
        (alter_partition_request AlterPartitionRequest)
        (alter_partition_response AlterPartitionResponse)
        (alter_replica_log_dirs_request AlterReplicaLogDirsRequest)
        (alter_replica_log_dirs_response AlterReplicaLogDirsResponse)
        (alter_share_group_offsets_request AlterShareGroupOffsetsRequest)
        (alter_share_group_offsets_response AlterShareGroupOffsetsResponse)
        (alter_user_scram_credentials_request AlterUserScramCredentialsRequest)
        (alter_user_scram_credentials_response AlterUserScramCredentialsResponse)
        (api_versions_request ApiVersionsRequest)
        (api_versions_response ApiVersionsResponse)
        (consumer_group_current_member_assignment_key ConsumerGroupCurrentMemberAssignmentKey)
        (consumer_group_current_member_assignment_value ConsumerGroupCurrentMemberAssignmentValue)
        (consumer_group_describe_request ConsumerGroupDescribeRequest)
        (consumer_group_describe_response ConsumerGroupDescribeResponse)
        (consumer_group_heartbeat_request ConsumerGroupHeartbeatRequest)
        (consumer_group_heartbeat_response ConsumerGroupHeartbeatResponse)
        (consumer_group_member_metadata_key ConsumerGroupMemberMetadataKey)
        (consumer_group_member_metadata_value ConsumerGroupMemberMetadataValue)
        (consumer_group_metadata_key ConsumerGroupMetadataKey)
        (consumer_group_metadata_value ConsumerGroupMetadataValue)
        (consumer_group_partition_metadata_key ConsumerGroupPartitionMetadataKey)
        (consumer_group_partition_metadata_value ConsumerGroupPartitionMetadataValue)
        (consumer_group_regular_expression_key ConsumerGroupRegularExpressionKey)
        (consumer_group_regular_expression_value ConsumerGroupRegularExpressionValue)
        (consumer_group_target_assignment_member_key ConsumerGroupTargetAssignmentMemberKey)
        (consumer_group_target_assignment_member_value ConsumerGroupTargetAssignmentMemberValue)
        (consumer_group_target_assignment_metadata_key ConsumerGroupTargetAssignmentMetadataKey)
        (consumer_group_target_assignment_metadata_value ConsumerGroupTargetAssignmentMetadataValue)
        (consumer_protocol_assignment ConsumerProtocolAssignment)
        (consumer_protocol_subscription ConsumerProtocolSubscription)
        (controlled_shutdown_request ControlledShutdownRequest)
        (controlled_shutdown_response ControlledShutdownResponse)
        (create_acls_request CreateAclsRequest)
        (create_acls_response CreateAclsResponse)
        (create_delegation_token_request CreateDelegationTokenRequest)
        (create_delegation_token_response CreateDelegationTokenResponse)
        (create_partitions_request CreatePartitionsRequest)
        (create_partitions_response CreatePartitionsResponse)
        (create_topics_request CreateTopicsRequest)
        (create_topics_response CreateTopicsResponse)
        (delete_acls_request DeleteAclsRequest)
        (delete_acls_response DeleteAclsResponse)
        (delete_groups_request DeleteGroupsRequest)
        (delete_groups_response DeleteGroupsResponse)
        (delete_records_request DeleteRecordsRequest)
        (delete_records_response DeleteRecordsResponse)
        (delete_share_group_offsets_request DeleteShareGroupOffsetsRequest)
        (delete_share_group_offsets_response DeleteShareGroupOffsetsResponse)
        (delete_share_group_state_request DeleteShareGroupStateRequest)
        (delete_share_group_state_response DeleteShareGroupStateResponse)
        (delete_topics_request DeleteTopicsRequest)
        (delete_topics_response DeleteTopicsResponse)
        (describe_acls_request DescribeAclsRequest)
        (describe_acls_response DescribeAclsResponse)
        (describe_client_quotas_request DescribeClientQuotasRequest)
        (describe_client_quotas_response DescribeClientQuotasResponse)
        (describe_cluster_request DescribeClusterRequest)
        (describe_cluster_response DescribeClusterResponse)
        (describe_configs_request DescribeConfigsRequest)
        (describe_configs_response DescribeConfigsResponse)
        (describe_delegation_token_request DescribeDelegationTokenRequest)
        (describe_delegation_token_response DescribeDelegationTokenResponse)
        (describe_groups_request DescribeGroupsRequest)
        (describe_groups_response DescribeGroupsResponse)
        (describe_log_dirs_request DescribeLogDirsRequest)
        (describe_log_dirs_response DescribeLogDirsResponse)
        (describe_producers_request DescribeProducersRequest)
        (describe_producers_response DescribeProducersResponse)
        (describe_quorum_request DescribeQuorumRequest)
        (describe_quorum_response DescribeQuorumResponse)
        (describe_share_group_offsets_request DescribeShareGroupOffsetsRequest)
        (describe_share_group_offsets_response DescribeShareGroupOffsetsResponse)
        (describe_topic_partitions_request DescribeTopicPartitionsRequest)
        (describe_topic_partitions_response DescribeTopicPartitionsResponse)
        (describe_transactions_request DescribeTransactionsRequest)
        (describe_transactions_response DescribeTransactionsResponse)
        (describe_user_scram_credentials_request DescribeUserScramCredentialsRequest)
        (describe_user_scram_credentials_response DescribeUserScramCredentialsResponse)
        (elect_leaders_request ElectLeadersRequest)
        (elect_leaders_response ElectLeadersResponse)
        (end_txn_request EndTxnRequest)
        (end_txn_response EndTxnResponse)
        (expire_delegation_token_request ExpireDelegationTokenRequest)
        (expire_delegation_token_response ExpireDelegationTokenResponse)
        (fetch_request FetchRequest)
        (fetch_response FetchResponse)
        (find_coordinator_request FindCoordinatorRequest)
        (find_coordinator_response FindCoordinatorResponse)
        (get_telemetry_subscriptions_request GetTelemetrySubscriptionsRequest)
        (get_telemetry_subscriptions_response GetTelemetrySubscriptionsResponse)
        (group_metadata_key GroupMetadataKey)
        (group_metadata_value GroupMetadataValue)
        (heartbeat_request HeartbeatRequest)
        (heartbeat_response HeartbeatResponse)
        (incremental_alter_configs_request IncrementalAlterConfigsRequest)
        (incremental_alter_configs_response IncrementalAlterConfigsResponse)
        (init_producer_id_request InitProducerIdRequest)
        (init_producer_id_response InitProducerIdResponse)
        (initialize_share_group_state_request InitializeShareGroupStateRequest)
        (initialize_share_group_state_response InitializeShareGroupStateResponse)
        (join_group_request JoinGroupRequest)
        (join_group_response JoinGroupResponse)
        (leader_and_isr_request LeaderAndIsrRequest)
        (leader_and_isr_response LeaderAndIsrResponse)
        (leave_group_request LeaveGroupRequest)
        (leave_group_response LeaveGroupResponse)
        (list_config_resources_request ListConfigResourcesRequest)
        (list_config_resources_response ListConfigResourcesResponse)
        (list_groups_request ListGroupsRequest)
        (list_groups_response ListGroupsResponse)
        (list_offsets_request ListOffsetsRequest)
        (list_offsets_response ListOffsetsResponse)
        (list_partition_reassignments_request ListPartitionReassignmentsRequest)
        (list_partition_reassignments_response ListPartitionReassignmentsResponse)
        (list_transactions_request ListTransactionsRequest)
        (list_transactions_response ListTransactionsResponse)
        (metadata_request MetadataRequest)
        (metadata_response MetadataResponse)
        (offset_commit_key OffsetCommitKey)
        (offset_commit_request OffsetCommitRequest)
        (offset_commit_response OffsetCommitResponse)
        (offset_commit_value OffsetCommitValue)
        (offset_delete_request OffsetDeleteRequest)
        (offset_delete_response OffsetDeleteResponse)
        (offset_fetch_request OffsetFetchRequest)
        (offset_fetch_response OffsetFetchResponse)
        (offset_for_leader_epoch_request OffsetForLeaderEpochRequest)
        (offset_for_leader_epoch_response OffsetForLeaderEpochResponse)
        (produce_request ProduceRequest)
        (produce_response ProduceResponse)
        (push_telemetry_request PushTelemetryRequest)
        (push_telemetry_response PushTelemetryResponse)
        (read_share_group_state_request ReadShareGroupStateRequest)
        (read_share_group_state_response ReadShareGroupStateResponse)
        (read_share_group_state_summary_request ReadShareGroupStateSummaryRequest)
        (read_share_group_state_summary_response ReadShareGroupStateSummaryResponse)
        (remove_raft_voter_request RemoveRaftVoterRequest)
        (remove_raft_voter_response RemoveRaftVoterResponse)
        (renew_delegation_token_request RenewDelegationTokenRequest)
        (renew_delegation_token_response RenewDelegationTokenResponse)
        (request_header RequestHeader)
        (response_header ResponseHeader)
        (sasl_authenticate_request SaslAuthenticateRequest)
        (sasl_authenticate_response SaslAuthenticateResponse)
        (sasl_handshake_request SaslHandshakeRequest)
        (sasl_handshake_response SaslHandshakeResponse)
        (share_acknowledge_request ShareAcknowledgeRequest)
        (share_acknowledge_response ShareAcknowledgeResponse)
        (share_fetch_request ShareFetchRequest)
        (share_fetch_response ShareFetchResponse)
        (share_group_current_member_assignment_key ShareGroupCurrentMemberAssignmentKey)
        (share_group_current_member_assignment_value ShareGroupCurrentMemberAssignmentValue)
        (share_group_describe_request ShareGroupDescribeRequest)
        (share_group_describe_response ShareGroupDescribeResponse)
        (share_group_heartbeat_request ShareGroupHeartbeatRequest)
        (share_group_heartbeat_response ShareGroupHeartbeatResponse)
        (share_group_member_metadata_key ShareGroupMemberMetadataKey)
        (share_group_member_metadata_value ShareGroupMemberMetadataValue)
        (share_group_metadata_key ShareGroupMetadataKey)
        (share_group_metadata_value ShareGroupMetadataValue)
        (share_group_state_partition_metadata_key ShareGroupStatePartitionMetadataKey)
        (share_group_state_partition_metadata_value ShareGroupStatePartitionMetadataValue)
        (share_group_target_assignment_member_key ShareGroupTargetAssignmentMemberKey)
        (share_group_target_assignment_member_value ShareGroupTargetAssignmentMemberValue)
        (share_group_target_assignment_metadata_key ShareGroupTargetAssignmentMetadataKey)
        (share_group_target_assignment_metadata_value ShareGroupTargetAssignmentMetadataValue)
        (share_snapshot_key ShareSnapshotKey)
        (share_snapshot_value ShareSnapshotValue)
        (share_update_key ShareUpdateKey)
        (share_update_value ShareUpdateValue)
        (stop_replica_request StopReplicaRequest)
        (stop_replica_response StopReplicaResponse)
        (streams_group_describe_request StreamsGroupDescribeRequest)
        (streams_group_describe_response StreamsGroupDescribeResponse)
        (sync_group_request SyncGroupRequest)
        (sync_group_response SyncGroupResponse)
        (transaction_log_key TransactionLogKey)
        (transaction_log_value TransactionLogValue)
        (txn_offset_commit_request TxnOffsetCommitRequest)
        (txn_offset_commit_response TxnOffsetCommitResponse)
        (unregister_broker_request UnregisterBrokerRequest)
        (unregister_broker_response UnregisterBrokerResponse)
        (unregister_controller_request UnregisterControllerRequest)
        (unregister_controller_response UnregisterControllerResponse)
        (update_features_request UpdateFeaturesRequest)
        (update_features_response UpdateFeaturesResponse)
        (update_metadata_request UpdateMetadataRequest)
        (update_metadata_response UpdateMetadataResponse)
        (write_share_group_state_request WriteShareGroupStateRequest)
        (write_share_group_state_response WriteShareGroupStateResponse)
        (write_txn_markers_request WriteTxnMarkersRequest)
        (write_txn_markers_response WriteTxnMarkersResponse)
         }
    };
}

/// Calls the macro `$callback` with a list of `(ApiKey Type)`, one for each request.
#[doc(hidden)]
#[macro_export]
macro_rules! for_each_request {
    ($callback:ident) => {
        $callback! { (AddOffsetsToTxn AddOffsetsToTxnRequest)
        (AddPartitionsToTxn AddPartitionsToTxnRequest)
        (AddRaftVoter AddRaftVoterRequest)
        (AlterClientQuotas AlterClientQuotasRequest)
        (AlterConfigs AlterConfigsRequest)
        (AlterPartitionReassignments AlterPartitionReassignmentsRequest)
        (AlterPartition AlterPartitionRequest)
        (AlterReplicaLogDirs AlterReplicaLogDirsRequest)
        (AlterShareGroupOffsets AlterShareGroupOffsetsRequest)
        (AlterUserScramCredentials AlterUserScramCredentialsRequest)
        (ApiVersions ApiVersionsRequest)
        (ConsumerGroupDescribe ConsumerGroupDescribeRequest)
        (ConsumerGroupHeartbeat ConsumerGroupHeartbeatRequest)
        (ControlledShutdown ControlledShutdownRequest)
        (CreateAcls CreateAclsRequest)
        (CreateDelegationToken CreateDelegationTokenRequest)
        (CreatePartitions CreatePartitionsRequest)
        (CreateTopics CreateTopicsRequest)
        (DeleteAcls DeleteAclsRequest)
        (DeleteGroups DeleteGroupsRequest)
        (DeleteRecords DeleteRecordsRequest)
        (DeleteShareGroupOffsets DeleteShareGroupOffsetsRequest)
        (DeleteShareGroupState DeleteShareGroupStateRequest)
        (DeleteTopics DeleteTopicsRequest)
        (DescribeAcls DescribeAclsRequest)
        (DescribeClientQuotas DescribeClientQuotasRequest)
        (DescribeCluster DescribeClusterRequest)
        (DescribeConfigs DescribeConfigsRequest)
        (DescribeDelegationToken DescribeDelegationTokenRequest)
        (DescribeGroups DescribeGroupsRequest)
        (DescribeLogDirs DescribeLogDirsRequest)
        (DescribeProducers DescribeProducersRequest)
        (DescribeQuorum DescribeQuorumRequest)
        (DescribeShareGroupOffsets DescribeShareGroupOffsetsRequest)
        (DescribeTopicPartitions DescribeTopicPartitionsRequest)
        (DescribeTransactions DescribeTransactionsRequest)
        (DescribeUserScramCredentials DescribeUserScramCredentialsRequest)
        (ElectLeaders ElectLeadersRequest)
        (EndTxn EndTxnRequest)
        (ExpireDelegationToken ExpireDelegationTokenRequest)
        (Fetch FetchRequest)
        (FindCoordinator FindCoordinatorRequest)
        (GetTelemetrySubscriptions GetTelemetrySubscriptionsRequest)
        (Heartbeat HeartbeatRequest)
        (IncrementalAlterConfigs IncrementalAlterConfigsRequest)
        (InitProducerId InitProducerIdRequest)
        (InitializeShareGroupState InitializeShareGroupStateRequest)
        (JoinGroup JoinGroupRequest)
        (LeaderAndIsr LeaderAndIsrRequest)
        (LeaveGroup LeaveGroupRequest)
        (ListConfigResources ListConfigResourcesRequest)
        (ListGroups ListGroupsRequest)
        (ListOffsets ListOffsetsRequest)
        (ListPartitionReassignments ListPartitionReassignmentsRequest)
        (ListTransactions ListTransactionsRequest)
        (Metadata MetadataRequest)
        (OffsetCommit OffsetCommitRequest)
        (OffsetDelete OffsetDeleteRequest)
        (OffsetFetch OffsetFetchRequest)
        (OffsetForLeaderEpoch OffsetForLeaderEpochRequest)
        (Produce ProduceRequest)
        (PushTelemetry PushTelemetryRequest)
        (ReadShareGroupState ReadShareGroupStateRequest)
        (ReadShareGroupStateSummary ReadShareGroupStateSummaryRequest)
        (RemoveRaftVoter RemoveRaftVoterRequest)
        (RenewDelegationToken RenewDelegationTokenRequest)
        (SaslAuthenticate SaslAuthenticateRequest)
        (SaslHandshake SaslHandshakeRequest)
        (ShareAcknowledge ShareAcknowledgeRequest)
        (ShareFetch ShareFetchRequest)
        (ShareGroupDescribe ShareGroupDescribeRequest)
        (ShareGroupHeartbeat ShareGroupHeartbeatRequest)
        (StopReplica StopReplicaRequest)
        (StreamsGroupDescribe StreamsGroupDescribeRequest)
        (SyncGroup SyncGroupRequest)
        (TxnOffsetCommit TxnOffsetCommitRequest)
        (UnregisterBroker UnregisterBrokerRequest)
        (UnregisterController UnregisterControllerRequest)
        (UpdateFeatures UpdateFeaturesRequest)
        (UpdateMetadata UpdateMetadataRequest)
        (WriteShareGroupState WriteShareGroupStateRequest)
        (WriteTxnMarkers WriteTxnMarkersRequest)
         }
    };
}
