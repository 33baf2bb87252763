//! Converts between JSON and the bytes of any message.
//!
//! The test changes and compares fields that it does not know by name, which the typed messages of
//! `milena-protocol` cannot offer. So `cargo xtask codegen` also writes their fields as a table,
//! `layouts.jsonl`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use milena_protocol::{ApiKey, Decoder, Encoder, ErrorCode, Uuid};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::batch;

/// The name of a field in the errors of encoder and decoder. The context of the error has the real
/// one.
const FIELD: &str = "field";

#[derive(Debug, Deserialize)]
pub(super) struct Field {
    pub(super) name: String,
    /// A type of Kafka's schemas, `error`, or the name of a struct.
    pub(super) kind: String,
    pub(super) is_array: bool,
    versions: (i16, i16),
    nullable_from: Option<i16>,
    tag: Option<u32>,
    pub(super) default: Value,
}

static STRUCTS: LazyLock<BTreeMap<String, Vec<Field>>> = LazyLock::new(|| {
    let lines = include_str!("../../conversations/layouts.jsonl").lines().chain([batch::LAYOUT]);
    lines.map(|line| serde_json::from_str(line).expect("a generated layout")).collect()
});

/// The layout of the messages of one API in one version.
#[derive(Debug, Clone, Copy)]
pub(super) struct Layout {
    version: i16,
    is_flexible: bool,
}

impl Layout {
    pub(super) fn new(api: ApiKey, version: i16) -> Self {
        Self { version, is_flexible: api.flexible_version().is_some_and(|first| version >= first) }
    }

