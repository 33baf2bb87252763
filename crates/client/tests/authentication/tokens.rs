//! OAUTHBEARER with each source of tokens.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use milena::security::{AwsCredentials, Sasl, Token};
use milena::{ClientConfig, ErrorKind, Producer, Record};
use milena_security::login::BearerToken;
use tempfile::NamedTempFile;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::MARKER;
use crate::support::*;

const HOUR: Duration = Duration::from_secs(3600);
const URL: &str = "sasl.oauthbearer.token.endpoint.url";
const MECHANISMS: (&str, &str) = ("sasl.enabled.mechanisms", "PLAIN,OAUTHBEARER");

async fn accepting_broker() -> TestBroker {
    TestBroker::start(&[
        MECHANISMS,
        ("sasl.server.callback.handler.class", "OAuthBearerUnsecuredValidatorCallbackHandler"),
    ])
    .await
}

fn by_settings(broker: &TestBroker) -> ClientConfig {
    with(
        broker.at("SASL_SSL").tls(trust()),
        &[("security.protocol", "SASL_SSL"), ("sasl.mechanism", "OAUTHBEARER")],
    )
}

fn file_with(content: impl AsRef<[u8]>) -> (NamedTempFile, String) {
    let file = NamedTempFile::new().unwrap();
    std::fs::write(&file, content).unwrap();
    let path = file.path().display().to_string();
    (file, path)
}

