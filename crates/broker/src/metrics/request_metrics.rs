//! [`RequestMetrics`]: requests, their times and their errors, by API. Kafka: `RequestMetrics`.

use std::collections::BTreeMap;
use std::time::Duration;

use milena_metrics::MetricKind;
use milena_protocol::{ApiKey, ErrorCode};
use parking_lot::Mutex;

use super::metrics_writer::MetricsWriter;

/// The upper limits of the buckets of `TotalTimeMs`.
const BUCKETS_MS: [f64; 14] =
    [0.25, 1.0, 2.5, 5.0, 10.0, 25.0, 50.0, 100.0, 250.0, 500.0, 1_000.0, 5_000.0, 30_000.0, f64::INFINITY];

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
            let (name, help) = ("TotalTimeMs", "Milliseconds from a request until its response is ready.");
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
