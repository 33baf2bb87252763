//! [`PartitionReaders`]: the readers of a consumer that reads each partition in its own task.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::cluster::TopicPartition;
use crate::time::Instant;

/// The first pause before a dropped reader is replaced. The error that ended the reader may occur again at once.
const BACKOFF_MIN: Duration = Duration::from_millis(100);
/// The longest such pause.
const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// What a reader may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReaderRight {
    Read,
    /// The partition is revoked, and the rebalance waits for the reader.
    Commit,
    /// The partition was given up. If it is assigned again, it gets another reader.
    Nothing,
}

/// Makes sure that each partition has one reader.
#[derive(Debug, Default)]
pub(super) struct PartitionReaders {
    /// The partitions to read, with the pause before a dropped reader is replaced.
    assigned: BTreeMap<TopicPartition, Duration>,
    /// Partitions that need a reader.
    waiting: BTreeSet<TopicPartition>,
    /// Partitions that need a reader from the given time on.
    delayed: BTreeSet<(Instant, TopicPartition)>,
    readers: BTreeMap<TopicPartition, ReaderRight>,
}

impl PartitionReaders {
    pub(super) fn assign(&mut self, partitions: impl IntoIterator<Item = TopicPartition>) {
        for partition in partitions {
            let is_new = self.assigned.insert(partition.clone(), BACKOFF_MIN).is_none();
            if is_new && !self.readers.contains_key(&partition) {
                self.waiting.insert(partition);
            }
        }
    }

    /// Ends the reading of partitions. Their readers keep at most `right`.
    pub(super) fn revoke(&mut self, partitions: &BTreeSet<TopicPartition>, right: ReaderRight) {
        self.delayed.retain(|(_, partition)| !partitions.contains(partition));
        for partition in partitions {
            self.assigned.remove(partition);
            self.waiting.remove(partition);
            if let Some(reader) =
                self.readers.get_mut(partition).filter(|reader| **reader != ReaderRight::Nothing)
            {
                *reader = right;
            }
        }
    }

    pub(super) fn has_readers(&self) -> bool {
        !self.readers.is_empty()
    }

    /// Returns what the reader of a partition may do. None if the partition has no reader.
    pub(super) fn right(&self, partition: &TopicPartition) -> Option<ReaderRight> {
        self.readers.get(partition).copied()
    }

    /// Returns the partition for a new reader.
    pub(super) fn start_reader(&mut self) -> Option<TopicPartition> {
        let partition = self.waiting.pop_first()?;
        self.readers.insert(partition.clone(), ReaderRight::Read);
        Some(partition)
    }

    /// Notes that a reader was dropped. If its partition is assigned, it needs another one.
    pub(super) fn end_reader(&mut self, partition: &TopicPartition, now: Instant) {
        self.readers.remove(partition);
        if let Some(backoff) = self.assigned.get_mut(partition) {
            self.delayed.insert((now + *backoff, partition.clone()));
            *backoff = (*backoff * 2).min(BACKOFF_MAX);
        }
    }

    /// Ends the pauses that are over. Returns whether there were any.
    pub(super) fn end_backoffs(&mut self, now: Instant) -> bool {
        let is_due = self.next_timeout() <= now;
        while self.next_timeout() <= now
            && let Some((_, partition)) = self.delayed.pop_first()
        {
            self.waiting.insert(partition);
        }
        is_due
    }

    pub(super) fn next_timeout(&self) -> Instant {
        self.delayed.first().map_or(Instant::FAR_FUTURE, |(at, _)| *at)
    }
}
