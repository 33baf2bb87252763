//! [`LineFormat`]: converts a line to a record.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::de::IgnoredAny;

use super::{KeyRule, LineError, LineRecord, json};

/// The format of the input.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LineFormat {
    /// Each line is a value, possibly with a key. A key or value that equals `null` becomes null.
    Text { key: KeyRule, null: Option<Vec<u8>> },
    /// Each line is a complete record in JSON, as printed by `milena consume --json`.
    Json,
    /// Like `Json`. The parts with a schema are JSON values, and stay JSON.
    JsonWithSchemas { key: bool, value: bool },
}

/// Returns why a line is not JSON, if an editor does not show the cause.
pub(crate) fn invisible_cause(line: &[u8]) -> Option<LineError> {
    match line.trim_ascii() {
        [] => Some(LineError::Empty),
        [0xef, 0xbb, 0xbf, ..] | [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => {
            Some(LineError::ByteOrderMark)
        }
        _ => None,
    }
}

/// Whether a line is a whole record. `milena consume --json` and `kcat -J` always print `tstype`,
/// which a value of an application is unlikely to have beside a `payload`.
pub(crate) fn looks_like_a_record(line: &[u8]) -> bool {
    let fields: BTreeMap<String, IgnoredAny> =
        serde_json::from_str(&String::from_utf8_lossy(line)).unwrap_or_default();
    fields.contains_key("tstype") && fields.contains_key("payload")
}

impl LineFormat {
    pub(crate) fn has_keys(&self) -> bool {
        !matches!(self, Self::Text { key: KeyRule::None, .. })
    }

    /// Returns the format for records whose key or value has a schema.
    pub(crate) fn with_schemas(self, key: bool, value: bool) -> Self {
        match self {
            Self::Json if key || value => Self::JsonWithSchemas { key, value },
            Self::Text { key: KeyRule::JsonField(field), null } if key => {
                Self::Text { key: KeyRule::WholeJsonField(field), null }
            }
            other => other,
        }
    }

    /// Parses a line. Text lines are not copied, except for a JSON key with escapes.
    ///
    /// # Errors
    /// The line does not have the right format.
    pub(crate) fn parse<'a>(&self, line: &'a [u8]) -> Result<LineRecord<'a>, LineError> {
        let explain = |error| invisible_cause(line).unwrap_or(error);
        let (key, null) = match self {
            Self::Text { key, null } => (key, null),
            Self::Json => return json::parse(line).map_err(explain),
            Self::JsonWithSchemas { key, value } => {
                return json::parse_with_schemas(line, *key, *value).map_err(explain);
            }
        };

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
