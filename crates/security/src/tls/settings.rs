//! [`SslSettings`]: the `ssl.*` settings that clients and brokers share.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use milena_settings::{printable_name, printable_value};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use rustls::version::{TLS12, TLS13};
use rustls::{CipherSuite, SupportedProtocolVersion};

use super::provider::{provider, signing_key};
use super::store;
use super::trust_store::public_key_of;
use crate::error::{Result, SecurityError, bail};
use crate::secret::{Secret, SecretBytes};

/// Where a key store or a trust store is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoreSettings {
    /// A file in PEM, JKS or PKCS#12.
    pub location: Option<PathBuf>,
    /// The password of a JKS or PKCS#12 file.
    pub password: Option<Secret>,
    /// Certificates in PEM, instead of a file.
    pub certificates: Option<SecretBytes>,
}

/// Where the user writes the `ssl.*` settings for the connections to one kind of endpoint.
///
/// A token endpoint and a schema registry do not use the settings for the brokers. So an error
/// about them must not advise to set `ssl.truststore.location`, which would have no effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SslSettingsPlace {
    /// Among the other settings of the client or the broker.
    #[default]
    TopLevel,
    /// As options of the login module in sasl.jaas.config.
    JaasOptions,
    /// Among the other settings, with this text before each name.
    Prefixed(&'static str),
}

#[cfg(feature = "oidc")]
impl SslSettingsPlace {
    /// Replaces each `ssl.*` setting in an error by the one that has an effect in this place.
    pub(crate) fn rename_settings(self, mut error: SecurityError) -> SecurityError {
        for (name, _) in SETTINGS {
            let effective = match self {
                Self::TopLevel => break,
                Self::JaasOptions => format!("the option {name} in sasl.jaas.config"),
                Self::Prefixed(prefix) => format!("{prefix}{name}"),
            };
            error = error.replace(name, &effective);
        }
        error
    }
}

/// The `ssl.*` settings. The methods that read files block.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SslSettings {
    /// The certificates to trust.
    pub truststore: StoreSettings,
    /// This side's certificate chain. A file contains the key too, unless there is a
    /// `key_location`.
    pub keystore: StoreSettings,
    /// This side's private key in PEM (ssl.keystore.key).
    pub key: Option<SecretBytes>,
    /// A PEM file with this side's private key.
    pub key_location: Option<PathBuf>,
    /// ssl.key.password.
    pub key_password: Option<Secret>,
    /// Whether a server's certificate may have any name (ssl.endpoint.identification.algorithm is
    /// empty).
    pub accepts_any_name: bool,
    /// Whether a server's certificate is not checked at all. No setting turns this on.
    pub accepts_any_certificate: bool,
    /// Where the user writes these settings. The errors of an HTTP client name them accordingly.
    pub place: SslSettingsPlace,
    /// ssl.cipher.suites. Empty for all.
    cipher_suites: Vec<CipherSuite>,
    /// ssl.enabled.protocols. Empty for all.
    enabled_protocols: Vec<&'static SupportedProtocolVersion>,
    /// Whether ssl.protocol is TLSv1.2.
    is_limited_to_tls12: bool,
}

/// Sets a field to a value. The error says which values are valid.
type Setter = fn(&mut SslSettings, &str) -> Result<()>;

const SETTINGS: [(&str, Setter); 19] = [
    ("ssl.truststore.location", |ssl, value| set_text(&mut ssl.truststore.location, value)),
    ("ssl.truststore.password", |ssl, value| set_text(&mut ssl.truststore.password, value)),
    ("ssl.truststore.certificates", |ssl, value| set_pem(&mut ssl.truststore.certificates, value)),
    ("ssl.truststore.type", |_, value| one_of(value, &["JKS", "PKCS12", "PEM"]).map(drop)),
    ("ssl.keystore.location", |ssl, value| set_text(&mut ssl.keystore.location, value)),
    ("ssl.keystore.password", |ssl, value| set_text(&mut ssl.keystore.password, value)),
    ("ssl.keystore.certificate.chain", |ssl, value| set_pem(&mut ssl.keystore.certificates, value)),
    ("ssl.keystore.key", |ssl, value| set_pem(&mut ssl.key, value)),
    ("ssl.keystore.type", |_, value| one_of(value, &["JKS", "PKCS12", "PEM"]).map(drop)),
    ("ssl.key.password", |ssl, value| set_text(&mut ssl.key_password, value)),
    ("ssl.endpoint.identification.algorithm", |ssl, value| {
        ssl.accepts_any_name = value.is_empty() || one_of(value, &["https", "none"])? == "none";
        Ok(())
    }),
    ("ssl.cipher.suites", |ssl, value| {
        cipher_suites(value).map(|suites| ssl.cipher_suites = suites)
    }),
    ("ssl.enabled.protocols", |ssl, value| {
        protocols(value).map(|versions| ssl.enabled_protocols = versions)
    }),
    ("ssl.protocol", |ssl, value| {
        one_of(value, &["TLSv1.3", "TLSv1.2", "TLS"])
            .map(|name| ssl.is_limited_to_tls12 = name == "TLSv1.2")
    }),
    ("ssl.engine.factory.class", |_, value| {
        jvm_default(value, "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory")
    }),
    ("ssl.keymanager.algorithm", |_, value| jvm_default(value, "SunX509")),
    ("ssl.trustmanager.algorithm", |_, value| jvm_default(value, "PKIX")),
    ("ssl.provider", |_, value| jvm_default(value, "")),
    ("ssl.secure.random.implementation", |_, value| jvm_default(value, "")),
];

