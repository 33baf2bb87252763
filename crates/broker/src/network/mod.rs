//! [`SocketServer`]: reads requests from sockets and writes the responses.
//!
//! ```text
//! acceptor, one task for each listener
//!    └──► connection, one task each: ┌ reader ─ frames ─► RequestHandler ─► Reply ┐
//!                                    └ writer ◄─ bounded queue, in order ◄────────┘
//! ```
//!
//! Before its first request, a connection goes through TLS (`transport`) and SASL (`login`), which
//! limits the pending logins. `inter_broker` is the other end, for connections between brokers.
//!
//! Dropping the [`SocketServer`] ends its acceptors, and each acceptor ends its connections.

mod acceptor;
mod client_quotas;
mod connection;
mod connection_quotas;
#[cfg(any(test, feature = "simulation"))]
mod in_memory;
mod inter_broker;
mod listener_security;
mod login;
mod peer_log;
mod session;
#[cfg(any(test, feature = "simulation"))]
mod simulated;
#[cfg(test)]
mod tests;
mod transport;

use std::sync::Arc;

use bytes::Bytes;
use milena_protocol::Frame;
use tokio::sync::watch;

use crate::configs::{SharedConfigs, SocketConfig};
use crate::tasks::{BoxFuture, ClientMemory, Clock, MemoryReservation, TaskGate};

pub(crate) use acceptor::{BoundListener, SocketServer};
pub(crate) use client_quotas::{ClientQuota, ClientQuotaManager};
use connection_quotas::ConnectionQuotas;
pub(crate) use inter_broker::{
    BROKER_CLIENT_ID, BrokerConnector, ConnectionPool, InterBrokerConnection, ResponseTimeout,
};
pub(crate) use listener_security::{ListenerSecurity, SharedListenerSecurity};
use login::PendingLogins;
pub(crate) use peer_log::{LoggedName, PeerLog};
pub(crate) use session::{ClientSoftware, ConnectionSession};
#[cfg(any(test, feature = "simulation"))]
pub(crate) use simulated::SimulatedListener;

/// The response to a request. `None` for a produce request with acks=0.
pub(crate) type ResponseFrame = Result<Option<Frame>, CloseReason>;

/// The result of a request after everything is done that must happen before the next request of the
/// connection.
pub(crate) enum Reply {
    /// The response.
    Now(Option<Frame>),
    /// The response comes later. The future may wait for time and events, but not for another
    /// request of the connection. It is polled when all previous responses are written.
    Later(BoxFuture<'static, ResponseFrame>),
    /// Like `Later`, for a large response. The future reserves memory that is freed when the
    /// response is written. It starts only when all previous responses are written, so that a
    /// client that does not read them occupies no memory.
    InTurn(BoxFuture<'static, Result<(Frame, Option<MemoryReservation>), CloseReason>>),
}

impl From<Frame> for Reply {
    fn from(response: Frame) -> Self {
        Self::Now(Some(response))
    }
}

/// Why the broker closes a connection. Logged with the client's address.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct CloseReason(pub(crate) String);

/// Handles requests.
pub(crate) trait RequestHandler: Send + Sync + 'static {
    /// Handles one request. The next request of the connection starts when the future is done, so
    /// that changes happen in order. A request that has to wait returns [`Reply::Later`].
    fn handle(
        &self,
        session: Arc<ConnectionSession>,
        frame: Bytes,
    ) -> BoxFuture<'_, Result<Reply, CloseReason>>;

    /// The quotas of the clients, which also limit the rate of their new connections.
    fn client_quotas(&self) -> Option<&Arc<ClientQuotaManager>> {
        None
    }

    /// Learns that a connection was closed because of its client, for example after a failed TLS
    /// handshake or login.
    fn record_rejection(&self, _session: &ConnectionSession, _reason: &str) {}
}

/// Shared by all connections of a listener.
pub(crate) struct ListenerContext {
    handler: Arc<dyn RequestHandler>,
    config: SocketConfig,
    log: PeerLog,
    /// Shared by all listeners for clients.
    request_memory: Arc<ClientMemory>,
    quotas: Arc<ConnectionQuotas>,
    security: SharedListenerSecurity,
    pending_logins: PendingLogins,
    /// The source of the SCRAM users and of the dynamic limits.
    configs: SharedConfigs,
    clock: Clock,
    gate: TaskGate,
    /// True when no more requests may be read.
    stopping: watch::Receiver<bool>,
}

/// Waits until no more requests may be read.
async fn stopped(stopping: &mut watch::Receiver<bool>) {
    // An error means that the server was dropped.
    let _stopped = stopping.wait_for(|stop| *stop).await;
}