    /// Returns the fields that a struct has in this version. Other kinds have none.
    pub(super) fn fields(self, kind: &str) -> impl Iterator<Item = &'static Field> + use<> {
        let fields = STRUCTS.get(kind).into_iter().flatten();
        fields.filter(move |field| (field.versions.0..=field.versions.1).contains(&self.version))
    }

    pub(super) fn is_nullable(self, field: &Field) -> bool {
        field.nullable_from.is_some_and(|first| self.version >= first)
    }

    /// Removes the fields that this version lacks.
    ///
    /// # Errors
    /// No version has one of the fields.
    pub(super) fn prune(self, kind: &str, value: &mut Value) -> Result<()> {
        match value {
            Value::Array(items) => items.iter_mut().try_for_each(|item| self.prune(kind, item))?,
            Value::Object(fields) => {
                for (name, mut value) in std::mem::take(fields) {
                    if let Some(field) = self.fields(kind).find(|field| field.name == name) {
                        self.prune(&field.kind, &mut value)?;
                        fields.insert(name, value);
                    } else if !STRUCTS
                        .get(kind)
                        .into_iter()
                        .flatten()
                        .any(|field| field.name == name)
                    {
                        bail!("{kind} has no field {name}");
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// The fields that a request can have. Only brokers send tagged ones.
    pub(super) fn plain_fields(self, kind: &str) -> impl Iterator<Item = &'static Field> + use<> {
        self.fields(kind).filter(|field| field.tag.is_none())
    }

    pub(super) fn encode(self, kind: &str, value: &Value, out: &mut Encoder) -> Result<()> {
        let number = || value.as_i64().with_context(|| format!("{value} is no number"));
        match kind {
            "bool" => out.bool(*value == true),
            "int8" => out.i8(number()? as i8),
            "int16" => out.i16(number()? as i16),
            "int32" => out.i32(number()? as i32),
            "int64" => out.i64(number()?),
            "float64" => out.f64(value.as_f64().context("no number")?),
            "uuid" if value == "" => out.uuid(Uuid::ZERO),
            "uuid" => out.uuid(value.as_str().context("no id")?.parse()?),
            "string" => out.nullable_string(value.as_str(), self.is_flexible, FIELD)?,
            "bytes" | "records" => {
                let bytes = match value {
                    Value::Null => None,
                    Value::String(text) => Some(Bytes::from(text.clone())),
                    description => Some(batch::build(description)?),
                };
                out.nullable_bytes(bytes.as_ref(), self.is_flexible, FIELD)?;
            }
            _ => {
                for field in self.plain_fields(kind) {
                    let value = value.get(&field.name).unwrap_or(&field.default);
                    self.encode_field(field, value, out)
                        .with_context(|| format!("{kind}.{}", field.name))?;
                }
                if self.is_flexible {
                    out.unsigned_varint(0);
                }
            }
        }
        Ok(())
    }

    fn encode_field(self, field: &Field, value: &Value, out: &mut Encoder) -> Result<()> {
        if field.is_array {
            let length = match value.as_array() {
                Some(items) => i32::try_from(items.len())?,
                None if self.is_nullable(field) => -1,
                None => 0,
            };
            if self.is_flexible {
                out.unsigned_varint((length + 1).try_into()?);
            } else {
                out.i32(length);
            }
            return value
                .as_array()
                .into_iter()
                .flatten()
                .try_for_each(|item| self.encode(&field.kind, item, out));
        }
        if self.is_nullable_struct(field) {
            out.i8(if value.is_null() { -1 } else { 1 });
            if value.is_null() {
                return Ok(());
            }
        }
        self.encode(&field.kind, value, out)
    }

    fn is_nullable_struct(self, field: &Field) -> bool {
        self.is_nullable(field) && field.kind.starts_with(char::is_uppercase)
    }

    pub(super) fn decode(self, kind: &str, input: &mut Decoder) -> Result<Value> {
        Ok(match kind {
            "bool" => json!(input.bool(FIELD)?),
            "int8" => json!(input.i8(FIELD)?),
            "int16" => json!(input.i16(FIELD)?),
            "int32" => json!(input.i32(FIELD)?),
            "int64" => json!(input.i64(FIELD)?),
            "float64" => json!(input.f64(FIELD)?),
            "error" => json!(ErrorCode(input.i16(FIELD)?).name()),
            "uuid" => match input.uuid(FIELD)? {
                Uuid::ZERO => json!(""),
                id => json!(id.to_string()),
            },
            "string" => json!(input.nullable_string(self.is_flexible, FIELD)?),
            "bytes" => {
                json!(
                    input
                        .nullable_bytes(self.is_flexible, FIELD)?
                        .as_deref()
                        .map(String::from_utf8_lossy)
                )
            }
            "records" => {
                json!(batch::describe(
                    input.nullable_bytes(self.is_flexible, FIELD)?.unwrap_or_default()
                )?)
            }
            _ => self.decode_struct(kind, input).with_context(|| kind.to_owned())?,
        })
    }

    fn decode_struct(self, kind: &str, input: &mut Decoder) -> Result<Value> {
        let mut fields = Map::new();
        for field in self.plain_fields(kind) {
            fields.insert(field.name.clone(), self.decode_field(field, input)?);
        }
        let tagged = if self.is_flexible { input.unsigned_varint(FIELD)? } else { 0 };
        for _ in 0..tagged {
            let tag = input.unsigned_varint(FIELD)?;
            let size = input.unsigned_varint(FIELD)?;
            let field =
                self.fields(kind).find(|field| field.tag == Some(tag)).context("unknown tag")?;
            let mut content = Decoder::new(input.raw(size as usize, FIELD)?);
            fields.insert(field.name.clone(), self.decode_field(field, &mut content)?);
        }
        Ok(fields.into())
    }

    fn decode_field(self, field: &Field, input: &mut Decoder) -> Result<Value> {
        if field.is_array {
            let length = if self.is_flexible {
                i32::try_from(input.unsigned_varint(FIELD)?)? - 1
            } else {
                input.i32(FIELD)?
            };
            return if length < 0 {
                Ok(Value::Null)
            } else {
                (0..length).map(|_| self.decode(&field.kind, input)).collect()
            };
        }
        if self.is_nullable_struct(field) && input.i8(FIELD)? < 0 {
            return Ok(Value::Null);
        }
        self.decode(&field.kind, input)
    }
}
