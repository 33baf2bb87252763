//! Share consumers.

use milena::{ShareConsumer, ShareRecord};
use milena_broker::EmbeddedCluster;

use super::*;

/// A broker with three records, at whose start the group `q` stands. Its locks last longer than any
/// test waits.
async fn with_queue() -> Result<(Broker, tempfile::TempDir), Box<dyn std::error::Error>> {
    let (broker, dir) = broker(1).await?;
    produce(&broker, 1, 0..3).await?;
    let admin = Admin::new(broker.bootstrap())?;
    let group =
        milena::admin::ConfigAlteration::new(milena::admin::ConfigResource::Group("q".to_owned()));
    admin
        .incremental_alter_configs([group.set("share.record.lock.duration.ms", "60000")])
        .await?
        .all()?;
    admin.alter_share_group_offsets("q", [(first(), 0)]).await?.all()?;
    Ok((broker, dir))
}

fn worker(broker: &Broker) -> milena::Result<ShareConsumer> {
    let mut worker = Consumer::builder(broker.bootstrap()).share_group("q").build()?;
    worker.subscribe(["t"])?;
    Ok(worker)
}

/// Polls once. Returns the records, if they have these offsets and delivery counts.
async fn expect<const N: usize>(
    worker: &mut ShareConsumer,
    expected: [(i64, i16); N],
) -> [ShareRecord; N] {
    let polled = tokio::time::timeout(LIMIT * 3 / 4, worker.poll()).await.expect("in time");
    let records = polled.expect("no error").expect("not closed");
    assert_eq!(
        records.iter().map(|record| (record.offset, record.delivery_count)).collect::<Vec<_>>(),
        expected
    );
    records.try_into().expect("just compared")
}

const ALL: [(i64, i16); 3] = [(0, 1), (1, 1), (2, 1)];

#[tokio::test]
async fn share_06_undeserializable_record_is_released_by_default() -> TestResult {
    let (broker, _dir) = with_queue().await?;
    let mut worker = worker(&broker)?;
    let [_, rejected, released] = expect(&mut worker, ALL).await;
    for record in [&rejected, &released] {
        let error = record.parse_value(|_| Err::<(), _>("no JSON")).unwrap_err();
        assert_eq!(
            (error.topic(), error.partition(), error.offset()),
            (Some("t"), Some(0), Some(record.offset))
        );
    }
    rejected.reject();
    expect(&mut worker, [(2, 2)]).await;
    Ok(())
}

#[tokio::test]
async fn share_06_record_that_is_no_text_is_released_by_default() -> TestResult {
    let (broker, _dir) = with_queue().await?;
    let mut worker = worker(&broker)?;
    expect(&mut worker, ALL).await;
    let producer = Producer::builder(broker.bootstrap()).linger(LIMIT).build()?;
    for (key, value) in [(b"k", b"v"), (b"\xff", b"v"), (b"k", b"\xff")] {
        drop(producer.send(Record::to("t").key(key).value(value)).await?);
    }
    producer.close(LIMIT).await?;
    let [text, key, value] = expect(&mut worker, [(3, 1), (4, 1), (5, 1)]).await;
    assert_eq!((text.key_str()?, text.value_str()?), ("k", "v"));
    assert!(key.key_str().is_err() && value.value_str().is_err());
    let results = worker.commit_per_partition().await;
    assert!(results.len() == 1 && results[&first()].is_ok(), "{results:?}");
    expect(&mut worker, [(4, 2), (5, 2)]).await;
    Ok(())
}

#[tokio::test]
async fn share_07_renewed_record_returns_with_a_later_deadline() -> TestResult {
    let (broker, _dir) = with_queue().await?;
    let mut worker = worker(&broker)?;
    let [_, slow, _] = expect(&mut worker, ALL).await;
    let deadline = slow.lock_deadline();
    slow.renew();
    let [again] = expect(&mut worker, [(1, 1)]).await;
    assert!(again.lock_deadline() > deadline && !again.is_lost());
    Ok(worker.commit().await?)
}

#[tokio::test]
async fn share_12_record_renews_its_own_lock() -> TestResult {
    let dir = tempfile::tempdir()?;
    let mut config = BrokerConfig::new(dir.path());
    for key in ["group.share.min.record.lock.duration.ms", "group.share.record.lock.duration.ms"] {
        config.set(key, "1000")?;
    }
    let broker = Broker::start(config).await?;
    let admin = Admin::new(broker.bootstrap())?;
    admin.create_topic(NewTopic::new("t").partitions(1)).await?;
    admin.alter_share_group_offsets("q", [(first(), 0)]).await?.all()?;
    let mut worker = worker(&broker)?;
    // A machine that stalls can lose the lock, so the test may need another attempt.
    for _ in 0..10 {
        produce(&broker, 1, 0..1).await?;
        let Ok(Some(mut records)) = tokio::time::timeout(LIMIT, worker.poll()).await? else {
            continue;
        };
        let record = records.remove(0).detach();
        let deadline = record.lock_deadline();
        record.keep_locked(LIMIT);
        wait_until(|| record.is_lost() || record.lock_deadline() > deadline).await?;
        if record.lock_deadline() > deadline {
            return Ok(());
        }
    }
    panic!("the lock is never renewed");
}

