//! [`OpenFileCache`]: limits the number of open files, so that a broker can have more logs than the
//! process may have open files.
//!
//! A cached file has a path and, while it is in use, an open handle. If another file needs a
//! handle, the cache closes one that was not used recently; the next use opens it again. The choice
//! follows the clock algorithm ("second chance"), an approximation of LRU: using a file only sets a
//! flag, so files share no lock while they are open.
//!
//! A file is opened again by its path. So [`CachedFileSystem`] tracks renames of its files, and
//! opens a file before it is deleted or replaced. Such a file keeps its handle until its last user
//! drops it.
//!
//! All files of a broker must therefore be renamed and deleted through its file system.
//!
//! # Write-back errors of a closed file
//!
//! The operating system may fail to write a page to disk after the handle was closed. Linux stores
//! that error in the inode, and reports it to the first `fsync` of any handle, even one that was
//! opened later (since 4.17, see "errseq" in the kernel's documentation). So the next sync of a
//! file that was closed meanwhile fails as it should. The error is lost only if Linux evicts the
//! inode before that sync.
//!
//! [`FsyncPolicy::EveryBatch`](crate::FsyncPolicy::EveryBatch) is not affected, because it syncs
//! each batch right after the write. The other policies guarantee nothing for the time between
//! write and sync, and recovery checks the CRC of each batch.

use std::collections::BTreeMap;
use std::io::{self, IoSlice};
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{MappedRwLockReadGuard, Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};

use super::memory::join;
use super::{
    DirEntry, File, FileLock, FileSystem, OpenMode, SharedFile, SharedFileSystem,
    is_out_of_descriptors,
};

/// Limits the open files of all file systems that it wraps. Clones share the limit.
#[derive(Debug, Clone)]
pub struct OpenFileCache(Arc<Mutex<HandleRing>>);

/// The open files in a ring, for the clock algorithm.
#[derive(Debug)]
struct HandleRing {
    capacity: usize,
    entries: Vec<Option<Arc<RingSlot>>>,
    free: Vec<RingIndex>,
    hand: usize,
}

#[derive(Debug, Clone, Copy)]
struct RingIndex(usize);

/// A file that the cache may close and open again.
#[derive(Debug)]
struct RingSlot {
    can_write: bool,
    was_used: AtomicBool,
    /// Read-locked while the handle is used, write-locked while the handle or the path changes.
    state: RwLock<SlotState>,
}

#[derive(Debug)]
struct SlotState {
    path: PathBuf,
    /// False after the file was deleted or replaced: it cannot be opened again.
    has_name: bool,
    handle: Option<OpenFileHandle>,
}

impl SlotState {
    fn file(&self) -> Option<&SharedFile> {
        self.handle.as_ref().map(|handle| &handle.file)
    }
}

/// An open file. The fields are dropped in this order, so the entry in the ring is free only when
/// the file is closed.
#[derive(Debug)]
struct OpenFileHandle {
    file: SharedFile,
    _entry: RingEntry,
}

#[derive(Debug)]
struct RingEntry {
    cache: OpenFileCache,
    id: RingIndex,
}

impl Drop for RingEntry {
    fn drop(&mut self) {
        let slot = self.cache.0.lock().free(self.id);
        // Drop it without the lock: this may be the last reference to the slot.
        drop(slot);
    }
}

impl OpenFileCache {
    /// Creates a cache for `capacity` open files. It exceeds the limit only if all of them are in
    /// use at the same moment, or deleted.
    #[must_use]
    pub fn new(capacity: usize) -> Self {
        Self(Arc::new(Mutex::new(HandleRing {
            capacity,
            entries: Vec::new(),
            free: Vec::new(),
            hand: 0,
        })))
    }

    /// Wraps a file system to limit its open files. A file system that uses no file descriptors is
    /// returned unchanged.
    #[must_use]
    pub fn wrap(&self, inner: SharedFileSystem) -> SharedFileSystem {
        if !inner.uses_descriptors() {
            return inner;
        }
        Arc::new(CachedFileSystem(Arc::new(CachedFiles {
            inner,
            cache: self.clone(),
            names: OpenPaths::default(),
        })))
    }

    /// Number of open files.
    #[must_use]
    pub fn open_files(&self) -> usize {
        self.0.lock().len()
    }

