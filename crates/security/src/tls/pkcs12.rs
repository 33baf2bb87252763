//! Reads PKCS#12 stores (RFC 7292).
//!
//! The crate `p12-keystore` 0.4 is not used. It panics on some parameters of scrypt, and they
//! cannot be checked before, because they can be in an encrypted part. It also has no limit for the
//! work of a whole file.

use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipherDecrypt, BlockModeDecrypt, KeyInit, KeyIvInit};
use der::asn1::{AnyRef, ObjectIdentifier};
use der::{Decode, Tag};
use hmac::digest::block_api::BlockSizeUser;
use hmac::digest::{Digest, FixedOutputReset};
use hmac::{Mac, SimpleHmac};
use pkcs8::PrivateKeyInfoRef;
use pkcs8::pkcs5::pbes2;
use pkcs12::kdf::{Pkcs12KeyType, derive_key};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use sha1::Sha1;
use sha2::{Sha224, Sha256, Sha384, Sha512, Sha512_224, Sha512_256};

use super::asn1::{items, sequence};
use super::certificate::CertificateFields;
use super::encrypted_key::{MAX_COST, cost_of};
use super::pem::only_key;
use crate::error::{Result, SecurityError, bail};
use crate::secret::{Secret, SecretBytes};

const DATA: &str = "1.2.840.113549.1.7.1";
const ENCRYPTED_DATA: &str = "1.2.840.113549.1.7.6";
const KEY_BAG: &str = "1.2.840.113549.1.12.10.1.1";
const ENCRYPTED_KEY_BAG: &str = "1.2.840.113549.1.12.10.1.2";
const CERTIFICATE_BAG: &str = "1.2.840.113549.1.12.10.1.3";
const LOCAL_KEY_ID: &str = "1.2.840.113549.1.9.21";
/// The attribute with which keytool marks a trusted certificate.
const TRUSTED_KEY_USAGE: &str = "2.16.840.1.113894.746875.1.1";
const PBES2: &str = "1.2.840.113549.1.5.13";
const SHA1_AND_3DES: &str = "1.2.840.113549.1.12.1.3";
const SHA1_AND_RC2_40: &str = "1.2.840.113549.1.12.1.6";

/// Returns the trusted certificates, and the first certificate of each key, as Java does.
pub(super) fn trusted(
    bytes: &[u8],
    password: Option<&Secret>,
) -> Result<Vec<CertificateDer<'static>>> {
    let Bags { keys, mut certificates } = open(bytes, password)?;
    let is_entry = |bag: &Bag<_>| bag.is_trusted || keys.iter().any(|key| bag.belongs_to(key));
    // Unlike keytool, OpenSSL does not mark certificates as trusted. So if no certificate is marked
    // or belongs to a key, all of them are trusted.
    if certificates.iter().any(is_entry) {
        certificates.retain(is_entry);
    }
    Ok(certificates.into_iter().map(|bag| bag.content).collect())
}

/// Returns the only key and its chain.
pub(super) fn identity(
    bytes: &[u8],
    password: Option<&Secret>,
) -> Result<(PrivateKeyDer<'static>, Vec<CertificateDer<'static>>)> {
    let Bags { keys, mut certificates } = open(bytes, password)?;
    let key = only_key(keys)?;
    // A certificate that is marked as trusted is an entry of its own, and not part of the key's
    // chain.
    certificates.retain(|bag| !bag.is_trusted || bag.belongs_to(&key));

    let mut chain = Vec::new();
    let mut next = certificates.iter().position(|bag| bag.belongs_to(&key));
    while let Some(index) = next {
        let certificate = certificates.remove(index).content;
        next = position_of_issuer(&certificate, &certificates);
        chain.push(certificate);
    }

    Ok((PrivateKeyDer::Pkcs8(key.content.expose().clone().into()), chain))
}

