//! A topic and its partitions in one metadata snapshot.

use std::any::Any;
use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use milena_protocol::Uuid;

use super::NodeId;
use crate::invariant::bug;
use crate::sync::{AtomicU64, OnceLock, Ordering};
use crate::time::Instant;
use crate::work;

/// A topic use is recorded only once per second, so that the threads of a producer do not write to
/// the same cache line for each record.
const TOUCH_RESOLUTION_NANOS: u64 = 1_000_000_000;

/// A topic.
#[derive(Clone, Debug)]
pub struct TopicInfo {
    /// The name.
    pub name: Arc<str>,
    /// The topic id. It changes when the topic is deleted and recreated. Zero for brokers before
    /// Metadata version 10 (KIP-516).
    pub id: Uuid,
    /// True for Kafka's own topics, such as `__consumer_offsets`.
    pub is_internal: bool,
    /// The partitions, by number. A partition that no response contained has no leader and no
    /// replicas.
    pub partitions: Vec<PartitionInfo>,
    /// The partitions with a leader, in ascending order.
    pub available: Vec<i32>,
    /// When the topic was last used, in nanoseconds of the driver's clock. Shared by all snapshots
    /// of the topic.
    last_used: Arc<AtomicU64>,
    /// Data of the client for this topic, for example the queues of the producer. It saves a lookup
    /// by name for each record.
    pub(crate) client_state: OnceLock<Arc<dyn Any + Send + Sync>>,
}

impl TopicInfo {
    pub(crate) fn new(
        name: Arc<str>,
        id: Uuid,
        is_internal: bool,
        partitions: Vec<PartitionInfo>,
    ) -> Self {
        let mut topic = Self {
            name,
            id,
            is_internal,
            partitions,
            available: Vec::new(),
            last_used: Arc::default(),
            client_state: OnceLock::new(),
        };
        topic.index_available();
        topic
    }

    /// Sets the shared time of the last use.
    pub(crate) fn used_at(mut self, last_used: Arc<AtomicU64>) -> Self {
        self.last_used = last_used;
        self
    }

    /// Whether the topic's time of last use is stored in this shared cell. A topic that expires and
    /// is then used again gets a new cell.
    pub(crate) fn is_used_at(&self, last_used: &Arc<AtomicU64>) -> bool {
        Arc::ptr_eq(&self.last_used, last_used)
    }

    /// Recomputes [`available`](Self::available) after a leader changed.
    pub(crate) fn index_available(&mut self) {
        work::count(self.partitions.len());
        self.available.clear();
        self.available
            .extend(self.partitions.iter().filter(|p| p.leader.is_some()).map(|p| p.partition));
    }

    /// Changes the leader of one partition. Does not read the others, because a dead broker may
    /// have led thousands of partitions.
    pub(crate) fn set_leader(&mut self, partition: i32, leader: Option<NodeId>, epoch: i32) {
        let Some(known) = self.partition_mut(partition) else {
            return bug!("{}-{partition} gets a leader, but is not known", self.name);
        };

        known.leader = leader;
        known.leader_epoch = Some(epoch);

        match (self.available.binary_search(&partition), leader) {
            (Ok(place), None) => drop(self.available.remove(place)),
            (Err(place), Some(_)) => self.available.insert(place, partition),
            (Ok(_), Some(_)) | (Err(_), None) => {}
        }
    }

    /// A partition.
    #[inline]
    pub fn partition(&self, partition: i32) -> Option<&PartitionInfo> {
        self.partitions.get(usize::try_from(partition).ok()?)
    }

    pub(crate) fn partition_mut(&mut self, partition: i32) -> Option<&mut PartitionInfo> {
        self.partitions.get_mut(usize::try_from(partition).ok()?)
    }

    /// Notes that a caller uses the topic now, which keeps it from expiring (metadata.max.idle.ms).
    #[doc(hidden)]
    pub fn touch(&self, now: Instant) {
        touch(&self.last_used, now);
    }

    /// Whether both snapshots have the same leaders and leader epochs.
    pub(crate) fn led_the_same(&self, other: &Self) -> bool {
        fn leaders(topic: &TopicInfo) -> impl Iterator<Item = (Option<NodeId>, Option<i32>)> {
            topic.partitions.iter().map(|p| (p.leader, p.leader_epoch))
        }
        self.id == other.id && leaders(self).eq(leaders(other))
    }

    /// Whether both snapshots are equal, except for the time of the last use.
    pub(crate) fn says_the_same(&self, other: &Self) -> bool {
        self.id == other.id
            && self.is_internal == other.is_internal
            && self.partitions == other.partitions
    }
}

/// Records a use of a topic.
pub(crate) fn touch(last_used: &AtomicU64, now: Instant) {
    let known = last_used.load(Ordering::Relaxed);
    if now.as_nanos() >= known.saturating_add(TOUCH_RESOLUTION_NANOS) {
        last_used.store(now.as_nanos(), Ordering::Relaxed);
    }
}

/// A partition with its leader and replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartitionInfo {
    /// The topic's name.
    pub topic: Arc<str>,
    /// The partition's id.
    pub partition: i32,
    /// The leader. `None` during an election, or if the leader is not in the list of brokers.
    pub leader: Option<NodeId>,
    /// The leader epoch. `None` for brokers before Metadata version 9, whose epochs are not
    /// reliable.
    pub leader_epoch: Option<i32>,
    /// The brokers with a replica.
    pub replicas: Arc<[NodeId]>,
    /// The in-sync replicas.
    pub isr: Arc<[NodeId]>,
    /// The offline replicas.
    pub offline_replicas: Arc<[NodeId]>,
}

impl PartitionInfo {
    /// A partition without any information. It exists because the response has partitions with
    /// higher numbers.
    pub(crate) fn unknown(topic: Arc<str>, partition: i32) -> Self {
        let none: Arc<[NodeId]> = Arc::from([]);
        Self {
            topic,
            partition,
            leader: None,
            leader_epoch: None,
            replicas: Arc::clone(&none),
            isr: Arc::clone(&none),
            offline_replicas: none,
        }
    }
}

/// A partition: the name of its topic and its number.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicPartition {
    /// The topic's name.
    pub topic: Arc<str>,
    /// The partition's id.
    pub partition: i32,
}

impl TopicPartition {
    /// The partition of this topic.
    pub fn new(topic: impl IntoTopicName, partition: i32) -> Self {
        Self { topic: topic.into_topic_name(), partition }
    }
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// A string that can be passed as the name of a topic, such as a `&str`, a `String` or a `&String`.
///
/// An `Arc<str>`, such as the topic of a consumed record, is shared. All other strings are copied.
// `Into<Arc<str>>` would refuse a `&String`, and `AsRef<str>` would copy an `Arc<str>` for each
// record.
pub trait IntoTopicName {
    /// Returns the name as a shared string.
    fn into_topic_name(self) -> Arc<str>;
}

impl IntoTopicName for Arc<str> {
    #[inline]
    fn into_topic_name(self) -> Arc<str> {
        self
    }
}

impl IntoTopicName for &Arc<str> {
    #[inline]
    fn into_topic_name(self) -> Arc<str> {
        Arc::clone(self)
    }
}

macro_rules! copy_into_topic_name {
    ($($string:ty),*) => {
        $(impl IntoTopicName for $string {
            fn into_topic_name(self) -> Arc<str> {
                Arc::from(&self[..])
            }
        })*
    };
}
copy_into_topic_name!(&str, &&str, String, &String, Box<str>, Cow<'_, str>);
