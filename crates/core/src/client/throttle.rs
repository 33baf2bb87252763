//! throttle_time_ms: the time without further requests that a broker demands because of a quota
//! (KIP-219).

use std::time::Duration;

use milena_protocol::ApiKey;
use milena_protocol::messages::{
    CreateDelegationTokenRequest, DescribeDelegationTokenRequest, ExpireDelegationTokenRequest,
    OffsetDeleteRequest, RenewDelegationTokenRequest,
};

use crate::network::Response;

/// The throttle time in a response. Most responses start with this field, so the rest is not
/// decoded.
pub(super) fn throttle_time(api: ApiKey, response: &Response) -> Duration {
    if first_version(api).is_none_or(|first| response.version < first) {
        return Duration::ZERO;
    }

    let millis = match api {
        ApiKey::CreateDelegationToken => {
            response.decode::<CreateDelegationTokenRequest>().map(|body| body.throttle_time_ms)
        }
        ApiKey::DescribeDelegationToken => {
            response.decode::<DescribeDelegationTokenRequest>().map(|body| body.throttle_time_ms)
        }
        ApiKey::ExpireDelegationToken => {
            response.decode::<ExpireDelegationTokenRequest>().map(|body| body.throttle_time_ms)
        }
        ApiKey::RenewDelegationToken => {
            response.decode::<RenewDelegationTokenRequest>().map(|body| body.throttle_time_ms)
        }
        ApiKey::OffsetDelete => {
            response.decode::<OffsetDeleteRequest>().map(|body| body.throttle_time_ms)
        }
        _ => response.decoder().i32("throttle_time_ms"),
    };

    Duration::from_millis(u64::try_from(millis.unwrap_or(0)).unwrap_or(0))
}

/// The first version in which the client itself must pause. Before it, the broker delayed the
/// response. Kafka: `AbstractResponse.shouldClientThrottle`.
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
        | ApiKey::CreateDelegationToken
        | ApiKey::DescribeDelegationToken
        | ApiKey::ExpireDelegationToken
        | ApiKey::RenewDelegationToken
        | ApiKey::AddOffsetsToTxn
        | ApiKey::AddPartitionsToTxn
        | ApiKey::EndTxn
        | ApiKey::TxnOffsetCommit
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
        | ApiKey::ShareAcknowledge
        | ApiKey::ShareFetch
        | ApiKey::ShareGroupDescribe
        | ApiKey::ShareGroupHeartbeat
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
        | ApiKey::OffsetDelete
        | ApiKey::ListPartitionReassignments => Some(0),
        // Telemetry is left out, because it must not delay records (behaviour admin_19).
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use milena_protocol::{Encoder, Message, messages};

    use super::*;

    #[test]
    fn connections_18_throttle_time_is_found_at_any_place() {
        macro_rules! assert_throttles {
            ($api:ident, $response:ident) => {
                let mut encoder = Encoder::new();
                let version = ApiKey::$api.stable_versions().max;
                let message = messages::$response { throttle_time_ms: 7, ..Default::default() };
                message.encode(&mut encoder, version).expect("valid");
                let body = encoder.finish().concat().into();
                let response = Response { version, body, elements_max: 0 };
                assert_eq!(throttle_time(ApiKey::$api, &response), Duration::from_millis(7));
            };
        }
        assert_throttles!(CreateDelegationToken, CreateDelegationTokenResponse);
        assert_throttles!(DescribeDelegationToken, DescribeDelegationTokenResponse);
        assert_throttles!(ExpireDelegationToken, ExpireDelegationTokenResponse);
        assert_throttles!(RenewDelegationToken, RenewDelegationTokenResponse);
        assert_throttles!(AddOffsetsToTxn, AddOffsetsToTxnResponse);
        assert_throttles!(AddPartitionsToTxn, AddPartitionsToTxnResponse);
        assert_throttles!(EndTxn, EndTxnResponse);
        assert_throttles!(TxnOffsetCommit, TxnOffsetCommitResponse);
        assert_throttles!(OffsetDelete, OffsetDeleteResponse);
    }
}
