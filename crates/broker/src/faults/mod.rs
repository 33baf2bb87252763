//! The faults of an [`EmbeddedCluster`](crate::EmbeddedCluster).
//!
//! Start with [`BrokerFaults`]. A fault affects the network, the machine (disk and clock) or single
//! requests, until its [`FaultGuard`] is dropped. The [`Journal`] records the faults, and what the
//! clients did meanwhile.

mod client_activity;
mod fetch_watch;
mod intercept;
pub(crate) mod journal;
mod machine;
mod network;
mod stream;
#[cfg(test)]
mod tests;

use std::future::poll_fn;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::{fmt, io};

use tokio::net::TcpStream;

use self::journal::Journal;
use self::network::{Direction, Link};
use self::stream::LinkState;

pub use self::client_activity::ClientStatus;
pub(crate) use self::client_activity::{ClientActivity, ClientTable};
pub(crate) use self::fetch_watch::{ClientFetch, FetchWatch};
pub(crate) use self::intercept::{
    Action, BROKER_CLIENT_ID, ChangeResponse, Intercepted, InterceptedCall, Intercepts,
    SelectedRequest,
};
pub use self::intercept::{Intercept, InterceptAction, MockedPartition};
pub(crate) use self::machine::{BrokerMachine, MachineFault};
pub(crate) use self::network::{FaultyNetwork, NetFault, Throttle};
pub(crate) use self::stream::{CutProbe, FaultyListener, FaultyStream};

/// The faults of one broker. They stay when the broker restarts.
#[derive(Debug, Clone)]
pub(crate) struct BrokerFaults {
    pub(crate) host: Host,
    pub(crate) machine: Arc<BrokerMachine>,
    pub(crate) intercepts: Arc<Intercepts>,
    pub(crate) clients: Arc<ClientTable>,
    pub(crate) journal: Arc<Journal>,
}

impl BrokerFaults {
    /// Creates the faults of a broker in this network.
    pub(crate) fn new(
        broker: i32,
        network: Arc<FaultyNetwork>,
        intercepts: Arc<Intercepts>,
    ) -> Self {
        Self {
            host: Host::new(broker, network),
            machine: Arc::default(),
            intercepts,
            clients: Arc::default(),
            journal: Arc::default(),
        }
    }

    /// Creates a broker without faults in its own network.
    pub(crate) fn none(broker: i32) -> Self {
        Self::new(broker, Arc::default(), Arc::default())
    }
}

/// A broker's place in the network. All its sockets must be created here, and not with tokio, or
/// the faults would not affect them.
#[derive(Debug, Clone)]
pub(crate) struct Host {
    broker: i32,
    network: Arc<FaultyNetwork>,
}

impl Host {
    pub(crate) fn new(broker: i32, network: Arc<FaultyNetwork>) -> Self {
        Self { broker, network }
    }

    /// Creates a broker in a network without faults.
    #[cfg(test)]
    pub(crate) fn alone(broker: i32) -> Self {
        Self { broker, network: Arc::default() }
    }

    /// Opens a listener.
    pub(crate) fn bind(
        &self,
        name: &str,
        address: SocketAddr,
        is_for_clients: bool,
    ) -> io::Result<FaultyListener> {
        FaultyListener::bind(self, name, address, is_for_clients)
    }

    /// Connects to another broker, or to this one. Hangs while a fault cuts the connection.
    pub(crate) async fn connect(&self, to: i32, host: &str, port: u16) -> io::Result<FaultyStream> {
        let link = Link::Connected { from: self.broker, to };
        for direction in [Direction::Out, Direction::In] {
            self.wait_until_connected(link, direction).await;
        }
        Ok(FaultyStream::new(&self.network, link, TcpStream::connect((host, port)).await?))
    }

    /// Whether the broker is in a black hole, so that it cannot reach the registry either.
    pub(crate) fn is_unreachable(&self) -> bool {
        self.network.is_black_hole(self.broker)
    }

    /// Waits until the broker is not in a black hole.
    pub(crate) async fn wait_until_reachable(&self) {
        let link = Link::Accepted { at: self.broker, is_for_clients: false };
        self.wait_until_connected(link, Direction::In).await;
    }

    async fn wait_until_connected(&self, link: Link, direction: Direction) {
        let mut link_state =
            LinkState::new(self.network.clone(), self.network.new_link(), link, direction);
        let poll = |context: &mut Context<'_>| {
            if link_state.is_cut_off(context) { Poll::Pending } else { Poll::Ready(()) }
        };
        poll_fn(poll).await;
    }
}

/// Ends a fault.
pub(crate) type Undo = Box<dyn FnOnce() + Send + Sync>;

/// An active fault of an [`EmbeddedCluster`](crate::EmbeddedCluster). It ends when this is dropped.
///
/// Several faults can be active: a broker is in a black hole until both of two black holes have
/// ended, and two delays add up. A guard may outlive its cluster, and does not keep any of its
/// resources.
#[must_use = "the fault ends when the guard is dropped: give it a name, or `keep` it"]
pub struct FaultGuard {
    what: String,
    undo: Vec<Undo>,
    hits: Option<Arc<AtomicU64>>,
}

impl fmt::Debug for FaultGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("FaultGuard").field(&self.what).finish()
    }
}

impl FaultGuard {
    pub(crate) fn new(what: String, undo: Vec<Undo>, hits: Option<Arc<AtomicU64>>) -> Self {
        Self { what, undo, hits }
    }

    /// Describes the fault, like its line in the log.
    #[must_use]
    pub fn description(&self) -> &str {
        &self.what
    }

    /// The number of requests that an intercept or a cut of a client has hit so far. `None` for
    /// other faults.
    #[must_use]
    pub fn hits(&self) -> Option<u64> {
        self.hits.as_ref().map(|hits| hits.load(Ordering::Relaxed))
    }

    /// Ends the fault, like dropping the guard.
    pub fn heal(self) {}

    /// Keeps the fault without a guard, until
    /// [`EmbeddedCluster::heal`](crate::EmbeddedCluster::heal) ends it.
    pub fn keep(mut self) {
        self.undo.clear();
    }
}

impl Drop for FaultGuard {
    fn drop(&mut self) {
        for undo in self.undo.drain(..) {
            undo();
        }
    }
}
