//! The judging as tables, and the time limit in virtual time.

use std::future::pending;
use std::io;
use std::net::SocketAddr;

use milena_protocol::{ErrorCode, Uuid};
use tokio::io::DuplexStream;

use super::FindingCode as Code;
use super::broker_details::{
    BrokerDetails, BrokerSettings, CommittedOffset, Coordination, Group, GroupDetails, GroupKind,
    Log, OFFSETS_TOPIC, OngoingTransaction, OpenTransaction, TRANSACTION_STATE_TOPIC,
    TransactionStatus, coordinator_partition,
};
use super::gather::ADDRESSES_MAX;
use super::judge::{judge, needs_second_round};
use super::observation::{
    BrokerEntry, BrokerView, ClusterDetails, PartitionEntry, ProbeRound, RecordRule, TopicAccess,
    TopicEntry, Visit,
};
use super::*;
use crate::client_config::SetByName as _;
use crate::transport::Connector;

const DAY: Duration = Duration::from_hours(24);

fn address(id: i32) -> Address {
    Address::new(&format!("b{id}"), 9092)
}

/// Broker 1 leads all partitions, and coordinates the group `g`, which has one member, and the
/// transactional id `x`.
fn broker_details(id: i32) -> BrokerDetails {
    let settings = [
        ("offsets.topic.replication.factor", "3"),
        ("transaction.state.log.replication.factor", "3"),
        ("group.min.session.timeout.ms", "6000"),
        ("group.max.session.timeout.ms", "1800000"),
        ("group.consumer.assignors", "uniform,range"),
        ("transaction.max.timeout.ms", "900000"),
    ];
    let group = GroupDetails {
        coordination: Coordination::NotCoordinator,
        trial_join: None,
        has_consumer_protocol: Some(true),
    };
    let mut details = BrokerDetails {
        settings: Ok(BrokerSettings(
            settings.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        )),
        groups: vec![group],
        transaction: Some(Coordination::NotCoordinator),
        logs: Ok([].into()),
        ongoing: [].into(),
    };
    if id == 1 {
        let log = Log { start_offset: Some(10), high_watermark: 20, open_transaction: Ok(None) };
        details.logs =
            Ok(["t", OFFSETS_TOPIC].map(|topic| ((topic.to_owned(), 0), Ok(log.clone()))).into());
        details.transaction = Some(Coordination::Coordinator(TransactionStatus::Available));
        details.groups[0].trial_join = Some(ErrorCode::UNKNOWN_MEMBER_ID);
        details.groups[0].coordination = Coordination::Coordinator(Group {
            kind: GroupKind::Classic {
                protocol_type: "consumer".to_owned(),
                assignor: "sticky".to_owned(),
            },
            members: 1,
            instance_host: None,
            offsets: Ok([(("t".to_owned(), 0), CommittedOffset::Stable(20))].into()),
        });
    }
    details
}

/// What one round finds.
struct Case {
    setup: Setup,
    round: ProbeRound,
}

impl Case {
    /// Three brokers in three racks. The topic `t` and the internal topics have one partition with
    /// three replicas, and min.insync.replicas=2.
    fn sound() -> Self {
        let mut view = BrokerView { cluster_id: Some("ours".to_owned()), ..BrokerView::default() };
        view.brokers
            .extend((1..=3).map(|id| {
                (id, BrokerEntry { address: address(id), rack: Some(format!("r{id}")) })
            }));
        let partition = PartitionEntry {
            leader: Some(1),
            leader_epoch: 5,
            replicas: vec![1, 2, 3],
            isr_size: 3,
        };
        let topic = TopicEntry { id: Uuid([1; 16]), partitions: [(0, partition)].into() };
        view.topics.extend(
            ["t", OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC]
                .map(|name| (name.to_owned(), topic.clone())),
        );
        let visit = |id| Visit {
            steps: vec![Step { kind: StepKind::Connection, elapsed: Duration::ZERO }],
            view: Some(Arc::new(view.clone())),
            identities: [(id, true)].into(),
            broker: Some((id, broker_details(id))),
            ..Visit::new(address(id), Some([10, 0, 0, id as u8].into()))
        };
        let mut visits = Vec::from_iter((1..=3).map(visit));
        visits[0].details = Some(ClusterDetails {
            min_isr: view.topics.keys().map(|name| (name.clone(), 2)).collect(),
            limits_min_isr: true,
            topics: vec![Ok(TopicAccess::Visible { can_read: true, can_write: true })],
            groups: vec![Ok(true)],
            transactional_id: Some(Ok(true)),
            registered_brokers: Some(3),
            ..ClusterDetails::default()
        });
        let setup = Setup {
            bootstrap: vec![address(1), address(2)],
            topics: vec!["t".to_owned()],
            groups: vec!["g".to_owned()],
            started_at: 1_000 * DAY,
            ..Setup::default()
        };
        let mut case = Self { setup, round: ProbeRound { visits, omitted: Vec::new() } };
        case.set("bootstrap.servers", "b1:9092,b2:9092");
        case
    }

