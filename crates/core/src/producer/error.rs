//! Errors of the producer: why a record was rejected, or not delivered.

use std::sync::Arc;
use std::time::Duration;

use milena_protocol::ErrorCode;
use milena_protocol::records::RecordsError;

use crate::authentication::AuthenticationFailure;
use crate::engine::DRIVER_LOST;
use crate::error::{Error, ErrorKind};

/// The reason why `append` has rejected a record. The record was not queued.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum AppendError {
    /// The record is too large for the configuration (Kafka: `RecordTooLargeException`). An error
    /// of the caller.
    #[error(
        "a record of {size} bytes is larger than `{setting}` ({limit} bytes): send smaller \
         records, or raise `{setting}`"
    )]
    RecordTooLarge {
        /// The maximum size of the record in a batch, header included, in bytes.
        size: usize,
        /// The limit in bytes.
        limit: usize,
        /// The setting with the limit.
        setting: &'static str,
    },
    /// The partition does not exist. An error of the caller, unless the topic was deleted and
    /// recreated with fewer partitions.
    #[error(
        "partition {partition} of topic {topic} does not exist: valid partitions are [0, {count})"
    )]
    UnknownPartition {
        /// The topic.
        topic: Arc<str>,
        /// The requested partition.
        partition: i32,
        /// The number of partitions.
        count: usize,
    },
    /// The record's timestamp is negative. An error of the caller.
    #[error("a record's timestamp is {0} ms, but it must not be negative")]
    NegativeTimestamp(i64),
    /// No memory was free within max.block.ms (Kafka: `BufferExhaustedException`). The brokers are
    /// slower than the producer.
    #[error(
        "the buffer is full: could not allocate {needed} of the {total} bytes of `buffer.memory` \
         within {waited:?}; the brokers are slower than the producer"
    )]
    BufferFull {
        /// The requested bytes.
        needed: usize,
        /// buffer.memory, in bytes.
        total: usize,
        /// The duration of the wait.
        waited: Duration,
    },
    /// A broker does not respond, and the memory for such brokers is full. No memory was free
    /// within max.block.ms.
    #[error(
        "{reason}, and the memory for records to such brokers is full ({share} bytes, \
         `milena.unavailable.partitions.memory.percent` of `buffer.memory`); the record waited \
         {waited:?} for {needed} bytes"
    )]
    UnavailableMemoryFull {
        /// Which broker does not respond.
        reason: Arc<str>,
        /// The requested bytes.
        needed: usize,
        /// The memory for such brokers in bytes.
        share: usize,
        /// The duration of the wait.
        waited: Duration,
    },
    /// The producer is closed. An error of the caller.
    #[error("the producer is closed")]
    Closed,
    /// The producer has failed permanently.
    #[error("the producer has failed permanently: {0}")]
    Fatal(ProduceError),
}

impl From<AppendError> for Error {
    fn from(error: AppendError) -> Self {
        let kind = match &error {
            AppendError::RecordTooLarge { .. } => ErrorKind::RecordTooLarge,
            AppendError::NegativeTimestamp(_) => ErrorKind::Refused,
            AppendError::BufferFull { .. } => ErrorKind::BufferFull,
            AppendError::UnavailableMemoryFull { .. } => ErrorKind::BufferFull,
            AppendError::Closed => ErrorKind::Closed,
            AppendError::UnknownPartition { topic, partition, .. } => {
                let unknown = Self::new(ErrorKind::UnknownPartition, error.clone());
                return unknown.in_partition(topic, *partition);
            }
            AppendError::Fatal(cause) => {
                return Self::new(cause.kind(), error.clone()).with_code(cause.code()).fatal(true);
            }
        };

        Self::new(kind, error).retriable(kind == ErrorKind::BufferFull)
    }
}

/// Classifies an error in a batch that this client has built. Only an invalid compression level can
/// be caused by the application.
pub(crate) fn encoding_error_kind(error: &RecordsError) -> ErrorKind {
    match error {
        RecordsError::Level { .. } => ErrorKind::Config,
        _ => ErrorKind::Bug,
    }
}

