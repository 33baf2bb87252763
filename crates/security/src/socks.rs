//! Connects through a SOCKS5 proxy without a login (RFC 1928).

use std::io::{self, ErrorKind};

use tokio::net::TcpStream;
use tokio_socks::Error;
use tokio_socks::tcp::Socks5Stream;

/// Asks the proxy at the other end of `socket` to connect to a host, and returns the socket when it
/// leads there. The proxy resolves the name.
///
/// This has no timeout of its own.
///
/// # Errors
/// The proxy cannot reach the host, requires a login, or speaks another protocol.
pub async fn connect(socket: TcpStream, host: &str, port: u16) -> io::Result<TcpStream> {
    let (kind, reason) = match Socks5Stream::connect_with_socket(socket, (host, port)).await {
        Ok(stream) => return Ok(stream.into_inner()),
        // If OpenSSH cannot reach the host, it closes the connection without a reply.
        Err(Error::Io(error))
            if matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset) =>
        {
            (
                ErrorKind::ConnectionRefused,
                format!(
                    "it closed the connection, so it probably cannot resolve `{host}` or reach \
                     port {port} there"
                ),
            )
        }
        Err(Error::Io(error)) => return Err(error),
        Err(Error::InvalidResponseVersion) => {
            (ErrorKind::InvalidData, "it does not speak SOCKS5".to_owned())
        }
        Err(
            Error::NoAcceptableAuthMethods
            | Error::UnknownAuthMethod
            | Error::AuthorizationRequired,
        ) => (
            ErrorKind::InvalidData,
            "it requires a login, which this client does not support".to_owned(),
        ),
        Err(error) => (
            ErrorKind::ConnectionRefused,
            format!("it cannot connect to `{host}`, port {port}: {error}"),
        ),
    };

    Err(io::Error::new(kind, reason))
}
