//! [`ClusterState`]: the stored state of a cluster: topics, replicas, leaders.

use std::collections::BTreeMap;
use std::sync::Arc;

use milena_protocol::Uuid;
use serde::{Deserialize, Serialize};

use crate::metadata_cache::NO_LEADER;

/// The state of a cluster as written to disk.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ClusterState {
    /// The cluster's id.
    pub cluster_id: String,
    /// Increases with each election of a controller.
    pub controller_epoch: i32,
    /// The [registered brokers](Self::registered_brokers), each with the last epoch that a
    /// controller has seen. It shows which brokers restarted while there was no controller, and
    /// whether a broker returns with the logs that it had then.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub broker_epochs: BTreeMap<i32, i64>,
    /// The topics by name.
    pub topics: BTreeMap<String, Arc<TopicState>>,
    /// Topics that are being deleted. Clients do not see them, but some live brokers still have to
    /// delete their logs.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub deleting: BTreeMap<String, Arc<TopicState>>,
}

impl ClusterState {
    /// Creates the state of a new cluster.
    #[must_use]
    pub fn new(cluster_id: String) -> Self {
        Self { cluster_id, ..Self::default() }
    }

    /// The brokers that belong to the cluster, alive or not, in the order of their ids.
    ///
    /// As in KRaft, a broker that is down is only *fenced*: it stays registered until
    /// UnregisterBroker removes it. The size of the cluster is the number of registered brokers. If
    /// only live brokers counted, an internal topic that is created during a short outage would
    /// keep a lower replication factor forever.
    pub fn registered_brokers(&self) -> impl Iterator<Item = i32> {
        self.broker_epochs.keys().copied()
    }

    /// Whether the broker is one of the [registered brokers](Self::registered_brokers).
    pub fn is_registered(&self, broker: i32) -> bool {
        self.broker_epochs.contains_key(&broker)
    }

    /// Finds a topic by its id.
    pub fn topic_by_id(&self, id: Uuid) -> Option<(&String, &Arc<TopicState>)> {
        self.topics.iter().find(|(_, topic)| topic.id == id)
    }

    /// Finds a topic to change it. Copies it if an earlier state shares it.
    pub(crate) fn topic_mut(&mut self, name: &str) -> Option<&mut TopicState> {
        self.topics.get_mut(name).map(Arc::make_mut)
    }

    /// Finds a partition by topic name and number.
    pub fn partition(&self, topic: &str, number: i32) -> Option<&PartitionRegistration> {
        self.topics.get(topic)?.partition(number)
    }

    /// Whether the replica is assigned to `broker`. A broker must delete a log that is not assigned
    /// to it. Such a log remains if the broker was offline when the replica was moved or the topic
    /// was deleted.
    pub fn assigns(&self, topic: &str, id: Uuid, number: i32, broker: i32) -> bool {
        let topic = self.topics.get(topic).filter(|topic| topic.id == id);
        let partition = topic.and_then(|topic| topic.partition(number));
        partition.is_some_and(|partition| partition.replicas.contains(&broker))
    }
}

/// A topic.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct TopicState {
    /// Its id.
    #[serde(with = "uuid_text")]
    pub id: Uuid,
    /// The settings of the topic, without the broker's defaults.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub configs: BTreeMap<String, String>,
    /// The partitions, indexed by number.
    pub partitions: Vec<PartitionRegistration>,
}

impl TopicState {
    /// Finds a partition by its number.
    pub fn partition(&self, number: i32) -> Option<&PartitionRegistration> {
        self.partitions.get(usize::try_from(number).ok()?)
    }
}

