//! Runs the programs of transactions and share groups like a service manager, and lets them fail as
//! real programs do.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use milena::{Error, ErrorKind, Result};
use milena_protocol::ApiKey;
use parking_lot::{Mutex, MutexGuard};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::choices::{DrawnSettings, spread};
use crate::faults::blocked;
use crate::history::{Instance, ProgramError};
use crate::network::MachineId;
use crate::note;
use crate::plan::{ProgramPlan, ms, producers, secs};
use crate::process::Process;
use crate::rng::SimRng;
use crate::sim::{Phase, Sim};
use crate::worlds::WorldKind;

/// How much later than its deadline a call may end. Timers have a resolution of one millisecond.
const DEADLINE_TOLERANCE: Duration = ms(20);
/// After this many errors that name a drawn setting in a healed cluster, the operator corrects that
/// setting.
const ERRORS_BEFORE_CORRECTION: u32 = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ProcessFault {
    /// The program is asked to close its clients.
    Stop,
    Crash,
    Freeze,
    /// The machine reaches no broker.
    CutOff,
    /// The process freezes, and continues after its successor has started.
    Zombie,
    /// The successor starts while the process is running.
    SecondInstance,
}

const FAULTS: [(&str, ProcessFault); 6] = [
    ("program-stops", ProcessFault::Stop),
    ("program-crashes", ProcessFault::Crash),
    ("program-freezes", ProcessFault::Freeze),
    ("program-cut-off", ProcessFault::CutOff),
    ("program-zombie", ProcessFault::Zombie),
    ("program-runs-twice", ProcessFault::SecondInstance),
];

/// The requests between the start of a transaction and its result.
const TRANSACTION_REQUESTS: [ApiKey; 5] = [
    ApiKey::AddPartitionsToTxn,
    ApiKey::Produce,
    ApiKey::AddOffsetsToTxn,
    ApiKey::TxnOffsetCommit,
    ApiKey::EndTxn,
];

/// One start of a program. Its tasks and the supervisor share it.
pub(crate) struct Program {
    pub(crate) sim: Arc<Sim>,
    pub(crate) plan: ProgramPlan,
    /// Its index in `History::instances`.
    pub(crate) instance: usize,
    /// The client.id of its clients. Each start has its own one.
    name: String,
    rng: Mutex<SimRng>,
    is_stopping: AtomicBool,
    /// The settings that errors have named since all faults were healed.
    blamed: Mutex<Vec<&'static str>>,
}

impl Program {
    fn new(sim: &Arc<Sim>, machine: u32, plan: &ProgramPlan, rng: SimRng) -> Arc<Self> {
        let instances = &mut sim.history().instances;
        let instance = instances.len();
        let name = format!("{}.{}", plan.name, instances.len());
        let timeout_ms = plan.producer.number("transaction.timeout.ms");
        let config = producers::parse(&plan.producer);
        instances.push(Instance {
            name: name.clone(),
            machine,
            started_at: sim.now(),
            transaction_timeout: timeout_ms.map(|ms| Duration::from_millis(ms.unsigned_abs())),
            retries: config.retries,
            delivery_timeout: config.delivery_timeout,
            is_extreme: plan.is_extreme(),
            gives_up_missing_topics: plan.consumer.get("milena.missing.topic.timeout.ms").is_some(),
            ..Instance::default()
        });
        Arc::new(Self {
            sim: Arc::clone(sim),
            plan: plan.clone(),
            instance,
            name,
            rng: Mutex::new(rng),
            is_stopping: AtomicBool::new(false),
            blamed: Mutex::default(),
        })
    }