/// Returns `None` at the end of a chain: the certificate is self-issued or damaged, or the store
/// lacks its issuer.
fn position_of_issuer(
    certificate: &[u8],
    candidates: &[Bag<CertificateDer<'static>>],
) -> Option<usize> {
    let fields = CertificateFields::parse(certificate)?;
    if fields.is_self_issued {
        return None;
    }

    candidates.iter().position(|bag| {
        CertificateFields::parse(&bag.content)
            .is_some_and(|ca| ca.subject_name.0 == fields.issuer_name.0)
    })
}

#[derive(Default)]
struct Bags {
    keys: Vec<Bag<SecretBytes>>,
    certificates: Vec<Bag<CertificateDer<'static>>>,
}

struct Bag<T> {
    content: T,
    key_id: Option<Vec<u8>>,
    is_trusted: bool,
}

impl<T> Bag<T> {
    fn belongs_to(&self, key: &Bag<SecretBytes>) -> bool {
        self.key_id.is_some() && self.key_id == key.key_id
    }
}

/// Why a store cannot be read.
enum Failure {
    Damaged,
    WrongPassword,
    TooCostly,
    Unsupported(String),
}

type ReadResult<T> = std::result::Result<T, Failure>;

fn open(bytes: &[u8], password: Option<&Secret>) -> Result<Bags> {
    const CONVERT: &str =
        "convert it to PEM with `openssl pkcs12 -in store.p12 -nodes -out store.pem`";

    let text = password.map_or("", |password| password.expose());
    let mut utf16 = Vec::with_capacity(2 * text.len() + 2);
    utf16.extend(text.encode_utf16().chain([0]).flat_map(u16::to_be_bytes));

    let mut reader =
        StoreReader { password: text, utf16_password: utf16.into(), remaining_cost: MAX_COST };
    let mut result = reader.read_store(bytes);
    if text.is_empty() && matches!(result, Err(Failure::WrongPassword)) {
        // Try again with no bytes at all, because OpenSSL encodes a missing password without the
        // terminating zero.
        reader.utf16_password = Vec::new().into();
        result = reader.read_store(bytes);
    }

    match result {
        Ok(bags) => Ok(bags),
        Err(Failure::Damaged) => Err(SecurityError::new("the PKCS#12 store is damaged")),
        Err(Failure::WrongPassword) if password.is_some() => {
            bail!("the password of the PKCS#12 store is wrong")
        }
        Err(Failure::WrongPassword) => bail!("the password of the PKCS#12 store is missing"),
        Err(Failure::TooCostly) => {
            bail!("the PKCS#12 store is damaged, or decrypting it would take too long: {CONVERT}")
        }
        Err(Failure::Unsupported(oid)) => {
            bail!("the PKCS#12 store uses the algorithm {oid}, which is not supported: {CONVERT}")
        }
    }
}

struct StoreReader<'a> {
    password: &'a str,
    /// The password for the key derivation of PKCS#12 itself.
    utf16_password: SecretBytes,
    /// The iterations that the rest of the file may take.
    remaining_cost: u64,
}

