//! [`ModelledCluster`]: changes the cluster, and knows what it contains.

use std::collections::BTreeMap;
use std::sync::Arc;

use milena::admin::{AclBinding, AclOperation, NewPartitions, PerItem, ResourcePattern};
use milena::consumer::StartAt;
use milena::{Admin, ErrorCode, GroupConsumer, Producer, Record, TopicPartition};
use milena_protocol::messages::MetadataResponseTopic;
use tokio::time::Instant;

use super::{CALL_TIMEOUT, OrViolation, client_properties, new_producer};
use crate::faults::{Stop, stop};
use crate::note;
use crate::operator::topics;
use crate::plan::ClusterPlan;
use crate::rng::SimRng;
use crate::scripts::{STEP_TIMEOUT, ScriptResult, create_topic, wait_for_replicas};
use crate::sim::{Sim, client_clock_ms};

/// The group whose commits the model knows.
pub(super) const GROUP: &str = "auditors";
pub(super) const PARTITIONS_MAX: i32 = 4;

/// What a topic contains.
#[derive(Debug, Default)]
pub(super) struct TopicModel {
    /// The records of each partition, by offset. A record is known by its timestamp, which no other
    /// record of the run has.
    pub(super) logs: Vec<Vec<i64>>,
    /// The offsets of [`GROUP`], by partition.
    pub(super) commits: BTreeMap<i32, i64>,
    pub(super) is_denied: bool,
}

impl TopicModel {
    pub(super) fn partitions(&self) -> i32 {
        i32::try_from(self.logs.len()).unwrap_or(i32::MAX)
    }

    pub(super) fn log(&self, partition: i32) -> Option<&[i64]> {
        Some(self.logs.get(usize::try_from(partition).ok()?)?)
    }

    /// Returns the offset at which a start begins. A group without a commit begins at 0.
    pub(super) fn offset_of(&self, partition: i32, start: StartAt) -> i64 {
        let log = self.log(partition).unwrap_or_default();
        let index = match start {
            StartAt::Committed => return self.commits.get(&partition).copied().unwrap_or(0),
            StartAt::Timestamp(time) => log.iter().position(|timestamp| *timestamp >= time),
            StartAt::End => None,
            _ => Some(0),
        };
        i64::try_from(index.unwrap_or(log.len())).unwrap_or(i64::MAX)
    }
}

/// The operator of the cluster. Each change returns when every broker reports it.
pub(super) struct ModelledCluster {
    sim: Arc<Sim>,
    rng: SimRng,
    admin: Admin,
    topics: BTreeMap<&'static str, TopicModel>,
    last_timestamp: i64,
}

impl ModelledCluster {
    pub(super) fn new(sim: &Arc<Sim>, rng: SimRng) -> ScriptResult<Self> {
        let admin = Admin::builder(sim.plan.bootstrap()).build().or_violation("build an admin")?;
        Ok(Self {
            sim: Arc::clone(sim),
            rng,
            admin,
            topics: BTreeMap::new(),
            last_timestamp: client_clock_ms(sim.now()),
        })
    }

    pub(super) fn topic(&self, name: &str) -> Option<&TopicModel> {
        self.topics.get(name)
    }

    /// Returns a timestamp that is later than those of all records so far.
    pub(super) fn next_timestamp(&mut self) -> i64 {
        self.last_timestamp += 1;
        self.last_timestamp
    }

    /// Makes a random change that is possible in the topic's state.
    pub(super) async fn change(&mut self, name: &'static str) -> ScriptResult {
        let count = self.draw_partition_count();
        let Some(topic) = self.topics.get(name) else { return self.create(name, count).await };
        // The operator has the same principal as the clients, so it must lift a denial first.
        if topic.is_denied {
            return self.set_denied(name, false).await;
        }

        let present = topic.partitions();
        match self.rng.below(10) {
            0 | 1 if present < PARTITIONS_MAX => self.grow(name, present + 1).await,
            2 => self.delete(name).await,
            3 | 4 => self.set_denied(name, true).await,
            5 | 6 => self.raise_leader_epoch(name).await,
            _ => self.recreate(name, count).await,
        }
    }

    pub(super) fn draw_partition_count(&mut self) -> i32 {
        self.rng.pick(&[1, 2, 3, PARTITIONS_MAX])
    }

    pub(super) async fn create(&mut self, name: &'static str, partitions: i32) -> ScriptResult {
        create_topic(&self.sim, name, partitions, &ClusterPlan::plain_topic_settings()).await?;
        let logs = (0..partitions).map(|_| Vec::new()).collect();
        self.topics.insert(name, TopicModel { logs, ..TopicModel::default() });
        self.wait_until_reported(name).await
    }

    pub(super) async fn recreate(&mut self, name: &'static str, partitions: i32) -> ScriptResult {
        self.sim.visit("changed cluster: a topic was recreated");
        self.delete(name).await?;
        self.create(name, partitions).await
    }

    async fn delete(&mut self, name: &'static str) -> ScriptResult {
        if !topics::delete(&self.sim, name, Instant::now() + STEP_TIMEOUT).await {
            return Err(format!("script stuck: no controller deletes {name}"));
        }
        self.topics.remove(name);
        self.wait_until_reported(name).await
    }

