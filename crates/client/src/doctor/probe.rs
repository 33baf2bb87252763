//! [`Probe`]: one connection whose steps are timed.
//!
//! It runs the `NetworkClient`, the connection task and the login of a real client, so it fails
//! where a client fails. It never calls `NetworkClient::poll`, so there are no other timeouts.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use milena_core::authentication::SaslCommand;
use milena_core::cluster::{Cluster, NodeId};
use milena_core::config::ClientConfig;
use milena_core::engine::{Command, ConnectionId, Event};
use milena_core::network::{
    ClientRequest, DisconnectCause, NetworkClient, RequestFailure, RequestOwner, Response,
    SharedRequest, StateChange, Versioned,
};
use milena_core::time::Instant as LogicalTime;
use milena_protocol::{ApiKey, HostPort, Request};
use tokio::sync::mpsc;
use tokio::task::{JoinSet, yield_now};
use tokio::time::{Instant, sleep_until};

use super::observation::Certificate;
use super::report::{FailureKind, Step, StepFailure, StepKind};
use crate::connection::{self, Outgoing};
use crate::security::{SaslExchange, Security};
use crate::transport::{ChannelBuilder, Connector};

/// The id of the only address of a bootstrap cluster.
const NODE: NodeId = -1;
/// The maximum number of reconnects. A client may reconnect to use an older ApiVersions, and to ask
/// whether a login is required.
const RECONNECTS_MAX: u8 = 2;
const EVENT_QUEUE: usize = 16;
/// How often a probe yields before it reports a silence, so that its connection can read. The
/// thread may have been busy.
const YIELDS_BEFORE_SILENCE: usize = 3;

/// How long the doctor waits.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// A step without any response for this time is silent.
    pub(super) step_timeout: Duration,
    /// The end of the whole run.
    pub(super) deadline: Instant,
}

impl Limits {
    pub(super) fn step_deadline(&self, since: Instant) -> Instant {
        self.deadline.min(since + self.step_timeout)
    }

    /// Returns the result of a step that has waited from `since` to its deadline. If the end of the
    /// run has cut the wait to less than three quarters of the step timeout, the silence proves
    /// nothing, and the step does not count as failed.
    pub(super) fn expire(&self, step: StepKind, since: Instant) -> ProbeError {
        let waited = self.step_deadline(since).saturating_duration_since(since);
        if waited < self.step_timeout * 3 / 4 {
            return ProbeError::OutOfTime;
        }
        let reason = format!("no response for {:.1} s", waited.as_secs_f64());
        ProbeError::Failed(StepFailure::new(step, FailureKind::Timeout, &reason))
    }
}

#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum ProbeError {
    #[error("{}", .0.reason)]
    Failed(StepFailure),
    #[error("the time limit was reached")]
    OutOfTime,
}

impl ProbeError {
    pub(super) fn into_failure(self) -> Option<StepFailure> {
        match self {
            Self::Failed(failure) => Some(failure),
            Self::OutOfTime => None,
        }
    }
}

/// A connector that reports the end of each TLS handshake.
struct TlsObserver<C> {
    connector: C,
    chains: mpsc::UnboundedSender<Vec<Certificate>>,
}

impl<C: Connector> Connector for TlsObserver<C> {
    type Stream = C::Stream;

    fn connect(
        &self,
        broker: HostPort<'_>,
        address: SocketAddr,
    ) -> impl Future<Output = io::Result<C::Stream>> + Send {
        self.connector.connect(broker, address)
    }

    fn note_tls_session(&self, session: &rustls::ClientConnection) {
        // Ignore the error: the probe may have ended.
        let _ = self
            .chains
            .send(Certificate::of_chain(session.peer_certificates().unwrap_or_default()));
    }
}

/// The tasks of a probe, and the queues to them.
struct ProbeTasks<C> {
    channels: Arc<ChannelBuilder<TlsObserver<C>>>,
    max_frame: usize,
    running: JoinSet<()>,
    report: mpsc::Sender<Event>,
    /// The queue is unbounded, because only one request is in flight.
    frames: Option<mpsc::UnboundedSender<Outgoing>>,
    replies: Option<mpsc::Sender<Bytes>>,
}

