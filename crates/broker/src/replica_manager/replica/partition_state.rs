//! [`ReplicationState`]: the role, the in-sync replicas and the high watermark of one partition.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use milena_protocol::ErrorCode;

use crate::cluster_state::effective_min_isr;

/// The log end offset of a follower that has not fetched in this leader epoch.
const UNKNOWN_OFFSET: i64 = -1;

/// A partition's leader and replicas as sent by the controller (LeaderAndIsr).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Roles {
    /// The leader's id; −1 for none.
    pub(crate) leader: i32,
    /// Increases with each decision of the controller.
    pub(crate) leader_epoch: i32,
    /// Increases with each change, including those that the leader requests (AlterPartition).
    pub(crate) partition_epoch: i32,
    /// The in-sync replicas.
    pub(crate) isr: Vec<i32>,
    /// All replicas, the preferred leader first.
    pub(crate) replicas: Vec<i32>,
}

/// This broker's role in a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    /// Accepts records from producers.
    Leader,
    /// Fetches from the leader with this id; −1 if there is no leader.
    Follower(i32),
}

/// The leader's request to change the in-sync replicas (KIP-497).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AlterPartition {
    /// The leader epoch.
    pub(crate) leader_epoch: i32,
    /// The partition epoch that the change is based on. The controller rejects the request if it
    /// has a newer one.
    pub(crate) partition_epoch: i32,
    /// The new in-sync replicas with their broker epochs, −1 for an unknown epoch (KIP-903).
    pub(crate) isr: Vec<(i32, i64)>,
}

/// The controller's response to [`AlterPartition`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum AlterPartitionResult {
    /// The change is made.
    Altered {
        /// The leader epoch at the controller.
        leader_epoch: i32,
        /// The new partition epoch.
        partition_epoch: i32,
        /// The new in-sync replicas.
        isr: Vec<i32>,
    },
    /// The controller refused, or the request or its response was lost (a retriable code).
    Failed(ErrorCode),
}

/// A follower's fetch request for one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct FollowerFetch {
    /// The follower.
    pub(crate) replica: i32,
    /// Its broker epoch; −1 if the request has none.
    pub(crate) broker_epoch: i64,
    /// The fetch offset, which equals the end of the follower's log.
    pub(crate) offset: i64,
}

/// What the caller must publish or send after an event.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Changes {
    /// The new high watermark, if it has changed.
    pub(crate) high_watermark: Option<i64>,
    /// A request to the controller. The caller repeats it until there is a response. There is one
    /// at a time.
    pub(crate) alter_partition: Option<AlterPartition>,
}

/// The replication state of one partition on one broker (Kafka: `Partition` without its log).
///
/// Invariants on a leader:
/// - It is in its own ISR.
/// - The high watermark is at most the smallest log end offset of all replicas in the ISR, or that
///   may be in it soon (Kafka: `maximalIsr`), whether or not a pending change succeeds.
/// - The high watermark never decreases within a leader epoch.
/// - The high watermark does not advance while the ISR is smaller than the minimum (KIP-966).
#[derive(Debug, Clone)]
pub(crate) struct ReplicationState {
    node_id: i32,
    lag_time_max: Duration,
    /// `min.insync.replicas`.
    min_insync_replicas: i32,
    roles: Roles,
    role: Role,
    /// Log end offset of this replica.
    log_end_offset: i64,
    high_watermark: i64,
    /// Start offset of this leader's epoch. A follower whose log ends before it may have different
    /// records.
    epoch_start_offset: i64,
    /// The log end offset when this broker took over from another leader.
    takeover_offset: i64,
    /// The in-sync replicas that the controller has confirmed.
    isr: BTreeSet<i32>,
    /// The requested ISR change, until the controller responds.
    pending_isr: Option<PendingIsr>,
    /// The other replicas, on a leader.
    followers: BTreeMap<i32, Follower>,
}

#[derive(Debug, Clone)]
struct PendingIsr {
    isr: BTreeSet<i32>,
    request: AlterPartition,
}

