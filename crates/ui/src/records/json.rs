//! A record in the format of `milena consume -J`. Values stay strings, so that no digit and no key
//! is lost (behaviour ui_01).

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use milena::ConsumerRecord;
use milena::record::TimestampType;
use serde_json::{Value, json};

use super::decoding::{DecodeOutcome, DecodedPart, RecordDecoder};
use super::fields::FieldPath;

/// How many bytes of a value are shown in a list.
const ROW_BYTES: usize = 1024;
const MAX_COLUMNS: usize = 12;
const CELL_BYTES: usize = 200;
/// The size that is charged for each header, so that the byte limit also bounds the number of empty
/// headers.
const HEADER_OVERHEAD: usize = 16;

/// Cuts the key, the value and the list of headers at `limit` bytes each. Such a record has
/// `"cut":true`.
pub(super) fn record_json(record: &ConsumerRecord, decoder: &RecordDecoder, limit: usize) -> Value {
    let mut headers = Vec::new();
    let mut header_bytes = 0;
    for header in record.headers.iter() {
        // The header that crosses the limit is still included, as the last one. Otherwise a record
        // with a long stack trace would seem to have no headers.
        if header_bytes > limit {
            break;
        }
        header_bytes += HEADER_OVERHEAD
            + header.key.as_bytes().len()
            + header.value.as_deref().map_or(0, <[u8]>::len);
        let mut object = json!({});
        put_bytes(&mut object, "key", Some(header.key.as_bytes()), limit);
        put_bytes(&mut object, "value", header.value.as_deref(), limit);
        headers.push(object);
    }

    let is_create_time = record.timestamp_type == TimestampType::CreateTime;
    let mut object = json!({
        "topic": record.topic,
        "partition": record.partition,
        "offset": record.offset,
        "tstype": if is_create_time { "create" } else { "logappend" },
        "ts": record.timestamp,
        "headers": headers,
        "payload_len": record.value.as_deref().map(<[u8]>::len),
    });
    if header_bytes > limit {
        object["cut"] = true.into();
    }

    put_bytes(&mut object, "key", record.key.as_deref(), limit);
    put_bytes(&mut object, "payload", record.value.as_deref(), limit);
    put_decoded(&mut object, "key_schema", &decoder.key, limit);
    put_decoded(&mut object, "payload_schema", &decoder.value, limit);
    object
}

/// Returns a line of a list. `columns` are paths of fields or `header.NAME`, separated by commas.
/// They are read before the value is cut.
pub(super) fn row_line(record: &ConsumerRecord, decoder: &RecordDecoder, columns: &str) -> String {
    let mut object = record_json(record, decoder, ROW_BYTES);
    if !columns.is_empty() {
        let cells =
            columns.split(',').take(MAX_COLUMNS).map(|column| cell(record, decoder, column));
        object["cols"] = cells.collect();
    }
    format!("{object}\n")
}

/// Returns the start of the first field with this path, or of the last header with this name. Text
/// is in quotes.
fn cell(record: &ConsumerRecord, decoder: &RecordDecoder, column: &str) -> Option<String> {
    // Values often have a field called `header`, which is shown if the record has no such header.
    if let Some(header) = column.strip_prefix("header.").and_then(|name| record.headers.last(name))
    {
        let value = header.value?;
        return Some(format!(
            r#""{}""#,
            String::from_utf8_lossy(&value[..value.len().min(CELL_BYTES)])
        ));
    }

    let mut first: Option<&str> = None;
    decoder.content(record).visit_fields(
        FieldPath { text: column, ignores_case: false },
        &mut |json| {
            first = first.or(Some(json));
        },
    );
    first.map(|json| json[..json.floor_char_boundary(CELL_BYTES)].to_owned())
}

/// Adds the JSON of a part with a schema, or why it has none. The raw bytes stay beside it.
fn put_decoded(object: &mut Value, name: &str, part: &DecodedPart, limit: usize) {
    object[name] = match &part.outcome {
        DecodeOutcome::Plain | DecodeOutcome::NoRegistry => return,
        DecodeOutcome::Invalid(error) => json!({ "error": error }),
        DecodeOutcome::Unavailable(error) => json!({ "error": error, "retry": true }),
        DecodeOutcome::Decoded(schema) => {
            let text = String::from_utf8_lossy(part.json.trim_ascii_end());
            if text.len() > limit {
                object["cut"] = true.into();
            }
            let json = &text[..text.floor_char_boundary(limit)];
            json!({
                "id": schema.id,
                "format": schema.format,
                "message": schema.message.as_deref(),
                "json": json,
            })
        }
    };
}

fn put_bytes(object: &mut Value, name: &str, bytes: Option<&[u8]>, limit: usize) {
    let Some(bytes) = bytes else {
        object[name] = Value::Null;
        return;
    };
    if bytes.len() > limit {
        object["cut"] = true.into();
    }

    if let Ok(text) = str::from_utf8(bytes) {
        object[name] = text[..text.floor_char_boundary(limit)].into();
    } else {
        object[name] = STANDARD.encode(&bytes[..bytes.len().min(limit)]).into();
        object[format!("{name}_encoding")] = "base64".into();
    }
}
