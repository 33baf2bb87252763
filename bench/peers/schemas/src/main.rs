//! Writes and reads the earthquakes as Avro and Protobuf: with the bare libraries, with Milena, and with two other clients.
//!
//! Start `milena broker --memory --schema-registry 8081`, and then `cargo run --release -- http://localhost:8081`.
//!
//! All schemas are known before the clock starts. The contestants take turns, and each turn is measured in the CPU time of the thread.

use std::error::Error;
use std::hint::black_box;

use apache_avro::reader::datum::GenericDatumReader;
use apache_avro::writer::datum::GenericDatumWriter;
use milena::ConsumerRecord;
use milena::producer::{Serialized, Serializer};
use milena_schemas::{
    AvroDeserializer, AvroSerializer, Format, Part, ProtobufDeserializer, ProtobufSerializer, Schema,
    SchemaRegistry,
};
use prost14::Message as _;
use schema_registry_client::rest::client_config::ClientConfig;
use schema_registry_client::rest::schema_registry_client::{Client as _, SchemaRegistryClient};
use schema_registry_client::serdes::config::{DeserializerConfig, SchemaSelector, SerializerConfig};
use schema_registry_client::serdes::serde::{
    SerdeFormat, SerdeType, SerializationContext, SubjectNameStrategyType,
};
use schema_registry_client::serdes::{avro as client_avro, protobuf as client_protobuf};
use schema_registry_converter::async_impl::avro::{AvroDecoder, AvroEncoder};
use schema_registry_converter::async_impl::proto_raw::{ProtoRawDecoder, ProtoRawEncoder};
use schema_registry_converter::async_impl::schema_registry::SrSettings;
use schema_registry_converter::schema_registry_common::SubjectNameStrategy;
use serde::{Deserialize, Serialize};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

const DATA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../examples/data");
const MESSAGE: &str = "quakes.Earthquake";
const TURNS: usize = 21;
const CONTESTANTS: [&str; 4] =
    ["the bare library", "Milena", "schema_registry_converter", "schema-registry-client"];

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Earthquake {
    id: String,
    net: String,
    time: i64,
    mag: f64,
    place: Option<String>,
    lon: f64,
    lat: f64,
    depth_km: f64,
}

