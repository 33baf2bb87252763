//! Searches the sources of the libraries for texts that speak Rust.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// The crates whose texts the command prints.
const LIBRARIES: [&str; 10] = [
    "broker",
    "client",
    "control",
    "core",
    "protocol",
    "schemas",
    "security",
    "server-security",
    "settings",
    "storage",
];

/// The crates whose public names a text may recommend.
const APIS: [&str; 2] = ["client", "schemas"];

/// A part of a path or of a text, for the texts that cannot reach a user of the command.
const OUT_OF_REACH: &[&str] = &[
    // The command has its own words for these.
    "core/src/error/advice.rs",
    // The command does not use these parts.
    "client/src/processor/",
    "core/src/consumer/processing/",
    "client/src/producer/transact_session.rs",
    "was aborted together with its transaction",
    "`into_partitions` never calls",
    "a pattern for the broker needs",
    "no transaction is prepared",
    "`prepare` needs",
    // Mistakes in the order of calls, which the command does not make.
    "the consumer has no subscription",
    "the consumer has no partition to read",
    "call `unsubscribe` first",
    "leaders do not store committed offsets",
    // The command configures security only with settings.
    "contradicts `ClientConfig::",
    "`Tls::rustls` cannot be combined",
    // The command has these features.
    "needs the feature `oidc`",
    "needs the feature `keystores`",
    "needs the feature `{feature}` of milena-schemas",
    "needs the feature `encrypted-keys`",
    "needs Milena's feature `p521`",
    // A feature of Kafka's clusters.
    "the feature `share.version`",
    // Advice for the program that `milena check` has tested.
    "broker/src/cluster/report/advice.rs",
    // Panics.
    "a batch holds at most",
];

/// Returns the path and the content of each file of a crate that is not a test and not generated.
fn sources(name: &str) -> Vec<(String, String)> {
    let mut dirs = vec![Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../{name}/src"))];
    let mut files = Vec::new();
    while let Some(dir) = dirs.pop() {
        for entry in fs::read_dir(dir).unwrap() {
            let path = entry.unwrap().path();
            let stem = path.file_stem().unwrap().to_string_lossy();
            if stem.starts_with("test") || stem.ends_with("tests") || stem == "messages" {
                continue;
            }
            if path.is_dir() {
                dirs.push(path);
            } else if path
                .extension()
                .is_some_and(|extension| extension == "rs" || extension == "tsv")
            {
                let text = fs::read_to_string(&path).unwrap();
                let code = text.split("\nmod tests {").next().unwrap().to_owned();
                files.push((path.to_string_lossy().replace('\\', "/"), code));
            }
        }
    }
    files
}

/// Returns the string literals of Rust code, without those of attributes.
fn literals(code: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut rest = code;
    while let Some(at) = rest.find(['"', '/', '\'']) {
        let (before, from) = rest.split_at(at);
        let length = match from.as_bytes() {
            [b'/', b'/', ..] => from.find('\n').unwrap_or(from.len()),
            [b'\'', b'"', b'\'', ..] => 3,
            [b'\'', b'\\', _, b'\'', ..] => 4,
            [b'"', ..] => {
                let quote = if before.ends_with("r#") { "\"#" } else { "\"" };
                let is_raw = before.ends_with("r#") || before.ends_with('r');
                let mut end = 1;
                while !from.as_bytes()[end..].starts_with(quote.as_bytes()) {
                    end += if from.as_bytes()[end] == b'\\' && !is_raw { 2 } else { 1 };
                }
                if !["must_use = ", "reason = ", ".expect(", ".with_api_advice("]
                    .iter()
                    .any(|start| before.trim_end().ends_with(start.trim_end()))
                {
                    let mut lines = from[1..end].split("\\\n");
                    let first = lines.next().unwrap().to_owned();
                    found.push(lines.fold(first, |text, line| text + line.trim_start()));
                }
                end + 1
            }
            _ => 1,
        };
        rest = &from[length..];
    }
    found
}

/// Returns the path and the text of each message in the libraries.
fn messages() -> Vec<(String, String)> {
    let mut messages = Vec::new();
    for (path, content) in LIBRARIES.into_iter().flat_map(sources) {
        let texts = if path.ends_with(".tsv") {
            // Only the book shows the note of a setting that works, or of one of TLS and SASL.
            let is_security = |row: &str| {
                ["security.", "ssl.", "sasl."].iter().any(|prefix| row.starts_with(prefix))
            };
            content
                .lines()
                .filter(|row| {
                    !(path.ends_with("catalog.tsv")
                        && (row.contains("\tworks\t") || is_security(row)))
                })
                .map(|row| row.replace('\t', " "))
                .collect()
        } else {
            literals(&content)
        };
        let sentences = texts.into_iter().filter(|text| text.matches(' ').count() >= 2);
        messages.extend(sentences.map(|text| (path.clone(), text)));
    }
    messages
}

/// Returns the names of the public functions and types.
fn public_names() -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for (_, code) in APIS.into_iter().flat_map(sources) {
        for line in code.lines().filter(|line| line.trim_start().starts_with("pub ")) {
            let mut words = line.split(|c: char| !c.is_alphanumeric() && c != '_');
            if words.any(|word| ["fn", "struct", "enum", "trait"].contains(&word)) {
                names.extend(words.next().map(str::to_owned));
            }
        }
    }
    names
}

