//! [`RegistryStore`]: saves the state of the registry as a snapshot in JSON, a copy of it, and a
//! log of the later changes.
//!
//! A change costs one append and one sync. A new snapshot replaces the log when the log has become
//! larger than the last snapshot, or when the end of the log may be damaged.

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use milena_storage::fs::{OpenMode, SharedFileSystem, read_file, write_copies_atomically};
use serde::{Deserialize, Serialize};

use super::RegistryState;
use super::change_log::{self, ChangeLogEnd};
use crate::BrokerError;
use crate::cluster_state::ClusterState;
use crate::configs::DynamicSettings;
use crate::tasks::{DiskReserve, is_disk_full};

/// The file of a single broker, in its data directory.
pub(crate) const SINGLE_BROKER_REGISTRY_FILE: &str = "controller.json";
/// The file of a cluster, in the cluster's directory.
pub(crate) const CLUSTER_REGISTRY_FILE: &str = "cluster.json";

/// Suffix of the copy.
const COPY_SUFFIX: &str = ".copy";

/// The format of the snapshot.
const VERSION: u32 = 2;

/// The log may always grow to this size, even if the snapshot is smaller. Otherwise a small cluster
/// would write a new snapshot for nearly every change.
const MIN_LOG_LIMIT: usize = 256 * 1024;

/// The files of the registry.
#[derive(Debug)]
pub(crate) struct RegistryStore {
    fs: SharedFileSystem,
    path: PathBuf,
    /// A copy of the snapshot file. A state is used only after both files have it, so either one is
    /// valid if it can be read.
    copy: PathBuf,
    /// Disk space for deleting topics and starting brokers when the disk is full.
    reserve: DiskReserve,
    log: PathBuf,
    /// `None` if the next change must be saved as a snapshot.
    tail: Option<ChangeLogTail>,
}

/// Where the next change is appended.
#[derive(Debug)]
struct ChangeLogTail {
    /// The state that the files have.
    state: RegistryState,
    log_bytes: usize,
    snapshot_bytes: usize,
}

#[derive(Serialize)]
struct SavedState<'a> {
    version: u32,
    next_broker_epoch: i64,
    next_producer_id: i64,
    state_version: u64,
    state: &'a ClusterState,
    settings: &'a DynamicSettings,
}

/// The only field that is read before the format of a snapshot is known.
#[derive(Deserialize)]
struct SnapshotHeader {
    version: u32,
}

#[derive(Deserialize)]
struct LoadedState {
    next_broker_epoch: i64,
    next_producer_id: i64,
    state_version: u64,
    state: ClusterState,
    settings: DynamicSettings,
}

impl RegistryStore {
    /// Creates a store with the file `name` in `data_dir`.
    pub(crate) fn new(fs: SharedFileSystem, data_dir: &Path, name: &str) -> Self {
        let path = data_dir.join(name);
        let copy = data_dir.join(format!("{name}{COPY_SUFFIX}"));
        let log = path.with_extension("log");
        Self { reserve: DiskReserve::new(fs.clone(), data_dir), fs, path, copy, log, tail: None }
    }

    /// The disk reserve in the same directory.
    pub(crate) fn reserve(&self) -> &DiskReserve {
        &self.reserve
    }

    /// Loads the saved state. `None` in a new directory. Uses the copy if the file is corrupt.
    pub(crate) fn load(&mut self) -> Result<Option<RegistryState>, BrokerError> {
        let Some(content) = self.read(&self.path)? else { return Ok(None) };
        let parsed = parse(&content);
        let is_intact = parsed.is_ok();
        let mut state = parsed.or_else(|unreadable| self.load_copy(unreadable))?;

        let log =
            self.read(&self.log)?.ok_or_else(|| self.corrupt(&self.log, "the file is missing"))?;
        let end = change_log::replay(&mut state, &log).map_err(|line| {
            self.corrupt(
                &self.log,
                &format!("line {line} is damaged, or an earlier change is missing"),
            )
        })?;

        // After damage or an interrupted write, the next change is saved as a snapshot, which
        // repairs the files.
        let tail = ChangeLogTail {
            state: state.clone(),
            log_bytes: log.len(),
            snapshot_bytes: content.len(),
        };
        self.tail = (is_intact && end == ChangeLogEnd::Complete).then_some(tail);
        Ok(Some(state))
    }

    fn load_copy(&self, unreadable: Unreadable) -> Result<RegistryState, BrokerError> {
        let error = match unreadable {
            Unreadable::Damaged(error) => error,
            Unreadable::Version(version) => {
                let reason =
                    format!("unsupported version {version}: use a newer version of Milena");
                return Err(BrokerError::CorruptState { path: self.path.clone(), reason });
            }
        };

        let Some(Ok(parsed)) = self.read(&self.copy)?.as_deref().map(parse) else {
            return Err(self.corrupt(&self.path, &error.to_string()));
        };

        let path = self.path.display();
        let copy = self.copy.display();
        tracing::warn!(%path, %error, "the file is corrupt: using its copy {copy}");
        Ok(parsed)
    }

