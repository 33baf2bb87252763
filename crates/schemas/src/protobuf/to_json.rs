//! Prints Protobuf as JSON, with the field names of the schema.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine};
use prost::Message;
use prost_reflect::{DynamicMessage, Kind, MessageDescriptor};
use serde_json::Value;

use super::fields::{FieldInfo, WireMessage, WireValue};
use super::json::{JsonForm, NULL_VALUE, UNKNOWN_KEY, message_of_url};
use crate::codec::{BYTES_KEY, DEPTH_MAX, JsonOutput, TYPE_KEY, escape_key, too_deep};
use crate::error::{Error, Result};

/// Returns the number of unread bytes: all of them if the message knows none of the fields, and
/// else none.
pub(super) fn print(
    descriptor: &MessageDescriptor,
    payload: &[u8],
    out: &mut Vec<u8>,
) -> Result<usize> {
    let message = WireMessage::of_bytes(descriptor, payload)?;
    let mut printer = MessagePrinter { json: JsonOutput::new(out, payload.len()), depth: 1 };
    printer.object(|this| this.members(descriptor, &message))?;
    Ok(if message.values.is_empty() { message.unknown.len() } else { 0 })
}

struct MessagePrinter<'a> {
    json: JsonOutput<'a>,
    depth: usize,
}

