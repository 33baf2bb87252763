//! Checks that the simulation finds intentional errors in the brokers.

use milena_core::consumer::share::AcknowledgeType::{Accept, Release};
use milena_sim::choices::Forced;
use milena_sim::defect::Defect;
use milena_sim::{Options, run};

/// The maximum number of seeds to try. Most errors are found by one of the first few.
const SEEDS: u64 = 50;

// The worlds have only these choices, because a random one costs several times more.
const FAILOVERS: &[&str] =
    &["workload=consumers", "faults", "fault/kill", "fault/zombie", "fault/island"];
/// Only a consumer that is behind can skip a record, and only if that record is the last one of its
/// batch.
const SEEKS: &[&str] = &["workload=consumers", "habits", "seeks", "producer-0/batch.size=0"];
const GROUP: &[&str] = &["workload=group", "members=3", "faults", "habits"];
const TRANSACTIONS: &[&str] =
    &["workload=transactions", "processors=2", "writers=1", "faults", "program-crashes"];
const SHARE_GROUP: &[&str] =
    &["workload=share-group", "writers=1", "faults", "releases", "program-crashes"];

#[track_caller]
fn finds(world: &[&str], defect: Defect, violations: &[&str]) {
    let mut forced = Forced::with(world);
    let mut missing = violations.to_vec();
    forced.turn_off("*");
    let are_all_found = |seed| {
        let report = run(
            seed,
            Options { forced: forced.clone(), defect: Some(defect), ..Options::default() },
        );
        missing.retain(|kind| !report.violations.iter().any(|found| found.starts_with(kind)));
        missing.is_empty()
    };
    assert!((0..SEEDS).any(are_all_found), "{defect:?} is not found as {missing:?}");
}

#[test]
fn acknowledgement_before_replication_is_found() {
    finds(FAILOVERS, Defect::EarlyAcknowledgement, &["lost"]);
}

#[test]
fn fetch_that_skips_a_record_is_found() {
    finds(SEEKS, Defect::SkippedRecord, &["skipped"]);
}

#[test]
fn missing_truncation_is_found() {
    finds(FAILOVERS, Defect::MissingTruncation, &["replicas differ"]);
}

#[test]
fn partition_with_two_owners_is_found() {
    finds(GROUP, Defect::SharedAssignment, &["two owners in a generation", "two owners at a time"]);
}

#[test]
fn wrongly_stored_commit_is_found() {
    finds(GROUP, Defect::ShiftedCommit(-1), &["wrong start"]);
    finds(GROUP, Defect::ShiftedCommit(1), &["wrong start"]);
}

#[test]
fn wrong_end_of_a_transaction_is_found() {
    finds(TRANSACTIONS, Defect::SwappedEnd, &["committed but missing"]);
}

#[test]
fn visible_aborted_record_is_found() {
    finds(
        TRANSACTIONS,
        Defect::IgnoredIsolation,
        &["aborted record was read", "uncommitted input"],
    );
}

#[test]
fn wrong_offset_in_a_transaction_is_found() {
    finds(TRANSACTIONS, Defect::ShiftedCommit(-1), &["processed twice"]);
    finds(TRANSACTIONS, Defect::ShiftedCommit(1), &["never processed"]);
}

#[test]
fn wrongly_stored_acknowledgement_is_found() {
    finds(
        SHARE_GROUP,
        Defect::MistakenAcknowledgement(Release, Accept),
        &["dropped from the queue"],
    );
    finds(
        SHARE_GROUP,
        Defect::MistakenAcknowledgement(Accept, Release),
        &["delivered after its commit"],
    );
}
