//! Polls and streams.

use std::pin::pin;
use std::task::{Context, Poll, Waker};

use milena::consumer::OffsetAndMetadata;
use milena_broker::{EmbeddedCluster, Intercept, InterceptAction};
use milena_protocol::ApiKey;
use milena_protocol::messages::FetchRequest;
use milena_protocol::records::{BATCH_HEADER_LEN, RecordBatches};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn consumer_08_cancelled_polls_lose_no_record() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..100).await?;
    let mut consumer = member(&broker).set("max.poll.records", "7").build()?;
    consumer.subscribe(["t"])?;
    let mut offsets = Vec::new();
    let deadline = std::time::Instant::now() + LIMIT;
    while offsets.len() < 100 && std::time::Instant::now() < deadline {
        if let Poll::Ready(records) =
            pin!(consumer.poll()).poll(&mut Context::from_waker(Waker::noop()))
        {
            offsets.extend(records?.iter().flatten().flatten().map(|record| record.offset));
        }
        tokio::task::yield_now().await;
    }
    assert_eq!(offsets, (0..100).collect::<Vec<_>>());
    Ok(broker.shutdown().await?)
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_23_compressed_batch_is_returned_in_parts() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    let producer = Producer::builder(broker.bootstrap())
        .set("compression.type", "lz4")
        .set("linger.ms", "60000")
        .build()?;
    for _ in 0..1_200 {
        drop(producer.send(Record::to("t").partition(0)).await?);
    }
    producer.close(LIMIT).await?;
    let mut consumer = Consumer::builder(broker.bootstrap()).build()?;
    consumer.assign([(first(), StartAt::Offset(10))])?;
    let mut parts = Vec::new();
    for range in [10..510, 510..1_010, 1_010..1_200] {
        parts.push((tokio::time::timeout(LIMIT, consumer.poll()).await??.ok_or("closed")?, range));
    }
    for (part, range) in parts.iter().chain(parts.iter().rev()) {
        assert!(part.iter().flatten().map(|record| record.offset).eq(range.clone()), "{range:?}");
    }
    Ok(broker.shutdown().await?)
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_22_record_above_both_limits_is_returned() -> TestResult {
    let (broker, _dir) = broker(2).await?;
    produce(&broker, 2, 0..4).await?;
    let mut consumer = member(&broker)
        .set("fetch.max.bytes", "1")
        .set("max.partition.fetch.bytes", "1")
        .build()?;
    consumer.subscribe(["t"])?;
    assert_eq!(read(&mut consumer, 4).await?, [0, 1, 2, 3]);
    Ok(broker.shutdown().await?)
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_11_stream_commits_seeks_and_pauses_by_record() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..10).await?;
    let mut consumer = member(&broker).build()?;
    consumer.subscribe(["t"])?;
    let control = consumer.control();
    let mut stream = consumer.stream();
    let mut next =
        async |limit| Some(tokio::time::timeout(limit, stream.next()).await.ok()??.ok()?.offset);
    assert_eq!([next(LIMIT).await, next(LIMIT).await], [Some(0), Some(1)]);
    control.commit_async().await?;
    assert_eq!(control.committed([first()]).await?[&first()], 2);
    control.seek(&first(), StartAt::Offset(6))?;
    assert_eq!(next(LIMIT).await, Some(6));
    control.pause(&first())?;
    assert_eq!(next(Duration::ZERO).await, None);
    control.resume(&first())?;
    assert_eq!(next(LIMIT).await, Some(7));
    control.seek(&first(), StartAt::Committed)?;
    assert!(next(LIMIT).await.is_some_and(|offset| offset >= 2));
    Ok(broker.shutdown().await?)
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_65_epoch_and_metadata_are_stored() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    let consumer = member(&broker).build()?;
    let offset = OffsetAndMetadata::from(7).leader_epoch(Some(0)).metadata("text");
    consumer.control().commit_offsets([(first(), offset.clone())]).await?;
    assert_eq!(consumer.control().committed_with_metadata([first()]).await?[&first()], offset);
    // The futures of a consumer can move between threads.
    tokio::spawn(async move { consumer.commit().await }).await??;
    Ok(broker.shutdown().await?)
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_65_plain_offset_gets_the_epoch_of_its_record() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..5).await?;
    let mut consumer = member(&broker).auto_commit(false).build()?;
    consumer.subscribe(["t"])?;
    read(&mut consumer, 5).await?;
    for (offset, epoch) in [(3, Some(0)), (5, Some(0)), (6, None)] {
        consumer.control().commit_offsets([(first(), offset)]).await?;
        assert_eq!(
            consumer.control().committed_with_metadata([first()]).await?[&first()].leader_epoch,
            epoch
        );
    }
    Ok(broker.shutdown().await?)
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_04_broker_matches_its_pattern_or_refuses_it() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..2).await?;
    let mut consumer = member(&broker).set("group.protocol", "consumer").build()?;
    consumer.subscribe_pattern(Pattern::for_broker("("))?;
    let error = tokio::time::timeout(LIMIT, consumer.poll()).await?.expect_err("invalid");
    assert_eq!(error.code(), Some(milena::ErrorCode::INVALID_REGULAR_EXPRESSION));
    consumer.subscribe_pattern(Pattern::for_broker("t.*"))?;
    assert_eq!(read(&mut consumer, 2).await?, [0, 1]);
    Ok(broker.shutdown().await?)
}

