//! The clients that the commands use. Their settings are the command's defaults, then those of
//! `-F`, then those of `-X`.

use std::time::Duration;

use milena::consumer::RebalanceListener;
use milena::doctor::Doctor;
use milena::properties::{ClientKind, clients_of};
use milena::{
    Admin, Consumer, ErrorKind, GroupConsumer, Producer, ShareConsumer, TransactionalProducer,
};

use crate::args::{Global, Properties};
use crate::cluster::Cluster;
use crate::settings::Property;
use crate::signals::Stop;
use crate::silence::{self, Limit};
use crate::{Outcome, usage_error};

/// The setting for the timeout of a call of a consumer or an admin client.
const API_TIMEOUT: &str = "default.api.timeout.ms";
/// The default of max.block.ms, transaction.timeout.ms and default.api.timeout.ms.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);
const MAX_BLOCK: &str = "max.block.ms";
const TUNNEL_SETTINGS: [&str; 2] = ["milena.address.map", "milena.socks5.proxy"];
/// The refresh interval of watched metadata. Short, to show leader changes soon.
const WATCHED_AGE: (&str, &str) = ("metadata.max.age.ms", "1000");
/// How long a topic may be missing while it is read to its end, in milliseconds. This is longer
/// than the restart of a broker.
pub(crate) const MISSING_TOPIC_TIMEOUT: (&str, &str) = ("milena.missing.topic.timeout.ms", "10000");

/// All settings of one client. Later ones override earlier ones.
struct ClientSettings<'a>(Vec<(&'a str, &'a str)>);

impl<'a> ClientSettings<'a> {
    fn new(
        cluster: &'a Cluster,
        kind: ClientKind,
        defaults: &[(&'a str, &'a str)],
        overrides: &'a [Property],
    ) -> Self {
        let given = cluster
            .settings()
            .of(kind)
            .chain(overrides.iter().filter(|setting| !setting.is_for_registry()));

        let mut all = vec![("bootstrap.servers", cluster.bootstrap())];
        all.extend(defaults);
        for Property { key, value, .. } in given {
            // Disable the early exit if the user has chosen how long to wait. Also disable it with
            // a tunnel, which its own connections to the brokers would bypass.
            let is_tunnel = TUNNEL_SETTINGS.contains(&key.as_str()) && !value.is_empty();
            if key == MAX_BLOCK || key == API_TIMEOUT || is_tunnel {
                cluster.early_exit.disable();
            }
            all.push((key, value));
        }
        Self(all)
    }

    fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().copied()
    }

    fn get(&self, setting: &str) -> Option<&'a str> {
        self.0.iter().rfind(|(key, _)| *key == setting).map(|(_, value)| *value)
    }

    /// Returns the setting that leads the connections through a tunnel, if there is one.
    fn tunnel(&self) -> Option<&'static str> {
        TUNNEL_SETTINGS
            .into_iter()
            .find(|setting| self.get(setting).is_some_and(|value| !value.is_empty()))
    }

    fn limit(&self, setting: &'static str) -> Limit {
        let millis = self.get(setting).and_then(|value| value.parse().ok());
        Limit { time: millis.map_or(DEFAULT_TIMEOUT, Duration::from_millis), setting }
    }
}

/// # Errors
/// A setting is invalid.
pub(crate) fn producer(
    cluster: &Cluster,
    defaults: &[(&str, &str)],
    overrides: &[Property],
) -> anyhow::Result<Producer> {
    let settings = ClientSettings::new(cluster, ClientKind::Producer, defaults, overrides);
    let producer = Producer::from_properties(settings.pairs()).build().map_err(usage)?;

    silence::report_silence(
        cluster,
        producer.metadata(),
        Some(settings.limit(MAX_BLOCK)),
        settings.tunnel(),
    );
    Ok(producer)
}

pub(crate) fn transaction_timeout(cluster: &Cluster, overrides: &[Property]) -> Duration {
    ClientSettings::new(cluster, ClientKind::Producer, &[], overrides)
        .limit("transaction.timeout.ms")
        .time
}

/// Returns the transactional.id in the producer's settings.
pub(crate) fn transactional_id<'a>(
    cluster: &'a Cluster,
    overrides: &'a [Property],
) -> Option<&'a str> {
    ClientSettings::new(cluster, ClientKind::Producer, &[], overrides).get("transactional.id")
}

/// # Errors
/// A setting is invalid, or the coordinator has returned no producer id.
pub(crate) async fn transactional_producer(
    cluster: &Cluster,
    overrides: &[Property],
) -> anyhow::Result<TransactionalProducer> {
    let settings = ClientSettings::new(cluster, ClientKind::Producer, &[], overrides);
    TransactionalProducer::from_properties(settings.pairs()).build().await.map_err(usage)
}

/// # Errors
/// A setting is invalid.
pub(crate) fn consumer(
    cluster: &Cluster,
    defaults: &[(&str, &str)],
    overrides: &[Property],
) -> anyhow::Result<Consumer> {
    let settings = ClientSettings::new(cluster, ClientKind::Consumer, defaults, overrides);
    let consumer = Consumer::from_properties(settings.pairs()).build().map_err(usage)?;

    silence::report_silence(
        cluster,
        consumer.metadata(),
        Some(settings.limit(API_TIMEOUT)),
        settings.tunnel(),
    );
    Ok(consumer)
}

