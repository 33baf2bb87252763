//! throttle_time_ms: the time without further requests that a broker demands because of a quota (KIP-219).

use std::time::Duration;

use milena_protocol::{ApiKey, Decoder};

use crate::network::Response;

/// The throttle time in a response. Reads only this field.
pub(super) fn throttle_time(api: ApiKey, response: &Response) -> Duration {
    if first_version(api).is_none_or(|first| response.version < first) {
        return Duration::ZERO;
    }
    let millis = Decoder::new(response.body.clone()).i32("throttle_time_ms").unwrap_or(0);
    Duration::from_millis(u64::try_from(millis).unwrap_or(0))
}

/// The first version in which the client itself must pause. Before it, the broker delayed the response. The responses of these APIs start
/// with throttle_time_ms (Kafka: `AbstractResponse.shouldClientThrottle`).
const fn first_version(api: ApiKey) -> Option<i16> {
    match api {
        ApiKey::Fetch => Some(8),
        ApiKey::Metadata => Some(6),
        ApiKey::OffsetCommit | ApiKey::OffsetFetch => Some(4),
        ApiKey::CreateTopics | ApiKey::JoinGroup | ApiKey::ListOffsets => Some(3),
        ApiKey::DeleteTopics
        | ApiKey::DescribeConfigs
        | ApiKey::DescribeGroups
        | ApiKey::FindCoordinator
        | ApiKey::Heartbeat
        | ApiKey::LeaveGroup
        | ApiKey::ListGroups
        | ApiKey::OffsetForLeaderEpoch
        | ApiKey::SyncGroup => Some(2),
        ApiKey::CreateAcls
        | ApiKey::CreatePartitions
        | ApiKey::DeleteAcls
        | ApiKey::DeleteGroups
        | ApiKey::DeleteRecords
        | ApiKey::DescribeAcls
        | ApiKey::DescribeLogDirs
        | ApiKey::InitProducerId => Some(1),
        ApiKey::AlterClientQuotas
        | ApiKey::AddRaftVoter
        | ApiKey::AlterReplicaLogDirs
        | ApiKey::AlterShareGroupOffsets
        | ApiKey::AlterUserScramCredentials
        | ApiKey::DeleteShareGroupOffsets
        | ApiKey::DescribeShareGroupOffsets
        | ApiKey::DescribeTransactions
        | ApiKey::DescribeUserScramCredentials
        | ApiKey::ListConfigResources
        | ApiKey::ListTransactions
        | ApiKey::RemoveRaftVoter
        | ApiKey::ShareGroupDescribe
        | ApiKey::StreamsGroupDescribe
        | ApiKey::UnregisterBroker
        | ApiKey::UnregisterController
        | ApiKey::UpdateFeatures
        | ApiKey::AlterPartitionReassignments
        | ApiKey::ConsumerGroupDescribe
        | ApiKey::ConsumerGroupHeartbeat
        | ApiKey::DescribeClientQuotas
        | ApiKey::DescribeCluster
        | ApiKey::DescribeProducers
        | ApiKey::DescribeTopicPartitions
        | ApiKey::ElectLeaders
        | ApiKey::IncrementalAlterConfigs
        | ApiKey::ListPartitionReassignments => Some(0),
        _ => None,
    }
}
