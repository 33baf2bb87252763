//! [`ServerVerifier`]: checks the certificate of a server.

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, SignatureScheme};

use super::certificate::PeerRole;
use super::explanation::refusal;
use super::trust_store::{TrustStore, fields_of};

/// Checks chain, dates and name.
#[derive(Debug)]
pub(super) struct ServerVerifier {
    pub(super) truststore: TrustStore,
    pub(super) accepts_any_name: bool,
    pub(super) accepts_any_certificate: bool,
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.accepts_any_certificate {
            return Ok(ServerCertVerified::assertion());
        }

        self.truststore.verify_chain(PeerRole::Server, certificate, intermediates, now)?;
        if !self.accepts_any_name {
            verify_name(certificate, name, self.truststore.contains(certificate))?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.truststore.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.truststore.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.truststore.signature_schemes()
    }
}

/// Checks that the certificate is for `name`. The CN is accepted only if the certificate itself is
/// in the trust store, because a CA's name constraints are not applied to the CN.
fn verify_name(
    certificate: &CertificateDer<'_>,
    name: &ServerName<'_>,
    is_in_truststore: bool,
) -> Result<(), Error> {
    let result = ParsedCertificate::try_from(certificate)
        .and_then(|parsed| verify_server_name(&parsed, name));
    let Err(error) = result else { return Ok(()) };

    // rustls reads only subjectAltName. Without a host name there, the CN counts, but only for a
    // certificate that is itself in the trust store.
    let fields = fields_of(certificate)?;
    let mismatch = |presented| {
        CertificateError::NotValidForNameContext { expected: name.to_owned(), presented }.into()
    };
    let (Some(common_name), Some(false)) = (fields.common_name(), fields.has_dns_name()) else {
        return Err(if fields.is_version_1 { mismatch(Vec::new()) } else { error });
    };
    if !matches!(name, ServerName::DnsName(host) if matches_host(&common_name, host.as_ref())) {
        return Err(mismatch(vec![format!("CN={}", common_name.escape_debug())]));
    }
    if is_in_truststore {
        return Ok(());
    }

    let problem =
        if fields.is_version_1 { "X.509 version 1" } else { "the host name only in its CN" };
    Err(refusal(format!(
        "it has {problem}: issue it again with a subjectAltName (`openssl x509 -req -extfile`), \
         or add this certificate itself to the trust store"
    ))
    .into())
}

fn matches_host(pattern: &str, host: &str) -> bool {
    match pattern.strip_prefix("*.") {
        Some(domain) => {
            host.split_once('.').is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(domain))
        }
        None => pattern.eq_ignore_ascii_case(host),
    }
}
