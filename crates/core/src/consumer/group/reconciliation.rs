//! [`Reconciliation`]: turns the coordinator's assignments into changes of the member's partitions (KIP-848).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::Uuid;
use milena_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use milena_protocol::messages::consumer_group_heartbeat_response::Assignment;

use crate::cluster::TopicPartition;
use crate::metadata::{Metadata, RefreshReason};
use crate::time::Instant;

/// The pause before partitions whose `assigned` callback has failed are assigned again.
const CALLBACK_BACKOFF: Duration = Duration::from_secs(1);

/// Partitions with the ids of their topics. A topic that was deleted and created again has other partitions.
type IdentifiedPartitions = BTreeSet<(Uuid, TopicPartition)>;

/// The assignment that the coordinator wants, and the one that the member has.
#[derive(Debug, Default)]
pub(super) struct Reconciliation {
    /// The newest assignment. None before the first one.
    target: Option<Assignment>,
    /// The metadata version with which `target` was last compared.
    compared_in: Option<u64>,
    /// The partitions after the change in progress.
    applying: Option<IdentifiedPartitions>,
    /// The partitions after the last complete change.
    applied: IdentifiedPartitions,
    /// Whether the coordinator has sent an assignment that the next heartbeat must acknowledge.
    is_acknowledgement_due: bool,
    retry_at: Instant,
}

impl Reconciliation {
    pub(super) fn set_target(&mut self, assignment: Assignment) {
        self.is_acknowledgement_due |= self.target.as_ref() != Some(&assignment);
        (self.target, self.compared_in) = (Some(assignment), None);
    }

    /// Begins the next change, if one is needed. Returns the partitions to revoke, and those to add.
    pub(super) fn begin(
        &mut self,
        metadata: &mut Metadata,
        now: Instant,
    ) -> Option<(BTreeSet<TopicPartition>, BTreeSet<TopicPartition>)> {
        if now < self.retry_at || self.compared_in.replace(metadata.version()) == Some(metadata.version()) {
            return None;
        }
        let applied = &self.applied;
        // The metadata may lack a topic for a while. That must not revoke its partitions.
        let names: BTreeMap<Uuid, &Arc<str>> =
            applied.iter().map(|(id, partition)| (*id, &partition.topic)).collect();
        let (mut wanted, mut is_complete) = (IdentifiedPartitions::new(), true);
        for topic in &self.target.as_ref()?.topic_partitions {
            let id = topic.topic_id;
            let Some(name) = names.get(&id).copied().or(metadata.cluster().topic_name(id)).cloned() else {
                metadata.request_update(RefreshReason::Missing);
                is_complete = false;
                continue;
            };
            wanted.extend(
                topic.partitions.iter().map(|index| (id, TopicPartition::new(Arc::clone(&name), *index))),
            );
        }
        if wanted == *applied && !(is_complete && self.is_acknowledgement_due) {
            return None;
        }
        let without = |all: &IdentifiedPartitions, other| {
            all.difference(other).map(|(_, partition)| partition.clone()).collect()
        };
        let change = (without(applied, &wanted), without(&wanted, applied));
        (self.applying, self.is_acknowledgement_due) = (Some(wanted), false);
        Some(change)
    }

    /// Completes the change in progress, after which the member has `owned`. Returns false if there was none.
    pub(super) fn complete(&mut self, owned: &BTreeSet<TopicPartition>, now: Instant) -> bool {
        let Some(mut applied) = self.applying.take() else { return false };
        if applied.len() > owned.len() {
            applied.retain(|(_, partition)| owned.contains(partition));
            (self.retry_at, self.compared_in) = (now + CALLBACK_BACKOFF, None);
        }
        self.applied = applied;
        true
    }

    /// Returns the partitions that heartbeats report.
    pub(super) fn acknowledged(&self) -> Vec<TopicPartitions> {
        let mut topics: BTreeMap<Uuid, Vec<i32>> = BTreeMap::new();
        // Partitions whose callback runs count, too. Otherwise the coordinator could give them to another member.
        let held: BTreeSet<_> = self.applied.iter().chain(self.applying.iter().flatten()).collect();
        for (id, partition) in held {
            topics.entry(*id).or_default().push(partition.partition);
        }
        topics.into_iter().map(|(topic_id, partitions)| TopicPartitions { topic_id, partitions }).collect()
    }

    pub(super) fn next_timeout(&self, now: Instant) -> Instant {
        if now < self.retry_at { self.retry_at } else { Instant::FAR_FUTURE }
    }
}
