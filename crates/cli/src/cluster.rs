//! The cluster that a command uses: the one of the bootstrap list, or the embedded broker of a data
//! directory.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, fs};

use anyhow::{Context as _, anyhow};
use milena_broker::config::ListenerConfig;
use milena_broker::discovery::{DataDirState, RunningBroker, StartedOrJoined};
use milena_broker::{Broker, BrokerConfig, BrokerError, EmbeddedCluster};
use tokio::sync::Mutex;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use crate::args::Global;
use crate::early_exit::EarlyExit;
use crate::settings::{Property, SettingsFile};
use crate::{data_dir, say};

/// How often to check whether the command that runs the embedded broker still runs.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The file in the data directory with the content of [`TemporaryBroker`].
const TEMPORARY_BROKER_FILE: &str = "milena-command";

/// The cluster that a command uses.
#[derive(Debug)]
pub(crate) struct Cluster {
    bootstrap: String,
    settings: SettingsFile,
    origin: Origin,
    /// The embedded broker, if this process runs it. `successor` fills this in when it takes the
    /// broker over from another command.
    own: OwnBroker,
    /// The task that takes the broker over when the other command ends.
    successor: Option<JoinHandle<()>>,
    pub(crate) early_exit: Arc<EarlyExit>,
}

type OwnBroker = Arc<Mutex<Option<Box<Broker>>>>;

#[derive(Debug, PartialEq, Eq)]
enum Origin {
    Remote,
    Started { dir: PathBuf },
    Joined { dir: PathBuf, pid: u32 },
}

impl Cluster {
    /// Connects to the cluster of `-b`, or to the embedded broker.
    ///
    /// # Errors
    /// The data directory cannot be used, or its broker does not start.
    pub(crate) async fn connect(global: &Global) -> anyhow::Result<Self> {
        let settings = global.settings.clone();
        match global.bootstrap() {
            Some(list) => Ok(Self {
                bootstrap: list.to_owned(),
                settings,
                origin: Origin::Remote,
                own: OwnBroker::default(),
                successor: None,
                early_exit: Arc::default(),
            }),
            None => Self::embedded(&global.data, settings).await,
        }
    }

    /// Connects, runs a command, and closes the cluster also if the command has failed.
    ///
    /// # Errors
    /// The first error of these steps.
    pub(crate) async fn with<T>(
        global: &Global,
        command: impl AsyncFnOnce(&Self) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let cluster = Self::connect(global).await?;
        let outcome = cluster.early_exit.run(Box::pin(command(&cluster))).await;
        let closed = cluster.close().await;
        outcome.and_then(|outcome| closed.map(|()| outcome))
    }

    /// Returns an explanation for the user if the command would use a data directory that no broker
    /// has used yet. A command that only reads prints it instead of starting a broker.
    pub(crate) fn without_data(global: &Global) -> Option<String> {
        let dir = &global.data;
        if global.bootstrap().is_some() || !DataDirState::is_unused(dir) {
            return None;
        }

        Some(format!(
            "{} has no data of the embedded broker (use --data DIR for another directory, or -b \
             HOST:PORT for a cluster)",
            dir.display()
        ))
    }

    async fn embedded(dir: &Path, mut settings: SettingsFile) -> anyhow::Result<Self> {
        let is_first_use = dir == Path::new(data_dir::DEFAULT) && !dir.exists();
        let found = start_or_join(dir).await?;
        if is_first_use {
            // Say so, because the user may have forgotten -b.
            say(&format!(
                "created {} for the embedded broker (use -b HOST:PORT for an existing cluster)",
                dir.display()
            ));
        }

        let bootstrap = found.bootstrap();
        Ok(match found {
            StartedOrJoined::Started(broker) => Self {
                bootstrap,
                settings,
                origin: Origin::Started { dir: dir.to_owned() },
                own: Arc::new(Mutex::new(Some(broker))),
                successor: None,
                early_exit: Arc::default(),
            },
            StartedOrJoined::Joined(RunningBroker { pid, local_addresses, .. }) => {
                if let Some(map) = address_map(&bootstrap, &local_addresses) {
                    settings.add_default(Property::new("milena.address.map", &map))?;
                }

                let own = OwnBroker::default();
                let take_over = take_over(dir.to_owned(), bootstrap.clone(), Arc::clone(&own));
                let origin = Origin::Joined { dir: dir.to_owned(), pid };
                Self {
                    bootstrap,
                    settings,
                    origin,
                    own,
                    successor: Some(tokio::spawn(take_over)),
                    early_exit: Arc::default(),
                }
            }
        })
    }

    /// Tells the user which cluster the command is about to change (behaviour command_31).
    ///
    /// Call this after a client has accepted the bootstrap list, because an invalid one may contain
    /// a secret.
    pub(crate) fn announce(&self) {
        let article = if self.is_remote() { "the cluster at " } else { "" };
        say(&format!("using {article}{self}"));
    }

    /// Whether this command has started the embedded broker.
    pub(crate) fn is_started(&self) -> bool {
        matches!(self.origin, Origin::Started { .. })
    }

    /// Whether the user has named the cluster with `-b` or `-F`.
    pub(crate) fn is_remote(&self) -> bool {
        self.origin == Origin::Remote
    }

    /// The bootstrap list.
    pub(crate) fn bootstrap(&self) -> &str {
        &self.bootstrap
    }

    /// The settings of `-F`.
    pub(crate) fn settings(&self) -> &SettingsFile {
        &self.settings
    }

