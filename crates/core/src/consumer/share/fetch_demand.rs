//! [`FetchDemand`]: decides whether a session fetches, and how long the broker may wait.

use std::collections::BTreeSet;
use std::time::Duration;

use super::poll_pace::PollPace;
use super::share_buffer::{ShareBuffer, SharePhase};
use super::share_config::{AcquireMode, ShareConfig};
use super::share_session::ShareSession;
use crate::cluster::NodeId;
use crate::time::Instant;

/// The shortest wait of a fetch that delays other work.
const WAIT_MIN: Duration = Duration::from_millis(2);

/// What the application needs in this turn. Each fetch locks records, and each ended lock counts as a failed delivery.
#[derive(Debug)]
pub(super) struct FetchDemand<'a> {
    config: &'a ShareConfig,
    lock_timeout: Duration,
    pub(super) pace: PollPace,
    is_active: bool,
    has_detached: bool,
    /// The brokers with unread records.
    unread_from: BTreeSet<NodeId>,
    /// The unread records, and those that the fetches in flight may bring.
    expected: i64,
    /// The number of brokers with assigned partitions.
    brokers: u32,
}

impl<'a> FetchDemand<'a> {
    pub(super) fn new(config: &'a ShareConfig, buffer: &ShareBuffer, lock_timeout: Duration) -> Self {
        Self {
            config,
            lock_timeout,
            pace: buffer.pace,
            is_active: buffer.phase == SharePhase::Active && buffer.errors.is_empty(),
            has_detached: buffer.detached > 0,
            unread_from: buffer.unread.iter().map(|batches| batches.source.node).collect(),
            expected: buffer.unread.iter().map(|batches| batches.count).sum(),
            brokers: 0,
        }
    }

    pub(super) fn count_session(&mut self, session: &ShareSession, now: Instant) {
        self.brokers += u32::from(session.has_partitions());
        if session
            .in_flight
            .as_ref()
            .is_some_and(|request| request.changes.is_some() && now < request.overdue_at)
        {
            self.count_fetch();
        }
    }

    pub(super) fn count_fetch(&mut self) {
        self.expected += self.config.consumer.max_poll_records;
    }

    fn may_hold(&self, records: i64) -> bool {
        self.config.acquire_mode == AcquireMode::BatchOptimized
            && self.pace.handles_within(records, self.lock_timeout / 3)
    }

    /// Returns how long the next fetch of a session may wait. None if it must not fetch now.
    pub(super) fn max_wait(&self, session: &ShareSession, now: Instant) -> Option<Duration> {
        let Self { pace, config: ShareConfig { consumer, .. }, .. } = self;
        let is_possible = self.is_active && session.has_partitions() && now >= session.fetch_retry.next_at;
        let has_room = (pace.is_waiting && self.expected == 0)
            || self.may_hold(self.expected + consumer.max_poll_records);
        if !is_possible || !has_room || self.unread_from.contains(&session.lane.id) {
            return None;
        }
        let awaits_acknowledgements = (self.has_detached || !pace.is_waiting) && session.has_records_out();
        // One fetch ahead per poll: an application that stops polling must not lock more and more records.
        let may_fetch_ahead = pace.in_hand > 0
            && session.last_fetch.deliveries != pace.deliveries
            && (session.last_fetch.was_full || !awaits_acknowledgements);
        if !pace.is_waiting && !may_fetch_ahead {
            return None;
        }
        // The deadlines of the records count from the request, so the wait must be a small part of the lock.
        let wait = consumer.fetch_max_wait.min(self.lock_timeout / 10);
        // A wait that delays acknowledgements or other brokers begins short, and grows while there are no records.
        let growing = (now - pace.progressed_at).max(WAIT_MIN);
        let takes_turns =
            self.brokers > 1 && !self.may_hold(consumer.max_poll_records * i64::from(self.brokers));
        Some(match (takes_turns, awaits_acknowledgements) {
            (true, _) => (wait / self.brokers).min(growing),
            (false, true) => wait.min(growing),
            (false, false) => wait,
        })
    }
}
