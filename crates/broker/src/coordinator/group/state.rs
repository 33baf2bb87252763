//! [`GroupShardState`]: the groups and offsets in the log of one partition of `__consumer_offsets`.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use foldhash::HashMap;
use milena_protocol::messages::{GroupMetadataValue, OffsetCommitKey, OffsetCommitValue};

use super::consumer::ConsumerGroup;
use super::records::GroupRecord;
use super::share::ShareGroup;

/// The memory limit for the groups of one partition of `__consumer_offsets`. Above it, new groups
/// and new offsets are refused. It is lower in tests. Kafka has no limit.
pub(super) const MAX_STATE_BYTES: usize = if cfg!(test) { 16 << 20 } else { 256 << 20 };

/// Estimated memory of an offset or a member, without its strings.
const ENTRY_BYTES: usize = 200;
/// Estimated memory of a group, or of a topic in a group, without its strings.
const MAP_BYTES: usize = 1_000;

/// The groups of one partition of `__consumer_offsets`.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct GroupShardState {
    pub(super) groups: HashMap<String, GroupState>,
    /// The keys of `groups`, for a cleanup that continues after an id.
    pub(super) sorted_ids: BTreeSet<String>,
    pub(super) pending: PendingOffsets,
    /// The estimated memory of all groups.
    pub(super) bytes: usize,
}

/// A group: its last record, its offsets, or both.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct GroupState {
    /// The record of a classic group. It is `None` for a group that never had members, because
    /// consumers that assign partitions to themselves only commit offsets.
    pub(super) classic: Option<GroupMetadataValue>,
    /// A group is a classic group or a consumer group. One batch replaces one with the other.
    pub(super) consumer: Option<Box<ConsumerGroup>>,
    /// A share group has nothing else, and never changes its type.
    pub(super) share: Option<Box<ShareGroup>>,
    pub(super) offsets: GroupOffsets,
}

impl GroupState {
    pub(super) fn has_consumer_members(&self) -> bool {
        self.consumer.as_ref().is_some_and(|group| !group.members.is_empty())
    }

    /// Returns the record of an empty classic group, if this group consists only of offsets. Such a
    /// group would disappear with its last offset. Writing the record keeps it until the next
    /// cleanup of expired groups, as in Kafka.
    pub(super) fn placeholder(&self, group_id: &str) -> Option<GroupRecord> {
        let has_only_offsets =
            self.classic.is_none() && self.consumer.is_none() && self.share.is_none();
        let empty = GroupMetadataValue { protocol: None, leader: None, ..Default::default() };
        has_only_offsets.then(|| GroupRecord::classic(group_id, Some(empty)))
    }

    /// Returns the records that delete the group, but not its offsets.
    pub(super) fn tombstones(&self, group_id: &str) -> impl Iterator<Item = GroupRecord> {
        let consumer = self.consumer.iter().flat_map(|group| group.tombstones());
        let classic = self.classic.as_ref().map(|_| GroupRecord::classic(group_id, None));
        consumer.map(|record| GroupRecord::Consumer(group_id.to_owned(), record)).chain(classic)
    }
}

/// The offsets of a group, by topic and partition.
pub(crate) type GroupOffsets = BTreeMap<String, BTreeMap<i32, OffsetCommitValue>>;

impl GroupShardState {
    pub(super) fn classic(&self, group_id: &str) -> Option<&GroupMetadataValue> {
        self.groups.get(group_id)?.classic.as_ref()
    }

    pub(super) fn consumer(&self, group_id: &str) -> Option<&ConsumerGroup> {
        self.groups.get(group_id)?.consumer.as_deref()
    }

    pub(super) fn share(&self, group_id: &str) -> Option<&ShareGroup> {
        self.groups.get(group_id)?.share.as_deref()
    }

    /// Returns the members of a consumer group or a share group.
    pub(super) fn membership(&self, group_id: &str) -> Option<&ConsumerGroup> {
        self.consumer(group_id).or_else(|| Some(&self.share(group_id)?.membership))
    }

    pub(super) fn offset(
        &self,
        group_id: &str,
        topic: &str,
        partition: i32,
    ) -> Option<&OffsetCommitValue> {
        self.groups.get(group_id)?.offsets.get(topic)?.get(&partition)
    }

