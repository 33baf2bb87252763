//! [`ClientVerifier`]: checks the certificate of a client.

use std::sync::Arc;

use milena_security::SecurityError;
use milena_security::tls::is_end_entity;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme,
};

/// Lets only CAs sign certificates. With rustls alone, a client whose own certificate is in the trust store could log in as any user.
#[derive(Debug)]
pub(crate) struct ClientVerifier {
    truststore: Vec<CertificateDer<'static>>,
    /// Has the whole trust store as its roots.
    with_all_roots: Arc<dyn ClientCertVerifier>,
    /// `None` if the trust store has no CA.
    with_ca_roots: Option<Arc<dyn ClientCertVerifier>>,
    is_required: bool,
}

impl ClientVerifier {
    pub(crate) fn new(
        truststore: Vec<CertificateDer<'static>>,
        provider: &Arc<CryptoProvider>,
        is_required: bool,
    ) -> Result<Self, SecurityError> {
        let mut cas = truststore.clone();
        cas.retain(|certificate| !is_end_entity(certificate));
        let with_ca_roots = if cas.is_empty() { None } else { Some(verifier_of(cas, provider)?) };
        let with_all_roots = verifier_of(truststore.clone(), provider)?;
        Ok(Self { truststore, with_all_roots, with_ca_roots, is_required })
    }
}

fn verifier_of(
    trusted: Vec<CertificateDer<'static>>,
    provider: &Arc<CryptoProvider>,
) -> Result<Arc<dyn ClientCertVerifier>, SecurityError> {
    let mut roots = RootCertStore::empty();
    trusted.into_iter().try_for_each(|certificate| roots.add(certificate)).map_err(invalid)?;
    WebPkiClientVerifier::builder_with_provider(Arc::new(roots), Arc::clone(provider))
        .build()
        .map_err(invalid)
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.is_required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.with_all_roots.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verifier = if self.truststore.contains(certificate) {
            &self.with_all_roots
        } else {
            self.with_ca_roots.as_ref().ok_or(CertificateError::UnknownIssuer)?
        };
        verifier.verify_client_cert(certificate, intermediates, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.with_all_roots.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.with_all_roots.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.with_all_roots.supported_verify_schemes()
    }
}

pub(crate) fn invalid(error: impl std::fmt::Display) -> SecurityError {
    SecurityError::new(format!("invalid TLS settings: {error}"))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use milena_security::tls::{Pem, provider};

    use super::*;

    fn certificate(name: &str) -> CertificateDer<'static> {
        let path = format!("{}/../security/tests/it/certificates/{name}.pem", env!("CARGO_MANIFEST_DIR"));
        Pem::parse(&std::fs::read(path).unwrap()).unwrap().certificates[0].clone()
    }

    #[test]
    fn security_41_client_in_the_truststore_cannot_sign_for_other_users() {
        let in_2096 = UnixTime::since_unix_epoch(Duration::from_secs(4_000_000_000));
        for names in [vec!["not-a-ca"], vec!["not-a-ca", "intermediate"]] {
            let truststore = names.iter().copied().map(certificate).collect();
            let verifier = ClientVerifier::new(truststore, &provider().unwrap(), true).unwrap();
            let accepts = |name: &str| verifier.verify_client_cert(&certificate(name), &[], in_2096).is_ok();
            assert!(accepts("not-a-ca"));
            assert!(!accepts("forged"));
            assert_eq!(accepts("leaf"), names.contains(&"intermediate"));
        }
    }
}
