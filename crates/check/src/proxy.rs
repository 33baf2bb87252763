//! [`Proxy`]: stands between the program and one of its dependencies, and forwards any protocol.
//!
//! It forwards bytes and counts [steps](super::rules::steps). A fault can
//! [`intercept`](Proxy::intercept) the steps, and then decides about each one. A connection has one
//! buffer for each direction, and reads no more until that is written.
//!
//! The only protocol that it speaks is plain HTTP/1, in which it can [answer with an
//! error](Proxy::answer_errors_during).

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::rules::steps::{SeenProtocols, Turn, WireProtocol};
use crate::args::dependency::Dependency;

const BUFFER_BYTES: usize = 16 * 1024;
/// Further connections wait in the listener's backlog, which has the same size.
const MAX_CONNECTIONS: u16 = 1_024;
/// A port stays in use for a moment after its listener is dropped, if a child process is being
/// started just then.
const BIND_ATTEMPTS: u32 = 100;
const BIND_INTERVAL: Duration = Duration::from_millis(20);
const FAILURE_INTERVAL: Duration = Duration::from_millis(200);
/// The response of a failing HTTP API. It closes the connection, so that the proxy need not find
/// the end of the request.
const ERROR_RESPONSE: &[u8] =
    b"HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
/// How long a client may take to close its connection after that response.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Dropping it resets its connections.
pub(super) struct Proxy {
    address: SocketAddr,
    shared: Arc<ProxyState>,
    /// The task that owns the listener and the connections. There is none during an outage.
    server: tokio::sync::Mutex<JoinSet<()>>,
}

struct ProxyState {
    dependency: Dependency,
    traffic: Mutex<StepTraffic>,
    interceptor: Mutex<Option<mpsc::Sender<HeldStep>>>,
    /// Whether HTTP/1 requests get an error response instead of being forwarded.
    answers_errors: AtomicBool,
    /// Why the proxy could not serve a connection, although no fault was meant to prevent that.
    failure: Mutex<Option<String>>,
}

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct StepTraffic {
    /// The steps that have been forwarded.
    pub(super) steps: u64,
    pub(super) protocols: SeenProtocols,
    /// The requests that have got an error response instead.
    pub(super) error_responses: u64,
    unanswered: u64,
    answered_at: Option<Instant>,
}

impl StepTraffic {
    pub(super) fn is_quiet_for(&self, time: Duration) -> bool {
        self.unanswered == 0 && self.answered_at.is_none_or(|at| at.elapsed() >= time)
    }
}

impl Proxy {
    pub(super) async fn start(dependency: &Dependency, address: SocketAddr) -> io::Result<Self> {
        let socket = bind(address).await?;
        let shared = Arc::new(ProxyState {
            dependency: dependency.clone(),
            traffic: Mutex::default(),
            interceptor: Mutex::default(),
            answers_errors: false.into(),
            failure: Mutex::default(),
        });

        let proxy = Self { address: socket.local_addr()?, shared, server: JoinSet::new().into() };
        proxy.listen(socket).await?;
        Ok(proxy)
    }

    pub(super) fn dependency(&self) -> &Dependency {
        &self.shared.dependency
    }

    /// The dependency with the proxy's port, and the `host` at which the program reaches this
    /// machine.
    pub(super) fn substitute(&self, host: &str) -> Dependency {
        Dependency { host: host.to_owned(), port: self.address.port(), ..self.dependency().clone() }
    }

    pub(super) fn traffic(&self) -> StepTraffic {
        *self.shared.traffic.lock()
    }

    pub(super) fn intercept(&self) -> StepInterceptor<'_> {
        let (sender, steps) = mpsc::channel(1);
        *self.shared.interceptor.lock() = Some(sender);
        StepInterceptor { proxy: &self.shared, steps }
    }

    /// Resets all connections, and refuses new ones until `outage` has ended.
    pub(super) async fn refuse_during<T>(
        &self,
        outage: impl Future<Output = T>,
    ) -> anyhow::Result<T> {
        self.server.lock().await.shutdown().await;
        // A socket that is bound but does not listen refuses connections, and keeps the system from
        // giving the port to another program.
        let context = || format!("the proxy has lost its address {}", self.address);
        let socket = bind(self.address).await.with_context(context)?;
        let output = outage.await;
        self.listen(socket).await.with_context(context)?;
        Ok(output)
    }

    /// Answers each HTTP/1 request with the status 503 until `outage` has ended. The dependency
    /// sees none of them.
    pub(super) async fn answer_errors_during<T>(&self, outage: impl Future<Output = T>) -> T {
        self.shared.answers_errors.store(true, Ordering::Relaxed);
        let output = outage.await;
        self.shared.answers_errors.store(false, Ordering::Relaxed);
        output
    }

    async fn listen(&self, socket: TcpSocket) -> io::Result<()> {
        let listener = socket.listen(MAX_CONNECTIONS.into())?;
        self.server.lock().await.spawn(Arc::clone(&self.shared).serve(listener));
        Ok(())
    }
}

