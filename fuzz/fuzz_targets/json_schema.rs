//! Parses a JSON Schema with a reference, and converts a payload with it.

#![no_main]

mod schemas;

use libfuzzer_sys::fuzz_target;
use milena_schemas::{Format, ParsedSchema};

fuzz_target!(|data: &[u8]| {
    let Some((text, other, payload)) = schemas::split(data) else { return };
    let references =
        Vec::from_iter((!other.is_empty()).then(|| ("other.json".to_owned(), other.to_owned())));
    if let Ok(schema) = ParsedSchema::parse(Format::Json, text, &references) {
        schemas::convert(&schema, payload);
    }
});
