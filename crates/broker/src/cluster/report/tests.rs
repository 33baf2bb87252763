//! Each case is a short history with the findings that it must have, and no others.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::{ErrorCode, Uuid};

use super::derivation::derive_report;
use super::facts::ReportInput;
use super::logs::{BatchSummary, LogSummary, Marker, RecordDigest, TransactionSummary};
use super::types::FindingKind::{Duplicated, LeftOpen, Lost, Missing, NotTested, Skipped, Stalled};
use super::types::{FindingKind, Report, Verdict};
use crate::cluster::scenario::{PlayedScenario, Scenario};
use crate::faults::journal::{
    ClientAction, ClientIndex, ClientName, FaultScope, JournalEvent, JournalPartition,
    ResponseStatus, SeenAppend, SeenClient, SeenCommit, SeenFault, SeenFetch, SeenLeader,
    SeenMember, SeenResponse,
};

const IN: JournalPartition = JournalPartition { topic: Uuid([1; 16]), number: 0 };
const OUT: JournalPartition = JournalPartition { topic: Uuid([2; 16]), number: 0 };
const BILLING: ClientIndex = ClientIndex(0);
const TOOL: ClientIndex = ClientIndex(1);

/// Builds facts. The clock moves 10 ms with each event, and the time of day equals it.
struct History(ReportInput);

impl History {
    fn new() -> Self {
        let mut facts = ReportInput::default();
        facts.journal.clients = ["billing", "tool"]
            .map(|id| SeenClient {
                name: ClientName {
                    id: id.to_owned(),
                    library: "librdkafka".to_owned(),
                    version: "2.16".to_owned(),
                },
                is_connected: true,
                ..SeenClient::default()
            })
            .to_vec();
        for (partition, topic) in [(IN, "orders"), (OUT, "invoices")] {
            facts
                .logs
                .insert(partition, LogSummary { topic: topic.to_owned(), ..LogSummary::default() });
            facts.journal.leaders.push(SeenLeader {
                at: 0,
                partition,
                leader: 1,
                is_internal: false,
            });
        }
        Self(facts)
    }

    fn log(&mut self, partition: JournalPartition) -> &mut LogSummary {
        self.0.logs.get_mut(&partition).unwrap()
    }

    fn wait(&mut self, ms: u64) -> &mut Self {
        self.0.journal.now += ms;
        self
    }

    fn event(&mut self, client: Option<ClientIndex>, action: ClientAction) -> &mut Self {
        let at = self.wait(10).0.journal.now;
        let broker = self.0.journal.leaders.last().unwrap().leader;
        self.0.journal.events.push(JournalEvent { at, client, broker, action });
        self
    }

    /// Appends one record for each character, which is its key and its content.
    fn append(
        &mut self,
        partition: JournalPartition,
        keys: &str,
        change: impl FnOnce(&mut SeenAppend),
    ) -> &mut Self {
        let epoch = self.0.journal.leaders.len() as i32;
        let now = self.0.journal.now as i64 + 10;
        let log = self.log(partition);
        let offsets = log.offsets.end..log.offsets.end + keys.len() as i64;
        let mut append = SeenAppend {
            partition,
            offsets: offsets.start..=offsets.end - 1,
            epochs: epoch..=epoch,
            acks: -1,
            producer_id: -1,
            producer_epoch: 0,
            is_transactional: false,
            is_duplicate: false,
            created_at_unix_ms: now,
            response: SeenResponse {
                status: ResponseStatus::Acknowledged,
                connection: now as usize,
                number: now as u64,
            },
        };
        change(&mut append);
        log.records.extend(offsets.clone().zip(keys.bytes()).map(|(offset, key)| RecordDigest {
            offset,
            timestamp: append.created_at_unix_ms,
            key: Some(Bytes::from(vec![key])),
            content: key.into(),
        }));
        let transaction = append.is_transactional.then(|| {
            log.transactions.push(TransactionSummary {
                producer_id: 7,
                offsets: offsets.clone(),
                marker: None,
            });
            log.transactions.len() - 1
        });
        log.offsets.end = offsets.end;
        log.batches.push(BatchSummary {
            offsets,
            leader_epoch: epoch,
            records: keys.len() as u64,
            transaction,
        });
        self.event((partition == OUT).then_some(BILLING), ClientAction::Append(append))
    }

