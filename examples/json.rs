//! Sends and reads values as JSON. For a schema registry, see the crate `milena-schemas`.
//!
//! `cargo run -p milena-examples --example json`
#![allow(clippy::print_stdout, reason = "an example")]

use milena::consumer::StartAt;
use milena::producer::{Serialized, Serializer};
use milena::record::Part;
use milena::{BoxError, Consumer, Producer, Record, TopicPartition};
use milena_broker::EmbeddedCluster;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let cluster = EmbeddedCluster::builder().brokers(1).start().await?;
    cluster.create_topic("quakes", 1, 1).await?;

    let producer = Producer::builder(cluster.bootstrap()).build()?.typed(Json);
    let sent = Quake { place: "Lisbon".to_owned(), magnitude: 4.5 };
    producer.send_and_wait(Record::to("quakes").key(&sent.place), &sent).await?;

    let mut consumer = Consumer::builder(cluster.bootstrap()).build()?;
    consumer.assign([(TopicPartition::new("quakes", 0), StartAt::Beginning)])?;

    let record = consumer.stream().next().await.ok_or("the consumer was closed")??;
    let received: Quake = record.parse_value(serde_json::from_slice)?;
    println!("{received:?}");
    assert_eq!(received, sent);
    Ok(())
}

#[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
struct Quake {
    place: String,
    magnitude: f64,
}

/// Writes a value as JSON into the producer's buffer, which is reused for each record.
struct Json;

impl<T: serde::Serialize + Sync> Serializer<T> for Json {
    async fn serialize(
        &self,
        _topic: &str,
        _: Part,
        value: &T,
        out: &mut Serialized,
    ) -> Result<(), BoxError> {
        Ok(serde_json::to_writer(&mut out.bytes, value)?)
    }
}