impl StoreReader<'_> {
    fn read_store(&mut self, bytes: &[u8]) -> ReadResult<Bags> {
        let [_version, content, ref mac @ ..] = list(bytes)?[..] else {
            return Err(Failure::Damaged);
        };
        let content = wrapped_value(content)?.value();
        if let Some(mac) = mac.first() {
            self.verify_mac(*mac, content)?;
        }

        let mut bags = Bags::default();
        for part in list(content)? {
            let value = wrapped_value(part)?;
            let decrypted;
            let content = match &*kind_of(part)? {
                DATA => value.value(),
                ENCRYPTED_DATA => {
                    let [_version, encrypted, ..] = fields(value)?[..] else {
                        return Err(Failure::Damaged);
                    };
                    let [_kind, algorithm, data] = fields(encrypted)?[..] else { continue };
                    decrypted = self.decrypt(algorithm, data.value())?;
                    decrypted.expose()
                }
                other => return Err(Failure::Unsupported(other.to_owned())),
            };

            list(content)?.into_iter().try_for_each(|bag| self.read_bag(bag, &mut bags))?;
        }
        Ok(bags)
    }

    fn read_bag(&mut self, bag: AnyRef<'_>, bags: &mut Bags) -> ReadResult<()> {
        let [_kind, wrapper, ref optional @ ..] = fields(bag)?[..] else {
            return Err(Failure::Damaged);
        };

        let attributes = optional.first().and_then(|set| items(*set, Tag::Set)).unwrap_or_default();
        let attribute = |wanted| {
            attributes.iter().find(|pair| kind_of(**pair).is_ok_and(|kind| kind == wanted))
        };
        let key_id = attribute(LOCAL_KEY_ID).map(|pair| pair.value().to_vec());
        let is_trusted = attribute(TRUSTED_KEY_USAGE).is_some();

        let key: SecretBytes = match &*kind_of(bag)? {
            CERTIFICATE_BAG => {
                let content = wrapped_value(wrapped_value(bag)?)?.value().to_vec().into();
                bags.certificates.push(Bag { content, key_id, is_trusted });
                return Ok(());
            }
            KEY_BAG => wrapper.value().to_vec().into(),
            ENCRYPTED_KEY_BAG => {
                let [algorithm, data] = list(wrapper.value())?[..] else {
                    return Err(Failure::Damaged);
                };
                self.decrypt(algorithm, data.value())?
            }
            _ => return Ok(()),
        };

        PrivateKeyInfoRef::try_from(&key.expose()[..]).map_err(|_| Failure::Damaged)?;
        bags.keys.push(Bag { content: key, key_id, is_trusted });
        Ok(())
    }

    fn verify_mac(&mut self, mac: AnyRef<'_>, content: &[u8]) -> ReadResult<()> {
        let [digest, salt, ref iterations @ ..] = fields(mac)?[..] else {
            return Err(Failure::Damaged);
        };
        let [algorithm, expected] = fields(digest)?[..] else { return Err(Failure::Damaged) };

        let verify = match &*kind_of(algorithm)? {
            "1.3.14.3.2.26" => Derivation::verify_mac::<Sha1>,
            "2.16.840.1.101.3.4.2.1" => Derivation::verify_mac::<Sha256>,
            "2.16.840.1.101.3.4.2.2" => Derivation::verify_mac::<Sha384>,
            "2.16.840.1.101.3.4.2.3" => Derivation::verify_mac::<Sha512>,
            "2.16.840.1.101.3.4.2.4" => Derivation::verify_mac::<Sha224>,
            "2.16.840.1.101.3.4.2.5" => Derivation::verify_mac::<Sha512_224>,
            "2.16.840.1.101.3.4.2.6" => Derivation::verify_mac::<Sha512_256>,
            other => return Err(Failure::Unsupported(other.to_owned())),
        };

        verify(&self.derivation(salt, iterations.first().copied())?, content, expected.value())
    }

    fn decrypt(&mut self, algorithm: AnyRef<'_>, data: &[u8]) -> ReadResult<SecretBytes> {
        let [_kind, parameters] = fields(algorithm)?[..] else { return Err(Failure::Damaged) };
        let decrypt: fn(&Derivation, &[u8]) -> ReadResult<SecretBytes> = match &*kind_of(algorithm)?
        {
            PBES2 => {
                let scheme =
                    pbes2::Parameters::try_from(parameters).map_err(|_| Failure::Damaged)?;
                self.spend(cost_of(&scheme.kdf))?;
                return scheme
                    .decrypt(self.password, data)
                    .map(Secret::new)
                    .map_err(|_| Failure::WrongPassword);
            }
            SHA1_AND_3DES => Derivation::decrypt::<des::TdesEde3, 24>,
            SHA1_AND_RC2_40 => Derivation::decrypt::<rc2::Rc2, 5>,
            other => return Err(Failure::Unsupported(other.to_owned())),
        };

        let [salt, iterations] = fields(parameters)?[..] else { return Err(Failure::Damaged) };
        decrypt(&self.derivation(salt, Some(iterations))?, data)
    }

    fn derivation(
        &mut self,
        salt: AnyRef<'_>,
        iterations: Option<AnyRef<'_>>,
    ) -> ReadResult<Derivation> {
        let iterations =
            iterations.map_or(Ok(1), AnyRef::decode_as::<i32>).map_err(|_| Failure::TooCostly)?;
        self.spend(u64::try_from(iterations).ok())?;
        Ok(Derivation {
            password: self.utf16_password.clone(),
            salt: salt.value().to_vec(),
            iterations,
        })
    }

    /// Deducts iterations from the file's budget. `None` stands for a cost that is invalid or too
    /// high.
    fn spend(&mut self, cost: Option<u64>) -> ReadResult<()> {
        self.remaining_cost = cost
            .and_then(|cost| self.remaining_cost.checked_sub(cost))
            .ok_or(Failure::TooCostly)?;
        Ok(())
    }
}

