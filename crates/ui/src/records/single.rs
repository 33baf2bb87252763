//! Reads or produces one record.

use std::time::{Duration, Instant};

use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, Query, State};
use axum::response::{IntoResponse as _, Response};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use milena::consumer::StartAt;
use milena::record::Header;
use milena::{Consumer, ConsumerRecord, Producer, Record, TopicPartition};
use serde::Deserialize;
use serde_json::json;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::timeout;

use super::access::{SHORT_POLL_MS, offsets_at, read_from};
use super::decoding::RecordDecoder;
use super::json::record_json;
use crate::app::{App, AppState, millis};
use crate::http::{ApiError, ApiResult, stream};
use crate::schemas::WriterSchema;
use crate::topics::{count_partitions, find_topic};

const PART_BYTES: usize = 16 << 10;
const FETCH_TIMEOUT: Duration = Duration::from_secs(20);

type RecordPath = Path<(String, i32, i64)>;

#[derive(Deserialize)]
pub(crate) struct ByteRange {
    #[serde(default)]
    offset: usize,
    length: Option<usize>,
}

pub(crate) async fn get(
    State(app): AppState,
    path: RecordPath,
    Query(range): Query<ByteRange>,
) -> ApiResult<Response> {
    let permit = app.records.admit_reader().await?;
    let record = read(&app, path).await?;

    let mut decoder = RecordDecoder::new(&app);
    decoder.decode(&record).await;
    let json = record_json(&record, &decoder, range.length.unwrap_or(usize::MAX));
    Ok(send_in_parts("application/json", json.to_string().into(), permit))
}

pub(crate) async fn value(
    State(app): AppState,
    path: RecordPath,
    Query(range): Query<ByteRange>,
) -> ApiResult<Response> {
    let permit = app.records.admit_reader().await?;
    let value = read(&app, path).await?.value.unwrap_or_default();
    let mut part = value.slice(range.offset.min(value.len())..);
    part.truncate(range.length.unwrap_or(usize::MAX));

    // A browser must never show these bytes as a page (behaviour ui_29).
    Ok((
        [("content-disposition", "attachment")],
        send_in_parts("application/octet-stream", part, permit),
    )
        .into_response())
}

/// Streams `body`, and holds the reader's permit for as long as the body is in memory. Otherwise
/// clients that do not read their responses could fill the memory.
fn send_in_parts(
    content_type: &'static str,
    body: Bytes,
    permit: OwnedSemaphorePermit,
) -> Response {
    let length = [("content-length", body.len().to_string())];
    let response = stream(content_type, move |out| async move {
        let _permit = permit;
        for part in body.chunks(PART_BYTES) {
            // Copy each part, because a slice would keep the whole body in memory. If sending times
            // out, just stop: the client sees from content-length that bytes are missing.
            if out.send(Bytes::copy_from_slice(part)).await.is_err() {
                break;
            }
        }
        Ok(())
    });
    (length, response).into_response()
}

async fn read(app: &App, Path((topic, id, offset)): RecordPath) -> ApiResult<ConsumerRecord> {
    let missing = || {
        ApiError::not_found(&format!(
            "record at offset {offset} of {topic}-{id}: it was deleted, was never written, or is \
             a transaction marker"
        ))
    };
    find_topic(app, &topic).await?.partition(id).ok_or_else(missing)?;

    let mut consumer = app.config.consumer(SHORT_POLL_MS)?;
    let partition = [TopicPartition::new(topic.as_str(), id)];
    let start = offsets_at(&consumer, &partition, StartAt::Beginning).await?.remove(&id);
    let end = offsets_at(&consumer, &partition, StartAt::End).await?.remove(&id);
    if !(start..end).contains(&Some(offset)) {
        return Err(missing());
    }

    first_record(&mut consumer, &partition[0], offset..offset + 1).await?.ok_or_else(missing)
}

