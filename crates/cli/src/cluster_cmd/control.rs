//! The control socket: its location and its requests. `milena_ui::control` has its responses.

use std::hash::{BuildHasher as _, RandomState};
use std::path::{Path, PathBuf};
use std::{fs, io};

use serde_json::{Map, Value};

use crate::args::ClusterCommand;

/// The file in the data directory with the path of the socket.
const POINTER: &str = "milena.control";
/// The name of the socket in the data directory.
const SOCKET: &str = "milena.sock";
/// The maximum length of a socket path. The limit of the operating system is 108 bytes on Linux and 104 elsewhere.
const MAX_PATH: usize = 100;

/// A line that a program sends to the socket.
#[derive(Debug)]
pub(super) enum ControlRequest {
    Execute {
        command: ClusterCommand,
        for_ms: Option<u64>,
    },
    /// Streams brokers, faults, clients, and the leaders and ISRs of one topic, until the connection ends.
    Watch {
        topic: String,
    },
}

impl ControlRequest {
    pub(super) fn parse(line: &str) -> serde_json::Result<Self> {
        let mut fields: Map<String, Value> = serde_json::from_str(line)?;
        if fields.get("command").is_some_and(|command| command == "watch") {
            let topic = fields.get("topic").and_then(Value::as_str).unwrap_or_default();
            return Ok(Self::Watch { topic: topic.to_owned() });
        }
        let for_ms = serde_json::from_value(fields.remove("for_ms").unwrap_or_default())?;
        Ok(Self::Execute { command: serde_json::from_value(fields.into())?, for_ms })
    }
}

/// The location of a cluster's control socket. It is in the data directory if the path is short enough. Otherwise it is in a new temporary
/// directory, and a file in the data directory has its path. Dropping this removes all of them.
#[derive(Debug)]
pub(crate) struct SocketFiles {
    pub(super) socket: PathBuf,
    pointer: PathBuf,
    own_dir: Option<PathBuf>,
}

impl SocketFiles {
    /// Creates the location for the cluster on `dir`. The caller must hold the directory's lock, so that existing files can only be old
    /// ones.
    ///
    /// # Errors
    /// An I/O error.
    pub(super) fn make(dir: &Path) -> io::Result<Self> {
        Self::remove_stale(dir);
        let dir = dir.canonicalize()?;
        let mut place = Self { socket: dir.join(SOCKET), pointer: dir.join(POINTER), own_dir: None };
        // Also remove a socket without a pointer file.
        let _ = fs::remove_file(&place.socket);
        if place.socket.as_os_str().len() > MAX_PATH {
            let own_dir = short_dir()?;
            place.socket = own_dir.join(SOCKET);
            place.own_dir = Some(own_dir);
        }
        let text = place.socket.to_str().ok_or_else(|| io::Error::other("the path is not UTF-8"))?;
        fs::write(&place.pointer, text)?;
        Ok(place)
    }

    /// The control socket of the cluster on `dir`. `None` if it has none.
    pub(crate) fn find(dir: &Path) -> Option<PathBuf> {
        fs::read_to_string(dir.join(POINTER)).ok().map(PathBuf::from)
    }

    /// Removes the files of a cluster that was killed.
    fn remove_stale(dir: &Path) {
        let Some(socket) = Self::find(dir).filter(|socket| socket.ends_with(SOCKET)) else { return };
        let _ = fs::remove_file(&socket);
        // Removes only an empty directory, so never the data directory.
        let _ = socket.parent().map(fs::remove_dir);
    }
}

impl Drop for SocketFiles {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.socket);
        let _ = fs::remove_file(&self.pointer);
        let _ = self.own_dir.as_ref().map(fs::remove_dir);
    }
}

/// Creates a temporary directory that only this user can access.
pub(crate) fn short_dir() -> io::Result<PathBuf> {
    let random = RandomState::new().hash_one(std::process::id());
    let dir = std::env::temp_dir().join(format!("milena-{random:016x}"));
    crate::os::create_private_dir(&dir)?;
    Ok(dir)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn socket_path_is_short_for_any_data_directory() {
        let dir = tempfile::tempdir().unwrap();
        let near = SocketFiles::make(dir.path()).unwrap();
        assert!(near.socket.starts_with(dir.path().canonicalize().unwrap()));
        assert_eq!(SocketFiles::find(dir.path()), Some(near.socket.clone()));
        drop(near);
        assert_eq!(SocketFiles::find(dir.path()), None);
        fs::write(dir.path().join(SOCKET), "").unwrap();
        let again = SocketFiles::make(dir.path()).unwrap();
        assert!(!again.socket.exists(), "an old socket would block the new one");
        drop(again);

        let deep = dir.path().join("d".repeat(60)).join("e".repeat(60));
        fs::create_dir_all(&deep).unwrap();
        let far = SocketFiles::make(&deep).unwrap();
        assert!(far.socket.as_os_str().len() <= MAX_PATH, "{far:?}");
        assert_eq!(SocketFiles::find(&deep), Some(far.socket.clone()));
        let far_dir = far.socket.parent().unwrap().to_owned();
        // As after a kill.
        fs::write(&far.socket, "").unwrap();
        std::mem::forget(far);
        let next = SocketFiles::make(&deep).unwrap();
        assert!(!far_dir.exists());
        drop(next);
        assert!(deep.exists());
    }
}
