//! [`Traffic`]: the moments that the benchmarks measure from and to.

use std::time::Instant;

use milena_protocol::ApiKey;

/// A Fetch response that is larger than this has a record. The records of the benchmarks behind a
/// proxy have 1 kB.
const RECORD_BYTES: usize = 1_000;

/// What a proxy has seen.
#[derive(Debug, Clone, Copy, Default)]
pub struct Traffic {
    /// The first connection.
    pub connected_at: Option<Instant>,
    /// The first Produce or Fetch request.
    pub first_transfer_at: Option<Instant>,
    /// The first Produce response.
    pub first_ack: Option<Arrival>,
    /// The latest Produce response.
    pub last_ack: Option<Arrival>,
    /// The first Fetch response with a record.
    pub first_record: Option<Arrival>,
    /// The longest chain of requests so far, of which each was sent after the response to the one
    /// before.
    round_trips: u32,
}

/// A response has reached the client.
#[derive(Debug, Clone, Copy)]
pub struct Arrival {
    /// When its last bytes were passed on.
    pub at: Instant,
    /// The round trips that the client has waited for, including this one.
    pub round_trips: u32,
}

/// What the proxy remembers of a request until its response has passed.
#[derive(Clone, Copy)]
pub(super) struct Exchange {
    api_key: i16,
    pub(super) correlation_id: i32,
    round_trips: u32,
}

impl Exchange {
    pub(super) fn is_for(self, api: ApiKey) -> bool {
        self.api_key == api as i16
    }
}

impl Traffic {
    pub(super) fn record_connection(&mut self) {
        self.connected_at.get_or_insert_with(Instant::now);
    }

    pub(super) fn record_request(&mut self, api_key: i16, correlation_id: i32) -> Exchange {
        let exchange = Exchange { api_key, correlation_id, round_trips: self.round_trips + 1 };
        if exchange.is_for(ApiKey::Produce) || exchange.is_for(ApiKey::Fetch) {
            self.first_transfer_at.get_or_insert_with(Instant::now);
        }
        exchange
    }

    pub(super) fn record_response(&mut self, exchange: Exchange, size: usize) {
        self.round_trips = self.round_trips.max(exchange.round_trips);
        let arrival = Arrival { at: Instant::now(), round_trips: exchange.round_trips };
        if exchange.is_for(ApiKey::Produce) {
            self.first_ack.get_or_insert(arrival);
            self.last_ack = Some(arrival);
        } else if exchange.is_for(ApiKey::Fetch) && size > RECORD_BYTES {
            self.first_record.get_or_insert(arrival);
        }
    }
}
