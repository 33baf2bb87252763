//! The TLS configuration of a client.

use std::sync::{Arc, Once};

use der::Decode;
use der::asn1::AnyRef;
use rustls::client::ResolvesClientCert;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, SignatureScheme};

use super::certificate::{CertificateFields, DistinguishedName};
use super::settings::SslSettings;
use super::trust_store::TrustStore;
use super::verifier::ServerVerifier;
use crate::error::{Result, SecurityError, bail};

impl SslSettings {
    /// Reads the stores and returns the configuration of a client. It resumes sessions, without
    /// early data and ALPN.
    ///
    /// # Errors
    /// A store cannot be read, or the settings contradict each other.
    pub fn client_config(&self) -> Result<Arc<ClientConfig>> {
        let provider = self.provider()?;
        let identity = self.identity()?;

        let Self { accepts_any_name, accepts_any_certificate, .. } = *self;
        let truststore = match self.truststore()? {
            Some(certificates) => TrustStore::new(certificates, &provider),
            None if accepts_any_certificate => TrustStore::new(Vec::new(), &provider),
            None => TrustStore::new(system_roots()?, &provider),
        };
        if !accepts_any_certificate && !truststore.has_usable_certificate() {
            bail!("all certificates of the trust store are damaged");
        }

        let verifier = ServerVerifier { truststore, accepts_any_name, accepts_any_certificate };
        let Ok(builder) =
            ClientConfig::builder_with_provider(provider).with_protocol_versions(&self.versions())
        else {
            bail!(
                "ssl.cipher.suites, ssl.enabled.protocols and ssl.protocol have no version of TLS \
                 in common"
            );
        };

        let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
        Ok(Arc::new(match identity {
            Some(key) => builder
                .with_client_cert_resolver(Arc::new(ClientIdentity { key, warning: Once::new() })),
            None => builder.with_no_client_auth(),
        }))
    }
}

/// Sends the client's certificate only to a server that names its CA, or names no CA at all
/// (behaviour security_10).
///
/// A server ends the handshake for a certificate that it cannot check, even with
/// `ssl.client.auth=requested`. Java: `X509KeyManager.chooseClientAlias`.
#[derive(Debug)]
struct ClientIdentity {
    key: Arc<CertifiedKey>,
    warning: Once,
}

impl ResolvesClientCert for ClientIdentity {
    fn resolve(&self, named_cas: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let chain: Vec<_> =
            self.key.cert.iter().filter_map(|der| CertificateFields::parse(der)).collect();
        let named: Vec<_> = named_cas
            .iter()
            .filter_map(|der| Some(DistinguishedName(AnyRef::from_der(der).ok()?.value())))
            .collect();

        // The subjects count too, because the server's trust store can have the client's own
        // certificate.
        let mut own_names =
            chain.iter().flat_map(|fields| [fields.issuer_name, fields.subject_name]);
        if let (Some(top), Some(first_named)) = (chain.last(), named.first())
            && !own_names.any(|own| named.iter().any(|name| own.matches(*name)))
        {
            self.warning.call_once(|| {
                tracing::warn!(
                    "connecting without the client certificate: its CA {} is not among the {} \
                     that the server accepts, such as {first_named}",
                    top.issuer_name,
                    named.len(),
                );
            });
            return None;
        }

        Some(Arc::clone(&self.key))
    }

    fn has_certs(&self) -> bool {
        true
    }
}

fn system_roots() -> Result<Vec<CertificateDer<'static>>> {
    let roots = rustls_native_certs::load_native_certs().certs;
    if !roots.is_empty() {
        return Ok(roots);
    }

    let variable = |name| Some(format!("{name}={}", std::env::var_os(name)?.display()));
    let variables: Vec<_> =
        ["SSL_CERT_FILE", "SSL_CERT_DIR"].into_iter().filter_map(variable).collect();
    let places = if !variables.is_empty() {
        &variables.join(" and ")
    } else if cfg!(target_os = "linux") {
        "/etc/ssl, /etc/ssl/certs, /etc/pki/tls and /etc/pki/ca-trust"
    } else {
        "the certificate store of the system"
    };

    bail!(
        "found no CA certificates in {places}: set ssl.truststore.location, SSL_CERT_FILE or \
         SSL_CERT_DIR, or install the package ca-certificates"
    )
}

/// Returns the name that the certificate of `host` must have.
///
/// # Errors
/// The host is neither a DNS name nor an IP address.
pub fn server_name(host: &str) -> Result<ServerName<'static>> {
    let name = ServerName::try_from(host.strip_suffix('.').unwrap_or(host).to_owned());
    name.map_err(|_| SecurityError::new(format!("`{host}` is not a valid host name for TLS")))
}
