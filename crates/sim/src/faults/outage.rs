//! All brokers stop. The registry then starts again from its files, as that of an embedded cluster
//! does.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::sleep;

use super::{Stop, stop};
use crate::note;
use crate::sim::Sim;

/// The maximum time between the stops or the starts of two brokers.
const SPREAD: Duration = Duration::from_millis(300);

/// Stops the cluster for the time `lasts`. If `is_wiped`, it returns as a new cluster without
/// topics.
pub(super) async fn apply(sim: &Arc<Sim>, how: Stop, is_wiped: bool, lasts: Duration) {
    let mut rng = sim.rng("outage", 0).fork();
    let spread = rng.pick(&[Duration::ZERO, SPREAD]);
    let mut stopping = JoinSet::new();
    for host in &sim.hosts {
        host.keep_down(true);
        let sim = Arc::clone(sim);
        let host = Arc::clone(host);
        let delay = rng.time(Duration::ZERO, spread);
        stopping.spawn(async move {
            sleep(delay).await;
            stop(&sim, &host, how).await;
        });
    }
    while stopping.join_next().await.is_some() {}
    if is_wiped {
        wipe_disks(sim);
    }
    if let Err(error) = sim.registry.restart(is_wiped) {
        sim.history().broken.push(format!("the registry does not start again: {error}"));
    }
    sim.visit(if is_wiped { "cluster: wiped" } else { "cluster: all brokers were down" });
    sleep(lasts).await;
    let mut hosts: Vec<_> = sim.hosts.iter().collect();
    while !hosts.is_empty() {
        let host = hosts.remove(rng.index(hosts.len()));
        host.keep_down(false);
        host.start(sim).await;
        sleep(rng.time(Duration::ZERO, spread)).await;
    }
}

fn wipe_disks(sim: &Sim) {
    note!(sim.trace, "the cluster is wiped");
    for host in &sim.hosts {
        if let Err(error) = host.erase_disk() {
            sim.history()
                .broken
                .push(format!("the disk of broker {} cannot be erased: {error}", host.id));
        }
    }
}
