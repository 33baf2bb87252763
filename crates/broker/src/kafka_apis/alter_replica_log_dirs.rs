//! AlterReplicaLogDirs (key 34), versions 1 and 2. A broker has one log directory, so no replica
//! ever moves.

use std::path::Path;

use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult, AlterReplicaLogDirsRequest,
    AlterReplicaLogDirsResponse,
};

use super::{ApiRow, RequestContext, each, row};

pub(super) const API: ApiRow =
    row!(AlterReplicaLogDirsRequest, 1..=2, inline, [Alter on cluster], error_response);

fn handle(
    context: &RequestContext,
    request: AlterReplicaLogDirsRequest,
) -> AlterReplicaLogDirsResponse {
    let replicas = &context.broker.replica_manager;
    respond(&request, |path, topic, partition| match replicas.partition(topic, partition) {
        _ if Path::new(path) != replicas.logs().dir() => ErrorCode::LOG_DIR_NOT_FOUND,
        Ok(_) => ErrorCode::NONE,
        // With this error, kafka-reassign-partitions waits until the new replica exists.
        Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => ErrorCode::REPLICA_NOT_AVAILABLE,
        Err(code) => code,
    })
}

/// Creates the response with the same error for all parts of the request.
fn error_response(
    request: &AlterReplicaLogDirsRequest,
    code: ErrorCode,
) -> AlterReplicaLogDirsResponse {
    respond(request, |_, _, _| code)
}

fn respond(
    request: &AlterReplicaLogDirsRequest,
    code_of: impl Fn(&str, &str, i32) -> ErrorCode,
) -> AlterReplicaLogDirsResponse {
    let results = request.dirs.iter().flat_map(|dir| {
        each(&dir.topics, |topic| AlterReplicaLogDirTopicResult {
            topic_name: topic.name.clone(),
            partitions: each(&topic.partitions, |&partition_index| {
                AlterReplicaLogDirPartitionResult {
                    partition_index,
                    error_code: code_of(&dir.path, &topic.name, partition_index),
                }
            }),
        })
    });
    AlterReplicaLogDirsResponse { results: results.collect(), ..Default::default() }
}
