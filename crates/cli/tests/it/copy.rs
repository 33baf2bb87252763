//! Copying a topic with `milena consume | milena produce` keeps everything in the records.

use std::io::Write as _;

use crate::book::blocks;
use crate::support::{Finished, Running, Sandbox, earthquakes, words};

/// A format with all parts of a record except its topic.
const EVERYTHING: &str = r"%p/%o %T %K[%k] %S[%s] %h\n";

/// Records in three partitions: with null and empty values, duplicate and null headers, and bytes
/// that are not UTF-8.
const RECORDS: &str = r#"{"partition":2,"ts":1517363399650,"key":"k","payload":"v","headers":["b","1","a",null,"b",""]}
{"partition":0,"ts":1517363399000,"key":"deleted","payload":null}
{"partition":0,"ts":0,"key":null,"payload":""}
{"partition":2,"ts":7,"key":"","payload":"two\nlines \u0000 \"é\""}
{"partition":1,"ts":8,"key":"/wA=","key_encoding":"base64","payload":"/g==","payload_encoding":"base64","headers":[{"key":"h","value":"/w==","value_encoding":"base64"}]}
"#;

/// Copies a topic.
fn copy(sandbox: &Sandbox, from: &str, to: &str, consume: &[&str], produce: &[&str]) {
    let printed = sandbox.run(&[&["consume", "-t", from, "-e"], consume].concat());
    assert!(printed.status.success(), "{}", printed.stderr);
    sandbox.run_with(&[&["produce", "-t", to], produce].concat(), printed.stdout).ok();
}

fn everything_in(sandbox: &Sandbox, topic: &str) -> Vec<Vec<u8>> {
    let printed = sandbox.run(&["consume", "-t", topic, "-e", "-f", EVERYTHING]).stdout;
    let mut records: Vec<_> =
        printed.split_inclusive(|byte| *byte == b'\n').map(<[u8]>::to_vec).collect();
    // Sort, because the order of the partitions may differ.
    records.sort();
    records
}

/// Two brokers for the recipe in the book. The source has the topic `orders` with [`RECORDS`].
struct Recipe {
    source: Sandbox,
    target: Sandbox,
    brokers: [(Running, String); 2],
}

impl Recipe {
    fn new() -> Self {
        let source = Sandbox::new();
        let target = Sandbox::new();
        let brokers = [source.broker("0"), target.broker("0")];
        source.ok(&words(
            "topics create -t orders -p 3 -c retention.ms=-1 -c max.message.bytes=3000000",
        ));
        source.run_with(&words("produce orders --json"), RECORDS).ok();
        Self { source, target, brokers }
    }

    /// The script exactly as the book has it.
    fn script() -> String {
        let page = std::fs::read_to_string(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../docs/operations.md"
        ))
        .unwrap();
        let (_, section) = page.split_once("## Copy a topic\n").unwrap();
        let (_, code) = blocks(section).next().unwrap();
        code.to_owned()
    }

    fn run(&self, script: &str) -> Finished {
        self.target
            .run_script(script, &[("SOURCE", &self.brokers[0].1), ("TARGET", &self.brokers[1].1)])
    }

    fn copied(&self, partition: i32, format: &str) -> String {
        self.target.ok(&words(&format!("consume orders -e -p {partition} -f {format}")))
    }
}

#[test]
fn command_04_recipe_of_the_book_keeps_all_parts_of_the_records() {
    let recipe = Recipe::new();
    recipe.run(&Recipe::script()).ok();
    let copied = everything_in(&recipe.target, "orders");
    assert_eq!(copied, everything_in(&recipe.source, "orders"));
    assert!(
        copied.contains(&b"1/0 8 2[\xff\x00] 1[\xfe] h=\xff\n".to_vec()),
        "bytes that are no text"
    );
    assert!(copied.contains(&b"0/0 1517363399000 7[deleted] -1[] \n".to_vec()), "a tombstone");
}

#[test]
fn command_04_recipe_copies_only_committed_records_and_numbers_them_again() {
    let recipe = Recipe::new();
    let produce = words("produce orders -p 1 --transactional-id import");
    let start_transaction = |value: &str, offset: i64| {
        let mut producer = recipe.source.start(&produce);
        let mut input = producer.stdin();
        writeln!(input, "{value}").unwrap();
        let wait = format!("consume orders -p 1 -o {offset} -c 1");
        assert_eq!(recipe.source.ok(&words(&wait)).trim_end(), value);
        (producer, input)
    };
    // Partition 1 has one record so far. Each marker takes an offset, and the next producer aborts
    // the open transaction.
    let (aborted, _input) = start_transaction("aborted", 1);
    aborted.kill();
    recipe.source.run_with(&produce, "committed\n").ok();
    let _open = start_transaction("open", 4);
    recipe.run(&Recipe::script()).ok();
    assert_eq!(recipe.copied(1, "%o:%S,"), "0:1,1:9,");
}

