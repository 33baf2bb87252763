//! [`Sockets`]: the connections of a process.
//!
//! A task of the machine moves the frames of a connection, even while the process is frozen and
//! after it has closed the connection.

use std::future::{pending, poll_fn};
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, ready};

use bytes::{Bytes, BytesMut};
use milena::simulation::Socket;
use milena_core::network::ConnectionId;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::addresses::{Addresses, Route};
use super::buffers::Buffers;
use super::link::{Direction, Link};
use super::proxy::{Proxy, ProxyConnection};
use crate::memory::AccountGuard;
use crate::network::{MachineId, SimStream};
use crate::sim::Sim;
use crate::wire_observer::WireObserver;

/// The number of bytes that TCP sends to a host that does not respond.
const MAX_UNACKNOWLEDGED: usize = 64 << 10;

/// The connections of a process.
pub(super) struct Sockets {
    sim: Arc<Sim>,
    machine: MachineId,
    addresses: Addresses,
    link: Link,
    proxy: Arc<Proxy>,
    wire_observer: Mutex<WireObserver>,
    opened: Mutex<Vec<Weak<Mutex<Buffers>>>>,
}

impl Sockets {
    pub(super) fn new(sim: &Arc<Sim>, id: u32) -> Arc<Self> {
        Arc::new(Self {
            sim: Arc::clone(sim),
            machine: MachineId::Client(id),
            addresses: Addresses::draw(sim, id),
            link: Link::draw(sim, id),
            proxy: Proxy::draw(sim, id),
            wire_observer: Mutex::new(WireObserver::new(Arc::clone(sim), id)),
            opened: Mutex::default(),
        })
    }

    pub(super) fn resolve(&self, host: &str, port: u16) -> Option<SocketAddr> {
        let attempt = ConnectAttempt(self);
        let address = self.addresses.resolve(host)?;
        attempt.succeed();
        Some((address, port).into())
    }

    pub(super) async fn connect(
        self: Arc<Self>,
        address: SocketAddr,
    ) -> io::Result<Box<dyn Socket>> {
        self.link.update_distance();
        let attempt = ConnectAttempt(&self);
        let (broker, is_of_other_cluster) = match self.addresses.route(address.ip()) {
            Route::To(broker) => (broker, false),
            Route::OtherCluster(broker) => (broker, true),
            Route::Refused => return Err(io::ErrorKind::ConnectionRefused.into()),
            Route::Silent => pending().await,
        };
        let stream = self
            .sim
            .network
            .connect(self.machine, MachineId::Broker(broker), address.port())
            .await?;
        attempt.succeed();
        let _uncharged = AccountGuard::to_nobody();
        let buffers = Arc::<Mutex<Buffers>>::default();
        let id = {
            let mut opened = self.opened.lock();
            opened.push(Arc::downgrade(&buffers));
            ConnectionId(opened.len() as u64)
        };
        self.wire_observer.lock().connect(id, broker);
        let proxy = ProxyConnection::new(&self.proxy, broker, is_of_other_cluster);
        tokio::spawn(Arc::clone(&self).carry(Arc::clone(&buffers), stream, proxy, broker));
        Ok(Box::new(ClientSocket {
            sockets: self,
            id,
            buffers,
            written: BytesMut::new(),
            read: BytesMut::new(),
        }))
    }

    /// Lets the tasks that run after a freeze see the events of the sockets only after some turns.
    pub(super) fn delay_reads(&self, turns: u64) {
        for buffers in self.opened.lock().iter().filter_map(Weak::upgrade) {
            buffers.lock().late_reads = turns;
        }
    }

    pub(super) fn are_closed(&self) -> bool {
        self.opened.lock().iter().filter_map(Weak::upgrade).all(|buffers| buffers.lock().is_closed)
    }

    pub(super) fn close_all(&self) {
        for buffers in self.opened.lock().iter().filter_map(Weak::upgrade) {
            buffers.lock().close();
        }
    }

    /// Moves the frames of a connection until one side has closed it, or until it falls silent.
    async fn carry(
        self: Arc<Self>,
        buffers: Arc<Mutex<Buffers>>,
        stream: SimStream,
        proxy: ProxyConnection,
        broker: i32,
    ) {
        let end = tokio::select! {
            biased;
            () = proxy.wait_for_replacement() => Err(io::ErrorKind::ConnectionReset.into()),
            end = self.carry_requests(&buffers, stream.clone(), &proxy, broker) => end,
            end = self.carry_responses(&buffers, stream, &proxy) => end,
            () = self.addresses.wait_for_silence(broker) => return,
        };
        buffers.lock().end(end.map_err(|error| error.kind()), self.sim.now());
    }

