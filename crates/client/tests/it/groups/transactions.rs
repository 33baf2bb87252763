//! Transactions, and the loop that consumes, transforms and produces.

use milena::consumer::IsolationLevel;
use milena::producer::{PreparedOutcome, TransactBatch, TransactSession, TransactionOutcome};
use milena::{GroupConsumerBuilder, TransactionalProducer};
use tokio::time::timeout;

use super::*;

type Fallible<T> = Result<T, Box<dyn std::error::Error>>;

async fn producer(broker: &Broker, id: &str) -> milena::Result<TransactionalProducer> {
    Producer::builder(broker.bootstrap()).transactional(id).build().await
}

fn subscribed(builder: GroupConsumerBuilder) -> milena::Result<GroupConsumer> {
    let mut consumer =
        builder.auto_commit(false).set("isolation.level", "read_committed").build()?;
    consumer.subscribe(["t"])?;
    Ok(consumer)
}

fn result(value: &str) -> Record<'_> {
    Record::to("out").partition(0).value(value)
}

/// Copies the next records without a commit.
async fn copy(session: &mut TransactSession) -> Fallible<TransactBatch<'_>> {
    let batch = timeout(LIMIT, session.next()).await??.ok_or("closed")?;
    for record in batch.records() {
        batch.send(result(record?.value_str()?)).await?;
    }
    Ok(batch)
}

async fn is_committed(mut batch: TransactBatch<'_>) -> milena::Result<bool> {
    Ok(matches!(batch.commit().await?, TransactionOutcome::Committed))
}

/// Returns the committed results, when all transactions have ended.
async fn results(broker: &Broker) -> Fallible<Vec<String>> {
    Producer::builder(broker.bootstrap()).build()?.send(result("end")).await?.await?;
    let mut consumer = Consumer::builder(broker.bootstrap())
        .isolation_level(IsolationLevel::ReadCommitted)
        .build()?;
    consumer.assign([(TopicPartition::new("out", 0), StartAt::Beginning)])?;
    let mut values = Vec::new();
    while values.pop_if(|last| last == "end").is_none() {
        for record in &timeout(LIMIT, consumer.poll()).await??.ok_or("closed")? {
            values.push(record?.value_str()?.to_owned());
        }
    }
    Ok(values)
}

async fn committed_offset(control: &GroupControl) -> milena::Result<Option<i64>> {
    Ok(control.committed([first()]).await?.get(&first()).copied())
}

