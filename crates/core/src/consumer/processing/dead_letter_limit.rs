//! [`DeadLetterLimit`]: stops writing dead letters if every record fails, because the records are
//! then not at fault.
//!
//! Suppose that a migration adds a required column. The database then rejects each row with a
//! violated constraint, which looks exactly like a bad record. Without a limit, the whole topic
//! would move to the dead-letter topic within seconds. So after a number of dead letters without a
//! success in between, failures no longer blame their records, and count as an outage until a
//! handler succeeds again.

use crate::time::Instant;
use crate::warnings::WARNING_INTERVAL;

/// Counts how often a success has lifted the limit. A call remembers the value from its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct LimitEpoch(u32);

#[derive(Debug)]
pub(super) struct DeadLetterLimit {
    /// None if there is no limit.
    max_in_a_row: Option<u32>,
    /// The dead letters since the last success. They count when they are decided, and not when they
    /// are written, or concurrent handlers would exceed the limit while the first writes are in
    /// flight.
    in_a_row: u32,
    epoch: LimitEpoch,
    next_warning_at: Instant,
}

impl DeadLetterLimit {
    pub(super) fn new(max_in_a_row: Option<u32>) -> Self {
        Self {
            max_in_a_row,
            in_a_row: 0,
            epoch: LimitEpoch::default(),
            next_warning_at: Instant::ORIGIN,
        }
    }

    #[inline]
    fn is_reached(&self) -> bool {
        self.max_in_a_row.is_some_and(|max| self.in_a_row >= max)
    }

    #[inline]
    pub(super) fn epoch(&self) -> LimitEpoch {
        self.epoch
    }

    /// Whether the limit was reached at any time during a call that began in this epoch.
    ///
    /// It is not enough to look at the present. If a broken database answers slowly, twenty calls
    /// may still be waiting for their errors when it is repaired and a new call succeeds. Those
    /// errors belong to the outage, and must not make twenty more dead letters.
    pub(super) fn was_reached_since(&self, began_in: LimitEpoch) -> bool {
        self.is_reached() || began_in != self.epoch
    }

    pub(super) fn note_dead_letter(&mut self) {
        self.in_a_row = self.in_a_row.saturating_add(1);
    }

    #[inline]
    pub(super) fn note_success(&mut self) {
        if self.is_reached() {
            self.epoch.0 = self.epoch.0.wrapping_add(1);
        }
        self.in_a_row = 0;
    }

    /// Explains to the operator why records wait, and what to do.
    pub(super) fn explain(&self) -> String {
        format!(
            "{} records in a row have become dead letters, so further failures count as an \
             outage. The records are retried until the cause is repaired. If they are really bad, \
             restart the service or raise `max_dead_letters_in_a_row`",
            self.max_in_a_row.unwrap_or_default()
        )
    }

    /// Logs a warning, at most once a minute.
    pub(super) fn warn(&mut self, reason: &str, now: Instant) {
        if now >= self.next_warning_at {
            self.next_warning_at = now + WARNING_INTERVAL;
            tracing::warn!("{reason}");
        }
    }
}
