//! [`Network`]: decides when bytes may pass.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant};
use std::{io, thread};

use super::lock;

/// The most bytes that pass at once.
pub(super) const CHUNK_BYTES: usize = 128 << 10;
/// A narrow link carries smaller chunks, so that its bytes arrive evenly.
const CHUNKS_PER_SECOND: u32 = 25;
/// A narrow link makes up for a thread that wakes this late, but saves no bandwidth from a longer
/// pause.
const MAX_CATCH_UP: Duration = Duration::from_millis(20);

/// The properties of the network. All connections of a proxy share its bandwidth. The default is a
/// perfect link.
#[derive(Clone, Copy, Debug, Default)]
pub struct Link {
    /// Bytes per second to the brokers.
    pub uplink: Option<u32>,
    /// Bytes per second to the client.
    pub downlink: Option<u32>,
    /// The bandwidth is unlimited until the link has carried these bytes, in both directions
    /// together.
    pub fast_bytes: usize,
    /// The responses take all of this time, and the requests none. A client cannot tell that from
    /// two halves.
    pub round_trip: Duration,
    /// A larger request closes its connection.
    pub max_request_bytes: Option<usize>,
    /// The fault that the link has now.
    pub outage: Option<Outage>,
}

/// A fault of a [`Link`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outage {
    /// No connection moves bytes. They arrive after the outage, also if the client has closed the
    /// connection meanwhile.
    Silent,
    /// The same, only for the connections that were open when the outage began.
    OldConnectionsSilent,
    /// The same, only for the connections to the first broker of the bootstrap list.
    FirstBrokerSilent,
    /// Requests arrive, but their responses wait until the outage ends.
    ResponsesSilent,
    /// New connections are closed at once.
    Refused,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    ToBroker,
    ToClient,
}

/// What the network knows of a connection.
pub(super) struct Route {
    opened_at: Instant,
    is_to_first_broker: bool,
    /// Only changes under the lock of the network, so that a thread that waits for the end of an
    /// outage cannot miss it.
    is_closed: AtomicBool,
}

impl Route {
    pub(super) fn new(is_to_first_broker: bool) -> Self {
        Self { opened_at: Instant::now(), is_to_first_broker, is_closed: AtomicBool::new(false) }
    }

    fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Relaxed)
    }
}

pub(super) struct Network {
    state: Mutex<LinkState>,
    /// Notified when the link changes, and when a route is closed.
    changed: Condvar,
}

impl Network {
    pub(super) fn new(link: Link) -> Self {
        Self { state: Mutex::new(LinkState::new(link, Instant::now())), changed: Condvar::new() }
    }

    pub(super) fn link(&self) -> Link {
        lock(&self.state).link
    }

    pub(super) fn set_link(&self, link: Link) {
        let mut state = lock(&self.state);
        state.link = link;
        state.changed_at = Instant::now();
        self.changed.notify_all();
    }

    pub(super) fn close(&self, route: &Route) {
        let _state = lock(&self.state);
        route.is_closed.store(true, Ordering::Relaxed);
        self.changed.notify_all();
    }

    pub(super) fn carried_bytes(&self) -> usize {
        lock(&self.state).carried_bytes
    }

    /// Returns the most bytes that the next call of [`carry`](Self::carry) should get.
    pub(super) fn chunk_bytes(&self, direction: Direction) -> usize {
        match lock(&self.state).bandwidth(direction) {
            Some(bandwidth) => CHUNK_BYTES.min(bandwidth.div_ceil(CHUNKS_PER_SECOND) as usize),
            None => CHUNK_BYTES,
        }
    }

