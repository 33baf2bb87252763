//! `milena produce` in transactions, and the commands that read only their committed records.

use std::io::Write;

use rustix::process::Signal;

use crate::support::{Sandbox, words};

const PRODUCE: &str = "produce -t t --transactional-id import";
const COMMITTED: &str = "consume -t t -e -X isolation.level=read_committed";

#[test]
fn input_is_committed_in_transactions_of_the_given_size() {
    let sandbox = Sandbox::new();
    let report = sandbox
        .run_with(&words(&format!("{PRODUCE} --transaction-size 2")), "a\nb\nc\nd\ne\n")
        .ok();
    assert!(report.starts_with("5 records committed in 3 transactions\n"), "{report}");
    // Each marker has an offset.
    assert_eq!(sandbox.ok(&words(&format!("{COMMITTED} -f %o%s,"))), "0a,1b,3c,4d,6e,");
}

#[test]
fn refused_line_aborts_only_its_transaction() {
    let sandbox = Sandbox::new();
    let command = format!("{PRODUCE} --transaction-size 2 -X max.request.size=200");
    let finished = sandbox.run_with(&words(&command), format!("a\nb\nc\n{}\ne\n", "d".repeat(300)));
    assert_eq!(finished.status.code(), Some(1));
    assert!(
        finished
            .stdout
            .starts_with(b"2 records committed in 1 transaction; nothing from line 3 on\n")
    );
    assert!(finished.stderr.contains("max.request.size"), "{}", finished.stderr);
    assert_eq!(sandbox.ok(&words(COMMITTED)), "a\nb\n");
}

#[test]
fn consume_skips_open_and_aborted_transactions() {
    let sandbox = Sandbox::new();
    let _broker = sandbox.broker("0");
    sandbox.run_with(&words(PRODUCE), "first\n").ok();
    let mut killed = sandbox.start(&words(PRODUCE));
    let mut input = killed.stdin();
    input.write_all(b"aborted\n").unwrap();
    assert_eq!(sandbox.ok(&words("consume -t t -c 2")), "first\naborted\n");
    killed.kill();
    assert_eq!(sandbox.ok(&words(COMMITTED)), "first\n");
    // The start is within the open transaction (command_10).
    assert_eq!(sandbox.ok(&words(&format!("{COMMITTED} -o 3"))), "");

    sandbox.run_with(&words(PRODUCE), "last\n").ok();
    assert_eq!(
        sandbox.ok(&words("consume -t t -c 2 -X isolation.level=read_committed")),
        "first\nlast\n"
    );
    assert_eq!(sandbox.ok(&words(&format!("{COMMITTED} -g g"))), "first\nlast\n");
}

#[test]
fn command_03_signal_with_the_end_of_input_commits_nothing() {
    let sandbox = Sandbox::new();
    let _broker = sandbox.broker("0");
    for (topic, signal, text) in [
        ("a", Signal::INT, "line\nhal"),
        ("b", Signal::TERM, "line\n"),
        ("c", Signal::HUP, "line\n"),
    ] {
        sandbox.ok(&["topics", "create", "-t", topic]);
        let mut producer = sandbox.start(&["produce", "-t", topic, "--transactional-id", topic]);
        let mut input = producer.stdin();
        input.write_all(text.as_bytes()).unwrap();
        sandbox.ok(&["consume", "-t", topic, "-c", "1"]);
        if producer.end_input_with(input, signal) {
            assert_eq!(producer.finish().status.code(), Some(130));
            assert_eq!(
                sandbox.ok(&["consume", "-t", topic, "-e", "-X", "isolation.level=read_committed"]),
                ""
            );
        }
    }
}
