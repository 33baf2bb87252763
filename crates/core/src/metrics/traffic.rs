//! [`Traffic`]: single measurements of a broker, for statistics that the sensors do not have.

use std::time::Duration;

use milena_protocol::ApiKey;

use crate::cluster::NodeId;

/// Receives all measurements. It runs on the driver, and must not call the client.
pub type TrafficObserver = Box<dyn Fn(NodeId, Traffic<'_>) + Send + Sync>;

/// An event between the client and one broker.
#[derive(Clone, Copy, Debug)]
pub enum Traffic<'a> {
    /// A connection was opened.
    Connected,
    /// A connection was closed.
    Disconnected,
    /// The number of requests in flight has changed by this much.
    InFlight(i64),
    /// A response has arrived after this time.
    Response(ApiKey, Duration),
    /// A request has timed out.
    TimedOut(ApiKey),
    /// The connection of a request has ended.
    Lost(ApiKey),
    /// The throttle time of a response, in milliseconds.
    Throttle(i32),
    /// A batch was sent.
    Batch {
        /// Its topic.
        topic: &'a str,
        /// The number of its records.
        records: u32,
        /// Its size in the request.
        bytes: usize,
        /// The time since it was opened.
        queued: Duration,
        /// Whether it was sent before.
        is_retry: bool,
        /// The producer id and epoch, with idempotence.
        identity: Option<(i64, i16)>,
    },
}
