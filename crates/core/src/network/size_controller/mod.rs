//! [`SizeController`]: chooses the sizes of batches, produce requests and fetches for one
//! connection to a broker.
//!
//! Kafka's clients use fixed sizes, which are too small for a distant broker and too large for a
//! narrow link. This client adapts them, much as TCP adapts its congestion window. All such
//! decisions are made here. The `NetworkClient` reports what happens on the connection (the `on_*`
//! methods), and the Sender and the Fetcher ask for the sizes of their next request. The controller
//! has no clock.
//!
//! # The rule
//!
//! Every size that can grow also shrinks, after a timeout or a closed connection. A size that the
//! user has set is an upper limit, below which shrinking still applies. Two values implement this:
//!
//! - The **window** lets sizes grow. It is at most twice the size of a request or fetch that has
//!   been answered, and at most what the link carries in a 30th of request.timeout.ms. It falls to
//!   zero after a timeout, and when a quota makes the client wait.
//! - The **ceiling** makes them shrink. When a connection fails, it is set below the largest size
//!   that was in flight, and then limits all sizes, including those from the settings. See
//!   [`Ceiling`] for how the sizes recover.
//!
//! The sizes apply only to batches that no broker can have written. A batch in doubt keeps its
//! size, because a broker recognises a duplicate only by its exact range of sequence numbers. If
//! the request that carried it was too large, its batches are resent unchanged in several smaller
//! requests.

use std::time::Duration;

use crate::config::DEFAULT_BATCH_SIZE;

/// The target transfer time of a request is request.timeout.ms divided by this number.
const TIMEOUT_PARTS: u32 = 30;
/// The smallest request that is timed. The response time of a smaller one says nothing about the
/// speed of the link.
const MEASURED_BYTES_MIN: usize = 8 << 10;

/// The number of responses for which a new ceiling holds. Each failed probe multiplies it by the
/// same number.
const HOLD_RESPONSES: u32 = 8;
/// The maximum number of responses for which a ceiling holds. Behind a gateway with a size limit,
/// the client eventually loses one connection per this many responses.
const HOLD_RESPONSES_MAX: u32 = 4_096;
/// A failure within this many responses after the end of a ceiling counts as a failed probe.
const PROBE_RESPONSES: u32 = 64;

/// Kafka's default of max.partition.fetch.bytes.
pub(crate) const PARTITION_FETCH_BYTES: usize = 1 << 20;
/// The initial size limit of a fetch, before the speed of the link is known. Even at 25 kB/s, such
/// a fetch takes only a third of request.timeout.ms.
const FIRST_FETCH_BYTES: usize = 256 << 10;
/// The transfer of a fetch is always allowed to take this many round trips. Otherwise the link
/// would be idle for much of the time.
const FETCH_ROUND_TRIPS: u32 = 16;
/// A fetch that needs this many times its allowed time shows that the link has turned slow.
const OVERDUE_FACTOR: u32 = 12;
/// The round-trip time from which a link counts as distant. Below it, larger fetches per partition
/// would only cost memory.
const DISTANT_ROUND_TRIP: Duration = Duration::from_millis(3);
/// A fetch that has needed this many round trips has used its link well enough.
const WELL_USED_ROUND_TRIPS: u32 = 8;
const PARTITION_FETCH_GROWTH: usize = 4;
/// The minimum fetch size, in batches. A broker truncates the last batch of a response, and the
/// next fetch gets that batch again. With room for this many batches, that wastes at most 6 % of
/// the link.
const FETCH_BATCHES_MIN: usize = 16;
/// A fetch may exceed the window by this factor to make room for `FETCH_BATCHES_MIN` batches. If
/// the batches are too large even for that, each fetch asks for a single batch.
const WINDOW_EXCESS_MAX: usize = 8;

/// What the settings of a producer allow.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProduceBounds {
    /// batch.size. Batches may have this size from the start.
    pub(crate) batch_size: usize,
    /// Whether a batch may grow beyond batch.size. Its queue enforces milena.batch.max.bytes.
    pub(crate) can_grow: bool,
    /// The size that a request may have from the start.
    pub(crate) initial_request: usize,
    /// The size to which a request may grow.
    pub(crate) max_request: usize,
}

