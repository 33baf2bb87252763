//! [`PendingOffsets`]: the offsets of open transactions (Kafka: `pendingTransactionalOffsets`).

use std::collections::{BTreeMap, BTreeSet};

use milena_protocol::messages::{OffsetCommitKey, OffsetCommitValue};

/// Group, topic and partition.
type OffsetKey = (String, String, i32);

/// The offsets of open transactions. Of all commits for a partition, the last one in the log wins, as it does in compaction.
#[derive(Debug, Default, PartialEq)]
pub(super) struct PendingOffsets {
    /// In the order of the log, with at most one commit of each producer.
    commits: BTreeMap<OffsetKey, Vec<PendingOffset>>,
    by_producer: BTreeMap<i64, BTreeSet<OffsetKey>>,
}

#[derive(Debug, PartialEq)]
struct PendingOffset {
    producer_id: i64,
    offset: OffsetCommitValue,
    /// Whether a later record for the partition has taken effect.
    is_superseded: bool,
}

impl PendingOffsets {
    /// Adds an offset. Returns the producer's earlier one for the partition.
    pub(super) fn insert(
        &mut self,
        producer_id: i64,
        key: OffsetCommitKey,
        offset: OffsetCommitValue,
    ) -> Option<OffsetCommitValue> {
        let key = (key.group, key.topic, key.partition);
        self.by_producer.entry(producer_id).or_default().insert(key.clone());
        let commits = self.commits.entry(key).or_default();
        let before = commits.extract_if(.., |pending| pending.producer_id == producer_id).next();
        commits.push(PendingOffset { producer_id, offset, is_superseded: false });
        before.map(|before| before.offset)
    }

    /// Notes a commit or a tombstone outside of transactions.
    pub(super) fn supersede(&mut self, key: &OffsetCommitKey) {
        if !self.commits.is_empty()
            && let Some(commits) =
                self.commits.get_mut(&(key.group.clone(), key.topic.clone(), key.partition))
        {
            commits.iter_mut().for_each(|pending| pending.is_superseded = true);
        }
    }

    /// Removes the offsets of a transaction. Returns each with whether it is the committed offset now.
    pub(super) fn complete(
        &mut self,
        producer_id: i64,
        commit: bool,
    ) -> Vec<(OffsetCommitKey, OffsetCommitValue, bool)> {
        let keys = self.by_producer.remove(&producer_id).unwrap_or_default();
        let remove = |key: OffsetKey| {
            let commits = self.commits.get_mut(&key)?;
            let position = commits.iter().position(|pending| pending.producer_id == producer_id)?;
            let removed = commits.remove(position);
            commits[..position].iter_mut().for_each(|earlier| earlier.is_superseded |= commit);
            if commits.is_empty() {
                self.commits.remove(&key);
            }
            let (group, topic, partition) = key;
            Some((
                OffsetCommitKey { group, topic, partition },
                removed.offset,
                commit && !removed.is_superseded,
            ))
        };
        keys.into_iter().filter_map(remove).collect()
    }

    /// Returns the topics and partitions for which a group has offsets in open transactions.
    pub(super) fn partitions(&self, group_id: &str) -> BTreeSet<(String, i32)> {
        let keys = self.commits.range((group_id.to_owned(), String::new(), i32::MIN)..).map(|(key, _)| key);
        keys.take_while(|(group, ..)| group == group_id)
            .map(|(_, topic, partition)| (topic.clone(), *partition))
            .collect()
    }
}
