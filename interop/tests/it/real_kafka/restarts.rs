//! Brokers that are killed and restarted, and exactly-once delivery meanwhile.

use anyhow::{Context as _, Result, bail, ensure};
use milena::admin::NewTopic;
use milena::{Delivery, Producer, Record};
use milena_interop::tools;
use tokio::sync::{mpsc, watch};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::cluster::{exclusive_cluster, leader};
use super::values;
use crate::support::{LIMIT, create_topic, read_topic};

const TOPIC: &str = "exactly-once";
const PARTITIONS: u64 = 3;
/// The number of records per phase: the producer must be busy when a broker is killed, also on a
/// slow machine.
const PHASE: u64 = 60_000;
/// The maximum number of records without an acknowledgement.
const WINDOW: usize = 20_000;

#[tokio::test]
async fn brokers_can_be_killed_paused_and_restarted() -> Result<()> {
    let Some(kafka) = exclusive_cluster().await else { return Ok(()) };
    tools::create_topic(&kafka.bootstrap(), "replicated", 3, 3)?;
    kafka.kill(3)?;
    assert!(kafka.kill(3).is_err());
    tools::console_producer(&kafka.bootstrap(), "replicated", "kept\n", &[])?;
    kafka.start(3)?;
    kafka.pause(2)?;
    kafka.resume(2)?;
    assert_eq!(tools::console_consumer(&kafka.bootstrap(), "replicated", 1, &[])?, "kept\n");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn idempotent_producer_survives_a_broker_restart() -> Result<()> {
    let Some(kafka) = exclusive_cluster().await else { return Ok(()) };
    let bootstrap = kafka.bootstrap();
    let configs = vec![("min.insync.replicas".to_owned(), "2".to_owned())];
    let topic = NewTopic::new(TOPIC).partitions(3).replication_factor(3).configs(configs);
    create_topic(&bootstrap, topic).await?;
    let victim = leader(&bootstrap, TOPIC, 0).await?;
    let builder = Producer::builder(&bootstrap).set("acks", "all");
    let producer =
        builder.set("delivery.timeout.ms", "300000").set("max.block.ms", "300000").build()?;

    let (allow, allowed) = watch::channel(PHASE);
    let (sent, deliveries) = mpsc::channel(WINDOW);
    let (count, mut acknowledged) = watch::channel(0);
    let sender = tokio::spawn(async move {
        send_numbers(&producer, allowed, sent).await?;
        producer.close(LIMIT).await?;
        anyhow::Ok(())
    });
    let receiver = tokio::spawn(check_deliveries(deliveries, count));

    let brokers = kafka.brokers();
    wait_for_acknowledgements(&mut acknowledged, PHASE / 4).await?;
    spawn_blocking(move || brokers.kill(victim)).await??;
    allow.send_replace(2 * PHASE);
    wait_for_acknowledgements(&mut acknowledged, PHASE + PHASE / 2).await?;
    allow.send_replace(3 * PHASE);
    spawn_blocking(move || brokers.start(victim)).await??;
    allow.send_replace(4 * PHASE);
    drop(allow);
    timeout(LIMIT, sender).await.context("timed out sending the last records")???;
    timeout(LIMIT, receiver)
        .await
        .context("timed out waiting for the last acknowledgements")???;
    ensure!(*acknowledged.borrow() == 4 * PHASE, "not all records were acknowledged");

    let read = read_topic(&bootstrap, TOPIC).await?;
    for partition in 0..PARTITIONS {
        let wanted = (0..4 * PHASE).filter(|number| number % PARTITIONS == partition);
        let records = read.get(&i32::try_from(partition)?).context("an empty partition")?;
        let mut read = values(records)?.into_iter();
        for number in wanted {
            let value = read.next();
            ensure!(value == Some(&number.to_string()), "found {value:?}, not {number}");
        }
        ensure!(read.next().is_none(), "partition {partition} has too many records");
    }
    Ok(())
}

/// Sends numbers from 0 on to the partitions in turn, as fast as possible, up to the allowed
/// number. Returns when the channel is closed.
async fn send_numbers(
    producer: &Producer,
    mut allowed: watch::Receiver<u64>,
    sent: mpsc::Sender<(u64, Delivery)>,
) -> Result<()> {
    let mut number = 0;
    loop {
        let end = *allowed.borrow_and_update();
        while number < end {
            let partition = i32::try_from(number % PARTITIONS)?;
            let value = number.to_string();
            let delivery =
                producer.send(Record::to(TOPIC).partition(partition).value(&value)).await?;
            if sent.send((number, delivery)).await.is_err() {
                bail!("the receiver of the deliveries has stopped");
            }
            number += 1;
        }
        if allowed.changed().await.is_err() {
            return Ok(());
        }
    }
}

/// Checks that all records are acknowledged with the right offset. A lost or duplicated record
/// would change the later offsets.
async fn check_deliveries(
    mut deliveries: mpsc::Receiver<(u64, Delivery)>,
    count: watch::Sender<u64>,
) -> Result<()> {
    while let Some((number, delivery)) = deliveries.recv().await {
        let placed = delivery.await.with_context(|| format!("record {number}"))?;
        let wanted = i64::try_from(number / PARTITIONS)?;
        // The broker may not know the offset of a duplicate.
        let offset = placed.offset.unwrap_or(wanted);
        ensure!(offset == wanted, "record {number} has offset {offset}, not {wanted}");
        count.send_replace(number + 1);
    }
    Ok(())
}

async fn wait_for_acknowledgements(
    acknowledged: &mut watch::Receiver<u64>,
    wanted: u64,
) -> Result<()> {
    let reached = timeout(LIMIT, acknowledged.wait_for(|&count| count >= wanted))
        .await
        .map(|found| found.is_ok());
    let count = *acknowledged.borrow();
    ensure!(matches!(reached, Ok(true)), "{count} records are acknowledged, not {wanted}");
    Ok(())
}
