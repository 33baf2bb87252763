//! A machine on which programs start, stall, lose their network, freeze, end and crash, until all
//! faults are healed.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};

use super::program::Program;
use super::reading::Order;
use super::settling::unsettled_partitions;
use super::{member, standalone};
use crate::faults::blocked;
use crate::groups::coordinator_faults::REQUESTS;
use crate::history::{EventId, Step};
use crate::network::MachineId;
use crate::note;
use crate::plan::{ConsumerPlan, UsagePattern, ms, secs};
use crate::process::Process;
use crate::rng::SimRng;
use crate::sim::{Phase, Sim};
use crate::worlds::WorldKind;

/// The disturbances that the machine applies to its program at random times.
const DISTURBANCES: [UsagePattern; 9] = [
    UsagePattern::Stalls,
    UsagePattern::Fails,
    UsagePattern::Stops,
    UsagePattern::IsCancelled,
    UsagePattern::Resubscribes,
    UsagePattern::LooksUp,
    UsagePattern::Freezes,
    UsagePattern::Crashes,
    UsagePattern::IsCutOff,
];
/// How long a consumer with extreme settings runs at most. It may send requests without a pause.
const EXTREME_LIFETIME: Duration = Duration::from_secs(3);

/// A running program. Dropping it is a crash.
struct Running {
    program: Arc<Program>,
    process: Process,
    orders: mpsc::UnboundedSender<Order>,
    cancel: Option<oneshot::Sender<()>>,
    rng: SimRng,
    /// When the faults end, since the start of the run.
    until: Duration,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.process.crash();
    }
}

/// Runs one program after the other.
pub(super) async fn run(sim: Arc<Sim>, machine: u32, mut plan: ConsumerPlan) {
    let mut rng = sim.plan.choices.rng(&format!("{}-machine", plan.name));
    let until = sim.now() + sim.plan.faults_for;
    let is_member = sim.plan.consumers.coordinator.is_some();
    let mut closes_last = is_member
        && sim.plan.consumers.has(UsagePattern::ClosesLast)
        && machine == sim.plan.consumer_ids().start;
    sim.history().consumers.changing_machines += usize::from(closes_last);
    if plan.is_prompt && sim.plan.consumers.usage.is_empty() {
        sim.history().prompt_consumers.insert(machine);
    }
    let joins_last = sim.plan.choices.world() == WorldKind::CrowdedGroup
        && machine + 1 == sim.plan.consumer_ids().end;
    if sim.plan.consumers.has_backlog || joins_last {
        sim.history().consumers.changing_machines += 1;
        sleep(if joins_last { sim.plan.faults_for } else { sim.plan.faults_for / 3 }).await;
        sim.history().consumers.changing_machines -= 1;
    }
    loop {
        sim.history().consumers.changing_machines += 1;
        let longest = secs(rng.pick(&[0, 1, 1, 8])).min(until.saturating_sub(sim.now()));
        sleep(rng.time(ms(1), if is_member { longest } else { ms(1) })).await;
        let extreme = plan.extreme.as_ref().filter(|_| sim.now() < until && rng.percent(60));
        let program = Program::new(&sim, machine, &plan, extreme, rng.fork());
        let mut running = Running::start(&program, is_member, rng.fork(), until);
        if extreme.is_some() {
            running.run_briefly().await;
        }
        sim.history().consumers.changing_machines -= 1;
        if extreme.is_none() {
            match sim.plan.choices.world() {
                WorldKind::ZombieMember if machine == sim.plan.consumer_ids().start => {
                    running.act_as_zombie().await;
                }
                WorldKind::ZombieMember => {}
                _ => running.disturb().await,
            }
            if closes_last && running.close_when_stable().await {
                closes_last = false;
                sim.history().consumers.changing_machines -= 1;
            }
        }
        running.process.ended().await;
        // The end of the program also ends its other tasks, and a close in the background.
        drop(running);
        if program.pending_faults.lock().needs_offset_reset {
            plan.settings.set("auto.offset.reset", "earliest");
        }
        program
            .with_state(|state| (state.topics.clear(), state.owned.clear(), state.served.clear()));
    }
}

impl Running {
    fn start(program: &Arc<Program>, is_member: bool, rng: SimRng, until: Duration) -> Self {
        let (orders, inbox) = mpsc::unbounded_channel();
        let (cancel, cancelled) = oneshot::channel();
        let sim = &program.sim;
        let own = Arc::clone(program);
        let process = if is_member {
            Process::start(sim, program.machine, member::run(own, inbox, cancelled))
        } else {
            Process::start(sim, program.machine, standalone::run(own, inbox, cancelled))
        };
        Self { program: Arc::clone(program), process, orders, cancel: Some(cancel), rng, until }
    }

    /// Waits for some time. Returns false if the process has ended.
    async fn runs_for(&mut self, time: Duration) -> bool {
        timeout(time, self.process.ended()).await.is_err()
    }

    fn order(&self, order: Order) {
        let _has_ended = self.orders.send(order);
    }

    fn cancel(&mut self) {
        let _has_ended = self.cancel.take().map(|cancel| cancel.send(()));
    }

