//! TLS handshakes in memory.

use std::io;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use der::Encode;
use milena_security::SecurityError;
use milena_security::tls::{Pem, SslSettings, explain, provider, server_name, signing_key};
use rustls::pki_types::UnixTime;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{
    ClientConfig, ClientConnection, Connection, HandshakeKind, ServerConfig, ServerConnection,
};

use crate::{assert_error, path, read, ssl};

pub(crate) const CHAIN: &[&str] = &["leaf.pem", "intermediate.pem", "leaf.key"];

/// A clock that is fixed at the given year.
#[derive(Debug)]
struct Year(u64);

impl rustls::time_provider::TimeProvider for Year {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(Duration::from_secs((self.0 - 1970) * 365 * 86_400)))
    }
}

fn client_in(year: u64, settings: &SslSettings) -> Arc<ClientConfig> {
    let mut config = settings.client_config().unwrap();
    Arc::make_mut(&mut config).time_provider = Arc::new(Year(year));
    config
}

pub(crate) fn client(trusted: &str, more: &[(&str, &str)]) -> Arc<ClientConfig> {
    client_in(2100, &ssl(&[&[("truststore.location", path(trusted).as_str())], more].concat()))
}

/// The key does not have to belong to the certificate.
pub(crate) fn server(files: &[&str]) -> Arc<ServerConfig> {
    let pem =
        Pem::parse(files.iter().map(|name| read(name)).collect::<String>().as_bytes()).unwrap();
    let key = signing_key(pem.private_key(None).unwrap()).unwrap();
    let builder = ServerConfig::builder_with_provider(provider().unwrap())
        .with_safe_default_protocol_versions();
    let identity = SingleCertAndKey::from(CertifiedKey::new(pem.certificates, key));
    let mut config = builder.unwrap().with_no_client_auth().with_cert_resolver(Arc::new(identity));
    config.max_early_data_size = 1024;
    Arc::new(config)
}

/// Returns the server's end.
pub(crate) fn connect(
    client: &Arc<ClientConfig>,
    host: &str,
    server: &Arc<ServerConfig>,
) -> Result<ServerConnection, SecurityError> {
    let client = ClientConnection::new(Arc::clone(client), server_name(host)?).unwrap();
    let mut ends: [Connection; 2] =
        [client.into(), ServerConnection::new(Arc::clone(server)).unwrap().into()];
    for sender in [0, 1].repeat(3) {
        let mut wire = std::collections::VecDeque::new();
        while ends[sender].write_tls(&mut wire).unwrap() > 0 {}
        while !wire.is_empty() {
            ends[1 - sender].read_tls(&mut wire).unwrap();
            ends[1 - sender]
                .process_new_packets()
                .map_err(|error| explain(&io::Error::other(error)).unwrap())?;
        }
    }
    assert!(ends.iter().all(|end| !end.is_handshaking()));
    let [_, Connection::Server(server)] = ends else {
        unreachable!("the second end is the server")
    };
    Ok(server)
}

#[test]
fn security_01_tls_needs_no_process_wide_provider() {
    connect(&client("ca.pem", &[]), "localhost", &server(CHAIN)).unwrap();
    assert!(rustls::crypto::CryptoProvider::get_default().is_none());
}

#[test]
fn security_03_host_or_address_is_checked() {
    let client = client("ca.pem", &[]);
    let server = server(CHAIN);
    for (host, sni) in [("localhost.", Some("localhost")), ("127.0.0.1", None)] {
        assert_eq!(connect(&client, host, &server).unwrap().server_name(), sni);
    }
    for host in ["leaf", "127.0.0.2"] {
        assert_error(connect(&client, host, &server), &format!("the name `{host}` does not match"));
    }
    assert!(client.alpn_protocols.is_empty());
}

#[test]
fn security_04_chain_is_checked_without_the_name() {
    for value in ["", "none"] {
        let any_name = [("endpoint.identification.algorithm", value)];
        connect(&client("ca.pem", &any_name), "other", &server(CHAIN)).unwrap();
        assert_error(
            connect(&client("self-signed.pem", &any_name), "other", &server(CHAIN)),
            "no trusted CA",
        );
    }
}

#[test]
fn security_05_certificate_in_the_truststore_is_accepted() {
    for name in ["self-signed.pem", "version-1.pem", "cn-only.pem", "leaf.pem"] {
        for version in ["TLSv1.2", "TLSv1.3"] {
            let settings =
                ssl(&[("truststore.location", &path(name)), ("enabled.protocols", version)]);
            let connect =
                |year, host, key| connect(&client_in(year, &settings), host, &server(&[name, key]));
            connect(2100, "localhost", "leaf.key").expect(name);
            assert_error(connect(2100, "other", "leaf.key"), "the name `other` does not match");
            assert_error(connect(2300, "localhost", "leaf.key"), "it expired at 21");
            assert_error(connect(2000, "localhost", "leaf.key"), "it is not valid before 20");
            assert_error(connect(2100, "localhost", "rsa-2048.key"), "certificate is refused");
        }
    }
}

#[test]
fn security_58_version_1_is_enough_without_the_name() {
    let any_name = [("endpoint.identification.algorithm", "")];
    let server = server(&["version-1.pem", "leaf.key"]);
    connect(&client("ca.pem", &any_name), "other", &server).unwrap();
    assert_error(
        connect(&client("intermediate.pem", &any_name), "other", &server),
        "no trusted CA",
    );
}

