//! [`FaultyStream`] and [`FaultyListener`]: the sockets of a network with faults.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes};
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::{TcpStream, tcp};
use tokio::time::{Instant, Sleep, sleep_until};

use super::Host;
use super::network::{Direction, FaultEffect, FaultyNetwork, Link, LinkId, ListenerSocket};

/// Maximum data in transit on a connection with a delay. Above it, the sender waits.
const MAX_IN_TRANSIT: usize = 4 * 1024 * 1024;
const READ_BYTES: usize = 64 * 1024;

/// The effect of the faults on one direction of a connection, updated when the faults change.
#[derive(Debug)]
pub(super) struct LinkState {
    network: Arc<FaultyNetwork>,
    id: LinkId,
    link: Link,
    direction: Direction,
    version: u64,
    effect: FaultEffect,
    has_waited: bool,
    /// The version of the faults at the last write.
    written_version: u64,
    timer: Timer,
}

impl LinkState {
    pub(super) fn new(
        network: Arc<FaultyNetwork>,
        id: LinkId,
        link: Link,
        direction: Direction,
    ) -> Self {
        let (version, effect) = network.effect(link, direction);
        Self {
            network,
            id,
            link,
            direction,
            version,
            effect,
            has_waited: false,
            written_version: version,
            timer: Timer::default(),
        }
    }

    fn current_effect(&mut self) -> &FaultEffect {
        if self.network.version() != self.version {
            (self.version, self.effect) = self.network.effect(self.link, self.direction);
        }
        &self.effect
    }

    fn has_no_effect(&mut self) -> bool {
        self.current_effect().has_no_effect()
    }

    /// Whether the connection is cut. If so, the task is woken when the faults change.
    pub(super) fn is_cut_off(&mut self, context: &Context<'_>) -> bool {
        loop {
            if !self.current_effect().is_cut {
                return false;
            }
            if self.wake_on_change(context) {
                return true;
            }
        }
    }

    /// Returns false if the faults have changed already.
    fn wake_on_change(&mut self, context: &Context<'_>) -> bool {
        self.has_waited = true;
        self.network.wait(self.version, (self.id, self.direction), context.waker())
    }

    /// The number of bytes that can be transferred now. Pending while the line is busy.
    fn poll_allowance(&mut self, context: &mut Context<'_>) -> Poll<usize> {
        loop {
            let throttles = self.current_effect().throttles.iter();
            let Some(allowance) = throttles.map(|throttle| throttle.chunk_size()).min() else {
                return Poll::Ready(usize::MAX);
            };

            let throttles = self.effect.throttles.iter();
            let free_at = throttles.filter_map(|throttle| throttle.free_at(self.direction)).max();
            match free_at.filter(|at| *at > Instant::now()) {
                None => return Poll::Ready(allowance),
                // Check the line again when the timer ends: another connection may have used it.
                Some(at) if self.wake_on_change(context) => {
                    ready!(self.timer.poll_until(at, context));
                }
                Some(_) => {}
            }
        }
    }

    /// Writes as many bytes as the faults allow.
    fn poll_write(
        &mut self,
        socket: &mut tcp::WriteHalf<'_>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if self.is_cut_off(context) {
            return Poll::Pending;
        }

        // A peer that gave up during a fault has closed its socket. The first write would still
        // succeed, and count as delivered.
        let have_faults_changed =
            std::mem::replace(&mut self.written_version, self.version) != self.version;
        if have_faults_changed
            && let Poll::Ready(Ok(ready)) = pin!(socket.ready(Interest::READABLE)).poll(context)
            && ready.is_read_closed()
        {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }

        let socket = Pin::new(socket);
        if self.effect.has_no_effect() {
            return socket.poll_write_vectored(context, slices);
        }

        let allowance = ready!(self.poll_allowance(context));
        let Some(first) = slices.iter().find(|slice| !slice.is_empty()) else {
            return Poll::Ready(Ok(0));
        };
        let written = ready!(socket.poll_write(context, &first[..first.len().min(allowance)]))?;
        self.charge_throttles(written);
        Poll::Ready(Ok(written))
    }

    fn charge_throttles(&self, bytes: usize) {
        for throttle in &self.effect.throttles {
            throttle.charge(self.direction, bytes, Instant::now());
        }
    }
}

/// A timer that is created on first use: most connections never have a fault.
#[derive(Debug, Default)]
struct Timer(Option<Pin<Box<Sleep>>>);

