//! `milena incident`, with shorter times.

use std::path::Path;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, test_kill_process};

use crate::support::Sandbox;

const SHORT_RUN: [&str; 9] = [
    "incident",
    "--duration",
    "9s",
    "--request-timeout",
    "2s",
    "--interval",
    "500ms",
    "--rate",
    "40",
];

/// The lines of `text` that contain `part`.
fn lines<'a>(text: &'a str, part: &str) -> Vec<&'a str> {
    text.lines().filter(|line| line.contains(part)).collect()
}

fn is_zombie(process: Pid) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
    stat.contains(") Z ")
}

fn plot(file: &Path) -> String {
    let svg = std::fs::read_to_string(file).expect("the plot");
    assert!(svg.starts_with("<svg ") && svg.ends_with("</svg>\n"), "{svg}");
    svg
}

#[test]
fn incident_prints_results_and_writes_a_plot() {
    let sandbox = Sandbox::new();
    let output = sandbox.ok(&SHORT_RUN);
    let file = sandbox.data().with_file_name("incident.svg");

    assert!(output.starts_with("On three embedded brokers"), "{output}");
    assert!(
        output.contains("request.timeout.ms is 2s instead of 10 s (read each second as 5)"),
        "{output}"
    );
    let fault = lines(&output, "FAULT: the host of broker ");
    let moved = lines(&output, "LEADERS HAVE MOVED: partition → broker ");
    assert_eq!((fault.len(), moved.len()), (1, 1), "{output}");
    assert!(output.find(fault[0]) < output.find(moved[0]), "{output}");
    let waits = lines(&output, "longest wait   old ");
    assert!(waits.len() >= 6 && waits.iter().all(|line| line.contains(" new ")), "{output}");
    // One after the fault, or after the interval, or both.
    let refreshes = lines(&output, "old producer has refreshed: asked broker ");
    assert!(refreshes.len() >= 2, "{output}");
    assert!(
        refreshes.iter().all(|line| line.contains("(response after ")),
        "every refresh ends with a response: {output}"
    );
    // A healthy broker may be slow on a busy machine. Then the refresh must have asked another one.
    for line in &refreshes {
        assert!(!line.contains("no response") || line.contains(", then broker "), "{line}");
    }

    let rows = lines(&output, "old  ");
    assert!(rows.len() == 1 && rows[0].contains("360"), "9 s of 40 records a second: {output}");
    assert!(!rows[0].contains(" - "), "the fault must affect only some partitions: {output}");
    for part in [
        "Cluster: the host of broker ",
        "Its partitions had other leaders after ",
        "Old producer: it has refreshed its metadata ",
        "New producer: the longest wait of a record was ",
    ] {
        assert_eq!(lines(&output, part).len(), 1, "{part}: {output}");
    }
    assert!(output.ends_with("The plot is in ./incident.svg\n"), "{output}");

    let svg = plot(&file);
    for part in
        ["class=\"line old\"", "class=\"line new\"", "the host dies (", "leaders have moved ("]
    {
        assert!(svg.contains(part), "{part}: {svg}");
    }
}

#[test]
fn contradicting_arguments_are_rejected() {
    let sandbox = Sandbox::new();
    let error = sandbox.run(&["incident", "--fault", "true"]).error(2);
    assert!(error.contains("-b"), "{error}");
    let error = sandbox.run(&["incident", "-b", "127.0.0.1:1"]).error(2);
    assert!(error.contains("-b needs --fault COMMAND"), "{error}");
    let error = sandbox.run(&["incident", "--fault-at", "50s"]).error(2);
    assert!(error.contains("--fault-at 50s must be less than --duration 50s"), "{error}");
    // This is checked before the run, not at its end.
    let error = sandbox.run(&["incident", "--svg", "no/where.svg"]).error(1);
    assert!(error.contains("cannot write no/where.svg (--svg)"), "{error}");
}

#[test]
fn external_cluster_runs_the_commands_and_deletes_the_topic() {
    let sandbox = Sandbox::new();
    let (_broker, bootstrap) = sandbox.broker("0");
    let command =
        ["incident", "-b", &bootstrap, "--fault", "echo > struck", "--heal", "echo > healed"];
    let scale =
        ["--duration", "1500ms", "--fault-at", "500ms", "--svg", "play.svg", "--rate", "20"];
    let output = sandbox.ok(&[&command[..], &scale].concat());
    let file = |name: &str| sandbox.data().with_file_name(name);
    assert!(output.contains("FAULT: a host dies by `echo > struck`"), "{output}");
    // The only broker stays healthy.
    assert!(output.contains("no partition has a new leader"), "{output}");
    assert!(file("struck").exists() && file("healed").exists());
    assert!(plot(&file("play.svg")).contains("the host dies ("));
    let topics = sandbox.ok(&["topics", "list", "-b", &bootstrap]);
    assert!(!topics.contains("milena-incident"), "{topics}");

    let failing =
        ["incident", "-b", &bootstrap, "--fault", "exit 3", "--heal", "echo > healed-again"];
    let error = sandbox.run(&[&failing[..], &scale].concat()).error(1);
    assert!(error.contains("--fault: the command failed: exit status: 3"), "{error}");
    assert!(
        file("healed-again").exists(),
        "the fault must be repaired although its command failed"
    );

    let not_healed = ["incident", "-b", &bootstrap, "--fault", "true", "--heal", "exit 4"];
    let error = sandbox.run(&[&not_healed[..], &scale].concat()).error(1);
    assert!(error.contains("--heal: the host may still be dead"), "{error}");
}

#[test]
fn interrupted_run_heals_the_fault() {
    let sandbox = Sandbox::new();
    let (_broker, bootstrap) = sandbox.broker("0");
    // The fault command is still running when the run is interrupted. It must not take effect after
    // the heal command.
    let fault = "echo $$ > striking; sleep 600";
    let command = ["incident", "-b", &bootstrap, "--fault", fault, "--heal", "echo > healed"];
    let mut play =
        sandbox.start(&[&command[..], &["--duration", "10m", "--fault-at", "10ms"]].concat());
    let mut lines = play.lines();
    assert!(lines.any(|line| line.contains("FAULT: ")));
    let striking = sandbox.data().with_file_name("striking");
    let id = || std::fs::read_to_string(&striking).ok()?.trim().parse().ok();
    let deadline = Instant::now() + Duration::from_secs(30);
    let process = loop {
        match id().and_then(Pid::from_raw) {
            Some(process) => break process,
            None => assert!(Instant::now() < deadline, "the command has not begun"),
        }
        std::thread::yield_now();
    };
    play.signal(Signal::INT);
    assert_eq!(play.finish().status.code(), Some(130));
    assert!(sandbox.data().with_file_name("healed").exists());
    // It may take a moment until the process is reaped.
    while test_kill_process(process).is_ok() && !is_zombie(process) {
        assert!(Instant::now() < deadline, "the command is still running");
        std::thread::yield_now();
    }
}
