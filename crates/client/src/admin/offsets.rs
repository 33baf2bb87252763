//! The calls for the logs of partitions.

use milena_core::admin::{CallOptions, ItemCall, ItemError, ItemResults, ItemRoute, calls};
use milena_core::cluster::TopicPartition;
use milena_core::requests::{OffsetAndTimestamp, by_topic, of_topic};
use milena_protocol::messages::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsResponse, DeleteRecordsTopic,
};

use super::client::Admin;
use super::{AdminRequest, ListOffsetsOptions, PerItem};

/// Selects an offset of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum OffsetSpec {
    /// The first offset in the log (the log start offset).
    Earliest,
    /// The high watermark: the offset after the last record that consumers can read.
    Latest,
    /// The first record with this timestamp or a later one, in milliseconds since the Unix epoch.
    AtTimestamp(i64),
    /// The record with the largest timestamp (KIP-734).
    MaxTimestamp,
    /// The first offset on the leader's own disk (KIP-405).
    EarliestLocal,
    /// The last offset in remote storage (KIP-1005).
    LatestTiered,
    /// The first offset that is not in remote storage yet (KIP-1023).
    EarliestPendingUpload,
}

impl OffsetSpec {
    pub(crate) const fn to_wire(self) -> i64 {
        match self {
            Self::Earliest => -2,
            Self::Latest => -1,
            Self::MaxTimestamp => -3,
            Self::EarliestLocal => -4,
            Self::LatestTiered => -5,
            Self::EarliestPendingUpload => -6,
            // Negative numbers have a special meaning in the request. No record has a negative
            // timestamp.
            Self::AtTimestamp(millis) if millis < 0 => 0,
            Self::AtTimestamp(millis) => millis,
        }
    }
}

impl Admin {
    /// Returns offsets of partitions. None if no record has the requested timestamp or a later one.
    pub fn list_offsets(
        &self,
        partitions: impl IntoIterator<Item = (TopicPartition, OffsetSpec)>,
    ) -> AdminRequest<PerItem<TopicPartition, Option<i64>>, ListOffsetsOptions> {
        self.list_offsets_with_timestamps(partitions).and_then(|results| {
            let offset_of = |found: Option<OffsetAndTimestamp>| found.map(|found| found.offset);
            Ok(results.map(offset_of))
        })
    }

    /// Like [`list_offsets`](Self::list_offsets), with the timestamp and the leader epoch of each
    /// record.
    pub fn list_offsets_with_timestamps(
        &self,
        partitions: impl IntoIterator<Item = (TopicPartition, OffsetSpec)>,
    ) -> AdminRequest<PerItem<TopicPartition, Option<OffsetAndTimestamp>>, ListOffsetsOptions> {
        let timestamps =
            partitions.into_iter().map(|(partition, spec)| (partition, spec.to_wire()));
        self.request_items(calls::list_offsets(timestamps.collect()))
    }

    /// Deletes the records before an offset, and returns the new log start offset. The offset -1
    /// means the high watermark.
    pub fn delete_records(
        &self,
        offsets: impl IntoIterator<Item = (TopicPartition, i64)>,
    ) -> AdminRequest<PerItem<TopicPartition, i64>> {
        self.request_items(ItemCall::with_inputs(
            ItemRoute::leaders(),
            offsets,
            |offsets, options| delete_records_request(&offsets, options),
            |_, response| Ok(log_start_offsets(response)),
        ))
    }
}

fn delete_records_request(
    offsets: &[(TopicPartition, i64)],
    options: CallOptions,
) -> DeleteRecordsRequest {
    let entries = offsets.iter().map(|(partition, offset)| {
        let entry =
            DeleteRecordsPartition { partition_index: partition.partition, offset: *offset };
        (partition, entry)
    });
    let topics =
        by_topic(entries).map(|(name, partitions)| DeleteRecordsTopic { name, partitions });
    DeleteRecordsRequest { topics: topics.collect(), timeout_ms: options.timeout_ms }
}

/// Returns the new log start offset of each partition, which the protocol calls the low watermark.
fn log_start_offsets(response: DeleteRecordsResponse) -> impl ItemResults<TopicPartition, i64> {
    response.topics.into_iter().flat_map(|topic| {
        of_topic(topic.name, topic.partitions, |partition| {
            let checked = ItemError::check(partition.error_code, None);
            (partition.partition_index, checked.map(|()| partition.low_watermark))
        })
    })
}
