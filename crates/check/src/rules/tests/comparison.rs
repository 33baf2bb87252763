//! A pass must have been able to fail: the fields that are ignored unasked, the control run, and
//! `--id-field`.

use super::*;
use crate::rules::generated::is_generated;
use crate::rules::omissions::{FaultKind, Omission, omissions};
use crate::rules::plan::fault_targets;

const ORDERS: u32 = 30;

/// How a model service writes a group of orders as one record.
#[derive(Debug, Clone, Copy)]
enum Layout {
    Array,
    Objects,
    FieldNames,
    LinesOfText,
    Binary,
    ObservedLine,
}

impl Layout {
    const ALL: [Self; 6] = [
        Self::Array,
        Self::Objects,
        Self::FieldNames,
        Self::LinesOfText,
        Self::Binary,
        Self::ObservedLine,
    ];

    fn bundle(self, orders: &[u32], size: usize) -> RunResult {
        let mut result = result("");
        for group in orders.chunks(size) {
            let ids: Vec<String> = group.iter().copied().map(order_id).collect();
            let value = match self {
                Self::Array => json!({ "first": ids[0], "orders": ids }).to_string(),
                Self::Objects => json!({
                    "orders": ids.iter().map(|id| json!({ "id": id })).collect::<Vec<_>>(),
                })
                .to_string(),
                Self::FieldNames => {
                    let entries = ids.iter().map(|id| (id, json!({ "a": 1, "b": 2 })));
                    json!(entries.collect::<BTreeMap<_, _>>()).to_string()
                }
                Self::LinesOfText => {
                    json!({ "body": format!("Your orders:\n{}", ids.join("\n")) }).to_string()
                }
                Self::Binary => format!("\0{}", ids.join("\x0c")),
                Self::ObservedLine => {
                    result.lines.push(ids.join(","));
                    continue;
                }
            };
            result.topics.entry("out".to_owned()).or_default().push(record(&ids[0], &value));
        }
        result
    }
}

/// The id of order 1 is a prefix of that of order 10.
fn order_id(number: u32) -> String {
    format!("order-nr{number}")
}

fn options(id_field: Option<&str>) -> CompareOptions {
    let lines = (0..ORDERS).map(|number| {
        record(
            &(number + 1).to_string(),
            &json!({ "id": order_id(number), "n": number }).to_string(),
        )
    });
    CompareOptions {
        id_field: id_field.map(str::to_owned),
        input: InputLines::new(lines.collect()),
        ..CompareOptions::default()
    }
}

fn all_orders() -> Vec<u32> {
    (0..ORDERS).collect()
}

