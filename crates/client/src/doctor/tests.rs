//! The judging as tables, and the time limit in virtual time.

use std::future::pending;
use std::io;
use std::net::SocketAddr;

use milena_protocol::Uuid;
use tokio::io::DuplexStream;

use super::FindingCode as Code;
use super::gather::ADDRESSES_MAX;
use super::judge::{judge, needs_second_round};
use super::observation::{
    BrokerEntry, BrokerView, ClusterDetails, PartitionEntry, ProbeRound, TopicAccess, TopicEntry, Visit,
};
use super::*;
use crate::transport::Connector;

const DAY: Duration = Duration::from_hours(24);

fn address(id: i32) -> Address {
    Address::new(&format!("b{id}"), 9092)
}

/// What one round finds.
struct Case {
    setup: Setup,
    round: ProbeRound,
}

impl Case {
    /// Three brokers in three racks. The topic `t` has one partition with three replicas, and min.insync.replicas=2.
    fn sound() -> Self {
        let mut view = BrokerView { cluster_id: Some("ours".to_owned()), ..BrokerView::default() };
        view.brokers.extend(
            (1..=3).map(|id| (id, BrokerEntry { address: address(id), rack: Some(format!("r{id}")) })),
        );
        let partition =
            PartitionEntry { leader: Some(1), leader_epoch: 5, replicas: vec![1, 2, 3], isr_size: 3 };
        view.topics
            .insert("t".to_owned(), TopicEntry { id: Uuid([1; 16]), partitions: [(0, partition)].into() });
        let visit = |id| Visit {
            steps: vec![Step { kind: StepKind::Connection, elapsed: Duration::ZERO }],
            view: Some(Arc::new(view.clone())),
            identities: [(id, true)].into(),
            ..Visit::new(address(id), Some([10, 0, 0, id as u8].into()))
        };
        let mut visits = Vec::from_iter((1..=3).map(visit));
        visits[0].details = Some(ClusterDetails {
            min_isr: [("t".to_owned(), 2)].into(),
            min_isr_error: None,
            limits_min_isr: true,
            topics: vec![Ok(TopicAccess::Visible { can_read: true, can_write: true })],
            groups: vec![Ok(true)],
        });
        let setup = Setup {
            bootstrap: vec![address(1), address(2)],
            topics: vec!["t".to_owned()],
            groups: vec!["g".to_owned()],
            started_at: 1_000 * DAY,
            ..Setup::default()
        };
        Self { setup, round: ProbeRound { visits, omitted: Vec::new() } }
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

    fn fail(&mut self, id: usize, step: StepKind, kind: FailureKind) {
        let visit = &mut self.round.visits[id - 1];
        visit.steps.retain(|done| done.kind < step);
        (visit.view, visit.failure) = (None, Some(StepFailure::new(step, kind, "reason")));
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
        judge(&self.setup, &self.round, needs_second_round(&self.setup, &self.round).then_some(&self.round))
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
    (|case| case.view(1).topics.clear(), Code::StaleMetadata, "(broker 1) is stale: it lacks topic t"),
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
];

#[test]
fn doctor_02_each_problem_has_its_finding_and_no_other() {
    for (severity, table) in [(Severity::Fault, FAULTS), (Severity::Advice, ADVICE)] {
        for (change, code, text) in table {
            let report = Case::with(*change).lasting();
            assert_eq!(codes(&report), [(severity, *code)], "{text}: {:#?}", report.findings);
            assert!(report.findings[0].summary.contains(text), "{text}: {:#?}", report.findings);
        }
    }
}

#[test]
fn doctor_02_harmless_differences_have_no_finding() {
    let changes: [Change; 6] = [
        |_| {},
        |case| case.add_dead_ip("::1", FailureKind::Refused),
        |case| case.partition(3).isr_size = 1,
        |case| case.partition(3).leader_epoch = -1,
        |case| case.round.visits[1].certificates = case.certificate(365, 31),
        |case| case.round.visits[1].certificates = case.certificate(3, 1),
    ];
    for (index, change) in changes.into_iter().enumerate() {
        let report = Case::with(change).lasting();
        assert!(report.findings.is_empty() && report.skipped.is_empty(), "{index}: {report:#?}");
        assert_eq!((report.endpoints.len(), report.brokers, report.partitions), (3, 3, 1));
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
            let is_skipped = once.skipped.iter().any(|skipped| skipped.reason.contains("only once"));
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
    let table: [(Change, &str); 7] = [
        (|case| case.details().min_isr.clear(), "min.insync.replicas of t"),
        (|case| case.details().topics[0] = Err("old".to_owned()), "the permissions on topic t"),
        (|case| case.details().groups.clear(), "the permission on group g"),
        (|case| case.round.visits[2].identities.clear(), "the id of the broker at b3:9092 (broker 3)"),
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
            case.topic(id).partitions = (0..10_000).map(|index| (index, partition.clone())).collect();
        }
    });
    let summaries = Vec::from_iter(case.lasting().findings.into_iter().map(|finding| finding.summary));
    let expected = "10000 partitions without a leader: t-0, t-1, t-2, t-3, t-4, and 9995 more: replicas on broker 1, 2, 3";
    assert_eq!(summaries, [expected]);
}

#[tokio::test(start_paused = true)]
async fn doctor_05_dead_hosts_and_slow_names_take_at_most_10_s() -> Result<()> {
    /// A host `dns…` has no response from DNS. Other names take as many seconds as their port, and their packets vanish.
    #[derive(Clone)]
    struct DeadNetwork;

    impl Connector for DeadNetwork {
        type Stream = DuplexStream;

        async fn connect(&self, _: &str, _: SocketAddr) -> io::Result<DuplexStream> {
            pending().await
        }
    }

    impl Network for DeadNetwork {
        async fn resolve(&self, address: &Address) -> io::Result<Vec<SocketAddr>> {
            if address.host.starts_with("dns") {
                return pending().await;
            }
            sleep(Duration::from_secs(address.port.into())).await;
            Ok(vec![([10, 0, 0, 1], address.port).into()])
        }
    }

    let hosts =
        (0..1_000).map(|number| format!("{}{number}:3", if number % 2 == 0 { "dns" } else { "dead" }));
    let doctor = Doctor::new(Vec::from_iter(hosts).join(","));
    let (config, _) = doctor.settings.clone().finish()?;
    let started_at = Instant::now();
    let report = doctor.examine(config.client, ChannelBuilder::plaintext(DeadNetwork), started_at).await?;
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
    let (now, second) = (Instant::now(), Duration::from_secs(1));
    let limits = Limits { step_timeout: 4 * second, deadline: now + 9 * second };
    let is_silent = |start: u32| limits.expire(StepKind::Name, now + start * second).into_failure().is_some();
    assert_eq!([0, 6, 7, 10].map(is_silent), [true, true, false, false]);
}
