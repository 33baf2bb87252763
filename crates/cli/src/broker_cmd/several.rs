//! `milena broker --brokers N`: a cluster in the foreground.

use std::io::{self, IsTerminal as _};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use milena_broker::{BrokerError, ClusterError, EmbeddedCluster};
use milena_protocol::ErrorCode;
use milena_schemas::server::{ClusterBuilderExt as _, ClusterExt as _};
use tokio::runtime::Handle;

use super::{BrokerSetup, MetricsPage, TopicCounts, port_error, topic_error, try_ports};
use crate::args::{BrokerArgs, Global};
use crate::cluster::TemporaryBroker;
use crate::control::{ControlServer, Executor, serve_stdio};
use crate::output::print;
use crate::signals::Stop;
use crate::{Outcome, say, usage_error};

pub(super) async fn run(
    global: &Global,
    args: &BrokerArgs,
    setup: BrokerSetup,
    brokers: i32,
    stop: &Stop,
    page: &MetricsPage,
) -> anyhow::Result<Outcome> {
    let dir = &global.data;
    if args.memory && args.secured && !args.stdio {
        return Err(usage_error(
            "--secured writes the passwords into the data directory: omit --memory",
        ));
    }

    let cluster = tokio::select! {
        started = start(global, args, setup, brokers) => Arc::new(started?),
        () = stop.first_signal() => return Ok(Outcome::Done),
    };

    let executor = Executor::new(&cluster, args.fsync);
    let control = if args.memory {
        None
    } else {
        TemporaryBroker::forget(dir);
        let started = ControlServer::start(dir, Arc::clone(&executor)).await;
        Some(
            started
                .with_context(|| format!("no control port for the cluster on {}", dir.display()))?,
        )
    };

    let served = if args.stdio {
        cluster.start_journal();
        tokio::select! {
            served = serve_stdio(executor) => {
                served.context("cannot serve standard input and output")
            }
            () = page.serve_until(stop, || cluster.metrics()) => Ok(()),
        }
    } else {
        let printed = print_address(dir, args, &cluster);
        if printed.is_ok() {
            page.serve_until(stop, || cluster.metrics()).await;
        }
        printed
    };
    drop(control);

    // Skip the clean shutdown of a cluster in memory. There is no data to save, and it would only
    // delay each test that waits for its cluster to end.
    if !args.memory {
        tokio::select! {
            closed = close(cluster) => closed.context("the brokers did not shut down cleanly")?,
            () = stop.second_signal() => return Ok(Outcome::Interrupted),
        }
    }
    served.map(|()| Outcome::Done)
}

fn print_address(dir: &Path, args: &BrokerArgs, cluster: &EmbeddedCluster) -> anyhow::Result<()> {
    let bootstrap = cluster.bootstrap();
    let registry = cluster.schema_registry_url().map(|url| format!("{url}\n")).unwrap_or_default();
    print(&format!("{bootstrap}\n{registry}"))?;

    if io::stderr().is_terminal() {
        let data = if args.memory { "its memory".to_owned() } else { dir.display().to_string() };
        say(&format!("the cluster serves {data} at {bootstrap}; Ctrl-C stops it"));
    }
    if cluster.ca_pem().is_some() {
        say(&format!(
            "clients log in with -F {0}/client.properties or -F {0}/admin.properties",
            dir.display()
        ));
    }
    Ok(())
}

async fn start(
    global: &Global,
    args: &BrokerArgs,
    mut setup: BrokerSetup,
    brokers: i32,
) -> anyhow::Result<EmbeddedCluster> {
    let mut builder =
        setup.configure(EmbeddedCluster::builder().runtime(Handle::current()), args, brokers)?;
    if !args.memory {
        builder = builder.data_dir(&global.data);
    }
    if args.secured {
        builder = builder.secured();
    }
    if let Some(port) = args.schema_registry {
        builder = builder.schema_registry_at(port);
    }

    let first = setup.addresses.first;
    // With port 0 the system chooses all ports. If there are not enough ports after the first one,
    // the cluster reports it.
    let address_of = |port_shift: i32| {
        if first.port() == 0 {
            return None;
        }
        let port = first.port().checked_add(port_shift.try_into().ok()?)?;
        Some(SocketAddr::new(first.ip(), port))
    };
    if !setup.addresses.has_listeners && !args.memory {
        try_ports(&global.data, (0..brokers).map_while(address_of))?;
    }

    let cluster = builder.start().await.map_err(|error| match error {
        ClusterError::Cluster(BrokerError::InvalidConfig(_))
        | ClusterError::Broker { source: BrokerError::InvalidConfig(_), .. } => usage_error(error),
        ClusterError::Broker { source: BrokerError::Bind { .. }, .. } => port_error(&error),
        ClusterError::Cluster(BrokerError::Bind { .. }) => {
            anyhow!("{error}: choose another port for --schema-registry (0 lets the system choose)")
        }
        ClusterError::Cluster(BrokerError::ForeignFile(_)) => {
            crate::data_dir::foreign_file_error(&error)
        }
        error => error.into(),
    })?;

    for topic in &args.topics {
        let TopicCounts { partitions, replicas } = TopicCounts::of(topic);
        match cluster.create_topic(&topic.name, partitions, replicas).await {
            Ok(()) | Err(ClusterError::Refused { code: ErrorCode::TOPIC_ALREADY_EXISTS, .. }) => {}
            Err(error) => {
                cluster.shutdown().await?;
                let is_refused = matches!(error, ClusterError::Refused { .. });
                return Err(topic_error(topic, &error, is_refused));
            }
        }
    }

    setup.report_ignored();
    Ok(cluster)
}

async fn close(cluster: Arc<EmbeddedCluster>) -> anyhow::Result<()> {
    // Wait for the cancelled control commands, which still use the cluster.
    let mut cluster = cluster;
    let cluster = loop {
        match Arc::try_unwrap(cluster) {
            Ok(cluster) => break cluster,
            Err(shared) => cluster = shared,
        }
        tokio::time::sleep(Duration::from_millis(1)).await;
    };

    // Heal all faults, because a broker that cannot reach the others cannot shut down cleanly.
    cluster.heal_all();
    Ok(cluster.shutdown().await?)
}
