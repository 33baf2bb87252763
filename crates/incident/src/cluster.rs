//! [`IncidentCluster`]: the cluster for the incident, and the fault that stops a broker's host.

use std::io;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, anyhow};
use milena::Admin;
use milena::admin::{NewTopic, PerItem};
use milena_broker::{EmbeddedCluster, FaultGuard};
use milena_protocol::ErrorCode;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::args::IncidentArgs;
use crate::time_line::Event;

/// How many partitions each broker leads.
const LED_BY_EACH: usize = 2;
/// The maximum number of brokers that get partitions of the topic. More do not change the result.
const MAX_BROKERS: usize = 50;
/// zookeeper.session.timeout.ms of Kafka 0.8. (Today's broker.session.timeout.ms is 9 s.)
const SESSION_TIMEOUT: Duration = Duration::from_secs(6);
/// The timeout for metadata and for creating the topic.
const ADMIN_TIMEOUT: Duration = Duration::from_secs(30);

/// The cluster for the incident.
#[derive(Debug)]
pub struct IncidentCluster(Cluster);

#[derive(Debug)]
enum Cluster {
    Embedded(Box<Embedded>),
    Remote(Box<Remote>),
}

#[derive(Debug)]
struct Embedded {
    cluster: EmbeddedCluster,
    admin: Admin,
    black_hole: Option<FaultGuard>,
}

#[derive(Debug)]
struct Remote {
    bootstrap: String,
    fault: String,
    heal: Option<String>,
    admin: Admin,
    /// The topic, if this run has created it and must delete it.
    made_topic: Option<String>,
    has_injected_fault: bool,
    /// The process of the fault command while it runs.
    fault_command: Running,
}

/// The id of a running command, which is also the id of its process group.
type Running = Arc<Mutex<Option<u32>>>;

impl IncidentCluster {
    /// Starts three embedded brokers, and creates the topic.
    ///
    /// # Errors
    /// The brokers do not start, or the topic cannot be created.
    pub async fn embedded(args: &IncidentArgs) -> anyhow::Result<Self> {
        Ok(Self(Cluster::Embedded(Embedded::open(args).await?)))
    }

    /// The client for [`remote`](Self::remote).
    ///
    /// # Errors
    /// `bootstrap` is invalid.
    pub fn remote_admin(bootstrap: &str) -> milena::Result<Admin> {
        Admin::builder(bootstrap).timeout(ADMIN_TIMEOUT).all_topics().build()
    }

    /// Connects to a cluster, and creates the topic. `fault` is the shell command that stops a
    /// host.
    ///
    /// # Errors
    /// The cluster is not available, or the topic cannot be created.
    pub async fn remote(
        admin: Admin,
        bootstrap: &str,
        fault: &str,
        args: &IncidentArgs,
    ) -> anyhow::Result<Self> {
        Ok(Self(Cluster::Remote(Remote::open(admin, bootstrap, fault, args).await?)))
    }

    /// The bootstrap servers for both producers.
    pub(crate) fn bootstrap(&self) -> String {
        match &self.0 {
            Cluster::Embedded(embedded) => embedded.cluster.bootstrap(),
            Cluster::Remote(cluster) => cluster.bootstrap.clone(),
        }
    }

    /// A description of the cluster for the output.
    pub(crate) fn describe(&self, args: &IncidentArgs) -> String {
        match &self.0 {
            Cluster::Embedded(_) => {
                let session = args.scaled(SESSION_TIMEOUT);
                format!("three embedded brokers, whose sessions end after {session:?}")
            }
            Cluster::Remote(cluster) => cluster.bootstrap.clone(),
        }
    }

    /// Stops the host of a broker. Returns a description for the output. If the command fails,
    /// sends an event.
    ///
    /// # Errors
    /// No broker is running.
    pub(crate) fn inject_fault(&mut self, events: mpsc::Sender<Event>) -> anyhow::Result<String> {
        match &mut self.0 {
            Cluster::Embedded(cluster) => cluster.inject_fault(),
            Cluster::Remote(cluster) => {
                cluster.has_injected_fault = true;
                let began = Instant::now();
                let started = start(&cluster.fault);

                // Store the process before the first `await`, so that `close` can always stop it.
                *cluster.fault_command.lock() = started.as_ref().ok().map(Child::id);
                let running = cluster.fault_command.clone();
                let text = format!("FAULT: a host dies by `{}`", cluster.fault);

                tokio::spawn(async move {
                    let outcome = match started {
                        Ok(command) => wait_for(command).await.map(|()| began.elapsed()),
                        Err(error) => Err(error),
                    };
                    running.lock().take();

                    let outcome = outcome.map_err(|error| format!("--fault: {error:#}"));
                    // Ignore the error: the receiver may already be gone.
                    let _ = events.send(Event::FaultCommandEnded(outcome)).await;
                });
                Ok(text)
            }
        }
    }

    /// Ends the fault, and deletes the topic if this run has created it. Calls `warn` if the topic
    /// stays.
    ///
    /// # Errors
    /// The fault may still be active.
    pub async fn close(self, warn: fn(&str)) -> anyhow::Result<()> {
        match self.0 {
            // The embedded cluster needs no clean shutdown.
            Cluster::Embedded(cluster) => {
                cluster.admin.close().await;
                Ok(())
            }
            Cluster::Remote(cluster) => cluster.close(warn).await,
        }
    }
}

