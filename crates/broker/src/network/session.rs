//! [`ConnectionSession`]: who is at the other end of a connection.

use std::net::SocketAddr;
use std::sync::Arc;

use crate::principal::Principal;

/// The client of a connection. A login replaces it; a request keeps the one that it arrived with.
#[derive(Debug, Clone)]
pub(crate) struct ConnectionSession {
    /// The client's address.
    pub(crate) address: SocketAddr,
    /// The listener that the client connected to.
    pub(crate) listener: Arc<str>,
    pub(crate) principal: Principal,
    /// Whether the client is a broker of this cluster. No user name and no ACL makes a client one.
    pub(crate) is_broker: bool,
}

impl ConnectionSession {
    /// The session of a client that has not logged in.
    pub(crate) fn anonymous(address: SocketAddr, listener: Arc<str>) -> Self {
        Self { address, listener, principal: Principal::anonymous(), is_broker: false }
    }
}
