//! Checks that a seed determines a run completely, and that the runs reach the hard cases.
//!
//! Every change to the clients or brokers changes the history of each seed. So an error that a seed
//! has found needs its own test.

use std::collections::BTreeSet;

use milena_sim::choices::Forced;
use milena_sim::plan::FaultKind;
use milena_sim::trace::TraceMode;
use milena_sim::worlds::WorldKind;
use milena_sim::{Options, Report, run};

const WORKLOADS: [&str; 4] =
    ["workload=consumers", "workload=group", "workload=transactions", "workload=share-group"];

/// The costly parts of a world. The tests here leave them to the runs of many seeds.
const LEFT_OUT: [&str; 8] = [
    "producer-*",
    "second-producer",
    "broker/*",
    "topic*",
    "fault/*",
    "link/*",
    "wire/*",
    "large-world",
];

/// Runs a seed with these choices, and checks that it finds no error.
#[track_caller]
fn passes(seed: u64, choices: &[&str], left_out: &[&str]) -> Report {
    let mut forced = Forced::default();
    left_out.iter().for_each(|name| forced.turn_off(name));
    choices.iter().for_each(|choice| forced.turn_on(choice));
    let report = run(seed, Options { forced, ..Options::default() });
    assert_eq!(
        report.violations,
        Vec::<String>::new(),
        "--seed {seed} --with {} --without '{}'",
        choices.join(","),
        left_out.join(",")
    );
    report
}

/// Runs seeds with faults at requests, until each prefix has had that many rare cases.
#[track_caller]
fn assert_reaches(workload: &str, wanted: &[(&str, usize)]) {
    let mut cases = BTreeSet::new();
    let is_complete = (0..400).any(|seed| {
        let report = passes(seed, &[workload, "faults", "fault/at-requests"], &LEFT_OUT);
        cases.extend(report.visits);
        wanted.iter().all(|(prefix, count)| {
            cases.iter().filter(|case| case.starts_with(prefix)).count() >= *count
        })
    });
    assert!(is_complete, "only {cases:?}");
}

#[test]
fn seed_determines_the_history() {
    let hash = |seed, workload| {
        run(
            seed,
            Options {
                forced: Forced::with(&[workload]),
                trace: TraceMode::Hash,
                ..Options::default()
            },
        )
        .hash
    };
    let mut hashes = BTreeSet::new();
    for (seed, workload) in (0..8).zip(WORKLOADS.into_iter().cycle()) {
        let first = hash(seed, workload);
        assert_eq!(
            first,
            hash(seed, workload),
            "--seed {seed} --with {workload} has two histories"
        );
        assert!(hashes.insert(first));
    }
}

#[test]
fn each_kind_of_fault_passes() {
    for (seed, kind) in (0..).zip(FaultKind::all()) {
        passes(seed, &["faults", &kind.name()], &["*"]);
    }
}

#[test]
fn each_kind_of_world_passes() {
    for (seed, world) in (0..).zip(WorldKind::all()) {
        passes(seed, &[&format!("world={world:?}")], &[]);
    }
}

/// Each half of the seeds has its own request versions, because some defects show only in one.
#[test]
fn calls_follow_a_cluster_that_is_changed_on_purpose() {
    for seed in 0..4 {
        passes(seed, &["world=changed-cluster", "kafka-3.9"], &[]);
        passes(seed + 4, &["world=changed-cluster"], &["kafka-3.9"]);
    }
}

/// The cases are that 100 callers wait at once, and that the timeout of one of them ends its wait.
#[test]
fn hundreds_of_callers_wait_for_memory_under_faults() {
    assert_reaches("many-waiters", &[("many waiters: ", 2)]);
}

/// The states are the seven requests of members, and loading.
#[test]
fn groups_survive_their_coordinator_in_every_state() {
    assert_reaches("workload=group", &[("group: the coordinator failed at", 8)]);
}

/// The runs have the three transaction versions, and a failure of the coordinator in each of its
/// six states.
#[test]
fn transactions_18_each_input_has_one_result_despite_faults() {
    let wanted = [("transactions: version", 3), ("transactions: the coordinator failed in", 6)];
    assert_reaches("workload=transactions", &wanted);
}

/// The three roles of brokers and an acknowledgement fail, and a worker closes with records that it
/// has not handled.
#[test]
fn share_31_no_record_is_lost_when_any_process_fails() {
    assert_reaches("workload=share-group", &[("share group: ", 5)]);
}
