//! [`MissingPartitions`]: the errors for manually assigned partitions that do not exist.
//!
//! Milena's consumer waits for such a partition, and reads it as soon as it exists. It does that
//! here too, but the program also gets librdkafka's errors, at similar times. Otherwise a tool
//! that reads to the end of a misspelled topic would wait forever.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use milena::metadata::MetadataView;
use milena::{ErrorCode, TopicPartition};

use crate::error::{RDKafkaError, RDKafkaErrorCode};

/// How often a missing topic is reported again. librdkafka's interval is similar.
const REPEAT_INTERVAL: Duration = Duration::from_secs(5);

/// What the metadata says about a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Existence {
    /// No broker has answered for the topic, or the answer was another error.
    Unknown,
    Exists,
    TopicMissing,
    /// The topic has fewer partitions.
    PartitionMissing,
}

impl Existence {
    pub(super) fn of(name: &TopicPartition, view: &MetadataView) -> Self {
        let error = view.topic_errors.get(&name.topic);
        match view.cluster.topic(&name.topic) {
            Some(topic) if topic.partition(name.partition).is_some() => Self::Exists,
            Some(_) if error.is_none() => Self::PartitionMissing,
            None if error == Some(&ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => Self::TopicMissing,
            _ => Self::Unknown,
        }
    }
}

/// Decides which errors one partition gets, and when.
struct WatchedPartition {
    existence: Existence,
    /// Whether the partition has existed since its last error.
    has_existed: bool,
    /// The earliest time for the next error. None if no error follows until `existence` changes.
    report_at: Option<Instant>,
}

impl WatchedPartition {
    /// `existence` is from before the assignment, so it may be outdated: the program may just have
    /// added the partition. That is why the wait applies even if the topic is known.
    fn new(existence: Existence, wait_ends_at: Instant) -> Self {
        let has_existed = existence == Existence::Exists;
        Self { existence, has_existed, report_at: Some(wait_ends_at) }
    }

    /// Takes the answer of a broker, and returns the errors for the program.
    fn update(
        &mut self,
        existence: Existence,
        propagation_timeout: Duration,
        now: Instant,
    ) -> &'static [RDKafkaErrorCode] {
        use RDKafkaErrorCode::{UnknownPartition, UnknownTopicOrPartition};

        if existence == Existence::Unknown {
            return &[];
        }

        if std::mem::replace(&mut self.existence, existence) != existence {
            self.report_at = match existence {
                // Other brokers may not know a new topic yet, and would call it missing.
                Existence::Exists => Some(now + propagation_timeout),
                // This is a new answer from a broker that knows the topic.
                Existence::PartitionMissing => Some(now),
                _ => self.report_at.or(Some(now)),
            };
        }

        if existence == Existence::Exists {
            self.has_existed = true;
            return &[];
        }
        if self.report_at.is_none_or(|report_at| now < report_at) {
            return &[];
        }

        let has_existed = std::mem::take(&mut self.has_existed);
        if existence == Existence::PartitionMissing {
            self.report_at = None;
            return &[UnknownPartition];
        }

        self.report_at = Some(now + REPEAT_INTERVAL);
        if has_existed {
            &[UnknownPartition, UnknownTopicOrPartition]
        } else {
            &[UnknownTopicOrPartition]
        }
    }
}

pub(super) struct MissingPartitions {
    /// topic.metadata.propagation.max.ms
    propagation_timeout: Duration,
    watched: BTreeMap<TopicPartition, WatchedPartition>,
    /// The errors that no poll has returned yet. A partition gets no further ones meanwhile, and no
    /// list is empty.
    unread: BTreeMap<TopicPartition, VecDeque<RDKafkaErrorCode>>,
}

impl MissingPartitions {
    pub(super) fn new(propagation_timeout: Duration) -> Self {
        Self { propagation_timeout, watched: BTreeMap::new(), unread: BTreeMap::new() }
    }