proptest! {
    #[test]
    fn check_45_each_output_that_is_not_compared_whole_is_named(
        service in prop::sample::select(&Service::ALL[..]),
    ) {
        let runs = [&service.run(1, 0..4), &service.run(2, (0..4).rev())];
        let parts = Reference::derive(&runs, &CompareOptions::default()).unwrap().parts();
        let omissions = omissions(&parts, &["metrics".to_owned()].into(), true);

        let is_compared_whole =
            matches!(service, Service::Copies | Service::Inserts | Service::Upserts);
        let names_a_part = omissions
            .iter()
            .any(|omission| matches!(omission, Omission::Fields(..) | Omission::RestOf(_)));
        prop_assert_eq!(names_a_part, !is_compared_whole);
        prop_assert!(omissions.contains(&Omission::Topic("metrics".to_owned())));
    }

    #[test]
    fn check_26_verdict_follows_the_ids_however_they_are_grouped(
        layout in prop::sample::select(&Layout::ALL[..]),
        deliveries in vec(
            prop_oneof![1 => Just(0), 60 => Just(1), 1 => Just(2_usize)],
            ORDERS as usize,
        ),
        size in 1..12_usize,
        is_exactly_once: bool,
    ) {
        let options = CompareOptions { is_exactly_once, ..options(Some("id")) };
        let runs = [&layout.bundle(&all_orders(), 10), &layout.bundle(&all_orders(), 7)];
        let reference = Reference::derive(&runs, &options).unwrap();
        prop_assert!(!reference.needs_control());

        let mut orders: Vec<u32> =
            (0..ORDERS).filter(|number| deliveries[*number as usize] > 0).collect();
        let lost = ORDERS as usize - orders.len();
        // An object cannot have a name twice, so the repeated orders begin a new record.
        let repeated: Vec<u32> =
            (0..ORDERS).filter(|number| deliveries[*number as usize] > 1).collect();
        let mut actual = layout.bundle(&orders, size);
        if let Layout::FieldNames = layout {
            actual
                .topics
                .entry("out".to_owned())
                .or_default()
                .extend_from_slice(layout.bundle(&repeated, size).records("out"));
        } else {
            orders.extend(&repeated);
            actual = layout.bundle(&orders, size);
        }
        let difference = reference.compare(&actual);
        prop_assert_eq!(difference.missing() as usize, lost);
        let is_wrong = lost > 0 || (is_exactly_once && !repeated.is_empty());
        let guarantee = Guarantee { is_exactly_once, ..Guarantee::default() };
        prop_assert_eq!(
            judge(&finished(), &difference, &guarantee).verdict,
            if is_wrong { Failed } else { Passed }
        );
    }

    #[test]
    fn check_26_shifted_bundles_are_undecided_without_the_option_and_lost_ones_fail(
        layout in prop::sample::select(&Layout::ALL[..]),
        size in 2..10_usize,
        lost in prop::option::of(0..ORDERS),
    ) {
        let reference =
            Reference::derive(&[&layout.bundle(&all_orders(), 10)], &options(None)).unwrap();
        let orders: Vec<u32> = (0..ORDERS).filter(|number| Some(*number) != lost).collect();
        let judgement = judge(
            &finished(),
            &reference.compare(&layout.bundle(&orders, size)),
            &Guarantee::default(),
        );
        prop_assert_eq!(judgement.verdict, if lost.is_some() { Failed } else { Undecided });
        let advice = Advice::UseIdField { field: "id".to_owned(), are_ids_long: true };
        prop_assert!(judgement.advice.contains(&advice), "{:?}", judgement.advice);
    }

    #[test]
    fn check_25_control_run_shows_that_no_model_service_is_compared_blindly(
        service in prop::sample::select(&Service::ALL[..]),
    ) {
        let runs = [&service.run(1, 0..10), &service.run(2, (0..10).rev())];
        let reference = Reference::derive(&runs, &CompareOptions::default()).unwrap();
        let is_compared_whole =
            matches!(service, Service::Copies | Service::Inserts | Service::Upserts);
        prop_assert_eq!(reference.needs_control(), !is_compared_whole);
        prop_assert!(reference.test_with(&service.run(3, 0..9)).is_ok());
    }
}

#[test]
fn check_24_only_random_ids_and_times_of_the_run_are_generated() {
    // 2023-11-14T22:13:20Z and the minute after it.
    let period = 1_700_000_000_000..=1_700_000_060_000;
    for (text, is_string, expected) in [
        ("f81d4fae-7dec-11d0-a765-00a0c91e6bf6", true, true),
        ("01ARZ3NDEKTSV4RRFFQ69G5FAV", true, true),
        ("00f067aa0ba902b7", true, true),
        ("00f067aa0ba902b", true, false),
        ("9000000000000000", false, false),
        ("1700000030", false, true),
        ("1700000030.25", false, true),
        ("1700000030250", true, true),
        ("1700000030250000", false, true),
        ("1700000030250000000", false, true),
        ("1600000030", false, false),
        ("2023-11-14T22:13:50Z", true, true),
        ("2023-11-15T00:13:50.123+02:00", true, true),
        ("2023-11-14 23:13:50.123456", true, true),
        ("2023-11-14T23:13:50Z", true, false),
        ("2023-11-14T22:20:00", true, false),
        ("2023-11-14", true, false),
        ("Your orders: 3, 10, 17", true, false),
        ("14588", false, false),
        ("NaN", true, false),
        ("", true, false),
    ] {
        assert_eq!(is_generated(text, is_string, &period), expected, "{text}");
    }
}

