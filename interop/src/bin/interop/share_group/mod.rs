//! Milena and the Java client work in one share group, while members and brokers are killed.
//!
//! `cargo run -p milena-interop -- share-group [CLUSTER…]`, where CLUSTER is `embedded` or a
//! version of Kafka.
//!
//! Each member is killed twice while it holds records: together with the share coordinator, and
//! with the group coordinator. These brokers also lead partitions, and records arrive all the time.
//! Each record must be accepted or rejected in the end, and no record may be settled twice.

mod history;
mod milena_worker;

use std::collections::BTreeMap;
use std::time::Instant;

use anyhow::{Context as _, Result, ensure};
use milena::admin::{ConfigAlteration, ConfigResource};
use milena::{Admin, TopicPartition};
use milena_interop::Program;
use milena_interop::record_checker::{DeliverySemantics, RecordReport};
use tokio::sync::watch;

use self::history::QueueHistory;
use crate::support::{
    Brokers, Library, PARTITIONS, TIMEOUT, input_sends, start_input, wait_for_replicas,
};

/// The name of the group and of the topic.
const NAME: &str = "queue";
const LIBRARIES: [Library; 2] = [Library::Milena, Library::Java];
const COORDINATOR_TOPICS: [&str; 2] = ["__share_group_state", "__consumer_offsets"];

#[tokio::main]
pub(crate) async fn run(arguments: &[&str]) -> Result<()> {
    let clusters = match arguments {
        ["worker", bootstrap, topic, group] => {
            return milena_worker::run(bootstrap, topic, group).await;
        }
        [] => vec!["embedded", "4.4.0"],
        clusters => clusters.to_vec(),
    };
    for cluster in clusters {
        let started_at = Instant::now();
        let mut case = QueueCase::start(cluster).await?;
        let report = case.run().await.with_context(|| {
            let tails = case
                .workers
                .iter()
                .map(|(library, worker)| format!("\n{library:?}:\n{}", worker.tail()));
            format!("{cluster} failed; {}{}", case.check_processed(), String::from_iter(tails))
        })?;
        println!(
            "{cluster}: ok in {:.0?}: {report}: {:?}",
            started_at.elapsed(),
            case.history.counts
        );
    }
    Ok(())
}

struct QueueCase {
    workers: BTreeMap<Library, Program>,
    history: QueueHistory,
    admin: Admin,
    /// The number of records sent to each partition.
    sent: watch::Receiver<i64>,
    /// The records below this offset must be processed in each partition.
    end: i64,
    brokers: Brokers,
}

impl QueueCase {
    async fn start(cluster: &str) -> Result<Self> {
        let brokers = Brokers::start(cluster).await?;
        let admin = Admin::new(brokers.bootstrap())?;
        // Before the topic, so that each broker that knows the topic also knows this.
        let earliest = ConfigAlteration::new(ConfigResource::Group(NAME.into()))
            .set("share.auto.offset.reset", "earliest");
        admin.incremental_alter_configs([earliest]).await?.one()?;
        let sent = start_input(&brokers.bootstrap(), NAME).await?;
        Ok(Self {
            workers: BTreeMap::new(),
            history: QueueHistory::default(),
            admin,
            sent,
            end: 0,
            brokers,
        })
    }

    async fn run(&mut self) -> Result<RecordReport<(i64, i64)>> {
        LIBRARIES.into_iter().try_for_each(|library| self.start_worker(library))?;
        self.wait_for_progress().await?;
        for topic in COORDINATOR_TOPICS {
            for library in LIBRARIES {
                wait_for_replicas(
                    &self.admin,
                    &[NAME, COORDINATOR_TOPICS[0], COORDINATOR_TOPICS[1]],
                )
                .await?;
                let broker = wait_for_replicas(&self.admin, &[topic]).await?;
                eprintln!("killing {library:?} and broker {broker}, the leader of {topic}");
                self.kill_with_records(library).await?;
                self.brokers.kill(broker)?;
                self.wait_for_progress().await?;
                self.start_worker(library)?;
                self.brokers.restart(broker).await?;
                self.wait_for_progress().await?;
            }
        }
        self.wait_until("the start offsets", async |case| case.has_saved().await.unwrap_or(false))
            .await?;
        self.check_processed().into_result()
    }

    fn start_worker(&mut self, library: Library) -> Result<()> {
        self.workers
            .insert(library, library.start(&["worker", &self.brokers.bootstrap(), NAME, NAME])?);
        Ok(())
    }

    async fn kill_with_records(&mut self, library: Library) -> Result<()> {
        let before = self.history.count(library, "hold");
        self.workers[&library].write("hold\n");
        self.wait_until("a worker to hold records", async |case| {
            case.history.count(library, "hold") > before
        })
        .await?;
        let lines = self.workers.remove(&library).context("the worker is not running")?.kill()?;
        lines.iter().try_for_each(|line| self.history.add(library, line))
    }

    /// Waits until each worker has settled records, and all records up to an offset that is not
    /// sent yet are processed.
    async fn wait_for_progress(&mut self) -> Result<()> {
        for library in Vec::from_iter(self.workers.keys().copied()) {
            let before = self.history.count(library, "confirmed");
            self.wait_until("a worker to settle records", async |case| {
                case.history.count(library, "confirmed") > before
            })
            .await?;
        }
        self.end = *self.sent.borrow() + 10;
        self.wait_until("all records", async |case| case.check_processed().lost.is_empty()).await
    }

    /// A record is redelivered if its acknowledgement was not saved, so the workers may process it
    /// more than once.
    fn check_processed(&self) -> RecordReport<(i64, i64)> {
        self.history
            .processed
            .check(input_sends(self.end, *self.sent.borrow()), DeliverySemantics::AtLeastOnce)
    }

    async fn has_saved(&self) -> Result<bool> {
        let offsets = self.admin.list_share_group_offsets([NAME]).await?.one()?;
        Ok((0..PARTITIONS).all(|partition| {
            offsets
                .get(&TopicPartition::new(NAME, partition))
                .is_some_and(|saved| saved.start_offset >= self.end)
        }))
    }

    async fn wait_until(&mut self, what: &str, is_done: impl AsyncFn(&Self) -> bool) -> Result<()> {
        let started_at = Instant::now();
        while !is_done(self).await {
            ensure!(started_at.elapsed() < TIMEOUT, "timed out waiting for {what}");
            self.sent.changed().await?;
            for (library, worker) in &mut self.workers {
                worker
                    .available_lines()?
                    .iter()
                    .try_for_each(|line| self.history.add(*library, line))?;
            }
        }
        // A kill can swallow a confirmation, so none is required. But the broker must never confirm
        // a record twice.
        let sends = input_sends(0, *self.sent.borrow());
        let confirmations = self.history.confirmed.check(sends, DeliverySemantics::ExactlyOnce);
        confirmations.into_result().map(drop).context("wrong confirmations")
    }
}
