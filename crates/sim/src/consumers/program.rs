//! [`Program`]: the state of a process with one consumer. It records each step for the checkers.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use milena::consumer::StartAt;
use milena::{ConsumerRecord, Error, TopicPartition};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use crate::choices::DrawnSettings;
use crate::history::{
    ConsumerId, ConsumerState, EventId, InputId, NO_PARTITION, Owned, Partition, Read, Release,
    Step,
};
use crate::memory::AccountGuard;
use crate::note;
use crate::plan::{ConsumerPlan, SIDE_TOPIC, TOPIC, UsagePattern, ms};
use crate::rng::SimRng;
use crate::sim::{Phase, Sim};

/// How much later than its deadline a call may return.
const DEADLINE_SLACK: Duration = Duration::from_millis(100);

/// The disturbances that the simulated machine has scheduled for the program.
#[derive(Debug, Default)]
pub(super) struct PendingFaults {
    /// The next handler or callback needs this time.
    pub(super) stall: Option<Duration>,
    /// Whether the next handler or callback fails.
    pub(super) fails: bool,
    /// How often the process has frozen or thawed.
    pub(super) freezes: u32,
    /// Whether a processor has ended because it has no position, and auto.offset.reset is `none`.
    pub(super) needs_offset_reset: bool,
}

/// What the program's rebalance listener is doing. Other commits must fail at once while either
/// field is true (behaviour listener_02).
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct ListenerStatus {
    pub(super) is_running: bool,
    /// Whether a callback has failed, and no call of the program has returned its error yet.
    pub(super) has_unseen_error: bool,
}

/// A record, and the event in which a poll has returned it.
pub(super) type Polled = (ConsumerRecord, EventId);

pub(super) struct Program {
    pub(super) sim: Arc<Sim>,
    pub(super) plan: ConsumerPlan,
    pub(super) id: ConsumerId,
    pub(super) machine: u32,
    pub(super) settings: DrawnSettings,
    pub(super) pending_faults: Mutex<PendingFaults>,
    pub(super) listener: Mutex<ListenerStatus>,
    /// Notified when a rebalance callback has failed.
    pub(super) callback_failures: Notify,
    /// The bytes of the values that the program has collected from its current polls.
    pub(super) collected_bytes: AtomicUsize,
    rng: Mutex<SimRng>,
}

impl Program {
    pub(super) fn new(
        sim: &Arc<Sim>,
        machine: u32,
        plan: &ConsumerPlan,
        extreme: Option<&DrawnSettings>,
        rng: SimRng,
    ) -> Arc<Self> {
        let consumers = &mut sim.history().consumers.consumers;
        let id = ConsumerId(consumers.len());
        let mut settings = extreme.unwrap_or(&plan.settings).clone();
        settings.set("client.id", id.client_id());
        consumers.push(ConsumerState {
            machine,
            started_at: sim.now(),
            settings: settings.iter().map(|(name, value)| (name, value.to_owned())).collect(),
            is_extreme: extreme.is_some(),
            topics: plan.topics.to_vec(),
            ..ConsumerState::default()
        });
        note!(
            sim.trace,
            "c{machine} starts {id:?}{}",
            if extreme.is_some() { " with extreme settings" } else { "" }
        );
        let sim = Arc::clone(sim);
        let plan = plan.clone();
        let rng = Mutex::new(rng);
        let pending_faults = Mutex::default();
        let listener = Mutex::default();
        Arc::new(Self {
            sim,
            plan,
            id,
            machine,
            settings,
            pending_faults,
            listener,
            callback_failures: Notify::new(),
            collected_bytes: AtomicUsize::new(0),
            rng,
        })
    }

    /// The settings for `from_properties`.
    pub(super) fn properties(&self) -> Vec<(&str, String)> {
        let settings = self.settings.iter().map(|(name, value)| (name, value.to_owned()));
        settings.chain([("bootstrap.servers", self.sim.plan.bootstrap())]).collect()
    }

