//! The TLS configuration of a client, and the texts of its errors.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use der::DateTime;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::sign::SingleCertAndKey;
use rustls::{AlertDescription, CertificateError, ClientConfig, Error, RootCertStore};

use super::settings::SslSettings;
use super::verifier::{ServerVerifier, is_end_entity};
use crate::error::{Result, SecurityError, bail};

impl SslSettings {
    /// Reads the stores and returns the configuration of a client. It resumes sessions, without early data and ALPN.
    ///
    /// # Errors
    /// A store cannot be read, or the settings contradict each other.
    pub fn client_config(&self) -> Result<Arc<ClientConfig>> {
        let provider = self.provider()?;
        let identity = self.identity()?;
        let truststore = self.truststore()?.unwrap_or_default();
        let Self { accepts_any_name, accepts_any_certificate, .. } = *self;
        let mut roots = RootCertStore::empty();
        if !accepts_any_certificate {
            roots.add_parsable_certificates(if truststore.is_empty() {
                system_roots()?
            } else {
                truststore.iter().filter(|certificate| !is_end_entity(certificate)).cloned().collect()
            });
            if roots.is_empty() && !truststore.iter().any(is_end_entity) {
                bail!("all certificates of the trust store are damaged");
            }
        }
        let algorithms = provider.signature_verification_algorithms;
        let verifier =
            ServerVerifier { roots, truststore, algorithms, accepts_any_name, accepts_any_certificate };
        let Ok(builder) =
            ClientConfig::builder_with_provider(provider).with_protocol_versions(&self.versions())
        else {
            bail!(
                "ssl.cipher.suites, ssl.enabled.protocols and ssl.protocol have no version of TLS in common"
            );
        };
        let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
        Ok(Arc::new(match identity {
            Some(identity) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity))),
            None => builder.with_no_client_auth(),
        }))
    }
}

fn system_roots() -> Result<Vec<CertificateDer<'static>>> {
    let roots = rustls_native_certs::load_native_certs().certs;
    if !roots.is_empty() {
        return Ok(roots);
    }
    let variable = |name| Some(format!("{name}={}", std::env::var_os(name)?.display()));
    let variables: Vec<_> = ["SSL_CERT_FILE", "SSL_CERT_DIR"].into_iter().filter_map(variable).collect();
    let places = if !variables.is_empty() {
        &variables.join(" and ")
    } else if cfg!(target_os = "linux") {
        "/etc/ssl, /etc/ssl/certs, /etc/pki/tls and /etc/pki/ca-trust"
    } else {
        "the certificate store of the system"
    };
    bail!(
        "found no CA certificates in {places}: set ssl.truststore.location, SSL_CERT_FILE or SSL_CERT_DIR, or install \
         the package ca-certificates"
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

/// Explains the error of a client's TLS stream. Returns `None` if it is an error of the socket.
pub fn explain(error: &io::Error) -> Option<SecurityError> {
    use AlertDescription as Alert;

    Some(SecurityError::new(match error.get_ref()?.downcast_ref()? {
        Error::InvalidCertificate(error) => {
            format!("the server's certificate is refused: {}", explain_certificate(error))
        }
        Error::AlertReceived(alert) => {
            let reason = match alert {
                Alert::CertificateRequired => "requires a client certificate: set ssl.keystore.location",
                Alert::CertificateExpired => "reports that the client certificate has expired",
                Alert::BadCertificate
                | Alert::CertificateUnknown
                | Alert::UnknownCA
                | Alert::UnsupportedCertificate
                | Alert::DecryptError => {
                    "requires a client certificate that it trusts: check ssl.keystore.location"
                }
                Alert::HandshakeFailure | Alert::ProtocolVersion | Alert::InsufficientSecurity => {
                    "has refused the handshake: check ssl.enabled.protocols, ssl.cipher.suites and the client certificate"
                }
                _ => "has ended the connection",
            };
            format!("the server {reason} (TLS alert {alert:?})")
        }
        error => format!("TLS error: {error}"),
    }))
}

fn explain_certificate(error: &CertificateError) -> String {
    let date = |time: &UnixTime| {
        let date = DateTime::from_unix_duration(Duration::from_secs(time.as_secs()));
        date.map_or_else(|_| format!("{time:?}"), |date| date.to_string())
    };
    match error {
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "no trusted CA has signed it: add its CA to the trust store (ssl.truststore.location)".to_owned()
        }
        CertificateError::ExpiredContext { not_after, .. } => {
            format!("it has expired at {}: renew it", date(not_after))
        }
        CertificateError::NotValidYetContext { not_before, .. } => {
            format!("it is not valid before {}: check the clocks", date(not_before))
        }
        CertificateError::NotValidForNameContext { expected, presented } => format!(
            "the name `{}` does not match its names [{}]: connect to one of them, or add the name to its subjectAltName",
            expected.to_str(),
            presented.join(", "),
        ),
        CertificateError::Other(reason) => reason.to_string(),
        error => error.to_string(),
    }
}
