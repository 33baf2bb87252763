//! The small calls of the consumers: pause, seek, lookups, and each way to commit.

use milena::consumer::OffsetAndMetadata;
use milena::{ConsumerRecord, ConsumerRecords};
use milena_broker::{EmbeddedCluster, Intercept, InterceptAction};
use milena_protocol::ApiKey;
use milena_protocol::messages::ListOffsetsRequest;
use tokio::time::timeout;

use super::*;

type Fallible<T> = Result<T, Box<dyn std::error::Error>>;

fn second() -> TopicPartition {
    TopicPartition::new("t", 1)
}

/// A broker whose two partitions have the offsets 0 to 4, in one batch each. Offset n has the
/// timestamp `base + n`.
async fn with_records() -> Fallible<(Broker, tempfile::TempDir, i64)> {
    let (broker, dir) = broker(2).await?;
    let base = i64::try_from(std::time::UNIX_EPOCH.elapsed()?.as_millis())?;
    let producer = Producer::builder(broker.bootstrap()).linger(LIMIT).build()?;
    for (partition, offset) in
        (0..2).flat_map(|partition| (0..5).map(move |offset| (partition, offset)))
    {
        drop(
            producer
                .send(Record::to("t").partition(partition).value("v").timestamp(base + offset))
                .await?,
        );
    }
    producer.close(LIMIT).await?;
    Ok((broker, dir, base))
}

async fn polled(
    poll: impl Future<Output = milena::Result<Option<ConsumerRecords>>>,
) -> Fallible<Vec<ConsumerRecord>> {
    Ok(timeout(LIMIT, poll).await??.ok_or("closed")?.iter().collect::<Result<_, _>>()?)
}

fn places(records: &[ConsumerRecord]) -> Vec<(i32, i64)> {
    records.iter().map(|record| (record.partition, record.offset)).collect()
}

async fn committed(control: &GroupControl) -> milena::Result<Option<i64>> {
    Ok(control.committed([first()]).await?.get(&first()).copied())
}

/// Both kinds of consumers have these calls, but no common trait.
macro_rules! check_controls {
    ($consumer:ident, $base:ident) => {{
        let control = $consumer.control();
        let other = TopicPartition::new("t", 2);
        assert_eq!($consumer.partitions_for("t").await?.len(), 2);
        let offsets =
            $consumer.offsets_for([(first(), StartAt::End), (second(), StartAt::Tail(2))]).await?;
        assert_eq!(offsets, [(first(), 5), (second(), 3)].into());
        assert!($consumer.offsets_for([(first(), StartAt::Committed)]).await.is_err());
        let found =
            $consumer.offsets_for_times([(first(), $base + 2), (second(), $base + 5)]).await?;
        assert_eq!(
            found.iter().map(|(of, found)| (of.partition, found.offset)).collect::<Vec<_>>(),
            [(0, 2)]
        );
        assert_eq!($consumer.offsets_for_times([(first(), 0)]).await?[&first()].offset, 0);

        $consumer.assign([(first(), StartAt::Offset(3)), (second(), StartAt::Offset(0))])?;
        control.pause(&first())?;
        assert_eq!(control.paused(), [first()]);
        assert_eq!(places(&polled($consumer.poll()).await?), [(1, 0), (1, 1)]);
        assert_eq!((control.position(&second()), control.lag(&second())), (Some(2), Some(3)));
        control.pause(&second())?;
        control.resume(&first())?;
        assert_eq!(control.paused(), [second()]);
        assert_eq!(places(&polled($consumer.poll()).await?), [(0, 3), (0, 4)]);
        control.seek(&first(), StartAt::Offset(1))?;
        assert_eq!(places(&polled($consumer.poll()).await?), [(0, 1), (0, 2)]);

        assert!(control.pause(&other).is_err() && control.resume(&other).is_err());
        assert!(control.seek(&other, StartAt::End).is_err());
        assert_eq!((control.position(&other), control.lag(&other)), (None, None));
    }};
}

#[tokio::test]
async fn consumer_pauses_seeks_and_finds_offsets() -> TestResult {
    let (broker, _dir, base) = with_records().await?;
    let mut consumer =
        Consumer::builder(broker.bootstrap()).set("max.poll.records", "2").build()?;
    check_controls!(consumer, base);
    assert!(consumer.assign([(first(), StartAt::Committed)]).is_err(), "it has no group");
    Ok(())
}

