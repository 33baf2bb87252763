//! [`NetworkSettings`]: the settings that apply to all connections of a client.

use std::net::SocketAddr;
use std::time::Duration;

use crate::config::ClientConfig;
use crate::network::connection_setup::Backoffs;
use crate::network::handshake::ChannelSecurity;

/// The part of the [`ClientConfig`] that the connections need. It never changes.
#[derive(Debug)]
pub(super) struct NetworkSettings {
    pub(super) client_id: String,
    pub(super) security: ChannelSecurity,
    pub(super) request_timeout: Duration,
    pub(super) connections_max_idle: Duration,
    /// max.in.flight.requests.per.connection.
    pub(super) in_flight_limit: usize,
    /// milena.response.max.bytes.
    pub(super) max_response_size: usize,
    /// Whether to check that each connection leads to the broker in the metadata (KIP-1242).
    pub(super) checks_identity: bool,
    /// The shortest silence after which a broker counts as unresponsive. `None` if the detection of
    /// unresponsive brokers is turned off.
    pub(super) min_silence: Option<Duration>,
    pub(super) backoffs: Backoffs,
    /// milena.address.family: "any", "v4" or "v6".
    address_family: &'static str,
}

impl NetworkSettings {
    pub(super) fn new(config: &ClientConfig) -> Self {
        let protocol = config.security_protocol;
        let mechanism =
            if protocol.has_sasl() { Some(config.sasl_mechanism.as_str().into()) } else { None };
        let min_silence = config.unresponsive_timeout_min;

        Self {
            client_id: config.client_id.clone(),
            security: ChannelSecurity { has_tls: protocol.has_tls(), mechanism },
            request_timeout: config.request_timeout,
            connections_max_idle: config.connections_max_idle,
            in_flight_limit: config.max_in_flight,
            max_response_size: config.max_response_size,
            checks_identity: config.checks_identity(),
            min_silence: if min_silence.is_zero() { None } else { Some(min_silence) },
            backoffs: Backoffs::new(config),
            address_family: config.address_family,
        }
    }

    pub(super) fn has_sasl(&self) -> bool {
        self.security.mechanism.is_some()
    }

    /// The timeout of each step of a handshake: the shorter one of
    /// socket.connection.setup.timeout.ms and request.timeout.ms.
    pub(super) fn handshake_timeout(&self) -> Duration {
        self.backoffs.setup_base().min(self.request_timeout)
    }

    /// Returns those addresses of a DNS lookup that milena.address.family allows.
    ///
    /// # Errors
    /// The reason why the lookup counts as failed, if the setting names a family and the host has
    /// no address in it.
    pub(super) fn keep_family(
        &self,
        mut addresses: Vec<SocketAddr>,
    ) -> Result<Vec<SocketAddr>, String> {
        let family = self.address_family;
        match family {
            "v4" => addresses.retain(SocketAddr::is_ipv4),
            "v6" => addresses.retain(SocketAddr::is_ipv6),
            _ => return Ok(addresses),
        }

        if addresses.is_empty() {
            Err(format!("the host has no IP{family} address"))
        } else {
            Ok(addresses)
        }
    }
}
