//! The progress of a partition, and where it resumes.

use std::ops::Range;

use anyhow::{Context as _, ensure};
use milena::OffsetAndMetadata;
use serde::{Deserialize, Serialize};

/// The offsets in the source that were copied, and the offsets that their records have in the target. The source can have gaps, from
/// compaction and transactions. The target has none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct MirrorCheckpoint {
    source_topic_id: String,
    pub(super) source: Range<i64>,
    pub(super) target: Range<i64>,
}

impl MirrorCheckpoint {
    /// Returns the checkpoint to continue from. Without a stored one, that is the start of both logs.
    ///
    /// # Errors
    /// The stored checkpoint does not fit the logs.
    pub(super) fn resume(
        stored: Option<&OffsetAndMetadata>,
        source_topic_id: String,
        source_log: &Range<i64>,
        target_log: &Range<i64>,
    ) -> anyhow::Result<Self> {
        let Some(stored) = stored else {
            return Ok(Self {
                source_topic_id,
                source: source_log.start..source_log.start,
                target: target_log.start..target_log.start,
            });
        };
        let stored = serde_json::from_str(&stored.metadata).ok().filter(Self::is_valid);
        let stored = stored.context("the offset of the checkpoint group is not a checkpoint")?;
        ensure!(
            stored.source_topic_id == source_topic_id,
            "the target is the copy of another topic with this name"
        );
        ensure!(stored.source.end <= source_log.end, "the source has lost records that were already copied");
        ensure!(stored.target.end <= target_log.end, "the target has lost records that were already copied");
        ensure!(
            stored.source.end >= source_log.start || stored.target.end == target_log.end,
            "the source has deleted the records after the last checkpoint, so they cannot be counted"
        );
        Ok(stored)
    }

    fn is_valid(&self) -> bool {
        [&self.source, &self.target].iter().all(|range| (0..=range.end).contains(&range.start))
    }

    /// Returns the checkpoint as it is committed in the target.
    pub(super) fn to_offset(&self) -> OffsetAndMetadata {
        let mut offset = OffsetAndMetadata::from(self.target.end);
        offset.metadata = serde_json::json!(self).to_string();
        offset
    }

    pub(super) fn record_count(&self) -> u64 {
        self.target.end.abs_diff(self.target.start)
    }

    /// Whether [`translate`](Self::translate) needs the number of records before this offset to be exact.
    pub(super) fn needs_count(&self, offset: i64) -> bool {
        self.source.contains(&offset) && self.source.end.abs_diff(self.source.start) != self.record_count()
    }

    /// Returns the offset in the target for one in the source. `records_before` is the number of copied records before it.
    ///
    /// The count is too low if the source has removed records since the copy. A group then gets records again, but skips none.
    pub(super) fn translate(&self, offset: i64, records_before: i64) -> i64 {
        let from_end = self.target.end - (self.source.end - offset).max(0);
        from_end.max(self.target.start + records_before).min(self.target.end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checkpoint(source: Range<i64>, target: Range<i64>) -> MirrorCheckpoint {
        MirrorCheckpoint { source_topic_id: "id".to_owned(), source, target }
    }

    #[test]
    fn offsets_without_gaps_are_shifted() {
        let checkpoint = checkpoint(100..110, 5..15);
        assert!(!checkpoint.needs_count(104));
        assert_eq!([0, 100, 104, 110, 999].map(|offset| checkpoint.translate(offset, 0)), [5, 5, 9, 15, 15]);
    }

    #[test]
    fn offsets_with_gaps_are_counted() {
        let checkpoint = checkpoint(0..100, 0..10);
        assert!(checkpoint.needs_count(50) && !checkpoint.needs_count(100));
        assert_eq!(
            [(50, 3), (98, 0), (100, 0)].map(|(offset, count)| checkpoint.translate(offset, count)),
            [3, 8, 10]
        );
    }

    #[test]
    fn checkpoint_that_does_not_fit_the_logs_is_refused() {
        let stored = checkpoint(0..10, 0..10);
        let resume = |id: &str, source, target| {
            MirrorCheckpoint::resume(Some(&stored.to_offset()), id.to_owned(), &source, &target)
        };
        assert_eq!(resume("id", 0..20, 0..15).unwrap(), stored);
        for (id, source, target, expected) in [
            ("other", 0..20, 0..15, "another topic"),
            ("id", 0..9, 0..15, "source has lost"),
            ("id", 0..20, 0..9, "target has lost"),
            ("id", 11..20, 0..15, "cannot be counted"),
        ] {
            assert!(resume(id, source, target).unwrap_err().to_string().contains(expected), "{expected}");
        }
    }
}
