//! Opening a log: recovers it, unless it was closed properly.

use std::collections::{BTreeSet, VecDeque};
use std::io::{self, IoSlice};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64};

use milena_protocol::Uuid;
use milena_protocol::records::{BatchHeader, EndTransactionMarker};
use parking_lot::RwLock;

use super::append::MAX_GAP_IN_SEGMENT;
use super::maintenance::{finish_swaps, parse_start_marker};
use super::{
    CompactionState, DAMAGED_SUFFIX, FlushState, Log, LogIntegrity, LogOptions, SharedLog,
    UnstableTransactions,
};
use crate::TopicPartition;
use crate::checkpoint::{
    ClosedLog, PARTITION_METADATA_FILE, partition_metadata, read_partition_metadata,
};
use crate::config::FsyncPolicy;
use crate::error::{IoContext, Result, StorageError};
use crate::fs::{DirEntry, FileSystem, OpenMode, SharedFileSystem};
use crate::leader_epoch::{EpochEntry, LeaderEpochCheckpointFile, LeaderEpochFileCache};
use crate::producer_state::{ProducerStateManager, SNAPSHOT_SUFFIX, read_snapshot};
use crate::segment::{
    HAS_ABORTS_SUFFIX, INDEX_SUFFIX, INDEXES, LOG_SUFFIX, LogSegment, TXN_INDEX_SUFFIX,
    parse_segment_file, remove_files, segment_file,
};

/// Size of the log's end that is read for producers' recent batches, because a snapshot contains
/// only the last batch of each. Enough for five batches of 1 MiB and some of other producers.
const RECENT_BATCHES_BYTES: u64 = 8 * 1024 * 1024;

/// Suffixes of files that a crash left during a file replacement or a compaction.
const TEMPORARY_SUFFIXES: [&str; 4] = [".tmp", ".deleted", ".cleaned", ".swap"];

impl Log {
    /// Opens the log of a partition in `log_dir`. Creates it if it does not exist.
    ///
    /// If the log was not closed properly, it scans every segment from the recovery point on. It
    /// keeps complete batches with a correct CRC and increasing offsets, and truncates the log
    /// after the last of them. Then it rebuilds the indexes and the producer state. Missing or
    /// corrupt indexes are rebuilt in any case.
    ///
    /// # Errors
    /// If the file system fails, or if `partition.metadata` is corrupt and the options have no
    /// topic id.
    pub fn open(
        fs: SharedFileSystem,
        log_dir: &Path,
        topic_partition: TopicPartition,
        options: LogOptions,
        now_ms: i64,
    ) -> Result<Self> {
        let dir = log_dir.join(topic_partition.dir_name());
        let mut files = LogFiles::prepare(&fs, &dir)?;
        let topic_id = open_topic_id(&*fs, &dir.join(PARTITION_METADATA_FILE), options.topic_id)?;
        let (epochs_file, mut leader_epochs) =
            LeaderEpochCheckpointFile::open(Arc::clone(&fs), &dir);
        let opened = open_segments(&fs, &dir, &mut files, &options, &mut leader_epochs, now_ms)?;
        let first = opened.segments.first().map_or(0, |segment| segment.base_offset());

        let mut damaged_from = files.load_txn_indexes(&*fs, &opened.segments)?;
        let found = ClosedLog::of(&opened.segments);
        let has_lost_aborts = options
            .closed
            .is_some_and(|closed| found.aborted_transactions < closed.aborted_transactions);
        if has_lost_aborts {
            tracing::warn!(
                dir = %dir.display(),
                "rebuilding the transaction indexes: entries are missing since the shutdown"
            );
            damaged_from = Some(first);
        }

        let Some(active) = opened.segments.last().map(Arc::clone) else {
            return Err(StorageError::InvalidState(format!("{} has no segment", dir.display())));
        };
        active.activate()?;
        let log_end_offset = active.next_offset();

        let first_gap = files.first_gap(&opened, options.log_start_offset);
        let integrity =
            check_integrity(&topic_partition, &options, found.size, log_end_offset, first_gap);
        let integrity = files.save_integrity(&*fs, &dir, integrity)?;

        let recovery_point =
            if options.clean_shutdown { log_end_offset } else { options.recovery_point };
        let first_dirty_offset = if options.first_dirty_offset <= log_end_offset {
            options.first_dirty_offset
        } else {
            0
        };
        let mut log = Self {
            shared: Arc::new(SharedLog {
                segments: RwLock::new(opened.segments.into()),
                log_start_offset: AtomicI64::new(first.max(options.log_start_offset)),
                log_end_offset: AtomicI64::new(log_end_offset),
                leader_epochs: RwLock::new(leader_epochs),
                unstable: UnstableTransactions::default(),
            }),
            fs,
            dir,
            topic_partition,
            topic_id,
            config: options.config,
            fsync: options.fsync,
            failures: options.failures,
            producer_id_expiration_ms: options.producer_id_expiration_ms,
            active,
            producer_state: ProducerStateManager::default(),
            has_read_older_batches: false,
            epochs_file: Arc::new(epochs_file),
            flush_state: FlushState {
                recovery_point: recovery_point.clamp(0, log_end_offset),
                checkpointed_point: options.recovery_point,
                started: AtomicU64::new(1),
                last_flush_ms: now_ms,
                parent_synced: false,
            },
            compaction_state: CompactionState { first_dirty_offset, disabled: false },
            truncations: 0,
            last_expiry_check_offset: 0,
            poisoned: None,
            integrity,
            start_marker: files.start_marker,
        };

        if files.start_marker.is_some() || files.segments.len() > 1 {
            log.set_start_marker(first)?;
        }
        log.finish_open(
            &opened.recovered,
            files.snapshots,
            options.high_watermark,
            damaged_from,
            now_ms,
        )?;
        log.create_missing_txn_indexes(&files.with_aborts)?;
        log.remove_trailing_gap(now_ms)?;
        Ok(log)
    }

