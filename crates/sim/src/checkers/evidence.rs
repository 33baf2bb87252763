//! [`Evidence`]: the responses that allow a consumer to start at an offset, or to move its position
//! without a record.

use std::collections::BTreeSet;
use std::ops::Range;

use milena::consumer::StartAt;

use crate::history::{EventId, Step};

const EARLIEST: i64 = -2;
const LATEST: i64 = -1;

/// What brokers have sent to one consumer about one partition.
#[derive(Default)]
pub(super) struct Evidence<'a> {
    /// auto.offset.reset.
    reset: &'a str,
    /// The offsets that held nothing to deliver to this consumer.
    passed: Vec<Range<i64>>,
    responses: Vec<(EventId, &'a Step)>,
    /// Where a member may continue instead of at `latest`, each with the OffsetFetch response that
    /// has had no commit (behaviour consumer_103).
    resume_points: Vec<(EventId, i64)>,
}

impl<'a> Evidence<'a> {
    pub(super) fn new(reset: &'a str) -> Self {
        Self { reset, ..Self::default() }
    }

    pub(super) fn add(&mut self, id: EventId, step: &'a Step) {
        match step {
            Step::Passed { offsets, .. } => self.passed.push(offsets.clone()),
            Step::OutOfRange(_) | Step::Listed { .. } | Step::EpochEnd(_) | Step::LookedUp(..) => {
                self.responses.push((id, step));
            }
            _ => {}
        }
    }

    pub(super) fn add_resume_points(&mut self, lookup: EventId, offsets: BTreeSet<i64>) {
        self.resume_points.extend(offsets.into_iter().map(|offset| (lookup, offset)));
    }

    pub(super) fn resume_points(&self, since: EventId) -> impl Iterator<Item = i64> {
        let first = self.resume_points.partition_point(|(id, _)| *id < since);
        self.resume_points[first..].iter().map(|(_, offset)| *offset)
    }

    /// The ends of leader epochs, to which a truncation may have moved the position.
    pub(super) fn epoch_ends(&self, since: EventId) -> impl Iterator<Item = i64> {
        self.since(since).filter_map(|step| match step {
            Step::EpochEnd(end) if *end >= 0 => Some(*end),
            _ => None,
        })
    }

    fn since(&self, since: EventId) -> impl Iterator<Item = &'a Step> {
        let first = self.responses.partition_point(|(id, _)| *id < since);
        self.responses[first..].iter().map(|(_, step)| *step)
    }

    /// Whether no record lies between two offsets.
    pub(super) fn leads_to(&self, from: i64, to: i64) -> bool {
        let mut offset = from;
        while offset < to {
            match self.passed.iter().find(|offsets| offsets.contains(&offset)) {
                Some(offsets) => offset = offsets.end,
                None => return false,
            }
        }
        from <= to
    }

    /// Whether a broker has reported that a position is not in its log, or that the group has none.
    pub(super) fn has_lost_position(&self) -> bool {
        self.since(0).any(|step| match step {
            Step::LookedUp(offset, _) => *offset < 0,
            step => matches!(step, Step::OutOfRange(_) | Step::EpochEnd(_)),
        })
    }

    fn listed(&self, since: EventId, is_asked: fn(i64) -> bool) -> impl Iterator<Item = i64> {
        self.since(since).filter_map(move |step| match step {
            Step::Listed { timestamp, offset } if is_asked(*timestamp) => Some(*offset),
            _ => None,
        })
    }

    /// The offsets that a start position may have resolved to, according to the responses after
    /// `since`.
    pub(super) fn resolve(&self, start: StartAt, since: EventId) -> Vec<i64> {
        let firsts = || self.listed(since, |timestamp| timestamp == EARLIEST);
        let ends = || self.listed(since, |timestamp| timestamp == LATEST);
        let by_time = || self.listed(since, |timestamp| timestamp >= 0);
        let offsets: Vec<i64> = match start {
            StartAt::Offset(offset) => vec![offset],
            StartAt::Beginning => firsts().collect(),
            StartAt::End | StartAt::Tail(0) => ends().collect(),
            StartAt::Tail(count) => {
                ends().flat_map(|end| firsts().map(move |first| first.max(end - count))).collect()
            }
            StartAt::Timestamp(_) if by_time().any(|offset| offset < 0) => {
                by_time().chain(ends()).collect()
            }
            StartAt::Timestamp(_) => by_time().collect(),
            _ => {
                let committed = self.since(since).filter_map(|step| match step {
                    Step::LookedUp(offset, _) => Some(*offset),
                    _ => None,
                });
                let start =
                    |offset: i64| if offset < 0 { self.resets(since) } else { vec![offset] };
                return committed.flat_map(start).chain(self.resume_points(since)).collect();
            }
        };
        offsets.into_iter().filter(|offset| *offset >= 0).collect()
    }

    /// The offsets that auto.offset.reset can mean.
    fn resets(&self, since: EventId) -> Vec<i64> {
        match self.reset {
            "none" => Vec::new(),
            "earliest" => self.resolve(StartAt::Beginning, since),
            "latest" => self.resolve(StartAt::End, since),
            _ => self.resolve(StartAt::Timestamp(0), since),
        }
    }

    /// Whether a consumer can come from one of the offsets `from` to the offset `to` without
    /// skipping a record that it could read.
    pub(super) fn allows(&self, mut from: Vec<i64>, to: i64, since: EventId) -> bool {
        let mut is_reset = false;
        for step in self.since(since).filter(|_| self.reset != "none") {
            let is_lost = match *step {
                Step::OutOfRange(offset) => from.iter().any(|from| self.leads_to(*from, offset)),
                Step::EpochEnd(end) if end < 0 => true,
                // KIP-320: the new leader's log differs from there on.
                Step::EpochEnd(end)
                    if from.iter().any(|from| *from > end || self.leads_to(*from, end + 1)) =>
                {
                    from.push(end);
                    false
                }
                _ => false,
            };
            if is_lost && !std::mem::replace(&mut is_reset, true) {
                from.extend(self.resets(since));
            }
        }
        from.into_iter().any(|from| self.leads_to(from, to))
    }
}
