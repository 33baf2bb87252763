//! Handles each partition in its own task, so that a slow partition does not delay the others.
//!
//! `cargo run -p milena --example partition_tasks`
#![allow(clippy::print_stdout, reason = "an example")]

use std::time::Duration;

use milena::consumer::{OffsetReset, PartitionReader};
use milena::{BoxError, Consumer, Producer, Record};
use milena_broker::EmbeddedCluster;
use tokio::sync::mpsc;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let cluster = EmbeddedCluster::builder().brokers(1).start().await?;
    cluster.create_topic("jobs", 3, 1).await?;
    let producer = Producer::builder(cluster.bootstrap()).build()?;
    let jobs = (0..3).map(|partition| Record::to("jobs").partition(partition).value("resize"));
    producer.send_all(jobs).await?.all().await?;

    let builder = Consumer::builder(cluster.bootstrap()).group("workers");
    let mut consumer = builder.auto_offset_reset(OffsetReset::Earliest).build()?;
    consumer.subscribe(["jobs"])?;
    let mut partitions = consumer.into_partitions();
    let (report, mut reports) = mpsc::channel(3);
    let mut finished = Vec::new();
    while finished.len() < 3 {
        tokio::select! {
            reader = partitions.next() => {
                tokio::spawn(work(reader?.ok_or("the consumer was closed")?, report.clone()));
            }
            partition = reports.recv() => finished.extend(partition),
        }
    }
    partitions.close(Duration::from_secs(30)).await?;
    finished.sort_unstable();
    assert_eq!(finished, [0, 1, 2]);
    Ok(())
}

/// Ends when the partition is revoked. After an error, `Partitions::next` returns the partition again.
async fn work(mut reader: PartitionReader, report: mpsc::Sender<i32>) -> Result<(), BoxError> {
    while let Some(jobs) = reader.poll().await? {
        for job in &jobs {
            println!("partition {}: {}", jobs.partition, job?.value_str()?);
        }
        reader.commit().await?;
        report.send(jobs.partition).await?;
    }
    Ok(())
}
