//! Files on Windows.

use std::fs::{File, OpenOptions};
use std::io::{self, IoSlice};
use std::os::windows::fs::FileExt as _;
use std::path::Path;

/// ERROR_TOO_MANY_OPEN_FILES.
pub(crate) const TOO_MANY_OPEN_FILES: &[i32] = &[4];

/// A file inherits the rights of its directory.
pub(crate) fn restrict_to_owner(_options: &mut OpenOptions, _path: &Path) {}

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
