//! Sensors: totals, and statistics of the recent values. Kafka: `Sensor`, `SampledStat`.

use std::time::Duration;

use crate::time::Instant;

/// What a sensor measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "the rows in catalog.rs describe them")]
#[rustfmt::skip]
pub enum SensorId {
    // All clients.
    ConnectionsOpened, ConnectionsClosed, OpenConnections,
    Logins, LoginsWithoutRenewal, FailedLogins, LoginRenewals, FailedLoginRenewals,
    Frames, Requests, Responses, RequestsInFlight, RequestLatency,
    UnsentRequests, UnsentTime, ThrottleTime,
    Turns, StartTime, MetricCount,
    // Producers.
    RecordsSent, RecordsRetried, RecordsFailed, RecordSize, RecordsPerRequest,
    BatchSize, BatchSplits, CompressionRate, QueueTime, ProduceLatency,
    BufferTotal, BufferAvailable, BufferWaiters, BufferExhausted,
    MetadataAge,
    // Consumers.
    Fetches, FetchSize, RecordsConsumed, BytesConsumed, Lag, Lead, ReadReplica,
    Polls, TimeBetweenPolls, PollIdleRatio,
    // Members of groups.
    AssignedPartitions, Commits, Heartbeats, Joins, Syncs,
    Rebalances, FailedRebalances, AssignedCallback, RevokedCallback, LostCallback,
    // Members of share groups.
    AcknowledgementsSent, AcknowledgementsFailed,
    // From here on, times are in nanoseconds. All others are in milliseconds.
    IoTime, IoWaitTime, BufferWaitTime, MetadataWaitTime, FlushTime, CommitSyncTime, CommittedTime,
    TxnInitTime, TxnBeginTime, TxnSendOffsetsTime, TxnPrepareTime, TxnCommitTime, TxnAbortTime,
}

/// How a metric reads a sensor. Rates and statistics cover the recent samples.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stat {
    /// The sum of all values.
    Total,
    /// The sum per second.
    Rate,
    /// The number of all values.
    Count,
    /// The number of values per second.
    CountRate,
    /// The number of values per hour.
    PerHour,
    Avg,
    Max,
    Min,
    /// The last value.
    Last,
    /// The sum of all recorded values, which may be positive or negative.
    Level,
    /// The share of the time, for values in nanoseconds.
    Ratio,
    /// The rest of the time.
    RestRatio,
    /// The seconds since the last value; −1 before the first.
    Age,
}

/// The time, and the samples that count as recent.
#[derive(Clone, Copy, Debug)]
pub(super) struct SampleClock {
    pub(super) now: Instant,
    /// The start of the current sample.
    current: Instant,
    /// The start of the oldest recent sample.
    pub(super) oldest: Instant,
    window: Duration,
    samples: u32,
}

impl SampleClock {
    pub(super) fn new(window: Duration, samples: u32) -> Self {
        let now = Instant::ORIGIN;
        let window = window.max(Duration::from_millis(1));
        Self { now, current: now, oldest: now, window, samples }
    }

    /// Moves the time forward. Returns true if a new sample has begun.
    pub(super) fn advance(&mut self, now: Instant) -> bool {
        self.now = self.now.max(now);
        if now < self.current + self.window {
            return false;
        }

        let window = (Instant::ORIGIN + self.window).as_nanos();
        let index = now.as_nanos() / window;
        self.current = Instant::from_nanos(index * window);
        self.oldest = Instant::from_nanos((index + 1).saturating_sub(self.samples.into()) * window);
        true
    }

    /// The length of the recent samples. The minimum keeps the first values from giving a huge
    /// rate.
    fn seconds(&self) -> f64 {
        (self.now - self.oldest).max(self.window.min(Duration::from_secs(1))).as_secs_f64()
    }
}

/// The values of one metrics.sample.window.ms.
#[derive(Clone, Copy, Debug)]
struct Sample {
    count: f64,
    sum: f64,
    min: f64,
    max: f64,
}

impl Sample {
    const EMPTY: Self = Self { count: 0.0, sum: 0.0, min: f64::NAN, max: f64::NAN };