/// The reason why a queued record was not delivered. Cheap to clone, because every record of a
/// batch gets a copy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ProduceError {
    /// The broker has rejected the batch, and the error cannot be retried or `retries` is used up.
    #[error("{topic}-{partition}: {code}{}{}", suffix(.message), advice(*.code))]
    Refused {
        /// The topic.
        topic: Arc<str>,
        /// The partition.
        partition: i32,
        /// The broker's error.
        code: ErrorCode,
        /// The broker's message, if there is one.
        message: Option<Arc<str>>,
    },
    /// The broker has rejected the batch because of this record (KIP-467).
    #[error("{topic}-{partition}: the broker refused this record: {message} ({code})")]
    InvalidRecord {
        /// The topic.
        topic: Arc<str>,
        /// The partition.
        partition: i32,
        /// The broker's error for the batch.
        code: ErrorCode,
        /// The broker's message for the record.
        message: Arc<str>,
    },
    /// The broker has rejected the batch because of another record (KIP-467). This record is valid,
    /// but the producer could not send it again: it is part of a transaction, `retries` is used up,
    /// or an earlier attempt may have written it.
    #[error(
        "{topic}-{partition}: another record of the same batch was refused ({code}); this one is \
         valid"
    )]
    BatchMate {
        /// The topic.
        topic: Arc<str>,
        /// The partition.
        partition: i32,
        /// The broker's error for the batch.
        code: ErrorCode,
    },
    /// delivery.timeout.ms has passed. If the batch was in flight, the broker may have written it.
    #[error(
        "{topic}-{partition}: not delivered within `delivery.timeout.ms` ({timeout:?}){}",
        because(.cause)
    )]
    TimedOut {
        /// The topic.
        topic: Arc<str>,
        /// The partition.
        partition: i32,
        /// delivery.timeout.ms.
        timeout: Duration,
        /// The last error.
        cause: Option<Arc<str>>,
    },
    /// The topic was deleted and recreated without this partition. The former topic may have had
    /// the record.
    #[error(
        "{topic}-{partition}: the partition no longer exists: the topic was deleted and recreated \
         with the partitions [0, {count})"
    )]
    PartitionDeleted {
        /// The topic.
        topic: Arc<str>,
        /// The partition.
        partition: i32,
        /// The number of partitions of the new topic.
        count: usize,
    },
    /// transaction.timeout.ms has passed.
    #[error(
        "{topic}-{partition}: timed out after `transaction.timeout.ms` ({timeout:?}) waiting for \
         {waited_for}"
    )]
    TransactionTimedOut {
        /// The topic.
        topic: Arc<str>,
        /// The partition.
        partition: i32,
        /// transaction.timeout.ms.
        timeout: Duration,
        /// The broker that has not acknowledged the record.
        waited_for: Arc<str>,
    },
    /// The record's transaction has failed or was aborted (KIP-654).
    #[error("transaction aborted before this record was acknowledged")]
    TransactionAborted,
    /// The connection has failed and `retries` is used up. The broker may have written the batch.
    #[error("{topic}-{partition}: {cause}; retries are exhausted")]
    Disconnected {
        /// The topic.
        topic: Arc<str>,
        /// The partition.
        partition: i32,
        /// Why the connection has failed.
        cause: Arc<str>,
    },
    /// The broker is not compatible: there is no common version, or its response is not valid.
    #[error("{topic}-{partition}: {cause}")]
    Unusable {
        /// The topic.
        topic: Arc<str>,
        /// The partition.
        partition: i32,
        /// The error.
        cause: Arc<str>,
    },
    /// The records could not be compressed or split, for example because the compression level is
    /// invalid.
    #[error("{topic}-{partition}: {cause}")]
    Encoding {
        /// The topic.
        topic: Arc<str>,
        /// The partition.
        partition: i32,
        /// The error.
        cause: Arc<str>,
        /// `Config` if the codec does not support the compression level, and otherwise `Bug`.
        kind: ErrorKind,
    },
    /// The whole producer has failed: it is not authorized or fenced, or the broker does not
    /// support idempotence.
    #[error("{cause}")]
    Fatal {
        /// The broker's error, if there is one.
        code: Option<ErrorCode>,
        /// What has failed and what to do.
        cause: Arc<str>,
    },
    /// No broker accepts the client. If the record was sent before, a broker may have written it.
    #[error("{topic}-{partition}: {failure}")]
    Authentication {
        /// The topic.
        topic: Arc<str>,
        /// The partition.
        partition: i32,
        /// The failure at one of the brokers.
        failure: AuthenticationFailure,
    },
    /// The producer's driver has panicked. If the record was in flight, the broker may have written
    /// it.
    #[error("{}", DRIVER_LOST)]
    DriverLost,
    /// The producer was closed before the record was acknowledged. If the record was in flight, the
    /// broker may have written it.
    #[error("the producer was closed before this record was acknowledged")]
    Closed,
}

