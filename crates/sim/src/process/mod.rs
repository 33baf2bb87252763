//! [`Process`]: a program with Milena's clients on a simulated machine. It can freeze and crash.
//!
//! A request travels through the process's `socket` with its `buffers`, the machine's `link`, a
//! `proxy` and the network.

mod addresses;
mod buffers;
mod link;
mod proxy;
mod socket;

use std::cell::RefCell;
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::task::{Context, Waker};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use milena::simulation::{BoxFuture, Socket, Task, World};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use self::socket::Sockets;
use crate::memory::{Account, AccountGuard};
use crate::note;
use crate::rng::SimRng;
use crate::sim::{Phase, Sim, client_clock_ms};

/// The maximum number of turns of a process at the same virtual time. More mean that it is in an
/// endless loop.
const MAX_TURNS_PER_INSTANT: u32 = 100_000;
/// The maximum number of turns after a freeze until a task sees what has happened to its socket.
const MAX_LATE_READS: u64 = 2;
/// The maximum duration of a DNS lookup, and of work on a blocking thread.
const MAX_DELAY: Duration = Duration::from_millis(5);

thread_local! {
    static RUNNING: RefCell<Option<Arc<Kernel>>> = const { RefCell::new(None) };
}

/// A running program. Clones refer to the same process. It continues if they are dropped.
#[derive(Debug, Clone)]
pub struct Process(Arc<Kernel>);

/// What the operating system knows about a process.
struct Kernel {
    this: Weak<Self>,
    sim: Arc<Sim>,
    id: u32,
    sockets: Arc<Sockets>,
    account: Account,
    /// Closed when the program has returned or crashed.
    alive: Semaphore,
    state: Mutex<State>,
}

struct State {
    rng: SimRng,
    /// The number of calls of `freeze` without a `resume`.
    freezes: u32,
    has_crashed: bool,
    frozen_tasks: Vec<Waker>,
    frozen_since: Duration,
    frozen_for: Duration,
    /// The time of the last turn, and the number of turns at that time.
    turns: (Duration, u32),
}

impl Process {
    /// Starts a program on the machine of client `id`. When it returns, its other tasks and the
    /// drivers of its dropped clients continue.
    pub fn start(
        sim: &Arc<Sim>,
        id: u32,
        program: impl Future<Output = ()> + Send + 'static,
    ) -> Self {
        let _uncharged = AccountGuard::to_nobody();
        let state = State {
            rng: sim.rng("process", id.cast_signed()).fork(),
            freezes: 0,
            has_crashed: false,
            frozen_tasks: Vec::new(),
            frozen_since: Duration::ZERO,
            frozen_for: Duration::ZERO,
            turns: (Duration::ZERO, 0),
        };
        let kernel = Arc::new_cyclic(|this| Kernel {
            this: Weak::clone(this),
            sim: Arc::clone(sim),
            id,
            sockets: Sockets::new(sim, id),
            account: Account::open(),
            alive: Semaphore::new(0),
            state: Mutex::new(state),
        });
        let main = kernel.spawn(program);
        let process = Self(Arc::clone(&kernel));
        tokio::spawn(async move {
            // Ignore a panic here, because the run reports it.
            let _panicked = main.await;
            kernel.alive.close();
        });
        process
    }

    /// The process of the running task.
    ///
    /// # Panics
    /// The task belongs to no process.
    #[must_use]
    pub fn current() -> Self {
        let Some(kernel) = RUNNING.with_borrow(Clone::clone) else {
            panic!("this task belongs to no process")
        };
        Self(kernel)
    }

    /// Stops all tasks, like SIGSTOP. The machine still sends and receives.
    pub fn freeze(&self) {
        note!(self.0.sim.trace, "c{} freezes", self.0.id);
        let mut state = self.0.state.lock();
        if state.freezes == 0 {
            state.frozen_since = self.0.sim.now();
        }
        state.freezes += 1;
    }

    /// Reverts one call of [`freeze`](Self::freeze).
    pub fn resume(&self) {
        let mut state = self.0.state.lock();
        if state.freezes == 1 {
            note!(self.0.sim.trace, "c{} goes on", self.0.id);
            let lasted = self.0.sim.now() - state.frozen_since;
            state.frozen_for += lasted;
            self.0.sockets.delay_reads(state.rng.below(MAX_LATE_READS + 1));
            // Resume the tasks in a random order, as a real scheduler might.
            while !state.frozen_tasks.is_empty() {
                let count = state.frozen_tasks.len();
                let next = state.rng.index(count);
                state.frozen_tasks.swap_remove(next).wake();
            }
        }
        state.freezes = state.freezes.saturating_sub(1);
    }

