//! The enums that rdkafka takes from `rdkafka-sys`.

#![allow(
    missing_docs,
    non_camel_case_types,
    reason = "the variants are constants of Kafka and librdkafka"
)]

mod error_code;

pub use error_code::{RDKafkaErrorCode, RDKafkaRespErr};

/// Whether a property was accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RDKafkaConfRes {
    RD_KAFKA_CONF_UNKNOWN = -2,
    RD_KAFKA_CONF_INVALID,
    RD_KAFKA_CONF_OK,
}

/// The kind of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RDKafkaType {
    RD_KAFKA_PRODUCER,
    RD_KAFKA_CONSUMER,
}

/// Kafka's APIs, in the order of their keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i16)]
#[non_exhaustive]
pub enum RDKafkaApiKey {
    Produce,
    Fetch,
    ListOffsets,
    Metadata,
    LeaderAndIsr,
    StopReplica,
    UpdateMetadata,
    ControlledShutdown,
    OffsetCommit,
    OffsetFetch,
    FindCoordinator,
    JoinGroup,
    Heartbeat,
    LeaveGroup,
    SyncGroup,
    DescribeGroups,
    ListGroups,
    SaslHandshake,
    ApiVersion,
    CreateTopics,
    DeleteTopics,
    DeleteRecords,
    InitProducerId,
    OffsetForLeaderEpoch,
    AddPartitionsToTxn,
    AddOffsetsToTxn,
    EndTxn,
    WriteTxnMarkers,
    TxnOffsetCommit,
    DescribeAcls,
    CreateAcls,
    DeleteAcls,
    DescribeConfigs,
    AlterConfigs,
    AlterReplicaLogDirs,
    DescribeLogDirs,
    SaslAuthenticate,
    CreatePartitions,
    CreateDelegationToken,
    RenewDelegationToken,
    ExpireDelegationToken,
    DescribeDelegationToken,
    DeleteGroups,
    ElectLeaders,
    IncrementalAlterConfigs,
    AlterPartitionReassignments,
    ListPartitionReassignments,
    OffsetDelete,
    DescribeClientQuotas,
    AlterClientQuotas,
    DescribeUserScramCredentials,
    AlterUserScramCredentials,
    Vote,
    BeginQuorumEpoch,
    EndQuorumEpoch,
    DescribeQuorum,
    AlterIsr,
    UpdateFeatures,
    Envelope,
}

impl From<RDKafkaApiKey> for i16 {
    fn from(key: RDKafkaApiKey) -> Self {
        key as Self
    }
}
