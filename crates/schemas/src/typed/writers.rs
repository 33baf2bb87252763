//! [`Writers`]: a serializer's schema for each topic.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use milena::BoxError;
use milena::producer::Serialized;
use milena::record::Part;

use crate::error::{Error, Result};
use crate::parsed::ParsedSchema;
use crate::registry::{Cache, Registered, SchemaRegistry, Stored, SubjectStrategy, Weighted};
use crate::schema::{Format, Schema, Version};
use crate::wire::{SchemaId, header_name};

/// What a format needs to write with one schema.
pub(super) trait WriteState: Sized + Send + Sync + 'static {
    const FORMAT: Format;

    /// `own` is the program's schema. `used` differs from it with use.latest.version.
    fn prepare(
        own: &ParsedSchema,
        used: &ParsedSchema,
        message: Option<&str>,
        registry: &SchemaRegistry,
    ) -> Result<Self>;
}

struct Writer<P> {
    prefix: Vec<u8>,
    header: Option<Bytes>,
    prepared: P,
    size: usize,
}

impl<P: WriteState> Weighted for Writer<P> {
    fn size(&self) -> usize {
        self.size
    }
}

#[derive(Clone, Debug)]
struct Source {
    registry: SchemaRegistry,
    schema: Arc<Schema>,
    message: Option<Arc<str>>,
}

pub(super) struct Writers<P> {
    source: Source,
    keys: Arc<Cache<Box<str>, Writer<P>>>,
    values: Arc<Cache<Box<str>, Writer<P>>>,
}

impl<P: WriteState> Writers<P> {
    /// A schema without references is checked now, the others with their first record.
    pub(super) fn new(
        registry: &SchemaRegistry,
        schema: Schema,
        message: Option<&str>,
    ) -> Result<Self> {
        if schema.format != P::FORMAT {
            return Err(Error::config(format_args!(
                "the schema is {}, and the serializer writes {}",
                schema.format,
                P::FORMAT
            )));
        }
        schema.refuse_rules()?;

        if schema.references.is_empty() {
            let own = ParsedSchema::parse_registered(schema.format, &schema.text, &[])?;
            P::prepare(&own, &own, message, registry)?;
        }

        let source = Source {
            registry: registry.clone(),
            schema: Arc::new(schema),
            message: message.map(Arc::from),
        };
        Ok(Self { source, keys: Arc::default(), values: Arc::default() })
    }

    /// Calls `write` after the schema id. Waits only for the first record of a topic.
    #[inline]
    pub(super) async fn serialize(
        &self,
        topic: &str,
        part: Part,
        out: &mut Serialized,
        write: impl Fn(&P, &mut Vec<u8>) -> Result<()>,
    ) -> Result<(), BoxError> {
        let cache = if part == Part::Key { &self.keys } else { &self.values };
        let mut write = move |writer: &Arc<Writer<P>>| {
            out.bytes.extend_from_slice(&writer.prefix);
            out.header_name = Some(header_name(part));
            out.header_value.clone_from(&writer.header);
            write(&writer.prepared, &mut out.bytes)
        };

        if let Some(result) = cache.with(topic, &mut write) {
            return Ok(result?);
        }

        // Boxed, so that the future of the common case stays small.
        let load = Box::pin(self.source.clone().load(topic.to_owned(), part));
        let writer = Box::pin(cache.get(self.source.registry.worker(), topic.into(), load)).await?;
        Ok(write(&writer)?)
    }
}

impl Source {
    async fn load<P: WriteState>(self, topic: String, part: Part) -> Result<Writer<P>> {
        let Self { registry, schema, message } = self;
        let settings = registry.settings();
        let own = if settings.uses_latest_version {
            registry.parse(&schema).await?
        } else {
            registry.parse_unambiguous(&schema).await?
        };

        let name = own.codec().record_name(&own.codec().find_message(message.as_deref())?);
        let name = name.ok_or_else(|| {
            Error::config("the subject name strategy needs a schema with a name or a title")
        });
        let subject = match settings.of(part).strategy {
            SubjectStrategy::Topic => format!("{topic}-{part}"),
            SubjectStrategy::Record => name?,
            SubjectStrategy::TopicRecord => format!("{topic}-{}", name?),
        };
        let in_subject = |error: Error| error.context(format_args!("subject `{subject}`"));

        let stored: Stored = if settings.uses_latest_version {
            registry.get_version(&subject, Version::Latest, "").await?
        } else if settings.auto_registers {
            own.check_names()?;
            let Registered { id, guid, rule_set } =
                registry.post(&subject, "/versions", &schema).await?;
            Stored { id: Some(id), guid, schema: Schema { rule_set, ..Schema::new(P::FORMAT, "") } }
        } else {
            registry.post(&subject, "", &schema).await?
        };
        stored.schema.refuse_rules().map_err(in_subject)?;

        let used = match stored.schema.format {
            _ if !settings.uses_latest_version => own.clone(),
            format if format == P::FORMAT => {
                registry.parse(&stored.schema).await.map_err(in_subject)?
            }
            format => {
                return Err(in_subject(Error::config(format_args!("it has a schema in {format}"))));
            }
        };

        let indexes = used.codec().find_message(message.as_deref()).map_err(in_subject)?;
        let (prefix, header) = if settings.of(part).has_id_in_header {
            let guid = stored.guid.as_deref().and_then(SchemaId::parse_guid);
            let guid = guid.ok_or_else(|| {
                Error::config(format_args!(
                    "the registry has no GUIDs: remove `{part}.schema.id.serializer`"
                ))
            })?;
            (Vec::new(), Some(guid.to_bytes(&indexes).into()))
        } else {
            let id = stored.id.ok_or_else(|| {
                in_subject(Error::invalid_schema("the registry has not sent its id"))
            })?;
            (SchemaId::Number(id).to_bytes(&indexes), None)
        };

        let size = used.size();
        let shared = registry.clone();
        let prepared = registry
            .blocking(move || P::prepare(&own, &used, message.as_deref(), &shared))
            .await
            .map_err(in_subject)?;
        Ok(Writer { prefix, header, prepared, size })
    }
}

impl<P> Clone for Writers<P> {
    fn clone(&self) -> Self {
        Self {
            source: self.source.clone(),
            keys: Arc::clone(&self.keys),
            values: Arc::clone(&self.values),
        }
    }
}

impl<P> fmt::Debug for Writers<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.source.registry.fmt(f)
    }
}