    /// Opens a file. If the cache is full, closes another file first.
    fn open(
        &self,
        slot: &Arc<RingSlot>,
        open: impl Fn() -> io::Result<SharedFile>,
    ) -> io::Result<OpenFileHandle> {
        let entry = loop {
            let mut ring = self.0.lock();
            if ring.len() < ring.capacity {
                break RingEntry { cache: self.clone(), id: ring.take(slot) };
            }

            // If no file can be closed, the cache exceeds its limit.
            let closed = ring.evict();
            if closed.is_none() {
                break RingEntry { cache: self.clone(), id: ring.take(slot) };
            }

            // Unlock first: closing the file locks the cache to free its entry.
            drop(ring);
            drop(closed);
        };

        Ok(OpenFileHandle { file: self.with_descriptor(open)?, _entry: entry })
    }

    /// Runs an operation that needs a file descriptor. If the process has none left, for example
    /// because of many sockets, closes cached files until the operation succeeds.
    fn with_descriptor<T>(&self, attempt: impl Fn() -> io::Result<T>) -> io::Result<T> {
        loop {
            match attempt() {
                Err(error) if is_out_of_descriptors(&error) => {
                    let closed = self.0.lock().evict();
                    if closed.is_none() {
                        return Err(error);
                    }
                }
                other => return other,
            }
        }
    }
}

impl HandleRing {
    fn len(&self) -> usize {
        self.entries.len() - self.free.len()
    }

    fn take(&mut self, slot: &Arc<RingSlot>) -> RingIndex {
        let slot = Some(Arc::clone(slot));
        match self.free.pop() {
            Some(id) => {
                if let Some(entry) = self.entries.get_mut(id.0) {
                    *entry = slot;
                }
                id
            }
            None => {
                self.entries.push(slot);
                RingIndex(self.entries.len() - 1)
            }
        }
    }

    fn free(&mut self, id: RingIndex) -> Option<Arc<RingSlot>> {
        self.free.push(id);
        self.entries.get_mut(id.0).and_then(Option::take)
    }

    /// Takes the handle of a file that was not used since the last round. `None` if all files are
    /// in use. The caller must drop the handle after unlocking the ring.
    fn evict(&mut self) -> Option<OpenFileHandle> {
        // Go around twice, because the first round may do nothing but reset the flags.
        for _ in 0..2 * self.entries.len() {
            self.hand = (self.hand + 1) % self.entries.len();
            let Some(Some(slot)) = self.entries.get(self.hand) else { continue };
            if slot.was_used.swap(false, Ordering::Relaxed) {
                continue;
            }

            let Some(mut state) = slot.state.try_write() else { continue };
            if state.has_name && state.handle.is_some() {
                return state.handle.take();
            }
        }
        None
    }
}

/// A file system whose open files are limited by an [`OpenFileCache`].
#[derive(Debug, Clone)]
struct CachedFileSystem(Arc<CachedFiles>);

#[derive(Debug)]
struct CachedFiles {
    inner: SharedFileSystem,
    cache: OpenFileCache,
    names: OpenPaths,
}

/// The files in use, by path. A file that was opened twice has two entries.
///
/// Lock order: a slot's state, then the paths. The callers do not open, rename and delete the same
/// path at the same time.
#[derive(Debug, Default)]
struct OpenPaths(Mutex<BTreeMap<PathBuf, Vec<Arc<RingSlot>>>>);

impl OpenPaths {
    fn insert(&self, path: &Path, slot: &Arc<RingSlot>) {
        self.0.lock().entry(path.to_owned()).or_default().push(Arc::clone(slot));
    }

    fn remove(&self, path: &Path, slot: &Arc<RingSlot>) {
        let mut names = self.0.lock();
        if let Some(slots) = names.get_mut(path) {
            slots.retain(|other| !Arc::ptr_eq(other, slot));
            if slots.is_empty() {
                names.remove(path);
            }
        }
    }

    /// The files at `path` or, if that is a directory, in it.
    fn files_at(&self, path: &Path) -> Vec<Arc<RingSlot>> {
        let names = self.0.lock();
        let from = names.range::<Path, _>((Bound::Included(path), Bound::Unbounded));
        let below = from.take_while(|(name, _)| name.starts_with(path));
        below.flat_map(|(_, slots)| slots).cloned().collect()
    }
}

impl CachedFiles {
    /// Opens a file again after the cache has closed it.
    fn open_again(&self, slot: &Arc<RingSlot>, path: &Path) -> io::Result<OpenFileHandle> {
        let mode = if slot.can_write { OpenMode::ReadWrite } else { OpenMode::Read };
        self.cache.open(slot, || self.inner.open(path, mode)).map_err(|error| match error.kind() {
            // The file existed, and its caller still uses it, so this is a disk error and not a
            // wrong path.
            io::ErrorKind::NotFound => removed_by_another_process(),
            _ => error,
        })
    }

