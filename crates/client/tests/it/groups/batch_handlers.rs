//! Batch handlers on the embedded cluster. The model of the core's `Batcher` tests their rules in
//! virtual time.

use std::cell::RefCell;
use std::future::pending;
use std::io;

use milena::processor::{Backoff, BatchProcessor, HandlerError};
use milena::{BoxError, ConsumerRecord, GroupConsumerBuilder};
use milena_broker::EmbeddedCluster;
use tokio::sync::{Notify, Semaphore};
use tokio::time::timeout;

use super::*;

const QUICK_RETRY: Backoff =
    Backoff::exponential(Duration::from_millis(1)).max_pause(Duration::ZERO);

/// A cluster with the topics `t` and `dlq`.
struct Fixture {
    cluster: EmbeddedCluster,
    producer: Producer,
    partitions: i32,
}

impl Fixture {
    async fn start(
        partitions: i32,
        numbers: std::ops::Range<i32>,
    ) -> Result<Self, Box<dyn std::error::Error>> {
        let builder = EmbeddedCluster::builder().brokers(1).configure(|config| {
            config.groups.consumer.heartbeat_interval =
                BoundedTime::fixed(Duration::from_millis(100));
            config.groups.consumer.assignment_interval = BoundedTime::fixed(Duration::ZERO);
        });
        let cluster = builder.start().await?;
        cluster.create_topic("t", partitions, 1).await?;
        cluster.create_topic("dlq", 1, 1).await?;
        let producer = Producer::builder(cluster.bootstrap()).build()?;
        let fixture = Self { cluster, producer, partitions };
        fixture.produce(numbers).await?;
        Ok(fixture)
    }

    /// Sends these numbers to the partitions in turn.
    async fn produce(&self, numbers: std::ops::Range<i32>) -> TestResult {
        let producer =
            Producer::builder(self.cluster.bootstrap()).set("linger.ms", "60000").build()?;
        for number in numbers {
            let value = number.to_string();
            drop(
                producer
                    .send(Record::to("t").partition(number % self.partitions).value(&value))
                    .await?,
            );
        }
        Ok(producer.close(LIMIT).await?)
    }

    fn member(&self) -> GroupConsumerBuilder {
        Consumer::builder(self.cluster.bootstrap()).group("g").set("auto.offset.reset", "earliest")
    }

    /// Returns a processor whose batches end only at this number of records, or in a drain.
    fn processor(&self, max_records: usize) -> milena::Result<BatchProcessor> {
        batches_of(self.member().set("heartbeat.interval.ms", "50"), max_records)
    }

    async fn committed(&self) -> Result<Vec<i64>, Box<dyn std::error::Error>> {
        let consumer = self.member().build()?;
        let partitions = (0..self.partitions).map(|partition| TopicPartition::new("t", partition));
        let committed = consumer.control().committed(partitions.clone()).await?;
        Ok(partitions.map(|partition| committed.get(&partition).copied().unwrap_or(0)).collect())
    }

    async fn dead_letters(&self) -> Result<Vec<i32>, Box<dyn std::error::Error>> {
        let mut numbers = Vec::new();
        for letter in self.cluster.records("dlq").await? {
            numbers.push(str::from_utf8(letter.value.as_deref().unwrap_or_default())?.parse()?);
        }
        numbers.sort_unstable();
        Ok(numbers)
    }
}

fn batches_of(builder: GroupConsumerBuilder, max_records: usize) -> milena::Result<BatchProcessor> {
    let mut consumer = builder.build()?;
    consumer.subscribe(["t"])?;
    Ok(consumer
        .process_batches()
        .max_records(max_records)
        .max_wait(LIMIT * 10)
        .drain_timeout(LIMIT))
}

fn numbers_of(records: &[ConsumerRecord]) -> Result<Vec<i32>, BoxError> {
    records.iter().map(|record| Ok(record.value_str()?.parse()?)).collect()
}

/// Signals that a call was dropped.
struct DropSignal<'a>(&'a Notify);

