//! Checks that `cargo run` and both tiers of tests share one build of the dependencies. The crate
//! `milena-workspace-features` explains how.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Result;

use super::crates::cargo;

const SECOND_TIER: &str = "-p milena-workspace-features -p milena-examples -p milena-interop \
    -p milena-sim -p xtask -e normal,build,dev";
const EVERYTHING: &str = "--workspace --features milena/gssapi -e normal,build,dev";

/// One compilation of a crate. A crate can have two in the same build, if build scripts or macros
/// use it with other features.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Compilation {
    /// The name and the version, such as `tokio v1.54.1`.
    package: String,
    features: String,
}

/// Adds a fault for each crate that would be compiled again with other features.
///
/// # Errors
/// If cargo cannot run.
pub(crate) fn check(root: &Path, faults: &mut Vec<String>) -> Result<()> {
    let compilations_of = |selection: &str| -> Result<BTreeSet<Compilation>> {
        let mut arguments = vec!["tree", "--prefix", "none", "--format", "{p}|{f}|"];
        arguments.extend(selection.split(' '));
        Ok(parse(&cargo(root, &arguments)?))
    };
    let mut command = compilations_of("-e normal,build")?;
    // It is a default member, but the command does not use it.
    command.retain(|compilation| !compilation.package.starts_with("milena-rdkafka "));
    let mut repeated = describe_repeated(&command, &compilations_of("-e normal,build,dev")?);

    // The second tier compiles some of our own crates again, because the command must not have the
    // hooks of the simulation.
    let everything = compilations_of(EVERYTHING)?;
    for mut dependencies in [command, compilations_of(SECOND_TIER)?] {
        dependencies.retain(|compilation| !compilation.package.starts_with("milena"));
        repeated.extend(describe_repeated(&dependencies, &everything));
    }
    faults.extend(repeated);
    Ok(())
}

/// Parses lines in the form `<name> v<version> …|<features>|…`.
fn parse(tree: &str) -> BTreeSet<Compilation> {
    let parse_line = |line: &str| {
        let mut columns = line.split('|');
        let name_and_version: Vec<&str> = columns.next()?.split(' ').take(2).collect();
        Some(Compilation {
            package: name_and_version.join(" "),
            features: columns.next()?.to_owned(),
        })
    };
    tree.lines().filter_map(parse_line).collect()
}

fn describe_repeated(
    first: &BTreeSet<Compilation>,
    later: &BTreeSet<Compilation>,
) -> BTreeSet<String> {
    let mut faults = BTreeSet::new();
    for Compilation { package, features } in first.difference(later) {
        let others = later.iter().filter(|other| other.package == *package);
        let other_features: Vec<&str> = others.map(|other| other.features.as_str()).collect();
        faults.insert(format!(
            "{package} is compiled with the features [{features}], and again for the tests with \
             [{}]: add the missing ones to crates/workspace-features/Cargo.toml",
            other_features.join("] and [")
        ));
    }
    faults
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_crate_with_other_features_is_reported() {
        let command =
            parse("milena v0.1.0 (/a b)|doctor|\ntokio v1.0.0|rt|\n\ntokio v1.0.0|rt| (*)\n");
        let tests = parse(
            "milena v0.1.0 (/a b)|doctor| (*)\nproptest v1.0.0|std|\ntokio v1.0.0|rt,test-util|\n",
        );
        let faults = Vec::from_iter(describe_repeated(&command, &tests));
        assert_eq!(faults.len(), 1, "{faults:?}");
        let expected = "tokio v1.0.0 is compiled with the features [rt], and again for the tests \
            with [rt,test-util]";
        assert!(faults[0].starts_with(expected), "{faults:?}");
    }
}
