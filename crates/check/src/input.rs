//! [`Input`]: where the program's work comes from.

use std::convert::Infallible;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Context as _;
use milena_broker::internal::ClientTraffic;
use parking_lot::Mutex;
use tokio::time::sleep;

use super::feed::Feed;
use super::process::{ChildProcess, CommandFailure, Environment, Output};
use crate::error::usage_error;

/// How often the ids of `--drive` are read, and how soon that command is restarted.
const DRIVE_INTERVAL: Duration = Duration::from_millis(100);
/// The number of copies of `--drive` that run side by side. The usual script sends one request at a
/// time. The program would then never have two records in a batch, and a mistake with a batch that
/// fails only in part could not show.
const DRIVE_COPIES: usize = 6;

pub(super) enum Input {
    Feed(Feed),
    Drive(RequestDriver),
    /// The program is a plain producer.
    None,
}

impl Input {
    pub(super) fn feed(&self) -> Option<&Feed> {
        if let Self::Feed(feed) = self { Some(feed) } else { None }
    }

    /// Whether no more input will arrive.
    pub(super) fn is_exhausted(&self) -> bool {
        match self {
            Self::Feed(feed) => feed.written() == feed.total(),
            Self::Drive(driver) => driver.is_stopped(),
            Self::None => true,
        }
    }

    /// A number that grows when a program that has just been started begins to work.
    pub(super) fn activity(&self, traffic: &ClientTraffic) -> u64 {
        match self {
            Self::Feed(feed) => {
                traffic.positions.keys().filter(|(topic, _)| feed.has_topic(topic)).count() as u64
            }
            Self::Drive(driver) => driver.accepted() as u64,
            Self::None => traffic.requests.writes + traffic.positions.len() as u64,
        }
    }

    /// The fed partitions from which the program has not fetched since its last start.
    pub(super) fn unread_partitions(&self, traffic: &ClientTraffic) -> Vec<String> {
        let partitions = self.feed().into_iter().flat_map(Feed::partitions);
        let unread =
            partitions.filter(|partition| !traffic.positions.contains_key(&partition.name));
        unread.map(|partition| format!("{}-{}", partition.name.0, partition.name.1)).collect()
    }

    /// Delivers the input. Returns only with an error.
    pub(super) async fn deliver(
        &self,
        environment: &Environment,
        log: &Output,
    ) -> anyhow::Result<Infallible> {
        match self {
            Self::Feed(feed) => {
                feed.wait_for_writers().await.context("cannot write the lines of --feed")?;
            }
            Self::Drive(driver) => driver.run(environment, log).await.context("--drive failed")?,
            Self::None => {}
        }
        std::future::pending().await
    }
}

/// Runs the command of `--drive`, and collects the ids of the requests that the program has
/// accepted.
pub(super) struct RequestDriver {
    script: String,
    pub(super) ids: Mutex<Vec<String>>,
    is_stopped: AtomicBool,
}

impl RequestDriver {
    pub(super) fn new(script: String) -> Self {
        Self { script, ids: Mutex::default(), is_stopped: AtomicBool::new(false) }
    }

    pub(super) fn accepted(&self) -> usize {
        self.ids.lock().len()
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.is_stopped.load(Ordering::Relaxed)
    }

    /// Ends the command. No id is added after this call.
    pub(super) fn stop(&self) {
        self.is_stopped.store(true, Ordering::Relaxed);
    }

    async fn run(&self, environment: &Environment, log: &Output) -> anyhow::Result<()> {
        let start_copy = || {
            let output = Output::captured();
            let child = ChildProcess::spawn(environment.shell(&self.script), &output, log)?;
            anyhow::Ok((child, output))
        };
        let mut copies = (0..DRIVE_COPIES).map(|_| start_copy()).collect::<Result<Vec<_>, _>>()?;

        loop {
            sleep(DRIVE_INTERVAL).await;
            if self.is_stopped() {
                return Ok(());
            }

            for (child, output) in &mut copies {
                // The status is taken before the lines, so that the last ids of a copy that has
                // ended are not lost.
                let exit = child.exit_status();
                self.ids.lock().extend(output.take_lines()?);
                if let Some(status) = exit {
                    let failure = CommandFailure { status, errors: log.tail() };
                    if failure.is_unknown_command() {
                        return Err(usage_error(failure));
                    }
                    (*child, *output) = start_copy()?;
                }
            }
        }
    }
}
