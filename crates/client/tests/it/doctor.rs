//! The doctor with broken and sound set-ups of embedded clusters. `interop doctor` has those of a
//! real Kafka.

use std::time::{Duration, SystemTime};

use milena::admin::{AclBinding, AclOperation, ResourcePattern, ResourceType};
use milena::doctor::FindingCode as Code;
use milena::doctor::{Doctor, FailureKind, Report, StepKind};
use milena::security::{Sasl, Tls};
use milena::{Admin, ClientConfig, Consumer, GroupConsumer, Producer, Record};
use milena_broker::security::CertificateAuthority;
use milena_broker::{
    Broker, BrokerConfig, EmbeddedCluster, EmbeddedClusterBuilder, Intercept, InterceptAction,
};
use milena_protocol::ApiKey;
use milena_protocol::messages::{DescribeTransactionsRequest, MetadataRequest};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpSocket};

type TestResult<T = ()> = Result<T, Box<dyn std::error::Error>>;

/// The ends of the texts of two skipped checks. The user `client` lacks the first, and no client
/// can try the second.
const CLUSTER_RIGHT: &str = "the DescribeConfigs permission on the cluster";
const INNER_LISTENER: &str = "between brokers";
const AN_HOUR: Duration = Duration::from_hours(1);

/// No broker or replica is dropped because the machine is busy.
fn builder(brokers: i32) -> EmbeddedClusterBuilder {
    let builder = EmbeddedCluster::builder()
        .brokers(brokers)
        .memory()
        .session_timeout(Duration::from_secs(30));
    builder.configure(|config| config.replica_lag_time_max = AN_HOUR)
}

/// A doctor that does not take a slow broker for a silent one.
fn patient(cluster: impl Into<ClientConfig>) -> Doctor {
    Doctor::new(cluster).timeout(Duration::from_secs(120))
}

#[track_caller]
fn assert_findings(report: &Report, expected: &[(Code, &str)]) {
    let codes = Vec::from_iter(report.findings.iter().map(|finding| finding.code));
    assert_eq!(codes, Vec::from_iter(expected.iter().map(|(code, _)| *code)), "{report:#?}");
    for (finding, (_, text)) in report.findings.iter().zip(expected) {
        assert!(finding.summary.contains(text), "{finding:#?} lacks `{text}`");
    }
}

async fn broker(settings: &[(&str, &str)]) -> TestResult<(Broker, tempfile::TempDir)> {
    let dir = tempfile::tempdir()?;
    let mut config = BrokerConfig::new(dir.path());
    for (key, value) in settings {
        config.set(key, value)?;
    }
    Ok((Broker::start(config).await?, dir))
}

#[tokio::test]
async fn doctor_01_sound_clusters_have_no_finding_and_stay_unchanged() -> TestResult {
    use StepKind::{Connection, Login, Metadata, Name, Tls, Versions};

    for (brokers, is_secured) in [(1, false), (3, false), (1, true), (3, true)] {
        let cluster =
            if is_secured { builder(brokers).secured() } else { builder(brokers) }.start().await?;
        cluster.create_topic("t", 3, brokers as i16).await?;
        let report = patient(cluster.client_config())
            .topics(["t"])
            .groups(["g"])
            .set("transactional.id", "x")
            .run()
            .await?;
        assert_findings(&report, &[]);
        assert_eq!((report.brokers, report.partitions), (brokers as usize, 3));
        assert_eq!(report.cluster_id, Some(cluster.cluster_id()));
        for skipped in &report.skipped {
            let lacks_right = is_secured && skipped.reason.ends_with(CLUSTER_RIGHT);
            let is_unknowable =
                skipped.check == "the racks of replicas" || skipped.check.ends_with(INNER_LISTENER);
            assert!(lacks_right || is_unknowable, "{skipped:?}");
        }
        let secured = [Name, Connection, Tls, Versions, Login, Metadata];
        let expected =
            if is_secured { &secured[..] } else { &[Name, Connection, Versions, Metadata] };
        for endpoint in &report.endpoints {
            assert_eq!(Vec::from_iter(endpoint.steps.iter().map(|step| step.kind)), expected);
        }
    }
    Ok(())
}

