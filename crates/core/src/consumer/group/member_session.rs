//! [`MemberSession`]: whether the coordinator may have removed the member.

use std::time::Duration;

use super::{GroupConfig, GroupProtocol};
use crate::time::Instant;

/// The shortest gap between two turns of the driver that can count as a freeze of the process.
const FREEZE_MIN: Duration = Duration::from_secs(1);

/// What the member must do after a freeze, before it returns records again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FreezeCheck {
    None,
    /// A heartbeat must be sent. The response to an earlier one may have waited in the socket, and
    /// proves nothing.
    Due,
    Sent,
}

/// The time for finding and asking the coordinator after an outage, in addition to the backoff of
/// its connection.
const OUTAGE_CHECK_MARGIN: Duration = Duration::from_secs(1);

/// What the member knows about an outage of all its connections, while a heartbeat waits for its
/// response.
#[derive(Clone, Copy, Debug)]
enum OutageCheck {
    None,
    CutOffSince(Instant),
    /// A broker is connected again. Records are held back until this time at most, because a dead
    /// coordinator must not stop consumption.
    HoldsRecordsUntil(Instant),
}

/// What follows from the session at the end of a turn of the driver.
pub(super) struct SessionTimes {
    /// Until this time, the application may take records even if no other turn follows.
    pub(super) readable_until: Instant,
    pub(super) next_turn_at: Instant,
}

/// Notices the three ways in which a session can end without the coordinator saying so.
///
/// If heartbeats get no response for session.timeout.ms, the member loses its partitions (behaviour
/// consumer_39). That time counts from the first unanswered heartbeat, so that a coordinator
/// failover that takes less time costs no partitions (behaviour consumer_35). With KIP-848, the
/// broker does not report its session timeout, so we use the default of session.timeout.ms, which
/// equals the broker's default.
///
/// If the process was frozen, it has sent no heartbeats. Its records then wait until the
/// coordinator accepts one (behaviour consumer_98).
///
/// After a network outage, a fetch can be faster than the heartbeat that shows the end of the
/// session. So records wait for the coordinator then too, but only briefly (behaviour consumer_99).
#[derive(Debug)]
pub(super) struct MemberSession {
    timeout_at: Option<Instant>,
    /// When the first of the heartbeats without a response was due. Unlike `timeout_at`, it
    /// outlasts the end of the session.
    unanswered_since: Option<Instant>,
    /// After this time without a turn of the driver, the session may have ended.
    freeze_time: Duration,
    /// The last turn of the driver. None outside of the group.
    last_turn: Option<Instant>,
    check: FreezeCheck,
    outage: OutageCheck,
}

impl MemberSession {
    pub(super) fn new(config: &GroupConfig) -> Self {
        let freeze_time = match config.protocol {
            GroupProtocol::Classic => {
                config.session_timeout.saturating_sub(config.heartbeat_interval)
            }
            GroupProtocol::Consumer => Duration::ZERO,
        };
        Self {
            timeout_at: None,
            unanswered_since: None,
            freeze_time: freeze_time.max(FREEZE_MIN),
            last_turn: None,
            check: FreezeCheck::None,
            outage: OutageCheck::None,
        }
    }

    /// Adopts the coordinator's heartbeat interval (KIP-848). The session timeout is usually at
    /// least three intervals, and one of them may already have passed when a freeze begins, so a
    /// gap of two intervals counts as a freeze.
    pub(super) fn set_heartbeat_interval(&mut self, interval: Duration) {
        self.freeze_time = (interval * 2).max(FREEZE_MIN);
    }

    /// Notes that a heartbeat waits for its response.
    pub(super) fn await_response(&mut self, config: &GroupConfig, now: Instant) {
        self.timeout_at.get_or_insert(now + config.session_timeout);
        self.unanswered_since.get_or_insert(now);
    }

    /// Notes that the coordinator has responded, or that the membership has ended.
    pub(super) fn stop_timeout(&mut self) {
        self.expire();
        self.unanswered_since = None;
    }

