//! Milena's side of `schema-registry/compare.py`. Each line of the input is a request, and gets one
//! line of output.
//!
//! A request has `format` and `schema`, and then `json` to encode, or `data` in hex to print and to
//! encode again. For Avro, the data is also read through serde, with the schema in `reader` if
//! there is one.

use std::fmt;
use std::io::{self, Write};

use anyhow::Result;
use milena::ConsumerRecord;
use milena_schemas::dynamic::{JsonDecoder, JsonEncoder};
use milena_schemas::{Format, ParsedSchema, Part};
use serde::de::{MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value, json};

#[derive(Deserialize)]
struct Request {
    format: Format,
    schema: String,
    reader: Option<String>,
    json: Option<String>,
    data: Option<String>,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let mut last_schema = None;
    for line in io::stdin().lines() {
        let mut response = json!({});
        if let Err(error) =
            respond(serde_json::from_str(&line?)?, &mut last_schema, &mut response).await
        {
            response["error"] = error.to_string().into();
        }
        writeln!(io::stdout(), "{response}")?;
    }
    Ok(())
}

async fn respond(
    request: Request,
    last: &mut Option<JsonEncoder>,
    response: &mut Value,
) -> Result<()> {
    let encoder = match last.take().filter(|last| last.schema().text() == request.schema) {
        Some(encoder) => encoder,
        None => {
            JsonEncoder::local(ParsedSchema::parse(request.format, &request.schema, &[])?, None)?
        }
    };
    let encoder = last.insert(encoder);
    response["example"] = encoder.example().into();
    let mut json = request.json.map(String::into_bytes);
    if let Some(hex) = request.data {
        let data = (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16));
        let data = data.collect::<Result<Vec<_>, _>>()?;
        if request.format == Format::Avro {
            let reader = request
                .reader
                .map(|text| ParsedSchema::parse(Format::Avro, &text, &[]))
                .transpose()?;
            response["value"] = encoder.schema().read_avro::<Typed>(&data, reader.as_ref())?.0;
        }
        let mut record = ConsumerRecord::new("t", 0, 0);
        let printed = json.insert(Vec::new());
        record.value = Some(data.into());
        JsonDecoder::local(encoder.schema().clone(), None)?
            .decode(&record, Part::Value, printed)
            .await?;
        response["printed"] = str::from_utf8(printed)?.into();
    }
    if let Some(json) = json {
        let mut data = Vec::new();
        encoder.encode(&json, &mut data)?;
        response["data"] = hex(&data).into();
    }
    Ok(())
}

fn hex(bytes: &[u8]) -> String {
    format!("{:x}", bytes::Bytes::copy_from_slice(bytes))
}

/// An Avro value as JSON in which each scalar shows its type, like `Oracle.typed` in Java.
struct Typed(Value);

impl<'de> Deserialize<'de> for Typed {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        input.deserialize_any(TypedVisitor).map(Self)
    }
}

struct TypedVisitor;

macro_rules! visit_scalars {
    ($($method:ident($value:ident: $rust:ty) => $json:expr,)*) => {$(
        fn $method<E>(self, $value: $rust) -> Result<Value, E> {
            Ok($json.into())
        }
    )*};
}

impl<'de> Visitor<'de> for TypedVisitor {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an Avro value")
    }

    visit_scalars! {
        visit_bool(value: bool) => value,
        visit_i32(value: i32) => format!("int {value}"),
        visit_i64(value: i64) => format!("long {value}"),
        visit_f32(value: f32) => format!("float {:x}", value.to_bits()),
        visit_f64(value: f64) => format!("double {:x}", value.to_bits()),
        visit_str(value: &str) => format!("text {value}"),
        visit_bytes(value: &[u8]) => format!("bytes {}", hex(value)),
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut input: A) -> Result<Value, A::Error> {
        let mut items = Vec::new();
        while let Some(Typed(item)) = input.next_element()? {
            items.push(item);
        }
        Ok(items.into())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut input: A) -> Result<Value, A::Error> {
        let mut members = Map::new();
        while let Some((key, Typed(value))) = input.next_entry()? {
            members.insert(key, value);
        }
        Ok(members.into())
    }
}
