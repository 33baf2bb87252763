//! Checks the brokers' fetch responses. They must not skip any record of the log, and a leader must
//! accept every offset that was visible to consumers before.

use crate::history::{History, Refused, Step};

pub(super) fn check(history: &History) -> Vec<String> {
    let mut violations = Vec::new();
    for event in &history.consumers.events {
        let Step::Passed { offsets, is_hole: true } = &event.step else { continue };
        let topic_id = history.archive.topic_id(event.partition.0);
        let partition = event.partition.1;
        if !offsets
            .clone()
            .all(|offset| history.may_be_removed(topic_id, partition, offset, event.at))
        {
            violations.push(format!("skipped by a broker: {event:?}"));
        }
    }
    for refused in &history.refused {
        let Refused { at, broker, topic_id, partition, leader_epoch, offset } = *refused;
        let may_be_gone = history.may_be_removed(topic_id, partition, offset, at);
        // Before Metadata version 9, a consumer fetches without a leader epoch, so a former leader
        // answers it as a follower.
        let newest_epoch = || {
            let own = history
                .leaders
                .iter()
                .filter(|of| (of.topic_id, of.partition) == (topic_id, partition));
            own.filter(|leader| leader.at <= at)
                .fold(-1, |newest, leader| leader.leader_epoch.max(newest))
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
