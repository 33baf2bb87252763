//! [`IdCounters`]: numbers the sockets and the requests of a client.

use crate::network::{ConnectionId, RequestOwner, RequestToken};

/// The ids that the client has used last.
#[derive(Debug)]
pub(super) struct IdCounters {
    last_connection: u64,
    last_correlation: i32,
    last_token: u64,
}

impl IdCounters {
    pub(super) fn new() -> Self {
        Self { last_connection: 0, last_correlation: -1, last_token: 0 }
    }

    /// Returns the id for a new socket. No id is used twice, so a late event of a closed socket
    /// cannot be taken for one of its successor.
    pub(super) fn next_connection(&mut self) -> ConnectionId {
        self.last_connection += 1;
        ConnectionId(self.last_connection)
    }

    /// Returns the correlation id for the header of a request. The ids start at 0, and start there
    /// again after `i32::MAX`.
    pub(super) fn next_correlation(&mut self) -> i32 {
        self.last_correlation = self.last_correlation.checked_add(1).unwrap_or(0);
        self.last_correlation
    }

    /// Returns the token by which `owner` recognises the result of a request. Unlike a correlation
    /// id, it is never used again.
    pub(super) fn next_token(&mut self, owner: RequestOwner) -> RequestToken {
        self.last_token += 1;
        RequestToken { owner, number: self.last_token }
    }
}
