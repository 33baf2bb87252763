//! Checks that the simulation finds intentional errors in the brokers.

use milena_core::consumer::share::AcknowledgeType::{Accept, Release};
use milena_sim::defect::Defect;
use milena_sim::scenario::Scenario;
use milena_sim::{Options, run};

/// The maximum number of seeds to try. Each error is found by about every second seed.
const SEEDS: u64 = 30;

#[track_caller]
fn finds(scenario: Scenario, defect: Defect, violation: &str) {
    let is_found = |seed| {
        let report = run(seed, Options { scenario, defect: Some(defect), ..Options::default() });
        report.violations.iter().any(|found| found.starts_with(violation))
    };
    assert!((0..SEEDS).any(is_found), "{defect:?} is not found");
}

#[test]
fn acknowledgement_before_replication_is_found() {
    finds(Scenario::Random, Defect::EarlyAcknowledgement, "lost");
}

#[test]
fn fetch_that_skips_a_record_is_found() {
    finds(Scenario::Random, Defect::SkippedRecord, "skipped");
}

#[test]
fn missing_truncation_is_found() {
    finds(Scenario::Random, Defect::MissingTruncation, "replicas differ");
}

#[test]
fn partition_with_two_owners_is_found() {
    finds(Scenario::Groups, Defect::SharedAssignment, "two owners in a generation");
    finds(Scenario::Groups, Defect::SharedAssignment, "two owners at a time");
}

#[test]
fn wrongly_stored_commit_is_found() {
    finds(Scenario::Groups, Defect::ShiftedCommit(-1), "wrong start");
    finds(Scenario::Groups, Defect::ShiftedCommit(1), "never handled");
}

#[test]
fn wrong_end_of_a_transaction_is_found() {
    finds(Scenario::Transactions, Defect::SwappedEnd, "committed but missing");
}

#[test]
fn visible_aborted_record_is_found() {
    finds(Scenario::Transactions, Defect::IgnoredIsolation, "aborted but visible");
    finds(Scenario::Transactions, Defect::IgnoredIsolation, "markers differ");
}

#[test]
fn wrong_offset_in_a_transaction_is_found() {
    finds(Scenario::Transactions, Defect::ShiftedCommit(-1), "processed twice");
    finds(Scenario::Transactions, Defect::ShiftedCommit(1), "never processed");
}

#[test]
fn wrongly_stored_acknowledgement_is_found() {
    finds(Scenario::ShareGroups, Defect::MistakenAcknowledgement(Release, Accept), "dropped from the queue");
    finds(
        Scenario::ShareGroups,
        Defect::MistakenAcknowledgement(Accept, Release),
        "delivered after its commit",
    );
}