    async fn run_briefly(&mut self) {
        let lifetime = self.rng.time(ms(1), EXTREME_LIFETIME);
        self.runs_for(lifetime).await;
        self.cancel();
        self.process.ended().await;
    }

    /// Disturbs the program until it has ended, or the faults end.
    async fn disturb(&mut self) {
        let sim = Arc::clone(&self.program.sim);
        let usage: Vec<_> = DISTURBANCES
            .into_iter()
            .filter(|usage_pattern| sim.plan.consumers.has(*usage_pattern))
            .collect();
        while !usage.is_empty() {
            let longest = secs(self.rng.pick(&[1, 5, 15]));
            let pause = self.rng.time(ms(1), longest);
            if sim.now() + pause >= self.until || !self.runs_for(pause).await {
                return;
            }
            let longest = secs(self.rng.pick(&[1, 12]));
            let usage_pattern = self.rng.pick(&usage);
            let lasts = self.rng.time(ms(1), longest);
            self.apply(usage_pattern, lasts).await;
        }
    }

    /// Keeps the member away for longer than its session and its poll interval, again and again.
    /// Most absences begin just after one of its requests, so that the response is outdated when
    /// the member reads it.
    async fn act_as_zombie(&mut self) {
        let sim = Arc::clone(&self.program.sim);
        let absences = [
            UsagePattern::Freezes,
            UsagePattern::Freezes,
            UsagePattern::Stalls,
            UsagePattern::IsCutOff,
        ];
        let absences: Vec<_> =
            absences.into_iter().filter(|absence| sim.plan.consumers.has(*absence)).collect();
        while !absences.is_empty() {
            let pause = self.rng.time(secs(1), secs(5));
            if !self.runs_for(pause).await {
                return;
            }
            let apis: Vec<_> = REQUESTS.into_iter().filter(|_| self.rng.one_in(2)).collect();
            let _any_moment =
                timeout(secs(2), sim.next_request(Some(self.program.machine), &apis)).await;
            if sim.now() >= self.until {
                return;
            }
            let absence = self.rng.pick(&absences);
            let lasts = self.rng.time(secs(3), secs(8));
            self.apply(absence, lasts).await;
        }
    }

    async fn apply(&mut self, usage_pattern: UsagePattern, lasts: Duration) {
        let sim = Arc::clone(&self.program.sim);
        let lasts = lasts.min(self.until.saturating_sub(sim.now()));
        note!(sim.trace, "fault: c{} {usage_pattern:?} for {lasts:?}", self.program.machine);
        match usage_pattern {
            UsagePattern::Stalls => self.program.pending_faults.lock().stall = Some(lasts),
            UsagePattern::Fails => self.program.pending_faults.lock().fails = true,
            UsagePattern::Stops => self.order(Order::Stop),
            UsagePattern::IsCancelled => self.cancel(),
            UsagePattern::Resubscribes => self.order(Order::Resubscribe),
            UsagePattern::LooksUp => self.order(Order::LookUp),
            UsagePattern::Freezes => self.freeze(lasts).await,
            UsagePattern::IsCutOff => {
                let own = MachineId::Client(self.program.machine);
                let brokers = sim.hosts.iter().map(|host| MachineId::Broker(host.id));
                blocked(
                    &sim,
                    brokers.flat_map(|broker| [(own, broker), (broker, own)]).collect(),
                    lasts,
                )
                .await;
            }
            _ => self.process.crash(),
        }
    }

    async fn freeze(&mut self, lasts: Duration) {
        self.program.pending_faults.lock().freezes += 1;
        self.process.freeze();
        sleep(lasts).await;
        self.program.pending_faults.lock().freezes += 1;
        self.process.resume();
    }

    /// Stops the program when its group has settled. Returns false if it has ended before.
    async fn close_when_stable(&mut self) -> bool {
        let sim = Arc::clone(&self.program.sim);
        let mut stable_checks = 0;
        let mut stable_since = 0;
        // The member needs some heartbeats to notice that its coordinator has moved.
        while stable_checks < 8 || !self.has_reached_coordinator(stable_since) {
            if !self.runs_for(ms(500)).await {
                return false;
            }
            let is_stable = sim.phase() == Phase::Draining && unsettled_partitions(&sim).is_none();
            (stable_checks, stable_since) = if is_stable {
                (stable_checks + 1, stable_since)
            } else {
                (0, self.program.next_event())
            };
        }
        let is_in_group = !self.program.owned().is_empty();
        self.order(if is_in_group { Order::StopWithoutFaults } else { Order::Stop });
        self.process.ended().await;
        true
    }

    /// Whether a member with partitions has had a heartbeat accepted that it has sent since this
    /// event.
    ///
    /// A group without new records looks settled even if the member's connection has died with a
    /// host. As in Java, the member notices that only after `request.timeout.ms`, and until then it
    /// can neither commit nor leave.
    fn has_reached_coordinator(&self, since: EventId) -> bool {
        let is_idle = self.program.owned().is_empty();
        let history = self.program.sim.history();
        let mut own = history.consumers.events[since..]
            .iter()
            .filter(|event| event.consumer == self.program.id);
        is_idle || own.any(|event| matches!(event.step, Step::Alive(sent) if sent >= since))
    }
}
