//! Injects the faults of a run, and heals them.
//!
//! Each [`FaultKind`] has its own task and its own random numbers. So its faults come at the same
//! times, whichever other kinds are on. Only two kinds and the small worlds depend on what the
//! clients and brokers do, because they wait for a [`Trigger`].

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use crate::choices::{DrawnSettings, spread};
use crate::faults::{self, Damage, Fault, Stop};
use crate::groups::coordinator_faults;
use crate::network::MachineId;
use crate::operator::{replicas, settings, topics};
use crate::plan::cluster::{CONNECTION_LIMITS, REPLICATION_THROTTLES};
use crate::plan::{FaultKind, TOPIC, Workload, ms, secs};
use crate::rng::SimRng;
use crate::sim::{Sim, Staleness, Trigger};
use crate::transactions::broker_faults;
use crate::worlds::WorldKind;

/// The maximum time that a healthy cluster needs for one task of the operator.
const OPERATOR_TIMEOUT: Duration = Duration::from_secs(60);
const MONTH_MS: i64 = 30 * 24 * 3_600_000;

/// Injects faults until `until`. Then heals them, and completes what the operator has begun.
pub(crate) async fn inject(sim: &Arc<Sim>, until: Instant) {
    let mut schedules = JoinSet::new();
    for kind in sim.plan.faults.iter().copied() {
        let rng = sim.plan.choices.rng(&format!("{}/schedule", kind.name()));
        schedules.spawn(Schedule { sim: Arc::clone(sim), kind, rng, until }.run());
    }
    sleep_until(until).await;
    while schedules.join_next().await.is_some() {}
    faults::heal(sim).await;
    if let Err(task) = complete_operations(sim).await {
        sim.history().broken.push(format!("operator stuck: the healed cluster cannot {task}"));
    }
    // Without the check of KIP-1242, a client keeps a connection that leads to another broker.
    let choices = sim.plan.choices.enabled();
    let is_unchecked = |(name, value): (&String, &String)| {
        (name.ends_with("/metadata.cluster.check.enable") && value == "false")
            || (name.ends_with("/metadata.recovery.strategy") && value == "none")
    };
    let may_mislead = choices.contains_key("wire/swapped") || choices.contains_key("wire/moved");
    // After UNSUPPORTED_VERSION or a reset in the handshake, a broker looks too old for the check.
    let looks_old =
        ["wire/any-errors", "wire/lost-responses", "fault/broken-connections", "fault/at-events"];
    if may_mislead
        && (choices.iter().any(is_unchecked)
            || looks_old.iter().any(|name| choices.contains_key(*name)))
    {
        let sim = Arc::clone(sim);
        tokio::spawn(async move {
            // Break them once more, because some connections were still being opened.
            sleep(secs(2)).await;
            break_client_connections(&sim);
        });
    }
}

fn break_client_connections(sim: &Sim) {
    for client in sim.client_machines() {
        sim.hosts.iter().for_each(|host| sim.network.break_all(client, host.machine()));
    }
}

async fn complete_operations(sim: &Arc<Sim>) -> Result<(), &'static str> {
    let plan = &sim.plan;
    let until = Instant::now() + OPERATOR_TIMEOUT;
    if plan.faults.contains(&FaultKind::Quotas)
        || plan.faults.contains(&FaultKind::ConnectionLimits)
    {
        while !lift_limits(sim).await {
            if Instant::now() > until {
                return Err("lift its limits");
            }
        }
    }
    if !topics::create(sim, TOPIC, plan.partitions, &plan.cluster.topic_settings, until).await {
        return Err("create the topic");
    }
    if plan.faults.contains(&FaultKind::AllReplaced) && !replicas::replace_all(sim, until).await {
        return Err("move the replicas to the new brokers");
    }
    Ok(())
}

/// Removes all quotas and limits. Returns whether that has succeeded.
async fn lift_limits(sim: &Sim) -> bool {
    let none = DrawnSettings::default();
    let is_lifted = settings::set_quotas(sim, &none).await
        && settings::set_on_brokers(
            sim,
            &[CONNECTION_LIMITS, REPLICATION_THROTTLES].concat(),
            &none,
        )
        .await;
    // One large request can mute its connection for hours.
    break_client_connections(sim);
    is_lifted
}