    /// Creates the transaction indexes that the segments in `with_aborts` still lack after the
    /// rebuild. Such an index may have been empty, and without it each start would scan the log
    /// again.
    fn create_missing_txn_indexes(&self, with_aborts: &BTreeSet<i64>) -> Result<()> {
        for segment in self.shared.segments().iter() {
            if with_aborts.contains(&segment.base_offset()) && !segment.txn_index.has_file() {
                segment.txn_index.load(&*self.fs)?;
            }
        }
        Ok(())
    }

    fn finish_open(
        &mut self,
        recovered: &[Arc<LogSegment>],
        snapshots: BTreeSet<i64>,
        high_watermark: i64,
        damaged_from: Option<i64>,
        now_ms: i64,
    ) -> Result<()> {
        if self.log_start_offset() > self.log_end_offset() {
            // All records before the checkpointed start were deleted, so restart there.
            return self.truncate_fully_and_start_at(self.log_start_offset(), now_ms);
        }

        self.shared
            .leader_epochs
            .write()
            .restrict_to(self.log_start_offset()..self.log_end_offset());

        let recovered_from = recovered.first().map_or(i64::MAX, |segment| segment.base_offset());
        self.rebuild_producer_state(snapshots, high_watermark.min(recovered_from), damaged_from)?;

        // A log that was closed properly is on disk already. A new log syncs its directories with
        // its first batch.
        if self.fsync == FsyncPolicy::EveryBatch && !recovered.is_empty() {
            for segment in recovered {
                segment.rewrite(self.flush_state.recovery_point)?;
                // Also sync a segment that ends at the recovery point: a truncation may not be on
                // disk yet.
                segment.sync()?;
            }
            self.sync_segments(self.log_end_offset())?;
        }
        Ok(())
    }

