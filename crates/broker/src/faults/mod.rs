//! The faults of an [`EmbeddedCluster`](crate::EmbeddedCluster).
//!
//! - `network`: the faults of the network.
//! - `stream`, `listener`, `listener_socket`, `link`: sockets with these faults.
//! - `machine`: faults of the disk and the clock.
//! - `intercept`, `make_response`: faults of single requests.
//! - `mocked_partitions`: the partitions of rdkafka's `MockCluster`.
//! - `guard`: [`FaultGuard`], which ends a fault.
//! - `client_activity`: the effect of faults on the clients.

mod client_activity;
mod guard;
mod intercept;
mod link;
mod listener;
mod listener_socket;
mod machine;
mod make_response;
mod mocked_partitions;
mod network;
mod stream;
#[cfg(test)]
mod tests;

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::Poll;

use tokio::net::TcpStream;

pub use self::client_activity::ClientStatus;
pub(crate) use self::client_activity::{ClientActivity, ClientTable};
pub use self::guard::FaultGuard;
pub(crate) use self::guard::Undo;
pub(crate) use self::intercept::{Action, BROKER_CLIENT_ID, ChangeResponse, Intercepted, Intercepts};
pub use self::intercept::{Intercept, InterceptAction};
use self::link::{Direction, Link};
pub(crate) use self::listener::FaultyListener;
pub(crate) use self::machine::{BrokerMachine, MachineFault};
pub(crate) use self::make_response::{InterceptedCall, MakeResponse, make_response};
pub use self::mocked_partitions::MockedPartition;
pub(crate) use self::network::{FaultyNetwork, NetFault, Throttle};
pub(crate) use self::stream::FaultyStream;
use self::stream::LinkState;

/// The faults of one broker. They stay when the broker restarts.
#[derive(Debug, Clone)]
pub(crate) struct BrokerFaults {
    pub(crate) host: Host,
    pub(crate) machine: Arc<BrokerMachine>,
    pub(crate) intercepts: Arc<Intercepts>,
    pub(crate) clients: Arc<ClientTable>,
}

impl BrokerFaults {
    /// Creates the faults of a broker in this network.
    pub(crate) fn new(broker: i32, network: Arc<FaultyNetwork>, intercepts: Arc<Intercepts>) -> Self {
        Self { host: Host { broker, network }, machine: Arc::default(), intercepts, clients: Arc::default() }
    }

    /// Creates a broker without faults in its own network.
    pub(crate) fn none(broker: i32) -> Self {
        Self::new(broker, Arc::default(), Arc::default())
    }
}

/// A broker's place in the network. All its sockets must be created here, and not with tokio, or the faults would not affect them.
#[derive(Debug, Clone)]
pub(crate) struct Host {
    broker: i32,
    network: Arc<FaultyNetwork>,
}

impl Host {
    /// Creates a broker in a network without faults.
    #[cfg(test)]
    pub(crate) fn alone(broker: i32) -> Self {
        Self { broker, network: Arc::default() }
    }

    /// Opens a listener.
    pub(crate) async fn bind(
        &self,
        name: &str,
        address: SocketAddr,
        is_for_clients: bool,
    ) -> io::Result<FaultyListener> {
        FaultyListener::bind(self, name, address, is_for_clients).await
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
        self.wait_until_connected(Link::Accepted { at: self.broker, is_for_clients: false }, Direction::In)
            .await;
    }

    async fn wait_until_connected(&self, link: Link, direction: Direction) {
        let mut link_state = LinkState::new(self.network.clone(), self.network.new_link(), link, direction);
        poll_fn(|context| if link_state.is_cut_off(context) { Poll::Pending } else { Poll::Ready(()) }).await;
    }
}
