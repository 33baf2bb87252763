//! Decides whether the cluster has recovered from its faults.

use milena_broker::simulation::{SimulatedBroker, TopicState};

use crate::sim::Sim;

/// Whether each partition has a leader, and all its replicas are in sync.
pub(crate) fn has_leaders(sim: &Sim) -> bool {
    let state = sim.registry.cluster_state();
    let mut partitions = state.topics.values().flat_map(|topic| &topic.partitions);
    partitions
        .all(|partition| partition.leader >= 0 && partition.isr.len() == partition.replicas.len())
}

/// Like [`unrecovered_topic`], for all topics, including those of the coordinators.
pub(crate) fn unrecovered_cluster(sim: &Sim) -> Option<String> {
    sim.registry.cluster_state().topics.keys().find_map(|name| unrecovered_topic(sim, name))
}

/// Returns what is still wrong with a topic. It has recovered when all replicas of each partition
/// are in sync and end at their high watermark, and no other broker has a log with its name.
pub(crate) fn unrecovered_topic(sim: &Sim, name: &str) -> Option<String> {
    let state = sim.registry.cluster_state();
    let Some(topic) = state.topics.get(name) else {
        return Some(format!("not recovered: {name} does not exist"));
    };
    let replicas: Vec<_> = sim
        .hosts
        .iter()
        .flat_map(|host| host.replicas().into_iter().map(|view| (host.id, view)))
        .collect();
    for (number, partition) in (0..).zip(&topic.partitions) {
        let views: Vec<_> = replicas
            .iter()
            .filter(|(broker, view)| {
                (view.topic_id, view.partition) == (topic.id, number)
                    && partition.replicas.contains(broker)
            })
            .map(|(_, view)| view)
            .collect();
        let are_equal = views.iter().all(|view| {
            let end = views[0].log_end_offset;
            (view.log_end_offset, view.high_watermark, view.leader_epoch)
                == (end, end, partition.leader_epoch)
        });
        let are_all_in_sync = partition.leader >= 0
            && !partition.is_reassigning()
            && partition.isr.len() == partition.replicas.len()
            && views.len() == partition.replicas.len();
        if !are_equal || !are_all_in_sync {
            return Some(format!(
                "not recovered: {name}-{number} is {partition:?}, with the replicas {views:?}"
            ));
        }
    }
    find_stray(sim, name, topic)
}

/// Finds a log that its broker should have removed, because its replica has moved or its topic was
/// deleted.
fn find_stray(sim: &Sim, name: &str, topic: &TopicState) -> Option<String> {
    for host in &sim.hosts {
        let logs = host.with_broker(SimulatedBroker::logs).unwrap_or_default();
        for (_, number, topic_id) in logs.into_iter().filter(|(of, ..)| of == name) {
            let is_assigned =
                topic.partition(number).is_some_and(|of| of.replicas.contains(&host.id));
            if topic_id != Some(topic.id) || !is_assigned {
                return Some(format!(
                    "stray log: b{} has a log of {name}-{number} with the id {topic_id:?}",
                    host.id
                ));
            }
        }
    }
    None
}
