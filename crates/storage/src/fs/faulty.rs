//! [`FaultyFileSystem`]: injects disk faults, and loses unsynced data on a power cut.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

use super::memory::{join, not_found};
use super::{
    DirEntry, File, FileLock, FileSystem, OpenMode, SharedFile, SharedFileSystem, os, read_up_to,
};

/// An operation, for the callback of [`FaultyFileSystem::on_operation`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FsOperation {
    /// Open or create a file.
    Open,
    /// Read from a file.
    Read,
    /// Write this many bytes.
    Write(usize),
    /// Change a file's length.
    Truncate,
    /// Sync a file, or the whole volume.
    Sync,
    /// Sync a directory.
    SyncDir,
    /// Create, rename or delete a directory entry.
    ChangeEntry,
}

/// Which unsynced data survives a power cut.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CrashPlan {
    /// No unsynced data survives.
    DropUnsynced,
    /// Some unsynced data survives, as on a real disk: a prefix of each file's unsynced data,
    /// possibly with zeros at its end, and the first few of the unsynced changes to directories.
    /// The seed decides.
    Torn(u64),
}

type Hook = Arc<dyn Fn(FsOperation, &Path) + Send + Sync>;

/// Wraps a file system and injects faults. Clones share the faults and the disk.
///
/// Durability is as strict as POSIX allows: content is durable after a sync of the file, a
/// directory entry after a sync of its directory. Files that existed before the wrapping are
/// durable.
#[derive(Clone)]
pub struct FaultyFileSystem {
    inner: SharedFileSystem,
    state: Arc<Mutex<DiskState>>,
    open_files: Arc<AtomicUsize>,
}

impl fmt::Debug for FaultyFileSystem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FaultyFileSystem").field("inner", &self.inner).finish_non_exhaustive()
    }
}

impl FaultyFileSystem {
    /// Wraps `inner`, without faults.
    #[must_use]
    pub fn new(inner: SharedFileSystem) -> Self {
        Self { inner, state: Arc::default(), open_files: Arc::default() }
    }

    /// Limits the free space. When it is used up, writes fail with [`io::ErrorKind::StorageFull`]
    /// after writing what fits. `None` removes the limit.
    pub fn set_free_space(&self, bytes: Option<u64>) {
        self.state.lock().free_space = bytes;
    }

    /// Makes every sync of a file fail, or ends that.
    pub fn fail_syncs(&self, fail: bool) {
        self.state.lock().fail_syncs = fail;
    }

    /// Makes every truncation of a file fail, or ends that.
    pub fn fail_truncates(&self, fail: bool) {
        self.state.lock().fail_truncates = fail;
    }

    /// Limits the open files. At the limit, opening fails with EMFILE, and so does listing or
    /// syncing a directory, which opens it for a moment. `None` removes the limit.
    pub fn limit_open_files(&self, limit: Option<usize>) {
        self.state.lock().max_open_files = limit;
    }

    /// Number of open files.
    #[must_use]
    pub fn open_files(&self) -> usize {
        self.open_files.load(Ordering::Relaxed)
    }

