//! Reads Java's JKS format. As in Java, certificates can be read without the password.
//!
//! The crate `jks` 0.3 is not used: it encodes passwords outside of ASCII wrongly, and allocates
//! any length that a file names.

use der::Decode;
use der::asn1::AnyRef;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use sha1::{Digest, Sha1};

use super::pem::only_key;
use crate::error::{Result, SecurityError, bail};
use crate::secret::{Secret, SecretBytes};

const DIGEST_SIZE: usize = 20;
const KEY_ENTRY: usize = 1;
const CERTIFICATE_ENTRY: usize = 2;

/// The entries of a JKS file.
#[derive(Default)]
pub(super) struct Jks {
    /// The trusted certificates, and the first certificate of each key.
    pub(super) trusted: Vec<CertificateDer<'static>>,
    keys: Vec<KeyEntry>,
}

struct KeyEntry {
    /// The encrypted private key.
    protected: Vec<u8>,
    chain: Vec<CertificateDer<'static>>,
}

impl Jks {
    pub(super) fn parse(bytes: &[u8], password: Option<&Secret>) -> Result<Self> {
        let (content, checksum) = bytes.split_last_chunk::<DIGEST_SIZE>().ok_or_else(damaged)?;
        let store = Reader(content).read_store().ok_or_else(damaged)?;

        // The format has this fixed text in its checksum.
        if let Some(password) = password
            && digest(password, &[b"Mighty Aphrodite", content]).expose() != checksum
        {
            bail!("the password of the JKS store is wrong");
        }
        Ok(store)
    }

    /// Returns the only key and its chain.
    pub(super) fn identity(
        self,
        password: Option<&Secret>,
    ) -> Result<(PrivateKeyDer<'static>, Vec<CertificateDer<'static>>)> {
        let KeyEntry { protected, chain } = only_key(self.keys)?;
        let Some(password) = password else {
            bail!("the password is missing: set ssl.keystore.password")
        };

        let fields = Vec::<AnyRef<'_>>::from_der(&protected).map_err(|_| damaged())?;
        let data = fields.get(1).ok_or_else(damaged)?.value();
        let (salt, rest) = data.split_first_chunk::<DIGEST_SIZE>().ok_or_else(damaged)?;
        let (encrypted, checksum) = rest.split_last_chunk::<DIGEST_SIZE>().ok_or_else(damaged)?;

        // JKS combines the key with a chain of digests by XOR. The chain starts with the salt.
        let mut key = Vec::with_capacity(encrypted.len());
        let mut pad = SecretBytes::new(salt.to_vec());
        for block in encrypted.chunks(DIGEST_SIZE) {
            pad = digest(password, &[pad.expose()]);
            key.extend(block.iter().zip(pad.expose()).map(|(byte, pad)| byte ^ pad));
        }

        if digest(password, &[&key]).expose() != checksum {
            bail!("the password of the private key is wrong: check ssl.key.password");
        }
        Ok((PrivateKeyDer::Pkcs8(key.into()), chain))
    }
}

fn damaged() -> SecurityError {
    SecurityError::new("the JKS store is damaged")
}

/// SHA-1 of the password in UTF-16, followed by `parts`.
fn digest(password: &Secret, parts: &[&[u8]]) -> SecretBytes {
    let mut hasher = Sha1::new();
    password.expose().encode_utf16().for_each(|unit| hasher.update(unit.to_be_bytes()));
    parts.iter().for_each(|part| hasher.update(part));
    hasher.finalize().to_vec().into()
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn read_store(&mut self) -> Option<Jks> {
        let mut store = Jks::default();
        let _magic_and_version = self.0.split_off(..8)?;
        for _ in 0..self.read_number(4)? {
            let kind = self.read_number(4)?;
            let _alias = self.read_field(2)?;
            let _created_at = self.0.split_off(..8)?;

            match kind {
                KEY_ENTRY => {
                    let protected = self.read_field(4)?.to_vec();
                    let chain: Vec<_> = (0..self.read_number(4)?)
                        .map(|_| self.read_certificate())
                        .collect::<Option<_>>()?;
                    store.trusted.extend(chain.first().cloned());
                    store.keys.push(KeyEntry { protected, chain });
                }
                CERTIFICATE_ENTRY => store.trusted.push(self.read_certificate()?),
                _ => return None,
            }
        }
        Some(store)
    }

    fn read_certificate(&mut self) -> Option<CertificateDer<'static>> {
        let _type = self.read_field(2)?;
        Some(self.read_field(4)?.to_vec().into())
    }

    /// Reads bytes that are preceded by their length, which itself has `length_size` bytes.
    fn read_field(&mut self, length_size: usize) -> Option<&'a [u8]> {
        let length = self.read_number(length_size)?;
        self.0.split_off(..length)
    }

    /// Reads a big-endian number of `size` bytes.
    fn read_number(&mut self, size: usize) -> Option<usize> {
        let bytes = self.0.split_off(..size)?;
        Some(bytes.iter().fold(0, |number, byte| number << 8 | usize::from(*byte)))
    }
}
