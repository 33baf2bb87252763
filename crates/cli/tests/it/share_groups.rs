//! `milena consume --share-group`, and share groups in `milena groups`.

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::groups::with_ten_records;
use crate::support::{Sandbox, words};

#[test]
fn only_printed_records_are_accepted() {
    let sandbox = with_ten_records();
    assert_eq!(
        sandbox.ok(&words("consume --share-group q -t t -o beginning -c 3 -X max.poll.records=8")),
        "0\n1\n2\n"
    );
    assert_eq!(sandbox.ok(&words("consume --share-group q -t t -e")), "3\n4\n5\n6\n7\n8\n9\n");
    assert_eq!(sandbox.ok(&words("consume --share-group q -t t -e")), "");
}

/// Each run fetches all records that are left, prints one, and releases the others.
#[test]
fn command_14_fourth_release_of_a_record_causes_a_warning() {
    let sandbox = with_ten_records();
    for run in 1..=4 {
        let line = "consume --share-group q -t t -o beginning -c 1 -X max.poll.records=100";
        let finished = sandbox.run(&words(line));
        let has_warned = finished.stderr.contains("released without being printed");
        assert_eq!(has_warned, run == 4, "{finished:?}");
        assert_eq!(finished.stderr.contains("offset 4 of t-0"), run == 4, "{finished:?}");
        assert_eq!(finished.ok(), format!("{}\n", run - 1));
    }
}

#[test]
fn share_42_new_group_says_that_it_skips_old_records() {
    let sandbox = with_ten_records();
    assert!(
        sandbox
            .run(&words("consume --share-group q -t t -c 0"))
            .stderr
            .contains("reads only new records")
    );
    let logged = sandbox.run(&words("consume --share-group q -t t -c 1 -o beginning -v")).stderr;
    assert!(
        logged.contains("joining the share group; a new group reads only new records"),
        "{logged}"
    );
}

#[test]
fn started_group_says_how_to_get_old_records() {
    let sandbox = with_ten_records();
    sandbox.ok(&words("groups reset q --create --share -t t --to-latest"));
    let finished = sandbox.run(&words("consume --share-group q -t t -o beginning -e"));
    assert!(finished.stderr.contains("`milena groups reset q -t t --to-earliest`"), "{finished:?}");
    assert_eq!(finished.ok(), "");
}

#[test]
fn group_id_of_the_file_is_not_used_with_a_share_group() {
    let sandbox = with_ten_records();
    sandbox.file("service", "group.id=billing");
    let finished =
        sandbox.run(&words("--data data -F service consume --share-group q -t t -o 5 -e"));
    let error = finished.error(2);
    assert!(error.contains("takes only -o beginning") && !error.contains("billing"), "{error}");
}

#[test]
fn share_group_is_listed_reset_and_deleted() {
    let sandbox = with_ten_records();
    let _broker = sandbox.broker("0");
    let json = |line| serde_json::from_str::<Value>(&sandbox.ok(&words(line))).expect("JSON");
    sandbox.ok(&words("groups reset q --create --share -t t --to-offset 4"));
    let listed = json("groups list --json");
    assert_eq!(
        json!([listed["type"], listed["state"], listed["lag"]]),
        json!(["share", "Empty", 6])
    );

    let mut member = sandbox.start(&words("consume --share-group q -t t"));
    assert_eq!(member.first_line().trim(), "4");
    assert!(json("groups describe q --json")["partitions"][0]["members"][0].is_string());
    assert!(
        sandbox
            .run(&words("groups reset q -t t --to-earliest"))
            .error(1)
            .contains("it has members")
    );
    member.signal(Signal::INT);
    member.finish().ok();

    sandbox.ok(&words("groups reset q --all-topics --to-offset 9"));
    assert_eq!(sandbox.ok(&words("consume --share-group q -t t -c 1")), "9\n");
    assert!(sandbox.run(&words("groups delete q -t t:0")).error(1).contains("whole topics"));
    sandbox.ok(&words("groups delete q -t t"));
    assert_eq!(json("groups describe q --json")["partitions"], json!([]));
    assert_eq!(sandbox.ok(&words("groups delete q")), "deleted q\n");
}

#[test]
#[ignore = "second tier: it waits 15 s for the warning"]
fn warnings_01_share_member_reports_a_missing_coordinator() {
    let sandbox = Sandbox::new();
    let _cluster = sandbox.cluster();
    sandbox.ok(&words("topics create t"));
    sandbox.ok(&words("cluster intercept FindCoordinator error=COORDINATOR_NOT_AVAILABLE"));
    let mut member = sandbox.start(&words("consume --share-group q -t t"));
    assert!(
        member.error_lines().any(|line| line.contains("cannot find the coordinator of group `q`"))
    );
}
