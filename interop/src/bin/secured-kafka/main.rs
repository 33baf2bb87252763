//! `cargo run -p milena-interop --features secured-kafka --bin secured-kafka -- [VERSION
//! …]`: the client with TLS and each SASL mechanism against a real Apache Kafka and an MIT KDC.
//! Needs Debian's krb5-kdc, krb5-admin-server and krb5-user.

#![allow(clippy::print_stdout, reason = "the results are the output")]

mod kafka;
mod kdc;

use std::env;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use kafka::{PACKAGE, PASSWORD, SESSION};
use milena::admin::NewTopic;
use milena::security::{Sasl, Tls};
use milena::{Admin, ClientConfig, Consumer, ErrorKind, Producer, Record};
use milena_interop::RealKafka;
use tokio::time::{interval, timeout};

const LIMIT: Duration = Duration::from_secs(50);

/// A name, the settings, and a part of the expected error.
type Case = (&'static str, ClientConfig, Option<&'static str>);

fn main() -> Result<()> {
    let mut versions: Vec<String> = env::args().skip(1).collect();
    if let [flag, version] = &versions[..]
        && flag == "--with-kdc"
    {
        let kafka = kafka::start(version)?;
        return tokio::runtime::Runtime::new()?.block_on(run(cases(&kafka)?));
    }
    if versions.is_empty() {
        versions = vec!["4.4.0".to_owned(), "3.9.1".to_owned()];
    }
    let folder = tempfile::tempdir()?;
    let _kdc = kdc::start(folder.path())?;
    for version in versions {
        println!("Apache Kafka {version}");
        // Kerberos is configured by the environment, which a process cannot safely change for
        // itself.
        let environment =
            [("KRB5_CONFIG", "krb5.conf"), ("KRB5CCNAME", "FILE:tickets"), ("LC_ALL", "C.UTF-8")];
        let status = Command::new(env::current_exe()?)
            .args(["--with-kdc", &version])
            .current_dir(&folder)
            .envs(environment)
            .status()?;
        ensure!(status.success(), "failed with Apache Kafka {version}");
    }
    Ok(())
}

fn cases(kafka: &RealKafka) -> Result<Vec<Case>> {
    let ca = || Tls::new().ca_file("ca.pem");
    let plaintext = |listener| ClientConfig::new(kafka.bootstrap_of(listener));
    let tls = |listener| plaintext(listener).tls(ca());
    let mutual = |file| tls("MUTUAL").set("ssl.keystore.location", file);
    let named = |listener, mechanism| {
        tls(listener).set("security.protocol", "SASL_SSL").set("sasl.mechanism", mechanism)
    };
    let token = |url| named("OAUTH", "OAUTHBEARER").set("sasl.oauthbearer.token.endpoint.url", url);
    let ada = || Sasl::plain("ada", "right");
    let (id, hmac) = kafka::delegation_token(kafka)?;
    let delegated = format!(
        "{PACKAGE}.scram.ScramLoginModule required username='{id}' password='{hmac}' \
         tokenauth=true;"
    );
    let keytab = "Krb5LoginModule required useKeyTab=true storeKey=true keyTab=ada \
        principal='ada@MILENA.TEST' serviceName=kafka;";
    let by_address = ClientConfig::new(kafka.bootstrap_of("SSL").replace("localhost", "127.0.0.1"));
    Ok(vec![
        ("tls-1.3", tls("SSL"), None),
        ("tls-1.2", tls("SSL").set("ssl.protocol", "TLSv1.2"), None),
        ("mutual-tls", mutual("client.pem"), None),
        ("plain-without-tls", plaintext("OPEN").sasl(ada()), None),
        ("plain", tls("PLAIN").sasl(ada()), None),
        ("scram-256", tls("SCRAM256").sasl(Sasl::scram_sha_256("ada", PASSWORD)), None),
        ("scram-512", tls("SCRAM512").sasl(Sasl::scram_sha_512("ada", PASSWORD)), None),
        (
            "delegation-token",
            named("SCRAM256", "SCRAM-SHA-256").set("sasl.jaas.config", &delegated),
            None,
        ),
        ("oauthbearer", token("file:token"), None),
        ("gssapi-keytab", named("GSSAPI", "GSSAPI").set("sasl.jaas.config", keytab), None),
        ("gssapi-cache", tls("GSSAPI").sasl(Sasl::gssapi("kafka")), None),
        (
            "other-ca",
            plaintext("SSL").tls(Tls::new().ca_file("other-ca.pem")),
            Some("no trusted CA"),
        ),
        ("other-name", by_address.tls(ca()), Some("`127.0.0.1` does not match")),
        ("expired-broker", tls("EXPIRED"), Some("expired at")),
        ("no-certificate", tls("MUTUAL"), Some("requires a client certificate")),
        (
            "no-certificate-1.2",
            tls("MUTUAL").set("ssl.protocol", "TLSv1.2"),
            Some("client certificate"),
        ),
        ("other-certificate", mutual("stranger.pem"), Some("client certificate")),
        ("expired-certificate", mutual("expired.pem"), Some("client certificate")),
        (
            "wrong-plain",
            tls("PLAIN").sasl(Sasl::plain("ada", "wrong")),
            Some("Invalid username or password"),
        ),
        (
            "wrong-scram-256",
            tls("SCRAM256").sasl(Sasl::scram_sha_256("ada", "wrong")),
            Some("invalid credentials"),
        ),
        (
            "wrong-scram-512",
            tls("SCRAM512").sasl(Sasl::scram_sha_512("ada", "wrong")),
            Some("invalid credentials"),
        ),
        (
            "name-not-ascii",
            tls("SCRAM512").sasl(Sasl::scram_sha_512("žofie", "wrong")),
            Some("not ASCII"),
        ),
        ("forged-token", token("file:forged"), Some("status `invalid_token`")),
        (
            "outdated-keytab",
            tls("GSSAPI").sasl(Sasl::gssapi_with_keytab("kafka", "ada", "outdated")),
            Some("KDC error 24"),
        ),
        ("unknown-service", tls("GSSAPI").sasl(Sasl::gssapi("other")), Some("KDC error 7")),
        ("other-mechanism", tls("SCRAM512").sasl(ada()), Some("offers only [SCRAM-SHA-512]")),
        ("needless-login", tls("SSL").sasl(ada()), Some("security.protocol=SSL")),
        (
            "needless-tls",
            ClientConfig::new(kafka.bootstrap()).tls(ca()),
            Some("security.protocol=PLAINTEXT"),
        ),
        ("missing-tls", plaintext("SSL"), Some("security.protocol=SSL")),
        ("missing-login", plaintext("OPEN"), Some("security.protocol=SASL_PLAINTEXT")),
        ("missing-login-tls", tls("PLAIN"), Some("security.protocol=SASL_SSL")),
    ])
}