    /// Opens files before they are deleted or replaced, so that their users can continue to read
    /// them. A failure to open one is ignored, and its users then lose access to it, because
    /// deleting must also work when the process has no file descriptors left.
    fn keep_open(&self, slots: &[Arc<RingSlot>], states: &mut [RwLockWriteGuard<'_, SlotState>]) {
        for (slot, state) in slots.iter().zip(states).filter(|(_, state)| state.handle.is_none()) {
            state.handle = self.open_again(slot, &state.path).ok();
        }
    }

    /// Marks files as deleted.
    fn mark_deleted(
        &self,
        slots: &[Arc<RingSlot>],
        states: &mut [RwLockWriteGuard<'_, SlotState>],
    ) {
        for (slot, state) in slots.iter().zip(states) {
            self.names.remove(&state.path, slot);
            state.has_name = false;
        }
    }

    fn remove(&self, path: &Path, remove: impl Fn() -> io::Result<()>) -> io::Result<()> {
        let slots = self.names.files_at(path);
        let mut states = lock_all(&slots);
        self.keep_open(&slots, &mut states);
        self.cache.with_descriptor(remove)?;
        self.mark_deleted(&slots, &mut states);
        Ok(())
    }
}

fn removed_by_another_process() -> io::Error {
    io::Error::other("the file was removed by another process")
}

fn lock_all(slots: &[Arc<RingSlot>]) -> Vec<RwLockWriteGuard<'_, SlotState>> {
    slots.iter().map(|slot| slot.state.write()).collect()
}

impl FileSystem for CachedFileSystem {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<SharedFile> {
        let state = SlotState { path: path.to_owned(), has_name: true, handle: None };
        let slot = Arc::new(RingSlot {
            can_write: mode != OpenMode::Read,
            was_used: AtomicBool::new(true),
            state: RwLock::new(state),
        });

        self.0.names.insert(path, &slot);
        let file = CachedFile { fs: Arc::clone(&self.0), slot };
        let handle = self.0.cache.open(&file.slot, || self.0.inner.open(path, mode))?;
        file.slot.state.write().handle = Some(handle);
        Ok(Arc::new(file))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        if from.starts_with(to) || to.starts_with(from) {
            // A rename to the same path has no effect, and one into or onto its own directory
            // fails. Either way, no cached path changes.
            return self.0.inner.rename(from, to);
        }

        let moved = self.0.names.files_at(from);
        let replaced = self.0.names.files_at(to);
        let mut moved_states = lock_all(&moved);
        let mut replaced_states = lock_all(&replaced);
        self.0.keep_open(&replaced, &mut replaced_states);

        // If `from` is a directory, close the files in it first. Windows cannot rename a directory
        // that has open files.
        for state in moved_states.iter_mut().filter(|state| state.path != from) {
            state.handle = None;
        }
        self.0.inner.rename(from, to)?;

        self.0.mark_deleted(&replaced, &mut replaced_states);
        for (slot, state) in moved.iter().zip(&mut moved_states) {
            let path = match state.path.strip_prefix(from) {
                Ok(rest) => join(to, rest),
                Err(_) => to.to_owned(),
            };
            self.0.names.remove(&state.path, slot);
            self.0.names.insert(&path, slot);
            state.path = path;
        }
        Ok(())
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.0.remove(path, || self.0.inner.remove_file(path))
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.0.remove(path, || self.0.inner.remove_dir_all(path))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        self.0.cache.with_descriptor(|| self.0.inner.list(dir))
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.0.inner.create_dir_all(dir)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.0.cache.with_descriptor(|| self.0.inner.sync_dir(dir))
    }

    fn exists(&self, path: &Path) -> bool {
        self.0.inner.exists(path)
    }

