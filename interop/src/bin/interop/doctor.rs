//! `cargo run -p milena-interop -- doctor [VERSION]`: the doctor with sound and broken set-ups of a real Apache Kafka. Each must get
//! exactly the expected findings.

use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context as _, Result, ensure};
use milena::admin::{AclBinding, AclOperation, NewTopic, ResourcePattern};
use milena::doctor::{Doctor, FindingCode as Code, Report};
use milena::security::{Sasl, Tls};
use milena::{Admin, ClientConfig};
use milena_broker::EmbeddedCluster;
use milena_broker::security::CertificateAuthority;
use milena_interop::{Builder, RealKafka};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::runtime::Runtime;

const DAY: Duration = Duration::from_hours(24);
const TIME_LIMIT: Duration = Duration::from_secs(10);
const USERS: &str =
    "org.apache.kafka.common.security.plain.PlainLoginModule required user_ada=right user_bob=right;";

struct Session {
    ca: CertificateAuthority,
    failures: usize,
}

pub(crate) fn run(arguments: &[&str]) -> Result<()> {
    let (folder, runtime) = (tempfile::tempdir()?, Runtime::new()?);
    let mut session = Session { ca: CertificateAuthority::new()?, failures: 0 };
    let mut builder = session.secured_kafka(folder.path())?;
    if let [version] = arguments {
        builder = builder.version(version);
    }
    runtime.block_on(async {
        let single = session.one_broker(builder.clone(), folder.path()).await?;
        session.three_brokers(builder, &single).await
    })?;
    ensure!(session.failures == 0, "{} set-ups have other findings than expected", session.failures);
    Ok(())
}

impl Session {
    /// Returns a Kafka with ACLs and the listener SECURE. Clients without a login are super users.
    fn secured_kafka(&self, folder: &Path) -> Result<Builder> {
        let now = SystemTime::now();
        for (name, end) in [("broker", now + 365 * DAY), ("soon", now + 10 * DAY), ("expired", now - DAY)] {
            let issued = self.ca.issue_for(&format!("CN={name}"), &["localhost"], now - 365 * DAY..end)?;
            std::fs::write(folder.join(name), issued.certificate + issued.key.expose())?;
        }
        Ok(RealKafka::builder()
            .listener("SECURE", "SASL_SSL")
            .property("listener.name.secure.sasl.enabled.mechanisms", "PLAIN")
            .property("listener.name.secure.plain.sasl.jaas.config", USERS)
            .property("ssl.keystore.type", "PEM")
            .property("ssl.keystore.location", folder.join("broker").display().to_string())
            .property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
            .property("super.users", "User:ANONYMOUS")
            .property("num.network.threads", "1"))
    }

    fn tls(&self, kafka: &RealKafka, listener: &str) -> ClientConfig {
        ClientConfig::new(kafka.bootstrap_of(listener)).tls(Tls::new().ca_pem(self.ca.certificate()))
    }

    fn login(&self, kafka: &RealKafka, user: &str, password: &str) -> Doctor {
        Doctor::new(self.tls(kafka, "SECURE").sasl(Sasl::plain(user, password)))
            .topics(["orders"])
            .groups(["billing"])
    }

    async fn expect(&mut self, name: &str, doctor: &Doctor, expected: &[Code]) -> Result<Report> {
        let started_at = Instant::now();
        let report = doctor.run().await?;
        let elapsed = started_at.elapsed();
        let is_right =
            elapsed <= TIME_LIMIT && report.findings.iter().map(|finding| &finding.code).eq(expected);
        self.failures += usize::from(!is_right);
        println!("{} {name} ({elapsed:.1?})", if is_right { "ok    " } else { "FAILED" });
        for finding in &report.findings {
            println!("         {} {}: {}", finding.severity, finding.code, finding.summary);
        }
        for skipped in &report.skipped {
            println!("         skipped {}: {}", skipped.check, skipped.reason);
        }
        Ok(report)
    }

    /// Creates the topic `orders`. The user `ada` gets the rights of a client, and `bob` none.
    async fn prepare(&self, kafka: &RealKafka) -> Result<Admin> {
        let admin = Admin::new(kafka.bootstrap())?;
        let acls = [
            (AclOperation::Read, ResourcePattern::topic("orders")),
            (AclOperation::Write, ResourcePattern::topic("orders")),
            (AclOperation::Read, ResourcePattern::group("billing")),
        ];
        admin
            .create_acls(acls.map(|(operation, on)| AclBinding::allow("User:ada", operation, on)))
            .await?
            .all()?;
        admin.create_topic(NewTopic::new("orders")).wait_for_leaders().await?;
        // A new JVM may need seconds for its first handshakes.
        self.login(kafka, "ada", "right").timeout(6 * TIME_LIMIT).run().await?;
        Ok(admin)
    }

