//! Certificates and private keys in PEM (RFC 7468).
//!
//! Line breaks are optional, because a value in a Java properties file has lost them.

use base64::prelude::{BASE64_STANDARD, Engine};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use zeroize::Zeroizing;

use super::CONVERT_KEY;
#[cfg(feature = "encrypted-keys")]
use super::encrypted_key::decrypt;
use crate::error::{Result, SecurityError, bail};
use crate::secret::{Secret, SecretBytes};

/// The certificates and keys in a PEM text.
#[derive(Debug, Default)]
pub struct Pem {
    /// The certificates in the order of the text.
    pub certificates: Vec<CertificateDer<'static>>,
    keys: Vec<(KeyFormat, SecretBytes)>,
}

#[derive(Clone, Copy, Debug)]
enum KeyFormat {
    Pkcs1,
    Sec1,
    Pkcs8,
    EncryptedPkcs8,
}

impl Pem {
    /// Parses all blocks. Text between them and blocks of other kinds are ignored.
    ///
    /// # Errors
    /// A block is damaged.
    pub fn parse(text: &[u8]) -> Result<Self> {
        let text = Secret::new(String::from_utf8_lossy(text).into_owned());
        let mut pem = Self::default();
        for (number, block) in text.expose().split("-----BEGIN ").enumerate().skip(1) {
            let damaged =
                |reason| SecurityError::new(format!("PEM block {number} is damaged: {reason}"));
            let (label, rest) = block.split_once("-----").unwrap_or_default();
            let (body, _) =
                rest.split_once("-----END ").ok_or_else(|| damaged("it has no END line"))?;

            let format = match label {
                "CERTIFICATE" => None,
                "RSA PRIVATE KEY" => Some(KeyFormat::Pkcs1),
                "EC PRIVATE KEY" => Some(KeyFormat::Sec1),
                "PRIVATE KEY" => Some(KeyFormat::Pkcs8),
                "ENCRYPTED PRIVATE KEY" => Some(KeyFormat::EncryptedPkcs8),
                _ => continue,
            };
            if body.contains("DEK-Info:") {
                bail!("the private key has OpenSSL's old encryption: {CONVERT_KEY}");
            }

            let base64 = Secret::new(body.split_whitespace().collect::<Vec<_>>().concat());
            let mut der = Zeroizing::new(Vec::new());
            BASE64_STANDARD
                .decode_vec(base64, &mut der)
                .map_err(|_| damaged("it is not Base64"))?;
            let der = std::mem::take(&mut *der);

            match format {
                Some(format) => pem.keys.push((format, der.into())),
                None => pem.certificates.push(der.into()),
            }
        }

        Ok(pem)
    }

    /// Returns the only private key, decrypted if necessary.
    ///
    /// # Errors
    /// There is not exactly one key, the key is damaged, or the password is missing or wrong.
    pub fn private_key(&self, password: Option<&Secret>) -> Result<PrivateKeyDer<'static>> {
        let (format, der) = only_key(self.keys.iter().collect())?;
        Ok(match format {
            KeyFormat::Pkcs1 => PrivateKeyDer::Pkcs1(der.expose().clone().into()),
            KeyFormat::Sec1 => PrivateKeyDer::Sec1(der.expose().clone().into()),
            KeyFormat::Pkcs8 => PrivateKeyDer::Pkcs8(der.expose().clone().into()),
            KeyFormat::EncryptedPkcs8 => decrypt(der.expose(), password)?,
        })
    }
}

/// A store with several keys is refused, because no setting chooses one.
pub(super) fn only_key<T>(keys: Vec<T>) -> Result<T> {
    match <[T; 1]>::try_from(keys) {
        Ok([key]) => Ok(key),
        Err(keys) => bail!("expected one private key, but found {}", keys.len()),
    }
}

#[cfg(not(feature = "encrypted-keys"))]
fn decrypt(_der: &[u8], _password: Option<&Secret>) -> Result<PrivateKeyDer<'static>> {
    bail!(
        "an encrypted private key needs the feature `encrypted-keys`, or decrypt it with `openssl \
         pkey -in KEY -out NEW_KEY`"
    )
}
