//! Sends requests, and matches them with their responses.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::{ApiKey, Decoder, VersionRange, decode_response_header};

use super::NetworkClient;
use super::state_change::DisconnectCause;
use crate::invariant::bug;
use crate::network::channel::{InFlightRequest, Purpose};
use crate::network::handshake::HandshakeInput;
use crate::network::{
    ClientRequest, ClientResponse, ConnectionId, ConnectionState, NodeApiVersions, NodeLane, RequestFailure,
    RequestOwner, RequestToken, Response,
};
use crate::time::Instant;

/// The limit for the array elements of a response in a handshake. The longest real array has the brokers of the cluster.
const HANDSHAKE_ELEMENTS_MAX: usize = 1 << 16;

/// After the handshake, a response may have one array element for every this many bytes of milena.response.max.bytes. By default, that is
/// enough for the metadata of 400,000 partitions with three replicas.
const BYTES_PER_ELEMENT: usize = 32;

/// The minimum limit for array elements. Fetch responses may exceed milena.response.max.bytes, so a low value of that setting must not
/// reject them.
const ELEMENTS_ALWAYS_ALLOWED: usize = 1 << 20;

impl NetworkClient {
    /// Creates a token, unique within this client.
    pub(crate) fn next_token(&mut self, owner: RequestOwner) -> RequestToken {
        self.ids.next_token(owner)
    }

    /// Whether [`send`](Self::send) would accept a request.
    pub fn can_send(&self, node: impl Into<NodeLane>, now: Instant) -> bool {
        self.nodes
            .get(node.into())
            .is_some_and(|state| state.is_ready(now) && state.in_flight() < self.settings.in_flight_limit)
    }

    /// Sends a request. It gets exactly one [`ClientResponse`].
    ///
    /// # Errors
    /// Returns the request if [`can_send`](Self::can_send) is false.
    pub fn send(
        &mut self,
        node: impl Into<NodeLane>,
        owner: RequestOwner,
        request: ClientRequest,
        now: Instant,
    ) -> Result<RequestToken, ClientRequest> {
        let node = node.into();
        if !self.can_send(node, now) {
            return Err(request);
        }
        Ok(self.transmit(node, owner, &request, now))
    }

    /// Sends a request to a node that is ready, whatever the number of its requests in flight.
    pub(crate) fn transmit(
        &mut self,
        node: NodeLane,
        owner: RequestOwner,
        request: &ClientRequest,
        now: Instant,
    ) -> RequestToken {
        let token = self.next_token(owner);
        let api = request.request.api_key();
        let both = request.versions.intersect(request.request.versions()).unwrap_or(VersionRange::EMPTY);
        let correlation_id = self.ids.next_correlation();
        let frame = self.api_version_for(node, api, both).and_then(|version| {
            let frame = request.request.encode(version, correlation_id, &self.settings.client_id);
            Ok((version, frame.map_err(|error| RequestFailure::Encode(Arc::new(error)))?))
        });
        match frame {
            Ok((version, frame)) => {
                let in_flight = InFlightRequest {
                    purpose: Purpose::Client(token),
                    correlation_id,
                    api,
                    version,
                    sent_at: now,
                    bytes: frame.len(),
                    fetch_bytes: request.fetch_bytes,
                    timeout: request.timeout,
                    may_wait: request.may_wait,
                    expects_response: request.expects_response,
                    may_repeat: request.may_repeat,
                };
                if let Some(state) = self.nodes.get_mut(node)
                    && let Some(channel) = &mut state.channel
                {
                    channel.last_used = now;
                    self.output.push_command(channel.transmit(in_flight, frame));
                } else {
                    bug!("{node:?} has API versions, but no socket");
                }
            }
            Err(failure) => {
                let response = ClientResponse { token, node, api, sent_at: now, result: Err(failure) };
                self.output.abort_request(response);
            }
        }
        token
    }

    /// The API versions of a connected node.
    pub fn api_versions(&self, node: impl Into<NodeLane>) -> Option<&NodeApiVersions> {
        let state = self.nodes.get(node.into()).filter(|state| state.state == ConnectionState::Ready)?;
        Some(state.channel.as_ref()?.handshake.versions())
    }