/// The faults of one kind.
struct Schedule {
    sim: Arc<Sim>,
    kind: FaultKind,
    rng: SimRng,
    until: Instant,
}

impl Schedule {
    async fn run(mut self) {
        let sim = Arc::clone(&self.sim);
        let until = self.until;
        let pace = match self.kind {
            FaultKind::DeadHost if sim.plan.choices.world() == WorldKind::Failover => {
                return self.unplug_one_host().await;
            }
            FaultKind::Isolation if sim.plan.choices.world() == WorldKind::FormerLeader => {
                return self.depose_leaders().await;
            }
            FaultKind::SlowDisk if sim.plan.choices.world() == WorldKind::LoadingCoordinator => {
                return coordinator_faults::slow_down_loading(&sim, self.rng, until).await;
            }
            FaultKind::AtRequests if sim.plan.workload == Workload::Transactions => {
                return broker_faults::inject(&sim, self.rng, until).await;
            }
            FaultKind::AtRequests => {
                return coordinator_faults::inject(&sim, self.rng, until).await;
            }
            FaultKind::AtEvents => return self.follow_events().await,
            FaultKind::Flapping | FaultKind::BrokenConnections => {
                self.rng.pick(&[ms(500), secs(3), secs(3)])
            }
            FaultKind::Outage | FaultKind::WipedCluster | FaultKind::AllReplaced => {
                sim.plan.faults_for
            }
            _ => self.rng.pick(&[
                secs(1),
                secs(3),
                secs(3),
                sim.plan.faults_for,
                sim.plan.faults_for,
            ]),
        };
        let are_concurrent = self.rng.one_in(3);
        let mut active_faults = JoinSet::new();
        let mut next_at = Instant::now();
        for round in 0.. {
            next_at += self.rng.time(ms(1), pace);
            if next_at >= until {
                break;
            }
            sleep_until(next_at).await;
            // Fork the generator. How many random numbers a round uses depends on the cluster's
            // state, and that must not change the next round.
            let mut rng = self.rng.fork();
            let lasts =
                self.duration(&mut rng).min(until.saturating_duration_since(Instant::now()));
            let broker = victim(&sim, &mut rng);
            match self.fault(broker, &mut rng) {
                Some(fault) => drop(active_faults.spawn(fault.inject(Arc::clone(&sim), lasts))),
                None => self.operate(round, broker, lasts, &mut rng).await,
            }
            next_at =
                Instant::now().max(next_at + if are_concurrent { Duration::ZERO } else { lasts });
        }
        while active_faults.join_next().await.is_some() {}
    }

    /// Lets a broker fail right after an event, or only breaks its clients' connections, so that
    /// they miss its response.
    async fn follow_events(mut self) {
        let sim = Arc::clone(&self.sim);
        let until = self.until;
        while Instant::now() < until {
            let trigger = self.rng.pick(&[
                Trigger::Append,
                Trigger::Commit,
                Trigger::Election,
                Trigger::Seek,
            ]);
            let Ok((_, broker)) = timeout_at(
                until.min(Instant::now() + secs(2)),
                sim.next_trigger(|next| next == trigger),
            )
            .await
            else {
                continue;
            };
            sim.visit(&format!("cluster: a fault followed {trigger:?}"));
            let mut rng = self.rng.fork();
            if rng.one_in(2) {
                sleep(rng.time(ms(0), sim.plan.latency.1 * 2)).await;
            }
            if rng.one_in(3) {
                sim.client_machines()
                    .into_iter()
                    .for_each(|client| sim.network.break_all(client, MachineId::Broker(broker)));
            } else {
                let lasts =
                    self.duration(&mut rng).min(until.saturating_duration_since(Instant::now()));
                coordinator_faults::random_failure(broker, &mut rng)
                    .inject(Arc::clone(&sim), lasts)
                    .await;
            }
            // Without a pause, the fault can follow the election that this one has caused.
            let longest = rng.pick(&[ms(1), secs(2)]);
            sleep_until(until.min(Instant::now() + rng.time(ms(1), longest))).await;
        }
    }

