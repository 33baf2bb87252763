//! Files on Linux, macOS and the BSDs.

use std::fs::{self, File, OpenOptions};
use std::io::{self, IoSlice};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::Path;

use rustix::io::Errno;

/// The error codes for too many open files: in this process, and on the machine.
pub(crate) const TOO_MANY_OPEN_FILES: &[i32] = &[Errno::MFILE.raw_os_error(), Errno::NFILE.raw_os_error()];

/// Makes `options` create a file that only this user can read.
pub(crate) fn restrict_to_owner(options: &mut OpenOptions, path: &Path) {
    // An existing file would keep its owner and its mode. If it cannot be removed, `create_new` fails.
    let _removed = fs::remove_file(path);
    options.mode(0o600).create_new(true);
}

pub(crate) fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

pub(crate) fn read_at(file: &File, buf: &mut [u8], offset: u64) -> io::Result<usize> {
    file.read_at(buf, offset)
}

pub(crate) fn write_at(file: &File, parts: &[IoSlice<'_>], offset: u64) -> io::Result<usize> {
    Ok(rustix::io::pwritev(file, parts, offset)?)
}

/// Occupies disk space without writing. Returns `false` if the file system cannot do that, for example over a network.
#[cfg(target_os = "linux")]
pub(crate) fn try_allocate(file: &File, len: u64) -> io::Result<bool> {
    match rustix::fs::fallocate(file, rustix::fs::FallocateFlags::empty(), 0, len) {
        Ok(()) => Ok(true),
        Err(Errno::OPNOTSUPP) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn try_allocate(_file: &File, _len: u64) -> io::Result<bool> {
    Ok(false)
}
