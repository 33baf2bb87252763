//! [`ListenerSecurity`]: TLS and SASL of a running listener.

use std::net::SocketAddr;
use std::sync::Arc;

use milena_security::hash::Hash;
use milena_security::server::{
    CredentialStore, ListenerSettings, SaslServerConfig, ScramCredential, ServerTls,
};
use milena_security::{SecretBytes, SecurityError};

use super::broker_login::BrokerLogin;
use crate::BrokerError;
use crate::configs::{BrokerConfig, SharedConfigs};

/// The current security of a listener. A change affects only new connections.
pub(crate) type SharedListenerSecurity = Arc<arc_swap::ArcSwap<ListenerSecurity>>;

/// The security that a listener requires of new connections. The default is PLAINTEXT. Kafka: `ChannelBuilder`.
#[derive(Default)]
pub(crate) struct ListenerSecurity {
    pub(super) tls: Option<ServerTls>,
    pub(super) sasl: Option<Arc<SaslServerConfig>>,
    /// Only the inter-broker listener has one, whatever its protocol.
    pub(super) broker_login: Option<Arc<BrokerLogin>>,
}

impl std::fmt::Debug for ListenerSecurity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ListenerSecurity").finish_non_exhaustive()
    }
}

impl ListenerSecurity {
    /// Reads the keys and certificates of a listener. Blocking.
    pub(crate) fn open(config: &BrokerConfig, listener: &str) -> Result<Self, BrokerError> {
        let open = || {
            let (protocol, settings) =
                (config.security.protocol(listener), config.security.of_listener(listener)?);
            let tls = protocol.has_tls().then(|| settings.open_tls()).transpose()?;
            if config.is_for_clients(listener) {
                let sasl = protocol.has_sasl().then(|| settings.open_sasl()).transpose()?;
                return Ok(Self { tls, sasl: sasl.map(Arc::new), broker_login: None });
            }
            let login = BrokerLogin::open(&config.security, listener)?;
            // The mechanisms, users and session limits of the clients do not count here.
            let mut settings = ListenerSettings::default();
            settings.set("sasl.enabled.mechanisms", login.mechanism.name())?;
            Ok(Self { tls, sasl: Some(Arc::new(settings.open_sasl()?)), broker_login: Some(Arc::new(login)) })
        };
        open().map_err(|error: SecurityError| {
            BrokerError::InvalidConfig(format!("listener {listener}: {error}"))
        })
    }

    /// Whether a new connection has a TLS handshake or a login before its first request.
    pub(super) fn has_handshake(&self) -> bool {
        self.tls.is_some() || self.sasl.is_some()
    }

    pub(super) fn is_for_brokers(&self) -> bool {
        self.broker_login.is_some()
    }

    pub(super) fn credentials_for<'a>(
        &'a self,
        peer: SocketAddr,
        configs: &'a SharedConfigs,
    ) -> impl CredentialStore {
        self.broker_login
            .as_deref()
            .map_or(ListenerUsers::Clients(configs), |login| ListenerUsers::Broker(login, peer))
    }
}

enum ListenerUsers<'a> {
    Clients(&'a SharedConfigs),
    Broker(&'a BrokerLogin, SocketAddr),
}

impl CredentialStore for ListenerUsers<'_> {
    fn credential(&self, user: &str, hash: Hash) -> Option<ScramCredential> {
        match self {
            Self::Clients(configs) => configs.load().settings.credential(user, hash),
            Self::Broker(login, peer) => {
                (hash == login.hash && user == login.user_at(*peer)).then(|| login.credential())
            }
        }
    }

    fn decoy_key(&self) -> SecretBytes {
        match self {
            Self::Clients(configs) => configs.load().settings.decoy_key(),
            Self::Broker(login, _) => login.salt.clone(),
        }
    }
}
