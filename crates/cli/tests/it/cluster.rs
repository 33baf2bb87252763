//! `milena broker --brokers` and `milena cluster`.

use std::io::{ErrorKind, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use rustix::process::Signal;
use serde_json::Value;

use crate::support::{Sandbox, words};

fn status(sandbox: &Sandbox) -> Vec<Value> {
    let text = sandbox.ok(&["cluster", "status", "--json"]);
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// The leader of a topic with one partition.
fn leader(sandbox: &Sandbox, topic: &str) -> i64 {
    let text = sandbox.ok(&["metadata", "--json", "-t", topic]);
    let view: Value = serde_json::from_str(&text).unwrap();
    view["topics"][0]["partitions"][0]["leader"].as_i64().unwrap()
}

fn connect(broker: &Value) -> std::io::Result<TcpStream> {
    let address: SocketAddr = broker["address"].as_str().unwrap().parse().unwrap();
    // A running broker accepts immediately. A paused one does not accept for longer than the test
    // runs.
    TcpStream::connect_timeout(&address, Duration::from_millis(300))
}

#[test]
fn killed_leader_restarts_without_lost_records() {
    let sandbox = Sandbox::new();
    let (cluster, bootstrap) = sandbox.cluster();
    sandbox.ok(&["topics", "create", "-t", "t", "-r", "3", "-c", "min.insync.replicas=2"]);
    sandbox.run_with(&["produce", "-t", "t"], "before\n").ok();
    let killed = leader(&sandbox, "t");
    let mut watch = sandbox.start(&["metadata", "--watch", "--json", "-t", "t"]);
    let mut views = watch.lines().filter_map(|line| {
        let line: Value = serde_json::from_str(&line).unwrap();
        line["view"]["topics"][0]["partitions"][0]["leader"].as_i64()
    });
    assert_eq!(views.next(), Some(killed));
    let id = killed.to_string();
    sandbox.ok(&["cluster", "kill", &id]);
    let moved = views.find(|leader| *leader != killed);
    assert!(moved.is_some(), "--watch shows no leader move");
    watch.signal(Signal::INT);
    watch.finish().ok();

    let brokers = status(&sandbox);
    let dead = brokers.iter().find(|broker| broker["broker"] == killed).unwrap();
    assert_eq!((&dead["state"], &dead["leader_count"]), (&Value::from("down"), &Value::from(0)));
    assert_eq!(connect(dead).unwrap_err().kind(), ErrorKind::ConnectionRefused);
    sandbox.run_with(&["produce", "-t", "t"], "without it\n").ok();
    sandbox.ok(&["cluster", "restart", &id]);
    assert!(status(&sandbox).iter().all(|broker| broker["state"] == "running"));
    // Clients reach it at the same address.
    sandbox.run_with(&["produce", "-b", &bootstrap, "-t", "t"], "after\n").ok();
    assert_eq!(sandbox.ok(&["consume", "-t", "t", "-e"]), "before\nwithout it\nafter\n");
    cluster.signal(Signal::TERM);
    assert!(cluster.finish().status.success());
}

#[test]
fn acknowledged_records_survive_a_killed_cluster_process() {
    let sandbox = Sandbox::new();
    let (cluster, _) = sandbox.cluster();
    sandbox.ok(&["topics", "create", "-t", "t", "-r", "3"]);
    sandbox.run_with(&["produce", "-t", "t"], "a\nb\n").ok();
    cluster.kill();
    let gone = sandbox.run(&["cluster", "status"]).error(1);
    assert!(gone.contains("no cluster runs on") && !gone.contains("--brokers"), "{gone}");
    let gone = sandbox.run(&["consume", "-t", "t", "-e"]).error(1);
    assert!(
        gone.contains("the cluster of 3 brokers") && gone.contains("milena broker --data"),
        "{gone}"
    );
    // The number of brokers is stored.
    let mut cluster = sandbox.start(&["broker", "--port", "0"]);
    assert_eq!(cluster.first_line().split(',').count(), 3);
    assert_eq!(sandbox.ok(&["consume", "-t", "t", "-e"]), "a\nb\n");
    assert_eq!(status(&sandbox).len(), 3);
}

#[test]
fn faults_are_created_listed_and_healed() {
    let sandbox = Sandbox::new();
    let (_cluster, _) = sandbox.cluster();
    for fault in [
        &["black-hole", "2"][..],
        &["partition", "1", "2"],
        &["partition", "2", "3", "--one-way"],
        &["partition-clients", "2"],
        &["delay", "2", "5ms"],
        &["throttle", "2", "1000000"],
        &["disk-full", "2"],
        &["fsync-fails", "2"],
        &["slow-disk", "2", "1s"],
        &["clock-skew", "2", "-5000"],
        &["intercept", "produce", "error=NOT_ENOUGH_REPLICAS", "--broker", "2", "--times", "1"],
    ] {
        sandbox.ok(&[&["cluster"], fault].concat());
    }
    let brokers = status(&sandbox);
    let faults = |broker: &Value| broker["faults"].as_array().unwrap().len();
    assert_eq!(brokers.iter().map(faults).collect::<Vec<_>>(), [2, 12, 1], "{brokers:?}");
    let intercept = "intercepts Produce: respond with NOT_ENOUGH_REPLICAS (19) (1 more)";
    assert!(brokers[1]["faults"].to_string().contains(intercept), "{brokers:?}");
    // On other systems, a connection to a black hole succeeds and stays silent.
    if cfg!(target_os = "linux") {
        assert_eq!(connect(&brokers[1]).unwrap_err().kind(), ErrorKind::TimedOut);
    }
    let table = sandbox.ok(&["cluster", "status"]);
    assert!(table.contains("black hole") && table.contains("controller"), "{table}");
    sandbox.ok(&["cluster", "heal", "2"]);
    assert!(status(&sandbox).iter().all(|broker| faults(broker) == 0));
    connect(&brokers[1]).unwrap();
    sandbox.ok(&["cluster", "pause", "1"]);
    assert_eq!(status(&sandbox)[0]["state"], "paused");
    sandbox.ok(&["cluster", "resume", "1"]);
    sandbox.ok(&["cluster", "delay", "1", "3s"]);
    sandbox.ok(&["cluster", "heal"]);
    assert!(status(&sandbox).iter().all(|broker| faults(broker) == 0));
    sandbox.ok(&["cluster", "stop", "3"]);
    assert_eq!(status(&sandbox)[2]["state"], "down");
}

#[test]
fn fsync_fault_without_fsync_prints_a_hint() {
    let sandbox = Sandbox::new();
    let (cluster, _) = sandbox.cluster();
    let done = sandbox.run(&["cluster", "fsync-fails", "2"]);
    assert!(done.status.success(), "{done:?}");
    assert!(
        done.stderr.contains("--fsync os") && done.stderr.contains("--fsync every-batch"),
        "{done:?}"
    );
    cluster.signal(Signal::TERM);
    cluster.finish();
    let mut cluster = sandbox.start(&["broker", "--port", "0", "--fsync", "every-batch"]);
    cluster.first_line();
    let done = sandbox.run(&["cluster", "fsync-fails", "2"]);
    assert!(done.status.success() && done.problems().is_empty(), "{done:?}");
    sandbox.ok(&["cluster", "heal"]);
}

#[test]
fn cluster_without_live_brokers_is_named_during_the_wait() {
    let sandbox = Sandbox::new();
    let (_cluster, bootstrap) = sandbox.cluster();
    for broker in ["1", "2", "3"] {
        sandbox.ok(&["cluster", "kill", broker]);
    }
    for command in [&["topics", "list"][..], &["metadata"], &["consume", "-t", "t"]] {
        let output = sandbox.start(command).first_error();
        assert!(output.starts_with("milena: no broker has answered yet ("), "{output}");
        assert!(bootstrap.split(',').all(|address| output.contains(address)), "{output}");
    }
}

#[test]
fn silent_cluster_ends_the_command() {
    let sandbox = Sandbox::new();
    let (cluster, _) = sandbox.cluster();
    cluster.signal(Signal::STOP);
    let error = sandbox.run(&["cluster", "status", "--timeout", "300ms"]).error(1);
    assert!(error.contains("has not answered for 300ms") && error.contains("--timeout"), "{error}");
    cluster.signal(Signal::CONT);
    sandbox.ok(&["cluster", "--timeout", "300s", "status"]);
}

#[test]
fn impossible_cluster_commands_name_the_reason() {
    let sandbox = Sandbox::new();
    let error = sandbox.run(&["cluster", "kill", "1"]).error(1);
    assert!(error.contains("no cluster runs on") && error.contains("--brokers 3"), "{error}");
    let (cluster, _) = sandbox.cluster();
    let error = |args: &[&str]| sandbox.run(&[&["cluster"], args].concat()).error(1);
    assert!(error(&["kill", "9"]).contains("unknown broker 9"));
    assert!(error(&["restart", "1"]).contains("broker 1 is running"));
    sandbox.ok(&["cluster", "kill", "1"]);
    assert!(error(&["kill", "1"]).contains("broker 1 is not running"));
    assert!(error(&["pause", "1"]).contains("broker 1 is not running"));
    let not_served = error(&["intercept", "FetchSnapshot", "error=NOT_CONTROLLER"]);
    assert!(not_served.contains("FetchSnapshot requests cannot be intercepted"), "{not_served}");
    sandbox.run(&["cluster", "intercept", "Produce", "error=NONSENSE"]).error(2);
    sandbox.run(&["cluster", "intercept", "Produce", "disconnect", "--times", "0"]).error(2);
    let elsewhere = sandbox.run(&["cluster", "status", "-b", "127.0.0.1:9"]).error(2);
    assert!(elsewhere.contains("omit -b") && elsewhere.contains("--data"), "{elsewhere}");
    sandbox.run(&["cluster", "delay", "1", "soon"]).error(2);
    let second = sandbox.run(&["broker", "--brokers", "3", "--port", "0"]);
    assert_eq!(second.status.code(), Some(1));
    assert!(second.stderr.contains("in use"), "{}", second.stderr);
    // Simulate a program with embedded brokers.
    let pointer = sandbox.data().join("milena.control");
    let elsewhere = sandbox.data().join("elsewhere");
    std::fs::rename(&pointer, &elsewhere).unwrap();
    assert!(error(&["status"]).contains("has no control port"), "{}", error(&["status"]));
    std::fs::rename(&elsewhere, &pointer).unwrap();
    cluster.signal(Signal::INT);
    assert!(cluster.finish().status.success());

    let fewer = sandbox.run(&["broker", "--brokers", "2", "--port", "0"]);
    assert_eq!(fewer.status.code(), Some(2));
    assert!(fewer.stderr.contains("has the data of 3 brokers"), "{}", fewer.stderr);
    let single = Sandbox::new();
    let (_broker, _) = single.broker("0");
    let refused = single.run(&["cluster", "kill", "1"]).error(1);
    assert!(refused.contains("a single broker runs on"), "{refused}");
}

#[test]
fn command_waits_for_brokers_that_start() {
    let running = Sandbox::new();
    let starting = Sandbox::new();
    let _cluster = running.cluster();
    // Brokers that start have locked their directory, but have no port yet.
    std::fs::create_dir_all(starting.data()).unwrap();
    let lock = std::fs::File::create(starting.data().join(".lock")).unwrap();
    lock.lock().unwrap();
    let patient = starting.start(&["cluster", "status", "--json", "--timeout", "300s"]);
    let error = starting.run(&["cluster", "status", "--timeout", "1500ms"]).error(1);
    assert!(error.contains("may still be starting"), "{error}");
    std::fs::copy(running.data().join("milena.control"), starting.data().join("milena.control"))
        .unwrap();
    assert_eq!(patient.finish().ok().lines().count(), 3);
}

#[test]
fn status_shows_a_failed_disk() {
    let sandbox = Sandbox::new();
    let _cluster = sandbox.cluster();
    sandbox.ok(&["topics", "create", "-t", "t", "-r", "3"]);
    let shows_failure = || sandbox.ok(&["cluster", "status"]).contains("running, disk failed");
    assert!(!shows_failure());
    sandbox.ok(&["cluster", "disk-full", "3"]);
    let mut producer = sandbox.start(&["produce", "-t", "t"]);
    producer.stdin().write_all(b"a\n").unwrap();
    assert!((0..10_000).any(|_| shows_failure()));
}

/// The command's metadata request waits behind its batches. If its response met a closed socket,
/// the reset would destroy those batches.
#[test]
fn unhealthy_69_produce_with_acks_0_loses_nothing_on_a_slow_link() {
    let sandbox = Sandbox::new();
    let (_cluster, _) = sandbox.cluster();
    sandbox.ok(&["topics", "create", "t", "-p", "3", "-r", "1"]);
    for broker in ["1", "2", "3"] {
        sandbox.ok(&["cluster", "throttle", broker, "200000"]);
    }
    let lines: Vec<_> = (0..6_000).map(|number| format!("{number}:{number:0200}\n")).collect();
    sandbox
        .run_with(&words("produce t -K : -X acks=0 -X metadata.max.age.ms=100"), lines.concat())
        .ok();
    sandbox.ok(&["cluster", "heal"]);
    assert_eq!(sandbox.ok(&["consume", "t", "-c", "6000"]).lines().count(), 6_000);
}
