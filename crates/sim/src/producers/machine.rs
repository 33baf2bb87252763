//! The machine of a producer: it runs the program, and freezes or kills its process.

use std::sync::Arc;
use std::time::Duration;

use milena::producer::Compression;
use tokio::time::{sleep, timeout};

use super::program;
use super::recorder::ProducerRecorder;
use crate::history::{ProducerHistory, ProducerPromises, ProducerWorld};
use crate::plan::{FaultKind, ProducerPlan, ms, secs};
use crate::process::Process;
use crate::sim::{Phase, Sim};

/// The time for the largest backlog on the narrowest link.
const BACKLOG_TIME_MAX: Duration = secs(600);

/// Runs the program until it has ended after the faults.
pub(crate) async fn run(sim: Arc<Sim>, id: u32, plan: ProducerPlan) {
    let machine = ProducerHistory {
        promises: promises(&plan, &sim),
        world: world(&sim),
        ..Default::default()
    };
    sim.history().producers.insert(id, machine);
    let mut rng = sim.plan.choices.rng(&format!("{}/machine", plan.name));
    let recorder = ProducerRecorder { sim: Arc::clone(&sim), id, plan: Arc::new(plan) };
    let usage = &recorder.plan.usage;
    let start = || Process::start(&sim, id, program::run(recorder.clone()));
    let mut process = start();
    while !process.has_ended() && (usage.freezes || usage.crashes) {
        let has_ended = timeout(rng.time(ms(1), secs(8)), process.ended()).await.is_ok();
        if has_ended || sim.phase() != Phase::Running {
            break;
        }
        if usage.crashes && (!usage.freezes || rng.one_in(2)) {
            process.crash();
            sleep(rng.time(ms(0), secs(1))).await;
            process = start();
        } else {
            let from = sim.now();
            let longest = rng.pick(&[ms(100), secs(3), secs(12)]);
            process.freeze();
            sleep(rng.time(ms(1), longest)).await;
            process.resume();
            recorder.update_machine(|machine| machine.freezes.push(from..=sim.now()));
        }
    }
    process.ended().await;
}

/// The maximum time from the end of the input until the program has ended.
pub(crate) fn end_timeout(plan: &ProducerPlan) -> Duration {
    program::proof_time(plan) + program::close_timeout(plan) * 4 + BACKLOG_TIME_MAX
}

fn promises(plan: &ProducerPlan, sim: &Sim) -> ProducerPromises {
    let config = &plan.config;
    // Without a rebootstrap, a client knows only the brokers of its last metadata.
    let may_lose_cluster =
        !config.client.rebootstrap && sim.plan.faults.contains(&FaultKind::AllReplaced);
    // A broker may close an idle connection just before linger.ms ends. As in Kafka, the backoff
    // with its jitter then applies.
    let reconnect_time = match world(sim).closes_idle_connections {
        true => config.client.reconnect_backoff.mul_f64(1.2),
        false => Duration::ZERO,
    };
    ProducerPromises {
        acks: config.acks.to_wire(),
        is_idempotent: config.idempotence,
        retries: config.retries,
        max_in_flight: config.client.max_in_flight,
        is_compressed: config.compression != Compression::None,
        batch_size: config.batch_size,
        max_request_size: config.max_request_size,
        max_grown_request_size: config.max_grown_request_size(),
        buffer_memory: config.buffer_memory,
        delivery_timeout: config.delivery_timeout,
        time_to_deliver: config.delivery_timeout.saturating_sub(config.linger + reconnect_time),
        recovery_time: (plan.can_work() && !may_lose_cluster).then(|| plan.recovery_time()),
        failover_time: plan.failover_time().filter(|_| !sim.plan.choices.has("no-inventions", 0)),
    }
}

fn world(sim: &Sim) -> ProducerWorld {
    ProducerWorld {
        brokers: sim.hosts.len(),
        has_faults: sim.plan.has_faults,
        is_slow: sim.plan.has_narrow_links() || sim.plan.has_distant_links(),
        closes_idle_connections: sim
            .plan
            .cluster
            .broker_settings
            .number("connections.max.idle.ms")
            .is_some(),
    }
}
