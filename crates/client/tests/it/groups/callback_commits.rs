//! A loop that shares its open batch with `revoked`: the callback continues while the loop does
//! other work, and no commit overtakes it.

use std::pin::pin;

use milena::{ConsumerRecord, Error, GroupConsumerBuilder};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::*;

type Fallible<T> = Result<T, Box<dyn std::error::Error>>;

/// A call of `revoked` that waits until the test ends its write to the database.
struct PendingWrite {
    control: GroupControl,
    result: oneshot::Sender<milena::Result<()>>,
}

impl PendingWrite {
    fn succeed(self) {
        self.result.send(Ok(())).expect("the callback waits");
    }

    fn fail(self) {
        self.result.send(Err(Error::other(std::fmt::Error))).expect("the callback waits");
    }
}

fn is_write_error(error: &Error) -> bool {
    error.downcast_ref::<std::fmt::Error>().is_some()
}

/// The control that the batch keeps for its commits. Without one, the callback commits through its
/// argument.
type SharedBatch = Arc<tokio::sync::Mutex<Option<GroupControl>>>;

/// Holds the lock of the batch while it writes, and then commits. Once the test has stopped
/// listening, its writes succeed at once.
struct FlushOnRevoke {
    batch: SharedBatch,
    writes: mpsc::UnboundedSender<PendingWrite>,
}

impl RebalanceListener for FlushOnRevoke {
    async fn revoked(
        &mut self,
        control: &GroupControl,
        _: &[TopicPartition],
    ) -> milena::Result<()> {
        let batch = self.batch.lock().await;
        let (result, written) = oneshot::channel();
        drop(self.writes.send(PendingWrite { control: control.clone(), result }));
        written.await.unwrap_or(Ok(()))?;
        batch.as_ref().unwrap_or(control).commit().await
    }
}

/// A member that has polled five records from each of two partitions, and is about to give one
/// partition to another member.
struct BatchingMember {
    consumer: GroupConsumer,
    records: Vec<ConsumerRecord>,
    batch: SharedBatch,
    writes: mpsc::UnboundedReceiver<PendingWrite>,
    other: GroupConsumer,
}

impl BatchingMember {
    async fn start(broker: &Broker, builder: GroupConsumerBuilder) -> Fallible<Self> {
        produce(broker, 2, 0..10).await?;
        let batch = SharedBatch::default();
        let (sender, writes) = mpsc::unbounded_channel();
        let listener = FlushOnRevoke { batch: Arc::clone(&batch), writes: sender };
        let mut consumer =
            builder.set("group.protocol", "consumer").rebalance_listener(listener).build()?;
        consumer.subscribe(["t"])?;
        let mut records = Vec::new();
        while records.len() < 10 {
            for record in &timeout(LIMIT, consumer.poll()).await??.ok_or("closed")? {
                records.push(record?);
            }
        }
        // A single poll makes the other member join. It never reads or commits.
        let mut other =
            member(broker).set("group.protocol", "consumer").auto_commit(false).build()?;
        other.subscribe(["t"])?;
        assert!(timeout(Duration::ZERO, other.poll()).await.is_err());
        Ok(Self { consumer, records, batch, writes, other })
    }

    async fn without_auto_commit(broker: &Broker) -> Fallible<Self> {
        Self::start(broker, member(broker).auto_commit(false)).await
    }

    /// Polls until `revoked` is in the middle of its write, and drops that poll.
    async fn poll_until_write(&mut self) -> Fallible<PendingWrite> {
        next_write(&mut self.writes, self.consumer.poll()).await
    }

    /// Waits until the callback has released the batch. The runtime has only one thread, so the
    /// callback has then ended.
    async fn wait_for_callback(&self) -> TestResult {
        drop(timeout(LIMIT, self.batch.lock()).await?);
        Ok(())
    }
}

async fn next_write(
    writes: &mut mpsc::UnboundedReceiver<PendingWrite>,
    poll: impl Future<Output: std::fmt::Debug>,
) -> Fallible<PendingWrite> {
    tokio::select! {
        polled = poll => panic!("the callback has not ended: {polled:?}"),
        write = timeout(LIMIT, writes.recv()) => Ok(write?.ok_or("no listener")?),
    }
}

/// Returns how many records the group's commits cover.
async fn committed_records(observer: &GroupConsumer) -> Fallible<i64> {
    let committed = observer.control().committed([first(), TopicPartition::new("t", 1)]).await?;
    Ok(committed.values().sum())
}

/// Commits in each way that a control offers.
async fn commit_in_every_way(
    control: &GroupControl,
    record: &ConsumerRecord,
) -> [milena::Result<()>; 4] {
    [
        control.commit().await,
        control.commit_async().await,
        control.commit_record(record).await,
        control.commit_offsets([(first(), 5)]).await,
    ]
}

