//! Linux, macOS and the BSDs.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::VolumeBytes;

/// Whether a listener can bind a port that another socket has bound, if both set SO_REUSEADDR.
pub(crate) const CAN_RESERVE_PORTS: bool = cfg!(target_os = "linux");

/// Whether the system ignores a SYN if the accept queue is full. Other systems can refuse or reset
/// the connection.
pub(crate) const FULL_BACKLOG_IS_SILENT: bool = cfg!(target_os = "linux");

/// Returns the argument of `listen` for a queue of `length` connections. The system can limit it.
pub(crate) const fn backlog(length: i32) -> i32 {
    length
}

/// Closes a directory to the other users of the machine.
pub(crate) fn restrict_to_owner(dir: &Path) -> io::Result<()> {
    fs::set_permissions(dir, Permissions::from_mode(0o700))
}

/// Raises the soft limit to the hard limit, like the JVM does for Kafka. Returns the new limit.
pub(crate) fn raise_open_file_limit() -> Option<u64> {
    // macOS rejects a higher value, although it reports a higher hard limit (`OPEN_MAX`).
    const APPLE_OPEN_MAX: u64 = 10_240;

    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let wanted = match maximum {
        _ if !cfg!(target_vendor = "apple") => maximum,
        Some(maximum) => Some(maximum.min(APPLE_OPEN_MAX)),
        None => Some(APPLE_OPEN_MAX),
    };

    // `None` means that there is no limit.
    let can_raise = current.is_some_and(|current| wanted.is_none_or(|wanted| wanted > current));
    if !can_raise {
        return current;
    }

    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: wanted, maximum }) {
        tracing::debug!(?current, ?wanted, %error, "cannot raise the limit for open files");
        return current;
    }
    wanted
}

/// Returns the total and the usable bytes of the volume that contains `path`. Blocking.
pub(crate) fn volume_bytes(path: &Path) -> Option<VolumeBytes> {
    let volume = rustix::fs::statvfs(path).ok()?;
    let bytes = |blocks: u64| blocks.saturating_mul(volume.f_frsize).try_into().unwrap_or(i64::MAX);
    Some(VolumeBytes { total: bytes(volume.f_blocks), usable: bytes(volume.f_bavail) })
}
