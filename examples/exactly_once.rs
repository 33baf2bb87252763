//! Turns each order into one invoice, although the first attempt ends before its commit.
//!
//! `cargo run -p milena-examples --example exactly_once`
#![allow(clippy::print_stdout, reason = "an example")]

use std::time::Duration;

use milena::consumer::{IsolationLevel, OffsetReset, StartAt};
use milena::producer::{TransactSession, TransactionOutcome};
use milena::{Consumer, Producer, Record, TopicPartition};
use milena_broker::EmbeddedCluster;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let cluster = EmbeddedCluster::builder().brokers(1).start().await?;
    cluster.create_topic("orders", 1, 1).await?;
    cluster.create_topic("invoices", 1, 1).await?;

    let shop = Producer::builder(cluster.bootstrap()).build()?;
    shop.send_and_wait(Record::to("orders").value("tea")).await?;

    // Only a read_committed consumer skips the records of aborted transactions.
    let builder =
        || Consumer::builder(cluster.bootstrap()).isolation_level(IsolationLevel::ReadCommitted);

    // The transaction commits the offsets together with the invoices, so the consumer must not.
    let mut consumer = builder()
        .group("billing")
        .auto_offset_reset(OffsetReset::Earliest)
        .auto_commit(false)
        .build()?;
    consumer.subscribe(["orders"])?;

    let producer =
        Producer::builder(cluster.bootstrap()).transactional("billing-1").build().await?;

    let mut session = TransactSession::new(consumer, producer)?;
    let mut attempt = 0;
    while let Some(mut batch) = session.next().await? {
        attempt += 1;
        for order in batch.records() {
            let invoice = format!("{}, attempt {attempt}", order?.value_str()?);
            batch.send(Record::to("invoices").value(&invoice)).await?;
        }

        if attempt == 1 {
            // A dropped batch is aborted, and its orders are redelivered.
            continue;
        }
        if matches!(batch.commit().await?, TransactionOutcome::Committed) {
            break;
        }
    }
    session.close(Duration::from_secs(30)).await?;

    // The invoice of the first attempt was aborted, so a reader never sees it.
    let mut invoices = builder().build()?;
    invoices.assign([(TopicPartition::new("invoices", 0), StartAt::Beginning)])?;
    let first = invoices.stream().next().await.ok_or("the consumer was closed")??;
    println!("invoice: {}", first.value_str()?);
    assert_eq!(first.value_str()?, format!("tea, attempt {attempt}"));
    Ok(())
}