    fn with(change: fn(&mut Self)) -> Self {
        let mut case = Self::sound();
        change(&mut case);
        case
    }

    fn view(&mut self, id: usize) -> &mut BrokerView {
        Arc::make_mut(self.round.visits[id - 1].view.as_mut().unwrap())
    }

    fn topic(&mut self, id: usize) -> &mut TopicEntry {
        self.view(id).topics.get_mut("t").unwrap()
    }

    fn partition(&mut self, id: usize) -> &mut PartitionEntry {
        self.topic(id).partitions.get_mut(&0).unwrap()
    }

    fn everywhere(&mut self, change: fn(&mut PartitionEntry)) {
        (1..=3).for_each(|id| change(self.partition(id)));
    }

    fn details(&mut self) -> &mut ClusterDetails {
        self.round.visits[0].details.as_mut().unwrap()
    }

    fn set(&mut self, key: &str, value: &str) -> &mut Self {
        self.setup.clients.set_by_name(key, value).unwrap();
        self
    }

    fn set_on_brokers(&mut self, key: &str, value: &str) -> &mut Self {
        for id in 1..=3 {
            self.broker(id).settings.as_mut().unwrap().0.insert(key.to_owned(), value.to_owned());
        }
        self
    }

    fn broker(&mut self, id: usize) -> &mut BrokerDetails {
        &mut self.round.visits[id - 1].broker.as_mut().unwrap().1
    }

    fn group(&mut self) -> &mut Group {
        let Coordination::Coordinator(group) = &mut self.broker(1).groups[0].coordination else {
            panic!()
        };
        group
    }

    fn commit(&mut self, offset: CommittedOffset) -> &mut Self {
        self.group().offsets = Ok([(("t".to_owned(), 0), offset)].into());
        self
    }

    fn log(&mut self, topic: &str) -> &mut Result<Log, ErrorCode> {
        self.broker(1).logs.as_mut().unwrap().get_mut(&(topic.to_owned(), 0)).unwrap()
    }

    /// Opens a transaction whose last record has this age, and that the coordinator does not
    /// describe.
    fn open_transaction(&mut self, topic: &str, seconds: u64) -> &mut Self {
        let last_timestamp = self.setup.started_at - Duration::from_secs(seconds);
        let open = OpenTransaction { producer_id: 7, first_offset: 15, last_timestamp };
        self.log(topic).as_mut().unwrap().open_transaction = Ok(Some(open));
        self
    }

    fn describe_transaction(&mut self, seconds: u64) {
        let started_at = self.setup.started_at - Duration::from_secs(seconds);
        self.broker(2)
            .ongoing
            .insert(7, OngoingTransaction { transactional_id: "y".to_owned(), started_at });
    }

    /// Removes an internal topic from the metadata, as the brokers do for a user who may not
    /// describe it.
    fn hide(&mut self, topic: &str) -> &mut Self {
        (1..=3).for_each(|id| drop(self.view(id).topics.remove(topic)));
        self.details().min_isr.remove(topic);
        self
    }

    fn delete(&mut self, topic: &str) -> &mut Self {
        self.details().missing_topics.insert(topic.to_owned());
        self.hide(topic)
    }

    fn internal_partition(&mut self, topic: &str, change: fn(&mut PartitionEntry)) {
        (1..=3).for_each(|id| {
            change(self.view(id).topics.get_mut(topic).unwrap().partitions.get_mut(&0).unwrap());
        });
    }