impl ProduceError {
    /// The broker's error code, if there is one.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Refused { code, .. }
            | Self::InvalidRecord { code, .. }
            | Self::BatchMate { code, .. } => Some(*code),
            Self::Fatal { code, .. } => *code,
            Self::Authentication { failure, .. } => failure.code,
            Self::TimedOut { .. }
            | Self::PartitionDeleted { .. }
            | Self::TransactionTimedOut { .. }
            | Self::TransactionAborted
            | Self::Disconnected { .. }
            | Self::Unusable { .. }
            | Self::Encoding { .. }
            | Self::DriverLost
            | Self::Closed => None,
        }
    }

    /// Returns the kind that the application sees.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Refused { code, .. }
            | Self::InvalidRecord { code, .. }
            | Self::BatchMate { code, .. }
            | Self::Fatal { code: Some(code), .. } => ErrorKind::of(*code),
            Self::TimedOut { .. } => ErrorKind::Timeout,
            Self::PartitionDeleted { .. } => ErrorKind::UnknownPartition,
            Self::Disconnected { .. } => ErrorKind::Unreachable,
            Self::Encoding { kind, .. } => *kind,
            Self::DriverLost => ErrorKind::Bug,
            Self::Authentication { .. } => ErrorKind::NotAuthenticated,
            Self::Closed => ErrorKind::Closed,
            Self::TransactionAborted | Self::TransactionTimedOut { .. } => ErrorKind::Aborted,
            // The broker and the client have no common version, or the broker does not support
            // idempotence.
            Self::Unusable { .. } | Self::Fatal { code: None, .. } => ErrorKind::Unsupported,
        }
    }

    /// Whether it makes sense to send the record again. If the result is unknown, this may write it
    /// twice.
    pub fn is_retriable(&self) -> bool {
        match self {
            Self::Refused { code, .. } => code.is_retriable(),
            // A retry can succeed, because the partitioner then chooses among the partitions of the
            // new topic.
            Self::PartitionDeleted { .. } => true,
            Self::BatchMate { .. }
            | Self::TimedOut { .. }
            | Self::TransactionTimedOut { .. }
            | Self::TransactionAborted
            | Self::Disconnected { .. } => true,
            Self::InvalidRecord { .. }
            | Self::Unusable { .. }
            | Self::Encoding { .. }
            | Self::Fatal { .. }
            | Self::Authentication { .. }
            | Self::DriverLost
            | Self::Closed => false,
        }
    }
}

#[doc(hidden)]
impl Error {
    /// The error of a record that was not delivered.
    pub fn of_delivery(cause: &ProduceError, maybe_written: bool) -> Self {
        let error = Self::new(cause.kind(), cause.clone())
            .with_code(cause.code())
            .with_maybe_written(maybe_written)
            .retriable(cause.is_retriable())
            .fatal(matches!(cause, ProduceError::Fatal { .. } | ProduceError::DriverLost))
            .of_producer();
        let error = if error.kind() == ErrorKind::Aborted { error.into_abortable() } else { error };

        match cause {
            ProduceError::Refused { topic, partition, .. }
            | ProduceError::InvalidRecord { topic, partition, .. }
            | ProduceError::BatchMate { topic, partition, .. }
            | ProduceError::TimedOut { topic, partition, .. }
            | ProduceError::PartitionDeleted { topic, partition, .. }
            | ProduceError::TransactionTimedOut { topic, partition, .. }
            | ProduceError::Disconnected { topic, partition, .. }
            | ProduceError::Authentication { topic, partition, .. }
            | ProduceError::Unusable { topic, partition, .. }
            | ProduceError::Encoding { topic, partition, .. } => {
                error.in_partition(topic, *partition)
            }
            _ => error,
        }
    }
}

fn suffix(message: &Option<Arc<str>>) -> String {
    message.as_ref().map(|text| format!(": {text}")).unwrap_or_default()
}

fn advice(code: ErrorCode) -> &'static str {
    if code == ErrorCode::MESSAGE_TOO_LARGE {
        "; send smaller records, or raise the topic's `max.message.bytes`"
    } else {
        ""
    }
}

fn because(cause: &Option<Arc<str>>) -> String {
    cause.as_ref().map(|text| format!("; the last error: {text}")).unwrap_or_default()
}
