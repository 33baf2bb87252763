//! [`Stage`]: a cluster that several set-ups share.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use anyhow::Result;
use milena::admin::{
    AclBinding, AclOperation, NewTopic, ResourcePattern, ResourceType, TransactionFilter,
};
use milena::doctor::{Doctor, FindingCode};
use milena::{Admin, TopicPartition};
use milena_broker::EmbeddedCluster;
use milena_broker::security::CertificateAuthority;
use milena_interop::proxy::{Link, ListenOptions, Proxy};
use milena_interop::{Builder, RealKafka};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

const DAY: Duration = Duration::from_hours(24);
const SLOW_LINK: Duration = Duration::from_millis(100);
const USERS: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required \
    user_ada=right user_bob=right;";
/// The start of the name of every set-up's topic, group and transactional id.
const PREFIX: &str = "setup-";
/// The number of partitions of the internal topics.
const COORDINATORS: i32 = 3;
/// The settings with which the user `ada` logs in. She has the permissions of a client, and `bob`
/// has none.
pub(super) const ADA: &str = "bootstrap.servers={SECURE} security.protocol=SASL_SSL \
    ssl.truststore.type=PEM ssl.truststore.location={CA} sasl.mechanism=PLAIN sasl.username=ada \
    sasl.password=right";

/// A cluster with ACLs, in which clients without a login are super users.
pub(super) struct Stage {
    pub(super) name: &'static str,
    pub(super) brokers: usize,
    /// The brokers' settings, as `key=value` with spaces between them.
    pub(super) settings: &'static str,
    /// Whether the brokers have the listeners that are misconfigured.
    pub(super) has_broken_listeners: bool,
    pub(super) fault: Fault,
    /// The advice that any set-up may get here, because it concerns the cluster or other set-ups.
    pub(super) advice: &'static [FindingCode],
}

/// What happens to the cluster after the set-ups were prepared.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    None,
    /// Broker 3 stops. Partition 1 of `__consumer_offsets` then has no leader, and partition 2 is
    /// below min.insync.replicas.
    StoppedBroker,
    FrozenBroker,
}

pub(super) struct Cluster {
    pub(super) admin: Admin,
    pub(super) kafka: RealKafka,
    /// The addresses and paths for the placeholders in settings, such as `{SECURE}`.
    placeholders: BTreeMap<String, String>,
    /// The files, sockets and other clusters that the placeholders refer to.
    _resources: Vec<Box<dyn Any>>,
}

impl Cluster {
    pub(super) async fn start(stage: &Stage, version: Option<&str>) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        let ca = CertificateAuthority::new()?;
        let now = SystemTime::now();
        let path = |name: &str| folder.path().join(name).display().to_string();
        for (name, end) in
            [("broker", now + 365 * DAY), ("soon", now + 10 * DAY), ("expired", now - DAY)]
        {
            let issued =
                ca.issue_for(&format!("CN={name}"), &["localhost"], now - 365 * DAY..end)?;
            std::fs::write(path(name), issued.certificate + issued.key.expose())?;
        }
        std::fs::write(path("ca"), ca.certificate())?;
        let closed = TcpSocket::new_v4()?;
        closed.bind(([127, 0, 0, 1], 0).into())?;
        let embedded = || EmbeddedCluster::builder().brokers(1).memory().start();
        let other = embedded().await?;
        let dead = embedded().await?;
        let black_hole = dead.black_hole(1)?;

