//! Signed tokens against a JWKS.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use milena_security::login::unsecured_jwt;
use milena_security::tls::{Pem, signing_key};
use milena_security::{Result, Secret, jwt};
use rustls::sign::SigningKey;
use rustls::{ServerConnection, StreamOwned};
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use super::authenticator::{NOW, TestConnection, listener};
use crate::{CertificateAuthority, ListenerSettings, SaslServerConfig};

/// An RSA key, and tokens that OpenSSL has signed with it: RS256 and PS256.
const OPENSSL_JWKS: &str = include_str!("openssl_jwks.json");

struct ProviderKey(&'static str, Arc<dyn SigningKey>);

impl ProviderKey {
    fn new(id: &'static str) -> Self {
        let key = CertificateAuthority::new().unwrap().issue("CN=idp", &[]).unwrap().key;
        Self(id, signing_key(Pem::parse(key.as_ref()).unwrap().private_key(None).unwrap()).unwrap())
    }

    /// Makes it the only key of the file.
    fn publish(&self, file: &NamedTempFile) {
        let public_key = self.1.public_key().unwrap();
        let (x, y) = public_key.last_chunk::<64>().unwrap().split_at(32);
        let [x, y] = [x, y].map(|number| BASE64_URL_SAFE_NO_PAD.encode(number));
        let keys = json!({
            "keys": [
                { "kty": "oct" },
                { "kty": "EC", "crv": "P-256", "kid": self.0, "x": x, "y": y },
            ],
        });
        std::fs::write(file, keys.to_string()).unwrap();
    }

    fn sign(&self, claims: &Value) -> Secret {
        jwt::sign(&json!({ "alg": "ES256", "kid": self.0 }), claims, &*self.1).unwrap()
    }
}

fn claims() -> Value {
    json!({ "sub": "ada", "iat": NOW, "exp": NOW + 86_400, "aud": ["mail", "kafka"], "iss": "idp" })
}

fn listener_at(url: &str, more: &[(&str, &str)]) -> Result<Arc<SaslServerConfig>> {
    let settings = [
        ("sasl.enabled.mechanisms", "OAUTHBEARER"),
        ("sasl.oauthbearer.jwks.endpoint.url", url),
        ("sasl.oauthbearer.expected.audience", "kafka"),
        ("sasl.oauthbearer.expected.issuer", "idp"),
    ];
    listener(&[&settings, more].concat())
}

fn url_of(file: &NamedTempFile) -> String {
    format!("file://{}", file.path().display())
}

fn provider() -> (ProviderKey, NamedTempFile, Arc<SaslServerConfig>) {
    let key = ProviderKey::new("first");
    let file = NamedTempFile::new().unwrap();
    key.publish(&file);
    let listener = listener_at(&url_of(&file), &[]).unwrap();
    (key, file, listener)
}

#[test]
fn security_39_each_claim_is_checked() {
    let (key, _file, listener) = provider();
    let mut connection = TestConnection::to(&listener);
    assert_eq!(connection.bearer(&key.sign(&claims())), Ok(86_400_000));
    assert_eq!(connection.authenticator.user(), Some("ada"));
    for (name, value, expected) in [
        ("exp", Value::Null, "`exp`"),
        ("exp", json!(NOW - 30), "has expired"),
        ("iat", Value::Null, "`iat`"),
        ("sub", Value::Null, "`sub`"),
        ("sub", json!(" "), "`sub`"),
        ("nbf", json!(NOW + 31), "not valid yet"),
        ("aud", json!("mail"), "audience"),
        ("aud", Value::Null, "audience"),
        ("iss", json!("other"), "issuer"),
        ("iss", Value::Null, "issuer"),
    ] {
        let mut claims = claims();
        claims[name] = value;
        let reason = TestConnection::to(&listener).bearer(&key.sign(&claims)).unwrap_err();
        assert!(reason.contains(expected), "{claims}: {reason}");
    }
}

#[test]
fn security_39_forged_tokens_are_refused() {
    let (key, _file, listener) = provider();
    let with_part = |index: usize, text: &str| {
        let mut parts: Vec<String> =
            key.sign(&claims()).expose().split('.').map(str::to_owned).collect();
        parts[index] = BASE64_URL_SAFE_NO_PAD.encode(text);
        Secret::new(parts.join("."))
    };
    for (token, expected) in [
        (unsecured_jwt(&claims()), "supported algorithm"),
        (with_part(0, r#"{"alg":"HS256","kid":"first"}"#), "supported algorithm"),
        (with_part(1, &claims().to_string().replace("ada", "admin")), "does not match any key"),
        (with_part(2, ""), "does not match any key"),
        (with_part(2, &"\0".repeat(64)), "does not match any key"),
        (ProviderKey::new("first").sign(&claims()), "does not match any key"),
        ("opaque".into(), "not a JWT"),
    ] {
        let reason = TestConnection::to(&listener).bearer(&token).unwrap_err();
        assert!(reason.contains(expected), "{}: {reason}", token.expose());
    }
}

#[test]
fn security_39_unknown_key_id_reads_the_keys_again() {
    let (_, file, listener) = provider();
    let second = ProviderKey::new("second");
    second.publish(&file);
    assert_eq!(TestConnection::to(&listener).bearer(&second.sign(&claims())), Ok(86_400_000));
}

#[test]
fn security_39_only_a_successful_refresh_removes_a_key() {
    let (key, file, listener) = provider();
    let log_in_later = || {
        let mut connection = TestConnection::to(&listener);
        connection.elapsed = Duration::from_hours(1);
        connection.bearer(&key.sign(&claims()))
    };
    std::fs::write(&file, "{").unwrap();
    log_in_later().unwrap();
    ProviderKey::new("second").publish(&file);
    assert!(log_in_later().unwrap_err().contains("does not match any key"));
}

#[test]
fn security_39_rsa_keys_come_over_https() {
    let ca = CertificateAuthority::new().unwrap();
    let identity = ca.issue("CN=idp", &["127.0.0.1"]).unwrap();
    let mut server = ListenerSettings::default();
    server.set("ssl.keystore.key", identity.key.expose()).unwrap();
    server.set("ssl.keystore.certificate.chain", &identity.certificate).unwrap();
    let tls = ServerConnection::new(server.open_tls().unwrap().config()).unwrap();
    let socket = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("https://{}/keys", socket.local_addr().unwrap());
    let serving = std::thread::spawn(move || {
        let mut stream = StreamOwned::new(tls, socket.accept().unwrap().0);
        BufReader::new(&mut stream).lines().find(|line| line.as_ref().unwrap().is_empty());
        write!(
            stream,
            "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{OPENSSL_JWKS}",
            OPENSSL_JWKS.len()
        )
        .unwrap();
    });
    let jaas = format!(
        "OAuthBearerLoginModule required ssl.truststore.certificates={:?};",
        ca.certificate()
    );
    let listener = listener_at(&url, &[("oauthbearer.sasl.jaas.config", &jaas)]).unwrap();
    serving.join().unwrap();
    for token in serde_json::from_str::<Value>(OPENSSL_JWKS).unwrap()["tokens"].as_array().unwrap()
    {
        assert_eq!(
            TestConnection::to(&listener).bearer(&token.as_str().unwrap().into()),
            Ok(60_000)
        );
    }
}

#[test]
fn security_39_listener_needs_keys_audience_and_issuer() {
    let (_, file, _) = provider();
    for claim in ["audience", "issuer"] {
        let expected = format!("sasl.oauthbearer.expected.{claim}");
        let allow = format!("sasl.oauthbearer.allow.unverified.{claim}");
        assert!(
            listener_at(&url_of(&file), &[(&expected, "")])
                .unwrap_err()
                .to_string()
                .contains(&allow)
        );
        listener_at(&url_of(&file), &[(&expected, ""), (&allow, "true")]).unwrap();
    }
    for url in ["", "file:/missing"] {
        assert!(
            listener_at(url, &[])
                .unwrap_err()
                .to_string()
                .contains("sasl.oauthbearer.jwks.endpoint.url")
        );
    }
}
