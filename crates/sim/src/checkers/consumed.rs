//! Checks the brokers' fetch responses. They must not skip any record of the log, and a leader must accept every offset that was visible to
//! consumers before.

use milena_protocol::records::RecordBatch;

use crate::history::{History, Refused, Step};

pub(super) fn check(history: &History) -> Vec<String> {
    let mut violations = Vec::new();
    for event in &history.consumers.events {
        let Step::Passed { topic_id, offsets, is_hole: true } = &event.step else { continue };
        let mut ids =
            history.archive.topic_ids(event.partition.0).filter(|id| topic_id.is_zero() || id == topic_id);
        let is_gone = |id, offset| {
            let log = history.archive.logs.get(&(id, event.partition.1));
            let losses = log.into_iter().flat_map(|log| &log.losses).filter(|loss| loss.at <= event.at);
            let mut lost = losses.flat_map(|loss| &loss.batches).map(RecordBatch::header);
            history.may_be_removed(id, event.partition.1, offset, event.at)
                || lost.any(|batch| (batch.base_offset..batch.next_offset()).contains(&offset))
        };
        let is_allowed = |id| {
            if history.cluster.damaged_brokers.is_empty() {
                return offsets.clone().all(|offset| is_gone(id, offset));
            }
            // No checksum covers a base offset. If disk damage changes one, the log has a gap at offsets that never held a record.
            let batches = history.archive.batches(id, event.partition.1).map(RecordBatch::header);
            let used = batches.flat_map(|batch| batch.base_offset..batch.next_offset());
            used.filter(|offset| offsets.contains(offset)).all(|offset| is_gone(id, offset))
        };
        if !ids.any(is_allowed) {
            violations.push(format!("skipped by a broker: {event:?}"));
        }
    }
    for refused in &history.refused {
        let Refused { at, broker, topic_id, partition, leader_epoch, offset } = *refused;
        let may_be_gone = history.may_be_removed(topic_id, partition, offset, at)
            || history.lost_from(topic_id, partition).is_some_and(|lost| lost <= offset);
        // Before Metadata version 9, a consumer fetches without a leader epoch, so a former leader answers it as a follower.
        let newest_epoch = || {
            let own =
                history.leaders.iter().filter(|of| (of.topic_id, of.partition) == (topic_id, partition));
            own.filter(|leader| leader.at <= at).fold(-1, |newest, leader| leader.leader_epoch.max(newest))
        };
        let leader_epoch = if leader_epoch < 0 { newest_epoch() } else { leader_epoch };
        if history.is_leader(broker, topic_id, partition, leader_epoch) && !may_be_gone {
            violations.push(format!(
                "refused: a leader does not know an offset that was visible before: {refused:?}"
            ));
        }
    }
    violations
}
