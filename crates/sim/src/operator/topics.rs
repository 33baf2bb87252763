//! Creates, deletes and changes topics.
//!
//! A broker that is dead, paused or disconnected during a deletion comes back with replicas of the
//! deleted topic, and may serve them until it notices.

use milena_broker::simulation::CreateTopic;
use milena_protocol::Uuid;
use milena_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use milena_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsTopic,
};
use milena_protocol::messages::{
    CreatePartitionsRequest, DeleteRecordsRequest, MetadataRequest, MetadataRequestTopic,
    MetadataResponseTopic,
};
use tokio::time::{Instant, sleep};

use super::{CALL_INTERVAL, CALL_TIMEOUT, ask, controller, live_brokers, send};
use crate::choices::DrawnSettings;
use crate::note;
use crate::plan::{TOPIC, ms};
use crate::rng::SimRng;
use crate::sim::Sim;

/// Creates a topic with a new id, unless it exists. Gives up at `until`. Returns whether it exists.
///
/// If brokers are down, the topic may get fewer replicas than the plan has.
pub(crate) async fn create(
    sim: &Sim,
    name: &str,
    partitions: i32,
    settings: &DrawnSettings,
    until: Instant,
) -> bool {
    let exists = || sim.registry.cluster_state().topics.contains_key(name);
    while !exists() && Instant::now() < until {
        let alive = i16::try_from(live_brokers(sim).len()).unwrap_or(i16::MAX);
        let id = Uuid((u128::from(sim.rng("topic-id", 0).number()) | 1 << 100).to_be_bytes());
        let topic = CreateTopic {
            name: name.to_owned(),
            id,
            num_partitions: partitions,
            replication_factor: sim.plan.cluster.replication_factor.min(alive.max(1)),
            assignments: Vec::new(),
            configs: settings
                .iter()
                .map(|(name, value)| (name.to_owned(), Some(value.to_owned())))
                .collect(),
        };
        if let Some(result) =
            ask(sim, controller(sim), |broker| broker.create_topic(topic, CALL_TIMEOUT)).await
        {
            note!(
                sim.trace,
                "the topic {name} is created as {id} with {partitions} partitions: {result:?}"
            );
        }
    }
    exists()
}

/// Deletes a topic, if it exists. Gives up at `until`. Returns whether it is gone.
pub(crate) async fn delete(sim: &Sim, name: &str, until: Instant) -> bool {
    let current = || sim.registry.cluster_state().topics.get(name).map(|topic| topic.id);
    let Some(id) = current() else { return true };
    while current() == Some(id) {
        if Instant::now() >= until {
            return false;
        }
        ask(sim, controller(sim), |broker| broker.delete_topic(id, CALL_TIMEOUT)).await;
    }
    note!(sim.trace, "the topic {id} is deleted");
    sim.visit("cluster: the topic was deleted");
    true
}

/// Returns a topic as one broker reports it. `None` if the broker does not respond.
pub(crate) async fn describe(sim: &Sim, broker: i32, name: &str) -> Option<MetadataResponseTopic> {
    let topic = MetadataRequestTopic { name: Some(name.into()), ..Default::default() };
    let request = MetadataRequest {
        topics: Some(vec![topic]),
        allow_auto_topic_creation: false,
        ..Default::default()
    };
    send(sim, broker, 12, &request).await?.topics.pop()
}

/// Deletes the topic and creates it again. Gives up at `until`.
pub(crate) async fn recreate(sim: &Sim, rng: &mut SimRng, until: Instant) {
    if !delete(sim, TOPIC, until).await {
        return;
    }
    // With a long pause clients notice that the topic is missing, with a short one they hardly can.
    let longest = rng.pick(&[0, 50, 2_000]);
    sleep(rng.time(ms(0), ms(longest))).await;
    let other_count = rng.range(1, sim.plan.partitions_max.unsigned_abs().into());
    let partitions = rng.pick(&[sim.plan.partitions, i32::try_from(other_count).unwrap_or(1)]);
    create(sim, TOPIC, partitions, &sim.plan.cluster.topic_settings, until).await;
}

/// The number of partitions that the topic has according to the controller. 0 if it is deleted.
pub(crate) fn partition_count(sim: &Sim) -> i32 {
    let count =
        sim.registry.cluster_state().topics.get(TOPIC).map_or(0, |topic| topic.partitions.len());
    i32::try_from(count).unwrap_or(i32::MAX)
}

/// Adds a partition to the topic, if the plan allows another one.
pub(crate) async fn add_partition(sim: &Sim) {
    let count = partition_count(sim) + 1;
    if count > sim.plan.partitions_max {
        return sleep(CALL_INTERVAL).await;
    }
    if let Some(topic_id) = sim.registry.cluster_state().topics.get(TOPIC).map(|topic| topic.id) {
        let mut history = sim.history();
        history.cluster.added_partitions.insert(count - 1);
        if history.share.locked.keys().any(|(_, id, ..)| *id == topic_id) {
            history.share.added_partitions.insert((topic_id, count - 1));
        }
    }
    let topic = CreatePartitionsTopic { name: TOPIC.to_owned(), count, assignments: None };
    let request =
        CreatePartitionsRequest { topics: vec![topic], timeout_ms: 1_000, ..Default::default() };
    let response = send(sim, controller(sim), 3, &request).await;
    note!(sim.trace, "the topic gets {count} partitions: {response:?}");
}

/// Deletes the records of a partition up to a random offset, or all of them.
pub(crate) async fn delete_records(sim: &Sim, rng: &mut SimRng) {
    let state = sim.registry.cluster_state();
    let Some(topic) = state.topics.get(TOPIC) else { return };
    let index = rng.index(topic.partitions.len());
    let partition_index = i32::try_from(index).unwrap_or(0);
    let end = sim.history().archive.end_offset(topic.id, partition_index);
    let offset = end - rng.pick(&[0_i64, 1, 5, 50]).min(end);
    let partitions = vec![DeleteRecordsPartition { partition_index, offset }];
    let topics = vec![DeleteRecordsTopic { name: TOPIC.to_owned(), partitions }];
    let request = DeleteRecordsRequest { topics, timeout_ms: 1_000 };
    let response = send(sim, topic.partitions[index].leader, 2, &request).await;
    note!(sim.trace, "the records of {partition_index} below {offset} are deleted: {response:?}");
    if let Some(log) = sim.history().archive.logs.get_mut(&(topic.id, partition_index)) {
        log.deletable_below = log.deletable_below.max(offset);
    }
}
