//! Connections in memory, for tests in virtual time.
//!
//! Such tests cannot use sockets. Tokio's paused clock advances as soon as all tasks wait, even
//! while the kernel is still moving bytes.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use tokio::io::{DuplexStream, duplex};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::transport::{Halves, Socket};

/// Opens connections to an [`InMemoryListener`].
#[derive(Debug, Clone)]
pub(super) struct InMemoryConnector(UnboundedSender<DuplexStream>);

impl InMemoryConnector {
    /// Returns the client's end. A writer waits while `buffer_bytes` are unread.
    pub(super) fn connect(&self, buffer_bytes: usize) -> DuplexStream {
        let (client, server) = duplex(buffer_bytes);
        // If the listener is closed, the client reads the end of the stream.
        let _is_open = self.0.send(server).is_ok();
        client
    }
}

/// The connections in memory that a listener has not accepted yet. Network faults do not affect
/// them.
pub(super) struct InMemoryListener {
    pub(super) connector: InMemoryConnector,
    backlog: UnboundedReceiver<DuplexStream>,
}

impl InMemoryListener {
    pub(super) fn new() -> Self {
        let (sender, backlog) = unbounded_channel();
        Self { connector: InMemoryConnector(sender), backlog }
    }

    /// Waits for a connection in memory or for one from the port.
    pub(super) async fn accept_or(
        &mut self,
        from_port: impl Future<Output = io::Result<(Box<dyn Socket>, SocketAddr)>>,
    ) -> io::Result<(Box<dyn Socket>, SocketAddr)> {
        tokio::select! {
            biased;
            Some(stream) = self.backlog.recv() => {
                Ok((Box::new(stream), (Ipv4Addr::LOCALHOST, 0).into()))
            }
            accepted = from_port => accepted,
        }
    }
}

impl Socket for DuplexStream {
    fn halves(&mut self) -> Option<Halves<'_>> {
        let (read, write) = tokio::io::split(self);
        Some((Box::new(read), Box::new(write)))
    }
}
