//! The interface between a client's state machine and its driver: events in, commands out.
//!
//! A driver owns an engine (producer, consumer or admin) and the sockets. It passes all events to
//! [`Engine::handle_event`], calls [`Engine::poll`], and runs all commands from
//! [`Engine::poll_command`]. Then it sleeps until there is an event, a
//! [`Signal`](crate::signal::Signal) of a caller, or [`Engine::next_timeout`].

use std::any::Any;
use std::fmt::Debug;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::frame::Frame;

use crate::authentication::{SaslCommand, SaslStep};
use crate::cluster::NodeId;
use crate::metrics::ClientMetrics;
use crate::time::Instant;

/// The error if an engine is dropped without `close`.
pub(crate) const DRIVER_LOST: &str = "the client's driver stopped unexpectedly, which is a bug in \
    the client: see its panic message for details";

/// The id of a connection. It is never reused, so late events of a closed connection can be
/// recognized and ignored.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Debug)]
pub struct ConnectionId(pub u64);

/// A command for the driver. Commands must be run in order.
#[derive(Debug)]
pub enum Command {
    /// Resolve a host name without blocking the driver, and report [`Event::Resolved`].
    Resolve {
        /// The node with this host.
        node: NodeId,
        /// A host name or an IP address.
        host: Arc<str>,
        /// The port for all addresses.
        port: u16,
    },
    /// Open a connection and report [`Event::Connected`] or [`Event::Disconnected`].
    Connect {
        /// The id for all later events and commands.
        connection: ConnectionId,
        /// The node, for log messages.
        node: NodeId,
        /// The broker's advertised host name. TLS sends it to the broker and checks the certificate
        /// with it.
        host: Arc<str>,
        /// The broker's advertised port.
        port: u16,
        /// One of the addresses that [`Command::Resolve`] has returned for the broker.
        address: SocketAddr,
    },
    /// Write a frame. The frames of a connection are written in order.
    Transmit {
        /// The connection.
        connection: ConnectionId,
        /// The request with its length field.
        frame: Frame,
        /// Report [`Event::Transmitted`] when the frame is written. This is for requests without a
        /// response (acks=0).
        notify: bool,
        /// Whether the request is a part of the handshake. Until the first request after the
        /// handshake is sent, the driver accepts only small responses.
        is_handshake: bool,
    },
    /// Continue the login of a connection. Only for clients with SASL.
    Sasl {
        /// The connection.
        connection: ConnectionId,
        /// What to do.
        command: SaslCommand,
    },
    /// Close a connection. It causes no further events, and events that were sent before are
    /// ignored.
    Close {
        /// The connection.
        connection: ConnectionId,
    },
    /// Run a job outside the driver thread, and report [`Event::JobEnded`], even if the job has
    /// panicked.
    Run(Box<dyn Job>),
}

/// An event for the engine.
#[derive(Debug)]
pub enum Event {
    /// The result of [`Command::Resolve`]. An empty list counts as an error.
    Resolved {
        /// The node in the command.
        node: NodeId,
        /// The host in the command. The node may have another host by now.
        host: Arc<str>,
        /// The addresses in the order of the resolver, or the error.
        result: Result<Vec<SocketAddr>, String>,
    },
    /// The connection is open, and requests can be sent.
    Connected {
        /// The connection.
        connection: ConnectionId,
    },
    /// A frame was received.
    Received {
        /// The connection.
        connection: ConnectionId,
        /// The response with its header, without the length field.
        frame: Bytes,
    },
    /// The oldest pending frame that was sent with `notify` has been written completely.
    Transmitted {
        /// The connection.
        connection: ConnectionId,
    },
    /// A slow link still moves bytes: a part of a response has arrived, or the peer has received
    /// bytes that were queued in the socket's send buffer.
    Progressed {
        /// The connection.
        connection: ConnectionId,
    },
    /// The connection failed, was closed by the broker, or was lost.
    Disconnected {
        /// The connection.
        connection: ConnectionId,
        /// The error text. The engine adds the node and the address.
        reason: String,
        /// Whether the peer or the network closed the connection. If not, the client closed it, for
        /// example after receiving bytes that it could not decode.
        is_hang_up: bool,
    },
    /// The connection has ended with a certificate error or a TLS alert, or because only one side
    /// uses TLS.
    TlsFailed {
        /// The connection.
        connection: ConnectionId,
        /// The error text. The engine adds the address.
        reason: String,
        /// Whether only one side uses TLS.
        is_wrong_protocol: bool,
    },
    /// The result of [`Command::Sasl`].
    Sasl {
        /// The connection.
        connection: ConnectionId,
        /// The next step of the mechanism.
        step: SaslStep,
    },
    /// A job has ended.
    JobEnded(Box<dyn Job>),
}

/// Work that may take too long for the driver thread, for example a compression. The engine that
/// has created the job knows its type.
pub trait Job: Any + Debug + Send {
    /// Does the work, on any thread.
    fn run(&mut self);

    /// A rough estimate of the time that `run` takes. The driver runs a very short job itself,
    /// because that is cheaper than waking another thread and being woken by it. The default is for
    /// jobs that may block.
    fn expected_time(&self) -> Duration {
        Duration::MAX
    }
}

/// The state machine of a client.
///
/// When an engine is dropped, for example because its driver has panicked, all waiting callers get
/// an error.
pub trait Engine: Send {
    /// Stores an event. [`poll`](Self::poll) handles it.
    fn handle_event(&mut self, event: Event, now: Instant);

    /// Does all work that is due. Call it after events, signals and timeouts.
    fn poll(&mut self, now: Instant);

    /// The next command for the driver.
    fn poll_command(&mut self) -> Option<Command>;

    /// When [`poll`](Self::poll) must be called at the latest, if there is no event before.
    fn next_timeout(&self) -> Option<Instant>;

    /// Whether the engine was closed and has no more work. The driver then closes all connections
    /// and ends.
    fn is_closed(&self) -> bool;

    /// The metrics, to which the driver adds its own times.
    fn metrics(&self) -> Option<&Arc<ClientMetrics>> {
        None
    }

    /// Checks that the state is consistent. Tests and the simulation call it after each
    /// [`poll`](Self::poll). The driver does not.
    ///
    /// # Panics
    /// If an invariant is broken.
    fn check_invariants(&self) {}
}
