//! `milena check`, with `milena` itself as the program.

use std::time::Duration;

use milena::consumer::OffsetReset;
use milena::{Consumer, Producer, Record};
use milena_broker::scenario::{Program, Scenario};
use milena_broker::{EmbeddedCluster, NewRecord};
use rustix::process::{Pid, Signal, test_kill_process};
use serde_json::Value;
use tokio::sync::Notify;

use crate::support::{Finished, Sandbox, words};

const MILENA: &str = env!("CARGO_BIN_EXE_milena");

/// Runs `milena check` with a shell script, in which `$0` is `milena`.
fn check(sandbox: &Sandbox, options: &str, script: &str) -> (Finished, String) {
    let finished =
        sandbox.run(&[&["check"], &words(options)[..], &["--", "sh", "-c", script, MILENA]].concat());
    let text = String::from_utf8_lossy(&finished.stdout).into_owned();
    (finished, text)
}

#[test]
fn check_16_producer_with_acks_1_is_found_out() {
    let sandbox = Sandbox::new();
    let options =
        "--topic t:1 --scenario unreplicated-leader-dies --seed 7 --json report.json --html report.html";
    let script = "while echo x; do sleep 0.05; done | \"$0\" -b {bootstrap} produce -t t -X acks=1 -X enable.idempotence=false";
    let (finished, text) = check(&sandbox, options, script);
    assert_eq!(finished.status.code(), Some(1), "{text}{}", finished.stderr);
    assert!(
        text.starts_with("unreplicated-leader-dies   FAILED\n") && text.ends_with("--seed 7.\n"),
        "{text}"
    );
    let json: Value =
        serde_json::from_slice(&std::fs::read(sandbox.data().with_file_name("report.json")).unwrap())
            .unwrap();
    let finding = &json["runs"][0]["report"]["findings"][0];
    assert_eq!((&finding["kind"], &finding["evidence"][0]["topic"]), (&"lost".into(), &"t".into()), "{text}");
    let html = std::fs::read_to_string(sandbox.data().with_file_name("report.html")).unwrap();
    assert!(
        html.contains(finding["summary"].as_str().unwrap()) && html.contains(r#"class="fault""#),
        "{html}"
    );
}

#[test]
fn check_16_member_gets_its_feed_and_passes_a_rebalance() {
    let sandbox = Sandbox::new();
    sandbox.file("lines", "line\n".repeat(3_000));
    let options = "--feed t=lines --rate 10 --scenario rebalance --logs logs -X group.consumer.min.heartbeat.interval.ms=200 \
                   -X group.consumer.heartbeat.interval.ms=200";
    let (finished, text) =
        check(&sandbox, options, "exec \"$0\" -b \"$KAFKA_BOOTSTRAP_SERVERS\" consume -t t -g g");
    assert_eq!(finished.status.code(), Some(0), "{text}{}", finished.stderr);
    let log = std::fs::read_to_string(sandbox.data().with_file_name("logs/rebalance.log")).unwrap();
    assert!(log.lines().filter(|line| *line == "line").count() >= 3_000, "{text}");
}

/// Reads the topic `t` as a member of the group `g`.
async fn read_and_commit(cluster: &EmbeddedCluster, client_id: &str) -> anyhow::Result<()> {
    let builder = Consumer::builder(cluster.bootstrap()).set("client.id", client_id).group("g");
    let mut consumer = builder.auto_offset_reset(OffsetReset::Earliest).build()?;
    consumer.subscribe(["t"])?;
    while let Some(records) = consumer.poll().await? {
        records.iter().for_each(drop);
        consumer.mark_handled();
        // A commit can fail in a rebalance. The next one has its offsets.
        consumer.commit().await.ok();
    }
    Ok(())
}

/// The scenario of the library, without a program.
#[tokio::test]
async fn check_11_crash_leaves_the_partitions_to_the_other_member() -> anyhow::Result<()> {
    let cluster = EmbeddedCluster::builder().brokers(1).configure(|config| {
        config.groups.consumer.heartbeat_interval.min = Duration::from_millis(100);
        config.groups.consumer.heartbeat_interval.value = Duration::from_millis(100);
    });
    let cluster = cluster.start().await?;
    cluster.create_topic("t", 2, 1).await?;
    let feed = async {
        let mut pace = tokio::time::interval(Duration::from_millis(100));
        for partition in [0, 1].into_iter().cycle() {
            pace.tick().await;
            cluster.produce("t", partition, &[NewRecord::default()]).await?;
        }
        anyhow::Ok(())
    };
    let test = async {
        cluster.wait_for_group("g").members(2).await?;
        tokio::select! {
            fed = feed => fed?,
            played = cluster.play(Scenario::ClientCrashes, "t") => assert_eq!(played?.not_tested, None),
        }
        let group = cluster.wait_for_group("g").members(1).caught_up().await?;
        assert_eq!(group.members[0].partitions.len(), 2);
        cluster.report().await?.assert_clean();
        anyhow::Ok(())
    };
    // The cut member may end with an error.
    let members = async { tokio::join!(read_and_commit(&cluster, "a"), read_and_commit(&cluster, "b")) };
    tokio::select! {
        ended = members => panic!("both members have ended: {ended:?}"),
        tested = test => tested,
    }
}

/// Tells the test when a scenario wants its clients.
struct StartSignal(Notify);

impl Program for StartSignal {
    fn start(&self) {
        self.0.notify_one();
    }

    fn kill(&self) {
        unreachable!("only client-crashes kills");
    }

    fn is_done(&self) -> bool {
        false
    }
}

/// The scenarios that have no test of their own.
#[tokio::test]
async fn check_01_scenarios_play_their_faults_and_spare_a_sound_client() -> anyhow::Result<()> {
    let cluster = EmbeddedCluster::builder().set("min.insync.replicas", "2").start().await?;
    cluster.create_topic("t", 1, 3).await?;
    let signal = StartSignal(Notify::new());
    let write = async || -> anyhow::Result<()> {
        let producer = Producer::builder(cluster.bootstrap()).build()?;
        let mut pace = tokio::time::interval(Duration::from_millis(50));
        pace.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            pace.tick().await;
            producer.send(Record::to("t").value("v")).await?.await?;
        }
    };
    let clients = async {
        signal.0.notified().await;
        tokio::try_join!(write(), read_and_commit(&cluster, "reader"))
    };
    let test = async {
        for (scenario, fault) in [
            (Scenario::DeadBootstrapHost, "black hole 1"),
            (Scenario::DeadHost, "black hole"),
            (Scenario::RollingRestart, "stop 3"),
            (Scenario::StaleMetadata, "stale metadata"),
            (Scenario::CoordinatorDies, "intercept OffsetCommit"),
            (Scenario::Outage, "kill 3"),
        ] {
            let play = cluster.play(scenario, "t").program(&signal);
            let played = if scenario == Scenario::Outage { play.hold(Duration::ZERO) } else { play }.await?;
            let report = cluster.report().await?;
            report.assert_clean();
            let mut faults = report.timeline.faults.iter().filter(|span| span.from_ms >= played.from_ms);
            assert!(
                faults.clone().all(|span| span.to_ms.is_some()),
                "{scenario}: {:?}",
                report.timeline.faults
            );
            assert!(
                faults.any(|span| span.what.starts_with(fault)),
                "{scenario}: {:?}",
                report.timeline.faults
            );
            assert_eq!(cluster.running(), [1, 2, 3], "{scenario}");
            cluster.wait_for_group("g").await?;
        }
        anyhow::Ok(())
    };
    tokio::select! {
        ended = clients => panic!("a client has ended: {ended:?}"),
        tested = test => tested,
    }
}