    fn fail(&mut self, id: usize, step: StepKind, kind: FailureKind) {
        let visit = &mut self.round.visits[id - 1];
        visit.steps.retain(|done| done.kind < step);
        visit.view = None;
        visit.failure = Some(StepFailure::new(step, kind, "reason"));
    }

    /// Gives broker 1 another IP address, to which no connection is possible.
    fn add_dead_ip(&mut self, ip: &str, kind: FailureKind) {
        let failure = Some(StepFailure::new(StepKind::Connection, kind, "reason"));
        self.round.visits.push(Visit { failure, ..Visit::new(address(1), ip.parse().ok()) });
    }

    fn certificate(&self, life_days: u32, remaining_days: u32) -> Vec<Certificate> {
        let not_after = self.setup.started_at + remaining_days * DAY;
        vec![Certificate { common_name: None, not_before: not_after - life_days * DAY, not_after }]
    }

    /// Returns the report if a second round finds the same.
    fn lasting(&self) -> Report {
        judge(
            &self.setup,
            &self.round,
            needs_second_round(&self.setup, &self.round).then_some(&self.round),
        )
    }
}

type Change = fn(&mut Case);

fn codes(report: &Report) -> Vec<(Severity, Code)> {
    report.findings.iter().map(|finding| (finding.severity, finding.code)).collect()
}

