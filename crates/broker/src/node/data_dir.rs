//! [`DataDir`]: the data directory of a broker. It is locked while the broker runs, and tells other
//! processes the broker's address.
//!
//! ```text
//! .lock             locked by the operating system while a broker runs
//! milena.json       the broker's address; written when it is ready, removed when it stops
//! controller.json   the cluster state of a single broker, see `registry::store`
//!                   (controller.json.copy is a copy of it)
//! controller.log    the changes since controller.json was written
//! retention.json    the settings that decide which data is kept, see `remembered_settings`
//! logs/             one directory TOPIC-PARTITION for each log, in Kafka's format
//! ```

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use milena_storage::fs::{
    FileLock, FileSystem, RealFileSystem, SharedFileSystem, read_file, write_file_atomically,
};
use serde::{Deserialize, Serialize};

use crate::BrokerError;

/// The directory of the logs in the data directory.
pub(crate) const LOGS: &str = "logs";

const LOCK_FILE: &str = ".lock";
const ADDRESS_FILE: &str = "milena.json";
/// The entries of a data directory that a broker or a cluster may overwrite, rename or delete.
const OWN_ENTRIES: [&str; 6] =
    [LOGS, "controller.log", "cluster.log", "broker-1", "retention.json", ADDRESS_FILE];
/// The files that show that a broker has used a directory. A broker creates the lock file before
/// any other entry.
const MARKS: [&str; 3] = [LOCK_FILE, "controller.json", "cluster.json"];
/// Maximum size of an address file. A valid one has a few hundred bytes.
const ADDRESS_FILE_MAX: usize = 64 * 1024;

/// A broker that is running on a data directory, in this process or another one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RunningBroker {
    /// The bootstrap servers for clients, `host:port`, separated by commas.
    pub bootstrap: String,
    /// The addresses at which this machine reaches the brokers of `bootstrap`, in the same order.
    /// They differ from those if a broker advertises an address that is only valid elsewhere, such
    /// as the published port of its container.
    pub local_addresses: Vec<SocketAddr>,
    /// The id of its process.
    pub pid: u32,
    /// The id of its cluster.
    pub cluster_id: String,
    /// Its broker id.
    pub node_id: i32,
}

/// The state of a data directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DataDirState {
    /// No broker uses it, or it does not exist.
    Free,
    /// A broker uses it, but is starting or stopping.
    Busy,
    /// A broker uses it and is ready.
    Running(RunningBroker),
}

impl DataDirState {
    /// Checks the state of `dir`. Only the lock proves that a broker is running, because the
    /// operating system releases it when the process ends. The address file may be left over from a
    /// killed broker.
    ///
    /// # Errors
    /// If the lock file cannot be opened.
    pub fn of(dir: &Path) -> Result<Self, BrokerError> {
        let fs = RealFileSystem;
        let lock = dir.join(LOCK_FILE);
        if !lock.exists() {
            return Ok(Self::Free);
        }

        match fs.lock(&lock) {
            Ok(_released_at_once) => Ok(Self::Free),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                Ok(match read_address(&fs, dir) {
                    Some(broker) => Self::Running(broker),
                    None => Self::Busy,
                })
            }
            Err(error) => Err(BrokerError::io(lock)(error)),
        }
    }

    /// Whether `dir` is missing, or no broker has used it. Returns false for a directory that
    /// cannot be read, so that the caller goes on to start a broker, which reports the cause.
    pub fn is_unused(dir: &Path) -> bool {
        match std::fs::read_dir(dir) {
            Ok(_) => !has_mark(&RealFileSystem, dir),
            Err(_) => !dir.exists(),
        }
    }
}

fn has_mark(fs: &dyn FileSystem, dir: &Path) -> bool {
    MARKS.iter().any(|name| fs.exists(&dir.join(name)))
}

/// Protects the files of other programs from a mistaken path, such as `.` or the directory of
/// Apache Kafka. `more_entries` are further files that the caller will write. Blocking.
pub(crate) fn reject_foreign_files(
    fs: &dyn FileSystem,
    dir: &Path,
    more_entries: &[&str],
) -> Result<(), BrokerError> {
    // Kafka's log directory has a lock file, too.
    let kafka_file = dir.join("meta.properties");
    if fs.exists(&kafka_file) {
        return Err(BrokerError::ForeignFile(kafka_file));
    }

    let mut entries = OWN_ENTRIES.iter().chain(more_entries).map(|name| dir.join(name));
    match entries.find(|path| fs.exists(path)) {
        Some(path) if !has_mark(fs, dir) => Err(BrokerError::ForeignFile(path)),
        _ => Ok(()),
    }
}

/// Returns the broker that is running on `dir`, if there is one.
pub fn running(dir: &Path) -> Option<RunningBroker> {
    match DataDirState::of(dir) {
        Ok(DataDirState::Running(broker)) => Some(broker),
        Ok(DataDirState::Free | DataDirState::Busy) | Err(_) => None,
    }
}

