//! The assignors decide which member reads which partition. These are the four assignors of the
//! classic protocol.
//!
//! They return exactly the same assignments as Kafka's. Otherwise partitions would move when the
//! group leader changes from a Java client to this one. The exceptions are rare groups in which
//! Kafka's sticky assignors never terminate, rebalance forever, or return to an unbalanced
//! assignment.
//!
//! Start with [`Assignor`]. `sticky` is for members with the same topics, and `sticky_general` for
//! all other groups.
//!
//! Kafka: `RangeAssignor`, `RoundRobinAssignor`, `AbstractStickyAssignor`.

mod claims;
mod java_order;
mod range;
mod round_robin;
mod sticky;
mod sticky_general;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use crate::cluster::{Cluster, TopicPartition};

/// An assignment strategy from partition.assignment.strategy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Assignor {
    /// Each member gets consecutive partitions of each topic.
    Range,
    /// All partitions of all topics are assigned to the members in turn.
    RoundRobin,
    /// A balanced assignment in which members keep as many partitions as possible.
    Sticky,
    /// Like `Sticky`, but a partition is assigned to its new member only after the old one has
    /// released it (KIP-429).
    CooperativeSticky,
}

impl Assignor {
    /// All assignors.
    pub const ALL: [Self; 4] =
        [Self::Range, Self::RoundRobin, Self::Sticky, Self::CooperativeSticky];

    /// The name in JoinGroup requests.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Range => "range",
            Self::RoundRobin => "roundrobin",
            Self::Sticky => "sticky",
            Self::CooperativeSticky => "cooperative-sticky",
        }
    }

    /// The assignor with this name.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|assignor| assignor.name() == name)
    }

    /// Whether members keep their partitions during a rebalance.
    pub const fn is_cooperative(self) -> bool {
        matches!(self, Self::CooperativeSticky)
    }

    /// Assigns all partitions of `topics`, the topics that the members have subscribed to. The
    /// result has an entry for each member, with its partitions in order.
    pub fn assign(self, members: &[GroupMember], topics: &AssignableTopics) -> GroupAssignment {
        let mut assigned = match self {
            Self::Range => range::assign(members, topics),
            Self::RoundRobin => round_robin::assign(members, topics),
            Self::Sticky => sticky::assign(members, topics).assigned,
            Self::CooperativeSticky => sticky::assign_cooperatively(members, topics),
        };
        assigned.iter_mut().for_each(|partitions| partitions.sort_unstable());
        members.iter().map(|member| member.id.clone()).zip(assigned).collect()
    }
}

impl fmt::Display for Assignor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The partitions of each member, by member id.
pub type GroupAssignment = BTreeMap<String, Vec<TopicPartition>>;

/// A member of the group (Kafka: `Subscription`).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupMember {
    /// The member id from the coordinator.
    pub id: String,
    /// group.instance.id of a static member.
    pub instance_id: Option<String>,
    /// The subscribed topics.
    pub topics: Vec<Arc<str>>,
    /// The partitions that the member had before the rebalance.
    pub owned: Vec<TopicPartition>,
    /// The generation in which it got them. `None` if the member does not send it.
    pub generation: Option<i32>,
    /// client.rack.
    pub rack: Option<String>,
}

/// The racks of a partition's replicas.
pub type ReplicaRacks = BTreeSet<Arc<str>>;

/// The existing topics with the racks of each partition's replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AssignableTopics(BTreeMap<Arc<str>, Vec<ReplicaRacks>>);

impl AssignableTopics {
    /// The topics that exist in the cluster.
    pub fn of<'a>(topics: impl IntoIterator<Item = &'a Arc<str>>, cluster: &Cluster) -> Self {
        let rack_of = |node: &i32| cluster.node(*node).and_then(|node| node.rack.clone());
        let known = topics.into_iter().filter_map(|name| {
            let topic = cluster.topic(name)?;
            let racks = topic
                .partitions
                .iter()
                .map(|info| info.replicas.iter().filter_map(rack_of).collect());
            Some((Arc::clone(name), racks.collect()))
        });
        known.collect()
    }

    fn partition_count(&self, topic: &str) -> usize {
        self.0.get(topic).map_or(0, Vec::len)
    }

    fn total_count(&self) -> usize {
        self.0.values().map(Vec::len).sum()
    }

    fn contains(&self, partition: &TopicPartition) -> bool {
        self.racks(partition).is_some()
    }

    fn racks(&self, partition: &TopicPartition) -> Option<&ReplicaRacks> {
        let index = usize::try_from(partition.partition).ok()?;
        self.0.get(&partition.topic)?.get(index)
    }

    /// The partitions of a topic, sorted by id.
    fn partitions_of<'a>(
        &self,
        topic: &'a Arc<str>,
    ) -> impl Iterator<Item = TopicPartition> + use<'a> {
        (0..).take(self.partition_count(topic)).map(|id| TopicPartition::new(Arc::clone(topic), id))
    }

    /// All partitions, sorted by topic and id.
    pub(super) fn partitions(&self) -> impl Iterator<Item = TopicPartition> {
        self.0.keys().flat_map(|topic| self.partitions_of(topic))
    }
}

impl FromIterator<(Arc<str>, Vec<ReplicaRacks>)> for AssignableTopics {
    /// Ignores topics without partitions.
    fn from_iter<T: IntoIterator<Item = (Arc<str>, Vec<ReplicaRacks>)>>(topics: T) -> Self {
        Self(topics.into_iter().filter(|(_, partitions)| !partitions.is_empty()).collect())
    }
}

/// The order of the members for range and roundrobin: first the static ones by instance id, then
/// the others by member id.
fn members_in_order(members: &[GroupMember]) -> Vec<usize> {
    let mut order: Vec<usize> = (0..members.len()).collect();
    order.sort_by_key(|index| {
        let GroupMember { id, instance_id, .. } = &members[*index];
        (instance_id.is_none(), instance_id.as_ref().unwrap_or(id))
    });
    order
}

/// Whether the racks of the members have an effect: there are replicas in these racks, and not all
/// partitions have replicas in the same racks.
fn racks_matter<'a>(
    member_racks: &BTreeSet<&str>,
    mut partitions: impl Iterator<Item = &'a ReplicaRacks> + Clone,
) -> bool {
    let all: BTreeSet<&str> = partitions.clone().flatten().map(AsRef::as_ref).collect();
    let is_any_member_near = !member_racks.is_disjoint(&all);
    is_any_member_near && !partitions.all(|racks| racks.len() == all.len())
}