/// A change, its only finding, and a part of the summary.
#[rustfmt::skip]
const FAULTS: &[(Change, Code, &str)] = &[
    (|case| case.fail(3, StepKind::Name, FailureKind::Refused), Code::NameNotResolved, "an advertised address: b3:9092 (broker 3)"),
    (|case| case.fail(3, StepKind::Connection, FailureKind::Refused), Code::ConnectionRefused, "b3:9092"),
    (|case| case.fail(2, StepKind::Connection, FailureKind::Timeout), Code::HostUnresponsive, "bootstrap and advertised"),
    (|case| case.fail(3, StepKind::Login, FailureKind::Timeout), Code::BrokerUnresponsive, "in the step `login`"),
    (|case| case.fail(3, StepKind::Tls, FailureKind::Refused), Code::ConnectionClosed, "b3:9092"),
    (|case| case.fail(3, StepKind::Tls, FailureKind::Mismatch), Code::TlsFailed, "b3:9092"),
    (|case| case.add_dead_ip("10.0.0.9", FailureKind::Refused), Code::ConnectionRefused, "b1:9092 [10.0.0.9]"),
    (|case| case.view(3).cluster_id = Some("other".to_owned()), Code::WrongCluster, "`other`, not `ours`"),
    (|case| case.round.visits[2].identities = [(3, false)].into(), Code::WrongBroker, "it is not broker 3"),
    (|case| case.partition(3).leader_epoch = 4, Code::StaleMetadata, "b3:9092 (broker 3) is stale: t-0 has the old leader epoch 4"),
    (|case| { case.view(1).topics.remove("t"); }, Code::StaleMetadata, "(broker 1) is stale: it lacks topic t"),
    (|case| { case.view(2).topics.insert("old".to_owned(), TopicEntry::default()); }, Code::StaleMetadata, "it has topic old"),
    (|case| case.topic(2).id = Uuid([2; 16]), Code::StaleMetadata, "(broker 2) is stale: topic t has another id"),
    (|case| { case.view(2).brokers.remove(&3); }, Code::StaleMetadata, "it lacks broker 3"),
    (|case| case.partition(2).leader = Some(2), Code::LeadersDisagree, "t-0 (leader 1 or 2)"),
    (|case| case.partition(2).leader = None, Code::LeadersDisagree, "leader none or 1"),
    (|case| case.everywhere(|partition| partition.leader = None), Code::NoLeader, "t-0: replicas on broker 1, 2, 3"),
    (|case| case.partition(1).isr_size = 1, Code::BelowMinIsr, "1 of 3 replicas in sync, min.insync.replicas=2"),
    (|case| { case.details().min_isr.insert("t".to_owned(), 4); case.details().limits_min_isr = false; }, Code::BelowMinIsr, "t-0"),
    (|case| { case.setup.topics = vec!["x".to_owned()]; case.details().topics[0] = Ok(TopicAccess::Missing); }, Code::TopicMissing, ": x"),
    (|case| case.details().topics[0] = Ok(TopicAccess::Denied), Code::MissingPermission, "Read on topic t, Write on topic t"),
    (|case| case.details().topics[0] = Ok(TopicAccess::Visible { can_read: false, can_write: true }), Code::MissingPermission, "Read on topic t"),
    (|case| case.details().groups[0] = Ok(false), Code::MissingPermission, "Read on group g"),
    (|case| case.set("transactional.id", "x").details().transactional_id = Some(Ok(false)), Code::MissingPermission, "Write on transactional id x"),
    (|case| case.set("linger.ms", "1").details().topics[0] = Ok(TopicAccess::Visible { can_read: true, can_write: false }), Code::MissingPermission, "Write on topic t"),
    (|case| case.set("isolation.level", "read_committed").open_transaction("t", 0).describe_transaction(300), Code::OpenTransaction, "t-0 at offset 15: transactional id y opened it 5 min ago"),
    (|case| { case.set("isolation.level", "read_committed").open_transaction("t", 60); }, Code::OpenTransaction, "producer 7 is 1 min old"),
    (|case| { case.commit(CommittedOffset::Pending).open_transaction(OFFSETS_TOPIC, 60); }, Code::OpenTransaction, "the offsets of group g"),
    (|case| *case.log("t") = Err(ErrorCode::KAFKA_STORAGE_ERROR), Code::LeaderNotServing, "t-0: broker 1 responds with KAFKA_STORAGE_ERROR"),
    (|case| { case.delete(OFFSETS_TOPIC).set_on_brokers("offsets.topic.replication.factor", "4"); }, Code::InternalTopicUnusable, "factor=4, but the cluster has 3 brokers"),
    (|case| case.hide(OFFSETS_TOPIC).set_on_brokers("offsets.topic.replication.factor", "4").broker(1).groups[0].coordination = Coordination::NotCoordinator, Code::InternalTopicUnusable, "factor=4"),
    (|case| case.set("transactional.id", "x").delete(TRANSACTION_STATE_TOPIC).set_on_brokers("transaction.state.log.min.isr", "4").details().limits_min_isr = false, Code::InternalTopicUnusable, "min.isr=4, but it would have 3 replicas"),
    (|case| case.broker(1).groups[0].coordination = Coordination::Loading, Code::CoordinatorUnavailable, "group g: broker 1 is still loading"),
    (|case| case.broker(1).groups[0].coordination = Coordination::NotCoordinator, Code::CoordinatorUnavailable, "NOT_COORDINATOR"),
    (|case| case.set("transactional.id", "x").broker(1).transaction = Some(Coordination::Coordinator(TransactionStatus::Completing { started_at_ms: 1 })), Code::CoordinatorUnavailable, "cannot write the markers"),
    (|case| case.broker(1).groups[0].trial_join = Some(ErrorCode::INCONSISTENT_GROUP_PROTOCOL), Code::GroupIncompatible, "its members use `sticky`"),
    (|case| case.group().kind = GroupKind::Classic { protocol_type: "connect".to_owned(), assignor: String::new() }, Code::GroupIncompatible, "`connect`"),
    (|case| (case.group().kind, case.group().members) = (GroupKind::Share, 0), Code::GroupIncompatible, "share group"),
    (|case| { case.set("group.protocol", "consumer").set_on_brokers("group.consumer.migration.policy", "DISABLED"); }, Code::GroupIncompatible, "policy=disabled"),
    (|case| { case.set_on_brokers("group.max.size", "1"); }, Code::GroupFull, "no more than its 1 member"),
    (|case| case.broker(1).groups[0].trial_join = Some(ErrorCode::GROUP_MAX_SIZE_REACHED), Code::GroupFull, "group g"),
    (|case| case.set("group.protocol", "consumer").set("group.instance.id", "i").group().instance_host = Some("/h".to_owned()), Code::InstanceIdInUse, "i in group g: a member at h"),
    (|case| { case.set("auto.offset.reset", "none").commit(CommittedOffset::Stable(9)); }, Code::NoValidOffset, "t-0 at offset 9"),
    (|case| { case.set("auto.offset.reset", "none").commit(CommittedOffset::Stable(21)); }, Code::NoValidOffset, "t-0 at offset 21"),
    (|case| { case.set("auto.offset.reset", "none").delete(OFFSETS_TOPIC); }, Code::NoValidOffset, "has committed none"),
    (|case| { case.details().max_message_bytes.insert("t".to_owned(), 10); }, Code::RecordSizeLimit, "max.message.bytes=10"),
    (|case| { case.details().max_message_bytes.insert(OFFSETS_TOPIC.to_owned(), 200); }, Code::RecordSizeLimit, "topic __consumer_offsets"),
    (|case| case.round.visits[1].fastest_response = Some(Duration::from_secs(31)), Code::SettingRefused, "request.timeout.ms=30000"),
];

