//! [`ShareStateRecord`]: the records of `__share_group_state`, in Kafka's own format.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

use bytes::Bytes;
use milena_protocol::messages::{
    ShareSnapshotKey, ShareSnapshotValue, ShareUpdateKey, ShareUpdateValue,
};
use milena_protocol::{DecodeError, Decoder, EncodeError, Message, RecordKey, Uuid};

use crate::coordinator::runtime::record_format::{KEY_VERSION, decode_value, encode};
use crate::coordinator::runtime::{CoordinatorRecord, EncodedRecord};

/// Both values have only this version.
const VERSION: i16 = 0;

/// A partition in a share group. Its `Display` form, `group:topicId:partition`, is the key in a
/// FindCoordinator request.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SharePartitionKey {
    pub(crate) group_id: String,
    pub(crate) topic_id: Uuid,
    pub(crate) partition: i32,
}

impl SharePartitionKey {
    pub(crate) fn new(group_id: &str, (topic_id, partition): (Uuid, i32)) -> Self {
        Self { group_id: group_id.to_owned(), topic_id, partition }
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (rest, partition) = text.rsplit_once(':')?;
        let (group_id, topic_id) = rest.rsplit_once(':')?;
        Some(Self::new(group_id, (topic_id.parse().ok()?, partition.parse().ok()?)))
    }
}

impl fmt::Display for SharePartitionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.group_id, self.topic_id, self.partition)
    }
}

/// The saved state of a record, and its delivery count. Values are ordered so that a later state
/// compares as greater. Locks are not saved.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SavedDelivery {
    pub(crate) state: i8,
    pub(crate) count: i16,
}

impl SavedDelivery {
    pub(crate) const AVAILABLE: i8 = 0;
    pub(crate) const ACKNOWLEDGED: i8 = 2;
    pub(crate) const ARCHIVING: i8 = 3;
    pub(crate) const ARCHIVED: i8 = 4;

    pub(crate) fn is_complete(self) -> bool {
        matches!(self.state, Self::ACKNOWLEDGED | Self::ARCHIVED)
    }
}

impl OffsetRanges<SavedDelivery> {
    pub(crate) fn complete_count(&self) -> i32 {
        let complete = self.iter().filter(|(_, delivery)| delivery.is_complete());
        let count: i64 = complete.map(|(offsets, _)| offsets.end - offsets.start).sum();
        count.try_into().unwrap_or(i32::MAX)
    }
}

/// Converts `OffsetRanges<SavedDelivery>` to a list of `StateBatch`. This is a macro because each
/// message has its own type of that name.
macro_rules! to_state_batches {
    ($message:ident, $ranges:expr) => {
        $ranges
            .iter()
            .map(|(offsets, delivery)| milena_protocol::messages::$message::StateBatch {
                first_offset: offsets.start,
                last_offset: offsets.end - 1,
                delivery_state: delivery.state,
                delivery_count: delivery.count,
            })
            .collect()
    };
}

/// The reverse of [`to_state_batches`].
macro_rules! from_state_batches {
    ($batches:expr) => {{
        let mut ranges = OffsetRanges::default();
        for batch in &$batches {
            let delivery =
                SavedDelivery { state: batch.delivery_state, count: batch.delivery_count };
            ranges.raise(batch.first_offset.max(0)..batch.last_offset.saturating_add(1), delivery);
        }
        ranges
    }};
}
pub(crate) use {from_state_batches, to_state_batches};

#[derive(Debug)]
pub(crate) enum ShareStateRecord {
    /// The whole state. Without a value it is a tombstone.
    Snapshot(SharePartitionKey, Option<ShareSnapshotValue>),
    Update(SharePartitionKey, ShareUpdateValue),
}

impl CoordinatorRecord for ShareStateRecord {
    fn encode(&self) -> Result<EncodedRecord, EncodeError> {
        let (Self::Snapshot(key, _) | Self::Update(key, _)) = self;
        let SharePartitionKey { group_id, topic_id, partition } = key.clone();
        match self {
            Self::Snapshot(_, value) => {
                encode(&ShareSnapshotKey { group_id, topic_id, partition }, value.as_ref(), VERSION)
            }
            Self::Update(_, value) => {
                encode(&ShareUpdateKey { group_id, topic_id, partition }, Some(value), VERSION)
            }
        }
    }

    fn decode(key: Bytes, value: Option<Bytes>) -> Result<Option<Self>, DecodeError> {
        let mut key = Decoder::new(key);
        let record_type = key.i16("record type")?;

        // Snapshot keys and update keys have the same fields, so one decoder reads both.
        let key = ShareSnapshotKey::decode(&mut key, KEY_VERSION).map(|key| SharePartitionKey {
            group_id: key.group_id,
            topic_id: key.topic_id,
            partition: key.partition,
        });

        Ok(match record_type {
            ShareSnapshotKey::RECORD_TYPE => Some(Self::Snapshot(key?, decode_value(value)?)),
            ShareUpdateKey::RECORD_TYPE => match decode_value(value)? {
                Some(value) => Some(Self::Update(key?, value)),
                None => None,
            },
            _ => None,
        })
    }
}

/// Maps every offset to a value, which is `T::default()` until it is set.
///
/// Only the offsets at which the value changes are stored. For example, `{5: A, 8: default}` means
/// that offsets 5 to 7 have the value `A`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct OffsetRanges<T>(BTreeMap<i64, T>);

impl<T: Copy + Default + PartialEq> OffsetRanges<T> {
    /// Splits `offsets` into the longest ranges that have one value.
    pub(crate) fn split(&self, offsets: Range<i64>) -> impl Iterator<Item = (Range<i64>, T)> {
        let mut rest = offsets;
        std::iter::from_fn(move || {
            // Take the first remaining offset. Its range ends at the next key, or with `offsets`.
            let start = rest.next()?;
            rest.start = self.0.range(rest.clone()).next().map_or(rest.end, |(next, _)| *next);
            Some((start..rest.start, self.get(start)))
        })
    }

    /// Returns the ranges whose value is not the default.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Range<i64>, T)> {
        let ranges = self.0.iter().zip(self.0.keys().skip(1));
        ranges
            .map(|((start, value), end)| (*start..*end, *value))
            .filter(|(_, value)| *value != T::default())
    }

    pub(crate) fn set(&mut self, offsets: Range<i64>, value: T) {
        if offsets.is_empty() {
            return;
        }

        let after = self.get(offsets.end);
        while let Some((&inner, _)) = self.0.range(offsets.start..=offsets.end).next() {
            self.0.remove(&inner);
        }

        // Add a key only where the value changes, so that neighbouring ranges with one value merge.
        for (offset, value) in [(offsets.start, value), (offsets.end, after)] {
            if self.get(offset) != value {
                self.0.insert(offset, value);
            }
        }
    }

    /// Raises each value in `offsets` to at least `value`.
    pub(crate) fn raise(&mut self, offsets: Range<i64>, value: T)
    where
        T: Ord,
    {
        let lower: Vec<_> = self.split(offsets).filter(|(_, before)| *before < value).collect();
        lower.into_iter().for_each(|(offsets, _)| self.set(offsets, value));
    }

    pub(crate) fn clear_before(&mut self, offset: i64) {
        self.set(i64::MIN..offset, T::default());
    }

    fn get(&self, offset: i64) -> T {
        self.0.range(..=offset).next_back().map(|(_, value)| *value).unwrap_or_default()
    }
}