    /// Lets one host die, and keeps it dead until the faults end. `checkers::failover` judges how
    /// soon the clients work again.
    async fn unplug_one_host(mut self) {
        sleep(self.rng.time(secs(1), secs(3))).await;
        let broker = victim(&self.sim, &mut self.rng);
        self.sim.history().failed_over_at = Some(self.sim.now() + self.sim.plan.session_timeout);
        Fault::Unplug { broker }
            .inject(self.sim, self.until.saturating_duration_since(Instant::now()))
            .await;
    }

    /// Keeps one leader or coordinator after the other from noticing its successor, just after an
    /// append. Its clients still reach it.
    async fn depose_leaders(mut self) {
        let sim = Arc::clone(&self.sim);
        let until = self.until;
        loop {
            sleep_until(until.min(Instant::now() + self.rng.time(ms(500), secs(3)))).await;
            let append = sim.next_trigger(|trigger| trigger == Trigger::Append);
            let Ok((_, broker)) = timeout_at(until, append).await else { return };
            let isolation = Fault::Isolate { broker };
            let fault = self.rng.pick(&[
                isolation,
                isolation,
                Fault::CutOff { broker },
                Fault::Pause { broker },
            ]);
            let lasts = sim.plan.session_timeout + self.rng.time(ms(500), secs(6));
            fault
                .inject(
                    Arc::clone(&sim),
                    lasts.min(until.saturating_duration_since(Instant::now())),
                )
                .await;
        }
    }

    fn duration(&self, rng: &mut SimRng) -> Duration {
        let longest = rng.pick(&[ms(200), secs(3), self.sim.plan.session_timeout * 4]);
        match self.kind {
            FaultKind::Flapping => rng.time(ms(10), ms(2_500)),
            FaultKind::StaleMetadata | FaultKind::Quotas => {
                rng.time(secs(1), self.sim.plan.faults_for * 2)
            }
            FaultKind::BrokenConnections | FaultKind::TornWrite => Duration::ZERO,
            _ => rng.time(ms(1), longest),
        }
    }

    /// `None` if the kind is a task of the operator.
    fn fault(&self, broker: i32, rng: &mut SimRng) -> Option<Fault> {
        let sim = &self.sim;
        let kill = Fault::Kill { broker, is_abrupt: rng.percent(50) };
        let may_cut_power = sim.plan.may_cut_power();
        let how = rng.pick(&[
            Stop::Clean,
            Stop::Kill,
            if may_cut_power { Stop::PowerCut } else { Stop::Kill },
        ]);
        Some(match self.kind {
            FaultKind::PowerCut if may_cut_power => Fault::PowerCut { broker },
            FaultKind::TornWrite if may_cut_power => {
                Fault::TornWrite { broker, operations: rng.below(40) }
            }
            FaultKind::Kill | FaultKind::PowerCut | FaultKind::TornWrite => kill,
            FaultKind::Shutdown => Fault::Leave { broker },
            FaultKind::DeadHost | FaultKind::Flapping => Fault::Unplug { broker },
            FaultKind::Zombie => Fault::Pause { broker },
            FaultKind::Asymmetric => {
                let others: Vec<_> = sim
                    .hosts
                    .iter()
                    .map(|host| host.machine())
                    .chain(sim.client_machines())
                    .collect();
                let own = MachineId::Broker(broker);
                let other = rng.pick(&others);
                let (from, to) = if rng.percent(50) { (own, other) } else { (other, own) };
                Fault::OneWay { from, to }
            }
            FaultKind::Silence => Fault::Silence { broker },
            FaultKind::Island => Fault::Island { broker },
            FaultKind::PartialPartition => Fault::ClientsCut { broker },
            FaultKind::LostSession => Fault::CutOff { broker },
            FaultKind::Isolation => Fault::Isolate { broker },
            FaultKind::BrokenConnections => Fault::Breaks { count: rng.range(1, 10) },
            FaultKind::SlowBroker => Fault::Slow { broker, factor: rng.pick(&[10, 100]) },
            FaultKind::SlowDisk => Fault::SlowDisk { broker },
            FaultKind::FailedFsync => Fault::FsyncFails { broker },
            FaultKind::FullDisk => Fault::DiskFull { broker },
            FaultKind::EmptyDisk => Fault::Damaged { broker, how, damage: Damage::Emptied },
            FaultKind::DamagedDisk => {
                Fault::Damaged { broker, how, damage: rng.pick(&Damage::PARTIAL) }
            }
            FaultKind::ClockSkew => {
                Fault::Skew { broker, ms: rng.pick(&[-1, 1]) * spread(rng, 100, 60_000) }
            }
            FaultKind::ClockJump => Fault::Skew { broker, ms: spread(rng, 60_000, MONTH_MS) },
            FaultKind::Outage => Fault::Outage { how, is_wiped: false },
            _ => return None,
        })
    }