/// What the leader knows of a follower (Kafka: `Replica`).
#[derive(Debug, Clone)]
struct Follower {
    log_end_offset: i64,
    log_start_offset: i64,
    broker_epoch: i64,
    /// Last time at which the follower had all records of the leader; `None` if never in this
    /// epoch.
    caught_up_at: Option<Duration>,
    last_fetch: Option<LastFetch>,
    /// Set while the follower has all records. Its requests then omit the partition, so the time of
    /// the session's last request counts for it.
    idle_session: Option<Arc<SessionClock>>,
}

/// A follower's last fetch. `at` is the first field, so that `max` picks the later of two fetches.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct LastFetch {
    at: Duration,
    /// The leader's log end offset at that time.
    leader_end: i64,
}

/// The time of the last request in a follower's fetch session (KIP-227).
#[derive(Debug, Default)]
pub(crate) struct SessionClock(AtomicU64);

impl SessionClock {
    /// Records a request.
    pub(crate) fn set(&self, now: Duration) {
        self.0.store(u64::try_from(now.as_micros()).unwrap_or(u64::MAX), Ordering::SeqCst);
    }

    fn get(&self) -> Duration {
        Duration::from_micros(self.0.load(Ordering::SeqCst))
    }
}

impl Follower {
    /// Makes the high watermark ignore the follower until its next fetch.
    fn reset_fetch_state(&mut self) {
        self.caught_up_at = None;
        self.last_fetch = None;
        self.idle_session = None;
    }

    /// Ends the follower's idle state: it had all records until its session's last request.
    fn end_idleness(&mut self) {
        if let Some(session) = self.idle_session.take() {
            let at = session.get();
            self.caught_up_at = self.caught_up_at.max(Some(at));
            self.last_fetch =
                self.last_fetch.max(Some(LastFetch { at, leader_end: self.log_end_offset }));
        }
    }
}

impl ReplicationState {
    /// Creates the state of a replica without a role. `high_watermark` is the checkpointed one,
    /// `lag_time_max` is `replica.lag.time.max.ms`.
    pub(crate) fn new(
        node_id: i32,
        lag_time_max: Duration,
        log_end_offset: i64,
        high_watermark: i64,
    ) -> Self {
        Self {
            node_id,
            lag_time_max,
            min_insync_replicas: 1,
            roles: Roles { leader: -1, leader_epoch: -1, partition_epoch: -1, ..Roles::default() },
            role: Role::Follower(-1),
            log_end_offset,
            high_watermark: high_watermark.clamp(0, log_end_offset.max(0)),
            epoch_start_offset: log_end_offset,
            takeover_offset: log_end_offset,
            isr: BTreeSet::new(),
            pending_isr: None,
            followers: BTreeMap::new(),
        }
    }

    /// Applies the role from the controller. Returns `None` if the leader epoch is not newer.
    /// `log_end_offset` is the current end of the log.
    pub(crate) fn update_roles(
        &mut self,
        roles: Roles,
        log_end_offset: i64,
        now: Duration,
    ) -> Option<Changes> {
        if roles.leader_epoch <= self.roles.leader_epoch {
            return None;
        }

        let continues_leading =
            self.role == Role::Leader && roles.leader_epoch - 1 == self.roles.leader_epoch;
        if !continues_leading {
            self.takeover_offset = log_end_offset;
        }

        self.roles = roles;
        self.pending_isr = None;
        self.log_end_offset = log_end_offset;
        self.high_watermark = self.high_watermark.min(log_end_offset);

        if self.roles.leader == self.node_id {
            Some(self.become_leader(now))
        } else {
            self.role = Role::Follower(self.roles.leader);
            self.isr = BTreeSet::new();
            self.followers = BTreeMap::new();
            Some(Changes::default())
        }
    }

