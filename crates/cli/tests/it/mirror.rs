//! `milena mirror`, from the data directory of the test to `./copy`.

use std::fmt::Write as _;
use std::time::Duration;

use milena::{Admin, Producer, Record, TopicPartition};
use milena_broker::protocol::{ApiKey, ErrorCode};
use milena_broker::{EmbeddedCluster, Intercept, InterceptAction};
use rustix::process::Signal;

use crate::support::{Sandbox, earthquakes, words};

const MIRROR: &str = "mirror --to ./copy -t t";

fn produce(sandbox: &Sandbox, data: &str, lines: &str) {
    sandbox.run_with(&["produce", "--data", data, "-t", "t"], lines).ok();
}

/// Writes records with a fixed timestamp, so that equal values are equal records.
fn produce_values(sandbox: &Sandbox, data: &str, values: &str) {
    let lines: Vec<_> = values.split(' ').map(|value| format!(r#"{{"payload":"{value}","ts":1}}"#)).collect();
    produce_json(sandbox, data, &lines);
}

fn produce_json(sandbox: &Sandbox, data: &str, lines: &[String]) {
    sandbox.run_with(&["produce", "--data", data, "-t", "t", "--json"], lines.join("\n") + "\n").ok();
}

/// Deletes the records before `offset`, as retention does.
fn delete_before(sandbox: &Sandbox, data: &str, offset: i64) {
    let mut broker = sandbox.start(&["broker", "--port", "0", "--data", data]);
    let bootstrap = broker.first_line();
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let admin = Admin::new(&*bootstrap).unwrap();
        admin.delete_records([(TopicPartition::new("t", 0), offset)]).await.unwrap().all().unwrap();
    });
    broker.signal(Signal::TERM);
    broker.finish().ok();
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
    produce_values(&sandbox, "data", "c d");
    produce_values(&sandbox, "copy", "c");
    assert!(sandbox.ok(&words(MIRROR)).starts_with("copied 1 record"));
    assert_eq!(copied(&sandbox), "a\nb\nc\nd\n");
}

