//! Brokers that log in to each other with Kafka's settings.

use milena_broker::security::CertificateAuthority;
use milena_broker::{ClusterError, EmbeddedCluster};
use milena_protocol::ErrorCode;

use crate::support::{Client, batch};

/// Starts two brokers with SASL_SSL between them. Broker 2 gets one more setting.
async fn start(
    mechanism: &str,
    module: &str,
    of_second: (&str, &str),
) -> Result<EmbeddedCluster, ClusterError> {
    let ca = CertificateAuthority::new().unwrap();
    let identity = ca.issue("CN=broker", &["127.0.0.1"]).unwrap();
    let settings = [
        ("listener.security.protocol.map", "INTERNAL:SASL_SSL"),
        ("ssl.keystore.key", identity.key.expose()),
        ("ssl.keystore.certificate.chain", &identity.certificate),
        ("ssl.truststore.certificates", ca.certificate()),
        ("listener.name.internal.ssl.client.auth", "required"),
        ("sasl.mechanism.inter.broker.protocol", mechanism),
        (
            &format!("listener.name.internal.{}.sasl.jaas.config", mechanism.to_lowercase()),
            &format!("{module} required username=b password=right;"),
        ),
        of_second,
    ]
    .map(|(name, value)| (name.to_owned(), value.to_owned()));
    let builder = EmbeddedCluster::builder()
        .brokers(2)
        .session_timeout(crate::support::SOON)
        .configure(move |config| {
            for (name, value) in &settings[..settings.len() - usize::from(config.node_id == 1)] {
                config.set(name, value).unwrap();
            }
        });
    builder.start().await
}

#[tokio::test]
async fn security_55_brokers_replicate_over_sasl_ssl() {
    for (mechanism, module) in
        [("PLAIN", "PlainLoginModule"), ("SCRAM-SHA-512", "ScramLoginModule")]
    {
        let cluster = start(mechanism, module, ("ssl.enabled.protocols", "TLSv1.2")).await.unwrap();
        cluster.create_topic_with("t", 1, 2, &[("min.insync.replicas", "2")]).await.unwrap();
        let leader = cluster
            .bootstrap()
            .split(',')
            .nth(cluster.leader("t", 0).unwrap() as usize - 1)
            .unwrap()
            .parse()
            .unwrap();
        let response =
            Client::connect(leader).await.produce("t", 0, batch(&[&"x".repeat(900_000)])).await;
        assert_eq!(response.error_code, ErrorCode::NONE, "{mechanism}");
    }
}

#[tokio::test]
async fn security_55_broker_with_a_wrong_login_does_not_start() {
    let other_ca = CertificateAuthority::new().unwrap();
    for (name, value, expected) in [
        (
            "listener.name.internal.plain.sasl.jaas.config",
            "PlainLoginModule required username=b password=wrong;",
            "Invalid username or password",
        ),
        ("ssl.truststore.certificates", other_ca.certificate(), "certificate"),
    ] {
        let error =
            start("PLAIN", "PlainLoginModule", (name, value)).await.unwrap_err().to_string();
        assert!(
            error.starts_with("broker 2: invalid configuration: cannot log in to broker 1")
                && error.contains(expected),
            "{error}"
        );
    }
}

/// `INTERNAL` is also the name of the listener that a cluster adds for itself.
#[tokio::test]
async fn security_57_clients_use_the_listener_between_brokers() {
    for name in ["INTERNAL", "BROKER"] {
        let jaas =
            "PlainLoginModule required username=b password=secret user_b=secret user_ada=right;";
        let settings = [
            ("inter.broker.listener.name", name),
            ("listeners", &format!("{name}://127.0.0.1:0")),
            ("listener.security.protocol.map", &format!("{name}:SASL_PLAINTEXT")),
            ("sasl.enabled.mechanisms", "PLAIN"),
            ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
            (&format!("listener.name.{}.plain.sasl.jaas.config", name.to_lowercase()), jaas),
        ];
        let builder = EmbeddedCluster::builder().brokers(2).session_timeout(crate::support::SOON);
        let cluster = settings
            .iter()
            .fold(builder, |builder, (name, value)| builder.set(name, value))
            .start()
            .await
            .unwrap();
        cluster.create_topic_with("t", 1, 2, &[("min.insync.replicas", "2")]).await.unwrap();
        let leader =
            cluster.status().into_iter().find(|broker| broker.leader_count == 1).unwrap().bootstrap;
        for (user, password) in [("ada", "right"), ("b", "secret")] {
            let mut client = Client::connect(leader.parse().unwrap()).await;
            assert_eq!(client.plain(user, password).await, ErrorCode::NONE);
            assert_eq!(client.produce("t", 0, batch(&["a"])).await.error_code, ErrorCode::NONE);
            let stop =
                client.call(4, &milena_protocol::messages::StopReplicaRequest::default()).await;
            assert_eq!(
                stop.error_code,
                ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
                "no login makes a client a broker"
            );
        }
    }
}

#[tokio::test]
async fn security_57_cluster_takes_no_listener_of_the_user() {
    let cluster = EmbeddedCluster::builder()
        .brokers(1)
        .set("listeners", "MILENA_INTERNAL://127.0.0.1:0,INTERNAL://127.0.0.1:0")
        .set("listener.security.protocol.map", "MILENA_INTERNAL:PLAINTEXT,INTERNAL:PLAINTEXT");
    let cluster = cluster.start().await.unwrap();
    cluster.create_topic("t", 1, 1).await.unwrap();
    let mut client = Client::connect(cluster.bootstrap().parse().unwrap()).await;
    assert_eq!(client.produce("t", 0, batch(&["a"])).await.error_code, ErrorCode::NONE);
}

#[tokio::test]
async fn security_57_no_setting_opens_a_secured_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let builder = || EmbeddedCluster::builder().brokers(1).data_dir(dir.path());
    for (name, value, expected) in [
        ("listeners", "SASL_SSL://127.0.0.1:0,PLAINTEXT://127.0.0.1:0", "listener PLAINTEXT has"),
        ("listeners", "SASL_SSL://127.0.0.1:0,SSL://127.0.0.1:0", "listener SSL has"),
        ("listener.security.protocol.map", "SASL_SSL:PLAINTEXT", "listener SASL_SSL has"),
        ("authorizer.class.name", "", "authorizer.class.name is empty"),
    ] {
        let error = builder().secured().set(name, value).start().await.unwrap_err().to_string();
        assert!(error.contains(expected), "{name}={value}: {error}");
    }
    assert_eq!(builder().start().await.unwrap().ca_pem(), None, "a refused start secures nothing");
}
