//! [`RecordDecoder`]: turns keys and values with a schema into JSON.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use milena::ConsumerRecord;
use milena_schemas::dynamic::JsonDecoder;
use milena_schemas::{ErrorKind, Part, SchemaRegistry};

use crate::args::schemas::of_part;
use crate::args::{ConsumeArgs, Global};
use crate::output::{DecodedPart, DecodedRecord, Format, count};
use crate::registry::{RegistrySettings, has_subject};
use crate::{say, usage_error};

const REGISTRY_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a share consumer waits for a registry that is down. It is long, because giving up
/// releases the records, and after a few such deliveries the share group would drop them.
const SHARE_REGISTRY_TIMEOUT: Duration = Duration::from_secs(24 * 60 * 60);
const RETRY_BACKOFF: Duration = Duration::from_millis(500);
/// How many undecodable records are reported individually. Further ones are only counted.
const REPORTED_FAILURES_MAX: u64 = 10;
/// How many keys, and how many values, are reported whose schema id is a guess.
const REPORTED_GUESSES_MAX: u64 = 10;

pub(super) struct RecordDecoder {
    /// Only for the parts that are printed.
    parts: Vec<PartDecoder>,
    /// How long the command waits for a registry that is down.
    pub(super) registry_timeout: Duration,
    /// The number of records that could not be decoded.
    failures: u64,
}

struct PartDecoder {
    part: Part,
    decoder: JsonDecoder,
    /// `None` for a schema from a file.
    registry: Option<SchemaRegistry>,
    /// Whether each topic has a subject for this part.
    has_subject: BTreeMap<Arc<str>, bool>,
    /// The number of records whose schema id is a guess.
    guesses: u64,
}

impl RecordDecoder {
    /// Returns `None` if the command has nothing to decode. Sends no request to the registry.
    pub(super) async fn new(
        global: &Global,
        args: &ConsumeArgs,
        format: Option<&Format>,
    ) -> anyhow::Result<Option<Self>> {
        let schemas = &args.schemas;
        if schemas.is_all_raw() {
            return Ok(None);
        }

        let registry = RegistrySettings::new(global, &args.properties, &schemas.url)
            .or_embedded(global)
            .await?
            .client()?;

        let mut parts = Vec::new();
        for part in [Part::Key, Part::Value].into_iter().filter(|part| !schemas.is_raw(*part)) {
            let name = of_part(part, "key", "value");
            let (decoder, registry) = match (schemas.file(part), schemas.message(part), &registry) {
                (Some(file), message, _) => (
                    JsonDecoder::local(schemas.includes.read(file)?, message)
                        .map_err(usage_error)?,
                    None,
                ),
                (None, Some(_), _) => {
                    return Err(usage_error(format!("--{name}-message needs --{name}-schema")));
                }
                (None, None, Some(registry)) => {
                    (JsonDecoder::new(registry), Some(registry.clone()))
                }
                (None, None, None) => continue,
            };

            // Without a format, the record is printed as JSON, which has both parts.
            let is_printed =
                format.is_none_or(|format| of_part(part, format.has_key(), format.has_value()));
            if is_printed {
                let has_subject = BTreeMap::new();
                parts.push(PartDecoder { part, decoder, registry, has_subject, guesses: 0 });
            }
        }

        let default =
            if args.share_group.is_some() { SHARE_REGISTRY_TIMEOUT } else { REGISTRY_TIMEOUT };
        let registry_timeout = args
            .registry_wait
            .map_or(default, |millis| Duration::from_millis(millis.unsigned_abs()));
        Ok((!parts.is_empty()).then_some(Self { parts, registry_timeout, failures: 0 }))
    }

    /// Waits until the registry responds and accepts the login.
    pub(super) async fn wait_for_registry(&self, topics: &[String]) -> anyhow::Result<()> {
        if let Some(registry) = self.parts.iter().find_map(|part| part.registry.as_ref())
            && let Some(topic) = topics.first()
        {
            let subject = format!("{topic}-value");
            retry_while_down(self.registry_timeout, async || has_subject(registry, &subject).await)
                .await?;
        }
        Ok(())
    }

    /// Decodes a record, or reports why it cannot be decoded.
    ///
    /// # Errors
    /// The registry has failed. The caller must not skip the record.
    pub(super) async fn decode(
        &mut self,
        record: &ConsumerRecord,
        decoded: &mut DecodedRecord,
    ) -> anyhow::Result<()> {
        for decoder in &mut self.parts {
            let out = of_part(decoder.part, &mut decoded.key, &mut decoded.value);
            retry_while_down(self.registry_timeout, async || decoder.decode(record, out).await)
                .await
                .with_context(|| {
                    format!(
                        "stopped before offset {} of {}-{}",
                        record.offset, record.topic, record.partition
                    )
                })?;
        }

        let errors = [&decoded.key.error, &decoded.value.error];
        if errors.iter().any(|error| error.is_some()) {
            self.failures += 1;
            if self.failures <= REPORTED_FAILURES_MAX {
                errors.into_iter().flatten().for_each(|error| say(error));
            } else if self.failures == REPORTED_FAILURES_MAX + 1 {
                say("more records cannot be decoded; --json shows the error for each, and --raw \
                     turns decoding off");
            }
        }
        Ok(())
    }

