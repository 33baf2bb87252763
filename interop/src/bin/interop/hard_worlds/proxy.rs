//! [`Proxy`]: the network between one client and the brokers.

use std::future::pending;
use std::io;
use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::Result;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

const HOST: &str = "127.0.0.1";
/// Small, so that the bytes for a narrow link wait in the client's socket, as they do in a real network.
const RECEIVE_BUFFER_BYTES: u32 = 32 << 10;
const NARROW_CHUNK_BYTES: usize = 4 << 10;
const WIDE_CHUNK_BYTES: usize = 64 << 10;
/// A narrow link makes up for a late timer, but saves no bandwidth from a longer pause.
const MAX_CATCH_UP: Duration = Duration::from_millis(100);

/// The properties of the network. All connections of a client share its bandwidth.
#[derive(Clone, Copy, Default)]
pub(super) struct Link {
    /// Bytes per second to the brokers.
    pub(super) uplink: Option<u32>,
    /// Bytes per second to the client.
    pub(super) downlink: Option<u32>,
    /// The bandwidth is unlimited until the link has carried these bytes.
    pub(super) fast_bytes: usize,
    pub(super) round_trip: Duration,
    /// A larger request closes its connection.
    pub(super) max_request_bytes: Option<usize>,
    pub(super) outage: Option<Outage>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Outage {
    /// No connection moves bytes. They arrive after the outage, also if the client has closed the connection meanwhile.
    Silent,
    /// The same, only for the connections that were open when the outage began.
    OldConnectionsSilent,
    /// The same, only for the connections to broker 1.
    FirstBrokerSilent,
    /// Requests arrive, but their responses wait until the outage ends.
    ResponsesSilent,
    /// New connections are closed at once.
    Refused,
}

/// Has a port for each broker, and replaces the brokers' addresses in all responses with its own. Stops when dropped.
pub(super) struct Proxy {
    shared: Arc<ProxyState>,
    _listeners: JoinSet<()>,
}

struct ProxyState {
    /// The port of each broker, and the proxy's port for it.
    ports: Vec<(u16, u16)>,
    /// The link, and the time of its last change.
    link: watch::Sender<(Link, Instant)>,
    /// Each change closes all connections.
    disconnects: watch::Sender<()>,
    uplink_free_at: Mutex<Instant>,
    downlink_free_at: Mutex<Instant>,
    carried_bytes: AtomicUsize,
}

impl Proxy {
    /// Needs the context of a tokio runtime.
    pub(super) fn start(broker_ports: &[u16], link: Link) -> Result<Self> {
        let (mut ports, mut sockets) = (Vec::new(), Vec::new());
        for &broker_port in broker_ports {
            let socket = TcpSocket::new_v4()?;
            socket.set_recv_buffer_size(RECEIVE_BUFFER_BYTES)?;
            socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
            ports.push((broker_port, socket.local_addr()?.port()));
            sockets.push(socket.listen(128)?);
        }
        let now = Instant::now();
        let shared = Arc::new(ProxyState {
            ports,
            link: watch::Sender::new((link, now)),
            disconnects: watch::Sender::new(()),
            uplink_free_at: Mutex::new(now),
            downlink_free_at: Mutex::new(now),
            carried_bytes: AtomicUsize::new(0),
        });
        let listeners = sockets.into_iter().zip(broker_ports);
        let listeners = listeners.map(|(socket, &port)| accept(socket, port, Arc::clone(&shared))).collect();
        Ok(Self { shared, _listeners: listeners })
    }

    pub(super) fn bootstrap(&self) -> String {
        self.shared.ports.iter().map(|(_, port)| format!("{HOST}:{port}")).collect::<Vec<_>>().join(",")
    }

    pub(super) fn set_link(&self, link: Link) {
        self.shared.link.send_replace((link, Instant::now()));
    }

    pub(super) fn close_connections(&self) {
        self.shared.disconnects.send_replace(());
    }

    pub(super) fn has_connections(&self) -> bool {
        self.shared.disconnects.receiver_count() > 0
    }

