//! The payload of client telemetry (KIP-714): OpenTelemetry's `MetricsData`, with gauges and sums.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message;

use crate::snapshot::{Metric, MetricKind, MetricLabels, Metrics};

/// The start of the names that Kafka's clients push.
pub(crate) const NAME_PREFIX: &str = "org.apache.kafka.";
/// The group of decoded metrics. Their names include the client's group.
pub(crate) const PUSHED_GROUP: &str = "telemetry";

/// The values of `AggregationTemporality`.
const DELTA: i32 = 1;
const CUMULATIVE: i32 = 2;

/// Limits the memory of a decoded push. Each data point repeats the name and the labels, so a small
/// payload could otherwise decode to gigabytes.
const DECODED_BYTES_MAX: usize = 16 << 20;
const ATTRIBUTES_MAX: usize = 32;
const NAME_BYTES_MAX: usize = 256;

/// What all values of a payload have in common.
#[derive(Clone, Debug, Default)]
pub struct PayloadHeader {
    /// Describes the client, for example with `group_id`.
    pub resource: MetricLabels,
    /// Whether counters have their increase since the last push.
    pub is_delta: bool,
    /// The time since which counters count, in nanoseconds since the Unix epoch.
    pub start_time: u64,
    /// The time of the values, in the same unit.
    pub time: u64,
}

/// A payload cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid OTLP payload: {0}")]
pub struct PayloadError(String);

/// Returns the name under which a client pushes a metric, such as
/// `org.apache.kafka.producer.record.send.total`.
pub fn telemetry_name(metric: &Metric) -> String {
    format!("{NAME_PREFIX}{}.{}", metric.group.replace("-metrics", ""), metric.name)
        .replace('-', ".")
}

/// Whether a subscription with these entries asks for the metric with this telemetry name.
pub fn is_requested(name: &str, requested: &[String]) -> bool {
    requested.iter().any(|prefix| prefix == "*" || name.starts_with(prefix))
}

/// Encodes the metrics of a client. The label `client_id` is left out, because the request has it.
pub fn encode(metrics: &Metrics, header: &PayloadHeader) -> Vec<u8> {
    let mut by_name: BTreeMap<String, OtlpMetric> = BTreeMap::new();
    for metric in metrics {
        let encoded = by_name.entry(telemetry_name(metric)).or_default();
        let (points, start_time) = if metric.kind == MetricKind::Gauge {
            (encoded.gauge.get_or_insert_default(), 0)
        } else {
            let temporality = if header.is_delta { DELTA } else { CUMULATIVE };
            let sum = DataPoints { points: Vec::new(), temporality, is_monotonic: true };
            (encoded.sum.get_or_insert(sum), header.start_time)
        };
        points.points.push(NumberDataPoint {
            start_time,
            time: header.time,
            as_double: Some(metric.value),
            as_int: None,
            attributes: to_attributes(&metric.labels),
        });
    }

    let metrics = by_name.into_iter().map(|(name, metric)| OtlpMetric { name, ..metric }).collect();
    let resource = Some(OtlpResource { attributes: to_attributes(&header.resource) });
    let scopes = vec![ScopeMetrics { metrics }];
    MetricsData { resources: vec![ResourceMetrics { resource, scopes }] }.encode_to_vec()
}

