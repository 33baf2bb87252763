//! Records go from Confluent's serializers for Python to ours, and back.
//!
//! With `KARAPACE_URL`, the test uses that registry, and only ids in the prefix.
//! `schema-registry/run.py serve-karapace` starts one.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, anyhow};
use milena::ConsumerRecord;
use milena::producer::Serializer;
use milena::record::{Header, Headers};
use milena_broker::EmbeddedCluster;
use milena_interop::Client;
use milena_schemas::dynamic::{JsonDecoder, JsonEncoder};
use milena_schemas::server::{ClusterBuilderExt, ClusterExt};
use milena_schemas::{
    AvroDeserializer, AvroSerializer, Format, JsonDeserializer, JsonSerializer, ParsedSchema, Part,
    ProtobufDeserializer, ProtobufSerializer, SchemaRegistry, Version,
};
use serde::{Deserialize, Serialize, Serializer as SerdeSerializer};
use serde_json::{Value, json};
use tokio::task::block_in_place;

const MESSAGE: &str = "shop.Shop.Order";
const PLACE_PROTO: &str = r#"syntax = "proto3"; package shop; message Place { string city = 1; }"#;
const ORDER_PROTO: &str = r#"syntax = "proto3";
package shop;
import "place.proto";
import "google/protobuf/timestamp.proto";
message Other {}
message Shop {
  message Order {
    google.protobuf.Timestamp at = 1;
    repeated Place places = 2;
    oneof payment { sint64 cash = 3; string card = 4; }
  }
}"#;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Order {
    id: String,
    at: i64,
    day: i32,
    #[serde(serialize_with = "as_bytes")]
    price: Vec<u8>,
    state: State,
    payments: Vec<Payment>,
    places: BTreeMap<String, Option<Place>>,
}

