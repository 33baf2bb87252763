//! Callbacks that fail or hang, and a member that is fenced.

use super::*;

/// Fails in each callback, with an error whose topic is the name of the callback.
struct FailingListener;

impl RebalanceListener for FailingListener {
    async fn assigned(&mut self, control: &GroupControl, _: &[TopicPartition]) -> milena::Result<()> {
        control.pause(&TopicPartition::new("assigned", 0))
    }

    async fn revoked(&mut self, control: &GroupControl, _: &[TopicPartition]) -> milena::Result<()> {
        control.pause(&TopicPartition::new("revoked", 0))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_70_first_error_is_returned_after_the_rebalance() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..1).await?;
    let mut consumer = member(&broker).rebalance_listener(FailingListener).build()?;
    consumer.subscribe(["t"])?;
    let error = tokio::time::timeout(LIMIT, consumer.poll()).await?.expect_err("both callbacks fail");
    assert_eq!((error.topic(), consumer.control().group_metadata().generation), (Some("revoked"), 1));
    assert_eq!(read(&mut consumer, 1).await?, [0]);
    Ok(broker.shutdown().await?)
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_50_older_instance_is_fenced_and_cannot_commit() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..1).await?;
    let instance = || member(&broker).set("group.instance.id", "i").auto_commit(false);
    let listener = Listener { start: StartAt::Beginning, events: Arc::default() };
    let (mut older, mut newer) = (instance().rebalance_listener(listener).build()?, instance().build()?);
    for consumer in [&mut older, &mut newer] {
        consumer.subscribe(["t"])?;
        read(consumer, 1).await?;
    }
    assert!(older.commit().await.is_err() && newer.control().committed([first()]).await?.is_empty());
    // consumer_68: `lost` calls `revoked`, whose commit fails.
    for kind in [ErrorKind::CommitFailed, ErrorKind::Fenced, ErrorKind::Fenced] {
        assert_eq!(tokio::time::timeout(LIMIT, older.poll()).await?.expect_err("fenced").kind(), kind);
    }
    Ok(broker.shutdown().await?)
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_73_timeout_of_close_says_what_it_waited_for() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    let mut consumer = member(&broker).build()?;
    consumer.subscribe(["t"])?;
    let mut partitions = consumer.into_partitions();
    let _reader = tokio::time::timeout(LIMIT, partitions.next()).await??;
    let error = partitions.close(Duration::from_millis(50)).await.expect_err("the reader is not dropped");
    assert!(error.to_string().contains("waiting for the readers"), "{error}");
    Ok(broker.shutdown().await?)
}
