//! [`BrokerError`]: why a broker did not start or stop.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use milena_protocol::ErrorCode;

/// Why a broker did not start, or did not shut down cleanly.
///
/// Errors while it is running go to the clients, with Kafka's error codes.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BrokerError {
    /// Another broker uses the data directory. Use that broker, or another directory.
    #[error("{} is in use by {holder}: stop that broker, or use another directory", dir.display())]
    DataDirInUse {
        /// The directory.
        dir: PathBuf,
        /// A description of the broker that uses it.
        holder: String,
    },
    /// The path of the data directory is a file.
    #[error(
        "{} is not a directory: use a directory, or a path where one can be created",
        .0.display()
    )]
    NotADirectory(PathBuf),
    /// The data directory has this file of another program, or is a log directory of Apache Kafka.
    /// Nothing was changed.
    #[error(
        "{} belongs to another program, and the broker would change it: use a new data directory",
        .0.display()
    )]
    ForeignFile(PathBuf),
    /// The configuration is invalid.
    #[error("invalid configuration: {0}")]
    InvalidConfig(String),
    /// The broker cannot listen on an address.
    #[error("listener {listener} cannot listen on {address}: {source}")]
    Bind {
        /// The listener's name.
        listener: String,
        /// The address.
        address: SocketAddr,
        /// The error of the operating system.
        source: io::Error,
    },
    /// A file of the broker is corrupt, or was written by another version.
    #[error("{} is corrupt: {reason}", path.display())]
    CorruptState {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        reason: String,
    },
    /// A file operation failed.
    #[error("{}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The broker did not create a topic. The message says what to do.
    #[error("{code}: {message}")]
    Refused {
        /// Kafka's error code.
        code: ErrorCode,
        /// What is wrong.
        message: String,
    },
    /// An operation on the logs failed.
    #[error("the log failed: {0}")]
    Log(String),
    /// The threads of a cluster cannot be started.
    #[error("cannot start the threads of the cluster: {0}")]
    Threads(#[source] io::Error),
    /// The tokio runtime of the broker is shutting down.
    #[error("the runtime is shutting down")]
    Cancelled,
}

impl BrokerError {
    pub(crate) fn io(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Io { path: path.into(), source }
    }
}

/// Shortens an error message for a client. It may repeat a name of the request, and a string of the
/// protocol has at most 32,767 bytes.
pub(crate) fn shorten_message(mut message: String) -> String {
    const MAX_BYTES: usize = 4_096;
    if message.len() > MAX_BYTES {
        message.truncate(message.floor_char_boundary(MAX_BYTES - "...".len()));
        message.push_str("...");
    }
    message
}