#[tokio::test]
async fn listener_01_callback_continues_while_a_stream_is_not_polled() -> TestResult {
    let (broker, _dir) = broker(2).await?;
    let mut sink = BatchingMember::without_auto_commit(&broker).await?;
    let mut stream = sink.consumer.stream();
    next_write(&mut sink.writes, stream.next()).await?.succeed();
    drop(timeout(LIMIT, sink.batch.lock()).await?);
    assert_eq!(committed_records(&sink.other).await?, 10);
    Ok(())
}

/// This is what a stream does that a program has built from `poll`, for example with `unfold`.
#[tokio::test]
async fn listener_01_callback_continues_while_a_poll_is_kept_but_not_awaited() -> TestResult {
    let (broker, _dir) = broker(2).await?;
    let mut sink = BatchingMember::without_auto_commit(&broker).await?;
    let mut poll = pin!(sink.consumer.poll());
    next_write(&mut sink.writes, &mut poll).await?.succeed();
    drop(timeout(LIMIT, sink.batch.lock()).await?);
    assert_eq!(committed_records(&sink.other).await?, 10);
    Ok(())
}

#[tokio::test]
async fn listener_01_stream_returns_the_error_of_a_callback_that_ended_in_the_background()
-> TestResult {
    let (broker, _dir) = broker(2).await?;
    let mut sink = BatchingMember::without_auto_commit(&broker).await?;
    let mut stream = sink.consumer.stream();
    next_write(&mut sink.writes, stream.next()).await?.fail();
    drop(timeout(LIMIT, sink.batch.lock()).await?);
    let next = timeout(LIMIT, stream.next()).await?.ok_or("closed")?;
    assert!(next.as_ref().is_err_and(is_write_error), "{next:?}");
    Ok(())
}

/// The runtime's only thread is blocked, so a task could not run the callback.
#[test]
fn listener_01_blocking_consumer_runs_its_callbacks_inside_a_runtime() -> TestResult {
    let runtime = tokio::runtime::Runtime::new()?;
    let (broker, _dir) = runtime.block_on(broker(1))?;
    runtime.block_on(produce(&broker, 1, 0..1))?;
    let blocked = tokio::runtime::Builder::new_current_thread().build()?;
    let _entered = blocked.enter();
    let listener = Listener { start: StartAt::Beginning, events: Arc::default() };
    let builder =
        milena::blocking::Consumer::builder(broker.bootstrap()).group("g").auto_commit(false);
    let mut consumer = builder.rebalance_listener(listener).build()?;
    consumer.subscribe(["t"])?;
    consumer.poll()?.ok_or("closed")?;
    consumer.mark_handled();
    consumer.close(LIMIT)?;
    let observer = member(&broker).build()?;
    assert_eq!(runtime.block_on(observer.control().committed([first()]))?[&first()], 1);
    Ok(())
}

#[tokio::test]
async fn listener_02_commits_fail_at_once_while_a_callback_runs() -> TestResult {
    let (broker, _dir) = broker(2).await?;
    let mut sink = BatchingMember::without_auto_commit(&broker).await?;
    let _write = sink.poll_until_write().await?;
    for result in commit_in_every_way(&sink.consumer.control(), &sink.records[9]).await {
        assert_eq!(result.map_err(|error| error.kind()), Err(ErrorKind::RebalanceInProgress));
    }
    assert_eq!(committed_records(&sink.other).await?, 0);
    Ok(())
}

#[tokio::test]
async fn listener_02_transaction_cannot_take_offsets_while_a_callback_runs() -> TestResult {
    let (broker, _dir) = broker(2).await?;
    let mut producer = Producer::builder(broker.bootstrap()).transactional("a").build().await?;
    let mut sink = BatchingMember::without_auto_commit(&broker).await?;
    let write = sink.poll_until_write().await?;
    let mut transaction = producer.begin().await?;
    let sent = transaction.send_offsets(&sink.consumer).await;
    assert_eq!(sent.map_err(|error| error.kind()), Err(ErrorKind::Aborted));
    transaction.abort().await?;
    drop(transaction);

    let mut of_callback = producer.begin().await?;
    of_callback.send_offsets(&write.control).await?;
    of_callback.commit().await?;
    assert_eq!(committed_records(&sink.other).await?, 10);
    Ok(())
}

