//! `cargo xtask lines`: counts the lines of Rust code that a maintainer has to understand.
//!
//! A line counts if it has a token, so blank lines and comments do not count, and neither do doc comments. Tests, examples, benchmarks and
//! generated files are left out. The command reads only files, so it also works in a copy of another commit that git does not know.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use proc_macro2::{Delimiter, Span, TokenStream, TokenTree};
use syn::parse::{ParseStream, Parser as _};

use crate::source::{self, is_cfg_test, is_punct};

const SKIPPED_FOLDERS: [&str; 5] = ["benches", "examples", "node_modules", "target", "tests"];
/// The crates in `crates/` that users do not get. `publish = false` does not tell, because `rdkafka` is shipped as a Cargo patch.
const UNSHIPPED_CRATES: [&str; 1] = ["sim"];
/// The crates and workspaces outside of `crates/`. None of them is shipped.
const TOOLS: [&str; 4] = ["bench", "fuzz", "interop", "xtask"];

/// The arguments of the command.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The folders to count. A checkout of Milena gets a row for each crate, and the product's total [default: this checkout]
    #[arg(value_name = "FOLDER")]
    folders: Vec<PathBuf>,
}

/// Prints the counts.
///
/// # Errors
/// If a folder cannot be read, or a file is not valid Rust.
#[allow(clippy::print_stdout, reason = "the command prints its result")]
pub(crate) fn run(args: &Args) -> Result<()> {
    let this_checkout = [source::root()];
    let folders = if args.folders.is_empty() { &this_checkout[..] } else { &args.folders };
    for folder in folders {
        for (name, lines) in rows(folder)? {
            println!("{lines:>7}  {name}");
        }
    }
    Ok(())
}

/// Returns one row for an ordinary folder. A checkout gets its shipped crates, their total, and then its other crates.
fn rows(folder: &Path) -> Result<Vec<(String, usize)>> {
    if !folder.join("crates").is_dir() {
        return Ok(vec![(folder.display().to_string(), count_folder(folder)?)]);
    }
    let (mut shipped, mut others) = (Vec::new(), Vec::new());
    for path in sorted_entries(&folder.join("crates"))?.iter().filter(|path| path.is_dir()) {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let rows = if UNSHIPPED_CRATES.contains(&&*name) { &mut others } else { &mut shipped };
        rows.push((format!("crates/{name}"), count_folder(path)?));
    }
    for name in TOOLS.into_iter().filter(|name| folder.join(name).is_dir()) {
        others.push((name.to_owned(), count_folder(&folder.join(name))?));
    }
    let total = shipped.iter().map(|(_, lines)| lines).sum();
    shipped.push(("the product (total of the rows above)".to_owned(), total));
    Ok([shipped, others].concat())
}

fn count_folder(folder: &Path) -> Result<usize> {
    let mut files = Vec::new();
    find_rust_files(folder, &mut files)?;
    let (mut counts, mut test_modules) = (BTreeMap::new(), Vec::new());
    for file in files {
        let text = fs::read_to_string(&file).with_context(|| format!("cannot read {}", file.display()))?;
        if source::is_generated(&format!("/{}", file.strip_prefix(folder)?.display()), &text) {
            continue;
        }
        let code = FileCode::read(&file, &text).with_context(|| file.display().to_string())?;
        test_modules.extend(code.test_modules);
        counts.insert(file, code.lines.len());
    }
    // Only the parent's file says that a module is for tests, so this has to wait until all files are read.
    counts.retain(|file, _| !test_modules.iter().any(|module| file.with_extension("").starts_with(module)));
    Ok(counts.values().sum())
}

fn find_rust_files(folder: &Path, files: &mut Vec<PathBuf>) -> Result<()> {
    for path in sorted_entries(folder)? {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if name.starts_with('.') || path.is_symlink() || SKIPPED_FOLDERS.contains(&&*name) {
            continue;
        }
        if path.is_dir() {
            find_rust_files(&path, files)?;
        } else if name.ends_with(".rs") {
            files.push(path);
        }
    }
    Ok(())
}

fn sorted_entries(folder: &Path) -> Result<BTreeSet<PathBuf>> {
    let entries = fs::read_dir(folder).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    entries.with_context(|| format!("cannot read the folder {}", folder.display()))
}

