//! [`Error`]: the error type of this crate.

use std::cell::Cell;
use std::fmt::{self, Display};

use milena::Unavailable;
use serde::de::{Expected, Unexpected};

thread_local! {
    /// How often a Rust type has rejected a sequence. This reveals an error that serde has hidden.
    pub(crate) static REJECTED_SEQUENCES: Cell<usize> = const { Cell::new(0) };
}

/// A value or an [`Error`].
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The kinds of [`Error`]s that a program may handle differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The registry is down or slow, or the response does not come from a registry. The record is
    /// not at fault.
    Unavailable,
    /// The registry has refused the credentials, or TLS has failed. The record is not at fault.
    Denied,
    /// A setting or an argument is invalid.
    Config,
    /// The registry has no such subject, version or schema.
    NotFound,
    /// The schema is not compatible with the earlier versions of its subject.
    Incompatible,
    /// The schema cannot be parsed, or exceeds a limit.
    InvalidSchema,
    /// The record has no schema id.
    NoSchema,
    /// The data is truncated, or does not fit its schema.
    InvalidRecord,
    /// The schema has rules, or a keyword or pattern that the validator cannot use, or its format
    /// needs a feature of this crate.
    Unsupported,
    /// The registry has refused the request for another reason, such as its mode.
    Refused,
}

/// Why a call has failed. The text names the record and the field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error(Box<Details>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Details {
    kind: ErrorKind,
    text: String,
    /// The path that is not yet part of the text, such as `.items[2].price`.
    path: String,
    /// Whether a server has responded, but not as a registry does.
    is_foreign_response: bool,
}

impl Error {
    /// The maximum length of an error message. Messages can quote data and schemas, which can be
    /// large.
    const TEXT_CHARS_MAX: usize = 2_000;

    #[cold]
    pub(crate) fn new(kind: ErrorKind, text: impl Display) -> Self {
        let text = format!("{:.*}", Self::TEXT_CHARS_MAX, text.to_string());
        Self(Box::new(Details { kind, text, path: String::new(), is_foreign_response: false }))
    }

    /// The error of a response that does not come from a registry. It comes from a proxy, a wrong
    /// URL, or a path that the registry lacks.
    pub(crate) fn foreign_response(text: impl Display) -> Self {
        let mut error = Self::new(ErrorKind::Unavailable, text);
        error.0.is_foreign_response = true;
        error
    }

    pub(crate) fn is_foreign_response(&self) -> bool {
        self.0.is_foreign_response
    }

    pub(crate) fn config(text: impl Display) -> Self {
        Self::new(ErrorKind::Config, text)
    }

    pub(crate) fn invalid_schema(text: impl Display) -> Self {
        Self::new(ErrorKind::InvalidSchema, text)
    }

    pub(crate) fn invalid_record(text: impl Display) -> Self {
        Self::new(ErrorKind::InvalidRecord, text)
    }

    /// Returns the kind of the error.
    pub fn kind(&self) -> ErrorKind {
        self.0.kind
    }

    /// Whether the registry could not be asked. The same call can succeed later, so do not skip the
    /// record.
    pub fn is_unavailable(&self) -> bool {
        matches!(self.0.kind, ErrorKind::Unavailable | ErrorKind::Denied)
    }

    /// Puts the object or the step before the text.
    #[cold]
    pub(crate) fn context(self, context: impl Display) -> Self {
        let mut error = Self::new(self.0.kind, format_args!("{context}: {self}"));
        error.0.is_foreign_response = self.0.is_foreign_response;
        error
    }

    pub(crate) fn with_kind(mut self, kind: ErrorKind) -> Self {
        self.0.kind = kind;
        self
    }

    /// Adds the field that contains the current path.
    #[cold]
    pub(crate) fn in_field(mut self, name: &str) -> Self {
        self.0.path.insert_str(0, &format!(".{name:.200}"));
        self
    }

    /// Adds the item of an array that contains the current path.
    #[cold]
    pub(crate) fn in_item(mut self, index: usize) -> Self {
        self.0.path.insert_str(0, &format!("[{index}]"));
        self
    }

    pub(crate) fn has_field(&self) -> bool {
        !self.0.path.is_empty()
    }
}

impl Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.has_field() {
            write!(f, "field `{:.300}`: ", self.0.path.trim_start_matches('.'))?;
        }
        f.write_str(&self.0.text)
    }
}

impl std::error::Error for Error {
    /// Marks an outage of the registry, so that a processor does not count the failed attempt
    /// against the record.
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        self.is_unavailable().then_some(&Unavailable)
    }
}

impl serde::de::Error for Error {
    fn custom<T: Display>(text: T) -> Self {
        Self::invalid_record(text)
    }

    fn invalid_type(found: Unexpected<'_>, expected: &dyn Expected) -> Self {
        if found == Unexpected::Seq {
            REJECTED_SEQUENCES.set(REJECTED_SEQUENCES.get().wrapping_add(1));
        }
        Self::invalid_record(format_args!("invalid type: {found}, expected {expected}"))
    }

    fn invalid_length(length: usize, expected: &dyn Expected) -> Self {
        REJECTED_SEQUENCES.set(REJECTED_SEQUENCES.get().wrapping_add(1));
        Self::invalid_record(format_args!("invalid length {length}, expected {expected}"))
    }
}

impl serde::ser::Error for Error {
    fn custom<T: Display>(text: T) -> Self {
        Self::invalid_record(text)
    }
}
