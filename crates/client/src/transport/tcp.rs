//! Plain TCP, directly or through a tunnel.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use milena_core::config::ClientConfig;
use milena_core::network::{Route, Router};
use milena_protocol::HostPort;
use milena_security::socks;
use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpSocket, TcpStream};

use super::Connector;
use crate::machine::Machine;

/// An idle connection sends a keepalive probe after this time. Firewalls, NAT gateways and load
/// balancers forget idle connections after a few minutes, and then drop their packets without a
/// reset, which costs request.timeout.ms. The system's default of two hours is too late.
const KEEPALIVE_IDLE_TIME: Duration = Duration::from_secs(60);

/// Opens plain TCP connections.
#[derive(Clone, Debug, Default)]
pub(crate) struct TcpConnector {
    send_buffer: Option<u32>,
    receive_buffer: Option<u32>,
    router: Arc<Router>,
}

impl TcpConnector {
    pub(crate) fn new(config: &ClientConfig) -> Self {
        Self {
            send_buffer: config.send_buffer,
            receive_buffer: config.receive_buffer,
            router: Arc::new(Router::new(config)),
        }
    }

    fn socket_for(&self, address: SocketAddr) -> io::Result<TcpSocket> {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        // Nagle's algorithm would delay small requests (behaviour field_18).
        socket.set_nodelay(true)?;
        SockRef::from(&socket)
            .set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE_IDLE_TIME))?;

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

    async fn resolve(
        &self,
        machine: &Machine,
        broker: HostPort<'_>,
    ) -> io::Result<Vec<SocketAddr>> {
        let route = self.router.route(broker);
        let first_hop = match route {
            Route::Direct => broker,
            Route::Mapped(address) | Route::Proxied { proxy: address, .. } => address,
        };
        machine
            .resolve(first_hop.host, first_hop.port)
            .await
            .map_err(|error| name_proxy(route, error))
    }

    async fn connect(&self, broker: HostPort<'_>, address: SocketAddr) -> io::Result<TcpStream> {
        let route = self.router.route(broker);
        let connecting = async {
            let socket = self.socket_for(address)?.connect(address).await?;
            match route {
                Route::Direct | Route::Mapped(_) => Ok(socket),
                Route::Proxied { target, .. } => {
                    socks::connect(socket, target.host, target.port).await
                }
            }
        };
        connecting.await.map_err(|error| name_proxy(route, error))
    }

    #[cfg(target_os = "linux")]
    #[allow(
        unsafe_code,
        reason = "no safe wrapper has this ioctl, and TCP_NOTSENT_LOWAT costs a quarter of the \
            throughput"
    )]
    fn unsent_bytes(stream: &TcpStream) -> u64 {
        use std::os::fd::AsRawFd;

        let mut bytes: libc::c_int = 0;
        // SAFETY: the descriptor is open, and SIOCOUTQNSD writes one int. After an error, `bytes`
        // is still 0.
        unsafe { libc::ioctl(stream.as_raw_fd(), libc::SIOCOUTQNSD as _, &raw mut bytes) };
        u64::try_from(bytes).unwrap_or(0)
    }
}

/// Says that an error is about the proxy, which may have refused the connection or reported a
/// failure of its own. The core adds the route.
fn name_proxy(route: Route<'_>, error: io::Error) -> io::Error {
    match route {
        Route::Direct | Route::Mapped(_) => error,
        Route::Proxied { .. } => io::Error::new(error.kind(), format!("the proxy: {error}")),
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

    #[cfg(target_os = "linux")]
    #[test]
    fn unhealthy_40_keepalive_starts_after_a_minute() {
        let socket = TcpConnector::default().socket_for(([127, 0, 0, 1], 1).into()).unwrap();
        assert!(socket.keepalive().unwrap());
        assert_eq!(SockRef::from(&socket).tcp_keepalive_time().unwrap(), Duration::from_secs(60));
    }

    #[tokio::test]
    async fn field_18_small_requests_are_sent_immediately() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        let broker = HostPort { host: "localhost", port: address.port() };
        let stream = TcpConnector::default().connect(broker, address).await.expect("connected");
        assert!(stream.nodelay().expect("a socket option"));
    }
}
