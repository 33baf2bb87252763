//! The commands in README.md and in the chapters of the book.
//!
//! The blocks of a chapter that are marked `sh` run as one Bash script, in an empty directory that
//! has links to `examples/` and `crates/`. A block that needs something from outside, such as a
//! real cluster, `cargo` or a fixed port, or that runs until Ctrl-C, is marked `sh,no_run`. For
//! such blocks, for lines after a `$` prompt and for code in the text, we check only that what they
//! name exists.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use crate::support::Sandbox;

const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// Runs before the blocks of a chapter. It stops at the first failure, and ends the jobs that a
/// chapter leaves in the background.
const PRELUDE: &str = r#"
set -euo pipefail
trap 'echo "failed: $BASH_COMMAND" >&2' ERR
trap 'kill $(jobs -p) 2> /dev/null || true; wait' EXIT
ln -s "$REPOSITORY/examples" "$REPOSITORY/crates" .
unset MILENA_DATA
"#;

fn paths_in(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(folder).into_iter().flatten().map(|entry| entry.unwrap().path())
}

/// Returns the file name and the text of each chapter.
fn chapters() -> Vec<(String, String)> {
    let root = Path::new(REPOSITORY);
    let paths = paths_in(&root.join("docs")).chain([root.join("README.md")]);
    paths
        .filter(|path| path.extension().is_some_and(|extension| extension == "md"))
        .map(|path| {
            (path.file_name().unwrap().display().to_string(), fs::read_to_string(path).unwrap())
        })
        .collect()
}

/// Returns the marker and the code of each fenced block.
pub(crate) fn blocks(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.split("```")
        .skip(1)
        .step_by(2)
        .map(|block| block.split_once('\n').expect("a line after a fence"))
}

/// Splits shell code into commands, and those into words without their quotes. Variables are not
/// expanded.
fn commands(code: &str) -> Vec<Vec<String>> {
    let mut commands = Vec::new();
    let mut words = Vec::new();
    let mut word = None::<String>;
    let code = code.replace("\\\n", " ").replace(" 2>", " >") + "\n";
    let mut characters = code.chars();
    while let Some(character) = characters.next() {
        match character {
            '\'' | '"' => {
                word.get_or_insert_default()
                    .extend(characters.by_ref().take_while(|next| *next != character));
            }
            '#' if word.is_none() => {
                characters.by_ref().take_while(|next| *next != '\n').for_each(drop);
                commands.push(std::mem::take(&mut words));
            }
            ' ' => words.extend(word.take()),
            '\n' | ';' | '|' | '&' | '(' | ')' | '<' | '>' => {
                words.extend(word.take());
                commands.push(std::mem::take(&mut words));
            }
            _ => word.get_or_insert_default().push(character),
        }
    }
    commands
}

/// Returns the arguments up to `--` if this command runs `milena`.
fn milena_arguments(words: &[String]) -> Option<Vec<&str>> {
    let is_prefix =
        |word: &&str| word.contains('=') || ["if", "then", "until", "do", "!"].contains(word);
    let words: Vec<_> = words.iter().map(String::as_str).skip_while(is_prefix).collect();
    let (["milena", arguments @ ..] | ["cargo", "run", "--", arguments @ ..]) = &words[..] else {
        return None;
    };
    Some(arguments.iter().copied().take_while(|word| *word != "--").collect())
}

fn example_exists(name: &str) -> bool {
    let root = Path::new(REPOSITORY);

    // The root has the examples for users. A few packages keep tools for contributors as examples.
    let mut places = paths_in(&root.join("crates")).chain([root.to_owned(), root.join("interop")]);
    places.any(|package| {
        let example = package.join("examples").join(name);
        example.is_dir() || example.with_extension("rs").exists()
    })
}

