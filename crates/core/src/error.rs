//! [`Error`]: the one error type of the client. `milena` re-exports it.
//!
//! An error is created where its cause is known, with its text, kind and retry rule:
//! `Error::from_code(code).at(&partition).context("cannot commit")`. The enums on which the core
//! decides, such as `RequestFailure` and `ProduceError`, have their conversions beside them.

mod advice;
#[cfg(test)]
mod tests;

use std::error::Error as StdError;
use std::fmt;
use std::sync::Arc;

use milena_protocol::records::RecordsError;
use milena_protocol::{DecodeError, ErrorCode};

pub use self::advice::Advice;
use crate::authentication::AuthenticationFailure;
use crate::cluster::{Cluster, TopicPartition};
use crate::config::ConfigError;

/// The result type of the client.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Any error of the application's code, such as a `Serializer` or a `TokenProvider`.
pub type BoxError = Box<dyn StdError + Send + Sync>;

/// Why a call, a record or a partition failed. It has the size of one pointer, and is cheap to
/// clone.
///
/// The text is meant for people: it says what failed, for which topic or address, why, and what to
/// do. A program uses [`kind`](Self::kind) to find out what happened, and [`code`](Self::code) if
/// it needs the broker's exact error.
///
/// To decide how to continue, take the first row that applies:
///
/// | if | then |
/// |---|---|
/// | [`is_fatal`](Self::is_fatal) | This client is unusable. Stop, or remove the cause and build a new client. |
/// | [`is_abortable`](Self::is_abortable) | Abort or drop the transaction, and begin another one. |
/// | [`is_retriable`](Self::is_retriable) | Repeat the call later. If [`maybe_written`](Self::maybe_written), that can duplicate the record. |
/// | none of these | Repeating the call does not help until the cause is removed. |
///
/// ```
/// # use milena_core::error::Error;
/// // Whether a record whose delivery has failed can be sent again without the risk of a duplicate.
/// fn can_send_again(error: &Error) -> bool {
///     !error.is_fatal() && error.is_retriable() && !error.maybe_written()
/// }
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
    /// TLS or the login has failed: a certificate, the credentials or security.protocol are wrong.
    /// The client stays usable, and the next call waits for a new attempt.
    NotAuthenticated,
    /// The client has no permission for this operation.
    NotAuthorized,
    /// The client or a broker has refused the call, and a retry would not help. If it was a broker,
    /// [`Error::code`] is the reason.
    Refused,
    /// Another client with the same identity has replaced this one.
    Fenced,
    /// The transaction is not committed, and never will be. Abort or drop it, and begin another
    /// one.
    Aborted,
    /// The position is not in the partition's log, or the group has committed none.
    OffsetOutOfRange,
    /// The partition's new leader lacks records that were read. [`Error::offset`] is the first
    /// offset at which the logs differ.
    LogTruncated,
    /// The group is rebalancing. The call may succeed afterwards.
    RebalanceInProgress,
    /// Offsets were not committed, because the partitions have moved to other members of the group.
    /// These members get the records again. In a share group: acknowledgements have failed, and
    /// their records may be delivered again.
    CommitFailed,
    /// Records or a response of a broker cannot be decoded.
    Corrupt,
    /// The broker and the client have no common version of a request, or the broker does not
    /// support a feature.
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
    pub(crate) fn of(code: ErrorCode) -> Self {
        match code {
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION | ErrorCode::UNKNOWN_TOPIC_ID => {
                Self::UnknownTopic
            }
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

    /// Returns the kind of a timeout. If the client knows only bootstrap addresses, no broker has
    /// responded yet.
    pub(crate) fn of_timeout(cluster: &Cluster) -> Self {
        if cluster.is_bootstrap() { Self::Unreachable } else { Self::Timeout }
    }
}

#[derive(Clone)]
struct Details {
    kind: ErrorKind,
    code: Option<ErrorCode>,
    topic: Option<Arc<str>>,
    partition: Option<i32>,
    offset: Option<i64>,
    is_retriable: bool,
    is_fatal: bool,
    is_abortable: bool,
    /// See [`Error::of_producer`].
    mark: Option<&'static (dyn StdError + Send + Sync)>,
    maybe_written: bool,
    /// The text of the error, and its source.
    cause: Arc<dyn StdError + Send + Sync>,
    advice: Option<Advice>,
}

impl Error {
    /// Wraps an error of the application, for example in a `RebalanceListener`.
    pub fn other(error: impl Into<BoxError>) -> Self {
        Self::new(ErrorKind::Other, error)
    }

    /// Returns the error that [`other`](Self::other) has wrapped, if it has this type.
    pub fn downcast_ref<E: StdError + 'static>(&self) -> Option<&E> {
        if self.0.kind == ErrorKind::Other { self.cause_as() } else { None }
    }

    /// Returns the kind of the error.
    pub fn kind(&self) -> ErrorKind {
        self.0.kind
    }

    /// The broker's error code, if a broker answered with one.
    pub fn code(&self) -> Option<ErrorCode> {
        self.0.code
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

    /// Whether the same call may succeed later. For a record see
    /// [`maybe_written`](Self::maybe_written) first.
    pub fn is_retriable(&self) -> bool {
        self.0.is_retriable
    }

    /// Whether the client is unusable. All further calls fail: create a new client.
    pub fn is_fatal(&self) -> bool {
        self.0.is_fatal
    }

    /// Whether the record may have been written despite the error. Sending it again may then write
    /// it twice.
    ///
    /// False only if the record was never sent, or brokers have refused every attempt. For `flush`
    /// and `close` it covers all their records.
    pub fn maybe_written(&self) -> bool {
        self.0.maybe_written
    }

    /// Whether the transaction cannot be committed, but the producer can begin another one after an
    /// abort.
    pub fn is_abortable(&self) -> bool {
        self.0.is_abortable
    }
}

/// Creates errors. Not part of the API.
#[doc(hidden)]
impl Error {
    /// Creates an error that is neither retriable nor fatal. `cause` is its text.
    pub fn new(kind: ErrorKind, cause: impl Into<BoxError>) -> Self {
        Self::of_cause(kind, cause.into())
    }

    fn of_cause(kind: ErrorKind, cause: BoxError) -> Self {
        Self(Arc::new(Details {
            kind,
            code: None,
            topic: None,
            partition: None,
            offset: None,
            is_retriable: false,
            is_fatal: false,
            is_abortable: false,
            mark: None,
            maybe_written: false,
            cause: cause.into(),
            advice: None,
        }))
    }

    /// The error of an invalid setting.
    pub fn config(cause: impl Into<BoxError>) -> Self {
        Self::new(ErrorKind::Config, cause)
    }

    /// The error of a broker, with the usual text of its code.
    pub fn from_code(code: ErrorCode) -> Self {
        Self::of_code(code, format!("{code}: {}", code.message()))
    }

    /// The error of a broker, with another text. The code determines the kind and the retry rule.
    pub fn of_code(code: ErrorCode, cause: impl Into<BoxError>) -> Self {
        Self::new(ErrorKind::of(code), cause).with_code(Some(code)).retriable(code.is_retriable())
    }

    /// The error of a response that lacks a requested item.
    pub fn incomplete(missing: &str) -> Self {
        Self::new(ErrorKind::Corrupt, format!("the broker's response lacks {missing}"))
    }

    /// The error of records that cannot be decoded.
    pub fn of_records(partition: &TopicPartition, offset: i64, error: &RecordsError) -> Self {
        let text = format!("{partition} at offset {offset}: {error}");
        Self::new(ErrorKind::Corrupt, text).at(partition).at_offset(offset)
    }

    /// The error of an invalid call for a partition.
    pub fn misuse(partition: &TopicPartition, what: &str) -> Self {
        Self::new(ErrorKind::Refused, format!("{partition}: {what}")).at(partition)
    }

    /// The error that a broker returned for a topic, if `code` is one; `message` is the broker's
    /// text.
    pub fn check_topic(topic: &str, code: ErrorCode, message: Option<&str>) -> Result<()> {
        if code.is_ok() {
            return Ok(());
        }

        let text = format!("topic `{topic}`: {code}: {}", message.unwrap_or(code.message()));
        Err(Self::of_code(code, text).in_topic(&topic.into()))
    }

    /// The error that a broker returned for a request or one of its entries, if `code` is one.
    pub fn check_response(code: ErrorCode, message: Option<String>) -> Result<()> {
        if code.is_ok() {
            return Ok(());
        }

        match message {
            Some(message) if !message.is_empty() => {
                Err(Self::of_code(code, format!("{code}: {message}")))
            }
            _ => Err(Self::from_code(code)),
        }
    }

    /// The error that a broker returned for a partition, if `code` is one.
    pub fn check_partition(partition: &TopicPartition, code: ErrorCode) -> Result<()> {
        if code.is_ok() {
            Ok(())
        } else {
            Err(Self::from_code(code).at(partition).context(partition))
        }
    }

    /// Returns the value that was passed as the text, if it has this type.
    pub fn cause_as<E: StdError + 'static>(&self) -> Option<&E> {
        self.0.cause.downcast_ref()
    }

    /// Puts `context` and a colon before the text.
    pub fn context(self, context: impl fmt::Display) -> Self {
        let text = format!("{context}: {}", self.0.cause);
        let advice = self.0.advice;
        self.with_text(text).with_advice(advice)
    }

    /// Replaces the text and the advice.
    pub fn with_text(self, cause: impl Into<BoxError>) -> Self {
        self.edit(|details| {
            details.cause = cause.into().into();
            details.advice = None;
        })
    }

    pub fn with_advice(self, advice: impl Into<Option<Advice>>) -> Self {
        self.edit(|details| details.advice = advice.into())
    }

    /// Returns the text, followed by the sentence that `words` has for the error's advice.
    pub fn text_with(&self, words: impl FnOnce(Advice) -> Option<&'static str>) -> String {
        let text = self.0.cause.to_string();
        match self.0.advice.and_then(words) {
            Some(sentence) => format!("{}. {sentence}", text.trim_end_matches('.')),
            None => text,
        }
    }

    pub fn in_topic(self, topic: &Arc<str>) -> Self {
        self.edit(|details| details.topic = Some(Arc::clone(topic)))
    }

    pub fn at(self, partition: &TopicPartition) -> Self {
        self.in_partition(&partition.topic, partition.partition)
    }

    pub(crate) fn in_partition(self, topic: &Arc<str>, partition: i32) -> Self {
        self.in_topic(topic).edit(|details| details.partition = Some(partition))
    }

    pub fn at_offset(self, offset: i64) -> Self {
        self.edit(|details| details.offset = Some(offset))
    }

    pub(crate) fn with_code(self, code: Option<ErrorCode>) -> Self {
        self.edit(|details| details.code = code)
    }

    pub(crate) fn with_kind(self, kind: ErrorKind) -> Self {
        self.edit(|details| details.kind = kind)
    }

    pub fn with_maybe_written(self, maybe_written: bool) -> Self {
        self.edit(|details| details.maybe_written = maybe_written)
    }

    pub fn retriable(self, is_retriable: bool) -> Self {
        self.edit(|details| details.is_retriable = is_retriable)
    }

    pub fn fatal(self, is_fatal: bool) -> Self {
        self.edit(|details| details.is_fatal = is_fatal)
    }

    /// Marks an error that has ended its transaction.
    pub fn into_abortable(self) -> Self {
        self.retriable(false).edit(|details| details.is_abortable = !details.is_fatal)
    }

    /// Marks an error of a producer as [`Unavailable`] if any other record for that topic would
    /// have failed too. A processor then waits for the cluster or its operator, instead of turning
    /// all of its input into dead letters. If no wait can help, because the producer is closed or
    /// has had a fatal error, the mark is [`ProducerEnded`].
    pub fn of_producer(self) -> Self {
        if self.is_fatal() || self.kind() == ErrorKind::Closed {
            return self.edit(|details| details.mark = Some(&ProducerEnded));
        }

        let is_outage = match self.kind() {
            ErrorKind::Timeout
            | ErrorKind::Unreachable
            | ErrorKind::BufferFull
            | ErrorKind::WouldBlock
            | ErrorKind::UnknownTopic
            | ErrorKind::NotAuthorized
            | ErrorKind::NotAuthenticated
            | ErrorKind::Unsupported => true,
            ErrorKind::Refused if self.is_retriable() => true,
            // A broker blames a record only with these codes. Without a code, the producer itself
            // has refused the record.
            ErrorKind::Refused => !matches!(
                self.code(),
                None | Some(
                    ErrorCode::INVALID_RECORD
                        | ErrorCode::INVALID_TIMESTAMP
                        | ErrorCode::INVALID_TOPIC_EXCEPTION
                        | ErrorCode::POLICY_VIOLATION
                )
            ),
            _ => false,
        };

        self.edit(|details| details.mark = is_outage.then_some(&Unavailable))
    }

    /// Changes this error, but not its clones.
    fn edit(mut self, change: impl FnOnce(&mut Details)) -> Self {
        change(Arc::make_mut(&mut self.0));
        self
    }
}