/// The limits for the next produce request. A single record, or a single batch in doubt, may exceed
/// them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProduceSizes {
    pub(crate) batch: usize,
    /// The limit that batches will probably have after some more responses.
    pub(crate) expected_batch: usize,
    pub(crate) request: usize,
}

/// What the settings and the free memory of a consumer allow.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FetchBounds {
    /// fetch.min.bytes.
    pub(crate) min_response: usize,
    /// The part of fetch.max.bytes that unread records leave free.
    pub(crate) max_response: usize,
    /// max.partition.fetch.bytes, if the user has set it.
    pub(crate) partition: Option<usize>,
    /// The size to which the fetch of a partition may grow otherwise.
    pub(crate) max_grown_partition: usize,
}

/// The limits for the next fetch. A broker returns the first batch even if that is larger.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FetchSizes {
    pub(crate) response: usize,
    pub(crate) partition: usize,
}

/// What the records in a fetch response have shown.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FetchSample {
    /// The size of the largest first batch of a partition.
    batch_bytes: usize,
    /// The most bytes that one partition has got.
    partition_bytes: usize,
    /// Whether the application was waiting for the records.
    pub(crate) was_awaited: bool,
}

impl FetchSample {
    /// Adds the records of a partition. They may end with a part of a batch.
    pub(crate) fn add(&mut self, records: &[u8]) {
        // A batch begins with its base offset of 8 bytes, followed by its length.
        let length =
            records.get(8..).and_then(<[u8]>::first_chunk).map_or(0, |at| u32::from_be_bytes(*at));

        self.batch_bytes = self.batch_bytes.max(records.len().min(length as usize));
        self.partition_bytes = self.partition_bytes.max(records.len());
    }
}

/// How a connection has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Failure {
    /// A response did not arrive in time.
    TimedOut,
    /// The broker or the network has closed the connection.
    Closed,
}

/// A limit below a size that was in flight when a connection failed.
///
/// Brokers and proxies give no reason when they close a connection because of a size, so the client
/// cannot tell that from a restart. It therefore shrinks after each failure, but at first only for
/// 8 responses. Then the sizes grow again, as a probe. After a restart the probe succeeds, and
/// little was lost. Behind a proxy with a size limit it fails, and the ceiling holds for 64, 512
/// and finally 4,096 responses.
#[derive(Clone, Copy, Debug)]
struct Ceiling {
    bytes: usize,
    failure: Failure,
    /// The size that was in flight. If such a size is answered later, it was not the cause.
    failed_bytes: usize,
    /// For how many responses the ceiling applies.
    hold: u32,
    /// The number of responses since the failure.
    responses: u32,
}

impl Ceiling {
    fn applies(&self) -> bool {
        self.responses < self.hold
    }
}

/// The sizes that the link and the broker have accepted. It outlives the connection. Fetches have
/// their own connection, and so their own controller.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SizeController {
    /// How long a request should be on the link at most.
    target_time: Duration,
    window: usize,
    /// Whether the speed of the link has set the window, so that it will not double.
    is_slow: bool,
    ceiling: Option<Ceiling>,
    /// The largest size that has had a response. Each failure halves it, because a proxy's limit
    /// may have been lowered.
    largest_answered: usize,
    /// The shortest response time.
    round_trip: Option<Duration>,
    /// How long the last produce request was on the link.
    transfer_time: Duration,
    /// The fetch size for each partition, if max.partition.fetch.bytes is not set.
    partition_fetch: usize,
    /// The size of the batches in the last fetch that had records.
    fetched_batch: usize,
}

/// The sizes for the next request.
impl SizeController {
    pub(super) fn new(request_timeout: Duration) -> Self {
        Self {
            target_time: request_timeout / TIMEOUT_PARTS,
            window: 0,
            is_slow: false,
            ceiling: None,
            largest_answered: 0,
            round_trip: None,
            transfer_time: Duration::ZERO,
            partition_fetch: PARTITION_FETCH_BYTES,
            fetched_batch: 0,
        }
    }