impl SslSettings {
    /// Returns the defaults for an endpoint that has its own settings, such as a token endpoint.
    pub fn written_in(place: SslSettingsPlace) -> Self {
        Self { place, ..Self::default() }
    }

    /// Sets a setting by its Kafka name. Returns `false` if there is no such setting.
    ///
    /// # Errors
    /// The value is invalid. Passwords and keys are checked later, when they are used.
    pub fn set(&mut self, key: &str, value: &str) -> Result<bool> {
        let Some((_, set)) = SETTINGS.iter().find(|(name, _)| *name == key) else {
            return Ok(false);
        };
        set(self, value.trim())
            .map_err(|error| error.context(format_args!("`{key}={}`", printable_value(value))))?;
        Ok(true)
    }

    /// Returns the files that the settings name.
    pub fn files(&self) -> impl Iterator<Item = &Path> {
        [&self.truststore.location, &self.keystore.location, &self.key_location]
            .into_iter()
            .filter_map(Option::as_deref)
    }

    /// Returns the crypto provider with the enabled cipher suites.
    ///
    /// # Errors
    /// See [`provider`].
    pub fn provider(&self) -> Result<Arc<CryptoProvider>> {
        let mut provider = Arc::unwrap_or_clone(provider()?);
        if !self.cipher_suites.is_empty() {
            let find =
                |id: &CipherSuite| provider.cipher_suites.iter().find(|suite| suite.suite() == *id);
            provider.cipher_suites = self.cipher_suites.iter().filter_map(find).copied().collect();
        }
        Ok(Arc::new(provider))
    }

    /// Returns the enabled versions of TLS.
    pub fn versions(&self) -> Vec<&'static SupportedProtocolVersion> {
        let mut versions =
            if self.is_limited_to_tls12 { vec![&TLS12] } else { vec![&TLS13, &TLS12] };
        versions.retain(|version| {
            self.enabled_protocols.is_empty() || self.enabled_protocols.contains(version)
        });
        versions
    }

    /// Reads the trusted certificates. Returns `None` if no trust store is set.
    ///
    /// # Errors
    /// The store cannot be read or is empty.
    pub fn truststore(&self) -> Result<Option<Vec<CertificateDer<'static>>>> {
        self.truststore.source().read(
            "ssl.truststore.location",
            "ssl.truststore.certificates",
            |bytes| {
                let certificates = store::trusted(bytes, self.truststore.password.as_ref())?;
                if certificates.is_empty() {
                    bail!("found no certificate: PEM starts with -----BEGIN CERTIFICATE-----");
                }
                Ok(certificates)
            },
        )
    }

    /// Reads this side's key and certificate chain. Returns `None` if no key store is set.
    ///
    /// # Errors
    /// The store cannot be read, or the key does not belong to the certificate.
    pub fn identity(&self) -> Result<Option<Arc<CertifiedKey>>> {
        match (&self.key, &self.keystore.certificates, &self.keystore.location) {
            (Some(_), _, Some(_)) => {
                bail!("ssl.keystore.location and ssl.keystore.key are both set: remove one")
            }
            (Some(_), None, None) => bail!("ssl.keystore.key needs ssl.keystore.certificate.chain"),
            (None, Some(_), None) => bail!("ssl.keystore.certificate.chain needs ssl.keystore.key"),
            _ => {}
        }

        let password = self.keystore.password.as_ref();
        let key_password = self.key_password.as_ref();
        let key = self.read_separate_key()?;

        self.keystore.source().read(
            "ssl.keystore.location",
            "ssl.keystore.certificate.chain",
            |bytes| {
                let (key, chain) = match key {
                    Some(key) => (key, store::parse_pem(bytes, password)?.certificates),
                    None => store::identity(bytes, password, key_password)?,
                };
                certify(key, chain)
            },
        )
    }

    /// Reads the private key from `key` or `key_location`. Returns `None` if neither is set: the
    /// key is then in the key store, if there is one.
    fn read_separate_key(&self) -> Result<Option<PrivateKeyDer<'static>>> {
        let source = FileOrPem { location: self.key_location.as_deref(), pem: self.key.as_ref() };
        source.read("the key file", "ssl.keystore.key", |bytes| {
            store::parse_pem(bytes, self.keystore.password.as_ref())?
                .private_key(self.key_password.as_ref())
        })
    }
}

