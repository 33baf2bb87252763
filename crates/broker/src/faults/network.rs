//! [`FaultyNetwork`]: the network of a cluster with its faults, between the brokers and to their
//! clients.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use parking_lot::Mutex;
use socket2::{Domain, SockRef, Socket, Type};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::Instant;

use crate::os;
use crate::tasks::MAX_TIMEOUT;

/// A fault of the network.
#[derive(Debug, Clone)]
pub(crate) enum NetFault {
    /// No packet reaches the broker, and none of its packets arrives.
    BlackHole(i32),
    /// Packets from one broker to another are lost.
    OneWay { from: i32, to: i32 },
    /// The broker is cut off from clients.
    Clients(i32),
    /// The broker receives all data later by this time.
    Delay(i32, Duration),
    /// Limits the throughput of all connections of the broker, in each direction.
    Throttle(i32, Arc<Throttle>),
}

impl NetFault {
    /// Whether the fault affects this broker, alone or together with another one.
    fn concerns(&self, id: i32) -> bool {
        match self {
            Self::BlackHole(broker)
            | Self::Clients(broker)
            | Self::Delay(broker, _)
            | Self::Throttle(broker, _) => *broker == id,
            Self::OneWay { from, to } => [from, to].contains(&&id),
        }
    }

    fn cuts(&self, link: Link, direction: Direction) -> bool {
        match (self, link) {
            (Self::BlackHole(id), Link::Accepted { at, .. }) => *id == at,
            (Self::BlackHole(id), Link::Connected { from, to }) => [from, to].contains(id),
            (Self::Clients(id), Link::Accepted { at, is_for_clients }) => {
                is_for_clients && *id == at
            }
            (Self::OneWay { from: sender, to: receiver }, Link::Connected { from, to }) => {
                match direction {
                    Direction::Out => (*sender, *receiver) == (from, to),
                    Direction::In => (*sender, *receiver) == (to, from),
                }
            }
            _ => false,
        }
    }
}

/// The effect of all faults on one direction of a connection.
#[derive(Debug, Clone, Default)]
pub(super) struct FaultEffect {
    pub(super) is_cut: bool,
    pub(super) delay: Duration,
    pub(super) throttles: Vec<Arc<Throttle>>,
}

impl FaultEffect {
    pub(super) fn has_no_effect(&self) -> bool {
        !self.is_cut && self.delay.is_zero() && self.throttles.is_empty()
    }
}

/// A network with its faults. Without faults, a connection costs one atomic load for each read and
/// write.
#[derive(Debug, Default)]
pub(crate) struct FaultyNetwork {
    /// Increases with each fault that starts or ends. Changes under the lock.
    version: AtomicU64,
    next_link: AtomicU64,
    state: Mutex<NetworkState>,
}

pub(super) type FaultId = u64;
pub(super) type LinkId = u64;

#[derive(Debug, Default)]
struct NetworkState {
    last_fault: FaultId,
    faults: BTreeMap<FaultId, NetFault>,
    /// Wakers of connections that wait for the end of a fault.
    waiting: HashMap<(LinkId, Direction), Waker>,
    listeners: Vec<Weak<ListenerSocket>>,
    /// Connections and listeners that a broker has closed while they were cut off. They stay open,
    /// because the other end must not notice it before the fault ends.
    unclosed: Vec<(Link, TcpStream)>,
    unclosed_listeners: Vec<Arc<ListenerSocket>>,
}

impl FaultyNetwork {
    pub(crate) fn begin(&self, fault: NetFault) -> FaultId {
        self.change(|state| {
            state.last_fault += 1;
            state.faults.insert(state.last_fault, fault);
            state.last_fault
        })
    }

    pub(crate) fn end(&self, id: FaultId) {
        self.change(|state| {
            state.faults.remove(&id);
        });
    }

    /// Ends all faults of one broker, or of all.
    pub(crate) fn heal(&self, broker: Option<i32>) {
        self.change(|state| match broker {
            Some(id) => state.faults.retain(|_, fault| !fault.concerns(id)),
            None => state.faults.clear(),
        });
    }

    pub(crate) fn is_black_hole(&self, broker: i32) -> bool {
        // Called with each heartbeat. Usually there is no fault.
        let state = self.state.lock();
        state.faults.values().any(|fault| matches!(fault, NetFault::BlackHole(id) if *id == broker))
    }

    /// Descriptions of the faults that affect a broker.
    pub(crate) fn describe(&self, broker: i32) -> Vec<String> {
        let state = self.state.lock();
        let mine = state.faults.values().filter(|fault| fault.concerns(broker));
        mine.map(|fault| match fault {
            NetFault::BlackHole(_) => "black hole".to_owned(),
            NetFault::OneWay { from, to } => format!("{from} does not reach {to}"),
            NetFault::Clients(_) => "cut off from clients".to_owned(),
            NetFault::Delay(_, delay) => format!("delayed by {delay:?}"),
            NetFault::Throttle(_, throttle) => {
                format!("throttled to {} B/s", throttle.bytes_per_second)
            }
        })
        .collect()
    }

