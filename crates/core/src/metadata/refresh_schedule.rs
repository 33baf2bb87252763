//! [`RefreshSchedule`]: when metadata requests are sent.

use std::time::Duration;

use super::{PlannedRequest, RefreshReason, WantedTopics};
use crate::backoff::RetryBackoff;
use crate::config::ClientConfig;
use crate::time::Instant;

/// The first pauses for a topic that the client has just begun to use. Kafka's brokers learn of a
/// topic a few milliseconds after its creation.
const NEW_TOPIC_BACKOFFS: [Duration; 4] = [
    Duration::from_millis(4),
    Duration::from_millis(8),
    Duration::from_millis(16),
    Duration::from_millis(32),
];

/// A requested refresh of all topics.
#[derive(Clone, Copy, Debug)]
struct NeededRefresh {
    /// Only the response to a request of at least this version completes the refresh.
    version: u64,
    reason: RefreshReason,
}

/// The times of metadata requests (Kafka: `Metadata.timeToNextUpdate`).
#[derive(Debug)]
pub(super) struct RefreshSchedule {
    backoff: RetryBackoff,
    max_age: Duration,
    /// Consecutive failures.
    failures: u32,
    /// Consecutive responses without a change.
    equivalent: u32,
    /// The unused rest of [`NEW_TOPIC_BACKOFFS`].
    new_topic_backoffs: &'static [Duration],
    /// Earliest time of the next request. Does not apply to new topics.
    not_before: Instant,
    last_full_success: Option<Instant>,
    /// Increases with each requested refresh. A response completes all requests up to the version
    /// of its request.
    request_version: u64,
    /// The last requested refresh of all topics, until a response completes it.
    needed: Option<NeededRefresh>,
    /// Whether a reason since the last full request shows that the view is wrong.
    expects_change: bool,
    full_in_flight: bool,
    partial_in_flight: bool,
    /// Whether the request that has ended last was for some topics only.
    was_partial: bool,
}

impl RefreshSchedule {
    /// Creates a schedule. The first refresh is due immediately.
    pub(super) fn new(config: &ClientConfig, seed: u64, now: Instant) -> Self {
        Self {
            backoff: RetryBackoff::new(config.retry_backoff, config.retry_backoff_max, seed),
            max_age: config.metadata_max_age,
            failures: 0,
            equivalent: 0,
            new_topic_backoffs: &[],
            not_before: now,
            last_full_success: None,
            request_version: 1,
            needed: Some(NeededRefresh { version: 1, reason: RefreshReason::Bootstrap }),
            expects_change: false,
            full_in_flight: false,
            partial_in_flight: false,
            was_partial: false,
        }
    }

    /// Whether a refresh of all used topics is needed, even if its request is in flight.
    pub(super) fn is_needed(&self) -> bool {
        self.needed.is_some()
    }

    pub(super) fn is_in_flight(&self) -> bool {
        self.full_in_flight || self.partial_in_flight
    }

    pub(super) fn version(&self) -> u64 {
        self.request_version
    }

    /// The version of a new requested refresh. Responses to requests in flight do not complete it.
    pub(super) fn next_version(&mut self) -> u64 {
        self.request_version += 1;
        self.request_version
    }

    /// Requests a refresh of all used topics.
    pub(super) fn demand(&mut self, reason: RefreshReason) {
        self.expects_change |= reason.expects_change();

        let version = self.next_version();
        let reason = match self.needed {
            // Keep the first reason, unless its request is in flight already.
            Some(first) if !self.full_in_flight => first.reason,
            _ => reason,
        };
        self.needed = Some(NeededRefresh { version, reason });
    }

    /// Whether the next full request should change the view. Call it once for each request.
    pub(super) fn take_expects_change(&mut self) -> bool {
        std::mem::take(&mut self.expects_change)
    }

    /// Whether the last response changed nothing. The quick retries for a new topic
    /// ([`NEW_TOPIC_BACKOFFS`]) do not count.
    pub(super) fn is_without_progress(&self) -> bool {
        self.equivalent > 0
    }

    pub(super) fn is_partial_in_flight(&self) -> bool {
        self.partial_in_flight
    }

    /// The reason of the next full request.
    pub(super) fn reason(&self) -> RefreshReason {
        self.needed.map_or(RefreshReason::Periodic, |needed| needed.reason)
    }

