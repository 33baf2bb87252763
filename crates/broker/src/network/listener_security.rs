//! [`ListenerSecurity`]: TLS and SASL of a running listener, and how the brokers of a cluster log
//! in to each other (behaviour security_55).

use std::net::SocketAddr;
use std::sync::Arc;

use milena_security::hash::Hash;
use milena_security::sasl::Mechanism;
use milena_security::sasl::plain::PlainMessage;
use milena_security::sasl::scram::{DEFAULT_ITERATIONS, ScramKeys};
use milena_security::{SecretBytes, SecurityError};
use milena_server_security::{
    CredentialStore, ListenerSettings, SaslServerConfig, ScramCredential, ServerTls,
};
use tokio_rustls::rustls::ClientConfig;

use crate::BrokerError;
use crate::configs::{BrokerConfig, SecurityConfig, SharedConfigs};

/// The current security of a listener. A change affects only new connections.
pub(crate) type SharedListenerSecurity = Arc<arc_swap::ArcSwap<ListenerSecurity>>;

/// The security that a listener requires of new connections. The default is PLAINTEXT. Kafka:
/// `ChannelBuilder`.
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
            let protocol = config.security.protocol(listener);
            let settings = config.security.of_listener(listener)?;
            let tls = protocol.has_tls().then(|| settings.open_tls()).transpose()?;

            if config.is_for_clients(listener) {
                let sasl = protocol.has_sasl().then(|| settings.open_sasl()).transpose()?;
                return Ok(Self { tls, sasl: sasl.map(Arc::new), broker_login: None });
            }

            let login = BrokerLogin::open(&config.security, listener)?;
            // The mechanisms, users and session limits of the clients do not apply to this
            // listener.
            let mut settings = ListenerSettings::default();
            settings.set("sasl.enabled.mechanisms", login.mechanism.name())?;
            Ok(Self {
                tls,
                sasl: Some(Arc::new(settings.open_sasl()?)),
                broker_login: Some(Arc::new(login)),
            })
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
        match &self.broker_login {
            Some(login) => ListenerUsers::Broker(login, peer),
            None => ListenerUsers::Clients(configs),
        }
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

/// The only credential of the inter-broker listener. Both ends of a connection have it.
///
/// By default it is SCRAM with the cluster's secret as the salted password, which costs no PBKDF2.
/// A program that takes the port of a stopped broker learns nothing from SCRAM, and cannot pass as
/// that broker.
#[derive(Debug)]
pub(super) struct BrokerLogin {
    pub(super) mechanism: Mechanism,
    /// The user and password for `sasl.mechanism.inter.broker.protocol`.
    pub(super) configured: Option<PlainMessage>,
    pub(super) hash: Hash,
    pub(super) keys: ScramKeys,
    pub(super) salt: SecretBytes,
    pub(super) tls: Option<Arc<ClientConfig>>,
}

impl BrokerLogin {
    /// Reads the settings of the inter-broker listener. Blocking.
    pub(super) fn open(security: &SecurityConfig, listener: &str) -> Result<Self, SecurityError> {
        let settings = security.of_listener(listener)?;
        let mechanism = security.inter_broker_mechanism.unwrap_or(Mechanism::Scram(Hash::Sha256));
        let hash = match mechanism {
            Mechanism::Scram(hash) => hash,
            Mechanism::Plain => Hash::Sha256,
            _ => {
                return Err(SecurityError::new(
                    "sasl.mechanism.inter.broker.protocol must be PLAIN, SCRAM-SHA-256 or \
                     SCRAM-SHA-512",
                ));
            }
        };

        let option = |name| {
            settings.jaas_option(mechanism, name).cloned().ok_or_else(|| {
                let setting =
                    format!("listener.name.{listener}.{}.sasl.jaas.config", mechanism.name())
                        .to_lowercase();
                SecurityError::new(format!(
                    "sasl.mechanism.inter.broker.protocol needs a {name} in {setting}"
                ))
            })
        };

        let salt = hash.hmac(security.cluster_secret.expose(), b"Salt");
        let (keys, configured) = if security.inter_broker_mechanism.is_some() {
            let user = option("username")?.expose().clone();
            let password = option("password")?;
            let keys =
                ScramKeys::derive(hash, password.as_ref(), salt.expose(), DEFAULT_ITERATIONS);
            (keys, Some(PlainMessage { authzid: String::new(), user, password }))
        } else {
            (ScramKeys::from_salted_password(hash, security.cluster_secret.expose()), None)
        };

        let tls = if security.protocol(listener).has_tls() {
            Some(settings.ssl.client_config()?)
        } else {
            None
        };
        Ok(Self { mechanism, configured, hash, keys, salt, tls })
    }

    /// Returns the user of a connection from `address`. The default user name includes the address,
    /// so a login that an attacker relays from another connection fails.
    pub(super) fn user_at(&self, address: SocketAddr) -> String {
        match &self.configured {
            Some(login) => login.user.clone(),
            None => format!("broker@{}:{}", address.ip().to_canonical(), address.port()),
        }
    }

    pub(super) fn credential(&self) -> ScramCredential {
        ScramCredential::new(self.keys.clone(), self.salt.expose(), DEFAULT_ITERATIONS)
    }
}