    /// Changes the faults and wakes all connections. When this returns, listeners have stopped or
    /// resumed accepting connections.
    fn change<T>(&self, change: impl FnOnce(&mut NetworkState) -> T) -> T {
        let mut state = self.state.lock();
        let response = change(&mut state);
        self.version.fetch_add(1, Ordering::Release);

        let NetworkState { faults, unclosed, unclosed_listeners, listeners, .. } = &mut *state;
        let is_cut = |link, direction| faults.values().any(|fault| fault.cuts(link, direction));
        let is_silent = |link| is_cut(link, Direction::In) || is_cut(link, Direction::Out);
        unclosed.retain(|(link, _)| is_silent(*link));

        // First close the listeners of dead brokers, so that they do not accept connections again
        // for a moment.
        unclosed_listeners.retain(|listener| is_silent(listener.link()));
        listeners.retain(|listener| match listener.upgrade() {
            Some(listener) => {
                listener.block_connections(is_silent(listener.link()));
                true
            }
            None => false,
        });

        let waiting = std::mem::take(&mut state.waiting);
        drop(state);
        waiting.into_values().for_each(Waker::wake);
        response
    }

    /// Whether a fault cuts a connection in any direction.
    pub(super) fn is_silent(&self, link: Link) -> bool {
        is_silent(&self.state.lock(), link)
    }

    pub(super) fn new_link(&self) -> LinkId {
        self.next_link.fetch_add(1, Ordering::Relaxed)
    }

    pub(super) fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    /// The effect of the faults on one direction of a connection, with the version of the faults.
    pub(super) fn effect(&self, link: Link, direction: Direction) -> (u64, FaultEffect) {
        let state = self.state.lock();
        (self.version.load(Ordering::Acquire), effect_on(&state, link, direction))
    }

    /// Wakes a connection when the faults change. Returns false if they have changed since version
    /// `seen`.
    pub(super) fn wait(&self, seen: u64, key: (LinkId, Direction), waker: &Waker) -> bool {
        let mut state = self.state.lock();
        if self.version.load(Ordering::Acquire) != seen {
            return false;
        }

        state.waiting.insert(key, waker.clone());
        true
    }

    pub(super) fn forget(&self, id: LinkId) {
        let mut state = self.state.lock();
        for direction in [Direction::In, Direction::Out] {
            state.waiting.remove(&(id, direction));
        }
    }

    /// Closes a connection, or keeps it open until the other end can notice it.
    pub(super) fn close_connection(&self, link: Link, socket: TcpStream) {
        let mut state = self.state.lock();
        if is_silent(&state, link) {
            state.unclosed.push((link, socket));
        }
    }

    /// Registers a listener. Blocks its connections if it is cut off.
    pub(super) fn add_listener(&self, listener: &Arc<ListenerSocket>) {
        let mut state = self.state.lock();
        listener.block_connections(is_silent(&state, listener.link()));
        state.listeners.push(Arc::downgrade(listener));
    }

    /// Closes a listener like [`close_connection`](Self::close_connection).
    pub(super) fn close_listener(&self, listener: Arc<ListenerSocket>) {
        let mut state = self.state.lock();
        if is_silent(&state, listener.link()) {
            state.unclosed_listeners.push(listener);
        }
    }

    /// Returns a listener that was kept open, for the restarted broker.
    pub(super) fn take_unclosed_listener(
        &self,
        broker: i32,
        name: &str,
    ) -> Option<Arc<ListenerSocket>> {
        let unclosed = &mut self.state.lock().unclosed_listeners;
        let found = unclosed.iter().position(|listener| listener.is(broker, name))?;
        Some(unclosed.swap_remove(found))
    }
}

fn is_silent(state: &NetworkState, link: Link) -> bool {
    let cuts =
        |fault: &NetFault| fault.cuts(link, Direction::In) || fault.cuts(link, Direction::Out);
    state.faults.values().any(cuts)
}

fn effect_on(state: &NetworkState, link: Link, direction: Direction) -> FaultEffect {
    let mut effect = FaultEffect::default();
    for fault in state.faults.values() {
        effect.is_cut |= fault.cuts(link, direction);
        match fault {
            NetFault::Delay(id, delay) if *id == link.owner() && direction == Direction::In => {
                effect.delay = effect.delay.saturating_add(*delay).min(MAX_TIMEOUT);
            }
            NetFault::Throttle(id, throttle) if *id == link.owner() => {
                effect.throttles.push(throttle.clone());
            }
            _ => {}
        }
    }
    effect
}

/// A line with limited throughput. It transfers data in chunks.
#[derive(Debug)]
pub(crate) struct Throttle {
    bytes_per_second: u64,
    /// When the line is free again, for each direction.
    free_at: Mutex<[Option<Instant>; 2]>,
}

