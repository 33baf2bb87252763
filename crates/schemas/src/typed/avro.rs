//! Avro for serde types.

use milena::BoxError;
use milena::producer::{Serialized, Serializer};
use milena::record::Part;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::readers::{ReadState, Readers, deserializer_methods};
use super::writers::{WriteState, Writers};
use crate::avro::WrittenVariants;
use crate::error::Result;
use crate::parsed::ParsedSchema;
use crate::registry::SchemaRegistry;
use crate::schema::{Format, Schema};
use crate::wire::Framed;

struct AvroWriter {
    own: ParsedSchema,
    variants: WrittenVariants,
    /// The version of `use.latest.version`. `None` if the data needs no conversion.
    latest: Option<ParsedSchema>,
}

impl WriteState for AvroWriter {
    const FORMAT: Format = Format::Avro;

    fn prepare(
        own: &ParsedSchema,
        used: &ParsedSchema,
        _: Option<&str>,
        _: &SchemaRegistry,
    ) -> Result<Self> {
        let schema = own.expect_avro()?;
        let latest = (!schema.is_same(used.expect_avro()?)).then(|| used.clone());
        Ok(Self { own: own.clone(), variants: WrittenVariants::new(schema), latest })
    }
}

/// Writes serde types as Avro, with the id of their schema. Cheap to clone.
///
/// Fields, symbols and the named branches of a union are matched by name, and other branches by
/// type. The order never matters.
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
            let latest = writer.latest.as_ref().map(ParsedSchema::expect_avro).transpose()?;
            writer.own.expect_avro()?.write(&writer.variants, latest, value, out)
        })
    }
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
        let reader = match reader {
            Some(reader) if reader.avro().is_some_and(|reader| reader.is_same(own)) => None,
            reader => reader.clone(),
        };
        Ok(Self { writer: writer.clone(), reader })
    }
}

/// Reads Avro into serde types, with the schema that each record names. Cheap to clone.
///
/// Fields are matched by their names. Those that the Rust type lacks are skipped, and those that
/// the record lacks need an `Option` or `#[serde(default)]`. For Avro's own rules, set a [reader's
/// schema](Self::reader_schema).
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
