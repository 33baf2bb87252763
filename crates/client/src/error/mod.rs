//! [`Error`]: the one error type of the client.
//!
//! | file | what it is |
//! |---|---|
//! | `from_core.rs` | converts the errors of the core |
//! | `send_all.rs` | the error that keeps the deliveries of queued records |
//! | `transactions.rs` | [`ErrorClass`], and the errors of transactions |

mod from_core;
mod send_all;
#[cfg(test)]
mod table_tests;
mod transactions;

use std::error::Error as StdError;
use std::fmt;
use std::sync::Arc;

use milena_core::cluster::TopicPartition;
pub use milena_core::producer::Fault;
pub use milena_protocol::ErrorCode;
pub use transactions::ErrorClass;

/// The result type of this crate.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Any error of the application's code, such as a [`Serializer`](crate::producer::Serializer) or a
/// [`TokenProvider`](crate::security::TokenProvider).
pub type BoxError = Box<dyn StdError + Send + Sync>;

type Cause = Box<dyn StdError + Send + Sync>;

/// Why a call, a record or a partition failed. One pointer, and cheap to clone.
///
/// The text explains what failed, for which topic or address, why, and what to do. Use [`kind`](Self::kind) in a
/// `match`.
///
/// ```
/// # use milena::{ErrorKind, Producer};
/// let error = Producer::builder("localhost:9092").set("linger.mss", "5").build().unwrap_err();
/// assert_eq!(error.kind(), ErrorKind::Config);
/// assert_eq!(error.to_string(), "unknown setting `linger.mss`; did you mean `linger.ms`?");
/// ```
#[derive(Clone)]
pub struct Error(Arc<Details>);

/// The kinds of [`Error`]s that a program may handle differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ErrorKind {
    /// A setting is unknown or wrong, or settings contradict each other.
    Config,
    /// The operating system could not create a thread or a file descriptor.
    System,
    /// No broker can be reached, or a connection was lost.
    Unreachable,
    /// A time limit has passed.
    Timeout,
    /// buffer.memory or another limit is used up.
    BufferFull,
    /// Only from `try_` methods: the call would have to wait.
    WouldBlock,
    /// The record is larger than the client or the broker accepts.
    RecordTooLarge,
    /// The topic does not exist.
    UnknownTopic,
    /// The topic has no such partition.
    UnknownPartition,
    /// TLS or the login has failed: a certificate, the credentials or security.protocol are wrong. The client stays usable, and the
    /// next call waits for a new attempt.
    NotAuthenticated,
    /// The client has no permission for this operation.
    NotAuthorized,
    /// The client or a broker has refused the call, and a retry would not help. If it was a broker, [`Error::code`] is the
    /// reason.
    Refused,
    /// Another client with the same identity has replaced this one.
    Fenced,
    /// The transaction is not committed, and never will be. Abort or drop it, and begin another one.
    Aborted,
    /// The position is not in the partition's log, or the group has committed none.
    OffsetOutOfRange,
    /// The partition's new leader lacks records that were read. [`Error::offset`] is the first offset at which the logs differ.
    LogTruncated,
    /// The group is rebalancing. The call may succeed afterwards.
    RebalanceInProgress,
    /// Offsets were not committed, because the partitions have moved to other members of the group. These members get the
    /// records again. In a share group: acknowledgements have failed, and their records may be delivered again.
    CommitFailed,
    /// Records or a response of a broker cannot be decoded.
    Corrupt,
    /// The broker and the client have no common version of a request, or the broker does not support a
    /// feature.
    Unsupported,
    /// The client is closed.
    Closed,
    /// An error of the application, from [`Error::other`].
    Other,
    /// A bug in this client. Please report it.
    Bug,
}

