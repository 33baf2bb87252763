//! Reads the last records of a partition, without a group.
//!
//! `cargo run -p milena-examples --example consume`
#![allow(clippy::print_stdout, reason = "an example")]

use milena::consumer::StartAt;
use milena::{Consumer, Producer, Record, TopicPartition};
use milena_broker::EmbeddedCluster;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let cluster = EmbeddedCluster::builder().brokers(1).start().await?;
    cluster.create_topic("lines", 1, 1).await?;

    let producer = Producer::builder(cluster.bootstrap()).build()?;
    let lines = ["one", "two", "three"].map(|line| Record::to("lines").value(line));
    producer.send_all(lines).await?.all().await?;

    let mut consumer = Consumer::builder(cluster.bootstrap()).build()?;
    consumer.assign([(TopicPartition::new("lines", 0), StartAt::Tail(2))])?;

    let mut tail = Vec::new();
    while let Some(records) = consumer.poll().await? {
        for record in &records {
            tail.push(record?.value_str()?.to_owned());
        }

        // `poll` would wait for new records, so stop at the end of the partition.
        if records.next_offset >= records.high_watermark {
            break;
        }
    }

    println!("the last lines: {tail:?}");
    assert_eq!(tail, ["two", "three"]);
    Ok(())
}
