//! Clients that do not use Java: kcat with librdkafka, kafka-python, kafkajs, franz-go.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, ensure};
use milena_broker::EmbeddedCluster;
use milena_interop::{Client, Program, tools};

use super::kills::*;

const TOPIC: &str = "numbers";
const GROUP: &str = "foreigners";

#[tokio::test(flavor = "multi_thread")]
async fn kafka_python_works_while_brokers_are_killed() -> Result<()> {
    survives_broker_failures(Client::KafkaPython).await
}

#[tokio::test(flavor = "multi_thread")]
async fn kafkajs_works_while_brokers_are_killed() -> Result<()> {
    survives_broker_failures(Client::KafkaJs).await
}

#[tokio::test(flavor = "multi_thread")]
async fn franz_go_works_while_brokers_are_killed() -> Result<()> {
    survives_broker_failures(Client::FranzGo).await
}

async fn survives_broker_failures(client: Client) -> Result<()> {
    let cluster = cluster_with(TOPIC).await?;
    let bootstrap = cluster.bootstrap();
    let Some(mut producer) = waiting(|| client.start(&["produce", &bootstrap, TOPIC]))? else {
        return Ok(());
    };
    let mut acknowledged = Placed::new();
    producer.write(&lines(0..NUMBERS / 2));
    while acknowledged.len() < NUMBERS / 4 {
        let line = waiting(|| producer.next_line())?.with_context(|| producer.tail())?;
        acknowledged.extend([placed(&line, "acked")?]);
    }
    let victim = kill_leader(&cluster, TOPIC)?;
    producer.write(&lines(NUMBERS / 2..NUMBERS));
    for line in waiting(|| producer.finish())? {
        acknowledged.extend([placed(&line, "acked")?]);
    }
    let there = read_all_numbers_once(&bootstrap, TOPIC).await?;
    ensure!(there == acknowledged, "the records in the topic differ from the acknowledged ones");
    restart_broker(&cluster, victim, TOPIC).await?;

    let start = || waiting(|| client.start(&["consume", &bootstrap, TOPIC, GROUP]));
    let mut consumer = start()?.context("the client is missing")?;
    consume_while_coordinator_is_killed(&cluster, &mut consumer).await?;
    waiting(|| consumer.finish())?;
    let mut consumer = start()?.context("the client is missing")?;
    continues_after_commits(&cluster, &mut consumer).await?;
    waiting(|| consumer.finish())?;
    cluster.shutdown().await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn kcat_works_while_brokers_are_killed() -> Result<()> {
    let cluster = cluster_with(TOPIC).await?;
    let bootstrap = cluster.bootstrap();
    let produce =
        ["-b", &bootstrap, "-P", "-t", TOPIC, "-X", "acks=all", "-X", "enable.idempotence=true"];
    let Some(producer) = tools::start_kcat(&produce)? else { return Ok(()) };
    producer.write(&lines(0..NUMBERS / 2));
    wait_for_records(&bootstrap, TOPIC, NUMBERS / 4).await?;
    let victim = kill_leader(&cluster, TOPIC)?;
    producer.write(&lines(NUMBERS / 2..NUMBERS));
    waiting(|| producer.finish())?;
    read_all_numbers_once(&bootstrap, TOPIC).await?;
    restart_broker(&cluster, victim, TOPIC).await?;

    let consume = ["-b", &bootstrap, "-G", GROUP, "-q", "-u", "-X", "auto.offset.reset=earliest"];
    let more = ["-X", "auto.commit.interval.ms=100", "-f", "consumed %p %o %s\n", TOPIC];
    let consume = [&consume[..], &more].concat();
    let mut consumer = tools::start_kcat(&consume)?.context("kcat is missing")?;
    consume_while_coordinator_is_killed(&cluster, &mut consumer).await?;
    waiting(|| consumer.terminate())?;
    let mut consumer = tools::start_kcat(&consume)?.context("kcat is missing")?;
    continues_after_commits(&cluster, &mut consumer).await?;
    waiting(|| consumer.terminate())?;
    cluster.shutdown().await?;
    Ok(())
}

/// Reads all records while the coordinator of the group is killed, and the records that are
/// produced after that.
async fn consume_while_coordinator_is_killed(
    cluster: &EmbeddedCluster,
    consumer: &mut Program,
) -> Result<()> {
    let mut consumed = BTreeSet::new();
    let read =
        |consumer: &mut Program, consumed: &mut BTreeSet<((i32, i64), usize)>| -> Result<()> {
            let line = waiting(|| consumer.next_line())?.with_context(|| consumer.tail())?;
            consumed.insert(placed(&line, "consumed")?);
            Ok(())
        };
    while consumed.len() < NUMBERS / 4 {
        read(consumer, &mut consumed)?;
    }
    let victim = kill_coordinator(cluster, GROUP).await?;
    send_to_each(&cluster.bootstrap(), TOPIC, NUMBERS).await?;
    while consumed.len() < NUMBERS + 3 {
        read(consumer, &mut consumed)?;
    }
    let numbers: BTreeSet<usize> = consumed.iter().map(|(_, number)| *number).collect();
    assert_eq!(numbers, (0..=NUMBERS).collect(), "an offset returned different records");
    wait_for_commits(cluster, GROUP, TOPIC, NUMBERS + 3).await?;
    restart_broker(cluster, victim, TOPIC).await
}

/// A new member of the group starts after the committed offsets: the new coordinator has them.
async fn continues_after_commits(cluster: &EmbeddedCluster, consumer: &mut Program) -> Result<()> {
    send_to_each(&cluster.bootstrap(), TOPIC, NUMBERS + 1).await?;
    let mut missing = PARTITIONS;
    let mut again = 0;
    while missing > 0 {
        let line = waiting(|| consumer.next_line())?.with_context(|| consumer.tail())?;
        let (_, number) = placed(&line, "consumed")?;
        if number == NUMBERS + 1 {
            missing -= 1;
        } else {
            again += 1;
        }
    }
    ensure!(again == 0, "{again} committed records were consumed again");
    Ok(())
}