    async fn one_broker(&mut self, builder: Builder, folder: &Path) -> Result<RealKafka> {
        let closed = TcpSocket::new_v4()?;
        closed.bind(([127, 0, 0, 1], 0).into())?;
        let other = EmbeddedCluster::builder().brokers(1).memory().start().await?;
        let mut builder = builder;
        for (name, address) in [
            ("DOCKER", "kafka.invalid:9092".to_owned()),
            ("CLOSED", closed.local_addr()?.to_string()),
            ("FOREIGN", other.bootstrap()),
        ] {
            builder = builder.listener(name, "PLAINTEXT").advertise(name, &[address]);
        }
        for name in ["soon", "expired"] {
            let setting = format!("listener.name.{name}.ssl.keystore.location");
            builder = builder
                .listener(&name.to_uppercase(), "SSL")
                .property(&setting, folder.join(name).display().to_string());
        }
        let kafka = builder
            .listener("MUTUAL", "SSL")
            .property("listener.name.mutual.ssl.client.auth", "required")
            .start()?;
        let admin = self.prepare(&kafka).await?;
        let at = |listener| Doctor::new(kafka.bootstrap_of(listener));
        let tls = |listener| Doctor::new(self.tls(&kafka, listener));
        let plain = || Doctor::new(kafka.bootstrap());
        for (name, doctor, expected) in [
            ("sound: one broker", plain().topics(["orders"]).groups(["billing"]), &[][..]),
            ("sound: one broker, secured", self.login(&kafka, "ada", "right"), &[]),
            ("advertised name of a container", at("DOCKER"), &[Code::NameNotResolved]),
            ("advertised port is closed", at("CLOSED"), &[Code::ConnectionRefused]),
            ("advertised address of another cluster", at("FOREIGN"), &[Code::WrongCluster]),
            ("client without TLS", at("SECURE"), &[Code::WrongSecurityProtocol]),
            ("client without a login", tls("SECURE"), &[Code::WrongSecurityProtocol]),
            ("listener without TLS", tls("CLOSED"), &[Code::WrongSecurityProtocol]),
            ("wrong password", self.login(&kafka, "ada", "wrong"), &[Code::LoginFailed]),
            ("expired certificate", tls("EXPIRED"), &[Code::TlsFailed]),
            ("no client certificate", tls("MUTUAL"), &[Code::TlsFailed]),
            ("certificate that ends soon", tls("SOON"), &[Code::CertificateExpiresSoon]),
            ("user without rights", self.login(&kafka, "bob", "right"), &[Code::MissingPermission]),
            ("mistyped topic", plain().topics(["odrers"]), &[Code::TopicMissing]),
        ] {
            self.expect(name, &doctor, expected).await?;
        }
        let topics = admin.describe_topics(["odrers", "__consumer_offsets"]).await?;
        ensure!(topics.iter().all(|(_, topic)| topic.is_err()), "the doctor has created a topic: {topics:?}");
        Ok(kafka)
    }

    async fn three_brokers(&mut self, builder: Builder, other: &RealKafka) -> Result<()> {
        let mut proxies = Vec::new();
        for _ in 0..3 {
            proxies.push(TcpListener::bind("127.0.0.1:0").await?);
        }
        let advertised: Result<Vec<_>> =
            proxies.iter().map(|proxy| Ok(proxy.local_addr()?.to_string())).collect();
        let kafka =
            builder.brokers(3).listener("SWAPPED", "PLAINTEXT").advertise("SWAPPED", &advertised?).start()?;
        let swapped = kafka.bootstrap_of("SWAPPED");
        let targets: Vec<_> = swapped.split(',').collect();
        for (proxy, target) in proxies.into_iter().zip([targets[0], targets[2], targets[1]]) {
            tokio::spawn(forward(proxy, target.to_owned()));
        }
        let admin = self.prepare(&kafka).await?;
        let dead = EmbeddedCluster::builder().brokers(1).memory().start().await?;
        let _fault = dead.black_hole(1)?;
        let with = |address: String| Doctor::new(format!("{address},{}", kafka.bootstrap()));
        let [first, second] = [1, 2].map(|id| format!("127.0.0.1:{}", kafka.port(id)));
        for (name, doctor, expected) in [
            (
                "sound: three brokers",
                Doctor::new(kafka.bootstrap()).topics(["orders"]).groups(["billing"]),
                &[][..],
            ),
            ("sound: three brokers, secured", self.login(&kafka, "ada", "right"), &[]),
            (
                "the incident: a bootstrap host whose packets vanish",
                with(dead.bootstrap()),
                &[Code::HostUnresponsive],
            ),
            ("two clusters in the bootstrap list", with(other.bootstrap()), &[Code::TwoClusters]),
            ("a proxy swaps two brokers", Doctor::new(&swapped), &[Code::WrongBroker]),
            ("one bootstrap address", Doctor::new(&first), &[Code::SingleBootstrapAddress]),
        ] {
            self.expect(name, &doctor, expected).await?;
        }

        let survivors = Doctor::new(format!("{first},{second}"));
        let strict = NewTopic::new("strict").config("min.insync.replicas", "3");
        admin.create_topic(strict).wait_for_leaders().await?;
        admin.create_topic(NewTopic::new("single").replication_factor(1)).wait_for_leaders().await?;
        self.expect("no replica to spare", &survivors, &[Code::NoSpareReplica]).await?;
        kafka.stop(3)?;
        let expected = [Code::NoLeader, Code::BelowMinIsr, Code::NoSpareReplica, Code::UnderReplicated];
        self.expect("a broker has stopped", &survivors, &expected).await?;

        other.pause(1)?;
        let report = self
            .expect("a frozen broker", &Doctor::new(other.bootstrap()), &[Code::BrokerUnresponsive])
            .await?;
        report.skipped.first().context("checks without a broker must be skipped").map(drop)
    }
}

async fn forward(proxy: TcpListener, target: String) {
    while let Ok((mut client, _)) = proxy.accept().await {
        let target = target.clone();
        tokio::spawn(async move {
            tokio::io::copy_bidirectional(&mut client, &mut TcpStream::connect(target).await?).await
        });
    }
}
