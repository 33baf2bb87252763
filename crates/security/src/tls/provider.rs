//! Chooses the crypto provider.
//!
//! The process-wide provider of rustls is neither read nor set, so other crates in the program are not affected.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::SigningKey;

use crate::error::{Result, SecurityError};

/// The providers of this build, the preferred one first. A function returns `None` if the CPU cannot run its provider.
pub const PROVIDERS: &[fn() -> Option<CryptoProvider>] = &[
    #[cfg(feature = "aws-lc-rs")]
    || Some(rustls::crypto::aws_lc_rs::default_provider()),
    #[cfg(feature = "ring")]
    #[allow(deprecated, reason = "the program has chosen ring")]
    || Some(rustls::crypto::ring::default_provider()),
    #[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
    || graviola::util::is_cpu_supported().then(rustls_graviola::default_provider),
];

/// Returns the provider of the feature `aws-lc-rs` or `ring`, or else graviola.
///
/// # Errors
/// No provider of this build runs on this CPU.
pub fn provider() -> Result<Arc<CryptoProvider>> {
    first_supported(PROVIDERS)
}

fn first_supported(providers: &[fn() -> Option<CryptoProvider>]) -> Result<Arc<CryptoProvider>> {
    providers.iter().find_map(|provider| provider()).map(Arc::new).ok_or_else(|| {
        SecurityError::new(
            "TLS in the default build needs x86_64 with AES, PCLMULQDQ, AVX2, BMI and ADX, or aarch64 with AES, PMULL \
             and SHA2: for this CPU, build with the feature `aws-lc-rs`",
        )
    })
}

/// Loads a private key into the provider.
///
/// # Errors
/// The key is damaged or not supported.
pub fn signing_key(key: PrivateKeyDer<'static>) -> Result<Arc<dyn SigningKey>> {
    provider()?.key_provider.load_private_key(key).map_err(|_| {
        SecurityError::new(
            "the private key is damaged or not supported: use RSA with at least 2048 bits, P-256, P-384 or Ed25519",
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn security_02_unsupported_cpu_needs_another_provider() {
        let unsupported = || None;
        assert!(
            first_supported(&[unsupported]).unwrap_err().to_string().ends_with("the feature `aws-lc-rs`")
        );
        assert!(first_supported(&[unsupported, PROVIDERS[0]]).is_ok());
    }
}
