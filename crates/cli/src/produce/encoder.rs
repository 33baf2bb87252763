//! [`RecordEncoder`]: writes the JSON of keys and values with their schemas.

use anyhow::bail;
use milena_schemas::dynamic::JsonEncoder;
use milena_schemas::{ErrorKind, ParsedSchema, Part, SchemaRegistry, Version};

use crate::args::schemas::of_part;
use crate::args::{Global, ProduceArgs};
use crate::input::{LineError, LineFormat, LineRecord, invisible_cause};
use crate::registry::{AUTO_REGISTER, RegistrySettings, UrlOrigin, has_subject};
use crate::{say, usage_error};

/// A part without an encoder is sent unchanged.
pub(crate) struct RecordEncoder {
    key: Option<JsonEncoder>,
    value: Option<JsonEncoder>,
    key_bytes: Vec<u8>,
    value_bytes: Vec<u8>,
    quoted_key: Vec<u8>,
}

/// The key and the value to send.
type KeyAndValue<'a> = (Option<&'a [u8]>, Option<&'a [u8]>);

impl RecordEncoder {
    /// Gets the schemas. The command sends no request to the registry after this.
    pub(super) async fn new(global: &Global, args: &ProduceArgs) -> anyhow::Result<Self> {
        let settings = RegistrySettings::new(global, &args.properties, &args.schemas.url)
            .or_embedded(global)
            .await?;
        let registry = if args.schemas.is_all_raw() { None } else { settings.client()? };

        let value = encoder(args, &settings, registry.as_ref(), Part::Value).await?;
        let key = encoder(args, &settings, registry.as_ref(), Part::Key).await?;
        Ok(Self::with_encoders(key, value))
    }

    pub(crate) fn with_encoders(key: Option<JsonEncoder>, value: Option<JsonEncoder>) -> Self {
        Self { key, value, key_bytes: Vec::new(), value_bytes: Vec::new(), quoted_key: Vec::new() }
    }

    pub(super) fn line_format(&self, args: &ProduceArgs) -> LineFormat {
        args.line_format().with_schemas(self.key.is_some(), self.value.is_some())
    }

    /// Whether to drop a header of the input, because it holds the old schema id of a key or value
    /// that is encoded again. Deserializers prefer such a header, so they would mistake the new id
    /// at the start of the bytes for data.
    pub(crate) fn replaces_header(&self, name: &str) -> bool {
        (self.key.is_some() && name == "__key_schema_id")
            || (self.value.is_some() && name == "__value_schema_id")
    }

    /// Encodes the key and the value with their schemas. A null stays null.
    pub(crate) fn encode<'a>(
        &'a mut self,
        record: &'a LineRecord<'_>,
    ) -> Result<KeyAndValue<'a>, LineError> {
        let mut key = record.key.as_deref();
        let mut value = record.value.as_deref();

        if let (Some(encoder), Some(text)) = (&self.key, key) {
            encode_key(encoder, text, &mut self.quoted_key, &mut self.key_bytes)
                .map_err(|error| LineError::DoesNotFit { what: "key", error })?;
            key = Some(&self.key_bytes);
        }

        if let (Some(encoder), Some(json)) = (&self.value, value) {
            self.value_bytes.clear();
            encoder.encode(json, &mut self.value_bytes).map_err(|error| {
                invisible_cause(json).unwrap_or(LineError::DoesNotFit { what: "value", error })
            })?;
            value = Some(&self.value_bytes);
        }
        Ok((key, value))
    }
}

