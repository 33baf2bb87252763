//! `milena cluster`: sends a command to a running cluster through its control socket.

mod control;
#[cfg(unix)]
mod executor;
#[cfg(unix)]
mod journal;
mod server;

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, anyhow};
use milena_broker::{DataDirState, EmbeddedCluster};
use milena_ui::control::{ControlResponse, ReportedBroker};
use serde_json::{Value, json};

pub(crate) use control::{SocketFiles, short_dir};
pub(crate) use server::ControlServer;

use crate::args::{ClusterArgs, ClusterCommand, Global};
use crate::output::{Align, Sink, table};
use crate::{Outcome, os, say};

/// How long a `milena broker` may need to lock its directory, or to open its socket after the brokers have started.
const SOCKET_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub(crate) async fn run(global: &Global, args: ClusterArgs) -> anyhow::Result<Outcome> {
    let (dir, command, limit) = (global.data.clone(), args.command, Duration::from_millis(args.timeout));
    let mut asked = json!(command);
    if let Some(millis) = args.duration {
        asked["for_ms"] = millis.into();
    }
    let asking = tokio::task::spawn_blocking(move || ask(&dir, &asked));
    // The waiting thread does not prevent the process from ending.
    let response = tokio::time::timeout(limit, asking).await.map_err(|_| {
        anyhow!(
            "the cluster on {} has not answered for {limit:?}: it may still be starting, or running the command. \
             `milena cluster status` shows whether it answers at all, and --timeout lets it take longer",
            global.data.display()
        )
    })???;
    if let Some(error) = response.error {
        return Err(anyhow!(error));
    }
    if let Some(note) = response.note {
        say(&note);
    }
    if let ClusterCommand::Status { json } = command {
        let text = if json { lines(&response.brokers) } else { brokers(&response.brokers) };
        let mut out = Sink::stdout();
        out.print(|out| out.write_all(text.as_bytes()))?;
        out.flush()?;
    }
    Ok(Outcome::Done)
}

/// Sends a command and waits for the response. Blocks: a clean shutdown of a broker may take long.
fn ask(dir: &Path, command: &Value) -> anyhow::Result<ControlResponse> {
    let Some(socket) = wait_for_cluster(dir)? else {
        if EmbeddedCluster::broker_count_in(dir).is_some() {
            return Err(anyhow!(
                "the cluster on {} has no control socket: it is stopping, or runs in a program of its own",
                dir.display()
            ));
        }
        return Err(anyhow!(
            "a single broker runs on {}, not a cluster: start one on another directory, with `milena broker \
             --brokers 3 --data DIR`",
            dir.display()
        ));
    };
    let asking = || format!("asking the cluster on {} (socket {})", dir.display(), socket.display());
    let mut stream = os::connect_socket(&socket).with_context(asking)?;
    let mut line = serde_json::to_string(command)?;
    line.push('\n');
    stream.write_all(line.as_bytes()).with_context(asking)?;
    let mut response = String::new();
    BufReader::new(stream).read_line(&mut response).with_context(asking)?;
    if response.is_empty() {
        return Err(anyhow!("the cluster on {} has ended before it answered", dir.display()));
    }
    serde_json::from_str(&response).with_context(asking)
}

/// Waits for brokers that are starting. Returns their control socket, if they have one.
fn wait_for_cluster(dir: &Path) -> anyhow::Result<Option<PathBuf>> {
    loop {
        // The socket comes first: a cluster in memory has no lock, and a check of the lock can disturb a broker that starts.
        if let Some(socket) = wait_for_socket(dir) {
            return Ok(Some(socket));
        }
        match DataDirState::of(dir)? {
            DataDirState::Busy => {}
            DataDirState::Running(_) => return Ok(wait_for_socket(dir).or_else(|| SocketFiles::find(dir))),
            DataDirState::Free => return Err(no_cluster(dir)),
        }
    }
}

fn wait_for_socket(dir: &Path) -> Option<PathBuf> {
    let deadline = Instant::now() + SOCKET_TIMEOUT;
    loop {
        // The socket of a killed cluster refuses connections.
        let socket = SocketFiles::find(dir).filter(|socket| os::connect_socket(socket).is_ok());
        if socket.is_some() || Instant::now() >= deadline {
            return socket;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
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
        ("LEADS", Align::Right),
        ("FAULTS", Align::Left),
    ];
    let rows = brokers.iter().map(|broker| {
        let role = if broker.controller { "controller" } else { "" };
        [
            broker.broker.to_string(),
            broker.address.clone(),
            format!("{}{}", broker.state, if broker.failed_disk { ", disk failed" } else { "" }),
            role.to_owned(),
            broker.leads.to_string(),
            broker.faults.join(", "),
        ]
    });
    table(columns, rows)
}

fn lines(brokers: &[ReportedBroker]) -> String {
    brokers.iter().map(|broker| format!("{}\n", json!(broker))).collect()
}
