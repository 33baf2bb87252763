//! Log compaction: keeps only the last record of each key (Kafka: `LogCleaner`, `Cleaner`).
//!
//! A pass reads the dirty part of the log, which is new since the last pass, and builds a map from
//! each key to its last offset. Then it rewrites all segments up to there without the replaced
//! records, and merges small ones. It replaces the segments in the log one by one, oldest first.
//! Records keep their offsets.
//!
//! The order matters. If a newer segment were replaced first and a crash followed, a tombstone
//! could be gone while the value that it deletes still exists in an older segment.
//!
//! Tombstones stay for `delete.retention.ms` after the first pass that reads them (KIP-534). Three
//! kinds of batches stay as headers without records: those with the last sequence number of a
//! producer, those that begin a leader epoch, and those at the end of a segment, because recovery
//! takes a gap between segments for lost data. The active segment and records from the last stable
//! offset on are not compacted.
//!
//! Aborted records are removed. A marker stays for `delete.retention.ms` after the last batch of
//! its transaction is gone.
//!
//! The log is locked only to read and to change its list of segments. Reads and appends continue
//! during a pass.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{BuildHasher as _, RandomState};
use std::io::IoSlice;
use std::path::PathBuf;
use std::sync::Arc;

use milena_protocol::records::{BatchHeader, Record, RecordBatch, Retained};

use super::Log;
use super::maintenance::{CLEANED, CleanedGroup};
use super::validate::MAX_INFLATED_BYTES;
use crate::config::LogConfig;
use crate::error::Result;
use crate::fs::SharedFileSystem;
use crate::segment::{LogSegment, remove_files};
use crate::transaction_index::AbortedTxn;

/// Size of one write.
const CHUNK_BYTES: usize = 1024 * 1024;

/// The range of a log that can be compacted.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Cleanable {
    /// The share of the log since the last pass, from 0 to 1.
    pub dirty_ratio: f64,
    /// Offset of the first record that no pass has read.
    pub first_dirty: i64,
    /// Offset of the first record that must not be compacted.
    pub first_uncleanable: i64,
}

/// A compaction pass. [`next_group`](Self::next_group) writes new segments, [`Log::swap_in`]
/// replaces the old ones.
#[derive(Debug)]
pub struct CompactionPass {
    fs: SharedFileSystem,
    dir: PathBuf,
    config: LogConfig,
    now_ms: i64,
    /// Segments that are still to be written, oldest first.
    groups: std::vec::IntoIter<Vec<Arc<LogSegment>>>,
    map: OffsetMap,
    /// The last offset in the map.
    latest_offset: i64,
    /// The last offset of each producer's last batch, or of the marker that began its epoch.
    last_offsets_of_producers: BTreeMap<i64, i64>,
    /// The offsets at which a new leader has taken over.
    ///
    /// Recovery and followers learn the epochs from the batches. Suppose that epoch 6 begins at
    /// offset 7, and compaction removes offsets 7 to 15. A replica that reads this log would
    /// believe the previous epoch ends at 16. As the leader, it would then let a former leader keep
    /// an uncommitted record at offset 7, and the replicas would differ forever.
    epoch_starts: BTreeSet<i64>,
    transactions: CleanedTransactions,
    truncations: u64,
}

impl Log {
    /// Returns what can be compacted, if it is worth a pass: the dirty ratio is above
    /// `min.cleanable.dirty.ratio`, or a record is older than `max.compaction.lag.ms` (Kafka:
    /// `LogCleanerManager.grabFilthiestCompactedLog`).
    #[must_use]
    pub fn cleanable(&self, now_ms: i64, high_watermark: i64) -> Option<Cleanable> {
        if !self.config.cleanup_policy.compact
            || self.poisoned.is_some()
            || self.compaction_state.disabled
        {
            return None;
        }

        let first_dirty = self.first_dirty_offset();
        let first_uncleanable = self.first_uncleanable_offset(first_dirty, now_ms, high_watermark);
        if first_uncleanable <= first_dirty {
            return None;
        }

        let segments = self.shared.segments();
        let mut clean = 0;
        let mut dirty = 0;
        let mut oldest = None;
        for segment in
            segments.iter().take_while(|segment| segment.base_offset() < first_uncleanable)
        {
            if segment.next_offset() <= first_dirty {
                clean += segment.size();
            } else {
                dirty += segment.size();
                oldest = oldest.or(segment.first_timestamp());
            }
        }
        if dirty == 0 {
            return None;
        }

        let dirty_ratio = dirty as f64 / (clean + dirty) as f64;
        let overdue = oldest.is_some_and(|oldest| {
            now_ms.saturating_sub(oldest) > self.config.max_compaction_lag_ms
        });
        let is_enough = dirty_ratio > self.config.min_cleanable_dirty_ratio || overdue;
        is_enough.then_some(Cleanable { dirty_ratio, first_dirty, first_uncleanable })
    }

