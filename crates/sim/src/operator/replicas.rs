//! Moves leaderships and replicas, and replaces brokers.

use std::sync::Arc;

use milena_protocol::messages::{ElectLeadersRequest, UnregisterBrokerRequest};
use tokio::time::{Instant, sleep};

use super::{ask, controller, live_brokers, send};
use crate::faults::{Stop, stop};
use crate::note;
use crate::plan::ms;
use crate::rng::SimRng;
use crate::sim::Sim;

/// A topic, a partition, and the replicas that it must get.
type Move = (String, i32, Option<Vec<i32>>);

/// The partitions of all topics for which `target` returns other replicas.
fn moves(sim: &Sim, mut target: impl FnMut(&[i32]) -> Vec<i32>) -> Vec<Move> {
    let mut moves = Vec::new();
    for (name, topic) in &sim.registry.cluster_state().topics {
        for (number, partition) in
            (0..).zip(&topic.partitions).filter(|(_, one)| !one.is_reassigning())
        {
            let replicas = target(&partition.replicas);
            if replicas != partition.replicas {
                moves.push((name.clone(), number, Some(replicas)));
            }
        }
    }
    moves
}

async fn reassign(sim: &Sim, moves: Vec<Move>) {
    note!(sim.trace, "replicas are moved: {moves:?}");
    ask(sim, controller(sim), |broker| broker.reassign(moves)).await;
}

async fn elect_preferred_leaders(sim: &Sim) {
    let request =
        ElectLeadersRequest { topic_partitions: None, timeout_ms: 1_000, ..Default::default() };
    send(sim, controller(sim), 2, &request).await;
}

/// Moves the leaderships of a broker to other replicas.
pub(crate) async fn demote(sim: &Sim, broker: i32) {
    let put_last = |replicas: &[i32]| {
        let mut replicas = replicas.to_vec();
        replicas.sort_by_key(|id| *id == broker);
        replicas
    };
    reassign(sim, moves(sim, put_last)).await;
    elect_preferred_leaders(sim).await;
}

/// Gives some partitions another preferred leader, or moves one of their replicas to another
/// broker.
pub(crate) async fn shuffle(sim: &Sim, rng: &mut SimRng) {
    let alive = live_brokers(sim);
    let change = |replicas: &[i32]| {
        let mut replicas = replicas.to_vec();
        let other = alive.get(rng.index(alive.len())).filter(|id| !replicas.contains(id));
        let index = rng.index(replicas.len());
        match other {
            _ if rng.percent(50) => {}
            Some(other) => replicas[index] = *other,
            None => replicas.rotate_left(index),
        }
        replicas
    };
    reassign(sim, moves(sim, change)).await;
    elect_preferred_leaders(sim).await;
}

/// Starts a new broker for each existing one, moves all replicas to the new ones, and stops and
/// unregisters the old ones.
///
/// Gives up at `until`. A later call goes on. Returns whether the old brokers are gone.
pub(crate) async fn replace_all(sim: &Arc<Sim>, until: Instant) -> bool {
    let is_old = |id: &i32| sim.plan.brokers.contains(id);
    let old_hosts = || sim.hosts.iter().filter(|host| is_old(&host.id));
    let is_needed = |id: i32| {
        let state = sim.registry.cluster_state();
        state
            .topics
            .values()
            .flat_map(|topic| &topic.partitions)
            .any(|one| one.replicas.contains(&id))
    };
    let target = |replicas: &[i32]| {
        let mut target: Vec<i32> = replicas.iter().copied().filter(|id| !is_old(id)).collect();
        let spares = replicas.iter().filter(|id| is_old(id)).chain(&sim.plan.brokers);
        for spare in spares.map(|id| id + sim.plan.spare_ids) {
            if target.len() < replicas.len() && !target.contains(&spare) {
                target.push(spare);
            }
        }
        target
    };
    while Instant::now() < until {
        for host in &sim.hosts {
            // A new topic may have got a replica on an old broker while that was leaving.
            if !host.is_in_use() && (!is_old(&host.id) || is_needed(host.id)) {
                host.set_in_use(true);
                host.start(sim).await;
            }
        }
        reassign(sim, moves(sim, target)).await;
        for host in old_hosts().filter(|host| host.is_in_use() && !is_needed(host.id)) {
            host.set_in_use(false);
            stop(sim, host, Stop::Clean).await;
        }

        // As in Kafka, a broker that is down can get replicas of new topics until an operator
        // unregisters it.
        let is_retired = |id| sim.host(id).is_some_and(|host| !host.is_in_use()) && !is_needed(id);
        let is_registered = |id| sim.registry.cluster_state().is_registered(id);
        for &broker_id in &sim.plan.brokers {
            if is_retired(broker_id) && is_registered(broker_id) {
                send(sim, controller(sim), 0, &UnregisterBrokerRequest { broker_id }).await;
            }
        }

        let has_session = |id| sim.registry.watch().borrow().brokers.contains_key(&id);
        if sim
            .plan
            .brokers
            .iter()
            .all(|&id| is_retired(id) && !is_registered(id) && !has_session(id))
        {
            sim.visit("cluster: all brokers were replaced");
            return true;
        }
        sleep(ms(400)).await;
    }
    false
}
