//! `cargo xtask behaviours`: checks that tests exist for the behaviours in docs/dev/behaviours/.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::Path;

use anyhow::{Context as _, Result, bail, ensure};

use crate::source;

/// Holds one Markdown file for each area.
const FOLDER: &str = "docs/dev/behaviours/";

/// Prints the behaviours and their tests.
///
/// # Errors
/// If a behaviour has neither a test nor a mark, if a test has an unknown behaviour id, or if such
/// a test has no assertion.
pub(crate) fn run() -> Result<()> {
    let root = source::root();
    let lines = parse_document(&read_all_areas(&root)?)?;
    let tests = tests_of(&root)?;
    let report = Report::new(&lines, &tests);
    print(&report.table);
    print(&report.notes);
    if report.faults.is_empty() {
        return Ok(());
    }
    bail!("{} problems with the behaviours:\n{}", report.faults.len(), report.faults.join("\n"))
}

/// Joins the files of all areas into one document, because an id must be unique across them.
fn read_all_areas(root: &Path) -> Result<String> {
    let mut text = String::new();
    for file in source::tracked_files(root)?.iter().filter(|file| file.starts_with(FOLDER)) {
        text += &std::fs::read_to_string(root.join(file))
            .with_context(|| format!("cannot read {}", file.display()))?;
        text.push('\n');
    }
    Ok(text)
}

#[allow(clippy::print_stdout, reason = "the command prints a table")]
fn print(text: &str) {
    print!("{text}");
}

/// A behaviour in the document.
#[derive(Debug, PartialEq)]
struct Line {
    /// For example `metadata_03`. The names of its tests start with it.
    id: String,
    text: String,
    /// The later work that will add a test, if the behaviour is marked.
    later: Option<String>,
}

/// A test function.
#[derive(Debug, Clone)]
struct Test {
    name: String,
    place: String,
    has_assertion: bool,
    ignored: bool,
}

/// Parses the list items `- **name_NN** text (later: owner)`. The text can continue in indented
/// lines.
fn parse_document(text: &str) -> Result<Vec<Line>> {
    let mut items: Vec<(String, String)> = Vec::new();
    let mut open = false;
    for line in text.lines() {
        if let Some((id, rest)) = line.strip_prefix("- **").and_then(|rest| rest.split_once("** "))
        {
            ensure!(
                section_of(id) == Some((id, "")),
                "{FOLDER}: invalid id `{id}`: use the form `metadata_03`"
            );
            ensure!(items.iter().all(|(known, _)| known != id), "{FOLDER}: duplicate id `{id}`");
            items.push((id.to_owned(), rest.trim().to_owned()));
            open = true;
        } else if let Some((_, item)) = items.last_mut().filter(|_| open && line.starts_with("  "))
        {
            item.push(' ');
            item.push_str(line.trim());
        } else {
            open = false;
        }
    }
    ensure!(!items.is_empty(), "{FOLDER} has no lines of the form `- **metadata_03** …`");
    Ok(items.into_iter().map(|(id, text)| with_mark(id, text)).collect())
}

fn with_mark(id: String, text: String) -> Line {
    let mark = text.strip_suffix(')').and_then(|text| text.rsplit_once(" (later: "));
    match mark {
        Some((text, owner)) => Line { id, text: text.to_owned(), later: Some(owner.to_owned()) },
        None => Line { id, text, later: None },
    }
}

/// Splits `metadata_03_new_topic` into the id `metadata_03` and the rest, `_new_topic`.
///
/// An id consists of a section and a number. Numbers below ten have a leading zero, so a name such
/// as `batch_2_is_whole` contains no id.
fn section_of(name: &str) -> Option<(&str, &str)> {
    let number_start = name.find(|c: char| c.is_ascii_digit())?;
    let section = name[..number_start].strip_suffix('_')?;
    let digits = name[number_start..].bytes().take_while(u8::is_ascii_digit).count();
    let (id, rest) = name.split_at(number_start + digits);

    let ends_at_word = rest.is_empty() || rest.starts_with('_');
    (!section.is_empty() && digits >= 2 && ends_at_word).then_some((id, rest))
}

