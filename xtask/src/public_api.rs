//! `cargo xtask api`: a user of `milena` needs no other crate of ours to name what its functions
//! take and return.
//!
//! rustdoc writes the public items of the crates as JSON. A type in a public signature has to be
//! one of the language, of a crate that users may see, or one that `milena` exports.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::Value;

use crate::source;

/// The crate that users have, and then those whose items it exports.
const CRATES: [&str; 5] =
    ["milena", "milena-core", "milena-metrics", "milena-protocol", "milena-security"];
/// Other crates that may show in signatures.
const VISIBLE: [&str; 5] = ["std", "core", "alloc", "bytes", "futures_core"];

/// The crate that defines an item, and its name, such as `milena_core::Node`.
type DefinedAt = String;

/// What rustdoc says about one crate.
struct Documented {
    json: Value,
}

/// Checks the signatures of all that `milena` exports.
///
/// # Errors
/// A type cannot be named (each is listed), or rustdoc cannot be run.
pub(crate) fn run() -> Result<()> {
    write_json()?;
    let crates = CRATES.iter().map(|name| Documented::of(name)).collect::<Result<Vec<_>>>()?;
    let exported = crates.first().context("a crate")?.exports()?;
    let mut faults = BTreeSet::new();
    let mut checked = 0;
    for documented in &crates {
        for (id, place) in documented.own_items() {
            if exported.contains(&place) {
                checked += 1;
                documented.check_item(&id, &place, &exported, &mut faults);
            }
        }
    }
    // Were rustdoc's format another one, there would be nothing to find.
    ensure!(
        checked >= exported.len() / 2 && checked > 20,
        "only {checked} of {} items were found",
        exported.len()
    );
    if faults.is_empty() {
        say(&format!("{checked} exported items have signatures that users can name"));
        return Ok(());
    }
    let faults: Vec<String> = faults.into_iter().collect();
    bail!("`milena` does not export what its signatures name:\n  {}", faults.join("\n  "))
}

/// Documents `milena` and its dependencies with their default features. Warnings are errors.
fn write_json() -> Result<()> {
    let root = source::root();
    let status = Command::new("cargo")
        .args(["doc", "--quiet", "-p", "milena"])
        .env("RUSTDOC", root.join("xtask/rustdoc-json"))
        // Without a flag of its own, cargo would take the HTML of an earlier `cargo doc` for the
        // result.
        .env("RUSTDOCFLAGS", "-D warnings --cfg json")
        .current_dir(&root)
        .status()
        .context("running cargo doc")?;
    ensure!(status.success(), "cargo doc -p milena: {status}");
    Ok(())
}

impl Documented {
    fn of(name: &str) -> Result<Self> {
        let root = source::root();
        let target =
            std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| root.join("target"), Into::into);
        let path = target.join("doc").join(format!("{}.json", name.replace('-', "_")));
        let text = std::fs::read(&path).with_context(|| format!("reading {}", path.display()))?;
        Ok(Self {
            json: serde_json::from_slice(&text)
                .with_context(|| format!("parsing {}", path.display()))?,
        })
    }

    fn item(&self, id: &str) -> Option<&Value> {
        self.json["index"].get(id)
    }

    /// Private modules are in some of rustdoc's paths and not in others, so they are left out.
    fn path(&self, id: &str) -> Option<DefinedAt> {
        let path = self.json["paths"].get(id)?["path"].as_array()?;
        Some(format!("{}::{}", path.first()?.as_str()?, path.last()?.as_str()?))
    }

    /// The ids and paths of the items that this crate defines.
    fn own_items(&self) -> BTreeMap<String, DefinedAt> {
        let paths = self.json["paths"].as_object().into_iter().flatten();
        let own = paths.filter(|(_, summary)| summary["crate_id"] == 0);
        own.filter_map(|(id, _)| Some((id.clone(), self.path(id)?))).collect()
    }

    /// Where all that the crate's public modules show is defined.
    fn exports(&self) -> Result<BTreeSet<DefinedAt>> {
        let mut exported = BTreeSet::new();
        let mut modules = vec![id_of(&self.json["root"]).context("the crate has a root")?];
        while let Some(module) = modules.pop() {
            let items = self.item(&module).map(|item| &item["inner"]["module"]["items"]);
            for id in items.and_then(Value::as_array).into_iter().flatten().filter_map(id_of) {
                let inner = self.item(&id).map(|item| &item["inner"]);
                if inner.is_some_and(|inner| inner.get("module").is_some()) {
                    modules.push(id);
                    continue;
                }
                let target = inner
                    .and_then(|inner| inner.get("use"))
                    .and_then(|import| id_of(&import["id"]));
                exported.extend(self.path(&target.unwrap_or(id)));
            }
        }
        Ok(exported)
    }

    /// Looks at an item, its fields, variants and methods. Private ones are not in rustdoc's JSON.
    fn check_item(
        &self,
        id: &str,
        place: &str,
        exported: &BTreeSet<DefinedAt>,
        faults: &mut BTreeSet<String>,
    ) {
        let Some(item) = self.item(id) else { return };
        // A trait implementation shows only its own items.
        if let Some(of_trait) = item["inner"].get("impl").and_then(|item| item["trait"].get("id"))
            && id_of(of_trait)
                .and_then(|id| self.path(&id))
                .is_none_or(|path| !exported.contains(&path))
        {
            return;
        }
        for named in named_types(&item["inner"]).into_iter().filter_map(|id| self.path(&id)) {
            let krate = named.split("::").next().unwrap_or_default();
            if !VISIBLE.contains(&krate) && !exported.contains(&named) {
                let name =
                    item["name"].as_str().map(|name| format!(" ({name})")).unwrap_or_default();
                faults.insert(format!("{place}{name}: {named}"));
            }
        }
        for part in parts(&item["inner"]) {
            self.check_item(&part, place, exported, faults);
        }
    }
}

/// Ids are numbers, and strings where they are keys.
fn id_of(id: &Value) -> Option<String> {
    id.as_u64().map(|id| id.to_string()).or_else(|| id.as_str().map(str::to_owned))
}

/// The types that a signature names.
fn named_types(inner: &Value) -> Vec<String> {
    match inner {
        Value::Object(fields) => {
            let own = fields.get("path").and(fields.get("id")).and_then(id_of);
            own.into_iter().chain(fields.values().flat_map(named_types)).collect()
        }
        Value::Array(values) => values.iter().flat_map(named_types).collect(),
        _ => Vec::new(),
    }
}

/// What an item consists of.
fn parts(inner: &Value) -> Vec<String> {
    const LISTS: [&str; 5] = ["fields", "variants", "impls", "items", "tuple"];
    match inner {
        Value::Object(fields) => {
            let lists = fields.iter().filter(|(name, _)| LISTS.contains(&name.as_str()));
            let ids = lists.filter_map(|(_, list)| list.as_array()).flatten().filter_map(id_of);
            let below = fields.values().filter(|value| value.is_object()).flat_map(parts);
            ids.chain(below).collect()
        }
        _ => Vec::new(),
    }
}

#[allow(clippy::print_stdout, reason = "one line says that the check ran")]
fn say(text: &str) {
    println!("{text}");
}
