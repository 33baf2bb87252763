//! An open connection with its requests in flight and the result of its handshake (Kafka:
//! `KafkaChannel`, `InFlightRequests`).

use std::collections::VecDeque;
use std::time::Duration;

use milena_protocol::{ApiKey, Frame};

use super::handshake::Handshake;
use super::{ConnectionId, RequestToken};
use crate::engine::Command;
use crate::time::Instant;

/// From this version of ApiVersions on, a broker refuses a connection that is meant for another one
/// (KIP-1242).
const FIRST_VERSION_WITH_NODE_ID: i16 = 5;

/// An open connection.
#[derive(Debug)]
pub(super) struct Channel {
    pub(super) id: ConnectionId,
    pub(super) handshake: Handshake,
    pub(super) in_flight: InFlightRequests,
    /// From this time on the connection takes no requests until it has logged in again.
    pub(super) renew_at: Instant,
    /// Whether the connection may lead to the wrong broker. If so, it takes no more requests, and
    /// is closed after their responses.
    pub(super) may_be_misrouted: bool,
    /// When the first bytes of the next response have arrived.
    pub(super) receiving_since: Option<Instant>,
    /// When a request was last sent or completed, for connections.max.idle.ms.
    pub(super) last_used: Instant,
}

impl Channel {
    pub(super) fn new(id: ConnectionId, handshake: Handshake, now: Instant) -> Self {
        Self {
            id,
            handshake,
            in_flight: InFlightRequests::default(),
            renew_at: Instant::FAR_FUTURE,
            may_be_misrouted: false,
            receiving_since: None,
            last_used: now,
        }
    }

    /// Marks the connection to be replaced, because it may lead to the wrong broker. It is kept if
    /// the broker has confirmed its id in the handshake. It is also kept after acks=0 requests,
    /// because a new connection could reorder records (behaviour unhealthy_62).
    pub(super) fn mark_as_misrouted(&mut self, is_id_checked: bool) {
        let is_confirmed =
            is_id_checked && self.handshake.versions().asked_in() >= FIRST_VERSION_WITH_NODE_ID;
        self.may_be_misrouted = self.handshake.is_done()
            && !is_confirmed
            && self.in_flight.unconfirmed_writes.is_none();
    }

    /// Adds a request to those in flight. Returns the command that writes it to the socket.
    pub(super) fn transmit(&mut self, request: InFlightRequest, frame: Frame) -> Command {
        let notify = !request.expects_response;
        let is_handshake = request.is_handshake();
        self.in_flight.push(request);
        Command::Transmit { connection: self.id, frame, notify, is_handshake }
    }
}

/// A request that was sent and has no response yet.
#[derive(Debug)]
pub(super) struct InFlightRequest {
    pub(super) purpose: Purpose,
    pub(super) correlation_id: i32,
    pub(super) api: ApiKey,
    pub(super) version: i16,
    pub(super) sent_at: Instant,
    /// The size of the frame. 0 in the handshake.
    pub(super) bytes: usize,
    /// The most bytes of records that a fetch can return.
    pub(super) fetch_bytes: Option<usize>,
    pub(super) timeout: Duration,
    /// How long the broker may intentionally delay the response (such as fetch.max.wait.ms).
    pub(super) may_wait: Duration,
    /// Whether the broker sends a response. [`InFlightRequests`] explains when a request without
    /// one (acks=0) is complete.
    pub(super) expects_response: bool,
    /// Whether the broker may receive the request twice without harm.
    pub(super) may_repeat: bool,
}

impl InFlightRequest {
    pub(super) fn is_handshake(&self) -> bool {
        !matches!(self.purpose, Purpose::Client(_))
    }

    /// Whether the request has batches, and its response will show that the link has carried them.
    pub(super) fn measures_link(&self) -> bool {
        self.api == ApiKey::Produce && self.expects_response
    }

    pub(super) fn deadline(&self) -> Instant {
        self.sent_at + self.timeout
    }
}

/// The sender of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// The handshake.
    Handshake,
    /// The handshake, with a SASL token that is not in a request. The reply has no header.
    BareToken,
    /// A part of the client, which gets the response with this token.
    Client(RequestToken),
}

