//! The states of records, without a broker.

use std::ops::Range;
use std::time::Duration;

use milena_protocol::ErrorCode;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::Instant;

use super::in_flight::*;
use crate::configs::{ShareConfig, ShareGroupSettings, SharedConfigs};
use crate::coordinator::share::OffsetRanges;

const A: ShareSessionId = ShareSessionId(1);
const B: ShareSessionId = ShareSessionId(2);
const INVALID_STATE: Result<(), ErrorCode> = Err(ErrorCode::INVALID_RECORD_STATE);

/// A partition with ten batches of 16 records.
struct Queue {
    records: InFlightRecords,
    settings: ShareGroupSettings,
    now: Instant,
    is_exact: bool,
}

impl Queue {
    fn new() -> Self {
        let settings = ShareConfig::default().of_group(&SharedConfigs::default(), "g");
        Self { records: InFlightRecords::default(), settings, now: Instant::now(), is_exact: true }
    }

    fn fetch(&mut self, owner: ShareSessionId, max_records: i64) -> Vec<(Range<i64>, i16)> {
        let wanted = self.records.next_fetch(160, max_records, &self.settings).unwrap_or_default();
        let batches: Vec<_> = (wanted.start / 16 * 16..wanted.end)
            .step_by(16)
            .map(|first| first..first + 16)
            .collect();
        let limit =
            AcquireLimit { owner, max_records, is_exact: self.is_exact, has_records: false };
        let acquired = self.records.acquire(&batches, limit, self.now, &self.settings);
        acquired
            .iter()
            .map(|records| (records.first_offset..records.last_offset + 1, records.delivery_count))
            .collect()
    }

    fn acknowledge(
        &mut self,
        owner: ShareSessionId,
        offsets: Range<i64>,
        types: &[i8],
    ) -> Result<(), ErrorCode> {
        let ranges =
            AcknowledgedRanges::parse([(offsets.start, offsets.end - 1, types)].into_iter(), true)?;
        self.records.acknowledge(owner, &ranges, self.now, &self.settings)
    }

    fn advance(&mut self, seconds: u64) {
        self.now += Duration::from_secs(seconds);
        self.records.expire_locks(self.now, &self.settings);
    }

    fn start_offset(&mut self) -> i64 {
        self.records.take_changes().0
    }
}

#[test]
fn share_22_start_offset_stops_at_an_available_record() {
    let mut queue = Queue::new();
    assert_eq!(queue.fetch(A, 5), [(0..5, 1)]);
    queue.acknowledge(A, 0..5, &[ACCEPT, REJECT, RELEASE, GAP, ACCEPT]).unwrap();
    assert_eq!(queue.start_offset(), 2);
    assert_eq!(queue.fetch(B, 2), [(2..3, 2), (5..6, 1)]);
    queue.acknowledge(B, 2..3, &[ACCEPT]).unwrap();
    assert_eq!(queue.start_offset(), 5);
}

#[test]
fn share_22_record_is_archived_at_the_delivery_limit() {
    let mut queue = Queue::new();
    queue.settings.delivery_limit = 2;
    for count in [1, 2] {
        assert_eq!(queue.fetch(A, 2), [(0..2, count)]);
        queue.acknowledge(A, 0..1, &[RELEASE]).unwrap();
        queue.advance(30);
    }
    assert_eq!(queue.start_offset(), 2);
}

#[test]
fn share_22_renewal_restarts_the_lock_if_it_is_enabled() {
    let mut queue = Queue::new();
    queue.fetch(A, 2);
    queue.advance(29);
    queue.acknowledge(A, 0..1, &[RENEW]).unwrap();
    queue.advance(29);
    assert_eq!(queue.fetch(B, 1), [(1..2, 2)]);
    queue.settings.can_renew = false;
    assert_eq!(queue.acknowledge(A, 0..1, &[RENEW]), INVALID_STATE);
    queue.advance(1);
    assert_eq!(queue.fetch(B, 1), [(0..1, 2)]);
}

