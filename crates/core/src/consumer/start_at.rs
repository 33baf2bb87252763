//! [`StartAt`]: where to start reading a partition, and how to look up that offset.

use std::time::Duration;

/// The timestamp in ListOffsets for the log start offset. Kafka:
/// `ListOffsetsRequest.EARLIEST_TIMESTAMP`.
pub const EARLIEST_TIMESTAMP: i64 = -2;
/// The timestamp in ListOffsets for the end of the log. Kafka:
/// `ListOffsetsRequest.LATEST_TIMESTAMP`.
pub const LATEST_TIMESTAMP: i64 = -1;

/// Where to start reading a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum StartAt {
    /// The first record in the log.
    Beginning,
    /// The end of the log: only new records.
    End,
    /// This offset.
    Offset(i64),
    /// This many records before the end, or the beginning if there are fewer.
    Tail(i64),
    /// The first record with this timestamp or a later one, in milliseconds since the Unix epoch;
    /// the end if there is none.
    Timestamp(i64),
    /// The committed offset of the consumer's group, or the one from auto.offset.reset if there is
    /// none. Only for a consumer with a group.
    Committed,
}

impl StartAt {
    /// Returns the offset, if it is known without asking the leader.
    pub(super) fn offset(self) -> Option<i64> {
        match self.first_step() {
            LookupStep::Found(offset) => Some(offset),
            LookupStep::Ask(_) => None,
        }
    }

    /// Returns the first step of the lookup.
    pub(super) fn first_step(self) -> LookupStep {
        match self {
            // Partition leaders do not store committed offsets. `SubscriptionState` passes such a
            // start to the group instead.
            Self::Beginning | Self::Committed => LookupStep::Ask(OffsetLookup::First { min: 0 }),
            Self::End => LookupStep::Ask(OffsetLookup::End { back: 0 }),
            Self::Offset(offset) => LookupStep::Found(offset),
            Self::Tail(count) => LookupStep::Ask(OffsetLookup::End { back: count.max(0) }),
            Self::Timestamp(millis) => LookupStep::Ask(OffsetLookup::Time(millis)),
        }
    }
}

/// A request to a partition's leader, and how to use the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OffsetLookup {
    /// The log start offset. The result is at least `min`.
    First { min: i64 },
    /// The end of the log. The result is `back` records before it, but not before the start of the
    /// log.
    End { back: i64 },
    /// The first record with this timestamp or a later one. If there is none, the end of the log.
    Time(i64),
    /// Like `Time`, this long before the lookup.
    Age(Duration),
}

/// The next step of a lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LookupStep {
    Found(i64),
    Ask(OffsetLookup),
}

impl OffsetLookup {
    /// Returns the lookup to make if the responses so far may be from another log.
    pub(super) fn restarted(self) -> Self {
        self
    }

    /// The timestamp in the ListOffsets request. `now_millis` is the time since the Unix epoch.
    pub(super) fn timestamp(self, now_millis: i64) -> i64 {
        match self {
            Self::First { .. } => EARLIEST_TIMESTAMP,
            Self::End { .. } => LATEST_TIMESTAMP,
            // Negative timestamps have a special meaning, and no record is older than 1970.
            Self::Time(millis) => millis.max(0),
            Self::Age(age) => {
                now_millis.saturating_sub(age.as_millis().try_into().unwrap_or(i64::MAX)).max(0)
            }
        }
    }

    /// Returns the step after the leader's response. `offset` is None if there is no record with
    /// that timestamp or a later one.
    pub(super) fn next_step(self, offset: Option<i64>) -> LookupStep {
        match (self, offset) {
            (Self::First { min }, first) => LookupStep::Found(first.unwrap_or(0).max(min)),
            (Self::End { back: 0 }, end) => LookupStep::Found(end.unwrap_or(0)),
            (Self::End { back }, end) => {
                LookupStep::Ask(Self::First { min: end.unwrap_or(0).saturating_sub(back) })
            }
            (Self::Time(_) | Self::Age(_), Some(offset)) => LookupStep::Found(offset),
            (Self::Time(_) | Self::Age(_), None) => LookupStep::Ask(Self::End { back: 0 }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The offset in a log with the records 10 to 19, whose timestamps are their offsets.
    fn offset_of(start: StartAt) -> i64 {
        let mut step = start.first_step();
        loop {
            let lookup = match step {
                LookupStep::Found(offset) => return offset,
                LookupStep::Ask(lookup) => lookup,
            };
            step = lookup.next_step(match lookup.timestamp(0) {
                EARLIEST_TIMESTAMP => Some(10),
                LATEST_TIMESTAMP => Some(20),
                time => (time < 20).then_some(time.max(10)),
            });
        }
    }

    #[test]
    fn each_start_leads_to_its_offset() {
        for (start, offset) in [
            (StartAt::Beginning, 10),
            (StartAt::End, 20),
            (StartAt::Offset(7), 7),
            (StartAt::Tail(3), 17),
            (StartAt::Tail(30), 10),
            (StartAt::Tail(-1), 20),
            (StartAt::Timestamp(12), 12),
            (StartAt::Timestamp(99), 20),
            (StartAt::Timestamp(-2), 10),
        ] {
            assert_eq!(offset_of(start), offset, "{start:?}");
        }
    }
}