/// Starts an HTTPS endpoint that answers with these status codes, and then repeats the last.
/// Returns settings for it, and its requests.
async fn endpoint(
    broker: &TestBroker,
    statuses: &'static [u16],
) -> (ClientConfig, Arc<Mutex<Vec<String>>>) {
    let requests = Arc::<Mutex<Vec<String>>>::default();
    let received = Arc::clone(&requests);
    let address = serve(move |socket| {
        let received = Arc::clone(&received);
        async move {
            let mut stream = tls_acceptor().accept(socket).await?;
            // A request fits into one TLS record.
            let mut request = Vec::with_capacity(16 << 10);
            stream.read_buf(&mut request).await?;
            let status = statuses[received.lock().unwrap().len().min(statuses.len() - 1)];
            received.lock().unwrap().push(String::from_utf8(request).unwrap());
            let token = BearerToken::unsecured("ada", HOUR).value;
            let body =
                format!(r#"{{"access_token": "{}", "error": "not MARKER"}}"#, token.expose());
            stream.write_all(format!("HTTP/1.1 {status} Status\r\n\r\n{body}").as_bytes()).await?;
            stream.shutdown().await
        }
    });
    let jaas = format!(
        "OAuthBearerLoginModule required clientId=app clientSecret=MARKER scope='a b' \
         extension_pool=p ssl.truststore.certificates='{}';",
        CA.certificate(),
    );
    (
        by_settings(broker)
            .set(URL, &format!("https://{}/token", address.await))
            .set("sasl.jaas.config", &jaas),
        requests,
    )
}

#[tokio::test]
async fn security_21_refused_token_has_its_status() {
    let broker = accepting_broker().await;
    let opaque = Sasl::oauthbearer(async || Ok(Token::new(MARKER, SystemTime::now() + HOUR)));
    for sasl in [opaque, Sasl::aws_msk_iam_in("eu-west-1", AwsCredentials::new("id", MARKER))] {
        assert_refused(&broker.at("SASL_PLAINTEXT").sasl(sasl), "with the status `invalid_token`")
            .await;
    }
}

#[tokio::test]
async fn security_22_error_of_the_provider_reaches_the_caller() {
    let broker = accepting_broker().await;
    for (sasl, expected) in [
        (
            Sasl::oauthbearer(async || Err("vault is sealed".into())),
            "cannot get a token: vault is sealed",
        ),
        (
            Sasl::oauthbearer(async || Ok(Token::new(MARKER, SystemTime::now() - HOUR))),
            "token expired",
        ),
        (
            Sasl::oauthbearer(async || {
                Ok(Token::unsecured_for_tests("ada", HOUR).extension("1", "v"))
            }),
            "only letters",
        ),
    ] {
        assert_refused(&broker.at("SASL_PLAINTEXT").sasl(sasl), expected).await;
    }
}

#[tokio::test]
async fn security_23_client_credentials_are_sent_again_after_503() {
    let broker = accepting_broker().await;
    let (config, requests) = endpoint(&broker, &[503, 200]).await;
    send(&Producer::builder(config).build().unwrap()).await.unwrap();
    let [_, request] = &requests.lock().unwrap()[..] else { panic!("not two requests") };
    assert!(request.starts_with("POST /token HTTP/1.1\r\n"), "{request}");
    assert!(request.contains("\r\nAuthorization: Basic YXBwOk1BUktFUg==\r\n"), "{request}");
    assert!(request.ends_with("\r\n\r\ngrant_type=client_credentials&scope=a%20b"), "{request}");
}

#[tokio::test]
async fn security_23_status_401_is_final_and_503_is_not() {
    let broker = accepting_broker().await;
    assert_refused(&endpoint(&broker, &[401]).await.0, "HTTP 401: not [hidden]").await;
    assert_error(
        &endpoint(&broker, &[503]).await.0.check().await.unwrap_err(),
        ErrorKind::Unreachable,
        "HTTP 503",
    );
}

#[tokio::test]
async fn security_23_endpoint_does_not_use_the_brokers_truststore() {
    let broker = accepting_broker().await;
    let (config, requests) = endpoint(&broker, &[200]).await;
    let config = config.set(
        "sasl.jaas.config",
        "OAuthBearerLoginModule required clientId=app clientSecret=MARKER;",
    );
    let error = config.check().await.unwrap_err().to_string();
    assert!(
        error.contains("no trusted CA") || error.contains("found no CA certificates"),
        "{error}"
    );
    assert!(requests.lock().unwrap().is_empty());
}

#[tokio::test]
async fn security_23_token_file_is_read_again() {
    let broker = accepting_broker().await;
    let (_file, path) = file_with(MARKER);
    let config = by_settings(&broker)
        .set(URL, &format!("file:{path}"))
        .set("sasl.login.retry.backoff.max.ms", "1");
    let producer = Producer::builder(config).build().unwrap();
    assert_error(&send(&producer).await.unwrap_err(), ErrorKind::NotAuthenticated, "invalid_token");
    std::fs::write(&path, BearerToken::unsecured("ada", HOUR).value).unwrap();
    send_until_accepted(&producer).await;
}

#[tokio::test]
async fn security_24_assertions_replace_the_client_secret() {
    let broker = accepting_broker().await;
    let assertion = file_with("MARKER\n");
    let key = file_with(CA.issue("CN=app", &[]).unwrap().key);
    let from_file = [("sasl.oauthbearer.assertion.file", &*assertion.1)];
    let signed = [
        ("sasl.oauthbearer.assertion.private.key.file", &*key.1),
        ("sasl.oauthbearer.assertion.algorithm", "ES256"),
        ("sasl.oauthbearer.assertion.claim.iss", "app"),
    ];
    for (retriever, field) in [
        ("JwtBearerJwtRetriever", "grant-type%3Ajwt-bearer&assertion"),
        ("", "assertion-type%3Ajwt-bearer&client_assertion"),
    ] {
        for (settings, start) in [(&from_file[..], "MARKER&"), (&signed, "eyJ")] {
            let (config, requests) = endpoint(&broker, &[200]).await;
            with(config, settings)
                .set("sasl.oauthbearer.jwt.retriever.class", retriever)
                .check()
                .await
                .unwrap();
            let request = &requests.lock().unwrap()[0];
            assert!(
                request.contains(&format!("{field}={start}")) && !request.contains("Authorization"),
                "{request}"
            );
        }
    }
}

#[tokio::test]
async fn security_25_unsecured_token_needs_both_sides_to_agree() {
    let jwks = concat!(
        "file:",
        env!("CARGO_MANIFEST_DIR"),
        "/../server-security/src/tests/openssl_jwks.json"
    );
    let settings = [
        MECHANISMS,
        ("sasl.oauthbearer.jwks.endpoint.url", jwks),
        ("sasl.oauthbearer.allow.unverified.audience", "true"),
        ("sasl.oauthbearer.allow.unverified.issuer", "true"),
    ];
    let strict = TestBroker::start(&settings).await;
    let accepting = accepting_broker().await;
    let sasl = Sasl::oauthbearer(async || Ok(Token::unsecured_for_tests("ada", HOUR)));
    accepting.at("SASL_PLAINTEXT").sasl(sasl.clone()).check().await.unwrap();
    assert_refused(&strict.at("SASL_PLAINTEXT").sasl(sasl), "invalid_token").await;
    let of_java = by_settings(&accepting).set(
        "sasl.jaas.config",
        "OAuthBearerLoginModule required unsecuredLoginStringClaim_sub=ada;",
    );
    assert_error(
        &of_java.check().await.unwrap_err(),
        ErrorKind::Config,
        "Token::unsecured_for_tests",
    );
}

#[tokio::test]
async fn security_69_no_record_fails_while_the_token_provider_is_down() {
    static IS_DOWN: AtomicBool = AtomicBool::new(false);
    let broker = accepting_broker().await;
    let sasl = Sasl::oauthbearer(async || {
        if IS_DOWN.load(Ordering::Relaxed) {
            return Err("HTTP 404".into());
        }
        Ok(Token::unsecured_for_tests("ada", Duration::from_secs(3)))
    });
    let config =
        broker.at("SASL_PLAINTEXT").sasl(sasl).set("sasl.login.retry.backoff.max.ms", "100");
    let producer = Producer::builder(config).build().unwrap();
    send_until_accepted(&producer).await;

    // The session ends with its token, and the records after that need a new login.
    IS_DOWN.store(true, Ordering::Relaxed);
    let failed_logins = || producer.metrics().get("failed-authentication-total").unwrap_or(0.0);
    let earlier_failures = failed_logins();
    let mut deliveries = Vec::new();
    let mut pace = tokio::time::interval(Duration::from_millis(20));
    let produce = async {
        while failed_logins() < earlier_failures + 3.0 {
            deliveries.push(producer.send(Record::to("t").partition(0).value("v")).await.unwrap());
            pace.tick().await;
        }
    };
    tokio::time::timeout(LIMIT, produce).await.unwrap();

    IS_DOWN.store(false, Ordering::Relaxed);
    for delivery in deliveries {
        assert!(delivery.await.is_ok());
    }
}
