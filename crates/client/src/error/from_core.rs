//! Converts the errors of the core into [`Error`].

use std::io;

use milena_core::admin::{AdminError, ItemError};
use milena_core::authentication::AuthenticationFailure;
use milena_core::cluster::TopicPartition;
use milena_core::config::ConfigError;
use milena_core::consumer::group::{CommitError, MembershipError};
use milena_core::consumer::share::{ShareError, UnconfirmedOffsets};
use milena_core::consumer::{LeaderRequestError, PartitionError};
use milena_core::metadata::{MetadataError, MetadataView};
use milena_core::network::RequestFailure;
use milena_core::producer::{AppendError, ProduceError, Undelivered};
use milena_protocol::records::RecordsError;
use milena_protocol::{DecodeError, ErrorCode};
use milena_security::SecurityError;

use super::{Details, Error, ErrorKind, Fault, Subject};

impl From<ConfigError> for Error {
    fn from(error: ConfigError) -> Self {
        Self::new(ErrorKind::Config, Fault::Caller, error)
    }
}

impl From<AppendError> for Error {
    fn from(error: AppendError) -> Self {
        let (kind, fault) = match &error {
            AppendError::RecordTooLarge { .. } => (ErrorKind::RecordTooLarge, Fault::Caller),
            AppendError::UnknownPartition { topic, partition, .. } => {
                let (topic, partition) = (topic.clone(), *partition);
                let details = Details::new(ErrorKind::UnknownPartition, Fault::Caller, error);
                return details.partition(&topic, partition).into();
            }
            AppendError::BufferFull { .. } => (ErrorKind::BufferFull, Fault::Environment),
            AppendError::SuspectedMemoryFull { .. } => (ErrorKind::BufferFull, Fault::Peer),
            AppendError::Closed => (ErrorKind::Closed, Fault::Caller),
            AppendError::Fatal(cause) => {
                let Details { kind, fault, code, .. } = of_produce(cause);
                return Details { code, is_fatal: true, ..Details::new(kind, fault, error) }.into();
            }
            // For example a negative timestamp.
            _ => (ErrorKind::Refused, Fault::Caller),
        };
        let is_retriable = kind == ErrorKind::BufferFull;
        Details { is_retriable, ..Details::new(kind, fault, error) }.into()
    }
}

impl Error {
    /// The error of an invalid setting of TLS or SASL.
    pub(crate) fn of_security(error: SecurityError) -> Self {
        Self::new(ErrorKind::Config, Fault::Caller, error)
    }

    /// The error if no broker accepts the client.
    pub(crate) fn of_authentication(failure: &AuthenticationFailure) -> Self {
        of_authentication(failure).into()
    }

    /// The error of a record that was not delivered.
    pub(crate) fn of_delivery(error: &ProduceError, maybe_written: bool) -> Self {
        Details { maybe_written, ..of_produce(error) }.into()
    }

    /// The error of a flush or close that has not delivered all records.
    pub(crate) fn of_undelivered(Undelivered { records, error, maybe_written }: Undelivered) -> Self {
        let text = match records {
            1 => format!("1 record was not delivered: {error}"),
            _ => format!("{records} records were not delivered; the first one: {error}"),
        };
        Details { cause: text.into(), maybe_written, ..of_produce(&error) }.into()
    }

    /// The error of missing metadata. `view` is the client's metadata at that time.
    pub(crate) fn of_metadata(error: &MetadataError, view: &MetadataView) -> Self {
        let details = |kind, fault| Details::new(kind, fault, error.clone());
        match error {
            MetadataError::TimedOut { topic, .. } => {
                let details = match view.topic_errors.get(topic) {
                    Some(code) => Details::of_code(*code, error.clone()),
                    None => details(timeout_kind(view), Fault::Environment),
                };
                Details { is_retriable: true, ..details.topic(topic) }
            }
            MetadataError::TopicAuthorization { topic } => {
                Details::of_code(ErrorCode::TOPIC_AUTHORIZATION_FAILED, error.clone()).topic(topic)
            }
            MetadataError::InvalidTopic { topic } => {
                Details::of_code(ErrorCode::INVALID_TOPIC_EXCEPTION, error.clone()).topic(topic)
            }
            MetadataError::Topic { topic, code } => Details::of_code(*code, error.clone()).topic(topic),
            MetadataError::PartitionOutOfRange { topic, partition, .. } => {
                details(ErrorKind::UnknownPartition, Fault::Caller).partition(topic, *partition)
            }
            MetadataError::Authentication(failure) => of_authentication(failure),
            MetadataError::Closed => details(ErrorKind::Closed, Fault::Caller),
            // If the client has ended without `close`, it has a bug. Otherwise it cannot work with these brokers.
            MetadataError::Fatal(_) if view.closed => {
                Details { is_fatal: true, ..details(ErrorKind::Bug, Fault::Bug) }
            }
            MetadataError::Fatal(_) => {
                Details { is_fatal: true, ..details(ErrorKind::Unsupported, Fault::Peer) }
            }
        }
        .into()
    }

