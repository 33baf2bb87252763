//! Sends one record and waits for it, and then many records at full speed.
//!
//! `cargo run -p milena-examples --example produce`
#![allow(clippy::print_stdout, reason = "an example")]

use std::time::Duration;

use milena::producer::{Compression, Deliveries};
use milena::record::Header;
use milena::{Producer, Record};
use milena_broker::EmbeddedCluster;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let cluster = EmbeddedCluster::builder().brokers(1).start().await?;
    cluster.create_topic("orders", 3, 1).await?;
    let producer = Producer::builder(cluster.bootstrap()).compression(Compression::Zstd).build()?;

    // `send` only queues the record. Its delivery completes when the broker has acknowledged it.
    let headers = [Header::new("trace", "ab12")];
    let delivery =
        producer.send(Record::to("orders").key("42").value("created").headers(&headers)).await?;
    let placed = delivery.await?;
    println!("written to partition {} at {:?}", placed.partition, placed.offset);

    // Records can share a batch only if the loop does not wait for each acknowledgement.
    let mut deliveries = Deliveries::new();
    for id in 0..1_000 {
        let key = id.to_string();
        let delivery = producer.send(Record::to("orders").key(&key).value("paid")).await?;
        deliveries.push(delivery);

        // Takes the results that have arrived, without waiting.
        while let Some(result) = deliveries.try_next() {
            result?;
        }
    }
    deliveries.all().await?;

    producer.close(Duration::from_secs(30)).await?;
    assert_eq!(cluster.records("orders").await?.len(), 1_001);
    Ok(())
}
