//! Rules for the modules of each crate: no import cycles, and the order of the modules in `core`
//! and `broker`.
//!
//! At every level of nesting, modules with the same parent must not import each other, directly or
//! through other such modules. A module counts together with its inner modules. An import is a
//! `use`, or a path that starts with `crate` or `super`, also in a macro. It counts for the module
//! that defines the item, however many re-exports lie between.
//!
//! A module and its own inner modules may use each other, because they are one unit. Code for tests
//! and method calls are not checked.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use proc_macro2::{Delimiter, TokenStream, TokenTree};

use crate::source::{self, is_cfg_test, is_punct};

/// The name of this file, for messages.
const THIS_FILE: &str = "xtask/src/tidy/modules.rs";

/// The top modules of the large crates. A module can only import modules before it.
const ORDER: [(&str, &str); 2] = [
    (
        "core",
        "invariant sync time signal warnings backoff authentication record work config cluster \
         error metrics engine network metadata requests client producer admin consumer catalog",
    ),
    (
        "broker",
        "os error principal tasks faults metadata_cache cluster_state configs metrics network \
         authorizer replica_manager control_plane coordinator node kafka_apis broker simulation \
         cluster config discovery internal protocol record security status telemetry",
    ),
];

const ITEM_KEYWORDS: [&str; 7] = ["struct", "enum", "trait", "type", "fn", "const", "static"];

/// Adds all violations to `faults`.
///
/// # Errors
/// If a file cannot be read or is not valid Rust.
pub(crate) fn check(root: &Path, files: &[PathBuf], faults: &mut Vec<String>) -> Result<()> {
    let is_root = |folder: &Path| {
        ["lib.rs", "main.rs"].iter().any(|name| root.join(folder).join(name).is_file())
    };
    let mut crates: BTreeMap<&Path, Modules> = BTreeMap::new();
    for file in
        files.iter().filter(|file| file.extension().is_some_and(|extension| extension == "rs"))
    {
        let folder = file.ancestors().find(|folder| is_root(folder));
        let Some(folder) = folder.filter(|folder| !folder.iter().any(|part| part == "tests"))
        else {
            continue;
        };
        let text = std::fs::read_to_string(root.join(file))
            .with_context(|| format!("cannot read {}", file.display()))?;
        crates
            .entry(folder)
            .or_default()
            .add(module_of(file.strip_prefix(folder)?), &source::tokens(&text)?);
    }
    for (folder, modules) in crates {
        let order =
            ORDER.iter().filter(|(name, _)| folder == Path::new("crates").join(name).join("src"));
        let order: Vec<&str> = order.flat_map(|(_, order)| order.split(' ')).collect();
        modules.check(&folder.to_string_lossy(), &order, faults);
    }
    Ok(())
}

/// The names from the root of the crate, for example `["network", "handshake"]`. A module is sorted
/// before its inner modules.
type ModulePath = Vec<String>;

/// The importing module and the imported one. They have the same parent.
type Import = (String, String);

/// The module path of a file: `network::handshake` for `network/handshake.rs`. `mod.rs`, `lib.rs`
/// and `main.rs` stand for their folder.
fn module_of(file: &Path) -> ModulePath {
    let mut path: ModulePath =
        file.with_extension("").iter().map(|part| part.to_string_lossy().into_owned()).collect();
    path.pop_if(|last| ["mod", "lib", "main"].contains(&last.as_str()));
    path
}

/// The imports between the files of a crate, without those for tests.
#[derive(Default)]
struct Modules {
    all: BTreeSet<ModulePath>,
    /// Modules that are only compiled for tests.
    tests: BTreeSet<ModulePath>,
    /// The names that a module imports. Other modules can use them through it.
    names: BTreeMap<(ModulePath, String), ModulePath>,
    /// The imports with `*`: the importing module and the imported one.
    globs: BTreeSet<(ModulePath, ModulePath)>,
    /// The paths of the items that the modules define.
    items: BTreeSet<ModulePath>,
    /// The importing module and the imported item.
    imports: BTreeSet<(ModulePath, ModulePath)>,
}