    /// Resets what is known of the followers: they may have lost or truncated records since the
    /// last epoch.
    fn become_leader(&mut self, now: Duration) -> Changes {
        self.role = Role::Leader;
        self.epoch_start_offset = self.log_end_offset;
        self.isr = self.roles.isr.iter().copied().collect();

        let others = self.roles.replicas.iter().filter(|id| **id != self.node_id);
        let follower = |id: &i32| Follower {
            log_end_offset: UNKNOWN_OFFSET,
            log_start_offset: UNKNOWN_OFFSET,
            broker_epoch: -1,
            // An in-sync follower has the full lag time for its first fetch.
            caught_up_at: self.isr.contains(id).then_some(now),
            last_fetch: None,
            idle_session: None,
        };
        self.followers = others.map(|id| (*id, follower(id))).collect();

        Changes { high_watermark: self.maybe_increment_high_watermark(now), alter_partition: None }
    }

    /// Sets `min.insync.replicas`. A lower value may let the high watermark advance.
    pub(crate) fn set_min_insync_replicas(&mut self, count: i32, now: Duration) -> Changes {
        self.min_insync_replicas = count;
        Changes { high_watermark: self.maybe_increment_high_watermark(now), alter_partition: None }
    }

    /// The size of the ISR that acks=all and the high watermark need.
    pub(crate) fn min_isr(&self) -> usize {
        effective_min_isr(self.min_insync_replicas, &self.roles.replicas)
    }

    /// No earlier leader has had a high watermark above this offset. Valid on a leader only.
    pub(crate) fn takeover_offset(&self) -> i64 {
        self.takeover_offset
    }

    /// Records an append on the leader, up to `log_end_offset`.
    pub(crate) fn record_leader_append(&mut self, log_end_offset: i64, now: Duration) -> Changes {
        // Idle followers had all records up to this append, but do not have the new ones.
        self.followers.values_mut().for_each(Follower::end_idleness);
        self.log_end_offset = log_end_offset;
        Changes { high_watermark: self.maybe_increment_high_watermark(now), alter_partition: None }
    }

    /// Records that a follower fetches from an offset, so it has all records before it (Kafka:
    /// `Partition.updateFollowerFetchState`).
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER if this broker is not the leader, UNKNOWN_TOPIC_OR_PARTITION if the
    /// other broker has no replica, STALE_BROKER_EPOCH if it has restarted since the request.
    pub(crate) fn update_follower_fetch_state(
        &mut self,
        fetch: FollowerFetch,
        now: Duration,
    ) -> Result<Changes, ErrorCode> {
        if self.role != Role::Leader {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }

        let leader_end = self.log_end_offset;
        let Some(follower) = self.followers.get_mut(&fetch.replica) else {
            return Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        };
        if fetch.broker_epoch < follower.broker_epoch {
            return Err(ErrorCode::STALE_BROKER_EPOCH);
        }

        if fetch.offset >= leader_end {
            follower.caught_up_at = Some(now);
        } else if let Some(last) = follower.last_fetch
            && fetch.offset >= last.leader_end
        {
            // The follower has all records that existed at its previous fetch. Without this rule, a
            // busy leader would never have in-sync followers.
            debug_assert!(last.leader_end <= leader_end, "a leader's log does not shrink");
            follower.caught_up_at = follower.caught_up_at.max(Some(last.at));
        }

        follower.log_end_offset = fetch.offset;
        follower.broker_epoch = fetch.broker_epoch;
        follower.last_fetch = Some(LastFetch { at: now, leader_end });
        follower.idle_session = None;

        let high_watermark = self.maybe_increment_high_watermark(now);
        Ok(Changes { high_watermark, alter_partition: self.maybe_expand_isr(fetch.replica) })
    }

    /// Marks a follower with all records as idle: its session's requests omit the partition from
    /// now on.
    pub(crate) fn set_follower_idle(&mut self, replica: i32, session: &Arc<SessionClock>) {
        if let Some(follower) = self.followers.get_mut(&replica)
            && follower.log_end_offset == self.log_end_offset
        {
            follower.idle_session = Some(Arc::clone(session));
        }
    }

