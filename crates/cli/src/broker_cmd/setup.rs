//! [`BrokerSetup`]: the settings of `milena broker`, from Kafka's file, the variables of its image, and the command line.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow};
use milena::properties::{self, ConfigProviders};
use milena_broker::config::ListenerConfig;
use milena_broker::{BrokerConfig, EmbeddedClusterBuilder};

use super::image_variables;
use crate::args::{BrokerArgs, Global};
use crate::settings::Property;
use crate::{in_one_line, say, usage_error};

const DEFAULT_HOST: &str = "127.0.0.1";
const DEFAULT_PORT: u16 = 9092;

/// The checked settings of a broker, or of each broker of a cluster.
pub(super) struct BrokerSetup {
    /// The configuration of a single broker.
    pub(super) config: BrokerConfig,
    pub(super) addresses: ListenerOptions,
    /// The settings that the broker knows.
    settings: Vec<Property>,
    /// The names of the settings without an effect.
    ignored: BTreeSet<String>,
}

/// `--host`, `--port` and `--advertise`. They override the settings, so that a broker never listens on more addresses than `--host` says.
#[derive(Clone)]
pub(super) struct ListenerOptions {
    /// The address of the first broker, unless `listeners` is set.
    pub(super) first: SocketAddr,
    /// The host for the clients of that address, if it differs.
    advertised_host: Option<String>,
    pub(super) has_listeners: bool,
    has_advertised_listeners: bool,
    has_host: bool,
    port: Option<u16>,
    advertise: Option<String>,
}

impl BrokerSetup {
    /// Reads and checks all settings.
    ///
    /// # Errors
    /// The file cannot be read, or a setting is invalid.
    pub(super) async fn read(global: &Global, args: &BrokerArgs) -> anyhow::Result<Self> {
        let mut merged = read_kafkas_settings(args).map_err(|error| usage_error(in_one_line(&error)))?;
        merged.extend(args.properties.iter().map(|setting| (setting.key.clone(), setting.clone())));
        let host = args.host.as_deref().unwrap_or(DEFAULT_HOST);
        let default_port = if args.stdio { 0 } else { DEFAULT_PORT };
        let first = resolve(host, args.port.unwrap_or(default_port)).await?;
        let addresses = ListenerOptions {
            first,
            advertised_host: args.advertised_host(first),
            has_listeners: merged.contains_key("listeners"),
            has_advertised_listeners: merged.contains_key("advertised.listeners"),
            has_host: args.host.is_some(),
            port: args.port,
            advertise: args.advertise.clone(),
        };
        let mut listener = ListenerConfig::loopback(0);
        (listener.bind, listener.advertised_host) = (first, addresses.advertised_host.clone());
        let mut config = BrokerConfig::new(&global.data);
        (config.listeners, config.fsync) = (vec![listener], args.fsync);
        config.cluster_id = std::env::var("CLUSTER_ID").ok().filter(|id| args.from_env && !id.is_empty());

        let (mut settings, mut ignored) = (Vec::new(), BTreeSet::new());
        for (key, setting) in merged {
            let is_known =
                if matches!(&*key, "log.dirs" | "log.dir") && (args.memory || global.is_data_explicit) {
                    Ok(false)
                } else if is_on_command_line(args, &key) {
                    config.set(&key, &setting.value).map(|()| true)
                } else {
                    config.set_if_known(&key, &setting.value)
                };
            if is_known.map_err(usage_error)? {
                settings.push(setting);
            } else {
                // Print only what looks like a setting's name, because a stray line may be part of a private key or a password.
                let is_name =
                    key.contains('.') && !key.contains(|c: char| c.is_uppercase() || "/+".contains(c));
                ignored.insert(if is_name { key } else { "entries that are not settings".to_owned() });
            }
        }
        ignored.append(&mut config.ignored_settings);
        addresses.apply(&mut config, 0);
        Ok(Self { config, addresses, settings, ignored })
    }

    /// The data directory: that of `--data`, else that of `log.dirs`, else the default.
    pub(super) fn dir(&self) -> PathBuf {
        self.config.data_dir.clone()
    }