#[tokio::test]
async fn listener_02_commits_return_the_error_of_a_callback_until_poll_has_returned_it()
-> TestResult {
    let (broker, _dir) = broker(2).await?;
    let mut sink = BatchingMember::without_auto_commit(&broker).await?;
    sink.poll_until_write().await?.fail();
    sink.wait_for_callback().await?;
    for result in commit_in_every_way(&sink.consumer.control(), &sink.records[9]).await {
        assert!(result.as_ref().is_err_and(is_write_error), "{result:?}");
    }
    assert_eq!(committed_records(&sink.other).await?, 0);

    let polled = timeout(LIMIT, sink.consumer.poll()).await?;
    assert!(polled.as_ref().is_err_and(is_write_error), "{polled:?}");
    sink.consumer.commit().await?;
    assert_eq!(committed_records(&sink.other).await?, 5, "the partition that the member has kept");
    Ok(())
}

#[tokio::test]
async fn listener_03_callback_commits_through_a_control_that_its_batch_keeps() -> TestResult {
    let (broker, _dir) = broker(2).await?;
    let mut sink = BatchingMember::without_auto_commit(&broker).await?;
    *sink.batch.lock().await = Some(sink.consumer.control());
    sink.poll_until_write().await?.succeed();
    sink.wait_for_callback().await?;
    assert_eq!(committed_records(&sink.other).await?, 10);
    Ok(())
}

#[tokio::test]
async fn listener_03_another_task_commits_through_a_clone_of_the_callbacks_control() -> TestResult {
    let (broker, _dir) = broker(2).await?;
    let mut sink = BatchingMember::without_auto_commit(&broker).await?;
    let write = sink.poll_until_write().await?;
    let control = write.control.clone();
    tokio::spawn(async move { control.commit().await }).await??;
    assert_eq!(committed_records(&sink.other).await?, 10);
    Ok(())
}

#[tokio::test]
async fn listener_03_control_of_an_earlier_callback_has_no_privilege() -> TestResult {
    let (broker, _dir) = broker(2).await?;
    let mut sink = BatchingMember::without_auto_commit(&broker).await?;
    let write = sink.poll_until_write().await?;
    let earlier = write.control.clone();
    write.succeed();
    let _write = next_write(&mut sink.writes, sink.consumer.unsubscribe()).await?;
    assert_eq!(
        earlier.commit().await.map_err(|error| error.kind()),
        Err(ErrorKind::RebalanceInProgress)
    );
    Ok(())
}

#[tokio::test]
async fn listener_04_close_waits_for_the_running_callback() -> TestResult {
    let (broker, _dir) = broker(2).await?;
    let mut sink = BatchingMember::without_auto_commit(&broker).await?;
    let write = sink.poll_until_write().await?;
    sink.writes.close();
    let mut close = pin!(sink.consumer.close(LIMIT));
    assert!(timeout(Duration::ZERO, &mut close).await.is_err());
    write.succeed();
    close.await?;
    assert_eq!(committed_records(&sink.other).await?, 10);
    Ok(())
}

/// Both run `revoked` once more, for the partition that the member has kept. That call finds an
/// empty batch, and commits.
#[tokio::test]
async fn listener_04_close_and_unsubscribe_commit_nothing_after_a_failed_callback() -> TestResult {
    for closes in [true, false] {
        let (broker, _dir) = broker(2).await?;
        let mut sink = BatchingMember::without_auto_commit(&broker).await?;
        sink.poll_until_write().await?.fail();
        sink.writes.close();
        let result = if closes {
            sink.consumer.close(LIMIT).await
        } else {
            sink.consumer.unsubscribe().await
        };
        assert!(result.as_ref().is_err_and(is_write_error), "{result:?}");
        assert_eq!(committed_records(&sink.other).await?, 0);
    }
    Ok(())
}

#[tokio::test]
async fn listener_04_last_auto_commit_is_skipped_unless_the_callback_has_succeeded() -> TestResult {
    for (fails, closes) in [(true, true), (true, false), (false, true), (false, false)] {
        let (broker, _dir) = broker(2).await?;
        let builder = member(&broker).set("enable.auto.offset.store", "false");
        let mut sink = BatchingMember::start(&broker, builder).await?;
        let mut write = Some(sink.poll_until_write().await?);
        sink.records.iter().try_for_each(|record| sink.consumer.store(record))?;
        if let Some(write) = write.take_if(|_| fails) {
            write.fail();
            sink.wait_for_callback().await?;
        }
        let metadata = sink.consumer.metadata();
        if closes {
            assert!(sink.consumer.close(Duration::from_millis(600)).await.is_err());
        } else {
            drop(sink.consumer);
        }
        wait_until(|| metadata.view().closed).await?;
        assert_eq!(committed_records(&sink.other).await?, 0, "fails: {fails}, closes: {closes}");
    }
    Ok(())
}