    /// Returns the limits for the next produce request and its batches (behaviours accumulator_60,
    /// accumulator_61, accumulator_72).
    pub(crate) fn produce_sizes(&self, bounds: ProduceBounds) -> ProduceSizes {
        // Never go below the default batch.size. Java's producer sends such batches, so we can
        // assume that every link and gateway carries them.
        let ceiling = self.ceiling_bytes().max(DEFAULT_BATCH_SIZE);
        let batch_for = |window: usize| {
            let grown = if bounds.can_grow { window } else { 0 };
            grown.max(bounds.batch_size).min(ceiling)
        };

        ProduceSizes {
            batch: batch_for(self.window),
            expected_batch: batch_for(if self.is_slow { self.window } else { usize::MAX }),
            request: self.window.max(bounds.initial_request).min(bounds.max_request).min(ceiling),
        }
    }

    /// Returns whether a grown request may have caused the loss of the last connection and its
    /// in-flight batches. Java's producer does not send such large requests and would not have lost
    /// them, so that attempt does not count against `retries`.
    pub(crate) fn may_have_outgrown_peer(&self, bounds: ProduceBounds) -> bool {
        let Some(ceiling) = self.ceiling else { return false };
        let was_just_closed = ceiling.failure == Failure::Closed && ceiling.responses == 0;
        was_just_closed && bounds.can_grow && ceiling.failed_bytes > bounds.batch_size
    }

    /// Returns the limits for the next fetch (behaviours consumer_76, consumer_77, consumer_79).
    pub(crate) fn fetch_sizes(&self, bounds: FetchBounds) -> FetchSizes {
        // A fetch may be twice the window, because a response that keeps arriving does not time
        // out.
        let for_link = if self.is_slow {
            self.window
        } else {
            self.window.saturating_mul(2).max(FIRST_FETCH_BYTES)
        };

        let for_batches = self.fetched_batch.saturating_mul(FETCH_BATCHES_MIN);
        let has_room_for_batches = for_batches <= self.window.saturating_mul(WINDOW_EXCESS_MAX);
        // A broker always returns at least one batch, so a limit of 1 byte asks for a single batch.
        let wanted = if has_room_for_batches { for_link.max(for_batches) } else { 1 };
        // The broker delays a response that is smaller than fetch.min.bytes, so ask for at least
        // twice as much.
        let wanted = wanted.max(bounds.min_response.saturating_mul(2));

        let grown_partition =
            self.partition_fetch.min(bounds.max_grown_partition).max(PARTITION_FETCH_BYTES);
        FetchSizes {
            response: wanted.min(self.ceiling_bytes()).min(bounds.max_response).max(1),
            partition: bounds.partition.unwrap_or(grown_partition),
        }
    }

    /// Returns whether the round trip is so long that the fetch of a partition may grow.
    pub(crate) fn is_distant(&self) -> bool {
        self.round_trip() >= DISTANT_ROUND_TRIP
    }

    /// Returns how long the next produce request may be on the link. It can be twice as large as
    /// the last one, and the factor of 3 leaves a margin.
    pub(super) fn expected_transfer_time(&self) -> Duration {
        self.transfer_time * 3
    }

    /// Returns how long after its first bytes a large fetch response may be given up for a smaller
    /// one.
    pub(super) fn fetch_patience(&self) -> Duration {
        self.fetch_target_time() * OVERDUE_FACTOR
    }

    pub(crate) fn round_trip(&self) -> Duration {
        self.round_trip.unwrap_or_default()
    }

    fn fetch_target_time(&self) -> Duration {
        self.target_time.max(self.round_trip() * FETCH_ROUND_TRIPS)
    }

    fn ceiling_bytes(&self) -> usize {
        self.ceiling.filter(Ceiling::applies).map_or(usize::MAX, |ceiling| ceiling.bytes)
    }
}

/// What happens on the connection.
impl SizeController {
    /// Handles the time from any request to its response.
    pub(super) fn on_round_trip(&mut self, took: Duration) {
        self.round_trip = Some(self.round_trip.map_or(took, |shortest| shortest.min(took)));
    }

    /// Handles the response to a produce request of `bytes`. `took` excludes the round trip, and
    /// the wait behind earlier requests.
    pub(super) fn on_produce_response(&mut self, bytes: usize, took: Duration) {
        self.on_answered(bytes, took, self.target_time);
        self.transfer_time =
            if bytes < MEASURED_BYTES_MIN { Duration::ZERO } else { took.min(self.target_time) };
    }

