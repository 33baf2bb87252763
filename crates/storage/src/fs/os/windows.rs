//! Files on Windows.

use std::fs::{self, File, OpenOptions};
use std::io::{self, IoSlice};
use std::os::windows::fs::FileExt as _;
use std::path::Path;
use std::thread;
use std::time::Duration;

/// ERROR_TOO_MANY_OPEN_FILES.
pub(crate) const TOO_MANY_OPEN_FILES: &[i32] = &[4];

/// ERROR_ACCESS_DENIED and ERROR_SHARING_VIOLATION.
const IN_USE: [i32; 2] = [5, 32];
const RENAME_RETRIES: u32 = 100;
const RENAME_RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// A file inherits the permissions of its directory.
pub(crate) fn restrict_to_owner(_options: &mut OpenOptions, _path: &Path) {}

/// Renames, and retries while a sync or a virus scanner keeps a file open. Returning that error at
/// once would mark the whole log directory as failed.
pub(crate) fn rename(from: &Path, to: &Path) -> io::Result<()> {
    for _ in 0..RENAME_RETRIES {
        match fs::rename(from, to) {
            Err(error) if error.raw_os_error().is_some_and(|code| IN_USE.contains(&code)) => {
                thread::sleep(RENAME_RETRY_INTERVAL);
            }
            result => return result,
        }
    }
    fs::rename(from, to)
}

/// Always false, because the standard library cannot read the number of links on Windows.
pub(crate) fn is_deleted(_file: &File) -> bool {
    false
}

/// Windows cannot open directories as files, and journals their entries anyway.
pub(crate) fn sync_dir(_dir: &Path) -> io::Result<()> {
    Ok(())
}

pub(crate) fn read_at(file: &File, buf: &mut [u8], offset: u64) -> io::Result<usize> {
    file.seek_read(buf, offset)
}

pub(crate) fn write_at(file: &File, parts: &[IoSlice<'_>], offset: u64) -> io::Result<usize> {
    parts.first().map_or(Ok(0), |part| file.seek_write(part, offset))
}

pub(crate) fn try_allocate(_file: &File, _len: u64) -> io::Result<bool> {
    Ok(false)
}

pub(crate) fn sync_volume(_file: &File) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}
