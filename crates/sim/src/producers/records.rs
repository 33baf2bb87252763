//! [`RecordSource`]: the records of a task, from empty to too large.

use milena::Record;
use milena::record::Header;

use super::recorder::ProducerRecorder;
use crate::choices::spread;
use crate::history::{Content, RecordId, Sent, content_hash};
use crate::memory::AccountGuard;
use crate::operator::topics;
use crate::plan::{Placement, TOPIC};
use crate::rng::SimRng;
use crate::sim::client_clock_ms;

const HEADERS: &[Header<'static>] = &[
    Header { key: "trace", value: Some(b"ab12") },
    Header { key: "", value: None },
    Header { key: "trace", value: Some(b"") },
];
/// The maximum size of the padding of a plain record.
const PLAIN_PADDING: usize = 80;
/// The usual limit for the size of a record. Larger records would make most seeds expensive.
const USUAL_SIZE_MAX: usize = 64 << 10;
const SIZE_MAX: usize = 1_100_000;
const DAY_MS: i64 = 86_400_000;

/// A record with its data.
pub(super) struct Draft {
    pub(super) id: RecordId,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    headers: &'static [Header<'static>],
    partition: Option<i32>,
    timestamp: Option<i64>,
}

impl Draft {
    /// Notes that the program passes the record to the producer now, and returns it.
    pub(super) fn begin(&self, recorder: &ProducerRecorder) -> Record<'_> {
        let Self { headers, partition, timestamp, .. } = *self;
        let key = self.key.as_deref();
        let value = self.value.as_deref();
        let raw_headers = headers.iter().map(|header| (header.key.as_bytes(), header.value));
        let sent = Sent {
            at: recorder.sim.now(),
            partition,
            existing_partitions: topics::partition_count(&recorder.sim),
            content: Content {
                size: [key, value].into_iter().flatten().map(<[u8]>::len).sum(),
                has_key: key.is_some(),
                timestamp,
                digest: content_hash(key, value, raw_headers),
            },
            ..Sent::default()
        };
        recorder.update_record(self.id, |known| *known = sent);
        Record { partition, timestamp, key, value, headers, ..Record::to(TOPIC) }
    }
}

/// Creates records.
pub(super) struct RecordSource {
    recorder: ProducerRecorder,
    rng: SimRng,
    /// Whether one of the next records has about the size of a limit.
    is_large_due: bool,
}

impl RecordSource {
    pub(super) fn new(recorder: ProducerRecorder, rng: SimRng) -> Self {
        Self { recorder, rng, is_large_due: false }
    }

    /// Makes one of the next records large, if the plan has such records.
    pub(super) fn add_large_record(&mut self) {
        self.is_large_due = self.recorder.plan.records.has_large_records;
    }

    /// A small record with a key, which each topic accepts.
    pub(super) fn plain(&mut self, partition: Option<i32>) -> Draft {
        let _uncharged = AccountGuard::to_nobody();
        let id = self.recorder.next_record_id();
        let key = format!("key-{}", self.rng.below(self.recorder.plan.records.keys)).into_bytes();
        let padding = self.rng.index(PLAIN_PADDING);
        let value = self.value(id, padding);
        Draft { id, key: Some(key), value: Some(value), headers: &[], partition, timestamp: None }
    }

    /// A record that is plain unless `is_varied`. If it names a partition, that is one which the
    /// topic really has, even if the producer does not know it yet.
    pub(super) fn next(&mut self, is_varied: bool) -> Draft {
        let _uncharged = AccountGuard::to_nobody();
        let plan = std::sync::Arc::clone(&self.recorder.plan);
        let partitions = topics::partition_count(&self.recorder.sim).unsigned_abs();
        let partition = i32::try_from(self.rng.below(partitions.into())).ok();
        let mut draft = self.plain(partition.filter(|_| plan.placement == Placement::Named));
        if !is_varied {
            return draft;
        }
        let kinds = &plan.records;
        draft.key = draft.key.filter(|_| self.rng.percent(kinds.key_percent));
        if kinds.has_headers {
            draft.headers = &HEADERS[..self.rng.index(HEADERS.len() + 1)];
        }
        if kinds.has_own_timestamps && self.rng.one_in(8) {
            let now = client_clock_ms(self.recorder.sim.now());
            let distance = spread(&mut self.rng, 1_000, 30 * DAY_MS);
            draft.timestamp =
                Some(self.rng.pick(&[now - distance, now - distance, now + distance, 0]));
        }
        if kinds.has_empty_values && self.rng.one_in(5) {
            draft.key = Some(draft.id.to_string().into_bytes());
            draft.value = self.rng.one_in(2).then(Vec::new);
        } else if self.is_large_due && self.rng.one_in(2) {
            self.is_large_due = false;
            let padding = self.large_size();
            draft.value = Some(self.value(draft.id, padding));
        } else if kinds.padding > PLAIN_PADDING {
            let padding = self.rng.index(kinds.padding);
            draft.value = Some(self.value(draft.id, padding));
        }
        draft
    }

    /// A size that is a little below or above one of the limits.
    fn large_size(&mut self) -> usize {
        let config = &self.recorder.plan.config;
        let most = if self.rng.one_in(50) { SIZE_MAX } else { USUAL_SIZE_MAX };
        let own = [config.batch_size, config.max_request_size, config.buffer_memory, 5_000];
        let limits = own.into_iter().chain(self.recorder.sim.plan.size_limits());
        let limits: Vec<usize> = limits.filter(|limit| *limit <= most).collect();
        (self.rng.pick(&limits) + 20).saturating_sub(self.rng.index(250))
    }

    /// The record's id, and then bytes that a codec can shrink, or random ones.
    fn value(&mut self, id: RecordId, padding: usize) -> Vec<u8> {
        let mut value = id.to_string().into_bytes();
        let end = value.len() + padding;
        if self.rng.one_in(3) {
            while value.len() < end {
                value.extend(self.rng.number().to_le_bytes());
            }
        }
        value.resize(end, b'x');
        value
    }
}
