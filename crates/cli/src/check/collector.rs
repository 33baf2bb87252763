//! [`Collector`]: reads the result of a run from the logs of the cluster, and from `--observe`.

use std::collections::BTreeMap;

use milena::ConsumerRecord;
use milena_broker::{EmbeddedCluster, StoredRecord};
use milena_schemas::dynamic::JsonDecoder;
use milena_schemas::server::ClusterExt as _;
use milena_schemas::{Part, SchemaRegistry};

use super::rules::result::{OutputRecord, RunResult, is_streams_topic};
use crate::args::CheckArgs;

/// By partition and offset.
type DecodedTopic = BTreeMap<(i32, i64), (StoredRecord, OutputRecord)>;

pub(super) struct Collector {
    decoder: Option<JsonDecoder>,
    /// The records behind `result`, so that each is decoded only once.
    decoded: BTreeMap<String, DecodedTopic>,
    pub(super) result: RunResult,
    /// The number of changes of `result`.
    pub(super) version: u64,
}

impl Collector {
    /// `lines` is what `--observe` prints before the program starts.
    pub(super) fn new(cluster: &EmbeddedCluster, lines: Vec<String>) -> anyhow::Result<Self> {
        let registry = cluster.schema_registry_url().map(|url| SchemaRegistry::new(&url)).transpose()?;
        let result = RunResult { lines, ..RunResult::default() };
        Ok(Self {
            decoder: registry.as_ref().map(JsonDecoder::new),
            decoded: BTreeMap::new(),
            result,
            version: 0,
        })
    }

    pub(super) fn set_lines(&mut self, lines: Vec<String>) {
        self.version += u64::from(lines != self.result.lines);
        self.result.lines = lines;
    }

    pub(super) async fn read_topics(
        &mut self,
        cluster: &EmbeddedCluster,
        args: &CheckArgs,
        groups: &[String],
    ) -> anyhow::Result<()> {
        for topic in cluster.traffic().written_topics {
            if !is_output(&topic, args, groups) {
                continue;
            }
            let stored = cluster.committed_records(&topic).await?;
            let known = self.decoded.entry(topic.clone()).or_default();
            if stored.iter().eq(known.values().map(|(record, _)| record)) {
                continue;
            }
            let mut before = std::mem::take(known);
            for record in stored {
                let place = (record.partition, record.offset);
                let output = match before.remove(&place) {
                    // After a failover, an offset can hold a different record.
                    Some((old, output)) if old == record => output,
                    _ => decode(self.decoder.as_ref(), &topic, &record).await,
                };
                known.insert(place, (record, output));
            }
            self.result.topics.insert(topic, known.values().map(|(_, output)| output.clone()).collect());
            self.version += 1;
        }
        Ok(())
    }
}

/// Whether a topic that the program writes is a part of its result.
pub(super) fn is_output(topic: &str, args: &CheckArgs, groups: &[String]) -> bool {
    let mut excluded = args.ignored_topics.iter().chain(args.feeds.iter().map(|(name, _)| name));
    !excluded.any(|name| name == topic) && !is_streams_topic(topic, groups)
}

/// A key or value without a valid schema stays as it is.
async fn decode(decoder: Option<&JsonDecoder>, topic: &str, stored: &StoredRecord) -> OutputRecord {
    let (mut key, mut value) = (stored.key.clone(), stored.value.clone());
    if let Some(decoder) = decoder {
        let mut record = ConsumerRecord::new(topic, stored.partition, stored.offset);
        (record.key, record.value, record.headers) = (key.clone(), value.clone(), stored.headers.clone());
        for (part, bytes) in [(Part::Key, &mut key), (Part::Value, &mut value)] {
            let mut json = Vec::new();
            if bytes.is_some() && decoder.decode(&record, part, &mut json).await.is_ok() {
                *bytes = Some(json.into());
            }
        }
    }
    OutputRecord::new(stored.partition, stored.timestamp, key.as_deref(), value.as_deref())
}
