//! Rules for dependencies between crates. In addition, the default build of the command must not
//! need a C compiler, and must not contain the simulation of the broker.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use serde::Deserialize;

/// The allowed dependencies of each crate: protocol ← core ← client, and protocol ← storage ←
/// broker. The command uses all of them.
const LAYERS: [(&str, &[&str]); 16] = [
    ("milena-protocol", &[]),
    ("milena-metrics", &[]),
    ("milena-settings", &[]),
    ("milena-security", &["milena-settings"]),
    ("milena-server-security", &["milena-protocol", "milena-security"]),
    ("milena-core", &["milena-metrics", "milena-protocol", "milena-settings"]),
    (
        "milena",
        &["milena-core", "milena-metrics", "milena-protocol", "milena-security", "milena-settings"],
    ),
    ("milena-storage", &["milena-protocol", "milena-settings"]),
    (
        "milena-broker",
        &[
            "milena-metrics",
            "milena-protocol",
            "milena-security",
            "milena-server-security",
            "milena-settings",
            "milena-storage",
        ],
    ),
    ("milena-incident", &["milena", "milena-broker", "milena-protocol", "milena-ui"]),
    ("milena-check", &["milena", "milena-broker", "milena-protocol", "milena-schemas"]),
    ("milena-control", &["milena-protocol"]),
    (
        "milena-schemas",
        &["milena", "milena-broker", "milena-control", "milena-security", "milena-settings"],
    ),
    ("milena-ui", &["milena", "milena-control", "milena-schemas"]),
    ("milena-rdkafka", &["milena", "milena-broker", "milena-core", "milena-protocol"]),
    (
        "milena-cli",
        &[
            "milena",
            "milena-ui",
            "milena-broker",
            "milena-check",
            "milena-control",
            "milena-incident",
            "milena-protocol",
            "milena-schemas",
            "milena-security",
        ],
    ),
];

/// Crates without async runtime and sockets. They must not depend on [`IMPURE`] crates, not even
/// indirectly.
const PURE: [&str; 3] = ["milena-protocol", "milena-core", "milena-storage"];
const IMPURE: [&str; 8] =
    ["tokio", "mio", "socket2", "async-io", "async-std", "smol", "rustls", "hickory-resolver"];

/// Build dependencies that compile C code or search for a C library.
const C_BUILDERS: [&str; 8] =
    ["cc", "cmake", "pkg-config", "bindgen", "vcpkg", "autotools", "nasm-rs", "system-deps"];

/// Allowed exceptions in the default build: these crates have a `links` key or a C build
/// dependency, but do not compile C here.
const C_EXCEPTIONS: [(&str, &str); 2] = [
    (
        "prettyplease",
        "its `links` key only passes its version to other build scripts; it has no C library",
    ),
    ("rayon-core", "its `links` key only prevents a second copy of the crate; it has no C library"),
];

/// Features that the default build of the command must not have.
const NOT_IN_THE_COMMAND: [(&str, &str); 1] = [("milena-broker", "simulation")];

/// Adds all violations to `faults`.
///
/// # Errors
/// If cargo cannot run.
pub(crate) fn check(root: &Path, faults: &mut Vec<String>) -> Result<()> {
    let metadata = Metadata::of(root)?;
    layering(&metadata, faults);
    untested_crates(&metadata, faults);
    for package in PURE {
        let tree = Tree::of(root, package, "normal")?;
        impurities(package, &tree, faults);
    }
    let command = Tree::of(root, "milena-cli", "normal,build")?;
    compilers_of_c(&command, &metadata, faults);
    unwanted_features(&command, faults);
    Ok(())
}

/// The required parts of `cargo metadata`.
#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Package>,
    /// The ids of the packages that `cargo test` tests.
    workspace_default_members: Vec<String>,
}

#[derive(Deserialize)]
struct Package {
    #[serde(default)]
    id: String,
    name: String,
    version: String,
    links: Option<String>,
    dependencies: Vec<Dependency>,
}

#[derive(Deserialize)]
struct Dependency {
    name: String,
    /// `null` for a normal dependency, otherwise `dev` or `build`.
    kind: Option<String>,
}

impl Metadata {
    fn of(root: &Path) -> Result<Self> {
        let output = cargo(root, &["metadata", "--format-version", "1"])?;
        serde_json::from_str(&output).context("cannot parse the output of cargo metadata")
    }
}

