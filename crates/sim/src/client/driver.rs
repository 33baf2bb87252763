//! [`run_client`]: the driver of all clients in virtual time.

use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;

use milena_core::client::ClientHandle;
use milena_core::engine::Engine;
use milena_core::time::{Instant, WallClock};
use tokio::task::yield_now;
use tokio::time::sleep;

use super::wire::Wire;
use crate::sim::{Sim, client_clock_ms};

/// The maximum number of turns at the same virtual time. More mean that the driver is in an endless loop.
const MAX_TURNS_PER_INSTANT: u32 = 10_000;
/// The maximum time that a driver sleeps if its engine has no timeout.
const MAX_SLEEP: Duration = Duration::from_secs(3_600);

/// The current time of all clients.
pub(crate) fn now(sim: &Sim) -> Instant {
    Instant::ORIGIN + sim.now()
}

pub(crate) fn wall_clock() -> WallClock {
    WallClock::starting_at(client_clock_ms(Duration::ZERO))
}

/// Runs a client until it has closed. The application is a separate task, and uses only `handle` and its wakers.
pub(crate) async fn run_client(sim: Arc<Sim>, id: u32, mut engine: impl Engine, handle: ClientHandle) {
    let (mut wire, mut events) = Wire::new(Arc::clone(&sim), id);
    let mut turns = (Duration::ZERO, 0);
    loop {
        turns = if turns.0 == sim.now() { (turns.0, turns.1 + 1) } else { (sim.now(), 0) };
        if turns.1 == MAX_TURNS_PER_INSTANT {
            let due = engine.next_timeout();
            sim.history().broken.push(format!("the driver of c{id} spins at {:?}: due at {due:?}", turns.0));
            return;
        }
        engine.poll(now(&sim));
        engine.check_invariants();
        while let Some(command) = engine.poll_command() {
            wire.execute_command(command);
        }
        if engine.is_closed() {
            return;
        }
        // Let the application run between events.
        yield_now().await;
        let pause = engine.next_timeout().map_or(MAX_SLEEP, |due| due.saturating_since(now(&sim)));
        let first = tokio::select! {
            biased;
            event = events.recv() => event,
            () = poll_fn(|cx| handle.signal().poll_notified(cx)) => None,
            () = sleep(pause) => None,
        };
        let others = std::iter::from_fn(|| events.try_recv().ok());
        for event in first.into_iter().chain(others) {
            wire.witness().handle_event(&event);
            engine.handle_event(event, now(&sim));
        }
    }
}
