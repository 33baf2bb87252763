//! Tests of the client with an embedded cluster whose brokers fail.

mod admin_calls;

use std::collections::BTreeSet;
use std::time::Duration;

use milena::admin::OffsetSpec;
use milena::consumer::StartAt;
use milena::{Admin, Consumer, Delivery, Producer, Record, TopicPartition};
use milena_broker::{ClusterError, EmbeddedCluster};

type TestResult = Result<(), Box<dyn std::error::Error>>;

const LIMIT: Duration = Duration::from_secs(120);

fn producer(cluster: &EmbeddedCluster) -> Result<Producer, Box<dyn std::error::Error>> {
    Ok(Producer::builder(cluster.bootstrap()).set("acks", "all").build()?)
}

async fn send(
    producer: &Producer,
    numbers: std::ops::Range<u32>,
) -> Result<Vec<Delivery>, Box<dyn std::error::Error>> {
    let mut deliveries = Vec::new();
    for number in numbers {
        deliveries.push(producer.send(Record::to("orders").value(&number.to_string())).await?);
    }
    Ok(deliveries)
}

/// Reads the first `count` values of the topic's only partition, in order.
async fn read(bootstrap: &str, count: usize) -> Result<Vec<u32>, Box<dyn std::error::Error>> {
    let mut consumer = Consumer::builder(bootstrap).build()?;
    consumer.assign([(TopicPartition::new("orders", 0), StartAt::Beginning)])?;
    let mut values = Vec::new();
    while values.len() < count {
        let fetched = tokio::time::timeout(LIMIT, consumer.poll()).await??.ok_or("closed")?;
        for record in &fetched {
            let value = record?.value.ok_or("a record without a value")?;
            values.push(std::str::from_utf8(&value)?.parse()?);
        }
    }
    consumer.close().await;
    Ok(values)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acknowledged_records_survive_their_leader() -> TestResult {
    let cluster = EmbeddedCluster::builder().brokers(3).start().await?;
    cluster.create_topic_with("orders", 1, 3, &[("min.insync.replicas", "2")]).await?;
    let producer = producer(&cluster)?;
    for delivery in send(&producer, 0..500).await? {
        delivery.await?;
    }

    let killed = cluster.leader("orders", 0).ok_or("no leader")?;
    // Some records are in flight when the broker is killed.
    let on_their_way = send(&producer, 500..1_000).await?;
    cluster.kill(killed)?;
    let after = send(&producer, 1_000..1_500).await?;
    for delivery in on_their_way.into_iter().chain(after) {
        tokio::time::timeout(LIMIT, delivery).await??;
    }
    assert_ne!(
        cluster.leader("orders", 0),
        Some(killed),
        "a new leader must have acknowledged the records"
    );
    let expected: Vec<u32> = (0..1_500).collect();
    assert_eq!(read(&cluster.bootstrap(), 1_500).await?, expected, "each once, in order");

    cluster.restart(killed).await?;
    cluster.wait("a full ISR", |cluster| cluster.isr("orders", 0).len() == 3).await?;
    // The acknowledged records are also on the broker that was killed first. Now it is the only one
    // that runs.
    for id in cluster.broker_ids().into_iter().filter(|id| *id != killed) {
        cluster.stop(id).await?;
    }
    cluster.wait("its leadership", |cluster| cluster.leader("orders", 0) == Some(killed)).await?;
    assert_eq!(read(&cluster.bootstrap(), 1_500).await?, expected, "each once, in order");
    producer.close(Duration::ZERO).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dead_controller_is_replaced_without_client_errors() -> TestResult {
    let cluster = EmbeddedCluster::builder().brokers(3).start().await?;
    cluster.create_topic("orders", 1, 3).await?;
    let producer = producer(&cluster)?;
    let mut controllers = BTreeSet::new();
    for round in 0..2 {
        let controller = cluster.controller().ok_or("no controller")?;
        controllers.insert(controller);
        cluster.kill(controller)?;
        let on_their_way = send(&producer, round * 100..(round + 1) * 100).await?;
        cluster.wait("another controller", |cluster| cluster.controller().is_some()).await?;
        for delivery in on_their_way {
            tokio::time::timeout(LIMIT, delivery).await??;
        }
        // The new controller must work.
        cluster.create_topic(&format!("of-round-{round}"), 2, 2).await?;
        assert_ne!(cluster.controller(), Some(controller));
        cluster.restart(controller).await?;
        cluster.wait("a full ISR", |cluster| cluster.isr("orders", 0).len() == 3).await?;
    }
    assert_eq!(controllers.len(), 2, "the office has moved");
    assert_eq!(read(&cluster.bootstrap(), 200).await?, (0..200).collect::<Vec<u32>>());
    producer.close(LIMIT).await?;
    cluster.shutdown().await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn controlled_shutdown_moves_leaders_before_it_returns() -> TestResult {
    // The session timeout is so long that no election can have waited for it.
    let cluster =
        EmbeddedCluster::builder().session_timeout(Duration::from_secs(3600)).start().await?;
    cluster.create_topic("orders", 1, 3).await?;
    let producer = producer(&cluster)?;
    for delivery in send(&producer, 0..100).await? {
        delivery.await?;
    }
    let stopped = cluster.leader("orders", 0).ok_or("no leader")?;
    cluster.stop(stopped).await?;
    let leader = cluster.leader("orders", 0).ok_or("no leader")?;
    assert_ne!(leader, stopped);
    for delivery in send(&producer, 100..200).await? {
        tokio::time::timeout(LIMIT, delivery).await??;
    }
    assert_eq!(read(&cluster.bootstrap(), 200).await?, (0..200).collect::<Vec<u32>>());
    assert!(matches!(cluster.kill(stopped), Err(ClusterError::NotRunning(id)) if id == stopped));
    producer.close(LIMIT).await?;
    cluster.shutdown().await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_for_a_paused_leader_are_written_once() -> TestResult {
    let cluster =
        EmbeddedCluster::builder().session_timeout(Duration::from_millis(500)).start().await?;
    cluster.create_topic_with("orders", 1, 3, &[("min.insync.replicas", "2")]).await?;
    let producer = Producer::builder(cluster.bootstrap())
        .set("acks", "all")
        .set("request.timeout.ms", "2000")
        .build()?;
    for delivery in send(&producer, 0..100).await? {
        delivery.await?;
    }
    let paused = cluster.leader("orders", 0).ok_or("no leader")?;
    cluster.pause(paused)?;
    // The kernel accepts the bytes for the paused broker. When the broker continues, it reads them,
    // but is no longer the leader.
    let deliveries = send(&producer, 100..200).await?;
    cluster.wait("another leader", |cluster| cluster.leader("orders", 0) != Some(paused)).await?;
    cluster.resume(paused)?;
    for delivery in deliveries {
        tokio::time::timeout(LIMIT, delivery).await??;
    }
    cluster.wait("a full ISR", |cluster| cluster.isr("orders", 0).len() == 3).await?;
    assert_ne!(cluster.leader("orders", 0), Some(paused));
    assert_eq!(read(&cluster.bootstrap(), 200).await?, (0..200).collect::<Vec<u32>>());
    producer.close(LIMIT).await?;
    cluster.shutdown().await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connections_41_no_record_is_written_to_another_cluster() -> TestResult {
    let other = EmbeddedCluster::builder().brokers(2).start().await?;
    let port = other.bootstrap().rsplit(':').next().ok_or("no port")?.parse()?;
    // The advertised address of broker 2 leads to broker 2 of the other cluster.
    let builder = EmbeddedCluster::builder().brokers(2).configure(move |config| {
        if config.node_id == 2 {
            config.listeners[0].advertised_port = Some(port);
        }
    });
    let cluster = builder.start().await?;
    for cluster in [&other, &cluster] {
        cluster.create_topic("orders", 2, 1).await?;
    }
    let led_by = |id| (0..2).find(|partition| cluster.leader("orders", *partition) == Some(id));
    let healthy = led_by(1).ok_or("no leader")?;
    let misrouted = led_by(2).ok_or("no leader")?;
    let bootstrap = cluster.bootstrap();
    let producer = Producer::builder(bootstrap.split(',').next().ok_or("no address")?)
        .set("request.timeout.ms", "3000")
        .set("delivery.timeout.ms", "6000")
        .build()?;
    let sent = producer.send(Record::to("orders").partition(misrouted).value("a")).await?;
    producer.send(Record::to("orders").partition(healthy).value("b")).await?.await?;
    let error = sent.await.err().ok_or("written, but where?")?.to_string();
    let cause = format!(
        "cannot connect to 127.0.0.1:{port}: this address leads to another broker, not to broker \
         2 of"
    );
    assert!(error.contains(&cause), "{error}");
    let admin = Admin::builder(other.bootstrap()).build()?;
    let partitions = (0..2).map(|id| (TopicPartition::new("orders", id), OffsetSpec::Latest));
    let ends = admin.list_offsets(partitions).await?.all()?;
    assert_eq!(ends, [Some(0), Some(0)], "written to the other cluster");
    admin.close().await;
    producer.close(LIMIT).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_returns_acknowledged_records_after_a_failover()
-> Result<(), Box<dyn std::error::Error>> {
    let cluster = EmbeddedCluster::start().await?;
    cluster.create_topic("orders", 2, 3).await?;
    let producer = Producer::builder(cluster.bootstrap()).set("compression.type", "lz4").build()?;
    let records = [(1, "c"), (0, "a"), (0, "b")]
        .map(|(id, value)| Record::to("orders").partition(id).value(value));
    producer.send_all(records).await?.all().await?;
    cluster.kill(cluster.leader("orders", 0).ok_or("no leader")?)?;

    let stored = cluster.records("orders").await?;
    let stored: Vec<_> = stored
        .iter()
        .map(|record| (record.partition, record.offset, record.value.as_deref()))
        .collect();
    assert_eq!(stored, [(0, 0, Some(&b"a"[..])), (0, 1, Some(b"b")), (1, 0, Some(b"c"))]);
    let unknown = cluster.records("missing").await.err().ok_or("records of a missing topic")?;
    assert_eq!(unknown.to_string(), "unknown topic `missing`: create it first");
    Ok(())
}
