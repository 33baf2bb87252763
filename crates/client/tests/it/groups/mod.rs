//! Tests of consumer groups with an embedded broker and real sockets.

mod batch_handlers;
mod callback_commits;
mod callbacks;
mod commits;
mod controls;
mod handler_shapes;
mod incidents;
mod lag;
mod many_members;
mod processing;
mod queues;
mod reading;
mod transactions;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use milena::admin::NewTopic;
use milena::consumer::{GroupControl, PartitionReader, Pattern, RebalanceListener, StartAt};
use milena::{Admin, Consumer, ErrorKind, GroupConsumer, Producer, Record, TopicPartition};
use milena_broker::config::BoundedTime;
use milena_broker::{Broker, BrokerConfig};

type TestResult = Result<(), Box<dyn std::error::Error>>;

const LIMIT: Duration = Duration::from_secs(60);

async fn broker(
    partitions: i32,
) -> Result<(Broker, tempfile::TempDir), Box<dyn std::error::Error>> {
    let dir = tempfile::tempdir()?;
    let mut config = BrokerConfig::new(dir.path());
    config.groups.consumer.heartbeat_interval = BoundedTime::fixed(Duration::from_millis(250));
    config.groups.consumer.assignment_interval = BoundedTime::fixed(Duration::ZERO);
    let broker = Broker::start(config).await?;
    let admin = Admin::new(broker.bootstrap())?;
    admin.create_topic(NewTopic::new("t").partitions(partitions)).await?;
    admin.close().await;
    Ok((broker, dir))
}

/// Sends these numbers to partitions in turn. Each partition gets one batch, so that the polls do
/// not depend on timing.
async fn produce(broker: &Broker, partitions: i32, numbers: std::ops::Range<i32>) -> TestResult {
    let producer = Producer::builder(broker.bootstrap()).set("linger.ms", "60000").build()?;
    for number in numbers {
        let value = number.to_string();
        drop(producer.send(Record::to("t").partition(number % partitions).value(&value)).await?);
    }
    producer.close(LIMIT).await?;
    Ok(())
}

async fn wait_until(condition: impl Fn() -> bool) -> TestResult {
    let mut ticks = tokio::time::interval(Duration::from_millis(5));
    let wait = async {
        while !condition() {
            ticks.tick().await;
        }
    };
    Ok(tokio::time::timeout(LIMIT, wait).await?)
}

fn first() -> TopicPartition {
    TopicPartition::new("t", 0)
}

fn member(broker: &Broker) -> milena::GroupConsumerBuilder {
    Consumer::builder(broker.bootstrap()).group("g").set("auto.offset.reset", "earliest")
}

/// Reads `count` records, and returns their values.
async fn read(
    consumer: &mut GroupConsumer,
    count: usize,
) -> Result<Vec<i32>, Box<dyn std::error::Error>> {
    let mut values = Vec::new();
    while values.len() < count {
        let records = tokio::time::timeout(LIMIT, consumer.poll()).await??.ok_or("closed")?;
        for record in &records {
            values.push(record?.value_str()?.parse()?);
        }
    }
    values.sort_unstable();
    Ok(values)
}

