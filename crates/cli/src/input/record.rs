//! [`LineRecord`]: the record of a line, and the reasons why a line can be invalid.

use std::borrow::Cow;

/// The record of a line.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct LineRecord<'a> {
    pub(crate) key: Option<Cow<'a, [u8]>>,
    pub(crate) value: Option<Cow<'a, [u8]>>,
    pub(crate) headers: Vec<LineHeader<'a>>,
    pub(crate) partition: Option<i32>,
    /// In milliseconds since 1970, UTC.
    pub(crate) timestamp: Option<i64>,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct LineHeader<'a> {
    pub(crate) key: Cow<'a, str>,
    pub(crate) value: Option<Cow<'a, [u8]>>,
}

/// The reason why a line is not a valid record.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LineError {
    #[error(
        "the line is empty, but each line must be a JSON object: `jq -c .` removes empty lines"
    )]
    Empty,
    #[error("the line begins with a byte order mark: save the file as UTF-8 without it")]
    ByteOrderMark,
    #[error(
        "not a JSON object ({}): fix the line, put each object on one line with `jq -c .`, or \
         produce without --json-key",
        reason(.0)
    )]
    NotObject(serde_json::Error),
    #[error(
        "no field `{0}` at the top level: fix the line, or remove such lines with `jq -c \
         'select(has(\"{0}\"))'`"
    )]
    KeyMissing(String),
    #[error(
        "the field `{0}` is an object or array, which cannot be a key: use a field with a string, \
         number or boolean"
    )]
    KeyNotScalar(String),
    #[error(
        "not a record in the format of `milena consume --json` ({}); to send JSON as values, omit \
         --json",
        reason(.0)
    )]
    NotRecord(serde_json::Error),
    #[error("{what} is not valid base64: {error}")]
    NotBase64 { what: &'static str, error: base64::DecodeError },
    #[error("the key of a header is not UTF-8, which Kafka does not support")]
    HeaderKey,
    #[error(
        "the {0} was decoded to JSON, and the topic has no schema for it: specify one, or copy \
         the bytes with --raw in both commands"
    )]
    NeedsSchema(&'static str),
    #[error("the {0} is bytes, not JSON for its schema: add --raw to send it unchanged")]
    NeedsJson(&'static str),
    #[error("the {what} does not fit its schema: {error}")]
    DoesNotFit { what: &'static str, error: milena_schemas::Error },
}

/// The error message without its line number, which is always 1 because each line is parsed
/// separately.
fn reason(error: &serde_json::Error) -> String {
    error.to_string().replace(" at line 1 column ", " at column ")
}
