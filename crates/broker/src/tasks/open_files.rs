//! Limits for the open files and sockets of this process, shared by all of its brokers.
//!
//! The operating system counts them per process (`ulimit -n`). Three quarters are for connections,
//! and almost all of the rest for the logs.

use std::sync::LazyLock;

use milena_storage::fs::OpenFileCache;

use crate::os;

/// The file descriptors that are reserved for other files: listeners, the runtime, locks, the files
/// of the program.
const RESERVE: u64 = 32;
/// Minimum for appending to a log, rolling it and writing its checkpoints at the same time.
const MIN_LOG_FILES: u64 = 16;

/// The limit of this process, after it was raised as far as possible. `None`: no limit.
static LIMIT: LazyLock<Option<u64>> = LazyLock::new(os::raise_open_file_limit);

/// The open log files of all brokers in this process.
static LOG_FILES: LazyLock<OpenFileCache> =
    LazyLock::new(|| OpenFileCache::new(log_files_within(*LIMIT)));

/// The cache of open log files, which all brokers of this process share.
pub(crate) fn log_files() -> OpenFileCache {
    LOG_FILES.clone()
}

/// The maximum number of connections of each listener, if the process has this many listeners.
pub(crate) fn max_connections_of(listeners: usize) -> usize {
    connections_within(*LIMIT) / listeners.max(1)
}

fn connections_within(limit: Option<u64>) -> usize {
    let Some(limit) = limit else { return usize::MAX };
    usize::try_from(limit - limit / 4).unwrap_or(usize::MAX)
}

fn log_files_within(limit: Option<u64>) -> usize {
    let Some(limit) = limit else { return usize::MAX };
    let files = (limit / 4).saturating_sub(RESERVE).max(MIN_LOG_FILES);
    usize::try_from(files).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_and_logs_share_the_limit() {
        assert_eq!((connections_within(Some(1024)), log_files_within(Some(1024))), (768, 224));
        assert_eq!((connections_within(Some(0)), log_files_within(Some(0))), (0, 16));
        assert_eq!((connections_within(None), log_files_within(None)), (usize::MAX, usize::MAX));
    }

    #[cfg(unix)]
    #[test]
    fn soft_limit_is_raised_to_the_hard_limit() {
        use rustix::process::{Resource, getrlimit};
        let limit = *LIMIT;
        let now = getrlimit(Resource::Nofile);
        assert_eq!(now.current, limit);
        assert!(cfg!(target_vendor = "apple") || now.current == now.maximum, "{now:?}");
    }
}
