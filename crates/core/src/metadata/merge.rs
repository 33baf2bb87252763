//! Builds the next snapshot from the previous one and a metadata response (behaviours metadata_05,
//! metadata_08, metadata_09 and metadata_14).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use milena_protocol::messages::{
    MetadataResponse, MetadataResponsePartition, MetadataResponseTopic,
};
use milena_protocol::{ErrorCode, Uuid};

use super::answers::{RequestMark, TopicAnswer, TopicAnswers};
use super::stale_metadata_guard::{ResponseSource, UnconfirmedChanges};
use super::{RefreshReason, WantedTopics};
use crate::cluster::{Cluster, Node, PartitionInfo, Removal, TopicInfo};
use crate::network::NodeId;
use crate::sync::AtomicU64;

/// From this Metadata version on, the leader epochs in responses are reliable (KAFKA-9212).
const RELIABLE_EPOCHS_FROM: i16 = 9;

/// After this many consecutive responses with an older leader epoch, the client accepts the older
/// epoch. A single such response usually comes from a broker that lags behind. But if the cluster
/// was restored from a backup, its epochs stay below the known one forever.
const OLDER_EPOCH_RESPONSES_MAX: u32 = 5;

/// After this many consecutive UNKNOWN_TOPIC_OR_PARTITION errors, the client removes a known topic.
/// A single error may come from a broker that has not yet seen the topic's creation.
const UNKNOWN_TOPIC_RESPONSES_MAX: u32 = 2;

/// The maximum number of partitions that one response may add by leaving gaps in the partition ids.
/// Kafka numbers partitions without gaps, so a gap is an error of the broker, and must not make the
/// client allocate much memory.
const GAP_PARTITIONS_MAX: usize = 10_000;

/// The result of a merge.
#[derive(Debug)]
pub(super) struct Merged {
    pub(super) cluster: Cluster,
    pub(super) topic_errors: BTreeMap<Arc<str>, ErrorCode>,
    pub(super) answers: TopicAnswers,
    /// The topics to request again, with the reason.
    pub(super) ask_again: Vec<(Arc<str>, RefreshReason)>,
    /// The differences from the previous snapshot.
    pub(super) change: MetadataChange,
    /// Whether the response changed anything.
    pub(super) progress: bool,
}

impl Merged {
    /// Whether a part of the response was ignored, because it contradicts the view.
    pub(super) fn has_unconfirmed_changes(&self) -> bool {
        self.has_contradiction(&self.ask_again)
    }

    /// Whether one of these topics is requested again because the response contradicts the view.
    fn has_contradiction(&self, ask_again: &[(Arc<str>, RefreshReason)]) -> bool {
        ask_again.iter().any(|(topic, reason)| match reason {
            RefreshReason::OlderEpoch | RefreshReason::OtherTopicId => true,
            RefreshReason::ResponseError(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {
                self.cluster.topic(topic).is_some()
            }
            _ => false,
        })
    }

    fn remove_topic(&mut self, name: &Arc<str>, why: Removal) {
        if self.cluster.topic(name).is_some() {
            self.change.topics.insert(Arc::clone(name));
        }
        self.cluster.remove_topic(name, why);
    }

    fn retain_topics(&mut self, keep: impl Fn(&str) -> bool) {
        let Self { cluster, change, .. } = self;
        cluster.retain_topics(|topic| {
            let keeps = keep(&topic.name);
            if !keeps {
                change.topics.insert(Arc::clone(&topic.name));
            }
            keeps
        });
    }
}

/// Whether the response has fewer partitions than the view, and no new topic id explains that.
///
/// Without topic ids, nothing else shows that a topic was recreated. With the same id, the broker
/// usually lags behind. But during a rolling upgrade the view can be wrong too: an old broker,
/// which sends no ids, may have added the partitions of a deleted topic to it.
fn has_fewer_partitions(known: &TopicInfo, response: &MetadataResponseTopic) -> bool {
    let may_be_same_topic =
        known.id.is_zero() || response.topic_id.is_zero() || known.id == response.topic_id;
    may_be_same_topic && (1..known.partitions.len()).contains(&response.partitions.len())
}

/// The brokers in a response.
struct ReportedNodes {
    nodes: BTreeMap<NodeId, Arc<Node>>,
    /// Whether the previous snapshot has the same brokers, with the same addresses and racks.
    same_nodes: bool,
}

/// The inputs of one merge.
pub(super) struct Merge<'a> {
    /// The topics that the client uses. `None` for all topics of the cluster.
    pub(super) wanted: Option<&'a WantedTopics>,
    pub(super) unconfirmed: &'a mut UnconfirmedChanges,
    pub(super) old: &'a Cluster,
    pub(super) old_errors: &'a BTreeMap<Arc<str>, ErrorCode>,
    pub(super) old_answers: &'a TopicAnswers,
    pub(super) request: RequestMark,
    pub(super) source: ResponseSource,
    pub(super) api_version: i16,
    pub(super) partial: bool,
}

