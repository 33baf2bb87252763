//! [`TrafficTotals`]: the counters and histograms of the statistics.

use std::collections::BTreeMap;
use std::time::Instant;

use hdrhistogram::Histogram;
use milena_core::cluster::NodeId;
use milena_core::metrics::Traffic;
use milena_protocol::ApiKey;

use crate::statistics::{Broker, Topic, Window};

#[derive(Default)]
pub(super) struct TrafficTotals {
    brokers: BTreeMap<NodeId, BrokerTotals>,
    batches: BTreeMap<String, BatchWindows>,
    /// The producer id and epoch of the last batch.
    pub(super) identity: Option<(i64, i16)>,
    pub(super) identity_changes: i64,
}

#[derive(Default)]
struct BrokerTotals {
    counters: Broker,
    requests: BTreeMap<&'static str, i64>,
    changed_at: Option<Instant>,
    sent_at: Option<Instant>,
    received_at: Option<Instant>,
    queue_times: WindowValues,
    round_trips: WindowValues,
    throttle_times: WindowValues,
}

/// The sizes of a topic's batches.
#[derive(Default)]
struct BatchWindows {
    bytes: WindowValues,
    records: WindowValues,
}

/// The values since the last statistics.
#[derive(Default)]
struct WindowValues {
    histogram: Option<Histogram<u32>>,
    sum: u64,
}

impl WindowValues {
    fn record(&mut self, value: u64) {
        let histogram = self
            .histogram
            .get_or_insert_with(|| Histogram::new(2).expect("two digits are a valid precision"));
        if histogram.record(value).is_ok() {
            self.sum = self.sum.saturating_add(value);
        }
    }

    fn take(&mut self) -> Window {
        let Self { histogram: Some(values), sum } = std::mem::take(self) else {
            return Window::default();
        };

        let percentile = |percent| values.value_at_percentile(percent) as i64;
        Window {
            min: values.min() as i64,
            max: values.max() as i64,
            avg: (sum / values.len().max(1)) as i64,
            sum: sum as i64,
            cnt: values.len() as i64,
            stddev: values.stdev() as i64,
            hdrsize: (values.distinct_values() * size_of::<u32>()) as i64,
            p50: percentile(50.0),
            p75: percentile(75.0),
            p90: percentile(90.0),
            p95: percentile(95.0),
            p99: percentile(99.0),
            p99_99: percentile(99.99),
            outofrange: 0,
        }
    }
}

impl TrafficTotals {
    pub(super) fn record(&mut self, node: NodeId, traffic: Traffic<'_>) {
        let broker = self.brokers.entry(node).or_default();
        let now = Some(Instant::now());
        let counters = &mut broker.counters;

        if let Traffic::Response(api, _) | Traffic::TimedOut(api) | Traffic::Lost(api) = traffic {
            *broker.requests.entry(api.name()).or_default() += 1;
        }

        match traffic {
            Traffic::Connected => {
                *counters.connects.get_or_insert(0) += 1;
                broker.changed_at = now;
            }
            Traffic::Disconnected => {
                *counters.disconnects.get_or_insert(0) += 1;
                broker.changed_at = now;
            }
            Traffic::InFlight(change) => {
                // Never go below 0, because the client may have sent its first request before it
                // had an observer.
                counters.waitresp_cnt = (counters.waitresp_cnt + change).max(0);
                if change > 0 {
                    broker.sent_at = now;
                }
            }
            Traffic::Response(_, latency) => {
                broker.round_trips.record(latency.as_micros() as u64);
                broker.received_at = now;
            }
            Traffic::TimedOut(_) => counters.req_timeouts += 1,
            Traffic::Lost(_) => counters.txerrs += 1,
            Traffic::Throttle(millis) => {
                broker.throttle_times.record(millis.try_into().unwrap_or(0));
            }
            Traffic::Batch { is_retry: true, .. } => counters.txretries += 1,
            Traffic::Batch { topic, records, bytes, queued, identity, .. } => {
                broker.queue_times.record(queued.as_micros() as u64);

                let windows = self.batches.entry(topic.to_owned()).or_default();
                windows.bytes.record(bytes as u64);
                windows.records.record(records.into());

                if self.identity != identity {
                    self.identity = identity;
                    self.identity_changes += 1;
                }
            }
        }
    }

    /// Returns the counters and histograms of a broker, and resets the histograms.
    pub(super) fn take_broker(&mut self, node: NodeId) -> Broker {
        let broker = self.brokers.entry(node).or_default();
        let [stateage, txidle, rxidle] = [broker.changed_at, broker.sent_at, broker.received_at]
            .map(|at| at.map_or(-1, |at| at.elapsed().as_micros() as i64));

        Broker {
            stateage: stateage.max(0),
            txidle,
            rxidle,
            req: broker.requests.iter().map(|(&api, &count)| (api.to_owned(), count)).collect(),
            connects: broker.counters.connects.or(Some(0)),
            disconnects: broker.counters.disconnects.or(Some(0)),
            int_latency: Some(broker.queue_times.take()),
            // There is no output queue to measure, because a request is built only when the
            // connection can send it.
            outbuf_latency: Some(Window::default()),
            rtt: Some(broker.round_trips.take()),
            throttle: Some(broker.throttle_times.take()),
            ..broker.counters.clone()
        }
    }

    /// Returns the histograms of a topic's batches, and resets them.
    pub(super) fn take_topic(&mut self, topic: &str) -> Topic {
        let mut windows = self.batches.remove(topic).unwrap_or_default();
        Topic {
            topic: topic.to_owned(),
            batchsize: windows.bytes.take(),
            batchcnt: windows.records.take(),
            ..Default::default()
        }
    }
}

/// Returns the words in the property `debug` that log this event.
pub(super) fn debug_contexts(traffic: Traffic<'_>) -> &'static [&'static str] {
    use ApiKey::{
        ConsumerGroupHeartbeat, Heartbeat, JoinGroup, LeaveGroup, OffsetCommit, SyncGroup,
    };

    match traffic {
        Traffic::InFlight(_) | Traffic::Throttle(0) => &[],
        Traffic::Batch { .. } => &["all", "msg"],
        Traffic::Response(api, _) => match api {
            ApiKey::Metadata => &["all", "protocol", "metadata", "topic"],
            ApiKey::Fetch | ApiKey::ListOffsets => &["all", "protocol", "fetch"],
            ApiKey::SaslHandshake | ApiKey::SaslAuthenticate => &["all", "protocol", "security"],
            ApiKey::InitProducerId | ApiKey::TxnOffsetCommit | ApiKey::EndTxn => {
                &["all", "protocol", "eos"]
            }
            JoinGroup | SyncGroup | LeaveGroup | OffsetCommit => {
                &["all", "protocol", "cgrp", "consumer"]
            }
            Heartbeat | ConsumerGroupHeartbeat => &["all", "protocol", "cgrp"],
            _ => &["all", "protocol"],
        },
        _ => &["all", "broker"],
    }
}