impl Drop for DropSignal<'_> {
    fn drop(&mut self) {
        self.0.notify_one();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_01_batches_span_partitions_in_order_and_the_last_one_ends_at_its_wait()
-> TestResult {
    let fixture = Fixture::start(3, 0..90).await?;
    let done = Notify::new();
    let batches = RefCell::new(Vec::new());
    let processor = fixture.processor(40)?.max_wait(Duration::from_secs(2));
    let run = processor.run_until(done.notified(), async |records| {
        batches.borrow_mut().push(numbers_of(&records)?);
        if batches.borrow().concat().len() == 90 {
            done.notify_one();
        }
        Ok(())
    });
    timeout(LIMIT, run).await??;
    let batches = batches.into_inner();
    assert_eq!(batches.iter().map(Vec::len).max(), Some(40), "each partition has only 30 records");
    for partition in 0..3 {
        let own = batches.concat().into_iter().filter(|number| number % 3 == partition);
        assert!(own.eq((partition..90).step_by(3)), "{batches:?}");
    }
    assert_eq!(fixture.committed().await?, [30, 30, 30]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_02_commit_covers_neither_the_running_batch_nor_the_next() -> TestResult {
    let fixture = Fixture::start(1, 0..100).await?;
    let mut consumer = fixture.member().set("auto.commit.interval.ms", "1").build()?;
    consumer.subscribe(["t"])?;
    let control = consumer.control();
    let run = consumer
        .process_batches()
        .max_records(10)
        .max_wait(LIMIT)
        .run(async |records| if records[0].offset == 10 { pending().await } else { Ok(()) });
    let commit = async {
        let counts = || {
            [
                "records-succeeded-total",
                "records-in-progress",
                "records-waiting",
                "partitions-paused",
            ]
            .map(|name| control.metrics().get(name))
        };
        wait_until(|| counts() == [10.0, 10.0, 10.0, 1.0].map(Some)).await?;
        TestResult::Ok(control.commit().await?)
    };
    tokio::select! {
        ended = run => return Err(format!("the run has ended: {ended:?}").into()),
        committed = commit => committed?,
    }
    assert_eq!(fixture.committed().await?, [10]);
    Ok(())
}

/// No batch ever fills, so only the rebalance and the shutdown can flush. The test also shows that
/// a run can be spawned.
async fn check_that_rebalance_and_shutdown_repeat_nothing(
    setting: &str,
    value: &str,
) -> TestResult {
    let fixture = Fixture::start(4, 0..40).await?;
    let stored = Arc::new(Mutex::new(Vec::new()));
    let stop = Arc::new(Semaphore::new(0));
    let start = || {
        let mut member = fixture.member().auto_commit(false).set(setting, value);
        if setting != "group.protocol" {
            member = member.set("heartbeat.interval.ms", "50");
        }
        let processor = batches_of(member, 1_000)?;
        let stored = Arc::clone(&stored);
        let control = processor.control();
        let run = processor.run_until(Arc::clone(&stop).acquire_owned(), move |records| {
            let stored = Arc::clone(&stored);
            async move {
                tokio::task::yield_now().await;
                stored.lock().expect("no panic").extend(numbers_of(&records)?);
                Ok(())
            }
        });
        Ok::<_, milena::Error>((control, tokio::spawn(run)))
    };
    let (first, first_run) = start()?;
    wait_until(|| first.metrics().get("records-waiting") == Some(40.0)).await?;
    let (second, second_run) = start()?;
    wait_until(|| first.assignment().len() == 2 && second.assignment().len() == 2).await?;
    assert_eq!(stored.lock().expect("no panic").len(), 40);
    fixture.produce(40..80).await?;
    wait_until(|| {
        [&first, &second].iter().all(|member| member.metrics().get("records-waiting") == Some(20.0))
    })
    .await?;
    stop.add_permits(2);
    timeout(LIMIT, first_run).await???;
    timeout(LIMIT, second_run).await???;
    let mut stored = stored.lock().expect("no panic").clone();
    stored.sort_unstable();
    assert_eq!((stored, fixture.committed().await?), ((0..80).collect(), vec![20; 4]));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_03_eager_rebalance_repeats_nothing() -> TestResult {
    check_that_rebalance_and_shutdown_repeat_nothing("partition.assignment.strategy", "range").await
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_03_cooperative_rebalance_repeats_nothing() -> TestResult {
    check_that_rebalance_and_shutdown_repeat_nothing(
        "partition.assignment.strategy",
        "cooperative-sticky",
    )
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_03_rebalance_of_the_consumer_protocol_repeats_nothing() -> TestResult {
    check_that_rebalance_and_shutdown_repeat_nothing("group.protocol", "consumer").await
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_03_shutdown_cancels_a_hanging_call_and_commits_what_is_finished() -> TestResult {
    let fixture = Fixture::start(1, 0..30).await?;
    let hangs = Notify::new();
    let processor = fixture.processor(10)?.drain_timeout(Duration::from_millis(50));
    let run = processor.run_until(hangs.notified(), async |records| {
        if records[0].offset == 10 {
            hangs.notify_one();
            pending::<()>().await;
        }
        Ok(())
    });
    timeout(LIMIT, run).await??;
    assert_eq!(fixture.committed().await?, [10]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_04_retry_after_a_revocation_leaves_out_the_partition_that_has_moved() -> TestResult
{
    let fixture = Fixture::start(2, 0..10).await?;
    let member = || fixture.member().set("group.protocol", "consumer");
    let called = Semaphore::new(0);
    let batches = RefCell::new(Vec::new());
    let processor = batches_of(member(), 10)?.drain_timeout(Duration::from_millis(50));
    let done = Notify::new();
    let run = processor.run_until(done.notified(), async |records| {
        batches.borrow_mut().push(numbers_of(&records)?);
        if batches.borrow().len() == 1 {
            called.add_permits(1);
            pending::<()>().await;
        }
        done.notify_one();
        Ok(())
    });
    let join = async {
        called.acquire().await?.forget();
        let mut other = member().auto_commit(false).build()?;
        other.subscribe(["t"])?;
        let records = other.poll().await?.ok_or("closed")?;
        Ok::<_, BoxError>(records.iter().collect::<milena::Result<Vec<_>>>()?)
    };
    let (result, moved) = timeout(LIMIT, async { tokio::join!(run, join) }).await?;
    result?;
    let moved = moved.map_err(|error| error.to_string())?;
    let batches = batches.into_inner();
    let [_, retried] = &batches[..] else { return Err(format!("{batches:?}").into()) };
    assert!(
        retried.len() == 5 && retried.iter().all(|number| number % 2 == retried[0] % 2),
        "{retried:?}"
    );
    assert!(moved[0].offset == 0 && moved[0].partition != retried[0] % 2, "{moved:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_04_lost_partition_cancels_the_call_and_its_records_come_again() -> TestResult {
    let fixture = Fixture::start(1, 0..10).await?;
    let called = Notify::new();
    let dropped = Notify::new();
    let done = Notify::new();
    let batches = RefCell::new(Vec::new());
    let member = fixture.member().set("client.id", "sink").set("heartbeat.interval.ms", "50");
    // This drain timeout is longer than the test waits, so only the loss can end the call.
    let processor = batches_of(member, 10)?.drain_timeout(LIMIT + Duration::from_secs(30));
    let run = processor.run_until(done.notified(), async |records| {
        batches.borrow_mut().push(numbers_of(&records)?);
        if batches.borrow().len() == 1 {
            let _signal = DropSignal(&dropped);
            called.notify_one();
            pending::<()>().await;
        }
        done.notify_one();
        Ok(())
    });
    let expire = async {
        called.notified().await;
        let expired = fixture.cluster.expire_client("sink").await;
        dropped.notified().await;
        expired
    };
    let (result, expired) = timeout(LIMIT, async { tokio::join!(run, expire) }).await?;
    result?;
    assert_eq!((expired?, batches.into_inner()), (1, vec![Vec::from_iter(0..10); 2]));
    assert_eq!(fixture.committed().await?, [10]);
    Ok(())
}

/// The outage opens the circuit breaker, and lasts longer than max.poll.interval.ms.
#[tokio::test(flavor = "multi_thread")]
async fn batches_05_outage_repeats_the_records_and_keeps_the_membership() -> TestResult {
    let fixture = Fixture::start(1, 0..10).await?;
    let mut consumer = fixture
        .member()
        .set("heartbeat.interval.ms", "50")
        .set("max.poll.interval.ms", "2000")
        .build()?;
    consumer.subscribe(["t"])?;
    let processor =
        consumer.process_batches().max_records(10).max_wait(LIMIT).retry(QUICK_RETRY.attempts(1));
    let control = processor.control();
    let done = Notify::new();
    let calls = RefCell::new(Vec::new());
    let run = processor.dead_letter(&fixture.producer, "dlq").run_until(
        done.notified(),
        async |records| {
            let is_open = control.metrics().get("circuit-breaker-open") == Some(1.0);
            calls.borrow_mut().push((
                records[0].offset,
                control.group_metadata().generation,
                is_open,
            ));
            if calls.borrow().len() < 30 {
                milena::dependency(async { Err::<(), _>("the database is down") }).await?;
            }
            done.notify_one();
            Ok(())
        },
    );
    timeout(LIMIT, run).await??;
    let calls = calls.into_inner();
    let generation = calls[0].1;
    assert_eq!(calls[..30], Vec::from_iter((0..30).map(|index| (0, generation, index >= 20))));
    assert_eq!((fixture.committed().await?, fixture.dead_letters().await?), (vec![10], vec![]));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_05_timeout_in_a_dependency_halves_the_batch_and_blames_no_record() -> TestResult {
    let fixture = Fixture::start(1, 0..4).await?;
    let done = Notify::new();
    let batches = RefCell::new(Vec::new());
    let processor = fixture
        .processor(4)?
        .retry(QUICK_RETRY.attempts(1))
        .handler_timeout(Duration::from_millis(20));
    let run = processor.run_until(done.notified(), async |records| {
        batches.borrow_mut().push(numbers_of(&records)?);
        if batches.borrow().len() <= 4 {
            milena::dependency(pending::<io::Result<()>>()).await?;
        }
        done.notify_one();
        Ok(())
    });
    timeout(LIMIT, run).await??;
    assert_eq!(batches.into_inner(), [&[0, 1, 2, 3][..], &[0, 1], &[0], &[0], &[0], &[1, 2], &[3]]);
    assert_eq!(fixture.committed().await?, [4]);
    Ok(())
}

/// Four records are bad, each in its own way.
#[tokio::test(flavor = "multi_thread")]
async fn batches_06_each_good_record_is_stored_once_and_each_bad_one_is_a_dead_letter() -> TestResult
{
    const BAD: [i32; 4] = [0, 77, 78, 199];
    let fixture = Fixture::start(2, 0..200).await?;
    let called = Notify::new();
    let stored = RefCell::new(Vec::new());
    let processor = fixture
        .processor(200)?
        .retry(QUICK_RETRY.attempts(2))
        .handler_timeout(Duration::from_millis(20));
    let control = processor.control();
    let run = processor.dead_letter(&fixture.producer, "dlq").run_until(
        called.notified(),
        async |records| {
            called.notify_one();
            let numbers = numbers_of(&records)?;
            match BAD.iter().position(|bad| numbers.contains(bad)) {
                Some(0) => return Err(HandlerError::permanent("the record is invalid")),
                Some(1) => return Err("a constraint is violated".into()),
                Some(2) => panic!("part of a test"),
                Some(_) => pending().await,
                None => stored.borrow_mut().extend(numbers),
            }
            Ok(())
        },
    );
    timeout(LIMIT, run).await??;
    let mut stored = stored.into_inner();
    stored.sort_unstable();
    assert_eq!(stored, Vec::from_iter((0..200).filter(|number| !BAD.contains(number))));
    assert_eq!(
        (fixture.committed().await?, fixture.dead_letters().await?),
        (vec![100, 100], BAD.to_vec())
    );
    let totals =
        ["records-succeeded-total", "dead-letters-total"].map(|name| control.metrics().get(name));
    assert_eq!(totals, [Some(196.0), Some(4.0)]);
    Ok(())
}

/// The second name is outside of each batch, so halving has to find that record.
#[tokio::test(flavor = "multi_thread")]
async fn batches_12_error_that_names_its_record_spares_the_search() -> TestResult {
    let fixture = Fixture::start(1, 0..16).await?;
    let called = Notify::new();
    let sizes = RefCell::new(Vec::new());
    let processor = fixture.processor(16)?.dead_letter(&fixture.producer, "dlq");
    let run = processor.run_until(called.notified(), async |batch| {
        called.notify_one();
        sizes.borrow_mut().push(batch.len());
        let validate = async {
            match batch.iter().find(|record| [11, 15].contains(&record.offset)) {
                Some(record) if record.offset == 11 => {
                    Err(HandlerError::bad_record(record, "no money"))
                }
                Some(_) => {
                    Err(HandlerError::bad_record(&ConsumerRecord::new("t", 1, 15), "no money"))
                }
                None => Ok(()),
            }
        };
        Ok(milena::dependency(validate).await?)
    });
    timeout(LIMIT, run).await??;
    assert_eq!(sizes.into_inner(), [16, 11, 1, 4, 2, 2, 1, 1]);
    assert_eq!(
        (fixture.committed().await?, fixture.dead_letters().await?),
        (vec![16], vec![11, 15])
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_07_bad_record_without_a_dead_letter_topic_ends_the_run_at_its_offset() -> TestResult
{
    let fixture = Fixture::start(1, 0..20).await?;
    let run = fixture.processor(10)?.run(async |records| {
        if numbers_of(&records)?.contains(&7) {
            Err(HandlerError::permanent("no money"))
        } else {
            Ok(())
        }
    });
    let error = timeout(LIMIT, run).await?.expect_err("the record is bad");
    assert_eq!((error.offset(), fixture.committed().await?), (Some(7), vec![7]));
    Ok(())
}

#[tokio::test]
async fn batches_08_invalid_settings_are_refused() -> TestResult {
    type Change = fn(BatchProcessor) -> BatchProcessor;
    let cases: [(Change, &str); 4] = [
        (|processor| processor.max_dead_letters_in_a_row(0), "`max_dead_letters_in_a_row`"),
        (|processor| processor.max_records(0), "`max_records`"),
        (|processor| processor.max_bytes(0), "`max_bytes`"),
        (|processor| processor.drain_timeout(Duration::from_secs(101)), "`max.poll.interval.ms`"),
    ];
    for (change, text) in cases {
        let processor = change(batches_of(Consumer::builder("127.0.0.1:1").group("g"), 1)?);
        let error = processor.run(async |_| Ok(())).await.expect_err(text);
        assert!(error.kind() == ErrorKind::Config && error.to_string().contains(text), "{error}");
    }
    Ok(())
}
