//! [`Fault`]: temporary faults, determined by the seed.

mod disks;
mod outage;

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{sleep, timeout};

pub use self::disks::Damage;
use crate::network::MachineId;
use crate::note;
use crate::sim::{Ending, Host, Sim, Staleness};

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// How a broker is stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stop {
    /// With a controlled shutdown.
    Clean,
    /// Its process is killed.
    Kill,
    /// Its machine loses power.
    PowerCut,
}

/// A temporary fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// A broker's process is killed and restarted later.
    Kill {
        /// Which.
        broker: i32,
        /// Whether the bytes in its sockets are lost.
        is_abrupt: bool,
    },
    /// A broker's machine is disconnected from the network for a while.
    Unplug {
        /// Which.
        broker: i32,
    },
    /// A broker's machine loses power.
    PowerCut {
        /// Which.
        broker: i32,
    },
    /// A broker's machine loses power during a write, after this number of disk operations.
    TornWrite {
        /// Which.
        broker: i32,
        /// How many.
        operations: u64,
    },
    /// A broker shuts down cleanly and restarts later.
    Leave {
        /// Which.
        broker: i32,
    },
    /// A broker is paused.
    Pause {
        /// Which.
        broker: i32,
    },
    /// Packets from one machine to another are lost.
    OneWay {
        /// The sender.
        from: MachineId,
        /// The receiver.
        to: MachineId,
    },
    /// All packets to and from a broker are lost.
    Silence {
        /// Which.
        broker: i32,
    },
    /// All packets between a broker and the other brokers are lost.
    Island {
        /// Which.
        broker: i32,
    },
    /// All packets between a broker and the clients are lost, but other brokers can reach it.
    ClientsCut {
        /// Which.
        broker: i32,
    },
    /// Some connections break.
    Breaks {
        /// The number of connections.
        count: u64,
    },
    /// All packets of a broker are delayed.
    Slow {
        /// Which.
        broker: i32,
        /// The factor of the delay.
        factor: u32,
    },
    /// A broker's disk is slow.
    SlowDisk {
        /// Which.
        broker: i32,
    },
    /// fsync fails on a broker's disk. Afterwards the broker recovers its logs, or restarts before
    /// it can.
    FsyncFails {
        /// Which.
        broker: i32,
    },
    /// A broker's disk is full. Afterwards the broker recovers its logs, or restarts before it can.
    DiskFull {
        /// Which.
        broker: i32,
    },
    /// A broker's session is not renewed, and it does not notice changes of the cluster.
    CutOff {
        /// Which.
        broker: i32,
    },
    /// Only clients reach a broker, and its session is not renewed.
    Isolate {
        /// Which.
        broker: i32,
    },
    /// A broker gets no new metadata.
    Stale {
        /// Which.
        broker: i32,
        /// Why not.
        staleness: Staleness,
    },
    /// A broker's disk loses data while the broker is down.
    Damaged {
        /// Which.
        broker: i32,
        /// How it stops.
        how: Stop,
        /// What the disk loses.
        damage: Damage,
    },
    /// All brokers are down.
    Outage {
        /// How they stop.
        how: Stop,
        /// Whether they return as a new cluster.
        is_wiped: bool,
    },
    /// A broker's clock is wrong.
    Skew {
        /// Which.
        broker: i32,
        /// The difference in milliseconds.
        ms: i64,
    },
}

impl Fault {
    /// Applies the fault for the time `lasts`, then heals it.
    pub(crate) async fn inject(self, sim: Arc<Sim>, lasts: Duration) {
        let sim = &sim;
        note!(sim.trace, "fault: {self:?} for {lasts:?}");
        match self {
            Self::Kill { broker, is_abrupt } => {
                down(sim, broker, Ending::Killed { is_abrupt }, lasts).await;
            }
            Self::Unplug { broker } => down(sim, broker, Ending::Unplugged, lasts).await,
            Self::PowerCut { broker } => down(sim, broker, Ending::PowerCut, lasts).await,
            Self::TornWrite { broker, operations } => {
                // The monitor notices that the power is off and handles the rest.
                with(sim, broker, |host| host.disk.cut_power_after(operations));
            }
            Self::Leave { broker } => leave(sim, broker, lasts).await,
            Self::Pause { broker } => {
                with(sim, broker, |host| host.pause(sim, true));
                sleep(lasts).await;
                with(sim, broker, |host| host.pause(sim, false));
            }
            Self::OneWay { from, to } => blocked(sim, vec![(from, to)], lasts).await,
            Self::Silence { broker } => {
                blocked(sim, around(broker, brokers(sim).chain(clients(sim))), lasts).await;
            }
            Self::Island { broker } => blocked(sim, around(broker, brokers(sim)), lasts).await,
            Self::ClientsCut { broker } => blocked(sim, around(broker, clients(sim)), lasts).await,
            Self::Breaks { count } => {
                for _ in 0..count {
                    let pick = sim.rng("broken-connection", 0).number();
                    if let Some((from, to)) = sim.network.break_one(pick) {
                        note!(sim.trace, "a connection from {from} to {to} breaks");
                    }
                }
            }
            Self::Slow { broker, factor } => {
                sim.network.slow_down(MachineId::Broker(broker), factor);
                sleep(lasts).await;
                sim.network.slow_down(MachineId::Broker(broker), 1);
            }
            Self::SlowDisk { broker } => {
                with(sim, broker, |host| host.slow_disk(ms(500)));
                sleep(lasts).await;
                with(sim, broker, |host| host.slow_disk(sim.plan.disk));
            }
            Self::FsyncFails { broker } => {
                with(sim, broker, |host| host.disk.fail_syncs(true));
                sleep(lasts).await;
                with(sim, broker, |host| host.disk.fail_syncs(false));
                disk_is_sound(sim, broker, lasts).await;
            }
            Self::DiskFull { broker } => {
                with(sim, broker, |host| host.disk.set_free_space(Some(300)));
                sleep(lasts).await;
                with(sim, broker, |host| host.disk.set_free_space(None));
                disk_is_sound(sim, broker, lasts).await;
            }
            Self::CutOff { broker } => {
                with(sim, broker, |host| host.cut_off(true));
                sleep(lasts).await;
                with(sim, broker, |host| host.cut_off(false));
            }
            Self::Isolate { broker } => {
                with(sim, broker, |host| host.cut_off(true));
                blocked(sim, around(broker, brokers(sim)), lasts).await;
                with(sim, broker, |host| host.cut_off(false));
            }
            Self::Stale { broker, staleness } => {
                with(sim, broker, |host| host.set_stale(Some(staleness)));
                sleep(lasts).await;
                with(sim, broker, |host| host.set_stale(None));
                if staleness == Staleness::Deaf {
                    // Restart the broker, because only a new session makes the controller send all
                    // metadata.
                    down(sim, broker, Ending::Killed { is_abrupt: false }, ms(100)).await;
                }
            }
            Self::Damaged { broker, how, damage } => damage.apply(sim, broker, how, lasts).await,
            Self::Outage { how, is_wiped } => outage::apply(sim, how, is_wiped, lasts).await,
            Self::Skew { broker, ms } => {
                let largest = sim
                    .history()
                    .cluster
                    .clock_skew_max
                    .max(Duration::from_millis(ms.unsigned_abs()));
                sim.history().cluster.clock_skew_max = largest;
                with(sim, broker, |host| host.skew_clock(ms));
                sleep(lasts).await;
                with(sim, broker, |host| host.skew_clock(0));
            }
        }
        note!(sim.trace, "over: {self:?}");
    }
}

