//! [`Proxy`]: the network between one client and the brokers, for the hard worlds and for the
//! benchmarks.
//!
//! The proxy has a port for each broker, and puts its own addresses into the responses that name a
//! broker. So no client goes around it, and any number of proxies can share a cluster. It reads the
//! frames of Kafka's protocol, so it only works without TLS.
//!
//! A [`Link`] describes the network, and can change at any time. `connection.rs` moves the bytes of
//! one connection, and asks the shared `Network` when they may pass. It uses threads, because
//! tokio's timers would add up to a millisecond to each delay.

mod connection;
mod network;
#[cfg(test)]
mod tests;
mod traffic;

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use socket2::{Domain, Socket, Type};

use self::connection::{AddressMap, ProxiedConnection};
use self::network::Network;
pub use self::network::{Link, Outage};
pub use self::traffic::{Arrival, Traffic};

const SMALL_BUFFER_BYTES: usize = 32 << 10;
const ETHERNET_SEGMENT_BYTES: u32 = 1_448;

/// Where and how a proxy listens. Unlike the [`Link`], this cannot change later.
#[derive(Clone, Copy, Debug)]
pub struct ListenOptions<'a> {
    /// With several brokers, the port must be 0, so that the system chooses one for each.
    pub address: SocketAddr,
    /// The name that clients are told. It must be as long as the brokers' host, because it replaces
    /// that host within their responses.
    pub host: &'a str,
    /// Gives the proxy's sockets a receive buffer of 32 KiB. The bytes for a narrow link then wait
    /// in the client's socket, as they do in a real network. The large buffers of loopback would
    /// hide them from the client.
    pub has_small_buffer: bool,
    /// Limits TCP's segments to those of Ethernet. Linux sizes the client's send buffer by the
    /// segments, so that buffer gets smaller too.
    pub has_small_segments: bool,
}

impl Default for ListenOptions<'_> {
    fn default() -> Self {
        Self {
            address: (Ipv4Addr::LOCALHOST, 0).into(),
            host: "127.0.0.1",
            has_small_buffer: false,
            has_small_segments: false,
        }
    }
}

/// A proxy in front of all brokers of a cluster. Dropping it closes its listeners and its
/// connections.
pub struct Proxy {
    host: String,
    addresses: Vec<SocketAddr>,
    shared: Arc<ProxyState>,
    connections: Arc<OpenConnections>,
}

struct OpenConnections {
    /// A connection is dropped when the last of its threads ends.
    all: Mutex<Vec<Weak<ProxiedConnection>>>,
    is_proxy_dropped: AtomicBool,
}

/// What all connections of a proxy share.
struct ProxyState {
    network: Network,
    address_map: AddressMap,
    traffic: Mutex<Traffic>,
}

impl Proxy {
    /// Starts a proxy for the brokers in `bootstrap`, which must list each of them as it advertises
    /// itself, with an IP address.
    ///
    /// # Errors
    /// If an address or the host is invalid, or the proxy cannot listen.
    pub fn start(bootstrap: &str, link: Link, options: ListenOptions<'_>) -> Result<Self> {
        let ListenOptions { host, .. } = options;
        let mut listeners = Vec::new();
        let mut addresses = Vec::new();
        let mut address_map = AddressMap::default();
        for broker in bootstrap.split(',') {
            let broker: SocketAddr =
                broker.parse().with_context(|| format!("`{broker}` is not IP:PORT"))?;
            let broker_host = broker.ip().to_string();
            ensure!(host.len() == broker_host.len(), "`{host}` must be as long as `{broker_host}`");
            let listener =
                listen(options).with_context(|| format!("cannot listen at {}", options.address))?;
            let address = listener.local_addr()?;
            address_map.add((&broker_host, broker.port()), (host, address.port()));
            addresses.push(address);
            listeners.push((listener, broker));
        }
        let shared = Arc::new(ProxyState {
            network: Network::new(link),
            address_map,
            traffic: Mutex::default(),
        });
        let connections = Arc::new(OpenConnections {
            all: Mutex::default(),
            is_proxy_dropped: AtomicBool::new(false),
        });
        for (index, (listener, broker)) in listeners.into_iter().enumerate() {
            let shared = Arc::clone(&shared);
            let connections = Arc::clone(&connections);
            thread::spawn(move || accept(&listener, broker, index == 0, &shared, &connections));
        }
        Ok(Self { host: host.to_owned(), addresses, shared, connections })
    }

    /// Returns the bootstrap list for clients.
    #[must_use]
    pub fn bootstrap(&self) -> String {
        let addresses =
            self.addresses.iter().map(|address| format!("{}:{}", self.host, address.port()));
        addresses.collect::<Vec<_>>().join(",")
    }

    /// Returns the address at which the proxy listens for the first broker.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.addresses[0]
    }

    /// Changes the network, also for the open connections.
    pub fn set_link(&self, link: Link) {
        self.shared.network.set_link(link);
    }

    /// Closes all connections at once. The bytes that are on their way are lost.
    pub fn close_connections(&self) {
        let connections = lock(&self.connections.all);
        connections.iter().filter_map(Weak::upgrade).for_each(|connection| connection.close());
    }

    /// Whether a connection is open, or still has requests for a broker after its client has closed
    /// it.
    #[must_use]
    pub fn has_connections(&self) -> bool {
        lock(&self.connections.all).iter().any(|connection| connection.strong_count() > 0)
    }

    /// Returns the bytes that the link has carried in both directions.
    #[must_use]
    pub fn carried_bytes(&self) -> usize {
        self.shared.network.carried_bytes()
    }

    /// Returns what the proxy has seen so far.
    #[must_use]
    pub fn traffic(&self) -> Traffic {
        *lock(&self.shared.traffic)
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.connections.is_proxy_dropped.store(true, Ordering::SeqCst);
        self.close_connections();
        for address in &self.addresses {
            // This wakes the listener's thread.
            _ = TcpStream::connect_timeout(address, Duration::from_secs(1));
        }
    }
}

fn listen(options: ListenOptions<'_>) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(options.address), Type::STREAM, None)?;
    if options.has_small_buffer {
        socket.set_recv_buffer_size(SMALL_BUFFER_BYTES)?;
    }
    if options.has_small_segments {
        socket.set_tcp_mss(ETHERNET_SEGMENT_BYTES)?;
    }
    socket.bind(&options.address.into())?;
    socket.listen(128)?;
    Ok(socket.into())
}

/// Connects the clients of one listener to its broker, until the proxy is dropped.
fn accept(
    listener: &TcpListener,
    broker: SocketAddr,
    is_first_broker: bool,
    shared: &Arc<ProxyState>,
    connections: &OpenConnections,
) {
    let is_proxy_dropped = || connections.is_proxy_dropped.load(Ordering::SeqCst);
    for client in listener.incoming().take_while(|_| !is_proxy_dropped()).flatten() {
        lock(&shared.traffic).record_connection();
        if shared.network.link().outage == Some(Outage::Refused) {
            continue;
        }
        // If the broker is down, the client sees a connection that is closed at once.
        let Ok(connection) = ProxiedConnection::start(shared, client, broker, is_first_broker)
        else {
            continue;
        };
        let mut all = lock(&connections.all);
        all.retain(|connection| connection.strong_count() > 0);
        all.push(Arc::downgrade(&connection));
        // A drop of the proxy since the `accept` has not found this connection in the list.
        if is_proxy_dropped() {
            connection.close();
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
