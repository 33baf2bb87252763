//! The file system interface of the log, and its implementations.
//!
//! - [`RealFileSystem`]: the disk.
//! - [`MemoryFileSystem`]: a disk in memory.
//! - [`FaultyFileSystem`]: wraps one of them and injects faults: a full disk, a failed fsync, slow
//!   operations, a power cut.
//! - [`DiskFaults`]: fewer faults, but cheap enough for long-running brokers.
//! - [`OpenFileCache`]: limits the number of open files.
//!
//! All reads and writes have an offset, so files have no cursor that threads would have to share.
//! After a failed write, the caller writes again at the same offset.

mod disk_faults;
mod faulty;
mod memory;
mod open_file_cache;
mod os;
mod read_buffer;
mod real;

use std::fmt::Debug;
use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;

pub use self::disk_faults::DiskFaults;
pub use self::faulty::{CrashPlan, FaultyFileSystem, FsOperation};
pub use self::memory::MemoryFileSystem;
pub use self::open_file_cache::OpenFileCache;
use self::read_buffer::ReadBuffer;
pub use self::real::RealFileSystem;

/// A shared file system.
pub type SharedFileSystem = Arc<dyn FileSystem>;

/// A shared open file. It stays readable after the file is deleted.
pub type SharedFile = Arc<dyn File>;

/// How to open a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OpenMode {
    /// Read an existing file.
    Read,
    /// Read and write an existing file.
    ReadWrite,
    /// Read and write a file. Create it if it does not exist.
    Create,
    /// Read and write an empty file. Create it, or delete its content.
    CreateEmpty,
    /// Like `CreateEmpty`, for secrets: on Unix, only the owner can read a new file.
    CreatePrivate,
}

impl OpenMode {
    fn creates(self) -> bool {
        self == Self::Create || self.truncates()
    }

    fn truncates(self) -> bool {
        matches!(self, Self::CreateEmpty | Self::CreatePrivate)
    }
}

/// An entry of a directory.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct DirEntry {
    /// The last component of the path.
    pub name: String,
    /// Whether it is a directory.
    pub is_dir: bool,
}

/// An open file: positional reads and writes.
pub trait File: Debug + Send + Sync {
    /// Reads at most `buf.len()` bytes at `offset`; 0 means the end of the file.
    ///
    /// # Errors
    /// An error of the operating system.
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize>;

    /// Writes all of `parts`, in order, from `offset` on. After an error, a part of the data may
    /// have been written.
    ///
    /// # Errors
    /// [`io::ErrorKind::StorageFull`] if the disk is full, or another error of the operating
    /// system.
    fn write_all_at(&self, parts: &mut [IoSlice<'_>], offset: u64) -> io::Result<()>;

    /// Truncates the file to `len` bytes, or extends it with zeros.
    ///
    /// # Errors
    /// An error of the operating system.
    fn truncate(&self, len: u64) -> io::Result<()>;

    /// Makes the content durable (fdatasync).
    ///
    /// # Errors
    /// An error of the operating system. It is then unknown which data is on disk.
    fn sync_data(&self) -> io::Result<()>;

    /// Makes content and attributes durable (fsync).
    ///
    /// # Errors
    /// Like [`sync_data`](Self::sync_data).
    fn sync_all(&self) -> io::Result<()>;

    /// The file's length in bytes.
    ///
    /// # Errors
    /// An error of the operating system.
    fn len(&self) -> io::Result<u64>;

    /// Whether the operating system reports that the file has no name any more.
    fn is_deleted(&self) -> bool {
        false
    }

    /// Whether the file is empty.
    ///
    /// # Errors
    /// Like [`len`](Self::len).
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }
}

/// A lock that is released on drop.
pub trait FileLock: Debug + Send + Sync {
    /// Makes all files and directories durable that are on the volume of the locked file, including
    /// those of other programs (syncfs).
    ///
    /// This is a method of the lock because the lock's file is open all the time. Linux reports
    /// only the write errors that have occurred since the file was opened.
    ///
    /// # Errors
    /// [`io::ErrorKind::Unsupported`] if syncfs is not as safe here as a sync of each file. Another
    /// error if any write to the volume has failed since the lock was taken. In both cases, the
    /// caller must sync each file to learn which ones are durable.
    fn sync_volume(&self) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// Operations on files and directories by path.
pub trait FileSystem: Debug + Send + Sync {
    /// Opens a file.
    ///
    /// # Errors
    /// [`io::ErrorKind::NotFound`] if the file does not exist and `mode` does not create it.
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<SharedFile>;

