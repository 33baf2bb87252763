//! Reads PKCS#12 stores (RFC 7292).

use std::panic::catch_unwind;

use p12_keystore::error::Error;
use p12_keystore::{Certificate, KeyStore, KeyStoreEntry, Pkcs12ImportPolicy};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::pem::only_key;
use crate::error::{Result, SecurityError, bail};
use crate::secret::Secret;

/// Returns the trusted certificates, and the first certificate of each key, as Java does.
pub(super) fn trusted(bytes: &[u8], password: Option<&Secret>) -> Result<Vec<CertificateDer<'static>>> {
    let mut store = open(bytes, password, Pkcs12ImportPolicy::Strict)?;
    if store.entries_len() == 0 {
        // Unlike keytool, OpenSSL does not mark certificates as trusted.
        store = open(bytes, password, Pkcs12ImportPolicy::Raw)?;
    }
    let certificates = store.entries().filter_map(|(_, entry)| match entry {
        KeyStoreEntry::Certificate(certificate) => Some(certificate),
        KeyStoreEntry::PrivateKeyChain(key) => key.certs().first(),
        KeyStoreEntry::Secret(_) => None,
    });
    Ok(certificates.map(to_der).collect())
}

/// Returns the only key and its chain.
pub(super) fn identity(
    bytes: &[u8],
    password: Option<&Secret>,
) -> Result<(PrivateKeyDer<'static>, Vec<CertificateDer<'static>>)> {
    let store = open(bytes, password, Pkcs12ImportPolicy::Strict)?;
    let keys = store.entries().filter_map(|(_, entry)| match entry {
        KeyStoreEntry::PrivateKeyChain(key) => Some(key),
        _ => None,
    });
    let key = only_key(keys.collect())?;
    Ok((PrivateKeyDer::Pkcs8(key.key().as_der().to_vec().into()), key.certs().iter().map(to_der).collect()))
}

fn open(bytes: &[u8], password: Option<&Secret>, policy: Pkcs12ImportPolicy) -> Result<KeyStore> {
    let text = password.map_or("", |password| password.expose());
    // pkcs5 0.8.1 panics if the cost of scrypt is 0. The cost cannot be checked before, because it can be in an encrypted part.
    let Ok(store) = catch_unwind(|| KeyStore::from_pkcs12(bytes, text, policy)) else {
        bail!("the PKCS#12 store is damaged: it has invalid parameters of encryption");
    };
    store.map_err(|error| {
        SecurityError::new(match (error, password) {
            (Error::MacError(_), Some(_)) => "the password of the PKCS#12 store is wrong".to_owned(),
            (Error::MacError(_), None) => "the password of the PKCS#12 store is missing".to_owned(),
            (error, _) => format!("the PKCS#12 store is damaged or not supported: {error}"),
        })
    })
}

fn to_der(certificate: &Certificate) -> CertificateDer<'static> {
    certificate.as_der().to_vec().into()
}