    /// Rebuilds the producer state from the newest valid snapshot and the batches after it. All
    /// producers count as active afterwards, because timestamps come from the producers and are not
    /// reliable.
    ///
    /// A snapshot does not contain completed transactions. Those with markers from `markers_from`
    /// on are read from the log, for the last stable offset and the transaction indexes. That scans
    /// whole segments, even after a clean shutdown. `damaged_from` is the first segment whose
    /// transaction index must be rebuilt in any case.
    pub(super) fn rebuild_producer_state(
        &mut self,
        mut snapshots: BTreeSet<i64>,
        markers_from: i64,
        damaged_from: Option<i64>,
    ) -> Result<()> {
        let segments = self.shared.segments();
        let markers_from =
            markers_from.max(segments.first().map_or(0, |first| first.base_offset()));

        // The scan starts at a snapshot. If it must see markers before the newest one, it starts at
        // an older one, and the newest is set aside until the scan reaches it.
        let mut start = self.newest_snapshot(&snapshots)?;
        let mut newest = None;
        let unreplicated_from = start.state.has_markers().then_some(markers_from);
        let must_scan_from = [unreplicated_from, damaged_from].into_iter().flatten().min();
        if let Some(needed) = must_scan_from
            && needed < start.offset
        {
            snapshots.retain(|offset| *offset <= needed);
            newest = Some(start);
            start = self.newest_snapshot(&snapshots)?;
        }
        let ProducerSnapshot { mut state, offset: from } = start;

        let mut unreplicated = VecDeque::new();
        // Include batches before the log start offset: DeleteRecords does not reset the sequence
        // numbers of producers.
        for segment in segments.iter().filter(|segment| segment.next_offset() > from) {
            let mut aborted = Vec::new();
            let mut scanner = segment.scan_from(from)?;
            while let Some(batch) = scanner.next()? {
                if !batch.header.has_producer_id() || batch.header.base_offset < from {
                    continue;
                }

                // When the scan reaches the newest snapshot, continue with that snapshot's state.
                // The scanned state may be incomplete, because compaction may have removed batches
                // and markers.
                if let Some(newest) =
                    newest.take_if(|newest| newest.offset <= batch.header.base_offset)
                {
                    state = newest.state;
                }

                if batch.header.attributes.is_control() {
                    let marker = EndTransactionMarker::from_batch(&scanner.read(&batch)?);
                    let completed = state.update_marker(&batch.header, marker);
                    aborted.extend(completed.and_then(|completed| completed.aborted));
                    unreplicated.extend(
                        completed.filter(|completed| completed.last_offset >= markers_from),
                    );
                } else {
                    state.update_data(&batch.header);
                }
            }

            segment.txn_index.replace_from(&*self.fs, from, &aborted)?;
            if !Arc::ptr_eq(segment, &self.active) {
                segment.txn_index.sync()?;
            }
        }

        self.active.txn_index.replace_from(&*self.fs, self.log_end_offset(), &[])?;

        let state = newest.map_or(state, |newest| newest.state);
        self.shared.unstable.replace(&state.open_transactions, unreplicated);
        self.producer_state = state;
        self.has_read_older_batches = false;
        Ok(())
    }

    /// Reads the recent batches of each producer from the log, because a snapshot contains only the
    /// last one. Called for the first batch that does not follow its producer's last one, so that
    /// opening a log does not have to read its end. Returns false if it was done before.
    ///
    /// # Errors
    /// Storage errors.
    pub(super) fn read_older_batches(&mut self) -> Result<bool> {
        if self.has_read_older_batches {
            return Ok(false);
        }
        self.producer_state.add_older_batches(&recent_batches(&self.shared.segments())?);
        self.has_read_older_batches = true;
        Ok(true)
    }

    /// Loads the newest valid snapshot up to the log end offset. Deletes corrupt snapshots and
    /// those after the log end offset.
    fn newest_snapshot(&self, snapshots: &BTreeSet<i64>) -> Result<ProducerSnapshot> {
        for &offset in snapshots.iter().rev() {
            let path = segment_file(&self.dir, offset, SNAPSHOT_SUFFIX);
            if offset <= self.log_end_offset() {
                match read_snapshot(&*self.fs, &path) {
                    Ok(state) => return Ok(ProducerSnapshot { state, offset }),
                    Err(error) => {
                        tracing::warn!(
                            %error,
                            "ignoring the producer snapshot: the state is read from an older one \
                             and the log"
                        );
                    }
                }
            }

            self.fs.remove_file(&path).at(&path)?;
            // Make the deletion durable. A power cut could otherwise restore the snapshot after the
            // log has received different batches before its offset.
            self.fs.sync_dir(&self.dir).at(&self.dir)?;
        }

        Ok(ProducerSnapshot { state: ProducerStateManager::default(), offset: 0 })
    }

    /// Offsets of all existing snapshots, sorted.
    pub(super) fn snapshot_offsets(&self) -> Result<BTreeSet<i64>> {
        Ok(offsets_in_names(&self.fs.list(&self.dir).at(&self.dir)?, SNAPSHOT_SUFFIX))
    }
}

/// The state of the producers after all batches before `offset`.
struct ProducerSnapshot {
    state: ProducerStateManager,
    offset: i64,
}

