//! The errors of the log, and Kafka's error code for each.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use milena_protocol::records::RecordsError;

/// The result of a storage operation.
pub type Result<T, E = StorageError> = std::result::Result<T, E>;

/// The category of an error. The broker maps each one to an error code of Kafka.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ErrorKind {
    /// Bad request: a batch is truncated, has a wrong CRC or invalid fields. CORRUPT_MESSAGE.
    CorruptMessage,
    /// Bad request: a message format other than v2. UNSUPPORTED_FOR_MESSAGE_FORMAT.
    UnsupportedForMessageFormat,
    /// Bad request: a batch larger than `max.message.bytes`. MESSAGE_TOO_LARGE.
    MessageTooLarge,
    /// Bad request: the batches of one append are larger than a segment. RECORD_LIST_TOO_LARGE.
    RecordListTooLarge,
    /// Bad request: a batch that fails validation. INVALID_RECORD.
    InvalidRecord,
    /// Bad request: a timestamp outside the topic's limits. INVALID_TIMESTAMP.
    InvalidTimestamp,
    /// Bad request: a gap in a producer's sequence numbers. OUT_OF_ORDER_SEQUENCE_NUMBER.
    OutOfOrderSequence,
    /// Bad request: the producer epoch is older than the latest one. INVALID_PRODUCER_EPOCH.
    InvalidProducerEpoch,
    /// Bad request: a batch does not fit the state of its producer's transaction.
    /// INVALID_TXN_STATE.
    InvalidTxnState,
    /// Bad request: a marker of a former transaction coordinator. TRANSACTION_COORDINATOR_FENCED.
    CoordinatorFenced,
    /// A batch must be verified again. NOT_ENOUGH_REPLICAS, which all producers retry.
    StaleVerification,
    /// An offset outside the log. OFFSET_OUT_OF_RANGE.
    OffsetOutOfRange,
    /// An invalid setting. INVALID_CONFIG.
    InvalidConfig,
    /// A log that already exists, or does not exist. No specific error code.
    InvalidState,
    /// The disk failed or is full, a file is corrupt, or an earlier failure stopped the log.
    /// KAFKA_STORAGE_ERROR.
    Storage,
}

/// An error of the log.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum StorageError {
    /// A batch cannot be parsed.
    #[error("cannot append the batch: {0}")]
    Records(#[from] RecordsError),
    /// A batch is larger than the topic allows.
    #[error("a batch of {size} bytes exceeds max.message.bytes={limit}")]
    MessageTooLarge {
        /// The batch's size in bytes.
        size: usize,
        /// The topic's limit in bytes.
        limit: usize,
    },
    /// The batches of one append are larger than a segment.
    #[error("{size} bytes of batches exceed segment.bytes={limit}")]
    RecordListTooLarge {
        /// The size of the append in bytes.
        size: usize,
        /// The topic's segment size in bytes.
        limit: usize,
    },
    /// A batch fails validation.
    #[error("invalid batch: {0}")]
    InvalidRecord(String),
    /// A timestamp is too far from the broker's clock.
    #[error(
        "timestamp {timestamp} is out of range: the broker's clock is at {now_ms}, and the topic \
         has {allowed}"
    )]
    InvalidTimestamp {
        /// The invalid timestamp in milliseconds.
        timestamp: i64,
        /// The broker's clock in milliseconds.
        now_ms: i64,
        /// The violated setting, as `key=value`.
        allowed: String,
    },
    /// A gap in a producer's sequence numbers.
    #[error(
        "producer {producer_id} epoch {producer_epoch}: sequence number {sequence} does not \
         follow the last one, {last_sequence}"
    )]
    OutOfOrderSequence {
        /// The producer id.
        producer_id: i64,
        /// The producer epoch.
        producer_epoch: i16,
        /// The first sequence number of the rejected batch.
        sequence: i32,
        /// The last sequence number in the log, −1 for none in this epoch.
        last_sequence: i32,
    },
    /// The producer epoch is older than the latest one.
    #[error(
        "producer {producer_id}: epoch {producer_epoch} is older than the current epoch \
         {current_epoch}"
    )]
    InvalidProducerEpoch {
        /// The producer id.
        producer_id: i64,
        /// The producer epoch of the batch.
        producer_epoch: i16,
        /// The latest producer epoch in the log.
        current_epoch: i16,
    },
    /// A batch does not fit the state of its producer's transaction.
    #[error("producer {producer_id}: {reason}")]
    InvalidTxnState {
        /// The producer id.
        producer_id: i64,
        /// What is wrong.
        reason: &'static str,
    },
    /// The log no longer remembers a transaction marker that was written while a batch was being
    /// verified.
    #[error("producer {producer_id}: its transaction may have ended while the batch was verified")]
    StaleVerification {
        /// The producer id.
        producer_id: i64,
    },
    /// A marker of a former transaction coordinator.
    #[error(
        "coordinator epoch {coordinator_epoch} is older than the current epoch {current_epoch}"
    )]
    CoordinatorFenced {
        /// The coordinator epoch of the marker.
        coordinator_epoch: i32,
        /// The coordinator epoch of the producer's last marker.
        current_epoch: i32,
    },
    /// An offset outside the log.
    #[error("offset {offset} is out of range: the log starts at {start} and ends at {end}")]
    OffsetOutOfRange {
        /// The requested offset.
        offset: i64,
        /// The log start offset.
        start: i64,
        /// The end of the readable range.
        end: i64,
    },
    /// A follower's append does not start at the end of the log.
    #[error("unexpected offset {offset}: the log ends at {end}")]
    UnexpectedAppendOffset {
        /// The first offset of the append.
        offset: i64,
        /// The log end offset.
        end: i64,
    },
    /// An invalid setting.
    #[error("invalid value {key}={value}: {expected}")]
    InvalidConfig {
        /// The key.
        key: String,
        /// The invalid value, or `[hidden]` if it might be a secret.
        value: String,
        /// The allowed values.
        expected: String,
    },
    /// The log, or its directory, does not have the state that the call needs.
    #[error("{0}")]
    InvalidState(String),
    /// A file cannot be parsed.
    #[error("{}: {reason}", path.display())]
    CorruptFile {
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
        source: Arc<io::Error>,
    },
    /// An earlier failure left the log in an unknown state. It accepts no appends until it is
    /// recovered.
    #[error(
        "{}: the log accepts no appends until it is recovered, after this error: {reason}",
        path.display()
    )]
    Poisoned {
        /// The log's directory.
        path: PathBuf,
        /// The earlier error.
        reason: String,
    },
}

