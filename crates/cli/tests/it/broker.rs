//! `milena broker`, even after it was killed.

use std::io::Write as _;
use std::net::TcpListener;
use std::process::Command;
use std::{fs, thread};

use rustix::process::Signal;

use crate::support::{Sandbox, earthquake_lines, words};

/// The number at the start of the totals.
fn acknowledged(totals: &str) -> usize {
    let count = totals.split(' ').next().unwrap().replace(',', "");
    count.parse().unwrap_or_else(|_| panic!("{totals}"))
}

#[test]
fn stopped_broker_releases_its_data_directory() {
    let sandbox = Sandbox::new();
    for signal in [Signal::INT, Signal::TERM, Signal::HUP] {
        let (broker, bootstrap) = sandbox.broker("0");
        sandbox.run_with(&["produce", "-b", &bootstrap, "-t", "t"], "a\n").ok();
        broker.signal(signal);
        assert!(broker.finish().status.success());
        assert!(sandbox.data().join("logs/.kafka_cleanshutdown").exists(), "nothing to recover");
    }
    assert_eq!(sandbox.ok(&["consume", "-t", "t", "-e"]), "a\na\na\n");
}

#[test]
fn ipv6_address_is_printed_in_the_format_of_b() {
    if TcpListener::bind("[::1]:0").is_err() {
        return;
    }
    for host in ["::1", "[::1]"] {
        let sandbox = Sandbox::new();
        let mut broker = sandbox.start(&["broker", "--host", host, "--port", "0"]);
        let bootstrap = broker.first_line();
        assert!(bootstrap.starts_with("[::1]:"), "{bootstrap}");
        sandbox.run_with(&["produce", "-b", &bootstrap, "-t", "t"], "a\n").ok();
        assert_eq!(
            sandbox.ok(&["consume", "-t", "t", "-e"]),
            "a\n",
            "joined by its data directory"
        );
    }
}

/// The start is blocked, because a file that the broker reads is a pipe without a writer.
#[test]
fn broker_that_is_still_starting_ends_on_sigterm() {
    let sandbox = Sandbox::new();
    fs::create_dir_all(sandbox.data()).unwrap();
    assert!(
        Command::new("mkfifo")
            .arg(sandbox.data().join("controller.json"))
            .status()
            .unwrap()
            .success()
    );
    let broker = sandbox.start(&["broker", "--port", "0"]);
    while !sandbox.data().join(".lock").exists() {
        thread::yield_now();
    }
    broker.signal(Signal::TERM);
    assert_eq!(broker.finish().status.code(), Some(0), "the same exit as a running broker");
}

#[cfg(target_os = "linux")]
#[test]
fn broker_started_with_nohup_ignores_sighup() {
    let sandbox = Sandbox::new();
    let mut broker = sandbox.start_with_nohup(&["broker", "--port", "0"]);
    let bootstrap = broker.first_line();
    broker.signal(Signal::HUP);
    sandbox.run_with(&["produce", "-b", &bootstrap, "-t", "t"], "a\n").ok();
    broker.signal(Signal::TERM);
    assert!(broker.finish().status.success());
    assert_eq!(sandbox.ok(&["consume", "-t", "t", "-e"]), "a\n");
}

#[test]
fn acknowledged_records_survive_a_killed_broker_process() {
    let sandbox = Sandbox::new();
    let lines = earthquake_lines();
    let (broker, bootstrap) = sandbox.broker("0");
    sandbox.ok(&["topics", "create", "-t", "quakes"]);
    let port = bootstrap.rsplit_once(':').unwrap().1.to_owned();
    let mut producer =
        sandbox.start(&["produce", "-b", &bootstrap, "-t", "quakes", "--json-key", "net"]);
    let mut stdin = producer.stdin();
    let (before, after) = lines.split_at(900);
    for line in before {
        writeln!(stdin, "{line}").unwrap();
    }
    // Some records are written, the others are in flight.
    sandbox.ok(&["consume", "-b", &bootstrap, "-t", "quakes", "-c", "100"]);
    broker.kill();
    for line in after {
        writeln!(stdin, "{line}").unwrap();
    }
    drop(stdin);
    let (_broker, again) = sandbox.broker(&port);
    assert_eq!(again, bootstrap);
    let totals = producer.finish().ok();
    assert_eq!(acknowledged(&totals), lines.len(), "{totals}");
    let back = sandbox.ok(&["consume", "-b", &bootstrap, "-t", "quakes", "-e"]);
    // With one partition and idempotence every record must exist once and in order.
    assert!(back.lines().eq(lines.iter()), "{} of {} lines", back.lines().count(), lines.len());
}