impl StoreSettings {
    fn source(&self) -> FileOrPem<'_> {
        FileOrPem { location: self.location.as_deref(), pem: self.certificates.as_ref() }
    }
}

/// The two settings that can provide a store or a key: a file, or PEM text. At most one may be set.
struct FileOrPem<'a> {
    location: Option<&'a Path>,
    pem: Option<&'a SecretBytes>,
}

impl FileOrPem<'_> {
    /// Passes the content to `parse`. `file_key` and `pem_key` name the two settings in errors.
    fn read<T>(
        &self,
        file_key: &str,
        pem_key: &str,
        parse: impl FnOnce(&[u8]) -> Result<T>,
    ) -> Result<Option<T>> {
        match (self.location, self.pem) {
            (None, None) => Ok(None),
            (Some(_), Some(_)) => bail!("{file_key} and {pem_key} are both set: remove one"),
            (None, Some(pem)) => {
                parse(pem.expose()).map(Some).map_err(|error| error.context(pem_key))
            }
            // The setting contains the key itself instead of a path. A "file not found" error would
            // print it.
            (Some(path), None) if path.to_string_lossy().contains("-----BEGIN") => {
                bail!("{file_key} is PEM and not a path: use {pem_key}")
            }
            (Some(path), None) => {
                let bytes = SecretBytes::read(path).map_err(|error| error.context(file_key))?;
                let name = format!("{file_key} `{}`", path.display());
                parse(bytes.expose()).map(Some).map_err(|error| error.context(name))
            }
        }
    }
}

/// Pairs a key with its chain, and moves the key's certificate to the front.
fn certify(
    key: PrivateKeyDer<'static>,
    mut chain: Vec<CertificateDer<'static>>,
) -> Result<Arc<CertifiedKey>> {
    let key = signing_key(key)?;
    if chain.is_empty() {
        bail!("found no certificate for the private key");
    }

    // `CertifiedKey::keys_match` would refuse certificates of X.509 version 1, which Java's brokers
    // accept.
    if let Some(public_key) = key.public_key() {
        let is_own = |certificate: &CertificateDer<'_>| {
            public_key_of(certificate).is_ok_and(|key| key == public_key)
        };
        let Some(own) = chain.iter().position(is_own) else {
            bail!("the private key does not belong to the certificate");
        };
        chain[..=own].rotate_right(1);
    }

    Ok(Arc::new(CertifiedKey::new(chain, key)))
}

fn set_text<'a, T: From<&'a str>>(field: &mut Option<T>, value: &'a str) -> Result<()> {
    *field = (!value.is_empty()).then(|| value.into());
    Ok(())
}

fn set_pem(field: &mut Option<SecretBytes>, value: &str) -> Result<()> {
    *field = (!value.is_empty()).then(|| value.as_bytes().to_vec().into());
    Ok(())
}

fn one_of(value: &str, valid: &[&'static str]) -> Result<&'static str> {
    let found = valid.iter().copied().find(|name| name.eq_ignore_ascii_case(value));
    found.ok_or_else(|| SecurityError::new(format!("expected one of {}", valid.join(", "))))
}

fn jvm_default(value: &str, default: &str) -> Result<()> {
    if !value.is_empty() && value != default {
        bail!(
            "this names a class or an algorithm of the JVM, and only its default is supported: \
             remove the setting"
        );
    }
    Ok(())
}

fn list(value: &str) -> impl Iterator<Item = &str> {
    value.split(',').map(str::trim).filter(|item| !item.is_empty())
}

/// Parses a list of TLS versions. Many old files list TLSv1 and TLSv1.1 too. As in Java 17, these
/// versions stay disabled.
fn protocols(value: &str) -> Result<Vec<&'static SupportedProtocolVersion>> {
    let current = list(value).filter(|name| !["TLSv1", "TLSv1.1"].contains(name));
    let version = |name| {
        Ok(if one_of(name, &["TLSv1.2", "TLSv1.3"])? == "TLSv1.2" { &TLS12 } else { &TLS13 })
    };

    let versions = current.map(version).collect::<Result<Vec<_>>>()?;
    if versions.is_empty() && !value.is_empty() {
        bail!("expected TLSv1.2 or TLSv1.3");
    }
    Ok(versions)
}

fn cipher_suites(value: &str) -> Result<Vec<CipherSuite>> {
    let iana_name = |suite: &CipherSuite| format!("{suite:?}").replace("TLS13_", "TLS_");
    let known: Vec<_> =
        provider()?.cipher_suites.iter().map(rustls::SupportedCipherSuite::suite).collect();

    let find = |name: &str| match known.iter().find(|suite| iana_name(suite) == name) {
        Some(suite) => Ok(*suite),
        None => bail!(
            "unknown cipher suite {}: use {}",
            printable_name(name),
            known.iter().map(iana_name).collect::<Vec<_>>().join(", ")
        ),
    };
    list(value).map(find).collect()
}