/// These faults follow from settings, so they need no second round.
#[rustfmt::skip]
const REFUSED_SETTINGS: &[(Change, Code, &str)] = &[
    (|case| { case.set("max.request.size", "10").setup.clients.producer.is_max_request_size_set = true; }, Code::SettingRefused, "max.request.size=10"),
    (|case| { case.set("acks", "1"); }, Code::SettingRefused, "`enable.idempotence=true` needs `acks=all`"),
    (|case| { case.set("heartbeat.interval.ms", "45000"); }, Code::SettingRefused, "`heartbeat.interval.ms` must be less"),
    (|case| { case.set("session.timeout.ms", "5999"); }, Code::SettingRefused, "group.min.session.timeout.ms=6000"),
    (|case| { case.set("session.timeout.ms", "1800001"); }, Code::SettingRefused, "group.max.session.timeout.ms=1800000"),
    (|case| case.broker(1).groups[0].trial_join = Some(ErrorCode::INVALID_SESSION_TIMEOUT), Code::SettingRefused, "session.timeout.ms=45000"),
    (|case| case.set("group.protocol", "consumer").broker(1).groups[0].has_consumer_protocol = Some(false), Code::SettingRefused, "group.protocol=consumer"),
    (|case| { case.set("group.protocol", "consumer").set("group.remote.assignor", "sticky"); }, Code::SettingRefused, "assignors=uniform,range"),
    (|case| { case.set("transactional.id", "x").set("transaction.timeout.ms", "900001"); }, Code::SettingRefused, "transaction.max.timeout.ms=900000"),
    (|case| { case.set("transactional.id", "x").set("transaction.two.phase.commit.enable", "true"); }, Code::SettingRefused, "do not enable it"),
];

#[rustfmt::skip]
const ADVICE: &[(Change, Code, &str)] = &[
    (|case| case.add_dead_ip("fd00::1", FailureKind::Timeout), Code::HostUnresponsive, "[fd00::1]"),
    (|case| case.everywhere(|partition| partition.isr_size = 2), Code::NoSpareReplica, "2 of 3 replicas in sync"),
    (|case| { case.everywhere(|partition| partition.isr_size = 2); case.details().min_isr.insert("t".to_owned(), 1); }, Code::UnderReplicated, "t-0"),
    (|case| { case.details().min_isr.insert("t".to_owned(), 4); }, Code::MinIsrAboveReplicas, "t-0"),
    (|case| case.view(1).brokers.values_mut().for_each(|broker| broker.rack = Some("a".to_owned())), Code::OneRack, "t-0: rack `a`"),
    (|case| case.setup.bootstrap.truncate(1), Code::SingleBootstrapAddress, "b1:9092"),
    (|case| case.round.visits[1].certificates = case.certificate(365, 9), Code::CertificateExpiresSoon, "b2:9092: it expires in 9 days"),
    (|case| case.setup.client_certificates = case.certificate(365, 1), Code::CertificateExpiresSoon, "this client: it expires within 24 h"),
    (|case| case.details().topics[0] = Ok(TopicAccess::Visible { can_read: true, can_write: false }), Code::MissingPermission, "Write on topic t"),
    (|case| { case.open_transaction("t", 60); }, Code::OpenTransaction, "t-0"),
    (|case| { case.commit(CommittedOffset::Stable(9)); }, Code::OffsetOutOfRange, "t-0 at offset 9: 1 record was deleted before group g read it"),
    (|case| { case.commit(CommittedOffset::Stable(21)); }, Code::OffsetOutOfRange, "group g is beyond the end, which is at 20"),
    (|case| case.internal_partition(TRANSACTION_STATE_TOPIC, |partition| partition.leader = None), Code::NoLeader, "__transaction_state-0"),
    (|case| { case.delete(TRANSACTION_STATE_TOPIC).set_on_brokers("transaction.state.log.replication.factor", "4"); }, Code::InternalTopicUnusable, "__transaction_state"),
    (|case| { case.setup.groups.clear(); case.set("enable.idempotence", "false").set("acks", "1").partition(1).isr_size = 1; }, Code::BelowMinIsr, "t-0"),
    (|case| case.set("group.instance.id", "i").group().instance_host = Some("/h".to_owned()), Code::InstanceIdInUse, "i in group g"),
    (|case| { case.setup.clients.producer.is_max_request_size_set = true; case.details().max_message_bytes.insert("t".to_owned(), 1_000); }, Code::RecordSizeLimit, "max.request.size"),
];

