//! [`GroupHistory`]: the recorded events of a group's coordinator.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The recorded events of a group's coordinator.
#[derive(Debug, Clone, Default)]
pub struct GroupHistory {
    /// The assignments in the coordinator's responses: generation or member epoch, name or id of
    /// the topic, partition, and the member's machine. Each has the time of its first request and
    /// of its last response.
    pub assigned: BTreeMap<(i32, String, i32, u32), (Duration, Duration)>,
    /// Whether members have used the classic protocol (false), and KIP-848 (true). A conversion of
    /// the group uses generations again.
    pub protocols: BTreeSet<bool>,
    /// How many JoinGroup requests without a member id have had no response, by machine.
    pub unanswered_joins: BTreeMap<u32, usize>,
    /// The classic generations, with the member ids for which their leaders have computed an
    /// assignment.
    pub computed_for: BTreeSet<(i32, String)>,
    /// The newest classic generation, with the member ids that have got an assignment in it.
    pub synced: (i32, BTreeSet<String>),
}

impl GroupHistory {
    /// Whether a member has got an assignment at this time or later.
    #[must_use]
    pub fn has_assigned_since(&self, since: Duration) -> bool {
        self.assigned.values().any(|(_, last_response_at)| *last_response_at >= since)
    }

    /// Whether a JoinGroup of this machine without a member id may still be on its way.
    #[must_use]
    pub fn has_unanswered_join(&self, machine: u32) -> bool {
        self.unanswered_joins.get(&machine).is_some_and(|count| *count > 0)
    }

    /// Whether a static member has started again, and the group has not rebalanced since. As in
    /// Kafka, the new instance then gets the old assignment, even if the old instance was about to
    /// ask for another one.
    #[must_use]
    pub fn has_reused_assignment(&self) -> bool {
        let (generation, members) = &self.synced;
        members.iter().any(|member| !self.computed_for.contains(&(*generation, member.clone())))
    }
}
