//! [`MemberSession`]: notices that the coordinator may have removed a member that cannot reach it.

use super::GroupConfig;
use crate::time::Instant;

/// The end of the session, while heartbeats have no response (consumer_39).
///
/// It counts from the first such heartbeat, so that a shorter move of the coordinator costs no partitions (consumer_35). With
/// KIP-848 the broker does not report its timeout. The default of session.timeout.ms is the broker's default too.
#[derive(Debug, Default)]
pub(super) struct MemberSession(Option<Instant>);

impl MemberSession {
    /// Notes that a heartbeat waits for its response.
    pub(super) fn await_response(&mut self, config: &GroupConfig, now: Instant) {
        self.0.get_or_insert(now + config.session_timeout);
    }

    /// Notes that the coordinator has responded, or that the membership has ended.
    pub(super) fn stop_timeout(&mut self) {
        self.0 = None;
    }

    pub(super) fn next_timeout(&self) -> Instant {
        self.0.unwrap_or(Instant::FAR_FUTURE)
    }
}