#[test]
fn doctor_09_coordinator_needs_a_leader_and_enough_replicas() {
    let problems: [(fn(&mut PartitionEntry), _); 2] = [
        (|partition| partition.leader = None, Code::NoLeader),
        (|partition| partition.isr_size = 1, Code::BelowMinIsr),
    ];
    for topic in [OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC] {
        for (change, code) in problems {
            let mut case = Case::sound();
            case.set("transactional.id", "x").internal_partition(topic, change);
            assert_eq!(
                codes(&case.lasting()),
                [(Severity::Fault, Code::CoordinatorUnavailable), (Severity::Advice, code)]
            );
        }
    }
}

/// The hash of `polygenelubricants` is the smallest 32-bit number, which has no absolute value.
#[test]
fn doctor_09_ids_belong_to_the_same_partitions_as_in_kafka() {
    let partitions =
        ["test", "my-group", "polygenelubricants"].map(|id| coordinator_partition(id, 50));
    assert_eq!(partitions, [Some(48), Some(12), Some(0)]);
    assert_eq!(coordinator_partition("test", 0), None);
}

#[test]
fn doctor_03_interrupted_second_round_does_not_clear_a_fault() {
    let first = Case::with(|case| case.broker(1).groups[0].coordination = Coordination::Loading);
    let second = Case::with(|case| {
        case.broker(1).groups[0].coordination =
            Coordination::Unknown("the time limit was reached".to_owned());
        case.round.visits[0].is_interrupted = true;
    });
    assert!(judge(&first.setup, &first.round, Some(&second.round)).has_fault());
}

#[test]
fn doctor_11_busy_group_is_not_beyond_the_end() {
    let first = Case::with(|case| _ = case.commit(CommittedOffset::Stable(21)));
    let second = Case::with(|case| _ = case.commit(CommittedOffset::Stable(22)));
    assert!(needs_second_round(&first.setup, &first.round));
    assert_eq!(codes(&judge(&first.setup, &first.round, Some(&second.round))), []);
}

#[test]
fn doctor_02_each_problem_has_its_finding_and_no_other() {
    for (severity, table) in
        [(Severity::Fault, FAULTS), (Severity::Fault, REFUSED_SETTINGS), (Severity::Advice, ADVICE)]
    {
        for (change, code, text) in table {
            let report = Case::with(*change).lasting();
            assert_eq!(codes(&report), [(severity, *code)], "{text}: {:#?}", report.findings);
            assert!(report.findings[0].summary.contains(text), "{text}: {:#?}", report.findings);
        }
    }
}

#[test]
fn doctor_02_harmless_differences_have_no_finding() {
    let changes: [Change; 13] = [
        |_| {},
        |case| _ = case.set("transactional.id", "x").set("auto.offset.reset", "none"),
        |case| _ = case.set("isolation.level", "read_committed").open_transaction("t", 59),
        |case| {
            case.set("isolation.level", "read_committed")
                .open_transaction("t", 3_600)
                .describe_transaction(1);
        },
        |case| _ = case.commit(CommittedOffset::Pending).open_transaction(OFFSETS_TOPIC, 1),
        |case| _ = case.commit(CommittedOffset::Stable(10)),
        |case| (case.group().kind, case.group().members) = (GroupKind::Streams, 0),
        |case| case.broker(1).settings = Err("denied".to_owned()),
        |case| case.add_dead_ip("::1", FailureKind::Refused),
        |case| case.partition(3).isr_size = 1,
        |case| case.partition(3).leader_epoch = -1,
        |case| case.round.visits[1].certificates = case.certificate(365, 31),
        |case| case.round.visits[1].certificates = case.certificate(3, 1),
    ];
    for (index, change) in changes.into_iter().enumerate() {
        let report = Case::with(change).lasting();
        assert!(report.findings.is_empty() && report.skipped.is_empty(), "{index}: {report:#?}");
        assert_eq!((report.endpoints.len(), report.brokers, report.partitions), (3, 3, 3));
    }
}

