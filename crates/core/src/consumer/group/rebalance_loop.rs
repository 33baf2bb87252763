//! [`RebalanceLoop`]: notices a group that rebalances again and again.
//!
//! Each of those rebalances succeeds, so no request fails, and the member looks healthy although it
//! hardly reads. The usual cause is another member that keeps crashing, or that exceeds its
//! max.poll.interval.ms.

use std::time::Duration;

use crate::time::Instant;
use crate::warnings::{Activity, Warnings};

/// An assignment that has lasted this long ends the series of rebalances.
const STABLE_TIME: Duration = Duration::from_secs(10);
/// The number of rebalances in a series from which it can cause a warning. Fewer are normal,
/// however long they take: for example, a cooperative group needs two rebalances for each change.
const SERIES_MIN: u32 = 5;

/// The current series of rebalances, each of which has closely followed the previous one.
#[derive(Debug, Default)]
pub(super) struct RebalanceLoop {
    rebalances: u32,
    began_at: Instant,
    /// When the last rebalance was complete. `None` during a rebalance.
    stable_since: Option<Instant>,
}

impl RebalanceLoop {
    /// Notes that a rebalance begins, and warns if the series has gone on for long. A rebalance
    /// that starts over counts once.
    pub(super) fn note_begin(
        &mut self,
        group: &str,
        reason: &str,
        warnings: &mut Warnings,
        now: Instant,
    ) {
        let Some(stable_since) = self.stable_since.take() else { return };
        if self.rebalances == 0 || now - stable_since >= STABLE_TIME {
            self.rebalances = 0;
            self.began_at = now;
        }

        self.rebalances = self.rebalances.saturating_add(1);
        if self.rebalances >= SERIES_MIN {
            let cause = format_args!(
                "it has rebalanced {} times in a row, the last time because {reason}. The \
                 coordinator's log names the member that starts each rebalance, which may keep \
                 restarting or exceed its max.poll.interval.ms",
                self.rebalances
            );
            warnings.note_failing(
                Activity::KeepAssignment,
                format_args!("`{group}`"),
                cause,
                self.began_at,
                now,
            );
        }
    }

    pub(super) fn note_complete(&mut self, now: Instant) {
        self.stable_since.get_or_insert(now);
    }
}
