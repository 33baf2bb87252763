//! Protobuf for prost's messages.

use std::collections::HashSet;

use milena::BoxError;
use milena::producer::{Serialized, Serializer};
use milena::record::Part;
use prost::Message;
use prost_reflect::{Kind, MessageDescriptor};

use super::readers::{ReadState, Readers, deserializer_methods};
use super::writers::{WriteState, Writers};
use crate::error::{Error, ErrorKind, Result};
use crate::parsed::ParsedSchema;
use crate::registry::SchemaRegistry;
use crate::schema::{Format, Schema};
use crate::wire::Framed;

struct ProtobufWriter;

impl WriteState for ProtobufWriter {
    const FORMAT: Format = Format::Protobuf;

    /// Checks that the fields have the same types in both schemas. prost does not look at the
    /// schema, so with use.latest.version readers would otherwise misread a field.
    fn prepare(
        own: &ParsedSchema,
        used: &ParsedSchema,
        message: Option<&str>,
        _: &SchemaRegistry,
    ) -> Result<Self> {
        let find = |schema: &ParsedSchema| {
            let path = schema.codec().find_message(message)?;
            schema
                .protobuf()
                .ok_or_else(|| Error::config("the schema is not PROTOBUF"))?
                .message(&path)
        };

        let mut open = vec![(find(own)?, find(used)?)];
        let mut seen = HashSet::new();
        while let Some((own, used)) = open.pop() {
            if seen.insert([&own, &used].map(|message| message.full_name().to_owned())) {
                compare_fields(&own, &used, &mut open)?;
            }
        }
        Ok(Self)
    }
}

/// Adds the types of the fields that are messages to `open`.
fn compare_fields(
    own: &MessageDescriptor,
    used: &MessageDescriptor,
    open: &mut Vec<(MessageDescriptor, MessageDescriptor)>,
) -> Result<()> {
    let encoding = |kind| match kind {
        Kind::Int32 | Kind::Int64 | Kind::Uint32 | Kind::Uint64 | Kind::Bool | Kind::Enum(_) => {
            Kind::Int64
        }
        Kind::Sint32 => Kind::Sint64,
        Kind::String => Kind::Bytes,
        Kind::Sfixed32 => Kind::Fixed32,
        Kind::Sfixed64 => Kind::Fixed64,
        other => other,
    };

    for field in own.fields() {
        let Some(other) = used.get_field(field.number()) else { continue };
        match (encoding(field.kind()), encoding(other.kind())) {
            (Kind::Message(own), Kind::Message(used)) if field.is_list() == other.is_list() => {
                open.push((own, used));
            }
            (own, used) if own == used && field.is_list() == other.is_list() => {}
            _ => {
                return Err(Error::new(
                    ErrorKind::Incompatible,
                    "it has another type in the latest version",
                )
                .in_field(field.full_name()));
            }
        }
    }
    Ok(())
}

/// Writes prost's messages with the id of their schema. Cheap to clone.
#[derive(Clone, Debug)]
pub struct ProtobufSerializer(Writers<ProtobufWriter>);

impl ProtobufSerializer {
    /// Creates a serializer for one message of a `.proto` file, such as `shop.Order`. Pass only
    /// values of the type that prost has made for it. The first record for each topic registers the
    /// schema, or looks it up.
    ///
    /// For a file with imports, get the schema from [`SchemaRegistry::register_imports`].
    ///
    /// # Errors
    /// The schema is invalid, is not Protobuf, or has no such message.
    pub fn new(registry: &SchemaRegistry, schema: Schema, message: &str) -> Result<Self> {
        Writers::new(registry, schema, Some(message)).map(Self)
    }
}

impl<T: Message> Serializer<T> for ProtobufSerializer {
    #[inline]
    fn serialize(
        &self,
        topic: &str,
        part: Part,
        value: &T,
        out: &mut Serialized,
    ) -> impl Future<Output = Result<(), BoxError>> + Send {
        self.0.serialize(topic, part, out, move |_, out| {
            value.encode(out).map_err(Error::invalid_record)
        })
    }
}

struct ProtobufReader {
    writer: ParsedSchema,
    /// The path of the expected message in the writer's file.
    path: Vec<i32>,
}

impl ReadState for ProtobufReader {
    const FORMAT: Format = Format::Protobuf;
    type Target = String;

    fn prepare(writer: &ParsedSchema, message: &Self::Target) -> Result<Self> {
        let path = writer
            .codec()
            .find_message(Some(message))
            .map_err(|error| error.with_kind(ErrorKind::InvalidRecord))?;
        Ok(Self { writer: writer.clone(), path })
    }
}

/// Reads prost's messages. Cheap to clone.
///
/// Protobuf would read many other messages without an error. So it refuses a record whose message
/// has another name.
#[derive(Clone, Debug)]
pub struct ProtobufDeserializer {
    readers: Readers<ProtobufReader>,
}

impl ProtobufDeserializer {
    /// Creates a deserializer for the message with this name, such as `shop.Order`.
    pub fn new(registry: &SchemaRegistry, message: &str) -> Self {
        Self { readers: Readers::new(registry, message.to_owned()) }
    }

    deserializer_methods!(Message + Default);

    #[inline]
    fn decode<T: Message + Default>(reader: &ProtobufReader, framed: &Framed<'_>) -> Result<T> {
        framed.with_message(|path, payload| {
            if path.iter().ne(&reader.path) {
                let name = |path| {
                    reader.writer.codec().record_name(path).unwrap_or_else(|| format!("{path:?}"))
                };
                return Err(Error::invalid_record(format_args!(
                    "it is the message `{}`, not `{}`",
                    name(path),
                    name(&reader.path)
                )));
            }

            T::decode(payload).map_err(Error::invalid_record)
        })
    }
}