impl ErrorKind {
    /// Returns the kind of a broker's error code.
    fn of(code: ErrorCode) -> Self {
        match code {
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION | ErrorCode::UNKNOWN_TOPIC_ID => Self::UnknownTopic,
            ErrorCode::TOPIC_AUTHORIZATION_FAILED
            | ErrorCode::GROUP_AUTHORIZATION_FAILED
            | ErrorCode::CLUSTER_AUTHORIZATION_FAILED
            | ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED
            | ErrorCode::DELEGATION_TOKEN_AUTHORIZATION_FAILED => Self::NotAuthorized,
            ErrorCode::MESSAGE_TOO_LARGE | ErrorCode::RECORD_LIST_TOO_LARGE => Self::RecordTooLarge,
            ErrorCode::REQUEST_TIMED_OUT => Self::Timeout,
            ErrorCode::CORRUPT_MESSAGE => Self::Corrupt,
            ErrorCode::UNSUPPORTED_VERSION
            | ErrorCode::UNSUPPORTED_COMPRESSION_TYPE
            | ErrorCode::UNSUPPORTED_FOR_MESSAGE_FORMAT => Self::Unsupported,
            ErrorCode::INVALID_PRODUCER_EPOCH
            | ErrorCode::PRODUCER_FENCED
            | ErrorCode::FENCED_INSTANCE_ID => Self::Fenced,
            ErrorCode::OFFSET_OUT_OF_RANGE => Self::OffsetOutOfRange,
            ErrorCode::REBALANCE_IN_PROGRESS => Self::RebalanceInProgress,
            ErrorCode::ILLEGAL_GENERATION
            | ErrorCode::UNKNOWN_MEMBER_ID
            | ErrorCode::FENCED_MEMBER_EPOCH
            | ErrorCode::STALE_MEMBER_EPOCH => Self::CommitFailed,
            _ => Self::Refused,
        }
    }
}

/// The item of an admin call that an error names.
pub(crate) enum Subject {
    Topic(String),
    Partition(TopicPartition),
    Other(String),
}

struct Details {
    kind: ErrorKind,
    fault: Fault,
    code: Option<ErrorCode>,
    topic: Option<Arc<str>>,
    partition: Option<i32>,
    offset: Option<i64>,
    is_retriable: bool,
    is_fatal: bool,
    is_abortable: bool,
    maybe_written: bool,
    /// The text of the error, and its source.
    cause: Cause,
}

impl Error {
    /// Wraps an error of the application, for example in a [`RebalanceListener`](crate::consumer::RebalanceListener).
    pub fn other(error: impl Into<Box<dyn StdError + Send + Sync>>) -> Self {
        Self::new(ErrorKind::Other, Fault::Caller, error)
    }

    /// Returns the error that [`other`](Self::other) has wrapped, if it has this type.
    pub fn downcast_ref<E: StdError + 'static>(&self) -> Option<&E> {
        self.0.cause.downcast_ref().filter(|_| self.0.kind == ErrorKind::Other)
    }

    /// Returns the kind of the error.
    pub fn kind(&self) -> ErrorKind {
        self.0.kind
    }

    /// The broker's error code, if a broker answered with one.
    pub fn code(&self) -> Option<ErrorCode> {
        self.0.code
    }

    /// Returns where the cause is: in the caller, in the broker or network, in a limit of time or memory, or
    /// in this client.
    pub fn fault(&self) -> Fault {
        self.0.fault
    }

    /// Returns the topic, if the error concerns one.
    pub fn topic(&self) -> Option<&str> {
        self.0.topic.as_deref()
    }

    /// Returns the partition, if the error concerns one.
    pub fn partition(&self) -> Option<i32> {
        self.0.partition
    }

    /// Returns the offset, if the error concerns one.
    pub fn offset(&self) -> Option<i64> {
        self.0.offset
    }

    /// Whether the same call may succeed later. For a record see [`maybe_written`](Self::maybe_written) first.
    pub fn is_retriable(&self) -> bool {
        self.0.is_retriable
    }

    /// Whether the client is unusable. All further calls fail: create a new client.
    pub fn is_fatal(&self) -> bool {
        self.0.is_fatal
    }

    /// Whether the record may have been written despite the error. Sending it again may then write it twice.
    ///
    /// False only if the record was never sent, or brokers have refused every attempt. For `flush` and `close` it covers all their records.
    pub fn maybe_written(&self) -> bool {
        self.0.maybe_written
    }

    /// Creates an error without a code, topic or partition.
    pub(crate) fn new(kind: ErrorKind, fault: Fault, cause: impl Into<Cause>) -> Self {
        Details::new(kind, fault, cause).into()
    }

    /// The error if no bootstrap address can be reached.
    pub(crate) fn unreachable<'a>(failures: impl Iterator<Item = &'a Arc<str>>) -> Self {
        let failures: Vec<&str> = failures.map(|failure| &**failure).collect();
        let text = format!("no broker can be reached: {}", failures.join("; "));
        Details { is_retriable: true, ..Details::new(ErrorKind::Unreachable, Fault::Environment, text) }
            .into()
    }

    /// The error of a record whose key or value the application cannot use.
    pub(crate) fn of_record(partition: &TopicPartition, offset: i64, text: String) -> Self {
        Details {
            offset: Some(offset),
            ..Details::new(ErrorKind::Corrupt, Fault::Caller, text).at(partition)
        }
        .into()
    }

    /// The error of a client or a delivery in the child of a `fork`. The parent may still send a record that was queued.
    #[cold]
    pub(crate) fn of_fork(maybe_written: bool) -> Self {
        let text = "the client was created before a fork, and works only in the parent process: create a new client after the fork";
        Details { is_fatal: true, maybe_written, ..Details::new(ErrorKind::Closed, Fault::Caller, text) }
            .into()
    }

    /// The error of an invalid call for a partition.
    pub(crate) fn misuse(partition: &TopicPartition, what: &str) -> Self {
        Details::new(ErrorKind::Refused, Fault::Caller, format!("{partition}: {what}")).at(partition).into()
    }

    /// The error that a broker returned for a topic, if `code` is one; `message` is the broker's text.
    pub(crate) fn check_topic(topic: &str, code: ErrorCode, message: Option<&str>) -> Result<()> {
        if code.is_ok() {
            return Ok(());
        }
        let text = format!("topic `{topic}`: {code}: {}", message.unwrap_or(code.message()));
        Err(Details::of_code(code, text).topic(&topic.into()).into())
    }

    /// The error that a broker returned for a request or one of its entries, if `code` is one.
    pub(crate) fn check_response(code: ErrorCode, message: Option<String>) -> Result<()> {
        if code.is_ok() {
            return Ok(());
        }
        let message = message.filter(|message| !message.is_empty());
        Err(Details::of_code(code, format!("{code}: {}", message.as_deref().unwrap_or(code.message())))
            .into())
    }

    /// The error that a broker returned for a partition, if `code` is one.
    pub(crate) fn check_partition(partition: &TopicPartition, code: ErrorCode) -> Result<()> {
        if code.is_ok() {
            return Ok(());
        }
        Err(Details::of_code(code, format!("{partition}: {code}: {}", code.message())).at(partition).into())
    }
}

