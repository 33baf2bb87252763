//! Certificates that Java accepts and rustls alone does not. `certificates/unusual/generate.sh`
//! describes them.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use milena_security::tls::{PeerRole, Pem, TrustStore, explain, provider, signing_key};
use rustls::pki_types::{CertificateDer, UnixTime, alg_id};
use rustls::{CertificateError, Error, NamedGroup, ServerConfig, SignatureScheme};

use crate::handshakes::{client, connect, server};
use crate::{assert_error, read, ssl};

const VERSIONS: [&str; 2] = ["TLSv1.3", "TLSv1.2"];
/// The certificates whose chain needs more than the provider and webpki have.
const ACCEPTED_CHAINS: [&str; 5] =
    ["ca-true", "version-1", "of-p521-ca", "of-p521-ca-sha512", "of-pss-ca"];

fn chain(name: &str) -> Vec<CertificateDer<'static>> {
    Pem::parse(read(&format!("unusual/{name}.pem")).as_bytes()).unwrap().certificates
}

fn server_with(certificate: &str, key: &str) -> Arc<ServerConfig> {
    server(&[&format!("unusual/{certificate}.pem"), &format!("unusual/{key}.key")])
}

fn connect_with(version: &str, server: &Arc<ServerConfig>) -> milena_security::Result<()> {
    connect(&client("unusual/cas.pem", &[("enabled.protocols", version)]), "localhost", server)
        .map(drop)
}

fn start_of(year: u64) -> UnixTime {
    UnixTime::since_unix_epoch(Duration::from_secs((year - 1970) * 365 * 86_400))
}

