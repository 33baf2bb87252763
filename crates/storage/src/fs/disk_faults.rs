//! [`DiskFaults`]: makes the disk of a running broker full, slow or unable to sync.

use std::collections::BTreeMap;
use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

use super::{DirEntry, File, FileLock, FileSystem, OpenMode, SharedFile, SharedFileSystem};

/// Switches for faults of a disk. Clones share them.
///
/// It does not track written data like [`FaultyFileSystem`](super::FaultyFileSystem), so a test can
/// use it for hours. Without a fault, an operation costs one atomic load.
#[derive(Debug, Clone, Default)]
pub struct DiskFaults(Arc<Switches>);

/// The free space of a full disk.
#[derive(Debug, Default)]
struct FreeSpace {
    /// Bytes that were deleted since the disk became full, minus bytes written since.
    bytes: u64,
    /// The sizes that files got from `allocate`. They are recorded here, because a file system in
    /// memory leaves such files empty.
    allocated: BTreeMap<PathBuf, u64>,
}

#[derive(Debug, Default)]
struct Switches {
    full: AtomicBool,
    free_space: Mutex<FreeSpace>,
    failing_syncs: AtomicBool,
    /// Whether `delay` is above zero.
    slow: AtomicBool,
    delay: Mutex<Duration>,
    delay_changed: Condvar,
}

impl DiskFaults {
    /// Wraps `inner` with these switches.
    #[must_use]
    pub fn wrap(&self, inner: SharedFileSystem) -> SharedFileSystem {
        Arc::new(SwitchedFileSystem { inner, faults: self.clone() })
    }

    /// Makes the disk full, or ends that.
    ///
    /// A full disk has only the space of files that are deleted from now on. Other writes fail with
    /// [`io::ErrorKind::StorageFull`] and write nothing. Files can still be created, truncated and
    /// deleted.
    pub fn set_full(&self, full: bool) {
        if !self.0.full.swap(full, Ordering::Relaxed) {
            self.0.free_space.lock().bytes = 0;
        }
    }

    fn is_full(&self) -> bool {
        self.0.full.load(Ordering::Relaxed)
    }

    fn use_space(&self, bytes: u64) -> io::Result<()> {
        if !self.is_full() {
            return Ok(());
        }
        let mut free_space = self.0.free_space.lock();
        free_space.bytes = free_space.bytes.checked_sub(bytes).ok_or(io::ErrorKind::StorageFull)?;
        Ok(())
    }

    /// Makes syncs of files and directories fail, or ends that.
    pub fn set_failing_syncs(&self, failing: bool) {
        self.0.failing_syncs.store(failing, Ordering::Relaxed);
    }

    /// Delays each write, change and sync, and blocks its thread. Reads are not delayed, since the
    /// data is in memory. A new delay also applies to operations that wait already: zero lets them
    /// continue at once.
    pub fn set_delay(&self, delay: Duration) {
        *self.0.delay.lock() = delay;
        self.0.slow.store(!delay.is_zero(), Ordering::Relaxed);
        self.0.delay_changed.notify_all();
    }

    /// Whether operations are delayed.
    #[must_use]
    pub fn is_slow(&self) -> bool {
        self.0.slow.load(Ordering::Relaxed)
    }

    fn delay_operation(&self) {
        if !self.is_slow() {
            return;
        }

        let began = Instant::now();
        let mut delay = self.0.delay.lock();
        while let Some(left) = delay.checked_sub(began.elapsed()).filter(|left| !left.is_zero()) {
            self.0.delay_changed.wait_for(&mut delay, left);
        }
    }

    fn before_sync(&self) -> io::Result<()> {
        self.delay_operation();
        if self.0.failing_syncs.load(Ordering::Relaxed) {
            return Err(io::Error::other("injected fault: fsync failed"));
        }
        Ok(())
    }
}

#[derive(Debug)]
struct SwitchedFileSystem {
    inner: SharedFileSystem,
    faults: DiskFaults,
}

impl SwitchedFileSystem {
    /// Deletes or replaces `path` with `remove`, and adds its size to the free space of a full
    /// disk.
    fn remove(&self, path: &Path, remove: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let bytes = if self.faults.is_full() { self.size(path) } else { 0 };
        remove()?;

        let mut free_space = self.faults.0.free_space.lock();
        free_space.bytes += bytes;
        free_space.allocated.retain(|allocated, _| !allocated.starts_with(path));
        Ok(())
    }

    fn size(&self, path: &Path) -> u64 {
        if let Ok(entries) = self.inner.list(path) {
            return entries.iter().map(|entry| self.size(&path.join(&entry.name))).sum();
        }

        let allocated = self.faults.0.free_space.lock().allocated.get(path).copied();
        allocated.unwrap_or_else(|| {
            let len = self.inner.open(path, OpenMode::Read).and_then(|file| file.len());
            len.unwrap_or(0)
        })
    }
}

