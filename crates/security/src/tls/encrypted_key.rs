//! Decrypts a private key in PKCS#8 (feature `encrypted-keys`).

use pkcs8::pkcs5::pbes2::Kdf;
use pkcs8::{EncryptedPrivateKeyInfoRef, PrivateKeyInfoRef};
use rustls::pki_types::PrivateKeyDer;

use super::CONVERT_KEY;
use crate::error::{Result, bail};
use crate::secret::Secret;

/// Far above the 600,000 iterations that OWASP recommends.
const MAX_PBKDF2_ITERATIONS: u32 = 10_000_000;
/// The limit for the product of scrypt's N, r and p. It allows 1 GiB of memory; OpenSSL allows 32 MiB.
const MAX_SCRYPT_COST: u128 = 1 << 23;

pub(super) fn decrypt(der: &[u8], password: Option<&Secret>) -> Result<PrivateKeyDer<'static>> {
    let encrypted = EncryptedPrivateKeyInfoRef::try_from(der).ok();
    let Some(encrypted) = encrypted.filter(|key| key.encryption_algorithm.pbes2().is_some()) else {
        bail!("the private key is damaged, or its encryption is older than PBES2: {CONVERT_KEY}");
    };
    if !encrypted.encryption_algorithm.pbes2().is_some_and(|scheme| has_usable_cost(&scheme.kdf)) {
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

/// With other costs the decryption panics, runs out of memory, or takes hours.
fn has_usable_cost(kdf: &Kdf) -> bool {
    match kdf {
        Kdf::Pbkdf2(pbkdf2) => pbkdf2.iteration_count <= MAX_PBKDF2_ITERATIONS,
        Kdf::Scrypt(scrypt) => {
            let blocks = u128::from(scrypt.block_size) * u128::from(scrypt.parallelization);
            (1..=MAX_SCRYPT_COST).contains(&(u128::from(scrypt.cost_parameter) * blocks))
        }
        _ => false,
    }
}
