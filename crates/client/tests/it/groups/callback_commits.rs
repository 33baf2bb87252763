//! A loop that shares its open batch with `revoked`: the callback continues while the loop does other work, and no commit overtakes it.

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

/// The control that the batch keeps for its commits. Without one, the callback commits through its argument.
type SharedBatch = Arc<tokio::sync::Mutex<Option<GroupControl>>>;

/// Holds the lock of the batch while it writes, and then commits. Once the test has stopped listening, its writes succeed at once.
struct FlushOnRevoke {
    batch: SharedBatch,
    writes: mpsc::UnboundedSender<PendingWrite>,
}

impl RebalanceListener for FlushOnRevoke {
    async fn revoked(&mut self, control: &GroupControl, _: &[TopicPartition]) -> milena::Result<()> {
        let batch = self.batch.lock().await;
        let (result, written) = oneshot::channel();
        drop(self.writes.send(PendingWrite { control: control.clone(), result }));
        written.await.unwrap_or(Ok(()))?;
        batch.as_ref().unwrap_or(control).commit().await
    }
}

/// A member that has polled five records from each of two partitions, and is about to give one partition to another member.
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
        let (batch, (sender, writes)) = (SharedBatch::default(), mpsc::unbounded_channel());
        let listener = FlushOnRevoke { batch: Arc::clone(&batch), writes: sender };
        let mut consumer = builder.set("group.protocol", "consumer").rebalance_listener(listener).build()?;
        consumer.subscribe(["t"])?;
        let mut records = Vec::new();
        while records.len() < 10 {
            for record in &timeout(LIMIT, consumer.poll()).await??.ok_or("closed")? {
                records.push(record?);
            }
        }
        // A single poll makes the other member join. It never reads or commits.
        let mut other = member(broker).set("group.protocol", "consumer").auto_commit(false).build()?;
        other.subscribe(["t"])?;
        assert!(timeout(Duration::ZERO, other.poll()).await.is_err());
        Ok(Self { consumer, records, batch, writes, other })
    }

    async fn without_auto_commit(broker: &Broker) -> Fallible<Self> {
        Self::start(broker, member(broker).auto_commit(false)).await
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
async fn listener_01_stream_returns_the_error_of_a_callback_that_ended_in_the_background() -> TestResult {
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
    let builder = milena::blocking::Consumer::builder(broker.bootstrap()).group("g").auto_commit(false);
    let mut consumer = builder.rebalance_listener(listener).build()?;
    consumer.subscribe(["t"])?;
    consumer.poll()?.ok_or("closed")?;
    consumer.mark_handled();
    consumer.close(LIMIT)?;
    let observer = member(&broker).build()?;
    assert_eq!(runtime.block_on(observer.control().committed([first()]))?[&first()], 1);
    Ok(())
}
