//! Reads and writes records of all formats as JSON, for tools that do not know the types.
//!
//! Avro's unions have a wrapper only if needed, its logical types are text, and bytes are base64.
//! Protobuf has its usual JSON form, but with the field names of the schema, with all fields that
//! have no presence, and with 64-bit integers as numbers. A message that is not the first of its
//! file, or whose JSON also fits another one, has its name in the member `@type`, so that it is
//! written as the same message again.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use milena::BoxError;
use milena::producer::{Serialized, Serializer};
pub use milena::record::Part;
use serde::Deserialize;

use crate::codec::{TYPE_KEY, not_json};
use crate::error::{Error, Result};
use crate::parsed::ParsedSchema;
use crate::registry::SchemaRegistry;
use crate::schema::{Format, Version};
use crate::typed::{ReadableRecord, wait_for_schema};
use crate::wire::{Framed, SchemaId, data_of, header_name, in_record};

/// The schema with which a key or a value was read. All fields are `None` for a null.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SchemaInfo {
    /// The id in the registry. `None` if the record has none, or only a GUID for which the registry
    /// has not sent one.
    pub id: Option<i32>,
    /// The format.
    pub format: Option<Format>,
    /// The full name of the Protobuf message.
    pub message: Option<String>,
    /// Whether the id is a guess: see [`JsonDecoder::local`].
    pub is_id_guessed: bool,
}

/// Prints keys and values as JSON. Cheap to clone.
#[derive(Clone, Debug)]
pub struct JsonDecoder(Source);

#[derive(Clone, Debug)]
enum Source {
    Registry(SchemaRegistry),
    Local { schema: ParsedSchema, message: Vec<i32>, is_message_named: bool, prefixes: Prefixes },
}

/// Whether the keys or the values of a topic begin with a schema id, according to the last Avro
/// record that had only one valid reading.
#[derive(Clone, Debug, Default)]
struct Prefixes(Arc<Mutex<HashMap<TopicPart, bool>>>);

type TopicPart = (Arc<str>, Part);

impl Prefixes {
    /// Prints Avro data that may begin with a schema id. `framed` is `None` if it cannot have one.
    ///
    /// A leading 0 usually marks an id, but Avro data can also begin with a 0. And the five bytes
    /// of an id can pass as the first fields of a record, if the lengths happen to add up.
    fn print(
        &self,
        schema: &ParsedSchema,
        topic_part: TopicPart,
        data: &[u8],
        framed: Option<&Framed<'_>>,
        out: &mut Vec<u8>,
    ) -> Result<SchemaInfo> {
        let start = out.len();
        let without_id = print(schema, &[], data, out).and_then(Printed::require_all_read);
        let middle = out.len();
        let with_id =
            framed.map(|framed| print_framed(schema, framed, None, out)?.require_all_read());

        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (info, has_id) = match (without_id, with_id) {
            (Ok(without_id), Some(Ok(with_id))) => match known.get(&topic_part) {
                Some(false) => (without_id, false),
                Some(true) => (with_id, true),
                None => (SchemaInfo { is_id_guessed: true, ..with_id }, true),
            },
            (Ok(info), _) => {
                known.insert(topic_part, false);
                (info, false)
            }
            (_, Some(Ok(info))) => {
                known.insert(topic_part, true);
                (info, true)
            }
            (_, Some(Err(error))) | (Err(error), None) => return Err(error),
        };

        // `out` has both readings now.
        out.drain(if has_id { start..middle } else { middle..out.len() });
        Ok(info)
    }
}

impl JsonDecoder {
    /// Creates a decoder that gets the schema of each record from the registry.
    pub fn new(registry: &SchemaRegistry) -> Self {
        Self(Source::Registry(registry.clone()))
    }

    /// Creates a decoder that reads all records with this schema, with or without a schema id. For
    /// Protobuf, `message` selects one. Without it, a record with an id names its message, and the
    /// others have the first one.
    ///
    /// An Avro record can fit the schema both with and without an id. It is then read like the last
    /// key or value of its topic that fitted in only one way. If this decoder and its clones have
    /// seen none, it is read with the id, and [`SchemaInfo::is_id_guessed`] is set.
    ///
    /// # Errors
    /// The schema has no such message.
    pub fn local(schema: ParsedSchema, message: Option<&str>) -> Result<Self> {
        let is_message_named = message.is_some();
        let message = schema.codec().find_message(message)?;
        Ok(Self(Source::Local { schema, message, is_message_named, prefixes: Prefixes::default() }))
    }

