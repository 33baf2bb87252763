//! The processor, and its parts for programs that build their own.

use std::future::pending;
use std::pin::pin;

use milena::admin::{ConfigAlteration, ConfigResource};
use milena::blocking::wait;
use milena::processor::{Backoff, HandlerError, OffsetTracker, Order, Processor};
use milena::record::Header;
use tokio::sync::{Notify, Semaphore};
use tokio::time::timeout;

use super::*;

fn subscribed(builder: milena::GroupConsumerBuilder) -> milena::Result<GroupConsumer> {
    let mut consumer = builder.set("heartbeat.interval.ms", "50").build()?;
    consumer.subscribe(["t"])?;
    Ok(consumer)
}

async fn committed(broker: &Broker) -> milena::Result<Option<i64>> {
    let consumer = member(broker).build()?;
    Ok(consumer.control().committed([first()]).await?.remove(&first()))
}

#[tokio::test(flavor = "multi_thread")]
async fn processor_01_dropped_run_commits_no_unfinished_record() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..10).await?;
    let consumer = subscribed(
        member(&broker).set("auto.commit.interval.ms", "1").set("max.poll.records", "1"),
    )?;
    let control = consumer.control();
    let finished = Semaphore::new(0);
    let run = consumer.process(Order::Unordered).run(async |record| {
        if record.offset == 4 {
            pending::<()>().await;
        }
        finished.add_permits(1);
        Ok(())
    });
    tokio::select! {
        ended = run => return Err(format!("the run has ended: {ended:?}").into()),
        committed = async {
            finished.acquire_many(9).await?.forget();
            TestResult::Ok(control.commit().await?)
        } => committed?,
    }
    assert_eq!(committed(&broker).await?, Some(4));
    broker.shutdown().await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn processor_01_last_commit_passes_the_markers_of_transactions() -> TestResult {
    let cluster = milena_broker::EmbeddedCluster::builder().brokers(1).start().await?;
    cluster.create_topic("t", 1, 1).await?;
    let mut producer = Producer::builder(cluster.bootstrap()).transactional("tx").build().await?;
    for value in ["aborted", "committed"] {
        let mut transaction = producer.begin().await?;
        transaction.send_with_delivery(Record::to("t").value(value)).await?.await?;
        if value == "aborted" { transaction.abort().await? } else { transaction.commit().await? }
    }
    let builder =
        Consumer::builder(cluster.bootstrap()).group("g").set("auto.offset.reset", "earliest");
    let consumer = subscribed(builder.set("isolation.level", "read_committed").auto_commit(false))?;
    let control = consumer.control();
    let handled = Mutex::new(Vec::new());
    let is_done =
        || control.position(&first()) == Some(4) && !handled.lock().expect("no panic").is_empty();
    let run = consumer.process(Order::ByKey).run_until(wait_until(is_done), async |record| {
        handled.lock().expect("no panic").push(record.offset);
        Ok(())
    });
    run.await?;
    let reader = Consumer::builder(cluster.bootstrap()).group("g").build()?;
    let committed = reader
        .control()
        .committed_with_metadata([first()])
        .await?
        .remove(&first())
        .ok_or("no commit")?;
    assert_eq!((handled.into_inner()?, committed.offset), (vec![2], 4));
    assert!(committed.leader_epoch.is_some());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn processor_02_handler_that_never_rests_holds_up_no_other() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..20).await?;
    let finished = Semaphore::new(0);
    let processor = subscribed(member(&broker))?.process(Order::Unordered);
    let run = processor.concurrency(2).drain_timeout(Duration::ZERO).run_until(
        finished.acquire_many(19),
        async |record| {
            tokio::task::coop::consume_budget().await;
            while std::hint::black_box(record.offset) == 0 {
                // It uses all of the task's budget, and more than its share of a turn.
                let slice_end = std::time::Instant::now() + Duration::from_micros(60);
                while std::time::Instant::now() < slice_end {
                    std::hint::spin_loop();
                }
                tokio::task::coop::consume_budget().await;
            }
            finished.add_permits(1);
            Ok(())
        },
    );
    timeout(LIMIT, run).await??;
    assert_eq!(finished.available_permits(), 19);
    broker.shutdown().await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn processor_03_full_partition_stops_no_other() -> TestResult {
    let (broker, _dir) = broker(2).await?;
    produce(&broker, 2, 0..200).await?;
    let calls = Mutex::new([0, 0]);
    let finished = Semaphore::new(0);
    let processor = subscribed(member(&broker))?.process(Order::Unordered).max_waiting_records(5);
    let run = processor.drain_timeout(Duration::ZERO).run_until(
        finished.acquire_many(104),
        async |record| {
            calls.lock().expect("no panic")[usize::try_from(record.partition)?] += 1;
            if (record.partition, record.offset) == (0, 0) {
                pending::<()>().await;
            }
            finished.add_permits(1);
            Ok(())
        },
    );
    timeout(LIMIT, run).await??;
    assert_eq!((calls.into_inner()?, committed(&broker).await?), ([5, 100], Some(0)));
    broker.shutdown().await?;
    Ok(())
}

