//! [`Tls`], and certificates that change while a client runs (behaviour security_11).

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use arc_swap::ArcSwapOption;
use milena_security::tls::{SslSettings, StoreSettings};
use milena_security::{Secret, SecretBytes, SecurityError};
use tokio::sync::Mutex;

use super::{SecurityResult, unblock};
use crate::error::{Error, Result};

/// Encrypts the connections and checks the certificates of the brokers.
///
/// ```no_run
/// use milena::security::Tls;
/// use milena::ClientConfig;
///
/// let tls = Tls::new().ca_file("ca.pem").identity_files("client.pem", "client.key");
/// let cluster = ClientConfig::new("broker1:9093").tls(tls);
/// ```
///
/// Files are read when a client is built, and again for each new connection. If changed files are
/// invalid, the client logs a warning and keeps the previous certificates.
///
/// # Unusual certificates
///
/// Like Java, Milena's client and broker accept these certificates:
///
/// | case | note |
/// |---|---|
/// | a CA, a broker or a client with a P-521 key | needs the feature `p521`, which the command has |
/// | a CA, a broker or a client with an RSA-PSS key | a broker or client with such a key needs TLS 1.3 |
/// | a broker or client certificate with `CA:TRUE` | if it has a `keyUsage`, that must include `digitalSignature` |
/// | a client certificate of version 1, as plain `openssl x509 -req` creates it | |
/// | `ssl.client.auth=requested`, and a client certificate from a CA that the broker does not name | the client warns, and connects without it |
///
/// Milena rejects the following ones, although Java accepts them:
///
/// | case | solution |
/// |---|---|
/// | a signature with SHA-1 | sign again with SHA-256 |
/// | an RSA key below 2,048 bits, or an Ed448 key | use RSA with 2,048 bits or more, P-256, P-384, P-521 or Ed25519 |
/// | an RSA-PSS signature whose salt is not as long as its hash | sign again with `-sigopt rsa_pss_saltlen:digest` |
/// | a broker with an RSA-PSS key and only TLS 1.2 | enable TLS 1.3 |
/// | a certificate with only `anyExtendedKeyUsage`, or an intermediate CA whose `extendedKeyUsage` lacks the role | issue it again with `serverAuth` or `clientAuth` |
/// | a name outside the `nameConstraints` of a CA in the trust store, or any CA with `nameConstraints` for the subject | use another CA |
/// | a trusted CA of version 1 that is not self-signed | issue it again with `CA:TRUE` |
/// | a broker or client certificate that is in the trust store itself, but has expired or is not valid yet | issue it again |
/// | a client whose subject has a `UniversalString`, or an identifier with a number above 32 bits | issue it again without that attribute |
/// | a broker certificate without a `subjectAltName`, unless it is in the trust store itself | issue it again with one |
#[derive(Clone, Default)]
pub struct Tls {
    pub(super) settings: SslSettings,
    /// The chain and the key from [`replace_identity`](Self::replace_identity).
    replacement: Arc<ArcSwapOption<[SecretBytes; 2]>>,
    own_config: Option<Arc<rustls::ClientConfig>>,
}

impl Tls {
    /// Trusts the CAs of the system, or those of `SSL_CERT_FILE` and `SSL_CERT_DIR`.
    pub fn new() -> Self {
        Self::default()
    }

    /// Uses this configuration as it is. It cannot be combined with other methods or with `ssl.*`
    /// settings.
    #[cfg(feature = "rustls")]
    pub fn rustls(config: Arc<rustls::ClientConfig>) -> Self {
        Self { own_config: Some(config), ..Self::default() }
    }

