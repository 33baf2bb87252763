//! [`Codec`]: what the three formats have in common, and their limits.

use std::any::Any;
use std::borrow::Cow;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::Serialize;
use serde_json::{Value, json};

use crate::error::{Error, Result};

/// The maximum size of a schema with all its references.
pub(crate) const SCHEMA_BYTES_MAX: usize = 1 << 20;
/// The maximum number of direct and indirect references of a schema.
pub(crate) const REFERENCES_MAX: usize = 200;
/// The maximum nesting of data. Each level uses the caller's stack.
pub(crate) const DEPTH_MAX: usize = 100;
/// The maximum length of a name in a schema. Parsers copy a namespace for each name in it.
pub(crate) const NAME_BYTES_MAX: usize = 500;
/// The member of a JSON object that names its Protobuf message.
pub(crate) const TYPE_KEY: &str = "@type";
/// `{"@bytes": BASE64}` stands for a value without a JSON form, such as a string that is not UTF-8.
pub(crate) const BYTES_KEY: &str = "@bytes";
/// Marks a map key that is base64. A key must stay a string, so it cannot use the form
/// `{"@bytes": BASE64}`.
const BYTES_PREFIX: &str = "@bytes:";

/// A parsed schema of one format. `message` is the path of a Protobuf message in its file; the
/// other formats ignore it.
pub(crate) trait Codec: Any + Send + Sync {
    /// Finds errors in the schema that do not prevent reading, such as a wrong default. Registries
    /// contain such schemas, so only new ones are checked.
    fn check(&self) -> Result<()> {
        Ok(())
    }

    /// Finds the names that readers accept, but that must not be registered.
    fn check_names(&self) -> Result<()> {
        Ok(())
    }

    /// Returns the name for the subject strategies that use one.
    fn record_name(&self, message: &[i32]) -> Option<String>;

    /// Returns the path of the message with this name, or of the first one.
    fn find_message(&self, name: Option<&str>) -> Result<Vec<i32>> {
        match name {
            None => Ok(Vec::new()),
            Some(name) => {
                Err(Error::config(format_args!("no message `{name}`: the schema is not Protobuf")))
            }
        }
    }

    /// Returns a message besides the first one of the file that has all members of this JSON
    /// object.
    fn rival_message(&self, _json: &[u8]) -> Option<String> {
        None
    }

    /// Appends one line of JSON. Returns the number of bytes after the end of the data.
    fn decode_json(&self, message: &[i32], payload: &[u8], out: &mut Vec<u8>) -> Result<usize>;

    /// Appends the payload for a JSON text.
    fn encode_json(&self, message: &[i32], json: &[u8], out: &mut Vec<u8>) -> Result<()>;

    /// Returns JSON that `encode_json` accepts.
    fn example(&self, message: &[i32]) -> String;
}

/// Returns how many bytes a conversion of this input may make. Names and defaults from the schema
/// repeat for each item of an array.
pub(crate) fn output_limit(input_bytes: usize) -> usize {
    input_bytes.saturating_mul(32).saturating_add(8 << 20)
}

pub(crate) fn too_large() -> Error {
    Error::invalid_record("the data grows too much when it is converted")
}

pub(crate) fn too_deep() -> Error {
    Error::invalid_record(format_args!("the data is nested more than {DEPTH_MAX} levels deep"))
}

pub(crate) fn check_name(name: &str) -> Result<()> {
    if name.len() > NAME_BYTES_MAX {
        return Err(Error::invalid_schema(format_args!(
            "the name `{name:.40}...` has more than {NAME_BYTES_MAX} bytes"
        )));
    }
    Ok(())
}

/// The parser refuses more than 128 levels.
pub(crate) fn parse_schema_json(text: &str) -> Result<Value> {
    serde_json::from_str(text).map_err(Error::invalid_schema)
}

pub(crate) fn not_json(error: impl std::fmt::Display) -> Error {
    Error::invalid_record(format_args!("invalid JSON: {error}"))
}

/// Joins names and JSON texts to an object. `serde_json` would sort the names.
pub(crate) fn json_object<'a>(members: impl IntoIterator<Item = (&'a str, String)>) -> String {
    let members: Vec<_> =
        members.into_iter().map(|(name, json)| format!("{}:{json}", Value::from(name))).collect();
    format!("{{{}}}", members.join(","))
}