    /// Offset of the first record that no pass has read. The caller saves it in a checkpoint, and
    /// passes it back when it opens the log.
    #[must_use]
    pub fn first_dirty_offset(&self) -> i64 {
        let start = self.log_start_offset();
        let end = self.log_end_offset();
        if self.compaction_state.first_dirty_offset > end {
            start
        } else {
            self.compaction_state.first_dirty_offset.max(start)
        }
    }

    /// Kafka: `LogCleanerManager.cleanableOffsets`.
    fn first_uncleanable_offset(&self, first_dirty: i64, now_ms: i64, high_watermark: i64) -> i64 {
        let stable = self.reader().last_stable_offset(high_watermark);
        let bound = stable.min(self.active.base_offset());
        let lag = self.config.min_compaction_lag_ms;
        if lag <= 0 {
            return bound;
        }

        let segments = self.shared.segments();
        let too_young = segments.iter().find(|segment| {
            segment.next_offset() > first_dirty
                && segment.newest_timestamp() > now_ms.saturating_sub(lag)
        });
        too_young.map_or(bound, |segment| bound.min(segment.base_offset()))
    }

    /// Starts a pass. The caller continues with [`CompactionPass::read`], without locking the log.
    #[must_use]
    pub fn begin_compaction(
        &self,
        cleanable: Cleanable,
        now_ms: i64,
    ) -> (CompactionPass, SegmentsToRead) {
        let segments = self.shared.segments();
        let cleaned =
            segments.iter().filter(|segment| segment.base_offset() < cleanable.first_uncleanable);
        let last_offsets_of_producers =
            self.producer_state.producers().filter_map(|(id, entry)| {
                let last = entry.batches.back().map(|batch| batch.last_offset);
                Some((id, last.or(entry.last_marker_offset)?))
            });

        let epochs = self.leader_epochs();
        let leader_changes = epochs.entries().iter().filter(|entry| entry.epoch > 0);
        let epoch_starts = leader_changes.map(|entry| entry.start_offset).collect();
        drop(epochs);

        let pass = CompactionPass {
            fs: Arc::clone(&self.fs),
            dir: self.dir.clone(),
            config: self.config.clone(),
            now_ms,
            groups: Vec::new().into_iter(),
            map: OffsetMap::new(MAX_KEYS),
            latest_offset: cleanable.first_dirty - 1,
            last_offsets_of_producers: last_offsets_of_producers.collect(),
            epoch_starts,
            transactions: CleanedTransactions::new(self.reader().aborted_transactions(0, i64::MAX)),
            truncations: self.truncations,
        };
        (pass, SegmentsToRead { segments: cleaned.cloned().collect(), cleanable })
    }

    /// Ends a pass that has read everything before `offset`.
    pub fn end_compaction(&mut self, offset: i64) {
        self.compaction_state.first_dirty_offset =
            self.first_dirty_offset().max(offset.min(self.log_end_offset()));
    }

    /// Disables compaction after an error, until the log is opened again.
    pub fn disable_compaction(&mut self) {
        self.compaction_state.disabled = true;
    }
}

/// The segments that a pass reads.
#[derive(Debug)]
pub struct SegmentsToRead {
    /// All segments of the pass, including clean ones.
    segments: Vec<Arc<LogSegment>>,
    cleanable: Cleanable,
}