    /// Starts to watch a partition that the program has just assigned.
    ///
    /// A wait that is already running continues. Otherwise a program that assigns more often than
    /// topic.metadata.propagation.max.ms would never get an error.
    pub(super) fn watch(&mut self, name: &TopicPartition, existence: Existence, now: Instant) {
        let is_waiting = self.watched.get(name).is_some_and(|watched| watched.report_at.is_some());
        if !is_waiting {
            let watched = WatchedPartition::new(existence, now + self.propagation_timeout);
            self.watched.insert(name.clone(), watched);
        }
    }

    pub(super) fn retain(&mut self, is_kept: impl Fn(&TopicPartition) -> bool) {
        self.watched.retain(|name, _| is_kept(name));
        self.unread.retain(|name, _| is_kept(name));
    }

    /// Takes new metadata. Returns the partitions that have got errors.
    pub(super) fn update(
        &mut self,
        existence_of: impl Fn(&TopicPartition) -> Existence,
        now: Instant,
    ) -> Vec<TopicPartition> {
        let mut reported = Vec::new();

        for (name, watched) in &mut self.watched {
            let existence = existence_of(name);
            if existence == Existence::Exists {
                self.unread.remove(name);
            }

            let codes = watched.update(existence, self.propagation_timeout, now);
            if !codes.is_empty() && !self.unread.contains_key(name) {
                self.unread.insert(name.clone(), codes.iter().copied().collect());
                reported.push(name.clone());
            }
        }

        reported
    }

    /// Takes the next error of one of these partitions.
    pub(super) fn take_error(
        &mut self,
        is_wanted: impl Fn(&TopicPartition) -> bool,
    ) -> Option<RDKafkaError> {
        let (name, codes) = self.unread.iter_mut().find(|(name, _)| is_wanted(name))?;
        let name = name.clone();
        let code = codes.pop_front()?;
        if codes.is_empty() {
            self.unread.remove(&name);
        }

        let what = if code == RDKafkaErrorCode::UnknownPartition { "partition" } else { "topic" };
        Some(RDKafkaError::new(
            code,
            format!("{name} is assigned, but the {what} does not exist; it is read once it does"),
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::Existence::{Exists, PartitionMissing, TopicMissing, Unknown};
    use super::*;

    /// Returns the errors of the first 45 s, with one answer each second. Each change is a second
    /// with the answer from then on.
    fn errors(at_assignment: Existence, changes: &[(u64, Existence)]) -> String {
        let name = TopicPartition::new("t", 0);
        let started_at = Instant::now();
        let mut missing = MissingPartitions::new(Duration::from_secs(30));
        missing.watch(&name, at_assignment, started_at);

        let mut errors = Vec::new();
        for second in 0..45 {
            let (_, existence) = changes.iter().rfind(|(from, _)| *from <= second).unwrap();
            missing.update(|_| *existence, started_at + Duration::from_secs(second));
            while let Some(error) = missing.take_error(|_| true) {
                let is_partition = error.code() == RDKafkaErrorCode::UnknownPartition;
                errors
                    .push(format!("{second} {}", if is_partition { "partition" } else { "topic" }));
            }
        }
        errors.join(", ")
    }

    #[test]
    fn rdkafka_70_errors_wait_for_the_propagation_time_and_repeat() {
        for (changes, expected) in [
            (&[(0, TopicMissing)][..], "30 topic, 35 topic, 40 topic"),
            (&[(0, TopicMissing), (29, Exists)], ""),
            (&[(0, TopicMissing), (32, Exists)], "30 topic"),
            (&[(0, TopicMissing), (9, PartitionMissing)], "9 partition"),
            (&[(0, PartitionMissing)], "0 partition"),
            (&[(0, Exists), (37, TopicMissing)], "37 partition, 37 topic, 42 topic"),
            (&[(0, Unknown), (10, Exists), (11, TopicMissing)], "40 partition, 40 topic"),
            (&[(0, TopicMissing), (1, Unknown)], ""),
        ] {
            assert_eq!(errors(Unknown, changes), expected, "{changes:?}");
        }
    }

    #[test]
    fn rdkafka_70_metadata_from_before_the_assignment_causes_no_early_error() {
        assert_eq!(errors(PartitionMissing, &[(0, PartitionMissing), (3, Exists)]), "");
        assert_eq!(errors(PartitionMissing, &[(0, PartitionMissing)]), "30 partition");
    }
}