#[tokio::test]
async fn doctor_06_missing_topic_and_group_are_not_created() -> TestResult {
    let cluster = builder(1).start().await?;
    let report = patient(cluster.bootstrap())
        .topics(["typo"])
        .groups(["g"])
        .set("transactional.id", "x")
        .run()
        .await?;
    assert_findings(&report, &[(Code::TopicMissing, "typo")]);
    let topics = ["typo", "__consumer_offsets", "__transaction_state"];
    assert_eq!(topics.map(|topic| cluster.partition_count(topic)), [None; 3]);
    Ok(())
}

/// Returns a member of the group `g` that has read a record of the new topic `t`.
async fn member(cluster: &EmbeddedCluster, settings: &[(&str, &str)]) -> TestResult<GroupConsumer> {
    cluster.create_topic("t", 1, 1).await?;
    Producer::builder(cluster.bootstrap()).build()?.send(Record::to("t").value("a")).await?.await?;
    let builder =
        Consumer::builder(cluster.bootstrap()).group("g").set("auto.offset.reset", "earliest");
    let mut member =
        settings.iter().fold(builder, |builder, (key, value)| builder.set(key, value)).build()?;
    member.subscribe(["t"])?;
    member.poll().await?;
    Ok(member)
}

#[tokio::test]
async fn doctor_06_running_group_and_transaction_are_not_disturbed() -> TestResult {
    let cluster = builder(1).start().await?;
    let member = member(&cluster, &[]).await?;
    let mut producer = Producer::builder(cluster.bootstrap()).transactional("x").build().await?;
    let mut transaction = producer.begin().await?;
    transaction.send_with_delivery(Record::to("t").value("b")).await?.await?;
    let admin = Admin::new(cluster.bootstrap())?;
    let before = format!("{:?}", admin.describe_groups(["g"]).await?.one()?);
    let doctor = patient(cluster.bootstrap())
        .topics(["t"])
        .groups(["g", "new"])
        .set("transactional.id", "x");
    let report = doctor.run().await?;
    assert_findings(&report, &[]);
    assert!(
        report.skipped.iter().all(|skipped| skipped.check.ends_with(INNER_LISTENER)),
        "{report:#?}"
    );
    assert_eq!(format!("{:?}", admin.describe_groups(["g"]).await?.one()?), before);
    assert_eq!(admin.list_groups().await?.one()?.len(), 1);
    transaction.commit().await?;
    Ok(member.commit().await?)
}

#[tokio::test]
async fn doctor_08_settings_are_compared_with_the_members_of_the_group() -> TestResult {
    const STRATEGY: &str = "partition.assignment.strategy";
    let cluster = builder(1).start().await?;
    let _member = member(
        &cluster,
        &[
            (STRATEGY, "range,sticky"),
            ("group.instance.id", "pod"),
            ("enable.auto.commit", "false"),
        ],
    )
    .await?;
    for (key, value, expected) in [
        (STRATEGY, "sticky", &[][..]),
        (STRATEGY, "roundrobin", &[(Code::GroupIncompatible, "its members use `range`")]),
        ("group.instance.id", "pod", &[(Code::InstanceIdInUse, "pod in group g")]),
        (
            "session.timeout.ms",
            "3600000",
            &[(Code::SettingRefused, "group.max.session.timeout.ms")],
        ),
        ("auto.offset.reset", "none", &[(Code::NoValidOffset, "t-0: group g has committed none")]),
    ] {
        let doctor =
            patient(cluster.bootstrap()).topics(["t"]).set("group.id", "g").set(key, value);
        assert_findings(&doctor.run().await?, expected);
    }
    Ok(())
}

#[tokio::test]
async fn doctor_09_offsets_topic_that_needs_more_brokers_is_a_fault() -> TestResult {
    let (broker, _dir) =
        broker(&[("listeners", "PLAINTEXT://127.0.0.1:0"), ("min.insync.replicas", "2")]).await?;
    let report = patient(broker.address().to_string()).groups(["g"]).run().await?;
    let expected = [
        (
            Code::InternalTopicUnusable,
            "offsets.topic.replication.factor=2, but the cluster has 1 broker",
        ),
        (Code::InternalTopicUnusable, "__transaction_state"),
    ];
    assert_findings(&report, &expected);
    assert!(report.has_fault());
    Ok(())
}

