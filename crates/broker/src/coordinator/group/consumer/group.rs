//! [`ConsumerGroup`]: the state of one group of the consumer protocol, and the records that change
//! it.

use std::sync::{Arc, Weak};

use foldhash::HashMap;
use milena_protocol::messages::{
    ConsumerGroupMemberMetadataValue, ConsumerGroupMetadataValue,
    ConsumerGroupRegularExpressionValue, ConsumerGroupTargetAssignmentMetadataValue,
};
use rpds::RedBlackTreeMapSync as Map;
use tokio::time::Instant;

use super::current_assignment::{CurrentAssignment, PartitionSet, TopicIdPartition};
use crate::cluster_state::ClusterState;

/// The epoch of a group in which nothing was assigned yet.
pub(crate) const INITIAL_EPOCH: i32 = 1;

/// Estimated memory of a record, without its strings and partitions.
const RECORD_BYTES: usize = 400;
/// Estimated memory of a partition or a name in a record, with its entry in the index.
const ITEM_BYTES: usize = 100;

static NO_ASSIGNMENT: CurrentAssignment = CurrentAssignment::empty();
static NO_TARGET: PartitionSet = PartitionSet::new();

/// The client and the subscription of a member.
pub(crate) type ConsumerMember = ConsumerGroupMemberMetadataValue;

/// Returns the pattern to which a member subscribes.
pub(crate) fn pattern_of(member: &ConsumerMember) -> Option<&String> {
    member.subscribed_topic_regex.as_ref().filter(|pattern| !pattern.is_empty())
}

/// A record of a consumer group. The string is a member id or a pattern. Without a value it is a
/// tombstone.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum ConsumerGroupRecord {
    Epoch(Option<ConsumerGroupMetadataValue>),
    /// The subscribed topics, as Kafka 4.0 wrote them. The metadata hash replaces them, so this is
    /// only written as a tombstone.
    PartitionMetadata,
    Member(String, Option<Box<ConsumerMember>>),
    TargetEpoch(Option<ConsumerGroupTargetAssignmentMetadataValue>),
    Target(String, Option<PartitionSet>),
    Current(String, Option<CurrentAssignment>),
    Pattern(String, Option<ConsumerGroupRegularExpressionValue>),
}

impl ConsumerGroupRecord {
    /// Returns the tombstones of a member, in the order that Kafka requires when it loads them.
    pub(crate) fn member_tombstones(id: &str) -> [Self; 3] {
        [
            Self::Current(id.to_owned(), None),
            Self::Target(id.to_owned(), None),
            Self::Member(id.to_owned(), None),
        ]
    }
}

/// A group of the consumer protocol: the last record of each key. Only [`replay`](Self::replay)
/// changes it.
///
/// The maps are persistent data structures, so a clone takes constant time. This lets an operation
/// try out its records on a clone before they are written (see `GroupDraft`).
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct ConsumerGroup {
    metadata: Option<ConsumerGroupMetadataValue>,
    target_metadata: Option<ConsumerGroupTargetAssignmentMetadataValue>,
    pub(crate) members: Map<String, ConsumerMember>,
    pub(crate) targets: Map<String, PartitionSet>,
    assignments: Map<String, CurrentAssignment>,
    /// The topics that match each resolved pattern.
    pub(crate) patterns: Map<String, ConsumerGroupRegularExpressionValue>,
    index: GroupIndex,
}

impl ConsumerGroup {
    pub(crate) fn epoch(&self) -> i32 {
        self.metadata.as_ref().map_or(INITIAL_EPOCH, |metadata| metadata.epoch)
    }

    /// The hash of the subscribed topics in this epoch.
    pub(crate) fn metadata_hash(&self) -> i64 {
        self.metadata.as_ref().map_or(0, |metadata| metadata.metadata_hash)
    }

    /// The group epoch for which the target assignment was computed.
    pub(crate) fn target_epoch(&self) -> i32 {
        self.target_metadata.as_ref().map_or(INITIAL_EPOCH, |target| target.assignment_epoch)
    }

    /// When the target assignment was computed, in milliseconds since 1970.
    pub(crate) fn assigned_at_ms(&self) -> i64 {
        self.target_metadata.as_ref().map_or(0, |target| target.assignment_timestamp)
    }

    /// Whether the target assignment is older than the group epoch.
    pub(crate) fn is_assigning(&self) -> bool {
        self.target_epoch() < self.epoch()
    }

