//! ListOffsets.

use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic,
};

use super::{by_topic, of_topic};
use crate::cluster::TopicPartition;
use crate::network::Versioned;

// The special timestamps that only newer brokers know. Kafka: `ListOffsetsRequest`.
const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL_TIMESTAMP: i64 = -4;
const LATEST_TIERED_TIMESTAMP: i64 = -5;
const EARLIEST_PENDING_UPLOAD_TIMESTAMP: i64 = -6;

/// An offset that a partition's leader has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct OffsetAndTimestamp {
    /// The offset.
    pub offset: i64,
    /// The record's timestamp in milliseconds since the Unix epoch; -1 if the offset was not found
    /// by a timestamp.
    pub timestamp: i64,
    /// The leader epoch of the record, if known.
    pub leader_epoch: Option<i32>,
}

/// Returns a request for sorted partitions, each with its leader epoch and its timestamp.
///
/// `timeout_ms` limits the broker's search in remote storage.
pub(crate) fn list_offsets_request<'a>(
    partitions: impl Iterator<Item = (&'a TopicPartition, Option<i32>, i64)>,
    is_read_committed: bool,
    timeout_ms: i32,
) -> Versioned<ListOffsetsRequest> {
    let mut min_timestamp = 0;
    let entries = partitions.map(|(at, leader_epoch, timestamp)| {
        min_timestamp = timestamp.min(min_timestamp);
        let current_leader_epoch = leader_epoch.unwrap_or(-1);
        let entry =
            ListOffsetsPartition { partition_index: at.partition, current_leader_epoch, timestamp };
        (at, entry)
    });
    let topics =
        by_topic(entries).map(|(name, partitions)| ListOffsetsTopic { name, partitions }).collect();

    // An older broker would mistake a special timestamp value for a real time.
    let first_version = match min_timestamp {
        MAX_TIMESTAMP => 7,
        EARLIEST_LOCAL_TIMESTAMP => 8,
        LATEST_TIERED_TIMESTAMP => 9,
        EARLIEST_PENDING_UPLOAD_TIMESTAMP => 11,
        _ => 0,
    };

    let isolation_level = is_read_committed.into();
    Versioned::new(ListOffsetsRequest { replica_id: -1, isolation_level, topics, timeout_ms })
        .at_least(first_version)
}

/// Returns the result of each partition in a response. `None` if the partition has no such offset.
pub(crate) fn listed_offsets(
    response: ListOffsetsResponse,
) -> impl Iterator<Item = (TopicPartition, Result<Option<OffsetAndTimestamp>, ErrorCode>)> {
    response.topics.into_iter().flat_map(|topic| {
        of_topic(topic.name, topic.partitions, |entry| {
            let leader_epoch = (entry.leader_epoch >= 0).then_some(entry.leader_epoch);
            let found = OffsetAndTimestamp {
                offset: entry.offset,
                timestamp: entry.timestamp,
                leader_epoch,
            };
            let found = (entry.offset >= 0).then_some(found);

            let result = if entry.error_code.is_ok() { Ok(found) } else { Err(entry.error_code) };
            (entry.partition_index, result)
        })
    })
}
