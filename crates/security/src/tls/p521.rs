//! The curve P-521 for providers that lack it, from the crate `p521` (feature `p521`, security_59).

use std::sync::Arc;

use p521::ecdsa::signature::Signer as _;
use p521::ecdsa::signature::hazmat::PrehashVerifier;
use p521::ecdsa::{DerSignature, VerifyingKey};
use p521::elliptic_curve::sec1::ToSec1Point;
use p521::pkcs8::DecodePrivateKey;
use p521::{PublicKey, Sec1Point, SecretKey};
use rustls::crypto::{ActiveKeyExchange, SharedSecret, SupportedKxGroup};
use rustls::pki_types::{
    AlgorithmIdentifier, InvalidSignature, PrivateKeyDer, SignatureVerificationAlgorithm,
    SubjectPublicKeyInfoDer, alg_id,
};
use rustls::sign::{Signer, SigningKey, public_key_to_spki};
use rustls::{Error, NamedGroup, PeerMisbehaved, SignatureAlgorithm, SignatureScheme};
use sha2::{Digest, Sha256, Sha384, Sha512};
use zeroize::Zeroizing;

use super::algorithms::Algorithms;
use crate::hash::random_bytes;

const SCHEME: SignatureScheme = SignatureScheme::ECDSA_NISTP521_SHA512;
/// The first byte of a point with both coordinates. TLS allows no other form.
const UNCOMPRESSED: u8 = 4;

/// The hashes that are accepted with P-521. They include SHA-256, which OpenSSL uses even on this
/// curve.
static VERIFIERS: [P521Verifier; 3] = [
    P521Verifier { id: alg_id::ECDSA_SHA256, hash: |message| Sha256::digest(message).to_vec() },
    P521Verifier { id: alg_id::ECDSA_SHA384, hash: |message| Sha384::digest(message).to_vec() },
    P521Verifier { id: alg_id::ECDSA_SHA512, hash: |message| Sha512::digest(message).to_vec() },
];

pub(super) fn add_algorithms(algorithms: &mut Algorithms) {
    for verifier in &VERIFIERS {
        if algorithms.find(alg_id::ECDSA_P521, verifier.id).is_none() {
            algorithms.all.push(verifier);
        }
    }

    // TLS 1.3 ties this scheme to P-521, and rustls then tries only the first algorithm of the
    // list. In TLS 1.2 the scheme names only the hash, so the other curves are valid too.
    let curves = [alg_id::ECDSA_P521, alg_id::ECDSA_P384, alg_id::ECDSA_P256];
    let of_scheme = curves
        .into_iter()
        .filter_map(|curve| algorithms.find(curve, alg_id::ECDSA_SHA512))
        .collect();
    algorithms.add_scheme(SCHEME, of_scheme);
}

#[derive(Debug)]
struct P521Verifier {
    id: AlgorithmIdentifier,
    hash: fn(&[u8]) -> Vec<u8>,
}

impl SignatureVerificationAlgorithm for P521Verifier {
    fn verify_signature(
        &self,
        key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let key = VerifyingKey::from(parse_point(key).ok_or(InvalidSignature)?);
        let signature = DerSignature::from_bytes(signature).map_err(|_| InvalidSignature)?;
        key.verify_prehash(&(self.hash)(message), &signature).map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        alg_id::ECDSA_P521
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.id
    }
}

/// Returns `None` if the point is not on the curve.
fn parse_point(bytes: &[u8]) -> Option<PublicKey> {
    PublicKey::from_sec1_bytes(bytes).ok().filter(|_| bytes.first() == Some(&UNCOMPRESSED))
}

/// Returns `None` if this is not a P-521 key.
pub(super) fn load_key(key: &PrivateKeyDer<'_>) -> Option<Arc<dyn SigningKey>> {
    let key = match key {
        PrivateKeyDer::Pkcs8(key) => SecretKey::from_pkcs8_der(key.secret_pkcs8_der()).ok()?,
        PrivateKeyDer::Sec1(key) => SecretKey::from_sec1_der(key.secret_sec1_der()).ok()?,
        _ => return None,
    };
    Some(Arc::new(P521Key(key.into())))
}

#[derive(Clone, Debug)]
struct P521Key(p521::ecdsa::SigningKey);

impl SigningKey for P521Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        offered.contains(&SCHEME).then(|| Box::new(self.clone()) as _)
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        Some(public_key_to_spki(&alg_id::ECDSA_P521, self.0.verifying_key().to_sec1_point(false)))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for P521Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let signature: DerSignature = self
            .0
            .try_sign(message)
            .map_err(|_| Error::General("cannot sign with P-521".to_owned()))?;
        Ok(signature.as_bytes().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        SCHEME
    }
}

/// In TLS 1.2, a server uses a key of P-521 only if the client also offers this curve for the key
/// exchange (RFC 8422, 5.1).
#[derive(Debug)]
pub(super) struct P521Group;

impl SupportedKxGroup for P521Group {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        // 521 random bits are a valid key, except with a chance of 2^-260.
        let mut number = Zeroizing::new(random_bytes::<66>());
        number[0] &= 1;
        let secret = SecretKey::from_slice(&*number).map_err(|_| Error::FailedToGetRandomBytes)?;
        Ok(Box::new(P521Exchange { public_key: secret.public_key().to_sec1_point(false), secret }))
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::secp521r1
    }
}

struct P521Exchange {
    secret: SecretKey,
    public_key: Sec1Point,
}

impl ActiveKeyExchange for P521Exchange {
    fn complete(self: Box<Self>, peer_key: &[u8]) -> Result<SharedSecret, Error> {
        let peer_key = parse_point(peer_key).ok_or(PeerMisbehaved::InvalidKeyShare)?;
        Ok(self.secret.diffie_hellman(&peer_key).raw_secret_bytes().as_slice().into())
    }

    fn pub_key(&self) -> &[u8] {
        self.public_key.as_bytes()
    }

    fn group(&self) -> NamedGroup {
        NamedGroup::secp521r1
    }
}
