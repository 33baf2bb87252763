//! [`TopicStatsCache`]: records, rates and retention of the topics that were on a screen. All tabs
//! share it.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use milena::admin::{ConfigResource, OffsetSpec};
use milena::metadata::{PartitionInfo, TopicInfo};
use milena::{Admin, TopicPartition};
use parking_lot::Mutex;
use serde::Serialize;
use serde_json::{Value, json};

use crate::app::{POLL_TIMEOUT, now_ms, sum_offsets};

/// A little less than the interval of the pages, so that each of their requests gets new figures.
const SAMPLE_INTERVAL_MS: i64 = 9_000;
const SETTINGS_INTERVAL_MS: i64 = 60_000;
const HISTORY_MS: i64 = 3_600_000;
const SPARK_POINTS: usize = 40;
pub(crate) const MAX_TOPIC_ROWS: usize = 50;
const MAX_TOPICS: usize = 500;
const KEPT_SETTINGS: [&str; 3] = ["cleanup.policy", "retention.ms", "retention.bytes"];

/// A time series for the last hour, with at most 400 points.
#[derive(Default, Clone, Serialize)]
pub(crate) struct History(VecDeque<(i64, f64)>);

impl History {
    pub(crate) fn push(&mut self, now: i64, value: f64) {
        while self.0.pop_front_if(|(at, _)| *at <= now - HISTORY_MS).is_some() {}
        if self.0.back().is_none_or(|(at, _)| now - at >= SAMPLE_INTERVAL_MS) {
            self.0.push_back((now, value));
        }
    }

    /// Returns the points of a sparkline: the series is cut into at most [`SPARK_POINTS`]
    /// intervals, and each gives its maximum.
    pub(crate) fn spark(&self) -> Vec<f64> {
        let values: Vec<f64> = self.0.iter().map(|(_, value)| *value).collect();
        values
            .chunks(values.len().div_ceil(SPARK_POINTS).max(1))
            .map(|chunk| chunk.iter().copied().fold(0.0, f64::max))
            .collect()
    }

    /// Returns the start of the growth, if the value has grown at least three times in a row up to
    /// now.
    pub(crate) fn growing_since(&self) -> Option<i64> {
        let newest_first = self.0.iter().rev().zip(self.0.iter().rev().skip(1));
        let growing = newest_first.take_while(|((_, new), (_, old))| new > old);
        // The oldest step of the growth has its start. Skipping two steps leaves none unless there
        // are three.
        growing.skip(2).last().map(|(_, (started_at, _))| *started_at)
    }
}

#[derive(Default)]
struct TopicStats {
    offsets_read_at: i64,
    settings_read_at: i64,
    /// By partition.
    ends: Vec<Option<i64>>,
    /// `None` if the offsets of a partition are unknown.
    records: Option<i64>,
    /// The records per second of each leader. Empty without two recent samples.
    rates: BTreeMap<i32, f64>,
    history: History,
    settings: BTreeMap<String, String>,
}

impl TopicStats {
    fn rate(&self) -> Option<f64> {
        (!self.rates.is_empty()).then(|| self.rates.values().sum())
    }

    fn add_sample(
        &mut self,
        topic: &TopicInfo,
        starts: &[Option<i64>],
        ends: Vec<Option<i64>>,
        now: i64,
    ) {
        self.records = count_records(starts, &ends);

        self.rates.clear();
        let elapsed_ms = now - self.offsets_read_at;
        let is_recent = (1..SETTINGS_INTERVAL_MS).contains(&elapsed_ms);
        for ((partition, old), new) in topic.partitions.iter().zip(&self.ends).zip(&ends) {
            if is_recent && let (Some(leader), Some(old), Some(new)) = (partition.leader, old, new)
            {
                *self.rates.entry(leader).or_default() +=
                    (new - old).max(0) as f64 * 1e3 / elapsed_ms as f64;
            }
        }

        if let Some(rate) = self.rate() {
            self.history.push(now, rate);
        }

        self.ends = ends;
        self.offsets_read_at = now;
    }
}

/// Returns `None` if an offset is unknown.
fn count_records(starts: &[Option<i64>], ends: &[Option<i64>]) -> Option<i64> {
    let counts =
        starts.iter().zip(ends).map(|(start, end)| Some((*end)?.saturating_sub((*start)?).max(0)));
    counts.collect::<Option<Vec<_>>>().map(sum_offsets)
}

#[derive(Default)]
pub(crate) struct TopicStatsCache {
    topics: Mutex<BTreeMap<Arc<str>, TopicStats>>,
    /// Lets one request at a time read offsets. Most of the waiting requests can then use the
    /// figures that the previous one has read.
    offsets_turn: tokio::sync::Mutex<()>,
    settings_turn: tokio::sync::Mutex<()>,
}

impl TopicStatsCache {
    pub(crate) async fn refresh_offsets(&self, admin: &Admin, topics: &[Arc<TopicInfo>]) {
        let _turn = self.offsets_turn.lock().await;
        let due = self.due(topics, |stats| stats.offsets_read_at + SAMPLE_INTERVAL_MS);
        let partitions = led_partitions(due.iter().flat_map(|topic| &topic.partitions));

        let starts = known_offsets(admin, &partitions, OffsetSpec::Earliest).await;
        let answered: Vec<_> = starts.keys().cloned().collect();
        let ends = known_offsets(admin, &answered, OffsetSpec::Latest).await;

        for topic in due {
            let [starts, ends] = [&starts, &ends].map(|offsets| {
                let ids = topic
                    .partitions
                    .iter()
                    .map(|info| TopicPartition::new(Arc::clone(&info.topic), info.partition));
                ids.map(|id| offsets.get(&id).copied()).collect::<Vec<_>>()
            });
            self.update(&topic.name, |stats| stats.add_sample(topic, &starts, ends, now_ms()));
        }
    }

