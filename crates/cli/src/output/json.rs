//! Prints records as JSON, one object per line, for tools such as `jq`.

use std::io::{self, Write};

use base64::display::Base64Display;
use base64::engine::general_purpose::{GeneralPurpose, STANDARD};
use milena::ConsumerRecord;
use milena::record::TimestampType;

use super::decoded::{DecodedPart, DecodedRecord};

/// Writes one object and a newline. The field names are those of `kcat -J`. Bytes that are not
/// UTF-8 are written in base64, with an additional field: `"payload_encoding":"base64"`.
///
/// # Errors
/// An error of `out`.
pub(crate) fn write_record(
    out: &mut impl Write,
    record: &ConsumerRecord,
    decoded: &DecodedRecord,
) -> io::Result<()> {
    out.write_all(b"{\"topic\":")?;
    serde_json::to_writer(&mut *out, &*record.topic)?;

    let kind = match record.timestamp_type {
        TimestampType::CreateTime => "create",
        TimestampType::LogAppendTime => "logappend",
    };
    write!(
        out,
        ",\"partition\":{},\"offset\":{},\"tstype\":\"{kind}\",\"ts\":{},\"headers\":[",
        record.partition, record.offset, record.timestamp
    )?;

    for (index, header) in record.headers.iter().enumerate() {
        out.write_all(if index == 0 { b"{" } else { b",{" })?;
        write_bytes(out, "key", Some(header.key.as_bytes()))?;
        out.write_all(b",")?;
        write_bytes(out, "value", header.value.as_deref())?;
        out.write_all(b"}")?;
    }

    out.write_all(b"],")?;
    write_part(out, "key", record.key.as_deref(), &decoded.key)?;
    out.write_all(b",")?;
    write_part(out, "payload", record.value.as_deref(), &decoded.value)?;
    out.write_all(b"}\n")
}

/// Writes the JSON of a key or value with its schema id, or else its bytes, with the error if there
/// is one.
fn write_part(
    out: &mut impl Write,
    name: &str,
    raw: Option<&[u8]>,
    decoded: &DecodedPart,
) -> io::Result<()> {
    if decoded.json.is_empty() {
        write_bytes(out, name, raw)?;
    } else {
        write!(out, "\"{name}\":")?;
        out.write_all(&decoded.json)?;
        write!(out, ",\"{name}_encoding\":\"json\"")?;
    }

    if let Some(id) = decoded.schema_id {
        write!(out, ",\"{name}_schema_id\":{id}")?;
    }
    if let Some(error) = &decoded.error {
        write!(out, ",\"{name}_error\":")?;
        serde_json::to_writer(out, error)?;
    }
    Ok(())
}

/// Writes `"name":` and a string or null, and the encoding if it is base64.
fn write_bytes(out: &mut impl Write, name: &str, bytes: Option<&[u8]>) -> io::Result<()> {
    write!(out, "\"{name}\":")?;
    let Some(bytes) = bytes else { return out.write_all(b"null") };

    match std::str::from_utf8(bytes) {
        Ok(text) => Ok(serde_json::to_writer(out, text)?),
        Err(_) => write!(out, "\"{}\",\"{name}_encoding\":\"base64\"", in_base64(bytes)),
    }
}

fn in_base64(bytes: &[u8]) -> Base64Display<'_, 'static, GeneralPurpose> {
    Base64Display::new(bytes, &STANDARD)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn printed(record: &ConsumerRecord) -> String {
        let mut out = Vec::new();
        write_record(&mut out, record, &DecodedRecord::default()).unwrap();
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn text_is_text_and_null_is_null() {
        let mut record = ConsumerRecord::new("q\"x", 1, 7);
        record.value = Some("a\n\"é\"".into());
        assert_eq!(
            printed(&record),
            "{\"topic\":\"q\\\"x\",\"partition\":1,\"offset\":7,\"tstype\":\"create\",\"ts\":-1,\"headers\":[],\
             \"key\":null,\"payload\":\"a\\n\\\"é\\\"\"}\n"
        );
    }

    #[test]
    fn other_bytes_are_marked() {
        let mut record = ConsumerRecord::new("t", 1, 7);
        record.timestamp_type = TimestampType::LogAppendTime;
        record.key = Some((&b"\xff\x00"[..]).into());
        record.value = Some((&b"\xfe"[..]).into());
        let line = printed(&record);
        let json: serde_json::Value = serde_json::from_str(&line).unwrap();
        assert_eq!(json["key"], "/wA=");
        assert_eq!(json["key_encoding"], "base64");
        assert_eq!(json["payload"], "/g==");
        assert_eq!(json["payload_encoding"], "base64");
        assert_eq!(json["tstype"], "logappend");
    }
}