    /// Appends JSON without a line break to `out`, or nothing after an error. Kafka's null gives
    /// `null`.
    ///
    /// # Errors
    /// The record cannot be read. Unlike the typed deserializers, this does not wait for a registry
    /// that is down: if [`Error::is_unavailable`], do not skip the record.
    pub async fn decode(
        &self,
        record: &impl ReadableRecord,
        part: Part,
        out: &mut Vec<u8>,
    ) -> Result<SchemaInfo> {
        let original = record;
        let record = &*record.to_consumer_record();
        let Some(data) = data_of(record, part) else {
            out.extend(b"null");
            return Ok(SchemaInfo::default());
        };

        let framed = Framed::new(record, part, data);
        let start = out.len();
        let result = match (&self.0, framed) {
            (Source::Registry(registry), Ok(framed)) => {
                let known = wait_for_schema(original, registry.known_schema(framed.id)).await;
                let printed = known.and_then(|known| {
                    let schema = known.parsed.as_ref().map_err(Error::clone)?;
                    let printed = print_framed(schema, &framed, None, out)?;
                    schema.check_unread(printed.unread)?;

                    // A key that is a big-endian number can begin like the id of any schema, so
                    // require that the schema uses up all its bytes.
                    let info =
                        if part == Part::Key { printed.require_all_read()? } else { printed.info };
                    Ok(SchemaInfo { id: known.number, ..info })
                });
                printed.map_err(|error| error.context(format_args!("schema {}", framed.id)))
            }
            (Source::Registry(_), Err(error)) => Err(error),
            (Source::Local { schema, prefixes, .. }, framed)
                if schema.format() == Format::Avro
                    && !framed.as_ref().is_ok_and(Framed::has_header) =>
            {
                let topic_part = (Arc::clone(&record.topic), part);
                prefixes.print(schema, topic_part, data, framed.as_ref().ok(), out)
            }
            (Source::Local { schema, message, .. }, Err(_)) => {
                print(schema, message, data, out).and_then(Printed::require_all_read)
            }
            (Source::Local { schema, message, is_message_named, .. }, Ok(framed)) => {
                print_framed(schema, &framed, is_message_named.then_some(message), out)
                    .and_then(Printed::require_all_read)
            }
        };

        result.map_err(|error| {
            out.truncate(start);
            original.note_unreadable();
            in_record(error, record, part)
        })
    }
}

/// The result of printing data as JSON.
struct Printed {
    info: SchemaInfo,
    /// The number of bytes after the end of the data.
    unread: usize,
}

impl Printed {
    /// Fails if bytes were left unread, which is a sign that the schema is the wrong one.
    fn require_all_read(self) -> Result<SchemaInfo> {
        let Self { info, unread } = self;
        if unread > 0 {
            return Err(Error::invalid_record(format_args!(
                "{unread} bytes are left after the data: it has another schema"
            )));
        }
        Ok(info)
    }
}

fn print(
    schema: &ParsedSchema,
    message: &[i32],
    payload: &[u8],
    out: &mut Vec<u8>,
) -> Result<Printed> {
    let format = schema.format();
    let unread = schema.codec().decode_json(message, payload, out)?;

    let message =
        if format == Format::Protobuf { schema.codec().record_name(message) } else { None };
    Ok(Printed {
        info: SchemaInfo { format: Some(format), message, ..SchemaInfo::default() },
        unread,
    })
}

fn print_framed(
    schema: &ParsedSchema,
    framed: &Framed<'_>,
    message: Option<&Vec<i32>>,
    out: &mut Vec<u8>,
) -> Result<Printed> {
    let mut printed = match schema.format() {
        Format::Protobuf => framed.with_message(|own, payload| {
            let start = out.len();
            let printed = print(schema, message.map_or(own, Vec::as_slice), payload, out)?;

            // Name the message if an encoder could otherwise take the JSON for another one.
            let is_first_message = matches!(own, [] | [0]);
            if let Some(name) = &printed.info.message
                && message.is_none()
                && (!is_first_message || schema.codec().rival_message(&out[start..]).is_some())
            {
                let opening = named_opening(name, &out[start..]);
                out.splice(start..=start, opening.into_bytes());
            }
            Ok(printed)
        }),
        _ => print(schema, &[], framed.payload, out),
    }?;

    printed.info.id = if let SchemaId::Number(id) = framed.id { Some(id) } else { None };
    Ok(printed)
}

/// Returns the text that replaces the opening brace of an object to name its message.
fn named_opening(name: &str, object: &[u8]) -> String {
    let comma = if object == b"{}" { "" } else { "," };
    format!("{{\"{TYPE_KEY}\":{}{comma}", serde_json::Value::from(name))
}

/// Writes JSON with a schema. It accepts what a [`JsonDecoder`] prints. Cheap to clone.
///
/// It is a [`Serializer`] for text and bytes, so use it with
/// [`Producer::typed`](milena::Producer::typed) or
/// [`serialize_record`](Serializer::serialize_record). Both remove the header with the schema id of
/// a forwarded record. The error for JSON that does not fit the schema names the field.
#[derive(Clone, Debug)]
pub struct JsonEncoder {
    schema: ParsedSchema,
    message: Vec<i32>,
    is_message_named: bool,
    id: Option<i32>,
    prefix: Vec<u8>,
}

impl JsonEncoder {
    /// Creates an encoder for a version of a subject. For Protobuf, `message` selects one; the
    /// default is the one that the JSON names in `@type`, or else the first, if no other one fits.
    ///
    /// # Errors
    /// The registry has no such version, the schema has no such message, or it has rules.
    pub async fn for_subject(
        registry: &SchemaRegistry,
        subject: &str,
        version: Version,
        message: Option<&str>,
    ) -> Result<Self> {
        let found = registry.version(subject, version).await?;
        let encoder = async {
            found.schema.refuse_rules()?;
            Self::new(registry.parse(&found.schema).await?, message, Some(found.id))
        };
        encoder.await.map_err(|error| error.context(format_args!("subject `{subject}`")))
    }

