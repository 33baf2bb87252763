//! A machine on which members start, stall, lose their network, close and crash, until all faults are healed.

use std::sync::Arc;
use std::time::Duration;

use milena_core::consumer::ConsumerEngine;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::member::Member;
use crate::chance::Chance;
use crate::client::{now, run_client, wall_clock};
use crate::faults::blocked;
use crate::network::MachineId;
use crate::note;
use crate::plan::{MemberMachinePlan, ms, secs};
use crate::sim::Sim;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum MemberFault {
    /// The application stops in its records or in a callback, perhaps for longer than max.poll.interval.ms.
    Stall,
    /// The machine reaches no broker, perhaps for longer than its session.
    CutOff,
    /// The application unsubscribes, and subscribes again.
    Resubscribe,
    Close,
    /// The consumer closes without callbacks.
    Drop,
    Crash,
}

/// Runs members on a machine. The one that runs at `until` stays.
pub(crate) async fn run(
    sim: Arc<Sim>,
    client: u32,
    plan: MemberMachinePlan,
    mut chance: Chance,
    until: Instant,
) {
    sim.history().group.clients.insert(client);
    loop {
        let longest = secs(chance.pick(&[0, 1, 8])).min(until.saturating_duration_since(Instant::now()));
        sleep(chance.time(ms(1), longest)).await;
        note!(sim.trace, "c{client} starts");
        let (engine, handle) =
            ConsumerEngine::new_member(&plan.config, wall_clock(), chance.number(), now(&sim));
        let (mut driver, mut application) = (JoinSet::new(), JoinSet::new());
        driver.spawn(run_client(Arc::clone(&sim), client, engine, handle.consumer().client().clone()));
        let member = Member::new(&sim, client, &plan, handle.clone(), chance.fork());
        application.spawn(Arc::clone(&member).run());
        let end = disturb(&sim, client, &member, &mut chance, until).await;
        if end == MemberFault::Close {
            member.unsubscribe().await;
        }
        application.shutdown().await;
        if end != MemberFault::Crash {
            handle.close(now(&sim) + secs(2));
            if timeout(ms(2_010), driver.join_next()).await.is_err() {
                sim.history().group.errors.push(format!("c{client} has not closed within its timeout"));
            }
        }
        driver.shutdown().await;
        sim.history().group.open_tenures(client).for_each(|tenure| tenure.until = Some(sim.now()));
    }
}

/// Applies faults to a member. Returns the one that ends it.
async fn disturb(
    sim: &Sim,
    client: u32,
    member: &Member,
    chance: &mut Chance,
    until: Instant,
) -> MemberFault {
    use MemberFault::{Close, Crash, CutOff, Drop, Resubscribe, Stall};
    loop {
        let longest = secs(chance.pick(&[1, 10, 20]));
        sleep(chance.time(ms(1), longest)).await;
        if *member.is_fenced.lock() {
            return Crash;
        }
        let Some(left) = until.checked_duration_since(Instant::now()) else {
            continue;
        };
        let fault = chance.pick(&[Stall, Stall, CutOff, Resubscribe, Close, Drop, Crash]);
        let lasts = chance.time(ms(1), secs(10)).min(left);
        note!(sim.trace, "fault: c{client} {fault:?} for {lasts:?}");
        match fault {
            Stall => member.stall_until(Instant::now() + lasts),
            CutOff => cut_off(sim, client, lasts).await,
            Resubscribe => {
                member.unsubscribe().await;
                member.subscribe();
            }
            Close | Drop | Crash => return fault,
        }
    }
}

/// Blocks all packets between a machine and the brokers.
pub(crate) async fn cut_off(sim: &Sim, client: u32, lasts: Duration) {
    let (own, brokers) = (MachineId::Client(client), sim.plan.brokers.iter().copied().map(MachineId::Broker));
    blocked(sim, brokers.flat_map(|broker| [(own, broker), (broker, own)]).collect(), lasts).await;
}
