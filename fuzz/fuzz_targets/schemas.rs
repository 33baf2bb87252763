//! What the targets for the three formats share.

use std::pin::pin;
use std::task::{Context, Poll, Waker};

use milena::ConsumerRecord;
use milena_schemas::dynamic::{JsonDecoder, JsonEncoder, Part};
use milena_schemas::{ParsedSchema, Result};

/// Returns a schema, a second schema, and a payload. A line `--` ends each schema.
pub fn split(data: &[u8]) -> Option<(&str, &str, &[u8])> {
    fn text(data: &[u8]) -> Option<(&str, &[u8])> {
        let end = data.windows(4).position(|window| window == b"\n--\n")?;
        Some((str::from_utf8(&data[..end]).ok()?, &data[end + 4..]))
    }
    let (first, rest) = text(data)?;
    let (second, payload) = text(rest)?;
    Some((first, second, payload))
}

/// Reads the payload as a record and as JSON. What the encoder writes, the decoder must read,
/// unless it exceeds a limit.
///
/// Returns the payloads, for more checks.
pub fn convert(schema: &ParsedSchema, payload: &[u8]) -> Vec<Vec<u8>> {
    let mut payloads = vec![payload.to_vec()];
    let Ok(decoder) = JsonDecoder::local(schema.clone(), None) else { return payloads };
    let encoder = JsonEncoder::local(schema.clone(), None).expect("the schema is checked");
    let printed = decode(&decoder, payload).unwrap_or_default();
    for json in [payload, &printed, encoder.example().as_bytes()] {
        let mut written = Vec::new();
        if encoder.encode(json, &mut written).is_err() {
            assert!(written.is_empty());
            continue;
        }
        if let Err(error) = decode(&decoder, &written) {
            let limits = [
                "nested",
                "more values",
                "grows",
                "recursion",
                "no valid",
                "out of range",
                "not found",
                "cannot serialize",
            ];
            assert!(limits.iter().any(|limit| error.to_string().contains(limit)), "{error}");
        }
        payloads.push(written);
    }
    payloads
}

fn decode(decoder: &JsonDecoder, payload: &[u8]) -> Result<Vec<u8>> {
    let mut record = ConsumerRecord::new("t", 0, 0);
    let mut out = Vec::new();
    record.value = Some(payload.to_vec().into());
    let poll = pin!(decoder.decode(&record, Part::Value, &mut out))
        .poll(&mut Context::from_waker(Waker::noop()));
    let Poll::Ready(result) = poll else { panic!("a local decoder waits") };
    result?;
    assert!(!out.contains(&b'\n'));
    serde_json::from_slice::<serde::de::IgnoredAny>(&out).expect("the decoder prints JSON");
    Ok(out)
}