#[test]
fn command_04_help_has_the_recipe_of_the_book() {
    let script = Recipe::script();
    let pipe = script.lines().last().unwrap();
    let pipe = pipe.replace(r#" -b "$SOURCE""#, "").replace(r#" -b "$TARGET""#, "");
    let pipe = pipe.replacen("orders", "old", 1).replacen("orders", "new", 1);

    for command in ["consume", "produce"] {
        let help = Sandbox::new().ok(&[command, "--help"]).replace("\\\n    ", "");
        assert!(help.lines().any(|line| line.trim() == pipe), "{pipe}: {help}");
    }
}

#[test]
fn command_04_second_run_of_the_pipe_copies_the_records_again() {
    let recipe = Recipe::new();
    let script = Recipe::script();
    recipe.run(&script).ok();
    recipe.run(script.lines().last().unwrap()).ok();
    assert_eq!(recipe.copied(0, "%T,"), "1517363399000,0,1517363399000,0,");
}

#[test]
fn command_04_recipe_fails_after_a_refused_record_but_copies_the_others() {
    let recipe = Recipe::new();
    let lines = format!("{}\nlast\n", "x".repeat(2_000_000));
    recipe.source.run_with(&words("produce orders -p 0 -X max.request.size=3000000"), lines).ok();
    let finished = recipe.run(&Recipe::script());
    assert_eq!(finished.status.code(), Some(1), "{}", finished.stderr);
    assert!(finished.stderr.contains("1 record failed"), "{}", finished.stderr);
    assert_eq!(recipe.copied(0, "%S,"), "-1,0,4,");
}

#[test]
fn json_lines_contain_complete_records() {
    let sandbox = Sandbox::new();
    for topic in ["a", "b"] {
        sandbox.ok(&["topics", "create", "-t", topic, "-p", "3", "-c", "retention.ms=-1"]);
    }
    sandbox.run_with(&["produce", "-t", "a", "--json"], RECORDS).ok();
    let there = everything_in(&sandbox, "a");
    for record in [
        "0/0 1517363399000 7[deleted] -1[] \n",
        "0/1 0 -1[] 0[] \n",
        "2/0 1517363399650 1[k] 1[v] b=1,a=NULL,b=\n",
    ] {
        assert!(there.iter().any(|found| found == record.as_bytes()), "{record}");
    }
    assert!(
        there.contains(&b"1/0 8 2[\xff\x00] 1[\xfe] h=\xff\n".to_vec()),
        "bytes that are no text"
    );
    copy(&sandbox, "a", "b", &["--json"], &["--json"]);
    assert_eq!(everything_in(&sandbox, "b"), there);
}

#[test]
fn record_with_a_non_utf8_header_key_fails_alone() {
    let sandbox = Sandbox::new();
    let header = r#"{"key":"/w==","key_encoding":"base64","value":"1"}"#;
    let input = format!(
        "{}\n{{\"payload\":\"b\",\"headers\":[{header}]}}\n{}\n",
        r#"{"payload":"a"}"#, r#"{"payload":"c"}"#
    );
    let end = sandbox.run_with(&["produce", "-t", "t", "--json"], input);
    assert_eq!(end.status.code(), Some(1), "{}", end.stderr);
    assert!(
        end.stderr.contains("1 record failed, the first in line 2: the key of a header"),
        "{}",
        end.stderr
    );
    assert_eq!(sandbox.ok(&["consume", "-t", "t", "-e"]), "a\nc\n");
}

#[test]
fn copy_may_have_other_partitions() {
    let sandbox = Sandbox::new();
    sandbox.ok(&["topics", "create", "-t", "a", "-p", "3"]);
    sandbox.ok(&["produce", "-t", "a", "--json-key", "net", earthquakes().to_str().unwrap()]);
    sandbox.ok(&["topics", "create", "-t", "b", "-p", "1"]);
    let error = sandbox
        .run_with(&["produce", "-t", "b", "-J"], "{\"partition\":1,\"payload\":\"\"}\n")
        .error(1);
    assert!(error.contains("[0, 1)") && error.contains("-p any"), "{error}");
    copy(&sandbox, "a", "b", &["--json"], &["--json", "-p", "any"]);
    let totals = sandbox.ok(&["consume", "-t", "b", "-e", "-f", r"%p\n"]);
    assert_eq!((totals.lines().count(), totals.lines().find(|line| *line != "0")), (1_707, None));
}

#[test]
fn null_text_keeps_tombstones() {
    let sandbox = Sandbox::new();
    sandbox.run_with(&["produce", "-t", "a", "-K", ":", "-Z"], "k:v\nk:\n:v\n").ok();
    let there = sandbox.ok(&["consume", "-t", "a", "-e", "-f", r"%K[%k] %S[%s]\n"]);
    assert_eq!(there, "1[k] 1[v]\n1[k] -1[]\n-1[] 1[v]\n");
    sandbox.run_with(&["produce", "-t", "a", "-K", ":"], ":\n").ok();
    copy(&sandbox, "a", "b", &["-Z=~", "-f", r"%k:%s\n"], &["-K", ":", "-Z=~"]);
    let copied = sandbox.ok(&["consume", "-t", "b", "-e", "-f", r"%K[%k] %S[%s]\n"]);
    assert_eq!(copied, there + "0[] 0[]\n");
}

#[test]
#[ignore = "second tier: it is slow"]
fn value_of_10_mb_is_copied() {
    let sandbox = Sandbox::new();
    for topic in ["a", "b"] {
        sandbox.ok(&["topics", "create", "-t", topic, "-c", "max.message.bytes=12000000"]);
    }
    let large = ["-X", "max.request.size=12000000"];
    // Half of the bytes need escaping in JSON.
    let value = "x\"".repeat(5 << 20);
    sandbox.run_with(&[&["produce", "-t", "a"], &large[..]].concat(), &value).ok();
    copy(&sandbox, "a", "b", &["--json"], &[&["--json"], &large[..]].concat());
    let copied = sandbox.ok(&["consume", "-t", "b", "-e"]);
    assert!(copied.trim_end() == value, "{} bytes", copied.len());
}
