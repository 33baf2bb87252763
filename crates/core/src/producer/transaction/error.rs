//! Why a transaction, or a call for it, has failed.

use std::sync::Arc;
use std::time::Duration;

use milena_protocol::ErrorCode;

use crate::authentication::AuthenticationFailure;
use crate::cluster::TopicPartition;
use crate::error::{Error, ErrorKind};
use crate::producer::ProduceError;
use crate::producer::producer_state::TransactionSettings;

/// The error of a call of a transactional producer. The variant says how the application continues.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransactionError {
    /// The call is not allowed now. It has changed nothing.
    #[error("cannot {call}: the producer is in state {state}")]
    WrongState {
        /// The call.
        call: &'static str,
        /// The name of the state.
        state: &'static str,
    },
    /// max.block.ms has passed. The driver continues, and the same call waits for it again.
    #[error(
        "cannot {call} within `max.block.ms` ({timeout:?}): {cause}. It may succeed if you try \
         again"
    )]
    TimedOut {
        /// The call.
        call: &'static str,
        /// max.block.ms.
        timeout: Duration,
        /// What the driver waits for.
        cause: Arc<str>,
    },
    /// The coordinator does not accept the client. The driver continues, and the same call waits
    /// for it again.
    #[error(transparent)]
    Authentication(AuthenticationFailure),
    /// The producer is not allowed to use its transactional.id. `init` can be called again.
    #[error("{0}")]
    NotAuthorized(TransactionFailure),
    /// The transaction cannot be committed. After an abort, the producer can begin the next one.
    #[error("the transaction cannot be committed: {0}")]
    Abortable(TransactionFailure),
    /// The producer can only be closed.
    #[error("the transactional producer has failed permanently: {0}")]
    Fatal(TransactionFailure),
}

impl From<TransactionError> for Error {
    fn from(error: TransactionError) -> Self {
        let of_failure = |failure: &TransactionFailure| {
            let kind = match failure.code {
                Some(ErrorCode::INVALID_TRANSACTION_TIMEOUT) => ErrorKind::Config,
                Some(code) => ErrorKind::of(code),
                None => ErrorKind::Closed,
            };

            let converted = Self::new(kind, error.clone()).with_code(failure.code);
            match &failure.partition {
                Some(partition) => converted.at(partition),
                None => converted,
            }
        };

        match &error {
            TransactionError::WrongState { .. } => Self::new(ErrorKind::Refused, error),
            TransactionError::TimedOut { .. } => {
                Self::new(ErrorKind::Timeout, error).retriable(true)
            }
            TransactionError::Authentication(failure) => failure.clone().into(),
            TransactionError::NotAuthorized(failure) => of_failure(failure),
            TransactionError::Abortable(failure) => {
                of_failure(failure).with_kind(ErrorKind::Aborted).into_abortable()
            }
            TransactionError::Fatal(failure) => of_failure(failure).fatal(true),
        }
    }
}

/// The cause of a [`TransactionError`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct TransactionFailure {
    /// What has failed, and what to do.
    pub text: Arc<str>,
    /// The broker's error, if there is one.
    pub code: Option<ErrorCode>,
    /// The partition, if the failure concerns one.
    pub partition: Option<TopicPartition>,
    /// Whether a new transaction with the same records may succeed.
    pub is_temporary: bool,
}

impl TransactionFailure {
    /// The failure of a transaction in which a record was not queued.
    pub fn of_unqueued(error: &Error) -> Self {
        let partition = error.topic().zip(error.partition());
        Self {
            text: error.to_string().into(),
            code: error.code(),
            partition: partition.map(|(topic, index)| TopicPartition::new(topic, index)),
            is_temporary: error.is_retriable() && error.kind() != ErrorKind::UnknownTopic,
        }
    }

    pub(crate) fn permanent(text: impl Into<Arc<str>>) -> Self {
        Self { text: text.into(), code: None, partition: None, is_temporary: false }
    }

    pub(crate) fn temporary(text: impl Into<Arc<str>>) -> Self {
        Self { is_temporary: true, ..Self::permanent(text) }
    }

    pub(super) fn of_code(code: ErrorCode, text: String) -> Self {
        Self { code: Some(code), is_temporary: is_temporary(code), ..Self::permanent(text) }
    }

