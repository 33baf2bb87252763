//! [`ClientVerifier`]: checks the certificate of a client.

use milena_security::SecurityError;
use milena_security::tls::{PeerRole, TrustStore};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme};

/// Lets only CAs sign certificates. With rustls alone, a client whose own certificate is in the
/// trust store could log in as any user.
#[derive(Debug)]
pub(crate) struct ClientVerifier {
    truststore: TrustStore,
    /// The subjects of the whole trust store. A client chooses its certificate by them.
    subjects: Vec<DistinguishedName>,
    is_required: bool,
}

impl ClientVerifier {
    pub(crate) fn new(
        trusted: Vec<CertificateDer<'static>>,
        provider: &CryptoProvider,
        is_required: bool,
    ) -> Result<Self, SecurityError> {
        let mut all = RootCertStore::empty();
        trusted.iter().try_for_each(|certificate| all.add(certificate.clone())).map_err(invalid)?;
        Ok(Self {
            truststore: TrustStore::new(trusted, provider),
            subjects: all.subjects(),
            is_required,
        })
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.is_required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.subjects
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.truststore.verify_chain(PeerRole::Client, certificate, intermediates, now)?;
        Ok(ClientCertVerified::assertion())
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

pub(crate) fn invalid(error: impl std::fmt::Display) -> SecurityError {
    SecurityError::new(format!("invalid TLS settings: {error}"))
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;
    use std::io;
    use std::sync::Arc;
    use std::time::Duration;

    use milena_security::tls::{
        Pem, SslSettings, explain_to_server, provider, server_name, signing_key,
    };
    use rustls::sign::{CertifiedKey, SingleCertAndKey};
    use rustls::time_provider::TimeProvider;
    use rustls::{ClientConnection, Connection, ServerConnection};

    use super::*;
    use crate::server_tls::{ServerTls, SslClientAuth};

    fn read(name: &str) -> String {
        let path =
            format!("{}/../security/tests/it/certificates/{name}", env!("CARGO_MANIFEST_DIR"));
        std::fs::read_to_string(path).unwrap()
    }

    fn certificate(name: &str) -> CertificateDer<'static> {
        Pem::parse(read(&format!("{name}.pem")).as_bytes()).unwrap().certificates[0].clone()
    }

    #[derive(Debug)]
    struct In2096;

    impl TimeProvider for In2096 {
        fn current_time(&self) -> Option<UnixTime> {
            Some(UnixTime::since_unix_epoch(Duration::from_secs(4_000_000_000)))
        }
    }

    /// Returns the user of a client with this chain and key, or the text for the broker's log.
    fn user_of(chain: &str, key: &str, version: &str) -> Result<Option<String>, String> {
        let mut ssl = SslSettings::default();
        ssl.set("ssl.truststore.certificates", &read("unusual/cas.pem")).unwrap();
        ssl.set("ssl.keystore.certificate.chain", &read("unusual/p256.pem")).unwrap();
        ssl.set("ssl.keystore.key", &read("unusual/p256.key")).unwrap();
        ssl.set("ssl.enabled.protocols", version).unwrap();
        let tls = ServerTls::open(&ssl, SslClientAuth::Requested, Default::default()).unwrap();
        let mut client = ssl.client_config().unwrap();
        let mut server = tls.config();
        let pem = Pem::parse((read(chain) + &read(key)).as_bytes()).unwrap();
        let key = signing_key(pem.private_key(None).unwrap()).unwrap();
        Arc::make_mut(&mut client).client_auth_cert_resolver =
            Arc::new(SingleCertAndKey::from(CertifiedKey::new(pem.certificates, key)));
        Arc::make_mut(&mut client).time_provider = Arc::new(In2096);
        Arc::make_mut(&mut server).time_provider = Arc::new(In2096);
        let client = ClientConnection::new(client, server_name("localhost").unwrap()).unwrap();
        let mut ends: [Connection; 2] =
            [client.into(), ServerConnection::new(server).unwrap().into()];
        for sender in [0, 1, 0, 1] {
            let mut wire = VecDeque::new();
            while ends[sender].write_tls(&mut wire).unwrap() > 0 {}
            while !wire.is_empty() {
                ends[1 - sender].read_tls(&mut wire).unwrap();
                ends[1 - sender]
                    .process_new_packets()
                    .map_err(|error| explain_to_server(&io::Error::other(error)))?;
            }
        }
        let [_, Connection::Server(server)] = ends else {
            unreachable!("the second end is the server")
        };
        assert!(!server.is_handshaking());
        Ok(tls.user_of(&server).unwrap())
    }

    #[test]
    fn security_58_client_of_version_1_needs_its_key_and_a_ca() {
        for version in ["TLSv1.2", "TLSv1.3"] {
            let user = user_of("unusual/version-1.pem", "unusual/p256.key", version);
            assert_eq!(user, Ok(Some(r"CN=build \#1".to_owned())));
            for (chain, key, expected) in [
                ("unusual/version-1.pem", "leaf.key", "a signature is wrong"),
                ("version-1.pem", "leaf.key", "no trusted CA has signed it"),
                (
                    "unusual/version-1-of-user.pem",
                    "unusual/p256.key",
                    "`user` in its chain is not a CA",
                ),
            ] {
                let error = user_of(chain, key, version).unwrap_err();
                assert!(
                    error.starts_with(&format!("the client's certificate is refused: {expected}")),
                    "{error}"
                );
            }
        }
    }

    #[test]
    fn security_59_client_can_have_a_p521_or_pss_key() {
        for name in ["p521", "pss"] {
            let user =
                user_of(&format!("unusual/{name}.pem"), &format!("unusual/{name}.key"), "TLSv1.3");
            assert_eq!(user, Ok(Some(format!("CN={name}"))));
        }
    }

    #[test]
    fn security_41_client_in_the_truststore_cannot_sign_for_other_users() {
        let in_2096 = In2096.current_time().unwrap();
        for names in [vec!["not-a-ca"], vec!["not-a-ca", "intermediate"]] {
            let truststore = names.iter().copied().map(certificate).collect();
            let verifier = ClientVerifier::new(truststore, &provider().unwrap(), true).unwrap();
            let accepts =
                |name: &str| verifier.verify_client_cert(&certificate(name), &[], in_2096).is_ok();
            assert!(accepts("not-a-ca"));
            assert!(!accepts("forged"));
            assert_eq!(accepts("leaf"), names.contains(&"intermediate"));
        }
    }
}
