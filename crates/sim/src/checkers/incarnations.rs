//! Checks that a topic that was recreated does not contain records of the deleted one, and that nothing of the deleted one is left.

use super::producers::{Place, places};
use crate::history::{Held, History};

pub(super) fn check(history: &History) -> Vec<String> {
    let mut violations = Vec::new();
    for Held { broker, topic_id, partition } in &history.held {
        let is_assigned = *topic_id == Some(history.topic_id)
            && history.assignments.get(partition).is_some_and(|replicas| replicas.contains(broker));
        if !is_assigned {
            violations.push(format!(
                "a stray: b{broker} has a log of partition {partition} of topic {topic_id:?}, which it is not to have"
            ));
        }
    }
    for Place { record, topic_id, partition, offset, .. } in places(history) {
        let mut attempts = history.sent.get(&record).into_iter().flat_map(|sent| &sent.attempts);
        // Requests before version 13 have no topic id.
        if !attempts.any(|attempt| attempt.topic_id == topic_id || attempt.topic_id.is_zero()) {
            violations.push(format!(
                "of another topic: {record:?} is at {offset} in partition {partition} of {topic_id}, to which no producer has sent it"
            ));
        }
    }
    violations
}
