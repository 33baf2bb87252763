//! Shared by the long tests that kill clients and brokers.

mod brokers;
mod library;

use std::ops::Range;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use milena::admin::NewTopic;
use milena::{Admin, Producer, Record};
use milena_interop::record_checker::SendStatus;
use tokio::sync::watch;
use tokio::time::{MissedTickBehavior, interval};

pub(crate) use self::brokers::{BROKERS, Brokers};
pub(crate) use self::library::{Library, exit_with_input};

pub(crate) const PARTITIONS: i32 = 12;
/// How long clients and brokers may need to recover from a kill.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(240);
/// Each partition gets one record in this time.
const TICK: Duration = Duration::from_millis(200);

pub(crate) async fn create_topic(bootstrap: &str, topic: &str) -> Result<()> {
    Admin::new(bootstrap)?
        .create_topic(NewTopic::new(topic).partitions(PARTITIONS).replication_factor(3))
        .await?;
    Ok(())
}

/// Creates a topic, and sends records to it until the result is dropped. The result has the number
/// of records in each partition.
pub(crate) async fn start_input(bootstrap: &str, topic: &str) -> Result<watch::Receiver<i64>> {
    create_topic(bootstrap, topic).await?;
    let (count, sent) = watch::channel(0);
    let producing = produce(Producer::builder(bootstrap).build()?, topic.to_owned(), count);
    tokio::spawn(async {
        producing.await.inspect_err(|error| eprintln!("the producer failed: {error:#}"))
    });
    Ok(sent)
}

/// Returns the partitions and offsets of the input for the record checker. The records below the
/// offset `end` are required. The later ones, up to the offset `sent` that the producer has
/// reached, may still be in flight.
pub(crate) fn input_sends(end: i64, sent: i64) -> [(Vec<(i64, i64)>, SendStatus); 2] {
    let records = |offsets: Range<i64>| {
        offsets
            .flat_map(|offset| (0..PARTITIONS.into()).map(move |partition| (partition, offset)))
            .collect()
    };
    [(records(0..end), SendStatus::Acknowledged), (records(end..sent + 1), SendStatus::Optional)]
}

/// Waits until all replicas of the topics are in sync. Returns the leader of the first partition of
/// the first topic.
pub(crate) async fn wait_for_replicas(admin: &Admin, topics: &[&str]) -> Result<i32> {
    let started_at = Instant::now();
    let mut ticks = interval(TICK);
    loop {
        let topics = admin.describe_topics(topics.iter().copied()).await?.all()?;
        if topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .all(|partition| partition.isr.len() == 3)
        {
            return topics[0].partitions[0].leader.context("the partition has no leader");
        }
        ensure!(started_at.elapsed() < TIMEOUT, "timed out waiting for replicas: {topics:?}");
        ticks.tick().await;
    }
}

/// Sends records whose value is their offset, until `count` has no receiver. A lost record shows as
/// a wrong value in the next one.
async fn produce(producer: Producer, topic: String, count: watch::Sender<i64>) -> Result<()> {
    let mut ticks = interval(TICK);
    let mut offset = 0;
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while count.send(offset).is_ok() {
        ticks.tick().await;
        let value = offset.to_string();
        for partition in 0..PARTITIONS {
            drop(producer.send(Record::to(&topic).partition(partition).value(&value)).await?);
        }
        offset += 1;
    }
    Ok(())
}
