//! Checks that a consumer gets new records soon from a healthy leader, even if other brokers have faults.
//!
//! Brokers from which it has read the partition before must be healthy too: such a broker may be a late follower, or a former leader that
//! still responds.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::history::{History, Leader, Step, Watermark};
use crate::plan::TOPIC;

/// The maximum time until a consumer gets the records below a high watermark.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(2);
/// How long all these brokers must have been healthy. Records that were sent while a broker was slow may arrive three seconds later.
const SETTLING_TIME: Duration = Duration::from_secs(4);

pub(super) fn check(history: &History) -> Vec<String> {
    // By consumer and partition: the offsets that were read, and when.
    let mut progress: BTreeMap<(u32, i32), Vec<(i64, Duration)>> = BTreeMap::new();
    for event in history.consumers.events.iter().filter(|event| event.partition.0 == TOPIC) {
        let Step::Returned(point) = event.step else { continue };
        let machine = history.consumers.consumers[event.consumer.0].machine;
        let progress = progress.entry((machine, event.partition.1)).or_default();
        if progress.last().is_none_or(|(offset, _)| *offset < point.offset) {
            progress.push((point.offset, event.at));
        }
    }
    let mut violations = Vec::new();
    // By consumer and partition: the brokers that have responded.
    let mut sources: BTreeMap<(u32, i32), BTreeSet<i32>> = BTreeMap::new();
    for (consumer, seen) in &history.consumer_watermarks {
        for Watermark { partition, broker, .. } in seen {
            sources.entry((*consumer, *partition)).or_default().insert(*broker);
        }
    }
    let is_disturbed = |broker: i32, at: Duration| {
        let mut own = history.disturbances.iter().filter(|disturbance| disturbance.broker == broker);
        own.any(|disturbance| is_near(at, disturbance.from, disturbance.until))
    };
    for watermark in history.watermarks.iter().filter(|watermark| is_settled(watermark, history)) {
        let Watermark { at, partition, offset, .. } = *watermark;
        for (&consumer, &started_at) in &history.prompt_consumers {
            let mut sources = sources.get(&(consumer, partition)).into_iter().flatten();
            if is_near(at, started_at, started_at)
                || is_disturbed(watermark.broker, at)
                || sources.any(|broker| is_disturbed(*broker, at))
            {
                continue;
            }
            let read = progress.get(&(consumer, partition)).map_or(&[][..], Vec::as_slice);
            let read_at = read.get(read.partition_point(|(read, _)| *read < offset - 1)).map(|(_, at)| *at);
            if read_at.is_none_or(|read_at| read_at > at + DELIVERY_TIMEOUT) {
                violations.push(format!(
                    "late: consumer {consumer} got what is below {watermark:?} at {read_at:?}, though its leader was well"
                ));
            }
        }
    }
    violations
}

/// Whether the leader has been the leader for long enough, and before all faults were healed.
fn is_settled(watermark: &Watermark, history: &History) -> bool {
    let Watermark { at, topic_id, partition, offset, .. } = *watermark;
    let is_of_partition = |leader: &&Leader| (leader.topic_id, leader.partition) == (topic_id, partition);
    let mut leaders = history.leaders.iter().filter(is_of_partition);
    offset > 0
        // A reset of the position may pass the records.
        && history.deleted.is_empty()
        && !history.has_lost_any()
        && !history.may_be_removed(topic_id, partition, 0, at + DELIVERY_TIMEOUT)
        && !history.may_be_removed(topic_id, partition, offset - 1, at + DELIVERY_TIMEOUT)
        && topic_id == history.topic_id
        && at + DELIVERY_TIMEOUT < history.healed_at
        && !leaders.any(|leader| is_near(at, leader.at, leader.at))
}

/// Whether an event from one time to another may delay a read at `at`.
fn is_near(at: Duration, from: Duration, until: Duration) -> bool {
    from <= at + DELIVERY_TIMEOUT && at <= until.saturating_add(SETTLING_TIME)
}