/// The application only logs the error, and continues.
/// A cluster with three batches of one record. A response with all three cannot be decoded from the
/// second, while the guard lives.
async fn with_damaged_batch() -> Result<(EmbeddedCluster, impl Sized), Box<dyn std::error::Error>> {
    let cluster = EmbeddedCluster::builder().memory().brokers(1).start().await?;
    cluster.create_topic("t", 1, 1).await?;
    let producer = Producer::builder(cluster.bootstrap()).build()?;
    for value in ["0", "1", "2"] {
        producer.send(Record::to("t").value(value)).await?.await?;
    }
    let damage_second_batch = InterceptAction::change::<FetchRequest>(|response| {
        let partitions = response.responses.iter_mut().flat_map(|topic| &mut topic.partitions);
        for records in partitions.filter_map(|data| data.records.as_mut()) {
            if RecordBatches::new(records.clone()).count() == 3 {
                let mut bytes = records.to_vec();
                bytes[records.len() / 3 + BATCH_HEADER_LEN] = 0xff;
                *records = bytes.into();
            }
        }
    });
    let fault = cluster.intercept(Intercept::on(ApiKey::Fetch), damage_second_batch)?;
    Ok((cluster, fault))
}

#[tokio::test]
async fn consumer_27_transaction_ends_before_an_undecodable_batch() -> TestResult {
    let (cluster, _fault) = with_damaged_batch().await?;
    let builder =
        Consumer::builder(cluster.bootstrap()).group("g").set("auto.offset.reset", "earliest");
    let builder = builder.set("isolation.level", "read_committed").set("check.crcs", "false");
    let mut consumer = builder.auto_commit(false).build()?;
    consumer.subscribe(["t"])?;
    let producer = Producer::builder(cluster.bootstrap()).transactional("x").build().await?;
    let mut session = milena::producer::TransactSession::new(consumer, producer)?;
    let control = session.control();
    let mut batch = session.next().await?.ok_or("closed")?;
    let offsets = batch
        .records()
        .map(|record| record.map(|read| read.offset).map_err(|error| error.offset()));
    assert_eq!(Vec::from_iter(offsets), [Ok(0), Err(Some(1))]);
    batch.commit().await?;
    assert_eq!(control.committed([first()]).await?[&first()], 1);
    Ok(())
}

#[tokio::test]
async fn consumer_27_commit_does_not_pass_an_undecodable_batch() -> TestResult {
    let (cluster, _fault) = with_damaged_batch().await?;
    let builder =
        Consumer::builder(cluster.bootstrap()).group("g").set("auto.offset.reset", "earliest");
    let mut consumer = builder.set("check.crcs", "false").build()?;
    consumer.subscribe(["t"])?;
    let records = consumer.poll().await?.ok_or("closed")?;
    let offsets =
        records.iter().map(|record| record.map(|read| read.offset).map_err(|error| error.offset()));
    assert_eq!(Vec::from_iter(offsets), [Ok(0), Err(Some(1))]);
    consumer.commit().await?;
    assert_eq!(consumer.control().committed([first()]).await?[&first()], 1);
    consumer.control().seek(&first(), StartAt::Offset(2))?;
    assert_eq!(read(&mut consumer, 1).await?, [2]);
    Ok(())
}
