//! [`ConnectionMetrics`]: the metrics and the `tracing` span of each connection. Kafka:
//! `Selector.SelectorMetrics`.

use std::collections::BTreeMap;
use std::sync::Arc;

use milena_protocol::ApiKey;
use tracing::Span;

use super::channel::InFlightRequest;
use crate::authentication::SaslCommand;
use crate::cluster::NodeId;
use crate::engine::{Command, ConnectionId, Event};
use crate::metrics::{ClientMetrics, SensorId, Sensors, Traffic};
use crate::time::Instant;

/// The length field of a frame.
const LENGTH_BYTES: usize = 4;

/// Watches the commands for the driver, and the driver's events.
#[derive(Debug)]
pub(super) struct ConnectionMetrics {
    pub(super) client: Arc<ClientMetrics>,
    connections: BTreeMap<ConnectionId, WatchedConnection>,
}

#[derive(Debug)]
struct WatchedConnection {
    node: NodeId,
    span: Span,
    is_open: bool,
    in_flight: u32,
    /// When the client began to log in again.
    renewing_since: Option<Instant>,
}

impl WatchedConnection {
    fn count_frame(&self, sensors: &mut Sensors, direction: SensorId, bytes: usize) {
        sensors.client().record(SensorId::Frames, 1.0).record(direction, bytes as f64);
        sensors.node(self.node).record(direction, bytes as f64);
    }

    fn set_in_flight(&mut self, sensors: &mut Sensors, in_flight: u32) {
        sensors
            .client()
            .record(SensorId::RequestsInFlight, f64::from(in_flight) - f64::from(self.in_flight));
        self.in_flight = in_flight;
    }
}

impl ConnectionMetrics {
    pub(super) fn new(client: ClientMetrics) -> Self {
        Self { client: Arc::new(client), connections: BTreeMap::new() }
    }

    pub(super) fn note_command(&mut self, command: &Command, client_id: &str) {
        match command {
            &Command::Connect { connection, node, address, .. } => {
                let span =
                    tracing::info_span!(parent: None, "connection", client_id, node, %address);
                let watched = WatchedConnection {
                    node,
                    span,
                    is_open: false,
                    in_flight: 0,
                    renewing_since: None,
                };
                self.connections.insert(connection, watched);
            }
            Command::Transmit { connection, frame, .. } => {
                let new_in_flight = 1;
                self.note_request(*connection, frame.len(), new_in_flight);
            }
            Command::Sasl { connection, command: SaslCommand::Transmit(parts) } => {
                let bytes = parts.iter().map(|part| part.0.len()).sum();
                // A token is not counted as in flight, because some tokens have no reply.
                let new_in_flight = 0;
                self.note_request(*connection, bytes, new_in_flight);
            }
            Command::Close { connection } => self.note_close(*connection),
            _ => {}
        }
    }

    fn note_close(&mut self, connection: ConnectionId) {
        let Some(mut watched) = self.connections.remove(&connection) else { return };
        if !watched.is_open {
            return;
        }

        self.client.observe(watched.node, Traffic::InFlight(-i64::from(watched.in_flight)));
        self.client.observe(watched.node, Traffic::Disconnected);

        let mut sensors = self.client.lock();
        watched.set_in_flight(&mut sensors, 0);
        sensors
            .client()
            .record(SensorId::ConnectionsClosed, 1.0)
            .record(SensorId::OpenConnections, -1.0);
    }

    fn note_request(&mut self, connection: ConnectionId, bytes: usize, in_flight: u32) {
        let Some(watched) = self.connections.get_mut(&connection) else { return };
        self.client.observe(watched.node, Traffic::InFlight(in_flight.into()));

        let mut sensors = self.client.lock();
        watched.count_frame(&mut sensors, SensorId::Requests, bytes);
        watched.set_in_flight(&mut sensors, watched.in_flight + in_flight);
    }

    pub(super) fn note_event(&mut self, event: &Event, now: Instant) {
        let (Event::Connected { connection }
        | Event::Received { connection, .. }
        | Event::Transmitted { connection }) = event
        else {
            return;
        };
        let Some(watched) = self.connections.get_mut(connection) else { return };

        // The first event of a connection is `Connected`. Each later one ends a request, if one is
        // in flight.
        let traffic = if watched.is_open {
            Traffic::InFlight(-i64::from(watched.in_flight.min(1)))
        } else {
            Traffic::Connected
        };
        self.client.observe(watched.node, traffic);

        let mut sensors = self.client.at(now);
        if !std::mem::replace(&mut watched.is_open, true) {
            sensors
                .client()
                .record(SensorId::ConnectionsOpened, 1.0)
                .record(SensorId::OpenConnections, 1.0);
        }
        if let Event::Received { frame, .. } = event {
            watched.count_frame(&mut sensors, SensorId::Responses, LENGTH_BYTES + frame.len());
        }
        watched.set_in_flight(&mut sensors, watched.in_flight.saturating_sub(1));
    }

    pub(super) fn note_response(&self, node: NodeId, request: &InFlightRequest, now: Instant) {
        let latency = now - request.sent_at;
        self.client.observe(node, Traffic::Response(request.api, latency));

        let mut sensors = self.client.at(now);
        sensors.node(node).time(SensorId::RequestLatency, latency);

        let of_api = match request.api {
            ApiKey::Produce => SensorId::ProduceLatency,
            ApiKey::Fetch | ApiKey::ShareFetch => SensorId::Fetches,
            ApiKey::OffsetCommit => SensorId::Commits,
            ApiKey::Heartbeat | ApiKey::ConsumerGroupHeartbeat | ApiKey::ShareGroupHeartbeat => {
                SensorId::Heartbeats
            }
            ApiKey::JoinGroup => SensorId::Joins,
            ApiKey::SyncGroup => SensorId::Syncs,
            _ => return,
        };
        sensors.client().time(of_api, latency);
    }

    pub(super) fn note_failure(&self, node: NodeId, api: ApiKey, is_timeout: bool) {
        self.client
            .observe(node, if is_timeout { Traffic::TimedOut(api) } else { Traffic::Lost(api) });
    }

    pub(super) fn note_renewal(&mut self, connection: ConnectionId, now: Instant) {
        if let Some(watched) = self.connections.get_mut(&connection) {
            watched.renewing_since = Some(now);
        }
    }

    /// `lacks_renewal` is true for a SASL login at a broker before KIP-368.
    pub(super) fn note_login(&self, connection: ConnectionId, lacks_renewal: bool, now: Instant) {
        let Some(watched) = self.connections.get(&connection) else { return };
        tracing::debug!(parent: &watched.span, "the connection is ready");

        let mut sensors = self.client.at(now);
        let mut client = sensors.client();
        match watched.renewing_since {
            Some(since) => client.time(SensorId::LoginRenewals, now - since),
            None => client
                .record(SensorId::Logins, 1.0)
                .record(SensorId::LoginsWithoutRenewal, lacks_renewal.into()),
        };
    }

    pub(super) fn note_failed_login(&self, connection: ConnectionId, now: Instant) {
        let renewal = self.connections.get(&connection).and_then(|watched| watched.renewing_since);
        let id =
            if renewal.is_some() { SensorId::FailedLoginRenewals } else { SensorId::FailedLogins };
        self.client.at(now).client().record(id, 1.0);
    }

    pub(super) fn note_end(&self, connection: ConnectionId, reason: &str) {
        if let Some(watched) = self.connections.get(&connection) {
            tracing::debug!(parent: &watched.span, reason, "the connection has ended");
        }
    }
}
