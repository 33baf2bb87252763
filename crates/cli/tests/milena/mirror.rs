//! `milena mirror`, from the data directory of the test to `./copy`.

use crate::support::{Sandbox, earthquakes, words};

const MIRROR: &str = "mirror --to ./copy -t t";

fn produce(sandbox: &Sandbox, data: &str, lines: &str) {
    sandbox.run_with(&["produce", "--data", data, "-t", "t"], lines).ok();
}

fn copied(sandbox: &Sandbox) -> String {
    sandbox.ok(&words("consume --data copy -t t -e"))
}

#[test]
fn records_settings_and_groups_are_copied() {
    let sandbox = Sandbox::new();
    sandbox.ok(&words("topics create -t t -p 3 -c retention.ms=-1"));
    sandbox
        .run_with(&words("produce -t t --json-key net -H a=1 -H b"), std::fs::read(earthquakes()).unwrap())
        .ok();
    sandbox.ok(&words("groups reset --create g -t t --to-offset 7"));
    sandbox.ok(&words("mirror --to ./copy -t t --groups"));
    for command in ["consume -t t -e --json", "groups describe g"] {
        let [source, target] = ["data", "copy"].map(|data| {
            let mut lines: Vec<_> =
                sandbox.ok(&words(&format!("{command} --data {data}"))).lines().map(str::to_owned).collect();
            lines.sort();
            lines
        });
        assert_eq!(source, target);
    }
    assert!(sandbox.ok(&words("topics describe t --data copy")).contains("retention.ms=-1"));
}

/// The test writes `c` to the target, as a run would that is killed before its next checkpoint.
#[test]
fn records_after_the_checkpoint_are_not_copied_twice() {
    let sandbox = Sandbox::new();
    produce(&sandbox, "data", "a\nb\n");
    sandbox.ok(&words(MIRROR));
    produce(&sandbox, "data", "c\nd\n");
    produce(&sandbox, "copy", "c\n");
    assert!(sandbox.ok(&words(MIRROR)).starts_with("copied 1 record"));
    assert_eq!(copied(&sandbox), "a\nb\nc\nd\n");
}

#[test]
fn foreign_record_in_the_target_is_an_error() {
    let sandbox = Sandbox::new();
    produce(&sandbox, "data", "a\nb\n");
    produce(&sandbox, "copy", "x\n");
    assert!(sandbox.run(&words(MIRROR)).error(1).contains("t-0 in the target does not match the source"));
    assert_eq!(copied(&sandbox), "x\n");
}

#[test]
fn way_back_copies_only_the_new_records() {
    let sandbox = Sandbox::new();
    produce(&sandbox, "data", "a\n");
    sandbox.ok(&words(MIRROR));
    produce(&sandbox, "copy", "b\n");
    sandbox.ok(&words("mirror --from ./copy -t t"));
    assert_eq!(sandbox.ok(&words("consume -t t -e")), "a\nb\n");
}

#[test]
fn group_in_the_target_never_moves_back() {
    let sandbox = Sandbox::new();
    produce(&sandbox, "data", "a\nb\n");
    sandbox.ok(&words("groups reset --create g -t t --to-offset 1"));
    let mirror = words("mirror --to ./copy -t t --groups g");
    assert!(sandbox.ok(&mirror).ends_with("group g: moved 1 of 1 offsets\n"));
    assert_eq!(sandbox.ok(&words("consume --data copy -g g -t t -e")), "b\n");
    assert!(sandbox.ok(&mirror).ends_with("group g: moved 0 of 1 offsets\n"));
}

#[test]
fn offsets_of_a_compacted_topic_are_translated() {
    let sandbox = Sandbox::new();
    let mut broker = sandbox.start(&words("broker --port 0 -X log.cleaner.backoff.ms=10"));
    sandbox.file("source", format!("bootstrap.servers={}", broker.first_line()));
    sandbox.ok(&words(
        "topics create -t t -c cleanup.policy=compact -c segment.ms=1 -c min.cleanable.dirty.ratio=0",
    ));
    for lines in ["a:0\nb:1\nb:2\nc:3\nd:4\nd:5\n", "e:6\n"] {
        sandbox.run_with(&words("produce -t t -K : -X linger.ms=1000"), lines).ok();
    }
    assert!((0..5_000).any(|_| sandbox.ok(&words("consume -t t -e")) == "0\n2\n3\n5\n6\n"), "not compacted");
    sandbox.ok(&words("groups reset --create g -t t --to-offset 3"));
    sandbox.ok(&words("mirror --from-config source --to ./copy -t t --groups"));
    assert_eq!(sandbox.ok(&words("consume --data copy -g g -t t -e")), "3\n5\n6\n");
}

#[test]
fn unusable_target_is_refused() {
    let sandbox = Sandbox::new();
    sandbox.ok(&words("topics create -t t -p 2"));
    sandbox.ok(&words("topics create -t t -p 1 --data copy"));
    for (to, code, expected) in [
        ("./copy", 1, "only 1 in the target"),
        ("./data", 1, "the same cluster"),
        ("host", 2, "expected HOST:PORT"),
    ] {
        let error = sandbox.run(&["mirror", "-t", "t", "--to", to]).error(code);
        assert!(error.contains(expected), "{error}");
    }
}