impl<C: Connector> ProbeTasks<C> {
    fn connect(
        &mut self,
        connection: ConnectionId,
        (host, port): (Arc<str>, u16),
        address: SocketAddr,
    ) {
        let (frames, queue) = mpsc::unbounded_channel();
        let channels = Arc::clone(&self.channels);
        let report = self.report.clone();
        let max_frame = self.max_frame;
        self.frames = Some(frames);
        self.running.spawn(async move {
            let broker = HostPort { host: &host, port };
            connection::run(connection, &channels, (broker, address), queue, report, max_frame)
                .await;
        });
    }

    fn transmit(&self, chunks: Vec<Bytes>, is_handshake: bool) {
        if let Some(frames) = &self.frames {
            // Ignore the error: the connection has ended, and its event follows.
            let _ = frames.send(Outgoing { chunks, notify: false, is_handshake });
        }
    }

    fn continue_login(&mut self, connection: ConnectionId, host: &str, command: SaslCommand) {
        match command {
            SaslCommand::Start => {
                let Some(authenticator) = self.channels.security.authenticator.clone() else {
                    return;
                };
                let (sender, replies) = mpsc::channel(1);
                let exchange = SaslExchange { connection, events: self.report.clone(), replies };
                let host = host.to_owned();
                self.replies = Some(sender);
                self.running.spawn(async move { authenticator.log_in(&host, exchange).await });
            }
            SaslCommand::Reply(reply) => {
                if let Some(replies) = &self.replies {
                    // This fails only after a panic of the login. The step then times out.
                    let _ = replies.try_send(reply.0);
                }
            }
            SaslCommand::Transmit(parts) => {
                let is_handshake = true;
                self.transmit(parts.map(|part| part.0).into(), is_handshake);
            }
        }
    }
}

/// The steps of a probe.
pub(super) struct StepLog {
    pub(super) done: Vec<Step>,
    pending: VecDeque<StepKind>,
    started_at: Instant,
}

impl StepLog {
    fn current(&self) -> StepKind {
        self.pending.front().copied().unwrap_or(StepKind::Metadata)
    }

    /// Notes that a step has succeeded. Does nothing unless it is the current step, because a
    /// reconnect repeats steps that are already done.
    fn complete(&mut self, kind: StepKind) {
        if self.pending.front() == Some(&kind) {
            self.pending.pop_front();
            self.done.push(Step { kind, elapsed: self.started_at.elapsed() });
            self.started_at = Instant::now();
        }
    }

    /// Marks a step as failed, even if it had already completed. In TLS 1.3, a broker refuses a
    /// client certificate after the handshake.
    fn fail(&mut self, failure: StepFailure) -> ProbeError {
        self.done.retain(|done| done.kind < failure.step);
        ProbeError::Failed(failure)
    }
}

/// A connection to one IP address. The first request opens it.
pub(super) struct Probe<C> {
    network: NetworkClient,
    /// The probe's own clock, which advances only to skip backoffs.
    now: LogicalTime,
    host: String,
    target: SocketAddr,
    limits: Limits,
    tasks: ProbeTasks<C>,
    events: mpsc::Receiver<Event>,
    chains: mpsc::UnboundedReceiver<Vec<Certificate>>,
    reconnects: u8,
    /// The error that has ended the connection.
    error: Option<ProbeError>,
    pub(super) steps: StepLog,
    pub(super) certificates: Vec<Certificate>,
    /// The shortest time that a request has taken.
    pub(super) fastest_response: Option<Duration>,
}

