//! Faults that hit the coordinator during a chosen request, or while it loads its groups. Random times would rarely hit these.

use std::sync::Arc;

use milena_protocol::ApiKey;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

use crate::chance::Chance;
use crate::faults::{self, Fault};
use crate::plan::{ms, secs};
use crate::sim::Sim;

const REQUESTS: [ApiKey; 7] = [
    ApiKey::JoinGroup,
    ApiKey::SyncGroup,
    ApiKey::Heartbeat,
    ApiKey::LeaveGroup,
    ApiKey::ConsumerGroupHeartbeat,
    ApiKey::OffsetCommit,
    ApiKey::OffsetFetch,
];

/// Runs until `until`, then heals the faults. Some runs have faults of all brokers instead.
pub(crate) async fn inject(sim: &Arc<Sim>, mut chance: Chance, until: Instant) {
    if chance.one_in(5) {
        return faults::inject(sim, chance, until).await;
    }
    let mut under_way = JoinSet::new();
    let mut former = None;
    while Instant::now() < until {
        let api = chance.pick(&REQUESTS);
        let moment = async {
            match former.take() {
                Some(former) => ("loading", next_coordinator(sim, "__consumer_offsets", former).await),
                None => (api.name(), next_request(sim, &[api]).await.1),
            }
        };
        let Ok((state, broker)) = timeout_at(until.min(Instant::now() + secs(3)), moment).await else {
            continue;
        };
        // Before the request arrives, before its records are replicated, or just after the response.
        sleep(chance.time(ms(0), (sim.plan.latency.1 + sim.plan.disk) * 3)).await;
        let fault = random_failure(broker, &mut chance);
        let lasts = chance
            .time(ms(10), sim.plan.session_timeout * 2)
            .min(until.saturating_duration_since(Instant::now()));
        sim.history().group.coordinator_faults.insert(state);
        under_way.spawn(fault.inject(Arc::clone(sim), lasts));
        former = chance.one_in(4).then_some(broker);
        if former.is_none() {
            sleep(lasts + chance.time(ms(0), secs(2))).await;
        }
    }
    while under_way.join_next().await.is_some() {}
    faults::heal(sim).await;
}

/// Returns one of the ways in which a broker stops working for its clients.
pub(crate) fn random_failure(broker: i32, chance: &mut Chance) -> Fault {
    match chance.below(9) {
        0..=2 => Fault::Kill { broker, is_abrupt: chance.percent(50) },
        3 => Fault::Unplug { broker },
        4 => Fault::Leave { broker },
        5 => Fault::Pause { broker },
        6 => Fault::Island { broker },
        7 => Fault::CutOff { broker },
        _ => Fault::ClientsCut { broker },
    }
}

/// Waits until a client sends one of these requests. Returns it, and the broker that gets it.
pub(crate) async fn next_request(sim: &Sim, apis: &[ApiKey]) -> (ApiKey, i32) {
    let mut requests = sim.requests.subscribe();
    loop {
        if let Ok((sent, broker)) = requests.recv().await
            && apis.contains(&sent)
        {
            return (sent, broker);
        }
    }
}

/// Waits until the controller has elected another coordinator.
pub(crate) async fn next_coordinator(sim: &Sim, topic: &str, former: i32) -> i32 {
    loop {
        sleep(ms(5)).await;
        let state = sim.registry.cluster_state();
        let leader = state.topics.get(topic).and_then(|topic| Some(topic.partition(0)?.leader));
        if let Some(leader) = leader.filter(|leader| ![former, -1].contains(leader)) {
            return leader;
        }
    }
}
