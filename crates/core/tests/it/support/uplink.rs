//! The network from the client to the brokers, which all connections share.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use milena_core::engine::Event;
use milena_core::network::ConnectionId;

/// The interval in which a slow link moves bytes.
pub(super) const TICK: Duration = Duration::from_millis(20);
/// The connection of the event that marks a tick.
pub(super) const TICK_MARK: ConnectionId = ConnectionId(u64::MAX - 1);
/// A socket holds this many unsent bytes, and accepts more when half of them have left.
const SOCKET_BYTES: usize = 256 << 10;

/// By default, it has no limits.
#[derive(Debug, Default)]
pub struct Uplink {
    /// Bytes per second.
    pub rate: Option<usize>,
    /// The peer closes the connection at a larger request.
    pub closes_above: Option<usize>,
    /// Whether a proxy accepts all bytes at once, so that the client does not see them move.
    pub hides_progress: bool,
    /// The bytes of all requests so far.
    pub sent_bytes: usize,
    pub largest_request: usize,
    pub(super) is_ticking: bool,
    frames: VecDeque<UnsentFrame>,
    unreported_bytes: usize,
}

#[derive(Debug)]
pub(super) struct UnsentFrame {
    pub(super) connection: ConnectionId,
    pub(super) bytes: Bytes,
    pub(super) notify: bool,
    unsent: usize,
}

impl Uplink {
    /// Queues a frame. Returns it if it arrives at once.
    pub(super) fn push(
        &mut self,
        connection: ConnectionId,
        bytes: Bytes,
        notify: bool,
    ) -> Option<UnsentFrame> {
        self.sent_bytes += bytes.len();
        self.largest_request = self.largest_request.max(bytes.len());
        let frame = UnsentFrame { connection, unsent: bytes.len(), bytes, notify };
        if self.rate.is_none() && self.frames.is_empty() {
            return Some(frame);
        }
        self.frames.push_back(frame);
        None
    }

    pub(super) fn is_empty(&self) -> bool {
        self.frames.is_empty()
    }

    pub(super) fn close(&mut self, connection: ConnectionId) {
        self.frames.retain(|frame| frame.connection != connection);
    }

    /// Moves the bytes of one tick. Returns the frames that arrive, and the driver's report if a
    /// socket has accepted bytes.
    pub(super) fn tick(&mut self) -> (Vec<UnsentFrame>, Option<Event>) {
        let mut budget =
            self.rate.map_or(usize::MAX, |rate| rate * TICK.as_millis() as usize / 1_000);
        self.unreported_bytes = self.unreported_bytes.saturating_add(budget);
        let mut arrived = Vec::new();
        while let Some(frame) = self.frames.pop_front_if(|frame| frame.unsent <= budget) {
            budget -= frame.unsent;
            arrived.push(frame);
        }
        let Some(first) = self.frames.front_mut() else { return (arrived, None) };
        first.unsent -= budget;
        let connection = first.connection;
        let is_full = self.frames.iter().map(|frame| frame.unsent).sum::<usize>() > SOCKET_BYTES;
        if self.hides_progress || !is_full || self.unreported_bytes < SOCKET_BYTES / 2 {
            return (arrived, None);
        }
        self.unreported_bytes = 0;
        (arrived, Some(Event::Progressed { connection }))
    }
}