        let mut builder = secured_kafka(stage, version, &path("broker"));
        let mut listeners = vec!["SECURE"];
        let mut proxies = Vec::new();
        if stage.has_broken_listeners && stage.brokers == 1 {
            listeners.extend(["DOCKER", "CLOSED", "FOREIGN", "SOON", "EXPIRED", "MUTUAL"]);
            for (name, address) in [
                ("DOCKER", "kafka.invalid:9092".to_owned()),
                ("CLOSED", closed.local_addr()?.to_string()),
                ("FOREIGN", other.bootstrap()),
            ] {
                builder = builder.listener(name, "PLAINTEXT").advertise(name, &[address]);
            }
            for name in ["soon", "expired"] {
                let setting = format!("listener.name.{name}.ssl.keystore.location");
                builder =
                    builder.listener(&name.to_uppercase(), "SSL").property(&setting, path(name));
            }
            builder = builder
                .listener("MUTUAL", "SSL")
                .property("listener.name.mutual.ssl.client.auth", "required");
        }
        let proxied: &[&str] = match (stage.has_broken_listeners, stage.brokers) {
            (false, _) => &[],
            (true, 1) => &["MISROUTED"],
            (true, _) => &["SWAPPED"],
        };
        for &name in proxied {
            listeners.push(name);
            let mut advertised = Vec::new();
            for id in 1..=stage.brokers {
                let proxy = TcpListener::bind("127.0.0.1:0").await?;
                advertised.push(proxy.local_addr()?.to_string());
                proxies.push((name, id, proxy));
            }
            builder = builder.listener(name, "PLAINTEXT").advertise(name, &advertised);
        }
        let kafka = builder.start()?;
        let controller = format!("127.0.0.1:{}", kafka.controller_port(1));
        for (name, id, proxy) in proxies {
            let addresses = Vec::from_iter(kafka.bootstrap_of(name).split(',').map(str::to_owned));
            let target =
                if name == "SWAPPED" { &addresses[[0, 2, 1][id - 1]] } else { &controller };
            tokio::spawn(forward(proxy, target.clone()));
        }
        let link = Link { round_trip: SLOW_LINK, ..Link::default() };
        let slow = Proxy::start(&kafka.bootstrap(), link, ListenOptions::default())?;