impl FileSystem for SwitchedFileSystem {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<SharedFile> {
        if self.faults.is_slow() && mode.creates() && !self.inner.exists(path) {
            self.faults.delay_operation();
        }
        Ok(Arc::new(SwitchedFile {
            inner: self.inner.open(path, mode)?,
            faults: self.faults.clone(),
        }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.faults.delay_operation();
        self.remove(to, || self.inner.rename(from, to))
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.faults.delay_operation();
        self.remove(path, || self.inner.remove_file(path))
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.faults.delay_operation();
        self.remove(path, || self.inner.remove_dir_all(path))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        self.inner.list(dir)
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.faults.delay_operation();
        self.inner.create_dir_all(dir)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.faults.before_sync()?;
        self.inner.sync_dir(dir)
    }

    fn exists(&self, path: &Path) -> bool {
        self.inner.exists(path)
    }

    fn allocate(&self, path: &Path, len: u64) -> io::Result<()> {
        self.faults.delay_operation();

        let before = self.faults.0.free_space.lock().allocated.get(path).copied().unwrap_or(0);
        self.faults.use_space(len.saturating_sub(before))?;
        self.inner.allocate(path, len)?;

        let mut free_space = self.faults.0.free_space.lock();
        free_space.bytes += before.saturating_sub(len);
        free_space.allocated.insert(path.to_owned(), len);
        Ok(())
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn FileLock>> {
        Ok(Box::new(SwitchedLock { inner: self.inner.lock(path)?, faults: self.faults.clone() }))
    }

    fn uses_descriptors(&self) -> bool {
        self.inner.uses_descriptors()
    }
}

#[derive(Debug)]
struct SwitchedLock {
    inner: Box<dyn FileLock>,
    faults: DiskFaults,
}

impl FileLock for SwitchedLock {
    fn sync_volume(&self) -> io::Result<()> {
        self.faults.before_sync()?;
        self.inner.sync_volume()
    }
}

#[derive(Debug)]
struct SwitchedFile {
    inner: SharedFile,
    faults: DiskFaults,
}

impl File for SwitchedFile {
    fn is_deleted(&self) -> bool {
        self.inner.is_deleted()
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.inner.read_at(buf, offset)
    }

    fn write_all_at(&self, parts: &mut [IoSlice<'_>], offset: u64) -> io::Result<()> {
        self.faults.delay_operation();
        self.faults.use_space(parts.iter().map(|part| part.len() as u64).sum())?;
        self.inner.write_all_at(parts, offset)
    }

    fn truncate(&self, len: u64) -> io::Result<()> {
        self.faults.delay_operation();
        self.inner.truncate(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.faults.before_sync()?;
        self.inner.sync_data()
    }

    fn sync_all(&self) -> io::Result<()> {
        self.faults.before_sync()?;
        self.inner.sync_all()
    }

    fn len(&self) -> io::Result<u64> {
        self.inner.len()
    }

    fn is_empty(&self) -> io::Result<bool> {
        self.inner.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::super::{MemoryFileSystem, read_file};
    use super::*;

    #[test]
    fn faults_apply_to_open_files() {
        let faults = DiskFaults::default();
        let fs = faults.wrap(MemoryFileSystem::shared());
        let path = Path::new("a");
        let file = fs.open(path, OpenMode::Create).unwrap();
        let write = |text: &[u8], at| file.write_all_at(&mut [IoSlice::new(text)], at);
        write(b"one", 0).unwrap();
        faults.set_full(true);
        assert_eq!(write(b"two", 3).unwrap_err().kind(), io::ErrorKind::StorageFull);
        file.sync_data().unwrap();
        faults.set_full(false);
        faults.set_failing_syncs(true);
        write(b"two", 3).unwrap();
        file.sync_data().unwrap_err();
        file.sync_all().unwrap_err();
        faults.set_failing_syncs(false);
        file.sync_all().unwrap();
        assert_eq!(read_file(&*fs, path, 100).unwrap(), &b"onetwo"[..]);
    }

    #[test]
    fn full_disk_has_the_space_of_deleted_files() {
        let faults = DiskFaults::default();
        let fs = faults.wrap(MemoryFileSystem::shared());
        let dir = Path::new("dir");
        let reserve = Path::new("reserve");
        fs.create_dir_all(dir).unwrap();
        let write = |name: &str, bytes: usize| {
            let file = fs.open(&dir.join(name), OpenMode::Create).unwrap();
            file.write_all_at(&mut [IoSlice::new(&vec![0; bytes])], 0).map_err(|error| error.kind())
        };
        write("old", 50).unwrap();
        fs.allocate(reserve, 100).unwrap();
        faults.set_full(true);
        assert_eq!(write("new", 1), Err(io::ErrorKind::StorageFull));
        fs.allocate(reserve, 40).unwrap();
        assert_eq!(write("new", 61), Err(io::ErrorKind::StorageFull));
        assert_eq!(write("new", 60), Ok(()));
        fs.remove_dir_all(dir).unwrap();
        assert_eq!(fs.allocate(reserve, 151).unwrap_err().kind(), io::ErrorKind::StorageFull);
        fs.allocate(reserve, 150).unwrap();
        // Setting a full disk to full again does not change its free space.
        faults.set_full(true);
        fs.remove_file(reserve).unwrap();
        faults.set_full(true);
        fs.allocate(reserve, 150).unwrap();
    }

    #[test]
    fn blocked_operation_continues_when_the_delay_ends() {
        let faults = DiskFaults::default();
        let fs = faults.wrap(MemoryFileSystem::shared());
        let file = fs.open(Path::new("a"), OpenMode::Create).unwrap();
        faults.set_delay(Duration::MAX);
        std::thread::scope(|scope| {
            let syncing = scope.spawn(|| file.sync_all());
            assert_eq!(file.len().unwrap(), 0, "reads do not wait");
            assert!(!syncing.is_finished());
            faults.set_delay(Duration::ZERO);
            syncing.join().unwrap().unwrap();
        });
    }
}