#[tokio::test]
async fn share_09_dropped_detached_record_is_released_at_once() -> TestResult {
    let (broker, _dir) = with_queue().await?;
    let mut holder = worker(&broker)?;
    let [accepted, dropped, kept] = expect(&mut holder, ALL).await.map(ShareRecord::detach);
    tokio::spawn(async move { accepted.accept() }).await?;
    drop(dropped);
    expect(&mut worker(&broker)?, [(1, 2)]).await;
    assert!(!kept.is_lost());
    Ok(holder.commit().await?)
}

#[tokio::test]
async fn share_13_other_members_get_the_records_after_a_close() -> TestResult {
    let (broker, _dir) = with_queue().await?;
    let mut closing = worker(&broker)?;
    let [accepted, _, detached] = expect(&mut closing, ALL).await;
    let detached = detached.detach();
    accepted.accept();
    tokio::spawn(closing.close(LIMIT)).await??;
    assert!(detached.is_lost());
    expect(&mut worker(&broker)?, [(1, 2), (2, 2)]).await;
    Ok(())
}

#[tokio::test]
async fn share_13_close_in_the_background_sends_acknowledgements() -> TestResult {
    let (broker, _dir) = with_queue().await?;
    let mut dropped = worker(&broker)?;
    expect(&mut dropped, ALL).await[0].accept();
    drop(dropped);
    let mut closed = worker(&broker)?;
    expect(&mut closed, [(1, 2), (2, 2)]).await[0].accept();
    closed.control().close();
    assert!(tokio::time::timeout(LIMIT, closed.poll()).await??.is_none());
    expect(&mut worker(&broker)?, [(2, 3)]).await;
    Ok(())
}

#[tokio::test]
async fn worker_that_has_unsubscribed_can_only_commit() -> TestResult {
    let (broker, _dir) = with_queue().await?;
    let mut worker = worker(&broker)?;
    expect(&mut worker, ALL).await;
    worker.unsubscribe();
    worker.commit().await?;
    assert!(tokio::time::timeout(LIMIT, worker.poll()).await?.is_err());
    Ok(())
}

#[tokio::test]
async fn share_10_failed_commit_names_the_offsets() -> TestResult {
    let (broker, _dir) = with_queue().await?;
    let mut worker = worker(&broker)?;
    expect(&mut worker, ALL).await;
    broker.shutdown().await?;
    let error = worker.commit().await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::CommitFailed);
    assert!(error.to_string().contains("from offset 0 to 2 may be processed twice"), "{error}");
    Ok(())
}

#[tokio::test]
async fn share_10_close_returns_a_failed_acknowledgement() -> TestResult {
    let (broker, _dir) = with_queue().await?;
    let mut worker = worker(&broker)?;
    expect(&mut worker, ALL).await[0].accept();
    broker.shutdown().await?;
    assert_eq!(worker.close(Duration::ZERO).await.unwrap_err().kind(), ErrorKind::CommitFailed);
    Ok(())
}

#[tokio::test]
async fn share_48_name_of_a_consumer_group_is_refused() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    Admin::new(broker.bootstrap())?.alter_group_offsets("q", [(first(), 0)]).await?.all()?;
    let mut worker = worker(&broker)?;
    let error = tokio::spawn(async move { worker.poll().await }).await?.unwrap_err();
    assert!(error.to_string().contains("a group of another type"), "{error}");
    Ok(())
}

/// With six partitions on three brokers, most share coordinators are not the coordinator of the
/// group.
#[tokio::test]
async fn share_44_offset_calls_go_to_the_group_coordinator() -> TestResult {
    let cluster = EmbeddedCluster::builder().memory().start().await?;
    cluster.create_topic("t", 6, 3).await?;
    let admin = Admin::new(cluster.bootstrap())?;
    admin
        .alter_share_group_offsets("q", (0..6).map(|id| (TopicPartition::new("t", id), 0)))
        .await?
        .all()?;
    assert_eq!(admin.describe_group_progress(["q"]).await?.one()?.offsets?.len(), 6);
    Ok(admin.delete_share_group_offsets("q", ["t"]).await?.one()?)
}
