//! Parses a writer's and a reader's Avro schema, and reads a payload with them: as JSON, and into a
//! serde type.

#![no_main]

mod schemas;

use libfuzzer_sys::fuzz_target;
use milena_schemas::{Format, ParsedSchema};
use serde_json::Value;

fuzz_target!(|data: &[u8]| {
    let Some((writer, reader, payload)) = schemas::split(data) else { return };
    let Ok(writer) = ParsedSchema::parse(Format::Avro, writer, &[]) else { return };
    let reader = ParsedSchema::parse(Format::Avro, reader, &[]).ok();
    for payload in schemas::convert(&writer, payload) {
        let _ = writer.read_avro::<Value>(&payload, None);
        let _ = writer
            .read_avro::<serde::de::IgnoredAny>(&payload, Some(reader.as_ref().unwrap_or(&writer)));
    }
});
