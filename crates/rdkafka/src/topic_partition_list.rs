//! [`TopicPartitionList`]: partitions with offsets.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use milena::TopicPartition;
use milena::consumer::{OffsetAndMetadata, StartAt};
use milena_core::consumer::group::OffsetsByPartition;
use parking_lot::Mutex;

use crate::error::{KafkaError, KafkaResult, RDKafkaErrorCode};

/// librdkafka's number for an unknown offset.
pub(crate) const NO_OFFSET: i64 = -1001;
const NAMED_OFFSETS: [(i64, Offset); 4] = [
    (-1, Offset::End),
    (-2, Offset::Beginning),
    (-1000, Offset::Stored),
    (NO_OFFSET, Offset::Invalid),
];

/// Numbers below this one count back from the end of the log.
const TAIL: i64 = -2000;

/// A position in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Offset {
    /// The first record in the log.
    Beginning,
    /// The end of the log.
    End,
    /// The committed offset of the group.
    Stored,
    /// No position.
    Invalid,
    /// This offset.
    Offset(i64),
    /// This many records before the end.
    OffsetTail(i64),
}

impl Offset {
    /// Converts librdkafka's number.
    pub fn from_raw(raw: i64) -> Self {
        if let Some(&(_, named)) = NAMED_OFFSETS.iter().find(|(number, _)| *number == raw) {
            return named;
        }
        if raw <= TAIL { Self::OffsetTail(TAIL - raw) } else { Self::Offset(raw) }
    }

    /// Returns librdkafka's number. None for a negative offset, and for a tail of zero records.
    pub fn to_raw(self) -> Option<i64> {
        match self {
            Self::Offset(offset @ 0..) => Some(offset),
            Self::OffsetTail(count @ 1..) => TAIL.checked_sub(count),
            _ => NAMED_OFFSETS.iter().find(|(_, named)| *named == self).map(|(number, _)| *number),
        }
    }

    pub(crate) fn or_invalid(offset: Option<i64>) -> Self {
        offset.map_or(Self::Invalid, Self::Offset)
    }

    pub(crate) fn to_start(self) -> StartAt {
        match self {
            Self::Beginning => StartAt::Beginning,
            Self::End => StartAt::End,
            Self::Stored | Self::Invalid => StartAt::Committed,
            Self::Offset(offset) => StartAt::Offset(offset),
            Self::OffsetTail(count) => StartAt::Tail(count),
        }
    }
}

#[derive(Clone)]
pub(crate) struct ListValue {
    pub(crate) offset: Offset,
    pub(crate) metadata: Arc<str>,
    pub(crate) error: Option<RDKafkaErrorCode>,
}

/// One partition of a list. Its setters change the list.
pub struct TopicPartitionListElem<'a> {
    partition: &'a TopicPartition,
    value: &'a Mutex<ListValue>,
    /// A copy that can be borrowed without the lock.
    metadata: Arc<str>,
}

impl<'a> TopicPartitionListElem<'a> {
    fn new((partition, value): &'a (TopicPartition, Mutex<ListValue>)) -> Self {
        Self { partition, value, metadata: Arc::clone(&value.lock().metadata) }
    }

    /// Returns the topic's name.
    pub fn topic(&self) -> &str {
        &self.partition.topic
    }

    /// Returns the partition's id.
    pub fn partition(&self) -> i32 {
        self.partition.partition
    }

    /// Returns the result for this partition from the call that produced the list.
    pub fn error(&self) -> KafkaResult<()> {
        self.value.lock().error.map_or(Ok(()), |code| Err(KafkaError::OffsetFetch(code)))
    }

    /// Returns the offset.
    pub fn offset(&self) -> Offset {
        self.value.lock().offset
    }

    /// Sets the offset. Fails if it is negative.
    pub fn set_offset(&mut self, offset: Offset) -> KafkaResult<()> {
        offset.to_raw().ok_or(KafkaError::SetPartitionOffset(RDKafkaErrorCode::InvalidArgument))?;
        self.value.lock().offset = offset;
        Ok(())
    }