    /// Called when a follower's session no longer contains the partition.
    pub(crate) fn end_follower_session(&mut self, replica: i32) {
        if let Some(follower) = self.followers.get_mut(&replica) {
            follower.end_idleness();
        }
    }

    /// Records the log start offset of a follower. Returns whether it has changed.
    pub(crate) fn update_follower_log_start(
        &mut self,
        replica: i32,
        log_start_offset: i64,
    ) -> bool {
        let Some(follower) = self.followers.get_mut(&replica) else { return false };
        let has_changed = follower.log_start_offset != log_start_offset;
        follower.log_start_offset = log_start_offset;
        has_changed
    }

    /// The smallest log start offset of all live replicas. `own` is this leader's. Negative if a
    /// live follower has not sent its log start offset in this leader epoch.
    pub(crate) fn low_watermark(&self, own: i64, is_alive: impl Fn(i32) -> bool) -> i64 {
        let live = self.followers.iter().filter(|(id, _)| is_alive(**id));
        live.map(|(_, follower)| follower.log_start_offset).fold(own, i64::min)
    }

    /// Called when a follower's broker is not alive. If the follower is outside the ISR, the high
    /// watermark ignores it until its next fetch. Removing it from the ISR is left to the
    /// controller (Kafka: `Partition.isReplicaIsrEligible`).
    pub(crate) fn handle_follower_failure(&mut self, replica: i32, now: Duration) -> Changes {
        if self.role != Role::Leader || self.in_maximal_isr(replica) {
            return Changes::default();
        }

        if let Some(follower) = self.followers.get_mut(&replica) {
            follower.reset_fetch_state();
        }
        Changes { high_watermark: self.maybe_increment_high_watermark(now), alter_partition: None }
    }

    /// Removes followers from the ISR that lag for too long (Kafka: `Partition.maybeShrinkIsr`).
    pub(crate) fn maybe_shrink_isr(&mut self, now: Duration) -> Changes {
        if self.role != Role::Leader {
            return Changes::default();
        }

        let high_watermark = self.maybe_increment_high_watermark(now);

        let is_lagging = |id: &&i32| match self.followers.get(id) {
            Some(follower) => {
                follower.log_end_offset != self.log_end_offset && !self.is_caught_up(follower, now)
            }
            None => false,
        };
        let keep: BTreeSet<i32> = self.isr.iter().filter(|id| !is_lagging(id)).copied().collect();
        let shrinks = self.pending_isr.is_none() && keep.len() < self.isr.len();
        Changes { high_watermark, alter_partition: shrinks.then(|| self.propose(keep)) }
    }

    /// Applies the controller's response to `request`. If the outcome is unknown, the returned
    /// changes contain the request again; the caller sends it after a pause.
    pub(crate) fn handle_alter_partition_response(
        &mut self,
        request: &AlterPartition,
        result: AlterPartitionResult,
        now: Duration,
    ) -> Changes {
        let is_pending = self.pending_alter_partition() == Some(request);
        if self.role != Role::Leader || !is_pending {
            return Changes::default();
        }

        match result {
            AlterPartitionResult::Altered { leader_epoch, partition_epoch, isr } => {
                // Ignore a response for another leader epoch: the controller's next LeaderAndIsr
                // brings the state of that epoch.
                if leader_epoch == self.roles.leader_epoch
                    && partition_epoch >= self.roles.partition_epoch
                {
                    self.roles.partition_epoch = partition_epoch;
                    self.isr = isr.into_iter().collect();
                    self.pending_isr = None;
                }
                Changes {
                    high_watermark: self.maybe_increment_high_watermark(now),
                    alter_partition: None,
                }
            }
            // The controller has certainly not changed the ISR.
            AlterPartitionResult::Failed(
                ErrorCode::INELIGIBLE_REPLICA | ErrorCode::OPERATION_NOT_ATTEMPTED,
            ) => {
                self.pending_isr = None;
                self.ignore_refused_followers(request);
                Changes {
                    high_watermark: self.maybe_increment_high_watermark(now),
                    alter_partition: None,
                }
            }
            // The controller has a newer state and sends it with its next LeaderAndIsr. Until then,
            // both ISRs are possible.
            AlterPartitionResult::Failed(
                ErrorCode::FENCED_LEADER_EPOCH
                | ErrorCode::INVALID_UPDATE_VERSION
                | ErrorCode::INVALID_REQUEST
                | ErrorCode::NEW_LEADER_ELECTED
                | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
                | ErrorCode::UNKNOWN_TOPIC_ID,
            ) => Changes::default(),
            // The outcome is unknown, so send the request again.
            AlterPartitionResult::Failed(_) => {
                Changes { high_watermark: None, alter_partition: Some(request.clone()) }
            }
        }
    }