impl Modules {
    /// Adds a module and its inline modules.
    fn add(&mut self, module: ModulePath, stream: &TokenStream) {
        self.read(&module, stream);
        self.all.insert(module);
    }

    fn read(&mut self, module: &ModulePath, stream: &TokenStream) {
        let tokens: Vec<TokenTree> = stream.clone().into_iter().collect();
        let mut is_test = false;
        let mut at = 0;
        while let Some(token) = tokens.get(at) {
            let rest = &tokens[at..];
            let mut read = 1;
            match token {
                TokenTree::Punct(punct) if punct.as_char() == '#' => {
                    is_test |= rest.get(1).is_some_and(is_cfg_test);
                    read = 2;
                }
                TokenTree::Ident(ident) if *ident == "use" && !is_punct(rest.get(1), '<') => {
                    read = rest
                        .iter()
                        .position(|token| is_punct(Some(token), ';'))
                        .unwrap_or(rest.len());
                    if !is_test {
                        self.use_tree(module, &[], &rest[1..read]);
                    }
                }
                TokenTree::Ident(ident) if *ident == "mod" => {
                    if let Some(TokenTree::Ident(name)) = rest.get(1) {
                        let inner = [&module[..], &[name.to_string()]].concat();
                        match rest.get(2) {
                            Some(TokenTree::Group(body)) if !is_test => {
                                self.add(inner, &body.stream());
                            }
                            _ if is_test => drop(self.tests.insert(inner)),
                            _ => {}
                        }
                        read = 3;
                        is_test = false;
                    }
                }
                TokenTree::Ident(ident)
                    if ["crate", "super"].iter().any(|start| ident == start) =>
                {
                    let path = path_at(rest);
                    // There are two colon tokens between two names.
                    read = (path.len() * 3).saturating_sub(2).max(1);
                    if !is_test {
                        self.import(module, &path);
                    }
                }
                TokenTree::Ident(ident) if ITEM_KEYWORDS.iter().any(|keyword| ident == keyword) => {
                    self.items.extend(
                        rest.get(1).map(|name| [&module[..], &[name.to_string()]].concat()),
                    );
                }
                TokenTree::Group(group) => {
                    if !is_test {
                        self.read(module, &group.stream());
                    }
                    is_test &= group.delimiter() != Delimiter::Brace;
                }
                TokenTree::Punct(punct) if punct.as_char() == ';' => is_test = false,
                _ => {}
            }
            at += read;
        }
    }

    /// Adds each name of an import such as `a::{b, c as d}`.
    fn use_tree(&mut self, module: &ModulePath, before: &[String], tree: &[TokenTree]) {
        let mut path = before.to_vec();
        path.extend(path_at(tree));
        match tree.last() {
            Some(TokenTree::Punct(_)) => {
                self.import(module, &path);
                self.globs
                    .extend(self.absolute(module, &path).map(|target| (module.clone(), target)));
            }
            Some(TokenTree::Group(group)) => {
                let tokens: Vec<TokenTree> = group.stream().into_iter().collect();
                for part in tokens.split(|token| is_punct(Some(token), ',')) {
                    self.use_tree(module, &path, part);
                }
            }
            Some(TokenTree::Ident(name)) => {
                if path.last().is_some_and(|last| last == "self") {
                    path.pop();
                }
                self.import(module, &path);
                if let Some(target) = self.absolute(module, &path) {
                    self.names.insert((module.clone(), name.to_string()), target);
                }
            }
            _ => {}
        }
    }

    fn import(&mut self, module: &ModulePath, path: &[String]) {
        if let Some(target) = self.absolute(module, path) {
            self.imports.insert((module.clone(), target));
        }
    }

