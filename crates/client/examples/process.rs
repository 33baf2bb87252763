//! A service that charges orders: concurrently, in order for each customer, with retries and dead letters.
//!
//! `cargo run -p milena --example process`
#![allow(clippy::print_stdout, reason = "an example")]

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use milena::consumer::{OffsetReset, StartAt};
use milena::processor::{Backoff, HandlerError, Order};
use milena::{Consumer, ConsumerRecord, Producer, Record, TopicPartition};
use milena_broker::EmbeddedCluster;
use tokio::sync::Semaphore;

const ORDERS: [(&str, &str); 6] =
    [("ada", "10"), ("bob", "20"), ("eve", "a lot"), ("ada", "11"), ("bob", "21"), ("eve", "31")];

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let cluster = EmbeddedCluster::builder().brokers(1).start().await?;
    cluster.create_topic("orders", 1, 1).await?;
    cluster.create_topic("orders.dlq", 1, 1).await?;
    let producer = Producer::builder(cluster.bootstrap()).build()?;
    let orders = ORDERS.map(|(customer, amount)| Record::to("orders").key(customer).value(amount));
    producer.send_all(orders).await?.all().await?;

    let builder = Consumer::builder(cluster.bootstrap()).group("billing");
    let mut consumer = builder.auto_offset_reset(OffsetReset::Earliest).build()?;
    consumer.subscribe(["orders"])?;
    let (bank, control) =
        (Bank { is_busy: AtomicBool::new(true), charges: Semaphore::new(0) }, consumer.control());
    // A real service waits for a signal. This one stops after the five valid orders.
    let shutdown = bank.charges.acquire_many(5);
    consumer
        .process(Order::ByKey)
        .concurrency(200)
        .retry(Backoff::exponential(Duration::from_millis(100)).attempts(4))
        .dead_letter(&producer, "orders.dlq")
        .run_until(shutdown, async |order| bank.charge(&order).await)
        .await?;

    let counts = ["records-succeeded-total", "retries-total", "dead-letters-total"]
        .map(|name| control.metrics().get(name));
    assert_eq!(counts, [Some(5.0), Some(1.0), Some(1.0)]);
    let mut reader = Consumer::builder(cluster.bootstrap()).build()?;
    reader.assign([(TopicPartition::new("orders.dlq", 0), StartAt::Beginning)])?;
    let letter = reader.stream().next().await.ok_or("the consumer was closed")??;
    println!("the dead letter `{}` has these headers:", letter.value_str()?);
    for header in &letter.headers {
        println!("  {}: {}", header.key, String::from_utf8_lossy(&header.value.unwrap_or_default()));
    }
    Ok(())
}

struct Bank {
    is_busy: AtomicBool,
    /// Gets a permit for each charge.
    charges: Semaphore,
}

impl Bank {
    async fn charge(&self, order: &ConsumerRecord) -> Result<(), HandlerError> {
        let customer = order.key_str().map_err(HandlerError::permanent)?;
        // No retry can repair an invalid amount, so this order becomes a dead letter at once.
        let amount: u32 = order.parse_value(serde_json::from_slice).map_err(HandlerError::permanent)?;
        if self.is_busy.swap(false, Ordering::Relaxed) {
            println!("{customer}: the bank is busy. Only the orders of this customer wait for the retry");
            return Err("the bank is busy".into());
        }
        println!("{customer}: charged {amount}");
        self.charges.add_permits(1);
        Ok(())
    }
}
