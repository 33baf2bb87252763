//! Files on Linux, macOS and the BSDs.

use std::fs::{self, File, OpenOptions};
use std::io::{self, IoSlice};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::Path;

use rustix::io::Errno;

/// The error codes for too many open files: in this process, and on the machine.
pub(crate) const TOO_MANY_OPEN_FILES: &[i32] =
    &[Errno::MFILE.raw_os_error(), Errno::NFILE.raw_os_error()];

/// Makes `options` create a file that only this user can read.
pub(crate) fn restrict_to_owner(options: &mut OpenOptions, path: &Path) {
    // Remove the file first. An existing file would keep its owner and its mode. If it cannot be
    // removed, `create_new` fails.
    let _removed = fs::remove_file(path);
    options.mode(0o600).create_new(true);
}

pub(crate) fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)
}

pub(crate) fn is_deleted(file: &File) -> bool {
    rustix::fs::fstat(file).is_ok_and(|status| status.st_nlink == 0)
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

/// Occupies disk space without writing. Returns `false` if the file system cannot do that, for
/// example over a network.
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

/// Calls syncfs where it is as safe as fsync: Linux reports its errors since 5.8, and FUSE or a
/// network may not pass it on to the disk.
#[cfg(target_os = "linux")]
pub(crate) fn sync_volume(file: &File) -> io::Result<()> {
    /// The magic numbers of ext4, XFS and Btrfs.
    const LOCAL: [u32; 3] = [0xef53, 0x5846_5342, 0x9123_683e];

    let release = fs::read_to_string("/proc/sys/kernel/osrelease")?;
    let version: Vec<u32> =
        release.split(['.', '-']).map_while(|number| number.parse().ok()).collect();

    // The field is signed on some processors.
    let magic = i128::from(rustix::fs::fstatfs(file)?.f_type) & 0xffff_ffff;

    let reports_errors = version[..] >= [5, 8][..];
    let is_local = LOCAL.map(i128::from).contains(&magic);
    if !reports_errors || !is_local {
        return Err(io::ErrorKind::Unsupported.into());
    }
    Ok(rustix::fs::syncfs(file)?)
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn sync_volume(_file: &File) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}
