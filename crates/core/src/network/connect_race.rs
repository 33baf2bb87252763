//! [`ConnectRace`]: parallel connection attempts to all addresses of a host (RFC 8305).
//!
//! Kafka's clients try one address after the other, each for up to
//! socket.connection.setup.timeout.ms, which grows to 30 s. Here the next address starts while the
//! earlier attempts continue. If no address responds, one of them is tried again every second.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use super::ConnectionId;
use crate::time::Instant;

/// The maximum number of addresses to try per host. Protects against a faulty DNS response.
pub(super) const ADDRESSES_MAX: usize = 64;

/// If an address does not respond within this time, the next one is tried in parallel (RFC 8305).
const ADDRESS_STAGGER: Duration = Duration::from_millis(250);

/// If no address responds, one of them is tried again at this interval. TCP itself repeats lost
/// packets at growing intervals, and would notice late that a host is back.
const ANEW_INTERVAL: Duration = Duration::from_secs(1);

/// A socket that is connecting.
#[derive(Clone, Copy, Debug)]
struct SocketAttempt {
    connection: ConnectionId,
    address: SocketAddr,
}

/// The connection attempts to one host.
#[derive(Debug, Default)]
pub(super) struct ConnectRace {
    /// The addresses from the last DNS lookup that were not tried yet.
    untried: VecDeque<SocketAddr>,
    /// The addresses that were tried. The first one is the next to be tried again.
    tried: VecDeque<SocketAddr>,
    /// The sockets that are connecting, in the order in which they were started.
    attempts: Vec<SocketAttempt>,
    /// The attempt that tries an address again. The next such attempt replaces it.
    retry_connection: Option<ConnectionId>,
    /// When to start the next attempt.
    next_at: Option<Instant>,
}

impl ConnectRace {
    /// Takes the addresses from the DNS lookup, and moves the address `last` to the end.
    pub(super) fn resolved(&mut self, addresses: Vec<SocketAddr>, last: Option<SocketAddr>) {
        self.tried.clear();
        self.untried = addresses.into_iter().take(ADDRESSES_MAX).collect();

        if let Some(last) = last
            && let Some(at) = self.untried.iter().position(|address| *address == last)
        {
            let last = self.untried.remove(at);
            self.untried.extend(last);
        }
    }

    /// Takes the addresses of a lookup during the race. Returns whether one of them is new.
    pub(super) fn update(&mut self, addresses: &[SocketAddr]) -> bool {
        let is_new = |address: &&SocketAddr| {
            !self.tried.contains(address) && !self.untried.contains(address)
        };
        let room = ADDRESSES_MAX.saturating_sub(self.attempts.len());
        let new: Vec<SocketAddr> = addresses.iter().filter(is_new).take(room).copied().collect();
        if new.is_empty() {
            return false;
        }

        self.tried.retain(|address| addresses.contains(address));
        self.untried.retain(|address| addresses.contains(address));
        self.untried.extend(new);
        true
    }

    /// Whether an address was not tried yet.
    pub(super) fn has_untried(&self) -> bool {
        !self.untried.is_empty()
    }

    /// Whether no socket is connecting.
    pub(super) fn is_empty(&self) -> bool {
        self.attempts.is_empty()
    }

    /// The sockets that are connecting.
    pub(super) fn sockets(&self) -> impl Iterator<Item = ConnectionId> {
        self.attempts.iter().map(|attempt| attempt.connection)
    }

    /// When to call [`next`](Self::next), or [`next_retry`](Self::next_retry) if all addresses were
    /// tried.
    pub(super) fn next_at(&self) -> Instant {
        self.next_at.unwrap_or(Instant::FAR_FUTURE)
    }

    /// Takes the next address that was not tried yet.
    pub(super) fn next(&mut self, now: Instant) -> Option<SocketAddr> {
        let address = self.untried.pop_front()?;
        self.tried.push_back(address);

        let delay = if self.untried.is_empty() { ANEW_INTERVAL } else { ADDRESS_STAGGER };
        self.next_at = Some(now + delay);
        Some(address)
    }

    /// Takes the next address to try again, and the socket of the previous such attempt, which the
    /// caller closes.
    pub(super) fn next_retry(
        &mut self,
        now: Instant,
    ) -> Option<(SocketAddr, Option<ConnectionId>)> {
        let before = self.retry_connection.take();
        self.attempts.retain(|attempt| Some(attempt.connection) != before);

        let address = self.tried.pop_front()?;
        self.tried.push_back(address);
        self.next_at = Some(now + ANEW_INTERVAL);
        Some((address, before))
    }