    /// Records an append on a follower, with the leader's high watermark. The follower's high
    /// watermark does not decrease, although that of a new leader may be lower at first.
    pub(crate) fn record_follower_append(
        &mut self,
        log_end_offset: i64,
        leader_high_watermark: i64,
    ) -> Changes {
        self.log_end_offset = log_end_offset;
        let before = self.high_watermark;
        self.high_watermark = before.max(leader_high_watermark.min(log_end_offset));
        Changes {
            high_watermark: (self.high_watermark != before).then_some(self.high_watermark),
            alter_partition: None,
        }
    }

    /// Records that the log was truncated to `log_end_offset`. That is below the high watermark
    /// only after an unclean election, or if the log restarts at the leader's start offset.
    pub(crate) fn record_truncation(&mut self, log_end_offset: i64) {
        self.log_end_offset = log_end_offset;
        self.high_watermark = self.high_watermark.min(log_end_offset);
    }

    /// Records a new log start offset, from DeleteRecords or a restarted log. The high watermark is
    /// never below it.
    pub(crate) fn record_log_start(&mut self, log_start_offset: i64) {
        self.high_watermark = self.high_watermark.max(log_start_offset).min(self.log_end_offset);
    }

    /// This broker's role.
    pub(crate) fn role(&self) -> Role {
        self.role
    }

    /// The last roles from the controller, with the partition epoch of the last confirmed change.
    pub(crate) fn roles(&self) -> &Roles {
        &self.roles
    }

    /// The broker that has this replica.
    #[cfg(any(test, feature = "simulation"))]
    pub(crate) fn node_id(&self) -> i32 {
        self.node_id
    }

    /// The offset after the last record that all in-sync replicas have.
    pub(crate) fn high_watermark(&self) -> i64 {
        self.high_watermark
    }

    /// The log end offset of this replica.
    #[cfg(test)]
    pub(crate) fn log_end_offset(&self) -> i64 {
        self.log_end_offset
    }

    /// The in-sync replicas that the controller has confirmed. Empty on a follower.
    pub(crate) fn isr(&self) -> &BTreeSet<i32> {
        &self.isr
    }

    /// The number of replicas in the ISR, including a pending change (Kafka: `maximalIsr`).
    pub(crate) fn maximal_isr_len(&self) -> usize {
        match &self.pending_isr {
            None => self.isr.len(),
            Some(pending) => self.isr.len() + pending.isr.difference(&self.isr).count(),
        }
    }

    /// The ISR change that the controller has not answered yet.
    pub(crate) fn pending_alter_partition(&self) -> Option<&AlterPartition> {
        self.pending_isr.as_ref().map(|pending| &pending.request)
    }

    /// The log end offset of a follower; `None` before its first fetch in this leader epoch.
    #[cfg(test)]
    pub(crate) fn follower_end_offset(&self, replica: i32) -> Option<i64> {
        let end = self.followers.get(&replica)?.log_end_offset;
        (end != UNKNOWN_OFFSET).then_some(end)
    }