    /// The error of a request without an answer. `view` is the client's metadata at that time.
    pub(crate) fn of_request(error: AdminError, view: &MetadataView) -> Self {
        match error {
            AdminError::Request(failure) => of_failure(failure, Some(view)),
            AdminError::QueueFull(_) => Details {
                is_retriable: true,
                ..Details::new(ErrorKind::BufferFull, Fault::Environment, error)
            },
            AdminError::Closed => Details::new(ErrorKind::Closed, Fault::Caller, error),
            AdminError::DriverLost => {
                Details { is_fatal: true, ..Details::new(ErrorKind::Bug, Fault::Bug, error) }
            }
        }
        .into()
    }

    /// The error of one item of an admin call.
    pub(crate) fn of_item(subject: Subject, error: ItemError, view: &MetadataView) -> Self {
        let text = match &subject {
            Subject::Topic(topic) => format!("topic `{topic}`: {error}"),
            Subject::Partition(partition) => format!("{partition}: {error}"),
            Subject::Other(name) => format!("{name}: {error}"),
        };
        let details = match error {
            ItemError::Refused { code, .. } => Details::of_code(code, text),
            ItemError::Request(failure) => Details { cause: text.into(), ..of_failure(failure, Some(view)) },
        };
        match subject {
            Subject::Topic(topic) => details.topic(&topic.into()).into(),
            Subject::Partition(partition) => details.at(&partition).into(),
            Subject::Other(_) => details.into(),
        }
    }

    /// The error of a request to a partition's leader.
    pub(crate) fn of_leader(error: LeaderRequestError, view: &MetadataView) -> Self {
        of_leader(error, Some(view)).into()
    }

    /// The error of a partition that cannot be read.
    pub(crate) fn of_partition(partition: &TopicPartition, error: PartitionError) -> Self {
        let topic = &partition.topic;
        match error {
            PartitionError::OffsetOutOfRange { offset, range } => no_offset(partition, offset, range),
            PartitionError::LogTruncated { diverging_offset, .. } => {
                let text = format!("{partition}: {error}. Seek to continue, or set auto.offset.reset");
                let details = Details::new(ErrorKind::LogTruncated, Fault::Peer, text);
                Details { offset: Some(diverging_offset), ..details }
            }
            PartitionError::CommittedUnavailable { ref source, .. } => {
                Details { cause: format!("{partition}: {error}").into(), ..of_leader(source.clone(), None) }
            }
            PartitionError::NotCommitted { group } => Details::new(
                ErrorKind::OffsetOutOfRange,
                Fault::Caller,
                format!(
                    "group `{group}` has committed no offset of {partition}, and auto.offset.reset is `none`: seek, or set \
                     it to `earliest` or `latest`"
                ),
            ),
            PartitionError::EndReached { .. } => {
                Details::new(ErrorKind::WouldBlock, Fault::Environment, error)
            }
            PartitionError::TopicDeleted => Details::new(
                ErrorKind::UnknownTopic,
                Fault::Caller,
                format!("topic {topic} no longer exists: {partition} cannot be read"),
            ),
            PartitionError::TopicRecreated => Details::new(
                ErrorKind::OffsetOutOfRange,
                Fault::Caller,
                format!(
                    "topic {topic} was deleted and created again: the position in {partition} is lost, and \
                     auto.offset.reset is `none`"
                ),
            ),
            PartitionError::Refused(code) => {
                Details::of_code(code, format!("{partition}: {code}: {}", code.message()))
            }
            PartitionError::Records { offset, source } => {
                return Self::of_records(partition, offset, &source);
            }
            PartitionError::Request(error) => {
                let details = of_leader(error, None);
                let cause = format!("{partition} cannot be fetched: {}", details.cause).into();
                Details { cause, ..details }
            }
        }
        .at(partition)
        .into()
    }

    /// The error of a consumer that has failed in the background.
    pub(crate) fn of_membership(error: MembershipError, view: &MetadataView) -> Self {
        match &error {
            MembershipError::Topic { topic, code } => Details::of_code(*code, error.clone()).topic(topic),
            MembershipError::AutoCommit(error) => return Self::of_commit(error.clone(), view),
            MembershipError::Refused { code, .. } => {
                Details { is_fatal: error.is_fenced(), ..Details::of_code(*code, error) }
            }
            MembershipError::Request { source, .. } => {
                let details = of_failure(source.clone(), None);
                Details { cause: error.into(), ..details }
            }
        }
        .into()
    }