/// The test writes `b` to the target's leader, as a run would that is stopped while it waits for the followers.
#[tokio::test(flavor = "multi_thread")]
async fn command_05_unreplicated_records_are_not_copied_twice() -> anyhow::Result<()> {
    let target = EmbeddedCluster::builder().set("replica.lag.time.max.ms", "600000");
    let target = target.session_timeout(Duration::from_secs(600));
    let target = target.set("log.retention.ms", "-1").start().await?;
    target.create_topic("t", 1, 3).await?;
    let (sandbox, mirror) = (Sandbox::new(), format!("mirror -v -t t --to {}", target.bootstrap()));
    produce_values(&sandbox, "data", "a");
    sandbox.ok(&words(&mirror));
    produce_values(&sandbox, "data", "b c");
    let followers = Intercept::on(ApiKey::Fetch).with_brokers().client_id("milena-broker");
    let stall = target.intercept(followers, InterceptAction::error(ErrorCode::NOT_LEADER_OR_FOLLOWER))?;
    let write = format!("produce -b {} -t t --json -X acks=1", target.bootstrap());
    sandbox.run_with(&words(&write), "{\"payload\":\"b\",\"ts\":1}\n").ok();
    let mut resumed = sandbox.start(&words(&mirror));
    let mut logged = resumed.error_lines();
    assert!(logged.any(|line| line.contains("not replicated yet")));
    drop(stall);
    resumed.finish().ok();
    assert_eq!(sandbox.ok(&words(&format!("consume -b {} -t t -e", target.bootstrap()))), "a\nb\nc\n");
    Ok(())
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

/// Text that no codec makes much smaller.
fn noise(len: usize) -> String {
    let (mut text, mut state) = (String::new(), 1_u64);
    while text.len() < len {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        write!(text, "{:08x}", state >> 32).unwrap();
    }
    text
}

/// Writes 30 records that differ in the header `n`. Record 10 has the fields `odd` in place of its key and timestamp.
fn produce_with_odd_record(sandbox: &Sandbox, odd: &str, padding: &str) {
    let lines: Vec<_> = (0..30)
        .map(|n| {
            let (fields, padding) = if n == 10 { (odd, padding) } else { (r#""key":"k""#, "") };
            format!(r#"{{{fields},"payload":"v","headers":[{{"key":"n","value":"{n}"}},{{"key":"p","value":"{padding}"}}]}}"#)
        })
        .collect();
    produce_json(sandbox, "data", &lines);
}

fn copied_numbers(sandbox: &Sandbox) -> Vec<u32> {
    let headers = sandbox.ok(&words(r"consume --data copy -t t -e -f %h\n"));
    headers.lines().map(|line| line.split(['=', ',']).nth(1).unwrap().parse().unwrap()).collect()
}

fn check_refusal(setting: &str, odd: &str, padding: &str) {
    let sandbox = Sandbox::new();
    produce_with_odd_record(&sandbox, odd, padding);
    sandbox.ok(&words(&format!("topics create --data copy -t t -c {setting}")));
    let error = sandbox.run(&words(MIRROR)).error(1);
    assert_eq!(copied_numbers(&sandbox), Vec::from_iter(0..10));
    assert!(error.contains("cannot copy offset 10 of t-0"), "{error}");
    let name = setting.split_once('=').unwrap().0;
    sandbox.ok(&words(&format!("configs alter --data copy -t t --delete {name}")));
    sandbox.ok(&words(MIRROR));
    assert_eq!(copied_numbers(&sandbox), Vec::from_iter(0..30));
}

#[test]
fn command_04_nothing_follows_a_record_that_is_too_large() {
    check_refusal("max.message.bytes=2000", r#""key":"k""#, &noise(20_000));
}

#[test]
fn command_04_nothing_follows_a_record_without_a_key() {
    check_refusal("cleanup.policy=compact", r#""key":null"#, "");
}

#[test]
fn command_04_nothing_follows_a_record_that_is_too_old() {
    check_refusal("message.timestamp.before.max.ms=3600000", r#""ts":1"#, "");
}

#[test]
fn command_04_refusal_stops_the_copy_if_the_limits_are_unknown() {
    let sandbox = Sandbox::new();
    produce_with_odd_record(&sandbox, r#""key":"k""#, &noise(20_000));
    let mut target = sandbox.start(&words(
        "broker --data copy --port 0 -X allow.everyone.if.no.acl.found=true \
         -X authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    ));
    target.first_line();
    sandbox.ok(&words("topics create --data copy -t t -c max.message.bytes=2000"));
    sandbox
        .ok(&words("acls add --data copy --allow-principal User:* --operation read --operation write -t t"));
    sandbox.run(&words(MIRROR)).error(1);
    assert_eq!(copied_numbers(&sandbox), Vec::from_iter(0..10));
}

/// The target refuses the batch, and then its first record alone. None of its settings predicts that.
#[tokio::test(flavor = "multi_thread")]
async fn command_04_gap_after_an_unexpected_refusal_is_reported() -> anyhow::Result<()> {
    let target = EmbeddedCluster::builder().brokers(1).set("log.retention.ms", "-1").start().await?;
    let (sandbox, mirror) = (Sandbox::new(), format!("mirror -t t --to {}", target.bootstrap()));
    produce_values(&sandbox, "data", "a b");
    let refusal = InterceptAction::error(ErrorCode::MESSAGE_TOO_LARGE);
    let _fault = target.intercept(Intercept::on(ApiKey::Produce).times(2), refusal)?;
    let error = sandbox.run(&words(&mirror)).error(1);
    assert!(error.contains("cannot copy offset 0 of t-0") && error.contains("has a gap"), "{error}");
    let error = sandbox.run(&words(&mirror)).error(1);
    assert!(error.contains("--continue-at t-0=0"), "the next run must not pass the gap: {error}");
    Ok(())
}

#[test]
fn command_05_each_field_of_each_skipped_record_is_compared() {
    let ping = r#"{"payload":"ping","ts":1}"#.to_owned();
    let sandbox = Sandbox::new();
    produce_json(&sandbox, "data", &[r#"{"payload":"a","ts":1}"#.to_owned(), ping.clone()]);
    for (target, first) in [
        ("value", r#"{"payload":"b","ts":1}"#),
        ("time", r#"{"payload":"a","ts":2}"#),
        ("header", r#"{"payload":"a","ts":1,"headers":[{"key":"h","value":"1"}]}"#),
    ] {
        produce_json(&sandbox, target, &[first.to_owned(), ping.clone()]);
        let error = sandbox.run(&["mirror", "-t", "t", "--to", target]).error(1);
        assert!(error.contains("does not match the source") && !error.contains("delete"), "{error}");
    }
}

#[test]
fn command_05_offsets_behind_an_open_transaction_are_named() {
    let sandbox = Sandbox::new();
    let (_broker, bootstrap) = sandbox.broker("0");
    produce(&sandbox, "data", "a\n");
    let finished = tokio::runtime::Runtime::new().unwrap().block_on(async {
        let builder = Producer::builder(&*bootstrap).transactional("x");
        let mut producer = builder.set("transaction.timeout.ms", "600000").build().await.unwrap();
        let transaction = producer.begin().await.unwrap();
        transaction.send_with_delivery(Record::to("t").value("open")).await.unwrap().await.unwrap();
        produce(&sandbox, "data", "b\n");
        sandbox.run(&words(MIRROR))
    });
    assert!(finished.stderr.contains("t-0: the offsets [1, 3) are not copied"), "{}", finished.stderr);
    assert_eq!(copied(&sandbox), "a\n");
}

#[test]
fn command_05_source_that_has_replaced_records_is_refused() {
    let sandbox = Sandbox::new();
    sandbox.ok(&words("topics create -t t"));
    let backup = sandbox.data().with_file_name("backup");
    assert!(
        std::process::Command::new("cp").arg("-R").args([sandbox.data(), backup]).status().unwrap().success()
    );
    produce(&sandbox, "data", "lost\n");
    sandbox.ok(&words(MIRROR));
    produce_values(&sandbox, "backup", "a b");
    assert!(sandbox.run(&words("mirror --from ./backup --to ./copy -t t")).error(1).contains("has replaced"));
}

/// The target has `a b c` and no checkpoint, as after its expiry. The source has also `d e`.
fn copy_without_checkpoint() -> Sandbox {
    let sandbox = Sandbox::new();
    produce_values(&sandbox, "data", "a b c d e");
    produce_values(&sandbox, "copy", "a b c");
    sandbox
}

#[test]
fn command_06_common_records_replace_an_expired_checkpoint() {
    let sandbox = copy_without_checkpoint();
    delete_before(&sandbox, "data", 2);
    assert!(sandbox.run(&words(MIRROR)).error(0).contains("no longer has 2 of the target's records"));
    assert_eq!(copied(&sandbox), "a\nb\nc\nd\ne\n");
}

#[test]
fn command_06_only_copy_is_kept_and_the_user_chooses_the_offset() {
    let sandbox = copy_without_checkpoint();
    delete_before(&sandbox, "data", 3);
    let error = sandbox.run(&words(MIRROR)).error(1);
    assert!(error.contains("`--continue-at t-0=3`") && !error.contains("delete"), "{error}");
    for _ in 0..2 {
        sandbox.ok(&words(&format!("{MIRROR} --continue-at t-0=3")));
    }
    assert_eq!(copied(&sandbox), "a\nb\nc\nd\ne\n");
}

#[test]
fn command_06_records_that_expired_in_the_target_are_not_repeated() {
    let sandbox = copy_without_checkpoint();
    delete_before(&sandbox, "copy", 3);
    assert!(sandbox.run(&words(MIRROR)).error(1).contains("no checkpoint"));
    assert_eq!(copied(&sandbox), "");
}

#[test]
fn command_07_key_whose_tombstone_has_expired_is_reported() {
    let sandbox = Sandbox::new();
    let mut broker = sandbox.start(&words("broker --port 0 -X log.cleaner.backoff.ms=10"));
    broker.first_line();
    sandbox.ok(&words(
        "topics create -t t -c cleanup.policy=compact -c segment.ms=1 -c min.cleanable.dirty.ratio=0 -c delete.retention.ms=0",
    ));
    let produce = |lines| sandbox.run_with(&words("produce -t t -K : -Z"), lines).ok();
    produce("gone:1\nkept:2\n");
    assert_eq!(sandbox.run(&words(MIRROR)).stderr, "");
    produce("gone:\n");
    let is_compacted = |_| {
        produce("kept:3\n");
        !sandbox.ok(&words("consume -t t -e -f %k,")).contains("gone")
    };
    assert!((0..5_000).any(is_compacted), "not compacted");
    let warning = sandbox.run(&words(MIRROR)).error(0);
    assert!(warning.contains("1 of the target's keys, such as `gone`"), "{warning}");
}

#[test]
fn command_08_record_that_fits_only_compressed_is_copied() {
    let sandbox = Sandbox::new();
    let lines = format!("a\n{}\nb\n", "x".repeat(1_100_000));
    sandbox.run_with(&words("produce -t t -z lz4 -X max.request.size=2000000"), &lines).ok();
    sandbox.ok(&words(MIRROR));
    assert!(copied(&sandbox) == lines, "not what was produced");
}

#[test]
fn command_09_new_topic_has_the_retention_of_the_source() {
    let sandbox = Sandbox::new();
    produce(&sandbox, "data", "a\n");
    let mut target = sandbox.start(&words("broker --data copy --port 0 -X log.retention.hours=1"));
    target.first_line();
    sandbox.ok(&words(MIRROR));
    assert!(sandbox.ok(&words("topics describe t --data copy")).contains("retention.ms=604800000"));
}
