//! [`CommitProgress`]: finds the partitions in which a group is stuck.

use std::collections::BTreeMap;

use milena::TopicPartition;
use milena::admin::PartitionLag;

/// Longer than the commit intervals of Kafka Streams (30 s) and Kafka Connect (60 s).
const STUCK_AFTER_MS: i64 = 90_000;

/// How long the unread records of each partition have waited for a commit.
///
/// The total lag cannot show a stuck group: it is also constant while a group keeps up, and it can
/// fall while one partition is blocked.
#[derive(Clone, Default)]
pub(crate) struct CommitProgress(BTreeMap<TopicPartition, Backlog>);

#[derive(Clone, Copy)]
struct Backlog {
    committed: Option<i64>,
    share_lag: Option<i64>,
    since: i64,
}

impl CommitProgress {
    /// Compares a poll with the previous one. A group without members is stopped, not stuck.
    pub(crate) fn update(
        &mut self,
        partitions: &[(TopicPartition, PartitionLag)],
        has_members: bool,
        now: i64,
    ) {
        let previous = std::mem::take(&mut self.0);
        for (id, partition) in partitions {
            // Many clients never commit past the last transaction marker, which leaves a harmless
            // lag of 1.
            if !has_members || partition.is_topic_unassigned || partition.lag().unwrap_or(0) <= 1 {
                continue;
            }

            let PartitionLag { committed, share_lag, .. } = *partition;
            let since = match previous.get(id) {
                // No progress since the last poll. Also compare the lag of a share group, which can
                // finish records without moving its start offset.
                Some(old) if committed == old.committed && share_lag >= old.share_lag => old.since,
                _ => now,
            };
            self.0.insert(id.clone(), Backlog { committed, share_lag, since });
        }
    }

    /// Returns the start of the wait, if the partition was stuck at the time of the last poll.
    pub(crate) fn stuck_since(&self, id: &TopicPartition, polled_at: i64) -> Option<i64> {
        let since = self.0.get(id)?.since;
        (polled_at - since >= STUCK_AFTER_MS).then_some(since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each case has the committed offset and the end offset of three polls, which are one minute
    /// apart.
    #[test]
    fn ui_43_partition_is_stuck_if_members_leave_its_lag_uncommitted() {
        for (case, has_members, polls, expected) in [
            ("constant lag", true, [(5, 9), (5, 9), (5, 9)], Some(0)),
            ("growing lag", true, [(5, 9), (5, 20), (5, 30)], Some(0)),
            ("stopped", false, [(5, 9), (5, 9), (5, 9)], None),
            ("keeps up", true, [(5, 9), (15, 19), (25, 29)], None),
            ("recovered", true, [(5, 9), (5, 9), (6, 9)], None),
            ("records after a pause", true, [(5, 5), (5, 9), (5, 9)], None),
            ("transaction marker", true, [(5, 6), (5, 6), (5, 6)], None),
        ] {
            let id = TopicPartition::new("t", 0);
            let mut progress = CommitProgress::default();
            for (now, (committed, end)) in [0, 60_000, 120_000].into_iter().zip(polls) {
                let mut partition = PartitionLag::default();
                partition.committed = Some(committed);
                partition.end = Some(end);
                progress.update(&[(id.clone(), partition)], has_members, now);
            }
            assert_eq!(progress.stuck_since(&id, 120_000), expected, "{case}");
        }
    }
}
