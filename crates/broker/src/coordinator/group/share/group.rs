//! [`ShareGroup`]: the state of one share group, and the records that change it.

use std::collections::{BTreeMap, BTreeSet};

use milena_protocol::Uuid;

use crate::coordinator::group::consumer::{ConsumerGroup, ConsumerGroupRecord};

/// Estimated memory of a partition, including its state in the share coordinator.
const PARTITION_BYTES: usize = 300;

/// The topics for which share coordinators may have state of a group.
pub(crate) type ShareTopics = BTreeMap<Uuid, ShareTopic>;

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct ShareTopic {
    pub(crate) name: String,
    pub(crate) initializing: BTreeSet<i32>,
    /// Only these partitions can be assigned.
    pub(crate) initialized: BTreeSet<i32>,
    /// Whether a deletion has begun. It must be completed before the topic is initialized again.
    pub(crate) is_deleting: bool,
}

impl ShareTopic {
    /// Returns the number of partitions before the first one that is not initialized.
    pub(crate) fn assignable_partitions(&self) -> usize {
        self.initialized.iter().zip(0..).take_while(|(number, expected)| *number == expected).count()
    }
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum ShareGroupRecord {
    Membership(ConsumerGroupRecord),
    /// Without topics it is a tombstone.
    Topics(ShareTopics),
}

#[derive(Debug, Default, PartialEq)]
pub(crate) struct ShareGroup {
    pub(crate) membership: ConsumerGroup,
    pub(crate) topics: ShareTopics,
}

impl ShareGroup {
    pub(crate) fn replay(&mut self, record: ShareGroupRecord) {
        match record {
            ShareGroupRecord::Membership(record) => self.membership.replay(record),
            ShareGroupRecord::Topics(topics) => self.topics = topics,
        }
    }

    /// Kafka's name of the state.
    pub(crate) fn state_name(&self) -> &'static str {
        if self.membership.members.is_empty() { "Empty" } else { "Stable" }
    }

    /// Estimates the memory of the group. It is 0 if and only if the group has no records.
    pub(crate) fn bytes(&self) -> usize {
        let entries =
            self.topics.values().map(|topic| 1 + topic.initializing.len() + topic.initialized.len());
        self.membership.bytes() + entries.sum::<usize>() * PARTITION_BYTES
    }
}
