//! [`PositionsWait`]: whether the members of a stable group would get a record that is written now.
//!
//! A group is stable before its members have looked up where to start. A record that a test writes
//! in between is skipped by a member with `auto.offset.reset=latest`. The coordinator never learns
//! of a position, so the evidence is a committed offset, or else a fetch by the partition's owner.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::EmbeddedCluster;
use super::groups::{GroupDetails, GroupMemberStatus, GroupOffset};
use crate::faults::{ClientFetch, FetchWatch};

/// How long a stable group gets to find its positions. There must be a limit, because a sound
/// member may never fetch: it may have paused its partitions, or poll in the thread that waits.
const POSITIONS_TIMEOUT: Duration = Duration::from_secs(3);

/// The wait for the positions of one assignment.
#[derive(Debug)]
pub(super) struct PositionsWait {
    members: Vec<GroupMemberStatus>,
    /// Only fetches after the assignment count. An earlier one may be from the former owner, which
    /// often has the same client.id.
    fetches: Arc<FetchWatch>,
    ends_at: Instant,
}

impl PositionsWait {
    pub(super) fn begin(cluster: &EmbeddedCluster, members: &[GroupMemberStatus]) -> Self {
        let expected = expected_fetches(members).into_values().collect();
        Self {
            members: members.to_vec(),
            fetches: cluster.clients.fetch_watches.begin(expected),
            ends_at: Instant::now() + POSITIONS_TIMEOUT,
        }
    }

    pub(super) fn is_for(&self, members: &[GroupMemberStatus]) -> bool {
        self.members == members
    }

    /// Whether each partition has an owner with a position, or the time for that is up.
    pub(super) fn is_over(&self, group: &GroupDetails) -> bool {
        if Instant::now() >= self.ends_at {
            return true;
        }

        let expected = expected_fetches(&self.members);
        group.status.offsets.iter().all(|GroupOffset { topic, partition, committed, .. }| {
            match expected.get(&(topic.as_str(), *partition)) {
                Some(fetch) => committed.is_some() || !self.fetches.is_missing(fetch),
                // A cooperative group is stable between the round that revokes a partition and the
                // round that assigns it.
                None => !group.subscribed_topics.contains(topic),
            }
        })
    }
}

/// Returns the fetch of each assigned partition by its owner.
fn expected_fetches(members: &[GroupMemberStatus]) -> BTreeMap<(&str, i32), ClientFetch> {
    let mut fetches = BTreeMap::new();
    for member in members {
        for (topic, partition) in &member.partitions {
            let client_id = member.client_id.clone();
            let fetch = ClientFetch { client_id, topic: topic.clone(), partition: *partition };
            fetches.insert((topic.as_str(), *partition), fetch);
        }
    }
    fetches
}
