//! Connections from this broker to other brokers: how they are opened, kept open, and timed out.

use std::collections::BTreeMap;
use std::future::Future;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use milena_protocol::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use milena_protocol::{
    Decoder, FrameReader, Message, Request, decode_response_header, encode_request,
};
use milena_security::SecretBytes;
use milena_security::hash::random_text;
use milena_security::sasl::Mechanism;
use milena_security::sasl::scram::ScramClient;
use milena_security::tls::{explain, server_name};
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsConnector;

use super::connection::LARGE_BUFFER_KEPT_FOR;
use super::listener_security::{BrokerLogin, ListenerSecurity};
use crate::faults::{FaultyStream, Host};
use crate::metadata_cache::BrokerInfo;
use crate::tasks::Stream;

pub(crate) use crate::faults::BROKER_CLIENT_ID;

/// Maximum size of a response from another broker: more than `replica.fetch.response.max.bytes`
/// plus one batch that may exceed it.
const MAX_RESPONSE_BYTES: usize = 256 * 1024 * 1024;
/// The buffer of a larger response is freed when no such response has come for
/// [`LARGE_BUFFER_KEPT_FOR`].
const SMALL_RESPONSE_BYTES: usize = 16 * 1024;

/// A connection to another broker for one request at a time. After a timeout, drop it: the response
/// may still arrive.
#[derive(Debug)]
pub(crate) struct InterBrokerConnection {
    stream: Box<dyn Stream>,
    received: BytesMut,
    /// When the last large response was complete. `received` still has its size.
    large_response_at: Option<Instant>,
    frames: FrameReader,
    next_correlation_id: i32,
}

impl InterBrokerConnection {
    pub(super) fn new(stream: Box<dyn Stream>) -> Self {
        let frames = FrameReader::new(MAX_RESPONSE_BYTES);
        Self {
            stream,
            received: BytesMut::new(),
            large_response_at: None,
            frames,
            next_correlation_id: 0,
        }
    }

    /// Sends a request and waits for its response. After an error, the connection cannot be used
    /// any more.
    pub(crate) async fn call<R: Request>(
        &mut self,
        version: i16,
        request: &R,
    ) -> io::Result<R::Response> {
        self.call_as(BROKER_CLIENT_ID, version, request).await
    }

    /// Like [`call`](Self::call), with another client id.
    pub(crate) async fn call_as<R: Request>(
        &mut self,
        client_id: &str,
        version: i16,
        request: &R,
    ) -> io::Result<R::Response> {
        if self.large_response_at.take_if(|at| at.elapsed() >= LARGE_BUFFER_KEPT_FOR).is_some() {
            self.received = BytesMut::from(&self.received[..]);
        }

        let id = self.next_correlation_id;
        self.next_correlation_id = id.wrapping_add(1);
        let frame = encode_request(request, version, id, Some(client_id))
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
        for chunk in frame.chunks() {
            self.stream.write_all(chunk).await?;
        }
        self.stream.flush().await?;

        let response = loop {
            if let Some(frame) = self.frames.next_frame(&mut self.received).map_err(invalid)? {
                break frame;
            }
            if self.stream.read_buf(&mut self.received).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        };
        if response.len() > SMALL_RESPONSE_BYTES {
            self.large_response_at = Some(Instant::now());
        }

        let mut decoder = Decoder::new(response);
        let answered =
            decode_response_header(&mut decoder, R::API_KEY, version).map_err(invalid)?;
        if answered != id {
            return Err(invalid(format!(
                "the response has correlation id {answered}: expected {id}"
            )));
        }

        R::Response::decode(&mut decoder, version).map_err(invalid)
    }
}

