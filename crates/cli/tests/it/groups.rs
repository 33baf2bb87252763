//! `milena consume -g` and `milena groups`.

use std::io::Read as _;

use milena_broker::protocol::{ApiKey, ErrorCode};
use milena_broker::{EmbeddedCluster, Intercept, InterceptAction};
use rustix::process::Signal;
use serde_json::Value;

use crate::support::{Sandbox, words};

pub(crate) fn with_ten_records() -> Sandbox {
    let sandbox = Sandbox::new();
    sandbox.ok(&words("topics create -t t -c retention.ms=-1"));
    let lines: Vec<_> =
        (0..10).map(|n| format!("{{\"payload\":\"{n}\",\"ts\":{}}}\n", n * 1_000)).collect();
    sandbox.run_with(&words("produce -t t --json"), lines.concat()).ok();
    sandbox
}

fn committed(sandbox: &Sandbox) -> Option<i64> {
    let group: Value =
        serde_json::from_str(&sandbox.ok(&words("groups describe g --json"))).expect("JSON");
    group["partitions"][0]["committed"].as_i64()
}

#[test]
fn only_printed_records_are_committed() {
    let sandbox = with_ten_records();
    assert_eq!(sandbox.ok(&words("consume -g g -t t -c 3")), "0\n1\n2\n");
    assert_eq!(sandbox.ok(&words("consume -g g -t t -c 1 -X enable.auto.commit=false")), "3\n");
    assert_eq!(sandbox.ok(&words("consume -g g -t t -e")), "3\n4\n5\n6\n7\n8\n9\n");
    assert_eq!(sandbox.ok(&words("consume -g g -t t -e")), "");
}

#[test]
fn closed_output_commits_nothing() {
    let sandbox = with_ten_records();
    let _broker = sandbox.broker("0");
    sandbox.ok(&words("groups reset --create g -t t --to-latest"));
    let mut member = sandbox.start(&words("consume -g g -t t"));
    drop(member.stdout());
    // Larger than a pipe, in case the child of another test still holds its other end.
    sandbox.run_with(&words("produce -t t"), "x".repeat(200_000)).ok();
    member.finish().ok();
    assert_eq!(committed(&sandbox), Some(10));
}

