//! `cargo xtask semver`: lets cargo-semver-checks see the types that the stable packages re-export.
//!
//! That tool reads one crate at a time. In `milena`, it does not see `Error`, which `milena-core`
//! defines. In `milena-core`, it would complain about hundreds of items that users cannot reach. So
//! it gets a description of `milena-core` whose root contains exactly what `milena` exports from
//! it, under the paths that users write. An item can then move within its crate, but a change to it
//! is noticed, and so is its removal from `milena`. A move to another crate looks like a removal.

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::rustdoc::Api;
use super::{STABLE_PACKAGES, say};
use crate::source;

/// The features of `milena` that add to its re-exported types.
const CLIENT_FEATURES: &str = "metrics,processor,serde";

#[derive(clap::Args)]
pub(crate) struct Args {
    /// The tag or commit to compare the working tree with.
    baseline: String,
}

/// Compares the re-exported types of both packages with those of the baseline.
///
/// # Errors
/// If the version number does not allow one of the changes, or if a tool cannot run.
pub(crate) fn run(args: &Args) -> Result<()> {
    let root = source::root();
    let work = root.join("target/semver");
    let baseline_root = work.join("baseline");
    extract(&root, &args.baseline, &baseline_root)?;

    let mut broken = Vec::new();
    for package in STABLE_PACKAGES {
        // Each tree has its own target folder. Cargo tells builds apart only by the times of their
        // files, so in a shared one it could take the description of one tree for the other's.
        let features = if package == "milena" { CLIENT_FEATURES } else { "" };
        let baseline = Api::of(&baseline_root, &work.join("baseline-target"), package, features)?;
        let current = Api::of(&root, &work.join("current-target"), package, features)?;

        for name in baseline.crates.keys().filter(|name| **name != package.replace('-', "_")) {
            let subject = format!("what {package} re-exports from {name}");
            say(&format!("== {subject}"));
            if !is_compatible(&view(&baseline, name)?, &view(&current, name)?, &work)? {
                broken.push(subject);
            }
        }
    }

    ensure!(broken.is_empty(), "cargo-semver-checks has not accepted {}", broken.join(", and "));
    Ok(())
}

/// Writes the files of `revision` to `folder`, in place of what is there.
fn extract(root: &Path, revision: &str, folder: &Path) -> Result<()> {
    let archive = Command::new("git")
        .args(["archive", revision])
        .current_dir(root)
        .output()
        .context("cannot run git")?;
    ensure!(
        archive.status.success(),
        "git archive: {}",
        String::from_utf8_lossy(&archive.stderr).trim()
    );

    if folder.exists() {
        std::fs::remove_dir_all(folder)?;
    }

    // With the times of an old commit, cargo would reuse its build of the previous baseline.
    let mut files = tar::Archive::new(archive.stdout.as_slice());
    files.set_preserve_mtime(false);
    files.unpack(folder).with_context(|| format!("cannot write {}", folder.display()))
}

/// Returns the JSON of the crate `name`, with only the exports of `api` in its root module.
fn view(api: &Api, name: &str) -> Result<Value> {
    let defining =
        api.crates.get(name).with_context(|| format!("nothing of {name} is exported any more"))?;
    let exports = api.exports.iter().filter(|export| export.definition.crate_name == name);
    let mut json = defining.json.clone();

    // rustdoc counts its ids up from zero, so the highest ones are free.
    let mut imports = Vec::new();
    for (export, id) in exports.zip((0..u32::MAX).rev()) {
        let import = json!({
            "source": export.path,
            "name": export.path,
            "id": export.definition.id,
            "is_glob": false,
        });
        json["index"][id.to_string()] = json!({
            "id": id,
            "crate_id": 0,
            "visibility": "public",
            "links": {},
            "attrs": [],
            "inner": { "use": import },
        });
        imports.push(id);
    }

    json["index"][defining.root()?.to_string()]["inner"]["module"]["items"] = imports.into();
    Ok(json)
}

fn is_compatible(baseline: &Value, current: &Value, work: &Path) -> Result<bool> {
    let mut command = Command::new("cargo");
    command.arg("semver-checks");
    for (side, json) in [("baseline", baseline), ("current", current)] {
        let path = work.join(format!("{side}.json"));
        std::fs::write(&path, json.to_string())?;
        command.arg(format!("--{side}-rustdoc")).arg(path);
    }
    Ok(command.status().context("cannot run cargo semver-checks")?.success())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `milena` exports `Acks` of `milena_core` from its module `producer`, and a whole crate as
    /// `unstable`. The core also has another `Acks`, which is not exported.
    fn load(name: &str) -> Result<Value> {
        let module = |name, items: &[u64]| json!({ "name": name, "inner": { "module": { "items": items } } });
        let import = |name, id: u64| json!({ "inner": { "use": { "name": name, "id": id } } });

        if name == "milena" {
            return Ok(json!({
                "root": 0,
                "index": {
                    "0": module("milena", &[1, 4]),
                    "1": module("producer", &[2]),
                    "2": import("Acks", 3),
                    "4": import("unstable", 5),
                },
                "paths": {
                    "1": { "kind": "module" },
                    "3": { "path": ["milena_core", "config", "private", "Acks"] },
                    "5": { "kind": "module" },
                },
            }));
        }
        Ok(json!({
            "root": 0,
            "index": { "0": module("milena_core", &[7, 8]), "7": {}, "8": {} },
            "paths": {
                "7": { "crate_id": 0, "path": ["milena_core", "config", "Acks"] },
                "8": { "crate_id": 0, "path": ["milena_core", "sender", "Acks"] },
            },
        }))
    }

    #[test]
    fn view_has_only_the_exported_items_under_their_public_paths() {
        let api = Api::read("milena", load).unwrap();
        let index = &view(&api, "milena_core").unwrap()["index"];

        let items = index["0"]["inner"]["module"]["items"].as_array().unwrap();
        assert_eq!(items.len(), 1);
        let import = &index[items[0].to_string()]["inner"]["use"];
        assert_eq!(import["name"], "producer::Acks");
        assert_eq!(import["id"], 7);
    }
}
