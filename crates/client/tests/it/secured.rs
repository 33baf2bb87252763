//! The secured embedded cluster: its users, its certificates and its faults.

use std::time::Duration;

use milena::admin::{NewTopic, ScramAlteration, ScramMechanism};
use milena::consumer::StartAt;
use milena::security::{Sasl, Tls};
use milena::{
    Admin, ClientConfig, Consumer, ErrorCode, ErrorKind, Producer, Record, TopicPartition,
};
use milena_broker::protocol::ApiKey;
use milena_broker::security::CertificateAuthority;
use milena_broker::{Broker, BrokerConfig, EmbeddedCluster, Intercept, InterceptAction};

type TestResult<T = ()> = Result<T, Box<dyn std::error::Error>>;

async fn one_broker() -> TestResult<EmbeddedCluster> {
    Ok(EmbeddedCluster::builder().brokers(1).secured().start().await?)
}

#[tokio::test]
async fn security_35_client_may_write_and_only_admin_may_delete() -> TestResult {
    let cluster = one_broker().await?;
    let by_name = cluster
        .client_config()
        .set("bootstrap.servers", &cluster.bootstrap().replace("127.0.0.1", "localhost"));
    let producer = Producer::builder(by_name).build()?;
    assert_eq!(producer.send(Record::to("orders").value("v")).await?.await?.offset, Some(0));
    let client = Admin::new(cluster.client_config())?;
    let refused = client.delete_topics(["orders"]).await?.all().unwrap_err();
    assert_eq!(refused.code(), Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED));
    let takeover = ScramAlteration::upsert("admin", ScramMechanism::Sha256, "mine");
    let refused = client.alter_user_scram_credentials([takeover]).await?.all().unwrap_err();
    assert_eq!(refused.code(), Some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED));
    Admin::new(cluster.admin_config())?.delete_topics(["orders"]).await?.all()?;
    Ok(())
}

#[tokio::test]
async fn security_68_running_client_logs_in_with_a_replaced_password() -> TestResult {
    let cluster = one_broker().await?;
    let admin = Admin::new(cluster.admin_config())?;
    admin
        .alter_user_scram_credentials([ScramAlteration::upsert(
            "ada",
            ScramMechanism::Sha512,
            "new",
        )])
        .await?
        .all()?;
    for sasl in [Sasl::scram_sha_512("ada", "old"), Sasl::plain("ada", "old")] {
        let tls = Tls::new().ca_pem(cluster.ca_pem().ok_or("no CA")?);
        let client =
            Admin::new(ClientConfig::new(cluster.bootstrap()).tls(tls).sasl(sasl.clone()))?;
        assert_eq!(
            client.describe_cluster().await.unwrap_err().kind(),
            ErrorKind::NotAuthenticated
        );
        sasl.set_credentials("ada", "new")?;
        assert_eq!(sasl.set_credentials("ada", "").unwrap_err().kind(), ErrorKind::Config);
        // A login that had started before the change can still fail.
        tokio::time::timeout(Duration::from_secs(50), async {
            while client.describe_cluster().await.is_err() {}
        })
        .await?;
    }
    Ok(())
}

#[tokio::test]
async fn security_42_admin_adds_describes_and_deletes_a_user() -> TestResult {
    let cluster = one_broker().await?;
    let admin = Admin::new(cluster.admin_config())?;
    let tls = Tls::new().ca_pem(cluster.ca_pem().ok_or("no CA")?);
    let logins = [Sasl::scram_sha_512("ada", "pässword"), Sasl::plain("ada", "pässword")]
        .map(|sasl| ClientConfig::new(cluster.bootstrap()).tls(tls.clone()).sasl(sasl));
    let ada = ScramAlteration::upsert("ada", ScramMechanism::Sha512, "pässword").iterations(5_000);
    admin.alter_user_scram_credentials([ada]).await?.all()?;
    for login in &logins {
        login.check().await?;
    }
    let [info] = admin.describe_user_scram_credentials(["ada"]).await?.all()?.concat()[..] else {
        panic!("not one credential")
    };
    assert_eq!((info.mechanism, info.iterations), (ScramMechanism::Sha512, 5_000));
    admin
        .alter_user_scram_credentials([ScramAlteration::delete("ada", ScramMechanism::Sha512)])
        .await?
        .all()?;
    for login in &logins {
        assert_eq!(login.check().await.unwrap_err().kind(), ErrorKind::NotAuthenticated);
    }
    let users = admin.list_user_scram_credentials().await?;
    assert_eq!(users.iter().map(|(user, _)| user).collect::<Vec<_>>(), ["admin", "client"]);
    Ok(())
}