#[test]
fn acknowledged_records_are_readable_after_a_broker_kill() {
    let sandbox = Sandbox::new();
    let lines = earthquake_lines();
    let (broker, bootstrap) = sandbox.broker("0");
    sandbox.ok(&["topics", "create", "-t", "quakes"]);
    let mut producer = sandbox.start(&[
        "produce",
        "-b",
        &bootstrap,
        "-t",
        "quakes",
        "-X",
        "request.timeout.ms=3000",
        "-X",
        "delivery.timeout.ms=5000",
        "-X",
        "max.block.ms=5000",
        "--rate",
        "1000",
    ]);
    let mut stdin = producer.stdin();
    // The second part follows the kill, so that the producer cannot finish before it.
    let (first, second) = lines.split_at(1_000);
    writeln!(stdin, "{}", first.join("\n")).unwrap();
    sandbox.ok(&["consume", "-b", &bootstrap, "-t", "quakes", "-c", "400"]);
    broker.kill();
    // Ignore the error: the producer may have given up already.
    _ = writeln!(stdin, "{}", second.join("\n"));
    drop(stdin);
    let end = producer.finish();
    assert_eq!(end.status.code(), Some(1), "{}", end.stderr);
    let totals = String::from_utf8(end.stdout).unwrap();
    let acknowledged = acknowledged(&totals);
    assert!((300..lines.len()).contains(&acknowledged), "{totals}");
    assert!(end.stderr.contains("records failed, the first in line "), "{}", end.stderr);

    let back = sandbox.ok(&["consume", "-t", "quakes", "-e"]);
    let back: Vec<&str> = back.lines().collect();
    assert!(back.len() >= acknowledged, "{} there, {acknowledged} acknowledged", back.len());
    assert!(
        back[..acknowledged].iter().eq(lines[..acknowledged].iter()),
        "the records differ from the acknowledged ones"
    );
}

#[test]
fn truncation_during_recovery_is_logged() {
    let sandbox = Sandbox::new();
    sandbox.run_with(&["produce", "-t", "t"], "a\nb\n").ok();
    // Simulate a kill and a changed bit on the disk.
    std::fs::remove_file(sandbox.data().join("logs/.kafka_cleanshutdown")).unwrap();
    let log = sandbox.data().join("logs/t-0/00000000000000000000.log");
    let mut bytes = std::fs::read(&log).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    std::fs::write(&log, bytes).unwrap();
    let found = sandbox.run(&["consume", "-t", "t", "-e"]);
    assert!(found.status.success() && found.stdout.is_empty(), "{found:?}");
    assert!(
        found.stderr.contains("00000000000000000000.log") && found.stderr.contains("checksum"),
        "{found:?}"
    );
}

#[test]
fn metrics_09_page_has_the_metrics_of_all_brokers() {
    for (more, last_broker) in [(&[][..], 1), (&["--brokers", "2"], 2)] {
        let sandbox = Sandbox::new();
        let mut broker =
            sandbox.start(&[&["broker", "--port", "0", "--metrics", "0"], more].concat());
        let announcement = broker.first_error();
        let bootstrap = broker.first_line();
        sandbox.run_with(&["produce", "-b", &bootstrap, "-t", "t"], "a\nb\n").ok();
        let connect =
            || std::net::TcpStream::connect(announcement.split('/').nth(2).unwrap()).unwrap();
        let _idle_sockets: Vec<_> = std::iter::repeat_with(connect).take(40).collect();
        let [page, refusal] = ["localhost", "example.com"].map(|host| {
            let mut stream = connect();
            write!(stream, "GET /metrics HTTP/1.1\r\nHost: {host}\r\n\r\n").unwrap();
            std::io::read_to_string(stream).unwrap()
        });
        assert!(refusal.starts_with("HTTP/1.1 421"), "{refusal}");
        let records = page
            .lines()
            .find(|line| line.starts_with("kafka_server_brokertopicmetrics_messagesin_total"));
        assert!(records.is_some_and(|line| line.ends_with("topic=\"t\"} 2")), "{page}");
        assert!(
            page.contains(&format!(
                "kafka_server_replicamanager_leadercount{{broker=\"{last_broker}\"}}"
            )),
            "{page}"
        );
    }
}

/// Runs `milena broker` with these options until it is ready. Returns its settings.
fn settings_of_a_start(sandbox: &Sandbox, options: &str) -> String {
    let mut broker = sandbox.start(&words(format!("broker --port 0 {options}").trim_end()));
    broker.first_line();
    let settings = broker_settings(sandbox);
    broker.signal(Signal::TERM);
    broker.finish().ok();
    settings
}

/// Returns the settings of broker 1, with single spaces between the columns.
fn broker_settings(sandbox: &Sandbox) -> String {
    sandbox
        .ok(&words("configs describe --broker 1 --all"))
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ")
}