impl Timer {
    fn poll_until(&mut self, at: Instant, context: &mut Context<'_>) -> Poll<()> {
        let timer = self.0.get_or_insert_with(|| Box::pin(sleep_until(at)));
        if timer.deadline() != at {
            timer.as_mut().reset(at);
        }
        timer.as_mut().poll(context)
    }
}

impl Drop for LinkState {
    fn drop(&mut self) {
        if self.has_waited {
            self.network.forget(self.id);
        }
    }
}

/// A connection of a broker. If it is closed while it is cut, it stays open for the other end until
/// the fault ends.
#[derive(Debug)]
pub(crate) struct FaultyStream {
    /// Only `drop` takes it.
    socket: Option<TcpStream>,
    inbound: Inbound,
    outbound: LinkState,
}

impl FaultyStream {
    pub(super) fn new(network: &Arc<FaultyNetwork>, link: Link, socket: TcpStream) -> Self {
        let id = network.new_link();
        let link_state = |direction| LinkState::new(network.clone(), id, link, direction);
        let inbound = Inbound {
            link_state: link_state(Direction::In),
            held: VecDeque::new(),
            bytes: 0,
            due: Timer::default(),
        };
        Self { socket: Some(socket), inbound, outbound: link_state(Direction::Out) }
    }

    pub(crate) fn set_nodelay(&self, nodelay: bool) -> io::Result<()> {
        self.socket.as_ref().map_or(Ok(()), |socket| socket.set_nodelay(nodelay))
    }

    pub(crate) fn local_addr(&self) -> io::Result<std::net::SocketAddr> {
        self.socket.as_ref().ok_or(io::ErrorKind::NotConnected)?.local_addr()
    }

    pub(crate) fn cut_probe(&self) -> CutProbe {
        CutProbe { network: Arc::clone(&self.outbound.network), link: self.outbound.link }
    }

    /// Splits the connection for reading and writing. `None` only while it is being dropped.
    pub(crate) fn split(&mut self) -> Option<(ReadHalf<'_>, WriteHalf<'_>)> {
        let (read, write) = self.socket.as_mut()?.split();
        let read = ReadHalf { socket: read, inbound: &mut self.inbound };
        Some((read, WriteHalf { socket: write, link_state: &mut self.outbound }))
    }
}

impl Drop for FaultyStream {
    fn drop(&mut self) {
        if let Some(socket) = self.socket.take() {
            self.outbound.network.close_connection(self.outbound.link, socket);
        }
    }
}

/// Tells whether a fault cuts a connection, while its halves are borrowed.
#[derive(Debug)]
pub(crate) struct CutProbe {
    network: Arc<FaultyNetwork>,
    link: Link,
}

impl CutProbe {
    pub(crate) fn is_cut(&self) -> bool {
        self.network.is_silent(self.link)
    }
}

#[derive(Debug)]
struct HeldChunk {
    arrived_at: Instant,
    /// Empty for the end of the stream.
    bytes: Bytes,
}

/// Data that was received, but is not visible to the reader yet.
#[derive(Debug)]
struct Inbound {
    link_state: LinkState,
    held: VecDeque<HeldChunk>,
    /// The total size of `held`.
    bytes: usize,
    due: Timer,
}

impl Inbound {
    fn has_no_effect(&mut self) -> bool {
        self.held.is_empty() && self.link_state.has_no_effect()
    }

    fn hold(&mut self, bytes: &[u8]) {
        self.bytes += bytes.len();
        let chunk = HeldChunk { arrived_at: Instant::now(), bytes: Bytes::copy_from_slice(bytes) };
        self.held.push_back(chunk);
    }

    fn has_room(&self) -> bool {
        let has_ended = self.held.back().is_some_and(|chunk| chunk.bytes.is_empty());
        self.bytes < MAX_IN_TRANSIT && !has_ended
    }

    /// Reads the available data from the socket, as fast as the line allows.
    fn receive(
        &mut self,
        socket: &mut tcp::ReadHalf<'_>,
        context: &mut Context<'_>,
    ) -> io::Result<()> {
        let mut space = vec![0; READ_BYTES];
        while self.has_room() {
            let Poll::Ready(allowance) = self.link_state.poll_allowance(context) else {
                return Ok(());
            };

            let allowance = allowance.min(READ_BYTES);
            let mut buf = ReadBuf::new(&mut space[..allowance]);
            match Pin::new(&mut *socket).poll_read(context, &mut buf) {
                Poll::Ready(read) => read?,
                Poll::Pending => return Ok(()),
            }

            self.link_state.charge_throttles(buf.filled().len());
            self.hold(buf.filled());
        }
        Ok(())
    }

