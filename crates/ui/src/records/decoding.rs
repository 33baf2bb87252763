//! [`RecordDecoder`]: turns keys and values with a schema id into JSON.

use std::time::Duration;

use milena::ConsumerRecord;
use milena_schemas::dynamic::{JsonDecoder, SchemaInfo};
use milena_schemas::{ErrorKind, Part};
use tokio::time::{Instant, timeout};

use super::fields::Content;
use crate::app::App;
use crate::schemas::{REGISTRY_TIMEOUT, silence_message};

/// After a timeout, the registry is not asked for this long. Otherwise each record would wait for
/// it.
const SILENCE_PAUSE: Duration = Duration::from_secs(10);

/// Decodes the records of one request, one after the other, into the same buffers.
pub(super) struct RecordDecoder {
    decoder: Option<JsonDecoder>,
    paused_until: Option<Instant>,
    pub(super) key: DecodedPart,
    pub(super) value: DecodedPart,
}

/// The key or the value of the last record.
#[derive(Default)]
pub(super) struct DecodedPart {
    pub(super) outcome: DecodeOutcome,
    pub(super) json: Vec<u8>,
}

#[derive(Default)]
pub(super) enum DecodeOutcome {
    /// It has no schema id.
    #[default]
    Plain,
    /// It seems to have a schema id and a binary payload, but the page has no registry.
    NoRegistry,
    Decoded(SchemaInfo),
    /// The record or its schema is at fault.
    Invalid(String),
    /// The registry is at fault. The record may be sound.
    Unavailable(String),
}

impl DecodedPart {
    /// Returns why the registry has not returned the schema.
    pub(super) fn outage(&self) -> Option<&str> {
        if let DecodeOutcome::Unavailable(message) = &self.outcome { Some(message) } else { None }
    }

    /// Returns the decoded JSON, or else `raw`. A JSON string is returned without its quotes, so
    /// that `key=us` finds it.
    fn json_or<'a>(&'a self, raw: Option<&'a [u8]>) -> Option<&'a [u8]> {
        match (&self.outcome, self.json.trim_ascii_end()) {
            (DecodeOutcome::Decoded(_), [b'"', json @ .., b'"'] | json) => Some(json),
            _ => raw,
        }
    }
}

impl RecordDecoder {
    pub(super) fn new(app: &App) -> Self {
        let decoder = app.schema_decoder.clone();
        Self {
            decoder,
            paused_until: None,
            key: DecodedPart::default(),
            value: DecodedPart::default(),
        }
    }

    pub(super) async fn decode(&mut self, record: &ConsumerRecord) {
        for (part, decoded) in [(Part::Key, &mut self.key), (Part::Value, &mut self.value)] {
            decoded.json.clear();
            decoded.outcome = match &self.decoder {
                _ if !has_schema_id(record, part) => DecodeOutcome::Plain,

                // JSON after the five bytes of the schema id can be shown without a registry.
                None if matches!(bytes_of(record, part).get(5), Some(b'{' | b'[' | b'"')) => {
                    DecodeOutcome::Plain
                }
                // A key that is a big-endian number can look like a schema id.
                None if part == Part::Key => DecodeOutcome::Plain,
                None => DecodeOutcome::NoRegistry,
                Some(_) if self.paused_until.is_some_and(|at| Instant::now() < at) => {
                    DecodeOutcome::Unavailable(silence_message())
                }
                Some(decoder) => {
                    match timeout(REGISTRY_TIMEOUT, decoder.decode(record, part, &mut decoded.json))
                        .await
                    {
                        Ok(Ok(schema)) => DecodeOutcome::Decoded(schema),
                        Ok(Err(error)) if error.is_unavailable() => {
                            DecodeOutcome::Unavailable(error.to_string())
                        }
                        Ok(Err(error))
                            if error.kind() == ErrorKind::NotFound && is_long_key(record, part) =>
                        {
                            DecodeOutcome::Plain
                        }
                        Ok(Err(error)) => DecodeOutcome::Invalid(error.to_string()),
                        Err(_) => {
                            self.paused_until = Some(Instant::now() + SILENCE_PAUSE);
                            DecodeOutcome::Unavailable(silence_message())
                        }
                    }
                }
            };
        }
    }

    /// Returns the content to search in the record that was decoded last. A decoded key or value
    /// appears as its JSON.
    pub(super) fn content<'a>(&'a self, record: &'a ConsumerRecord) -> Content<'a> {
        let raw = Content::of(record);
        Content { key: self.key.json_or(raw.key), value: self.value.json_or(raw.value), record }
    }

    /// Returns why the registry has not returned a schema of the last record.
    pub(super) fn outage(&self) -> Option<&str> {
        self.key.outage().or(self.value.outage())
    }

    /// Whether a search sees only the raw bytes of a part with a schema, although the registry is
    /// not down.
    pub(super) fn is_undecoded(&self) -> bool {
        [&self.key, &self.value].iter().any(|part| {
            matches!(part.outcome, DecodeOutcome::NoRegistry | DecodeOutcome::Invalid(_))
        })
    }
}

fn bytes_of(record: &ConsumerRecord, part: Part) -> &[u8] {
    let bytes = if part == Part::Key { &record.key } else { &record.value };
    bytes.as_deref().unwrap_or_default()
}

/// Whether the bytes start with a schema id. The id 0 does not count: no registry assigns it, but
/// every small number from Kafka's `LongSerializer` starts with those bytes.
fn has_schema_id(record: &ConsumerRecord, part: Part) -> bool {
    let (bytes, name) = if part == Part::Key {
        (&record.key, "__key_schema_id")
    } else {
        (&record.value, "__value_schema_id")
    };

    bytes.as_deref().is_some_and(|bytes| {
        matches!(bytes, [0, a, b, c, d, ..] if [*a, *b, *c, *d] != [0; 4])
            || record.headers.iter().any(|header| header.key.as_bytes() == name.as_bytes())
    })
}

/// Whether the key may be a large number from Kafka's `LongSerializer`, which looks like an unknown
/// schema id.
fn is_long_key(record: &ConsumerRecord, part: Part) -> bool {
    part == Part::Key && bytes_of(record, part).len() == size_of::<i64>()
}