fn speaks_rust(text: &str, names: &BTreeSet<String>) -> bool {
    let has_path = text.as_bytes().windows(4).any(|four| {
        four[0].is_ascii_alphanumeric() && four[1..3] == *b"::" && four[3].is_ascii_alphabetic()
    });
    let has_call = text
        .as_bytes()
        .windows(3)
        .any(|three| three[0].is_ascii_lowercase() && three[1..] == *b"()");
    let lowercase = text.to_lowercase();
    let has_name = text.split('`').skip(1).step_by(2).any(|code| {
        // A plain word such as `all` is more often the value of a setting.
        let is_plain = code.bytes().all(|byte| byte.is_ascii_lowercase());
        names.contains(code.trim_start_matches('.').split('(').next().unwrap())
            && (!is_plain || lowercase.contains(&format!("call `{code}`")))
    });
    let has_unquoted_name =
        lowercase.split("call ").skip(1).any(|rest| rest.split(' ').next().unwrap().contains('_'));
    let has_word =
        ["seek to ", "seek,", "seek in", "builder", "feature `", "features `", "`tracing`"];
    has_path
        || has_call
        || has_name
        || has_unquoted_name
        || has_word.iter().any(|word| lowercase.contains(word))
}

#[test]
fn no_text_of_a_library_speaks_rust_in_the_command() {
    let names = public_names();
    let mut found = messages();
    found.retain(|(path, text)| {
        !OUT_OF_REACH.iter().any(|part| path.contains(part) || text.contains(part))
            && speaks_rust(text, &names)
    });
    assert!(found.is_empty(), "move each into an `Advice`, or add it to OUT_OF_REACH: {found:#?}");
}

#[test]
fn each_row_matches_a_text_of_a_library() {
    let messages = messages();
    let parts = OUT_OF_REACH.iter();
    let is_used =
        |part: &str| messages.iter().any(|(path, text)| path.contains(part) || text.contains(part));
    assert_eq!(parts.filter(|part| !is_used(part)).collect::<Vec<_>>(), [&""; 0]);
}

#[test]
fn search_finds_paths_calls_names_and_features() {
    let names = public_names();
    for text in [
        "use `Tls::new`",
        "call close() first",
        "call `subscribe`",
        "use `keep_locked`",
        "call start_journal first",
        "after `.group(id)`",
        "the feature `x`",
    ] {
        assert!(speaks_rust(text, &names), "{text}");
    }
    assert!(!speaks_rust("set `acks=all` for `[::1]:9092`", &names));
}
