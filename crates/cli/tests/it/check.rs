//! `milena check`, with `milena` itself as the program.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::time::Duration;

use milena::consumer::OffsetReset;
use milena::{Consumer, Producer, Record};
use milena_broker::internal::Program;
use milena_broker::scenario::Scenario;
use milena_broker::{EmbeddedCluster, NewRecord};
use rustix::process::{Pid, Signal, test_kill_process};
use serde_json::Value;
use tokio::sync::Notify;

use crate::support::{Finished, Sandbox, words};

const MILENA: &str = env!("CARGO_BIN_EXE_milena");

/// Runs `milena check` with a shell script, in which `$0` is `milena`.
fn check(sandbox: &Sandbox, options: &str, script: &str) -> (Finished, String) {
    let finished = sandbox
        .run(&[&["check"], &words(options)[..], &["--", "sh", "-c", script, MILENA]].concat());
    let text = String::from_utf8_lossy(&finished.stdout).into_owned();
    (finished, text)
}

/// An at-least-once service that appends the values of `t` to the file `rows`.
const APPEND_ROWS: &str =
    "exec \"$0\" -b {bootstrap} consume -t t -g g -X auto.commit.interval.ms=100 >> rows";

fn check_rows(sandbox: &Sandbox, options: &[&str]) -> (Option<i32>, String) {
    sandbox.file("lines", (0..100).map(|number| format!("row-{number}\n")).collect::<String>());
    let common = words(
        "check --topic t:1 --feed t=lines --rate 1000 --scenario crash-before-commit --seed 7",
    );
    let finished =
        sandbox.run(&[&common[..], options, &["--", "sh", "-c", APPEND_ROWS, MILENA]].concat());
    (
        finished.status.code(),
        String::from_utf8_lossy(&finished.stdout).into_owned() + &finished.stderr,
    )
}

#[test]
fn check_16_rows_that_a_crash_repeats_fail_the_check() {
    let sandbox = Sandbox::new();
    let options = [
        "--reset",
        "rm -f rows",
        "--observe",
        "cat rows",
        "--json=report.json",
        "--html=report.html",
    ];
    let (code, text) = check_rows(&sandbox, &options);
    assert_eq!(code, Some(1), "{text}");
    let read = |name| std::fs::read_to_string(sandbox.data().with_file_name(name)).unwrap();
    for expected in [
        "100 records in; out: 100 observed lines.",
        "Duplicate observed lines",
        "The cluster ended a session",
        "--scenario crash-before-commit --seed 7 -- sh",
    ] {
        assert!(
            text.contains(expected) && read("report.html").contains(expected),
            "{expected}: {text}"
        );
    }
    let json: Value = serde_json::from_str(&read("report.json")).unwrap();
    assert!(
        json["runs"][1]["duplicates"].as_u64() > Some(0) && json["runs"][1]["missing"] == 0,
        "{text}"
    );
}

#[test]
fn check_56_pass_says_in_each_report_that_the_observed_writes_were_not_held() {
    let sandbox = Sandbox::new();
    let reports = words("--json=report.json --html=report.html --junit=report.xml");
    let scripts = ["--reset", ": > rows", "--observe", "sort -u rows"];
    let (code, text) = check_rows(&sandbox, &[&reports[..], &scripts].concat());
    assert_eq!(code, Some(0), "{text}");

    let read = |name| std::fs::read_to_string(sandbox.data().with_file_name(name)).unwrap();
    for report in [&text, &read("report.json"), &read("report.html"), &read("report.xml")] {
        assert!(!report.contains("ended a session"), "{report}");
        for expected in ["too early is found only by chance", "add --dependency NAME=HOST:PORT"] {
            assert!(report.contains(expected), "{expected}: {report}");
        }
    }
    assert!(text.contains("{NAME}.\nVerdict: passed, with a warning."), "{text}");
}

