//! The errors. Most have only a code, so the client also writes their reason to
//! [`ClientContext::log`](crate::ClientContext::log).

use std::ffi::NulError;
use std::fmt;

use milena::ErrorKind;

pub use crate::enums::RDKafkaErrorCode;
use crate::enums::{RDKafkaConfRes, RDKafkaRespErr};

/// The result type of this crate.
pub type KafkaResult<T> = Result<T, KafkaError>;

/// A type that has a value for success.
pub trait IsError {
    /// Whether this is any other value.
    fn is_error(&self) -> bool;
}

impl IsError for RDKafkaRespErr {
    fn is_error(&self) -> bool {
        *self as i32 != 0
    }
}

impl IsError for RDKafkaConfRes {
    fn is_error(&self) -> bool {
        *self as i32 != 0
    }
}

impl IsError for RDKafkaError {
    fn is_error(&self) -> bool {
        self.code as i32 != 0
    }
}

/// An error with its reason, and with how a transaction continues after it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct RDKafkaError {
    code: RDKafkaErrorCode,
    reason: String,
    is_fatal: bool,
    is_retriable: bool,
    is_abortable: bool,
}

impl RDKafkaError {
    pub(crate) fn new(code: RDKafkaErrorCode, reason: impl Into<String>) -> Self {
        let is_retriable = code == RDKafkaErrorCode::OperationTimedOut;
        let reason = with_librdkafka_names(&reason.into());
        Self { code, reason, is_fatal: false, is_retriable, is_abortable: false }
    }

    pub(crate) fn timed_out(waited_for: &str) -> Self {
        Self::new(
            RDKafkaErrorCode::OperationTimedOut,
            format!("timed out waiting for {waited_for}"),
        )
    }

    /// Returns the code.
    pub fn code(&self) -> RDKafkaErrorCode {
        self.code
    }

    /// Returns the name of the code, such as `_TIMED_OUT`.
    pub fn name(&self) -> String {
        self.code.c_name()
    }

    /// Returns the reason.
    pub fn string(&self) -> String {
        self.reason.clone()
    }

    /// Whether the program must create a new client.
    pub fn is_fatal(&self) -> bool {
        self.is_fatal
    }

    /// Whether the same call may succeed later.
    pub fn is_retriable(&self) -> bool {
        self.is_retriable
    }

    /// Whether the program must abort the transaction.
    pub fn txn_requires_abort(&self) -> bool {
        self.is_abortable
    }
}

impl From<milena::Error> for RDKafkaError {
    fn from(error: milena::Error) -> Self {
        Self {
            code: code_of(&error),
            reason: with_librdkafka_names(&error.to_string()),
            is_fatal: error.is_fatal(),
            is_retriable: error.is_retriable(),
            is_abortable: error.is_abortable(),
        }
    }
}

/// Renames the trust stores that Milena's errors recommend, because this package refuses Java's
/// names for them.
fn with_librdkafka_names(reason: &str) -> String {
    reason
        .replace("the option ssl.truststore.location in sasl.jaas.config", "https.ca.location")
        .replace("ssl.truststore.location", "ssl.ca.location")
}

/// Returns the code that librdkafka has for an error of Milena.
pub(crate) fn code_of(error: &milena::Error) -> RDKafkaErrorCode {
    use RDKafkaErrorCode as Code;
    match (error.kind(), error.code()) {
        (ErrorKind::NotAuthenticated, _) => Code::Authentication,
        (ErrorKind::Fenced, code) if code != Some(milena::ErrorCode::FENCED_INSTANCE_ID) => {
            Code::Fenced
        }
        (_, Some(code)) => RDKafkaRespErr::of(code.0).into(),
        (ErrorKind::Config, _) => Code::InvalidArgument,
        (ErrorKind::System, _) => Code::CriticalSystemResource,
        (ErrorKind::Unreachable, _) => Code::BrokerTransportFailure,
        (ErrorKind::Timeout, _) => Code::OperationTimedOut,
        (ErrorKind::BufferFull | ErrorKind::WouldBlock, _) => Code::QueueFull,
        (ErrorKind::RecordTooLarge, _) => Code::MessageSizeTooLarge,
        (ErrorKind::UnknownTopic, _) => Code::UnknownTopicOrPartition,
        (ErrorKind::UnknownPartition, _) => Code::UnknownPartition,
        (ErrorKind::Refused | ErrorKind::Aborted, _) => Code::State,
        (ErrorKind::OffsetOutOfRange, _) => Code::AutoOffsetReset,
        (ErrorKind::LogTruncated, _) => Code::LogTruncation,
        (ErrorKind::CommitFailed, _) => Code::AssignmentLost,
        (ErrorKind::Corrupt, _) => Code::BadMessage,
        (ErrorKind::Unsupported, _) => Code::UnsupportedFeature,
        (ErrorKind::Closed, _) => Code::BrokerDestroy,
        _ => Code::Fail,
    }
}