    pub(crate) fn rng(&self) -> MutexGuard<'_, SimRng> {
        self.rng.lock()
    }

    /// Returns the properties of one of its clients.
    pub(crate) fn properties(&self, drawn: &DrawnSettings) -> Vec<(&'static str, String)> {
        let own =
            [("bootstrap.servers", self.sim.plan.bootstrap()), ("client.id", self.name.clone())];
        drawn.iter().map(|(name, value)| (name, value.to_owned())).chain(own).collect()
    }

    /// Whether the program misbehaves now in the way of this feature, as it does once in `odds`
    /// cases until all faults are healed.
    pub(crate) fn does(&self, feature: &str, odds: u64) -> bool {
        self.sim.phase() == Phase::Running && self.has(feature) && self.rng().one_in(odds)
    }

    /// Like [`does`](Self::does), for misbehaviour that can make a call fail. It is then the cause
    /// of that error.
    pub(crate) fn makes_mistake(&self, feature: &str, odds: u64) -> bool {
        let does = self.does(feature, odds);
        if does {
            self.note_mistake();
        }
        does
    }

    fn note_mistake(&self) {
        self.sim.history().instances[self.instance].mistakes.push(self.sim.now());
    }

    /// Whether the programs of this seed have a feature.
    pub(crate) fn has(&self, feature: &str) -> bool {
        self.sim.plan.choices.has(feature, 50)
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::Relaxed)
    }

    pub(crate) fn note(&self, event: impl std::fmt::Display) {
        note!(self.sim.trace, "{}: {event}", self.name);
    }

    /// Takes a random time of at most `longest`.
    pub(crate) async fn pause(&self, longest: Duration) {
        let pause = self.rng().time(ms(1), longest);
        sleep(pause).await;
    }

    /// Takes the time of a handler. A stall can outlast a transaction, the poll interval and a
    /// lock.
    pub(crate) async fn work(&self) {
        self.pause(if self.makes_mistake("program-stalls", 20) { secs(9) } else { ms(30) }).await;
    }

    /// Returns the timeout for `close`. It is often too short.
    pub(crate) fn close_timeout(&self) -> Duration {
        self.note_mistake();
        ms(spread(&mut self.rng(), 0, 5_000).unsigned_abs())
    }

    /// Runs a call that must end within `limit`. Returns None if the program has dropped its
    /// future, after at least one poll.
    pub(crate) async fn call<T>(
        &self,
        name: &str,
        limit: Duration,
        call: impl Future<Output = T>,
    ) -> Option<T> {
        let call = self.bounded(name, limit, call);
        if !self.does("program-drops-futures", 8) {
            return Some(call.await);
        }
        let patience = ms(spread(&mut self.rng(), 0, 300).unsigned_abs());
        timeout(patience, call).await.inspect_err(|_| self.note(format_args!("drops {name}"))).ok()
    }

    /// Runs a call that must end within `limit`, unless the process is frozen meanwhile.
    pub(crate) async fn bounded<T>(
        &self,
        name: &str,
        limit: Duration,
        call: impl Future<Output = T>,
    ) -> T {
        let mut call = pin!(call);
        loop {
            let frozen_for = Process::current().frozen_for();
            if let Ok(result) = timeout(limit + DEADLINE_TOLERANCE, &mut call).await {
                return result;
            }
            if frozen_for == Process::current().frozen_for() {
                self.report(format_args!("late call: {name} has not ended within {limit:?}"));
                return call.await;
            }
        }
    }

    /// Waits for records. Returns None now and then, so that the program can stop.
    pub(crate) async fn poll<T>(&self, poll: impl Future<Output = T>) -> Option<T> {
        timeout(secs(2), self.call("poll", secs(3), poll)).await.ok().flatten()
    }

    /// Reports a violation that the program has seen itself.
    pub(crate) fn report(&self, violation: impl std::fmt::Display) {
        self.sim.history().broken.push(format!(
            "{violation} ({} at {:?})",
            self.name,
            self.sim.now()
        ));
    }

    /// Logs an error and pauses. Returns it if the program must end.
    pub(crate) async fn tolerate(&self, error: Error) -> Result<()> {
        let can_continue =
            error.is_retriable() || error.is_abortable() || error.kind() == ErrorKind::CommitFailed;
        if error.is_fatal() || !can_continue {
            return Err(error);
        }
        self.log(&error);
        sleep(ms(200)).await;
        Ok(())
    }

    /// Adds an error to the history. The program stops if its errors keep naming one of its
    /// settings.
    pub(crate) fn log(&self, error: &Error) {
        self.note(format_args!("error: {error}"));
        if error.kind() == ErrorKind::Fenced {
            self.sim.visit("transactions: a zombie was fenced");
        }
        let limits = self.plan.limits_in(&error.to_string());
        let found = ProgramError {
            at: self.sim.now(),
            error: error.clone(),
            names_own_limit: !limits.is_empty(),
        };
        if self.sim.phase() > Phase::Running {
            let mut blamed = self.blamed.lock();
            blamed.extend(limits);
            if blamed.len() >= ERRORS_BEFORE_CORRECTION as usize {
                self.is_stopping.store(true, Ordering::Relaxed);
            }
        }
        self.sim.history().instances[self.instance].errors.push(found);
    }
}

async fn freeze(process: &Process, lasts: Duration) {
    process.freeze();
    sleep(lasts).await;
    process.resume();
}

/// A process with its program. Dropping it is a crash.
struct Running {
    program: Arc<Program>,
    process: Process,
}