fn invalid(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

const HANDSHAKE_VERSION: i16 = 1;
const AUTHENTICATE_VERSION: i16 = 2;

/// Opens the connections of one broker to the others.
#[derive(Debug, Clone)]
pub(crate) struct BrokerConnector {
    pub(crate) host: Host,
    login: Option<Arc<BrokerLogin>>,
}

impl BrokerConnector {
    /// Takes the login of the inter-broker listener, if `listeners` contains one.
    pub(crate) fn new(host: Host, listeners: &[ListenerSecurity]) -> Self {
        Self { host, login: listeners.iter().find_map(|listener| listener.broker_login.clone()) }
    }

    /// Whether the login depends on settings that may differ between brokers.
    pub(crate) fn has_configured_login(&self) -> bool {
        self.login.as_ref().is_some_and(|login| login.configured.is_some() || login.tls.is_some())
    }

    /// Connects to the broker `id`.
    ///
    /// # Errors
    /// [`io::ErrorKind::PermissionDenied`] if one end does not accept the other, or an error of the
    /// network.
    pub(crate) async fn connect(
        &self,
        id: i32,
        host: &str,
        port: u16,
    ) -> io::Result<InterBrokerConnection> {
        #[cfg(any(test, feature = "simulation"))]
        if let Some(connecting) =
            crate::tasks::world::current().map(|(world, from)| world.connect(from, host, port))
        {
            return connecting.await.map(InterBrokerConnection::new);
        }

        let stream = self.host.connect(id, host, port).await?;
        stream.set_nodelay(true)?;
        let Some(login) = &self.login else {
            return Ok(InterBrokerConnection::new(Box::new(stream)));
        };

        Box::pin(log_in(login, stream, host)).await.map_err(|error| {
            let error = explain(&error).map_or(error, denied);
            if error.kind() == io::ErrorKind::PermissionDenied {
                tracing::warn!(broker = id, %error, "cannot log in to another broker");
            }
            error
        })
    }
}

async fn log_in(
    login: &BrokerLogin,
    stream: FaultyStream,
    host: &str,
) -> io::Result<InterBrokerConnection> {
    let user = login.user_at(stream.local_addr()?);
    let stream: Box<dyn Stream> = match login.tls.clone() {
        Some(tls) => {
            let name = server_name(host).map_err(denied)?;
            Box::new(TlsConnector::from(tls).connect(name, stream).await?)
        }
        None => Box::new(stream),
    };
    let mut connection = InterBrokerConnection::new(stream);

    let mechanism = login.mechanism.name();
    let response = connection
        .call(HANDSHAKE_VERSION, &SaslHandshakeRequest { mechanism: mechanism.to_owned() })
        .await?;
    if !response.error_code.is_ok() {
        return Err(denied(format!(
            "it offers the mechanisms {:?}, and not {mechanism}",
            response.mechanisms
        )));
    }

    if let (Mechanism::Plain, Some(message)) = (login.mechanism, &login.configured) {
        authenticate(&mut connection, message.encode()).await?;
        return Ok(connection);
    }

    let client = ScramClient::new(login.hash, &user, false, random_text());
    let server_first = authenticate(&mut connection, client.first_message()).await?;
    let challenge = client.handle_server_first(&server_first).map_err(denied)?;
    let server_final = authenticate(&mut connection, challenge.final_message(&login.keys)).await?;
    challenge.verify_server_final(&login.keys, &server_final).map_err(denied)?;
    Ok(connection)
}

async fn authenticate(
    connection: &mut InterBrokerConnection,
    token: SecretBytes,
) -> io::Result<Bytes> {
    let response = connection
        .call(
            AUTHENTICATE_VERSION,
            &SaslAuthenticateRequest { auth_bytes: Bytes::from_owner(token) },
        )
        .await?;

    if response.error_code.is_ok() {
        Ok(response.auth_bytes)
    } else {
        Err(denied(response.error_message.unwrap_or_default()))
    }
}

fn denied(reason: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, reason)
}

