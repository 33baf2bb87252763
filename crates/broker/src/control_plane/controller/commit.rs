//! Creates the requests for the changes of an event (Kafka: `ControllerBrokerRequestBatch`).

use std::collections::BTreeSet;
use std::sync::Arc;

use super::engine::{Batch, ControllerEngine, InFlightControlRequest, Partitions};
use super::{ControlBody, ControlRequest, ControlStamp, Effect, RequestId};
use crate::cluster_state::{PartitionRegistration, TopicState};
use crate::metadata_cache::{LEADER_DURING_DELETE, MetadataUpdate, PartitionUpdate, TopicUpdate};
use crate::replica_manager::{
    EPOCH_DURING_DELETE, LeaderAndIsr, LeaderAndIsrTopic, LiveLeader, StopReplica,
    StopReplicaPartition, StopReplicaTopic,
};

/// Partitions of one topic that go into a request.
struct SelectedPartitions<'a> {
    name: &'a str,
    topic: &'a TopicState,
    /// `None` selects all partitions of the topic.
    numbers: Option<&'a BTreeSet<i32>>,
}

impl<'a> SelectedPartitions<'a> {
    fn all(name: &'a str, topic: &'a TopicState) -> Self {
        Self { name, topic, numbers: None }
    }

    /// Returns the selected partitions with their numbers.
    fn partitions(&self) -> impl Iterator<Item = (i32, &'a PartitionRegistration)> {
        let is_selected =
            |number: &i32| self.numbers.is_none_or(|numbers| numbers.contains(number));
        (0i32..).zip(&self.topic.partitions).filter(move |(number, _)| is_selected(number))
    }
}

impl ControllerEngine {
    /// Runs several decisions, and commits their changes together, with one request of each kind
    /// for each broker. A broker copies its whole map of topics for each request, so with separate
    /// requests, creating n topics would take time in the order of n².
    ///
    /// Use it only for decisions that do not depend on the brokers' responses to earlier ones.
    pub(crate) fn batched<T>(&mut self, decide: impl FnOnce(&mut Self) -> T) -> T {
        self.collected = Some(Batch::default());
        let response = decide(self);

        if let Some(batch) = self.collected.take()
            && batch != Batch::default()
        {
            self.commit(&batch);
        }
        response
    }

    /// Saves the state, then sends the changes: first the roles, so that few clients see a leader
    /// that does not know its role yet, then the metadata, and deletions last.
    pub(super) fn commit(&mut self, batch: &Batch) {
        if let Some(collected) = &mut self.collected {
            // Inside `batched`, which commits all changes at its end.
            return collected.merge(batch);
        }

        self.effects.push_back(Effect::Persist);
        let brokers: Vec<i32> = self.live.keys().copied().collect();

        for broker in &brokers {
            let request = self.leader_and_isr(*broker, batch);
            if !request.topics.is_empty() {
                self.send(*broker, ControlBody::LeaderAndIsr(request));
            }
        }

        for broker in &brokers {
            let topics = self.topic_updates(*broker, batch);
            if batch.brokers_changed || !topics.is_empty() {
                self.send(*broker, ControlBody::UpdateMetadata(self.metadata_update(topics)));
            }
        }

        for broker in &brokers {
            let request = self.stop_replica(*broker, batch);
            if !request.topics.is_empty() {
                self.send(*broker, ControlBody::StopReplica(request));
            }
        }
    }

    fn leader_and_isr(&self, broker: i32, batch: &Batch) -> LeaderAndIsr {
        let is_new = batch.joined.contains(&broker);
        let mut topics = Vec::new();
        for selected in self.select_partitions(&batch.changed, is_new) {
            let partitions: Vec<_> = selected
                .partitions()
                .filter(|(_, state)| state.replicas.contains(&broker))
                .map(|(number, state)| (number, state.clone()))
                .collect();
            if !partitions.is_empty() {
                topics.push(LeaderAndIsrTopic {
                    name: selected.name.into(),
                    id: selected.topic.id,
                    partitions,
                });
            }
        }

        let leaders =
            topics.iter().flat_map(|topic| topic.partitions.iter().map(|(_, state)| state.leader));
        let leaders: BTreeSet<i32> = leaders.collect();
        let live_leaders = leaders.into_iter().filter_map(|id| self.live_leader(id)).collect();
        LeaderAndIsr { topics, live_leaders }
    }

    fn live_leader(&self, id: i32) -> Option<LiveLeader> {
        let endpoint = self.live.get(&id)?.info.endpoint(&self.config.inter_broker_listener)?;
        Some(LiveLeader { id, host: endpoint.host.clone(), port: endpoint.port })
    }

