//! TLS on top of the stream of a [`Connector`], and the errors if only one side uses it (behaviour
//! security_12).
//!
//! Kafka: `SslTransportLayer`.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use milena_core::engine::{ConnectionId, Event};
use milena_protocol::frame::FrameError;
use milena_protocol::messages::ApiVersionsRequest;
use milena_protocol::{HostPort, encode_request};
use milena_security::{SecurityProtocol, tls};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::{ChannelBuilder, Connector};
use crate::security::TlsConfigSource;

/// The size of the buffer between the socket and rustls, which by itself reads 4 KiB at a time.
/// That many system calls would cost more than the decryption.
const READ_BUFFER_SIZE: usize = 128 << 10;
/// The maximum of encrypted bytes that wait for the socket. One system call writes them.
const WRITE_BUFFER_SIZE: usize = 256 << 10;
/// How long to look for the reason after the broker has closed a connection.
const DIAGNOSIS_TIMEOUT: Duration = Duration::from_secs(2);

/// The broker has answered a request without TLS.
#[derive(Debug, thiserror::Error)]
#[error("this listener has no TLS")]
struct PlaintextListener;

impl<C: Connector> ChannelBuilder<C> {
    /// Runs the TLS handshake on a new stream.
    pub(crate) async fn start_tls<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        source: &TlsConfigSource,
        stream: S,
        broker: HostPort<'_>,
        address: SocketAddr,
    ) -> io::Result<TlsStream<BufReader<S>>> {
        let name = tls::server_name(broker.host).map_err(io::Error::other)?;
        let connector = TlsConnector::from(source.current().await.map_err(io::Error::other)?);
        let stream = BufReader::with_capacity(READ_BUFFER_SIZE, stream);
        let handshake = connector.connect_with(name, stream, |session| {
            session.set_buffer_limit(Some(WRITE_BUFFER_SIZE));
        });

        let error = match handshake.await {
            Ok(stream) => {
                let (_, session) = stream.get_ref();
                self.connector.note_tls_session(session);
                return Ok(stream);
            }
            Err(error) if tls::explain(&error).is_some() => return Err(error),
            Err(error) => error,
        };

        // TLS has given no reason, so check whether the listener has TLS at all.
        match timeout(DIAGNOSIS_TIMEOUT, self.answers_without_tls(broker, address)).await {
            Ok(Ok(true)) => Err(io::Error::other(PlaintextListener)),
            _ => Err(io::Error::new(
                io::ErrorKind::ConnectionAborted,
                format!("the connection was closed in the TLS handshake: {error}"),
            )),
        }
    }

    /// Checks whether the listener answers a plaintext request. A listener without TLS closes the
    /// connection in the handshake without a reason, but so does a broker that is stopping. We must
    /// tell them apart, because only the second case is worth a retry.
    ///
    /// This request contains no data of the client, and its connection is used for nothing else.
    async fn answers_without_tls(
        &self,
        broker: HostPort<'_>,
        address: SocketAddr,
    ) -> io::Result<bool> {
        const CORRELATION_ID: i32 = 0x7157;
        let request = encode_request(&ApiVersionsRequest::default(), 0, CORRELATION_ID, None)
            .map_err(io::Error::other)?;

        let mut stream = self.connector.connect(broker, address).await?;
        stream.write_all(&request.to_bytes()).await?;
        stream.flush().await?;

        let _length = stream.read_i32().await?;
        Ok(stream.read_i32().await? == CORRELATION_ID)
    }

    /// Returns the event that explains an error of TLS. Returns `None` for other errors, which are
    /// retriable.
    pub(crate) fn explain_tls_failure(
        &self,
        connection: ConnectionId,
        error: &io::Error,
    ) -> Option<Event> {
        let advice = |has_tls| SecurityProtocol::of(has_tls, self.security.authenticator.is_some());
        let cause = error.get_ref()?;
        let (reason, is_wrong_protocol) = if cause.is::<PlaintextListener>() {
            (format!("{cause}: try security.protocol={}", advice(false)), true)
        } else if let Some(FrameError::OtherProtocol([0x15 | 0x16, ..])) = cause.downcast_ref() {
            // 0x15 and 0x16 are the first bytes of a TLS alert and of a TLS handshake record.
            (format!("this listener requires TLS: try security.protocol={}", advice(true)), true)
        } else {
            (tls::explain(error)?.to_string(), false)
        };
        Some(Event::TlsFailed { connection, reason, is_wrong_protocol })
    }
}

/// Returns the broker's TLS alert if one can still be read after a failed write, and otherwise
/// `error`. In TLS 1.3 a broker refuses a client certificate only after the handshake, so our first
/// write can fail before we have read the reason (behaviour security_10).
pub(crate) async fn alert_or<S: AsyncRead + AsyncWrite + Unpin>(
    error: io::Error,
    stream: &mut TlsStream<S>,
) -> io::Error {
    if matches!(error.kind(), io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset)
        && let Ok(Err(alert)) = timeout(DIAGNOSIS_TIMEOUT, stream.read_u8()).await
        && tls::explain(&alert).is_some()
    {
        return alert;
    }
    error
}