/// The range of the limit for the connections to one broker. Each transaction that waits for a slow
/// replica occupies one.
const MIN_LIMIT: usize = 8;
const MAX_LIMIT: usize = 256;
/// A pool may use the listener's connection limit divided by this number. The rest is for other
/// pools and for replication.
const LISTENER_SHARE: usize = 16;

/// Opens connections when requests need them, and keeps them for later requests. Requests that wait
/// for replication must not wait for each other.
#[derive(Debug)]
pub(crate) struct ConnectionPool {
    connector: BrokerConnector,
    listener: String,
    connections_per_broker: usize,
    brokers: Mutex<BTreeMap<i32, Arc<PooledConnections>>>,
}

#[derive(Debug)]
struct PooledConnections {
    permits: Semaphore,
    idle: Mutex<Vec<InterBrokerConnection>>,
    timeout: Mutex<ResponseTimeout>,
}

impl PooledConnections {
    fn new(limit: usize) -> Self {
        Self {
            permits: Semaphore::new(limit),
            idle: Mutex::default(),
            timeout: Mutex::new(ResponseTimeout::new()),
        }
    }
}

impl ConnectionPool {
    /// `max_connections` is the limit of the other brokers' listeners.
    pub(crate) fn new(connector: BrokerConnector, listener: &str, max_connections: usize) -> Self {
        let connections_per_broker = (max_connections / LISTENER_SHARE).clamp(MIN_LIMIT, MAX_LIMIT);
        Self {
            connector,
            listener: listener.to_owned(),
            connections_per_broker,
            brokers: Mutex::default(),
        }
    }

    /// Sends a request and waits for its response. After an error, the broker may still receive the
    /// request.
    pub(crate) async fn call<R: Request>(
        &self,
        broker: &BrokerInfo,
        client_id: &str,
        version: i16,
        request: &R,
    ) -> io::Result<R::Response> {
        let endpoint = broker.endpoint(&self.listener).ok_or(io::ErrorKind::AddrNotAvailable)?;
        let new = || Arc::new(PooledConnections::new(self.connections_per_broker));
        let pooled = Arc::clone(self.brokers.lock().entry(broker.id).or_insert_with(new));

        let exchange = Box::pin(async {
            // This cannot fail, because the semaphore is never closed.
            let _permit = pooled.permits.acquire().await;
            let idle = pooled.idle.lock().pop();
            let mut connection = match idle {
                Some(connection) => connection,
                None => self.connector.connect(broker.id, &endpoint.host, endpoint.port).await?,
            };
            let response = connection.call_as(client_id, version, request).await?;
            pooled.idle.lock().push(connection);
            io::Result::Ok(response)
        });

        let mut timeout = pooled.timeout.lock().clone();
        let response =
            timeout.wait_for(exchange).await.unwrap_or(Err(io::ErrorKind::TimedOut.into()));
        *pooled.timeout.lock() = timeout;

        if let Err(error) = &response {
            tracing::debug!(
                broker = broker.id,
                api = R::API_KEY.name(),
                %error,
                "a request to another broker failed"
            );
            // The other connections are probably broken too, so close them.
            pooled.idle.lock().clear();
        }
        response
    }
}

/// The first and shortest timeout.
const MIN_RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// `replica.socket.timeout.ms`: the longest timeout.
const MAX_RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// Factor between the duration of the last exchange and the next timeout.
const EXCHANGE_FACTOR: u32 = 3;

/// The timeout for a broker's response. After it, the request is sent again on a new connection.
/// Short at first, and doubled after each timeout.
///
/// Kafka's brokers always wait for 30 s. If a firewall drops a connection without a reset,
/// followers fetch nothing and brokers get no new leaders during that time.
///
/// Use it only for requests that can be sent twice: Fetch, AlterPartition and AddPartitionsToTxn
/// (protected by their epochs), control requests and WriteTxnMarkers (protected by a sequence
/// number).
#[derive(Debug, Clone)]
pub(crate) struct ResponseTimeout(Duration);

