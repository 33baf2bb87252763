//! `milena cluster`: sends a command to a running cluster through its control port.

use std::io::{self, IsTerminal as _};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, anyhow, bail};
use milena_broker::EmbeddedCluster;
use milena_broker::discovery::DataDirState;
use milena_broker::report::{Report, Verdict};
use milena_broker::scenario::PlayedScenario;
use milena_control::{
    BegunFault, ClusterStatus, Command, ControlClient, ControlPort, ControlRequest, ReportedBroker,
};
use serde_json::{Value, from_value, json};

use crate::args::{ClusterArgs, Global};
use crate::output::{Align, print, printable, table};
use crate::{Outcome, say, usage_error};

/// The default of `--timeout`.
const TIMEOUT: Duration = Duration::from_secs(30);
/// How long a `milena broker` may need to lock its directory, or to open its port after the brokers
/// have started.
const PORT_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub(crate) async fn run(global: &Global, args: ClusterArgs) -> anyhow::Result<Outcome> {
    if args.html.is_some() && !matches!(args.command, Command::Report { .. }) {
        return Err(usage_error("only `milena cluster report` writes a file: omit --html"));
    }

    let dir = &global.data;
    let limit = args.timeout.map_or(TIMEOUT, Duration::from_millis);
    let no_response = |_| {
        anyhow!(
            "the cluster on {} has not answered for {limit:?}: it may still be starting, or \
             running the command. `milena cluster status` shows whether it answers at all, and \
             --timeout lets it take longer",
            dir.display()
        )
    };

    // Unlike `Instant::now() + limit`, this cannot overflow with a huge --timeout.
    let deadline = tokio::time::sleep(limit).deadline();
    let mut client =
        tokio::time::timeout_at(deadline, wait_for_cluster(dir)).await.map_err(no_response)??;
    if is_change(&args.command) {
        say(&format!("using the cluster on {}", dir.display()));
    }

    let request =
        ControlRequest { for_ms: args.duration, ..ControlRequest::new(args.command.clone()) };
    let ask = async {
        client.send(&request).await?;
        client.receive::<Value>().await
    };

    let response = match (&args.command, args.timeout) {
        // A scenario has its own timeouts.
        (Command::Play { .. }, None) => ask.await,
        _ => tokio::time::timeout_at(deadline, ask).await.map_err(no_response)?,
    };

    // The outer error is that of the connection, and the inner one is the cluster's response.
    let result = response.with_context(|| format!("asking the cluster on {}", dir.display()))??;
    show(&args, result)
}

fn is_change(command: &Command) -> bool {
    command.is_fault()
        || matches!(
            command,
            Command::Play { .. }
                | Command::Restart { .. }
                | Command::Resume { .. }
                | Command::Join { .. }
                | Command::ExpireClient { .. }
                | Command::End { .. }
                | Command::Heal { .. }
        )
}

fn show(args: &ClusterArgs, result: Value) -> anyhow::Result<Outcome> {
    let print_either = |text: &str| {
        print(&if args.json { format!("{result}\n") } else { printable(text) }).map(drop)
    };

    match &args.command {
        Command::Status {} => {
            let status: ClusterStatus = from_value(result)?;
            print(&if args.json { lines(&status.brokers) } else { brokers(&status.brokers) })?;
        }
        Command::Scenarios {} => {
            let rows = result["scenarios"].as_array().into_iter().flatten();
            let rows = rows.map(|row| {
                ["name", "description"].map(|key| row[key].as_str().unwrap_or("").to_owned())
            });
            print_either(&table([("SCENARIO", Align::Left), ("WHAT HAPPENS", Align::Left)], rows))?;
        }
        Command::Play { .. } => {
            let PlayedScenario { scenario, seed, not_tested, .. } = from_value(result.clone())?;
            if let Some(reason) = not_tested {
                print_either(&format!("{scenario} was not tested: {reason}\n"))?;
                return Ok(Outcome::NotTested);
            }
            print_either(&format!(
                "{scenario} was played with --seed {seed}; `milena cluster report` has the \
                 findings\n"
            ))?;
        }
        Command::Report { .. } => {
            let report: Report = from_value(result["report"].clone())?;
            print_either(&format!("{}\n", report.to_string().trim_end()))?;

            if let Some(path) = &args.html {
                write_html(&report, path)?;
            }

            return Ok(match report.verdict {
                Verdict::Passed | Verdict::Slow => Outcome::Done,
                Verdict::NotTested | Verdict::Incomplete => Outcome::NotTested,
                Verdict::Failed => Outcome::Failed,
            });
        }
        command if command.is_fault() => {
            let BegunFault { fault, note } = from_value(result.clone())?;
            if let Some(note) = note {
                say(&note);
            }

            let hint = format!("fault {fault} has begun; `milena cluster end {fault}` ends it\n");
            print_either(&if io::stdout().is_terminal() { hint } else { format!("{fault}\n") })?;
        }
        Command::ExpireClient { .. } => {
            print_either(&format!("members removed: {}\n", result["members"]))?;
        }
        _ => print_either("")?,
    }
    Ok(Outcome::Done)
}