#[tokio::test]
async fn member_pauses_seeks_and_finds_offsets() -> TestResult {
    let (broker, _dir, base) = with_records().await?;
    let mut consumer = member(&broker).set("max.poll.records", "2").build()?;
    check_controls!(consumer, base);
    Ok(())
}

#[tokio::test]
async fn last_record_is_found_before_aborted_ones() -> TestResult {
    let (broker, _dir) = broker(3).await?;
    produce(&broker, 2, 0..5).await?;
    let mut producer = Producer::builder(broker.bootstrap()).transactional("x").build().await?;
    let mut transaction = producer.begin().await?;
    for partition in [1, 1, 1, 2] {
        transaction
            .send_with_delivery(Record::to("t").partition(partition).value("aborted"))
            .await?
            .await?;
    }
    transaction.abort().await?;
    drop(transaction);
    // The next transaction can only begin when the markers are written.
    producer.begin().await?.send_with_delivery(Record::to("other").value("v")).await?.await?;
    let mut consumer =
        Consumer::builder(broker.bootstrap()).set("isolation.level", "read_committed").build()?;
    for (partition, expected) in [(0, Some(2)), (1, Some(1)), (2, None)] {
        let last =
            timeout(LIMIT, consumer.last_record(&TopicPartition::new("t", partition))).await??;
        assert_eq!(last.map(|record| record.offset), expected, "partition {partition}");
    }
    Ok(())
}

/// The leader reports an end that its log does not have, as if it was truncated just afterwards.
#[tokio::test]
async fn last_record_ends_after_a_truncation() -> TestResult {
    let cluster = EmbeddedCluster::builder().memory().brokers(1).start().await?;
    cluster.create_topic("t", 1, 1).await?;
    Producer::builder(cluster.bootstrap()).build()?.send(Record::to("t").value("a")).await?.await?;
    let double_offsets = InterceptAction::change::<ListOffsetsRequest>(|response| {
        let partitions = response.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        partitions.for_each(|partition| partition.offset *= 2);
    });
    let _fault = cluster.intercept(Intercept::on(ApiKey::ListOffsets), double_offsets)?;
    let mut consumer =
        Consumer::builder(cluster.bootstrap()).set("default.api.timeout.ms", "1000").build()?;
    let last = timeout(LIMIT, consumer.last_record(&TopicPartition::new("t", 0))).await?;
    assert_eq!(last.err().map(|error| error.kind()), Some(ErrorKind::Timeout));
    Ok(())
}

#[tokio::test]
async fn rewind_with_auto_commit_repeats_only_the_last_poll() -> TestResult {
    let (broker, _dir, _) = with_records().await?;
    let mut consumer = member(&broker).auto_commit(true).set("max.poll.records", "1").build()?;
    consumer.assign([(first(), StartAt::Beginning)])?;
    for _ in 0..3 {
        polled(consumer.poll()).await?;
    }
    consumer.control().rewind()?;
    assert_eq!(places(&polled(consumer.poll()).await?), [(0, 2)]);
    Ok(())
}

#[tokio::test]
async fn each_way_to_commit_reaches_the_coordinator() -> TestResult {
    let (broker, _dir, _) = with_records().await?;
    let mut consumer =
        member(&broker).auto_commit(false).set("enable.auto.offset.store", "false").build()?;
    consumer.assign([(first(), StartAt::Beginning)])?;
    let control = consumer.control();
    let records = polled(consumer.poll()).await?;
    consumer.commit_record(&records[1]).await?;
    assert_eq!(committed(&control).await?, Some(2));
    control.rewind()?;
    let records = polled(consumer.poll()).await?;
    assert_eq!(places(&records), [(0, 2), (0, 3), (0, 4)]);
    consumer.store(&records[0])?;
    control.commit_async().await?;
    assert_eq!(committed(&control).await?, Some(3));
    control.store(&records[1])?;
    consumer.commit().await?;
    assert_eq!(committed(&control).await?, Some(4));
    control.commit_offsets([(first(), OffsetAndMetadata::from(0))]).await?;
    assert_eq!(committed(&control).await?, Some(0));
    Ok(())
}