impl StorageError {
    /// The category of the error.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Records(RecordsError::UnsupportedMagic(_)) => {
                ErrorKind::UnsupportedForMessageFormat
            }
            Self::Records(_) => ErrorKind::CorruptMessage,
            Self::MessageTooLarge { .. } => ErrorKind::MessageTooLarge,
            Self::RecordListTooLarge { .. } => ErrorKind::RecordListTooLarge,
            Self::InvalidRecord(_) => ErrorKind::InvalidRecord,
            Self::InvalidTimestamp { .. } => ErrorKind::InvalidTimestamp,
            Self::OutOfOrderSequence { .. } => ErrorKind::OutOfOrderSequence,
            Self::InvalidProducerEpoch { .. } => ErrorKind::InvalidProducerEpoch,
            Self::InvalidTxnState { .. } => ErrorKind::InvalidTxnState,
            Self::CoordinatorFenced { .. } => ErrorKind::CoordinatorFenced,
            Self::StaleVerification { .. } => ErrorKind::StaleVerification,
            Self::OffsetOutOfRange { .. } => ErrorKind::OffsetOutOfRange,
            Self::InvalidConfig { .. } => ErrorKind::InvalidConfig,
            Self::InvalidState(_) | Self::UnexpectedAppendOffset { .. } => ErrorKind::InvalidState,
            Self::CorruptFile { .. } | Self::Io { .. } | Self::Poisoned { .. } => {
                ErrorKind::Storage
            }
        }
    }

    /// Whether the disk or the user's quota is full.
    #[must_use]
    pub fn is_disk_full(&self) -> bool {
        let Self::Io { source, .. } = self else { return false };
        matches!(source.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
    }

    pub(crate) fn corrupt(path: &Path, reason: impl Into<String>) -> Self {
        Self::CorruptFile { path: path.to_owned(), reason: reason.into() }
    }
}

/// Adds the path to an I/O error.
pub(crate) trait IoContext<T> {
    fn at(self, path: &Path) -> Result<T>;
}

impl<T> IoContext<T> for io::Result<T> {
    fn at(self, path: &Path) -> Result<T> {
        self.map_err(|source| StorageError::Io { path: path.to_owned(), source: Arc::new(source) })
    }
}