    /// The version to use for a request of `api` to a connected node.
    ///
    /// # Errors
    /// [`RequestFailure::UnsupportedVersion`] if there is no common version, or the node is not connected.
    pub fn api_version_for(
        &self,
        node: impl Into<NodeLane>,
        api: ApiKey,
        client: VersionRange,
    ) -> Result<i16, RequestFailure> {
        let node = node.into();
        let broker = self.api_versions(node).and_then(|versions| versions.versions(api));
        // Do not use versions that Kafka may still change, unless the request has no others.
        let client = client.intersect(api.stable_versions()).unwrap_or(client);
        broker.and_then(|broker| broker.intersect(client)).map(|both| both.max).ok_or_else(|| {
            let broker = broker.unwrap_or(VersionRange::EMPTY).to_string();
            RequestFailure::UnsupportedVersion {
                node_address: self.address(node),
                api,
                broker,
                client: client.to_string(),
            }
        })
    }

    /// Sends no requests to the node for `time`, because the broker has requested this (KIP-219). Never shortens an earlier throttling.
    pub fn throttle(&mut self, node: impl Into<NodeLane>, time: Duration, now: Instant) {
        if let Some(state) = self.nodes.get_mut(node.into()) {
            state.throttle(time, now);
        }
    }

    pub(super) fn handle_transmitted(&mut self, connection: ConnectionId, now: Instant) {
        let Some((node, state)) = self.nodes.of_socket(connection) else { return };
        let Some(channel) = state.channel_mut(connection) else { return };
        channel.last_used = now;
        if let Some(written) = channel.in_flight.take_written() {
            self.output.complete_request(
                node,
                &written,
                Ok(response_to(&written, Bytes::new(), self.settings.max_response_size)),
            );
            if self.in_flight(node) == 0 {
                // With acks=0 no response will show that the broker is alive.
                self.mark_responsive(node, now);
            }
        }
    }

    pub(super) fn handle_progressed(&mut self, connection: ConnectionId, now: Instant) {
        let Some((node, state)) = self.nodes.of_socket(connection) else { return };
        let Some(channel) = state.channel_mut(connection) else { return };
        channel.receiving_since.get_or_insert(now);
        state.responsiveness.note_progress(now);
        self.mark_responsive(node, now);
    }

    pub(super) fn handle_received(&mut self, connection: ConnectionId, frame: Bytes, now: Instant) {
        let step_timeout = self.settings.handshake_timeout();
        let Some((node, state)) = self.nodes.of_socket(connection) else { return };
        let Some(channel) = state.channel_mut(connection) else { return };
        let body = match channel.in_flight.next_to_answer() {
            None => Err("received a response without a request".to_owned()),
            Some(request) if request.purpose == Purpose::BareToken => Ok(frame),
            Some(request) => body_of(frame, request),
        };
        let body = match body {
            Ok(body) => body,
            Err(reason) => return self.disconnect(node, DisconnectCause::ProtocolViolation, &reason, now),
        };
        let Some(request) = channel.in_flight.take_answered() else {
            return bug!("{node:?} has lost the request of a response");
        };
        if !request.is_handshake() {
            channel.last_used = now;
        }
        let transfer_time = channel.receiving_since.take().map_or(Duration::ZERO, |since| now - since);
        if request.fetch_bytes.is_some() {
            state.sizes.on_fetch_response(body.len(), transfer_time);
        }
        let response = response_to(&request, body, self.settings.max_response_size);
        state.note_response(&request, self.settings.min_silence, now);
        if request.is_handshake() {
            // Each step has its own timeout, as in Java. Otherwise a broker that needs 6 s for a response could never complete two steps.
            state.setup.deadline = Some(now + step_timeout);
            // The broker still counts as unresponsive: a broker that answers may still fail the handshake.
            self.continue_handshake(node, connection, HandshakeInput::Response(&response), now);
        } else {
            self.mark_responsive(node, now);
            self.metrics.note_response(node.id, &request, now);
            self.output.complete_request(node, &request, Ok(response));
            self.remove_retired_nodes(now);
        }
    }
}

/// Returns the body of a response after checking that it belongs to `request`.
fn body_of(frame: Bytes, request: &InFlightRequest) -> Result<Bytes, String> {
    let mut decoder = Decoder::new(frame);
    let correlation_id = decode_response_header(&mut decoder, request.api, request.version)
        .map_err(|error| format!("cannot decode the response header: {error}"))?;
    if correlation_id != request.correlation_id {
        let expected = request.correlation_id;
        return Err(format!("received a response with correlation id {correlation_id}, expected {expected}"));
    }
    decoder.raw(decoder.remaining(), "ResponseBody").map_err(|error| error.to_string())
}

fn response_to(request: &InFlightRequest, body: Bytes, max_response_size: usize) -> Response {
    let elements_max = if request.is_handshake() {
        HANDSHAKE_ELEMENTS_MAX
    } else {
        (max_response_size / BYTES_PER_ELEMENT).max(ELEMENTS_ALWAYS_ALLOWED)
    };
    Response { version: request.version, body, elements_max }
}
