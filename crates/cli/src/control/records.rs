//! The records of the control protocol.

use std::collections::BTreeMap;

use milena::producer::partition_for_key;
use milena_broker::{ClusterError, EmbeddedCluster, NewRecord, StoredRecord};
use milena_control::{Base64, ControlHeader, ControlRecord};
use serde_json::{Value, json};

/// Where a record is among the batches of one command.
struct PlaceInBatch {
    partition: i32,
    index: i64,
}

/// Writes the records, and returns their places in the same order. After an error, some partitions
/// may have their records.
pub(super) async fn produce(
    cluster: &EmbeddedCluster,
    topic: &str,
    records: Vec<ControlRecord>,
) -> Result<Value, ClusterError> {
    let count = cluster
        .partition_count(topic)
        .ok_or_else(|| ClusterError::UnknownTopic(topic.to_owned()))?;

    let mut batches = BTreeMap::<i32, Vec<NewRecord>>::new();
    let mut places = Vec::new();
    for (record, round_robin) in records.into_iter().zip((0..count).cycle()) {
        let partition = match (record.partition, &record.key) {
            (Some(partition), _) => partition,
            (None, Some(key)) => partition_for_key(&key.0, count.try_into().unwrap_or(1)),
            (None, None) => round_robin,
        };

        let batch = batches.entry(partition).or_default();
        let index = i64::try_from(batch.len()).unwrap_or_default();
        places.push(PlaceInBatch { partition, index });
        batch.push(new_record(record));
    }

    // Sort partitions that do not exist to the front, so that the command fails before it has
    // written anything.
    let mut batches = Vec::from_iter(batches);
    batches.sort_by_key(|(partition, _)| (0..count).contains(partition));

    let mut first_offsets = BTreeMap::new();
    for (partition, batch) in batches {
        first_offsets.insert(partition, cluster.produce(topic, partition, &batch).await?);
    }

    let place = |PlaceInBatch { partition, index }| {
        let offset = first_offsets[&partition] + index;
        json!({ "partition": partition, "offset": offset })
    };
    Ok(json!({ "records": places.into_iter().map(place).collect::<Value>() }))
}

fn new_record(record: ControlRecord) -> NewRecord {
    let bytes = |bytes: Option<Base64>| bytes.map(|bytes| bytes.0.into());
    NewRecord {
        key: bytes(record.key),
        value: bytes(record.value),
        headers: record
            .headers
            .into_iter()
            .map(|header| (header.key, bytes(header.value)))
            .collect(),
        timestamp: record.timestamp,
    }
}

/// Returns the result of a command that reads records.
pub(super) fn to_result(records: &[StoredRecord]) -> Value {
    let base64 = |bytes: Option<&[u8]>| bytes.map(|bytes| Base64(bytes.to_vec()));
    let records = records.iter().map(|record| ControlRecord {
        partition: Some(record.partition),
        offset: Some(record.offset),
        timestamp: Some(record.timestamp),
        key: base64(record.key.as_deref()),
        value: base64(record.value.as_deref()),
        headers: record
            .headers
            .iter()
            .map(|header| ControlHeader {
                key: header.key.to_string(),
                value: base64(header.value.as_deref()),
            })
            .collect(),
    });
    json!({ "records": records.collect::<Vec<_>>() })
}