    /// Kafka's name of the state.
    pub(crate) fn state_name(&self) -> &'static str {
        let is_reconciled = |id: &String| self.current(id).is_reconciled_to(self.target_epoch());
        if self.members.is_empty() {
            "Empty"
        } else if self.is_assigning() {
            "Assigning"
        } else if self.members.keys().all(is_reconciled) {
            "Stable"
        } else {
            "Reconciling"
        }
    }

    pub(crate) fn current(&self, member_id: &str) -> &CurrentAssignment {
        self.assignments.get(member_id).unwrap_or(&NO_ASSIGNMENT)
    }

    /// Returns the ids that have an assignment but are not members. That happens only if a damaged
    /// log has lost the member's record.
    pub(crate) fn orphans(&self) -> impl Iterator<Item = &String> {
        self.assignments.keys().filter(|id| !self.members.contains_key(*id))
    }

    /// Whether the id is that of a member, or of one of the [`orphans`](Self::orphans).
    pub(crate) fn knows(&self, member_id: &str) -> bool {
        self.members.contains_key(member_id) || self.assignments.contains_key(member_id)
    }

    pub(crate) fn target(&self, member_id: &str) -> &PartitionSet {
        self.targets.get(member_id).unwrap_or(&NO_TARGET)
    }

    /// Returns the id of the static member with this instance id.
    pub(crate) fn static_member(&self, instance_id: &str) -> Option<&String> {
        self.index.instances.get(instance_id)
    }

    /// Whether the member exists and uses the classic protocol.
    pub(crate) fn is_classic(&self, member_id: &str) -> bool {
        self.members.get(member_id).is_some_and(|member| member.classic_member_metadata.is_some())
    }

    /// Whether the group has members, and all of them use the classic protocol.
    pub(crate) fn has_only_classic_members(&self) -> bool {
        !self.members.is_empty() && self.index.classic_members == self.members.size()
    }

    /// Whether a member has the partition, or has not revoked it yet.
    pub(crate) fn is_held(&self, partition: &TopicIdPartition) -> bool {
        self.index.held.contains_key(partition)
    }

    /// Returns the topics to which any member subscribes, by name or by pattern, sorted.
    pub(crate) fn subscribed_topics(&self) -> impl Iterator<Item = &String> {
        self.index.topics.keys()
    }

    /// Returns the topics to which one member subscribes. A topic can appear twice: by name and by
    /// pattern.
    pub(crate) fn topics_of<'a>(
        &'a self,
        member: &'a ConsumerMember,
    ) -> impl Iterator<Item = &'a String> {
        let resolved = pattern_of(member).and_then(|pattern| self.patterns.get(pattern));
        member
            .subscribed_topic_names
            .iter()
            .chain(resolved.into_iter().flat_map(|resolved| &resolved.topics))
    }

    /// Returns the patterns to which members subscribe, with the number of these members.
    pub(crate) fn subscribed_patterns(&self) -> &Map<String, usize> {
        &self.index.patterns
    }

    pub(crate) fn has_unresolved_pattern(&self, member: &ConsumerMember) -> bool {
        pattern_of(member).is_some_and(|pattern| !self.patterns.contains_key(pattern))
    }

    /// Returns how many members ask for an assignor.
    pub(crate) fn votes_for(&self, assignor: &str) -> usize {
        self.members
            .values()
            .filter(|member| member.server_assignor.as_deref() == Some(assignor))
            .count()
    }

    /// Estimates the memory of the group. It is 0 if and only if the group has no records.
    pub(crate) fn bytes(&self) -> usize {
        let epochs =
            usize::from(self.metadata.is_some()) + usize::from(self.target_metadata.is_some());
        self.index.bytes + epochs * RECORD_BYTES
    }

    /// Returns the records that delete the group, in the order that Kafka requires when it loads
    /// them.
    pub(crate) fn tombstones(&self) -> impl Iterator<Item = ConsumerGroupRecord> {
        let members = self.members.keys().flat_map(|id| ConsumerGroupRecord::member_tombstones(id));
        let patterns =
            self.patterns.keys().map(|pattern| ConsumerGroupRecord::Pattern(pattern.clone(), None));
        members.chain(patterns).chain([
            ConsumerGroupRecord::TargetEpoch(None),
            ConsumerGroupRecord::PartitionMetadata,
            ConsumerGroupRecord::Epoch(None),
        ])
    }

    /// Applies a record. The result must not depend on the order of records with different keys,
    /// because compaction keeps only the last record of each key.
    pub(crate) fn replay(&mut self, record: ConsumerGroupRecord) {
        let index = &mut self.index;
        match record {
            ConsumerGroupRecord::Epoch(value) => self.metadata = value,
            ConsumerGroupRecord::PartitionMetadata => {}
            ConsumerGroupRecord::TargetEpoch(value) => self.target_metadata = value,
            ConsumerGroupRecord::Member(id, value) => {
                index.replace(
                    &mut self.members,
                    id,
                    value.map(|value| *value),
                    GroupIndex::count_member,
                );
            }
            ConsumerGroupRecord::Target(id, value) => {
                index.replace(&mut self.targets, id, value, |index, _, target, by| {
                    index.count_bytes(target.len() * ITEM_BYTES, by);
                });
            }
            ConsumerGroupRecord::Current(id, value) => {
                index.replace(&mut self.assignments, id, value, |index, _, current, by| {
                    for partition in current.held() {
                        count(&mut index.held, partition, by);
                        index.count_bytes(ITEM_BYTES, by);
                    }
                });
            }
            ConsumerGroupRecord::Pattern(pattern, value) => {
                index.replace(&mut self.patterns, pattern, value, |index, _, resolved, by| {
                    index.count_topics(&resolved.topics, by);
                });
            }
        }
    }
}

