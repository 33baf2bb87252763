//! Plays the schedules of a model: its callers, its driver and its virtual time.
//!
//! The model's own thread is the driver. Before it sleeps for long, it polls the engine and all
//! waiting futures without a reason. If one of them makes progress, a wake-up was lost.

use std::cell::Cell;
use std::ops::ControlFlow;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use futures_channel::oneshot;
use milena_protocol::ApiKey;
use shuttle::scheduler::RandomScheduler;
use shuttle::{Config, FailurePersistence, Runner};

use super::random::draw;
use super::scheduler::{
    CALLERS, Change, ModelScope, Wakeup, announce, are_callers_blocked, begin_schedule,
    block_until, is_call_delayed, is_preempting, pause, probe_callers, set_preempting,
    shorten_delays,
};
use crate::engine::Engine;
use crate::signal::Signal;
use crate::support::{Harness, Peer, PeerRequest, START, ms, secs};
use crate::time::Instant;

/// So much time may pass while a caller is within a call. The engine may also be so late, for
/// example with a linger.ms below this.
const SHORT: Duration = ms(5);

/// A [`pause`] ends early instead of waiting longer than this for the next turn.
const PAUSE_MAX: Duration = secs(1);

/// All callers must have ended after this number of the driver's turns.
const TURNS_MAX: usize = 1_000;

thread_local! {
    static NOW: Cell<Instant> = const { Cell::new(START) };
}

/// Plays a model in this number of schedules, times `MILENA_SCHEDULES_FACTOR`. They are the same in
/// each run.
///
/// A failure prints its seed. With the seed in `SHUTTLE_RANDOM_SEED`, the first schedule is the one
/// that has failed.
pub(super) fn check(schedules: usize, model: fn()) {
    let factor =
        std::env::var("MILENA_SCHEDULES_FACTOR").map_or(1, |factor| factor.parse().unwrap());
    let mut config = Config::new();
    config.failure_persistence = FailurePersistence::None;
    config.ungraceful_shutdown_config.immediately_return_on_panic = true;
    let _scope = ModelScope::enter();
    Runner::new(RandomScheduler::new_from_seed(0, schedules * factor), config).run(move || {
        begin_schedule();
        NOW.set(START);

        model();
        assert_eq!(CALLERS.get(), 0, "the model must call `join_callers`");
    });
}

pub(super) fn now() -> Instant {
    NOW.get()
}

/// Adds a caller. It starts with [`drive`] or [`join_callers`]. It must not keep a `RefCell`
/// borrowed while it calls the client.
pub(super) fn spawn<T: 'static>(caller: impl FnOnce() -> T + 'static) -> Caller<T> {
    let (sender, receiver) = oneshot::channel();
    CALLERS.set(CALLERS.get() + 1);
    drop(shuttle::future::spawn_local(async move {
        block_until(Change::ThreadState, || is_preempting().then_some(()));
        drop(sender.send(caller()));
        CALLERS.set(CALLERS.get() - 1);
        announce(Change::ThreadState);
    }));
    Caller(receiver)
}

pub(super) struct Caller<T>(oneshot::Receiver<T>);

impl<T> Caller<T> {
    /// Waits for the caller's result. The driver must call [`join_callers`] first.
    pub(super) fn join(self) -> T {
        wait(self.0).unwrap()
    }
}

/// Blocks a caller until the future is ready.
#[track_caller]
pub(super) fn wait<F: Future>(future: F) -> F::Output {
    let mut future = pin!(future);
    let wakeup = Arc::<Wakeup>::default();
    let waker = Waker::from(Arc::clone(&wakeup));
    loop {
        let is_woken = wakeup.is_woken.swap(false, Ordering::Relaxed);
        let is_probed = wakeup.is_probed.swap(false, Ordering::Relaxed);
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            assert!(
                is_woken || !is_probed,
                "lost wake-up: a caller's future is ready, but was not woken"
            );
            return output;
        }
        wakeup.block_caller();
    }
}

/// Polls a future once. Unless it is ready, drops it after a pause.
pub(super) fn cancel<F: Future>(future: F) -> Option<F::Output> {
    let mut future = pin!(future);
    if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
        return Some(output);
    }
    pause();
    None
}