    fn poll_read(
        &mut self,
        socket: &mut tcp::ReadHalf<'_>,
        context: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.has_no_effect() {
            let before = buf.filled().len();
            ready!(Pin::new(&mut *socket).poll_read(context, buf))?;
            if self.has_no_effect() {
                return Poll::Ready(Ok(()));
            }

            // A fault has started meanwhile, and this data may be from after its start.
            self.hold(&buf.filled()[before..]);
            buf.set_filled(before);
        }

        if self.link_state.is_cut_off(context) {
            return Poll::Pending;
        }

        self.receive(socket, context)?;
        self.poll_held(context, buf).map(Ok)
    }

    /// Returns data whose delay is over.
    fn poll_held(&mut self, context: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<()> {
        loop {
            let Some(chunk) = self.held.front() else { return Poll::Pending };
            let due = chunk.arrived_at + self.link_state.current_effect().delay;
            if due <= Instant::now() {
                break;
            }

            if self.link_state.wake_on_change(context) {
                ready!(self.due.poll_until(due, context));
            }
        }

        if let Some(HeldChunk { bytes, .. }) = self.held.front_mut() {
            let count = bytes.len().min(buf.remaining());
            buf.put_slice(&bytes[..count]);
            bytes.advance(count);
            self.bytes -= count;

            // Keep the empty element for the end of the stream.
            if bytes.is_empty() && count > 0 {
                self.held.pop_front();
            }
        }

        Poll::Ready(())
    }
}

/// The half for reading.
pub(crate) struct ReadHalf<'a> {
    socket: tcp::ReadHalf<'a>,
    inbound: &'a mut Inbound,
}

impl AsyncRead for ReadHalf<'_> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { socket, inbound } = self.get_mut();
        inbound.poll_read(socket, context, buf)
    }
}

/// The half for writing.
pub(crate) struct WriteHalf<'a> {
    socket: tcp::WriteHalf<'a>,
    link_state: &'a mut LinkState,
}

impl AsyncWrite for WriteHalf<'_> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(buf)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let Self { socket, link_state } = self.get_mut();
        link_state.poll_write(socket, context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().socket).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { socket, link_state } = self.get_mut();
        if link_state.is_cut_off(context) {
            Poll::Pending
        } else {
            Pin::new(socket).poll_shutdown(context)
        }
    }
}

impl AsyncRead for FaultyStream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut().split() {
            Some((mut read, _)) => Pin::new(&mut read).poll_read(context, buf),
            None => Poll::Ready(Ok(())),
        }
    }
}

impl AsyncWrite for FaultyStream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(buf)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut().split() {
            Some((_, mut write)) => Pin::new(&mut write).poll_write_vectored(context, slices),
            None => Poll::Ready(Ok(0)),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut().split() {
            Some((_, mut write)) => Pin::new(&mut write).poll_shutdown(context),
            None => Poll::Ready(Ok(())),
        }
    }
}

/// A listener of a broker. It accepts no connections while it is cut off.
#[derive(Debug)]
pub(crate) struct FaultyListener {
    host: Host,
    socket: Arc<ListenerSocket>,
    link_state: LinkState,
}

impl FaultyListener {
    pub(super) fn bind(
        host: &Host,
        name: &str,
        address: SocketAddr,
        is_for_clients: bool,
    ) -> io::Result<Self> {
        let link = Link::Accepted { at: host.broker, is_for_clients };
        let socket = match host.network.take_unclosed_listener(host.broker, name) {
            Some(socket) => socket,
            None => Arc::new(ListenerSocket::bind(name, link, address)?),
        };
        host.network.add_listener(&socket);

        let link_state =
            LinkState::new(host.network.clone(), host.network.new_link(), link, Direction::In);
        Ok(Self { host: host.clone(), socket, link_state })
    }

    pub(crate) fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    pub(crate) async fn accept(&mut self) -> io::Result<(FaultyStream, SocketAddr)> {
        let (stream, address) = poll_fn(|context| {
            if self.link_state.is_cut_off(context) {
                Poll::Pending
            } else {
                self.socket.poll_accept(context)
            }
        })
        .await?;
        Ok((FaultyStream::new(&self.host.network, self.socket.link(), stream), address))
    }
}

impl Drop for FaultyListener {
    fn drop(&mut self) {
        self.host.network.close_listener(self.socket.clone());
    }
}
