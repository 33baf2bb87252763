//! [`PartitionWork`]: the unfinished records of one partition, the order of their keys, and the steps of its release.

use std::collections::hash_map::Entry;
use std::hash::BuildHasher;
use std::time::Duration;

use bytes::Bytes;
use foldhash::HashMap;
use foldhash::quality::RandomState;
use milena_core::time::Instant;

use super::offset_window::{OffsetWindow, Place};
use super::rules::{Order, WaitingLimit};
use crate::consumer::records::ConsumerRecord;
use crate::error::Result;

/// A record is a slice of a fetch response, and keeps all of it in memory. After this time, the record is copied.
const COPY_AGE: Duration = Duration::from_millis(100);
/// The time that a handler is expected to take until the first ones of its partition have succeeded.
const INITIAL_HANDLER_TIME: Duration = Duration::from_secs(1);
/// The minimum handler time that we assume for a key until its first handler has succeeded, because that key may be slower than all others.
/// With the defaults, 34 of its records can enter. A longer time would cost much concurrency if each key's records come in a burst.
const INITIAL_LANE_TIME: Duration = Duration::from_millis(100);

/// Identifies a lane: a series of records that must run one after the other. Keys with the same hash share a lane, which only costs
/// concurrency.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct LaneId(u64);

/// An unfinished record.
#[derive(Debug)]
pub(super) struct Job {
    pub(super) record: ConsumerRecord,
    pub(super) admitted_at: Instant,
    pub(super) failures: u32,
    /// The calls that have failed because a dependency was down. They use no attempts.
    pub(super) outages: u32,
    /// Set when the record has exhausted its retries.
    pub(super) dead_letter: Option<Box<PendingDeadLetter>>,
    lane: Option<LaneId>,
    /// The next record of the lane.
    successor: Option<Place>,
}

#[derive(Debug)]
pub(super) struct PendingDeadLetter {
    /// The handler's last error.
    pub(super) message: String,
    pub(super) failed_writes: u32,
}

/// The steps in which a partition is given up. Each deadline ends its step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WorkPhase {
    Reading,
    /// Only the records before `limit` may start.
    Draining {
        limit: Place,
        deadline: Instant,
    },
    /// The work has ended. The last commit is sent at `send_at`, which is in the far future while a commit is in flight.
    Committing {
        send_at: Instant,
        deadline: Instant,
    },
    /// The reader is dropped when the partition is revoked, or when the run ends. If it were dropped earlier, the partition would get a new
    /// reader.
    Done,
}

#[derive(Debug)]
pub(super) struct PartitionWork {
    pub(super) window: OffsetWindow<Job>,
    lanes: Lanes,
    /// The number and the size of the unfinished records.
    pub(super) unfinished: usize,
    bytes: usize,
    /// The handlers and dead letters in work.
    pub(super) running: usize,
    /// The place after the highest record that has started.
    pub(super) started_until: Place,
    /// The records before this place do not keep their responses in memory.
    copied_until: Place,
    pub(super) phase: WorkPhase,
    pub(super) is_revoked: bool,
    /// Whether the reader waits for records.
    pub(super) is_polling: bool,
}

#[derive(Debug)]
struct Lanes {
    order: Order,
    /// Random, so that a sender cannot choose keys that share a lane.
    key_hasher: RandomState,
    /// The lanes that have unfinished records.
    queues: HashMap<LaneId, LaneQueue>,
    /// The lane of the newest record, if its length can pause the partition.
    newest: Option<(LaneId, LaneWork)>,
    /// The time of the slowest recent handler that has succeeded.
    handler_time: Duration,
}

#[derive(Debug)]
struct LaneQueue {
    last: Place,
    work: LaneWork,
    /// Whether its first record has run into an outage.
    is_unavailable: bool,
}

/// What a drain would have to do for a lane.
#[derive(Clone, Copy, Debug, Default)]
struct LaneWork {
    len: u32,
    /// The time of the slowest recent handler of this lane that has succeeded.
    handler_time: Option<Duration>,
}

impl Lanes {
    /// Whether a drain could not finish the newest record in time, so that no later record may enter.
    ///
    /// A drain must finish every record before the highest one that has started, and those of one key run one after the other. Suppose
    /// that handlers take 200 ms and 100 records of a key wait. If a later record with another key started now, a drain would need 20 s
    /// to commit it. Looking at the newest record is enough, because each earlier one has passed this check when it was the newest.
    fn is_too_long(&self, limit: Duration) -> bool {
        let Some((_, LaneWork { len, handler_time })) = self.newest else { return false };
        len > 1
            && handler_time.unwrap_or(INITIAL_LANE_TIME).max(self.handler_time).saturating_mul(len) > limit
    }

    fn lane_of(&self, record: &ConsumerRecord) -> Option<LaneId> {
        match self.order {
            Order::ByKey => record.key.as_deref().map(|key| LaneId(self.key_hasher.hash_one(key))),
            Order::ByPartition => Some(LaneId(0)),
            Order::Unordered => None,
        }
    }
}

impl PartitionWork {
    pub(super) fn new(order: Order, phase: WorkPhase) -> Self {
        Self {
            window: OffsetWindow::new(),
            lanes: Lanes {
                order,
                key_hasher: RandomState::default(),
                queues: HashMap::default(),
                newest: None,
                handler_time: INITIAL_HANDLER_TIME,
            },
            unfinished: 0,
            bytes: 0,
            running: 0,
            started_until: Place::default(),
            copied_until: Place::default(),
            phase,
            is_revoked: false,
            is_polling: false,
        }
    }

