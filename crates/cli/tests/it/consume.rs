//! `milena consume`: start and end positions, and output formats.

use std::io::{Read as _, Write as _};

use rustix::process::Signal;

use crate::support::{Sandbox, words};

fn numbers(sandbox: &Sandbox, range: std::ops::Range<u32>) {
    let input: Vec<String> = range.map(|n| format!("{n}\n")).collect();
    sandbox.run_with(&["produce", "-t", "t"], input.concat()).ok();
}

#[test]
fn start_offsets_and_end_conditions() {
    let sandbox = Sandbox::new();
    numbers(&sandbox, 0..100);
    let back = |options: &str| {
        let args: Vec<&str> =
            ["consume", "-t", "t"].into_iter().chain(options.split(' ')).collect();
        sandbox.ok(&args)
    };
    assert_eq!(back("-c 3"), "0\n1\n2\n");
    assert_eq!(back("-o 42 -c 2"), "42\n43\n");
    assert_eq!(back("-o -2 -e"), "98\n99\n");
    assert_eq!(back("-o -1000 -c 1"), "0\n");
    assert_eq!(back("-o end -e"), "");
    assert_eq!(back("-o 99 -e"), "99\n");
    assert_eq!(back("-o @0 -c 1"), "0\n");
    assert_eq!(back("-o @4102444800000 -e"), "", "nothing is from the year 2100");
    assert_eq!(back("-c 0"), "");
    assert_eq!(back("-e").lines().count(), 100);
}

#[test]
fn start_at_a_time() {
    let sandbox = Sandbox::new();
    numbers(&sandbox, 0..3);
    let stamps = sandbox.ok(&["consume", "-t", "t", "-e", "-f", r"%T\n"]);
    let last: i64 = stamps.lines().last().unwrap().parse().unwrap();
    numbers(&sandbox, 3..4);
    let after = sandbox.ok(&["consume", "-t", "t", "-e", "-o", &format!("@{}", last + 1)]);
    assert_eq!(after, "3\n");
}

#[test]
fn consume_runs_until_ctrl_c() {
    let sandbox = Sandbox::new();
    let (_broker, bootstrap) = sandbox.broker("0");
    numbers(&sandbox, 0..10);
    let consumer = sandbox.start(&["consume", "-b", &bootstrap, "-t", "t", "-o", "beginning"]);
    let mut producer = sandbox.start(&["produce", "-b", &bootstrap, "-t", "t"]);
    producer.stdin().write_all(b"10\n").unwrap();
    producer.finish().ok();
    sandbox.ok(&["consume", "-b", &bootstrap, "-t", "t", "-c", "11"]);
    consumer.signal(Signal::INT);
    let end = consumer.finish();
    assert!(end.status.success(), "{}", end.stderr);
}

#[test]
fn closed_output_is_no_error() {
    let sandbox = Sandbox::new();
    let line = "x".repeat(1_000);
    let input: Vec<String> = (0..3_000).map(|n| format!("{n} {line}\n")).collect();
    sandbox.run_with(&["produce", "-t", "t"], input.concat()).ok();
    let mut consumer = sandbox.start(&["consume", "-t", "t"]);
    assert!(consumer.read_and_close(100).starts_with(b"0 xxx"));
    let end = consumer.finish();
    assert!(end.status.success(), "{}", end.stderr);
    assert_eq!(end.stderr, "");
}

#[test]
#[cfg(target_os = "linux")]
fn closed_output_ends_a_consumer_without_new_records() {
    let sandbox = Sandbox::new();
    numbers(&sandbox, 0..1);
    for member in [&[][..], &["-g", "g"], &["--share-group", "q", "-o", "beginning"]] {
        let mut consumer = sandbox.start(&[&["consume", "-t", "t"], member].concat());
        assert_eq!(consumer.read_and_close(2), b"0\n");
        consumer.finish().ok();
    }
    assert_eq!(sandbox.ok(&["consume", "-t", "t", "-g", "g", "-e"]), "", "the record is committed");
}

#[test]
fn one_signal_ends_a_consumer_whose_output_is_not_read() {
    let sandbox = Sandbox::new();
    sandbox.run_with(&["produce", "-t", "t"], "x".repeat(500_000)).ok();
    let mut consumer = sandbox.start(&["consume", "-t", "t"]);
    let mut stdout = consumer.stdout();
    stdout.read_exact(&mut [0; 1]).unwrap();
    consumer.signal(Signal::TERM);
    assert_eq!(consumer.finish().status.code(), Some(130));
}

#[test]
fn json_output_has_one_object_per_line() {
    let sandbox = Sandbox::new();
    sandbox.run_with(&["produce", "-t", "t", "-K", ":"], "k:\"v\"\nnull key\n").ok();
    let back = sandbox.ok(&["consume", "-t", "t", "-e", "--json"]);
    let lines: Vec<serde_json::Value> =
        back.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(lines.len(), 2);
    assert_eq!((&lines[0]["key"], &lines[0]["payload"]), (&"k".into(), &"\"v\"".into()));
    assert_eq!((&lines[1]["key"], &lines[1]["offset"]), (&serde_json::Value::Null, &1.into()));
    assert_eq!(lines[1]["tstype"], "create");
    assert!(lines[1]["ts"].as_i64().unwrap() > 1_700_000_000_000);
}

