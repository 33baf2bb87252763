//! [`Scenario`]: the kind of faults in a run.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until};

use crate::chance::Chance;
use crate::faults::{self, Fault};
use crate::groups::coordinator_faults;
use crate::network::MachineId;
use crate::plan::TOPIC;
use crate::sim::{Ending, Sim};
use crate::transactions::broker_faults;
use crate::{note, recreation};

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// The kind of faults in a run. Most of them affect leaders.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Scenario {
    /// All kinds of faults at random.
    #[default]
    Random,
    /// The machine of a leader dies. It does not respond at all, not even with a reset.
    DeadHost,
    /// A leader is paused for longer than its session timeout, and then continues.
    Zombie,
    /// Clients cannot reach a leader, but the other brokers can.
    PartialPartition,
    /// Packets between a leader and the other brokers arrive in only one direction.
    Asymmetric,
    /// A leader is a hundred times slower than usual.
    SlowBroker,
    /// A leader stops and starts again and again.
    Flapping,
    /// Leaders change again and again.
    LeadersFlip,
    /// Every broker is replaced by a new one.
    AllReplaced,
    /// The topic is deleted and created again with the same name while faults keep some brokers from noticing.
    TopicRecreated,
    /// Members of a consumer group come, go and stall, and its coordinator fails.
    Groups,
    /// Processors copy the topic in transactions, while they, their coordinators and the leaders fail.
    Transactions,
    /// Workers of a share group acknowledge records, while they, the leaders and both coordinators fail.
    ShareGroups,
}

impl Scenario {
    /// All scenarios.
    pub const ALL: [Self; 13] = [
        Self::Random,
        Self::DeadHost,
        Self::Zombie,
        Self::PartialPartition,
        Self::Asymmetric,
        Self::SlowBroker,
        Self::Flapping,
        Self::LeadersFlip,
        Self::AllReplaced,
        Self::TopicRecreated,
        Self::Groups,
        Self::Transactions,
        Self::ShareGroups,
    ];

    /// The name on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Random => "random",
            Self::DeadHost => "dead-host",
            Self::Zombie => "zombie",
            Self::PartialPartition => "partial-partition",
            Self::Asymmetric => "asymmetric",
            Self::SlowBroker => "slow-broker",
            Self::Flapping => "flapping",
            Self::LeadersFlip => "leaders-flip",
            Self::AllReplaced => "all-replaced",
            Self::TopicRecreated => "topic-recreated",
            Self::Groups => "groups",
            Self::Transactions => "transactions",
            Self::ShareGroups => "share-groups",
        }
    }

    /// Runs the scenario until `until`, then heals its faults.
    pub(crate) async fn inject(self, sim: &Arc<Sim>, mut chance: Chance, until: Instant) {
        match self {
            Self::Random => return faults::inject(sim, chance, until).await,
            Self::AllReplaced => replace_all(sim, until).await,
            Self::TopicRecreated => return recreation::inject(sim, chance, until).await,
            Self::Transactions => return broker_faults::inject(sim, chance, until).await,
            Self::Groups | Self::ShareGroups => return coordinator_faults::inject(sim, chance, until).await,
            _ => {
                while Instant::now() < until {
                    let pause = chance.time(ms(100), ms(3_000));
                    sleep_until(until.min(Instant::now() + pause)).await;
                    if let Some(leader) = some_leader(sim, &mut chance) {
                        self.trouble(sim, leader, &mut chance, until).await;
                    }
                }
            }
        }
        faults::heal(sim).await;
    }

    async fn trouble(self, sim: &Arc<Sim>, broker: i32, chance: &mut Chance, until: Instant) {
        let session = sim.plan.session_timeout;
        let fault = match self {
            Self::Zombie => Fault::Pause { broker },
            Self::PartialPartition => Fault::ClientsCut { broker },
            Self::SlowBroker => Fault::Slow { broker, factor: 100 },
            Self::Asymmetric => {
                let others: Vec<i32> = sim.plan.brokers.iter().copied().filter(|id| *id != broker).collect();
                let (own, other) = (MachineId::Broker(broker), MachineId::Broker(chance.pick(&others)));
                let (from, to) = if chance.percent(50) { (own, other) } else { (other, own) };
                Fault::OneWay { from, to }
            }
            Self::LeadersFlip if chance.percent(50) => Fault::CutOff { broker },
            Self::LeadersFlip => Fault::Leave { broker },
            Self::Random
            | Self::DeadHost
            | Self::Flapping
            | Self::AllReplaced
            | Self::TopicRecreated
            | Self::Groups
            | Self::ShareGroups
            | Self::Transactions => Fault::Unplug { broker },
        };
        let lasts = match self {
            Self::Flapping => chance.time(ms(10), ms(2_500)),
            Self::LeadersFlip => chance.time(ms(10), session * 2),
            _ => chance.time(session / 2, session * 4),
        };
        fault.inject(sim.clone(), lasts.min(until.saturating_duration_since(Instant::now()))).await;
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Scenario {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let known = || Self::ALL.map(Self::name).join(", ");
        Self::ALL
            .into_iter()
            .find(|scenario| scenario.name() == text)
            .ok_or_else(|| format!("no scenario {text}; there are {}", known()))
    }
}

/// A broker that is currently a leader, according to the controller.
fn some_leader(sim: &Sim, chance: &mut Chance) -> Option<i32> {
    let state = sim.registry.cluster_state();
    let partitions = &state.topics.get(TOPIC)?.partitions;
    let leader = partitions[chance.index(partitions.len())].leader;
    (leader >= 0).then_some(leader)
}

/// Starts a new broker for each existing one, moves all replicas to the new ones, and stops the old ones permanently.
async fn replace_all(sim: &Arc<Sim>, until: Instant) {
    for host in &sim.hosts {
        if !sim.plan.brokers.contains(&host.id) {
            host.put_to_use(true);
            host.start(sim).await;
        }
    }
    let target = |replicas: &[i32]| -> Vec<i32> {
        replicas
            .iter()
            .map(|id| if sim.plan.brokers.contains(id) { id + sim.plan.spare_ids } else { *id })
            .collect()
    };
    let is_moved = || {
        let state = sim.registry.cluster_state();
        let partitions = state.topics.get(TOPIC).map(|topic| topic.partitions.clone()).unwrap_or_default();
        partitions.iter().all(|one| !one.is_reassigning() && one.replicas == target(&one.replicas))
    };
    while !is_moved() {
        sleep(ms(500)).await;
        let controller = sim.registry.watch().borrow().controller;
        let host = controller.and_then(|controller| sim.host(controller.id));
        let state = sim.registry.cluster_state();
        let Some(topic) = state.topics.get(TOPIC) else { continue };
        let wanted = (0..).zip(&topic.partitions).filter(|(_, one)| !one.is_reassigning());
        let wanted =
            wanted.map(|(number, one)| (TOPIC.to_owned(), number, Some(target(&one.replicas)))).collect();
        if let Some(moving) = host.and_then(|host| host.with_broker(|broker| broker.reassign(wanted))) {
            let moved = moving.await;
            note!(sim.trace, "every replica is moved: {moved:?}");
        }
        if Instant::now() > until + Duration::from_secs(60) {
            sim.history().broken.push("the replicas do not move to the new brokers".to_owned());
            return;
        }
    }
    for host in &sim.hosts {
        if sim.plan.brokers.contains(&host.id) {
            host.put_to_use(false);
            host.end(sim, Ending::Killed { is_abrupt: false }).await;
            sleep(ms(300)).await;
        }
    }
    sleep_until(until.max(Instant::now())).await;
}