#[test]
fn doctor_03_fault_that_may_pass_must_be_seen_twice() {
    let sound = Case::sound();
    for (change, code, text) in FAULTS {
        let case = Case::with(*change);
        let is_final = case.round.visits.iter().any(Visit::has_final_failure);
        assert_eq!(needs_second_round(&case.setup, &case.round), !is_final, "{text}");
        if is_final {
            continue;
        }
        let passed = judge(&case.setup, &case.round, Some(&sound.round));
        assert!(passed.findings.is_empty() && passed.skipped.is_empty(), "{text}");
        let mut cut = Case::sound().round;
        cut.visits[2].view = None;
        let is_difference = matches!(code, Code::StaleMetadata | Code::LeadersDisagree);
        for (once, counts) in [
            (judge(&case.setup, &case.round, None), !is_difference),
            (judge(&case.setup, &case.round, Some(&cut)), !is_difference),
            (judge(&case.setup, &sound.round, Some(&case.round)), false),
        ] {
            let is_skipped =
                once.skipped.iter().any(|skipped| skipped.reason.contains("only once"));
            assert_eq!((once.has_fault(), is_skipped), (counts, !counts), "{text}");
        }
    }
}

#[test]
fn doctor_03_broker_that_follows_a_busy_cluster_is_not_stale() {
    let first = Case::with(|case| case.partition(3).leader_epoch = 4);
    let second = Case::with(|case| (1..=2).for_each(|id| case.partition(id).leader_epoch = 6));
    assert!(!judge(&first.setup, &first.round, Some(&second.round)).has_fault());
}

#[test]
fn silent_broker_stays_a_fault_after_it_has_left_the_metadata() {
    let first = Case::with(|case| case.fail(3, StepKind::Connection, FailureKind::Timeout));
    let second = Case::with(|case| {
        case.fail(3, StepKind::Connection, FailureKind::Timeout);
        (1..=2).for_each(|id| case.view(id).brokers.retain(|id, _| *id < 3));
    });
    assert_eq!(
        codes(&judge(&first.setup, &first.round, Some(&second.round))),
        [(Severity::Fault, Code::HostUnresponsive)]
    );
}

#[test]
fn doctor_04_check_without_a_result_is_listed_as_skipped() {
    let table: [(Change, &str); 15] = [
        (
            |case| {
                case.set("acks", "all").details().record_rules = vec![RecordRule {
                    topic: "t".to_owned(),
                    field: "keys",
                    setting: String::new(),
                }];
            },
            "the keys of records for topic t",
        ),
        (
            |case| {
                case.set("transactional.id", "x")
                    .set_on_brokers("inter.broker.listener.name", "INNER");
                case.set_on_brokers("advertised.listeners", "OUTER://b1:9092,INNER://kafka:9093");
            },
            "the listener INNER between brokers",
        ),
        (|case| _ = case.details().min_isr.remove("t"), "min.insync.replicas of t"),
        (|case| _ = case.hide(OFFSETS_TOPIC), "the in-sync replicas of the coordinator of group g"),
        (
            |case| {
                case.hide(OFFSETS_TOPIC).broker(1).groups[0].coordination =
                    Coordination::NotCoordinator;
            },
            "the coordinator of group g",
        ),
        (
            |case| case.set("transactional.id", "x").broker(1).settings = Err("denied".to_owned()),
            "the brokers' limits for transactional id x",
        ),
        (|case| case.broker(1).groups[0].trial_join = None, "the assignors of group g"),
        (|case| case.broker(1).logs = Err("old".to_owned()), "the logs of broker 1"),
        (
            |case| case.log("t").as_mut().unwrap().open_transaction = Err("denied".to_owned()),
            "the age of open transactions in t-0",
        ),
        (|case| case.details().topics[0] = Err("old".to_owned()), "the permissions on topic t"),
        (|case| case.details().groups.clear(), "the permission on group g"),
        (
            |case| case.round.visits[2].identities.clear(),
            "the id of the broker at b3:9092 (broker 3)",
        ),
        (|case| case.round.visits[2].view = None, "the address b3:9092 (broker 3)"),
        (|case| case.round.omitted.push(address(4)), "the address b4:9092"),
        (
            |case| case.view(1).brokers.values_mut().for_each(|broker| broker.rack = None),
            "the racks of replicas",
        ),
    ];
    for (change, check) in table {
        let report = Case::with(change).lasting();
        assert_eq!(codes(&report), [], "{check}");
        assert_eq!(Vec::from_iter(report.skipped.iter().map(|skipped| &skipped.check)), [check]);
    }
}

