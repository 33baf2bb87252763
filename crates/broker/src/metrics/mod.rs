//! The metrics of a broker, and those that clients push to it.
//!
//! Requests and batches only change the [`BrokerCounters`]. `node/broker_metrics.rs` writes them
//! into a snapshot, with the gauges.

mod client_instances;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::Duration;

use foldhash::HashMap;
use milena_metrics::{Metric, MetricKind, MetricLabels, Metrics};
use milena_protocol::{ApiKey, ErrorCode, Uuid};
use parking_lot::Mutex;

use crate::metadata_cache::{MetadataCache, MetadataSnapshot};
use client_instances::ClientInstances;

/// The counters of a broker. They change once for each request or batch.
#[derive(Debug, Default)]
pub(crate) struct BrokerCounters {
    pub(crate) requests: RequestMetrics,
    pub(crate) topics: TopicMetrics,
    pub(crate) clients: parking_lot::Mutex<ClientInstances>,
}

/// Adds metrics with the same group and labels to a snapshot.
pub(crate) struct MetricsWriter<'a> {
    metrics: &'a mut Metrics,
    group: &'static str,
    labels: MetricLabels,
}

impl<'a> MetricsWriter<'a> {
    pub(crate) fn new(metrics: &'a mut Metrics, broker: i32) -> Self {
        Self { metrics, group: "", labels: MetricLabels::default().with("broker", broker) }
    }

    pub(crate) fn group(&mut self, group: &'static str) -> MetricsWriter<'_> {
        MetricsWriter { metrics: self.metrics, group, labels: self.labels.clone() }
    }

    pub(crate) fn label(&mut self, name: &str, value: impl Display) -> MetricsWriter<'_> {
        MetricsWriter {
            metrics: self.metrics,
            group: self.group,
            labels: self.labels.with(name, value),
        }
    }

    pub(crate) fn add(
        &mut self,
        kind: MetricKind,
        name: &'static str,
        value: f64,
        help: &'static str,
    ) -> &mut Self {
        self.metrics.push(Metric {
            group: self.group,
            name: name.into(),
            help,
            kind,
            labels: self.labels.clone(),
            value,
        });
        self
    }

    pub(crate) fn gauge(
        &mut self,
        name: &'static str,
        value: impl TryInto<i64>,
        help: &'static str,
    ) -> &mut Self {
        self.add(MetricKind::Gauge, name, value.try_into().unwrap_or(i64::MAX) as f64, help)
    }

    pub(crate) fn counter(
        &mut self,
        name: &'static str,
        value: u64,
        help: &'static str,
    ) -> &mut Self {
        self.add(MetricKind::Counter, name, value as f64, help)
    }
}

/// The upper limits of the buckets of `TotalTimeMs`.
const BUCKETS_MS: [f64; 14] = [
    0.25,
    1.0,
    2.5,
    5.0,
    10.0,
    25.0,
    50.0,
    100.0,
    250.0,
    500.0,
    1_000.0,
    5_000.0,
    30_000.0,
    f64::INFINITY,
];

/// Requests, their times and their errors, by API. Kafka: `RequestMetrics`.
#[derive(Debug, Default)]
pub(crate) struct RequestMetrics(Mutex<BTreeMap<ApiKey, ApiCounts>>);

#[derive(Debug, Default, Clone)]
struct ApiCounts {
    by_version: BTreeMap<i16, u64>,
    by_error: BTreeMap<ErrorCode, u64>,
    by_time: [u64; BUCKETS_MS.len()],
    time: Duration,
}

impl RequestMetrics {
    /// Counts a request whose response is ready, and the error codes of that response.
    pub(crate) fn record(
        &self,
        api: ApiKey,
        version: i16,
        time: Duration,
        errors: &BTreeMap<ErrorCode, u64>,
    ) {
        let bucket = BUCKETS_MS.partition_point(|limit| *limit < time.as_secs_f64() * 1e3);

        let mut apis = self.0.lock();
        let counts = apis.entry(api).or_default();
        *counts.by_version.entry(version).or_default() += 1;
        counts.by_time[bucket] += 1;
        counts.time += time;
        for (code, count) in errors {
            *counts.by_error.entry(*code).or_default() += count;
        }
    }

    pub(crate) fn write(&self, out: &mut MetricsWriter<'_>) {
        let mut out = out.group("kafka.network:type=RequestMetrics");
        let apis = self.0.lock().clone();
        for (api, counts) in apis {
            let mut out = out.label("request", api.name());
            for (version, count) in counts.by_version {
                out.label("version", version).counter("RequestsPerSec", count, "Handled requests.");
            }
            for (code, count) in counts.by_error {
                out.label("error", code.name()).counter(
                    "ErrorsPerSec",
                    count,
                    "Error codes in responses, including NONE.",
                );
            }

            let name = "TotalTimeMs";
            let help = "Milliseconds from a request until its response is ready.";
            let mut requests = 0.0;
            for (limit, count) in BUCKETS_MS.into_iter().zip(counts.by_time) {
                requests += count as f64;
                let limit = limit.to_string().replace("inf", "+Inf");
                out.label("le", limit).add(MetricKind::HistogramBucket, name, requests, help);
            }
            out.add(MetricKind::HistogramSum, name, counts.time.as_secs_f64() * 1e3, help);
            out.add(MetricKind::HistogramCount, name, requests, help);
        }
    }
}

/// Bytes and records, by topic. Kafka: `BrokerTopicStats`.
#[derive(Debug, Default)]
pub(crate) struct TopicMetrics(Mutex<HashMap<Uuid, TopicTraffic>>);

#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct TopicTraffic {
    pub(crate) messages_in: u64,
    pub(crate) bytes_in: u64,
    pub(crate) bytes_out: u64,
    pub(crate) replication_bytes_out: u64,
}

impl TopicMetrics {
    pub(crate) fn record(
        &self,
        topic: Uuid,
        metadata: &MetadataCache,
        add: impl FnOnce(&mut TopicTraffic),
    ) {
        let mut topics = self.0.lock();
        // Deleted topics are removed before the table grows.
        if topics.len() == topics.capacity() && !topics.contains_key(&topic) {
            let metadata = metadata.load();
            topics.retain(|id, _| metadata.topic_by_id(*id).is_some());
        }
        add(topics.entry(topic).or_default());
    }

    pub(crate) fn write(&self, metadata: &MetadataSnapshot, out: &mut MetricsWriter<'_>) {
        let mut out = out.group("kafka.server:type=BrokerTopicMetrics");
        let topics = self.0.lock().clone();
        for (id, traffic) in topics {
            let Some(topic) = metadata.topic_by_id(id) else { continue };
            out.label("topic", &topic.name)
                .counter(
                    "MessagesInPerSec",
                    traffic.messages_in,
                    "Records that producers have appended.",
                )
                .counter("BytesInPerSec", traffic.bytes_in, "Bytes that producers have appended.")
                .counter("BytesOutPerSec", traffic.bytes_out, "Bytes that consumers have read.")
                .counter(
                    "ReplicationBytesOutPerSec",
                    traffic.replication_bytes_out,
                    "Bytes that followers have read.",
                );
        }
    }
}
