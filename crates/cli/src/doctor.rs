//! `milena doctor`: prints the report of the library's doctor.

use milena::ErrorKind;
use milena::doctor::{Endpoint, Report, Severity, StepKind};

use crate::args::{DoctorArgs, Global};
use crate::cluster::Cluster;
use crate::output::Align::{Left, Right};
use crate::output::{node_list, print, printable, table};
use crate::{Outcome, client};

/// Findings are wrapped at this column.
const WIDTH: usize = 120;
const LABEL_WIDTH: usize = 9;

pub(crate) async fn run(global: &Global, args: &DoctorArgs) -> anyhow::Result<Outcome> {
    let mut global = global.clone();
    if global.bootstrap().is_none() {
        // Only use a broker that already runs, because starting one would change its directory.
        let Some(broker) = milena_broker::discovery::running(&global.data) else {
            let dir = global.data.display();
            anyhow::bail!(
                "no broker runs on {dir}: specify a cluster with -b HOST:PORT or -F FILE"
            );
        };
        // Treat it like the cluster of -b. Other commands map a wrongly advertised address to the
        // local one, but the doctor must see what other clients see.
        global.set_bootstrap(broker.bootstrap);
    }

    let report = Cluster::with(&global, async |cluster| {
        let doctor = client::doctor(cluster, &args.properties.properties);
        doctor.topics(&args.topics).groups(&args.groups).run().await.map_err(client::usage)
    })
    .await?;

    print(&if args.json {
        serde_json::to_string(&report)? + "\n"
    } else {
        printable(&render(&report))
    })?;
    Ok(if report.has_fault() { Outcome::Failed } else { Outcome::Done })
}

/// Whether a command has failed because it could not connect or log in, or got no response in time.
pub(crate) fn can_explain(error: &anyhow::Error) -> bool {
    let mut client_errors = error.chain().filter_map(|cause| cause.downcast_ref::<milena::Error>());
    client_errors.any(|error| match error.kind() {
        ErrorKind::Unreachable | ErrorKind::NotAuthenticated => true,
        // With an error code, a broker has responded and has named the cause.
        ErrorKind::Timeout => error.code().is_none(),
        _ => false,
    })
}

fn render(report: &Report) -> String {
    let columns = [
        ("ADDRESS", Left),
        ("ROLE", Left),
        ("NAME", Right),
        ("CONNECTION", Right),
        ("TLS", Right),
        ("VERSIONS", Right),
        ("LOGIN", Right),
        ("METADATA", Right),
    ];
    let mut text = table(columns, report.endpoints.iter().map(|endpoint| row(endpoint, report)));

    for finding in &report.findings {
        text += "\n";
        text += &paragraph(&finding.severity.as_str().to_uppercase(), &finding.summary);
        text += &paragraph("  effect", &finding.effect);
        text += &paragraph("  to do", &finding.remedy);
    }

    text += "\n";
    for skipped in &report.skipped {
        text += &paragraph("SKIPPED", &format!("{}: {}", skipped.check, skipped.reason));
    }

    let faults =
        report.findings.iter().filter(|finding| finding.severity == Severity::Fault).count();
    let cluster =
        report.cluster_id.as_ref().map(|id| format!("cluster {id}, ")).unwrap_or_default();
    text += &format!(
        "{cluster}brokers: {}, partitions: {}, faults: {faults}, advice: {}, skipped: {}\n",
        report.brokers,
        report.partitions,
        report.findings.len() - faults,
        report.skipped.len()
    );

    let unchecked = unchecked(report);
    if !unchecked.is_empty() {
        text += &paragraph("not checked:", &unchecked.join("; "));
    }
    text
}

/// Lists what a successful run does not prove: the checks that were skipped, and those for which
/// the user has named no topic, group or transactional.id.
fn unchecked(report: &Report) -> Vec<&str> {
    let mut unchecked = Vec::from_iter(report.skipped.iter().map(|skipped| skipped.check.as_str()));
    if report.topics.is_empty() {
        unchecked.push("access to a topic (add -t)");
    }
    if report.groups.is_empty() {
        unchecked.push("a group (add -g)");
    }
    if report.transactional_id.is_none() {
        unchecked.push("transactions (add -X transactional.id=ID)");
    }
    unchecked
}

fn row(endpoint: &Endpoint, report: &Report) -> [String; 8] {
    let has_several_ips =
        report.endpoints.iter().filter(|other| other.address == endpoint.address).count() > 1;
    let ip = match endpoint.ip {
        Some(ip) if has_several_ips => format!(" [{ip}]"),
        _ => String::new(),
    };

    let broker = format!("broker {}", node_list(&endpoint.advertised_by));
    let role = match (endpoint.is_bootstrap, endpoint.advertised_by.is_empty()) {
        (true, true) => "bootstrap".to_owned(),
        (true, false) => format!("bootstrap, {broker}"),
        (false, _) => broker,
    };

    let cell = |kind| {
        let failure = endpoint.failure.as_ref().filter(|failure| failure.step == kind);
        match (endpoint.steps.iter().find(|step| step.kind == kind), failure) {
            (_, Some(failure)) => failure.kind.as_str().to_uppercase(),
            (Some(step), None) => format!("{} ms", step.elapsed.as_millis()),
            (None, None) => "-".to_owned(),
        }
    };

    [
        format!("{}{ip}", endpoint.address),
        role,
        cell(StepKind::Name),
        cell(StepKind::Connection),
        cell(StepKind::Tls),
        cell(StepKind::Versions),
        cell(StepKind::Login),
        cell(StepKind::Metadata),
    ]
}

/// Formats a text to the right of its label.
fn paragraph(label: &str, text: &str) -> String {
    let mut lines = format!("{label:LABEL_WIDTH$}");
    let mut column = lines.len();
    for word in text.split_whitespace() {
        let width = 1 + word.chars().count();
        if column > LABEL_WIDTH && column + width > WIDTH {
            lines += &format!("\n{:LABEL_WIDTH$}", "");
            column = LABEL_WIDTH;
        }
        lines += &format!(" {word}");
        column += width;
    }
    lines + "\n"
}