    /// Gives the settings to each broker of a cluster.
    ///
    /// # Errors
    /// The command line names the id of a broker.
    pub(super) fn configure(
        &mut self,
        mut builder: EmbeddedClusterBuilder,
        args: &BrokerArgs,
        brokers: i32,
    ) -> anyhow::Result<EmbeddedClusterBuilder> {
        builder = builder.brokers(brokers).listen(self.addresses.first);
        if let Some(host) = &self.addresses.advertised_host {
            builder = builder.advertised_host(host);
        }
        self.ignored.remove("broker.session.timeout.ms");
        // The directories of a cluster are named after the ids.
        let can_choose_id = brokers == 1 && (args.memory || self.config.node_id == 1);
        for setting in &self.settings {
            let key = &setting.key;
            if can_choose_id || !matches!(&**key, "node.id" | "broker.id") {
                builder = builder.set(key, &setting.value);
            } else if is_on_command_line(args, key) {
                return Err(usage_error(format!("`{key}`: with --brokers they are numbered from 1")));
            } else {
                self.ignored.insert(key.clone());
            }
        }
        let (addresses, cluster_id) = (self.addresses.clone(), self.config.cluster_id.clone());
        let fsync = self.config.fsync;
        let receiver = self.config.telemetry_receiver.clone();
        Ok(builder.configure(move |config| {
            (config.fsync, config.cluster_id) = (fsync, cluster_id.clone());
            config.telemetry_receiver.clone_from(&receiver);
            // `report_ignored` names them.
            config.ignored_settings.clear();
            let further = if brokers == 1 { 0 } else { u16::try_from(config.node_id - 1).unwrap_or(0) };
            addresses.apply(config, further);
        }))
    }

    /// Names the settings without an effect, in one line.
    pub(super) fn report_ignored(&self) {
        if !self.ignored.is_empty() {
            let names: Vec<&str> = self.ignored.iter().map(String::as_str).collect();
            say(&format!("these settings have no effect here: {}", names.join(", ")));
        }
    }
}

impl ListenerOptions {
    /// Applies the options. In a cluster, this broker's ports are the first broker's plus `further`.
    fn apply(&self, config: &mut BrokerConfig, further: u16) {
        // Without `listeners`, only the first one is for clients, and it has its address already.
        let count = if self.has_listeners { config.listeners.len() } else { 1 };
        for (index, listener) in config.listeners.iter_mut().take(count).enumerate() {
            if self.has_listeners {
                self.move_listener(listener, index == 0, further);
            }
            listener.advertised_port = listener.advertised_port.map(|port| port.saturating_add(further));
            if self.advertise.is_some() {
                listener.advertised_host.clone_from(&self.advertise);
            }
        }
    }

    fn move_listener(&self, listener: &mut ListenerConfig, is_first: bool, further: u16) {
        if self.has_host {
            listener.bind.set_ip(self.first.ip());
            if !self.has_advertised_listeners {
                listener.advertised_host.clone_from(&self.advertised_host);
            }
        }
        if let Some(port) = self.port.filter(|port| is_first || *port == 0) {
            // If the advertised port differs from the listener's, the user is forwarding it, so leave it unchanged.
            listener.advertised_port = listener.advertised_port.filter(|port| *port != listener.bind.port());
            listener.bind.set_port(port);
        }
        if listener.bind.port() != 0 {
            listener.bind.set_port(listener.bind.port().saturating_add(further));
        }
    }
}

fn is_on_command_line(args: &BrokerArgs, key: &str) -> bool {
    args.properties.iter().any(|setting| setting.key == key)
}

/// Returns the settings of the file, overridden by those of the environment. Resolves their references to secrets.
fn read_kafkas_settings(args: &BrokerArgs) -> anyhow::Result<BTreeMap<String, Property>> {
    let mut of_image = Vec::new();
    if args.from_env {
        let to_text = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
        of_image = image_variables::to_settings(
            std::env::vars_os().map(|(name, value)| (to_text(name), to_text(value))),
        )?;
    }
    let of_file = args.file.as_deref().map(read_file).transpose()?.unwrap_or_default();
    let all = image_variables::default_listeners(&of_image).into_iter().chain(of_file).chain(of_image);
    let all: BTreeMap<String, Property> = all.map(|setting| (setting.key.clone(), setting)).collect();
    let (mut providers, mut settings) = (ConfigProviders::standard(), BTreeMap::new());
    for (key, setting) in all {
        if !providers.set(&key, &setting.value)? {
            settings.insert(key, setting);
        }
    }
    for (key, setting) in &mut settings {
        let value = providers.resolve(setting.value.trim()).with_context(|| format!("`{key}`"))?;
        *setting = Property { key: key.clone(), value };
    }
    Ok(settings)
}

fn read_file(path: &Path) -> anyhow::Result<Vec<Property>> {
    Ok(properties::read(path)?.into_iter().map(|(key, value)| Property { key, value }).collect())
}

async fn resolve(host: &str, port: u16) -> anyhow::Result<SocketAddr> {
    let mut addresses = tokio::net::lookup_host((host, port))
        .await
        .with_context(|| format!("--host {host} cannot be resolved: use an address of this machine"))?;
    addresses.next().ok_or_else(|| anyhow!("--host {host} has no address: use an address of this machine"))
}
