//! The set-ups, by the cluster that they share.

use milena::admin::AclOperation::{Read, Write};
use milena::admin::ResourceType::{Group, Topic, TransactionalId};
use milena::admin::{AclOperation, ResourceType};
use milena::doctor::FindingCode as Code;

use super::stage::{ADA, Fault, Stage};

const TLS: &str = "security.protocol=SSL ssl.truststore.type=PEM ssl.truststore.location={CA}";
const PRODUCER: &[Client] = &[Client::Producer];
const MEMBER: &[Client] = &[Client::Member];
const WITHOUT_GROUP: &[Client] = &[Client::Producer, Client::Transaction];
const WITHOUT_TRANSACTION: &[Client] = &[Client::Producer, Client::Member];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Client {
    Producer,
    Member,
    Transaction,
}

/// What is in the cluster before the doctor and the clients of a set-up run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Given {
    NoTopic,
    /// All partitions of the topic are on these brokers.
    Replicas(&'static [i32]),
    TopicSetting(&'static str, &'static str),
    /// The user `ada` lacks this permission on the set-up's topic, group or transactional id.
    Denied(AclOperation, ResourceType),
    /// The group has a member with these settings, which reads another topic.
    Member(&'static str),
    /// The group has a member with this protocol type, which is not that of consumers.
    ForeignMember(&'static str),
    ShareGroup,
    /// The group has committed this offset for all partitions.
    Committed(i64),
    /// Another producer has left a transaction with records open.
    OpenTransaction,
    /// Another producer has left a transaction with offsets of the group open.
    PendingOffsets,
}

pub(super) struct Setup {
    pub(super) name: &'static str,
    /// The codes of the findings, in the order of the report.
    pub(super) expected: Vec<Code>,
    /// The clients' settings, as `key=value` with spaces between them.
    pub(super) settings: Vec<&'static str>,
    pub(super) given: Vec<Given>,
    pub(super) clients: &'static [Client],
    /// The partition of the internal topics to which its group and its transactional id belong.
    pub(super) coordinator_partition: i32,
    /// For a failure that no read-only request reveals: a part of the skipped check with which the
    /// doctor must admit that.
    pub(super) skipped: Option<&'static str>,
    pub(super) id_suffix: &'static str,
    pub(super) needs_kafka_4: bool,
}

fn setup(name: &'static str, expected: &[Code]) -> Setup {
    Setup {
        name,
        expected: expected.to_vec(),
        settings: Vec::new(),
        given: Vec::new(),
        clients: &[Client::Producer, Client::Member, Client::Transaction],
        coordinator_partition: 0,
        skipped: None,
        id_suffix: "",
        needs_kafka_4: false,
    }
}

impl Setup {
    fn with(mut self, settings: &'static str) -> Self {
        self.settings.push(settings);
        self
    }

    fn given(mut self, given: Given) -> Self {
        self.given.push(given);
        self
    }

    fn only(self, clients: &'static [Client]) -> Self {
        Self { clients, ..self }
    }

    fn coordinator(self, coordinator_partition: i32) -> Self {
        Self { coordinator_partition, ..self }
    }

    fn skips(self, check: &'static str) -> Self {
        Self { skipped: Some(check), ..self }
    }

    fn kafka_4(self) -> Self {
        Self { needs_kafka_4: true, ..self }
    }
}

fn stage(name: &'static str, brokers: usize, settings: &'static str) -> Stage {
    Stage { name, brokers, settings, has_broken_listeners: false, fault: Fault::None, advice: &[] }
}

pub(super) fn all() -> Vec<(Stage, Vec<Setup>)> {
    vec![
        one_broker(),
        default_offsets_factor(),
        default_transaction_factor(),
        small_messages(),
        unreachable_internal_listener(),
        frozen_broker(),
        three_brokers(),
        stopped_broker(),
    ]
}

#[rustfmt::skip]
fn one_broker() -> (Stage, Vec<Setup>) {
    const CONSUMER: &str = "group.protocol=consumer";
    const COMMITTED: &str = "isolation.level=read_committed";
    const NO_RESET: &str = "auto.offset.reset=none";
    let stage = stage("one broker", 1, "group.max.size=2 group.consumer.max.size=2 group.consumer.migration.policy=disabled");
    (Stage { has_broken_listeners: true, ..stage }, vec![
        setup("open transaction, read_committed", &[Code::OpenTransaction]).given(Given::OpenTransaction).with(COMMITTED),
        setup("open transaction of an id that the user cannot see", &[Code::OpenTransaction]).given(Given::OpenTransaction).with(COMMITTED).with(ADA),
        setup("healthy: open transaction, read_uncommitted", &[Code::OpenTransaction]).given(Given::OpenTransaction),
        setup("open transaction with offsets of the group", &[Code::OpenTransaction]).given(Given::PendingOffsets).coordinator(1),

        setup("healthy: defaults", &[]),
        setup("healthy: secured", &[]).with(ADA),
        setup("healthy: read_committed", &[]).with(COMMITTED),
        setup("healthy: acks=1", &[]).with("acks=1").only(WITHOUT_TRANSACTION),
        setup("healthy: group.protocol=consumer", &[]).with(CONSUMER).given(Given::Member(CONSUMER)).kafka_4(),

        setup("advertised name of a container", &[Code::NameNotResolved]).with("bootstrap.servers={DOCKER}"),
        setup("advertised port is closed", &[Code::ConnectionRefused]).with("bootstrap.servers={CLOSED}"),
        setup("advertised address of another cluster", &[Code::WrongCluster]).with("bootstrap.servers={FOREIGN}"),
        setup("client without TLS", &[Code::WrongSecurityProtocol]).with("bootstrap.servers={SECURE}"),
        setup("client without a login", &[Code::WrongSecurityProtocol]).with(TLS).with("bootstrap.servers={SECURE}"),
        setup("listener without TLS", &[Code::WrongSecurityProtocol]).with(TLS).with("bootstrap.servers={CLOSED}"),
        setup("wrong password", &[Code::LoginFailed]).with(ADA).with("sasl.password=wrong"),
        setup("expired certificate", &[Code::TlsFailed]).with(TLS).with("bootstrap.servers={EXPIRED}"),
        setup("no client certificate", &[Code::TlsFailed]).with(TLS).with("bootstrap.servers={MUTUAL}"),
        setup("healthy: certificate that expires soon", &[Code::CertificateExpiresSoon]).with(TLS).with("bootstrap.servers={SOON}"),

        setup("posted: controller's port in bootstrap.servers", &[Code::NotABroker]).with("bootstrap.servers={CONTROLLER}"),
        setup("posted: controller's port in advertised.listeners", &[Code::NotABroker]).with("bootstrap.servers={MISROUTED}"),
        setup("posted: SCRAM is not enabled", &[Code::LoginFailed]).with(ADA).with("sasl.mechanism=SCRAM-SHA-256"),
        setup("posted: certificate for another name", &[Code::TlsFailed]).with(ADA).with("bootstrap.servers={SECURE_IP}"),
        setup("posted: request.timeout.ms below the latency", &[Code::SettingRefused]).with("bootstrap.servers={SLOW} request.timeout.ms=50").only(PRODUCER),
        Setup { id_suffix: "/a", ..setup("posted: slash in the topic's name", &[Code::TopicMissing]).given(Given::NoTopic) },
        setup("posted: compacted topic, records without keys", &[]).given(Given::TopicSetting("cleanup.policy", "compact")).skips("the keys of records"),
        setup("posted: topic refuses the timestamps", &[]).given(Given::TopicSetting("message.timestamp.before.max.ms", "0")).skips("the timestamps of records"),

        setup("user without permissions", &[Code::MissingPermission]).with(ADA).with("sasl.username=bob"),
        setup("no permission on the group", &[Code::MissingPermission]).with(ADA).given(Given::Denied(Read, Group)),
        setup("no permission on the transactional id", &[Code::MissingPermission]).with(ADA).given(Given::Denied(Write, TransactionalId)),
        setup("producer that may only read", &[Code::MissingPermission]).with(ADA).with("acks=all").given(Given::Denied(Write, Topic)).only(PRODUCER),
        setup("healthy: consumer that may only read", &[Code::MissingPermission]).with(ADA).given(Given::Denied(Write, Topic)).only(MEMBER),
        setup("healthy: producer that may only write", &[Code::MissingPermission]).with(ADA).given(Given::Denied(Read, Topic)).only(WITHOUT_GROUP),

        setup("mistyped topic", &[Code::TopicMissing]).given(Given::NoTopic).with("allow.auto.create.topics=false"),
        setup("topic that takes no record", &[Code::RecordSizeLimit]).given(Given::TopicSetting("max.message.bytes", "10")),
        setup("healthy: max.request.size above the topic's limit", &[Code::RecordSizeLimit]).with("max.request.size=10000000"),
        setup("idempotence with acks=1", &[Code::SettingRefused]).with("acks=1 enable.idempotence=true").only(PRODUCER),
        setup("transaction.timeout.ms of an hour", &[Code::SettingRefused]).with("transaction.timeout.ms=3600000"),
        setup("session.timeout.ms is too short", &[Code::SettingRefused]).with("session.timeout.ms=5000"),
        setup("session.timeout.ms is too long, secured", &[Code::SettingRefused]).with(ADA).with("session.timeout.ms=3600000"),
        setup("unknown group.remote.assignor", &[Code::SettingRefused]).with(CONSUMER).with("group.remote.assignor=sticky").kafka_4(),

        setup("members have another assignor", &[Code::GroupIncompatible]).given(Given::Member("partition.assignment.strategy=roundrobin")),
        setup("healthy: members also support the assignor", &[]).given(Given::Member("")).with("partition.assignment.strategy=cooperative-sticky"),
        setup("group of Kafka Connect", &[Code::GroupIncompatible]).given(Given::ForeignMember("connect")),
        setup("share group", &[Code::GroupIncompatible]).given(Given::ShareGroup).kafka_4(),
        setup("classic group that may not migrate", &[Code::GroupIncompatible]).given(Given::Member("")).with(CONSUMER).kafka_4(),
        setup("consumer group that may not migrate", &[Code::GroupIncompatible]).given(Given::Member(CONSUMER)).kafka_4(),
        setup("full classic group, secured", &[Code::GroupFull]).given(Given::Member("")).given(Given::Member("")).with(ADA),
        setup("full consumer group", &[Code::GroupFull]).given(Given::Member(CONSUMER)).given(Given::Member(CONSUMER)).with(CONSUMER).kafka_4(),
        setup("group.instance.id is in use", &[Code::InstanceIdInUse])
            .given(Given::Member("group.protocol=consumer group.instance.id=pod")).with(CONSUMER).with("group.instance.id=pod").kafka_4(),
        setup("auto.offset.reset=none in a new group", &[Code::NoValidOffset]).with(NO_RESET),
        setup("auto.offset.reset=none beyond the end", &[Code::NoValidOffset]).with(NO_RESET).given(Given::Committed(1_000)),
        setup("healthy: auto.offset.reset=none", &[]).with(NO_RESET).given(Given::Committed(0)),
    ])
}

#[rustfmt::skip]
fn default_offsets_factor() -> (Stage, Vec<Setup>) {
    let settings = "offsets.topic.replication.factor=3 transaction.state.log.min.isr=2";
    (stage("default offsets.topic.replication.factor", 1, settings), vec![
        setup("group on a single broker", &[Code::InternalTopicUnusable]),
        setup("healthy: no group", &[Code::InternalTopicUnusable]).only(WITHOUT_GROUP),
    ])
}

#[rustfmt::skip]
fn default_transaction_factor() -> (Stage, Vec<Setup>) {
    let settings = "transaction.state.log.replication.factor=3 group.coordinator.rebalance.protocols=classic";
    let stage = stage("default transaction.state.log.replication.factor", 1, settings);
    (Stage { advice: &[Code::InternalTopicUnusable], ..stage }, vec![
        setup("transaction on a single broker", &[Code::InternalTopicUnusable]),
        setup("healthy: no transaction", &[Code::InternalTopicUnusable]).only(WITHOUT_TRANSACTION),
        setup("group.protocol=consumer is turned off", &[Code::SettingRefused]).with("group.protocol=consumer").only(MEMBER),
    ])
}

fn small_messages() -> (Stage, Vec<Setup>) {
    let setup = setup("posted: assignment exceeds message.max.bytes", &[Code::RecordSizeLimit]);
    (stage("small message.max.bytes", 1, "message.max.bytes=200"), vec![setup.only(MEMBER)])
}

#[rustfmt::skip]
fn unreachable_internal_listener() -> (Stage, Vec<Setup>) {
    let stage = stage("unreachable listener between brokers", 1, "inter.broker.listener.name=DOCKER");
    (Stage { has_broken_listeners: true, ..stage }, vec![
        setup("posted: transaction that the brokers cannot verify", &[]).skips("between brokers"),
    ])
}

fn frozen_broker() -> (Stage, Vec<Setup>) {
    let stage = Stage { fault: Fault::FrozenBroker, ..stage("frozen broker", 1, "") };
    (stage, vec![setup("the only broker is frozen", &[Code::BrokerUnresponsive])])
}

#[rustfmt::skip]
fn three_brokers() -> (Stage, Vec<Setup>) {
    (Stage { has_broken_listeners: true, ..stage("three brokers", 3, "") }, vec![
        setup("healthy: new cluster", &[]),
        setup("healthy: new cluster, secured", &[]).with(ADA),
        setup("healthy: one bootstrap address", &[Code::SingleBootstrapAddress]).with("bootstrap.servers={FIRST}"),
        setup("the incident: a bootstrap host whose packets vanish", &[Code::HostUnresponsive]).with("bootstrap.servers={DEAD},{PLAINTEXT}"),
        setup("two clusters in the bootstrap list", &[Code::TwoClusters]).with("bootstrap.servers={OTHER},{PLAINTEXT}"),
        setup("a proxy swaps two brokers", &[Code::WrongBroker]).with("bootstrap.servers={SWAPPED}"),
    ])
}

#[rustfmt::skip]
fn stopped_broker() -> (Stage, Vec<Setup>) {
    const STRICT: Given = Given::TopicSetting("min.insync.replicas", "3");
    let advice = &[Code::NoLeader, Code::BelowMinIsr, Code::NoSpareReplica, Code::UnderReplicated, Code::MinIsrAboveReplicas];
    (Stage { fault: Fault::StoppedBroker, advice, ..stage("stopped broker", 3, "") }, vec![
        setup("healthy: only other topics have failed", &[Code::NoLeader, Code::BelowMinIsr, Code::NoSpareReplica, Code::UnderReplicated]).kafka_4(),
        setup("topic with one replica", &[Code::NoLeader]).given(Given::Replicas(&[3])),
        setup("topic below min.insync.replicas", &[Code::BelowMinIsr]).given(STRICT),
        setup("acks=1 below min.insync.replicas hides records", &[Code::BelowMinIsr]).given(STRICT).with("acks=1").only(WITHOUT_TRANSACTION),
        setup("healthy: acks=1 below min.insync.replicas", &[Code::BelowMinIsr]).given(STRICT).with("acks=1").only(PRODUCER),
        setup("coordinator's partition has no leader", &[Code::CoordinatorUnavailable]).coordinator(1),
        setup("coordinator's partition is below min.insync.replicas", &[Code::CoordinatorUnavailable]).coordinator(2),
    ])
}
