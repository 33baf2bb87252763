//! [`ClientMetrics`]: the sensors of a client, and their snapshot.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::DerefMut;
use std::sync::Arc;
use std::time::Duration;

use milena_metrics::{Metric, MetricKind, MetricLabels, Metrics};
use milena_protocol::ApiKey;

use super::catalog::{MetricRow, MetricScope, MetricTable, MetricsRole};
use super::sensor::{SampleClock, SensorId, SensorSet, SensorWriter, Stat};
use crate::cluster::{NodeId, TopicPartition};
use crate::config::ClientConfig;
use crate::sync::{Mutex, OnceLock};
use crate::time::{Instant, WallClock};

/// The metrics of a broker or a topic are removed after this time without use.
const IDLE_TIMEOUT: Duration = Duration::from_hours(1);

/// Reads current values, such as the free memory, into the copy of the sensors from which a
/// snapshot is made.
type Probe = Box<dyn Fn(&mut Sensors) + Send + Sync>;

/// Adds metrics that only some clients of a kind have to a snapshot. It gets the client's labels
/// and the time.
pub type MetricsExtension = Box<dyn Fn(&mut Metrics, &MetricLabels, Instant) + Send + Sync>;

/// The metrics of a client, shared by its driver and its callers. No other lock is taken under the
/// lock of the sensors.
pub struct ClientMetrics {
    labels: MetricLabels,
    sensors: Mutex<Sensors>,
    source: OnceLock<(MetricsRole, Probe)>,
    wall_clock: OnceLock<WallClock>,
    observer: OnceLock<TrafficObserver>,
    extension: OnceLock<MetricsExtension>,
}

/// All sensors of a client. A clone shares the sets until they change, so a snapshot holds the lock
/// only briefly.
#[derive(Clone, Debug)]
pub struct Sensors {
    clock: SampleClock,
    client: SensorSet,
    nodes: BTreeMap<NodeId, Arc<SensorSet>>,
    topics: BTreeMap<Arc<str>, Arc<SensorSet>>,
    /// Only partitions with recent records or with a lag, unless `keeps_idle_partitions`.
    partitions: BTreeMap<TopicPartition, Arc<SensorSet>>,
    pub(crate) keeps_idle_partitions: bool,
    /// Describes the client in its telemetry.
    pub(crate) resource: MetricLabels,
    polls: PollTimes,
}

#[derive(Clone, Copy, Debug, Default)]
struct PollTimes {
    running: usize,
    began_at: Option<Instant>,
    ended_at: Instant,
}

impl ClientMetrics {
    pub(crate) fn new(config: &ClientConfig) -> Self {
        let sensors = Sensors {
            clock: SampleClock::new(config.metrics_sample_window, config.metrics_samples),
            client: SensorSet::default(),
            nodes: BTreeMap::new(),
            topics: BTreeMap::new(),
            partitions: BTreeMap::new(),
            keeps_idle_partitions: config.has_debug_metrics,
            resource: MetricLabels::default(),
            polls: PollTimes::default(),
        };
        let labels = MetricLabels::default().with("client_id", &config.client_id);
        Self {
            labels,
            sensors: Mutex::new(sensors),
            source: OnceLock::new(),
            wall_clock: OnceLock::new(),
            observer: OnceLock::new(),
            extension: OnceLock::new(),
        }
    }

    pub(crate) fn set_role(&self, role: MetricsRole, probe: Probe) {
        self.source.get_or_init(|| (role, probe));
    }

    /// Sets the clock for the timestamps in the telemetry, and for `start-time-ms`.
    pub fn set_wall_clock(&self, clock: WallClock) {
        let started_at = self.wall_clock.get_or_init(|| clock).millis_at(Instant::ORIGIN);
        self.lock().client().record(SensorId::StartTime, started_at as f64);
    }

    /// Sets the observer. Only the first call has an effect.
    pub fn set_observer(&self, observer: TrafficObserver) {
        self.observer.get_or_init(|| observer);
    }

    /// Sets the extension. Only the first call has an effect.
    pub fn set_extension(&self, extension: MetricsExtension) {
        self.extension.get_or_init(|| extension);
    }

