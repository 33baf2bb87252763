//! The partitioner and the interceptor of a producer's program.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use milena::metadata::TopicInfo;
use milena::producer::{Partitioner, ProducerInterceptor, RecordInfo, RecordMetadata};
use milena::{Error, Record};

use super::recorder::ProducerRecorder;
use crate::history::RecordId;
use crate::plan::Placement;
use crate::sim::Phase;

/// If one record causes more calls than this, `send` is in an endless loop, and only a panic can
/// end it.
const CALLS_MAX: u32 = 1_000;

/// Selects the partitions in turn. It leaves some records to the producer.
#[derive(Debug)]
pub(super) struct RoundRobin {
    pub(super) recorder: ProducerRecorder,
    pub(super) calls: AtomicUsize,
}

impl Partitioner for RoundRobin {
    fn partition(&self, record: &Record<'_>, topic: &TopicInfo) -> Option<i32> {
        let id = RecordId::of(record.key, record.value)?;
        let turn = self.calls.fetch_add(1, Ordering::Relaxed);
        let count = topic.partitions.len();
        let is_wrong = self.recorder.plan.placement == Placement::WrongPartitioner
            && self.recorder.sim.phase() == Phase::Running;
        let partition = match id.number % 7 {
            2 => None,
            3 if is_wrong && turn.is_multiple_of(2) => Some(-1),
            3 if is_wrong => i32::try_from(count).ok(),
            _ => i32::try_from(turn % count).ok(),
        };
        let calls = self.recorder.update_record(id, |sent| {
            sent.partition = partition;
            sent.partitioner_calls += 1;
            sent.partitioner_calls
        });
        assert!(calls < CALLS_MAX, "`send` asks the partitioner for {id:?} without end");
        partition
    }
}

/// Counts the records that have a result.
#[derive(Debug)]
pub(super) struct ResultCounter(pub(super) Arc<AtomicU64>);

impl ProducerInterceptor for ResultCounter {
    fn on_acknowledgement(&self, _: &RecordInfo<'_>, _: Result<&RecordMetadata, &Error>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}
