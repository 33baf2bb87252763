//! Reads rustdoc's JSON, and follows the re-exports of a package into the crates that define them.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use crate::source;

/// A re-export with this name is exempt from the stable API, with everything in it.
const UNSTABLE: &str = "unstable";

/// What a package exports, and where that is defined.
pub(super) struct Api {
    /// The package itself and those of our crates whose items it exports, by the names that they
    /// have in Rust code.
    pub(super) crates: BTreeMap<String, Crate>,
    pub(super) exports: Vec<Export>,
}

/// An item that users can name.
pub(super) struct Export {
    /// The path below the package's root, such as `producer::Acks`.
    pub(super) path: String,
    pub(super) definition: Definition,
}

/// Identifies an item across crates. An id alone is unique only within one JSON file.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Definition {
    pub(super) crate_name: String,
    pub(super) id: u64,
}

/// The public items of one crate, without those that are `#[doc(hidden)]`.
pub(super) struct Crate {
    pub(super) json: Value,
}

impl Api {
    /// Documents `package` in the workspace at `root`, and builds in the folder `target`.
    pub(super) fn of(root: &Path, target: &Path, package: &str, features: &str) -> Result<Self> {
        let status = Command::new("cargo")
            .args(["doc", "--quiet", "--package", package, "--features", features, "--target-dir"])
            .arg(target)
            .env("RUSTDOC", source::root().join("xtask/rustdoc-json"))
            // Without a flag of its own, cargo would take the HTML of an earlier `cargo doc` for
            // the result.
            .env("RUSTDOCFLAGS", "-D warnings --cfg json")
            .current_dir(root)
            .status()
            .context("cannot run cargo doc")?;
        ensure!(status.success(), "cargo doc --package {package}: {status}");

        Self::read(&package.replace('-', "_"), |name| {
            let path = target.join(format!("doc/{name}.json"));
            let text =
                std::fs::read(&path).with_context(|| format!("cannot read {}", path.display()))?;
            serde_json::from_slice(&text)
                .with_context(|| format!("cannot parse {}", path.display()))
        })
    }

    /// Collects the exports of the crate `name`. `load` returns the JSON of a crate.
    pub(super) fn read(name: &str, load: impl Fn(&str) -> Result<Value>) -> Result<Self> {
        let package = Crate { json: load(name)? };
        let mut named = Vec::new();
        for (path, id) in package.exported_ids()? {
            let defined_at =
                package.path(id).with_context(|| format!("`{path}` has no definition"))?;
            // Other projects answer for their own crates.
            if defined_at[0].starts_with("milena") {
                named.push((path, defined_at));
            }
        }

        let mut api =
            Self { crates: BTreeMap::from([(name.to_owned(), package)]), exports: Vec::new() };
        for (path, defined_at) in named {
            if !api.crates.contains_key(&defined_at[0]) {
                api.crates.insert(defined_at[0].clone(), Crate { json: load(&defined_at[0])? });
            }
            let definition = api.find(&defined_at).with_context(|| {
                format!("`{path}` is public, but {} is hidden", defined_at.join("::"))
            })?;
            api.exports.push(Export { path, definition });
        }
        Ok(api)
    }

    /// Finds an item by the path that any of the crates gives for it.
    ///
    /// A crate leaves its own private modules out of some paths, while other crates name them. So
    /// `milena_core::error::kind::ErrorKind` may be listed as `milena_core::error::ErrorKind`.
    pub(super) fn find(&self, path: &[String]) -> Option<Definition> {
        let crate_name = path.first()?;
        let defining = self.crates.get(crate_name)?;

        let mut candidates = Vec::new();
        for (id, summary) in defining.json["paths"].as_object()? {
            let own_path = summary["path"].as_array()?;
            if summary["crate_id"] != 0 || own_path.last()? != path.last()? {
                continue;
            }

            let id = id.parse().ok()?;
            let mut remaining = path.iter();
            let is_shortened_path =
                own_path.iter().all(|part| remaining.any(|other| part == other));
            if is_shortened_path && defining.item(id).is_some() {
                candidates.push((own_path.len(), id));
            }
        }

        let (_, id) = candidates.into_iter().max()?;
        Some(Definition { crate_name: crate_name.clone(), id })
    }
}

impl Crate {
    pub(super) fn item(&self, id: u64) -> Option<&Value> {
        self.json["index"].get(id.to_string())
    }

    /// Returns the path at which an item of any crate is defined. It begins with that crate.
    pub(super) fn path(&self, id: u64) -> Option<Vec<String>> {
        let parts = self.json["paths"].get(id.to_string())?["path"].as_array()?;
        parts.iter().map(|part| Some(part.as_str()?.to_owned())).collect()
    }

    pub(super) fn root(&self) -> Result<u64> {
        self.json["root"].as_u64().context("rustdoc's JSON has no root: has its format changed?")
    }

    /// Returns the ids of the items in the crate's public modules, with the paths that users write.
    fn exported_ids(&self) -> Result<Vec<(String, u64)>> {
        let mut exported = Vec::new();
        let mut modules = vec![(String::new(), self.root()?)];

        while let Some((prefix, module)) = modules.pop() {
            let items =
                self.item(module).and_then(|item| item["inner"]["module"]["items"].as_array());
            for id in items.context("a module has no items")?.iter().filter_map(Value::as_u64) {
                let Some(item) = self.item(id) else { continue };
                let (name, target) = match item["inner"].get("use") {
                    Some(import) => {
                        ensure!(
                            import["is_glob"] != true,
                            "name each re-export of {}",
                            import["source"]
                        );
                        (&import["name"], import["id"].as_u64().context("an import has no target")?)
                    }
                    None => (&item["name"], id),
                };
                let name = name.as_str().context("an item has no name")?;
                if name == UNSTABLE {
                    continue;
                }

                // The items of another crate's module are not in this file, so that ends in an
                // error above instead of going unchecked.
                if self.json["paths"][target.to_string()]["kind"] == "module" {
                    modules.push((format!("{prefix}{name}::"), target));
                } else {
                    exported.push((format!("{prefix}{name}"), target));
                }
            }
        }
        Ok(exported)
    }
}