    /// Notes that the session has timed out.
    pub(super) fn expire(&mut self) {
        self.timeout_at = None;
        self.outage = OutageCheck::None;
    }

    pub(super) fn unanswered_since(&self) -> Option<Instant> {
        self.unanswered_since
    }

    /// Notes whether any broker is connected.
    pub(super) fn note_connections(
        &mut self,
        is_connected: bool,
        config: &GroupConfig,
        now: Instant,
    ) {
        self.outage = match self.outage {
            OutageCheck::None if !is_connected && self.timeout_at.is_some() => {
                OutageCheck::CutOffSince(now)
            }
            OutageCheck::CutOffSince(since) if is_connected && now - since >= self.freeze_time => {
                // The connection to the coordinator may still be in its reconnect backoff, to which
                // jitter adds up to a fifth.
                let backoff = config.consumer.client.reconnect_backoff_max;
                OutageCheck::HoldsRecordsUntil(now + backoff + backoff / 5 + OUTAGE_CHECK_MARGIN)
            }
            OutageCheck::CutOffSince(_) if is_connected => OutageCheck::None,
            OutageCheck::HoldsRecordsUntil(until) if now >= until => OutageCheck::None,
            unchanged => unchanged,
        };
    }

    pub(super) fn timeout_at(&self) -> Instant {
        self.timeout_at.unwrap_or(Instant::FAR_FUTURE)
    }

    /// Returns the time since the last turn, if it was long enough to suggest that the process was
    /// frozen.
    pub(super) fn begin_turn(&mut self, now: Instant) -> Option<Duration> {
        let gap = now - self.last_turn.take()?;
        if gap < self.freeze_time {
            return None;
        }

        self.check = FreezeCheck::Due;
        Some(gap)
    }

    pub(super) fn end_turn(&mut self, is_in_group: bool, now: Instant) -> SessionTimes {
        if !is_in_group {
            self.last_turn = None;
            self.check = FreezeCheck::None;
            return SessionTimes {
                readable_until: Instant::FAR_FUTURE,
                next_turn_at: Instant::FAR_FUTURE,
            };
        }

        self.last_turn = Some(now);
        let turn_at = (now + self.freeze_time / 2).min(self.timeout_at());
        if let OutageCheck::HoldsRecordsUntil(until) = self.outage {
            return SessionTimes {
                readable_until: Instant::ORIGIN,
                next_turn_at: turn_at.min(until),
            };
        }

        // The permission to read is a lease that each turn renews, rather than a flag that the
        // driver clears. Suppose that the process is frozen for a minute, and the group gives its
        // partitions to another member. When the process wakes up, the application's thread may run
        // before the driver does. With a flag, it would process its buffered records after the new
        // owner has already processed later ones. A lease has expired by then, whichever thread
        // runs first.
        let readable_until =
            if self.check == FreezeCheck::None { now + self.freeze_time } else { Instant::ORIGIN };
        SessionTimes {
            readable_until: readable_until.min(self.timeout_at()),
            next_turn_at: turn_at,
        }
    }

    /// Whether records wait for a heartbeat that is not sent yet.
    pub(super) fn needs_heartbeat(&self) -> bool {
        self.check == FreezeCheck::Due
    }

    pub(super) fn note_heartbeat_sent(&mut self) {
        if self.check == FreezeCheck::Due {
            self.check = FreezeCheck::Sent;
        }
    }

    /// Notes that the coordinator has accepted the member and its generation in the last heartbeat.
    pub(super) fn note_heartbeat_accepted(&mut self) {
        if self.check == FreezeCheck::Sent {
            self.check = FreezeCheck::None;
        }
    }

    /// Handles a new generation. A heartbeat that is in flight to confirm the session after a
    /// freeze has the old generation, so a new one must be sent.
    pub(super) fn note_new_generation(&mut self) {
        if self.check == FreezeCheck::Sent {
            self.check = FreezeCheck::Due;
        }
    }
}