    /// Renames a file or a directory. Replaces an existing file.
    ///
    /// # Errors
    /// An error of the operating system.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Deletes a file.
    ///
    /// # Errors
    /// [`io::ErrorKind::NotFound`] if it does not exist.
    fn remove_file(&self, path: &Path) -> io::Result<()>;

    /// Deletes a directory with its content.
    ///
    /// # Errors
    /// [`io::ErrorKind::NotFound`] if it does not exist.
    fn remove_dir_all(&self, path: &Path) -> io::Result<()>;

    /// The entries of a directory, sorted by name.
    ///
    /// # Errors
    /// [`io::ErrorKind::NotFound`] if it does not exist.
    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>>;

    /// Creates a directory and its parents, if they do not exist.
    ///
    /// # Errors
    /// An error of the operating system.
    fn create_dir_all(&self, dir: &Path) -> io::Result<()>;

    /// Makes created, renamed and deleted entries of a directory durable.
    ///
    /// # Errors
    /// An error of the operating system.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;

    /// Whether a file or directory exists at `path`.
    fn exists(&self, path: &Path) -> bool;

    /// Locks the file at `path`, and creates it if it does not exist. Dropping the result releases
    /// the lock.
    ///
    /// # Errors
    /// [`io::ErrorKind::WouldBlock`] if another process or another part of this one has the lock.
    fn lock(&self, path: &Path) -> io::Result<Box<dyn FileLock>>;

    /// Makes a file occupy exactly `len` bytes of disk space, and creates it if it does not exist.
    /// Its content is undefined.
    ///
    /// # Errors
    /// [`io::ErrorKind::StorageFull`] if there is not enough space.
    fn allocate(&self, path: &Path, len: u64) -> io::Result<()>;

