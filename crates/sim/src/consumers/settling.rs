//! The state at the end of a run: each partition has one owner, which has handled and committed all
//! its records.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::history::{ConsumerId, ConsumerState, Excuse, Partition, Step};
use crate::plan::{SIDE_TOPIC, TOPIC};
use crate::sim::Sim;

/// A member that its group rejected within this time is allowed to be idle, because it has had an
/// error that explains why.
const REFUSAL_INTERVAL: Duration = Duration::from_secs(8);

/// A consumer that has handled a record within this time makes progress. Small fetches and narrow
/// links can make it slow.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(12);
/// The longest wait for slow consumers. One that needs longer is assumed to be reprocessing the
/// same records forever.
const RUN_TIME_MAX: Duration = Duration::from_secs(3_000);

/// Whether the run must wait for consumers that are slow.
pub(crate) fn is_catching_up(sim: &Sim) -> bool {
    let history = sim.history();
    let mut recent = history
        .consumers
        .events
        .iter()
        .rev()
        .take_while(|event| event.at + PROGRESS_INTERVAL > sim.now());
    sim.now() < RUN_TIME_MAX && recent.any(|event| matches!(event.step, Step::Handled(_)))
}

/// Returns why the consumers have not settled.
pub(crate) fn unsettled(sim: &Sim) -> Option<String> {
    let is_changing = sim.history().consumers.changing_machines > 0;
    unsettled_partitions(sim)
        .or_else(|| is_changing.then(|| "not running: a consumer does not start or end".to_owned()))
}

pub(super) fn unsettled_partitions(sim: &Sim) -> Option<String> {
    find_unsettled(sim, &mut Vec::new())
}

/// Returns why the partitions have not settled, and adds the excuses for what it has let pass.
fn find_unsettled(sim: &Sim, excuses: &mut Vec<Excuse>) -> Option<String> {
    if sim.plan.consumers.machines.is_empty() {
        return None;
    }
    let ends = ends(sim);
    let history = sim.history();
    let is_refused = |consumer: &&ConsumerState| {
        consumer.owned.is_empty()
            && consumer.refused_at.is_some_and(|at| at + REFUSAL_INTERVAL > sim.now())
    };
    let running = history.consumers.consumers.iter().filter(|consumer| !consumer.topics.is_empty());
    let (refused, consumers): (Vec<_>, Vec<_>) = running.partition(is_refused);
    excuses.extend(refused.iter().map(|_| Excuse::RefusedMember));
    if let Some(busy) = consumers.iter().find(|consumer| consumer.unfinished > 0) {
        return Some(format!(
            "never finished: the processor of c{} has {} records",
            busy.machine, busy.unfinished
        ));
    }
    for (partition, end) in &ends {
        let owners: Vec<_> = consumers
            .iter()
            .filter_map(|consumer| Some((consumer.machine, consumer.owned.get(partition)?)))
            .collect();
        let is_wanted = consumers.iter().any(|consumer| consumer.topics.contains(&partition.0));
        // A consumer may have created the side topic with more partitions than it assigns to
        // itself.
        let is_extra = partition.0 == SIDE_TOPIC
            && sim.plan.consumers.coordinator.is_none()
            && sim.plan.consumers.side_topic.is_some_and(|topic| partition.1 >= topic.partitions);
        if owners.is_empty() && is_extra {
            continue;
        }
        let is_added = partition.0 == TOPIC && partition.1 >= sim.plan.partitions;
        if owners.is_empty() && is_added && history.may_lack_group_leader() {
            excuses.push(Excuse::ReusedAssignment);
            continue;
        }
        if owners.len() != usize::from(is_wanted) {
            return Some(format!("not balanced: {partition:?} has the owners {owners:?}"));
        }
        let Some((machine, owned)) = owners.first() else { continue };
        let Some(end) = end.filter(|end| owned.position == Some(*end)) else {
            return Some(format!(
                "never handled: c{machine} has {owned:?} of {partition:?}, which ends at {end:?}"
            ));
        };
        if owned.is_uncommitted && owned.handled.is_some_and(|handled| handled <= end) {
            return Some(format!("never committed: c{machine} has {owned:?} of {partition:?}"));
        }
    }
    // With two topics, the members have unequal subscriptions.
    let shares: BTreeSet<usize> = consumers.iter().map(|consumer| consumer.owned.len()).collect();
    if sim.plan.consumers.side_topic.is_some() || shares.last()? - shares.first()? <= 1 {
        return None;
    }
    if history.group.has_reused_assignment() {
        excuses.push(Excuse::ReusedAssignment);
        return None;
    }
    Some(format!("not balanced: members have {shares:?} partitions"))
}

/// The partitions that exist, with the high watermarks of their leaders.
fn ends(sim: &Sim) -> Vec<(Partition, Option<i64>)> {
    let state = sim.registry.cluster_state();
    let replicas: Vec<_> = sim
        .hosts
        .iter()
        .flat_map(|host| host.replicas().into_iter().map(|view| (host.id, view)))
        .collect();
    let mut ends = Vec::new();
    for (name, topic) in
        [TOPIC, SIDE_TOPIC].into_iter().filter_map(|name| Some((name, state.topics.get(name)?)))
    {
        for (number, partition) in (0..).zip(&topic.partitions) {
            let leader = replicas.iter().find(|(id, view)| {
                (*id, view.topic_id, view.partition) == (partition.leader, topic.id, number)
            });
            ends.push(((name, number), leader.map(|(_, view)| view.high_watermark)));
        }
    }
    ends
}

/// Records the final positions, if the consumers have settled.
pub(crate) fn collect(sim: &Sim) {
    sim.history().consumers.has_old_commits =
        sim.plan.choices.enabled().contains_key("versions/OffsetCommit");
    let mut excuses = Vec::new();
    if find_unsettled(sim, &mut excuses).is_some() {
        return;
    }
    let history = &mut sim.history().consumers;
    history.settling_excuses = excuses;
    for index in 0..history.consumers.len() {
        for (partition, owned) in history.consumers[index].owned.clone() {
            if let Some(position) = owned.position {
                history.push(sim.now(), ConsumerId(index), partition, Step::Position(position));
            }
        }
    }
}