impl CompactionPass {
    /// Builds the map from keys to their last offsets, up to the limit for its memory (Kafka:
    /// `Cleaner.buildOffsetMap`).
    ///
    /// # Errors
    /// Storage errors, or a batch that cannot be decompressed.
    pub fn read(&mut self, dirty: SegmentsToRead) -> Result<()> {
        let Cleanable { first_dirty, first_uncleanable, .. } = dirty.cleanable;
        let mut is_full = false;
        for segment in dirty.segments.iter().filter(|segment| segment.next_offset() > first_dirty) {
            let mut scanner = segment.scan_from(first_dirty)?;
            while let Some(scanned) = scanner.next()? {
                if is_full || scanned.header.next_offset() > first_uncleanable {
                    break;
                }
                let batch = scanner.read(&scanned)?;
                batch.check_crc()?;
                is_full = !self.add_to_map(&batch, first_dirty)?;
            }
        }

        let latest = self.latest_offset;
        let seen = dirty.segments.into_iter().filter(|segment| segment.base_offset() <= latest);
        self.groups = group_segments_by_size(seen.collect(), &self.config).into_iter();
        Ok(())
    }

    /// Adds the keys of a batch to the map. Returns false if the map is full.
    fn add_to_map(&mut self, batch: &RecordBatch, first_dirty: i64) -> Result<bool> {
        if !batch.is_control() && self.transactions.find_aborted(batch.header()).is_none() {
            for record in batch.records(MAX_INFLATED_BYTES)? {
                let record = record?;
                if record.offset < first_dirty {
                    continue;
                }
                let Some(key) = &record.key else { continue };

                if !self.map.put(key, record.offset) {
                    return Ok(false);
                }
                self.latest_offset = record.offset;
            }
        }

        self.latest_offset = batch.header().last_offset();
        Ok(true)
    }

    /// Offset after the last record that this pass has read.
    #[must_use]
    pub fn end_offset(&self) -> i64 {
        self.latest_offset + 1
    }

    /// Writes the next group of segments as one new segment. Skips groups that would not change.
    /// `None` at the end.
    ///
    /// # Errors
    /// Storage errors. Files of a failed write are deleted by the next pass, or when the log is
    /// opened.
    pub fn next_group(&mut self) -> Result<Option<CleanedGroup>> {
        while let Some(old) = self.groups.next() {
            if self.write(&old)? {
                let fs = Arc::clone(&self.fs);
                let dir = self.dir.clone();
                return Ok(Some(CleanedGroup { old, truncations: self.truncations, fs, dir }));
            }
        }
        Ok(None)
    }

    /// Writes one segment from the segments in `old`. Returns false, and deletes the file, if the
    /// content would not change.
    fn write(&mut self, old: &[Arc<LogSegment>]) -> Result<bool> {
        let (Some(first), Some(last)) = (old.first(), old.last()) else { return Ok(false) };
        let base = first.base_offset();
        let end = last.next_offset();
        let cleaned = LogSegment::create(&*self.fs, &self.dir, base, CLEANED, self.now_ms)?;
        if old.iter().any(|segment| segment.txn_index.has_file()) {
            // Create the file even if it stays empty: it must replace the old one.
            cleaned.txn_index.load(&*self.fs)?;
        }

        let interval = u64::try_from(self.config.index_interval_bytes).unwrap_or(0);
        let mut writer =
            SegmentWriter { segment: &cleaned, interval, batches: Vec::new(), bytes: 0 };
        let mut differs = old.len() > 1;
        for segment in old {
            let mut scanner = segment.scan_from(segment.base_offset())?;
            while let Some(scanned) = scanner.next()? {
                let batch = scanner.read(&scanned)?;
                // Check first: a rewritten batch gets a new checksum, which would hide a
                // corruption.
                batch.check_crc()?;

                let cleaned_batch = self.clean_batch(&batch, end)?;
                differs |= cleaned_batch != CleanedBatch::Unchanged;
                let kept = match cleaned_batch {
                    CleanedBatch::Unchanged => batch,
                    CleanedBatch::Changed(batch) => batch,
                    CleanedBatch::Removed => continue,
                };

                if let Some(aborted) = self.transactions.keep_batch(kept.header()) {
                    cleaned.txn_index.append(&*self.fs, aborted)?;
                }
                writer.append(kept)?;
            }
        }
        writer.flush()?;

        if differs {
            cleaned.seal()?;
            cleaned.sync()?;
        } else {
            drop(cleaned);
            remove_files(&*self.fs, &self.dir, base, CLEANED)?;
        }
        Ok(differs)
    }

