//! One dead letter excuses the results of one input, and a pass needs each compared record or its
//! dead letter.

use super::*;

const ORDERS: usize = 8;

/// What a model service writes for an order that has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LetterStyle {
    Copy,
    /// The order inside an object with the number of the attempt, so that the duplicates of a
    /// letter differ.
    Envelope,
    ErrorWithId,
    /// It has only the key of its order, which other orders share.
    Anonymous,
}

/// A service that writes an invoice, two shipments and a row for each order. Its input has only two
/// keys.
#[derive(Debug, Clone, Copy)]
struct Shop {
    style: LetterStyle,
    has_long_ids: bool,
    uses_id_field: bool,
}

impl Shop {
    fn id(self, order: usize) -> serde_json::Value {
        if self.has_long_ids { json!(format!("order-{order:04}")) } else { json!(order + 100) }
    }

    fn input(self, order: usize) -> OutputRecord {
        record(
            &format!("customer-{}", order % 2),
            &json!({ "id": self.id(order), "amount": 5 }).to_string(),
        )
    }

    /// `letters` has the number of dead letters for each order. An order that has any has no
    /// results.
    fn run(self, letters: &[usize]) -> RunResult {
        let mut result = result("");
        for (order, copies) in letters.iter().enumerate() {
            let id = self.id(order);
            let mut write = |topic: &str, value: serde_json::Value| {
                let output = record(&format!("customer-{}", order % 2), &value.to_string());
                result.topics.entry(topic.to_owned()).or_default().push(output);
            };

            for attempt in 0..*copies {
                let letter = match self.style {
                    LetterStyle::Copy => json!({ "amount": 5, "id": id }),
                    LetterStyle::Envelope => json!({ "attempt": attempt, "order": { "id": id } }),
                    LetterStyle::ErrorWithId => json!({ "error": "refused", "id": id }),
                    LetterStyle::Anonymous => json!({ "error": "refused" }),
                };
                write("dead", letter);
            }
            if *copies == 0 {
                write("invoices", json!({ "id": id }));
                write("shipments", json!({ "id": id, "parcel": "first" }));
                write("shipments", json!({ "id": id, "parcel": "second" }));
                result.lines.push(format!("{}|paid", id.to_string().trim_matches('"')));
            }
        }
        result
    }

    fn verdict(self, actual: &RunResult) -> CheckVerdict {
        let options = CompareOptions {
            input: InputLines::new((0..ORDERS).map(|order| self.input(order)).collect()),
            id_field: self.uses_id_field.then(|| "id".to_owned()),
            ..CompareOptions::default()
        };
        let reference = Reference::derive(&[&self.run(&[0; ORDERS])], &options).unwrap();
        let guarantee =
            Guarantee { dead_letter_topics: vec!["dead".to_owned()], ..Guarantee::default() };
        judge(&finished(), &reference.compare(actual), &guarantee).verdict
    }
}

fn shops() -> impl Strategy<Value = Shop> {
    use LetterStyle::{Anonymous, Copy, Envelope, ErrorWithId};

    let styles = prop::sample::select(vec![Copy, Envelope, ErrorWithId, Anonymous]);
    (styles, 0..3).prop_map(|(style, ids)| Shop {
        style,
        has_long_ids: ids > 0,
        uses_id_field: ids > 1,
    })
}

fn letter_counts() -> impl Strategy<Value = Vec<usize>> {
    vec(prop_oneof![3 => Just(0), 1 => Just(1), 1 => Just(3_usize)], ORDERS)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn check_43_dead_letter_excuses_all_results_of_its_input_if_it_can_be_attributed(
        shop in shops(),
        letters in letter_counts(),
    ) {
        let is_anonymous =
            shop.style == LetterStyle::Anonymous && letters.iter().any(|copies| *copies > 0);
        prop_assert_eq!(
            shop.verdict(&shop.run(&letters)),
            if is_anonymous { Undecided } else { Passed }
        );
    }

    #[test]
    fn check_43_removing_the_only_copy_of_a_record_or_of_its_dead_letter_ends_a_pass(
        shop in shops(),
        mut letters in letter_counts(),
        order in 0..ORDERS,
        output in prop::sample::select(&["dead", "invoices", "shipments", "observed"][..]),
    ) {
        letters[order] = usize::from(output == "dead");
        let mut actual = shop.run(&letters);
        let results_before = letters[..order].iter().filter(|copies| **copies == 0).count();
        let index = match output {
            "dead" => letters[..order].iter().sum(),
            "shipments" => 2 * results_before,
            _ => results_before,
        };
        match actual.topics.get_mut(output) {
            Some(records) => drop(records.remove(index)),
            None => drop(actual.lines.remove(index)),
        }

        // With `--id-field`, the other shipment still has the id.
        let is_provable =
            shop.style != LetterStyle::Anonymous && !(shop.uses_id_field && output == "shipments");
        let verdict = shop.verdict(&actual);
        prop_assert!(verdict == Failed || (verdict == Undecided && !is_provable), "{:?}", verdict);
    }
}

