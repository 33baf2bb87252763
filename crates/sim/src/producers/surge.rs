//! [`Surges`]: hundreds of callers that arrive at a fixed rate, and wait for buffer.memory.
//!
//! The other writers slow down when the producer does, so no more than three of them ever wait.

use std::sync::Arc;
use std::time::Duration;

use milena::Producer;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::recorder::ProducerRecorder;
use super::session::{QueuedDeliveries, Session};
use super::writer::Writer;
use crate::memory::AccountGuard;
use crate::note;
use crate::plan::{SurgePlan, ms};
use crate::process::spawn;
use crate::rng::SimRng;
use crate::sim::Phase;

/// The callers of a surge arrive in groups, this many times in a second.
const GROUPS_PER_SECOND: u64 = 100;
/// A machine begins no further surge when it has created this number of records.
const SURGES_UNTIL: u64 = 600;
/// From this number of waiters on, the run counts as one with many of them.
const MANY_WAITERS: f64 = 100.0;
/// The interval at which the program looks at the state of its producer.
const PROBE_INTERVAL: Duration = ms(100);
/// A producer counts as stalled if it has incomplete records in this many probes in a row.
const STALL_PROBES: u32 = 4;
/// The number of probes within which a closed producer must have freed its buffer.
const RELEASE_PROBES: u32 = 10;

/// The task that starts the callers of one producer.
pub(super) struct Surges {
    plan: SurgePlan,
    session: Arc<Session>,
    producer: Producer,
    collector: mpsc::UnboundedSender<QueuedDeliveries>,
    rng: SimRng,
    callers: Vec<JoinHandle<()>>,
}

impl Surges {
    pub(super) fn new(
        plan: SurgePlan,
        session: &Arc<Session>,
        producer: &Producer,
        collector: &mpsc::UnboundedSender<QueuedDeliveries>,
    ) -> Self {
        let ProducerRecorder { sim, plan: owner, .. } = &session.recorder;
        Self {
            plan,
            session: Arc::clone(session),
            producer: producer.clone(),
            collector: collector.clone(),
            rng: sim.plan.choices.rng(&format!("{}/surges-{}", owner.name, session.client)),
            callers: Vec::new(),
        }
    }

    /// Starts surges as long as the faults last, and then waits for all callers.
    pub(super) async fn run(mut self) {
        let session = Arc::clone(&self.session);
        let recorder = &session.recorder;

        while self.is_open() && recorder.update_machine(|machine| machine.created) < SURGES_UNTIL {
            // A surge is short, so it would seldom meet a fault by chance.
            let longest_pause = self.rng.time(ms(500), recorder.sim.plan.faults_for * 3 / 4);
            let _either_begins_it = timeout(longest_pause, self.wait_for_stall()).await;
            self.surge().await;
        }

        for caller in self.callers {
            let _panic_is_reported = caller.await;
        }
    }

    /// Whether further callers may arrive.
    fn is_open(&self) -> bool {
        !self.session.is_over() && self.session.recorder.sim.phase() == Phase::Running
    }

    async fn wait_for_stall(&self) {
        let mut busy_probes = 0;
        while busy_probes < STALL_PROBES {
            // `close` must not have to wait for this task.
            if timeout(PROBE_INTERVAL, self.session.ended()).await.is_ok() {
                return;
            }
            busy_probes = if self.producer.incomplete_records() > 0 { busy_probes + 1 } else { 0 };
        }
    }

    async fn surge(&mut self) {
        let session = Arc::clone(&self.session);
        let ProducerRecorder { sim, id, .. } = &session.recorder;
        let group_size = self.plan.rate / GROUPS_PER_SECOND;
        let pause = ms(1_000 / GROUPS_PER_SECOND);

        for count in 1..=self.plan.callers {
            if !self.is_open() {
                return;
            }
            self.start_caller();
            if count % group_size == 0 || count == self.plan.callers {
                let _slept = timeout(pause, session.ended()).await;
            }
        }

        let waiters = self.producer.metrics().get("waiting-threads").unwrap_or(0.0);
        note!(sim.trace, "c{id} has {waiters} waiters at the end of a surge");
        if waiters >= MANY_WAITERS {
            sim.visit("many waiters: at least 100 callers waited for memory at once");
        }
    }

    fn start_caller(&mut self) {
        // The tasks are the program's memory, which the producer's limit does not cover.
        let _uncharged = AccountGuard::to_nobody();
        let writer = Writer::new(&self.session, &self.producer, &self.collector, self.rng.fork());
        self.callers.push(spawn(writer.send_one()));
        self.session.recorder.update_machine(|machine| machine.surge_callers += 1);
    }
}

/// Checks that all of buffer.memory is free after `close`, when all calls have ended.
///
/// The check of the heap cannot see a reservation that was lost, because it is only a number.
pub(super) async fn check_buffer_is_free(recorder: &ProducerRecorder, producer: &Producer) {
    let total = recorder.plan.config.buffer_memory as f64;
    let free = || producer.metrics().get("buffer-available-bytes");
    // More than the total is an error too: some memory was returned twice.
    let is_all_free = || free().is_some_and(|free| (free - total).abs() < 1.0);

    // The tasks of the connections end a moment after their driver, and may hold batches.
    for _ in 0..RELEASE_PROBES {
        if is_all_free() {
            return;
        }
        sleep(PROBE_INTERVAL).await;
    }
    recorder.report("buffer.memory leaks", format_args!("{:?} of {total} bytes are free", free()));
}
