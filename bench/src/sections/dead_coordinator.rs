//! One of three hosts dies under a consumer, a member of a group, transactions and admin calls.

use std::cell::RefCell;
use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};
use milena::admin::OffsetSpec;
use milena::consumer::StartAt;
use milena::{Admin, Consumer, Producer, Record, TopicPartition};
use milena_bench_programs::monotonic;
use tokio::sync::oneshot;

use super::Section;
use super::dead_host::{DEAD, probe, topic_on_dead_host, with_dead_host};
use crate::bench::{Bench, block_on};
use crate::wire;
use crate::workload::Topic;

pub const SECTION: Section = Section {
    name: "dead-coordinator",
    title: "A leader and coordinator dies",
    text: "Each client repeats a call that needs [the host that dies](#a-host-dies). It leads their partitions, and coordinates the group and the
transactions. The times include that the new coordinator loads its state. The consumers also wait for the producer of their records.",
    columns: &[("worst_s", "continues after, s"), ("moved_s", "leaders moved after, s"), ("late_s", "difference, s"), ("err", "failed calls")],
    has_plot: false,
    run,
};

const CASES: [&str; 4] = ["a consumer polls", "a member polls and commits", "transactions", "admin calls"];
/// The time before the fault, and after the leader change.
const WATCH_TIME: Duration = Duration::from_secs(8);
const CALL_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Default)]
struct Calls {
    succeeded_at: Vec<Duration>,
    errors: u32,
}

fn run(bench: &mut Bench) -> Result<()> {
    let kafka = &*bench.kafka(3)?;
    let (topic, mut probe) = (&topic_on_dead_host(kafka)?, probe(kafka)?);
    let ids =
        [wire::key_coordinated_by(&mut probe, 0, DEAD)?, wire::key_coordinated_by(&mut probe, 1, DEAD)?];
    let (calls, (stop, stopped)) = (<[RefCell<Calls>; 4]>::default(), oneshot::channel::<()>());
    let (fault, ended_at) = thread::scope(|scope| {
        let fault = scope.spawn(move || {
            thread::sleep(WATCH_TIME);
            with_dead_host(kafka, topic, || {
                thread::sleep(WATCH_TIME);
                drop(stop);
                monotonic()
            })
        });
        block_on(async {
            tokio::select! {
                failed = call_forever(topic, &ids, &calls) => failed,
                _ = stopped => Ok(()),
            }
        })?;
        fault.join().expect("the thread has not panicked")
    })?;
    for (case, Calls { mut succeeded_at, errors }) in CASES.into_iter().zip(calls.map(RefCell::into_inner)) {
        ensure!(
            succeeded_at.first().is_some_and(|first| *first < fault.at),
            "{case}: no success before the fault"
        );
        succeeded_at.push(ended_at);
        let longest_pause = succeeded_at.windows(2).max_by_key(|pair| pair[1].saturating_sub(pair[0]));
        let worst_s = longest_pause.map_or(f64::NAN, |pair| pair[1].saturating_sub(fault.at).as_secs_f64());
        bench.add(
            case,
            "milena",
            SECTION.figures([worst_s, fault.moved_s(), worst_s - fault.moved_s(), errors.into()]),
        );
    }
    Ok(())
}

async fn call_forever(
    topic: &Topic,
    [group, transactional_id]: &[String; 2],
    calls: &[RefCell<Calls>; 4],
) -> Result<()> {
    let (bootstrap, partition) = (&topic.cluster.bootstrap, TopicPartition::new(&*topic.name, 0));
    let record = Record::to(&topic.name).partition(0).value("v");
    let (producer, admin, sends) =
        (Producer::builder(bootstrap).build()?, Admin::new(bootstrap)?, RefCell::default());
    let mut consumer = Consumer::builder(bootstrap).build()?;
    consumer.assign([(partition.clone(), StartAt::Beginning)])?;
    let mut member = Consumer::builder(bootstrap).group(group).auto_commit(false).build()?;
    member.subscribe([&topic.name])?;
    let mut transactional = Producer::builder(bootstrap).transactional(transactional_id).build().await?;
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