/// The code of one file, without the parts that have `#[cfg(test)]`.
#[derive(Default)]
struct FileCode {
    /// The numbers of the lines with code, from 1.
    lines: BTreeSet<usize>,
    /// The modules of each `#[cfg(test)] mod x;`. The path `a/x` stands for the file `a/x.rs` and for the folder `a/x`.
    test_modules: Vec<PathBuf>,
}

impl FileCode {
    fn read(file: &Path, text: &str) -> Result<Self> {
        let mut module_folder = file.with_extension("");
        if ["mod", "lib", "main"].iter().any(|name| module_folder.ends_with(name)) {
            module_folder.pop();
        }
        let mut code = Self::default();
        code.add_tokens(source::tokens(text)?, &module_folder);
        // A string literal can have blank lines.
        for (_, number) in text.lines().zip(1..).filter(|(line, _)| line.trim().is_empty()) {
            code.lines.remove(&number);
        }
        Ok(code)
    }

    /// `module_folder` has the files of the modules that these tokens declare.
    fn add_tokens(&mut self, stream: TokenStream, module_folder: &Path) {
        let tokens: Vec<TokenTree> = stream.into_iter().collect();
        let mut at = 0;
        while let Some(token) = tokens.get(at) {
            let attributes = leading_attributes(&tokens[at..]);
            if attributes.iter().any(|attribute| is_cfg_test(&attribute[1])) {
                let item = &tokens[at..at + item_length(&tokens[at..])];
                if let [.., TokenTree::Ident(keyword), name, _] = item
                    && keyword == "mod"
                {
                    self.test_modules.push(module_folder.join(name.to_string()));
                }
                at += item.len();
            } else if let Some(length) = doc_comment_length(&tokens[at..]) {
                at += length;
            } else if let TokenTree::Group(group) = token {
                let inner_folder = match &tokens[..at] {
                    [.., TokenTree::Ident(keyword), name] if keyword == "mod" => {
                        module_folder.join(name.to_string())
                    }
                    _ => module_folder.to_owned(),
                };
                self.add_span(group.span_open());
                self.add_tokens(group.stream(), &inner_folder);
                self.add_span(group.span_close());
                at += 1;
            } else {
                self.add_span(token.span());
                at += 1;
            }
        }
    }

    fn add_span(&mut self, span: Span) {
        self.lines.extend(span.start().line..=span.end().line);
    }
}

/// Returns the outer attributes at the start of `tokens`. Each is a `#` and its brackets.
fn leading_attributes(tokens: &[TokenTree]) -> Vec<&[TokenTree]> {
    let is_attribute = |pair: &&[TokenTree]| match pair {
        [hash, TokenTree::Group(group)] => {
            is_punct(Some(hash), '#') && group.delimiter() == Delimiter::Bracket
        }
        _ => false,
    };
    tokens.chunks(2).take_while(is_attribute).collect()
}

/// Returns the number of tokens of a doc comment at the start of `tokens`. The lexer turns it into `#[doc = "…"]` or `#![doc = "…"]`.
fn doc_comment_length(tokens: &[TokenTree]) -> Option<usize> {
    if !is_punct(tokens.first(), '#') {
        return None;
    }
    let length = if is_punct(tokens.get(1), '!') { 3 } else { 2 };
    let TokenTree::Group(brackets) = tokens.get(length - 1)? else { return None };
    match brackets.stream().into_iter().collect::<Vec<_>>().as_slice() {
        [TokenTree::Ident(name), equals, ..] if name == "doc" && is_punct(Some(equals), '=') => Some(length),
        _ => None,
    }
}

/// Returns the number of tokens of the item, statement, field, variant or match arm at the start of `tokens`, with its attributes.
fn item_length(tokens: &[TokenTree]) -> usize {
    let parsers: [fn(ParseStream<'_>) -> syn::Result<()>; 4] = [
        |input| input.parse::<syn::Arm>().map(drop),
        |input| input.parse::<syn::Stmt>().map(drop),
        |input| syn::Field::parse_named(input).map(drop),
        |input| input.parse::<syn::Variant>().map(drop),
    ];
    for parser in parsers {
        let count_rest = |input: ParseStream<'_>| {
            parser(input)?;
            input.parse::<Option<syn::Token![,]>>()?;
            Ok(input.parse::<TokenStream>()?.into_iter().count())
        };
        if let Ok(rest) = count_rest.parse2(tokens.iter().cloned().collect()) {
            return tokens.len() - rest;
        }
    }
    // In the body of a macro, the item may not be valid Rust. Only its first attribute is left out then.
    2
}