#[test]
fn check_24_payload_that_differs_is_never_ignored_unasked() {
    let runs = [&result(r#"a={"to":"a","body":"1,2"}"#), &result(r#"a={"to":"a","body":"2,1"}"#)];
    let undecided = Reference::derive(&runs, &CompareOptions::default()).unwrap_err();
    let advice = undecided.advice[1].to_string();
    assert!(
        undecided.verdict == Undecided
            && advice.contains("--ignore-field")
            && advice.contains("--id-field")
    );
}

#[test]
fn check_24_field_that_is_ignored_unasked_must_stay_a_time_or_a_random_id() {
    let paid = |charge: &str| result(&format!(r#"a={{"order":1,"charge":{charge}}}"#));
    let runs = [&paid(r#""00f067aa0ba902b7""#), &paid(r#""11f067aa0ba902b7""#)];
    let reference = Reference::derive(&runs, &CompareOptions::default()).unwrap();
    for (actual, expected) in [
        (paid(r#""22f067aa0ba902b7""#), Passed),
        (paid("null"), Failed),
        (paid(r#""""#), Failed),
        (paid("0"), Failed),
        (result(r#"a={"order":1}"#), Failed),
    ] {
        let verdict =
            judge(&finished(), &reference.compare(&actual), &Guarantee::default()).verdict;
        assert_eq!(verdict, expected, "{actual:?}");
    }
}

#[test]
fn check_25_form_that_misses_nothing_in_the_control_run_is_undecided_unless_the_user_chose_it() {
    let hash = |digit: u8| format!(r#"a={{"to":"a","hash":"{}"}}"#, digit.to_string().repeat(16));
    let mode = |mode| CompareOptions {
        modes: [("out".to_owned(), mode)].into(),
        ..CompareOptions::default()
    };
    let without_hash =
        CompareOptions { ignored_fields: ["hash".to_owned()].into(), ..CompareOptions::default() };
    for (case, runs, chosen) in [
        ("the payload looks like a random id", [1, 2, 3].map(hash), without_hash),
        (
            "only the keys agree",
            ["a=1,2", "a=2,1", "a=1"].map(str::to_owned),
            mode(CompareMode::Keys),
        ),
        (
            "the last value is a constant",
            ["a=1 a=end", "a=2 a=end", "a=3 a=end"].map(str::to_owned),
            mode(CompareMode::Latest),
        ),
    ] {
        // Another output that does notice the missing input must not vouch for this one.
        let [steady, backlog] =
            [&runs[0], &runs[1]].map(|run| result(&format!("{run} audit/1=x audit/2=x")));
        let control = result(&format!("{} audit/1=x", runs[2]));
        let reference =
            Reference::derive(&[&steady, &backlog], &CompareOptions::default()).unwrap();
        assert_eq!(reference.test_with(&control).unwrap_err().verdict, Undecided, "{case}");
        assert!(
            !Reference::derive(&[&steady, &backlog], &chosen).unwrap().needs_control(),
            "{case}"
        );
    }
}

#[test]
fn check_26_each_output_needs_its_own_ids_and_others_keep_their_comparison() {
    let named = Guarantee { dead_letter_topics: vec!["dead".to_owned()], ..Guarantee::default() };
    let rest = "audit/k=order-nr1,order-nr2 totals/k=2";
    let reference = Reference::derive(
        &[&result(&format!("k=order-nr1,order-nr2 {rest}"))],
        &options(Some("id")),
    )
    .unwrap();
    for (actual, expected) in [
        (format!("k=order-nr2 k=order-nr1 {rest}"), Passed),
        (format!("k=order-nr1 {rest}"), Failed),
        (format!("k=order-nr1,order-nr2x,xorder-nr2 {rest}"), Failed),
        (format!("k=order-nr1,order-nr2 {rest} totals/k=3"), Failed),
        (format!("dead/k=order-nr1 dead/k=order-nr2 {rest}"), Passed),
        (format!("dead/k=order-nr1,order-nr2 {rest}"), Undecided),
        (format!("k=order-nr1 dead/k=order-nr1 {rest}"), Failed),
    ] {
        assert_eq!(
            judge(&finished(), &reference.compare(&result(&actual)), &named).verdict,
            expected,
            "{actual}"
        );
    }
}

#[test]
fn check_26_complete_ids_do_not_pass_an_output_that_lacks_something_else() {
    let total = |sum: u32| {
        format!(r#"a={{"last":"order-nr1","sum":1}} a={{"last":"order-nr2","sum":{sum}}}"#)
    };
    let events = "invoice=order-nr1 shipment=order-nr1".to_owned();
    let bundles = "invoices=order-nr1,order-nr2 shipments=order-nr1,order-nr2".to_owned();
    for (expected, actual, verdict) in [
        (total(3), total(3), Passed),
        (total(3), total(2), Undecided),
        (events.clone(), format!("{events} {events}"), Passed),
        (events, "invoice=order-nr1".to_owned(), Undecided),
        (
            bundles.clone(),
            "invoices=order-nr1,order-nr2 shipments=order-nr2 shipments=order-nr1".to_owned(),
            Passed,
        ),
        (bundles, "invoices=order-nr1,order-nr2 shipments=order-nr2".to_owned(), Undecided),
    ] {
        let reference = Reference::derive(&[&result(&expected)], &options(Some("id"))).unwrap();
        let difference = reference.compare(&result(&actual));
        assert_eq!(
            judge(&finished(), &difference, &Guarantee::default()).verdict,
            verdict,
            "{actual}"
        );
    }
}

#[test]
fn check_26_ids_that_prove_nothing_are_undecided() {
    let repeated = InputLines::new(vec![record("1", r#"{"id":"order-nr1"}"#); 2]);
    let line = record("1", r#"{"id":"order-nr0","n":0}"#).describe();
    for (options, output, expected) in [
        (options(Some("n")), "k=1", Fact::ShortId("0".to_owned())),
        (options(Some("x")), "k=1", Fact::LineWithoutId { field: "x".to_owned(), line }),
        (
            CompareOptions { input: repeated, ..options(Some("id")) },
            "k=order-nr1",
            Fact::RepeatedId("order-nr1".to_owned()),
        ),
        (options(Some("id")), "k=14588", Fact::NoOutputHasIds),
    ] {
        let judgement = Reference::derive(&[&result(output)], &options).unwrap_err();
        assert_eq!((judgement.verdict, judgement.facts), (Undecided, vec![expected]));
    }
}

#[test]
fn check_26_totals_are_not_taken_for_lists_of_short_ids() {
    let reference = Reference::derive(
        &[&result(r#"a={"count":3,"sum":17} b={"count":4,"sum":21}"#)],
        &options(None),
    )
    .unwrap();
    let swapped = result(r#"a={"count":4,"sum":21} b={"count":3,"sum":17}"#);
    let judgement = judge(&finished(), &reference.compare(&swapped), &Guarantee::default());
    assert_eq!((judgement.verdict, judgement.advice), (Failed, Vec::new()));
}

#[test]
fn check_27_incidental_topics_are_disturbed_only_if_there_is_no_other() {
    let targets = |written: &[&str]| {
        let written = written.iter().map(|topic| (*topic).to_owned()).collect();
        Vec::from_iter(fault_targets(written, |topic| topic == "changelog"))
    };
    assert_eq!(targets(&["changelog", "out", "retry"]), ["out", "retry"]);
    assert_eq!(targets(&["changelog"]), ["changelog"]);
}

#[test]
fn check_45_kind_of_fault_is_named_if_none_of_its_faults_was_played() {
    let all_but =
        |left_out: &[Fault]| Vec::from_iter(Fault::all().filter(|fault| !left_out.contains(fault)));
    assert!(FaultKind::not_among(&all_but(&[Fault::StalledWrites])).is_empty());
    assert_eq!(
        FaultKind::not_among(&all_but(&[Fault::StalledWrites, Fault::RefusedWrites])),
        [FaultKind::FailingWrites].into()
    );
}
