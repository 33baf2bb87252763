//! [`ClusterSnapshot`]: the metadata of the last poll, with its counts and its changes. It does no
//! I/O.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use milena::metadata::{Cluster, PartitionInfo, TopicInfo};
use serde::Serialize;
use serde_json::{Value, json};

use super::health::{Health, counted};

const MAX_CHANGES: usize = 20;
/// How many changed topics one poll reports by name. The others are only counted.
const MAX_NAMED_TOPICS: usize = 5;
const MAX_MAP_SQUARES: usize = 36;
const MAX_SUMMARY_TOPICS: usize = 20;

#[derive(Default, Clone)]
pub(crate) struct ClusterSnapshot {
    /// `None` until a broker has answered.
    pub(crate) metadata: Option<Arc<Cluster>>,
    pub(crate) updated_at: Option<i64>,
    /// Sorted so that topics with problems come first, and then by name.
    pub(crate) topics: Vec<TopicHealth>,
    pub(crate) brokers: BTreeMap<i32, BrokerRow>,
    pub(crate) outage: Option<ClusterOutage>,
    pub(crate) health: Health,
    /// Times with a text, newest first.
    changes: VecDeque<(i64, String)>,
}

/// No broker answers.
#[derive(Clone, Serialize)]
pub(crate) struct ClusterOutage {
    pub(crate) since: i64,
    pub(crate) next_try_at: i64,
    /// The failure of each address.
    pub(crate) attempts: BTreeMap<String, String>,
}

#[derive(Default, Clone, Serialize)]
pub(crate) struct BrokerRow {
    pub(crate) id: i32,
    address: Option<String>,
    rack: Option<Arc<str>>,
    controller: bool,
    pub(crate) away_since: Option<i64>,
    leads: usize,
    replicas: usize,
    in_sync: usize,
    /// The faults of an embedded cluster, `no answer` and `disk offline`.
    pub(crate) faults: Vec<String>,
}

#[derive(Clone)]
pub(crate) struct TopicHealth {
    pub(crate) info: Arc<TopicInfo>,
    leaderless: usize,
    pub(crate) under_replicated: usize,
}

const UNDER_REPLICATED: u8 = 1;
const LEADERLESS: u8 = 2;

/// Returns [`LEADERLESS`], [`UNDER_REPLICATED`], or 0 for a healthy partition. The page receives
/// these numbers.
pub(crate) fn severity(partition: &PartitionInfo) -> u8 {
    if partition.leader.is_none() {
        LEADERLESS
    } else if partition.isr.len() < partition.replicas.len() {
        UNDER_REPLICATED
    } else {
        0
    }
}

impl TopicHealth {
    pub(crate) fn of(info: &Arc<TopicInfo>) -> Self {
        let count =
            |level| info.partitions.iter().filter(|partition| severity(partition) == level).count();
        Self {
            info: Arc::clone(info),
            leaderless: count(LEADERLESS),
            under_replicated: count(UNDER_REPLICATED),
        }
    }

    pub(crate) fn has_problems(&self) -> bool {
        self.leaderless + self.under_replicated > 0
    }

    pub(crate) fn to_json(&self) -> Value {
        let mut squares: Vec<_> = self
            .info
            .partitions
            .iter()
            .map(|partition| (partition.leader, severity(partition)))
            .collect();

        // The page draws one square for each partition. If not all fit, keep the worst ones.
        if squares.len() > MAX_MAP_SQUARES {
            squares.sort_by_key(|(_, severity)| Reverse(*severity));
            squares.truncate(MAX_MAP_SQUARES);
        }

        json!({
            "name": self.info.name,
            "internal": self.info.is_internal,
            "partitions": self.info.partitions.len(),
            "replicas": self.info.partitions.first().map(|partition| partition.replicas.len()),
            "leaderless": self.leaderless,
            "under_replicated": self.under_replicated,
            "map": squares,
        })
    }
}

impl ClusterSnapshot {
    pub(crate) fn topic(&self, name: &str) -> Option<&Arc<TopicInfo>> {
        self.metadata.as_ref()?.topic(name)
    }

    pub(crate) fn partitions(&self) -> impl Iterator<Item = &PartitionInfo> {
        self.topics.iter().flat_map(|topic| &topic.info.partitions)
    }

    /// Returns the snapshot that follows this one.
    pub(crate) fn next(&self, metadata: Arc<Cluster>, now: i64) -> Self {
        let mut topics: Vec<_> = metadata.topics().map(TopicHealth::of).collect();
        topics.sort_by_cached_key(|topic| {
            (topic.leaderless == 0, topic.under_replicated == 0, Arc::clone(&topic.info.name))
        });

        let mut next = Self {
            topics,
            updated_at: Some(now),
            changes: self.changes.clone(),
            ..Self::default()
        };
        next.brokers = self.next_brokers(&metadata, now);

        next.health = Health {
            brokers: next.brokers.len(),
            away: next
                .brokers
                .values()
                .filter(|broker| broker.away_since.is_some())
                .map(|broker| broker.id)
                .collect(),
            partitions: next.partitions().count(),
            leaderless: next.topics.iter().map(|topic| topic.leaderless).sum(),
            under_replicated: next.topics.iter().map(|topic| topic.under_replicated).sum(),
            last_replica: next
                .partitions()
                .filter(|partition| {
                    severity(partition) == UNDER_REPLICATED && partition.isr.len() == 1
                })
                .count(),
            ..Health::default()
        };
        next.metadata = Some(metadata);

        if self.metadata.is_some() {
            let changes =
                [self.broker_changes(&next), self.topic_changes(&next), self.leader_changes(&next)];
            for text in changes.concat() {
                next.changes.push_front((now, text));
            }
            next.changes.truncate(MAX_CHANGES);
        }
        next
    }