    pub(super) fn replay(&mut self, record: GroupRecord) {
        if let GroupRecord::Offset(key, _) = &record {
            self.pending.supersede(key);
        }
        self.apply(record);
    }

    pub(super) fn replay_pending(
        &mut self,
        producer_id: i64,
        key: &OffsetCommitKey,
        offset: OffsetCommitValue,
    ) {
        let bytes = |offset: &OffsetCommitValue| new_offset_bytes(&key.group, &key.topic, offset);
        self.bytes += bytes(&offset);
        if let Some(replaced) = self.pending.insert(producer_id, key.clone(), offset) {
            self.bytes -= bytes(&replaced);
        }
    }

    pub(super) fn replay_marker(&mut self, producer_id: i64, commit: bool) {
        for CompletedOffset { key, offset, is_committed } in
            self.pending.complete(producer_id, commit)
        {
            self.bytes -= new_offset_bytes(&key.group, &key.topic, &offset);
            if is_committed {
                self.apply(GroupRecord::Offset(key, Some(offset)));
            }
        }
    }

    fn apply(&mut self, record: GroupRecord) {
        match record {
            GroupRecord::Classic(key, Some(value)) => {
                self.bytes += classic_bytes(&value);
                let before = self.group(key.group).classic.replace(value);
                self.bytes -= before.as_ref().map_or(0, classic_bytes);
            }
            GroupRecord::Classic(key, None) => {
                let before = self.groups.get_mut(&key.group).and_then(|group| group.classic.take());
                self.bytes -= before.as_ref().map_or(0, classic_bytes);
                self.remove_if_empty(&key.group);
            }
            GroupRecord::Consumer(group_id, record) => {
                self.change_part(
                    &group_id,
                    |group| &mut group.consumer,
                    ConsumerGroup::bytes,
                    |group| group.replay(record),
                );
            }
            GroupRecord::Share(group_id, record) => {
                self.change_part(
                    &group_id,
                    |group| &mut group.share,
                    ShareGroup::bytes,
                    |group| group.replay(record),
                );
            }
            GroupRecord::Offset(key, Some(value)) => {
                let mut bytes = offset_bytes(&value);
                let offsets = &mut self.group(key.group).offsets;
                // `entry` would need an owned name, but the topic is nearly always there.
                let partitions = match offsets.get_mut(&key.topic) {
                    Some(partitions) => partitions,
                    None => {
                        bytes += MAP_BYTES + key.topic.len();
                        offsets.entry(key.topic).or_default()
                    }
                };

                let before = partitions.insert(key.partition, value);
                self.bytes += bytes;
                self.bytes -= before.as_ref().map_or(0, offset_bytes);
            }
            GroupRecord::Offset(key, None) => {
                let Some(group) = self.groups.get_mut(&key.group) else { return };
                let Some(partitions) = group.offsets.get_mut(&key.topic) else { return };
                self.bytes -= partitions.remove(&key.partition).as_ref().map_or(0, offset_bytes);

                if partitions.is_empty() {
                    group.offsets.remove(&key.topic);
                    self.bytes -= MAP_BYTES + key.topic.len();
                    self.remove_if_empty(&key.group);
                }
            }
        }
    }

    /// Changes the `consumer` or `share` part of a group, whichever `slot` selects, and updates the
    /// memory estimate. The part is created for its first record, and removed with its last one.
    fn change_part<T: Default>(
        &mut self,
        group_id: &str,
        slot: fn(&mut GroupState) -> &mut Option<Box<T>>,
        bytes: fn(&T) -> usize,
        change: impl FnOnce(&mut T),
    ) {
        let slot = slot(self.group(group_id.to_owned()));
        let part = slot.get_or_insert_default();
        let before = bytes(part);
        change(part);
        let after = bytes(part);

        if after == 0 {
            *slot = None;
            self.remove_if_empty(group_id);
        }
        self.bytes = self.bytes + after - before;
    }

    fn group(&mut self, group_id: String) -> &mut GroupState {
        match self.groups.entry(group_id) {
            Entry::Occupied(group) => group.into_mut(),
            Entry::Vacant(new) => {
                self.bytes += MAP_BYTES + new.key().len();
                self.sorted_ids.insert(new.key().clone());
                new.insert(GroupState::default())
            }
        }
    }

