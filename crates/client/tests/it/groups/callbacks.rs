//! Callbacks that fail or hang, and a member that is fenced.

use tokio::sync::{Semaphore, watch};

use super::*;

/// Fails in each callback, with an error whose topic is the name of the callback.
struct FailingListener;

impl RebalanceListener for FailingListener {
    async fn assigned(
        &mut self,
        control: &GroupControl,
        _: &[TopicPartition],
    ) -> milena::Result<()> {
        control.pause(&TopicPartition::new("assigned", 0))
    }

    async fn revoked(
        &mut self,
        control: &GroupControl,
        _: &[TopicPartition],
    ) -> milena::Result<()> {
        control.pause(&TopicPartition::new("revoked", 0))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_70_first_error_is_returned_after_the_rebalance() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..1).await?;
    let mut consumer = member(&broker).rebalance_listener(FailingListener).build()?;
    consumer.subscribe(["t"])?;
    let error =
        tokio::time::timeout(LIMIT, consumer.poll()).await?.expect_err("both callbacks fail");
    assert_eq!(
        (error.topic(), consumer.control().group_metadata().generation),
        (Some("revoked"), 1)
    );
    assert_eq!(read(&mut consumer, 1).await?, [0]);
    Ok(broker.shutdown().await?)
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_50_older_instance_is_fenced_and_cannot_commit() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..1).await?;
    let instance = || member(&broker).set("group.instance.id", "i").auto_commit(false);
    let listener = Listener { start: StartAt::Beginning, events: Arc::default() };
    let mut older = instance().rebalance_listener(listener).build()?;
    let mut newer = instance().build()?;
    for consumer in [&mut older, &mut newer] {
        consumer.subscribe(["t"])?;
        read(consumer, 1).await?;
    }
    assert!(
        older.commit().await.is_err() && newer.control().committed([first()]).await?.is_empty()
    );
    // consumer_68: `lost` calls `revoked`, whose commit fails.
    for kind in [ErrorKind::CommitFailed, ErrorKind::Fenced, ErrorKind::Fenced] {
        assert_eq!(
            tokio::time::timeout(LIMIT, older.poll()).await?.expect_err("fenced").kind(),
            kind
        );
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
    let error =
        partitions.close(Duration::from_millis(50)).await.expect_err("the reader is not dropped");
    assert!(error.to_string().contains("waiting for the readers"), "{error}");
    Ok(broker.shutdown().await?)
}

/// Its `assigned` counts its calls, and then holds `work` until `gate` has a permit. It panics if
/// `gate` is closed.
#[derive(Clone)]
struct SlowListener {
    calls: Arc<watch::Sender<usize>>,
    gate: Arc<Semaphore>,
    work: Arc<tokio::sync::Mutex<()>>,
}

impl RebalanceListener for SlowListener {
    async fn assigned(&mut self, _: &GroupControl, _: &[TopicPartition]) -> milena::Result<()> {
        let _work = self.work.lock().await;
        self.calls.send_modify(|calls| *calls += 1);
        drop(self.gate.acquire().await.expect("this panic is part of a test"));
        Ok(())
    }
}

impl SlowListener {
    fn new() -> Self {
        Self { calls: Arc::default(), gate: Arc::new(Semaphore::new(0)), work: Arc::default() }
    }

    /// Returns a member whose poll was dropped in the middle of `assigned`.
    async fn interrupt(
        &self,
        builder: milena::GroupConsumerBuilder,
    ) -> milena::Result<GroupConsumer> {
        let mut consumer = builder.rebalance_listener(self.clone()).build()?;
        consumer.subscribe(["t"])?;
        let mut calls = self.calls.subscribe();
        tokio::select! {
            polled = consumer.poll() => panic!("the callback has not ended: {polled:?}"),
            _ = calls.wait_for(|calls| *calls > 0) => {}
        }
        Ok(consumer)
    }
}

#[tokio::test]
async fn consumer_92_callback_outlives_a_dropped_poll() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..1).await?;
    let listener = SlowListener::new();
    let mut consumer = listener.interrupt(member(&broker)).await?;
    tokio::time::timeout(Duration::ZERO, consumer.poll())
        .await
        .expect_err("the callback has not ended");
    listener.gate.add_permits(1);
    // A callback that continued only in the next poll would keep its lock.
    drop(tokio::time::timeout(LIMIT, listener.work.lock()).await?);
    assert_eq!((read(&mut consumer, 1).await?, *listener.calls.borrow()), (vec![0], 1));
    Ok(broker.shutdown().await?)
}