fn layering(metadata: &Metadata, faults: &mut Vec<String>) {
    let ours: BTreeSet<&str> = LAYERS.iter().map(|(name, _)| *name).collect();
    for package in &metadata.packages {
        let Some((name, allowed)) = LAYERS.iter().find(|(name, _)| *name == package.name) else {
            continue;
        };
        for dependency in package
            .dependencies
            .iter()
            .filter(|dependency| dependency.kind.as_deref() != Some("dev"))
        {
            let used = dependency.name.as_str();
            if ours.contains(used) && !allowed.contains(&used) {
                faults.push(format!("{name} depends on {used}, but only {allowed:?} are allowed"));
            }
        }
    }
}

fn untested_crates(metadata: &Metadata, faults: &mut Vec<String>) {
    for Package { id, name, .. } in &metadata.packages {
        let is_shipped = LAYERS.iter().any(|(shipped, _)| shipped == name);
        if is_shipped && !metadata.workspace_default_members.contains(id) {
            faults.push(format!(
                "`cargo test` does not test {name}: add it to default-members in Cargo.toml"
            ));
        }
    }
}

/// The resolved dependencies of a package with its default features on this platform.
/// `cargo metadata` cannot be used for this, because it combines the features of the whole
/// workspace.
struct Tree {
    /// The direct users of each package, by its name and version.
    packages: BTreeMap<(String, String), BTreeSet<String>>,
    /// Enabled features as package and feature.
    features: BTreeSet<(String, String)>,
}

impl Tree {
    fn of(root: &Path, package: &str, edges: &str) -> Result<Self> {
        let arguments = [
            "tree",
            "-p",
            package,
            "-e",
            edges,
            "--prefix",
            "depth",
            "--no-dedupe",
            "--format",
            " {p}|{f}",
        ];
        Self::parse(&cargo(root, &arguments)?)
    }

    /// Parses lines in the form `<depth> <name> v<version> …|<features>`.
    fn parse(text: &str) -> Result<Self> {
        let mut packages: BTreeMap<(String, String), BTreeSet<String>> = BTreeMap::new();
        let mut features = BTreeSet::new();
        let mut above: Vec<String> = Vec::new();
        for line in text.lines().filter(|line| !line.trim().is_empty()) {
            let (package, its_features) = line.rsplit_once('|').unwrap_or((line, ""));
            let mut words = package.split_whitespace();
            let depth: Option<usize> = words.next().and_then(|depth| depth.parse().ok());
            let version = |version: &str| version.trim_start_matches('v').to_owned();
            let (Some(depth), Some(name), Some(version)) =
                (depth, words.next(), words.next().map(version))
            else {
                anyhow::bail!("invalid line in the output of cargo tree: {line}");
            };
            let its_features = its_features.split(',').filter(|feature| !feature.is_empty());
            features.extend(its_features.map(|feature| (name.to_owned(), feature.to_owned())));
            above.truncate(depth);
            let users = packages.entry((name.to_owned(), version)).or_default();
            users.extend(above.last().cloned());
            above.push(name.to_owned());
        }
        ensure!(!packages.is_empty(), "cargo tree has no output");
        Ok(Self { packages, features })
    }
}

fn impurities(package: &str, tree: &Tree, faults: &mut Vec<String>) {
    for ((name, _), users) in &tree.packages {
        if IMPURE.contains(&name.as_str()) {
            faults.push(format!("{package} must not depend on {name}, which {users:?} uses"));
        }
    }
}

fn compilers_of_c(tree: &Tree, metadata: &Metadata, faults: &mut Vec<String>) {
    let allowed = |name: &str| C_EXCEPTIONS.iter().any(|(allowed, _)| *allowed == name);
    for ((name, version), users) in &tree.packages {
        let package = metadata
            .packages
            .iter()
            .find(|package| package.name == *name && package.version == *version);
        if let Some(library) =
            package.and_then(|package| package.links.as_ref()).filter(|_| !allowed(name))
        {
            faults.push(format!(
                "the default build of milena-cli links to the C library `{library}` because of \
                 {name} {version}"
            ));
        }
        let users: Vec<&String> = users.iter().filter(|user| !allowed(user)).collect();
        if C_BUILDERS.contains(&name.as_str()) && !users.is_empty() {
            faults.push(format!(
                "the default build of milena-cli may compile C code: {users:?} uses {name}"
            ));
        }
    }
}

fn unwanted_features(command: &Tree, faults: &mut Vec<String>) {
    for (package, feature) in NOT_IN_THE_COMMAND {
        if command.features.contains(&(package.to_owned(), feature.to_owned())) {
            faults.push(format!(
                "the default build of milena-cli has the feature `{feature}` of {package}"
            ));
        }
    }
}

