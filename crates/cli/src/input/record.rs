//! Converts a line to a record.

use std::borrow::Cow;

use super::{KeyRule, json};

/// The format of the input.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LineFormat {
    /// Each line is a value, possibly with a key. A key or value that equals `null` becomes null.
    Text { key: KeyRule, null: Option<Vec<u8>> },
    /// Each line is a complete record in JSON, as printed by `milena consume --json`.
    Json,
}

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
    #[error("the line is empty, but each line must be a JSON object: `jq -c .` removes empty lines")]
    Empty,
    #[error("the line begins with a byte order mark: save the file as UTF-8 without it")]
    ByteOrderMark,
    #[error(
        "not a JSON object ({}): fix the line, put each object on one line with `jq -c .`, or produce without --json-key",
        reason(.0)
    )]
    NotObject(serde_json::Error),
    #[error(
        "no field `{0}` at the top level: fix the line, or remove such lines with `jq -c 'select(has(\"{0}\"))'`"
    )]
    KeyMissing(String),
    #[error(
        "the field `{0}` is an object or array, which cannot be a key: use a field with a string, number or boolean"
    )]
    KeyNotScalar(String),
    #[error("not a record in the format of `milena consume --json` ({}); to send JSON as values, leave --json out", reason(.0))]
    NotRecord(serde_json::Error),
    #[error("{what} is not valid base64: {error}")]
    NotBase64 { what: &'static str, error: base64::DecodeError },
    #[error("the key of a header is not UTF-8, which Kafka does not support")]
    HeaderKey,
}

/// The error message without its line number, which is always 1 because each line is parsed separately.
fn reason(error: &serde_json::Error) -> String {
    error.to_string().replace(" at line 1 column ", " at column ")
}

/// Returns why a line is not JSON, if an editor does not show the cause.
fn invisible_cause(line: &[u8]) -> Option<LineError> {
    match line.trim_ascii() {
        [] => Some(LineError::Empty),
        [0xef, 0xbb, 0xbf, ..] | [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => Some(LineError::ByteOrderMark),
        _ => None,
    }
}

impl LineFormat {
    /// Parses a line. Text lines are not copied, except for a JSON key with escapes.
    ///
    /// # Errors
    /// The line does not have the right format.
    pub(crate) fn parse<'a>(&self, line: &'a [u8]) -> Result<LineRecord<'a>, LineError> {
        let explain = |error| invisible_cause(line).unwrap_or(error);
        let Self::Text { key, null } = self else { return json::parse(line).map_err(explain) };
        let (key, value) = key.split(line).map_err(explain)?;
        let is_null = |bytes: &Cow<'_, [u8]>| null.as_deref().is_some_and(|null| **bytes == *null);
        Ok(LineRecord {
            key: key.filter(|key| !is_null(key)),
            value: Some(Cow::Borrowed(value)).filter(|value| !is_null(value)),
            ..LineRecord::default()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_error_names_an_empty_line_and_a_byte_order_mark() {
        let keyed = LineFormat::Text { key: KeyRule::JsonField("k".to_owned()), null: None };
        for format in [keyed, LineFormat::Json] {
            assert!(matches!(format.parse(b"\r"), Err(LineError::Empty)));
            assert!(matches!(format.parse("\u{feff}{}".as_bytes()), Err(LineError::ByteOrderMark)));
        }
    }

    #[test]
    fn null_text_stands_for_null_keys_and_values() {
        let parsed = |null: Option<&str>, line: &'static [u8]| {
            let null = null.map(|null| null.as_bytes().to_vec());
            let format = LineFormat::Text { key: KeyRule::Separator(b":".to_vec()), null };
            let LineRecord { key, value, .. } = format.parse(line).unwrap();
            (key.map(Cow::into_owned), value.map(Cow::into_owned))
        };
        let some = |text: &str| Some(text.as_bytes().to_vec());
        assert_eq!(parsed(None, b":"), (some(""), some("")));
        assert_eq!(parsed(Some(""), b":"), (None, None));
        assert_eq!(parsed(Some(""), b"k:"), (some("k"), None));
        assert_eq!(parsed(Some(""), b""), (None, None));
        assert_eq!(parsed(Some("NULL"), b"NULL:"), (None, some("")));
        assert_eq!(parsed(Some("NULL"), b":NULL"), (some(""), None));
    }
}
