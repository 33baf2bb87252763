//! The payload of client telemetry (KIP-714): OpenTelemetry's `MetricsData`, with gauges and sums.

use std::collections::{BTreeMap, BTreeSet};

use crate::protobuf::{Fields, Writer};
use crate::snapshot::{Metric, MetricKind, MetricLabels, Metrics};

/// The start of the names that Kafka's clients push.
pub(crate) const NAME_PREFIX: &str = "org.apache.kafka.";
/// The group of decoded metrics. Their names include the client's group.
pub(crate) const PUSHED_GROUP: &str = "telemetry";

/// The values of `AggregationTemporality`.
const DELTA: u64 = 1;
const CUMULATIVE: u64 = 2;

// The numbers of the fields in OpenTelemetry's metrics.proto, each after the name of its message.
const DATA_RESOURCE_METRICS: u64 = 1;
const RESOURCE_METRICS_RESOURCE: u64 = 1;
const RESOURCE_METRICS_SCOPES: u64 = 2;
const RESOURCE_ATTRIBUTES: u64 = 1;
const SCOPE_METRICS: u64 = 2;
const METRIC_NAME: u64 = 1;
const METRIC_GAUGE: u64 = 5;
const METRIC_SUM: u64 = 7;
/// `Gauge` has only this field of `Sum`.
const SUM_POINTS: u64 = 1;
const SUM_TEMPORALITY: u64 = 2;
const SUM_IS_MONOTONIC: u64 = 3;
const POINT_START_TIME: u64 = 2;
const POINT_TIME: u64 = 3;
const POINT_AS_DOUBLE: u64 = 4;
const POINT_AS_INT: u64 = 6;
const POINT_ATTRIBUTES: u64 = 7;
const ATTRIBUTE_KEY: u64 = 1;
const ATTRIBUTE_VALUE: u64 = 2;
const VALUE_STRING: u64 = 1;
const VALUE_INT: u64 = 3;

/// Each data point repeats the name and the labels, so a small payload could otherwise decode to gigabytes.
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

/// Returns the name under which a client pushes a metric, such as `org.apache.kafka.producer.record.send.total`.
pub fn telemetry_name(metric: &Metric) -> String {
    format!("{NAME_PREFIX}{}.{}", metric.group.replace("-metrics", ""), metric.name).replace('-', ".")
}

/// Whether a subscription with these entries asks for the metric with this telemetry name.
pub fn is_requested(name: &str, requested: &[String]) -> bool {
    requested.iter().any(|prefix| prefix == "*" || name.starts_with(prefix))
}

/// Encodes the metrics of a client. The label `client_id` is left out, because the request has it.
pub fn encode(metrics: &Metrics, header: &PayloadHeader) -> Vec<u8> {
    let mut points_by_name: BTreeMap<(String, bool), Writer> = BTreeMap::new();
    for metric in metrics {
        let is_sum = metric.kind != MetricKind::Gauge;
        let mut point = Writer::default();
        if is_sum {
            point.fixed64(POINT_START_TIME, header.start_time);
        }
        point.fixed64(POINT_TIME, header.time).fixed64(POINT_AS_DOUBLE, metric.value.to_bits());
        write_attributes(&mut point, POINT_ATTRIBUTES, &metric.labels);
        points_by_name.entry((telemetry_name(metric), is_sum)).or_default().message(SUM_POINTS, &point);
    }
    let mut scope = Writer::default();
    for ((name, is_sum), mut points) in points_by_name {
        if is_sum {
            points.varint(SUM_TEMPORALITY, if header.is_delta { DELTA } else { CUMULATIVE });
            points.varint(SUM_IS_MONOTONIC, 1);
        }
        let kind = if is_sum { METRIC_SUM } else { METRIC_GAUGE };
        scope.message(SCOPE_METRICS, Writer::default().text(METRIC_NAME, &name).message(kind, &points));
    }
    let [mut resource, mut of_resource, mut data] = <[Writer; 3]>::default();
    write_attributes(&mut resource, RESOURCE_ATTRIBUTES, &header.resource);
    of_resource.message(RESOURCE_METRICS_RESOURCE, &resource).message(RESOURCE_METRICS_SCOPES, &scope);
    data.message(DATA_RESOURCE_METRICS, &of_resource);
    data.into_bytes()
}