/// The correlation ids of the first and the last of a series of requests.
#[derive(Clone, Copy, Debug)]
struct CorrelationIds {
    first: i32,
    last: i32,
}

/// The requests in flight, at most max.in.flight.requests.per.connection.
///
/// Responses arrive in the order of the requests that expect one. Write notifications arrive in the
/// order of the other requests.
///
/// A produce request with acks=0 is complete when it is written and all earlier requests have ended
/// (behaviour unhealthy_71). Suppose that a metadata request and then 200 kB of batches wait in the
/// socket of a slow link. If those batches counted as delivered, `flush` would return, and the
/// program could exit. The kernel goes on sending, but answers the metadata response with a reset,
/// which destroys the batches. A request behind the batches does no such harm, because the broker
/// has read them before it responds.
#[derive(Debug, Default)]
pub(super) struct InFlightRequests {
    queue: VecDeque<InFlightRequest>,
    /// How many of the acks=0 requests in `queue` the socket has taken. They are the oldest of
    /// those requests.
    written_count: usize,
    /// The correlation ids of the first and the last acks=0 request on this connection. Even when
    /// such a request is complete, it may not have reached the broker yet.
    unconfirmed_writes: Option<CorrelationIds>,
    /// The correlation id of the last response that was [discarded](Self::discard_if_unexpected).
    last_discarded: Option<i32>,
}

impl InFlightRequests {
    pub(super) fn len(&self) -> usize {
        self.queue.len()
    }

    pub(super) fn push(&mut self, request: InFlightRequest) {
        if !request.expects_response {
            let first = self.unconfirmed_writes.map_or(request.correlation_id, |ids| ids.first);
            self.unconfirmed_writes = Some(CorrelationIds { first, last: request.correlation_id });
        }
        self.queue.push_back(request);
    }

    pub(super) fn oldest(&self) -> Option<&InFlightRequest> {
        self.queue.front()
    }

    pub(super) fn pop_oldest(&mut self) -> Option<InFlightRequest> {
        self.queue.pop_front()
    }

    /// The earliest deadline of these requests. `moved_at` is when bytes last moved on the
    /// connection, which restarts all timeouts.
    pub(super) fn next_deadline(&self, moved_at: Instant) -> Option<Instant> {
        self.queue.iter().map(|request| request.sent_at.max(moved_at) + request.timeout).min()
    }

    /// The request that the next response belongs to.
    pub(super) fn next_to_answer(&self) -> Option<&InFlightRequest> {
        self.queue.iter().find(|request| request.expects_response)
    }

    /// Returns whether a response answers an acks=0 request, so that it must be discarded.
    ///
    /// Kafka sends no such response, but Azure Event Hubs does. We cannot remember each acks=0
    /// request until its response, because with Kafka that list would grow forever. So we discard
    /// any response whose id lies between the last discarded one and the last acks=0 request,
    /// unless a request in flight expects that id.
    pub(super) fn discard_if_unexpected(&mut self, correlation_id: i32) -> bool {
        let Some(CorrelationIds { first, last }) = &mut self.unconfirmed_writes else {
            return false;
        };

        // The ids start again at 0 after `i32::MAX`.
        let distance = |id: i32| id.wrapping_sub(*first) & i32::MAX;
        let is_awaited = self
            .queue
            .iter()
            .any(|request| request.expects_response && request.correlation_id == correlation_id);
        let is_discarded =
            correlation_id >= 0 && !is_awaited && distance(correlation_id) <= distance(*last);

        if is_discarded {
            *first = correlation_id;
            self.last_discarded = Some(correlation_id);
        }
        is_discarded
    }

    /// Removes the request that the next response belongs to.
    pub(super) fn take_answered(&mut self) -> Option<InFlightRequest> {
        self.queue.remove(self.queue.iter().position(|request| request.expects_response)?)
    }

    /// Notes that the socket has taken the next acks=0 request.
    pub(super) fn note_written(&mut self) {
        self.written_count += 1;
    }

    /// Removes the oldest request if it is an acks=0 request that the socket has taken.
    pub(super) fn take_written(&mut self) -> Option<InFlightRequest> {
        if self.written_count == 0 || self.oldest()?.expects_response {
            return None;
        }

        self.written_count -= 1;
        self.queue.pop_front()
    }