    fn merge(self, other: Self) -> Self {
        let min = self.min.min(other.min);
        let max = self.max.max(other.max);
        Self { count: self.count + other.count, sum: self.sum + other.sum, min, max }
    }
}

#[derive(Clone, Copy, Debug)]
struct RecordedValue {
    at: Instant,
    value: f64,
}

#[derive(Clone, Debug, Default)]
struct Sensor {
    count: f64,
    total: f64,
    last: Option<RecordedValue>,
    /// At most metrics.num.samples, with their start. Oldest first.
    samples: Vec<(Instant, Sample)>,
}

impl Sensor {
    fn record(&mut self, value: f64, clock: &SampleClock) {
        self.count += 1.0;
        self.total += value;
        self.last = Some(RecordedValue { at: clock.now, value });

        let single = Sample { count: 1.0, sum: value, min: value, max: value };
        match self.samples.last_mut() {
            Some((start, sample)) if *start == clock.current => *sample = sample.merge(single),
            _ => {
                self.samples.retain(|(start, _)| *start >= clock.oldest);
                self.samples.reserve_exact(1);
                self.samples.push((clock.current, single));
            }
        }
    }

    fn read(&self, stat: Stat, clock: &SampleClock) -> f64 {
        let recent = self.samples.iter().filter(|(start, _)| *start >= clock.oldest);
        let recent = recent.fold(Sample::EMPTY, |all, (_, sample)| all.merge(*sample));

        match stat {
            Stat::Total | Stat::Level => self.total,
            Stat::Rate => recent.sum / clock.seconds(),
            Stat::Count => self.count,
            Stat::CountRate => recent.count / clock.seconds(),
            Stat::PerHour => recent.count / clock.seconds() * 3600.0,
            Stat::Avg => recent.sum / recent.count,
            Stat::Max => recent.max,
            Stat::Min => recent.min,
            Stat::Last => self.last.map_or(0.0, |last| last.value),
            Stat::Ratio => recent.sum / 1e9 / clock.seconds(),
            Stat::RestRatio => (1.0 - self.read(Stat::Ratio, clock)).max(0.0),
            Stat::Age => self.last.map_or(-1.0, |last| (clock.now - last.at).as_secs_f64()),
        }
    }
}

/// The sensors of a client, or of one of its brokers, topics or partitions. A sensor takes memory
/// from its first value on.
#[derive(Clone, Debug, Default)]
pub(super) struct SensorSet {
    /// Sorted.
    ids: Vec<SensorId>,
    sensors: Vec<Sensor>,
    pub(super) used_at: Instant,
    /// For a partition's sensor: the end offset, which is kept until the application has read that
    /// far.
    pub(super) unread_until: Option<i64>,
}

impl SensorSet {
    pub(super) fn writer<'a>(&'a mut self, clock: &'a SampleClock) -> SensorWriter<'a> {
        self.used_at = clock.now;
        SensorWriter { set: self, clock }
    }

    pub(super) fn read(&self, id: SensorId, stat: Stat, clock: &SampleClock) -> f64 {
        match self.ids.binary_search(&id) {
            Ok(place) => self.sensors[place].read(stat, clock),
            Err(_) => Sensor::default().read(stat, clock),
        }
    }
}

/// Records values of a client, or of one of its brokers, topics or partitions.
#[derive(Debug)]
pub struct SensorWriter<'a> {
    set: &'a mut SensorSet,
    clock: &'a SampleClock,
}

impl SensorWriter<'_> {
    fn sensor(&mut self, id: SensorId) -> &mut Sensor {
        let SensorSet { ids, sensors, .. } = &mut *self.set;
        let place = ids.binary_search(&id).unwrap_or_else(|place| {
            ids.insert(place, id);
            sensors.insert(place, Sensor::default());
            place
        });
        &mut sensors[place]
    }

    /// Records a value.
    pub fn record(&mut self, id: SensorId, value: f64) -> &mut Self {
        let clock = self.clock;
        self.sensor(id).record(value, clock);
        self
    }

    /// Records a time in the sensor's unit.
    pub fn time(&mut self, id: SensorId, time: Duration) -> &mut Self {
        let nanos = (Instant::ORIGIN + time).as_nanos() as f64;
        self.record(id, if id >= SensorId::IoTime { nanos } else { nanos / 1e6 })
    }
}