/// Decodes the gauges and sums of a payload. Each gets its attributes, those of its resource, and
/// `labels`.
///
/// A sum of deltas is not a total since the start, so it becomes a gauge. Of repeated series, only
/// the first is kept.
///
/// # Errors
/// The payload is malformed, or its metrics would take too much memory.
pub fn decode(payload: &[u8], labels: &MetricLabels) -> Result<Metrics, PayloadError> {
    let data = MetricsData::decode(payload).map_err(|error| PayloadError(error.to_string()))?;
    let mut metrics = Metrics::default();
    let mut series = BTreeSet::new();
    let mut bytes = 0;

    for ResourceMetrics { resource, scopes } in data.resources {
        let of_resource = add_attributes(labels, &resource.unwrap_or_default().attributes);
        for OtlpMetric { name, gauge, sum } in scopes.into_iter().flat_map(|scope| scope.metrics) {
            if name.len() > NAME_BYTES_MAX {
                continue;
            }
            let Some(DataPoints { points, temporality, is_monotonic }) = gauge.or(sum) else {
                continue;
            };
            let is_total = is_monotonic && temporality != DELTA;

            for point in points {
                let Some(value) = point.as_double.or(point.as_int.map(|value| value as f64)) else {
                    continue;
                };
                let metric = Metric {
                    group: PUSHED_GROUP,
                    name: name.clone().into(),
                    help: "Pushed by a client (KIP-714).",
                    kind: if is_total { MetricKind::Counter } else { MetricKind::Gauge },
                    labels: add_attributes(&of_resource, &point.attributes),
                    value,
                };

                bytes += metric.estimated_size();
                if bytes > DECODED_BYTES_MAX {
                    return Err(PayloadError(format!(
                        "its metrics take more than {DECODED_BYTES_MAX} bytes"
                    )));
                }

                if series.insert((metric.prometheus_name(), metric.labels.clone())) {
                    metrics.push(metric);
                }
            }
        }
    }
    Ok(metrics)
}

fn to_attributes(labels: &MetricLabels) -> Vec<KeyValue> {
    let attribute = |(key, value): (&str, &str)| KeyValue {
        key: key.to_owned(),
        value: Some(AnyValue { string: Some(value.to_owned()), int: None }),
    };
    labels.iter().filter(|(name, _)| *name != "client_id").map(attribute).collect()
}

/// An attribute does not replace a label, so that a client cannot impersonate another one.
fn add_attributes(labels: &MetricLabels, attributes: &[KeyValue]) -> MetricLabels {
    let mut labels = labels.clone();
    for KeyValue { key, value } in attributes.iter().take(ATTRIBUTES_MAX) {
        let extended = match value {
            Some(AnyValue { string: Some(text), .. }) => labels.with(key, text),
            Some(AnyValue { int: Some(number), .. }) => labels.with(key, number),
            _ => continue,
        };

        // `with` may change the name, so only the count shows whether it has replaced a label.
        if extended.iter().count() > labels.iter().count() {
            labels = extended;
        }
    }
    labels
}

// The messages of OpenTelemetry's metrics.proto, with only the fields that Kafka's clients use.
// prost skips all others. The crate `opentelemetry-proto` has the complete messages, but it would
// add OpenTelemetry's whole SDK to every client.

#[derive(Message)]
struct MetricsData {
    #[prost(message, repeated, tag = "1")]
    resources: Vec<ResourceMetrics>,
}

#[derive(Message)]
struct ResourceMetrics {
    #[prost(message, optional, tag = "1")]
    resource: Option<OtlpResource>,
    #[prost(message, repeated, tag = "2")]
    scopes: Vec<ScopeMetrics>,
}

#[derive(Message)]
struct OtlpResource {
    #[prost(message, repeated, tag = "1")]
    attributes: Vec<KeyValue>,
}

#[derive(Message)]
struct ScopeMetrics {
    #[prost(message, repeated, tag = "2")]
    metrics: Vec<OtlpMetric>,
}

#[derive(Message)]
struct OtlpMetric {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(message, optional, tag = "5")]
    gauge: Option<DataPoints>,
    #[prost(message, optional, tag = "7")]
    sum: Option<DataPoints>,
}

/// OTLP's `Sum`. Its `Gauge` has only the first field.
#[derive(Message)]
struct DataPoints {
    #[prost(message, repeated, tag = "1")]
    points: Vec<NumberDataPoint>,
    #[prost(int32, tag = "2")]
    temporality: i32,
    #[prost(bool, tag = "3")]
    is_monotonic: bool,
}

#[derive(Message)]
struct NumberDataPoint {
    #[prost(fixed64, tag = "2")]
    start_time: u64,
    #[prost(fixed64, tag = "3")]
    time: u64,
    #[prost(double, optional, tag = "4")]
    as_double: Option<f64>,
    #[prost(sfixed64, optional, tag = "6")]
    as_int: Option<i64>,
    #[prost(message, repeated, tag = "7")]
    attributes: Vec<KeyValue>,
}