/// Returns when a connection has failed outside of a fault. The run then says nothing about the
/// program.
pub(super) async fn wait_for_failure(proxies: &[Proxy]) -> anyhow::Error {
    loop {
        if let Some(failure) = proxies.iter().find_map(|proxy| proxy.shared.failure.lock().clone())
        {
            return anyhow!(failure);
        }
        sleep(FAILURE_INTERVAL).await;
    }
}

async fn bind(address: SocketAddr) -> io::Result<TcpSocket> {
    let mut attempts = 1;
    loop {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        // SO_REUSEADDR allows a port in TIME_WAIT. It stays off on Windows, where it would let the
        // proxy take a port on which another program listens.
        socket.set_reuseaddr(cfg!(unix))?;
        match socket.bind(address) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse && attempts < BIND_ATTEMPTS => {
                attempts += 1;
            }
            bound => return bound.map(|()| socket),
        }
        sleep(BIND_INTERVAL).await;
    }
}

/// Whether `accept` has failed only because the client has already given up that connection.
fn is_closed_by_client(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::ConnectionAborted | io::ErrorKind::ConnectionReset)
}

impl ProxyState {
    async fn serve(self: Arc<Self>, listener: TcpListener) {
        let mut connections = JoinSet::new();
        loop {
            let has_room = connections.len() < MAX_CONNECTIONS.into();
            let accepted = tokio::select! {
                accepted = listener.accept(), if has_room => accepted,
                Some(_) = connections.join_next() => continue,
            };

            match accepted {
                Ok((client, _)) => {
                    _ = connections.spawn(Arc::clone(&self).connect(ProxySocket::new(client)));
                }
                Err(error) if is_closed_by_client(&error) => {}
                Err(error) => {
                    let name = &self.dependency.name;
                    *self.failure.lock() =
                        Some(format!("the proxy for {name} cannot accept a connection: {error}"));
                    return;
                }
            }
        }
    }

    async fn connect(self: Arc<Self>, mut client: ProxySocket) {
        let Dependency { name, host, port } = &self.dependency;
        let mut server = match TcpStream::connect((host.as_str(), *port)).await {
            Ok(server) => ProxySocket::new(server),
            Err(error) => {
                let address = self.dependency.address();
                *self.failure.lock() = Some(format!(
                    "cannot connect to the dependency {name} at {address}: {error}. It must run \
                     during the whole check"
                ));
                return;
            }
        };

        let connection = ProxyConnection {
            proxy: &self,
            turn: Mutex::default(),
            gate: watch::Sender::new(Gate::Open),
        };
        let (from_client, to_client) = client.stream.split();
        let (from_server, to_server) = server.stream.split();

        let forwarding = async {
            tokio::try_join!(
                connection.forward_requests(from_client, to_server),
                connection.forward_responses(from_server, to_client)
            )
        };
        let is_cut_off = |gate| matches!(gate, Gate::Closed | Gate::AnswersError);
        let has_ended_in_order = tokio::select! {
            biased;
            () = wait_for_gate(&connection.gate, is_cut_off) => false,
            forwarded = forwarding => forwarded.is_ok(),
        };
        client.has_ended_in_order = has_ended_in_order;
        server.has_ended_in_order = has_ended_in_order;

        let answers_error = *connection.gate.borrow() == Gate::AnswersError;
        if answers_error {
            drop(server);
            self.traffic.lock().error_responses += 1;
            client.has_ended_in_order =
                matches!(timeout(CLOSE_TIMEOUT, client.answer_error()).await, Ok(Ok(())));
        }
    }
}

/// Dropping it resets the connection, unless both directions have ended.
struct ProxySocket {
    stream: TcpStream,
    has_ended_in_order: bool,
}

impl ProxySocket {
    fn new(stream: TcpStream) -> Self {
        // This fails only if the connection is already broken, which the first read reports.
        let _ = stream.set_nodelay(true);
        Self { stream, has_ended_in_order: false }
    }

    /// Sends the error response, and then discards the rest of the request. Closing a socket with
    /// unread bytes would reset it, and the client could then lose the response.
    async fn answer_error(&mut self) -> io::Result<()> {
        self.stream.write_all(ERROR_RESPONSE).await?;
        self.stream.shutdown().await?;
        tokio::io::copy(&mut self.stream, &mut tokio::io::sink()).await.map(drop)
    }
}

impl Drop for ProxySocket {
    fn drop(&mut self) {
        if !self.has_ended_in_order {
            // A linger time of zero makes the close send a reset. If setting it fails, the
            // connection still ends, only in the normal way.
            let _ = self.stream.set_zero_linger();
        }
    }
}