fn as_bytes<S: SerdeSerializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes)
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
enum State {
    New,
    Paid,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Payment {
    Null,
    Cash(i64),
    Card { last: String },
}

#[derive(Clone, PartialEq, Serialize, Deserialize, prost::Message)]
struct Place {
    #[prost(string, tag = "1")]
    city: String,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Timestamp {
    #[prost(int64, tag = "1")]
    seconds: i64,
    #[prost(int32, tag = "2")]
    nanos: i32,
}

#[derive(Clone, PartialEq, prost::Message)]
struct ProtobufOrder {
    #[prost(message, optional, tag = "1")]
    at: Option<Timestamp>,
    #[prost(message, repeated, tag = "2")]
    places: Vec<Place>,
    #[prost(oneof = "ProtobufPayment", tags = "3, 4")]
    payment: Option<ProtobufPayment>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
enum ProtobufPayment {
    #[prost(sint64, tag = "3")]
    Cash(i64),
    #[prost(string, tag = "4")]
    Card(String),
}

fn hex(bytes: &[u8]) -> String {
    bytes
        .iter()
        .flat_map(|byte| [byte >> 4, byte & 15])
        .filter_map(|digit| char::from_digit(digit.into(), 16))
        .collect()
}

fn record_of(line: &str) -> Result<ConsumerRecord> {
    let bytes = |hex: &str| {
        (0..hex.len())
            .step_by(2)
            .map(|at| u8::from_str_radix(&hex[at..at + 2], 16))
            .collect::<Result<Vec<_>, _>>()
    };
    let [format, header, value] = Vec::from_iter(line.split(' '))[..] else {
        return Err(anyhow!("no record: {line}"));
    };
    let mut record = ConsumerRecord::new(format, 0, 0);
    record.value = Some(bytes(value)?.into());
    if !header.is_empty() {
        record.headers =
            Headers::default().with(&[Header::new("__value_schema_id", &bytes(header)?)]);
    }
    Ok(record)
}

async fn line_of<T: Sync>(
    format: Format,
    serializer: &impl Serializer<T>,
    value: &T,
) -> Result<String> {
    let topic = format!("rust-{format}");
    let record =
        serializer.serialize_record(milena::Record::to(&topic), Part::Value, value).await?;
    let header = record.headers.last("__value_schema_id").and_then(|header| header.value);
    Ok(format!(
        "{format} {} {}\n",
        hex(&header.unwrap_or_default()),
        hex(&record.value.unwrap_or_default())
    ))
}

async fn check_round_trip(url: &str, place: &str) -> Result<()> {
    let Some(mut python) = block_in_place(|| Client::ConfluentSerializers.start(&[url, place]))?
    else {
        return Ok(());
    };
    let mut next =
        || record_of(&block_in_place(|| python.next_line())?.with_context(|| python.tail())?);
    let [avro, json, protobuf] = [next()?, next()?, next()?];
    assert_eq!(avro.headers.is_empty(), place == "prefix");
    let registry = SchemaRegistry::from_settings([
        ("schema.registry.url", url),
        ("value.schema.id.serializer", &format!("{place}SchemaIdSerializer")),
    ])?;
    let city = Place { city: "Évora".into() };

    let order = Order {
        id: "00000000-0000-0000-0000-000000000001".into(),
        at: 1_896_091_200_000_005,
        day: -1,
        price: (-1_230i16).to_be_bytes().into(),
        state: State::Paid,
        payments: vec![Payment::Null, Payment::Cash(1 << 40), Payment::Card { last: "42".into() }],
        places: [("from".into(), None), ("to".into(), Some(city.clone()))].into(),
    };
    assert_eq!(AvroDeserializer::new(&registry).value::<Order>(&avro).await?, order);
    let schema = registry.version("python-AVRO-value", Version::Latest).await?.schema;
    python.write(&line_of(Format::Avro, &AvroSerializer::new(&registry, schema)?, &order).await?);
    let avro_json = json!({
        "id": order.id,
        "at": "2030-01-31T12:00:00.000005Z",
        "day": "1969-12-31",
        "price": "-12.30",
        "state": "PAID",
        "payments": [null, 1i64 << 40, {"last": "42"}], "places": {"from": null, "to": city},
    });

    let plain = json!({"at": "2030-01-31T12:00:00Z", "payments": [null, 1i64 << 40, city]});
    assert_eq!(JsonDeserializer::new(&registry).value::<Value>(&json).await?, plain);
    let writer = JsonSerializer::new(
        &registry,
        registry.version("python-JSON-value", Version::Latest).await?.schema,
    )?;
    python.write(&line_of(Format::Json, &writer, &plain).await?);
    assert!(
        line_of(Format::Json, &writer, &json!({"payments": [{}]})).await.is_err(),
        "the reference requires a city"
    );

    let protobuf_json = json!({
        "@type": MESSAGE,
        "at": "1970-01-01T00:01:00.000005Z",
        "places": [city],
        "cash": -(1i64 << 40),
    });
    let at = Some(Timestamp { seconds: 60, nanos: 5_000 });
    let order =
        ProtobufOrder { at, places: vec![city], payment: Some(ProtobufPayment::Cash(-(1 << 40))) };
    assert_eq!(
        ProtobufDeserializer::new(&registry, MESSAGE).value::<ProtobufOrder>(&protobuf).await?,
        order
    );
    let parsed = ParsedSchema::parse(
        Format::Protobuf,
        ORDER_PROTO,
        &[("place.proto".into(), PLACE_PROTO.into())],
    )?;
    let writer =
        ProtobufSerializer::new(&registry, registry.register_imports(&parsed).await?, MESSAGE)?;
    python.write(&line_of(Format::Protobuf, &writer, &order).await?);

    for (record, expected) in [(avro, avro_json), (json, plain), (protobuf, protobuf_json)] {
        let mut printed = Vec::new();
        let mut written = Vec::new();
        let info = JsonDecoder::new(&registry).decode(&record, Part::Value, &mut printed).await?;
        assert_eq!(serde_json::from_slice::<Value>(&printed)?, expected);
        let subject = format!("python-{}-value", record.topic);
        JsonEncoder::for_subject(&registry, &subject, Version::Latest, info.message.as_deref())
            .await?
            .encode(&printed, &mut written)?;
        python.write(&format!("{}  {}\n", record.topic, hex(&written)));
    }
    assert_eq!(block_in_place(|| python.finish())?, ["equal"; 6]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn schemas_12_records_go_from_python_to_rust_and_back() -> Result<()> {
    if let Ok(url) = std::env::var("KARAPACE_URL") {
        return check_round_trip(&url, "prefix").await;
    }
    let cluster = EmbeddedCluster::builder().brokers(1).schema_registry().start().await?;
    for place in ["prefix", "header"] {
        check_round_trip(&cluster.schema_registry_url().context("no registry")?, place).await?;
    }
    Ok(())
}
