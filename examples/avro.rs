//! Sends a purchase as Avro, and reads it in a processor. The cluster has its own schema registry.
//!
//! `cargo run -p milena-examples --example avro`
#![allow(clippy::print_stdout, reason = "an example")]

use milena::consumer::OffsetReset;
use milena::processor::{HandlerError, Order};
use milena::{Consumer, Producer, Record};
use milena_broker::EmbeddedCluster;
use milena_schemas::server::{ClusterBuilderExt, ClusterExt};
use milena_schemas::{AvroDeserializer, AvroSerializer, Format, Schema, SchemaRegistry};
use tokio::sync::Notify;

const SCHEMA: &str = r#"{
  "type": "record", "name": "Purchase", "namespace": "shop",
  "fields": [{"name": "item", "type": "string"}, {"name": "cents", "type": "long"}]
}"#;

#[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
struct Purchase {
    item: String,
    cents: i64,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), milena::BoxError> {
    let cluster = EmbeddedCluster::builder().brokers(1).schema_registry().start().await?;
    cluster.create_topic("purchases", 1, 1).await?;
    let registry = SchemaRegistry::new(&cluster.schema_registry_url().ok_or("no registry")?)?;

    // The serializer registers the schema when it writes its first record.
    let serializer = AvroSerializer::new(&registry, Schema::new(Format::Avro, SCHEMA))?;
    let producer = Producer::builder(cluster.bootstrap()).build()?.typed(serializer);
    let sent = Purchase { item: "tea".to_owned(), cents: 450 };
    producer.send_and_wait(Record::to("purchases").key("Ana"), &sent).await?;
    println!("subjects: {:?}", registry.subjects().await?);

    let builder = Consumer::builder(cluster.bootstrap()).group("billing");
    let mut consumer = builder.auto_offset_reset(OffsetReset::Earliest).build()?;
    consumer.subscribe(["purchases"])?;

    let deserializer = AvroDeserializer::new(&registry);
    let done = Notify::new();
    let run = consumer.process(Order::ByKey).run_until(done.notified(), async |record| {
        // This waits while the registry is down. So an error is the record's fault, and no retry
        // can help.
        let received: Purchase =
            deserializer.value(&record).await.map_err(HandlerError::permanent)?;

        println!("{received:?}");
        assert_eq!(received, sent);
        done.notify_one();
        Ok(())
    });
    Ok(run.await?)
}
