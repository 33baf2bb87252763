//! `milena broker --brokers N`: a cluster in the foreground.

use std::io::{self, IsTerminal as _, Write as _};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use milena_broker::{BrokerConfig, BrokerError, ClusterError, EmbeddedCluster};
use milena_protocol::ErrorCode;
use tokio::runtime::Handle;

use super::{MetricsPage, counts, port_error, resolve, topic_error, try_ports};
use crate::args::{BrokerArgs, Global};
use crate::cluster::Lent;
use crate::cluster_cmd::ControlServer;
use crate::output::Sink;
use crate::signals::Stop;
use crate::{Outcome, say, usage_error};

/// A setting of the cluster, not of a single broker.
const SESSION_TIMEOUT: &str = "broker.session.timeout.ms";

pub(super) async fn run(
    global: &Global,
    args: &BrokerArgs,
    brokers: i32,
    stop: &Stop,
    page: &MetricsPage,
) -> anyhow::Result<Outcome> {
    let dir = &global.data;
    if args.memory && args.secured {
        return Err(usage_error(
            "--secured writes the passwords into the data directory: leave --memory out",
        ));
    }
    let cluster = tokio::select! {
        started = start(global, args, brokers, page) => Arc::new(started?),
        () = stop.asked(1) => return Ok(Outcome::Done),
    };
    let control = if args.memory {
        None
    } else {
        Lent::forget(dir);
        let started = ControlServer::start(dir, &cluster, args.fsync);
        Some(started.with_context(|| format!("no control socket for the cluster on {}", dir.display()))?)
    };
    let mut out = Sink::stdout();
    let bootstrap = cluster.bootstrap();
    let printed = out.print(|out| writeln!(out, "{bootstrap}")).and_then(|_| out.flush());
    if io::stderr().is_terminal() {
        let data = if args.memory { "its memory".to_owned() } else { dir.display().to_string() };
        say(&format!("the cluster serves {data} at {bootstrap}; Ctrl-C ends it"));
    }
    if cluster.ca_pem().is_some() {
        say(&format!(
            "clients log in with -F {0}/client.properties or -F {0}/admin.properties",
            dir.display()
        ));
    }
    if printed.is_ok() {
        page.serve_until(stop, || cluster.metrics()).await;
    }
    drop(control);
    tokio::select! {
        closed = close(cluster) => closed.context("the brokers did not shut down cleanly")?,
        () = stop.asked(2) => return Ok(Outcome::Interrupted),
    }
    printed?;
    Ok(Outcome::Done)
}

async fn start(
    global: &Global,
    args: &BrokerArgs,
    brokers: i32,
    page: &MetricsPage,
) -> anyhow::Result<EmbeddedCluster> {
    let first = resolve(&args.host, args.port).await?;
    let mut builder = EmbeddedCluster::builder().runtime(Handle::current()).brokers(brokers).listen(first);
    if !args.memory {
        builder = builder.data_dir(&global.data);
    }
    if let Some(host) = args.advertised_host(first) {
        builder = builder.advertised_host(host);
    }
    if args.secured {
        builder = builder.secured();
    }
    let has_listeners = args.properties.iter().any(|property| property.key == "listeners");
    let mut unused = BrokerConfig::new(&global.data);
    for property in &args.properties {
        let (key, value) = (&property.key, &property.value);
        match key.as_str() {
            SESSION_TIMEOUT => {
                let millis = value.parse().ok().filter(|millis| *millis > 0).map(Duration::from_millis);
                let expected = || usage_error(format!("`{key}={value}`: expected milliseconds, 1 or more"));
                builder = builder.session_timeout(millis.ok_or_else(expected)?);
            }
            "node.id" | "broker.id" => {
                return Err(usage_error(format!("`{key}`: with --brokers they are numbered from 1")));
            }
            "advertised.listeners" if !has_listeners => {
                return Err(usage_error(format!(
                    "`{key}` needs `listeners`: set that first, or use --advertise"
                )));
            }
            _ => unused.set(key, value).map_err(usage_error)?,
        }
    }
    // With port 0 the system chooses all ports. If there are not enough ports after the first one, the cluster reports it.
    let port_of =
        |further: i32| Some(first.port()).filter(|port| *port != 0)?.checked_add(further.try_into().ok()?);
    let port = |further| port_of(further).map(|port| SocketAddr::new(first.ip(), port));
    if !has_listeners && !args.memory {
        try_ports(&global.data, (0..brokers).map_while(port))?;
    }
    let (fsync, settings) = (args.fsync, args.properties.clone());
    let receiver = page.receiver();
    let configure = move |config: &mut BrokerConfig| {
        config.fsync = fsync;
        config.telemetry_receiver.clone_from(&receiver);
        for property in settings.iter().filter(|property| property.key != SESSION_TIMEOUT) {
            // Ignore the result: the setting was already checked above.
            let _ = config.set(&property.key, &property.value);
        }
        if has_listeners {
            shift_ports(config);
        }
    };
    let cluster = builder.configure(configure).start().await.map_err(|error| match error {
        ClusterError::Cluster(BrokerError::InvalidConfig(_))
        | ClusterError::Broker { source: BrokerError::InvalidConfig(_), .. } => usage_error(error),
        ClusterError::Broker { source: BrokerError::Bind { .. }, .. } => port_error(&error),
        ClusterError::Cluster(BrokerError::ForeignFile(_)) => crate::data_dir::foreign_file_error(&error),
        error => error.into(),
    })?;
    for topic in &args.topics {
        let (partitions, replicas) = counts(topic);
        match cluster.create_topic(&topic.name, partitions, replicas).await {
            Ok(()) | Err(ClusterError::Refused { code: ErrorCode::TOPIC_ALREADY_EXISTS, .. }) => {}
            Err(error) => {
                cluster.shutdown().await?;
                return Err(topic_error(topic, &error));
            }
        }
    }
    Ok(cluster)
}

/// Gives broker 2 the ports after those of broker 1, and so on.
fn shift_ports(config: &mut BrokerConfig) {
    let further = u16::try_from(config.node_id - 1).unwrap_or(0);
    for listener in &mut config.listeners {
        if listener.bind.port() != 0 {
            listener.bind.set_port(listener.bind.port().saturating_add(further));
        }
        listener.advertised_port = listener.advertised_port.map(|port| port.saturating_add(further));
    }
}

async fn close(cluster: Arc<EmbeddedCluster>) -> anyhow::Result<()> {
    // Heal all faults, because a broker that cannot reach the others cannot shut down cleanly.
    cluster.heal_all();
    // Wait for control commands that are still running and use the cluster.
    let mut cluster = cluster;
    let cluster = loop {
        match Arc::try_unwrap(cluster) {
            Ok(cluster) => break cluster,
            Err(shared) => cluster = shared,
        }
        tokio::time::sleep(Duration::from_millis(1)).await;
    };
    Ok(cluster.shutdown().await?)
}