#[tokio::test]
async fn transaction_errors_07_wrong_settings_fail_the_build() {
    let builder = || Producer::builder("localhost:1");
    for (key, value) in [("acks", "1"), ("enable.idempotence", "false"), ("transactional.id", "")] {
        let error = builder().transactional("a").set(key, value).build().await.unwrap_err();
        assert!(error.kind() == ErrorKind::Config && error.to_string().contains(key), "{error}");
    }
    assert_eq!(
        builder().set("transactional.id", "a").build().unwrap_err().kind(),
        ErrorKind::Config
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_02_new_producer_fences_the_old_one() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    let mut old = producer(&broker, "a").await?;
    let mut open = old.begin().await?;
    open.send_with_delivery(result("old")).await?.await?;
    producer(&broker, "a").await?;
    let error = open.commit().await.unwrap_err();
    assert_eq!((error.kind(), error.is_fatal()), (ErrorKind::Fenced, true));
    assert_eq!(results(&broker).await?, [""; 0]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_12_refused_record_prevents_the_commit() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    let mut producer = producer(&broker, "a").await?;
    let mut transaction = producer.begin().await?;
    transaction.send_with_delivery(result("aborted")).await?.await?;
    let error = transaction.send(result(&"v".repeat(2 << 20))).await.unwrap_err();
    assert_eq!((error.kind(), error.is_abortable()), (ErrorKind::RecordTooLarge, true));
    assert_eq!(transaction.commit().await.unwrap_err().kind(), ErrorKind::Aborted);
    drop(transaction);
    let mut transaction = producer.begin().await?;
    transaction.send(result("committed")).await?;
    transaction.commit().await?;
    drop(transaction);
    producer.begin().await?.send_with_delivery(result("dropped")).await?.await?;
    producer.close(LIMIT).await?;
    assert_eq!(results(&broker).await?, ["committed"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_15_offsets_count_only_after_the_commit() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..3).await?;
    let mut consumer = subscribed(member(&broker))?;
    let mut producer = producer(&broker, "a").await?;
    let control = consumer.control();
    for expected in [None, Some(3)] {
        assert_eq!(read(&mut consumer, 3).await?, [0, 1, 2]);
        let mut transaction = producer.begin().await?;
        transaction.send_offsets(&consumer).await?;
        assert!(
            timeout(Duration::from_millis(100), committed_offset(&control)).await.is_err(),
            "it waits"
        );
        if expected.is_some() { transaction.commit().await } else { transaction.abort().await }?;
        assert_eq!(committed_offset(&control).await?, expected);
        control.rewind()?;
    }
    Ok(())
}

/// The task of another reader may fail, and its records would be skipped.
#[tokio::test(flavor = "multi_thread")]
async fn transactions_15_offsets_of_partition_readers_are_refused() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..3).await?;
    let mut partitions = subscribed(member(&broker))?.into_partitions();
    let mut reader = timeout(LIMIT, partitions.next()).await??.ok_or("closed")?;
    assert!(timeout(LIMIT, reader.poll()).await??.is_some());
    let control = partitions.control();
    let mut producer = producer(&broker, "a").await?;
    let mut transaction = producer.begin().await?;
    let error = transaction.send_offsets(&control).await.unwrap_err();
    assert!(error.to_string().contains("partition readers"), "{error}");
    assert!(transaction.commit().await.is_err());
    assert_eq!(committed_offset(&control).await?, None);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_16_dropped_batch_comes_again() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..3).await?;
    let consumer = subscribed(member(&broker).set("max.poll.records", "1"))?;
    let mut session = TransactSession::new(consumer, producer(&broker, "a").await?)?;
    for _ in 0..3 {
        drop(copy(&mut session).await?);
        assert!(is_committed(copy(&mut session).await?).await?);
    }
    assert_eq!(committed_offset(&session.control()).await?, Some(3));
    assert_eq!(session.producer().partitions_for("t").await?.len(), 1);
    let watch = session.producer().metadata();
    tokio::spawn(session.close(LIMIT)).await??;
    assert!(watch.view().closed);
    assert_eq!(results(&broker).await?, ["0", "1", "2"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_16_seek_is_part_of_the_transaction() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..3).await?;
    let consumer = subscribed(member(&broker).set("max.poll.records", "1"))?;
    let control = consumer.control();
    let mut session = TransactSession::new(consumer, producer(&broker, "a").await?)?;
    let batch = copy(&mut session).await?;
    control.seek(&first(), StartAt::Offset(2))?;
    drop(batch);
    let error = session.next().await.err().ok_or("the seek was discarded in silence")?;
    assert!(error.to_string().contains("drop the batch before the seek"), "{error}");
    assert_eq!(committed_offset(&control).await?, None);

    let batch = copy(&mut session).await?;
    control.seek(&first(), StartAt::Offset(2))?;
    assert!(is_committed(batch).await?);
    assert_eq!(committed_offset(&control).await?, Some(1));
    assert!(is_committed(copy(&mut session).await?).await?);
    assert_eq!(results(&broker).await?, ["0", "2"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_16_commit_of_the_control_is_refused() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..1).await?;
    let mut session =
        TransactSession::new(subscribed(member(&broker))?, producer(&broker, "a").await?)?;
    let control = session.control();
    let batch = copy(&mut session).await?;
    let record = batch.records().next().ok_or("no record")??;
    for refused in [
        control.commit().await,
        control.commit_async().await,
        control.store(&record),
        control.commit_record(&record).await,
        control.commit_offsets([(first(), 1_i64)]).await,
    ] {
        assert_eq!(refused.map_err(|error| error.kind()), Err(ErrorKind::Refused));
    }
    drop(batch);
    assert!(is_committed(copy(&mut session).await?).await?);
    assert_eq!(results(&broker).await?, ["0"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_16_rewind_in_a_batch_repeats_nothing() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..2).await?;
    let consumer = subscribed(member(&broker).set("max.poll.records", "1"))?;
    let mut session = TransactSession::new(consumer, producer(&broker, "a").await?)?;
    let control = session.control();
    for _ in 0..2 {
        let batch = copy(&mut session).await?;
        assert_eq!(control.rewind().map_err(|error| error.kind()), Err(ErrorKind::Refused));
        assert!(is_committed(batch).await?);
    }
    assert_eq!(results(&broker).await?, ["0", "1"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_16_unsafe_consumer_is_refused() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    assert!(
        TransactSession::new(
            member(&broker).auto_commit(false).build()?,
            producer(&broker, "b").await?
        )
        .is_err()
    );
    let consumer = member(&broker).set("isolation.level", "read_committed").build()?;
    let mut producer = producer(&broker, "a").await?;
    let of_offsets = producer.begin().await?.send_offsets(&consumer).await.unwrap_err();
    for error in [of_offsets, TransactSession::new(consumer, producer).unwrap_err()] {
        assert!(error.to_string().contains("enable.auto.commit=false"), "{error}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_17_rebalance_waits_for_the_transaction() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..1).await?;
    let mut session =
        TransactSession::new(subscribed(member(&broker))?, producer(&broker, "a").await?)?;
    let batch = copy(&mut session).await?;
    let mut other =
        TransactSession::new(subscribed(member(&broker))?, producer(&broker, "b").await?)?;
    let other = tokio::spawn(async move { is_committed(copy(&mut other).await.ok()?).await.ok() });
    let admin = Admin::new(broker.bootstrap())?;
    while admin.describe_groups(["g"]).await?.all()?[0].members.len() < 2 {
        assert!(!other.is_finished());
    }
    assert!(is_committed(batch).await?);
    session.close(LIMIT).await?;
    produce(&broker, 1, 1..2).await?;
    assert_eq!(other.await?, Some(true));
    assert_eq!(results(&broker).await?, ["0", "1"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_17_member_that_has_left_only_aborts() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..1).await?;
    let slow = subscribed(member(&broker).set("max.poll.interval.ms", "500"))?;
    let mut slow = TransactSession::new(slow, producer(&broker, "a").await?)?;
    let late = copy(&mut slow).await?;
    let mut other =
        TransactSession::new(subscribed(member(&broker))?, producer(&broker, "b").await?)?;
    assert!(is_committed(copy(&mut other).await?).await?);
    assert!(!is_committed(late).await?);
    assert_eq!(results(&broker).await?, ["0"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_29_next_instance_completes_a_prepared_one() -> TestResult {
    let dir = tempfile::tempdir()?;
    let mut config = BrokerConfig::new(dir.path());
    config.transactions.two_phase_commit = true;
    let broker = Broker::start(config).await?;
    let builder = Producer::builder(broker.bootstrap()).transactional("a").keep_prepared();
    let mut stored = None;
    for (value, earlier) in
        [("stored", PreparedOutcome::NothingPrepared), ("not stored", PreparedOutcome::Committed)]
    {
        let mut producer = builder.clone().build().await?;
        assert_eq!(producer.complete(stored).await?, earlier);
        let mut transaction = producer.begin().await?;
        transaction.send(result(value)).await?;
        stored.get_or_insert(transaction.prepare().await?);
    }
    assert_eq!(builder.build().await?.complete(stored).await?, PreparedOutcome::Aborted);
    assert!(producer(&broker, "a").await?.complete(stored).await.is_err());
    assert_eq!(results(&broker).await?, ["stored"]);
    Ok(())
}

async fn session_from_the_end(broker: &Broker) -> Fallible<TransactSession> {
    let consumer = subscribed(member(broker).set("auto.offset.reset", "latest"))?;
    Ok(TransactSession::new(consumer, producer(broker, "a").await?)?)
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_80_start_of_a_quiet_partition_is_committed() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..3).await?;
    let mut session = session_from_the_end(&broker).await?;
    let control = session.control();
    let committed = async {
        while committed_offset(&control).await? != Some(3) {}
        Ok::<_, milena::Error>(())
    };
    tokio::select! {
        batch = session.next() => panic!("{batch:?}"),
        committed = timeout(LIMIT, committed) => Ok(committed??),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_80_aborted_first_batch_survives_a_restart() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    let mut session = session_from_the_end(&broker).await?;
    let control = session.control();
    let write = async {
        // Earlier records would be before the start.
        wait_until(|| control.position(&first()).is_some()).await?;
        produce(&broker, 1, 0..3).await
    };
    let (batch, written) = tokio::join!(copy(&mut session), write);
    drop((batch?, written?));
    session.close(LIMIT).await?;
    let mut session = session_from_the_end(&broker).await?;
    assert!(is_committed(copy(&mut session).await?).await?);
    assert_eq!(results(&broker).await?, ["0", "1", "2"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_80_send_offsets_has_quiet_partitions() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..3).await?;
    let mut consumer = subscribed(member(&broker).set("auto.offset.reset", "latest"))?;
    while consumer.control().position(&first()).is_none() {
        assert!(timeout(Duration::from_millis(10), consumer.poll()).await.is_err());
    }
    let mut producer = producer(&broker, "a").await?;
    let mut transaction = producer.begin().await?;
    transaction.send_offsets(&consumer).await?;
    transaction.commit().await?;
    assert_eq!(committed_offset(&consumer.control()).await?, Some(3));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_81_batch_of_a_deleted_topic_skips_nothing_of_the_new_one() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..2).await?;
    let producer =
        Producer::builder(broker.bootstrap()).transactional("a").set("max.block.ms", "20000");
    let mut session = TransactSession::new(subscribed(member(&broker))?, producer.build().await?)?;
    let batch = copy(&mut session).await?;
    let admin = Admin::new(broker.bootstrap())?;
    admin.delete_topics(["t"]).await?.all()?;
    admin.create_topic(NewTopic::new("t").partitions(1)).await?;
    produce(&broker, 1, 10..13).await?;
    // If the consumer has already left the old log, the transaction has no offset of it, and may be
    // committed.
    let old: &[&str] = if is_committed(batch).await? { &["0", "1"] } else { &[] };
    assert!(is_committed(copy(&mut session).await?).await?);
    assert_eq!(results(&broker).await?, [old, &["10", "11", "12"]].concat());
    Ok(())
}

#[tokio::test]
async fn transactions_16_batch_has_at_most_max_poll_records() -> TestResult {
    let (broker, _dir) = broker(3).await?;
    produce(&broker, 3, 0..6).await?;
    let consumer = subscribed(member(&broker).set("max.poll.records", "4"))?;
    let mut session = TransactSession::new(consumer, producer(&broker, "a").await?)?;
    // A dropped batch comes again, so the loop ends when the consumer has fetched two partitions in
    // time.
    let largest = async {
        loop {
            let count = session.next().await?.ok_or("closed")?.records().count();
            if count > 2 {
                return Fallible::Ok(count);
            }
        }
    };
    assert_eq!(timeout(LIMIT, largest).await??, 4);
    Ok(())
}

#[tokio::test]
async fn transactions_16_send_returns_a_permanent_failure() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..1).await?;
    let mut session =
        TransactSession::new(subscribed(member(&broker))?, producer(&broker, "a").await?)?;
    let batch = copy(&mut session).await?;
    assert_eq!(
        batch.send(result(&"v".repeat(2 << 20))).await.unwrap_err().kind(),
        ErrorKind::RecordTooLarge
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_16_seek_after_a_dropped_batch_skips_its_record() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..2).await?;
    let consumer = subscribed(member(&broker).set("max.poll.records", "1"))?;
    let mut session = TransactSession::new(consumer, producer(&broker, "a").await?)?;
    drop(copy(&mut session).await?);
    session.control().seek(&first(), StartAt::Offset(1))?;
    drop(copy(&mut session).await?);
    assert_eq!(
        committed_offset(&session.control()).await?,
        Some(1),
        "a restart skips the record too"
    );
    assert!(is_committed(copy(&mut session).await?).await?);
    assert_eq!(results(&broker).await?, ["1"]);
    Ok(())
}

async fn session_with_short_timeout(
    broker: &Broker,
    max_poll_records: &str,
) -> Fallible<TransactSession> {
    let consumer = subscribed(member(broker).set("max.poll.records", max_poll_records))?;
    let producer = Producer::builder(broker.bootstrap()).transactional("a");
    Ok(TransactSession::new(
        consumer,
        producer.set("transaction.timeout.ms", "1000").build().await?,
    )?)
}

/// Copies the next batch, and commits it only after its transaction has timed out. Returns the
/// number of its records.
async fn copy_too_slowly(session: &mut TransactSession, admin: &Admin) -> Fallible<usize> {
    let epoch =
        async || Fallible::Ok(admin.describe_transactions(["a"]).await?.all()?[0].producer_epoch);
    let epoch_before = epoch().await?;
    let batch = copy(session).await?;
    let mut ticks = tokio::time::interval(Duration::from_millis(50));
    // The abort raises the epoch.
    while epoch().await? == epoch_before {
        ticks.tick().await;
    }
    let count = batch.records().count();
    assert!(!is_committed(batch).await?);
    Ok(count)
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_83_batch_shrinks_after_a_timeout_and_grows_back() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..100).await?;
    let admin = Admin::new(broker.bootstrap())?;
    admin.create_topic(NewTopic::new("out").partitions(1)).await?;
    let mut session = session_with_short_timeout(&broker, "8").await?;
    assert_eq!(copy_too_slowly(&mut session, &admin).await?, 8);
    let mut sizes = Vec::new();
    while sizes.iter().sum::<usize>() < 100 {
        let batch = copy(&mut session).await?;
        let count = batch.records().count();
        sizes.extend(is_committed(batch).await?.then_some(count));
    }
    assert!(sizes[0] <= 4 && sizes.iter().max() == Some(&8), "{sizes:?}");
    assert_eq!(
        results(&broker).await?,
        (0..100).map(|number| number.to_string()).collect::<Vec<_>>()
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_83_batch_shrinks_after_it_has_exceeded_the_poll_interval() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..100).await?;
    let member = member(&broker).set("max.poll.records", "8").set("max.poll.interval.ms", "1000");
    let mut session = TransactSession::new(subscribed(member)?, producer(&broker, "a").await?)?;
    let control = session.control();
    let batch = timeout(LIMIT, session.next()).await??.ok_or("closed")?;
    assert_eq!(batch.records().count(), 8);
    wait_until(|| control.group_metadata().generation < 0).await?;
    assert!(!is_committed(batch).await?);
    assert_eq!(copy(&mut session).await?.records().count(), 4);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_84_record_that_keeps_timing_out_is_an_error_that_names_the_setting()
-> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..2).await?;
    let admin = Admin::new(broker.bootstrap())?;
    admin.create_topic(NewTopic::new("out").partitions(1)).await?;
    let mut session = session_with_short_timeout(&broker, "1").await?;
    for _ in 0..3 {
        copy_too_slowly(&mut session, &admin).await?;
    }
    let error = session.next().await.err().ok_or("the record is redelivered without an error")?;
    assert!(error.to_string().contains("`transaction.timeout.ms`"), "{error}");
    assert_eq!(
        (error.kind(), error.partition(), error.offset()),
        (ErrorKind::Timeout, Some(0), Some(0))
    );

    session.control().seek(&first(), StartAt::Offset(1))?;
    while !is_committed(copy(&mut session).await?).await? {}
    assert_eq!(results(&broker).await?, ["1"], "the program can skip the record");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_84_error_names_the_record_and_not_the_marker_after_it() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    let admin = Admin::new(broker.bootstrap())?;
    admin.create_topic(NewTopic::new("out").partitions(1)).await?;
    let mut earlier_stage = producer(&broker, "b").await?;
    let mut transaction = earlier_stage.begin().await?;
    transaction.send(Record::to("t").value("0")).await?;
    transaction.commit().await?;
    let mut session = session_with_short_timeout(&broker, "1").await?;
    for _ in 0..3 {
        copy_too_slowly(&mut session, &admin).await?;
    }
    let error = session.next().await.err().ok_or("the record is redelivered without an error")?;
    assert_eq!(error.offset(), Some(0), "{error}");
    Ok(())
}