#[tokio::test]
async fn doctor_10_old_transaction_is_a_fault_for_read_committed() -> TestResult {
    let cluster = builder(1).start().await?;
    cluster.create_topic("t", 1, 1).await?;
    let mut producer =
        Producer::builder(cluster.bootstrap()).transactional("stuck").build().await?;
    let transaction = producer.begin().await?;
    transaction.send_with_delivery(Record::to("t").value("a")).await?.await?;
    let age = InterceptAction::change::<DescribeTransactionsRequest>(|response| {
        response
            .transaction_states
            .iter_mut()
            .for_each(|state| state.transaction_start_time_ms -= 300_000);
    });
    let _fault = cluster.intercept(Intercept::on(ApiKey::DescribeTransactions), age)?;
    for (level, has_fault) in [("read_uncommitted", false), ("read_committed", true)] {
        let report = patient(cluster.bootstrap()).set("isolation.level", level).run().await?;
        assert_findings(
            &report,
            &[(Code::OpenTransaction, "t-0 at offset 0: transactional id stuck opened it")],
        );
        assert_eq!(report.has_fault(), has_fault);
    }
    Ok(())
}

#[tokio::test]
async fn doctor_08_transactional_producer_needs_the_permissions_to_write() -> TestResult {
    let cluster = builder(1).secured().start().await?;
    cluster.create_topic("t", 1, 1).await?;
    let resources =
        [ResourcePattern::topic("t"), ResourcePattern::new(ResourceType::TransactionalId, "x")];
    let acls =
        resources.map(|resource| AclBinding::deny("User:client", AclOperation::Write, resource));
    Admin::new(cluster.admin_config())?.create_acls(acls).await?.all()?;
    let report =
        patient(cluster.client_config()).topics(["t"]).set("transactional.id", "x").run().await?;
    assert_findings(
        &report,
        &[(Code::MissingPermission, "Write on topic t, Write on transactional id x")],
    );
    assert!(report.has_fault());
    Ok(())
}

/// The incident. Only Linux drops the first packet of a connection to a black hole.
#[tokio::test]
async fn doctor_02_bootstrap_host_whose_packets_vanish() -> TestResult {
    let cluster = builder(1).start().await?;
    let dead = builder(1).start().await?;
    let _fault = dead.black_hole(1)?;
    let report = Doctor::new(format!("{},{}", dead.bootstrap(), cluster.bootstrap())).run().await?;
    let code =
        if cfg!(target_os = "linux") { Code::HostUnresponsive } else { Code::BrokerUnresponsive };
    assert_findings(&report, &[(code, &dead.bootstrap())]);
    assert!(
        report.findings[0].remedy.contains("bootstrap.servers") || code == Code::BrokerUnresponsive
    );
    assert_eq!(
        report.endpoints[0].failure.as_ref().map(|failure| failure.kind),
        Some(FailureKind::Timeout)
    );
    assert_eq!(report.cluster_id, Some(cluster.cluster_id()));
    Ok(())
}

#[tokio::test]
async fn doctor_02_frozen_broker_is_silent_after_the_connection() -> TestResult {
    let never_accepts = TcpListener::bind("127.0.0.1:0").await?;
    let report = Doctor::new(never_accepts.local_addr()?.to_string()).run().await?;
    assert_findings(&report, &[(Code::BrokerUnresponsive, "in the step `versions`")]);
    Ok(())
}

#[tokio::test]
async fn doctor_02_advertised_address_is_closed_or_another_cluster() -> TestResult {
    let closed = TcpSocket::new_v4()?;
    let other = builder(1).start().await?;
    closed.bind(([127, 0, 0, 1], 0).into())?;
    let mut cases = vec![(other.bootstrap(), Code::WrongCluster)];
    // Other systems drop the packets to a port that is bound, but does not listen.
    if cfg!(target_os = "linux") {
        cases.push((closed.local_addr()?.to_string(), Code::ConnectionRefused));
    }
    for (address, code) in cases {
        let advertised = format!("PLAINTEXT://{address}");
        let (broker, _dir) = broker(&[
            ("listeners", "PLAINTEXT://127.0.0.1:0"),
            ("advertised.listeners", &advertised),
        ])
        .await?;
        let report = patient(broker.address().to_string()).run().await?;
        assert_findings(&report, &[(code, &format!("an advertised address: {address}"))]);
        assert!(report.findings[0].remedy.contains("advertised.listeners"));
        let has_map =
            report.findings[0].remedy.contains(&format!("milena.address.map={address}=HOST:PORT"));
        assert_eq!(has_map, code == Code::ConnectionRefused);
    }
    Ok(())
}