    /// Waits for the end of an outage, and then for the time that the link needs for these bytes.
    /// Fails if the route is closed.
    pub(super) fn carry(
        &self,
        route: &Route,
        direction: Direction,
        bytes: usize,
    ) -> io::Result<()> {
        let must_wait =
            |state: &mut LinkState| !route.is_closed() && state.is_silent(route, direction);
        let mut state = self
            .changed
            .wait_while(lock(&self.state), must_wait)
            .unwrap_or_else(PoisonError::into_inner);
        if route.is_closed() {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        let carried_at = state.reserve(direction, bytes, Instant::now());
        drop(state);
        sleep_until(carried_at);
        Ok(())
    }
}

struct LinkState {
    link: Link,
    changed_at: Instant,
    carried_bytes: usize,
    uplink_free_at: Instant,
    downlink_free_at: Instant,
}

impl LinkState {
    fn new(link: Link, now: Instant) -> Self {
        Self { link, changed_at: now, carried_bytes: 0, uplink_free_at: now, downlink_free_at: now }
    }

    fn is_silent(&self, route: &Route, direction: Direction) -> bool {
        match self.link.outage {
            None | Some(Outage::Refused) => false,
            Some(Outage::Silent) => true,
            Some(Outage::OldConnectionsSilent) => route.opened_at < self.changed_at,
            Some(Outage::FirstBrokerSilent) => route.is_to_first_broker,
            Some(Outage::ResponsesSilent) => direction == Direction::ToClient,
        }
    }

    fn bandwidth(&self, direction: Direction) -> Option<u32> {
        match direction {
            _ if self.carried_bytes < self.link.fast_bytes => None,
            Direction::ToBroker => self.link.uplink,
            Direction::ToClient => self.link.downlink,
        }
    }

    /// Queues the bytes behind those of all other connections, and returns when the link has sent
    /// them.
    fn reserve(&mut self, direction: Direction, bytes: usize, now: Instant) -> Instant {
        let bandwidth = self.bandwidth(direction);
        self.carried_bytes += bytes;
        let Some(bandwidth) = bandwidth else { return now };
        let free_at = match direction {
            Direction::ToBroker => &mut self.uplink_free_at,
            Direction::ToClient => &mut self.downlink_free_at,
        };
        *free_at =
            (*free_at).max(now - MAX_CATCH_UP) + Duration::from_secs(bytes as u64) / bandwidth;
        *free_at
    }
}

pub(super) fn sleep_until(time: Instant) {
    thread::sleep(time.saturating_duration_since(Instant::now()));
}

#[cfg(test)]
mod tests {
    use super::Direction::{ToBroker, ToClient};
    use super::*;

    #[test]
    fn bandwidth_applies_after_the_fast_bytes_and_idle_time_is_lost() {
        let start = Instant::now();
        let second = Duration::from_secs(1);
        let mut state =
            LinkState::new(Link { uplink: Some(500), fast_bytes: 500, ..Link::default() }, start);
        assert_eq!(state.reserve(ToBroker, 500, start), start);
        assert_eq!(state.reserve(ToBroker, 500, start), start + second);
        assert_eq!(state.reserve(ToBroker, 500, start), start + 2 * second);
        assert_eq!(state.reserve(ToClient, 500, start), start);
        assert_eq!(
            state.reserve(ToBroker, 500, start + 9 * second),
            start + 10 * second - MAX_CATCH_UP
        );
    }

    #[test]
    fn each_outage_silences_its_own_connections() {
        let changed_at = Instant::now();
        let old = Route { opened_at: changed_at - Duration::from_millis(1), ..Route::new(false) };
        let new_to_first = Route { opened_at: changed_at, ..Route::new(true) };
        let cases = [
            (&old, ToBroker),
            (&old, ToClient),
            (&new_to_first, ToBroker),
            (&new_to_first, ToClient),
        ];
        for (outage, expected) in [
            (Outage::Silent, [true, true, true, true]),
            (Outage::OldConnectionsSilent, [true, true, false, false]),
            (Outage::FirstBrokerSilent, [false, false, true, true]),
            (Outage::ResponsesSilent, [false, true, false, true]),
            (Outage::Refused, [false, false, false, false]),
        ] {
            let state =
                LinkState::new(Link { outage: Some(outage), ..Link::default() }, changed_at);
            assert_eq!(
                cases.map(|(route, direction)| state.is_silent(route, direction)),
                expected,
                "{outage:?}"
            );
        }
    }
}