    /// All requests, oldest first.
    pub(super) fn iter(&self) -> impl Iterator<Item = &InFlightRequest> {
        self.queue.iter()
    }

    /// The largest size in flight that the `SizeController` has chosen: that of a produce request,
    /// or of the response to a fetch.
    pub(super) fn largest_controlled_size(&self) -> Option<usize> {
        let size = |request: &InFlightRequest| {
            if request.measures_link() { Some(request.bytes) } else { request.fetch_bytes }
        };
        self.queue.iter().filter_map(size).max()
    }

    /// Whether all requests may be sent again on another connection. Never with acks=0: later
    /// records would overtake those that are still on their way (behaviour unhealthy_62).
    pub(super) fn are_repeatable(&self) -> bool {
        self.unconfirmed_writes.is_none() && self.queue.iter().all(|request| request.may_repeat)
    }

    /// Returns the time until which closing the socket could destroy acks=0 requests that the
    /// broker has not read yet. If a response arrives at the closed socket, TCP resets the
    /// connection.
    ///
    /// A request in flight ends with its response or its timeout. A broker that has answered
    /// earlier acks=0 requests will also answer the last one. That request has no timeout any more,
    /// so the broker gets until `answer_by`.
    pub(super) fn may_lose_writes_until(&self, answer_by: Instant) -> Instant {
        let Some(CorrelationIds { last, .. }) = self.unconfirmed_writes else {
            return Instant::ORIGIN;
        };

        if !self.queue.is_empty() {
            Instant::FAR_FUTURE
        } else if self.last_discarded.is_some_and(|id| id != last) {
            answer_by
        } else {
            Instant::ORIGIN
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_63_only_responses_to_acks_0_are_discarded_also_when_the_ids_wrap_around() {
        for first in [0, 7, i32::MAX - 2, i32::MAX] {
            let id = |number: i32| first.wrapping_add(number) & i32::MAX;
            let mut requests = InFlightRequests::default();
            assert!(!requests.discard_if_unexpected(id(0)));
            for (number, expects_response) in [(0, false), (1, true), (2, false), (3, false)] {
                requests.push(InFlightRequest {
                    correlation_id: id(number),
                    ..request(ApiKey::Produce, expects_response)
                });
            }
            let discarded =
                [-1, 4, 0, 1, 3, 2].map(|number| requests.discard_if_unexpected(id(number)));
            assert_eq!(discarded, [false, false, true, false, true, false], "{first}");
        }
    }

    #[test]
    fn connections_63_close_awaits_the_last_response_of_a_broker_that_answers_acks_0() {
        let mut requests = InFlightRequests::default();
        for correlation_id in [1, 2] {
            requests.push(InFlightRequest { correlation_id, ..request(ApiKey::Produce, false) });
            requests.note_written();
            requests.take_written();
        }

        let answer_by = Instant::from_millis(30_000);
        assert_eq!(requests.may_lose_writes_until(answer_by), Instant::ORIGIN);
        for (answered, expected) in [(1, answer_by), (2, Instant::ORIGIN)] {
            assert!(requests.discard_if_unexpected(answered));
            assert_eq!(requests.may_lose_writes_until(answer_by), expected);
        }
    }

    fn request(api: ApiKey, expects_response: bool) -> InFlightRequest {
        InFlightRequest {
            purpose: Purpose::Handshake,
            correlation_id: 1,
            api,
            version: 9,
            sent_at: Instant::ORIGIN,
            bytes: 100,
            fetch_bytes: None,
            timeout: Duration::from_secs(30),
            may_wait: Duration::ZERO,
            expects_response,
            may_repeat: expects_response,
        }
    }

    #[test]
    fn unhealthy_62_slow_metadata_does_not_replace_a_connection_with_acks_0() {
        let mut in_flight = InFlightRequests::default();
        in_flight.push(request(ApiKey::Metadata, true));
        assert!(in_flight.are_repeatable());
        in_flight.push(request(ApiKey::Produce, false));
        in_flight.note_written();
        assert!(in_flight.take_answered().is_some() && in_flight.take_written().is_some());
        in_flight.push(request(ApiKey::Metadata, true));
        assert!(!in_flight.are_repeatable());
    }
}
