//! `cargo run -p milena-interop -- doctor [VERSION] [NAME]...`: the doctor with healthy and broken
//! set-ups of a real Apache Kafka.
//!
//! Each set-up must get exactly the expected findings. Then real clients run with the same
//! settings, and the doctor must have reported a fault if, and only if, one of them fails. Where it
//! cannot know, as with the keys of records, it must name that check as skipped. A `NAME` selects
//! the set-ups whose name or whose cluster's name contains it.
//!
//! Starting a broker is expensive, so all set-ups of a `Stage` share one cluster, each with a
//! topic, a group and a transactional id of its own. The doctor sees the cluster before the clients
//! do, because they create internal topics.

mod clients;
mod preparation;
mod setups;
mod stage;

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use milena::doctor::{Doctor, Report, Severity};
use tokio::runtime::Runtime;
use tokio::task::JoinSet;

use self::clients::{Application, Outcome};
use self::setups::Setup;
use self::stage::{Cluster, Stage};

const TIME_LIMIT: Duration = Duration::from_secs(10);

pub(crate) fn run(arguments: &[&str]) -> Result<()> {
    let (version, names) = match arguments {
        [version, names @ ..] if version.starts_with(|first: char| first.is_ascii_digit()) => {
            (Some(*version), names)
        }
        names => (None, names),
    };
    let is_before_kafka_4 = version.is_some_and(|version| version < "4");
    let mut count = 0;
    let mut failures = 0;
    for (stage, mut setups) in setups::all() {
        let is_named =
            |text: &str| names.is_empty() || names.iter().any(|name| text.contains(name));
        setups.retain(|setup| is_named(setup.name) || is_named(stage.name));
        setups.retain(|setup| !(setup.needs_kafka_4 && is_before_kafka_4));
        if !setups.is_empty() {
            println!("== {}", stage.name);
            count += setups.len();
            // The end of the runtime also ends the members and transactions that the set-ups have
            // prepared.
            failures += Runtime::new()?.block_on(play(&stage, version, &setups))?;
        }
    }
    ensure!(count > 0, "no set-up has such a name");
    ensure!(failures == 0, "{failures} of {count} set-ups have failed");
    println!("the doctor and the clients agree in all {count} set-ups");
    Ok(())
}

/// Returns the number of set-ups that have failed.
async fn play(stage: &Stage, version: Option<&str>, setups: &[Setup]) -> Result<usize> {
    let cluster = Cluster::start(stage, version).await?;
    let mut applications = Vec::new();
    for (number, setup) in setups.iter().enumerate() {
        applications.push(Application::new(&cluster, number, setup));
    }
    preparation::prepare(&cluster, setups, &applications).await?;
    let before = cluster.inventory().await?;
    cluster.warm_up().await?;
    cluster.inject(stage.fault)?;

    let mut reports = Vec::new();
    for application in &applications {
        let started_at = Instant::now();
        let report = Doctor::from_properties(application.settings.clone())
            .topics([&application.id])
            .run()
            .await?;
        reports.push((report, started_at.elapsed()));
    }
    if stage.fault != stage::Fault::FrozenBroker {
        let after = cluster.inventory().await?;
        ensure!(before == after, "the doctor has changed the cluster from {before:?} to {after:?}");
    }

    // Broken clients wait until their time is up, so all run at once.
    let mut runs = JoinSet::new();
    for (number, application) in applications.into_iter().enumerate() {
        runs.spawn(async move { (number, application.run().await) });
    }
    let mut outcomes = runs.join_all().await;
    outcomes.sort_by_key(|(number, _)| *number);

    let mut failures = 0;
    for ((setup, (report, elapsed)), (_, outcomes)) in setups.iter().zip(reports).zip(outcomes) {
        let complaint = complaint(stage, setup, &report, elapsed, &outcomes);
        failures += usize::from(complaint.is_some());
        match complaint {
            Some(complaint) => println!("FAILED {} ({elapsed:.1?}): {complaint}", setup.name),
            None => println!("ok     {} ({elapsed:.1?})", setup.name),
        }
        print_details(stage, &report, &outcomes);
    }
    Ok(failures)
}

fn complaint(
    stage: &Stage,
    setup: &Setup,
    report: &Report,
    elapsed: Duration,
    outcomes: &[Outcome],
) -> Option<String> {
    let do_clients_work = outcomes.iter().all(|(_, result)| result.is_ok());
    let mut found = Vec::new();
    for finding in &report.findings {
        let is_about_others =
            finding.severity == Severity::Advice && stage.advice.contains(&finding.code);
        if !is_about_others
            || (setup.expected.contains(&finding.code) && !found.contains(&finding.code))
        {
            found.push(finding.code);
        }
    }
    let is_admitted =
        |check: &str| report.skipped.iter().any(|skipped| skipped.check.contains(check));
    if setup.skipped.is_some() && do_clients_work {
        Some("the set-up is not broken".to_owned())
    } else if report.has_fault() && do_clients_work {
        Some("the doctor reports a fault, but the clients work".to_owned())
    } else if !report.has_fault() && !do_clients_work && !setup.skipped.is_some_and(is_admitted) {
        Some("the doctor reports no fault, but a client fails".to_owned())
    } else if found != setup.expected {
        Some(format!("expected the findings {:?}", setup.expected))
    } else if report.brokers == 0 && report.skipped.is_empty() {
        Some("checks without a broker must be listed as skipped".to_owned())
    } else {
        (elapsed > TIME_LIMIT).then(|| "the doctor has exceeded its time limit".to_owned())
    }
}

fn print_details(stage: &Stage, report: &Report, outcomes: &[Outcome]) {
    for finding in &report.findings {
        if finding.severity == Severity::Fault || !stage.advice.contains(&finding.code) {
            println!("         {} {}: {}", finding.severity, finding.code, finding.summary);
        }
    }
    for skipped in &report.skipped {
        println!("         skipped {}: {}", skipped.check, skipped.reason);
    }
    for (client, result) in outcomes {
        if let Err(error) = result {
            println!("         {client:?} fails: {:.200}", format!("{error:#}"));
        }
    }
}
