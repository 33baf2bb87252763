//! [`ApiError`]: the error responses. Clients match on the codes, and some on the first words, so
//! both are the same as in Confluent's registry.

use std::fmt::Display;

use crate::error::Error;

/// The maximum length of an error message, which may quote a part of the request.
const MAX_MESSAGE_CHARS: usize = 8000;

pub(super) type ApiResult<T> = Result<T, ApiError>;

#[derive(Debug)]
pub(super) struct ApiError {
    /// An HTTP status, or one followed by two more digits.
    pub(super) code: u16,
    pub(super) message: String,
}

impl From<Error> for ApiError {
    fn from(error: Error) -> Self {
        if error.is_unavailable() { Self::new(503, error) } else { Self::invalid_schema(error) }
    }
}

impl ApiError {
    pub(super) fn new(code: u16, message: impl Display) -> Self {
        Self { code, message: format!("{:.MAX_MESSAGE_CHARS$}", message.to_string()) }
    }

    pub(super) fn status(&self) -> u16 {
        if self.code < 1000 { self.code } else { self.code / 100 }
    }

    pub(super) fn unknown_path() -> Self {
        Self::new(404, "HTTP 404 Not Found")
    }

    pub(super) fn unknown_subject(subject: &str) -> Self {
        Self::new(40401, format!("Subject '{subject}' not found."))
    }

    pub(super) fn unknown_version(version: impl Display) -> Self {
        Self::new(40402, format!("Version {version} not found."))
    }

    pub(super) fn unknown_schema() -> Self {
        Self::new(40403, "Schema not found")
    }

    pub(super) fn invalid_schema(reason: impl Display) -> Self {
        Self::new(42201, format!("Invalid schema: {reason}"))
    }

    pub(super) fn not_permitted(reason: impl Display) -> Self {
        Self::new(42205, reason)
    }
}