/// Compares an opened log with what the checkpoints say about it, and warns of lost records.
fn check_integrity(
    partition: &TopicPartition,
    options: &LogOptions,
    size: u64,
    end: i64,
    first_gap: Option<i64>,
) -> LogIntegrity {
    let high_watermark = options.high_watermark;
    if end < high_watermark {
        tracing::warn!(
            %partition,
            end,
            high_watermark,
            "the log ends below its high watermark: committed records are lost unless another \
             replica has them"
        );
    }

    match (options.closed, first_gap) {
        (Some(closed), _) if closed.size == size && end >= options.recovery_point => {
            LogIntegrity::Intact
        }
        (Some(closed), _) => {
            tracing::warn!(
                %partition,
                size,
                expected = closed.size,
                "the log has changed since the shutdown: records are lost unless another replica \
                 has them"
            );
            LogIntegrity::Damaged { from_offset: 0 }
        }
        (None, Some(from_offset)) => {
            tracing::warn!(
                %partition,
                from_offset,
                "the log has a gap: records are lost unless another replica has them"
            );
            LogIntegrity::Damaged { from_offset }
        }
        (None, None) => LogIntegrity::Unverified,
    }
}

/// The topic id from `partition.metadata`. If the file has none, writes `known` to it.
fn open_topic_id(fs: &dyn FileSystem, path: &Path, known: Option<Uuid>) -> Result<Option<Uuid>> {
    match (read_partition_metadata(fs, path), known) {
        (Ok(Some(own)), _) => Ok(Some(own)),
        (Ok(None) | Err(StorageError::CorruptFile { .. }), Some(known)) => {
            let file = fs.open(path, OpenMode::CreateEmpty).at(path)?;
            file.write_all_at(&mut [IoSlice::new(partition_metadata(known).as_bytes())], 0)
                .at(path)?;
            Ok(Some(known))
        }
        (none, _) => none,
    }
}

/// The batch headers of idempotent producers in about the last [`RECENT_BATCHES_BYTES`] of the log.
fn recent_batches(segments: &[Arc<LogSegment>]) -> Result<Vec<BatchHeader>> {
    let mut wanted = RECENT_BATCHES_BYTES;
    let mut tails = Vec::new();
    for segment in segments.iter().rev() {
        if wanted == 0 {
            break;
        }
        tails.push((segment, wanted));
        wanted = wanted.saturating_sub(segment.size());
    }

    let mut recent = Vec::new();
    for (segment, bytes) in tails.into_iter().rev() {
        let mut scanner = segment.scan_tail(bytes)?;
        while let Some(batch) = scanner.next()? {
            if batch.header.has_producer_id() && !batch.header.attributes.is_control() {
                recent.push(batch.header);
            }
        }
    }
    Ok(recent)
}

struct OpenedSegments {
    /// Never empty.
    segments: Vec<Arc<LogSegment>>,
    /// The segments that were recovered because the log was not closed properly.
    recovered: Vec<Arc<LogSegment>>,
    /// The first offset that is missing between two segments or before the last batch of one,
    /// unless compaction may have removed it.
    first_gap: Option<i64>,
}

/// The files in a log's directory, by the offsets in their names.
struct LogFiles {
    segments: BTreeSet<i64>,
    offset_indexes: BTreeSet<i64>,
    txn_indexes: BTreeSet<i64>,
    with_aborts: BTreeSet<i64>,
    snapshots: BTreeSet<i64>,
    start_marker: Option<i64>,
    damage_marker: Option<i64>,
}

impl LogFiles {
    /// The first offset that is missing in the log: before its first segment, or in a later gap.
    fn first_gap(&self, opened: &OpenedSegments, log_start_offset: i64) -> Option<i64> {
        let first = opened.segments.first().map_or(0, |segment| segment.base_offset());
        let expected_start = self.start_marker.map(|marker| marker.max(log_start_offset));
        if let Some(start) = expected_start
            && start < first
        {
            return Some(start);
        }

        opened.first_gap.or(self.first_lost_segment(&opened.segments))
    }

