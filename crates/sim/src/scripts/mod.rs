//! Scripts: fixed sequences of steps with their own topics and programs, for the situations in
//! which Kafka loses data, and for changes that an operator makes on purpose.
//!
//! The checkers would need a model of the damage to judge a random history with such a loss. A
//! script has done the damage itself, so it knows exactly which records each program must get, and
//! allows nothing else. The seed still varies the clients, the sizes and the timing.

pub(crate) mod changed_cluster;
pub(crate) mod new_clients;
mod programs;
pub(crate) mod recreated_topic;
pub(crate) mod unclean_election;

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::choices::DrawnSettings;
use crate::note;
use crate::operator::topics;
use crate::plan::{ms, secs};
use crate::recovery::unrecovered_cluster;
use crate::sim::Sim;

/// The longest wait for one step. It is more than the default of request.timeout.ms and of a
/// member's session together.
const STEP_TIMEOUT: Duration = secs(90);

/// The result of a step. The error is a violation, whose text begins with its kind and a colon.
type ScriptResult<T = ()> = Result<T, String>;

/// Runs a script between two moments at which all replicas are in sync, and reports its violation.
pub(crate) async fn run(sim: &Sim, script: impl Future<Output = ScriptResult>) {
    let result = async {
        wait_for_replicas(sim).await?;
        script.await?;
        wait_for_replicas(sim).await
    };
    if let Err(violation) = result.await {
        sim.history().broken.push(violation);
    }
}

/// Waits until `obstacle` returns `None`. If that takes too long, its last result is the violation.
async fn wait_until_resolved(mut obstacle: impl FnMut() -> Option<String>) -> ScriptResult {
    let until = Instant::now() + STEP_TIMEOUT;
    while let Some(violation) = obstacle() {
        if Instant::now() >= until {
            return Err(violation);
        }
        sleep(ms(50)).await;
    }
    Ok(())
}

async fn wait_until(sim: &Sim, what: &str, mut is_done: impl FnMut() -> bool) -> ScriptResult {
    note!(sim.trace, "the script waits until {what}");
    wait_until_resolved(|| {
        (!is_done()).then(|| format!("script stuck: timed out waiting until {what}"))
    })
    .await
}

async fn wait_for_replicas(sim: &Sim) -> ScriptResult {
    wait_until_resolved(|| unrecovered_cluster(sim)).await
}

async fn create_topic(
    sim: &Sim,
    name: &str,
    partitions: i32,
    settings: &DrawnSettings,
) -> ScriptResult {
    if !topics::create(sim, name, partitions, settings, Instant::now() + STEP_TIMEOUT).await {
        return Err(format!("script stuck: no controller creates {name}"));
    }
    wait_for_replicas(sim).await
}