/// What a connection may forward.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Gate {
    Open,
    HoldsRequest,
    /// The step is forwarded, and its response will be held.
    AwaitsResponse,
    HoldsResponse,
    /// The step is discarded, and the connection ends with an error response.
    AnswersError,
    /// This state is final, and what was held is discarded.
    Closed,
}

fn set_gate(gate: &watch::Sender<Gate>, next: Gate) {
    gate.send_modify(|gate| *gate = if *gate == Gate::Closed { Gate::Closed } else { next });
}

async fn wait_for_gate(gate: &watch::Sender<Gate>, condition: impl Fn(Gate) -> bool) {
    // The channel cannot close, because the caller has a sender.
    let _ = gate.subscribe().wait_for(|gate| condition(*gate)).await;
}

struct ProxyConnection<'a> {
    proxy: &'a ProxyState,
    turn: Mutex<Turn>,
    gate: watch::Sender<Gate>,
}

impl ProxyConnection<'_> {
    async fn forward_requests(
        &self,
        mut client: ReadHalf<'_>,
        mut server: WriteHalf<'_>,
    ) -> io::Result<()> {
        let mut buffer = vec![0; BUFFER_BYTES];
        while let length @ 1.. = client.read(&mut buffer).await? {
            let interceptor = self.proxy.interceptor.lock().clone();
            let begins_step = *self.turn.lock() == Turn::Answered;
            if begins_step && let Some(interceptor) = interceptor {
                set_gate(&self.gate, Gate::HoldsRequest);
                // If the receiver is gone, the step is dropped here or with the last sender, which
                // opens the gate.
                drop(interceptor.send(HeldStep { gate: self.gate.clone() }).await);
                drop(interceptor);
                wait_for_gate(&self.gate, |gate| {
                    !matches!(gate, Gate::HoldsRequest | Gate::Closed)
                })
                .await;
            }

            let protocol = if begins_step {
                WireProtocol::of_step(&buffer[..length])
            } else {
                WireProtocol::Other
            };
            if protocol == WireProtocol::Http1 && self.proxy.answers_errors.load(Ordering::Relaxed)
            {
                set_gate(&self.gate, Gate::AnswersError);
                // `connect` sees the gate, cancels the forwarding and sends the error response.
                return std::future::pending().await;
            }

            if self.turn.lock().record_request() {
                let traffic = &mut *self.proxy.traffic.lock();
                traffic.protocols.record(protocol);
                traffic.steps += 1;
                traffic.unanswered += 1;
            }
            server.write_all(&buffer[..length]).await?;
        }
        server.shutdown().await
    }

    /// The end of the connection also counts as a response, because it is the only one that a
    /// logout gets.
    async fn forward_responses(
        &self,
        mut server: ReadHalf<'_>,
        mut client: WriteHalf<'_>,
    ) -> io::Result<()> {
        let mut buffer = vec![0; BUFFER_BYTES];
        loop {
            let length = server.read(&mut buffer).await?;
            let is_withheld = *self.gate.borrow() == Gate::AwaitsResponse;
            if is_withheld {
                set_gate(&self.gate, Gate::HoldsResponse);
                wait_for_gate(&self.gate, |gate| gate == Gate::Open).await;
            }

            self.end_step();
            if length == 0 {
                return client.shutdown().await;
            }
            client.write_all(&buffer[..length]).await?;
        }
    }

    fn end_step(&self) {
        if self.turn.lock().record_response() {
            let traffic = &mut *self.proxy.traffic.lock();
            traffic.unanswered -= 1;
            traffic.answered_at = Some(Instant::now());
        }
    }
}

impl Drop for ProxyConnection<'_> {
    fn drop(&mut self) {
        self.end_step();
        set_gate(&self.gate, Gate::Closed);
    }
}

/// Holds each new step of a proxy, until it is dropped.
pub(super) struct StepInterceptor<'a> {
    proxy: &'a ProxyState,
    steps: mpsc::Receiver<HeldStep>,
}

impl StepInterceptor<'_> {
    /// Waits for the next step. This is cancel safe.
    pub(super) async fn next(&mut self) -> HeldStep {
        let Some(step) = self.steps.recv().await else { return std::future::pending().await };
        step
    }
}

impl Drop for StepInterceptor<'_> {
    fn drop(&mut self) {
        *self.proxy.interceptor.lock() = None;
    }
}

/// A step that the dependency has not seen yet. Dropping it lets the step go on.
#[derive(Debug)]
pub(super) struct HeldStep {
    gate: watch::Sender<Gate>,
}

impl HeldStep {
    /// Forwards the step, and waits for the response, which it holds. Returns false if the
    /// connection has broken instead.
    pub(super) async fn withhold_response(&self) -> bool {
        set_gate(&self.gate, Gate::AwaitsResponse);
        wait_for_gate(&self.gate, |gate| gate != Gate::AwaitsResponse).await;
        *self.gate.borrow() == Gate::HoldsResponse
    }

