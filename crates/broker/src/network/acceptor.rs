//! [`SocketServer`]: the listeners of a broker. They decide whether and when it serves a new
//! connection (KIP-402, KIP-612).

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::task::Poll;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, watch};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, sleep};

use super::connection::serve;
use super::connection_quotas::ConnectionQuotas;
#[cfg(any(test, feature = "simulation"))]
use super::in_memory::{InMemoryConnector, InMemoryListener};
use super::login::PendingLogins;
use super::transport::Socket;
use super::{
    ConnectionSession, ListenerContext, ListenerSecurity, PeerLog, RequestHandler,
    SharedListenerSecurity, stopped,
};
use crate::BrokerError;
use crate::configs::{ListenerConfig, QuotaType, SharedConfigs, SocketConfig};
use crate::faults::{FaultyListener, Host};
use crate::metrics::MetricsWriter;
use crate::tasks::open_files::max_connections_of;
use crate::tasks::{BoxFuture, ClientMemory, Clock, TaskGate};

/// Pause after an error of `accept`. Usually the process has no file descriptors left, and trying
/// again at once would only use CPU time.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);
const ACCEPT_WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// A listener with a port that does not accept connections yet.
pub(crate) struct BoundListener {
    pub(crate) config: ListenerConfig,
    pub(crate) address: SocketAddr,
    is_for_clients: bool,
    socket: FaultyListener,
    #[cfg(any(test, feature = "simulation"))]
    in_memory: InMemoryListener,
    pub(crate) security: SharedListenerSecurity,
}

impl BoundListener {
    pub(crate) fn secured_by(self, security: ListenerSecurity) -> Self {
        self.security.store(Arc::new(security));
        self
    }

    /// Waits for a connection. Cancel safe.
    async fn accept(&mut self) -> io::Result<(Box<dyn Socket>, SocketAddr)> {
        let accepted = async {
            let (stream, address) = self.socket.accept().await?;
            // Send small responses at once, without Nagle's algorithm.
            if let Err(error) = stream.set_nodelay(true) {
                tracing::debug!(peer = %address, %error, "cannot set TCP_NODELAY");
            }
            Ok((Box::new(stream) as Box<dyn Socket>, address))
        };
        #[cfg(any(test, feature = "simulation"))]
        let accepted = self.in_memory.accept_or(accepted);
        accepted.await
    }
}

/// Accepts connections for a broker. Dropping it closes its ports at once, and all connections soon
/// after.
#[derive(Debug)]
pub(crate) struct SocketServer {
    stop: watch::Sender<bool>,
    acceptors: Vec<Acceptor>,
    /// By the name of the listener.
    connections: Vec<(String, Arc<ConnectionQuotas>)>,
    /// In the order of the listeners.
    #[cfg(any(test, feature = "simulation"))]
    in_memory: Vec<InMemoryConnector>,
}

impl SocketServer {
    /// Opens the port of a listener, so that its address is known before the broker accepts
    /// connections.
    pub(crate) fn bind(
        config: &ListenerConfig,
        host: &Host,
        is_for_clients: bool,
    ) -> Result<BoundListener, BrokerError> {
        let failed = |source| BrokerError::Bind {
            listener: config.name.clone(),
            address: config.bind,
            source,
        };
        let socket = host.bind(&config.name, config.bind, is_for_clients).map_err(failed)?;
        let address = socket.local_addr().map_err(failed)?;

        Ok(BoundListener {
            config: config.clone(),
            address,
            is_for_clients,
            socket,
            #[cfg(any(test, feature = "simulation"))]
            in_memory: InMemoryListener::new(),
            security: Arc::default(),
        })
    }

