//! `milena ui`: finds or starts a cluster, and serves the page of the crate `milena-ui` for it.

use std::hash::{BuildHasher as _, RandomState};
use std::io::{self, Write as _};
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;
use std::{env, fs};

use anyhow::Context as _;
use milena::properties::ClientKind;
use milena_broker::EmbeddedCluster;
use milena_broker::config::FsyncPolicy;
use milena_control::ControlPort;
use milena_ui::{AccessConfig, ClusterConfig, ControlAccess, UiServer};

use crate::args::{Global, UiArgs};
use crate::cluster::Cluster;
use crate::control::{ControlServer, Executor};
use crate::output::Sink;
use crate::registry::RegistrySettings;
use crate::settings::{Property, SettingsFile};
use crate::signals::Stop;
use crate::{Outcome, data_dir, incident, os, say, usage_error};

const KAFKA_PORT: u16 = 9092;
/// With --brokers, a lagging replica leaves the ISR and a preferred leader is restored after this
/// time. Kafka's defaults are too long for a chart that shows one minute.
const REACTION_TIME: Duration = Duration::from_secs(5);

pub(crate) async fn run(global: &Global, args: &UiArgs) -> anyhow::Result<Outcome> {
    let stop = Stop::listen()?;
    let is_secured = global.settings.is_secured()
        || args.properties.properties.iter().any(Property::is_secure_protocol);
    // The page of a data directory can write records and cause faults, usually as the super user,
    // so a secured one must keep its token.
    if args.no_token && global.bootstrap().is_none() {
        return Err(usage_error("--no-token is only for the cluster of -b or -F: omit it"));
    }

    let server = UiServer::bind(AccessConfig {
        listen: args.listen,
        base_path: args.base_path.clone().unwrap_or_default(),
        public_hosts: args.public_host.clone(),
        needs_token: args.token || (is_secured && !args.no_token),
        token: env::var("MILENA_UI_TOKEN").ok().filter(|token| !token.is_empty()),
        allows_writes: args.allow_writes || args.brokers.is_some() || global.bootstrap().is_none(),
    });
    let server = server.map_err(|error| match error.kind() {
        io::ErrorKind::InvalidInput => usage_error(error),
        _ => error.into(),
    })?;
    if is_secured && !server.link().contains("?token=") {
        say("each user of this machine can use the page with your login, because of --no-token");
    }

    let mut registry = RegistrySettings::new(global, &args.properties, &args.registry);
    if args.brokers.is_none() {
        registry = registry.or_embedded(global).await?;
    }
    let schema_registry = registry.client()?;

    let Some(brokers) = args.brokers else {
        return Cluster::with(global, async |cluster| {
            let config = ClusterConfig { schema_registry, ..existing(global, args, cluster) };
            serve(server, config, args, &stop).await
        })
        .await;
    };

    if global.config_file.is_some() {
        return Err(usage_error("`milena ui --brokers` starts brokers in memory: omit -F"));
    }
    let cluster = Arc::new(start_in_memory(brokers, args.port).await?);
    let dir = private_temp_dir().context("cannot create a directory for `milena cluster`")?;
    let control = ControlServer::start(&dir, Executor::new(&cluster, FsyncPolicy::EveryBatch))
        .await
        .inspect_err(|error| {
            say(&format!(
                "the page cannot inject faults, because there is no control port: {error}"
            ));
        });

    let config = ClusterConfig {
        description: "embedded · in memory".to_owned(),
        command_options: vec!["-b".to_owned(), cluster.bootstrap()],
        control: control_access(&dir),
        schema_registry,
        ..clients(&cluster.bootstrap(), &SettingsFile::default(), args)
    };
    let outcome = serve(server, config, args, &stop).await;

    drop(control);
    // An empty directory that stays does no harm.
    let _ = fs::remove_dir(dir);
    outcome
}

async fn start_in_memory(brokers: u16, port: Option<u16>) -> anyhow::Result<EmbeddedCluster> {
    let is_free = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok();
    let port = port.unwrap_or_else(|| {
        if (KAFKA_PORT..KAFKA_PORT + brokers).all(is_free) { KAFKA_PORT } else { 0 }
    });

    let builder = EmbeddedCluster::builder()
        .brokers(brokers.into())
        .listen((Ipv4Addr::LOCALHOST, port).into());
    let builder = builder.configure(|config| {
        // Sync each batch, so that the fault `fsync-fails` has a visible effect.
        config.fsync = FsyncPolicy::EveryBatch;
        config.replica_lag_time_max = REACTION_TIME;
        config.leader_imbalance_check_interval = REACTION_TIME;
        config.leader_imbalance_per_broker_percentage = 0;
    });
    builder.start().await.context("the embedded cluster failed to start")
}