    fn feed(&mut self, keys: &str) -> &mut Self {
        self.append(IN, keys, |_| {})
    }

    fn write(&mut self, keys: &str, acks: i16, is_acknowledged: bool) -> &mut Self {
        let status = match (acks, is_acknowledged) {
            (0, _) => ResponseStatus::Pending,
            (_, true) => ResponseStatus::Acknowledged,
            (_, false) => ResponseStatus::Lost,
        };
        self.append(OUT, keys, |append| (append.acks, append.response.status) = (acks, status))
    }

    /// Writes the same record with the same timestamp on this connection.
    fn write_equal(
        &mut self,
        connection: usize,
        status: ResponseStatus,
        producer_id: i64,
    ) -> &mut Self {
        self.append(OUT, "a", |append| {
            append.response = SeenResponse { status, connection, ..append.response };
            append.producer_id = producer_id;
            append.created_at_unix_ms = 1;
        })
    }

    fn begin(&mut self, partition: JournalPartition, keys: &str) -> &mut Self {
        self.append(partition, keys, |append| {
            append.producer_id = 7;
            append.is_transactional = true;
        })
    }

    fn marker(&mut self, partition: JournalPartition, is_commit: bool) -> &mut Self {
        let now = self.0.journal.now as i64;
        self.log(partition).transactions.last_mut().unwrap().marker =
            Some(Marker { is_commit, timestamp: now });
        self.log(partition).offsets.end += 1;
        self
    }

    /// Broker 2 becomes the leader, with the output before `offset`.
    fn fail_over(&mut self, offset: i64) -> &mut Self {
        let at = self.wait(10).0.journal.now;
        for partition in [IN, OUT] {
            self.0.journal.leaders.push(SeenLeader {
                at,
                partition,
                leader: 2,
                is_internal: false,
            });
        }
        let log = self.log(OUT);
        log.offsets.end = log.offsets.end.min(offset);
        log.batches.retain(|batch| batch.offsets.start < offset);
        log.records.retain(|record| record.offset < offset);
        self
    }

    fn delete_before(&mut self, partition: JournalPartition, offset: i64) -> &mut Self {
        self.log(partition).offsets.start = offset;
        self.log(partition).batches.retain(|batch| batch.offsets.end > offset);
        self
    }

    fn fetch(&mut self, offsets: Range<i64>) -> &mut Self {
        let fetch = SeenFetch {
            partition: IN,
            from: offsets.start,
            to: offsets.end,
            reads_committed: true,
        };
        self.event(Some(BILLING), ClientAction::Fetch(fetch))
    }

    fn look_up(&mut self) -> &mut Self {
        self.event(Some(BILLING), ClientAction::PositionLookup)
    }

    fn commit_by(&mut self, client: ClientIndex, offset: i64) -> &mut Self {
        let commit = SeenCommit {
            group: "g".into(),
            partition: IN,
            offset,
            is_by_member: client == BILLING,
        };
        self.event(Some(client), ClientAction::Commit(commit))
    }

    fn commit(&mut self, offset: i64) -> &mut Self {
        self.commit_by(BILLING, offset)
    }

    /// A fault that begins now. The clock does not move.
    fn fault(&mut self, scope: FaultScope, ms: Option<u64>) -> &mut Self {
        let from = self.0.journal.now + 1;
        self.0.journal.faults.push(SeenFault {
            what: "a fault".to_owned(),
            scope,
            from,
            to: ms.map(|ms| from + ms),
        });
        self
    }

    fn crash(&mut self) -> &mut Self {
        self.fault(FaultScope::Crash, Some(100)).wait(200)
    }

    /// Broker 1 is silent from now on, and is replaced after a second.
    fn dead_host(&mut self) -> &mut Self {
        self.fault(FaultScope::BlackHole(1), None).wait(990).fail_over(i64::MAX)
    }

    /// Five records pass, with this pause before each.
    fn work(&mut self, pause: u64) -> &mut Self {
        for (offset, key) in (0..).zip(["a", "b", "c", "d", "e"]) {
            self.wait(pause).feed(key).fetch(offset..offset + 1).write(key, -1, true);
        }
        self
    }