#[tokio::test]
async fn security_32_debug_output_of_a_cluster_has_no_secret() -> TestResult {
    let cluster = one_broker().await?;
    let mut config = BrokerConfig::new("unused");
    config.set("ssl.key.password", "MARKER")?;
    config.set(
        "listener.name.a.plain.sasl.jaas.config",
        "PlainLoginModule required user_a=MARKER;",
    )?;
    let admin = cluster.admin_config();
    let change = ScramAlteration::upsert("a", ScramMechanism::Sha256, "MARKER");
    let output = format!("{cluster:?}{config:?}{admin:?}{change:?}");
    let password = admin
        .get("sasl.jaas.config")
        .and_then(|jaas| jaas.split('"').nth(3))
        .ok_or("no password")?;
    for secret in [password, "MARKER", "PRIVATE KEY", "stored_key="] {
        // Files in memory could print as numbers.
        let as_numbers = format!("{:?}", secret.as_bytes());
        assert!(
            !output.contains(secret) && !output.contains(as_numbers.trim_matches(['[', ']'])),
            "{secret}"
        );
    }
    Ok(())
}

/// Each fault must hold a record up. After its end, all records must be there once.
#[tokio::test(flavor = "multi_thread")]
async fn security_35_faults_work_over_tls() -> TestResult {
    const LONG: Duration = Duration::from_mins(10);
    let cluster =
        EmbeddedCluster::builder().brokers(2).secured().session_timeout(LONG).start().await?;
    cluster.create_topic_with("t", 1, 2, &[("min.insync.replicas", "2")]).await?;
    let producer = Producer::builder(cluster.client_config()).build()?;
    let value = |number: u8| vec![number; 300_000];
    let on_produce = |action| cluster.intercept(Intercept::on(ApiKey::Produce), action);
    let faults = [
        "black hole",
        "clients",
        "partition",
        "one way",
        "delay",
        "throttle",
        "disconnect",
        "pause",
        "disk full",
        "kill",
    ];
    let started_at = std::time::Instant::now();
    producer.send(Record::to("t").value(&value(0))).await?.await?;
    // On a busy machine, a short wait would also pass without the fault.
    let wait = started_at.elapsed().clamp(Duration::from_millis(150), Duration::from_millis(600));
    for (number, fault) in (1..).zip(faults) {
        let leader = cluster.leader("t", 0).ok_or("no leader")?;
        match fault {
            "black hole" => cluster.black_hole(leader)?.keep(),
            "clients" => cluster.partition_clients(leader)?.keep(),
            "partition" => cluster.partition(1, 2)?.keep(),
            "one way" => cluster.partition_one_way(leader, 3 - leader)?.keep(),
            "delay" => cluster.delay(leader, LONG)?.keep(),
            "throttle" => cluster.throttle(leader, 1_000)?.keep(),
            "disconnect" => on_produce(InterceptAction::disconnect())?.keep(),
            "pause" => cluster.pause(leader)?,
            "disk full" => cluster.disk_full(leader)?.keep(),
            _ => cluster.kill(leader)?,
        }
        let mut delivery = producer.send(Record::to("t").value(&value(number))).await?;
        assert!(tokio::time::timeout(wait, &mut delivery).await.is_err(), "{fault}");
        cluster.heal_all();
        if fault == "kill" { cluster.restart(leader).await } else { cluster.resume(leader) }?;
        delivery.await.map_err(|error| format!("{fault}: {error}"))?;
    }
    let mut consumer = Consumer::builder(cluster.client_config()).build()?;
    consumer.assign([(TopicPartition::new("t", 0), StartAt::Beginning)])?;
    let mut next = 0;
    while usize::from(next) <= faults.len() {
        for record in &consumer.poll().await?.ok_or("closed")? {
            assert!(record?.value.as_deref() == Some(&value(next)), "record {next}");
            next += 1;
        }
    }
    Ok(())
}