    fn topic_updates(&self, broker: i32, batch: &Batch) -> Vec<TopicUpdate> {
        let is_new = batch.joined.contains(&broker);
        let mut updates = Vec::new();

        for (name, topic) in self.deleted_topics(batch, is_new) {
            let mut update = self.topic_update(&SelectedPartitions::all(name, topic));
            for partition in &mut update.partitions {
                partition.leader = LEADER_DURING_DELETE;
            }
            updates.push(update);
        }

        for selected in self.select_partitions(&batch.announced, is_new) {
            updates.push(self.topic_update(&selected));
        }

        updates
    }

    fn stop_replica(&self, broker: i32, batch: &Batch) -> StopReplica {
        let is_new = batch.joined.contains(&broker);
        let mut topics = Vec::new();

        for (name, topic) in self.deleted_topics(batch, is_new) {
            let partitions: Vec<_> = (0i32..)
                .zip(&topic.partitions)
                .filter(|(_, state)| state.replicas.contains(&broker))
                .map(|(partition, _)| StopReplicaPartition {
                    partition,
                    leader_epoch: EPOCH_DURING_DELETE,
                    delete: true,
                })
                .collect();
            if !partitions.is_empty() {
                topics.push(StopReplicaTopic { name: name.as_str().into(), partitions });
            }
        }

        for (name, partitions) in batch.stopped.get(&broker).into_iter().flatten() {
            topics.push(StopReplicaTopic {
                name: name.as_str().into(),
                partitions: partitions.clone(),
            });
        }

        StopReplica { topics }
    }

    /// Returns the partitions in `changed`, or all partitions for a broker that has just joined.
    fn select_partitions<'a>(
        &'a self,
        changed: &'a Partitions,
        is_new_broker: bool,
    ) -> Vec<SelectedPartitions<'a>> {
        let topics = &self.state.topics;
        if is_new_broker {
            return topics
                .iter()
                .map(|(name, topic)| SelectedPartitions::all(name, topic))
                .collect();
        }

        let mut selected = Vec::new();
        for (name, numbers) in changed {
            if let Some(topic) = topics.get(name) {
                selected.push(SelectedPartitions { name, topic, numbers: Some(numbers) });
            }
        }
        selected
    }

    /// Returns the topics that `batch` deletes, or all unfinished deletions for a broker that has
    /// just joined.
    fn deleted_topics<'a>(
        &'a self,
        batch: &'a Batch,
        is_new_broker: bool,
    ) -> impl Iterator<Item = (&'a String, &'a Arc<TopicState>)> {
        self.state
            .deleting
            .iter()
            .filter(move |(name, _)| is_new_broker || batch.deleted.contains(*name))
    }

    fn topic_update(&self, selected: &SelectedPartitions<'_>) -> TopicUpdate {
        let SelectedPartitions { name, topic, .. } = *selected;
        let partitions = selected.partitions().map(|(partition, state)| {
            // List only the replicas with a failed disk as offline. Each metadata cache adds the
            // replicas on dead brokers itself.
            let has_failed = |id: &i32| self.is_alive(*id) && !self.is_online(*id, name, partition);
            PartitionUpdate {
                partition,
                leader: state.leader,
                leader_epoch: state.leader_epoch,
                replicas: state.replicas.clone(),
                isr: state.isr.clone(),
                offline: state.replicas.iter().copied().filter(has_failed).collect(),
            }
        });

        TopicUpdate { name: name.into(), id: topic.id, partitions: partitions.collect() }
    }

    fn metadata_update(&self, topics: Vec<TopicUpdate>) -> MetadataUpdate {
        MetadataUpdate {
            controller_id: self.config.node_id,
            controller_epoch: self.state.controller_epoch,
            live_brokers: self.live.values().map(|broker| broker.info.clone()).collect(),
            topics,
        }
    }

    fn send(&mut self, broker: i32, body: ControlBody) {
        let Some(broker_epoch) = self.live.get(&broker).map(|broker| broker.epoch) else { return };

        let mut topics: Vec<Arc<str>> = match &body {
            ControlBody::LeaderAndIsr(body) => {
                body.topics.iter().map(|topic| topic.name.clone()).collect()
            }
            ControlBody::UpdateMetadata(body) => {
                body.topics.iter().map(|topic| topic.name.clone()).collect()
            }
            ControlBody::StopReplica(body) => {
                body.topics.iter().map(|topic| topic.name.clone()).collect()
            }
        };
        // `is_complete` looks topics up with a binary search.
        topics.sort_unstable();

        self.next_request += 1;
        let id = RequestId(self.next_request);
        self.in_flight.insert(id, InFlightControlRequest { broker, topics });

        let controller_epoch = self.state.controller_epoch;
        let stamp = ControlStamp { controller_epoch, broker_epoch, sequence: self.next_request };
        let controller_id = self.config.node_id;
        self.effects.push_back(Effect::Send(ControlRequest {
            id,
            broker,
            controller_id,
            stamp,
            body,
        }));
    }
}