impl Merge<'_> {
    pub(super) fn run(mut self, response: &MetadataResponse) -> Merged {
        let ReportedNodes { nodes, same_nodes } = self.nodes(response);
        let id = response
            .cluster_id
            .as_deref()
            .map(Arc::from)
            .or_else(|| self.old.cluster_id().cloned());
        let controller = (response.controller_id >= 0).then_some(response.controller_id);
        let mut merged = Merged {
            cluster: Cluster::without_topics(id, nodes, controller).with_topics_of(self.old),
            topic_errors: self.old_errors.clone(),
            answers: self.old_answers.clone(),
            ask_again: Vec::new(),
            change: MetadataChange { nodes_changed: !same_nodes, ..MetadataChange::default() },
            progress: !same_nodes || self.old.is_bootstrap(),
        };
        self.drop_unwanted(response, &mut merged);

        let mut gaps_left = GAP_PARTITIONS_MAX;
        for topic in &response.topics {
            let Some(name) = topic.name.as_deref().and_then(|name| self.intern(name)) else {
                continue;
            };
            if self.old_answers.is_superseded(&name, self.request) {
                continue;
            }

            let of_other_topics = merged.ask_again.len();
            if topic.error_code.is_ok() {
                self.merge_topic(Arc::clone(&name), topic, &mut gaps_left, &mut merged);
            } else {
                self.merge_error(&name, topic.error_code, &mut merged);
            }

            let is_accepted = !merged.has_contradiction(&merged.ask_again[of_other_topics..]);
            let answer = TopicAnswer { request: self.request, source: self.source, is_accepted };
            merged.answers.record(name, answer);
        }

        if !same_nodes {
            let Merged { cluster, change, .. } = &mut merged;
            change.topics.extend(drop_unknown_leaders(cluster));
        }

        self.unconfirmed.former_ids.end_response();
        merged
    }

    fn nodes(&self, response: &MetadataResponse) -> ReportedNodes {
        let mut nodes = BTreeMap::new();
        let mut same_nodes = response.brokers.len() == self.old.nodes().len();

        for broker in &response.brokers {
            // A broker with an invalid port cannot be reached: ignore it.
            let Ok(port) = u16::try_from(broker.port) else { continue };
            let rack = broker.rack.as_deref();
            let known = self.old.node(broker.node_id).filter(|known| {
                *known.host == *broker.host && known.port == port && known.rack.as_deref() == rack
            });
            same_nodes &= known.is_some();

            let node = known.cloned().unwrap_or_else(|| {
                Arc::new(Node {
                    id: broker.node_id,
                    host: broker.host.as_str().into(),
                    port,
                    rack: rack.map(Arc::from),
                })
            });
            nodes.insert(broker.node_id, node);
        }

        ReportedNodes { nodes, same_nodes }
    }

    /// Returns the topic name as an `Arc` that the client already has, if possible. `None` if the
    /// client does not use the topic.
    fn intern(&self, name: &str) -> Option<Arc<str>> {
        match self.wanted {
            Some(wanted) => wanted.entry(name).map(|(name, _)| Arc::clone(name)),
            None => Some(
                self.old.topic(name).map_or_else(|| name.into(), |topic| Arc::clone(&topic.name)),
            ),
        }
    }

    /// Removes the topics that the client no longer uses or, if it wants all topics, those that the
    /// response lacks. This is skipped after a partial request, so that a response for a few topics
    /// does not cost a pass over all of them.
    fn drop_unwanted(&mut self, response: &MetadataResponse, merged: &mut Merged) {
        if self.partial {
            return;
        }

        let before = merged.cluster.topic_count();
        let named: BTreeSet<&str> = match self.wanted {
            Some(_) => BTreeSet::new(),
            None => response.topics.iter().filter_map(|topic| topic.name.as_deref()).collect(),
        };
        let keeps = |topic: &str| match self.wanted {
            Some(wanted) => wanted.contains(topic),
            None => named.contains(topic) || self.old_answers.is_superseded(topic, self.request),
        };

        merged.retain_topics(keeps);
        merged.topic_errors.retain(|topic, _| keeps(topic));
        merged.answers.record_full(self.request, keeps);
        self.unconfirmed.older_epochs.retain(|(topic, _), _| keeps(topic));
        self.unconfirmed.unknown_topics.retain(|topic, _| keeps(topic));
        self.unconfirmed.fewer_partitions.retain(|topic, _| keeps(topic));
        self.unconfirmed.former_ids.retain_topics(keeps);

        merged.progress |= merged.cluster.topic_count() != before;
    }

    fn merge_error(&mut self, name: &Arc<str>, code: ErrorCode, merged: &mut Merged) {
        merged.progress |= merged.topic_errors.insert(Arc::clone(name), code) != Some(code);

        match code {
            ErrorCode::TOPIC_AUTHORIZATION_FAILED => {
                merged.remove_topic(name, Removal::Unauthorized);
            }
            ErrorCode::INVALID_TOPIC_EXCEPTION => merged.remove_topic(name, Removal::Invalid),
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION if merged.cluster.topic(name).is_some() => {
                let confirmation =
                    self.unconfirmed.unknown_topics.entry(Arc::clone(name)).or_default();
                if confirmation.confirm(self.source, UNKNOWN_TOPIC_RESPONSES_MAX) {
                    self.unconfirmed.unknown_topics.remove(name);
                    merged.remove_topic(name, Removal::Gone);
                }
            }
            // The topic may have been unauthorized so far.
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => merged.remove_topic(name, Removal::Gone),
            _ => {}
        }

        if let Some(removed) = self.old.topic(name)
            && merged.cluster.topic(name).is_none()
        {
            self.unconfirmed.former_ids.add(removed);
        }

        if code.is_retriable() {
            merged.ask_again.push((Arc::clone(name), RefreshReason::ResponseError(code)));
        }
    }

    fn merge_topic(
        &mut self,
        name: Arc<str>,
        response: &MetadataResponseTopic,
        gaps_left: &mut usize,
        merged: &mut Merged,
    ) {
        merged.progress |= merged.topic_errors.remove(&name).is_some();
        self.unconfirmed.unknown_topics.remove(&name);

        let cached = self.old.topic(&name);
        if self.unconfirmed.former_ids.awaits_confirmation(
            &name,
            cached.map(|known| known.id),
            response.topic_id,
            self.source,
        ) {
            return merged.ask_again.push((name, RefreshReason::OtherTopicId));
        }

        let mut has_shrunk = false;
        match cached.filter(|known| has_fewer_partitions(known, response)) {
            None => drop(self.unconfirmed.fewer_partitions.remove(&name)),
            Some(_) if self.confirm_fewer_partitions(&name) => has_shrunk = true,
            // The topic id matches, so we can use the response's leaders while the lower partition
            // count is still unconfirmed.
            Some(known) if !known.id.is_zero() && known.id == response.topic_id => {}
            Some(_) => return merged.ask_again.push((name, RefreshReason::OtherTopicId)),
        }

        if let Some(known) = cached
            && !has_shrunk
            && self.is_unchanged(known, response, &merged.cluster)
        {
            // Insert the topic although it is unchanged, because that clears an earlier
            // authorization or name error.
            return merged.cluster.insert_topic(Arc::clone(known));
        }

        let is_recreated = !response.topic_id.is_zero()
            && cached.is_some_and(|old| !old.id.is_zero() && old.id != response.topic_id);
        if is_recreated && let Some(replaced) = cached {
            self.unconfirmed.former_ids.add(replaced);
        }

        // The partitions and leader epochs of a deleted topic say nothing about its successor.
        let base = if is_recreated || has_shrunk { None } else { cached };
        let partitions = self.merge_partitions(&name, base, response, gaps_left, merged);

        // An old broker sends no topic ids, so the known id stays.
        let id = match base {
            Some(old) if response.topic_id.is_zero() => old.id,
            _ => response.topic_id,
        };
        self.keep_or_replace(cached, name, id, response.is_internal, partitions, merged);
    }

    /// Returns the partitions of `base`, updated and extended with those of the response.
    /// `gaps_left` is the unused part of [`GAP_PARTITIONS_MAX`].
    fn merge_partitions(
        &mut self,
        name: &Arc<str>,
        base: Option<&Arc<TopicInfo>>,
        response: &MetadataResponseTopic,
        gaps_left: &mut usize,
        merged: &mut Merged,
    ) -> Vec<PartitionInfo> {
        let mut partitions = base.map_or_else(Vec::new, |topic| topic.partitions.clone());
        let expected = partitions.len().max(response.partitions.len());
        partitions.reserve(expected - partitions.len());

        let mut ask_again = None;
        for partition in &response.partitions {
            let Ok(index) = usize::try_from(partition.partition_index) else { continue };
            // The number of partitions that this id adds beyond those that we expect. For example,
            // id 9 in a response with 3 partitions of a new topic adds 7.
            let gap = index.saturating_sub(expected.saturating_sub(1).max(partitions.len()));
            if gap > *gaps_left {
                tracing::warn!(
                    topic = %name,
                    partition = index,
                    "ignoring a partition whose id is far above the others"
                );
                continue;
            }
            *gaps_left -= gap;

            for missing in partitions.len()..=index {
                let id = i32::try_from(missing).unwrap_or(i32::MAX);
                partitions.push(PartitionInfo::unknown(Arc::clone(name), id));
            }
            let reason = self.merge_partition(&merged.cluster, &mut partitions[index], partition);
            ask_again = ask_again.or(reason);
        }

        if let Some(reason) = ask_again {
            merged.ask_again.push((Arc::clone(name), reason));
        }
        partitions
    }

    /// Counts a response with fewer partitions. Returns whether to believe it.
    fn confirm_fewer_partitions(&mut self, name: &Arc<str>) -> bool {
        let confirmation = self.unconfirmed.fewer_partitions.entry(Arc::clone(name)).or_default();
        let is_confirmed = confirmation.confirm(self.source, OLDER_EPOCH_RESPONSES_MAX);
        if is_confirmed {
            self.unconfirmed.fewer_partitions.remove(name);
        }
        is_confirmed
    }

    /// Whether the response equals the known metadata of a topic, and no further refresh is needed.
    /// Then nothing is copied.
    fn is_unchanged(
        &self,
        known: &TopicInfo,
        response: &MetadataResponseTopic,
        cluster: &Cluster,
    ) -> bool {
        let is_partition_unchanged = |response: &MetadataResponsePartition| {
            known.partition(response.partition_index).is_some_and(|known| {
                known.leader == Some(response.leader_id)
                    && cluster.node(response.leader_id).is_some()
                    && known.leader_epoch == self.epoch(response)
                    && *known.replicas == *response.replica_nodes
                    && *known.isr == *response.isr_nodes
                    && *known.offline_replicas == *response.offline_replicas
                    && !response.error_code.is_invalid_metadata()
            })
        };

        self.unconfirmed.older_epochs.is_empty()
            && (response.topic_id.is_zero() || response.topic_id == known.id)
            && response.is_internal == known.is_internal
            && self.clock(&known.name).is_none_or(|clock| known.is_used_at(clock))
            && response.partitions.iter().all(is_partition_unchanged)
    }

    /// The shared cell that holds the time of the topic's last use, on which its expiry depends.
    /// `None` if all topics are requested.
    fn clock(&self, topic: &str) -> Option<&Arc<AtomicU64>> {
        self.wanted?.entry(topic).map(|(_, clock)| clock)
    }

    /// The partition's leader epoch, if it is reliable.
    fn epoch(&self, response: &MetadataResponsePartition) -> Option<i32> {
        let reliable = self.api_version >= RELIABLE_EPOCHS_FROM && response.leader_epoch >= 0;
        reliable.then_some(response.leader_epoch)
    }

    /// Puts the topic into the new snapshot. If nothing in it has changed, the cached `Arc` is
    /// reused.
    fn keep_or_replace(
        &self,
        cached: Option<&Arc<TopicInfo>>,
        name: Arc<str>,
        id: Uuid,
        is_internal: bool,
        partitions: Vec<PartitionInfo>,
        merged: &mut Merged,
    ) {
        let mut topic = TopicInfo::new(name, id, is_internal, partitions);
        let clock = self.clock(&topic.name);

        let same = cached.filter(|old| {
            old.says_the_same(&topic) && clock.is_none_or(|clock| old.is_used_at(clock))
        });
        if let Some(same) = same {
            // Insert the topic although it is unchanged, because that clears an earlier
            // authorization or name error.
            merged.cluster.insert_topic(Arc::clone(same));
            return;
        }

        merged.progress |= cached.is_none_or(|old| !old.led_the_same(&topic));
        if cached.is_none_or(|old| !old.says_the_same(&topic)) {
            merged.change.topics.insert(Arc::clone(&topic.name));
        }

        if let Some(clock) = clock {
            topic = topic.used_at(Arc::clone(clock));
        }
        merged.cluster.insert_topic(Arc::new(topic));
    }

    /// Updates a partition from the response, unless the response is older. Returns a reason to
    /// request the topic again, if there is one.
    fn merge_partition(
        &mut self,
        cluster: &Cluster,
        known: &mut PartitionInfo,
        response: &MetadataResponsePartition,
    ) -> Option<RefreshReason> {
        let epoch = self.epoch(response);
        let older = matches!((epoch, known.leader_epoch), (Some(new), Some(old)) if new < old);
        if older && self.awaits_epoch_confirmation(known) {
            return Some(RefreshReason::OlderEpoch);
        }
        if !self.unconfirmed.older_epochs.is_empty() {
            self.unconfirmed.older_epochs.remove(&(Arc::clone(&known.topic), known.partition));
        }

        // A leader that is not among the brokers of the response cannot be used.
        known.leader = Some(response.leader_id).filter(|id| cluster.node(*id).is_some());
        known.leader_epoch = epoch;
        replace(&mut known.replicas, &response.replica_nodes);

        // Usually all replicas are in sync, and then both lists share one allocation.
        if *response.isr_nodes == *known.replicas {
            known.isr = Arc::clone(&known.replicas);
        } else {
            replace(&mut known.isr, &response.isr_nodes);
        }
        replace(&mut known.offline_replicas, &response.offline_replicas);

        if response.error_code.is_invalid_metadata() {
            return Some(RefreshReason::ResponseError(response.error_code));
        }
        known.leader.is_none().then_some(RefreshReason::UnknownLeader)
    }

    /// Counts a response with an older leader epoch. Returns whether to ignore it.
    fn awaits_epoch_confirmation(&mut self, known: &PartitionInfo) -> bool {
        let confirmation = self
            .unconfirmed
            .older_epochs
            .entry((Arc::clone(&known.topic), known.partition))
            .or_default();
        !confirmation.confirm(self.source, OLDER_EPOCH_RESPONSES_MAX)
    }
}

