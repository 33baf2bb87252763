//! [`CircuitBreaker`]: limits the calls that reach a dependency while it is down.
//!
//! A processor does not know which dependency a record needs. The one database of the service may be down, or only that of one tenant. The
//! breaker tells these cases apart by a single sign: in the second one, some calls still succeed. So any success closes it, and while it is
//! closed, it limits only the retries of the records that ran into an outage.
//!
//! A dead tenant can have hundreds of records in a row. If 20 of them were enough to restrict the calls again, each healthy record among
//! them would need a lucky probe. So when a dependency has answered a probe, the breaker tolerates many more outages, until a record that
//! has met one recovers. If the whole database was down and is back, that happens at once.

use std::time::Duration;

use milena_core::time::Instant;

use super::handler::HandlerError;

/// After this many consecutive calls have failed because a dependency is down, failing partitions get only occasional trial calls, called
/// probes.
const OUTAGES_IN_A_ROW: u32 = 20;
/// Like `OUTAGES_IN_A_ROW`, but for when only some tenants seem to be down. It equals the default limit of waiting records per partition.
const OUTAGES_IN_A_ROW_OF_TENANT: u32 = 1_000;
/// The breaker does not open within this time after a success.
const RECENT_SUCCESS: Duration = Duration::from_secs(2);
/// The time between two probes. A probe does not wait for the result of the previous one, which may hang.
const PROBE_INTERVAL: Duration = Duration::from_millis(250);
/// While the breaker is closed, this is the interval between the retries after an outage, for all records together.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// After an outage, each successful retry lets this many more start at once. So 1,000 waiting records are running again after five rounds
/// of calls.
const CREDITS_PER_RECOVERY: usize = 4;
const WARNING_INTERVAL: Duration = Duration::from_mins(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BreakerState {
    Closed,
    /// Many calls in a row ran into an outage, but another one has succeeded a moment ago. A refused connection fails within microseconds,
    /// so thousands of calls would be made before that success is old enough to open the breaker. Therefore the partitions whose last call
    /// ran into an outage already get only probes, while the others continue.
    Opening,
    /// Only probes start.
    Open,
}

#[derive(Debug)]
pub(super) struct CircuitBreaker {
    state: BreakerState,
    outages_in_a_row: u32,
    /// The outages in a row at which the state becomes `Opening`.
    tolerated_outages: u32,
    succeeded_at: Instant,
    /// The end of the interval after the last limited call, until that time has come.
    paused_until: Option<Instant>,
    /// The limited calls that may start without an interval.
    credits: usize,
    credits_max: usize,
    next_warning_at: Instant,
}

impl CircuitBreaker {
    pub(super) fn new(concurrency: usize) -> Self {
        Self {
            state: BreakerState::Closed,
            outages_in_a_row: 0,
            tolerated_outages: OUTAGES_IN_A_ROW,
            succeeded_at: Instant::ORIGIN,
            paused_until: None,
            credits: 0,
            credits_max: concurrency.max(CREDITS_PER_RECOVERY),
            next_warning_at: Instant::ORIGIN,
        }
    }

    pub(super) fn state(&self) -> BreakerState {
        self.state
    }

    /// Whether a probe, or a retry after an outage, may start.
    pub(super) fn allows_limited_call(&self) -> bool {
        self.credits > 0 || self.paused_until.is_none()
    }

    pub(super) fn note_limited_call(&mut self, now: Instant) {
        match self.state {
            BreakerState::Closed if self.credits > 0 => self.credits -= 1,
            BreakerState::Closed => self.paused_until = Some(now + RETRY_INTERVAL),
            BreakerState::Opening | BreakerState::Open => self.paused_until = Some(now + PROBE_INTERVAL),
        }
    }

    /// Notes that a probe has succeeded with the answer of a dependency, before [`note_success`](Self::note_success). A probe without a
    /// call, such as that for a record which the handler ignores, says nothing about tenants.
    pub(super) fn note_answered_probe(&mut self) {
        if self.state != BreakerState::Closed {
            self.tolerated_outages = OUTAGES_IN_A_ROW_OF_TENANT;
        }
    }

    /// Notes that a handler has succeeded. `is_recovery` is true if the previous attempt for this record ran into an outage.
    #[inline]
    pub(super) fn note_success(&mut self, is_recovery: bool, now: Instant) {
        if self.state == BreakerState::Open {
            tracing::warn!("the circuit breaker closed: a handler finished without reporting an outage");
        }
        self.state = BreakerState::Closed;
        self.outages_in_a_row = 0;
        self.succeeded_at = now;
        if is_recovery {
            self.tolerated_outages = OUTAGES_IN_A_ROW;
            self.credits = self.credits_max.min(self.credits + CREDITS_PER_RECOVERY);
        }
    }

    pub(super) fn note_outage(&mut self, error: &HandlerError, now: Instant) {
        if self.state == BreakerState::Open {
            return;
        }
        // The outage of one tenant never opens the breaker, and must still appear in the log.
        if now >= self.next_warning_at {
            self.next_warning_at = now + WARNING_INTERVAL;
            tracing::warn!(%error, "a dependency of a handler is unavailable: its records wait without using up their retries");
        }
        self.outages_in_a_row = self.outages_in_a_row.saturating_add(1);
        let has_recent_success = now < self.succeeded_at + RECENT_SUCCESS;
        if !has_recent_success {
            self.tolerated_outages = OUTAGES_IN_A_ROW;
        }
        if self.outages_in_a_row < self.tolerated_outages {
            return;
        }
        self.credits = 0;
        if has_recent_success {
            self.state = BreakerState::Opening;
        } else {
            self.state = BreakerState::Open;
            tracing::warn!(%error, "the circuit breaker opened: one handler starts every {PROBE_INTERVAL:?} until one succeeds");
        }
    }

    pub(super) fn advance(&mut self, now: Instant) {
        self.paused_until.take_if(|until| now >= *until);
    }

    pub(super) fn next_timeout(&self) -> Option<Instant> {
        self.paused_until
    }
}