    async fn operate(&self, round: u32, broker: i32, lasts: Duration, rng: &mut SimRng) {
        let sim = &self.sim;
        let until = self.until;
        let plan = &sim.plan;
        let choices = &sim.plan.choices;
        match self.kind {
            FaultKind::StaleMetadata => {
                let fault = Fault::Stale {
                    broker,
                    staleness: rng.pick(&[Staleness::Late, Staleness::Deaf]),
                };
                tokio::join!(
                    biased;
                    fault.inject(Arc::clone(sim), lasts),
                    replicas::demote(sim, broker)
                );
            }
            FaultKind::WipedCluster => {
                Fault::Outage { how: Stop::Kill, is_wiped: true }
                    .inject(Arc::clone(sim), lasts)
                    .await;
                topics::create(sim, TOPIC, plan.partitions, &plan.cluster.topic_settings, until)
                    .await;
            }
            FaultKind::Reassignment => replicas::shuffle(sim, rng).await,
            FaultKind::AllReplaced => drop(replicas::replace_all(sim, until).await),
            FaultKind::TopicRecreated => topics::recreate(sim, rng, until).await,
            FaultKind::AddedPartitions => topics::add_partition(sim).await,
            FaultKind::DeleteRecords => topics::delete_records(sim, rng).await,
            FaultKind::ChangedSettings => {
                settings::change_log_settings(sim, &format!("change-{}", round % 3), rng.one_in(3))
                    .await;
            }
            FaultKind::Quotas | FaultKind::ConnectionLimits => {
                if self.kind == FaultKind::ConnectionLimits {
                    settings::set_on_brokers(
                        sim,
                        CONNECTION_LIMITS,
                        &choices.settings("limit", CONNECTION_LIMITS),
                    )
                    .await;
                } else if settings::set_quotas(sim, &choices.settings("quota", settings::QUOTAS))
                    .await
                {
                    settings::set_on_brokers(
                        sim,
                        REPLICATION_THROTTLES,
                        &choices.settings("quota", REPLICATION_THROTTLES),
                    )
                    .await;
                    settings::throttle_replicas(sim).await;
                }
                sleep(lasts).await;
                while !lift_limits(sim).await && Instant::now() < until {}
            }
            _ => {}
        }
    }
}

/// Selects a broker. Most faults hit a leader of the topic.
fn victim(sim: &Sim, rng: &mut SimRng) -> i32 {
    let state = sim.registry.cluster_state();
    let leaders = state
        .topics
        .get(TOPIC)
        .into_iter()
        .flat_map(|topic| &topic.partitions)
        .map(|one| one.leader);
    let leaders: Vec<i32> = leaders.filter(|id| *id >= 0).collect();
    let in_use: Vec<i32> =
        sim.hosts.iter().filter(|host| host.is_in_use()).map(|host| host.id).collect();
    if rng.percent(40) || leaders.is_empty() { rng.pick(&in_use) } else { rng.pick(&leaders) }
}