    /// The path from the root of the crate. A path that starts with another name is relative to the
    /// module, or belongs to another crate.
    fn absolute(&self, module: &ModulePath, path: &[String]) -> Option<ModulePath> {
        let first = path.first()?;
        let ups = path.iter().take_while(|name| *name == "super").count();
        let (base, rest) = match first.as_str() {
            "crate" => (&[][..], &path[1..]),
            "self" => (&module[..], &path[1..]),
            "super" => (module.get(..module.len().checked_sub(ups)?)?, &path[ups..]),
            _ => (&module[..], path),
        };
        Some([base, rest].concat())
    }

    /// The module that defines an item. Follows `pub use`.
    fn home_of(&self, item: &ModulePath) -> ModulePath {
        let mut item = item.clone();
        // The limit prevents an endless loop if a name refers to itself.
        for _ in 0..10 {
            let inside = (0..=item.len()).rev().find(|len| self.all.contains(&item[..*len]));
            let (module, rest) = item.split_at(inside.unwrap_or_default());
            match rest.first().and_then(|name| self.imported_item(module, name)) {
                Some(target) if target != item => item = [&target[..], &rest[1..]].concat(),
                _ => return module.to_vec(),
            }
        }
        item
    }

    /// The item that `module` imports under this name.
    fn imported_item(&self, module: &[String], name: &str) -> Option<ModulePath> {
        self.names.get(&(module.to_vec(), name.to_owned())).cloned().or_else(|| {
            let globs = self.globs.iter().filter(|(importer, _)| importer == module);
            globs
                .map(|(_, from)| [&from[..], &[name.to_owned()]].concat())
                .find(|item| self.items.contains(item))
        })
    }

    /// Imports between sibling modules, including those of their inner modules. The value is an
    /// example.
    fn siblings(&self) -> BTreeMap<Import, String> {
        let is_test =
            |module: &ModulePath| (1..=module.len()).any(|len| self.tests.contains(&module[..len]));
        let imports = self.imports.iter().filter(|(module, _)| !is_test(module));
        imports
            .filter_map(|(module, item)| {
                let home = self.home_of(item);
                let common =
                    module.iter().zip(&home).take_while(|(one, other)| one == other).count();
                let pair = (module.get(..=common)?.join("::"), home.get(..=common)?.join("::"));
                Some((pair, format!("{} uses {}", module.join("::"), item.join("::"))))
            })
            .collect()
    }

    fn check(&self, name: &str, order: &[&str], faults: &mut Vec<String>) {
        let place = |module: &str| order.iter().position(|listed| *listed == module);
        let mut imports = self.siblings();
        for module in
            self.all.iter().filter(|module| module.len() == 1 && !self.tests.contains(*module))
        {
            if !order.is_empty() && place(&module[0]).is_none() {
                faults.push(format!(
                    "{name}: the module {} is missing in ORDER: add it after all modules that it \
                    imports, in {THIS_FILE}",
                    module[0]
                ));
            }
        }
        for ((from, to), example) in &imports {
            if place(from).zip(place(to)).is_some_and(|(from, to)| from < to) {
                faults.push(format!(
                    "{name}: {from} must not import {to}, which is a higher module: {example}"
                ));
            }
        }
        imports.retain(|(from, _), _| place(from).is_none());
        // One wrong import can close many cycles. The shortest one shows it best.
        while let Some(cycle) =
            imports.keys().filter_map(|first| cycle_from(first, &imports)).min_by_key(Vec::len)
        {
            let examples: Vec<String> =
                cycle.iter().filter_map(|import| imports.remove(import)).collect();
            faults.push(format!("{name}: import cycle: {}", examples.join(", ")));
        }
    }
}

/// The shortest cycle of imports that starts with `first`.
fn cycle_from(first: &Import, imports: &BTreeMap<Import, String>) -> Option<Vec<Import>> {
    let mut seen = BTreeSet::new();
    let mut paths = VecDeque::from([vec![first]]);
    while let Some(path) = paths.pop_front() {
        let (_, end) = path.last()?;
        if *end == first.0 {
            return Some(path.into_iter().cloned().collect());
        }
        let next = imports.keys().filter(|(from, to)| from == end && seen.insert(to.as_str()));
        paths.extend(next.map(|import| [&path[..], &[import]].concat()));
    }
    None
}