    /// Passes a measurement to the observer. The sensors must not be locked.
    pub(crate) fn observe(&self, node: NodeId, traffic: Traffic<'_>) {
        if let Some(observer) = self.observer.get() {
            observer(node, traffic);
        }
    }

    pub(crate) fn unix_nanos(&self, at: Instant) -> u64 {
        let millis = self.wall_clock.get().map_or(0, |clock| clock.millis_at(at));
        u64::try_from(millis).unwrap_or(0).saturating_mul(1_000_000)
    }

    /// Locks the sensors, to record values at this time.
    pub fn at(&self, now: Instant) -> impl DerefMut<Target = Sensors> {
        let mut sensors = self.sensors.lock();
        if sensors.clock.advance(now) {
            sensors.remove_idle();
        }
        sensors
    }

    /// Locks the sensors, to record values at the time of the last turn or poll.
    pub(crate) fn lock(&self) -> impl DerefMut<Target = Sensors> {
        self.sensors.lock()
    }

    /// Returns the values of all metrics.
    pub fn snapshot(&self, now: Instant) -> Metrics {
        let mut metrics = Metrics::default();
        let Some((role, probe)) = self.source.get() else { return metrics };

        let mut sensors = self.at(now).clone();
        probe(&mut sensors);
        if sensors.polls.running > 0 {
            sensors.client().record(SensorId::Polls, 1.0);
        }

        metrics.push(Metric {
            group: "app-info",
            name: "version".into(),
            help: "Always 1. The client's version is in a label.",
            kind: MetricKind::Gauge,
            labels: self.labels.with("version", env!("CARGO_PKG_VERSION")),
            value: 1.0,
        });
        if let Some(extension) = self.extension.get() {
            extension(&mut metrics, &self.labels, now);
        }

        for MetricTable { group, scope, rows } in role.tables() {
            let count = metrics.iter().len() + rows.len();
            sensors.client().record(SensorId::MetricCount, count as f64);
            sensors.for_each(scope, &self.labels, |labels, set| {
                metrics.extend(rows.iter().map(|&MetricRow { name, sensor, stat, help }| Metric {
                    group,
                    name: name.into(),
                    help,
                    kind: if matches!(stat, Stat::Total | Stat::Count) {
                        MetricKind::Counter
                    } else {
                        MetricKind::Gauge
                    },
                    labels: labels.clone(),
                    value: set.read(sensor, stat, &sensors.clock),
                }));
            });
        }

        metrics
    }
}

impl fmt::Debug for ClientMetrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientMetrics").finish_non_exhaustive()
    }
}

impl Sensors {
    pub(crate) fn now(&self) -> Instant {
        self.clock.now
    }

