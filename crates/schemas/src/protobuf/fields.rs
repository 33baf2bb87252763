//! The fields of a message, as its schema describes them ([`FieldInfo`]) and as its bytes contain
//! them ([`WireValue`]).

use std::collections::BTreeMap;

use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, key_len, skip_field};
use prost_reflect::{ExtensionDescriptor, FieldDescriptor, Kind, MessageDescriptor};

use crate::error::{Error, Result};

/// A field or an extension. The library has no common type for them.
pub(super) enum FieldInfo {
    Declared(FieldDescriptor),
    Extension(ExtensionDescriptor),
}

macro_rules! delegate {
    ($($method:ident -> $result:ty),*) => {$(
        pub(super) fn $method(&self) -> $result {
            match self {
                Self::Declared(field) => field.$method(),
                Self::Extension(field) => field.$method(),
            }
        }
    )*};
}

impl FieldInfo {
    delegate!(number -> u32, kind -> Kind, is_list -> bool, is_map -> bool, is_group -> bool);

    pub(super) fn by_number(message: &MessageDescriptor, number: u32) -> Option<Self> {
        match message.get_field(number) {
            Some(field) => Some(Self::Declared(field)),
            None => message.get_extension(number).map(Self::Extension),
        }
    }

    /// Looks up a field by its declared name, and then by its `json_name`. If the two collide, the
    /// declared name wins, because that is the name that we print.
    pub(super) fn by_name(message: &MessageDescriptor, name: &str) -> Option<Self> {
        let field =
            message.get_field_by_name(name).or_else(|| message.get_field_by_json_name(name));
        field
            .map(Self::Declared)
            .or_else(|| message.get_extension_by_json_name(name).map(Self::Extension))
    }

    pub(super) fn name(&self) -> &str {
        match self {
            Self::Declared(field) => field.name(),
            Self::Extension(field) => field.json_name(),
        }
    }

    /// Whether a field that is not set differs from one with the default value.
    pub(super) fn has_presence(&self) -> bool {
        !matches!(self, Self::Declared(field) if !field.supports_presence())
    }

    /// The library's `is_packed` overlooks the option `packed` in a schema that was compiled from
    /// text.
    pub(super) fn is_packed(&self) -> bool {
        let (field, default) = match self {
            Self::Declared(field) => (field.field_descriptor_proto(), field.is_packed()),
            Self::Extension(field) => (field.field_descriptor_proto(), field.is_packed()),
        };
        let option = field.options.as_ref().and_then(|options| options.packed);
        self.kind().wire_type() != WireType::LengthDelimited && option.unwrap_or(default)
    }

    pub(super) fn wire_type(&self) -> WireType {
        if self.is_group() { WireType::StartGroup } else { self.kind().wire_type() }
    }
}

/// One occurrence of a field. `WireValue::default()` stands for the default value of any Protobuf
/// type.
#[derive(Clone, Copy, Default)]
pub(super) struct WireValue<'a> {
    pub(super) number: u32,
    /// The value of a numeric field.
    pub(super) bits: u64,
    /// The content of a string, a message or a group.
    pub(super) bytes: &'a [u8],
}

impl<'a> WireValue<'a> {
    fn read(number: u32, wire_type: WireType, rest: &mut &'a [u8]) -> Result<Self> {
        let start = *rest;
        skip_field(wire_type, number, rest, DecodeContext::default())
            .map_err(Error::invalid_record)?;

        let mut bytes = &start[..start.len() - rest.len()];
        let bits = match wire_type {
            WireType::Varint | WireType::LengthDelimited => {
                decode_varint(&mut bytes).map_err(Error::invalid_record)?
            }
            WireType::ThirtyTwoBit | WireType::SixtyFourBit => {
                bytes.iter().rfold(0, |bits, byte| bits << 8 | u64::from(*byte))
            }
            WireType::StartGroup | WireType::EndGroup => {
                bytes = &bytes[..bytes.len().saturating_sub(key_len(number))];
                0
            }
        };
        Ok(Self { number, bits, bytes })
    }
}

/// One level of a message, split into its fields.
#[derive(Default)]
pub(super) struct WireMessage<'a> {
    /// Sorted by the field's number, and then in the order of the data.
    pub(super) values: Vec<WireValue<'a>>,
    /// The encoded fields, including their keys, that are unknown to the schema or have an
    /// unexpected wire type.
    pub(super) unknown: Vec<u8>,
}

impl<'a> WireMessage<'a> {
    pub(super) fn of_bytes(descriptor: &MessageDescriptor, bytes: &'a [u8]) -> Result<Self> {
        Self::merge(descriptor, &[WireValue { bytes, ..WireValue::default() }])
    }

    /// Parses a message. If a singular field occurs several times, Protobuf merges the fields of
    /// all occurrences.
    pub(super) fn merge(descriptor: &MessageDescriptor, parts: &[WireValue<'a>]) -> Result<Self> {
        let mut message = Self::default();
        for mut rest in parts.iter().map(|part| part.bytes) {
            while !rest.is_empty() {
                message.read_field(descriptor, &mut rest)?;
            }
        }

        message.remove_replaced_members(descriptor);
        message.values.sort_by_key(|value| value.number);
        Ok(message)
    }

    fn read_field(&mut self, descriptor: &MessageDescriptor, rest: &mut &'a [u8]) -> Result<()> {
        let start = *rest;
        let (number, wire_type) = decode_key(rest).map_err(Error::invalid_record)?;
        let field = FieldInfo::by_number(descriptor, number);
        let in_field = |error: Error| {
            error.in_field(field.as_ref().map_or(&number.to_string(), FieldInfo::name))
        };
        let mut value = WireValue::read(number, wire_type, rest).map_err(in_field)?;

        match &field {
            Some(field) if field.wire_type() == wire_type => self.values.push(value),
            // A packed list: the items follow each other without keys.
            Some(field)
                if field.is_list()
                    && !field.is_group()
                    && wire_type == WireType::LengthDelimited =>
            {
                while !value.bytes.is_empty() {
                    let item = WireValue::read(number, field.wire_type(), &mut value.bytes);
                    self.values.push(item.map_err(in_field)?);
                }
            }
            _ => self.unknown.extend(&start[..start.len() - rest.len()]),
        }
        Ok(())
    }

    /// Keeps only the last member of each oneof, because setting one member clears the others.
    /// Consecutive occurrences of that member all stay.
    fn remove_replaced_members(&mut self, descriptor: &MessageDescriptor) {
        // Going backward, this holds the number of each oneof's last member, and `None` as soon as
        // another member has appeared.
        let mut last_members = BTreeMap::new();
        self.values.reverse();
        self.values.retain(|value| {
            let Some(oneof) =
                descriptor.get_field(value.number).and_then(|field| field.containing_oneof())
            else {
                return true;
            };

            let last =
                last_members.entry(oneof.path().last().copied()).or_insert(Some(value.number));
            last.take_if(|number| *number != value.number);
            last.is_some()
        });
        self.values.reverse();
    }

    pub(super) fn all(&self, number: u32) -> &[WireValue<'a>] {
        let rest = &self.values[self.values.partition_point(|value| value.number < number)..];
        &rest[..rest.partition_point(|value| value.number == number)]
    }

    pub(super) fn last(&self, number: u32) -> WireValue<'a> {
        self.all(number).last().copied().unwrap_or_default()
    }
}
