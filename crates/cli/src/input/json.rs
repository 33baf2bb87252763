//! Reads records as JSON, one object per line, as printed by `milena consume --json` and `kcat -J`.

use std::borrow::Cow;
use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde::de::value::MapAccessDeserializer;
use serde::de::{Deserializer, Error as _, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

use super::{LineError, LineHeader, LineRecord};

/// Parses one object.
///
/// # Errors
/// The object is not a record, or has an unknown field.
pub(super) fn parse(line: &[u8]) -> Result<LineRecord<'_>, LineError> {
    let record: JsonRecord<'_, Bytes<'_>> = serde_json::from_slice(line).map_err(|error| {
        // A part that `consume` has decoded with a schema is usually not a string, so parsing fails
        // before it reaches the field with the encoding. Search the line for that field, to give
        // the better error.
        let is_decoded = |name: &&str| {
            memchr::memmem::find(line, format!("\"{name}_encoding\":\"json\"").as_bytes()).is_some()
        };
        match ["payload", "key"].into_iter().find(is_decoded) {
            Some(part) => LineError::NeedsSchema(part),
            None => LineError::NotRecord(error),
        }
    })?;

    record.convert(|what, bytes, encoding| {
        bytes.map(|bytes| bytes.decode(what, encoding)).transpose()
    })
}

/// Like [`parse`], but returns the JSON of the parts that have a schema.
///
/// # Errors
/// Also if such a part is bytes.
pub(super) fn parse_with_schemas(
    line: &[u8],
    key: bool,
    value: bool,
) -> Result<LineRecord<'_>, LineError> {
    let record: JsonRecord<'_, &RawValue> =
        serde_json::from_slice(line).map_err(LineError::NotRecord)?;

    record.convert(|what, json, encoding| {
        let has_schema = if what == "key" { key } else { value };
        match (json.map(RawValue::get), encoding) {
            (json, Some(Encoding::Json)) if has_schema => {
                Ok(Some(json.unwrap_or("null").as_bytes().into()))
            }
            (_, Some(Encoding::Json)) => Err(LineError::NeedsSchema(what)),
            (None, _) => Ok(None),
            // Refuse bytes that are already encoded with a schema. They are either base64, or a
            // string that starts with the byte 0. A schema for strings would accept them, and
            // encode them twice.
            (Some(json), _)
                if has_schema && (encoding.is_some() || json.starts_with(r#""\u0000"#)) =>
            {
                Err(LineError::NeedsJson(what))
            }
            (Some(json), _) if has_schema => Ok(Some(json.as_bytes().into())),
            (Some(json), _) => {
                let bytes: Bytes<'_> = serde_json::from_str(json).map_err(LineError::NotRecord)?;
                bytes.decode(what, encoding).map(Some)
            }
        }
    })
}

impl<'a, T> JsonRecord<'a, T> {
    fn convert(
        self,
        part: impl Fn(
            &'static str,
            Option<T>,
            Option<Encoding>,
        ) -> Result<Option<Cow<'a, [u8]>>, LineError>,
    ) -> Result<LineRecord<'a>, LineError> {
        let headers = self.headers.0.into_iter().map(|header| {
            let key = header.key.decode("a header's key", header.key_encoding)?;
            let value =
                header.value.map(|value| value.decode("a header's value", header.value_encoding));
            Ok(LineHeader { key: text(key)?, value: value.transpose()? })
        });

        Ok(LineRecord {
            headers: headers.collect::<Result<_, _>>()?,
            key: part("key", self.key, self.key_encoding)?,
            value: part("payload", self.payload, self.payload_encoding)?,
            partition: self.partition,
            // -1 means "no timestamp", but a producer cannot send that value, so leave the
            // timestamp unset.
            timestamp: self.ts.filter(|ts| *ts != -1),
        })
    }
}

/// The JSON object. Unknown fields are an error, because their content would be lost.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct JsonRecord<'a, T> {
    key: Option<T>,
    key_encoding: Option<Encoding>,
    // `deserialize_with` makes the field mandatory. Otherwise any JSON object would become a record
    // with a null value.
    #[serde(deserialize_with = "Option::deserialize")]
    payload: Option<T>,
    payload_encoding: Option<Encoding>,
    #[serde(borrow, default)]
    headers: JsonHeaders<'a>,
    partition: Option<i32>,
    ts: Option<i64>,
    // These fields describe where the record was read. The new record gets its own values.
    #[serde(default, rename = "topic")]
    _topic: IgnoredAny,
    #[serde(default, rename = "offset")]
    _offset: IgnoredAny,
    #[serde(default, rename = "tstype")]
    _tstype: IgnoredAny,
    #[serde(default, rename = "broker")]
    _broker: IgnoredAny,
    #[serde(default, rename = "key_schema_id")]
    _key_schema_id: IgnoredAny,
    #[serde(default, rename = "payload_schema_id")]
    _payload_schema_id: IgnoredAny,
    #[serde(default, rename = "key_error")]
    _key_error: IgnoredAny,
    #[serde(default, rename = "payload_error")]
    _payload_error: IgnoredAny,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Encoding {
    Base64,
    Json,
}

/// The bytes of a JSON string. kcat prints bytes that are not UTF-8 unchanged, which is invalid
/// JSON, but is accepted here.
struct Bytes<'a>(Cow<'a, [u8]>);

impl<'a> Bytes<'a> {
    fn decode(
        self,
        what: &'static str,
        encoding: Option<Encoding>,
    ) -> Result<Cow<'a, [u8]>, LineError> {
        match encoding {
            None => Ok(self.0),
            Some(Encoding::Json) => Err(LineError::NeedsSchema(what)),
            Some(Encoding::Base64) => match STANDARD.decode(&self.0) {
                Ok(bytes) => Ok(Cow::Owned(bytes)),
                Err(error) => Err(LineError::NotBase64 { what, error }),
            },
        }
    }
}

