//! RSA keys that are only for PSS signatures (RFC 4055), as `keytool -keyalg RSASSA-PSS` creates
//! them (behaviour security_59).
//!
//! The providers implement PSS signatures, but only for keys of the type rsaEncryption. This file
//! registers the same implementations under the identifiers of PSS keys, and adds no cryptography.

use std::sync::Arc;

use rustls::crypto::KeyProvider;
use rustls::pki_types::{
    AlgorithmIdentifier, InvalidSignature, PrivateKeyDer, SignatureVerificationAlgorithm,
    SubjectPublicKeyInfoDer, alg_id,
};
use rustls::sign::{Signer, SigningKey};
use rustls::{Error, SignatureAlgorithm, SignatureScheme};

use super::algorithms::{Algorithm, Algorithms};
use super::asn1::{join, sequence};

/// id-RSASSA-PSS without parameters: the key may sign with any hash.
const ANY_HASH: AlgorithmIdentifier =
    AlgorithmIdentifier::from_slice(b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0a");

/// One of the schemes rsa_pss_pss_* of RFC 8446.
#[derive(Clone, Copy, Debug)]
struct PssScheme {
    own: SignatureScheme,
    /// The scheme with the same signatures for a key of the type rsaEncryption.
    ordinary: SignatureScheme,
    /// The identifier of this signature in a certificate. A key that is limited to this signature
    /// has the same identifier.
    id: AlgorithmIdentifier,
}

const SCHEMES: [PssScheme; 3] = [
    PssScheme {
        own: SignatureScheme::Unknown(0x0809),
        ordinary: SignatureScheme::RSA_PSS_SHA256,
        id: alg_id::RSA_PSS_SHA256,
    },
    PssScheme {
        own: SignatureScheme::Unknown(0x080a),
        ordinary: SignatureScheme::RSA_PSS_SHA384,
        id: alg_id::RSA_PSS_SHA384,
    },
    PssScheme {
        own: SignatureScheme::Unknown(0x080b),
        ordinary: SignatureScheme::RSA_PSS_SHA512,
        id: alg_id::RSA_PSS_SHA512,
    },
];

pub(super) fn is_own_scheme(scheme: SignatureScheme) -> bool {
    SCHEMES.iter().any(|pss| pss.own == scheme)
}

/// Whether the content of an AlgorithmIdentifier is id-RSASSA-PSS, with any parameters.
pub(super) fn is_key_algorithm(algorithm: &[u8]) -> bool {
    algorithm.starts_with(&ANY_HASH)
}

pub(super) fn add_algorithms(algorithms: &mut Algorithms) {
    for scheme in SCHEMES {
        let Some(ordinary) = algorithms.find(alg_id::RSA_ENCRYPTION, scheme.id) else { continue };
        let for_key = |key| -> Algorithm { Box::leak(Box::new(PssVerifier { key, ordinary })) };
        let both = vec![for_key(ANY_HASH), for_key(scheme.id)];
        algorithms.all.extend(&both);
        algorithms.add_scheme(scheme.own, both);
    }
}

#[derive(Debug)]
struct PssVerifier {
    key: AlgorithmIdentifier,
    ordinary: Algorithm,
}

impl SignatureVerificationAlgorithm for PssVerifier {
    fn verify_signature(
        &self,
        key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        self.ordinary.verify_signature(key, message, signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.key
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.ordinary.signature_alg_id()
    }
}

/// Returns `None` if this is not an RSA-PSS key that TLS can use.
pub(super) fn load_key(
    key: &PrivateKeyDer<'_>,
    provider: &dyn KeyProvider,
) -> Option<Arc<dyn SigningKey>> {
    let PrivateKeyDer::Pkcs8(key) = key else { return None };
    let [_version, algorithm, numbers, ..] = sequence(key.secret_pkcs8_der())?[..] else {
        return None;
    };

    let is_allowed = |scheme: &PssScheme| [&*ANY_HASH, &*scheme.id].contains(&algorithm.value());
    let schemes: Vec<_> = SCHEMES.into_iter().filter(is_allowed).collect();
    if schemes.is_empty() {
        return None;
    }

    // Load the numbers as an ordinary RSA key. Its public key then needs the PSS identifier again,
    // or it would not match the certificate.
    let ordinary =
        provider.load_private_key(PrivateKeyDer::Pkcs1(numbers.value().to_vec().into())).ok()?;
    let public_key = join(&[algorithm, *sequence(&ordinary.public_key()?)?.last()?])?.into();
    Some(Arc::new(PssKey { ordinary, schemes, public_key }))
}

#[derive(Debug)]
struct PssKey {
    ordinary: Arc<dyn SigningKey>,
    schemes: Vec<PssScheme>,
    public_key: SubjectPublicKeyInfoDer<'static>,
}

impl SigningKey for PssKey {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        let scheme = self.schemes.iter().find(|scheme| offered.contains(&scheme.own))?;
        let ordinary = self.ordinary.choose_scheme(&[scheme.ordinary])?;
        Some(Box::new(PssSigner { ordinary, scheme: scheme.own }))
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        Some(self.public_key.clone())
    }

    /// Reports an algorithm that no TLS 1.2 cipher suite has, so that a TLS 1.2 client gets an
    /// alert. If this returned `RSA`, rustls would close the connection without an alert.
    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::Unknown(0x09)
    }
}

#[derive(Debug)]
struct PssSigner {
    ordinary: Box<dyn Signer>,
    scheme: SignatureScheme,
}

impl Signer for PssSigner {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        self.ordinary.sign(message)
    }

    fn scheme(&self) -> SignatureScheme {
        self.scheme
    }
}
