//! Checks that a consumer gets each record of its partitions once and in order, starting at the assigned offset.
//!
//! It reads a topic that was created again from its start. A position may only be lost with its topic.

use std::collections::BTreeMap;

use milena_protocol::Uuid;

use crate::history::{Assignment, History, Read, Refused, Served};

pub(super) fn check(history: &History) -> Vec<String> {
    let mut violations = Vec::new();
    let begins = |Assignment { consumer, number, offsets, .. }: &Assignment| {
        offsets
            .iter()
            .map(|(partition, offset)| ((*consumer, *number, *partition), *offset))
            .collect::<Vec<_>>()
    };
    let begins: BTreeMap<_, _> = history.consumer_assignments.iter().flat_map(begins).collect();
    let mut progress: BTreeMap<(u32, u32, i32), Progress> = BTreeMap::new();
    for read in &history.read {
        let Read { consumer, assignment, topic_id, partition, offset, record, .. } = *read;
        if !history.served.contains(&Served { topic_id, partition, offset, record }) {
            violations.push(format!("invented: no broker has sent what was read: {read:?}"));
        }
        let key = (consumer, assignment, partition);
        let begin = begins.get(&key).copied().unwrap_or(0);
        let progress = progress.entry(key).or_default();
        violations.extend(progress.read(topic_id, offset, begin).map(|what| format!("{what}: {read:?}")));
    }
    for abandoned in &history.abandoned {
        if !abandoned.is_lost_position || history.deleted.is_empty() {
            violations.push(format!("given up: {abandoned:?}"));
        }
    }
    for refused in &history.refused {
        let Refused { broker, topic_id, partition, leader_epoch, .. } = *refused;
        if history.is_leader(broker, topic_id, partition, leader_epoch) {
            violations.push(format!(
                "refused: a leader does not know an offset that was visible before: {refused:?}"
            ));
        }
    }
    violations
}

/// The progress of a partition within one assignment.
#[derive(Default)]
struct Progress {
    /// The ids of the topics with this name that were read, and the next offset in the last one.
    topics: Vec<Uuid>,
    next: i64,
}

impl Progress {
    /// Adds a record. Returns the error in its position, if there is one.
    fn read(&mut self, topic_id: Uuid, offset: i64, begin: i64) -> Option<String> {
        let next = std::mem::replace(&mut self.next, offset + 1);
        if self.topics.last() == Some(&topic_id) {
            return match offset.cmp(&next) {
                std::cmp::Ordering::Less => Some(format!("delivered again, {next} is next")),
                std::cmp::Ordering::Equal => None,
                std::cmp::Ordering::Greater => Some(format!("skipped, {next} is next")),
            };
        }
        let is_back = self.topics.contains(&topic_id);
        let is_first = self.topics.is_empty();
        self.topics.push(topic_id);
        match offset {
            _ if is_back => Some("went back to a deleted topic".to_owned()),
            0 => None,
            offset if is_first && offset == begin => None,
            _ => Some(format!("skipped the start, {begin} was assigned")),
        }
    }
}
