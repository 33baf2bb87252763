//! Start positions that a consumer in transactions must commit, although it has read no record (transactions_80).
//!
//! With auto.offset.reset=latest or by_duration, the start depends on the time. If the group does not get it, the next member starts
//! later, and skips the records in between.

use milena_protocol::Uuid;

use super::FetchBuffer;
use super::buffered_partition::BufferedPartition;
use crate::cluster::TopicPartition;
use crate::consumer::{ConsumerConfig, FetchPosition, OffsetReset};

impl FetchBuffer {
    /// Notes the offset that the group has for a partition.
    pub(in crate::consumer) fn set_group_offset(&self, partition: &TopicPartition, offset: Option<i64>) {
        self.with(|state| {
            let Some(buffered) = state.partitions.get_mut(partition) else { return };
            buffered.group_offset = offset;
            if buffered.has_unread() {
                state.wake_reader(partition);
            }
        });
    }

    /// Returns the unsaved starts of partitions without returned records, with their topic ids.
    pub(in crate::consumer) fn unsaved_starts(&self) -> Vec<(TopicPartition, FetchPosition, Uuid)> {
        self.with(|state| {
            let start_of = |(partition, buffered): (&TopicPartition, &BufferedPartition)| {
                let start = buffered.unsaved_start(&self.config)?;
                Some((partition.clone(), start, buffered.progress.topic_id))
            };
            state.partitions.iter().filter_map(start_of).collect()
        })
    }
}

impl BufferedPartition {
    /// Returns the position, if no record was returned since the last commit and the group has another offset.
    pub(super) fn unsaved_start(&self, config: &ConsumerConfig) -> Option<FetchPosition> {
        let depends_on_time =
            matches!(config.offset_reset, Some(OffsetReset::Latest | OffsetReset::ByDuration(_)));
        let is_start = depends_on_time && self.progress.uncommitted().is_none();
        self.progress.position.filter(|position| is_start && self.group_offset != Some(position.offset))
    }
}
