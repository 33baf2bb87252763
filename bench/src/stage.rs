//! The cluster of three brokers for the benchmarks: Apache Kafka, or brokers embedded in this process.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use clap::ValueEnum;
use milena_broker::{EmbeddedCluster, FaultGuard};
use milena_interop::RealKafka;
use tempfile::TempDir;
use tokio::runtime::Runtime;

use crate::PortDown;

/// broker.session.timeout.ms of Kafka: the time until a dead broker loses its leaderships.
const SESSION_TIMEOUT: Duration = Duration::from_secs(9);

/// The kind of cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum ClusterKind {
    /// Apache Kafka 4.4.0 with three brokers.
    Real,
    /// The embedded cluster on disk, with Kafka's session timeout.
    Embedded,
}

/// A running cluster of three brokers, with ids from 1 to 3.
#[derive(Debug)]
pub struct Stage(RunningCluster);

#[derive(Debug)]
enum RunningCluster {
    Real(RealKafka),
    Embedded { cluster: EmbeddedCluster, runtime: Runtime, _data: TempDir },
}

/// A host that is down. Dropping it brings the host up again.
#[derive(Debug)]
pub struct HostDown<'a> {
    stage: &'a Stage,
    id: i32,
    /// When the host began to lose all packets.
    pub since: Instant,
    packets: Option<PacketLoss>,
}

#[derive(Debug)]
enum PacketLoss {
    Port { _guard: PortDown },
    BlackHole { _guard: FaultGuard },
}

impl ClusterKind {
    /// The name for the heading of a table.
    #[must_use]
    pub fn describe(self) -> &'static str {
        match self {
            Self::Real => "a real Apache Kafka 4.4.0, three brokers",
            Self::Embedded => "the embedded cluster, three brokers, session timeout 9 s",
        }
    }
}

impl Stage {
    /// Starts the cluster.
    ///
    /// # Errors
    /// The cluster does not start, or the system cannot simulate a dead host.
    pub fn start(kind: ClusterKind) -> Result<Self> {
        match kind {
            ClusterKind::Real => {
                PortDown::check()?;
                // The same JVM settings as for the other clients.
                Ok(Self(RunningCluster::Real(RealKafka::builder().brokers(3).jvm(&["-Xmx512m"]).start()?)))
            }
            ClusterKind::Embedded => {
                let runtime = tokio::runtime::Builder::new_multi_thread()
                    .worker_threads(2)
                    .enable_all()
                    .build()
                    .context("a tokio runtime")?;
                let data = tempfile::tempdir().context("cannot create a folder for the cluster")?;
                let builder =
                    EmbeddedCluster::builder().data_dir(data.path()).session_timeout(SESSION_TIMEOUT);
                let cluster = runtime.block_on(builder.start()).context("starting the embedded cluster")?;
                Ok(Self(RunningCluster::Embedded { cluster, runtime, _data: data }))
            }
        }
    }

    /// The addresses of the three brokers, sorted by id.
    #[must_use]
    pub fn bootstrap(&self) -> String {
        match &self.0 {
            RunningCluster::Real(kafka) => kafka.bootstrap(),
            RunningCluster::Embedded { cluster, .. } => cluster.bootstrap(),
        }
    }

    /// Simulates a dead host: packets are lost, and the broker's process is stopped.
    ///
    /// # Errors
    /// The system does not support this. The error says why.
    pub fn host_down(&self, id: i32) -> Result<HostDown<'_>> {
        let packets = match &self.0 {
            RunningCluster::Real(kafka) => {
                PacketLoss::Port { _guard: PortDown::new(kafka.port(broker_number(id)?))? }
            }
            RunningCluster::Embedded { cluster, runtime, .. } => {
                let _inside = runtime.enter();
                PacketLoss::BlackHole { _guard: cluster.black_hole(id)? }
            }
        };
        let down = HostDown { stage: self, id, since: Instant::now(), packets: Some(packets) };
        match &self.0 {
            RunningCluster::Real(kafka) => kafka.pause(broker_number(id)?)?,
            RunningCluster::Embedded { cluster, .. } => cluster.pause(id)?,
        }
        Ok(down)
    }

    fn resume(&self, id: i32) -> Result<()> {
        match &self.0 {
            RunningCluster::Real(kafka) => kafka.resume(broker_number(id)?),
            RunningCluster::Embedded { cluster, .. } => Ok(cluster.resume(id)?),
        }
    }
}

impl Drop for HostDown<'_> {
    fn drop(&mut self) {
        // Restore the network first, as if a cable was connected again.
        drop(self.packets.take());
        if let Err(error) = self.stage.resume(self.id) {
            eprintln!("broker {} cannot be resumed: {error:#}", self.id);
        }
    }
}

fn broker_number(id: i32) -> Result<usize> {
    usize::try_from(id).context("a negative broker id")
}