    /// Marks newly found damage on disk. Returns the integrity of the log, which includes damage
    /// that was marked before.
    fn save_integrity(
        &mut self,
        fs: &dyn FileSystem,
        dir: &Path,
        found: LogIntegrity,
    ) -> Result<LogIntegrity> {
        if let LogIntegrity::Damaged { from_offset } = found {
            self.mark_damage(fs, dir, from_offset)?;
        }

        // These indexes may be the only sign of a lost segment, so delete them only after the
        // damage marker exists.
        for base in self.indexes_between_segments() {
            let path = segment_file(dir, base, INDEX_SUFFIX);
            fs.remove_file(&path).at(&path)?;
        }

        Ok(match self.damage_marker {
            Some(from_offset) => LogIntegrity::Damaged { from_offset },
            None => found,
        })
    }

    /// The first gap that has an index, but no segment. The indexes of a segment are deleted first,
    /// so compaction cannot have caused such a gap.
    fn first_lost_segment(&self, segments: &[Arc<LogSegment>]) -> Option<i64> {
        let mut gaps = segments.windows(2).map(|pair| pair[0].next_offset()..pair[1].base_offset());
        let orphans: Vec<_> = self.indexes_between_segments().collect();
        gaps.find(|gap| orphans.iter().any(|base| gap.contains(base))).map(|gap| gap.start)
    }

    /// The base offsets of the offset indexes that have no segment, but lie between two segments.
    fn indexes_between_segments(&self) -> impl Iterator<Item = i64> {
        let span = self.segments.first()..self.segments.last();
        self.offset_indexes
            .difference(&self.segments)
            .filter(move |base| span.contains(&Some(*base)))
            .copied()
    }

    /// Records on disk that records are missing from this offset on, unless a lower offset is
    /// marked already.
    ///
    /// Recovery removes the signs of damage, such as half a batch or the index of a lost segment,
    /// so it must call this first. What remains is a gap in the offsets, which is normal in a
    /// compacted log. Without the marker, a broker that crashes again before the repair would take
    /// its log for complete, join the ISR, and later lead without records that the other replicas
    /// still have.
    fn mark_damage(&mut self, fs: &dyn FileSystem, dir: &Path, from_offset: i64) -> Result<()> {
        let marker = segment_file(dir, from_offset, DAMAGED_SUFFIX);
        match self.damage_marker {
            Some(old) if old <= from_offset => return fs.sync_dir(dir).at(dir),
            Some(old) => fs.rename(&segment_file(dir, old, DAMAGED_SUFFIX), &marker).at(&marker)?,
            None => drop(fs.open(&marker, OpenMode::Create).at(&marker)?),
        }

        self.damage_marker = Some(from_offset);
        fs.sync_dir(dir).at(dir)
    }

    /// Creates the directory if it does not exist, completes interrupted compactions, and deletes
    /// temporary files.
    fn prepare(fs: &SharedFileSystem, dir: &Path) -> Result<Self> {
        let mut entries = match fs.list(dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                fs.create_dir_all(dir).at(dir)?;
                Vec::new()
            }
            entries => entries.at(dir)?,
        };

        if finish_swaps(fs, dir, &entries)? {
            entries = fs.list(dir).at(dir)?;
        }

        let files = Self {
            segments: offsets_in_names(&entries, LOG_SUFFIX),
            offset_indexes: offsets_in_names(&entries, INDEX_SUFFIX),
            txn_indexes: offsets_in_names(&entries, TXN_INDEX_SUFFIX),
            with_aborts: offsets_in_names(&entries, HAS_ABORTS_SUFFIX),
            snapshots: offsets_in_names(&entries, SNAPSHOT_SUFFIX),
            start_marker: entries.iter().filter_map(|entry| parse_start_marker(&entry.name)).max(),
            damage_marker: offsets_in_names(&entries, DAMAGED_SUFFIX).pop_first(),
        };
        if files.damage_marker.is_some() {
            tracing::warn!(
                dir = %dir.display(),
                "the log is still damaged: records are lost unless another replica has them"
            );
        }