#[test]
fn doctor_04_run_that_ends_without_any_metadata_has_a_fault() {
    let case = Case::with(|case| case.round.visits.iter_mut().for_each(|visit| visit.view = None));
    assert_eq!(codes(&case.lasting()), [(Severity::Fault, Code::BrokerUnresponsive)]);
}

#[test]
fn doctor_07_many_partitions_share_one_short_finding() {
    let case = Case::with(|case| {
        let partition = PartitionEntry { leader: None, ..case.partition(1).clone() };
        for id in 1..=3 {
            case.topic(id).partitions =
                (0..10_000).map(|index| (index, partition.clone())).collect();
        }
    });
    let summaries =
        Vec::from_iter(case.lasting().findings.into_iter().map(|finding| finding.summary));
    let expected = "10000 partitions without a leader: t-0, t-1, t-2, t-3, t-4, and 9995 more: \
        replicas on broker 1, 2, 3";
    assert_eq!(summaries, [expected]);
}

#[tokio::test(start_paused = true)]
async fn doctor_05_dead_hosts_and_slow_names_take_at_most_10_s() -> Result<()> {
    /// A host `dns…` has no response from DNS. Other names take as many seconds as their port, and
    /// their packets vanish.
    #[derive(Clone)]
    struct DeadNetwork;

    impl Connector for DeadNetwork {
        type Stream = DuplexStream;

        async fn connect(
            &self,
            _: milena_protocol::HostPort<'_>,
            _: SocketAddr,
        ) -> io::Result<DuplexStream> {
            pending().await
        }

        async fn resolve(
            &self,
            _: &crate::machine::Machine,
            address: milena_protocol::HostPort<'_>,
        ) -> io::Result<Vec<SocketAddr>> {
            if address.host.starts_with("dns") {
                return pending().await;
            }
            sleep(Duration::from_secs(address.port.into())).await;
            Ok(vec![([10, 0, 0, 1], address.port).into()])
        }
    }

    let hosts = (0..1_000)
        .map(|number| format!("{}{number}:3", if number % 2 == 0 { "dns" } else { "dead" }));
    let doctor = Doctor::new(Vec::from_iter(hosts).join(","));
    let (clients, _) = doctor.settings.clone().finish()?;
    let started_at = Instant::now();
    let report =
        doctor.examine(clients, ChannelBuilder::plaintext(DeadNetwork), started_at).await?;
    assert!(started_at.elapsed() <= DEFAULT_TIMEOUT);
    assert_eq!(
        codes(&report),
        [(Severity::Fault, Code::NameNotResolved), (Severity::Fault, Code::HostUnresponsive)]
    );
    assert_eq!(report.endpoints.len(), ADDRESSES_MAX);
    assert!(report.skipped[0].check.ends_with("and 595 more"), "{:?}", report.skipped);
    Ok(())
}

#[test]
fn doctor_04_step_that_the_deadline_cuts_is_not_silent() {
    let now = Instant::now();
    let second = Duration::from_secs(1);
    let limits = Limits { step_timeout: 4 * second, deadline: now + 9 * second };
    let is_silent =
        |start: u32| limits.expire(StepKind::Name, now + start * second).into_failure().is_some();
    assert_eq!([0, 6, 7, 10].map(is_silent), [true, true, false, false]);
}