/// Returns the first record in `offsets`, which must be in the log.
pub(crate) async fn first_record(
    consumer: &mut Consumer,
    partition: &TopicPartition,
    offsets: std::ops::Range<i64>,
) -> ApiResult<Option<ConsumerRecord>> {
    read_from(consumer, [(partition.clone(), StartAt::Offset(offsets.start))])?;
    let silent = |_| {
        ApiError::unavailable(format!(
            "the leader of {partition} has not answered for {FETCH_TIMEOUT:?}"
        ))
    };

    while let Some(records) = timeout(FETCH_TIMEOUT, consumer.poll()).await.map_err(silent)?? {
        let first = records.iter().next().transpose()?;
        if first.is_some() || records.next_offset >= offsets.end {
            return Ok(first.filter(|record| offsets.contains(&record.offset)));
        }
    }
    Ok(None)
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewRecord {
    key: Option<String>,
    key_encoding: Option<TextEncoding>,
    /// With a schema, the text is JSON.
    key_schema: Option<WriterSchema>,
    // The field is mandatory, so that a mistake does not become a tombstone.
    #[serde(deserialize_with = "Option::deserialize")]
    payload: Option<String>,
    payload_encoding: Option<TextEncoding>,
    payload_schema: Option<WriterSchema>,
    #[serde(default)]
    headers: Vec<NewHeader>,
    partition: Option<i32>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewHeader {
    key: String,
    value: Option<String>,
    value_encoding: Option<TextEncoding>,
}

#[derive(Deserialize, Clone, Copy)]
#[serde(rename_all = "lowercase")]
enum TextEncoding {
    Base64,
}

fn decode(
    what: &str,
    text: Option<String>,
    encoding: Option<TextEncoding>,
) -> ApiResult<Option<Vec<u8>>> {
    let bytes = text.map(|text| match encoding {
        None => Ok(text.into_bytes()),
        Some(TextEncoding::Base64) => STANDARD.decode(text),
    });
    bytes
        .transpose()
        .map_err(|error| ApiError::invalid(format!("{what} is not valid base64: {error}")))
}

pub(crate) async fn produce(
    State(app): AppState,
    Path(topic): Path<String>,
    Json(mut new): Json<NewRecord>,
) -> ApiResult {
    let partitions = count_partitions(&app, &topic).await?;
    let exists = |id: i32| usize::try_from(id).is_ok_and(|id| id < partitions);
    if let Some(id) = new.partition.filter(|id| !exists(*id)) {
        return Err(ApiError::not_found(&format!("partition {id} in topic {topic}")));
    }

    let mut key = decode("the key", new.key, new.key_encoding)?;
    let mut value = decode("the value", new.payload, new.payload_encoding)?;
    for (what, bytes, schema, id_header) in [
        ("the key", &mut key, new.key_schema, "__key_schema_id"),
        ("the value", &mut value, new.payload_schema, "__value_schema_id"),
    ] {
        if let (Some(json), Some(schema)) = (bytes, schema) {
            *json = schema.encode(&app, what, json).await?;
            // Remove a copied schema id header. It would take precedence over the new id, which
            // readers would then mistake for data.
            new.headers.retain(|header| header.key != id_header);
        }
    }

    let mut decoded = Vec::new();
    for header in new.headers {
        decoded.push((header.key, decode("a header", header.value, header.value_encoding)?));
    }
    let headers: Vec<_> =
        decoded.iter().map(|(key, value)| Header { key, value: value.as_deref() }).collect();

    let mut record = Record::to(&topic).headers(&headers);
    record.key = key.as_deref();
    record.value = value.as_deref();
    record.partition = new.partition;

    // A missing permission can fail a producer permanently. The next record gets a new one, because
    // the user may have been granted it by then.
    let discard_producer = |_: &milena::Error| drop(app.records.producer.lock().take());
    let producer = producer_for(&app, &topic, partitions).await.inspect_err(discard_producer)?;
    let delivery = producer.send(record).await.inspect_err(discard_producer)?;
    let sent_at = Instant::now();
    let placed = delivery.await.inspect_err(discard_producer).map_err(explain_failed_delivery)?;

    app.records.expire_histograms(&topic);
    app.topic_stats.expire(&topic);
    Ok(Json(json!({
        "partition": placed.partition,
        "offset": placed.offset,
        "wait_ms": millis(sent_at.elapsed()),
    })))
}

/// Adds whether the user can safely send the record again.
fn explain_failed_delivery(error: milena::Error) -> ApiError {
    let outcome = if error.maybe_written() {
        "the record may have been written, so look for it before you send it again"
    } else {
        "the record was not written"
    };
    let cause = ApiError::from(error);
    let message = format!("{outcome}: {}", cause.message);
    cause.with_message(message)
}

/// Returns a producer that chooses among all `partitions` of the topic.
///
/// A producer keeps its metadata for five minutes. If the topic has grown from 1 to 7 partitions
/// meanwhile, it would send every key to partition 0, where a tombstone misses the records that
/// other producers have written since. So such a producer is replaced (behaviour ui_45).
async fn producer_for(app: &App, topic: &str, partitions: usize) -> milena::Result<Producer> {
    let producer = shared_producer(app)?;
    if producer.partitions_for(topic).await?.len() == partitions {
        return Ok(producer);
    }

    let producer = app.config.producer()?;
    *app.records.producer.lock() = Some(producer.clone());
    Ok(producer)
}

fn shared_producer(app: &App) -> milena::Result<Producer> {
    let mut shared = app.records.producer.lock();
    let producer = match &*shared {
        Some(producer) => producer.clone(),
        None => app.config.producer()?,
    };
    Ok(shared.insert(producer).clone())
}
