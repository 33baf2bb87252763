//! [`PartitionView`]: what one response says about a partition.

use std::sync::atomic::Ordering;

use milena_protocol::ErrorCode;
use milena_storage::LogView;

use super::Partition;

/// The log of a partition with its offsets, at one moment. Call [`check`](Self::check) after the last read.
#[derive(Debug)]
pub(crate) struct PartitionView<'a> {
    pub(crate) log: LogView,
    pub(crate) high_watermark: i64,
    pub(crate) last_stable_offset: i64,
    partition: &'a Partition,
    truncation_steps: u64,
}

impl Partition {
    pub(crate) fn view(&self) -> PartitionView<'_> {
        let truncation_steps = self.truncation_steps.load(Ordering::SeqCst);
        let high_watermark = self.high_watermark();
        let last_stable_offset = self.reader().last_stable_offset(high_watermark);
        // After the offsets, so that the log has the markers of all transactions below them.
        let log = self.reader().view();
        PartitionView {
            high_watermark: high_watermark.max(log.log_start_offset()),
            last_stable_offset: last_stable_offset.max(log.log_start_offset()),
            log,
            partition: self,
            truncation_steps,
        }
    }
}

impl PartitionView<'_> {
    /// Checks that no truncation has changed the view.
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER, so that the client asks the leader.
    pub(crate) fn check(&self) -> Result<(), ErrorCode> {
        let steps = self.partition.truncation_steps.load(Ordering::SeqCst);
        let is_unchanged = steps == self.truncation_steps && steps.is_multiple_of(2);
        if is_unchanged { Ok(()) } else { Err(ErrorCode::NOT_LEADER_OR_FOLLOWER) }
    }
}
