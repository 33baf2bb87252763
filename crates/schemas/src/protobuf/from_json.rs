//! Writes JSON as Protobuf. It accepts Protobuf's JSON form, and all that `to_json` prints.

use std::collections::BTreeMap;

use base64::alphabet::{STANDARD, URL_SAFE};
use base64::engine::{DecodePaddingMode, Engine, GeneralPurpose, GeneralPurposeConfig};
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint, key_len};
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor};
use serde_json::{Map, Value};

use super::fields::{FieldInfo, WireMessage};
use super::json::{JsonForm, NULL_VALUE, UNKNOWN_KEY, message_of_url};
use crate::codec::{TYPE_KEY, escaped_bytes, mismatch, narrow_float, not_json, unescape_key};
use crate::error::{Error, Result};

/// From 2^53 on, the JSON parser may have rounded a number that it returns as a double.
const EXACT_INTEGERS_END: f64 = 9_007_199_254_740_992.0;

/// The recursion is bounded, because the JSON parser refuses more than 128 levels.
pub(super) fn encode(descriptor: &MessageDescriptor, json: &[u8], out: &mut Vec<u8>) -> Result<()> {
    match serde_json::from_slice(json).map_err(not_json)? {
        Value::Object(members) => write_members(descriptor, without_type(&members), out),
        other => Err(mismatch("an object", &other)),
    }
}

fn without_type(members: &Map<String, Value>) -> impl Iterator<Item = (&String, &Value)> {
    members.iter().filter(|(name, _)| *name != TYPE_KEY)
}

fn write_message(descriptor: &MessageDescriptor, json: &Value, out: &mut Vec<u8>) -> Result<()> {
    // The number of the field that holds the JSON. `google.protobuf.Value` has one for each JSON
    // type.
    let number = match (JsonForm::of(descriptor), json) {
        (JsonForm::Text, Value::String(_)) => {
            let message = DynamicMessage::deserialize(descriptor.clone(), json)
                .map_err(Error::invalid_record)?;
            return message.encode(out).map_err(Error::invalid_record);
        }
        (JsonForm::Any, Value::Object(members)) if members.contains_key(TYPE_KEY) => {
            return write_any(descriptor, members, out);
        }
        (JsonForm::OnlyField, _) | (JsonForm::Value, Value::Null) => 1,
        (JsonForm::Value, Value::Number(_)) => 2,
        (JsonForm::Value, Value::String(_)) => 3,
        (JsonForm::Value, Value::Bool(_)) => 4,
        (JsonForm::Value, Value::Object(_)) => 5,
        (JsonForm::Value, Value::Array(_)) => 6,
        (_, Value::Object(members)) => return write_members(descriptor, members.iter(), out),
        _ => return Err(mismatch(descriptor.full_name(), json)),
    };

    if let Some(bytes) = escaped_bytes(json) {
        return WireMessage::of_bytes(descriptor, &bytes).map(|_| out.extend(&bytes));
    }
    write_field(&FieldInfo::by_number(descriptor, number).ok_or_else(no_such_field)?, json, out)
}

fn write_any(
    any: &MessageDescriptor,
    members: &Map<String, Value>,
    out: &mut Vec<u8>,
) -> Result<()> {
    let url = members[TYPE_KEY].as_str().unwrap_or_default();
    let descriptor = message_of_url(any, url)?;
    prost::encoding::string::encode(1, &url.to_owned(), out);

    let start = out.len();
    write_delimited(2, out, |out| match (JsonForm::of(&descriptor), members.get("value")) {
        (JsonForm::Object, _) => write_members(&descriptor, without_type(members), out),
        (_, Some(value)) if members.len() == 2 => write_message(&descriptor, value, out),
        _ => Err(Error::invalid_record("expected only `@type` and `value`")),
    })?;
    remove_default(2, start, out);
    Ok(())
}

fn no_such_field() -> Error {
    Error::invalid_record("the schema has no such field")
}

