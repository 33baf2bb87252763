//! WriteTxnMarkers (key 27), versions 1 and 2.
//!
//! Transaction coordinators send this request, and so do admin clients that abort a hanging
//! transaction. The response waits for the in-sync replicas.

use std::collections::BTreeSet;

use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    WritableTxnMarker, WritableTxnMarkerPartitionResult, WritableTxnMarkerResult,
    WritableTxnMarkerTopicResult, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};
use milena_protocol::records::EndTransactionMarker;
use milena_security::acl::AclOperation;
use milena_storage::TopicPartition;

use super::{ApiRow, RequestContext, each, row};
use crate::authorizer::{Resource, Rights};
use crate::coordinator::runtime::{ProducerInstance, TxnMarker};
use crate::node::transactions::write_markers;

pub(super) const API: ApiRow = row!(WriteTxnMarkersRequest, 1..=2, waits, [rights], error_response);

async fn handle(
    context: &RequestContext,
    request: WriteTxnMarkersRequest,
    rights: Rights,
) -> WriteTxnMarkersResponse {
    if !rights.allows(AclOperation::ClusterAction, Resource::Cluster)
        && let Err(denied) = rights.authorize(AclOperation::Alter, Resource::Cluster)
    {
        return error_response(&request, denied.code());
    }
    if request.markers.iter().any(|marker| marker.producer_id < 0 || marker.producer_epoch < 0) {
        return error_response(&request, ErrorCode::INVALID_REQUEST);
    }

    // A broker's client id has the attempt count that `MarkerFence` checks. It is not trusted from
    // other clients.
    let sender = context.head.client_id.as_deref().filter(|_| context.session.is_broker);
    let cluster = context.broker.registry.cluster_state();
    let existing = |topic: &str, number| {
        cluster.partition(topic, number).map(|_| TopicPartition::new(topic, number))
    };

    let mut markers = Vec::new();
    for requested in &request.markers {
        let marker = TxnMarker {
            producer: ProducerInstance::new(requested.producer_id, requested.producer_epoch),
            end: EndTransactionMarker {
                commit: requested.transaction_result,
                coordinator_epoch: requested.coordinator_epoch,
            },
            bumps_epoch: requested.transaction_version >= 2,
        };

        let mut partitions = BTreeSet::new();
        for topic in &requested.topics {
            partitions.extend(
                topic.partition_indexes.iter().filter_map(|number| existing(&topic.name, *number)),
            );
        }

        let written = write_markers(&context.broker, marker, partitions, sender).await;
        markers.push(result(requested, |topic, number| match existing(topic, number) {
            Some(name) => written[&name],
            None => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        }));
    }

    WriteTxnMarkersResponse { markers }
}

fn result(
    marker: &WritableTxnMarker,
    error_of: impl Fn(&str, i32) -> ErrorCode,
) -> WritableTxnMarkerResult {
    let topics = each(&marker.topics, |topic| WritableTxnMarkerTopicResult {
        name: topic.name.clone(),
        partitions: each(&topic.partition_indexes, |&partition_index| {
            WritableTxnMarkerPartitionResult {
                partition_index,
                error_code: error_of(&topic.name, partition_index),
            }
        }),
    });
    WritableTxnMarkerResult { producer_id: marker.producer_id, topics }
}

/// The response to a request that fails as a whole.
fn error_response(request: &WriteTxnMarkersRequest, code: ErrorCode) -> WriteTxnMarkersResponse {
    WriteTxnMarkersResponse {
        markers: each(&request.markers, |marker| result(marker, |_, _| code)),
    }
}
