//! [`HandlerTimer`]: decides when a handler times out, and whether its record is to blame.
//!
//! A handler has two clocks, and is dropped when one of them reaches the `handler_timeout`. One
//! runs during its own work, and only that one uses an attempt. The other runs during its calls to
//! dependencies.
//!
//! Each answer resets the dependency's clock, so the timeout applies to each call. Suppose that it
//! is 1 s, and a record needs five calls of 300 ms. If their sum counted, every try would be
//! dropped as an outage, and the record would never finish.
//!
//! Without a `handler_timeout`, a single clock measures the whole call, and its limit is
//! max.poll.interval.ms. A plain poll loop would leave its group at that time. The user has not
//! said what is too long for a record, so this timeout never blames one.
//!
//! Two kinds of time do not count on any clock:
//!
//! - The wait for Milena's producer. Dropping the handler would not take its record out of the
//!   producer's buffer, so each retry would add one more copy. The producer ends the wait itself,
//!   after `max.block.ms` or `delivery.timeout.ms`.
//! - The time in which other handlers block the thread. If 100 handlers block it for 20 ms each,
//!   each `await` of each of them takes 2 s. Every poll counts, because 1,000 polls of 100 µs are
//!   as bad as five of 20 ms. A thread that is always busy would then never time a handler out, so
//!   this allowance ends once the processor has made so many turns that it cannot have overlooked
//!   the handler.

use std::ops::Range;
use std::time::Duration;

use milena_core::consumer::processing::CallLimits;
use milena_core::time::Instant;

use super::handler::HandlerError;
use crate::dependency::{CallEnd, WaitCause};

/// A poll that takes this long counts as blocking the thread. A shorter one is ordinary work, and
/// causes no warning.
const BLOCKING_POLL: Duration = Duration::from_micros(50);
/// How many turns per handler slot may pass before a busy thread no longer explains a handler's
/// silence. Handlers are polled in the order in which they were woken, so one turn per slot reaches
/// all of them. The extra turns allow for a handler that waits for other handlers, for example for
/// a lock.
const SILENT_TURNS_PER_SLOT: u64 = 10;
/// The minimum number of such turns. An executor may run many turns before it looks at its timers
/// and sockets: tokio runs 61.
const SILENT_TURNS_MIN: u64 = 500;
/// A warning is logged if handlers block the thread for half of this time.
const WARNING_WINDOW: Duration = Duration::from_secs(1);
const WARNING_INTERVAL: Duration = Duration::from_mins(1);
/// If a timeout is noticed later than this, the thread was held up, and the response that the
/// handler waits for may have arrived meanwhile. The timeout is then postponed by this time, so
/// that the executor can deliver it.
const TIMEOUT_GRACE: Duration = Duration::from_millis(10);

/// The time for which handlers have blocked the processor's thread.
#[derive(Debug)]
pub(super) struct BlockedTime {
    total: Duration,
    turns: u64,
    /// A handler that is not woken in this many turns is stuck for some reason other than the busy
    /// thread.
    silent_turns_max: u64,
    in_window: Duration,
    window_ends_at: Instant,
    next_warning_at: Instant,
}

impl BlockedTime {
    pub(super) fn new(concurrency: usize) -> Self {
        Self {
            total: Duration::ZERO,
            turns: 0,
            silent_turns_max: (concurrency as u64)
                .saturating_mul(SILENT_TURNS_PER_SLOT)
                .max(SILENT_TURNS_MIN),
            in_window: Duration::ZERO,
            window_ends_at: Instant::ORIGIN,
            next_warning_at: Instant::ORIGIN,
        }
    }

    /// For a batch handler, which has no other handlers that it could block.
    pub(super) fn without_warnings() -> Self {
        Self { next_warning_at: Instant::FAR_FUTURE, ..Self::new(1) }
    }

    pub(super) fn note_turn(&mut self) {
        self.turns += 1;
    }

    #[inline]
    pub(super) fn note_poll(&mut self, poll: &Range<Instant>) {
        let time = poll.end - poll.start;
        self.total += time;
        if time < BLOCKING_POLL {
            return;
        }

        if poll.start >= self.window_ends_at {
            self.window_ends_at = poll.start + WARNING_WINDOW;
            self.in_window = Duration::ZERO;
        }
        self.in_window += time;

        if self.in_window >= WARNING_WINDOW / 2 && poll.end >= self.next_warning_at {
            self.next_warning_at = poll.end + WARNING_INTERVAL;
            tracing::warn!(
                "handlers block the processor's thread, most recently for {time:?}, and all other \
                 handlers wait meanwhile: move blocking calls and long computations to \
                 `spawn_blocking`"
            );
        }
    }
}

