//! DescribeProducers (key 61), version 0.
//!
//! Lists the idempotent and transactional producers of partitions. Followers answer too, as in
//! Kafka.

use std::collections::{BTreeMap, BTreeSet};

use milena_protocol::ErrorCode;
use milena_protocol::messages::describe_producers_response::{
    PartitionResponse, ProducerState, TopicResponse,
};
use milena_protocol::messages::{DescribeProducersRequest, DescribeProducersResponse};
use milena_security::acl::AclOperation;

use super::{ApiRow, RequestContext, each, row};
use crate::authorizer::{Resource, Rights};
use crate::control_plane::controller::validate_topic_name;

pub(super) const API: ApiRow =
    row!(DescribeProducersRequest, 0..=0, blocking, [rights], error_response);

/// Runs on a blocking thread, because it waits for the locks of logs.
fn handle(
    context: &RequestContext,
    mut request: DescribeProducersRequest,
    rights: Rights,
) -> DescribeProducersResponse {
    // Each partition is described once, so that a short request cannot get a huge response.
    let mut seen = BTreeMap::<_, BTreeSet<_>>::new();
    for topic in &mut request.topics {
        let seen = seen.entry(topic.name.clone()).or_default();
        topic.partition_indexes.retain(|number| seen.insert(*number));
    }

    response(&request, |topic, number| {
        validate_topic_name(topic).map_err(|_| ErrorCode::INVALID_TOPIC_EXCEPTION)?;
        let topic = rights.authorize(AclOperation::Read, Resource::Topic(topic))?;
        let partition = context.broker.partition(topic, number)?;

        let log = partition.log().log().lock();
        let producers =
            log.producer_state().producers().map(|(producer_id, entry)| ProducerState {
                producer_id,
                producer_epoch: entry.producer_epoch.into(),
                last_sequence: entry.last_sequence(),
                last_timestamp: entry.last_timestamp,
                coordinator_epoch: entry.coordinator_epoch,
                current_txn_start_offset: entry.current_txn_first_offset.unwrap_or(-1),
            });
        Ok(producers.collect())
    })
}

fn response(
    request: &DescribeProducersRequest,
    describe: impl Fn(&str, i32) -> Result<Vec<ProducerState>, ErrorCode>,
) -> DescribeProducersResponse {
    let topics = each(&request.topics, |topic| TopicResponse {
        name: topic.name.clone(),
        partitions: each(&topic.partition_indexes, |&partition_index| {
            match describe(&topic.name, partition_index) {
                Ok(active_producers) => {
                    PartitionResponse { partition_index, active_producers, ..Default::default() }
                }
                Err(error_code) => {
                    PartitionResponse { partition_index, error_code, ..Default::default() }
                }
            }
        }),
    });
    DescribeProducersResponse { topics, ..Default::default() }
}

/// The response to a request that fails as a whole.
fn error_response(
    request: &DescribeProducersRequest,
    code: ErrorCode,
) -> DescribeProducersResponse {
    response(request, |_, _| Err(code))
}