impl Embedded {
    async fn open(args: &IncidentArgs) -> anyhow::Result<Box<Self>> {
        let builder =
            EmbeddedCluster::builder().brokers(3).session_timeout(args.scaled(SESSION_TIMEOUT));
        let cluster = builder.start().await.context("the embedded cluster failed to start")?;

        let admin = Admin::builder(cluster.bootstrap()).timeout(ADMIN_TIMEOUT).build()?;
        make_topic(&admin, &cluster.broker_ids(), &args.topic).await?;
        Ok(Box::new(Self { cluster, admin, black_hole: None }))
    }

    /// Selects a broker that is not the controller, so that the new leaders are elected as fast as
    /// possible.
    fn inject_fault(&mut self) -> anyhow::Result<String> {
        let controller = self.cluster.controller();
        let ids = self.cluster.running();
        let id = ids
            .into_iter()
            .rfind(|id| Some(*id) != controller)
            .ok_or_else(|| anyhow!("no broker runs"))?;

        self.black_hole = Some(self.cluster.black_hole(id)?);
        Ok(format!("FAULT: the host of broker {id} dies; it answers nothing, not even with a RST"))
    }
}

impl Remote {
    async fn open(
        admin: Admin,
        bootstrap: &str,
        fault: &str,
        args: &IncidentArgs,
    ) -> anyhow::Result<Box<Self>> {
        let metadata = admin.metadata();
        drop(metadata.refresh());
        let view = timeout(ADMIN_TIMEOUT, metadata.changed(0)).await;
        let view = view.map_err(|_| {
            anyhow!("no broker of {bootstrap} has returned metadata within {ADMIN_TIMEOUT:?}")
        })?;
        let brokers: Vec<i32> =
            view.cluster.nodes().map(|node| node.id).take(MAX_BROKERS).collect();

        let is_new = make_topic(&admin, &brokers, &args.topic).await?;
        let made_topic = is_new.then(|| args.topic.clone());

        Ok(Box::new(Self {
            bootstrap: bootstrap.to_owned(),
            fault: fault.to_owned(),
            heal: args.heal.clone(),
            admin,
            made_topic,
            has_injected_fault: false,
            fault_command: Running::default(),
        }))
    }

    async fn close(self, warn: fn(&str)) -> anyhow::Result<()> {
        // Stop the fault command first, so that it cannot cause the fault after the repair.
        if let Some(leader) = self.fault_command.lock().take() {
            end_process_group(leader);
        }

        let healed = match &self.heal {
            Some(command) if self.has_injected_fault => match start(command) {
                Ok(command) => wait_for(command).await,
                Err(error) => Err(error),
            },
            _ => Ok(()),
        };

        if let Some(topic) = self.made_topic {
            let deleted = self.admin.delete_topics([&topic]).await.and_then(PerItem::all);
            if let Err(error) = deleted {
                warn(&format!("cannot delete topic {topic}: {error}"));
            }
        }

        self.admin.close().await;
        healed.context("--heal: the host may still be dead")
    }
}

/// Creates the topic. Returns false if it already exists.
async fn make_topic(admin: &Admin, brokers: &[i32], name: &str) -> anyhow::Result<bool> {
    let topic = NewTopic::new(name).assignments(ring(brokers));
    match admin.create_topic(topic).await {
        Ok(_) => Ok(true),
        Err(error) if error.code() == Some(ErrorCode::TOPIC_ALREADY_EXISTS) => Ok(false),
        Err(error) => Err(error).context(format!("topic {name}")),
    }
}

/// The replicas of each partition: a broker and the next one. So there is always a broker whose
/// partitions have no replica on the dead host. Records for the other partitions wait, and delay
/// all later responses of their broker.
fn ring(brokers: &[i32]) -> Vec<Vec<i32>> {
    let next = brokers.iter().cycle().skip(1);
    let pairs = brokers.iter().zip(next);
    let replicas: Vec<Vec<i32>> = pairs
        .map(|(leader, next)| if leader == next { vec![*leader] } else { vec![*leader, *next] })
        .collect();
    replicas.iter().cycle().take(replicas.len() * LED_BY_EACH).cloned().collect()
}

/// Starts a shell command in its own process group, so that Ctrl-C stops only this program. Its
/// output goes to standard error.
fn start(command: &str) -> anyhow::Result<Child> {
    let mut shell = Command::new("sh");
    shell.arg("-c").arg(command).stdin(Stdio::null()).stdout(io::stderr());
    #[cfg(unix)]
    std::os::unix::process::CommandExt::process_group(&mut shell, 0);
    shell.spawn().with_context(|| format!("cannot run `{command}`"))
}

#[cfg(unix)]
fn end_process_group(leader: u32) {
    if let Some(leader) = rustix::process::Pid::from_raw(leader.cast_signed()) {
        let _ended_already =
            rustix::process::kill_process_group(leader, rustix::process::Signal::TERM);
    }
}

#[cfg(not(unix))]
fn end_process_group(_leader: u32) {}

async fn wait_for(mut command: Child) -> anyhow::Result<()> {
    let status = tokio::task::spawn_blocking(move || command.wait()).await;
    let status = status.context("cannot wait for the command")??;
    if status.success() { Ok(()) } else { Err(anyhow!("the command failed: {status}")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_are_a_ring() {
        assert_eq!(ring(&[1, 2, 3]), [[1, 2], [2, 3], [3, 1], [1, 2], [2, 3], [3, 1]]);
        assert_eq!(ring(&[7]), [[7], [7]]);
    }
}
