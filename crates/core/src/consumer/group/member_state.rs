//! [`MemberState`]: the state that the managers of a member share, with its identity and the topics
//! that it selects.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use milena_protocol::ErrorCode;

use crate::cluster::{NodeId, TopicPartition};
use crate::time::Instant;

/// The identity of a member, which commits must contain. Kafka: `ConsumerGroupMetadata`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct GroupMetadata {
    /// The group.
    pub group_id: Arc<str>,
    /// The member's generation, or its epoch with KIP-848; −1 if it has none.
    pub generation: i32,
    /// The member id; empty if it has none.
    pub member_id: String,
    /// group.instance.id.
    pub instance_id: Option<String>,
}

impl Default for GroupMetadata {
    fn default() -> Self {
        Self { group_id: "".into(), generation: -1, member_id: String::new(), instance_id: None }
    }
}

impl GroupMetadata {
    pub(super) fn has_generation(&self) -> bool {
        self.generation >= 0
    }
}

/// The state that the managers of a member share. A consumer without a group has the default.
#[derive(Debug, Default)]
pub(in crate::consumer) struct MemberState {
    pub(in crate::consumer) member: GroupMetadata,
    /// Whether auto.offset.reset is `latest` only because the application has not set it.
    pub(in crate::consumer) has_default_reset: bool,
    /// Partitions whose committed offsets must be fetched.
    pub(in crate::consumer) unpositioned: BTreeSet<TopicPartition>,
    /// Partitions that the commit in progress may change. Their committed offsets are fetched after
    /// it.
    pub(super) committing: BTreeSet<TopicPartition>,
    /// Revoked partitions, until the commit of their last offsets has succeeded or failed.
    pub(super) released: Option<BTreeSet<TopicPartition>>,
    pub(super) is_revoking: bool,
    /// Whether a classic member waits for its next generation or assignment.
    pub(super) is_joining: bool,
    /// Commits wait until this time for a heartbeat in flight, because its response may change the
    /// member epoch (KIP-848).
    pub(super) epoch_known_at: Instant,
    /// The broker with a commit that is still in flight, although the close has stopped waiting for
    /// it.
    pub(super) abandoned_commit: Option<NodeId>,
    /// The error of a refused commit, if the membership must react to it.
    pub(super) commit_refusal: Option<ErrorCode>,
}

/// Decides whether to read a topic, by its name.
pub type TopicFilter = Arc<dyn Fn(&str) -> bool + Send + Sync>;

/// The topics that the application subscribes to.
#[derive(Clone)]
pub enum TopicSelection {
    /// These topics.
    Names(BTreeSet<Arc<str>>),
    /// All topics that match, including those created later.
    Matching(TopicFilter),
    /// All topics that match this RE2 expression. Only the coordinator evaluates it (KIP-848).
    BrokerRegex(String),
}

impl TopicSelection {
    pub(super) fn may_contain(&self, topic: &str) -> bool {
        match self {
            Self::Names(names) => names.contains(topic),
            Self::Matching(filter) => filter(topic),
            Self::BrokerRegex(_) => true,
        }
    }
}

impl fmt::Debug for TopicSelection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Names(names) => f.debug_tuple("Names").field(names).finish(),
            Self::Matching(_) => f.write_str("Matching(..)"),
            Self::BrokerRegex(regex) => f.debug_tuple("BrokerRegex").field(regex).finish(),
        }
    }
}
