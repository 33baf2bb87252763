//! [`ConnectionSession`]: the identity of a connection's client.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;

use crate::configs::BrokerConfig;
use crate::faults::ClientActivity;
use crate::faults::journal::ConnectionTrace;
use crate::principal::Principal;

/// The maximum number of share sessions per connection. Real clients use one. The limit keeps a
/// connection from taking all of group.share.max.share.sessions.
const MAX_SHARE_SESSIONS: usize = 16;

/// The client of a connection. It does not change after the first login.
#[derive(Debug, Clone)]
pub(crate) struct ConnectionSession {
    /// The client's address.
    pub(crate) address: SocketAddr,
    /// The listener that the client connected to.
    pub(crate) listener: Arc<str>,
    /// The entry in the table of clients. Clones share it, because ApiVersions comes before the
    /// login.
    pub(crate) activity: Arc<OnceLock<Arc<ClientActivity>>>,
    pub(crate) trace: Arc<ConnectionTrace>,
    pub(crate) principal: Principal,
    /// Whether the client is a broker of this cluster. No user name and no ACL makes a client one.
    pub(crate) is_broker: bool,
    pub(crate) mute: ConnectionMute,
    /// Set by ApiVersions. Clones share it.
    pub(crate) software: Arc<OnceLock<ClientSoftware>>,
    /// Has a receiver as long as the broker reads requests from the connection.
    pub(crate) reading: watch::Sender<()>,
    /// One permit for each share session that the connection may open.
    pub(crate) share_sessions: Arc<Semaphore>,
}

/// Name and version of a client's library (KIP-511).
#[derive(Debug, Clone, Default)]
pub(crate) struct ClientSoftware {
    pub(crate) name: String,
    pub(crate) version: String,
}

impl ConnectionSession {
    /// The session of a client that has not logged in.
    pub(crate) fn anonymous(address: SocketAddr, listener: Arc<str>) -> Self {
        Self {
            address,
            listener,
            activity: Arc::default(),
            trace: Arc::default(),
            principal: Principal::anonymous(),
            is_broker: false,
            mute: ConnectionMute::default(),
            software: Arc::default(),
            reading: watch::Sender::default(),
            share_sessions: Arc::new(Semaphore::new(MAX_SHARE_SESSIONS)),
        }
    }

    /// Whether the client has connected to the
    /// [`tool_listener`](crate::EmbeddedClusterBuilder::tool_listener).
    pub(crate) fn is_tool(&self, config: &BrokerConfig) -> bool {
        config.tool_listener_name.as_deref() == Some(&*self.listener)
    }
}

/// The time until which the broker reads no request of a throttled connection. Clones share it.
/// Kafka: `ThrottledChannel`.
#[derive(Debug, Clone, Default)]
pub(crate) struct ConnectionMute(Arc<Mutex<Option<Instant>>>);

impl ConnectionMute {
    /// Mutes the connection for at least `time` from now.
    pub(crate) fn extend(&self, time: Duration) {
        if !time.is_zero() {
            let mut until = self.0.lock();
            *until = (*until).max(Some(Instant::now() + time));
        }
    }

    /// Returns the end of the mute; `None` if the connection is not muted.
    pub(super) fn ends_at(&self) -> Option<Instant> {
        self.0.lock().filter(|until| *until > Instant::now())
    }
}