    /// Removes obsolete records from a batch of segments that end before `end` (Kafka:
    /// `Cleaner.cleanInto`).
    fn clean_batch(&self, batch: &RecordBatch, end: i64) -> Result<CleanedBatch> {
        let header = batch.header();
        let is_unread = header.base_offset > self.latest_offset;
        if is_unread || (batch.is_control() && self.transactions.is_marker_needed(header)) {
            return Ok(CleanedBatch::Unchanged);
        }

        // In a batch with a delete horizon, the base timestamp holds that horizon (KIP-534).
        let tombstones_may_go =
            header.attributes.has_delete_horizon() && self.now_ms >= header.base_timestamp;
        let horizon = self.now_ms.saturating_add(self.config.delete_retention_ms);
        let is_aborted = self.transactions.find_aborted(header).is_some();
        let retained = batch.retain(MAX_INFLATED_BYTES, horizon, |record| {
            if batch.is_control() {
                !tombstones_may_go
            } else {
                !is_aborted && self.should_retain_record(record, tombstones_may_go)
            }
        })?;

        match retained {
            Retained::Some(batch) => Ok(CleanedBatch::Changed(batch)),
            Retained::All if header.record_count != 0 => Ok(CleanedBatch::Unchanged),
            // From here on, the batch has no records left.
            _ if !self.is_header_needed(header, end) => Ok(CleanedBatch::Removed),
            _ if header.record_count == 0 => Ok(CleanedBatch::Unchanged),
            _ => Ok(CleanedBatch::Changed(batch.without_records())),
        }
    }

    /// Whether a batch must stay as a header even if it has no records left.
    fn is_header_needed(&self, header: &BatchHeader, end: i64) -> bool {
        // Keep the end of a segment, so that there is no gap between segments. Keep the end of the
        // pass, so that consumers reach the last stable offset.
        let ends_segment_or_pass = [end, self.end_offset()].contains(&header.next_offset());
        let begins_epoch = self.epoch_starts.contains(&header.base_offset);
        let is_last_of_producer =
            self.last_offsets_of_producers.get(&header.producer_id) == Some(&header.last_offset());

        ends_segment_or_pass || begins_epoch || is_last_of_producer
    }

    /// Kafka: `Cleaner.shouldRetainRecord`.
    fn should_retain_record(&self, record: &Record, tombstones_may_go: bool) -> bool {
        if record.offset > self.latest_offset {
            return true;
        }

        // Drop a record without a key. It was written before compaction was turned on for the
        // topic.
        let Some(key) = &record.key else { return false };

        let is_last = self.map.get(key).is_none_or(|last| record.offset >= last);
        is_last && (record.value.is_some() || !tombstones_may_go)
    }
}

#[derive(Debug, PartialEq, Eq)]
enum CleanedBatch {
    Unchanged,
    Changed(RecordBatch),
    Removed,
}

/// Collects batches and writes them in chunks.
struct SegmentWriter<'a> {
    segment: &'a LogSegment,
    interval: u64,
    batches: Vec<RecordBatch>,
    bytes: usize,
}

impl SegmentWriter<'_> {
    fn append(&mut self, batch: RecordBatch) -> Result<()> {
        self.bytes += batch.bytes().len();
        self.batches.push(batch);
        if self.bytes >= CHUNK_BYTES { self.flush() } else { Ok(()) }
    }

    fn flush(&mut self) -> Result<()> {
        let headers: Vec<BatchHeader> = self.batches.iter().map(|batch| *batch.header()).collect();
        let mut parts: Vec<IoSlice<'_>> =
            self.batches.iter().map(|batch| IoSlice::new(batch.bytes())).collect();
        if !parts.is_empty() {
            self.segment.append(&mut parts, &headers, self.interval)?;
        }

        self.batches.clear();
        self.bytes = 0;
        Ok(())
    }
}