/// The names of a path such as `a::b::c` at the start of `tokens`.
fn path_at(tokens: &[TokenTree]) -> Vec<String> {
    let mut path = Vec::new();
    for (at, token) in tokens.iter().enumerate() {
        match token {
            TokenTree::Ident(ident) if at % 3 == 0 => path.push(ident.to_string()),
            _ if at % 3 != 0 && is_punct(Some(token), ':') => {}
            _ => break,
        }
    }
    path
}

#[cfg(test)]
mod tests {
    use super::*;

    fn violations(files: &[(&str, &str)], order: &[&str]) -> Vec<String> {
        let mut modules = Modules::default();
        for (file, text) in files {
            modules.add(module_of(Path::new(file)), &source::tokens(text).unwrap());
        }
        let mut faults = Vec::new();
        modules.check("x", order, &mut faults);
        faults
    }

    #[test]
    fn import_of_a_higher_module_is_reported() {
        for text in [
            "use crate::high::Thing;",
            "use crate::{high::{Other as O, Thing}};",
            "use super::high;",
            "use crate::high::*;",
            "use crate::Thing;",
            "fn f() { g(crate::high::Thing) }",
            "mod inner { use super::super::high::Thing; }",
        ] {
            let files = [
                ("lib.rs", "mod high; mod low; pub use high::Thing;"),
                ("high/mod.rs", "use crate::low::L; pub struct Thing;"),
                ("low.rs", text),
            ];
            let faults = violations(&files, &["low", "high"]);
            assert!(
                faults.len() == 1 && faults[0].starts_with("x: low must not import high, "),
                "{text}: {faults:?}"
            );
        }
    }

    #[test]
    fn tests_can_import_all_modules() {
        for low in [
            "#[cfg(test)] mod tests; #[cfg(test)] mod inner { use crate::high::Thing; }",
            "#[cfg(test)] pub(crate) mod tests; #[cfg(test)] use crate::high::Thing;",
        ] {
            let files =
                [("high.rs", ""), ("low.rs", low), ("low/tests.rs", "use crate::high::Thing;")];
            assert!(violations(&files, &["low", "high"]).is_empty(), "{low}");
        }
    }

    #[test]
    fn cycle_of_modules_in_a_folder_is_reported() {
        let files = [
            ("a/mod.rs", "mod b; mod c; mod d; pub use b::B;"),
            ("a/b.rs", "use super::c::C;"),
            ("a/c.rs", "use crate::a::d::D;"),
            ("a/d.rs", "use super::B;"),
        ];
        let wanted = "x: import cycle: a::b uses a::c::C, a::c uses a::d::D, a::d uses a::B";
        assert_eq!(violations(&files, &["a"]), [wanted]);
    }

    #[test]
    fn cycle_is_reported_in_a_crate_without_an_order() {
        for (export, count) in [("pub use b::B;", 1), ("pub use b::*;", 1), ("pub struct B;", 0)] {
            let files = [
                ("main.rs", export),
                ("a/inner.rs", "fn f(_: crate::B) {}"),
                ("a.rs", "mod inner; pub struct A;"),
                ("b.rs", "use super::a::A; pub struct B;"),
            ];
            let faults = violations(&files, &[]);
            assert_eq!(faults.len(), count, "{export}: {faults:?}");
            assert!(faults.iter().all(|fault| fault.starts_with("x: import cycle")), "{faults:?}");
        }
    }

    #[test]
    fn module_that_is_missing_in_the_order_is_reported() {
        let faults = violations(&[("a.rs", ""), ("b.rs", "")], &["a"]);
        let wanted = format!(
            "x: the module b is missing in ORDER: add it after all modules that it imports, in \
             {THIS_FILE}"
        );
        assert_eq!(faults, [wanted]);
    }
}