/// Describes the cluster of -b or of the data directory. The page's commands leave -X out, because
/// it can contain a secret.
fn existing(global: &Global, args: &UiArgs, cluster: &Cluster) -> ClusterConfig {
    let mut config = clients(cluster.bootstrap(), cluster.settings(), args);
    if let Some(list) = global.bootstrap() {
        list.clone_into(&mut config.description);
        config.command_options = vec!["-b".to_owned(), list.to_owned()];
    } else {
        config.description = format!("embedded · {}", global.data.display());
        // With -F, the commands need --data even for the default directory, because the file names
        // no brokers.
        config.command_options = match global.config_file {
            Some(_) => vec!["--data".to_owned(), global.data.display().to_string()],
            None => data_option(&global.data),
        };
        config.control = control_access(&global.data);
    }

    if let Some(file) = &global.config_file {
        config.command_options.extend(["-F".to_owned(), file.display().to_string()]);
    }
    config
}

fn clients(bootstrap: &str, file: &SettingsFile, args: &UiArgs) -> ClusterConfig {
    let settings = |kind| -> Vec<(String, String)> {
        let given = file.of(kind).cloned().chain(args.properties.of(kind));
        let mut all = vec![("bootstrap.servers".to_owned(), bootstrap.to_owned())];
        all.extend(given.map(|setting| (setting.key.clone(), setting.value.clone())));
        all
    };
    ClusterConfig {
        admin_settings: settings(ClientKind::Admin),
        consumer_settings: settings(ClientKind::Consumer),
        group_settings: settings(ClientKind::GroupConsumer),
        producer_settings: settings(ClientKind::Producer),
        ..ClusterConfig::default()
    }
}

fn control_access(dir: &Path) -> Option<ControlAccess> {
    ControlPort::find(dir)
        .is_ok()
        .then(|| ControlAccess { dir: dir.to_owned(), command_options: data_option(dir) })
}

/// Creates a temporary directory that only this user can access.
fn private_temp_dir() -> io::Result<PathBuf> {
    let random = RandomState::new().hash_one(std::process::id());
    let dir = env::temp_dir().join(format!("milena-{random:016x}"));
    os::create_private_dir(&dir)?;
    Ok(dir)
}

fn data_option(dir: &Path) -> Vec<String> {
    if dir == Path::new(data_dir::DEFAULT) {
        Vec::new()
    } else {
        vec!["--data".to_owned(), dir.display().to_string()]
    }
}

async fn serve(
    server: UiServer,
    config: ClusterConfig,
    args: &UiArgs,
    stop: &Stop,
) -> anyhow::Result<Outcome> {
    let mut link = server.link();
    let _running = server.start(config, incident::play_for_page).await.map_err(usage_error)?;

    let mut out = Sink::stdout();
    out.print(|out| writeln!(out, "{link}"))?;
    out.flush()?;

    // Other users can see the arguments of the browser, so a token goes through a private file.
    let opens_token = args.open && link.contains("?token=");
    let private_dir = if opens_token { Some(private_temp_dir()?) } else { None };
    if let Some(dir) = &private_dir {
        let file = dir.join("open.html");
        fs::write(
            &file,
            format!(r#"<!doctype html><meta http-equiv="refresh" content="0;url={link}">"#),
        )?;
        link = file.display().to_string();
    }
    if args.open {
        tokio::task::spawn_blocking(move || open_browser(&link));
    }

    stop.first_signal().await;
    let _ = private_dir.map(fs::remove_dir_all);
    Ok(Outcome::Done)
}

fn open_browser(link: &str) {
    let program = match env::consts::OS {
        "macos" => "open",
        "windows" => "explorer",
        _ => "xdg-open",
    };
    if let Err(error) =
        Command::new(program).arg(link).stdin(Stdio::null()).stdout(Stdio::null()).status()
    {
        say(&format!("cannot run {program}: {error}. Open the address in a browser"));
    }
}