    pub(super) fn has_room(&self, limit: WaitingLimit) -> bool {
        self.window.len() < limit.records
            && self.bytes < limit.bytes
            && !self.lanes.is_too_long(limit.time_per_key)
    }

    /// Adds the next polled record, if there is one. Returns its place if no earlier record of its lane is unfinished.
    #[inline]
    pub(super) fn admit(&mut self, now: Instant) -> Result<Option<Place>> {
        let (mut lane, mut bytes) = (None, 0);
        let admitted = self.window.admit(|record| {
            (lane, bytes) = (self.lanes.lane_of(&record), size_of_record(&record));
            Job {
                record,
                admitted_at: now,
                failures: 0,
                outages: 0,
                dead_letter: None,
                lane,
                successor: None,
            }
        });
        let Some(place) = admitted? else { return Ok(None) };
        self.unfinished += 1;
        self.bytes += bytes;
        self.lanes.newest = None;
        let Some(lane) = lane else { return Ok(Some(place)) };
        let queue = self.lanes.queues.entry(lane).or_insert(LaneQueue {
            last: place,
            work: LaneWork::default(),
            is_unavailable: false,
        });
        let predecessor = Some(std::mem::replace(&mut queue.last, place)).filter(|_| queue.work.len > 0);
        queue.work.len += 1;
        if !queue.is_unavailable && self.lanes.order == Order::ByKey {
            self.lanes.newest = Some((lane, queue.work));
        }
        let Some(predecessor) = predecessor.and_then(|place| self.window.get_mut(place)) else {
            return Ok(Some(place));
        };
        predecessor.successor = Some(place);
        Ok(None)
    }

    /// Marks a record as finished, with the time of its handler if that has succeeded. Returns the next record of its lane.
    #[inline]
    pub(super) fn finish(&mut self, place: Place, handler_time: Option<Duration>) -> Option<Place> {
        let job = self.window.finish(place)?;
        self.unfinished -= 1;
        self.bytes -= size_of_record(&job.record);
        if let Some(time) = handler_time {
            self.lanes.handler_time = next_estimate(self.lanes.handler_time, time);
        }
        let lane = job.lane?;
        let Entry::Occupied(mut entry) = self.lanes.queues.entry(lane) else { return job.successor };
        let LaneQueue { work, is_unavailable, .. } = entry.get_mut();
        *is_unavailable = false;
        work.len -= 1;
        if let Some(time) = handler_time {
            work.handler_time = Some(next_estimate(work.handler_time.unwrap_or_default(), time));
        }
        if self.lanes.newest.is_some_and(|(newest, _)| newest == lane) {
            self.lanes.newest = Some((lane, *work));
        }
        if work.len == 0 {
            entry.remove();
        }
        job.successor
    }

    /// Notes that an attempt for a record ran into an outage, and returns how many of its attempts have done so.
    pub(super) fn note_outage(&mut self, place: Place) -> Option<u32> {
        let job = self.window.get_mut(place)?;
        job.outages = job.outages.saturating_add(1);
        // No drain can finish this lane while its dependency is down, however short it is. So its length need not stop the other keys.
        if let Some(lane) = job.lane
            && let Some(queue) = self.lanes.queues.get_mut(&lane)
        {
            queue.is_unavailable = true;
            self.lanes.newest.take_if(|(newest, _)| *newest == lane);
        }
        Some(job.outages)
    }

    /// Copies the records that have waited for some time, so that the bound in bytes limits their memory.
    pub(super) fn copy_old_records(&mut self, now: Instant) {
        self.copied_until = self.copied_until.max(self.window.first());
        while self.copied_until < self.window.end() {
            if let Some(Job { record, admitted_at, .. }) = self.window.get_mut(self.copied_until) {
                if now < *admitted_at + COPY_AGE {
                    return;
                }
                for bytes in [&mut record.key, &mut record.value].into_iter().flatten() {
                    *bytes = Bytes::copy_from_slice(bytes);
                }
                record.headers = record.headers.with(&[]);
            }
            self.copied_until = self.copied_until.next();
        }
    }

    pub(super) fn may_start(&self, place: Place) -> bool {
        match self.phase {
            WorkPhase::Reading => true,
            WorkPhase::Draining { limit, .. } => place < limit,
            WorkPhase::Committing { .. } | WorkPhase::Done => false,
        }
    }

    /// Notes that a record cannot be finished before `at`. If the drain ends before, all later records are redelivered anyway, and none of
    /// them starts.
    pub(super) fn note_delay(&mut self, place: Place, at: Instant) {
        if let WorkPhase::Draining { limit, deadline } = &mut self.phase
            && at >= *deadline
        {
            *limit = place.min(*limit);
        }
    }
}

/// The estimate of a handler's time rises at once, and falls by an eighth with each faster handler.
#[inline]
fn next_estimate(estimate: Duration, time: Duration) -> Duration {
    time.max(estimate / 8 * 7)
}

fn size_of_record(record: &ConsumerRecord) -> usize {
    let [key, value] = [&record.key, &record.value].map(|bytes| bytes.as_ref().map_or(0, Bytes::len));
    key + value + record.headers.encoded_len()
}
