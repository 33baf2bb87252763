//! The metrics of fetches and polls. Kafka: `FetchMetricsManager`, `FetchMetricsAggregator`.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{FetchBuffer, FetchedBatches};
use crate::cluster::NodeId;
use crate::metrics::{ClientMetrics, SensorId, Sensors};

/// The bytes and the records of a fetch response, by topic.
#[derive(Debug, Default)]
pub(super) struct FetchTotals(BTreeMap<Arc<str>, TopicTotals>);

#[derive(Debug, Default)]
struct TopicTotals {
    bytes: f64,
    records: f64,
}

impl FetchTotals {
    /// Adds one partition's part of the response. `follower` is the broker that has sent it, or
    /// None if that was the leader.
    pub(super) fn add(
        &mut self,
        fetched: &FetchedBatches,
        follower: Option<NodeId>,
        metrics: &ClientMetrics,
    ) {
        let partition = &fetched.partition;
        if fetched.size > 0 {
            let totals = self.0.entry(Arc::clone(&partition.topic)).or_default();
            totals.bytes += fetched.size as f64;
            totals.records += fetched.record_count();
        }

        let mut sensors = metrics.lock();
        if fetched.from < fetched.high_watermark || sensors.keeps_idle_partitions {
            sensors
                .partition(partition, fetched.high_watermark)
                .record(SensorId::ReadReplica, follower.unwrap_or(-1).into());
        }
    }

    pub(super) fn record(&self, throttle_time_ms: i32, sensors: &mut Sensors) {
        let mut all_bytes = 0.0;
        let mut all_records = 0.0;
        for (topic, TopicTotals { bytes, records }) in &self.0 {
            sensors
                .topic(topic)
                .record(SensorId::FetchSize, *bytes)
                .record(SensorId::RecordsPerRequest, *records);
            all_bytes += bytes;
            all_records += records;
        }

        sensors
            .client()
            .record(SensorId::FetchSize, all_bytes)
            .record(SensorId::RecordsPerRequest, all_records)
            .record(SensorId::ThrottleTime, throttle_time_ms.into());
    }
}

impl FetchedBatches {
    /// Records that a poll returns these records.
    pub(super) fn record_consumed(&self, sensors: &mut Sensors) {
        let consumed = [
            (SensorId::RecordsConsumed, self.record_count()),
            (SensorId::BytesConsumed, self.size as f64),
        ];
        sensors.record_for_topic(&self.partition.topic, consumed);
        sensors.record_position(
            &self.partition,
            [self.log_start_offset, self.next_offset, self.high_watermark],
        );
    }
}

/// Adds the current positions to a snapshot, so that the lag also grows while the application does
/// not poll.
pub(super) fn probe_positions(buffer: &FetchBuffer, sensors: &mut Sensors) {
    sensors.client().record(SensorId::AssignedPartitions, buffer.partition_count() as f64);
    for partition in sensors.partitions() {
        match buffer.position_in_log(&partition) {
            Some(offsets) => sensors.record_position(&partition, offsets),
            None => sensors.remove_partition(&partition),
        }
    }
}