fn write_members<'a>(
    descriptor: &MessageDescriptor,
    members: impl Iterator<Item = (&'a String, &'a Value)>,
    out: &mut Vec<u8>,
) -> Result<()> {
    let mut fields = BTreeMap::new();
    let mut unknown = Vec::new();
    for (name, json) in members {
        if name == UNKNOWN_KEY {
            unknown = decode_base64(json).ok_or_else(|| mismatch("base64", json).in_field(name))?;
            continue;
        }

        let field =
            FieldInfo::by_name(descriptor, name).ok_or_else(|| no_such_field().in_field(name))?;
        let is_given = !json.is_null() || has_null_value(&field);
        if is_given && fields.insert(field.number(), (field, json)).is_some() {
            return Err(Error::invalid_record("it is given under two names").in_field(name));
        }
    }

    let is_set = |field: &FieldDescriptor| fields.contains_key(&field.number());
    if let Some(missing) = descriptor.fields().find(|field| field.is_required() && !is_set(field)) {
        return Err(Error::invalid_record("it is required, but missing").in_field(missing.name()));
    }
    if let Some(second) = descriptor.oneofs().find_map(|oneof| oneof.fields().filter(is_set).nth(1))
    {
        return Err(
            Error::invalid_record("another field of its oneof is set too").in_field(second.name())
        );
    }
    let is_all_unknown =
        WireMessage::of_bytes(descriptor, &unknown).is_ok_and(|message| message.values.is_empty());
    if !is_all_unknown {
        return Err(Error::invalid_record("it must contain only fields that the schema lacks")
            .in_field(UNKNOWN_KEY));
    }

    for (field, json) in fields.values() {
        write_field(field, json, out).map_err(|error| error.in_field(field.name()))?;
    }
    out.extend(unknown);
    Ok(())
}

/// Whether JSON's null is a value of this field. For all other fields, null means that the field is
/// not set.
fn has_null_value(field: &FieldInfo) -> bool {
    match field.kind() {
        _ if field.is_list() => false,
        Kind::Message(message) => JsonForm::of(&message) == JsonForm::Value,
        Kind::Enum(values) => values.full_name() == NULL_VALUE,
        _ => false,
    }
}

fn write_field(field: &FieldInfo, json: &Value, out: &mut Vec<u8>) -> Result<()> {
    let kind = field.kind();
    if let Some(entry) = kind.as_message()
        && field.is_map()
    {
        return write_map(field.number(), entry, json, out);
    }
    if field.is_list() {
        return write_list(field, &kind, json, out);
    }

    let start = out.len();
    write_value(field, json, out)?;
    if !field.has_presence() {
        remove_default(field.number(), start, out);
    }
    Ok(())
}

/// Writes a map, which Protobuf encodes as a list of `entry` messages with a key and a value.
fn write_map(
    number: u32,
    entry: &MessageDescriptor,
    json: &Value,
    out: &mut Vec<u8>,
) -> Result<()> {
    let key_field = FieldInfo::Declared(entry.map_entry_key_field());
    let value_field = FieldInfo::Declared(entry.map_entry_value_field());
    let members = json.as_object().ok_or_else(|| mismatch("an object", json))?;

    for (name, value) in members {
        let write_entry = |out: &mut _| {
            match (key_field.kind(), name.parse()) {
                (Kind::String, _) => {
                    prost::encoding::bytes::encode(1, &unescape_key(name).into_owned(), out);
                }
                (Kind::Bool, Ok(key)) => write_value(&key_field, &Value::Bool(key), out)?,
                _ => write_value(&key_field, &name.as_str().into(), out)?,
            }
            write_value(&value_field, value, out)
        };
        write_delimited(number, out, write_entry).map_err(|error| error.in_field(name))?;
    }
    Ok(())
}

fn write_list(field: &FieldInfo, kind: &Kind, json: &Value, out: &mut Vec<u8>) -> Result<()> {
    let items = json.as_array().ok_or_else(|| mismatch("an array", json))?;
    let start = out.len();

    for (index, item) in items.iter().enumerate() {
        let written = if field.is_packed() {
            write_number(kind, item, out)
        } else {
            write_value(field, item, out)
        };
        written.map_err(|error| error.in_item(index))?;
    }

    if field.is_packed() && out.len() > start {
        insert_header(field.number(), start, out);
    }
    Ok(())
}

/// Removes the field at `start` if all its bits are 0. That keeps `-0.0`, which compares equal to
/// the default.
fn remove_default(number: u32, start: usize, out: &mut Vec<u8>) {
    if out[start + key_len(number)..].iter().all(|byte| *byte == 0) {
        out.truncate(start);
    }
}

