//! [`GroupContext`]: what an operation on the groups of one partition of `__consumer_offsets` can
//! read and change.

use foldhash::HashMap;
use tokio::time::Instant;

use super::classic::{ClassicGroup, GroupMemory};
use super::consumer::ConsumerGroupSessions;
use crate::coordinator::runtime::ShardContext;

/// What an operation on groups can read and change.
pub(super) type GroupContext<'a> = ShardContext<'a, GroupShard>;

/// The logic behind `__consumer_offsets`.
#[derive(Debug)]
pub(crate) struct GroupShard;

/// The state of groups that is not in the log. It is lost when the coordinator changes.
#[derive(Debug, Default)]
pub(crate) struct GroupTransient {
    /// The classic groups that have members, or member ids that may still join.
    pub(super) classic: HashMap<String, ClassicGroup>,
    /// The consumer groups and share groups that have members.
    pub(super) consumer: HashMap<String, ConsumerGroupSessions>,
    /// The share groups for which a `ShareStateChange` is running, with the time after which it
    /// counts as lost.
    pub(super) share_changes: HashMap<String, Instant>,
    pub(super) memory: GroupMemory,
    /// When silent members were last removed.
    pub(super) silent_removed_at: Option<Instant>,
}

impl GroupTransient {
    /// Whether a classic group has members.
    pub(super) fn has_members(&self, group_id: &str) -> bool {
        self.classic.get(group_id).is_some_and(|group| !group.is_empty())
    }
}

/// A deadline of the shard.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum GroupTimer {
    /// The next deadline of a classic group: the end of a session or of a rebalance.
    Group(String),
    /// The next deadline of a member of a consumer group, by group id and member id.
    ConsumerMember(String, String),
    /// The end of a consumer group's assignment interval.
    TargetAssignment(String),
    /// Removes silent members, because the memory for members is full.
    SilentMembers,
    /// Continues a cleanup with the groups after this id.
    Cleanup(Cleanup, Option<String>),
}

/// What a cleanup removes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cleanup {
    /// Offsets of deleted topics. It runs at once, because a topic that is recreated must not
    /// inherit them.
    DeletedTopics,
    /// Expired offsets, and groups without offsets and members. The first run is one interval after
    /// the partition was loaded, so that members have time to reconnect.
    Expiry,
}