    fn remove_if_empty(&mut self, group_id: &str) {
        let is_empty = |group: &GroupState| {
            group.classic.is_none()
                && group.consumer.is_none()
                && group.share.is_none()
                && group.offsets.is_empty()
        };

        if self.groups.get(group_id).is_some_and(is_empty) {
            self.groups.remove(group_id);
            self.sorted_ids.remove(group_id);
            self.bytes -= MAP_BYTES + group_id.len();
        }
    }
}

/// Estimates the memory of a new offset in the worst case, in which its group and its topic are new
/// too.
pub(super) fn new_offset_bytes(group_id: &str, topic: &str, offset: &OffsetCommitValue) -> usize {
    2 * MAP_BYTES + group_id.len() + topic.len() + offset_bytes(offset)
}

fn offset_bytes(offset: &OffsetCommitValue) -> usize {
    ENTRY_BYTES + offset.metadata.len()
}

fn classic_bytes(group: &GroupMetadataValue) -> usize {
    let members = group.members.iter().map(|member| {
        let texts = member.member_id.len() + member.client_id.len() + member.client_host.len();
        ENTRY_BYTES + texts + member.subscription.len() + member.assignment.len()
    });
    members.sum()
}

/// The order of the fields keeps the offsets of a group together in a sorted map.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct OffsetKey {
    group: String,
    topic: String,
    partition: i32,
}

impl From<OffsetCommitKey> for OffsetKey {
    fn from(key: OffsetCommitKey) -> Self {
        Self { group: key.group, topic: key.topic, partition: key.partition }
    }
}

/// The offsets of open transactions. Of all commits for a partition, the last one in the log wins,
/// as it does in compaction.
///
/// Kafka: `pendingTransactionalOffsets`.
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

/// An offset whose transaction has ended.
struct CompletedOffset {
    key: OffsetCommitKey,
    offset: OffsetCommitValue,
    /// Whether it becomes the committed offset of its partition.
    is_committed: bool,
}

impl PendingOffsets {
    /// Adds an offset. Returns the producer's earlier one for the partition.
    pub(super) fn insert(
        &mut self,
        producer_id: i64,
        key: OffsetCommitKey,
        offset: OffsetCommitValue,
    ) -> Option<OffsetCommitValue> {
        let key = OffsetKey::from(key);
        self.by_producer.entry(producer_id).or_default().insert(key.clone());

        let commits = self.commits.entry(key).or_default();
        let before = commits.extract_if(.., |pending| pending.producer_id == producer_id).next();
        commits.push(PendingOffset { producer_id, offset, is_superseded: false });
        before.map(|before| before.offset)
    }

    /// Marks the pending offsets of a partition as superseded, because a non-transactional commit
    /// or a tombstone follows them in the log.
    pub(super) fn supersede(&mut self, key: &OffsetCommitKey) {
        if self.commits.is_empty() {
            return;
        }

        let Some(commits) = self.commits.get_mut(&OffsetKey::from(key.clone())) else { return };
        for pending in commits {
            pending.is_superseded = true;
        }
    }

    /// Removes and returns the offsets of a transaction.
    fn complete(&mut self, producer_id: i64, commit: bool) -> Vec<CompletedOffset> {
        let keys = self.by_producer.remove(&producer_id).unwrap_or_default();
        let remove = |key: OffsetKey| {
            let commits = self.commits.get_mut(&key)?;
            let position = commits.iter().position(|pending| pending.producer_id == producer_id)?;
            let removed = commits.remove(position);

            // A transaction that committed the partition earlier in the log must not overwrite this
            // offset when it ends later.
            for earlier in &mut commits[..position] {
                earlier.is_superseded |= commit;
            }
            if commits.is_empty() {
                self.commits.remove(&key);
            }

            let OffsetKey { group, topic, partition } = key;
            Some(CompletedOffset {
                key: OffsetCommitKey { group, topic, partition },
                offset: removed.offset,
                is_committed: commit && !removed.is_superseded,
            })
        };
        keys.into_iter().filter_map(remove).collect()
    }

    /// Returns the topics and partitions for which a group has offsets in open transactions.
    pub(super) fn partitions(&self, group_id: &str) -> BTreeSet<(String, i32)> {
        let first =
            OffsetKey { group: group_id.to_owned(), topic: String::new(), partition: i32::MIN };
        let keys = self.commits.range(first..).map(|(key, _)| key);
        keys.take_while(|key| key.group == group_id)
            .map(|key| (key.topic.clone(), key.partition))
            .collect()
    }
}