    /// Like [`for_subject`](Self::for_subject), for the schema with this id.
    ///
    /// # Errors
    /// The same as there.
    pub async fn for_id(registry: &SchemaRegistry, id: i32, message: Option<&str>) -> Result<Self> {
        let known = registry.known_schema(SchemaId::Number(id)).await;
        let encoder = known.and_then(|known| Self::new(known.parsed.clone()?, message, Some(id)));
        encoder.map_err(|error| error.context(format_args!("schema {id}")))
    }

    /// Creates an encoder that writes no schema id.
    ///
    /// # Errors
    /// The schema has no such message.
    pub fn local(schema: ParsedSchema, message: Option<&str>) -> Result<Self> {
        Self::new(schema, message, None)
    }

    fn new(schema: ParsedSchema, message: Option<&str>, id: Option<i32>) -> Result<Self> {
        schema.prepare_validation()?;
        let is_message_named = message.is_some();
        let message = schema.codec().find_message(message)?;
        let prefix = id.map(|id| SchemaId::Number(id).to_bytes(&message)).unwrap_or_default();
        Ok(Self { schema, message, is_message_named, id, prefix })
    }

    /// Returns the id that it writes.
    pub fn id(&self) -> Option<i32> {
        self.id
    }

    /// Returns its schema.
    pub fn schema(&self) -> &ParsedSchema {
        &self.schema
    }

    /// Appends the schema id and the data to `out`, or nothing after an error.
    ///
    /// Only Milena's own tools call this, because the caller must also remove an old schema id from
    /// the headers. Readers prefer such a header, so they would take the new id for data.
    ///
    /// # Errors
    /// The text is not JSON, or does not fit the schema. The error names the field.
    #[doc(hidden)]
    pub fn encode(&self, json: &[u8], out: &mut Vec<u8>) -> Result<()> {
        let other = self.other_message(json)?;
        let start = out.len();
        match (&other, self.id) {
            (Some(message), Some(id)) => out.extend(SchemaId::Number(id).to_bytes(message)),
            _ => out.extend(&self.prefix),
        }

        let message = other.as_ref().unwrap_or(&self.message);
        self.schema.codec().encode_json(message, json, out).inspect_err(|_| out.truncate(start))
    }

    /// Returns the Protobuf message that the JSON names, unless it is that of this encoder.
    fn other_message(&self, json: &[u8]) -> Result<Option<Vec<i32>>> {
        #[derive(Deserialize)]
        struct Named {
            #[serde(rename = "@type")]
            name: Option<String>,
        }

        if self.schema.format() != Format::Protobuf || !json.trim_ascii_start().starts_with(b"{") {
            return Ok(None);
        }

        let Named { name: Some(name) } = serde_json::from_slice(json).map_err(not_json)? else {
            let Some(rival) = self.rival_message(json) else { return Ok(None) };
            return Err(Error::invalid_record(format_args!(
                "it fits both `{}` and `{rival}`: select the message, or name it as in \
                 {{\"{TYPE_KEY}\": \"{rival}\", ...}}",
                self.message_name()
            )));
        };

        let message =
            self.schema.codec().find_message(Some(&name)).map_err(Error::invalid_record)?;
        if message == self.message {
            return Ok(None);
        }

        // Without a schema id, the bytes could not say which message they are.
        if self.is_message_named || self.id.is_none() {
            let own = self.message_name();
            return Err(Error::invalid_record(format_args!(
                "it is the message `{name}`, not `{own}`"
            )));
        }
        Ok(Some(message))
    }

    /// Returns another message that JSON without a name could mean. It may come from a version in
    /// which that one was the first.
    fn rival_message(&self, json: &[u8]) -> Option<String> {
        if self.is_message_named || self.id.is_none() {
            None
        } else {
            self.schema.codec().rival_message(json)
        }
    }

    fn message_name(&self) -> String {
        self.schema.codec().record_name(&self.message).unwrap_or_default()
    }

    /// Returns JSON with all fields, as a draft. It fits the schema, except for constraints of JSON
    /// Schema such as `pattern`.
    pub fn example(&self) -> String {
        let json = self.schema.codec().example(&self.message);
        match self.rival_message(json.as_bytes()) {
            Some(_) => json.replacen('{', &named_opening(&self.message_name(), json.as_bytes()), 1),
            None => json,
        }
    }
}

impl<T: AsRef<[u8]> + Sync + ?Sized> Serializer<T> for JsonEncoder {
    async fn serialize(
        &self,
        _: &str,
        part: Part,
        json: &T,
        out: &mut Serialized,
    ) -> Result<(), BoxError> {
        out.header_name = Some(header_name(part));
        Ok(self.encode(json.as_ref(), &mut out.bytes)?)
    }
}