impl Details {
    fn new(kind: ErrorKind, fault: Fault, cause: impl Into<Cause>) -> Self {
        Self {
            kind,
            fault,
            code: None,
            topic: None,
            partition: None,
            offset: None,
            is_retriable: false,
            is_fatal: false,
            is_abortable: false,
            maybe_written: false,
            cause: cause.into(),
        }
    }

    fn of_code(code: ErrorCode, cause: impl Into<Cause>) -> Self {
        let is_retriable = code.is_retriable();
        Self { code: Some(code), is_retriable, ..Self::new(ErrorKind::of(code), code.fault(), cause) }
    }

    fn topic(self, topic: &Arc<str>) -> Self {
        Self { topic: Some(Arc::clone(topic)), ..self }
    }

    fn partition(self, topic: &Arc<str>, partition: i32) -> Self {
        Self { partition: Some(partition), ..self.topic(topic) }
    }

    fn at(self, TopicPartition { topic, partition }: &TopicPartition) -> Self {
        self.partition(topic, *partition)
    }
}

impl From<Details> for Error {
    fn from(details: Details) -> Self {
        Self(Arc::new(details))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.cause.fmt(f)
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}({})", self.0.kind, self.0.cause)
    }
}

impl StdError for Error {
    /// Returns the source of the error, without the errors that are already in its text.
    fn source(&self) -> Option<&(dyn StdError + 'static)> {
        self.0.cause.source()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_is_one_pointer() {
        assert_eq!(size_of::<Result<(), Error>>(), size_of::<usize>());
    }

    #[test]
    fn error_of_the_application_keeps_its_text_and_type() {
        let error = Error::other(fmt::Error);
        assert_eq!((error.kind(), error.to_string()), (ErrorKind::Other, fmt::Error.to_string()));
        assert_eq!(error.downcast_ref(), Some(&fmt::Error));
    }

    #[test]
    fn broker_error_has_code_kind_and_fault() {
        for (code, kind, fault, is_retriable) in [
            (ErrorCode::NOT_ENOUGH_REPLICAS, ErrorKind::Refused, Fault::Peer, true),
            (ErrorCode::TOPIC_AUTHORIZATION_FAILED, ErrorKind::NotAuthorized, Fault::Caller, false),
            (ErrorCode::UNKNOWN_SERVER_ERROR, ErrorKind::Refused, Fault::Peer, false),
        ] {
            let error = Error::check_topic("t", code, None).expect_err("no success");
            assert_eq!((error.code(), error.kind(), error.fault()), (Some(code), kind, fault));
            assert_eq!(error.is_retriable(), is_retriable, "{error}");
        }
        let error =
            Error::check_topic("t", ErrorCode::POLICY_VIOLATION, Some("too many")).expect_err("refused");
        assert_eq!(error.to_string(), "topic `t`: POLICY_VIOLATION (44): too many");
        assert_eq!(error.topic(), Some("t"));
    }
}
