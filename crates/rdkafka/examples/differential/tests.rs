//! Replays the scripts in `scripts/`, whose observations `record` has taken from librdkafka. These
//! tests need no librdkafka.

use std::path::Path;

use crate::comparison::compare;
use crate::listed::LISTED_DIFFERENCES;
use crate::runner::ScriptRunner;
use crate::transcript::Transcript;
use crate::{in_parallel, read_file};

/// A script names the listed differences that it shows, in comments of the form `# Listed: NAME`.
/// No other one may occur.
#[test]
fn rdkafka_80_recorded_scripts_have_the_results_of_librdkafka() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/differential/scripts");
    let files: Vec<_> = folder.read_dir().unwrap().map(|entry| entry.unwrap().path()).collect();
    assert!(!files.is_empty());
    let failures = in_parallel(&files, 8, |file| {
        let text = read_file(file)?;
        let expected = Transcript::parse(&text)?;
        let actual = ScriptRunner::Package.run(&expected.script())?;
        let comparison = compare(&expected, &actual);
        let listed = text.lines().filter_map(|line| line.strip_prefix("# Listed: ")).collect();
        Ok(match comparison.unlisted {
            Some(difference) => format!("{}: {difference}\n{actual}\n", file.display()),
            None if comparison.listed != listed => {
                format!("{}: shows {:?}\n", file.display(), comparison.listed)
            }
            None => String::new(),
        })
    });
    let failures = failures.unwrap().concat();
    assert!(failures.is_empty(), "{failures}");
}

#[test]
fn each_accepted_difference_is_in_the_book() {
    let book = include_str!("../../../../docs/from-rdkafka.md");
    let section = book.split("### ").find(|section| section.starts_with("What differs")).unwrap();
    let section = section.split_whitespace().collect::<Vec<_>>().join(" ");
    for listed in LISTED_DIFFERENCES {
        assert!(section.contains(listed.name), "{}", listed.name);
    }
}

#[test]
fn listed_differences_do_not_hide_other_ones() {
    for (theirs, ours, is_accepted) in [
        ("group offset t0: 5", "group offset t0: 2", true),
        ("group offset t0: 5", "group offset t0: 6", false),
        ("group offset t1: 5", "group offset t1: 2", false),
        ("a records t0: 2, 3", "a records t0: 3", false),
        ("a commit: NoOffset", "a commit: ok", true),
        ("a commit: UnknownMemberId", "a commit: ok", false),
        ("a commit: ok", "a commit: AssignmentLost", false),
        ("stuck: records", "stuck: records", false),
    ] {
        let [expected, actual] = [theirs, ours]
            .map(|line| Transcript::parse(&format!("a seek t0 2\na close\n    {line}")).unwrap());
        assert_eq!(
            compare(&expected, &actual).unlisted.is_none(),
            is_accepted,
            "{theirs} and {ours}"
        );
    }
}

#[test]
fn lower_commit_is_accepted_only_at_the_offset_that_the_program_has_stored() {
    let transcript = |offset: i64| {
        Transcript::parse(&format!("a store u0 6\na commit async\n group offset u0: {offset}"))
            .unwrap()
    };
    for (theirs, ours, is_accepted) in
        [(11, 7, true), (11, 6, false), (11, 8, false), (5, 7, false)]
    {
        let comparison = compare(&transcript(theirs), &transcript(ours));
        assert_eq!(comparison.unlisted.is_none(), is_accepted, "{theirs} and {ours}");
    }
}

#[test]
fn foreign_partition_does_not_excuse_the_rest_of_its_list() {
    let transcript = |result: &str, committed: &[&str]| {
        let offsets: String =
            committed.iter().map(|offset| format!("\n group offset {offset}")).collect();
        let step =
            "a commit sync t0=3 u0=5\n foreign offsets: u0=5\n a commit with foreign offsets:";
        Transcript::parse(&format!("{step} {result}{offsets}")).unwrap()
    };
    let expected = transcript("ok", &["t0: 3", "u0: 5"]);
    for (committed, is_accepted) in
        [(&["t0: 3"][..], true), (&[], false), (&["t0: 4"], false), (&["t0: 3", "u0: 5"], false)]
    {
        let comparison = compare(&expected, &transcript("AssignmentLost", committed));
        assert_eq!(comparison.unlisted.is_none(), is_accepted, "{committed:?}");
    }
}