fn brokers(sim: &Sim) -> impl Iterator<Item = MachineId> + '_ {
    sim.hosts.iter().map(|host| host.machine())
}

fn clients(sim: &Sim) -> impl Iterator<Item = MachineId> + use<> {
    sim.client_machines().into_iter()
}

/// The links between a broker and other machines in both directions.
fn around(broker: i32, others: impl Iterator<Item = MachineId>) -> Vec<(MachineId, MachineId)> {
    let own = MachineId::Broker(broker);
    others.filter(|other| *other != own).flat_map(|other| [(own, other), (other, own)]).collect()
}

pub(crate) async fn blocked(sim: &Sim, links: Vec<(MachineId, MachineId)>, lasts: Duration) {
    for (from, to) in &links {
        sim.network.block(*from, *to);
    }
    sleep(lasts).await;
    for (from, to) in links {
        sim.network.heal(from, to);
    }
}

fn with(sim: &Sim, broker: i32, act: impl FnOnce(&Host)) {
    if let Some(host) = sim.host(broker) {
        act(host);
    }
}

async fn down(sim: &Arc<Sim>, broker: i32, ending: Ending, lasts: Duration) {
    let Some(host) = sim.host(broker) else { return };
    host.end(sim, ending).await;
    sleep(lasts).await;
    host.start(sim).await;
}

/// Heals a broker's disk. The broker then recovers by itself, but some are restarted first.
async fn disk_is_sound(sim: &Arc<Sim>, broker: i32, after: Duration) {
    if after.as_millis().is_multiple_of(2) {
        down(sim, broker, Ending::Killed { is_abrupt: false }, ms(100)).await;
    }
}

/// Stops a broker, if it is running.
pub(crate) async fn stop(sim: &Arc<Sim>, host: &Host, how: Stop) {
    if how == Stop::Clean {
        let (left, has_left) = tokio::sync::oneshot::channel();
        let leaving = host.spawn(|broker| {
            let leave = broker.leave();
            broker.spawn(async move {
                leave.await;
                let _nobody_waits = left.send(());
            })
        });
        let Some(leaving) = leaving else { return };
        let in_time = timeout(Duration::from_secs(10), has_left).await;
        note!(
            sim.trace,
            "b{} has {}",
            host.id,
            if in_time.is_ok() { "left" } else { "not left in time" }
        );
        leaving.abort();
    }
    host.end(
        sim,
        if how == Stop::PowerCut { Ending::PowerCut } else { Ending::Killed { is_abrupt: false } },
    )
    .await;
}

async fn leave(sim: &Arc<Sim>, broker: i32, lasts: Duration) {
    let Some(host) = sim.host(broker) else { return };
    stop(sim, host, Stop::Clean).await;
    sleep(lasts).await;
    host.start(sim).await;
}

/// Heals the remaining faults.
pub async fn heal(sim: &Arc<Sim>) {
    for host in &sim.hosts {
        host.disk.cancel_power_cut();
        host.disk.set_free_space(None);
        host.disk.fail_syncs(false);
        host.cut_off(false);
        host.pause(sim, false);
        // Brokers with failed logs must recover them before they can write.
        let is_poisoned = host.with_broker(|broker| !broker.poisoned().is_empty()).unwrap_or(false);
        if host.disk.is_powered_off() {
            host.end(sim, Ending::PowerCut).await;
        } else if is_poisoned {
            host.end(sim, Ending::Killed { is_abrupt: false }).await;
        }
        host.start(sim).await;
    }
    note!(sim.trace, "all is healed");
}
