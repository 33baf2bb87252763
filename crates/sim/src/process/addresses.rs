//! [`Addresses`]: the names and addresses of the brokers, as clients see them.
//!
//! `broker-N` has the address 10.0.M.N, where M counts how often its address has changed, like that
//! of a pod.

use std::future::pending;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use crate::sim::{Phase, Sim, broker_named};

/// Where an address leads.
#[derive(Debug, Clone, Copy)]
pub(super) enum Route {
    To(i32),
    /// To this broker, which the proxy makes look like one of another cluster.
    OtherCluster(i32),
    Refused,
    Silent,
}

#[derive(Debug, Clone, Copy)]
enum Change {
    /// The broker gets a new address. Its connections fall silent, and the old address has this
    /// route.
    Moved(Route),
    /// Only the connections fall silent, as behind a NAT that has forgotten them.
    Forgotten,
    /// For this time, new connections lead to another broker.
    Swapped(Duration, i32),
    /// For this time, the broker's name is unknown.
    Unknown(Duration),
    /// Its connections fall silent. Until the faults end, its name leads to another cluster.
    TakenOver,
}

/// The schedule of the changes. It is the same for all processes of a run.
pub(super) struct Addresses {
    sim: Arc<Sim>,
    client: u32,
    /// The time, the broker and the change, sorted by time.
    changes: Vec<(Duration, i32, Change)>,
}

impl Addresses {
    pub(super) fn draw(sim: &Arc<Sim>, client: u32) -> Self {
        let plan = &sim.plan;
        let mut changes = Vec::new();
        for (kind, name) in ["wire/moved", "wire/silent", "wire/swapped", "wire/unknown-name"]
            .into_iter()
            .enumerate()
        {
            if !(plan.has_faults && plan.choices.has(name, 8)) {
                continue;
            }
            let mut rng = plan.choices.rng(&format!("{name}/schedule"));
            for _ in 0..rng.range(1, 4) {
                let at = rng.time(Duration::ZERO, plan.faults_for);
                let lasts = rng.time(Duration::ZERO, plan.faults_for / 2);
                let broker = rng.pick(&plan.brokers);
                let other = rng.pick(&plan.brokers);
                let old = rng.pick(&[Route::Silent, Route::Refused, Route::To(other)]);
                let kinds = [
                    Change::Moved(old),
                    Change::Forgotten,
                    Change::Swapped(lasts, other),
                    Change::Unknown(lasts),
                ];
                changes.push((at, broker, kinds[kind]));
            }
        }
        if plan.may_meet_other_cluster(client) {
            let mut rng = plan.choices.rng("wire/other-cluster/schedule");
            let at = rng.time(Duration::ZERO, plan.faults_for / 2);
            changes.push((at, rng.pick(&plan.brokers), Change::TakenOver));
        }
        changes.sort_by_key(|(at, ..)| *at);
        Self { sim: Arc::clone(sim), client, changes }
    }

    /// The changes of a broker so far, with the time since each one.
    fn past(&self, broker: i32) -> impl Iterator<Item = (Duration, Change)> {
        let own = self.changes.iter().filter(move |(_, id, _)| *id == broker);
        own.filter_map(|(at, _, change)| Some((self.sim.now().checked_sub(*at)?, *change)))
    }

    fn old_routes(&self, broker: i32) -> impl Iterator<Item = Route> {
        self.past(broker).filter_map(|(_, change)| {
            if let Change::Moved(route) = change { Some(route) } else { None }
        })
    }

    pub(super) fn resolve(&self, host: &str) -> Option<IpAddr> {
        let broker = broker_named(host)?;
        let is_unknown = self
            .past(broker)
            .any(|(since, change)| matches!(change, Change::Unknown(lasts) if since < lasts));
        if is_unknown && self.sim.phase() == Phase::Running {
            return None;
        }
        Some(
            [
                10,
                0,
                u8::try_from(self.old_routes(broker).count()).ok()?,
                u8::try_from(broker).ok()?,
            ]
            .into(),
        )
    }

    pub(super) fn route(&self, address: IpAddr) -> Route {
        let IpAddr::V4(address) = address else { return Route::Refused };
        let [_, _, moves, broker] = address.octets();
        if self.is_taken_over(broker.into()) {
            return Route::OtherCluster(broker.into());
        }
        let swapped = self.past(broker.into()).find_map(|(since, change)| match change {
            Change::Swapped(lasts, other)
                if since < lasts && self.sim.phase() == Phase::Running =>
            {
                Some(Route::To(other))
            }
            _ => None,
        });
        let wrong = self.old_routes(broker.into()).nth(moves.into()).or(swapped);
        wrong
            .inspect(|_| self.sim.visit("wire: an address did not lead to its broker"))
            .unwrap_or(Route::To(broker.into()))
    }

    /// Whether a broker's name now leads to another cluster. A producer that has queued no record
    /// may not know its cluster yet, and would be right to use the first one that answers.
    fn is_taken_over(&self, broker: i32) -> bool {
        if self.sim.phase() != Phase::Running
            || !self.past(broker).any(|(_, change)| matches!(change, Change::TakenOver))
        {
            return false;
        }
        let history = self.sim.history();
        let mut queued = history.sent_by(self.client).filter_map(|sent| sent.queued);
        queued.any(|queued| queued.client + 1 == history.producers[&self.client].clients)
    }

    /// Completes when a connection to `broker` that is opened now falls silent.
    pub(super) async fn wait_for_silence(&self, broker: i32) {
        let silencing = self.changes.iter().filter(|(_, id, change)| {
            *id == broker
                && matches!(change, Change::Moved(_) | Change::Forgotten | Change::TakenOver)
        });
        match silencing
            .map(|(at, ..)| at.saturating_sub(self.sim.now()))
            .find(|rest| !rest.is_zero())
        {
            Some(rest) => sleep(rest).await,
            None => pending().await,
        }
        self.sim.visit("wire: a connection fell silent");
    }
}