#[test]
fn security_05_certificate_in_the_truststore_cannot_sign_others() {
    let forger = server(&["forged.pem", "leaf.key"]);
    assert_error(connect(&client("not-a-ca.pem", &[]), "localhost", &forger), "no trusted CA");
}

#[test]
fn security_05_other_odd_certificates_are_explained() {
    for (name, expected) in [
        ("self-signed.pem", "self-signed: add this certificate"),
        ("version-1.pem", "X.509 version 1: issue it again"),
        ("cn-only.pem", "only in its CN: issue it again"),
    ] {
        assert_error(
            connect(&client("ca.pem", &[]), "localhost", &server(&[name, "leaf.key"])),
            expected,
        );
    }
}

#[test]
fn security_06_intermediate_ca_is_enough() {
    assert!(
        connect(&client("intermediate.pem", &[]), "localhost", &server(&["leaf.pem", "leaf.key"]))
            .is_ok()
    );
}

/// It runs itself in child processes, because a test cannot change its own environment.
#[test]
fn security_06_truststore_replaces_the_system_roots() {
    const NAME: &str = "handshakes::security_06_truststore_replaces_the_system_roots";
    match std::env::var("MILENA_TEST_ROOTS").as_deref() {
        Ok("missing") => {
            assert_error(
                ssl(&[]).client_config(),
                &format!("in SSL_CERT_FILE={}", path("missing")),
            );
        }
        Ok("not-a-ca.pem") => {
            let forger = server(&["forged.pem", "leaf.key"]);
            assert_error(
                connect(&client_in(2100, &ssl(&[])), "localhost", &forger),
                "no trusted CA",
            );
        }
        Ok(_) => {
            connect(&client_in(2100, &ssl(&[])), "localhost", &server(CHAIN)).unwrap();
            assert_error(
                connect(&client("self-signed.pem", &[]), "localhost", &server(CHAIN)),
                "no trusted CA",
            );
        }
        Err(_) => {
            for (variable, roots) in [
                ("SSL_CERT_FILE", "ca.pem"),
                ("SSL_CERT_DIR", "."),
                ("SSL_CERT_FILE", "missing"),
                ("SSL_CERT_FILE", "not-a-ca.pem"),
            ] {
                let mut child = Command::new(std::env::current_exe().unwrap());
                child.arg(NAME).env_remove("SSL_CERT_FILE").env_remove("SSL_CERT_DIR");
                let output = child
                    .env(variable, path(roots))
                    .env("MILENA_TEST_ROOTS", roots)
                    .output()
                    .unwrap();
                assert!(
                    String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"),
                    "{output:?}"
                );
            }
        }
    }
}

#[test]
fn security_10_certificate_is_not_sent_without_a_request() {
    let identity =
        [("keystore.key", &*read("leaf.key")), ("keystore.certificate.chain", &*read("leaf.pem"))];
    assert!(
        connect(&client("ca.pem", &identity), "localhost", &server(CHAIN))
            .unwrap()
            .peer_certificates()
            .is_none()
    );
}

#[test]
fn security_10_certificate_is_sent_only_if_its_ca_is_named() {
    let chain = read("leaf.pem") + &read("intermediate.pem");
    let client = client(
        "ca.pem",
        &[("keystore.key", &read("leaf.key")), ("keystore.certificate.chain", &chain)],
    );
    for (names, is_sent) in [
        (&[][..], true),
        (&["CN=Other", "CN=Test intermediate"], true),
        (&["CN=Test CA"], true),
        (&["CN=TEST  ca"], true),
        (&["CN=leaf"], true),
        (&["CN=Other", "O=Test CA", "CN=Test CA,O=Other"], false),
    ] {
        let encode = |name: &&str| name.parse::<x509_cert::name::Name>().unwrap().to_der().unwrap();
        let encoded: Vec<_> = names.iter().map(encode).collect();
        let named: Vec<_> = encoded.iter().map(Vec::as_slice).collect();
        assert_eq!(
            client.client_auth_cert_resolver.resolve(&named, &[]).is_some(),
            is_sent,
            "{names:?}"
        );
    }
}

#[test]
fn security_13_session_is_resumed_without_early_data() {
    let client = client("ca.pem", &[]);
    let first = server(CHAIN);
    let restarted = server(CHAIN);
    for (server, kind) in [
        (&first, HandshakeKind::Full),
        (&first, HandshakeKind::Resumed),
        (&restarted, HandshakeKind::Full),
    ] {
        let mut connection = connect(&client, "localhost", server).unwrap();
        assert_eq!(connection.handshake_kind(), Some(kind));
        assert!(connection.early_data().is_none());
    }
}

#[test]
fn security_65_cipher_suites_have_their_iana_names() {
    for (name, id) in [
        ("TLS_CHACHA20_POLY1305_SHA256", 0x1303),
        ("TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", 0xc02c),
    ] {
        let connection =
            connect(&client("ca.pem", &[("cipher.suites", name)]), "localhost", &server(CHAIN))
                .unwrap();
        assert_eq!(u16::from(connection.negotiated_cipher_suite().unwrap().suite()), id);
        assert_error(ssl(&[]).set("ssl.cipher.suites", "AES128-SHA"), name);
    }
}
