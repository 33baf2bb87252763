//! Splits a line into key and value.

use std::borrow::Cow;
use std::fmt;

use serde::de::{Deserializer, IgnoredAny, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::LineError;

/// Determines the key of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum KeyRule {
    /// Records have no key.
    None,
    /// The key is the part before the first occurrence of these bytes, and the value is the part
    /// after it. A line without them has no key, like in kcat.
    Separator(Vec<u8>),
    /// The key is this top-level field of the line, which is a JSON object. The value is the whole
    /// line.
    JsonField(String),
    /// Like `JsonField`, for a key with a schema: the key is the JSON of the field, which may be an
    /// object.
    WholeJsonField(String),
}

/// The key and value of a line.
type Keyed<'a> = (Option<Cow<'a, [u8]>>, &'a [u8]);

impl KeyRule {
    /// Splits a line. Allocates memory only for JSON strings with escapes.
    ///
    /// # Errors
    /// The line is not valid for [`KeyRule::JsonField`].
    pub(crate) fn split<'a>(&self, line: &'a [u8]) -> Result<Keyed<'a>, LineError> {
        match self {
            Self::None => Ok((None, line)),
            Self::Separator(separator) => Ok(split_at(line, separator)),
            Self::JsonField(field) => Ok((json_key(line, field)?, line)),
            Self::WholeJsonField(field) => {
                let json = json_field(line, field)?;
                Ok(((json != "null").then_some(Cow::Borrowed(json.as_bytes())), line))
            }
        }
    }
}

fn split_at<'a>(line: &'a [u8], separator: &[u8]) -> Keyed<'a> {
    let Some(at) = memchr::memmem::find(line, separator) else { return (None, line) };
    let (key, rest) = line.split_at(at);
    (Some(Cow::Borrowed(key)), rest.get(separator.len()..).unwrap_or_default())
}

fn json_field<'a>(line: &'a [u8], field: &str) -> Result<&'a str, LineError> {
    let mut deserializer = serde_json::Deserializer::from_slice(line);
    let found = deserializer.deserialize_map(TopLevel { field }).map_err(LineError::NotObject)?;
    deserializer.end().map_err(LineError::NotObject)?;
    Ok(found.ok_or_else(|| LineError::KeyMissing(field.to_owned()))?.get())
}

/// The text of a string, the JSON text of a number or boolean, or `None` for null.
fn json_key<'a>(line: &'a [u8], field: &str) -> Result<Option<Cow<'a, [u8]>>, LineError> {
    let text = json_field(line, field)?;
    match text.as_bytes() {
        b"null" => Ok(None),
        [b'{' | b'[', ..] => Err(LineError::KeyNotScalar(field.to_owned())),
        [b'"', plain @ .., b'"'] if !plain.contains(&b'\\') => Ok(Some(Cow::Borrowed(plain))),
        [b'"', ..] => {
            let unescaped: String = serde_json::from_str(text).map_err(LineError::NotObject)?;
            Ok(Some(Cow::Owned(unescaped.into_bytes())))
        }
        scalar => Ok(Some(Cow::Borrowed(scalar))),
    }
}

/// Finds a field of an object. If it occurs twice, the last one wins, as in most JSON parsers.
struct TopLevel<'f> {
    field: &'f str,
}

impl<'de> Visitor<'de> for TopLevel<'_> {
    type Value = Option<&'de RawValue>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut found = None;
        while let Some(is_wanted) = map.next_key_seed(Named(self.field))? {
            if is_wanted {
                found = Some(map.next_value()?);
            } else {
                map.next_value::<IgnoredAny>()?;
            }
        }
        Ok(found)
    }
}

/// Checks the name of a field.
struct Named<'f>(&'f str);

impl<'de> serde::de::DeserializeSeed<'de> for Named<'_> {
    type Value = bool;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<bool, D::Error> {
        deserializer.deserialize_str(self)
    }
}

impl Visitor<'_> for Named<'_> {
    type Value = bool;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a field's name")
    }

    fn visit_str<E>(self, name: &str) -> Result<bool, E> {
        Ok(name == self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(rule: &KeyRule, line: &str) -> Result<Option<String>, String> {
        let (key, _) = rule.split(line.as_bytes()).map_err(|error| error.to_string())?;
        Ok(key.map(|key| String::from_utf8(key.into_owned()).unwrap()))
    }

    fn by(field: &str) -> KeyRule {
        KeyRule::JsonField(field.to_owned())
    }

    #[test]
    fn line_is_split_at_the_first_separator() {
        let rule = KeyRule::Separator(b"::".to_vec());
        let split = |line: &'static [u8]| {
            let (key, value) = rule.split(line).unwrap();
            (key.map(Cow::into_owned), value)
        };
        assert_eq!(split(b"k::v::w"), (Some(b"k".to_vec()), &b"v::w"[..]));
        assert_eq!(split(b"::v"), (Some(Vec::new()), &b"v"[..]));
        assert_eq!(split(b"k::"), (Some(b"k".to_vec()), &b""[..]));
        assert_eq!(split(b"no separator: here"), (None, &b"no separator: here"[..]));
        assert_eq!(split(b""), (None, &b""[..]));
    }

    #[test]
    fn json_scalars_are_keys() {
        let line = r#"{"net": "us", "mag": 1.50, "ok": true, "none": null, "esc": "a\"\u00e9\n", "net2": {"net": "no"}}"#;
        assert_eq!(key(&by("net"), line), Ok(Some("us".to_owned())));
        assert_eq!(key(&by("mag"), line), Ok(Some("1.50".to_owned())), "a number keeps its text");
        assert_eq!(key(&by("ok"), line), Ok(Some("true".to_owned())));
        assert_eq!(key(&by("none"), line), Ok(None));
        assert_eq!(key(&by("esc"), line), Ok(Some("a\"é\n".to_owned())));
    }

    #[test]
    fn json_value_is_the_whole_line() {
        let line = b"  {\"net\":\"us\"} \r";
        let (key, value) = by("net").split(line).unwrap();
        assert_eq!(value, line);
        assert!(matches!(key, Some(Cow::Borrowed(b"us"))));
    }

    #[test]
    fn last_of_two_json_fields_counts() {
        assert_eq!(key(&by("k"), r#"{"k":1,"k":"2"}"#), Ok(Some("2".to_owned())));
        assert_eq!(
            key(&by("é"), r#"{"\u00e9":"escaped name"}"#),
            Ok(Some("escaped name".to_owned()))
        );
    }

    #[test]
    fn key_errors_name_the_reason() {
        let error = |field: &str, line: &str| key(&by(field), line).unwrap_err();
        assert!(error("net", r#"{"id": 7}"#).starts_with("no field `net`"));
        assert!(error("id", r#"{"id": [1]}"#).contains("object or array"));
        for line in ["", "17", "[]", "{", r#"{"id":1} x"#, r#"{"id":1}{"id":2}"#, "\"id\""] {
            assert!(error("id", line).starts_with("not a JSON object"), "{line}");
        }
        assert!(by("id").split(b"{\"id\":\"\xff\"}").is_err(), "JSON is UTF-8");
    }
}