/// The confirmation has the same additional record as the run with the fault, and its program
/// saves what the check has said until then.
#[test]
fn check_52_suspected_failure_is_shown_before_the_run_that_decides_it() {
    let sandbox = Sandbox::new();
    let service = r#"
        case $MILENA_SCENARIO in *-confirmation) cp errors errors-before;; esac
        case $MILENA_SCENARIO in *-steady|*-backlog) seq 10;; *) seq 11;; esac |
            milena -b "$KAFKA_BOOTSTRAP_SERVERS" produce -t t"#;
    sandbox.file("service.sh", service);

    let script = "milena check --topic t:1 --scenario crash-after-write -- sh service.sh 2>errors";
    let finished = sandbox.run_script(script, &[]);
    assert_eq!(finished.status.code(), Some(3), "{finished:?}");
    let errors = std::fs::read_to_string(sandbox.data().with_file_name("errors-before")).unwrap();
    assert!(errors.contains("(unconfirmed): Unexpected records in t: "), "{errors}");
}

#[test]
fn check_16_forgotten_reset_is_undecided() {
    let (code, text) = check_rows(&Sandbox::new(), &["--observe", "sort -u rows"]);
    assert!(code == Some(3) && text.contains("Use --reset"), "{text}");
}

/// Starts a dependency that takes one line on each connection, and returns its address. It stores
/// the line, unless that is `list` or `clear`.
fn start_store() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        let mut rows = String::new();
        for mut stream in listener.incoming().flatten() {
            let mut line = String::new();
            BufReader::new(&stream).read_line(&mut line).ok();
            match line.as_str() {
                "list\n" => _ = stream.write_all(rows.as_bytes()),
                "clear\n" => rows.clear(),
                _ => rows += &line,
            }
            stream.write_all(b"\n").ok();
        }
    });
    address
}

/// The service stores each row, and tries again if it gets no response.
#[test]
fn check_33_retry_that_is_not_idempotent_fails_at_its_step() {
    let sandbox = Sandbox::new();
    sandbox.file("lines", (0..30).map(|number| format!("row-{number}\n")).collect::<String>());
    sandbox.file("call", "exec 3<>/dev/tcp/$STORE; echo $1 >&3; cat <&3");
    let service = "\"$0\" -b {bootstrap} consume -t t -g g -X auto.commit.interval.ms=100 | while \
        read row; do until { echo $row >&3 && read <&3; } 3<>/dev/tcp/$STORE; do :; done; done";
    let options = format!(
        "check --topic t:1 --feed t=lines --rate 1000 --scenario dependency-loses-response \
         --dependency db={} --set-env STORE={{db.host}}/{{db.port}}",
        start_store()
    );
    let scripts = [
        "--reset",
        "bash call clear",
        "--observe",
        "bash call list",
        "--",
        "bash",
        "-c",
        service,
        MILENA,
    ];
    let finished = sandbox.run(&[&words(&options)[..], &scripts].concat());
    let text = String::from_utf8_lossy(&finished.stdout).into_owned() + &finished.stderr;
    assert_eq!(finished.status.code(), Some(1), "{text}");
    assert!(
        text.contains("The damage happens when the response to step 1 at db is lost."),
        "{text}"
    );
    assert!(
        finished.stderr.contains("dependency-loses-response has FAILED: Duplicate observed lines"),
        "{text}"
    );
    assert!(!text.contains("only by chance"), "{text}");
}

#[test]
fn check_31_dependency_that_the_program_bypasses_is_undecided() {
    let script = "seq 10 | \"$0\" -b {bootstrap} produce -t t";
    let (finished, text) =
        check(&Sandbox::new(), "--topic t:1 --dependency db=localhost:1 --set-env DB={db}", script);
    assert!(
        finished.status.code() == Some(3) && text.contains("sent nothing to the dependency db"),
        "{text}"
    );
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
            played = cluster.play(Scenario::ClientCrashes, "t") => {
                assert_eq!(played?.not_tested, None);
            }
        }
        let group = cluster.wait_for_group("g").members(1).caught_up().await?;
        assert_eq!(group.members[0].partitions.len(), 2);
        cluster.report().await?.assert_clean();
        anyhow::Ok(())
    };
    // The cut member may end with an error.
    let members =
        async { tokio::join!(read_and_commit(&cluster, "a"), read_and_commit(&cluster, "b")) };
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

    fn request_timeout(&self) -> Duration {
        Duration::from_secs(90)
    }

    fn is_done(&self) -> bool {
        false
    }
}