    /// Returns the text that is committed with the offset.
    pub fn metadata(&self) -> &str {
        &self.metadata
    }

    /// Sets the text that is committed with the offset.
    pub fn set_metadata<M: AsRef<str>>(&mut self, metadata: M) {
        self.metadata = metadata.as_ref().into();
        self.value.lock().metadata = Arc::clone(&self.metadata);
    }
}

impl PartialEq for TopicPartitionListElem<'_> {
    fn eq(&self, other: &Self) -> bool {
        (self.partition, self.offset(), &self.metadata)
            == (other.partition, other.offset(), &other.metadata)
    }
}

impl fmt::Debug for TopicPartitionListElem<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TopicPartitionListElem")
            .field("topic", &self.topic())
            .field("partition", &self.partition())
            .field("offset", &self.offset())
            .field("metadata", &self.metadata)
            .field("error", &self.error())
            .finish()
    }
}

/// Partitions with offsets, in the order in which they were added.
#[derive(Default)]
pub struct TopicPartitionList {
    /// The values have locks, because the API changes them through a shared reference to the list.
    entries: Vec<(TopicPartition, Mutex<ListValue>)>,
}

impl TopicPartitionList {
    /// Creates an empty list.
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates an empty list with room for this many partitions.
    pub fn with_capacity(capacity: usize) -> Self {
        Self { entries: Vec::with_capacity(capacity) }
    }

    /// Converts a map. Fails if an offset is negative.
    pub fn from_topic_map(map: &HashMap<(String, i32), Offset>) -> KafkaResult<Self> {
        let mut list = Self::new();
        for ((topic, id), offset) in map {
            list.add_partition_offset(topic, *id, *offset)?;
        }
        Ok(list)
    }

    /// Returns the number of partitions.
    pub fn count(&self) -> usize {
        self.entries.len()
    }

    /// Returns how many partitions fit without an allocation.
    pub fn capacity(&self) -> usize {
        self.entries.capacity()
    }