    /// The bytes of both directions.
    pub(super) fn carried_bytes(&self) -> usize {
        self.shared.carried_bytes.load(Ordering::Relaxed)
    }
}

async fn accept(listener: TcpListener, broker_port: u16, proxy: Arc<ProxyState>) {
    let mut connections = JoinSet::new();
    while let Ok((client, _)) = listener.accept().await {
        while connections.try_join_next().is_some() {}
        if proxy.link.borrow().0.outage == Some(Outage::Refused) {
            continue;
        }
        let mut disconnects = proxy.disconnects.subscribe();
        let connection =
            ProxiedConnection { proxy: Arc::clone(&proxy), broker_port, opened_at: Instant::now() };
        connections.spawn(async move {
            tokio::select! {
                _ = connection.serve(client) => {}
                _ = disconnects.changed() => {}
            }
        });
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    ToBroker,
    ToClient,
}

struct ProxiedConnection {
    proxy: Arc<ProxyState>,
    broker_port: u16,
    opened_at: Instant,
}

impl ProxiedConnection {
    async fn serve(&self, mut client: TcpStream) -> io::Result<()> {
        let mut broker = TcpStream::connect((Ipv4Addr::LOCALHOST, self.broker_port)).await?;
        client.set_nodelay(true)?;
        broker.set_nodelay(true)?;
        let ((from_client, to_client), (from_broker, mut to_broker)) = (client.split(), broker.split());
        let requests = async {
            if self.pass_requests(from_client, &mut to_broker).await.is_err() {
                // The broker handles the requests that it has, and then closes its side.
                _ = to_broker.shutdown().await;
                pending::<()>().await;
            }
        };
        let (arrived, delayed) = unbounded_channel();
        let responses = async {
            tokio::join!(self.read_responses(from_broker, arrived), self.write_responses(delayed, to_client))
        };
        tokio::select! {
            () = requests => Ok(()),
            (read, written) = responses => read.and(written),
        }
    }

    /// Returns `Ok` at a request that is too large, and an error when a side has closed the connection.
    async fn pass_requests(&self, mut client: ReadHalf<'_>, broker: &mut WriteHalf<'_>) -> io::Result<()> {
        let mut buffer = vec![0; WIDE_CHUNK_BYTES];
        loop {
            let size = client.read_u32().await?;
            let mut rest = size as usize;
            if self.link().max_request_bytes.is_some_and(|limit| rest > limit) {
                return Ok(());
            }
            broker.write_u32(size).await?;
            while rest > 0 {
                let chunk = &mut buffer[..rest.min(self.chunk_bytes(Direction::ToBroker))];
                client.read_exact(chunk).await?;
                self.carry(Direction::ToBroker, chunk.len()).await;
                broker.write_all(chunk).await?;
                rest -= chunk.len();
            }
        }
    }

    async fn read_responses(
        &self,
        mut broker: ReadHalf<'_>,
        arrived: UnboundedSender<(Instant, Vec<u8>)>,
    ) -> io::Result<()> {
        loop {
            let size = broker.read_u32().await?;
            let mut frame = vec![0; 4 + size as usize];
            frame[..4].copy_from_slice(&size.to_be_bytes());
            broker.read_exact(&mut frame[4..]).await?;
            replace_ports(&mut frame, &self.proxy.ports);
            // Fails if the client has closed the connection. Its last requests must still reach the broker.
            _ = arrived.send((Instant::now() + self.link().round_trip, frame));
        }
    }

    async fn write_responses(
        &self,
        mut delayed: UnboundedReceiver<(Instant, Vec<u8>)>,
        mut client: WriteHalf<'_>,
    ) -> io::Result<()> {
        while let Some((due_at, frame)) = delayed.recv().await {
            if due_at > Instant::now() {
                sleep_until(due_at).await;
            }
            for chunk in frame.chunks(self.chunk_bytes(Direction::ToClient)) {
                self.carry(Direction::ToClient, chunk.len()).await;
                client.write_all(chunk).await?;
            }
        }
        Ok(())
    }

    /// Waits for the end of an outage, and for the time that the link needs for these bytes.
    async fn carry(&self, direction: Direction, bytes: usize) {
        let mut changes = self.proxy.link.subscribe();
        _ = changes.wait_for(|&(link, changed_at)| !self.is_silent(link, changed_at, direction)).await;
        self.proxy.carried_bytes.fetch_add(bytes, Ordering::Relaxed);
        let Some(bandwidth) = self.bandwidth(direction) else { return };
        let carried_at = {
            let free_at = match direction {
                Direction::ToBroker => &self.proxy.uplink_free_at,
                Direction::ToClient => &self.proxy.downlink_free_at,
            };
            let mut free_at = free_at.lock().unwrap_or_else(PoisonError::into_inner);
            *free_at =
                (*free_at).max(Instant::now() - MAX_CATCH_UP) + Duration::from_secs(bytes as u64) / bandwidth;
            *free_at
        };
        sleep_until(carried_at).await;
    }

    fn is_silent(&self, link: Link, changed_at: Instant, direction: Direction) -> bool {
        match link.outage {
            None | Some(Outage::Refused) => false,
            Some(Outage::Silent) => true,
            Some(Outage::OldConnectionsSilent) => self.opened_at < changed_at,
            Some(Outage::FirstBrokerSilent) => self.broker_port == self.proxy.ports[0].0,
            Some(Outage::ResponsesSilent) => direction == Direction::ToClient,
        }
    }

    fn link(&self) -> Link {
        self.proxy.link.borrow().0
    }

    fn bandwidth(&self, direction: Direction) -> Option<u32> {
        let link = self.link();
        let bandwidth = if direction == Direction::ToBroker { link.uplink } else { link.downlink };
        bandwidth.filter(|_| self.proxy.carried_bytes.load(Ordering::Relaxed) >= link.fast_bytes)
    }

    fn chunk_bytes(&self, direction: Direction) -> usize {
        if self.bandwidth(direction).is_some() { NARROW_CHUNK_BYTES } else { WIDE_CHUNK_BYTES }
    }
}

/// In all responses with addresses, the port follows the host as a 32-bit number. The records of the worlds do not contain the host.
fn replace_ports(frame: &mut [u8], ports: &[(u16, u16)]) {
    let starts: Vec<usize> = memchr::memmem::find_iter(frame, HOST).map(|at| at + HOST.len()).collect();
    for start in starts {
        let Some(field) = frame.get_mut(start..start + 4) else { continue };
        if let Some(&(_, own)) = ports.iter().find(|&&(broker, _)| *field == u32::from(broker).to_be_bytes())
        {
            field.copy_from_slice(&u32::from(own).to_be_bytes());
        }
    }
}
