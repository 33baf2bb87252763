//! [`FeedFile`]: the records in a file of `--feed` or `--preload`.

use std::borrow::Cow;
use std::fmt::Debug;
use std::path::Path;

use milena::producer::partition_for_key;
use milena_broker::NewRecord;
use milena_schemas::dynamic::JsonEncoder;
use milena_schemas::{ParsedSchema, SchemaRegistry, Version};

use crate::args::CheckArgs;

/// Turns the lines of a file into records. The command implements it, because it shares these
/// formats with `milena produce`.
pub trait FeedReader: Debug + Sync {
    /// Reads a file, without its empty lines. The key of a plain value is the number of its line,
    /// which counts on from `lines_before`.
    ///
    /// # Errors
    /// The file cannot be read or is empty, or a line does not fit its format or its schema.
    fn read(
        &self,
        topic: &str,
        path: &Path,
        args: &CheckArgs,
        lines_before: &mut u64,
    ) -> anyhow::Result<FeedFile>;

    /// Writes the keys and values of these records with their schemas. A part without an encoder
    /// stays as it is.
    ///
    /// # Errors
    /// A record does not fit its schema.
    fn encode(
        &self,
        records: &[NewRecord],
        key: Option<JsonEncoder>,
        value: Option<JsonEncoder>,
    ) -> anyhow::Result<Vec<NewRecord>>;
}

/// The records for one topic.
#[derive(Debug)]
pub struct FeedFile {
    /// The topic to which the check writes them.
    pub topic: String,
    /// A key or a value that has a schema is JSON here.
    pub records: Vec<NewRecord>,
    /// The partition from which each record was sampled, if its line names one.
    pub source_partitions: Vec<Option<i32>>,
    /// The schema of `--feed-key-schema`.
    pub key_schema: Option<ParsedSchema>,
    /// The schema of `--feed-schema`.
    pub value_schema: Option<ParsedSchema>,
}

impl FeedFile {
    /// Returns the partition for the encoded `record` with this index.
    ///
    /// A key decides as in Java's producer, so that two topics can be joined. Records without a key
    /// stay together if they were sampled from the same partition, because their order may matter.
    pub fn partition_of(&self, index: usize, record: &NewRecord, partitions: usize) -> usize {
        match (&record.key, self.source_partitions[index]) {
            (Some(key), _) => partition_for_key(key, partitions) as usize,
            (None, Some(source)) => source.unsigned_abs() as usize % partitions,
            (None, None) => index % partitions,
        }
    }

    /// Returns the records for a new cluster. With a schema, they need its id in that cluster's
    /// registry.
    pub(super) async fn encode(
        &self,
        reader: &dyn FeedReader,
        registry: Option<&SchemaRegistry>,
    ) -> anyhow::Result<Cow<'_, [NewRecord]>> {
        let Some(registry) = registry else { return Ok(Cow::Borrowed(&self.records)) };

        let key =
            register(registry, &format!("{}-key", self.topic), self.key_schema.as_ref()).await?;
        let value =
            register(registry, &format!("{}-value", self.topic), self.value_schema.as_ref())
                .await?;

        Ok(Cow::Owned(reader.encode(&self.records, key, value)?))
    }
}

async fn register(
    registry: &SchemaRegistry,
    subject: &str,
    schema: Option<&ParsedSchema>,
) -> anyhow::Result<Option<JsonEncoder>> {
    let Some(schema) = schema else { return Ok(None) };
    registry.register(subject, &registry.register_imports(schema).await?).await?;
    Ok(Some(JsonEncoder::for_subject(registry, subject, Version::Latest, None).await?))
}
