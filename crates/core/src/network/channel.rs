//! An open connection with its requests and the result of its handshake (Kafka: `KafkaChannel`).

use milena_protocol::Frame;

use super::ConnectionId;
use super::handshake::Handshake;
use super::in_flight_requests::{InFlightRequest, InFlightRequests};
use crate::engine::Command;
use crate::time::Instant;

/// An open connection.
#[derive(Debug)]
pub(super) struct Channel {
    pub(super) id: ConnectionId,
    pub(super) handshake: Handshake,
    pub(super) in_flight: InFlightRequests,
    /// From this time on the connection takes no requests until it has logged in again.
    pub(super) renew_at: Instant,
}

impl Channel {
    pub(super) fn new(id: ConnectionId, handshake: Handshake) -> Self {
        Self { id, handshake, in_flight: InFlightRequests::default(), renew_at: Instant::FAR_FUTURE }
    }

    /// Adds a request to those in flight. Returns the command that writes it to the socket.
    pub(super) fn transmit(&mut self, request: InFlightRequest, frame: Frame) -> Command {
        let (notify, is_handshake) = (!request.expects_response, request.is_handshake());
        self.in_flight.push(request);
        Command::Transmit { connection: self.id, frame, notify, is_handshake }
    }
}