/// # Errors
/// A setting is invalid.
pub(crate) fn group_consumer(
    cluster: &Cluster,
    defaults: &[(&str, &str)],
    overrides: &[Property],
    listener: impl RebalanceListener,
) -> anyhow::Result<GroupConsumer> {
    let settings = ClientSettings::new(cluster, ClientKind::GroupConsumer, defaults, overrides);
    let consumer = GroupConsumer::from_properties(settings.pairs())
        .rebalance_listener(listener)
        .build()
        .map_err(usage)?;

    silence::report_silence(cluster, consumer.metadata(), None, settings.tunnel());
    Ok(consumer)
}

/// # Errors
/// A setting is invalid.
pub(crate) fn share_consumer(
    cluster: &Cluster,
    defaults: &[(&str, &str)],
    overrides: &[Property],
) -> anyhow::Result<ShareConsumer> {
    let settings = ClientSettings::new(cluster, ClientKind::ShareConsumer, defaults, overrides);
    ShareConsumer::from_properties(settings.pairs()).build().map_err(usage)
}

/// The topics that an admin client needs in its metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    /// Only the brokers, to send requests to them.
    Requests,
    /// All topics, to print the metadata once.
    Shown,
    /// All topics, to print changes until the user stops the command.
    Watched,
}

/// # Errors
/// A setting is invalid.
pub(crate) fn admin(
    cluster: &Cluster,
    overrides: &[Property],
    scope: Scope,
) -> anyhow::Result<Admin> {
    let defaults = (scope == Scope::Watched).then_some(WATCHED_AGE);
    let settings = ClientSettings::new(cluster, ClientKind::Admin, defaults.as_slice(), overrides);

    let mut builder = Admin::from_properties(settings.pairs());
    if scope != Scope::Requests {
        builder = builder.all_topics();
    }
    let admin = builder.build().map_err(usage)?;

    let limit = (scope != Scope::Watched).then(|| settings.limit(API_TIMEOUT));
    silence::report_silence(cluster, admin.metadata(), limit, settings.tunnel());
    Ok(admin)
}

/// Returns an admin client for a command that takes a producer's settings. It gets those settings
/// that also apply to an admin client.
///
/// Its message about an unreachable cluster names the producer's timeout, because the command
/// accepts only a producer's settings.
///
/// # Errors
/// A setting is invalid.
pub(crate) fn admin_of_producer(
    cluster: &Cluster,
    overrides: &[Property],
) -> anyhow::Result<Admin> {
    let is_shared = |setting: &&Property| {
        clients_of(&setting.key).is_ok_and(|clients| clients.contains(&ClientKind::Admin))
    };
    let shared = Vec::from_iter(overrides.iter().filter(is_shared).cloned());

    let settings = ClientSettings::new(cluster, ClientKind::Admin, &[], &shared);
    let admin = Admin::from_properties(settings.pairs()).build().map_err(usage)?;

    let limit = ClientSettings::new(cluster, ClientKind::Producer, &[], overrides).limit(MAX_BLOCK);
    silence::report_silence(cluster, admin.metadata(), Some(limit), settings.tunnel());
    Ok(admin)
}

/// The doctor checks the settings of producers and of group members, so it takes both from the
/// file.
pub(crate) fn doctor(cluster: &Cluster, overrides: &[Property]) -> Doctor {
    let producer = ClientSettings::new(cluster, ClientKind::Producer, &[], &[]);
    let member = ClientSettings::new(cluster, ClientKind::GroupConsumer, &[], overrides);
    Doctor::from_properties(producer.pairs().chain(member.pairs()))
}

/// Returns the timeout of a call of an admin client.
pub(crate) fn api_timeout(cluster: &Cluster, overrides: &[Property]) -> Duration {
    ClientSettings::new(cluster, ClientKind::Admin, &[], overrides).limit(API_TIMEOUT).time
}

/// What a command does with its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    Read,
    /// The command changes the cluster, so it first prints which cluster it uses, even in a dry
    /// run.
    Change,
}

/// Runs a command with an admin client, until it ends or the user stops it.
///
/// # Errors
/// The error of the command, of a setting or of the embedded broker.
pub(crate) async fn with_admin(
    global: &Global,
    access: Access,
    Properties { properties }: &Properties,
    command: impl AsyncFnOnce(&Admin) -> anyhow::Result<Outcome>,
) -> anyhow::Result<Outcome> {
    let stop = Stop::listen()?;
    Cluster::with(global, async |cluster| {
        let admin = admin(cluster, properties, Scope::Requests)?;
        if access == Access::Change {
            cluster.announce();
        }

        let outcome = tokio::select! {
            outcome = command(&admin) => outcome,
            () = stop.first_signal() => Ok(Outcome::Interrupted),
        };
        admin.close().await;
        outcome
    })
    .await
}

/// Like [`with_admin`], for a command that must not create a data directory.
pub(crate) async fn with_existing_cluster(
    global: &Global,
    access: Access,
    properties: &Properties,
    command: impl AsyncFnOnce(&Admin) -> anyhow::Result<Outcome>,
) -> anyhow::Result<Outcome> {
    if let Some(reason) = Cluster::without_data(global) {
        anyhow::bail!("there is no cluster: {reason}");
    }
    with_admin(global, access, properties, command).await
}

/// Adds advice to the error of a missing topic.
pub(crate) fn topic_error(topic: &str, error: milena::Error) -> anyhow::Error {
    match error.kind() {
        ErrorKind::UnknownTopic => {
            anyhow::anyhow!("there is no topic {topic}; list the topics with `milena topics list`")
        }
        _ => error.into(),
    }
}

/// Turns an error about a setting into a usage error, which has its own exit code.
pub(crate) fn usage(error: milena::Error) -> anyhow::Error {
    if error.kind() == ErrorKind::Config { usage_error(error) } else { error.into() }
}
