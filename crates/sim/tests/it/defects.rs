//! Checks that the simulation finds intentional errors in the brokers.

use milena_core::consumer::share::AcknowledgeType::{Accept, Release};
use milena_sim::defect::Defect;
use milena_sim::swarm::Forced;
use milena_sim::{Options, run};

/// The maximum number of seeds to try. Most errors are found by one of the first few.
const SEEDS: u64 = 300;

#[track_caller]
fn finds(workload: &str, defect: Defect, violation: &str) {
    let is_found = |seed| {
        let report = run(
            seed,
            Options {
                forced: Forced::with(&[
                    workload,
                    "brokers=3",
                    "faults",
                    "fault/kill",
                    "fault/zombie",
                    "fault/island",
                ]),
                defect: Some(defect),
                ..Options::default()
            },
        );
        report.violations.iter().any(|found| found.starts_with(violation))
    };
    assert!((0..SEEDS).any(is_found), "{defect:?} is not found");
}

#[test]
fn acknowledgement_before_replication_is_found() {
    finds("workload=consumers", Defect::EarlyAcknowledgement, "lost");
}

#[test]
fn fetch_that_skips_a_record_is_found() {
    finds("workload=consumers", Defect::SkippedRecord, "skipped");
}

#[test]
fn missing_truncation_is_found() {
    finds("workload=consumers", Defect::MissingTruncation, "replicas differ");
}

#[test]
fn partition_with_two_owners_is_found() {
    finds("workload=group", Defect::SharedAssignment, "two owners in a generation");
    finds("workload=group", Defect::SharedAssignment, "two owners at a time");
}

#[test]
fn wrongly_stored_commit_is_found() {
    finds("workload=group", Defect::ShiftedCommit(-1), "wrong start");
    finds("workload=group", Defect::ShiftedCommit(1), "wrong start");
}

#[test]
fn wrong_end_of_a_transaction_is_found() {
    finds("workload=transactions", Defect::SwappedEnd, "committed but missing");
}

#[test]
fn visible_aborted_record_is_found() {
    finds("workload=transactions", Defect::IgnoredIsolation, "aborted record was read");
    finds("workload=transactions", Defect::IgnoredIsolation, "uncommitted input");
}

#[test]
fn wrong_offset_in_a_transaction_is_found() {
    finds("workload=transactions", Defect::ShiftedCommit(-1), "processed twice");
    finds("workload=transactions", Defect::ShiftedCommit(1), "never processed");
}

#[test]
fn wrongly_stored_acknowledgement_is_found() {
    finds("workload=share-group", Defect::MistakenAcknowledgement(Release, Accept), "dropped from the queue");
    finds(
        "workload=share-group",
        Defect::MistakenAcknowledgement(Accept, Release),
        "delivered after its commit",
    );
}