/// Updates a list of replicas. Allocates only if it has changed.
fn replace(known: &mut Arc<[NodeId]>, response: &[NodeId]) {
    if **known != *response {
        *known = response.into();
    }
}

/// Removes the leader of partitions whose leader is no longer among the brokers, even for topics
/// that are not in the response. Returns the changed topics.
pub(super) fn drop_unknown_leaders(cluster: &mut Cluster) -> Vec<Arc<str>> {
    let stranded: Vec<Arc<str>> = cluster
        .topics()
        .filter(|topic| {
            topic.partitions.iter().any(|p| p.leader.is_some_and(|id| cluster.node(id).is_none()))
        })
        .map(|topic| Arc::clone(&topic.name))
        .collect();

    let nodes: BTreeSet<NodeId> = cluster.nodes().map(|node| node.id).collect();
    for name in &stranded {
        if let Some(topic) = cluster.topic_mut(name) {
            for partition in &mut topic.partitions {
                partition.leader = partition.leader.filter(|id| nodes.contains(id));
            }
            topic.index_available();
        }
    }

    stranded
}

/// The changes since the last call of `take_change`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MetadataChange {
    /// Topics that were added or removed, or have a new id, partition, leader or replica.
    pub topics: BTreeSet<Arc<str>>,
    /// Whether brokers were added or removed, or have a new address.
    pub nodes_changed: bool,
}

impl MetadataChange {
    pub(super) fn is_empty(&self) -> bool {
        self.topics.is_empty() && !self.nodes_changed
    }

    pub(super) fn add_topic(&mut self, topic: &str) {
        if !self.topics.contains(topic) {
            self.topics.insert(topic.into());
        }
    }

    pub(super) fn add(&mut self, later: Self) {
        self.topics.extend(later.topics);
        self.nodes_changed |= later.nodes_changed;
    }
}