impl ResponseTimeout {
    pub(crate) const fn new() -> Self {
        Self(MIN_RESPONSE_TIMEOUT)
    }

    /// Returns the result of `exchange`, or `None` after the timeout.
    pub(crate) async fn wait_for<T>(&mut self, exchange: impl Future<Output = T>) -> Option<T> {
        let sent_at = Instant::now();
        let response = timeout(self.0, exchange).await.ok();
        self.0 = match response {
            Some(_) => (sent_at.elapsed() * EXCHANGE_FACTOR)
                .clamp(MIN_RESPONSE_TIMEOUT, MAX_RESPONSE_TIMEOUT),
            None => (self.0 * 2).min(MAX_RESPONSE_TIMEOUT),
        };
        response
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::task::{Context, Waker};
    use std::time::Duration;

    use milena_protocol::messages::WriteTxnMarkersRequest;
    use tokio::net::TcpListener;
    use tokio::time::{sleep, timeout};

    use super::*;
    use crate::faults::Host;
    use crate::metadata_cache::BrokerEndpoint;

    #[tokio::test]
    async fn unanswered_requests_do_not_block_further_ones() {
        let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = silent.local_addr().unwrap().port();
        let endpoint =
            BrokerEndpoint { listener: "INTERNAL".to_owned(), host: "127.0.0.1".to_owned(), port };
        let broker = BrokerInfo { id: 2, rack: None, endpoints: vec![endpoint] };
        let pool =
            ConnectionPool::new(BrokerConnector::new(Host::alone(1), &[]), "INTERNAL", 1_000);
        let request = WriteTxnMarkersRequest::default();
        let mut calls: Vec<_> =
            (0..20).map(|_| Box::pin(pool.call(&broker, "test", 1, &request))).collect();
        for call in &mut calls {
            // Each call is polled only once, so none can time out and free its connection.
            assert!(call.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
            timeout(Duration::from_secs(30), silent.accept()).await.unwrap().unwrap();
        }
    }

    #[tokio::test(start_paused = true)]
    async fn unused_buffer_of_a_large_response_is_freed() {
        const LARGE: usize = 100_000;
        let (stream, mut peer) = tokio::io::duplex(2 * LARGE);
        let mut connection = InterBrokerConnection::new(Box::new(stream));
        for (id, bytes, is_kept) in [(0, LARGE, true), (1, 10, true), (2, 10, false)] {
            peer.write_i32(i32::try_from(size_of::<i32>() + bytes).unwrap()).await.unwrap();
            peer.write_i32(id).await.unwrap();
            // The header has no tagged fields, and the response has no markers. The rest is
            // padding.
            let mut rest = vec![0, 1, 0];
            rest.resize(bytes, 0);
            peer.write_all(&rest).await.unwrap();
            connection.call(1, &WriteTxnMarkersRequest::default()).await.unwrap();
            assert_eq!(connection.received.try_reclaim(LARGE / 2), is_kept, "response {id}");
            sleep(LARGE_BUFFER_KEPT_FOR * 2 / 3).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn timeout_doubles_and_follows_the_last_exchange() {
        let mut response_timeout = ResponseTimeout::new();
        let mut waited = Vec::new();
        for _ in 0..6 {
            let since = Instant::now();
            assert_eq!(response_timeout.wait_for(pending::<()>()).await, None);
            waited.push(since.elapsed().as_secs());
        }
        assert_eq!(waited, [2, 4, 8, 16, 30, 30]);
        assert!(response_timeout.wait_for(sleep(Duration::from_secs(3))).await.is_some());
        assert!(
            response_timeout.wait_for(sleep(Duration::from_secs(8))).await.is_some(),
            "three times the last exchange"
        );
        assert!(response_timeout.wait_for(sleep(Duration::ZERO)).await.is_some());
        assert!(
            response_timeout.wait_for(sleep(Duration::from_secs(3))).await.is_none(),
            "the last exchange was fast"
        );
    }
}