/// Also shows that a run whose handler borrows can be spawned.
#[tokio::test(flavor = "multi_thread")]
async fn processor_04_rebalance_and_shutdown_repeat_nothing() -> TestResult {
    let (broker, _dir) = broker(2).await?;
    produce(&broker, 2, 0..200).await?;
    let seen = Arc::new(Mutex::new(Vec::new()));
    let permits = Arc::new(Semaphore::new(20));
    let stop = Arc::new(Semaphore::new(0));
    let start = |consumer: GroupConsumer| {
        let seen = Arc::clone(&seen);
        let permits = Arc::clone(&permits);
        let stop = Arc::clone(&stop);
        tokio::spawn(async move {
            let processor = consumer.process(Order::Unordered).concurrency(8).drain_timeout(LIMIT);
            let run = processor.run_until(stop.acquire(), async |record| {
                permits.acquire().await?.forget();
                seen.lock().expect("no panic").push(record.value_str()?.parse::<i32>()?);
                Ok(())
            });
            run.await
        })
    };
    let first = start(subscribed(member(&broker).auto_commit(false))?);
    wait_until(|| permits.available_permits() == 0).await?;
    let joining = subscribed(member(&broker))?;
    let control = joining.control();
    let second = start(joining);
    wait_until(|| {
        permits.add_permits(1);
        !control.assignment().is_empty()
    })
    .await?;
    permits.add_permits(1_000);
    wait_until(|| seen.lock().expect("no panic").len() >= 200).await?;
    stop.add_permits(2);
    first.await??;
    second.await??;
    let mut seen = seen.lock().expect("no panic").clone();
    seen.sort_unstable();
    assert_eq!((seen, committed(&broker).await?), ((0..200).collect(), Some(100)));
    broker.shutdown().await?;
    Ok(())
}

struct PanicsWhenDropped;