pub(crate) fn mismatch(expected: &str, value: &Value) -> Error {
    let found = match value {
        Value::Array(_) => "an array".to_owned(),
        Value::Object(_) => "an object".to_owned(),
        Value::String(text) => format!("\"{text:.60}\""),
        other => other.to_string(),
    };
    Error::invalid_record(format_args!("expected {expected}, found {found}"))
}

pub(crate) fn escaped_bytes(json: &Value) -> Option<Vec<u8>> {
    let members = json.as_object().filter(|members| members.len() == 1)?;
    BASE64_STANDARD.decode(members.get(BYTES_KEY)?.as_str()?).ok()
}

/// Returns the key of a map for JSON. `serde_json` reserves some keys: it would replace their
/// object with its content.
pub(crate) fn escape_key(key: &[u8]) -> Cow<'_, str> {
    match str::from_utf8(key) {
        Ok(text) if !text.starts_with(BYTES_PREFIX) && !text.starts_with("$serde_json::") => {
            text.into()
        }
        _ => format!("{BYTES_PREFIX}{}", BASE64_STANDARD.encode(key)).into(),
    }
}

pub(crate) fn unescape_key(key: &str) -> Cow<'_, [u8]> {
    let escaped = key.strip_prefix(BYTES_PREFIX).and_then(|rest| BASE64_STANDARD.decode(rest).ok());
    escaped.map_or(key.as_bytes().into(), Cow::Owned)
}

/// Returns the float that is nearest to a JSON number, or `None` if the number is out of range.
pub(crate) fn narrow_float(wide: f64) -> Option<f32> {
    // Rounding twice goes wrong if the double lies exactly between two floats, as that of
    // 7.038531e-26 does. In that case the float is parsed from the decimal digits.
    let is_halfway =
        wide.to_bits().trailing_zeros() == f64::MANTISSA_DIGITS - f32::MANTISSA_DIGITS - 1;
    let narrow = if is_halfway { wide.to_string().parse().ok()? } else { wide as f32 };
    (narrow.is_finite() == wide.is_finite()).then_some(narrow)
}

/// Appends compact JSON, up to the [`output_limit`] of its input.
pub(crate) struct JsonOutput<'a> {
    pub(crate) out: &'a mut Vec<u8>,
    limit: usize,
}

impl<'a> JsonOutput<'a> {
    pub(crate) fn new(out: &'a mut Vec<u8>, input_bytes: usize) -> Self {
        Self { limit: out.len() + output_limit(input_bytes), out }
    }

    pub(crate) fn value(&mut self, value: impl Serialize) -> Result<()> {
        if self.out.len() > self.limit {
            return Err(too_large());
        }
        serde_json::to_writer(&mut *self.out, &value).map_err(Error::invalid_record)
    }

    pub(crate) fn text(&mut self, bytes: &[u8]) -> Result<()> {
        match str::from_utf8(bytes) {
            Ok(text) => self.value(text),
            Err(_) => self.escape(bytes),
        }
    }

    pub(crate) fn escape(&mut self, bytes: &[u8]) -> Result<()> {
        self.value(json!({ BYTES_KEY: BASE64_STANDARD.encode(bytes) }))
    }

    pub(crate) fn float(&mut self, number: impl Into<f64> + Serialize + Copy) -> Result<()> {
        match number.into() {
            f64::INFINITY => self.value("Infinity"),
            f64::NEG_INFINITY => self.value("-Infinity"),
            wide if wide.is_nan() => self.value("NaN"),
            _ => self.value(number),
        }
    }

    /// Begins a member of the open object.
    pub(crate) fn key(&mut self, name: &str) -> Result<()> {
        if self.out.last() != Some(&b'{') {
            self.out.push(b',');
        }

        self.value(name)?;
        self.out.push(b':');
        Ok(())
    }

    /// The discarded bytes still count against the limit, so that it also bounds the time of
    /// repeated attempts.
    pub(crate) fn discard_from(&mut self, start: usize) {
        self.limit = self.limit.saturating_sub(self.out.len() - start);
        self.out.truncate(start);
    }
}
