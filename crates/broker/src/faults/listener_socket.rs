//! [`ListenerSocket`]: a listening socket that can stop accepting connections.

use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};

use parking_lot::Mutex;
use socket2::{Domain, SockRef, Socket, Type};
use tokio::net::{TcpListener, TcpStream};

use super::link::Link;

/// Linux's default maximum. With tokio's 128, clients that connect together wait a second for the retry of their SYN.
const BACKLOG: i32 = 4096;
/// The backlog while connections are blocked. With 0, the kernel would assume a SYN flood.
const BLOCKED_BACKLOG: i32 = 1;
/// Number of connections that fill the queue: one more than the backlog, and others in case one is being accepted at this moment.
const FILLERS: usize = 4;

/// A listening socket. It outlives a broker that is killed in a black hole, because clients must not see a closed port.
#[derive(Debug)]
pub(super) struct ListenerSocket {
    name: String,
    link: Link,
    socket: TcpListener,
    /// The connections that fill the queue while connections are blocked.
    fillers: Mutex<Option<Vec<Socket>>>,
}

impl ListenerSocket {
    pub(super) async fn bind(name: &str, link: Link, address: SocketAddr) -> io::Result<Self> {
        let socket = TcpListener::bind(address).await?;
        SockRef::from(&socket).listen(BACKLOG)?;
        Ok(Self { name: name.to_owned(), link, socket, fillers: Mutex::default() })
    }

    pub(super) fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    pub(super) fn poll_accept(&self, context: &mut Context<'_>) -> Poll<io::Result<(TcpStream, SocketAddr)>> {
        self.socket.poll_accept(context)
    }

    pub(super) fn link(&self) -> Link {
        self.link
    }

    pub(super) fn is(&self, broker: i32, name: &str) -> bool {
        matches!(self.link, Link::Accepted { at, .. } if at == broker) && self.name == name
    }

    /// Blocks new connections by filling the accept queue, so that the kernel ignores each SYN; or allows them again.
    pub(super) fn block_connections(&self, is_blocked: bool) {
        let mut fillers = self.fillers.lock();
        if is_blocked == fillers.is_some() {
            return;
        }
        let socket = SockRef::from(&self.socket);
        let backlog = if is_blocked { BLOCKED_BACKLOG } else { BACKLOG };
        if let Err(error) = socket.listen(backlog) {
            tracing::warn!(%error, "cannot block new connections: they will be accepted, but stay silent");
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
        let listener = ListenerSocket::bind("test", link, ([127, 0, 0, 1], 0).into()).await.unwrap();
        let system_limit = std::fs::read_to_string("/proc/sys/net/core/somaxconn").unwrap_or_default();
        for _ in 0..system_limit.trim().parse().unwrap_or(128).min(300) {
            std::net::TcpStream::connect_timeout(&listener.local_addr().unwrap(), Duration::from_secs(30))
                .unwrap();
        }
    }
}
