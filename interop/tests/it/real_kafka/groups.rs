//! Members of Milena and of the Java client in one group.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Result, ensure};
use milena::admin::NewTopic;
use milena::consumer::GroupControl;
use milena::{Consumer, Producer, Record};
use milena_interop::tools;
use tokio::time::timeout;

use super::cluster::cluster;
use crate::support::{LIMIT, create_topic, ticks};

const PARTITIONS: i32 = 4;

/// Waits until the member of this test has `count` partitions.
async fn assigned(control: &GroupControl, count: usize) -> Result<()> {
    let mut ticks = ticks();
    let assigned = async {
        while control.assignment().len() != count {
            ticks.tick().await;
        }
    };
    Ok(timeout(LIMIT, assigned).await?)
}

/// The Java member is the group leader at first. Milena's member takes over when the Java member
/// has left.
async fn share(topic: &str, ours: &[(&str, &str)], java_arguments: &[&str]) -> Result<()> {
    let Some(kafka) = cluster().await else { return Ok(()) };
    let bootstrap = kafka.bootstrap();
    create_topic(&bootstrap, NewTopic::new(topic).partitions(PARTITIONS)).await?;
    let arguments = ["--bootstrap-server", &bootstrap, "--topic", topic, "--group-id", topic];
    let arguments = [&arguments, &["--reset-policy", "earliest"][..], java_arguments].concat();
    let mut java = tools::start("org.apache.kafka.tools.VerifiableConsumer", &arguments)?;
    java.wait_for(|line| {
        line.contains("partitions_assigned") && line.matches("\"partition\"").count() == 4
    })?;

    let mut consumer =
        Consumer::builder(&bootstrap).group(topic).set("auto.offset.reset", "earliest");
    for (key, value) in ours {
        consumer = consumer.set(key, value);
    }
    let mut consumer = consumer.build()?;
    consumer.subscribe([topic])?;
    let control = consumer.control();
    let read = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&read);
    let reading = tokio::spawn(async move {
        while let Some(records) = consumer.poll().await? {
            counter.fetch_add(records.iter().count(), Ordering::Relaxed);
        }
        Ok::<_, milena::Error>(())
    });
    assigned(&control, 2).await?;

    let producer = Producer::builder(&bootstrap).build()?;
    for number in 0..200 {
        drop(producer.send(Record::to(topic).partition(number % PARTITIONS).value("v")).await?);
    }
    producer.close(LIMIT).await?;
    let mut java_count = 0;
    while java_count < 100 {
        let line = java.wait_for(|line| line.contains("records_consumed"))?;
        let consumed: serde_json::Value = serde_json::from_str(&line)?;
        java_count += consumed["count"].as_u64().unwrap_or(0);
    }
    ensure!(java_count == 100, "the Java member has read {java_count} of 200 records");
    java.terminate()?;
    assigned(&control, 4).await?;
    control.close();
    reading.await??;
    assert_eq!(read.load(Ordering::Relaxed), 100, "each record is read by one member");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn java_and_milena_share_an_eager_group() -> Result<()> {
    share(
        "eager",
        &[],
        &["--assignment-strategy", "org.apache.kafka.clients.consumer.RangeAssignor"],
    )
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn java_and_milena_share_a_cooperative_group() -> Result<()> {
    let class = "org.apache.kafka.clients.consumer.CooperativeStickyAssignor";
    let ours = [("partition.assignment.strategy", "cooperative-sticky")];
    share("cooperative", &ours, &["--assignment-strategy", class]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn java_and_milena_share_a_group_that_the_broker_assigns() -> Result<()> {
    if cluster().await.is_none_or(|kafka| kafka.is_too_old_for("4.0")) {
        return Ok(());
    }
    share("assigned", &[("group.protocol", "consumer")], &["--group-protocol", "consumer"]).await
}