impl Drop for PanicsWhenDropped {
    fn drop(&mut self) {
        panic!("part of a test");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn processor_20_panic_and_timeout_are_failures_without_a_runtime() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..3).await?;
    let processor = subscribed(member(&broker))?.process(Order::ByPartition);
    let processor = processor.retry(Backoff::exponential(Duration::ZERO).attempts(3));
    let processor = processor.handler_timeout(Duration::from_millis(5));
    let run = std::thread::spawn(move || {
        // No handler needs to be `Send`.
        let calls = std::cell::RefCell::new(Vec::new());
        let result = wait(processor.run(async |record| {
            calls.borrow_mut().push(record.offset);
            let count = calls.borrow().len();
            match count {
                1 => Ok(()),
                2 => {
                    let _guard = PanicsWhenDropped;
                    pending().await
                }
                _ => panic!("part of a test"),
            }
        }));
        (calls.into_inner(), result)
    });
    let (calls, result) = tokio::task::spawn_blocking(|| run.join()).await?.expect("no panic");
    let error = result.expect_err("offset 1 has used its attempts");
    assert_eq!(
        (calls, error.offset(), committed(&broker).await?),
        (vec![0, 1, 1, 1], Some(1), Some(1))
    );
    assert!(error.to_string().ends_with("the handler panicked: part of a test"), "{error}");
    broker.shutdown().await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn processor_07_dead_letter_has_the_headers_of_kafka() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    Admin::new(broker.bootstrap())?.create_topic(NewTopic::new("dlq").partitions(1)).await?;
    let producer = Producer::builder(broker.bootstrap()).build()?;
    let own = [Header::new("own", "1")];
    let sent_at = std::time::SystemTime::now() - Duration::from_secs(3_600);
    let sent = producer
        .send(Record::to("t").key("k").value("v").headers(&own).timestamp(sent_at))
        .await?
        .await?;
    let consumer = subscribed(member(&broker))?;
    let control = consumer.control();
    let failed = Notify::new();
    let processor =
        consumer.process(Order::ByKey).dead_letter(&producer, "dlq").drain_timeout(LIMIT);
    let run = processor.run_until(failed.notified(), async |_| {
        failed.notify_one();
        Err(HandlerError::permanent("no money"))
    });
    timeout(LIMIT, run).await??;
    let letter = Consumer::builder(broker.bootstrap())
        .build()?
        .last_record(&TopicPartition::new("dlq", 0))
        .await?;
    let letter = letter.ok_or("no dead letter")?;
    assert_eq!((letter.key_str()?, letter.value_str()?), ("k", "v"));
    assert!(letter.timestamp > sent.timestamp);
    let text = |header: milena::record::RecordHeader| {
        format!("{}={}", header.key, String::from_utf8_lossy(&header.value.unwrap_or_default()))
    };
    let added = [
        "topic=t",
        "partition=0",
        "offset=0",
        "group=g",
        "delivery.count=1",
        "message=no money",
        "copy=complete",
    ];
    let expected =
        ["own=1".to_owned()].into_iter().chain(added.map(|added| format!("__dlq.errors.{added}")));
    assert_eq!(letter.headers.iter().map(text).collect::<Vec<_>>(), expected.collect::<Vec<_>>());
    assert_eq!(
        (committed(&broker).await?, control.metrics().get("dead-letters-total")),
        (Some(1), Some(1.0))
    );
    broker.shutdown().await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn processor_07_large_dead_letter_waits_for_the_limit_that_the_status_names() -> TestResult {
    let cluster = milena_broker::EmbeddedCluster::builder().brokers(1).start().await?;
    cluster.create_topic("t", 1, 1).await?;
    cluster.create_topic("small", 1, 1).await?;
    let producer =
        Producer::builder(cluster.bootstrap()).set("max.request.size", "1048576").build()?;
    producer.send(Record::to("t").value(&vec![7; (1 << 20) - 100])).await?.await?;
    let builder = Consumer::builder(cluster.bootstrap()).group(String::from("g"));
    let processor = subscribed(builder.set("auto.offset.reset", "earliest"))?.process(Order::ByKey);
    let control = processor.control();

    let repair = async {
        wait_until(|| control.status().reason.contains("cannot be written")).await?;
        let status = control.status();
        assert!(!status.is_ready() && status.is_live(), "{status}");

        let advice = "`max.message.bytes` of that topic to at least ";
        let (_, rest) = status.reason.split_once(advice).expect(&status.reason);
        let (needed, _) = rest.split_once(':').expect(&status.reason);
        let alteration =
            ConfigAlteration::new(ConfigResource::topic("small")).set("max.message.bytes", needed);
        Admin::new(cluster.bootstrap())?.incremental_alter_configs([alteration]).await?.all()?;
        wait_until(|| control.status().is_ready()).await
    };
    let run = processor
        .dead_letter(&producer, "small")
        .run(async |_| Err(HandlerError::permanent("no money")));
    tokio::select! {
        ended = run => return Err(format!("the run has ended: {ended:?}").into()),
        repaired = repair => repaired?,
    }
    assert_eq!(cluster.records("small").await?.len(), 1);
    Ok(())
}

/// The record at offset 0 hangs in a dependency. Its retries show that several timeouts have
/// passed.
#[tokio::test(flavor = "multi_thread")]
async fn processor_17_outage_of_the_output_topic_writes_each_output_once() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..11).await?;
    let output = milena_broker::EmbeddedCluster::builder().brokers(1).start().await?;
    output.create_topic("out", 1, 1).await?;
    let producer = Producer::builder(output.bootstrap()).build()?;
    producer.partitions_for("out").await?;
    let leader = output.leader("out", 0).ok_or("no leader")?;
    output.pause(leader)?;
    let hangs = Semaphore::new(0);
    let finished = Semaphore::new(0);
    let processor =
        subscribed(member(&broker))?.process(Order::Unordered).drain_timeout(Duration::ZERO);
    let run = processor.handler_timeout(Duration::from_millis(10)).run_until(
        finished.acquire_many(10),
        async |record| {
            if record.offset == 0 {
                hangs.add_permits(1);
                if hangs.available_permits() == 3 {
                    output.resume(leader)?;
                }
                milena::dependency(pending::<std::io::Result<()>>()).await?;
            }
            producer.send(Record::from(&record).topic("out")).await?.await?;
            finished.add_permits(1);
            Ok(())
        },
    );
    timeout(LIMIT, run).await??;
    producer.flush().await?;
    assert_eq!(output.records("out").await?.len(), 10);
    broker.shutdown().await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn processor_17_kept_delivery_stops_the_timeout_only_until_its_result() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..1).await?;
    let producer = Producer::builder(broker.bootstrap()).set("linger.ms", "100").build()?;
    let processor = subscribed(member(&broker))?.process(Order::ByPartition);
    let processor = processor.retry(Backoff::exponential(Duration::ZERO).attempts(1));
    let run = processor.handler_timeout(Duration::from_millis(10)).run(async |record| {
        let mut delivery = producer.send(Record::from(&record).topic("t")).await?;
        tokio::select! { biased; _ = &mut delivery => {}, () = async {} => {} }
        pending().await
    });
    let error = timeout(LIMIT, run).await?.expect_err("the handler hangs");
    assert!(error.to_string().contains("the handler timed out"), "{error}");
    broker.shutdown().await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn processor_08_metrics_show_the_work_and_are_documented() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..5).await?;
    let consumer = subscribed(member(&broker))?;
    let control = consumer.control();
    let run = tokio::spawn(
        consumer.process(Order::ByPartition).max_waiting_records(3).run(|_| pending()),
    );
    wait_until(|| control.metrics().get("records-in-progress") == Some(1.0)).await?;
    let metrics = control.metrics();
    assert_eq!(
        (metrics.get("records-waiting"), metrics.get("partitions-paused")),
        (Some(2.0), Some(1.0))
    );
    wait_until(|| {
        control.metrics().get("oldest-record-age-ms") > metrics.get("oldest-record-age-ms")
    })
    .await?;
    let documentation = std::fs::read_to_string("../../docs/metrics.md")?;
    for metric in metrics.iter().filter(|metric| metric.group == "consumer-processor-metrics") {
        let row = format!("`{}` | {}", metric.name, metric.help);
        assert!(documentation.contains(&row), "{row}");
    }
    control.close();
    timeout(LIMIT, run).await???;
    assert_eq!(control.metrics().get("records-in-progress"), Some(0.0));
    broker.shutdown().await?;
    Ok(())
}