#[test]
fn check_07_only_scenario_gets_a_start_for_comparison() {
    let sandbox = Sandbox::new();
    let script = "while echo x; do sleep 0.05; done | \"$0\" -b {bootstrap} produce -t t";
    let script = format!("echo start >> starts; {script}");
    let (finished, text) = check(&sandbox, "--topic t:1 --scenario dead-bootstrap-host", &script);
    assert_eq!(finished.status.code(), Some(0), "{text}{}", finished.stderr);
    assert!(!text.contains("is not known"), "{text}");
    assert_eq!(std::fs::read_to_string(sandbox.data().with_file_name("starts")).unwrap(), "start\nstart\n");
}

#[test]
fn check_16_program_creates_its_topic_beside_a_dead_host() {
    let script = "\"$0\" -b {bootstrap} topics create t -p 1 -r 3 || exit 9; \
                  while echo x; do sleep 0.05; done | \"$0\" -b {bootstrap} produce -t t";
    let (finished, text) = check(&Sandbox::new(), "--scenario dead-bootstrap-host", script);
    assert_eq!(finished.status.code(), Some(0), "{text}{}", finished.stderr);
}

#[test]
fn check_17_program_that_does_not_work_never_passes() {
    let cases = [
        ("-j 1", "echo no config; exit 4", 1, "The program failed (exit status: 4).", "| no config"),
        ("-j 1", "true", 3, "The program never connected.", "not tested"),
        ("-j 1 --timeout 100ms", "trap '' TERM; sleep 600", 3, "The program never connected.", "not tested"),
    ];
    for (options, script, code, first, second) in cases {
        let (finished, text) = check(&Sandbox::new(), options, script);
        assert_eq!(finished.status.code(), Some(code), "{script}: {text}{}", finished.stderr);
        assert!(text.contains(first) && text.contains(second), "{script}: {text}");
    }
}

