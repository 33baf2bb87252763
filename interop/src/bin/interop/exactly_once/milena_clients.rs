//! Milena's programs. They run in their own processes, so that they can be killed.

use std::time::Duration;

use anyhow::Result;
use milena::consumer::{OffsetReset, StartAt};
use milena::producer::TransactSession;
use milena::{Consumer, Producer, Record, TopicPartition};

use crate::support::{PARTITIONS, exit_with_input};

pub(crate) async fn copy(bootstrap: &str, input: &str, group: &str, output: &str) -> Result<()> {
    exit_with_input();
    let producer = Producer::builder(bootstrap)
        .set("transaction.timeout.ms", "20000")
        .transactional("Milena")
        .build()
        .await?;
    let mut consumer = Consumer::builder(bootstrap)
        .group(group)
        .auto_offset_reset(OffsetReset::Earliest)
        .auto_commit(false)
        .set("isolation.level", "read_committed")
        .set("partition.assignment.strategy", "range")
        .set("session.timeout.ms", "10000")
        .set("heartbeat.interval.ms", "500")
        .build()?;
    consumer.subscribe([input])?;
    let mut session = TransactSession::new(consumer, producer)?;
    let mut commit_interval = tokio::time::interval(Duration::from_millis(300));
    while let Some(mut batch) = session.next().await? {
        commit_interval.reset();
        for record in batch.records() {
            let record = record?;
            batch
                .send(Record::from(&record).topic(output).partition(record.partition).key("Milena"))
                .await?;
        }
        commit_interval.tick().await;
        eprintln!("{:?}", batch.commit().await?);
    }
    Ok(())
}

pub(crate) async fn read(bootstrap: &str, topic: &str) -> Result<()> {
    exit_with_input();
    let mut consumer = from_beginning(bootstrap, topic, "read_committed")?;
    while let Some(records) = consumer.poll().await? {
        for record in &records {
            let record = record?;
            let [key, value] = [&record.key, &record.value]
                .map(|bytes| String::from_utf8_lossy(bytes.as_deref().unwrap_or_default()));
            println!("{} {key} {value}", records.partition);
        }
    }
    Ok(())
}

pub(crate) fn from_beginning(
    bootstrap: &str,
    topic: &str,
    isolation_level: &str,
) -> Result<Consumer> {
    let mut consumer =
        Consumer::builder(bootstrap).set("isolation.level", isolation_level).build()?;
    consumer.assign(
        (0..PARTITIONS)
            .map(|partition| (TopicPartition::new(topic, partition), StartAt::Beginning)),
    )?;
    Ok(consumer)
}