    /// Adds the socket that connects to an address from [`next`](Self::next).
    pub(super) fn began(&mut self, connection: ConnectionId, address: SocketAddr) {
        self.attempts.push(SocketAttempt { connection, address });
    }

    /// Adds the socket that connects to an address from [`next_retry`](Self::next_retry).
    pub(super) fn record_retry(&mut self, connection: ConnectionId, address: SocketAddr) {
        self.began(connection, address);
        self.retry_connection = Some(connection);
    }

    /// Ends the race, because a socket is connected. Returns its address and the other sockets,
    /// which the caller closes.
    pub(super) fn won(&mut self, winner: ConnectionId) -> (Option<SocketAddr>, Vec<ConnectionId>) {
        let attempt = self.attempts.iter().find(|attempt| attempt.connection == winner);
        let address = attempt.map(|attempt| attempt.address);

        self.attempts.retain(|attempt| attempt.connection != winner);
        self.untried.clear();
        (address, self.end())
    }

    /// Handles a failed attempt. Returns whether to wait for the other attempts before trying the
    /// next address.
    pub(super) fn lost(&mut self, loser: ConnectionId) -> bool {
        let was_last = self.attempts.last().is_some_and(|attempt| attempt.connection == loser);
        self.attempts.retain(|attempt| attempt.connection != loser);
        self.retry_connection.take_if(|retry_connection| *retry_connection == loser);

        // The next address would have waited only for the newest attempt, so it can start at once
        // if that one has failed.
        let is_next_due = was_last && self.has_untried();
        !is_next_due && !self.attempts.is_empty()
    }

    /// Removes the attempt that was started last. The caller closes its socket.
    pub(super) fn give_up_last(&mut self) -> Option<ConnectionId> {
        self.attempts.pop().map(|attempt| attempt.connection)
    }

    /// Ends the race. The caller closes the returned sockets. Addresses that were not tried remain
    /// for the next race.
    pub(super) fn end(&mut self) -> Vec<ConnectionId> {
        self.next_at = None;
        self.retry_connection = None;
        self.attempts.drain(..).map(|attempt| attempt.connection).collect()
    }
}

/// Another cluster that a host has reported.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OtherCluster<'a> {
    pub(crate) id: &'a Arc<str>,
    /// Whether all addresses of the host have reported this id. One name often lists all brokers.
    pub(crate) is_at_all_addresses: bool,
}

/// The addresses from the last DNS lookup, each with the other cluster that it has reported
/// (behaviour metadata_61).
#[derive(Debug, Default)]
pub(super) struct OtherClusters(Vec<AddressReport>);

#[derive(Debug)]
struct AddressReport {
    address: SocketAddr,
    /// The id of the other cluster, if the address has reported one.
    cluster_id: Option<Arc<str>>,
}

impl OtherClusters {
    /// Takes the addresses of a new lookup. Moves those of other clusters to the end, so that each
    /// address gets its turn.
    pub(super) fn resolved(&mut self, addresses: &mut [SocketAddr]) {
        addresses.sort_by_key(|address| self.id_at(*address).is_some());

        let report = |&address: &SocketAddr| AddressReport {
            address,
            cluster_id: self.id_at(address).cloned(),
        };
        self.0 = addresses.iter().map(report).collect();
    }

    pub(super) fn note(&mut self, address: SocketAddr, id: &Arc<str>) {
        for report in self.0.iter_mut().filter(|report| report.address == address) {
            report.cluster_id = Some(Arc::clone(id));
        }
    }

    pub(super) fn clear(&mut self) {
        self.0.iter_mut().for_each(|report| report.cluster_id = None);
    }

    pub(super) fn reported(&self) -> Option<OtherCluster<'_>> {
        let first = self.0.iter().find(|report| report.cluster_id.is_some())?;
        let id = first.cluster_id.as_ref()?;

        // Compare only the addresses of the same family, because brokers often listen on just one.
        // For example, `localhost` may answer on 127.0.0.1 and refuse on ::1.
        let mut family =
            self.0.iter().filter(|report| report.address.is_ipv4() == first.address.is_ipv4());
        let is_at_all_addresses = family.all(|report| report.cluster_id.as_ref() == Some(id));
        Some(OtherCluster { id, is_at_all_addresses })
    }

    fn id_at(&self, address: SocketAddr) -> Option<&Arc<str>> {
        self.0.iter().find(|report| report.address == address)?.cluster_id.as_ref()
    }
}
