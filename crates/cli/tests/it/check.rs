//! `milena check`, with `milena` itself as the program.

use std::time::Duration;

use milena::Consumer;
use milena::consumer::OffsetReset;
use milena_broker::{EmbeddedCluster, NewRecord, Scenario};
use rustix::process::{Pid, Signal, test_kill_process};
use serde_json::Value;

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

/// The scenario of the library, without a program.
#[tokio::test]
async fn check_11_crash_leaves_the_partitions_to_the_other_member() -> anyhow::Result<()> {
    let cluster = EmbeddedCluster::builder().brokers(1).configure(|config| {
        config.groups.consumer.heartbeat_interval.min = Duration::from_millis(100);
        config.groups.consumer.heartbeat_interval.value = Duration::from_millis(100);
    });
    let cluster = cluster.start().await?;
    cluster.create_topic("t", 2, 1).await?;
    let member = async |id: &str| -> anyhow::Result<()> {
        let builder = Consumer::builder(cluster.bootstrap()).set("client.id", id).group("g");
        let mut consumer = builder.auto_offset_reset(OffsetReset::Earliest).build()?;
        consumer.subscribe(["t"])?;
        while let Some(records) = consumer.poll().await? {
            records.iter().for_each(drop);
            consumer.mark_handled();
            // A commit can fail in a rebalance. The next one has its offsets.
            consumer.commit().await.ok();
        }
        Ok(())
    };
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
    let members = async { tokio::join!(member("a"), member("b")) };
    tokio::select! {
        ended = members => panic!("both members have ended: {ended:?}"),
        tested = test => tested,
    }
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
