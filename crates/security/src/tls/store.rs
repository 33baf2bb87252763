//! Reads a key store or a trust store. Its content decides the format, because Java reads PKCS#12
//! under the type JKS too.

use rustls::pki_types::{CertificateDer, PrivateKeyDer};

#[cfg(feature = "keystores")]
use super::jks::Jks;
use super::pem::Pem;
#[cfg(feature = "keystores")]
use super::pkcs12;
use crate::error::{Result, bail};
use crate::secret::Secret;

enum StoreFormat {
    Pem,
    Jks,
    Pkcs12,
    /// One certificate without PEM.
    Der,
}

impl StoreFormat {
    fn of(bytes: &[u8]) -> Self {
        match bytes {
            // The magic number of JKS.
            [0xfe, 0xed, 0xfe, 0xed, ..] => Self::Jks,
            // A certificate and a PKCS#12 store both begin with a sequence (0x30) and its length.
            // In a certificate another sequence follows, and in a store the version number.
            [0x30, 0x82, _, _, 0x30, ..] => Self::Der,
            [0x30, 0x80..=0x84, ..] => Self::Pkcs12,
            _ => Self::Pem,
        }
    }
}

/// Returns the certificates to trust.
pub(super) fn trusted(
    bytes: &[u8],
    password: Option<&Secret>,
) -> Result<Vec<CertificateDer<'static>>> {
    match StoreFormat::of(bytes) {
        #[cfg(feature = "keystores")]
        StoreFormat::Jks => Ok(Jks::parse(bytes, password)?.trusted),
        #[cfg(feature = "keystores")]
        StoreFormat::Pkcs12 => pkcs12::trusted(bytes, password),
        _ => Ok(parse_pem(bytes, password)?.certificates),
    }
}

/// Returns the only key and its chain.
pub(super) fn identity(
    bytes: &[u8],
    password: Option<&Secret>,
    key_password: Option<&Secret>,
) -> Result<(PrivateKeyDer<'static>, Vec<CertificateDer<'static>>)> {
    match StoreFormat::of(bytes) {
        #[cfg(feature = "keystores")]
        StoreFormat::Jks => Jks::parse(bytes, password)?.identity(key_password.or(password)),
        #[cfg(feature = "keystores")]
        StoreFormat::Pkcs12 => pkcs12::identity(bytes, password.or(key_password)),
        _ => {
            let pem = parse_pem(bytes, password)?;
            Ok((pem.private_key(key_password)?, pem.certificates))
        }
    }
}

/// Parses a store that must be PEM. For other formats the error has the command that converts them.
pub(super) fn parse_pem(bytes: &[u8], store_password: Option<&Secret>) -> Result<Pem> {
    const FEATURE: &str = "needs the feature `keystores`, or convert it to PEM with";
    const TO_PEM: &str = "`openssl pkcs12 -in store.p12 -nodes -out store.pem`";
    match StoreFormat::of(bytes) {
        StoreFormat::Pem if store_password.is_some() => {
            bail!(
                "a PEM store has no store password: remove it, and use ssl.key.password for an \
                 encrypted key"
            )
        }
        StoreFormat::Pem => Pem::parse(bytes),
        StoreFormat::Jks => bail!(
            "a JKS store {FEATURE} `keytool -importkeystore -srckeystore store.jks -destkeystore \
             store.p12 -deststoretype PKCS12` and {TO_PEM}"
        ),
        StoreFormat::Pkcs12 => bail!("a PKCS#12 store {FEATURE} {TO_PEM}"),
        StoreFormat::Der => {
            bail!("this is DER: convert it to PEM with `openssl x509 -inform der -in FILE`")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Without the feature `keystores`, all stores go to `parse_pem`.
    #[test]
    fn security_09_error_without_the_feature_has_the_command() {
        for (start, command) in [
            (b"\xfe\xed\xfe\xed\0", "keytool -importkeystore"),
            (b"\x30\x82\x04\0\x02", "openssl pkcs12"),
        ] {
            let error = parse_pem(start, Some(&"password".into())).unwrap_err().to_string();
            assert!(error.contains("`keystores`") && error.contains(command), "{error}");
        }
    }
}
