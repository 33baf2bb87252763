//! Windows.

use std::io;
use std::path::Path;

use super::VolumeBytes;

pub(crate) const CAN_RESERVE_PORTS: bool = false;

/// Windows refuses a connection if the accept queue is full.
pub(crate) const FULL_BACKLOG_IS_SILENT: bool = false;

/// Winsock's `SOMAXCONN_HINT`. Windows limits a positive backlog to 200.
pub(crate) const fn backlog(length: i32) -> i32 {
    -length
}

/// Does nothing on Windows, where a directory inherits the permissions of its parent.
pub(crate) fn restrict_to_owner(_dir: &Path) -> io::Result<()> {
    Ok(())
}

/// There is no limit.
pub(crate) fn raise_open_file_limit() -> Option<u64> {
    None
}

/// The size is unknown.
pub(crate) fn volume_bytes(_: &Path) -> Option<VolumeBytes> {
    None
}
