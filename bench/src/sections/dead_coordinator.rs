//! A consumer, a member of a group, transactions and admin calls that need the host that dies.

use std::cell::RefCell;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::{Result, ensure};
use milena::admin::OffsetSpec;
use milena::consumer::StartAt;
use milena::{Admin, Consumer, Producer, Record, TopicPartition};
use milena_bench_programs::monotonic;
use tokio::sync::oneshot;

use crate::runtime::block_on;
use crate::wire::{self, Wire};
use crate::workload::{Topic, unique_name};

pub const CASES: [&str; 4] =
    ["a consumer polls", "a member polls and commits", "transactions", "admin calls"];
const CALL_INTERVAL: Duration = Duration::from_millis(100);

/// Clients of Milena that repeat their calls. Dropping it stops them.
pub struct Callers {
    stop: oneshot::Sender<()>,
    thread: JoinHandle<Result<[Calls; 4]>>,
}

#[derive(Default)]
pub struct Calls {
    /// The last one is the end of the run.
    succeeded_at: Vec<Duration>,
    pub errors: u32,
}

impl Callers {
    /// The group and the transactions get the broker `dead` as their coordinator.
    pub fn start(mut probe: Wire, dead: i32, topic: &Topic) -> Result<Self> {
        let mut id = |key_type| wire::key_coordinated_by(&mut probe, key_type, dead, unique_name);
        let ids = [id(0)?, id(1)?];
        let bootstrap = topic.cluster.bootstrap.clone();
        let topic = topic.name.clone();
        let (stop, stopped) = oneshot::channel();
        let thread = thread::spawn(move || {
            let calls = <[RefCell<Calls>; 4]>::default();
            block_on(async {
                tokio::select! {
                    failed = call_forever(&bootstrap, &topic, &ids, &calls) => failed?,
                    _ = stopped => {}
                }
                calls.iter().for_each(|calls| calls.borrow_mut().succeeded_at.push(monotonic()));
                Ok(())
            })?;
            Ok(calls.map(RefCell::into_inner))
        });
        Ok(Self { stop, thread })
    }

    /// Returns the calls of each of the [`CASES`].
    pub fn stop(self) -> Result<[Calls; 4]> {
        drop(self.stop);
        self.thread.join().expect("the thread has not panicked")
    }
}

impl Calls {
    /// The seconds from the fault to the end of the longest pause.
    pub fn resumed_s(&self, fault_at: Duration) -> Result<f64> {
        ensure!(
            self.succeeded_at.first().is_some_and(|first| *first < fault_at),
            "no success before the fault"
        );
        let longest_pause =
            self.succeeded_at.windows(2).max_by_key(|pair| pair[1].saturating_sub(pair[0]));
        Ok(longest_pause.map_or(f64::NAN, |pair| pair[1].saturating_sub(fault_at).as_secs_f64()))
    }
}

async fn call_forever(
    bootstrap: &str,
    topic: &str,
    [group, transactional_id]: &[String; 2],
    calls: &[RefCell<Calls>; 4],
) -> Result<()> {
    let partition = TopicPartition::new(topic, 0);
    let record = Record::to(topic).partition(0).value("v");
    let producer = Producer::builder(bootstrap).build()?;
    let admin = Admin::new(bootstrap)?;
    let sends = RefCell::default();
    let mut consumer = Consumer::builder(bootstrap).build()?;
    consumer.assign([(partition.clone(), StartAt::Beginning)])?;
    let mut member = Consumer::builder(bootstrap).group(group).auto_commit(false).build()?;
    member.subscribe([topic])?;
    let mut transactional =
        Producer::builder(bootstrap).transactional(transactional_id).build().await?;
    tokio::join!(
        repeat(&sends, async || producer.send(record).await?.await),
        repeat(&calls[0], async || consumer.poll().await),
        repeat(&calls[1], async || {
            member.poll().await?;
            member.commit().await
        }),
        repeat(&calls[2], async || {
            let mut transaction = transactional.begin().await?;
            transaction.send(record).await?;
            transaction.commit().await
        }),
        repeat(&calls[3], async || admin
            .list_offsets([(partition.clone(), OffsetSpec::Latest)])
            .await?
            .all()),
    );
    Ok(())
}

async fn repeat<T>(calls: &RefCell<Calls>, mut call: impl AsyncFnMut() -> milena::Result<T>) {
    loop {
        match call().await {
            Ok(_) => calls.borrow_mut().succeeded_at.push(monotonic()),
            Err(error) => {
                eprintln!("{error}");
                calls.borrow_mut().errors += 1;
            }
        }
        tokio::time::sleep(CALL_INTERVAL).await;
    }
}
