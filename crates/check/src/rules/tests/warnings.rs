//! What the runs without faults show: how many inputs reach an output, duplicates, a changed order,
//! and missing commits.

use super::*;
use crate::rules::warnings::{Warning, inspect_commits, inspect_results};

const ORDERS: usize = 8;

fn event(order: usize, kind: &str) -> OutputRecord {
    record(&format!("customer-{}", order % 2), &json!({ "id": order, "kind": kind }).to_string())
}

fn options() -> CompareOptions {
    let input = InputLines::new((0..ORDERS).map(|order| event(order, "order")).collect());
    CompareOptions { input, ..CompareOptions::default() }
}

/// Writes an invoice for each of these orders, and then a shipment for each.
fn run(orders: &[usize]) -> RunResult {
    let events = ["invoice", "shipment"]
        .iter()
        .flat_map(|kind| orders.iter().map(|order| event(*order, kind)));
    RunResult { topics: [("out".to_owned(), events.collect())].into(), ..result("") }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// The model service filters its input, has two results for each order, and may repeat or swap
    /// orders.
    #[test]
    fn check_47_warnings_name_exactly_the_duplicates_and_the_changes_of_order_within_a_key(
        mut orders in prop::sample::subsequence(Vec::from_iter(0..ORDERS), 2..=ORDERS),
        swapped in prop::option::of(any::<prop::sample::Index>()),
        repeats in 0..3_usize,
    ) {
        let steady = run(&orders);
        let reference = Reference::derive(&[&steady], &options()).unwrap();
        let reached = Fact::ReachedInputs {
            source: reference.parts()[0].source.clone(),
            inputs: orders.len(),
            total: ORDERS,
        };
        prop_assert_eq!(reference.count_reached_inputs(), [reached]);

        let mut expected = (2 * repeats as u64, 0);
        if let Some(index) = swapped.map(|index| index.index(orders.len() - 1)) {
            orders.swap(index, index + 1);
            expected.1 = u64::from(orders[index] % 2 == orders[index + 1] % 2);
        }
        orders.extend_from_within(..repeats);

        let mut found = (0, 0);
        for warning in inspect_results(&[&steady, &run(&orders)], &options()) {
            match warning {
                Warning::Duplicates(_, items) => found.0 += items.total,
                Warning::Reordered(_, items) => found.1 += items.total,
                other => prop_assert!(false, "{:?}", other),
            }
        }
        prop_assert_eq!(found, expected);
    }
}

#[test]
fn check_47_equal_records_that_cannot_be_traced_are_duplicates_only_if_the_runs_differ_in_them() {
    let warnings =
        |first, second| inspect_results(&[&result(first), &result(second)], &options()).len();
    assert_eq!(warnings("a=paid a=paid", "a=paid a=paid"), 0);
    assert_eq!(warnings("a=paid", "a=paid a=paid"), 1);
}

#[test]
fn check_47_offsets_that_stay_uncommitted_get_a_warning() {
    let with = |commits| Sample { commits, ..finished().last };
    for (last, expected) in [
        (with(Commits::AtEnd), None),
        (with(Commits::Behind(3)), Some(Warning::UncommittedEnd(3))),
        (with(Commits::None), Some(Warning::NoCommits)),
        (Sample { fed: 0, ..with(Commits::None) }, None),
    ] {
        assert_eq!(inspect_commits(last), expected);
    }
}

#[test]
fn check_47_duplicates_are_reported_although_their_timestamps_differ() {
    let order = |number| json!({ "id": format!("order-{number:04}") });
    let input =
        InputLines::new((0..3).map(|number| record("k", &order(number).to_string())).collect());
    let run = |start: i64| {
        let copy = |(at, number)| format!("k={} ", json!({ "order": order(number), "at": at }));
        result(&(start..).zip([0, 1, 1, 2]).map(copy).collect::<String>())
    };

    let runs = [&run(1_700_000_001_000), &run(1_700_000_002_000)];
    let warnings = inspect_results(&runs, &CompareOptions { input, ..CompareOptions::default() });
    assert!(
        matches!(&warnings[..], [Warning::Duplicates(_, extra)] if extra.total == 1),
        "{warnings:?}"
    );
}