    fn member(&mut self, must_leave: bool) -> &mut Self {
        let seen_at = self.feed("a").fetch(0..1).0.journal.now;
        let group = "g".to_owned();
        let session_timeout_ms = Some(45_000);
        self.0.journal.members.push(SeenMember {
            group,
            client: BILLING,
            first_seen_at: seen_at,
            seen_at,
            session_timeout_ms,
            must_leave,
            has_hung_up: true,
        });
        self
    }

    fn end(&mut self) -> &mut Self {
        self.0.journal.clients[0].is_connected = false;
        self.0.journal.clients[0].has_ended = true;
        self
    }

    fn expect_keys(&mut self) -> &mut Self {
        self.0.expected.keys.push(("orders".to_owned(), "invoices".to_owned()));
        self
    }

    fn report(&self) -> Report {
        derive_report(&self.0, Vec::new())
    }
}

type Case = (&'static str, fn(&mut History) -> &mut History, &'static [(FindingKind, u64)]);

fn check(cases: &[Case]) {
    for (name, build, expected) in cases {
        let report = build(&mut History::new()).report();
        let found: Vec<_> =
            report.findings.iter().map(|finding| (finding.kind, finding.count)).collect();
        assert_eq!(found, *expected, "{name}: {report}");
        assert_eq!(report.gaps, [""; 0], "{name}");
    }
}

#[test]
fn check_03_lost_needs_an_acknowledgement_or_acks_0() {
    let cases: &[Case] = &[
        (
            "acknowledged",
            |h| h.write("ab", 1, true).write("cde", 1, true).fail_over(2),
            &[(Lost, 3)],
        ),
        (
            "overwritten",
            |h| h.write("ab", 1, true).fail_over(0).write("cde", 1, true),
            &[(Lost, 2)],
        ),
        ("acks=0", |h| h.write("ab", 0, false).fail_over(0), &[(Lost, 2)]),
        ("kept", |h| h.write("ab", 1, true).fail_over(2), &[]),
        ("no response", |h| h.write("ab", 1, false).fail_over(0).write("ab", 1, true), &[]),
        ("retention", |h| h.write("ab", 1, true).delete_before(OUT, 2), &[]),
        ("aborted", |h| h.begin(OUT, "ab").marker(OUT, false), &[]),
        ("refused, acks=0", |h| refuse(h, 0), &[(Lost, 4)]),
        ("refused, acks=1", |h| refuse(h, 1), &[]),
    ];
    fn refuse(history: &mut History, acks: i16) -> &mut History {
        let refusal = ClientAction::Refusal {
            partition: OUT,
            records: 4,
            acks,
            code: ErrorCode::NOT_LEADER_OR_FOLLOWER,
        };
        history.write("a", acks, true).event(Some(BILLING), refusal)
    }
    check(cases);
}

#[test]
fn check_03_loss_names_offsets_cause_and_setting() {
    let report = History::new()
        .write("ab", 1, true)
        .write("cd", 1, true)
        .write("e", 1, true)
        .fail_over(2)
        .report();
    let expected = [
        "billing (librdkafka 2.16) lost 3 acknowledged records: invoices-0, offsets 2 to 4.",
        "It sends with acks=1, so broker 1 acknowledged them before a follower had them. Set \
         acks=all.",
    ];
    assert_eq!(
        (report.lines(), report.verdict),
        (expected.map(str::to_owned).to_vec(), Verdict::Failed)
    );
}