impl<C: Connector> Probe<C> {
    pub(super) fn new(
        config: &ClientConfig,
        (connector, security): (C, Security),
        (HostPort { host, port }, target): (HostPort<'_>, SocketAddr),
        limits: Limits,
    ) -> Self {
        let random_seed = 0;
        let mut network = NetworkClient::new(config, random_seed);
        network.set_nodes(&Cluster::bootstrap([(host, port)]), LogicalTime::ORIGIN);

        let pending = [
            Some(StepKind::Connection),
            security.tls.as_ref().map(|_| StepKind::Tls),
            Some(StepKind::Versions),
            security.authenticator.as_ref().map(|_| StepKind::Login),
            Some(StepKind::Metadata),
        ];

        let (report, events) = mpsc::channel(EVENT_QUEUE);
        let (observed, chains) = mpsc::unbounded_channel();
        let channels =
            ChannelBuilder { connector: TlsObserver { connector, chains: observed }, security };

        Self {
            network,
            now: LogicalTime::ORIGIN,
            host: host.to_owned(),
            target,
            limits,
            tasks: ProbeTasks {
                channels: Arc::new(channels),
                max_frame: config.max_response_size,
                running: JoinSet::new(),
                report,
                frames: None,
                replies: None,
            },
            events,
            chains,
            reconnects: 0,
            error: None,
            steps: StepLog {
                done: Vec::new(),
                pending: pending.into_iter().flatten().collect(),
                started_at: Instant::now(),
            },
            certificates: Vec::new(),
            fastest_response: None,
        }
    }

    /// Whether the broker supports this version of an API, or a later one.
    pub(super) fn supports(&self, api: ApiKey, version: i16) -> bool {
        let versions = self.network.api_versions(NODE).and_then(|versions| versions.versions(api));
        versions.is_some_and(|range| range.max >= version)
    }

    /// Whether the connection has failed, or the time limit was reached.
    pub(super) fn has_ended(&self) -> bool {
        self.error.is_some()
    }

    /// Returns the failure of the last step, for a response that a client cannot use.
    pub(super) fn reject_metadata(&mut self, reason: &str) -> ProbeError {
        self.steps.fail(StepFailure::new(StepKind::Metadata, FailureKind::Refused, reason))
    }

    /// Sends a request. The first one must be Metadata.
    pub(super) async fn request<R: Request>(
        &mut self,
        request: Versioned<R>,
    ) -> Result<R::Response, ProbeError> {
        let started_at = Instant::now();
        let response = self.exchange(&request.into()).await?;

        let elapsed = started_at.elapsed();
        self.fastest_response =
            Some(self.fastest_response.map_or(elapsed, |fastest| fastest.min(elapsed)));

        let response = response
            .decode::<R>()
            .map_err(|error| wrong_response(&RequestFailure::Malformed(error)))?;
        self.steps.complete(StepKind::Metadata);
        Ok(response)
    }

    async fn exchange(&mut self, request: &SharedRequest) -> Result<Response, ProbeError> {
        let mut is_sent = false;
        while self.error.is_none() {
            if let Some(change) = self.network.poll_state_change() {
                // A request that was sent on a connection which then closed must be sent again.
                if matches!(change.change, StateChange::Disconnected { .. }) {
                    is_sent = false;
                }
                self.handle_change(&change.change);
            } else if let Some(response) = self.network.poll_response() {
                match response.result {
                    Ok(response) => return Ok(response),
                    // Ignore this, because the connection's state change reports the reason.
                    Err(RequestFailure::Disconnected { .. }) => {}
                    Err(failure) => return Err(wrong_response(&failure)),
                }
            } else if let Some(command) = self.network.poll_command() {
                self.execute(command);
            } else if !is_sent && self.can_progress() {
                let request = ClientRequest::new(request.clone(), self.limits.step_timeout);
                is_sent = self.network.ready(NODE, self.now)
                    && self.network.send(NODE, RequestOwner::Submitted, request, self.now).is_ok();
            } else {
                self.wait().await;
            }
        }

        Err(self.error.clone().unwrap_or(ProbeError::OutOfTime))
    }

    /// Whether the client can connect or send now. To skip a backoff or a throttle, this moves the
    /// probe's clock to its end. That is harmless, because a broker enforces its throttle itself.
    fn can_progress(&mut self) -> bool {
        let ready_at = self.network.poll_delay(NODE, self.now);
        if ready_at == LogicalTime::FAR_FUTURE {
            return self.network.can_send(NODE, self.now);
        }

        self.now = ready_at;
        true
    }

    fn execute(&mut self, command: Command) {
        match command {
            Command::Resolve { node, host, .. } => {
                let resolved = Event::Resolved { node, host, result: Ok(vec![self.target]) };
                self.network.handle_event(resolved, self.now);
            }
            Command::Connect { connection, host, port, address, .. } => {
                self.tasks.connect(connection, (host, port), address);
            }
            Command::Transmit { frame, is_handshake, .. } => {
                // Any other request in the handshake means that ApiVersions has succeeded. In the
                // frame, the API key follows the four bytes of the length.
                let api = (ApiKey::ApiVersions as i16).to_be_bytes();
                if is_handshake && frame.to_bytes().get(4..6) != Some(&api[..]) {
                    self.steps.complete(StepKind::Versions);
                }
                self.tasks.transmit(frame.into_chunks(), is_handshake);
            }
            Command::Sasl { connection, command } => {
                self.tasks.continue_login(connection, &self.host, command);
            }
            Command::Close { .. } => self.tasks.running.abort_all(),
            Command::Run(_) => {}
        }
    }

    /// Waits for the next event of the tasks, and handles it.
    async fn wait(&mut self) {
        let since = Instant::now();
        let expired = async {
            sleep_until(self.limits.step_deadline(since)).await;
            for _ in 0..YIELDS_BEFORE_SILENCE {
                yield_now().await;
            }
        };

        let event = tokio::select! {
            biased;
            Some(chain) = self.chains.recv() => {
                self.certificates = chain;
                self.steps.complete(StepKind::Connection);
                return self.steps.complete(StepKind::Tls);
            }
            event = self.events.recv(), if since < self.limits.deadline => event,
            () = expired => None,
        };

        match event {
            None => self.error = Some(self.limits.expire(self.steps.current(), since)),
            Some(Event::TlsFailed { reason, is_wrong_protocol, .. }) => {
                let failure = StepFailure::new(StepKind::Tls, FailureKind::Mismatch, &reason);
                self.error = Some(self.steps.fail(StepFailure { is_wrong_protocol, ..failure }));
            }
            Some(Event::Disconnected { reason, is_hang_up: false, .. })
                if self.steps.current() != StepKind::Connection =>
            {
                let failure =
                    StepFailure::new(self.steps.current(), FailureKind::Mismatch, &reason);
                self.error = Some(self.steps.fail(failure));
            }
            Some(event) => {
                if matches!(event, Event::Connected { .. }) {
                    self.steps.complete(StepKind::Connection);
                }
                self.network.handle_event(event, self.now);
            }
        }
    }

    fn handle_change(&mut self, change: &StateChange) {
        let step = self.steps.current();
        match change {
            StateChange::Ready => {
                self.steps.complete(StepKind::Versions);
                self.steps.complete(StepKind::Login);
            }
            StateChange::Disconnected { cause, reason } => {
                let failure = match *cause {
                    DisconnectCause::AuthenticationFailed { is_wrong_protocol, .. } => {
                        StepFailure {
                            is_wrong_protocol,
                            ..StepFailure::new(StepKind::Login, FailureKind::Mismatch, reason)
                        }
                    }
                    DisconnectCause::ProtocolViolation => {
                        StepFailure::new(step, FailureKind::Mismatch, reason)
                    }
                    _ => StepFailure::new(step, FailureKind::Refused, reason),
                };

                // These are the two cases in which a client reconnects as part of a normal
                // handshake: see `RECONNECTS_MAX`.
                let may_reconnect = matches!(
                    (cause, self.steps.pending.front()),
                    (DisconnectCause::FirstRequestDropped, Some(_))
                        | (DisconnectCause::SetupFailed, Some(StepKind::Versions))
                );
                if may_reconnect && self.reconnects < RECONNECTS_MAX {
                    self.reconnects += 1;
                } else {
                    self.error = Some(self.steps.fail(failure));
                }
            }
            StateChange::Connecting
            | StateChange::Unresponsive { .. }
            | StateChange::RespondsAgain => {}
        }
    }
}

fn wrong_response(failure: &RequestFailure) -> ProbeError {
    ProbeError::Failed(StepFailure::new(
        StepKind::Metadata,
        FailureKind::Mismatch,
        &failure.to_string(),
    ))
}