/// Counts and lookup tables that are derived from the records of a group, so that a heartbeat need
/// not read all members.
#[derive(Debug, Clone, Default, PartialEq)]
struct GroupIndex {
    /// Member ids by instance id.
    instances: Map<String, String>,
    /// The number of members that hold a partition. It is above 1 only while a compacted log is
    /// loaded.
    held: Map<TopicIdPartition, usize>,
    /// The number of members and resolved patterns that name a topic.
    topics: Map<String, usize>,
    /// The number of members that subscribe to a pattern.
    patterns: Map<String, usize>,
    classic_members: usize,
    bytes: usize,
}

impl GroupIndex {
    /// Replaces or removes an entry of `map`, and keeps the index up to date: `count` is called
    /// with −1 to subtract the old value, then with 1 to add the new one.
    fn replace<V>(
        &mut self,
        map: &mut Map<String, V>,
        key: String,
        value: Option<V>,
        count: impl Fn(&mut Self, &str, &V, isize),
    ) {
        for (value, by) in [(map.get(&key), -1), (value.as_ref(), 1)] {
            if let Some(value) = value {
                self.count_bytes(RECORD_BYTES + key.len(), by);
                count(self, &key, value, by);
            }
        }

        match value {
            Some(value) => map.insert_mut(key, value),
            None => _ = map.remove_mut(&key),
        }
    }

    fn count_member(&mut self, id: &str, member: &ConsumerMember, by: isize) {
        self.count_topics(&member.subscribed_topic_names, by);
        if let Some(pattern) = pattern_of(member) {
            count(&mut self.patterns, pattern, by);
        }

        if let Some(instance) = &member.instance_id {
            if by > 0 {
                self.instances.insert_mut(instance.clone(), id.to_owned());
            } else if self.instances.get(instance).is_some_and(|owner| owner == id) {
                self.instances.remove_mut(instance);
            }
        }

        if let Some(classic) = &member.classic_member_metadata {
            self.classic_members = self.classic_members.saturating_add_signed(by);
            for protocol in &classic.supported_protocols {
                self.count_bytes(ITEM_BYTES + protocol.name.len() + protocol.metadata.len(), by);
            }
        }

        let texts = [&member.instance_id, &member.rack_id, &member.subscribed_topic_regex];
        let text_bytes =
            texts.into_iter().flatten().chain([&member.client_id]).map(String::len).sum();
        self.count_bytes(text_bytes, by);
    }

    fn count_topics(&mut self, topics: &[String], by: isize) {
        for topic in topics {
            count(&mut self.topics, topic, by);
            self.count_bytes(ITEM_BYTES + topic.len(), by);
        }
    }

    fn count_bytes(&mut self, bytes: usize, by: isize) {
        self.bytes = self.bytes.saturating_add_signed(by * bytes.cast_signed());
    }
}

/// Adds `by` to the count of `key`. Keys with the count 0 are removed.
fn count<K: Ord + Clone>(counts: &mut Map<K, usize>, key: &K, by: isize) {
    match counts.get(key).copied().unwrap_or(0).saturating_add_signed(by) {
        0 => _ = counts.remove_mut(key),
        count => counts.insert_mut(key.clone(), count),
    }
}

/// The state of a consumer group or share group that is not in the log, and is lost when the
/// coordinator changes.
#[derive(Debug, Default)]
pub(crate) struct ConsumerGroupSessions {
    /// By member id. Each entry has a timer, which also removes the entry of a member that is gone.
    pub(crate) deadlines: HashMap<String, MemberDeadlines>,
    /// The last state of the cluster for which the group's metadata hash was correct.
    pub(crate) hashed: SeenCluster,
    /// When the patterns were last resolved, and with which topics.
    pub(crate) resolved: Option<(Instant, SeenCluster)>,
    /// The version of the ACLs with which the patterns were last resolved.
    pub(crate) resolved_acls: u64,
    /// Whether a blocking thread is resolving the patterns.
    pub(crate) is_resolving: bool,
    /// Whether this coordinator has made sure that the partitions of a share group have their
    /// state.
    pub(crate) has_share_state: bool,
}

/// When a member is removed.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MemberDeadlines {
    pub(crate) session: Instant,
    /// Set while the member must revoke partitions, or a classic member must join or sync.
    pub(crate) rebalance: Option<Instant>,
}

impl MemberDeadlines {
    pub(crate) fn first(self) -> Instant {
        self.rebalance.map_or(self.session, |rebalance| rebalance.min(self.session))
    }
}

/// Identifies a state of the cluster without keeping its topics in memory.
#[derive(Debug, Default)]
pub(crate) struct SeenCluster(Weak<ClusterState>);

impl SeenCluster {
    pub(crate) fn new(cluster: &Arc<ClusterState>) -> Self {
        Self(Arc::downgrade(cluster))
    }

    pub(crate) fn is(&self, cluster: &Arc<ClusterState>) -> bool {
        self.0.as_ptr() == Arc::as_ptr(cluster)
    }
}