#[test]
fn check_04_twice_needs_a_lost_response() {
    use ResponseStatus::{Acknowledged, Failed, Lost, Pending};
    check(&[
        ("retry", |h| h.write("ab", 1, false).write("ab", 1, true), &[(Duplicated, 2)]),
        (
            "other batches",
            |h| h.write("ab", 1, false).write("a", 1, false).write("bca", 1, true),
            &[(Duplicated, 3)],
        ),
        (
            "after an error",
            |h| h.write_equal(1, Failed, -1).write_equal(1, Acknowledged, -1),
            &[(Duplicated, 1)],
        ),
        (
            "new producer id",
            |h| h.write_equal(1, Lost, 7).write_equal(2, Acknowledged, 8),
            &[(Duplicated, 1)],
        ),
        ("next sequence", |h| h.write_equal(1, Lost, 7).write_equal(2, Acknowledged, 7), &[]),
        (
            "response on its way",
            |h| h.write_equal(1, Pending, -1).write_equal(2, Acknowledged, -1),
            &[],
        ),
        ("equal on one connection", |h| h.write_equal(1, Lost, -1).write_equal(1, Lost, -1), &[]),
        ("no retry", |h| h.write("ab", 1, false).write("cd", 1, true), &[]),
        ("equal on purpose", |h| h.write("a", 1, true).write("a", 1, true), &[]),
        (
            "equal, one without a response",
            |h| h.write("a", 1, true).write("a", 1, false).write("a", 1, true),
            &[],
        ),
        ("equal in one batch", |h| h.write("aa", 1, false), &[]),
        ("acks=0", |h| h.write("a", 0, false).write("a", 0, false), &[]),
        ("killed by the scenario", |h| h.write("ab", 1, false).crash().write("ab", 1, true), &[]),
    ]);
}

#[test]
fn check_05_skipped_counts_data_that_no_client_got() {
    check(&[
        ("commit too far", |h| h.feed("ab").feed("cde").fetch(0..2).commit(5), &[(Skipped, 3)]),
        (
            "reset to the end",
            |h| h.fetch(0..0).feed("abc").look_up().fetch(3..3).commit(3),
            &[(Skipped, 3)],
        ),
        ("all sent", |h| h.feed("abc").fetch(0..3).commit(3), &[]),
        ("not committed", |h| h.fetch(0..0).feed("abc").look_up().fetch(3..3), &[]),
        (
            "new group with latest",
            |h| h.feed("abc").look_up().fetch(3..3).feed("d").fetch(3..4).commit(4),
            &[],
        ),
        (
            "seek",
            |h| h.feed("a").feed("bc").feed("d").look_up().fetch(0..1).fetch(3..4).commit(4),
            &[],
        ),
        ("marker", |h| h.begin(IN, "ab").marker(IN, true).fetch(0..2).commit(3), &[]),
        ("aborted", |h| h.fetch(0..0).begin(IN, "ab").marker(IN, false).commit(3), &[]),
        (
            "retention",
            |h| h.fetch(0..0).feed("ab").delete_before(IN, 2).look_up().fetch(2..2).commit(2),
            &[],
        ),
        (
            "operator",
            |h| h.fetch(0..0).feed("abc").commit_by(TOOL, 3).look_up().fetch(3..3).commit(3),
            &[],
        ),
    ]);
}

#[test]
fn check_06_missing_keys_name_their_cause() {
    let mut reset = History::new();
    let mut open = History::new();
    reset.expect_keys().fetch(0..0).feed("abc").look_up().fetch(3..3);
    open.expect_keys().feed("a").fetch(0..1).begin(OUT, "a").commit(1);
    for (history, text) in
        [(reset, "had no valid offset"), (open, "transaction that was not committed")]
    {
        let report = history.report();
        let missing = report.findings.iter().find(|finding| finding.kind == Missing).unwrap();
        assert!(missing.cause.as_ref().unwrap().contains(text), "{missing:?}");
    }
}

#[test]
fn check_06_keys_are_compared_in_committed_records() {
    check(&[
        ("all there", |h| h.expect_keys().feed("aab").write("baxa", -1, true), &[]),
        ("missing", |h| h.expect_keys().feed("abc").write("b", -1, true), &[(Missing, 2)]),
        (
            "aborted output",
            |h| h.expect_keys().feed("a").begin(OUT, "a").marker(OUT, false),
            &[(Missing, 1)],
        ),
        (
            "aborted input",
            |h| h.expect_keys().feed("a").begin(IN, "b").marker(IN, false).write("a", -1, true),
            &[],
        ),
        ("more often", |h| h.expect_keys().feed("ab").write("aba", -1, true), &[(Duplicated, 1)]),
        (
            "a retry counts once",
            |h| h.expect_keys().feed("a").write("a", 1, false).write("a", 1, true),
            &[(Duplicated, 1)],
        ),
        (
            "aborted and repeated",
            |h| {
                h.expect_keys()
                    .feed("a")
                    .begin(OUT, "a")
                    .marker(OUT, false)
                    .begin(OUT, "a")
                    .marker(OUT, true)
            },
            &[],
        ),
    ]);
}