    async fn grow(&mut self, name: &'static str, total: i32) -> ScriptResult {
        note!(self.sim.trace, "{name} grows to {total} partitions");
        let grown = self.admin.create_partitions([NewPartitions::new(name, total)]).await;
        grown.and_then(PerItem::one).or_violation("create_partitions")?;

        self.topics.entry(name).or_default().logs.push(Vec::new());
        self.wait_until_reported(name).await
    }

    async fn set_denied(&mut self, name: &'static str, is_denied: bool) -> ScriptResult {
        note!(self.sim.trace, "{name} is denied: {is_denied}");
        let acl = AclBinding::deny("User:*", AclOperation::All, ResourcePattern::topic(name));
        let changed = if is_denied {
            self.admin.create_acls([acl]).await.and_then(PerItem::one)
        } else {
            self.admin.delete_acls([acl]).await.and_then(PerItem::one).map(drop)
        };
        changed.or_violation("change an ACL")?;

        self.topics.entry(name).or_default().is_denied = is_denied;
        self.wait_until_reported(name).await
    }

    /// Restarts the leader of the first partition cleanly, as an upgrade does.
    pub(super) async fn raise_leader_epoch(&mut self, name: &'static str) -> ScriptResult {
        let sim = &self.sim;
        let leader = sim.registry.cluster_state().topics[name].partitions[0].leader;
        let host = sim.host(leader).ok_or(format!("script stuck: {name} has no leader"))?;
        stop(sim, host, Stop::Clean).await;
        host.start(sim).await;

        for name in self.topics.keys() {
            self.wait_until_reported(name).await?;
        }
        Ok(())
    }

    /// Waits until all replicas are in sync, and every broker describes the topic as the model has
    /// it.
    async fn wait_until_reported(&self, name: &str) -> ScriptResult {
        let until = Instant::now() + STEP_TIMEOUT;
        wait_for_replicas(&self.sim).await?;

        for broker in &self.sim.plan.brokers {
            loop {
                let reported = topics::describe(&self.sim, *broker, name).await;
                if reported.as_ref().is_some_and(|reported| self.is_current(name, reported)) {
                    break;
                }
                if Instant::now() >= until {
                    return Err(format!("script stuck: b{broker} reports {reported:?}"));
                }
            }
        }
        Ok(())
    }

    fn is_current(&self, name: &str, reported: &MetadataResponseTopic) -> bool {
        let state = self.sim.registry.cluster_state();
        match (self.topics.get(name), state.topics.get(name)) {
            (Some(model), _) if model.is_denied => {
                reported.error_code == ErrorCode::TOPIC_AUTHORIZATION_FAILED
            }
            (Some(model), Some(real)) => {
                let epochs = real.partitions.iter().map(|partition| partition.leader_epoch);
                reported.topic_id == real.id
                    && reported.partitions.len() == model.logs.len()
                    && reported.partitions.iter().map(|partition| partition.leader_epoch).eq(epochs)
            }
            _ => reported.error_code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        }
    }

    /// Writes records with a new producer, so that the long-lived clients learn nothing from it.
    pub(super) async fn write(&mut self, to: &TopicPartition, count: u64) -> ScriptResult {
        let producer = new_producer(&self.sim)?;
        self.write_with(&producer, to, count).await?;
        producer.close(CALL_TIMEOUT).await.or_violation("close a writer")
    }

    /// Writes each record in a request of its own.
    pub(super) async fn write_with(
        &mut self,
        producer: &Producer,
        to: &TopicPartition,
        count: u64,
    ) -> ScriptResult {
        for _ in 0..count {
            let timestamp = self.next_timestamp();
            let record = Record::to(&to.topic).partition(to.partition).timestamp(timestamp);
            let written = producer.send_and_wait(record.value("v")).await.or_violation("write")?;
            self.note_written(to, written.offset, timestamp)?;
        }
        Ok(())
    }

    /// Adds an acknowledged record to the model. It must be at the end of its log.
    pub(super) fn note_written(
        &mut self,
        to: &TopicPartition,
        offset: Option<i64>,
        timestamp: i64,
    ) -> ScriptResult {
        let topic = self.topics.get_mut(&*to.topic);
        let log = topic.and_then(|topic| topic.logs.get_mut(usize::try_from(to.partition).ok()?));
        match log {
            Some(log) if i64::try_from(log.len()).ok() == offset => {
                log.push(timestamp);
                Ok(())
            }
            _ => Err(format!("written to another offset: {to} has {log:?}, but got {offset:?}")),
        }
    }

    /// Commits an offset of [`GROUP`] with a new consumer, as another instance of a service would.
    pub(super) async fn commit(&mut self, of: &TopicPartition, offset: i64) -> ScriptResult {
        let own = [("group.id", GROUP), ("enable.auto.commit", "false")];
        let builder = GroupConsumer::from_properties(client_properties(&self.sim, &own));
        let mut consumer = builder.build().or_violation("build a consumer")?;
        consumer.assign([(of.clone(), StartAt::Offset(offset))]).or_violation("assign")?;
        consumer.control().commit_offsets([(of.clone(), offset)]).await.or_violation("commit")?;
        consumer.close(CALL_TIMEOUT).await.or_violation("close a consumer")?;

        if let Some(topic) = self.topics.get_mut(&*of.topic) {
            topic.commits.insert(of.partition, offset);
        }
        Ok(())
    }
}
