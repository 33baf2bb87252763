//! JSON Schema for serde types.

use milena::BoxError;
use milena::producer::{Serialized, Serializer};
use milena::record::Part;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::readers::{ReadState, Readers, deserializer_methods};
use super::writers::{WriteState, Writers};
use crate::error::{Error, Result};
use crate::parsed::ParsedSchema;
use crate::registry::SchemaRegistry;
use crate::schema::{Format, Schema};
use crate::wire::Framed;

/// `None` if json.fail.invalid.schema turns the validation off.
struct Validator(Option<ParsedSchema>);

impl Validator {
    fn of(schema: &ParsedSchema, is_on: bool) -> Result<Self> {
        if !is_on {
            return Ok(Self(None));
        }

        schema.prepare_validation()?;
        Ok(Self(Some(schema.clone())))
    }

    fn validate(&self, json: &[u8]) -> Result<()> {
        match self.0.as_ref().and_then(ParsedSchema::json) {
            Some(schema) => schema.validate(json),
            None => Ok(()),
        }
    }
}

impl WriteState for Validator {
    const FORMAT: Format = Format::Json;

    fn prepare(
        _: &ParsedSchema,
        used: &ParsedSchema,
        _: Option<&str>,
        registry: &SchemaRegistry,
    ) -> Result<Self> {
        Self::of(used, registry.settings().validates_json.unwrap_or(true))
    }
}

impl ReadState for Validator {
    const FORMAT: Format = Format::Json;
    type Target = bool;

    fn prepare(writer: &ParsedSchema, is_on: &bool) -> Result<Self> {
        Self::of(writer, *is_on)
    }
}

/// Writes serde types as JSON, with the id of their schema. Cheap to clone.
///
/// It refuses a value that does not fit the schema, unless `json.fail.invalid.schema` is `false`.
#[derive(Clone, Debug)]
pub struct JsonSerializer(Writers<Validator>);

impl JsonSerializer {
    /// Creates a serializer. The first record for each topic registers the schema, or looks it up.
    ///
    /// # Errors
    /// The schema is invalid, or is not a JSON Schema.
    pub fn new(registry: &SchemaRegistry, schema: Schema) -> Result<Self> {
        Writers::new(registry, schema, None).map(Self)
    }
}

impl<T: Serialize + Sync + ?Sized> Serializer<T> for JsonSerializer {
    fn serialize(
        &self,
        topic: &str,
        part: Part,
        value: &T,
        out: &mut Serialized,
    ) -> impl Future<Output = Result<(), BoxError>> + Send {
        self.0.serialize(topic, part, out, move |validator, out| {
            let start = out.len();
            serde_json::to_writer(&mut *out, value).map_err(Error::invalid_record)?;
            validator.validate(&out[start..])
        })
    }
}

/// Reads JSON with a schema id into serde types. Cheap to clone.
///
/// With `json.fail.invalid.schema=true`, it also validates each record with the schema that the
/// record names.
#[derive(Clone, Debug)]
pub struct JsonDeserializer {
    readers: Readers<Validator>,
}

impl JsonDeserializer {
    /// Creates a deserializer.
    pub fn new(registry: &SchemaRegistry) -> Self {
        Self {
            readers: Readers::new(registry, registry.settings().validates_json.unwrap_or(false)),
        }
    }

    deserializer_methods!(DeserializeOwned);

    fn decode<T: DeserializeOwned>(validator: &Validator, framed: &Framed<'_>) -> Result<T> {
        validator.validate(framed.payload)?;
        serde_json::from_slice(framed.payload).map_err(|error| {
            // Only a second pass tracks the path, because that allocates for each field.
            let tracked = serde_path_to_error::deserialize::<_, T>(
                &mut serde_json::Deserializer::from_slice(framed.payload),
            );
            match tracked {
                Err(tracked) if tracked.path().iter().next().is_some() => {
                    Error::invalid_record(error).in_field(&tracked.path().to_string())
                }
                _ => Error::invalid_record(error),
            }
        })
    }
}
