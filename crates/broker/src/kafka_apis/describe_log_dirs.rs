//! DescribeLogDirs (key 35), versions 1 to 5.
//!
//! Returns the one log directory of the broker, with the size of each log in it, or
//! KAFKA_STORAGE_ERROR after it has failed. Not supported: cordoned directories (KIP-1066). A
//! directory in memory has no total and usable bytes.

use std::collections::{BTreeMap, BTreeSet};

use milena_protocol::ErrorCode;
use milena_protocol::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use milena_protocol::messages::{
    DescribableLogDirTopic, DescribeLogDirsRequest, DescribeLogDirsResponse,
};

use super::{ApiRow, RequestContext, row};
use crate::os::{VolumeBytes, volume_bytes};

pub(super) const API: ApiRow =
    row!(DescribeLogDirsRequest, 1..=5, blocking, [Describe on cluster], error_code);

/// `DescribeLogDirsResponse.UNKNOWN_VOLUME_BYTES`.
const UNKNOWN_VOLUME_BYTES: i64 = -1;

fn handle(context: &RequestContext, request: DescribeLogDirsRequest) -> DescribeLogDirsResponse {
    let replicas = &context.broker.replica_manager;
    let offline = replicas.is_offline();
    let requested: Option<BTreeSet<(&str, i32)>> =
        request.topics.as_ref().map(|topics| topics.iter().flat_map(partitions).collect());

    let mut topics: BTreeMap<String, Vec<DescribeLogDirsPartition>> = BTreeMap::new();
    for log in replicas.logs().logs().into_iter().filter(|_| !offline) {
        let name = log.topic_partition();
        if let Some(requested) = &requested
            && !requested.contains(&(&*name.topic, name.partition))
        {
            continue;
        }

        let reader = log.reader();
        let partition = replicas.partition(&name.topic, name.partition);
        let high_watermark = partition.map_or(0, |partition| partition.high_watermark());
        topics.entry(name.topic.clone()).or_default().push(DescribeLogDirsPartition {
            partition_index: name.partition,
            partition_size: i64::try_from(reader.size()).unwrap_or(i64::MAX),
            // Records that this replica is known to lack (`ReplicaManager.getLogEndOffsetLag`).
            offset_lag: (high_watermark - reader.log_end_offset()).max(0),
            is_future_key: false,
        });
    }
    let topics =
        topics.into_iter().map(|(name, partitions)| DescribeLogDirsTopic { name, partitions });

    let is_on_disk = context.broker.config.file_system.uses_descriptors() && !offline;
    let volume = if is_on_disk { volume_bytes(replicas.logs().dir()) } else { None };
    let volume =
        volume.unwrap_or(VolumeBytes { total: UNKNOWN_VOLUME_BYTES, usable: UNKNOWN_VOLUME_BYTES });

    let dir = DescribeLogDirsResult {
        error_code: if offline { ErrorCode::KAFKA_STORAGE_ERROR } else { ErrorCode::NONE },
        log_dir: replicas.logs().dir().display().to_string(),
        topics: topics.collect(),
        total_bytes: volume.total,
        usable_bytes: volume.usable,
        is_cordoned: false,
    };
    DescribeLogDirsResponse { results: vec![dir], ..Default::default() }
}

fn partitions(topic: &DescribableLogDirTopic) -> impl Iterator<Item = (&str, i32)> {
    topic.partitions.iter().map(|partition| (&*topic.topic, *partition))
}
