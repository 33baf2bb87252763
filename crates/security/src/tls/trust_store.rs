//! [`TrustStore`]: checks the certificate of a peer, in clients and in brokers.

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key,
};
use rustls::pki_types::{
    CertificateDer, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer, UnixTime,
};
use rustls::{
    CertificateError, DigitallySignedStruct, Error, PeerMisbehaved, RootCertStore, SignatureScheme,
};
use webpki::{EndEntityCert, KeyUsage, RawPublicKeyEntity, VerifiedPath};

use super::certificate::{CertificateFields, PeerRole};
use super::explanation::{RefusedChain, explain_handshake_signature, refusal};
use super::rsa_pss;
use super::stand_in::StandIn;

/// The trusted certificates. Java: `X509TrustManager`.
///
/// Like Java, and unlike rustls alone, it accepts a certificate that is in the store itself
/// (behaviour security_05), and lets only CAs sign.
#[derive(Debug)]
pub struct TrustStore {
    /// The certificates of ssl.truststore.*, or else those of the system.
    certificates: Vec<CertificateDer<'static>>,
    roots: RootCertStore,
    algorithms: WebPkiSupportedAlgorithms,
}

impl TrustStore {
    /// Trusts these certificates, and those that the CAs among them have signed.
    pub fn new(certificates: Vec<CertificateDer<'static>>, provider: &CryptoProvider) -> Self {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(
            certificates.iter().filter(|certificate| can_be_root(certificate)).cloned(),
        );
        Self { certificates, roots, algorithms: provider.signature_verification_algorithms }
    }

    pub(super) fn has_usable_certificate(&self) -> bool {
        let is_end_entity =
            |certificate| fields_of(certificate).is_ok() && !can_be_root(certificate);
        !self.roots.is_empty() || self.certificates.iter().any(is_end_entity)
    }

    pub(super) fn contains(&self, certificate: &CertificateDer<'_>) -> bool {
        self.certificates.contains(certificate)
    }

    /// Checks signatures, dates, and the constraints of the CAs. It does not check the peer's name.
    ///
    /// # Errors
    /// The certificate is not trusted.
    pub fn verify_chain(
        &self,
        role: PeerRole,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), CertificateError> {
        let fields = fields_of(certificate)?;
        if self.contains(certificate) {
            return verify_dates(&fields, now);
        }

        // webpki refuses version 1 and `CA:TRUE` at once, so it checks a stand-in for such a
        // certificate.
        let stand_in = StandIn::of(certificate);
        let adapted: Vec<_>;
        let (checked, algorithms): (_, Vec<&dyn SignatureVerificationAlgorithm>) = match &stand_in {
            Some(stand_in) => {
                adapted = self
                    .algorithms
                    .all
                    .iter()
                    .map(|algorithm| stand_in.adapt(*algorithm))
                    .collect();
                (&stand_in.certificate, adapted.iter().map(|algorithm| algorithm as _).collect())
            }
            None => (certificate, self.algorithms.all.to_vec()),
        };

        let usage = match role {
            PeerRole::Server => KeyUsage::server_auth(),
            PeerRole::Client => KeyUsage::client_auth(),
        };
        let roots = &self.roots.roots;
        let result = EndEntityCert::try_from(checked).and_then(|parsed| {
            parsed
                .verify_for_usage(
                    &algorithms,
                    roots,
                    intermediates,
                    now,
                    usage,
                    None,
                    Some(&verify_issuers),
                )
                .map(drop)
        });

        if let Err(error) = result {
            let intermediates =
                intermediates.iter().filter_map(|der| CertificateFields::parse(der)).collect();
            let chain = RefusedChain {
                role,
                own: fields,
                intermediates,
                roots,
                algorithms: self.algorithms,
            };
            return Err(chain.explain(&error));
        }

        // webpki ignores keyUsage. Java checks it, so that the key of a CA, or one that is meant
        // only for encryption, cannot log in.
        if !fields.can_sign_handshakes() {
            return Err(refusal(
                "its keyUsage lacks digitalSignature: use a certificate that was issued for TLS",
            ));
        }
        if !fields.has_type_for(role) {
            return Err(refusal(
                "its nsCertType does not allow this use: issue it again without nsCertType",
            ));
        }

        Ok(())
    }

    /// Checks that the peer has signed a handshake of TLS 1.2 with the key of its certificate.
    ///
    /// # Errors
    /// The signature is wrong, or the key is not supported.
    pub fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        // rustls cannot parse a certificate of X.509 version 1, and for TLS 1.2 it has no function
        // that takes a bare key. So extract the key, and let webpki check the signature.
        let Some((_, algorithms)) =
            self.algorithms.mapping.iter().find(|(scheme, _)| *scheme == signed.scheme)
        else {
            return Err(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme.into());
        };

        let key = public_key_of(certificate)?;
        let key = RawPublicKeyEntity::try_from(&key).map_err(|_| CertificateError::BadEncoding)?;
        let is_valid = algorithms
            .iter()
            .any(|algorithm| key.verify_signature(*algorithm, message, signed.signature()).is_ok());
        if is_valid {
            return Ok(HandshakeSignatureValid::assertion());
        }
        Err(explain_handshake_signature(certificate, self.algorithms).into())
    }

    /// Checks that the peer has signed a handshake of TLS 1.3 with the key of its certificate.
    ///
    /// # Errors
    /// The signature is wrong, or the key is not supported.
    pub fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        // For TLS 1.3, rustls tries only the first algorithm of a scheme. An RSA-PSS key can have
        // one of two identifiers, so use the check for TLS 1.2, which tries all algorithms.
        if rsa_pss::is_own_scheme(signed.scheme) {
            return self.verify_tls12_signature(message, certificate, signed);
        }

        let key = public_key_of(certificate)?;
        verify_tls13_signature_with_raw_key(message, &key, signed, &self.algorithms).map_err(
            |error| match error {
                Error::InvalidCertificate(_) => {
                    explain_handshake_signature(certificate, self.algorithms).into()
                }
                error => error,
            },
        )
    }

    /// Returns the schemes with which a peer may sign.
    pub fn signature_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// Returns the public key of a certificate of any version.
