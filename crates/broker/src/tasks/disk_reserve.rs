//! [`DiskReserve`]: disk space for deletions and startups on a full disk.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use milena_storage::fs::SharedFileSystem;
use tokio::sync::Notify;

const RESERVE_FILE: &str = ".reserve";
/// The size of the reserve. It is enough for the state of 20,000 partitions and the checkpoints of
/// their logs, while the old files still exist.
const RESERVE_BYTES: u64 = 4 * 1024 * 1024;

/// A preallocated file in a data directory. A broker must write files to delete a topic or to
/// start. Without this reserve, a full disk would stay full. Clones share the file.
#[derive(Debug, Clone)]
pub(crate) struct DiskReserve {
    fs: SharedFileSystem,
    path: PathBuf,
    freed: Arc<Notify>,
}

impl DiskReserve {
    /// Creates the reserve for a directory, without allocating it.
    pub(crate) fn new(fs: SharedFileSystem, dir: &Path) -> Self {
        Self { fs, path: dir.join(RESERVE_FILE), freed: Arc::default() }
    }

    /// Allocates the reserve, if it does not exist. If the file system does not support that, the
    /// broker works without it.
    ///
    /// # Errors
    /// [`io::ErrorKind::StorageFull`] if less than twice its size is free: otherwise the disk would
    /// be full again after a few records.
    pub(crate) fn allocate(&self) -> io::Result<()> {
        if self.is_allocated() {
            return Ok(());
        }

        // Allocate twice the size to check that there is room to spare, then shrink the file.
        let held = self.fs.allocate(&self.path, 2 * RESERVE_BYTES);
        let Err(error) = held.and_then(|()| self.fs.allocate(&self.path, RESERVE_BYTES)) else {
            return Ok(());
        };

        self.free();
        if is_disk_full(&error) {
            return Err(error);
        }
        tracing::warn!(path = %self.path.display(), %error, "cannot allocate the disk reserve");
        Ok(())
    }

    fn is_allocated(&self) -> bool {
        self.fs.exists(&self.path)
    }

    /// Frees the reserve.
    pub(crate) fn free(&self) {
        if let Err(error) = self.fs.remove_file(&self.path)
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(path = %self.path.display(), %error, "cannot free the disk reserve");
        }
    }

    /// Runs `write`. If the disk is full, frees the reserve and runs it again.
    pub(crate) fn write<T, E>(
        &self,
        write: impl Fn() -> Result<T, E>,
        is_full: impl Fn(&E) -> bool,
    ) -> Result<T, E> {
        match write() {
            Err(error) if is_full(&error) && self.is_allocated() => {
                tracing::warn!(
                    path = %self.path.display(),
                    "the disk is full: freeing the reserve"
                );
                self.free();
                self.freed.notify_one();
                write()
            }
            other => other,
        }
    }

    /// Waits until the reserve has been freed for a write. The broker must then stop accepting
    /// records. They would fill the freed space, and the next write that needs the reserve would
    /// fail.
    pub(crate) async fn wait_until_freed(&self) {
        self.freed.notified().await;
        // The reserve may have been allocated again.
        while self.is_allocated() {
            self.freed.notified().await;
        }
    }
}

/// Whether the disk or the user's quota is full.
pub(crate) fn is_disk_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}
