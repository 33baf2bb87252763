//! Which records a commit covers.

use milena::ConsumerRecord;

use milena_broker::{EmbeddedCluster, Intercept, InterceptAction, NewRecord};
use milena_protocol::ApiKey;

use super::*;

type Checked<T> = Result<T, Box<dyn std::error::Error>>;

async fn poll_records(consumer: &mut GroupConsumer) -> Checked<Vec<ConsumerRecord>> {
    let records = tokio::time::timeout(LIMIT, consumer.poll()).await??.ok_or("closed")?;
    Ok(records.iter().collect::<milena::Result<_>>()?)
}

async fn committed(broker: &Broker) -> Checked<Option<i64>> {
    Ok(member(broker).build()?.control().committed([first()]).await?.remove(&first()))
}

/// Subscribes, and polls the offsets 0 to 4, and then 5 to 9.
async fn in_second_poll(
    builder: milena::GroupConsumerBuilder,
) -> Checked<(GroupConsumer, Vec<ConsumerRecord>)> {
    let mut consumer = builder.set("max.poll.records", "5").build()?;
    consumer.subscribe(["t"])?;
    let mut records = poll_records(&mut consumer).await?;
    records.extend(poll_records(&mut consumer).await?);
    assert_eq!(records.len(), 10);
    Ok((consumer, records))
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_83_close_does_not_commit_the_last_poll() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..10).await?;
    in_second_poll(member(&broker)).await?.0.close(LIMIT).await?;
    assert_eq!(committed(&broker).await?, Some(5));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_83_commit_in_revoked_spares_the_last_poll() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..10).await?;
    let listener = Listener { start: StartAt::Beginning, events: Arc::default() };
    let builder = member(&broker).auto_commit(false).rebalance_listener(listener);
    in_second_poll(builder).await?.0.unsubscribe().await?;
    assert_eq!(committed(&broker).await?, Some(5));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_83_close_spares_the_last_record_of_a_stream() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..10).await?;
    let mut consumer = member(&broker).build()?;
    consumer.subscribe(["t"])?;
    let mut stream = consumer.stream();
    while stream.next().await.ok_or("closed")??.offset < 3 {}
    drop(stream);
    consumer.close(LIMIT).await?;
    assert_eq!(committed(&broker).await?, Some(3));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_82_record_from_before_a_seek_does_not_pass_it() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..10).await?;
    let (consumer, records) =
        in_second_poll(member(&broker).set("enable.auto.offset.store", "false")).await?;
    consumer.control().seek(&first(), StartAt::Offset(4))?;
    consumer.store(&records[2])?;
    consumer.store(&records[8])?;
    consumer.close(LIMIT).await?;
    assert_eq!(committed(&broker).await?, Some(3));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_84_record_of_an_earlier_ownership_is_refused() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..20).await?;
    let (mut consumer, old) = in_second_poll(member(&broker).auto_commit(false)).await?;
    consumer.commit().await?;
    consumer.unsubscribe().await?;
    let outside = consumer.commit_record(&old[1]).await;
    consumer.subscribe(["t"])?;
    poll_records(&mut consumer).await?;
    for result in [outside, consumer.commit_record(&old[1]).await] {
        assert_eq!(result.map_err(|error| error.kind()), Err(ErrorKind::CommitFailed));
    }
    assert_eq!(committed(&broker).await?, Some(10));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_84_record_of_a_deleted_topic_is_refused() -> TestResult {
    for protocol in ["consumer", "classic"] {
        let (broker, _dir) = broker(1).await?;
        produce(&broker, 1, 0..10).await?;
        let builder =
            member(&broker).set("group.protocol", protocol).set("fetch.max.wait.ms", "20");
        let (mut consumer, old) =
            in_second_poll(builder.set("enable.auto.offset.store", "false")).await?;
        let admin = Admin::new(broker.bootstrap())?;
        admin.delete_topics(["t"]).await?.all()?;
        admin.create_topic(NewTopic::new("t").partitions(1)).await?;
        produce(&broker, 1, 0..20).await?;
        assert_eq!(poll_records(&mut consumer).await?[0].offset, 0);
        consumer.store(&old[9])?;
        let result = consumer.commit_record(&old[9]).await;
        consumer.close(LIMIT).await?;
        assert_eq!(committed(&broker).await?, Some(0), "{protocol}");
        assert_eq!(result.map_err(|error| error.kind()), Err(ErrorKind::CommitFailed));
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_85_close_commits_and_leaves_with_a_busy_reader() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..10).await?;
    let mut consumer = member(&broker).set("max.poll.records", "5").build()?;
    consumer.subscribe(["t"])?;
    let mut partitions = consumer.into_partitions();
    let mut reader = partitions.next().await?.ok_or("closed")?;
    for _ in 0..2 {
        reader.poll().await?;
    }
    // A third of this is for the commit and for leaving.
    let error =
        partitions.close(Duration::from_secs(9)).await.expect_err("the reader is not dropped");
    assert_eq!((error.kind(), committed(&broker).await?), (ErrorKind::Timeout, Some(5)));
    let group = Admin::new(broker.bootstrap())?.describe_groups(["g"]).await?.one()?;
    assert!(group.members.is_empty());
    Ok(())
}

