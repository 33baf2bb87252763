//! A member of a group commits what it has handled, and the next member continues there.
//!
//! `cargo run -p milena-examples --example group`
#![allow(clippy::print_stdout, reason = "an example")]

use std::time::Duration;

use milena::consumer::OffsetReset;
use milena::{Consumer, Producer, Record};
use milena_broker::EmbeddedCluster;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let cluster = EmbeddedCluster::builder().brokers(1).start().await?;
    cluster.create_topic("orders", 1, 1).await?;

    let producer = Producer::builder(cluster.bootstrap()).build()?;
    let orders = ["tea", "cake"].map(|order| Record::to("orders").value(order));
    producer.send_all(orders).await?.all().await?;

    // Each round is a new member of the group, which handles one order.
    for expected in ["tea", "cake"] {
        let builder = Consumer::builder(cluster.bootstrap()).group("billing");
        let mut consumer =
            builder.auto_offset_reset(OffsetReset::Earliest).auto_commit(false).build()?;
        consumer.subscribe(["orders"])?;

        let order = consumer.stream().next().await.ok_or("the consumer was closed")??;
        println!("billed {} at offset {}", order.value_str()?, order.offset);
        assert_eq!(order.value_str()?, expected);

        // Commit after the work, so that a crash repeats an order instead of losing it.
        consumer.commit_record(&order).await?;
        consumer.close(Duration::from_secs(30)).await?;
    }
    Ok(())
}
