// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::response::responses;

responses! {
    AddOffsetsToTxnResponse { throttle: throttle_time_ms; codes: error_code; }
    AddPartitionsToTxnResponse { throttle: throttle_time_ms; codes: error_code, results_by_transaction.topic_results.results_by_partition.partition_error_code, results_by_topic_v3_and_below.results_by_partition.partition_error_code; }
    AddRaftVoterResponse { throttle: throttle_time_ms; message: error_message; codes: error_code; }
    AlterClientQuotasResponse { throttle: throttle_time_ms; message: entries.error_message; codes: entries.error_code; }
    AlterConfigsResponse { throttle: throttle_time_ms; message: responses.error_message; codes: responses.error_code; }
    AlterPartitionReassignmentsResponse { throttle: throttle_time_ms; message: error_message; codes: error_code, responses.partitions.error_code; }
    AlterPartitionResponse { throttle: throttle_time_ms; codes: error_code, topics.partitions.error_code; }
    AlterReplicaLogDirsResponse { throttle: throttle_time_ms; codes: results.partitions.error_code; }
    AlterShareGroupOffsetsResponse { throttle: throttle_time_ms; message: error_message; codes: error_code, responses.partitions.error_code; }
    AlterUserScramCredentialsResponse { throttle: throttle_time_ms; message: results.error_message; codes: results.error_code; }
    ApiVersionsResponse { throttle: throttle_time_ms; codes: error_code; }
    ConsumerGroupDescribeResponse { throttle: throttle_time_ms; message: groups.error_message; codes: groups.error_code; }
    ConsumerGroupHeartbeatResponse { throttle: throttle_time_ms; message: error_message; codes: error_code; }
    ControlledShutdownResponse { codes: error_code; }
    CreateAclsResponse { throttle: throttle_time_ms; message: results.error_message; codes: results.error_code; }
    CreateDelegationTokenResponse { throttle: throttle_time_ms; codes: error_code; }
    CreatePartitionsResponse { throttle: throttle_time_ms; message: results.error_message; codes: results.error_code; }
    CreateTopicsResponse { throttle: throttle_time_ms; message: topics.error_message; codes: topics.error_code, topics.topic_config_error_code; }
    DeleteAclsResponse { throttle: throttle_time_ms; message: filter_results.error_message; codes: filter_results.error_code, filter_results.matching_acls.error_code; }
    DeleteGroupsResponse { throttle: throttle_time_ms; message: results.error_message; codes: results.error_code; }
    DeleteRecordsResponse { throttle: throttle_time_ms; codes: topics.partitions.error_code; }
    DeleteShareGroupOffsetsResponse { throttle: throttle_time_ms; message: error_message; codes: error_code, responses.error_code; }
    DeleteShareGroupStateResponse { codes: results.partitions.error_code; }
    DeleteTopicsResponse { throttle: throttle_time_ms; message: responses.error_message; codes: responses.error_code; }
    DescribeAclsResponse { throttle: throttle_time_ms; message: error_message; codes: error_code; }
    DescribeClientQuotasResponse { throttle: throttle_time_ms; message: error_message; codes: error_code; }
    DescribeClusterResponse { throttle: throttle_time_ms; message: error_message; codes: error_code; }
    DescribeConfigsResponse { throttle: throttle_time_ms; message: results.error_message; codes: results.error_code; }
    DescribeDelegationTokenResponse { throttle: throttle_time_ms; codes: error_code; }
    DescribeGroupsResponse { throttle: throttle_time_ms; codes: groups.error_code; }
    DescribeLogDirsResponse { throttle: throttle_time_ms; codes: error_code, results.error_code; }
    DescribeProducersResponse { throttle: throttle_time_ms; codes: topics.partitions.error_code; }
    DescribeQuorumResponse { message: error_message; codes: error_code, topics.partitions.error_code; }
    DescribeShareGroupOffsetsResponse { throttle: throttle_time_ms; message: groups.error_message; codes: groups.topics.partitions.error_code, groups.error_code; }
    DescribeTopicPartitionsResponse { throttle: throttle_time_ms; codes: topics.error_code, topics.partitions.error_code; }
    DescribeTransactionsResponse { throttle: throttle_time_ms; codes: transaction_states.error_code; }
    DescribeUserScramCredentialsResponse { throttle: throttle_time_ms; message: error_message; codes: error_code, results.error_code; }
    ElectLeadersResponse { throttle: throttle_time_ms; codes: error_code, replica_election_results.partition_result.error_code; }
    EndTxnResponse { throttle: throttle_time_ms; codes: error_code; }
    ExpireDelegationTokenResponse { throttle: throttle_time_ms; codes: error_code; }
    FetchResponse { throttle: throttle_time_ms; codes: error_code, responses.partitions.error_code; }
    FindCoordinatorResponse { throttle: throttle_time_ms; message: error_message; codes: error_code, coordinators.error_code; }
    GetTelemetrySubscriptionsResponse { throttle: throttle_time_ms; codes: error_code; }
    HeartbeatResponse { throttle: throttle_time_ms; codes: error_code; }
    IncrementalAlterConfigsResponse { throttle: throttle_time_ms; message: responses.error_message; codes: responses.error_code; }
    InitProducerIdResponse { throttle: throttle_time_ms; codes: error_code; }
    InitializeShareGroupStateResponse { codes: results.partitions.error_code; }
    JoinGroupResponse { throttle: throttle_time_ms; codes: error_code; }
    LeaderAndIsrResponse { codes: error_code, partition_errors.error_code, topics.partition_errors.error_code; }
    LeaveGroupResponse { throttle: throttle_time_ms; codes: error_code, members.error_code; }
    ListConfigResourcesResponse { throttle: throttle_time_ms; codes: error_code; }
    ListGroupsResponse { throttle: throttle_time_ms; codes: error_code; }
    ListOffsetsResponse { throttle: throttle_time_ms; codes: topics.partitions.error_code; }
    ListPartitionReassignmentsResponse { throttle: throttle_time_ms; message: error_message; codes: error_code; }
    ListTransactionsResponse { throttle: throttle_time_ms; codes: error_code; }
    MetadataResponse { throttle: throttle_time_ms; codes: topics.error_code, topics.partitions.error_code, error_code; }
    OffsetCommitResponse { throttle: throttle_time_ms; codes: topics.partitions.error_code; }
    OffsetDeleteResponse { throttle: throttle_time_ms; codes: error_code, topics.partitions.error_code; }
    OffsetFetchResponse { throttle: throttle_time_ms; codes: topics.partitions.error_code, error_code, groups.topics.partitions.error_code, groups.error_code; }
    OffsetForLeaderEpochResponse { throttle: throttle_time_ms; codes: topics.partitions.error_code; }
    ProduceResponse { throttle: throttle_time_ms; codes: responses.partition_responses.error_code; }
    PushTelemetryResponse { throttle: throttle_time_ms; codes: error_code; }
    ReadShareGroupStateResponse { codes: results.partitions.error_code; }
    ReadShareGroupStateSummaryResponse { codes: results.partitions.error_code; }
    RemoveRaftVoterResponse { throttle: throttle_time_ms; message: error_message; codes: error_code; }
    RenewDelegationTokenResponse { throttle: throttle_time_ms; codes: error_code; }
    SaslAuthenticateResponse { message: error_message; codes: error_code; }
    SaslHandshakeResponse { codes: error_code; }
    ShareAcknowledgeResponse { throttle: throttle_time_ms; message: error_message; codes: error_code, responses.partitions.error_code; }
    ShareFetchResponse { throttle: throttle_time_ms; message: error_message; codes: error_code, responses.partitions.error_code; }
    ShareGroupDescribeResponse { throttle: throttle_time_ms; message: groups.error_message; codes: groups.error_code; }
    ShareGroupHeartbeatResponse { throttle: throttle_time_ms; message: error_message; codes: error_code; }
    StopReplicaResponse { codes: error_code, partition_errors.error_code; }
    StreamsGroupDescribeResponse { throttle: throttle_time_ms; message: groups.error_message; codes: groups.error_code; }
    SyncGroupResponse { throttle: throttle_time_ms; codes: error_code; }
    TxnOffsetCommitResponse { throttle: throttle_time_ms; codes: topics.partitions.error_code; }
    UnregisterBrokerResponse { throttle: throttle_time_ms; message: error_message; codes: error_code; }
    UnregisterControllerResponse { throttle: throttle_time_ms; message: error_message; codes: error_code; }
    UpdateFeaturesResponse { throttle: throttle_time_ms; message: error_message; codes: error_code, results.error_code; }
    UpdateMetadataResponse { codes: error_code; }
    WriteShareGroupStateResponse { codes: results.partitions.error_code; }
    WriteTxnMarkersResponse { codes: markers.topics.partitions.error_code; }
}
