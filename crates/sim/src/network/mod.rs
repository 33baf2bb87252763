//! [`Network`]: a simulated network with delays, broken connections and lost packets.
//!
//! It behaves like TCP: bytes arrive once and in order, or the connection ends. A blocked link
//! delays the bytes until it is healed. A dead host sends nothing. A host that comes back resets
//! connections that it does not know.

mod state;
mod stream;

use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::sync::mpsc::UnboundedSender;
use tokio::time::sleep;

use self::state::State;
pub use self::stream::SimStream;
use crate::rng::SimRng;

/// The brokers' port for clients.
pub const CLIENT_PORT: u16 = 9092;
/// The brokers' port for other brokers.
pub const INTERNAL_PORT: u16 = 9093;

/// A machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum MachineId {
    /// The machine of a broker.
    Broker(i32),
    /// The machine of a client.
    Client(u32),
}

impl fmt::Display for MachineId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Broker(id) => write!(f, "b{id}"),
            Self::Client(id) => write!(f, "c{id}"),
        }
    }
}

/// An accepted connection.
#[derive(Debug)]
pub struct Accepted {
    /// The broker's end.
    pub stream: SimStream,
    /// The machine at the other end.
    pub peer: MachineId,
    /// The port that the client has connected to.
    pub port: u16,
}

/// The simulated network. Clones share its state.
#[derive(Debug, Clone)]
pub struct Network(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    state: Mutex<State>,
    /// Notified if a link or a host has changed.
    changed: Notify,
}

impl Network {
    /// Creates a network whose packets take from `fastest` to `slowest`.
    #[must_use]
    pub fn new(rng: SimRng, fastest: Duration, slowest: Duration) -> Self {
        let state = Mutex::new(State::new(rng, fastest, slowest));
        Self(Arc::new(Shared { state, changed: Notify::new() }))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock()
    }

    /// Connects. Waits while the link is blocked.
    ///
    /// # Errors
    /// The host refuses the connection.
    pub async fn connect(
        &self,
        from: MachineId,
        to: MachineId,
        port: u16,
    ) -> io::Result<SimStream> {
        loop {
            let changed = self.0.changed.notified();
            let round_trip = self.state().round_trip(from, to);
            let Some(round_trip) = round_trip else {
                changed.await;
                // Like TCP, which doubles the time between its attempts.
                let pause = self.state().retransmission();
                sleep(pause).await;
                continue;
            };
            sleep(round_trip).await;
            let mut state = self.state();
            if !state.is_open(from, to) || !state.is_open(to, from) {
                continue;
            }
            let Some(listener) = state.listener(to) else {
                return Err(io::ErrorKind::ConnectionRefused.into());
            };
            let id = state.connect(from, to);
            drop(state);
            let accepted =
                Accepted { stream: SimStream::new(self.clone(), id, 1), peer: from, port };
            if listener.send(accepted).is_err() {
                return Err(io::ErrorKind::ConnectionRefused.into());
            }
            return Ok(SimStream::new(self.clone(), id, 0));
        }
    }

    /// Accepts connections for the broker on a machine.
    pub fn listen(&self, machine: MachineId, listener: UnboundedSender<Accepted>) {
        self.state().listen(machine, listener);
        self.0.changed.notify_waiters();
    }

    /// Ends the process on a machine. The system closes its connections: immediately if
    /// `is_abrupt`, otherwise after sending the written bytes.
    pub fn process_ends(&self, machine: MachineId, is_abrupt: bool) {
        self.state().process_ends(machine, is_abrupt);
    }

    /// Turns a machine off. It sends nothing any more, not even resets.
    pub fn host_dies(&self, machine: MachineId) {
        self.state().host_dies(machine);
    }

    /// Turns a machine on again. It does not know its old connections.
    pub fn host_returns(&self, machine: MachineId) {
        self.state().host_returns(machine);
        self.0.changed.notify_waiters();
    }

    /// Blocks all packets from one machine to another until [`heal`](Self::heal).
    pub fn block(&self, from: MachineId, to: MachineId) {
        self.state().block(from, to);
    }

    /// Reverts one call of [`block`](Self::block).
    pub fn heal(&self, from: MachineId, to: MachineId) {
        self.state().heal(from, to);
        self.0.changed.notify_waiters();
    }

    /// Multiplies the delays of all packets from and to a machine by `factor`.
    pub fn slow_down(&self, machine: MachineId, factor: u32) {
        self.state().slow_down(machine, factor);
    }

    /// Adds a delay to all packets from and to a machine.
    pub fn set_distance(&self, machine: MachineId, delay: Duration) {
        self.state().distances.insert(machine, delay);
    }

    /// The number of writes on all connections so far.
    #[must_use]
    pub fn writes(&self) -> u64 {
        self.state().writes
    }

    /// Whether packets from one machine arrive at another one.
    #[must_use]
    pub fn is_open(&self, from: MachineId, to: MachineId) -> bool {
        self.state().is_open(from, to)
    }

    /// Waits until packets from one machine arrive at another one.
    pub async fn wait_until_open(&self, from: MachineId, to: MachineId) {
        loop {
            let changed = self.0.changed.notified();
            if self.is_open(from, to) {
                return;
            }
            changed.await;
        }
    }

    /// Breaks the connections that one machine has opened to another.
    pub fn break_all(&self, from: MachineId, to: MachineId) {
        self.state().break_all([from, to]);
    }

    /// Breaks an existing connection. Returns its ends, or `None` if there is no connection.
    pub fn break_one(&self, pick: u64) -> Option<(MachineId, MachineId)> {
        self.state().break_one(pick)
    }
}