/// One message for two versions of prost.
macro_rules! message {
    ($(#[$attribute:meta])* $name:ident) => {
        #[derive(Clone, PartialEq, Deserialize)]
        $(#[$attribute])*
        struct $name {
            #[prost(string, tag = "1")]
            id: String,
            #[prost(string, tag = "2")]
            net: String,
            #[prost(int64, tag = "3")]
            time: i64,
            #[prost(double, tag = "4")]
            mag: f64,
            #[prost(string, tag = "5")]
            place: String,
            #[prost(double, tag = "6")]
            lon: f64,
            #[prost(double, tag = "7")]
            lat: f64,
            #[prost(double, tag = "8")]
            depth_km: f64,
        }
    };
}
message!(
    #[derive(prost14::Message)]
    #[prost(prost_path = "::prost14")]
    Quake
);
message!(
    #[derive(prost::Message)]
    OldQuake
);

fn thread_nanos() -> f64 {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `time` is valid for the call.
    assert_eq!(unsafe { libc::clock_gettime(libc::CLOCK_THREAD_CPUTIME_ID, &raw mut time) }, 0);
    time.tv_sec as f64 * 1e9 + time.tv_nsec as f64
}

/// Each contestant is a pair of expressions for the record `$i`: its work, and what the result must equal.
macro_rules! contest {
    ($name:literal, $count:expr, $i:ident, $(($work:expr, $expected:expr)),+ $(,)?) => {{
        for $i in 0..$count {
            $(assert_eq!($work, $expected, "{}", $name);)+
        }
        let mut turns = Vec::new();
        for _ in 0..TURNS {
            turns.push([$({
                // The first pass fills the CPU's caches again.
                let mut started_at = 0.0;
                for _ in 0..2 {
                    started_at = thread_nanos();
                    for $i in 0..$count {
                        black_box($work);
                    }
                }
                (thread_nanos() - started_at) / $count as f64
            }),+]);
        }
        report($name, &turns);
    }};
}

fn report(name: &str, turns: &[[f64; 4]]) {
    let median = |of: &dyn Fn(&[f64; 4]) -> f64| {
        let mut all = Vec::from_iter(turns.iter().map(of));
        all.sort_by(f64::total_cmp);
        all[all.len() / 2]
    };
    let cell = |index: usize| {
        format!("{:.0} ns ({:.2})", median(&|turn| turn[index]), median(&|turn| turn[index] / turn[0]))
    };
    println!("| {name} | {} |", [0, 1, 2, 3].map(cell).join(" | "));
}

fn read_lines<T: serde::de::DeserializeOwned>() -> Result<Vec<T>> {
    let text = std::fs::read_to_string(format!("{DATA}/earthquakes.jsonl"))?;
    Ok(text.lines().map(serde_json::from_str).collect::<serde_json::Result<_>>()?)
}

async fn records<T>(
    serializer: &impl Serializer<T>,
    topic: &str,
    values: &[T],
) -> Result<(Vec<ConsumerRecord>, Vec<Vec<u8>>)> {
    let (mut records, mut bytes) = (Vec::new(), Vec::new());
    for value in values {
        let (mut record, mut out) = (ConsumerRecord::new(topic, 0, 0), Serialized::with_buffer(Vec::new()));
        serializer.serialize(topic, Part::Value, value, &mut out).await.map_err(|error| error.to_string())?;
        record.value = Some(out.bytes.clone().into());
        records.push(record);
        bytes.push(out.bytes);
    }
    Ok((records, bytes))
}

/// The cheapest settings of schema-registry-client. With its defaults, it registers the schema again for each record.
fn client_settings(
    topic: &str,
    serde_format: SerdeFormat,
) -> (SerializerConfig, DeserializerConfig, SerializationContext) {
    let subject_name_strategy_type = SubjectNameStrategyType::Topic;
    (
        SerializerConfig {
            subject_name_strategy_type,
            auto_register_schemas: false,
            use_schema: Some(SchemaSelector::LatestVersion),
            ..Default::default()
        },
        DeserializerConfig { subject_name_strategy_type, ..Default::default() },
        SerializationContext {
            topic: topic.to_owned(),
            serde_type: SerdeType::Value,
            serde_format,
            headers: None,
        },
    )
}

async fn avro(url: &str) -> Result<()> {
    let (topic, quakes) = ("quakes-avro", read_lines::<Earthquake>()?);
    let text = std::fs::read_to_string(format!("{DATA}/earthquake.avsc"))?;
    let schema = apache_avro::Schema::parse_str(&text)?;
    let (bare_writer, bare_reader) =
        (GenericDatumWriter::builder(&schema).build()?, GenericDatumReader::builder(&schema).build()?);

    let registry = SchemaRegistry::new(url)?;
    let (writer, reader) =
        (AvroSerializer::new(&registry, Schema::new(Format::Avro, &text))?, AvroDeserializer::new(&registry));
    let (records, bytes) = records(&writer, topic, &quakes).await?;

    let (encoder, decoder) =
        (AvroEncoder::new(SrSettings::new(url.into())), AvroDecoder::new(SrSettings::new(url.into())));
    let strategy = SubjectNameStrategy::TopicNameStrategy(topic.into(), false);

    let client = SchemaRegistryClient::new(ClientConfig::new(vec![url.into()]));
    let (write_config, read_config, context) = client_settings(topic, SerdeFormat::Avro);
    let own = schema_registry_client::rest::models::Schema {
        schema_type: Some("AVRO".into()),
        references: None,
        metadata: None,
        rule_set: None,
        schema: text,
    };
    let client_writer = client_avro::AvroSerializer::new(&client, Some(&own), None, write_config)?;
    let client_reader = client_avro::AvroDeserializer::new(&client, None, read_config)?;

    let (mut buffer, mut out) = (Vec::new(), Serialized::with_buffer(Vec::new()));
    contest!(
        "write Avro",
        quakes.len(),
        i,
        (
            {
                buffer.clear();
                bare_writer.write_ser(&mut buffer, &quakes[i])?;
                &buffer[..]
            },
            &bytes[i][5..]
        ),
        (
            {
                out.bytes.clear();
                writer
                    .serialize(topic, Part::Value, &quakes[i], &mut out)
                    .await
                    .map_err(|error| error.to_string())?;
                &out.bytes[..]
            },
            &bytes[i][..]
        ),
        (encoder.encode_struct(&quakes[i], &strategy).await?, bytes[i]),
        (client_writer.serialize_ser(&context, &quakes[i]).await?, bytes[i]),
    );
    contest!(
        "read Avro",
        quakes.len(),
        i,
        (bare_reader.read_deser::<Earthquake>(&mut &bytes[i][5..])?, quakes[i]),
        (reader.value::<Earthquake>(&records[i]).await?, quakes[i]),
        (avro22::from_value::<Earthquake>(&decoder.decode(Some(&bytes[i])).await?.value)?, quakes[i]),
        (
            avro21::from_value::<Earthquake>(&client_reader.deserialize(&context, &bytes[i]).await?.value)?,
            quakes[i]
        ),
    );
    Ok(())
}

async fn protobuf(url: &str) -> Result<()> {
    let (topic, quakes, old_quakes) = ("quakes-protobuf", read_lines::<Quake>()?, read_lines::<OldQuake>()?);
    let schema = Schema::new(Format::Protobuf, std::fs::read_to_string(format!("{DATA}/earthquake.proto"))?);

    let registry = SchemaRegistry::new(url)?;
    let (writer, reader) =
        (ProtobufSerializer::new(&registry, schema, MESSAGE)?, ProtobufDeserializer::new(&registry, MESSAGE));
    let (records, bytes) = records(&writer, topic, &quakes).await?;

    let (encoder, decoder) = (
        ProtoRawEncoder::new(SrSettings::new(url.into())),
        ProtoRawDecoder::new(SrSettings::new(url.into())),
    );
    let strategy = SubjectNameStrategy::TopicNameStrategy(topic.into(), false);

    let client = SchemaRegistryClient::new(ClientConfig::new(vec![url.into()]));
    let (write_config, read_config, context) = client_settings(topic, SerdeFormat::Protobuf);
    let files = protox::Compiler::new([DATA])?.open_file("earthquake.proto")?.encode_file_descriptor_set();
    let descriptor = prost_reflect::DescriptorPool::decode(&files[..])?
        .get_message_by_name(MESSAGE)
        .ok_or("no message")?;
    let client_writer = client_protobuf::ProtobufSerializer::new(&client, None, write_config)?;
    let client_reader = client_protobuf::ProtobufDeserializer::new(&client, None, read_config)?;

    let (mut buffer, mut out) = (Vec::new(), Serialized::with_buffer(Vec::new()));
    contest!(
        "write Protobuf",
        quakes.len(),
        i,
        (
            {
                buffer.clear();
                quakes[i].encode(&mut buffer)?;
                &buffer[..]
            },
            &bytes[i][6..]
        ),
        (
            {
                out.bytes.clear();
                writer
                    .serialize(topic, Part::Value, &quakes[i], &mut out)
                    .await
                    .map_err(|error| error.to_string())?;
                &out.bytes[..]
            },
            &bytes[i][..]
        ),
        (
            {
                buffer.clear();
                quakes[i].encode(&mut buffer)?;
                encoder.encode(&buffer, MESSAGE, strategy.clone()).await?
            },
            bytes[i]
        ),
        (
            client_writer
                .serialize_with_message_desc(&context, &old_quakes[i], &descriptor)
                .await?
                .ends_with(&bytes[i][6..]),
            true
        ),
    );
    contest!(
        "read Protobuf",
        quakes.len(),
        i,
        (Quake::decode(&bytes[i][6..])?, quakes[i]),
        (reader.value::<Quake>(&records[i]).await?, quakes[i]),
        (Quake::decode(&decoder.decode(Some(&bytes[i])).await?.ok_or("null")?.bytes[..])?, quakes[i]),
        (client_reader.deserialize::<OldQuake>(&context, &bytes[i]).await?, old_quakes[i]),
    );
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let url = std::env::args().nth(1).ok_or("give the URL of a schema registry")?;
    println!("| for each record | {} |\n|---|---|---|---|---|", CONTESTANTS.join(" | "));
    avro(&url).await?;
    protobuf(&url).await
}
