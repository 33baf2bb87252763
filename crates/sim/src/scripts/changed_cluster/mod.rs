//! An operator changes a healthy cluster, and long-lived clients are called in between. Every
//! answer is compared with a model of what the cluster really has.
//!
//! The other worlds ask whether records survive faults. This one has no faults, and asks whether
//! each call keeps its promise after a topic was created, grown, deleted or recreated, and after
//! an ACL has changed. A change is complete when every broker reports it. A later call is then
//! never refused because of the old state, and a lookup or a start never returns that state.
//!
//! A client may lag in a few places, which the checks name where they apply: successful sends,
//! `partitions_for` of a topic in use, and a classic group's discovery of partitions. The script
//! makes no call whose whole result may lag, such as `try_send` or a start at the end.

mod calls;
mod cluster;
mod episodes;
mod readers;

use std::sync::Arc;
use std::time::Duration;

use milena::{Error, ErrorKind, Producer};
use tokio::sync::oneshot;
use tokio::time::sleep;

use self::calls::Callers;
use self::cluster::ModelledCluster;
use self::readers::{Reader, Subscriber};
use super::ScriptResult;
use crate::plan::{ms, secs};
use crate::process::Process;
use crate::rng::SimRng;
use crate::sim::Sim;

const MACHINE: u32 = 80;
const STEPS: usize = 24;

/// Most steps use the first topic, so that a client often meets a change of what it has used.
const TOPICS: [&str; 4] = ["accounts", "accounts", "accounts", "bookings"];

/// The time limit of each call. It is far more than a healthy cluster needs, and far less than
/// metadata.max.age.ms, so a client that waits for its periodic refresh misses it.
const CALL_TIMEOUT: Duration = secs(20);

pub(crate) async fn play(sim: &Arc<Sim>) -> ScriptResult {
    let (report, result) = oneshot::channel();
    let own_sim = Arc::clone(sim);
    let process = Process::start(sim, MACHINE, async move {
        let _run_has_ended = report.send(Box::pin(play_sequence(own_sim)).await);
    });

    let result = result.await;
    process.crash();
    result.unwrap_or_else(|_| Err("script stuck: its process has ended".to_owned()))
}

async fn play_sequence(sim: Arc<Sim>) -> ScriptResult {
    let mut rng = sim.plan.choices.rng("script");
    let mut cluster = ModelledCluster::new(&sim, rng.fork())?;
    let mut callers = Callers::new(&sim, rng.fork())?;
    let mut standalone = Reader::standalone(&sim, rng.fork())?;
    let mut of_group = Reader::of_group(&sim, rng.fork())?;
    let mut subscriber = Subscriber::new(&sim, rng.fork())?;
    cluster.create(TOPICS[0], 2).await?;

    for _ in 0..STEPS {
        let topic = rng.pick(&TOPICS);
        match rng.below(12) {
            0..4 => cluster.change(topic).await?,
            4..8 => callers.call(&mut cluster, topic).await?,
            8 => standalone.read(&mut cluster, topic).await?,
            9 | 10 => of_group.read(&mut cluster, topic).await?,
            _ => subscriber.read(&mut cluster, topic).await?,
        }

        let longest_pause = rng.pick(&[ms(0), ms(50), secs(1)]);
        sleep(rng.time(ms(0), longest_pause)).await;
    }

    if rng.one_in(2) {
        episodes::take_over(&sim, &mut cluster, &mut rng).await
    } else {
        episodes::transact(&sim, &mut cluster, &mut rng).await
    }
}

/// The settings that all clients of the script share.
fn client_properties(sim: &Sim, own: &[(&'static str, &str)]) -> Vec<(&'static str, String)> {
    let own = own.iter().map(|(name, value)| (*name, (*value).to_owned()));
    own.chain([("bootstrap.servers", sim.plan.bootstrap())]).collect()
}

fn producer_properties(sim: &Sim) -> Vec<(&'static str, String)> {
    let limit = CALL_TIMEOUT.as_millis().to_string();
    let own = [
        ("max.block.ms", limit.as_str()),
        ("delivery.timeout.ms", limit.as_str()),
        ("request.timeout.ms", "10000"),
    ];
    client_properties(sim, &own)
}

fn new_producer(sim: &Sim) -> ScriptResult<Producer> {
    Producer::from_properties(producer_properties(sim)).build().or_violation("build a producer")
}

/// Draws the value of group.protocol. Kafka 3.9 has only the classic protocol by default.
fn draw_protocol(sim: &Sim, rng: &mut SimRng) -> &'static str {
    if sim.plan.has_kafka_3_9() { "classic" } else { rng.pick(&["classic", "consumer"]) }
}

trait OrViolation<T> {
    /// Turns the error of a call that must succeed into a violation.
    fn or_violation(self, call: &str) -> ScriptResult<T>;
}

impl<T> OrViolation<T> for Result<T, Error> {
    fn or_violation(self, call: &str) -> ScriptResult<T> {
        self.map_err(|error| match error.kind() {
            ErrorKind::Timeout => format!("stalled after a change: {call}: {error}"),
            kind => format!("refused after a change: {call}: {kind:?}: {error}"),
        })
    }
}

/// Checks that a call has failed with one of these kinds.
fn expect_refusal<T>(result: Result<T, Error>, kinds: &[ErrorKind], call: &str) -> ScriptResult {
    match result {
        Ok(_) => Err(format!("stale answer: {call} has succeeded, but must fail with {kinds:?}")),
        Err(error) if kinds.contains(&error.kind()) => Ok(()),
        Err(error) => Err(format!(
            "wrong refusal: {call} must fail with {kinds:?}, not {:?}: {error}",
            error.kind()
        )),
    }
}
