//! ListOffsets (key 2), versions 1 to 11.
//!
//! Supported timestamps: latest (−1), earliest (−2), the record with the largest timestamp (−3,
//! from version 7), earliest local (−4, from version 8), or a time: the first record at or after
//! it. Tiered storage is not supported: latest tiered (−5, from version 9) and earliest pending
//! upload (−6, from version 11) return no offset, like Kafka without tiered storage.

use milena_protocol::ErrorCode;
use milena_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use milena_protocol::messages::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse};
use milena_security::acl::AclOperation;
use milena_storage::TimestampAndOffset;

use super::{ApiRow, RequestContext, each, repeated, row};
use crate::authorizer::{Authorized, Resource, Rights};
use crate::replica_manager::error_code;

pub(super) const API: ApiRow = row!(ListOffsetsRequest, 1..=11, blocking, [rights], error_response);

/// `ListOffsetsRequest.*_TIMESTAMP`.
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;
const EARLIEST_PENDING_UPLOAD: i64 = -6;

const READ_UNCOMMITTED: i8 = 0;
const READ_COMMITTED: i8 = 1;
/// The replica id of consumers.
const CONSUMER: i32 = -1;
/// The first version with OFFSET_NOT_AVAILABLE (KIP-207).
const OFFSET_NOT_AVAILABLE_VERSION: i16 = 5;
const UNKNOWN: i64 = -1;

/// Runs on a blocking thread, because the search for a timestamp may read and decompress a batch.
fn handle(
    context: &RequestContext,
    request: ListOffsetsRequest,
    rights: Rights,
) -> ListOffsetsResponse {
    // As in Kafka, an unknown isolation level is an error only if there is a topic to read, and its
    // code is UNKNOWN_SERVER_ERROR.
    let is_known_isolation = (READ_UNCOMMITTED..=READ_COMMITTED).contains(&request.isolation_level);
    if !is_known_isolation
        && request.topics.iter().any(|topic| rights.can_describe_topic(&topic.name))
    {
        return error_response(&request, ErrorCode::UNKNOWN_SERVER_ERROR);
    }

    let reader = match request.isolation_level {
        // Replicas and debugging consumers (−2) read up to the log end offset.
        _ if request.replica_id != CONSUMER => Reader::Replica,
        READ_COMMITTED => Reader::Committed,
        _ => Reader::Uncommitted,
    };

    // Reject partitions that are listed twice, as Kafka does. Otherwise one request could
    // decompress the same batch 100,000 times.
    let repeated = repeated(request.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|requested| (requested.partition_index, topic.name.as_str()))
    }));

    let topics = request.topics.iter().map(|topic| {
        let name = rights
            .authorize(AclOperation::Describe, Resource::Topic(&topic.name))
            .map_err(ErrorCode::from);
        let response = |requested: &ListOffsetsPartition| {
            let found = name.and_then(|name| {
                if repeated.contains(&(requested.partition_index, name.name())) {
                    return Err(ErrorCode::INVALID_REQUEST);
                }
                partition_offset(context, name, requested, reader)
            });
            let (error_code, found) = match found {
                Ok(found) => (ErrorCode::NONE, found),
                Err(code) => (code, NOTHING),
            };

            ListOffsetsPartitionResponse {
                partition_index: requested.partition_index,
                error_code,
                timestamp: found.timestamp,
                offset: found.offset,
                // The field exists since version 4.
                leader_epoch: if context.version() >= 4 { found.leader_epoch } else { -1 },
            }
        };

        let partitions = each(&topic.partitions, response);
        ListOffsetsTopicResponse { name: topic.name.clone(), partitions }
    });
    ListOffsetsResponse { topics: topics.collect(), ..Default::default() }
}

/// The kind of client, which decides up to which offset it can read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reader {
    Replica,
    Committed,
    Uncommitted,
}

const NOTHING: TimestampAndOffset =
    TimestampAndOffset { timestamp: UNKNOWN, offset: UNKNOWN, leader_epoch: -1 };

fn partition_offset(
    context: &RequestContext,
    topic: Authorized<'_>,
    requested: &ListOffsetsPartition,
    client: Reader,
) -> Result<TimestampAndOffset, ErrorCode> {
    if context.version() < first_version(requested.timestamp) {
        return Err(ErrorCode::UNSUPPORTED_VERSION);
    }

    let partition = context.broker.partition(topic, requested.partition_index)?;
    let view = partition.view();
    partition.check_leader(requested.current_leader_epoch)?;
    let bound = match client {
        Reader::Replica => view.log.log_end_offset(),
        Reader::Committed => view.last_stable_offset,
        Reader::Uncommitted => view.high_watermark,
    };

    // A new leader's high watermark may still be lower than an offset that the previous leader
    // returned. Refuse until it has caught up, so that offsets never go backwards (KIP-207).
    let asks_for_start = [EARLIEST, EARLIEST_LOCAL].contains(&requested.timestamp);
    if client != Reader::Replica
        && !asks_for_start
        && !partition.is_known_high_watermark(view.high_watermark)
    {
        return Err(if context.version() >= OFFSET_NOT_AVAILABLE_VERSION {
            ErrorCode::OFFSET_NOT_AVAILABLE
        } else {
            ErrorCode::LEADER_NOT_AVAILABLE
        });
    }

    let found = match requested.timestamp {
        // Return the epoch of the next record.
        LATEST => return Ok(position(bound, partition.leader_epoch())),
        EARLIEST | EARLIEST_LOCAL => {
            let start = view.log.log_start_offset();
            return Ok(position(start, partition.epoch_for_offset(start)));
        }
        LATEST_TIERED | EARLIEST_PENDING_UPLOAD => return Ok(NOTHING),
        MAX_TIMESTAMP => view.log.offset_of_max_timestamp(),
        time => view.log.offset_for_timestamp(time),
    };

    view.check()?;
    match found {
        Ok(found) => Ok(found.filter(|found| found.offset < bound).unwrap_or(NOTHING)),
        Err(error) => {
            tracing::error!(
                partition = %partition.name(),
                %error,
                "cannot search the log for a timestamp"
            );
            Err(error_code(&error))
        }
    }
}

fn position(offset: i64, leader_epoch: i32) -> TimestampAndOffset {
    TimestampAndOffset { timestamp: UNKNOWN, offset, leader_epoch }
}

/// Returns the first version that supports this timestamp. A negative value without a special
/// meaning is supported by no version.
fn first_version(timestamp: i64) -> i16 {
    match timestamp {
        MAX_TIMESTAMP => 7,
        EARLIEST_LOCAL => 8,
        LATEST_TIERED => 9,
        EARLIEST_PENDING_UPLOAD => 11,
        ..EARLIEST_PENDING_UPLOAD => i16::MAX,
        _ => API.versions.min,
    }
}

/// Creates the response with the same error for all parts of the request.
fn error_response(request: &ListOffsetsRequest, code: ErrorCode) -> ListOffsetsResponse {
    let topics = each(&request.topics, |topic| ListOffsetsTopicResponse {
        name: topic.name.clone(),
        partitions: each(&topic.partitions, |requested| ListOffsetsPartitionResponse {
            partition_index: requested.partition_index,
            error_code: code,
            ..Default::default()
        }),
    });
    ListOffsetsResponse { topics, ..Default::default() }
}
