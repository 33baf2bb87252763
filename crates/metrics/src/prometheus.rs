//! The text format of Prometheus, version 0.0.4.

use std::collections::BTreeMap;
use std::fmt;

use crate::otlp::{NAME_PREFIX, PUSHED_GROUP};
use crate::snapshot::{Metric, MetricKind, Metrics, identifier};

impl Metrics {
    /// The `Content-Type` of [`to_prometheus`](Self::to_prometheus).
    pub const PROMETHEUS_CONTENT_TYPE: &'static str = "text/plain; version=0.0.4; charset=utf-8";

    /// Returns the page that Prometheus scrapes.
    pub fn to_prometheus(&self) -> String {
        let mut names = BTreeMap::new();
        let mut families: BTreeMap<String, Vec<&Metric>> = BTreeMap::new();
        for metric in self {
            let name = names.entry((&metric.name, metric.group)).or_insert_with(|| metric.family());
            families.entry(name.clone()).or_default().push(metric);
        }

        fmt::from_fn(|f| {
            families.iter().try_for_each(|(name, metrics)| write_family(f, name, metrics))
        })
        .to_string()
    }
}

impl Metric {
    /// Returns the name in Prometheus, such as `kafka_producer_record_send_total`.
    ///
    /// Clients have the names that Micrometer gives to Java's, and brokers those of the usual rules
    /// of the JMX exporter.
    pub fn prometheus_name(&self) -> String {
        self.family() + self.kind.suffix()
    }

    fn family(&self) -> String {
        let Self { group, name, .. } = self;
        identifier(&match group.split_once(":type=") {
            Some((domain, class)) => {
                format!("{domain}_{class}_{}", name.replace("PerSec", "_total"))
            }
            // With this prefix, a client cannot push a metric that passes for one of the broker.
            None if *group == PUSHED_GROUP => {
                format!("kafka_{group}_{}", name.trim_start_matches(NAME_PREFIX))
            }
            None => format!("kafka_{}_{name}", group.replace("-metrics", "")),
        })
    }
}

impl MetricKind {
    fn suffix(self) -> &'static str {
        match self {
            Self::Counter | Self::Gauge => "",
            Self::HistogramBucket => "_bucket",
            Self::HistogramSum => "_sum",
            Self::HistogramCount => "_count",
        }
    }
}

fn write_family(f: &mut fmt::Formatter<'_>, name: &str, metrics: &[&Metric]) -> fmt::Result {
    let Some(first) = metrics.first() else { return Ok(()) };
    let kind = match first.kind {
        MetricKind::Counter => "counter",
        MetricKind::Gauge => "gauge",
        MetricKind::HistogramBucket | MetricKind::HistogramSum | MetricKind::HistogramCount => {
            "histogram"
        }
    };
    writeln!(f, "# HELP {name} {}\n# TYPE {name} {kind}", escaped(first.help, &['\\', '\n']))?;

    for metric in metrics {
        write!(f, "{name}{}{{", metric.kind.suffix())?;
        for (index, (label, value)) in metric.labels.iter().enumerate() {
            let comma = if index == 0 { "" } else { "," };
            write!(f, "{comma}{label}=\"{}\"", escaped(value, &['\\', '\n', '"']))?;
        }
        writeln!(f, "}} {}", metric.value)?;
    }
    Ok(())
}

fn escaped(text: &str, special: &[char]) -> impl fmt::Display {
    fmt::from_fn(move |f| {
        let mut start = 0;
        for (index, found) in text.match_indices(special) {
            write!(f, "{}{}", &text[start..index], found.escape_default())?;
            start = index + found.len();
        }
        f.write_str(&text[start..])
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::snapshot::of_topic;

    #[test]
    fn page_has_each_family_once_and_escapes_labels() {
        let metrics = Metrics::from_iter([
            of_topic("byte-total", MetricKind::Counter, "a", 1.0),
            of_topic("compression-rate", MetricKind::Gauge, "a", f64::NAN),
            of_topic("byte-total", MetricKind::Counter, "\"ü\\\n", 2.5),
        ]);
        let expected = r#"# HELP kafka_producer_topic_byte_total Help.
# TYPE kafka_producer_topic_byte_total counter
kafka_producer_topic_byte_total{topic="a"} 1
kafka_producer_topic_byte_total{topic="\"ü\\\n"} 2.5
# HELP kafka_producer_topic_compression_rate Help.
# TYPE kafka_producer_topic_compression_rate gauge
kafka_producer_topic_compression_rate{topic="a"} NaN
"#;
        assert_eq!(metrics.to_prometheus(), expected);
    }
}
