//! Faults that hit the coordinator during a chosen request, or while it loads its groups. Random
//! times would rarely hit these.

use std::sync::Arc;

use milena_protocol::ApiKey;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

use crate::faults::Fault;
use crate::history::{OFFSETS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC};
use crate::operator::replicas;
use crate::plan::{TOPIC, Workload, ms, secs};
use crate::rng::SimRng;
use crate::sim::{Sim, Trigger};

/// The requests of a member.
pub(crate) const REQUESTS: [ApiKey; 7] = [
    ApiKey::JoinGroup,
    ApiKey::SyncGroup,
    ApiKey::Heartbeat,
    ApiKey::LeaveGroup,
    ApiKey::ConsumerGroupHeartbeat,
    ApiKey::OffsetCommit,
    ApiKey::OffsetFetch,
];

const STANDALONE_REQUESTS: [ApiKey; 4] =
    [ApiKey::Metadata, ApiKey::InitProducerId, ApiKey::ListOffsets, ApiKey::OffsetForLeaderEpoch];

/// Half of the faults wait for an acknowledgement, which the leader passes to the share
/// coordinator.
const SHARE_REQUESTS: [ApiKey; 4] = [
    ApiKey::ShareGroupHeartbeat,
    ApiKey::ShareFetch,
    ApiKey::ShareAcknowledge,
    ApiKey::ShareAcknowledge,
];

/// Runs until `until`.
pub(crate) async fn inject(sim: &Arc<Sim>, mut rng: SimRng, until: Instant) {
    let mut active_faults = JoinSet::new();
    let mut former = None;
    let (requests, topic) = match sim.plan.workload {
        Workload::Consumers => (&STANDALONE_REQUESTS[..], TOPIC),
        Workload::ShareGroup => (&SHARE_REQUESTS[..], SHARE_STATE_TOPIC),
        Workload::Group | Workload::Transactions => (&REQUESTS[..], OFFSETS_TOPIC),
    };
    while Instant::now() < until {
        let api = rng.pick(requests);
        let moment = async {
            match former.take() {
                Some(former) => ("loading", next_coordinator(sim, topic, former).await),
                None => (api.name(), sim.next_request(None, &[api]).await.1),
            }
        };
        let Ok((state, broker)) = timeout_at(until.min(Instant::now() + secs(3)), moment).await
        else {
            continue;
        };
        // Before the request arrives, before its records are replicated, or just after the
        // response.
        sleep(rng.time(ms(0), (sim.plan.latency.1 + sim.plan.disk) * 3)).await;
        let broker = if sim.plan.workload == Workload::ShareGroup {
            share_victim(sim, broker, &mut rng)
        } else {
            broker
        };
        let fault = random_failure(broker, &mut rng);
        let lasts = rng
            .time(ms(10), sim.plan.session_timeout * 2)
            .min(until.saturating_duration_since(Instant::now()));
        if sim.plan.workload == Workload::Group {
            sim.visit(&format!("group: the coordinator failed at {state}"));
        }
        active_faults.spawn(fault.inject(Arc::clone(sim), lasts));
        former = rng.one_in(4).then_some(broker);
        if former.is_none() {
            sleep(lasts + rng.time(ms(0), secs(2))).await;
        }
    }
    while active_faults.join_next().await.is_some() {}
}

/// Replaces one coordinator after the other until `until`, while slow disks keep each successor
/// loading for up to two seconds.
pub(crate) async fn slow_down_loading(sim: &Arc<Sim>, mut rng: SimRng, until: Instant) {
    let topics: &[_] = match sim.plan.workload {
        Workload::Consumers | Workload::Group => &[OFFSETS_TOPIC],
        Workload::Transactions => &[OFFSETS_TOPIC, TRANSACTIONS_TOPIC, TRANSACTIONS_TOPIC],
        Workload::ShareGroup => &[OFFSETS_TOPIC, SHARE_STATE_TOPIC, SHARE_STATE_TOPIC],
    };
    let mut active_faults = JoinSet::new();
    // Each fault follows a write, so that the coordinator is often in the middle of something.
    while let Ok(()) = timeout_at(until, async {
        sleep(rng.time(ms(500), secs(3))).await;
        sim.next_trigger(|trigger| trigger == Trigger::Append).await;
    })
    .await
    {
        let topic = rng.pick(topics);
        let Some(broker) = first_leader(sim, topic) else { continue };
        let fault = rng.pick(&[
            None,
            Some(Fault::Leave { broker }),
            Some(Fault::Kill { broker, is_abrupt: true }),
        ]);
        let own = Arc::clone(sim);
        active_faults.spawn(async move {
            match fault {
                Some(fault) => fault.inject(own, secs(3)).await,
                None => replicas::demote(&own, broker).await,
            }
        });
        let election = timeout_at(
            Instant::now() + sim.plan.session_timeout * 2,
            next_coordinator(sim, topic, broker),
        );
        if let Some(successor) = election.await.ok().and_then(|id| sim.host(id)) {
            sim.visit("cluster: a coordinator has loaded slowly");
            successor.slow_disk(secs(2));
            sleep(secs(2)).await;
            successor.slow_disk(sim.plan.disk);
        }
    }
    while active_faults.join_next().await.is_some() {}
}

/// Returns the broker that has the request, or the share coordinator. Notes its roles.
fn share_victim(sim: &Sim, asked: i32, rng: &mut SimRng) -> i32 {
    let broker = first_leader(sim, SHARE_STATE_TOPIC).filter(|_| rng.one_in(3)).unwrap_or(asked);
    for (topic, event) in [
        (TOPIC, "a leader failed"),
        (OFFSETS_TOPIC, "the group coordinator failed"),
        (SHARE_STATE_TOPIC, "the share coordinator failed"),
    ] {
        if first_leader(sim, topic) == Some(broker) {
            sim.visit(&format!("share group: {event}"));
        }
    }
    broker
}

fn first_leader(sim: &Sim, topic: &str) -> Option<i32> {
    Some(sim.registry.cluster_state().topics.get(topic)?.partition(0)?.leader)
        .filter(|leader| *leader >= 0)
}

/// Returns one of the ways in which a broker stops working for its clients.
pub(crate) fn random_failure(broker: i32, rng: &mut SimRng) -> Fault {
    match rng.below(9) {
        0..=2 => Fault::Kill { broker, is_abrupt: rng.percent(50) },
        3 => Fault::Unplug { broker },
        4 => Fault::Leave { broker },
        5 => Fault::Pause { broker },
        6 => Fault::Island { broker },
        7 => Fault::CutOff { broker },
        _ => Fault::ClientsCut { broker },
    }
}

/// Waits until the controller has elected another coordinator.
pub(crate) async fn next_coordinator(sim: &Sim, topic: &str, former: i32) -> i32 {
    loop {
        sleep(ms(5)).await;
        if let Some(leader) = first_leader(sim, topic).filter(|leader| *leader != former) {
            return leader;
        }
    }
}