fn write_attributes(writer: &mut Writer, number: u64, labels: &MetricLabels) {
    for (key, text) in labels.iter().filter(|(name, _)| *name != "client_id") {
        let mut attribute = Writer::default();
        attribute
            .text(ATTRIBUTE_KEY, key)
            .message(ATTRIBUTE_VALUE, Writer::default().text(VALUE_STRING, text));
        writer.message(number, &attribute);
    }
}

/// Decodes the gauges and sums of a payload. Each gets its attributes, those of its resource, and `labels`.
///
/// A sum of deltas is not a total since the start, so it becomes a gauge. Of repeated series, only the first is kept.
///
/// # Errors
/// The payload is malformed, or its metrics would take too much memory.
pub fn decode(payload: &[u8], labels: &MetricLabels) -> Result<Metrics, PayloadError> {
    let mut decoder = PayloadDecoder::default();
    decoder.add_payload(payload, labels).map_err(PayloadError)?;
    Ok(decoder.metrics)
}

/// The metrics that were decoded so far.
#[derive(Default)]
struct PayloadDecoder {
    metrics: Metrics,
    series: BTreeSet<(String, MetricLabels)>,
    bytes: usize,
}

impl PayloadDecoder {
    fn add_payload(&mut self, payload: &[u8], labels: &MetricLabels) -> Result<(), String> {
        for of_resource in Fields::parse(payload)?.messages(DATA_RESOURCE_METRICS) {
            let of_resource = of_resource?;
            let resource = of_resource.message(RESOURCE_METRICS_RESOURCE)?.unwrap_or_default();
            let labels = add_attributes(labels, resource, RESOURCE_ATTRIBUTES)?;
            for scope in of_resource.messages(RESOURCE_METRICS_SCOPES) {
                for metric in scope?.messages(SCOPE_METRICS) {
                    self.add_metric(metric?, &labels)?;
                }
            }
        }
        Ok(())
    }

    fn add_metric(&mut self, metric: Fields<'_>, labels: &MetricLabels) -> Result<(), String> {
        let name = metric.text(METRIC_NAME)?.unwrap_or_default();
        let sum = metric.message(METRIC_GAUGE)?.or(metric.message(METRIC_SUM)?);
        let Some(sum) = sum.filter(|_| name.len() <= NAME_BYTES_MAX) else { return Ok(()) };
        let is_monotonic = sum.number(SUM_IS_MONOTONIC).is_some_and(|flag| flag != 0);
        let is_counter = is_monotonic && sum.number(SUM_TEMPORALITY) != Some(DELTA);
        for point in sum.messages(SUM_POINTS) {
            let point = point?;
            let as_int = point.number(POINT_AS_INT).map(|value| value.cast_signed() as f64);
            let Some(value) = point.number(POINT_AS_DOUBLE).map(f64::from_bits).or(as_int) else { continue };
            let metric = Metric {
                group: PUSHED_GROUP,
                name: name.to_owned().into(),
                help: "Pushed by a client (KIP-714).",
                kind: if is_counter { MetricKind::Counter } else { MetricKind::Gauge },
                labels: add_attributes(labels, point, POINT_ATTRIBUTES)?,
                value,
            };
            self.bytes += metric.estimated_size();
            if self.bytes > DECODED_BYTES_MAX {
                return Err(format!("its metrics take more than {DECODED_BYTES_MAX} bytes"));
            }
            if self.series.insert((metric.prometheus_name(), metric.labels.clone())) {
                self.metrics.push(metric);
            }
        }
        Ok(())
    }
}