    pub(crate) async fn refresh_settings(&self, admin: &Admin, topics: &[Arc<TopicInfo>]) {
        let _turn = self.settings_turn.lock().await;
        let due = self.due(topics, |stats| stats.settings_read_at + SETTINGS_INTERVAL_MS);
        if due.is_empty() {
            return;
        }

        let request =
            admin.describe_configs(due.iter().map(|topic| ConfigResource::topic(&*topic.name)));
        let described = request.timeout(POLL_TIMEOUT).await;
        for (topic, (_, entries)) in due.iter().zip(described.into_iter().flatten()) {
            if entries.as_ref().is_err_and(milena::Error::is_retriable) {
                continue;
            }

            let kept = entries
                .into_iter()
                .flatten()
                .filter(|entry| KEPT_SETTINGS.contains(&entry.name.as_str()));
            let settings = kept.filter_map(|entry| Some((entry.name, entry.value?))).collect();
            self.update(&topic.name, |stats| {
                stats.settings = settings;
                stats.settings_read_at = now_ms();
            });
        }
    }

    /// Makes the next request read the topic again, because the user has changed it.
    pub(crate) fn expire(&self, topic: &str) {
        if let Some(stats) = self.topics.lock().get_mut(topic) {
            stats.offsets_read_at = 0;
            stats.settings_read_at = 0;
        }
    }

    /// Returns the records per second of each leader.
    pub(crate) fn leader_rates(&self, topics: &[Arc<TopicInfo>]) -> BTreeMap<i32, f64> {
        let known = self.topics.lock();
        let mut sums = BTreeMap::<i32, f64>::new();
        for (leader, rate) in
            topics.iter().filter_map(|topic| known.get(&topic.name)).flat_map(|stats| &stats.rates)
        {
            *sums.entry(*leader).or_default() += rate;
        }
        sums
    }

    /// Adds the known figures of a topic to its row.
    pub(crate) fn describe(&self, topic: &str, row: &mut Value) {
        if let Some(stats) = self.topics.lock().get(topic) {
            row["records"] = stats.records.into();
            row["rate"] = stats.rate().into();
            row["rates"] = stats.history.spark().into();
            row["settings"] = json!(stats.settings);
        }
    }

    fn due<'a>(
        &self,
        topics: &'a [Arc<TopicInfo>],
        due_at: fn(&TopicStats) -> i64,
    ) -> Vec<&'a Arc<TopicInfo>> {
        let known = self.topics.lock();
        let now = now_ms();
        topics
            .iter()
            .filter(|topic| known.get(&topic.name).is_none_or(|stats| due_at(stats) <= now))
            .collect()
    }

    fn update(&self, topic: &Arc<str>, change: impl FnOnce(&mut TopicStats)) {
        let mut known = self.topics.lock();
        change(known.entry(Arc::clone(topic)).or_default());

        if known.len() > MAX_TOPICS
            && let Some((oldest, _)) = known
                .iter()
                .min_by_key(|(_, stats)| stats.offsets_read_at.max(stats.settings_read_at))
        {
            let oldest = Arc::clone(oldest);
            known.remove(&oldest);
        }
    }
}

/// Returns the partitions that have a leader. A request for a partition without one would only wait
/// until it times out.
pub(crate) fn led_partitions<'a>(
    partitions: impl IntoIterator<Item = &'a PartitionInfo>,
) -> Vec<TopicPartition> {
    let led = partitions.into_iter().filter(|partition| partition.leader.is_some());
    led.map(|partition| TopicPartition::new(Arc::clone(&partition.topic), partition.partition))
        .collect()
}

/// Returns the offsets of the partitions whose leaders answer.
pub(crate) async fn known_offsets(
    admin: &Admin,
    partitions: &[TopicPartition],
    spec: OffsetSpec,
) -> BTreeMap<TopicPartition, i64> {
    if partitions.is_empty() {
        return BTreeMap::new();
    }

    let request = admin.list_offsets(partitions.iter().map(|partition| (partition.clone(), spec)));
    let found = request.timeout(POLL_TIMEOUT).await.into_iter().flatten();
    found.filter_map(|(partition, offset)| Some((partition, offset.ok()??))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn huge_offsets_do_not_overflow_the_count() {
        assert_eq!(count_records(&[Some(0); 2], &[Some(i64::MAX); 2]), Some(i64::MAX));
        assert_eq!(count_records(&[Some(0); 2], &[Some(1), None]), None);
    }

    #[test]
    fn ui_13_history_keeps_one_hour() {
        let mut history = History::default();
        for second in 0..10_000 {
            history.push(second * 1000, (second - 9_000).max(0) as f64);
        }
        assert_eq!((history.0.len(), history.spark().len()), (400, SPARK_POINTS));
        assert_eq!(history.growing_since(), Some(9_000_000));
    }
}
