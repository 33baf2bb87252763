//! The application that consumes, transforms and produces. It stalls, crashes, and runs twice with one transactional.id.

use std::future::poll_fn;
use std::sync::Arc;

use milena_core::config::ProducerConfig;
use milena_core::consumer::group::{GroupEvent, GroupHandle, TopicSelection, TransactLoop};
use milena_core::consumer::{ConsumerEngine, FetchedBatches};
use milena_core::producer::{Append, ProducerEngine, ProducerShared, TransactionError, TransactionHandle};
use milena_core::record::Record;
use milena_protocol::ErrorCode;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use crate::chance::Chance;
use crate::client::{now, records_of, run_client, wall_clock};
use crate::history::{OutputRecord, TransactionAttempt};
use crate::note;
use crate::plan::{MemberMachinePlan, OUTPUT, TOPIC, ms, secs};
use crate::sim::{Phase, Sim, client_clock_ms};

/// The errors of a producer that was replaced, or whose transaction has timed out.
const FENCED: [ErrorCode; 3] =
    [ErrorCode::PRODUCER_FENCED, ErrorCode::INVALID_PRODUCER_EPOCH, ErrorCode::INVALID_PRODUCER_ID_MAPPING];

/// Runs one processor after the other on a machine.
pub(crate) async fn run(
    sim: Arc<Sim>,
    client: u32,
    plan: MemberMachinePlan,
    config: ProducerConfig,
    mut chance: Chance,
) {
    let config = ProducerConfig { transactional_id: Some(format!("processor-{client}")), ..config };
    let mut zombies = JoinSet::new();
    loop {
        note!(sim.trace, "c{client} starts");
        let mut running = Box::pin(Processor::start(&sim, client, &plan, &config, chance.fork()).run());
        if timeout(chance.time(ms(100), secs(25)), &mut running).await.is_ok() {
            continue;
        }
        if sim.phase() != Phase::Running {
            running.await;
        } else if chance.percent(50) {
            note!(sim.trace, "fault: c{client} runs twice");
            zombies.spawn(timeout(secs(3), running));
        }
    }
}

struct Processor {
    sim: Arc<Sim>,
    client: u32,
    chance: Chance,
    group: GroupHandle,
    producer: Arc<ProducerShared>,
    transactions: Arc<TransactionHandle>,
    /// Dropping them is a crash.
    drivers: JoinSet<()>,
}

impl Processor {
    fn start(
        sim: &Arc<Sim>,
        client: u32,
        plan: &MemberMachinePlan,
        config: &ProducerConfig,
        mut chance: Chance,
    ) -> Self {
        let mut drivers = JoinSet::new();
        let (engine, group) =
            ConsumerEngine::new_member(&plan.config, wall_clock(), chance.number(), now(sim));
        drivers.spawn(run_client(Arc::clone(sim), client, engine, group.consumer().client().clone()));
        let (engine, producer) = ProducerEngine::new(config.clone(), chance.number(), now(sim));
        drivers.spawn(run_client(Arc::clone(sim), client, engine, producer.client().clone()));
        let Some(transactions) = producer.transactions().cloned() else {
            unreachable!("it has a transactional.id")
        };
        Self { sim: Arc::clone(sim), client, chance, group, producer, transactions, drivers }
    }

    async fn run(mut self) {
        let Err(error) = self.process().await else { return };
        note!(self.sim.trace, "c{} ends: {error}", self.client);
        match &error {
            TransactionError::Fatal(cause) if cause.code.is_some_and(|code| FENCED.contains(&code)) => {
                self.cover("a producer was fenced");
            }
            _ => self.note_error(&error.to_string()),
        }
        self.group.close(now(&self.sim) + ms(200));
        self.drivers.join_next().await;
    }