    async fn carry_requests(
        &self,
        buffers: &Mutex<Buffers>,
        stream: SimStream,
        proxy: &ProxyConnection,
        broker: i32,
    ) -> io::Result<()> {
        let network = &self.sim.network;
        let broker = MachineId::Broker(broker);
        let mut arrived = BytesMut::new();
        let mut unacknowledged = 0;
        while let Some(bytes) =
            poll_fn(|context| buffers.lock().poll_unsent(context, self.link.segment())).await
        {
            self.link.transmit(Direction::Up, bytes.len()).await;
            unacknowledged = if network.is_open(self.machine, broker) {
                0
            } else {
                unacknowledged + bytes.len()
            };
            arrived.extend_from_slice(&bytes);
            while let Some(frame) = split_frame(&mut arrived) {
                if stream.send(proxy.pass_request(frame).await?).is_err() {
                    // The reading half reports why the connection has ended.
                    pending::<()>().await;
                }
            }
            if unacknowledged > MAX_UNACKNOWLEDGED {
                network.wait_until_open(self.machine, broker).await;
            }
        }
        Ok(())
    }

    async fn carry_responses(
        &self,
        buffers: &Mutex<Buffers>,
        mut stream: SimStream,
        proxy: &ProxyConnection,
    ) -> io::Result<()> {
        while let Some(frame) = stream.frame().await? {
            let mut frame = proxy.pass_response(frame).await?;
            let mut length = Some(Bytes::copy_from_slice(&(frame.len() as u32).to_be_bytes()));
            while !frame.is_empty() {
                let bytes = frame.split_to(frame.len().min(self.link.segment()));
                self.link.transmit(Direction::Down, bytes.len()).await;
                buffers.lock().receive(length.take().into_iter().chain([bytes]));
            }
        }
        Ok(())
    }
}

/// An attempt to reach a broker. Unless it succeeds, it is noted as failed when it is dropped,
/// because the client may give it up at any time.
struct ConnectAttempt<'a>(&'a Sockets);

impl ConnectAttempt<'_> {
    fn succeed(self) {
        std::mem::forget(self);
    }
}

impl Drop for ConnectAttempt<'_> {
    fn drop(&mut self) {
        if let Sockets { sim, machine: MachineId::Client(client), .. } = self.0 {
            sim.history().transactions.failed_approaches.push((*client, sim.now()));
        }
    }
}

/// Takes the first frame from `bytes`, with its length prefix, if it is complete.
fn split_frame(bytes: &mut BytesMut) -> Option<Bytes> {
    let length = 4 + u32::from_be_bytes(*bytes.first_chunk()?) as usize;
    (bytes.len() >= length).then(|| bytes.split_to(length).freeze())
}

/// The process's end of a connection.
struct ClientSocket {
    sockets: Arc<Sockets>,
    id: ConnectionId,
    buffers: Arc<Mutex<Buffers>>,
    /// The incomplete frames that the wire observer has not seen yet.
    written: BytesMut,
    read: BytesMut,
}

impl Socket for ClientSocket {
    fn unsent_bytes(&self) -> u64 {
        self.buffers.lock().unsent_bytes()
    }
}

impl Drop for ClientSocket {
    fn drop(&mut self) {
        self.buffers.lock().close();
        self.sockets.wire_observer.lock().disconnect();
    }
}

impl AsyncRead for ClientSocket {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        target: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let _uncharged = AccountGuard::to_nobody();
        let start = target.filled().len();
        ready!(this.buffers.lock().poll_read(context, target))?;
        this.read.extend_from_slice(&target.filled()[start..]);
        while let Some(frame) = split_frame(&mut this.read) {
            this.sockets.wire_observer.lock().receive(&this.id, &frame.slice(4..));
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for ClientSocket {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let _uncharged = AccountGuard::to_nobody();
        let bytes = &bytes[..ready!(this.buffers.lock().poll_write(context, bytes))?];
        this.written.extend_from_slice(bytes);
        while let Some(frame) = split_frame(&mut this.written) {
            let closed_at = this.buffers.lock().ended_at;
            this.sockets.wire_observer.lock().send(this.id, &frame, closed_at);
        }
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
