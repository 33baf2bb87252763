//! Chooses the crypto provider, and adds what Java has and the provider lacks.
//!
//! The process-wide provider of rustls is neither read nor set, so other crates in the program are
//! not affected.

use std::sync::{Arc, LazyLock};

use rustls::crypto::CryptoProvider;
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::SigningKey;
use zeroize::Zeroizing;

use super::algorithms::Algorithms;
use super::explanation::SUPPORTED_KEYS;
use super::rsa_pss;
use crate::error::{Result, SecurityError};
use crate::secret::SecretBytes;

/// The providers of this build, the preferred one first. A function returns `None` if the CPU
/// cannot run its provider.
const PROVIDERS: &[fn() -> Option<CryptoProvider>] = &[
    #[cfg(feature = "aws-lc-rs")]
    || Some(rustls::crypto::aws_lc_rs::default_provider()),
    #[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
    || graviola::util::is_cpu_supported().then(rustls_graviola::default_provider),
    #[cfg(feature = "ring")]
    #[allow(
        deprecated,
        reason = "ring has no post-quantum key exchange, so it is the last choice"
    )]
    || Some(rustls::crypto::ring::default_provider()),
];

/// Returns the provider of the feature `aws-lc-rs`, or else graviola. If the CPU cannot run
/// graviola, returns that of the feature `ring`.
///
/// # Errors
/// No provider of this build runs on this CPU.
pub fn provider() -> Result<Arc<CryptoProvider>> {
    // rustls needs static references, so the additions are made once and never freed.
    static PROVIDER: LazyLock<Result<Arc<CryptoProvider>>> =
        LazyLock::new(|| first_supported(PROVIDERS).map(extend).map(Arc::new));
    PROVIDER.clone()
}

fn first_supported(providers: &[fn() -> Option<CryptoProvider>]) -> Result<CryptoProvider> {
    providers.iter().find_map(|provider| provider()).ok_or_else(|| {
        SecurityError::new(
            "TLS in the default build needs x86_64 with AES, PCLMULQDQ, AVX2, BMI and ADX, or \
             aarch64 with AES, PMULL and SHA2: for this CPU, build Milena with `--features \
             aws-lc-rs`",
        )
    })
}

fn extend(mut provider: CryptoProvider) -> CryptoProvider {
    let mut algorithms = Algorithms::of(provider.signature_verification_algorithms);
    rsa_pss::add_algorithms(&mut algorithms);
    #[cfg(feature = "p521")]
    {
        super::p521::add_algorithms(&mut algorithms);
        if provider.kx_groups.iter().all(|group| group.name() != rustls::NamedGroup::secp521r1) {
            provider.kx_groups.push(&super::p521::P521Group);
        }
    }
    provider.signature_verification_algorithms = algorithms.leak();
    provider
}

/// Loads a private key into the provider.
///
/// # Errors
/// The key is damaged or not supported.
pub fn signing_key(key: PrivateKeyDer<'static>) -> Result<Arc<dyn SigningKey>> {
    let key = Zeroizing::new(key);
    let keys = provider()?.key_provider;

    let loaded =
        rsa_pss::load_key(&key, keys).or_else(|| keys.load_private_key(key.clone_key()).ok());
    #[cfg(feature = "p521")]
    let loaded = loaded.or_else(|| super::p521::load_key(&key));

    loaded.ok_or_else(|| {
        SecurityError::new(format!(
            "the private key is damaged or not supported: use {SUPPORTED_KEYS}"
        ))
    })
}

/// Creates a private key in PKCS#8. It contains the public key, because ring reads no other keys.
///
/// # Errors
/// The system has no random numbers.
#[cfg(feature = "ring")]
pub fn new_p256_key() -> Result<SecretBytes> {
    use ring::rand::SystemRandom;
    use ring::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair};

    let key = EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_ASN1_SIGNING, &SystemRandom::new())
        .map_err(|_| {
        SecurityError::new("cannot create a key: the system has no random numbers")
    })?;
    Ok(SecretBytes::new(key.as_ref().to_vec()))
}

/// Creates a private key in PKCS#8. It contains the public key, because ring reads no other keys.
///
/// # Errors
/// No provider of this build runs on this CPU.
#[cfg(not(feature = "ring"))]
pub fn new_p256_key() -> Result<SecretBytes> {
    /// The version of PKCS#8, and the algorithm: id-ecPublicKey with prime256v1 (RFC 5915).
    const ALGORITHM: &[u8] = b"\x02\x01\x00\x30\x13\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\
          \x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07";

    // The providers of rustls cannot generate keys. But a private key is only a random number, and
    // they compute its public key.
    let mut number = Zeroizing::new(crate::hash::random_bytes::<32>());
    // The key must be less than the order of the curve, which starts with 0xffffffff.
    number[0] = number[0].min(0xfe);

    // The bytes around the number are the DER headers of PKCS#8. First load the key without its
    // public part, so that the provider computes that part. Then encode both.
    let private =
        [b"\x30\x41", ALGORITHM, b"\x04\x27\x30\x25\x02\x01\x01\x04\x20", &*number].concat();
    let public_key = signing_key(PrivateKeyDer::Pkcs8(private.into()))?
        .public_key()
        .and_then(|key| key.last_chunk::<65>().copied())
        .ok_or_else(|| {
            SecurityError::new("cannot create a key: the provider returns no public key")
        })?;

    let both = [
        b"\x30\x81\x87",
        ALGORITHM,
        b"\x04\x6d\x30\x6b\x02\x01\x01\x04\x20",
        &*number,
        b"\xa1\x44\x03\x42\x00",
        &public_key,
    ];
    Ok(SecretBytes::new(both.concat()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn security_02_unsupported_cpu_needs_another_provider() {
        let unsupported = || None;
        assert!(
            first_supported(&[unsupported])
                .unwrap_err()
                .to_string()
                .ends_with("`--features aws-lc-rs`")
        );
        assert!(first_supported(&[unsupported, PROVIDERS[0]]).is_ok());
    }
}
