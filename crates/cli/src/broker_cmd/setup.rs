//! [`BrokerSetup`]: the settings of `milena broker`, from Kafka's file, the variables of its image,
//! and the command line.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow};
use milena::properties::{self, ConfigProviders};
use milena_broker::config::ListenerConfig;
use milena_broker::{BrokerConfig, EmbeddedClusterBuilder};

use super::broker_settings::BrokerSettings;
use super::image_variables::{self, ImageVariables};
use super::unknown_settings;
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

/// `--host`, `--port` and `--advertise`. They override the settings, so that a broker never listens
/// on more addresses than `--host` says.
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
    pub(super) async fn read(
        global: &Global,
        args: &BrokerArgs,
        image: Option<&ImageVariables>,
    ) -> anyhow::Result<Self> {
        let host = args.host.as_deref().unwrap_or(DEFAULT_HOST);
        let default_port = if args.stdio { 0 } else { DEFAULT_PORT };
        let first = resolve(host, args.port.unwrap_or(default_port)).await?;

        let invalid = |error| usage_error(in_one_line(&error));
        let is_on_one_address = args.host.is_some() && !first.ip().is_unspecified();
        let mut merged = read_kafkas_settings(args, image, is_on_one_address).map_err(invalid)?;
        for setting in &args.properties {
            merged.set(setting.clone());
        }

        // Apply --host before the broker sees `listeners`, because the broker would fail on a name
        // that only resolves in another network.
        if args.host.is_some()
            && let Some(listeners) = merged.get("listeners")
        {
            let host =
                if first.is_ipv6() { format!("[{}]", first.ip()) } else { first.ip().to_string() };
            merged.set(Property::new("listeners", &image_variables::with_host(listeners, &host)));
        }

        let addresses = ListenerOptions {
            first,
            advertised_host: args.advertised_host(first),
            has_listeners: merged.contains("listeners"),
            has_advertised_listeners: merged.contains("advertised.listeners"),
            has_host: args.host.is_some(),
            port: args.port,
            advertise: args.advertise.clone(),
        };

        let mut listener = ListenerConfig::loopback(0);
        listener.bind = first;
        listener.advertised_host = addresses.advertised_host.clone();
        let mut config = BrokerConfig::new(&global.data);
        config.listeners = vec![listener];
        config.fsync = args.fsync;
        if let Some(image) = image {
            config.cluster_id = image.cluster_id();
            config.scram_users = image.users().map_err(invalid)?;
        }

        let mut settings = Vec::new();
        let mut ignored = BTreeSet::new();
        for setting in merged.into_properties() {
            let key = setting.key.clone();
            let is_overridden_dir =
                matches!(&*key, "log.dirs" | "log.dir") && (args.memory || global.is_data_explicit);

            // An unknown key is an error on the command line. In a file or a variable it is usually
            // only reported as ignored.
            let is_applied = if is_overridden_dir {
                false
            } else if is_on_command_line(args, &key) {
                config.set(&key, &setting.value).map_err(usage_error)?;
                true
            } else {
                unknown_settings::set_or_ignore(&mut config, &setting, say).map_err(invalid)?
            };

            if is_applied {
                settings.push(setting);
            } else {
                ignored.insert(name_for_report(key));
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
        check_port_ranges(&self.config.listeners, brokers)?;
        builder = builder.brokers(brokers).listen(self.addresses.first);
        if let Some(host) = &self.addresses.advertised_host {
            builder = builder.advertised_host(host);
        }

        // Unlike a single broker, a cluster uses this setting.
        self.ignored.remove("broker.session.timeout.ms");

        // The directories of a cluster are named after the broker ids, which count from 1. So
        // another id is possible only for a single broker in memory.
        let can_choose_id = brokers == 1 && (args.memory || self.config.node_id == 1);
        for setting in &self.settings {
            let key = &setting.key;
            if can_choose_id || !matches!(&**key, "node.id" | "broker.id") {
                builder = builder.set(key, &setting.value);
            } else if is_on_command_line(args, key) {
                return Err(usage_error(format!(
                    "`{key}`: with --brokers they are numbered from 1"
                )));
            } else {
                self.ignored.insert(key.clone());
            }
        }

        let addresses = self.addresses.clone();
        let cluster_id = self.config.cluster_id.clone();
        let fsync = self.config.fsync;
        let users = self.config.scram_users.clone();
        let receiver = self.config.telemetry_receiver.clone();
        Ok(builder.configure(move |config| {
            config.fsync = fsync;
            config.cluster_id = cluster_id.clone();
            config.telemetry_receiver.clone_from(&receiver);
            config.scram_users.clone_from(&users);
            // `report_ignored` names these settings once for the whole cluster.
            config.ignored_settings.clear();

            let port_shift =
                if brokers == 1 { 0 } else { u16::try_from(config.node_id - 1).unwrap_or(0) };
            addresses.apply(config, port_shift);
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
    /// Applies the options. In a cluster, this broker's ports are the first broker's plus
    /// `port_shift`.
    fn apply(&self, config: &mut BrokerConfig, port_shift: u16) {
        // Without the setting `listeners`, only the first listener is for clients, and it already
        // has the right address.
        let count = if self.has_listeners { config.listeners.len() } else { 1 };
        for (index, listener) in config.listeners.iter_mut().take(count).enumerate() {
            if self.has_listeners {
                self.move_listener(listener, index == 0, port_shift);
            }
            listener.advertised_port =
                listener.advertised_port.map(|port| port.saturating_add(port_shift));
            if self.advertise.is_some() {
                listener.advertised_host.clone_from(&self.advertise);
            }
        }
    }

    fn move_listener(&self, listener: &mut ListenerConfig, is_first: bool, port_shift: u16) {
        if self.has_host && !self.has_advertised_listeners {
            listener.advertised_host.clone_from(&self.advertised_host);
        }

        // --port moves only the first listener, but 0 lets the system choose all ports.
        if let Some(port) = self.port
            && (is_first || port == 0)
        {
            // If the advertised port differs from the listener's, the user is forwarding it, so
            // leave it unchanged.
            listener.advertised_port =
                listener.advertised_port.filter(|port| *port != listener.bind.port());
            listener.bind.set_port(port);
        }

        if listener.bind.port() != 0 {
            listener.bind.set_port(listener.bind.port().saturating_add(port_shift));
        }
    }
}

/// Returns the key only if it looks like a setting's name, because a stray line may be part of a
/// private key or a password.
fn name_for_report(key: String) -> String {
    let is_name =
        key.contains('.') && !key.contains(|c: char| c.is_uppercase() || "/+".contains(c));
    if is_name { key } else { "entries that are not settings".to_owned() }
}

fn is_on_command_line(args: &BrokerArgs, key: &str) -> bool {
    args.properties.iter().any(|setting| setting.key == key)
}

/// Checks that the port ranges of the listeners do not overlap. Each further broker uses the next
/// port of each listener, so with three brokers, a listener on 9092 needs 9092 to 9094.
fn check_port_ranges(listeners: &[ListenerConfig], brokers: i32) -> anyhow::Result<()> {
    let mut ports: Vec<_> =
        listeners.iter().map(|listener| (listener.bind.port(), &listener.name)).collect();
    ports.retain(|(port, _)| *port != 0);
    ports.sort();

    for ((port, name), (next_port, next_name)) in ports.iter().zip(ports.iter().skip(1)) {
        let last = i32::from(*port) + brokers - 1;
        if brokers > 1 && i32::from(*next_port) <= last {
            return Err(usage_error(format!(
                "with {brokers} brokers, listener {name} needs the ports {port} to {last}, but \
                 listener {next_name} has {next_port}: choose ports that are at least {brokers} \
                 apart"
            )));
        }
    }
    Ok(())
}

/// Returns the settings of [`read_given_settings`], with the defaults and the logins of the image.
///
/// `is_on_one_address` means that `--host` restricts the listeners to one address. The machine's
/// host name may resolve to another address, so it is then not advertised.
fn read_kafkas_settings(
    args: &BrokerArgs,
    image: Option<&ImageVariables>,
    is_on_one_address: bool,
) -> anyhow::Result<BrokerSettings> {
    let mut settings = read_given_settings(args, image)?;
    if let Some(image) = image {
        if let Some(warning) = image_variables::check_whole_cluster(&settings)? {
            say(&warning);
        }
        image.add_defaults(&mut settings, image.host_name().filter(|_| !is_on_one_address));
        // As in Kafka, a sasl.jaas.config among the settings overrides the file.
        for login in image.logins()? {
            settings.set_default(login);
        }
    }
    Ok(settings)
}

/// Returns the settings of the file, overridden by those of the image's variables. Resolves their
/// references to secrets.
pub(super) fn read_given_settings(
    args: &BrokerArgs,
    image: Option<&ImageVariables>,
) -> anyhow::Result<BrokerSettings> {
    let of_file = args.file.as_deref().map(read_file).transpose()?.unwrap_or_default();
    let of_image = image.map(ImageVariables::settings).transpose()?.unwrap_or_default();
    let all: BrokerSettings = of_file.into_iter().chain(of_image).collect();

    // Configure the providers (`config.providers*`) first, because any other setting may refer to
    // them.
    let mut providers = ConfigProviders::standard();
    let mut unresolved = Vec::new();
    for setting in all.into_properties() {
        if !providers.set(&setting.key, &setting.value)? {
            unresolved.push(setting);
        }
    }

    let mut settings = BrokerSettings::default();
    for Property { key, value } in &unresolved {
        let value = providers.resolve(value.trim()).with_context(|| format!("`{key}`"))?;
        settings.set(Property { key: key.clone(), value });
    }
    Ok(settings)
}

fn read_file(path: &Path) -> anyhow::Result<Vec<Property>> {
    Ok(properties::read(path)?.into_iter().map(|(key, value)| Property { key, value }).collect())
}

async fn resolve(host: &str, port: u16) -> anyhow::Result<SocketAddr> {
    let mut addresses = tokio::net::lookup_host((host, port)).await.with_context(|| {
        format!("--host {host} cannot be resolved: use an address of this machine")
    })?;
    addresses
        .next()
        .ok_or_else(|| anyhow!("--host {host} has no address: use an address of this machine"))
}