    /// Trusts only the certificates in this file (ssl.truststore.location).
    #[must_use]
    pub fn ca_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.settings.truststore.location = Some(path.into());
        self
    }

    /// Trusts only these certificates (ssl.truststore.certificates).
    #[must_use]
    pub fn ca_pem(mut self, pem: impl Into<Vec<u8>>) -> Self {
        self.settings.truststore.certificates = Some(Secret::new(pem.into()));
        self
    }

    /// Sets the client's certificate chain and private key for mutual TLS, as PEM files. Both can
    /// be the same file.
    #[must_use]
    pub fn identity_files(mut self, chain: impl Into<PathBuf>, key: impl Into<PathBuf>) -> Self {
        self.settings.keystore.location = Some(chain.into());
        self.settings.key_location = Some(key.into());
        Self { replacement: Arc::default(), ..self }
    }

    /// Sets the client's certificate chain and private key for mutual TLS
    /// (ssl.keystore.certificate.chain, ssl.keystore.key).
    #[must_use]
    pub fn identity_pem(mut self, chain: impl Into<Vec<u8>>, key: impl Into<Vec<u8>>) -> Self {
        self.settings.keystore.certificates = Some(Secret::new(chain.into()));
        self.settings.key = Some(Secret::new(key.into()));
        Self { replacement: Arc::default(), ..self }
    }

    /// Sets the password of an encrypted private key (ssl.key.password).
    #[must_use]
    pub fn key_password(mut self, password: impl Into<String>) -> Self {
        self.settings.key_password = Some(Secret::new(password.into()));
        self
    }

    /// Accepts every certificate. An attacker in the network can then read and change all records
    /// and passwords.
    ///
    /// For a self-signed certificate, pass that certificate to [`ca_file`](Self::ca_file) instead.
    #[must_use]
    pub fn danger_accept_any_certificate(mut self) -> Self {
        self.settings.accepts_any_certificate = true;
        self
    }

    /// Replaces the certificate chain and the key in all clients that were built with a clone of
    /// this value. Open connections stay.
    ///
    /// # Errors
    /// The PEM is invalid, or the key does not belong to the certificate. The previous identity
    /// then stays.
    pub fn replace_identity(
        &self,
        chain: impl Into<Vec<u8>>,
        key: impl Into<Vec<u8>>,
    ) -> Result<()> {
        let identity = [chain.into(), key.into()].map(Secret::new);
        let settings = self.settings_with(Some(&identity));
        self.check_own_config(&settings)
            .and_then(|()| settings.identity())
            .map_err(Error::config)?;
        self.replacement.store(Some(Arc::new(identity)));
        Ok(())
    }

    fn settings_with(&self, identity: Option<&[SecretBytes; 2]>) -> SslSettings {
        let mut settings = self.settings.clone();
        if let Some([chain, key]) = identity.cloned() {
            settings.keystore =
                StoreSettings { certificates: Some(chain), ..StoreSettings::default() };
            settings.key = Some(key);
            settings.key_location = None;
        }
        settings
    }

    fn check_own_config(&self, settings: &SslSettings) -> SecurityResult<()> {
        if self.own_config.is_some() && *settings != SslSettings::default() {
            return Err(SecurityError::new(
                "`Tls::rustls` cannot be combined with other settings of TLS",
            ));
        }
        Ok(())
    }

    /// Reads the current settings and the files that they name. Blocks.
    fn read_inputs(&self) -> TlsInputs {
        let settings = self.settings_with(self.replacement.load().as_deref());
        TlsInputs { files: settings.files().map(SecretBytes::read).collect(), settings }
    }
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Tls").field(&self.settings).finish()
    }
}

/// The inputs of a TLS configuration. File contents are compared, because a replaced file can have
/// the same size and modification time.
#[derive(PartialEq)]
struct TlsInputs {
    settings: SslSettings,
    files: Vec<SecurityResult<SecretBytes>>,
}

/// Provides the current TLS configuration of one client.
#[derive(Clone)]
pub(crate) struct TlsConfigSource(Arc<Mutex<LoadedTls>>);

struct LoadedTls {
    tls: Tls,
    /// The inputs of the last attempt, even if it has failed: each change causes at most one
    /// warning.
    inputs: TlsInputs,
    config: Arc<rustls::ClientConfig>,
}

impl TlsConfigSource {
    /// Reads the certificates. Blocks.
    pub(super) fn load(tls: Tls) -> SecurityResult<Self> {
        let inputs = tls.read_inputs();
        tls.check_own_config(&inputs.settings)?;
        let config = match &tls.own_config {
            Some(config) => Arc::clone(config),
            None => inputs.settings.client_config()?,
        };

        if tls.settings.accepts_any_certificate {
            tracing::warn!(
                "the certificates of brokers are not checked: an attacker can act as a broker"
            );
        } else if tls.settings.accepts_any_name {
            tracing::warn!(
                "ssl.endpoint.identification.algorithm is empty: each certificate of a trusted CA \
                 is accepted for each broker"
            );
        }

        Ok(Self(Arc::new(Mutex::new(LoadedTls { tls, inputs, config }))))
    }

    /// Turns off TLS session resumption, so that each connection receives and checks the broker's
    /// certificate. This lasts until a changed file causes a reload. Returns the new configuration.
    #[cfg(feature = "doctor")]
    pub(crate) async fn disable_resumption(&self) -> Arc<rustls::ClientConfig> {
        let mut loaded = self.0.lock().await;
        Arc::make_mut(&mut loaded.config).resumption = rustls::client::Resumption::disabled();
        Arc::clone(&loaded.config)
    }

    /// Returns the configuration for a new connection, and reloads it if a file has changed.
    /// Connections wait for each other here, so a hanging disk blocks only one thread.
    pub(crate) async fn current(&self) -> SecurityResult<Arc<rustls::ClientConfig>> {
        let mut loaded = Arc::clone(&self.0).lock_owned().await;
        unblock(move || {
            let inputs = loaded.tls.read_inputs();
            if inputs != loaded.inputs {
                match inputs.settings.client_config() {
                    Ok(config) => loaded.config = config,
                    Err(error) => tracing::warn!(
                        "keeping the previous certificates, because the new ones are invalid: \
                         {error}"
                    ),
                }
                loaded.inputs = inputs;
            }
            Ok(Arc::clone(&loaded.config))
        })
        .await
    }
}