/// A partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionRegistration {
    /// All replicas; the first one is the preferred leader. During a reassignment: the target
    /// replicas, followed by those that will be removed.
    pub replicas: Vec<i32>,
    /// The in-sync replicas: a subset of `replicas`. Empty if the last ones may have lost records.
    pub isr: Vec<i32>,
    /// The leader: a member of `isr`, or −1.
    pub leader: i32,
    /// Increases with each decision of the controller about the partition, even if only the ISR
    /// shrinks: brokers ignore a LeaderAndIsr without a higher epoch.
    pub leader_epoch: i32,
    /// Increases with each change, including those that the leader requests (Kafka:
    /// `partitionEpoch`, `zkVersion`).
    pub partition_epoch: i32,
    /// The replicas that a reassignment adds; a subset of `replicas`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub adding_replicas: Vec<i32>,
    /// The replicas that a reassignment removes; a subset of `replicas`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub removing_replicas: Vec<i32>,
    /// The eligible leader replicas (KIP-966): they have left the ISR, but the high watermark has
    /// not advanced since, so they still have all committed records. No broker's role depends on
    /// `elr` or `last_known_elr`, so a change of these lists needs no new epoch.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub elr: Vec<i32>,
    /// The replicas that would be in `isr` or `elr`, but may have lost records.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub last_known_elr: Vec<i32>,
}

impl PartitionRegistration {
    /// Creates a partition. All live replicas are in sync, and the first of them is the leader. The
    /// epochs are 0.
    pub(crate) fn new(replicas: Vec<i32>, is_alive: impl Fn(i32) -> bool) -> Self {
        let isr: Vec<i32> = replicas.iter().copied().filter(|id| is_alive(*id)).collect();
        let leader = isr.first().copied().unwrap_or(NO_LEADER);
        Self {
            isr: if isr.is_empty() { replicas.clone() } else { isr },
            replicas,
            leader,
            leader_epoch: 0,
            partition_epoch: 0,
            adding_replicas: Vec::new(),
            removing_replicas: Vec::new(),
            elr: Vec::new(),
            last_known_elr: Vec::new(),
        }
    }

    /// Returns the partition with a new leader and ISR, and increased epochs.
    pub(crate) fn with_leader(&self, leader: i32, isr: Vec<i32>) -> Self {
        Self {
            leader,
            isr,
            leader_epoch: self.leader_epoch + 1,
            partition_epoch: self.partition_epoch + 1,
            ..self.clone()
        }
    }

    /// Whether a reassignment is in progress.
    pub fn is_reassigning(&self) -> bool {
        !self.adding_replicas.is_empty() || !self.removing_replicas.is_empty()
    }

    /// The replicas after the reassignment.
    pub fn target_replicas(&self) -> Vec<i32> {
        let stays = |id: &i32| !self.removing_replicas.contains(id);
        self.replicas.iter().copied().filter(stays).collect()
    }

    /// The replicas before the reassignment.
    pub fn original_replicas(&self) -> Vec<i32> {
        let is_original = |id: &i32| !self.adding_replicas.contains(id);
        self.replicas.iter().copied().filter(is_original).collect()
    }
}

/// `min.insync.replicas`, but at most the number of replicas (Kafka: `Partition.effectiveMinIsr`).
pub(crate) fn effective_min_isr(min_insync_replicas: i32, replicas: &[i32]) -> usize {
    usize::try_from(min_insync_replicas).unwrap_or(0).min(replicas.len())
}

/// Returns each key whose value differs between the maps, with its value in `new`, or with `None`
/// if the key was removed. This is cheap for values in an `Arc` that both maps share, because only
/// the pointers are compared.
pub(crate) fn changed_entries<'a, K: Ord, V: Eq>(
    old: &'a BTreeMap<K, V>,
    new: &'a BTreeMap<K, V>,
) -> Vec<(&'a K, Option<&'a V>)> {
    let mut changed = Vec::new();
    if std::ptr::eq(old, new) {
        return changed;
    }

    // Both maps are sorted by key, so one pass over the two finds all differences.
    let mut old = old.iter().peekable();
    for (key, value) in new {
        while let Some((removed, _)) = old.next_if(|(old_key, _)| *old_key < key) {
            changed.push((removed, None));
        }

        let old_entry = old.next_if(|(old_key, _)| *old_key == key);
        let is_unchanged = old_entry.is_some_and(|(_, old_value)| old_value == value);
        if !is_unchanged {
            changed.push((key, Some(value)));
        }
    }

    changed.extend(old.map(|(removed, _)| (removed, None)));
    changed
}

mod uuid_text {
    use milena_protocol::Uuid;
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(id: &Uuid, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(id)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Uuid, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}