    /// When the next request is due. [`Instant::FAR_FUTURE`] while the client must wait for a
    /// response first.
    pub(super) fn next_at(&self, wanted: &WantedTopics) -> Instant {
        if !self.partial_in_flight && (wanted.has_fresh() || wanted.has_creations()) {
            return Instant::ORIGIN;
        }
        if self.full_in_flight {
            return Instant::FAR_FUTURE;
        }

        let has_topics_to_request =
            !self.partial_in_flight && wanted.topics_to_request().next().is_some();
        if self.needed.is_some() || has_topics_to_request {
            self.not_before
        } else {
            self.expires_at().max(self.not_before)
        }
    }

    fn expires_at(&self) -> Instant {
        self.last_full_success.map_or(Instant::ORIGIN, |at| at + self.max_age)
    }

    /// Returns true if a full request is due. The caller must then send it.
    pub(super) fn begin_full(&mut self, now: Instant) -> bool {
        let is_expired = now >= self.expires_at();
        let is_due = now >= self.not_before && (self.needed.is_some() || is_expired);
        if self.full_in_flight || !is_due {
            return false;
        }

        if is_expired {
            // A periodic refresh starts a new series of responses without a change.
            self.equivalent = 0;
        }
        self.full_in_flight = true;
        true
    }

    /// Records that a request for new topics was sent.
    pub(super) fn begin_partial(&mut self) {
        self.partial_in_flight = true;
    }

    fn note_end(&mut self, planned: &PlannedRequest) {
        if planned.partial {
            self.partial_in_flight = false;
        } else {
            self.full_in_flight = false;
        }
        self.was_partial = planned.partial;
    }

    pub(super) fn note_success(&mut self, planned: &PlannedRequest, now: Instant) {
        self.note_end(planned);

        if !planned.partial {
            // A response satisfies only the refreshes that were requested before its request was
            // sent. Suppose that a broker builds its response, a leader then changes, and a produce
            // error requests a refresh while that response is still in flight. It names the old
            // leader, so another request must follow (behaviour metadata_04).
            self.needed = self.needed.filter(|needed| needed.version > planned.request_version);
            self.last_full_success = Some(now);
        }
        self.failures = 0;
    }

    pub(super) fn note_failure(&mut self, planned: &PlannedRequest) {
        self.note_end(planned);
        if !planned.partial && self.needed.is_none() {
            self.needed =
                Some(NeededRefresh { version: planned.request_version, reason: planned.reason });
        }
        self.failures = self.failures.saturating_add(1);
    }

    /// Records that the client has begun to use a topic.
    pub(super) fn note_new_topic(&mut self) {
        self.new_topic_backoffs = &NEW_TOPIC_BACKOFFS;
    }

    /// Starts the backoff after a response. `progress` means that it had changes, `lacks_topic`
    /// that a wanted topic is still unknown.
    pub(super) fn start_backoff_after_response(
        &mut self,
        progress: bool,
        lacks_topic: bool,
        now: Instant,
    ) {
        let early = if lacks_topic { self.new_topic_backoffs.split_off_first() } else { None };

        // The quick retries for a new topic do not increase the backoff. Otherwise they would delay
        // the regular retries that follow.
        if progress {
            self.equivalent = 0;
        } else if early.is_none() {
            self.equivalent = self.equivalent.saturating_add(1);
        }

        self.start_backoff(now);
        if let Some(early) = early {
            self.not_before = self.not_before.min(now + *early);
        }
    }

    /// Starts the backoff before the next request.
    pub(super) fn start_backoff(&mut self, now: Instant) {
        // Partial requests about an unresponsive leader follow each other closely. If each one
        // restarted the backoff, a waiting full refresh would never be due (behaviour metadata_71).
        let is_full_waiting =
            !self.full_in_flight && (self.needed.is_some() || now >= self.expires_at());
        if self.was_partial && is_full_waiting {
            return;
        }

        let after_failures = self.backoff_after(self.failures.saturating_sub(1));
        let after_unchanged_responses = match self.equivalent {
            0 => Duration::ZERO,
            n => self.backoff_after(n - 1),
        };
        self.not_before = now + after_failures.max(after_unchanged_responses);
    }

    /// The backoff after `attempts` consecutive failures.
    pub(super) fn backoff_after(&mut self, attempts: u32) -> Duration {
        self.backoff.after(attempts)
    }

    /// Allows the next request at this time.
    pub(super) fn skip_backoff(&mut self, at: Instant) {
        self.not_before = at;
    }

    /// Requests a refresh immediately, after all known brokers were removed.
    pub(super) fn restart(&mut self, now: Instant) {
        self.equivalent = 0;
        self.needed = Some(NeededRefresh {
            version: self.next_version(),
            reason: RefreshReason::Rebootstrap,
        });
        self.not_before = now;
    }
}