/// Groups adjacent segments that fit into one (Kafka: `Cleaner.groupSegmentsBySize`).
fn group_segments_by_size(
    segments: Vec<Arc<LogSegment>>,
    config: &LogConfig,
) -> Vec<Vec<Arc<LogSegment>>> {
    let limit = u64::try_from(config.segment_bytes).unwrap_or(0);

    // An entry of the time index has 12 bytes, which is more than one of the offset index.
    let max_entries = usize::try_from(config.segment_index_bytes).unwrap_or(0) / 12;

    let mut groups: Vec<Vec<Arc<LogSegment>>> = Vec::new();
    let mut size = 0;
    let mut entries = 0;
    for segment in segments {
        let fits = groups.last().and_then(|group| group.first()).is_some_and(|first| {
            let span = segment.next_offset().saturating_sub(first.base_offset());
            size + segment.size() <= limit
                && entries + segment.index_entries() <= max_entries
                && span <= i64::from(i32::MAX)
        });

        if fits && let Some(group) = groups.last_mut() {
            size += segment.size();
            entries += segment.index_entries();
            group.push(segment);
        } else {
            size = segment.size();
            entries = segment.index_entries();
            groups.push(vec![segment]);
        }
    }

    groups
}

/// What a compaction pass knows about transactions (Kafka: `CleanedTransactionMetadata`).
#[derive(Debug)]
pub(super) struct CleanedTransactions {
    /// By producer id and offset of the marker.
    aborted: BTreeMap<(i64, i64), AbortedTxn>,
    /// The producers for which the pass has kept a batch since their last marker.
    with_batches: BTreeSet<i64>,
}

impl CleanedTransactions {
    pub(super) fn new(aborted: Vec<AbortedTxn>) -> Self {
        let aborted =
            aborted.into_iter().map(|entry| ((entry.producer_id, entry.last_offset), entry));
        Self { aborted: aborted.collect(), with_batches: BTreeSet::new() }
    }

    /// Returns the aborted transaction that a batch or a marker belongs to.
    pub(super) fn find_aborted(&self, header: &BatchHeader) -> Option<AbortedTxn> {
        let (_, next) = self.aborted.range((header.producer_id, header.base_offset)..).next()?;
        let contains_batch =
            next.producer_id == header.producer_id && next.first_offset <= header.base_offset;
        contains_batch.then_some(*next)
    }

    /// Whether the pass has kept a batch of this marker's transaction. Even a batch without records
    /// needs its marker, because on a new follower it would open a transaction that never ends.
    pub(super) fn is_marker_needed(&self, marker: &BatchHeader) -> bool {
        self.with_batches.contains(&marker.producer_id)
    }

    /// Notes a batch that stays in the log. Returns its entry for the transaction index, if it
    /// needs one.
    pub(super) fn keep_batch(&mut self, header: &BatchHeader) -> Option<AbortedTxn> {
        if header.attributes.is_control() {
            self.with_batches.remove(&header.producer_id);
            // If the marker's record was removed, drop the index entry too. Consumers would find no
            // end of the aborted transaction, and would skip the producer's later transactions.
            return self.find_aborted(header).filter(|_| header.record_count > 0);
        }

        if header.attributes.is_transactional() {
            self.with_batches.insert(header.producer_id);
        }
        None
    }
}

/// Maximum number of keys in one compaction pass: what fits into 2²⁰ buckets of 25 bytes
/// (`log.cleaner.dedupe.buffer.size`, 128 MB in Kafka).
pub(super) const MAX_KEYS: usize = 917_504;

/// Maps keys to offsets. It stores only a 128-bit hash of each key, with random seeds; Kafka uses
/// MD5.
#[derive(Debug)]
pub(super) struct OffsetMap {
    offsets: HashMap<u128, i64>,
    /// The two halves of a hash come from hashers with different seeds.
    high_hasher: RandomState,
    low_hasher: RandomState,
    capacity: usize,
}

impl OffsetMap {
    pub(super) fn new(capacity: usize) -> Self {
        Self {
            offsets: HashMap::new(),
            high_hasher: RandomState::new(),
            low_hasher: RandomState::new(),
            capacity,
        }
    }

    /// Sets the last offset of a key. Returns false if the map is full.
    pub(super) fn put(&mut self, key: &[u8], offset: i64) -> bool {
        let hash = self.hash(key);
        if self.offsets.len() >= self.capacity && !self.offsets.contains_key(&hash) {
            return false;
        }
        self.offsets.insert(hash, offset);
        true
    }

    /// The last offset of a key.
    pub(super) fn get(&self, key: &[u8]) -> Option<i64> {
        self.offsets.get(&self.hash(key)).copied()
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.offsets.len()
    }

