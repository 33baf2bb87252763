//! The program that creates the second topic and writes to it, with or without transactions.

use std::sync::Arc;

use milena::admin::NewTopic;
use milena::{Admin, ErrorCode, Producer, Record, Result, TransactionalProducer};
use tokio::time::sleep;

use crate::history::content_hash;
use crate::plan::{SIDE_TOPIC, SideTopic, ms, secs};
use crate::process::Process;
use crate::rng::SimRng;
use crate::sim::{Phase, Sim};

/// The id of its machine.
const MACHINE: u32 = 90;
/// The value of a small record.
const TINY: &str = "tiny";
/// The size of a record in the busy partition.
const LARGE: usize = 16_000;
/// How many of them the busy partition gets.
const LARGE_RECORDS: usize = 400;

pub(super) async fn fill(sim: Arc<Sim>, topic: SideTopic) {
    let own = Arc::clone(&sim);
    let process = Process::start(&sim, MACHINE, async move {
        if let Err(error) = write(&own, topic).await {
            own.ignore_error(&error);
        }
    });
    process.ended().await;
    process.crash();
}

async fn write(
    sim: &Sim,
    SideTopic { partitions, is_busy, is_transactional }: SideTopic,
) -> Result<()> {
    let mut rng = sim.plan.choices.rng(SIDE_TOPIC);
    // Consumers may subscribe before the topic exists.
    let longest = secs(rng.pick(&[0, 0, 5]));
    sleep(rng.time(ms(0), longest)).await;
    let admin = Admin::new(sim.plan.bootstrap())?;
    // Many replicas would make the run slow.
    let replicas = if partitions > 4 || is_busy { 1 } else { sim.plan.brokers.len().min(3) };
    let topic = match sim.plan.brokers.first().filter(|_| is_busy) {
        // One response then has records of all partitions. If the broker is going to be replaced,
        // use its successor, because the request may arrive after the operator has removed the old
        // one.
        Some(broker) => NewTopic::new(SIDE_TOPIC)
            .assignments((0..partitions).map(|_| vec![broker + sim.plan.spare_ids]).collect()),
        None => NewTopic::new(SIDE_TOPIC)
            .partitions(partitions)
            .replication_factor(i16::try_from(replicas).unwrap_or(1)),
    };
    let topic = topic
        .configs([
            ("cleanup.policy", "delete"),
            ("segment.bytes", "1048576"),
            ("max.message.bytes", "1048576"),
        ])
        .config("min.insync.replicas", replicas.min(2).to_string());
    while admin
        .create_topic(topic.clone())
        .await
        .is_err_and(|error| error.code() != Some(ErrorCode::TOPIC_ALREADY_EXISTS))
    {
        if sim.phase() != Phase::Running {
            return Ok(());
        }
        sleep(ms(500)).await;
    }
    drop(admin);
    let large = "x".repeat(LARGE);
    let digests = [TINY, &large].map(|value| content_hash(None, Some(value.as_bytes()), []));
    sim.history().consumers.side_topic_digests.extend(digests);
    if is_transactional {
        // With two producers, transactions overlap, and one can begin and end within another.
        let writer = |id, rng| keep_writing_transactions(sim, id, partitions, rng);
        tokio::join!(biased; writer("events-0", rng.fork()), writer("events-1", rng.fork()));
        return Ok(());
    }
    let builder = Producer::builder(sim.plan.bootstrap()).set("allow.auto.create.topics", "false");
    let producer =
        builder.set("delivery.timeout.ms", "4000").set("request.timeout.ms", "3000").build()?;
    let mut large_records = if is_busy { LARGE_RECORDS } else { 0 };

    while sim.phase() == Phase::Running {
        let partition =
            i32::try_from(rng.range(is_busy.into(), (partitions - 1).unsigned_abs().into()))
                .unwrap_or(0);
        let _delivery =
            producer.send(Record::to(SIDE_TOPIC).partition(partition).value(TINY)).await;
        for _ in 0..large_records.min(if sim.plan.consumers.has_backlog { 20 } else { 3 }) {
            let _delivery = producer.send(Record::to(SIDE_TOPIC).partition(0).value(&large)).await;
            large_records -= 1;
        }
        sleep(rng.time(ms(1), ms(if large_records > 0 { 100 } else { 600 }))).await;
    }
    producer.close(ms(0)).await
}

async fn keep_writing_transactions(sim: &Sim, id: &str, partitions: i32, mut rng: SimRng) {
    while sim.phase() == Phase::Running {
        if let Err(error) = write_transactions(sim, id, partitions, &mut rng).await {
            sim.ignore_error(&error);
            sleep(ms(500)).await;
        }
    }
}

/// Commits most transactions, and aborts the others. If the program ends with an open one, the
/// coordinator aborts it after its timeout.
async fn write_transactions(sim: &Sim, id: &str, partitions: i32, rng: &mut SimRng) -> Result<()> {
    let bootstrap = sim.plan.bootstrap();
    let properties = [
        ("bootstrap.servers", &*bootstrap),
        ("transactional.id", id),
        ("transaction.timeout.ms", "5000"),
        ("allow.auto.create.topics", "false"),
        ("request.timeout.ms", "3000"),
        ("max.block.ms", "4000"),
    ];
    let mut producer = TransactionalProducer::from_properties(properties).build().await?;
    while sim.phase() == Phase::Running {
        let mut transaction = producer.begin().await?;
        for _ in 0..rng.range(1, 5) {
            let partition =
                i32::try_from(rng.below(partitions.min(2).unsigned_abs().into())).unwrap_or(0);
            transaction.send(Record::to(SIDE_TOPIC).partition(partition).value(TINY)).await?;
            sleep(rng.time(ms(0), ms(200))).await;
        }
        if rng.one_in(3) {
            transaction.abort().await?;
        } else {
            transaction.commit().await?;
        }
        sleep(rng.time(ms(1), ms(600))).await;
    }
    producer.close(ms(0)).await
}
