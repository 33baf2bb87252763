//! PKCS#12 stores of all kinds, also prepared ones.

use der::asn1::{AnyRef, ObjectIdentifier};
use der::{Encode, Tag, TagNumber};
use milena_security::tls::{Pem, SslSettings};
use pkcs8::pkcs5::pbes2;

use crate::{assert_error, path, read, ssl};

const PASSWORD: &str = "password";

fn store(bytes: Vec<u8>) -> SslSettings {
    let mut settings = ssl(&[("truststore.password", PASSWORD)]);
    settings.truststore.certificates = Some(bytes.into());
    settings
}

#[test]
fn security_09_pkcs12_of_openssl_and_keytool_is_read() {
    let certificates = |name| Pem::parse(read(name).as_bytes()).unwrap().certificates;
    let chain = certificates("unusual/ca-true.pem");
    for (name, password) in [
        ("legacy", "pässword"),
        ("no-password", ""),
        ("no-mac", PASSWORD),
        ("not-encrypted", PASSWORD),
        ("keytool", PASSWORD),
    ] {
        let file = path(&format!("unusual/{name}.p12"));
        let identity = |password| {
            ssl(&[("keystore.location", &file), ("keystore.password", password)]).identity()
        };
        assert_eq!(identity(password).expect(name).unwrap().cert, chain);
        assert_error(identity("other"), "store is wrong");
        let trusted =
            ssl(&[("truststore.location", &file), ("truststore.password", password)]).truststore();
        assert_eq!(trusted.unwrap().unwrap(), chain[..1]);
    }
    let unmarked = store(std::fs::read(path("unusual/cas.p12")).unwrap());
    assert_eq!(unmarked.truststore(), Ok(Some(certificates("unusual/cas.pem"))));
}

#[test]
fn security_62_changed_byte_never_panics() {
    for name in ["no-mac", "not-encrypted"] {
        let bytes = std::fs::read(path(&format!("unusual/{name}.p12"))).unwrap();
        let step = if name == "no-mac" { 1 } else { 100 };
        let is_refused = |index: &usize| {
            let mut changed = bytes.clone();
            changed[*index] ^= 1 << (index % 8);
            store(changed).truststore().is_err()
        };
        let (refused, read): (Vec<_>, Vec<_>) =
            (0..bytes.len()).step_by(step).partition(is_refused);
        assert!(!refused.is_empty() && (name == "no-mac" || read.is_empty()), "{name}: {read:?}");
    }
}

fn encode(tag: Tag, parts: &[&[u8]]) -> Vec<u8> {
    AnyRef::new(tag, &parts.concat()).unwrap().to_der().unwrap()
}

fn sequence(parts: &[&[u8]]) -> Vec<u8> {
    encode(Tag::Sequence, parts)
}

fn octets(bytes: &[u8]) -> Vec<u8> {
    encode(Tag::OctetString, &[bytes])
}

fn number(value: u64) -> Vec<u8> {
    value.to_der().unwrap()
}

/// A sequence that starts with an OID of PKCS.
fn typed(oid: &str, parts: &[&[u8]]) -> Vec<u8> {
    let oid = if oid.starts_with('.') { format!("1.2.840.113549.1{oid}") } else { oid.to_owned() };
    sequence(&[&ObjectIdentifier::new(&oid).unwrap().to_der().unwrap(), &parts.concat()])
}

fn tagged(constructed: bool, value: &[u8]) -> Vec<u8> {
    encode(Tag::ContextSpecific { constructed, number: TagNumber(0) }, &[value])
}

fn pbes2_with(kdf: &[u8]) -> Vec<u8> {
    typed(".5.13", &[&sequence(&[kdf, &typed("2.16.840.1.101.3.4.1.42", &[&octets(&[0; 16])])])])
}

/// Returns a store whose key has this algorithm. The algorithm is hidden in an encrypted part.
fn store_with_hidden(algorithm: &[u8]) -> SslSettings {
    let bag = typed(".12.10.1.2", &[&tagged(true, &sequence(&[algorithm, &octets(&[0; 256])]))]);
    let scheme =
        pbes2::Parameters::generate_pbkdf2_sha256_aes256cbc(2, b"saltsalt", [0; 16]).unwrap();
    let encrypted = scheme.encrypt(PASSWORD, &sequence(&[&bag])).unwrap();
    let content =
        typed(".7.1", &[&typed(".5.13", &[&scheme.to_der().unwrap()]), &tagged(false, &encrypted)]);
    let part = typed(".7.6", &[&tagged(true, &sequence(&[&number(0), &content]))]);
    store(sequence(&[&number(3), &typed(".7.1", &[&tagged(true, &octets(&sequence(&[&part])))])]))
}

#[test]
fn security_62_costs_are_checked_before_each_decryption() {
    let salt = octets(b"saltsalt");
    let scrypt = |n, r, p| {
        let parameters = sequence(&[&salt, &number(n), &number(r), &number(p)]);
        pbes2_with(&typed("1.3.6.1.4.1.11591.4.11", &[&parameters]))
    };
    let iterations = |count| sequence(&[&salt, &number(count)]);
    for algorithm in [
        scrypt(0, 8, 1),
        scrypt(2, 0, 1),
        scrypt(2, 8, 0),
        scrypt(1 << 23, 1, 1),
        scrypt(1 << 63, 8, 1),
        // Allowed alone, but not together with the encrypted part around it.
        pbes2_with(&typed(".5.12", &[&iterations(9_999_999)])),
        typed(".12.1.3", &[&iterations(2_000_000_000)]),
        typed(".12.1.6", &[&iterations(1 << 40)]),
    ] {
        assert_error(store_with_hidden(&algorithm).truststore(), "would take too long");
    }
    for algorithm in [scrypt(1, 1, 1), scrypt(3, 1, 1), typed(".12.1.3", &[&iterations(0)])] {
        assert_error(store_with_hidden(&algorithm).truststore(), "the PKCS#12 store is");
    }
}