/// The test does not read the output, so the command is blocked and cannot finish before the topic
/// is deleted.
#[test]
fn reading_a_deleted_topic_ends_with_an_error() {
    let sandbox = Sandbox::new();
    let (_broker, bootstrap) = sandbox.broker("0");
    let line = "x".repeat(1_000);
    sandbox
        .run_with(&["produce", "-b", &bootstrap, "-t", "t"], format!("{line}\n").repeat(3_000))
        .ok();
    let small = ["-X", "fetch.max.bytes=1", "-X", "milena.missing.topic.timeout.ms=300"];
    let mut consumer =
        sandbox.start(&[&["consume", "-b", &bootstrap, "-t", "t", "-e"][..], &small].concat());
    let mut stdout = consumer.stdout();
    stdout.read_exact(&mut [0; 1_000]).unwrap();
    sandbox.ok(&["topics", "delete", "-b", &bootstrap, "t"]);
    let reader = std::thread::spawn(move || std::io::copy(&mut stdout, &mut std::io::sink()));
    let end = consumer.finish();
    reader.join().unwrap().unwrap();
    assert_eq!(end.status.code(), Some(1), "{}", end.stderr);
    assert!(end.stderr.contains("topic t no longer exists"), "{}", end.stderr);
}

#[test]
fn command_10_reset_to_the_end_of_a_short_partition_ends() {
    let sandbox = Sandbox::new();
    sandbox.ok(&words("topics create t -p 2"));
    sandbox.run_with(&words("produce t -p 0"), "a\nb\n").ok();
    for reset in ["earliest", "latest"] {
        assert_eq!(
            sandbox.ok(&words(&format!("consume t -o 1 -e -X auto.offset.reset={reset}"))),
            "b\n"
        );
    }
}

/// The exit code depends on whether a commit meets the old topic, so the test only waits for the
/// end.
#[test]
fn command_10_reading_a_topic_that_is_created_again_ends() {
    let sandbox = Sandbox::new();
    let _broker = sandbox.broker("0");
    let lines = format!("{}\n", "x".repeat(1_000)).repeat(1_000);
    sandbox.run_with(&words("produce t -X enable.idempotence=false"), lines).ok();
    let readers = ["-g g", "-X auto.offset.reset=earliest"].map(|options| {
        let mut consumer =
            sandbox.start(&words(&format!("consume t -e -X fetch.max.bytes=1 {options}")));
        let mut stdout = consumer.stdout();
        stdout.read_exact(&mut vec![0; 200_000]).unwrap();
        (consumer, stdout)
    });
    sandbox.ok(&words("topics delete t"));
    sandbox.ok(&words("topics create t"));
    for (consumer, mut stdout) in readers {
        let reader = std::thread::spawn(move || std::io::copy(&mut stdout, &mut std::io::sink()));
        let end = consumer.finish();
        reader.join().unwrap().unwrap();
        assert!(matches!(end.status.code(), Some(0 | 1)), "{}", end.stderr);
    }
}

/// Creates the topic `t` with three partitions. Each has the values `P.0` to `P.4`, with the
/// timestamps 1000 to 5000.
fn three_partitions(sandbox: &Sandbox) {
    sandbox.ok(&words("topics create t -p 3 -c retention.ms=-1"));
    let line = |n: u32| {
        format!(
            "{{\"partition\":{0},\"ts\":{1},\"payload\":\"{0}.{2}\"}}\n",
            n / 5,
            (n % 5 + 1) * 1000,
            n % 5
        )
    };
    sandbox.run_with(&words("produce t --json"), (0..15).map(line).collect::<String>()).ok();
}

fn sorted_values(sandbox: &Sandbox, line: &str) -> String {
    let printed = sandbox.ok(&words(line));
    let mut values: Vec<_> = printed.lines().collect();
    values.sort_unstable();
    values.join(" ")
}

#[test]
fn partitions_and_ends_by_offset_and_time() {
    let sandbox = Sandbox::new();
    three_partitions(&sandbox);
    for (line, values) in [
        ("consume t -p 0,2 -o -1 -e", "0.4 2.4"),
        ("consume t -p 1 -o 1 --until 3", "1.1 1.2"),
        ("consume t -p 1 -o 3 --until 1", ""),
        ("consume t -p 1 -o 3 --until 99", "1.3 1.4"),
        ("consume t -o @2000 --until @2001", "0.1 1.1 2.1"),
        ("consume t -p 0 -o 4 --until @-1h", "0.4"),
        ("consume t -o @-1h -e", ""),
    ] {
        assert_eq!(sorted_values(&sandbox, line), values, "{line}");
    }
    assert!(sandbox.run(&words("consume t -p 0,3")).error(1).contains("no partition 3"));
    sandbox.run_with(&words("produce t"), "new").ok();
    assert_eq!(sorted_values(&sandbox, "consume t -o @-1h -e"), "new");
}

#[test]
fn member_commits_nothing_after_until() {
    let sandbox = Sandbox::new();
    three_partitions(&sandbox);
    assert_eq!(sorted_values(&sandbox, "consume t -g g --until @2000"), "0.0 1.0 2.0");
    assert_eq!(sorted_values(&sandbox, "consume t -g g --until 2"), "0.1 1.1 2.1");
}

#[test]
fn topic_and_file_need_no_option() {
    let sandbox = Sandbox::new();
    sandbox.file("lines.txt", "from the file\n");
    sandbox.ok(&words("produce a lines.txt"));
    sandbox.ok(&words("produce lines.txt -t b"));
    assert_eq!(sorted_values(&sandbox, "consume a b -e"), "from the file from the file");
    assert!(sandbox.run(&words("produce lines.txt")).error(2).contains("put the topic before it"));
    sandbox.run(&words("produce -t a lines.txt lines.txt")).error(2);
}

#[test]
fn warnings_04_command_reports_a_reset() {
    let sandbox = Sandbox::new();
    sandbox.run_with(&words("produce -t t -p 0"), "a\n").ok();
    let errors =
        sandbox.run(&words("consume t -p 0 -o 99 -c 1 -X auto.offset.reset=earliest")).stderr;
    assert!(
        errors.contains("the position in t-0 was reset from offset 99 to offset 0"),
        "{errors}"
    );
}