/// Returns what is wrong with a command, without running it.
///
/// A fragment is code within a sentence. It may have placeholders and lack values, so only its
/// subcommands and options must be right.
fn mistake(sandbox: &Sandbox, words: &[String], is_fragment: bool) -> Option<String> {
    for pair in words.windows(2) {
        if pair[0] == "--example" && pair[1] != "NAME" && !example_exists(&pair[1]) {
            return Some(format!("there is no example `{}`", pair[1]));
        }
    }
    for path in words.iter().filter_map(|word| word.rsplit('=').next()) {
        let is_ours = ["crates/", "examples/", "interop/", "release/"]
            .iter()
            .any(|top| path.starts_with(top));
        if is_ours && !path.contains('*') && !Path::new(REPOSITORY).join(path).exists() {
            return Some(format!("there is no file `{path}`"));
        }
    }
    // The parser reads from left to right, so it reports a wrong word before it reaches `--help`.
    let parsed = sandbox.run(&[milena_arguments(words)?, vec!["--help"]].concat());
    let error = parsed.stderr.lines().next().unwrap_or_default();
    let is_unknown =
        error.contains("unexpected argument") || error.contains("unrecognized subcommand");
    (is_unknown || !(is_fragment || parsed.status.success())).then(|| error.to_owned())
}

#[test]
fn shell_blocks_run() {
    let mut scripts = 0;
    let mut failures = Vec::new();
    for (name, text) in chapters() {
        let script: String =
            blocks(&text).filter(|(marker, _)| *marker == "sh").map(|(_, code)| code).collect();
        if script.is_empty() {
            continue;
        }
        scripts += 1;
        let finished =
            Sandbox::new().run_script(&format!("{PRELUDE}{script}"), &[("REPOSITORY", REPOSITORY)]);
        if !finished.status.success() {
            failures.push(format!("{name}: {}\n{}", finished.status, finished.stderr));
        }
    }
    assert!(scripts >= 3, "only {scripts} chapters have blocks that run");
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn commands_name_only_options_examples_and_files_that_exist() {
    let mut found = BTreeSet::new();
    for (name, text) in chapters() {
        let mut add = |code: &str, is_fragment: bool| {
            found
                .extend(commands(code).into_iter().map(|words| (name.clone(), words, is_fragment)));
        };
        for (marker, code) in blocks(&text) {
            if marker == "sh,no_run" {
                add(code, false);
            }
            assert!(
                !["bash", "shell"].contains(&marker),
                "{name}: mark the block `sh` or `sh,no_run`"
            );
            code.lines()
                .filter_map(|line| line.strip_prefix("$ "))
                .for_each(|line| add(line, false));
        }
        for prose in text.split("```").step_by(2) {
            for fragment in prose.split('`').skip(1).step_by(2) {
                add(&fragment.replace('\n', " ").replace("\\|", "|"), true);
            }
        }
    }
    let count = found.iter().filter(|(_, words, _)| milena_arguments(words).is_some()).count();
    assert!(count >= 100, "found only {count} commands");
    let sandbox = Sandbox::new();
    let mut failures = Vec::new();
    for (name, words, is_fragment) in found {
        if let Some(mistake) = mistake(&sandbox, &words, is_fragment) {
            failures.push(format!("{name}: {}: {mistake}", words.join(" ")));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn wrong_commands_are_noticed() {
    let sandbox = Sandbox::new();
    let count = |code, is_fragment| {
        commands(code).iter().filter_map(|words| mistake(&sandbox, words, is_fragment)).count()
    };
    for code in [
        "milena topics lsit",
        "echo 'a # b' | milena produce t \\\n  --jsno # a comment",
        "for t in a b; do RUST_LOG=debug milena topics create $t --shards 3; done",
        "milena check --quikc -- ./service",
        "cargo run -- produce t examples/data/missing.jsonl",
        "cargo run -p milena-examples --example missing",
    ] {
        assert_eq!((count(code, false), count(code, true)), (1, 1), "{code}");
    }
    let placeholder = "milena broker --port PORT";
    assert_eq!((count(placeholder, false), count(placeholder, true)), (1, 0));
}