impl Drop for Running {
    fn drop(&mut self) {
        let Program { sim, instance, .. } = &*self.program;
        self.process.crash();
        if let Some(instance) = sim.history().instances.get_mut(*instance) {
            instance.ended_at = Some(sim.now());
        }
    }
}

/// Starts `main` again and again on a machine, until it has done its work. Its faults end at
/// `until`.
pub(crate) async fn supervise<F: Future<Output = Result<()>> + Send + 'static>(
    sim: Arc<Sim>,
    machine: u32,
    mut plan: ProgramPlan,
    until: Instant,
    main: fn(Arc<Program>) -> F,
) {
    let mut rng = sim.plan.choices.rng(&plan.name);
    let mut zombies = JoinSet::new();
    loop {
        let longest = ms(rng.pick(&[10, 500, 3_000]));
        sleep(rng.time(ms(1), longest)).await;
        if Instant::now() >= until {
            plan.remove_extremes();
        }
        let program = Program::new(&sim, machine, &plan, rng.fork());
        program.note("starts");
        let started = Arc::clone(&program);
        let result = main(Arc::clone(&program));
        let process = Process::start(&sim, machine, async move {
            result.await.unwrap_or_else(|error| started.log(&error));
        });
        let running = Running { program: Arc::clone(&program), process };
        let fault = disturb(&running, machine, &mut rng, until).await;
        if fault.is_none() {
            // Clients that were dropped close in the background until the process exits.
            sleep(ms(rng.pick(&[0, 300]))).await;
        } else if let Some(fault @ (ProcessFault::Zombie | ProcessFault::SecondInstance)) = fault {
            let frozen_for = rng.time(ms(1), secs(8));
            zombies.spawn(timeout_at(until, async move {
                if fault == ProcessFault::Zombie {
                    freeze(&running.process, frozen_for).await;
                }
                let _is_still_running = timeout(secs(4), running.process.ended()).await;
            }));
        }
        if sim.history().instances[program.instance].is_done {
            return;
        }
        program.blamed.lock().iter().for_each(|name| plan.correct_limit(name));
    }
}

/// Applies faults to a process. Returns the one after which the next process starts, or None if the
/// process has ended.
async fn disturb(
    running: &Running,
    machine: u32,
    rng: &mut SimRng,
    until: Instant,
) -> Option<ProcessFault> {
    let Running { program, process } = running;
    let sim = &program.sim;
    let is_on = |(name, _): &(&str, _)| sim.plan.has_faults && program.has(name);
    let faults: Vec<_> = FAULTS.into_iter().filter(is_on).map(|(_, fault)| fault).collect();
    let aims_at_zombies = sim.plan.choices.world() == WorldKind::ZombieProducer;
    loop {
        let longest = secs(if aims_at_zombies { 3 } else { rng.pick(&[1, 6, 20]) });
        let at = until.min(Instant::now() + rng.time(ms(1), longest));
        if timeout_at(at, process.ended()).await.is_ok() {
            return None;
        }
        if aims_at_zombies {
            // Strike in the middle of a transaction, so that the zombie sends its next request when
            // it wakes up.
            let apis: Vec<_> =
                TRANSACTION_REQUESTS.into_iter().filter(|_| rng.percent(60)).collect();
            let _any_moment =
                timeout_at(until.min(at + secs(4)), sim.next_request(Some(machine), &apis)).await;
        }
        let left = until.saturating_duration_since(Instant::now());
        if left.is_zero() {
            break;
        }
        if faults.is_empty() {
            continue;
        }
        let fault = rng.pick(&faults);
        let lasts = rng.time(ms(1), secs(7)).min(left);
        program.note(format_args!("fault: {fault:?} for {lasts:?}"));
        match fault {
            ProcessFault::Stop => program.is_stopping.store(true, Ordering::Relaxed),
            ProcessFault::Freeze => freeze(process, lasts).await,
            ProcessFault::CutOff => {
                let own = MachineId::Client(machine);
                let brokers = sim.plan.brokers.iter().copied().map(MachineId::Broker);
                blocked(
                    sim,
                    brokers.flat_map(|broker| [(own, broker), (broker, own)]).collect(),
                    lasts,
                )
                .await;
            }
            ProcessFault::Crash | ProcessFault::Zombie | ProcessFault::SecondInstance => {
                return Some(fault);
            }
        }
    }
    if program.plan.is_extreme() {
        return Some(ProcessFault::Crash);
    }
    process.ended().await;
    None
}