/// The times of one call of the handler, up to the end of its last poll.
#[derive(Clone, Copy, Debug)]
pub(super) struct HandlerTimer {
    own_time: Duration,
    dependency_time: Duration,
    total_time: Duration,
    waits_for: WaitCause,
    polled_at: Instant,
    /// The total of [`BlockedTime`] at `polled_at`.
    blocked_before: Duration,
    /// The turn in which the current wait was first seen to be longer than the timeout.
    silent_since_turn: Option<u64>,
    grace_ends_at: Option<Instant>,
}

impl HandlerTimer {
    pub(super) fn start(now: Instant, blocked: &BlockedTime) -> Self {
        Self {
            own_time: Duration::ZERO,
            dependency_time: Duration::ZERO,
            total_time: Duration::ZERO,
            waits_for: WaitCause::OwnWork,
            polled_at: now,
            blocked_before: blocked.total,
            silent_since_turn: None,
            grace_ends_at: None,
        }
    }

    /// Counts the wait before a poll, and the poll itself, which it also adds to `blocked`.
    pub(super) fn note_poll(
        &mut self,
        poll: &Range<Instant>,
        call_end: Option<CallEnd>,
        waits_for: WaitCause,
        blocked: &mut BlockedTime,
    ) {
        // If a call begins or ends within a poll, either that call or the handler may have blocked
        // the thread. So neither is charged.
        let is_poll_charged = call_end.is_none() && waits_for == self.waits_for;
        let counts_until = if is_poll_charged { poll.end } else { poll.start };
        let time = counts_until - self.counts_from(blocked).min(poll.start);
        match self.waits_for {
            WaitCause::OwnWork => self.own_time += time,
            WaitCause::Dependency => self.dependency_time += time,
            WaitCause::Producer => {}
        }

        if self.waits_for != WaitCause::Producer {
            self.total_time += poll.end - self.counts_from(blocked).min(poll.start);
        }
        if call_end == Some(CallEnd::Answer) {
            self.dependency_time = Duration::ZERO;
        }

        blocked.note_poll(poll);
        self.waits_for = waits_for;
        self.polled_at = poll.end;
        self.blocked_before = blocked.total;
        self.silent_since_turn = None;
    }

    /// Stops excusing a handler's wait with the blocked thread. If the handler has not been woken
    /// for a whole timeout and many further turns, it hangs for a reason of its own, so its whole
    /// current wait counts.
    pub(super) fn check_silence(
        &mut self,
        limits: CallLimits,
        blocked: &BlockedTime,
        now: Instant,
    ) {
        if now < self.polled_at + timeout_of(limits) {
            return;
        }

        let silent_turns = blocked.turns - *self.silent_since_turn.get_or_insert(blocked.turns);
        if silent_turns >= blocked.silent_turns_max {
            self.blocked_before = blocked.total;
        }
    }

    /// Returns the start of the current wait, moved by the time for which other handlers have
    /// blocked the thread since.
    fn counts_from(&self, blocked: &BlockedTime) -> Instant {
        self.polled_at + blocked.total.saturating_sub(self.blocked_before)
    }

    pub(super) fn timeout_at(&self, limits: CallLimits, blocked: &BlockedTime) -> Instant {
        let used = match self.waits_for {
            WaitCause::Producer => return Instant::FAR_FUTURE,
            _ if limits.handler_timeout.is_none() => self.total_time,
            WaitCause::OwnWork => self.own_time,
            WaitCause::Dependency => self.dependency_time,
        };

        let due_at = self.counts_from(blocked) + timeout_of(limits).saturating_sub(used);
        match self.grace_ends_at {
            Some(grace_ends_at) => due_at.max(grace_ends_at),
            None => due_at,
        }
    }

    /// Postpones a timeout that is noticed late, once for each call.
    pub(super) fn grant_grace(&mut self, limits: CallLimits, blocked: &BlockedTime, now: Instant) {
        if self.grace_ends_at.is_none() && now > self.timeout_at(limits, blocked) + TIMEOUT_GRACE {
            self.grace_ends_at = Some(now + TIMEOUT_GRACE);
        }
    }

    /// Returns the error for a handler that is dropped at its timeout.
    pub(super) fn timeout_error(&self, limits: CallLimits) -> HandlerError {
        let Some(timeout) = limits.handler_timeout else {
            return HandlerError::stalled(format!(
                "the handler was cancelled, because it had not returned within \
                 max.poll.interval.ms ({:?}), and will be retried. Set a `handler_timeout` to end \
                 such calls sooner, or raise max.poll.interval.ms if they need this time",
                limits.max_poll_interval
            ));
        };

        let text = format!("the handler timed out after {timeout:?}");
        match self.waits_for {
            WaitCause::Dependency => HandlerError::unavailable(text),
            WaitCause::OwnWork | WaitCause::Producer => HandlerError::retriable(text),
        }
    }
}

/// Returns the limit of each clock.
pub(super) fn timeout_of(limits: CallLimits) -> Duration {
    limits.handler_timeout.unwrap_or(limits.max_poll_interval)
}
