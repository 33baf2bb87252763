//! AlterPartition (key 56), versions 2 and 3. Handled by the controller, on the inter-broker
//! listener only.
//!
//! Not supported: `leader_recovery_state`. A leader from an unclean election has nothing to recover
//! here.

use milena_protocol::messages::alter_partition_request::{
    PartitionData as RequestedPartition, TopicData as RequestedTopic,
};
use milena_protocol::messages::alter_partition_response::{PartitionData, TopicData};
use milena_protocol::messages::{AlterPartitionRequest, AlterPartitionResponse};
use milena_protocol::{ErrorCode, Uuid};

use super::{ApiRow, RequestContext, row};
use crate::cluster_state::PartitionRegistration;
use crate::control_plane::controller::IsrChange;

pub(super) const API: ApiRow = row!(AlterPartitionRequest, 2..=3, waits, [brokers], error_code);

async fn handle(
    context: &RequestContext,
    request: AlterPartitionRequest,
) -> AlterPartitionResponse {
    let refused = |error_code| AlterPartitionResponse { error_code, ..Default::default() };
    let requested: Vec<(Uuid, Vec<i32>)> = request.topics.iter().map(partition_numbers).collect();
    let changes = request.topics.into_iter().flat_map(changes).collect();

    let controller = &context.broker.controller;
    let responses =
        match controller.alter_partition(request.broker_id, request.broker_epoch, changes).await {
            Ok(responses) => responses,
            Err(error) => return refused(error.code),
        };

    // The controller returns one flat list, in the order of the request.
    let mut responses = responses.into_iter();
    let topics = requested.into_iter().map(|(topic_id, partition_numbers)| TopicData {
        topic_id,
        partitions: partition_numbers.into_iter().zip(&mut responses).map(to_response).collect(),
    });
    AlterPartitionResponse { topics: topics.collect(), ..Default::default() }
}

fn partition_numbers(topic: &RequestedTopic) -> (Uuid, Vec<i32>) {
    (topic.topic_id, topic.partitions.iter().map(|partition| partition.partition_index).collect())
}

fn changes(topic: RequestedTopic) -> impl Iterator<Item = IsrChange> {
    let topic_id = topic.topic_id;
    topic.partitions.into_iter().map(move |requested: RequestedPartition| {
        // Version 2 has no broker epochs.
        let without_epochs = requested.new_isr.into_iter().map(|id| (id, -1));
        let with_epochs = requested
            .new_isr_with_epochs
            .into_iter()
            .map(|state| (state.broker_id, state.broker_epoch));
        IsrChange {
            topic_id,
            partition: requested.partition_index,
            leader_epoch: requested.leader_epoch,
            partition_epoch: requested.partition_epoch,
            isr: without_epochs.chain(with_epochs).collect(),
        }
    })
}

fn to_response(
    (partition_index, response): (i32, Result<PartitionRegistration, ErrorCode>),
) -> PartitionData {
    match response {
        Ok(state) => PartitionData {
            partition_index,
            leader_id: state.leader,
            leader_epoch: state.leader_epoch,
            isr: state.isr,
            partition_epoch: state.partition_epoch,
            ..Default::default()
        },
        Err(error_code) => PartitionData { partition_index, error_code, ..Default::default() },
    }
}
