//! Checks that the high watermark of a leader never decreases within an epoch, neither in the
//! broker nor for consumers.

use std::collections::BTreeMap;

use crate::history::{History, Watermark};

pub(super) fn check(history: &History) -> Vec<String> {
    let mut violations = find_decreases("a leader", &history.watermarks);
    for (consumer, seen) in &history.consumer_watermarks {
        // Check only leaders: a restarted follower may report an older high watermark.
        let of_leaders = seen.iter().copied().filter(
            |Watermark { broker, topic_id, partition, leader_epoch, .. }| {
                // Skip responses without a leader epoch, because the leader may have restarted
                // between them.
                *leader_epoch >= 0
                    && history.is_leader(*broker, *topic_id, *partition, *leader_epoch)
            },
        );
        violations.extend(find_decreases(
            &format!("consumer {consumer}"),
            &of_leaders.collect::<Vec<_>>(),
        ));
    }
    violations
}

fn find_decreases(observer: &str, seen: &[Watermark]) -> Vec<String> {
    let mut last: BTreeMap<_, Watermark> = BTreeMap::new();
    let mut violations = Vec::new();
    for watermark in seen {
        let Watermark { broker, start_count, topic_id, partition, leader_epoch, .. } = *watermark;
        let key = (broker, start_count, topic_id, partition, leader_epoch);
        let before = last.insert(key, *watermark);
        if let Some(before) = before.filter(|before| before.offset > watermark.offset) {
            violations.push(format!(
                "the high watermark decreased, seen by {observer}: {before:?}, then {watermark:?}"
            ));
        }
    }
    violations
}