    /// Shuts the embedded broker down, if this process runs it. Close all clients first.
    ///
    /// # Errors
    /// Acknowledged records may not be on the disk.
    pub(crate) async fn close(self) -> anyhow::Result<()> {
        if let Some(successor) = self.successor {
            successor.abort();
            // Wait, because the task may be starting a broker.
            let _ = successor.await;
        }

        let Some(broker) = self.own.lock().await.take() else { return Ok(()) };
        broker.shutdown().await.context("the embedded broker did not shut down cleanly")
    }
}

impl fmt::Display for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.origin {
            Origin::Remote => write!(f, "{}", self.bootstrap),
            Origin::Started { dir } => {
                write!(f, "the embedded broker on {} (started for this command)", dir.display())
            }
            Origin::Joined { dir, pid } => {
                write!(
                    f,
                    "the embedded broker on {} (at {}, process {pid})",
                    dir.display(),
                    self.bootstrap
                )
            }
        }
    }
}

/// Starts the embedded broker, or uses the one that already runs. If two commands start at the same
/// time, one starts the broker and the other one uses it.
///
/// The broker uses the port of the last command's broker, because other commands may still expect
/// it there.
async fn start_or_join(dir: &Path) -> anyhow::Result<StartedOrJoined> {
    if let (Some(brokers), Ok(DataDirState::Free)) =
        (EmbeddedCluster::broker_count_in(dir), DataDirState::of(dir))
    {
        return Err(anyhow!(
            "the cluster of {brokers} brokers on {0} is not running: start it with `milena broker \
             --data {0}`",
            dir.display()
        ));
    }

    data_dir::refuse_links(dir)?;
    data_dir::refuse_secured(dir)?;

    let start = async |port| {
        let mut config = BrokerConfig::new(dir);
        config.listeners = vec![ListenerConfig::loopback(port)];
        Broker::start_or_join(config).await
    };
    let last_port = TemporaryBroker::last(dir).map_or(0, |temporary| temporary.port);
    let found = match start(last_port).await {
        // The port is now used by another program.
        Err(BrokerError::Bind { .. }) => start(0).await,
        Err(error @ BrokerError::ForeignFile(_)) => {
            return Err(data_dir::foreign_file_error(&error));
        }
        found => found,
    };

    let found = found.with_context(|| {
        format!(
            "no broker on the data directory {} (use --data DIR for another directory, or -b \
             HOST:PORT for a cluster)",
            dir.display()
        )
    })?;

    if let StartedOrJoined::Started(broker) = &found {
        TemporaryBroker { port: broker.address().port() }.write(dir);
    }
    Ok(found)
}

/// Returns the `milena.address.map` for brokers that advertise other addresses than they listen on,
/// if there are any.
///
/// A broker in a container may listen on port 9092 and advertise `localhost:55012`, which is its
/// port on the host. A command inside the container cannot connect to that address.
fn address_map(bootstrap: &str, local_addresses: &[SocketAddr]) -> Option<String> {
    let mut entries = Vec::new();
    for (advertised, local) in bootstrap.split(',').zip(local_addresses) {
        let is_localhost =
            local.ip().is_loopback() && advertised == format!("localhost:{}", local.port());
        if !is_localhost && advertised != local.to_string() {
            entries.push(format!("{advertised}={local}"));
        }
    }
    (!entries.is_empty()).then(|| entries.join(","))
}

/// Describes a broker that a command runs only for its own duration. Stored in the data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TemporaryBroker {
    /// The broker's port.
    port: u16,
}

impl TemporaryBroker {
    fn last(dir: &Path) -> Option<Self> {
        let text = fs::read_to_string(dir.join(TEMPORARY_BROKER_FILE)).ok()?;
        Some(Self { port: text.trim().parse().ok()? })
    }

    /// Deletes the file, because a `milena broker` now serves the directory. Other commands must
    /// not take over from it.
    pub(crate) fn forget(dir: &Path) {
        let _ = fs::remove_file(dir.join(TEMPORARY_BROKER_FILE));
    }

    /// Ignores errors: without the file, other commands do not take over the broker, but nothing
    /// else fails.
    fn write(self, dir: &Path) {
        let _ = fs::write(dir.join(TEMPORARY_BROKER_FILE), format!("{}\n", self.port));
    }
}

/// Waits for the end of the command that runs the broker, then starts a broker at the same address,
/// so that clients find it again. It does not take over from a `milena broker`, which the user
/// starts and stops.
async fn take_over(dir: PathBuf, bootstrap: String, own: OwnBroker) {
    let port = bootstrap.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
    loop {
        sleep(POLL_INTERVAL).await;

        // Compare the port, not the process: other commands may have started and ended since the
        // last check.
        let is_temporary =
            || TemporaryBroker::last(&dir).is_some_and(|temporary| Some(temporary.port) == port);
        if !matches!(DataDirState::of(&dir), Ok(DataDirState::Free)) || !is_temporary() {
            continue;
        }

        let mut own = own.lock().await;
        match start_or_join(&dir).await {
            Ok(StartedOrJoined::Started(broker)) => {
                tracing::info!(
                    bootstrap,
                    "the command that ran the embedded broker has ended; this command now runs it"
                );
                *own = Some(broker);
                return;
            }
            Ok(StartedOrJoined::Joined(_)) => {}
            Err(error) => tracing::warn!("cannot take over the embedded broker: {error:#}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_port_is_stored_in_the_data_directory() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(TemporaryBroker::last(dir.path()), None);
        let temporary = TemporaryBroker { port: 40_000 };
        temporary.write(dir.path());
        assert_eq!(TemporaryBroker::last(dir.path()), Some(temporary));
        TemporaryBroker::forget(dir.path());
        assert_eq!(TemporaryBroker::last(dir.path()), None);
    }
}
