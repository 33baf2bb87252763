//! Plain TCP.

use std::{io, net::SocketAddr};

use milena_core::config::ClientConfig;
use tokio::net::{TcpSocket, TcpStream};

use super::Connector;

/// The limit for the bytes in a socket that TCP has not sent yet. It does not limit the bytes in flight.
///
/// Linux would accept 4 MiB. On a slow link, the client could not see for minutes that they move, and they would still use the link
/// after the connection is closed.
#[cfg(any(target_os = "linux", target_os = "android"))]
const UNSENT_BYTES_MAX: u32 = 256 << 10;

/// Opens plain TCP connections.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TcpConnector {
    send_buffer: Option<u32>,
    receive_buffer: Option<u32>,
}

impl TcpConnector {
    pub(crate) fn new(config: &ClientConfig) -> Self {
        Self { send_buffer: config.send_buffer, receive_buffer: config.receive_buffer }
    }

    fn socket_for(&self, address: SocketAddr) -> io::Result<TcpSocket> {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        // Nagle's algorithm would delay small requests (field_18).
        socket.set_nodelay(true)?;
        socket.set_keepalive(true)?;
        // Ignore the error: some sandboxes lack the option, and the connection works without it.
        #[cfg(any(target_os = "linux", target_os = "android"))]
        let _ = socket2::SockRef::from(&socket).set_tcp_notsent_lowat(UNSENT_BYTES_MAX);
        if let Some(bytes) = self.send_buffer {
            socket.set_send_buffer_size(bytes)?;
        }
        if let Some(bytes) = self.receive_buffer {
            socket.set_recv_buffer_size(bytes)?;
        }
        Ok(socket)
    }
}

impl Connector for TcpConnector {
    type Stream = TcpStream;

    async fn connect(&self, _host: &str, address: SocketAddr) -> io::Result<TcpStream> {
        self.socket_for(address)?.connect(address).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_04_socket_buffers_have_the_configured_size() {
        let mut config = ClientConfig::default();
        config.set("send.buffer.bytes", "21000").unwrap();
        config.set("receive.buffer.bytes", "33000").unwrap();
        let socket = TcpConnector::new(&config).socket_for(([127, 0, 0, 1], 1).into()).unwrap();
        let sizes = (socket.send_buffer_size().unwrap(), socket.recv_buffer_size().unwrap());
        // Linux doubles the sizes.
        assert!(matches!(sizes, (21_000, 33_000) | (42_000, 66_000)), "{sizes:?}");
    }

    #[tokio::test]
    async fn field_18_small_requests_are_sent_immediately() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        let stream = TcpConnector::default().connect("localhost", address).await.expect("connected");
        assert!(stream.nodelay().expect("a socket option"));
    }
}