        let running = if stage.fault == Fault::StoppedBroker { 2 } else { stage.brokers };
        let addresses =
            Vec::from_iter((1..=running).map(|id| format!("127.0.0.1:{}", kafka.port(id))));
        let mut placeholders = vec![
            ("PLAINTEXT", addresses.join(",")),
            ("FIRST", addresses[0].clone()),
            ("OTHER", other.bootstrap()),
            ("DEAD", dead.bootstrap()),
            ("CONTROLLER", controller),
            ("SECURE_IP", kafka.bootstrap_of("SECURE").replace("localhost", "127.0.0.1")),
            ("SLOW", slow.bootstrap()),
            ("CA", path("ca")),
        ];
        placeholders.extend(listeners.into_iter().map(|name| (name, kafka.bootstrap_of(name))));
        let cluster = Self {
            admin: Admin::new(addresses.join(","))?,
            kafka,
            placeholders: placeholders
                .into_iter()
                .map(|(name, value)| (format!("{{{name}}}"), value))
                .collect(),
            _resources: vec![Box::new((folder, closed, black_hole, other, dead, slow))],
        };
        cluster.configure(stage).await?;
        Ok(cluster)
    }

    async fn configure(&self, stage: &Stage) -> Result<()> {
        let acls = [
            (AclOperation::Read, ResourceType::Topic),
            (AclOperation::Write, ResourceType::Topic),
            (AclOperation::Read, ResourceType::Group),
            (AclOperation::Write, ResourceType::TransactionalId),
        ];
        let allow = |(operation, kind)| {
            AclBinding::allow("User:ada", operation, ResourcePattern::new(kind, PREFIX).prefixed())
        };
        self.admin.create_acls(acls.map(allow)).await?.all()?;
        if stage.fault == Fault::StoppedBroker {
            let offsets = NewTopic::new("__consumer_offsets").assignments(vec![
                vec![1, 2],
                vec![3, 1],
                vec![1, 3],
            ]);
            self.admin
                .create_topic(offsets.config("min.insync.replicas", "2"))
                .wait_for_leaders()
                .await?;
            let only_broker_3 = (TopicPartition::new("__consumer_offsets", 1), Some(vec![3]));
            self.admin.alter_partition_reassignments([only_broker_3]).await?.all()?;
        }
        Ok(())
    }

    /// A new JVM may need seconds for its first handshakes and its first request of each kind.
    pub(super) async fn warm_up(&self) -> Result<()> {
        for login in [ADA, "bootstrap.servers={PLAINTEXT}"] {
            let settings =
                self.settings(&format!("{login} group.id={PREFIX} transactional.id={PREFIX}"));
            Doctor::from_properties(settings).timeout(Duration::from_secs(120)).run().await?;
        }
        Ok(())
    }

    /// Parses settings with spaces between them, and replaces their placeholders. Later settings
    /// override earlier ones.
    pub(super) fn settings(&self, text: &str) -> BTreeMap<String, String> {
        let fill = |value: &str| {
            self.placeholders
                .iter()
                .fold(value.to_owned(), |value, (name, text)| value.replace(name, text))
        };
        pairs(text).map(|(key, value)| (key.to_owned(), fill(value))).collect()
    }

    /// Returns an id whose coordinator is the leader of this partition of an internal topic.
    pub(super) fn id_in_partition(number: usize, partition: i32) -> String {
        let hash = |id: &str| {
            id.bytes().fold(0_i32, |hash, byte| hash.wrapping_mul(31).wrapping_add(byte.into()))
        };
        let mut ids = (0..u16::MAX).map(|suffix| format!("{PREFIX}{number}-{suffix}"));
        ids.find(|id| (hash(id) % COORDINATORS).abs() == partition)
            .expect("consecutive ids have consecutive hashes")
    }

    pub(super) fn inject(&self, fault: Fault) -> Result<()> {
        match fault {
            Fault::None => Ok(()),
            Fault::StoppedBroker => self.kafka.stop(3),
            Fault::FrozenBroker => self.kafka.pause(1),
        }
    }

    /// Returns the names of all topics, groups and transactions.
    pub(super) async fn inventory(&self) -> Result<BTreeSet<String>> {
        let topics = self
            .admin
            .list_topics()
            .await?
            .into_iter()
            .map(|topic| format!("topic {}", topic.name));
        let groups = self.admin.list_groups().await?.all()?.into_iter().flatten();
        let transactions = self
            .admin
            .list_transactions(TransactionFilter::default())
            .await?
            .all()?
            .into_iter()
            .flatten();
        Ok(topics
            .chain(groups.map(|group| format!("group {}", group.group_id)))
            .chain(transactions.map(|listing| format!("transaction {}", listing.transactional_id)))
            .collect())
    }
}

fn pairs(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.split_whitespace().filter_map(|pair| pair.split_once('='))
}

fn secured_kafka(stage: &Stage, version: Option<&str>, keystore: &str) -> Builder {
    let mut builder = RealKafka::builder()
        .brokers(stage.brokers)
        .listener("SECURE", "SASL_SSL")
        .property("listener.name.secure.sasl.enabled.mechanisms", "PLAIN")
        .property("listener.name.secure.plain.sasl.jaas.config", USERS)
        .property("ssl.keystore.type", "PEM")
        .property("ssl.keystore.location", keystore)
        .property(
            "authorizer.class.name",
            "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        )
        .property("super.users", "User:ANONYMOUS")
        .property("num.network.threads", "1")
        .property("offsets.topic.num.partitions", COORDINATORS.to_string())
        .property("transaction.state.log.num.partitions", COORDINATORS.to_string())
        // No broker is fenced because the machine is busy.
        .property("broker.session.timeout.ms", "60000");
    if let Some(version) = version {
        builder = builder.version(version);
    }
    pairs(stage.settings).fold(builder, |builder, (key, value)| builder.property(key, value))
}

async fn forward(proxy: TcpListener, target: String) {
    while let Ok((mut client, _)) = proxy.accept().await {
        let target = target.clone();
        tokio::spawn(async move {
            tokio::io::copy_bidirectional(&mut client, &mut TcpStream::connect(target).await?).await
        });
    }
}