    /// The in-sync followers that a consumer can read `offset` from, the one with the longest log
    /// first (KIP-392).
    pub(crate) fn preferred_read_replicas(&self, offset: i64) -> Vec<i32> {
        let in_sync = self.followers.iter().filter(|(id, _)| self.isr.contains(id));
        let mut readable: Vec<_> = in_sync
            .filter(|(_, follower)| {
                (follower.log_start_offset..=follower.log_end_offset).contains(&offset)
            })
            .map(|(id, follower)| (follower.log_end_offset, *id))
            .collect();
        readable.sort_unstable_by_key(|(end, id)| (std::cmp::Reverse(*end), *id));
        readable.into_iter().map(|(_, id)| id).collect()
    }

    fn in_maximal_isr(&self, replica: i32) -> bool {
        let is_proposed =
            self.pending_isr.as_ref().is_some_and(|pending| pending.isr.contains(&replica));
        is_proposed || self.isr.contains(&replica)
    }

    fn is_caught_up(&self, follower: &Follower, now: Duration) -> bool {
        follower.caught_up_at.is_some_and(|at| now.saturating_sub(at) <= self.lag_time_max)
    }

    /// Advances the high watermark, if possible (Kafka: `Partition.maybeIncrementLeaderHW`).
    fn maybe_increment_high_watermark(&mut self, now: Duration) -> Option<i64> {
        // Every replica that the controller could elect must have all records below the high
        // watermark. That has two consequences.
        //
        // While a change of the ISR is pending, the members of both the old and the proposed ISR
        // count. Suppose that we have asked to add broker 3, and the controller has agreed, but its
        // response is delayed. If we acknowledged a record without broker 3 and then died, broker 3
        // could be elected without that record. The same holds for a removal that the controller
        // has not made yet.
        //
        // And while the ISR is below the minimum, the high watermark stands still. The controller
        // relies on this when it keeps the replicas that have dropped out as eligible leaders
        // (KIP-966).
        if self.role != Role::Leader || self.isr.len() < self.min_isr() {
            return None;
        }

        let mut least = self.log_end_offset;
        for (id, follower) in &self.followers {
            // Wait for a follower that is about to join the ISR. Otherwise it may never catch up
            // with the high watermark.
            let joining =
                follower.log_end_offset != UNKNOWN_OFFSET && self.is_caught_up(follower, now);
            if joining || self.in_maximal_isr(*id) {
                least = least.min(follower.log_end_offset);
            }
        }

        if least <= self.high_watermark {
            return None;
        }

        self.high_watermark = least;
        Some(least)
    }

    /// Requests that a follower that has caught up joins the ISR (Kafka:
    /// `Partition.maybeExpandIsr`).
    fn maybe_expand_isr(&mut self, replica: i32) -> Option<AlterPartition> {
        let follower = self.followers.get(&replica)?;
        // A new leader's high watermark may be lower than that of the previous leader. So the
        // follower must also reach the start of this epoch, or it could lack committed records.
        let required_offset = self.high_watermark.max(self.epoch_start_offset);
        let can_join = !self.isr.contains(&replica) && follower.log_end_offset >= required_offset;
        if self.pending_isr.is_some() || !can_join {
            return None;
        }

        let mut isr = self.isr.clone();
        isr.insert(replica);
        Some(self.propose(isr))
    }

    /// Makes the high watermark ignore followers that the controller refused, until their next
    /// fetch. Such a broker may be shutting down: without this, every append would wait for it
    /// until it lags for too long.
    fn ignore_refused_followers(&mut self, request: &AlterPartition) {
        for (id, _) in request.isr.iter().filter(|(id, _)| !self.isr.contains(id)) {
            if let Some(follower) = self.followers.get_mut(id) {
                follower.reset_fetch_state();
            }
        }
    }

    fn propose(&mut self, isr: BTreeSet<i32>) -> AlterPartition {
        let epoch_of =
            |id: &i32| self.followers.get(id).map_or(-1, |follower| follower.broker_epoch);
        let request = AlterPartition {
            leader_epoch: self.roles.leader_epoch,
            partition_epoch: self.roles.partition_epoch,
            isr: isr.iter().map(|id| (*id, epoch_of(id))).collect(),
        };
        self.pending_isr = Some(PendingIsr { isr, request: request.clone() });
        request
    }
}
