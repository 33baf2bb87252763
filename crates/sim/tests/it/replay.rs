//! Checks that a seed determines a run completely, and that seeds which once found errors now pass.
//!
//! Every change to the clients or brokers changes the history of each seed. So an error that a seed has found also needs its own test.

use milena_sim::scenario::Scenario;
use milena_sim::trace::TraceMode;
use milena_sim::{Options, run};

fn hash(seed: u64) -> u64 {
    run(seed, Options { trace: TraceMode::Hash, ..Options::default() }).hash
}

#[test]
fn seed_determines_the_history() {
    for seed in [3, 30, 626] {
        assert_eq!(hash(seed), hash(seed), "seed {seed} has two histories");
    }
    assert_ne!(hash(3), hash(30));
}

#[test]
fn seed_determines_the_history_of_a_group() {
    let options = Options { scenario: Scenario::Groups, trace: TraceMode::Hash, ..Options::default() };
    for seed in 0..3 {
        assert_eq!(run(seed, options.clone()).hash, run(seed, options.clone()).hash, "seed {seed}");
    }
}

/// The states are the seven requests of members, and loading.
#[test]
fn groups_survive_their_coordinator_in_every_state() {
    let mut states = std::collections::BTreeSet::new();
    let is_complete = (0..200).any(|seed| {
        let report = run(seed, Options { scenario: Scenario::Groups, ..Options::default() });
        assert_eq!(report.violations, Vec::<String>::new(), "seed {seed}");
        states.extend(report.history.group.coordinator_faults);
        states.len() == 8
    });
    assert!(is_complete, "only {states:?}");
}

#[test]
fn seed_determines_the_history_of_transactions() {
    let options = Options { scenario: Scenario::Transactions, trace: TraceMode::Hash, ..Options::default() };
    assert_eq!(run(0, options.clone()).hash, run(0, options.clone()).hash);
}

/// Runs seeds until they have had the three transaction versions, and a failure of the coordinator in each of its six states.
#[test]
fn transactions_18_each_input_has_one_result_despite_faults() {
    let mut coverage = std::collections::BTreeSet::new();
    let is_complete = (0..200).any(|seed| {
        let report = run(seed, Options { scenario: Scenario::Transactions, ..Options::default() });
        assert_eq!(report.violations, Vec::<String>::new(), "seed {seed}");
        coverage.extend(report.history.transactions.coverage);
        let count = |start| coverage.iter().filter(|what| what.starts_with(start)).count();
        ["transaction.version", "the coordinator failed in", "the epochs"].map(count) == [3, 6, 1]
    });
    assert!(is_complete, "only {coverage:?}");
}

#[test]
fn seed_determines_the_history_of_a_share_group() {
    let options = Options { scenario: Scenario::ShareGroups, trace: TraceMode::Hash, ..Options::default() };
    assert_eq!(run(0, options.clone()).hash, run(0, options.clone()).hash);
}

/// Runs seeds until workers have crashed and closed, the three roles of brokers and an acknowledgement have failed, and a record was exhausted.
#[test]
fn share_31_no_record_is_lost_when_any_process_fails() {
    let mut coverage = std::collections::BTreeSet::new();
    let is_complete = (0..200).any(|seed| {
        let report = run(seed, Options { scenario: Scenario::ShareGroups, ..Options::default() });
        assert_eq!(report.violations, Vec::<String>::new(), "seed {seed}");
        coverage.extend(report.history.share.coverage);
        coverage.len() == 7
    });
    assert!(is_complete, "only {coverage:?}");
}

#[test]
fn every_scenario_passes() {
    for scenario in Scenario::ALL {
        for seed in 0..2 {
            let violations = run(seed, Options { scenario, ..Options::default() }).violations;
            assert_eq!(violations, Vec::<String>::new(), "seed {seed} of {scenario}");
        }
    }
}

/// The errors that these seeds have found: 123, 291: a broker created the log of a deleted topic again, because it learned of its role
/// before the deletion. 283, 695: a topic was deleted between a broker's registration and the controller's handling of it. 995: outdated
/// metadata led a producer to a deleted topic and back. 69, 976: a repeated control request arrived after the next one.
#[test]
fn recreated_topics_pass_with_seeds_that_once_failed() {
    for seed in [69, 123, 283, 291, 695, 976, 995] {
        let options = Options { scenario: Scenario::TopicRecreated, ..Options::default() };
        assert_eq!(run(seed, options.clone()).violations, Vec::<String>::new(), "seed {seed}");
    }
}

/// The errors that these seeds have found: 3, 19: a restarted leader did not know a producer's second to last batch. 164: a leader waited
/// half a minute for a dead controller. 3000: a recovery changed the start offset of a leader epoch. 28526, 34448, 68323, 70692: a control
/// request on a silently lost connection waited half a minute. 7163: a former leader wrongly reported a missing batch. 97175: an
/// error of the simulation itself, a torn write long after the end of all faults. 1972: a consumer read from a former leader and started
/// again.
#[test]
fn all_scenarios_pass_with_seeds_that_once_failed() {
    for seed in [3, 19, 164, 236, 1972, 3000, 7163, 28526, 34448, 68323, 70692, 97175] {
        let violations = run(seed, Options::default()).violations;
        assert_eq!(violations, Vec::<String>::new(), "seed {seed}");
    }
}

/// The errors that these seeds have found: 322, 3629: the next coordinator fenced a static member that had returned during a rebalance.
/// 4239: `__consumer_offsets` was created with fewer replicas than min.insync.replicas.
#[test]
fn groups_pass_with_seeds_that_once_failed() {
    for seed in [322, 3629, 4239] {
        let options = Options { scenario: Scenario::Groups, ..Options::default() };
        assert_eq!(run(seed, options.clone()).violations, Vec::<String>::new(), "seed {seed}");
    }
}
