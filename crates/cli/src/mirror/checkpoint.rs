//! The progress of a partition.

use std::ops::Range;

use anyhow::{Context as _, ensure};
use milena::consumer::OffsetAndMetadata;
use serde::{Deserialize, Serialize};

/// The offsets in the source that were copied, and the offsets that their records have in the target.
///
/// The source can have gaps, from compaction and transactions. From one record to the next, the offset in the target never grows more
/// than the one in the source.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct MirrorCheckpoint {
    source_topic_id: String,
    pub(super) source: Range<i64>,
    pub(super) target: Range<i64>,
    /// The offset in the source and the timestamp of the last copied record. They show whether the source has replaced it.
    pub(super) last_record: Option<(i64, i64)>,
    /// The target has all tombstones that the source got before this time, in milliseconds since the Unix epoch.
    pub(super) tombstones_copied_at: Option<i64>,
    /// The user has chosen the start with `--continue-at`, so earlier offsets cannot be translated.
    #[serde(default)]
    has_unknown_prefix: bool,
}

impl MirrorCheckpoint {
    /// Returns a checkpoint without copied records.
    pub(super) fn new(source_topic_id: String, source: i64, target: i64) -> Self {
        Self { source_topic_id, source: source..source, target: target..target, ..Self::default() }
    }

    /// Like [`new`](Self::new), after records in the target that were not compared.
    pub(super) fn after_unknown_prefix(source_topic_id: String, source: i64, target: i64) -> Self {
        Self { has_unknown_prefix: true, ..Self::new(source_topic_id, source, target) }
    }

    /// Reads a stored checkpoint.
    ///
    /// # Errors
    /// It does not fit the logs.
    pub(super) fn parse(
        stored: &OffsetAndMetadata,
        source_topic_id: &str,
        source_log: &Range<i64>,
        target_log: &Range<i64>,
    ) -> anyhow::Result<Self> {
        let stored = serde_json::from_str(&stored.metadata).ok().filter(Self::is_valid);
        let stored = stored.context("the offset of the checkpoint group is not a checkpoint")?;
        ensure!(
            stored.source_topic_id == source_topic_id,
            "the target is the copy of another topic with this name"
        );
        ensure!(stored.source.end <= source_log.end, "the source has lost records that were already copied");
        ensure!(stored.target.end <= target_log.end, "the target has lost records that were already copied");
        Ok(stored)
    }

    /// Moves the end behind a record that the target has at `target_offset`.
    pub(super) fn advance(&mut self, source_offset: i64, timestamp: i64, target_offset: i64) {
        (self.source.end, self.target.end) = (source_offset + 1, target_offset + 1);
        self.last_record = Some((source_offset, timestamp));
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
    /// `None` if the place of the offset in the target is unknown.
    pub(super) fn translate(&self, offset: i64, records_before: i64) -> Option<i64> {
        if self.has_unknown_prefix && offset < self.source.start {
            return None;
        }
        let from_end = self.target.end - (self.source.end - offset).max(0);
        Some(from_end.max(self.target.start + records_before).min(self.target.end))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checkpoint(source: Range<i64>, target: Range<i64>) -> MirrorCheckpoint {
        MirrorCheckpoint { source_topic_id: "id".to_owned(), source, target, ..MirrorCheckpoint::default() }
    }

    #[test]
    fn offsets_without_gaps_are_shifted() {
        let checkpoint = checkpoint(100..110, 5..15);
        assert!(!checkpoint.needs_count(104));
        assert_eq!(
            [0, 100, 104, 110, 999].map(|offset| checkpoint.translate(offset, 0)),
            [5, 5, 9, 15, 15].map(Some)
        );
    }

    #[test]
    fn offsets_with_gaps_are_counted() {
        let checkpoint = checkpoint(0..100, 0..10);
        assert!(checkpoint.needs_count(50) && !checkpoint.needs_count(100));
        assert_eq!(
            [(50, 3), (98, 0), (100, 0)].map(|(offset, count)| checkpoint.translate(offset, count)),
            [3, 8, 10].map(Some)
        );
    }

    #[test]
    fn checkpoint_that_does_not_fit_the_logs_is_refused() {
        let stored = checkpoint(0..10, 0..10);
        let resume =
            |id: &str, source, target| MirrorCheckpoint::parse(&stored.to_offset(), id, &source, &target);
        assert_eq!(resume("id", 0..20, 0..15).unwrap(), stored);
        for (id, source, target, expected) in [
            ("other", 0..20, 0..15, "another topic"),
            ("id", 0..9, 0..15, "source has lost"),
            ("id", 0..20, 0..9, "target has lost"),
        ] {
            assert!(resume(id, source, target).unwrap_err().to_string().contains(expected), "{expected}");
        }
    }
}
