//! `cargo xtask tidy`: rules that compilers and linters do not check. [`text`] has the rules for
//! files, [`links`] those for Markdown, [`crates`] and [`features`] those for crates, and
//! [`modules`] those for modules.

mod crates;
mod features;
mod links;
mod modules;
mod text;

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, bail};

use crate::source;

/// Checks all files of the repository, and the dependencies between crates and modules.
///
/// # Errors
/// If a rule is violated, or git or cargo cannot run. The error lists all violations.
pub(crate) fn run() -> Result<()> {
    let root = source::root();
    let mut faults = Vec::new();
    let mut pages = BTreeMap::new();
    let files = source::tracked_files(&root)?;
    for file in &files {
        let bytes = std::fs::read(root.join(file))
            .with_context(|| format!("cannot read {}", file.display()))?;
        // Ignores binary files.
        let Ok(text) = String::from_utf8(bytes) else { continue };
        text::check(&file.to_string_lossy(), &text, source::address(), &mut faults)?;
        if file.extension().is_some_and(|extension| extension == "md") {
            pages.insert(file.clone(), text);
        }
    }
    links::check(&pages, &files, &mut faults);
    modules::check(&root, &files, &mut faults)?;
    crates::check(&root, &mut faults)?;
    features::check(&root, &mut faults)?;
    if faults.is_empty() {
        say(&format!("{} files and the dependencies of crates and modules are tidy", files.len()));
        return Ok(());
    }
    bail!("{} rules are violated:\n  {}", faults.len(), faults.join("\n  "))
}

#[allow(clippy::print_stdout, reason = "the command prints its result")]
fn say(text: &str) {
    println!("{text}");
}
