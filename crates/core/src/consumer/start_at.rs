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
    /// The end of the log, after a lookup of this time has found no record.
    EndAfterTime(i64),
    /// The time once more, and `end` if there is still no record.
    ///
    /// Suppose that a lookup of the time finds nothing in a log that ends at 10, and that three
    /// records arrive before the lookup of the end. Starting at that end, 13, would skip them,
    /// although they are later than the time. Asking in the other order would be safe too, but
    /// would cost every start by time a second round trip.
    TimeAgain { millis: i64, end: i64 },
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
        match self {
            Self::EndAfterTime(millis) | Self::TimeAgain { millis, .. } => Self::Time(millis),
            _ => self,
        }
    }

    /// The timestamp in the ListOffsets request. `now_millis` is the time since the Unix epoch.
    pub(super) fn timestamp(self, now_millis: i64) -> i64 {
        match self {
            Self::First { .. } => EARLIEST_TIMESTAMP,
            Self::End { .. } | Self::EndAfterTime(_) => LATEST_TIMESTAMP,
            // Negative timestamps have a special meaning, and no record is older than 1970.
            Self::Time(millis) | Self::TimeAgain { millis, .. } => millis.max(0),
            Self::Age(age) => {
                now_millis.saturating_sub(age.as_millis().try_into().unwrap_or(i64::MAX)).max(0)
            }
        }
    }

    /// Returns the step after the leader's response to a request for `timestamp`. `offset` is None
    /// if there is no record with that timestamp or a later one.
    pub(super) fn next_step(self, timestamp: i64, offset: Option<i64>) -> LookupStep {
        match (self, offset) {
            (Self::First { min }, first) => LookupStep::Found(first.unwrap_or(0).max(min)),
            (Self::End { back: 0 }, end) => LookupStep::Found(end.unwrap_or(0)),
            (Self::End { back }, end) => {
                LookupStep::Ask(Self::First { min: end.unwrap_or(0).saturating_sub(back) })
            }
            (Self::Time(_) | Self::Age(_), Some(offset)) => LookupStep::Found(offset),
            (Self::Time(_) | Self::Age(_), None) => LookupStep::Ask(Self::EndAfterTime(timestamp)),
            (Self::EndAfterTime(millis), end) => {
                LookupStep::Ask(Self::TimeAgain { millis, end: end.unwrap_or(0) })
            }
            (Self::TimeAgain { end, .. }, offset) => LookupStep::Found(offset.unwrap_or(end)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The offset in a log with the records 10 to 19, whose timestamps are their offsets.
    fn offset_of(start: StartAt) -> i64 {
        offset_in_growing_log(start.first_step(), [0; 3])
    }

    /// Like [`offset_of`]. After each request, the log grows by the next number in `growth`, and a
    /// millisecond passes. The lookup begins at the time 30.
    fn offset_in_growing_log(mut step: LookupStep, growth: [i64; 3]) -> i64 {
        let mut end = 20;
        for (now, added) in (30..).zip(growth) {
            let LookupStep::Ask(lookup) = step else { break };
            let timestamp = lookup.timestamp(now);
            let offset = match timestamp {
                EARLIEST_TIMESTAMP => Some(10),
                LATEST_TIMESTAMP => Some(end),
                time => (time < end).then_some(time.max(10)),
            };
            step = lookup.next_step(timestamp, offset);
            end += added;
        }

        let LookupStep::Found(offset) = step else { panic!("no end after three requests") };
        offset
    }

    #[test]
    fn consumer_101_start_by_time_skips_no_record_that_arrives_during_the_lookup() {
        for lookup in [OffsetLookup::Time(20), OffsetLookup::Age(Duration::from_millis(10))] {
            for growth in [[0, 0, 0], [3, 0, 0], [0, 3, 0], [3, 3, 3]] {
                let offset = offset_in_growing_log(LookupStep::Ask(lookup), growth);
                assert_eq!(offset, 20, "{lookup:?} with {growth:?}");
            }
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
