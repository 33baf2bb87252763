//! Compares the names of the metrics with those of Java's clients, of the documentation, and of the
//! dashboard.

use std::collections::BTreeSet;

use milena::metrics::Metric;
use milena_metrics::otlp::telemetry_name;

use super::*;

/// The metrics of Java that measure what this client does not have. docs/metrics.md has the
/// reasons.
const WITHOUT_SUBJECT: [&str; 3] = ["commit-id", "application-event", "background-event"];

fn of_java(side: &str) -> BTreeSet<String> {
    let mut metrics = BTreeSet::new();
    for line in include_str!("java-4.4.tsv").lines().filter(|line| line.starts_with(side)) {
        let [_, group, name, tags, pushed] = line.split('\t').collect::<Vec<_>>()[..] else {
            panic!("{line}")
        };
        // Its value is a text, so here it is in a label.
        let (tags, pushed) = if name == "version" {
            ("client-id,version", "org.apache.kafka.app.info.version")
        } else {
            (tags, pushed)
        };
        if !WITHOUT_SUBJECT.iter().any(|prefix| name.starts_with(prefix)) {
            metrics.extend(
                tags.replace('-', "_")
                    .split(" | ")
                    .map(|tags| format!("{group} {name} {tags} {pushed}")),
            );
        }
    }
    metrics
}

fn describe(metric: &Metric) -> String {
    let labels: Vec<&str> = metric.labels.iter().map(|(name, _)| name).collect();
    format!("{} {} {} {}", metric.group, metric.name, labels.join(","), telemetry_name(metric))
}

#[tokio::test]
async fn metrics_01_clients_have_the_metrics_of_javas() -> TestResult {
    let Service { cluster, producer, member } = Service::start("classic").await?;
    let admin = Admin::new(cluster.bootstrap())?;
    admin.list_topics().await?;
    admin
        .alter_share_group_offsets("q", member.control().assignment().into_iter().map(|at| (at, 0)))
        .await?
        .all()?;
    let mut worker = milena::Consumer::builder(cluster.bootstrap()).share_group("q").build()?;
    worker.subscribe(member.control().assignment().into_iter().map(|at| at.topic))?;
    let count = timeout(LIMIT, worker.poll()).await??.ok_or("closed")?.len();
    worker.commit().await?;
    for name in ["records-consumed-total", "acknowledgements-send-total"] {
        assert_eq!(worker.metrics().get(name), Some(count as f64), "{name}");
    }
    for (side, metrics) in [
        ("producer", producer.metrics()),
        ("consumer", member.metrics()),
        ("admin", admin.metrics()),
        ("share", worker.metrics()),
    ] {
        let ours = metrics.iter().map(describe).collect::<BTreeSet<_>>();
        let javas = of_java(side);
        assert!(
            ours == javas,
            "{side}: {:#?}",
            ours.symmetric_difference(&javas).collect::<Vec<_>>()
        );
    }
    Ok(())
}

#[tokio::test]
async fn documentation_and_dashboard_match_the_metrics() -> TestResult {
    let Service { cluster, producer, member } = Service::start("classic").await?;
    let worker = milena::Consumer::builder(cluster.bootstrap()).share_group("q").build()?;
    let all: Metrics =
        [producer.metrics(), member.metrics(), worker.metrics(), cluster.metrics().await]
            .into_iter()
            .flatten()
            .collect();
    let documentation = std::fs::read_to_string("../../docs/metrics.md")?;
    for Metric { name, help, .. } in &all {
        let name = format!("`{name}`");
        assert!(
            documentation.lines().any(|line| line.contains(&name) && line.contains(help)),
            "{name} | {help}"
        );
    }
    let names: BTreeSet<String> = all.iter().map(Metric::prometheus_name).collect();
    let dashboard = std::fs::read_to_string("../../release/monitoring/dashboard.json")?;
    for word in dashboard.split(|c: char| c != '_' && !c.is_alphanumeric()) {
        assert!(!word.starts_with("kafka_") || names.contains(word), "{word}");
    }
    Ok(())
}