fn tests_of(root: &Path) -> Result<Vec<Test>> {
    let mut tests = Vec::new();
    for file in source::tracked_files(root)? {
        let searched = ["crates", "examples", "interop"].iter().any(|top| file.starts_with(top));
        let name = file.display().to_string();
        let is_browser_test = name.ends_with(".test.js");
        if !searched || !(is_browser_test || name.ends_with(".rs")) {
            continue;
        }
        let text = std::fs::read_to_string(root.join(&file))
            .with_context(|| format!("cannot read {}", file.display()))?;
        tests.extend(if is_browser_test {
            browser_tests_in(&name, &text)
        } else {
            tests_in(&name, &text)?
        });
    }
    Ok(tests)
}

fn tests_in(file: &str, text: &str) -> Result<Vec<Test>> {
    let tokens = source::tokens(text).with_context(|| file.to_owned())?;
    let tests = source::functions(&tokens).into_iter().filter(source::Function::is_test);
    Ok(tests
        .map(|function| Test {
            place: format!("{file}:{}", function.line),
            has_assertion: function.has_assertion(),
            ignored: function.is_ignored(),
            name: function.name,
        })
        .collect())
}

/// Finds the tests of `node --test`. Each starts a line with `test('name'`, and ends at the next
/// line that starts with `}`.
fn browser_tests_in(file: &str, text: &str) -> Vec<Test> {
    let test = |(index, line): (usize, &str)| {
        let (name, options) = line.strip_prefix("test('")?.split_once('\'')?;
        let mut body = text.lines().skip(index).take_while(|line| !line.starts_with('}'));
        Some(Test {
            name: name.to_owned(),
            place: format!("{file}:{}", index + 1),
            has_assertion: body.any(|line| line.contains("assert") || line.contains("expect")),
            ignored: options.contains("skip"),
        })
    };
    text.lines().enumerate().filter_map(test).collect()
}

/// The output of the command.
#[derive(Default)]
struct Report {
    table: String,
    notes: String,
    faults: Vec<String>,
}

impl Report {
    fn new(lines: &[Line], tests: &[Test]) -> Self {
        let mut report = Self::default();
        let ids: BTreeSet<&str> = lines.iter().map(|line| line.id.as_str()).collect();
        let sections: BTreeSet<&str> =
            ids.iter().filter_map(|id| id.rsplit_once('_')).map(|(section, _)| section).collect();
        let mut tests_by_id: BTreeMap<&str, Vec<&Test>> = BTreeMap::new();
        for test in tests {
            let Some((id, _)) = section_of(&test.name) else { continue };
            if ids.contains(id) {
                report.check_test(id, test);
                tests_by_id.entry(id).or_default().push(test);
            } else if id.rsplit_once('_').is_some_and(|(section, _)| sections.contains(section)) {
                report.faults.push(format!(
                    "  {} ({}) has the id {id}, which is not in {FOLDER}",
                    test.name, test.place
                ));
            }
        }
        for line in lines {
            report.add(line, tests_by_id.get(line.id.as_str()).map_or(&[], Vec::as_slice));
        }
        let tested_lines = tests_by_id.len();
        let later = lines
            .iter()
            .filter(|line| line.later.is_some() && !tests_by_id.contains_key(line.id.as_str()))
            .count();
        _ = writeln!(
            report.notes,
            "{} behaviours: {tested_lines} with tests, {later} later",
            lines.len()
        );
        report
    }

    fn check_test(&mut self, id: &str, test: &Test) {
        if !test.has_assertion {
            self.faults.push(format!(
                "  {} ({}) has the id {id} but no assertion: no assert…!, no ensure!, no call of \
                 a helper named assert_…, check_…, expect_…, must_… or verify_…",
                test.name, test.place
            ));
        }
        if test.ignored {
            self.faults
                .push(format!("  {} ({}) has the id {id} but is ignored", test.name, test.place));
        }
    }