    /// The error of a failed commit. `view` is the client's metadata at that time.
    pub(crate) fn of_commit(error: CommitError, view: &MetadataView) -> Self {
        match &error {
            CommitError::Incomplete(partition) => {
                Details::new(ErrorKind::Corrupt, Fault::Peer, error.clone()).at(partition)
            }
            CommitError::NotOwned(partition) | CommitError::TopicRecreated(partition) => {
                Details::new(ErrorKind::CommitFailed, Fault::Environment, error.clone()).at(partition)
            }
            CommitError::Refused { code, .. } | CommitError::Unavailable { code, .. } => {
                Details::of_code(*code, error)
            }
            CommitError::Partition { partition, code } => {
                Details::of_code(*code, error.clone()).at(partition)
            }
            CommitError::Request(failure) => of_failure(failure.clone(), Some(view)),
            CommitError::TimedOut { .. } => {
                Details { is_retriable: true, ..Details::new(timeout_kind(view), Fault::Environment, error) }
            }
        }
        .into()
    }

    /// The error of a poll in a share group.
    pub(crate) fn of_share(error: ShareError, view: &MetadataView) -> Self {
        let text = error.to_string();
        match error {
            ShareError::Membership(error) => return Self::of_membership(error, view),
            ShareError::Partition(partition, error) => return Self::of_partition(&partition, error),
            ShareError::NotSubscribed => Details::new(ErrorKind::Refused, Fault::Caller, text),
            ShareError::Unacknowledged(partition, offset) => Details {
                offset: Some(offset),
                ..Details::new(ErrorKind::Refused, Fault::Caller, text).at(&partition)
            },
            ShareError::Refused { code, .. } => Details::of_code(code, text),
            ShareError::Fetch(error) => Details { cause: text.into(), ..of_leader(error, None) },
        }
        .into()
    }

    /// The error of failed acknowledgements. A retry cannot succeed.
    pub(crate) fn of_acknowledgements(partition: &TopicPartition, failed: &UnconfirmedOffsets) -> Self {
        let UnconfirmedOffsets { error, offsets } = failed;
        let first = offsets.iter().map(|range| *range.start()).min().unwrap_or_default();
        let last = offsets.iter().map(|range| *range.end()).max().unwrap_or_default();
        let Details { code, fault, .. } = of_leader(error.clone(), None);
        let advice = match code {
            Some(ErrorCode::INVALID_RECORD_STATE) => {
                ". If the lock is too short, use `keep_locked`, or raise the group's `share.record.lock.duration.ms`"
            }
            _ => "",
        };
        let text = format!(
            "acknowledgements of {partition} have failed, so records from offset {first} to {last} may be processed twice: {error}{advice}"
        );
        Details {
            code,
            offset: Some(first),
            ..Details::new(ErrorKind::CommitFailed, fault, text).at(partition)
        }
        .into()
    }

    /// The error of records that cannot be decoded.
    pub(crate) fn of_records(partition: &TopicPartition, offset: i64, error: &RecordsError) -> Self {
        let cause = format!("{partition} at offset {offset}: {error}");
        let details = Details::new(ErrorKind::Corrupt, Fault::Peer, cause);
        Details { offset: Some(offset), ..details.at(partition) }.into()
    }

    /// The error of a response that lacks a requested item.
    pub(crate) fn incomplete(missing: &str) -> Self {
        let cause = format!("the broker's answer lacks {missing}");
        Self::new(ErrorKind::Corrupt, Fault::Peer, cause)
    }

    /// The error if the driver's thread or its runtime cannot be started.
    pub(crate) fn of_driver(error: &io::Error) -> Self {
        let cause = format!("cannot start the client's driver: {error}");
        Self::new(ErrorKind::System, Fault::Environment, cause)
    }
}

impl From<DecodeError> for Error {
    fn from(error: DecodeError) -> Self {
        Self::new(ErrorKind::Corrupt, Fault::Peer, format!("the broker's answer cannot be read: {error}"))
    }
}

/// The error of a position that is not in the log. `range` contains the log start offset and the high watermark.
fn no_offset(partition: &TopicPartition, offset: i64, range: Option<(i64, i64)>) -> Details {
    let available = range.map(|(start, end)| format!("; the log starts at {start} and ends at {end}"));
    let cause = format!("offset {offset} of {partition} is not in the log{}", available.unwrap_or_default());
    Details { offset: Some(offset), ..Details::new(ErrorKind::OffsetOutOfRange, Fault::Caller, cause) }
}