impl From<ConfigError> for Error {
    fn from(error: ConfigError) -> Self {
        let advice = Advice::of_config_error(&error);
        Self::config(error).with_advice(advice)
    }
}

impl From<AuthenticationFailure> for Error {
    fn from(failure: AuthenticationFailure) -> Self {
        let code = failure.code;
        Self::new(ErrorKind::NotAuthenticated, failure).with_code(code)
    }
}

impl From<DecodeError> for Error {
    fn from(error: DecodeError) -> Self {
        Self::new(ErrorKind::Corrupt, format!("the broker's response cannot be read: {error}"))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.advice {
            None => self.0.cause.fmt(f),
            Some(_) => f.pad(&self.text_with(|advice| Some(advice.for_programmer()))),
        }
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}({self})", self.0.kind)
    }
}

impl StdError for Error {
    /// Returns the source of the error, without the errors that are already in its text.
    fn source(&self) -> Option<&(dyn StdError + 'static)> {
        match self.0.mark {
            Some(mark) => Some(mark),
            None => self.0.cause.source(),
        }
    }
}

/// The source by which Milena's crates mark the error of a dependency. Wrappers such as
/// `anyhow::Error` hide the type of an error, but they pass its source on. It is not part of the
/// API.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the record is not at fault")]
pub struct Unavailable;

impl Unavailable {
    /// Whether the error or one of its sources has this mark.
    pub fn is_cause_of(error: &(dyn StdError + 'static)) -> bool {
        std::iter::successors(Some(error), |&error| error.source()).any(<dyn StdError>::is::<Self>)
    }
}

/// Like [`Unavailable`], but for a producer that will never send a record again. It is not part of
/// the API.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the producer can no longer be used")]
pub struct ProducerEnded;