/// The inputs of the key derivation in appendix B of RFC 7292.
struct Derivation {
    password: SecretBytes,
    salt: Vec<u8>,
    iterations: i32,
}

impl Derivation {
    fn derive<H>(&self, purpose: Pkcs12KeyType, size: usize) -> ReadResult<SecretBytes>
    where
        H: Digest + FixedOutputReset + BlockSizeUser,
    {
        let key =
            derive_key::<H>(self.password.expose(), &self.salt, purpose, self.iterations, size);
        key.map(Secret::new).map_err(|_| Failure::Damaged)
    }

    fn verify_mac<H>(&self, content: &[u8], expected: &[u8]) -> ReadResult<()>
    where
        H: Digest + FixedOutputReset + BlockSizeUser,
    {
        let key = self.derive::<H>(Pkcs12KeyType::Mac, <H as Digest>::output_size())?;
        let mac = SimpleHmac::<H>::new_from_slice(key.expose()).map_err(|_| Failure::Damaged)?;
        mac.chain_update(content).verify_slice(expected).map_err(|_| Failure::WrongPassword)
    }

    fn decrypt<C: KeyInit + BlockCipherDecrypt, const KEY_SIZE: usize>(
        &self,
        data: &[u8],
    ) -> ReadResult<SecretBytes> {
        let key = self.derive::<Sha1>(Pkcs12KeyType::EncryptionKey, KEY_SIZE)?;
        let iv = self.derive::<Sha1>(Pkcs12KeyType::Iv, 8)?;
        let cipher = cbc::Decryptor::<C>::new_from_slices(key.expose(), iv.expose())
            .map_err(|_| Failure::Damaged)?;
        cipher
            .decrypt_padded_vec::<Pkcs7>(data)
            .map(Secret::new)
            .map_err(|_| Failure::WrongPassword)
    }
}

fn list(der: &[u8]) -> ReadResult<Vec<AnyRef<'_>>> {
    sequence(der).ok_or(Failure::Damaged)
}

fn fields(value: AnyRef<'_>) -> ReadResult<Vec<AnyRef<'_>>> {
    items(value, Tag::Sequence).ok_or(Failure::Damaged)
}

/// Returns the OID with which a sequence starts.
fn kind_of(value: AnyRef<'_>) -> ReadResult<String> {
    let oid = fields(value)?.first().and_then(|oid| oid.decode_as::<ObjectIdentifier>().ok());
    oid.map(|oid| oid.to_string()).ok_or(Failure::Damaged)
}

/// Returns the value in the explicit tag that follows the OID of a sequence.
fn wrapped_value(value: AnyRef<'_>) -> ReadResult<AnyRef<'_>> {
    fields(value)?
        .get(1)
        .and_then(|wrapper| AnyRef::from_der(wrapper.value()).ok())
        .ok_or(Failure::Damaged)
}
