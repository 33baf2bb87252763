//! [`PortReservation`]: keeps a port for a broker while the broker is down.

use std::io;
use std::net::SocketAddr;

/// Reserves a port with a bound socket that does not listen. The system then refuses connections, like on a host without a listener, and
/// does not assign the port to other sockets. The broker's listener can still bind it, because both sockets set SO_REUSEADDR.
#[derive(Debug)]
pub(super) struct PortReservation {
    _socket: Option<socket2::Socket>,
    pub(super) address: SocketAddr,
}

impl PortReservation {
    /// Reserves the port of `address`, or any free port for port 0. Only Linux can do that.
    pub(super) fn new(address: SocketAddr) -> io::Result<Self> {
        if !crate::os::CAN_RESERVE_PORTS {
            return Ok(Self { _socket: None, address });
        }
        let socket =
            socket2::Socket::new(socket2::Domain::for_address(address), socket2::Type::STREAM, None)?;
        if address.port() == 0 {
            socket.bind(&address.into())?;
            socket.set_reuse_address(true)?;
        } else {
            // Allows a port that is in TIME_WAIT because of an earlier broker.
            socket.set_reuse_address(true)?;
            socket.bind(&address.into())?;
        }
        let bound = socket.local_addr()?.as_socket();
        Ok(Self { _socket: Some(socket), address: bound.unwrap_or(address) })
    }
}