    /// The sensors of the whole client.
    pub fn client(&mut self) -> SensorWriter<'_> {
        self.client.writer(&self.clock)
    }

    pub(crate) fn node(&mut self, node: NodeId) -> SensorWriter<'_> {
        Arc::make_mut(self.nodes.entry(node).or_default()).writer(&self.clock)
    }

    /// Records values for a topic, and for the whole client.
    pub(crate) fn record_for_topic(
        &mut self,
        topic: &Arc<str>,
        values: impl IntoIterator<Item = (SensorId, f64)>,
    ) {
        let mut of_topic =
            Arc::make_mut(self.topics.entry(Arc::clone(topic)).or_default()).writer(&self.clock);
        let mut of_client = self.client.writer(&self.clock);
        for (id, value) in values {
            of_topic.record(id, value);
            of_client.record(id, value);
        }
    }

    pub(crate) fn topic(&mut self, topic: &Arc<str>) -> SensorWriter<'_> {
        Arc::make_mut(self.topics.entry(Arc::clone(topic)).or_default()).writer(&self.clock)
    }

    /// The sensors of a partition with unread records before the offset `end`.
    pub(crate) fn partition(&mut self, partition: &TopicPartition, end: i64) -> SensorWriter<'_> {
        let set = Arc::make_mut(self.partitions.entry(partition.clone()).or_default());
        set.unread_until = Some(end);
        set.writer(&self.clock)
    }

    /// Records lag and lead. Does not add the partition, because it may have been revoked
    /// meanwhile.
    pub(crate) fn record_position(
        &mut self,
        partition: &TopicPartition,
        [start, position, end]: [i64; 3],
    ) {
        let Some(set) = self.partitions.get_mut(partition).map(Arc::make_mut) else { return };
        set.unread_until.take_if(|until| position >= *until);

        for set in [set, &mut self.client] {
            set.writer(&self.clock)
                .record(SensorId::Lag, end.saturating_sub(position).max(0) as f64)
                .record(SensorId::Lead, position.saturating_sub(start.max(0)).max(0) as f64);
        }
    }

    pub(crate) fn partitions(&self) -> Vec<TopicPartition> {
        self.partitions.keys().cloned().collect()
    }

    pub(crate) fn remove_partition(&mut self, partition: &TopicPartition) {
        self.partitions.remove(partition);
    }

    /// Sets an attribute of the telemetry, unless the value is empty.
    pub(crate) fn describe_client(&mut self, name: &str, value: &str) {
        if !value.is_empty() {
            self.resource = self.resource.with(name, value);
        }
    }

    /// Records the start of a poll of the application.
    pub fn begin_poll(&mut self) {
        let now = self.now();
        let PollTimes { running, began_at, ended_at } = self.polls;
        self.polls = PollTimes { running: running + 1, began_at: Some(now), ended_at };

        if let Some(began_at) = began_at
            && began_at < now
        {
            // If an earlier poll is still running, the application has been in a poll all the time.
            let in_poll_until = if running > 0 { now } else { ended_at };
            let in_poll = in_poll_until - began_at;
            self.client()
                .time(SensorId::TimeBetweenPolls, now - began_at)
                .record(SensorId::PollIdleRatio, in_poll.div_duration_f64(now - began_at));
        }
    }

    /// Records the end of a poll, including a cancelled one.
    pub fn end_poll(&mut self) {
        self.polls.running = self.polls.running.saturating_sub(1);
        self.polls.ended_at = self.now();
        self.client().record(SensorId::Polls, 1.0);
    }

    fn remove_idle(&mut self) {
        let clock = &self.clock;
        self.nodes.retain(|_, set| clock.now < set.used_at + IDLE_TIMEOUT);
        self.topics.retain(|_, set| clock.now < set.used_at + IDLE_TIMEOUT);

        if !self.keeps_idle_partitions {
            self.partitions
                .retain(|_, set| set.used_at >= clock.oldest || set.unread_until.is_some());
        }
    }

    fn for_each(
        &self,
        scope: MetricScope,
        labels: &MetricLabels,
        mut visit: impl FnMut(MetricLabels, &SensorSet),
    ) {
        match scope {
            MetricScope::Client => visit(labels.clone(), &self.client),
            MetricScope::Node => {
                for (id, set) in &self.nodes {
                    visit(labels.with("node_id", format_args!("node-{id}")), set);
                }
            }
            MetricScope::Topic => {
                self.topics.iter().for_each(|(topic, set)| visit(labels.with("topic", topic), set));
            }
            MetricScope::Partition => {
                for (TopicPartition { topic, partition }, set) in &self.partitions {
                    visit(labels.with("topic", topic).with("partition", partition), set);
                }
            }
        }
    }
}

/// Receives all measurements. It runs on the driver, and must not call the client.
pub type TrafficObserver = Box<dyn Fn(NodeId, Traffic<'_>) + Send + Sync>;

/// An event between the client and one broker, for statistics that the sensors do not have.
#[derive(Clone, Copy, Debug)]
pub enum Traffic<'a> {
    /// A connection was opened.
    Connected,
    /// A connection was closed.
    Disconnected,
    /// The number of requests in flight has changed by this much.
    InFlight(i64),
    /// A response has arrived after this time.
    Response(ApiKey, Duration),
    /// A request has timed out.
    TimedOut(ApiKey),
    /// The connection of a request has ended.
    Lost(ApiKey),
    /// The throttle time of a response, in milliseconds.
    Throttle(i32),
    /// A batch was sent.
    Batch {
        /// Its topic.
        topic: &'a str,
        /// The number of its records.
        records: u32,
        /// Its size in the request.
        bytes: usize,
        /// The time since it was opened.
        queued: Duration,
        /// Whether it was sent before.
        is_retry: bool,
        /// The producer id and epoch, with idempotence.
        identity: Option<(i64, i16)>,
    },
}
