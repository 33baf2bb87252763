//! `cargo xtask api`: users can name every type in the signatures of the stable API.
//!
//! Such a type must belong to the language, to a crate that users may see, or to the exports of the
//! same package. Otherwise users would need one of our internal crates, and the check of semver
//! would not see the type change.

use std::collections::BTreeSet;

use anyhow::{Result, bail, ensure};
use serde_json::Value;

use super::rustdoc::{Api, Crate, Definition};
use super::{STABLE_PACKAGES, say};
use crate::source;

/// Other crates that may appear in signatures.
const VISIBLE_CRATES: [&str; 5] = ["std", "core", "alloc", "bytes", "futures_core"];
/// A broker runs on the caller's runtime, and its test certificates wipe their keys.
const VISIBLE_IN_BROKER: [&str; 2] = ["tokio", "zeroize"];

/// The bound of the intercepts that take a generated message. Their documentation says that they
/// are not stable.
const EXEMPT: &str = "milena_protocol::message::Request";

/// Checks the signatures of both packages, with their default features.
///
/// # Errors
/// If a type cannot be named, or if rustdoc cannot run.
pub(crate) fn run() -> Result<()> {
    let root = source::root();
    let target =
        std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| root.join("target"), Into::into);

    for package in STABLE_PACKAGES {
        let api = Api::of(&root, &target, package, "")?;
        let count = api.exports.len();
        ensure!(
            count > 20,
            "only {count} items of {package} were found: has rustdoc's format changed?"
        );

        let exported = api.exports.iter().map(|export| &export.definition).collect();
        let mut visible_crates = VISIBLE_CRATES.to_vec();
        if package == "milena-broker" {
            visible_crates.extend(VISIBLE_IN_BROKER);
        }

        let mut check = Check { api: &api, visible_crates, exported, faults: BTreeSet::new() };
        for export in &api.exports {
            let Definition { crate_name, id } = &export.definition;
            check.visit(&api.crates[crate_name], *id, &export.path);
        }

        if !check.faults.is_empty() {
            let faults = Vec::from_iter(check.faults).join("\n  ");
            bail!("`{package}` does not export what its signatures name:\n  {faults}");
        }
        say(&format!("{package}: {count} exported items have signatures that users can name"));
    }
    Ok(())
}

struct Check<'a> {
    api: &'a Api,
    visible_crates: Vec<&'static str>,
    exported: BTreeSet<&'a Definition>,
    faults: BTreeSet<String>,
}

impl Check<'_> {
    /// Checks an item with its fields, variants and methods. `owner` is the path of the export.
    fn visit(&mut self, defining: &Crate, id: u64, owner: &str) {
        // Private items are not in rustdoc's JSON.
        let Some(item) = defining.item(id) else { return };
        let inner = &item["inner"];

        // The signatures in an implementation come from its trait, so they count only if that trait
        // is one of our exports.
        if let Some(implemented) = inner["impl"]["trait"]["id"].as_u64()
            && !defining.path(implemented).is_some_and(|path| self.is_exported(&path))
        {
            return;
        }

        for path in named_types(inner).into_iter().filter_map(|id| defining.path(id)) {
            let name = path.join("::");
            if !self.visible_crates.contains(&path[0].as_str())
                && name != EXEMPT
                && !self.is_exported(&path)
            {
                let member = item["name"].as_str().unwrap_or("impl");
                self.faults.insert(format!("{owner} ({member}): {name}"));
            }
        }

        for part in parts(inner) {
            self.visit(defining, part, owner);
        }
    }

    fn is_exported(&self, path: &[String]) -> bool {
        self.api.find(path).is_some_and(|definition| self.exported.contains(&definition))
    }
}

/// The types that a signature names.
fn named_types(inner: &Value) -> Vec<u64> {
    match inner {
        Value::Object(fields) => {
            let own = fields.get("path").and(fields.get("id")).and_then(Value::as_u64);
            own.into_iter().chain(fields.values().flat_map(named_types)).collect()
        }
        Value::Array(values) => values.iter().flat_map(named_types).collect(),
        _ => Vec::new(),
    }
}

/// The fields, variants, implementations and methods of an item.
fn parts(inner: &Value) -> Vec<u64> {
    const LISTS: [&str; 5] = ["fields", "variants", "impls", "items", "tuple"];
    match inner {
        Value::Object(fields) => {
            let lists = fields.iter().filter(|(name, _)| LISTS.contains(&name.as_str()));
            let ids =
                lists.filter_map(|(_, list)| list.as_array()).flatten().filter_map(Value::as_u64);
            let below = fields.values().filter(|value| value.is_object()).flat_map(parts);
            ids.chain(below).collect()
        }
        _ => Vec::new(),
    }
}
