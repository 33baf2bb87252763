//! [`PollPace`]: when the application polls, and how fast it handles records.

use std::time::Duration;

use crate::time::Instant;

/// The polls of the application. Each fetch locks records, so the consumer fetches only what the application will handle soon.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct PollPace {
    /// Whether a poll has found no records, and waits.
    pub(super) is_waiting: bool,
    /// The last start or end of a poll.
    pub(super) polled_at: Instant,
    /// When the application last got records, or came back for more.
    pub(super) progressed_at: Instant,
    /// The number of polls that have returned records.
    pub(super) deliveries: u64,
    /// The number of records that the application is handling.
    pub(super) in_hand: u32,
    /// None until the application has handled records.
    time_per_record: Option<Duration>,
}

impl PollPace {
    pub(super) fn begin_poll(&mut self, now: Instant) {
        self.polled_at = now;
        if let Some(latest) = (now - self.progressed_at).checked_div(std::mem::take(&mut self.in_hand)) {
            // A slower application counts at once, a faster one only gradually.
            let average = self.time_per_record.map_or(latest, |before| (before * 3 + latest) / 4);
            (self.time_per_record, self.progressed_at) = (Some(average.max(latest)), now);
        }
    }

    pub(super) fn note_delivery(&mut self, records: usize, now: Instant) {
        self.deliveries += 1;
        (self.in_hand, self.progressed_at) = (u32::try_from(records).unwrap_or(u32::MAX), now);
    }

    /// Whether the application is known to handle its records and `more` others within `time`.
    pub(super) fn handles_within(&self, more: i64, time: Duration) -> bool {
        let records = u32::try_from(more).unwrap_or(u32::MAX).saturating_add(self.in_hand);
        self.time_per_record.is_some_and(|each| each.saturating_mul(records) <= time)
    }
}