#[derive(Message)]
struct KeyValue {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(message, optional, tag = "2")]
    value: Option<AnyValue>,
}

#[derive(Message)]
struct AnyValue {
    #[prost(string, optional, tag = "1")]
    string: Option<String>,
    #[prost(int64, optional, tag = "3")]
    int: Option<i64>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::snapshot::of_topic;

    /// Written by the OTLP classes of Kafka's Java client, from the values in the test below.
    const OF_JAVA: &str = "\
        0ac6010a110a0f0a0867726f75705f696412030a016712b001124f0a296f72672e6170616368652e6b61666b\
        612e70726f64756365722e746f7069632e627974652e726174652a220a201902000000000000002100000000\
        000000003a0c0a05746f70696312030a0161125d0a2a6f72672e6170616368652e6b61666b612e70726f6475\
        6365722e746f7069632e627974652e746f74616c3a2f0a291101000000000000001902000000000000002100\
        00000000001c403a0c0a05746f70696312030a016110011801";

    #[test]
    fn admin_21_payload_has_the_bytes_that_java_writes() {
        let metrics = Metrics::from_iter([
            of_topic("byte-rate", MetricKind::Gauge, "a", 0.0),
            of_topic("byte-total", MetricKind::Counter, "a", 7.0),
        ]);
        let resource = MetricLabels::default().with("group_id", "g");
        let payload =
            encode(&metrics, &PayloadHeader { resource, is_delta: true, start_time: 1, time: 2 });
        assert_eq!(payload.iter().map(|byte| format!("{byte:02x}")).collect::<String>(), OF_JAVA);
    }

    #[test]
    fn payload_of_java_is_decoded_only_if_it_is_complete() {
        let byte = |index| u8::from_str_radix(&OF_JAVA[index..index + 2], 16).unwrap();
        let payload: Vec<u8> = (0..OF_JAVA.len()).step_by(2).map(byte).collect();
        let decoded = decode(&payload, &MetricLabels::default()).unwrap();
        let labels = MetricLabels::default().with("group_id", "g").with("topic", "a");
        assert!(
            decoded
                .iter()
                .all(|metric| metric.labels == labels && metric.kind == MetricKind::Gauge)
        );
        assert_eq!(decoded.iter().map(|metric| metric.value).collect::<Vec<_>>(), [0.0, 7.0]);
        assert!((1..payload.len()).all(|end| decode(&payload[..end], &labels).is_err()));
    }

    #[test]
    fn series_that_prometheus_cannot_tell_apart_is_decoded_once() {
        let metrics = Metrics::from_iter(
            ["byte-rate", "byte-rate", "Byte_Rate"]
                .map(|name| of_topic(name, MetricKind::Gauge, "a", 1.0)),
        );
        let decoded =
            decode(&encode(&metrics, &PayloadHeader::default()), &MetricLabels::default()).unwrap();
        assert_eq!(decoded.iter().len(), 1);
    }

    #[test]
    fn attributes_neither_replace_labels_nor_break_the_page() {
        let attribute = |key: &str| KeyValue {
            key: key.into(),
            value: Some(AnyValue { string: None, int: Some(1) }),
        };
        let labels = MetricLabels::default().with("client_id", "c");
        let labels =
            add_attributes(&labels, &["Client.Id", "node.id", "__name__", "", "7"].map(attribute));
        assert_eq!(
            labels.iter().collect::<Vec<_>>(),
            [("client_id", "c"), ("name__", "1"), ("node_id", "1")]
        );
    }

    #[test]
    fn admin_24_small_payload_cannot_decode_to_much_memory() {
        let metrics =
            Metrics::from_iter(vec![of_topic("byte-rate", MetricKind::Gauge, "a", 0.0); 200]);
        let resource = MetricLabels::default().with("group_id", "g".repeat(100_000));
        let payload = encode(&metrics, &PayloadHeader { resource, ..Default::default() });
        let error = decode(&payload, &MetricLabels::default()).unwrap_err();
        assert!(error.to_string().contains("take more than"), "{error}");
    }
}
