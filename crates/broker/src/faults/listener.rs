//! [`FaultyListener`]: a listener that a fault can cut off.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::Poll;

use super::Host;
use super::link::{Direction, Link};
use super::listener_socket::ListenerSocket;
use super::stream::{FaultyStream, LinkState};

/// A listener of a broker. It accepts no connections while it is cut off.
#[derive(Debug)]
pub(crate) struct FaultyListener {
    host: Host,
    socket: Arc<ListenerSocket>,
    link_state: LinkState,
}

impl FaultyListener {
    pub(super) async fn bind(
        host: &Host,
        name: &str,
        address: SocketAddr,
        is_for_clients: bool,
    ) -> io::Result<Self> {
        let link = Link::Accepted { at: host.broker, is_for_clients };
        let socket = match host.network.take_unclosed_listener(host.broker, name) {
            Some(socket) => socket,
            None => Arc::new(ListenerSocket::bind(name, link, address).await?),
        };
        host.network.add_listener(&socket);
        let link_state = LinkState::new(host.network.clone(), host.network.new_link(), link, Direction::In);
        Ok(Self { host: host.clone(), socket, link_state })
    }

    pub(crate) fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    pub(crate) async fn accept(&mut self) -> io::Result<(FaultyStream, SocketAddr)> {
        let (stream, address) = poll_fn(|context| {
            if self.link_state.is_cut_off(context) { Poll::Pending } else { self.socket.poll_accept(context) }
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
