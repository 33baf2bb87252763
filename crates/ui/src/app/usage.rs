//! [`Usage`]: the disks and the traffic of the brokers.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use serde_json::json;

use super::cluster::ClusterSnapshot;
use super::topic_stats::MAX_TOPIC_ROWS;
use crate::app::{App, POLL_TIMEOUT, now_ms};

const INTERVAL: Duration = Duration::from_secs(10);
/// How often the log directories of a large, healthy cluster are read. This is expensive, because
/// each response lists all replicas of its broker.
const DISKS_INTERVAL_MS: i64 = 60_000;
const RATE_HISTORY_MS: i64 = 5 * 60_000;
/// Traffic is not measured in a cluster with more partitions than this, because it requires the
/// offsets of all of them.
const MAX_MEASURED_PARTITIONS: usize = 2_000;

#[derive(Default, Clone)]
pub(crate) struct Usage {
    pub(crate) disks: Arc<Disks>,
    /// The records per second of each leader, as a time series.
    rates: VecDeque<(i64, BTreeMap<i32, f64>)>,
}

#[derive(Default)]
pub(crate) struct Disks {
    read_at: i64,
    pub(crate) log_dirs: BTreeMap<i32, Vec<LogDirRow>>,
    /// The bytes of the largest replica of each partition, by topic.
    sizes: BTreeMap<Arc<str>, Vec<Option<i64>>>,
}

#[derive(Serialize)]
pub(crate) struct LogDirRow {
    path: String,
    error: Option<String>,
    size: i64,
    replicas: usize,
    total_bytes: Option<i64>,
    usable_bytes: Option<i64>,
}

/// A broker with a failed log directory.
#[derive(PartialEq)]
pub(crate) struct DiskFailure {
    pub(crate) broker: i32,
    pub(crate) has_working_disk: bool,
}

impl Disks {
    pub(crate) fn topic_size(&self, topic: &str) -> Option<i64> {
        self.sizes.get(topic)?.iter().flatten().copied().reduce(i64::saturating_add)
    }

    pub(crate) fn partition_size(&self, topic: &str, partition: i32) -> Option<i64> {
        *self.sizes.get(topic)?.get(usize::try_from(partition).ok()?)?
    }

    /// Returns the brokers with a failed log directory, or none if the figures are old.
    pub(crate) fn failures(&self, now: i64) -> Vec<DiskFailure> {
        if now - self.read_at >= 2 * DISKS_INTERVAL_MS {
            return Vec::new();
        }

        let mut failures = Vec::new();
        for (&broker, dirs) in &self.log_dirs {
            if dirs.iter().any(|dir| dir.error.is_some()) {
                let has_working_disk = dirs.iter().any(|dir| dir.error.is_none());
                failures.push(DiskFailure { broker, has_working_disk });
            }
        }
        failures
    }

    /// Asks one broker after the other, because each response lists all its replicas.
    async fn read(app: &App, cluster: &ClusterSnapshot) -> Self {
        let sizes = cluster
            .topics
            .iter()
            .map(|topic| (Arc::clone(&topic.info.name), vec![None; topic.info.partitions.len()]))
            .collect();
        let mut disks = Self { read_at: now_ms(), sizes, log_dirs: BTreeMap::new() };

        for broker in cluster.brokers.values() {
            if broker.away_since.is_some() {
                continue;
            }

            let described = app.admin.describe_log_dirs([broker.id]).timeout(POLL_TIMEOUT).await;
            // Without the permission to ask, the page shows no sizes.
            let Ok(dirs) = described.and_then(milena::admin::PerItem::all) else { continue };

            for dir in dirs.into_iter().flatten() {
                for (id, replica) in &dir.replicas {
                    if let Some(size) = disks
                        .sizes
                        .get_mut(&id.topic)
                        .and_then(|sizes| sizes.get_mut(id.partition as usize))
                    {
                        *size = Some(replica.size).max(*size);
                    }
                }

                disks.log_dirs.entry(broker.id).or_default().push(LogDirRow {
                    size: dir
                        .replicas
                        .values()
                        .map(|replica| replica.size)
                        .fold(0, i64::saturating_add),
                    replicas: dir.replicas.len(),
                    path: dir.path,
                    error: dir.error.map(|error| error.to_string()),
                    total_bytes: dir.total_bytes,
                    usable_bytes: dir.usable_bytes,
                });
            }
        }
        disks
    }
}

pub(crate) async fn poll_usage(app: Arc<App>) {
    loop {
        app.usage.wait_until_due(|| app.live.is_wanted("usage")).await;
        let cluster = app.cluster.current().await;
        let mut usage = Usage::clone(&app.usage.latest());

        let is_small = cluster.topics.len() <= MAX_TOPIC_ROWS
            && cluster.health.partitions <= MAX_MEASURED_PARTITIONS;
        let failures = usage.disks.failures(now_ms());
        let is_due =
            is_small || !failures.is_empty() || now_ms() - usage.disks.read_at >= DISKS_INTERVAL_MS;
        if cluster.outage.is_none() && is_due {
            usage.disks = Arc::new(Disks::read(&app, &cluster).await);
        }
        if usage.disks.failures(now_ms()) != failures {
            // Publish the state of the disks now. The offset requests below can hang on a failed
            // disk, and the health summary must not wait for them.
            app.usage.set(usage.clone(), INTERVAL);
            app.cluster.request();
        }

        usage.rates.retain(|(at, _)| now_ms() - at < RATE_HISTORY_MS);
        if cluster.outage.is_none() && is_small && app.live.is_wanted("usage") {
            let topics: Vec<_> =
                cluster.topics.iter().map(|topic| Arc::clone(&topic.info)).collect();
            app.topic_stats.refresh_offsets(&app.admin, &topics).await;
            let rates = app.topic_stats.leader_rates(&topics);
            if !rates.is_empty() {
                usage.rates.push_back((now_ms(), rates));
            }
        }

        let json =
            json!({ "log_dirs": usage.disks.log_dirs, "rates": is_small.then_some(&usage.rates) });
        app.live.publish_state("usage", "usage", &json);
        app.usage.set(usage, INTERVAL);
    }
}