    /// Builds the new list of brokers. One that has replicas but is missing from the metadata is
    /// shown as away.
    fn next_brokers(&self, metadata: &Cluster, now: i64) -> BTreeMap<i32, BrokerRow> {
        let mut brokers = BTreeMap::new();
        for node in metadata.nodes() {
            let controller =
                metadata.controller().is_some_and(|controller| controller.id == node.id);
            let address = Some(format!("{}:{}", node.host, node.port));
            brokers.insert(
                node.id,
                BrokerRow {
                    id: node.id,
                    address,
                    rack: node.rack.clone(),
                    controller,
                    ..BrokerRow::default()
                },
            );
        }

        for partition in metadata.topics().flat_map(|topic| &topic.partitions) {
            for &id in partition.replicas.iter() {
                let broker = brokers.entry(id).or_insert_with(|| {
                    let BrokerRow { address, rack, away_since, .. } =
                        self.brokers.get(&id).cloned().unwrap_or_default();
                    BrokerRow {
                        id,
                        address,
                        rack,
                        away_since: away_since.or(Some(now)),
                        ..BrokerRow::default()
                    }
                });
                broker.replicas += 1;
                broker.in_sync +=
                    usize::from(partition.leader.is_some() && partition.isr.contains(&id));
                broker.leads += usize::from(partition.leader == Some(id));
            }
        }
        brokers
    }

    fn broker_changes(&self, next: &Self) -> Vec<String> {
        let serves = |snapshot: &Self, id: i32| {
            snapshot.brokers.get(&id).is_some_and(|broker| broker.away_since.is_none())
        };
        let gone = self.brokers.keys().filter(|id| serves(self, **id) && !serves(next, **id));
        let joined = next.brokers.keys().filter(|id| !serves(self, **id) && serves(next, **id));

        gone.map(|id| format!("Broker {id} left the cluster"))
            .chain(joined.map(|id| format!("Broker {id} joined the cluster")))
            .collect()
    }

    fn topic_changes(&self, next: &Self) -> Vec<String> {
        let deleted = self.topics.iter().filter(|topic| next.topic(&topic.info.name).is_none());
        let grown = next.topics.iter().filter_map(|TopicHealth { info, .. }| {
            let verb = match self.topic(&info.name) {
                _ if info.is_internal => return None,
                None => "created,",
                Some(old) if old.partitions.len() != info.partitions.len() => "now has",
                Some(_) => return None,
            };
            Some(format!(
                "Topic {} {verb} {}",
                info.name,
                counted(info.partitions.len(), "partition")
            ))
        });

        let mut all =
            deleted.map(|topic| format!("Topic {} deleted", topic.info.name)).chain(grown);
        let mut named: Vec<_> = all.by_ref().take(MAX_NAMED_TOPICS).collect();
        let more = all.count();
        if more > 0 {
            named.push(format!("{} changed", counted(more, "more topic")));
        }
        named
    }

    fn leader_changes(&self, next: &Self) -> Vec<String> {
        let mut moves: BTreeMap<_, usize> = BTreeMap::new();
        for topic in &next.topics {
            let old = self.topic(&topic.info.name).into_iter().flat_map(|old| &old.partitions);
            for (old, new) in
                old.zip(&topic.info.partitions).filter(|(old, new)| old.leader != new.leader)
            {
                *moves.entry((old.leader, new.leader)).or_default() += 1;
            }
        }

        let texts = moves.into_iter().map(|(leaders, count)| match leaders {
            (Some(old), Some(new)) => {
                format!("{} moved from {old} to {new}", counted(count, "leader"))
            }
            (None, Some(new)) => {
                format!("{} got broker {new} as leader", counted(count, "partition"))
            }
            (_, None) => format!("{} lost the leader", counted(count, "partition")),
        });
        texts.collect()
    }

    pub(crate) fn to_json(&self) -> Value {
        let shown =
            || self.topics.iter().filter(|topic| !topic.info.is_internal || topic.has_problems());
        json!({
            "id": self.metadata.as_ref().and_then(|metadata| metadata.cluster_id()),
            "updated_at": self.updated_at,
            "outage": self.outage,
            "health": self.updated_at.map(|_| self.health.to_json()),
            "brokers": self.brokers.values().collect::<Vec<_>>(),
            "topic_count": self.topics.len(),
            "partition_count": self.health.partitions,
            "topics": shown().take(MAX_SUMMARY_TOPICS).map(TopicHealth::to_json).collect::<Value>(),
            "more_topics": shown().count().saturating_sub(MAX_SUMMARY_TOPICS),
            "changes": self.changes,
        })
    }
}