/// An attribute does not replace a label, so that a client cannot pass for another one.
fn add_attributes(labels: &MetricLabels, fields: Fields<'_>, number: u64) -> Result<MetricLabels, String> {
    let mut labels = labels.clone();
    for attribute in fields.messages(number).take(ATTRIBUTES_MAX) {
        let attribute = attribute?;
        let key = attribute.text(ATTRIBUTE_KEY)?.unwrap_or_default();
        let value = attribute.message(ATTRIBUTE_VALUE)?.unwrap_or_default();
        let extended = match (value.text(VALUE_STRING)?, value.number(VALUE_INT)) {
            (Some(text), _) => labels.with(key, text),
            (None, Some(number)) => labels.with(key, number.cast_signed()),
            (None, None) => continue,
        };
        if extended.iter().count() > labels.iter().count() {
            labels = extended;
        }
    }
    Ok(labels)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::snapshot::of_topic;

    /// Written by the OTLP classes of Kafka's Java client, from the values in the test below.
    const OF_JAVA: &str = "\
        0ac6010a110a0f0a0867726f75705f696412030a016712b001124f0a296f72672e6170616368652e6b61666b612e70726f6475\
        6365722e746f7069632e627974652e726174652a220a201902000000000000002100000000000000003a0c0a05746f70696312\
        030a0161125d0a2a6f72672e6170616368652e6b61666b612e70726f64756365722e746f7069632e627974652e746f74616c3a\
        2f0a29110100000000000000190200000000000000210000000000001c403a0c0a05746f70696312030a016110011801";

    #[test]
    fn admin_21_payload_has_the_bytes_that_java_writes() {
        let metrics = Metrics::from_iter([
            of_topic("byte-rate", MetricKind::Gauge, "a", 0.0),
            of_topic("byte-total", MetricKind::Counter, "a", 7.0),
        ]);
        let resource = MetricLabels::default().with("group_id", "g");
        let payload = encode(&metrics, &PayloadHeader { resource, is_delta: true, start_time: 1, time: 2 });
        assert_eq!(payload.iter().map(|byte| format!("{byte:02x}")).collect::<String>(), OF_JAVA);
    }

    #[test]
    fn payload_of_java_is_decoded_only_if_it_is_complete() {
        let byte = |index| u8::from_str_radix(&OF_JAVA[index..index + 2], 16).unwrap();
        let payload: Vec<u8> = (0..OF_JAVA.len()).step_by(2).map(byte).collect();
        let decoded = decode(&payload, &MetricLabels::default()).unwrap();
        let labels = MetricLabels::default().with("group_id", "g").with("topic", "a");
        assert!(decoded.iter().all(|metric| metric.labels == labels && metric.kind == MetricKind::Gauge));
        assert_eq!(decoded.iter().map(|metric| metric.value).collect::<Vec<_>>(), [0.0, 7.0]);
        assert!((1..payload.len()).all(|end| decode(&payload[..end], &labels).is_err()));
    }

    #[test]
    fn series_that_prometheus_cannot_tell_apart_is_decoded_once() {
        let metrics = Metrics::from_iter(
            ["byte-rate", "byte-rate", "Byte_Rate"].map(|name| of_topic(name, MetricKind::Gauge, "a", 1.0)),
        );
        let decoded = decode(&encode(&metrics, &PayloadHeader::default()), &MetricLabels::default()).unwrap();
        assert_eq!(decoded.iter().len(), 1);
    }

    #[test]
    fn attributes_neither_replace_labels_nor_break_the_page() {
        let mut attributes = Writer::default();
        for key in ["Client.Id", "node.id", "__name__", "", "7"] {
            let mut attribute = Writer::default();
            attribute
                .text(ATTRIBUTE_KEY, key)
                .message(ATTRIBUTE_VALUE, Writer::default().varint(VALUE_INT, 1));
            attributes.message(POINT_ATTRIBUTES, &attribute);
        }
        let (bytes, labels) = (attributes.into_bytes(), MetricLabels::default().with("client_id", "c"));
        let labels = add_attributes(&labels, Fields::parse(&bytes).unwrap(), POINT_ATTRIBUTES).unwrap();
        assert_eq!(
            labels.iter().collect::<Vec<_>>(),
            [("client_id", "c"), ("name__", "1"), ("node_id", "1")]
        );
    }

    #[test]
    fn admin_24_small_payload_cannot_decode_to_much_memory() {
        let metrics = Metrics::from_iter(vec![of_topic("byte-rate", MetricKind::Gauge, "a", 0.0); 200]);
        let resource = MetricLabels::default().with("group_id", "g".repeat(100_000));
        let payload = encode(&metrics, &PayloadHeader { resource, ..Default::default() });
        let error = decode(&payload, &MetricLabels::default()).unwrap_err();
        assert!(error.to_string().contains("take more than"), "{error}");
    }
}
