//! Ends the brokers whose disk has lost power, and notes the settings of the topics.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use crate::sim::{Ending, Phase, Sim};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The maximum time until a machine restarts after losing power during a write.
const DOWN_MAX: Duration = Duration::from_secs(5);

/// Runs until the run is over.
pub(crate) async fn watch_brokers(sim: Arc<Sim>) {
    let mut known = Arc::default();
    while sim.phase() != Phase::Over {
        sim.history().cluster.lasted = sim.now();
        let state = sim.registry.cluster_state();
        if !Arc::ptr_eq(&std::mem::replace(&mut known, Arc::clone(&state)), &state) {
            sim.note_log_configs();
        }
        for host in sim.hosts.iter().filter(|host| host.disk.is_powered_off() && host.is_running())
        {
            host.end(&sim, Ending::PowerCut).await;
            let down = sim.rng("down-time", host.id).time(Duration::ZERO, DOWN_MAX);
            let sim = Arc::clone(&sim);
            let host = Arc::clone(host);
            tokio::spawn(async move {
                sleep(down).await;
                host.start(&sim).await;
            });
        }
        sleep(POLL_INTERVAL).await;
    }
}