    /// Returns `Ok` for a crash.
    async fn process(&mut self) -> Result<(), TransactionError> {
        self.producer.metadata().want_topic(OUTPUT);
        patiently(|| self.transactions.init(false)).await?;
        self.group.select(Some(TopicSelection::Names([TOPIC.into()].into())));
        let rounds = TransactLoop::new(self.group.clone(), Arc::clone(&self.transactions));
        loop {
            patiently(|| rounds.finish_previous()).await?;
            let polled = rounds.begin(self.poll().await)?;
            let attempt = self.send_results(&polled.into_iter().flatten().collect::<Vec<_>>()).await;
            let fault = if self.sim.phase() == Phase::Running { self.chance.below(40) } else { u64::MAX };
            // The stall may outlast transaction.timeout.ms and max.poll.interval.ms.
            sleep(self.chance.time(ms(0), if fault == 0 { secs(7) } else { ms(20) })).await;
            match fault {
                1 => return Ok(()),
                2..=8 => note!(self.sim.trace, "c{} abandons transaction {attempt}", self.client),
                _ => self.commit(&rounds, attempt).await?,
            }
        }
    }

    async fn commit(&self, rounds: &TransactLoop, attempt: usize) -> Result<(), TransactionError> {
        self.sim.history().transactions.attempts[attempt].is_committed = None;
        let started = Instant::now();
        let result = rounds.commit().await;
        note!(
            self.sim.trace,
            "c{} ends transaction {attempt} in {:?}: {result:?}",
            self.client,
            started.elapsed()
        );
        if let Err(TransactionError::TimedOut { .. }) = result {
            self.cover("a commit took longer than max.block.ms");
            return Ok(());
        }
        let is_committed = result?.is_none();
        self.cover(if is_committed { "a commit succeeded" } else { "a commit ended in an abort" });
        self.sim.history().transactions.attempts[attempt].is_committed = Some(is_committed);
        Ok(())
    }

    async fn poll(&self) -> FetchedBatches {
        self.group.begin_poll(None);
        loop {
            match poll_fn(|cx| self.group.poll_event(cx)).await {
                Some(GroupEvent::Fetched(Ok(fetched))) => {
                    self.group.end_poll(now(&self.sim));
                    return fetched;
                }
                Some(GroupEvent::Rebalance(event)) => {
                    note!(self.sim.trace, "c{}: {event:?}", self.client);
                    self.group.complete_rebalance_event(&event, true);
                }
                other => {
                    self.note_error(&format!("{other:?}"));
                    sleep(secs(1)).await;
                }
            }
        }
    }

    /// Sends a result for each record. Returns the index of the transaction.
    async fn send_results(&mut self, polled: &[FetchedBatches]) -> usize {
        let inputs: Vec<_> = polled
            .iter()
            .flat_map(|fetched| {
                records_of(fetched).into_iter().map(|(offset, _)| (fetched.partition.partition, offset))
            })
            .collect();
        let attempt = self.sim.history().transactions.attempts.len();
        self.sim
            .history()
            .transactions
            .attempts
            .push(TransactionAttempt { records: inputs.len(), is_committed: Some(false) });
        note!(self.sim.trace, "c{} begins transaction {attempt} for {inputs:?}", self.client);
        for input in inputs {
            self.send(&OutputRecord { attempt, input }.to_string()).await;
            if self.chance.one_in(4) {
                sleep(self.chance.time(ms(1), ms(10))).await;
            }
        }
        attempt
    }

    async fn send(&mut self, value: &str) {
        let record = Record::to(OUTPUT).value(value).maybe_key(self.chance.percent(70).then_some(value));
        while self.transactions.check_open().is_ok() {
            let view = self.producer.metadata().view_full();
            if let Some(topic) = view.cluster.topic(OUTPUT)
                && let Ok(Append::Appended(_)) = self.producer.append(
                    topic,
                    &record,
                    client_clock_ms(self.sim.now()),
                    now(&self.sim),
                    None,
                )
            {
                return;
            }
            self.producer.metadata().want_topic(OUTPUT);
            sleep(ms(100)).await;
        }
    }

    fn cover(&self, what: &str) {
        self.sim.history().transactions.coverage.insert(what.to_owned());
    }

    fn note_error(&self, what: &str) {
        self.sim.history().transactions.errors.push(format!(
            "c{} at {:?}: {what}",
            self.client,
            self.sim.now()
        ));
    }
}

/// Repeats a call after max.block.ms.
async fn patiently<F: Future<Output = Result<(), TransactionError>>>(
    call: impl Fn() -> F,
) -> Result<(), TransactionError> {
    loop {
        match call().await {
            Err(TransactionError::TimedOut { .. }) => {}
            result => return result,
        }
    }
}
