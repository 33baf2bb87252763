//! Avro for serde types.

use apache_avro::schema::NamesRef;
use apache_avro::writer::datum::write_avro_datum_ref;
use milena::BoxError;
use milena::producer::{Serialized, Serializer};
use milena::record::Part;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::readers::{ReadState, Readers, deserializer_methods};
use super::writers::{WriteState, Writers};
use crate::avro::AvroSchema;
use crate::error::{Error, Result};
use crate::parsed::ParsedSchema;
use crate::registry::SchemaRegistry;
use crate::schema::{Format, Schema};
use crate::wire::Framed;

/// The library wants a map of references to the named types.
#[ouroboros::self_referencing]
struct AvroWriter {
    parsed: ParsedSchema,
    #[borrows(parsed)]
    #[covariant]
    schema: (&'this AvroSchema, NamesRef<'this>),
}

impl WriteState for AvroWriter {
    const FORMAT: Format = Format::Avro;

    fn prepare(own: &ParsedSchema, used: &ParsedSchema, _: Option<&str>, _: &SchemaRegistry) -> Result<Self> {
        own.expect_avro()?.check_units(used.expect_avro()?)?;
        Self::try_new(used.clone(), |parsed| {
            let schema = parsed.expect_avro()?;
            Ok((schema, schema.names.iter().map(|(name, named)| (name.clone(), named)).collect()))
        })
    }
}

/// Writes serde types as Avro, with the id of their schema. Cheap to clone.
///
/// A struct needs the name of its record. The crate `apache-avro` describes how other Rust types map to Avro.
#[derive(Clone, Debug)]
pub struct AvroSerializer(Writers<AvroWriter>);

impl AvroSerializer {
    /// Creates a serializer. The first record for each topic registers the schema, or looks it up.
    ///
    /// # Errors
    /// The schema is invalid, or is not Avro.
    pub fn new(registry: &SchemaRegistry, schema: Schema) -> Result<Self> {
        Writers::new(registry, schema, None).map(Self)
    }
}

impl<T: Serialize + Sync + ?Sized> Serializer<T> for AvroSerializer {
    #[inline]
    fn serialize(
        &self,
        topic: &str,
        part: Part,
        value: &T,
        out: &mut Serialized,
    ) -> impl Future<Output = Result<(), BoxError>> + Send {
        self.0.serialize(topic, part, out, move |writer, out| {
            let ((schema, names), start) = (writer.borrow_schema(), out.len());
            write_avro_datum_ref(&schema.root, names, &value, out)
                .map_err(|error| mismatch(&error.to_string()))?;
            schema.finish_payload(out, start);
            Ok(())
        })
    }
}

/// The library's text has the whole schema of each record on the path. This keeps the path and the reason.
///
/// It has to read the text, because `apache-avro` turns the error of each inner field into a string. Only the wording depends on it.
#[cold]
fn mismatch(text: &str) -> Error {
    const FIELD: &str = "Failed to serialize field '";
    let fields = text.split(FIELD).skip(1).filter_map(|rest| rest.split('\'').next());
    let last = text.rsplit(FIELD).next().unwrap_or(text);
    let rust_type = last.split_once("value of type `").and_then(|(_, rest)| rest.split('`').next());
    let reason = match (rust_type, last.rsplit_once(": Expected ")) {
        (Some(rust_type), Some((_, needed))) => {
            format!("the Rust type {rust_type} does not fit the schema: it needs {needed}")
        }
        _ => last.rsplit("}: ").next().unwrap_or(last).to_owned(),
    };
    Vec::from_iter(fields).into_iter().rev().fold(Error::invalid_record(reason), Error::in_field)
}

struct AvroReader {
    writer: ParsedSchema,
    /// `None` if the data needs no conversion.
    reader: Option<ParsedSchema>,
}

impl ReadState for AvroReader {
    const FORMAT: Format = Format::Avro;
    type Target = Option<ParsedSchema>;

    fn prepare(writer: &ParsedSchema, reader: &Self::Target) -> Result<Self> {
        let own = writer.expect_avro()?;
        let reader = reader.clone().filter(|reader| !reader.avro().is_some_and(|reader| reader.is_same(own)));
        Ok(Self { writer: writer.clone(), reader })
    }
}

/// Reads Avro into serde types, with the schema that each record names. Cheap to clone.
///
/// Fields are matched by their names. Those that the Rust type lacks are skipped, and those that the record lacks need an `Option` or
/// `#[serde(default)]`. For Avro's own rules, set a [reader's schema](Self::reader_schema).
#[derive(Clone, Debug)]
pub struct AvroDeserializer {
    readers: Readers<AvroReader>,
}

impl AvroDeserializer {
    /// Creates a deserializer.
    pub fn new(registry: &SchemaRegistry) -> Self {
        Self { readers: Readers::new(registry, None) }
    }

    /// Converts each record to this schema first, with its defaults and aliases.
    ///
    /// # Errors
    /// The schema is not Avro.
    pub fn reader_schema(self, schema: ParsedSchema) -> Result<Self> {
        schema.expect_avro()?;
        Ok(Self { readers: self.readers.with_target(Some(schema)) })
    }

    deserializer_methods!(DeserializeOwned);

    #[inline]
    fn decode<T: DeserializeOwned>(schemas: &AvroReader, framed: &Framed<'_>) -> Result<T> {
        schemas.writer.read_avro(framed.payload, schemas.reader.as_ref())
    }
}