/// The work on the second poll has failed, so auto-commit must not cover it.
#[tokio::test(flavor = "multi_thread")]
async fn consumer_02_subscription_that_returns_gives_the_last_poll_back() -> TestResult {
    for between in [None, Some("other")] {
        let (broker, _dir) = broker(1).await?;
        produce(&broker, 1, 0..20).await?;
        let (mut consumer, _) = in_second_poll(member(&broker)).await?;
        consumer.subscribe(between)?;
        consumer.subscribe(["t"])?;
        assert_eq!(poll_records(&mut consumer).await?[0].offset, 5, "{between:?}");
    }
    Ok(())
}

#[tokio::test]
async fn consumer_82_call_that_does_not_fit_the_mode_is_refused() -> TestResult {
    let consumer = Consumer::builder("localhost:1").group("g").build()?;
    let control = consumer.control();
    let record = milena::ConsumerRecord::new("t", 0, 0);
    let error = consumer.store(&record).expect_err("polls mark the records");
    assert!(error.to_string().contains("enable.auto.offset.store=false"), "{error}");
    #[cfg(feature = "processor")]
    {
        let _processor = consumer.process(milena::processor::Order::Unordered);
        for refused in [
            control.rewind(),
            control.commit_record(&record).await,
            control.commit_offsets([(first(), 1_i64)]).await,
        ] {
            assert_eq!(refused.map_err(|error| error.kind()), Err(ErrorKind::Refused));
        }
    }
    assert_eq!(control.store(&record).map_err(|error| error.kind()), Err(ErrorKind::Refused));
    Ok(())
}

#[cfg(feature = "processor")]
#[tokio::test(flavor = "multi_thread")]
async fn consumer_82_processor_starts_at_the_first_unhandled_record() -> TestResult {
    for (marks_by_poll, first_unhandled) in [("true", 5), ("false", 0)] {
        let (broker, _dir) = broker(1).await?;
        produce(&broker, 1, 0..20).await?;
        let (consumer, _) =
            in_second_poll(member(&broker).set("enable.auto.offset.store", marks_by_poll)).await?;
        let first_offset = std::sync::OnceLock::new();
        let has_started = tokio::sync::Notify::new();
        let handler = |record: milena::ConsumerRecord| {
            first_offset.get_or_init(|| record.offset);
            has_started.notify_one();
            std::future::ready(Ok(()))
        };
        let processor = consumer.process(milena::processor::Order::ByPartition);
        tokio::time::timeout(LIMIT, processor.run_until(has_started.notified(), handler)).await??;
        assert_eq!(first_offset.get(), Some(&first_unhandled));
    }
    Ok(())
}

/// A broker reads the next request of a connection only after it has answered the previous one.
#[tokio::test(flavor = "multi_thread")]
async fn consumer_85_commit_that_hangs_does_not_hold_up_the_leave() -> TestResult {
    let close = async |protocol: &str| {
        let cluster = EmbeddedCluster::builder().brokers(1).start().await?;
        cluster.create_topic("t", 1, 1).await?;
        cluster.produce("t", 0, &[NewRecord::new("key", "1")]).await?;
        let builder =
            Consumer::builder(cluster.bootstrap()).group("g").set("group.protocol", protocol);
        let mut consumer = builder.set("auto.offset.reset", "earliest").build()?;
        consumer.subscribe(["t"])?;
        read(&mut consumer, 1).await?;

        let _fault = cluster
            .intercept(Intercept::on(ApiKey::OffsetCommit), InterceptAction::delay(LIMIT * 2))?;
        let closed = consumer.close(Duration::from_secs(6)).await;
        assert_eq!(closed.map_err(|error| error.kind()), Err(ErrorKind::Timeout));

        // The session would end only after 45 s.
        cluster.wait_for_group("g").members(0).timeout(Duration::from_secs(20)).await?;
        TestResult::Ok(())
    };
    tokio::try_join!(Box::pin(close("classic")), Box::pin(close("consumer"))).map(drop)
}