async fn run(cases: Vec<Case>) -> Result<()> {
    let mut failures = 0;
    for (name, config, expected) in cases {
        let outcome = match expected {
            None => timeout(LIMIT, use_cluster(&config, name)).await,
            Some(expected) => timeout(LIMIT, expect_refusal(&config, expected)).await,
        };
        let outcome = outcome.context("timed out").flatten();
        failures += usize::from(outcome.is_err());
        println!("  {name:20} {}", outcome.unwrap_or_else(|error| format!("FAILED: {error:#}")));
    }
    ensure!(failures == 0, "{failures} cases have failed");
    Ok(())
}

/// Administers, produces and consumes in a group, for two sessions.
async fn use_cluster(config: &ClientConfig, topic: &str) -> Result<String> {
    let admin = Admin::new(config)?;
    admin.create_topic(NewTopic::new(topic).partitions(1)).await?;
    let producer = Producer::builder(config).build()?;
    let mut consumer =
        Consumer::builder(config).group(topic).set("auto.offset.reset", "earliest").build()?;
    consumer.subscribe([topic])?;
    let value = |number: u32| format!("{number:03}").repeat(10_000);
    let produce = async {
        let mut pace = interval(SESSION / 100);
        for number in 0..200 {
            drop(producer.send(Record::to(topic).value(&value(number))).await?);
            pace.tick().await;
        }
        anyhow::Ok(producer.flush().await?)
    };
    let consume = async {
        let mut stream = consumer.stream();
        for number in 0..200 {
            let record = stream.next().await.context("the consumer has closed")??;
            ensure!(
                record.value.as_deref() == Some(value(number).as_bytes()),
                "record {number} is wrong"
            );
        }
        Ok(())
    };
    tokio::try_join!(produce, consume)?;
    consumer.commit().await?;
    consumer.close(LIMIT).await?;
    ensure!(
        admin.list_topics().await?.iter().any(|found| *found.name == *topic),
        "the topic is not listed"
    );
    let refreshes = producer.metadata().take_refreshes();
    let was_disconnected = refreshes
        .iter()
        .any(|refresh| matches!(refresh.reason, milena::metadata::RefreshReason::Disconnected(_)));
    Ok(format!(
        "200 records in order, {}",
        if was_disconnected { "with a new connection" } else { "no connection lost" }
    ))
}

/// Checks the error of each kind of call.
async fn expect_refusal(config: &ClientConfig, expected: &str) -> Result<String> {
    let started = Instant::now();
    let admin = Admin::new(config)?;
    let producer = Producer::builder(config).build()?;
    let consumer = Consumer::builder(config).build()?;
    let (checked, listed, sent, polled) = tokio::join!(
        config.check(),
        admin.list_topics(),
        producer.send(Record::to("t")),
        consumer.partitions_for("t")
    );
    let mut text = String::new();
    for error in [checked.err(), listed.err(), sent.err(), polled.err()] {
        let error = error.context("a call has succeeded")?;
        text = error.to_string();
        ensure!(
            error.kind() == ErrorKind::NotAuthenticated && text.contains(expected),
            "{error:?}"
        );
    }
    Ok(format!("{} ms: {text}", started.elapsed().as_millis()))
}