/// Runs the callers until all have ended.
pub(super) fn join_callers() {
    set_preempting(true);
    loop {
        block_until(Change::ThreadState, || are_callers_blocked().then_some(()));
        if CALLERS.get() == 0 {
            return set_preempting(false);
        }
        assert!(
            shorten_delays(),
            "deadlock or lost wake-up: {} callers wait for ever",
            CALLERS.get()
        );
    }
}

/// Runs the engine as its driver does, until it is closed or all callers have ended. `after_turn`
/// plays the part of the brokers that no script does. It can also end the driver, as a panic would.
pub(super) fn drive<E: Engine>(
    harness: &mut Harness<E>,
    signal: &Signal,
    mut after_turn: impl FnMut(&mut Harness<E>) -> ControlFlow<()>,
) {
    NOW.set(harness.now);
    let mut driver = Driver { signal, haste: draw(8) };

    set_preempting(true);
    for _ in 0..TURNS_MAX {
        shorten_delays();
        harness.turn_at(now());
        if after_turn(harness).is_break()
            || harness.engine.is_closed()
            || driver.sleep(harness).is_break()
        {
            return;
        }
    }
    panic!("the callers do not end; the brokers saw:\n{}", harness.peer.transcript());
}

struct Driver<'a> {
    signal: &'a Signal,
    /// In how many of 8 cases a near event comes while the callers could run.
    haste: usize,
}

impl Driver<'_> {
    /// Waits for a signal, an event or a timeout.
    fn sleep<E: Engine>(&mut self, harness: &mut Harness<E>) -> ControlFlow<()> {
        let wake_at = harness.next_at().unwrap_or(Instant::FAR_FUTURE).max(now());
        let is_near = wake_at - now() <= SHORT;
        if wake_at == now() || is_near && draw(8) < self.haste {
            NOW.set(wake_at);
            return ControlFlow::Continue(());
        }
        let wakeup = Arc::<Wakeup>::default();
        let waker = Waker::from(Arc::clone(&wakeup));
        let mut is_probed = false;
        while self.signal.poll_notified(&mut Context::from_waker(&waker)).is_pending() {
            if wakeup.block_driver() || !is_near && is_call_delayed() && shorten_delays() {
                continue;
            }
            if !is_near && !std::mem::replace(&mut is_probed, true) {
                self.probe(harness, wake_at);
                if harness.next_at().is_some_and(|at| at < wake_at) {
                    break;
                }
            } else if CALLERS.get() == 0 {
                return ControlFlow::Break(());
            } else if wake_at - now() <= PAUSE_MAX || !shorten_delays() {
                assert!(
                    wake_at < Instant::FAR_FUTURE,
                    "deadlock: the driver and all callers wait for ever"
                );
                NOW.set(wake_at);
                break;
            } else {
                is_probed = false;
            }
        }
        ControlFlow::Continue(())
    }

    /// Fails if the engine or a caller has work, although all threads sleep.
    fn probe<E: Engine>(&self, harness: &mut Harness<E>, wake_at: Instant) {
        set_preempting(false);
        assert!(!self.signal.take(), "lost wake-up: the signal is set, but the driver sleeps");
        assert!(
            harness.next_at().is_none_or(|at| at >= wake_at),
            "lost wake-up: the driver has missed a timeout"
        );
        // These requests only prepare for a batch, so it need not wake the driver for them while it
        // lingers.
        let preparations =
            [ApiKey::DescribeTransactions, ApiKey::FindCoordinator, ApiKey::AddPartitionsToTxn];
        let is_work = |request: &&PeerRequest| !preparations.contains(&request.api);
        let count = |peer: &Peer| peer.requests.iter().filter(is_work).count();
        let requests = count(&harness.peer);
        harness.poll();
        let is_idle = count(&harness.peer) == requests && !harness.engine.is_closed();
        assert!(
            is_idle && are_callers_blocked(),
            "lost wake-up: the driver has work at {:?}, but sleeps until {wake_at:?}; the brokers \
             saw:\n{}",
            now(),
            harness.peer.transcript()
        );
        probe_callers();
        block_until(Change::ThreadState, || are_callers_blocked().then_some(()));
        // Some futures wake the driver at each poll.
        if self.signal.take() {
            harness.poll();
        }
        set_preempting(true);
    }
}

/// For [`drive`], if the scripts of the brokers suffice.
pub(super) fn go_on<E>(_: &mut Harness<E>) -> ControlFlow<()> {
    ControlFlow::Continue(())
}
