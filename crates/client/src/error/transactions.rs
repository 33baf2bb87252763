//! The errors of transactions, and how an application continues after them (KIP-1050).

use milena_core::cluster::TopicPartition;
use milena_core::producer::{TransactionError, TransactionFailure};

use super::{Details, Error, ErrorCode, ErrorKind, Fault};

/// How an application continues after an error of a transaction (KIP-1050).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ErrorClass {
    /// Repeat the same call.
    Retriable,
    /// Abort or drop the transaction. The producer can then begin another one.
    Abortable,
    /// Build a new producer, and continue from the committed offsets.
    ApplicationRecoverable,
    /// A setting, a right or the program must be changed. A new producer would fail in the same way.
    Configuration,
}

impl Error {
    /// Whether the transaction cannot be committed, but the producer can begin another one after an abort.
    pub fn is_abortable(&self) -> bool {
        self.0.is_abortable
    }

    /// Returns how to continue after this error of a [`TransactionalProducer`](crate::TransactionalProducer).
    pub fn class(&self) -> ErrorClass {
        let is_of_setup =
            matches!(self.kind(), ErrorKind::Config | ErrorKind::NotAuthorized | ErrorKind::Unsupported);
        if self.is_abortable() {
            ErrorClass::Abortable
        } else if self.is_retriable() {
            ErrorClass::Retriable
        } else if self.is_fatal() && !is_of_setup {
            ErrorClass::ApplicationRecoverable
        } else {
            ErrorClass::Configuration
        }
    }

    /// Converts the error of a record that was not queued into the failure of its transaction.
    pub(crate) fn to_transaction_failure(&self) -> TransactionFailure {
        let partition =
            self.topic().zip(self.partition()).map(|(topic, index)| TopicPartition::new(topic, index));
        TransactionFailure {
            text: self.to_string().into(),
            code: self.code(),
            partition,
            is_temporary: self.is_retriable() && self.kind() != ErrorKind::UnknownTopic,
        }
    }

    /// Marks the error of a record in a transaction.
    pub(crate) fn into_abortable(self) -> Self {
        let (topic, cause) = (self.0.topic.clone(), self.clone().into());
        Details { topic, cause, is_abortable: !self.is_fatal(), is_retriable: false, ..*self.0 }.into()
    }
}

impl From<TransactionError> for Error {
    fn from(error: TransactionError) -> Self {
        let of_failure = |failure: &TransactionFailure| {
            let kind = match failure.code {
                Some(ErrorCode::INVALID_TRANSACTION_TIMEOUT) => ErrorKind::Config,
                code => code.map_or(ErrorKind::Closed, ErrorKind::of),
            };
            let fault = if failure.is_temporary {
                Fault::Environment
            } else {
                failure.code.map_or(Fault::Caller, ErrorCode::fault)
            };
            let details = Details { code: failure.code, ..Details::new(kind, fault, error.clone()) };
            failure.partition.iter().fold(details, Details::at)
        };
        match &error {
            TransactionError::WrongState { .. } => Details::new(ErrorKind::Refused, Fault::Caller, error),
            TransactionError::TimedOut { .. } => {
                Details { is_retriable: true, ..Details::new(ErrorKind::Timeout, Fault::Environment, error) }
            }
            TransactionError::Authentication(failure) => return Self::of_authentication(failure),
            TransactionError::NotAuthorized(failure) => of_failure(failure),
            TransactionError::Abortable(failure) => {
                Details { kind: ErrorKind::Aborted, is_abortable: true, ..of_failure(failure) }
            }
            TransactionError::Fatal(failure) => Details { is_fatal: true, ..of_failure(failure) },
        }
        .into()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn transactions_13_each_error_has_a_class() {
        use ErrorClass::{ApplicationRecoverable, Configuration};
        use TransactionError::{Abortable, Fatal, NotAuthorized, TimedOut};
        let of = |code| TransactionFailure {
            text: "".into(),
            code: Some(code),
            partition: None,
            is_temporary: false,
        };
        for (error, class, kind) in [
            (
                TimedOut { call: "", timeout: Duration::ZERO, cause: "".into() },
                ErrorClass::Retriable,
                ErrorKind::Timeout,
            ),
            (Abortable(of(ErrorCode::INVALID_PRODUCER_EPOCH)), ErrorClass::Abortable, ErrorKind::Aborted),
            (Fatal(of(ErrorCode::PRODUCER_FENCED)), ApplicationRecoverable, ErrorKind::Fenced),
            (Fatal(of(ErrorCode::INVALID_PRODUCER_ID_MAPPING)), ApplicationRecoverable, ErrorKind::Refused),
            (Fatal(of(ErrorCode::INVALID_TRANSACTION_TIMEOUT)), Configuration, ErrorKind::Config),
            (Fatal(of(ErrorCode::UNSUPPORTED_VERSION)), Configuration, ErrorKind::Unsupported),
            (
                NotAuthorized(of(ErrorCode::CLUSTER_AUTHORIZATION_FAILED)),
                Configuration,
                ErrorKind::NotAuthorized,
            ),
        ] {
            let error = Error::from(error);
            assert_eq!((error.class(), error.kind()), (class, kind), "{:?}", error.code());
        }
    }
}
