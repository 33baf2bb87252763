//! Checks the certificate of a server.
//!
//! Like Java, and unlike rustls alone, it accepts a certificate that is in the trust store itself (security_05).

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{
    WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature_with_raw_key,
};
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, OtherError, RootCertStore, SignatureScheme};

use super::certificate::CertificateFields;
use crate::error::SecurityError;

/// Checks chain, dates and name.
#[derive(Debug)]
pub(super) struct ServerVerifier {
    pub(super) roots: RootCertStore,
    /// The certificates of ssl.truststore.*. Empty with the system's roots.
    pub(super) truststore: Vec<CertificateDer<'static>>,
    pub(super) algorithms: WebPkiSupportedAlgorithms,
    pub(super) accepts_any_name: bool,
    pub(super) accepts_any_certificate: bool,
}

impl ServerVerifier {
    fn verify_chain(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        let result = ParsedCertificate::try_from(certificate).and_then(|parsed| {
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                &self.roots,
                intermediates,
                now,
                self.algorithms.all,
            )
        });
        result.map_err(|error| match fields_of(certificate) {
            Ok(fields) if fields.is_self_issued => {
                refusal("it is self-signed: add this certificate to the trust store (ssl.truststore.location)")
            }
            Ok(fields) if fields.is_version_1 => refusal(
                "it has X.509 version 1: issue it again with a subjectAltName (`openssl x509 -req -extfile`), or add \
                 this certificate itself to the trust store",
            ),
            _ => error,
        })
    }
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
        let is_in_truststore = self.truststore.contains(certificate);
        if is_in_truststore {
            verify_dates(&fields_of(certificate)?, now)?;
        } else {
            self.verify_chain(certificate, intermediates, now)?;
        }
        if !self.accepts_any_name {
            verify_name(certificate, name, is_in_truststore)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if ParsedCertificate::try_from(certificate).is_ok() {
            return verify_tls12_signature(message, certificate, signed, &self.algorithms);
        }
        // rustls cannot parse version 1, and has no function for a bare key in TLS 1.2.
        let key = public_key_of(certificate)?;
        let key = webpki::RawPublicKeyEntity::try_from(&key).map_err(|_| CertificateError::BadEncoding)?;
        let of_scheme = self.algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        let mut algorithms = of_scheme.flat_map(|(_, algorithms)| *algorithms);
        if algorithms.any(|algorithm| key.verify_signature(*algorithm, message, signed.signature()).is_ok()) {
            return Ok(HandshakeSignatureValid::assertion());
        }
        Err(CertificateError::BadSignature.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature_with_raw_key(message, &public_key_of(certificate)?, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// Returns the public key of a certificate of any version.
pub(super) fn public_key_of(
    certificate: &CertificateDer<'_>,
) -> Result<SubjectPublicKeyInfoDer<'static>, Error> {
    let anchor = webpki::anchor_from_trusted_cert(certificate).map_err(|_| CertificateError::BadEncoding)?;
    Ok(webpki::spki_for_anchor(&anchor))
}

/// Whether a certificate is known not to be a CA. Such a certificate must not become a root: rustls lets every root sign for any name.
///
/// Java: `PKIXValidator.verifyTrustAnchor`.
pub fn is_end_entity(certificate: &CertificateDer<'_>) -> bool {
    let Ok(fields) = fields_of(certificate) else { return false };
    if fields.is_version_1 {
        // Version 1 has no extensions, and some old root CAs use it.
        return !fields.is_self_issued;
    }
    fields.is_ca() != Some(true)
}

fn fields_of<'a>(certificate: &'a CertificateDer<'_>) -> Result<CertificateFields<'a>, CertificateError> {
    CertificateFields::parse(certificate).ok_or(CertificateError::BadEncoding)
}

fn verify_dates(fields: &CertificateFields<'_>, time: UnixTime) -> Result<(), CertificateError> {
    let [not_before, not_after] = fields.validity().ok_or(CertificateError::BadEncoding)?;
    if time < not_before {
        return Err(CertificateError::NotValidYetContext { time, not_before });
    }
    if time > not_after {
        return Err(CertificateError::ExpiredContext { time, not_after });
    }
    Ok(())
}

/// The CN counts only for a certificate in the trust store, because the name constraints of a CA do not cover it.
fn verify_name(
    certificate: &CertificateDer<'_>,
    name: &ServerName<'_>,
    is_in_truststore: bool,
) -> Result<(), Error> {
    let result =
        ParsedCertificate::try_from(certificate).and_then(|parsed| verify_server_name(&parsed, name));
    let Err(error) = result else { return Ok(()) };
    let fields = fields_of(certificate)?;
    let (Some(common_name), Some(false)) = (fields.common_name(), fields.has_dns_name()) else {
        return Err(error);
    };
    if !matches!(name, ServerName::DnsName(host) if matches_host(&common_name, host.as_ref())) {
        let presented = vec![format!("CN={}", common_name.escape_debug())];
        return Err(CertificateError::NotValidForNameContext { expected: name.to_owned(), presented }.into());
    }
    if is_in_truststore {
        return Ok(());
    }
    Err(refusal(
        "it has the host name only in its CN: issue it again with a subjectAltName, or add this certificate itself to \
         the trust store",
    ))
}

fn matches_host(pattern: &str, host: &str) -> bool {
    match pattern.strip_prefix("*.") {
        Some(domain) => host.split_once('.').is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(domain)),
        None => pattern.eq_ignore_ascii_case(host),
    }
}

fn refusal(reason: &str) -> Error {
    CertificateError::Other(OtherError(Arc::new(SecurityError::new(reason)))).into()
}
