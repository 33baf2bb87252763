//! [`DeclaredListeners`]: the settings that name listeners. Their order does not matter.

use std::net::ToSocketAddrs;

use milena_protocol::host_port::bare_host;
use milena_settings::form::list_items;

use super::broker_config::{BrokerConfig, ListenerConfig};
use crate::BrokerError;

/// The settings from which [`BrokerConfig::listeners`] results.
#[derive(Debug, Clone, Default)]
pub(crate) struct DeclaredListeners {
    /// `listeners`, if it was set.
    all: Option<Vec<ListenerConfig>>,
    /// `advertised.listeners`.
    advertised: Vec<AdvertisedAddress>,
    /// `controller.listener.names`. Kafka serves no clients there, and the controller needs no port here. So these are never opened.
    pub(super) of_controller: Vec<String>,
}

#[derive(Debug, Clone)]
struct AdvertisedAddress {
    listener: String,
    host: Option<String>,
    port: u16,
}

impl DeclaredListeners {
    pub(super) fn is_set(&self) -> bool {
        self.all.is_some()
    }

    /// Whether the setting `listeners` has this name.
    pub(crate) fn contains(&self, name: &str) -> bool {
        self.all.iter().flatten().any(|listener| listener.name == name)
    }
}

impl BrokerConfig {
    /// Applies one of these settings. Returns false for any other name. Blocking if a host name must be resolved.
    pub(super) fn set_listeners(&mut self, name: &str, value: &str) -> Result<bool, BrokerError> {
        let invalid = |reason: String| BrokerError::InvalidConfig(format!("`{name}={value}`: {reason}"));
        let declared = &mut self.declared_listeners;
        match name {
            "listeners" => {
                declared.all =
                    Some(list_items(value).map(parse_listener).collect::<Result<_, _>>().map_err(invalid)?);
            }
            "advertised.listeners" => {
                declared.advertised =
                    list_items(value).map(parse_advertised).collect::<Result<_, _>>().map_err(invalid)?;
            }
            "controller.listener.names" => {
                declared.of_controller = list_items(value).map(str::to_uppercase).collect();
                self.stored.insert(name.to_owned(), value.trim().to_owned());
            }
            _ => return Ok(false),
        }
        if let Some(all) = &declared.all {
            self.listeners.clone_from(all);
        }
        self.listeners.retain(|listener| !declared.of_controller.contains(&listener.name));
        for address in &declared.advertised {
            if let Some(listener) =
                self.listeners.iter_mut().find(|listener| listener.name == address.listener)
            {
                listener.advertised_host.clone_from(&address.host);
                listener.advertised_port = Some(address.port).filter(|port| *port != 0);
            }
        }
        Ok(true)
    }

    /// Returns the listener that Kafka would use between brokers, if a setting names one. Here it serves clients like any other.
    pub(crate) fn kafkas_inter_broker_listener(&self) -> Option<String> {
        let by_protocol =
            || self.stored.get("security.inter.broker.protocol").filter(|name| *name != "PLAINTEXT");
        self.stored.get("inter.broker.listener.name").or_else(by_protocol).map(|name| name.to_uppercase())
    }

    /// Checks that the names in the settings belong to listeners.
    pub(super) fn validate_listener_names(&self) -> Result<(), String> {
        let DeclaredListeners { advertised, of_controller, .. } = &self.declared_listeners;
        let is_open = |name: &String| self.listeners.iter().any(|listener| listener.name == *name);
        if self.listeners.is_empty() && !of_controller.is_empty() {
            return Err("all listeners are in controller.listener.names: add one for clients".to_owned());
        }
        if let Some(name) = of_controller.iter().find(|name| is_open(name)) {
            return Err(format!(
                "listener {name} is in controller.listener.names, so it must not serve clients"
            ));
        }
        let mut names = advertised.iter().map(|address| &address.listener);
        if let Some(name) = names.find(|name| !is_open(name) && !of_controller.contains(name)) {
            return Err(format!("advertised.listeners: no listener is named {name}: add it to `listeners`"));
        }
        match self
            .kafkas_inter_broker_listener()
            .iter()
            .chain(&self.inter_broker_listener_name)
            .find(|name| !is_open(name))
        {
            Some(name) => Err(format!(
                "the listener between brokers is {name}, but no listener of a broker has that name"
            )),
            None => Ok(()),
        }
    }
}

fn parse_listener(entry: &str) -> Result<ListenerConfig, String> {
    let (name, host, port) = split_entry(entry)?;
    let bind = (host.unwrap_or("0.0.0.0"), port).to_socket_addrs().ok().and_then(Iterator::min);
    let bind = bind.ok_or_else(|| format!("cannot resolve the host of listener {name}"))?;
    let advertised_host = host.filter(|_| !bind.ip().is_unspecified()).map(str::to_owned);
    Ok(ListenerConfig { name, bind, advertised_host, advertised_port: None })
}

fn parse_advertised(entry: &str) -> Result<AdvertisedAddress, String> {
    let (listener, host, port) = split_entry(entry)?;
    Ok(AdvertisedAddress { listener, host: host.map(str::to_owned), port })
}

/// Splits `NAME://host:port`. The host may be empty.
fn split_entry(entry: &str) -> Result<(String, Option<&str>, u16), &'static str> {
    let split = || {
        let (name, address) =
            entry.split_once("://").filter(|(name, _)| !name.is_empty() && !name.contains('.'))?;
        let (host, port) = address.rsplit_once(':')?;
        let host = if host.is_empty() { None } else { Some(bare_host(host)?) };
        Some((name.to_uppercase(), host, port.parse().ok()?))
    };
    split().ok_or("expected a list such as PLAINTEXT://localhost:9092,SSL://:9093")
}