#[test]
fn check_43_records_in_another_topic_are_no_dead_letters_of_the_named_one() {
    let named = Guarantee { dead_letter_topics: vec!["dead".to_owned()], ..Guarantee::default() };
    assert_eq!(verdict(&finished(), "a=1 dead/b=x retry/c=x", &named), Undecided);
}

/// Judges a run with the dead-letter topic `dead`. Line `n` of its input has the key `n` and the
/// value `order(n)`.
fn judge_orders(
    order: impl Fn(usize) -> serde_json::Value,
    expected: &str,
    actual: &str,
) -> CheckVerdict {
    let input = (0..ORDERS).map(|number| record(&number.to_string(), &order(number).to_string()));
    let options =
        CompareOptions { input: InputLines::new(input.collect()), ..CompareOptions::default() };
    let reference = Reference::derive(&[&result(expected)], &options).unwrap();
    let guarantee =
        Guarantee { dead_letter_topics: vec!["dead".to_owned()], ..Guarantee::default() };
    judge(&finished(), &reference.compare(&result(actual)), &guarantee).verdict
}

fn for_orders(orders: impl IntoIterator<Item = usize>, write: impl Fn(usize) -> String) -> String {
    orders.into_iter().map(|number| write(number) + " ").collect()
}

fn short_order(number: usize) -> serde_json::Value {
    json!({ "id": number + 100, "amount": 5 })
}

fn long_order(number: usize) -> serde_json::Value {
    json!({ "id": format!("order-{number:04}"), "amount": 5 })
}

#[test]
fn check_43_key_that_equals_a_line_number_by_chance_excuses_nothing() {
    let invoice = |number: usize| format!("{}=INV{}", number % 2, number + 100);
    let letters = for_orders(0..2, |number| format!("dead/{number}={}", short_order(number)));

    let actual = letters + &for_orders(6..ORDERS, invoice);
    assert_eq!(judge_orders(short_order, &for_orders(0..ORDERS, invoice), &actual), Failed);
}

#[test]
fn check_43_letter_stands_for_several_inputs_only_if_it_holds_them() {
    for order in [short_order, long_order] {
        let id = |number| json!({ "id": order(number)["id"] });
        let invoice = |number| format!("k={}", id(number));

        for (letter, expected) in [
            (json!({ "orders": [order(0), order(1), order(2)] }), Passed),
            (json!({ "orders": [order(0), order(1)] }), Failed),
            (json!({ "order": order(0), "batch": [id(0), id(1), id(2)] }), Undecided),
        ] {
            let actual = format!("dead/k={letter} {}", for_orders(3..ORDERS, invoice));
            assert_eq!(
                judge_orders(order, &for_orders(0..ORDERS, invoice), &actual),
                expected,
                "{letter}"
            );
        }
    }
}

#[test]
fn check_43_letter_of_the_reference_may_report_another_error() {
    let invoice = |number| format!("k={}", long_order(number));
    let letter = |error: &'static str| {
        move |number| format!("dead/k={}", json!({ "error": error, "order": long_order(number) }))
    };
    let expected = for_orders(0..2, letter("invalid")) + &for_orders(2..ORDERS, invoice);

    for (parked, verdict) in [(0..4, Passed), (1..4, Failed), (0..3, Failed)] {
        let actual =
            for_orders(parked.clone(), letter("unavailable")) + &for_orders(4..ORDERS, invoice);
        assert_eq!(judge_orders(long_order, &expected, &actual), verdict, "{parked:?}");
    }
}

#[test]
fn check_43_result_with_another_key_than_its_letter_proves_no_loss() {
    let entries = |number: usize| format!("{number}=debit shop=credit");
    let actual = format!("dead/0={} {}", short_order(0), for_orders(1..ORDERS, entries));
    assert_eq!(judge_orders(short_order, &for_orders(0..ORDERS, entries), &actual), Undecided);
}