#[test]
fn check_06_repeated_key_does_not_hide_a_loss() {
    for (output, verdict, gap) in [
        ("ababa", Verdict::Passed, None),
        ("ababab", Verdict::Passed, None),
        ("abab", Verdict::Incomplete, Some("1 record fewer")),
        ("abbbb", Verdict::Incomplete, Some("2 records fewer")),
        ("a", Verdict::Failed, Some("2 records fewer")),
    ] {
        let report = History::new().expect_keys().feed("aaabb").write(output, -1, true).report();
        assert_eq!(
            (report.verdict, report.gaps.len()),
            (verdict, gap.iter().len()),
            "{output}: {report}"
        );
        assert!(gap.is_none_or(|gap| report.gaps[0].contains(gap)), "{output}: {report}");
    }
}

#[test]
fn check_07_stall_counts_from_when_the_cluster_could_serve() {
    fn write_old(history: &mut History) -> &mut History {
        history.append(OUT, "f", |append| append.created_at_unix_ms = 200)
    }
    check(&[
        ("writer", |h| write_old(h.work(0).dead_host().wait(29_990)), &[(Stalled, 30_000)]),
        (
            "reader",
            |h| h.work(0).feed("f").dead_host().wait(4_990).fetch(5..6),
            &[(Stalled, 5_000)],
        ),
        ("quick", |h| write_old(h.work(0).dead_host().wait(500)), &[]),
        ("nothing to read", |h| h.work(0).dead_host().wait(30_000).feed("f").fetch(5..6), &[]),
        ("always slow", |h| h.work(20_000).dead_host().wait(30_000).write("f", -1, true), &[]),
        (
            "busy with the backlog",
            |h| {
                h.work(0)
                    .fault(FaultScope::AllBrokers, Some(900))
                    .feed("f")
                    .feed("g")
                    .wait(900)
                    .fetch(5..6)
                    .wait(9_000)
                    .fetch(6..7)
            },
            &[],
        ),
        ("no fault", |h| write_old(h.work(0).wait(30_000)), &[]),
        (
            "outage",
            |h| write_old(h.work(0).fault(FaultScope::AllBrokers, Some(10_000)).wait(10_500)),
            &[],
        ),
        (
            "open input",
            |h| h.work(0).begin(IN, "f").dead_host().wait(9_000).marker(IN, true).fetch(5..7),
            &[],
        ),
    ]);
}

#[test]
fn check_07_only_a_black_hole_is_reported_as_a_silent_broker() {
    for (scope, is_silent) in [(FaultScope::BlackHole(1), true), (FaultScope::NotRunning(1), false)]
    {
        let mut history = History::new();
        history
            .work(0)
            .feed("f")
            .fault(scope, None)
            .wait(990)
            .fail_over(i64::MAX)
            .wait(4_990)
            .fetch(5..6);
        let cause = history.report().findings[0].cause.clone().unwrap_or_default();
        assert_eq!(cause.contains("the silent broker 1"), is_silent, "{cause}");
    }
}

#[test]
fn check_07_work_of_a_slow_reader_is_no_stall() {
    /// Each record needs 100 ms, and the last fetch has returned 60 of them.
    fn read_slowly(history: &mut History) -> &mut History {
        history.feed(&"a".repeat(100));
        for offset in 0..4 {
            history.fetch(offset..offset + 1).wait(90);
        }
        history.fetch(4..64)
    }
    fn read_other(history: &mut History, from: i64) -> &mut History {
        let fetch = SeenFetch { partition: OUT, from, to: from + 1, reads_committed: false };
        history.event(Some(BILLING), ClientAction::Fetch(fetch))
    }
    /// A reader of two partitions gets the backlog of one of them after an outage.
    fn read_backlog(history: &mut History) -> &mut History {
        read_other(history.work(0), 0).feed(&"a".repeat(100));
        history.fault(FaultScope::AllBrokers, Some(10_000)).wait(10_000).fetch(5..55)
    }
    check(&[
        ("busy", |h| read_slowly(h).dead_host().wait(5_000).fetch(64..65), &[]),
        (
            "longer than its work",
            |h| read_slowly(h).dead_host().wait(46_990).fetch(64..65),
            &[(Stalled, 30_000)],
        ),
        (
            "busy with another partition",
            |h| read_other(read_backlog(h).wait(5_000), 1).fetch(55..56),
            &[],
        ),
        (
            "its output has ended",
            |h| {
                read_other(read_backlog(h).write(&"a".repeat(50), -1, true).wait(5_000), 1)
                    .fetch(55..56)
            },
            &[(Stalled, 4_019)],
        ),
        (
            "done with the other partition",
            |h| read_other(read_backlog(h).fetch(55..56).wait(5_000), 1),
            &[(Stalled, 5_029)],
        ),
    ]);
}