        files.remove_leftovers(&**fs, dir, &entries)?;
        Ok(files)
    }

    /// Deletes temporary files, outdated start markers, and indexes without a segment. An offset
    /// index between two segments stays, because it shows that a segment was lost.
    fn remove_leftovers(
        &self,
        fs: &dyn FileSystem,
        dir: &Path,
        entries: &[DirEntry],
    ) -> Result<()> {
        let signs_of_damage: Vec<_> =
            self.indexes_between_segments().map(|base| (base, INDEX_SUFFIX)).collect();

        for name in entries.iter().filter(|entry| !entry.is_dir).map(|entry| entry.name.as_str()) {
            let is_temporary = TEMPORARY_SUFFIXES.iter().any(|suffix| name.ends_with(suffix));
            let is_orphan = parse_segment_file(name).is_some_and(|(base, suffix)| {
                INDEXES.contains(&suffix)
                    && !self.segments.contains(&base)
                    && !signs_of_damage.contains(&(base, suffix))
            });
            let is_old_marker =
                parse_start_marker(name).is_some_and(|at| Some(at) != self.start_marker);

            if is_temporary || is_orphan || is_old_marker {
                let path = dir.join(name);
                fs.remove_file(&path).at(&path)?;
            }
        }
        Ok(())
    }

    /// Reads the transaction indexes. Returns the base offset of the first segment whose index is
    /// corrupt, or may have been deleted.
    fn load_txn_indexes(
        &self,
        fs: &dyn FileSystem,
        segments: &[Arc<LogSegment>],
    ) -> Result<Option<i64>> {
        let mut damaged_from = None;
        for segment in segments {
            let base = segment.base_offset();
            // Most segments have no transaction index, so a missing one is normal. But operators
            // often repair a log by deleting all index files. If the offset index is missing too,
            // the transaction index may therefore have been deleted.
            let is_intact = if self.txn_indexes.contains(&base) {
                segment.txn_index.load(fs)?
            } else if self.with_aborts.contains(&base) {
                tracing::warn!(
                    segment = %segment.path().display(),
                    "rebuilding the missing transaction index"
                );
                false
            } else {
                self.offset_indexes.contains(&base)
            };

            if !is_intact {
                damaged_from.get_or_insert(base);
            }
        }
        Ok(damaged_from)
    }
}

fn offsets_in_names(entries: &[DirEntry], suffix: &str) -> BTreeSet<i64> {
    let files = entries.iter().filter(|entry| !entry.is_dir);
    let parsed = files.filter_map(|entry| parse_segment_file(&entry.name));
    parsed.filter(|(_, found)| *found == suffix).map(|(offset, _)| offset).collect()
}

/// Opens the segments in order, and recovers those that cannot be trusted. Deletes all segments
/// after one that ends the log.
fn open_segments(
    fs: &SharedFileSystem,
    dir: &Path,
    files: &mut LogFiles,
    options: &LogOptions,
    epochs: &mut LeaderEpochFileCache,
    now_ms: i64,
) -> Result<OpenedSegments> {
    let mut opened =
        OpenedSegments { segments: Vec::new(), recovered: Vec::new(), first_gap: None };
    let interval = u64::try_from(options.config.index_interval_bytes).unwrap_or(0);
    let is_compacted = options.config.cleanup_policy.compact;
    // Without its leader epochs, a follower cannot find where its log differs from the leader's. If
    // they are missing, rebuild them from the batches.
    let lacks_epochs = lacks_leader_epochs(epochs, options);

    let mut bases = files.segments.clone().into_iter().peekable();
    while let Some(base) = bases.next() {
        let segment = Arc::new(LogSegment::open(&**fs, dir, base, now_ms)?);
        let next_base = bases.peek().copied();

        let is_unflushed = !options.clean_shutdown
            && next_base.is_none_or(|next_base| next_base > options.recovery_point);
        let needs_recovery = is_unflushed
            || (lacks_epochs && segment.size() > 0)
            || !check_and_load(&segment, options.clean_shutdown, interval)?;
        let recovery = if needs_recovery {
            recover_segment(&segment, options.log_start_offset, interval, epochs)?
        } else {
            SegmentRecovery::default()
        };
        let is_cut = recovery.invalid_bytes > 0;
        let end = segment.next_offset();
        let overlaps_next = next_base.is_some_and(|next| next < end);

        // The CRC does not cover the base offset, so a batch whose base offset was corrupted
        // upwards looks valid. It follows a gap, and is the last batch that recovery accepts,
        // because the next one has a lower offset. In a compacted log gaps are normal, so there the
        // gap counts as damage only if the segment was cut or overlaps the next one.
        if is_cut || overlaps_next || !is_compacted {
            opened.first_gap = opened.first_gap.or(recovery.gap_before_last);
        }

        if is_unflushed {
            opened.recovered.push(Arc::clone(&segment));
        }
        opened.segments.push(Arc::clone(&segment));

        // A crash damages only data after the recovery point. A corrupt batch before it costs only
        // the rest of its own segment (`LogLoader.recoverLog`).
        let has_lost_tail =
            is_unflushed && next_base.is_some_and(|next| is_cut || is_lost_tail(end, next));
        let ends_the_log = overlaps_next || has_lost_tail;
        let is_gap = next_base.is_some_and(|next| end.max(options.log_start_offset) < next);
        if is_gap && !ends_the_log && (is_cut || !is_compacted) {
            opened.first_gap.get_or_insert(end);
        }

        // Mark the damage first, because the next steps remove its signs.
        if let Some(from_offset) = opened.first_gap
            && (is_cut || ends_the_log)
        {
            files.mark_damage(&**fs, dir, from_offset)?;
        }
        if needs_recovery {
            segment.finish_recovery(recovery.invalid_bytes)?;
        }

        if ends_the_log {
            break;
        }
        if next_base.is_some() {
            segment.seal()?;
        }
    }

    for base in bases {
        tracing::warn!(
            dir = %dir.display(),
            base,
            "deleting a segment after the end of the recovered log"
        );
        remove_files(&**fs, dir, base, "")?;
        fs.sync_dir(dir).at(dir)?;
    }

    if opened.segments.is_empty() {
        let base = options.log_start_offset.max(0);
        opened.segments.push(Arc::new(LogSegment::open(&**fs, dir, base, now_ms)?));
    }
    Ok(opened)
}

