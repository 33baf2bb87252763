//! [`LogDirFailureChannel`]: reports the failure of a log directory.
//!
//! Kafka wraps each operation of a log (`LocalLog.maybeHandleIOException`). Here the file system is
//! wrapped, so that no operation is missed.

use std::fmt;
use std::io::{self, ErrorKind, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

use crate::fs::{
    DirEntry, File, FileLock, FileSystem, OpenMode, SharedFile, SharedFileSystem, is_transient,
};

type Listener = Box<dyn Fn() + Send + Sync>;

/// Stores the first failure of a log directory. Clones share it.
///
/// Every failed operation fails the directory, even on a full disk, with two exceptions. Errors
/// about a path are not disk errors: a file may be missing because its topic was deleted. And if
/// the process has no file descriptors or no memory left, only that operation fails.
#[derive(Clone, Default)]
pub struct LogDirFailureChannel(Arc<SharedFailure>);

#[derive(Default)]
struct SharedFailure {
    failure: Mutex<Option<String>>,
    listener: OnceLock<Listener>,
}

impl fmt::Debug for LogDirFailureChannel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LogDirFailureChannel")
            .field("failure", &self.0.failure)
            .finish_non_exhaustive()
    }
}

impl LogDirFailureChannel {
    /// The first failure, if there was one.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        self.0.failure.lock().clone()
    }

    /// Sets a callback for the first failure. It runs on the thread that noticed the failure,
    /// possibly with a log locked, so it must only notify another thread. Only the first callback
    /// is used.
    pub fn on_failure(&self, listener: impl Fn() + Send + Sync + 'static) {
        let _first = self.0.listener.set(Box::new(listener));
    }

    /// Resets the failure after a recovery.
    pub(crate) fn clear(&self) {
        *self.0.failure.lock() = None;
    }

    /// Wraps a file system so that its failures are reported here.
    pub(crate) fn watch(&self, inner: SharedFileSystem) -> SharedFileSystem {
        Arc::new(WatchedFileSystem { inner, channel: self.clone() })
    }

    fn report<T>(&self, path: &Path, result: io::Result<T>) -> io::Result<T> {
        if let Err(error) = &result
            && is_disk_error(error)
        {
            self.report_failure(path, error);
        }
        result
    }

    /// Reports a failure. Only the first one is kept.
    pub(crate) fn report_failure(&self, path: &Path, error: &io::Error) {
        let mut failure = self.0.failure.lock();
        if failure.is_some() {
            return;
        }

        *failure = Some(format!("{}: {error}", path.display()));
        drop(failure);

        if let Some(listener) = self.0.listener.get() {
            listener();
        }
    }
}

/// Whether an error means that the disk does not work.
fn is_disk_error(error: &io::Error) -> bool {
    let is_path_or_transient_error = matches!(
        error.kind(),
        ErrorKind::NotFound
            | ErrorKind::AlreadyExists
            | ErrorKind::DirectoryNotEmpty
            | ErrorKind::InvalidFilename
            | ErrorKind::InvalidInput
            | ErrorKind::Interrupted
            | ErrorKind::WouldBlock
    );
    !is_path_or_transient_error && !is_transient(error)
}

#[derive(Debug)]
struct WatchedFileSystem {
    inner: SharedFileSystem,
    channel: LogDirFailureChannel,
}

impl FileSystem for WatchedFileSystem {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<SharedFile> {
        let inner = self.channel.report(path, self.inner.open(path, mode))?;
        Ok(Arc::new(WatchedFile { inner, path: path.to_owned(), channel: self.channel.clone() }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.channel.report(from, self.inner.rename(from, to))
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.channel.report(path, self.inner.remove_file(path))
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.channel.report(path, self.inner.remove_dir_all(path))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        self.channel.report(dir, self.inner.list(dir))
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.channel.report(dir, self.inner.create_dir_all(dir))
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.channel.report(dir, self.inner.sync_dir(dir))
    }

    fn exists(&self, path: &Path) -> bool {
        self.inner.exists(path)
    }

    fn allocate(&self, path: &Path, len: u64) -> io::Result<()> {
        self.channel.report(path, self.inner.allocate(path, len))
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn FileLock>> {
        self.inner.lock(path)
    }
}

#[derive(Debug)]
struct WatchedFile {
    inner: SharedFile,
    path: PathBuf,
    channel: LogDirFailureChannel,
}

impl File for WatchedFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.channel.report(&self.path, self.inner.read_at(buf, offset))
    }

    fn write_all_at(&self, parts: &mut [IoSlice<'_>], offset: u64) -> io::Result<()> {
        self.channel.report(&self.path, self.inner.write_all_at(parts, offset))
    }

    fn truncate(&self, len: u64) -> io::Result<()> {
        self.channel.report(&self.path, self.inner.truncate(len))
    }

    fn sync_data(&self) -> io::Result<()> {
        self.channel.report(&self.path, self.inner.sync_data())
    }

    fn sync_all(&self) -> io::Result<()> {
        self.channel.report(&self.path, self.inner.sync_all())
    }

    fn len(&self) -> io::Result<u64> {
        self.channel.report(&self.path, self.inner.len())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;
    use crate::fs::{DiskFaults, FaultyFileSystem, MemoryFileSystem};

    #[test]
    fn transient_errors_do_not_fail_the_directory() {
        let disk = FaultyFileSystem::new(MemoryFileSystem::shared());
        let channel = LogDirFailureChannel::default();
        let fs = channel.watch(Arc::new(disk.clone()));
        disk.limit_open_files(Some(0));
        let error = fs.open(Path::new("a"), OpenMode::Create).unwrap_err();
        assert!(is_transient(&error), "{error}");
        assert!(is_transient(&ErrorKind::OutOfMemory.into()));
        assert_eq!(channel.failure(), None);
    }

    #[test]
    fn first_disk_failure_is_reported_once() {
        let faults = DiskFaults::default();
        let channel = LogDirFailureChannel::default();
        let fs = channel.watch(faults.wrap(MemoryFileSystem::shared()));
        let reported = Arc::new(AtomicU32::new(0));
        let count = reported.clone();
        channel.on_failure(move || {
            count.fetch_add(1, Ordering::Relaxed);
        });
        let path = Path::new("a");
        let missing = Path::new("b");
        fs.open(missing, OpenMode::Read).unwrap_err();
        fs.remove_file(missing).unwrap_err();
        let file = fs.open(path, OpenMode::Create).unwrap();
        file.sync_all().unwrap();
        assert_eq!(channel.failure(), None);

        faults.set_full(true);
        file.write_all_at(&mut [IoSlice::new(b"x")], 0).unwrap_err();
        faults.set_failing_syncs(true);
        fs.sync_dir(path).unwrap_err();
        assert_eq!(reported.load(Ordering::Relaxed), 1);
        assert!(channel.failure().is_some_and(|failure| failure.starts_with("a: ")), "{channel:?}");
        channel.clear();
        file.sync_data().unwrap_err();
        assert_eq!(reported.load(Ordering::Relaxed), 2);
    }
}
