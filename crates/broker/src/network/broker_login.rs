//! [`BrokerLogin`]: how the brokers of a cluster log in to each other (security_55).

use std::net::SocketAddr;
use std::sync::Arc;

use milena_security::hash::Hash;
use milena_security::sasl::Mechanism;
use milena_security::sasl::plain::PlainMessage;
use milena_security::sasl::scram::{DEFAULT_ITERATIONS, ScramKeys};
use milena_security::server::ScramCredential;
use milena_security::{SecretBytes, SecurityError};
use tokio_rustls::rustls::ClientConfig;

use crate::configs::SecurityConfig;

/// The only credential of the inter-broker listener. Both ends of a connection have it.
///
/// By default it is SCRAM with the cluster's secret as the salted password, which costs no PBKDF2. A program that takes the port of a
/// stopped broker learns nothing from SCRAM, and cannot pass as that broker.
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
                    "sasl.mechanism.inter.broker.protocol must be PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512",
                ));
            }
        };
        let option = |name| {
            settings.jaas_option(mechanism, name).cloned().ok_or_else(|| {
                let setting =
                    format!("listener.name.{listener}.{}.sasl.jaas.config", mechanism.name()).to_lowercase();
                SecurityError::new(format!(
                    "sasl.mechanism.inter.broker.protocol needs a {name} in {setting}"
                ))
            })
        };
        let salt = hash.hmac(security.cluster_secret.expose(), b"Salt");
        let (keys, configured) = if security.inter_broker_mechanism.is_some() {
            let (user, password) = (option("username")?.expose().clone(), option("password")?);
            let keys = ScramKeys::derive(hash, password.as_ref(), salt.expose(), DEFAULT_ITERATIONS);
            (keys, Some(PlainMessage { authzid: String::new(), user, password }))
        } else {
            (ScramKeys::from_salted_password(hash, security.cluster_secret.expose()), None)
        };
        let tls = security.protocol(listener).has_tls().then(|| settings.ssl.client_config()).transpose()?;
        Ok(Self { mechanism, configured, hash, keys, salt, tls })
    }

    /// Returns the user of a connection from `address`. The default name has the address, so a relayed login fails.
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