#[tokio::test]
async fn doctor_02_bootstrap_list_has_two_clusters() -> TestResult {
    let first = builder(1).start().await?;
    let second = builder(1).start().await?;
    let report = patient(format!("{},{}", first.bootstrap(), second.bootstrap())).run().await?;
    assert_findings(&report, &[(Code::TwoClusters, &second.cluster_id())]);
    Ok(())
}

#[tokio::test]
async fn doctor_02_brokers_have_swapped_their_addresses() -> TestResult {
    let cluster = builder(2).start().await?;
    let swap = InterceptAction::change::<MetadataRequest>(|response| {
        response.brokers.iter_mut().for_each(|broker| broker.node_id = 3 - broker.node_id);
    });
    let _fault = cluster.intercept(Intercept::on(ApiKey::Metadata), swap)?;
    assert_findings(
        &patient(cluster.bootstrap()).run().await?,
        &[(Code::WrongBroker, "it is not broker 2")],
    );
    Ok(())
}

#[tokio::test]
async fn doctor_03_stale_metadata_is_a_fault_only_if_it_lasts() -> TestResult {
    let cluster = builder(3).start().await?;
    cluster.create_topic("t", 1, 3).await?;
    let forget = || InterceptAction::change::<MetadataRequest>(|response| response.topics.clear());
    let moment = cluster.intercept(Intercept::on(ApiKey::Metadata).broker(2).times(1), forget())?;
    assert_findings(&patient(cluster.bootstrap()).run().await?, &[]);
    assert_eq!(moment.hits(), Some(1));
    let _fault = cluster.intercept(Intercept::on(ApiKey::Metadata).broker(2), forget())?;
    let report = patient(cluster.bootstrap()).run().await?;
    assert_findings(&report, &[(Code::StaleMetadata, "(broker 2) is stale: it lacks topic t")]);
    Ok(())
}

#[tokio::test]
async fn doctor_02_stopped_broker_takes_leaders_and_replicas() -> TestResult {
    let cluster = builder(2).start().await?;
    cluster.create_topic("single", 2, 1).await?;
    cluster.create_topic_with("strict", 1, 2, &[("min.insync.replicas", "2")]).await?;
    let bootstrap = cluster.bootstrap();
    let survivor = bootstrap.split(',').next().ok_or("no address")?;
    cluster.stop(2).await?;
    let has_noticed = |cluster: &EmbeddedCluster| {
        cluster.isr("strict", 0) == [1]
            && (0..2).any(|index| cluster.leader("single", index).is_none())
    };
    cluster.wait("the end of broker 2", has_noticed).await?;
    // The controller knows it before the broker does. Each broker has a new topic only after all
    // earlier changes.
    cluster.create_topic("later", 1, 1).await?;
    let expected = [
        (Code::NoLeader, "1 partition without a leader: single-"),
        (Code::BelowMinIsr, "strict-0"),
        // The stopped broker would get one of the two replicas, as on Kafka.
        (Code::InternalTopicUnusable, "__transaction_state"),
    ];
    assert_findings(&patient(survivor).run().await?, &expected);
    Ok(())
}