#[tokio::test(flavor = "multi_thread")]
async fn group_continues_at_its_committed_offsets() -> TestResult {
    let (broker, _dir) = broker(3).await?;
    produce(&broker, 3, 0..30).await?;
    let mut consumer = member(&broker).auto_commit(false).build()?;
    consumer.subscribe(["t"])?;
    assert_eq!(read(&mut consumer, 30).await?, (0..30).collect::<Vec<_>>());
    consumer.commit().await?;
    consumer.close(LIMIT).await?;
    produce(&broker, 3, 30..60).await?;
    let mut consumer = member(&broker).build()?;
    consumer.subscribe_pattern(Pattern::new("x|t.*")?)?;
    assert_eq!(read(&mut consumer, 30).await?, (30..60).collect::<Vec<_>>());
    consumer.mark_handled();
    consumer.close(LIMIT).await?;
    let mut consumer = member(&broker).build()?;
    consumer.subscribe_matching(|topic| topic == "t")?;
    produce(&broker, 3, 60..61).await?;
    assert_eq!(
        read(&mut consumer, 1).await?,
        [60],
        "consumer_83: close has committed what was marked"
    );
    broker.shutdown().await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn members_share_the_partitions() -> TestResult {
    let (broker, _dir) = broker(4).await?;
    let strategy = ("partition.assignment.strategy", "cooperative-sticky");
    let seen = Arc::new(Mutex::new(BTreeMap::new()));
    let mut tasks = Vec::new();
    let mut controls = Vec::new();
    for _ in 0..2 {
        let mut consumer = member(&broker).set(strategy.0, strategy.1).build()?;
        consumer.subscribe(["t"])?;
        controls.push(consumer.control());
        let seen = Arc::clone(&seen);
        tasks.push(tokio::spawn(async move {
            while let Some(records) = consumer.poll().await? {
                for record in &records {
                    let number: i32 = record?.value_str()?.parse().expect("a number");
                    *seen.lock().expect("no panic").entry(number).or_insert(0) += 1;
                }
            }
            Ok::<_, milena::Error>(())
        }));
    }
    let shares =
        || -> Vec<usize> { controls.iter().map(|control| control.assignment().len()).collect() };
    wait_until(|| shares() == [2, 2]).await?;
    produce(&broker, 4, 0..400).await?;
    wait_until(|| seen.lock().expect("no panic").len() >= 400).await?;
    controls.iter().for_each(GroupControl::close);
    for task in tasks {
        task.await??;
    }
    assert!(seen.lock().expect("no panic").values().all(|count| *count == 1), "each record once");
    broker.shutdown().await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_05_assigned_partitions_need_no_member() -> TestResult {
    let (broker, _dir) = broker(2).await?;
    produce(&broker, 2, 0..20).await?;
    let partition = TopicPartition::new("t", 1);
    for expected in [(1..20).step_by(2).collect::<Vec<_>>(), vec![21]] {
        let mut consumer = member(&broker).build()?;
        consumer.assign([(partition.clone(), StartAt::Committed)])?;
        assert!(consumer.subscribe(["t"]).is_err(), "consumer_01: not both");
        assert_eq!(read(&mut consumer, expected.len()).await?, expected);
        consumer.mark_handled();
        consumer.close(LIMIT).await?;
        produce(&broker, 2, 20..22).await?;
    }
    broker.shutdown().await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn dropped_stream_loses_no_record() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..10).await?;
    let mut consumer = member(&broker).build()?;
    consumer.subscribe(["t"])?;
    let mut stream = consumer.stream();
    for number in 0..4 {
        let record = tokio::time::timeout(LIMIT, stream.next()).await?.ok_or("closed")??;
        assert_eq!(record.value_str()?, number.to_string());
    }
    drop(stream);
    assert_eq!(read(&mut consumer, 6).await?, [4, 5, 6, 7, 8, 9]);
    broker.shutdown().await?;
    Ok(())
}

/// Seeks to a given start, and records the events.
struct Listener {
    start: StartAt,
    events: Arc<Mutex<Vec<String>>>,
}

impl RebalanceListener for Listener {
    async fn assigned(
        &mut self,
        control: &GroupControl,
        partitions: &[TopicPartition],
    ) -> milena::Result<()> {
        self.events.lock().expect("no panic").push(format!("assigned {}", partitions.len()));
        partitions.iter().try_for_each(|partition| control.seek(partition, self.start))
    }

    async fn revoked(
        &mut self,
        control: &GroupControl,
        partitions: &[TopicPartition],
    ) -> milena::Result<()> {
        self.events.lock().expect("no panic").push(format!("revoked {}", partitions.len()));
        control.commit().await
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn field_38_seek_in_the_callback_has_priority() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..10).await?;
    let mut first = member(&broker).build()?;
    first.subscribe(["t"])?;
    read(&mut first, 10).await?;
    first.mark_handled();
    first.close(LIMIT).await?;
    let events = Arc::new(Mutex::new(Vec::new()));
    let listener = Listener { start: StartAt::Offset(7), events: Arc::clone(&events) };
    let mut second = member(&broker).rebalance_listener(listener).build()?;
    second.subscribe(["t"])?;
    assert_eq!(read(&mut second, 3).await?, [7, 8, 9]);
    second.close(LIMIT).await?;
    assert_eq!(*events.lock().expect("no panic"), ["revoked 0", "assigned 1", "revoked 1"]);
    broker.shutdown().await?;
    Ok(())
}

enum Either {
    Partition(milena::Result<Option<PartitionReader>>),
    Value(Option<String>),
}

/// A slow partition does not delay others. If a task ends early, its partition gets a new reader.
#[tokio::test(flavor = "multi_thread")]
async fn each_partition_is_read_by_a_task_of_its_own() -> TestResult {
    let (broker, _dir) = broker(3).await?;
    produce(&broker, 3, 0..30).await?;
    let mut consumer = member(&broker).auto_commit(false).build()?;
    consumer.subscribe(["t"])?;
    let control = consumer.control();
    let mut partitions = consumer.into_partitions();
    let (report, mut reports) = tokio::sync::mpsc::unbounded_channel();
    let mut failed = false;
    let mut all = BTreeSet::new();
    while all.len() < 20 {
        let either = async {
            tokio::select! {
                next = partitions.next() => Either::Partition(next),
                value = reports.recv() => Either::Value(value),
            }
        };
        match tokio::time::timeout(LIMIT, either).await? {
            Either::Value(value) => assert!(all.insert(value.ok_or("no task")?), "each once"),
            Either::Partition(next) => {
                let mut partition = next?.ok_or("closed")?;
                let id = partition.topic_partition().partition;
                let is_first_try = id == 1 && !failed;
                failed |= is_first_try;
                if id == 2 {
                    // Its task never reads.
                    tokio::spawn(async move {
                        std::future::pending::<()>().await;
                        drop(partition);
                    });
                    continue;
                }
                let report = report.clone();
                tokio::spawn(async move {
                    while let Some(records) = partition.poll().await? {
                        if is_first_try {
                            return Ok(());
                        }
                        for record in &records {
                            report.send(record?.value_str()?.to_owned()).expect("the test waits");
                        }
                        partition.commit().await?;
                    }
                    Ok::<_, milena::Error>(())
                });
            }
        }
    }
    control.close();
    assert!(partitions.next().await?.is_none());
    broker.shutdown().await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_use_is_an_error() -> TestResult {
    let error = Consumer::builder("localhost:1").group(" ").build().expect_err("no name");
    assert_eq!(error.kind(), ErrorKind::Config);
    let mut consumer = Consumer::builder("localhost:1").group("g").build()?;
    assert!(consumer.poll().await.is_err(), "nothing is subscribed");
    assert!(
        consumer.subscribe_pattern(Pattern::for_broker("t.*")).is_err(),
        "the protocol is classic"
    );
    assert!(consumer.control().commit_offsets([(first(), -1)]).await.is_err());
    Ok(())
}

#[tokio::test]
async fn consumer_01_kinds_of_subscriptions_exclude_each_other() -> TestResult {
    let kinds: [fn(&mut GroupConsumer) -> milena::Result<()>; 3] = [
        |consumer| consumer.subscribe(["t"]),
        |consumer| consumer.subscribe_pattern(Pattern::new("t.*")?),
        |consumer| consumer.assign([(first(), StartAt::End)]),
    ];
    let mut consumer = Consumer::builder("localhost:1").group("g").build()?;
    assert!(consumer.subscribe([""]).is_err());
    for (index, kind) in kinds.iter().enumerate() {
        kind(&mut consumer)?;
        assert_eq!(
            kinds.map(|other| other(&mut consumer).is_ok()),
            [0, 1, 2].map(|other| other == index)
        );
        consumer.subscribe([""; 0])?;
        assert!(consumer.poll().await.is_err(), "an empty list unsubscribes");
    }
    Ok(())
}

#[tokio::test]
async fn consumer_88_negative_offsets_and_times_are_refused() -> TestResult {
    let mut consumer = Consumer::builder("localhost:1").group("g").build()?;
    consumer.assign([(first(), StartAt::End)])?;
    assert!(consumer.control().seek(&first(), StartAt::Offset(-1)).is_err());
    consumer.control().seek(&first(), StartAt::Offset(i64::MAX))?;
    let error = consumer.offsets_for_times([(first(), -1)]).await.expect_err("consumer_18");
    assert_eq!(error.to_string(), "t-0: the timestamp -1 is negative");
    Ok(())
}
