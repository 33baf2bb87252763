//! Qualifies a small repository with small steps.

use tempfile::TempDir;

use super::steps::FUZZ_TARGETS;
use super::*;

const fn step(name: &'static str, command: &'static str, parts: Parts) -> Step {
    Step { name, description: "", preparation: "true", command, parts }
}

const FAILS_ONCE: &str = "[ -e target/$SEED ] || { touch target/$SEED; echo too slow; false; }";
const SMALL_STEPS: &[Step] = &[
    step("seeds", "echo $SEED >> target/seeds", Parts::Seeds { count: 3, size: 1_000 }),
    step("flaky", FAILS_ONCE, Parts::Cases(&["case"])),
    step("search", FAILS_ONCE, Parts::Searches(&["target"])),
    // The changed file interrupts the first run in its second part.
    step(
        "interrupted",
        "printf $PART >> target/parts; [ $(cat target/parts) != ab ] || touch code",
        Parts::Cases(&["a", "b", "c"]),
    ),
    Step { preparation: "false", ..step("unprepared", "true", Parts::Cases(&["case"])) },
];

struct Repository(TempDir);

impl Repository {
    fn new() -> Self {
        let repository = Self(tempfile::tempdir().unwrap());
        repository.commit("git init -q; echo target > .gitignore");
        repository
    }

    fn load(&self) -> Qualification {
        Qualification { root: self.0.path().to_owned(), steps: SMALL_STEPS }
    }

    fn commit(&self, change: &str) {
        let script = format!(
            "{change}; git add .; git -c user.name=test -c user.email= -c commit.gpgsign=false \
             commit -qm '{change}'"
        );
        assert!(self.load().shell(&script).status().unwrap().success());
    }

    fn passes(&self, name: &str, again: bool) -> bool {
        self.load().run(&Args { names: vec![name.to_owned()], again, ..Args::default() }).is_ok()
    }

    fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.0.path().join(file)).unwrap()
    }
}

#[test]
fn finished_step_runs_again_only_on_request_and_with_new_seeds() {
    let repository = Repository::new();
    assert!([false, false, true].into_iter().all(|again| repository.passes("seeds", again)));
    let seeds: Vec<u64> =
        repository.read("target/seeds").lines().map(|seed| seed.parse().unwrap()).collect();
    assert_eq!(seeds.len(), 6);
    assert!(seeds.windows(2).all(|pair| pair[0] + 1_000 <= pair[1]), "{seeds:?}");
}

#[test]
fn interrupted_step_continues_unless_the_code_has_changed() {
    for (change, parts) in [("rm code; touch README.md", "abbc"), ("touch code", "ababc")] {
        let repository = Repository::new();
        assert!(!repository.passes("interrupted", false));
        assert!(repository.read(REPORT).contains("1 of 3 passed, **2 not run**"));
        repository.commit(change);
        assert!(repository.passes("interrupted", false));
        assert_eq!(repository.read("target/parts"), parts);
    }
}

#[test]
fn report_shows_each_result_that_was_not_a_plain_pass() {
    for (name, passes, text) in [
        ("flaky", true, "- case passed only when repeated: `too slow`"),
        ("search", false, "- target failed: `too slow`"),
        ("unprepared", false, "| unprepared |  | | **not run** |"),
    ] {
        let repository = Repository::new();
        for _run in 0..2 {
            assert_eq!(repository.passes(name, false), passes, "{name}");
            assert!(repository.read(REPORT).contains(text), "{name}");
        }
    }
}

#[test]
fn report_lists_later_changes_of_the_code_but_not_of_documents() {
    let repository = Repository::new();
    assert!(repository.passes("seeds", false));
    repository.commit("touch README.md");
    repository.commit("touch code");
    assert!(repository.passes("seeds", false));
    let report = repository.read(REPORT);
    assert!(report.contains("touch code") && !report.contains("touch README.md"), "{report}");
}

#[test]
fn every_fuzz_target_is_listed() {
    let manifest = std::fs::read_to_string(source::root().join("fuzz/Cargo.toml")).unwrap();
    let paths = manifest.lines().filter_map(|line| line.strip_prefix("path = \"fuzz_targets/"));
    let mut targets: Vec<_> = paths.filter_map(|path| path.strip_suffix(".rs\"")).collect();
    targets.sort_unstable();
    assert_eq!(targets, FUZZ_TARGETS);
}
