//! [`HostAddresses`]: the IP addresses of a broker's host name, and when to look the name up again.

use std::net::SocketAddr;
use std::time::Duration;

use super::connect_race::{ADDRESSES_MAX, ConnectRace, OtherClusters};
use crate::time::Instant;

/// The pause between two lookups of the name of a broker whose open connection is silent.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct HostAddresses {
    /// The addresses to try, and the sockets that are connecting.
    pub(super) race: ConnectRace,
    pub(super) other_clusters: OtherClusters,
    /// The address of the current or last connection.
    pub(super) connected: Option<SocketAddr>,
    /// The address of the last established connection that was lost. It is tried last.
    lost: Option<SocketAddr>,
    /// Whether a DNS lookup has no response yet.
    pub(super) is_resolving: bool,
    /// When the name may be looked up again while the host is silent.
    next_lookup_at: Instant,
    /// The earliest time at which the client may again close an open connection because the name
    /// has another address.
    pub(super) may_follow_name_at: Instant,
}

impl HostAddresses {
    /// Handles the end of a DNS lookup, whatever its result.
    pub(super) fn note_lookup(&mut self, now: Instant) {
        self.is_resolving = false;
        self.next_lookup_at = now + LOOKUP_INTERVAL;
    }

    /// Returns when the name of a silent host may be looked up again.
    pub(super) fn next_lookup_at(&self) -> Instant {
        if self.is_resolving {
            Instant::FAR_FUTURE
        } else {
            self.next_lookup_at.max(self.may_follow_name_at)
        }
    }

    /// Takes the addresses for the next attempt to connect.
    pub(super) fn set_resolved(&mut self, mut addresses: Vec<SocketAddr>) {
        addresses.truncate(ADDRESSES_MAX);
        self.other_clusters.resolved(&mut addresses);
        self.race.resolved(addresses, self.lost.take());
    }

    /// Handles the end of an established connection. If it has failed, the next attempt prefers
    /// another address.
    pub(super) fn note_end(&mut self, has_failed: bool) {
        self.lost = if has_failed { self.connected } else { None };
    }
}