    /// Handles a fetch response of `bytes`. `took` counts from its first bytes, so a broker that
    /// reads slowly is not mistaken for a slow link.
    pub(super) fn on_fetch_response(&mut self, bytes: usize, took: Duration) {
        let target_time = self.fetch_target_time();
        // `on_answered` only lowers the window after a slow response. But a fetch may be larger
        // than the window, so its measured speed must count even if that raises the window. Lifting
        // the window first achieves that.
        if took > target_time {
            self.window = usize::MAX;
        }
        self.on_answered(bytes, took, target_time);
    }

    /// Handles the records of a fetch whose response has arrived `took` after its request.
    ///
    /// The partitions take turns by whole fetches. So the fetch of a partition grows only while the
    /// application waits for records, and reads them within a few round trips.
    pub(crate) fn on_fetched_records(&mut self, sample: FetchSample, took: Duration) {
        if sample.partition_bytes == 0 {
            return;
        }

        self.fetched_batch = sample.batch_bytes;

        let is_full = sample.partition_bytes >= self.partition_fetch / 2;
        let is_quick = took <= self.round_trip() * WELL_USED_ROUND_TRIPS;
        if !sample.was_awaited {
            self.partition_fetch = (self.partition_fetch / 2).max(PARTITION_FETCH_BYTES);
        } else if is_full && self.is_distant() && is_quick {
            self.partition_fetch = self.partition_fetch.saturating_mul(PARTITION_FETCH_GROWTH);
        }
    }

    /// Handles a quota's throttle time. Smaller requests cause shorter pauses.
    pub(super) fn on_throttle(&mut self, time: Duration) {
        if time > self.target_time {
            self.window = 0;
            self.is_slow = true;
        }
    }

    /// Handles a failed connection. `bytes` is the size of its largest produce request in flight,
    /// or the most that its fetch could return.
    pub(super) fn on_failure(&mut self, failure: Failure, bytes: usize) {
        if failure == Failure::TimedOut {
            // The link may have turned slow, so earlier responses prove nothing.
            self.window = 0;
            self.is_slow = true;
            self.largest_answered = 0;
        }

        // Go back to a size that has worked, but reduce the failed size by at least an eighth and
        // at most a half.
        let lowered = self.largest_answered.clamp(bytes / 2, bytes - bytes.div_ceil(8));
        let (lowered, hold) = match self.ceiling {
            None => (lowered, HOLD_RESPONSES),
            // The ceiling is still too high, or the broker fails for another reason.
            Some(before) if before.applies() && bytes < before.failed_bytes => {
                (lowered.min(before.bytes), before.hold)
            }
            // The probe has failed, or a batch in doubt has failed again with its old size.
            Some(before) => {
                (lowered.min(before.bytes), (before.hold * HOLD_RESPONSES).min(HOLD_RESPONSES_MAX))
            }
        };

        self.ceiling =
            Some(Ceiling { bytes: lowered, failure, failed_bytes: bytes, hold, responses: 0 });
        self.window = self.window.min(lowered);
        self.partition_fetch = self.partition_fetch.min(lowered).max(PARTITION_FETCH_BYTES);
        self.largest_answered /= 2;
    }

    fn on_answered(&mut self, bytes: usize, took: Duration, target_time: Duration) {
        // The bytes that the link carries within the target time, at the speed of this request.
        let carried = bytes as u128 * target_time.as_nanos() / took.as_nanos().max(1);
        let carried = usize::try_from(carried).unwrap_or(usize::MAX);
        let next = carried.min(bytes.saturating_mul(2));

        // Shrink only after a slow request, and grow only after a quick one. A quick, small request
        // does not show that a larger one would be slow.
        let has_changed = if took > target_time { next < self.window } else { next > self.window };
        if has_changed {
            self.window = next;
            self.is_slow = next == carried;
        }

        self.largest_answered = self.largest_answered.max(bytes);
        if let Some(ceiling) = &mut self.ceiling {
            ceiling.responses += 1;
            let is_failed_size_answered = bytes >= ceiling.failed_bytes;
            let has_probe_succeeded = ceiling.responses >= ceiling.hold + PROBE_RESPONSES;
            if is_failed_size_answered || has_probe_succeeded {
                self.ceiling = None;
            }
        }
    }
}

#[cfg(test)]
mod tests;