#[tokio::test]
async fn consumer_92_callback_ends_with_its_consumer() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    let listener = SlowListener::new();
    let consumer = listener.interrupt(member(&broker)).await?;
    assert!(listener.work.try_lock().is_err(), "the callback is running");
    drop(consumer);
    drop(tokio::time::timeout(LIMIT, listener.work.lock()).await?);
    Ok(broker.shutdown().await?)
}

#[tokio::test]
async fn consumer_92_panic_of_a_callback_reaches_the_next_poll() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    let listener = SlowListener::new();
    let mut consumer = listener.interrupt(member(&broker)).await?;
    listener.gate.close();
    let polled =
        tokio::time::timeout(LIMIT, tokio::spawn(async move { consumer.poll().await })).await?;
    assert!(polled.is_err_and(|error| error.is_panic()));
    Ok(broker.shutdown().await?)
}

#[test]
fn consumer_92_callback_of_an_ended_runtime_runs_again() -> TestResult {
    let lasting = tokio::runtime::Runtime::new()?;
    let ending = tokio::runtime::Runtime::new()?;
    let (broker, _dir) = lasting.block_on(broker(1))?;
    lasting.block_on(produce(&broker, 1, 0..1))?;
    let listener = SlowListener::new();
    let mut consumer = ending.block_on(listener.interrupt(member(&broker)))?;
    drop(ending);
    listener.gate.add_permits(1);
    assert_eq!((lasting.block_on(read(&mut consumer, 1))?, *listener.calls.borrow()), (vec![0], 2));
    Ok(())
}

#[tokio::test]
async fn consumer_92_hanging_callback_loses_the_partitions() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..1).await?;
    let kip_848 = || member(&broker).set("group.protocol", "consumer");
    let listener = SlowListener::new();
    let mut hanging = listener.interrupt(kip_848().set("max.poll.interval.ms", "300")).await?;
    let mut other = kip_848().build()?;
    other.subscribe(["t"])?;
    tokio::select! {
        polled = hanging.poll() => panic!("the callback has not ended: {polled:?}"),
        values = read(&mut other, 1) => assert_eq!(values?, [0]),
    }
    other.close(LIMIT).await?;
    produce(&broker, 1, 1..2).await?;
    listener.gate.add_permits(1);
    assert!(!read(&mut hanging, 1).await?.is_empty(), "the member joins again");
    Ok(broker.shutdown().await?)
}

#[tokio::test]
async fn consumer_93_partition_readers_refuse_a_listener() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    let mut consumer = member(&broker).rebalance_listener(FailingListener).build()?;
    consumer.subscribe(["t"])?;
    let error = consumer.into_partitions().next().await.expect_err("the listener would never run");
    assert!(error.kind() == ErrorKind::Config && error.to_string().contains("listener"), "{error}");
    Ok(broker.shutdown().await?)
}

struct CommittingListener;

impl RebalanceListener for CommittingListener {
    async fn revoked(
        &mut self,
        control: &GroupControl,
        _: &[TopicPartition],
    ) -> milena::Result<()> {
        control.commit().await
    }
}

/// A `Drop` implementation cannot await, so it may block the only thread of its runtime. A task
/// would never run then.
#[tokio::test]
async fn listener_04_close_runs_its_callback_while_the_runtime_is_blocked() -> TestResult {
    let cluster = milena_broker::EmbeddedCluster::builder().brokers(1).start().await?;
    cluster.create_topic("t", 1, 1).await?;
    cluster.produce("t", 0, &[milena_broker::NewRecord::new("key", "1")]).await?;

    let builder =
        Consumer::builder(cluster.bootstrap()).group("g").set("auto.offset.reset", "earliest");
    let mut consumer = builder.auto_commit(false).rebalance_listener(CommittingListener).build()?;
    consumer.subscribe(["t"])?;
    read(&mut consumer, 1).await?;
    consumer.mark_handled();

    milena::blocking::wait(consumer.close(LIMIT))?;
    assert_eq!(cluster.group("g").await?.offsets[0].committed, Some(1));
    Ok(())
}