#[test]
fn check_08_left_open_spares_what_a_fault_has_caused() {
    check(&[
        ("no close", |h| h.member(true).end(), &[(LeftOpen, 45_000)]),
        ("expired", |h| h.member(true).wait(46_000), &[(LeftOpen, 45_000)]),
        ("left, static or killed", |h| h.member(false).end(), &[]),
        ("joined again", |h| h.member(true).member(false).end(), &[]),
        ("between two connections", |h| h.member(true), &[]),
        (
            "expired in a fault",
            |h| h.member(true).fault(FaultScope::AllBrokers, Some(50_000)).wait(60_000).end(),
            &[],
        ),
        ("open at the end", |h| h.begin(OUT, "a").wait(100).end(), &[(LeftOpen, 100)]),
        (
            "timed out",
            |h| h.begin(OUT, "a").crash().wait(59_800).marker(OUT, false),
            &[(LeftOpen, 60_000)],
        ),
        ("in progress", |h| h.begin(OUT, "a").wait(100), &[]),
        ("aborted by its successor", |h| h.begin(OUT, "a").crash().marker(OUT, false), &[]),
        (
            "cut",
            |h| h.begin(OUT, "a").fault(FaultScope::Client("billing".to_owned()), None).wait(9_000),
            &[],
        ),
        (
            "marker on its way",
            |h| {
                h.begin(OUT, "a")
                    .event(Some(BILLING), ClientAction::EndTransaction { producer_id: 7 })
                    .end()
            },
            &[],
        ),
    ]);
}

#[test]
fn check_09_verdict_passes_only_with_all_evidence() {
    let verdict = |change: fn(&mut History)| {
        let mut history = History::new();
        change(history.work(0));
        history.report().verdict
    };
    assert_eq!(verdict(|_| {}), Verdict::Passed);
    assert_eq!(verdict(|h| h.0.journal.dropped = 1), Verdict::Incomplete);
    assert_eq!(
        verdict(|h| _ = h.write("f", 1, true).fail_over(6).delete_before(OUT, 6)),
        Verdict::Incomplete
    );
    assert_eq!(verdict(|h| _ = h.expect_keys().delete_before(OUT, 2)), Verdict::Incomplete);
    assert_eq!(verdict(|h| h.0.scenarios.push(played(Some("no traffic")))), Verdict::NotTested);
    assert_eq!(History::new().report().findings[0].kind, NotTested);
}

#[test]
fn check_09_limits_decide_whether_twice_and_stalled_fail() {
    let mut history = History::new();
    history
        .work(0)
        .write("f", 1, false)
        .write("f", 1, true)
        .feed("f")
        .dead_host()
        .wait(4_990)
        .fetch(5..6);
    let mut verdict = |is_exactly_once, max_stall: Option<u64>| {
        history.0.expected.is_exactly_once = is_exactly_once;
        history.0.expected.max_stall = max_stall.map(Duration::from_secs);
        history.report().verdict
    };
    let verdicts = [
        verdict(false, None),
        verdict(false, Some(5)),
        verdict(false, Some(4)),
        verdict(true, None),
    ];
    assert_eq!(verdicts, [Verdict::Slow, Verdict::Slow, Verdict::Failed, Verdict::Failed]);
}

fn played(not_tested: Option<&str>) -> PlayedScenario {
    let not_tested = not_tested.map(str::to_owned);
    PlayedScenario {
        scenario: Scenario::Outage,
        seed: 1,
        from_ms: 0,
        to_ms: 0,
        program_started_ms: None,
        not_tested,
        stalled_client: None,
    }
}
