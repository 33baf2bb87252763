//! [`DefaultStarts`]: warns when a group skips records only because `latest` is the default of
//! auto.offset.reset.
//!
//! A client cannot tell a new group from one whose offsets have expired. Suppose that a service was
//! down for more than the seven days of offsets.retention.minutes. Its group then has no offsets,
//! starts at the end, and skips everything that was written meanwhile. A user who has set `latest`
//! wants that, but a user who has set nothing probably does not know about it.
//!
//! The same happens to a running group when its topic grows. The producers may write to the new
//! partition before the group learns of it, and the group has no offset there.

use std::collections::BTreeMap;

use crate::cluster::TopicPartition;
use crate::warnings::Warnings;

/// Partitions without a committed offset that have started at the end of their log. Partitions with
/// the same leader are reported in one warning.
#[derive(Debug, Default)]
pub(super) struct DefaultStarts {
    /// The positions of the partitions whose log start offset is not known yet.
    positions: BTreeMap<TopicPartition, i64>,
    /// For the next warning: the number of offsets that each partition has skipped.
    skipped: BTreeMap<TopicPartition, i64>,
}

impl DefaultStarts {
    pub(super) fn add(&mut self, partition: &TopicPartition, position: i64) {
        // A log that ends at 0 has no record to skip.
        if position > 0 {
            self.positions.insert(partition.clone(), position);
        }
    }

    pub(super) fn partitions(&self) -> impl Iterator<Item = &TopicPartition> {
        self.positions.keys()
    }

    pub(super) fn note_log_start(&mut self, partition: TopicPartition, log_start: Option<i64>) {
        if let Some(position) = self.positions.remove(&partition)
            && let Some(log_start) = log_start
            && log_start < position
        {
            self.skipped.insert(partition, position.saturating_sub(log_start));
        }
    }

    /// Logs one warning for all partitions that were found to have skipped records since the last
    /// call.
    pub(super) fn warn(&mut self, group: &str, warnings: &Warnings) {
        let skipped = std::mem::take(&mut self.skipped);
        let Some(first) = skipped.keys().next() else { return };

        let others = if skipped.len() > 1 {
            format!(" and {} more", skipped.len() - 1)
        } else {
            String::new()
        };
        // Compaction and transaction markers leave offsets without records, so this is an upper
        // bound.
        let records = skipped.values().copied().fold(0, i64::saturating_add);

        warnings.warn_of_reset(&format!(
            "group `{group}` has no committed offset for {first}{others}, so it starts at the end \
             and skips up to {records} records, because auto.offset.reset is `latest` by default. \
             The group is new, the partition was added to its topic, or the group's offsets have \
             expired. To read these records, stop the group and reset its offsets. Set \
             auto.offset.reset to choose the start yourself, which also ends this warning"
        ));
    }
}