    pub(super) fn of_record(partition: TopicPartition, error: &ProduceError) -> Self {
        let code = error.code();
        let is_temporary = match code {
            Some(code) => is_temporary(code),
            None => error.is_retriable(),
        };
        Self { text: error.to_string().into(), code, partition: Some(partition), is_temporary }
    }
}

/// Whether this error ends the producer, whichever request has caused it.
pub(super) fn is_always_fatal(code: ErrorCode, settings: &TransactionSettings) -> bool {
    if code == ErrorCode::INVALID_PRODUCER_ID_MAPPING {
        return !settings.survives_id_expiry;
    }

    matches!(
        code,
        ErrorCode::PRODUCER_FENCED
            | ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED
            | ErrorCode::CLUSTER_AUTHORIZATION_FAILED
            | ErrorCode::INVALID_TRANSACTION_TIMEOUT
            | ErrorCode::UNSUPPORTED_VERSION
            | ErrorCode::UNSUPPORTED_FOR_MESSAGE_FORMAT
    )
}

/// Whether the group's coordinator has refused offsets because the membership has changed.
pub(super) fn is_stale_membership(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::UNKNOWN_MEMBER_ID
            | ErrorCode::ILLEGAL_GENERATION
            | ErrorCode::STALE_MEMBER_EPOCH
            | ErrorCode::FENCED_MEMBER_EPOCH
            | ErrorCode::GROUP_ID_NOT_FOUND
            | ErrorCode::FENCED_INSTANCE_ID
            | ErrorCode::REBALANCE_IN_PROGRESS
    )
}

fn is_temporary(code: ErrorCode) -> bool {
    let ends_with_the_epoch = [
        ErrorCode::INVALID_PRODUCER_EPOCH,
        ErrorCode::INVALID_TXN_STATE,
        ErrorCode::TRANSACTION_ABORTABLE,
        ErrorCode::UNKNOWN_PRODUCER_ID,
        ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
    ];
    code.is_retriable() || is_stale_membership(code) || ends_with_the_epoch.contains(&code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transactions_13_each_error_says_how_to_continue() {
        use TransactionError::{Abortable, Fatal, NotAuthorized, TimedOut};
        let of = |code| TransactionFailure {
            text: "".into(),
            code: Some(code),
            partition: None,
            is_temporary: false,
        };
        let retriable = [true, false, false];
        let abortable = [false, true, false];
        let fatal = [false, false, true];
        let permanent = [false; 3];
        for (error, expected, kind) in [
            (
                TimedOut { call: "", timeout: Duration::ZERO, cause: "".into() },
                retriable,
                ErrorKind::Timeout,
            ),
            (Abortable(of(ErrorCode::INVALID_PRODUCER_EPOCH)), abortable, ErrorKind::Aborted),
            (Fatal(of(ErrorCode::PRODUCER_FENCED)), fatal, ErrorKind::Fenced),
            (Fatal(of(ErrorCode::INVALID_PRODUCER_ID_MAPPING)), fatal, ErrorKind::Refused),
            (Fatal(of(ErrorCode::INVALID_TRANSACTION_TIMEOUT)), fatal, ErrorKind::Config),
            (Fatal(of(ErrorCode::UNSUPPORTED_VERSION)), fatal, ErrorKind::Unsupported),
            (
                NotAuthorized(of(ErrorCode::CLUSTER_AUTHORIZATION_FAILED)),
                permanent,
                ErrorKind::NotAuthorized,
            ),
        ] {
            let error = Error::from(error);
            let found = [error.is_retriable(), error.is_abortable(), error.is_fatal()];
            assert_eq!((found, error.kind()), (expected, kind), "{:?}", error.code());
        }
    }

    #[test]
    fn unqueued_record_fails_temporarily_unless_its_topic_is_unknown() {
        for (kind, is_retriable, is_temporary) in [
            (ErrorKind::Timeout, true, true),
            (ErrorKind::UnknownTopic, true, false),
            (ErrorKind::RecordTooLarge, false, false),
        ] {
            let error = Error::new(kind, "refused").retriable(is_retriable);
            assert_eq!(
                TransactionFailure::of_unqueued(&error).is_temporary,
                is_temporary,
                "{kind:?}"
            );
        }
    }
}
