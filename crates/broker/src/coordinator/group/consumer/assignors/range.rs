//! The assignor `range` (Kafka: `RangeAssignor` of the coordinator).

use super::subscriber::{Subscriber, subscribers_by_topic};
use crate::coordinator::group::consumer::partitions::{PartitionSet, of_topic};

pub(super) fn assign(members: &[Subscriber<'_>]) -> Vec<PartitionSet> {
    let mut targets = vec![PartitionSet::new(); members.len()];
    for ((topic_id, count), mut subscribers) in subscribers_by_topic(members) {
        // A static member keeps its position when it returns with a new member id.
        subscribers.sort_by_key(|index| {
            let member = &members[*index];
            (member.instance_id.is_none(), member.instance_id, member.member_id)
        });
        let (each, remainder) = (count / subscribers.len(), count % subscribers.len());
        let mut partitions = of_topic(topic_id, 0..);
        for (position, index) in subscribers.into_iter().enumerate() {
            targets[index].extend(partitions.by_ref().take(each + usize::from(position < remainder)));
        }
    }
    targets
}