#[tokio::test]
async fn reader_commits_only_its_own_partition() -> TestResult {
    let (broker, _dir, _) = with_records().await?;
    let mut consumer = member(&broker).auto_commit(false).build()?;
    consumer.subscribe(["t"])?;
    let mut partitions = consumer.into_partitions();
    let control = partitions.control();
    let mut one = timeout(LIMIT, partitions.next()).await??.ok_or("closed")?;
    let mut other = timeout(LIMIT, partitions.next()).await??.ok_or("closed")?;
    let records = polled(one.poll()).await?;
    polled(other.poll()).await?;
    one.commit_record(&records[1]).await?;
    assert_eq!(
        control.committed([first(), second()]).await?,
        [(one.topic_partition().clone(), 2)].into()
    );
    one.commit().await?;
    assert_eq!(
        control.committed([first(), second()]).await?,
        [(one.topic_partition().clone(), 5)].into()
    );
    drop((one, other));
    partitions.close(LIMIT).await?;
    assert_eq!(control.assignment(), []);
    Ok(())
}

#[tokio::test]
async fn member_that_unsubscribes_can_assign_partitions() -> TestResult {
    let (broker, _dir, _) = with_records().await?;
    let mut consumer = member(&broker).auto_commit(false).build()?;
    consumer.subscribe(["t"])?;
    polled(consumer.poll()).await?;
    assert_eq!(consumer.control().assignment(), [first(), second()]);
    consumer.subscribe(["t"])?;
    consumer.subscribe([""; 0])?;
    assert!(consumer.assign([(first(), StartAt::End)]).is_err(), "it has not left yet");
    consumer.unsubscribe().await?;
    assert_eq!(consumer.control().assignment(), []);
    consumer.assign([(first(), StartAt::Offset(4))])?;
    assert_eq!(places(&polled(consumer.poll()).await?), [(0, 4)]);
    consumer.unsubscribe().await?;
    assert_eq!(consumer.control().position(&first()), None);
    Ok(())
}

#[tokio::test]
async fn invalid_subscriptions_are_refused() -> TestResult {
    let builder = || Consumer::builder("localhost:1");
    let mut consumer = builder().group("g").set("group.protocol", "consumer").build()?;
    assert!(consumer.subscribe_pattern(Pattern::for_broker("")).is_err());
    consumer.subscribe_pattern(Pattern::for_broker("t.*"))?;
    assert!(builder().share_group("q").build()?.subscribe([" "]).is_err());
    Ok(())
}

/// A control keeps the shared state alive, but must not keep the driver.
#[tokio::test]
async fn dropped_client_ends_its_driver() -> TestResult {
    let builder = || Consumer::builder("localhost:1");
    let consumer = builder().build()?;
    let member = builder().group("g").build()?;
    let worker = builder().share_group("q").build()?;
    let producer = Producer::builder("localhost:1").build()?;
    let watches = [consumer.metadata(), member.metadata(), worker.metadata(), producer.metadata()];
    let _controls = (consumer.control(), member.control(), worker.control());
    drop((consumer, member, worker, producer));
    for watch in watches {
        assert!(timeout(LIMIT, watch.changed(u64::MAX)).await?.closed);
    }
    Ok(())
}

#[tokio::test]
async fn close_returns_when_the_driver_has_ended() -> TestResult {
    let consumer = Consumer::builder("localhost:1").build()?;
    let watch = consumer.metadata();
    consumer.close().await;
    assert!(watch.view().closed);
    Ok(())
}

#[tokio::test]
async fn consumer_02_seek_and_pause_are_refused_if_a_new_subscription_would_undo_them() -> TestResult
{
    let (broker, _dir, _) = with_records().await?;
    let mut consumer = member(&broker).auto_commit(false).build()?;
    let control = consumer.control();
    consumer.subscribe(["t"])?;
    polled(consumer.poll()).await?;
    for between in [&[][..], &["other"]] {
        consumer.subscribe(between.iter().copied())?;
        consumer.subscribe(["t"])?;
        assert!(control.seek(&first(), StartAt::End).is_err() && control.pause(&first()).is_err());
        polled(consumer.poll()).await?;
        control.seek(&first(), StartAt::End)?;
    }
    Ok(())
}