/// A locked data directory.
#[derive(Debug)]
pub(crate) struct DataDir {
    fs: SharedFileSystem,
    path: PathBuf,
    _lock: Box<dyn FileLock>,
}

impl DataDir {
    /// Locks the directory. Creates it if it does not exist.
    pub(crate) fn lock(fs: &SharedFileSystem, path: &Path) -> Result<Self, BrokerError> {
        let was_on_disk = path.exists();
        fs.create_dir_all(path).map_err(|error| match error.kind() {
            io::ErrorKind::AlreadyExists => BrokerError::NotADirectory(path.to_owned()),
            _ => BrokerError::io(path)(error),
        })?;

        // Make a newly created directory private. `fs` may be an in-memory file system, so check on
        // the real disk whether the directory has appeared.
        if !was_on_disk
            && path.exists()
            && let Err(error) = make_private(path)
        {
            tracing::warn!(
                dir = %path.display(),
                %error,
                "cannot make the new data directory private"
            );
        }

        let try_lock = |lock_path: PathBuf| {
            fs.lock(&lock_path).map_err(|error| match error.kind() {
                io::ErrorKind::WouldBlock => BrokerError::DataDirInUse {
                    dir: path.to_owned(),
                    holder: match read_address(&**fs, path) {
                        Some(broker) => {
                            format!("the broker at {} (process {})", broker.bootstrap, broker.pid)
                        }
                        None => "a broker that is starting or stopping".to_owned(),
                    },
                },
                _ => BrokerError::io(&lock_path)(error),
            })
        };
        let lock = try_lock(path.join(LOCK_FILE))?;

        // If a broker of this process was dropped, its logs stay locked until the last write in
        // progress is done. So check that their lock is free too, and release it again for the log
        // manager.
        let logs = path.join(LOGS);
        if fs.exists(&logs) {
            drop(try_lock(logs.join(milena_storage::LOCK_FILE))?);
        }

        let dir = Self { fs: fs.clone(), path: path.to_owned(), _lock: lock };
        // Remove the address file that a killed broker may have left.
        dir.remove_announcement()?;
        Ok(dir)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn file_system(&self) -> &SharedFileSystem {
        &self.fs
    }

    /// Writes the broker's address for other processes.
    pub(crate) fn announce(&self, broker: &RunningBroker) -> Result<(), BrokerError> {
        let path = self.path.join(ADDRESS_FILE);
        let content = serde_json::to_vec_pretty(broker).map_err(|error| {
            BrokerError::CorruptState { path: path.clone(), reason: error.to_string() }
        })?;
        write_file_atomically(&*self.fs, &path, &content).map_err(BrokerError::io(path))
    }

    /// Removes the broker's address.
    pub(crate) fn remove_announcement(&self) -> Result<(), BrokerError> {
        let path = self.path.join(ADDRESS_FILE);
        match self.fs.remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(BrokerError::io(path)(error))
            }
            _ => Ok(()),
        }
    }
}

/// Protects the records and passwords in a directory: other users of the machine cannot read them,
/// and a Git repository around the directory ignores them.
fn make_private(dir: &Path) -> io::Result<()> {
    crate::os::restrict_to_owner(dir).and(std::fs::write(dir.join(".gitignore"), "*\n"))
}

fn read_address(fs: &dyn FileSystem, dir: &Path) -> Option<RunningBroker> {
    let content = read_file(fs, &dir.join(ADDRESS_FILE), ADDRESS_FILE_MAX).ok()?;
    serde_json::from_slice(&content).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_is_valid_only_while_the_directory_is_locked() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("data");
        assert_eq!(DataDirState::of(&path).unwrap(), DataDirState::Free);

        let fs = RealFileSystem::shared();
        let held = DataDir::lock(&fs, &path).unwrap();
        assert_eq!(DataDirState::of(&path).unwrap(), DataDirState::Busy);
        let broker = RunningBroker {
            bootstrap: "127.0.0.1:9092".to_owned(),
            local_addresses: Vec::new(),
            pid: 7,
            cluster_id: "c".to_owned(),
            node_id: 1,
        };
        held.announce(&broker).unwrap();
        assert_eq!(running(&path), Some(broker));
        let error = DataDir::lock(&fs, &path).unwrap_err().to_string();
        assert!(error.contains("127.0.0.1:9092 (process 7)"), "{error}");

        // As after a kill: the address file still exists, but is not locked.
        drop(held);
        assert!(path.join(ADDRESS_FILE).exists());
        assert_eq!(running(&path), None);
        let held = DataDir::lock(&fs, &path).unwrap();
        assert_eq!(DataDirState::of(&path).unwrap(), DataDirState::Busy);
        drop(held);
    }
}
