//! The metrics of batches and of the buffer. Kafka: `Sender.SenderMetrics`.

use super::buffer_pool::BufferPool;
use super::producer_batch::ProducerBatch;
use crate::metadata::MetadataHandle;
use crate::metrics::{SensorId, Sensors, Traffic};
use crate::time::Instant;

/// Records the batches of a produce request, before their attempt is counted.
pub(super) fn record_request<'a>(
    batches: impl Iterator<Item = &'a ProducerBatch>,
    sensors: &mut Sensors,
) {
    let mut all_records = 0.0;
    for batch in batches {
        let records = f64::from(batch.records);
        let size = batch.size() as f64;
        let original = batch.original_sizes();

        let values = [
            Some((SensorId::RecordsSent, records)),
            Some((SensorId::BatchSize, size)),
            (batch.attempts > 0).then_some((SensorId::RecordsRetried, records)),
            (original.batch > 0).then(|| (SensorId::CompressionRate, size / original.batch as f64)),
        ];
        sensors.record_for_topic(batch.completion().topic(), values.into_iter().flatten());

        let queued = sensors.now() - batch.appended_at.first;
        sensors
            .client()
            .time(SensorId::QueueTime, queued)
            .record(SensorId::RecordSize, original.largest_record as f64);
        all_records += records;
    }

    sensors.client().record(SensorId::RecordsPerRequest, all_records);
}

/// Describes a batch that is sent now, before its attempt is counted.
pub(super) fn traffic_of(batch: &ProducerBatch, now: Instant) -> Traffic<'_> {
    Traffic::Batch {
        topic: batch.completion().topic(),
        records: batch.records,
        bytes: batch.size(),
        queued: now - batch.appended_at.first,
        is_retry: batch.attempts > 0,
        identity: batch.sequence.map(|sequence| (sequence.identity.id, sequence.identity.epoch)),
    }
}

/// Adds the current values to a snapshot.
pub(super) fn probe(pool: &BufferPool, metadata: &MetadataHandle, sensors: &mut Sensors) {
    let age = sensors.now() - metadata.view().updated_at;
    sensors
        .client()
        .record(SensorId::BufferTotal, pool.total() as f64)
        .record(SensorId::BufferAvailable, pool.free() as f64)
        .record(SensorId::BufferWaiters, pool.waiter_count() as f64)
        .record(SensorId::MetadataAge, age.as_secs_f64());
}