#[test]
fn share_23_full_partition_only_redelivers() {
    let mut queue = Queue::new();
    queue.settings.max_locks = 100;
    queue.is_exact = false;
    assert_eq!(queue.fetch(A, 17), [(0..32, 1)]);
    assert_eq!(queue.fetch(B, 500), [(32..100, 1)]);
    queue.acknowledge(A, 3..4, &[RELEASE]).unwrap();
    assert_eq!(queue.fetch(B, 500), [(3..4, 2)]);
    assert_eq!(queue.fetch(B, 500), []);
    queue.acknowledge(A, 0..2, &[ACCEPT]).unwrap();
    assert_eq!(queue.fetch(B, 500), [(100..102, 1)]);
}

#[test]
fn share_24_bad_record_does_not_take_its_batch_with_it() {
    let mut queue = Queue::new();
    let mut failed = Vec::new();
    let mut accepted = 0;
    while let Some((offsets, _)) = queue.fetch(A, 16).pop() {
        if offsets.contains(&3) {
            failed.push(offsets);
            queue.records.release_locks_of(A, &queue.settings);
        } else {
            accepted += offsets.end - offsets.start;
            queue.acknowledge(A, offsets, &[ACCEPT]).unwrap();
        }
    }
    assert_eq!((failed, accepted), (vec![0..16, 0..16, 0..16, 0..8, 3..4], 159));
}

#[test]
fn share_25_acknowledgements_apply_together_or_not_at_all() {
    let mut queue = Queue::new();
    queue.fetch(A, 2);
    queue.fetch(B, 2);
    assert_eq!(queue.acknowledge(A, 0..3, &[ACCEPT]), INVALID_STATE);
    assert_eq!(queue.acknowledge(B, 2..5, &[ACCEPT]), INVALID_STATE);
    assert_eq!(queue.acknowledge(A, 0..i64::MAX, &[ACCEPT]), INVALID_STATE);
    for (offsets, types) in
        [(-1..1, &[ACCEPT][..]), (1..1, &[ACCEPT]), (0..1, &[]), (0..1, &[5]), (0..3, &[ACCEPT; 2])]
    {
        assert_eq!(queue.acknowledge(A, offsets, types), Err(ErrorCode::INVALID_REQUEST));
    }
    assert_eq!(queue.acknowledge(A, 0..2, &[ACCEPT]), Ok(()));
    assert_eq!(
        queue.acknowledge(A, 0..2, &[RELEASE]),
        Ok(()),
        "the group has passed these records"
    );
    queue.now += queue.settings.lock_duration;
    assert_eq!(queue.acknowledge(B, 2..4, &[ACCEPT]), INVALID_STATE);
}

/// Each record is accepted or becomes a dead letter exactly once, counting only what was saved
/// before a change of the leader.
#[test]
fn share_31_random_leader_changes_lose_no_record() {
    for seed in 0..50 {
        let mut queue = Queue::new();
        let mut random = StdRng::seed_from_u64(seed);
        queue.settings.dead_letter_topic = Some("dlq.g".to_owned());
        let mut saved_start = 0;
        let mut saved = OffsetRanges::default();
        let mut finished = Vec::new();
        while saved_start < 160 {
            let mut unsaved = Vec::new();
            for letters in queue.records.dead_letters().collect::<Vec<_>>() {
                unsaved.extend(letters.offsets.clone());
                queue.records.archive(letters);
            }
            for offset in queue
                .fetch(A, random.random_range(1..40))
                .into_iter()
                .flat_map(|(offsets, _)| offsets)
            {
                let kind = random.random_range(ACCEPT..=RENEW);
                queue.acknowledge(A, offset..offset + 1, &[kind]).unwrap();
                unsaved.extend((kind == ACCEPT).then_some(offset));
            }
            queue.advance(10);
            if random.random_bool(0.2) {
                queue.records = InFlightRecords::load(saved_start, &saved, &queue.settings);
                continue;
            }
            let (start, changes) = queue.records.take_changes();
            changes.iter().for_each(|(offsets, delivery)| saved.raise(offsets, delivery));
            saved.clear_before(start);
            saved_start = start;
            finished.extend(unsaved);
        }
        finished.sort_unstable();
        assert_eq!(finished, Vec::from_iter(0..160), "seed {seed}");
    }
}