    fn allocate(&self, path: &Path, len: u64) -> io::Result<()> {
        self.0.cache.with_descriptor(|| self.0.inner.allocate(path, len))
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn FileLock>> {
        self.0.cache.with_descriptor(|| self.0.inner.lock(path))
    }
}

/// The file that a user of the cache holds. If the cache has closed it, the next use opens it
/// again.
#[derive(Debug)]
struct CachedFile {
    fs: Arc<CachedFiles>,
    slot: Arc<RingSlot>,
}

impl CachedFile {
    /// The open file. The cache does not close it while the result exists.
    fn handle(&self) -> io::Result<MappedRwLockReadGuard<'_, SharedFile>> {
        let mut state = self.slot.state.read();
        loop {
            state = match RwLockReadGuard::try_map(state, SlotState::file) {
                Ok(file) => {
                    // Check first: an unconditional store would slow down readers on other
                    // processors.
                    if !self.slot.was_used.load(Ordering::Relaxed) {
                        self.slot.was_used.store(true, Ordering::Relaxed);
                    }
                    return Ok(file);
                }
                Err(closed) => {
                    drop(closed);
                    self.open_again()?
                }
            };
        }
    }

    fn open_again(&self) -> io::Result<RwLockReadGuard<'_, SlotState>> {
        let mut state = self.slot.state.write();
        if state.handle.is_none() {
            if !state.has_name {
                return Err(io::Error::new(io::ErrorKind::NotFound, "the file was removed"));
            }
            state.handle = Some(self.fs.open_again(&self.slot, &state.path)?);
        }
        Ok(RwLockWriteGuard::downgrade(state))
    }

    /// The open file without its lock. A sync takes long and must not block renaming or deleting.
    fn clone_file(&self) -> io::Result<SharedFile> {
        self.handle().map(|file| Arc::clone(&file))
    }
}

impl Drop for CachedFile {
    fn drop(&mut self) {
        let mut state = self.slot.state.write();
        if state.has_name {
            self.fs.names.remove(&state.path, &self.slot);
        }

        let handle = state.handle.take();
        drop(state);
        drop(handle);
    }
}

