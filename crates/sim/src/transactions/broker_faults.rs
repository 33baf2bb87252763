//! Faults that hit a coordinator or a leader during a chosen request of a transaction. Random times
//! would rarely hit these.

use std::collections::BTreeMap;
use std::sync::Arc;

use milena_protocol::ApiKey;
use milena_protocol::records::RecordBatches;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

use crate::faults::{Fault, blocked};
use crate::groups::coordinator_faults::{next_coordinator, random_failure};
use crate::history::TRANSACTIONS_TOPIC;
use crate::network::MachineId;
use crate::note;
use crate::plan::{ms, secs};
use crate::rng::SimRng;
use crate::sim::{Sim, Trigger};

/// The states in the coordinator's log, by their number.
const STATES: [&str; 6] =
    ["Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort"];
/// The state follows the version, producer id, epoch and timeout.
const STATE_POSITION: usize = 16;

/// The requests of transactions, and how often a fault waits for each, in percent.
const REQUESTS: [(ApiKey, u64); 6] = [
    (ApiKey::InitProducerId, 15),
    (ApiKey::AddPartitionsToTxn, 15),
    (ApiKey::AddOffsetsToTxn, 15),
    (ApiKey::Produce, 30),
    (ApiKey::TxnOffsetCommit, 30),
    (ApiKey::EndTxn, 100),
];

/// Runs until `until`.
pub(crate) async fn inject(sim: &Arc<Sim>, mut rng: SimRng, until: Instant) {
    let mut active_faults = JoinSet::new();
    loop {
        let apis: Vec<_> = REQUESTS
            .iter()
            .filter(|(_, percent)| rng.percent(*percent))
            .map(|(api, _)| *api)
            .collect();
        let Ok((Trigger::Request(_, api), asked)) =
            timeout_at(until, sim.next_request(None, &apis)).await
        else {
            break;
        };
        let lasts = rng.time(ms(10), sim.plan.session_timeout * 2);
        if rng.one_in(4) {
            lose_responses(sim, api, asked).await;
            continue;
        }
        // From before the request arrives until after its markers are written.
        sleep(rng.time(ms(0), (sim.plan.latency.1 + sim.plan.disk + ms(1)) * 6)).await;
        let broker = if rng.one_in(3) { rng.pick(&sim.plan.brokers) } else { asked };
        let is_coordinator = note_states(sim, broker);
        active_faults.spawn(random_failure(broker, &mut rng).inject(Arc::clone(sim), lasts));
        if is_coordinator
            && rng.one_in(6)
            && let Ok(broker) = timeout_at(
                Instant::now() + secs(2),
                next_coordinator(sim, TRANSACTIONS_TOPIC, broker),
            )
            .await
        {
            sim.visit("transactions: the coordinator failed while loading");
            active_faults
                .spawn(Fault::Kill { broker, is_abrupt: true }.inject(Arc::clone(sim), lasts));
        }
        sleep(lasts).await;
    }
    while active_faults.join_next().await.is_some() {}
}

/// Lets the broker handle the request, and breaks the connections before a processor has the
/// response.
async fn lose_responses(sim: &Sim, api: ApiKey, broker: i32) {
    note!(sim.trace, "fault: the response of b{broker} to {api} is lost");
    sim.visit(&format!("transactions: a response to {} was lost", api.name()));
    let links: Vec<_> = sim
        .client_machines()
        .into_iter()
        .map(|client| (MachineId::Broker(broker), client))
        .collect();
    blocked(sim, links.clone(), ms(200)).await;
    for (broker, client) in links {
        sim.network.break_all(client, broker);
    }
}

/// Notes the states of the transactions when a broker fails. Returns whether it is their
/// coordinator.
fn note_states(sim: &Sim, broker: i32) -> bool {
    let state = sim.registry.cluster_state();
    let Some(coordinator) =
        state.topics.get(TRANSACTIONS_TOPIC).and_then(|topic| Some(topic.partition(0)?.leader))
    else {
        return false;
    };
    let log = sim
        .host(coordinator)
        .and_then(|host| host.with_broker(|broker| broker.batches(TRANSACTIONS_TOPIC, 0)));
    let batches = log.into_iter().flatten().flat_map(RecordBatches::new).flatten();
    let records = batches.flat_map(|batch| batch.records(usize::MAX)).flatten().flatten();
    let states: BTreeMap<_, _> = records
        .filter_map(|record| {
            Some((record.key?, STATES.get(usize::from(*record.value?.get(STATE_POSITION)?))?))
        })
        .collect();
    let role = if broker == coordinator { "the coordinator" } else { "another broker" };
    states.values().for_each(|state| sim.visit(&format!("transactions: {role} failed in {state}")));
    broker == coordinator
}