fn verify(
    trusted: Vec<CertificateDer<'static>>,
    chain: &[CertificateDer<'_>],
    year: u64,
) -> Result<(), CertificateError> {
    let now = start_of(year);
    TrustStore::new(trusted, &provider().unwrap()).verify_chain(
        PeerRole::Client,
        &chain[0],
        &chain[1..],
        now,
    )
}

#[test]
fn security_58_unusual_chain_needs_its_ca_and_its_dates() {
    for name in ACCEPTED_CHAINS {
        let verify_in = |year| verify(chain("cas"), &chain(name), year);
        assert_eq!(verify_in(2100), Ok(()), "{name}");
        assert!(matches!(verify_in(2300), Err(CertificateError::ExpiredContext { .. })), "{name}");
        assert!(
            matches!(verify_in(2000), Err(CertificateError::NotValidYetContext { .. })),
            "{name}"
        );
        assert_eq!(
            verify(chain("p256"), &chain(name), 2100),
            Err(CertificateError::UnknownIssuer),
            "{name}"
        );
    }
}

#[test]
fn odd_serial_numbers_names_and_extensions_are_accepted() {
    let [leaves @ .., root] = &chain("odd-fields")[..] else { panic!("the file is empty") };
    assert_eq!(leaves.len(), 3);
    for leaf in leaves {
        for trusted in [root, leaf] {
            assert_eq!(verify(vec![trusted.clone()], std::slice::from_ref(leaf), 2100), Ok(()));
        }
    }
}

/// webpki does not read the dates of a root, so it would let this certificate sign, whatever its
/// basicConstraints say.
#[test]
fn security_58_certificate_that_cannot_be_decoded_is_no_root() {
    let [leaf, .., root] = &chain("odd-fields")[..] else { panic!("the file has no leaf") };
    let mut damaged = root.to_vec();
    let utc_time = damaged.windows(2).position(|header| header == [0x17, 13]).unwrap();
    damaged[utc_time + 2] = b'x';
    let result = verify(vec![damaged.into()], std::slice::from_ref(leaf), 2100);
    assert_eq!(result, Err(CertificateError::UnknownIssuer));
}

/// The bytes that the stand-in lacks must count too.
#[test]
fn security_58_no_byte_of_an_unusual_certificate_can_change() {
    for name in ["ca-true", "version-1"] {
        let [own, ca] = &chain(name)[..] else { panic!("{name} has one intermediate CA") };
        assert_eq!(verify(vec![ca.clone()], std::slice::from_ref(own), 2100), Ok(()));
        for index in 0..own.len() {
            let mut changed = own.to_vec();
            changed[index] ^= 1 << (index % 8);
            assert!(
                verify(vec![ca.clone()], &[changed.into()], 2100).is_err(),
                "{name}, byte {index}"
            );
        }
    }
}

#[test]
fn security_58_constraints_hold_for_version_1_and_ca_true() {
    for (name, expected) in [
        ("ca-true-only-for-certificates", "its keyUsage lacks digitalSignature"),
        ("ca-true-only-for-mail", "lacks serverAuth"),
        ("ca-true-constrained", "the nameConstraints of its CA do not allow"),
        ("ca-true-critical", "has a critical extension"),
        ("version-1-too-deep", "more CAs than the pathlen"),
        ("version-1-of-user", "`user` in its chain is not a CA"),
        ("version-1-of-expired-ca", "its CA `short-lived` expired at 20"),
    ] {
        assert_error(connect_with("TLSv1.3", &server_with(name, "p256")), expected);
        assert!(verify(chain("cas"), &chain(name), 2100).is_err(), "{name}");
    }
}

#[test]
fn security_58_certificate_that_is_only_for_encryption_cannot_log_in() {
    let chain = chain("only-for-encryption");
    let error = verify(vec![chain[1].clone()], &chain[..1], 2100).unwrap_err();
    assert!(format!("{error:?}").contains("its keyUsage lacks digitalSignature"), "{error:?}");
}

#[test]
fn security_58_peer_with_ca_true_cannot_sign_without_key_cert_sign() {
    let chain = chain("of-no-signer");
    let user = &chain[1];
    let root = &chain[2];
    for trusted in [root, user] {
        assert_eq!(verify(vec![trusted.clone()], &chain[1..2], 2100), Ok(()));
        assert!(verify(vec![trusted.clone()], &chain[..2], 2100).is_err());
    }
}

#[test]
fn security_58_server_with_ca_true_needs_its_name_and_key() {
    for version in VERSIONS {
        connect_with(version, &server_with("ca-true", "p256")).unwrap();
        assert_error(
            connect_with(version, &server(&["unusual/ca-true.pem", "leaf.key"])),
            "a signature is wrong",
        );
    }
    let other_name =
        connect(&client("unusual/cas.pem", &[]), "other", &server_with("ca-true", "p256"));
    assert_error(other_name, "the name `other` does not match");
}

#[test]
fn security_59_signatures_of_p521_and_pss_cas_are_checked() {
    for name in ["of-p521-ca", "of-p521-ca-sha512", "of-pss-ca"] {
        connect_with("TLSv1.3", &server_with(name, "p256")).expect(name);
        let mut forged = chain(name)[0].to_vec();
        *forged.last_mut().unwrap() ^= 1;
        assert_eq!(
            verify(chain("cas"), &[forged.into()], 2100),
            Err(CertificateError::UnknownIssuer),
            "{name}"
        );
    }
}

#[test]
fn security_59_server_can_have_a_p521_or_pss_key() {
    for (name, version) in
        [("p521", "TLSv1.3"), ("p521", "TLSv1.2"), ("pss", "TLSv1.3"), ("pss-sha384", "TLSv1.3")]
    {
        connect_with(version, &server_with(name, name)).expect(name);
        let key = read(&format!("unusual/{name}.key"));
        let chain = read(&format!("unusual/{name}.pem"));
        assert!(
            ssl(&[("keystore.key", &key), ("keystore.certificate.chain", &chain)])
                .identity()
                .is_ok()
        );
    }
}

/// With this error rustls sends an alert.
#[test]
fn security_59_server_with_a_pss_key_refuses_tls_1_2() {
    assert_error(connect_with("TLSv1.2", &server_with("pss", "pss")), "NoCipherSuitesInCommon");
}

#[test]
fn security_59_handshake_with_another_key_is_refused() {
    for (certificate, key) in
        [("p521", "p256"), ("p256", "p521"), ("pss", "pss-sha384"), ("pss-sha384", "pss")]
    {
        assert_error(
            connect_with("TLSv1.3", &server_with(certificate, key)),
            "a signature is wrong",
        );
    }
    assert_error(connect_with("TLSv1.2", &server_with("p256", "p521")), "a signature is wrong");
}

#[test]
fn security_59_pss_key_signs_only_with_its_own_schemes() {
    let pem = Pem::parse(read("unusual/pss-sha384.key").as_bytes()).unwrap();
    let key = signing_key(pem.private_key(None).unwrap()).unwrap();
    let is_usable = |scheme: &u16| key.choose_scheme(&[SignatureScheme::from(*scheme)]).is_some();
    assert_eq!((0x0400..0x0900).filter(is_usable).collect::<Vec<u16>>(), [0x080a]);
}

#[test]
fn security_59_p521_exchange_needs_a_point_on_the_curve() {
    let provider = provider().unwrap();
    let group =
        provider.kx_groups.iter().find(|group| group.name() == NamedGroup::secp521r1).unwrap();
    let first = group.start().unwrap();
    let mut second = group.start_and_complete(first.pub_key()).unwrap();
    assert_eq!(
        first.complete(&second.pub_key).unwrap().secret_bytes(),
        second.secret.secret_bytes()
    );
    second.pub_key[100] ^= 1;
    for point in [&second.pub_key[..], &[0], &[]] {
        assert!(group.start().unwrap().complete(point).is_err());
    }
}

#[test]
fn security_60_error_names_the_certificate_and_the_way_out() {
    for (name, expected) in [
        ("sha1", "it is signed with SHA-1, which is not supported: sign it again with SHA-256"),
        ("long-salt", "sign it again with `-sha256 -sigopt rsa_pss_saltlen:digest`"),
        ("of-weak-ca", "its CA `weak-ca` has an RSA key of 1024 bits"),
        (
            "of-ed448-ca",
            "its CA `ed448-ca` has a key of Ed448, which is not supported: use a CA whose key is \
             RSA",
        ),
        ("rsa-1024", "it has an RSA key of 1024 bits"),
        (
            "secp256k1",
            "it has a key of secp256k1, which is not supported: issue it again for a key that is \
             RSA",
        ),
    ] {
        for version in VERSIONS {
            assert_error(connect_with(version, &server_with(name, "p256")), expected);
        }
    }
}

/// The tests have the feature `p521`, so this one takes the curve out again.
#[test]
fn security_60_ca_with_p521_is_named_without_the_feature() {
    let mut provider = Arc::unwrap_or_clone(provider().unwrap());
    let all = &mut provider.signature_verification_algorithms.all;
    *all = all
        .iter()
        .copied()
        .filter(|known| known.public_key_alg_id() != alg_id::ECDSA_P521)
        .collect::<Vec<_>>()
        .leak();
    let store = TrustStore::new(chain("cas"), &provider);
    let error = store
        .verify_chain(PeerRole::Server, &chain("of-p521-ca")[0], &[], start_of(2100))
        .unwrap_err();
    assert_error(
        Err::<(), _>(explain(&io::Error::other(Error::from(error))).unwrap()),
        "its CA `p521-ca` has a P-521 key",
    );
}