/// The scenarios that have no test of their own.
#[tokio::test]
#[ignore = "second tier: it is slow"]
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
            (Scenario::DeadBootstrapHost, "drop all packets of broker 1"),
            (Scenario::DeadHost, "drop all packets"),
            (Scenario::RollingRestart, "stop broker 3"),
            (Scenario::StaleMetadata, "stale metadata"),
            (Scenario::CoordinatorDies, "drop each offset commit"),
            (Scenario::Outage, "kill broker 3"),
        ] {
            let play = cluster.play(scenario, "t").program(&signal);
            let played =
                if scenario == Scenario::Outage { play.hold(Duration::ZERO) } else { play }.await?;
            let report = cluster.report().await?;
            report.assert_clean();
            let mut faults =
                report.timeline.faults.iter().filter(|span| span.from_ms >= played.from_ms);
            assert!(
                faults.clone().all(|span| span.to_ms.is_some()),
                "{scenario}: {:?}",
                report.timeline.faults
            );
            assert!(
                faults.any(|span| span.description.starts_with(fault)),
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
fn check_16_program_creates_its_topic_beside_a_dead_host() {
    let script = "\"$0\" -b {bootstrap} topics create t -p 1 -r 3 || exit 9; \
                  seq 10 | \"$0\" -b {bootstrap} produce -t t";
    let (finished, text) = check(&Sandbox::new(), "--scenario dead-bootstrap-host", script);
    assert_eq!(finished.status.code(), Some(0), "{text}{}", finished.stderr);
}

/// The producer finishes as soon as it is restarted, so the second round of the crash needs a run
/// of its own.
#[test]
fn check_16_round_that_meets_no_request_is_played_in_a_new_run() {
    let script = "seq 100 | \"$0\" -b {bootstrap} produce -t t";
    let (finished, text) =
        check(&Sandbox::new(), "--topic t:1 --scenario crash-after-write", script);
    assert!(finished.status.success() && text.contains("passed (played 2 times)"), "{text}");
}

/// `crash-after-write` has one round for each topic that it disturbs.
#[test]
fn check_27_options_of_the_comparison_spare_no_topic() {
    let script = "for t in a b c; do seq 10 | \"$0\" -b {bootstrap} produce -t $t; done";
    let options = "--topic a:1 --topic b:1 --topic c:1 --ignore-topic b --dead-letter-topic c \
        --scenario crash-after-write";
    let (finished, text) = check(&Sandbox::new(), options, script);
    assert!(finished.status.success() && text.contains("passed (played 3 times)"), "{text}");
    assert!(
        text.contains("Not compared: the topic b; ") && text.contains("Not tried: shutdowns; "),
        "{text}"
    );
}

/// Only the runs without faults write to `beats`, whose round comes before that of `t`.
#[test]
fn check_54_ignored_topic_without_a_write_is_skipped_and_later_rounds_are_played() {
    let script = "case {scenario} in reference*) echo 1 | \"$0\" -b {bootstrap} produce -t beats;; \
        esac; seq 10 | \"$0\" -b {bootstrap} produce -t t";
    let options = "--topic beats:1 --topic t:1 --ignore-topic beats --scenario crash-after-write";
    let (finished, text) = check(&Sandbox::new(), options, script);

    assert!(finished.status.success(), "{text}");
    for expected in [
        "passed (played once)",
        "Rounds not played: 1 of 2",
        "ignored topic beats: its rounds of crash-after-write.",
    ] {
        assert!(text.contains(expected), "{expected}: {text}");
    }
}

/// The result of this program is a file, and only the runs without faults write to `beats`.
#[test]
fn check_54_fault_without_any_played_round_does_not_pass() {
    let sandbox = Sandbox::new();
    let service = r#"
        case $MILENA_SCENARIO in
            reference*) echo 1 | milena -b "$KAFKA_BOOTSTRAP_SERVERS" produce -t beats
        esac
        seq 10 > rows"#;
    sandbox.file("service.sh", service);

    let script = "milena check --topic beats:1 --ignore-topic beats --reset ': > rows' --observe \
        'cat rows' --scenario refused-writes -- sh service.sh";
    let finished = sandbox.run_script(script, &[]);
    let text = String::from_utf8_lossy(&finished.stdout);
    assert!(finished.status.code() == Some(3) && text.contains("does not apply"), "{text}");
}

#[test]
fn check_17_program_that_does_not_work_never_passes() {
    let cases = [
        (
            "-j 1",
            "echo no config; exit 4",
            3,
            "exited 3 times before it began to work",
            "| no config",
        ),
        ("-j 1", "true", 3, "the program never connected. It gets", "undecided"),
        (
            "-j 1 --timeout 100ms",
            "trap '' TERM; sleep 600",
            3,
            "the program never connected. If it needs more than 100ms to start, raise --timeout.",
            "undecided",
        ),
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
        ("check --compare a=b -- true", 2, "TOPIC=latest"),
        ("check --break true -- true", 2, "--break and --repair need each other"),
        ("check --id-field id -- true", 2, "--feed"),
        ("check -j 2 --observe true -- true", 2, "cannot share a database"),
        ("check --dependency db=h:1 -- true", 2, "cannot find the proxy for db"),
        (
            "check --dependency db=h:1 --dependency db=h:2 -- true {db}",
            2,
            "two dependencies have the name db",
        ),
        ("check --dependency db=localhost:1 --dependency-port db=1 -- true", 2, "on another port"),
        ("check --dependency-port db=1 -- true", 2, "add --dependency db=HOST:PORT"),
        ("check --feed t=lines", 2, "name it after `--`"),
        ("check -- docker run billing", 2, "add --container"),
        ("check --container -- docker run billing", 2, "--name {container}"),
        ("check --container -- ./start {container}", 2, "--container=docker"),
        ("check --container=./missing -- ./start {container}", 2, "`./missing` does not work"),
        ("check -- true {ca-file}", 2, "{ca-file} needs --secured"),
        ("check --drive ./missing -- sleep 600", 2, "--drive failed"),
        ("check --set-env DB -- true", 2, "NAME=VALUE"),
        ("check --json no/report.json -- true", 2, "a directory that exists"),
        ("check -j 1 --topic t:1:4 -- true", 2, "cannot create topic t"),
        ("check -j 1 -- ./missing", 2, "cannot start `./missing`"),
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
    let mut lines = BufReader::new(std::fs::File::open(pipe).unwrap()).lines();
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
    let running = sandbox
        .start(&[&words("check -j 1 --feed t=lines -- sh -c")[..], &[script, MILENA]].concat());
    let mut lines = BufReader::new(std::fs::File::open(pipe).unwrap()).lines();
    assert_eq!(lines.next().unwrap().unwrap(), "line");
    running.signal(Signal::KILL);
    assert!(lines.next().is_none(), "the pipe ends when the shell and its children have ended");
}

#[test]
fn check_49_dependency_is_repaired_after_an_interrupt_and_after_a_kill() {
    for signal in [Signal::INT, Signal::KILL] {
        let sandbox = Sandbox::new();
        sandbox.run_script("mkfifo broken repaired", &[]).ok();
        let read = |pipe| std::fs::read_to_string(sandbox.data().with_file_name(pipe)).unwrap();

        let program = "case {scenario} in reference*) seq 10 | \"$0\" -b {bootstrap} produce -t \
            t;; *) sleep 600;; esac";
        let scripts = [
            "--break",
            "echo > broken",
            "--repair",
            "echo {scenario} > repaired",
            "--",
            "sh",
            "-c",
            program,
            MILENA,
        ];
        let running = sandbox.start(
            &[&words("check --topic t:1 --scenario dependency-fails")[..], &scripts].concat(),
        );

        read("broken");
        running.signal(signal);
        assert_eq!(read("repaired"), "dependency-fails\n");
        running.finish();
    }
}

#[test]
fn check_42_error_of_observe_is_shown_although_its_pipeline_hides_it() {
    let script = "seq 10 | \"$0\" -b {bootstrap} produce -t t";
    let options = [
        "check",
        "--topic",
        "t:1",
        "--observe",
        "cat shop.db | sort",
        "--",
        "sh",
        "-c",
        script,
        MILENA,
    ];
    let finished = Sandbox::new().run(&options);
    let text = String::from_utf8_lossy(&finished.stdout);
    assert!(finished.status.code() == Some(3) && text.contains("cat: shop.db: "), "{text}");
}

/// In the run with the fault, the last row appears only after the check has stopped the service
/// with SIGTERM and restarted it.
#[test]
#[ignore = "second tier: it waits for --timeout twice"]
fn check_51_report_keeps_the_output_from_before_the_restart_that_cures_a_hang() {
    let sandbox = Sandbox::new();
    sandbox.file("lines", (0..100).map(|number| format!("row-{number}\n")).collect::<String>());
    let script = r#"
        case {scenario} in reference*) lost=none;; *) lost=row-99;; esac
        if [ -e {dir}/stopped ]; then
            seq 50; echo row-99 >> rows
        else
            trap 'echo still waiting for a lock; touch {dir}/stopped' TERM
        fi
        "$0" -b {bootstrap} consume -t t -g g -X auto.commit.interval.ms=100 | grep --line-buffered -vx $lost >> rows"#;
    let options = words(
        "check --topic t:1 --feed t=lines --rate 1000 --scenario crash-before-commit --timeout 15s",
    );
    let scripts =
        ["--reset", "rm -f rows", "--observe", "sort -u rows", "--", "sh", "-c", script, MILENA];

    let finished = sandbox.run(&[&options[..], &scripts].concat());
    let text = String::from_utf8_lossy(&finished.stdout);
    assert!(text.contains("| still waiting for a lock") && text.contains("| 50"), "{text}");
}

