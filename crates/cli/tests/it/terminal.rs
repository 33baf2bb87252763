//! What a terminal receives. The tests get their pseudo-terminal from `script` of util-linux.

use std::path::Path;

use serde_json::{Value, json};

use crate::support::{Sandbox, words};

/// Sets the title, writes the clipboard, clears the screen with a C1 control, overwrites the line,
/// and reverses it.
const HOSTILE: &str = "<\x1b]0;T\x07\x1b]52;c;eA==\x1b\\\u{9b}2J\r\x08\x7f\u{202e}é>";
const ESCAPED: &str = r"<\u001b]0;T\u0007\u001b]52;c;eA==\u001b\\u009b2J\r\u0008\u007f\u202eé>";

/// Runs a command in a terminal, and checks that it has sent only UTF-8 without controls.
#[track_caller]
fn shown(sandbox: &Sandbox, args: &[&str]) -> String {
    let text = String::from_utf8(sandbox.start_in_terminal(args).finish().stdout).unwrap();
    assert!(
        !text.contains(|c: char| c.is_control() && c != '\n' || c == '\u{202e}'),
        "{args:?}: {text:?}"
    );
    text
}

fn with_hostile_record() -> Sandbox {
    let sandbox = Sandbox::new();
    let record = json!({
        "key": HOSTILE,
        "payload": HOSTILE,
        "headers": [{"key": HOSTILE, "value": HOSTILE}],
    });
    sandbox.run_with(&words("produce -t t --json"), format!("{record}\n")).ok();
    sandbox
}

#[test]
fn command_20_record_is_escaped_in_each_format() {
    let sandbox = with_hostile_record();
    assert_eq!(shown(&sandbox, &words("consume t -e")), format!("{ESCAPED}\n"));
    assert_eq!(
        shown(&sandbox, &words("consume t -e -f %k,%h")),
        format!("{ESCAPED},{ESCAPED}={ESCAPED}")
    );
    let record: Value = shown(&sandbox, &words("consume t -e --json")).parse().unwrap();
    assert_eq!([&record["key"], &record["payload"], &record["headers"][0]["key"]], [HOSTILE; 3]);
}

/// The end of the key and the start of the value would together be the C1 control CSI.
#[test]
fn command_20_bytes_that_are_not_utf8_are_escaped() {
    let sandbox = Sandbox::new();
    sandbox.run_with(&words("produce -t t -K :"), b"\xc2:\x9b2J\xff\n").ok();
    assert_eq!(shown(&sandbox, &words("consume t -e -f %k%s")), r"\xc2\x9b2J\xff");
    assert_eq!(sandbox.run(&words("consume t -e -f %k%s")).stdout, b"\xc2\x9b2J\xff");
}

#[test]
fn command_21_pipe_and_file_get_the_bytes_of_a_record() {
    let sandbox = with_hostile_record();
    assert_eq!(sandbox.ok(&words("consume t -e")), format!("{HOSTILE}\n"));
    assert_eq!(sandbox.run_script("milena consume t -e -f %s >out && cat out", &[]).ok(), HOSTILE);
}

#[test]
fn command_20_names_and_errors_from_the_broker_are_escaped() {
    let sandbox = with_hostile_record();
    sandbox.ok(&["groups", "reset", "--create", HOSTILE, "-t", "t", "--to-latest"]);
    let setting = format!("{}=1", HOSTILE.replace('=', ""));
    for args in [
        &["groups", "list"][..],
        &["groups", "list", "--json"],
        &["groups", "describe", HOSTILE],
        &["groups", "describe", HOSTILE, "--json"],
        &["doctor", "-g", HOSTILE],
        &["doctor", "-g", HOSTILE, "--json"],
        &["topics", "create", "-t", "u", "-c", &setting],
        &["-v", "consume", "t", "-e", "-g", HOSTILE],
        &["groups", "delete", HOSTILE],
    ] {
        let text = shown(&sandbox, args);
        assert!(args[0] == "doctor" || text.contains(r"2J\r"), "{args:?}: {text}");
    }
}

#[test]
fn command_22_format_can_have_colours() {
    let sandbox = with_hostile_record();
    let text =
        sandbox.start_in_terminal(&words(r"consume t -e -f \x1b[31m%s\x1b[0m\r\n")).finish().ok();
    assert_eq!(text, format!("\x1b[31m{ESCAPED}\x1b[0m\r\n"));
}

#[test]
fn command_22_progress_bar_is_drawn() {
    let sandbox = Sandbox::new();
    sandbox.file("input", "x\n".repeat(10));
    let text = sandbox.start_in_terminal(&words("produce t --rate 20 input")).finish().ok();
    assert!(text.contains("in flight") && text.contains("\r\x1b[2K"), "{text:?}");
}

#[test]
fn command_22_watch_clears_the_screen() {
    let sandbox = with_hostile_record();
    sandbox.ok(&words("groups reset --create g -t t --to-latest"));
    let mut watch = sandbox.start_in_terminal(&words("groups describe g --watch"));
    assert!(watch.lines().any(|line| line.starts_with("\x1b[H\x1b[2Jgroup g")));
}

/// Clippy already rejects `print!` and `eprint!`.
#[test]
fn command_20_no_output_bypasses_the_escaping() {
    let mut paths = vec![Path::new(env!("CARGO_MANIFEST_DIR")).join("src")];
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
        } else if !path.ends_with("output/terminal.rs") {
            let source = String::from_utf8_lossy(&std::fs::read(&path).unwrap())
                .replace(char::is_whitespace, "");
            for rest in
                ["io::stdout", "io::stderr"].iter().flat_map(|stream| source.split(stream).skip(1))
            {
                let only_asks =
                    rest.starts_with("().is_terminal()") || rest.starts_with("().as_fd()");
                assert!(only_asks, "{}: write through `Sink`, `print` or `say`", path.display());
            }
        }
    }
}