    fn check_open_files(&self) -> io::Result<()> {
        match self.state.lock().max_open_files {
            Some(limit) if self.open_files() >= limit => {
                Err(io::Error::from_raw_os_error(os::TOO_MANY_OPEN_FILES[0]))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Calls `hook` before each operation, without locks. The hook may block, to simulate a slow
    /// disk.
    pub fn on_operation(&self, hook: impl Fn(FsOperation, &Path) + Send + Sync + 'static) {
        self.state.lock().hook = Some(Arc::new(hook));
    }

    /// Cuts the power during the `operations`-th change from now on (0: the next one). A write is
    /// then done in part, any other change not at all. All operations fail until
    /// [`restart`](Self::restart).
    pub fn cut_power_after(&self, operations: u64) {
        self.state.lock().operations_until_power_cut = Some(operations);
    }

    /// Cancels a power cut that has not happened yet.
    pub fn cancel_power_cut(&self) {
        self.state.lock().operations_until_power_cut = None;
    }

    /// Whether the power is off.
    #[must_use]
    pub fn is_powered_off(&self) -> bool {
        self.state.lock().powered_off
    }

    /// Restores the disk as after a power cut, with the data that `plan` lets survive, and removes
    /// all faults. Cuts the power first if it is on. All operations on files that were opened
    /// before fail.
    ///
    /// # Errors
    /// An error of the wrapped file system.
    pub fn restart(&self, plan: CrashPlan) -> io::Result<()> {
        let mut state = self.state.lock();
        let mut rng = match plan {
            CrashPlan::DropUnsynced => None,
            CrashPlan::Torn(seed) => Some(CrashRng(seed)),
        };

        let pending = std::mem::take(&mut state.pending);
        let surviving = rng.as_mut().map_or(0, |rng| rng.below(pending.len() + 1));
        for operation in pending.into_iter().take(surviving) {
            state.durable.apply(&operation);
        }

        let mut contents = BTreeMap::new();
        for (path, id) in &state.durable.files {
            let Some(tracked) = state.contents.get(id) else { continue };
            let is_dir_lost = path.parent().is_some_and(|dir| {
                state.live.is_tracked_dir(dir) && !state.durable.dirs.contains(dir)
            });
            if is_dir_lost {
                continue;
            }

            let now = read_up_to(&*tracked.file, 0, usize::MAX)?;
            contents
                .insert(path.clone(), content_after_crash(&tracked.durable, &now, rng.as_mut()));
        }

        self.rewrite(&state, &contents)?;

        // The new generation makes all files and locks fail that were opened before the restart.
        let durable_dirs = std::mem::take(&mut state.durable.dirs);
        let generation = state.generation + 1;
        *state = DiskState { generation, ..DiskState::default() };
        state.live.dirs.clone_from(&durable_dirs);
        state.durable.dirs = durable_dirs;
        Ok(())
    }

    /// Makes the wrapped file system contain exactly `contents`.
    fn rewrite(&self, state: &DiskState, contents: &BTreeMap<PathBuf, Vec<u8>>) -> io::Result<()> {
        for path in state.live.files.keys() {
            ignore_missing(self.inner.remove_file(path))?;
        }
        for dir in state.live.dirs.iter().rev().filter(|dir| !state.durable.dirs.contains(*dir)) {
            ignore_missing(self.inner.remove_dir_all(dir))?;
        }

        for dir in &state.durable.dirs {
            self.inner.create_dir_all(dir)?;
        }

        // If a directory was never durable, its files are lost with it. That also holds if the
        // directory has been renamed or deleted since.
        let has_dir = |path: &Path| {
            path.parent().is_none_or(|dir| dir.as_os_str().is_empty() || self.inner.exists(dir))
        };
        for (path, content) in contents.iter().filter(|(path, _)| has_dir(path)) {
            let file = self.inner.open(path, OpenMode::CreateEmpty)?;
            file.write_all_at(&mut [IoSlice::new(content)], 0)?;
        }
        Ok(())
    }

    /// Calls the hook for an operation. Fails if the power is off.
    fn before(&self, operation: FsOperation, path: &Path) -> io::Result<()> {
        let hook = self.state.lock().hook.clone();
        if let Some(hook) = hook {
            hook(operation, path);
        }
        if self.state.lock().powered_off { Err(power_is_off()) } else { Ok(()) }
    }

    /// Counts a change. Fails if the power is cut during it.
    fn before_change(&self, operation: FsOperation, path: &Path) -> io::Result<()> {
        self.before(operation, path)?;
        if self.state.lock().power_fails_now() { Err(power_is_off()) } else { Ok(()) }
    }

    fn change_name(&self, operation: NameOperation) {
        let mut state = self.state.lock();
        state.live.apply(&operation);
        state.pending.push(operation);
    }

    /// Starts to track a file that existed before the wrapping. Its content is durable.
    fn track_existing(&self, path: &Path) -> io::Result<()> {
        if self.state.lock().live.files.contains_key(path) {
            return Ok(());
        }

        let file = self.inner.open(path, OpenMode::Read)?;
        let durable = read_up_to(&*file, 0, usize::MAX)?.to_vec();

        let mut state = self.state.lock();
        let id = state.add(Tracked { file, durable });
        state.live.files.insert(path.to_owned(), id);
        state.durable.files.insert(path.to_owned(), id);
        Ok(())
    }
}

impl FileSystem for FaultyFileSystem {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<SharedFile> {
        self.before(FsOperation::Open, path)?;
        self.check_open_files()?;

        let creates = mode.creates();
        let exists = self.inner.exists(path);
        if exists {
            self.track_existing(path)?;
        }
        if creates && (!exists || mode.truncates()) {
            self.before_change(FsOperation::ChangeEntry, path)?;
        }

        let inner = self.inner.open(path, mode)?;
        if !exists {
            let id =
                self.state.lock().add(Tracked { file: Arc::clone(&inner), durable: Vec::new() });
            self.change_name(NameOperation::Create(path.to_owned(), id));
        }

        let state = self.state.lock();
        let id = *state.live.files.get(path).ok_or_else(|| not_found(path))?;
        Ok(Arc::new(FaultyFile {
            fs: self.clone(),
            inner,
            path: path.to_owned(),
            id,
            generation: state.generation,
            _open: OpenFile::new(&self.open_files),
        }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.before_change(FsOperation::ChangeEntry, from)?;
        let is_dir = self.inner.list(from).is_ok();
        if !is_dir {
            self.track_existing(from)?;
        }

        self.inner.rename(from, to)?;
        self.change_name(NameOperation::Rename(from.to_owned(), to.to_owned()));
        Ok(())
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.before_change(FsOperation::ChangeEntry, path)?;
        self.track_existing(path)?;
        self.inner.remove_file(path)?;
        self.change_name(NameOperation::Remove(path.to_owned()));
        Ok(())
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.before_change(FsOperation::ChangeEntry, path)?;
        self.inner.remove_dir_all(path)?;
        self.change_name(NameOperation::Remove(path.to_owned()));
        Ok(())
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        self.before(FsOperation::Read, dir)?;
        self.check_open_files()?;
        self.inner.list(dir)
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        if self.inner.list(dir).is_ok() {
            return self.before(FsOperation::Read, dir);
        }

        self.before_change(FsOperation::ChangeEntry, dir)?;
        let missing: Vec<_> = dir.ancestors().take_while(|path| !self.inner.exists(path)).collect();
        self.inner.create_dir_all(dir)?;
        for path in missing.into_iter().rev().filter(|path| !path.as_os_str().is_empty()) {
            self.change_name(NameOperation::CreateDir(path.to_owned()));
        }
        Ok(())
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.check_open_files()?;
        self.before_change(FsOperation::SyncDir, dir)?;
        self.inner.sync_dir(dir)?;

        let mut state = self.state.lock();
        let DiskState { pending, durable, .. } = &mut *state;
        for operation in std::mem::take(pending) {
            if !operation.is_in(dir) {
                pending.push(operation);
                continue;
            }

            // If a directory is renamed or removed, first apply the pending changes inside it.
            // Otherwise they would end up in a later directory with the same name.
            if let NameOperation::Rename(gone, _) | NameOperation::Remove(gone) = &operation {
                for earlier in pending.extract_if(.., |earlier| earlier.is_in(gone)) {
                    durable.apply(&earlier);
                }
            }
            durable.apply(&operation);
        }
        Ok(())
    }

    fn exists(&self, path: &Path) -> bool {
        self.inner.exists(path)
    }

    fn allocate(&self, path: &Path, len: u64) -> io::Result<()> {
        if self.state.lock().free_space.is_some_and(|free| free < len) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        // Create an empty file: the content of a reserve is never read, and each sync would copy
        // it.
        self.open(path, OpenMode::CreateEmpty).map(drop)
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn FileLock>> {
        self.before(FsOperation::Open, path)?;
        let inner = self.inner.lock(path)?;
        let generation = self.state.lock().generation;
        Ok(Box::new(FaultyLock {
            fs: self.clone(),
            path: path.to_owned(),
            generation,
            _inner: inner,
        }))
    }
}

#[derive(Debug)]
struct FaultyLock {
    fs: FaultyFileSystem,
    path: PathBuf,
    generation: u64,
    _inner: Box<dyn FileLock>,
}

impl FileLock for FaultyLock {
    fn sync_volume(&self) -> io::Result<()> {
        if self.fs.state.lock().generation != self.generation {
            return Err(power_is_off());
        }

        self.fs.before_change(FsOperation::Sync, &self.path)?;
        let mut state = self.fs.state.lock();
        if state.fail_syncs {
            return Err(io::Error::other("injected fault: syncfs failed"));
        }

        for tracked in state.contents.values_mut() {
            tracked.durable = read_up_to(&*tracked.file, 0, usize::MAX)?.to_vec();
        }
        for operation in std::mem::take(&mut state.pending) {
            state.durable.apply(&operation);
        }
        Ok(())
    }
}

#[derive(Debug)]
struct FaultyFile {
    fs: FaultyFileSystem,
    inner: SharedFile,
    path: PathBuf,
    id: FileId,
    generation: u64,
    _open: OpenFile,
}

/// Counts an open file until it is dropped.
#[derive(Debug)]
struct OpenFile(Arc<AtomicUsize>);

impl OpenFile {
    fn new(count: &Arc<AtomicUsize>) -> Self {
        count.fetch_add(1, Ordering::Relaxed);
        Self(Arc::clone(count))
    }
}

impl Drop for OpenFile {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl FaultyFile {
    fn check_alive(&self) -> io::Result<()> {
        if self.fs.state.lock().generation == self.generation {
            Ok(())
        } else {
            Err(power_is_off())
        }
    }

    fn sync(&self) -> io::Result<()> {
        self.check_alive()?;
        self.fs.before_change(FsOperation::Sync, &self.path)?;
        let mut state = self.fs.state.lock();
        if state.fail_syncs {
            return Err(io::Error::other("injected fault: fsync failed"));
        }

        let content = read_up_to(&*self.inner, 0, usize::MAX)?;
        if let Some(tracked) = state.contents.get_mut(&self.id) {
            tracked.durable = content.to_vec();
        }
        Ok(())
    }
}

impl File for FaultyFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.check_alive()?;
        self.fs.before(FsOperation::Read, &self.path)?;
        self.inner.read_at(buf, offset)
    }

    fn write_all_at(&self, parts: &mut [IoSlice<'_>], offset: u64) -> io::Result<()> {
        self.check_alive()?;
        let len: usize = parts.iter().map(|part| part.len()).sum();
        self.fs.before(FsOperation::Write(len), &self.path)?;

        let (room, error) = self.fs.state.lock().use_space(len);

        match error {
            None => self.inner.write_all_at(parts, offset),
            Some(error) => {
                let all: Vec<u8> =
                    parts.iter().flat_map(|part| part.iter().copied()).take(room).collect();
                self.inner.write_all_at(&mut [IoSlice::new(&all)], offset)?;
                Err(error)
            }
        }
    }

    fn truncate(&self, len: u64) -> io::Result<()> {
        self.check_alive()?;
        self.fs.before_change(FsOperation::Truncate, &self.path)?;
        if self.fs.state.lock().fail_truncates {
            return Err(io::Error::other("injected fault: truncate failed"));
        }
        self.inner.truncate(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.sync()
    }

    fn sync_all(&self) -> io::Result<()> {
        self.sync()
    }

    fn len(&self) -> io::Result<u64> {
        self.check_alive()?;
        self.inner.len()
    }
}

type FileId = u64;

#[derive(Default)]
struct DiskState {
    free_space: Option<u64>,
    fail_syncs: bool,
    fail_truncates: bool,
    max_open_files: Option<usize>,
    operations_until_power_cut: Option<u64>,
    powered_off: bool,
    hook: Option<Hook>,
    /// The number of restarts.
    generation: u64,
    next_id: FileId,
    contents: BTreeMap<FileId, Tracked>,
    /// The names that exist at present.
    live: Namespace,
    /// The names that would exist after a power cut.
    durable: Namespace,
    /// Directory changes that are not synced yet, oldest first.
    pending: Vec<NameOperation>,
}

impl DiskState {
    fn add(&mut self, tracked: Tracked) -> FileId {
        self.next_id += 1;
        self.contents.insert(self.next_id, tracked);
        self.next_id
    }

    /// Accounts for a write of `len` bytes. Returns how many of them reach the disk, and the error
    /// if the write fails.
    fn use_space(&mut self, len: usize) -> (usize, Option<io::Error>) {
        if self.power_fails_now() {
            return (len / 2, Some(power_is_off()));
        }

        if let Some(free) = self.free_space
            && free < len as u64
        {
            self.free_space = Some(0);
            return (usize::try_from(free).unwrap_or(len), Some(io::ErrorKind::StorageFull.into()));
        }

        self.free_space = self.free_space.map(|free| free - len as u64);
        (len, None)
    }

    /// Counts one change towards a planned power cut. Returns whether the power is off.
    fn power_fails_now(&mut self) -> bool {
        match &mut self.operations_until_power_cut {
            Some(0) => self.powered_off = true,
            Some(left) => *left -= 1,
            None => {}
        }
        self.powered_off
    }
}

/// A file, and the content that it had at its last sync.
struct Tracked {
    file: SharedFile,
    durable: Vec<u8>,
}

#[derive(Debug, Default)]
struct Namespace {
    files: BTreeMap<PathBuf, FileId>,
    dirs: BTreeSet<PathBuf>,
}

impl Namespace {
    fn apply(&mut self, operation: &NameOperation) {
        match operation {
            NameOperation::Create(path, id) => {
                self.files.insert(path.clone(), *id);
            }
            NameOperation::CreateDir(path) => {
                self.dirs.insert(path.clone());
            }
            // For a single file, skip the search for entries below the path.
            NameOperation::Remove(path) if self.files.contains_key(path) => {
                self.files.remove(path);
            }
            NameOperation::Rename(from, to) if self.files.contains_key(from) => {
                if let Some(id) = self.files.remove(from) {
                    self.files.insert(to.clone(), id);
                }
            }
            NameOperation::Remove(path) => {
                self.files.retain(|file, _| !file.starts_with(path));
                self.dirs.retain(|dir| !dir.starts_with(path));
            }
            NameOperation::Rename(from, to) => {
                let moved = |path: PathBuf| match path.strip_prefix(from) {
                    Ok(rest) => join(to, rest),
                    Err(_) => path,
                };
                self.files = std::mem::take(&mut self.files)
                    .into_iter()
                    .map(|(p, id)| (moved(p), id))
                    .collect();
                self.dirs = std::mem::take(&mut self.dirs).into_iter().map(moved).collect();
            }
        }
    }

    /// Directories from before the wrapping are not tracked. They always exist.
    fn is_tracked_dir(&self, dir: &Path) -> bool {
        self.dirs.contains(dir)
    }
}

#[derive(Debug)]
enum NameOperation {
    Create(PathBuf, FileId),
    CreateDir(PathBuf),
    Rename(PathBuf, PathBuf),
    Remove(PathBuf),
}

impl NameOperation {
    fn is_in(&self, dir: &Path) -> bool {
        match self {
            Self::Create(path, _) | Self::CreateDir(path) | Self::Remove(path) => {
                path.parent() == Some(dir)
            }
            Self::Rename(from, to) => from.parent() == Some(dir) || to.parent() == Some(dir),
        }
    }
}

/// The content of a file after the power cut, from its synced and its current content.
fn content_after_crash(durable: &[u8], now: &[u8], rng: Option<&mut CrashRng>) -> Vec<u8> {
    let Some(rng) = rng else { return durable.to_vec() };
    let Some(tail) = now.strip_prefix(durable) else {
        // Truncated or overwritten since the sync: either state may survive.
        return if rng.below(2) == 0 { durable.to_vec() } else { now.to_vec() };
    };

    let kept = rng.below(tail.len() + 1);
    let mut content: Vec<u8> =
        durable.iter().chain(tail).copied().take(durable.len() + kept).collect();

    if rng.below(3) == 0 {
        // The new length reached the disk, but the last blocks did not.
        let lost = rng.below(kept + 1);
        let from = content.len() - lost;
        content.truncate(from);
        content.resize(from + lost, 0);
    }
    content
}

/// A small random number generator (splitmix64), so that a seed reproduces a crash.
struct CrashRng(u64);

impl CrashRng {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        let bound = u64::try_from(bound).unwrap_or(u64::MAX).max(1);
        usize::try_from((z ^ (z >> 31)) % bound).unwrap_or(0)
    }
}

fn power_is_off() -> io::Error {
    io::Error::other("injected fault: the power is off")
}

fn ignore_missing(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}