/// The reader stops fetching during the outage, like one that has a large batch in hand, and only
/// its program's output shows progress.
#[tokio::test]
#[ignore = "second tier: it outlasts the scenario's timeout"]
async fn check_07_reader_is_not_stuck_while_its_program_writes() -> anyhow::Result<()> {
    const TIMEOUT: Duration = Duration::from_secs(8);

    let cluster = EmbeddedCluster::builder().brokers(1).start().await?;
    cluster.create_topic("t", 1, 1).await?;
    cluster.create_topic("output", 1, 1).await?;
    let partition = milena::TopicPartition::new("t", 0);

    let program = async {
        let producer = Producer::builder(cluster.bootstrap()).build()?;
        let mut consumer = Consumer::builder(cluster.bootstrap()).build()?;
        consumer.assign([(partition.clone(), milena::consumer::StartAt::Beginning)])?;
        let mut pace = tokio::time::interval(Duration::from_millis(100));
        pace.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut read_while_up = async |consumer: &mut Consumer| {
            while cluster.produce("t", 0, &[NewRecord::default()]).await.is_ok() {
                _ = tokio::time::timeout(Duration::from_millis(100), consumer.poll()).await;
                pace.tick().await;
            }
        };
        let outage = async {
            let mut pace = tokio::time::interval(Duration::from_millis(10));
            while !cluster.running().is_empty() {
                pace.tick().await;
            }
        };
        tokio::select! {
            () = read_while_up(&mut consumer) => {}
            () = outage => {}
        }

        consumer.control().pause(&partition)?;
        let mut writes = tokio::time::interval(TIMEOUT / 40);
        writes.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        for _ in 0..60 {
            writes.tick().await;
            producer.send_and_wait(Record::to("output").value("v")).await?;
        }

        consumer.control().resume(&partition)?;
        read_while_up(&mut consumer).await;
        anyhow::Ok(())
    };

    tokio::select! {
        ended = program => panic!("the program has ended: {ended:?}"),
        played = cluster
            .play(Scenario::Outage, "t")
            .hold(Duration::from_secs(1))
            .timeout(TIMEOUT) =>
        {
            assert_eq!(played?.not_tested, None);
        }
    }
    Ok(())
}