    /// Adds a topic with the partition −1.
    pub fn add_topic_unassigned<'a>(&'a mut self, topic: &str) -> TopicPartitionListElem<'a> {
        self.add_partition(topic, -1)
    }

    /// Adds a partition without an offset.
    pub fn add_partition<'a>(
        &'a mut self,
        topic: &str,
        partition: i32,
    ) -> TopicPartitionListElem<'a> {
        self.entries.push(entry((TopicPartition::new(topic, partition), Offset::Invalid)));
        TopicPartitionListElem::new(&self.entries[self.entries.len() - 1])
    }

    /// Adds the partitions from `first` to `last`, including both.
    pub fn add_partition_range(&mut self, topic: &str, first: i32, last: i32) {
        for partition in first..=last {
            self.add_partition(topic, partition);
        }
    }

    /// Sets the offset of a partition. Fails if it is negative, or if the list lacks the partition.
    pub fn set_partition_offset(
        &mut self,
        topic: &str,
        partition: i32,
        offset: Offset,
    ) -> KafkaResult<()> {
        self.find_partition(topic, partition)
            .ok_or(KafkaError::SetPartitionOffset(RDKafkaErrorCode::UnknownPartition))?
            .set_offset(offset)
    }

    /// Adds a partition with an offset. Fails if it is negative.
    pub fn add_partition_offset(
        &mut self,
        topic: &str,
        partition: i32,
        offset: Offset,
    ) -> KafkaResult<()> {
        self.add_partition(topic, partition).set_offset(offset)
    }

    /// Returns the first element for a partition.
    pub fn find_partition(
        &self,
        topic: &str,
        partition: i32,
    ) -> Option<TopicPartitionListElem<'_>> {
        self.entries
            .iter()
            .find(|(known, _)| known.partition == partition && *known.topic == *topic)
            .map(TopicPartitionListElem::new)
    }

    /// Gives all partitions the same offset. Fails if it is negative.
    pub fn set_all_offsets(&mut self, offset: Offset) -> KafkaResult<()> {
        self.elements().iter_mut().try_for_each(|element| element.set_offset(offset))
    }

    /// Returns all elements.
    pub fn elements(&self) -> Vec<TopicPartitionListElem<'_>> {
        self.entries.iter().map(TopicPartitionListElem::new).collect()
    }

    /// Returns the elements of one topic.
    pub fn elements_for_topic<'a>(&'a self, topic: &str) -> Vec<TopicPartitionListElem<'a>> {
        self.entries
            .iter()
            .filter(|(known, _)| *known.topic == *topic)
            .map(TopicPartitionListElem::new)
            .collect()
    }

    /// Returns the offsets by topic and partition.
    pub fn to_topic_map(&self) -> HashMap<(String, i32), Offset> {
        self.offsets().map(|(of, offset)| ((of.topic.to_string(), of.partition), offset)).collect()
    }

    pub(crate) fn of(offsets: impl IntoIterator<Item = (TopicPartition, Offset)>) -> Self {
        Self { entries: offsets.into_iter().map(entry).collect() }
    }

    pub(crate) fn partitions(&self) -> impl Iterator<Item = &TopicPartition> {
        self.entries.iter().map(|(partition, _)| partition)
    }

    pub(crate) fn offsets(&self) -> impl Iterator<Item = (&TopicPartition, Offset)> {
        self.entries.iter().map(|(partition, value)| (partition, value.lock().offset))
    }

    pub(crate) fn update(&self, mut update: impl FnMut(&TopicPartition, &mut ListValue)) {
        self.entries.iter().for_each(|(partition, value)| update(partition, &mut value.lock()));
    }

    /// Returns the offsets that are numbers. A commit skips the others.
    pub(crate) fn to_commit(&self) -> OffsetsByPartition {
        let numbered = self.elements().into_iter().filter_map(|element| {
            let Offset::Offset(offset) = element.offset() else { return None };
            let offset = OffsetAndMetadata::from(offset).metadata(element.metadata());
            Some((element.partition.clone(), offset))
        });
        numbered.collect()
    }

    /// Replaces all offsets with these committed ones.
    pub(crate) fn with_committed(self, committed: &OffsetsByPartition) -> Self {
        self.update(|partition, value| {
            let found = committed.get(partition);
            value.offset = Offset::or_invalid(found.map(|found| found.offset));
            value.metadata = found.map(|found| found.metadata.as_str().into()).unwrap_or_default();
        });
        self
    }
}

fn entry((partition, offset): (TopicPartition, Offset)) -> (TopicPartition, Mutex<ListValue>) {
    (partition, Mutex::new(ListValue { offset, metadata: Arc::default(), error: None }))
}

impl Clone for TopicPartitionList {
    fn clone(&self) -> Self {
        Self {
            entries: self
                .entries
                .iter()
                .map(|(partition, value)| (partition.clone(), Mutex::new(value.lock().clone())))
                .collect(),
        }
    }
}

impl PartialEq for TopicPartitionList {
    /// Ignores the order.
    fn eq(&self, other: &Self) -> bool {
        let mut ours = self.elements();
        let mut theirs = other.elements();
        ours.sort_by_key(|element| element.partition);
        theirs.sort_by_key(|element| element.partition);
        ours == theirs
    }
}

impl FromIterator<(String, i32, Offset)> for TopicPartitionList {
    fn from_iter<I: IntoIterator<Item = (String, i32, Offset)>>(offsets: I) -> Self {
        offsets.into_iter().map(|(topic, id, offset)| ((topic, id), offset)).collect()
    }
}

impl FromIterator<((String, i32), Offset)> for TopicPartitionList {
    fn from_iter<I: IntoIterator<Item = ((String, i32), Offset)>>(offsets: I) -> Self {
        Self::of(
            offsets
                .into_iter()
                .map(|((topic, id), offset)| (TopicPartition::new(topic, id), offset)),
        )
    }
}

impl fmt::Debug for TopicPartitionList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.elements().fmt(f)
    }
}