#[cfg(test)]
mod tests {
    use super::*;

    /// In these sources, the lines that must count end with `// code`.
    fn check_marked_lines(text: &str) {
        let marked = text.lines().zip(1..).filter(|(line, _)| line.ends_with("// code"));
        let marked: BTreeSet<usize> = marked.map(|(_, number)| number).collect();
        assert_eq!(FileCode::read(Path::new("lib.rs"), text).unwrap().lines, marked);
    }

    fn folder_with(files: &[(&str, &str)]) -> tempfile::TempDir {
        let folder = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = folder.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        folder
    }

    #[test]
    fn comments_and_blank_lines_do_not_count() {
        check_marked_lines(
            r#"//! The module.

            /// The function.
            #[doc(hidden)] // code
            /** More
                about it. */
            fn f() { // code
                // A comment.
                /* A block
                   comment. */
                let text = "a string // code

                    // is no comment"; // code
            } // code"#,
        );
    }

    #[test]
    fn everything_with_cfg_test_does_not_count() {
        check_marked_lines(
            "#[cfg(test)]
            use a::{b, c};
            #[derive(Debug)]
            /// A helper.
            #[cfg(test)]
            struct Helper<A, B> {
                a: (A, B),
            }
            struct S { // code
                #[cfg(test)]
                calls: Map<A, B>,
                size: u8, // code
            } // code
            enum E { // code
                #[cfg(test)]
                Fake { size: u8 },
                #[cfg(test)]
                Plain,
                Real, // code
            } // code
            impl S { // code
                #[cfg(test)]
                fn helper(&self) {}
                fn f(&self) { // code
                    #[cfg(test)]
                    self.count();
                    match e { // code
                        #[cfg(test)]
                        E::Plain => 0,
                        _ => 1, // code
                    } // code
                } // code
            } // code
            #[cfg(not(test))] // code
            fn real() {} // code
            #[cfg(any(test, unix))] // code
            fn shared() {} // code
            #[cfg(test)]
            mod tests {
                fn t() {}
            }
            fn last() {} // code",
        );
    }

    #[test]
    fn files_of_tests_examples_and_generators_do_not_count() {
        let code = "fn f() {}";
        let folder = folder_with(&[
            ("src/lib.rs", "mod a;\n#[cfg(test)]\npub(crate) mod harness;\nmod b { #[cfg(test)] mod fake; }"),
            ("src/a.rs", "#[cfg(test)]\nmod checks;\nmod harness;"),
            ("src/a/harness.rs", code),
            ("src/harness_user.rs", code),
            // None of the following files counts.
            ("src/a/checks.rs", code),
            ("src/b/fake.rs", code),
            ("src/harness/mod.rs", code),
            ("src/harness/clock.rs", code),
            ("src/generated/fetch.rs", code),
            ("src/table.rs", "// @generated\nfn f() {}"),
            ("tests/it/main.rs", code),
            ("examples/produce.rs", code),
            ("benches/append.rs", code),
            ("target/out.rs", code),
            ("README.md", code),
        ]);
        assert_eq!(rows(folder.path()).unwrap(), [(folder.path().display().to_string(), 5)]);
    }

    #[test]
    fn total_of_a_checkout_has_only_the_shipped_crates() {
        let folder = folder_with(&[
            ("crates/cli/src/main.rs", "fn main() {}"),
            ("crates/core/src/lib.rs", "fn f() {\n}"),
            ("crates/sim/src/lib.rs", "fn f() {}"),
            ("xtask/src/main.rs", "fn main() {}"),
        ]);
        let expected = [
            ("crates/cli", 1),
            ("crates/core", 2),
            ("the product (total of the rows above)", 3),
            ("crates/sim", 1),
            ("xtask", 1),
        ];
        assert_eq!(rows(folder.path()).unwrap(), expected.map(|(name, lines)| (name.to_owned(), lines)));
    }

    #[test]
    fn error_names_the_missing_folder_or_the_invalid_file() {
        let folder = folder_with(&[("open.rs", "fn f() {")]);
        for (path, name) in
            [(folder.path().join("missing"), "missing"), (folder.path().to_owned(), "open.rs")]
        {
            assert!(rows(&path).unwrap_err().to_string().contains(name), "{name}");
        }
    }
}