pub(super) fn public_key_of(
    certificate: &CertificateDer<'_>,
) -> Result<SubjectPublicKeyInfoDer<'static>, Error> {
    let anchor =
        webpki::anchor_from_trusted_cert(certificate).map_err(|_| CertificateError::BadEncoding)?;
    Ok(webpki::spki_for_anchor(&anchor))
}

/// Whether a certificate is known to be a CA. No other certificate may become a root, because
/// rustls lets every root sign for any name.
///
/// Java: `PKIXValidator.verifyTrustAnchor`.
fn can_be_root(certificate: &CertificateDer<'_>) -> bool {
    let Ok(fields) = fields_of(certificate) else { return false };
    if fields.is_version_1 {
        // Version 1 has no extensions, and some old root CAs use it.
        return fields.is_self_issued;
    }
    fields.can_sign_certificates()
}

/// Checks that each intermediate may sign certificates. webpki ignores keyUsage, so without this
/// check a peer whose own certificate has `CA:TRUE` could sign for any name, even without
/// keyCertSign.
///
/// Java: `KeyChecker.verifyCAKeyUsage`.
fn verify_issuers(path: &VerifiedPath<'_>) -> Result<(), webpki::Error> {
    for issuer in path.intermediate_certificates() {
        if !fields_of(&issuer.der()).is_ok_and(|fields| fields.can_sign_certificates()) {
            return Err(webpki::Error::EndEntityUsedAsCa);
        }
    }
    Ok(())
}

pub(super) fn fields_of<'a>(
    certificate: &'a CertificateDer<'_>,
) -> Result<CertificateFields<'a>, CertificateError> {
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
