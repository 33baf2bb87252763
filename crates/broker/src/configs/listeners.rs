//! The settings `listeners`, `advertised.listeners` and `inter.broker.listener.name`.

use std::net::ToSocketAddrs;

use milena_protocol::host_port::bare_host;

use super::broker_config::{BrokerConfig, ListenerConfig};
use crate::BrokerError;

/// Applies one of these settings. Returns false for any other name. Blocking if a host name must be resolved.
pub(super) fn set_listeners(config: &mut BrokerConfig, name: &str, value: &str) -> Result<bool, BrokerError> {
    let mut entries = value.split(',').map(str::trim);
    let outcome = match name {
        "listeners" => entries
            .map(parse_listener)
            .collect::<Result<_, _>>()
            .map(|listeners| config.listeners = listeners),
        "advertised.listeners" => entries.try_for_each(|entry| advertise(&mut config.listeners, entry)),
        "inter.broker.listener.name" => {
            config.inter_broker_listener_name = Some(value.trim().to_uppercase());
            Ok(())
        }
        _ => return Ok(false),
    };
    outcome.map(|()| true).map_err(|reason| BrokerError::InvalidConfig(format!("`{name}={value}`: {reason}")))
}

fn parse_listener(entry: &str) -> Result<ListenerConfig, String> {
    let (name, host, port) = split_entry(entry)?;
    let bind = (host.unwrap_or("0.0.0.0"), port).to_socket_addrs().ok().and_then(Iterator::min);
    let bind = bind.ok_or_else(|| format!("cannot resolve the host of listener {name}"))?;
    let advertised_host = host.filter(|_| !bind.ip().is_unspecified()).map(str::to_owned);
    Ok(ListenerConfig { name, bind, advertised_host, advertised_port: None })
}

fn advertise(listeners: &mut [ListenerConfig], entry: &str) -> Result<(), String> {
    let (name, host, port) = split_entry(entry)?;
    let listener = listeners.iter_mut().find(|listener| listener.name == name);
    let listener = listener.ok_or_else(|| format!("no listener is named {name}: set `listeners` first"))?;
    listener.advertised_host = host.map(str::to_owned);
    listener.advertised_port = Some(port).filter(|port| *port != 0);
    Ok(())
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
