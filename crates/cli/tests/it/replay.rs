//! `milena replay`.

use crate::support::{Sandbox, words};

fn letter(value: &str) -> String {
    let headers = r#"["own","1","__dlq.errors.topic","orders","__dlq.errors.partition","2","__dlq.errors.copy","complete"]"#;
    format!("{{\"key\":\"k\",\"payload\":\"{value}\",\"headers\":{headers}}}\n")
}

#[test]
fn processor_18_dead_letters_return_once_without_their_error_headers() {
    let sandbox = Sandbox::new();
    let _broker = sandbox.broker("0");
    sandbox.ok(&words("topics create -t orders -p 3"));
    sandbox.ok(&words("topics create -t dlq -p 2"));
    let add = |lines: String| sandbox.run_with(&words("produce dlq --json -p 1"), lines).ok();
    add(letter("a") + &letter("b"));
    assert_eq!(sandbox.ok(&words("replay dlq")), "dead letters replayed from dlq: 2\n");

    add(letter("c") + "{\"key\":\"k\",\"payload\":\"no headers\"}\n");
    for _ in 0..2 {
        let error = sandbox.run(&words("replay dlq")).error(1);
        assert!(error.contains("offset 3 of dlq-1") && error.contains("not a dead letter"), "{error}");
    }
    let orders = sandbox.ok(&["consume", "orders", "-e", "-f", r"%p %k %s %h\n"]);
    assert_eq!(orders, "2 k a own=1\n2 k b own=1\n2 k c own=1\n");
}

#[test]
fn processor_18_large_dead_letter_and_one_with_only_headers_are_replayed() {
    let sandbox = Sandbox::new();
    let _broker = sandbox.broker("0");
    sandbox.ok(&words("topics create -t orders -p 3 -c max.message.bytes=2000"));
    sandbox.ok(&words("topics create -t dlq -p 1"));
    let only_headers = letter("v").replace(r#""k""#, "null").replace(r#""v""#, "null");
    let letters = [letter(&"a".repeat(50_000)), only_headers];
    sandbox.run_with(&words("produce dlq --json"), letters.concat()).ok();
    sandbox.ok(&words("replay dlq"));
    assert_eq!(sandbox.ok(&["consume", "orders", "-e", "-f", r"%S %h\n"]), "50000 own=1\n-1 own=1\n");
}

#[test]
fn processor_18_refused_dead_letter_does_not_repeat_the_others() {
    let sandbox = Sandbox::new();
    let _broker = sandbox.broker("0");
    sandbox.ok(&words("topics create -t orders -p 3 -c cleanup.policy=compact"));
    let letters = [letter("a"), letter("b").replace(r#""k""#, "null"), letter("c")];
    sandbox.run_with(&words("produce dlq --json -p 0"), letters.concat()).ok();
    for _ in 0..2 {
        let error = sandbox.run(&words("replay dlq")).error(1);
        assert!(error.contains("offset 1 of dlq-0"), "{error}");
    }
    assert_eq!(sandbox.ok(&words("consume orders -e")), "a\n");
}

#[test]
fn processor_18_old_dead_letters_without_progress_need_a_chosen_start() {
    let sandbox = Sandbox::new();
    let _broker = sandbox.broker("0");
    sandbox.ok(&words("topics create -t orders -p 3"));
    sandbox.ok(&words("topics create -t dlq -p 2 -c retention.ms=-1"));
    sandbox.run_with(&words("produce dlq --json"), letter("a").replacen('{', r#"{"ts":1000,"#, 1)).ok();
    for _ in 0..2 {
        let error = sandbox.run(&words("replay dlq")).error(1);
        assert!(error.contains("may have been replayed already"), "{error}");
    }
    sandbox.ok(&words("groups reset milena-replay --create -t dlq --to-earliest"));
    assert_eq!(sandbox.ok(&words("replay dlq")), "dead letters replayed from dlq: 1\n");
}