/// Whether the file of the leader epochs lacks the epochs of records that the log may have.
fn lacks_leader_epochs(epochs: &LeaderEpochFileCache, options: &LogOptions) -> bool {
    let is_all_deleted =
        options.log_start_offset > 0 && options.log_start_offset >= options.recovery_point;
    if is_all_deleted {
        return false;
    }

    // The file may hold only the entry of an emptied log, which starts at or after the recovery
    // point. If a crash has lost the log start offset, the deleted records are visible again, and
    // that entry does not cover them.
    let is_after_records =
        |first: &EpochEntry| (1..=first.start_offset).contains(&options.recovery_point);
    epochs.entries().first().is_none_or(is_after_records)
}

/// What the recovery of a segment has found.
#[derive(Default)]
struct SegmentRecovery {
    /// The number of bytes after the last valid batch.
    invalid_bytes: u64,
    /// The first missing offset, if there is a gap before the last valid batch.
    gap_before_last: Option<i64>,
}

/// Checks all batches of a segment, and adds their leader epochs to `epochs`. Changes no file.
fn recover_segment(
    segment: &LogSegment,
    log_start_offset: i64,
    index_interval_bytes: u64,
    epochs: &mut LeaderEpochFileCache,
) -> Result<SegmentRecovery> {
    let mut expected = segment.base_offset();
    let mut gap_before_last = None;

    let invalid_bytes = segment.recover(index_interval_bytes, |batch| {
        let header = batch.header();
        let follows_gap = header.base_offset > expected.max(log_start_offset);
        gap_before_last = follows_gap.then_some(expected);
        expected = header.next_offset();

        let epoch = header.partition_leader_epoch;
        epochs.assign_recovered(epoch, header.base_offset, header.last_offset());
        Ok(())
    })?;

    Ok(SegmentRecovery { invalid_bytes, gap_before_last })
}

/// Whether the gap between two segments means that a power cut removed the end of the first one.
fn is_lost_tail(end: i64, next_base: i64) -> bool {
    (1..=MAX_GAP_IN_SEGMENT).contains(&next_base.saturating_sub(end))
}

/// Checks a segment that should be on disk completely, and loads its state. Returns false if it
/// must be recovered.
fn check_and_load(
    segment: &LogSegment,
    clean_shutdown: bool,
    index_interval_bytes: u64,
) -> Result<bool> {
    let checks_all_entries = !clean_shutdown;
    match segment
        .sanity_check(checks_all_entries)
        .and_then(|()| segment.load_indexed(index_interval_bytes))
    {
        Ok(()) => Ok(true),
        Err(error @ StorageError::Io { .. }) => Err(error),
        Err(error) => {
            tracing::warn!(
                path = %segment.path().display(),
                %error,
                "rebuilding the indexes of the segment"
            );
            Ok(false)
        }
    }
}