fn write_html(report: &Report, path: &Path) -> anyhow::Result<()> {
    let played: Vec<_> = report
        .scenarios
        .iter()
        .map(|played| format!("{} (seed {})", played.scenario, played.seed))
        .collect();

    let html = milena_check::cluster_report_html(report, &played.join(", "));
    std::fs::write(path, html).with_context(|| format!("cannot write {}", path.display()))
}

/// Waits for brokers that are starting, and connects to their control port.
async fn wait_for_cluster(dir: &Path) -> anyhow::Result<ControlClient> {
    loop {
        // Look for the port before the directory's lock. A cluster in memory has no lock, and
        // testing the lock can disturb a broker that is starting.
        if let Some(client) = wait_for_port(dir).await? {
            return Ok(client);
        }

        match DataDirState::of(dir)? {
            DataDirState::Busy => {}
            DataDirState::Running(_) => {
                return wait_for_port(dir).await?.ok_or_else(|| no_port(dir));
            }
            DataDirState::Free => return Err(no_cluster(dir)),
        }
    }
}

async fn wait_for_port(dir: &Path) -> anyhow::Result<Option<ControlClient>> {
    let deadline = Instant::now() + PORT_TIMEOUT;
    loop {
        let connect = async { ControlClient::connect(&ControlPort::find(dir)?).await };
        match connect.await {
            Ok(client) => return Ok(Some(client)),
            Err(error) if error.kind() == io::ErrorKind::Unsupported => return Err(error.into()),
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                bail!(
                    "only the user who started the cluster on {} can control it: {error}",
                    dir.display()
                )
            }
            // The file is not written yet, or was left by a killed cluster.
            Err(_) if Instant::now() >= deadline => return Ok(None),
            Err(_) => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

fn no_port(dir: &Path) -> anyhow::Error {
    if EmbeddedCluster::broker_count_in(dir).is_some() {
        return anyhow!(
            "the cluster on {} has no control port: it is stopping, or is embedded in another \
             program",
            dir.display()
        );
    }
    anyhow!(
        "a single broker runs on {}, not a cluster: start one on another directory, with `milena \
         broker --brokers 3 --data DIR`",
        dir.display()
    )
}

fn no_cluster(dir: &Path) -> anyhow::Error {
    let options = match EmbeddedCluster::broker_count_in(dir) {
        Some(_) => format!("--data {}", dir.display()),
        // The directory of a single broker cannot become that of a cluster.
        None if dir.exists() => "--brokers 3 --data NEW_DIR".to_owned(),
        None => format!("--brokers 3 --data {}", dir.display()),
    };
    anyhow!("no cluster runs on {}: start one with `milena broker {options}`", dir.display())
}

fn brokers(brokers: &[ReportedBroker]) -> String {
    let columns = [
        ("BROKER", Align::Right),
        ("ADDRESS", Align::Left),
        ("STATE", Align::Left),
        ("ROLE", Align::Left),
        ("LEADERS", Align::Right),
        ("FAULTS", Align::Left),
    ];

    let rows = brokers.iter().map(|broker| {
        let role = if broker.controller { "controller" } else { "" };
        [
            broker.broker.to_string(),
            broker.address.clone(),
            format!("{}{}", broker.state, if broker.failed_disk { ", disk failed" } else { "" }),
            role.to_owned(),
            broker.leader_count.to_string(),
            broker.faults.join(", "),
        ]
    });
    table(columns, rows)
}

fn lines(brokers: &[ReportedBroker]) -> String {
    brokers.iter().map(|broker| format!("{}\n", json!(broker))).collect()
}