    /// Starts to accept connections.
    pub(crate) fn start(
        listeners: Vec<BoundListener>,
        config: &SocketConfig,
        handler: &Arc<dyn RequestHandler>,
        gate: &TaskGate,
        configs: &SharedConfigs,
        clock: &Clock,
    ) -> Self {
        let limit = max_connections_of(listeners.len());

        let (stop, stopping) = watch::channel(false);
        let of_clients = ClientMemory::new(config.queued_max_request_bytes);
        let mut connections = Vec::new();

        let start = |listener: BoundListener| {
            let quotas = if listener.is_for_clients {
                ConnectionQuotas::new(config, configs.clone(), limit)
            } else {
                ConnectionQuotas::for_brokers(config, limit)
            };
            // Each listener has its own limit, so that clients cannot block connections from other
            // brokers (KIP-402).
            let shared = Arc::new(ListenerContext {
                handler: handler.clone(),
                config: config.clone(),
                log: PeerLog::new(),
                // Requests between brokers must not wait for clients' requests. Kafka's control
                // plane has no memory limit either.
                request_memory: if listener.is_for_clients {
                    of_clients.clone()
                } else {
                    ClientMemory::new(usize::MAX)
                },
                quotas: Arc::new(quotas),
                security: Arc::clone(&listener.security),
                pending_logins: PendingLogins::new(config.login_timeout),
                configs: configs.clone(),
                clock: clock.clone(),
                stopping: stopping.clone(),
                gate: gate.clone(),
            });

            connections.push((listener.config.name.clone(), Arc::clone(&shared.quotas)));
            Acceptor::spawn(gate, Box::pin(accept(shared, listener)))
        };

        Self {
            #[cfg(any(test, feature = "simulation"))]
            in_memory: listeners
                .iter()
                .map(|listener| listener.in_memory.connector.clone())
                .collect(),
            acceptors: listeners.into_iter().map(start).collect(),
            stop,
            connections,
        }
    }

    /// Connects to the listener with this index, without a socket. A writer waits while
    /// `buffer_bytes` are unread.
    #[cfg(any(test, feature = "simulation"))]
    pub(crate) fn connect_in_memory(
        &self,
        listener: usize,
        buffer_bytes: usize,
    ) -> tokio::io::DuplexStream {
        self.in_memory[listener].connect(buffer_bytes)
    }

    pub(crate) fn write_metrics(&self, out: &mut MetricsWriter<'_>) {
        for (listener, connections) in &self.connections {
            let counts = connections.counts();
            out.group("kafka.server:type=socket-server-metrics")
                .label("listener", listener)
                .gauge("connection-count", counts.open, "Open connections.")
                .counter("connection-creation-total", counts.accepted, "Accepted connections.");
        }
    }

    /// Stops accepting connections, waits up to `grace` for the responses to requests that were
    /// read, and closes all connections.
    pub(crate) async fn shutdown(mut self, grace: Duration) {
        self.stop.send_replace(true);
        let drained = async {
            for acceptor in &mut self.acceptors {
                // If an acceptor has panicked, its connections are already closed.
                let _ended = (&mut acceptor.task).await;
            }
        };
        let _in_time = tokio::time::timeout(grace, drained).await;
    }
}

/// The task of a listener.
#[derive(Debug)]
struct Acceptor {
    task: JoinHandle<()>,
    /// The task's future, which owns the socket. An abort alone would keep the port open until the
    /// runtime runs the task again.
    accepting: Weak<Mutex<Option<BoxFuture<'static, ()>>>>,
}

impl Acceptor {
    fn spawn(gate: &TaskGate, accepting: BoxFuture<'static, ()>) -> Self {
        let shared = Arc::new(Mutex::new(Some(accepting)));
        let accepting = Arc::downgrade(&shared);
        let task = gate.spawn(poll_fn(move |context| match shared.lock().as_mut() {
            Some(accepting) => accepting.as_mut().poll(context),
            None => Poll::Ready(()),
        }));
        Self { task, accepting }
    }
}

impl Drop for Acceptor {
    fn drop(&mut self) {
        if let Some(accepting) = self.accepting.upgrade() {
            drop(accepting.lock().take());
        }
        self.task.abort();
    }
}