fn of_authentication(failure: &AuthenticationFailure) -> Details {
    Details {
        code: failure.code,
        ..Details::new(ErrorKind::NotAuthenticated, Fault::Caller, failure.clone())
    }
}

fn of_produce(error: &ProduceError) -> Details {
    let kind = match error {
        ProduceError::Refused { code, .. }
        | ProduceError::InvalidRecord { code, .. }
        | ProduceError::BatchMate { code, .. }
        | ProduceError::Fatal { code: Some(code), .. } => ErrorKind::of(*code),
        ProduceError::TimedOut { .. } => ErrorKind::Timeout,
        ProduceError::Disconnected { .. } => ErrorKind::Unreachable,
        ProduceError::Encoding { fault: Fault::Caller, .. } => ErrorKind::Config,
        ProduceError::Encoding { .. } | ProduceError::DriverLost => ErrorKind::Bug,
        ProduceError::Authentication { .. } => ErrorKind::NotAuthenticated,
        ProduceError::Closed => ErrorKind::Closed,
        ProduceError::TransactionAborted | ProduceError::TransactionTimedOut { .. } => ErrorKind::Aborted,
        // The broker and the client have no common version, or the broker does not support idempotence.
        _ => ErrorKind::Unsupported,
    };
    let details = Details {
        code: error.code(),
        is_retriable: error.is_retriable() && kind != ErrorKind::Aborted,
        is_abortable: kind == ErrorKind::Aborted,
        is_fatal: matches!(error, ProduceError::Fatal { .. } | ProduceError::DriverLost),
        ..Details::new(kind, error.fault(), error.clone())
    };
    match error {
        ProduceError::Refused { topic, partition, .. }
        | ProduceError::InvalidRecord { topic, partition, .. }
        | ProduceError::BatchMate { topic, partition, .. }
        | ProduceError::TimedOut { topic, partition, .. }
        | ProduceError::TransactionTimedOut { topic, partition, .. }
        | ProduceError::Disconnected { topic, partition, .. }
        | ProduceError::Authentication { topic, partition, .. }
        | ProduceError::Unusable { topic, partition, .. }
        | ProduceError::Encoding { topic, partition, .. } => details.partition(topic, *partition),
        _ => details,
    }
}

/// `view` is the client's metadata at that time. None if it does not affect the error.
fn of_failure(error: RequestFailure, view: Option<&MetadataView>) -> Details {
    let (kind, fault, is_retriable) = match &error {
        RequestFailure::Disconnected { .. } => (ErrorKind::Unreachable, Fault::Peer, true),
        RequestFailure::TimedOut { .. } => (ErrorKind::Timeout, Fault::Peer, true),
        RequestFailure::DeadlinePassed { .. } => {
            (view.map_or(ErrorKind::Timeout, timeout_kind), Fault::Environment, true)
        }
        RequestFailure::UnsupportedVersion { .. } | RequestFailure::Encode(_) => {
            (ErrorKind::Unsupported, Fault::Peer, false)
        }
        RequestFailure::NoCoordinator { code, .. } => return Details::of_code(*code, error),
        RequestFailure::Malformed(error) => {
            return Details::new(
                ErrorKind::Corrupt,
                Fault::Peer,
                format!("the broker's answer cannot be read: {error}"),
            );
        }
        RequestFailure::Authentication(failure) => return of_authentication(failure),
        RequestFailure::Closed => (ErrorKind::Closed, Fault::Caller, false),
    };
    Details { is_retriable, ..Details::new(kind, fault, error) }
}

fn of_leader(error: LeaderRequestError, view: Option<&MetadataView>) -> Details {
    match error {
        LeaderRequestError::Request(failure) => of_failure(failure, view),
        LeaderRequestError::Refused(code) => Details::of_code(code, format!("{code}: {}", code.message())),
        LeaderRequestError::NotAuthorized(ref partition) => {
            Details::of_code(ErrorCode::TOPIC_AUTHORIZATION_FAILED, error.clone()).at(partition)
        }
        LeaderRequestError::Incomplete(partition) => {
            Details::new(ErrorKind::Corrupt, Fault::Peer, format!("the broker's answer lacks {partition}"))
                .at(&partition)
        }
    }
}

/// If the client knows only bootstrap addresses, no broker has answered yet.
fn timeout_kind(view: &MetadataView) -> ErrorKind {
    if view.cluster.is_bootstrap() { ErrorKind::Unreachable } else { ErrorKind::Timeout }
}