impl Throttle {
    pub(crate) fn new(bytes_per_second: u64) -> Self {
        Self { bytes_per_second: bytes_per_second.max(1), free_at: Mutex::default() }
    }

    /// Size of a chunk: the data of 20 ms, within reasonable limits.
    pub(super) fn chunk_size(&self) -> usize {
        usize::try_from((self.bytes_per_second / 50).clamp(1, 64 * 1024)).unwrap_or(1)
    }

    pub(super) fn free_at(&self, direction: Direction) -> Option<Instant> {
        self.free_at.lock()[direction as usize]
    }

    pub(super) fn charge(&self, direction: Direction, bytes: usize, now: Instant) {
        let took = Duration::from_secs_f64(bytes as f64 / self.bytes_per_second as f64);
        let free_at = &mut self.free_at.lock()[direction as usize];
        *free_at = Some(free_at.map_or(now, |at| at.max(now)) + took);
    }
}

/// The ends of a connection, as known by the end that checks for faults. A connection between
/// brokers has two such ends, but only the one that opened it knows both brokers.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Link {
    Accepted { at: i32, is_for_clients: bool },
    Connected { from: i32, to: i32 },
}

impl Link {
    pub(super) fn owner(self) -> i32 {
        match self {
            Self::Accepted { at, .. } => at,
            Self::Connected { from, .. } => from,
        }
    }
}

/// The direction of data, seen from the same end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Direction {
    In,
    Out,
}

/// The length of the accept queue, which is Linux's default maximum. With tokio's 128, clients that
/// connect together wait a second for the retry of their SYN.
const BACKLOG: i32 = os::backlog(4096);
/// The backlog while connections are blocked. With 0, the kernel would assume a SYN flood.
const BLOCKED_BACKLOG: i32 = 1;
/// Number of connections that fill the queue: one more than the backlog, and others in case one is
/// being accepted at this moment.
const FILLERS: usize = 4;

/// A listening socket. It outlives a broker that is killed in a black hole, because clients must
/// not see a closed port.
#[derive(Debug)]
pub(super) struct ListenerSocket {
    name: String,
    link: Link,
    socket: TcpListener,
    /// The connections that fill the queue while connections are blocked.
    fillers: Mutex<Option<Vec<Socket>>>,
}

impl ListenerSocket {
    pub(super) fn bind(name: &str, link: Link, address: SocketAddr) -> io::Result<Self> {
        let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
        // Allows a port that is in TIME_WAIT. On Windows this option would let another program take
        // the port.
        socket.set_reuse_address(cfg!(unix))?;
        socket.set_nonblocking(true)?;
        socket.bind(&address.into())?;
        // Windows takes the backlog only from the first `listen`.
        socket.listen(BACKLOG)?;

        let socket = TcpListener::from_std(socket.into())?;
        Ok(Self { name: name.to_owned(), link, socket, fillers: Mutex::default() })
    }

    pub(super) fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    pub(super) fn poll_accept(
        &self,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<(TcpStream, SocketAddr)>> {
        self.socket.poll_accept(context)
    }

    pub(super) fn link(&self) -> Link {
        self.link
    }

    pub(super) fn is(&self, broker: i32, name: &str) -> bool {
        matches!(self.link, Link::Accepted { at, .. } if at == broker) && self.name == name
    }

    /// Blocks new connections by filling the accept queue, so that the kernel ignores each SYN; or
    /// allows them again.
    ///
    /// Only Linux does that. On other systems, new connections are established, and wait in the
    /// queue without a response.
    pub(super) fn block_connections(&self, is_blocked: bool) {
        let mut fillers = self.fillers.lock();
        if !os::FULL_BACKLOG_IS_SILENT || is_blocked == fillers.is_some() {
            return;
        }

        let socket = SockRef::from(&self.socket);
        let backlog = if is_blocked { BLOCKED_BACKLOG } else { BACKLOG };
        if let Err(error) = socket.listen(backlog) {
            tracing::warn!(
                %error,
                "cannot block new connections: they will be accepted, but stay silent"
            );
        }

        *fillers = is_blocked.then(|| (0..FILLERS).filter_map(|_| self.filler().ok()).collect());
    }

    fn filler(&self) -> io::Result<Socket> {
        let address = self.socket.local_addr()?;
        let filler = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
        filler.set_nonblocking(true)?;
        // Returns an error, because the connection is in progress.
        let _in_progress = filler.connect(&address.into());
        Ok(filler)
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn burst_of_connections_fits_into_the_backlog() {
        let link = Link::Accepted { at: 1, is_for_clients: true };
        let listener = ListenerSocket::bind("test", link, ([127, 0, 0, 1], 0).into()).unwrap();
        let system_limit =
            std::fs::read_to_string("/proc/sys/net/core/somaxconn").unwrap_or_default();
        for _ in 0..system_limit.trim().parse().unwrap_or(128).min(300) {
            std::net::TcpStream::connect_timeout(
                &listener.local_addr().unwrap(),
                Duration::from_secs(30),
            )
            .unwrap();
        }
    }
}
