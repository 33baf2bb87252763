//! Record batches in conversations. A request describes its batch as a struct, and a response has a
//! summary of its batches.

use anyhow::{Result, bail};
use bytes::Bytes;
use milena_protocol::records::{
    BATCH_HEADER_LEN, BatchBuilder, BatchHeader, RecordBatches, Seal, TimestampType,
};
use serde_json::Value;

/// The fields of a description, in the form of `layouts.jsonl`, so that they get boundary values
/// like all others.
pub(super) const LAYOUT: &str = r#"["records", [
    ["key", "string", false, [0, 99], 0, null, null],
    ["value_bytes", "int16", false, [0, 99], null, null, 0],
    ["timestamp", "int64", false, [0, 99], null, null, 0],
    ["codec", "string", false, [0, 99], null, null, "none"],
    ["producer_id", "int64", false, [0, 99], null, null, -1],
    ["producer_epoch", "int16", false, [0, 99], null, null, -1],
    ["sequence", "int32", false, [0, 99], null, null, -1],
    ["transactional", "bool", false, [0, 99], null, null, false],
    ["damage", "string", false, [0, 99], null, null, ""]
]]"#;

/// The number of records in each batch.
pub(super) const RECORDS: i64 = 2;

/// The checksum covers the bytes from here on.
const ATTRIBUTES_AT: usize = 21;

pub(super) fn build(description: &Value) -> Result<Bytes> {
    let number = |name, default| description.get(name).and_then(Value::as_i64).unwrap_or(default);
    let damage = description["damage"].as_str().unwrap_or_default();
    let value = vec![b'v'; number("value_bytes", 0).try_into().unwrap_or(0)];
    let mut builder = BatchBuilder::new(Vec::new());
    for index in 0..if damage == "no records" { 0 } else { RECORDS } {
        let key = description["key"].as_str().map(str::as_bytes);
        builder.append(number("timestamp", 0).saturating_add(index), key, Some(&value), &[]);
    }
    let codec = description["codec"].as_str().unwrap_or("none").parse()?;
    let mut bytes = builder.compress(codec, None, Vec::new())?.seal(Seal {
        producer_id: number("producer_id", -1),
        producer_epoch: number("producer_epoch", -1) as i16,
        base_sequence: number("sequence", -1) as i32,
        transactional: description["transactional"] == true,
        control: damage == "control",
        ..Seal::default()
    });
    match damage {
        "" | "no records" | "control" => {}
        "no bytes" => bytes.clear(),
        "half a header" => bytes.truncate(BATCH_HEADER_LEN / 2),
        "last byte missing" => _ = bytes.pop(),
        "extra byte" => bytes.push(0),
        "two batches" => bytes.extend_from_within(..),
        "checksum" => bytes[ATTRIBUTES_AT - 1] ^= 1,
        _ => damage_header(&mut bytes, damage)?,
    }
    Ok(bytes.into())
}

/// Changes a field of the header, and corrects the checksum.
fn damage_header(bytes: &mut [u8], damage: &str) -> Result<()> {
    let mut header = BatchHeader::parse(bytes)?;
    match damage {
        "old format" => header.magic = 1,
        "unknown format" => header.magic = 3,
        "negative length" => header.batch_length = -1,
        "base offset" => header.base_offset = 5,
        "record count" => header.record_count += 1,
        "offset delta" => header.last_offset_delta += 1,
        "max timestamp" => header.max_timestamp = 1,
        "append time" => {
            header.attributes = header.attributes.with_timestamp_type(TimestampType::LogAppendTime);
        }
        _ => bail!("unknown damage `{damage}`"),
    }
    header.crc =
        crc32c::crc32c(&[&header.to_bytes()[ATTRIBUTES_AT..], &bytes[BATCH_HEADER_LEN..]].concat());
    bytes[..BATCH_HEADER_LEN].copy_from_slice(&header.to_bytes());
    Ok(())
}

/// Returns the offsets, the attributes, the producer epoch and the sequence number of each whole
/// batch.
pub(super) fn describe(records: Bytes) -> Result<String> {
    let mut described = Vec::new();
    for batch in RecordBatches::new(records) {
        let batch = batch?;
        batch.check_crc()?;
        let header @ BatchHeader { base_offset, attributes, producer_epoch, base_sequence, .. } =
            batch.header();
        let last = header.last_offset();
        let attributes = attributes.0;
        described
            .push(format!("{base_offset}-{last} {attributes:#x} {producer_epoch}/{base_sequence}"));
    }
    Ok(described.join(", "))
}
