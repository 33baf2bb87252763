//! [`PartitionWork`]: the unfinished records of one partition, and the order of their keys.

use std::hash::BuildHasher;
use std::time::Duration;

use bytes::Bytes;
use foldhash::HashMap;
use foldhash::quality::RandomState;
use milena_core::consumer::processing::FailureHistory;
use milena_core::time::Instant;

use super::offset_window::{OffsetWindow, Place};
use super::rules::{Order, WaitingLimit};
use crate::consumer::records::ConsumerRecord;
use crate::error::Result;

/// A record is a slice of a fetch response, and keeps all of it in memory. After this time, the
/// record is copied.
const COPY_AGE: Duration = Duration::from_millis(100);

/// Identifies a lane: a series of records that must run one after the other. Keys with the same
/// hash share a lane, which only costs concurrency.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct LaneId(u64);

/// An unfinished record.
#[derive(Debug)]
pub(super) struct Job {
    pub(super) record: ConsumerRecord,
    pub(super) admitted_at: Instant,
    pub(super) failures: FailureHistory,
    lane: Option<LaneId>,
    /// The next record of the lane.
    successor: Option<Place>,
}

#[derive(Debug)]
pub(super) struct PartitionWork {
    pub(super) window: OffsetWindow<Job>,
    lanes: Lanes,
    /// The number and the size of the unfinished records.
    pub(super) unfinished: usize,
    bytes: usize,
    /// The number of handlers and dead-letter writes that are running.
    pub(super) running: usize,
    /// The place after the highest record that has started. A drain finishes the records before it.
    pub(super) started_until: Place,
    /// The records before this place do not keep their responses in memory.
    copied_until: Place,
    /// The oldest record that cannot be finished before the drain ends. All later ones are
    /// redelivered anyway, so none of them starts.
    too_late_from: Option<Place>,
    /// Whether the reader waits for records.
    pub(super) is_polling: bool,
}

#[derive(Debug)]
struct Lanes {
    order: Order,
    /// Random, so that a sender cannot choose keys that share a lane.
    key_hasher: RandomState,
    /// The newest record of each lane that has unfinished records.
    last_places: HashMap<LaneId, Place>,
}

impl Lanes {
    fn lane_of(&self, record: &ConsumerRecord) -> Option<LaneId> {
        match self.order {
            Order::ByKey => record.key.as_deref().map(|key| LaneId(self.key_hasher.hash_one(key))),
            Order::ByPartition => Some(LaneId(0)),
            Order::Unordered => None,
        }
    }
}

impl PartitionWork {
    pub(super) fn new(order: Order) -> Self {
        Self {
            window: OffsetWindow::new(),
            lanes: Lanes {
                order,
                key_hasher: RandomState::default(),
                last_places: HashMap::default(),
            },
            unfinished: 0,
            bytes: 0,
            running: 0,
            started_until: Place::default(),
            copied_until: Place::default(),
            too_late_from: None,
            is_polling: false,
        }
    }

    pub(super) fn has_room(&self, limit: WaitingLimit) -> bool {
        self.window.len() < limit.records && self.bytes < limit.bytes
    }

    /// Adds the next polled record, if there is one. Returns its place if no earlier record of its
    /// lane is unfinished.
    #[inline]
    pub(super) fn admit(&mut self, now: Instant) -> Result<Option<Place>> {
        let mut lane = None;
        let mut bytes = 0;
        let admitted = self.window.admit(|record| {
            lane = self.lanes.lane_of(&record);
            bytes = size_of_record(&record);
            Job {
                record,
                admitted_at: now,
                failures: FailureHistory::default(),
                lane,
                successor: None,
            }
        });
        let Some(place) = admitted? else { return Ok(None) };
        self.unfinished += 1;
        self.bytes += bytes;

        let predecessor = lane.and_then(|lane| self.lanes.last_places.insert(lane, place));
        let Some(predecessor) = predecessor.and_then(|place| self.window.get_mut(place)) else {
            return Ok(Some(place));
        };
        predecessor.successor = Some(place);
        Ok(None)
    }

    /// Marks a record as finished. Returns the next record of its lane.
    #[inline]
    pub(super) fn finish(&mut self, place: Place) -> Option<Place> {
        let job = self.window.finish(place)?;
        self.unfinished -= 1;
        self.bytes -= size_of_record(&job.record);

        let lane = job.lane?;
        if job.successor.is_none() {
            self.lanes.last_places.remove(&lane);
        }
        job.successor
    }

    /// Copies the records that have waited for [`COPY_AGE`] out of their fetch responses. Otherwise
    /// one small record could keep a whole response in memory, which `max_waiting_bytes` does not
    /// count.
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
                // Adding no headers makes a copy of them.
                record.headers = record.headers.with(&[]);
            }
            self.copied_until = self.copied_until.next();
        }
    }

    /// During a drain, only the records before this place may start.
    pub(super) fn drain_limit(&self) -> Place {
        self.too_late_from.unwrap_or(self.started_until)
    }

    pub(super) fn note_too_late(&mut self, place: Place) {
        self.too_late_from = Some(place.min(self.drain_limit()));
    }
}

#[inline]
pub(super) fn size_of_record(record: &ConsumerRecord) -> usize {
    let [key, value] =
        [&record.key, &record.value].map(|bytes| bytes.as_ref().map_or(0, Bytes::len));
    key + value + record.headers.encoded_len()
}