fn text(bytes: Cow<'_, [u8]>) -> Result<Cow<'_, str>, LineError> {
    let text = match bytes {
        Cow::Borrowed(bytes) => std::str::from_utf8(bytes).map(Cow::Borrowed).ok(),
        Cow::Owned(bytes) => String::from_utf8(bytes).map(Cow::Owned).ok(),
    };
    text.ok_or(LineError::HeaderKey)
}

impl<'de: 'a, 'a> Deserialize<'de> for Bytes<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_bytes(BytesVisitor)
    }
}

struct BytesVisitor;

impl<'de> Visitor<'de> for BytesVisitor {
    type Value = Bytes<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string or null")
    }

    fn visit_borrowed_bytes<E>(self, bytes: &'de [u8]) -> Result<Self::Value, E> {
        Ok(Bytes(Cow::Borrowed(bytes)))
    }

    fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Self::Value, E> {
        Ok(Bytes(Cow::Owned(bytes.to_vec())))
    }
}

#[derive(Default)]
struct JsonHeaders<'a>(Vec<JsonHeader<'a>>);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct JsonHeader<'a> {
    #[serde(borrow)]
    key: Bytes<'a>,
    key_encoding: Option<Encoding>,
    #[serde(borrow, deserialize_with = "Option::deserialize")]
    value: Option<Bytes<'a>>,
    value_encoding: Option<Encoding>,
}

impl<'de: 'a, 'a> Deserialize<'de> for JsonHeaders<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_seq(HeadersVisitor)
    }
}

/// Accepts headers as `[{"key": "a", "value": "1"}]`, and as `["a", "1"]` like kcat prints them.
struct HeadersVisitor;

impl<'de> Visitor<'de> for HeadersVisitor {
    type Value = JsonHeaders<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of headers")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
        let mut headers = Vec::new();
        while let Some(element) = list.next_element()? {
            headers.push(match element {
                HeaderElement::Header(header) => header,
                HeaderElement::Key(key) => {
                    let value = list.next_element()?;
                    let value =
                        value.ok_or_else(|| A::Error::custom("a header's key without a value"))?;
                    JsonHeader { key, key_encoding: None, value, value_encoding: None }
                }
            });
        }
        Ok(JsonHeaders(headers))
    }
}

enum HeaderElement<'a> {
    Header(JsonHeader<'a>),
    /// The next element is its value.
    Key(Bytes<'a>),
}

impl<'de: 'a, 'a> Deserialize<'de> for HeaderElement<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(HeaderElementVisitor)
    }
}

struct HeaderElementVisitor;

impl<'de> Visitor<'de> for HeaderElementVisitor {
    type Value = HeaderElement<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a header")
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Self::Value, A::Error> {
        JsonHeader::deserialize(MapAccessDeserializer::new(map)).map(HeaderElement::Header)
    }

    fn visit_borrowed_str<E>(self, key: &'de str) -> Result<Self::Value, E> {
        Ok(HeaderElement::Key(Bytes(Cow::Borrowed(key.as_bytes()))))
    }

    fn visit_str<E>(self, key: &str) -> Result<Self::Value, E> {
        Ok(HeaderElement::Key(Bytes(Cow::Owned(key.as_bytes().to_vec()))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(line: &str) -> String {
        parse(line.as_bytes()).unwrap_err().to_string()
    }

    #[test]
    fn kcat_lines_are_read() {
        let line = b"{\"topic\":\"t\",\"partition\":2,\"offset\":7,\"tstype\":\"create\",\"ts\":5,\"broker\":1,\
                     \"headers\":[\"a\",\"1\",\"b\",null,\"a\",\"\xfe\"],\"key\":null,\"payload\":\"\xff\\n\"}";
        let header = |key: &'static str, value: Option<&'static [u8]>| LineHeader {
            key: key.into(),
            value: value.map(Into::into),
        };
        let expected = LineRecord {
            key: None,
            value: Some(b"\xff\n"[..].into()),
            headers: vec![header("a", Some(b"1")), header("b", None), header("a", Some(b"\xfe"))],
            partition: Some(2),
            timestamp: Some(5),
        };
        assert_eq!(parse(line).unwrap(), expected);
    }

    #[test]
    fn timestamp_of_minus_one_is_ignored() {
        assert_eq!(parse(br#"{"ts":-1,"payload":""}"#).unwrap().timestamp, None);
    }

    #[test]
    fn invalid_records_are_rejected_with_a_reason() {
        for (line, reason) in [
            (r#"{"key":"a"}"#, "missing field `payload`"),
            (r#"{"payload":"a","mag":5}"#, "unknown field `mag`"),
            (r#"{"payload":{"mag":5}}"#, "expected a string or null"),
            (r#"{"payload":"a","payload":"b"}"#, "duplicate field `payload`"),
            (r#"{"payload":"?","payload_encoding":"base64"}"#, "payload is not valid base64"),
            (r#"{"payload":"?","payload_encoding":"hex"}"#, "unknown variant `hex`"),
            (r#"{"payload":"a","headers":["a"]}"#, "a header's key without a value"),
            (r#"{"payload":"a","headers":[{"key":"a"}]}"#, "missing field `value`"),
            (
                r#"{"payload":"a","headers":[{"key":"/w==","key_encoding":"base64","value":null}]}"#,
                "UTF-8",
            ),
            ("", "EOF"),
            ("a", "expected value at column 1"),
        ] {
            assert!(error(line).contains(reason), "{line}: {}", error(line));
        }
    }
}