#[tokio::test]
async fn doctor_02_each_wrong_security_setting_has_its_finding() -> TestResult {
    let cluster = builder(1).secured().start().await?;
    let plain = || ClientConfig::new(cluster.bootstrap());
    let tls = plain().tls(Tls::new().ca_pem(cluster.ca_pem().ok_or("no CA")?));
    let other_ca = Tls::new().ca_pem(CertificateAuthority::new()?.certificate());
    for (config, code, step, text) in [
        (plain(), Code::WrongSecurityProtocol, StepKind::Tls, "requires TLS"),
        (tls.clone(), Code::WrongSecurityProtocol, StepKind::Login, "security.protocol=SASL_SSL"),
        (plain().tls(other_ca), Code::TlsFailed, StepKind::Tls, "no trusted CA"),
        (
            tls.sasl(Sasl::scram_sha_256("client", "wrong")),
            Code::LoginFailed,
            StepKind::Login,
            "SCRAM-SHA-256",
        ),
    ] {
        let report = patient(config).run().await?;
        assert_findings(&report, &[(code, text)]);
        assert_eq!(report.endpoints[0].failure.as_ref().map(|failure| failure.step), Some(step));
        assert_eq!(report.skipped[0].check, "metadata, partitions, coordinators and permissions");
    }
    Ok(())
}

#[tokio::test]
async fn doctor_04_missing_rights_are_findings_or_skip_a_check() -> TestResult {
    let cluster = builder(1).secured().start().await?;
    cluster.create_topic("t", 1, 1).await?;
    let deny = |operation, resource| AclBinding::deny("User:client", operation, resource);
    let acls = [
        deny(AclOperation::Read, ResourcePattern::group("g")),
        deny(AclOperation::Read, ResourcePattern::topic("t")),
        deny(AclOperation::DescribeConfigs, ResourcePattern::topic("t")),
    ];
    Admin::new(cluster.admin_config())?.create_acls(acls).await?.all()?;
    let report =
        patient(cluster.client_config()).topics(["t"]).groups(["g", "allowed"]).run().await?;
    assert_findings(
        &report,
        &[(Code::MissingPermission, "2 rights: Read on topic t, Read on group g")],
    );
    let [skipped, of_groups @ ..] = &report.skipped[..] else { panic!("{report:#?}") };
    assert!(of_groups.iter().all(|skipped| skipped.reason.ends_with(CLUSTER_RIGHT)), "{report:#?}");
    assert!(
        skipped.check == "min.insync.replicas of t" && skipped.reason.contains("DescribeConfigs")
    );
    Ok(())
}

#[tokio::test]
async fn doctor_02_certificates_that_end_soon_are_advice() -> TestResult {
    let ca = CertificateAuthority::new()?;
    let now = SystemTime::now();
    let day = 24 * AN_HOUR;
    let ending = |name, days| {
        ca.issue_for(name, &["127.0.0.1"], now - 300 * day..now + days * day + AN_HOUR)
    };
    let server = ending("CN=broker", 9_u32)?;
    let client = ending("CN=ada", 5)?;
    let (broker, _dir) = broker(&[
        ("listeners", "SSL://127.0.0.1:0"),
        ("ssl.keystore.certificate.chain", &server.certificate),
        ("ssl.keystore.key", server.key.expose()),
    ])
    .await?;
    let tls = Tls::new()
        .ca_pem(ca.certificate())
        .identity_pem(client.certificate, client.key.expose().as_str());
    let report = patient(ClientConfig::new(broker.address().to_string()).tls(tls)).run().await?;
    let text = format!(
        "CN=ada of this client: it expires in 5 days; CN=broker of {}: it expires in 9 days",
        broker.address()
    );
    assert_findings(&report, &[(Code::CertificateExpiresSoon, &text)]);
    assert!(!report.has_fault());
    Ok(())
}

#[tokio::test]
async fn doctor_02_other_programs_are_not_brokers() -> TestResult {
    for (response, code) in
        [("HTTP/1.1 400 Bad Request\r\n\r\n", Code::NotABroker), ("", Code::ConnectionClosed)]
    {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?.to_string();
        tokio::spawn(async move {
            let mut open = Vec::new();
            while let Ok((mut socket, _)) = listener.accept().await {
                let _ = socket.write_all(response.as_bytes()).await;
                let _ = socket.shutdown().await;
                open.push(socket);
            }
        });
        assert_findings(&patient(&address).run().await?, &[(code, &address)]);
    }
    Ok(())
}

#[tokio::test]
async fn invalid_setting_is_an_error() {
    let error = Doctor::from_properties([("bootstrap.servers", "")]).run().await.unwrap_err();
    assert_eq!(error.kind(), milena::ErrorKind::Config);
}
