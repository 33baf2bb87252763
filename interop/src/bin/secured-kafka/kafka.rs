//! A real Kafka with one listener for each kind of security, and the files for its clients.

use std::fs;
use std::time::{Duration, SystemTime};

use anyhow::{Context as _, Result};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use milena_broker::security::{CertificateAuthority, IssuedCertificate};
use milena_interop::{RealKafka, tools};
use milena_security::jwt;
use milena_security::tls::{Pem, signing_key};
use serde_json::json;

pub(crate) const SESSION: Duration = Duration::from_secs(3);
/// SASLprep would change the ligature.
pub(crate) const PASSWORD: &str = "ﬁne-password";
pub(crate) const PACKAGE: &str = "org.apache.kafka.common.security";

/// Starts Kafka. All files are in the current directory.
pub(crate) fn start(version: &str) -> Result<RealKafka> {
    write_certificates()?;
    write_tokens()?;
    let jwks = format!("file://{}/jwks", std::env::current_dir()?.display());
    let allowed_urls = format!("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={jwks}");
    let mut builder = RealKafka::builder()
        .version(version)
        .jvm(&[
            "-Xmx512m",
            "-XX:TieredStopAtLevel=1",
            "-Djava.security.krb5.conf=krb5.conf",
            &allowed_urls,
        ])
        .listener("SSL", "SSL")
        .listener("MUTUAL", "SSL")
        .listener("EXPIRED", "SSL");
    let scram = format!("{PACKAGE}.scram.ScramLoginModule required;");
    let plain = format!("{PACKAGE}.plain.PlainLoginModule required user_ada=right;");
    let kerberos = "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true \
        storeKey=true keyTab=kafka principal=\"kafka/localhost@MILENA.TEST\";";
    for (name, protocol, mechanism, module) in [
        ("OPEN", "SASL_PLAINTEXT", "PLAIN", plain.as_str()),
        ("PLAIN", "SASL_SSL", "PLAIN", &plain),
        ("SCRAM256", "SASL_SSL", "SCRAM-SHA-256", &scram),
        ("SCRAM512", "SASL_SSL", "SCRAM-SHA-512", &scram),
        (
            "OAUTH",
            "SASL_SSL",
            "OAUTHBEARER",
            &format!("{PACKAGE}.oauthbearer.OAuthBearerLoginModule required;"),
        ),
        ("GSSAPI", "SASL_SSL", "GSSAPI", kerberos),
    ] {
        let key = |setting: &str| format!("listener.name.{name}.{setting}").to_lowercase();
        builder = builder
            .listener(name, protocol)
            .property(&key("sasl.enabled.mechanisms"), mechanism)
            .property(&key(&format!("{mechanism}.sasl.jaas.config")), module);
    }
    for (key, value) in [
        ("ssl.keystore.type", "PEM"),
        ("ssl.keystore.location", "broker.pem"),
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.location", "ca.pem"),
        ("listener.name.mutual.ssl.client.auth", "required"),
        ("listener.name.expired.ssl.keystore.location", "expired.pem"),
        (
            "listener.name.oauth.oauthbearer.sasl.server.callback.handler.class",
            &format!("{PACKAGE}.oauthbearer.OAuthBearerValidatorCallbackHandler"),
        ),
        ("sasl.oauthbearer.jwks.endpoint.url", &jwks),
        ("sasl.oauthbearer.expected.audience", "kafka"),
        ("sasl.oauthbearer.expected.issuer", "milena"),
        ("sasl.kerberos.service.name", "kafka"),
        ("delegation.token.secret.key", "key"),
        ("connections.max.reauth.ms", &SESSION.as_millis().to_string()),
        ("num.network.threads", "1"),
    ] {
        builder = builder.property(key, value);
    }
    let kafka = builder.start()?;
    for mechanism in ["SCRAM-SHA-256", "SCRAM-SHA-512"] {
        let line = format!(
            "--bootstrap-server {} --alter --user ada --add-config \
             {mechanism}=[password={PASSWORD}]",
            kafka.bootstrap()
        );
        tools::output(
            "org.apache.kafka.tools.ConfigCommand",
            &line.split(' ').collect::<Vec<_>>(),
        )?;
    }
    Ok(kafka)
}

/// Returns the id and the HMAC of a new delegation token.
pub(crate) fn delegation_token(kafka: &RealKafka) -> Result<(String, String)> {
    let login = format!("{PACKAGE}.plain.PlainLoginModule required username=ada password=right;");
    fs::write(
        "login",
        format!("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={login}"),
    )?;
    let line = format!(
        "--bootstrap-server {} --command-config login --create --max-life-time-period -1",
        kafka.bootstrap_of("OPEN")
    );
    let table = tools::output(
        "org.apache.kafka.tools.DelegationTokenCommand",
        &line.split(' ').collect::<Vec<_>>(),
    )?;
    let mut row = table
        .lines()
        .rfind(|line| line.contains("User:ada"))
        .unwrap_or_default()
        .split_whitespace()
        .map(str::to_owned);
    row.next().zip(row.next()).with_context(|| format!("no token in `{table}`"))
}

fn write_certificates() -> Result<()> {
    let ca = CertificateAuthority::new()?;
    let other_ca = CertificateAuthority::new()?;
    let write =
        |name, issued: IssuedCertificate| fs::write(name, issued.certificate + issued.key.expose());
    let past = SystemTime::UNIX_EPOCH..SystemTime::now() - Duration::from_secs(3600);
    fs::write("ca.pem", ca.certificate())?;
    fs::write("other-ca.pem", other_ca.certificate())?;
    write("broker.pem", ca.issue("CN=broker", &["localhost"])?)?;
    write("expired.pem", ca.issue_for("CN=expired", &["localhost"], past)?)?;
    write("client.pem", ca.issue("CN=ada", &[])?)?;
    Ok(write("stranger.pem", other_ca.issue("CN=ada", &[])?)?)
}

/// The key of the client's certificate also serves as the key of the identity provider.
fn write_tokens() -> Result<()> {
    let key = |name| anyhow::Ok(signing_key(Pem::parse(&fs::read(name)?)?.private_key(None)?)?);
    let trusted = key("client.pem")?;
    let public_key = trusted.public_key().context("no public key")?;
    let [x, y] = [64, 32].map(|from_end| {
        BASE64_URL_SAFE_NO_PAD.encode(&public_key[public_key.len() - from_end..][..32])
    });
    fs::write(
        "jwks",
        json!({ "keys": [{ "kty": "EC", "crv": "P-256", "kid": "1", "x": x, "y": y }] })
            .to_string(),
    )?;
    let now = SystemTime::UNIX_EPOCH.elapsed()?.as_secs();
    let claims =
        json!({ "sub": "ada", "aud": "kafka", "iss": "milena", "iat": now, "exp": now + 3600 });
    for (name, key) in [("token", &trusted), ("forged", &key("stranger.pem")?)] {
        fs::write(name, jwt::sign(&json!({ "alg": "ES256", "kid": "1" }), &claims, &**key)?)?;
    }
    Ok(())
}