impl MessagePrinter<'_> {
    fn object(&mut self, print: impl FnOnce(&mut Self) -> Result<()>) -> Result<()> {
        self.json.out.push(b'{');
        print(self)?;
        self.json.out.push(b'}');
        Ok(())
    }

    fn members(&mut self, descriptor: &MessageDescriptor, message: &WireMessage<'_>) -> Result<()> {
        let extensions = descriptor.extensions().map(FieldInfo::Extension);
        for field in descriptor.fields().map(FieldInfo::Declared).chain(extensions) {
            let values = message.all(field.number());
            if !values.is_empty() || !field.has_presence() {
                self.json.key(field.name())?;
                self.field(&field, values).map_err(|error| error.in_field(field.name()))?;
            }
        }

        if !message.unknown.is_empty() {
            self.json.key(UNKNOWN_KEY)?;
            self.json.value(BASE64_STANDARD.encode(&message.unknown))?;
        }
        Ok(())
    }

    fn field(&mut self, field: &FieldInfo, values: &[WireValue<'_>]) -> Result<()> {
        match field.kind() {
            Kind::Message(entry) if field.is_map() => {
                self.object(|this| this.entries(&entry, values))
            }
            kind if field.is_list() => {
                self.json.out.push(b'[');
                for (index, item) in values.iter().enumerate() {
                    if index > 0 {
                        self.json.out.push(b',');
                    }
                    self.value(&kind, &[*item]).map_err(|error| error.in_item(index))?;
                }
                self.json.out.push(b']');
                Ok(())
            }
            kind => self.value(&kind, values),
        }
    }

    /// Prints a map. If two entries have the same key, the last one wins.
    fn entries(&mut self, descriptor: &MessageDescriptor, entries: &[WireValue<'_>]) -> Result<()> {
        let mut by_key = BTreeMap::new();
        for entry in entries {
            let entry = WireMessage::of_bytes(descriptor, entry.bytes)?;
            let key = match descriptor.map_entry_key_field().kind() {
                Kind::String => escape_key(entry.last(1).bytes).into_owned(),
                kind => integer_json(&kind, entry.last(1).bits).to_string(),
            };
            by_key.insert(key, entry);
        }

        for (key, entry) in by_key {
            self.json.key(&key)?;
            self.value(&descriptor.map_entry_value_field().kind(), entry.all(2))
                .map_err(|error| error.in_field(&key))?;
        }
        Ok(())
    }

    /// Prints the one value that these occurrences of a field result in.
    fn value(&mut self, kind: &Kind, occurrences: &[WireValue<'_>]) -> Result<()> {
        let WireValue { bits, bytes, .. } = occurrences.last().copied().unwrap_or_default();
        match kind {
            Kind::Message(_) if self.depth >= DEPTH_MAX => Err(too_deep()),
            Kind::Message(descriptor) => {
                self.depth += 1;
                let result = self.message(descriptor, occurrences);
                self.depth -= 1;
                result
            }
            Kind::Float => self.json.float(f32::from_bits(bits as u32)),
            Kind::Double => self.json.float(f64::from_bits(bits)),
            Kind::Bytes => self.json.value(BASE64_STANDARD.encode(bytes)),
            Kind::String => self.json.text(bytes),
            Kind::Enum(values) => match values.get_value(bits as i32) {
                Some(_) if values.full_name() == NULL_VALUE => self.json.value(()),
                Some(value) => self.json.value(value.name()),
                None => self.json.value(bits as i32),
            },
            _ => self.json.value(integer_json(kind, bits)),
        }
    }

    /// A well-known type gets its special form only if that form keeps its value.
    fn message(&mut self, descriptor: &MessageDescriptor, parts: &[WireValue<'_>]) -> Result<()> {
        let message = WireMessage::merge(descriptor, parts)?;
        let start = self.json.out.len();
        let bytes = || Vec::from_iter(parts.iter().flat_map(|part| part.bytes).copied());

        match JsonForm::of(descriptor) {
            form @ (JsonForm::OnlyField | JsonForm::Value) => {
                if let Some(field) = representing_field(form, descriptor, &message) {
                    self.field(&field, message.all(field.number()))?;
                    let first_key = self.json.out[start..].strip_prefix(b"{\"").unwrap_or_default();
                    if !first_key.starts_with(BYTES_KEY.as_bytes()) {
                        return Ok(());
                    }
                }

                self.json.discard_from(start);
                return self.json.escape(&bytes());
            }
            JsonForm::Text => {
                if let Some(text) = exact_text(descriptor, &bytes()) {
                    return self.json.value(text);
                }
            }
            JsonForm::Any if message.unknown.is_empty() => {
                match self.object(|this| this.any(descriptor, &message)) {
                    Ok(()) => return Ok(()),
                    Err(_) => self.json.discard_from(start),
                }
            }
            JsonForm::Any | JsonForm::Object => {}
        }

        self.object(|this| this.members(descriptor, &message))
    }

    fn any(&mut self, any: &MessageDescriptor, message: &WireMessage<'_>) -> Result<()> {
        if message.values.is_empty() {
            return Ok(());
        }

        let url = str::from_utf8(message.last(1).bytes).map_err(Error::invalid_record)?;
        let descriptor = message_of_url(any, url)?;
        let content = message.last(2);

        self.json.key(TYPE_KEY)?;
        self.json.value(url)?;
        if JsonForm::of(&descriptor) == JsonForm::Object {
            return self.members(&descriptor, &WireMessage::of_bytes(&descriptor, content.bytes)?);
        }
        self.json.key("value")?;
        self.value(&Kind::Message(descriptor), &[content])
    }
}

/// Returns the field whose JSON stands for the whole message. A `Value` that is NaN has none,
/// because it would come back as a string.
fn representing_field(
    form: JsonForm,
    descriptor: &MessageDescriptor,
    message: &WireMessage<'_>,
) -> Option<FieldInfo> {
    // In a `Value`, field 1 is `null_value` and field 2 is `number_value`.
    let number = match message.values.last() {
        _ if !message.unknown.is_empty() => return None,
        _ if form == JsonForm::OnlyField => 1,
        None | Some(WireValue { number: 1, bits: 1.., .. }) => return None,
        Some(WireValue { number: 2, bits, .. }) if !f64::from_bits(*bits).is_finite() => {
            return None;
        }
        Some(value) => value.number,
    };
    FieldInfo::by_number(descriptor, number)
}

fn exact_text(descriptor: &MessageDescriptor, bytes: &[u8]) -> Option<Value> {
    let message = DynamicMessage::decode(descriptor.clone(), bytes).ok()?;
    let text = serde_json::to_value(&message).ok()?;
    let parsed = DynamicMessage::deserialize(descriptor.clone(), &text).ok()?;
    (parsed.encode_to_vec() == message.encode_to_vec()).then_some(text)
}

fn integer_json(kind: &Kind, bits: u64) -> Value {
    let unzigzag = |bits: u64| (bits >> 1).cast_signed() ^ -(bits & 1).cast_signed();
    match kind {
        Kind::Bool => (bits != 0).into(),
        Kind::Int32 | Kind::Sfixed32 => (bits as i32).into(),
        Kind::Int64 | Kind::Sfixed64 => bits.cast_signed().into(),
        Kind::Sint32 => unzigzag((bits as u32).into()).into(),
        Kind::Sint64 => unzigzag(bits).into(),
        Kind::Uint32 | Kind::Fixed32 => (bits as u32).into(),
        _ => bits.into(),
    }
}