    /// Ends the process, like SIGKILL: its tasks get no further turn. The machine sends what was
    /// written, and closes the connections.
    pub fn crash(&self) {
        note!(self.0.sim.trace, "c{} crashes", self.0.id);
        self.0.crash();
    }

    /// Waits until the program has returned or crashed.
    pub async fn ended(&self) {
        let _closed = self.0.alive.acquire().await;
    }

    /// Whether the program has returned or crashed.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.0.alive.is_closed()
    }

    /// Whether the process has a connection that it has not closed.
    #[must_use]
    pub fn has_connections(&self) -> bool {
        !self.0.sockets.are_closed()
    }

    /// The total duration of the freezes that have ended.
    #[must_use]
    pub fn frozen_for(&self) -> Duration {
        self.0.state.lock().frozen_for
    }
}

/// Starts another task in the process of the caller.
///
/// # Panics
/// The caller belongs to no process.
pub fn spawn<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    Process::current().0.spawn(task)
}

/// The bytes that the caller's process has allocated and not freed, without the history and the
/// buffers of its sockets. It can differ a little between two runs of a seed, so only compare it
/// with a generous limit.
///
/// # Panics
/// The caller belongs to no process.
#[must_use]
pub fn held_bytes() -> usize {
    Process::current().0.account.held_bytes()
}

impl Kernel {
    fn spawn<T: Send + 'static>(
        self: &Arc<Self>,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        tokio::spawn(Task::new(&(Arc::clone(self) as Arc<dyn World>), task))
    }

    /// The tasks stay in memory until the run ends, so that no destructor runs.
    fn crash(&self) {
        self.state.lock().has_crashed = true;
        self.sockets.close_all();
        self.alive.close();
    }

    fn may_run(&self, context: &Context<'_>) -> bool {
        let mut state = self.state.lock();
        let now = self.sim.now();
        if state.has_crashed || self.sim.phase() == Phase::Over {
            return false;
        }
        if state.freezes > 0 {
            state.frozen_tasks.push(context.waker().clone());
            return false;
        }
        state.turns = (now, if state.turns.0 == now { state.turns.1 + 1 } else { 0 });
        if state.turns.1 < MAX_TURNS_PER_INSTANT {
            return true;
        }
        drop(state);
        self.sim.history().broken.push(format!("a client spins: c{} at {now:?}", self.id));
        self.crash();
        false
    }
}

impl World for Kernel {
    fn resolve(&self, host: &str, port: u16) -> BoxFuture<io::Result<Vec<SocketAddr>>> {
        let address = self.sockets.resolve(host, port);
        let delay = self.blocking_delay();
        Box::pin(async move {
            sleep(delay).await;
            Ok(vec![address.ok_or(io::ErrorKind::NotFound)?])
        })
    }

    fn connect(&self, address: SocketAddr) -> BoxFuture<io::Result<Box<dyn Socket>>> {
        Box::pin(Arc::clone(&self.sockets).connect(address))
    }

    fn wall_clock(&self) -> SystemTime {
        UNIX_EPOCH + Duration::from_millis(client_clock_ms(self.sim.now()).cast_unsigned())
    }

    fn blocking_delay(&self) -> Duration {
        self.state.lock().rng.time(Duration::ZERO, MAX_DELAY)
    }

    fn random(&self) -> u64 {
        self.state.lock().rng.number()
    }

    fn run_turn(&self, context: &Context<'_>, poll: &mut dyn FnMut()) {
        if self.may_run(context) {
            let _charged = AccountGuard::to(self.account);
            let _running = Running(RUNNING.replace(self.this.upgrade()));
            poll();
        }
    }
}

impl fmt::Debug for Kernel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "c{}", self.id)
    }
}

/// Restores the previous running process on drop.
struct Running(Option<Arc<Kernel>>);

impl Drop for Running {
    fn drop(&mut self) {
        RUNNING.set(self.0.take());
    }
}