fn write_value(field: &FieldInfo, json: &Value, out: &mut Vec<u8>) -> Result<()> {
    let number = field.number();
    let start = out.len();
    if field.wire_type() != WireType::LengthDelimited {
        encode_key(number, field.wire_type(), out);
    }

    match (field.kind(), json) {
        (Kind::Message(message), _) => write_message(&message, json, out)?,
        (Kind::String, Value::String(text)) => out.extend(text.as_bytes()),
        (Kind::String, _) => {
            out.extend(escaped_bytes(json).ok_or_else(|| mismatch("a string", json))?);
        }
        (Kind::Bytes, _) => {
            out.extend(decode_base64(json).ok_or_else(|| mismatch("bytes in base64", json))?);
        }
        (kind, _) => write_number(&kind, json, out)?,
    }

    match field.wire_type() {
        WireType::LengthDelimited => insert_header(number, start, out),
        WireType::StartGroup => encode_key(number, WireType::EndGroup, out),
        _ => {}
    }
    Ok(())
}

fn write_delimited(
    number: u32,
    out: &mut Vec<u8>,
    write: impl FnOnce(&mut Vec<u8>) -> Result<()>,
) -> Result<()> {
    let start = out.len();
    write(out)?;
    insert_header(number, start, out);
    Ok(())
}

/// Puts the key and the length before the content that begins at `start`.
fn insert_header(number: u32, start: usize, out: &mut Vec<u8>) {
    let length = out.len() - start;
    encode_key(number, WireType::LengthDelimited, out);
    encode_varint(length as u64, out);
    out[start..].rotate_left(length);
}

fn write_number(kind: &Kind, json: &Value, out: &mut Vec<u8>) -> Result<()> {
    let bits = bits_of(kind, json).ok_or_else(|| mismatch(&format!("{kind:?}"), json))?;
    match kind.wire_type() {
        WireType::ThirtyTwoBit => out.extend((bits as u32).to_le_bytes()),
        WireType::SixtyFourBit => out.extend(bits.to_le_bytes()),
        _ => encode_varint(bits, out),
    }
    Ok(())
}

fn bits_of(kind: &Kind, json: &Value) -> Option<u64> {
    let zigzag = |number: i64| ((number << 1) ^ (number >> 63)).cast_unsigned();
    Some(match (kind, json) {
        (Kind::Bool, _) => json.as_bool()?.into(),
        (Kind::Double, _) => float_of(json)?.to_bits(),
        (Kind::Float, _) => narrow_float(float_of(json)?)?.to_bits().into(),
        (Kind::Enum(values), Value::Null) if values.full_name() == NULL_VALUE => 0,
        (Kind::Enum(values), Value::String(name)) => {
            i64::from(values.get_value_by_name(name)?.number()).cast_unsigned()
        }
        (Kind::Int32 | Kind::Sfixed32 | Kind::Enum(_), _) => {
            i64::from(integer_of::<i32>(json)?).cast_unsigned()
        }
        (Kind::Int64 | Kind::Sfixed64, _) => integer_of::<i64>(json)?.cast_unsigned(),
        (Kind::Sint32, _) => zigzag(integer_of::<i32>(json)?.into()),
        (Kind::Sint64, _) => zigzag(integer_of(json)?),
        (Kind::Uint32 | Kind::Fixed32, _) => integer_of::<u32>(json)?.into(),
        _ => integer_of(json)?,
    })
}

fn float_of(json: &Value) -> Option<f64> {
    match json.as_str() {
        Some(text @ ("NaN" | "Infinity" | "-Infinity")) => text.parse().ok(),
        Some(text) => serde_json::from_str(text).ok(),
        None => json.as_f64(),
    }
}

fn integer_of<T: TryFrom<i128>>(json: &Value) -> Option<T> {
    let digits = match json {
        Value::String(text) => text.parse().ok(),
        _ => json.as_number()?.as_i128(),
    };

    let is_exact = |number: &f64| number.fract() == 0.0 && number.abs() < EXACT_INTEGERS_END;
    let number = match digits {
        Some(number) => number,
        None => float_of(json).filter(is_exact)? as i128,
    };
    number.try_into().ok()
}

fn decode_base64(json: &Value) -> Option<Vec<u8>> {
    const CONFIG: GeneralPurposeConfig = GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true);
    static ENGINES: [GeneralPurpose; 2] =
        [GeneralPurpose::new(&STANDARD, CONFIG), GeneralPurpose::new(&URL_SAFE, CONFIG)];
    ENGINES.iter().find_map(|engine| engine.decode(json.as_str()?).ok())
}
