//! The size of a volume.

use std::path::Path;

/// Returns the total and the usable bytes of the volume that contains `path`. Blocking.
#[cfg(unix)]
pub(crate) fn volume_bytes(path: &Path) -> Option<(i64, i64)> {
    let volume = rustix::fs::statvfs(path).ok()?;
    let bytes = |blocks: u64| blocks.saturating_mul(volume.f_frsize).try_into().unwrap_or(i64::MAX);
    Some((bytes(volume.f_blocks), bytes(volume.f_bavail)))
}

#[cfg(not(unix))]
pub(crate) fn volume_bytes(_: &Path) -> Option<(i64, i64)> {
    None
}