    /// Prints the number of records that could not be decoded. Returns whether there were any.
    pub(super) fn report_failures(&self) -> bool {
        match self.failures {
            0 => {}
            1 => say("1 record could not be decoded, and was printed unchanged"),
            failures => {
                say(&format!(
                    "{} records could not be decoded, and were printed unchanged",
                    count(failures)
                ));
            }
        }
        self.failures > 0
    }
}

impl PartDecoder {
    /// Decodes a key or a value. An error that the record causes is stored in `out`, and only a
    /// failure of the registry is returned.
    async fn decode(
        &mut self,
        record: &ConsumerRecord,
        out: &mut DecodedPart,
    ) -> milena_schemas::Result<()> {
        out.json.clear();
        out.schema_id = None;
        out.error = None;

        let Some(bytes) = of_part(self.part, &record.key, &record.value) else { return Ok(()) };

        // A schema id is either in a header or after a leading zero byte. If the record can have
        // none and the topic needs none, skip the decoder, which would allocate an error for each
        // plain key.
        let may_have_schema_id = bytes.first() == Some(&0) || !record.headers.is_empty();
        if !may_have_schema_id && self.has_subject.get(&record.topic) == Some(&false) {
            return Ok(());
        }

        let error = match self.decoder.decode(record, self.part, &mut out.json).await {
            Ok(schema) => {
                out.schema_id = schema.id;
                if schema.is_id_guessed {
                    self.report_guess(record);
                }
                return Ok(());
            }
            Err(error) => error,
        };

        out.json.clear();
        // List the errors that are the record's fault explicitly, so that any new kind of error
        // stops the command.
        let may_be_plain = match error.kind() {
            ErrorKind::NoSchema => true,
            // A key that is a small big-endian number also starts with the byte 0.
            ErrorKind::NotFound | ErrorKind::InvalidRecord => self.part == Part::Key,
            ErrorKind::InvalidSchema | ErrorKind::Unsupported => false,
            _ => return Err(error),
        };

        if !may_be_plain || self.expects_schema(&record.topic).await? {
            out.error = Some(error.to_string());
        }
        Ok(())
    }

    fn report_guess(&mut self, record: &ConsumerRecord) {
        let ConsumerRecord { topic, partition, offset, .. } = record;
        let part = self.part;

        self.guesses += 1;
        if self.guesses <= REPORTED_GUESSES_MAX {
            say(&format!(
                "the {part} at offset {offset} of {topic}-{partition} fits the schema both with \
                 and without a schema id; its first five bytes were taken for an id"
            ));
        } else if self.guesses == REPORTED_GUESSES_MAX + 1 {
            say(&format!("more {part}s fit the schema in both ways, and are read with an id"));
        }
    }

    /// Whether this part must have a schema in this topic, so that plain bytes are an error.
    async fn expects_schema(&mut self, topic: &Arc<str>) -> milena_schemas::Result<bool> {
        let Some(registry) = &self.registry else { return Ok(true) };
        if let Some(known) = self.has_subject.get(topic) {
            return Ok(*known);
        }

        let subject = format!("{topic}-{}", of_part(self.part, "key", "value"));
        let exists = match has_subject(registry, &subject).await {
            // The login may have permissions only for the subjects that exist, so treat a denied
            // key subject as missing.
            Err(error) if error.kind() == ErrorKind::Denied && self.part == Part::Key => false,
            exists => exists?,
        };

        if !exists && self.part == Part::Value {
            say(&format!(
                "the registry has no subject {subject}: values without a schema are printed \
                 unchanged"
            ));
        }

        self.has_subject.insert(Arc::clone(topic), exists);
        Ok(exists)
    }
}

async fn retry_while_down<T>(
    timeout: Duration,
    mut call: impl AsyncFnMut() -> milena_schemas::Result<T>,
) -> milena_schemas::Result<T> {
    let mut failed_at = None;
    loop {
        match call().await {
            Err(error) if error.kind() == ErrorKind::Unavailable => {
                let is_first = failed_at.is_none();
                if failed_at.get_or_insert_with(Instant::now).elapsed() >= timeout {
                    return Err(error);
                }

                if is_first {
                    say(&format!(
                        "{error}; waiting for it up to {timeout:?} (--registry-wait), or until \
                         Ctrl-C"
                    ));
                }
                tokio::time::sleep(RETRY_BACKOFF).await;
            }
            result => return result,
        }
    }
}