    fn add(&mut self, line: &Line, tests: &[&Test]) {
        let id = &line.id;
        match (tests, &line.later) {
            ([], None) => {
                _ = writeln!(self.table, "{id:<18} NO TEST");
                self.faults.push(format!("  {id} has no test: {}", line.text));
            }
            ([], Some(owner)) => _ = writeln!(self.table, "{id:<18} later: {owner}"),
            (tests, later) => {
                for (at, test) in tests.iter().enumerate() {
                    let first = if at == 0 { id } else { "" };
                    _ = writeln!(self.table, "{first:<18} {} ({})", test.name, test.place);
                }
                if let Some(owner) = later {
                    _ = writeln!(
                        self.notes,
                        "note: {id} has a test; remove its mark `(later: {owner})`"
                    );
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "# Title\n\n- **metadata_01** One line\n  that goes on.\n- **metadata_02** \
        Two (later: the\n  cluster)\n\n  not part of it\n- **bad_input_33** Three\n";

    fn report(source: &str) -> Report {
        Report::new(&parse_document(TEXT).unwrap(), &tests_in("a.rs", source).unwrap())
    }

    #[test]
    fn document_is_parsed() {
        let lines = parse_document(TEXT).unwrap();
        let line = |id: &str, text: &str, later: Option<&str>| Line {
            id: id.to_owned(),
            text: text.to_owned(),
            later: later.map(str::to_owned),
        };
        let wanted = [
            line("metadata_01", "One line that goes on.", None),
            line("metadata_02", "Two", Some("the cluster")),
            line("bad_input_33", "Three", None),
        ];
        assert_eq!(lines, wanted);
        assert!(parse_document("- **metadata_1** x").is_err());
        assert!(parse_document("- **metadata_01** x\n- **metadata_01** y").is_err());
        assert!(parse_document("nothing").is_err());
    }

    #[test]
    fn behaviours_with_a_test_or_a_mark_are_accepted() {
        let report = report(
            "#[test] fn metadata_01_x() { assert!(a); } #[tokio::test] async fn bad_input_33() { \
             ensure!(b().await?) } #[test] fn batch_2_is_whole() { assert!(a); } #[test] fn \
             one_hundred_records() {}",
        );
        assert_eq!(report.faults, Vec::<String>::new());
        assert!(
            report.table.contains("metadata_01        metadata_01_x (a.rs:1)"),
            "{}",
            report.table
        );
        assert!(report.table.contains("metadata_02        later: the cluster"), "{}", report.table);
        assert!(report.notes.contains("3 behaviours: 2 with tests, 1 later"), "{}", report.notes);
    }

    #[test]
    fn id_with_three_digits_is_not_confused_with_its_prefix() {
        let lines = parse_document("- **consumer_10** Ten\n- **consumer_100** Hundred\n").unwrap();
        let tests = tests_in("a.rs", "#[test] fn consumer_100_x() { assert!(a); }").unwrap();
        assert_eq!(Report::new(&lines, &tests).faults, ["  consumer_10 has no test: Ten"]);
    }

    #[test]
    fn behaviour_without_a_test_is_reported() {
        let report = report(
            "#[test] fn bad_input_33_x() { assert!(a); } fn metadata_01_no_attribute() { \
             assert!(a); }",
        );
        assert_eq!(report.faults, ["  metadata_01 has no test: One line that goes on."]);
    }

    #[test]
    fn test_with_an_unknown_id_is_reported() {
        let report = report(
            "#[test] fn bad_input_33() { assert!(a) } #[test] fn metadata_01() { assert!(a) } \
             #[test] fn metadata_07_x() { assert!(a) }",
        );
        assert_eq!(
            report.faults,
            ["  metadata_07_x (a.rs:1) has the id metadata_07, which is not in \
                 docs/dev/behaviours/"]
        );
    }

    #[test]
    fn test_without_assertions_and_ignored_test_are_reported() {
        let report = report(
            "#[test] fn bad_input_33() { run(); } #[test] #[ignore = \"slow\"] fn metadata_01() { \
             assert!(a) }",
        );
        assert!(
            report.faults[0]
                .contains("bad_input_33 (a.rs:1) has the id bad_input_33 but no assertion")
        );
        assert!(
            report.faults[1].contains("metadata_01 (a.rs:1) has the id metadata_01 but is ignored")
        );
        assert_eq!(report.faults.len(), 2);
    }

    #[test]
    fn unnecessary_mark_is_reported() {
        let report = report(
            "#[test] fn bad_input_33() { assert!(a) } #[test] fn metadata_01() { assert!(a) } \
             #[test] fn metadata_02() { assert!(a) }",
        );
        assert!(
            report
                .notes
                .contains("note: metadata_02 has a test; remove its mark `(later: the cluster)`")
        );
        assert!(report.faults.is_empty());
    }
}
