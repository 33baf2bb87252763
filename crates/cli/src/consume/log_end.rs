//! Lets `-e` (exit at the end) finish a partition that will never deliver a record at the expected
//! end offset.
//!
//! That happens after auto.offset.reset has moved the position, in a topic that was recreated, and
//! within an open transaction.

use milena::TopicPartition;
use milena::consumer::StartAt;

use crate::offsets::Offsets;

/// Returns those of `positions` that are at the end of their logs, according to ListOffsets. The
/// caller passes the partitions that have no lag.
///
/// The lag alone does not show that: a fetch from a new leader or from a follower can have an old
/// high watermark.
pub(super) async fn at_log_end(
    mut positions: Offsets,
    offsets_for: impl AsyncFnOnce(Vec<(TopicPartition, StartAt)>) -> milena::Result<Offsets>,
) -> milena::Result<Offsets> {
    if !positions.is_empty() {
        let wanted = positions.keys().map(|partition| (partition.clone(), StartAt::End)).collect();
        let ends = offsets_for(wanted).await?;
        positions
            .retain(|partition, position| ends.get(partition).is_some_and(|end| *position >= *end));
    }
    Ok(positions)
}