/// Connects to a new broker whose authorizer denies everything. Returns the error, which names the
/// principal.
async fn denial(
    protocol: &str,
    settings: &[(&str, &str)],
    subject: Option<&str>,
) -> TestResult<milena::Error> {
    let ca = CertificateAuthority::new()?;
    let dir = tempfile::tempdir()?;
    let identity = ca.issue("CN=broker", &["127.0.0.1"])?;
    let mut config = BrokerConfig::new(dir.path());
    config.authorizer.enabled = true;
    config.set("listeners", &format!("{protocol}://127.0.0.1:0"))?;
    config.set("ssl.keystore.key", identity.key.expose())?;
    config.set("ssl.keystore.certificate.chain", &identity.certificate)?;
    config.set("ssl.truststore.certificates", ca.certificate())?;
    settings.iter().try_for_each(|(name, value)| config.set(name, value))?;
    let broker = Broker::start(config).await?;
    let mut tls = Tls::new().ca_pem(ca.certificate());
    if let Some(subject) = subject {
        let issued = ca.issue(subject, &[])?;
        tls = tls.identity_pem(issued.certificate, issued.key.expose().as_str());
    }
    let mut client = ClientConfig::new(broker.bootstrap()).tls(tls);
    if protocol == "SASL_SSL" {
        client = client.sasl(Sasl::plain("ada", "right"));
    }
    let outcome = async {
        client.check().await?;
        Admin::new(&client)?.create_topic(NewTopic::new("t")).await
    };
    Ok(outcome.await.err().ok_or("the request was allowed")?)
}

#[tokio::test]
async fn security_41_certificate_gives_the_principal() -> TestResult {
    let subject = Some("CN=client,O=Milena,C=CZ");
    for (client_auth, rules, subject, principal) in [
        ("required", "DEFAULT", subject, Some("User:C=CZ,O=Milena,CN=client ")),
        ("requested", "RULE:.*,CN=(.*)/$1/U", subject, Some("User:CLIENT ")),
        ("requested", "DEFAULT", None, Some("User:ANONYMOUS ")),
        ("none", "DEFAULT", subject, Some("User:ANONYMOUS ")),
        ("required", "DEFAULT", None, None),
        ("requested", "RULE:CN=(.*)/$1/", subject, None),
    ] {
        let error = denial(
            "SSL",
            &[("ssl.client.auth", client_auth), ("ssl.principal.mapping.rules", rules)],
            subject,
        )
        .await?;
        match principal {
            Some(principal) => {
                assert!(error.to_string().contains(principal), "{principal}: {error}");
            }
            None => assert_eq!(error.code(), None, "no request is answered: {error}"),
        }
    }
    Ok(())
}

#[tokio::test]
async fn security_41_certificate_of_another_ca_is_refused() -> TestResult {
    let other = CertificateAuthority::new()?;
    let settings =
        [("ssl.client.auth", "required"), ("ssl.truststore.certificates", other.certificate())];
    assert_eq!(
        denial("SSL", &settings, Some("CN=admin")).await?.kind(),
        ErrorKind::NotAuthenticated
    );
    Ok(())
}

#[tokio::test]
async fn security_34_client_auth_needs_a_prefix_for_sasl_ssl() -> TestResult {
    let prefixed = "listener.name.sasl_ssl.ssl.client.auth";
    for (name, subject, is_accepted) in [
        ("ssl.client.auth", None, true),
        (prefixed, None, false),
        (prefixed, Some("CN=other"), true),
    ] {
        let settings = [
            ("sasl.enabled.mechanisms", "PLAIN"),
            (
                "listener.name.sasl_ssl.plain.sasl.jaas.config",
                "PlainLoginModule required user_ada=right;",
            ),
            (name, "required"),
        ];
        let error = denial("SASL_SSL", &settings, subject).await?;
        assert_eq!(error.to_string().contains("User:ada "), is_accepted, "{name}: {error}");
    }
    Ok(())
}