#[test]
fn check_17_bad_command_line_says_what_is_wrong() {
    let cases = [
        ("check --scenario meteor -- true", 2, "dead-host"),
        ("check --feed t=missing -- true", 2, "cannot read missing"),
        ("check --expect-keys a:b -- true", 2, "add --feed a=FILE"),
        ("check --json no/report.json -- true", 2, "a directory that exists"),
        ("check -j 1 --topic t:1:4 -- true", 2, "cannot create topic t"),
        ("check -j 1 -- ./missing", 1, "cannot start `./missing`"),
    ];
    for (line, code, expected) in cases {
        let finished = Sandbox::new().run(&words(line));
        assert!(
            finished.status.code() == Some(code) && finished.stderr.contains(expected),
            "{line}: {finished:?}"
        );
    }
}

#[test]
fn check_18_interrupt_ends_the_whole_process_group() {
    let sandbox = Sandbox::new();
    let pipe = sandbox.data().with_file_name("pipe");
    assert!(std::process::Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    let script = "trap '' TERM INT; exec >pipe; sleep 600 & echo $$; wait";
    let running = sandbox.start(&["check", "-j", "1", "--", "sh", "-c", script]);
    let mut lines = std::io::BufRead::lines(std::io::BufReader::new(std::fs::File::open(pipe).unwrap()));
    let shell = Pid::from_raw(lines.next().unwrap().unwrap().parse().unwrap()).unwrap();
    running.signal(Signal::INT);
    assert_eq!(running.finish().status.code(), Some(130));
    assert!(lines.next().is_none(), "the pipe ends when the shell and its child have ended");
    assert!(test_kill_process(shell).is_err());
}

#[test]
fn check_18_kill_of_the_check_ends_the_whole_process_group() {
    let sandbox = Sandbox::new();
    let pipe = sandbox.data().with_file_name("pipe");
    assert!(std::process::Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    // The first record shows that the check has finished the start of the program.
    let script = "exec >pipe; sleep 600 & \"$0\" -b {bootstrap} consume -t t -c 1; wait";
    sandbox.file("lines", "line\n".repeat(3_000));
    let running =
        sandbox.start(&[&words("check -j 1 --feed t=lines -- sh -c")[..], &[script, MILENA]].concat());
    let mut lines = std::io::BufRead::lines(std::io::BufReader::new(std::fs::File::open(pipe).unwrap()));
    assert_eq!(lines.next().unwrap().unwrap(), "line");
    running.signal(Signal::KILL);
    assert!(lines.next().is_none(), "the pipe ends when the shell and its children have ended");
}