pub(super) fn cargo(root: &Path, arguments: &[&str]) -> Result<String> {
    let program = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let output = Command::new(program)
        .args(arguments)
        .current_dir(root)
        .output()
        .context("cannot run cargo")?;
    let command = arguments.join(" ");
    ensure!(
        output.status.success(),
        "cargo {command}: {}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    String::from_utf8(output.stdout)
        .with_context(|| format!("cargo {command}: the output is not UTF-8"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TREE: &str = "0 milena-cli v0.1.0 (/somewhere)\n1 a v1.0.0\n2 b-sys v2.0.0\n3 cc \
        v1.2.3\n1 c v1.0.0 (proc-macro)\n2 tokio v1.0.0\n";

    fn metadata(packages: &str) -> Metadata {
        let text =
            format!(r#"{{"packages": [{packages}], "workspace_default_members": ["tested"]}}"#);
        serde_json::from_str(&text).unwrap()
    }

    #[test]
    fn shipped_crate_that_is_no_default_member_is_reported() {
        let mut faults = Vec::new();
        let packages = [("tested", "milena"), ("other", "milena-core"), ("tool", "xtask")].map(
            |(id, name)| {
                format!(r#"{{"id": "{id}", "name": "{name}", "version": "1", "dependencies": []}}"#)
            },
        );
        untested_crates(&metadata(&packages.join(",")), &mut faults);
        assert_eq!(
            faults,
            ["`cargo test` does not test milena-core: add it to default-members in Cargo.toml"]
        );
    }

    #[test]
    fn cargo_tree_output_is_parsed() {
        let tree = Tree::parse(TREE).unwrap();
        let users =
            |name: &str, version: &str| &tree.packages[&(name.to_owned(), version.to_owned())];
        assert!(users("cc", "1.2.3").contains("b-sys"));
        assert!(
            users("tokio", "1.0.0").contains("c") && users("c", "1.0.0").contains("milena-cli")
        );
        assert!(Tree::parse("").is_err());
        assert!(Tree::parse("error: no").is_err());
    }

    #[test]
    fn c_code_in_the_default_build_is_reported() {
        let mut faults = Vec::new();
        let sys =
            metadata(r#"{"name": "b-sys", "version": "2.0.0", "links": "b", "dependencies": []}"#);
        compilers_of_c(&Tree::parse(TREE).unwrap(), &sys, &mut faults);
        assert_eq!(
            faults,
            [
                "the default build of milena-cli links to the C library `b` because of b-sys 2.0.0",
                "the default build of milena-cli may compile C code: [\"b-sys\"] uses cc",
            ]
        );
        faults.clear();
        let excused = "0 milena-cli v0.1.0\n1 rayon-core v1.0.0\n2 cc v1.0.0\n";
        let rayon = metadata(
            r#"{"name": "rayon-core", "version": "1.0.0", "links": "rayon-core", "dependencies": []}"#,
        );
        compilers_of_c(&Tree::parse(excused).unwrap(), &rayon, &mut faults);
        assert!(faults.is_empty(), "{faults:?}");
    }

    #[test]
    fn simulation_in_the_command_is_reported() {
        let mut faults = Vec::new();
        for (features, is_refused) in
            [("", false), ("default", false), ("default,simulation", true)]
        {
            let tree = format!(
                "0 milena-cli v0.1.0 (/a b)|default\n1 milena-broker v0.1.0 (/a b)|{features}\n"
            );
            unwanted_features(&Tree::parse(&tree).unwrap(), &mut faults);
            assert_eq!(!faults.is_empty(), is_refused, "{features}: {faults:?}");
        }
    }

    #[test]
    fn runtime_in_a_pure_crate_is_reported() {
        let mut faults = Vec::new();
        impurities("milena-core", &Tree::parse(TREE).unwrap(), &mut faults);
        assert_eq!(faults, ["milena-core must not depend on tokio, which {\"c\"} uses"]);
    }

    #[test]
    fn dependency_on_a_wrong_crate_is_reported() {
        let mut faults = Vec::new();
        layering(
            &metadata(
                r#"{"name": "milena-core", "version": "0.1.0", "links": null, "dependencies": [
                    {"name": "milena-protocol", "kind": null}, {"name": "milena-broker", "kind": "dev"},
                    {"name": "milena-storage", "kind": null}]}"#,
            ),
            &mut faults,
        );
        let wanted = "milena-core depends on milena-storage, but only [\"milena-metrics\", \
            \"milena-protocol\", \"milena-settings\"] are allowed";
        assert_eq!(faults, [wanted]);
    }
}
