//! SHA-2, HMAC, PBKDF2 and random bytes. They do not use the provider of TLS, so SASL works on
//! every CPU.

use hmac::{Hmac, KeyInit, Mac};
use rand::distr::{Alphanumeric, SampleString};
use sha2::{Digest, Sha256, Sha512};

use crate::secret::SecretBytes;

/// A hash function.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Hash {
    /// SHA-256.
    Sha256,
    /// SHA-512.
    Sha512,
}

impl Hash {
    /// Returns the size of a digest in bytes.
    pub fn size(self) -> usize {
        match self {
            Self::Sha256 => 32,
            Self::Sha512 => 64,
        }
    }

    /// Returns the digest of `data`.
    pub fn digest(self, data: &[u8]) -> SecretBytes {
        SecretBytes::new(match self {
            Self::Sha256 => Sha256::digest(data).to_vec(),
            Self::Sha512 => Sha512::digest(data).to_vec(),
        })
    }

    /// Returns the HMAC of `data` (RFC 2104).
    pub fn hmac(self, key: &[u8], data: &[u8]) -> SecretBytes {
        fn sign<M: Mac + KeyInit>(key: &[u8], data: &[u8]) -> SecretBytes {
            let mac = M::new_from_slice(key).expect("HMAC takes keys of any length");
            SecretBytes::new(mac.chain_update(data).finalize().as_bytes().to_vec())
        }
        match self {
            Self::Sha256 => sign::<Hmac<Sha256>>(key, data),
            Self::Sha512 => sign::<Hmac<Sha512>>(key, data),
        }
    }

    /// Derives a key from a password (RFC 8018). It takes milliseconds, so call it on a blocking
    /// thread.
    pub fn pbkdf2(self, password: &[u8], salt: &[u8], iterations: u32) -> SecretBytes {
        let mut key = vec![0; self.size()];
        match self {
            Self::Sha256 => pbkdf2::pbkdf2_hmac::<Sha256>(password, salt, iterations, &mut key),
            Self::Sha512 => pbkdf2::pbkdf2_hmac::<Sha512>(password, salt, iterations, &mut key),
        }
        SecretBytes::new(key)
    }
}

/// Returns bytes from a cryptographically secure generator.
pub fn random_bytes<const N: usize>() -> [u8; N] {
    rand::random()
}

/// Returns 32 random letters and digits, for a nonce or a password.
pub fn random_text() -> String {
    Alphanumeric.sample_string(&mut rand::rng(), 32)
}
