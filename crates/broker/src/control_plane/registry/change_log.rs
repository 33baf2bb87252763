//! The format of the change log. Each transaction is one line: a CRC-32C in hexadecimal, a space,
//! and its version and changes as JSON.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::RegistryState;
use crate::cluster_state::{PartitionRegistration, TopicState, changed_entries};
use crate::configs::SettingResource;

#[derive(Serialize, Deserialize)]
struct ChangeLogEntry {
    version: u64,
    changes: Vec<ClusterChange>,
}

/// A new value for a part of the state. `None` removes the part.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum ClusterChange {
    NextBrokerEpoch(i64),
    NextProducerId(i64),
    ControllerEpoch(i32),
    BrokerEpochs(BTreeMap<i32, i64>),
    Topic { name: String, state: Option<Arc<TopicState>> },
    DeletingTopic { name: String, state: Option<Arc<TopicState>> },
    Partitions { topic: String, states: BTreeMap<usize, PartitionRegistration> },
    Setting { resource: SettingResource, name: String, value: Option<String> },
}

/// Creates the line that changes `old` into `new`.
pub(super) fn encode(old: &RegistryState, new: &RegistryState) -> serde_json::Result<String> {
    let json = serde_json::to_string(&ChangeLogEntry {
        version: new.version,
        changes: changes(old, new),
    })?;
    Ok(format!("{:08x} {json}\n", crc32c::crc32c(json.as_bytes())))
}

fn changes(old: &RegistryState, new: &RegistryState) -> Vec<ClusterChange> {
    fn changed<T: PartialEq + Clone>(old: &T, new: &T) -> Option<T> {
        (old != new).then(|| new.clone())
    }

    let before = &old.cluster;
    let after = &new.cluster;
    let counters = [
        changed(&old.next_broker_epoch, &new.next_broker_epoch).map(ClusterChange::NextBrokerEpoch),
        changed(&old.next_producer_id, &new.next_producer_id).map(ClusterChange::NextProducerId),
        changed(&before.controller_epoch, &after.controller_epoch)
            .map(ClusterChange::ControllerEpoch),
        changed(&before.broker_epochs, &after.broker_epochs).map(ClusterChange::BrokerEpochs),
    ];
    let mut changes: Vec<_> = counters.into_iter().flatten().collect();

    for (name, state) in changed_entries(&before.topics, &after.topics) {
        changes.push(topic_change(name.clone(), before.topics.get(name), state));
    }
    for (name, state) in changed_entries(&before.deleting, &after.deleting) {
        changes.push(ClusterChange::DeletingTopic { name: name.clone(), state: state.cloned() });
    }

    for resource in new.settings.changed_since(&old.settings) {
        for (name, value) in changed_entries(old.settings.of(resource), new.settings.of(resource)) {
            let resource = resource.clone();
            let name = name.clone();
            let value = value.cloned();
            changes.push(ClusterChange::Setting { resource, name, value });
        }
    }

    changes
}

/// Describes the change of a topic for the log. Most changes are new leaders or ISRs for a few
/// partitions, and then only those partitions are written.
fn topic_change(
    name: String,
    old: Option<&Arc<TopicState>>,
    new: Option<&Arc<TopicState>>,
) -> ClusterChange {
    if let (Some(old), Some(new)) = (old, new)
        && old.id == new.id
        && old.configs == new.configs
        && old.partitions.len() == new.partitions.len()
    {
        let pairs = old.partitions.iter().zip(&new.partitions).enumerate();
        let states = pairs
            .filter(|(_, (old, new))| old != new)
            .map(|(number, (_, new))| (number, new.clone()));
        return ClusterChange::Partitions { topic: name, states: states.collect() };
    }

    ClusterChange::Topic { name, state: new.cloned() }
}

/// How the last process left the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ChangeLogEnd {
    Complete,
    /// The process ended during an append, or between a new snapshot and the truncation of the log.
    Interrupted,
}

/// Applies the transactions of `log` that are newer than `state`.
///
/// # Errors
/// The number of the first line that is damaged or does not follow from `state`. A crash can damage
/// only the last line, which is ignored.
pub(super) fn replay(state: &mut RegistryState, log: &[u8]) -> Result<ChangeLogEnd, usize> {
    let mut end = ChangeLogEnd::Complete;
    let mut lines = log.split_inclusive(|byte| *byte == b'\n').zip(1_usize..).peekable();
    while let Some((line, number)) = lines.next() {
        let Some(json) = checked_json(line) else {
            let is_last_line = lines.peek().is_none();
            return if is_last_line { Ok(ChangeLogEnd::Interrupted) } else { Err(number) };
        };

        let entry: ChangeLogEntry = serde_json::from_str(json).map_err(|_| number)?;
        match entry.version.saturating_sub(state.version) {
            // The snapshot already has this change: the last process wrote the snapshot, but did
            // not get to truncate the log.
            0 => end = ChangeLogEnd::Interrupted,
            1 => {
                state.version = entry.version;
                for change in entry.changes {
                    apply(state, change).ok_or(number)?;
                }
            }
            // A transaction is missing before this one.
            _ => return Err(number),
        }
    }

    Ok(end)
}

/// Returns the JSON of a line. `None` if the line is incomplete or its checksum is wrong.
fn checked_json(line: &[u8]) -> Option<&str> {
    let (crc, json) = str::from_utf8(line).ok()?.strip_suffix('\n')?.split_once(' ')?;
    let is_intact = u32::from_str_radix(crc, 16) == Ok(crc32c::crc32c(json.as_bytes()));
    is_intact.then_some(json)
}

/// Returns `None` if the change is for an unknown partition.
fn apply(registry: &mut RegistryState, change: ClusterChange) -> Option<()> {
    let cluster = Arc::make_mut(&mut registry.cluster);
    let replace = |topics: &mut BTreeMap<_, _>, name, state| match state {
        Some(state) => drop(topics.insert(name, state)),
        None => drop(topics.remove(&name)),
    };

    match change {
        ClusterChange::NextBrokerEpoch(epoch) => registry.next_broker_epoch = epoch,
        ClusterChange::NextProducerId(id) => registry.next_producer_id = id,
        ClusterChange::ControllerEpoch(epoch) => cluster.controller_epoch = epoch,
        ClusterChange::BrokerEpochs(epochs) => cluster.broker_epochs = epochs,
        ClusterChange::Topic { name, state } => replace(&mut cluster.topics, name, state),
        ClusterChange::DeletingTopic { name, state } => replace(&mut cluster.deleting, name, state),
        ClusterChange::Partitions { topic, states } => {
            let topic = cluster.topic_mut(&topic)?;
            for (number, state) in states {
                *topic.partitions.get_mut(number)? = state;
            }
        }
        ClusterChange::Setting { resource, name, value } => {
            registry.settings.set(&resource, &name, value);
        }
    }
    Some(())
}