    /// Whether open files count against the process limit of the operating system (`ulimit -n`).
    fn uses_descriptors(&self) -> bool {
        true
    }
}

/// Whether opening a file failed because the process or the machine has too many open files
/// (EMFILE, ENFILE). The disk works, and nothing was changed.
pub(crate) fn is_out_of_descriptors(error: &io::Error) -> bool {
    error.raw_os_error().is_some_and(|code| os::TOO_MANY_OPEN_FILES.contains(&code))
}

/// Whether an operation failed for lack of file descriptors or memory. The disk works, and the next
/// attempt may succeed.
pub(crate) fn is_transient(error: &io::Error) -> bool {
    is_out_of_descriptors(error) || error.kind() == io::ErrorKind::OutOfMemory
}

/// Reads up to `len` bytes at `offset`: fewer only at the end of the file. Never allocates more
/// than the size of the file.
///
/// # Errors
/// An error of the file.
pub fn read_up_to(file: &dyn File, offset: u64, len: usize) -> io::Result<Bytes> {
    let available = file.len()?.saturating_sub(offset);
    read_exact_len(file, offset, len.min(usize::try_from(available).unwrap_or(usize::MAX)))
}

/// Like [`read_up_to`], without a check of the file's size. The caller guarantees that the file has
/// at least `len` bytes.
pub(crate) fn read_exact_len(file: &dyn File, offset: u64, len: usize) -> io::Result<Bytes> {
    if let Some(mut buffer) = ReadBuffer::fitting(len) {
        let read = read_full_at(file, &mut buffer.as_mut()[..len], offset)?;
        return Ok(Bytes::from_owner(buffer).slice(..read));
    }

    let mut buf = vec![0; len];
    let read = read_full_at(file, &mut buf, offset)?;
    buf.truncate(read);
    Ok(Bytes::from(buf))
}

/// Fills `buf` from `offset` on. Returns the number of bytes read, which is smaller only at the end
/// of the file.
pub(crate) fn read_full_at(file: &dyn File, buf: &mut [u8], offset: u64) -> io::Result<usize> {
    let mut read = 0;
    while let Some(rest) = buf.get_mut(read..).filter(|rest| !rest.is_empty()) {
        match file.read_at(rest, offset + read as u64) {
            Ok(0) => break,
            Ok(n) => read += n,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(read)
}

/// Reads a whole file of at most `limit` bytes.
///
/// # Errors
/// [`io::ErrorKind::InvalidData`] for a larger file, or an error of the file system.
pub fn read_file(fs: &dyn FileSystem, path: &Path, limit: usize) -> io::Result<Bytes> {
    let file = fs.open(path, OpenMode::Read)?;
    let len = file.len()?;
    if len > limit as u64 {
        let message = format!("{} is too large: {len} bytes, the limit is {limit}", path.display());
        return Err(io::Error::new(io::ErrorKind::InvalidData, message));
    }

    read_exact_len(&*file, 0, usize::try_from(len).unwrap_or(limit))
}

/// Replaces the content of a file. After a crash, the file has either the old or the new content.
///
/// Writes and syncs `NAME.tmp`, renames it and syncs the directory (Kafka:
/// `Utils.atomicMoveWithFallback`).
///
/// # Errors
/// An error of the file system.
pub fn write_file_atomically(fs: &dyn FileSystem, path: &Path, content: &[u8]) -> io::Result<()> {
    write_copies_atomically(fs, &[path], OpenMode::CreateEmpty, content)
}

/// Like [`write_file_atomically`], for several files of one directory with the same content. `mode`
/// must create an empty file.
///
/// # Errors
/// An error of the file system. Some of the files may have the new content then.
pub fn write_copies_atomically(
    fs: &dyn FileSystem,
    paths: &[&Path],
    mode: OpenMode,
    content: &[u8],
) -> io::Result<()> {
    let temporary = |path: &Path| {
        let mut name = path.as_os_str().to_owned();
        name.push(".tmp");
        PathBuf::from(name)
    };

    for path in paths {
        let file = fs.open(&temporary(path), mode)?;
        file.write_all_at(&mut [IoSlice::new(content)], 0)?;
        file.sync_all()?;
    }

    for path in paths {
        fs.rename(&temporary(path), path)?;
    }

    match paths.first().and_then(|path| path.parent()) {
        Some(parent) => fs.sync_dir(parent),
        None => Ok(()),
    }
}

/// The next content of a file, under a temporary name. It has the steps of
/// [`write_file_atomically`], so that many files can share a sync.
#[derive(Debug)]
pub(crate) struct StagedFile {
    /// The file to replace.
    pub(crate) path: PathBuf,
    temporary: PathBuf,
}

impl StagedFile {
    pub(crate) fn write(fs: &dyn FileSystem, path: &Path, content: &[u8]) -> io::Result<Self> {
        // The temporary name differs from that of `write_file_atomically`, which a concurrent flush
        // may use.
        let mut name = path.as_os_str().to_owned();
        name.push(".staged.tmp");
        let staged = Self { path: path.to_owned(), temporary: name.into() };

        fs.open(&staged.temporary, OpenMode::CreateEmpty)?
            .write_all_at(&mut [IoSlice::new(content)], 0)?;
        Ok(staged)
    }

    pub(crate) fn sync(&self, fs: &dyn FileSystem) -> io::Result<()> {
        fs.open(&self.temporary, OpenMode::ReadWrite)?.sync_all()
    }

    /// Replaces the file. The content must be durable before, and the directory needs a sync
    /// afterwards.
    pub(crate) fn rename(&self, fs: &dyn FileSystem) -> io::Result<()> {
        fs.rename(&self.temporary, &self.path)
    }
}