    fn corrupt(&self, path: &Path, cause: &str) -> BrokerError {
        let dir = self.dir().display();
        let reason = format!(
            "{cause}. Restore a backup of the file, or move {dir} away to start with an empty \
             directory"
        );
        BrokerError::CorruptState { path: path.to_owned(), reason }
    }

    fn read(&self, path: &Path) -> Result<Option<Bytes>, BrokerError> {
        // No size limit: the registry wrote this file, and has no limit for the number of topics.
        match read_file(&*self.fs, path, usize::MAX) {
            Ok(content) => Ok(Some(content)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(BrokerError::io(path)(error)),
        }
    }

    fn dir(&self) -> &Path {
        self.path.parent().unwrap_or(Path::new("."))
    }

    /// Creates the directory of the file, if it does not exist.
    pub(crate) fn create_dir(&self) -> Result<(), BrokerError> {
        self.fs.create_dir_all(self.dir()).map_err(BrokerError::io(self.dir()))
    }

    /// Saves the next version of the state durably. If that fails, the old state is kept.
    pub(crate) fn save(&mut self, state: &RegistryState) -> Result<(), BrokerError> {
        // `tail` stays `None` if the write fails, so the next change is saved as a snapshot.
        self.tail = match self.tail.take() {
            Some(tail) if tail.log_bytes < tail.snapshot_bytes.max(MIN_LOG_LIMIT) => {
                let appended = self.reserve.write(|| self.append(&tail, state), is_disk_full);
                Some(appended.map_err(BrokerError::io(&self.log))?)
            }
            _ => {
                let written = self.reserve.write(|| self.write_snapshot(state), is_disk_full);
                let snapshot_bytes = written.map_err(BrokerError::io(&self.path))?;
                self.truncate_log(0).then(|| ChangeLogTail {
                    state: state.clone(),
                    log_bytes: 0,
                    snapshot_bytes,
                })
            }
        };

        // Restore the reserve, in case a write has freed it.
        if let Err(error) = self.reserve.allocate() {
            tracing::debug!(%error, "there is not enough disk space for the reserve");
        }
        Ok(())
    }

    fn append(&self, tail: &ChangeLogTail, state: &RegistryState) -> io::Result<ChangeLogTail> {
        let line = change_log::encode(&tail.state, state)?;
        let appended = self.fs.open(&self.log, OpenMode::ReadWrite).and_then(|log| {
            log.write_all_at(&mut [IoSlice::new(line.as_bytes())], tail.log_bytes as u64)?;
            log.sync_data()
        });
        if let Err(error) = appended {
            // The change is rejected, so a restart must not find it.
            self.truncate_log(tail.log_bytes as u64);
            return Err(error);
        }

        Ok(ChangeLogTail { state: state.clone(), log_bytes: tail.log_bytes + line.len(), ..*tail })
    }

    /// Returns the size of the snapshot.
    fn write_snapshot(&self, state: &RegistryState) -> io::Result<usize> {
        let content = serde_json::to_vec(&SavedState {
            version: VERSION,
            next_broker_epoch: state.next_broker_epoch,
            next_producer_id: state.next_producer_id,
            state_version: state.version,
            state: &state.cluster,
            settings: &state.settings,
        })?;

        // Create the log before the snapshot, so that a snapshot without a log always indicates
        // data loss. Writing the snapshot syncs the directory for both.
        if !self.fs.exists(&self.log) {
            self.fs.open(&self.log, OpenMode::CreatePrivate)?;
        }

        write_copies_atomically(
            &*self.fs,
            &[&self.path, &self.copy],
            OpenMode::CreatePrivate,
            &content,
        )?;
        Ok(content.len())
    }

    /// Truncates the change log, and returns whether that succeeded. After a failure, the next
    /// change is saved as a snapshot, whose version makes the leftover lines obsolete.
    fn truncate_log(&self, length: u64) -> bool {
        let truncated = self.fs.open(&self.log, OpenMode::ReadWrite).and_then(|log| {
            log.truncate(length)?;
            log.sync_data()
        });

        let path = self.log.display();
        truncated
            .inspect_err(|error| tracing::warn!(%path, %error, "cannot truncate the change log"))
            .is_ok()
    }
}

/// Why a file cannot be read.
enum Unreadable {
    Version(u32),
    Damaged(serde_json::Error),
}

impl From<serde_json::Error> for Unreadable {
    fn from(error: serde_json::Error) -> Self {
        Self::Damaged(error)
    }
}

/// Returns the state in a snapshot.
fn parse(content: &[u8]) -> Result<RegistryState, Unreadable> {
    let SnapshotHeader { version } = serde_json::from_slice(content)?;
    if version != VERSION {
        return Err(Unreadable::Version(version));
    }

    let loaded: LoadedState = serde_json::from_slice(content)?;
    Ok(RegistryState {
        version: loaded.state_version,
        next_broker_epoch: loaded.next_broker_epoch,
        next_producer_id: loaded.next_producer_id,
        cluster: Arc::new(loaded.state),
        settings: loaded.settings,
    })
}