/// The operation that has failed. The texts start like those of rdkafka, because programs and
/// alerts match them.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[allow(missing_docs, reason = "each variant has its text")]
pub enum KafkaError {
    #[error("Admin operation creation error: {0}")]
    AdminOpCreation(String),
    #[error("Admin operation error: {0}")]
    AdminOp(RDKafkaErrorCode),
    #[error("Client dropped")]
    Canceled,
    /// Has the reason, the property and its value.
    #[error("Client config error: {1} {2} {3}")]
    ClientConfig(RDKafkaConfRes, String, String, String),
    #[error("Client creation error: {0}")]
    ClientCreation(String),
    #[error("Consumer commit error: {0}")]
    ConsumerCommit(#[source] RDKafkaErrorCode),
    #[error("Consumer queue close error: {0}")]
    ConsumerQueueClose(#[source] RDKafkaErrorCode),
    #[error("Flush error: {0}")]
    Flush(#[source] RDKafkaErrorCode),
    #[error("Global error: {0}")]
    Global(#[source] RDKafkaErrorCode),
    #[error("Group list fetch error: {0}")]
    GroupListFetch(#[source] RDKafkaErrorCode),
    #[error("Message consumption error: {0}")]
    MessageConsumption(#[source] RDKafkaErrorCode),
    #[error("(Fatal) Message consumption error: {0}")]
    MessageConsumptionFatal(#[source] RDKafkaErrorCode),
    #[error("Message production error: {0}")]
    MessageProduction(#[source] RDKafkaErrorCode),
    #[error("Meta data fetch error: {0}")]
    MetadataFetch(#[source] RDKafkaErrorCode),
    #[error("No message received")]
    NoMessageReceived,
    #[error("FFI nul error")]
    Nul(#[from] NulError),
    #[error("Offset fetch error: {0}")]
    OffsetFetch(#[source] RDKafkaErrorCode),
    #[error("Partition EOF: {0}")]
    PartitionEOF(i32),
    #[error("Pause/resume error: {0}")]
    PauseResume(String),
    #[error("Rebalance error: {0}")]
    Rebalance(#[source] RDKafkaErrorCode),
    #[error("Seek error: {0}")]
    Seek(String),
    #[error("Set partition offset error: {0}")]
    SetPartitionOffset(#[source] RDKafkaErrorCode),
    #[error("Store offset error: {0}")]
    StoreOffset(#[source] RDKafkaErrorCode),
    #[error("Subscription error: {0}")]
    Subscription(String),
    #[error("Transaction error: {0}")]
    Transaction(#[source] RDKafkaError),
    #[error("Mock cluster error: {0}")]
    MockCluster(#[source] RDKafkaErrorCode),
}

impl KafkaError {
    pub(crate) fn creation(reason: impl fmt::Display) -> Self {
        Self::ClientCreation(reason.to_string())
    }

    /// Returns the code of the error's source, if it has one.
    pub fn rdkafka_error_code(&self) -> Option<RDKafkaErrorCode> {
        match self {
            Self::Transaction(error) => Some(error.code),
            _ => std::error::Error::source(self)?.downcast_ref().copied(),
        }
    }
}

impl fmt::Debug for KafkaError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "KafkaError ({self})")
    }
}
