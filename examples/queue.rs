//! A share group reads a topic as a queue. Each record gets its own task, and a failed one is
//! delivered again.
//!
//! `cargo run -p milena-examples --example queue`
#![allow(clippy::print_stdout, reason = "an example")]

use std::time::Duration;

use milena::admin::{ConfigAlteration, ConfigResource};
use milena::{Admin, Consumer, Producer, Record, ShareRecord};
use milena_broker::EmbeddedCluster;
use tokio::task::JoinSet;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let cluster = EmbeddedCluster::builder().brokers(1).start().await?;
    cluster.create_topic("mails", 1, 1).await?;

    let producer = Producer::builder(cluster.bootstrap()).build()?;
    let mails = ["ada@example.org", "no address", "busy@example.org"]
        .map(|to| Record::to("mails").value(to));
    producer.send_all(mails).await?.all().await?;

    // Without this setting, a new group reads only new records.
    let group = ConfigAlteration::new(ConfigResource::Group("mailers".to_owned()));
    let admin = Admin::new(cluster.bootstrap())?;
    admin
        .incremental_alter_configs([group.set("share.auto.offset.reset", "earliest")])
        .await?
        .all()?;

    let mut queue = Consumer::builder(cluster.bootstrap()).share_group("mailers").build()?;
    queue.subscribe(["mails"])?;

    // Three mails make four deliveries, because the one to the busy address is delivered twice.
    let mut deliveries = JoinSet::new();
    while deliveries.len() < 4 {
        for mail in queue.poll().await?.ok_or("the consumer was closed")? {
            deliveries.spawn(send(mail.detach()));
        }
    }

    deliveries.join_all().await.into_iter().collect::<milena::Result<()>>()?;
    Ok(queue.close(Duration::from_secs(30)).await?)
}

async fn send(mail: ShareRecord) -> milena::Result<()> {
    let to = mail.value_str()?;
    println!("delivery {} of the mail to {to}", mail.delivery_count);

    // A rejected record is never delivered again, whereas a released one returns to the queue.
    match to.split_once('@') {
        None => mail.reject(),
        Some(("busy", _)) if mail.delivery_count == 1 => mail.release(),
        Some(_) => mail.accept(),
    }
    Ok(())
}
