//! `milena broker`: runs a broker until it is stopped. The module `several` runs a cluster.

mod broker_settings;
pub(crate) mod container;
mod image_variables;
mod jaas_file;
mod metrics_page;
mod pushed_metrics;
mod setup;
mod several;
mod unknown_settings;

use std::io::{self, IsTerminal as _, Write as _};
use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Context as _, anyhow};
use milena_broker::config::DEFAULT_LISTENER;
use milena_broker::discovery::DataDirState;
use milena_broker::{Broker, BrokerConfig, BrokerError, EmbeddedCluster};
use milena_protocol::ErrorCode;

use self::image_variables::ImageVariables;
use self::metrics_page::MetricsPage;
use self::setup::BrokerSetup;
use crate::args::{BrokerArgs, Global, TopicSpec};
use crate::cluster::TemporaryBroker;
use crate::output::Sink;
use crate::signals::Stop;
use crate::{Outcome, data_dir, say, usage_error};

pub(crate) async fn run(global: &Global, mut args: BrokerArgs) -> anyhow::Result<Outcome> {
    let stop = Stop::listen()?;
    let mut image = args.from_env.then(ImageVariables::of_process);
    if args.in_container
        && let Some(image) = &mut image
    {
        container::adapt_listeners(&mut args, image).await?;
    }

    let args = &args;
    let mut setup = BrokerSetup::read(global, args, image.as_ref()).await?;
    let mut global = global.clone();
    global.data = setup.dir();
    if !args.memory {
        data_dir::refuse_links(&global.data)?;
    }

    let page = MetricsPage::bind(args).await?;
    setup.config.telemetry_receiver = page.receiver();

    // Run a cluster if --brokers asks for one, if the directory already holds one, or if an option
    // needs a feature that only `EmbeddedCluster` has. Otherwise run a plain `Broker`.
    let existing_count =
        || if args.memory { Some(1) } else { EmbeddedCluster::broker_count_in(&global.data) };
    let needs_cluster = args.secured || args.stdio || args.schema_registry.is_some();
    if let Some(brokers) = args.brokers.or_else(existing_count).or(needs_cluster.then_some(1)) {
        return Box::pin(several::run(&global, args, setup, brokers, &stop, &page)).await;
    }

    let config = setup.config.clone();
    try_ports(&global.data, config.listeners.iter().map(|listener| listener.bind))?;
    let is_secured = config.is_secured();
    let broker = tokio::select! {
        started = start(config, &args.topics) => started?,
        // The start may take long, because it recovers large logs. Stopping now is like killing the
        // broker: the next start recovers them. The exit code is the same as for a later stop.
        () = stop.first_signal() => return Ok(Outcome::Done),
    };

    setup.report_ignored();
    TemporaryBroker::forget(&global.data);
    data_dir::mark_secured(&global.data, is_secured)?;

    let mut out = Sink::stdout();
    let bootstrap = broker.bootstrap();
    let printed = out.print(|out| writeln!(out, "{bootstrap}")).and_then(|_| out.flush());
    if io::stderr().is_terminal() {
        say(&format!(
            "the broker serves {} at {bootstrap}; Ctrl-C stops it",
            global.data.display()
        ));
    }

    if printed.is_ok() {
        page.serve_until(&stop, || broker.metrics()).await;
    }

    tokio::select! {
        closed = broker.shutdown() => closed.context("the broker did not shut down cleanly")?,
        () = stop.second_signal() => return Ok(Outcome::Interrupted),
    }
    printed?;
    Ok(Outcome::Done)
}

/// Checks that the ports are free before anything is written, so that a failed start leaves no
/// files behind. Skips the check if brokers already run on the directory: then that is the error to
/// report.
fn try_ports(dir: &Path, addresses: impl IntoIterator<Item = SocketAddr>) -> anyhow::Result<()> {
    if !matches!(DataDirState::of(dir), Ok(DataDirState::Free)) {
        return Ok(());
    }

    for address in addresses {
        std::net::TcpListener::bind(address).map_err(|source| {
            port_error(&BrokerError::Bind {
                listener: DEFAULT_LISTENER.to_owned(),
                address,
                source,
            })
        })?;
    }
    Ok(())
}

/// Adds the solution to a [`BrokerError::Bind`].
fn port_error(error: &dyn std::error::Error) -> anyhow::Error {
    anyhow!("{error}: choose another --port (0 lets the system choose) or --host")
}

async fn start(config: BrokerConfig, topics: &[TopicSpec]) -> anyhow::Result<Broker> {
    let broker = Broker::start(config).await.map_err(|error| match error {
        BrokerError::InvalidConfig(_) => usage_error(error),
        BrokerError::Bind { .. } => port_error(&error),
        BrokerError::ForeignFile(_) => data_dir::foreign_file_error(&error),
        error => error.into(),
    })?;

    for topic in topics {
        let TopicCounts { partitions, replicas } = TopicCounts::of(topic);
        match broker.create_topic(&topic.name, partitions, replicas).await {
            Ok(()) | Err(BrokerError::Refused { code: ErrorCode::TOPIC_ALREADY_EXISTS, .. }) => {}
            Err(error) => {
                broker.shutdown().await?;
                let is_refused = matches!(error, BrokerError::Refused { .. });
                return Err(topic_error(topic, &error, is_refused));
            }
        }
    }
    Ok(broker)
}

/// The size of a new topic, with −1 for the broker's default.
struct TopicCounts {
    partitions: i32,
    replicas: i16,
}

impl TopicCounts {
    fn of(topic: &TopicSpec) -> Self {
        Self { partitions: topic.partitions.unwrap_or(-1), replicas: topic.replicas.unwrap_or(-1) }
    }
}

/// Builds the error for `--topic`. If the controller has refused the topic, it is reported as a
/// usage error.
fn topic_error(
    topic: &TopicSpec,
    error: &dyn std::error::Error,
    is_refused: bool,
) -> anyhow::Error {
    let reason = format!("cannot create --topic {}: {error}", topic.name);
    if is_refused { usage_error(reason) } else { anyhow!(reason) }
}
