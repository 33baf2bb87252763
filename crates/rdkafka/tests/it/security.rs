//! TLS, logins, and the reasons of failed connections.

use std::error::Error;
use std::fs;
use std::sync::mpsc;

use milena_broker::security::CertificateAuthority;
use milena_broker::{Broker, BrokerConfig, EmbeddedCluster};
use milena_security::login::BearerToken;
use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::client::OAuthToken;
use rdkafka::consumer::{BaseConsumer, Consumer, ConsumerContext, StreamConsumer};
use rdkafka::producer::{BaseProducer, FutureProducer, FutureRecord, Producer};
use rdkafka::util::current_time_millis;
use rdkafka::{ClientConfig, ClientContext, Offset};

use crate::support::*;

fn producer(config: &ClientConfig) -> BaseProducer<Recorder> {
    config.create_with_context(Recorder::default()).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn rdkafka_22_failed_lookup_logs_its_reason() {
    let cluster = EmbeddedCluster::builder().brokers(1).secured().start().await.unwrap();
    let properties = cluster.client_config();
    let password = properties.get("sasl.jaas.config").unwrap().split('"').nth(3).unwrap();
    let config = config(&[
        ("bootstrap.servers", &cluster.bootstrap()),
        ("security.protocol", "sasl_ssl"),
        ("ssl.ca.pem", cluster.ca_pem().unwrap()),
        ("sasl.mechanisms", "SCRAM-SHA-256"),
        ("sasl.username", "client"),
        ("sasl.password", password),
    ]);
    assert_eq!(producer(&config).client().fetch_metadata(None, LONG).unwrap().brokers().len(), 1);
    for (key, value, reason) in [
        ("sasl.password", "wrong", "credentials"),
        ("ssl.ca.pem", "", "certificate"),
        ("security.protocol", "sasl_plaintext", "TLS"),
        ("bootstrap.servers", "127.0.0.1:1", "refused"),
        ("broker.address.family", "v6", "no IPv6 address"),
    ] {
        let producer = producer(config.clone().set(key, value));
        assert_eventually(|| {
            producer.client().fetch_metadata(None, SHORT * 20).is_err()
                && producer.context().log.lock().contains(reason)
        });
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn rdkafka_35_new_credentials_are_used_at_the_next_login() {
    let cluster = EmbeddedCluster::builder().brokers(1).secured().start().await.unwrap();
    let properties = cluster.client_config();
    let password = properties.get("sasl.jaas.config").unwrap().split('"').nth(3).unwrap();
    let producer = producer(&config(&[
        ("bootstrap.servers", &cluster.bootstrap()),
        ("security.protocol", "sasl_ssl"),
        ("ssl.ca.pem", cluster.ca_pem().unwrap()),
        ("sasl.mechanisms", "SCRAM-SHA-512"),
        ("sasl.username", "former"),
        ("sasl.password", "wrong"),
    ]));
    let client = producer.client();
    assert!(client.fetch_metadata(None, SHORT * 20).is_err());
    assert!(matches!(
        client.sasl_set_credentials("client", "a\0b"),
        Err(rdkafka::error::KafkaError::Nul(_))
    ));
    client.sasl_set_credentials("client", password).unwrap();
    assert_eventually(|| client.fetch_metadata(None, SHORT * 20).is_ok());
    assert!(!format!("{producer:?}").contains(password));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn error_for_an_unknown_ca_names_librdkafkas_setting() {
    let cluster = EmbeddedCluster::builder().brokers(1).secured().start().await.unwrap();
    let other_ca = CertificateAuthority::new().unwrap();
    let producer = producer(&config(&[
        ("bootstrap.servers", &cluster.bootstrap()),
        ("security.protocol", "ssl"),
        ("ssl.ca.pem", other_ca.certificate()),
    ]));

    assert_eventually(|| {
        _ = producer.client().fetch_metadata(None, SHORT);
        producer.poll(SHORT);
        producer.context().log.lock().contains("add its CA to the trust store (ssl.ca.location)")
    });
}

/// A program may wait for this error before it replaces its password, so the error must not wait
/// for the end of the outage.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn security_69_rdkafka_reports_a_failed_login_at_once_and_fails_no_record() {
    let cluster = EmbeddedCluster::builder().brokers(1).secured();
    let cluster = cluster.set("connections.max.reauth.ms", "1000").start().await.unwrap();
    cluster.create_topic("t", 1, 1).await.unwrap();
    let properties = cluster.client_config();
    let password = properties.get("sasl.jaas.config").unwrap().split('"').nth(3).unwrap();
    let producer = producer(&config(&[
        ("bootstrap.servers", &cluster.bootstrap()),
        ("security.protocol", "sasl_ssl"),
        ("ssl.ca.pem", cluster.ca_pem().unwrap()),
        ("sasl.mechanisms", "SCRAM-SHA-512"),
        ("sasl.username", "client"),
        ("sasl.password", password),
    ]));
    producer.send(record("before")).unwrap();
    producer.flush(LONG).unwrap();

    // The connection ends with its session, and each record then needs a new login.
    producer.client().sasl_set_credentials("client", "wrong").unwrap();
    let mut sent = 1;
    assert_eventually(|| {
        producer.send(record("during")).unwrap();
        sent += 1;
        producer.poll(SHORT);
        producer.context().log.lock().contains("Authentication (")
    });

    producer.client().sasl_set_credentials("client", password).unwrap();
    producer.flush(LONG).unwrap();
    assert_eq!(producer.context().errors(), vec![None; sent]);
}

#[test]
fn rdkafka_32_localhost_is_no_error() {
    let cluster = TestCluster::new(1, 1);
    let producer = cluster.producer(&[(
        "bootstrap.servers",
        &cluster.0.bootstrap_servers().replace("127.0.0.1", "PLAINTEXT://localhost"),
    )]);
    producer.send(record("v")).unwrap();
    producer.flush(LONG).unwrap();
    assert_eq!(producer.context().errors(), [None]);
    assert!(!producer.context().log.lock().contains("refused"));
}

/// Reports its calls, and returns tokens with this lifetime in milliseconds.
struct Tokens(mpsc::Sender<Option<String>>, i64);

impl ConsumerContext for Tokens {}

impl ClientContext for Tokens {
    const ENABLE_REFRESH_OAUTH_TOKEN: bool = true;

    fn generate_oauth_token(&self, config: Option<&str>) -> Result<OAuthToken, Box<dyn Error>> {
        self.0.send(config.map(str::to_owned))?;
        Ok(OAuthToken {
            token: BearerToken::unsecured("ada", LONG).value.expose().to_owned(),
            principal_name: String::new(),
            lifetime_ms: current_time_millis() + self.1,
        })
    }
}

#[test]
fn rdkafka_23_tokens_are_refreshed_without_a_poll() {
    let config = config(&[
        ("bootstrap.servers", "127.0.0.1:1"),
        ("security.protocol", "sasl_plaintext"),
        ("sasl.mechanism", "oauthbearer"),
        ("sasl.oauthbearer.config", "region"),
    ]);
    let of_producer = mpsc::channel();
    let of_consumer = mpsc::channel();
    let _producer: FutureProducer<_> =
        config.create_with_context(Tokens(of_producer.0, 500)).unwrap();
    let _consumer: StreamConsumer<_> =
        config.create_with_context(Tokens(of_consumer.0, 500)).unwrap();
    for calls in [&of_producer.1, &of_consumer.1].repeat(2) {
        assert_eq!(calls.recv_timeout(LONG).unwrap().as_deref(), Some("region"));
    }
}

#[test]
fn oidc_properties_reach_the_token_endpoint() {
    let config = config(&[
        ("security.protocol", "sasl_plaintext"),
        ("sasl.mechanisms", "OAUTHBEARER"),
        ("sasl.oauthbearer.method", "OIDC"),
        ("sasl.oauthbearer.client.id", "id"),
        ("sasl.oauthbearer.client.secret", "secret"),
        ("sasl.oauthbearer.extensions", "logicalCluster=a, pool=b"),
    ]);
    let endpoint = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let _producer = producer(config.clone().set(
        "sasl.oauthbearer.token.endpoint.url",
        format!("http://{}/token", endpoint.local_addr().unwrap()),
    ));
    let mut request =
        std::io::BufRead::lines(std::io::BufReader::new(endpoint.accept().unwrap().0));
    assert!(request.any(|line| line.unwrap().ends_with("Basic aWQ6c2VjcmV0")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn rdkafka_27_broker_accepts_certificates_and_tokens() {
    let ca = CertificateAuthority::new().unwrap();
    let folder = tempfile::tempdir().unwrap();
    let [server, client] =
        ["CN=broker", "CN=ada"].map(|name| ca.issue(name, &["127.0.0.1"]).unwrap());
    let mut settings = BrokerConfig::new(folder.path().join("data"));
    for (key, value) in [
        ("listeners", "PLAINTEXT://127.0.0.1:0,SASL_SSL://127.0.0.1:0"),
        ("ssl.keystore.certificate.chain", &server.certificate),
        ("ssl.keystore.key", server.key.expose()),
        ("ssl.truststore.certificates", ca.certificate()),
        ("listener.name.sasl_ssl.ssl.client.auth", "required"),
        ("sasl.enabled.mechanisms", "OAUTHBEARER"),
        ("sasl.server.callback.handler.class", "OAuthBearerUnsecuredValidatorCallbackHandler"),
    ] {
        settings.set(key, value).unwrap();
    }
    let broker = Broker::start(settings).await.unwrap();
    let (calls, _receiver) = mpsc::channel();
    let tokens = || Tokens(calls.clone(), 60_000);
    for form in ["pem", "location"] {
        let mut config = config(&[
            ("bootstrap.servers", &broker.listener_address("SASL_SSL").unwrap().to_string()),
            ("security.protocol", "sasl_ssl"),
            ("sasl.mechanism", "OAUTHBEARER"),
        ]);
        for (name, pem) in [
            ("ca", ca.certificate()),
            ("certificate", &client.certificate),
            ("key", client.key.expose()),
        ] {
            let path = folder.path().join(name);
            fs::write(&path, pem).unwrap();
            config.set(
                format!("ssl.{name}.{form}"),
                if form == "pem" { pem } else { path.to_str().unwrap() },
            );
        }
        let admin: AdminClient<_> = config.create_with_context(tokens()).unwrap();
        let created = admin
            .create_topics(
                &[NewTopic::new(form, 1, TopicReplication::Fixed(1))],
                &AdminOptions::new(),
            )
            .await;
        assert_eq!(created.unwrap(), [Ok(form.to_owned())]);
        let producer: FutureProducer<_> = config.create_with_context(tokens()).unwrap();
        producer.send(FutureRecord::<(), ()>::to(form), LONG).await.unwrap();
        let consumer: BaseConsumer<_> =
            config.set("group.id", "g").create_with_context(tokens()).unwrap();
        consumer.assign(&[(form.to_owned(), 0, Offset::Beginning)].into_iter().collect()).unwrap();
        assert_eq!(next_offset(&consumer), 0);
    }
}

#[test]
fn password_without_sasl_gets_a_warning() {
    let producer = producer(&config(&[("sasl.password", "secret")]));
    assert!(producer.context().log.lock().contains("sasl.password is not used"));
}