/// Otherwise the next run would look its start up again, and `-o end` would skip the records.
#[test]
fn consumer_83_closed_output_still_commits_the_start() {
    let sandbox = with_ten_records();
    sandbox.run_with(&words("produce -t t"), "x".repeat(200_000)).ok();
    let mut member =
        sandbox.start(&words("consume -g g -t t -o 10 -X auto.commit.interval.ms=60000"));
    // The record is larger than a pipe, so its write fails when this end is dropped.
    member.stdout().read_exact(&mut [0; 1]).expect("the start of the record");
    member.finish().ok();
    assert_eq!(committed(&sandbox), Some(10));
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_83_member_without_its_start_fails() -> anyhow::Result<()> {
    let sandbox = Sandbox::new();
    let cluster = EmbeddedCluster::builder().brokers(1).start().await?;
    cluster.create_topic("t", 1, 1).await?;
    let loading = InterceptAction::error(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
    let _guard = cluster.intercept(Intercept::on(ApiKey::OffsetFetch), loading)?;
    let line =
        format!("consume -b {} -g g -t t -o -1 -X default.api.timeout.ms=500", cluster.bootstrap());
    let finished = sandbox.run(&words(&line));
    assert!(
        !finished.status.success()
            && finished.stderr.contains("cannot look up the start offset for -o"),
        "{finished:?}"
    );
    Ok(())
}

#[test]
fn start_applies_only_without_a_committed_offset() {
    let sandbox = with_ten_records();
    assert_eq!(sandbox.ok(&words("consume -g g -t t -o -4 -c 1")), "6\n");
    assert_eq!(sandbox.ok(&words("consume -g g -t t -o 2 -c 1")), "7\n");
    assert_eq!(sandbox.ok(&words("consume -g new -t t -o end -e")), "");
}

#[test]
fn start_at_the_end_is_committed_without_records() {
    let sandbox = with_ten_records();
    let consume = words("consume -g g -t t -o end -e");
    assert_eq!(sandbox.ok(&consume), "");
    sandbox.run_with(&words("produce -t t"), "between").ok();
    assert_eq!(sandbox.ok(&consume), "between\n");
}

#[test]
fn group_id_in_the_file_joins_that_group() {
    let sandbox = with_ten_records();
    sandbox.file("p", "group.id=g\nacks=all\nsession.timeout.ms=45000");
    let end = sandbox.run(&words("consume --data data -F p -t t -c 2 -v"));
    assert!(end.stderr.contains("milena: assigned: t:0\n"), "{}", end.stderr);
    assert_eq!(committed(&sandbox), Some(2));
    assert_eq!(sandbox.ok(&words("consume --data data -F p -t t -c 1 --group=")), "0\n");
}

#[test]
fn pattern_matches_whole_names() {
    let sandbox = Sandbox::new();
    for topic in ["a1", "a2", "xa3"] {
        sandbox.run_with(&["produce", "-t", topic], topic).ok();
    }
    for selection in ["-g g --pattern a.", "-t a1 a2"] {
        let read = sandbox.ok(&words(&format!("consume -e {selection}")));
        assert!(read == "a1\na2\n" || read == "a2\na1\n", "{selection}: {read}");
    }
    sandbox.run(&words("consume -g g --pattern (")).error(2);
    assert!(
        sandbox
            .run(&words("consume -g g -t missing -e"))
            .error(1)
            .contains("there is no topic missing")
    );
}

#[test]
fn reset_moves_offsets_within_the_log() {
    let sandbox = with_ten_records();
    let _broker = sandbox.broker("0");
    for (options, expected) in [
        ("-t t --to-offset 4", 4),
        ("-t t --to-latest --dry-run", 4),
        ("-t t:0 --shift-by -1", 3),
        ("--all-topics --shift-by 99", 10),
        ("-t t --to-datetime 1970-01-01T00:00:06.500", 7),
        ("-t t --by-duration PT1H", 10),
        ("-t t --to-earliest", 0),
        ("-t t --to-latest", 10),
    ] {
        sandbox.ok(&words(&format!("groups reset --create g {options}")));
        assert_eq!(committed(&sandbox), Some(expected), "{options}");
    }
    assert!(
        sandbox
            .run(&words("groups reset --create g -t t:1 --to-latest"))
            .error(1)
            .contains("has no partition 1")
    );
}

#[test]
fn command_13_time_with_the_name_of_a_zone_is_refused() {
    let sandbox = Sandbox::new();
    for time in ["2027-01-03T01:59:36", "2027-01-03T01:59:36+00:00", "2027-01-03"] {
        for option in [
            "groups reset g --create -t t --to-datetime=",
            "consume t -e -o @",
            "consume t --until @",
        ] {
            let error = sandbox.run(&words(&format!("{option}{time}[Europe/Berlin]"))).error(2);
            assert!(error.contains("write only its UTC offset"), "{error}");
        }
    }
}

#[test]
fn reset_reports_that_it_has_changed_offsets() {
    let end = with_ten_records().run(&words("groups reset --create g -t t --to-latest --execute"));
    assert!(end.stderr.contains("the offsets were changed"), "{end:?}");
}

#[test]
fn reset_does_not_create_a_mistyped_group() {
    let sandbox = with_ten_records();
    assert!(
        sandbox
            .run(&words("groups reset typo -t t --to-latest"))
            .error(1)
            .contains("it does not exist")
    );
    assert_eq!(sandbox.ok(&words("groups list --json")), "");
}

#[test]
fn delete_removes_offsets_or_the_group() {
    let sandbox = with_ten_records();
    let _broker = sandbox.broker("0");
    sandbox.run_with(&words("produce -t u"), "x").ok();
    sandbox.ok(&words("groups reset --create g h -t t -t u --to-earliest"));
    assert_eq!(sandbox.ok(&words("groups delete g -t t")), "deleted offsets of g: t:0\n");
    assert!(
        sandbox
            .run(&words("groups delete absent h"))
            .error(1)
            .contains("group `absent`: GROUP_ID_NOT_FOUND")
    );
    assert_eq!(
        sandbox.ok(&words("groups list")),
        "GROUP  TYPE     STATE  MEMBERS  LAG\ng      classic  Empty        0    1\n"
    );
    assert!(
        sandbox
            .run(&words("groups describe h"))
            .error(1)
            .contains("there is no consumer or share group h")
    );
}

#[test]
fn lag_marks_partitions_without_a_commit() {
    let sandbox = Sandbox::new();
    sandbox.ok(&words("topics create -t t -p 2"));
    sandbox.ok(&words("groups reset --create g -t t:0 --to-latest"));
    assert!(sandbox.ok(&words("groups list")).ends_with(" 0\n"));
    sandbox.run_with(&words("produce -t t -p 1"), "a\nb").ok();
    assert!(sandbox.ok(&words("groups list")).ends_with(" 0+\n"));
    assert!(sandbox.ok(&words("groups describe g")).replace(' ', "").ends_with("\nt1-2--\n"));
}

#[tokio::test]
async fn lag_shows_deleted_records_and_commits_beyond_the_end() -> milena::Result<()> {
    let sandbox = with_ten_records();
    let (_broker, bootstrap) = sandbox.broker("0");
    let admin = milena::Admin::new(bootstrap)?;
    let partition = milena::TopicPartition::new("t", 0);
    admin.alter_group_offsets("ahead", [(partition.clone(), 500)]).await?.all()?;
    admin.alter_group_offsets("late", [(partition.clone(), 1)]).await?.all()?;
    admin.delete_records([(partition, 7)]).await?.all()?;
    let squeezed = |line| sandbox.ok(&words(line)).split_whitespace().collect::<Vec<_>>().join(" ");
    let list = squeezed("groups list");
    assert!(
        list.ends_with("0 - 1 offset is beyond the end late classic Empty 0 3 6 deleted unread"),
        "{list}"
    );
    assert!(squeezed("groups describe ahead").ends_with("t 0 500 10 - - beyond the end"));
    assert!(squeezed("groups describe late").ends_with("t 0 1 10 3 - 6 deleted unread"));
    let late: Value =
        serde_json::from_str(&sandbox.ok(&words("groups describe late --json"))).expect("JSON");
    assert!(
        late["lag"] == 3 && late["deleted_unread"] == 6 && late["partitions"][0]["start"] == 7,
        "{late}"
    );
    Ok(())
}

fn watch_a_member(protocol: &str) {
    let sandbox = with_ten_records();
    let _broker = sandbox.broker("0");
    let mut watch = sandbox.start(&words("groups describe --watch --json"));
    let member = sandbox.start(&words(&format!("consume -g g -t t -X group.protocol={protocol}")));
    let mut views = watch.lines().map(|line| serde_json::from_str::<Value>(&line).expect("JSON"));
    let group = views
        .find(|group| group["lag"] == 0 && group["partitions"][0]["member"].is_string())
        .expect("no lag");
    assert_eq!(group["type"], protocol);
    assert_eq!(group["partitions"][0]["member"], group["members"][0]["member"]);
    assert!(
        sandbox
            .run(&words("groups reset --create g -t t --to-earliest"))
            .error(1)
            .contains("it has members")
    );
    assert!(sandbox.run(&words("groups delete g")).error(1).contains("NON_EMPTY_GROUP"));
    member.signal(Signal::INT);
    assert_eq!(member.finish().ok().lines().count(), 10);
    assert!(views.any(|group| group["state"] == "Empty"));
}

#[test]
fn watch_follows_a_classic_group() {
    watch_a_member("classic");
}

#[test]
fn watch_follows_a_kip_848_group() {
    watch_a_member("consumer");
}
