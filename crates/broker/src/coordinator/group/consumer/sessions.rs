//! [`ConsumerGroupSessions`]: the state of a consumer group that is not in the log.

use std::sync::{Arc, Weak};

use foldhash::HashMap;
use tokio::time::Instant;

use crate::cluster_state::ClusterState;

/// What only the current coordinator knows about a consumer group with members.
#[derive(Debug, Default)]
pub(crate) struct ConsumerGroupSessions {
    /// By member id. Each entry has a timer, which also removes the entry of a member that is gone.
    pub(crate) deadlines: HashMap<String, MemberDeadlines>,
    /// The last state of the cluster for which the group's metadata hash was correct.
    pub(crate) hashed: SeenCluster,
    /// When the patterns were last resolved, and with which topics.
    pub(crate) resolved: Option<(Instant, SeenCluster)>,
    /// The version of the ACLs at that time.
    pub(crate) resolved_acls: u64,
    /// Whether a blocking thread is resolving the patterns.
    pub(crate) is_resolving: bool,
    /// Whether this coordinator has made sure that the partitions of a share group have their state.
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
