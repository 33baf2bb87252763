//! Decrypts a private key in PKCS#8 (feature `encrypted-keys`).

use pkcs8::pkcs5::pbes2::Kdf;
use pkcs8::{EncryptedPrivateKeyInfoRef, PrivateKeyInfoRef};
use rustls::pki_types::PrivateKeyDer;

use super::CONVERT_KEY;
use crate::error::{Result, bail};
use crate::secret::Secret;

/// The limit for the iterations of one file. It is far above the 600,000 that OWASP recommends.
pub(super) const MAX_COST: u64 = 10_000_000;
/// The limit for the product of scrypt's N, r and p. It allows 256 MiB of memory; OpenSSL allows
/// 32 MiB.
const MAX_SCRYPT_COST: u64 = 1 << 21;

pub(super) fn decrypt(der: &[u8], password: Option<&Secret>) -> Result<PrivateKeyDer<'static>> {
    let encrypted = EncryptedPrivateKeyInfoRef::try_from(der).ok();
    let Some(encrypted) = encrypted.filter(|key| key.encryption_algorithm.pbes2().is_some()) else {
        bail!("the private key is damaged, or its encryption is older than PBES2: {CONVERT_KEY}");
    };
    if encrypted.encryption_algorithm.pbes2().and_then(|scheme| cost_of(&scheme.kdf)).is_none() {
        bail!("the private key is damaged, or decrypting it would take too long: {CONVERT_KEY}");
    }

    let Some(password) = password else {
        bail!("the private key is encrypted, but its password is missing: set ssl.key.password");
    };

    match encrypted.decrypt(password) {
        Ok(key) if PrivateKeyInfoRef::try_from(key.as_bytes()).is_ok() => {
            Ok(PrivateKeyDer::Pkcs8(key.as_bytes().to_vec().into()))
        }
        _ => bail!("the password of the private key is wrong"),
    }
}

/// Returns the cost in iterations, or `None` if the decryption would panic, run out of memory, or
/// take hours.
pub(super) fn cost_of(kdf: &Kdf) -> Option<u64> {
    match kdf {
        Kdf::Pbkdf2(pbkdf2) => Some(pbkdf2.iteration_count.into()).filter(|cost| *cost <= MAX_COST),
        Kdf::Scrypt(scrypt) => {
            let blocks = u64::from(scrypt.block_size) * u64::from(scrypt.parallelization);
            scrypt
                .cost_parameter
                .checked_mul(blocks)
                .filter(|cost| (1..=MAX_SCRYPT_COST).contains(cost))
        }
        _ => None,
    }
}