#[track_caller]
fn assert_settings(settings: &str, expected: &[&str]) {
    for setting in expected {
        assert!(
            settings.contains(&format!(" {} ", setting.replace('=', " "))),
            "{setting} in {settings}"
        );
    }
}

#[test]
fn command_01_other_commands_use_the_retention_of_the_directory() {
    let sandbox = Sandbox::new();
    let kept = [
        "log.cleanup.policy=compact",
        "log.cleaner.delete.retention.ms=999999999",
        "log.cleaner.min.compaction.lag.ms=999999999",
        "log.retention.bytes=999999999",
        "offsets.retention.minutes=999999",
    ];
    settings_of_a_start(&sandbox, &format!("-X log.retention.hours=-1 -X {}", kept.join(" -X ")));
    assert_settings(&broker_settings(&sandbox), &[&kept[..], &["log.retention.ms=-1"]].concat());
    // A default that the user names replaces the remembered value.
    settings_of_a_start(&sandbox, "-X log.retention.hours=168");
    assert_settings(
        &broker_settings(&sandbox),
        &[&kept[..], &["log.retention.ms=604800000"]].concat(),
    );
}

#[test]
fn command_01_cluster_remembers_its_retention() {
    let sandbox = Sandbox::new();
    settings_of_a_start(&sandbox, "--brokers 1 -X log.retention.ms=-1");
    assert_settings(&settings_of_a_start(&sandbox, ""), &["log.retention.ms=-1"]);
}

#[test]
fn command_02_directory_with_unknown_retention_keeps_everything() {
    let sandbox = Sandbox::new();
    sandbox.ok(&words("topics create -t t"));
    // The user may move a damaged file away, as its error message advises.
    let _ = fs::remove_file(sandbox.data().join("retention.json"));
    let settings = settings_of_a_start(&sandbox, "-X log.retention.check.interval.ms=1000");
    assert_settings(&settings, &["log.retention.ms=-1", "offsets.retention.minutes=2147483647"]);
    assert!(sandbox.run(&words("topics list")).error(0).contains("-X log.retention.hours=168"));
    settings_of_a_start(&sandbox, "-X log.retention.hours=1");
    assert_settings(
        &broker_settings(&sandbox),
        &["log.retention.ms=3600000", "offsets.retention.minutes=10080"],
    );
}

/// Returns the name and the number of partitions of each topic, and the number of replicas of its
/// first partition.
fn topics_at(sandbox: &Sandbox, bootstrap: &str) -> Vec<(String, usize, usize)> {
    let metadata = sandbox.ok(&["metadata", "--json", "-b", bootstrap]);
    let metadata: serde_json::Value = serde_json::from_str(&metadata).unwrap();
    let length = |list: &serde_json::Value| list.as_array().unwrap().len();
    let describe = |topic: &serde_json::Value| {
        let partitions = &topic["partitions"];
        (
            topic["topic"].as_str().unwrap().to_owned(),
            length(partitions),
            length(&partitions[0]["replicas"]),
        )
    };
    metadata["topics"].as_array().unwrap().iter().map(describe).collect()
}

#[test]
fn cluster_03_topics_exist_when_the_address_is_printed() {
    let sandbox = Sandbox::new();
    // The second start finds the topics.
    for _ in 0..2 {
        let mut broker =
            sandbox.start(&words("broker --port 0 --topic a:3 --topic b -X num.partitions=2"));
        let topics = topics_at(&sandbox, &broker.first_line());
        assert_eq!(topics, [("a".to_owned(), 3, 1), ("b".to_owned(), 2, 1)]);
        broker.signal(Signal::TERM);
        broker.finish().ok();
    }
    let refused = sandbox.run(&words("broker --port 0 --topic c:1:2"));
    assert_eq!((refused.status.code(), refused.stdout.len()), (Some(2), 0));
    assert!(
        refused.stderr.contains("cannot create --topic c: INVALID_REPLICATION_FACTOR"),
        "{refused:?}"
    );
}

#[test]
fn cluster_07_cluster_in_memory_writes_no_file() {
    let sandbox = Sandbox::new();
    let mut cluster =
        sandbox.start(&words("broker --memory --brokers 2 --port 0 --topic a:3:1 --topic b"));
    let topics = topics_at(&sandbox, &cluster.first_line());
    assert_eq!(topics, [("a".to_owned(), 3, 1), ("b".to_owned(), 1, 2)]);
    cluster.signal(Signal::TERM);
    cluster.finish().ok();
    assert_eq!(fs::read_dir(sandbox.data().parent().unwrap()).unwrap().count(), 0);
}