/// Accepts connections until the broker stops. Then waits until they are closed.
async fn accept(shared: Arc<ListenerContext>, mut listener: BoundListener) {
    let mut stopping = shared.stopping.clone();
    let mut connections = JoinSet::new();
    let name: Arc<str> = listener.config.name.as_str().into();
    let mut warned_at: Option<Instant> = None;

    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((stream, address)) => {
                    let is_client = listener.is_for_clients;
                    let admitted = tokio::select! {
                        admitted = shared.admit(&name, address, is_client) => admitted,
                        () = stopped(&mut stopping) => break,
                    };
                    let Some(delay) = admitted else { continue };

                    let has_handshake = shared.security.load().has_handshake();
                    let pending_login = if has_handshake {
                        // When the broker stops, all pending logins end, so this wait ends too.
                        shared.pending_logins.admit().await
                    } else {
                        None
                    };

                    let session = ConnectionSession::anonymous(address, name.clone());
                    session.mute.extend(delay);
                    spawn_connection(&shared, &mut connections, stream, session, pending_login);
                }
                Err(error) => {
                    if warned_at.is_none_or(|at| at.elapsed() >= ACCEPT_WARNING_INTERVAL) {
                        warned_at = Some(Instant::now());
                        tracing::warn!(
                            listener = %name,
                            %error,
                            "cannot accept connections: check the limit of open files (`ulimit -n`)"
                        );
                    }
                    tokio::time::sleep(ACCEPT_BACKOFF).await;
                }
            },
            Some(_) = connections.join_next() => {}
            () = stopped(&mut stopping) => break,
        }
    }

    drop(listener);
    while connections.join_next().await.is_some() {}
}

fn spawn_connection(
    shared: &Arc<ListenerContext>,
    connections: &mut JoinSet<()>,
    stream: Box<dyn Socket>,
    session: ConnectionSession,
    pending_login: Option<OwnedSemaphorePermit>,
) {
    let shared = shared.clone();
    let gate = shared.gate.clone();
    shared.quotas.clone().add(session.address, |slot| {
        slot.set_logging_in(pending_login.is_some());
        connections.spawn(
            gate.guard(async move { serve(&shared, stream, session, slot, pending_login).await }),
        )
    });
}

impl ListenerContext {
    /// Waits for the limits of the broker and of the listener. The acceptor takes no other
    /// connection meanwhile. Returns the time that this connection must wait for the quota of its
    /// address, or `None` if it must be closed.
    pub(super) async fn admit(
        &self,
        listener: &str,
        address: SocketAddr,
        is_client: bool,
    ) -> Option<Duration> {
        let checked = if is_client { self.check_client(address).await } else { Ok(Duration::ZERO) };
        let delay =
            checked.inspect_err(|reason| self.log.closed(listener, address, reason)).ok()?;

        if let Some(evicted) = self.quotas.make_room().await {
            self.log.closed(listener, evicted.address, &evicted.reason);
        }
        Some(delay)
    }

    async fn check_client(&self, address: SocketAddr) -> Result<Duration, String> {
        self.quotas.check_address(address)?;

        let mut delay = Duration::ZERO;
        let Some(quotas) = self.handler.client_quotas() else { return Ok(delay) };
        if let Some(quota) = quotas.of_address(address.ip()) {
            quota.record(1.0);
            delay = quota.throttle_time();
            if delay > self.config.quota_window_size {
                // A refused connection does not count against the quota.
                quota.record(-1.0);
                return Err(
                    "the quota connection_creation_rate of the address is exceeded".to_owned()
                );
            }
        }

        let rate = self
            .configs
            .broker_value("max.connection.creation.rate")
            .unwrap_or(self.config.max_connection_creation_rate);
        // With 0, Kafka also accepts one connection in each second.
        let of_broker = quotas.quota(QuotaType::ConnectionCreation, rate.max(1).into(), ());
        if of_broker.record(1.0) > of_broker.burst() {
            sleep(of_broker.throttle_time()).await;
        }

        Ok(delay)
    }
}