    pub(super) fn rng(&self) -> MutexGuard<'_, SimRng> {
        self.rng.lock()
    }

    /// A random time up to `longest`.
    pub(super) fn up_to(&self, longest: Duration) -> Duration {
        self.rng().time(Duration::ZERO, longest)
    }

    /// Whether the program should use this usage pattern now. Until all faults are healed, it does
    /// so with a probability of 1 in `odds`.
    pub(super) fn follows(&self, usage_pattern: UsagePattern, odds: u64) -> bool {
        self.sim.phase() == Phase::Running
            && self.sim.plan.consumers.has(usage_pattern)
            && self.rng().one_in(odds)
    }

    pub(super) fn with_state<T>(&self, access: impl FnOnce(&mut ConsumerState) -> T) -> T {
        let _uncharged = AccountGuard::to_nobody();
        access(&mut self.sim.history().consumers.consumers[self.id.0])
    }

    pub(super) fn owned(&self) -> Vec<Partition> {
        self.with_state(|state| state.owned.keys().copied().collect())
    }

    pub(super) fn next_event(&self) -> EventId {
        self.sim.history().consumers.events.len()
    }

    pub(super) fn record(&self, partition: Partition, step: Step) -> EventId {
        let _uncharged = AccountGuard::to_nobody();
        note!(self.sim.trace, "c{} {partition:?}: {step:?}", self.machine);
        self.sim.history().consumers.push(self.sim.now(), self.id, partition, step)
    }

    pub(super) fn report(&self, violation: &str) {
        let violation =
            format!("{violation}: c{} {:?} at {:?}", self.machine, self.id, self.sim.now());
        self.sim.history().consumers.violations.push(violation);
    }

    /// Records an assignment or a seek.
    pub(super) fn begin(&self, partition: Partition, step: Step) {
        let since = self.record(partition, step);
        self.with_state(|state| state.owned.insert(partition, Owned { since, ..Owned::default() }));
    }

    pub(super) fn release(&self, partition: Partition, release: Release) {
        if self.with_state(|state| state.owned.remove(&partition)).is_some() {
            self.record(partition, Step::Released(release));
        }
    }

    /// Records a record that a poll has returned.
    pub(super) fn receive(&self, record: ConsumerRecord) -> Polled {
        let _uncharged = AccountGuard::to_nobody();
        let partition = partition_of(&record.topic, record.partition);
        let offset = record.offset;
        let timestamp = record.timestamp;
        let digest = InputId::of(&record).digest;
        let was_served = self.with_state(|state| {
            state.owned.entry(partition).and_modify(|owned| owned.position = None);
            state.served.contains(&(partition, offset, timestamp, digest))
        });
        if !was_served {
            self.report(&format!(
                "invented a record that no broker has sent, or an aborted one, at {offset} of \
                 {partition:?}"
            ));
        }
        self.sim.history().read.push(Read {
            at: self.sim.now(),
            consumer: self.machine,
            topic: partition.0,
            partition: partition.1,
            offset,
            content: (timestamp, digest),
        });
        let returned = self.record(partition, Step::Returned(offset));
        (record, returned)
    }

    /// The work of a handler or of a callback. Returns whether it has succeeded.
    pub(super) async fn work(&self) -> bool {
        let stall = self.pending_faults.lock().stall.take();
        let pause = stall
            .or_else(|| self.follows(UsagePattern::WorksSlowly, 3).then(|| self.up_to(ms(100))));
        if let Some(pause) = pause {
            sleep(pause).await;
        }
        // Most failures come in the middle of a poll's records.
        let fails = self.pending_faults.lock().fails
            && self.sim.phase() == Phase::Running
            && self.rng().one_in(3);
        self.pending_faults.lock().fails &= !fails;
        !fails
    }

    /// Records that the work on a record has succeeded.
    pub(super) fn finish(&self, (record, returned): &Polled) {
        let partition = partition_of(&record.topic, record.partition);
        self.record(partition, Step::Handled(*returned));
        let history = &mut self.sim.history().consumers;
        let state = &mut history.consumers[self.id.0];
        let is_member = state.is_member();
        if let Some(owned) = state.owned.get_mut(&partition).filter(|owned| owned.since < *returned)
        {
            owned.handled = Some(record.offset + 1);
            owned.is_uncommitted = is_member;
        }
    }

    /// Records an error of a poll.
    pub(super) fn note_error(&self, error: &Error) {
        let partition = error_partition(error).unwrap_or(NO_PARTITION);
        self.record(partition, Step::Failed(error.into()));
        if partition == NO_PARTITION {
            self.with_state(|state| state.refused_at = Some(self.sim.now()));
        }
    }

    /// Returns a start for a seek or an assignment. `position` is where the consumer is now.
    pub(super) fn random_start(&self, position: Option<i64>) -> StartAt {
        let mut rng = self.rng();
        let offset = (position.unwrap_or(0) + rng.pick(&[-20, -3, -1, 0, 1, 3, 700])).max(0);
        let timestamp = crate::sim::client_clock_ms(rng.time(ms(0), self.sim.now() * 2));
        let tail = rng.pick(&[0, 2, 1_000]);
        let offset = StartAt::Offset(offset);
        rng.pick(&[
            offset,
            offset,
            offset,
            StartAt::Beginning,
            StartAt::End,
            StartAt::Tail(tail),
            StartAt::Timestamp(timestamp),
        ])
    }

    /// default.api.timeout.ms.
    pub(super) fn api_timeout(&self) -> Duration {
        ms(self.settings.number("default.api.timeout.ms").unwrap_or(60_000).unsigned_abs())
    }

    /// Awaits a call that must end within `limit`, unless the process freezes meanwhile.
    pub(super) async fn within<T>(
        &self,
        name: &str,
        limit: Duration,
        call: impl Future<Output = T>,
    ) -> T {
        let mut call = pin!(call);
        let mut wait = limit + DEADLINE_SLACK;
        loop {
            let freezes = self.pending_faults.lock().freezes;
            if let Ok(result) = timeout(wait, call.as_mut()).await {
                return result;
            }
            if self.pending_faults.lock().freezes == freezes {
                self.report(&format!("missed deadline: `{name}` has not ended within {limit:?}"));
                return call.await;
            }
            wait = DEADLINE_SLACK;
        }
    }
}

pub(super) fn partition_of(topic: &str, partition: i32) -> Partition {
    (if topic == SIDE_TOPIC { SIDE_TOPIC } else { TOPIC }, partition)
}

pub(super) fn error_partition(error: &Error) -> Option<Partition> {
    Some(partition_of(error.topic()?, error.partition()?))
}

pub(super) fn public((topic, partition): Partition) -> TopicPartition {
    TopicPartition::new(topic, partition)
}