    fn hash(&self, key: &[u8]) -> u128 {
        let high = self.high_hasher.hash_one(key);
        let low = self.low_hasher.hash_one(key);
        u128::from(high) << 64 | u128::from(low)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use milena_protocol::records::{BatchBuilder, Seal};

    use super::*;
    use crate::fs::MemoryFileSystem;
    use crate::{AppendOrigin, LogOptions, TopicPartition};

    const NOW: i64 = 1_700_000_000_000;

    fn batch(keys: &[String]) -> bytes::Bytes {
        let mut builder = BatchBuilder::new(Vec::new());
        for key in keys {
            builder.append(NOW, Some(key.as_bytes()), Some(b"value"), &[]);
        }
        builder.seal(Seal::default()).into()
    }

    #[test]
    fn compacted_log_still_shows_where_each_leader_epoch_begins() {
        let fs: SharedFileSystem = Arc::new(MemoryFileSystem::default());
        fs.create_dir_all(Path::new("data")).unwrap();
        let mut config = LogConfig { segment_bytes: 1_000, ..LogConfig::default() };
        config.set("cleanup.policy", "compact").unwrap();
        let open = || {
            let options = LogOptions { config: config.clone(), ..LogOptions::default() };
            Log::open(Arc::clone(&fs), Path::new("data"), TopicPartition::new("t", 0), options, NOW)
                .unwrap()
        };
        let epoch_ends = |log: &Log| {
            Vec::from_iter((0..6).map(|epoch| log.leader_epochs().end_offset_for(epoch, 40)))
        };
        let mut log = open();
        for number in 0..40 {
            log.append_as_leader(batch(&["key".to_owned()]), number / 7, AppendOrigin::Client, NOW)
                .unwrap();
        }
        let (mut pass, dirty) = log.begin_compaction(log.cleanable(NOW, i64::MAX).unwrap(), NOW);
        pass.read(dirty).unwrap();
        while let Some(group) = pass.next_group().unwrap() {
            assert!(log.swap_in(&group, NOW).unwrap());
        }
        let before_crash = epoch_ends(&log);
        drop(log);
        assert_eq!(epoch_ends(&open()), before_crash);
    }

    #[test]
    fn log_36_pass_stops_when_its_key_map_is_full() {
        let fs: SharedFileSystem = Arc::new(MemoryFileSystem::default());
        fs.create_dir_all(Path::new("data")).unwrap();
        let mut config = LogConfig { segment_bytes: 300, ..LogConfig::default() };
        config.set("cleanup.policy", "compact").unwrap();
        config.set("min.cleanable.dirty.ratio", "0").unwrap();
        let options = LogOptions { config, ..LogOptions::default() };
        let name = TopicPartition::new("t", 0);
        let mut log = Log::open(fs, Path::new("data"), name, options, NOW).unwrap();
        for n in 0..40 {
            let keys = [n % 4, n % 5, n % 6].map(|key| format!("key {key}"));
            log.append_as_leader(batch(&keys), 0, AppendOrigin::Client, NOW).unwrap();
        }
        let mut passes = 0;
        while let Some(cleanable) = log.cleanable(NOW, i64::MAX) {
            passes += 1;
            let (mut pass, dirty) = log.begin_compaction(cleanable, NOW);
            pass.map = OffsetMap::new(3);
            pass.read(dirty).unwrap();
            assert!(pass.map.len() <= 3 && pass.end_offset() > cleanable.first_dirty);
            while let Some(group) = pass.next_group().unwrap() {
                assert!(log.swap_in(&group, NOW).unwrap());
            }
            log.end_compaction(pass.end_offset());
        }
        assert!(passes > 3, "{passes}");
        let active = log.active.base_offset();
        let mut last = BTreeMap::new();
        for segment in log.shared.segments().iter() {
            let mut scanner = segment.scan_from(segment.base_offset()).unwrap();
            while let Some(scanned) = scanner.next().unwrap() {
                for record in scanner.read(&scanned).unwrap().records(1 << 20).unwrap() {
                    let record = record.unwrap();
                    *last.entry(record.key.unwrap()).or_insert(0) +=
                        i32::from(record.offset < active);
                }
            }
        }
        assert_eq!(last.len(), 6, "no key is lost");
        assert!(last.values().all(|count| *count <= 1), "{last:?}");
    }
}
