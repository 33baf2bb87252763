//! `milena image`: the hidden commands behind the scripts of the container image.
//!
//! The scripts in `release/image/bin` stand in for Kafka's tools. They translate options, and they
//! start and stop processes. Whatever depends on a properties file or on a response of the cluster
//! is decided here, with the code that the other commands use too. The start of the container's
//! broker is in `broker_cmd::container`.

mod brokers;
mod topics;

use std::path::Path;

use anyhow::Context as _;
use milena::consumer::StartAt;
use milena::properties;

use crate::args::{ConsumeArgs, Global, ImageCommand};
use crate::output::print;
use crate::settings::Property;
use crate::{Outcome, broker_cmd, consume, users};

const DEFAULT_ZOOKEEPER_PORT: u16 = 2181;

pub(crate) async fn run(mut global: Global, command: ImageCommand) -> anyhow::Result<Outcome> {
    // Our own commands give up when no broker listens. Kafka's tools wait a minute, and start
    // scripts rely on that.
    global.settings.add_default(Property::new("default.api.timeout.ms", "60000"))?;

    match command {
        ImageCommand::DataDir(args) => {
            let dir = broker_cmd::container::data_dir(&global, &args)?;
            print(&format!("{}\n", dir.display()))
        }
        ImageCommand::ZookeeperPort { file } => print(&format!("{}\n", zookeeper_port(&file)?)),
        ImageCommand::Topics(command) => topics::run(&global, &command).await,
        ImageCommand::Brokers => brokers::print_addresses(&global).await,
        ImageCommand::ClusterId => brokers::print_cluster_id(&global).await,
        ImageCommand::Ready { brokers, timeout_seconds } => {
            brokers::wait_until_ready(&global, brokers, timeout_seconds).await
        }
        ImageCommand::Consume(mut args) => {
            add_defaults_of_console_consumer(&global, &mut args);
            Box::pin(consume::run(&global, &args)).await
        }
        ImageCommand::Users(command) => users::run(&global, &command).await,
    }
}

fn zookeeper_port(file: &Path) -> anyhow::Result<u16> {
    let settings = properties::read(file)?;
    let Some((_, port)) = settings.iter().rfind(|(key, _)| key == "clientPort") else {
        return Ok(DEFAULT_ZOOKEEPER_PORT);
    };
    port.trim().parse().with_context(|| format!("clientPort in {} is not a port", file.display()))
}

/// Kafka's console consumer joins a new group unless it is given one, and starts at the end of the
/// log. `milena consume` would read alone, and from the beginning.
fn add_defaults_of_console_consumer(global: &Global, args: &mut ConsumeArgs) {
    if args.group.is_none() && consume::setting(global, args, "group.id").is_none() {
        args.group = Some(format!("console-consumer-{}", rand::random::<u32>()));
    }

    if args.offset.is_none() {
        args.offset = match consume::setting(global, args, "auto.offset.reset") {
            None | Some("latest") => Some(StartAt::End),
            // `milena consume` follows any other policy by itself.
            Some(_) => None,
        };
    }
}
