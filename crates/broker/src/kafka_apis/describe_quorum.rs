//! DescribeQuorum (key 55), versions 0 to 2.
//!
//! There is no KRaft quorum, so this describes the registry: the leader is the controller, the
//! voters are the brokers, and the high watermark is the number of the last change. Live brokers
//! share the registry, so they never lag.

use milena_protocol::messages::describe_quorum_response::{PartitionData, ReplicaState, TopicData};
use milena_protocol::messages::{DescribeQuorumRequest, DescribeQuorumResponse};
use milena_protocol::{ErrorCode, Uuid};

use super::{ApiRow, RequestContext, each, row};
use crate::node::BrokerContext;

pub(super) const API: ApiRow =
    row!(DescribeQuorumRequest, 0..=2, inline, [Describe on cluster], error_code);

fn handle(context: &RequestContext, request: DescribeQuorumRequest) -> DescribeQuorumResponse {
    let topics = each(&request.topics, |topic| {
        // Like Kafka, describe the metadata log only if it is the only partition in the request.
        let is_metadata_log = topic.topic_name == "__cluster_metadata"
            && request.topics.len() == 1
            && topic.partitions.len() == 1;
        let partitions = each(&topic.partitions, |partition| match partition.partition_index {
            0 if is_metadata_log => describe(&context.broker),
            partition_index => PartitionData {
                partition_index,
                error_code: ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                ..Default::default()
            },
        });
        TopicData { topic_name: topic.topic_name.clone(), partitions }
    });
    DescribeQuorumResponse { topics, ..Default::default() }
}

fn describe(broker: &BrokerContext) -> PartitionData {
    let view = broker.registry.watch().borrow().clone();
    let Some(controller) = view.controller else {
        return PartitionData {
            error_code: ErrorCode::NOT_LEADER_OR_FOLLOWER,
            ..Default::default()
        };
    };

    let high_watermark = broker.configs.load().version.cast_signed();
    let now_ms = broker.clock.now_ms();
    let state = broker.registry.cluster_state();
    let voters = state.registered_brokers().map(|replica_id| {
        let (log_end_offset, at) = if view.brokers.contains_key(&replica_id) {
            (high_watermark, now_ms)
        } else {
            (-1, -1)
        };
        ReplicaState {
            replica_id,
            replica_directory_id: Uuid::ZERO,
            log_end_offset,
            last_fetch_timestamp: at,
            last_caught_up_timestamp: at,
        }
    });

    PartitionData {
        leader_id: controller.id,
        leader_epoch: controller.epoch,
        high_watermark,
        current_voters: voters.collect(),
        ..Default::default()
    }
}
