//! Key stores and trust stores, as OpenSSL and keytool write them.

use base64::prelude::{BASE64_STANDARD, Engine};
use milena_security::Secret;
use milena_security::tls::{Pem, signing_key};

use crate::{assert_error, path, read, ssl};

fn certificates(text: &str) -> Vec<rustls::pki_types::CertificateDer<'static>> {
    Pem::parse(text.as_bytes()).unwrap().certificates
}

#[test]
fn security_07_key_and_chain_can_have_any_order() {
    let [key, leaf, issuer] = ["leaf.key", "leaf.pem", "intermediate.pem"].map(read);
    let file = tempfile::NamedTempFile::new().unwrap();
    for text in [format!("{key}{leaf}{issuer}"), format!("{issuer}{leaf}{key}").replace('\n', " ")]
    {
        std::fs::write(&file, &text).unwrap();
        let in_memory = ssl(&[("keystore.key", &text), ("keystore.certificate.chain", &text)]);
        for settings in [in_memory, ssl(&[("keystore.location", file.path().to_str().unwrap())])] {
            assert_eq!(
                settings.identity().unwrap().unwrap().cert,
                certificates(&format!("{leaf}{issuer}"))
            );
        }
    }
}

#[test]
fn security_07_incomplete_or_double_stores_are_refused() {
    let key = ("keystore.key", &*read("leaf.key"));
    let chain = ("keystore.certificate.chain", &*read("leaf.pem"));
    let trusted = ("truststore.certificates", chain.1);
    for (pairs, expected) in [
        (&[key][..], "needs ssl.keystore.certificate.chain"),
        (&[chain], "needs ssl.keystore.key"),
        (&[("keystore.location", &path("leaf.key"))], "found no certificate"),
        (&[("keystore.location", &path("leaf.pem"))], "one private key, but found 0"),
        (&[key, chain, ("keystore.location", "file")], "are both set"),
        (&[trusted, ("truststore.location", "file")], "are both set"),
        (&[key, chain, ("keystore.password", "p")], "no store password"),
        (&[trusted, ("truststore.password", "p")], "no store password"),
        (&[(key.0, &key.1.repeat(2)), chain], "one private key, but found 2"),
        (&[(key.0, &read("rsa-2048.key")), chain], "does not belong to the certificate"),
    ] {
        assert_error(ssl(pairs).client_config(), expected);
    }
}

fn load_key(text: &str, password: Option<&str>) -> Result<(), milena_security::SecurityError> {
    signing_key(Pem::parse(text.as_bytes())?.private_key(password.map(Secret::from).as_ref())?)
        .map(drop)
}

#[test]
fn security_08_all_key_formats_are_read() {
    for name in ["leaf.key", "sec1.key", "rsa-2048.key", "aes.key", "des3.key"] {
        assert_eq!(load_key(&read(name), Some("key-password")), Ok(()), "{name}");
    }
}

#[test]
fn security_08_each_key_problem_has_its_own_error() {
    let key = read("aes.key");
    assert_error(load_key(&key, None), "password is missing");
    assert_error(load_key(&key, Some("other")), "password of the private key is wrong");
    assert_error(
        load_key(&key.replace(key.lines().nth(3).unwrap(), ""), Some("key-password")),
        "is damaged",
    );
    assert_error(load_key(&read("rsa-1024.key"), None), "at least 2048 bits");
}

#[test]
fn key_with_a_huge_scrypt_cost_is_refused() {
    // N is 2^34.
    let key = "-----BEGIN ENCRYPTED PRIVATE KEY-----
        MHYwUgYJKoZIhvcNAQUNMEUwJAYJKwYBBAHaRwQLMBcECHNhbHRzYWx0AgUEAAAAAAIBCAIBATAdBglghkgBZQMEASoEEAAAAAAAAAAA
        AAAAAAAAAAAEIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA
        -----END ENCRYPTED PRIVATE KEY-----";
    assert_error(load_key(key, Some("password")), "would take too long");
}

#[test]
fn pkcs12_store_with_a_scrypt_cost_of_zero_is_refused() {
    let store = "MIGeAgEDMIGYBgkqhkiG9w0BBwGggYoEgYcwgYQwgYEGCSqGSIb3DQEHBqB0MHICAQAwbQYJKoZIhvcNAQcB\
        ME4GCSqGSIb3DQEFDTBBMCAGCSsGAQQB2kcECzATBAhzYWx0c2FsdAIBAAIBCAIBATAdBglghkgBZQMEASoE\
        EAAAAAAAAAAAAAAAAAAAAACAEAAAAAAAAAAAAAAAAAAAAAA=";
    let mut settings = ssl(&[]);
    settings.truststore.certificates = Some(BASE64_STANDARD.decode(store).unwrap().into());
    assert_error(settings.truststore(), "the PKCS#12 store is damaged");
}

#[test]
fn security_09_content_decides_between_jks_and_pkcs12() {
    for (extension, other_type) in [("jks", "PKCS12"), ("p12", "JKS")] {
        let with = |password| {
            ssl(&[
                ("keystore.location", &path(&format!("keys.{extension}"))),
                ("keystore.type", other_type),
                ("keystore.password", password),
                ("key.password", "key-password"),
                ("truststore.location", &path(&format!("trust.{extension}"))),
                ("truststore.password", password),
            ])
        };
        let settings = with("store-password");
        assert_eq!(
            settings.identity().unwrap().unwrap().cert,
            certificates(&(read("leaf.pem") + &read("intermediate.pem")))
        );
        assert_eq!(settings.truststore(), Ok(Some(certificates(&read("ca.pem")))));
        assert_error(with("other").identity(), "store is wrong");
    }
}

#[test]
fn security_09_jks_truststore_needs_no_password() {
    let bytes = std::fs::read(path("trust.jks")).unwrap();
    let mut settings = ssl(&[]);
    for end in 0..=bytes.len() {
        settings.truststore.certificates = Some(bytes[..end].to_vec().into());
        assert_eq!(settings.truststore().is_ok(), end == bytes.len(), "{end} bytes");
    }
}

#[test]
fn security_15_jvm_settings_accept_only_their_defaults() {
    for (key, default) in [
        ("engine.factory.class", "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory"),
        ("keymanager.algorithm", "SunX509"),
        ("trustmanager.algorithm", "PKIX"),
        ("provider", ""),
        ("secure.random.implementation", ""),
    ] {
        assert_error(
            ssl(&[(key, default)]).set(&format!("ssl.{key}"), "Other"),
            "only its default is supported",
        );
    }
}