/// Encodes a key, which may be a string without quotes, such as `us` in the line `us:{"mag":5.3}`.
/// A key such as `42` is first tried as a JSON number, and then as a string.
fn encode_key(
    encoder: &JsonEncoder,
    text: &[u8],
    quoted: &mut Vec<u8>,
    out: &mut Vec<u8>,
) -> milena_schemas::Result<()> {
    out.clear();
    match text {
        [b'{' | b'[' | b'"', ..] => return encoder.encode(text, out),
        [b'-' | b'0'..=b'9', ..] | b"true" | b"false" | b"null"
            if encoder.encode(text, out).is_ok() =>
        {
            return Ok(());
        }
        _ => {}
    }

    out.clear();
    quoted.clear();
    match str::from_utf8(text).map(|text| serde_json::to_writer(&mut *quoted, text)) {
        Ok(Ok(())) => encoder.encode(quoted, out),
        // Let the encoder report what is wrong.
        _ => encoder.encode(text, out),
    }
}

async fn encoder(
    args: &ProduceArgs,
    settings: &RegistrySettings,
    registry: Option<&SchemaRegistry>,
    part: Part,
) -> anyhow::Result<Option<JsonEncoder>> {
    if args.schemas.is_raw(part) {
        return Ok(None);
    }

    let name = of_part(part, "key", "value");
    let named_subject = args.subjects.subject(part);
    let version = args.subjects.version(part);
    let message = args.schemas.message(part);
    let local = args.schemas.file(part).map(|file| args.schemas.includes.read(file)).transpose()?;

    let Some(registry) = registry else {
        let has_message_without_file = message.is_some() && local.is_none();
        if named_subject.is_some() || version.is_some() || has_message_without_file {
            return Err(usage_error(format!(
                "the options for the {name}'s schema need --schema-registry URL"
            )));
        }
        return local
            .map(|schema| JsonEncoder::local(schema, message).map_err(usage_error))
            .transpose();
    };

    let strategy = settings.get(&format!("{name}.subject.name.strategy"));
    let is_by_topic = strategy.is_none_or(|strategy| !strategy.to_lowercase().contains("record"));
    let has_keys = args.line_format().has_keys();
    if part == Part::Key && !has_keys && local.is_none() && named_subject.is_none() {
        return Ok(None);
    }
    if named_subject.is_none() && !is_by_topic {
        return Err(usage_error(format!(
            "with this {name}.subject.name.strategy, the topic does not determine the subject: \
             add --{name}-subject SUBJECT, or --raw={name}"
        )));
    }

    let subject = named_subject.map_or_else(|| format!("{}-{name}", args.topic()), str::to_owned);
    let version = match local {
        Some(local) => register(registry, settings, &subject, &local).await?,
        None if named_subject.is_some() || version.is_some() || message.is_some() => {
            version.unwrap_or_default()
        }
        None if has_subject(registry, &subject).await? => Version::Latest,
        None if part == Part::Key || settings.origin == UrlOrigin::Embedded => return Ok(None),
        None if settings.origin == UrlOrigin::CommandLine => {
            bail!(
                "the registry has no subject {subject}: add --schema FILE to register it, \
                 --subject to name another, or --raw=value"
            )
        }
        // The same settings file may be used for topics with and without schemas.
        None => {
            say(&format!(
                "the registry of -F has no subject {subject}: the values are sent unchanged"
            ));
            return Ok(None);
        }
    };

    Ok(Some(JsonEncoder::for_subject(registry, &subject, version, message).await?))
}

/// Returns the version that a file has in a subject.
async fn register(
    registry: &SchemaRegistry,
    settings: &RegistrySettings,
    subject: &str,
    local: &ParsedSchema,
) -> anyhow::Result<Version> {
    let schema = registry.register_imports(local).await?;
    let registers =
        settings.get(AUTO_REGISTER).is_none_or(|value| !value.eq_ignore_ascii_case("false"));
    if registers {
        registry.register(subject, &schema).await?;
    }

    match registry.look_up(subject, &schema).await {
        Err(error) if !registers && error.kind() == ErrorKind::NotFound => {
            bail!("{error}; with {AUTO_REGISTER}=false, run `milena schemas register` first")
        }
        found => Ok(Version::Number(found?.version)),
    }
}