impl File for CachedFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.handle()?.read_at(buf, offset)
    }

    fn write_all_at(&self, parts: &mut [IoSlice<'_>], offset: u64) -> io::Result<()> {
        self.handle()?.write_all_at(parts, offset)?;

        // After `rm -rf`, a write to an open file still succeeds, but no restart would find it. A
        // file that was removed through this cache is different: its users may continue.
        let state = self.slot.state.read();
        if state.has_name && state.file().is_some_and(|file| file.is_deleted()) {
            return Err(removed_by_another_process());
        }
        Ok(())
    }

    fn truncate(&self, len: u64) -> io::Result<()> {
        self.handle()?.truncate(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.clone_file()?.sync_data()
    }

    fn sync_all(&self) -> io::Result<()> {
        self.clone_file()?.sync_all()
    }

    fn len(&self) -> io::Result<u64> {
        self.handle()?.len()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;

    use proptest::prelude::*;

    use super::super::{FaultyFileSystem, FsOperation, MemoryFileSystem, read_up_to};
    use super::*;

    /// A file system that counts its open files, and the same one behind a cache with `capacity`.
    fn cached(capacity: usize) -> (FaultyFileSystem, SharedFileSystem) {
        let disk = FaultyFileSystem::new(MemoryFileSystem::shared());
        let fs = OpenFileCache::new(capacity).wrap(Arc::new(disk.clone()));
        (disk, fs)
    }

    fn write(file: &SharedFile, text: &str) {
        file.write_all_at(&mut [IoSlice::new(text.as_bytes())], 0).unwrap();
    }

    fn read(file: &SharedFile) -> String {
        String::from_utf8(read_up_to(&**file, 0, 100).unwrap().to_vec()).unwrap()
    }

    fn create(fs: &SharedFileSystem, count: usize) -> Vec<SharedFile> {
        let create = |n: usize| {
            let file = fs.open(Path::new(&format!("file-{n}")), OpenMode::Create).unwrap();
            write(&file, &n.to_string());
            file
        };
        (0..count).map(create).collect()
    }

    #[test]
    fn more_files_than_the_capacity_stay_usable() {
        let (disk, fs) = cached(3);
        let files = create(&fs, 50);
        for (n, file) in files.iter().enumerate() {
            assert_eq!(read(file), n.to_string());
            assert!(disk.open_files() <= 3);
        }
        drop(files);
        assert_eq!(disk.open_files(), 0);
    }

    #[test]
    fn busy_file_stays_open() {
        let (disk, fs) = cached(4);
        let files = create(&fs, 100);
        let opened = Arc::new(AtomicUsize::new(0));
        let count = Arc::clone(&opened);
        disk.on_operation(move |operation, path| {
            let is_busy_file = operation == FsOperation::Open && path == Path::new("file-0");
            count.fetch_add(usize::from(is_busy_file), Ordering::Relaxed);
        });
        for file in &files {
            read(file);
            read(&files[0]);
        }
        // Once at first, and once when no other file was older.
        assert!(opened.load(Ordering::Relaxed) <= 2, "{opened:?}");
    }

    #[test]
    fn files_are_closed_when_the_process_limit_is_reached() {
        let (disk, fs) = cached(100);
        let files = create(&fs, 10);
        disk.limit_open_files(Some(5));
        for (n, file) in files.iter().enumerate() {
            assert_eq!(read(file), n.to_string());
        }
        fs.sync_dir(Path::new("")).unwrap();
        assert!(disk.open_files() < 5);
        disk.limit_open_files(Some(0));
        let error = fs.open(Path::new("another"), OpenMode::Create).unwrap_err();
        assert!(is_out_of_descriptors(&error), "{error}");
    }

    #[test]
    fn renaming_a_directory_closes_its_files() {
        let (disk, fs) = cached(10);
        fs.create_dir_all(Path::new("a")).unwrap();
        let file = fs.open(Path::new("a/x"), OpenMode::Create).unwrap();
        write(&file, "kept");
        fs.rename(Path::new("a"), Path::new("b")).unwrap();
        assert_eq!(disk.open_files(), 0);
        assert_eq!(read(&file), "kept");
    }

    #[test]
    fn file_deleted_by_another_process_is_a_disk_error() {
        let (disk, fs) = cached(1);
        let files = create(&fs, 2);
        disk.remove_file(Path::new("file-0")).unwrap();
        assert_eq!(files[0].len().unwrap_err().kind(), io::ErrorKind::Other);
    }

    #[derive(Debug, Clone)]
    enum Action {
        Open(usize),
        Close(usize),
        Write(usize, String),
        Truncate(usize),
        Rename(usize, usize),
        Remove(usize),
    }

    /// Two directories with two files each.
    const PATHS: [&str; 6] = ["a", "b", "a/x", "a/y", "b/x", "b/y"];

    fn actions() -> impl Strategy<Value = Vec<Action>> {
        let path = 0..PATHS.len();
        let file = 0usize..8;
        let action = prop_oneof![
            3 => path.clone().prop_map(Action::Open),
            1 => file.clone().prop_map(Action::Close),
            4 => (file.clone(), "[a-z]{1,4}").prop_map(|(file, text)| Action::Write(file, text)),
            1 => file.prop_map(Action::Truncate),
            1 => (path.clone(), path.clone()).prop_map(|(from, to)| Action::Rename(from, to)),
            1 => path.prop_map(Action::Remove),
        ];
        prop::collection::vec(action, 1..60)
    }

    /// Runs an action. Returns whether it succeeded, and the content of all open files afterwards.
    fn apply(
        fs: &SharedFileSystem,
        files: &mut Vec<SharedFile>,
        action: &Action,
    ) -> (bool, Vec<String>) {
        let path = |number: &usize| Path::new(PATHS[*number]);
        let done = match action {
            Action::Open(at) => match fs.open(path(at), OpenMode::Create) {
                Ok(file) => {
                    files.push(file);
                    true
                }
                Err(_) => false,
            },
            Action::Close(at) if *at < files.len() => {
                files.remove(*at);
                true
            }
            Action::Write(at, text) => files.get(*at).is_some_and(|file| {
                write(file, text);
                true
            }),
            Action::Truncate(at) => files.get(*at).is_some_and(|file| file.truncate(1).is_ok()),
            Action::Rename(from, to) => fs.rename(path(from), path(to)).is_ok(),
            Action::Remove(at) if *at < 2 => {
                fs.remove_dir_all(path(at)).is_ok() && fs.create_dir_all(path(at)).is_ok()
            }
            Action::Remove(at) => fs.remove_file(path(at)).is_ok(),
            Action::Close(_) => false,
        };
        (done, files.iter().map(read).collect())
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            failure_persistence: None,
            ..ProptestConfig::default()
        })]

        #[test]
        fn files_behave_as_without_the_cache(actions in actions(), capacity in 1usize..4) {
            let (_, fs) = cached(capacity);
            let plain = MemoryFileSystem::shared();
            for fs in [&fs, &plain] {
                PATHS[..2].iter().for_each(|dir| fs.create_dir_all(Path::new(dir)).unwrap());
            }
            let mut files = Vec::new();
            let mut plain_files = Vec::new();
            for action in &actions {
                let found = apply(&fs, &mut files, action);
                let expected = apply(&plain, &mut plain_files, action);
                prop_assert_eq!(found, expected, "{:?}", action);
            }
        }
    }
}