    /// Discards what is held, and resets the connections to both sides, so that a database releases
    /// the program's locks.
    pub(super) fn reset(self) {
        set_gate(&self.gate, Gate::Closed);
    }
}

impl Drop for HeldStep {
    fn drop(&mut self) {
        set_gate(&self.gate, Gate::Open);
    }
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind::{ConnectionRefused, ConnectionReset};

    use super::*;

    /// Returns a proxy, and the listener of its dependency.
    async fn start() -> (Proxy, TcpListener) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let dependency = format!("db={}", listener.local_addr().unwrap()).parse().unwrap();
        (Proxy::start(&dependency, "127.0.0.1:0".parse().unwrap()).await.unwrap(), listener)
    }

    async fn connect(proxy: &Proxy, listener: &TcpListener) -> (TcpStream, TcpStream) {
        (TcpStream::connect(proxy.address).await.unwrap(), listener.accept().await.unwrap().0)
    }

    async fn assert_reset(mut stream: TcpStream) {
        assert_eq!(stream.read_u8().await.map_err(|error| error.kind()), Err(ConnectionReset));
    }

    #[tokio::test]
    async fn check_30_large_exchange_with_a_half_close_is_forwarded_as_one_step() {
        let (proxy, listener) = start().await;
        let (mut client, mut server) = connect(&proxy, &listener).await;
        let sent: Vec<u8> = (0..=250).cycle().take(20 * BUFFER_BYTES).collect();
        let mut request = Vec::new();
        let mut response = Vec::new();
        let requesting = async {
            client.write_all(&sent).await?;
            client.shutdown().await?;
            client.read_to_end(&mut response).await
        };
        let responding = async {
            server.read_to_end(&mut request).await?;
            server.write_all(&request).await?;
            server.shutdown().await
        };
        tokio::try_join!(requesting, responding).unwrap();
        assert!(response == sent);
        assert!(proxy.traffic().steps == 1 && proxy.traffic().is_quiet_for(Duration::ZERO));
    }

    #[tokio::test]
    async fn check_30_step_that_is_reset_never_reaches_the_dependency() {
        let (proxy, listener) = start().await;
        let (mut client, mut server) = connect(&proxy, &listener).await;
        let mut steps = proxy.intercept();
        client.write_u8(1).await.unwrap();
        drop(steps.next().await);
        assert_eq!(server.read_u8().await.unwrap(), 1);
        server.write_u8(2).await.unwrap();
        assert_eq!(client.read_u8().await.unwrap(), 2);
        client.write_u8(3).await.unwrap();
        steps.next().await.reset();
        assert_reset(server).await;
        assert_reset(client).await;
    }

    #[tokio::test]
    async fn check_30_withheld_response_never_reaches_the_program() {
        let (proxy, listener) = start().await;
        let (mut client, mut server) = connect(&proxy, &listener).await;
        let mut steps = proxy.intercept();
        client.write_u8(1).await.unwrap();
        let step = steps.next().await;
        let responding = async {
            let request = server.read_u8().await.unwrap();
            server.write_u8(request).await.unwrap();
        };
        assert!(tokio::join!(step.withhold_response(), responding).0);
        step.reset();
        assert_reset(client).await;
        assert_reset(server).await;
    }

    #[tokio::test]
    async fn check_48_large_request_gets_the_error_response_and_never_reaches_the_dependency() {
        let (proxy, listener) = start().await;
        let (mut client, server) = connect(&proxy, &listener).await;
        let body = "x".repeat(20 * BUFFER_BYTES);
        let request = format!("POST / HTTP/1.1\r\nContent-Length: {}\r\n\r\n{body}", body.len());

        let mut response = Vec::new();
        let requesting = async {
            client.write_all(request.as_bytes()).await?;
            client.read_to_end(&mut response).await
        };
        proxy.answer_errors_during(requesting).await.unwrap();

        assert_eq!(response, ERROR_RESPONSE);
        assert_reset(server).await;
    }

    #[tokio::test]
    async fn check_30_outage_resets_and_refuses_connections_until_it_ends() {
        let (proxy, listener) = start().await;
        let (client, server) = connect(&proxy, &listener).await;
        let outage = async {
            assert_reset(client).await;
            assert_reset(server).await;
            // macOS ignores a connection to a port that is bound but has no listener.
            if cfg!(target_os = "linux") {
                assert_eq!(
                    TcpStream::connect(proxy.address).await.unwrap_err().kind(),
                    ConnectionRefused
                );
            }
        };
        proxy.refuse_during(outage).await.unwrap();
        connect(&proxy, &listener).await;
        assert_eq!(*proxy.shared.failure.lock(), None);
    }
}