#[tokio::test]
async fn processor_09_invalid_settings_are_refused() -> TestResult {
    let careless = Producer::builder("127.0.0.1:1").set("acks", "0").build()?;
    let cases: [(&dyn Fn(Processor) -> Processor, &str); 4] = [
        (&|processor| processor.concurrency(0), "`concurrency`"),
        (&|processor| processor.max_waiting_bytes(0), "`max_waiting_bytes`"),
        (&|processor| processor.drain_timeout(Duration::from_secs(101)), "`max.poll.interval.ms`"),
        (&|processor| processor.dead_letter(&careless, "dlq"), "`acks=all`"),
    ];
    for (change, text) in cases {
        let processor =
            change(subscribed(Consumer::builder("127.0.0.1:1").group("g"))?.process(Order::ByKey));
        let error = processor.run(async |_| Ok(())).await.expect_err(text);
        assert!(error.kind() == ErrorKind::Config && error.to_string().contains(text), "{error}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn processor_10_tracker_commits_up_to_the_oldest_open_ticket() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..4).await?;
    let mut partitions = subscribed(
        member(&broker).set("max.poll.records", "2").set("enable.auto.offset.store", "false"),
    )?
    .into_partitions();
    let mut tracker = OffsetTracker::new(partitions.next().await?.ok_or("closed")?)?;
    let mut tickets = BTreeMap::new();
    while tickets.len() < 4 {
        let polled = tracker.poll().await?.ok_or("revoked")?;
        tickets.extend(polled.into_iter().map(|(record, ticket)| (record.offset, ticket)));
    }
    for (offset, safe, waiting) in [(3, None, 4), (0, Some(1), 3), (2, Some(1), 3), (1, Some(4), 0)]
    {
        tracker.finish(tickets.remove(&offset).ok_or("no ticket")?);
        tracker.reader().commit().await?;
        assert_eq!((tracker.safe_offset(), tracker.waiting()), (safe, waiting));
        assert_eq!(committed(&broker).await?, Some(safe.unwrap_or(0)));
    }
    broker.shutdown().await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn processor_11_reader_learns_of_its_revocation_without_a_poll() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    let mut partitions = subscribed(member(&broker))?.into_partitions();
    let reader = partitions.next().await?.ok_or("closed")?;
    let mut revoked = pin!(reader.revoked());
    let mut lost = pin!(reader.lost());
    assert!(timeout(Duration::ZERO, &mut revoked).await.is_err());
    let mut other = subscribed(member(&broker))?;
    let joining = tokio::spawn(async move { other.poll().await });
    timeout(LIMIT, revoked).await?;
    assert!(
        timeout(Duration::ZERO, &mut lost).await.is_err(),
        "the rebalance waits for the reader"
    );
    drop(reader);
    timeout(LIMIT, lost).await?;
    joining.abort();
    broker.shutdown().await?;
    Ok(())
}
